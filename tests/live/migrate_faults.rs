//! What other users do during a migration, and nodes that fail. The numbers are those of
//! tests/migrate-faults.md.

use std::thread::sleep;
use std::time::Duration;

use crate::failover::{freeze, thaw};
use crate::migrate::{assert_no_leftovers, node_of, other_node};
use crate::postgres::{start, start_from, streams};
use crate::support::{
    CommandResult, Namespace, Node, Running, VolumeWatch, eventually, print_screen, proves, row,
    run, workload,
};

/// How long a member that must stay down is observed: it would have a new pod by then.
const OBSERVED: Duration = Duration::from_secs(5);

/// Leaves time for faults during the first pass.
const SLOW_COPY: &str = "--bwlimit=8M";

/// A member to migrate, and its target.
pub(crate) struct Move<'n> {
    pub(crate) namespace: &'n Namespace,
    pub(crate) set: &'static str,
    pub(crate) member: &'static str,
    pub(crate) source: Node,
    pub(crate) target: Node,
    /// Additional flags.
    pub(crate) flags: &'static [&'static str],
}

impl<'n> Move<'n> {
    /// Waits until all members are healthy, and chooses the target of db-2.
    fn of(namespace: &'n Namespace) -> Self {
        namespace.wait_for_ready_pods("db", 3);
        let report = namespace.until("db", "three healthy members", |report| {
            report["head"]["ready"] == 3 && streams(row(report, "db-2"))
        });
        let source = Node::new(&node_of(&report, "db-2"));
        let target = Node::new(&other_node(&source.name));
        Self {
            namespace,
            set: "db",
            member: "db-2",
            source,
            target,
            flags: &[],
        }
    }

    /// The command line.
    pub(crate) fn words(&self) -> Vec<&str> {
        let words = ["migrate", self.member, "--to", &self.target.name, "--yes"];
        [&words[..], self.flags].concat()
    }

    /// Starts the migration, and waits for this message.
    pub(crate) fn begin(&self, until: &str, more: &[&str]) -> Running {
        eventually(until, || {
            let mut begun = Running::begin(self.namespace, &[&self.words()[..], more].concat());
            if begun.prints(until) {
                Ok(begun)
            } else {
                Err(begun.end().combined())
            }
        })
    }

    /// Starts the migration, and kills the client while the member is down.
    fn killed_while_down(&self) {
        let begun = self.begin(&format!("evict pod/{}: done", self.member), &[]);
        begun.signal("-KILL");
        begun.end();
        self.namespace.until_held_down(self.member);
    }

    /// Starts the migration, and lets the finalizer of another controller block the replacement of
    /// a PVC. It is added after the checks that precede the eviction.
    pub(crate) fn begin_until_blocked_by(&self, claim: &str) -> Running {
        let mut begun = self.begin(&format!("evict pod/{}: done", self.member), &[]);
        begun.signal("-STOP");
        self.namespace.patch(
            claim,
            r#"{"metadata": {"finalizers": ["kubernetes.io/pvc-protection", "example.com/held"]}}"#,
        );
        begun.signal("-CONT");
        begun.wait_for_output(&format!("{claim} has the finalizer example.com/held"));
        begun
    }

    /// Proves that the migration is refused with this word, and that the member keeps its pod.
    #[track_caller]
    pub(crate) fn assert_refused(&self, word: &str) {
        let uid = || {
            self.namespace
                .field(&format!("pod/{}", self.member), "{.metadata.uid}")
        };
        let before = uid();
        // A new policy takes a moment, in which a real run would begin.
        let mut dry_run = self.words();
        dry_run.push("--dry-run=server");
        self.namespace.refuses(&dry_run, &[word]);
        self.namespace.refuses(&self.words(), &[word]);
        assert_eq!(uid(), before);
        self.assert_on_source();
    }

    /// Resumes or undoes the run.
    pub(crate) fn recover(&self, verb: &str) -> CommandResult {
        // The lease of a killed run is valid for some time.
        let result = self
            .namespace
            .stateful(&[verb, self.set, "--yes", "--take-over"]);
        print_screen(&result.combined());
        result
    }

    /// Proves that the member runs on this node, and that no temporary object remains.
    pub(crate) fn runs_on(&self, node: &Node) {
        let report = self.namespace.until_ready(self.set, 3);
        assert_eq!(node_of(&report, self.member), node.name);
        assert_no_leftovers(self.namespace, &self.source.name);
        self.source.uncordon();
    }

    /// Proves that the member runs on its old node.
    pub(crate) fn assert_on_source(&self) {
        self.runs_on(&self.source);
    }

    /// Proves that the member runs on the target.
    fn assert_on_target(&self) {
        self.runs_on(&self.target);
        // Earlier faults may have left copies whose data is unknown.
        self.namespace
            .changes(&["cleanup", self.member, "--yes", "--allow", "data-loss"]);
    }

    /// Makes both nodes schedulable, as a person on call would.
    pub(crate) fn remove_taints_and_cordons(&self) {
        for node in [&self.source, &self.target] {
            let taints = node.field("{.spec.taints[*].key}");
            for key in taints
                .split_whitespace()
                .filter(|key| key.contains("kubectl-stateful"))
            {
                run(
                    "kubectl",
                    &["taint", "node", &node.name, &format!("{key}-")],
                )
                .ok();
            }
            node.uncordon();
        }
    }

    pub(crate) fn kubectl(&self, words: &[&str]) {
        self.namespace.kubectl(words).ok();
    }
}

/// Starts a database with enough data to interrupt the copy.
fn begin(namespace: &Namespace) {
    start(namespace);
    fill(namespace);
}

/// The same with servers that stop after a delay. Each node has a member, and with `OrderedReady`
/// the one on a failed target would keep the controller from creating the migrated pod.
fn begin_slow_to_stop(namespace: &Namespace) {
    let hook =
        "        lifecycle: {preStop: {exec: {command: [sleep, '8']}}}\n        readinessProbe:\n";
    let manifest = workload("postgres")
        .replace(
            "terminationGracePeriodSeconds: 60",
            "terminationGracePeriodSeconds: 20",
        )
        .replace(
            "  serviceName: db\n",
            "  serviceName: db\n  podManagementPolicy: Parallel\n",
        );
    start_from(
        namespace,
        &manifest.replacen("        readinessProbe:\n", hook, 1),
    );
    fill(namespace);
}

fn fill(namespace: &Namespace) {
    namespace.sql(
        "db-0",
        "CREATE TABLE much AS SELECT n, md5(n::text) FROM generate_series(1, 200000) n",
    );
}

/// Checks on the migrated member that the initial data is complete.
fn assert_data_complete(namespace: &Namespace) {
    assert_eq!(
        namespace.sql("db-2", "SELECT count(*) FROM much").trim(),
        "200000"
    );
}

fn uncordoned(namespace: &Namespace) -> Vec<Node> {
    let report = namespace.until_ready("db", 3);
    ["db-0", "db-1", "db-2"]
        .iter()
        .map(|pod| Node::new(&node_of(&report, pod)))
        .collect()
}

#[test]
fn changes_by_other_users_lose_no_data() {
    let namespace = Namespace::new("fault-users");
    begin(&namespace);
    let nodes = uncordoned(&namespace);
    let _uncordoned: Vec<_> = nodes.iter().map(Node::uncordoned_at_end).collect();
    let volume_watch = VolumeWatch::begin(&namespace);
    the_reclaim_policy_cannot_change(&Move::of(&namespace));
    objects_are_deleted_during_the_copy(&Move::of(&namespace));
    the_client_is_killed(&Move::of(&namespace));
    assert_data_complete(&namespace);
    proves(format!(
        "the data was safe in all {} states of volumes and pods",
        volume_watch.assert_never_at_risk()
    ));
    the_namespace_is_deleted(&Move::of(&namespace));
}

/// Row 4: an admission policy denies changes of the reclaim policy.
fn the_reclaim_policy_cannot_change(of: &Move<'_>) {
    let rule =
        "object.spec.persistentVolumeReclaimPolicy == oldObject.spec.persistentVolumeReclaimPolicy";
    let _policy = of
        .namespace
        .policy("unchangeable", "UPDATE", &["persistentvolumes"], rule);
    of.assert_refused("unchangeable");
    proves(
        "4: if the reclaim policy cannot be changed, the message of the API server is shown, \
         before the member is interrupted",
    );
}

/// The name of the temporary PVC of db-2.
fn copy_claim(of: &Move<'_>) -> String {
    let uid = of.namespace.field("pvc/data-db-2", "{.metadata.uid}");
    kubectl_stateful::model::copy_claim_name("data-db-2", &uid.into())
}

/// Rows 2, 7, 10 and 13 in one run. The scenes have one deletion at a time.
fn objects_are_deleted_during_the_copy(of: &Move<'_>) {
    let begun = of.begin("pass 1: ", &[SLOW_COPY]);
    of.kubectl(&[
        "delete",
        "pod/db-2",
        &format!("pvc/{}", copy_claim(of)),
        "--wait=false",
    ]);
    let [reader, writer] = [
        "kubectl-stateful-db-2-source",
        "kubectl-stateful-db-2-target",
    ];
    of.kubectl(&[
        "delete",
        "pod",
        writer,
        reader,
        "--grace-period=1",
        "--wait=false",
    ]);
    let second = of
        .namespace
        .stateful(&["migrate", "db-2", "--to", &of.target.name, "--yes"]);
    assert_eq!(second.code, 6, "{second:?}");
    print_screen(&second.combined());
    proves("2: the refusal names the user who holds the lock");
    let ended = begun.end();
    assert_eq!(ended.code, 0, "{ended:?}");
    of.assert_on_target();
    proves(
        "7, 10, 13: the copy continues after the member's pod, both copy pods and the new PVC were \
         deleted",
    );
}

/// Row 20: the client is killed.
fn the_client_is_killed(of: &Move<'_>) {
    of.killed_while_down();
    let claim = || {
        of.namespace
            .field("pvc/data-db-2", "{.metadata.uid} {.spec.volumeName}")
    };
    let before = claim();
    of.kubectl(&["delete", "pod", "db-2", "--force", "--wait=false"]);
    sleep(OBSERVED);
    assert!(of.namespace.is_held_down("db-2"));
    assert_eq!(claim(), before);
    let resumed = of.recover("resume");
    assert_eq!(resumed.code, 0, "{resumed:?}");
    of.assert_on_target();
    proves(
        "20: after the client was killed, the member stays down until `resume`, even if its pod is \
         deleted",
    );
}

/// Row 29: another user deletes the namespace.
fn the_namespace_is_deleted(of: &Move<'_>) {
    of.killed_while_down();
    let old = of.namespace.volume_of("data-db-2");
    let new = of.namespace.volume_of(&copy_claim(of));
    let name = &of.namespace.name;
    run("kubectl", &["delete", "namespace", name, "--wait=false"]).ok();
    // The held pod keeps the namespace terminating.
    of.namespace.remove_finalizers();
    run(
        "kubectl",
        &[
            "delete",
            "namespace",
            name,
            "--ignore-not-found",
            "--timeout=120s",
        ],
    )
    .ok();
    for volume in [old, new] {
        let has = [
            "get",
            "pv",
            &volume,
            "-o",
            "jsonpath={.status.phase} {.spec.persistentVolumeReclaimPolicy}",
        ];
        let has = eventually("a released volume", || match run("kubectl", &has).stdout {
            bound if bound.starts_with("Bound") => Err(bound),
            has => Ok(has),
        });
        assert_eq!(has, "Released Retain", "{volume}");
        run(
            "kubectl",
            &[
                "patch",
                "pv",
                &volume,
                "-p",
                r#"{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}"#,
            ],
        )
        .ok();
    }
    of.remove_taints_and_cordons();
    proves("29: if the namespace is deleted, both volumes remain with all data");
}

#[test]
fn node_failures_while_a_member_is_down_lose_no_data() {
    let namespace = Namespace::new("fault-nodes");
    begin_slow_to_stop(&namespace);
    let nodes = uncordoned(&namespace);
    let _uncordoned: Vec<_> = nodes.iter().map(Node::uncordoned_at_end).collect();
    let volume_watch = VolumeWatch::begin(&namespace);
    let of = Move::of(&namespace);
    let target = Node::new(&node_of(&namespace.until_ready("db", 3), "db-1"));
    the_target_fails(&Move { target, ..of });
    the_member_does_not_stop(&Move::of(&namespace));
    the_source_fails(&Move::of(&namespace));
    assert_data_complete(&namespace);
    proves(format!(
        "the data was safe in all {} states of volumes and pods",
        volume_watch.assert_never_at_risk()
    ));
}

/// Row 21: the target node fails.
fn the_target_fails(of: &Move<'_>) {
    let begun = of.begin("pod/db-2 is terminating", &[]);
    let dead = of.target.kill();
    let state =
        "{.spec.nodeName} {.status.containerStatuses[0].ready}{.metadata.deletionTimestamp}";
    of.namespace
        .until_field("pod/db-2", state, &format!("{} true", of.source.name));
    drop(dead);
    let ended = begun.end();
    assert_eq!(ended.code, 5, "{ended:?}");
    assert!(
        ended.combined().contains("all steps were undone"),
        "{ended:?}"
    );
    of.assert_on_source();
    proves(
        "21: the target fails while the member is down: the member starts on its old volume before \
         the target is back",
    );
}

/// Row 17: the server does not stop when it is terminated.
fn the_member_does_not_stop(of: &Move<'_>) {
    let begun = of.begin("evict pod/db-2: done", &["--max-downtime", "180s"]);
    let frozen = freeze(of.namespace, "db-2", |name, _| name == "postgres");
    let ended = begun.end();
    thaw(&frozen);
    assert_eq!(ended.code, 0, "{ended:?}");
    of.assert_on_target();
    proves(format!(
        "17: a server that does not stop gets its full grace period, and is copied after it was \
         killed: {}",
        ended
            .stderr
            .lines()
            .find(|line| line.contains("was down for"))
            .unwrap_or_default()
    ));
}

/// Row 18: the source node fails while the member stops.
fn the_source_fails(of: &Move<'_>) {
    let begun = of.begin("pod/db-2 is terminating", &["--max-downtime", "180s"]);
    let dead = of.source.kill();
    // The run would undo itself once the node is NotReady.
    begun.signal("-KILL");
    begun.end();
    of.source.until_down();
    drop(dead);
    // The copy pod on that node has ended as well.
    let resumed = of.recover("resume");
    assert_eq!(resumed.code, 0, "{resumed:?}");
    of.assert_on_target();
    proves(
        "18: the source fails while the member stops: when the node is back, the final pass is \
         made with a new reader",
    );
}
