//! Objects that could not be read, and the checks that are skipped without them.

use crate::analyze::facts::PodState;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::engines;
use crate::model::{Code, Finding, Gap, Node, Recognised, Resource, Severity, Subject, Variant};

/// One finding for each reason. Objects that were deliberately not requested are not reported.
pub(crate) fn find(context: &SetContext<'_>, recognised: &Recognised, findings: &mut Vec<Finding>) {
    let mut reasons: Vec<(&str, Vec<&str>, Vec<&str>)> = Vec::new();
    // These are read only to explain a problem, which may be that of another database.
    let has_problem = findings.iter().any(Finding::is_acute);
    let is_needed = |gap: &Gap| {
        has_problem || !matches!(gap.resource, Resource::Logs | Resource::NetworkPolicies)
    };
    for gap in context
        .index
        .gaps()
        .iter()
        .filter(|gap| gap.attempted && is_needed(gap))
    {
        let Some((noun, unchecked)) = consequence(context, recognised, gap) else {
            continue;
        };
        match reasons.iter_mut().find(|(why, ..)| *why == gap.why) {
            Some((_, nouns, unknown)) => {
                nouns.push(noun);
                unknown.push(unchecked);
            }
            None => reasons.push((&gap.why, vec![noun], vec![unchecked])),
        }
    }
    for (why, nouns, unchecked) in reasons {
        let gaps = || context.index.gaps().iter().filter(|gap| gap.why == why);
        // Few users get the permission for nodes/proxy, because it allows much more.
        let way_out = if gaps().all(|gap| gap.resource == Resource::Usage && gap.is_forbidden) {
            "; --no-usage does without it"
        } else {
            ""
        };
        let is_outside_namespace = gaps().all(Gap::needs_cluster_role);
        findings.push(
            Finding::sentence(
                Severity::Note,
                Code::NotRead,
                Subject::Unread(nouns.join(", ")),
                format!("{} unknown ({why}){way_out}", nouns.join(", ")),
            )
            .variant(is_outside_namespace.then_some(Variant::OutsideNamespace))
            .why(format!("not checked: {}", unchecked.join("; "))),
        );
    }
}

/// Whether the usage of a volume is unknown although its node is Ready.
fn is_usage_missing(context: &SetContext<'_>) -> bool {
    let is_reachable = |ordinal: &&OrdinalContext<'_>| {
        ordinal.pod.is_some() && ordinal.node.is_none_or(Node::is_ready)
    };
    context
        .ordinals
        .iter()
        .filter(is_reachable)
        .flat_map(|entry| &entry.claims)
        .any(|pvc| pvc.usage.is_none())
}

/// The objects and the checks that need them; `None` where this StatefulSet does not need them.
fn consequence(
    context: &SetContext<'_>,
    recognised: &Recognised,
    gap: &Gap,
) -> Option<(&'static str, &'static str)> {
    let has_claims = context
        .ordinals
        .iter()
        .any(|ordinal| !ordinal.claims.is_empty());
    match gap.resource {
        // CSINodes and the details of failed nodes only decide whether a migration is possible.
        // Deployments are other databases.
        Resource::StatefulSets
        | Resource::Deployments
        | Resource::CsiNodes
        | Resource::Heartbeats
        | Resource::StrandedPods => None,
        Resource::Attachments => {
            let is_pending = context
                .ordinals
                .iter()
                .any(|ordinal| matches!(ordinal.state, PodState::Pending(_)));
            (has_claims && is_pending).then_some((
                "VolumeAttachments",
                "volumes that are attached to another node",
            ))
        }
        Resource::Logs => Some(("logs", "why containers fail")),
        Resource::NetworkPolicies => Some(("NetworkPolicies", "blocked connections")),
        Resource::Time => Some(("time", "ages, which end at the newest time in the objects")),
        Resource::Pods => Some(("pods", "the state of the members, and most other checks")),
        Resource::Claims => has_claims.then_some(("PVCs", "missing, pending and orphaned PVCs")),
        Resource::Volumes => has_claims.then_some((
            "PVs",
            "lost volumes, and the nodes that volumes are pinned to",
        )),
        Resource::Classes => has_claims.then_some(("StorageClasses", "volume expansion")),
        Resource::Nodes => Some((
            "nodes",
            "volumes on failed or cordoned nodes, members that share a node or zone",
        )),
        Resource::Pdbs => Some(("PDBs", "whether pods can be evicted")),
        Resource::Autoscalers => Some(("HPAs", "autoscaling of the replicas")),
        Resource::Services => Some((
            "Services",
            "the governing Service, and where writes are sent",
        )),
        Resource::Endpoints => (!context.workload.service.is_empty())
            .then_some(("EndpointSlices", "DNS names of pods")),
        Resource::Events => Some(("events", "why PVCs are pending and pods do not start")),
        Resource::Usage => {
            (has_claims && is_usage_missing(context)).then_some(("volume usage", "full volumes"))
        }
        Resource::Runs => (!context.index.has_read_runs(context.workload))
            .then_some(("journals", "interrupted changes")),
        Resource::Probes => engines::needs_probes(context.workload, recognised)
            .then_some(("roles", "primaries, lag, pods that are safe to stop")),
    }
}
