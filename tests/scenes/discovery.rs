//! The served kinds, as kubectl requests them before anything else (aggregated discovery).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::cluster::Kind;
use super::request::ApiRequest;

/// The kind of the response.
pub(crate) const KIND: &str = "APIGroupDiscoveryList";

const V2: &str = "apidiscovery.k8s.io/v2";

/// The only version that kubectl accepts before 1.30. It has the same fields.
const V2_BETA: &str = "apidiscovery.k8s.io/v2beta1";

/// The content type of a response, by which kubectl recognises its version.
pub(crate) fn content_type(response: &Value) -> &'static str {
    if response["apiVersion"] == V2 {
        "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
    } else {
        "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList"
    }
}

/// Returns the kinds of the core group (`/api`) or of all other groups (`/apis`), or the version;
/// `None` for another path.
pub(crate) fn discover(request: &ApiRequest) -> Option<Value> {
    let is_core = match request.path.as_str() {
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
    let api_version = if request.accept.contains(";v=v2;") {
        V2
    } else {
        V2_BETA
    };
    Some(json!({
        "kind": KIND,
        "apiVersion": api_version,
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
