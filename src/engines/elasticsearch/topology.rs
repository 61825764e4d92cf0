//! Combines the responses of all nodes: members, elected master, shards.

use std::collections::BTreeMap;

use super::node::{
    Coordination, Defaults, Disk, Explanation, Health, ListedNode, NodeResponse, Settings,
};
use super::removal::stores_data;
use super::shards::Shards;
use super::{findings, objections};
use crate::engine_api::answer::identifier;
use crate::engine_api::peers::unresponsive_peers;
use crate::engine_api::probed;
use crate::model::{
    ContainerSpec, Known, Member, Pod, ProbeOutput, Role, Sessions, Topology, Workload,
};
use crate::phrase::count;

/// A pod and the response of its node.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, NodeResponse>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, NodeResponse>;

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, NodeResponse::read)
}

impl ProbedPod<'_> {
    /// Name of the pod's node; the name of the pod when the node did not respond.
    pub(super) fn node_name(&self) -> &str {
        self.server
            .as_ref()
            .map_or(&self.pod.meta.name, |node| &node.root.name)
    }

    /// Whether the node responded and has no elected master.
    pub(super) fn has_no_master(&self) -> bool {
        let state = self
            .server
            .as_ref()
            .ok()
            .and_then(|node| node.state.value());
        state.is_some_and(|state| state.master_node.is_none())
    }
}

/// The cluster as a node with an elected master reports it. Each part can be unknown.
pub(super) struct ClusterView {
    /// ID of the elected master.
    pub(super) master: Known<String>,
    pub(super) nodes: Known<Vec<ListedNode>>,
    pub(super) health: Known<Health>,
    pub(super) shards: Known<Shards>,
    /// The minimum number of copies of the indices with `auto_expand_replicas`.
    pub(super) auto_expanded: BTreeMap<String, usize>,
    /// The voting configuration.
    pub(super) coordination: Known<Coordination>,
    /// Cluster settings that were set explicitly.
    pub(super) settings: Known<Settings>,
    /// Default values of the cluster settings.
    pub(super) defaults: Known<Defaults>,
    /// Disk usage of the nodes.
    pub(super) disks: Known<Vec<Disk>>,
    /// Why a shard stays on an excluded node.
    pub(super) explanation: Known<Explanation>,
}

impl ClusterView {
    /// Prefers the response of the elected master, then of any node that has one; for each part,
    /// the first node that has it.
    pub(super) fn of(probed_pods: &ProbedPods<'_>) -> Self {
        let mut nodes: Vec<&NodeResponse> = probed_pods
            .servers()
            .filter(|node| node.master().is_some())
            .collect();
        nodes.sort_by_key(|node| node.id() != node.master());
        let fallback_reason = probed_pods
            .first_error()
            .unwrap_or("no node has an elected master");
        let shards = |node: &&NodeResponse| match &node.shards {
            Known::Value(text) => Shards::read(text).map_or_else(Known::Unknown, Known::Value),
            Known::Unknown(why) => Known::unknown(why),
        };
        Self {
            master: first_known(&nodes, fallback_reason, |node| {
                Known::or_unknown(node.master().map(str::to_owned), fallback_reason)
            }),
            nodes: first_known(&nodes, fallback_reason, |node| node.nodes.clone()),
            health: first_known(&nodes, fallback_reason, |node| node.health.clone()),
            shards: first_known(&nodes, fallback_reason, shards),
            auto_expanded: nodes
                .first()
                .map_or_default(|node| node.auto_expanded_indices()),
            coordination: first_known(&nodes, fallback_reason, |node| {
                Known::or_unknown(
                    node.coordination().cloned(),
                    "the voting configuration was not returned",
                )
            }),
            settings: first_known(&nodes, fallback_reason, |node| node.settings.clone()),
            defaults: first_known(&nodes, fallback_reason, |node| node.defaults.clone()),
            disks: first_known(&nodes, fallback_reason, |node| node.disks.clone()),
            explanation: first_known(&nodes, fallback_reason, |node| node.explanation.clone()),
        }
    }

    pub(super) fn row(&self, name: &str) -> Option<&ListedNode> {
        self.nodes.value()?.iter().find(|row| row.name == name)
    }

    /// Whether a node is the elected master.
    fn is_master(&self, row: &ListedNode) -> bool {
        self.master.value().is_some_and(|master| *master == row.id)
    }
}

/// Returns the first known value, otherwise the first reason.
fn first_known<'n, T>(
    nodes: &[&'n NodeResponse],
    fallback_reason: &str,
    part: impl Fn(&&'n NodeResponse) -> Known<T>,
) -> Known<T> {
    let mut why = None;
    for known in nodes.iter().map(part) {
        match known {
            Known::Value(value) => return Known::Value(value),
            Known::Unknown(reason) => why = why.or(Some(reason)),
        }
    }
    Known::Unknown(why.unwrap_or_else(|| fallback_reason.to_owned()))
}

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let view = ClusterView::of(&probed_pods);
    let product = product(workload, &probed_pods);
    let mut topology = Topology {
        version: probed_pods.version(|node| &node.root.version.number),
        members: probed_pods
            .iter()
            .map(|probed| member(probed, &view))
            .collect(),
        cluster: probed_pods
            .servers()
            .next()
            .map(|node| summary(node, &probed_pods, &view, product)),
        title: Some(product.title().to_owned()),
        parts: objections::parts(&probed_pods, &view),
        objections: probed_pods
            .iter()
            .flat_map(|probed| objections::collect(probed, &probed_pods, &view))
            .collect(),
        findings: findings::collect(workload, &probed_pods, &view, product),
        listed_hosts: view
            .nodes
            .value()
            .into_iter()
            .flatten()
            .map(|row| row.name.clone())
            .collect(),
        ..Topology::unknown([], "the cluster lists only nodes that are up")
    };
    topology
        .objections
        .extend(unresponsive_peers(&topology.members, outputs));
    topology
}

fn member(probed: &ProbedPod<'_>, view: &ClusterView) -> Member {
    let pod = probed.pod.name();
    let listed = view.row(probed.node_name());
    let letters = |row: &ListedNode| {
        format!(
            "{}{}",
            identifier(&row.roles),
            if view.is_master(row) { "*" } else { "" }
        )
    };
    let share = || Some(view.shards.value()?.share(&listed?.name));
    // A master-eligible node stores the cluster metadata.
    let stores_data = Known::or_unknown(
        listed.map(|row| stores_data(row) || row.roles.contains('m')),
        "its roles are unknown",
    );
    let node = match &probed.server {
        Ok(node) => node,
        // The master's shard list is shown, but the role stays unknown without a response of the
        // node.
        Err(why) => {
            return Member {
                shown_as: None,
                share: share(),
                stores_data,
                ..Member::unknown(pod, why)
            };
        }
    };
    let role = match &node.state {
        Known::Value(state) if state.master_node.is_none() => Known::Value(Role::Detached),
        Known::Value(_) => Known::Value(Role::Peer),
        Known::Unknown(why) => Known::unknown(why),
    };
    let shown_as = if probed.has_no_master() {
        Some("no master".to_owned())
    } else {
        listed.map(letters)
    };
    let unclassified = node.connections();
    Member {
        name: Some(node.root.name.clone()).filter(|name| *name != probed.pod.meta.name),
        is_leader: !probed.has_no_master() && listed.is_some_and(|row| view.is_master(row)),
        shown_as: shown_as.filter(|_| role.value().is_some()),
        role,
        stores_data,
        share: share(),
        sessions: match unclassified {
            Known::Value(unclassified) => Known::Value(Sessions {
                unclassified,
                ..Sessions::default()
            }),
            Known::Unknown(why) => Known::Unknown(why),
        },
        system_id: node.cluster_uuid().map(str::to_owned),
        ..Member::unknown(pod, "")
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Product {
    Elasticsearch,
    OpenSearch,
}

impl Product {
    fn title(self) -> &'static str {
        match self {
            Self::Elasticsearch => "Elasticsearch",
            Self::OpenSearch => "OpenSearch",
        }
    }

    /// Term of the product for its elected master.
    pub(super) fn master(self) -> &'static str {
        match self {
            Self::Elasticsearch => "master",
            Self::OpenSearch => "cluster manager",
        }
    }
}

/// Determines the product from a response; before any node responds, from the image.
fn product(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Product {
    let reported = probed_pods
        .servers()
        .next()
        .map(|node| node.root.version.distribution.as_deref() == Some("opensearch"));
    let named = |container: &ContainerSpec| container.image_base().contains("opensearch");
    let is_opensearch = reported.unwrap_or_else(|| workload.template.containers.iter().any(named));
    if is_opensearch {
        Product::OpenSearch
    } else {
        Product::Elasticsearch
    }
}

/// Summarizes the cluster: "cluster logs green, elected master es-1, 3 nodes, 12 shards".
fn summary(
    node: &NodeResponse,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView,
    product: Product,
) -> String {
    let mut parts = vec![match view.health.value() {
        Some(health) => format!(
            "cluster {} {}",
            identifier(&node.root.cluster_name),
            identifier(&health.status)
        ),
        None => format!("cluster {}", identifier(&node.root.cluster_name)),
    }];
    let leader = view
        .nodes
        .value()
        .and_then(|rows| rows.iter().find(|row| view.is_master(row)));
    parts.extend(
        leader.map(|row| format!("elected {} {}", product.master(), identifier(&row.name))),
    );
    if let Some(rows) = view.nodes.value() {
        let elsewhere = rows
            .iter()
            .filter(|row| {
                !probed_pods
                    .iter()
                    .any(|probed| probed.node_name() == row.name)
            })
            .count();
        let elsewhere = if elsewhere == 0 {
            String::new()
        } else {
            format!(" ({elsewhere} of other workloads)")
        };
        parts.push(format!("{}{elsewhere}", count(rows.len(), "node")));
    }
    let shards = view.health.value().map(|health| health.active_shards);
    parts.extend(shards.map(|shards| count(shards, "shard")));
    parts.join(", ")
}
