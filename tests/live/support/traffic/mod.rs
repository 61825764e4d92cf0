//! Clients that keep a database in use: rows, keys, tables and connections come and go.
//!
//! They run in a pod of another namespace, like those of another team, so they need none of the
//! quota. They work in rounds, each with new connections, so they follow every switchover.

use std::io::{BufRead as _, BufReader};
use std::process::Command;
use std::thread;

use serde_json::json;

use super::api::exec_in_namespace;
use super::{CommandResult, Namespace, cluster, eventually, load_image, log, run, truncate};

/// The end of the message if a plan is no longer the one that was confirmed.
pub(crate) const PLAN_HAS_CHANGED: &str = "changed since the plan was made";

/// Runs one round. Two of them would delete the same tables, and one may wait for a dead server.
const ROUND: &str = r#"flock /tmp timeout "$LIMIT" "$INTERPRETER" -c "$SCRIPT" $ARGUMENTS"#;

/// A kind of server, as the name of its function in one of the scripts.
#[derive(Clone, Copy)]
pub(crate) enum Clients {
    /// In `bench.sh`.
    Bench(&'static str),
    /// In `drivers.py`. They pause longer, because each round starts Python.
    Driver(&'static str),
}

/// Running clients.
#[derive(Clone)]
pub(super) struct Traffic {
    namespace: String,
}

impl Traffic {
    /// Runs a round now, in addition to the regular ones.
    fn round(&self) -> Result<(), String> {
        let result = exec_in_namespace(&self.namespace, "traffic", &["sh", "-c", ROUND]);
        if result.code == 0 {
            Ok(())
        } else {
            Err(format!("exit code {}: {}", result.code, result.stderr))
        }
    }

    /// Changes the database between a plan and its confirmation. A job may be the cure for a
    /// database that accepts no writes, so a failure is only printed.
    pub(super) fn change_database(&self) {
        if let Err(why) = self.round() {
            println!("  no traffic during the question: {}", truncate(&why));
        }
    }

    /// Runs a command with `--yes`, which answers at once. So that the answer follows some traffic
    /// all the same, the program is suspended when it has printed a plan.
    pub(super) fn run_with_late_answers(&self, command: &mut Command) -> CommandResult {
        let mut listener = None;
        let mut result = CommandResult::of(command, |child| {
            let stderr = BufReader::new(child.stderr.take().expect("stderr"));
            let pid = child.id();
            let traffic = self.clone();
            listener = Some(thread::spawn(move || {
                let mut text = String::new();
                for line in stderr.lines().map_while(Result::ok) {
                    if line.starts_with("plan for ") {
                        run("kill", &["-STOP", &pid.to_string()]);
                        traffic.change_database();
                        run("kill", &["-CONT", &pid.to_string()]);
                    }
                    text = text + &line + "\n";
                }
                log(pid, &text);
                text
            }));
        });
        result.stderr = listener.expect("a listener").join().expect("its output");
        result
    }
}

impl Namespace {
    /// Starts clients of the host `route` on the node of a pod, and waits for their first round.
    /// `variables` are assignments, separated by spaces.
    #[track_caller]
    pub(crate) fn start_traffic(
        &self,
        clients: Clients,
        route: &str,
        beside: &str,
        variables: &str,
    ) {
        let (tag, interpreter, script, arguments, limit, pause) = match clients {
            Clients::Bench(kind) => {
                let script = include_str!("bench.sh");
                ("bench", "bash", script, format!("bench {kind}"), "10", 2)
            }
            Clients::Driver(kind) => {
                load_image("traffic:drivers");
                let script = include_str!("drivers.py");
                ("drivers", "python3", script, kind.to_owned(), "60", 15)
            }
        };
        let mut environment = vec![
            ("INTERPRETER", interpreter),
            ("SCRIPT", script),
            ("ARGUMENTS", &arguments),
            ("LIMIT", limit),
            ("ROUTE", route),
        ];
        environment.extend(variables.split(' ').filter_map(|word| word.split_once('=')));
        // Kubernetes would expand `$(NAME)`.
        let environment: Vec<_> = environment
            .iter()
            .map(|(name, value)| json!({"name": name, "value": value.replace('$', "$$")}))
            .collect();

        let namespace = format!("clients-{}", self.name);
        run("kubectl", &["create", "namespace", &namespace]).ok();
        cluster::mark("namespace", &namespace);
        let rounds = format!("while sleep {pause}; do {ROUND} >/dev/null; done");
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "traffic", "namespace": namespace},
            "spec": {
                "nodeName": self.field(&format!("pod/{beside}"), "{.spec.nodeName}"),
                "terminationGracePeriodSeconds": 1,
                // Members announce short names.
                "dnsConfig": {"searches": [format!("{}.svc.cluster.local", self.name)]},
                "containers": [{
                    "name": "traffic",
                    "image": format!("docker.io/local/traffic:{tag}"),
                    "command": ["bash", "-c", rounds],
                    "env": environment,
                    "resources": {"requests": {"memory": "0"}, "limits": {"memory": "192Mi"}},
                }],
            },
        });
        let file = format!("{}/traffic.json", self.directory());
        std::fs::write(&file, pod.to_string()).expect("a file");
        eventually("the ServiceAccount of a new namespace", || {
            let created = run("kubectl", &["create", "-f", &file]);
            if created.code == 0 {
                Ok(())
            } else {
                Err(created.stderr)
            }
        });

        *self.traffic.lock().expect("a lock") = Some(Traffic { namespace });
        self.until_traffic_flows();
    }

    /// Waits until a round succeeds.
    #[track_caller]
    pub(crate) fn until_traffic_flows(&self) {
        let traffic = self.traffic().expect("running traffic");
        eventually("a round of traffic", || traffic.round());
    }

    /// Runs a command in the pod of the clients, whose memory is limited.
    pub(crate) fn exec_beside_traffic(&self, argv: &[&str]) -> CommandResult {
        let traffic = self.traffic().expect("running traffic");
        exec_in_namespace(&traffic.namespace, "traffic", argv)
    }

    /// Stops the clients, if there are any.
    pub(crate) fn stop_traffic(&self) {
        let Some(Traffic { namespace }) = self.traffic.lock().expect("a lock").take() else {
            return;
        };
        run(
            "kubectl",
            &[
                "delete",
                "pod",
                "traffic",
                "-n",
                &namespace,
                "--timeout=20s",
            ],
        );
        run(
            "kubectl",
            &["delete", "namespace", &namespace, "--wait=false"],
        );
    }

    fn traffic(&self) -> Option<Traffic> {
        self.traffic.lock().expect("a lock").clone()
    }

    /// The clients that work while this command asks its question. Writes may be down before a
    /// failover, and while a run is unfinished.
    pub(super) fn traffic_during(&self, arguments: &[&str]) -> Option<Traffic> {
        let mut words = arguments.iter().flat_map(|argument| argument.split(' '));
        if words.any(|word| ["--failover", "resume", "undo"].contains(&word)) {
            return None;
        }
        self.traffic()
    }
}
