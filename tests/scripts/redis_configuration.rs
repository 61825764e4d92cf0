//! Redis: settings and users, which do not replicate, and hardened servers.

use kubectl_stateful::engine::{Places, SwitchoverPath};
use kubectl_stateful::model::{Place, Role, entry_names};

use super::redis::{REDIS, WITH_SENTINEL, redis_cli, start_with_data};
use super::set::{Fixture, StatefulSet};

#[track_caller]
fn run(set: &StatefulSet, ordinal: usize, line: &str) -> String {
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    set.run_operation(ordinal, &format!("redis.{}", words[0]), &words[1..], "")
        .unwrap()
}

fn differences(set: &StatefulSet) -> Vec<String> {
    let found = set.configuration(0).differences(&set.configuration(1));
    found
        .iter()
        .map(|difference| difference.key.word())
        .collect()
}

fn carry(set: &StatefulSet) {
    let keys = differences(set);
    let values = run(set, 0, &format!("export-configuration {}", keys.join(" ")));
    set.run_operation(1, "redis.import-configuration", &keys, &values)
        .unwrap();
}

/// Stops a server cleanly, and starts it with further lines in its configuration file.
fn restart_with(set: &mut StatefulSet, ordinal: usize, lines: &str) {
    set.pods[ordinal].stop_server("TERM");
    set.pods[ordinal].sh(&format!("echo '{lines}' >>/data/redis.conf"));
    set.restart(ordinal);
}

fn start_with(lines: &str) -> StatefulSet {
    let mut set = start_with_data(&REDIS);
    // The master comes last: its restart begins another full synchronization of the replicas.
    for ordinal in (0..3).rev() {
        restart_with(&mut set, ordinal, lines);
    }
    set.wait_until_all_replicate_from(0);
    set
}

#[test]
fn settings_and_users_are_carried_to_the_volume_and_can_be_reverted() {
    let mut set = start_with("rename-command CONFIG hidden\nuser old on nopass");
    assert_eq!(differences(&set), [""; 0]);
    for command in [
        "hidden SET hz 20",
        "ACL SETUSER zed on",
        "ACL DELUSER old",
        "hidden REWRITE",
    ] {
        redis_cli(&set, 0, command);
    }
    let before = ["user:old", "user:zed", "setting:hz"];
    assert_eq!(differences(&set), before);
    carry(&set);
    run(&set, 1, "revert-configuration");
    assert_eq!(differences(&set), before);

    carry(&set);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    set.restart(1);
    set.wait_for_role(1, Role::Primary);
    assert_eq!(differences(&set), [""; 0]);
}

#[test]
fn values_in_memory_survive_a_restart_unless_the_template_has_new_ones() {
    let mut set = start_with("maxmemory 1gb\nuser old on nopass");
    for command in [
        "CONFIG SET hz 20 timeout 90",
        "ACL SETUSER app on",
        "ACL DELUSER old",
    ] {
        redis_cli(&set, 0, command);
    }
    run(
        &set,
        0,
        "save-configuration user:app user:old setting:hz setting:timeout",
    );
    restart_with(&mut set, 0, "timeout 70");
    let warning = run(&set, 0, "restore-configuration");
    assert!(warning.ends_with("its template sets timeout"), "{warning}");

    let in_memory = set
        .configuration(0)
        .keys_with(|entry| entry.place == Place::Memory);
    assert_eq!(entry_names(&in_memory), ["user app", "user old", "hz"]);
    assert_eq!(redis_cli(&set, 0, "ACL USERS"), "app\ndefault");
}

#[test]
fn a_master_whose_next_start_ignores_its_append_only_file_keeps_its_last_write() {
    let mut set = start_with_data(&REDIS);
    redis_cli(&set, 0, "CONFIG SET save ''");
    run(&set, 0, "save-at-shutdown");
    redis_cli(&set, 0, "SET d 4");
    restart_with(&mut set, 0, "appendonly no");
    set.wait_until_all_replicate_from(0);
    assert_eq!(redis_cli(&set, 0, "GET d"), "4");
}

#[test]
fn a_master_that_starts_empty_does_not_overwrite_its_append_only_file() {
    let mut set = start_with("appendonly no");
    redis_cli(&set, 0, "CONFIG SET save ''");
    redis_cli(&set, 0, "CONFIG SET appendonly yes");
    redis_cli(&set, 0, "SET d only-copy");
    set.pods[0].sh("sleep 2");
    run(&set, 0, "save-configuration setting:appendonly");
    restart_with(&mut set, 0, "dbfilename missing.rdb");
    let warning = run(&set, 0, "restore-configuration");
    assert!(warning.contains("did not load"), "{warning}");
    set.pods[0].sh("grep -rq only-copy /data/kubectl-stateful.not-loaded.*");
}

#[test]
fn without_config_a_master_is_fenced_and_the_roles_are_saved() {
    let mut set = start_with("rename-command CONFIG \"\"");
    run(&set, 0, "fence 10000 2");
    let write = "REDISCLI_AUTH=$REDIS_PASSWORD timeout 2 redis-cli SET d 4 || echo paused";
    assert_eq!(set.pods[0].sh(write), "paused");
    run(&set, 0, "unfence 0");
    assert_eq!(set.pods[0].sh(write), "OK");

    set.run_switchover(0, 1, SwitchoverPath::Auto);
    for ordinal in 0..3 {
        set.restart(ordinal);
    }
    set.wait_until_all_replicate_from(1);
}

#[test]
fn a_stale_replication_password_stops_a_switchover_before_the_pause() {
    let set = start_with_data(&REDIS);
    redis_cli(&set, 2, "CONFIG SET masterauth stale");
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    let error = set.apply(&promotion.before[1].effect).unwrap_err();
    assert!(error.contains("rejects a new login"), "{error}");
}

#[test]
fn port_socket_tls_and_user_are_found() {
    let mut set = start_with_data(&REDIS);
    set.create_certificates();
    for lines in [
        "port 7000",
        "port 0\nunixsocket /data/socket",
        "tls-port 7443\ntls-cert-file /data/tls.crt\n\
         tls-key-file /data/tls.key\n\
         tls-ca-cert-file /data/tls.crt\n\
         unixsocket \"\"",
        "user default off\nuser admin on >secret ~* +@all",
    ] {
        restart_with(&mut set, 0, lines);
        set.wait_for_role(0, Role::Primary);
    }
}

#[test]
fn a_master_keeps_its_last_write_if_appendonly_is_enabled_and_a_new_path_is_reported() {
    let mut set = start_with("appendonly no");
    run(&set, 0, "write-spare aof optional");
    run(&set, 0, "count-keys");
    redis_cli(&set, 0, "SET d 4");
    restart_with(&mut set, 0, "appendonly yes");
    assert_eq!(run(&set, 0, "check-keys /data/dump.rdb no current"), "");
    assert_eq!(redis_cli(&set, 0, "GET d"), "4");

    run(&set, 0, "count-keys");
    restart_with(&mut set, 0, "dir /tmp");
    let arguments = ["/data/dump.rdb", "yes", "current"].map(str::to_owned);
    let check = || set.run_operation(0, "redis.check-keys", &arguments, "");
    assert!(check().unwrap_err().contains("another dir"));
    assert!(check().unwrap().contains("has 0 keys, and had 4"));
}

#[test]
fn keys_are_compared_with_their_number_before_the_stop() {
    let mut set = start_with("appendonly yes");
    let check = |set: &StatefulSet| run(set, 0, "check-keys /data/dump.rdb yes current");
    redis_cli(&set, 0, "SET session 1 EX 3600");
    run(&set, 0, "count-keys");
    redis_cli(&set, 0, "FLUSHALL");
    restart_with(&mut set, 0, "");
    // `resume` may repeat the step.
    for _ in 0..2 {
        assert!(check(&set).contains("has 0 keys, and had 3 without an expiry"));
    }

    run(&set, 0, "count-keys");
    restart_with(&mut set, 0, "");
    assert_eq!(check(&set), "");

    restart_with(&mut set, 0, "");
    assert!(check(&set).contains("their earlier number is not in /data"));
}

#[test]
fn status_starts_no_server_and_a_restore_that_cannot_log_in_only_warns() {
    let set = start_with_data(&REDIS);
    redis_cli(&set, 0, "CONFIG SET hz 20");
    set.pods[0].sh("ln -s /bin/false /usr/local/sbin/redis-server");
    let wanted = set.configuration_with(0, Places::Estimated);
    let found = wanted.differences(&set.configuration(1));
    assert_eq!(
        entry_names(found.iter().map(|difference| &difference.key)),
        ["hz"]
    );

    redis_cli(&set, 0, "CONFIG SET requirepass other");
    assert!(run(&set, 0, "restore-configuration").starts_with("warning:"));
}

#[test]
fn a_line_that_was_rewritten_or_edited_outside_the_volume_exists_only_in_memory() {
    const OUTSIDE: Fixture = Fixture {
        command: r#"
            cd /data
            printf '%s\n' 'hz 15' 'repl-diskless-sync-delay 0' >/tmp/redis.conf
            [ "$HOSTNAME" = redis-0 ] || echo 'replicaof redis-0.redis 6379' >>/tmp/redis.conf
            exec redis-server /tmp/redis.conf --requirepass "$REDIS_PASSWORD" \
              --masterauth "$REDIS_PASSWORD""#,
        ..REDIS
    };
    let set = StatefulSet::start(&OUTSIDE);
    redis_cli(&set, 0, "CONFIG SET hz 20");
    assert_eq!(redis_cli(&set, 0, "CONFIG REWRITE"), "OK");
    assert_eq!(differences(&set), ["setting:hz"]);

    set.pods[1].sh("sleep 2; echo 'timeout 90' >>/tmp/redis.conf");
    redis_cli(&set, 1, "CONFIG SET timeout 90 masterauth other");
    let in_memory = |ordinal: usize| {
        let configuration = set.configuration(ordinal);
        entry_names(&configuration.keys_with(|entry| entry.place == Place::Memory))
    };
    let untouched = in_memory(0);
    let edited = in_memory(1);
    for name in ["any edits of redis.conf", "timeout", "masterauth"].map(str::to_owned) {
        assert!(
            edited.contains(&name) && !untouched.contains(&name),
            "{name}"
        );
    }
}

#[test]
fn the_own_password_as_masterauth_is_named_unless_an_argument_or_a_file_may_have_it() {
    let is_named = |set: &StatefulSet| {
        let keys = set
            .configuration(1)
            .keys_with(|entry| entry.place == Place::Memory);
        entry_names(&keys).contains(&"masterauth".to_owned())
    };
    let mut set = StatefulSet::start(&REDIS);
    redis_cli(&set, 1, "CONFIG SET masterauth a-password");
    assert!(!is_named(&set));

    set.workload.template.containers[0].omits_replication_login = true;
    assert!(is_named(&set));

    assert_eq!(redis_cli(&set, 1, "CONFIG REWRITE"), "OK");
    assert!(!is_named(&set));
}

#[test]
fn sentinels_switch_over_once_they_have_the_secret_name_of_config() {
    let mut set = start_with_data(&WITH_SENTINEL);
    restart_with(&mut set, 1, "rename-command CONFIG \"\"");
    assert_eq!(set.refusal("settings"), "CONFIG is disabled on node-1");

    set.pods[1].sh("sed -i /^rename-command/d /data/redis.conf");
    for ordinal in 0..3 {
        // The restart of the master must not cause a failover.
        for option in [
            "rename-command CONFIG hidden",
            "down-after-milliseconds 60000",
        ] {
            let command = format!("-p 26379 SENTINEL SET mymaster {option}");
            assert_eq!(redis_cli(&set, ordinal, &command), "OK");
        }
    }
    for ordinal in 0..3 {
        restart_with(&mut set, ordinal, "rename-command CONFIG hidden");
    }
    set.wait_until_all_replicate_from(0);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
}

#[test]
fn no_spare_file_outlasts_a_restart_or_an_undo() {
    let mut set = start_with_data(&REDIS);
    restart_with(&mut set, 0, "save \"\"");
    set.pods[0].sh("rm -f /data/dump.rdb");
    let before = set.pods[0].sh("ls /data");
    run(&set, 0, "write-spare snapshot required");
    run(&set, 0, "save-at-shutdown");
    run(&set, 0, "count-keys");
    restart_with(&mut set, 0, "");
    assert_eq!(run(&set, 0, "check-keys /data/dump.rdb yes current"), "");
    assert_eq!(set.pods[0].sh("ls /data"), before);

    redis_cli(&set, 0, "CONFIG SET appendonly no");
    set.pods[0].sh("rm -r /data/appendonlydir");
    let before = set.pods[0].sh("ls /data");
    run(&set, 0, "write-spare aof required");
    run(&set, 0, "count-keys");
    run(&set, 0, "drop-spare");
    assert_eq!(set.pods[0].sh("ls /data"), before);
    assert!(redis_cli(&set, 0, "CONFIG GET appendonly").ends_with("no"));
}

#[test]
fn loaded_scripts_are_named_but_make_no_difference() {
    let set = StatefulSet::start(&REDIS);
    let in_memory = || {
        let configuration = set.configuration(0);
        entry_names(&configuration.keys_with(|entry| entry.place == Place::Memory))
    };
    assert_eq!(in_memory(), [""; 0]);

    redis_cli(&set, 0, "SCRIPT LOAD return");
    assert_eq!(in_memory(), ["the script cache"]);
    assert_eq!(differences(&set), [""; 0]);
}
