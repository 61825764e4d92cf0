//! Failover in a Redis Cluster that has not replaced a failed master by itself: its replicas are not allowed to, or lag too much.
//!
//! A majority of masters must vote for the replica. The old master learns from them that another node serves its slots, and
//! becomes its replica. So its pod is deleted only after the promotion, and may start again at once.

use super::check::{follows, follows_by_name};
use super::eligibility::{no, passing};
use super::failover::Failover;
use crate::engine::redis::cluster::{ClusterNode, ClusterView};
use crate::engine::redis::probe::change;
use crate::engine::redis::server::Server;
use crate::engine::redis::topology::ProbedPod;
use crate::engine::voting_group::is_majority;
use crate::engine::{MemberServer, Promotion};
use crate::phrase::few;
use crate::plan::{Limit, Objection, Step};

/// How long it may take until all nodes know the new master.
const LIMIT: Limit = Limit::seconds(120);

/// What to do if there is no majority of masters.
pub(super) const TAKEOVER: &str = "bring the other masters back first; if they are confirmed to be \
    down, run `CLUSTER FAILOVER TAKEOVER` on a replica: it takes over without a vote";

/// Returns the objections and steps.
pub(super) fn promotion(failover: &Failover<'_>) -> Promotion {
    let view = ClusterView::of(&failover.subjects);
    let objections = objections(failover, &view);
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    let (to, from) = (&failover.promoting.candidate, failover.lost.pod.as_str());
    let words = format!("promote {} (CLUSTER FAILOVER FORCE)", to.pod.name);
    let lead = failover.promote(to.command(words, change(include_str!("cluster-failover.sh"), &["server", "FORCE"])), LIMIT);
    let ensures = lead.ensures.into_iter().chain(beside(failover).map(|(place, _)| follows(place, to))).collect();
    Promotion {
        notes: vec![
            "the nodes redirect cluster clients to the new master".to_owned(),
            format!(
                "the cluster makes {from} a replica when it comes back, and discards data that exists only on {from}"
            ),
        ],
        promote: vec![Step { ensures, ..lead }],
        moves_clients: true,
        rejoins_when: Some(follows_by_name(from, to)),
        ..failover.without_steps()
    }
}

/// Returns the other replicas of the same master.
fn beside<'s>(failover: &'s Failover<'_>) -> impl Iterator<Item = (&'s MemberServer, &'s Server)> {
    let master = own(failover).and_then(|own| own.node()?.master.clone());
    let same = move |place: &MemberServer| {
        let node = failover.subject(place).and_then(ProbedPod::node);
        master.is_some() && node.is_some_and(|node| node.master == master)
    };
    failover.siblings.iter().map(|(place, server)| (*place, server)).filter(move |(place, _)| same(place))
}

fn own<'s>(failover: &'s Failover<'_>) -> Option<&'s ProbedPod<'s>> {
    failover.subject(&failover.promoting.candidate)
}

fn objections(failover: &Failover<'_>, view: &ClusterView<'_>) -> Vec<Objection> {
    let (name, from) = (&failover.promoting.candidate.pod.name, failover.lost.pod.as_str());
    let master = own(failover).and_then(|own| own.node()?.master.as_deref());
    let Some(seat) = master.and_then(|master| view.nodes.get(master)) else {
        return vec![no("noReplica", format!("{name} is a master"), "only a replica can be promoted")];
    };
    // A deleted or recreated pod matches no node.
    let is_lost = view.subject(seat).is_none_or(|probed| probed.name() == from);
    if !is_lost || seat.failing_for.is_empty() {
        let measured = format!("{name} is a replica of {}, which is not failing", view.called(seat));
        return vec![no(
            "otherMaster",
            measured,
            format!("a replica can replace only its own master, and the failed one is {from}"),
        )];
    }
    let mut found = failover.of_replica(&failover.promoting.candidate, &failover.candidate);
    found.extend(failover.most_advanced(beside(failover)));
    found.extend(majority(view));
    let moving = view.moving();
    if !moving.is_empty() {
        let measured = format!("slots are being migrated to or from {}", few(&moving));
        found.push(passing("slotsMoving", measured, "slots must not be migrated during a failover"));
    }
    found
}

/// A majority of masters must be able to vote.
fn majority(view: &ClusterView<'_>) -> Option<Objection> {
    let votes = |seat: &&ClusterNode<'_>| {
        seat.failing_for.is_empty() && view.subject(seat).is_none_or(|probed| probed.node().is_some())
    };
    let (all, there) = (view.serving().count(), view.serving().filter(votes).count());
    (!is_majority(there, all)).then(|| {
        no("majority", format!("{there} of {all} masters can vote"), "a majority of masters must elect the new one")
            .way_out(TAKEOVER)
    })
}
