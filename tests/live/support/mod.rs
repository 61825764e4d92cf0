//! Shared by the live tests: namespaces, kubectl, the program, and waiting with a timeout.

mod api;
mod background;
mod cases;
mod change;
mod cluster;
mod conditions;
mod database;
mod faulty_client;
mod follower;
mod holds;
mod jobs;
mod oracle;
mod proxy;
mod read_set;
mod report;
mod roles;
mod single;
pub(crate) mod states;
mod switchovers;
mod traffic;
mod volume_watch;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

pub(crate) use api::{field, volume_state};
pub(crate) use background::{BackgroundLoops, DETACHED, find_split_brain};
pub(crate) use cases::{Case, FAULTS, cases};
pub(crate) use change::Running;
pub(crate) use cluster::{
    ClusterObject, Node, enable_snapshots, load_image, load_image_as, load_supplied_image,
    network_volumes,
};
pub(crate) use conditions::TEAM_LABEL;
pub(crate) use database::{Database, Engine, MARIADB, MYSQL, POSTGRES, REDIS, VALKEY};
pub(crate) use faulty_client::FaultyClient;
pub(crate) use jobs::{MAY_CRASH, Method, TWO_MEMBERS, edited};
pub(crate) use oracle::{Dialect, Difference, Job, Oracle, Topic, with_archive};
pub(crate) use proxy::{Fault, KubectlProxy, Proxy};
pub(crate) use read_set::{with_plain_primary, with_read_set};
pub(crate) use report::{codes, finding, row, rows, short, suggestion};
pub(crate) use single::Single;
pub(crate) use switchovers::in_turns;
pub(crate) use traffic::{Clients, PLAN_HAS_CHANGED};
pub(crate) use volume_watch::VolumeWatch;

/// Timeout of every wait, also on a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(240);

/// A longer wait is printed, to show where a test spends its time.
const LONG_WAIT: Duration = Duration::from_secs(20);

/// The minimum pause between two checks.
const PAUSE: Duration = Duration::from_millis(300);

/// The pause between two checks after which it grows no more.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The start of the first test of this process.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The template for the status of the Ready condition of a pod or a node.
pub(crate) const READY: &str = "{.status.conditions[?@.type=='Ready'].status}";

/// Maximum characters of output in a failure message.
const MAX_OUTPUT_CHARS: usize = 2000;

/// A namespace that is deleted at the end. A failed test leaves it to be examined, until the next
/// one starts.
pub(crate) struct Namespace {
    pub(crate) name: String,
    /// The kubeconfig of the program, if it does not run as the administrator.
    kubeconfig: OnceLock<PathBuf>,
    conditions: Vec<conditions::Condition>,
    label_policy: Option<conditions::Policy>,
    /// The output of the runs that the oracle has not checked yet.
    transcript: Mutex<Vec<String>>,
    traffic: Mutex<Option<traffic::Traffic>>,
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct CommandResult {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl CommandResult {
    /// Runs a command to its end. `started` can write to its input.
    pub(crate) fn of(command: &mut Command, started: impl FnOnce(&mut Child)) -> Self {
        let mut child = spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        started(&mut child);
        let pid = child.id();
        let output = child.wait_with_output().expect("a child");
        let result = Self {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        };
        log(
            pid,
            &format!("exit code {}\n{}", result.code, result.combined()),
        );
        result
    }

    /// Fails the test unless the command succeeded.
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert_eq!(
            self.code,
            0,
            "stdout: {}\nstderr: {}",
            truncate(&self.stdout),
            truncate(&self.stderr)
        );
        self.stdout
    }

    /// Returns standard output and standard error together.
    pub(crate) fn combined(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}

/// Shortens a text for a failure message. Its end has the error.
pub(crate) fn truncate(text: &str) -> String {
    match text.char_indices().nth_back(MAX_OUTPUT_CHARS) {
        Some((start, _)) => format!("[...] {}", &text[start..]),
        None => text.to_owned(),
    }
}

/// Prints a screen if `LIVE_SCREENS=1` is set.
pub(crate) fn print_screen(screen: &str) {
    if std::env::var_os("LIVE_SCREENS").is_some() {
        println!("{screen}");
    }
}

/// Prints what a test has proved, in one line.
pub(crate) fn proves(what: impl std::fmt::Display) {
    println!("proved after {} s: {what}", START.elapsed().as_secs());
}

/// Prepares a command with this build of the program first on PATH, where kubectl finds plugins.
pub(crate) fn command(program: &str) -> Command {
    assert!(
        std::env::var_os("KUBECONFIG").is_some(),
        "no cluster: run these tests with `tests/live/run`"
    );
    // Another build shows that a test fails without a safeguard.
    let plugin = std::env::var_os("KUBECTL_STATEFUL_PROGRAM");
    let plugin = PathBuf::from(plugin.unwrap_or(env!("CARGO_BIN_EXE_kubectl-stateful").into()));
    let mut path = vec![plugin.parent().expect("a folder").to_owned()];
    path.extend(std::env::split_paths(
        &std::env::var_os("PATH").unwrap_or_default(),
    ));
    let mut command = Command::new(program);
    command
        .env("PATH", std::env::join_paths(path).expect("a path"))
        .env_remove("COLUMNS")
        .stdin(Stdio::null());
    // Keeps the journals out of the home directory of the user.
    command.env("XDG_STATE_HOME", env!("CARGO_TARGET_TMPDIR"));
    command
}

/// Runs a command and waits for its end.
pub(crate) fn run(program: &str, arguments: &[&str]) -> CommandResult {
    CommandResult::of(command(program).args(arguments), |_| ())
}

/// Starts a command, and logs it.
fn spawn(command: &mut Command) -> Child {
    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    let line = shell_words::join(words.map(|word| word.to_string_lossy()));
    let child = command
        .spawn()
        .unwrap_or_else(|error| panic!("{line}: {error}"));
    log(child.id(), &format!("$ {line}"));
    child
}

/// Appends a command or its output to the file `LIVE_COMMAND_LOG`, which `tests/live/run` keeps if
/// the test fails.
#[expect(
    clippy::disallowed_methods,
    reason = "the time is compared with the logs of the cluster"
)]
fn log(pid: u32, text: &str) {
    if let Some(path) = std::env::var_os("LIVE_COMMAND_LOG") {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(path)
            .expect("a log");
        let entry = format!(
            "{:.3} [{pid}] {}\n",
            jiff::Timestamp::now(),
            text.trim_end()
        );
        file.write_all(entry.as_bytes()).expect("a log");
    }
}

/// Repeats `check` until it succeeds, and fails with its last error after the timeout. A report
/// takes 0.4 s of CPU time, so the pause grows with the duration of the check and of the wait.
#[track_caller]
pub(crate) fn eventually<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        let checked = Instant::now();
        match check() {
            Ok(found) => {
                if began.elapsed() > LONG_WAIT {
                    println!("waited {} s: {what}", began.elapsed().as_secs());
                }
                return found;
            }
            Err(seen) if began.elapsed() > WAIT_TIMEOUT => {
                panic!(
                    "{what}: not within {WAIT_TIMEOUT:?}; last seen: {}",
                    truncate(&seen)
                );
            }
            Err(_) => {
                let cost = checked.elapsed();
                std::thread::sleep(
                    (cost * 2 + began.elapsed() / 5)
                        .min(cost * 10)
                        .clamp(PAUSE, MAX_PAUSE),
                );
            }
        }
    }
}

impl Namespace {
    /// Locks the cluster, and creates a namespace with the conditions of a company's cluster.
    pub(crate) fn new(test: &str) -> Self {
        cluster::lock();
        LazyLock::force(&START);
        let name = format!("live-{test}-{}", std::process::id());
        run("kubectl", &["create", "namespace", &name]).ok();
        cluster::mark("namespace", &name);
        let mut namespace = Self {
            name,
            kubeconfig: OnceLock::new(),
            conditions: conditions::of(test),
            label_policy: None,
            transcript: Mutex::default(),
            traffic: Mutex::default(),
        };
        namespace.impose_conditions();
        namespace
    }

    /// Runs kubectl in the namespace.
    pub(crate) fn kubectl(&self, arguments: &[&str]) -> CommandResult {
        let arguments: Vec<&str> = ["-n", &self.name]
            .into_iter()
            .chain(arguments.iter().copied())
            .collect();
        run("kubectl", &arguments)
    }

    /// Applies a manifest, made to comply with the conditions of the namespace.
    #[track_caller]
    pub(crate) fn apply(&self, manifest: &str) {
        self.apply_objects(&self.compliant_objects(manifest));
    }

    /// Creates the Secret `tls` for four pods behind a headless Service with the name of their
    /// StatefulSet: `ca.crt`, `tls.crt`, `tls.key`, and the last two in `both.pem`.
    pub(crate) fn create_certificates(&self, set: &str) {
        let names: Vec<String> = (0..4).map(|n| format!("DNS:{set}-{n}.{set}")).collect();
        let script = "cd \"$0\"; new='openssl req -x509 -newkey rsa:2048 -nodes'
            $new -subj /CN=authority -keyout ca.key -out ca.crt
            $new -subj /O=shop/CN=member -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt \
                -addext basicConstraints=CA:FALSE -addext \"subjectAltName=$1\"
            cat tls.key tls.crt >both.pem
            kubectl create secret generic tls --from-file . -n \"$2\"";
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_str().expect("a path");
        run("sh", &["-ec", script, path, &names.join(","), &self.name]).ok();
    }

    /// The directory in which [`Self::type_line`] runs its commands.
    pub(crate) fn directory(&self) -> String {
        let directory = format!("{}/{}", env!("CARGO_TARGET_TMPDIR"), self.name);
        std::fs::create_dir_all(&directory).expect("a directory for files");
        directory
    }

    /// Writes what [`Self::apply`] would send to a file, and returns its path.
    #[track_caller]
    pub(crate) fn save(&self, manifest: &str) -> String {
        let list =
            json!({"apiVersion": "v1", "kind": "List", "items": self.compliant_objects(manifest)});
        let path = format!("{}/upgrade.yaml", self.directory());
        std::fs::write(&path, list.to_string()).expect("a file");
        path
    }

    #[track_caller]
    fn apply_objects(&self, objects: &[Value]) {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        self.kubectl_with_input(&["apply", "-f", "-"], &list.to_string())
            .ok();
    }

    fn kubectl_with_input(&self, arguments: &[&str], input: &str) -> CommandResult {
        let write = |child: &mut Child| {
            child
                .stdin
                .take()
                .expect("stdin")
                .write_all(input.as_bytes())
                .expect("write");
        };
        CommandResult::of(
            command("kubectl")
                .args(["-n", &self.name])
                .args(arguments)
                .stdin(Stdio::piped()),
            write,
        )
    }

    /// Applies a workload, and waits until this number of members is ready. A report would need the
    /// CPU to probe them, while they need it to start.
    #[track_caller]
    pub(crate) fn start(&self, manifest: &str, set: &str, members: u32) {
        self.apply(manifest);
        self.wait_for_ready_pods(set, members);
    }

    /// Waits until the StatefulSet has this number of ready pods, without probes.
    #[track_caller]
    pub(crate) fn wait_for_ready_pods(&self, set: &str, members: u32) {
        let set = format!("statefulset/{set}");
        // Unlike a loop, kubectl needs CPU time only to start.
        if self.field(&set, "{.status.readyReplicas}") != members.to_string() {
            let ready = format!("--for=jsonpath={{.status.readyReplicas}}={members}");
            self.kubectl(&[
                "wait",
                &set,
                &ready,
                &format!("--timeout={}s", 2 * WAIT_TIMEOUT.as_secs()),
            ])
            .ok();
        }
    }

    /// Deletes pods, and waits until the StatefulSet has replaced them.
    #[track_caller]
    pub(crate) fn recreate(&self, pods: &[&str]) {
        self.kubectl(&[&["delete", "pod"], pods].concat()).ok();
        for pod in pods {
            self.until_field(&format!("pod/{pod}"), READY, "True");
        }
    }

    /// Waits until a pod has been replaced by one without a node. In between, there is none.
    #[track_caller]
    pub(crate) fn until_unscheduled(&self, pod: &str) {
        self.until_field(
            &format!("pod/{pod}"),
            "{.status.phase}{.spec.nodeName}",
            "Pending",
        );
    }

    /// Applies a JSON merge patch.
    #[track_caller]
    pub(crate) fn patch(&self, object: &str, patch: &str) {
        self.kubectl(&["patch", object, "--type=merge", "-p", patch])
            .ok();
    }

    /// Runs the program. kubectl would take more CPU time to start than the plugin takes to run;
    /// [`Running`] uses it.
    pub(crate) fn stateful(&self, arguments: &[&str]) -> CommandResult {
        let mut program = self.program("kubectl-stateful");
        program.args(arguments).args(["-n", &self.name]);
        let is_dry_run = arguments.iter().any(|word| word.starts_with("--dry-run"));
        let is_change = arguments.contains(&"--yes") && !is_dry_run;
        let result = match self.traffic_during(arguments) {
            Some(traffic) if is_change => {
                let result = traffic.run_with_late_answers(&mut program);
                assert!(
                    !result.stderr.contains(PLAN_HAS_CHANGED),
                    "{}",
                    result.stderr
                );
                result
            }
            Some(_) | None => CommandResult::of(&mut program, |_| ()),
        };
        if is_change && result.code != 4 {
            self.record(&result.combined());
        }
        result
    }

    /// Runs `debug` with arguments that may end with a command.
    pub(crate) fn debug(&self, arguments: &[&str]) -> CommandResult {
        let mut program = self.program("kubectl-stateful");
        program
            .args(["debug", "--yes", "-n", &self.name])
            .args(arguments);
        CommandResult::of(program.stdin(Stdio::null()), |_| ())
    }

    /// Returns the output of `exec`, which must succeed.
    #[track_caller]
    pub(crate) fn console(&self, arguments: &[&str]) -> String {
        let mut program = self.program("kubectl-stateful");
        program.args(["exec", "-n", &self.name]).args(arguments);
        CommandResult::of(&mut program, |_| ())
            .ok()
            .trim()
            .to_owned()
    }

    /// Returns the report for the database of a StatefulSet.
    #[track_caller]
    pub(crate) fn report(&self, set: &str, flags: &[&str]) -> Value {
        self.try_report(set, flags)
            .unwrap_or_else(|seen| panic!("no report: {}", truncate(&seen)))
    }

    fn try_report(&self, set: &str, flags: &[&str]) -> Result<Value, String> {
        let arguments: Vec<&str> = ["status", set, "-o", "json"]
            .into_iter()
            .chain(flags.iter().copied())
            .collect();
        let result = self.stateful(&arguments);
        let json: Result<Value, _> = serde_json::from_str(&result.stdout);
        json.map(|list| database_report(&list))
            .map_err(|error| format!("{error}: {}", result.combined()))
    }

    /// Waits until the report for the database of a StatefulSet fulfils a condition, and returns
    /// it.
    #[track_caller]
    pub(crate) fn until(&self, set: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        eventually(what, || {
            let report = self.try_report(set, &[])?;
            if holds(&report) {
                Ok(report)
            } else {
                Err(short(&report))
            }
        })
    }

    /// Waits for a finding.
    #[track_caller]
    pub(crate) fn until_found(&self, set: &str, code: &str) -> Value {
        self.until(set, code, |report| codes(report).contains(&code))
    }

    /// Waits until this number of members is ready.
    #[track_caller]
    pub(crate) fn until_ready(&self, set: &str, members: u32) -> Value {
        self.wait_for_ready_pods(set, members);
        self.until(set, "members that are ready", |report| {
            report["head"]["ready"] == members
        })
    }

    /// Returns the output of `status`; prints it if `LIVE_SCREENS=1` is set.
    #[track_caller]
    pub(crate) fn screen(&self, set: &str) -> String {
        let screen = self.stateful(&["status", set]).ok();
        print_screen(&screen);
        screen
    }

    /// Proves that the lists have one line for the database, and waits until it begins with these
    /// cells.
    #[track_caller]
    pub(crate) fn is_listed_as(&self, cells: &str) {
        let namespace = format!("{} ", self.name);
        let all = run("kubectl-stateful", &["status", "-A"]).ok();
        let own = all.lines().filter(|line| line.starts_with(&namespace));
        assert_eq!(own.count(), 1, "{all}");

        eventually(cells, || {
            let list = run("kubectl-stateful", &["status", "-A", "--probe"]);
            let lines = list.stdout.lines();
            let own = lines.filter_map(|line| line.strip_prefix(&namespace));
            let words: Vec<&str> = own.flat_map(str::split_whitespace).collect();
            if words.join(" ").starts_with(cells) {
                Ok(())
            } else {
                Err(list.combined())
            }
        });
    }

    /// Runs SQL in a pod.
    #[track_caller]
    pub(crate) fn sql(&self, pod: &str, statement: &str) -> String {
        self.exec(pod, &["psql", "-U", "postgres", "-XAtqc", statement])
            .ok()
    }
}

/// Combines the items of a list, one for each StatefulSet of a database: their rows, findings and
/// ready pods.
fn database_report(list: &Value) -> Value {
    let mut report = list["items"][0].clone();
    for other in list["items"].as_array().into_iter().flatten().skip(1) {
        for field in ["rows", "findings"] {
            report[field] = [&report, other]
                .iter()
                .filter_map(|one| one[field].as_array())
                .flatten()
                .cloned()
                .collect();
        }
        for field in ["ready", "replicas"] {
            let sum: Option<u64> = [&report, other]
                .iter()
                .map(|one| one["head"][field].as_u64())
                .sum();
            report["head"][field] = sum.into();
        }
    }
    report
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        drop(self.label_policy.take());
        self.stop_traffic();
        // Servers and clients would otherwise use CPU time during their whole grace period.
        self.kubectl(&[
            "delete",
            "statefulsets,pods",
            "--all",
            "--grace-period=1",
            "--wait=false",
        ]);
        // The PVs are deleted with their PVCs; no test needs to wait for that.
        run(
            "kubectl",
            &[
                "delete",
                "namespace",
                &self.name,
                "--wait=false",
                "--ignore-not-found",
            ],
        );
    }
}

/// Runs the command that a finding suggests, in a shell.
#[track_caller]
pub(crate) fn run_suggestion(finding: &Value) -> String {
    let line = suggestion(finding);
    let result = run("sh", &["-c", line]);
    assert_eq!(result.code, 0, "{line}: {}", truncate(&result.combined()));
    line.to_owned()
}

/// Reads a manifest, which the demo uses, too.
pub(crate) fn workload(name: &str) -> String {
    let path = format!(
        "{}/tests/cluster/workloads/{name}.yaml",
        env!("CARGO_MANIFEST_DIR")
    );
    let manifest = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    OTHER_IMAGE
        .get()
        .map_or(manifest.clone(), |(usual, other)| {
            manifest.replace(&format!("/{usual}\n"), &format!("/{other}\n"))
        })
}

/// Each test has a process of its own.
static OTHER_IMAGE: OnceLock<(&str, &str)> = OnceLock::new();

/// Gives all workloads of this test another version of an image.
pub(crate) fn use_image(usual: &'static str, other: &'static str) {
    load_image(other);
    replace_image(usual, other);
}

/// The same for an image that is loaded already.
pub(crate) fn replace_image(usual: &'static str, other: &'static str) {
    OTHER_IMAGE
        .set((usual, other))
        .expect("one test in each process");
}

/// Returns a StatefulSet of busybox pods: they start quickly, and have one small volume each.
/// `extra` is added to the spec.
pub(crate) fn plain_set(name: &str, replicas: u32, extra: &str) -> String {
    format!(
        "
apiVersion: v1
kind: Service
metadata: {{name: {name}, labels: {{app: {name}}}}}
spec: {{clusterIP: None, selector: {{app: {name}}}, ports: [{{port: 80}}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: {name}, labels: {{app: {name}}}}}
spec:
  replicas: {replicas}
  serviceName: {name}
  selector: {{matchLabels: {{app: {name}}}}}
{extra}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sh, -c, 'trap exit TERM; while true; do sleep 1; done']
          volumeMounts: [{{name: data, mountPath: /data}}]
  volumeClaimTemplates:
    - metadata: {{name: data}}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {{requests: {{storage: 64Mi}}}}
"
    )
}
