//! CSI snapshots of PVCs.

use serde_json::{Value, json};

use super::relocate::{annotation, replacement_claim, text};
use super::{Address, Cluster, ClusterError, StageProgress};
use crate::model::{HELPER_LABEL, Namespace};
use crate::plan::{ObjectRef, RunId};

const GROUP: &str = "snapshot.storage.k8s.io";
const ROOT: &str = "/apis/snapshot.storage.k8s.io/v1";
/// The annotation of a snapshot with the manifest of a PVC that restores it.
const RESTORE_ANNOTATION: &str = "kubectl-stateful.io/restore";

impl Cluster {
    /// Finds the `VolumeSnapshotClass` of each PVC: the default of its driver, or else the only one.
    pub(crate) async fn snapshot_classes(&self, claims: &[ObjectRef]) -> Result<Vec<Option<String>>, ClusterError> {
        let list = Address { path: format!("{ROOT}/volumesnapshotclasses"), resource: "volumesnapshotclasses" };
        let classes = match self.list_all(&list).await {
            Err(ClusterError::NotServed { .. } | ClusterError::NotFound(_)) => Vec::new(),
            listed => listed?,
        };
        let volumes = self.list_all(&Address::cluster_scoped("persistentvolumes", None)).await?;
        let class_of = |claim: &ObjectRef| {
            let volume = volumes.iter().find(|volume| volume["spec"]["claimRef"]["uid"] == claim.uid.as_str())?;
            let own: Vec<&Value> =
                classes.iter().filter(|one| one["driver"] == volume["spec"]["csi"]["driver"]).collect();
            let is_default =
                |class| annotation(class, "snapshot.storage.kubernetes.io/is-default-class") == Some("true");
            let class = own.iter().find(|class| own.len() == 1 || is_default(class))?;
            Some(text(class, "/metadata/name").to_owned())
        };
        Ok(claims.iter().map(class_of).collect())
    }

    /// Creates the snapshots of a run that do not exist. Done when all are ready.
    pub(crate) async fn snapshot_claims(
        &self,
        namespace: &Namespace,
        run: &RunId,
        claims: &[(ObjectRef, String)],
    ) -> Result<StageProgress, ClusterError> {
        let list = Address::new(ROOT, namespace, "volumesnapshots", None);
        let (existing, mut progress) = (self.list_labelled(&list, HELPER_LABEL, &run.0).await?, StageProgress::Done);
        for (claim, class) in claims {
            let name = format!("{}-{run}", claim.name);
            let snapshot = if let Some(found) = existing.iter().find(|one| one["metadata"]["name"] == name) {
                found.clone()
            } else {
                let address = Address::new("/api/v1", namespace, "persistentvolumeclaims", Some(&claim.name));
                let manifest = manifest(&name, class, run, &self.read_same_object(&address, claim).await?);
                self.create_object(&list, &manifest).await?
            };
            if snapshot["status"]["readyToUse"] != true {
                let error =
                    snapshot["status"]["error"]["message"].as_str().map(|why| format!(": {why}")).unwrap_or_default();
                progress = StageProgress::Waiting(format!("volumesnapshot/{name} is not ready{error}"));
            }
        }
        Ok(progress)
    }
}

fn manifest(name: &str, class: &str, run: &RunId, claim: &Value) -> Value {
    let mut restored = replacement_claim(claim, None);
    restored["spec"]["dataSource"] = json!({"apiGroup": GROUP, "kind": "VolumeSnapshot", "name": name});
    restored["spec"]["resources"] = json!({"requests": claim["status"]["capacity"]});
    json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "VolumeSnapshot",
        "metadata": {"name": name, "labels": {HELPER_LABEL: run}, "annotations": {RESTORE_ANNOTATION: restored.to_string()}},
        "spec": {"volumeSnapshotClassName": class, "source": {"persistentVolumeClaimName": claim["metadata"]["name"]}},
    })
}
