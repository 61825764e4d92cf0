//! Measures the files on the PVCs of members, from inside their containers.

use super::members::members;
use super::probes::{PendingProbe, is_node_down, send_probes};
use super::{Probing, ReadRequest};
use crate::cluster::Cluster;
use crate::engine_api::measure::{Detail, Mounts};
use crate::model::{Measurement, Pod, Snapshot, Workload};

/// Adds a [`Measurement`] of each selected member that could be measured. The files of a pod that
/// is not ready may be halfway through a recovery, so it is left out.
pub(crate) async fn measure_members(
    cluster: &Cluster,
    request: &ReadRequest,
    snapshot: &mut Snapshot,
    detail: Detail,
    is_selected: impl Fn(&Workload, &Pod) -> bool,
) {
    let (Probing::Within(timeout) | Probing::Repeatedly(timeout)) = request.probe else {
        return;
    };
    let once = ReadRequest {
        probe: Probing::Within(timeout),
        ..request.clone()
    };

    let mut pods = Vec::new();
    for (set, pod) in members(snapshot) {
        if is_selected(set, pod) && pod.is_ready() && !is_node_down(snapshot, pod) {
            let measurement = Measurement {
                pod_uid: pod.meta.uid.clone(),
                ..Measurement::default()
            };
            pods.push((pod, Mounts::of(pod), measurement));
        }
    }

    // An output has its pod, but not its container, so each round has one container of a pod.
    let rounds = pods.iter().map(|(_, mounts, _)| mounts.len()).max();
    for round in 0..rounds.unwrap_or_default() {
        let queries = pods.iter().filter_map(|(pod, mounts, _)| {
            let probe = mounts.get(round)?.probe(detail);
            Some(PendingProbe::new(snapshot, pod, probe))
        });
        let outputs = Box::pin(send_probes(cluster, &once, queries.collect())).await;
        for (pod, mounts, measurement) in &mut pods {
            let mut outputs = outputs.probes.iter();
            if let Some(output) = outputs.find(|output| output.pod_uid == pod.meta.uid)
                && let Some(mounts) = mounts.get(round)
            {
                mounts.read(pod, &output.answer, measurement);
            }
        }
    }

    let measured = pods.into_iter().map(|(_, _, measurement)| measurement);
    snapshot.measurements = measured.filter(|one| !one.claims.is_empty()).collect();
}
