//! The objects that only a migration needs.

use std::collections::BTreeSet;

use super::{Collected, Keep, POD_LABEL, read};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Namespace, Node, NodeName, Pod, Resource, Snapshot, Workload};
use crate::wire;

/// The namespace of the leases that the kubelets renew for their nodes.
const NODE_LEASES: &str = "kube-node-lease";

/// Reads which volume is attached to which node, and how many volumes each node can attach.
pub(super) async fn read_attachments(
    cluster: &Cluster,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let all = Filter::default();
    let (attachments, nodes) = tokio::join!(
        read::<wire::VolumeAttachment>(cluster, &Scope::All, all, keep),
        read::<wire::CsiNode>(cluster, &Scope::All, all, keep),
    );
    collected.merge_or_record_gap(Resource::Attachments, attachments)?;
    collected.merge_or_record_gap(Resource::CsiNodes, nodes)
}

/// Reads the pods without a StatefulSet that decide where a member of their namespace may run, or
/// use the PVC of a stopped one.
pub(super) async fn read_neighbours(
    cluster: &Cluster,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let others = format!("!{POD_LABEL}");
    let sets = collected.snapshot.workloads.iter();
    let namespaces: BTreeSet<Namespace> = sets.map(|set| set.meta.namespace.clone()).collect();
    for namespace in namespaces {
        let filter = Filter {
            labels: Some(&others),
            fields: None,
        };
        let mut found =
            read::<wire::Pod>(cluster, &Scope::One(namespace), filter, Keep::Nothing).await;
        if let Ok(found) = &mut found {
            let Snapshot {
                workloads, pods, ..
            } = &collected.snapshot;
            found.snapshot.pods.retain(|pod| {
                let matters = |set| affects_placement(pod, set) || uses_stopped_claim(pod, set);
                workloads.iter().any(matters)
                    && pods.iter().all(|known| known.meta.uid != pod.meta.uid)
            });
        }
        collected.merge_or_record_gap(Resource::Pods, found)?;
    }
    Ok(())
}

fn uses_stopped_claim(pod: &Pod, set: &Workload) -> bool {
    let claims = pod.claims.iter();
    let mut members = claims.filter_map(|(_, claim)| set.member_of_claim(claim.as_str()));
    members.any(|(member, _)| !set.has_member(member.as_str()))
}

fn affects_placement(pod: &Pod, set: &Workload) -> bool {
    let rules = &set.template.scheduling;
    let labels = &pod.meta.labels;
    pod.anti_affinity
        .iter()
        .any(|term| term.from.matches(&set.template.labels))
        || rules
            .anti_affinity
            .iter()
            .any(|term| term.from.matches(labels))
        || rules
            .spread
            .iter()
            .any(|spread| spread.selector.matches(labels))
}

/// For nodes that are not ready and have pods of the StatefulSets, reads the last heartbeat and all
/// pods.
pub(super) async fn read_unreachable_nodes(
    cluster: &Cluster,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let leases = Scope::One(Namespace(NODE_LEASES.to_owned()));
    for node in unreachable_nodes(&collected.snapshot) {
        let (lease, pods) = (
            format!("metadata.name={node}"),
            format!("spec.nodeName={node}"),
        );
        let (lease, pods) = tokio::join!(
            read::<wire::NodeLease>(
                cluster,
                &leases,
                Filter {
                    labels: None,
                    fields: Some(&lease)
                },
                keep
            ),
            read::<wire::StrandedPod>(
                cluster,
                &Scope::All,
                Filter {
                    labels: None,
                    fields: Some(&pods)
                },
                keep
            ),
        );
        collected.merge_or_record_gap(Resource::Heartbeats, lease)?;
        collected.merge_or_record_gap(Resource::StrandedPods, pods)?;
    }
    Ok(())
}

/// The nodes that are not ready and have pods of the StatefulSets.
fn unreachable_nodes(snapshot: &Snapshot) -> BTreeSet<NodeName> {
    let down = snapshot
        .nodes
        .iter()
        .filter(|node| !node.is_ready())
        .map(Node::name);
    let own = |pod: &&Pod| {
        let set = pod.meta.controller().map(|owner| &owner.uid);
        snapshot
            .workloads
            .iter()
            .any(|one| Some(&one.meta.uid) == set)
    };
    let hosting: BTreeSet<&NodeName> = snapshot
        .pods
        .iter()
        .filter(own)
        .filter_map(|pod| pod.node.as_ref())
        .collect();
    down.filter(|name| hosting.contains(name)).collect()
}
