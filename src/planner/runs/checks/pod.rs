//! Checks of a pod that a plan names by its uid, and of its helper pod.

use super::judge_deleted;
use crate::analyze::{is_kubelet_silent, start_failure};
use crate::model::{
    ContainerName, FENCE_FINALIZER, HELPER_LABEL, HOLD_FINALIZER, Known, NodeName, Outcome, Phase,
    Pod, PodName, Resource, Snapshot, Verdict,
};
use crate::phrase::Quote;
use crate::plan::{Effect, HelperIs, ObjectRef, Plan, PodIs, RequiredReads};
use crate::planner::Situation;
use crate::planner::parts::rejoined::is_ready;

pub(super) fn describe(ObjectRef { name, .. }: &ObjectRef, is: &PodIs) -> String {
    match is {
        PodIs::Deleted | PodIs::Stopped => format!("pod/{name} is deleted"),
        PodIs::Kept => format!("pod/{name} is not deleted"),
        PodIs::Terminating => format!("pod/{name} is terminating"),
        PodIs::NotReplaceable => format!("pod/{name} is deleted, or a new one would differ"),
        PodIs::Rescheduled => format!("a new pod of {name} is scheduled"),
        PodIs::Replaced => format!("a new pod of {name} is ready"),
        PodIs::Labelled {
            key,
            value: Some(value),
        } => format!("{name} has label {key}={value}"),
        PodIs::Labelled { key, value: None } => format!("{name} has no label {key}"),
        PodIs::Reattached { from, to, volumes } => {
            let node = to.as_ref().map_or_else(
                || format!("a node other than {}", from.name),
                ToString::to_string,
            );
            let names: Vec<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
            let attached = if names.is_empty() {
                String::new()
            } else {
                format!(", with {} attached there", names.join(", "))
            };
            format!("{name} is ready on {node}{attached}")
        }
    }
}

pub(super) fn reads(is: &PodIs) -> RequiredReads {
    let pods = RequiredReads {
        pods: true,
        ..RequiredReads::default()
    };
    match is {
        PodIs::Kept | PodIs::Terminating => pods,
        PodIs::Deleted | PodIs::Stopped | PodIs::Rescheduled => RequiredReads {
            nodes: true,
            ..pods
        },
        PodIs::NotReplaceable | PodIs::Labelled { .. } => RequiredReads {
            claims: true,
            ..pods
        },
        PodIs::Replaced => RequiredReads {
            claims: true,
            nodes: true,
            ..pods
        },
        PodIs::Reattached { volumes, .. } => RequiredReads {
            claims: true,
            nodes: true,
            attachments: !volumes.is_empty(),
            ..pods
        },
    }
}

pub(super) fn judge(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &ObjectRef,
    is: &PodIs,
) -> Verdict {
    match is {
        PodIs::Deleted | PodIs::Stopped => is_pod_deleted(situation, pod, *is == PodIs::Stopped),
        PodIs::Kept => is_kept(situation, pod),
        PodIs::Terminating => is_terminating(situation, pod),
        PodIs::NotReplaceable => has_nothing_to_replace(situation, pod),
        PodIs::Rescheduled => match scheduled_successor(situation, pod) {
            Ok(_) => Verdict::Passes,
            Err(verdict) => verdict,
        },
        PodIs::Replaced => is_replaced(situation, plan, pod),
        PodIs::Labelled { key, value } => {
            has_label(situation.member(plan, pod), pod, key, value.as_deref())
        }
        PodIs::Reattached { from, to, volumes } => {
            is_reattached(situation, plan, pod, from, to.as_ref(), volumes)
        }
    }
}

pub(super) fn describe_helper(name: &str, is: &HelperIs) -> String {
    match is {
        HelperIs::Successful => format!("helper pod {name} succeeded"),
        HelperIs::Deleted => format!("helper pod {name} is deleted"),
    }
}

pub(super) fn judge_helper(
    situation: &Situation<'_>,
    plan: &Plan,
    name: &str,
    is: &HelperIs,
) -> Verdict {
    match is {
        HelperIs::Successful => helper_pod_succeeded(situation, name, plan),
        HelperIs::Deleted => judge_deleted(helper_pod(situation, name), |_| {
            Verdict::not_yet(format!("helper pod {name} still exists"))
        }),
    }
}

fn is_pod_deleted(situation: &Situation<'_>, pod_ref: &ObjectRef, relies_on_node: bool) -> Verdict {
    judge_deleted(situation.snapshot.pod(&pod_ref.uid), |pod| {
        if pod.is_held_down() {
            return Verdict::Passes;
        }
        let mut nodes = situation
            .snapshot
            .nodes
            .iter()
            .filter(|node| Some(node.name()) == pod.node);
        if let Some(node) = nodes.find(|node| relies_on_node && !node.is_ready()) {
            if pod.is_held() {
                return Verdict::broken(format!(
                    "node/{} is NotReady, and cannot confirm that {} has stopped; if that machine \
                     is off, taint it as out-of-service",
                    node.meta.name, pod_ref.name
                ));
            }
            return Verdict::outdated(format!(
                "node/{} became NotReady after this failover was planned",
                node.meta.name
            ));
        }
        if relies_on_node && is_kubelet_silent(situation.snapshot, pod) {
            return Verdict::outdated(format!(
                "the kubelet does not confirm that pod/{} has stopped",
                pod_ref.name
            ));
        }
        Verdict::not_yet(format!(
            "pod/{} {}",
            pod_ref.name,
            deletion_progress(situation, pod)
        ))
    })
}

/// Why a pod still exists.
pub(super) fn deletion_progress(situation: &Situation<'_>, pod: &Pod) -> String {
    if pod.meta.deleting.is_none() {
        return "is not terminating yet".to_owned();
    }

    let overdue = pod
        .meta
        .deleting
        .is_some_and(|until| until < situation.snapshot.taken_at);
    let node = pod
        .node
        .as_ref()
        .map_or_default(|node| format!(" on {node}"));
    let state = if overdue {
        describe_node_problem(situation.snapshot, pod).unwrap_or_default()
    } else {
        String::new()
    };

    let mut finalizers = pod.meta.finalizers.clone();
    if !pod.is_held_down() {
        finalizers.retain(|name| name != HOLD_FINALIZER && name != FENCE_FINALIZER);
    }
    match (finalizers.as_slice(), overdue) {
        ([], true) => format!("is terminating{node} beyond its grace period{state}"),
        ([], false) => format!("is terminating{node}"),
        (finalizers, _) => format!(
            "is terminating{node}: finalizer {} is still set{state}",
            finalizers.join(", ")
        ),
    }
}

/// The problem of the node of a pod that is stuck terminating: only its kubelet can confirm that
/// the pod has stopped.
/// <https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/>
fn describe_node_problem(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let name = pod.node.as_ref()?;
    if let Some(gap) = snapshot.gap(Resource::Nodes) {
        return Some(format!(
            "; it is unknown whether {name} is ready ({})",
            gap.why
        ));
    }
    match snapshot.nodes.iter().find(|node| node.name() == *name) {
        None => Some(format!("; node/{name} no longer exists")),
        Some(node) if node.is_ready() => None,
        Some(node) if node.is_out_of_service() => Some(format!(
            "; {name} has the out-of-service taint: Kubernetes will force-delete the pod soon"
        )),
        Some(_) => Some(format!(
            "; {name} is NotReady, and only its kubelet can confirm that the pod has stopped"
        )),
    }
}

fn is_kept(situation: &Situation<'_>, pod: &ObjectRef) -> Verdict {
    match situation.snapshot.pod(&pod.uid) {
        Known::Unknown(why) => Verdict::unknown(why),
        Known::Value(Some(found)) if found.meta.deleting.is_none() => Verdict::Passes,
        Known::Value(_) => Verdict::broken(format!(
            "another user or controller has evicted or deleted pod/{}",
            pod.name
        )),
    }
}

fn is_terminating(situation: &Situation<'_>, pod: &ObjectRef) -> Verdict {
    judge_deleted(situation.snapshot.pod(&pod.uid), |found| {
        match found.meta.deleting {
            Some(_) => Verdict::Passes,
            None => Verdict::not_yet(format!("pod/{} is not terminating", pod.name)),
        }
    })
}

/// Judges [`PodIs::NotReplaceable`]. The check also holds if a fact is unknown, so that the pod is
/// not deleted then.
fn has_nothing_to_replace(situation: &Situation<'_>, planned: &ObjectRef) -> Verdict {
    let set = situation.set_of(&planned.name);
    let pod = situation
        .pod(&planned.name.as_str().into())
        .filter(|pod| pod.meta.uid == planned.uid);
    let is_kept = |name: &str| {
        situation
            .snapshot
            .claims
            .iter()
            .any(|claim| claim.meta.name == name && claim.meta.deleting.is_none())
    };
    let is_same = pod.is_some_and(|pod| {
        pod.meta.deleting.is_none()
            && set.is_observed()
            && pod.revision() == Some(&set.status.update_revision)
            && pod.claims.iter().all(|(_, claim)| is_kept(claim.as_str()))
    });
    if is_same {
        Verdict::not_yet(format!("pod/{} is not deleted yet", planned.name))
    } else {
        Verdict::Passes
    }
}

fn is_replaced(situation: &Situation<'_>, plan: &Plan, old: &ObjectRef) -> Verdict {
    let name = &old.name;
    if let Some(gap) = [Resource::Pods, Resource::Claims]
        .into_iter()
        .find_map(|kind| situation.snapshot.gap(kind))
    {
        return Verdict::unknown(gap.to_string());
    }

    let row = situation
        .rows()
        .find(|row| row.wanted && row.pod.0 == *name);
    let Some(row) = row else {
        return Verdict::broken(format!("{name} was removed by a scale-down"));
    };
    let Some(pod) = situation.pod(&row.pod) else {
        return Verdict::not_yet(format!("{name} is not created yet"));
    };
    if pod.meta.uid == old.uid {
        return Verdict::not_yet(format!("pod/{name} {}", deletion_progress(situation, pod)));
    }

    let is_replaced = |planned: &&ObjectRef| {
        row.claims.iter().any(|claim| claim.name.0 == planned.name)
            && situation
                .snapshot
                .claims
                .iter()
                .all(|claim| claim.meta.uid != planned.uid)
    };
    if let Some(claim) = plan.claims.iter().find(is_replaced) {
        return Verdict::broken(format!(
            "pvc/{} was deleted: {name} does not have its data",
            claim.name
        ));
    }

    match start_failure(pod) {
        Some(why) => Verdict::broken(format!("{name} cannot start: {why}")),
        None => is_ready(row),
    }
}

fn has_label(
    pod: Known<Option<&Pod>>,
    pod_ref: &ObjectRef,
    key: &str,
    value: Option<&str>,
) -> Verdict {
    let pod = match pod {
        Known::Unknown(why) => return Verdict::unknown(why),
        Known::Value(None) => {
            return Verdict::broken(format!("pod/{} was deleted or recreated", pod_ref.name));
        }
        Known::Value(Some(pod)) => pod,
    };
    match pod.meta.labels.get(key).map(String::as_str) {
        found if found == value => Verdict::Passes,
        Some(found) => Verdict::not_yet(format!("{} has label {key}={found}", pod_ref.name)),
        None => Verdict::not_yet(format!("{} has no label {key}", pod_ref.name)),
    }
}

/// Whether a member runs on a node other than `from`, with these volumes attached only there.
fn is_reattached(
    situation: &Situation<'_>,
    plan: &Plan,
    old_pod: &ObjectRef,
    from: &ObjectRef,
    to: Option<&NodeName>,
    volumes: &[ObjectRef],
) -> Verdict {
    let snapshot = situation.snapshot;
    let name = &old_pod.name;
    let (pod, node) = match scheduled_successor(situation, old_pod) {
        Ok(scheduled) => scheduled,
        Err(verdict) => return verdict,
    };
    if snapshot.has_read(Resource::Claims)
        && !pod.claims.is_empty()
        && !situation.has_planned_claims(plan, pod)
    {
        return Verdict::broken(format!(
            "{name} is on {node} with other PVCs: somebody has deleted its own"
        ));
    }
    if node.0 == from.name {
        return Verdict::broken(format!(
            "{name} is on {node} again: another user or controller made it schedulable"
        ));
    }
    if let Some(to) = to
        && to != node
    {
        return Verdict::broken(format!(
            "{name} is on {node}, not on {to}: another user or controller made it schedulable"
        ));
    }

    if let Some(gap) = snapshot.gap(Resource::Attachments)
        && !volumes.is_empty()
    {
        return Verdict::unknown(format!("VolumeAttachments are unknown ({})", gap.why));
    }

    let attached = volumes
        .iter()
        .map(|volume| is_attachment_moved(snapshot, volume, from, node));
    attached
        .fold(Verdict::Passes, Verdict::and)
        .and(is_ready_on(pod, node))
}

/// The pod that has replaced another one, with its node. The error says why there is none.
fn scheduled_successor<'s>(
    situation: &'s Situation<'_>,
    old_pod: &ObjectRef,
) -> Result<(&'s Pod, &'s NodeName), Verdict> {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Err(Verdict::unknown(format!("pods are unknown ({})", gap.why)));
    }

    let name = &old_pod.name;
    let Some(pod) = situation.pod(&PodName(name.clone())) else {
        return Err(Verdict::not_yet(format!("{name} is not created yet")));
    };
    if pod.meta.uid == old_pod.uid {
        let progress = deletion_progress(situation, pod);
        return Err(Verdict::not_yet(format!("pod/{name} {progress}")));
    }

    let Some(node) = &pod.node else {
        let scheduled = pod
            .condition("PodScheduled")
            .map(|condition| &condition.message);
        return Err(Verdict::not_yet(format!(
            "{name} is not scheduled yet{}",
            in_parentheses(scheduled)
        )));
    };
    Ok((pod, node))
}

/// Whether a volume is detached from one node and attached to another.
fn is_attachment_moved(
    snapshot: &Snapshot,
    volume: &ObjectRef,
    from: &ObjectRef,
    to: &NodeName,
) -> Verdict {
    let attachment_on = |node: &str| {
        let mut attachments = snapshot.attachments.iter().filter(|attachment| {
            attachment
                .volume
                .as_ref()
                .is_some_and(|name| name.0 == volume.name)
        });
        attachments.find(|attachment| attachment.node.0 == node)
    };
    let name = &volume.name;
    if let Some(old) = attachment_on(&from.name) {
        let detail = in_parentheses(old.problem.as_ref());
        return Verdict::not_yet(if old.meta.deleting.is_some() {
            format!("pv/{name} is being detached from {}{detail}", from.name)
        } else {
            format!(
                "pv/{name} is still attached to {}, and not yet to {to} (Multi-Attach){detail}",
                from.name
            )
        });
    }

    match attachment_on(to.as_str()) {
        Some(new) if new.attached => Verdict::Passes,
        Some(new) => Verdict::not_yet(format!(
            "pv/{name} is being attached to {to}{}",
            in_parentheses(new.problem.as_ref())
        )),
        None => Verdict::not_yet(format!("pv/{name} is not attached to {to} yet")),
    }
}

fn is_ready_on(pod: &Pod, node: &NodeName) -> Verdict {
    if pod.is_ready() {
        return Verdict::Passes;
    }
    let waiting = pod
        .container_states
        .iter()
        .find_map(|state| match &state.now {
            Phase::Waiting { reason, .. } if !reason.is_empty() => Some(format!(" ({reason})")),
            Phase::Waiting { .. } | Phase::Running { .. } | Phase::Ended(_) | Phase::Unknown => {
                None
            }
        });
    Verdict::not_yet(format!(
        "{} is starting on {node}{}",
        pod.meta.name,
        waiting.unwrap_or_default()
    ))
}

/// A reported reason in parentheses, if there is one.
fn in_parentheses(detail: Option<&Quote>) -> String {
    detail
        .filter(|detail| !detail.is_empty())
        .map_or_default(|detail| format!(" ({detail})"))
}

fn helper_pod<'a>(situation: &Situation<'a>, name: &str) -> Known<Option<&'a Pod>> {
    let is_helper =
        |pod: &&Pod| pod.meta.name == name && pod.meta.labels.contains_key(HELPER_LABEL);
    situation.snapshot.found(
        Resource::Pods,
        situation.snapshot.pods.iter().find(is_helper),
    )
}

/// The result of the helper pod of a run, with the last line of its termination message.
fn helper_pod_succeeded(situation: &Situation<'_>, name: &str, plan: &Plan) -> Verdict {
    let created_by_run = |pod: &&Pod| pod.meta.labels.get(HELPER_LABEL) == Some(&plan.id.0);
    let pod = match helper_pod(situation, name).map(|found| found.filter(created_by_run)) {
        Known::Value(Some(pod)) => pod,
        Known::Value(None) => {
            return Verdict::broken(format!("helper pod {name} was deleted before it finished"));
        }
        Known::Unknown(why) => return Verdict::unknown(why),
    };
    // Admission may have added a proxy, which keeps the pod running.
    let is_own = |container: &ContainerName| {
        plan.steps().any(|step| {
            matches!(&step.effect, Effect::RunHelperPod(helper) if helper.container == *container)
        })
    };
    let mut states = pod.container_states.iter();
    let own = states.find(|state| !state.init && is_own(&state.name));
    let failed = |why: Quote| Verdict::broken(format!("helper pod {name} failed: {why}"));
    match (own.map(|state| &state.now), pod.phase.as_str()) {
        (Some(Phase::Ended(end)), _) if end.exit_code != 0 => {
            let message = end.message.unmarked();
            let (Outcome::Done(why)
            | Outcome::Warned(why)
            | Outcome::Again(why)
            | Outcome::More(why)
            | Outcome::Failed(why)
            | Outcome::Unknown(why)) = Outcome::of_script(message, message);
            failed(Quote::from(why))
        }
        (Some(Phase::Ended(_)), _) | (_, "Succeeded") => Verdict::Passes,
        (_, "Failed") => failed(pod.message.clone()),
        (_, phase) => Verdict::not_yet(format!("helper pod {name} has not finished yet ({phase})")),
    }
}
