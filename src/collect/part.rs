//! Reads only the objects that a waiting step needs, because it reads them again and again. All
//! requests that do not depend on each other are sent together.

use std::collections::BTreeSet;
use std::pin::pin;

use futures_util::future::{FutureExt, maybe_done};
use itertools::Itertools;

use super::members::probe_databases;
use super::{
    Collected, Keep, POD_LABEL, ReadRequest, group_all, read, read_nodes, read_sets,
    require_all_sets, require_examinable,
};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{HELPER_LABEL, NodeName, Pod, Resource, Snapshot};
use crate::plan::RequiredReads;
use crate::wire::{self, Object};

/// Reads the StatefulSets of one database, and what `reads` lists.
///
/// `earlier` is a previous result with pods. With it, everything takes one round trip: its
/// selector finds the pods, and its pods are probed meanwhile. If either turns out to have
/// changed, those requests are repeated.
///
/// # Errors
/// If it cannot be read completely. A StatefulSet that does not exist is not an error: the snapshot
/// has none.
pub async fn read_part(
    cluster: &Cluster,
    request: &ReadRequest,
    reads: RequiredReads,
    earlier: Option<&Snapshot>,
    now: jiff::Timestamp,
) -> Result<Snapshot, ClusterError> {
    let to_probe = if reads.members { earlier } else { None };
    let mut early_probes = pin!(maybe_done(async {
        Some(Box::pin(probe_databases(cluster, request, to_probe?)).await)
    }));
    let mut objects = pin!(Box::pin(read_objects(cluster, request, reads, earlier)));
    let mut snapshot = tokio::select! {
        snapshot = &mut objects => snapshot,
        () = &mut early_probes => objects.await,
    }?;
    snapshot.taken_at = now;
    if snapshot.workloads.is_empty() {
        return Ok(snapshot);
    }

    if reads.nodes && !reads.every_node {
        read_nodes_of_overdue(cluster, &mut snapshot).await?;
    }
    if reads.members {
        let mut probes = None;
        if to_probe.is_some_and(|earlier| has_same_servers(earlier, &snapshot)) {
            early_probes.as_mut().await;
            probes = early_probes.as_mut().take_output().flatten();
        }
        let probes = match probes {
            Some(probes) => probes,
            None => Box::pin(probe_databases(cluster, request, &snapshot)).await,
        };
        snapshot.merge(probes);
    }
    snapshot.sort();
    group_all(&mut snapshot);
    Ok(snapshot)
}

/// Whether both have the same pods, with the same containers in the same state.
fn has_same_servers(earlier: &Snapshot, current: &Snapshot) -> bool {
    let is_known = |pod: &Pod| {
        earlier.pods.iter().any(|known| {
            known.meta.uid == pod.meta.uid
                && known.is_ready() == pod.is_ready()
                && known.container_states == pod.container_states
        })
    };
    earlier.pods.len() == current.pods.len() && current.pods.iter().all(is_known)
}

async fn read_objects(
    cluster: &Cluster,
    request: &ReadRequest,
    reads: RequiredReads,
    earlier: Option<&Snapshot>,
) -> Result<Snapshot, ClusterError> {
    let own = &request.scope;
    let all = Filter::default();
    let helpers = Filter {
        labels: Some(HELPER_LABEL),
        fields: None,
    };
    // Members may address each other by Services.
    let services = list::<wire::Service>(cluster, own, all, reads.services || reads.members);
    let parts = tokio::try_join!(
        read_sets_and_pods(cluster, request, reads.pods || reads.members, earlier),
        list::<wire::Pod>(cluster, own, helpers, reads.helper_pods),
        list::<wire::Node>(cluster, &Scope::All, all, reads.every_node),
        list::<wire::Claim>(cluster, own, all, reads.claims),
        list::<wire::Volume>(cluster, &Scope::All, all, reads.volumes),
        list::<wire::VolumeAttachment>(cluster, &Scope::All, all, reads.attachments),
        list::<wire::EndpointSlice>(cluster, own, all, reads.endpoints),
        services.map(Ok),
    )?;
    let (mut snapshot, helper_pods, nodes, claims, volumes, attachments, slices, services) = parts;
    if snapshot.workloads.is_empty() {
        return Ok(snapshot);
    }
    for part in [helper_pods, nodes, claims, volumes, attachments, slices] {
        snapshot.merge(part.snapshot);
    }
    if reads.claims {
        snapshot.follow_renamed_claims();
    }
    if reads.services {
        snapshot.merge(services?.snapshot);
        return Ok(snapshot);
    }
    let mut collected = Collected {
        snapshot,
        ..Collected::default()
    };
    collected.merge_or_record_gap(Resource::Services, services)?;
    Ok(collected.snapshot)
}

async fn read_sets_and_pods(
    cluster: &Cluster,
    request: &ReadRequest,
    has_pods: bool,
    earlier: Option<&Snapshot>,
) -> Result<Snapshot, ClusterError> {
    let only_name = request.names.iter().exactly_one().ok();
    let fields = only_name.map(|name| format!("metadata.name={}", name.as_str()));
    let by_name = Filter {
        labels: None,
        fields: fields.as_deref(),
    };
    let read_pods = async |labels: Option<&str>| {
        let filter = Filter {
            labels,
            fields: None,
        };
        let is_needed = has_pods && labels.is_some();
        list::<wire::Pod>(cluster, &request.scope, filter, is_needed).await
    };

    let expected = earlier.and_then(selector);
    let (sets, mut pods) = tokio::try_join!(
        Box::pin(read_sets(
            cluster,
            &request.scope,
            &request.names,
            by_name,
            Keep::Nothing
        )),
        read_pods(expected.as_deref())
    )?;
    let mut snapshot = sets.snapshot;
    require_all_sets(&snapshot)?;
    snapshot
        .workloads
        .retain(|set| request.names.contains(&set.name()));
    require_examinable(&snapshot)?;

    let labels = selector(&snapshot);
    if labels != expected {
        pods = read_pods(labels.as_deref()).await?;
    }
    snapshot.merge(pods.snapshot);
    Ok(snapshot)
}

/// The label selector for the pods of all StatefulSets; `None` if there are none.
fn selector(snapshot: &Snapshot) -> Option<String> {
    match &snapshot.workloads[..] {
        [] => None,
        [set] => {
            let labels = set.selector.labels.iter();
            Some(
                labels
                    .map(|(key, value)| format!("{key}={value}"))
                    .join(","),
            )
        }
        _ => Some(POD_LABEL.to_owned()),
    }
}

async fn list<T: Object>(
    cluster: &Cluster,
    scope: &Scope,
    filter: Filter<'_>,
    is_needed: bool,
) -> Result<Collected, ClusterError> {
    if !is_needed {
        return Ok(Collected::default());
    }
    Box::pin(read::<T>(cluster, scope, filter, Keep::Nothing)).await
}

/// Reads the nodes of pods whose grace period has expired, one by one: these are few, and a cluster
/// may have many nodes.
async fn read_nodes_of_overdue(
    cluster: &Cluster,
    snapshot: &mut Snapshot,
) -> Result<(), ClusterError> {
    let overdue = |pod: &&Pod| {
        pod.meta
            .deleting
            .is_some_and(|until| until < snapshot.taken_at)
    };
    let nodes: BTreeSet<NodeName> = snapshot
        .pods
        .iter()
        .filter(overdue)
        .filter_map(|pod| pod.node.clone())
        .collect();
    read_nodes(cluster, snapshot, nodes).await
}
