//! Promotions where the template sets the roles by ordinal, and clients use the name of the first
//! member.

use std::collections::BTreeSet;

use crate::support::{
    Database, Dialect, Engine, MARIADB, MYSQL, Oracle, POSTGRES, REDIS, VALKEY, codes, edited,
    eventually, field, load_image, proves, short, volume_state, with_archive, workload,
};

/// A workload of the other tests as most people write it: without a Service for writes and without
/// a declaration, and with these changes.
pub(crate) fn by_ordinal(name: &str, class: &str, changes: &[(&str, &str)]) -> String {
    let documents = workload(name);
    let documents: Vec<&str> = documents
        .split("---\n")
        .filter(|document| !document.contains("-rw,"))
        .collect();
    let class = format!("storageClassName: {class}");
    let common = [
        ("kubectl-stateful.io/keeps-role", "example.org/unrelated"),
        ("storageClassName: local-path", class.as_str()),
    ];
    edited(&edited(&documents.join("---\n"), &common), changes)
}

/// Every start makes the first member a primary, and each other one its standby.
pub(crate) fn postgres(class: &str) -> String {
    let script = concat!(
        "if [ $HOSTNAME = db-0 ]; then rm -f $PGDATA/standby.signal; ",
        r#"else touch $PGDATA/standby.signal; fi; exec docker-entrypoint.sh "$@""#
    );
    let command = format!("command: [bash, -c, '{script}', postgres]\n        args: [-c, shared");
    by_ordinal("postgres", class, &[("args: [-c, shared", &command)])
}

/// Replication by binary log position; the replicas are read-only by an option.
fn mysql(version: &str) -> String {
    let image = format!("mysql:{version}\n");
    let mut changes = vec![
        ("mysql:9\n", image.as_str()),
        ("SET PERSIST super_read_only = ON;", ""),
        ("SOURCE_AUTO_POSITION = 1, ", ""),
        (
            "--gtid-mode=ON --enforce-gtid-consistency=ON --mysqlx=0",
            "--log-bin=binlog --loose-mysqlx=0 `[ $HOSTNAME = my-0 ] || echo --super-read-only`",
        ),
        ("--innodb-redo", "--loose-innodb-redo"),
    ];
    if version == "5.7" {
        changes.extend([
            ("GET_SOURCE_PUBLIC_KEY = 1,", ""),
            ("REPLICATION SOURCE", "MASTER"),
            ("SOURCE_", "MASTER_"),
        ]);
    }
    by_ordinal("mysql", "local-path", &changes)
}

/// The replicas are writable and have no binary log, and every start has another server ID.
pub(crate) fn mariadb() -> String {
    let changes = [
        (
            "then set -- --read-only; fi;",
            "then :; fi; [ $HOSTNAME != maria-0 ] || set -- --log-bin=binlog;",
        ),
        (
            "--log-bin=binlog --binlog-format=ROW --log-slave-updates --gtid-strict-mode=ON",
            "--binlog-format=ROW",
        ),
        ("$((100 + ${HOSTNAME##*-}))", "$((1 + RANDOM))"),
        ("[ \"$read_only\" = 0 ]", "[ \"$member\" = maria-0 ]"),
    ];
    by_ordinal("mariadb", "local-path", &changes)
}

/// The roles are options, and only the master writes an append-only file.
pub(crate) fn redis(class: &str) -> String {
    let options = "`[ $HOSTNAME = redis-0 ] && echo --appendonly yes || echo --replicaof \
                   redis-0.redis 6379` --repl-timeout 8 --repl-ping-replica-period 1 \
                   --repl-diskless-sync-delay 0 --requirepass";
    by_ordinal(
        "redis",
        class,
        &[
            ("! -s redis.conf", "-z 1"),
            ("redis.conf --requirepass", options),
        ],
    )
}

pub(crate) fn install(engine: Engine, test: &str, manifest: &str) -> Database {
    Database::install(engine.by_name(), test, |namespace| {
        namespace.apply(manifest);
    })
}

pub(crate) fn volume_of(db: &Database, ordinal: u32) -> String {
    db.namespace.field(
        &format!("pvc/data-{}", db.pod(ordinal)),
        "{.spec.volumeName}",
    )
}

/// Proves that the first member is the primary, and that nothing differs from the manifest.
#[track_caller]
pub(crate) fn assert_settled(db: &Database, after: &str) {
    assert_eq!(db.assert_healthy(after), db.pod(0));
    let volumes: BTreeSet<String> = (0..3).map(|ordinal| volume_of(db, ordinal)).collect();
    for volume in &volumes {
        let marks = field(
            &format!("pv/{volume}"),
            "{.spec.persistentVolumeReclaimPolicy} {.metadata.labels} {.metadata.annotations}",
        );
        // A rebuilt volume keeps the marks of its run, for an undo.
        let mark = if marks.contains("io/swapped") {
            "kubectl-stateful.io/fenced"
        } else {
            "kubectl-stateful.io"
        };
        assert!(
            marks.starts_with("Delete") && !marks.contains(mark),
            "{after}: {marks}"
        );
    }
    assert_eq!(
        (volumes.len(), db.namespace.claims().len()),
        (3, 3),
        "{after}"
    );
    let report = db.report();
    assert!(
        !codes(&report).contains(&"volume-retained"),
        "{}",
        short(&report)
    );
}

#[track_caller]
pub(crate) fn exchange_with(db: &Database, ordinal: u32) {
    let before = [0, ordinal].map(|ordinal| volume_of(db, ordinal));
    let done = db.run(&format!("promote SET --to {ordinal}"));
    assert_eq!([ordinal, 0].map(|ordinal| volume_of(db, ordinal)), before);
    proves(done.stdout.trim_end());
    assert_settled(db, "an exchange");
}

/// Switches over twice, restarts, replaces all pods, and fails over with the commands that the
/// screens print.
fn life_cycle(engine: Engine, manifest: &str) {
    let db = switch_over_and_restart(engine, manifest);
    db.move_client_to(1);
    fail_over(&db);
}

fn switch_over_and_restart(engine: Engine, manifest: &str) -> Database {
    let db = install(engine, "exchange", manifest);
    exchange_with(&db, 1);
    exchange_with(&db, 2);
    db.run("restart SET");
    db.namespace.apply(manifest);
    db.namespace.recreate(&[&db.pod(0), &db.pod(1), &db.pod(2)]);
    assert_settled(&db, "a restart, and new pods");
    db
}

/// The node of the primary fails, and the commands that the screens print restore three members.
/// The client must be on another node.
pub(crate) fn fail_over(db: &Database) {
    let failed = volume_of(db, 0);
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    let (failover, took) = db.type_command(&db.suggested("--failover"));
    assert!(
        failover.code == 0 && failover.stderr.contains("writes work again"),
        "{failover:?}"
    );
    proves(format!(
        "the failover has ended {took:.1?} after its confirmation"
    ));
    db.until_written(1);
    assert_eq!(volume_state(&failed), "Bound Retain");
    db.rebuild_as_printed(&failover.stderr);
    drop(dead);
    assert_settled(db, "a failover");
}

#[test]
pub(crate) fn postgres_on_local_volumes() {
    life_cycle(POSTGRES, &postgres("local-path"));
}

#[test]
fn postgres_on_network_volumes() {
    life_cycle(POSTGRES, &postgres("network"));
}

#[test]
fn mysql_9_with_gtids() {
    life_cycle(MYSQL, &by_ordinal("mysql", "network-zonal", &[]));
}

fn mysql_by_position(version: &str) {
    load_image(&format!("mysql-conda:{version}"));
    life_cycle(MYSQL, &mysql(version));
}

#[test]
fn mysql_8_4_by_position() {
    mysql_by_position("8.4");
}

#[test]
fn mysql_8_0_by_position() {
    mysql_by_position("8.0");
}

#[test]
fn mysql_5_7_by_position() {
    load_image("mysql-conda:5.7");
    switch_over_and_restart(MYSQL, &mysql("5.7"));
}

/// This template replays the binary log of the primary, which is complete before any exchange.
#[test]
fn mysql_5_7_is_rebuilt_only_by_its_template() {
    load_image("mysql-conda:5.7");
    let db = install(MYSQL, "no-clone", &mysql("5.7"));
    let refused = db.try_run("rebuild SET-2");
    assert_eq!(refused.code, 4, "{refused:?}");
    for text in ["needs MySQL 8.0.17", "--allow split-brain"] {
        assert!(refused.stderr.contains(text), "{refused:?}");
    }

    db.run("rebuild SET-2 --allow split-brain");
    db.run("cleanup SET");
    db.assert_healthy("a rebuild without CLONE");
}

#[test]
fn mariadb_with_writable_replicas_without_a_binary_log() {
    life_cycle(MARIADB, &mariadb());
}

/// The replica's last GTID is of a server ID that the new primary has never had, and the next
/// writes are of one that it no longer has.
fn restart_before_the_replica_returns(manifest: &str) {
    let db = install(MARIADB, "late-replica", manifest);
    // The second time, the candidate has the binary logs of its time as the primary.
    for _ in 0..2 {
        db.kill_at("promote SET --to 1", "maria-0 accepts writes");
        db.until_written(2);
        db.namespace.recreate(&[&db.pod(0)]);
        db.until_written(1);
        let resumed = db.run("resume SET");
        assert!(!resumed.stderr.contains("lacks GTID"), "{resumed:?}");
        assert_settled(&db, "a restart of the new primary");
    }
}

#[test]
fn mariadb_without_a_binary_log_sends_all_writes_after_its_server_id_has_changed() {
    restart_before_the_replica_returns(&mariadb());
}

#[test]
fn mariadb_that_logs_no_updates_sends_all_writes_after_its_server_id_has_changed() {
    let with_binary_log = ("[ $HOSTNAME != maria-0 ] || set", "set");
    restart_before_the_replica_returns(&edited(&mariadb(), &[with_binary_log]));
}

#[test]
fn mariadb_warns_if_its_new_log_lacks_the_replicated_gtids() {
    let elsewhere = ("--log-bin=binlog", "--log-bin=/tmp/binlog");
    let db = install(MARIADB, "log-elsewhere", &edited(&mariadb(), &[elsewhere]));
    let done = db.run("promote SET --to 1");
    assert!(done.stderr.contains("lacks GTID"), "{done:?}");
    assert_settled(&db, "an exchange with the log outside the data directory");
}

/// The writes that the replica has missed are in no binary log.
#[test]
fn a_replica_of_mariadb_that_misses_a_failover_is_rebuilt_as_printed() {
    const FAILOVER: &str = "promote SET --failover --expected-primary maria-0 --allow data-loss";
    let db = install(MARIADB, "left-out", &mariadb());
    db.damage(&db.pod(2));
    db.until_written(2);
    db.damage(&db.pod(0));
    eventually("a failover that is due", || {
        let plan = db.try_run(&format!("{FAILOVER} --dry-run --accept-loss any"));
        if plan.code == 0 {
            Ok(())
        } else {
            Err(plan.stderr)
        }
    });

    let (failover, _) = db.type_command(FAILOVER);
    assert_eq!(failover.code, 0, "{failover:?}");
    db.until_written(1);
    for rebuild in ["rebuild maria-1", "rebuild maria-2"] {
        let line = db.printed(&failover.stderr, rebuild).expect(rebuild);
        let (rebuilt, _) = db.type_command(&line);
        assert_eq!(rebuilt.code, 0, "{rebuilt:?}");
    }
    db.assert_healthy("a failover without one replica");
}

#[test]
fn redis_with_roles_in_its_options() {
    life_cycle(REDIS, &redis("network"));
}

#[test]
fn valkey_with_roles_on_its_volumes() {
    let changes = [
        ("library/redis:7", "valkey/valkey:8"),
        (
            "'appendonly yes'",
            "'appendonly yes' 'repl-timeout 8' 'repl-ping-replica-period 1'",
        ),
    ];
    life_cycle(VALKEY, &by_ordinal("redis", "local-path", &changes));
}

/// The run is killed at each step and resumed. Then one is killed at each step that can be undone,
/// and undone.
fn killed_at_every_step(engine: Engine, manifest: &str) {
    let db = install(engine, "killed", manifest);
    let before = [0, 1].map(|ordinal| volume_of(&db, ordinal));
    db.kill_at_every_step("promote SET --to 1");
    assert_eq!([1, 0].map(|ordinal| volume_of(&db, ordinal)), before);
    assert_settled(&db, "killed at every step");

    for step in ["keep it down", "delete pod/"] {
        db.kill_at("promote SET --to 1", step);
        db.run("undo SET");
        assert_eq!([1, 0].map(|ordinal| volume_of(&db, ordinal)), before);
        assert_settled(&db, &format!("an undo at \"{step}\""));
    }
}

#[test]
fn the_client_is_killed_with_postgres() {
    killed_at_every_step(POSTGRES, &postgres("local-path"));
}

#[test]
fn the_client_is_killed_with_mysql() {
    killed_at_every_step(MYSQL, &mysql("9"));
}

#[test]
fn the_client_is_killed_with_redis() {
    killed_at_every_step(REDIS, &redis("local-path"));
}

/// The node of the candidate is cordoned too late for the plan.
#[test]
fn a_primary_that_cannot_start_with_the_other_volumes_returns_to_its_own() {
    let db = install(POSTGRES, "way-back", &postgres("local-path"));
    let (own, node) = (volume_of(&db, 0), db.node_of(1));
    db.kill_at("promote SET --to 1", "delete pod/db-1");
    let cordoned = node.cordon();
    // No client has reached the promoted data, so the way back loses nothing and needs no flag.
    let undone = db.run("undo SET");
    assert_eq!(volume_of(&db, 0), own);
    db.until_written(1);
    drop(cordoned);
    db.rebuild_as_printed(&undone.stderr);
    assert_settled(&db, "the way back");
}

#[test]
fn status_leads_back_if_the_node_of_the_candidate_fails_after_its_promotion() {
    let db = install(POSTGRES, "dead-candidate", &postgres("local-path"));
    db.move_client_to(0);
    let own = volume_of(&db, 0);
    let node = db.node_of(1);
    db.kill_at("promote SET --to 1", "give db-0 the volumes");
    let dead = node.kill();
    node.until_down();

    let stopped = db.try_run("resume SET");
    assert!(
        stopped.code == 5
            && stopped
                .stderr
                .contains(&format!("node/{} is down", node.name)),
        "{stopped:?}"
    );
    assert_eq!(volume_of(&db, 0), own);
    db.until_written(1);
    let (rebuild, _) = db.type_command(&db.suggested("rebuild db-1"));
    assert_eq!(rebuild.code, 0, "{rebuild:?}");
    db.run("cleanup SET --allow data-loss");
    drop(dead);
    assert_settled(&db, "the way back from a dead node");
}

/// The oracle restores a base backup with the default target, the newest timeline of the archive.
#[test]
fn the_way_back_leaves_no_discarded_timeline_in_the_archive() {
    let manifest = with_archive(&postgres("local-path"));
    let db = Database::install(POSTGRES.by_name(), "timeline", |namespace| {
        namespace.apply(&manifest);
    });
    let oracle = Oracle::begin(&db.namespace, Dialect::POSTGRES, "db-0.db");
    db.kill_at("promote SET --to 1", "delete pod/db-1");
    let undone = db.run("undo SET");
    db.rebuild_as_printed(&undone.stderr);
    oracle.configure_primary();

    // This promotion chooses the same timeline again.
    db.run("promote SET --to 2");
    db.assert_healthy("a switchover after the way back");
    oracle.configure_primary();
}

#[test]
fn an_exchange_is_resumed_after_its_statefulset_was_reinstalled_in_the_pause() {
    let manifest = postgres("local-path");
    let db = install(POSTGRES, "reinstalled", &manifest);
    db.kill_at("promote SET --to 1", "give db-0 the volumes");
    db.kubectl("delete statefulset SET");
    db.namespace.apply(&manifest);
    db.namespace.restore_writes("db");
    db.until_written(1);
    db.namespace.recover("db");
    assert_settled(&db, "a reinstallation");
}

/// As before maintenance: the node of the primary takes no new pods.
#[test]
fn the_primary_leaves_a_cordoned_node_and_the_candidate_rejoins_later() {
    let db = install(POSTGRES, "cordoned", &postgres("local-path"));
    let node = db.node_of(0);
    let cordoned = node.cordon();
    let done = db.run("promote SET --to 2");
    db.until_written(1);
    assert!(
        done.stderr
            .contains(&format!("once {} is uncordoned", node.name)),
        "{done:?}"
    );
    db.follow_suggestions(&["member-fenced"]);
    assert_eq!(
        field(&format!("node/{}", node.name), "{.spec.unschedulable}"),
        ""
    );
    drop(cordoned);
    let (rejoin, _) = db.type_command(
        &db.printed(&done.stderr, "--in-place")
            .expect("a way to rejoin"),
    );
    assert_eq!(rejoin.code, 0, "{rejoin:?}");
    assert_settled(&db, "a rejoin");
}

/// Waits until the journal has the beginning of the step of a progress line, which is printed
/// first.
fn until_journaled(db: &Database, progress: &str) {
    let (number, _) = progress.split_once('/').expect("a progress line");
    let index = number.parse::<usize>().expect("the number of a step") - 1;
    let began = serde_json::json!({"began": {"step": index}}).to_string();
    eventually(&began, || {
        let query = [
            "get",
            "configmaps",
            "--output=jsonpath={.items[*].data.entries}",
        ];
        let entries = db.namespace.kubectl(&query).ok();
        if entries.contains(&began) {
            Ok(())
        } else {
            Err(entries)
        }
    });
}

#[test]
fn an_undo_needs_no_candidate_whose_pod_is_deleted_during_its_promotion() {
    let db = install(POSTGRES, "no-candidate", &postgres("local-path"));
    // `promote.sh` blocks when it writes to this pipe, so the step cannot end before the kill.
    db.sh("db-1", "mkfifo /dev/shm/kubectl-stateful.promoting.test");
    db.interrupt("promote db --to 1", "-KILL", |progress| {
        let is_promotion = progress.contains("promote the data");
        if is_promotion {
            until_journaled(&db, progress);
        }
        is_promotion
    });
    db.namespace.stop_pod("db-1");
    let undo = db.run("undo db");
    db.until_written(1);
    db.rebuild_as_printed(&undo.stderr);
    assert_settled(&db, "an undo without the candidate");
}

#[test]
fn status_leads_out_of_an_exchange_that_was_abandoned_while_both_members_were_down() {
    let db = install(POSTGRES, "abandoned", &postgres("local-path"));
    db.kill_at("promote db --to 1", "delete pod/db-0");
    db.run("undo db --abandon");
    db.namespace.stop_pod("db-0");
    db.namespace.stop_pod("db-1");
    eventually("no held member", || {
        db.follow_suggestions(&["run-leftover", "member-fenced"]);
        if db.namespace.has_held_pods() {
            Err(short(&db.report()))
        } else {
            Ok(())
        }
    });
    db.wait_for_members();
    db.follow_suggestions(&["run-leftover"]);
    assert_eq!(db.assert_healthy("an abandoned exchange"), "db-0");
}

#[test]
fn a_role_label_of_the_primary_is_put_on_its_new_pod() {
    let db = install(POSTGRES, "label", &postgres("local-path"));
    db.kubectl("label pod db-0 role=primary");
    exchange_with(&db, 1);
    assert_eq!(
        db.namespace.field("pod/db-0", "{.metadata.labels.role}"),
        "primary"
    );
}

#[test]
fn a_new_template_blocks_neither_a_failover_nor_the_rebuild_of_the_only_standby() {
    let db = install(POSTGRES, "two-members", &postgres("local-path"));
    db.run("scale-down db --replicas 2 --delete-pvcs");
    db.move_client_to(1);
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    db.kubectl("rollout restart statefulset db");
    let (failover, _) = db.type_command(&db.suggested("--failover"));
    db.rebuild_as_printed(&failover.stderr);
    drop(dead);
    db.kubectl("rollout status statefulset db --timeout=200s");
    db.namespace.until_ready("db", 2);
    db.run("scale-up db --replicas 3");
    assert_settled(&db, "a rebuild during a rollout");
}

#[test]
fn a_failover_measures_the_loss_on_a_network_volume_first() {
    let db = install(POSTGRES, "measured", &postgres("network"));
    db.move_client_to(1);
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    let failover = db.run("promote db --failover --accept-loss 1MiB --allow node-off");
    db.until_written(1);
    db.rebuild_as_printed(&failover.stderr);
    drop(dead);
    assert_settled(&db, "a measured failover");
}

/// The primary may have failed before the replica had copied everything from it.
#[test]
fn the_old_volume_of_a_rebuilt_replica_is_kept_after_a_failover() {
    let db = install(POSTGRES, "lost-source", &postgres("local-path"));
    let old = volume_of(&db, 2);
    let rebuilt = db.run("rebuild db-2");
    let cleanup = db.printed(&rebuilt.stderr, "cleanup").expect("a cleanup");
    db.with_unresponsive("db-0", || db.namespace.restore_writes("db"));

    let refused = db.namespace.try_job(&cleanup);
    assert!(
        refused.code == 4 && refused.stderr.contains("db-2 has resynced"),
        "{refused:?}"
    );
    assert_eq!(volume_state(&old), "Bound Retain");
}
