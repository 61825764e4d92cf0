//! Findings about existing pods.

use super::context::{OrdinalContext, SetContext};
use super::findings::{Findings, Kind, ObjectFinding};
use super::report::PodState;
use super::state::{self, STARTUP_GRACE_SECONDS};
use crate::model::{Code, Pod, Resource, Severity};
use crate::phrase::{self, kubectl};

/// Time after the grace period until a terminating pod counts as stuck: the kubelet still kills its containers and
/// unmounts its volumes.
const STUCK_SECONDS: i64 = 30;

pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    for ordinal in &context.ordinals {
        let Some(pod) = ordinal.pod else { continue };
        findings.add_optional(match &ordinal.state {
            PodState::Terminating => check_stuck_terminating(context, ordinal, pod),
            PodState::Ready => check_restart_loop(context, ordinal, pod),
            PodState::Pending(why) => {
                check_restart_loop(context, ordinal, pod).or_else(|| check_pending(context, ordinal, pod, why))
            }
            PodState::NotReady(why) => {
                check_restart_loop(context, ordinal, pod).or_else(|| check_not_ready(context, ordinal, pod, why))
            }
            PodState::Failed(why) => Some(
                finding(ordinal, Severity::Warning, Code::PodNotReady, format!("has terminated: {why}"))
                    .next(context.command("describe pod {}", &[&ordinal.name])),
            ),
            PodState::Missing | PodState::Unknown(_) => None,
        });
    }
}

fn finding(ordinal: &OrdinalContext<'_>, severity: Severity, code: Code, predicate: String) -> ObjectFinding {
    ObjectFinding::new(severity, code, Kind::Pod, ordinal.name.as_str(), predicate)
}

fn is_young(context: &SetContext<'_>, pod: &Pod) -> bool {
    context.index.seconds_since(pod.meta.created).is_some_and(|age| age < STARTUP_GRACE_SECONDS)
}

fn check_pending(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pod: &Pod,
    why: &str,
) -> Option<ObjectFinding> {
    let unschedulable = pod.condition("PodScheduled").is_some_and(|condition| condition.reason == "Unschedulable");
    if is_young(context, pod) && !unschedulable && state::broken_reason(pod, context.index.now()).is_none() {
        return None;
    }
    // The PVC has a finding of its own with the reason.
    let unbound = ordinal.claims.iter().find(|pvc| {
        let absent = pvc.claim.is_none() && context.index.has_read(Resource::Claims);
        absent || pvc.claim.is_some_and(|claim| claim.phase != "Bound" || claim.meta.deleting.is_some())
    });
    let waits = |claim: &crate::model::Claim| {
        let mut events = context.index.events("PersistentVolumeClaim", &claim.meta);
        events.any(|event| event.reason == "WaitForFirstConsumer")
    };
    let reason = match unbound {
        Some(unbound_pvc) if !unbound_pvc.claim.is_some_and(waits) => {
            let phase = unbound_pvc.claim.map_or("missing".to_owned(), |claim| {
                if claim.meta.deleting.is_some() { "terminating".to_owned() } else { claim.phase.to_lowercase() }
            });
            format!("pvc/{} is {phase}", unbound_pvc.name)
        }
        Some(_) | None => why.to_owned(),
    };
    Some(
        finding(ordinal, Severity::Warning, Code::PodPending, format!("{}: {reason}", pending_since(context, pod)))
            .next(context.command("describe pod {}", &[&ordinal.name])),
    )
}

fn pending_since(context: &SetContext<'_>, pod: &Pod) -> String {
    let age = context.index.seconds_since(pod.meta.created);
    age.map_or_else(|| "is pending".to_owned(), |seconds| format!("has been pending for {}", phrase::duration(seconds)))
}

fn check_not_ready(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pod: &Pod,
    why: &str,
) -> Option<ObjectFinding> {
    if is_young(context, pod) && state::broken_reason(pod, context.index.now()).is_none() {
        return None;
    }
    let since = pod.condition("Ready").and_then(|ready| context.index.seconds_since(ready.since));
    let is_not_ready = since.map_or_else(
        || "is not ready".to_owned(),
        |seconds| format!("has not been ready for {}", phrase::duration(seconds)),
    );
    let finding = finding(ordinal, Severity::Warning, Code::PodNotReady, format!("{is_not_ready}: {why}"));
    Some(match ordinal.node.filter(|node| !node.is_ready()) {
        Some(node) => finding.next(kubectl("describe node {}", &[&node.meta.name])),
        None => finding.next(context.command("describe pod {}", &[&ordinal.name])),
    })
}

fn check_restart_loop(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>, pod: &Pod) -> Option<ObjectFinding> {
    let container = state::crash_looping_container(pod, context.index.now())?;
    let end = state::last_end(container);
    let ending = end.map(|end| format!(", last {}", state::describe_exit(end))).unwrap_or_default();
    let ended = end.and_then(|end| context.index.seconds_since(end.at));
    let ago = ended.map(|seconds| format!(", {} ago", phrase::duration(seconds))).unwrap_or_default();
    let times = if container.restarts == 1 { "once".to_owned() } else { format!("{} times", container.restarts) };
    let predicate = format!("is restarting repeatedly: container {} restarted {times}{ending}{ago}", container.name);
    let finding = finding(ordinal, Severity::Warning, Code::PodRestarting, predicate)
        .next(context.command("logs {} -c {} --previous", &[&ordinal.name, &container.name]));
    let killed = end.is_some_and(|end| end.reason == "OOMKilled");
    Some(if killed { finding.why("the container exceeded its memory limit") } else { finding })
}

fn check_stuck_terminating(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>, pod: &Pod) -> Option<ObjectFinding> {
    let overdue = context.index.seconds_since(pod.meta.deleting).filter(|overdue| *overdue > STUCK_SECONDS)?;
    let begin = format!("has been stuck terminating for {}", phrase::duration(overdue));
    let stuck_finding =
        |severity, end: String| finding(ordinal, severity, Code::PodStuckTerminating, format!("{begin}{end}"));
    let describe = context.command("describe pod {}", &[&ordinal.name]);
    let Some(node) = &pod.node else {
        return Some(stuck_finding(Severity::Warning, finalizer_note(pod)).next(describe));
    };
    let replaced = format!("{} is not replaced", ordinal.name);
    Some(match ordinal.node {
        None if context.index.has_read(Resource::Nodes) => {
            stuck_finding(Severity::Critical, format!(": node/{node} does not exist{}", finalizer_note(pod)))
                .why(format!("{replaced} until this pod is removed; Kubernetes does that within minutes"))
                .next(describe)
        }
        Some(host) if !host.is_ready() => {
            let since = host.readiness().and_then(|ready| context.index.seconds_since(ready.since));
            let down = since.map_or_else(
                || "is NotReady".to_owned(),
                |seconds| format!("has been NotReady for {}", phrase::duration(seconds)),
            );
            stuck_finding(Severity::Critical, format!(": node/{node} {down}{}", finalizer_note(pod)))
                .why(format!("{replaced} until {node} is Ready again or marked out of service. Only if that machine is certainly \
             powered off: `{}`", kubectl("taint nodes {} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", &[&node])))
                .next(kubectl("describe node {}", &[&node]))
        }
        Some(_) if pod.meta.finalizers.is_empty() => {
            stuck_finding(Severity::Warning, format!("; node/{node} is Ready"))
                .why("its containers do not stop, or its volumes cannot be unmounted")
                .next(describe)
        }
        Some(_) | None => stuck_finding(Severity::Warning, finalizer_note(pod))
            .why(if pod.meta.finalizers.is_empty() {
                "the state of its node is unknown"
            } else {
                "the pod is removed after the controller that set the finalizer has cleared it"
            })
            .next(describe),
    })
}

fn finalizer_note(pod: &Pod) -> String {
    match pod.meta.finalizers.as_slice() {
        [] => String::new(),
        [one] => format!("; finalizer {one} is set"),
        several => format!("; finalizers {} are set", phrase::list(several)),
    }
}
