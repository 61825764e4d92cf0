//! The probes find the credentials that charts and operators put into a container.

use super::programs::probe_output;
use super::*;

/// Runs the first probe of an engine; `directory` has the `files`.
fn probe(engine: &str, variables: &str, directory: &str, files: &[(&str, &str)]) -> String {
    let probes = by_name(engine).unwrap().probes(&Workload::default(), &pod("db-0"), &"main".into());
    probe_output(&probes[0].argv, variables, &[directory], files)
}

#[test]
fn mysql_logs_in_as_its_operators_do() {
    let login = |variables: &str, accepted: &str| {
        let client = format!(
            r#"case "$*" in *'-u {accepted} -e SELECT 1') exit ;; esac; echo "$6 ${{MYSQL_PWD-none}}"; exit 1"#
        );
        probe("mysql", variables, "/etc/mysql/mysql-users-secret", &[("mariadb", &client)])
    };
    assert_eq!(login("MYSQL_UNIX_PORT=/mysql.sock", "localroot"), "localroot none");
    assert_eq!(login("MYSQL_UNIX_PORT=/mysql.sock", "root"), "root none");
    assert_eq!(login("MYSQL_UNIX_PORT=/mysql.sock MYSQL_ROOT_PASSWORD=secret", "localroot"), "root secret");
    assert_eq!(login(r#"printf secret >"$TEST/root""#, "root"), "root secret");
}

#[test]
fn mongodb_logs_in_as_its_operators_do() {
    let client = [("mongosh", r#"echo "$CLIENT_USER $CLIENT_PASSWORD $CLIENT_DATABASE""#)];
    let login =
        |variables: &str| probe("mongodb", variables, "/var/lib/mongodb-mms-automation/authentication", &client);
    assert_eq!(login("MONGODB_ROOT_PASSWORD=secret MONGODB_CLUSTER_MONITOR_USER=monitor"), "root secret admin");
    assert_eq!(
        login("MONGODB_CLUSTER_MONITOR_USER=monitor MONGODB_CLUSTER_MONITOR_PASSWORD=secret"),
        "monitor secret admin"
    );
    assert_eq!(login(r#"printf 'sec\nret\n' >"$TEST/keyfile""#), "__system secret local");
}

#[test]
fn redis_uses_the_password_of_the_redis_ha_chart() {
    let client = [("redis-cli", r#"echo "${REDISCLI_AUTH-none}" >&2; exit 1"#)];
    let login = |variables: &str| probe("redis", variables, "/opt/bitnami", &client);
    assert_eq!(login("AUTH=secret"), "secret");
    assert_eq!(login("AUTH=other REDIS_PASSWORD=secret"), "secret");
}
