//! The stages of `debug`. Their pods have the name of the member's helper pod, so only one exists
//! at a time, and it needs no more quota or room than the member has freed.

mod copy;
mod manifest;
mod shell;

use std::cell::Cell;
use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use tokio::time::Instant;

use super::helper;
use super::pod_template::OPERATION_ANNOTATION;
use super::{elements, hold, ownership, statefulset};
use crate::cluster::{Api, Cluster, ClusterError, Stored};
use crate::execute::SendError;
use crate::model::{Answer, HELPER_LABEL, PodName, Probe, helper_pod_name, is_terminal_phase};
use crate::phrase::{Quote, Text, text};
use crate::plan::{DebugStage, DebugTarget, Plan};
pub(crate) use shell::{Shell, Terminal};

/// How long an error may last that usually is permanent. The usage of a quota lags behind the end
/// of a pod.
const ERROR_TIMEOUT: Duration = Duration::from_secs(30);

/// How long init containers may run. They may wait for a member that is down.
const INIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a pod may take to get its volumes and its image.
const START_TIMEOUT: Duration = Duration::from_secs(300);

const HOLD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// The reasons of a waiting container that are errors.
const START_ERRORS: [&str; 5] = [
    "ErrImageNeverPull",
    "ImagePullBackOff",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
];

/// The attempts of this process to start a helper pod.
#[derive(Default)]
pub(in crate::execute) struct PodStart {
    since: Cell<Option<Instant>>,
    init_since: Cell<Option<Instant>>,
    is_created: Cell<bool>,
    omits_init: Cell<bool>,
}

/// The time since the first call for this clock.
fn elapsed(clock: &Cell<Option<Instant>>) -> Duration {
    let since = clock.get().unwrap_or_else(Instant::now);
    clock.set(Some(since));
    since.elapsed()
}

impl PodStart {
    fn wait(&self, limit: Duration, why: Text) -> SendError {
        if elapsed(&self.since) < limit {
            SendError::RetryLater(why)
        } else {
            SendError::Refused(why)
        }
    }

    /// Whether an init container has failed, or takes too long.
    fn is_blocked_by_init(&self, pod: &Stored<Pod>) -> bool {
        elements(&pod.json()["status"]["initContainerStatuses"]).any(|container| {
            let state = &container["state"];
            let code = state["terminated"]["exitCode"].as_i64();
            code.is_some_and(|code| code != 0)
                || (state["running"].is_object() && elapsed(&self.init_since) > INIT_TIMEOUT)
        })
    }
}

/// The member of a run of `debug`, or of its undo.
#[derive(Clone, Copy)]
pub(crate) struct Debugger<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) plan: &'a Plan,
    pub(crate) target: &'a DebugTarget,
}

impl Debugger<'_> {
    /// Runs `work` only while the member is held down. A forged journal may lack that check, and
    /// people remove the finalizer of a pod that stays terminating.
    pub(in crate::execute) async fn while_held(
        &self,
        work: impl Future<Output = Result<(), SendError>>,
    ) -> Result<(), SendError> {
        let release = async {
            loop {
                tokio::time::sleep(HOLD_CHECK_INTERVAL).await;
                // A failed read must not kill a repair.
                if matches!(self.is_held().await, Ok(false)) {
                    break;
                }
            }
        };
        if self.is_held().await? {
            tokio::select! {
                result = work => return result,
                () = release => {}
            }
        }

        helper::delete(self.cluster, &self.plan.workload, self.pod_name().as_str()).await?;
        Err(SendError::Refused(text!(
            "{} is no longer held, and may start: the helper pod is deleted",
            self.target.member
        )))
    }

    async fn is_held(&self) -> Result<bool, ClusterError> {
        let pod =
            statefulset::member_pod(self.cluster, self.plan, self.target.member.as_str()).await?;
        Ok(pod.as_ref().is_some_and(hold::is_held_down))
    }

    /// Succeeds once the pod of a stage runs. Any other helper pod of the member is deleted first.
    pub(in crate::execute) async fn start_pod(
        &self,
        stage: DebugStage,
        start: &PodStart,
    ) -> Result<(), SendError> {
        let Some(pod) = self.pod().await? else {
            return match Box::pin(self.create_pod(stage, start)).await {
                Ok(()) => Err(SendError::RetryLater("the helper pod is starting".into())),
                Err(error) if error.is_quota_exceeded() => {
                    Err(start.wait(ERROR_TIMEOUT, error.message()))
                }
                Err(error) => Err(error.into()),
            };
        };

        let is_own = pod.label(HELPER_LABEL) == Some(self.plan.original_run().0.as_str())
            && pod.annotation(OPERATION_ANNOTATION) == Some(manifest::operation(stage))
            && !pod.is_terminating();
        if is_own {
            let has_ended = is_terminal_phase(pod.phase()) || pod.main_container_end().is_some();
            if pod.is_running() && !has_ended {
                start.since.set(None);
                start.is_created.set(false);
                return Ok(());
            }
            if !start.omits_init.get() && start.is_blocked_by_init(&pod) {
                start.omits_init.set(true);
            } else if !has_ended {
                let is_error = pod
                    .waiting_reason()
                    .is_some_and(|reason| START_ERRORS.contains(&reason));
                let limit = if is_error {
                    ERROR_TIMEOUT
                } else {
                    START_TIMEOUT
                };
                return Err(start.wait(
                    limit,
                    text!("the helper pod has not started: {}", pod.pending_reason()),
                ));
            } else if start.is_created.get() {
                return Err(SendError::Refused(why_ended(&pod)));
            }
        }

        helper::delete(self.cluster, &self.plan.workload, pod.name()).await?;
        Err(start.wait(
            START_TIMEOUT,
            "the previous helper pod is terminating".into(),
        ))
    }

    async fn create_pod(&self, stage: DebugStage, start: &PodStart) -> Result<(), ClusterError> {
        for claim in &self.target.claims {
            self.claims().get_same(&claim.name, &claim.uid).await?;
        }
        let mut manifest = self.pod_manifest(stage).await?;
        if start.omits_init.get() {
            super::remove(&mut manifest, "/spec", "initContainers");
        }
        ownership(self.cluster, self.plan)
            .create_pod(manifest)
            .await?;
        start.is_created.set(true);
        Ok(())
    }

    /// Runs a script that only reads in the helper pod, and returns its output.
    async fn query(&self, script: &str) -> Result<String, SendError> {
        let probe = Probe {
            id: "debug",
            container: self.target.container.clone(),
            argv: ["sh", "-c", script].map(str::to_owned).to_vec(),
        };
        let pod = self.pod_name();
        match self
            .cluster
            .exec(&self.plan.workload.namespace, &pod, &probe, QUERY_TIMEOUT)
            .await
        {
            Answer::Ended {
                exit_code: 0,
                stdout,
                ..
            } => Ok(stdout.trim().to_owned()),
            Answer::Ended { stderr, .. } => Err(SendError::Refused(text!(
                "a command in {pod} failed: {}",
                Quote::brief(&stderr)
            ))),
            Answer::Failed(why) => Err(SendError::OutcomeUnknown(text!("{pod}: {why}"))),
        }
    }

    fn pod_name(&self) -> PodName {
        PodName(helper_pod_name(&self.target.member))
    }

    async fn pod(&self) -> Result<Option<Stored<Pod>>, ClusterError> {
        helper::find(self.cluster, &self.plan.workload, self.pod_name().as_str()).await
    }

    fn claims(&self) -> Api<'_, PersistentVolumeClaim> {
        self.cluster.namespaced(&self.plan.workload.namespace)
    }
}

/// Whether a helper pod may write to the volumes on which its member starts next.
pub(super) fn is_writer(pod: &Stored<Pod>) -> bool {
    let operation = pod.annotation(OPERATION_ANNOTATION);
    operation == Some(manifest::operation(DebugStage::Shell))
        || operation == Some(manifest::operation(DebugStage::Restore))
}

fn why_ended(pod: &Stored<Pod>) -> Text {
    let status = &pod.json()["status"];
    let of_container = pod
        .main_container_end()
        .and_then(|end| end.message.as_deref());
    let message = status["message"].as_str().or(of_container);
    text!(
        "the helper pod has ended: {}; if its image has no `sh`, name another one with --image",
        Quote::brief(message.unwrap_or_default())
    )
}
