//! Replaces a StatefulSet with one that has other immutable fields, and adopts the same pods.
//!
//! Between the deletion and the creation, the plan and the orphaned `ControllerRevision` are all
//! that is left of it. Its *manifest* is JSON, so that the new StatefulSet keeps the fields of
//! newer Kubernetes versions.
//!
//! The API server may refuse the new StatefulSet, and another user may create one first. So each
//! later stage follows the StatefulSet that exists, not the one that was planned.

mod claims;
mod pods;
mod selectors;
mod service;

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::apps::v1::{ControllerRevision, DaemonSet, ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::{Metadata, NamespaceResourceScope};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::manifests::LAST_APPLIED;
use super::rollout::require_observed;
use super::{StageProgress, elements, mounts, pick, remove, selects, statefulset};
use crate::cluster::{
    Api, Cluster, ClusterError, MANAGER, RequestMode, Stopwatch, Stored, template_of,
};
use crate::model::{REVISION_LABEL, STRATEGY_ANNOTATION, relabelled, split_ordinal};
use crate::phrase::{kubectl, quantity, text};
use crate::plan::{
    FieldChange, ObjectRef, Plan, RecreateStage, Recreation, RunId, SetChange, VolumeChange,
    WorkloadRef,
};
pub(crate) use selectors::read_selections;

const POLICY: &str = "persistentVolumeClaimRetentionPolicy";
/// The annotation of a StatefulSet with the run that must still restore its settings.
const RECREATED_BY: &str = "kubectl-stateful.io/recreated-by";
/// How long the garbage collector may take to orphan the pods before the wait is reported, and can
/// be interrupted.
const ORPHAN_TIME: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Reads what a plan must store to recreate a StatefulSet.
pub(crate) async fn read(
    cluster: &Cluster,
    set: &WorkloadRef,
    change: SetChange,
) -> Result<Recreation, ClusterError> {
    let found = statefulset::read(cluster, set).await?;
    let name = found.update_revision();
    let revision = cluster
        .namespaced::<ControllerRevision>(&set.namespace)
        .get(name)
        .await?;
    Ok(Recreation {
        change,
        revision: ObjectRef {
            name: name.to_owned(),
            uid: revision.uid().into(),
        },
        manifest: without_pod_template(&found, &revision),
    })
}

/// Names the other controllers that would adopt pods with these labels, or their revisions, once
/// they are orphaned.
pub(crate) async fn competing_controllers(
    cluster: &Cluster,
    set: &WorkloadRef,
    labels: &BTreeMap<String, String>,
) -> Result<Vec<String>, ClusterError> {
    Ok([
        competing::<StatefulSet>(cluster, set, labels, |other| {
            Some(&other.spec.as_ref()?.selector)
        })
        .await?,
        competing::<DaemonSet>(cluster, set, labels, |other| {
            Some(&other.spec.as_ref()?.selector)
        })
        .await?,
        competing::<ReplicaSet>(cluster, set, labels, |other| {
            Some(&other.spec.as_ref()?.selector)
        })
        .await?,
    ]
    .concat())
}

async fn competing<
    K: Metadata<Ty = ObjectMeta, Scope = NamespaceResourceScope> + DeserializeOwned,
>(
    cluster: &Cluster,
    set: &WorkloadRef,
    labels: &BTreeMap<String, String>,
    selector: fn(&K) -> Option<&LabelSelector>,
) -> Result<Vec<String>, ClusterError> {
    let all = cluster.namespaced::<K>(&set.namespace).list().await?;
    let others = all
        .iter()
        .filter(|other| other.uid() != set.uid.as_str() && selects(selector(other), labels));
    Ok(others
        .map(|other| format!("{}/{}", K::KIND.to_lowercase(), other.name()))
        .collect())
}

/// Does the next part of a stage. A dry run validates its requests.
pub(super) async fn advance(
    cluster: &Cluster,
    plan: &Plan,
    stage: RecreateStage,
    planned: &Recreation,
    mode: RequestMode,
) -> Result<StageProgress, ClusterError> {
    let none = FieldChange::default();
    let recreator = Recreator {
        cluster,
        plan,
        set: &plan.workload,
        run: plan.original_run(),
        planned,
        change: planned.fields().unwrap_or(&none),
        mode,
    };
    let is_dry_run = mode == RequestMode::DryRun;
    match stage {
        RecreateStage::Replace if is_dry_run => {
            let old = statefulset::read(cluster, recreator.set).await?;
            recreator.validate(&old).await?;
        }
        RecreateStage::RetainClaims
        | RecreateStage::DeleteClaims
        | RecreateStage::Unbridge
        | RecreateStage::Restore
            if is_dry_run => {}
        RecreateStage::RetainClaims => return recreator.retain_claims().await,
        RecreateStage::CreateClaims => recreator.create_claims().await?,
        RecreateStage::DeleteClaims => recreator.delete_claims().await?,
        RecreateStage::Bridge => recreator.bridge().await?,
        RecreateStage::Unbridge => recreator.end_bridge(|one| &one.before).await?,
        RecreateStage::Replace => return recreator.replace().await,
        RecreateStage::Relabel => return recreator.relabel().await,
        RecreateStage::Reselect => recreator.reselect().await?,
        RecreateStage::CreateService => recreator.create_service().await?,
        RecreateStage::MoveVolumes => return recreator.move_volumes().await,
        RecreateStage::Restore => return recreator.restore().await,
    }
    Ok(StageProgress::Done)
}

struct Recreator<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
    set: &'a WorkloadRef,
    run: &'a RunId,
    planned: &'a Recreation,
    /// Empty for the change of a volume.
    change: &'a FieldChange,
    mode: RequestMode,
}

impl Recreator<'_> {
    fn sets(&self) -> Api<'_, StatefulSet> {
        statefulset::api(self.cluster, self.set)
    }

    fn is_dry_run(&self) -> bool {
        self.mode == RequestMode::DryRun
    }

    /// The StatefulSet that has the name now.
    async fn current(&self) -> Result<Stored<StatefulSet>, ClusterError> {
        self.sets().get(self.set.name.as_str()).await
    }

    /// A StatefulSet with the planned change.
    fn changed(&self, set: &Value) -> Value {
        match &self.planned.change {
            SetChange::Volume(volume) => with_volume(set, volume),
            SetChange::Fields(change) => with_fields(set, change),
        }
    }

    fn is_old(&self, object: &Stored<StatefulSet>) -> bool {
        object.uid() == self.set.uid.as_str()
    }

    fn conflict(&self, predicate: &str) -> ClusterError {
        ClusterError::Conflict(format!("statefulset/{} {predicate}", self.set.name))
    }

    async fn revision(&self) -> Result<Stored<ControllerRevision>, ClusterError> {
        let revision = &self.planned.revision;
        self.cluster
            .namespaced(&self.set.namespace)
            .get_same(&revision.name, &revision.uid)
            .await
    }

    /// The names of the pods, whether they are orphaned or not.
    async fn pod_names(&self) -> Result<Vec<String>, ClusterError> {
        let pods = self.cluster.namespaced::<Pod>(&self.set.namespace);
        let pods = pods
            .list_labelled(REVISION_LABEL, &self.planned.revision.name)
            .await?;
        Ok(pods.iter().map(|pod| pod.name().to_owned()).collect())
    }

    /// Ends the StatefulSet's ownership of its PVCs. The deletion orphans the PVCs too, but a
    /// controller with an outdated cache could make the deleted StatefulSet their owner again.
    /// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#persistentvolumeclaim-retention>
    async fn retain_claims(&self) -> Result<StageProgress, ClusterError> {
        let found = statefulset::read(self.cluster, self.set).await?;
        if found.deletes_pvcs() {
            let metadata = json!({"annotations": {RECREATED_BY: self.run}});
            self.sets()
                .patch_unchanged(
                    &found,
                    json!({"metadata": metadata, "spec": {POLICY: {"whenDeleted": "Retain"}}}),
                )
                .await?;
        }

        let claims = self
            .cluster
            .namespaced::<PersistentVolumeClaim>(&self.set.namespace)
            .list()
            .await?;
        let pods = self.pod_names().await?;
        let owned = claims
            .iter()
            .filter(|claim| claim.is_owned_by(&self.set.uid));
        // The controller does not update orphaned PVCs.
        let mounted = owned
            .map(Stored::name)
            .find(|name| pods.iter().any(|pod| name.ends_with(pod)));
        match mounted {
            Some(name) => Ok(StageProgress::Waiting(text!(
                "the StatefulSet still owns pvc/{name}"
            ))),
            None => Ok(StageProgress::Done),
        }
    }

    async fn replace(&self) -> Result<StageProgress, ClusterError> {
        let mut found = self.sets().find(self.set.name.as_str()).await?;
        if let Some(old) = &found
            && self.is_old(old)
            && !old.is_terminating()
        {
            self.require_unchanged(old).await?;
            self.validate(old).await?;
            self.orphan(old, RequestMode::Apply).await?;
        }

        // An autoscaler may still change the terminating object, so its last state counts.
        let started = Stopwatch::start();
        let mut last = None;
        while let Some(old) = found {
            if !self.is_old(&old) {
                return Ok(StageProgress::Done);
            }
            if started.elapsed() > ORPHAN_TIME {
                return Ok(StageProgress::Waiting(
                    "the garbage collector has not orphaned the pods yet".into(),
                ));
            }
            last = Some(old);
            tokio::time::sleep(POLL_INTERVAL).await;
            found = self.sets().find(self.set.name.as_str()).await?;
        }

        let old = match last {
            Some(old) => old.json().clone(),
            None => self.stored_manifest().await?,
        };
        match self.create(&self.changed(&old), RequestMode::Apply).await {
            // The quota counts the deleted object for a moment.
            Err(error) if error.is_quota_exceeded() => {
                return Ok(StageProgress::Waiting(error.to_string().into()));
            }
            // A StatefulSet with the old template is better than none. The command reports that at
            // its end.
            Err(error) if !error.is_outcome_unknown() => {
                self.create(&old, RequestMode::Apply).await?;
            }
            created => created?,
        }
        Ok(StageProgress::Done)
    }

    /// Refuses to delete a StatefulSet that the plan could not bring back as it is.
    async fn require_unchanged(&self, old: &Stored<StatefulSet>) -> Result<(), ClusterError> {
        require_observed(old)?;
        let comparable = |mut manifest: Value| {
            manifest["metadata"]["managedFields"] = Value::Null;
            manifest["metadata"]["annotations"][RECREATED_BY] = Value::Null;
            manifest["spec"][POLICY]["whenDeleted"] = Value::Null;
            manifest
        };

        let current = without_pod_template(old, &self.revision().await?);
        let is_unchanged = comparable(current) == comparable(self.planned.manifest.clone())
            && old.update_revision() == self.planned.revision.name
            && !old.deletes_pvcs()
            && old.finalizers().is_empty()
            && old.pods() <= old.replicas();
        if is_unchanged {
            Ok(())
        } else {
            Err(self.conflict("was changed by another user or controller"))
        }
    }

    async fn validate(&self, old: &Stored<StatefulSet>) -> Result<(), ClusterError> {
        self.orphan(old, RequestMode::DryRun).await?;
        match self
            .create(&self.changed(old.json()), RequestMode::DryRun)
            .await
        {
            Err(error) if error.is_quota_exceeded() => Ok(()),
            validated => validated,
        }
    }

    async fn orphan(
        &self,
        old: &Stored<StatefulSet>,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let mut options = json!({"propagationPolicy": "Orphan"});
        if mode == RequestMode::Apply {
            options["preconditions"] = json!({"resourceVersion": old.version()});
        }
        self.sets()
            .with_mode(mode)
            .delete_with(self.set.name.as_str(), self.set.uid.as_str(), options)
            .await
    }

    /// Creates the StatefulSet, unless it exists. With `OnDelete`, nothing restarts if a webhook
    /// changes its pod template.
    async fn create(&self, like: &Value, mode: RequestMode) -> Result<(), ClusterError> {
        let metadata = pick(
            &like["metadata"],
            &["labels", "annotations", "ownerReferences"],
        );
        let mut new = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": metadata,
            "spec": like["spec"],
        });
        new["metadata"]["name"] = json!(self.set.name);
        new["metadata"]["annotations"][RECREATED_BY] = json!(self.run);
        if !is_on_delete(like) {
            new["metadata"]["annotations"][STRATEGY_ANNOTATION] =
                json!(like["spec"]["updateStrategy"].to_string());
            new["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        }

        match self.sets().with_mode(mode).create(&new).await {
            Ok(_) | Err(ClusterError::Conflict(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Assembles the deleted StatefulSet. The journal may be forged, so it must fit the orphaned
    /// revision and pods.
    async fn stored_manifest(&self) -> Result<Value, ClusterError> {
        let revision = self.revision().await?;
        let spec = &self.planned.manifest["spec"];
        let first = spec["ordinals"]["start"].as_u64().unwrap_or(0);
        let ordinals = first..first.saturating_add(spec["replicas"].as_u64().unwrap_or(1));
        let is_kept = |pod: &String| {
            split_ordinal(pod).is_some_and(|(set, ordinal)| {
                set == self.set.name.as_str() && ordinals.contains(&ordinal.into())
            })
        };
        if !revision.owners().is_empty() || !self.pod_names().await?.iter().all(is_kept) {
            return Err(self.conflict(
                "in the journal does not match the orphaned pods: apply its own manifest",
            ));
        }
        Ok(with_pod_template(&self.planned.manifest, &revision))
    }

    async fn restore(&self) -> Result<StageProgress, ClusterError> {
        let found = self.current().await?;
        // The StatefulSet is restored already, or another user or controller has created it.
        if found.annotation(RECREATED_BY) != Some(&self.run.0) {
            let now = i64::from(found.replicas());
            let before = self.planned.manifest["spec"]["replicas"]
                .as_i64()
                .unwrap_or(1);
            if now < before && !self.is_old(&found) {
                let command = kubectl(
                    "scale statefulset {} --replicas {} -n {}",
                    &[&self.set.name, &before, &self.set.namespace],
                );
                return Err(ClusterError::Blocked(text!(
                    "statefulset/{} was scaled from {before} to {now} by another user or \
                     controller: run {}",
                    self.set.name,
                    command
                )));
            }
            return Ok(StageProgress::Done);
        }

        require_observed(&found)?;
        let old = &self.planned.manifest;
        let mut patch = json!({});
        if old["spec"][POLICY]["whenDeleted"] == "Delete" {
            patch["spec"][POLICY] = json!({"whenDeleted": "Delete"});
        }

        let is_frozen = found.is_on_delete() && !is_on_delete(old) && !self.is_old(&found);
        // While a pod has another revision, the rollout freeze stays, and `rollout` ends it.
        let stays_frozen = is_frozen
            && found.update_revision() != self.planned.revision.name
            && (updated_pods(&found) < found.pods() || !self.pod_names().await?.is_empty());
        if is_frozen && !stays_frozen {
            patch["spec"]["updateStrategy"] = old["spec"]["updateStrategy"].clone();
        }
        if !stays_frozen && !is_on_delete(old) {
            patch["metadata"]["annotations"][STRATEGY_ANNOTATION] = Value::Null;
        }
        let found = self.sets().patch_unchanged(&found, patch).await?;

        // The field managers are restored last: this program would manage any field that it changed
        // afterwards, and server-side apply would report a conflict.
        // <https://kubernetes.io/docs/reference/using-api/server-side-apply/#conflicts>
        let metadata = json!({
            "annotations": {RECREATED_BY: null},
            "managedFields": managers(old, found.json(), stays_frozen),
        });
        self.sets()
            .patch_unchanged(&found, json!({"metadata": metadata}))
            .await?;
        Ok(StageProgress::Done)
    }
}

fn updated_pods(set: &Stored<StatefulSet>) -> i32 {
    let status = set.status.as_ref();
    status
        .and_then(|status| status.updated_replicas)
        .unwrap_or(0)
}

fn is_on_delete(manifest: &Value) -> bool {
    manifest["spec"]["updateStrategy"]["type"] == "OnDelete"
}

/// The field managers of the old StatefulSet, and the others that have written the new one.
fn managers(old: &Value, new: &Value, stays_frozen: bool) -> Vec<Value> {
    let key = |entry: &Value| pick(entry, &["manager", "operation", "subresource"]);
    let mut entries: Vec<Value> = elements(&old["metadata"]["managedFields"])
        .cloned()
        .collect();
    if stays_frozen {
        for entry in &mut entries {
            remove(entry, "/fieldsV1/f:spec", "f:updateStrategy");
        }
    }

    for entry in
        elements(&new["metadata"]["managedFields"]).filter(|entry| entry["manager"] != MANAGER)
    {
        entries.retain(|old| key(old) != key(entry) || entry["operation"] != "Apply");
        if entries.iter().all(|old| key(old) != key(entry)) {
            entries.push(entry.clone());
        }
    }
    entries
}

/// Parses an annotation in which a tool such as kubectl keeps the manifest that it has applied.
fn embedded_manifest(annotation: Option<&str>) -> Option<Value> {
    serde_json::from_str(annotation?)
        .ok()
        .filter(|manifest: &Value| manifest["spec"].is_object())
}

/// The manifest for a journal. An annotation is `true` if the revision has the same value, and an
/// object if it is a manifest itself.
fn without_pod_template(set: &Stored<StatefulSet>, revision: &Stored<ControllerRevision>) -> Value {
    let set = set.json();
    let metadata = pick(
        &set["metadata"],
        &["labels", "annotations", "ownerReferences", "managedFields"],
    );
    let mut manifest = json!({"metadata": metadata, "spec": set["spec"]});
    remove(&mut manifest, "/spec", "template");
    // The entry of the controller changes whenever a pod gets ready, and it writes a new one.
    if let Some(Value::Array(managers)) = manifest.pointer_mut("/metadata/managedFields") {
        managers.retain(|entry| entry["subresource"] != "status");
    }

    for (key, value) in manifest["metadata"]["annotations"]
        .as_object_mut()
        .into_iter()
        .flatten()
    {
        if revision.annotation(key) == value.as_str() {
            *value = json!(true);
        } else if let Some(mut embedded) = embedded_manifest(value.as_str()) {
            remove(&mut embedded, "/spec", "template");
            *value = embedded;
        }
    }
    manifest
}

/// The inverse of [`without_pod_template`].
fn with_pod_template(manifest: &Value, revision: &Stored<ControllerRevision>) -> Value {
    let mut set = manifest.clone();
    set["spec"]["template"] = template_of(revision).unwrap_or_default();
    for (key, value) in set["metadata"]["annotations"]
        .as_object_mut()
        .into_iter()
        .flatten()
    {
        let copy = revision.annotation(key);
        if value.is_boolean() {
            *value = json!(copy);
        } else if let Some(spec) = value.get_mut("spec").and_then(Value::as_object_mut) {
            spec.extend(pick(
                &embedded_manifest(copy).unwrap_or_default()["spec"],
                &["template"],
            ));
            *value = json!(value.to_string());
        }
    }
    set
}

/// A StatefulSet with the new immutable fields, and with the labels and mounts that they need.
fn with_fields(set: &Value, change: &FieldChange) -> Value {
    let mut set = set.clone();
    for (field, value) in &change.fields {
        remove(&mut set, "/spec", field);
        if !value.is_null() {
            set["spec"][field] = value.clone();
        }
    }

    let template = &mut set["spec"]["template"];
    let former = &change.former_labels;
    template["metadata"]["labels"] = json!(relabelled(former, former, &change.labels));
    for mount in mounts(&mut template["spec"]) {
        if let Some(name) = mount["name"]
            .as_str()
            .and_then(|old| change.renamed.get(old))
        {
            mount["name"] = json!(name);
        }
    }
    set
}

/// A StatefulSet with the new size and class, also in the manifest that `kubectl apply` compares
/// with.
fn with_volume(set: &Value, volume: &VolumeChange) -> Value {
    let mut set = set.clone();
    let templates = set["spec"]["volumeClaimTemplates"]
        .as_array_mut()
        .into_iter()
        .flatten();
    let is_changed = |template: &&mut Value| {
        let name = template["metadata"]["name"].as_str();
        name.is_some_and(|name| volume.covers(name))
    };
    for template in templates.filter(is_changed) {
        if let Some(bytes) = volume.bytes {
            template["spec"]["resources"]["requests"]["storage"] = json!(quantity(bytes));
        }
        if let Some(class) = &volume.class {
            set_class(template, class);
        }
        if let Some(mode) = volume.access_mode {
            template["spec"]["accessModes"] = json!([mode]);
        }
    }

    if let Some(applied) = embedded_manifest(set["metadata"]["annotations"][LAST_APPLIED].as_str())
    {
        set["metadata"]["annotations"][LAST_APPLIED] =
            json!(with_volume(&applied, volume).to_string());
    }
    set
}

/// Gives the manifest of a PVC another StorageClass, and removes the settings that belong to the
/// old one.
pub(super) fn set_class(claim: &mut Value, class: &str) {
    if claim["spec"]["storageClassName"] != class {
        claim["spec"]["storageClassName"] = json!(class);
        remove(claim, "/spec", "selector");
        remove(claim, "/spec", "volumeAttributesClassName");
        remove(
            claim,
            "/metadata/annotations",
            "volume.beta.kubernetes.io/storage-class",
        );
    }
}
