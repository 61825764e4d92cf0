//! Findings about a rollout, and about the StatefulSet itself.

use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::revisions::{find_blocking_pod, is_outdated, is_updated};
use crate::analyze::facts::upgrade::{Servers, working_pods};
use crate::analyze::facts::{Rollout, owners};
use crate::analyze::findings::last_change;
use crate::analyze::names;
use crate::engine_api::Engine;
use crate::model::{
    Change, Code, Command, Finding, Pod, Remedy, Request, Resource, Severity, Topology,
    UpdateStrategy, Verb,
};
use crate::phrase::text;
use crate::{engines, phrase};

/// The first ordinal that is updated: the partition counts from the StatefulSet's first ordinal.
fn first_updated(context: &SetContext<'_>, partition: u32) -> u32 {
    context.workload.first_ordinal.saturating_add(partition)
}

pub(crate) fn find(
    context: &SetContext<'_>,
    rollout: &Rollout,
    (engine, topology): (&str, &Topology),
    findings: &mut Vec<Finding>,
) {
    if !context.index.has_read(Resource::Pods) {
        return;
    }
    let has_operator =
        owners::of(context.workload).is_some_and(|owner| owner.reverts && !owner.is_gitops);
    let engine = engines::by_name(engine);
    if let Some(finding) = engine.and_then(|engine| check_template(context, engine, topology)) {
        // The other findings would advise to continue the rollout.
        findings.push(finding);
        return;
    }
    let engine = engine.filter(|engine| engine.is_verified && !has_operator);
    let command = engine.map(|_| {
        context.plugin(Request::Rollout {
            set: context.workload.name(),
            revision: None,
        })
    });
    let outdated: Vec<String> = context
        .desired_ordinals()
        .filter(|ordinal| is_outdated(context, ordinal))
        .map(|entry| entry.name.to_string())
        .collect();
    if matches!(rollout, Rollout::Stuck { .. }) {
        findings.extend(stuck_finding(context, command.as_ref()));
    }
    findings.extend(check_volumes(context));
    findings.extend(check_on_delete(
        context,
        rollout,
        &outdated,
        command.as_ref(),
    ));
    findings.extend(check_partition(
        context,
        rollout,
        &outdated,
        command.as_ref(),
    ));
    if *rollout == Rollout::Complete && engine.is_some_and(|engine| engine.promoter.is_some()) {
        findings.extend(check_order(context, topology));
    }
}

/// Once a pod has the template, its log is the better evidence.
fn check_template(
    context: &SetContext<'_>,
    engine: &Engine,
    topology: &Topology,
) -> Option<Finding> {
    let set = context.workload;
    let mut ordinals = context.desired_ordinals();
    if ordinals.any(|ordinal| is_updated(context, ordinal)) {
        return None;
    }
    let pods: Vec<&Pod> = context.pods().collect();
    let revision = working_pods(&pods, topology).next()?.revision()?;
    let obstacle = Servers::running(engine, set, &pods, topology).obstacle(set)?;

    let rollback = context.plugin(Request::Rollout {
        set: set.name(),
        revision: Some(revision.to_owned()),
    });
    let predicate = "has a template with which no member starts";
    let finding = Finding::new(
        Severity::Critical,
        Code::TemplateIncompatible,
        set,
        predicate,
    );
    Some(
        finding
            .evidence(obstacle)
            .why("a member whose pod is replaced stays down")
            .option("return to the template of the running pods", rollback),
    )
}

/// With `OnDelete`, the finding of [`check_on_delete`] is enough until a pod is missing.
fn check_volumes(context: &SetContext<'_>) -> Option<Finding> {
    let set = context.workload;
    let has_all_pods = context
        .desired_ordinals()
        .all(|ordinal| ordinal.pod.is_some());
    if set.update == UpdateStrategy::OnDelete && has_all_pods {
        return None;
    }
    let ordinal = context.desired_ordinals().find(|ordinal| {
        is_outdated(context, ordinal)
            && ordinal.pod.is_some_and(|pod| set.has_outdated_volumes(pod))
    })?;
    let predicate = format!("blocks the rollout of {}", set.meta.name);
    let resume = context.plugin(Request::Resume(set.name()));
    Some(
        Finding::new(
            Severity::Warning,
            Code::RolloutStuck,
            &ordinal.name,
            &predicate,
        )
        .evidence("it lacks the volume of a claim template")
        .why("the controller fails to add it, and then creates and replaces no later pod")
        .option("if `recreate` was interrupted, finish it", resume),
    )
}

/// The controller replaces the highest ordinal first, whatever its role is.
fn check_order(context: &SetContext<'_>, topology: &Topology) -> Option<Finding> {
    let set = context.workload;
    let last = set
        .ordinals()
        .next_back()
        .filter(|last| set.replicas > 1 && !set.is_below_partition(*last))?;
    let pod = set.pod_name(last);
    let is_first = set.update != UpdateStrategy::OnDelete
        && topology.primaries().map(|one| &one.pod).eq([&pod]);
    let predicate = "is the primary, and the next rollout restarts it first, without a switchover";
    is_first.then(|| {
        Finding::new(Severity::Note, Code::RolloutOrder, &pod, predicate).option(
            "before you change the template",
            context.plugin(Request::FreezeRollout(set.name())),
        )
    })
}

/// `command` is that of this program, if it can do the rollout.
fn check_on_delete(
    context: &SetContext<'_>,
    rollout: &Rollout,
    outdated: &[String],
    command: Option<&Command>,
) -> Option<Finding> {
    let finding = |severity, predicate: &str| {
        Finding::new(severity, Code::OnDeletePending, context.workload, predicate)
    };
    let Rollout::WaitsForDeletion { updated } = rollout else {
        let predicate = "has OnDelete, set by `rollout`";
        let evidence = "template changes reach no pod";
        let frozen = finding(Severity::Note, predicate)
            .evidence(evidence)
            .option("apply a change, or end the freeze", command?.clone());
        return context.workload.is_rollout_frozen().then_some(frozen);
    };
    let is_begun = *updated > 0 || context.workload.is_rollout_frozen();
    let severity = if is_begun && command.is_some() {
        Severity::Warning
    } else {
        Severity::Note
    };
    let predicate = format!("waits for {} to be deleted", names::list(outdated));
    let evidence = format!("{} an old revision", pronoun_has(outdated));
    let finding = finding(severity, &predicate)
        .evidence(evidence)
        .why("with OnDelete, a pod gets the new revision only after it is deleted");
    Some(match command {
        Some(command) => finding.option("replace the pods in the order of roles", command.clone()),
        None => finding,
    })
}

fn pronoun_has(names: &[String]) -> &'static str {
    if names.len() == 1 {
        "it has"
    } else {
        "they have"
    }
}

fn stuck_finding(context: &SetContext<'_>, command: Option<&Command>) -> Option<Finding> {
    let (ordinal, reason) = find_blocking_pod(context)?;
    let reason = if reason.is_empty() {
        "it is not ready".to_owned()
    } else {
        reason
    };
    let pod = &ordinal.name;
    let delete = |condition: &str| {
        Remedy::new(
            format!("{condition}, delete {pod}"),
            context.change(Change::DeletePod(pod.clone())),
        )
        .remark("its PVCs are kept")
    };
    let (set, previous) = (
        &context.workload.meta.name,
        &context.workload.status.current_revision,
    );
    let finding =
        |predicate: &str| Finding::new(Severity::Warning, Code::RolloutStuck, pod, predicate);
    if !is_updated(context, ordinal) {
        let condition = "if the new template corrects this";
        let remedy = match command {
            Some(command) => Remedy::new(
                format!("{condition}, replace {pod} first, and the others by role"),
                command.clone(),
            ),
            None => delete(condition),
        };
        return Some(
            finding(&format!(
                "has an old revision and blocks the rollout of {set}"
            ))
            .evidence(reason)
            .why("the controller waits until it is ready and does not replace it")
            .remedy(remedy),
        );
    }
    // Without a number, `rollout undo` selects the last template before this one, which may be
    // broken, too.
    let (action, rollback) = match command {
        // The finding about the pod has the way back.
        Some(_) if last_change::of(context, ordinal).is_some() => ("correct it".into(), None),
        _ if has_upgraded_member(context) => (
            "correct it; do not go back, because a member already runs the new image".into(),
            None,
        ),
        Some(_) => (
            "go back".into(),
            Some(context.plugin(Request::Rollout {
                set: context.workload.name(),
                revision: Some(previous.clone()),
            })),
        ),
        None => (
            text!(
                "correct it, or run {} with the number of the last good one",
                phrase::kubectl(
                    "rollout undo statefulset/{} --to-revision NUMBER -n {}",
                    &[set, &context.namespace()]
                )
            ),
            Some(context.read(Verb::Get, "controllerrevision {}", &[previous])),
        ),
    };
    let finding = finding(&format!(
        "has the new revision and blocks the rollout of {set}"
    ))
    .evidence(reason)
    .why("the controller does not replace it, even after the template is corrected")
    .option(
        text!("if the new template is the cause, {}", action),
        rollback,
    );
    Some(match command {
        Some(command) => finding.option(
            text!(
                "after you have corrected the template, run {}",
                command.line()
            ),
            None,
        ),
        None => finding.remedy(delete("after the template is corrected")),
    })
}

/// Whether a member runs with a new image. Many databases cannot return to the previous version
/// after that.
fn has_upgraded_member(context: &SetContext<'_>) -> bool {
    let images = |ordinal: &OrdinalContext<'_>| {
        ordinal.pod.map(|pod| {
            pod.containers
                .iter()
                .map(|one| one.image.clone())
                .collect::<Vec<_>>()
        })
    };
    let old = context
        .desired_ordinals()
        .find(|ordinal| is_outdated(context, ordinal))
        .map(images);
    context.desired_ordinals().any(|ordinal| {
        ordinal.is_ready() && is_updated(context, ordinal) && Some(images(ordinal)) != old
    })
}

fn check_partition(
    context: &SetContext<'_>,
    rollout: &Rollout,
    outdated: &[String],
    command: Option<&Command>,
) -> Option<Finding> {
    let UpdateStrategy::RollingUpdate { partition, .. } = context.workload.update else {
        return None;
    };
    if partition == 0 || context.workload.replicas == 0 {
        return None;
    }
    let first = context.workload.pod_name(first_updated(context, partition));
    let remove = || context.change(Change::RemovePartition(context.workload.name()));
    let command = command
        .filter(|_| !outdated.is_empty())
        .map_or_else(remove, Command::clone);
    let finding = |severity, predicate: &str| {
        Finding::new(severity, Code::PartitionLeft, context.workload, predicate).option(
            "if the updated pods work as intended, apply the template to every pod",
            command,
        )
    };
    let none = partition >= context.workload.replicas;
    Some(match (rollout, none) {
        (Rollout::Partitioned { .. }, _) => finding(
            Severity::Warning,
            &format!(
                "has partition {partition}, which keeps {} on the old revision",
                names::list(outdated)
            ),
        ),
        (_, true) => finding(Severity::Note, &format!("has partition {partition}"))
            .evidence("template changes reach no pod"),
        (_, false) => finding(Severity::Note, &format!("has partition {partition}"))
            .evidence(format!("template changes reach only {first} and up")),
    })
}

/// Reports a StatefulSet that is being deleted, or whose latest change the controller has not
/// observed.
pub(crate) fn find_set(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let meta = &context.workload.meta;
    if meta.deleting.is_some() {
        let finalizers = match meta.finalizers.as_slice() {
            [] => String::new(),
            some => format!(", blocked by finalizer {}", phrase::list(some)),
        };
        let deletes = context.workload.when_deleted == crate::model::ClaimPolicy::Delete;
        let (severity, why) = if deletes && !context.workload.claim_templates.is_empty() {
            (
                Severity::Critical,
                "its PVCs are deleted with it (whenDeleted: Delete)",
            )
        } else {
            (
                Severity::Warning,
                "its PVCs are kept (whenDeleted: Retain); its pods are not recreated",
            )
        };
        let predicate = format!("is being deleted{finalizers}");
        findings
            .push(Finding::new(severity, Code::SetDeleting, context.workload, predicate).why(why));
    }
    let observed = context.workload.status.observed_generation;
    if let Some(observed) = observed.filter(|observed| *observed < context.workload.generation) {
        let generation = context.workload.generation;
        let predicate = format!(
            "has generation {generation}, but the controller has only observed generation \
             {observed}"
        );
        findings.push(
            Finding::new(
                Severity::Note,
                Code::ControllerBehind,
                context.workload,
                predicate,
            )
            .why(
                "the rollout shown may be outdated; if this persists, the controller is not \
                 working",
            ),
        );
    }
}
