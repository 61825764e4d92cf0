//! Troubles of replicas in manifests without annotations, cured by the printed commands alone.

use crate::support::{
    self, Database, Engine, MARIADB, Namespace, Node, Single, edited, eventually, finding, proves,
    run, suggestion,
};

const POSTGRES: Single = Single::POSTGRES;

/// Starts a master and two replicas with a password. The Service `db` selects all of them.
fn redis(test: &str) -> Namespace {
    let start = r#"command: [sh, -c, '[ $HOSTNAME = db-0 ] || follow="--replicaof db-0.db-hl 6379";
          exec redis-server --appendonly yes --repl-diskless-sync-delay 0
          --requirepass $REDIS_PASSWORD --masterauth $REDIS_PASSWORD $follow']"#;
    let password =
        "env: [{name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}]";
    let changes = [
        ("replicas: 1", "replicas: 3"),
        ("args: []", start),
        ("env: []", password),
    ];
    let namespace = Namespace::new(test);
    namespace.start(&edited(&Single::REDIS.manifest(), &changes), "db", 3);
    redis_cli(&namespace, "db-0", "set order 4711");
    namespace
}

/// Runs a command in a member, with its password.
fn redis_cli(namespace: &Namespace, pod: &str, arguments: &str) -> String {
    let script = format!("REDISCLI_AUTH=$REDIS_PASSWORD redis-cli {arguments}");
    namespace.exec(pod, &["sh", "-c", &script]).ok()
}

fn select_only_the_master(namespace: &Namespace) {
    let patch = r#"{"spec":{"selector":{"statefulset.kubernetes.io/pod-name":"db-0"}}}"#;
    namespace.patch("service/db", patch);
}

#[track_caller]
fn assert_replicates(namespace: &Namespace) {
    redis_cli(namespace, "db-0", "append order -paid");
    for replica in ["db-1", "db-2"] {
        eventually("the last write", || {
            let order = redis_cli(namespace, replica, "get order");
            (order.trim() == "4711-paid").then_some(()).ok_or(order)
        });
    }
}

#[test]
fn the_only_service_of_redis_leads_to_its_replicas_too() {
    let namespace = &redis("redis-readonly");
    let refused_writes = || {
        let script = "for n in $(seq 30); do redis-cli -h db -a $REDIS_PASSWORD set k v; done";
        let replies = namespace.exec("db-0", &["sh", "-c", script]).ok();
        replies.matches("READONLY").count()
    };
    assert!(refused_writes() > 0);
    namespace.until_plain_status_shows("leads to the replicas too");
    namespace.follow("db", "leads to the replicas too");
    eventually("writes that all succeed", || match refused_writes() {
        0 => Ok(()),
        refused => Err(format!("{refused} are refused")),
    });
}

#[test]
fn a_replica_of_redis_has_started_with_a_new_password() {
    let namespace = &redis("redis-password");
    select_only_the_master(namespace);
    namespace.patch("secret/db", r#"{"stringData":{"password":"second"}}"#);
    namespace.recreate(&["db-2"]);

    namespace.type_line(&namespace.printed_cure("db", "cannot log in to its primary"));
    assert_replicates(namespace);
    namespace.stateful(&["status", "db", "--wait"]).ok();
    namespace.job("restart db");
    for member in ["db-0", "db-1", "db-2"] {
        let login = ["redis-cli", "-a", "second", "get", "order"];
        assert_eq!(namespace.exec(member, &login).ok().trim(), "4711-paid");
    }
    proves("all members have the new password, and the data");
}

#[test]
fn the_sync_of_a_replica_of_redis_starts_over_for_ever() {
    let namespace = &redis("redis-sync-loop");
    select_only_the_master(namespace);
    let limits =
        "config set client-output-buffer-limit 'replica 1mb 0 0' rdb-key-save-delay 8000000";
    redis_cli(namespace, "db-0", limits);
    let writer = "head -c 60000 /dev/zero | redis-cli -a $REDIS_PASSWORD -r 1500 -i 0.2 -x set hot \
                  >/dev/null 2>&1 &";
    namespace.exec("db-0", &["sh", "-c", writer]).ok();
    namespace.recreate(&["db-2"]);
    namespace.until_plain_status_shows("output buffer limits");
}

/// Starts a primary, and a replica in a StatefulSet that only its name links to it.
fn postgres_pair(test: &str) -> Namespace {
    let namespace = Namespace::new(test);
    POSTGRES.start(&namespace, &POSTGRES.manifest());
    let allow = "echo host replication all all scram-sha-256 >>$PGDATA/pg_hba.conf";
    namespace.exec("db-0", &["sh", "-c", allow]).ok();
    namespace.sql("db-0", "select pg_reload_conf()");

    let start = "command: [sh, -c, '[ -s $PGDATA/PG_VERSION ] || PGPASSWORD=$POSTGRES_PASSWORD \
                 pg_basebackup -h db -U postgres -D $PGDATA -R -c fast || exit; exec \
                 docker-entrypoint.sh postgres']";
    let replica = edited(
        &POSTGRES.manifest(),
        &[(": db", ": db-read"), ("args: []", start)],
    );
    let taken = ["pod/db-0", "pod/client"].map(|pod| node_of(&namespace, pod));
    let _elsewhere = taken.each_ref().map(Node::cordon);
    namespace.start(&replica, "db-read", 1);
    namespace
}

fn node_of(namespace: &Namespace, pod: &str) -> Node {
    Node::new(&namespace.field(pod, "{.spec.nodeName}"))
}

#[track_caller]
fn assert_streams(namespace: &Namespace) {
    namespace.sql("db-0", "insert into orders values (4711)");
    eventually("the last write", || {
        let rows = namespace.sql("db-read-0", "select count(*) from orders where id > 0");
        (rows.trim() == "1001").then_some(()).ok_or(rows)
    });
}

#[test]
fn the_only_replica_of_postgres_needs_wal_that_is_gone() {
    let namespace = &postgres_pair("pg-wal-removed");
    namespace.patch("statefulset/db-read", r#"{"spec":{"replicas":0}}"#);
    namespace.until_field("pod", "{.items[*].metadata.name}", "client db-0");
    for _ in 0..4 {
        namespace.sql("db-0", "insert into orders values (0)");
        namespace.sql("db-0", "select pg_switch_wal()");
        namespace.sql("db-0", "checkpoint");
    }
    namespace.patch("statefulset/db-read", r#"{"spec":{"replicas":1}}"#);

    let cure = namespace.printed_cure("db", "db-read-0");
    assert!(cure.contains("stateful rebuild db-read-0"), "{cure}");
    namespace.type_line(&cure);
    assert_streams(namespace);
}

#[test]
fn the_node_of_the_only_replica_of_postgres_is_removed_for_good() {
    let namespace = &postgres_pair("pg-node-gone");
    let report = namespace.until_found("db", "database-unconfirmed");
    namespace.type_line(suggestion(finding(&report, "database-unconfirmed")));
    let node = node_of(namespace, "pod/db-read-0");
    let _dead = node.kill();
    run("kubectl", &["delete", "node", &node.name]).ok();

    let cure = namespace.printed_cure("db", "db-read-0");
    assert!(cure.contains("stateful rebuild db-read-0"), "{cure}");
    namespace.type_line(&cure);
    assert_streams(namespace);
}

/// Kills a switchover to the second member at a step, and then the node of that member.
fn the_node_of_the_candidate_fails(engine: Engine, step: &str) {
    let db = Database::start(engine, "candidate-node");
    db.kill_at("promote SET-1", step);
    let node = db.failing_node_of(&db.pod(1));
    let _dead = node.kill();
    node.until_down();
    db.namespace.restore_writes(engine.set);
    db.until_written(3);
}

#[test]
fn the_node_of_the_candidate_of_mariadb_fails_during_its_promotion() {
    the_node_of_the_candidate_fails(MARIADB, "promote maria-1");
}

#[test]
fn the_node_of_the_new_primary_of_postgres_fails_before_the_replicas_follow_it() {
    the_node_of_the_candidate_fails(support::POSTGRES, "db-2 ");
}
