//! Faults after the PVC was rebound. The numbers are those of tests/migrate-faults.md.

use crate::migrate::{node_of, other_node};
use crate::migrate_faults::Move;
use crate::migrate_plain::SET;
use crate::support::{Namespace, Node, VolumeWatch, field, proves, run, volume_state};

/// The StatefulSet of `migrate_plain`. Its members do not stop while one file exists, and are not
/// ready on the node that another file names.
fn set() -> String {
    let ends = "'trap exit TERM; while";
    let lingers = "'end() { while [ -e /data/lingers ]; do date >>/data/dates; usleep 2000; done; \
                   exit; }; trap end TERM; test -e /data/not-on-$NODE || httpd -p 8080; while";
    let ready = "env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          securityContext: {allow";
    let changes = [
        (ends, lingers),
        ("securityContext: {allow", ready),
        (
            "terminationGracePeriodSeconds: 5",
            "terminationGracePeriodSeconds: 20",
        ),
    ];
    changes.iter().fold(SET.to_owned(), |set, (from, to)| {
        assert!(set.contains(from), "{from}");
        set.replacen(from, to, 1)
    })
}

/// Waits until all members are ready, and chooses the target of web-0.
pub(crate) fn of(namespace: &Namespace) -> Move<'_> {
    let report = namespace.until_ready("web", 3);
    let source = Node::new(&node_of(&report, "web-0"));
    let target = Node::new(&other_node(&source.name));
    Move {
        namespace,
        set: "web",
        member: "web-0",
        source,
        target,
        flags: &["--allow", "unknown-role"],
    }
}

impl Move<'_> {
    pub(crate) fn exec(&self, script: &str) -> String {
        self.namespace
            .exec(self.member, &["sh", "-ec", script])
            .ok()
    }

    /// Names the current volumes of the member.
    fn volumes(&self) -> [String; 2] {
        ["data-web-0", "logs-web-0"].map(|claim| self.namespace.volume_of(claim))
    }

    /// Names the node of the member; empty if it is pending or does not exist.
    pub(crate) fn current_node(&self) -> String {
        self.namespace
            .try_field(&format!("pod/{}", self.member), "{.spec.nodeName}")
            .unwrap_or_default()
    }
}

/// Starts a StatefulSet with a file on both volumes of the member to migrate; returns the nodes of
/// all members.
fn begin(namespace: &Namespace) -> [Node; 3] {
    namespace.apply(&set());
    let report = namespace.until_ready("web", 3);
    of(namespace).exec("echo here >/data/kept; echo here >/logs/kept");
    ["web-0", "web-1", "web-2"].map(|pod| Node::new(&node_of(&report, pod)))
}

fn assert_data_complete(namespace: &Namespace, volume_watch: VolumeWatch<'_>) {
    assert_eq!(
        of(namespace).exec("cat /data/kept /logs/kept"),
        "here\nhere\n"
    );
    proves(format!(
        "the data was safe in all {} states of volumes and pods",
        volume_watch.assert_never_at_risk()
    ));
}

#[test]
fn faults_at_the_end_of_a_migration_lose_no_data() {
    let namespace = Namespace::new("after");
    let nodes = begin(&namespace);
    let _uncordoned = nodes.each_ref().map(Node::uncordoned_at_end);
    let volume_watch = VolumeWatch::begin(&namespace);
    one_of_two_claims_is_not_rebound(&of(&namespace));
    the_pod_is_force_deleted(&of(&namespace));
    it_does_not_start_on_the_target(&of(&namespace));
    the_target_fails_afterwards(&of(&namespace));
    assert_data_complete(&namespace, volume_watch);
}

/// Row 35: one of two PVCs cannot be rebound.
fn one_of_two_claims_is_not_rebound(of: &Move<'_>) {
    let before = of.volumes();
    let begun = of.begin_until_blocked_by("pvc/logs-web-0");
    begun.signal("-KILL");
    begun.end();
    assert_eq!(of.volumes(), before);
    assert!(of.namespace.is_held_down("web-0"));
    of.namespace
        .changes(&["undo", "web", "--yes", "--take-over"]);
    of.namespace.patch(
        "pvc/logs-web-0",
        r#"{"metadata": {"finalizers": ["kubernetes.io/pvc-protection"]}}"#,
    );
    of.assert_on_source();
    assert_eq!(of.volumes(), before);
    of.namespace
        .changes(&["cleanup", "web-0", "--yes", "--allow", "data-loss"]);
    proves(
        "35: while one of two PVCs cannot be replaced, neither is; undo gives it both old volumes \
         again",
    );
}

/// Rows 19 and 22: the pod is force-deleted while its server still runs, and a process on its node
/// writes to the volume.
fn the_pod_is_force_deleted(of: &Move<'_>) {
    of.exec("touch /data/lingers");
    let begun = of.begin("pod/web-0 is terminating", &[]);
    let path = field(&format!("pv/{}", of.volumes()[0]), "{.spec.local.path}");
    of.source.sh(&format!(
        "cd {path}; while [ -e lingers ]; do date >>dates; sleep 0.002; done >/dev/null 2>&1 &"
    ));
    of.kubectl(&["delete", "pod", "web-0", "--force", "--wait=false"]);
    assert!(of.namespace.has_held_pods());
    let ended = begun.end();
    let output = ended.combined();
    let writes = "something still writes to the volume";
    assert!(
        output.contains(writes) && output.contains("all steps were undone"),
        "{output}"
    );
    of.assert_on_source();
    of.exec("rm /data/lingers");
    proves(
        "19, 22: a force-deleted pod stays held; a process that still writes is detected, and no \
         PVC is rebound",
    );
}

/// Row 30: the member does not start on the target.
fn it_does_not_start_on_the_target(of: &Move<'_>) {
    of.exec(&format!("touch /data/not-on-{}", of.target.name));
    let begun = of.begin(&format!("web-0 is starting on {}", of.target.name), &[]);
    begun.signal("-INT");
    assert_ne!(begun.end().code, 0);
    let refused = of.recover("undo");
    assert!(
        refused.code == 4 && refused.stderr.contains("stateful migrate web-0 --to"),
        "{refused:?}"
    );
    of.kubectl(&[
        "wait",
        "pod/web-0",
        "--for=jsonpath={.status.phase}=Running",
    ]);
    of.exec("echo there >/data/written-there");
    of.namespace
        .stateful(&["undo", "web", "--yes", "--take-over", "--abandon"])
        .ok();
    of.source.uncordon();
    let back = [
        "migrate",
        "web-0",
        "--to",
        &of.source.name,
        "--allow",
        "unknown-role",
    ];
    of.namespace
        .refuses(&back, &["web-0 is not ready", "--allow downtime"]);
    of.namespace
        .changes(&[&back[..], &["--allow", "downtime", "--yes"]].concat());
    of.target.uncordon();
    of.assert_on_source();
    assert_eq!(of.exec("cat /data/written-there"), "there\n");
    of.exec("rm /data/not-on-*");
    of.namespace
        .changes(&["cleanup", "web-0", "--yes", "--allow", "data-loss"]);
    proves("30: a member that does not start on the target can be migrated back with its new data");
}

/// Rows 31 and 34: the target fails after the PVCs were rebound; then the old node is deleted.
fn the_target_fails_afterwards(of: &Move<'_>) {
    let before = of.volumes();
    of.namespace.changes(&of.words());
    let dead = of.target.kill();
    of.target.until_down();
    of.namespace
        .refuses(&["cleanup", "web-0"], &["web-0 is not ready"]);
    assert_eq!(
        before.each_ref().map(|volume| volume_state(volume)),
        ["Bound Retain"; 2]
    );
    drop(dead);
    of.runs_on(&of.target);
    proves("31: while the target is down, the old volumes are kept, and cleanup is refused");

    let gone = of.source.kill();
    run("kubectl", &["delete", "node", &of.source.name]).ok();
    let finished = of.namespace.changes(&["cleanup", "web-0", "--yes"]);
    assert!(
        finished
            .stderr
            .contains(&format!("node/{} is down or deleted", of.source.name)),
        "{finished:?}"
    );
    assert_eq!(
        before.each_ref().map(|volume| volume_state(volume)),
        [""; 2]
    );
    drop(gone);
    of.namespace.until_ready("web", 3);
    proves("34: old volumes on a node that no longer exists are deleted from the API");
}
