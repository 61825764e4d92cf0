//! Asks the servers of other databases on the same storage where they have their files.

use super::ReadRequest;
use super::members::{members, probe_databases};
use crate::analyze::{Criteria, possible_sharers};
use crate::cluster::Cluster;
use crate::engine_api::server_files;
use crate::engines;
use crate::model::{Snapshot, Workload};

/// Only the paths are kept, because the other answers of those databases must not reach a report.
pub(super) async fn locate_files(
    cluster: &Cluster,
    request: &ReadRequest,
    snapshot: &mut Snapshot,
    unselected: &[Workload],
    criteria: &Criteria,
) {
    // The checks of a run do without it.
    if unselected.is_empty() || request.configuration.is_none() {
        return;
    }
    let sharers = possible_sharers(snapshot, criteria);
    if sharers.is_empty() {
        return;
    }

    let mut others = snapshot.clone();
    others.workloads = unselected.to_vec();
    others
        .workloads
        .retain(|set| sharers.contains(&set.meta.uid));
    let request = ReadRequest {
        configuration: None,
        preconditions: false,
        container: None,
        ..request.clone()
    };
    let answers = Box::pin(probe_databases(cluster, &request, &others)).await;
    for (set, pod) in members(&others) {
        let (engine, _) = engines::recognise(set, request.engine.as_deref());
        let outputs = answers.probes.iter();
        let own: Vec<_> = outputs.filter(|one| one.pod_uid == pod.meta.uid).collect();
        snapshot
            .probes
            .extend(server_files::reduce(engine, set, pod, &own));
    }
}
