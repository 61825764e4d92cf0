//! Failover in a Redis Cluster that has not replaced a failed master by itself: its replicas are
//! not allowed to, or lag too much.
//!
//! A majority of masters must vote for the replica. The old master learns from them that another
//! node serves its slots, and becomes its replica. So its pod is deleted only after the promotion,
//! and may start again immediately.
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
use crate::phrase::{few, text};
use crate::plan::{Step, Timeout};

/// Timeout until all nodes report the new master.
const STEP_TIMEOUT: Timeout = Timeout::seconds(120);

/// The hint for a cluster without a majority of masters.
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
    let description = format!("promote {} (CLUSTER FAILOVER FORCE)", to.pod.name);
    let promote = failover.promote(
        to.command(description, operations::CLUSTER_FAILOVER_FORCE.with(&[])),
        STEP_TIMEOUT,
    );
    let ensures = promote
        .ensures
        .into_iter()
        .chain(shard_siblings(failover).map(|(member, _)| replicates_from(member, to)))
        .collect();

    Promotion {
        notes: vec![
            "the nodes redirect cluster clients to the new master".into(),
            text!(
                "the cluster makes {from} a replica when it restarts, and discards data that \
                 exists only on {from}"
            ),
        ],
        promote: vec![Step { ensures, ..promote }],
        details: FailoverDetails {
            unreplicated: Unreplicated::of(failover.data_loss()),
            redirect: Redirect::ByFailoverManager,
            rejoin: Some(Rejoin::ByFailoverManager(pod_replicates_from(from, to))),
            verify: None,
        },
        ..failover.base_promotion()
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
    objections.extend(check_majority(view));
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

/// A majority of masters must be able to vote.
fn check_majority(view: &ClusterView<'_>) -> Option<Objection> {
    let can_vote = |entry: &&ClusterNode<'_>| {
        entry.failure_reporters.is_empty()
            && view
                .probed_pod(entry)
                .is_none_or(|probed| probed.node().is_some())
    };
    let all = view.serving_masters().count();
    let voting = view.serving_masters().filter(can_vote).count();
    if is_majority(voting, all) {
        return None;
    }
    Some(
        Rule::Manager
            .permanent(format!("{voting} of {all} masters can vote"))
            .requirement("a majority of masters must elect the new one")
            .fix(TAKEOVER_HINT),
    )
}
