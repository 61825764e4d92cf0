//! Progress of a rollout, and what blocks it.

use super::context::{OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use super::report::Rollout;
use super::state;
use super::{names, owners};
use crate::engines;
use crate::model::{Code, PodManagement, Resource, Severity, Topology, UpdateStrategy};
use crate::phrase;

pub(super) fn of(context: &SetContext<'_>) -> Rollout {
    let updated = u32::try_from(context.desired_ordinals().filter(|ordinal| is_updated(context, ordinal)).count())
        .unwrap_or(u32::MAX);
    let outdated: Vec<&OrdinalContext<'_>> =
        context.desired_ordinals().filter(|entry| is_outdated(context, entry)).collect();
    if outdated.is_empty() {
        return Rollout::Complete;
    }
    let UpdateStrategy::RollingUpdate { partition, .. } = &context.workload.update else {
        return Rollout::WaitsForDeletion { updated };
    };
    if outdated.iter().all(|entry| context.workload.is_held_by_partition(entry.ordinal)) {
        return Rollout::Partitioned { updated, partition: *partition };
    }
    match find_blocking_pod(context) {
        Some((entry, _)) => Rollout::Stuck { updated, pod: entry.name.clone() },
        None => Rollout::InProgress { updated },
    }
}

/// Whether a pod has the update revision.
pub(super) fn is_updated(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    let revision = ordinal.pod.and_then(|pod| pod.revision());
    revision.is_some_and(|revision| revision == context.workload.status.update_revision)
}

/// Whether a pod is known to have an old revision.
fn is_outdated(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    let update = &context.workload.status.update_revision;
    !update.is_empty() && ordinal.pod.and_then(|pod| pod.revision()).is_some_and(|revision| revision != update)
}

/// Whether a pod would get the current template if it were deleted, and another one is ready with that.
pub(super) fn is_left_behind(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    !context.workload.is_held_by_partition(ordinal.ordinal)
        && is_outdated(context, ordinal)
        && context.desired_ordinals().any(|other| other.is_ready() && is_updated(context, other))
}

/// The first ordinal that is updated: the partition counts from the StatefulSet's first ordinal.
fn first_updated(context: &SetContext<'_>, partition: u32) -> u32 {
    context.workload.first_ordinal.saturating_add(partition)
}

/// Finds the broken pod that the controller waits for, with the reason.
///
/// The controller updates from the highest ordinal down and waits for every pod that it has replaced. With
/// `OrderedReady` it first waits for any pod that is not ready, even one of an old revision.
fn find_blocking_pod<'s, 'a>(context: &'s SetContext<'a>) -> Option<(&'s OrdinalContext<'a>, String)> {
    let ordered = context.workload.pod_management == PodManagement::OrderedReady;
    let broken =
        |ordinal: &'s OrdinalContext<'a>| Some((ordinal, state::broken_reason(ordinal.pod?, context.index.now())?));
    let mut broken_pods: Vec<_> = context.desired_ordinals().filter_map(broken).collect();
    broken_pods.retain(|(entry, _)| ordered || is_updated(context, entry));
    if ordered { broken_pods.into_iter().next() } else { broken_pods.pop() }
}

pub(super) fn find(
    context: &SetContext<'_>,
    rollout: &Rollout,
    (engine, topology): (&str, &Topology),
    findings: &mut Findings,
) {
    if !context.index.has_read(Resource::Pods) {
        return;
    }
    let has_operator = owners::of(context.workload).is_some_and(|owner| owner.reverts && !owner.is_gitops);
    let engine = engines::by_name(engine).filter(|engine| engine.is_verified && !has_operator);
    let command = engine.map(|_| context.command("stateful rollout {}", &[&context.workload.meta.name]));
    let outdated: Vec<String> = context
        .desired_ordinals()
        .filter(|ordinal| is_outdated(context, ordinal))
        .map(|entry| entry.name.to_string())
        .collect();
    if matches!(rollout, Rollout::Stuck { .. }) {
        findings.add_optional(stuck_finding(context, command.as_deref()));
    }
    findings.add_optional(check_on_delete(context, rollout, &outdated, command.as_deref()));
    findings.add_optional(check_partition(context, rollout, &outdated, command.as_deref()));
    if *rollout == Rollout::Complete && engine.is_some_and(|engine| engine.promoter.is_some()) {
        findings.add_optional(check_order(context, topology));
    }
}

/// The controller replaces the highest ordinal first, whatever its role is.
fn check_order(context: &SetContext<'_>, topology: &Topology) -> Option<RawFinding> {
    let set = context.workload;
    let last = set.ordinals().next_back().filter(|last| set.replicas > 1 && !set.is_held_by_partition(*last))?;
    let pod = set.pod_name(last);
    let is_first = set.update != UpdateStrategy::OnDelete && topology.primaries().map(|one| &one.pod).eq([&pod]);
    let predicate = "is the primary, and the next rollout restarts it first, without a switchover";
    is_first.then(|| {
        RawFinding::new(Severity::Note, Code::RolloutOrder, Kind::Pod, pod.as_str(), predicate)
            .option("before you change the template", context.command("stateful rollout {} --hold", &[&set.meta.name]))
    })
}

/// `command` is that of this program, if it can do the rollout.
fn check_on_delete(
    context: &SetContext<'_>,
    rollout: &Rollout,
    outdated: &[String],
    command: Option<&str>,
) -> Option<RawFinding> {
    let finding = |severity, predicate: String| {
        RawFinding::new(severity, Code::OnDeletePending, Kind::Set, context.workload.meta.name.as_str(), predicate)
    };
    let Rollout::WaitsForDeletion { updated } = rollout else {
        let predicate = "has OnDelete, set by `rollout`: template changes reach no pod".to_owned();
        let held = finding(Severity::Note, predicate).option("apply a change, or end the hold", command?.to_owned());
        return context.workload.is_rollout_held().then_some(held);
    };
    let is_begun = *updated > 0 || context.workload.is_rollout_held();
    let severity = if is_begun && command.is_some() { Severity::Warning } else { Severity::Note };
    let predicate =
        format!("waits for {} to be deleted: {} an old revision", names::list(outdated), pronoun_has(outdated));
    let finding =
        finding(severity, predicate).why("with OnDelete, a pod gets the new revision only after it is deleted");
    Some(match command {
        Some(command) => finding.option("replace the pods in the order of roles", command.to_owned()),
        None => finding,
    })
}

fn pronoun_has(names: &[String]) -> &'static str {
    if names.len() == 1 { "it has" } else { "they have" }
}

fn stuck_finding(context: &SetContext<'_>, command: Option<&str>) -> Option<RawFinding> {
    let (ordinal, reason) = find_blocking_pod(context)?;
    let reason = if reason.is_empty() { "it is not ready".to_owned() } else { reason };
    let pod = ordinal.name.as_str();
    let delete = context.command("delete pod {}", &[&pod]);
    let (set, previous) = (&context.workload.meta.name, &context.workload.status.current_revision);
    let finding = |predicate: String| RawFinding::new(Severity::Warning, Code::RolloutStuck, Kind::Pod, pod, predicate);
    if !is_updated(context, ordinal) {
        let (action, command) = match command {
            Some(command) => (format!("replace {pod} first, and the others by role"), command.to_owned()),
            None => (format!("delete {pod}; its PVCs are kept"), delete),
        };
        return Some(
            finding(format!("has an old revision and blocks the rollout of {set}: {reason}"))
                .why("the controller waits until it is ready and does not replace it")
                .option(format!("if the new template corrects this, {action}"), command),
        );
    }
    // Without a number, `rollout undo` selects the last template before this one, which may be broken, too.
    let (action, back) = match command {
        _ if has_upgraded_member(context) => {
            ("correct it; do not go back, because a member already runs the new image", None)
        }
        Some(_) => ("go back", Some(context.command("stateful rollout {} --to-revision {}", &[set, previous]))),
        None => (
            "correct it, or run `rollout undo --to-revision` with the number of the last good one",
            Some(context.command("get controllerrevision {}", &[previous])),
        ),
    };
    let finding = finding(format!("has the new revision and blocks the rollout of {set}: {reason}"))
        .why("the controller does not replace it, even after the template is corrected")
        .option(format!("if the new template is the cause, {action}"), back);
    Some(match command {
        Some(_) => finding.option(
            format!("after you have corrected the template, run `{}`", context.command("stateful rollout {}", &[set])),
            None,
        ),
        None => finding.option(format!("after the template is corrected, delete {pod}; its PVCs are kept"), delete),
    })
}

/// Whether a member runs with a new image. Many databases cannot return to the previous version after that.
fn has_upgraded_member(context: &SetContext<'_>) -> bool {
    let images = |ordinal: &OrdinalContext<'_>| {
        ordinal.pod.map(|pod| pod.containers.iter().map(|one| one.image.clone()).collect::<Vec<_>>())
    };
    let old = context.desired_ordinals().find(|ordinal| is_outdated(context, ordinal)).map(images);
    context
        .desired_ordinals()
        .any(|ordinal| ordinal.is_ready() && is_updated(context, ordinal) && Some(images(ordinal)) != old)
}

fn check_partition(
    context: &SetContext<'_>,
    rollout: &Rollout,
    outdated: &[String],
    command: Option<&str>,
) -> Option<RawFinding> {
    let UpdateStrategy::RollingUpdate { partition, .. } = context.workload.update else { return None };
    if partition == 0 || context.workload.replicas == 0 {
        return None;
    }
    let first = context.workload.pod_name(first_updated(context, partition));
    let set = context.workload.meta.name.as_str();
    let patch =
        r#"patch statefulset {} --type merge -p '{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}'"#;
    let command =
        command.filter(|_| !outdated.is_empty()).map_or_else(|| context.command(patch, &[&set]), str::to_owned);
    let finding = |severity, predicate: String| {
        RawFinding::new(severity, Code::PartitionLeft, Kind::Set, set, predicate)
            .option("if the updated pods work as intended, apply the template to every pod", command)
    };
    let none = partition >= context.workload.replicas;
    Some(match (rollout, none) {
        (Rollout::Partitioned { .. }, _) => finding(
            Severity::Warning,
            format!("has partition {partition}, which keeps {} on the old revision", names::list(outdated)),
        ),
        (_, true) => finding(Severity::Note, format!("has partition {partition}: template changes reach no pod")),
        (_, false) => {
            finding(Severity::Note, format!("has partition {partition}: template changes reach only {first} and up"))
        }
    })
}

/// Reports a StatefulSet that is being deleted, or whose latest change the controller has not observed.
pub(super) fn find_set(context: &SetContext<'_>, findings: &mut Findings) {
    let meta = &context.workload.meta;
    if meta.deleting.is_some() {
        let finalizers = match meta.finalizers.as_slice() {
            [] => String::new(),
            some => format!(", blocked by finalizer {}", phrase::list(some)),
        };
        let deletes = context.workload.when_deleted == crate::model::ClaimPolicy::Delete;
        let (severity, why) = if deletes && !context.workload.claim_templates.is_empty() {
            (Severity::Critical, "its PVCs are deleted with it (whenDeleted: Delete)")
        } else {
            (Severity::Warning, "its PVCs are kept (whenDeleted: Retain); its pods are not recreated")
        };
        let predicate = format!("is being deleted{finalizers}");
        findings.add(RawFinding::new(severity, Code::SetDeleting, Kind::Set, meta.name.as_str(), predicate).why(why));
    }
    let observed = context.workload.status.observed_generation;
    if let Some(observed) = observed.filter(|observed| *observed < context.workload.generation) {
        let generation = context.workload.generation;
        let predicate =
            format!("has generation {generation}, but the controller has only observed generation {observed}");
        findings.add(
            RawFinding::new(Severity::Note, Code::ControllerBehind, Kind::Set, meta.name.as_str(), predicate)
                .why("the rollout shown may be outdated; if this persists, the controller is not working"),
        );
    }
}
