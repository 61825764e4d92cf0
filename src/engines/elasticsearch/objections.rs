//! Reasons not to stop a node: only copies of shards, votes, cluster health.

use std::collections::BTreeSet;

use super::topology::{ClusterView, ProbedPod, ProbedPods};
use crate::engine_api::answer::identifier;
use crate::model::{Known, Objection, Part, PartCopy, Rule};
use crate::phrase::count;

/// Returns the objections against stopping the node of a pod while all others stay as they are.
pub(super) fn collect(
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView,
) -> Vec<Objection> {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.server.is_err() {
        return Vec::new();
    }
    let found = if probed.has_no_master() {
        vec![Rule::NoPrimary.transient(
            "it has no elected master: its data may differ from that of the other nodes",
        )]
    } else {
        check_masters(probed_pods)
            .into_iter()
            .chain(check_health(view))
            .chain(check_parts_known(probed, view))
            .collect()
    };
    found
        .into_iter()
        .map(|one| one.about(probed.pod.name()))
        .collect()
}

/// More than one elected master means a split cluster.
fn check_masters(probed_pods: &ProbedPods<'_>) -> Option<Objection> {
    let masters = probed_pods
        .servers()
        .filter_map(|node| node.master())
        .collect::<BTreeSet<_>>()
        .len();
    (masters > 1).then(|| {
        Rule::TwoPrimaries.transient(format!(
            "the nodes report {masters} different elected masters"
        ))
    })
}

fn check_health(view: &ClusterView) -> Vec<Objection> {
    let health = match &view.health {
        Known::Value(health) => health,
        Known::Unknown(why) => {
            return vec![Rule::Health.unknown(format!("cluster health is unknown ({why})"))];
        }
    };
    let mut found = Vec::new();
    if health.status != "green" {
        let unassigned = match health.unassigned_shards {
            0 => String::new(),
            some => format!(": {} unassigned", count(some, "shard")),
        };
        found.push(Rule::Health.transient(format!(
            "cluster health is {}{unassigned}",
            identifier(&health.status)
        )));
    }
    let moving = [
        (health.relocating_shards, "relocating to other nodes"),
        (health.initializing_shards, "initializing"),
    ];
    for (number, state) in moving.into_iter().filter(|(number, _)| *number > 0) {
        found.push(Rule::DataMoving.transient(format!("{} {state}", shards_are(number))));
    }
    found
}

fn shards_are(number: u64) -> String {
    format!(
        "{} {}",
        count(number, "shard"),
        if number == 1 { "is" } else { "are" }
    )
}

fn check_parts_known(
    probed: &ProbedPod<'_>,
    view: &ClusterView,
) -> impl Iterator<Item = Objection> {
    let shards = view
        .shards
        .why()
        .map(|why| format!("the location of the shards is unknown ({why})"));
    let configuration = view
        .coordination
        .why()
        .or(view.nodes.why())
        .map(|why| format!("the voting configuration is unknown ({why})"));
    let unlisted = "whether the node votes is unknown (the master does not list this node)";
    let votes = configuration.or_else(|| {
        view.row(probed.node_name())
            .is_none()
            .then(|| unlisted.to_owned())
    });
    shards
        .map(|why| Rule::LastCopy.unknown(why))
        .into_iter()
        .chain(votes.map(|why| Rule::Quorum.unknown(why)))
}

/// Returns the shards, and the voters of the current and of the next voting configuration.
pub(super) fn parts(probed_pods: &ProbedPods<'_>, view: &ClusterView) -> Vec<Part> {
    let pod_of = |node: &str| {
        probed_pods
            .iter()
            .find(|probed| probed.node_name() == node)
            .map(|probed| probed.pod.name())
    };
    let mut parts = view
        .shards
        .value()
        .map_or_default(|shards| shards.parts(pod_of));
    if let (Known::Value(coordination), Known::Value(rows)) = (&view.coordination, &view.nodes) {
        let vote = |id: &String| {
            let row = rows.iter().find(|row| row.id == *id);
            PartCopy::new(row.and_then(|row| pod_of(&row.name)), row.is_some())
        };
        let configurations = [
            &coordination.last_committed_config,
            &coordination.last_accepted_config,
        ];
        parts.extend(configurations.map(|voters| Part::voters("voter", voters.iter().map(vote))));
    }
    parts
}
