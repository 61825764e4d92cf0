//! A failover of Redis whose replicas fail their liveness probe without a master, as in Bitnami's
//! charts.

use crate::redis::{healthy, redis_cli};
use crate::support::{Namespace, edited, eventually, proves, workload};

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
