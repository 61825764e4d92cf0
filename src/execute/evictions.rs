//! Whether the pods that a run has evicted have stopped in time.
//!
//! The kubelet reports a kill only for the moment before it removes the pod, so a kill is also
//! inferred from how long the containers kept running.
//! <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-termination>

use std::time::Duration;

use crate::cluster::Stopwatch;
use crate::model::{ContainerName, Phase, Pod};
use crate::plan::ObjectRef;

/// The exit code after SIGKILL.
const KILLED: i32 = 137;

/// A pod takes up to this long to disappear after its containers have stopped. With a shorter grace
/// period, no kill can be inferred.
const REMOVAL: Duration = Duration::from_secs(5);

/// A pod that was evicted.
pub(super) struct Eviction {
    pod: ObjectRef,
    since: Stopwatch,
    grace: Duration,
    /// How long after the eviction it was last seen with a running server.
    seen_running: Duration,
    /// Whether the kubelet has reported the end of the server.
    has_stopped: bool,
    killed: Option<String>,
}

impl Eviction {
    pub(super) fn begin(pod: ObjectRef, grace: Duration) -> Self {
        Self {
            pod,
            since: Stopwatch::start(),
            grace,
            seen_running: Duration::ZERO,
            has_stopped: false,
            killed: None,
        }
    }

    pub(super) fn is_of(&self, pod: &Pod) -> bool {
        self.pod.uid == pod.meta.uid
    }

    /// Notes the state of the evicted pod. A killed sidecar does no harm to the data, so the other
    /// containers count only if that of the `server` is unknown.
    pub(super) fn observe(&mut self, pod: &Pod, server: Option<&ContainerName>) {
        let containers = || {
            pod.container_states
                .iter()
                .filter(|container| match server {
                    Some(name) => container.name == *name,
                    None => !container.init,
                })
        };
        self.has_stopped = containers().all(|container| matches!(container.now, Phase::Ended(_)));
        if !self.has_stopped {
            self.seen_running = self.since.elapsed();
        }
        let killed = containers().find(
            |container| matches!(&container.now, Phase::Ended(end) if end.exit_code == KILLED),
        );
        self.killed = killed.map(|container| container.name.to_string());
    }

    /// Whether this is the eviction of the pod, and its server still has time to stop.
    pub(super) fn is_stopping(&self, pod: &Pod) -> bool {
        self.is_of(pod) && !self.has_stopped && self.since.elapsed() < self.grace
    }

    /// The warning, if the server was killed.
    pub(super) fn kill(&self) -> Option<String> {
        let pod = &self.pod.name;
        let seconds = self.grace.as_secs();
        let ran_to_the_end =
            self.grace > REMOVAL && self.seen_running + Duration::from_secs(2) >= self.grace;
        let what = match &self.killed {
            Some(container) => format!("container {container} of {pod} was killed"),
            None if ran_to_the_end && !self.has_stopped => format!("{pod} was probably killed"),
            None => return None,
        };
        Some(format!(
            "{what}: it did not stop within its grace period of {seconds} s, so the server may \
             have needed a crash recovery; check that it gets the stop signal, and has enough time"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ContainerState, End};

    #[test]
    fn a_killed_sidecar_is_no_crash_of_the_server() {
        let ended = |name: &str, exit_code| ContainerState {
            name: name.into(),
            now: Phase::Ended(End {
                exit_code,
                ..End::default()
            }),
            ..ContainerState::default()
        };
        let pod = Pod {
            container_states: vec![ended("stopped", 0), ended("killed", KILLED)],
            ..Pod::default()
        };
        for (server, warns) in [
            (Some("stopped"), false),
            (Some("killed"), true),
            (None, true),
        ] {
            let mut eviction = Eviction::begin(ObjectRef::of(&pod.meta), Duration::from_secs(30));
            eviction.observe(&pod, server.map(ContainerName::from).as_ref());
            assert_eq!(eviction.kill().is_some(), warns, "{server:?}");
        }
    }
}
