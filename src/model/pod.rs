//! Pods, as the scheduler and the kubelet report them.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::workload::{ContainerSpec, EphemeralVolume};
use super::{ClaimName, Condition, ContainerName, Meta, Namespace, NodeName, PodName, Uid};
use crate::phrase::Quote;

/// The label with a pod's revision.
pub const REVISION_LABEL: &str = "controller-revision-hash";

/// The label of helper pods; its value is the run.
pub const HELPER_LABEL: &str = "kubectl-stateful.io/run";

/// The annotation of a pod with its main container.
/// <https://kubernetes.io/docs/reference/labels-annotations-taints/#kubectl-kubernetes-io-default-container>
pub const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The finalizer that keeps the pod of a member, and so the member down, during a run.
pub const HOLD_FINALIZER: &str = "kubectl-stateful.io/hold";

/// The same for a former primary whose volumes the user may not take away. It stays after the run.
pub const FENCE_FINALIZER: &str = "kubectl-stateful.io/fence";

/// The longest back-off of the kubelet, and a while for the next attempt.
const LONGEST_RESTART: SignedDuration = SignedDuration::from_mins(10);

/// Whether a pod in this phase never runs again.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-phase>
pub fn is_terminal_phase(phase: &str) -> bool {
    matches!(phase, "Succeeded" | "Failed")
}

/// The image of helper pods if no image of the member has a shell. Docker Hub has it for amd64 and
/// arm64.
pub const DEFAULT_HELPER_IMAGE: &str =
    "busybox:1.37.0@sha256:a7dbc319b1438115a207e11930dc4bb3e643dcb3ec0bdd694bb36cd8fad289ec";

/// The name of the helper pod on the volumes of a member.
pub fn helper_pod_name(member: &PodName) -> String {
    // The name of a pod is also its host name.
    format!("kubectl-stateful-{}", member.as_str().replace('.', "-"))
}

/// The name of the pod that writes the new volumes of a member, or is its placeholder.
pub fn writer_pod_name(member: &PodName) -> String {
    format!("{}-target", helper_pod_name(member))
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pod {
    /// Identity, labels, owners.
    pub meta: Meta,
    /// Its node, once scheduled.
    pub node: Option<NodeName>,
    /// `Pending`, `Running`, `Succeeded`, `Failed`, `Unknown`.
    pub phase: String,
    /// When its kubelet has accepted it.
    pub started: Option<Timestamp>,
    /// The reason in its status: `Evicted`, `NodeLost`.
    pub reason: String,
    /// The message in its status.
    pub message: Quote,
    /// `Ready`, and the conditions of the status that report a problem.
    pub conditions: Vec<Condition>,
    /// The containers of the pod itself, which may differ from the current template.
    pub containers: Vec<ContainerSpec>,
    /// The user of the containers that set none themselves.
    pub run_as_user: Option<i64>,
    /// The state of its containers, init containers first.
    pub container_states: Vec<ContainerState>,
    /// Its PVCs: the volume's name in the pod, and the PVC.
    pub claims: Vec<(String, ClaimName)>,
    /// Its volumes whose data a new pod may not get.
    pub ephemeral_volumes: Vec<EphemeralVolume>,
    /// Its required anti-affinity, which also keeps later pods of its namespace away.
    pub anti_affinity: Vec<super::AntiAffinityTerm>,
    /// The grace period in seconds, once its deletion was requested.
    pub deletion_grace_seconds: Option<i64>,
    /// Its IP address.
    pub ip: Option<String>,
    /// The Services that can select only this pod.
    pub service_names: Vec<String>,
    /// The IP addresses of the Services that select this pod by name, and no other one later.
    pub service_ips: Vec<String>,
}

impl Pod {
    /// The pod's name.
    pub fn name(&self) -> PodName {
        PodName(self.meta.name.clone())
    }

    pub fn ephemeral_volume(&self, name: &str) -> Option<&EphemeralVolume> {
        self.ephemeral_volumes.iter().find(|one| one.name == name)
    }

    /// Whether its volume of this name is a PVC.
    pub fn has_claim_volume(&self, name: &str) -> bool {
        self.claims.iter().any(|(volume, _)| volume == name)
    }

    /// Whether all its containers have stopped for good.
    pub fn has_ended(&self) -> bool {
        is_terminal_phase(&self.phase)
    }

    /// Whether it has the [`HOLD_FINALIZER`].
    pub fn is_held(&self) -> bool {
        self.meta
            .finalizers
            .iter()
            .any(|name| name == HOLD_FINALIZER)
    }

    /// Whether it has the [`FENCE_FINALIZER`]. A held pod that was terminating already has got a
    /// label instead.
    pub fn is_fenced(&self) -> bool {
        let is_labelled = self.is_held() && self.meta.labels.contains_key(super::FENCE_LABEL);
        is_labelled
            || self
                .meta
                .finalizers
                .iter()
                .any(|name| name == FENCE_FINALIZER)
    }

    /// The finalizer by which it is fenced, or would be. A terminating pod takes no new one.
    pub fn fence_finalizer(&self) -> &'static str {
        let has_fence = self
            .meta
            .finalizers
            .iter()
            .any(|name| name == FENCE_FINALIZER);
        if self.blocks_successor() && !has_fence {
            HOLD_FINALIZER
        } else {
            FENCE_FINALIZER
        }
    }

    /// Whether it is deleted, and one of those finalizers keeps its member from starting again.
    pub fn blocks_successor(&self) -> bool {
        self.meta.deleting.is_some() && (self.is_held() || self.is_fenced())
    }

    /// Whether a hold keeps it, although it does not belong to the StatefulSet that needs its name.
    /// The journal of that hold was deleted with an earlier StatefulSet.
    pub(crate) fn has_stale_hold(&self, set: &super::Workload) -> bool {
        self.blocks_successor()
            && !self.is_fenced()
            && set.meta.deleting.is_none()
            && self.meta.namespace == set.meta.namespace
            && set.has_member(&self.meta.name)
            && self
                .meta
                .controller()
                .is_none_or(|owner| owner.uid != set.meta.uid)
    }

    /// Whether it blocks its successor, and runs nothing any more.
    pub fn is_held_down(&self) -> bool {
        self.blocks_successor() && (self.has_ended() || self.node.is_none())
    }

    /// Whether a container besides its init containers has started. The kubelet also reports an end
    /// for those that it has never created.
    pub fn has_run(&self) -> bool {
        let is_real = |end: &End| end.reason != "ContainerStatusUnknown";
        self.container_states
            .iter()
            .filter(|state| !state.init)
            .any(|state| match &state.now {
                Phase::Running { .. } => true,
                Phase::Ended(end) if is_real(end) => true,
                Phase::Ended(_) | Phase::Waiting { .. } | Phase::Unknown => {
                    state.last_end.as_ref().is_some_and(is_real)
                }
            })
    }

    /// Whether `host` refers to this pod.
    pub fn is_host(&self, host: &str) -> bool {
        let mut labels = host.split('.');
        let is_service = labels
            .next()
            .is_some_and(|first| self.service_names.iter().any(|name| name == first))
            && labels
                .next()
                .is_none_or(|label| label == self.meta.namespace.as_str());
        is_service
            || self.service_ips.iter().any(|ip| ip == host)
            || is_at(
                &self.meta.namespace,
                &self.meta.name,
                self.ip.as_deref(),
                host,
            )
    }

    /// Returns a condition by its type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.kind == kind)
    }

    /// Whether the pod is ready and not terminating.
    pub fn is_ready(&self) -> bool {
        self.meta.deleting.is_none()
            && self
                .condition("Ready")
                .is_some_and(|ready| ready.status == "True")
    }

    /// Whether it is ready, or may have been. The kubelet reports a new pod as not ready before it
    /// starts a container, and changes the time of that condition only together with its status.
    pub fn has_been_ready(&self) -> bool {
        let Some(ready) = self.condition("Ready") else {
            return self.has_run();
        };
        let times = ready.since.zip(self.started.or(self.meta.created));
        let has_changed =
            times.is_none_or(|(changed, started)| changed.duration_since(started).as_secs() > 1);
        ready.status == "True" || (self.has_run() && has_changed)
    }

    /// Whether it is not ready because its node is down. The node controller changes only that
    /// condition (`MarkPodsNotReady`), and a kubelet gives a reason, such as `ContainersNotReady`.
    /// <https://github.com/kubernetes/kubernetes/blob/master/pkg/controller/util/node/controller_utils.go>
    pub fn is_marked_by_node_controller(&self) -> bool {
        self.condition("Ready").is_some_and(|ready| {
            ready.status != "True" && matches!(ready.reason.as_str(), "" | "NodeNotReady")
        })
    }

    /// Whether all containers run, and those that are not ready would be as the primary.
    pub fn awaits_promotion(&self) -> bool {
        let asks_for_role = |name: &ContainerName| {
            self.containers
                .iter()
                .any(|one| one.name == *name && one.is_ready_only_as_primary)
        };
        let mut unready = self
            .container_states
            .iter()
            .filter(|state| !state.init && !state.ready)
            .peekable();
        unready.peek().is_some()
            && unready.all(|state| self.runs(&state.name) && asks_for_role(&state.name))
    }

    /// The revision of the template that the pod was created from.
    pub fn revision(&self) -> Option<&str> {
        self.meta.labels.get(REVISION_LABEL).map(String::as_str)
    }

    /// The restarts of all containers together.
    pub fn restarts(&self) -> u32 {
        self.container_states
            .iter()
            .map(|state| state.restarts)
            .sum()
    }

    /// Whether a working kubelet has lately stopped a container that has a liveness probe, and will
    /// start it again. With a container that crashes by itself, the next start promises nothing.
    pub fn is_restarted_by_probe(&self, now: Timestamp) -> bool {
        if self.meta.deleting.is_some() || self.has_ended() || self.is_marked_by_node_controller() {
            return false;
        }

        let mut was_stopped = false;
        for state in self.container_states.iter().filter(|state| !state.init) {
            let is_recent = |end: &&End| {
                end.at
                    .is_none_or(|at| now.duration_since(at) <= LONGEST_RESTART)
            };
            let Some(end) = state.latest_end().filter(is_recent) else {
                continue;
            };
            let mut specs = self.containers.iter();
            let has_probe =
                specs.any(|spec| spec.name == state.name && spec.liveness_delay_seconds.is_some());
            if !has_probe || !end.is_by_kubelet() {
                return false;
            }
            was_stopped = true;
        }
        was_stopped
    }

    /// Whether the container is running.
    pub fn runs(&self, container: &ContainerName) -> bool {
        self.container_states
            .iter()
            .any(|state| state.name == *container && matches!(state.now, Phase::Running { .. }))
    }
}

/// The state of one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerState {
    /// The container's name.
    pub name: ContainerName,
    /// Whether it is an init container.
    pub init: bool,
    /// Whether it is ready.
    pub ready: bool,
    /// Whether the kubelet reports that it has not passed its startup probe.
    pub is_starting: bool,
    /// The number of restarts.
    pub restarts: u32,
    /// Its current state.
    pub now: Phase,
    /// The state in which it last terminated, if it did.
    pub last_end: Option<End>,
}

impl ContainerState {
    /// How it has terminated last, also if it has not started again.
    pub fn latest_end(&self) -> Option<&End> {
        match &self.now {
            Phase::Ended(end) => Some(end),
            Phase::Waiting { .. } | Phase::Running { .. } | Phase::Unknown => {
                self.last_end.as_ref()
            }
        }
    }
}

/// The current state of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It has not started.
    Waiting {
        /// The reason: `ImagePullBackOff`, `CrashLoopBackOff`.
        reason: String,
        message: Quote,
    },
    /// It is running.
    Running {
        /// Its start time.
        since: Option<Timestamp>,
    },
    /// It has terminated.
    Ended(End),
    /// The kubelet has not reported a state.
    #[default]
    Unknown,
}

/// How a container terminated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct End {
    pub exit_code: i32,
    /// The reason: `Error`, `OOMKilled`, `Completed`.
    pub reason: String,
    /// Its termination message, if it wrote one.
    pub message: Quote,
    pub started: Option<Timestamp>,
    pub at: Option<Timestamp>,
}

impl End {
    /// Whether the runtime found the container gone after the restart of its node. Its log then
    /// explains nothing.
    pub fn is_with_node(&self) -> bool {
        self.reason == "Unknown"
    }

    /// Whether the kubelet may have stopped it: by a clean shutdown, SIGKILL or SIGTERM.
    pub fn is_by_kubelet(&self) -> bool {
        [0, 137, 143].contains(&self.exit_code) && self.reason != "OOMKilled"
    }
}

/// The last lines of a container; of one that keeps crashing, those before it terminated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ContainerLog {
    /// The uid of its pod.
    pub pod_uid: Uid,
    pub container: ContainerName,
    /// The lines.
    pub text: Quote,
    /// Set if the log has no line before this time. That is how it is read from a server that
    /// works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

/// Whether `host` refers to a pod, which may no longer exist: by IP address, or by name, alone or
/// with Service and namespace.
///
/// A database can have members in several namespaces whose pods have the same names.
pub fn is_at(namespace: &Namespace, pod: &str, ip: Option<&str>, host: &str) -> bool {
    let is_address = ip.is_some_and(|ip| !ip.is_empty() && ip == host);
    let mut labels = host.split('.');
    is_address
        || labels.next() == Some(pod)
            && labels
                .nth(1)
                .is_none_or(|label| label == namespace.as_str())
}

#[cfg(test)]
mod tests {
    use super::is_at;

    #[test]
    fn hosts_in_other_namespaces_are_other_pods() {
        let is_own = |host: &str| is_at(&"shop".into(), "db-0", Some("10.0.0.7"), host);
        for own in [
            "db-0",
            "db-0.db",
            "db-0.db.shop",
            "db-0.db.shop.svc.cluster.local",
            "10.0.0.7",
        ] {
            assert!(is_own(own), "{own}");
        }
        for other in [
            "db-1",
            "db-00",
            "db",
            "",
            "db-0.db.staging.svc.cluster.local",
            "db-0.example.com",
            "10.0.0.70",
        ] {
            assert!(!is_own(other), "{other}");
        }
    }
}
