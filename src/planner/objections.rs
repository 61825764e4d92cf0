//! Reasons against a change that several commands share.

use super::Situation;
use crate::analyze::report::Rollout;
use crate::model::{Code, PodName, Resource, Role};
use crate::phrase::kubectl;
use crate::plan::{Confirmation, Objection, ObjectionKind};

/// Removes the objections that `--allow` overrides.
pub(super) fn without_overridden(mut found: Vec<Objection>, allowed: &[String]) -> Vec<Objection> {
    found.retain(|objection| objection.allow.is_none_or(|word| !allowed.iter().any(|one| one == word)));
    found
}

/// `--allow downtime` accepts no data loss, but a primary that keeps its data only in memory restarts empty.
pub(super) fn check_persistence(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let role = situation.topology.member(member).and_then(|one| one.role.value());
    let subject = format!("pod/{member}");
    let finding =
        situation.report.findings.iter().find(|one| one.code == Code::PersistenceOff && one.subject == subject);
    let objection = match finding {
        Some(finding) => Objection::new("emptyPrimary", ObjectionKind::Permanent, &finding.message, &finding.why),
        // The settings of a running server do not show which file its next start reads.
        None => check_restart(situation, member).filter(|_| matches!(role, Some(Role::Primary | Role::Peer)))?,
    };
    let hint = "make sure that the configuration of its next start loads the saved data, or switch over to a replica";
    Some(objection.hint(hint).allow("empty-primary"))
}

/// A member that is down could not save its latest data.
pub(super) fn check_restart(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let risk = situation.with_answers(|answers| (situation.engine.restart_risk)(answers, member))?;
    Some(
        Objection::new(
            "emptyPrimary",
            ObjectionKind::Permanent,
            risk,
            "it must start with all data; replicas would discard theirs",
        )
        .hint(format!("run a failover first: `{}`", situation.command("promote", " --failover")))
        .allow("empty-primary"),
    )
}

pub(super) fn check_not_deleting(situation: &Situation<'_>) -> Option<Objection> {
    situation.workload.meta.deleting.map(|_| {
        Objection::new(
            "deleting",
            ObjectionKind::Permanent,
            "the StatefulSet is being deleted",
            "it can no longer be changed",
        )
    })
}

/// Refuses if the resources that all other checks need could not be read.
pub(super) fn check_required_reads(situation: &Situation<'_>) -> Vec<Objection> {
    let gaps = [Resource::Pods, Resource::Claims].into_iter().filter_map(|needed| situation.snapshot.gap(needed));
    gaps.map(|gap| Objection::new("notRead", ObjectionKind::Unknown, gap.to_string(), "unknown counts as unsafe"))
        .collect()
}

/// Refuses if an autoscaler scales the StatefulSet; `rule` is the rule that this violates.
pub(super) fn check_autoscalers(situation: &Situation<'_>, rule: &str) -> Vec<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Autoscalers) {
        let measured = format!("autoscalers are unknown ({})", gap.why);
        return vec![Objection::new("autoscaler", ObjectionKind::Unknown, measured, rule).allow("autoscaler")];
    }
    let found = situation.report.findings.iter().filter(|finding| finding.code == Code::AutoscalerPresent);
    found
        .map(|finding| {
            let edit = || kubectl("edit {} -n {}", &[&finding.subject, &situation.workload.meta.namespace]);
            Objection::new("autoscaler", ObjectionKind::Permanent, finding.message.clone(), rule)
                .hint(format!("pause it first: `{}`", finding.next.clone().unwrap_or_else(edit)))
                .allow("autoscaler")
        })
        .collect()
}

pub(super) fn check_rollout(situation: &Situation<'_>) -> Option<Objection> {
    let (kind, measured) = match &situation.report.head.rollout {
        Rollout::Complete => return check_partition(situation),
        Rollout::InProgress { updated } => {
            (ObjectionKind::Transient, format!("a rollout is in progress ({updated} pods have the new revision)"))
        }
        Rollout::Stuck { pod, .. } => (ObjectionKind::Permanent, format!("a rollout is stuck at {pod}")),
        Rollout::Partitioned { partition, .. } => {
            (ObjectionKind::Permanent, format!("a rollout stops at partition {partition}"))
        }
        Rollout::WaitsForDeletion { updated } => (
            ObjectionKind::Permanent,
            format!("pods get the new revision only when they are deleted (OnDelete; {updated} have it)"),
        ),
    };
    Some(
        Objection::new("rollout", kind, measured, "all pods must have the same revision")
            .hint("finish the rollout first"),
    )
}

fn check_partition(situation: &Situation<'_>) -> Option<Objection> {
    let partition = situation.report.head.partition.filter(|partition| *partition > 0)?;
    Some(
        Objection::new(
            "rollout",
            ObjectionKind::Permanent,
            format!("partition {partition} is set"),
            "the partition must be 0",
        )
        .hint("set it to 0 first"),
    )
}

/// The word to type for a node that sends no heartbeats.
pub(super) fn node_off_confirmation(node: &str) -> Confirmation {
    Confirmation {
        statement: format!("make sure that node/{node} is off, and nothing runs on it"),
        word: node.to_owned(),
    }
}

/// Refuses because the node was not confirmed to be off, and there is no prompt.
pub(super) fn node_off_unconfirmed(node: &str, pod: &str, rule: &str) -> Objection {
    let measured = format!("node/{node} is NotReady: it is unknown whether {pod} still runs there");
    Objection::new("nodeOff", ObjectionKind::Unknown, measured, rule)
        .hint("power it off, and confirm this with --allow node-off")
        .allow("node-off")
}
