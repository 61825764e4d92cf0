//! Clusters that have lost their majority, or all their members, start again with the command that
//! `status` prints.

use crate::failover::freeze;
use crate::support::{
    Namespace, Node, Running, eventually, load_image, proves, rows, run, short, workload,
};

/// The differences between the systems. In commands, `$n` is a number.
struct System {
    set: &'static str,
    /// The name of the server process.
    server: &'static str,
    /// The command in a pod, before the statement.
    client: &'static [&'static str],
    setup: &'static str,
    write: &'static str,
    /// Prints every number that this member has.
    read: &'static str,
    /// What a rebuild needs in addition to the printed command.
    rebuild_flags: &'static str,
}

const GALERA: System = System {
    set: "ga",
    server: "mariadbd",
    client: &[
        "env",
        "MYSQL_PWD=not-a-secret",
        "mysql",
        "-u",
        "root",
        "-BNe",
    ],
    setup: "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE shop.kept (n INT PRIMARY KEY)",
    write: "REPLACE INTO shop.kept VALUES ($n)",
    read: "SELECT n FROM shop.kept",
    rebuild_flags: "",
};

/// Only the start script can make an empty member join.
const GROUP: System = System {
    set: "gr",
    server: "mysqld",
    rebuild_flags: " --allow split-brain",
    ..GALERA
};

const MONGODB: System = System {
    set: "mongo",
    server: "mongod",
    client: &[
        "sh",
        "-c",
        concat!(
            "$(command -v mongosh || command -v mongo) --quiet -u root -p not-a-secret admin ",
            r#"--eval "$0""#
        ),
    ],
    setup: "true",
    write: r#"var reply = db.getSiblingDB("shop").runCommand({insert: "kept",
      documents: [{n: $n}], writeConcern: {w: "majority"}});
        quit(reply.n === 1 && !reply.writeConcernError ? 0 : 1)"#,
    read: concat!(
        r#"db.getMongo().setReadPref("nearest"); "#,
        r#"print(db.getSiblingDB("shop").kept.distinct("n").join("\n"))"#
    ),
    rebuild_flags: "",
};

const ETCD: System = System {
    set: "etcd",
    server: "etcd",
    client: &["etcdctl"],
    setup: "endpoint health",
    write: "put shop/$n $n",
    read: "get --prefix shop/ --print-value-only --consistency=s",
    rebuild_flags: "",
};

struct Cluster {
    system: &'static System,
    namespace: Namespace,
    /// The numbers from 1 to this one were acknowledged.
    written: u32,
}

impl Cluster {
    /// Starts three members, each on a node of its own.
    fn start(system: &'static System, test: &str, manifest: &str) -> Self {
        let namespace = Namespace::new(&format!("{}-{test}", system.set));
        namespace.start(manifest, system.set, 3);
        let mut cluster = Self {
            system,
            namespace,
            written: 0,
        };
        cluster.until_whole();
        cluster.on_a_writer(system.setup, 0..3);
        cluster.write(0..3);
        let nodes: std::collections::BTreeSet<_> = (0..3)
            .map(|ordinal| cluster.node_of(ordinal).name)
            .collect();
        assert_eq!(nodes.len(), 3);
        cluster
    }

    fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.system.set)
    }

    fn node_of(&self, ordinal: u32) -> Node {
        Node::new(
            &self
                .namespace
                .field(&format!("pod/{}", self.pod(ordinal)), "{.spec.nodeName}"),
        )
    }

    fn try_on(&self, ordinal: u32, statement: &str) -> Result<String, String> {
        let words = if self.system.set == "etcd" {
            statement.split(' ').collect()
        } else {
            vec![statement]
        };
        let result = self
            .namespace
            .exec(&self.pod(ordinal), &[self.system.client, &words].concat());
        if result.code == 0 {
            Ok(result.stdout)
        } else {
            Err(result.combined())
        }
    }

    #[track_caller]
    fn on_a_writer(&self, statement: &str, ordinals: std::ops::Range<u32>) {
        eventually("a member that accepts writes", || {
            ordinals
                .clone()
                .map(|ordinal| self.try_on(ordinal, statement))
                .reduce(Result::or)
                .expect("members")
        });
    }

    #[track_caller]
    fn write(&mut self, ordinals: std::ops::Range<u32>) {
        self.written += 1;
        self.on_a_writer(
            &self.system.write.replace("$n", &self.written.to_string()),
            ordinals,
        );
    }

    #[track_caller]
    fn assert_has_every_write(&self, ordinal: u32) {
        eventually("every write", || {
            let stored = self.try_on(ordinal, self.system.read)?;
            let has = |number: u32| stored.lines().any(|line| line == number.to_string());
            if (1..=self.written).all(has) {
                Ok(())
            } else {
                Err(stored)
            }
        });
    }

    #[track_caller]
    fn until_whole(&self) {
        self.namespace.wait_for_ready_pods(self.system.set, 3);
        // A Service that selects a pod by its name follows no election.
        let is_harmless = |one: &serde_json::Value| {
            one["severity"] != "critical" || one["code"] == "writes-to-replica"
        };
        let report = self
            .namespace
            .until(self.system.set, "one cluster of three", |report| {
                rows(report)
                    .iter()
                    .filter(|row| row["safe"]["answer"] == "yes")
                    .count()
                    >= 2
                    && report["findings"]
                        .as_array()
                        .expect("findings")
                        .iter()
                        .all(is_harmless)
            });
        assert!(!short(&report).contains("fenced"), "{}", short(&report));
    }

    /// Kills the server of a member without a chance to save its state, and deletes its pod.
    fn crash(&self, ordinals: &[u32]) {
        let is_server = |name: &str, _: &str| name == self.system.server;
        let pods: Vec<String> = ordinals.iter().map(|ordinal| self.pod(*ordinal)).collect();
        let frozen: Vec<_> = pods
            .iter()
            .flat_map(|pod| freeze(&self.namespace, pod, is_server))
            .collect();
        for pod in &pods {
            self.namespace
                .kubectl(&["delete", "pod", pod, "--grace-period=1"])
                .ok();
        }
        for process in frozen {
            run("kill", &["-KILL", &process]);
        }
    }

    /// Types the command that `status` prints, and confirms its plans. Returns its output.
    #[track_caller]
    fn recover_as_printed(&self) -> String {
        let line = format!("promote {} --failover", self.system.set);
        eventually("the command", || {
            let screen = self.namespace.screen(self.system.set);
            assert!(!screen.contains("read_only = OFF"), "{screen}");
            if screen.contains(&format!("kubectl stateful {line} -n")) {
                Ok(())
            } else {
                Err(screen)
            }
        });
        let mut running = Running::at_terminal(&self.namespace, &[&line]);
        running.confirm_each_plan();
        let done = running.end();
        assert_eq!(done.code, 0, "{done:?}");
        done.combined()
    }

    /// Rebuilds the members that a screen names, and then replaces every pod in turn.
    #[track_caller]
    fn assert_lasts(&mut self, screen: &str) {
        for rest in screen.split("kubectl stateful rebuild ").skip(1) {
            let pod = rest.split(' ').next().expect("a pod");
            let line = format!("rebuild {pod} --yes{}", self.system.rebuild_flags);
            self.namespace.changes(&line.split(' ').collect::<Vec<_>>());
        }
        for ordinal in 0..3 {
            self.until_whole();
            self.namespace.recreate(&[&self.pod(ordinal)]);
            self.write(0..3);
        }
        self.until_whole();
        (0..3).for_each(|ordinal| self.assert_has_every_write(ordinal));
        let marks = self.namespace.field_of_used_claims("{..annotations}");
        assert!(
            !marks.contains("io/position") && !marks.contains("io/fenced"),
            "{marks}"
        );
        proves("one cluster with every write, also after each pod was replaced");
    }
}

/// Two nodes fail at once. Unless the pod of the last member `stays`, `OrderedReady` keeps it from
/// starting again.
fn loses_two_nodes(mut cluster: Cluster, stays: bool) {
    cluster.assert_has_every_write(2);
    let nodes = [0, 1].map(|ordinal| cluster.node_of(ordinal));
    let dead = nodes.each_ref().map(Node::kill);
    nodes.iter().for_each(Node::until_down);
    if !stays {
        cluster.crash(&[2]);
    }
    let unattended = ["promote", cluster.system.set, "--failover", "--yes"];
    cluster
        .namespace
        .refuses(&unattended, &["--accept-loss any", "--allow node-off"]);

    let screen = cluster.recover_as_printed();
    assert_eq!(screen.contains("gets the volumes of"), !stays, "{screen}");
    let survivor = if stays { 2 } else { 0 };
    cluster.write(survivor..survivor + 1);
    cluster.assert_has_every_write(survivor);
    proves("the last member accepts writes, and has all earlier ones");

    drop(dead);
    cluster.assert_lasts(&screen);
}

/// The first member stops, the others accept a write, and crash.
fn all_stop(mut cluster: Cluster) {
    let nodes = [0, 1, 2].map(|ordinal| cluster.node_of(ordinal));
    let cordoned = nodes.each_ref().map(Node::cordon);
    cluster
        .namespace
        .kubectl(&["delete", "pod", &cluster.pod(0)])
        .ok();
    cluster.write(1..3);
    cluster.crash(&[1, 2]);
    drop(cordoned);

    let screen = cluster.recover_as_printed();
    assert!(
        screen.contains("no data loss") && !screen.contains("stateful rebuild"),
        "{screen}"
    );
    (0..3).for_each(|ordinal| cluster.assert_has_every_write(ordinal));
    proves("all members are back, with the write that the first one had missed");
    cluster.assert_lasts(&screen);
}

fn ordered(manifest: &str) -> String {
    manifest.replace(
        "podManagementPolicy: Parallel",
        "podManagementPolicy: OrderedReady",
    )
}

fn mongodb(version: &str) -> String {
    load_image(&format!("mongodb:{version}"));
    let manifest = workload("mongodb").replace("mongo:8.0", &format!("mongo:{version}"));
    if version == "8.0" {
        manifest
    } else {
        manifest.replace(
            "--setParameter shutdownTimeoutMillisForSignaledShutdown=3000",
            "",
        )
    }
}

#[test]
fn galera_loses_two_nodes() {
    loses_two_nodes(
        Cluster::start(&GALERA, "two-nodes", &workload("mariadb-galera")),
        true,
    );
}

#[test]
pub(crate) fn all_members_of_galera_stop() {
    all_stop(Cluster::start(&GALERA, "all", &workload("mariadb-galera")));
}

#[test]
fn a_group_loses_two_nodes() {
    loses_two_nodes(
        Cluster::start(&GROUP, "two-nodes", &workload("mysql-group")),
        true,
    );
}

#[test]
fn all_members_of_a_group_stop() {
    all_stop(Cluster::start(
        &GROUP,
        "all",
        &ordered(&workload("mysql-group")),
    ));
}

#[test]
fn mongodb_loses_two_nodes() {
    loses_two_nodes(Cluster::start(&MONGODB, "two-nodes", &mongodb("4.2")), true);
}

#[test]
fn mongodb_loses_two_nodes_and_the_last_pod() {
    loses_two_nodes(Cluster::start(&MONGODB, "no-pod", &mongodb("8.0")), false);
}

#[test]
fn etcd_loses_two_nodes() {
    loses_two_nodes(Cluster::start(&ETCD, "two-nodes", &workload("etcd")), true);
}

#[test]
pub(crate) fn etcd_with_tls_loses_two_nodes_and_the_last_pod() {
    let manifest = ordered(&workload("etcd"))
        .replace(
            "httpGet: {port: client, path: /health}",
            "tcpSocket: {port: peer}",
        )
        .replace(
            "- --initial-cluster-token",
            "- --peer-auto-tls\n        - --initial-cluster-token",
        )
        .replace("peer-urls=http:", "peer-urls=https:")
        .replace("=http://etcd-", "=https://etcd-");
    loses_two_nodes(Cluster::start(&ETCD, "no-pod", &manifest), false);
}
