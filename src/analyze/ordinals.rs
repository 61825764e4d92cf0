//! Ordinals without a pod, and orphaned PVCs.

use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding, unique};
use super::names;
use super::node_access;
use super::report::{OrphanedClaim, PodState};
use super::rows;
use super::writes::{POD_NAME_LABEL, is_for_writes};
use crate::model::{Autoscaler, Code, Event, Finding, Member, NodeName, Pod, PodManagement, Role, Severity, Topology};
use crate::phrase;

/// Reports ordinals without a pod, and pods of another owner that have an ordinal's name.
pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    let none_exists = context.ordinals.iter().all(|ordinal| ordinal.pod.or(ordinal.foreign).is_none());
    let mut waits_for: Option<&OrdinalContext<'_>> = None;
    for ordinal in context.desired_ordinals() {
        if let Some(foreign) = ordinal.foreign {
            findings.add(not_owned_finding(context, ordinal, foreign));
        } else if ordinal.state == PodState::Missing && context.workload.meta.deleting.is_none() {
            findings.add(missing_pod_finding(context, ordinal, waits_for, none_exists));
        }
        if waits_for.is_none() && !ordinal.is_ready() {
            waits_for = Some(ordinal);
        }
    }
}

fn not_owned_finding(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>, foreign: &Pod) -> RawFinding {
    let name = ordinal.name.as_str();
    let finding =
        |severity, predicate: String| RawFinding::new(severity, Code::PodNotOwned, Kind::Pod, name, predicate);
    let is_missing = |(key, value): &(&String, &String)| foreign.meta.labels.get(*key) != Some(*value);
    let missing: Vec<_> = context.workload.selector.labels.iter().filter(is_missing).collect();
    match foreign.meta.controller() {
        None if context.workload.meta.deleting.is_some() => {
            finding(Severity::Warning, "is orphaned: its StatefulSet is being deleted".to_owned())
                .why("it keeps running; a new StatefulSet with the same name and selector adopts it")
        }
        None if !missing.is_empty() && foreign.revision().is_some() => {
            let labels: Vec<String> =
                missing.iter().map(|(key, value)| phrase::command("{}={}", &[key, value])).collect();
            let label = context.command(&format!("label pod {{}} {} --overwrite", labels.join(" ")), &[&name]);
            finding(Severity::Critical, format!("lacks the label {} of its StatefulSet", phrase::list(&labels)))
                .why("do not delete it: it may be the running database; the StatefulSet neither counts nor replaces it")
                .option("restore the label, and the StatefulSet adopts the pod; Services that select the present value lose it", label)
        }
        owner => {
            let owner_note = owner.map_or_else(String::new, |owner| format!(" but by {} {}", owner.kind, owner.name));
            finding(Severity::Critical, format!("is not controlled by this StatefulSet{owner_note}"))
                .why("the StatefulSet cannot create its own pod while a pod of this name exists")
                .next(context.command("get pod {} -o yaml", &[&name]))
        }
    }
}

fn missing_pod_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    lower: Option<&OrdinalContext<'_>>,
    none_exists: bool,
) -> RawFinding {
    let severity = if none_exists { Severity::Critical } else { Severity::Warning };
    let terminating = ordinal.claims.iter().find(|pvc| pvc.claim.is_some_and(|claim| claim.meta.deleting.is_some()));
    let ordered = context.workload.pod_management == PodManagement::OrderedReady;
    let behind =
        context.workload.status.observed_generation.is_some_and(|observed| observed < context.workload.generation);
    let reason = if let Some(event) = failed_create_event(context, ordinal) {
        let (_, error) = event.message.split_once("error: ").unwrap_or(("", &event.message));
        format!(": {}", phrase::clause(error))
    } else if let Some(blocking_pvc) = terminating {
        format!(": it is created after pvc/{}, which is terminating, is deleted", blocking_pvc.name)
    } else if let Some(lower) = lower.filter(|lower| ordered && lower.foreign.is_some()) {
        format!(": OrderedReady waits for {}", lower.name)
    } else if let Some(lower) = lower.filter(|_| ordered) {
        format!(": OrderedReady waits for {}, which is not ready", lower.name)
    } else if behind {
        ": the controller has not observed the latest change of the StatefulSet".to_owned()
    } else {
        String::new()
    };
    RawFinding::new(severity, Code::PodMissing, Kind::Pod, ordinal.name.as_str(), format!("does not exist{reason}"))
        .why(if none_exists { "no pod of the StatefulSet is running" } else { "" })
        .next(context.command("describe statefulset {}", &[&context.workload.meta.name]))
}

/// The newest event that reports a failure to create this pod or one of its PVCs.
pub(super) fn failed_create_event<'a>(context: &SetContext<'a>, ordinal: &OrdinalContext<'a>) -> Option<&'a Event> {
    let about = |event: &&Event| {
        event.reason == "FailedCreate"
            && event
                .message
                .split([' ', '"', ','])
                .any(|word| word == ordinal.name.as_str() || ordinal.claims.iter().any(|pvc| word == pvc.name.as_str()))
    };
    context.index.events("StatefulSet", &context.workload.meta).filter(about).max_by_key(|event| event.last_seen)
}

/// Lists orphaned PVCs: those of ordinals outside the range. PVCs that a pod of another StatefulSet uses only have
/// similar names.
pub(super) fn orphaned_claims(context: &SetContext<'_>) -> Vec<OrphanedClaim> {
    let set = &context.workload.meta.name;
    let range = context.workload.ordinals();
    let mut found = Vec::new();
    for template in &context.workload.claim_templates {
        let stem = format!("{}-{set}", template.name);
        for (ordinal, claim) in context.index.claims_with_stem(context.namespace(), &stem) {
            let users = context.index.users(context.namespace(), &claim.meta.name);
            let used_by_other_set = users.iter().any(|pod| {
                pod.meta.controller().is_some_and(|owner| owner.kind == "StatefulSet" && owner.name != *set)
            });
            if range.contains(ordinal) || used_by_other_set {
                continue;
            }
            let volume = claim.volume.as_ref().and_then(|volume| context.index.volume(volume.as_str()));
            let usage = context.index.usage(context.namespace(), &claim.meta.name, "");
            let pvc = ClaimContext { template: Some(template), name: claim.name(), claim: Some(claim), volume, usage };
            let node = volume.and_then(|volume| node_access::pinned_node(context.index, volume)).map(NodeName::from);
            let used_by = users.first().map(|pod| pod.name());
            found.push(OrphanedClaim { ordinal: *ordinal, claim: rows::claim(context, &pvc), node, used_by });
        }
    }
    found.sort_by(|a, b| (a.ordinal, &a.claim.name).cmp(&(b.ordinal, &b.claim.name)));
    found
}

/// Reports orphaned PVCs, except those whose pods are still being removed.
pub(super) fn find_orphaned(
    context: &SetContext<'_>,
    topology: &Topology,
    orphaned_claims: &[OrphanedClaim],
    findings: &mut Findings,
) {
    let orphaned: Vec<&OrphanedClaim> = orphaned_claims
        .iter()
        .filter(|orphaned| orphaned.used_by.is_none() && orphaned.claim.phase != "Terminating")
        .filter(|orphaned| context.ordinal_of(&context.workload.pod_name(orphaned.ordinal)).is_none())
        .collect();
    let [first, ..] = orphaned.as_slice() else { return };
    let names: Vec<String> = orphaned.iter().map(|orphaned| orphaned.claim.name.to_string()).collect();
    let shown: Vec<String> = orphaned.iter().map(|orphaned| describe_orphan(orphaned)).collect();
    let listed = if shown.len() <= 3 { phrase::list(&shown) } else { names::list(&names) };
    let noun = if orphaned.len() == 1 { "pvc/" } else { "PVCs " };
    let is = if orphaned.len() == 1 { "is" } else { "are" };
    let has_own_primary =
        (context.workload.replicas > 0 || !topology.members.is_empty()) && topology.upstream.is_none();
    let primary = orphaned.iter().find(|orphaned| has_own_primary && may_be_primary(context, topology, orphaned));
    let idle = context.workload.replicas == 0 && primary.is_none();
    let removable =
        !idle && primary.is_none() && orphaned.iter().all(|orphaned| is_removable(context, topology, orphaned));
    let reaches =
        |scaler: &&Autoscaler| orphaned.iter().all(|one| i64::from(one.ordinal) < i64::from(scaler.max_replicas));
    let is_expected = idle || primary.is_none() && context.index.autoscalers(context.workload).iter().any(reaches);
    let old = if orphaned.len() == 1 { "this old data" } else { "their old data" };
    let why = if idle {
        format!("the StatefulSet is scaled to 0; scaling up reuses {old}")
    } else if let Some(primary) = primary {
        format!(
            "{} may have been the primary, with the newest data: do not delete its PVCs",
            context.workload.pod_name(primary.ordinal)
        )
    } else {
        let pods: Vec<String> =
            orphaned.iter().map(|orphaned| context.workload.pod_name(orphaned.ordinal).to_string()).collect();
        format!("{} would start with {old} after a scale-up", names::list(&unique(pods.iter())))
    };
    let finding = Finding::new(
        if is_expected { Severity::Note } else { Severity::Warning },
        Code::ClaimsOrphaned,
        &Kind::Claim.subject(&first.claim.name),
        format!("{noun}{listed} {is} orphaned: {}", describe_range(context)),
    );
    findings.add(if removable {
        // A removed member may have been the primary, and have writes that no other one has received.
        let action = format!("only if this data is not needed, delete {}", describe_deletion(&orphaned));
        finding.why(why).option(action, phrase::delete_claims(&names, context.namespace()))
    } else {
        finding.why(why)
    });
}

fn has_only_replicas(context: &SetContext<'_>, topology: &Topology) -> bool {
    let is_replica = |member: &Member| member.role.value() == Some(&Role::Replica);
    topology.primaries().next().is_none()
        && context.desired_ordinals().all(|ordinal| topology.member(&ordinal.name).is_some_and(is_replica))
}

/// Whether the primary may have been scaled away: all members are replicas, or a Service for writes still selects its pod.
fn may_be_primary(context: &SetContext<'_>, topology: &Topology, orphaned: &OrphanedClaim) -> bool {
    let mut labels = context.workload.template.labels.clone();
    labels.insert(POD_NAME_LABEL.to_owned(), context.workload.pod_name(orphaned.ordinal).0);
    let services = context.index.services_selecting(context.namespace(), &labels);
    has_only_replicas(context, topology)
        || services.iter().any(|service| is_for_writes(service) && service.selector.contains_key(POD_NAME_LABEL))
}

fn describe_range(context: &SetContext<'_>) -> String {
    let ordinals = context.workload.ordinals();
    match ordinals.end.checked_sub(1) {
        Some(last) if last > ordinals.start => format!("the StatefulSet has ordinals {}-{last}", ordinals.start),
        Some(last) if last == ordinals.start => format!("the StatefulSet has only ordinal {last}"),
        _ => "the StatefulSet has no ordinals".to_owned(),
    }
}

fn describe_orphan(orphaned: &OrphanedClaim) -> String {
    let size = orphaned.claim.size_bytes.map(phrase::bytes);
    let facts: Vec<String> = size.into_iter().chain(orphaned.node.as_ref().map(ToString::to_string)).collect();
    if facts.is_empty() {
        orphaned.claim.name.to_string()
    } else {
        format!("{} ({})", orphaned.claim.name, facts.join(", "))
    }
}

/// Whether to suggest deleting an orphaned PVC: only where all members have the same data and a replica is known to
/// receive it. A shard of a partitioned database may exist nowhere else.
fn is_removable(context: &SetContext<'_>, topology: &Topology, orphaned: &OrphanedClaim) -> bool {
    let claim = context.index.claim(context.namespace(), orphaned.claim.name.as_str());
    let made_by_set = claim.is_some_and(|claim| {
        !context.workload.selector.is_empty() && context.workload.selector.matches(&claim.meta.labels)
    });
    let one_primary = topology.primaries().count() == 1;
    let copies = topology.members.iter().any(|member| {
        member.role.value() == Some(&Role::Replica)
            && member.receiving.as_ref().is_some_and(|receiving| receiving.value() == Some(&true))
    });
    let in_use = context.ordinals.iter().flat_map(|ordinal| &ordinal.claims).filter_map(|pvc| pvc.claim);
    let may_be_original = claim.is_some_and(|claim| claim.predates(in_use));
    !may_be_original
        // The undo of a run may need the PVC.
        && !context.has_run()
        && made_by_set
        && one_primary
        && copies
        && context.desired_ordinals().all(OrdinalContext::is_ready)
}

fn describe_deletion(orphaned: &[&OrphanedClaim]) -> String {
    let with_volume = orphaned.iter().all(|orphaned| orphaned.claim.reclaim_policy.as_deref() == Some("Delete"));
    let kept = orphaned.iter().all(|orphaned| orphaned.claim.reclaim_policy.as_deref() == Some("Retain"));
    let (it, its) = if orphaned.len() == 1 { ("the PVC", "its volume") } else { ("the PVCs", "their volumes") };
    if with_volume {
        format!("{it} and the data on {its} permanently")
    } else if kept {
        format!("{it} and keeps {its} (reclaim policy Retain)")
    } else {
        format!("{it} and possibly the data on {its}")
    }
}
