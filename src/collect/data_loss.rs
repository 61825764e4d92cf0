//! Measures the unreplicated data of a failed primary.

use std::time::Duration;

use crate::cluster::Cluster;
use crate::model::{PodName, Probe, ProbeOutput, Snapshot};
use crate::plan::ObjectRef;

/// Timeout for reading the WAL or binary log of a server that does not respond.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the probe in the pod of the old primary, and adds its output to the snapshot of its
/// StatefulSet.
pub async fn measure_data_loss(
    cluster: &Cluster,
    snapshot: &mut Snapshot,
    pod: ObjectRef,
    probe: &Probe,
) {
    let namespace = snapshot
        .workloads
        .first()
        .map_or_default(|workload| workload.meta.namespace.clone());
    let name = PodName(pod.name);
    let answer = cluster.exec(&namespace, &name, probe, TIMEOUT).await;
    snapshot.probes.push(ProbeOutput {
        obstacle: None,
        namespace,
        pod: name,
        pod_uid: pod.uid,
        id: probe.id.to_owned(),
        answer,
    });
}
