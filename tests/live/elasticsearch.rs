//! Elasticsearch itself. `draining.rs` has the same scenario for OpenSearch.

use serde_json::json;

use crate::draining::{data_nodes_are_migrated_and_removed, masters_and_data_nodes_are_removed};
use crate::support::{Namespace, edited, load_image, workload};

/// A bootstrap check requires equal sizes.
const HEAP: &str = "-Xms320m -Xmx320m";

/// The workload of OpenSearch, in the terms of Elasticsearch.
fn manifest() -> String {
    load_image("elasticsearch:8");
    let changes = [
        ("opensearchproject/opensearch:2", "library/elasticsearch:8"),
        ("opensearch", "elasticsearch"),
        ("OPENSEARCH_JAVA_OPTS", "ES_JAVA_OPTS"),
        ("-Xms256m -Xmx320m", HEAP),
        ("cluster_manager", "master"),
    ];
    edited(&workload("opensearch"), &changes)
}

/// A Deployment of one node without a volume.
fn deployment(component: &str, roles: &str) -> String {
    let name = format!("os-{component}");
    let labels = json!({
        "app.kubernetes.io/instance": "os",
        "app.kubernetes.io/name": "elasticsearch",
        "app.kubernetes.io/component": component,
    });
    let options = format!("{HEAP} -XX:TieredStopAtLevel=1");
    let variables = [
        ("node.name", name.as_str()),
        ("node.roles", roles),
        ("cluster.name", "shop"),
        ("cluster.initial_master_nodes", "os-master"),
        ("network.host", "0.0.0.0"),
        ("discovery.seed_hosts", "os-master"),
        ("ES_JAVA_OPTS", options.as_str()),
    ];
    let container = json!({
        "name": "elasticsearch",
        "image": "docker.io/library/elasticsearch:8",
        "env": variables.map(|(name, value)| json!({"name": name, "value": value})),
    });
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        },
    });
    deployment.to_string()
}

#[test]
fn shards_and_votes_move_before_a_node_is_removed() {
    masters_and_data_nodes_are_removed(&Namespace::new("opensearch"), &manifest());
}

#[test]
fn masters_and_clients_may_be_deployments() {
    let namespace = &Namespace::new("opensearch");
    let manifest = manifest();
    let without_masters: Vec<&str> = manifest
        .split("---\n")
        .filter(|document| !document.contains("serviceName: os-master"))
        .collect();
    namespace.apply(&deployment("master", "[master]"));
    namespace.apply(&deployment("client", "[]"));
    namespace.start(&without_masters.join("---\n"), "os-data", 3);

    data_nodes_are_migrated_and_removed(namespace, 3);
    let screen = namespace.screen("os-data");
    assert!(screen.contains("elected master os-master"), "{screen}");
}
