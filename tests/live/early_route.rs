//! Clients write to a restarted primary before its readiness probe has begun.

use crate::exchange::{install, mariadb, postgres, redis};
use crate::support::{
    Database, Dialect, Engine, Job, MARIADB, Namespace, Node, Oracle, POSTGRES, READY, REDIS,
    Running, Single, edited, proves, with_archive,
};

/// The progress of a run whose route is open.
const IS_OPEN: &str = "writes work; the probe of";

/// Delays the probes, and adds the Service `SET-primary`.
pub(crate) fn with_slow_probe(manifest: &str, set: &str, port: u16, seconds: u32) -> String {
    let delayed = format!("Probe:\n          initialDelaySeconds: {seconds}");
    let manifest = edited(manifest, &[("Probe:", &delayed)]);
    format!(
        "{manifest}---
apiVersion: v1
kind: Service
metadata: {{name: {set}-primary}}
spec: {{selector: {{statefulset.kubernetes.io/pod-name: {set}-0}}, ports: [{{port: {port}}}]}}
"
    )
}

#[track_caller]
fn assert_unpublished(namespace: &Namespace, service: &str) {
    let fields = "{.spec}{.metadata.annotations}";
    let service = namespace.field(&format!("service/{service}"), fields);
    assert!(!service.contains("publish"), "{service}");
}

/// Starts a job, and proves that the application writes while the primary is not ready.
#[track_caller]
fn begin_until_open(db: &Database, oracle: &Oracle<'_>, line: &str) -> Running {
    let words: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
    let running = Running::begin_until(&db.namespace, &words, IS_OPEN);
    oracle.sh(r#"wait_until has_written_since "${EPOCHREALTIME/./}""#);
    let ready = db.namespace.field(&format!("pod/{}", db.pod(0)), READY);
    assert_eq!(ready, "False", "{line}");
    running
}

#[track_caller]
fn finish(namespace: &Namespace, running: Running) -> String {
    let done = running.end();
    assert_eq!(done.code, 0, "{done:?}");
    namespace.record(&done.stderr);
    done.stderr
}

fn exchange_restart_and_fail_over(engine: Engine, dialect: Dialect, manifest: &str, port: u16) {
    let set = engine.set;
    let db = install(engine, "route", &with_slow_probe(manifest, set, port, 40));
    let namespace = &db.namespace;
    let service = format!("{set}-primary");
    let oracle = Oracle::begin(namespace, dialect, &service);

    for line in [format!("promote {set} --to 1"), format!("restart {set}-0")] {
        let output = finish(namespace, begin_until_open(&db, &oracle, &line));
        proves(
            output
                .lines()
                .find(|line| line.contains("paused for"))
                .unwrap_or(&line),
        );
        db.assert_healthy(&line);
        oracle.assert_announced(Job::Planned, &line);
    }

    db.damage(&db.pod(0));
    let failover = format!("{} --accept-loss any", db.suggested("--failover"));
    let output = finish(namespace, begin_until_open(&db, &oracle, &failover));
    db.rebuild_as_printed(&output);
    db.assert_healthy("a failover");
    assert_unpublished(namespace, &service);
}

#[test]
fn postgres_serves_before_it_is_ready() {
    let manifest = with_archive(&postgres("local-path"));
    exchange_restart_and_fail_over(POSTGRES, Dialect::POSTGRES, &manifest, 5432);
}

#[test]
fn mariadb_serves_before_it_is_ready() {
    exchange_restart_and_fail_over(MARIADB, Dialect::MYSQL, &mariadb(), 3306);
}

#[test]
fn redis_serves_before_it_is_ready() {
    exchange_restart_and_fail_over(REDIS, Dialect::REDIS, &redis("local-path"), 6379);
}

#[test]
fn an_only_member_serves_early_after_a_killed_restart_and_a_migration() {
    let namespace = &Namespace::new("route-alone");
    let database = Single::POSTGRES;
    let delayed = (
        "readinessProbe: {",
        "readinessProbe: {initialDelaySeconds: 40, ",
    );
    database.start(namespace, &edited(&database.manifest(), &[delayed]));
    let node = Node::new(&namespace.field("pod/db-0", "{.spec.nodeName}"));
    let _uncordoned = node.uncordoned_at_end();

    for verb in ["restart", "migrate"] {
        let words = [verb, "db-0", "--allow=downtime", "--yes"];
        drop(Running::begin_until(namespace, &words, IS_OPEN));
        database.assert_serves(namespace, Single::PASSWORD);
        assert_eq!(namespace.field("pod/db-0", READY), "False", "{verb}");

        namespace.job("resume db");
        assert_unpublished(namespace, "db");
    }
}
