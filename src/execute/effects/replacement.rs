//! Gives a member that is down other volumes. The volume of a PVC cannot change, so the PVC is
//! replaced.
//!
//! ```text
//! 1  take the old and the new PVs away   no new pod can mount any of them
//! 2  wait for the pods that use them
//! 3  reserve each new PV for its name    a PVC that the StatefulSet controller creates first
//!                                        gets it too, and never an empty volume
//! 4  delete each PVC, and create it again
//! 5  wait until it is bound, and restore the reclaim policy
//! ```
//!
//! After every request, each name has a PVC or a reserved PV. From every state in between, the same
//! function leads to either set of volumes.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::binding::{
    BIND_COMPLETED, BOUND_BY_CONTROLLER, Bindings, NEXT_CLAIM, RETRY_ANNOTATION, is_kept,
    member_claim, temporary_reservation,
};
use super::fence::Fence;
use super::hold::{Hold, is_held_down};
use super::manifests::{LAST_APPLIED, Manifest, applying_managers};
use super::{StageProgress, elements, nodes, pick};
use crate::cluster::{Cause, ClusterError, MANAGER, Pv, Pvc, RequestMode, Stored};
use crate::model::{
    DATA_SINCE_ANNOTATION, FENCE_LABEL, HELPER_LABEL, HOLD_FINALIZER, OUT_OF_SERVICE_TAINT,
    POSITION_ANNOTATION, PVC_PROTECTION, Uid, original_claim, parse_quantity,
};
use crate::phrase::{kubectl, text};
use crate::plan::{BoundVolume, ObjectRef, Plan, Rebinding, VolumeChoice};

/// The fields of a PVC that its replacement gets.
const CLAIM_FIELDS: &[&str] = &[
    "accessModes",
    "resources",
    "selector",
    "storageClassName",
    "volumeMode",
    "volumeAttributesClassName",
];

/// The annotation of a PVC with the node that was selected for its volume.
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The annotation of a PVC with its provisioner.
pub(super) const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

/// Annotations of a PVC about its binding. With the first one, a new PVC would have the phase
/// `Lost` immediately.
const BINDING_ANNOTATIONS: &[&str] = &[
    BIND_COMPLETED,
    DATA_SINCE_ANNOTATION,
    crate::model::RENAMED_FROM_ANNOTATION,
    POSITION_ANNOTATION,
    BOUND_BY_CONTROLLER,
    FENCE_LABEL,
    RETRY_ANNOTATION,
    SELECTED_NODE,
    PROVISIONER,
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/storage-resizer",
];

/// The name of a PVC, with the volume that it is to have.
pub(super) struct Assignment {
    /// The PVC of that name now. It must be read after the volumes, whose versions then reveal a
    /// later binding.
    pub(super) claim: Option<Pvc>,
    /// The PVC to create.
    pub(super) manifest: Pvc,
    pub(super) volume: Pv,
    /// The volume of the opposite direction, which may be reserved for the same name.
    pub(super) previous: Option<Pv>,
    /// Whether the volume ends with the reclaim policy `Retain` instead of its own.
    pub(super) keeps_retain: bool,
}

impl Assignment {
    fn name(&self) -> &str {
        self.manifest.name()
    }

    /// The PV that the PVC names instead of the assigned one.
    pub(super) fn wrong_volume(&self) -> Option<&str> {
        let name = self.claim.as_ref()?.volume_name();
        (!name.is_empty() && name != self.volume.name()).then_some(name)
    }

    /// The PVC, if the StatefulSet controller has created it during the replacement.
    fn claim_from_template(&self) -> Option<&Pvc> {
        self.volume.annotation(NEXT_CLAIM)?;
        self.claim
            .as_ref()
            .filter(|claim| claim.annotation(RETRY_ANNOTATION).is_none())
    }

    fn needs_new_claim(&self) -> bool {
        let Some(claim) = &self.claim else {
            return true;
        };
        if claim.is_terminating() || self.wrong_volume().is_some() {
            return true;
        }
        if self.claim_from_template().is_some() {
            return claim.class() != self.manifest.class()
                || claim.requested_bytes() != self.manifest.requested_bytes();
        }
        claim.volume_name().is_empty()
    }
}

/// What becomes of a member that is not held, and may have written to the volumes that it loses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfNotHeld {
    Refuse,
    /// The user has accepted the loss of those writes.
    Evict,
    /// The same on the way back from an exchange, which must not wait for a PDB.
    Delete,
}

/// The replacement of the PVCs of one member. The member may be held afterwards.
pub(super) struct Replacement<'a> {
    pub(super) hold: Hold<'a>,
    pub(super) if_not_held: IfNotHeld,
    /// Whether the member is fenced with its new volumes.
    pub(super) fences: bool,
}

impl Replacement<'_> {
    /// Done when all PVCs have their assigned volumes. `pod` is that of the member.
    pub(super) async fn advance(
        &self,
        pod: Option<&Stored<Pod>>,
        mut assignments: Vec<Assignment>,
    ) -> Result<StageProgress, ClusterError> {
        for assignment in &assignments {
            self.bindings()
                .ownership()
                .volume(&assignment.volume)
                .await?;
            self.require_planned_claim(assignment)?;
        }

        // A PVC that another user has deleted may disappear at any moment.
        let has_right_volumes = assignments
            .iter()
            .all(|assignment| assignment.wrong_volume().is_none());
        for assignment in &mut assignments {
            if has_right_volumes && assignment.claim.as_ref().is_none_or(Stored::is_terminating) {
                self.reserve(assignment).await?;
            }
        }

        // A member that runs on the right volumes is not stopped for the sake of a PVC.
        let keeps_running = has_right_volumes && pod.is_some_and(Stored::is_running);
        let replaces = !keeps_running && assignments.iter().any(Assignment::needs_new_claim);
        if replaces {
            let old_volumes = self.old_volumes(&assignments).await?;
            complete!(self.keep_down(pod, !old_volumes.is_empty()));
            self.take_away(&old_volumes, &mut assignments).await?;
            complete!(self.await_users(&assignments));
        }

        for assignment in &mut assignments {
            if replaces && assignment.needs_new_claim() {
                self.reserve(assignment).await?;
            }
            self.end_previous_reservation(assignment).await?;
        }

        for assignment in &mut assignments {
            if replaces && assignment.needs_new_claim() {
                complete!(self.recreate(assignment));
            } else {
                self.adopt(assignment).await?;
            }
        }

        if self.fences {
            return self.fence(&assignments).await;
        }
        for assignment in &assignments {
            if let Some(claim) = &assignment.claim
                && !claim.is_terminating()
            {
                complete!(self.bindings().bind(&assignment.volume, claim));
                self.restore_managers(claim, &assignment.manifest).await?;
                self.bindings()
                    .settle(claim.name(), assignment.volume.name())
                    .await?;
            }
        }
        Ok(StageProgress::Done)
    }

    /// Refuses a volume that another user has given to a PVC outside the plan.
    fn require_planned_claim(&self, assignment: &Assignment) -> Result<(), ClusterError> {
        let volume = &assignment.volume;
        let owner = member_claim(volume);
        let plan = self.hold.plan;
        let mut exchanged = plan
            .rebindings()
            .flat_map(|(_, rebinding)| &rebinding.claims);
        let is_of_database = original_claim(owner) == assignment.name()
            || exchanged.any(|claim| claim.name == owner);
        if is_of_database {
            return Ok(());
        }
        Err(ClusterError::Conflict(format!(
            "pv/{} does not belong to statefulset/{}",
            volume.name(),
            plan.workload.name
        )))
    }

    /// The volumes that the member loses, and could still mount.
    async fn old_volumes(&self, assignments: &[Assignment]) -> Result<Vec<Pv>, ClusterError> {
        let mut volumes = Vec::new();
        for assignment in assignments {
            let Some(name) = assignment.wrong_volume() else {
                continue;
            };
            let known = assignment.previous.clone().filter(|previous| {
                previous.name() == name && self.bindings().refers_to(previous, assignment.name())
            });
            let volume = match known {
                Some(previous) => Some(previous),
                None => self.bindings().volumes().find(name).await?,
            };
            volumes.extend(volume.filter(|one| self.bindings().refers_to(one, assignment.name())));
        }
        Ok(volumes)
    }

    /// Done when the member does not run, and is held if that is possible. One without old volumes
    /// is fenced, and has only a pod that cannot start.
    async fn keep_down(
        &self,
        pod: Option<&Stored<Pod>>,
        has_old_volumes: bool,
    ) -> Result<StageProgress, ClusterError> {
        let Hold {
            cluster,
            plan,
            member,
        } = self.hold;
        if pod.is_some_and(is_held_down) {
            return Ok(StageProgress::Done);
        }
        let has_started = pod.is_some_and(|pod| pod.phase() == "Running");
        let was_never_scheduled =
            pod.is_some_and(|pod| pod.has_finalizer(HOLD_FINALIZER) && pod.node().is_none());
        if self.if_not_held == IfNotHeld::Refuse
            && (has_old_volumes || has_started)
            && !was_never_scheduled
        {
            return Err(ClusterError::Conflict(format!(
                "pod/{member} is no longer held, and may have written data to its old volumes"
            )));
        }

        let Some(pod) = pod else {
            return Ok(StageProgress::Done);
        };
        if pod.is_terminating() {
            return self.termination(pod).await;
        }
        if pod.node().is_none() && !self.hold.would_be_recreated(pod).await? {
            return Ok(StageProgress::Done);
        }

        self.hold.add(pod, HOLD_FINALIZER).await?;
        let namespace = &plan.workload.namespace;
        if self.if_not_held != IfNotHeld::Evict {
            self.hold.pods().delete(pod.name(), pod.uid()).await?;
        } else if !cluster
            .evict(namespace, pod.name(), pod.uid(), None, RequestMode::Apply)
            .await?
        {
            return Ok(StageProgress::Waiting(text!(
                "a PDB does not allow the eviction of {member} now"
            )));
        }
        Ok(StageProgress::Waiting(text!("{member} is terminating")))
    }

    /// The reason why a pod is still terminating.
    async fn termination(&self, pod: &Stored<Pod>) -> Result<StageProgress, ClusterError> {
        let member = self.hold.member;
        let node = pod.node().unwrap_or("no node");
        if !nodes::is_down(self.hold.cluster, pod.node()).await? {
            return Ok(StageProgress::Waiting(text!(
                "{member} is terminating on {node}"
            )));
        }
        let taint = kubectl(
            "taint node {} {}=nodeshutdown:NoExecute",
            &[&node, &OUT_OF_SERVICE_TAINT],
        );
        Ok(StageProgress::Waiting(text!(
            "{member} is terminating on {node}, which is NotReady; if that machine is off, run {}",
            taint
        )))
    }

    /// All old volumes go before the first new one comes, so that no pod starts with some of each.
    async fn take_away(
        &self,
        old_volumes: &[Pv],
        assignments: &mut [Assignment],
    ) -> Result<(), ClusterError> {
        let bindings = self.bindings();
        for old in old_volumes {
            bindings.take_away(old, old.claim_name()).await?;
        }
        for assignment in assignments {
            assignment
                .previous
                .take_if(|previous| old_volumes.iter().any(|old| old.uid() == previous.uid()));
            let volume = &assignment.volume;
            if !is_kept(volume) && volume.claim_name() != assignment.name() {
                assignment.volume = bindings.take_away(volume, volume.claim_name()).await?;
            }
        }
        Ok(())
    }

    /// Done when nothing uses the PVCs that are deleted, or the volumes that the member gets.
    async fn await_users(&self, assignments: &[Assignment]) -> Result<StageProgress, ClusterError> {
        let pods = self.hold.pods().list().await?;
        let in_use = |pod: &Stored<Pod>, claim: &str| {
            let why = text!("pod/{} uses pvc/{claim}", pod.name());
            if self.waits_for(pod) {
                Ok(StageProgress::Waiting(why))
            } else {
                Err(ClusterError::Blocked(why))
            }
        };

        for assignment in assignments
            .iter()
            .filter(|assignment| assignment.needs_new_claim())
        {
            let name = assignment.name();
            let mut finalizers = assignment.claim.iter().flat_map(Stored::finalizers);
            if let Some(finalizer) = finalizers.find(|finalizer| *finalizer != PVC_PROTECTION) {
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{name} has the finalizer {finalizer}"
                )));
            }
            if let Some(pod) = self.user_of(name, &pods).await? {
                return in_use(pod, name);
            }

            let volume = &assignment.volume;
            for other in [volume.claim_name(), member_claim(volume)] {
                if other != name
                    && let Some(pod) = self.user_of(other, &pods).await?
                    && let Some(claim) = self.bindings().claims().find(other).await?
                    && claim.volume_name() == volume.name()
                {
                    return in_use(pod, other);
                }
            }
        }
        Ok(StageProgress::Done)
    }

    /// Writes do not wait for a foreign pod that may run for hours: the run fails, and the primary
    /// returns to its own volumes. An undo and a failover have no such alternative.
    fn waits_for(&self, user: &Stored<Pod>) -> bool {
        let Hold { plan, member, .. } = self.hold;
        let is_undo = *plan.original_run() != plan.id;
        if is_undo || plan.restarted_primary() != Some(member) {
            return true;
        }
        user.is_terminating() || plan.statefulsets().any(|set| user.is_owned_by(&set.uid))
    }

    /// A pod that keeps a PVC from being replaced. A backup that was lost with the node of the
    /// primary must not block a failover.
    async fn user_of<'p>(
        &self,
        claim: &str,
        pods: &'p [Stored<Pod>],
    ) -> Result<Option<&'p Stored<Pod>>, ClusterError> {
        for pod in pods
            .iter()
            .filter(|pod| blocks_replacement(pod, claim, self.hold.plan))
        {
            if !nodes::is_down(self.hold.cluster, pod.node()).await? {
                return Ok(Some(pod));
            }
        }
        Ok(None)
    }

    async fn reserve(&self, assignment: &mut Assignment) -> Result<(), ClusterError> {
        let volume = &assignment.volume;
        let is_reserved = volume.is_reserved() && volume.claim_name() == assignment.name();
        if is_reserved && volume.annotation(NEXT_CLAIM).is_some() {
            return Ok(());
        }
        let mut patch = temporary_reservation(volume, assignment.name());
        // The next apply of such a manifest releases the volume, which must outlast that.
        let of_claim = assignment.claim.as_ref().and_then(Manifest::of_volume_name);
        if assignment.keeps_retain || of_claim.or_else(|| Manifest::of_binding(volume)).is_some() {
            patch["metadata"]["labels"][FENCE_LABEL] = json!("Retain");
        }
        patch["metadata"]["annotations"][NEXT_CLAIM] =
            json!(assignment.manifest.json().to_string());
        assignment.volume = self.bindings().patch_volume(volume, patch).await?;
        Ok(())
    }

    /// Only after [`Self::reserve`]: without any reservation, a new PVC would get an empty volume.
    async fn end_previous_reservation(&self, assignment: &Assignment) -> Result<(), ClusterError> {
        if let Some(previous) = &assignment.previous
            && self.bindings().refers_to(previous, assignment.name())
        {
            self.bindings()
                .take_away(previous, assignment.name())
                .await?;
        }
        Ok(())
    }

    async fn recreate(&self, assignment: &mut Assignment) -> Result<StageProgress, ClusterError> {
        let name = assignment.manifest.name();
        if let Some(old) = &assignment.claim {
            complete!(self.delete_unused(old, &assignment.volume));
        }

        let mut manifest = assignment.manifest.json().clone();
        manifest["metadata"]["annotations"][RETRY_ANNOTATION] = json!("new");
        if self.fences {
            // The controller takes it for a PVC that has lost its volume, and never binds it.
            manifest["metadata"]["annotations"][BIND_COMPLETED] = json!("yes");
        }
        match self
            .bindings()
            .create_claim(&assignment.volume, manifest)
            .await
        {
            Ok(created) => {
                assignment.claim = Some(created);
                Ok(StageProgress::Done)
            }
            // The StatefulSet controller was faster.
            Err(ClusterError::Conflict(_)) => Ok(StageProgress::Waiting(text!(
                "pvc/{name} is being replaced"
            ))),
            // A quota counts the deleted PVC for a moment.
            Err(error) if error.is_quota_exceeded() => Ok(StageProgress::Waiting(text!(
                "a ResourceQuota has no room for pvc/{name} yet; if this lasts, raise it: {}",
                kubectl(
                    "describe resourcequota -n {}",
                    &[&self.hold.plan.workload.namespace]
                )
            ))),
            Err(error) => Err(error),
        }
    }

    /// Kubernetes protects a PVC even from pods that have ended, such as the held one.
    async fn delete_unused(
        &self,
        claim: &Pvc,
        next_volume: &Pv,
    ) -> Result<StageProgress, ClusterError> {
        let claims = self.bindings().claims();
        if !claim.is_terminating() {
            claims.delete(claim.name(), claim.uid()).await?;
        }
        let Some(terminating) = claims
            .find_same(claim.name(), &Uid::from(claim.uid()))
            .await?
        else {
            return Ok(StageProgress::Done);
        };
        let mut finalizers = terminating.finalizers().to_vec();
        finalizers.retain(|finalizer| finalizer != PVC_PROTECTION);
        let patch = json!({"metadata": {"finalizers": finalizers}});
        match claims.patch_unchanged(&terminating, patch).await {
            Ok(_) | Err(ClusterError::NotFound(_)) => Ok(StageProgress::Done),
            Err(denial) if denial.has_cause(Cause::Policy) => {
                Box::pin(self.await_end_of_protection(claim, next_volume, denial)).await
            }
            Err(error) => Err(error),
        }
    }

    /// Gives a PVC from the template the volume, the labels and the annotations of the manifest.
    async fn adopt(&self, assignment: &mut Assignment) -> Result<(), ClusterError> {
        let Some(claim) = assignment.claim_from_template() else {
            return Ok(());
        };
        let mut patch = json!({
            "metadata": pick(&assignment.manifest.json()["metadata"], &["labels", "annotations"]),
            "spec": {"volumeName": assignment.volume.name()},
        });
        patch["metadata"]["annotations"][RETRY_ANNOTATION] = json!("adopted");
        assignment.claim = Some(
            self.bindings()
                .claims()
                .patch_unchanged(claim, patch)
                .await?,
        );
        Ok(())
    }

    /// Whoever creates an object manages all its fields, and the next server-side apply of another
    /// value would fail, such as an upgrade by Helm 4.
    async fn restore_managers(&self, claim: &Pvc, manifest: &Pvc) -> Result<(), ClusterError> {
        let mut managers: Vec<&Value> = applying_managers(manifest.json()).collect();
        let current = || elements(&claim.json()["metadata"]["managedFields"]);
        if managers
            .iter()
            .all(|old| current().any(|entry| entry == *old))
        {
            return Ok(());
        }
        let is_other = |entry: &&Value| {
            entry["manager"] != MANAGER
                && applying_managers(manifest.json()).all(|old| old["manager"] != entry["manager"])
        };
        managers.extend(current().filter(is_other));
        let patch = json!({"metadata": {"uid": claim.uid(), "managedFields": managers}});
        self.bindings().claims().patch(claim.name(), &patch).await?;
        Ok(())
    }

    async fn fence(&self, assignments: &[Assignment]) -> Result<StageProgress, ClusterError> {
        let object = |name: &str, uid: &str| ObjectRef {
            name: name.to_owned(),
            uid: uid.into(),
        };
        let mut volumes = Vec::new();
        for Assignment { claim, volume, .. } in assignments {
            volumes.extend(claim.iter().map(|claim| BoundVolume {
                claim: object(claim.name(), claim.uid()),
                volume: object(volume.name(), volume.uid()),
            }));
        }
        let fence = Fence {
            bindings: self.bindings(),
            volumes: &volumes,
        };
        complete!(fence.raise());

        // The scheduler takes a new PVC for bound until it is `Lost`. No kubelet mounts it.
        let pod = self
            .hold
            .pod()
            .await?
            .filter(|pod| pod.may_run() && !pod.is_terminating());
        self.keep_down(pod.as_ref(), false).await
    }

    fn bindings(&self) -> Bindings<'_> {
        Bindings {
            cluster: self.hold.cluster,
            plan: self.hold.plan,
        }
    }
}

/// Gives a member the volumes of another one, or its own again.
pub(in crate::execute) async fn rebind(
    hold: Hold<'_>,
    rebinding: &Rebinding,
) -> Result<StageProgress, ClusterError> {
    let is_way_back = rebinding.source == rebinding.member;
    let discards_writes =
        is_way_back && (rebinding.fenced || hold.plan.volume == Some(VolumeChoice::Old));
    let replacement = Replacement {
        hold,
        if_not_held: if discards_writes {
            IfNotHeld::Delete
        } else {
            IfNotHeld::Refuse
        },
        fences: rebinding.fenced,
    };

    let is_candidate = match hold.plan.exchanged_primary() {
        Some(primary) => *primary != rebinding.member,
        None => is_way_back && rebinding.fenced,
    };
    let volumes = replacement.bindings().volumes();
    let mut assignments = Vec::new();
    let mut pod = None;
    for planned in &rebinding.claims {
        let name = &planned.name;
        let (volume, previous) = tokio::try_join!(
            volumes.find_same(&planned.to.name, &planned.to.uid),
            volumes.find_same(&planned.from.name, &planned.from.uid)
        )?;
        let claims = replacement.bindings().claims();
        let claim;
        (claim, pod) = tokio::try_join!(claims.find(name), hold.pod())?;

        // Deleting its PVC is the usual repair of a replica. Its new volume has no promoted data.
        let has_other_volume = claim.as_ref().is_some_and(|claim| {
            let known = [planned.from.name.as_str(), planned.to.name.as_str()];
            claim.phase() == "Bound" && !known.contains(&claim.volume_name())
        });
        if is_candidate && (has_other_volume || (is_way_back && volume.is_none())) {
            hold.cluster.warn(format!(
                "pvc/{name} is left as it is: somebody has deleted or replaced its volume"
            ));
            continue;
        }
        let Some(volume) = volume else {
            return Err(ClusterError::NotFound(text!(
                "pv/{} was deleted",
                planned.to.name
            )));
        };

        let saved = std::iter::once(&volume)
            .chain(&previous)
            .find_map(|volume| saved_manifest(volume, name));
        let Some(original) = saved.as_ref().or(claim.as_ref()) else {
            return Err(ClusterError::Conflict(format!(
                "another user has deleted pvc/{name}"
            )));
        };
        let manifest = exchanged_claim(original, &volume, planned.data_since)?;
        assignments.push(Assignment {
            claim,
            manifest,
            volume,
            previous,
            keeps_retain: planned.keeps_retain,
        });
    }
    if assignments.is_empty() {
        return Ok(StageProgress::Done);
    }
    replacement.advance(pod.as_ref(), assignments).await
}

/// Whether a pod keeps a PVC from being replaced, as long as its node is up.
///
/// The reader of a migration does not, even if its run was abandoned: it cannot write, and is idle
/// by then.
pub(in crate::execute) fn blocks_replacement(pod: &Stored<Pod>, claim: &str, plan: &Plan) -> bool {
    let is_reader = pod.label(HELPER_LABEL).is_some()
        && plan.statefulsets().any(|set| pod.is_owned_by(&set.uid))
        && mounts_read_only(&pod.json()["spec"], claim);
    pod.may_mount(claim) && !is_reader
}

fn mounts_read_only(spec: &Value, claim: &str) -> bool {
    let names: Vec<&Value> = elements(&spec["volumes"])
        .filter(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
        .map(|volume| &volume["name"])
        .collect();
    elements(&spec["containers"])
        .chain(elements(&spec["initContainers"]))
        .flat_map(|container| elements(&container["volumeMounts"]))
        .filter(|mount| names.contains(&&mount["name"]))
        .all(|mount| mount["readOnly"] == true)
}

/// The PVC of this name for which a volume is reserved.
pub(super) fn saved_manifest(volume: &Pv, name: &str) -> Option<Pvc> {
    let manifest = serde_json::from_str(volume.annotation(NEXT_CLAIM)?).ok()?;
    Pvc::decode(manifest).filter(|claim| claim.name() == name)
}

fn exchanged_claim(
    old: &Pvc,
    volume: &Pv,
    data_since: Option<Timestamp>,
) -> Result<Pvc, ClusterError> {
    let mut manifest = next_claim(old, volume);
    if let Some(since) = data_since {
        manifest["metadata"]["annotations"][DATA_SINCE_ANNOTATION] = json!(since);
    }
    Pvc::decode(manifest)
        .ok_or_else(|| ClusterError::Malformed(format!("pvc/{} cannot be copied", old.name())))
}

/// The manifest of the PVC that replaces `old`. It asks for no other class and no more space than
/// `volume` has.
pub(in crate::execute) fn next_claim(old: &Pvc, volume: &Pv) -> Value {
    let mut claim = replacement_claim(old, Some(volume.name()));
    let spec = &volume.json()["spec"];
    claim["spec"]["storageClassName"] =
        json!(spec["storageClassName"].as_str().unwrap_or_default());
    claim["spec"]["volumeAttributesClassName"] = spec["volumeAttributesClassName"].clone();

    let size = |quantity: &Value| quantity.as_str().and_then(parse_quantity);
    let request = &mut claim["spec"]["resources"]["requests"]["storage"];
    if size(request) > size(&spec["capacity"]["storage"]) {
        *request = spec["capacity"]["storage"].clone();
    }
    claim
}

/// The manifest of a new PVC: that of the old one, without its binding. The StatefulSet controller
/// adds its own owner references.
pub(in crate::execute) fn replacement_claim(old: &Pvc, volume: Option<&str>) -> Value {
    let mut annotations = old.metadata.annotations.clone().unwrap_or_default();
    annotations
        .retain(|key, _| !BINDING_ANNOTATIONS.contains(&key.as_str()) && key != LAST_APPLIED);

    let mut spec = pick(&old.json()["spec"], CLAIM_FIELDS);
    if let Some(name) = volume {
        spec.insert("volumeName".to_owned(), json!(name));
    }

    let mut claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": old.name(),
            "labels": old.metadata.labels.clone().unwrap_or_default(),
            "annotations": annotations,
        },
        "spec": spec,
    });
    let mut owners = old.owners().to_vec();
    owners.retain(|owner| !["StatefulSet", "Pod"].contains(&owner.kind.as_str()));
    if !owners.is_empty() {
        claim["metadata"]["ownerReferences"] = json!(owners);
    }
    let managers: Vec<&Value> = applying_managers(old.json()).collect();
    if !managers.is_empty() {
        claim["metadata"]["managedFields"] = json!(managers);
    }
    claim
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_pvc_has_everything_but_the_binding() {
        let old = json!({
            "metadata": {
                "name": "data-db-2",
                "uid": "u",
                "labels": {"app": "db"},
                "finalizers": ["kubernetes.io/pvc-protection"],
                "ownerReferences": [{"kind": "StatefulSet"}],
                "annotations": {
                    "pv.kubernetes.io/bind-completed": "yes",
                    "pv.kubernetes.io/bound-by-controller": "yes",
                    "volume.kubernetes.io/selected-node": "n1",
                    "volume.kubernetes.io/storage-provisioner": "p",
                    "team": "payments",
                },
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}},
                "storageClassName": "local-path",
                "volumeMode": "Filesystem",
                "volumeName": "pv-1",
                "selector": {"matchLabels": {"role": "db"}},
            },
        });
        assert_eq!(
            replacement_claim(&Pvc::decode(old).unwrap(), Some("pv-2")),
            json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {
                    "name": "data-db-2",
                    "labels": {"app": "db"},
                    "annotations": {"team": "payments"},
                },
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "resources": {"requests": {"storage": "1Gi"}},
                    "storageClassName": "local-path",
                    "volumeMode": "Filesystem",
                    "volumeName": "pv-2",
                    "selector": {"matchLabels": {"role": "db"}},
                },
            })
        );
    }
}
