//! Redis with Sentinel: status, scale-down and switchovers.

use serde_json::Value;

use crate::redis::{WRITERS, has_master, redis_cli};
use crate::support::{Namespace, codes, eventually, proves, there_and_back, workload};

/// Returns a field of the master, as the sentinel of a pod reports it.
fn sentinel(namespace: &Namespace, pod: &str, field: &str) -> String {
    let all = namespace.exec_in(pod, "sentinel", &["redis-cli", "-p", "26379", "SENTINEL", "MASTER", "mymaster"]).ok();
    let mut lines = all.lines().skip_while(|line| *line != field);
    lines.nth(1).unwrap_or_else(|| panic!("no {field} in {all}")).to_owned()
}

/// Whether this member is the master, with two replicas and three sentinels.
fn is_healthy(report: &Value, master: &str) -> bool {
    has_master(report, master) && report["head"]["cluster"] == "3 sentinels for mymaster, quorum 2"
}

#[test]
fn switchovers_and_scale_down_with_sentinel_lose_no_data() {
    let namespace = Namespace::new("sentinel");
    namespace.start(&workload("redis-sentinel"), "node", 3);
    namespace.until("node", "a master, two replicas and three sentinels", |report| {
        is_healthy(report, "node-0") && codes(report).is_empty()
    });
    namespace.screen("node");
    proves("three sentinels and their master are shown, without findings");
    a_replica_is_removed_and_added_again(&namespace);
    switches_over(&namespace);
}

fn a_replica_is_removed_and_added_again(namespace: &Namespace) {
    redis_cli(namespace, "node-0", "SET kept 1");
    namespace.changes(&["scale-down", "node", "--replicas", "2", "--yes"]);
    for pod in ["node-0", "node-1"] {
        assert_eq!(sentinel(namespace, pod, "num-slaves"), "1", "{pod}");
        assert_eq!(sentinel(namespace, pod, "num-other-sentinels"), "1", "{pod}");
        assert_eq!(redis_cli(namespace, pod, "GET kept"), "1", "{pod}");
    }
    proves("3 -> 2: both sentinels no longer list node-2, and still list each other and the replica");

    let down = ["scale-down", "node", "--replicas", "1", "--allow", "no-replica"];
    namespace.refuses(&down, &["1 sentinel of 2 would remain", "the quorum of 2"]);
    proves("a sentinel that is needed for the quorum is not removed");

    namespace.changes(&["undo", "node", "--yes"]);
    namespace.until("node", "node-2 is back", |report| is_healthy(report, "node-0"));
    eventually("the sentinels list node-2", || {
        let listed = |pod| ["num-slaves", "num-other-sentinels"].map(|field| sentinel(namespace, pod, field));
        let all = ["node-0", "node-1", "node-2"].map(listed);
        if all.as_flattened().iter().all(|number| number == "2") { Ok(()) } else { Err(format!("{all:?}")) }
    });
    proves("undo adds node-2 again, and every sentinel lists it");
}

fn switches_over(namespace: &Namespace) {
    redis_cli(namespace, "node-1", "CONFIG SET replica-priority 0");
    namespace.refuses(&["promote", "node", "--to", "1"], &["replica-priority of node-1 is 0"]);
    redis_cli(namespace, "node-1", "CONFIG SET replica-priority 100");
    let members = ["node-0", "node-1", "node-2"];
    let master =
        "-h $(redis-cli -h node-2.node -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster 2>/dev/null | head -n 1)";
    let loops = WRITERS.begin(namespace, "node-2", master, &members);
    let turns = there_and_back("node-0", "node-1", 2);
    for (from, to) in turns.iter().copied() {
        let done = namespace.changes(&["promote", "node", "--to", to, "--expected-primary", from, "--yes"]);
        assert!(!done.combined().contains("not-a-secret"), "{done:?}");
        loops.until_written(20);
        namespace.until("node", "all replicas up to date", |report| is_healthy(report, to));
        assert!(redis_cli(namespace, to, "CONFIG GET replica-priority").ends_with("100"));
    }
    let safe = loops.end_without_loss("node-1", &members, &|pod| WRITERS.read(namespace, pod));
    proves(format!("{} switchovers by sentinels: {safe}", turns.len()));
}
