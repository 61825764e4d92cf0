//! A server in a crash loop runs for a moment at each attempt. A plan must not depend on whether it
//! is made in that moment.

use jiff::Timestamp;

use super::Situation;
use crate::analyze::crash_looping_container;
use crate::model::{ContainerState, End, Phase, PodName};

/// A server that runs for longer may be recovering its data, or serve clients.
const ATTEMPT_SECONDS: i64 = 30;

/// Whether the server does not run, or only for the moment between two crashes.
pub(super) fn is_server_down(situation: &Situation<'_>, member: &PodName) -> bool {
    let Some(pod) = situation.pod(member) else {
        return true;
    };
    let server = situation.container_of(member);
    if !pod.runs(&server) {
        return true;
    }
    if situation.topology.has_role(member) {
        return false;
    }

    let now = situation.snapshot.taken_at;
    crash_looping_container(pod, now).is_some_and(|container| container.name == server)
        || pod
            .container_states
            .iter()
            .any(|container| container.name == server && repeats_failed_start(container, now))
}

/// Covers the first attempts, before the number of restarts shows a loop.
fn repeats_failed_start(container: &ContainerState, now: Timestamp) -> bool {
    let Phase::Running { since: Some(since) } = container.now else {
        return false;
    };
    let Some(End {
        started: Some(started),
        at: Some(ended),
        exit_code: 1..,
        ..
    }) = container.last_end
    else {
        return false;
    };
    !container.ready
        && ended.duration_since(started).as_secs() <= ATTEMPT_SECONDS
        && now.duration_since(since).as_secs() <= ATTEMPT_SECONDS
}
