//! A database with a primary, two replicas and a client that writes: the subject of sequences of
//! commands.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{
    BackgroundLoops, CommandResult, Namespace, Node, Running, codes, eventually, find_split_brain,
    finding, log, print_screen, proves, rows, run, short, spawn, suggestion, workload,
};
use crate::failover::{freeze, thaw};

const PLUGIN: &str = "kubectl-stateful";

/// The differences between engines. Commands run in a shell.
#[derive(Clone, Copy)]
pub(crate) struct Engine {
    /// The name of the manifest and of the container.
    name: &'static str,
    pub(crate) set: &'static str,
    image: &'static str,
    /// The name of the server process.
    server: &'static str,
    /// Runs on the primary once.
    setup: &'static str,
    /// Damages a file that the server needs at its start.
    damage: &'static str,
    /// Reads statements from its standard input; takes `-h HOST`.
    client: &'static str,
    /// Writes `$n`, and returns it.
    write: &'static str,
    /// Returns all numbers.
    read: &'static str,
    /// Whether clients only know the name of the first member. Otherwise the Service `SET-rw`
    /// selects the primary.
    is_by_name: bool,
}

impl Engine {
    pub(crate) fn by_name(self) -> Self {
        Self {
            is_by_name: true,
            ..self
        }
    }
}

pub(crate) const POSTGRES: Engine = Engine {
    name: "postgres",
    set: "db",
    image: "library/postgres:17",
    server: "postgres",
    setup: "psql -U postgres -c 'CREATE TABLE written (n bigint)'",
    damage: "cd $PGDATA/global && rm pg_control && echo damaged >pg_control",
    client: "env PGPASSWORD=not-a-secret psql -U postgres -XAtq",
    write: "INSERT INTO written VALUES ($n) RETURNING n;",
    read: "SELECT n FROM written;",
    is_by_name: false,
};

pub(crate) const REDIS: Engine = Engine {
    name: "redis",
    set: "redis",
    image: "library/redis:7",
    server: "redis-server",
    setup: "true",
    damage: "echo damaged >appendonlydir/appendonly.aof.manifest",
    client: "env REDISCLI_AUTH=not-a-secret redis-cli",
    write: r#"EVAL \"redis.call('SADD', KEYS[1], ARGV[1]) return ARGV[1]\" 1 written $n"#,
    read: "SMEMBERS written",
    is_by_name: false,
};

pub(crate) const MARIADB: Engine = Engine {
    name: "mariadb",
    set: "maria",
    image: "library/mariadb:10.11",
    server: "mariadbd",
    setup: "MYSQL_PWD=not-a-secret mysql -u root -e \"CREATE DATABASE shop; CREATE TABLE \
            shop.written (n BIGINT PRIMARY KEY); CREATE USER app@'%' IDENTIFIED BY 'app'; GRANT \
            ALL ON shop.* TO app@'%'\"",
    damage: "cd /var/lib/mysql && rm ibdata1 && echo damaged >ibdata1",
    client: "env MYSQL_PWD=app mysql -u app -BN -D shop",
    write: "INSERT INTO written VALUES ($n); SELECT $n;",
    read: "SELECT n FROM written;",
    is_by_name: false,
};

pub(crate) const MYSQL: Engine = Engine {
    name: "mysql",
    set: "my",
    image: "library/mysql:9",
    server: "mysqld",
    ..MARIADB
};

/// The manifest of Redis, with another image.
pub(crate) const VALKEY: Engine = Engine {
    image: "valkey/valkey:8",
    server: "valkey-server",
    client: "env REDISCLI_AUTH=not-a-secret valkey-cli",
    ..REDIS
};

impl Namespace {
    /// Creates the pod of the client beside a member, with its image.
    pub(crate) fn create_client(&self, member: &str) {
        let member = format!("pod/{member}");
        let [node, image] = ["{.spec.nodeName}", "{.spec.containers[0].image}"]
            .map(|path| self.field(&member, path));
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "client", "labels": {"run": "client"}},
            "spec": {
                "nodeName": node,
                // The oracle starts PostgreSQL, which refuses to run as root.
                "securityContext": {"runAsUser": 999, "runAsGroup": 999},
                "containers": [{
                    "name": "client",
                    "image": image,
                    "command": ["sleep", "infinity"],
                }],
            },
        });
        self.apply(&pod.to_string());
    }
}

/// A running database. In command lines, `SET` stands for the name of its StatefulSet.
pub(crate) struct Database {
    pub(crate) namespace: Namespace,
    engine: Engine,
    /// Replication is asynchronous, so each failover may lose the last write.
    failovers: Cell<usize>,
    has_write_service: bool,
}

impl Database {
    /// Starts the members, and a pod that writes to every member: a second primary would
    /// acknowledge writes that are lost later.
    pub(crate) fn start(engine: Engine, test: &str) -> Self {
        Self::start_on(engine, "local-path", test)
    }

    /// Like [`Self::start`], with volumes of this StorageClass.
    pub(crate) fn start_on(engine: Engine, class: &str, test: &str) -> Self {
        // Redis notices an unresponsive master only after this time.
        let manifest = workload(engine.name)
            .replace(REDIS.image, engine.image)
            .replace(
                "storageClassName: local-path",
                &format!("storageClassName: {class}"),
            )
            .replace(
                "'appendonly yes'",
                "'appendonly yes' 'repl-timeout 8' 'repl-ping-replica-period 1'",
            );
        Self::install(engine, test, |namespace| namespace.apply(&manifest))
    }

    /// Like [`Self::start`], with another way to create the objects.
    pub(crate) fn install(engine: Engine, test: &str, create: impl FnOnce(&Namespace)) -> Self {
        let Engine {
            name, set, setup, ..
        } = engine;
        let namespace = Namespace::new(&format!("{set}-{test}"));
        create(&namespace);
        let has_write_service = !engine.is_by_name
            && namespace
                .kubectl(&["get", "services"])
                .ok()
                .contains(&format!("{set}-rw"));
        let database = Self {
            namespace,
            engine,
            has_write_service,
            failovers: Cell::new(0),
        };
        database.wait_for_primary();
        // Away from the first primary, whose node may fail.
        database.namespace.create_client(&database.pod(2));
        database
            .namespace
            .exec_in(&format!("{set}-0"), name, &["sh", "-c", setup])
            .ok();
        database.kubectl("wait pod/client --for=condition=Ready");
        database.start_client();
        database
    }

    /// Starts a new client beside a member. Only its writes are checked from now on.
    pub(crate) fn move_client_to(&self, ordinal: u32) {
        self.kubectl("delete pod client --grace-period=1");
        self.namespace.create_client(&self.pod(ordinal));
        self.kubectl("wait pod/client --for=condition=Ready");
        self.start_client();
    }

    /// Starts to write to every member.
    pub(crate) fn start_client(&self) {
        let Engine {
            set,
            client,
            write,
            is_by_name,
            ..
        } = self.engine;
        let ordinals = if is_by_name { "0" } else { "{0,1,2}" };
        self.client().begin(&format!(
            "for pod in {set}-{ordinals}; do n=${{EPOCHREALTIME/./}}; if [ \"$(timeout 2 {client} \
             -h $pod.{set} <<<\"{write}\")\" = $n ]; then echo $n >>/tmp/acknowledged; echo $pod \
             0; else echo $pod 1; fi >>/tmp/seen; done; read -t 1.2 -u 8"
        ));
        self.client().until_written(1);
    }

    pub(crate) fn stop_client(&self) {
        self.client().end();
    }

    /// Writes in the pod of the first member, and records that as acknowledged.
    pub(crate) fn write_once(&self) {
        let Engine { client, write, .. } = self.engine;
        self.sh(
            &self.pod(0),
            &format!("n=1; echo \"{write}\" | {client} -h 127.0.0.1"),
        );
        self.client().run("echo 1 >>/tmp/acknowledged");
    }

    fn client(&self) -> BackgroundLoops<'_> {
        BackgroundLoops {
            namespace: &self.namespace,
            pod: "client",
            container: "client",
        }
    }

    fn expand(&self, line: &str) -> String {
        println!("$ {line}");
        line.replace("SET", self.engine.set)
    }

    /// Runs kubectl, which must succeed.
    #[track_caller]
    pub(crate) fn kubectl(&self, line: &str) {
        self.namespace
            .kubectl(&self.expand(line).split(' ').collect::<Vec<_>>())
            .ok();
    }

    /// Applies the manifest again, which resets the replicas and the Service.
    pub(crate) fn apply(&self) {
        println!("$ apply");
        self.namespace.apply(&workload(self.engine.name));
    }

    /// Runs a command of the plugin once.
    pub(crate) fn try_run(&self, line: &str) -> CommandResult {
        let result = self.namespace.stateful(
            &self
                .expand(line)
                .split(' ')
                .chain(["--yes"])
                .collect::<Vec<_>>(),
        );
        println!(
            "  exit code {} {}",
            result.code,
            result
                .stderr
                .split_once("error: ")
                .unwrap_or_default()
                .1
                .trim_end()
        );
        result
    }

    /// Runs a command of the plugin, which must succeed.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> CommandResult {
        self.namespace.changes(
            &self
                .expand(line)
                .split(' ')
                .chain(["--yes"])
                .collect::<Vec<_>>(),
        )
    }

    /// Sends a signal (`-KILL`) to a command at the first progress line that matches. Returns its
    /// output from there on.
    pub(crate) fn interrupt(
        &self,
        line: &str,
        signal: &str,
        is_due: impl FnMut(&str) -> bool,
    ) -> String {
        self.interrupt_program(PLUGIN, line, signal, is_due)
    }

    fn interrupt_program(
        &self,
        program: &str,
        line: &str,
        signal: &str,
        mut is_due: impl FnMut(&str) -> bool,
    ) -> String {
        eventually("a run that starts", || {
            let mut plugin = self.namespace.program(program);
            plugin
                .args(self.expand(line).split(' '))
                .args(["--yes", "-n", &self.namespace.name]);
            let mut child = spawn(plugin.stdout(Stdio::null()).stderr(Stdio::piped()));
            let (pid, stderr) = (
                child.id(),
                BufReader::new(child.stderr.take().expect("stderr")),
            );
            let mut lines = stderr
                .lines()
                .map_while(Result::ok)
                .inspect(|line| log(pid, line));
            let mut before = Vec::new();
            let is_progress = |line: &str| line.starts_with(|first: char| first.is_ascii_digit());
            let mut recorded = lines.by_ref().inspect(|line| before.push(line.clone()));
            if let Some(step) = recorded.find(|line| is_progress(line) && is_due(line)) {
                run("kill", &[signal, &child.id().to_string()]);
                println!("  {signal} at {step}");
            }
            let after = lines.collect::<Vec<_>>().join(" ");
            if child.wait().expect("the plugin").code() == Some(4) {
                Err(before.join("\n"))
            } else {
                self.namespace
                    .record(&format!("{}\n{after}", before.join("\n")));
                Ok(after)
            }
        })
    }

    /// Kills a command when it starts the step with this text.
    #[track_caller]
    pub(crate) fn kill_at(&self, line: &str, step: &str) {
        self.kill_program_at(PLUGIN, line, step);
    }

    /// The same with another build.
    #[track_caller]
    pub(crate) fn kill_program_at(&self, program: &str, line: &str, step: &str) {
        let mut was_reached = false;
        self.interrupt_program(program, line, "-KILL", |progress| {
            was_reached = progress.contains(step);
            was_reached
        });
        assert!(
            was_reached && codes(&self.report()).contains(&"unfinished-run"),
            "{line} was not killed at {step}"
        );
    }

    /// Kills a command at its first step, and each `resume` at the step after that of the last
    /// kill.
    pub(crate) fn kill_at_every_step(&self, first: &str) {
        let (mut line, mut last) = (first, 0);
        loop {
            self.interrupt(line, "-KILL", |progress| {
                let step = progress
                    .split('/')
                    .next()
                    .and_then(|step| step.parse().ok())
                    .unwrap_or(0);
                (step > last).then(|| last = step).is_some()
            });
            let report = self.report();
            if !codes(&report).contains(&"unfinished-run") {
                assert!(last > 0, "{first} has ended before its first step");
                return proves(format!("killed at {last} steps"));
            }
            assert!(
                !short(&report).contains("stopped at step"),
                "{}",
                short(&report)
            );
            assert!(!codes(&report).contains(&"pvc-lost"), "{}", short(&report));
            // Until the failed primary is stopped, a failover starts again.
            let is_outdated = suggestion(finding(&report, "unfinished-run")).contains(" undo ");
            if is_outdated {
                self.run("undo SET");
            }
            line = if is_outdated { first } else { "resume SET" };
        }
    }

    /// Types the `rebuild` that a screen has printed, and then the `cleanup` that this prints.
    #[track_caller]
    pub(crate) fn rebuild_as_printed(&self, screen: &str) {
        let (rebuild, _) = self.type_command(
            &self
                .printed(screen, "rebuild")
                .unwrap_or_else(|| panic!("no rebuild: {screen}")),
        );
        assert_eq!(rebuild.code, 0, "{rebuild:?}");
        let (cleanup, _) =
            self.type_command(&self.printed(&rebuild.stderr, "cleanup").expect("a cleanup"));
        assert_eq!(cleanup.code, 0, "{cleanup:?}");
        proves("rebuild and cleanup, as printed");
    }

    /// Keeps a member unresponsive until `failover` returns.
    pub(crate) fn with_unresponsive(&self, pod: &str, failover: impl FnOnce()) {
        let frozen = freeze(&self.namespace, pod, |name, _| name == self.engine.server);
        self.failovers.set(self.failovers.get() + 1);
        failover();
        thaw(&frozen);
    }

    /// Kills the server of a member, which then fails at every start.
    pub(crate) fn damage(&self, pod: &str) {
        self.sh(pod, self.engine.damage);
        self.failovers.set(self.failovers.get() + 1);
        for process in freeze(&self.namespace, pod, |name, _| name == self.engine.server) {
            run("kill", &["-KILL", &process]);
        }
    }

    /// The node of the first member. Its failure may lose the last write.
    pub(crate) fn node_to_fail(&self) -> Node {
        self.failing_node_of(&self.pod(0))
    }

    /// The same for any primary.
    pub(crate) fn failing_node_of(&self, primary: &str) -> Node {
        self.failovers.set(self.failovers.get() + 1);
        Node::new(
            &self
                .namespace
                .field(&format!("pod/{primary}"), "{.spec.nodeName}"),
        )
    }

    pub(crate) fn node_of(&self, ordinal: u32) -> Node {
        Node::new(
            &self
                .namespace
                .field(&format!("pod/{}", self.pod(ordinal)), "{.spec.nodeName}"),
        )
    }

    pub(crate) fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.engine.set)
    }

    /// Runs a script in the container of a member.
    #[track_caller]
    pub(crate) fn sh(&self, pod: &str, script: &str) {
        self.namespace
            .exec_in(pod, self.engine.name, &["sh", "-c", script])
            .ok();
    }

    /// Waits until the client has written this number of rows more.
    #[track_caller]
    pub(crate) fn until_written(&self, more: usize) {
        self.client().until_written(more);
    }

    /// Clears the record of the client.
    pub(crate) fn forget_writes(&self) {
        self.client().run(": >/tmp/seen; : >/tmp/acknowledged");
    }

    /// Waits until `status` prints a command with this text, and returns that.
    #[track_caller]
    pub(crate) fn suggested(&self, text: &str) -> String {
        eventually(text, || {
            let screen = self.namespace.screen(self.engine.set);
            let command = self.printed(&screen, text).ok_or_else(|| screen.clone())?;
            print_screen(&screen);
            Ok(command)
        })
    }

    /// The arguments of the last command on a screen that has this text, without the namespace.
    pub(crate) fn printed(&self, screen: &str, text: &str) -> Option<String> {
        self.namespace.printed(screen, text)
    }

    /// Types a command at a terminal, once, and confirms its plan. Returns how long it ran from
    /// then on.
    #[track_caller]
    pub(crate) fn type_command(&self, line: &str) -> (CommandResult, Duration) {
        let mut running = Running::at_terminal(&self.namespace, &[&self.expand(line)]);
        running.confirm();
        let confirmed = Instant::now();
        running.confirm_changed_plans();
        let result = running.end();
        self.namespace.record(&result.stderr);
        (result, confirmed.elapsed())
    }

    pub(crate) fn report(&self) -> Value {
        self.namespace.report(self.engine.set, &[])
    }

    /// Waits until three members are ready and respond.
    #[track_caller]
    pub(crate) fn wait_for_members(&self) -> Value {
        self.namespace.wait_for_ready_pods(self.engine.set, 3);
        self.namespace
            .until(self.engine.set, "three members that respond", |report| {
                report["head"]["ready"] == 3
                    && rows(report)
                        .iter()
                        .all(|row| row["role"]["value"].is_string())
            })
    }

    /// Runs the commands that `status` suggests for these findings, and returns their number.
    pub(crate) fn follow_suggestions(&self, wanted: &[&str]) -> usize {
        let report = self.report();
        let findings = report["findings"].as_array().expect("findings").iter();
        let findings =
            findings.filter(|finding| wanted.iter().any(|code| finding["code"] == *code));
        let lines: BTreeSet<&str> = findings
            .filter_map(|finding| {
                finding["next"]
                    .as_str()
                    .or(finding["options"][0]["command"].as_str())
            })
            .collect();
        for line in &lines {
            if let Some(arguments) = line.strip_prefix("kubectl stateful ") {
                // On a busy machine, a probe that times out causes a refusal.
                let arguments = arguments.replace(&format!(" -n {}", self.namespace.name), "");
                _ = (0..3).find(|_| self.try_run(&arguments).code != 4);
            } else {
                run("sh", &["-c", &self.expand(line)]).ok();
            }
        }
        lines.len()
    }

    #[track_caller]
    fn wait_for_primary(&self) -> String {
        self.namespace.wait_for_ready_pods(self.engine.set, 3);
        let report = self.namespace.until(
            self.engine.set,
            "a primary with two connected replicas",
            |report| {
                let replicates = |row: &&Value| {
                    row["role"]["value"] == "replica" && row["lag"]["bytes"]["value"].is_u64()
                };
                report["head"]["ready"] == 3
                    && report["head"]["primaries"]["value"][0].is_string()
                    && rows(report).iter().filter(replicates).count() == 2
            },
        );
        let leftovers = ["unfinished-run", "run-leftover", "member-fenced"];
        assert!(
            !codes(&report).iter().any(|code| leftovers.contains(code)),
            "{}",
            short(&report)
        );
        report["head"]["primaries"]["value"][0]
            .as_str()
            .expect("a primary")
            .to_owned()
    }

    /// Proves that the Service leads to a writable primary, that there never was a second one, and
    /// that every member has every acknowledged write. Returns the primary.
    #[track_caller]
    pub(crate) fn assert_healthy(&self, after: &str) -> String {
        let Engine {
            set, client, read, ..
        } = self.engine;
        let primary = self.wait_for_primary();
        assert!(
            !self.namespace.has_held_pods(),
            "{after}: a pod is still held"
        );
        let selector = "{.spec.selector['statefulset.kubernetes.io/pod-name']}";
        if self.has_write_service {
            assert_eq!(
                self.namespace.field(&format!("service/{set}-rw"), selector),
                primary,
                "{after}"
            );
        }
        self.client().until_written(1);
        assert_eq!(find_split_brain(&self.client().seen()), None, "{after}");
        let acknowledged = self.client().acknowledged();
        for member in 0..3 {
            eventually(&format!("{after}: all writes on member {member}"), || {
                let numbers = self.client().run(&format!(
                    "{client} -h {set}-{member}.{set} <<<'{read}' || true"
                ));
                let stored: BTreeSet<u64> = numbers
                    .lines()
                    .filter_map(|line| line.parse().ok())
                    .collect();
                let lost = acknowledged.difference(&stored).count();
                let is_current = acknowledged
                    .last()
                    .is_some_and(|last| stored.contains(last));
                if is_current && lost <= self.failovers.get() {
                    Ok(())
                } else {
                    Err(format!("{lost} are missing"))
                }
            });
        }
        proves(format!(
            "{after}: {primary} is the only primary; {} writes checked",
            acknowledged.len()
        ));
        primary
    }
}
