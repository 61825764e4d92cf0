//! The served kinds, as kubectl requests them before anything else (aggregated discovery).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::cluster::Kind;

/// The kind of the response.
pub(crate) const KIND: &str = "APIGroupDiscoveryList";

/// The content type of the response.
pub(crate) const CONTENT_TYPE: &str =
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/// Returns the kinds of the core group (`/api`) or of all other groups (`/apis`), or the version;
/// `None` for another path.
pub(crate) fn discover(path: &str) -> Option<Value> {
    let is_core = match path {
        "/api" => true,
        "/apis" => false,
        // Some versions of kubectl compare it with their own.
        "/version" => return Some(json!({"major": "1", "minor": "36", "gitVersion": "v1.36.0"})),
        _ => return None,
    };
    let mut groups: BTreeMap<_, Vec<Value>> = BTreeMap::new();
    for kind in Kind::all() {
        let (group, _) = kind.group_and_version();
        if group.is_empty() == is_core {
            groups
                .entry(kind.group_and_version())
                .or_default()
                .push(resource(kind));
        }
    }
    let group = |((name, version), resources): ((&str, &str), Vec<Value>)| {
        let version = json!({"version": version, "freshness": "Current", "resources": resources});
        json!({"metadata": {"name": name}, "versions": [version]})
    };
    let items: Vec<Value> = groups.into_iter().map(group).collect();
    Some(json!({
        "kind": KIND,
        "apiVersion": "apidiscovery.k8s.io/v2",
        "metadata": {},
        "items": items,
    }))
}

fn resource(kind: &Kind) -> Value {
    let (group, version) = kind.group_and_version();
    json!({
        "resource": kind.resource,
        "responseKind": {"group": group, "version": version, "kind": kind.name},
        "scope": if kind.is_namespaced { "Namespaced" } else { "Cluster" },
        "singularResource": kind.name.to_lowercase(),
        "shortNames": [kind.short],
        "verbs": ["create", "delete", "get", "list", "patch"],
    })
}
