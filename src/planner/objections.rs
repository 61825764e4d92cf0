//! Reasons against a change that several commands share.

use super::Situation;
use crate::analyze::facts::Rollout;
use crate::model::{Code, Command, Objection, ObjectionKind, Resource, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::Confirmation;

pub(super) fn check_not_deleting(situation: &Situation<'_>) -> Option<Objection> {
    situation
        .workload
        .meta
        .deleting
        .map(|_| Rule::Deleting.permanent("the StatefulSet is being deleted"))
}

/// Refuses if the resources that all other checks need could not be read.
pub(super) fn check_required_reads(situation: &Situation<'_>) -> Vec<Objection> {
    let gaps = [Resource::Pods, Resource::Claims]
        .into_iter()
        .filter_map(|needed| situation.snapshot.gap(needed));
    gaps.map(|gap| Rule::NotRead.unknown(gap.to_string()))
        .collect()
}

/// Refuses if an autoscaler scales the StatefulSet; `rule` is the rule that this violates.
pub(super) fn check_autoscalers(situation: &Situation<'_>, rule: &str) -> Vec<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Autoscalers) {
        let reason = format!("autoscalers are unknown ({})", gap.why);
        return vec![Rule::Autoscaler.unknown(reason).requirement(rule)];
    }

    let found = situation
        .database
        .findings
        .iter()
        .filter(|finding| finding.code == Code::AutoscalerPresent);
    found
        .map(|finding| {
            let edit = || {
                kubectl(
                    "edit {} -n {}",
                    &[&finding.subject.id(), &situation.workload.meta.namespace],
                )
            };
            Rule::Autoscaler
                .permanent(finding.message())
                .requirement(rule)
                .fix(text!(
                    "pause it first: {}",
                    finding.next.as_ref().map_or_else(edit, Command::line)
                ))
        })
        .collect()
}

pub(super) fn check_rollout(situation: &Situation<'_>) -> Option<Objection> {
    let (kind, reason) = match &situation.database.head.rollout {
        Rollout::Complete => return check_partition(situation),
        Rollout::InProgress { updated } => (
            ObjectionKind::Transient,
            format!("a rollout is in progress ({updated} pods have the new revision)"),
        ),
        Rollout::Stuck { pod, .. } => (
            ObjectionKind::Permanent,
            format!("a rollout is stuck at {pod}"),
        ),
        Rollout::Partitioned { partition, .. } => (
            ObjectionKind::Permanent,
            format!("a rollout stops at partition {partition}"),
        ),
        Rollout::WaitsForDeletion { updated } => (
            ObjectionKind::Permanent,
            format!(
                "pods get the new revision only when they are deleted (OnDelete; {updated} have it)"
            ),
        ),
    };
    Some(
        Rule::Rollout
            .objection(kind, reason)
            .fix("finish the rollout first"),
    )
}

fn check_partition(situation: &Situation<'_>) -> Option<Objection> {
    let partition = situation
        .database
        .head
        .partition
        .filter(|partition| *partition > 0)?;
    Some(
        Rule::Rollout
            .permanent(format!("partition {partition} is set"))
            .requirement("the partition must be 0")
            .fix("set it to 0 first"),
    )
}

/// The word to type for a node that sends no heartbeats.
pub(super) fn node_off_confirmation(node: &str) -> Confirmation {
    Confirmation {
        statement: format!("node/{node} is powered off, and nothing runs on it"),
        word: node.to_owned(),
        is_about_node_off: true,
    }
}

/// Refuses because the node was not confirmed to be off, and there is no prompt.
pub(super) fn node_off_unconfirmed(node: &str, pod: &str, rule: &str) -> Objection {
    let reason = format!("node/{node} is NotReady: it is unknown whether {pod} still runs there");
    Rule::NodeOff
        .unknown(reason)
        .requirement(rule)
        .fix("power it off, and confirm this with --allow node-off")
}
