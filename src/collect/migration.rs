//! The objects that only a migration needs.

use std::collections::BTreeSet;

use super::{Collected, Keep, read};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Namespace, Node, NodeName, Pod, Resource, Snapshot};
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
