//! Reasons not to stop a node: only copies of shards, votes, cluster health.

use super::node::Coordination;
use super::topology::{ClusterView, ProbedPod, responding_nodes};
use crate::engine::voting_group::majority_lost;
use crate::model::{Known, MemberBlocker};
use crate::phrase::{count, few};

/// Collects the objections against stopping one node.
struct Blockers<'s> {
    probed: &'s ProbedPod<'s>,
    found: Vec<MemberBlocker>,
}

impl Blockers<'_> {
    fn add(&mut self, code: &'static str, why: String) {
        self.found.push(MemberBlocker { pod: self.probed.pod.name(), code, why: Known::Value(why) });
    }

    fn unknown(&mut self, code: &'static str, what: &str, why: &str) {
        let why = Known::unknown(format!("{what} unknown ({why})"));
        self.found.push(MemberBlocker { pod: self.probed.pod.name(), code, why });
    }
}

/// Returns the objections against stopping the node of a pod while all others stay as they are.
pub(super) fn collect(probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>], view: &ClusterView) -> Vec<MemberBlocker> {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.node.is_err() {
        return Vec::new();
    }
    let mut blockers = Blockers { probed, found: Vec::new() };
    if probed.has_no_master() {
        blockers
            .add("noMaster", "it has no elected master: its data may differ from that of the other nodes".to_owned());
        return blockers.found;
    }
    check_masters(probed_pods, &mut blockers);
    check_health(view, &mut blockers);
    check_copies(view, &mut blockers);
    check_votes(view, &mut blockers);
    blockers.found
}

/// More than one elected master means a split cluster.
fn check_masters(probed_pods: &[ProbedPod<'_>], blockers: &mut Blockers<'_>) {
    let mut known: Vec<&str> = responding_nodes(probed_pods).filter_map(|node| node.master()).collect();
    known.sort_unstable();
    known.dedup();
    if known.len() > 1 {
        blockers.add("masters", format!("the nodes report {} different elected masters", known.len()));
    }
}

fn check_health(view: &ClusterView, blockers: &mut Blockers<'_>) {
    let health = match &view.health {
        Known::Value(health) => health,
        Known::Unknown(why) => return blockers.unknown("health", "cluster health is", why),
    };
    let shards = |number: u64| count(number, "shard");
    if health.status != "green" {
        let unassigned = match health.unassigned_shards {
            0 => String::new(),
            some => format!(": {} unassigned", shards(some)),
        };
        blockers.add("health", format!("cluster health is {}{unassigned}", health.status));
    }
    if health.relocating_shards > 0 {
        blockers.add("relocating", format!("{} relocating to other nodes", shards_are(health.relocating_shards)));
    }
    if health.initializing_shards > 0 {
        blockers.add("relocating", format!("{} initializing", shards_are(health.initializing_shards)));
    }
}

fn shards_are(number: u64) -> String {
    format!("{} {}", count(number, "shard"), if number == 1 { "is" } else { "are" })
}

fn check_copies(view: &ClusterView, blockers: &mut Blockers<'_>) {
    match &view.shards {
        Known::Value(shards) => {
            let last_copies = shards.only_active_on(blockers.probed.name());
            if !last_copies.is_empty() {
                let shards = if last_copies.len() == 1 { "shard" } else { "shards" };
                blockers.add("lastCopy", format!("it has the only active copy of {shards} {}", few(&last_copies)));
            }
        }
        Known::Unknown(why) => blockers.unknown("lastCopy", "the location of the shards is", why),
    }
}

/// Checks that a majority of the voting nodes remains, in the current and in the next voting configuration.
fn check_votes(view: &ClusterView, blockers: &mut Blockers<'_>) {
    let (coordination, rows) = match (&view.coordination, &view.nodes) {
        (Known::Value(coordination), Known::Value(rows)) => (coordination, rows),
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => {
            return blockers.unknown("quorum", "the voting configuration is", why);
        }
    };
    let Some(own) = view.row(blockers.probed.name()) else {
        let why = "the master does not list this node";
        return blockers.unknown("quorum", "whether the node votes is", why);
    };
    let Coordination { last_committed_config, last_accepted_config, .. } = coordination;
    for voters in [last_committed_config, last_accepted_config] {
        if !voters.contains(&own.id) {
            continue;
        }
        let remaining = voters.iter().filter(|id| **id != own.id && rows.iter().any(|row| row.id == **id)).count();
        if let Some(why) = majority_lost(remaining, voters.len(), "voter") {
            return blockers.add("quorum", why);
        }
    }
}
