//! A primary has the values from its memory again before its pod is ready.

use crate::exchange::{fail_over, install, mariadb, redis};
use crate::support::{Database, MARIADB, REDIS, edited};

/// Once the file `marker` is on its volume, the first member is ready only if `has_value` succeeds.
/// So a run that applies the value only to a ready pod never ends.
fn gated(manifest: &str, port_name: &str, port: u16, marker: &str, has_value: &str) -> String {
    let usual = format!("tcpSocket: {{port: {port_name}}}");
    let script = format!(
        "if [[ $HOSTNAME = *-0 && -e {marker} ]]; then {has_value}; else : \
         </dev/tcp/127.0.0.1/{port}; fi"
    );
    let probe = format!("exec: {{command: [bash, -c, {script:?}]}}");
    edited(manifest, &[(usual.as_str(), probe.as_str())])
}

fn restart_and_fail_over(db: &Database, marker: &str, set_value: &str, has_value: &str) {
    for ordinal in 0..3 {
        db.sh(&db.pod(ordinal), &format!("{set_value} && touch {marker}"));
    }
    let primary = db.pod(0);
    db.run(&format!("restart {primary}"));
    db.sh(&primary, has_value);
    fail_over(db);
    db.sh(&primary, has_value);
}

#[test]
fn mariadb_has_its_time_zone_before_it_is_ready() {
    let client = "MYSQL_PWD=not-a-secret mysql -u root -e";
    let set_value = format!("{client} \"SET GLOBAL time_zone = '+02:00'\"");
    let has_value = format!("{client} 'SELECT @@time_zone' | grep -q 02:00");
    let marker = "/var/lib/mysql/.gated";
    let manifest = gated(&mariadb(), "mysql", 3306, marker, &has_value);
    let db = install(MARIADB, "early", &manifest);
    restart_and_fail_over(&db, marker, &set_value, &has_value);
}

#[test]
fn redis_has_its_users_before_it_is_ready() {
    let client = "REDISCLI_AUTH=not-a-secret redis-cli";
    let set_value = format!("{client} ACL SETUSER app on '>app' +ping");
    let has_value = format!("{client} ACL USERS | grep -qx app");
    let marker = "/data/.gated";
    let manifest = gated(&redis("local-path"), "redis", 6379, marker, &has_value);
    let db = install(REDIS, "early", &manifest);
    restart_and_fail_over(&db, marker, &set_value, &has_value);
}
