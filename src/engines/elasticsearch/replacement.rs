//! Whether a node with an empty volume joins its cluster. The master then gives it shards.
//! <https://www.elastic.co/docs/deploy-manage/distributed-architecture/discovery-cluster-formation/modules-discovery-bootstrap-cluster>

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::topology::read_pods;
use crate::engine_api::{ProbeAnswers, Rebuild, RebuildRequest};

/// Response of `GET /_nodes/_local/settings`, with only the initial master nodes.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Bootstrap {
    nodes: BTreeMap<String, Value>,
}

impl Bootstrap {
    /// The most names in a list of initial master nodes, under either name of that setting. A
    /// variable gives the list as one text.
    fn initial_masters(&self) -> Option<usize> {
        let node = self.nodes.values().next()?;
        let settings = node.pointer("/settings/cluster").and_then(Value::as_object);
        let count = |list: &Value| {
            let entries = list
                .as_array()
                .map_or(std::slice::from_ref(list), Vec::as_slice);
            let names = entries.iter().filter_map(Value::as_str);
            names
                .flat_map(|text| text.split(','))
                .filter(|name| !name.trim().is_empty())
                .count()
        };
        let lists = settings.into_iter().flat_map(|all| all.values());
        Some(lists.map(count).max().unwrap_or(0))
    }
}

/// A new cluster needs a majority of the initial master nodes, so only a list of one lets a node
/// form it alone. The other nodes of its StatefulSet show that list.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let sizes: Vec<usize> = probed_pods
        .iter()
        .filter(|probed| request.workload.has_member(&probed.pod.meta.name))
        .filter_map(|probed| probed.server().filter(|node| node.master().is_some()))
        .filter_map(|node| node.bootstrap.value()?.initial_masters())
        .collect();
    if sizes.is_empty() {
        Rebuild::by_template(
            "may start a new cluster: the initial master nodes of its StatefulSet are unknown",
        )
    } else if sizes.contains(&1) {
        Rebuild::by_template("may start a new cluster: its initial master nodes have only one name")
    } else {
        Rebuild::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_initial_masters_are_counted_in_each_form() {
        for (settings, expected) in [
            (json!({}), 0),
            (json!({"initial_master_nodes": "es-0,"}), 1),
            (json!({"initial_master_nodes": "es-0,es-1, es-2,"}), 3),
            (json!({"initial_cluster_manager_nodes": ["a", "b"]}), 2),
        ] {
            let response = json!({"nodes": {"id": {"settings": {"cluster": settings}}}});
            let bootstrap: Bootstrap = serde_json::from_value(response).unwrap();
            assert_eq!(bootstrap.initial_masters(), Some(expected));
        }
    }
}
