//! Reasons not to stop a node: only copies of shards, votes, cluster health.

use super::topology::{ClusterView, ProbedPod, responding_nodes};
use crate::model::{Known, Objection, Part, PartCopy, Rule};
use crate::phrase::count;

/// Collects the objections against stopping one node.
struct Blockers<'s> {
    probed: &'s ProbedPod<'s>,
    found: Vec<Objection>,
}

impl Blockers<'_> {
    fn add(&mut self, code: Rule, why: String) {
        self.found.push(code.transient(why).about(self.probed.pod.name()));
    }

    fn unknown(&mut self, code: Rule, what: &str, why: &str) {
        let why = Known::unknown(format!("{what} unknown ({why})"));
        self.found.push(code.for_now(why).about(self.probed.pod.name()));
    }
}

/// Returns the objections against stopping the node of a pod while all others stay as they are.
pub(super) fn collect(probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>], view: &ClusterView) -> Vec<Objection> {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.node.is_err() {
        return Vec::new();
    }
    let mut blockers = Blockers { probed, found: Vec::new() };
    if probed.has_no_master() {
        blockers.add(
            Rule::NoPrimary,
            "it has no elected master: its data may differ from that of the other nodes".to_owned(),
        );
        return blockers.found;
    }
    check_masters(probed_pods, &mut blockers);
    check_health(view, &mut blockers);
    check_parts_known(view, &mut blockers);
    blockers.found
}

/// More than one elected master means a split cluster.
fn check_masters(probed_pods: &[ProbedPod<'_>], blockers: &mut Blockers<'_>) {
    let mut known: Vec<&str> = responding_nodes(probed_pods).filter_map(|node| node.master()).collect();
    known.sort_unstable();
    known.dedup();
    if known.len() > 1 {
        blockers.add(Rule::TwoPrimaries, format!("the nodes report {} different elected masters", known.len()));
    }
}

fn check_health(view: &ClusterView, blockers: &mut Blockers<'_>) {
    let health = match &view.health {
        Known::Value(health) => health,
        Known::Unknown(why) => return blockers.unknown(Rule::Health, "cluster health is", why),
    };
    let shards = |number: u64| count(number, "shard");
    if health.status != "green" {
        let unassigned = match health.unassigned_shards {
            0 => String::new(),
            some => format!(": {} unassigned", shards(some)),
        };
        blockers.add(Rule::Health, format!("cluster health is {}{unassigned}", health.status));
    }
    if health.relocating_shards > 0 {
        blockers.add(Rule::DataMoving, format!("{} relocating to other nodes", shards_are(health.relocating_shards)));
    }
    if health.initializing_shards > 0 {
        blockers.add(Rule::DataMoving, format!("{} initializing", shards_are(health.initializing_shards)));
    }
}

fn shards_are(number: u64) -> String {
    format!("{} {}", count(number, "shard"), if number == 1 { "is" } else { "are" })
}

fn check_parts_known(view: &ClusterView, blockers: &mut Blockers<'_>) {
    if let Some(why) = view.shards.why() {
        blockers.unknown(Rule::LastCopy, "the location of the shards is", why);
    }
    if let Some(why) = view.coordination.why().or(view.nodes.why()) {
        blockers.unknown(Rule::Quorum, "the voting configuration is", why);
    } else if view.row(blockers.probed.name()).is_none() {
        blockers.unknown(Rule::Quorum, "whether the node votes is", "the master does not list this node");
    }
}

/// Returns the shards, and the voters of the current and of the next voting configuration.
pub(super) fn parts(probed_pods: &[ProbedPod<'_>], view: &ClusterView) -> Vec<Part> {
    let pod_of = |node: &str| probed_pods.iter().find(|probed| probed.name() == node).map(|probed| probed.pod.name());
    let mut parts = view.shards.value().map(|shards| shards.parts(pod_of)).unwrap_or_default();
    if let (Known::Value(coordination), Known::Value(rows)) = (&view.coordination, &view.nodes) {
        let vote = |id: &String| {
            let row = rows.iter().find(|row| row.id == *id);
            PartCopy::new(row.and_then(|row| pod_of(&row.name)), row.is_some())
        };
        let configurations = [&coordination.last_committed_config, &coordination.last_accepted_config];
        parts.extend(configurations.map(|voters| Part::voters("voter", voters.iter().map(vote))));
    }
    parts
}
