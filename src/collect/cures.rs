//! Details that make advice specific: the last change of a template, and what fills a volume. A
//! finding is complete without them, so a failed read is no gap.

use std::time::Duration;

use futures_util::future::join_all;

use crate::analyze::is_nearly_full;
use crate::cluster::Cluster;
use crate::model::{Answer, LargestFiles, LastChange, Pod, Probe, Snapshot, VolumeUsage};

/// The most requests of each kind, however many databases are selected.
const MAX_REQUESTS: usize = 5;

const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

/// Finds the changes of the templates since which members have not worked.
pub(super) async fn read_last_changes(cluster: &Cluster, snapshot: &mut Snapshot) {
    let mut suspects = Vec::new();
    for set in &snapshot.workloads {
        let pods = snapshot.pods_of(&[set]);
        let is_suspected =
            |pod: &&Pod| LastChange::is_suspected(set, pod, &pods, snapshot.taken_at);
        let failing: Vec<&Pod> = pods.iter().copied().filter(is_suspected).collect();
        if !failing.is_empty() {
            suspects.push((set, failing));
        }
    }

    let mut changes = Vec::new();
    for (set, pods) in suspects.into_iter().take(MAX_REQUESTS) {
        if let Ok(revisions) = cluster.revisions(&set.meta.namespace, &set.meta.uid).await {
            let find = |pod| LastChange::find(set, pod, &revisions);
            changes.extend(pods.into_iter().filter_map(find));
        }
    }
    snapshot.last_changes = changes;
}

/// Lists the volumes that are nearly full. Their servers may hang, so no query would do.
pub(super) async fn read_largest_files(cluster: &Cluster, snapshot: &mut Snapshot) {
    let mut positions = Vec::new();
    let mut listings = Vec::new();
    for (position, usage) in snapshot.usage.iter().enumerate() {
        if listings.len() < MAX_REQUESTS
            && is_nearly_full(usage)
            && let Some((probe, mount)) = listing(snapshot, usage)
        {
            positions.push(position);
            listings.push(async move {
                let answer = cluster.probe(&usage.namespace, &usage.pod, &probe, LISTING_TIMEOUT);
                // `du` fails on lost+found, and still lists the rest.
                let Ok(Answer::Ended { stdout, .. }) = answer.await else {
                    return None;
                };
                LargestFiles::parse(&stdout, &mount)
            });
        }
    }

    let results = join_all(listings).await;
    for (position, largest) in positions.into_iter().zip(results) {
        snapshot.usage[position].largest = largest;
    }
}

/// The command that lists a volume, and its path. Only pods that were queried anyway get one.
fn listing(snapshot: &Snapshot, usage: &VolumeUsage) -> Option<(Probe, String)> {
    let output = snapshot.probes.iter().find(|output| {
        output.namespace == usage.namespace && output.pod == usage.pod && output.obstacle.is_none()
    })?;
    let pod = snapshot
        .pods
        .iter()
        .find(|pod| pod.meta.uid == output.pod_uid)?;
    let (volume, _) = pod.claims.iter().find(|(_, claim)| *claim == usage.claim)?;
    pod.containers.iter().find_map(|container| {
        let (_, mount) = container.mounts.iter().find(|(name, _)| name == volume)?;
        let probe = Probe {
            id: "files",
            container: container.name.clone(),
            argv: LargestFiles::command(mount),
        };
        Some((probe, mount.clone()))
    })
}
