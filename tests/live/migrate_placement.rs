//! The target of a migration: static volumes, pods that compete for it, admission policies, and a
//! node that fails before the member starts. The numbers are those of tests/migrate-faults.md.

use crate::migrate::other_node;
use crate::migrate_after::of;
use crate::migrate_faults::Move;
use crate::migrate_plain::SET;
use crate::support::{ClusterObject, Namespace, Node, Running, eventually, field, proves, run};

#[test]
fn the_place_of_the_member_is_held_and_it_can_return_from_a_failed_target() {
    // With this namespace, the name of the member does not fit into a label.
    let namespace = Namespace::new("placement-of-the-customer-acme-production-eu-west");
    namespace.apply(SET);
    of(&namespace).exec("echo here >/data/kept");
    a_policy_denies_the_swap(&of(&namespace));
    the_target_fails_before_the_member_starts(&of(&namespace));
    a_pod_waits_for_the_port_of_the_member(&namespace);
    assert_eq!(of(&namespace).exec("cat /data/kept"), "here\n");
}

/// Row 39.
fn a_policy_denies_the_swap(of: &Move<'_>) {
    let rule = "oldObject.metadata.name != 'logs-web-0'";
    let _policy = of
        .namespace
        .policy("undeletable", "DELETE", &["persistentvolumeclaims"], rule);
    of.assert_refused("undeletable");
    proves("39: a policy that would deny the swap is found while the member runs");
}

/// Row 48.
fn the_target_fails_before_the_member_starts(of: &Move<'_>) {
    // The finalizer holds the run until the kubelet of the target has stopped.
    let mut begun = of.begin_until_blocked_by("pvc/logs-web-0");
    let dead = of.target.kill();
    of.namespace
        .patch("pvc/logs-web-0", r#"{"metadata": {"finalizers": null}}"#);
    begun.wait_for_output(&format!("web-0 is starting on {}", of.target.name));
    begun.signal("-INT");
    begun.end();
    of.target.until_down();
    of.namespace.refuses(&["undo", "web"], &["--volume old"]);
    let mut undo = Running::begin(of.namespace, &["undo", "web", "--yes", "--volume", "old"]);
    undo.wait_for_output("if that machine is off, run");
    let in_service = of.target.in_service_at_end();
    run(
        "kubectl",
        &[
            "taint",
            "node",
            &of.target.name,
            "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        ],
    )
    .ok();
    eventually("web-0 on its old node", || {
        if of.current_node() == of.source.name {
            Ok(())
        } else {
            Err(of.current_node())
        }
    });
    drop((in_service, dead));
    assert_eq!(undo.end().code, 0);
    of.assert_on_source();
    of.namespace
        .refuses(&["cleanup", "web-0", "--yes"], &["may lack"]);
    let finished = of
        .namespace
        .changes(&["cleanup", "web-0", "--yes", "--allow", "data-loss"]);
    assert!(
        finished.stderr.contains("it has been unused for"),
        "{finished:?}"
    );
    proves(
        "48: the target fails before the member has started there: it returns to its old volumes, \
         and the new ones are retained",
    );
}

/// Row 46.
fn a_pod_waits_for_the_port_of_the_member(namespace: &Namespace) {
    let port = "ports: [{containerPort: 80, hostPort: 18080}]";
    namespace.apply(
        &SET.replace("web", "one")
            .replace("replicas: 3", "replicas: 1")
            .replace("volumeMounts:", &format!("{port}\n          volumeMounts:")),
    );
    namespace.until_ready("one", 1);
    let source = Node::new(&namespace.field("pod/one-0", "{.spec.nodeName}"));
    let (_uncordoned, target) = (source.uncordoned_at_end(), other_node(&source.name));
    let begun = Running::begin_until(
        namespace,
        &[
            "migrate",
            "one-0",
            "--to",
            &target,
            "--yes",
            "--allow",
            "unknown-role,downtime",
        ],
        "3/12",
    );
    namespace.apply(&format!(
        "
apiVersion: v1
kind: Pod
metadata: {{name: greedy}}
spec:
  terminationGracePeriodSeconds: 0
  nodeSelector: {{kubernetes.io/hostname: {target}}}
  containers: [{{name: main, image: 'docker.io/library/busybox:1', imagePullPolicy: Never, \
    command: [sleep, '999'], {port}}}]
"
    ));
    assert_eq!(begun.end().code, 0);
    assert_eq!(
        [
            namespace.field("pod/one-0", "{.spec.nodeName}"),
            namespace.field("pod/greedy", "{.status.phase}")
        ],
        [&target, "Pending"]
    );
    proves(
        "46: a pod that waits for the host port of the member on the target does not take its \
         place",
    );
}

/// Rows 40 and 41.
#[test]
fn static_volumes_are_used_only_if_empty_and_are_returned_as_they_were() {
    let namespace = Namespace::new("static");
    let (source, target) = (Node::new("node-1"), Node::new("node-2"));
    let _uncordoned = source.uncordoned_at_end();
    namespace.apply(
        "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: disks}, provisioner: \
         kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}",
    );
    let _class = ClusterObject::new("storageclass", "disks");
    let disk = |node: &Node, name: &str, role: &str| {
        node.sh(&format!(
            "rm -rf /var/lib/disks/{name}; mkdir -p /var/lib/disks/{name}"
        ));
        namespace.apply(&format!(
            "
apiVersion: v1
kind: PersistentVolume
metadata: {{name: {name}, labels: {{role: {role}}}}}
spec:
  capacity: {{storage: 1Gi}}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: disks
  local: {{path: /var/lib/disks/{name}}}
  nodeAffinity: {{required: {{nodeSelectorTerms: [{{matchExpressions: [{{key: \
    kubernetes.io/hostname, operator: In, values: [{}]}}]}}]}}}}
",
            node.name
        ));
        ClusterObject::new("pv", name)
    };
    let _old = disk(&source, "old-disk", "web");
    let claims = SET
        .split_once("    - metadata: {name: logs}")
        .expect("two templates")
        .0;
    let set = claims
        .replace(", {name: logs, mountPath: /logs}", "")
        .replace("replicas: 3", "replicas: 1");
    namespace.apply(&set.replace(
        "spec: {accessModes",
        "spec: {storageClassName: disks, selector: {matchLabels: {role: web}}, accessModes",
    ));
    namespace.until_ready("web", 1);
    let _others = [
        disk(&target, "a-billing-disk", "billing"),
        disk(&target, "new-disk", "web"),
    ];
    let state = || {
        let path = "{.status.phase} {.spec.persistentVolumeReclaimPolicy} {.metadata.labels}";
        eventually("an available PV", || {
            Some(field("pv/new-disk", path))
                .filter(|state| state.starts_with("Available"))
                .ok_or_else(String::new)
        })
    };
    let (before, words) = (
        state(),
        [
            "migrate",
            "web-0",
            "--to",
            "node-2",
            "--yes",
            "--allow",
            "unknown-role,downtime",
        ],
    );

    target.sh("echo backup >/var/lib/disks/new-disk/ledger");
    Running::begin_until(
        &namespace,
        &words,
        "pv/new-disk, the new volume of data-web-0, is not empty",
    )
    .end();
    namespace.changes(&["undo", "web", "--yes"]);
    assert_eq!(
        (
            state(),
            target.sh("cat /var/lib/disks/new-disk/ledger").trim()
        ),
        (before.clone(), "backup")
    );
    proves(
        "40: the selector of the PVC chooses the PV; one with files is refused, and is available \
         again with them",
    );

    target.sh("rm /var/lib/disks/new-disk/ledger");
    Running::begin_until(
        &namespace,
        &[&words[..], &["--max-downtime", "3s"]].concat(),
        "was not interrupted",
    )
    .end();
    assert_eq!(target.sh("ls -A /var/lib/disks/new-disk").trim(), "dates");
    namespace.changes(&["undo", "web", "--yes"]);
    assert_eq!(
        (state(), target.sh("ls -A /var/lib/disks/new-disk").trim()),
        (before, "")
    );
    proves("41: an undo erases the copy, and the PV is available again with its own policy");

    namespace.changes(&words);
    let finished = namespace.changes(&["cleanup", "web-0", "--yes"]);
    assert!(
        finished.stderr.contains("pv/old-disk has no provisioner"),
        "{finished:?}"
    );
    assert_eq!(
        namespace.field(
            "pvc/data-web-0",
            "{.spec.volumeName} {.spec.selector.matchLabels.role}"
        ),
        "new-disk web"
    );
    namespace
        .kubectl(&["delete", "statefulset,pvc", "--all"])
        .ok();
    proves("the member moves to a static PV, and cleanup deletes the object of the old one");
}
