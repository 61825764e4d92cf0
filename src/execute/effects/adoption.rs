//! Brings a volume from outside to a member, and back.
//!
//! ```text
//! its former PVC, or none  --Take->  a keeper of the member  --Swap->  the PVC of the member
//!                         <-Return--                         <-Swap--
//! ```
//!
//! Only `Take` changes a PV that does not belong to the database. It records the former `claimRef`
//! on the PV, where the owner of a namespace cannot write, so `Return` trusts no journal.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::binding::{Bindings, RETRY_ANNOTATION, is_kept, member_claim, temporary_reservation};
use super::hold::{Hold, is_held_down};
use super::migrate::POLICY_ANNOTATION;
use super::replacement::{Assignment, IfNotHeld, Replacement, next_claim, saved_manifest};
use super::{StageProgress, volume_snapshots};
use crate::cluster::{Cluster, ClusterError, Pv, Pvc, Stored};
use crate::model::{
    AMOUNT_ANNOTATION, DATA_SINCE_ANNOTATION, FENCE_LABEL, Namespace, RETAINED_DATA_LABEL,
    RETAINED_LABEL, RetainedData, SUCCESSOR_LABEL, TAKEN_FROM_ANNOTATION, Uid, VolumeSource,
    is_terminal_phase, keeper_name, kept_claim, retained_for,
};
use crate::phrase::{quantity, text};
use crate::plan::{Adoption, AdoptionStage, ObjectRef, Plan, RESTORED_PREFIX, restored_claim};
use crate::planner::adopt::FoundSource;

/// Reads the source that the user has named. A PVC or a snapshot is in `namespace`.
pub(crate) async fn find_source(
    cluster: &Cluster,
    namespace: &Namespace,
    source: &VolumeSource,
) -> Result<FoundSource, ClusterError> {
    let volumes = cluster.cluster_scoped::<PersistentVolume>();
    let volume = match source {
        VolumeSource::Snapshot(name) => {
            return volume_snapshots::find_source(cluster, namespace, name).await;
        }
        VolumeSource::Volume(name) => volumes.get(name.as_str()).await?,
        VolumeSource::Claim(name) => {
            let claims = cluster.namespaced::<PersistentVolumeClaim>(namespace);
            let claim = claims.get(name.as_str()).await?;
            if claim.volume_name().is_empty() {
                return Ok(FoundSource::Unusable("is not bound"));
            }

            // The owner of a namespace can write any `volumeName`.
            let volume = volumes.get(claim.volume_name()).await?;
            if volume.claim_uid() != claim.uid() {
                return Ok(FoundSource::Unusable("names a PV that is not bound to it"));
            }
            volume
        }
    };
    let spec = &volume.json()["spec"];
    if spec["volumeMode"] == "Block" {
        return Ok(FoundSource::Unusable("is a block device"));
    }

    // The planner refuses a PV of a namespace that the user has not named.
    let mut users = Vec::new();
    // Just after an inspection has returned it, a PV in use is not `Bound` yet.
    let has_claim = !volume.claim_uid().is_empty() && volume.phase() != "Released";
    if has_claim && volume.is_claimed_in(namespace) {
        users = users_of(cluster, &spec["claimRef"]).await?;
    }
    let staying = users.iter().filter(|pod| !pod.is_terminating());
    Ok(FoundSource::Volume {
        uid: volume.uid().into(),
        can_stop_user: staying.count() <= 1 && users.iter().all(is_recreated),
        users: users.iter().map(|pod| pod.name().to_owned()).collect(),
    })
}

/// Whether a controller replaces a pod, so that an undo lets it run again.
fn is_recreated(pod: &Stored<Pod>) -> bool {
    let mut owners = pod.owners().iter();
    owners.any(|owner| ["StatefulSet", "ReplicaSet"].contains(&owner.kind.as_str()))
}

/// The PVC of a `claimRef`; `None` if it was deleted.
async fn claim_of(cluster: &Cluster, reference: &Value) -> Result<Option<Pvc>, ClusterError> {
    let namespace = Namespace::from(field(reference, "namespace"));
    let claims = cluster.namespaced::<PersistentVolumeClaim>(&namespace);
    claims
        .find_same(
            field(reference, "name"),
            &Uid::from(field(reference, "uid")),
        )
        .await
}

/// Lets the volume controller look at the PVC of a `claimRef` at once.
async fn wake_controller(
    cluster: &Cluster,
    reference: &Value,
    claim: &Pvc,
) -> Result<(), ClusterError> {
    let namespace = Namespace::from(field(reference, "namespace"));
    let claims = cluster.namespaced::<PersistentVolumeClaim>(&namespace);
    claims
        .annotate(claim, json!({RETRY_ANNOTATION: claim.version()}))
        .await
}

/// The pods that use the PVC of a `claimRef`, or wait to do so.
async fn users_of(cluster: &Cluster, reference: &Value) -> Result<Vec<Stored<Pod>>, ClusterError> {
    if claim_of(cluster, reference).await?.is_none() {
        return Ok(Vec::new());
    }
    let namespace = Namespace::from(field(reference, "namespace"));
    let mut pods = cluster.namespaced::<Pod>(&namespace).list().await?;
    pods.retain(|pod| pod.uses_claim(field(reference, "name")) && !is_terminal_phase(pod.phase()));
    Ok(pods)
}

fn field<'v>(object: &'v Value, name: &str) -> &'v str {
    object[name].as_str().unwrap_or_default()
}

/// Whether this program has created a PVC. No volume returns to such a one.
fn is_temporary(claim: &str) -> bool {
    kept_claim(claim).is_some() || claim.starts_with(RESTORED_PREFIX)
}

/// The patch that reserves a PV of any namespace for the keeper of a member's PVC.
pub(in crate::execute) fn taking(plan: &Plan, volume: &Pv, claim: &str) -> Value {
    let namespace = &plan.workload.namespace;
    let mut patch = temporary_reservation(volume, &keeper_name(claim, volume.name()));
    patch["spec"]["claimRef"]["namespace"] = json!(namespace);
    if !volume.is_claimed_in(namespace) || !is_temporary(volume.claim_name()) {
        let record = json!({
            "run": plan.id,
            "claimRef": volume.json()["spec"]["claimRef"],
            "phase": volume.phase(),
            "policy": volume.reclaim_policy(),
        });
        patch["metadata"]["annotations"][TAKEN_FROM_ANNOTATION] = json!(record.to_string());
    }
    patch
}

/// The patch that takes a PV out of the reach of `cleanup`.
fn not_retained() -> Value {
    json!({
        "metadata": {
            "labels": {RETAINED_LABEL: null, RETAINED_DATA_LABEL: null, SUCCESSOR_LABEL: null},
            "annotations": {AMOUNT_ANNOTATION: null, POLICY_ANNOTATION: null},
        },
    })
}

pub(in crate::execute) async fn advance(
    hold: Hold<'_>,
    adoption: &Adoption,
) -> Result<StageProgress, ClusterError> {
    let adopter = Adopter {
        hold,
        bindings: Bindings {
            cluster: hold.cluster,
            plan: hold.plan,
        },
        claim: adoption.claim.as_str(),
    };
    match &adoption.stage {
        AdoptionStage::Restore { snapshot } => adopter.restore(snapshot).await,
        AdoptionStage::Discard { snapshot } => adopter.discard(snapshot).await,
        AdoptionStage::Take {
            volume,
            namespace,
            holder,
            stops_user,
        } => {
            // A foreign journal could name the pod of anybody.
            let stops_user = *stops_user && !hold.plan.is_foreign();
            Box::pin(adopter.take(volume, namespace, holder, stops_user)).await
        }
        AdoptionStage::Return { volume } => adopter.give_back(volume).await,
        AdoptionStage::Stop => adopter.stop().await,
        AdoptionStage::Swap {
            from,
            to,
            bytes,
            is_empty,
        } => {
            let data = if *is_empty {
                RetainedData::Empty
            } else {
                RetainedData::Unique
            };
            Box::pin(adopter.swap(from.as_ref(), to.as_ref(), *bytes, data)).await
        }
    }
}

struct Adopter<'a> {
    hold: Hold<'a>,
    bindings: Bindings<'a>,
    /// The PVC of the member.
    claim: &'a str,
}

impl Adopter<'_> {
    async fn restore(&self, snapshot: &ObjectRef) -> Result<StageProgress, ClusterError> {
        let Bindings { cluster, plan } = self.bindings;
        let claims = self.bindings.claims();
        let name = restored_claim(snapshot);
        match claims.find(name.as_str()).await? {
            Some(found) if found.is_terminating() => {
                return Ok(StageProgress::Waiting(text!("pvc/{name} is terminating")));
            }
            Some(_) => return Ok(StageProgress::Done),
            None => {}
        }
        if plan.is_foreign() {
            return Err(ClusterError::Blocked(text!(
                "volumesnapshot/{} is not restored, because the run was not recorded on this \
                 machine",
                snapshot.name
            )));
        }

        let own = claims.get(self.claim).await?;
        let manifest =
            volume_snapshots::restored_manifest(cluster, &plan.workload, snapshot, &own).await?;
        self.bindings.ownership().create_claim(&manifest).await?;
        Ok(StageProgress::Done)
    }

    async fn discard(&self, snapshot: &ObjectRef) -> Result<StageProgress, ClusterError> {
        let claims = self.bindings.claims();
        if let Some(restored) = claims.find(restored_claim(snapshot).as_str()).await? {
            claims.delete(restored.name(), restored.uid()).await?;
        }
        Ok(StageProgress::Done)
    }

    async fn take(
        &self,
        planned: &ObjectRef,
        namespace: &Namespace,
        holder: &Uid,
        stops_user: bool,
    ) -> Result<StageProgress, ClusterError> {
        let bindings = self.bindings;
        let ownership = bindings.ownership();
        let name = &planned.name;
        let mut volume = bindings.volumes().get_same(name, &planned.uid).await?;
        if !self.keeps(&volume) {
            let named = ownership.named_volume(&volume).await?;
            let reference = &volume.json()["spec"]["claimRef"];
            if field(reference, "namespace") != namespace.as_str()
                || volume.claim_uid() != holder.as_str()
            {
                return Err(ClusterError::Conflict(format!(
                    "pv/{name} has got another PVC"
                )));
            }
            if volume.phase() == "Bound" && !stops_user {
                self.require_unused(reference).await?;
            }
            let taken = named
                .patch(taking(bindings.plan, &volume, self.claim))
                .await?;
            volume = taken;
        }
        ownership.volume(&volume).await?;

        // No pod can mount the former PVC any more, but one may have started just before.
        if let Some(record) = self.record(&volume) {
            let former = &record["claimRef"];
            if stops_user {
                complete!(self.stop_users(former));
            }
            if !field(former, "uid").is_empty() && record["phase"] != "Released" {
                self.require_unused(former).await?;
            }
        }

        let claims = bindings.claims();
        for former in claims.list().await? {
            if former.volume_name() != name || !is_temporary(former.name()) {
                continue;
            }
            if former.is_terminating() {
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is terminating",
                    former.name()
                )));
            }
            if former.name() != volume.claim_name() {
                claims.delete(former.name(), former.uid()).await?;
            }
        }

        let own = claims.get(self.claim).await?;
        match bindings.bind_to_keeper(&volume, &own).await {
            // A quota counts a deleted PVC for a moment.
            Err(error) if error.is_quota_exceeded() => Ok(StageProgress::Waiting(error.message())),
            progress => progress,
        }
    }

    /// Done when no pod has mounted a PVC whose volume was taken. That PVC is `Lost` first, so the
    /// scheduler places no further pod with it.
    async fn stop_users(&self, reference: &Value) -> Result<StageProgress, ClusterError> {
        let cluster = self.bindings.cluster;
        if let Some(claim) = claim_of(cluster, reference).await?
            && claim.phase() != "Lost"
        {
            wake_controller(cluster, reference, &claim).await?;
            return Ok(StageProgress::Waiting(text!(
                "pvc/{} is still bound",
                claim.name()
            )));
        }

        let users = users_of(cluster, reference).await?;
        let Some(pod) = users.iter().find(|pod| pod.may_run() && is_recreated(pod)) else {
            return Ok(StageProgress::Done);
        };
        if !pod.is_terminating() {
            let namespace = Namespace::from(field(reference, "namespace"));
            cluster
                .namespaced::<Pod>(&namespace)
                .delete(pod.name(), pod.uid())
                .await?;
        }
        Ok(StageProgress::Waiting(text!(
            "pod/{} is terminating",
            pod.name()
        )))
    }

    async fn require_unused(&self, reference: &Value) -> Result<(), ClusterError> {
        let users = users_of(self.bindings.cluster, reference).await?;
        match users.iter().find(|pod| pod.may_run()) {
            Some(pod) => Err(ClusterError::Blocked(text!(
                "pod/{} uses pvc/{}",
                pod.name(),
                field(reference, "name")
            ))),
            None => Ok(()),
        }
    }

    async fn give_back(&self, planned: &ObjectRef) -> Result<StageProgress, ClusterError> {
        let bindings = self.bindings;
        let Some(volume) = bindings
            .volumes()
            .find_same(&planned.name, &planned.uid)
            .await?
        else {
            return Ok(StageProgress::Done);
        };
        let keeper = keeper_name(self.claim, volume.name());
        if self.keeps(&volume) {
            let Some(record) = self.record(&volume) else {
                return self.retain(planned, RetainedData::Unique).await;
            };

            // As a Released PV of a deleted PVC, the member's data would appear in no `status`.
            if volume.label(RETAINED_LABEL).is_some()
                && record["phase"] == "Bound"
                && !self.has_former_claim(&record).await?
            {
                self.mark_as_adopted(&volume).await?;
                return self.retain(planned, RetainedData::Unique).await;
            }

            // Any PVC could bind a PV without a reference, first of all one that names it.
            let own = bindings.claims().find(self.claim).await?;
            let is_named = own.is_some_and(|claim| claim.volume_name() == volume.name());
            if record["claimRef"].is_null() && (is_named || bindings.plan.is_foreign()) {
                bindings.cluster.warn(format!(
                    "pv/{} stays reserved for pvc/{keeper}",
                    volume.name()
                ));
                return self.retain(planned, RetainedData::Unique).await;
            }
            self.require_unused(&volume.json()["spec"]["claimRef"])
                .await?;
            self.restore_reference(&volume, &record).await?;
        }

        if let Some(found) = bindings.claims().find(&keeper).await? {
            bindings.claims().delete(found.name(), found.uid()).await?;
        }
        Ok(StageProgress::Done)
    }

    async fn has_former_claim(&self, record: &Value) -> Result<bool, ClusterError> {
        let former = claim_of(self.bindings.cluster, &record["claimRef"]).await?;
        Ok(former.is_some_and(|claim| !claim.is_terminating()))
    }

    async fn mark_as_adopted(&self, volume: &Pv) -> Result<(), ClusterError> {
        let word = RetainedData::Adopted.word();
        if volume.label(RETAINED_DATA_LABEL) == Some(word) {
            return Ok(());
        }
        let patch = json!({"metadata": {"labels": {RETAINED_DATA_LABEL: word}}});
        self.bindings.patch_volume(volume, patch).await?;
        self.bindings.cluster.warn(format!(
            "pv/{} is retained for {} instead, because its former PVC was deleted",
            volume.name(),
            self.hold.member
        ));
        Ok(())
    }

    async fn restore_reference(&self, volume: &Pv, record: &Value) -> Result<(), ClusterError> {
        let reference = &record["claimRef"];
        let mut patch = not_retained();
        patch["metadata"]["labels"][FENCE_LABEL] = Value::Null;
        patch["metadata"]["annotations"][TAKEN_FROM_ANNOTATION] = Value::Null;
        patch["spec"] = json!({"claimRef": null});
        if reference.is_object() {
            for key in ["namespace", "name", "uid", "resourceVersion"] {
                patch["spec"]["claimRef"][key] = reference[key].clone();
            }
        }

        // Without its PVC, the policy `Delete` would erase the volume.
        let mut is_safe = field(reference, "uid").is_empty();
        if record["phase"] == "Bound" {
            is_safe = self.has_former_claim(record).await?;
        }
        if is_safe {
            patch["spec"]["persistentVolumeReclaimPolicy"] = record["policy"].clone();
        }
        self.bindings.patch_volume(volume, patch).await?;
        Ok(())
    }

    /// The pod is deleted, because the PDB of a single member never allows an eviction.
    async fn stop(&self) -> Result<StageProgress, ClusterError> {
        if self.hold.pod().await?.as_ref().is_some_and(is_held_down) {
            return Ok(StageProgress::Done);
        }
        complete!(self.hold.begin());
        if let Some(pod) = self.hold.pod().await?
            && !pod.is_terminating()
        {
            self.hold.pods().delete(pod.name(), pod.uid()).await?;
        }
        Ok(StageProgress::Waiting(text!(
            "{} is terminating",
            self.hold.member
        )))
    }

    async fn swap(
        &self,
        from: Option<&ObjectRef>,
        to: Option<&ObjectRef>,
        bytes: Option<u64>,
        data: RetainedData,
    ) -> Result<StageProgress, ClusterError> {
        let volumes = self.bindings.volumes();
        let previous = match from {
            Some(from) => volumes.find_same(&from.name, &from.uid).await?,
            None => None,
        };
        if let Some(to) = to {
            let volume = volumes.get_same(&to.name, &to.uid).await?;
            complete!(Box::pin(self.replace(volume, previous, bytes)));
        } else if let Some(previous) = previous {
            complete!(Box::pin(self.unbind(&previous)));
        }

        match from {
            Some(from) => self.retain(from, data).await,
            None => Ok(StageProgress::Done),
        }
    }

    async fn replace(
        &self,
        mut volume: Pv,
        previous: Option<Pv>,
        bytes: Option<u64>,
    ) -> Result<StageProgress, ClusterError> {
        let name = self.claim;
        if self.keeps(&volume) && volume.label(RETAINED_LABEL).is_some() {
            let mut patch = not_retained();
            let policy = volume.annotation(POLICY_ANNOTATION).unwrap_or("Retain");
            patch["metadata"]["labels"][FENCE_LABEL] = json!(policy);
            volume = self.bindings.patch_volume(&volume, patch).await?;
        }

        let claims = self.bindings.claims();
        let claim = claims.find(name).await?;
        let saved = std::iter::once(&volume)
            .chain(&previous)
            .find_map(|reserved| saved_manifest(reserved, name));
        let Some(original) = saved.as_ref().or(claim.as_ref()) else {
            return Err(ClusterError::Conflict(format!(
                "another user has deleted pvc/{name}"
            )));
        };
        let mut manifest = next_claim(original, &volume);
        if let Some(bytes) = bytes {
            manifest["spec"]["resources"]["requests"]["storage"] = json!(quantity(bytes));
        }

        // A rebuild takes a primary for empty if its data is newer than the fence of a replica.
        if let Some(keeper) = claims.find(&keeper_name(name, volume.name())).await? {
            manifest["metadata"]["annotations"][DATA_SINCE_ANNOTATION] =
                keeper.json()["metadata"]["creationTimestamp"].clone();
        }
        let Some(manifest) = Pvc::decode(manifest) else {
            return Err(ClusterError::Malformed(format!(
                "pvc/{name} cannot be copied"
            )));
        };

        // A member that has escaped its hold loses nothing: its volume is retained.
        let replacement = Replacement {
            hold: self.hold,
            if_not_held: IfNotHeld::Delete,
            fences: false,
        };
        let assignment = Assignment {
            claim,
            manifest,
            volume,
            previous,
            keeps_retain: false,
        };
        let pod = self.hold.pod().await?;
        replacement.advance(pod.as_ref(), vec![assignment]).await
    }

    /// Leaves the PVC `Lost`. A new pending one could get an empty volume.
    async fn unbind(&self, volume: &Pv) -> Result<StageProgress, ClusterError> {
        let bindings = self.bindings;
        let claim = bindings.claims().find(self.claim).await?;
        if bindings.refers_to(volume, self.claim) {
            // Only the reservation has the manifest of a PVC that is half replaced.
            if claim.as_ref().is_none_or(Pvc::is_terminating) {
                complete!(Box::pin(self.replace(volume.clone(), None, None)));
                return Ok(StageProgress::Waiting(text!("pvc/{} is bound", self.claim)));
            }
            complete!(self.stop());
            bindings.take_away(volume, self.claim).await?;
        }

        if let Some(claim) = claim
            && claim.volume_name() == volume.name()
            && claim.phase() == "Bound"
        {
            bindings.wake_controller(&claim).await?;
            return Ok(StageProgress::Waiting(text!(
                "pvc/{} is still bound",
                self.claim
            )));
        }
        Ok(StageProgress::Done)
    }

    /// Keeps a PV that the member does not use until `cleanup`.
    async fn retain(
        &self,
        planned: &ObjectRef,
        data: RetainedData,
    ) -> Result<StageProgress, ClusterError> {
        let bindings = self.bindings;
        let found = bindings
            .volumes()
            .find_same(&planned.name, &planned.uid)
            .await?;
        let Some(mut volume) = found.filter(|volume| self.keeps(volume)) else {
            return Ok(StageProgress::Done);
        };
        if let Some(policy) = volume.label(FENCE_LABEL) {
            let member = retained_for(&bindings.plan.workload.namespace, self.hold.member);
            let labels = json!({
                FENCE_LABEL: null,
                RETAINED_LABEL: member,
                RETAINED_DATA_LABEL: data.word(),
            });
            let patch =
                json!({"metadata": {"labels": labels, "annotations": {POLICY_ANNOTATION: policy}}});
            volume = bindings.patch_volume(&volume, patch).await?;
        }
        let own = bindings.claims().get(self.claim).await?;
        bindings.keep(&volume, &own).await
    }

    /// Whether a PV refers to a keeper of the member's PVC.
    fn keeps(&self, volume: &Pv) -> bool {
        self.bindings.is_in_namespace(volume)
            && is_kept(volume)
            && member_claim(volume) == self.claim
    }

    /// The record of [`taking`], if it is that of this run.
    fn record(&self, volume: &Pv) -> Option<Value> {
        let record: Value = serde_json::from_str(volume.annotation(TAKEN_FROM_ANNOTATION)?).ok()?;
        (record["run"] == self.bindings.plan.original_run().0).then_some(record)
    }
}
