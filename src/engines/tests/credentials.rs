//! The probes find the credentials that charts and operators put into a container.

use super::programs::probe_output;
use super::*;

/// Runs the first probe of an engine; `directory` has the `files`.
fn probe(engine: &str, variables: &str, directory: &str, files: &[(&str, &str)]) -> String {
    let probes =
        by_name(engine)
            .unwrap()
            .probes(&Workload::default(), &pod("db-0"), &"main".into());
    // A probe reads the arguments of its server, and would take one on this machine for it.
    let directories = [directory, "/proc/[0-9]*"];
    probe_output(&probes[0].argv, variables, &directories, files)
}

#[test]
fn mysql_logs_in_as_its_operators_do() {
    let login = |variables: &str, accepted: &str| {
        let client = format!(
            r#"case "$*" in *'-u {accepted} -e SELECT 1') exit ;; esac
              echo "$6 ${{MYSQL_PWD-none}}"; exit 1"#
        );
        probe(
            "mysql",
            variables,
            "/etc/mysql/mysql-users-secret",
            &[("mariadb", &client)],
        )
    };
    assert_eq!(
        login("MYSQL_UNIX_PORT=/mysql.sock", "localroot"),
        "localroot none"
    );
    assert_eq!(login("MYSQL_UNIX_PORT=/mysql.sock", "root"), "root none");
    assert_eq!(
        login(
            "MYSQL_UNIX_PORT=/mysql.sock MYSQL_ROOT_PASSWORD=secret",
            "localroot"
        ),
        "root secret"
    );
    assert_eq!(
        login(r#"printf secret >"$TEST/root""#, "root"),
        "root secret"
    );
}

#[test]
fn mongodb_logs_in_as_its_operators_do() {
    let client = [(
        "mongosh",
        r##"echo "# $CLIENT_USER $CLIENT_PASSWORD $CLIENT_DATABASE""##,
    )];
    let login = |variables: &str| {
        probe(
            "mongodb",
            variables,
            "/var/lib/mongodb-mms-automation/authentication",
            &client,
        )
    };
    assert_eq!(
        login("MONGODB_ROOT_PASSWORD=secret MONGODB_CLUSTER_MONITOR_USER=monitor"),
        "# root secret admin"
    );
    assert_eq!(
        login("MONGODB_CLUSTER_MONITOR_USER=monitor MONGODB_CLUSTER_MONITOR_PASSWORD=secret"),
        "# monitor secret admin"
    );
    assert_eq!(
        login(r#"printf 'sec\nret\n' >"$TEST/keyfile""#),
        "# __system secret local"
    );
}

#[test]
fn redis_uses_the_password_of_the_redis_ha_chart() {
    let client = [("redis-cli", r#"echo "${REDISCLI_AUTH-none}" >&2; exit 1"#)];
    let login = |variables: &str| probe("redis", variables, "/opt/bitnami", &client);
    assert_eq!(login("AUTH=secret"), "secret");
    assert_eq!(login("AUTH=other REDIS_PASSWORD=secret"), "secret");
}

#[test]
fn redis_uses_the_password_in_its_configuration_if_the_server_requires_one() {
    let login = |configuration: &str, ping: &str| {
        let client = format!(
            r#"case "$*" in *PING) echo {ping}; exit ;; esac; echo "${{REDISCLI_AUTH-none}}" >&2
              exit 1"#
        );
        probe(
            "redis",
            "",
            "/usr/local/etc/*",
            &[("redis-cli", &client), ("valkey.conf", configuration)],
        )
    };
    assert_eq!(
        login(
            "requirepass old\nrequirepass \"a b\"\nmasterauth other",
            "NOAUTH"
        ),
        "a b"
    );
    assert_eq!(
        login("masterauth secret\nmasteruser default", "NOAUTH"),
        "secret"
    );
    assert_eq!(
        login("masterauth secret\nmasteruser replication", "NOAUTH"),
        "none"
    );
    assert_eq!(login("masterauth secret", "PONG"), "none");
}

/// The exit code of the first probe of an engine with this client.
fn exit_code(engine: &str, variables: &str, client: (&str, &str)) -> String {
    let mut argv = by_name(engine)
        .unwrap()
        .probes(&Workload::default(), &pod("db-0"), &"main".into())
        .remove(0)
        .argv;
    argv[2] = format!("(\n{}\n) >/dev/null\necho $?", argv[2]);
    probe_output(&argv, variables, &[], &[client])
}

#[test]
fn only_a_server_that_rejects_the_login_causes_that_exit_code() {
    let passwords = "POSTGRES_PASSWORD=old MYSQL_ROOT_PASSWORD=old REDIS_PASSWORD=old";
    for (engine, client, rejection) in [
        (
            "postgres",
            "psql",
            "echo password authentication failed; exit 2",
        ),
        ("postgres", "psql", "echo too many clients already; exit 2"),
        ("mysql", "mariadb", "echo ERROR 1045 Access denied; exit 1"),
        ("redis", "redis-cli", "echo NOAUTH"),
    ] {
        let down = "echo 'connection refused' >&2; exit 2";
        assert_eq!(
            exit_code(engine, passwords, (client, rejection)),
            "76",
            "{engine}"
        );
        assert_ne!(
            exit_code(engine, passwords, (client, down)),
            "76",
            "{engine}"
        );
    }
}

#[test]
fn a_probe_distinguishes_missing_credentials_from_rejected_ones_and_from_a_server_that_is_down() {
    let mysql = concat!(
        r#"echo "ERROR 1045 (28000): Access denied (using password: $([ "$MYSQL_PWD" ] && echo "#,
        r#"YES || echo NO))"; exit 1"#
    );
    let psql = r#"[ "$PGPASSWORD" ] || echo 'fe_sendauth: no password supplied' >&2; exit 2"#;
    let nodetool = concat!(
        r#"case "$*" in *-pwf*) ;; *) echo 'Authentication failed! Credentials required' >&2 "#,
        ";; esac; exit 1"
    );
    for (engine, password, client, rejection) in [
        ("mysql", "MYSQL_ROOT_PASSWORD=wrong", "mariadb", mysql),
        ("postgres", "POSTGRES_PASSWORD=wrong", "psql", psql),
        (
            "redis",
            "REDIS_PASSWORD=wrong",
            "redis-cli",
            "echo 'NOAUTH Authentication required.'",
        ),
        (
            "elasticsearch",
            "ELASTIC_PASSWORD=wrong",
            "curl",
            "echo Unauthorized",
        ),
        (
            "clickhouse",
            "CLICKHOUSE_PASSWORD=wrong",
            "clickhouse-client",
            "echo '(AUTHENTICATION_FAILED)' >&2; exit 4",
        ),
        ("cassandra", "JMX_PASSWORD=wrong", "nodetool", nodetool),
    ] {
        assert_eq!(exit_code(engine, "", (client, rejection)), "77", "{engine}");
        let down = "echo 'connection refused' >&2; exit 2";
        for code in [
            exit_code(engine, password, (client, rejection)),
            exit_code(engine, "", (client, down)),
        ] {
            assert!(code != "77" && code != "0", "{engine}: {code}");
        }
    }
}
