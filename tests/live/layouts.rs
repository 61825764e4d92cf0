//! Installations that differ from the workloads of the other tests in the ways that those of other
//! people do.

use crate::support::{
    Database, Dialect, MARIADB, Namespace, Oracle, POSTGRES, REDIS, codes, edited, eventually,
    load_image, plain_set, proves, short, workload,
};

#[test]
fn a_primary_that_clients_reach_by_its_name_restarts_in_place_with_a_clean_shutdown() {
    // As in an image without STOPSIGNAL, the server gets SIGTERM.
    let script = r#"docker-entrypoint.sh "$@" & trap "kill -TERM $!" INT; wait; wait"#;
    let command = format!("command: [bash, -c, '{script}', postgres]\n        args: [-c, shared");
    let db = Database::install(POSTGRES, "by-name", |namespace| {
        namespace.apply(&workload("postgres").replace("args: [-c, shared", &command));
        namespace.kubectl(&["delete", "service", "db-rw"]).ok();
    });
    let namespace = &db.namespace;
    let session = "PGPASSWORD=not-a-secret psql -h db-0.db -U postgres -c 'SELECT pg_sleep(900)' \
                   >/dev/null 2>&1 &";
    namespace
        .exec_in("client", "client", &["sh", "-c", session])
        .ok();

    let output = db.run("restart db").combined();
    assert!(
        output.contains("db-0 stays the primary") && !output.contains("killed"),
        "{output}"
    );
    let log = namespace.kubectl(&["logs", "db-0", "-c", "postgres"]).ok();
    assert!(log.contains("database system was shut down at"), "{log}");
    proves("the primary restarts in place, and an open session does not get it killed");
}

#[test]
fn a_container_that_is_killed_at_the_end_of_its_grace_period_is_reported() {
    let namespace = Namespace::new("grace");
    let set = plain_set("q", 3, "").replace("GracePeriodSeconds: 1", "GracePeriodSeconds: 10");
    namespace.start(&set, "q", 3);
    let restart = |set| {
        namespace
            .changes(&["restart", set, "--allow", "unknown-role", "--yes"])
            .stderr
    };
    assert!(!restart("q-2").contains("killed"));
    namespace.start(
        &set.replace(": q", ": deaf").replace("trap exit TERM; ", ""),
        "deaf",
        3,
    );
    let output = restart("deaf-2");
    assert!(
        output.contains("deaf-2 was") && output.contains("killed"),
        "{output}"
    );
}

#[test]
fn a_former_primary_that_replays_the_binary_log_is_incomplete_and_no_candidate() {
    let db = Database::start(MARIADB, "own-writes");
    for primary in ["maria-2", "maria-0"] {
        db.run(&format!("promote maria --to {primary}"));
        assert_eq!(db.assert_healthy("a switchover"), primary);
    }
    db.run("scale-down maria --replicas 2");
    db.run("scale-up maria --replicas 3 --delete-pvcs");
    db.assert_healthy("a former primary is added on a new volume");

    db.run("scale-down maria --replicas 2 --delete-pvcs");
    db.kubectl("scale statefulset maria --replicas 3");
    db.namespace.until_found("maria", "replica-incomplete");
    db.namespace.refuses(
        &["promote", "maria", "--to", "2"],
        &["has skipped transactions"],
    );
    db.namespace
        .refuses(&["restart", "maria"], &["has skipped transactions"]);
    proves("a member that has skipped its own transactions is never in sync, and never promoted");
    db.run("rebuild maria-2");
    db.assert_healthy("its rebuild");
}

#[test]
fn sentinels_in_a_deployment_run_the_switchovers_and_forget_former_pods() {
    let db = Database::start(REDIS, "sentinels-apart");
    db.namespace.apply(&workload("redis-sentinels-apart"));
    db.namespace.until("redis", "three sentinels", |report| {
        report["head"]["cluster"] == "3 sentinels in other pods for main, quorum 2"
    });
    db.run("promote redis --to 2");
    assert_eq!(db.assert_healthy("a switchover"), "redis-2");
    db.run("restart redis");
    db.assert_healthy("a restart");
    let lists = |replicas: u32| {
        eventually("the replicas in the list of a sentinel", || {
            let info = db
                .namespace
                .kubectl(&[
                    "exec",
                    "deployment/sentinel",
                    "--",
                    "redis-cli",
                    "-p",
                    "26380",
                    "INFO",
                    "sentinel",
                ])
                .ok();
            info.contains(&format!("slaves={replicas},sentinels=3"))
                .then_some(())
                .ok_or(info)
        });
    };
    lists(2);
    db.run("scale-up redis --replicas 4");
    lists(3);
    db.run("scale-down redis --replicas 3 --delete-pvcs");
    lists(2);

    db.run("scale-up redis --replicas 4");
    lists(3);
    db.kubectl("scale statefulset redis --replicas 3");
    db.namespace.until_found("redis", "sentinel-stale");
    assert_eq!(db.follow_suggestions(&["sentinel-stale"]), 1);
    let report = db.report();
    assert!(
        !codes(&report).contains(&"sentinel-stale"),
        "{}",
        short(&report)
    );
    db.assert_healthy("the suggested reset");
}

#[test]
fn sentinels_with_a_new_address_and_id_in_each_pod_keep_their_quorum() {
    let namespace = Namespace::new("new-identity");
    let manifest = workload("redis-sentinel")
        .replace("[ ! -s sentinel.conf ]", "true")
        .replace("announce-ip $HOSTNAME.node", "announce-ip $(hostname -i)")
        .replace(
            "--appendonly yes",
            "--appendonly yes --min-replicas-max-lag 0",
        );
    namespace.start(&manifest, "node", 3);
    let lists_three = || {
        eventually("three sentinels", || {
            let info = |pod| {
                namespace
                    .exec_in(
                        pod,
                        "sentinel",
                        &["redis-cli", "-p", "26379", "INFO", "sentinel"],
                    )
                    .ok()
            };
            let all = ["node-0", "node-1", "node-2"].map(info);
            all.iter()
                .all(|info| info.contains("slaves=2,sentinels=3"))
                .then_some(())
                .ok_or(all.concat())
        });
    };
    lists_three();
    namespace.changes(&["restart", "node", "--yes"]);
    lists_three();
    proves("after a restart, no sentinel lists a former pod");

    for _ in 0..2 {
        namespace.recreate(&["node-2"]);
        namespace.until_ready("node", 3);
    }
    namespace.until_found("node", "sentinel-stale");
    namespace.changes(&["promote", "node", "--to", "2", "--yes"]);
    lists_three();
    proves("a switchover first resets the sentinels that list former pods");
}

#[test]
fn an_only_member_with_a_plain_pvc_is_restarted_migrated_and_resized_without_an_override() {
    let namespace = Namespace::new("alone");
    namespace.start(&workload("postgres-alone"), "db", 1);
    namespace.until("db", "a primary", |report| {
        report["head"]["primaries"]["value"][0] == "db-0"
    });
    namespace.sql("db-0", "CREATE TABLE kept AS SELECT 7 AS n");
    let node = || namespace.field("pod/db-0", "{.spec.nodeName}");
    let first = node();
    for line in [
        "restart db",
        "migrate db-0",
        "cleanup db",
        "migrate db --storage-class network",
        "resize db --size 2Gi",
        "cleanup db",
    ] {
        let done = namespace.changes(&line.split(' ').chain(["--yes"]).collect::<Vec<_>>());
        let stops = line.starts_with("restart") || line.starts_with("migrate");
        assert!(
            !stops || done.combined().contains("the database is DOWN"),
            "{done:?}"
        );
        assert!(line != "migrate db-0" || node() != first);
        assert_eq!(
            namespace.sql("db-0", "SELECT n FROM kept").trim(),
            "7",
            "{line}"
        );
    }
    assert_eq!(
        namespace.field(
            "pvc/db-data",
            "{.spec.storageClassName} {.status.capacity.storage}"
        ),
        "network 2Gi"
    );
}

#[test]
fn repmgrd_elects_the_candidate_in_a_switchover_and_in_a_restart() {
    load_image("repmgr:5");
    let db = Database::install(POSTGRES, "repmgr", |namespace| {
        // repmgr does not clone a server whose `archive_command` is empty.
        let archive = (
            "\"shared_buffers",
            "archive_mode=on archive_command=true \"shared_buffers",
        );
        namespace.start(&edited(&workload("postgres-repmgr"), &[archive]), "db", 3);
    });
    let oracle = Oracle::begin(&db.namespace, Dialect::POSTGRES, "db-haproxy");
    let write = "PGPASSWORD=not-a-secret psql -h db-haproxy -U postgres -c 'INSERT INTO written \
                 VALUES (1)'";
    assert!(
        db.run("promote db --to 2")
            .stderr
            .contains("test a write through db-haproxy")
    );
    db.sh("db-1", write);
    assert_eq!(db.assert_healthy("a switchover"), "db-2");
    oracle.assert_same("a switchover");
    let priorities = "psql -U postgres -d repmgr -Atc 'SELECT DISTINCT priority FROM repmgr.nodes'";
    db.sh("db-2", &format!(r#"[ "$({priorities})" = 100 ]"#));
    db.run("restart db");
    db.sh("db-1", write);
    assert_ne!(db.assert_healthy("a restart"), "db-2");
    oracle.assert_same("a restart");
}
