//! `history`: the number of requests, and journals that cannot be read.

use kubectl_stateful::plan::FORMAT;

use crate::support::program::Home;
use crate::support::server::{Reply, Request, Server};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps?";

/// The `ConfigMap` with the journal of a run.
fn map(set: &str, id: &str) -> String {
    let plan = serde_json::json!({
        "format": FORMAT,
        "id": id,
        "madeAt": "2026-01-01T00:00:00Z",
        "goal": {"scaleDown": {"from": 3, "to": 2}},
        "workload": {"namespace": "shop", "name": set, "uid": format!("u-{set}")},
        "engine": "generic",
        "container": null,
        "maxLagBytes": 0,
        "notes": [],
        "phases": [],
    })
    .to_string();
    let entry = r#"{"at":"2026-01-01T00:00:00Z","author":"me@here pid 1","event":"finished"}"#;
    let data = serde_json::json!({"plan": plan, "entries": format!("{entry}\n")});
    let labels = serde_json::json!({"kubectl-stateful.io/set-uid": format!("u-{set}")});
    let name = format!("kubectl-stateful.{set}.{id}");
    serde_json::json!({"metadata": {"name": name, "uid": "m", "labels": labels}, "data": data})
        .to_string()
}

fn list(request: &Request) -> Reply {
    if request.path.starts_with(MAPS) {
        let maps = [
            map("cache", "20260101-000001-000"),
            map("db", "20260101-000002-000"),
            map("db", "20260101-000003-000"),
        ];
        return Reply::json(format!(
            r#"{{"kind":"ConfigMapList","items":[{}]}}"#,
            maps.join(",")
        ));
    }
    only_statefulsets(request)
}

fn only_statefulsets(request: &Request) -> Reply {
    if !request.path.contains("/statefulsets") {
        return Reply::Response(
            403,
            "application/json",
            r#"{"kind":"Status","message":"no"}"#.to_owned(),
        );
    }
    let sets = ["db", "cache"].map(|name| {
        serde_json::json!({
            "metadata": {"name": name, "namespace": "shop", "uid": format!("u-{name}")},
        })
    });
    Reply::json(serde_json::json!({"kind": "StatefulSetList", "items": sets}).to_string())
}

#[test]
fn all_runs_of_a_namespace_are_listed_with_a_fixed_number_of_requests() {
    let server = Server::start(list);
    let outcome = Home::at(&server.url()).run(&["history"]);
    insta::assert_snapshot!(outcome.screen(), @"
    exit code 0
    --- stdout
    statefulset/cache in shop
    RUN                   OPERATION           STEPS   BY        OUTCOME
    20260101-000001-000   scale-down 3 -> 2   0/0     me@here   done

    statefulset/db in shop
    RUN                   OPERATION           STEPS   BY        OUTCOME
    20260101-000003-000   scale-down 3 -> 2   0/0     me@here   done
    20260101-000002-000   scale-down 3 -> 2   0/0     me@here   done
    ");
    let requests: Vec<String> = server
        .requests()
        .iter()
        .map(|request| request.path.clone())
        .collect();
    // The StatefulSets, those that a resize has deleted, and the journals.
    assert_eq!(requests.len(), 3, "{requests:?}");
}

#[test]
fn unreadable_journals_in_the_cluster_are_a_warning_with_local_journals_and_otherwise_an_error() {
    let server = Server::start(only_statefulsets);
    let screen = Home::at(&server.url())
        .run(&["history", "--journal", "local"])
        .screen();
    insta::assert_snapshot!(screen, @"
    exit code 0
    --- stderr
    warning: only the journals on this machine were read: forbidden: list configmaps
    there are no runs in this namespace
    ");
    insta::assert_snapshot!(Home::at(&server.url()).run(&["history"]).screen(), @"
    exit code 7
    --- stderr
    error: forbidden: list configmaps
    hint: docs/rbac.md lists the permissions for this command; yours: `kubectl auth can-i --list`
    hint: or keep the journal only on this machine: --journal local
    ");
}

/// The journals of the namespace `other` cannot be listed, and `shop` has an unfinished run.
fn two_namespaces(request: &Request) -> Reply {
    if request.path.starts_with(MAPS) {
        let open = map("db", "20260101-000002-000").replace("finished", "opened");
        return Reply::json(format!(r#"{{"kind":"ConfigMapList","items":[{open}]}}"#));
    }
    if !request.path.contains("/statefulsets") {
        return only_statefulsets(request);
    }
    let sets = [("other", "app"), ("shop", "db")].map(|(namespace, name)| {
        serde_json::json!({
            "metadata": {"name": name, "namespace": namespace, "uid": format!("u-{name}")},
        })
    });
    Reply::json(serde_json::json!({"kind": "StatefulSetList", "items": sets}).to_string())
}

#[test]
fn journals_that_cannot_be_listed_hide_no_run_of_another_namespace() {
    let server = Server::start(two_namespaces);
    let home = Home::at(&server.url());
    let history = home.run(&["history", "-A"]).screen();
    assert!(
        history.contains("the runs in other are unknown"),
        "{history}"
    );
    assert!(history.contains("running or interrupted"), "{history}");
    let status = home.run(&["status", "-A", "-o", "json"]).screen();
    assert!(status.contains("journals unknown"), "{status}");
    assert!(status.contains("unfinished-run"), "{status}");
}
