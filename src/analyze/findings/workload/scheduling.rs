//! Why a pod fits on no node, and which change would help. The scheduler counts reasons over all
//! nodes, also those that cannot use the pod's volumes.

use itertools::Itertools;

use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::scheduling::{self, Conflict};
use crate::analyze::facts::{Reach, reach, revisions};
use crate::conversion::marks::is_fence_taint;
use crate::model::{
    Change, Code, Finding, Form, Node, Remedy, Request, Resource, Severity, Variant, Verb,
};
use crate::phrase::{self, few};

/// The work grows with the square of the nodes; beyond this number, the scheduler's sentence is
/// shown.
const MAX_NODES: usize = 200;

/// How many groups of nodes are listed.
const MAX_REASONS: usize = 3;

/// `None` if the objects do not explain it. `reported` is the scheduler's sentence, the only source
/// for the free room.
pub(super) fn explain(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    reported: &str,
) -> Option<Finding> {
    let (index, set) = (context.index, context.workload);
    if let Some(node) = &set.template.scheduling.node_name {
        return explain_node_name(context, ordinal, node);
    }
    let is_known = index.has_read(Resource::Nodes)
        && index.has_read(Resource::Volumes)
        && index.has_read(Resource::Claims);
    if ordinal.pod?.node.is_some() || !is_known || revisions::is_outdated(context, ordinal) {
        return None;
    }
    let volumes = || {
        ordinal
            .claims
            .iter()
            .filter_map(|pvc| pvc.volume)
            .filter(|volume| !volume.node_terms.is_empty())
    };
    let usable = index
        .nodes()
        .filter(|node| volumes().all(|volume| volume.is_accessible_from(node)))
        .collect_vec();
    let places = volumes()
        .map(reach::describe_affinity)
        .unique()
        .collect_vec();
    if usable.is_empty() && places.len() > 1 {
        let finding = cause(ordinal, "has volumes that no node can use together")
            .evidence(phrase::list(&places));
        return Some(finding.option(
            "create one of them again, with volumeBindingMode WaitForFirstConsumer; save its data \
             first",
            None,
        ));
    }
    (usable.len() <= MAX_NODES).then_some(())?;
    let mounted = ordinal
        .claims
        .iter()
        .filter_map(|pvc| pvc.volume)
        .collect_vec();
    let judged = usable.iter().map(|node| {
        (
            *node,
            scheduling::conflicts(index.snapshot(), set, &mounted, node, &[&ordinal.name]),
        )
    });
    let judged = judged
        .sorted_by_key(|(_, conflicts)| effort(conflicts))
        .collect_vec();
    let reason = |(node, conflicts): &(&Node, Vec<Conflict<'_>>)| {
        let why = if conflicts.is_empty() {
            lack_of_room(context, reported)?
        } else {
            conflicts.iter().join(", ")
        };
        Some((why, node.meta.name.clone()))
    };
    let reasons: Vec<_> = judged.iter().map(reason).collect::<Option<_>>()?;
    let nodes_with = |why: &String| {
        few(&reasons
            .iter()
            .filter(|one| one.0 == *why)
            .map(|one| &one.1)
            .collect_vec())
    };
    let groups = reasons
        .iter()
        .map(|(why, _)| why)
        .unique()
        .take(MAX_REASONS)
        .map(|why| format!("{}: {why}", nodes_with(why)));
    let limit = places
        .iter()
        .map(|place| format!("volume pinned to {place}"));
    let finding = cause(ordinal, "fits on no node").evidence(limit.chain(groups).join("; "));
    let (nearest, conflicts) = judged.first()?;
    let is_shared = ordinal.pinned_to().is_some()
        && conflicts
            .iter()
            .any(|one| matches!(one, Conflict::AntiAffinity { .. }));
    let finding = finding.variant(is_shared.then_some(Variant::SharedVolumeNode));
    Some(
        remedies(context, ordinal, nearest, conflicts)
            .into_iter()
            .fold(finding, Finding::remedy),
    )
}

fn cause(ordinal: &OrdinalContext<'_>, predicate: &str) -> Finding {
    let finding = Finding::new(
        Severity::Warning,
        Code::PodPending,
        &ordinal.name,
        predicate,
    );
    Finding {
        form: Form::Cause {
            plural: predicate.to_owned(),
        },
        ..finding
    }
}

/// Orders nodes by what it takes to use them. Those of the control plane are not meant for
/// databases.
fn effort(conflicts: &[Conflict<'_>]) -> usize {
    let of_one = |conflict: &Conflict<'_>| match conflict {
        Conflict::Taint(taint) if taint.key.starts_with("node-role.kubernetes.io/") => 8,
        Conflict::AntiAffinity { .. }
        | Conflict::Spread(_)
        | Conflict::Deleting
        | Conflict::Pinned(_)
        | Conflict::NoDriver(_) => 4,
        // A selector says where the owner wants the pod.
        Conflict::NotSelected => 3,
        Conflict::Taint(_) | Conflict::TooSmall(_) | Conflict::VolumeLimit { .. } => 2,
        Conflict::NotReady | Conflict::Cordoned => 1,
    };
    conflicts.iter().map(of_one).sum()
}

/// `None` if the scheduler has another reason that is not computed here: either may be that of a
/// node.
fn lack_of_room(context: &SetContext<'_>, reported: &str) -> Option<String> {
    let others = [
        "volume count",
        "spread",
        "ports",
        "existing pods",
        "pod affinity",
        "persistent volumes",
        "free storage",
    ];
    let requests = context.workload.template.requests;
    let lacking = |resource: &str, amount: Option<String>| {
        let requested = amount.map_or_default(|amount| format!(" for its request of {amount}"));
        reported
            .contains(&format!("Insufficient {resource}"))
            .then(|| format!("too little free {resource}{requested}"))
    };
    let cpu = lacking(
        "cpu",
        requests.millicores.map(|amount| format!("{amount}m")),
    );
    let reasons = cpu
        .into_iter()
        .chain(lacking("memory", requests.memory_bytes.map(phrase::bytes)))
        .join(" or ");
    (!reasons.is_empty() && !others.iter().any(|other| reported.contains(other))).then_some(reasons)
}

/// What makes the nearest node fit, and then how to get another one.
fn remedies(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    node: &Node,
    conflicts: &[Conflict<'_>],
) -> Vec<Remedy> {
    let name = &node.meta.name;
    if node.taints.iter().any(|taint| is_fence_taint(&taint.key)) {
        let keep = format!("keep the taint on {name}, which fences a failed primary");
        let mut found = vec![Remedy::new(keep, None)];
        if ordinal.pinned_to().is_some() {
            found.push(Remedy::new(
                "keep its volume, and give it a new one on another node",
                context.plugin(Request::Rebuild(ordinal.name.clone())),
            ));
        }
        return found;
    }

    let describe = || crate::model::Command::read(Verb::Describe, "node {}", &[name]);
    let mend = |conflict: &Conflict<'_>| {
        Some(match conflict {
            Conflict::NotReady => Remedy::new(format!("bring {name} back"), describe()),
            Conflict::Cordoned => Remedy::new(
                format!("if the work on {name} is done, uncordon it"),
                context.change(Change::Uncordon(node.name())),
            ),
            Conflict::Taint(taint) => Remedy::new(
                format!(
                    "remove the taint {} from {name}, or tolerate it in the template",
                    taint.key
                ),
                describe(),
            ),
            Conflict::NotSelected => Remedy::new(
                format!(
                    "make the labels of {name} and the selector or affinity of the template agree"
                ),
                describe(),
            ),
            Conflict::TooSmall(resource) => Remedy::new(
                format!("request less {resource} in the template"),
                describe(),
            ),
            // Without the rule, copies would share a node.
            Conflict::VolumeLimit { .. } => Remedy::new(
                format!("move other pods with volumes off {name}"),
                describe(),
            ),
            Conflict::NoDriver(_) => {
                Remedy::new(format!("start the CSI driver on {name}"), describe())
            }
            Conflict::AntiAffinity { .. }
            | Conflict::Spread(_)
            | Conflict::Deleting
            | Conflict::Pinned(_) => {
                return None;
            }
        })
    };
    let mut found: Vec<Remedy> = conflicts
        .iter()
        .map(mend)
        .collect::<Option<_>>()
        .unwrap_or_default();
    let is_tainted = |conflict: &Conflict<'_>| matches!(conflict, Conflict::Taint(_));
    if ordinal.pinned_to().is_some() && !found.is_empty() && conflicts.iter().any(is_tainted) {
        found.push(Remedy::new(
            format!(
                "if {name} is being removed, move {} with its data",
                ordinal.name
            ),
            context.plugin(Request::Migrate(ordinal.name.clone())),
        ));
    }
    if conflicts.is_empty() {
        found.push(Remedy::new(
            format!("move other pods off {name}, or lower the requests in the template"),
            describe(),
        ));
    }
    let zone = ordinal.claims.iter().find_map(|pvc| {
        if let Reach::Zone(zone) = pvc.reach {
            Some(zone)
        } else {
            None
        }
    });
    let is_zone_taken = conflicts.iter().any(
        |one| matches!(one, Conflict::AntiAffinity { topology, .. } if topology.ends_with("/zone")),
    );
    match (ordinal.pinned_to(), zone, is_zone_taken) {
        (None, Some(zone), false) => found.push(Remedy::new(
            format!("add a node that fits in zone {zone}"),
            None,
        )),
        (None, None, true) => {
            found.push(Remedy::new("add a node in a zone without a member", None));
        }
        (None, None, false) => found.push(Remedy::new("add a node that fits", None)),
        _ if found.is_empty() => found.extend([
            Remedy::new(
                "give it a new volume elsewhere",
                context.plugin(Request::Rebuild(ordinal.name.clone())),
            ),
            Remedy::new(
                "only if it has never run, delete its PVC and pod; the class needs \
                 volumeBindingMode WaitForFirstConsumer",
                None,
            ),
        ]),
        _ => {}
    }
    found
}

fn explain_node_name(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    node: &str,
) -> Option<Finding> {
    let unbound = ordinal
        .claims
        .iter()
        .filter_map(|pvc| pvc.claim)
        .filter(|claim| claim.phase == "Pending");
    let evidence = if context.index.has_read(Resource::Nodes) && context.index.node(node).is_none()
    {
        format!("node/{node} does not exist")
    } else {
        let class = unbound
            .filter_map(|claim| context.index.class(claim.class.as_ref()?))
            .find(|class| class.waits_for_consumer)?;
        format!(
            "StorageClass {} binds a volume only when the scheduler chooses a node",
            class.meta.name
        )
    };
    let finding = cause(ordinal, "skips the scheduler because of nodeName").evidence(evidence);
    Some(finding.option(
        "replace nodeName in the template with a nodeSelector, then delete the pod",
        None,
    ))
}
