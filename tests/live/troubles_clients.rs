//! Databases whose clients cannot work are cured by the printed commands alone.

use crate::support::{Namespace, Single, edited, eventually, proves};

/// It needs quoting in a shell and in SQL.
const NEW_PASSWORD: &str = "second's $password";

fn change_secret(namespace: &Namespace) {
    let patch = serde_json::json!({"stringData": {"password": NEW_PASSWORD}});
    namespace.patch("secret/db", &patch.to_string());
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
}

#[test]
fn postgres_gets_its_password_collation_writes_and_route_back() {
    let namespace = Namespace::new("clients-postgres");
    let database = Single::POSTGRES;
    database.start(&namespace, &database.manifest());
    let cure = |cause: &str| {
        assert_eq!(namespace.follow("db", cause).len(), 1);
        database.assert_serves(&namespace, NEW_PASSWORD);
        proves(format!("one command cures: {cause}"));
    };

    change_secret(&namespace);
    cure("rejects the password of postgres");

    for (statement, cause) in [
        (
            "UPDATE pg_database SET datcollversion = '2.17' WHERE datallowconn",
            "another collation version",
        ),
        (
            "ALTER DATABASE postgres SET default_transaction_read_only = on",
            "is read-only",
        ),
    ] {
        database.query(&namespace, NEW_PASSWORD, statement);
        cure(cause);
    }
    for (patch, cause) in [
        (
            r#"{"spec":{"ports":[{"port":5432,"targetPort":5433}]}}"#,
            "leads to a wrong port",
        ),
        (
            r#"{"spec":{"selector":{"app":"postgres"}}}"#,
            "selects no pod",
        ),
    ] {
        namespace.patch("service/db", patch);
        cure(cause);
    }
}

#[test]
fn mariadb_whose_probes_cannot_log_in_gets_the_new_password() {
    let namespace = Namespace::new("clients-mariadb");
    let database = Single::MARIADB;
    let login =
        r#"exec: {command: [sh, -c, 'mysqladmin status -uroot -p"$MARIADB_ROOT_PASSWORD"']}"#;
    let probes = format!(
        "livenessProbe: {{{login}, timeoutSeconds: 10, initialDelaySeconds: 40}}
        readinessProbe: {{{login}, timeoutSeconds: 10"
    );
    let manifest = edited(
        &database.manifest(),
        &[("readinessProbe: {tcpSocket: {port: 3306}", probes.as_str())],
    );
    database.start(&namespace, &manifest);

    change_secret(&namespace);
    let typed = namespace.follow("db", "has a password that the database rejects");
    assert!(typed[0].contains("stateful debug db-0"), "{typed:?}");
    database.assert_serves(&namespace, NEW_PASSWORD);
}

#[test]
fn redis_at_maxmemory_accepts_writes_again() {
    let namespace = Namespace::new("clients-redis");
    let database = Single::REDIS;
    let manifest = edited(
        &database.manifest(),
        &[("args: []", "args: [--appendonly, 'yes', --maxmemory, 8mb]")],
    );
    database.start(&namespace, &manifest);

    let fill = "for i = 1, 9000 do redis.call('set', 'job:' .. i, string.rep('x', 1000)) end";
    database.query(&namespace, "", fill);
    namespace.follow("db", "has no memory left");
    database.assert_serves(&namespace, "");
}

#[test]
fn redis_that_cannot_save_keeps_its_keys() {
    let namespace = Namespace::new("clients-unsaved");
    let database = Single::REDIS;
    let volume_of_root = "securityContext: {runAsUser: 1000}
      initContainers:
      - name: new-disk
        image: docker.io/library/redis:7
        command: [sh, -c, 'chown 0:0 /data && chmod 755 /data']
        securityContext: {runAsUser: 0}
        volumeMounts: [{name: data, mountPath: /data}]
      containers:";
    let manifest = edited(&database.manifest(), &[("containers:", volume_of_root)]);
    database.start(&namespace, &manifest);
    namespace
        .exec_in("db-0", "redis", &["redis-cli", "BGSAVE"])
        .ok();

    let dump = namespace.printed_cure("db", "could not write to disk");
    assert!(dump.contains("--rdb"), "{dump}");
    let report = namespace.until("db", "the failed save", |report| {
        report["findings"][0]["code"] == "persistence-fails"
    });
    for option in report["findings"][0]["options"].as_array().unwrap() {
        namespace.type_line(option["command"].as_str().unwrap());
    }
    database.assert_serves(&namespace, "");
}

#[test]
fn postgres_on_loopback_gets_its_clients_back() {
    let namespace = Namespace::new("clients-loopback");
    let database = Single::POSTGRES;
    let probe = "exec: {command: [pg_isready, -h, 127.0.0.1]}, timeoutSeconds: 10";
    let manifest = edited(&database.manifest(), &[("tcpSocket: {port: 5432}", probe)]);
    database.start(&namespace, &manifest);

    let close = r#"echo "listen_addresses = localhost" >>"$PGDATA/postgresql.conf""#;
    namespace.exec("db-0", &["sh", "-c", close]).ok();
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    namespace.type_line(&namespace.printed_cure("db", "listens only on loopback"));
    database.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn redis_on_loopback_gets_its_clients_back() {
    let namespace = Namespace::new("loopback-redis");
    let database = Single::REDIS;
    let probe = "exec: {command: [redis-cli, ping]}, timeoutSeconds: 10";
    let manifest = edited(&database.manifest(), &[("tcpSocket: {port: 6379}", probe)]);
    database.start(&namespace, &manifest);

    let close = ["redis-cli", "CONFIG", "SET", "bind", "127.0.0.1"];
    namespace.exec("db-0", &close).ok();
    namespace.follow("db", "listens only on loopback");
    database.assert_serves(&namespace, "");
}

#[test]
fn mariadb_on_loopback_gets_its_clients_back() {
    let namespace = Namespace::new("loopback-mariadb");
    let database = Single::MARIADB;
    let probe = "exec: {command: [mysqladmin, ping, -h127.0.0.1]}, timeoutSeconds: 10";
    let manifest = edited(&database.manifest(), &[("tcpSocket: {port: 3306}", probe)]);
    database.start(&namespace, &manifest);

    let closed = ("args: []", "args: [--bind-address=127.0.0.1]");
    namespace.apply(&edited(&manifest, &[closed]));
    namespace.type_line(&namespace.printed_cure("db", "listens only on loopback"));
    database.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn redis_without_a_free_connection_is_restarted() {
    let namespace = Namespace::new("clients-locked");
    let database = Single::REDIS;
    let probe = "exec: {command: [redis-cli, -e, ping]}, timeoutSeconds: 10";
    let changes = [
        ("tcpSocket: {port: 6379}", probe),
        ("args: []", "args: [--maxclients, '3', --appendonly, 'yes']"),
    ];
    database.start(&namespace, &edited(&database.manifest(), &changes));

    // Each client takes a connection as soon as the probes leave one free.
    let occupy = "for n in 1 2 3; do
           until [ -e /tmp/end ]; do
             redis-cli -h db-0.db-hl BLPOP nothing 0; sleep 1
           done >/dev/null 2>&1 &
         done";
    namespace.exec("client", &["sh", "-c", occupy]).ok();
    let restart = eventually("the advice to restart", || {
        let screen = namespace.screen("db");
        let mut lines = screen.lines().map(str::trim);
        match lines.find(|line| line.starts_with("kubectl stateful restart db-0")) {
            Some(line) => Ok(line.to_owned()),
            None => Err(screen),
        }
    });
    namespace.exec("client", &["touch", "/tmp/end"]).ok();

    let arguments = restart.strip_prefix("kubectl stateful ").unwrap();
    let (arguments, _) = arguments.split_once(" -n ").unwrap();
    let refused = namespace.try_job(arguments);
    let offered = refused.stderr.split("--allow ").skip(1);
    let words: Vec<_> = offered
        .filter_map(|rest| rest.split_whitespace().next())
        .collect();
    assert!(refused.code == 4 && !words.is_empty(), "{refused:?}");
    namespace.job(&format!("{arguments} --allow {}", words.join(",")));
    database.assert_serves(&namespace, "");
}
