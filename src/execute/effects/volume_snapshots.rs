//! CSI snapshots of PVCs. Their kinds are custom resources, so `k8s-openapi` has no types for them.

use k8s_openapi::api::core::v1::PersistentVolume;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{ClusterResourceScope, NamespaceResourceScope, Resource};
use serde::Deserialize;
use serde_json::{Value, json};

use super::StageProgress;
use super::labels::label_claim;
use super::replacement::replacement_claim;
use crate::cluster::{Cluster, ClusterError, Confined, Pvc, RequestMode, Stored};
use crate::model::parse_bytes;
use crate::model::{HELPER_LABEL, Namespace, is_name};
use crate::phrase::{Quote, quantity, text};
use crate::plan::{ObjectRef, Plan, RunId, WorkloadRef, restored_claim};
use crate::planner::adopt::FoundSource;

const GROUP: &str = "snapshot.storage.k8s.io";
const API_VERSION: &str = "snapshot.storage.k8s.io/v1";
const DEFAULT_CLASS_ANNOTATION: &str = "snapshot.storage.kubernetes.io/is-default-class";
/// The annotation of a snapshot with the manifest of a PVC that restores it.
const RESTORE_ANNOTATION: &str = "kubectl-stateful.io/restore";

#[derive(Deserialize)]
struct VolumeSnapshotClass {
    metadata: ObjectMeta,
    driver: String,
}

impl Resource for VolumeSnapshotClass {
    const API_VERSION: &str = API_VERSION;
    const GROUP: &str = GROUP;
    const KIND: &str = "VolumeSnapshotClass";
    const VERSION: &str = "v1";
    const URL_PATH_SEGMENT: &str = "volumesnapshotclasses";
    type Scope = ClusterResourceScope;
}

impl VolumeSnapshotClass {
    fn is_default(&self) -> bool {
        let annotation = self
            .metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(DEFAULT_CLASS_ANNOTATION));
        annotation.is_some_and(|value| value == "true")
    }
}

#[derive(Deserialize)]
struct VolumeSnapshot {
    metadata: ObjectMeta,
    #[serde(default)]
    status: SnapshotStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SnapshotStatus {
    ready_to_use: Option<bool>,
    error: Option<SnapshotError>,
}

#[derive(Deserialize)]
struct SnapshotError {
    message: Option<String>,
}

impl Confined for VolumeSnapshot {}

impl Resource for VolumeSnapshot {
    const API_VERSION: &str = API_VERSION;
    const GROUP: &str = GROUP;
    const KIND: &str = "VolumeSnapshot";
    const VERSION: &str = "v1";
    const URL_PATH_SEGMENT: &str = "volumesnapshots";
    type Scope = NamespaceResourceScope;
}

/// Finds the `VolumeSnapshotClass` of each PVC: the default of its driver, or else the only one.
pub(crate) async fn classes(
    cluster: &Cluster,
    claims: &[ObjectRef],
) -> Result<Vec<Option<String>>, ClusterError> {
    let classes = match cluster.cluster_scoped::<VolumeSnapshotClass>().list().await {
        Err(ClusterError::NotServed { .. } | ClusterError::NotFound(_)) => Vec::new(),
        listed => listed?,
    };
    let volumes = cluster.cluster_scoped::<PersistentVolume>().list().await?;

    let class_of = |claim: &ObjectRef| {
        let volume = volumes
            .iter()
            .find(|volume| volume.claim_uid() == claim.uid.as_str())?;
        let driver = &volume.spec.as_ref()?.csi.as_ref()?.driver;
        let own: Vec<_> = classes
            .iter()
            .filter(|class| class.driver == *driver)
            .collect();
        own.iter()
            .find(|class| own.len() == 1 || class.is_default())?
            .metadata
            .name
            .clone()
    };
    Ok(claims.iter().map(class_of).collect())
}

/// Creates the snapshots of a run that do not exist. Done when all are ready.
pub(in crate::execute) async fn create(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
    claims: &[(ObjectRef, String)],
) -> Result<StageProgress, ClusterError> {
    let namespace = &workload.namespace;
    let snapshots = cluster.namespaced::<VolumeSnapshot>(namespace);
    let existing = snapshots.list_labelled(HELPER_LABEL, &run.0).await?;

    let mut progress = StageProgress::Done;
    for (claim, class) in claims {
        let name = format!("{}-{run}", claim.name);
        let snapshot = if let Some(found) = existing
            .iter()
            .find(|snapshot| snapshot.metadata.name.as_ref() == Some(&name))
        {
            found
        } else {
            let claim = cluster
                .namespaced(namespace)
                .get_same(&claim.name, &claim.uid)
                .await?;
            let mut desired = manifest(&name, class, run, &claim);
            label_claim(cluster, workload, &mut desired).await?;
            &snapshots.create(&desired).await?
        };

        if snapshot.status.ready_to_use != Some(true) {
            let error = snapshot
                .status
                .error
                .as_ref()
                .and_then(|error| error.message.as_ref());
            let error = error.map_or_default(|why| format!(": {}", Quote::new(why)));
            progress = StageProgress::Waiting(text!("volumesnapshot/{name} is not ready{error}"));
        }
    }
    Ok(progress)
}

/// The `dataSource` for the snapshot that a run has taken of a PVC; `None` unless it is ready.
pub(super) async fn data_source(
    cluster: &Cluster,
    plan: &Plan,
    claim: &str,
) -> Result<Option<Value>, ClusterError> {
    let run = plan.original_run();
    let name = format!("{claim}-{run}");
    let snapshots = cluster.namespaced::<VolumeSnapshot>(&plan.workload.namespace);
    let existing = snapshots.list_labelled(HELPER_LABEL, &run.0).await?;
    let is_ready = existing.iter().any(|snapshot| {
        snapshot.metadata.name.as_ref() == Some(&name)
            && snapshot.metadata.deletion_timestamp.is_none()
            && snapshot.status.ready_to_use == Some(true)
    });
    Ok(is_ready.then(|| json!({"apiGroup": GROUP, "kind": VolumeSnapshot::KIND, "name": name})))
}

/// Sends the snapshot of a PVC as a dry run.
pub(in crate::execute) async fn dry_run(
    cluster: &Cluster,
    plan: &Plan,
    claim: &Pvc,
    class: &str,
) -> Result<(), ClusterError> {
    let name = format!("{}-{}", claim.name(), plan.id);
    let mut desired = manifest(&name, class, &plan.id, claim);
    label_claim(cluster, &plan.workload, &mut desired).await?;
    let snapshots = cluster
        .namespaced::<VolumeSnapshot>(&plan.workload.namespace)
        .with_mode(RequestMode::DryRun);
    snapshots.create(&desired).await.map(drop)
}

fn manifest(name: &str, class: &str, run: &RunId, claim: &Pvc) -> Value {
    let mut restored = replacement_claim(claim, None);
    restored["spec"]["dataSource"] =
        json!({"apiGroup": GROUP, "kind": VolumeSnapshot::KIND, "name": name});
    restored["spec"]["resources"] =
        json!({"requests": claim.status.as_ref().map(|status| &status.capacity)});
    json!({
        "apiVersion": API_VERSION,
        "kind": VolumeSnapshot::KIND,
        "metadata": {
            "name": name,
            "labels": {HELPER_LABEL: run},
            "annotations": {RESTORE_ANNOTATION: restored.to_string()},
        },
        "spec": {
            "volumeSnapshotClassName": class,
            "source": {"persistentVolumeClaimName": claim.name()},
        },
    })
}

async fn read(
    cluster: &Cluster,
    namespace: &Namespace,
    name: &str,
) -> Result<Stored<VolumeSnapshot>, ClusterError> {
    let all = cluster
        .namespaced::<VolumeSnapshot>(namespace)
        .list()
        .await?;
    all.into_iter()
        .find(|snapshot| snapshot.metadata.name.as_deref() == Some(name))
        .ok_or_else(|| ClusterError::NotFound(text!("volumesnapshot/{name} not found")))
}

/// Reads a snapshot as the source of an adoption.
pub(super) async fn find_source(
    cluster: &Cluster,
    namespace: &Namespace,
    name: &str,
) -> Result<FoundSource, ClusterError> {
    let snapshot = read(cluster, namespace, name).await?;
    if snapshot.status.ready_to_use != Some(true) {
        return Ok(FoundSource::Unusable("is not ready to use"));
    }
    let claim = snapshot.json()["spec"]["source"]["persistentVolumeClaimName"].as_str();
    Ok(FoundSource::Snapshot {
        snapshot: ObjectRef {
            name: name.to_owned(),
            uid: snapshot.metadata.uid.clone().unwrap_or_default().into(),
        },
        claim: claim.map(Into::into),
    })
}

/// The PVC that restores a snapshot. It is like the member's `own`, but has the class and the size
/// of the snapshot's PVC if that is known: only the same driver can restore it.
pub(in crate::execute) async fn restored_manifest(
    cluster: &Cluster,
    workload: &WorkloadRef,
    planned: &ObjectRef,
    own: &Pvc,
) -> Result<Value, ClusterError> {
    let name = &planned.name;
    let snapshot = read(cluster, &workload.namespace, name).await?;
    let snapshot = snapshot.json();
    if snapshot["metadata"]["uid"] != planned.uid.0 {
        return Err(ClusterError::Conflict(format!(
            "volumesnapshot/{name} was replaced"
        )));
    }

    let saved = snapshot["metadata"]["annotations"][RESTORE_ANNOTATION].as_str();
    let mut original = saved.and_then(|text| Pvc::decode(serde_json::from_str(text).ok()?));
    if original.is_none()
        && let Some(claim) = snapshot["spec"]["source"]["persistentVolumeClaimName"].as_str()
        && is_name(claim)
    {
        original = cluster.namespaced(&workload.namespace).find(claim).await?;
    }
    let original = original.as_ref().unwrap_or(own);
    let needed = snapshot["status"]["restoreSize"]
        .as_str()
        .and_then(parse_bytes);

    let mut manifest = replacement_claim(own, None);
    manifest["metadata"]["name"] = json!(restored_claim(planned));
    manifest["spec"] = json!({
        "accessModes": own.json()["spec"]["accessModes"],
        "storageClassName": original.json()["spec"]["storageClassName"],
        "resources": {
            "requests": {"storage": needed.max(original.requested_bytes()).map(quantity)},
        },
        "dataSource": {"apiGroup": GROUP, "kind": VolumeSnapshot::KIND, "name": name},
    });
    label_claim(cluster, workload, &mut manifest).await?;
    Ok(manifest)
}
