//! Failover in a Redis Cluster that has not replaced a failed master by itself: its replicas are
//! not allowed to, lag too much, or too few masters are left to vote.
//!
//! A majority of masters votes for the replica; without one, it takes over by itself. The old
//! master learns from the others that another node serves its slots, and becomes its replica. So
//! its pod is deleted only after the promotion, and may start again immediately.
//! <https://redis.io/docs/latest/commands/cluster-failover/>

use super::Failover;
use super::check::{pod_replicates_from, replicates_from};
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{FailoverDetails, MemberServer, Promotion, Redirect, Rejoin, Unreplicated};
use crate::engines::redis::cluster::{ClusterNode, ClusterView};
use crate::engines::redis::operations;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::ProbedPod;
use crate::model::{Objection, Rule};
use crate::phrase::{Text, few, text};
use crate::plan::{Step, Timeout};

/// Timeout until all nodes report the new master.
const STEP_TIMEOUT: Timeout = Timeout::seconds(120);

/// The hint for a cluster in which no master can be matched to a pod.
pub(super) const TAKEOVER_HINT: &str = "bring the other masters back first; if they are confirmed \
    to be down, run `CLUSTER FAILOVER TAKEOVER` on a replica: it takes over without a vote";

/// Returns the objections and steps.
pub(super) fn promotion(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    let view = ClusterView::of(failover.probed_pods);
    let objections = objections(failover, &view);
    if !objections.is_empty() {
        return Promotion::refused(objections);
    }

    let to = &failover.request.candidate;
    let from = failover.failed_primary.pod.as_str();
    let (mode, operation) = if has_majority(&view) {
        ("FORCE", operations::CLUSTER_FAILOVER_FORCE)
    } else {
        ("TAKEOVER", operations::CLUSTER_FAILOVER_TAKEOVER)
    };
    let description = format!("promote {} (CLUSTER FAILOVER {mode})", to.pod.name);
    let promote = failover.promote(to.command(description, operation.with(&[])), STEP_TIMEOUT);
    let ensures = promote
        .ensures
        .into_iter()
        .chain(shard_siblings(failover).map(|(member, _)| replicates_from(member, to)))
        .collect();

    let mut notes = vec![
        "the nodes redirect cluster clients to the new master".into(),
        text!(
            "the cluster makes {from} a replica when it restarts, and discards data that exists \
             only on {from}"
        ),
    ];
    notes.extend(unidentified_note(failover, &view));

    let mut base = failover.base_promotion();
    base.summary.clients = remaining_outage(failover, &view).unwrap_or_default();
    Promotion {
        notes,
        promote: vec![Step { ensures, ..promote }],
        details: FailoverDetails {
            unreplicated: Unreplicated::of(failover.data_loss()),
            redirect: Redirect::ByFailoverManager,
            rejoin: Some(Rejoin::ByFailoverManager(pod_replicates_from(from, to))),
            verify: None,
        },
        ..base
    }
}

/// Returns the other replicas of the same master.
fn shard_siblings<'s>(
    failover: &'s Failover<'_>,
) -> impl Iterator<Item = (&'s MemberServer, &'s Server)> {
    let master = candidate_pod(failover).and_then(|candidate| candidate.node()?.master.clone());
    let same = move |member: &MemberServer| {
        let node = failover.probed_pod(member).and_then(ProbedPod::node);
        master.is_some() && node.is_some_and(|node| node.master == master)
    };
    failover
        .siblings
        .iter()
        .copied()
        .filter(move |(member, _)| same(member))
}

fn candidate_pod<'s>(failover: &'s Failover<'_>) -> Option<&'s ProbedPod<'s>> {
    failover.probed_pod(&failover.request.candidate)
}

fn objections(failover: &Failover<'_>, view: &ClusterView<'_>) -> Vec<Objection> {
    let name = &failover.request.candidate.pod.name;
    let from = failover.failed_primary.pod.as_str();
    let master = candidate_pod(failover).and_then(|candidate| candidate.node()?.master.as_deref());
    let Some(entry) = master.and_then(|master| view.nodes.get(master)) else {
        return vec![Rule::NoReplica.permanent(format!("{name} is a master"))];
    };

    // A node without a pod counts as the failed master: its pod may have been deleted or recreated.
    let is_failed_primary = view
        .probed_pod(entry)
        .is_none_or(|probed| probed.name() == from);
    if !is_failed_primary || entry.failure_reporters.is_empty() {
        let reason = format!(
            "{name} is a replica of {}, which is not failing",
            view.display_name(entry)
        );
        return vec![Rule::TwoPrimaries.permanent(reason).requirement(format!(
            "a replica can replace only its own master, and the failed one is {from}"
        ))];
    }

    let mut objections = failover.check_replica(&failover.request.candidate, failover.candidate);
    objections.extend(failover.check_most_advanced(shard_siblings(failover)));
    objections.extend(check_takeover(view));
    let moving = view.pods_migrating_slots();
    if !moving.is_empty() {
        let reason = format!("slots are being migrated to or from {}", few(&moving));
        objections.push(
            Rule::DataMoving
                .transient(reason)
                .requirement("slots must not be migrated during a failover"),
        );
    }
    objections
}

/// Whether enough masters are left to elect a replica.
fn has_majority(view: &ClusterView<'_>) -> bool {
    let all = view.serving_masters().count();
    is_majority(all - view.failed_masters().count(), all)
}

/// A takeover needs no vote. So masters that still run would keep their slots on the other side of
/// a network partition, and may be the majority there.
fn check_takeover(view: &ClusterView<'_>) -> Option<Objection> {
    if has_majority(view) {
        return None;
    }
    let may_run = |master: &&ClusterNode<'_>| {
        let responds = view.probed_pod(master).and_then(ProbedPod::node).is_some();
        responds || master.failure_reporters.is_empty()
    };
    let running = view.failed_masters().filter(may_run);
    let names: Vec<String> = running.map(|master| view.display_name(master)).collect();
    if names.is_empty() {
        return None;
    }
    let all = view.serving_masters().count();
    let voting = all - view.failed_masters().count();
    let reason = format!(
        "{voting} of {all} masters can vote, and {} may still run",
        few(&names)
    );
    Some(
        Rule::Manager
            .transient(reason)
            .requirement("a replica takes over without a vote only if the other masters are down")
            .fix("check the network between the nodes, also on the port of the cluster bus"),
    )
}

/// The note on a failed master that is known only by its former address.
fn unidentified_note(failover: &Failover<'_>, view: &ClusterView<'_>) -> Option<Text> {
    let id = candidate_pod(failover)?.node()?.master.as_deref()?;
    let master = view.nodes.get(id).filter(|master| master.pod.is_none())?;
    let note = text!(
        "no pod has the address of the failed master, {}: {} stands for it, but it may be another \
         member that is down",
        view.display_name(master),
        failover.failed_primary.pod
    );
    Some(note.essential())
}

/// What the failed masters of other shards mean for the clients.
fn remaining_outage(failover: &Failover<'_>, view: &ClusterView<'_>) -> Option<String> {
    let own = candidate_pod(failover)?.node()?.master.as_ref()?;
    let others = view.failed_masters().filter(|other| other.node.id != *own);
    let names: Vec<String> = others.map(|other| view.display_name(other)).collect();
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "the slots of {} stay down: unless the cluster then elects a master for them, repeat this \
         failover",
        few(&names)
    ))
}
