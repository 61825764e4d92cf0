//! From a lost primary to three healthy members, with only the commands that the screens print.
//!
//! The first table has every pair of an engine, a kind of storage and one of four kinds of loss.

use std::time::Duration;

use crate::support::{
    CommandResult, Database, Engine, MARIADB, MYSQL, Node, POSTGRES, REDIS, VALKEY, codes, proves,
    run, short,
};

/// Drops what the servers on a node send to other nodes.
const NO_REPLICATION: &str = "nft 'table ip cut { chain out { type filter hook postrouting \
    priority -300; oifname eth0 tcp sport { 3306, 5432 } drop; }; }'";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Loss {
    /// The server stops responding, on a healthy node.
    Hang,
    /// The server is killed, and a damaged file stops it at every start.
    CrashLoop,
    /// The node is off, and comes back after the failover.
    Outage,
    /// The node is off until the member is rebuilt.
    Death,
    /// The Node is deleted before the failover. It registers again after the rebuild.
    DeletedBefore,
    /// The same, but the pod is gone too, and its successor waits for the volume on another node.
    Rescheduled,
    /// The Node is deleted after the failover, and registers again.
    DeletedAfter,
}

macro_rules! roads {
    ($($name:ident: $engine:expr, $class:literal, $loss:ident;)*) => {$(
        #[test]
        fn $name() {
            road($engine, $class, Loss::$loss);
        }
    )*};
}

roads! {
    postgres_crashes_on_a_local_volume: POSTGRES, "local-path", CrashLoop;
    postgres_has_an_outage_on_a_network_volume: POSTGRES, "network", Outage;
    postgres_loses_its_node_first_on_a_zonal_volume: POSTGRES, "network-zonal", DeletedBefore;
    postgres_loses_its_node_afterwards_on_a_local_volume: POSTGRES, "local-path", DeletedAfter;
    mysql_crashes_on_a_network_volume: MYSQL, "network", CrashLoop;
    mysql_has_an_outage_on_a_zonal_volume: MYSQL, "network-zonal", Outage;
    mysql_loses_its_node_first_on_a_local_volume: MYSQL, "local-path", DeletedBefore;
    mysql_loses_its_node_afterwards_on_a_network_volume: MYSQL, "network", DeletedAfter;
    mariadb_crashes_on_a_zonal_volume: MARIADB, "network-zonal", CrashLoop;
    mariadb_has_an_outage_on_a_local_volume: MARIADB, "local-path", Outage;
    mariadb_loses_its_node_first_on_a_network_volume: MARIADB, "network", DeletedBefore;
    mariadb_loses_its_node_afterwards_on_a_zonal_volume: MARIADB, "network-zonal", DeletedAfter;
    redis_crashes_on_a_local_volume: REDIS, "local-path", CrashLoop;
    redis_has_an_outage_on_a_network_volume: REDIS, "network", Outage;
    redis_loses_its_node_first_on_a_zonal_volume: REDIS, "network-zonal", DeletedBefore;
    redis_loses_its_node_afterwards_on_a_local_volume: REDIS, "local-path", DeletedAfter;
    valkey_crashes_on_a_network_volume: VALKEY, "network", CrashLoop;
    valkey_has_an_outage_on_a_zonal_volume: VALKEY, "network-zonal", Outage;
    valkey_loses_its_node_first_on_a_local_volume: VALKEY, "local-path", DeletedBefore;
    valkey_loses_its_node_afterwards_on_a_network_volume: VALKEY, "network", DeletedAfter;
}

roads! {
    postgres_hangs_on_a_network_volume: POSTGRES, "network", Hang;
    mysql_hangs_on_a_zonal_volume: MYSQL, "network-zonal", Hang;
    valkey_hangs_on_a_local_volume: VALKEY, "local-path", Hang;
    postgres_dies_on_a_network_volume: POSTGRES, "network", Death;
    postgres_is_rescheduled_without_its_network_volume: POSTGRES, "network", Rescheduled;
    redis_is_rescheduled_without_its_network_volume: REDIS, "network", Rescheduled;
    mariadb_dies_on_a_local_volume: MARIADB, "local-path", Death;
    valkey_dies_on_a_zonal_volume: VALKEY, "network-zonal", Death;
}

fn road(engine: Engine, class: &str, loss: Loss) {
    let db = Database::start_on(engine, class, "lost");
    let first = db.pod(0);
    if loss == Loss::Hang {
        db.with_unresponsive(&first, || {
            let (failover, _) = db.type_command(&db.suggested("--failover"));
            rebuild_if_printed(&db, &failover);
        });
        assert_mended(&db, loss);
        return;
    }

    if loss == Loss::CrashLoop {
        db.damage(&first);
        let (failover, _) = db.type_command(&db.suggested("--failover"));
        rebuild_if_printed(&db, &failover);
        assert_mended(&db, loss);
        return;
    }

    let node = db.node_to_fail();
    let delete_node = || run("kubectl", &["delete", "node", &node.name]).ok();
    let dead = node.kill();
    node.until_down();
    if matches!(loss, Loss::DeletedBefore | Loss::Rescheduled) {
        delete_node();
    }
    if loss == Loss::Rescheduled {
        crate::support::eventually("a pod on another node", || {
            let found = db
                .namespace
                .kubectl(&["get", "pod", &first, "-o", "jsonpath={.spec.nodeName}"])
                .stdout;
            if found.is_empty() || found == node.name {
                Err(found)
            } else {
                Ok(())
            }
        });
    }
    let (failover, took) = db.type_command(&db.suggested("--failover"));
    assert!(
        failover.code == 0 && failover.stderr.contains("writes work again"),
        "{failover:?}"
    );
    db.until_written(1);
    proves(format!(
        "the failover has ended {took:.1?} after its confirmation"
    ));

    if matches!(loss, Loss::Death | Loss::DeletedBefore | Loss::Rescheduled) {
        db.rebuild_as_printed(&failover.stderr);
        drop(dead);
        assert_mended(&db, loss);
        return;
    }
    if loss == Loss::DeletedAfter {
        delete_node();
    }
    drop(dead);
    db.namespace.until_unscheduled(&first);
    std::thread::sleep(Duration::from_secs(3));
    db.namespace.until_unscheduled(&first);
    let (rejoin, _) = db.type_command(
        &db.printed(&failover.stderr, "--in-place")
            .expect("a way to rejoin"),
    );
    rebuild_if_printed(&db, &rejoin);
    assert_mended(&db, loss);
}

/// MySQL and MariaDB cannot discard a last transaction that no replica has received.
#[track_caller]
fn rebuild_if_printed(db: &Database, rejoin: &CommandResult) {
    if db.printed(&rejoin.stderr, "rebuild").is_some() {
        db.rebuild_as_printed(&rejoin.stderr);
    } else {
        assert_eq!(rejoin.code, 0, "{rejoin:?}");
    }
}

#[track_caller]
fn assert_mended(db: &Database, after: impl std::fmt::Debug) -> String {
    let primary = db.assert_healthy(&format!("{after:?}"));
    assert_eq!(db.namespace.claims().len(), 3, "no temporary PVC remains");
    let report = db.report();
    assert!(
        !codes(&report).contains(&"volume-retained"),
        "{}",
        short(&report)
    );
    primary
}

#[test]
fn postgres_is_replaced_if_its_volume_has_nothing_more() {
    nothing_is_lost(POSTGRES);
}

#[test]
fn postgres_stays_the_primary_if_its_volume_has_a_write() {
    a_write_would_be_lost(POSTGRES);
}

#[test]
fn mysql_is_replaced_if_its_volume_has_nothing_more() {
    nothing_is_lost(MYSQL);
}

#[test]
fn mysql_stays_the_primary_if_its_volume_has_a_write() {
    a_write_would_be_lost(MYSQL);
}

#[test]
fn mariadb_is_replaced_if_its_volume_has_nothing_more() {
    nothing_is_lost(MARIADB);
}

#[test]
fn mariadb_stays_the_primary_if_its_volume_has_a_write() {
    a_write_would_be_lost(MARIADB);
}

/// Fails the node, and types the command with which the plan of the failover offers to measure the
/// loss.
fn measure(db: &Database, node: &Node) -> CommandResult {
    let _dead = node.kill();
    node.until_down();
    let plan = db.run(&format!("{} --dry-run", db.suggested("--failover")));
    db.type_command(
        &db.printed(&plan.stdout, "--accept-loss")
            .expect("a way to measure"),
    )
    .0
}

fn words(result: &CommandResult) -> String {
    result
        .stderr
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn nothing_is_lost(engine: Engine) {
    let db = Database::start_on(engine, "network", "no-loss");
    db.stop_client();
    let done = measure(&db, &db.node_of(0));
    assert!(
        done.code == 0 && words(&done).contains("lost committed transactions: 0"),
        "{done:?}"
    );
    db.start_client();
    assert_mended(&db, "a failover that has measured no loss");
}

fn a_write_would_be_lost(engine: Engine) {
    let db = Database::start_on(engine, "network", "loss");
    let node = db.node_of(0);
    db.stop_client();
    let _cut = node.change(NO_REPLICATION, "nft delete table ip cut || true");
    db.write_once();
    let stopped = measure(&db, &node);
    assert!(
        stopped.code == 5 && words(&stopped).contains("committed transactions: 1"),
        "{stopped:?}"
    );
    db.start_client();
    assert_eq!(
        db.assert_healthy("a failover that would lose a write"),
        db.pod(0)
    );
    node.assert_schedulable();
}

#[test]
fn the_client_is_killed_at_every_step_with_postgres() {
    killed_at_every_step(POSTGRES);
}

#[test]
fn the_client_is_killed_at_every_step_with_mysql() {
    killed_at_every_step(MYSQL);
}

#[test]
fn the_client_is_killed_at_every_step_with_mariadb() {
    killed_at_every_step(MARIADB);
}

#[test]
fn the_client_is_killed_at_every_step_with_redis() {
    killed_at_every_step(REDIS);
}

fn killed_at_every_step(engine: Engine) {
    let db = Database::start_on(engine, "network", "killed");
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    db.suggested("--failover");
    db.kill_at_every_step("promote SET --failover --accept-loss any --allow node-off");
    db.kill_at_every_step("rebuild SET-0");
    db.kill_at_every_step("cleanup SET --allow data-loss");
    drop(dead);
    let primary = assert_mended(
        &db,
        "killed at every step of a failover, a rebuild and a cleanup",
    );

    // Without a last transaction that no replica has received, every engine can rejoin.
    db.stop_client();
    db.with_unresponsive(&primary, || {
        db.kill_at_every_step("promote SET --failover --accept-loss any");
    });
    db.start_client();
    assert_mended(&db, "killed at every step of a failover with a rejoin");
}

/// Somebody promotes the last member by hand, and clients write to both primaries.
fn two_primaries(engine: Engine, promote: &str) {
    let db = Database::start(engine, "two");
    db.sh(&db.pod(2), promote);
    db.until_written(4);
    let keep = db.suggested(&format!("--to {}", db.pod(0)));
    let screen = db.report().to_string();
    for [one, other] in [[0, 2], [2, 0]].map(|pair| pair.map(|at| db.pod(at))) {
        assert!(
            screen.contains(&format!("keep {one}, which has"))
                && screen.contains(&format!("that {other} lacks")),
            "{screen}"
        );
    }
    let (kept, _) = db.type_command(&keep);
    assert_eq!(kept.code, 0, "{kept:?}");

    db.until_written(1);
    db.forget_writes();
    db.rebuild_as_printed(&kept.stderr);
    assert_mended(&db, "one of two primaries is kept");
}

/// The node of the primary fails, and somebody promotes a replica by hand.
fn replaced_by_hand(engine: Engine, promote: &str) {
    let db = Database::start(engine, "by-hand");
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    db.sh(&db.pod(1), promote);
    let (fenced, _) = db.type_command(&db.suggested(&format!("--to {}", db.pod(1))));
    assert!(
        fenced.code == 0 && fenced.stderr.contains("power off node/"),
        "{fenced:?}"
    );
    db.until_written(1);
    db.forget_writes();

    drop(dead);
    db.namespace.until_unscheduled(&db.pod(0));
    let (rejoin, _) = db.type_command(
        &db.printed(&fenced.stderr, "--in-place")
            .expect("a way to rejoin"),
    );
    rebuild_if_printed(&db, &rejoin);
    assert_mended(
        &db,
        "a primary that was replaced by hand is fenced, and rejoins",
    );
}

#[test]
fn a_postgresql_primary_that_was_replaced_by_hand_does_not_return_as_a_second_one() {
    replaced_by_hand(POSTGRES, "psql -U postgres -c 'SELECT pg_promote()'");
}

#[test]
fn a_redis_master_that_was_replaced_by_hand_does_not_return_as_a_second_one() {
    replaced_by_hand(
        REDIS,
        "REDISCLI_AUTH=not-a-secret redis-cli REPLICAOF NO ONE",
    );
}

#[test]
fn one_of_two_primaries_of_postgresql_is_kept() {
    two_primaries(POSTGRES, "psql -U postgres -c 'SELECT pg_promote()'");
}

#[test]
fn one_of_two_primaries_of_mariadb_is_kept() {
    two_primaries(
        MARIADB,
        "MYSQL_PWD=not-a-secret mysql -u root -e 'STOP SLAVE; RESET SLAVE ALL; SET GLOBAL \
         read_only = 0'",
    );
}

#[test]
fn one_of_two_masters_of_redis_is_kept() {
    two_primaries(
        REDIS,
        "REDISCLI_AUTH=not-a-secret redis-cli REPLICAOF NO ONE",
    );
}

#[test]
fn a_standby_that_has_followed_the_other_primary_is_rebuilt() {
    let db = Database::start(POSTGRES, "fork");
    db.sh("db-2", "psql -U postgres -c 'SELECT pg_promote()'");
    db.until_written(4);
    let (kept, _) = db.type_command(&db.suggested("--to db-2"));
    assert_eq!(kept.code, 0, "{kept:?}");
    db.until_written(1);
    db.forget_writes();
    for member in ["db-0", "db-1"] {
        let (rebuild, _) = db.type_command(
            &db.printed(&kept.stderr, &format!("rebuild {member}"))
                .expect(member),
        );
        assert_eq!(rebuild.code, 0, "{rebuild:?}");
    }
    assert_eq!(
        db.assert_healthy("the later of two primaries is kept"),
        "db-2"
    );
}

#[test]
fn the_only_replica_of_mariadb_is_rebuilt_off_a_dead_node_with_its_history() {
    let db = Database::start(MARIADB, "two-members");
    let sql = |pod, statement| crate::mysql::MARIADB.sql(&db.namespace, pod, statement);
    sql(
        "maria-0",
        "CREATE TABLE shop.h (n INT) WITH SYSTEM VERSIONING; INSERT INTO shop.h VALUES (1); UPDATE \
         shop.h SET n = 2",
    );
    db.run("scale-down maria --replicas 2");
    let node = db.node_of(1);
    let _dead = node.kill();
    node.until_down();
    let (rebuild, _) = db.type_command(&db.suggested("rebuild maria-1"));
    assert_eq!(rebuild.code, 0, "{rebuild:?}");
    assert_eq!(
        sql("maria-1", "SELECT COUNT(*) FROM shop.h FOR SYSTEM_TIME ALL"),
        "2"
    );
}

#[test]
fn a_member_is_rebuilt_if_its_node_fails_again_during_the_rejoin() {
    let db = Database::start(REDIS, "again");
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    let (failover, _) = db.type_command(&db.suggested("--failover"));
    drop(dead);
    db.namespace.until_unscheduled("redis-0");
    let rejoin = db
        .printed(&failover.stderr, "--in-place")
        .expect("a way to rejoin");
    let mut dead = None;
    let output = db.interrupt(&rejoin, "-INT", |step| {
        step.contains("the helper pod is starting")
            .then(|| dead = Some(node.kill()))
            .is_some()
    });
    node.until_down();
    db.rebuild_as_printed(&output);
    drop(dead);
    assert_mended(&db, "the node fails during the rejoin");
}

#[test]
fn a_fenced_member_that_is_scaled_away_is_added_again() {
    let db = Database::start(REDIS, "away");
    db.run("promote redis --to 1");
    db.kubectl("scale statefulset redis --replicas 2");
    db.kubectl("wait --for=delete pod/redis-2");
    let node = db.node_of(1);
    let dead = node.kill();
    node.until_down();
    assert_eq!(db.type_command(&db.suggested("--failover")).0.code, 0);
    db.kubectl("scale statefulset redis --replicas 1");
    let refused = db.try_run("scale-up redis --replicas 2 --delete-pvcs");
    let force = refused
        .stderr
        .split('`')
        .find(|part| part.starts_with("kubectl delete pod"));
    run("sh", &["-c", force.expect("a fix")]).ok();
    db.run("scale-up redis --replicas 2 --delete-pvcs");
    assert!(
        db.run("cleanup redis --allow data-loss")
            .stdout
            .contains("deleted pv/")
    );
    drop(dead);
}
