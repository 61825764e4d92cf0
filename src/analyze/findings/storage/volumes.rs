//! Findings about the PVs of a StatefulSet, and about the nodes that they are pinned to.

use itertools::Itertools;

use super::retained::{self, has_unfinished_run, retained_member, size_clause};
use super::{host_label, older_data};
use crate::analyze::facts::context::{ClaimContext, DatabaseContext, SetContext};
use crate::analyze::facts::reach::{self, NodeAccess, Reach};
use crate::analyze::findings::workload::nodes;
use crate::analyze::names;
use crate::model::{
    Change, Claim, Code, Command, Finding, Node, Request, Resource, Severity, Subject, Verb,
    Volume, VolumeSource,
};
use crate::phrase;

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    if !context.index.has_read(Resource::Volumes) {
        return;
    }
    for pvc in context.ordinals.iter().flat_map(|ordinal| &ordinal.claims) {
        // The finding about the PVC names this PV.
        if older_data::awaited_volume(context, pvc).is_some() {
            continue;
        }
        report_released(context, pvc, findings);
        let Some(claim) = pvc
            .claim
            .filter(|claim| claim.phase != "Lost" && !pvc.volume.is_some_and(Volume::is_fenced))
        else {
            continue;
        };
        match (pvc.named_volume, &claim.volume) {
            (Some(volume), _) => check_volume(context, pvc, claim, volume, findings),
            (None, Some(name)) => findings.push(
                Finding::new(
                    Severity::Critical,
                    Code::VolumeMissing,
                    Subject::Volume(name.clone()),
                    "does not exist",
                )
                .qualifier(pvc.name.as_str())
                .why(
                    "the PVC is bound to it: its data is lost or unavailable, and no new pod can \
                     mount it",
                ),
            ),
            (None, None) => {}
        }
    }
    retained::find(context, findings);
}

fn check_volume(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    claim: &Claim,
    volume: &Volume,
    findings: &mut Vec<Finding>,
) {
    if let Some(other) = other_claim(claim, volume) {
        findings.push(
            volume_finding(
                Severity::Critical,
                Code::VolumeOfAnotherClaim,
                pvc,
                volume,
                format!("belongs to {other}"),
            )
            .why("no new pod can mount it through this PVC"),
        );
    } else if volume.phase == "Failed" {
        let message = (!volume.message.is_empty()).then_some(&volume.message);
        findings.push(
            volume_finding(
                Severity::Critical,
                Code::VolumeFailed,
                pvc,
                volume,
                "has failed",
            )
            .optional_evidence(message)
            .next(Command::read(Verb::Describe, "pv {}", &[&volume.meta.name])),
        );
    } else if volume.phase == "Released" {
        findings.push(
            volume_finding(
                Severity::Critical,
                Code::VolumeReleased,
                pvc,
                volume,
                "is Released",
            )
            .why("its PVC counts as deleted: no new pod can mount the volume"),
        );
    }
    if volume.belongs_to(claim) {
        findings.extend(check_terminating(context, pvc, volume));
        findings.extend(check_node_access(context, pvc, volume));
        findings.extend(check_run_taint(context, pvc, volume));
    }
}

/// A PV in use outlasts its deletion only as long as it is bound to its PVC.
fn check_terminating(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
) -> Option<Finding> {
    volume.meta.deleting?;
    let code = Code::VolumeTerminating;
    let finding = volume_finding(Severity::Warning, code, pvc, volume, "is terminating").why(
        "it ends with its PVC, so no command that replaces that PVC can run; docs/findings.md \
         shows how to create the PV again",
    );
    Some(if volume.reclaim_policy == "Retain" {
        finding
    } else {
        finding.option(
            "first keep its data",
            context.change(Change::RetainVolume(volume.name())),
        )
    })
}

/// Reports a volume whose node a run blocks with a taint. That takes seconds, unless the run was
/// interrupted.
fn check_run_taint(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
) -> Option<Finding> {
    let finding = |predicate| {
        volume_finding(
            Severity::Warning,
            Code::VolumeNodeTainted,
            pvc,
            volume,
            predicate,
        )
    };
    let (node, run) = context
        .index
        .nodes
        .candidates(volume)
        .find_map(|node| Some((&node.meta.name, reach::blocking_run(node)?)))?;
    Some(
        finding(format!("is pinned to {node}, which is blocked by {run}"))
            .why("a pod that stops there cannot start again until that run has ended")
            // The run may belong to any namespace.
            .option(
                "find the database of that run, and wait for it, or resume it",
                Command::read(Verb::Status, "-A --probe", &[]),
            ),
    )
}

fn volume_finding(
    severity: Severity,
    code: Code,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
    predicate: impl Into<String>,
) -> Finding {
    Finding::new(severity, code, volume, predicate).qualifier(pvc.name.as_str())
}

/// The PVC that the PV belongs to, if it is another one. A reference without a uid is only a
/// reservation, and a hand-written dump has no uids.
fn other_claim(claim: &Claim, volume: &Volume) -> Option<String> {
    let reference = volume.claim.as_ref()?;
    if reference.name != claim.name() || reference.namespace != claim.meta.namespace {
        return Some(format!(
            "pvc/{} in namespace {}",
            reference.name, reference.namespace
        ));
    }
    let known = !reference.uid.is_empty() && !claim.meta.uid.is_empty();
    (known && reference.uid != claim.meta.uid).then(|| "an earlier PVC of the same name".to_owned())
}

/// Finds PVs of earlier PVCs of this name: they may have the ordinal's old data.
fn report_released(context: &SetContext<'_>, pvc: &ClaimContext<'_>, findings: &mut Vec<Finding>) {
    let current = pvc.claim.and_then(|claim| claim.volume.as_ref());
    for volume in context
        .index
        .volumes_of(context.namespace(), pvc.name.as_str())
    {
        if !volume.is_unused()
            || current == Some(&volume.name())
            || retained_member(context, volume).is_some()
        {
            continue;
        }
        // A run parks a PV at a keeper on its way to a member, and has its own finding.
        if volume.keeper.is_some() && has_unfinished_run(context) {
            continue;
        }
        let size = size_clause(volume);
        let state = if volume.keeper.is_some() {
            "unused"
        } else {
            "Released"
        };
        let predicate = format!("is {state}{size}");
        let evidence = "it has the data of an earlier PVC of that name";
        let bound = pvc.claim.filter(|claim| claim.phase == "Bound");
        let replaced = bound.and_then(|claim| claim.meta.created);
        let is_accepted = replaced.is_some_and(|time| older_data::is_accepted(context, time));
        // A member that starts empty resyncs from the others; a single member cannot.
        let (severity, why) = if bound.is_none() {
            (Severity::Warning, "it may have the data of this ordinal")
        } else if context.workload.replicas > 1 || is_accepted {
            (Severity::Note, "it is kept until it is deleted manually")
        } else {
            (
                Severity::Warning,
                "there is no other member: missing data may be there",
            )
        };
        let mut finding = volume_finding(severity, Code::VolumeReleased, pvc, volume, predicate)
            .evidence(evidence)
            .why(why);
        // A fenced volume has the data of a former primary.
        if let Some(replaced) = replaced
            && severity == Severity::Warning
            && !volume.is_fenced()
        {
            let pod = context.workload.pod_name(context.workload.first_ordinal);
            let adoption = older_data::adopt(context, &pod, VolumeSource::Volume(volume.name()));
            finding = older_data::with_choices(context, finding, adoption, replaced);
        }
        findings.push(finding);
    }
}

fn check_node_access(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
) -> Option<Finding> {
    let (severity, code, what, nodes) = match context.index.node_access(volume) {
        NodeAccess::Available => return None,
        NodeAccess::Gone => {
            let first = volume
                .node_terms
                .iter()
                .flat_map(|term| term.labels.iter().chain(&term.fields))
                .next();
            let affinity = reach::describe_affinity(volume);
            let missing = if first.is_some_and(|requirement| reach::is_node_key(&requirement.key)) {
                "which does not exist"
            } else {
                "and there is no such node"
            };
            let predicate = format!("is pinned to {affinity}, {missing}");
            let gone = volume_finding(
                Severity::Critical,
                Code::VolumeNodeGone,
                pvc,
                volume,
                predicate,
            )
            .why("its pod cannot run on any node; the data is on that machine or disk");
            let gone = retained::with_last_copy(context, pvc, volume, gone);
            return host_label::check(context, pvc, volume).or(Some(gone));
        }
        NodeAccess::NotReady(nodes) => (
            Severity::Critical,
            Code::VolumeNodeNotReady,
            nodes::down_since(context, &nodes),
            nodes,
        ),
        NodeAccess::Cordoned(nodes) => (
            Severity::Warning,
            Code::VolumeNodeCordoned,
            "is cordoned".to_owned(),
            nodes,
        ),
    };
    let is_specific =
        |key: &&str| code == Code::VolumeNodeCordoned && !key.starts_with("node.kubernetes.io/");
    let taints: Vec<&str> = nodes
        .iter()
        .take(1)
        .flat_map(|node| &node.taints)
        .map(|taint| taint.key.as_str())
        .filter(is_specific)
        .collect();
    let taints = (!taints.is_empty()).then(|| format!("taint {}", phrase::few(&taints)));
    let predicate = format!(
        "is pinned to {}, which {}",
        node_names(&nodes),
        phrase::agree(nodes.len(), &what)
    );
    let finding = volume_finding(severity, code, pvc, volume, predicate).optional_evidence(taints);
    let first = nodes.first().map_or_default(|node| node.meta.name.as_str());
    Some(if code == Code::VolumeNodeCordoned {
        let mut ordinals = context.ordinals.iter();
        let user = ordinals.find(|one| one.claims.iter().any(|own| own.name == pvc.name))?;
        finding
            .why("a pod that stops there cannot start again until the node is uncordoned")
            .option(
                "find out why",
                Command::read(Verb::Describe, "node {}", &[&first]),
            )
            .option(
                "if the work on the node is done, uncordon it",
                context.change(Change::Uncordon(first.into())),
            )
            .option(
                format!(
                    "if it is being removed or is faulty, move {} with its data",
                    user.name
                ),
                context.plugin(Request::Migrate(user.name.clone())),
            )
    } else {
        finding
            .why("its pod cannot run on another node")
            .next(Command::read(Verb::Describe, "node {}", &[&first]))
    })
}

fn node_names(nodes: &[&Node]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| node.meta.name.clone()).collect();
    names::list(&names)
}

/// Reports that all volumes are in one zone although others have nodes.
pub(crate) fn find_single_zone(database: &DatabaseContext<'_>, findings: &mut Vec<Finding>) {
    let (context, Some((zone, ordinals))) = (database.first(), only_zone(database)) else {
        return;
    };
    let others = context
        .index
        .usable_zones()
        .iter()
        .filter(|other| **other != zone);
    let others: Vec<String> = others.map(|zone| (*zone).to_owned()).collect();
    if ordinals < 2 || others.is_empty() {
        return;
    }
    let predicate = format!(
        "has all volumes in zone {zone}, although {}",
        describe_other_zones(&others)
    );
    findings.push(
        Finding::new(
            Severity::Warning,
            Code::VolumesInOneZone,
            context.workload.database_subject(),
            predicate,
        )
        .why("if that zone fails, every copy of the data is unavailable"),
    );
}

fn describe_other_zones(zones: &[String]) -> String {
    if zones.len() == 1 {
        format!("zone {} has nodes, too", zones[0])
    } else {
        format!("zones {} have nodes, too", phrase::list(zones))
    }
}

/// The zone that all volumes of the ordinals in range are pinned to, if it is one, and the number
/// of these ordinals.
pub(crate) fn only_zone<'a>(database: &DatabaseContext<'a>) -> Option<(&'a str, usize)> {
    let ordinals = || {
        database
            .ordinals()
            .filter(|ordinal| ordinal.wanted && !ordinal.claims.is_empty())
    };
    let zone_of = |pvc: &ClaimContext<'a>| match pvc.reach {
        Reach::Node(name) => database.first().index.node(name)?.zone(),
        Reach::Zone(zone) => Some(zone),
        Reach::SomeNodes | Reach::Anywhere | Reach::Unpinned | Reach::Unknown => None,
    };
    let zone = ordinals()
        .flat_map(|ordinal| &ordinal.claims)
        .map(zone_of)
        .all_equal_value()
        .ok()??;
    Some((zone, ordinals().count()))
}
