//! Findings about existing pods.

use super::{nodes, scheduling};
use crate::analyze::facts::PodState;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::state::{self, STARTUP_GRACE_SECONDS};
use crate::analyze::findings::crash::crashing_container;
use crate::analyze::findings::evidence;
use crate::analyze::findings::log::Log;
use crate::model::{
    Change, Code, ContainerState, Event, Finding, Node, Phase, Pod, PodManagement, Resource,
    Severity, Variant, Verb,
};
use crate::phrase;

/// Time after the grace period until a terminating pod counts as stuck: the kubelet still kills its
/// containers and unmounts its volumes.
const STUCK_SECONDS: i64 = 30;

/// A shutdown that takes longer is reported. Some grace periods last for days.
const SLOW_STOP_SECONDS: i64 = 600;

/// The default `periodSeconds`. The first probe comes up to one period after its initial delay.
const PROBE_PERIOD_SECONDS: i64 = 10;

/// The reason for users who may not read nodes.
const NODE_REPORTED_DOWN: &str = "event NodeNotReady";

pub(crate) fn find(context: &SetContext<'_>, engine: &str, findings: &mut Vec<Finding>) {
    for ordinal in &context.ordinals {
        let Some(pod) = ordinal.pod else { continue };
        findings.extend(match &ordinal.state {
            PodState::Terminating if pod.is_fenced() => Some(Finding::new(
                Severity::Warning,
                Code::PodStuckTerminating,
                &ordinal.name,
                "stays terminating on purpose",
            )),
            PodState::Terminating => check_stuck_terminating(context, ordinal, pod)
                .or_else(|| check_slow_stop(context, pod)),
            PodState::Ready => check_restart_loop(context, engine, ordinal, pod),
            PodState::Pending(why) => check_restart_loop(context, engine, ordinal, pod)
                .or_else(|| check_pending(context, ordinal, pod, why)),
            PodState::NotReady(why) => check_restart_loop(context, engine, ordinal, pod)
                .or_else(|| check_not_ready(context, ordinal, pod, why)),
            PodState::Failed(why) => Some(
                Finding::new(
                    Severity::Warning,
                    Code::PodNotReady,
                    &ordinal.name,
                    "has terminated",
                )
                .evidence(why)
                .next(context.read(Verb::Describe, "pod {}", &[&ordinal.name])),
            ),
            PodState::Missing | PodState::Unknown(_) => None,
        });
        findings.extend(check_out_of_range(context, ordinal));
    }
}

/// Finds a pod that the controller does not delete, because it first waits for a lower ordinal.
fn check_out_of_range(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> Option<Finding> {
    let set = context.workload;
    if set.has_member(ordinal.name.as_str()) || ordinal.state == PodState::Terminating {
        return None;
    }
    let is_ordered = set.pod_management == PodManagement::OrderedReady;
    let mut desired = context.desired_ordinals();
    let awaited =
        desired.find(|one| one.state == PodState::Missing || (is_ordered && !one.is_ready()))?;
    let mut events = context.index.events("StatefulSet", &set.meta);
    let why = if awaited.pod.is_none() && events.any(Event::is_about_quota) {
        format!("it holds the quota that {} needs", awaited.name)
    } else {
        format!("Kubernetes deletes it only once {} runs", awaited.name)
    };
    let predicate = "is out of range, but still exists";
    let delete = context.change(Change::DeletePod(ordinal.name.clone()));
    let finding = Finding::new(
        Severity::Warning,
        Code::PodOutOfRange,
        &ordinal.name,
        predicate,
    );
    Some(
        finding
            .why(why)
            .option("if no other member needs it, delete it", delete),
    )
}

fn is_young(context: &SetContext<'_>, pod: &Pod) -> bool {
    context.index.has_read(Resource::Time)
        && context
            .index
            .seconds_since(pod.meta.created)
            .is_some_and(|age| age < STARTUP_GRACE_SECONDS)
}

/// Whether the kubelet may not have probed a container since it has started.
fn awaits_first_probe(context: &SetContext<'_>, pod: &Pod) -> bool {
    let is_in_delay = |container: &ContainerState| {
        let Phase::Running { since } = container.now else {
            return None;
        };
        let mut templates = context.workload.template.containers.iter();
        let template = templates.find(|template| template.name == container.name)?;
        let delay = i64::from(template.readiness_delay_seconds);
        let age = context.index.seconds_since(since)?;
        Some(delay > 0 && age < delay + PROBE_PERIOD_SECONDS)
    };
    let mut containers = pod.container_states.iter();
    context.index.has_read(Resource::Time) && containers.any(|one| is_in_delay(one) == Some(true))
}

fn check_pending<'a>(
    context: &SetContext<'a>,
    ordinal: &OrdinalContext<'_>,
    pod: &'a Pod,
    why: &str,
) -> Option<Finding> {
    let unschedulable = pod
        .condition("PodScheduled")
        .is_some_and(|condition| condition.reason == "Unschedulable");
    if is_young(context, pod)
        && !unschedulable
        && state::broken_reason(pod, context.index.now()).is_none()
    {
        return None;
    }
    if let Some(finding) = scheduling::explain(context, ordinal, why) {
        return Some(finding);
    }
    // The PVC has a finding of its own with the reason.
    let unbound = ordinal.claims.iter().find(|pvc| {
        let absent = pvc.claim.is_none() && context.index.has_read(Resource::Claims);
        absent
            || pvc
                .claim
                .is_some_and(|claim| claim.phase != "Bound" || claim.meta.deleting.is_some())
    });
    let waits = |claim: &crate::model::Claim| {
        let mut events = context.index.events("PersistentVolumeClaim", &claim.meta);
        events.any(Event::is_waiting_for_pod)
    };
    let reason = match unbound {
        Some(unbound_pvc) if !unbound_pvc.claim.is_some_and(waits) => {
            let phase = unbound_pvc.claim.map_or("missing".to_owned(), |claim| {
                if claim.meta.deleting.is_some() {
                    "terminating".to_owned()
                } else {
                    claim.phase.to_lowercase()
                }
            });
            format!("pvc/{} is {phase}", unbound_pvc.name)
        }
        // Events of volumes remain after the containers have started.
        None if ordinal.is_being_created() => {
            evidence::start_failure(context.index, pod).unwrap_or_else(|| why.to_owned())
        }
        Some(_) | None => {
            evidence::pull_failure(context.index, pod).unwrap_or_else(|| why.to_owned())
        }
    };
    Some(
        Finding::new(
            Severity::Warning,
            Code::PodPending,
            &ordinal.name,
            pending_since(context, pod),
        )
        .evidence(reason)
        .next(context.read(Verb::Describe, "pod {}", &[&ordinal.name])),
    )
}

fn pending_since(context: &SetContext<'_>, pod: &Pod) -> String {
    let age = context
        .index
        .seconds_since(pod.meta.created)
        .filter(|_| context.index.has_read(Resource::Time));
    age.map_or_else(
        || "is pending".to_owned(),
        |seconds| format!("has been pending for {}", phrase::duration(seconds)),
    )
}

fn check_not_ready<'a>(
    context: &SetContext<'a>,
    ordinal: &OrdinalContext<'_>,
    pod: &'a Pod,
    why: &str,
) -> Option<Finding> {
    if is_young(context, pod) && state::broken_reason(pod, context.index.now()).is_none() {
        return None;
    }
    let is_node_up = ordinal.node.is_none_or(Node::is_ready);
    if is_node_up && awaits_first_probe(context, pod) && state::start_failure(pod).is_none() {
        return None;
    }
    let since = pod
        .condition("Ready")
        .and_then(|ready| context.index.seconds_since(ready.since));
    let is_not_ready = since
        .filter(|_| context.index.has_read(Resource::Time))
        .map_or_else(
            || "is not ready".to_owned(),
            |seconds| format!("has not been ready for {}", phrase::duration(seconds)),
        );
    if ordinal.fails_readiness_probe() && pod.awaits_promotion() {
        let finding = Finding::new(
            Severity::Note,
            Code::PodNotReady,
            &ordinal.name,
            is_not_ready,
        );
        return Some(finding.evidence("its readiness probe passes only on the primary"));
    }
    let is_node_down =
        ordinal.node.is_none() && evidence::is_node_reported_down(context.index, pod);
    let failure = if !is_node_down && ordinal.fails_readiness_probe() {
        evidence::probe_failure(context.index, pod, &["Readiness", "Startup"])
    } else {
        None
    };
    let is_from_event = failure.is_some();
    let why = if is_node_down {
        NODE_REPORTED_DOWN.to_owned()
    } else {
        failure.unwrap_or_else(|| why.to_owned())
    };
    let finding = Finding::new(
        Severity::Warning,
        Code::PodNotReady,
        &ordinal.name,
        is_not_ready,
    )
    .evidence(why);
    Some(
        Finding {
            is_from_event,
            ..finding
        }
        .variant(is_node_down.then_some(Variant::NodeReportedDown))
        .next(context.read(Verb::Describe, "pod {}", &[&ordinal.name])),
    )
}

fn check_restart_loop<'a>(
    context: &SetContext<'a>,
    engine: &str,
    ordinal: &OrdinalContext<'_>,
    pod: &'a Pod,
) -> Option<Finding> {
    let container = crashing_container(context.index, pod)?;
    let end = container.latest_end();
    // Each switchover adds a clean shutdown to the count. So does a liveness probe, but that leaves
    // an event.
    let is_clean = end.is_some_and(|end| end.exit_code == 0)
        && context.index.has_read(Resource::Events)
        && evidence::probe_failure(context.index, pod, &["Liveness"]).is_none();
    if is_clean && ordinal.is_ready() {
        return None;
    }
    let ending = end.map_or_default(|end| format!(", last {}", state::describe_exit(end)));
    let ended = end.and_then(|end| context.index.seconds_since(end.at));
    let ago = ended.map_or_default(|seconds| format!(", {} ago", phrase::duration(seconds)));
    let times = if container.restarts == 1 {
        "once".to_owned()
    } else {
        format!("{} times", container.restarts)
    };
    let reason = crash_reason(context, engine, pod, container);
    if reason.as_deref().is_some_and(is_about_disk_space)
        && has_space_again(context, ordinal, container)
    {
        return None;
    }
    let error = reason.map_or_default(|error| format!("; {error}"));
    let predicate = "is restarting repeatedly";
    let evidence = format!(
        "container {} restarted {times}{ending}{ago}{error}",
        container.name
    );
    let previous = if matches!(container.now, Phase::Ended(_)) {
        ""
    } else {
        " --previous"
    };
    let logs = context.read(
        Verb::Logs,
        &format!("{{}} -c {{}}{previous}"),
        &[&ordinal.name, &container.name],
    );
    let variant =
        evidence::killing_probe(context.index, pod, container).map(|_| Variant::KilledByProbe);
    let finding = Finding::new(
        Severity::Warning,
        Code::PodRestarting,
        &ordinal.name,
        predicate,
    );
    let is_from_event = variant.is_some() && !evidence::has_exited(context.index, pod, container);
    let finding = Finding {
        is_from_event,
        ..finding
    };
    Some(finding.variant(variant).evidence(evidence).next(logs))
}

fn is_about_disk_space(reason: &str) -> bool {
    let reason = reason.to_ascii_lowercase();
    reason.contains("no space left") && !reason.contains("shared memory")
}

/// Whether a container works again, and all its volumes were measured to have space.
fn has_space_again(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    container: &ContainerState,
) -> bool {
    // A full volume that has grown by half has a third free.
    let has_space = ordinal.claims.iter().all(|pvc| {
        pvc.usage
            .is_some_and(|usage| usage.used_bytes < usage.capacity_bytes / 4 * 3)
    });
    has_space
        && !ordinal.claims.is_empty()
        && state::ready_seconds(container, context.index.now()) > state::RECOVERY_SECONDS
}

/// The event or the log line that explains the last termination. The log of a container that was
/// killed does not.
fn crash_reason<'a>(
    context: &SetContext<'a>,
    engine: &str,
    pod: &'a Pod,
    container: &ContainerState,
) -> Option<String> {
    if !evidence::has_exited(context.index, pod, container) {
        return evidence::killing_probe(context.index, pod, container);
    }
    let log = context
        .index
        .log(pod, &container.name)
        .filter(|log| !log.is_empty());
    let reason =
        Log::parse(log.unwrap_or(&container.latest_end()?.message)).reason_of_exit(engine)?;
    Some(format!("log: {}", reason.excerpt().unmarked()))
}

fn check_stuck_terminating<'a>(
    context: &SetContext<'a>,
    ordinal: &OrdinalContext<'_>,
    pod: &'a Pod,
) -> Option<Finding> {
    let overdue = context
        .index
        .seconds_since(pod.meta.deleting)
        .filter(|overdue| *overdue > STUCK_SECONDS)?;
    let begin = format!(
        "has been stuck terminating for {}",
        phrase::duration(overdue)
    );
    let stuck_finding = |severity, end: &str| {
        Finding::new(
            severity,
            Code::PodStuckTerminating,
            &ordinal.name,
            format!("{begin}{end}"),
        )
    };
    let describe = context.read(Verb::Describe, "pod {}", &[&ordinal.name]);
    let Some(node) = &pod.node else {
        return Some(stuck_finding(Severity::Warning, &finalizer_note(pod)).next(describe));
    };
    let replaced = format!("{} is not replaced", ordinal.name);
    Some(match ordinal.node {
        None if context.index.has_read(Resource::Nodes) => stuck_finding(Severity::Critical, "")
            .evidence(format!("node/{node} does not exist{}", finalizer_note(pod)))
            .why(format!(
                "{replaced} until this pod is removed; Kubernetes does that within minutes"
            ))
            .next(describe),
        None if evidence::is_node_reported_down(context.index, pod) => {
            stuck_finding(Severity::Critical, "")
                .evidence(NODE_REPORTED_DOWN)
                .variant(Variant::NodeReportedDown)
        }
        Some(host) if !host.is_ready() => {
            let down = nodes::down_since(context, &[host]);
            stuck_finding(Severity::Critical, "")
                .evidence(format!("node/{node} {down}{}", finalizer_note(pod)))
                .why(format!(
                    "{replaced} until {node} is Ready again or marked out of service"
                ))
        }
        Some(_) if pod.meta.finalizers.is_empty() => {
            stuck_finding(Severity::Warning, &format!("; node/{node} is Ready"))
                .why("its containers do not stop, or its volumes cannot be unmounted")
                .next(describe)
        }
        Some(_) | None => stuck_finding(Severity::Warning, &finalizer_note(pod))
            .why(if pod.meta.finalizers.is_empty() {
                "the state of its node is unknown"
            } else {
                "the pod is removed after the controller that set the finalizer has cleared it"
            })
            .next(describe),
    })
}

fn check_slow_stop(context: &SetContext<'_>, pod: &Pod) -> Option<Finding> {
    let left = -context.index.seconds_since(pod.meta.deleting)?;
    let waited = Some(pod.deletion_grace_seconds?.saturating_sub(left))
        .filter(|waited| *waited > SLOW_STOP_SECONDS)?;
    let predicate = format!("has been terminating for {}", phrase::duration(waited));
    Some(
        Finding::new(Severity::Warning, Code::PodStuckTerminating, pod, predicate)
            .evidence(format!(
                "its preStop hook or its shutdown does not end; it is killed in {}",
                phrase::duration(left)
            ))
            .option(
                "do not force it: a hook waits until the member is safe to stop, so mend what the \
                 column SAFE names",
                context.read(
                    Verb::Status,
                    "{} -o wide",
                    &[&context.workload.database_name()],
                ),
            ),
    )
}

fn finalizer_note(pod: &Pod) -> String {
    match pod.meta.finalizers.as_slice() {
        [] => String::new(),
        [one] => format!("; finalizer {one} is set"),
        several => format!("; finalizers {} are set", phrase::list(several)),
    }
}
