//! Blockers for stopping a server: replicas that writes require, slots, the last replica.

use itertools::Itertools;

use super::cluster::{ClusterView, slots};
use super::sentinel::MonitoredMaster;
use super::server::Server;
use super::topology::{ProbedPod, ProbedPods};
use crate::engine_api::voting_group::is_majority;
use crate::model::{Known, Objection, Rule};
use crate::phrase::few;

/// The server of the master, unless there are several.
pub(super) fn only_master<'p>(probed_pods: &'p ProbedPods<'_>) -> Option<&'p Server> {
    let masters = probed_pods.iter().filter(|probed| probed.is_master());
    masters.exactly_one().ok()?.server()
}

/// Returns the blockers for stopping a replica: the master may refuse writes without it.
pub(super) fn replica_blockers(probed_pods: &ProbedPods<'_>) -> Vec<Objection> {
    let Some(master) = only_master(probed_pods) else {
        return Vec::new();
    };
    let replicas = probed_pods.iter().filter(|probed| {
        probed
            .server()
            .is_some_and(|server| server.upstream.is_some())
    });
    let objection = |probed: &ProbedPod<'_>| {
        let why = min_replicas_violation(master, &[probed])?;
        Some(Rule::MinReplicas.for_now(why).about(probed.pod.name()))
    };
    replicas.filter_map(objection).collect()
}

/// Returns the blockers for stopping a sentinel, if the configured quorum is more than the majority
/// that its vote counts for.
pub(super) fn sentinel_blockers(probed: &ProbedPod<'_>) -> Vec<Objection> {
    let blocker = |monitored: &MonitoredMaster| {
        let (quorum, known) = (monitored.quorum as usize, monitored.others.len() + 1);
        let left = monitored.others.iter().filter(|other| other.is_up).count();
        let why = format!(
            "{left} of {known} sentinels would remain; a failover needs the quorum of {quorum}"
        );
        (left < quorum && is_majority(left, known))
            .then(|| Rule::Quorum.transient(why).about(probed.pod.name()))
    };
    probed
        .details
        .sentinel
        .iter()
        .flatten()
        .flatten()
        .filter_map(blocker)
        .collect()
}

/// Returns the reason if the master would refuse writes without these replicas.
pub(super) fn min_replicas_violation(
    master: &Server,
    without: &[&ProbedPod<'_>],
) -> Option<Known<String>> {
    let required = match &master.min_replicas {
        Known::Value(0) => return None,
        Known::Value(required) => *required,
        Known::Unknown(why) => {
            return Some(Known::unknown(format!(
                "min-replicas-to-write is unknown ({why})"
            )));
        }
    };
    let Some(good) = master.good_replicas else {
        return Some(Known::unknown(
            "the number of connected replicas is unknown",
        ));
    };
    // Behind a proxy, the master lists its replicas under other addresses.
    let listed = |probed: &&&ProbedPod<'_>| {
        master
            .followers
            .iter()
            .any(|follower| probed.is_host(&follower.host))
            || probed
                .server()
                .and_then(|server| server.upstream.as_ref())
                .is_some_and(|upstream| upstream.is_up)
    };
    let left = good
        .saturating_sub(u32::try_from(without.iter().filter(listed).count()).unwrap_or(u32::MAX));
    let why = format!(
        "writes would be refused: {left} of {required} required replicas would remain \
         (min-replicas-to-write)"
    );
    (left < required).then_some(Known::Value(why))
}

/// Returns the blockers for stopping the node of a pod while all other nodes stay as they are.
pub(super) fn node_blockers(probed: &ProbedPod<'_>, view: &ClusterView<'_>) -> Vec<Objection> {
    // A node that does not respond has an unknown role, which is an objection already.
    let Some(node) = probed.node() else {
        return Vec::new();
    };
    if probed.nodes().is_some_and(super::nodes::Nodes::is_alone) {
        let why = format!("it is a cluster of its own with {}", slots(node.slots));
        return Vec::from_iter(
            (node.slots > 0).then(|| Rule::LastCopy.transient(why).about(probed.pod.name())),
        );
    }
    let mut found = Vec::new();
    let down = view.pods_reporting_down();
    if !down.is_empty() {
        found.push(
            Rule::Health.transient(format!("the cluster is down according to {}", few(&down))),
        );
    }
    let failing: Vec<String> = view
        .nodes
        .values()
        .filter(|entry| !entry.failure_reporters.is_empty() && entry.node.id != node.id)
        .map(|entry| view.display_name(entry))
        .collect();
    if !failing.is_empty() {
        found.push(
            Rule::MemberDown.transient(format!("{} already marked as failing", few(&failing))),
        );
    }
    let moving = view.pods_migrating_slots();
    if !moving.is_empty() {
        found.push(Rule::DataMoving.transient(format!(
            "slots are being migrated to or from {}",
            few(&moving)
        )));
    }
    let master = node
        .master
        .as_deref()
        .and_then(|id| view.probed_pod(view.nodes.get(id)?)?.server());
    if let Some(why) = master.and_then(|master| min_replicas_violation(master, &[probed])) {
        found.push(Rule::MinReplicas.for_now(why));
    }
    if node.master.is_none() && node.slots > 0 {
        let why = format!(
            "it is the master of {}: writes to them fail until a replica takes over",
            slots(node.slots)
        );
        found.push(Rule::Primary.transient(why));
    }
    found
        .into_iter()
        .map(|one| one.about(probed.pod.name()))
        .collect()
}
