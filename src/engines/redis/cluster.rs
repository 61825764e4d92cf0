//! Redis Cluster: masters that serve some of the slots each, and their replicas.

use std::collections::{BTreeMap, BTreeSet};

use super::nodes::{ListedNode, Nodes, SLOTS};
use super::server::State;
use super::topology::{ProbedPod, ProbedPods, base_member};
use super::{findings, objections};
use crate::model::{Known, Member, Needs, Part, PartCopy, Role, Topology, Workload};
use crate::phrase::{count, few};

/// A node of the cluster.
pub(super) struct ClusterNode<'s> {
    /// Its state: as the node itself reports it, or else another node.
    pub(super) node: &'s ListedNode,
    /// Its pod, as an index into the probed pods.
    pub(super) pod: Option<usize>,
    /// The pods whose nodes mark it as failing.
    pub(super) failure_reporters: Vec<&'s str>,
}

/// The combined view of all nodes in the cluster.
pub(super) struct ClusterView<'s> {
    probed_pods: &'s ProbedPods<'s>,
    /// The nodes by node ID.
    pub(super) nodes: BTreeMap<&'s str, ClusterNode<'s>>,
}

impl ProbedPod<'_> {
    /// Returns the nodes that the pod's node lists.
    pub(super) fn nodes(&self) -> Option<&Nodes> {
        self.server()?.nodes.value()
    }

    /// Returns the cluster state that the pod's node reports.
    pub(super) fn state(&self) -> Option<&State> {
        self.server()?.state.value()
    }

    /// Returns the pod's node, as it reports itself.
    pub(super) fn node(&self) -> Option<&ListedNode> {
        self.nodes().map(|nodes| &nodes.myself)
    }
}

impl<'s> ClusterView<'s> {
    /// Combines the answers of all nodes. A node outside the cluster is skipped.
    pub(super) fn of(probed_pods: &'s ProbedPods<'s>) -> Self {
        let mut entries: BTreeMap<&str, ClusterNode<'_>> = BTreeMap::new();
        let views = || {
            probed_pods
                .iter()
                .filter_map(|probed| Some((probed, probed.nodes()?)))
        };
        for (probed, nodes) in views().filter(|(_, nodes)| !nodes.is_alone()) {
            for node in nodes.all() {
                let has_id =
                    |other: &ProbedPod<'_>| other.node().is_some_and(|myself| myself.id == node.id);
                let by_id = probed_pods.iter().position(has_id);
                let unresponsive =
                    |other: &ProbedPod<'_>| other.node().is_none() && other.is_host(&node.host);
                let pod = by_id.or_else(|| probed_pods.iter().position(unresponsive));
                let entry = entries.entry(&node.id).or_insert_with(|| ClusterNode {
                    node,
                    pod,
                    failure_reporters: Vec::new(),
                });
                if node.is_failing {
                    entry.failure_reporters.push(probed.name());
                }
                if node.id == nodes.myself.id {
                    entry.node = node;
                }
            }
        }
        Self {
            probed_pods,
            nodes: entries,
        }
    }

    /// Returns the node of a pod.
    pub(super) fn node_of(&self, probed: &ProbedPod<'_>) -> Option<&ClusterNode<'s>> {
        let at = self
            .probed_pods
            .iter()
            .position(|one| one.name() == probed.name())?;
        self.nodes.values().find(|entry| entry.pod == Some(at))
    }

    /// Returns the pod of a node.
    pub(super) fn probed_pod(&self, entry: &ClusterNode<'_>) -> Option<&'s ProbedPod<'s>> {
        self.probed_pods.get(entry.pod?)
    }

    /// Returns the name of a node: its pod, or else its address.
    pub(super) fn display_name(&self, entry: &ClusterNode<'_>) -> String {
        let by_address = || format!("{}:{}", entry.node.host, entry.node.port);
        self.probed_pod(entry)
            .map_or_else(by_address, |probed| probed.name().to_owned())
    }

    /// Returns the replicas of a master, without failing ones.
    pub(super) fn replicas(&self, master: &str) -> impl Iterator<Item = &ClusterNode<'s>> {
        let follows = move |entry: &&ClusterNode<'_>| entry.node.master.as_deref() == Some(master);
        self.nodes
            .values()
            .filter(follows)
            .filter(|entry| entry.failure_reporters.is_empty())
    }

    /// Returns the masters that serve slots.
    pub(super) fn serving_masters(&self) -> impl Iterator<Item = &ClusterNode<'s>> {
        self.nodes
            .values()
            .filter(|entry| entry.node.master.is_none() && entry.node.slots > 0)
    }

    /// Whether a node is marked as failing, or its pod does not respond.
    pub(super) fn has_failed(&self, entry: &ClusterNode<'_>) -> bool {
        let is_silent = |probed: &ProbedPod<'_>| probed.node().is_none();
        !entry.failure_reporters.is_empty() || self.probed_pod(entry).is_some_and(is_silent)
    }

    /// Returns the masters that have failed, and still have their slots.
    pub(super) fn failed_masters(&self) -> impl Iterator<Item = &ClusterNode<'s>> {
        self.serving_masters()
            .filter(|master| self.has_failed(master))
    }

    /// Whether a replica of a master responds.
    pub(super) fn has_successor(&self, master: &ClusterNode<'_>) -> bool {
        self.replicas(&master.node.id)
            .any(|replica| replica.pod.is_some() && !self.has_failed(replica))
    }

    /// Returns the pods whose nodes report that the cluster is down.
    pub(super) fn pods_reporting_down(&self) -> Vec<&'s str> {
        let down = |probed: &&ProbedPod<'_>| {
            let is_in_cluster = probed.nodes().is_some_and(|nodes| !nodes.is_alone());
            is_in_cluster && probed.state().is_some_and(|state| !state.is_ok)
        };
        self.probed_pods
            .iter()
            .filter(down)
            .map(ProbedPod::name)
            .collect()
    }

    /// Returns the pods whose nodes are migrating or importing slots.
    pub(super) fn pods_migrating_slots(&self) -> Vec<&'s str> {
        let moves = |probed: &&ProbedPod<'_>| probed.node().is_some_and(|node| node.open_slots > 0);
        self.probed_pods
            .iter()
            .filter(moves)
            .map(ProbedPod::name)
            .collect()
    }

    /// Returns the lowest number of served slots that a node reports, and its pod.
    pub(super) fn min_served_slots(&self) -> Option<(u32, &'s str)> {
        let is_in_cluster =
            |probed: &&ProbedPod<'_>| probed.nodes().is_some_and(|nodes| !nodes.is_alone());
        let served = self
            .probed_pods
            .iter()
            .filter(is_in_cluster)
            .filter_map(|one| Some((one.state()?.slots_served, one.name())));
        served.min_by_key(|(slots, _)| *slots)
    }
}

/// Builds the topology from the nodes' answers.
pub(super) fn topology(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Topology {
    let view = ClusterView::of(probed_pods);
    let members: Vec<Member> = probed_pods
        .iter()
        .map(|probed| member(probed, probed_pods, &view))
        .collect();
    Topology {
        parts: shards(&view, &members),
        members,
        cluster: summary(&view),
        members_without_pod: nodes_without_pod(&view),
        objections: probed_pods
            .iter()
            .flat_map(|probed| objections::node_blockers(probed, &view))
            .collect(),
        findings: findings::cluster_findings(workload, probed_pods, &view),
        ..Topology::unknown([], "")
    }
}

/// The replicas of each master. One that has no link to its master may not have loaded the data
/// yet.
fn shards(view: &ClusterView<'_>, members: &[Member]) -> Vec<Part> {
    let copy = |entry: &ClusterNode<'_>| {
        let member = entry.pod.and_then(|at| members.get(at));
        let is_linked = member.is_none_or(|member| member.receiving == Some(Known::Value(true)));
        PartCopy::new(
            member.map(|member| member.pod.clone()),
            is_linked && entry.failure_reporters.is_empty(),
        )
    };
    let masters: BTreeSet<&str> = view
        .nodes
        .values()
        .filter_map(|entry| entry.node.master.as_deref())
        .collect();
    let shard = |master: &str| {
        let name = view.nodes.get(master).map_or_else(
            || short_id(master).to_owned(),
            |entry| view.display_name(entry),
        );
        let replicas = view
            .nodes
            .values()
            .filter(|entry| entry.node.master.as_deref() == Some(master));
        Part::data("master", name, Needs::Replica, replicas.map(copy))
    };
    masters.into_iter().map(shard).collect()
}

fn member(probed: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>, view: &ClusterView<'_>) -> Member {
    let entry = view.node_of(probed);
    let server = match &probed.server {
        Ok(server) => server,
        Err(why) => {
            let share = entry.and_then(|entry| share(entry, probed, view));
            return Member {
                share,
                ..Member::unknown(probed.pod.name(), why)
            };
        }
    };
    let (role, shown_as, nodes) = match &server.nodes {
        Known::Unknown(why) => (Known::unknown(why), None, None),
        Known::Value(nodes) if nodes.is_alone() => (
            Known::Value(Role::Detached),
            Some("standalone"),
            Some(nodes),
        ),
        Known::Value(nodes) if nodes.myself.master.is_some() => {
            (Known::Value(Role::Replica), None, Some(nodes))
        }
        Known::Value(nodes) => (Known::Value(Role::Peer), Some("master"), Some(nodes)),
    };
    let id = nodes.and_then(|nodes| nodes.myself.master.as_deref());
    let master_pod = probed_pods
        .iter()
        .find(|other| id.is_some() && other.node().map(|node| node.id.as_str()) == id);
    let master = master_pod
        .and_then(ProbedPod::server)
        .ok_or_else(|| "its master did not respond".to_owned());
    Member {
        name: nodes.map(|nodes| nodes.myself.id.clone()),
        role,
        shown_as: shown_as.map(str::to_owned),
        share: entry.and_then(|entry| share(entry, probed, view)),
        ..base_member(probed, server, probed_pods, &master)
    }
}

/// Describes the data of a node: "5461 slots, 1200 keys", or "replica of rc-0".
fn share(
    entry: &ClusterNode<'_>,
    probed: &ProbedPod<'_>,
    view: &ClusterView<'_>,
) -> Option<String> {
    if let Some(master) = &entry.node.master {
        return view
            .nodes
            .get(master.as_str())
            .map(|master| format!("replica of {}", view.display_name(master)));
    }
    let keys = probed
        .server()
        .and_then(|server| server.keys.value().copied());
    let keys = keys.map(|keys| format!(", {}", count(keys, "key")));
    Some(format!(
        "{}{}",
        slots(entry.node.slots),
        keys.unwrap_or_default()
    ))
}

/// Formats a number of slots.
pub(super) fn slots(number: u32) -> String {
    if number == 0 {
        "no slots".to_owned()
    } else {
        count(number as usize, "slot")
    }
}

/// Describes the cluster: "cluster ok, 3 masters and 3 replicas, all slots served".
fn summary(view: &ClusterView<'_>) -> Option<String> {
    if view.nodes.is_empty() {
        return None;
    }
    let down = view.pods_reporting_down();
    let state = if down.is_empty() {
        "cluster ok".to_owned()
    } else {
        format!("cluster down according to {}", few(&down))
    };
    let masters = view
        .nodes
        .values()
        .filter(|entry| entry.node.master.is_none())
        .count();
    let replicas = view.nodes.len() - masters;
    let mut parts = vec![
        state,
        format!(
            "{} and {}",
            count(masters, "master"),
            count(replicas, "replica")
        ),
    ];
    parts.extend(view.min_served_slots().map(|served| match served {
        (SLOTS, _) => "all slots served".to_owned(),
        (some, _) => format!("{some} of {SLOTS} slots served"),
    }));
    let elsewhere = view
        .nodes
        .values()
        .filter(|entry| entry.pod.is_none() && entry.failure_reporters.is_empty())
        .count();
    parts.extend(
        (elsewhere > 0).then(|| format!("{} in other StatefulSets", count(elsewhere, "node"))),
    );
    Some(parts.join(", "))
}

/// Returns the failing nodes without a pod. Healthy nodes without a pod belong to another
/// StatefulSet.
fn nodes_without_pod(view: &ClusterView<'_>) -> Known<Vec<String>> {
    if view.nodes.is_empty() {
        return Known::unknown("no node in the cluster has responded");
    }
    let dead = view
        .nodes
        .values()
        .filter(|entry| entry.pod.is_none() && !entry.failure_reporters.is_empty());
    let named: BTreeSet<String> = dead
        .map(|entry| {
            format!(
                "{} (node {})",
                view.display_name(entry),
                short_id(&entry.node.id)
            )
        })
        .collect();
    let is_unidentified =
        |probed: &&ProbedPod<'_>| probed.server().is_none() && view.node_of(probed).is_none();
    let unidentified = view.probed_pods.iter().filter(is_unidentified).count();
    if (1..=unidentified).contains(&named.len()) {
        return Known::unknown(
            "a pod that does not respond may be a failing node with a new address",
        );
    }
    Known::Value(named.into_iter().collect())
}

/// Shortens a node ID for display.
pub(super) fn short_id(id: &str) -> &str {
    id.get(..8).unwrap_or(id)
}
