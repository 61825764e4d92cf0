//! Some charts give the primary only a hash of the password, and the replicas the password itself.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::members::PendingProbe;
use crate::cluster::Cluster;
use crate::engines;
use crate::model::{Answer, Obstacle, ProbeOutput, Uid};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the password from one such replica of each StatefulSet, also if no member lacks it now: a
/// promotion takes it from the candidate. Returns the queries that can succeed with it.
pub(super) async fn share(
    cluster: &Cluster,
    queries: &[PendingProbe],
    outputs: &[ProbeOutput],
) -> Vec<PendingProbe> {
    let mut sources = BTreeMap::new();
    let mut lacking = Vec::new();
    for query in queries {
        let Some(output) = outputs.iter().find(|output| query.has_output(output)) else {
            continue;
        };
        if let Some(probe) = engines::password_probe(output, &query.probe.container) {
            sources.insert(owner(query), (output, probe));
        } else if matches!(output.obstacle, Some(Obstacle::NoCredentials(_))) {
            lacking.push(query.clone());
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
    lacking.retain(|query| sources.contains_key(&owner(query)));
    lacking
}

fn owner(query: &PendingProbe) -> Option<Uid> {
    Some(query.pod.meta.controller()?.uid.clone())
}
