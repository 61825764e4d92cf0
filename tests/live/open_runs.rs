//! Open runs that only the printed commands must end.

use crate::exchange::{self, assert_settled, install, volume_of};
use crate::support::{Database, MARIADB, MYSQL, POSTGRES, codes};

#[test]
fn a_killed_failover_ends_although_a_replica_has_always_been_writable() {
    let db = &install(MARIADB, "writable", &exchange::mariadb());
    db.until_written(3);
    assert!(codes(&db.report()).contains(&"replica-writable"));

    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    let failover = db.suggested("--failover");
    let failover = format!("{failover} --accept-loss any --allow node-off");
    db.kill_at(&failover, "fence maria-0");

    for _ in 0..2 {
        let Some(printed) = db.namespace.next_failover_command("maria") else {
            break;
        };
        let (result, _) = db.type_command(&db.printed(&printed, "").unwrap());
        assert_eq!(result.code, 0, "{printed}: {result:?}");
    }
    assert_eq!(db.namespace.next_failover_command("maria"), None);
    db.until_written(1);
    drop(dead);
    db.namespace.recover("maria");
    db.assert_healthy("a killed failover");
}

#[test]
fn a_killed_migration_ends_although_its_replica_has_got_another_volume() {
    let db = &Database::start_on(MYSQL, "network", "replaced");
    let client = "mysql -uroot -p\"$MYSQL_ROOT_PASSWORD\"";
    db.sh(
        "my-2",
        &format!("{client} -e 'SET GLOBAL wait_timeout = 60'"),
    );
    db.kill_at("migrate my-2", "cordon node");
    db.kubectl("delete pvc/data-my-2 pod/my-2");

    db.namespace.restore_writes("my");
    db.assert_healthy("a replaced replica");
}

/// `KUBECTL_STATEFUL_RELEASED` is the program of the last release.
#[test]
fn an_exchange_that_the_released_build_has_left_in_its_pause_is_resumed() {
    let Ok(released) = std::env::var("KUBECTL_STATEFUL_RELEASED") else {
        return println!("SKIPPED: KUBECTL_STATEFUL_RELEASED names no program");
    };
    let db = &install(POSTGRES, "released", &exchange::postgres("local-path"));
    db.until_written(3);
    let promoted = volume_of(db, 1);

    let exchange = "promote db --to db-1";
    db.kill_program_at(&released, exchange, "give db-0 the volumes");
    let journal = db.namespace.field("configmap", "{.items[*].data.plan}");
    assert!(journal.starts_with(r#"{"format":6,"#), "{journal}");
    assert!(codes(&db.report()).contains(&"writes-down"));

    db.run(&db.suggested("resume"));
    assert_settled(db, "an exchange of the released build");
    assert_eq!(volume_of(db, 0), promoted);
}
