//! The probe for what a client finds, and the repairs.

use kubectl_stateful::model::Answer;

use super::set::{StatefulSet, eventually};
use super::{mysql, postgres, redis};

const PASSWORD: &str = r#"n'e"w\ $x`"#;

#[track_caller]
fn run(set: &StatefulSet, argv: &[String]) -> String {
    let answer = set.pods[0].run(argv, "");
    let Answer::Ended { stdout, stderr, .. } = answer else {
        panic!("{answer:?}");
    };
    let output = stdout + &stderr;
    assert!(!output.contains("$x"), "{output}");
    output
}

fn probe(set: &StatefulSet, earlier: &str) -> String {
    let pod = &set.models[0];
    run(
        set,
        &set.engine
            .client_probe(pod, &pod.containers[0].name, earlier)
            .argv,
    )
}

#[track_caller]
fn assert_reset_cures(set: &StatefulSet, user: &str) {
    let before = probe(set, "");
    assert!(before.contains(&format!("rejected {user} ")), "{before}");
    let words = ["reset-password", user].map(str::to_owned);
    let output = run(set, &set.engine.repair(&words).unwrap().unwrap().argv());
    let after = probe(set, "");
    assert!(!after.contains("rejected"), "{output}{after}");
}

#[track_caller]
fn reset_while_stopped(set: &mut StatefulSet, variable: &str) {
    set.pods[0].stop_server(set.fixture.stop);
    set.pods[0].set_env(variable, "third");
    let argv = set
        .engine
        .stopped_repair(&["reset-password".to_owned()])
        .unwrap()
        .unwrap()
        .argv();
    let output = run(set, &argv);
    assert!(output.contains("now has the password"), "{output}");
    set.pods[0].sh("rm /held");
    eventually("a login", || {
        let answer = probe(set, "");
        if answer.contains("tried ") && !answer.contains("rejected") {
            Ok(())
        } else {
            Err(answer)
        }
    });
}

#[test]
fn postgres_gets_one_failed_login_and_then_the_password_of_its_pod() {
    let mut set = postgres::start_with_data();
    set.pods[0].sh(r#"sed -i '1i local all all trust' "$PGDATA/pg_hba.conf""#);
    postgres::sql(&set, 0, "SELECT pg_reload_conf()");
    set.pods[0].set_env("POSTGRES_PASSWORD", PASSWORD);
    let first = probe(&set, "");
    assert!(probe(&set, &first).contains("rejected postgres "));
    assert_eq!(
        set.pods[0].sh("grep -c 'authentication failed for user .postgres' /log"),
        "1"
    );

    assert_reset_cures(&set, "postgres");
    assert!(!probe(&set, &first).contains("rejected"));
    reset_while_stopped(&mut set, "POSTGRES_PASSWORD");
}

#[test]
fn mysql_accounts_are_reset_and_not_tested_if_a_failure_proves_nothing_or_locks_them() {
    for (fixture, lockout) in [
        (
            &mysql::MYSQL,
            "ALTER USER app FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 1",
        ),
        (&mysql::MARIADB, "SET GLOBAL max_password_errors = 3"),
    ] {
        let mut set = mysql::start_with_data(fixture);
        mysql::sql(&set, 0, "CREATE USER app IDENTIFIED BY 'old' REQUIRE X509");
        set.pods[0].set_env("MYSQL_USER", "app");
        set.pods[0].set_env("MYSQL_PASSWORD", PASSWORD);
        assert!(!probe(&set, "").contains(" app "));

        mysql::sql(&set, 0, "ALTER USER app REQUIRE NONE");
        assert_reset_cures(&set, "app");
        mysql::sql(&set, 0, lockout);
        assert!(!probe(&set, "").contains(" app "));
        reset_while_stopped(&mut set, "MARIADB_ROOT_PASSWORD");
    }
}

#[test]
fn redis_reports_a_limit_without_eviction_and_a_password_that_only_the_pod_has() {
    let mut set = redis::start_with_data(&redis::REDIS);
    redis::redis_cli(&set, 0, "CONFIG SET maxmemory 64mb");
    assert!(probe(&set, "").contains(" 67108864 adjustable"));
    redis::redis_cli(&set, 0, "CONFIG SET maxmemory-policy allkeys-lru");
    assert!(!probe(&set, "").contains("memory"));

    redis::redis_cli(&set, 0, "CONFIG REWRITE");
    set.pods[0].set_env("REDIS_PASSWORD", PASSWORD);
    assert_reset_cures(&set, "default");
}
