//! Reasons against a change that several commands share.

use super::owner::{self, Touched};
use crate::analyze::facts::Rollout;
use crate::model::{
    ClaimPolicy, Code, Command, Finding, Known, Needs, Objection, ObjectionKind, PodName, Resource,
    Role, Rule, Severity,
};
use crate::phrase::{kubectl, list, text};
use crate::plan::Confirmation;
use crate::planner::Situation;

pub(crate) const HAS_COPY: &str = "another member must have a complete copy of the data";

pub(crate) fn check_not_deleting(situation: &Situation<'_>) -> Option<Objection> {
    situation
        .workload
        .meta
        .deleting
        .map(|_| Rule::Deleting.permanent("the StatefulSet is being deleted"))
}

/// Refuses if the resources that all other checks need could not be read.
pub(crate) fn check_required_reads(situation: &Situation<'_>) -> Vec<Objection> {
    let gaps = [Resource::Pods, Resource::Claims]
        .into_iter()
        .filter_map(|needed| situation.snapshot.gap(needed));
    gaps.map(|gap| Rule::NotRead.unknown(gap.to_string()))
        .collect()
}

/// Refuses if an autoscaler scales the StatefulSet; `rule` is the rule that this violates.
pub(crate) fn check_autoscalers(situation: &Situation<'_>, rule: &str) -> Vec<Objection> {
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

pub(crate) fn check_rollout(situation: &Situation<'_>) -> Option<Objection> {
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
pub(crate) fn node_off_confirmation(node: &str) -> Confirmation {
    Confirmation {
        statement: format!("node/{node} is powered off, and nothing runs on it"),
        word: node.to_owned(),
        is_about_node_off: true,
    }
}

/// Refuses because the node was not confirmed to be off, and there is no prompt.
pub(crate) fn node_off_unconfirmed(node: &str, pod: &str, rule: &str) -> Objection {
    let reason = format!("node/{node} is NotReady: it is unknown whether {pod} still runs there");
    Rule::NodeOff
        .unknown(reason)
        .requirement(rule)
        .fix("power it off")
}

/// Refuses unless the primary, or the other peers together, are known to have all data.
pub(crate) fn check_other_copies(situation: &Situation<'_>, name: &PodName) -> Option<Objection> {
    let can_refill = situation.engine.copies.can_refill;
    if let Some(verdict) = situation.with_answers(|answers| can_refill(answers, name)) {
        return verdict.objection();
    }

    let topology = &situation.topology;
    let refuse =
        |kind, why: String| Some(Rule::CopyKept.objection(kind, why).requirement(HAS_COPY));
    if !topology.is_peer_cluster() {
        let followers = topology
            .member(name)
            .and_then(|member| member.followers.as_ref())
            .filter(|all| !all.is_empty());
        let doubts = [
            Code::TwoPrimaries,
            Code::StalePrimary,
            Code::PrimaryBehind,
            Code::DataDirectoryShared,
        ];
        let doubt = situation
            .database
            .findings
            .iter()
            .find(|finding| doubts.contains(&finding.code));
        let why = if let Some(doubt) = doubt {
            doubt.message()
        } else if situation.is_primary(name) {
            format!("{name} is the primary")
        } else if topology.primaries().count() != 1 {
            "no other member is known to be the only primary".to_owned()
        } else {
            let followers = followers?;
            format!("{} replicate from {name}", list(followers))
        };
        return refuse(ObjectionKind::Permanent, why);
    }

    // If the engine can recover a cluster from a single member, every member has all data.
    if situation.recovery().is_some() && topology.serving().any(|other| other.pod != *name) {
        let split = topology
            .findings
            .iter()
            .find(|finding| finding.code == Code::TwoPrimaries)?;
        return refuse(ObjectionKind::Permanent, split.message());
    }

    if let Some(other) = topology
        .members
        .iter()
        .find(|other| other.pod != *name && other.role != Known::Value(Role::Peer))
    {
        return refuse(
            ObjectionKind::Transient,
            format!("{} is not known to be in the cluster", other.pod),
        );
    }

    // All others have responded, so an unresponsive member is this one.
    let unknown = topology
        .objections
        .iter()
        .filter(|objection| objection.rule != Rule::Unresponsive)
        .find(|objection| !objection.is_about(name) && objection.is_unknown())
        .map(|objection| objection.reason.as_str());
    let critical = topology
        .findings
        .iter()
        .find(|finding| finding.severity == Severity::Critical)
        .map(Finding::message);
    if let Some(why) = critical.as_deref().or(unknown) {
        return refuse(ObjectionKind::Unknown, why.to_owned());
    }
    if topology.members.len() < 2 {
        return refuse(
            ObjectionKind::Unknown,
            "there is no other member".to_owned(),
        );
    }

    let lost = topology
        .parts
        .iter()
        .find(|part| part.needs == Needs::Copy && part.shortage(|pod| pod == name).is_some())?;
    refuse(
        ObjectionKind::Permanent,
        format!(
            "{} {} is in sync on no other member",
            lost.noun,
            lost.name.as_deref().unwrap_or_default()
        ),
    )
}

/// Refuses while pods differ from their template, or that is not known yet.
pub(crate) fn check_revision(situation: &Situation<'_>) -> Option<Objection> {
    if let Some(rollout) = check_rollout(situation) {
        return Some(rollout);
    }
    if situation.workload.is_observed() {
        return None;
    }
    let reason = "the controller has not observed the latest change";
    let rule = "the revision must be known";
    Some(Rule::NotObserved.transient(reason).requirement(rule))
}

/// The reasons against any recreation of the StatefulSet.
pub(crate) fn check_recreatable(situation: &Situation<'_>) -> Vec<Objection> {
    let mut objections = Vec::from_iter(check_revision(situation));
    objections.extend(owner::check(
        situation,
        Touched::Manifest(
            "with the old template it may replace the StatefulSet together with its pods",
        ),
    ));
    if situation.workload.when_scaled == ClaimPolicy::Delete {
        let risk = "a tool that creates the StatefulSet meanwhile, with fewer replicas or none \
                    set, deletes volumes";
        objections.push(
            Rule::Gitops
                .permanent("its PVCs are deleted on scale-down (whenScaled: Delete)")
                .requirement(risk)
                .fix("suspend all tools that apply its manifest"),
        );
    }

    let finalizers = &situation.workload.meta.finalizers;
    if !finalizers.is_empty() {
        let reason = format!("the StatefulSet has the finalizer {}", list(finalizers));
        objections.push(
            Rule::Owner
                .permanent(reason)
                .requirement("its controller may clean up when the StatefulSet is deleted"),
        );
    }
    objections
}
