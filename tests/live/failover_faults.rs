//! Failovers of PostgreSQL after a network partition and a full disk, and without one of the
//! replicas.

use std::time::Duration;

use crate::failover::{freeze, numbers, thaw};
use crate::postgres::{processes_of, start, start_from};
use crate::promote::{Writer, assert_nothing_lost, service_target, wait_for_primary};
use crate::support::{
    ClusterObject, Database, Namespace, Node, POSTGRES, eventually, print_screen, proves, row, run,
    workload,
};

const FAILOVER: [&str; 8] = [
    "promote",
    "db",
    "--failover",
    "--to",
    "1",
    "--accept-loss",
    "any",
    "--yes",
];

/// Drops all packets between the node and the rest of the cluster.
const PARTITION: &str = "nft 'table ip partition { chain in { type filter hook prerouting priority \
    -300; iifname eth0 drop; }; }'";

#[test]
fn a_partitioned_primary_is_replaced_only_on_confirmation_and_never_gets_clients_again() {
    let namespace = Namespace::new("failover-partition");
    let report = start_from(
        &namespace,
        &workload("postgres").replace(
            "-c, wal_log_hints=on",
            "-c, wal_log_hints=on, -c, wal_receiver_timeout=5s",
        ),
    );
    let node = Node::new(row(&report, "db-0")["node"].as_str().expect("node"));
    let writer = Writer::begin(&namespace, "db-2");
    // A client on the primary's side of the partition writes -1, -2 and so on.
    let local = "for n in $(seq 600); do psql -U postgres -c \"INSERT INTO written VALUES (-$n)\"; \
                 sleep 1; done";
    namespace
        .exec(
            "db-0",
            &["sh", "-c", &format!("({local}) >/dev/null 2>&1 &")],
        )
        .ok();
    let confirmed = [&FAILOVER[..], &["--allow", "node-off"]].concat();

    let stopped = node.stop_kubelet();
    node.until_down();
    namespace.refuses(
        &confirmed[..],
        &[
            "still reports a connection to db-0",
            "cannot confirm that db-0 has stopped",
        ],
    );
    proves(
        "a primary that only Kubernetes cannot reach is not replaced, even with --allow node-off",
    );

    let partition = node.change(PARTITION, "nft delete table ip partition");
    namespace.refuses(
        &FAILOVER,
        &[
            "it is unknown whether db-0 still runs there",
            "--allow node-off",
        ],
    );
    let done = namespace
        .changes(&confirmed)
        .combined()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        done.contains("discards any unreplicated transactions on db-0")
            && done.contains("db-0 is fenced"),
        "{done}"
    );
    assert_eq!(service_target(&namespace), "db-1");
    writer.until_more();
    drop(writer);
    let writer = Writer::begin_through(&namespace, "db-2", "");
    drop(partition);
    drop(stopped);
    namespace.until_unscheduled("db-0");
    namespace.changes(&["promote", "db", "--to", "db-1", "--yes"]);
    wait_for_primary(&namespace, "db-1");
    assert_nothing_lost(&namespace, "db-1", &writer.end());
    let local_rows = |pod| namespace.sql(pod, "SELECT count(*) FROM written WHERE n < 0");
    assert_eq!(local_rows("db-0"), local_rows("db-1"));
    proves(
        "after the partition, db-0 is stopped and rewound; only its own clients have lost writes, \
         as announced",
    );
}

#[test]
fn a_primary_with_a_full_disk_is_replaced_and_rejoins_once_it_has_space() {
    let namespace = Namespace::new("failover-full");
    let node = Node::new("node-1");
    let _disk = node.change(
        "mount --mkdir -t tmpfs -o size=200M tmpfs /var/lib/small",
        "umount --lazy /var/lib/small",
    );
    namespace.apply(&format!(
        "---\n{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {0}}}, spec: {{capacity: \
         {{storage: 1Gi}}, accessModes: [ReadWriteOnce], storageClassName: local-path, local: \
         {{path: /var/lib/small}}, claimRef: {{namespace: {0}, name: data-db-0}}, nodeAffinity: \
         {{required: {{nodeSelectorTerms: [{{matchExpressions: [{{key: kubernetes.io/hostname, \
         operator: In, values: [node-1]}}]}}]}}}}}}}}",
        namespace.name
    ));
    let _volume = ClusterObject::new("persistentvolume", &namespace.name);
    // Without `volumeName`, the scheduler may choose another node before the PVC is bound.
    namespace.apply(&format!(
        "---\n{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data-db-0}}, spec: \
         {{accessModes: [ReadWriteOnce], storageClassName: local-path, volumeName: {}, resources: \
         {{requests: {{storage: 1Gi}}}}}}}}",
        namespace.name
    ));
    start(&namespace);
    let writer = Writer::begin(&namespace, "db-2");
    node.sh("cat /dev/zero >/var/lib/small/filler 2>/dev/null || true");
    let fill_wal = "SELECT pg_logical_emit_message(true, 'load', repeat('x', 100000000))";
    let crash = namespace.exec("db-0", &["psql", "-U", "postgres", "-c", fill_wal]);
    // Another process may be the first that cannot write WAL.
    assert_ne!(crash.code, 0, "{crash:?}");

    let stopped = eventually("a failover", || {
        let result = namespace.stateful(&FAILOVER);
        if result.code == 4 {
            Err(result.stderr)
        } else {
            Ok(result)
        }
    });
    assert!(
        stopped.code == 5
            && stopped
                .stderr
                .contains("is done, but a member has not rejoined"),
        "{stopped:?}"
    );
    print_screen(&stopped.combined());
    writer.until_more();
    proves("writes resume on db-1 while the disk of db-0 is full");

    node.sh("rm /var/lib/small/filler");
    namespace.changes(&["promote", "db", "--to", "db-1", "--yes"]);
    wait_for_primary(&namespace, "db-1");
    let acknowledged = writer.end();
    let lost = acknowledged
        .difference(&numbers(&namespace, "db-1"))
        .count();
    assert!(lost <= 3, "standbys were streaming: {lost} writes are lost");
    proves(format!(
        "db-0 rejoins once it has space; {lost} of {} acknowledged writes are lost",
        acknowledged.len()
    ));
}

#[test]
fn a_failover_leaves_out_an_unreachable_replica_and_a_switchover_avoids_a_long_back_off() {
    let db = Database::start(POSTGRES, "absent");
    let replica = freeze(&db.namespace, "db-2", |name, _| name == "postgres");
    db.with_unresponsive("db-0", || {
        let failover = "promote db --failover --accept-loss any";
        assert!(
            db.try_run(failover)
                .stderr
                .contains("db-2 cannot be reached")
        );
        db.run(&format!("{failover} --allow data-loss"));
    });
    assert_eq!(
        db.namespace
            .sql(
                "db-1",
                "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'db_2'"
            )
            .trim(),
        "1"
    );
    thaw(&replica);
    db.wait_for_members();
    db.run("promote db --to db-1");
    assert_eq!(
        db.assert_healthy("failover without db-2, then the repair that its plan names"),
        "db-1"
    );

    // The kubelets of this cluster restart containers at once, unless they are stopped.
    let node = Node::new(&db.namespace.field("pod/db-1", "{.spec.nodeName}"));
    let server = processes_of(&db.namespace, "db-1", |_, line| {
        line.starts_with("postgres\0")
    });
    let stopped = node.stop_kubelet();
    run("kill", &["-INT", &server[0]]).ok();
    std::thread::sleep(Duration::from_secs(11));
    drop(stopped);
    db.assert_healthy("the primary has restarted late");
    let pod = db.namespace.field("pod/db-1", "{.metadata.uid}");
    assert!(
        db.run("promote db --to 0")
            .stderr
            .contains("delete pod/db-1: done")
    );
    assert_ne!(db.namespace.field("pod/db-1", "{.metadata.uid}"), pod);
    assert_eq!(
        db.assert_healthy("a switchover that replaces the pod of the old primary"),
        "db-0"
    );
}
