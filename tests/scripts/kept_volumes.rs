//! What a helper pod reads on the volume of a member that is added again.

use kubectl_stateful::engine_api::{AdditionRequest, HelperTask, SwitchoverPath};

use super::mysql::{self, MARIADB, MYSQL, sql};
use super::redis::{self, REDIS, redis_cli};
use super::set::{Fixture, StatefulSet, eventually};

const LAST: usize = 2;

fn inspection(set: &StatefulSet) -> HelperTask {
    let servers = [set.server(0), set.server(1)];
    let added = set.server(LAST);
    let request = AdditionRequest {
        old_claims_created: None,
        workload: &set.workload,
        name: added.name(),
        container: added.container,
        added_before: 0,
        added_after: 0,
        reuses_volume: true,
        servers: &servers,
        // Each member computes its server_id.
        launch_settings: &["--server-id=$ID".to_owned()],
    };
    eventually("a plan that reads the old data", || {
        let addition = set.with_answers(|answers| set.engine.addition(answers, &request));
        addition.inspection.clone().ok_or(format!("{addition:?}"))
    })
}

#[track_caller]
fn assert_rejected(set: &mut StatefulSet, task: &HelperTask, reason: &str) {
    let why = set.run_helper(LAST, task).unwrap_err();
    assert!(why.contains(reason), "{why}");
}

/// Gives the last member a copy of the volume of the first.
fn copy_volume_of_primary(set: &StatefulSet) {
    let [from, to] = [0, LAST].map(|ordinal| set.server(ordinal).pod.name);
    set.node.run(
        "cd /mnt/volumes; find $2 -mindepth 1 -delete; cp -aT $1 $2",
        &[&from, &to],
    );
}

fn needs_its_binary_log(fixture: &'static Fixture) {
    let mut set = mysql::start_with_data(fixture);
    sql(&set, 0, "FLUSH BINARY LOGS");
    let task = inspection(&set);
    eventually("a relay log of the present file", || {
        let status = sql(&set, 0, "SHOW BINARY LOGS");
        let file = status.lines().last().unwrap().split('\t').next().unwrap();
        let has_name = format!("cd /var/lib/mysql; grep -l {file} relay.0* || true");
        let found = set.pods[LAST].sh(&has_name);
        (!found.is_empty()).then_some(()).ok_or(status)
    });
    set.pods[LAST].stop_server("TERM");
    sql(&set, 0, "INSERT INTO shop.written VALUES (4)");
    set.run_helper(LAST, &task).unwrap();

    eventually("one binary log", || {
        let purge = "FLUSH BINARY LOGS; DO SLEEP(1); PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 \
                     DAY; SHOW BINARY LOGS";
        let logs = sql(&set, 0, purge);
        (logs.lines().count() == 1).then_some(()).ok_or(logs)
    });
    assert_rejected(&mut set, &task, "that the primary does not have");

    copy_volume_of_primary(&set);
    assert_rejected(&mut set, &task, "may be that of a primary");
}

#[test]
fn old_data_of_mariadb_needs_the_binary_log_that_it_has_followed() {
    needs_its_binary_log(&MARIADB);
}

#[test]
fn old_data_of_mysql_needs_the_binary_log_that_it_has_followed() {
    needs_its_binary_log(&MYSQL);
}

#[test]
fn old_data_of_redis_must_be_an_earlier_state_of_its_master() {
    let mut set = redis::start_with_data(&REDIS);
    let task = inspection(&set);
    set.pods[LAST].stop_server("TERM");
    redis_cli(&set, 0, "SET d 4");
    set.run_helper(LAST, &task).unwrap();

    set.pods[0].stop_server("TERM");
    set.node.run("rm -r /mnt/volumes/redis-0/*", &[]);
    set.restart(0);
    eventually("the old data is rejected", || {
        match set.run_helper(LAST, &task) {
            Err(why) if why.contains("not from the present term") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });

    copy_volume_of_primary(&set);
    assert_rejected(&mut set, &task, "names no master");
}

#[test]
fn a_former_primary_of_mariadb_starts_read_only() {
    let mut set = mysql::start_with_data(&MARIADB);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    set.pods[0].stop_server("TERM");
    // Without this file, the start script sets no option.
    set.node.run("rm /mnt/volumes/maria-0/master.info", &[]);
    set.restart(0);
    let is_read_only = eventually("a server", || mysql::try_sql(&set, 0, "SELECT @@read_only"));
    assert_eq!(is_read_only, "1");
}
