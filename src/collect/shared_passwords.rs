//! Some charts give the primary only a hash of the password, and the replicas the password itself.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::probes::PendingProbe;
use crate::cluster::Cluster;
use crate::engines;
use crate::model::{Answer, Obstacle, ProbeOutput, Workload};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A run keeps one replica down, and `resume` must still find the password in another.
const MIN_MEMBERS: u32 = 3;

/// Reads the password from one such replica of each StatefulSet, also if no member lacks it now: a
/// promotion takes it from the candidate. Returns the queries that can succeed with it.
pub(super) async fn share(
    cluster: &Cluster,
    sets: &[Workload],
    queries: &[PendingProbe],
    outputs: &[ProbeOutput],
) -> Vec<PendingProbe> {
    if queries.is_empty() {
        return Vec::new();
    }

    // `status -A` may have thousands of each.
    let outputs: BTreeMap<_, _> = outputs
        .iter()
        .map(|output| ((&output.pod_uid, &*output.id), output))
        .collect();
    let sets: BTreeMap<_, _> = sets.iter().map(|set| (&set.meta.uid, set)).collect();

    let mut sources = BTreeMap::new();
    let mut lacking = Vec::new();
    for query in queries {
        let Some(&output) = outputs.get(&(&query.pod.meta.uid, query.probe.id)) else {
            continue;
        };
        let owner = query
            .pod
            .meta
            .controller()
            .and_then(|owner| sets.get(&owner.uid));
        let Some(set) = owner.filter(|set| set.replicas >= MIN_MEMBERS) else {
            continue;
        };
        if let Some(probe) = engines::password_probe(output, &query.probe.container) {
            sources.insert(&set.meta.uid, (output, probe));
        } else if matches!(output.obstacle, Some(Obstacle::NoCredentials(_))) {
            lacking.push((&set.meta.uid, query));
        }
    }

    // If this fails, the repeated query reports the missing credentials.
    join_all(sources.values().map(async |(output, probe)| {
        let ProbeOutput { namespace, pod, .. } = output;
        if let Answer::Ended {
            exit_code: 0,
            stdout,
            ..
        } = cluster.exec(namespace, pod, probe, TIMEOUT).await
        {
            cluster.share_password(namespace, pod, stdout);
        }
    }))
    .await;
    lacking.retain(|(set, _)| sources.contains_key(set));
    lacking
        .into_iter()
        .map(|(_, query)| query.clone())
        .collect()
}
