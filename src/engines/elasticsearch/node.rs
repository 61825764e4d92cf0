//! Responses of one node: its own state, and the cluster as it sees it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::replacement::Bootstrap;
use crate::engine_api::script::probe_argv;
use crate::engine_api::{ClusterProbe, answer};
use crate::model::{ContainerName, Known, Pod, Probe, ProbeOutput};
use crate::phrase::Quote;

/// ID of the probe for the node itself.
pub(super) const ID: &str = "elasticsearch";

/// The probe whose requests the master answers. Without one they would block.
pub(super) const CLUSTER: ClusterProbe = ClusterProbe {
    id: "elasticsearch-cluster",
    cluster_of: |outputs, pod| {
        let node = NodeResponse::read(outputs, pod).ok()?;
        node.master().map(str::to_owned)
    },
};

/// Queries the local node over HTTP.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("probe.sh")
);

/// Last line of a complete response.
const END: &str = "end";

/// Creates the probes.
pub(super) fn probes(container: &ContainerName) -> Vec<Probe> {
    let probe = |id, args: &[&str]| Probe {
        id,
        container: container.clone(),
        argv: probe_argv(SCRIPT, args),
    };
    vec![probe(ID, &[]), probe(CLUSTER.id, &["cluster"])]
}

/// ID of the probe that asks, before a plan is made, where the shards of a node could go.
const MOVABILITY: &str = "elasticsearch-movability";

pub(super) fn movability_probe(container: &ContainerName) -> Probe {
    Probe {
        id: MOVABILITY,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &["movability"]),
    }
}

/// The answers of [`movability_probe`] for a sample of the shards of a pod; empty without any.
pub(super) fn movability(outputs: &[&ProbeOutput], pod: &Pod) -> Vec<Explanation> {
    let text = answer::stdout_of(outputs, pod, MOVABILITY).unwrap_or_default();
    let lines = text.lines();
    lines
        .filter_map(|line| document(line.strip_prefix("explanation ")).ok())
        .collect()
}

/// Response of one node. A part that is missing or was refused is unknown, with the reason.
#[derive(Clone, Debug)]
pub(super) struct NodeResponse {
    /// `GET /`: name and version.
    pub(super) root: Root,
    /// Local cluster state of the node.
    pub(super) state: Known<State>,
    /// Statistics of the node.
    pub(super) stats: Known<Stats>,
    /// The settings with which the node would form a cluster on an empty volume.
    pub(super) bootstrap: Known<Bootstrap>,
    /// Cluster health, as the master reports it.
    pub(super) health: Known<Health>,
    /// The nodes of the cluster.
    pub(super) nodes: Known<Vec<ListedNode>>,
    /// Copies of all shards, unparsed: the list is the same from every node and can be long.
    pub(super) shards: Known<String>,
    /// Cluster settings that were set explicitly.
    pub(super) settings: Known<Settings>,
    /// Default values of the cluster settings.
    pub(super) defaults: Known<Defaults>,
    /// Disk usage of the nodes.
    pub(super) disks: Known<Vec<Disk>>,
    /// Why a shard stays on an excluded node; only while no shard moves.
    pub(super) explanation: Known<Explanation>,
}

/// Response of `GET /_cluster/allocation/explain`.
/// <https://www.elastic.co/docs/api/doc/elasticsearch/operation/operation-cluster-allocation-explain>
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Explanation {
    #[serde(default)]
    pub(super) index: String,
    current_node: NamedNode,
    #[serde(default)]
    node_allocation_decisions: Vec<NodeDecision>,
}

#[derive(Clone, Debug, Deserialize)]
struct NamedNode {
    name: String,
}

#[derive(Clone, Debug, Deserialize)]
struct NodeDecision {
    #[serde(default)]
    node_name: String,
    /// Empty if the node would accept the shard.
    #[serde(default)]
    deciders: Vec<Decider>,
}

#[derive(Clone, Debug, Deserialize)]
struct Decider {
    #[serde(rename = "decider")]
    name: String,
    decision: String,
    explanation: String,
}

impl Explanation {
    /// Why no other node takes a shard of this one.
    pub(super) fn for_node(&self, name: &str) -> Option<String> {
        if self.current_node.name != name {
            return None;
        }
        Some(self.refusal(&[])?.quoted())
    }

    /// Why none of the nodes that remain takes the shard, unless each of them has a copy already.
    pub(super) fn without(&self, removed: &[&str]) -> Option<String> {
        let refusal = self.refusal(removed)?;
        (refusal.name != SAME_SHARD).then(|| refusal.quoted())
    }

    /// A reason of the nodes other than `ignored`, if all of them refuse. A node that has a copy
    /// always does, so any other reason says more.
    fn refusal(&self, ignored: &[&str]) -> Option<&Decider> {
        let nodes = self.node_allocation_decisions.iter();
        let mut reasons = Vec::new();
        for node in nodes.filter(|node| !ignored.contains(&node.node_name.as_str())) {
            let refusals = node.deciders.iter().filter(|one| one.decision == "NO");
            reasons.push(refusals.min_by_key(|one| one.name != SAME_SHARD)?);
        }
        reasons.into_iter().min_by_key(|one| one.name == SAME_SHARD)
    }
}

/// The decider that keeps two copies of a shard apart.
const SAME_SHARD: &str = "same_shard";

impl Decider {
    fn quoted(&self) -> String {
        Quote::from(format!("{}: {}", self.name, self.explanation)).to_string()
    }
}

/// Response of `GET /`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Root {
    pub(super) name: String,
    pub(super) cluster_name: String,
    /// UUID of the cluster; `_na_` before the node has joined one.
    cluster_uuid: String,
    pub(super) version: Version,
}

/// The version of a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Version {
    /// For example "2.19.1".
    pub(super) number: String,
    /// `opensearch`; missing in Elasticsearch.
    pub(super) distribution: Option<String>,
}

/// Local cluster state of a node, from `GET /_cluster/state?local=true`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct State {
    /// ID of the elected master, `null` without one. A missing field is an error, not "no master".
    #[serde(deserialize_with = "Option::deserialize")]
    pub(super) master_node: Option<String>,
    metadata: Option<Metadata>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Metadata {
    cluster_coordination: Option<Coordination>,
    /// Only the indices that have the setting `auto_expand_replicas`.
    #[serde(default)]
    indices: BTreeMap<String, serde_json::Value>,
}

/// The voting configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Coordination {
    /// IDs of the current voting nodes.
    pub(super) last_committed_config: Vec<String>,
    /// IDs of the voting nodes of the next configuration. Until it is committed, a majority of both
    /// is needed.
    pub(super) last_accepted_config: Vec<String>,
    /// Nodes that are excluded from voting.
    #[serde(default)]
    pub(super) voting_config_exclusions: Vec<Exclusion>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Exclusion {
    pub(super) node_id: String,
    pub(super) node_name: String,
}

/// Response of `GET /_nodes/_local/stats/http`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Stats {
    nodes: BTreeMap<String, NodeStats>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct NodeStats {
    http: Option<Http>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Http {
    current_open: u32,
}

/// Response of `GET /_cluster/health`: the fields that are used.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Health {
    /// `green`, `yellow`, `red`.
    pub(super) status: String,
    pub(super) active_shards: u64,
    pub(super) relocating_shards: u64,
    pub(super) initializing_shards: u64,
    pub(super) unassigned_shards: u64,
    pub(super) number_of_nodes: u64,
}

/// A row of `_cat/nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct ListedNode {
    pub(super) id: String,
    pub(super) name: String,
    /// One letter for each role, or `-`.
    #[serde(rename = "node.role")]
    pub(super) roles: String,
}

/// Response of `GET /_cluster/settings?flat_settings=true`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Settings {
    /// These survive a full restart of the cluster.
    pub(super) persistent: BTreeMap<String, serde_json::Value>,
    /// These override the persistent ones.
    pub(super) transient: BTreeMap<String, serde_json::Value>,
}

/// Default settings of `GET /_cluster/settings?include_defaults=true`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Defaults {
    pub(super) defaults: BTreeMap<String, serde_json::Value>,
}

/// A row of `_cat/allocation`, in bytes. The row of unassigned shards has no figures.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Disk {
    pub(super) node: String,
    /// Size of the node's shards.
    #[serde(rename = "disk.indices", deserialize_with = "number")]
    pub(super) shards: Option<u64>,
    /// Used space of the file system, not only by shards.
    #[serde(rename = "disk.used", deserialize_with = "number")]
    pub(super) used: Option<u64>,
    /// Size of the file system.
    #[serde(rename = "disk.total", deserialize_with = "number")]
    pub(super) size: Option<u64>,
}

/// Parses a number that the API returns as a string.
fn number<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| text.parse().map_err(serde::de::Error::custom))
        .transpose()
}

/// Error document of the API.
#[derive(Deserialize)]
struct ErrorResponse {
    status: u16,
    error: serde_json::Value,
}

/// The documents in the output of a probe, by their keys.
fn sections<'o>(
    outputs: &[&'o ProbeOutput],
    pod: &Pod,
    id: &str,
) -> Result<BTreeMap<&'o str, &'o str>, String> {
    let text = answer::stdout_of(outputs, pod, id)?;
    let mut lines: Vec<&str> = text.lines().collect();
    if lines.pop() != Some(END) {
        let why = if text.is_empty() {
            "empty output"
        } else {
            "incomplete output"
        };
        return Err(why.to_owned());
    }
    Ok(lines
        .iter()
        .filter_map(|line| line.split_once(' '))
        .collect())
}

impl NodeResponse {
    /// Parses the response of one pod. An incomplete response is an error as a whole.
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let mut documents = sections(outputs, pod, ID)?;
        // Each part that is missing is unknown.
        documents.extend(sections(outputs, pod, CLUSTER.id).unwrap_or_default());
        let part = |key: &str| documents.get(key).copied();
        Ok(Self {
            root: document(part("root"))?,
            state: known(part("state")),
            stats: known(part("stats")),
            bootstrap: known(part("bootstrap")),
            health: known(part("health")),
            nodes: known(part("nodes")),
            shards: Known::or_unknown(part("shards").map(str::to_owned), "no response"),
            settings: known(part("settings")),
            defaults: known(part("defaults")),
            disks: known(part("disks")),
            explanation: known(part("explanation")),
        })
    }

    /// ID of the elected master; `None` when there is none or it is unknown.
    pub(super) fn master(&self) -> Option<&str> {
        self.state.value()?.master_node.as_deref()
    }

    pub(super) fn id(&self) -> Option<&str> {
        self.stats.value()?.nodes.keys().next().map(String::as_str)
    }

    pub(super) fn coordination(&self) -> Option<&Coordination> {
        self.state
            .value()?
            .metadata
            .as_ref()?
            .cluster_coordination
            .as_ref()
    }

    /// The indices whose number of replicas follows the number of nodes (`0-all`), each with its
    /// minimum number of copies.
    pub(super) fn auto_expanded_indices(&self) -> BTreeMap<String, usize> {
        let min_copies = |index: &serde_json::Value| {
            let (min, _) = index
                .pointer("/settings/index/auto_expand_replicas")?
                .as_str()?
                .split_once('-')?;
            min.parse::<usize>().ok()?.checked_add(1)
        };
        let indices = self
            .state
            .value()
            .and_then(|state| state.metadata.as_ref())
            .into_iter()
            .flat_map(|all| &all.indices);
        indices
            .filter_map(|(name, index)| Some((name.clone(), min_copies(index)?)))
            .collect()
    }

    /// Number of open HTTP connections, without the one of the probe.
    pub(super) fn connections(&self) -> Known<u32> {
        let open = |stats: &Stats| {
            stats
                .nodes
                .values()
                .next()?
                .http
                .as_ref()
                .map(|http| http.current_open)
        };
        match &self.stats {
            Known::Value(stats) => Known::or_unknown(
                open(stats).map(|open| open.saturating_sub(1)),
                "no connections reported",
            ),
            Known::Unknown(why) => Known::unknown(why),
        }
    }

    /// UUID of the cluster that the node's data belongs to.
    pub(super) fn cluster_uuid(&self) -> Option<&str> {
        Some(self.root.cluster_uuid.as_str()).filter(|uuid| *uuid != "_na_")
    }
}

fn known<T: DeserializeOwned>(text: Option<&str>) -> Known<T> {
    document(text).map_or_else(Known::Unknown, Known::Value)
}

/// Parses one document. For an error document, returns its status and type.
pub(super) fn document<T: DeserializeOwned>(text: Option<&str>) -> Result<T, String> {
    let text = text.ok_or("no response")?;
    if let Ok(ErrorResponse { status, error }) = serde_json::from_str(text) {
        let kind = error
            .get("type")
            .and_then(serde_json::Value::as_str)
            .or(error.as_str())
            .map_or_else(|| "no error type".to_owned(), answer::quoted);
        return Err(format!("HTTP {status}: {kind}"));
    }
    serde_json::from_str(text).map_err(answer::unexpected)
}
