//! A failover of Redis whose replicas fail their liveness probe without a master, as in Bitnami's
//! charts.

use crate::redis::{healthy, redis_cli};
use crate::support::{Namespace, Running, edited, eventually, proves, workload};

/// The kubelets of the tests have no back-off, so the container waits before it starts again.
const BACK_OFF: (&str, &str) = (
    "exec docker-entrypoint.sh",
    "[ ! -e /dev/shm/started ] || sleep 20; touch /dev/shm/started; exec docker-entrypoint.sh",
);

/// A replica then responds for about 25 s.
const PROBE: &str = r#"[{"op": "add", "path": "/spec/template/spec/containers/0/livenessProbe",
    "value": {"initialDelaySeconds": 40, "periodSeconds": 2, "timeoutSeconds": 3,
        "exec": {"command": ["sh", "-c", "timeout 1 redis-cli -h redis-rw ping"]}}}]"#;

#[test]
fn the_printed_failover_waits_for_replicas_that_are_stopped_at_the_moment() {
    let namespace = Namespace::new("restarting");
    let changes = [("replicas: 3", "replicas: 0"), BACK_OFF];
    namespace.apply(&edited(&workload("redis"), &changes));
    let patch = ["patch", "statefulset/redis", "--type=json", "-p", PROBE];
    namespace.kubectl(&patch).ok();
    namespace.patch("statefulset/redis", r#"{"spec": {"replicas": 3}}"#);
    namespace.wait_for_ready_pods("redis", 3);
    namespace.until("redis", "a master and two replicas", healthy("redis"));
    redis_cli(&namespace, "redis-0", "SET kept 1");
    eventually("the write on both replicas", || {
        let found = ["redis-1", "redis-2"].map(|pod| redis_cli(&namespace, pod, "GET kept"));
        (found == ["1", "1"]).then_some(()).ok_or(found.join(" "))
    });

    let node = crate::any_workload::node_of(&namespace, "redis-0");
    let _dead = node.kill();
    let restarts = "{.status.containerStatuses[0].restartCount}";
    for pod in ["pod/redis-1", "pod/redis-2"] {
        namespace.until_field(pod, restarts, "1");
    }
    let status = namespace.stateful(&["status", "redis"]).combined();
    assert!(
        status.contains("kubectl stateful promote redis --failover"),
        "{status}"
    );
    assert!(!status.contains("kubectl patch"), "{status}");

    let done = namespace.try_job("promote redis --failover --accept-loss any --allow node-off");
    let screen = done.combined();
    assert_eq!(done.code, 0, "{screen}");
    assert!(
        screen.contains("being restarted by a liveness probe"),
        "{screen}"
    );
    let master = namespace.field(
        "service/redis-rw",
        "{.spec.selector['statefulset.kubernetes.io/pod-name']}",
    );
    assert_eq!(redis_cli(&namespace, &master, "INCR kept"), "2");
    proves("the failover needs no override for the replicas, and the new master has the data");
}

/// The test ends the server and decides how long its back-off lasts.
const GATE: (&str, &str) = (
    "exec docker-entrypoint.sh",
    "while [ -e closed ]; do sleep 0.2; done; exec docker-entrypoint.sh",
);

const PASSING_PROBE: &str = r#"[{"op": "add",
    "path": "/spec/template/spec/containers/0/livenessProbe",
    "value": {"exec": {"command": ["true"]}}}]"#;

fn restarts(namespace: &Namespace, pod: &str) -> u32 {
    let path = "{.status.containerStatuses[0].restartCount}";
    namespace
        .field(&format!("pod/{pod}"), path)
        .parse()
        .unwrap()
}

fn close(namespace: &Namespace, pod: &str) {
    let before = restarts(namespace, pod);
    namespace.exec(pod, &["sh", "-c", "touch closed; kill 1"]);
    eventually("the next container", || {
        let has_restarted = restarts(namespace, pod) > before;
        has_restarted.then_some(()).ok_or(pod.to_owned())
    });
}

fn open(namespace: &Namespace, pod: &str) {
    namespace.exec(pod, &["rm", "closed"]).ok();
}

#[test]
fn the_newest_replica_is_promoted_although_the_two_never_respond_together() {
    let namespace = Namespace::new("out-of-step");
    let changes = [("replicas: 3", "replicas: 0"), GATE];
    namespace.apply(&edited(&workload("redis"), &changes));
    let patch = [
        "patch",
        "statefulset/redis",
        "--type=json",
        "-p",
        PASSING_PROBE,
    ];
    namespace.kubectl(&patch).ok();
    namespace.patch("statefulset/redis", r#"{"spec": {"replicas": 3}}"#);
    namespace.wait_for_ready_pods("redis", 3);
    namespace.until("redis", "a master and two replicas", healthy("redis"));
    let write = |key: &str, pod: &str| {
        redis_cli(&namespace, "redis-0", &format!("SET {key} 1"));
        eventually("the write on a replica", || {
            let found = redis_cli(&namespace, pod, &format!("GET {key}"));
            (found == "1").then_some(()).ok_or(found)
        });
    };
    write("early", "redis-1");
    close(&namespace, "redis-1");
    write("late", "redis-2");
    let node = crate::any_workload::node_of(&namespace, "redis-0");
    let _dead = node.kill();
    close(&namespace, "redis-2");

    let line = "promote redis --failover --accept-loss any --allow node-off --yes";
    let line: Vec<&str> = line.split(' ').collect();
    let mut failover = Running::begin_until(&namespace, &line, "are being restarted");
    open(&namespace, "redis-2");
    failover.wait_for_output("redis-1 is being restarted");
    close(&namespace, "redis-2");
    open(&namespace, "redis-1");
    failover.wait_for_output("redis-2 is the one to promote");
    close(&namespace, "redis-1");
    open(&namespace, "redis-2");
    let done = failover.end();
    let screen = done.combined();
    println!("{screen}");
    assert_eq!(done.code, 0, "{screen}");
    assert_eq!(redis_cli(&namespace, "redis-2", "INCR late"), "2");
    proves("the stale replica was compared, and the other one is the master");

    open(&namespace, "redis-1");
    let attach = "promote redis --to redis-2 --allow data-loss";
    assert!(screen.contains(attach), "{screen}");
    namespace.job(attach);
    eventually("the write on the replica that was left out", || {
        let found = redis_cli(&namespace, "redis-1", "GET late");
        (found == "2").then_some(()).ok_or(found)
    });
    proves("the printed command attaches the replica");
}
