//! `adopt`: a member starts with the data on another volume, or in another directory.

use crate::support::{
    Namespace, READY, Single, edited, enable_snapshots, eventually, proves, volume_state, workload,
};

const SEED: &str = "CREATE TABLE orders AS SELECT 42 AS n; CHECKPOINT";

/// One member with a table, on the plain PVC `db-data`.
fn seeded(test: &str) -> Namespace {
    let namespace = Namespace::new(test);
    namespace.start(&workload("postgres-alone"), "db", 1);
    namespace.sql("db-0", SEED);
    namespace
}

fn uninstall(namespace: &Namespace) {
    namespace
        .kubectl(&["delete", "statefulset", "db", "--cascade=foreground"])
        .ok();
}

fn has_table(namespace: &Namespace, pod: &str) -> bool {
    namespace
        .sql(pod, "SELECT to_regclass('orders')")
        .contains("orders")
}

#[track_caller]
fn adopt(namespace: &Namespace, source: &[&str]) {
    let done = namespace
        .stateful(&[&["adopt", "db-0", "--yes", "--from"], source].concat())
        .ok();
    assert!(has_table(namespace, "db-0"));
    proves(done.trim());
}

#[test]
fn the_pvc_of_another_namespace_and_user_is_adopted_and_returned() {
    let old = seeded("adopt-old");
    let volume = old.volume_of("db-data");
    uninstall(&old);

    // The user `nobody` has the entry in /etc/passwd that initdb needs.
    let as_nobody = "securityContext: {runAsUser: 65534}\n      containers:";
    let manifest = workload("postgres-alone")
        .replace("containers:", as_nobody)
        .replace("data/pgdata", "data/17")
        .replace("not-a-secret", "another-one");
    let new = Namespace::new("adopt-new");
    new.start(&manifest, "db", 1);
    let source = ["pvc/db-data", "--from-namespace", &old.name, "--chown"];
    let done = new.stateful(&[["adopt", "db-0", "--yes", "--from"], source].concat());
    assert!(
        done.combined()
            .contains("the data is adopted, but db-0 rejects the login"),
        "{done:?}"
    );
    assert!(has_table(&new, "db-0"));

    new.changes(&["undo", "db", "--yes"]);
    assert!(!has_table(&new, "db-0"));
    old.start(&workload("postgres-alone"), "db", 1);
    assert!(has_table(&old, "db-0"));
    assert_eq!(volume_state(&volume), "Bound Delete");
}

#[test]
fn a_member_with_a_pending_pvc_gets_a_released_volume() {
    let namespace = seeded("adopt-released");
    let volume = format!("pv/{}", namespace.volume_of("db-data"));
    let set_policy = |policy: &str| {
        let patch = format!(r#"{{"spec":{{"persistentVolumeReclaimPolicy":"{policy}"}}}}"#);
        namespace.patch(&volume, &patch);
    };
    set_policy("Retain");
    uninstall(&namespace);
    namespace.kubectl(&["delete", "pvc", "db-data"]).ok();
    namespace.apply(&workload("postgres-alone").replace("local-path", "manual"));
    namespace.until_unscheduled("db-0");

    adopt(&namespace, &[&volume]);
    assert_eq!(
        namespace.field("pvc", "{.items[*].metadata.name}"),
        "db-data"
    );
    set_policy("Delete");
}

#[test]
fn the_replaced_volume_needs_an_override_only_if_it_has_a_table() {
    let namespace = seeded("adopt-empty");
    uninstall(&namespace);
    let install = |claim: &str| {
        let manifest = workload("postgres-alone").replace("db-data", claim);
        namespace.start(&manifest, "db", 1);
    };
    install("first");
    adopt(&namespace, &["pvc/db-data"]);
    namespace.kubectl(&["delete", "pvc", "db-data"]).ok();
    namespace.changes(&["cleanup", "db", "--yes"]);
    proves("the empty volume is deleted as typed");

    uninstall(&namespace);
    install("second");
    namespace.sql("db-0", "CREATE TABLE other ()");
    adopt(&namespace, &["pvc/first"]);
    namespace.refuses(&["cleanup", "db", "--yes"], &["--allow data-loss"]);
}

#[test]
fn a_moved_data_directory_is_adopted_from_the_own_pvc() {
    let namespace = seeded("adopt-moved");
    uninstall(&namespace);
    namespace.start(
        &workload("postgres-alone").replace("data/pgdata", "data/17"),
        "db",
        1,
    );
    adopt(&namespace, &["pvc/db-data"]);

    namespace.changes(&["undo", "db", "--yes"]);
    assert!(!has_table(&namespace, "db-0"));
}

#[test]
fn a_snapshot_is_restored_with_a_rebuilt_replica_and_both_are_undone() {
    let namespace = Namespace::new("adopt-snapshot");
    enable_snapshots();

    // With all replicas fenced, only the variables have the login for the clone.
    let login = "env: &env\n        - {name: REPLICATION_USER, value: replicator}";
    let manifest = workload("postgres")
        .replace("replicas: 3", "replicas: 2")
        .replace("local-path", "network")
        .replace("env: &env", login);
    namespace.start(&manifest, "db", 2);
    namespace.sql("db-0", SEED);
    let get = |object: &str, output: &str| namespace.kubectl(&["get", object, output]).ok();
    let class = get(
        "volumesnapshotclass",
        "-ojsonpath={.items[0].metadata.name}",
    );
    namespace.apply(&format!(
        "apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {{name: nightly}}
spec: {{volumeSnapshotClassName: {class}, source: {{persistentVolumeClaimName: data-db-0}}}}"
    ));
    eventually("the snapshot is ready", || {
        let ready = get("volumesnapshot/nightly", "-ojsonpath={.status.readyToUse}");
        if ready == "true" { Ok(()) } else { Err(ready) }
    });
    namespace.sql("db-0", "DROP TABLE orders");

    adopt(&namespace, &["volumesnapshot/nightly"]);
    assert!(has_table(&namespace, "db-1"));

    namespace.changes(&["undo", "db", "--yes"]);
    namespace.until_field("pod/db-1", READY, "True");
    namespace.sql("db-0", "CREATE TABLE later ()");
    eventually("db-1 replicates on its old volume", || {
        let found = namespace.sql("db-1", "SELECT to_regclass('later')");
        if found.contains("later") {
            Ok(())
        } else {
            Err(found)
        }
    });
    assert!(!has_table(&namespace, "db-0") && !has_table(&namespace, "db-1"));
    namespace.changes(&["cleanup", "db", "--yes", "--allow", "data-loss"]);
}

/// Starts an empty StatefulSet beside a Deployment that has the rows on `pvc/old`, and stops that
/// as the book does.
pub(crate) fn beside_former_deployment(test: &str, database: &Single) -> Namespace {
    let manifest = database.manifest();
    let (_, set) = manifest.rsplit_once("---").expect("several objects");
    let claim = "      volumes: [{name: data, persistentVolumeClaim: {claimName: old}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: old}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";
    let deployment = edited(
        set,
        &[
            (
                "StatefulSet\nmetadata: {name: db",
                "Deployment\nmetadata: {name: old",
            ),
            ("  serviceName: db-hl\n", ""),
            ("app: db", "app: old"),
            (Single::CLAIM_TEMPLATE, claim),
        ],
    );
    let manifest = edited(
        &manifest,
        &[("{selector: {app: db}", "{selector: {app: old}")],
    );

    let namespace = Namespace::new(test);
    database.start(&namespace, &format!("{manifest}---{deployment}"));
    namespace
        .kubectl(&["scale", "deployment", "old", "--replicas=0"])
        .ok();
    eventually("the pod of the Deployment is deleted", || {
        let pods = namespace.field("pod", "{.items[*].metadata.name}");
        if pods.contains("old-") {
            Err(pods)
        } else {
            Ok(())
        }
    });
    namespace
}

/// `data` is the start of the description in the plan.
#[track_caller]
fn take_over(namespace: &Namespace, database: &Single, data: &str) {
    let done = namespace.stateful(&["adopt", "db-0", "--from", "pvc/old", "--yes"]);
    let is_described = |line: &str| line.contains("pvc/old") && line.contains(data);
    assert!(done.combined().lines().any(is_described), "{done:?}");
    proves(done.ok().trim());
    namespace
        .kubectl(&["set", "selector", "service", "db", "app=db"])
        .ok();
    database.assert_serves(namespace, Single::PASSWORD);
}

#[test]
fn mariadb_moves_from_a_deployment_to_a_statefulset() {
    let namespace = beside_former_deployment("adopt-maria", &Single::MARIADB);
    take_over(&namespace, &Single::MARIADB, ": MariaDB 10.11");
}

#[test]
fn redis_in_a_crash_loop_adopts_a_volume() {
    let namespace = beside_former_deployment("adopt-redis", &Single::REDIS);
    // The command may end with its container.
    let damage = "echo damaged >/data/dump.rdb; redis-cli shutdown nosave";
    namespace.exec("db-0", &["sh", "-c", damage]);
    let last_exit = "{.status.containerStatuses[0].lastState.terminated.exitCode}";
    namespace.until_field("pod/db-0", last_exit, "1");
    take_over(&namespace, &Single::REDIS, ": Redis 7");
}

/// The shell passes no signal on, so only the plan saves the keys.
#[test]
fn redis_behind_a_shell_has_its_unsaved_keys_after_the_undo() {
    let redis = Single::REDIS;
    let namespace = beside_former_deployment("adopt-unsaved", &redis);
    uninstall(&namespace);
    let behind_shell = [
        (
            "args: []",
            "args: [sh, -c, 'redis-server --dir /data --protected-mode no; echo ended']",
        ),
        (
            "containers:",
            "terminationGracePeriodSeconds: 10\n      containers:",
        ),
    ];
    namespace.start(&edited(&redis.manifest(), &behind_shell), "db", 1);
    let query = |statement| redis.query(&namespace, Single::PASSWORD, statement);
    query("for id = 1, 500 do redis.call('set', id, id) end");

    take_over(&namespace, &redis, ": Redis 7");
    namespace
        .exec("db-0", &["redis-cli", "config", "set", "maxmemory", "77mb"])
        .ok();
    let undone = namespace.changes(&["undo", "db", "--yes"]).combined();
    assert!(
        undone.contains("LOST from the memory of db-0: maxmemory"),
        "{undone}"
    );
    assert_eq!(query("return redis.call('dbsize')"), "500");
}

#[test]
fn adopted_data_that_does_not_start_is_repaired_and_given_back() {
    let namespace = seeded("adopt-crash");
    namespace.sql(
        "db-0",
        "ALTER SYSTEM SET shared_preload_libraries = 'missing'",
    );
    uninstall(&namespace);
    namespace.start(
        &workload("postgres-alone").replace("db-data", "new-data"),
        "db",
        1,
    );

    let failed = namespace.stateful(&["adopt", "db-0", "--from", "pvc/db-data", "--yes"]);
    assert!(
        failed.code == 5 && failed.stderr.contains("missing"),
        "{failed:?}"
    );
    namespace.follow("db", "missing");
    assert!(has_table(&namespace, "db-0"));

    let (_, rest) = failed
        .stderr
        .rsplit_once("stateful undo")
        .expect("the way back");
    let arguments = rest.split(['`', '\n']).next().unwrap_or_default();
    namespace.type_line(&format!("kubectl stateful undo{arguments}"));
    assert!(!has_table(&namespace, "db-0"));
}
