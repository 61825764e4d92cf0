//! Details that make advice specific: the previous image, and what fills a volume. A finding is
//! complete without them, so a failed read is no gap.

use std::time::Duration;

use futures_util::future::join_all;

use super::members;
use crate::analyze::{Witness, is_nearly_full};
use crate::cluster::Cluster;
use crate::model::{Answer, EarlierImage, LargestFiles, Probe, Snapshot, VolumeUsage};

/// The most requests of each kind, however many databases are selected.
const MAX_REQUESTS: usize = 5;

const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

/// Finds the previous image of containers that have failed with a changed template.
pub(super) async fn read_earlier_images(
    cluster: &Cluster,
    witnesses: &[Vec<Witness>],
    snapshot: &mut Snapshot,
) {
    let restarted = witnesses
        .iter()
        .flatten()
        .filter(|witness| witness.pod.restarts() > 0);
    for Witness { pod, container, .. } in restarted.take(MAX_REQUESTS) {
        let Some((set, _)) = members(snapshot).find(|(_, own)| own.meta.uid == pod.meta.uid) else {
            continue;
        };
        if set.generation > 1
            && let Ok(revisions) = cluster.revisions(&set.meta.namespace, &set.meta.uid).await
        {
            let earlier = EarlierImage::find(set, pod, container, &revisions);
            snapshot.earlier_images.extend(earlier);
        }
    }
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
