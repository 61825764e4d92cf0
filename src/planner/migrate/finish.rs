//! The cleanup after a migration: old volumes are deleted with their data, and the out-of-service taint is removed.

use jiff::Timestamp;

use super::MemberVolumes;
use crate::analyze::facts::PodState;
use crate::model::{
    Claim, Code, Node, NodeName, Objection, ObjectionKind, Overrides, PodName, Resource, RetainedData, Rule, Verdict,
    Volume,
};
use crate::phrase::{bytes, duration, kubectl};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, MemberIs, NodeIs, ObjectRef, Phase, Plan, RunId, Step, Timeout, Undo, VolumeIs,
    When,
};
use crate::planner::checks::has_rejoined;
use crate::planner::{Refusal, Situation};

/// Timeout for a provisioner to delete a volume.
const DELETE_VOLUME_TIMEOUT: Timeout = Timeout::seconds(300);

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(60);

/// How long a node must be ready before its taint is removed, in seconds. Its kubelet needs this time to stop its old pods.
const MIN_NODE_READY_SECONDS: i64 = 60;

/// Plans the deletion of the volumes that a member had before its migration, and the removal of the out-of-service taint that was added
/// for it.
///
/// # Errors
/// If any check refuses it, or if there is nothing to clean up.
pub fn finish(
    situation: &Situation<'_>,
    member: &PodName,
    overrides: &Overrides,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let refused =
        |objections| Refusal { operation: format!("{}, --finish of {member}", situation.display()), objections };
    if let Some(gap) = situation.snapshot.gap(Resource::Volumes) {
        let measured = format!("PVs are unknown ({})", gap.why);
        return Err(refused(vec![Rule::NotRead.unknown(measured)]));
    }
    let retained = situation.retained_volumes(member);
    let mut objections = Vec::new();
    let tainted = tainted_nodes(situation, member);
    if retained.is_empty() && tainted.is_empty() {
        objections.push(nothing_to_clean_up(situation, member));
    }
    objections.extend(tainted.iter().filter_map(|node| check_node_stable(situation, &node.meta.uid)));
    let row = situation.database.rows.iter().find(|row| row.pod == *member);
    // A member that was removed has no row.
    if row.is_some_and(|row| row.state != PodState::Ready) {
        let rule = "the member must be ready with its new volumes";
        objections.push(Rule::NotReady.transient(format!("{member} is not ready")).limit(rule));
    }
    // A rebuilt member can be ready without its data.
    if let Some(Verdict::Fails(Objection { measured: why, .. })) =
        row.filter(|row| row.state == PodState::Ready && !retained.is_empty()).map(|_| has_rejoined(situation, member))
    {
        objections.push(Rule::NotReady.transient(why).limit("the member must be in sync"));
    }
    let claims = situation.pod(member).map(|pod| pod.claims.as_slice()).unwrap_or_default();
    let is_used = |claim: &&Claim| {
        claim.meta.namespace == situation.workload.meta.namespace
            && claims.iter().any(|(_, name)| name.0 == claim.meta.name)
    };
    let current = situation.snapshot.claims.iter().filter(is_used);
    let kept = Check::ClaimsKept(current.clone().map(|claim| ObjectRef::of(&claim.meta)).collect());
    for claim in current.filter(|claim| claim.meta.deleting.is_some()) {
        let rule = "the member must keep its current volumes";
        objections.push(Rule::Claim.permanent(format!("pvc/{} is terminating", claim.meta.name)).limit(rule));
    }
    for volume in retained.iter().filter(|volume| volume.phase != "Released") {
        let measured = format!("pv/{} is {}", volume.meta.name, volume.phase);
        objections.push(Rule::Volume.permanent(measured).limit("only an unused volume can be deleted"));
    }
    objections.extend(check_last_copy(situation).filter(|_| !retained.is_empty()));
    objections.extend(retained.iter().filter_map(|volume| check_redundant(situation, member, volume)));
    let accepted = overrides.accept(objections).map_err(refused)?;
    let untaint_steps = tainted.iter().map(|node| remove_taint_step(node, member));
    let steps = retained.iter().map(|volume| delete_volume_step(situation, member, volume, kept.clone()));
    let goal = Goal::Finish { pod: member.clone() };
    Ok(Plan {
        notes: retained.iter().filter_map(|volume| not_erased_note(situation, volume)).collect(),
        interim_notes: retained.iter().map(|volume| contents_note(situation, member, volume)).collect(),
        ..situation.plan(id, now, goal, accepted)
    }
    .with_phases([Phase::of(untaint_steps.chain(steps))]))
}

fn check_last_copy(situation: &Situation<'_>) -> Option<Objection> {
    let mut findings = situation.database.findings.iter();
    let finding = findings.find(|one| matches!(one.code, Code::VolumeLastCopy | Code::PrimaryRestartsEmpty))?;
    let rule = "the running members must have all data";
    Some(Rule::Diverged.permanent(finding.message()).limit(rule))
}

fn check_redundant(situation: &Situation<'_>, member: &PodName, volume: &Volume) -> Option<Objection> {
    RetainedData::of(volume, &situation.snapshot.volumes).may_be_only_copy().then(|| {
        let measured = contents_note(situation, member, volume);
        Rule::Diverged
            .permanent(measured)
            .limit("its data must be known to exist elsewhere")
            .hint("check that the database has all data, or back up the volume")
    })
}

/// What is on a volume, and how old it is.
fn contents_note(situation: &Situation<'_>, member: &PodName, volume: &Volume) -> String {
    let (name, size) = (&volume.meta.name, volume.capacity_bytes.map(bytes).unwrap_or_default());
    let place = situation.pinned_node(volume).map(|node| format!(" on {node}")).unwrap_or_default();
    let age = volume.phase_since.map_or_else(
        || "it is unknown since when it is unused".to_owned(),
        |since| {
            format!("it has been unused for {}", duration(situation.snapshot.taken_at.duration_since(since).as_secs()))
        },
    );
    format!(
        "pv/{name} ({size}{place}) has {}; {age}",
        RetainedData::of(volume, &situation.snapshot.volumes).describe(member)
    )
}

fn not_erased_note(situation: &Situation<'_>, volume: &Volume) -> Option<String> {
    let name = &volume.meta.name;
    let why = deleted_node(situation, volume).map(|node| format!("node/{node} no longer exists"));
    let why = why.or(volume.is_static.then(|| format!("pv/{name} has no provisioner")))?;
    Some(format!("{why}: the data of pv/{name} is not erased from its disk"))
}

fn delete_volume_step(situation: &Situation<'_>, member: &PodName, volume: &Volume, claims_kept: Check) -> Step {
    // If the member fails or loses a PVC during the prompt or before a `resume`, the old volume may have the only copy of its data.
    let is_ready = |node: &NodeName| {
        Check::Member(member.clone(), MemberIs::RunningOn { to: Some(node.clone()), claims: Vec::new() })
    };
    let volume_ref = ObjectRef::of(&volume.meta);
    let gone = Check::Volume(volume_ref.clone(), VolumeIs::Deleted);
    Step {
        when: When::Always,
        requires: situation.node_of(member).map(is_ready).into_iter().chain([claims_kept]).collect(),
        effect: Effect::DeleteVolume {
            volume: volume_ref,
            orphaned: volume.is_static || deleted_node(situation, volume).is_some(),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![gone],
        undo: Undo::Impossible { why: format!("the data on pv/{} is deleted", volume.meta.name) },
        timeout: DELETE_VOLUME_TIMEOUT,
    }
}

/// The node to which a volume is pinned, if it no longer exists.
fn deleted_node(situation: &Situation<'_>, volume: &Volume) -> Option<String> {
    let snapshot = situation.snapshot;
    let node = situation.pinned_node(volume).filter(|_| snapshot.gap(Resource::Nodes).is_none())?;
    snapshot.nodes.iter().all(|one| one.meta.name != node).then_some(node)
}

/// The nodes that have the out-of-service taint because of this member.
fn tainted_nodes<'s>(situation: &'s Situation<'_>, member: &PodName) -> Vec<&'s Node> {
    let member_key = (situation.workload.meta.namespace.as_str(), member.as_str());
    situation.snapshot.nodes.iter().filter(|node| node.out_of_service_for() == Some(member_key)).collect()
}

fn nothing_to_clean_up(situation: &Situation<'_>, pod_name: &PodName) -> Objection {
    if let Some(gap) = situation.snapshot.gap(Resource::Nodes) {
        let measured = format!("{pod_name} has no old volume, and nodes are unknown ({})", gap.why);
        return Rule::Nothing.unknown(measured);
    }
    let reattaches_all = MemberVolumes::of(situation, pod_name).is_ok_and(|member| member.reattaches_all());
    let why = if reattaches_all { ": its volumes are reattached, not copied" } else { "" };
    Rule::Nothing.permanent(format!("{pod_name} has no old volume{why}"))
}

/// Refuses to remove the taint of a node that has not been ready for long enough.
pub(in crate::planner) fn check_node_stable(situation: &Situation<'_>, uid: &crate::model::Uid) -> Option<Objection> {
    let Some(node) = situation.snapshot.nodes.iter().find(|node| node.meta.uid == *uid) else {
        return Some(Rule::Node.permanent("the node was deleted").limit("it must be Ready"));
    };
    let name = &node.meta.name;
    let rule =
        format!("the node must be Ready for {MIN_NODE_READY_SECONDS} s, so that its kubelet can stop its old pods");
    let objection = |kind, measured: String| Rule::Node.objection(kind, measured).limit(rule.as_str());
    if !node.is_ready() {
        return Some(objection(ObjectionKind::Transient, format!("node/{name} is NotReady")).hint(format!(
            "wait for it; only if its machine never returns, `{}`",
            kubectl("delete node {}", &[name])
        )));
    }
    let Some(since) = node.readiness().and_then(|ready| ready.since) else {
        return Some(objection(ObjectionKind::Unknown, format!("it is unknown how long node/{name} has been ready")));
    };
    let seconds = situation.snapshot.taken_at.duration_since(since).as_secs();
    let remaining = MIN_NODE_READY_SECONDS - seconds;
    (remaining > 0).then(|| {
        objection(ObjectionKind::Transient, format!("node/{name} has been ready for {seconds} s"))
            .hint(format!("try again in {remaining} s"))
    })
}

/// Removes the taint of a node that is back.
fn remove_taint_step(node: &Node, member: &PodName) -> Step {
    let node = ObjectRef::of(&node.meta);
    let untainted = Check::Node(node.clone(), NodeIs::OutOfService(false));
    Step {
        when: When::Always,
        requires: vec![Check::Node(node.clone(), NodeIs::Stable)],
        effect: Effect::OutOfService { node: node.clone(), tainted: false, member: member.clone() },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![untainted],
        undo: Undo::NotNeeded { why: format!("node/{} is back", node.name) },
        timeout: REQUEST_TIMEOUT,
    }
}
