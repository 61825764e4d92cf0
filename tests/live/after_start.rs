//! Workloads without an engine that do something to their files when they start on another node.
//! The files decide whether `migrate` and `cleanup` were right.

use crate::support::{Namespace, Node, eventually, plain_set, proves, run};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Expected {
    /// Both commands run as typed.
    Harmless,
    /// The migration warns, and the old volume is protected.
    Doubtful,
    /// The migration fails, and its way back works.
    Lost,
}

/// The name of a workload, and what it does on another node. It keeps ten segments and its `state`
/// in `$store`, which is /data/store unless the script changes it.
const STARTS: [(&str, &str, Expected); 7] = [
    ("plain", ":", Expected::Harmless),
    ("wiped", "rm -r $store", Expected::Lost),
    ("halved", "rm $store/segment-[0-4]", Expected::Doubtful),
    (
        "compacted",
        "cp $store/segment-0 $store/all; rm $store/segment-*",
        Expected::Doubtful,
    ),
    ("beside", "store=/data/$NODE", Expected::Doubtful),
    ("in-empty-dir", "store=/work", Expected::Lost),
    ("in-layer", "store=/tmp/store", Expected::Lost),
];

fn manifest(name: &str, on_other_node: &str) -> String {
    let script = format!(
        "store=/data/store; [ -e /data/node ] || echo $NODE >/data/node; if ! grep -qx $NODE \
         /data/node; then {on_other_node}; fi; mkdir -p $store; date >>$store/state; touch \
         /dev/shm/ready; trap"
    );
    let settings = "env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          readinessProbe:
            {exec: {command: [test, -e, /dev/shm/ready]}, periodSeconds: 1, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}, {name: work, mountPath: /work}]
      volumes: [{name: work, emptyDir: {}}]";
    plain_set(name, 1, "")
        .replace("'trap", &format!("'{script}"))
        .replace("volumeMounts: [{name: data, mountPath: /data}]", settings)
}

/// Writes 10Mi, and returns the checksum.
fn fill(namespace: &Namespace, pod: &str) -> String {
    let script = "cd /data/store; seq 100 >>state; for i in $(seq 0 9); do head -c 1048576 \
                  /dev/urandom >segment-$i; done";
    namespace.exec(pod, &["sh", "-c", script]).ok();
    checksum(namespace, pod)
}

fn checksum(namespace: &Namespace, pod: &str) -> String {
    let script = "cat /data/store/segment-* | md5sum";
    namespace.exec(pod, &["sh", "-c", script]).ok()
}

fn node_of(namespace: &Namespace, pod: &str) -> Node {
    Node::new(&namespace.field(&format!("pod/{pod}"), "{.spec.nodeName}"))
}

#[test]
fn no_start_script_costs_the_last_copy() {
    for (name, script, expected) in STARTS {
        let namespace = Namespace::new(&format!("start-{name}"));
        namespace.start(&manifest(name, script), name, 1);
        let pod = format!("{name}-0");
        let before = fill(&namespace, &pod);
        let old = namespace.volume_of(&format!("data-{pod}"));
        let node = node_of(&namespace, &pod);
        let _uncordoned = node.uncordoned_at_end();

        let migration = namespace.try_job(&format!("migrate {pod}"));
        let found = match migration.code {
            0 if migration.stderr.contains("check its data") => Expected::Doubtful,
            0 => Expected::Harmless,
            _ => Expected::Lost,
        };
        assert_eq!(found, expected, "{name}: {migration:?}");
        if expected == Expected::Lost {
            assert!(migration.stderr.contains("STARTED EMPTY"), "{migration:?}");
            let way_back = namespace.printed(&migration.stderr, "--volume old");
            namespace.job(&way_back.expect("a way back"));
            assert_eq!(checksum(&namespace, &pod), before);
        } else {
            let cleanup = namespace.try_job(&format!("cleanup {name}"));
            assert!(cleanup.stderr.contains("10Mi"), "{cleanup:?}");
            let is_kept = namespace.kubectl(&["get", "pv", &old]).code == 0;
            assert_eq!(is_kept, expected == Expected::Doubtful, "{cleanup:?}");
            assert!(is_kept || checksum(&namespace, &pod) == before);
        }
        proves(format!("{name}: {expected:?}"));
    }
}

#[test]
fn a_restart_compares_many_files_with_the_programs_of_debian() {
    let namespace = Namespace::new("after-restart");
    let manifest = manifest("app", ":")
        .replace("busybox:1", "postgres:17")
        .replace("'store=", "'[ -e /data/wipe ] && rm -r /data/store; store=")
        .replace(
            "kind: StatefulSet\nmetadata: {",
            "kind: StatefulSet\nmetadata: {annotations: {kubectl-stateful.io/engine: generic}, ",
        );
    namespace.start(&manifest, "app", 1);
    let sh = |script| namespace.exec("app-0", &["sh", "-c", script]).ok();
    sh("cd /data/store; head -c 12000000 /dev/urandom | split -a 4 -b 1000");
    let restart = namespace.job("restart app");
    assert!(!restart.stderr.contains("check its data"), "{restart:?}");

    sh("touch /data/wipe");
    let restart = namespace.try_job("restart app");
    assert_eq!(restart.code, 5, "{restart:?}");
    assert!(restart.stderr.contains("STARTED EMPTY"), "{restart:?}");
}

#[test]
fn a_member_that_could_not_be_measured_before_its_move_is_compared_by_cleanup() {
    let namespace = Namespace::new("after-pending");
    namespace.start(&manifest("app", "rm -r $store"), "app", 1);
    fill(&namespace, "app-0");
    let node = node_of(&namespace, "app-0");
    let taint = |suffix: &str| {
        let taint = format!("example.com/retiring:NoSchedule{suffix}");
        run("kubectl", &["taint", "node", &node.name, &taint])
    };
    taint("").ok();
    namespace.kubectl(&["delete", "pod", "app-0"]).ok();
    namespace.until_unscheduled("app-0");

    let command = namespace.printed(&namespace.screen("app"), "migrate");
    let moved = command.map(|command| namespace.try_job(&command));
    taint("-").ok();
    moved.expect("a printed migration").ok();
    namespace.refuses(&["cleanup", "app", "--yes"], &["may lack", "10Mi"]);
}

#[test]
fn the_old_volume_is_adopted_when_the_new_node_is_lost() {
    let namespace = Namespace::new("last-copy");
    namespace.start(&manifest("app", ":"), "app", 1);
    let before = fill(&namespace, "app-0");
    let first = node_of(&namespace, "app-0");
    namespace.job("migrate app-0");
    first.uncordon();

    let second = node_of(&namespace, "app-0");
    let _in_service = second.in_service_at_end();
    let _dead = second.kill();
    second.until_down();
    namespace.refuses(
        &["cleanup", "app", "--yes", "--allow", "data-loss"],
        &["only reachable copy"],
    );

    let taint = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
    run("kubectl", &["taint", "node", &second.name, taint]).ok();
    namespace.until_unscheduled("app-0");
    let adopt = eventually("a printed adoption", || {
        let screen = namespace.screen("app");
        namespace.printed(&screen, "adopt").ok_or(screen)
    });
    namespace.job(&adopt);
    assert_eq!(checksum(&namespace, "app-0"), before);
}
