//! Reads the usage of volumes from the kubelets.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Cluster, ClusterError, JSON};
use crate::model::{NodeName, Uid, VolumeUsage};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Summary {
    pods: Vec<PodStats>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStats {
    pod_ref: Reference,
    volume: Vec<VolumeStats>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Reference {
    name: String,
    namespace: String,
    uid: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeStats {
    name: String,
    time: Option<jiff::Timestamp>,
    pvc_ref: Option<Reference>,
    used_bytes: Option<u64>,
    capacity_bytes: Option<u64>,
    available_bytes: Option<u64>,
    inodes_used: Option<u64>,
    inodes: Option<u64>,
}

impl Cluster {
    /// Reads the usage of the PVCs that pods on a node mount.
    pub(crate) async fn volume_usage(
        &self,
        node: &NodeName,
    ) -> Result<Vec<VolumeUsage>, ClusterError> {
        let summary = self.summary(node).await?;
        Ok(summary.pods.into_iter().flat_map(usage_of).collect())
    }

    /// Reads what the volumes of each pod on a node hold, by their names in the pod.
    pub(crate) async fn volume_files(
        &self,
        node: &NodeName,
    ) -> Result<Vec<(Uid, BTreeMap<String, u64>)>, ClusterError> {
        let of_pod = |pod: PodStats| {
            let volumes = pod.volume.into_iter().filter_map(bytes_of);
            (pod.pod_ref.uid.into(), volumes.collect())
        };
        let summary = self.summary(node).await?;
        Ok(summary.pods.into_iter().map(of_pod).collect())
    }

    async fn summary(&self, node: &NodeName) -> Result<Summary, ClusterError> {
        let path = format!("/api/v1/nodes/{node}/proxy/stats/summary");
        // No retry: an unreachable kubelet rarely comes back within a second.
        let summary = self
            .get_once(&path, JSON, "get nodes/proxy")
            .await
            .map_err(|error| {
                let ClusterError::Server { message, .. } = &error else {
                    return error;
                };
                ClusterError::kubelet_unreachable(message, node.as_str()).unwrap_or(error)
            })?;
        // The summary has many statistics of each container, which are skipped.
        serde_json::from_slice(&summary).map_err(|error| {
            ClusterError::Malformed(format!("invalid summary of the kubelet on {node}: {error}"))
        })
    }
}

/// The directory of an empty volume has an inode, and on most file systems a size.
fn bytes_of(stats: VolumeStats) -> Option<(String, u64)> {
    let bytes = stats.used_bytes?;
    let is_empty = stats.inodes_used == Some(1);
    Some((stats.name, if is_empty { 0 } else { bytes }))
}

/// Converts the statistics of a pod. If the kubelet omits a number, the usage of that volume is
/// unknown, not zero.
fn usage_of(pod: PodStats) -> Vec<VolumeUsage> {
    let PodStats { pod_ref, volume } = pod;
    let one = |stats: VolumeStats| {
        let (claim, used_bytes, capacity_bytes) =
            (stats.pvc_ref?, stats.used_bytes?, stats.capacity_bytes?);
        let free = capacity_bytes.saturating_sub(used_bytes);
        Some(VolumeUsage {
            seconds_until_full: None,
            largest: None,
            namespace: claim.namespace.into(),
            pod: pod_ref.name.as_str().into(),
            claim: claim.name.into(),
            used_bytes,
            capacity_bytes,
            reserved_bytes: stats
                .available_bytes
                .map(|available| free.saturating_sub(available)),
            used_inodes: stats.inodes_used,
            inodes: stats.inodes,
            at: stats.time,
        })
    };
    volume.into_iter().filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn blocks_that_are_reserved_for_root_are_not_usable() {
        for (available, usable) in [(Some(0), 95), (Some(5), 100), (None, 100)] {
            let volume = json!({
                "pvcRef": {},
                "usedBytes": 95,
                "capacityBytes": 100,
                "availableBytes": available,
            });
            let pod =
                serde_json::from_value(json!({"volume": [volume]})).expect("valid statistics");
            assert_eq!(usage_of(pod)[0].usable_bytes(), usable);
        }
    }
}
