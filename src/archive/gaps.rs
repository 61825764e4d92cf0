//! What the output of kubectl lacks. An object that is not in a file is unknown: it may not have
//! been requested.

use std::collections::HashSet;

use itertools::Itertools;

use crate::model::{Gap, Namespace, Resource, Snapshot, Workload};

/// The kinds of objects that are incomplete for one of the StatefulSets of a snapshot.
pub(super) fn of(snapshot: &Snapshot) -> Vec<Gap> {
    let namespaces: HashSet<&Namespace> = snapshot
        .workloads
        .iter()
        .map(|set| &set.meta.namespace)
        .collect();
    let lacks_namespace = |present: HashSet<&Namespace>| !namespaces.is_subset(&present);
    let ready = || {
        snapshot
            .pods
            .iter()
            .filter(|pod| pod.is_ready() && namespaces.contains(&pod.meta.namespace))
    };
    let nodes: HashSet<&str> = snapshot
        .nodes
        .iter()
        .map(|node| node.meta.name.as_str())
        .collect();
    let volumes: HashSet<&str> = snapshot
        .volumes
        .iter()
        .map(|volume| volume.meta.name.as_str())
        .collect();
    let claims: HashSet<_> = snapshot
        .claims
        .iter()
        .map(|one| (&one.meta.namespace, one.meta.name.as_str()))
        .collect();

    // A pod is not ready without its node and its PVCs, and a PVC is not bound without its PV.
    let lacks_node = ready()
        .flat_map(|pod| &pod.node)
        .any(|node| !nodes.contains(node.as_str()));
    let lacks_claim = ready().any(|pod| {
        pod.claims
            .iter()
            .any(|(_, name)| !claims.contains(&(&pod.meta.namespace, name.as_str())))
    });
    let bound = snapshot
        .claims
        .iter()
        .filter(|one| one.phase == "Bound" && namespaces.contains(&one.meta.namespace));
    let lacks_volume = bound
        .flat_map(|claim| &claim.volume)
        .any(|volume| !volumes.contains(volume.as_str()));

    // These are reported on the screen, the details only in the JSON output.
    let important = [
        (Resource::Pods, lacks_pods(snapshot)),
        (
            Resource::Claims,
            lacks_claim
                || lacks_namespace(claims.iter().map(|(namespace, _)| *namespace).collect()),
        ),
        (Resource::Volumes, lacks_volume || volumes.is_empty()),
        (Resource::Nodes, lacks_node || nodes.is_empty()),
        (
            Resource::Pdbs,
            lacks_namespace(
                snapshot
                    .pdbs
                    .iter()
                    .map(|one| &one.meta.namespace)
                    .collect(),
            ),
        ),
        (
            Resource::Services,
            lacks_namespace(
                snapshot
                    .services
                    .iter()
                    .map(|one| &one.meta.namespace)
                    .collect(),
            ),
        ),
        (
            Resource::Endpoints,
            lacks_namespace(
                snapshot
                    .endpoints
                    .iter()
                    .map(|one| &one.namespace)
                    .collect(),
            ),
        ),
        (Resource::Time, true),
    ];
    let details = [
        (Resource::Classes, snapshot.classes.is_empty()),
        (Resource::Autoscalers, snapshot.autoscalers.is_empty()),
        (Resource::Events, snapshot.events.is_empty()),
        (Resource::Usage, true),
        (Resource::Probes, true),
        (Resource::Attachments, snapshot.attachments.is_empty()),
        (Resource::CsiNodes, snapshot.csi_nodes.is_empty()),
        (Resource::Heartbeats, true),
        (Resource::StrandedPods, true),
        (Resource::Runs, true),
    ];
    let gap = |attempted| {
        move |(resource, is_lacking): (Resource, bool)| {
            is_lacking.then(|| Gap {
                attempted,
                ..Gap::failed(resource, "not in the file")
            })
        }
    };
    important
        .into_iter()
        .filter_map(gap(true))
        .chain(details.into_iter().filter_map(gap(false)))
        .collect()
}

/// Whether a StatefulSet has fewer pods in the file than its status counts. A manifest has no
/// status.
fn lacks_pods(snapshot: &Snapshot) -> bool {
    let owners = snapshot
        .pods
        .iter()
        .filter_map(|pod| Some((&pod.meta.namespace, &pod.meta.controller()?.name)));
    let counts = owners.counts();
    let is_short = |set: &Workload| {
        let existing = if set.status.is_reported() {
            set.status.replicas
        } else {
            set.replicas
        };
        counts
            .get(&(&set.meta.namespace, &set.meta.name))
            .copied()
            .unwrap_or(0)
            < existing as usize
    };
    snapshot.workloads.iter().any(is_short)
}
