//! Switchovers and restarts behind PgBouncer: no transaction fails, and a pause ends by itself.

use std::time::{Duration, Instant};

use crate::support::{
    BackgroundLoops, Database, Namespace, POSTGRES, TEAM_LABEL, codes, eventually, finding,
    load_image, proves, short, workload,
};

/// One transaction of a client. It has no retries.
const TRANSACTION: &str = r"INSERT INTO pooled VALUES (1);\n\\sleep 100 ms\n";

/// Starts the poolers with these changes of their manifest, and a pod for clients.
fn start_pooler(namespace: &Namespace, changes: &[(&str, &str)]) {
    load_image("pgbouncer:1");
    namespace.apply(
        &changes
            .iter()
            .fold(workload("pgbouncer"), |manifest, (from, to)| {
                manifest.replace(from, to)
            }),
    );
    namespace
        .kubectl(&["rollout", "status", "deployment/pool"])
        .ok();
    start_clients(namespace, "pool");
}

/// Starts the pod for the clients of the pooler behind a Service.
fn start_clients(namespace: &Namespace, service: &str) {
    let host = format!("--env=PGHOST={service}");
    let variables = [
        &host,
        "--env=PGPORT=6432",
        "--env=PGUSER=postgres",
        "--env=PGPASSWORD=not-a-secret",
    ];
    let run = [
        "run",
        "app",
        "--labels",
        TEAM_LABEL,
        "--image=docker.io/library/postgres:17",
    ];
    namespace
        .kubectl(
            &[
                &run[..],
                &variables,
                &["--command", "--", "sleep", "infinity"],
            ]
            .concat(),
        )
        .ok();
    namespace
        .kubectl(&["wait", "pod/app", "--for=condition=Ready"])
        .ok();
    eventually("a write through the pooler", || {
        let created = namespace.exec("app", &["psql", "-c", "CREATE TABLE pooled (n int)"]);
        if created.code == 0 {
            Ok(())
        } else {
            Err(created.combined())
        }
    });
}

fn sh(namespace: &Namespace, script: &str) -> String {
    namespace.exec("app", &["bash", "-c", script]).ok()
}

/// Runs a change under 20 clients, and proves that none of their transactions has failed or is
/// lost.
#[track_caller]
fn without_an_error(namespace: &Namespace, change: impl FnOnce() -> String) {
    let clients = BackgroundLoops {
        namespace,
        pod: "app",
        container: "app",
    };
    sh(
        namespace,
        &format!(
            "cd /tmp; rm -f pgbench_log* errors; printf '{TRANSACTION}' >transaction; psql -qc \
             'TRUNCATE pooled'"
        ),
    );
    clients.begin(
        "(cd /tmp; pgbench -n -c 20 -T 4 -f transaction -l >/dev/null 2>>errors || echo failed \
         >>errors)",
    );
    sh(
        namespace,
        "until compgen -G '/tmp/pgbench_log*'; do sleep 0.1; done",
    );
    let done = change();
    clients.end();
    assert_eq!(sh(namespace, "cat /tmp/errors"), "", "{done}");
    let acknowledged = sh(namespace, "cat /tmp/pgbench_log* | wc -l");
    assert_eq!(
        sh(namespace, "psql -XAtc 'SELECT count(*) FROM pooled'"),
        acknowledged
    );
    let longest = sh(
        namespace,
        "cat /tmp/pgbench_log* | cut -d ' ' -f 3 | sort -n | tail -n 1",
    );
    let longest = Duration::from_micros(longest.trim().parse().expect("a latency"));
    proves(format!(
        "0 of {} transactions failed, the longest took {longest:.1?}: {}",
        acknowledged.trim(),
        done.trim()
    ));
}

fn poolers(namespace: &Namespace) -> Vec<String> {
    let addresses = namespace
        .kubectl(&[
            "get",
            "pods",
            "-l",
            "app=pool",
            "-o",
            "jsonpath={.items[*].status.podIP}",
        ])
        .ok();
    addresses.split(' ').map(str::to_owned).collect()
}

fn console(namespace: &Namespace, address: &str, statement: &str) -> String {
    sh(
        namespace,
        &format!("psql -XAt -h {address} -d pgbouncer -c '{statement}'"),
    )
}

/// Proves that the poolers are as they were before.
#[track_caller]
fn assert_restored(namespace: &Namespace) {
    for address in poolers(namespace) {
        assert!(console(namespace, &address, "SHOW CONFIG").contains("server_login_retry|15|"));
    }
    let report = namespace.report("db", &[]);
    assert!(
        !codes(&report).contains(&"pooler-paused"),
        "{}",
        short(&report)
    );
}

#[test]
fn no_transaction_fails_in_switchovers_and_a_restart() {
    let db = Database::start(POSTGRES, "pooled");
    let namespace = &db.namespace;
    start_pooler(namespace, &[]);
    assert!(namespace.screen("db").contains("-> service/db-rw -> db-0"));
    for line in [
        "promote SET --to 1",
        "promote SET --to 0 --wait-for-restart always",
        "restart SET",
    ] {
        without_an_error(namespace, || db.run(line).stdout);
    }
    assert_restored(namespace);

    // An open transaction delays the switchover, but does not prevent it.
    sh(
        namespace,
        "exec >/dev/null 2>&1; (echo 'BEGIN; INSERT INTO pooled VALUES (2);'; sleep 600) | psql &",
    );
    db.run("promote SET --to 2");
    assert_eq!(
        sh(
            namespace,
            "psql -XAtc 'SELECT count(*) FROM pooled WHERE n = 2'"
        )
        .trim(),
        "0"
    );
    db.assert_healthy("a switchover beside an open transaction");

    let address = poolers(namespace).remove(0);
    console(namespace, &address, "PAUSE postgres");
    assert_eq!(
        finding(&db.report(), "pooler-paused")["severity"],
        "critical"
    );
    console(namespace, &address, "RESUME postgres");
    assert_restored(namespace);
    proves("a pause of somebody else is reported");
}

#[test]
fn a_pause_ends_by_itself_and_with_resume_or_undo() {
    let db = Database::start(POSTGRES, "pause");
    let namespace = &db.namespace;
    start_pooler(namespace, &[]);
    let write_everywhere = || {
        for address in poolers(namespace) {
            sh(
                namespace,
                &format!("timeout 40 psql -h {address} -c 'INSERT INTO pooled VALUES (1)'"),
            );
        }
    };

    db.kill_at("promote SET --to 1", "resume PgBouncer");
    let killed = Instant::now();
    write_everywhere();
    proves(format!(
        "clients waited {:.0?} after the plugin was killed",
        killed.elapsed()
    ));
    db.run("resume SET");
    assert_restored(namespace);

    db.kill_at(
        "promote SET --to 2 --wait-for-restart always",
        "point service",
    );
    db.run("undo SET");
    assert_restored(namespace);
    write_everywhere();
    assert_eq!(db.assert_healthy("an undo during the pause"), "db-1");

    db.kill_at_every_step("promote SET --to 0");
    assert_restored(namespace);
    write_everywhere();
    assert_eq!(db.assert_healthy("killed at every step"), "db-0");
}

#[test]
fn no_transaction_fails_in_an_exchange_or_the_restart_of_a_primary_in_place() {
    let namespace = Namespace::new("pooled-exchange");
    namespace.start(&crate::exchange::postgres("local-path"), "db", 3);
    // The socket is the only way to the admin console.
    start_pooler(
        &namespace,
        &[
            ("db-rw", "db-0.db"),
            ("unix_socket_dir =", "unix_socket_dir = /dev/shm"),
            ("admin_users", "stats_users"),
        ],
    );
    without_an_error(&namespace, || {
        namespace
            .changes(&["promote", "db", "--to", "1", "--yes"])
            .stdout
    });
    without_an_error(&namespace, || {
        namespace.changes(&["restart", "db-0", "--yes"]).stdout
    });
}

#[test]
fn no_transaction_fails_in_the_restart_or_migration_of_an_only_member() {
    let namespace = Namespace::new("pooled-alone");
    namespace.apply(
        "{apiVersion: v1, kind: Service, metadata: {name: db-rw}, spec: {selector: {app: db}, \
         ports: [{port: 5432}]}}",
    );
    namespace.start(&workload("postgres-alone"), "db", 1);
    start_pooler(&namespace, &[]);
    without_an_error(&namespace, || {
        namespace.changes(&["restart", "db", "--yes"]).stdout
    });
    without_an_error(&namespace, || {
        namespace.changes(&["migrate", "db-0", "--yes"]).stdout
    });
    assert_restored(&namespace);
}

#[test]
fn no_transaction_fails_in_a_switchover_of_patroni() {
    let namespace = Namespace::new("pooled-patroni");
    namespace.start(&workload("patroni"), "pat", 3);
    // As in charts, the first user is an admin that the server does not have.
    let users = ("txt: |\n", "txt: |\n    \"console\" \"other\"\n");
    start_pooler(
        &namespace,
        &[
            ("db-rw", "pat"),
            ("admin_users = postgres", "admin_users = console"),
            users,
        ],
    );
    for _ in 0..2 {
        without_an_error(&namespace, || {
            namespace.changes(&["promote", "pat", "--yes"]).stdout
        });
    }
    assert!(
        !namespace
            .kubectl(&["logs", "statefulset/pat", "--all-pods"])
            .ok()
            .contains("user \"console\"")
    );
}

#[test]
fn a_fallback_pauses_the_first_client_of_a_database() {
    let db = Database::start(POSTGRES, "fallback");
    let namespace = &db.namespace;
    start_pooler(namespace, &[("postgres = host", "* = host")]);
    sh(namespace, "psql -c 'CREATE DATABASE unused'");
    without_an_error(namespace, || db.run("promote SET --to 1").stdout);

    db.kill_at(
        "promote SET --to 2 --wait-for-restart always",
        "point service",
    );
    assert_eq!(
        sh(
            namespace,
            "timeout 3 psql -d unused -c 'SELECT 1' >/dev/null 2>&1; echo $?"
        )
        .trim(),
        "124"
    );
    db.run("resume SET");
    sh(namespace, "psql -d unused -c 'CREATE TABLE written ()'");
    assert_restored(namespace);
    proves("the first client of a database waited for the switchover");
}

#[test]
fn a_sidecar_disconnects_its_clients_from_the_old_primary() {
    load_image("pgbouncer:1");
    // db-0 has a pool with a name, the others only the fallback.
    let sidecar = r#"      - name: pool
        image: docker.io/local/pgbouncer:1
        imagePullPolicy: IfNotPresent
        command: [bash, -c]
        args:
        - |
          if [ $HOSTNAME = db-0 ]; then name=postgres; else name='*'; fi
          sed "s/postgres = host=db-rw/$name = host=127.0.0.1/" /etc/pgbouncer/pgbouncer.ini \
            >/tmp/pgbouncer.ini
          exec pgbouncer /tmp/pgbouncer.ini
        volumeMounts: [{name: pool, mountPath: /etc/pgbouncer}]
      volumes:
      - {name: pool, secret: {secretName: pool}}
"#;
    let db = Database::install(POSTGRES, "sidecar", |namespace| {
        namespace.apply(
            workload("pgbouncer")
                .split("---")
                .next()
                .expect("the Secret"),
        );
        let manifest =
            workload("postgres").replace("port: 5432}]", "port: 5432}, {name: pool, port: 6432}]");
        namespace.apply(&manifest.replace("      volumes:\n", sidecar));
    });
    let namespace = &db.namespace;
    start_clients(namespace, "db-rw");
    for (from, to) in [(0, 1), (1, 0)] {
        // An idle session, which has no connection to the server that its shutdown could end.
        let session = "echo 'SELECT 1;'; until [ -e switched ]; do sleep 0.1; done; echo 'INSERT \
                       INTO pooled VALUES (1);'";
        sh(
            namespace,
            &format!(
                "cd /tmp; rm -f switched ended; exec >session 2>&1; (({session}) | psql; touch \
                 ended) &"
            ),
        );
        sh(
            namespace,
            "until grep -q row /tmp/session; do sleep 0.1; done",
        );
        db.run(&format!("promote SET --to {to}"));
        let seen = sh(
            namespace,
            "cd /tmp; touch switched; until [ -e ended ]; do sleep 0.1; done; cat session",
        );
        assert!(
            seen.contains("connection to server was lost") && !seen.contains("read-only"),
            "{seen}"
        );
        sh(
            namespace,
            "timeout 20 psql -c 'INSERT INTO pooled VALUES (1)'",
        );
        let of_old = sh(
            namespace,
            &format!("timeout 20 psql -h db-{from}.db -Atc 'SELECT pg_is_in_recovery()'"),
        );
        assert_eq!(of_old.trim(), "t");
        proves(format!(
            "the sidecar of db-{from} disconnected an idle client, and serves new ones"
        ));
    }
}
