//! The stages of a migration with copied volumes. Each stage first detects its progress, so it can
//! be repeated after a crash.

mod copy;
mod nodes;
mod owners;
mod pods;
mod prepare;
mod retained;
mod swap;
mod volumes;

use std::collections::BTreeMap;

use k8s_openapi::Metadata;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::StageProgress;
use super::binding::Bindings;
use super::hold::Hold;
use crate::cluster::{Api, Cluster, ClusterError, Ownership, RequestMode, Stored};
use crate::model::{Amount, ClaimName, HELPER_LABEL, RetainedData, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{Plan, Relocation, RunId, Stage, WorkloadRef};
pub(in crate::execute) use copy::VolumeCopy;
pub(in crate::execute) use nodes::toleration;
pub(in crate::execute) use owners::sub_path_note;
pub(in crate::execute) use pods::Side;
pub(super) use pods::{IDLE, VOLUMES_DIR, WORK_DIR, security_contexts};
pub(in crate::execute) use retained::delete_volume;
use swap::Direction;
pub(in crate::execute) use swap::FinalCopy;
pub(super) use volumes::POLICY_ANNOTATION;

/// A migration and the run that it belongs to.
#[derive(Clone, Copy)]
pub(in crate::execute) struct Migration<'a> {
    pub(in crate::execute) cluster: &'a Cluster,
    pub(in crate::execute) workload: &'a WorkloadRef,
    /// The run that has created the temporary objects.
    pub(in crate::execute) run: &'a RunId,
    /// The plan of that run, or of its undo.
    pub(in crate::execute) plan: &'a Plan,
    /// The member, its nodes and its volumes.
    pub(in crate::execute) relocation: &'a Relocation,
    /// The final pass that this process has made.
    pub(in crate::execute) final_copy: Option<&'a FinalCopy>,
}

/// What the run has just seen of the files on the old volumes.
#[derive(Default)]
pub(in crate::execute) struct OldFiles {
    /// How much each PVC holds, before [`Stage::Protect`].
    pub(in crate::execute) amounts: BTreeMap<ClaimName, Amount>,
    /// Whether the member may lack some of them, before [`Stage::Finalize`].
    pub(in crate::execute) may_be_missing: bool,
}

impl Migration<'_> {
    /// Refuses an object that has the name of a temporary object, but was not created by this run.
    fn require_owned(
        &self,
        object: &Stored<impl Metadata<Ty = ObjectMeta>>,
        name: &str,
    ) -> Result<(), ClusterError> {
        if self.owns(object) {
            return Ok(());
        }
        Err(match object.label(HELPER_LABEL) {
            None => ClusterError::Conflict(format!(
                "{name} exists and was not created by this program: it is not changed"
            )),
            Some(run) => ClusterError::Blocked(text!(
                "{name} belongs to run {run}; if that run was abandoned, delete it with {}",
                kubectl("delete {} -n {}", &[&name, &self.workload.namespace])
            )),
        })
    }

    fn owns(&self, object: &Stored<impl Metadata<Ty = ObjectMeta>>) -> bool {
        object.label(HELPER_LABEL) == Some(&self.run.0)
    }

    fn is_undo(&self) -> bool {
        *self.run != self.plan.id
    }

    fn pods(&self) -> Api<'_, Pod> {
        self.cluster.namespaced(&self.workload.namespace)
    }

    fn claims(&self) -> Api<'_, PersistentVolumeClaim> {
        self.cluster.namespaced(&self.workload.namespace)
    }

    fn volumes(&self) -> Api<'_, PersistentVolume> {
        self.cluster.cluster_scoped()
    }

    fn nodes(&self) -> Api<'_, Node> {
        self.cluster.cluster_scoped()
    }

    /// Does the next part of a stage. For the stages that copy data, it only makes sure that the
    /// copy pods run.
    ///
    /// # Errors
    /// If this fails, or another user or controller changed the objects.
    pub(in crate::execute) async fn advance(
        &self,
        stage: Stage,
        files: &OldFiles,
    ) -> Result<StageProgress, ClusterError> {
        // Another user may have deleted a PVC while the run was interrupted.
        if matches!(
            stage,
            Stage::AllowReturn | Stage::Discard | Stage::Unprotect
        ) {
            complete!(self.restore_claims(Direction::ToOld));
        } else if matches!(stage, Stage::AwaitMember | Stage::Finalize) {
            complete!(self.restore_claims(Direction::ToNew));
        }

        match stage {
            Stage::Protect => self.protect(&files.amounts).await?,
            Stage::Unprotect => {
                self.unprotect().await?;
                complete!(self.keep_retained());
            }
            Stage::Prepare | Stage::Copy | Stage::Measure => complete!(self.prepare(stage)),
            Stage::DeleteReader => self.force_delete_copy_pod(Side::Reader).await?,
            Stage::Discard => complete!(self.discard()),
            Stage::Cordon => self.cordon_source().await?,
            Stage::AllowReturn => complete!(self.allow_return()),
            Stage::Finish => {
                complete!(self.delete_lost_copy_claims());
                complete!(self.prepare(stage));
            }
            Stage::Reserve => complete!(self.reserve()),
            Stage::Unreserve => {
                self.set_relocation_taint(&self.relocation.target, false, RequestMode::Apply)
                    .await?;
            }
            Stage::Swap => {
                complete!(self.commit_copy());
                complete!(self.rebind_claims(Direction::ToNew));
                // Only now: the reader may be all that keeps a terminating PVC.
                self.force_delete_copy_pod(Side::Reader).await?;
                self.start_member().await?;
                if !self.relocation.is_of_stopped_member() {
                    complete!(self.admit_member());
                }
            }
            Stage::SwapBack => complete!(self.rebind_claims(Direction::ToOld)),
            Stage::AwaitMember => self.retain_old_volumes(RetainedData::Unconfirmed).await?,
            Stage::Finalize => {
                self.retain_old_volumes(self.old_data(files)).await?;
                complete!(self.keep_retained());
                self.finalize().await?;
                self.keep_cordon().await?;
            }
        }
        Ok(StageProgress::Done)
    }

    fn hold(&self) -> Hold<'_> {
        Hold {
            cluster: self.cluster,
            plan: self.plan,
            member: &self.relocation.member,
        }
    }

    fn ownership(&self) -> Ownership<'_> {
        super::ownership(self.cluster, self.plan)
    }

    fn bindings(&self) -> Bindings<'_> {
        Bindings {
            cluster: self.cluster,
            plan: self.plan,
        }
    }

    /// What the old volumes have once the member is in sync on the new ones.
    fn old_data(&self, files: &OldFiles) -> RetainedData {
        let relocation = self.relocation;
        if self.plan.accepts(Rule::Diverged) {
            RetainedData::Unique
        } else if files.may_be_missing {
            RetainedData::Unconfirmed
        } else if !relocation.may_have_diverged {
            RetainedData::Superseded
        } else if relocation.was_fenced {
            RetainedData::Replaced
        } else if relocation.sources.is_empty() {
            RetainedData::Unique
        } else {
            RetainedData::Unsynced
        }
    }

    async fn member_pod(&self) -> Result<Option<Stored<Pod>>, ClusterError> {
        self.pods().find(self.relocation.member.as_str()).await
    }
}
