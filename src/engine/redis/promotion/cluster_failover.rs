//! Switchover in a Redis Cluster: a replica replaces the master of its slots.

use super::Switchover;
use super::check::{follows, leads};
use super::eligibility::{no, passing};
use crate::engine::redis::cluster::{ClusterView, slots};
use crate::engine::redis::probe::change;
use crate::engine::{MemberServer, Promotion};
use crate::phrase::few;
use crate::plan::{AppliedWhen, Limit, Objection, Step, Undo, When};

/// How long it may take until all nodes know the new master.
const LIMIT: Limit = Limit::seconds(120);

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion {
    let view = ClusterView::of(&switchover.subjects);
    let objections = objections(switchover, &view);
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let served =
        switchover.subject(from).and_then(|probed| probed.node()).map(|node| slots(node.slots)).unwrap_or_default();
    let take = |place: &MemberServer| {
        let words = format!("promote {} (CLUSTER FAILOVER)", place.pod.name);
        place.command(words, change(include_str!("cluster-failover.sh"), &["server"]))
    };
    let undo = Undo::by(take(from), AppliedWhen::Observed(leads(from)), vec![leads(from), follows(to, from)]);
    let lead = Step {
        when: When::Always,
        requires: Vec::new(),
        effect: take(to),
        applied_when: AppliedWhen::Observed(leads(to)),
        ensures: std::iter::once(leads(to)).chain(others(switchover).map(|place| follows(place, to))).collect(),
        undo,
        limit: LIMIT,
    };
    Promotion {
        summary: format!("no data loss; writes to {served} pause until {} has caught up", to.pod.name),
        notes: vec!["the nodes redirect cluster clients to the new master".to_owned()],
        promote: vec![lead],
        moves_clients: true,
        ..Promotion::default()
    }
}

/// Returns the replicas of the new master: the old one, and its other replicas.
fn others<'c>(switchover: &'c Switchover<'_>) -> impl Iterator<Item = &'c MemberServer> {
    let id = switchover.subject(switchover.from).and_then(|probed| probed.node()).map(|node| node.id.clone());
    let follows = move |place: &&MemberServer| {
        let node = switchover.subject(place).and_then(|subject| subject.node());
        node.is_some_and(|node| node.master.is_some() && node.master == id)
    };
    std::iter::once(switchover.from).chain(switchover.siblings.iter().map(|(place, _)| *place).filter(follows))
}

fn objections(switchover: &Switchover<'_>, view: &ClusterView<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    let down = view.down_for();
    if !down.is_empty() {
        let measured = format!("the cluster is down according to {}", few(&down));
        found.push(passing("clusterDown", measured, "a majority of masters must elect the new one"));
    }
    let failing: Vec<String> =
        view.nodes.values().filter(|seat| !seat.failing_for.is_empty()).map(|seat| view.called(seat)).collect();
    if !failing.is_empty() {
        found.push(passing(
            "nodeFails",
            format!("{} marked as failing", few(&failing)),
            "all nodes must be healthy during a switchover",
        ));
    }
    let moving = view.moving();
    if !moving.is_empty() {
        let measured = format!("slots are being migrated to or from {}", few(&moving));
        found.push(passing("slotsMoving", measured, "slots must not be migrated during a switchover"));
    }
    let name = &switchover.promoting.candidate.pod.name;
    match &switchover.candidate.upstream {
        None => found.push(no("noReplica", format!("{name} is a master"), "only a replica can be promoted")),
        Some(upstream) if !upstream.is_up || upstream.copies => {
            let state = if upstream.copies { "is syncing from its master" } else { "is not connected to its master" };
            found.push(passing(
                "notReplicating",
                format!("{name} {state}"),
                "the candidate must be connected to its master",
            ));
        }
        Some(_) => {}
    }
    found
}
