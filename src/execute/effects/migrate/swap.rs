//! Moves PVCs from their old volumes (PVs) to new ones, and back.
//!
//! A bound PVC cannot be bound to another PV: it is deleted and recreated with the name of the new
//! PV. The PV refers to the PVC beforehand, so the binding is right even if the StatefulSet
//! controller creates the PVC first.
//!
//! The order of the first requests makes a final pass, which is true only for its moment, a lasting
//! fact:
//!
//! 1. The old PVCs are deleted. They stay terminating while the reader runs, and no pod can start
//!    with them any more.
//! 2. The member must still have the pod that was pending after the final pass.
//! 3. The new PVs get [`SWAPPED_LABEL`]. Without it, another process repeats the final pass.
//! 4. The reader is deleted, and the old PVCs with it.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::Migration;
use super::pods::Side;
use super::retained::set_reclaim_policy;
use super::volumes::{CLAIM_ANNOTATION, RETRY_ANNOTATION, deleted_error, saved_claim};
use crate::cluster::{ClusterError, Pv, Pvc, RequestMode, Stopwatch, Stored};
use crate::execute::effects::{StageProgress, elements, fence, statefulset};
use crate::model::{OUT_OF_SERVICE_TAINT, RetainedData, SWAPPED_LABEL};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{RelocatedClaim, VolumeChoice};

/// How long a terminating PVC usually remains after its last pod is deleted.
const CLAIM_DELETION_TIME: Duration = Duration::from_millis(250);

/// A final pass that has succeeded.
#[derive(Clone, Debug)]
pub(in crate::execute) struct FinalCopy {
    started: Stopwatch,
    /// The uid of the member's pod at the end of the pass; empty if it had none. As long as that
    /// pod is pending, no other one has run.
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
    claim: Option<Pvc>,
    desired: Pv,
    other: Option<Pv>,
}

impl Binding<'_> {
    /// Whether the StatefulSet controller has created the PVC first, from a template that does not
    /// fit the desired volume.
    fn has_wrong_spec(&self) -> bool {
        let saved = saved_claim(&self.desired);
        self.claim.as_ref().is_some_and(|claim| {
            let has_wrong_size = match self.relocated.new {
                Some(_) => claim.requested_bytes() != saved.requested_bytes(),
                None => claim.requested_bytes() > self.desired.capacity_bytes(),
            };
            claim.uid() != self.relocated.claim.uid.as_str()
                && (has_wrong_size || claim.class() != saved.class())
        })
    }

    /// The PV that the PVC has instead of the desired one.
    fn wrong_volume(&self) -> Option<&str> {
        Some(self.claim.as_ref()?.volume_name())
            .filter(|name| !name.is_empty() && self.desired.name() != *name)
    }
}

fn uid_of(pod: Option<&Stored<Pod>>) -> &str {
    pod.map(Stored::uid).unwrap_or_default()
}

impl Migration<'_> {
    /// Sends the requests of the swap as dry runs, before the member stops. An admission webhook or
    /// policy that refuses one of them would otherwise stop the member in vain, or keep it down.
    pub(super) async fn validate_swap(&self) -> Result<(), ClusterError> {
        let (relocation, member) = (self.relocation, &self.relocation.member);
        let accepted = |change: String, result: Result<(), ClusterError>| match result {
            // Admission comes before the comparison with the stored object, and a quota still
            // counts the object that is replaced.
            Err(ClusterError::Conflict(_) | ClusterError::Outdated(_)) => Ok(()),
            Err(error) if error.is_quota_exceeded() => Ok(()),
            Err(error) if !error.is_outcome_unknown() => Err(ClusterError::Conflict(format!(
                "the migration must {change} while {member} is down, and the API server refuses \
                 that: {error}"
            ))),
            result => result,
        };
        for (relocated, volume) in relocation.claims.iter().zip(self.new_volumes().await?) {
            let (claim, name) = (&relocated.claim, volume.name());
            let claims = self.claims().with_mode(RequestMode::DryRun);
            accepted(
                format!("delete pvc/{}", claim.name),
                claims.delete(&claim.name, claim.uid.as_str()).await,
            )?;
            let created = claims.create(saved_claim(&volume).json()).await;
            accepted(format!("create pvc/{}", claim.name), created.map(drop))?;
            let mut patch = self.reservation(&claim.name);
            patch["metadata"] = json!({"labels": {SWAPPED_LABEL: ""}});
            let patched = self
                .volumes()
                .with_mode(RequestMode::DryRun)
                .patch(name, &patch)
                .await;
            accepted(format!("patch pv/{name}"), patched.map(drop))?;
        }
        let tainted = self
            .set_relocation_taint(&relocation.target, true, RequestMode::DryRun)
            .await;
        accepted(
            format!("taint node/{}", relocation.target.node.name),
            tainted,
        )?;
        if let Some(pod) = self.member_pod().await? {
            let added = self
                .add_tolerations(&pod, &[&self.run.relocation_taint()], RequestMode::DryRun)
                .await;
            accepted(format!("add a toleration to pod/{member}"), added.map(drop))?;
        }
        let pod = member_manifest(
            &statefulset::read(self.cluster, self.workload).await?,
            member.as_str(),
        );
        let created = self
            .pods()
            .with_mode(RequestMode::DryRun)
            .create(&pod)
            .await;
        accepted(
            format!("have pod/{member} created again"),
            created.map(drop),
        )
    }

    /// Records a final pass that has just succeeded.
    pub(super) async fn record_final_copy(
        &self,
        started: Stopwatch,
    ) -> Result<FinalCopy, ClusterError> {
        Ok(FinalCopy {
            started,
            pod: uid_of(self.member_pod().await?.as_ref()).to_owned(),
        })
    }

    /// Done if the member cannot have written anything since the final pass.
    async fn require_current_copy(&self) -> Result<StageProgress, ClusterError> {
        let (member, pod) = (&self.relocation.member, self.member_pod().await?);
        if let Some(node) = pod.as_ref().and_then(Stored::node) {
            return Err(self.already_scheduled_error(node));
        }
        Ok(StageProgress::CopyOutdated(
            match self.final_copy.filter(|copy| !copy.started.was_suspended()) {
                _ if self.relocation.empty => return Ok(StageProgress::Done),
                None => text!(
                    "the run was interrupted, and {member} may have written more since the last \
                     changes were copied"
                ),
                Some(copy) if copy.pod != uid_of(pod.as_ref()) => {
                    text!("pod/{member} was recreated since the last changes were copied")
                }
                Some(_) if !self.is_running(Side::Reader).await? => {
                    text!("{} has ended", self.relocation.reader_pod())
                }
                Some(_) => return Ok(StageProgress::Done),
            },
        ))
    }

    /// Reserves the target node for the member, and frees the new volumes.
    pub(super) async fn reserve(&self) -> Result<StageProgress, ClusterError> {
        complete!(self.require_current_copy());
        for volume in self.new_volumes().await? {
            set_reclaim_policy(self.cluster, &volume, "Retain").await?;
        }
        self.set_relocation_taint(&self.relocation.target, true, RequestMode::Apply)
            .await?;
        // It is idle, and its data is on the disk: waiting for its kubelet would only add to the
        // downtime.
        self.force_delete_copy_pod(Side::Writer).await?;
        self.delete_writer().await
    }

    /// Makes the new volumes those of the member, in the order that the module describes.
    pub(super) async fn commit_copy(&self) -> Result<StageProgress, ClusterError> {
        let volumes = self.new_volumes().await?;
        let waiting_pod = if let Some(uid) = volumes
            .iter()
            .find_map(|volume| volume.label(SWAPPED_LABEL))
        {
            uid.to_owned()
        } else {
            // A repeated final pass has created the writer again.
            complete!(self.reserve());
            for relocated in self
                .relocation
                .claims
                .iter()
                .filter(|_| !self.relocation.empty)
            {
                let old = self
                    .old_volume(relocated)
                    .await?
                    .ok_or_else(|| deleted_error(&format!("pv/{}", relocated.volume.name)))?;
                set_reclaim_policy(self.cluster, &old, "Retain").await?;
                self.claims()
                    .delete(&relocated.claim.name, relocated.claim.uid.as_str())
                    .await?;
            }
            complete!(self.require_current_copy());
            match self.final_copy {
                Some(copy) => copy.pod.clone(),
                None => uid_of(self.member_pod().await?.as_ref()).to_owned(),
            }
        };
        for (relocated, volume) in self.relocation.claims.iter().zip(&volumes) {
            if volume.label(SWAPPED_LABEL).is_none() {
                let mut patch = self.reservation(&relocated.claim.name);
                patch["metadata"]["labels"] = json!({SWAPPED_LABEL: waiting_pod});
                self.patch_volume(volume, patch).await?;
            }
        }
        Ok(StageProgress::Done)
    }

    /// Binds all PVCs to the new volumes, or to the old ones.
    pub(super) async fn rebind_claims(
        &self,
        direction: Direction,
    ) -> Result<StageProgress, ClusterError> {
        let pod = self.member_pod().await?;
        let mut bindings = Vec::new();
        for relocated in &self.relocation.claims {
            bindings.extend(
                self.read_binding(relocated, direction, pod.as_ref())
                    .await?,
            );
        }
        let pod = pod.filter(|pod| pod.node().is_some());
        // A member that runs on the right volumes is not stopped for a terminating PVC: its next
        // pod gets the same volumes.
        let keeps_running = bindings
            .iter()
            .all(|binding| binding.wrong_volume().is_none())
            && pod.as_ref().is_some_and(Stored::is_running);
        let (mut waiting, mut is_held) = (None, false);
        for binding in &bindings {
            if let Some(claim) = binding.claim.as_ref().filter(|_| {
                pod.is_none() && binding.wrong_volume().is_none() && binding.has_wrong_spec()
            }) {
                let name = &binding.relocated.claim.name;
                set_reclaim_policy(self.cluster, &binding.desired, "Retain").await?;
                self.claims().delete(name, claim.uid()).await?;
                self.recreate_claim_when_deleted(binding).await?;
                waiting = Some(format!(
                    "pvc/{name} was created from the template, and is replaced"
                ));
                continue;
            }
            waiting = waiting.or(self.rebind_claim(binding).await?);
            is_held |= binding.wrong_volume().is_some()
                || binding.claim.as_ref().is_some_and(Stored::is_terminating);
        }
        if is_held {
            self.force_delete_copy_pod(Side::Reader).await?;
            for binding in bindings
                .iter()
                .filter(|binding| pod.is_none() && binding.wrong_volume().is_some())
            {
                self.recreate_claim_when_deleted(binding).await?;
            }
        }
        match (waiting, &pod) {
            (None, _) => Ok(StageProgress::Done),
            (Some(_), _) if keeps_running => Ok(StageProgress::Done),
            (Some(_), Some(pod)) if is_held => {
                self.stop_member(pod).await.map(StageProgress::Waiting)
            }
            (Some(why), _) => Ok(StageProgress::Waiting(why.into())),
        }
    }

    /// Reads a PVC with its volumes; `None` if it stays as it is. Refuses to replace a volume on
    /// which the member may have newer data.
    async fn read_binding<'a>(
        &self,
        relocated: &'a RelocatedClaim,
        direction: Direction,
        pod: Option<&Stored<Pod>>,
    ) -> Result<Option<Binding<'a>>, ClusterError> {
        // The volumes first: their versions then reveal a binding that happens after the PVC was
        // read.
        let (old, new) = (
            self.old_volume(relocated).await?,
            self.new_volume(relocated).await?,
        );
        let claim = self.claims().find(&relocated.claim.name).await?;
        let current = claim
            .as_ref()
            .map(Stored::volume_name)
            .unwrap_or_default()
            .to_owned();
        let is_new = new
            .as_ref()
            .is_some_and(|new| new.name() == current.as_str());
        let is_protected = old
            .as_ref()
            .is_some_and(|old| old.annotation(CLAIM_ANNOTATION).is_some());
        // A template that does not fit gets an empty volume. Nothing has used that while the pod
        // from before the swap is pending.
        let is_unused = self.relocation.gated
            && current != relocated.volume.name
            && pod.and_then(Stored::node).is_none()
            && pod.is_some()
            && new.as_ref().and_then(|new| new.label(SWAPPED_LABEL)) == Some(uid_of(pod));
        let is_own = is_new
            || current.is_empty()
            || is_unused
            || match direction {
                Direction::ToNew => claim
                    .as_ref()
                    .is_some_and(|claim| claim.uid() == relocated.claim.uid.as_str()),
                Direction::ToOld => current == relocated.volume.name,
            };
        let binding = match (direction, old, new) {
            _ if !is_own && self.is_undo() && self.plan.volume == Some(VolumeChoice::Current) => {
                return Ok(None);
            }
            // Only the step that has fenced it may return it to its member. The undo of a rebuild
            // requires that the old PVC still exists.
            (Direction::ToOld, Some(old), _) if fence::is_fenced(&old) => return Ok(None),
            // The migration of this PVC is complete.
            (Direction::ToNew, _, None) => return Ok(None),
            // The run has not changed this volume, or its undo is complete.
            (Direction::ToOld, ..) if !is_protected && !is_new => return Ok(None),
            (Direction::ToOld, None, _) => {
                return Err(deleted_error(&format!("pv/{}", relocated.volume.name)));
            }
            (Direction::ToNew, other, Some(desired)) | (Direction::ToOld, Some(desired), other) => {
                Binding {
                    relocated,
                    claim,
                    desired,
                    other,
                }
            }
        };
        let (keep, check) = if direction == Direction::ToNew {
            ("undo", VolumeChoice::New)
        } else {
            ("resume", VolumeChoice::Old)
        };
        let is_overridden = self.plan.volume == Some(check);
        if !is_own && current == relocated.volume.name {
            let member = &self.relocation.member;
            return Err(ClusterError::Conflict(format!(
                "{member} is back on its old volume, and may have written data there: complete the \
                 undo with `undo --volume old`"
            )));
        }
        if !is_own && !is_overridden {
            return Err(ClusterError::Conflict(format!(
                "another user has replaced pvc/{}: it has pv/{current} now, and the data of {} is \
                 on pv/{}; `resume --volume {check}` binds that volume again, `{keep} --volume \
                 current` keeps the current one",
                relocated.claim.name,
                self.relocation.member,
                binding.desired.name(),
            )));
        }
        // All data of a rebuilt member comes from the other members.
        let may_evict = is_overridden || self.relocation.empty && direction == Direction::ToOld;
        match pod.and_then(Stored::node) {
            Some(node) if binding.wrong_volume().is_some() && !may_evict => {
                Err(self.already_scheduled_error(node))
            }
            Some(_) | None => Ok(Some(binding)),
        }
    }

    /// Replaces a PVC by one that is bound to the desired volume. Returns why it is not bound to it
    /// yet.
    async fn rebind_claim(&self, binding: &Binding<'_>) -> Result<Option<String>, ClusterError> {
        let Binding {
            relocated,
            claim,
            desired,
            other,
        } = binding;
        let (name, volume) = (&relocated.claim.name, desired.name());
        let unbound = Some(format!("pvc/{name} is not bound yet"));
        let living = claim
            .as_ref()
            .filter(|claim| !claim.is_terminating() && claim.volume_name() == volume);
        if let Some(claim) = living.filter(|claim| desired.claim_uid() == claim.uid()) {
            let is_bound = claim.phase() == "Bound";
            let needs_retry = !is_bound && desired.phase() == "Bound";
            if needs_retry != claim.annotation(RETRY_ANNOTATION).is_some() {
                self.claims()
                    .annotate(
                        claim,
                        json!({RETRY_ANNOTATION: needs_retry.then_some("true")}),
                    )
                    .await?;
                return Ok(unbound);
            }
            if !is_bound {
                return Ok(unbound);
            }
            if claim.uid() != relocated.claim.uid.as_str() {
                self.copy_claim_metadata(claim, &saved_claim(desired))
                    .await?;
            }
            return Ok(None);
        }
        // The volume controller writes the PV before the PVC. If the uid is removed in between, the
        // PVC is Lost until the PV has it again.
        let is_being_bound = |claim: &Pvc| {
            !claim.is_terminating()
                && binding.wrong_volume().is_none()
                && desired.claim_uid() == claim.uid()
        };
        if let Some(lost) = living.filter(|claim| claim.phase() == "Lost" && desired.is_reserved())
        {
            self.patch_volume(desired, json!({"spec": {"claimRef": {"uid": lost.uid()}}}))
                .await?;
        } else if !claim.as_ref().is_some_and(is_being_bound) {
            self.bind_to_claim(desired, name).await?;
        }
        if let Some(other) = other.as_ref().filter(|other| other.is_reserved()) {
            self.release(other).await?;
        }
        let Some(claim) = claim else {
            return self.create_claim(desired).await.map(|()| unbound);
        };
        if let Some(wrong) = binding.wrong_volume() {
            self.keep_replaced_volume(wrong, other.as_ref()).await?;
            if !claim.is_terminating() {
                self.claims().delete(name, claim.uid()).await?;
            }
        } else if !claim.is_terminating() {
            self.claims()
                .patch_unchanged(claim, json!({"spec": {"volumeName": volume}}))
                .await?;
            return Ok(unbound);
        }
        Ok(Some(format!(
            "the old pvc/{name} is terminating (finalizers: {})",
            claim.finalizers().join(", ")
        )))
    }

    /// Tries to be faster than the StatefulSet controller. Its PVC names no volume, so the
    /// scheduler may choose another node for it, and needs two seconds to correct that.
    async fn recreate_claim_when_deleted(&self, binding: &Binding<'_>) -> Result<(), ClusterError> {
        let started = Stopwatch::start();
        while started.elapsed() < CLAIM_DELETION_TIME {
            if self
                .claims()
                .find(&binding.relocated.claim.name)
                .await?
                .is_none()
            {
                return self.create_claim(&binding.desired).await;
            }
            tokio::time::sleep(CLAIM_DELETION_TIME / 25).await;
        }
        Ok(())
    }

    /// Creates the PVC of a volume, unless the StatefulSet controller has done so for the pending
    /// pod.
    async fn create_claim(&self, volume: &Pv) -> Result<(), ClusterError> {
        match self.claims().create(saved_claim(volume).json()).await {
            Ok(_) | Err(ClusterError::Conflict(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Keeps a volume from being deleted with its PVC. Later stages label the two volumes of the
    /// run.
    async fn keep_replaced_volume(
        &self,
        name: &str,
        other: Option<&Pv>,
    ) -> Result<(), ClusterError> {
        match self.volumes().find(name).await? {
            Some(volume) if other.is_some_and(|other| other.name() == name) => {
                set_reclaim_policy(self.cluster, &volume, "Retain").await
            }
            Some(volume) => self.retain(&volume, RetainedData::Unique).await,
            None => Ok(()),
        }
    }

    /// Evicts a member whose PVCs are terminating, so that they disappear with its pod. Returns
    /// what is awaited.
    async fn stop_member(&self, pod: &Stored<Pod>) -> Result<Text, ClusterError> {
        let (member, node) = (&self.relocation.member, pod.node().unwrap_or_default());
        if !pod.is_terminating()
            && !self
                .cluster
                .evict(
                    &self.workload.namespace,
                    pod.name(),
                    pod.uid(),
                    RequestMode::Apply,
                )
                .await?
        {
            return Ok(text!("a PDB does not allow the eviction of {member} now"));
        }
        if self.is_node_ready(node).await? {
            return Ok(text!("{member} is terminating on {node}"));
        }
        let taint = kubectl(
            "taint node {} {}=nodeshutdown:NoExecute",
            &[&node, &OUT_OF_SERVICE_TAINT],
        );
        Ok(text!(
            "{member} is terminating on {node}, which is NotReady; if that machine is off, run {}",
            taint
        ))
    }

    fn already_scheduled_error(&self, node: &str) -> ClusterError {
        ClusterError::Conflict(format!(
            "{} is scheduled on {node} and may have written data there",
            self.relocation.member
        ))
    }
}

/// The pod that the StatefulSet controller creates for a member, copied as JSON from the template.
fn member_manifest(set: &Stored<StatefulSet>, member: &str) -> Value {
    let mut pod = set.json()["spec"]["template"].clone();
    let templates = set
        .spec
        .iter()
        .flat_map(|spec| spec.volume_claim_templates.iter().flatten());
    let templates: Vec<&str> = templates
        .filter_map(|one| one.metadata.name.as_deref())
        .collect();
    let claims = templates.iter().map(|name| {
        json!({
            "name": name,
            "persistentVolumeClaim": {"claimName": format!("{name}-{member}")},
        })
    });
    let others = elements(&pod["spec"]["volumes"])
        .filter(|volume| templates.iter().all(|name| volume["name"] != *name));
    pod["spec"]["volumes"] = claims.chain(others.cloned()).collect();
    pod["metadata"]["name"] = json!(member);
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "controller": true,
        "name": set.name(), "uid": set.uid(),
    }]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": pod["metadata"], "spec": pod["spec"]})
}
