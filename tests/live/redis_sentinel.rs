//! Redis with Sentinel in two StatefulSets: status, scale-down and switchovers.

use serde_json::Value;

use crate::migrate::a_primary_is_migrated;
use crate::redis::{WRITERS, has_master, redis_cli};
use crate::restart::restart;
use crate::support::{
    Namespace, Running, codes, eventually, finding, in_turns, proves, row, short, with_read_set,
    workload,
};

/// Returns a field of the master, as the sentinel of a pod reports it.
fn sentinel(namespace: &Namespace, pod: &str, field: &str) -> String {
    let all = namespace
        .exec_in(
            pod,
            "sentinel",
            &["redis-cli", "-p", "26379", "SENTINEL", "MASTER", "mymaster"],
        )
        .ok();
    let mut lines = all.lines().skip_while(|line| *line != field);
    lines
        .nth(1)
        .unwrap_or_else(|| panic!("no {field} in {all}"))
        .to_owned()
}

/// The option of `redis-cli` that connects to the master which the sentinel of a pod names.
fn master_according_to(pod: &str) -> String {
    format!(
        "-h $(redis-cli -h {pod}.node -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster \
         2>/dev/null | head -n 1)"
    )
}

/// Waits until each sentinel lists exactly two replicas and two other sentinels.
fn wait_for_sentinels(namespace: &Namespace, members: [&str; 3]) {
    eventually("each sentinel lists the two other pods", || {
        let listed = members.map(|pod| {
            ["num-slaves", "num-other-sentinels"].map(|field| sentinel(namespace, pod, field))
        });
        if listed.as_flattened().iter().all(|number| number == "2") {
            Ok(())
        } else {
            Err(format!("{listed:?}"))
        }
    });
}

/// Whether this member is the master, with two replicas and three sentinels.
fn is_healthy(report: &Value, master: &str) -> bool {
    has_master(report, master) && report["head"]["cluster"] == "3 sentinels for mymaster, quorum 2"
}

#[test]
fn switchovers_and_scale_down_with_sentinel_lose_no_data() {
    let namespace = Namespace::new("sentinel");
    let manifest = workload("redis-sentinel").replace("node-1 node-2", "node-read-0 node-read-1");
    namespace.start(&with_read_set(&manifest), "node-read", 2);
    namespace.until(
        "node",
        "a master, two replicas and three sentinels",
        |report| is_healthy(report, "node-0") && codes(report).is_empty(),
    );
    namespace.is_listed_as("node 3/3 node-0");
    proves("three sentinels and their master are shown as one database, without findings");
    a_replica_is_removed_and_added_again(&namespace);
    switches_over(&namespace);
    restart(&namespace, "node", &["node"]);
    let password = [
        "redis-cli",
        "-p",
        "26379",
        "SENTINEL",
        "SET",
        "mymaster",
        "auth-pass",
        "wrong",
    ];
    namespace.exec_in("node-read-1", "sentinel", &password).ok();
    proves(
        &finding(
            &namespace.until_found("node", "sentinel-disconnected"),
            "sentinel-disconnected",
        )["message"],
    );
}

fn a_replica_is_removed_and_added_again(namespace: &Namespace) {
    redis_cli(namespace, "node-0", "SET kept 1");
    // The last sentinel needs seconds to find the others again, so the run is still unfinished.
    let running = Running::begin_until(
        namespace,
        &[
            "scale-down",
            "node-read",
            "--by",
            "1",
            "--allow",
            "redundancy",
            "--yes",
        ],
        "2/3 make",
    );
    running.signal("-INT");
    assert_ne!(running.end().code, 0);
    eventually("a blocked promotion", || {
        let blocked = namespace.stateful(&["promote", "node", "--to", "node-read-0", "--yes"]);
        assert_ne!(blocked.code, 0, "{blocked:?}");
        if blocked
            .stderr
            .contains("of statefulset/node-read is unfinished")
        {
            Ok(())
        } else {
            Err(blocked.stderr)
        }
    });
    namespace.changes(&["resume", "node", "--yes"]);
    proves("an unfinished run of one StatefulSet blocks the other one, and is resumed by its name");
    for pod in ["node-0", "node-read-0"] {
        assert_eq!(sentinel(namespace, pod, "num-slaves"), "1", "{pod}");
        assert_eq!(
            sentinel(namespace, pod, "num-other-sentinels"),
            "1",
            "{pod}"
        );
        assert_eq!(redis_cli(namespace, pod, "GET kept"), "1", "{pod}");
    }
    proves(
        "3 -> 2: both sentinels no longer list node-read-1, and still list each other and the \
         replica",
    );

    let down = ["scale-down", "node-read", "--replicas", "0", "--to-zero"];
    namespace.refuses(&down, &["1 sentinel of 2 would remain", "the quorum of 2"]);
    proves("a sentinel that is needed for the quorum is not removed without an override");

    namespace.changes(&["undo", "node", "--yes"]);
    namespace.until("node", "node-read-1 is back", |report| {
        is_healthy(report, "node-0")
    });
    wait_for_sentinels(namespace, ["node-0", "node-read-0", "node-read-1"]);
    proves("undo adds node-read-1 again, and every sentinel lists it");
}

fn switches_over(namespace: &Namespace) {
    redis_cli(namespace, "node-read-0", "CONFIG SET replica-priority 0");
    namespace.refuses(
        &["promote", "node", "--to", "node-read-0"],
        &["replica-priority of node-read-0 is 0"],
    );
    redis_cli(namespace, "node-read-0", "CONFIG SET replica-priority 100");
    let down = ["scale-down", "node", "--by", "1", "--to-zero"];
    namespace.refuses(
        &down,
        &["node-0 is the primary", "a member of another StatefulSet"],
    );
    let members = ["node-0", "node-read-0", "node-read-1"];
    let master = &master_according_to("node-read-1");
    let loops = WRITERS.begin(namespace, "node-0", master, &members);
    let turns = in_turns("node-0", "node-read-0", 2);
    for (from, to) in turns.iter().copied() {
        let done = namespace.changes(&[
            "promote",
            "node",
            "--to",
            to,
            "--expected-primary",
            from,
            "--yes",
        ]);
        assert!(!done.combined().contains("not-a-secret"), "{done:?}");
        loops.until_written(20);
        namespace.until("node", "all replicas up to date", |report| {
            is_healthy(report, to)
        });
        assert!(redis_cli(namespace, to, "CONFIG GET replica-priority").ends_with("100"));
    }
    let safe = loops.end_without_loss("node-read-0", &members, &|pod| WRITERS.read(namespace, pod));
    proves(format!(
        "{} switchovers by sentinels between the StatefulSets: {safe}",
        turns.len()
    ));
}

#[test]
fn members_that_announce_services_and_ignore_the_lag_switch_over() {
    let namespace = Namespace::new("sentinel-services");
    let members = ["node-0", "node-1", "node-2"];
    for pod in members {
        namespace.apply(&format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: at-{pod}}}, spec: \
             {{publishNotReadyAddresses: true, selector: {{statefulset.kubernetes.io/pod-name: \
             {pod}}}, ports: [{{name: r, port: 6379}}, {{name: s, port: 26379}}]}}}}"
        ));
    }
    let manifest = workload("redis-sentinel")
        .replace(
            "$HOSTNAME.node",
            "$(getent hosts at-$HOSTNAME | cut -d' ' -f1)",
        )
        .replace("echo node-0.node", "getent hosts at-node-0 | cut -d' ' -f1")
        .replace("in node-*)", "in [0-9]*)")
        .replace(
            "--appendonly yes",
            "--appendonly yes --min-replicas-max-lag 0",
        );
    namespace.start(&manifest, "node", 3);
    namespace.until("node", "three sentinels", |report| {
        is_healthy(report, "node-0")
    });
    let master = &master_according_to("node-2");
    let loops = WRITERS.begin(&namespace, "node-0", master, &members);
    namespace.changes(&["promote", "node", "--to", "node-1", "--yes"]);
    // The sentinels have not read the run ID of the new master yet.
    let report = namespace.report("node", &[]);
    assert_eq!(
        row(&report, "node-2")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    loops.until_written(20);
    assert!(redis_cli(&namespace, "node-0", "CONFIG GET min-replicas-max-lag").ends_with("\n0"));
    proves(loops.end_without_loss("node-1", &members, &|pod| WRITERS.read(&namespace, pod)));
}

#[test]
fn a_master_is_migrated_with_its_sentinel() {
    let namespace = Namespace::new("sentinel-migrate");
    let members = ["node-0", "node-1", "node-2"];
    namespace.start(&workload("redis-sentinel"), "node", 3);
    namespace.until("node", "three sentinels", |report| {
        is_healthy(report, "node-0")
    });
    redis_cli(&namespace, "node-0", "SET kept 1");
    let master = &master_according_to("node-2");
    let loops = WRITERS.begin(&namespace, "node-2", master, &members);

    a_primary_is_migrated(&namespace, "node", &["--allow", "redundancy"], &|pod| {
        redis_cli(&namespace, pod, "GET kept")
    });
    loops.until_written(20);
    proves(loops.end_without_loss("node-0", &members, &|pod| WRITERS.read(&namespace, pod)));

    // A former sentinel that stays in the list would count for the majority.
    wait_for_sentinels(&namespace, members);
}
