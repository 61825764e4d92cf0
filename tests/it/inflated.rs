//! Small inputs that ask for much work, and objects of one tenant that could hide those of others.

use serde_json::{Value, json};

use crate::support::program::{Home, Outcome};
use crate::support::server::{Reply, Server, sets};

fn set(namespace: &str, name: &str, replicas: i32) -> Value {
    let container = json!({"name": "pg", "image": "postgres:17"});
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name, "namespace": namespace, "uid": name},
        "spec": {"replicas": replicas, "template": {"spec": {"containers": [container]}}},
    })
}

fn status_of(content: &str) -> Outcome {
    let home = Home::new();
    home.file("dump", content);
    home.run(&["status", "-A", "--from", "dump"])
}

/// The list of all namespaces, which must show the database of another tenant.
#[track_caller]
fn beside_another_tenant(mut items: Vec<Value>) -> Outcome {
    items.push(set("other", "books", 100));
    let outcome = status_of(&json!({"items": items}).to_string());
    assert!(
        outcome.code() == Some(0) && outcome.stdout().contains("books"),
        "{}",
        outcome.screen()
    );
    outcome
}

fn in_database(mut set: Value, database: &str) -> Value {
    set["metadata"]["annotations"] = json!({"kubectl-stateful.io/database": database});
    set
}

#[test]
fn oversized_databases_are_named_and_left_out_as_a_whole() {
    let with_templates = |replicas, templates| {
        let mut set = set("tenant", "odd", replicas);
        set["spec"]["volumeClaimTemplates"] =
            vec![json!({"metadata": {"name": "data"}}); templates].into();
        vec![set]
    };
    let part = |number: u32, replicas| {
        in_database(set("tenant", &format!("odd{number}"), replicas), "odd")
    };
    for (items, reason) in [
        (vec![set("tenant", "odd", i32::MAX)], "2147483647 replicas"),
        (vec![part(0, 1), part(1, 65_535)], "65536 replicas"),
        (with_templates(1, 101), "101 PVCs per member"),
        (with_templates(100, 99), "10000 pods and PVCs"),
        (
            (0..101).map(|number| part(number, 0)).collect(),
            "101 StatefulSets",
        ),
    ] {
        let outcome = beside_another_tenant(items);
        assert!(
            outcome.stderr().contains(reason) && !outcome.stdout().contains("odd"),
            "{}",
            outcome.screen()
        );
    }
}

#[test]
fn the_databases_of_a_namespace_share_one_limit() {
    let items = (0..60).map(|number| set("a-tenant", &format!("odd{number}"), 100));
    let outcome = beside_another_tenant(items.collect());
    assert_eq!(outcome.stderr().matches("is not examined").count(), 10);
}

#[test]
fn high_ordinals_and_long_annotations_do_not_widen_the_list() {
    let long = "x".repeat(100_000);
    let mut items = ["odd-a", "odd-b"].map(|name| in_database(set("tenant", name, 3), &long));
    items[0]["spec"]["ordinals"] = json!({"start": i32::MAX});
    let list = beside_another_tenant(items.into()).stdout();
    assert!(list.contains("odd") && list.len() < 1000, "{list:.1000}");
}

#[test]
fn json_is_limited_by_the_memory_that_it_holds_at_once() {
    let half = format!("[{}0]", "{},".repeat(400_000));
    let set = set("shop", "db", 1);
    let item = format!(r#"{{"kind":"Other","a":{half}}}"#);
    let one_by_one = status_of(&format!(r#"{{"items":[{item},{item},{set}]}}"#));
    assert_eq!(one_by_one.code(), Some(0), "{}", one_by_one.screen());

    for held in [
        format!(r#"{{"a":{half},"items":[{set}],"b":{half}}}"#),
        // Items without a kind wait for that of their list.
        format!(r#"{{"items":[{half},{set},{half}]}}"#),
    ] {
        let error = status_of(&held).stderr();
        assert!(error.contains("an object that is too large"), "{error}");
    }
}

const YAML_SET: &str = "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\n";

#[test]
fn aliases_cannot_multiply_a_long_string() {
    let long = "x".repeat(10_000);
    let with_aliases = |number| {
        let aliases = "*a, ".repeat(number);
        status_of(&format!("{YAML_SET}a: &a {long}\nb: [{aliases}0]\n"))
    };
    assert_eq!(with_aliases(3).code(), Some(0));
    let error = with_aliases(1000).stderr();
    assert!(error.contains("too many values, aliases"), "{error}");
}

#[test]
fn deep_nesting_is_an_error_and_no_crash() {
    for deep in [
        format!("{YAML_SET}a:\n{}x\n", "- ".repeat(20_000)),
        format!("{YAML_SET}a: {}", "[".repeat(50_000)),
        format!(r#"{{"items":{}"#, "[".repeat(50_000)),
    ] {
        assert_eq!(status_of(&deep).code(), Some(7));
    }
}

#[test]
fn a_long_yaml_list_loses_no_item_between_its_parts() {
    let item = |name: &str, bytes| {
        let fields = YAML_SET.replace("db", name).replace('\n', "\n  ");
        format!("- {fields}a: {}\n", "x".repeat(bytes))
    };
    let items = [item("first", 5 << 20), item("second", 1), item("third", 1)].concat();
    let outcome = status_of(&format!("apiVersion: v1\nitems:\n{items}kind: List\n"));
    for name in ["first", "second", "third"] {
        assert!(outcome.stdout().contains(name), "{}", outcome.screen());
    }
}

#[test]
fn a_string_that_is_not_utf8_leaves_no_list_incomplete() {
    // An envelope with a list of one item, whose metadata has the byte 0xff as a string.
    const INVALID: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 13\r\n\
                            connection: close\r\n\r\n\
                            k8s\0\x12\x07\x12\x05\x0a\x03\x0a\x01\xff";
    let server = Server::start(|request| {
        if !request.path.contains("/statefulsets") {
            Reply::json(sets(&[]))
        } else if request.headers.iter().any(|line| line.contains("protobuf")) {
            Reply::Bytes(INVALID)
        } else {
            Reply::json(sets(&["books"]))
        }
    });
    let outcome = Home::at(&server.url()).run(&["status", "-A"]);
    assert!(
        outcome.stdout().contains("books") && !outcome.stderr().contains("invalid object"),
        "{}",
        outcome.screen()
    );
}

/// The only pod of a StatefulSet.
fn running_pod(set: &Value) -> Value {
    let name = set["metadata"]["name"].as_str().unwrap();
    let owner = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": name,
        "uid": name,
        "controller": true,
    });
    json!({
        "metadata": {
            "name": format!("{name}-0"),
            "namespace": set["metadata"]["namespace"],
            "uid": format!("{name}-0"),
            "ownerReferences": [owner],
        },
        "spec": set["spec"]["template"]["spec"],
        "status": {
            "phase": "Running",
            "containerStatuses": [{"name": "pg", "ready": true, "state": {"running": {}}}],
        },
    })
}

#[test]
fn members_that_hang_do_not_keep_another_namespace_from_being_queried() {
    let mut items: Vec<_> = (0..100)
        .map(|number| set("a-tenant", &format!("odd{number}"), 1))
        .collect();
    items.push(set("other", "books", 1));
    let pods: Vec<_> = items.iter().map(running_pod).collect();
    let server = Server::start(
        move |request| match request.path.split('?').next().unwrap() {
            path if path.ends_with("/exec") => Reply::Hang,
            "/apis/apps/v1/statefulsets" => Reply::json(json!({"items": items}).to_string()),
            "/api/v1/pods" => Reply::json(json!({"items": pods}).to_string()),
            _ => Reply::json(sets(&[])),
        },
    );
    // A report reads no log files, so each exec is a probe.
    Home::at(&server.url()).run(&["report", "-A", "--probe-timeout", "1s"]);

    let mut probes = server.requests();
    probes.retain(|request| request.path.contains("/exec"));
    assert!(probes.len() < 100, "no query was skipped");
    assert!(probes.iter().any(|probe| probe.path.contains("/books-0/")));
}
