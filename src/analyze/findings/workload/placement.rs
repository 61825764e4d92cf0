//! Members that share a node or a zone although others are free.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::findings::storage::volumes;
use crate::model::{Code, Finding, Remedy, Request, Resource, Severity};
use crate::phrase;

/// Maximum number of free nodes or zones in a message.
const MAX_LISTED_NAMES: usize = 3;

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    findings: &mut Vec<Finding>,
) {
    if report_all_on_one_node(database, findings) {
        return;
    }
    if !context.index.has_read(Resource::Nodes) || context.workload.replicas < 2 {
        return;
    }
    let mut by_node: BTreeMap<&str, Vec<&OrdinalContext<'_>>> = BTreeMap::new();
    let mut by_zone: BTreeMap<&str, Vec<&OrdinalContext<'_>>> = BTreeMap::new();
    // The other StatefulSets occupy nodes, too. They may be of another kind, which is meant to
    // share one.
    for ordinal in database.ordinals() {
        by_node.extend(
            ordinal
                .node
                .map(|node| (node.meta.name.as_str(), Vec::new())),
        );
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

/// Reports a database whose only copies are on one node, even if no other node is free.
fn report_all_on_one_node(database: &DatabaseContext<'_>, findings: &mut Vec<Finding>) -> bool {
    let members = || database.sets.iter().flat_map(SetContext::desired_ordinals);
    let pinned = members().map(OrdinalContext::pinned_to).all_equal_value();
    let (Ok(Some(node)), 2..) = (pinned, members().count()) else {
        return false;
    };
    for ordinal in members() {
        let predicate = format!("shares {node}, and all their volumes are pinned to it");
        let finding = Finding::new(
            Severity::Warning,
            Code::NodeShared,
            &ordinal.name,
            predicate,
        );
        findings.push(finding.why("if that node fails, every copy of the data is unavailable"));
    }
    true
}

fn report_shared_nodes(
    database: &DatabaseContext<'_>,
    by_node: &BTreeMap<&str, Vec<&OrdinalContext<'_>>>,
    findings: &mut Vec<Finding>,
) {
    if by_node.values().all(|members| members.len() < 2) {
        return;
    }
    let usable = database
        .first()
        .index
        .usable_nodes()
        .iter()
        .map(|node| node.meta.name.as_str());
    let free: Vec<String> = usable
        .filter(|name| !by_node.contains_key(name))
        .map(str::to_owned)
        .take(MAX_LISTED_NAMES + 1)
        .collect();
    if free.is_empty() {
        return;
    }
    for (node, members) in by_node.iter().filter(|(_, members)| members.len() > 1) {
        let bound = members.iter().any(|ordinal| ordinal.pinned_to().is_some());
        let bound = if bound {
            "; their volumes are pinned to that node"
        } else {
            ""
        };
        let predicate = format!(
            "shares {node}, although {} no member{bound}",
            describe_free(&free)
        );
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
    let remedy = members
        .last()
        .filter(|_| code == Code::NodeShared)
        .map(|last| {
            let action = format!(
                "move {} away; required anti-affinity would keep them apart",
                last.name
            );
            Remedy::new(
                action,
                database.first().plugin(Request::Migrate(last.name.clone())),
            )
        });
    for ordinal in members {
        let finding =
            Finding::new(Severity::Warning, code, &ordinal.name, predicate).why(why.clone());
        findings.push(remedy.clone().into_iter().fold(finding, Finding::remedy));
    }
}
