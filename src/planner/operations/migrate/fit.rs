//! The nodes that could run a migrated member, with the volumes that are not copied.

use std::collections::BTreeMap;

use super::{MemberVolumes, target};
use crate::analyze::facts::scheduling::{Conflict, conflicts};
use crate::model::{Node, Objection, PodName, Rule, StorageClass, Volume};
use crate::phrase::{Text, few, kubectl, text};
use crate::planner::Situation;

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
        if can_use_new_node(situation, member)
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

/// Whether a node that an autoscaler adds could mount the volumes, and the member could return to
/// its own if none comes.
pub(super) fn can_use_new_node(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> bool {
    let of_own = conflicts_with(situation, member, member.node);
    let can_return = of_own.iter().all(|one| *one == Conflict::Cordoned);
    can_return && member.reattaches_all() && member.stays_on_network(situation)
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
    let found = conflicts_with(situation, member, node);
    let mut reasons: Vec<String> = found.iter().map(ToString::to_string).collect();
    for class in &situation.snapshot.classes {
        let mut copied = member.copied();
        if copied.any(|own| own.class.as_ref() == Some(&class.meta.name)) {
            reasons.extend(why_no_volume(situation, class, node));
        }
    }
    reasons
}

/// Why a StorageClass cannot create a volume for a node.
fn why_no_volume(situation: &Situation<'_>, class: &StorageClass, node: &Node) -> Option<String> {
    let name = &class.meta.name;
    if !class.allows(node) {
        return Some(format!(
            "outside the allowedTopologies of StorageClass {name}"
        ));
    }
    // A provisioner that no node lists is no CSI driver.
    let driver = &class.provisioner;
    let with_driver: Vec<&String> = (situation.snapshot.csi_nodes.iter())
        .filter(|one| {
            one.drivers
                .iter()
                .any(|installed| installed.name == *driver)
        })
        .map(|one| &one.meta.name)
        .collect();
    let lacks_driver = !with_driver.is_empty() && !with_driver.contains(&&node.meta.name);
    lacks_driver.then(|| format!("no CSI driver {driver} for StorageClass {name}"))
}

fn conflicts_with<'a>(
    situation: &Situation<'a>,
    member: &MemberVolumes<'_>,
    node: &'a Node,
) -> Vec<Conflict<'a>> {
    let is_copied = |volume: &&Volume| {
        let mut own = member.volumes.iter();
        own.any(|own| own.is_replaced && own.volume.meta.uid == volume.meta.uid)
    };
    let pod = &member.row.pod;
    let mut volumes = situation.mounted_volumes(pod);
    volumes.retain(|volume| !is_copied(volume));
    conflicts(
        situation.snapshot,
        situation.workload,
        &volumes,
        node,
        &[pod],
    )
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
