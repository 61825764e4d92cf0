//! Which connection poolers belong to a database, and what a plan does with each.

use serde_json::json;

use crate::exec::{exits, prints};
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::report::{codes, finding};
use crate::scene::Scene;
use crate::tenant_secrets::add_pod;

/// PostgreSQL beside a pod of an application, whose sidecar has this answer.
pub(crate) fn with_sidecar(answer: String) -> Scene {
    let scene = postgres();
    let running = json!([{"name": "proxy", "ready": true, "state": {"running": {}}}]);
    scene.add(
        "pods",
        json!({
            "metadata": {"name": "web"},
            "status": {"phase": "Running", "containerStatuses": running},
            "spec": {
                "nodeName": "node-2",
                "containers": [{"name": "proxy", "image": "edoburu/pgbouncer:v1.24.1-p1"}],
            },
        }),
    );
    scene.exec(move |_, call| {
        if call.pod == "web" {
            prints(answer.clone())
        } else {
            postgres_answer(call, &[])
        }
    });
    scene
}

pub(crate) fn with_pool(host: &str, mode: &str) -> Scene {
    with_sidecar(format!(
        "== databases\nname\thost\tport\tpaused\n\
         shop\t{host}\t5432\t0\n== pool_mode\n\
         {mode}\tsession\tyes\n"
    ))
}

#[track_caller]
fn assert_plan(scene: &Scene, is_paused: bool, text: &str) {
    let plan = scene
        .run(&["promote", "db", "--to", "1", "--dry-run"])
        .expect_exit(0);
    assert!(
        plan.contains("pause PgBouncer in web") == is_paused && plan.contains(text),
        "{plan:?}"
    );
}

#[test]
fn a_pooler_is_found_by_where_it_connects() {
    for host in ["db-rw", "db-rw.shop.svc.cluster.local"] {
        assert_plan(&with_pool(host, "transaction"), true, "get no error");
    }
    for host in ["db-rw.billing.svc", "orders", "127.0.0.1"] {
        let scene = with_pool(host, "transaction");
        assert_plan(&scene, false, "switchover from db-0 to db-1");
        assert_eq!(scene.status("db")["head"]["poolers"], json!(null));
    }
}

#[test]
fn the_plan_says_why_a_pooler_is_not_paused() {
    assert_plan(
        &with_pool("db-rw", "session"),
        false,
        "is not paused, because it pools by session",
    );
    let refused =
        "== refusal\nits container has no psql\n== databases\nname\thost\tport\nshop\tdb-rw\t\n";
    assert_plan(
        &with_sidecar(refused.to_owned()),
        false,
        "because \"its container has no psql\": open transactions fail",
    );
}

#[test]
fn a_pooler_that_connects_to_the_name_of_the_primary_keeps_that() {
    assert_plan(
        &with_pool("db-0.db", "transaction"),
        true,
        "because PgBouncer in web connects to db-0 by its name",
    );
}

#[test]
fn a_snapshot_keeps_the_pooler() {
    let scene = with_pool("db-1.db", "transaction");
    assert_eq!(
        finding(&scene.status("db"), "pooler-misrouted")["subject"],
        "pod/web"
    );
    let offline = scene
        .shell("kubectl-stateful report db -n shop | kubectl-stateful status db --from -")
        .expect_exit(0);
    assert!(
        offline.contains("PgBouncer in web -> db-1") && offline.contains("connects only to db-1"),
        "{offline:?}"
    );
}

#[test]
fn a_database_is_not_healthy_if_no_write_passes_pgpool() {
    let codes_with = |answer: fn() -> Option<crate::exec::Answer>| {
        let scene = postgres();
        let labels = json!({"app": "pgpool", "release": "db"});
        add_pod(&scene, "pool", "pgpool:4", "10.8.0.1", &labels);
        scene.add(
            "services",
            json!({
                "metadata": {"name": "db-pgpool"},
                "spec": {"selector": labels},
            }),
        );
        scene.exec(move |_, call| {
            if call.args() == ["db-pgpool"] {
                answer()
            } else {
                postgres_answer(call, &[])
            }
        });
        let report = scene.status("db");
        let is_reported = codes(&report).contains(&"pooler-misrouted");
        assert_eq!(
            report
                .to_string()
                .contains("kubectl delete pods -l app=pgpool,release=db -n "),
            is_reported
        );
        is_reported
    };
    assert!(codes_with(|| prints("t")));
    assert!(codes_with(|| exits(
        2,
        "psql: error: connection to server at \"db-pgpool\" failed: timeout expired"
    )));
    assert!(!codes_with(|| prints("f")));
    assert!(!codes_with(|| exits(
        2,
        "FATAL:  password authentication failed for user \"postgres\""
    )));
}

#[test]
fn a_fallback_without_clients_is_paused_unless_that_would_pause_those_of_another_server() {
    let with_fallback = |others: &str| {
        with_sidecar(format!(
            "== databases\nname\thost\tport\n\
             {others}== pool_mode\ntransaction\n\
             == fallback\nname\thost\n\
             *\tdb-rw\n"
        ))
    };
    assert_plan(&with_fallback(""), true, "get no error");
    assert_plan(
        &with_fallback("orders\torders\t5432\n"),
        false,
        "has other clients too",
    );
}

#[test]
fn the_database_name_of_a_client_neither_chooses_a_host_nor_blocks_a_switchover() {
    let scene = with_sidecar(
        "== databases\nname\thost\tport\n\
         orders\tdb-rw\t5432\nx\tdb-0.evil\t5432\tdb-rw\t5432\n\
         an evil name\tdb-rw\t5432\n\
         other\telsewhere\t5432\n== pool_mode\n\
         transaction\n== fallback\n\
         name\thost\n*\tdb-rw\n"
            .to_owned(),
    );
    let plan = scene.plan(&["promote", "db", "--to", "1"]).to_string();
    assert!(
        plan.contains("\"orders\"") && !plan.contains("evil"),
        "{plan}"
    );
}
