//! Members that share a node whose failure the database would not survive, or a node or a zone
//! although others are free.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::placement::{Loss, Placement};
use crate::analyze::findings::storage::volumes;
use crate::model::{
    Code, Finding, Known, Node, NodeName, PodName, Remedy, Request, Resource, Role, Severity,
    Topology,
};
use crate::phrase;

/// Maximum number of free nodes or zones in a message.
const MAX_LISTED_NAMES: usize = 3;

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    if report_indispensable_nodes(database, topology, findings) {
        return;
    }
    if !context.index.has_read(Resource::Nodes) || context.workload.replicas < 2 {
        return;
    }
    let mut by_node: BTreeMap<&str, Vec<&OrdinalContext<'_>>> = BTreeMap::new();
    let mut by_zone: BTreeMap<&str, Vec<&OrdinalContext<'_>>> = BTreeMap::new();
    // The other StatefulSets occupy zones, too. They may be of another kind, which is meant to
    // share one.
    for ordinal in database.ordinals() {
        by_zone.extend(
            ordinal
                .node
                .and_then(|node| Some((node.zone()?, Vec::new()))),
        );
    }
    for ordinal in context.desired_ordinals() {
        let Some(node) = ordinal.pod.and_then(|pod| pod.node.as_ref()) else {
            continue;
        };
        by_node.entry(node.as_str()).or_default().push(ordinal);
        if let Some(zone) = ordinal.node.and_then(|node| node.zone()) {
            by_zone.entry(zone).or_default().push(ordinal);
        }
    }
    report_shared_nodes(database, &by_node, findings);
    // Volumes that are all pinned to one zone are already reported as `volumes-in-one-zone`.
    if volumes::only_zone(database).is_none() {
        report_shared_zones(database, &by_zone, findings);
    }
}

/// Reports the nodes whose failure costs the quorum or every copy, even if no other node is free.
fn report_indispensable_nodes(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) -> bool {
    let index = database.first().index;
    let members = || database.sets.iter().flat_map(SetContext::desired_ordinals);
    let nodes: Vec<Option<NodeName>> = members().map(working_node).collect();
    if nodes.iter().flatten().all_unique() {
        return false;
    }
    let placed = members().zip(&nodes);
    let placement = Placement::new(
        topology,
        placed.map(|(one, node)| (&one.name, node.as_ref())),
    );

    // Nobody can spread the members of a cluster with one node.
    let has_other_nodes = index.snapshot().nodes.len() > 1 || !nodes.iter().flatten().all_equal();
    let severity = if has_other_nodes {
        Severity::Warning
    } else {
        Severity::Note
    };
    let mut endangered: BTreeMap<&NodeName, (Loss, Vec<&OrdinalContext<'_>>)> = BTreeMap::new();
    for (ordinal, node) in members().zip(&nodes) {
        if let Some(node) = node
            && let Some(loss) = placement.loss_with(&ordinal.name, node)
        {
            let (_, sharing) = endangered.entry(node).or_insert((loss, Vec::new()));
            sharing.push(ordinal);
        }
    }
    let free = free_nodes(database);
    for (node, (loss, sharing)) in &endangered {
        let predicate = describe_sharing(node.as_str(), sharing, &free);
        let moved = easiest_to_move(topology, sharing);
        let is_better = |other: &&Node| placement.loss_with(moved, &other.name()).is_none();
        let can_move = index.usable_nodes().iter().any(is_better);
        let remedy = can_move.then(|| move_away(database, moved));
        for ordinal in sharing {
            let finding = Finding::new(severity, Code::NodeShared, &ordinal.name, &predicate)
                .why(format!("a failure of that node costs {loss}"));
            findings.push(remedy.clone().into_iter().fold(finding, Finding::remedy));
        }
    }
    !endangered.is_empty()
}

/// The node to which the volume of a member is pinned, or else the node of its pod. A fenced member
/// has no node.
fn working_node(ordinal: &OrdinalContext<'_>) -> Option<NodeName> {
    if ordinal.is_fenced() {
        return None;
    }
    let of_volume = ordinal.pinned_to().map(NodeName::from);
    of_volume.or_else(|| ordinal.pod?.node.clone())
}

/// Some usable nodes without a member.
fn free_nodes(database: &DatabaseContext<'_>) -> Vec<String> {
    let used = database.ordinals().filter_map(|ordinal| ordinal.node);
    let used: BTreeSet<&str> = used.map(|node| node.meta.name.as_str()).collect();
    let usable = database.first().index.usable_nodes().iter();
    usable
        .filter(|node| !used.contains(node.meta.name.as_str()))
        .map(|node| node.meta.name.clone())
        .take(MAX_LISTED_NAMES + 1)
        .collect()
}

fn describe_sharing(node: &str, members: &[&OrdinalContext<'_>], free: &[String]) -> String {
    let others = if free.is_empty() {
        String::new()
    } else {
        format!(", although {} no member", describe_free(free))
    };
    let pinned = if members.iter().any(|ordinal| ordinal.pinned_to().is_some()) {
        "; their volumes are pinned to that node"
    } else {
        ""
    };
    format!("shares {node}{others}{pinned}")
}

/// The last replica among members that share a node, or else the last of them.
fn easiest_to_move<'o>(topology: &Topology, members: &[&'o OrdinalContext<'_>]) -> &'o PodName {
    let is_replica = |pod: &&PodName| {
        let member = topology.member(pod);
        member.is_some_and(|member| member.role == Known::Value(Role::Replica))
    };
    let mut names = members.iter().map(|ordinal| &ordinal.name);
    names
        .rfind(is_replica)
        .unwrap_or(&members[members.len() - 1].name)
}

fn move_away(database: &DatabaseContext<'_>, member: &PodName) -> Remedy {
    let action = format!("move {member} away; required anti-affinity would keep them apart");
    let migrate = database.first().plugin(Request::Migrate(member.clone()));
    Remedy::new(action, migrate)
}

fn report_shared_nodes(
    database: &DatabaseContext<'_>,
    by_node: &BTreeMap<&str, Vec<&OrdinalContext<'_>>>,
    findings: &mut Vec<Finding>,
) {
    if by_node.values().all(|members| members.len() < 2) {
        return;
    }
    let free = free_nodes(database);
    if free.is_empty() {
        return;
    }
    for (node, members) in by_node.iter().filter(|(_, members)| members.len() > 1) {
        let predicate = describe_sharing(node, members, &free);
        report_colocated(
            database,
            Code::NodeShared,
            members,
            &predicate,
            "node",
            findings,
        );
    }
}

fn report_shared_zones(
    database: &DatabaseContext<'_>,
    by_zone: &BTreeMap<&str, Vec<&OrdinalContext<'_>>>,
    findings: &mut Vec<Finding>,
) {
    let free = database
        .first()
        .index
        .usable_zones()
        .iter()
        .filter(|zone| !by_zone.contains_key(*zone));
    let free: Vec<String> = free
        .map(|zone| format!("zone {zone}"))
        .take(MAX_LISTED_NAMES + 1)
        .collect();
    if free.is_empty() {
        return;
    }
    for (zone, members) in by_zone.iter().filter(|(_, members)| members.len() > 1) {
        // Members that share a node are already reported as `node-shared`.
        let nodes: BTreeSet<_> = members
            .iter()
            .filter_map(|ordinal| ordinal.pod?.node.as_ref())
            .collect();
        if nodes.len() > 1 {
            let predicate = format!(
                "shares zone {zone}, although {} no member",
                describe_free(&free)
            );
            report_colocated(
                database,
                Code::ZoneShared,
                members,
                &predicate,
                "zone",
                findings,
            );
        }
    }
}

/// The free nodes or zones with a verb: "node-3 has", "node-3 and node-4 have", "more than 3 others
/// have".
fn describe_free(free: &[String]) -> String {
    match free.len() {
        1 => format!("{} has", free[0]),
        2..=MAX_LISTED_NAMES => format!("{} have", phrase::list(free)),
        _ => format!("more than {MAX_LISTED_NAMES} others have"),
    }
}

fn report_colocated(
    database: &DatabaseContext<'_>,
    code: Code,
    members: &[&OrdinalContext<'_>],
    predicate: &str,
    domain: &str,
    findings: &mut Vec<Finding>,
) {
    let why = format!(
        "if that {domain} fails, {} of {} members are down",
        members.len(),
        database.replicas()
    );
    // A migration leaves the node, but not always the zone. The last member is the least likely to
    // be the primary.
    let remedy = match members.last() {
        Some(last) if code == Code::NodeShared => Some(move_away(database, &last.name)),
        Some(_) | None => None,
    };
    for ordinal in members {
        let finding =
            Finding::new(Severity::Warning, code, &ordinal.name, predicate).why(why.clone());
        findings.push(remedy.clone().into_iter().fold(finding, Finding::remedy));
    }
}
