//! Whether the pods that a run has evicted have stopped in time.
//!
//! The kubelet reports a kill only for the moment before it removes the pod, so a kill is also
//! inferred from how long the containers kept running.
//! <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-termination>

use std::time::Duration;

use crate::cluster::Stopwatch;
use crate::model::{Known, Phase, Pod, Snapshot};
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
    /// How long after the eviction it was last seen with a running container.
    seen_running: Duration,
    /// Whether the kubelet has reported the end of all containers.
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

    /// Notes the state of the pod in a snapshot that has the pods.
    pub(super) fn observe(&mut self, snapshot: &Snapshot) {
        let Known::Value(Some(Pod {
            container_states, ..
        })) = snapshot.pod(&self.pod.uid)
        else {
            return;
        };

        let containers = || container_states.iter().filter(|container| !container.init);
        self.has_stopped = containers().all(|container| matches!(container.now, Phase::Ended(_)));
        if !self.has_stopped {
            self.seen_running = self.since.elapsed();
        }
        let killed = containers().find(
            |container| matches!(&container.now, Phase::Ended(end) if end.exit_code == KILLED),
        );
        self.killed = killed.map(|container| container.name.to_string());
    }

    /// Whether this is the eviction of the pod, and its containers still have time to stop.
    pub(super) fn is_stopping(&self, pod: &Pod) -> bool {
        self.pod.uid == pod.meta.uid && !self.has_stopped && self.since.elapsed() < self.grace
    }

    /// The warning, if a container was killed.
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
