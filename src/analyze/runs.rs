//! Unfinished runs, and the temporary changes of abandoned runs.

use std::collections::{BTreeMap, BTreeSet};

use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use crate::model::{
    Claim, Code, FENCE_LABEL, HELPER_LABEL, PodManagement, PodName, RELOCATION_TAINT, RETAINED_LABEL, Resource,
    RunState, Severity, Taint, Topology, Volume, copy_claim_name, fence_taint, relocation_taint_value, retained_for,
};
use crate::phrase::kubectl;

const ABANDONED_COPY: &str = "is a copy from an abandoned migration";
const KEEP_GATE: &str =
    "delete the pods *-source and *-target, but keep *-gate: it fences the evicted primary until its `rebuild`";

pub(super) fn find(context: &SetContext<'_>, topology: &Topology, findings: &mut Findings) {
    let name = context.workload.meta.name.as_str();
    find_pods_behind_fence(context, findings);
    let Some(runs) = context.index.runs() else { return };
    let mut states = Vec::new();
    for run in runs.iter().filter(|run| run.workload == context.workload.meta.uid) {
        states.push(run.state);
        let unfinished = format!("has an unfinished run: {}", run.summary);
        let finding = |severity, code, predicate| RawFinding::new(severity, code, Kind::Set, name, predicate);
        let changes = if run.changes.is_empty() { "none".to_owned() } else { run.changes.join("; ") };
        let stopped = |verb: &str| {
            let (severity, blocked) = match member_kept_down(context) {
                Some(member) => (Severity::Critical, format!("{member} stays down until")),
                None => (Severity::Warning, "no other change can start before".to_owned()),
            };
            finding(severity, Code::UnfinishedRun, unfinished.clone())
                .why(format!("{blocked} `{verb}`; changes still in effect: {changes}"))
                .next(context.command("stateful {} {}", &[&verb, &name]))
        };
        findings.add(match run.state {
            RunState::Running => {
                finding(Severity::Note, Code::UnfinishedRun, format!("is being changed: {}", run.summary))
            }
            RunState::NeedsResume => stopped("resume"),
            RunState::NeedsUndo => stopped("undo"),
            RunState::NeedsOverride { command } => finding(Severity::Critical, Code::UnfinishedRun, unfinished.clone())
                .why("a PVC of the member was deleted meanwhile, and it has got a volume without its data")
                .option(
                    format!("restart it with its data, and retain that volume (`{command}` needs an override)"),
                    None,
                ),
            RunState::PrimaryEvicted => continue,
            RunState::Abandoned { .. } => {
                let repair = match topology.primaries().next() {
                    Some(primary) => context.command("stateful promote {} --to {}", &[&name, &primary.pod]),
                    None => context.command("stateful promote {}", &[&name]),
                };
                finding(Severity::Warning, Code::RunLeftover, format!("may have temporary settings: {}", run.summary))
                    .why("a member that restarts may get another role")
                    .next(repair)
            }
        });
    }
    // Taints and copies of an unfinished run are not reported: `resume` or `undo` removes them.
    if !states.iter().any(|state| state.blocks_changes()) {
        find_fences(context, topology, !states.contains(&RunState::Abandoned { needs_fence: false }), findings);
        let is_replaced = states.contains(&RunState::PrimaryEvicted)
            && topology.primaries().next().is_some()
            && context.ordinals.iter().any(|ordinal| !ordinal.is_running());
        find_copies(context, is_replaced, findings);
        find_stale_volumes(context, is_replaced, findings);
    }
}

/// A member that is not scheduled while a migration of its StatefulSet has tainted a node.
fn member_kept_down<'c>(context: &'c SetContext<'_>) -> Option<&'c PodName> {
    context.index.nodes().flat_map(|node| &node.taints).find(|taint| is_relocation_taint(context, taint))?;
    let is_down =
        |ordinal: &&OrdinalContext<'_>| ordinal.pod.is_none_or(|pod| pod.node.is_none() || pod.meta.deleting.is_some());
    context.desired_ordinals().find(is_down).map(|ordinal| &ordinal.name)
}

fn is_relocation_taint(context: &SetContext<'_>, taint: &Taint) -> bool {
    let meta = &context.workload.meta;
    taint.key.starts_with(RELOCATION_TAINT) && taint.value == relocation_taint_value(&meta.namespace, &meta.name)
}

/// With `OrderedReady`, no pod is recreated while a lower ordinal is fenced, and the fence stays until the new primary responds.
fn find_pods_behind_fence(context: &SetContext<'_>, findings: &mut Findings) {
    if context.workload.pod_management != PodManagement::OrderedReady || !context.index.has_read(Resource::Pods) {
        return;
    }
    let is_fenced = |ordinal: &&OrdinalContext<'_>| {
        let key = fence_taint(&context.workload.meta.namespace, &ordinal.name);
        context.index.nodes().flat_map(|node| &node.taints).any(|taint| taint.key == key)
    };
    for missing in
        context.desired_ordinals().filter(|one| one.pod.is_none() && one.foreign.is_none() && !is_fenced(one))
    {
        let mut blocking =
            context.ordinals.iter().filter(|one| one.ordinal < missing.ordinal && one.pod.is_some() && !one.is_ready());
        let Some(OrdinalContext { name: fenced, .. }) = blocking.find(is_fenced) else { return };
        let predicate = format!("is not recreated while {fenced} is fenced (OrderedReady)");
        let why = format!(
            "without the taint, {fenced} could start as a second primary: create the pod manually (docs/findings.md, run-leftover)"
        );
        findings.add(
            RawFinding::new(Severity::Critical, Code::RunLeftover, Kind::Pod, missing.name.as_str(), predicate)
                .why(why),
        );
    }
}

/// Failed primaries whose failover has ended before they rejoined.
fn find_fences(context: &SetContext<'_>, topology: &Topology, needs_fence: bool, findings: &mut Findings) {
    let responds = |pod: &PodName| topology.member(pod).is_some_and(|one| one.role.value().is_some());
    for (pod, (finding, removals)) in fences(context) {
        let (pod, remove) = (&pod, removals.join(" && "));
        let others_respond = context.ordinals.iter().all(|other| other.name == *pod || responds(&other.name));
        let risk = format!("without the fence, {pod} could start as a second primary");
        findings.add(match topology.primaries().next() {
            _ if context.ordinal_of(pod).is_none() => finding
                .why(format!("{pod} would start as a primary after a scale-up: delete its PVCs, then run `{remove}`")),
            Some(primary) if !responds(pod) => finding
                .why(risk)
                .next(context.command("stateful promote {} --to {}", &[&context.workload.meta.name, &primary.pod])),
            None if !others_respond => finding.why(risk),
            None if needs_fence => finding
                .why(format!(
                    "without the fence, {pod} could start as the primary with older data than the other members"
                ))
                .next(context.command("stateful promote {} --failover", &[&context.workload.meta.name])),
            Some(_) | None => finding.next(remove),
        });
    }
}

/// For each fenced member a finding, and the commands that remove the fence. A Node that has registered again has lost its taint.
fn fences(context: &SetContext<'_>) -> BTreeMap<PodName, (RawFinding, Vec<String>)> {
    let mut fences = BTreeMap::new();
    let mut add = |pod: PodName, kind, name: &str, effect: &str, removal| {
        let predicate = format!("{effect}: a failover has fenced {pod}");
        let finding = RawFinding::new(Severity::Warning, Code::RunLeftover, kind, name, predicate);
        fences.entry(pod).or_insert((finding, Vec::new())).1.push(removal);
    };
    for node in context.index.nodes() {
        for Taint { key, value, .. } in &node.taints {
            let (pod, node) = (PodName(value.clone()), &node.meta.name);
            if *key == fence_taint(&context.workload.meta.namespace, &pod)
                && context.workload.ordinal_of(value).is_some()
            {
                add(pod, Kind::Node, node, "accepts no pods", kubectl("taint nodes {} {}-", &[node, key]));
            }
        }
    }
    for ordinal in &context.ordinals {
        for volume in ordinal.claims.iter().filter_map(|pvc| pvc.volume).filter(|volume| volume.is_fenced()) {
            let (name, key) = (&volume.meta.name, FENCE_LABEL.0);
            add(
                ordinal.name.clone(),
                Kind::Volume,
                name,
                "can be used on no node",
                kubectl("label pv {} {}-", &[name, &key]),
            );
        }
    }
    fences
}

/// Copy pods, PVCs and taints of abandoned migrations. `is_replaced`: the member was the primary, and another one is now.
fn find_copies(context: &SetContext<'_>, is_replaced: bool, findings: &mut Findings) {
    let mut runs = BTreeSet::new();
    // A copy pod may be all that keeps a terminating PVC, and with it the member from starting empty.
    let is_kept = |pvc: &&ClaimContext<'_>| pvc.claim.is_none_or(|claim| claim.meta.deleting.is_none());
    for pvc in context.ordinals.iter().flat_map(|ordinal| &ordinal.claims).filter(is_kept) {
        let Some(copy) = context.index.claim(context.namespace(), &copy_claim_name(pvc.name.as_str())) else {
            continue;
        };
        let Some(run) = copy.meta.labels.get(HELPER_LABEL).filter(|run| runs.insert(*run)) else { continue };
        let finding =
            RawFinding::new(Severity::Warning, Code::RunLeftover, Kind::Claim, copy.meta.name.as_str(), ABANDONED_COPY)
                .why("the member cannot be migrated while the copy exists");
        findings.add(if is_replaced {
            finding.option(format!("delete this PVC; {KEEP_GATE}"), None)
        } else {
            finding.next(context.command("delete pods,pvc -l {}={}", &[&HELPER_LABEL, &run]))
        });
    }
    for node in context.index.nodes() {
        for taint in node.taints.iter().filter(|taint| is_relocation_taint(context, taint)) {
            let node = node.meta.name.as_str();
            let predicate = "accepts no pods: an abandoned migration has tainted it";
            let finding = RawFinding::new(Severity::Warning, Code::RunLeftover, Kind::Node, node, predicate);
            findings.add(if is_replaced {
                finding.why("without the taint, the evicted primary would start as a second one: re-clone it first")
            } else {
                // The findings of the two nodes of a run are merged, and have one command.
                let tainted = context.index.nodes().filter(|other| other.taints.contains(taint));
                let commands = tainted.map(|node| kubectl("taint nodes {} {}-", &[&node.meta.name, &taint.key]));
                finding.next(commands.collect::<Vec<_>>().join(" && "))
            });
        }
    }
}

/// New PVs of abandoned migrations that no PVC uses. The command releases and keeps them, until `migrate --finish`.
fn find_stale_volumes(context: &SetContext<'_>, is_replaced: bool, findings: &mut Findings) {
    for ordinal in &context.ordinals {
        // Skip unbound PVCs: such a PVC may be about to be bound to the copy.
        let is_bound = |claim: &Claim| claim.phase == "Bound" && claim.meta.deleting.is_none();
        for pvc in ordinal.claims.iter().filter(|pvc| pvc.claim.is_some_and(is_bound)) {
            let names = [pvc.name.to_string(), copy_claim_name(pvc.name.as_str())];
            let is_stale = |volume: &&Volume| volume.phase != "Bound" && volume.meta.labels.contains_key(HELPER_LABEL);
            let volumes = names.iter().flat_map(|name| context.index.volumes_of(context.namespace(), name));
            for volume in volumes.copied().filter(is_stale) {
                let name = volume.meta.name.as_str();
                let delete_reader =
                    context.command("delete pods -l {}={}", &[&HELPER_LABEL, &volume.meta.labels[HELPER_LABEL]]);
                let retained = retained_for(&context.workload.meta.namespace, &ordinal.name);
                let patch = serde_json::json!({
                    "metadata": {"labels": {HELPER_LABEL: null, RETAINED_LABEL: retained}},
                    "spec": {"claimRef": {"name": pvc.name, "uid": "released"}},
                });
                let release = kubectl(&format!("patch pv {{}} --type merge -p '{patch}'"), &[&name]);
                let (pods, command) = if is_replaced {
                    (KEEP_GATE, release)
                } else {
                    (
                        "it also deletes the helper pods, which may keep the member Pending",
                        format!("{release} && {delete_reader}"),
                    )
                };
                let finding = RawFinding::new(Severity::Warning, Code::RunLeftover, Kind::Volume, name, ABANDONED_COPY);
                let why = format!("a new pvc/{} could get its data, so the command releases the PV; {pods}", pvc.name);
                findings.add(finding.why(why).next(command));
            }
        }
    }
}
