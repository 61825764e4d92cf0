//! On a database that is in use, a plan still runs after some thought at its question.
//!
//! Each engine has one question that waits a minute, for the facts that change slowly. All other
//! questions wait for one round of traffic.

use std::time::Duration;

use crate::mongodb::ReplicaSet;
use crate::support::{
    Clients, Namespace, PLAN_HAS_CHANGED, Running, Single, edited, eventually, load_image, proves,
    rows, workload,
};
use crate::{adopt, exchange, vault};

const LONG_THOUGHT: Duration = Duration::from_mins(1);

fn start(test: &str, manifest: &str, set: &str, members: u32) -> Namespace {
    let namespace = Namespace::new(test);
    namespace.start(manifest, set, members);
    namespace
}

/// Starts the clients, and types each command, the first one with the long wait.
#[track_caller]
fn think_about(namespace: &Namespace, clients: Clients, route: &str, commands: &[&str]) {
    namespace.start_traffic(clients, route, &any_pod(namespace), "");
    let (first, others) = commands.split_first().unwrap();
    think_long_about(namespace, first);
    think_about_each(namespace, others);
}

#[track_caller]
fn think_long_about(namespace: &Namespace, line: &str) {
    let running = confirm_after(namespace, line, LONG_THOUGHT);
    assert_succeeds(namespace, line, running);
}

/// Types each command at a terminal. It must ask once, and succeed.
#[track_caller]
fn think_about_each(namespace: &Namespace, commands: &[&str]) {
    for line in commands {
        let running = confirm_after(namespace, line, Duration::ZERO);
        assert_succeeds(namespace, line, running);
    }
}

/// Confirms after a time and the next round of traffic.
#[track_caller]
fn confirm_after(namespace: &Namespace, line: &str, thought: Duration) -> Running {
    // The members may still be recovering from the previous command.
    namespace.job(&format!("{line} --dry-run"));
    let mut running = Running::at_terminal(namespace, &[line]);
    running.confirm_after(|| {
        std::thread::sleep(thought);
        namespace.until_traffic_flows();
    });
    running
}

#[track_caller]
fn assert_succeeds(namespace: &Namespace, line: &str, mut running: Running) {
    running.wait_for_end_without(PLAN_HAS_CHANGED);
    let result = running.end();
    assert_eq!(result.code, 0, "{line}: {}", result.combined());
    proves(format!("{line}, after traffic at the question"));
    namespace
        .kubectl(&["uncordon", "node-1", "node-2", "node-3"])
        .ok();
}

fn any_pod(namespace: &Namespace) -> String {
    namespace.field("pod", "{.items[0].metadata.name}")
}

/// The commands for a primary with two replicas.
fn think_about_replication(namespace: &Namespace, kind: &'static str, set: &str, route: &str) {
    let commands = [
        "promote SET --to 1",
        "restart SET",
        "migrate SET-2",
        "cleanup SET",
        "rebuild SET-2",
        "scale-down SET --replicas 2",
        "undo SET",
    ]
    .map(|line| line.replace("SET", set));
    let commands = commands.each_ref().map(String::as_str);
    think_about(namespace, Clients::Bench(kind), route, &commands);
}

/// The commands that are the same for all engines, except for the way in which a member stops.
fn think_about_upkeep(name: &str, kind: &'static str, set: &str) {
    let manifest = workload(name);
    let namespace = start(&format!("{set}-upkeep"), &manifest, set, 3);
    let service = format!("  serviceName: {set}\n");
    let parallel = format!("{service}  podManagementPolicy: Parallel\n");
    let file = namespace.save(&edited(&manifest, &[(&service, &parallel)]));
    let node = namespace.field(&format!("pod/{set}-0"), "{.spec.nodeName}");
    let commands = [
        format!("recreate -f {file}"),
        format!("resize {set} --memory 160Mi"),
        format!("drain {node}"),
        format!("rollout {set} --hold"),
    ];
    let commands = commands.each_ref().map(String::as_str);
    let route = format!("{set}-rw");
    namespace.start_traffic(Clients::Bench(kind), &route, &any_pod(&namespace), "");
    think_about_each(&namespace, &commands);

    let debug = format!("debug {set}-0 --no-copy");
    let mut running = confirm_after(&namespace, &debug, Duration::ZERO);
    running.wait_for_output("is stopped, and starts");
    running.answer("exit");
    assert_succeeds(&namespace, &debug, running);

    let annotation = r#"{"spec":{"template":{"metadata":{"annotations":{"release":"2"}}}}}"#;
    namespace.patch(&format!("statefulset/{set}"), annotation);
    think_about_each(&namespace, &[&format!("rollout {set}")]);
}

#[test]
fn upkeep_of_postgresql() {
    think_about_upkeep("postgres", "postgres", "db");
}

#[test]
fn upkeep_of_mariadb() {
    think_about_upkeep("mariadb", "mysql", "maria");
}

#[test]
fn upkeep_of_redis() {
    think_about_upkeep("redis", "redis", "redis");
}

#[test]
fn adoption_by_mariadb() {
    let namespace = adopt::beside_former_deployment("adopt-thought", &Single::MARIADB);
    let variables = format!("ADMIN_PASSWORD={}", Single::PASSWORD);
    namespace.start_traffic(Clients::Bench("mysql"), "db-0.db-hl", "db-0", &variables);
    let line = "adopt db-0 --from pvc/old";
    // The first question is about reading both volumes.
    let mut running = confirm_after(&namespace, line, Duration::ZERO);
    running.wait_for_output("run these 6 steps");
    namespace.until_traffic_flows();
    running.answer("y");
    assert_succeeds(&namespace, line, running);
}

#[test]
fn postgresql() {
    let namespace = start("db-thought", &workload("postgres"), "db", 3);
    think_about_replication(&namespace, "postgres", "db", "db-rw");
    think_about_each(&namespace, &["scale-up db --replicas 4"]);
}

#[test]
fn patroni() {
    let namespace = start("patroni", &workload("patroni"), "pat", 3);
    let commands = ["promote pat", "restart pat"];
    think_about(&namespace, Clients::Bench("postgres"), "pat", &commands);
}

#[test]
fn mariadb_with_fixed_roles() {
    let namespace = start("maria-thought", &exchange::mariadb(), "maria", 3);
    think_about_replication(&namespace, "mysql", "maria", "maria-0.maria");
}

#[test]
fn mysql() {
    let namespace = start("my-thought", &workload("mysql"), "my", 3);
    think_about_replication(&namespace, "mysql", "my", "my-rw");
}

#[test]
fn group_replication() {
    let namespace = start("gr-thought", &workload("mysql-group"), "gr", 3);
    let commands = [
        "promote gr --to 1",
        "restart gr-2",
        "scale-down gr --by 1 --allow redundancy",
    ];
    think_about(&namespace, Clients::Bench("mysql"), "gr-rw", &commands);
}

#[test]
fn galera() {
    let namespace = start("ga", &workload("mariadb-galera"), "ga", 3);
    let commands = [
        "restart ga-2",
        "migrate ga-2 --allow redundancy",
        "scale-down ga --by 1 --allow redundancy",
    ];
    think_about(&namespace, Clients::Bench("mysql"), "ga-0.ga", &commands);
}

#[test]
fn redis_with_fixed_roles() {
    let namespace = start("redis-thought", &exchange::redis("local-path"), "redis", 3);
    // The undo comes first: it is refused for a replica that a later command has attached.
    let commands = [
        "scale-down redis --by 1",
        "undo redis",
        "restart redis-0",
        "migrate redis-0 --allow downtime",
        "cleanup redis",
        "promote redis --to 1",
        "rebuild redis-2",
    ];
    think_about(
        &namespace,
        Clients::Bench("redis"),
        "redis-0.redis",
        &commands,
    );
}

#[test]
fn redis_with_sentinel() {
    let namespace = start("sentinel", &workload("redis-sentinel"), "node", 3);
    let commands = [
        "promote node --to 1",
        "restart node-2",
        "migrate node-2 --allow redundancy",
    ];
    think_about(&namespace, Clients::Bench("sentinel"), "node", &commands);
}

#[test]
fn redis_cluster() {
    let namespace = start("shard", &workload("redis-cluster"), "shard", 6);
    namespace
        .exec("shard-0", &["sh", "/scripts/create.sh"])
        .ok();
    let commands = [
        "scale-down shard --by 1 --allow redundancy",
        "undo shard",
        "promote shard --to shard-3",
        "restart shard-4",
    ];
    think_about(
        &namespace,
        Clients::Bench("redis_cluster"),
        "shard-0.shard",
        &commands,
    );
}

#[test]
fn etcd() {
    let namespace = start("etcd", &workload("etcd"), "etcd", 3);
    let commands = [
        "promote etcd",
        "restart etcd",
        "migrate etcd-2 --allow redundancy --helper-image docker.io/library/busybox:1",
        "scale-down etcd --by 1 --allow redundancy",
    ];
    think_about(&namespace, Clients::Driver("etcd"), "etcd", &commands);
}

#[test]
fn nats() {
    let four = workload("nats").replace("replicas: 3", "replicas: 4");
    let namespace = start("nats", &four, "nats", 4);
    let commands = [
        "restart nats-1",
        "migrate nats-1 --allow redundancy",
        "scale-down nats --by 1",
    ];
    think_about(
        &namespace,
        Clients::Driver("nats"),
        "nats-0.nats",
        &commands,
    );
    eventually("no stream lists the removed server", || {
        let address = "http://127.0.0.1:8222/jsz?accounts=true&streams=true";
        let streams = namespace.exec("nats-0", &["wget", "-qO-", address]).ok();
        if streams.contains("nats-3") {
            Err(streams)
        } else {
            Ok(())
        }
    });
}

#[test]
fn zookeeper() {
    let namespace = start("zk", &workload("zookeeper"), "zk", 3);
    let commands = [
        "restart zk-1",
        "migrate zk-1 --allow redundancy",
        "scale-down zk --by 1 --allow redundancy",
    ];
    think_about(&namespace, Clients::Driver("zookeeper"), "zk", &commands);
}

#[test]
fn kafka() {
    let namespace = start("kafka", &workload("kafka"), "kafka-broker", 2);
    let commands = [
        "restart kafka-broker-1",
        "migrate kafka-broker-1 --allow redundancy",
        "scale-down kafka-broker --by 1 --throttle 10MiB",
        "undo kafka-broker",
    ];
    let route = "kafka-broker-0.kafka-broker";
    think_about(&namespace, Clients::Driver("kafka"), route, &commands);
}

#[test]
fn rabbitmq() {
    let namespace = start("mq", &workload("rabbitmq"), "mq", 3);
    namespace.until("mq", "one cluster", |report| {
        rows(report)
            .iter()
            .all(|row| row["safe"]["answer"] == "yes")
    });
    let user = "rabbitmqctl add_user traffic not-a-secret && \
                rabbitmqctl set_permissions traffic '.*' '.*' '.*'";
    namespace.exec("mq-0", &["sh", "-c", user]).ok();
    let commands = [
        "restart mq-2",
        "migrate mq-2 --allow redundancy",
        "scale-down mq --by 1 --allow redundancy",
        "undo mq",
    ];
    think_about(
        &namespace,
        Clients::Driver("rabbitmq"),
        "mq-0.mq",
        &commands,
    );
}

#[test]
fn opensearch() {
    let namespace = start("opensearch", &workload("opensearch"), "os-data", 3);
    let commands = [
        "restart os-data-1",
        "migrate os-data-2 --allow redundancy",
        "scale-down os-data --by 1",
    ];
    think_about(
        &namespace,
        Clients::Driver("opensearch"),
        "os-data-0.os-data",
        &commands,
    );
}

#[test]
fn cassandra() {
    let namespace = start("cassandra", &workload("cassandra"), "ca", 3);
    let commands = ["restart ca-2", "migrate ca-2"];
    think_about(
        &namespace,
        Clients::Driver("cassandra"),
        "ca-0.ca",
        &commands,
    );
}

#[test]
fn mongodb() {
    let set = ReplicaSet::start("8.0", "thought");
    let commands = ["promote mongo", "restart mongo"];
    think_about(
        &set.namespace,
        Clients::Driver("mongodb"),
        "mongo-0.mongo",
        &commands,
    );
}

#[test]
fn minio() {
    load_image("minio:2025");
    let namespace = start("minio", &workload("minio"), "minio", 4);
    let commands = ["restart minio-1", "migrate minio-1 --allow redundancy"];
    think_about(
        &namespace,
        Clients::Driver("minio"),
        "minio-0.minio",
        &commands,
    );
}

#[test]
fn vault() {
    let namespace = vault::start();
    namespace.wait_for_ready_pods("vault", 3);
    let token = namespace.exec("vault-0", &["cat", "/keys/token"]).ok();
    let variables = format!("VAULT_TOKEN={token}");
    namespace.start_traffic(
        Clients::Driver("vault"),
        "vault-0.vault",
        "vault-0",
        &variables,
    );
    think_long_about(&namespace, "promote vault");
    think_about_each(
        &namespace,
        &["restart vault", "migrate vault-1 --allow redundancy"],
    );
}
