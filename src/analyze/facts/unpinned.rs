//! hostPath PVs that nothing pins to the node with their data. A pod that gets another node finds
//! an empty directory there, and neither Kubernetes nor its server reports an error.

use super::reach::NodeIndex;
use crate::model::{
    Call, Command, HOSTNAME_LABEL, Node, Objection, Rule, Snapshot, StrandedPod, Taint, Volume,
};
use crate::phrase::{kubectl, text};

/// The command that pins a PV to a node; `None` if its node affinity is set, and so immutable.
pub(crate) fn pin(volume: &Volume, node: &Node) -> Option<Command> {
    let host = node.meta.labels.get(HOSTNAME_LABEL)?;
    let patch = concat!(
        r#"patch pv {} -p '{"spec":{"nodeAffinity":{"required":{"nodeSelectorTerms":"#,
        r#"[{"matchExpressions":[{"key":"{}","operator":"In","values":["{}"]}]}]}}}}'"#
    );
    let line = kubectl(patch, &[&volume.meta.name, &HOSTNAME_LABEL, host]);
    volume
        .node_terms
        .is_empty()
        .then(|| Call::Line(line).into())
}

/// The reasons against the out-of-service taint for a node: the pods of StatefulSets that it would
/// start without their data. Other pods leave a dead node by themselves. `is_meant` selects those
/// that the taint is for.
pub(crate) fn check_neighbours(
    snapshot: &Snapshot,
    node: &Node,
    is_meant: impl Fn(&StrandedPod) -> bool,
) -> Vec<Objection> {
    let nodes = NodeIndex::new(snapshot);
    let taint = Taint::out_of_service();
    let mut objections = Vec::new();
    for pod in &snapshot.stranded_pods {
        let is_replaced = pod.node == node.name() && !pod.survives_eviction(&taint);
        if !is_replaced || !pod.is_of_stateful_set() || is_meant(pod) {
            continue;
        }
        let volumes = snapshot.volumes.iter();
        let own: Vec<&Volume> = volumes.filter(|volume| pod.mounts(volume)).collect();
        for volume in nodes.left_behind(&pod.scheduling, &own) {
            let objection = Rule::LostDisk.permanent(format!(
                "the taint would start {} in {} on another node, without the data of its hostPath \
                 pv/{}",
                pod.meta.name, pod.meta.namespace, volume.meta.name
            ));
            objections.push(match pin(volume, node) {
                Some(command) => objection.fix(text!("pin that PV first: {}", command.line())),
                None => objection,
            });
        }
    }
    objections
}
