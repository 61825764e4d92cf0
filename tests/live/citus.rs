//! Citus, from an image that the user supplies.

use crate::migrate::migrate_member;
use crate::support::{Namespace, eventually, load_supplied_image, proves, row, short, workload};

const IMAGE: &str = "local/citus:supplied";

#[track_caller]
fn sql(namespace: &Namespace, pod: &str, statement: &str) -> String {
    namespace
        .exec(
            pod,
            &[
                "psql",
                "-U",
                "postgres",
                "-XAtq",
                "-v",
                "ON_ERROR_STOP=1",
                "-c",
                statement,
            ],
        )
        .ok()
        .trim()
        .to_owned()
}

/// Makes citus-0 the coordinator of these workers, with a distributed table of 100 rows.
fn distribute(namespace: &Namespace, workers: &[&str]) {
    for pod in workers
        .iter()
        .map(|host| host.split('.').next().expect("a pod"))
        .chain(["citus-0"])
    {
        sql(namespace, pod, "CREATE EXTENSION IF NOT EXISTS citus");
    }
    sql(
        namespace,
        "citus-0",
        "SELECT citus_set_coordinator_host('citus-0.citus', 5432)",
    );
    for host in workers {
        sql(
            namespace,
            "citus-0",
            &format!("SELECT citus_add_node('{host}', 5432)"),
        );
    }
    sql(
        namespace,
        "citus-0",
        "CREATE TABLE kept (n int PRIMARY KEY); SELECT create_distributed_table('kept', 'n', \
         shard_count := 6)",
    );
    sql(
        namespace,
        "citus-0",
        "INSERT INTO kept SELECT generate_series(1, 100)",
    );
}

/// Writes to every shard through the coordinator, and proves that no row is missing.
#[track_caller]
fn assert_writes(namespace: &Namespace, coordinator: &str) {
    eventually("a write to every shard", || {
        let update =
            "WITH changed AS (UPDATE kept SET n = n RETURNING n) SELECT count(*) FROM changed";
        let result = namespace.exec(
            coordinator,
            &["psql", "-U", "postgres", "-XAtq", "-c", update],
        );
        if result.stdout.trim() == "100" {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
}

#[test]
fn workers_of_citus_are_migrated_drained_and_added_again() {
    if !load_supplied_image("CITUS_IMAGE", IMAGE) {
        return;
    }
    let namespace = Namespace::new("citus");
    namespace.start(&workload("citus"), "citus", 4);
    distribute(
        &namespace,
        &["citus-1.citus", "citus-2.citus", "citus-3.citus"],
    );
    let report = namespace.until("citus", "shards", |report| {
        row(report, "citus-3")["share"] == "2 shards"
    });
    assert_eq!(
        row(&report, "citus-0")["shownAs"],
        "coordinator",
        "{}",
        short(&report)
    );
    namespace.screen("citus");

    namespace.refuses(&["migrate", "citus-1"], &["2 shards exist only here"]);
    let done = migrate_member(&namespace, "citus-1", &["--allow", "downtime"]);
    assert_writes(&namespace, "citus-0");
    proves(format!("a worker is migrated with its shards: {done}"));

    namespace.changes(&["scale-down", "citus", "--by", "1", "--yes"]);
    assert_eq!(
        sql(&namespace, "citus-0", "SELECT count(*) FROM pg_dist_node"),
        "3"
    );
    assert_writes(&namespace, "citus-0");
    namespace.changes(&["undo", "citus", "--yes"]);
    namespace.until("citus", "shards again", |report| {
        row(report, "citus-3")["share"] == "2 shards"
    });
    assert_writes(&namespace, "citus-0");
    proves("a worker is drained and removed, and the undo gives it shards again");
}

#[test]
fn the_coordinator_follows_the_promotion_of_a_worker() {
    if !load_supplied_image("CITUS_IMAGE", IMAGE) {
        return;
    }
    let namespace = Namespace::new("citus-promote");
    let workers = workload("postgres")
        .replace("library/postgres:17", IMAGE)
        .replace(
            "args: [-c,",
            "args: [-c, shared_preload_libraries=citus, -c, citus.node_conninfo=sslmode=prefer, \
             -c,",
        )
        .replace(
            "        - {name: POSTGRES_PASSWORD,",
            "        - {name: PGPASSWORD, value: not-a-secret}\n        - {name: \
             POSTGRES_PASSWORD,",
        );
    namespace.apply(&workload("citus").replace("replicas: 4", "replicas: 1"));
    namespace.start(&workers, "db", 3);
    namespace.wait_for_ready_pods("citus", 1);
    distribute(&namespace, &["db-0.db"]);
    let listed = || {
        sql(
            &namespace,
            "citus-0",
            "SELECT nodename FROM pg_dist_node WHERE groupid <> 0",
        )
    };

    namespace.changes(&["promote", "db", "--to", "1", "--yes"]);
    assert_eq!(listed(), "db-1.db");
    assert_writes(&namespace, "citus-0");
    proves("after a switchover, pg_dist_node has the new primary of the worker");

    let frozen = crate::failover::freeze(&namespace, "db-1", |name, _| name == "postgres");
    namespace.changes(&[
        "promote",
        "db",
        "--failover",
        "--to",
        "2",
        "--accept-loss",
        "any",
        "--yes",
    ]);
    crate::failover::thaw(&frozen);
    assert_eq!(listed(), "db-2.db");
    assert_writes(&namespace, "citus-0");
    proves("and after a failover too");
}

/// The coordinator knows its worker by the address of a pod, and has missed that the pod was
/// replaced. The labels are those of Patroni.
#[test]
fn the_coordinator_gets_the_new_address_of_a_worker() {
    if !load_supplied_image("CITUS_IMAGE", IMAGE) {
        return;
    }
    let namespace = &Namespace::new("citus-address");
    for (group, name) in ["citus", "worker"].into_iter().enumerate() {
        let labels = format!(
            "    metadata: {{labels: {{cluster-name: shop, citus-group: '{group}', role: primary, "
        );
        let manifest = workload("citus")
            .replace("replicas: 4", "replicas: 1")
            .replace(": citus", &format!(": {name}"))
            .replace("    metadata: {labels: {", &labels);
        namespace.start(&manifest, name, 1);
    }
    distribute(namespace, &["worker-0.worker"]);
    let address = namespace.field("pod/worker-0", "{.status.podIP}");
    let update = format!(
        "SELECT citus_update_node(nodeid, '{address}', 5432) FROM pg_dist_node WHERE groupid = 1"
    );
    sql(namespace, "citus-0", &update);
    namespace.stateful(&["status", "citus", "--check"]).ok();

    namespace.recreate(&["worker-0"]);
    namespace.type_line(&namespace.printed_cure("citus", "no response from worker 1"));
    assert_writes(namespace, "citus-0");
}

/// Patroni itself updates `pg_dist_node`. Each group is a StatefulSet, and a database of its own
/// although they share a Service.
#[test]
fn a_worker_under_patroni_is_switched_over() {
    if !load_supplied_image("CITUS_PATRONI_IMAGE", "local/patroni-citus:supplied") {
        return;
    }
    let namespace = Namespace::new("citus-patroni");
    let manifest = workload("patroni").replace("local/patroni:4", "local/patroni-citus:supplied");
    let (shared, set) = manifest.rsplit_once("---\n").expect("documents");
    let shared = shared
        .split("---\n")
        .filter(|one| !one.contains("kind: Service\n") || one.contains("pat-members"));
    namespace.apply(&shared.collect::<Vec<_>>().join("---\n"));
    for (name, group, replicas) in [("coordinator", 0, 1), ("worker", 1, 3)] {
        let variables = format!(
            "- {{name: PATRONI_CITUS_GROUP, value: \"{group}\"}}\n        - {{name: \
             PATRONI_CITUS_DATABASE, value: postgres}}\n        - {{name: PATRONI_SCOPE,"
        );
        let set = set
            .replace(
                "{name: pat, labels",
                &format!(
                    "{{name: {name}, annotations: {{kubectl-stateful.io/database: {name}}}, labels"
                ),
            )
            .replace("replicas: 3", &format!("replicas: {replicas}"))
            .replace(
                "cluster-name: pat}}",
                &format!("cluster-name: pat, citus-group: \"{group}\"}}}}"),
            )
            .replace("- {name: PATRONI_SCOPE,", &variables);
        namespace.start(&set, name, replicas);
    }
    let listed = || {
        sql(
            &namespace,
            "coordinator-0",
            "SELECT nodename FROM pg_dist_node WHERE groupid = 1 AND noderole = 'primary'",
        )
    };
    eventually("a worker", || {
        if listed().is_empty() {
            Err(String::new())
        } else {
            Ok(())
        }
    });
    sql(
        &namespace,
        "coordinator-0",
        "CREATE TABLE kept (n int PRIMARY KEY); SELECT create_distributed_table('kept', 'n', \
         shard_count := 6)",
    );
    sql(
        &namespace,
        "coordinator-0",
        "INSERT INTO kept SELECT generate_series(1, 100)",
    );
    let report = namespace.until("worker", "one primary", |report| {
        report["head"]["primaries"]["value"]
            .as_array()
            .is_some_and(|all| all.len() == 1)
    });
    namespace.screen("worker");
    let to = if report["head"]["primaries"]["value"][0] == "worker-1" {
        "worker-2"
    } else {
        "worker-1"
    };

    namespace.changes(&["promote", "worker", "--to", to, "--yes"]);
    assert_writes(&namespace, "coordinator-0");
    assert_eq!(
        listed(),
        namespace.field(&format!("pod/{to}"), "{.status.podIP}")
    );
    proves("the coordinator writes to the new primary of the worker");
}
