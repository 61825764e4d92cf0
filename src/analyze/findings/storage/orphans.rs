//! Orphaned PVCs: those of ordinals outside the range.

use itertools::Itertools;

use crate::analyze::facts::OrphanedClaim;
use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::{POD_NAME_LABEL, is_for_writes, names};
use crate::model::{
    Autoscaler, Change, ClaimName, Code, Finding, Known, Member, Role, Severity, Topology,
};
use crate::phrase;

/// Reports orphaned PVCs, except those whose pods are still being removed.
pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    orphaned_claims: &[OrphanedClaim],
    findings: &mut Vec<Finding>,
) {
    let orphaned: Vec<&OrphanedClaim> = orphaned_claims
        .iter()
        .filter(|orphaned| orphaned.used_by.is_none() && orphaned.claim.phase != "Terminating")
        .filter(|orphaned| {
            context
                .ordinal_of(&context.workload.pod_name(orphaned.ordinal))
                .is_none()
        })
        .collect();
    let [first, ..] = orphaned.as_slice() else {
        return;
    };
    let names: Vec<String> = orphaned
        .iter()
        .map(|orphaned| orphaned.claim.name.to_string())
        .collect();
    let shown: Vec<String> = orphaned
        .iter()
        .map(|orphaned| describe_orphan(orphaned))
        .collect();
    let listed = if shown.len() <= 3 {
        phrase::list(&shown)
    } else {
        names::list(&names)
    };
    let noun = if orphaned.len() == 1 { "pvc/" } else { "PVCs " };
    let is = if orphaned.len() == 1 { "is" } else { "are" };
    if orphaned.iter().all(|one| one.claim.is_unbound()) {
        let sentence = format!("{noun}{listed} {is} orphaned");
        let delete = Change::DeleteClaims(names.into_iter().map(ClaimName).collect());
        let finding = Finding::sentence(
            Severity::Note,
            Code::ClaimsOrphaned,
            &first.claim.name,
            sentence,
        )
        .evidence(describe_range(context))
        .why("a PVC that is still Pending has no data, but counts toward a quota");
        findings.push(finding.next(context.change(delete)));
        return;
    }
    let has_own_primary = (context.workload.replicas > 0 || !topology.members.is_empty())
        && topology.upstream.is_none();
    let primary = orphaned
        .iter()
        .find(|orphaned| has_own_primary && may_be_primary(database, context, topology, orphaned));
    let idle = context.workload.replicas == 0 && primary.is_none();
    let removable = !idle
        && primary.is_none()
        && orphaned
            .iter()
            .all(|orphaned| is_removable(context, topology, orphaned));
    let reaches = |scaler: &&Autoscaler| {
        orphaned
            .iter()
            .all(|one| i64::from(one.ordinal) < i64::from(scaler.max_replicas))
    };
    let lost = orphaned.iter().find(|one| one.claim.phase == "Lost");
    // Kubernetes keeps the PVC of a removed replica by default, and so does `scale-down`. But if
    // writes find no pod, the removed one may have had them.
    let is_routed = findings
        .iter()
        .all(|finding| finding.code != Code::WritesUnrouted);
    let is_expected = idle
        || primary.is_none()
            && lost.is_none()
            && is_routed
            && (topology.primaries().count() == 1 || is_complete_cluster(topology))
            && (topology.members.iter()).all(|one| one.receiving != Some(Known::Value(false)))
            && !orphaned.iter().any(|one| may_be_original(context, one))
        || primary.is_none()
            && context
                .index
                .autoscalers(context.workload)
                .iter()
                .any(reaches);
    let old = if orphaned.len() == 1 {
        "this old data"
    } else {
        "their old data"
    };
    let why = if let Some(lost) = lost.filter(|_| primary.is_none()) {
        format!(
            "pvc/{} is Lost: its PV was deleted, or belongs to another PVC, as after `adopt`",
            lost.claim.name
        )
    } else if idle {
        format!("the StatefulSet is scaled to 0; scaling up reuses {old}")
    } else if let Some(primary) = primary {
        format!(
            "{} may have been the primary, with the newest data: do not delete its PVCs",
            context.workload.pod_name(primary.ordinal)
        )
    } else {
        let pods = orphaned
            .iter()
            .map(|orphaned| context.workload.pod_name(orphaned.ordinal).0)
            .unique();
        format!(
            "after a scale-up, {} would start with what is on {}",
            names::list(&pods.collect_vec()),
            if orphaned.len() == 1 { "it" } else { "them" }
        )
    };
    let finding = Finding::sentence(
        if is_expected {
            Severity::Note
        } else {
            Severity::Warning
        },
        Code::ClaimsOrphaned,
        &first.claim.name,
        format!("{noun}{listed} {is} orphaned"),
    )
    .evidence(describe_range(context));
    findings.push(if removable {
        // A removed member may have been the primary, and have writes that no other one has
        // received.
        let action = format!(
            "only if this data is not needed, delete {}",
            describe_deletion(&orphaned)
        );
        finding.why(why).option(
            action,
            context.change(Change::DeleteClaims(
                names.into_iter().map(ClaimName).collect(),
            )),
        )
    } else {
        finding.why(why)
    });
}

/// Whether peers report that they miss no member and no data.
fn is_complete_cluster(topology: &Topology) -> bool {
    let misses_nobody = topology
        .members_without_pod
        .value()
        .is_some_and(Vec::is_empty);
    topology.is_peer_cluster()
        && misses_nobody
        && !topology.findings.iter().any(Finding::is_acute)
        && topology
            .members
            .iter()
            .all(|one| one.role.value().is_some())
}

/// A primary that is down may be in another StatefulSet of the database.
fn has_only_replicas(database: &DatabaseContext<'_>, topology: &Topology) -> bool {
    let is_replica = |member: &Member| member.role.value() == Some(&Role::Replica);
    topology.primaries().next().is_none()
        && database
            .ordinals()
            .filter(|ordinal| ordinal.wanted)
            .all(|ordinal| topology.member(&ordinal.name).is_some_and(is_replica))
}

/// Whether the primary may have been scaled away: all members are replicas, or a Service for writes
/// still selects its pod.
fn may_be_primary(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    orphaned: &OrphanedClaim,
) -> bool {
    let mut labels = context.workload.template.labels.clone();
    labels.insert(
        POD_NAME_LABEL.to_owned(),
        context.workload.pod_name(orphaned.ordinal).0,
    );
    let services = context
        .index
        .services_selecting(context.namespace(), &labels);
    has_only_replicas(database, topology)
        || services
            .iter()
            .any(|service| is_for_writes(service) && service.selector.contains_key(POD_NAME_LABEL))
}

fn describe_range(context: &SetContext<'_>) -> String {
    let ordinals = context.workload.ordinals();
    match ordinals.end.checked_sub(1) {
        Some(last) if last > ordinals.start => {
            format!("the StatefulSet has ordinals {}-{last}", ordinals.start)
        }
        Some(last) if last == ordinals.start => format!("the StatefulSet has only ordinal {last}"),
        _ => "the StatefulSet has no ordinals".to_owned(),
    }
}

fn describe_orphan(orphaned: &OrphanedClaim) -> String {
    let size = orphaned.claim.size_bytes.map(phrase::bytes);
    let facts: Vec<String> = size
        .into_iter()
        .chain(orphaned.node.as_ref().map(ToString::to_string))
        .collect();
    if facts.is_empty() {
        orphaned.claim.name.to_string()
    } else {
        format!("{} ({})", orphaned.claim.name, facts.join(", "))
    }
}

/// Whether an orphaned PVC is older than those of the members, which may have started empty.
fn may_be_original(context: &SetContext<'_>, orphaned: &OrphanedClaim) -> bool {
    let name = orphaned.claim.name.as_str();
    let members = context.ordinals.iter().flat_map(|ordinal| &ordinal.claims);
    let claim = context.index.claim(context.namespace(), name);
    claim.is_some_and(|claim| claim.predates(members.filter_map(|pvc| pvc.claim)))
}

/// Whether to suggest deleting an orphaned PVC: only where all members have the same data and a
/// replica is known to receive it. A shard of a partitioned database may exist nowhere else.
fn is_removable(context: &SetContext<'_>, topology: &Topology, orphaned: &OrphanedClaim) -> bool {
    let claim = context
        .index
        .claim(context.namespace(), orphaned.claim.name.as_str());
    let made_by_set = claim.is_some_and(|claim| {
        !context.workload.selector.is_empty()
            && context.workload.selector.matches(&claim.meta.labels)
    });
    let one_primary = topology.primaries().count() == 1;
    let copies = topology.members.iter().any(|member| {
        member.role.value() == Some(&Role::Replica)
            && member
                .receiving
                .as_ref()
                .is_some_and(|receiving| receiving.value() == Some(&true))
    });
    let undo_may_need_it = context.has_run();
    !may_be_original(context, orphaned)
        && !undo_may_need_it
        && made_by_set
        && one_primary
        && copies
        && context.desired_ordinals().all(OrdinalContext::is_ready)
}

fn describe_deletion(orphaned: &[&OrphanedClaim]) -> String {
    let with_volume = orphaned
        .iter()
        .all(|orphaned| orphaned.claim.reclaim_policy.as_deref() == Some("Delete"));
    let kept = orphaned
        .iter()
        .all(|orphaned| orphaned.claim.reclaim_policy.as_deref() == Some("Retain"));
    let (it, its) = if orphaned.len() == 1 {
        ("the PVC", "its volume")
    } else {
        ("the PVCs", "their volumes")
    };
    if with_volume {
        format!("{it} and the data on {its} permanently")
    } else if kept {
        format!("{it} and keeps {its} (reclaim policy Retain)")
    } else {
        format!("{it} and possibly the data on {its}")
    }
}
