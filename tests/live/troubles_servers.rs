//! Servers that are ready while their clients fail, and members that a change has broken.

use crate::support::{Namespace, Single, edited, eventually, proves};

const POSTGRES: Single = Single::POSTGRES;

fn start(database: &Single, test: &str) -> Namespace {
    let namespace = Namespace::new(test);
    database.start(&namespace, &database.manifest());
    namespace
}

/// Starts a script in the pod of the client, and leaves it running.
fn in_background(namespace: &Namespace, script: &str) {
    let detached = format!("({script}) </dev/null >/dev/null 2>&1 &");
    let arguments = ["bash", "-c", &detached, Single::PASSWORD];
    namespace.exec("client", &arguments).ok();
}

#[test]
fn errors_of_postgres_are_quoted_and_those_of_its_application_are_not() {
    let namespace = &start(&POSTGRES, "pg-errors");
    let query = |statement| POSTGRES.query(namespace, Single::PASSWORD, statement);
    let repeat = |statement: &str| {
        let psql = format!("PGPASSWORD=$0 psql -h db -U postgres -c \"{statement}\"");
        let script = format!("until [ -e /tmp/end ]; do {psql}; sleep 2; done");
        in_background(namespace, &script);
    };
    query("create table users (id int primary key); insert into users values (1)");
    repeat("insert into users values (1)");
    repeat("select 'could not resize shared memory segment'::int");
    eventually("errors of the application for 40 s", || {
        let log = namespace.kubectl(&["logs", "db-0"]).ok();
        let count = log.matches("ERROR:  duplicate key").count();
        (count >= 20).then_some(()).ok_or(count.to_string())
    });
    namespace.stateful(&["status", "--check"]).ok();

    // A pod has 64 MiB in /dev/shm.
    query(
        "create unlogged table wide as select i, repeat('x', 900) t from generate_series(1, \
         100000) i; analyze wide",
    );
    repeat(
        "set work_mem = '256MB'; set parallel_setup_cost = 0; set enable_mergejoin = off; select \
         max(a.t || b.t) = '' from wide a join wide b using (i)",
    );
    let screen = namespace.until_plain_status_shows("No space left on device");
    assert!(!screen.contains("duplicate key"), "{screen}");
    namespace.exec("client", &["touch", "/tmp/end"]).ok();
}

/// A migration waits behind a forgotten transaction, and all queries of the table wait behind it.
fn the_holder_of_a_lock_is_ended(database: &Single, test: &str, client: &str, table: &str) {
    let namespace = &start(database, test);
    in_background(
        namespace,
        &format!(
            "{{ echo 'begin; select count(*) from {table};'; sleep 900; }} | {client} & sleep 5
             echo 'alter table {table} add note text' | {client} & sleep 5
             for n in 1 2 3; do echo 'select count(*) from {table}' | {client} & done"
        ),
    );
    namespace.until_plain_status_shows("4 sessions waiting for a lock");
    assert_eq!(namespace.follow("db", "waiting for a lock").len(), 1);
    let migrated = format!("select count(*) from {table} where note is null");
    assert_eq!(
        database.query(namespace, Single::PASSWORD, &migrated),
        "1000"
    );
    proves("only the forgotten transaction has ended: the migration has run");
}

#[test]
fn a_forgotten_transaction_blocks_postgres() {
    let client = "PGPASSWORD=$0 psql -h db -U postgres";
    the_holder_of_a_lock_is_ended(&POSTGRES, "pg-locks", client, "orders");
}

#[test]
fn a_forgotten_transaction_blocks_mariadb() {
    let client = "MYSQL_PWD=$0 mysql -h db -uroot";
    the_holder_of_a_lock_is_ended(&Single::MARIADB, "maria-locks", client, "shop.orders");
}

#[test]
fn postgres_returns_from_a_key_that_it_rejects_and_from_a_missing_image() {
    let namespace = &start(&POSTGRES, "pg-last-change");
    let go_back = |change: &str| {
        namespace.until_plain_status_shows(change);
        let typed = namespace.follow("db", "db-0");
        assert!(
            typed.len() == 1 && typed[0].contains("--to-revision"),
            "{typed:?}"
        );
        POSTGRES.assert_serves(namespace, Single::PASSWORD);
    };

    // The files of a Secret have the mode 0644.
    namespace.create_certificates("db");
    let tls = [
        (
            "args: []",
            "args: [--ssl=on, --ssl_cert_file=/tls/tls.crt, --ssl_key_file=/tls/tls.key]",
        ),
        (
            "volumeMounts: [",
            "volumeMounts: [{name: tls, mountPath: /tls}, ",
        ),
        (
            "      containers:",
            "      volumes: [{name: tls, secret: {secretName: tls}}]\n      containers:",
        ),
    ];
    namespace.apply(&edited(&POSTGRES.manifest(), &tls));
    let screen = namespace.until_plain_status_shows("has group or world access");
    assert!(!screen.contains("chmod"), "{screen}");
    go_back("has not worked since this change");

    let missing = (
        "postgres:17",
        "postgres:17.4.0-r14\n        imagePullPolicy: Never",
    );
    namespace.apply(&edited(&POSTGRES.manifest(), &[missing]));
    go_back("has not worked since this change");
}

#[test]
fn postgres_lacks_its_database_and_later_the_rule_for_its_clients() {
    let namespace = &start(&POSTGRES, "pg-locked-out");
    let named = ("env: [", "env: [{name: POSTGRES_DB, value: shop}, ");
    namespace.apply(&edited(&POSTGRES.manifest(), &[named]));
    assert_eq!(namespace.follow("db", "lacks database shop").len(), 1);
    let connect = "PGPASSWORD=$0 psql -h db -U postgres -d shop -c ''";
    eventually("a login", || {
        let login = namespace.exec("client", &["sh", "-c", connect, Single::PASSWORD]);
        (login.code == 0).then_some(()).ok_or(login.combined())
    });

    let only_local = "echo local all all trust >$PGDATA/pg_hba.conf && pg_ctl reload";
    namespace.exec("db-0", &["sh", "-c", only_local]).ok();
    in_background(namespace, &format!("while sleep 2; do {connect}; done"));
    namespace.until_plain_status_shows("no pg_hba.conf entry for host");
}

#[test]
fn mariadb_drops_the_clients_that_send_large_rows() {
    let namespace = &start(&Single::MARIADB, "maria-packet");
    let lower = "set global max_allowed_packet = 65536";
    Single::MARIADB.query(namespace, Single::PASSWORD, lower);
    let send = "printf 'select \"%0100000d\"' 0 | MYSQL_PWD=$0 mysql -h db -uroot";
    in_background(namespace, &format!("while sleep 2; do {send}; done"));
    namespace.until_plain_status_shows("max_allowed_packet");
}

#[test]
fn redis_in_protected_mode_gets_its_clients_back() {
    let namespace = &start(&Single::REDIS, "redis-protected");
    let protect = ["redis-cli", "CONFIG", "SET", "protected-mode", "yes"];
    namespace.exec("db-0", &protect).ok();
    namespace.stateful(&["status", "--check"]).ok();

    let ping = namespace.exec("client", &["redis-cli", "-h", "db", "PING"]);
    assert!(ping.combined().contains("DENIED"), "{ping:?}");
    assert_eq!(namespace.follow("db", "protected mode").len(), 1);
    Single::REDIS.assert_serves(namespace, "");
}
