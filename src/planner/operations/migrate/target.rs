//! The target node of a migration, and whether the member can leave its node.

use super::{Destination, MemberVolumes, fit};
use crate::model::{Node, NodeName, Objection, ObjectionKind, RELOCATION_TAINT, Rule};
use crate::phrase::{agree, kubectl, list, text};
use crate::planner::Situation;
use crate::planner::parts::placement;

/// Chooses the target: the node given with `--to`, or the best one for the placement of the
/// database. If nothing is copied, the scheduler chooses.
pub(super) fn choose<'a>(
    situation: &'a Situation<'a>,
    member: &MemberVolumes<'_>,
    requested_node: Option<&NodeName>,
) -> Result<Destination<'a>, Vec<Objection>> {
    member
        .require_attachments(situation)
        .map_err(|objection| vec![objection])?;

    let nodes = &situation.snapshot.nodes;
    let requested_node = requested_node.map(|name| find(situation, name));
    let requested_node = requested_node
        .transpose()
        .map_err(|missing| vec![missing])?;
    if member.reattaches_all() {
        return Ok(Destination::SchedulerChoice(requested_node));
    }
    if let Some(node) = requested_node.or(nodes
        .iter()
        .find(|node| member.stays && node.meta.uid == member.node.meta.uid))
    {
        return Ok(Destination::Node(node));
    }

    let eligible = fit::candidates(situation, member).into_iter();
    let present = placement::of(situation);
    eligible
        .min_by_key(|node| placement::rank(situation, &present, &member.row.pod, node))
        .map(Destination::Node)
        .ok_or_else(|| fit::rejected_nodes(situation, member))
}

/// The node of `--to`.
pub(super) fn find<'a>(situation: &Situation<'a>, name: &NodeName) -> Result<&'a Node, Objection> {
    situation.node(name).ok_or_else(|| {
        let names: Vec<NodeName> = situation.snapshot.nodes.iter().map(Node::name).collect();
        Rule::Target
            .permanent(format!("node/{name} does not exist"))
            .requirement("the target must be a node of this cluster")
            .fix(format!("the nodes are {}", list(&names)))
    })
}

/// Refuses a move after which the database would depend on one node. A member that is down has no
/// node to lose.
pub(super) fn check_placement(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    to: Destination<'_>,
) -> Option<Objection> {
    let nodes = match to {
        Destination::Node(node) => vec![node],
        Destination::SchedulerChoice(_) => fit::candidates(situation, member),
    };
    placement::check(&placement::of(situation), &member.row.pod, &nodes)
}

/// Reasons not to copy volumes to a node.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
) -> Vec<Objection> {
    if target.meta.uid == member.node.meta.uid && !member.stays {
        return vec![already_on_node(member)];
    }

    // The taint of a migration reserves a node only for some seconds. On the member's own node, the
    // taint belongs to this migration.
    let (reservations, taints): (Vec<_>, Vec<_>) = target
        .taints
        .iter()
        .cloned()
        .partition(|taint| taint.key.starts_with(RELOCATION_TAINT));
    let lasting = fit::rejection_reasons(
        situation,
        member,
        &Node {
            taints,
            ..target.clone()
        },
    );
    let is_reserved = !member.stays && !reservations.is_empty();
    let all = if is_reserved {
        fit::rejection_reasons(situation, member, target)
    } else {
        lasting.clone()
    };
    let objection = |why: &String| {
        let kind = if lasting.contains(why) {
            ObjectionKind::Permanent
        } else {
            ObjectionKind::Transient
        };
        Objection {
            kind,
            ..fit::unsuitable_nodes(&target.meta.name, why)
        }
    };
    all.iter().map(objection).collect()
}

/// Refuses the member's current node as the target.
pub(super) fn already_on_node(member: &MemberVolumes<'_>) -> Objection {
    let reason = format!("{} is already on {}", member.row.pod, member.node.meta.name);
    Rule::Target
        .permanent(reason)
        .requirement("the target must be another node")
}

/// Reasons why the member cannot leave its node.
pub(super) fn source_objections(member: &MemberVolumes<'_>) -> Vec<Objection> {
    let name = &member.node.meta.name;
    let mut objections = Vec::new();
    if !member.stays {
        for volume in member.copied() {
            if let Some(node) = &volume.pinned_to
                && node != name
            {
                let reason = format!("pv/{} is pinned to {node}", volume.volume.meta.name);
                let rule = format!("the PV must be on {name}, where {} runs", member.row.pod);
                objections.push(Rule::Volume.permanent(reason).requirement(rule));
            }
        }
    }

    if member.volumes.is_empty() && !member.row.claims.is_empty() {
        let reason = format!(
            "no PVC of {} comes from a volumeClaimTemplate",
            member.row.pod
        );
        objections.push(
            Rule::Unsupported
                .permanent(reason)
                .requirement("only such volumes can be migrated"),
        );
    } else if member.volumes.is_empty() {
        let reason = format!("{} has no PVC", member.row.pod);
        objections.push(
            Rule::Claim
                .permanent(reason)
                .requirement("there must be a volume to migrate")
                .fix(text!(
                    "use {} for pods without volumes",
                    kubectl("drain {}", &[&name])
                )),
        );
    }
    objections
}

/// Refuses to migrate volumes that are pinned to a node that is not ready.
pub(super) fn source_not_ready(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Objection {
    let name = &member.node.meta.name;
    let pinned: Vec<String> = member
        .copied()
        .filter(|volume| volume.pinned_to.is_some())
        .map(|volume| volume.volume.meta.name.clone())
        .collect();
    let pinned_note = if pinned.is_empty() {
        String::new()
    } else {
        format!(
            ", and {} {}",
            list(&pinned),
            agree(pinned.len(), "is pinned to it")
        )
    };
    let rule = "a volume can be copied only while its node runs, and only its kubelet can confirm \
                that a pod has stopped";
    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[&member.row.pod, situation.namespace()],
    );
    Rule::Node
        .transient(format!("node/{name} is NotReady{pinned_note}"))
        .requirement(rule)
        .fix(text!(
            "bring {name} back; if its disk is lost, give the member a new volume: {}",
            rebuild
        ))
}
