//! The stages of a migration with copied volumes. Each stage first detects its progress, so it can be repeated after a crash.

mod copy;
mod dry_run;
mod nodes;
mod pods;
mod policies;
mod prepare;
mod retained;
mod swap;
mod volumes;

use serde_json::Value;

use super::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{HELPER_LABEL, RetainedData, Rule};
use crate::phrase::kubectl;
use crate::plan::{Plan, Relocation, RunId, Stage, WorkloadRef};
pub(crate) use copy::{CopyError, VolumeCopy};
use pods::Side;
use swap::Direction;
pub(crate) use swap::FinalCopy;
pub(super) use volumes::replacement_claim;

/// A migration and the run that it belongs to.
#[derive(Clone, Copy)]
pub(crate) struct RelocationContext<'a> {
    pub(crate) workload: &'a WorkloadRef,
    /// The run that has created the temporary objects.
    pub(crate) run: &'a RunId,
    /// The plan of that run, or of its undo.
    pub(crate) plan: &'a Plan,
    /// The member, its nodes and its volumes.
    pub(crate) relocation: &'a Relocation,
    /// The final pass that this process has made.
    pub(crate) final_copy: Option<&'a FinalCopy>,
}

impl RelocationContext<'_> {
    /// Refuses an object that has the name of a temporary object, but was not created by this run.
    fn require_owned(&self, object: &Value, name: &str) -> Result<(), ClusterError> {
        if self.owns(object) {
            return Ok(());
        }
        Err(ClusterError::Conflict(match label(object, HELPER_LABEL) {
            None => format!("{name} exists and was not created by this program: it is not changed"),
            Some(run) => format!(
                "{name} belongs to run {run}; if that run was abandoned, delete it with `{}`",
                kubectl("delete {} -n {}", &[&name, &self.workload.namespace])
            ),
        }))
    }

    fn owns(&self, object: &Value) -> bool {
        label(object, HELPER_LABEL) == Some(&self.run.0)
    }

    fn is_undo(&self) -> bool {
        *self.run != self.plan.id
    }

    fn pod_address(&self, name: Option<&str>) -> Address {
        Address::new("/api/v1", &self.workload.namespace, "pods", name)
    }

    fn claim_address(&self, name: Option<&str>) -> Address {
        Address::new("/api/v1", &self.workload.namespace, "persistentvolumeclaims", name)
    }
}

/// Whether a stage is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StageProgress {
    /// It is done.
    Done,
    /// It must be called again, with the reason.
    Waiting(String),
    /// The final pass must be repeated first, with the reason.
    CopyOutdated(String),
}

impl Cluster {
    /// Does the next part of a stage. For the stages that copy data, it only makes sure that the copy pods run.
    ///
    /// # Errors
    /// If this fails, or another user or controller changed the objects.
    pub(crate) async fn relocate(
        &self,
        context: RelocationContext<'_>,
        stage: Stage,
    ) -> Result<StageProgress, ClusterError> {
        let (context, relocation) = (&context, context.relocation);
        if context.is_undo() {
            // Before every stage: another user may have deleted a PVC while the undo was interrupted.
            complete!(self.rebind_claims(context, Direction::ToOld));
        }
        match stage {
            Stage::Protect => self.protect(context).await?,
            Stage::Unprotect => self.unprotect(context).await?,
            Stage::Prepare => {
                complete!(self.prepare(context));
                self.validate_swap(context).await?;
            }
            Stage::Copy | Stage::Finish => complete!(self.prepare(context)),
            Stage::Discard => complete!(self.discard(context)),
            Stage::Cordon => self.cordon_source(context).await?,
            Stage::AllowReturn => complete!(self.allow_return(context)),
            Stage::BlockNode => {
                // The copy may have taken days, and this is the last step before the eviction.
                complete!(self.prepare(context));
                self.validate_swap(context).await?;
                if relocation.gated
                    && self.inherited_gate(context).await?.is_none()
                    && let Some(why) = self.ensure_copy_pod(context, Side::Gate).await?
                {
                    return Ok(StageProgress::Waiting(why));
                }
                self.set_relocation_taint(context, &relocation.source, true, RequestMode::Apply).await?;
            }
            Stage::UnblockNode => {
                self.open_gate(context).await?;
                for node in [&relocation.source, &relocation.target] {
                    self.set_relocation_taint(context, node, false, RequestMode::Apply).await?;
                }
            }
            Stage::Reserve => complete!(self.reserve(context)),
            Stage::Swap => {
                complete!(self.commit_copy(context));
                complete!(self.rebind_claims(context, Direction::ToNew));
                if let Some(gate) = self.inherited_gate(context).await? {
                    self.force_delete_pod(context, &gate).await?;
                }
                self.open_gate(context).await?;
                complete!(self.admit_member(context));
            }
            Stage::SwapBack => {}
            Stage::AwaitMember => {
                // Another user may have deleted a PVC while the run was interrupted.
                complete!(self.rebind_claims(context, Direction::ToNew));
                self.retain_old_volumes(context, RetainedData::Unique).await?;
            }
            Stage::Finalize => {
                complete!(self.rebind_claims(context, Direction::ToNew));
                let may_lack_data = context.relocation.may_have_diverged
                    || context.plan.accepts(Rule::Diverged)
                    || context.plan.accepts(Rule::OwnWrites);
                let data = if may_lack_data { RetainedData::Unique } else { RetainedData::Superseded };
                self.retain_old_volumes(context, data).await?;
                self.finalize(context).await?;
                self.keep_cordon(context).await?;
            }
        }
        Ok(StageProgress::Done)
    }

    /// The gate pod of an abandoned migration, if the member is rebuilt. It may fence a former primary, so it stays until that has new volumes.
    async fn inherited_gate(&self, context: &RelocationContext<'_>) -> Result<Option<Value>, ClusterError> {
        if !context.relocation.empty {
            return Ok(None);
        }
        let gate = self.read_optional(&context.pod_address(Some(&Side::Gate.pod(context.relocation)))).await?;
        Ok(gate.filter(|pod| {
            label(pod, HELPER_LABEL).is_some()
                && !context.owns(pod)
                && pod["status"]["phase"] == "Running"
                && !is_terminating(pod)
        }))
    }

    /// Deletes the pod that keeps the member unscheduled.
    async fn open_gate(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        if context.relocation.gated { self.force_delete_copy_pod(context, Side::Gate).await } else { Ok(()) }
    }

    /// Reads the pod of the member.
    async fn member_pod(&self, context: &RelocationContext<'_>) -> Result<Option<Value>, ClusterError> {
        self.read_optional(&context.pod_address(Some(context.relocation.member.as_str()))).await
    }
}

/// A text in an object; empty if it has none.
pub(super) fn text<'v>(object: &'v Value, path: &str) -> &'v str {
    object.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn label<'v>(object: &'v Value, key: &str) -> Option<&'v str> {
    object["metadata"]["labels"][key].as_str()
}

pub(super) fn annotation<'v>(object: &'v Value, key: &str) -> Option<&'v str> {
    object["metadata"]["annotations"][key].as_str()
}

pub(super) fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn node_of(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str()
}

/// The scheduler's reason for not scheduling a pod.
fn scheduling_failure(pod: &Value) -> Option<&str> {
    let mut conditions = super::pod_template::elements(&pod["status"]["conditions"]);
    conditions.find(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False")?["message"]
        .as_str()
}
