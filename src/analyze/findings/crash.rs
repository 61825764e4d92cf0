//! Whether a container crashes. The answer must not depend on the moment within its loop.

use super::evidence::killing_probe;
use crate::analyze::facts::index::Index;
use crate::analyze::facts::state::{self, RECENT_RESTART_SECONDS, STARTUP_GRACE_SECONDS};
use crate::model::{Answer, ContainerState, End, Phase, Pod};

/// The container that is in a restart loop, or that has just failed while the server gives no
/// answer. The second covers the attempts before the number of restarts shows a loop.
pub(crate) fn crashing_container<'a>(
    index: &Index<'a>,
    pod: &'a Pod,
) -> Option<&'a ContainerState> {
    if let Some(container) = state::crash_looping_container(pod, index.now()) {
        return Some(container);
    }
    let responds = index
        .outputs(pod)
        .any(|output| matches!(output.answer, Answer::Ended { exit_code: 0, .. }));
    if responds || pod.meta.deleting.is_some() {
        return None;
    }

    // Without a readiness probe, a container is ready during each attempt.
    let query_failed = index
        .outputs(pod)
        .any(|output| matches!(output.answer, Answer::Ended { .. }));
    pod.container_states.iter().find(|container| {
        let is_down = !container.ready || (query_failed && !container.init);
        is_down && container.restarts > 0 && has_just_failed(index, pod, container)
    })
}

fn has_just_failed<'a>(index: &Index<'a>, pod: &'a Pod, container: &ContainerState) -> bool {
    let Some(end) = container.latest_end() else {
        return false;
    };
    let End {
        started: Some(started),
        at: Some(ended),
        ..
    } = *end
    else {
        return false;
    };
    if end.is_with_node() {
        return false;
    }
    if end.exit_code == 0 && killing_probe(index, pod, container).is_none() {
        return false;
    }

    // A crash after a long run is no loop, and the recovery from it must not be disturbed.
    let last_run_seconds = ended.duration_since(started).as_secs();
    if last_run_seconds > RECENT_RESTART_SECONDS {
        return false;
    }

    match container.now {
        // A much longer attempt has passed the point at which the last one failed.
        Phase::Running { since } => index
            .seconds_since(since)
            .is_some_and(|seconds| seconds <= 2 * last_run_seconds + STARTUP_GRACE_SECONDS),
        Phase::Ended(_) => index.now().duration_since(ended).as_secs() <= RECENT_RESTART_SECONDS,
        // A wait other than a back-off has its own reason, such as a missing image.
        Phase::Waiting { .. } | Phase::Unknown => false,
    }
}
