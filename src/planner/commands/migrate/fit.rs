//! Approximates the scheduler: finds the nodes that could run a member with the volumes that are
//! not copied.

use std::collections::{BTreeMap, BTreeSet};

use super::{MemberVolume, MemberVolumes, target};
use crate::analyze::volume_nodes_hint;
use crate::model::{Claim, CsiDriver, Node, Objection, PodName, Rule};
use crate::phrase::{Text, few, kubectl, text};
use crate::planner::Situation;
use crate::planner::parts::members::scheduling_conflicts;

/// The nodes that could run the member.
pub(super) fn candidates<'a>(
    situation: &'a Situation<'_>,
    member: &MemberVolumes<'_>,
) -> Vec<&'a Node> {
    let fits = |node: &&Node| {
        !is_source(member, node) && rejection_reasons(situation, member, node).is_empty()
    };
    situation.snapshot.nodes.iter().filter(fits).collect()
}

/// The node given with `--to`, if the scheduler has no other choice.
pub(super) fn sole_candidate<'a>(
    requested_node: Option<&'a Node>,
    candidates: &[&Node],
) -> Option<&'a Node> {
    requested_node.filter(|requested_node| {
        candidates
            .iter()
            .all(|node| node.meta.uid == requested_node.meta.uid)
    })
}

/// Refuses if no node could run the member, or if the scheduler could choose a node other than
/// `--to`.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    requested_node: Option<&Node>,
) -> Vec<Objection> {
    let candidates = candidates(situation, member);
    let Some(requested_node) = requested_node else {
        if !candidates.is_empty() {
            return Vec::new();
        }
        let mut rejected = rejected_nodes(situation, member);
        if can_use_new_node(member)
            && let Some(last) = rejected.pop()
        {
            rejected.push(last.fix(autoscaler_hint(situation, member)));
        }
        return rejected;
    };
    if is_source(member, requested_node) {
        return vec![target::already_on_node(member)];
    }

    let name = &requested_node.meta.name;
    let mut objections: Vec<Objection> = rejection_reasons(situation, member, requested_node)
        .iter()
        .map(|why| unsuitable_nodes(name, why))
        .collect();
    let others: Vec<String> = candidates
        .iter()
        .filter(|node| node.meta.uid != requested_node.meta.uid)
        .map(|node| node.meta.name.clone())
        .collect();
    if !others.is_empty() {
        let reason = format!("{} could also run {}", few(&others), member.row.pod);
        let rule =
            format!("the scheduler chooses the node, so {name} must be the only eligible one");
        objections.push(
            Rule::OtherNode
                .permanent(reason)
                .requirement(rule)
                .fix("cordon the others during the migration, or omit --to"),
        );
    }
    objections
}

/// Whether a node that an autoscaler adds could mount the volumes, and the present one still works.
pub(super) fn can_use_new_node(member: &MemberVolumes<'_>) -> bool {
    member.node.is_ready() && member.reattaches_all() && member.stays_on_network()
}

/// An autoscaler adds a node only for a pending pod.
/// <https://kubernetes.io/docs/concepts/cluster-administration/node-autoscaling/#provisioning>
fn autoscaler_hint(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Text {
    let pod = &member.row.pod;
    let mut command = kubectl(
        "stateful migrate {} --max-downtime 5m -n {}",
        &[pod, situation.namespace()],
    );
    if member.node.unschedulable {
        command = kubectl("uncordon {}", &[&member.node.meta.name]).and(command);
    }
    text!(
        "add a node; or {} stops {pod} until an autoscaler has added one, and starts it again if \
         none comes",
        command
    )
}

/// Lists why each other node cannot run the member, grouped by reason.
pub(super) fn rejected_nodes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
) -> Vec<Objection> {
    let mut reasons: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in situation
        .snapshot
        .nodes
        .iter()
        .filter(|node| !is_source(member, node))
    {
        for why in rejection_reasons(situation, member, node) {
            reasons.entry(why).or_default().push(node.meta.name.clone());
        }
    }

    if reasons.is_empty() {
        let reason = format!("there is no node except {}", member.node.meta.name);
        return vec![
            Rule::Target
                .permanent(reason)
                .requirement("the member needs another node"),
        ];
    }

    reasons
        .iter()
        .map(|(why, nodes)| unsuitable_nodes(&few(nodes), why))
        .collect()
}

/// Refuses nodes that cannot run the member.
pub(super) fn unsuitable_nodes(nodes: &str, why: &str) -> Objection {
    Rule::Target.permanent(format!("{nodes}: {why}"))
}

fn is_source(member: &MemberVolumes<'_>, node: &Node) -> bool {
    node.meta.uid == member.node.meta.uid
}

/// The reasons why a node cannot run the member.
pub(super) fn rejection_reasons(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    node: &Node,
) -> Vec<String> {
    let mut reasons = scheduling_conflicts(situation, situation.workload, node, &[&member.row.pod]);
    reasons.extend(volume_conflicts(situation, member, node));
    reasons
}

/// The reasons why the volumes that are not copied cannot be used on a node. The pod may have PVCs
/// besides those of the templates.
fn volume_conflicts(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    node: &Node,
) -> Vec<String> {
    let pod_claims = situation
        .pod(&member.row.pod)
        .map(|pod| pod.claims.as_slice())
        .unwrap_or_default();
    let affinity_conflict = |claim: &Claim| {
        let volume = situation
            .snapshot
            .volumes
            .iter()
            .find(|volume| volume.belongs_to(claim))?;
        let nodes = volume_nodes_hint(volume, node)?;
        Some(format!(
            "cannot use pv/{} of pvc/{}, which is pinned to {nodes}",
            volume.meta.name, claim.meta.name
        ))
    };
    let is_kept = |claim: &&Claim| match member
        .volumes
        .iter()
        .find(|volume| volume.claim.meta.uid == claim.meta.uid)
    {
        Some(volume) => !volume.is_replaced,
        None => {
            claim.meta.namespace == situation.workload.meta.namespace
                && pod_claims.iter().any(|(_, name)| name.0 == claim.meta.name)
        }
    };
    let mut reasons: Vec<String> = situation
        .snapshot
        .claims
        .iter()
        .filter(is_kept)
        .filter_map(affinity_conflict)
        .collect();
    let drivers: BTreeSet<&str> = member
        .reattached()
        .filter_map(|member_volume| driver(situation, member, member_volume))
        .collect();
    reasons.extend(
        drivers
            .into_iter()
            .filter_map(|driver| driver_conflict(situation, member, node, driver)),
    );
    reasons
}

/// The driver that attaches or mounts a volume; `None` if Kubernetes itself does.
fn driver<'s>(
    situation: &'s Situation<'_>,
    member: &MemberVolumes<'s>,
    volume: &'s MemberVolume<'_>,
) -> Option<&'s str> {
    match member.attachment(situation, volume) {
        Some(attachment) => Some(&attachment.driver),
        None => volume.volume.driver(),
    }
}

/// Why a driver cannot attach the member's volumes to a node.
/// <https://kubernetes.io/docs/concepts/storage/storage-limits/>
fn driver_conflict(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    node: &Node,
    name: &str,
) -> Option<String> {
    let snapshot = situation.snapshot;
    let drivers = snapshot
        .csi_nodes
        .iter()
        .find(|csi_node| csi_node.meta.name == node.meta.name)
        .map(|csi_node| &csi_node.drivers);
    let Some(CsiDriver { limit, .. }) = drivers
        .into_iter()
        .flatten()
        .find(|driver| driver.name == name)
    else {
        return Some(format!("no CSI driver {name}"));
    };

    let limit = usize::try_from((*limit)?).ok()?;
    let attached: Vec<_> = snapshot
        .attachments
        .iter()
        .filter(|attachment| attachment.driver == name && attachment.node == node.name())
        .collect();
    let needs_attaching = |volume: &&MemberVolume<'_>| {
        driver(situation, member, volume) == Some(name)
            && !attached
                .iter()
                .any(|attachment| attachment.volume.as_ref() == Some(&volume.volume.name()))
    };
    let more = member.reattached().filter(needs_attaching).count();
    if attached.len() + more <= limit {
        return None;
    }

    Some(format!(
        "volume limit of {name} reached ({} of {limit} attached)",
        attached.len()
    ))
}

/// A note that the scheduler chooses the node.
pub(super) fn scheduler_note(candidates: &[&Node], member: &PodName) -> Text {
    let names: Vec<String> = candidates
        .iter()
        .map(|node| node.meta.name.clone())
        .collect();
    text!(
        "the scheduler chooses the node: {} could run {member}",
        few(&names)
    )
}
