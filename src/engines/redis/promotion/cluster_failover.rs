//! Switchover in a Redis Cluster: a replica replaces the master of its slots.
//! <https://redis.io/docs/latest/commands/cluster-failover/>

use super::Switchover;
use super::check::{is_master, replicates_from};
use super::preconditions::test_logins;
use crate::engine_api::{MemberServer, Promotion, Redirect, SwitchoverDetails};
use crate::engines::redis::cluster::{ClusterView, slots};
use crate::engines::redis::operations;
use crate::model::{Objection, Rule};
use crate::phrase::few;
use crate::plan::{AppliedWhen, Step, Summary, Timeout, Undo, When};

/// Timeout until all nodes report the new master.
const STEP_TIMEOUT: Timeout = Timeout::seconds(120);

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let view = ClusterView::of(switchover.probed_pods);
    let objections = objections(switchover, &view);
    if !objections.is_empty() {
        return Promotion::refused(objections);
    }

    let from = switchover.from;
    let to = &switchover.request.candidate;
    let served = switchover
        .probed_pod(from)
        .and_then(|probed| probed.node())
        .map_or_default(|node| slots(node.slots));
    let failover_to = |member: &MemberServer| {
        let description = format!("promote {} (CLUSTER FAILOVER)", member.pod.name);
        member.command(description, operations::CLUSTER_FAILOVER.with(&[]))
    };
    let undo = Undo::by(
        failover_to(from),
        AppliedWhen::Observed(is_master(from)),
        vec![is_master(from), replicates_from(to, from)],
    );
    let promote = Step {
        when: When::Always,
        requires: Vec::new(),
        effect: failover_to(to),
        applied_when: AppliedWhen::Observed(is_master(to)),
        ensures: std::iter::once(is_master(to))
            .chain(future_replicas(switchover).map(|member| replicates_from(member, to)))
            .collect(),
        undo,
        timeout: STEP_TIMEOUT,
    };

    Promotion {
        summary: Summary::lossless(format!(
            "writes to {served} pause until {} has caught up",
            to.pod.name
        )),
        notes: vec!["the nodes redirect cluster clients to the new master".into()],
        before: test_logins(switchover, future_replicas(switchover), to),
        promote: vec![promote],
        details: SwitchoverDetails {
            redirect: Redirect::ByFailoverManager,
            ..SwitchoverDetails::default()
        },
        ..Promotion::default()
    }
}

/// Returns the replicas of the new master: the old one, and its other replicas.
fn future_replicas<'c>(switchover: &'c Switchover<'_>) -> impl Iterator<Item = &'c MemberServer> {
    let id = switchover
        .probed_pod(switchover.from)
        .and_then(|probed| probed.node())
        .map(|node| node.id.clone());
    let replicates_from = move |member: &&MemberServer| {
        let node = switchover
            .probed_pod(member)
            .and_then(|probed| probed.node());
        node.is_some_and(|node| node.master.is_some() && node.master == id)
    };
    std::iter::once(switchover.from).chain(
        switchover
            .siblings
            .iter()
            .map(|(member, _)| *member)
            .filter(replicates_from),
    )
}

fn objections(switchover: &Switchover<'_>, view: &ClusterView<'_>) -> Vec<Objection> {
    let mut objections = Vec::new();
    let down = view.pods_reporting_down();
    if !down.is_empty() {
        let reason = format!("the cluster is down according to {}", few(&down));
        objections.push(
            Rule::Health
                .transient(reason)
                .requirement("a majority of masters must elect the new one"),
        );
    }

    let failing: Vec<String> = view
        .nodes
        .values()
        .filter(|entry| !entry.failure_reporters.is_empty())
        .map(|entry| view.display_name(entry))
        .collect();
    if !failing.is_empty() {
        objections.push(
            Rule::MemberDown
                .transient(format!("{} marked as failing", few(&failing)))
                .requirement("all nodes must be healthy during a switchover"),
        );
    }

    let moving = view.pods_migrating_slots();
    if !moving.is_empty() {
        let reason = format!("slots are being migrated to or from {}", few(&moving));
        objections.push(
            Rule::DataMoving
                .transient(reason)
                .requirement("slots must not be migrated during a switchover"),
        );
    }

    let name = &switchover.request.candidate.pod.name;
    match &switchover.candidate.upstream {
        None => objections.push(Rule::NoReplica.permanent(format!("{name} is a master"))),
        Some(upstream) if !upstream.is_up || upstream.is_syncing => {
            let state = if upstream.is_syncing {
                "is syncing from its master"
            } else {
                "is not connected to its master"
            };
            objections.push(
                Rule::Replicating
                    .transient(format!("{name} {state}"))
                    .requirement("the candidate must be connected to its master"),
            );
        }
        Some(_) => {}
    }
    objections
}
