//! Ordinals without a pod of their own.

use crate::analyze::facts::PodState;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::model::{
    Call, Change, Code, Command, Event, Finding, HOLD_FINALIZER, Pod, PodManagement, PodName,
    Remedy, SavedCopy, Severity, Verb, helper_pod_name,
};
use crate::phrase::{self, Quote, kubectl};

/// Reports ordinals without a pod, and pods of another owner that have an ordinal's name.
pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let none_exists = context
        .ordinals
        .iter()
        .all(|ordinal| ordinal.pod.or(ordinal.foreign).is_none());
    let mut waits_for: Option<&OrdinalContext<'_>> = None;
    for ordinal in context.desired_ordinals() {
        if let Some(foreign) = ordinal.foreign {
            findings.push(not_owned_finding(context, ordinal, foreign));
        } else if ordinal.state == PodState::Missing && context.workload.meta.deleting.is_none() {
            findings.push(missing_pod_finding(
                context,
                ordinal,
                waits_for,
                none_exists,
            ));
        }
        if waits_for.is_none() && !ordinal.is_ready() {
            waits_for = Some(ordinal);
        }
    }
}

/// No journal tells why the member was held, so the user decides whether it may start.
fn stale_hold_finding(context: &SetContext<'_>, member: &PodName) -> Finding {
    let set = context.workload;
    let why = match SavedCopy::half_restored(context.index.snapshot(), set, member) {
        Some(copy) => format!(
            "it would start on HALF RESTORED files; keep pvc/{}, which has the complete copy",
            copy.claim.meta.name
        ),
        None => "it gets no new pod until it is released, and then starts on its files as they are"
            .to_owned(),
    };
    let action = if set.replicas == 1 && set.database.is_none() {
        "end its helper pod, and release it"
    } else {
        "unless it would start as a second primary, end its helper pod, and release it"
    };

    // The helper pod may still write to the volumes, and kubectl waits until it is gone.
    let delete = kubectl(
        "delete pod {} --ignore-not-found -n {}",
        &[&helper_pod_name(member), &set.meta.namespace],
    );
    let release = context.change(Change::UnfencePod {
        pod: member.clone(),
        finalizer: HOLD_FINALIZER,
    });
    let both: Command = [Command::from(Call::Line(delete)), release]
        .into_iter()
        .collect();
    Finding::new(
        Severity::Critical,
        Code::PodNotOwned,
        member,
        "is held by a run of a deleted StatefulSet",
    )
    .why(why)
    .option(action, both)
}

fn not_owned_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    foreign: &Pod,
) -> Finding {
    if foreign.has_stale_hold(context.workload) {
        return stale_hold_finding(context, &ordinal.name);
    }
    let name = ordinal.name.as_str();
    let finding = |severity, predicate: &str| {
        Finding::new(severity, Code::PodNotOwned, &ordinal.name, predicate)
    };
    let is_missing =
        |(key, value): &(&String, &String)| foreign.meta.labels.get(*key) != Some(*value);
    let missing: Vec<_> = context
        .workload
        .selector
        .labels
        .iter()
        .filter(is_missing)
        .collect();
    match foreign.meta.controller() {
        Some(_) if foreign.is_fenced() => finding(
            Severity::Critical,
            "is a fenced former primary of a deleted StatefulSet",
        )
        .why("a new pod with its PVCs could start as a second primary"),
        None if context.workload.meta.deleting.is_some() => {
            finding(Severity::Warning, "is orphaned")
                .evidence("its StatefulSet is being deleted")
                .why(
                    "it keeps running; a new StatefulSet with the same name and selector adopts it",
                )
        }
        None if !missing.is_empty() && foreign.revision().is_some() => {
            let labels: Vec<String> = missing
                .iter()
                .map(|(key, value)| phrase::command("{}={}", &[key, value]))
                .collect();
            let missing = missing
                .into_iter()
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            let label = context.change(Change::LabelPod {
                pod: ordinal.name.clone(),
                labels: missing,
            });
            let restore = Remedy::new(
                "restore the label, and the StatefulSet adopts the pod",
                label,
            );
            finding(
                Severity::Critical,
                &format!(
                    "lacks the label {} of its StatefulSet",
                    phrase::list(&labels)
                ),
            )
            .why(
                "do not delete it: it may be the running database; the StatefulSet neither counts \
                 nor replaces it",
            )
            .remedy(restore.remark("Services that select the present value lose it"))
        }
        Some(owner)
            if owner.name == context.workload.meta.name
                && foreign.meta.deleting.is_some()
                && foreign
                    .node
                    .as_ref()
                    .and_then(|node| context.index.node(node.as_str()))
                    .is_some_and(|node| !node.is_ready()) =>
        {
            finding(
                Severity::Critical,
                "belongs to a deleted StatefulSet, and is terminating on a node that is down",
            )
            .why("the StatefulSet cannot create its own pod while a pod of this name exists")
            .option(
                "only if that machine is off, remove the pod",
                context.change(Change::ForceDeletePod(ordinal.name.clone())),
            )
        }
        owner => {
            let owner_note = owner.map_or_else(String::new, |owner| {
                format!(" but by {} {}", owner.kind, owner.name)
            });
            finding(
                Severity::Critical,
                &format!("is not controlled by this StatefulSet{owner_note}"),
            )
            .why("the StatefulSet cannot create its own pod while a pod of this name exists")
            .next(context.read(Verb::Get, "pod {} -o yaml", &[&name]))
        }
    }
}

fn missing_pod_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    lower: Option<&OrdinalContext<'_>>,
    none_exists: bool,
) -> Finding {
    let severity = Severity::critical_if(none_exists);
    let terminating = ordinal
        .claims
        .iter()
        .find(|pvc| pvc.claim.is_some_and(|claim| claim.meta.deleting.is_some()));
    let ordered = context.workload.pod_management == PodManagement::OrderedReady;
    let behind = context
        .workload
        .status
        .observed_generation
        .is_some_and(|observed| observed < context.workload.generation);
    let reason = if let Some(event) = failed_create_event(context, ordinal) {
        let message = event.message.unmarked();
        let (_, error) = message.split_once("error: ").unwrap_or(("", message));
        Some(Quote::new(error).to_string())
    } else if let Some(blocking_pvc) = terminating {
        Some(format!(
            "it is created after pvc/{}, which is terminating, is deleted",
            blocking_pvc.name
        ))
    } else if let Some(lower) = lower.filter(|lower| ordered && lower.foreign.is_some()) {
        Some(format!("OrderedReady waits for {}", lower.name))
    } else if let Some(lower) = lower.filter(|_| ordered) {
        Some(format!(
            "OrderedReady waits for {}, which is not ready",
            lower.name
        ))
    } else if behind {
        Some("the controller has not observed the latest change of the StatefulSet".to_owned())
    } else {
        None
    };
    Finding::new(severity, Code::PodMissing, &ordinal.name, "does not exist")
        .optional_evidence(reason)
        .why(if none_exists {
            "no pod of the StatefulSet is running"
        } else {
            ""
        })
        .next(context.read(
            Verb::Describe,
            "statefulset {}",
            &[&context.workload.meta.name],
        ))
}

/// The newest event that reports a failure to create this pod or one of its PVCs.
pub(crate) fn failed_create_event<'a>(
    context: &SetContext<'a>,
    ordinal: &OrdinalContext<'a>,
) -> Option<&'a Event> {
    let about = |event: &&Event| {
        event.reason == "FailedCreate"
            && event.message.unmarked().split([' ', '"', ',']).any(|word| {
                word == ordinal.name.as_str()
                    || ordinal.claims.iter().any(|pvc| word == pvc.name.as_str())
            })
    };
    context
        .index
        .events("StatefulSet", &context.workload.meta)
        .filter(about)
        .max_by_key(|event| event.last_seen)
}
