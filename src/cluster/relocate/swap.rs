//! Moves PVCs from their old volumes (PVs) to new ones, and back.
//!
//! A bound PVC cannot be bound to another PV: it is deleted and recreated with the name of the new PV. The PV refers to the PVC
//! beforehand, so the binding is right even if the StatefulSet controller creates the PVC first.
//!
//! The order of the first requests makes a final pass, which is true only for its moment, a lasting fact:
//!
//! 1. The old PVCs are deleted. They stay terminating while the reader runs, and no pod can start with them any more.
//! 2. The member must still have the pod that was pending after the final pass.
//! 3. The new PVs get [`SWAPPED_LABEL`]. Without it, another process repeats the final pass.
//! 4. The reader is deleted, and the old PVCs with it.

use std::time::Duration;

use serde_json::{Value, json};

use super::pods::Side;
use super::volumes::{CLAIM_ANNOTATION, deleted_error, is_reserved, reservation, saved_claim_manifest};
use super::{RelocationContext, StageProgress, annotation, is_terminating, label, node_of, text};
use crate::cluster::pod_template::elements;
use crate::cluster::{Cluster, ClusterError, RequestMode, Stopwatch};
use crate::model::{OUT_OF_SERVICE_TAINT, RetainedData, SWAPPED_LABEL};
use crate::phrase::kubectl;
use crate::plan::{ObjectRef, RelocatedClaim, VolumeChoice};
use crate::wire::parse_bytes;

/// How long a terminating PVC usually remains after its last pod is deleted.
const CLAIM_DELETION_TIME: Duration = Duration::from_millis(250);

/// Set on a PVC while only its PV is bound. The two workers of the volume controller can conflict, and it retries only when the PVC
/// changes, or after 15 s.
const RETRY_ANNOTATION: &str = "kubectl-stateful.io/retry-binding";

/// A final pass that has succeeded.
#[derive(Clone, Debug)]
pub(crate) struct FinalCopy {
    started: Stopwatch,
    /// The uid of the member's pod at the end of the pass; empty if it had none. As long as that pod is pending, no other one has run.
    pod: String,
}

/// The volumes to which the PVCs are bound.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    ToNew,
    ToOld,
}

/// A PVC of the member and the two PVs that it may have.
struct Binding<'a> {
    relocated: &'a RelocatedClaim,
    claim: Option<Value>,
    desired: Value,
    other: Option<Value>,
}

impl Binding<'_> {
    /// Whether the StatefulSet controller has created the PVC first, from a template that does not fit the desired volume.
    fn has_wrong_spec(&self) -> bool {
        let manifest = saved_claim_manifest(&self.desired);
        let size = |claim: &Value| parse_bytes(text(claim, "/spec/resources/requests/storage"));
        self.claim.as_ref().is_some_and(|claim| {
            let has_wrong_size = match self.relocated.new {
                Some(_) => size(claim) != size(&manifest),
                None => size(claim) > parse_bytes(text(&self.desired, "/spec/capacity/storage")),
            };
            claim["metadata"]["uid"] != self.relocated.claim.uid.as_str()
                && (has_wrong_size
                    || text(claim, "/spec/storageClassName") != text(&manifest, "/spec/storageClassName"))
        })
    }

    /// The PV that the PVC has instead of the desired one.
    fn wrong_volume(&self) -> Option<&str> {
        self.claim.as_ref()?["spec"]["volumeName"]
            .as_str()
            .filter(|name| !name.is_empty() && self.desired["metadata"]["name"] != *name)
    }
}

fn uid_of(pod: Option<&Value>) -> &str {
    pod.map(|pod| text(pod, "/metadata/uid")).unwrap_or_default()
}

impl Cluster {
    /// Records a final pass that has just succeeded.
    pub(super) async fn record_final_copy(
        &self,
        context: &RelocationContext<'_>,
        started: Stopwatch,
    ) -> Result<FinalCopy, ClusterError> {
        Ok(FinalCopy { started, pod: uid_of(self.member_pod(context).await?.as_ref()).to_owned() })
    }

    /// Done if the member cannot have written anything since the final pass.
    async fn require_current_copy(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let (member, pod) = (&context.relocation.member, self.member_pod(context).await?);
        if let Some(node) = pod.as_ref().and_then(node_of) {
            return Err(already_scheduled_error(context, node));
        }
        Ok(StageProgress::CopyOutdated(match context.final_copy.filter(|copy| !copy.started.was_suspended()) {
            _ if context.relocation.empty => return Ok(StageProgress::Done),
            None => format!(
                "the run was interrupted, and {member} may have written more since the last changes were copied"
            ),
            Some(copy) if copy.pod != uid_of(pod.as_ref()) => {
                format!("pod/{member} was recreated since the last changes were copied")
            }
            Some(_) if !self.is_running(context, Side::Reader).await? => {
                format!("{} has ended", context.relocation.reader_pod())
            }
            Some(_) => return Ok(StageProgress::Done),
        }))
    }

    /// Reserves the target node for the member, and frees the new volumes.
    pub(super) async fn reserve(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        complete!(self.require_current_copy(context));
        for volume in self.new_volumes(context).await? {
            self.patch_reclaim_policy(&volume, "Retain").await?;
        }
        self.set_relocation_taint(context, &context.relocation.target, true, RequestMode::Apply).await?;
        // It is idle, and its data is on the disk: waiting for its kubelet would only add to the downtime.
        self.force_delete_copy_pod(context, Side::Writer).await?;
        self.delete_writer(context).await
    }

    /// Makes the new volumes those of the member, in the order that the module describes.
    pub(super) async fn commit_copy(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let volumes = self.new_volumes(context).await?;
        let waiting_pod = if let Some(uid) = volumes.iter().find_map(|volume| label(volume, SWAPPED_LABEL)) {
            uid.to_owned()
        } else {
            // A repeated final pass has created the writer again.
            complete!(self.reserve(context));
            for relocated in context.relocation.claims.iter().filter(|_| !context.relocation.empty) {
                let old = self
                    .old_volume(relocated)
                    .await?
                    .ok_or_else(|| deleted_error(&format!("pv/{}", relocated.volume.name)))?;
                self.patch_reclaim_policy(&old, "Retain").await?;
                self.delete_object(&context.claim_address(Some(&relocated.claim.name)), relocated.claim.uid.as_str())
                    .await?;
            }
            complete!(self.require_current_copy(context));
            match context.final_copy {
                Some(copy) => copy.pod.clone(),
                None => uid_of(self.member_pod(context).await?.as_ref()).to_owned(),
            }
        };
        for (relocated, volume) in context.relocation.claims.iter().zip(&volumes) {
            if label(volume, SWAPPED_LABEL).is_none() {
                let mut patch = reservation(context, &relocated.claim.name);
                patch["metadata"]["labels"] = json!({SWAPPED_LABEL: waiting_pod});
                self.patch_volume(volume, patch).await?;
            }
        }
        Ok(StageProgress::Done)
    }

    /// Binds all PVCs to the new volumes, or to the old ones.
    pub(super) async fn rebind_claims(
        &self,
        context: &RelocationContext<'_>,
        direction: Direction,
    ) -> Result<StageProgress, ClusterError> {
        let pod = self.member_pod(context).await?;
        let mut bindings = Vec::new();
        for relocated in &context.relocation.claims {
            bindings.extend(self.read_binding(context, relocated, direction, pod.as_ref()).await?);
        }
        let pod = pod.filter(|pod| node_of(pod).is_some());
        // A member that runs on the right volumes is not stopped for a terminating PVC: its next pod gets the same volumes.
        let keeps_running = bindings.iter().all(|binding| binding.wrong_volume().is_none())
            && pod.as_ref().is_some_and(|pod| pod["status"]["phase"] == "Running" && !is_terminating(pod));
        let (mut waiting, mut is_held) = (None, false);
        for binding in &bindings {
            if let Some(claim) = binding
                .claim
                .as_ref()
                .filter(|_| pod.is_none() && binding.wrong_volume().is_none() && binding.has_wrong_spec())
            {
                let name = &binding.relocated.claim.name;
                self.patch_reclaim_policy(&binding.desired, "Retain").await?;
                self.delete_object(&context.claim_address(Some(name)), text(claim, "/metadata/uid")).await?;
                self.recreate_claim_when_deleted(context, binding).await?;
                waiting = Some(format!("pvc/{name} was created from the template, and is replaced"));
                continue;
            }
            waiting = waiting.or(self.rebind_claim(context, binding).await?);
            is_held |= binding.wrong_volume().is_some() || binding.claim.as_ref().is_some_and(is_terminating);
        }
        if is_held {
            self.force_delete_copy_pod(context, Side::Reader).await?;
            for binding in bindings.iter().filter(|binding| pod.is_none() && binding.wrong_volume().is_some()) {
                self.recreate_claim_when_deleted(context, binding).await?;
            }
        }
        match (waiting, &pod) {
            (None, _) => Ok(StageProgress::Done),
            (Some(_), _) if keeps_running => Ok(StageProgress::Done),
            (Some(_), Some(pod)) if is_held => self.stop_member(context, pod).await.map(StageProgress::Waiting),
            (Some(why), _) => Ok(StageProgress::Waiting(why)),
        }
    }

    /// Reads a PVC with its volumes; `None` if it stays as it is. Refuses to replace a volume on which the member may have newer data.
    async fn read_binding<'a>(
        &self,
        context: &RelocationContext<'_>,
        relocated: &'a RelocatedClaim,
        direction: Direction,
        pod: Option<&Value>,
    ) -> Result<Option<Binding<'a>>, ClusterError> {
        // The volumes first: their versions then reveal a binding that happens after the PVC was read.
        let (old, new) = (self.old_volume(relocated).await?, self.new_volume(context, relocated).await?);
        let claim = self.read_claim(context, &relocated.claim.name).await?;
        let current = claim.as_ref().map(|claim| text(claim, "/spec/volumeName")).unwrap_or_default().to_owned();
        let is_new = new.as_ref().is_some_and(|new| new["metadata"]["name"] == current.as_str());
        let is_protected = old.as_ref().is_some_and(|old| annotation(old, CLAIM_ANNOTATION).is_some());
        // A template that does not fit gets an empty volume. Nothing has used that while the pod from before the swap is pending.
        let is_unused = context.relocation.gated
            && current != relocated.volume.name
            && pod.and_then(node_of).is_none()
            && pod.is_some()
            && new.as_ref().and_then(|new| label(new, SWAPPED_LABEL)) == Some(uid_of(pod));
        let is_own = is_new
            || current.is_empty()
            || is_unused
            || match direction {
                Direction::ToNew => {
                    claim.as_ref().is_some_and(|claim| claim["metadata"]["uid"] == relocated.claim.uid.as_str())
                }
                Direction::ToOld => current == relocated.volume.name,
            };
        let binding = match (direction, old, new) {
            _ if !is_own && context.is_undo() && context.plan.volume == Some(VolumeChoice::Current) => return Ok(None),
            // The migration of this PVC is complete.
            (Direction::ToNew, _, None) => return Ok(None),
            // The run has not changed this volume, or its undo is complete.
            (Direction::ToOld, ..) if !is_protected && !is_new => return Ok(None),
            (Direction::ToOld, None, _) => return Err(deleted_error(&format!("pv/{}", relocated.volume.name))),
            (Direction::ToNew, other, Some(desired)) | (Direction::ToOld, Some(desired), other) => {
                Binding { relocated, claim, desired, other }
            }
        };
        let (keep, check) =
            if direction == Direction::ToNew { ("undo", VolumeChoice::New) } else { ("resume", VolumeChoice::Old) };
        let is_overridden = context.plan.volume == Some(check);
        if !is_own && current == relocated.volume.name {
            let member = &context.relocation.member;
            return Err(ClusterError::Conflict(format!(
                "{member} is back on its old volume, and may have written data there: complete the undo with `undo --volume old`"
            )));
        }
        if !is_own && !is_overridden {
            return Err(ClusterError::Conflict(format!(
                "another user has replaced pvc/{}: it has pv/{current} now, and the data of {} is on pv/{}; `resume --volume {check}` \
                 binds that volume again, `{keep} --volume current` keeps the current one",
                relocated.claim.name,
                context.relocation.member,
                text(&binding.desired, "/metadata/name"),
            )));
        }
        // All data of a rebuilt member comes from the other members.
        let may_evict = is_overridden || context.relocation.empty && direction == Direction::ToOld;
        match pod.and_then(node_of) {
            Some(node) if binding.wrong_volume().is_some() && !may_evict => Err(already_scheduled_error(context, node)),
            Some(_) | None => Ok(Some(binding)),
        }
    }

    /// Replaces a PVC by one that is bound to the desired volume. Returns why it is not bound to it yet.
    async fn rebind_claim(
        &self,
        context: &RelocationContext<'_>,
        binding: &Binding<'_>,
    ) -> Result<Option<String>, ClusterError> {
        let Binding { relocated, claim, desired, other } = binding;
        let (name, volume) = (&relocated.claim.name, &desired["metadata"]["name"]);
        let (address, unbound) = (context.claim_address(Some(name)), Some(format!("pvc/{name} is not bound yet")));
        let manifest = saved_claim_manifest(desired);
        let living = claim.as_ref().filter(|claim| !is_terminating(claim) && claim["spec"]["volumeName"] == *volume);
        if let Some(claim) = living.filter(|claim| desired["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"]) {
            let is_bound = claim["status"]["phase"] == "Bound";
            let needs_retry = !is_bound && desired["status"]["phase"] == "Bound";
            if needs_retry != annotation(claim, RETRY_ANNOTATION).is_some() {
                let annotations = json!({RETRY_ANNOTATION: needs_retry.then_some("true")});
                let patch = json!({"metadata": {"uid": claim["metadata"]["uid"], "annotations": annotations}});
                self.patch_object(&address, &patch).await?;
                return Ok(unbound);
            }
            if !is_bound {
                return Ok(unbound);
            }
            if claim["metadata"]["uid"] != relocated.claim.uid.as_str() {
                self.copy_claim_metadata(&address, claim, &manifest).await?;
            }
            return Ok(None);
        }
        // The volume controller writes the PV before the PVC. If the uid is removed in between, the PVC is Lost until the PV has it again.
        let is_being_bound = |claim: &Value| {
            !is_terminating(claim)
                && binding.wrong_volume().is_none()
                && desired["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"]
        };
        if let Some(lost) = living.filter(|claim| claim["status"]["phase"] == "Lost" && is_reserved(desired)) {
            self.patch_volume(desired, json!({"spec": {"claimRef": {"uid": lost["metadata"]["uid"]}}})).await?;
        } else if !claim.as_ref().is_some_and(is_being_bound) {
            self.bind_to_claim(context, desired, name).await?;
        }
        if let Some(other) = other.as_ref().filter(|other| is_reserved(other)) {
            self.release(other).await?;
        }
        let Some(claim) = claim else {
            return self.create_claim(context, desired).await.map(|()| unbound);
        };
        if let Some(wrong) = binding.wrong_volume() {
            self.keep_replaced_volume(context, wrong, other.as_ref()).await?;
            if !is_terminating(claim) {
                self.delete_object(&address, text(claim, "/metadata/uid")).await?;
            }
        } else if !is_terminating(claim) {
            let patch = json!({"metadata": {"resourceVersion": claim["metadata"]["resourceVersion"]}, "spec": {"volumeName": volume}});
            self.patch_object(&address, &patch).await?;
            return Ok(unbound);
        }
        let finalizers: Vec<&str> = elements(&claim["metadata"]["finalizers"]).filter_map(Value::as_str).collect();
        Ok(Some(format!("the old pvc/{name} is terminating (finalizers: {})", finalizers.join(", "))))
    }

    /// Tries to be faster than the StatefulSet controller. Its PVC names no volume, so the scheduler may choose another node for it, and
    /// needs two seconds to correct that.
    async fn recreate_claim_when_deleted(
        &self,
        context: &RelocationContext<'_>,
        binding: &Binding<'_>,
    ) -> Result<(), ClusterError> {
        let started = Stopwatch::start();
        while started.elapsed() < CLAIM_DELETION_TIME {
            if self.read_claim(context, &binding.relocated.claim.name).await?.is_none() {
                return self.create_claim(context, &binding.desired).await;
            }
            tokio::time::sleep(CLAIM_DELETION_TIME / 25).await;
        }
        Ok(())
    }

    /// Creates the PVC of a volume, unless the StatefulSet controller has done so for the pending pod.
    async fn create_claim(&self, context: &RelocationContext<'_>, volume: &Value) -> Result<(), ClusterError> {
        match self.create_object(&context.claim_address(None), &saved_claim_manifest(volume)).await {
            Ok(_) | Err(ClusterError::Conflict(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Keeps a volume from being deleted with its PVC. Later stages label the two volumes of the run.
    async fn keep_replaced_volume(
        &self,
        context: &RelocationContext<'_>,
        name: &str,
        other: Option<&Value>,
    ) -> Result<(), ClusterError> {
        match self.read_volume(name).await? {
            Some(volume) if other.is_some_and(|other| other["metadata"]["name"] == name) => {
                self.patch_reclaim_policy(&volume, "Retain").await
            }
            Some(volume) => self.retain(context, &volume, RetainedData::Unique).await,
            None => Ok(()),
        }
    }

    /// Evicts a member whose PVCs are terminating, so that they disappear with its pod. Returns what is awaited.
    async fn stop_member(&self, context: &RelocationContext<'_>, pod: &Value) -> Result<String, ClusterError> {
        let (member, node) = (&context.relocation.member, node_of(pod).unwrap_or_default());
        let pod_ref = ObjectRef { name: member.to_string(), uid: text(pod, "/metadata/uid").into() };
        if !is_terminating(pod) && !self.evict(&context.workload.namespace, &pod_ref, RequestMode::Apply).await? {
            return Ok(format!("a PDB does not allow the eviction of {member} now"));
        }
        if self.is_node_ready(node).await? {
            return Ok(format!("{member} is terminating on {node}"));
        }
        let taint = kubectl("taint node {} {}=nodeshutdown:NoExecute", &[&node, &OUT_OF_SERVICE_TAINT]);
        Ok(format!("{member} is terminating on {node}, which is NotReady; if that machine is off, run `{taint}`"))
    }
}

fn already_scheduled_error(context: &RelocationContext<'_>, node: &str) -> ClusterError {
    ClusterError::Conflict(format!(
        "{} is scheduled on {node} and may have written data there",
        context.relocation.member
    ))
}
