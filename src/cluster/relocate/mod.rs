//! The stages of a migration with copied volumes. Each stage first detects its progress, so it can be repeated after a crash.

mod copy;
mod pods;
mod policies;
mod retained;
mod volumes;

use serde_json::Value;

pub(crate) use copy::{CopyError, VolumeCopy};
use pods::{Side, manifest};

use super::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{HELPER_LABEL, RELOCATION_TAINT, relocation_taint_value};
use crate::plan::{ObjectRef, Relocation, RunId, Stage, WorkloadRef};

/// A migration and the run that it belongs to.
#[derive(Clone, Copy)]
pub(crate) struct RelocationContext<'a> {
    /// The StatefulSet.
    pub(crate) workload: &'a WorkloadRef,
    /// The run.
    pub(crate) run: &'a RunId,
    /// The member, its nodes and its volumes.
    pub(crate) relocation: &'a Relocation,
}

impl RelocationContext<'_> {
    /// Refuses an object that has the name of a temporary object, but was not created by this run.
    fn require_owned(&self, object: &Value, name: &str) -> Result<(), ClusterError> {
        let owning_run = object.pointer("/metadata/labels").and_then(|labels| labels.get(HELPER_LABEL)?.as_str());
        if owning_run == Some(self.run.0.as_str()) {
            return Ok(());
        }
        let ownership = owning_run
            .map_or_else(|| "was not created by this program".to_owned(), |run| format!("belongs to run {run}"));
        Err(ClusterError::Conflict(format!("{name} exists and {ownership}: it is not changed")))
    }
}

/// Whether a stage is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StageProgress {
    /// It is done.
    Done,
    /// It must be called again, with the reason.
    Waiting(String),
}

impl Cluster {
    /// Does the next part of a stage, except for copying data.
    ///
    /// # Errors
    /// If this fails, or another user or controller changed the objects.
    pub(crate) async fn relocate(
        &self,
        context: RelocationContext<'_>,
        stage: Stage,
    ) -> Result<StageProgress, ClusterError> {
        let claims = &context.relocation.claims;
        match stage {
            Stage::Protect => {
                for relocated in claims {
                    self.set_reclaim_policy(&relocated.volume, "Retain").await?;
                }
            }
            Stage::Unprotect => {
                for relocated in claims {
                    self.unprotect(&context, relocated).await?;
                }
            }
            Stage::Prepare => return self.prepare(&context).await,
            Stage::BlockNode => self.set_relocation_taint(&context, true).await?,
            Stage::UnblockNode => self.set_relocation_taint(&context, false).await?,
            Stage::AllowReturn => return self.allow_return(&context).await,
            Stage::Copy | Stage::Finish => {}
            Stage::Discard => {
                if let StageProgress::Waiting(why) = self.delete_copy_pods(&context).await? {
                    return Ok(StageProgress::Waiting(why));
                }
                for relocated in claims {
                    if let StageProgress::Waiting(why) = self.discard(&context, relocated).await? {
                        return Ok(StageProgress::Waiting(why));
                    }
                }
            }
            Stage::Reserve => {
                if let StageProgress::Waiting(why) = self.delete_copy_pods(&context).await? {
                    return Ok(StageProgress::Waiting(why));
                }
                for relocated in claims {
                    if let StageProgress::Waiting(why) = self.reserve(&context, relocated).await? {
                        return Ok(StageProgress::Waiting(why));
                    }
                }
            }
            Stage::Swap | Stage::SwapBack => return self.rebind_claims(&context, stage).await,
            Stage::Finalize => {
                for relocated in claims {
                    self.finalize(&context, relocated).await?;
                }
            }
        }
        Ok(StageProgress::Done)
    }

    /// Creates the new volumes and the copy pods. Done when both pods run and the new volumes are protected from deletion.
    async fn prepare(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let mut awaited = None;
        for relocated in &context.relocation.claims {
            let provisioning = self.ensure_copy_claim(context, relocated).await?;
            awaited = awaited.or(provisioning);
        }
        // Without a copy, the pod on the target node only reserves capacity for the member, and proves that it can be scheduled there.
        let sides = if context.relocation.empty { &[Side::Writer][..] } else { &[Side::Writer, Side::Reader] };
        for &side in sides {
            if let StageProgress::Waiting(why) = self.ensure_copy_pod(context, side).await? {
                return Ok(StageProgress::Waiting(awaited.unwrap_or(why)));
            }
        }
        for relocated in &context.relocation.claims {
            self.protect_new_volume(context, relocated).await?;
        }
        Ok(StageProgress::Done)
    }

    /// Creates one of the copy pods, unless it exists. Done when it runs.
    async fn ensure_copy_pod(
        &self,
        context: &RelocationContext<'_>,
        side: Side,
    ) -> Result<StageProgress, ClusterError> {
        let name = side.pod(context.relocation);
        let pods = |name| Address::new("/api/v1", &context.workload.namespace, "pods", name);
        let Some(pod) = self.read_optional(&pods(Some(&name))).await? else {
            let set = self.read_statefulset(context.workload).await?;
            let pod = manifest(&set, context.relocation, context.run, side).map_err(ClusterError::Malformed)?;
            self.create_object(&pods(None), &pod).await?;
            return Ok(StageProgress::Waiting(format!("{name} is starting")));
        };
        context.require_owned(&pod, &name)?;
        let text = |path: &str| pod.pointer(path).and_then(Value::as_str);
        let ended = |what: &str| format!("/status/containerStatuses/0/state/terminated/{what}");
        match text("/status/phase") {
            Some("Running") if text("/metadata/deletionTimestamp").is_none() => Ok(StageProgress::Done),
            // A new pod would fail in the same way.
            Some("Failed") if text(&ended("reason")) == Some("StartError") => Err(ClusterError::Conflict(format!(
                "{name} does not start: its image has no shell; pass another one with --helper-image ({})",
                text(&ended("message")).unwrap_or_default()
            ))),
            Some("Failed" | "Succeeded") => {
                let uid = text("/metadata/uid").unwrap_or_default();
                self.delete_object(&pods(Some(&name)), uid).await?;
                Ok(StageProgress::Waiting(format!("{name} has ended and is being recreated")))
            }
            _ => {
                let conditions = pod.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten();
                let unschedulable = conditions
                    .filter(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False")
                    .find_map(|condition| condition["message"].as_str());
                let wait_reason = text("/status/containerStatuses/0/state/waiting/reason");
                Ok(StageProgress::Waiting(format!(
                    "{name} is starting ({})",
                    unschedulable.or(wait_reason).unwrap_or("Pending")
                )))
            }
        }
    }

    /// Deletes the copy pods. Done when they no longer exist: a PVC is not deleted while a pod uses it.
    async fn delete_copy_pods(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let mut terminating = None;
        for side in [Side::Reader, Side::Writer] {
            let name = side.pod(context.relocation);
            let address = Address::new("/api/v1", &context.workload.namespace, "pods", Some(&name));
            let Some(pod) = self.read_optional(&address).await? else { continue };
            context.require_owned(&pod, &name)?;
            if pod.pointer("/metadata/deletionTimestamp").is_none() {
                let uid = pod.pointer("/metadata/uid").and_then(Value::as_str).unwrap_or_default();
                self.delete_object(&address, uid).await?;
            }
            terminating = Some(StageProgress::Waiting(format!("{name} is terminating")));
        }
        Ok(terminating.unwrap_or(StageProgress::Done))
    }

    /// Adds or removes the taint that keeps the member off its old node.
    async fn set_relocation_taint(&self, context: &RelocationContext<'_>, add: bool) -> Result<(), ClusterError> {
        let key = format!("{RELOCATION_TAINT}{}", context.run);
        let value = relocation_taint_value(&context.workload.namespace, context.workload.name.as_str());
        self.set_taint(&context.relocation.source.node, (&key, &value), add, RequestMode::Apply).await
    }

    /// Lets the member run on its old node again. If another user has cordoned the node, it is uncordoned until the member is scheduled.
    async fn allow_return(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        self.set_relocation_taint(context, false).await?;
        let pod =
            Address::new("/api/v1", &context.workload.namespace, "pods", Some(context.relocation.member.as_str()));
        let pod = self.read_optional(&pod).await?;
        let is_terminating = |pod: &Value| pod.pointer("/metadata/deletionTimestamp").is_some();
        let spec = &self.read_statefulset(context.workload).await?["spec"];
        let end = spec["ordinals"]["start"].as_u64().unwrap_or(0) + spec["replicas"].as_u64().unwrap_or(1);
        let ordinal = context.relocation.member.as_str().rsplit('-').next().and_then(|number| number.parse().ok());
        // A member that was scaled away is never scheduled.
        let scheduled = ordinal >= Some(end)
            || pod.filter(|pod| !is_terminating(pod)).is_some_and(|pod| pod.pointer("/spec/nodeName").is_some());
        let node = &context.relocation.source.node;
        let address = Address::cluster_scoped("nodes", Some(&node.name));
        let found = self.read_same_object(&address, node).await?;
        let cordoned = found.pointer("/spec/unschedulable").and_then(Value::as_bool).unwrap_or(false);
        if cordoned != scheduled {
            self.cordon(node, scheduled, RequestMode::Apply).await?;
        }
        Ok(if scheduled {
            StageProgress::Done
        } else {
            StageProgress::Waiting(format!("{} is not scheduled on {} yet", context.relocation.member, node.name))
        })
    }

    /// Binds all PVCs to the new volumes, or back to the old ones, but never while the member is scheduled. The only exception is a
    /// member that started on empty volumes: it is evicted, because all its data comes from the other members.
    async fn rebind_claims(
        &self,
        context: &RelocationContext<'_>,
        stage: Stage,
    ) -> Result<StageProgress, ClusterError> {
        let address =
            Address::new("/api/v1", &context.workload.namespace, "pods", Some(context.relocation.member.as_str()));
        let pod = self.read_optional(&address).await?;
        if let Some(node) = pod.as_ref().and_then(|pod| pod.pointer("/spec/nodeName")?.as_str()) {
            let (on_target, back) = (node == context.relocation.target.node.name, stage == Stage::SwapBack);
            if on_target && !back {
                // The member can only be scheduled there if all its PVCs are bound to the new volumes.
                return Ok(StageProgress::Done);
            }
            if on_target && context.relocation.empty {
                return self.stop_on_target(context, pod.as_ref()).await;
            }
            // The member runs on its old volumes already; their state is only checked.
            let is_on_source = back && context.relocation.empty && node == context.relocation.source.node.name;
            if !is_on_source {
                return Err(already_scheduled_error(context, node));
            }
        }
        let mut wait_reason = None;
        for relocated in &context.relocation.claims {
            let wait = if stage == Stage::SwapBack {
                self.swap_back(context, relocated).await?
            } else {
                self.swap(context, relocated).await?
            };
            wait_reason = wait_reason.or(if let StageProgress::Waiting(why) = wait { Some(why) } else { None });
        }
        if let Some(why) = wait_reason {
            return Ok(StageProgress::Waiting(why));
        }
        // The scheduler retries an unschedulable pod at increasing intervals, but a new pod immediately.
        if let (Stage::Swap, Some(pod)) = (stage, &pod) {
            let field = |path| pod.pointer(path).and_then(Value::as_str).unwrap_or_default();
            match self.delete_version(&address, field("/metadata/uid"), field("/metadata/resourceVersion")).await {
                Ok(()) | Err(ClusterError::Conflict(_) | ClusterError::Outdated(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(StageProgress::Done)
    }

    /// Evicts a member from its new volumes. Their PVCs are deleted first and disappear with the pod, before a new pod is created.
    async fn stop_on_target(
        &self,
        context: &RelocationContext<'_>,
        pod: Option<&Value>,
    ) -> Result<StageProgress, ClusterError> {
        for relocated in &context.relocation.claims {
            self.swap_back(context, relocated).await?;
        }
        let uid = pod.and_then(|pod| pod.pointer("/metadata/uid")?.as_str()).unwrap_or_default();
        let terminating = pod.is_some_and(|pod| pod.pointer("/metadata/deletionTimestamp").is_some());
        let pod = ObjectRef { name: context.relocation.member.to_string(), uid: uid.into() };
        if !terminating && !self.evict(&context.workload.namespace, &pod, RequestMode::Apply).await? {
            return Ok(StageProgress::Waiting(format!("a PDB does not allow the eviction of {} now", pod.name)));
        }
        Ok(StageProgress::Waiting(format!("{} is terminating on {}", pod.name, context.relocation.target.node.name)))
    }
}

fn already_scheduled_error(context: &RelocationContext<'_>, node: &str) -> ClusterError {
    ClusterError::Conflict(format!(
        "{} is scheduled on {node} and may have written data there",
        context.relocation.member
    ))
}
