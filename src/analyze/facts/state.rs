//! The state of a pod, with the reason that the scheduler, the kubelet or the container reports.

use super::PodState;
use crate::model::{Answer, ContainerState, End, Node, Phase, Pod, Resource, Snapshot};
use crate::phrase::Quote;

/// No findings for pods younger than this: every start passes through states that would be errors
/// later.
pub(crate) const STARTUP_GRACE_SECONDS: i64 = 30;

/// With this many restarts, the last within [`RECENT_RESTART_SECONDS`], a container is in a restart
/// loop. Its state alone does not show it: between back-offs it is running.
pub(crate) const RESTART_LOOP_THRESHOLD: u32 = 5;

/// Twice the longest back-off of the kubelet.
pub(crate) const RECENT_RESTART_SECONDS: i64 = 600;

/// Without a readiness probe, even a container that fails at once is ready for a moment.
pub(crate) const RECOVERY_SECONDS: i64 = 10;

/// A start or a first sync that takes longer may be failing again and again.
pub(crate) const PATIENCE_SECONDS: i64 = 30 * 60;

/// A pod that is not ready for so long counts as broken, not as starting.
const BROKEN_SECONDS: i64 = 300;

/// A kubelet that works has stopped a pod this long after its grace period.
const KUBELET_STOP_SECONDS: i64 = 60;

pub(crate) fn of(pod: &Pod, node: Option<&Node>) -> PodState {
    if pod.meta.deleting.is_some() {
        return PodState::Terminating;
    }
    if pod.is_ready() {
        return PodState::Ready;
    }
    match pod.phase.as_str() {
        "Succeeded" | "Failed" => PodState::Failed(termination_reason(pod)),
        "Pending" => PodState::Pending(
            pending_reason(pod).unwrap_or_else(|| "containers are being created".to_owned()),
        ),
        _ => PodState::NotReady(not_ready_reason(pod, node)),
    }
}

/// Whether a pod shows that its node is down. False if the Nodes were read, which show it better.
///
/// A wrong "no" makes a plan wait for the kubelet to stop the pod, and that wait turns the answer
/// into "yes". A wrong "yes" makes a plan ask whether the node is off.
pub(crate) fn is_kubelet_silent(snapshot: &Snapshot, pod: &Pod) -> bool {
    if snapshot.has_read(Resource::Nodes) || pod.node.is_none() || pod.has_ended() {
        return false;
    }
    if let Some(deadline) = pod.meta.deleting
        && snapshot.taken_at.duration_since(deadline).as_secs() > KUBELET_STOP_SECONDS
    {
        return true;
    }

    let has_run_a_probe = snapshot.probes.iter().any(|output| {
        output.pod_uid == pod.meta.uid && matches!(output.answer, Answer::Ended { .. })
    });
    if has_run_a_probe {
        return false;
    }

    pod.is_marked_by_node_controller()
}

/// Why a pod counts as broken rather than as starting, if it does.
pub(crate) fn broken_reason(pod: &Pod, now: jiff::Timestamp) -> Option<String> {
    if pod.is_ready() || pod.meta.deleting.is_some() {
        return None;
    }
    if let Some(problem) = start_failure(pod) {
        return Some(problem);
    }
    let age = pod
        .meta
        .created
        .map(|created| now.duration_since(created).as_secs());
    let since = pod.condition("Ready").and_then(|ready| ready.since);
    let waited = since
        .map(|since| now.duration_since(since).as_secs())
        .or(age);
    (waited? >= BROKEN_SECONDS).then(|| match of(pod, None) {
        PodState::Pending(why)
        | PodState::NotReady(why)
        | PodState::Failed(why)
        | PodState::Unknown(why) => why,
        PodState::Ready | PodState::Terminating | PodState::Missing => String::new(),
    })
}

/// Why the kubelet cannot start a container of a pod.
pub(crate) fn start_failure(pod: &Pod) -> Option<String> {
    pod.container_states
        .iter()
        .filter(|container| cannot_start(container))
        .find_map(container_problem)
}

/// Whether the kubelet cannot start a container for now. A container that failed only once may be
/// waiting for another member.
fn cannot_start(container: &ContainerState) -> bool {
    match &container.now {
        Phase::Waiting { reason, .. } => reason != "CrashLoopBackOff" || container.restarts > 1,
        Phase::Running { .. } | Phase::Ended(_) | Phase::Unknown => false,
    }
}

/// The container that is in a restart loop, if any.
pub(crate) fn crash_looping_container(pod: &Pod, now: jiff::Timestamp) -> Option<&ContainerState> {
    pod.container_states.iter().find(|container| {
        if has_recovered(container, now) {
            return false;
        }
        let waits =
            matches!(&container.now, Phase::Waiting { reason, .. } if reason == "CrashLoopBackOff");
        let is_recent = container
            .latest_end()
            .and_then(|end| end.at)
            .is_some_and(|at| now.duration_since(at).as_secs() <= RECENT_RESTART_SECONDS);
        // For most of a back-off, the kubelet may report only that the container has ended.
        let has_failed_again = matches!(&container.now, Phase::Ended(end) if end.exit_code != 0)
            && container
                .last_end
                .as_ref()
                .is_some_and(|end| end.exit_code != 0)
            && pod.meta.deleting.is_none();
        waits || is_recent && (has_failed_again || container.restarts >= RESTART_LOOP_THRESHOLD)
    })
}

/// How long a container has run if it is ready, or else 0.
pub(crate) fn ready_seconds(container: &ContainerState, now: jiff::Timestamp) -> i64 {
    match container.now {
        Phase::Running { since: Some(since) } if container.ready => {
            now.duration_since(since).as_secs()
        }
        Phase::Running { .. } | Phase::Waiting { .. } | Phase::Ended(_) | Phase::Unknown => 0,
    }
}

/// Whether the present run of a container contradicts the log of its last one, and the events of
/// its probes.
fn has_recovered(container: &ContainerState, now: jiff::Timestamp) -> bool {
    let Some(End {
        started: Some(started),
        at: Some(ended),
        exit_code,
        ..
    }) = container.last_end
    else {
        return false;
    };
    let last_run_seconds = ended.duration_since(started).as_secs().max(0);
    // After such a run, the kubelet resets its back-off, too. But a start proves nothing if the
    // container was killed, for its memory or by a probe.
    if last_run_seconds > RECENT_RESTART_SECONDS && (1..128).contains(&exit_code) {
        return ready_seconds(container, now) > RECOVERY_SECONDS;
    }
    ready_seconds(container, now) > 3 * last_run_seconds + RECOVERY_SECONDS
}

/// `exit code 137 (OOMKilled)`
pub(crate) fn describe_exit(end: &End) -> String {
    let reported = !end.reason.is_empty() && end.reason != "Error" && end.reason != "Completed";
    let reason = if reported {
        format!(" ({})", end.reason)
    } else {
        String::new()
    };
    format!("exit code {}{reason}", end.exit_code)
}

fn termination_reason(pod: &Pod) -> String {
    let mut reported = Vec::new();
    if !pod.reason.is_empty() {
        reported.push(pod.reason.clone());
    }
    if !pod.message.is_empty() {
        reported.push(pod.message.to_string());
    }
    if !reported.is_empty() {
        return reported.join(": ");
    }
    let container = pod.container_states.iter().find_map(container_problem);
    container.unwrap_or_else(|| format!("phase {}", pod.phase))
}

/// `None` if the kubelet is creating the containers.
pub(crate) fn pending_reason(pod: &Pod) -> Option<String> {
    let scheduled = pod
        .condition("PodScheduled")
        .filter(|condition| condition.status == "False");
    if let Some(condition) = scheduled {
        if condition.message.is_empty() {
            return Some(condition.reason.clone());
        }
        let text = condition.message.unmarked();
        // Cut the scheduler's remarks on preemption and on ResourceClaims ("claims", not PVCs):
        // they add no reason.
        let ends = [" no new claims to deallocate", " preemption:"];
        let end = ends
            .iter()
            .filter_map(|end| text.find(end))
            .min()
            .unwrap_or(text.len());
        return Some(Quote::new(&text[..end]).to_string());
    }
    if let Some(problem) = pod.container_states.iter().find_map(container_problem) {
        return Some(problem);
    }
    if pod.node.is_none() {
        return Some("waiting for the scheduler".to_owned());
    }
    let starting = |state: &&ContainerState| state.init && !matches!(state.now, Phase::Ended(_));
    let running = pod
        .container_states
        .iter()
        .find(starting)
        .filter(|state| matches!(state.now, Phase::Running { .. }))?;
    Some(format!("running init container {}", running.name))
}

fn not_ready_reason(pod: &Pod, node: Option<&Node>) -> String {
    if let Some(node) = node.filter(|node| !node.is_ready()) {
        // A node that is NotReady no longer updates the states of its containers.
        return format!("node/{} is NotReady", node.meta.name);
    }
    if let Some(problem) = pod.container_states.iter().find_map(container_problem) {
        return problem;
    }
    if let Some(container) = pod
        .container_states
        .iter()
        .find(|container| !container.ready && !container.init)
    {
        let probe = if container.is_starting {
            "startup"
        } else {
            "readiness"
        };
        return format!(
            "container {} has not passed its {probe} probe",
            container.name
        );
    }
    let reported = pod
        .condition("Ready")
        .filter(|ready| !ready.message.is_empty())
        .map(|ready| ready.message.to_string());
    reported.unwrap_or_else(|| "the kubelet reports no reason".to_owned())
}

/// The first container with a problem, if that is a back-off after it has failed to pull its image:
/// "container db".
pub(crate) fn waiting_for_image(pod: &Pod) -> Option<String> {
    let container = pod
        .container_states
        .iter()
        .find(|container| container_problem(container).is_some())?;
    matches!(&container.now, Phase::Waiting { reason, .. } if reason == "ImagePullBackOff")
        .then(|| title(container))
}

fn title(container: &ContainerState) -> String {
    format!(
        "{} {}",
        if container.init {
            "init container"
        } else {
            "container"
        },
        container.name
    )
}

/// Why a container is neither running nor starting.
fn container_problem(container: &ContainerState) -> Option<String> {
    let title = || title(container);
    match &container.now {
        Phase::Waiting { reason, .. } if reason == "CrashLoopBackOff" => {
            let end = container
                .last_end
                .as_ref()
                .map_or_default(|end| format!(", {}", describe_exit(end)));
            Some(format!("{}: CrashLoopBackOff{end}", title()))
        }
        Phase::Waiting { reason, .. }
            if matches!(
                reason.as_str(),
                "" | "ContainerCreating" | "PodInitializing"
            ) =>
        {
            None
        }
        Phase::Waiting { reason, message } if message.is_empty() => {
            Some(format!("{}: {reason}", title()))
        }
        Phase::Waiting { reason, message } => Some(format!("{}: {reason}: {message}", title())),
        Phase::Ended(end) if container.init && end.exit_code == 0 => None,
        Phase::Ended(end) => Some(format!(
            "{} terminated with {}",
            title(),
            describe_exit(end)
        )),
        Phase::Running { .. } | Phase::Unknown => None,
    }
}
