//! The life of an installation: its ordinary jobs in a row, as typed, without a needless override
//! or a false warning. After each job, a client that knows only the Service must find all its rows.

use std::cell::Cell;

use crate::support::{Namespace, codes, edited, eventually, finding, proves, short, workload};

/// Each has its own connection, so that a Service with a replica behind it fails one of them.
const WRITES_PER_JOB: usize = 8;

/// A PostgreSQL whose superuser is `shop`.
struct Installation {
    namespace: Namespace,
    /// The name of the database, and of the Service of its clients.
    name: &'static str,
    /// The logical database of the application.
    database: &'static str,
    rows: Cell<usize>,
}

impl Installation {
    fn start(test: &str, manifest: &str, name: &'static str, database: &'static str) -> Self {
        let namespace = Namespace::new(test);
        namespace.start(manifest, name, 1);
        namespace.create_client(&format!("{name}-0"));
        let ready = ["wait", "pod/client", "--for=condition=Ready"];
        namespace.kubectl(&ready).ok();
        let installation = Self {
            namespace,
            name,
            database,
            rows: Cell::new(0),
        };
        installation.until_reachable();
        installation.query("CREATE TABLE written (n int)").unwrap();
        installation.write();
        installation
    }

    fn query(&self, statement: &str) -> Result<String, String> {
        let login = format!(
            "host={} dbname={} user=shop password=not-a-secret connect_timeout=5",
            self.name, self.database
        );
        let psql = ["psql", &login, "-Atc", statement];
        let result = self.namespace.exec("client", &psql);
        if result.code == 0 {
            Ok(result.stdout.trim().to_owned())
        } else {
            Err(result.stderr)
        }
    }

    /// The nodes learn a new endpoint a moment after the API server.
    fn until_reachable(&self) {
        eventually("a connection", || self.query("SELECT 1"));
    }

    #[track_caller]
    fn write(&self) {
        self.until_reachable();
        for _ in 0..WRITES_PER_JOB {
            self.query("INSERT INTO written VALUES (1)").unwrap();
        }
        self.rows.set(self.rows.get() + WRITES_PER_JOB);
        let found = self.query("SELECT count(*) FROM written").unwrap();
        assert_eq!(found, self.rows.get().to_string());
    }

    /// Runs a job, and returns its screen.
    #[track_caller]
    fn job(&self, line: &str) -> String {
        let result = self.namespace.try_job(line);
        assert_eq!(result.code, 0, "{}", result.combined());
        self.write();
        proves(line);
        result.combined()
    }

    #[track_caller]
    fn assert_healthy(&self) {
        let arguments = ["status", self.name, "--check"];
        let check = self.namespace.stateful(&arguments);
        assert_eq!(check.code, 0, "{}", check.combined());
    }

    #[track_caller]
    fn assert_exec_finds_the_rows(&self) {
        let count = [self.name, "--", "-Atc", "SELECT count(*) FROM written"];
        assert_eq!(self.namespace.console(&count), self.rows.get().to_string());
    }
}

#[test]
fn of_the_database_in_the_chart_of_an_application() {
    let manifest = workload("postgres-bundled");
    let db = Installation::start("life-bundled", &manifest, "db", "orders");
    db.assert_healthy();
    db.assert_exec_finds_the_rows();

    db.job("restart db");
    db.job("migrate db-0");
    db.namespace
        .kubectl(&["uncordon", "node-1", "node-2", "node-3"])
        .ok();
    db.job("resize db --size 2Gi");
    db.job("scale-up db --replicas 2");
    db.job("promote db --to db-1");
    db.job("promote db --to db-0");
    // The removal of the last replica is meant to need this word.
    db.job("scale-down db --replicas 1 --allow redundancy");

    let resized = edited(&manifest, &[("storage: 1Gi", "storage: 2Gi")]);
    db.namespace.apply(&resized);
    db.write();
    db.assert_healthy();
}

#[test]
fn of_a_pair_in_two_statefulsets() {
    let manifest = workload("postgres-pair")
        .replace("resources: {", "storageClassName: network, resources: {");
    let db = Installation::start("life-pair", &manifest, "main", "shop");
    db.namespace.wait_for_ready_pods("copy", 1);
    db.assert_exec_finds_the_rows();

    let resized = db.job("resize main --size 2Gi");
    let other = db.namespace.printed(&resized, "resize sts/copy");
    db.job(&other.expect("the command for the other StatefulSet"));
    let sizes = "{.items[*].spec.resources.requests.storage}";
    assert_eq!(db.namespace.field("pvc", sizes), "2Gi 2Gi");

    db.job("scale-up copy --replicas 2");
    db.job("scale-down copy --replicas 1 --delete-pvcs");

    // With a wrong port, the only replica is disconnected.
    let disconnect =
        "ALTER SYSTEM SET primary_conninfo = 'host=main port=1 user=shop password=not-a-secret'";
    for statement in [disconnect, "SELECT pg_reload_conf()"] {
        let psql = ["psql", "-U", "shop", "-c", statement];
        db.namespace.exec("copy-0", &psql).ok();
    }
    db.namespace.until_found("main", "replica-disconnected");
    db.job("rebuild copy-0");

    let nothing = db.job("cleanup main");
    let other = db.namespace.printed(&nothing, "cleanup sts/copy");
    let line = other.expect("the command for the other StatefulSet");
    let listed = db.namespace.try_job(&format!("{line} --dry-run"));
    assert!(listed.combined().contains("pv/"), "{listed:?}");
}

#[test]
fn of_an_only_member_that_lets_no_probe_in() {
    let manifest = workload("postgres-bundled");
    let db = Installation::start("life-unseen", &manifest, "db", "orders");
    let reject = r#"sed -i '1i local all all reject\nhost all all 127.0.0.1/32 reject' \
        "$PGDATA/pg_hba.conf" && kill -HUP 1"#;
    db.namespace.exec("db-0", &["sh", "-c", reject]).ok();
    db.namespace.until("db", "an unknown role", |report| {
        report["rows"][0]["role"]["value"].is_null()
    });

    db.job("restart db");
    db.job("migrate db-0");
    db.namespace
        .kubectl(&["uncordon", "node-1", "node-2", "node-3"])
        .ok();
}

/// The image declares a volume below the directory at which the PVC is mounted.
#[test]
fn of_a_database_whose_data_is_beside_its_pvc() {
    let mount = ("/postgresql/data}", "/postgresql}");
    let wrong = edited(&workload("postgres-bundled"), &[mount]);
    let db = Installation::start("life-beside", &wrong, "db", "orders");
    let report = db.namespace.report("db", &[]);
    let found = finding(&report, "data-without-pvc");
    assert_eq!(found["severity"], "critical", "{}", short(&report));

    for line in [
        "restart db",
        "migrate db-0",
        "debug db-0 --copy --yes -- true",
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let refused = db.namespace.stateful(&words);
        assert!(
            refused.code == 4 && refused.stderr.contains("not on a PVC"),
            "{refused:?}"
        );
    }
    db.write();
    proves("no command stops the server");

    let rescue = found["options"][0]["command"].as_str();
    db.namespace.type_line(rescue.expect("a command"));
    db.job("restart db");
    assert!(!codes(&db.namespace.report("db", &[])).contains(&"data-without-pvc"));
}
