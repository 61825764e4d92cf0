//! Plans a rebuild: the member starts with empty volumes on its own node or another one, and resyncs from the other members.

use super::copy::{
    API_STAGE_TIMEOUT, PREPARE_TIMEOUT, block_node_steps, build_relocation, guard_sources, stage_step, undo_by,
};
use super::out_of_service::{add_taint_phase, current_primary, taint_notes};
use super::{
    MemberVolumes, Migrate, MoveSteps, downtime_phase, evict, eviction_phase, restart_notes, stays_cordoned_note,
};
use crate::analyze::facts::PodState;
use crate::analyze::find_diverged;
use crate::engine::{Rebuild, RebuildRequest, Rejoin};
use crate::model::{
    Claim, Code, Finding, Known, Needs, Node, Objection, ObjectionKind, PodName, Role, Rule, Severity, Verdict,
};
use crate::phrase::{kubectl, list};
use crate::plan::{
    Check, Effect, HelperPod, MemberIs, Outage, Phase, PodIs, Relocation, RolesHave, SafeTo, SetHas, Stage, Step,
    Timeout, Undo, VolumeIs,
};
use crate::planner::objections::node_off_confirmation;
use crate::planner::promote::{clients, member_server};
use crate::planner::scale::objections;
use crate::planner::{Situation, helper};

/// Timeout for the pod garbage collector to delete the pods of a node with the out-of-service taint, in seconds.
const POD_GC_SECONDS: u64 = 120;

const HAS_COPY: &str = "another member must have a complete copy of the data";

fn engine_part(situation: &Situation<'_>, name: &PodName) -> Rebuild {
    let servers: Vec<_> =
        situation.database.rows.iter().filter_map(|row| member_server(situation, &row.pod).ok()).collect();
    let request = RebuildRequest { workload: situation.workload, name, servers: &servers };
    situation.with_answers(|answers| situation.engine.rebuild(answers, &request))
}

/// Reasons not to start a member with empty volumes.
pub(super) fn objections(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Objection> {
    let name = &member.row.pod;
    let mut objections = Vec::from_iter(engine_part(situation, name).objection);
    if objections.iter().any(|one| !one.can_be_overridden()) {
        return objections;
    }
    objections.extend(check_other_copies(situation, name));
    if situation.is_primary(name) {
        return objections;
    }
    objections.extend(check_own_data(situation, member));
    objections.extend(source_claims(situation, name).filter(|claim| claim.meta.deleting.is_some()).map(|claim| {
        let measured = format!("pvc/{} is terminating: it is deleted with its pod", claim.name());
        Rule::Claim
            .permanent(measured)
            .limit(HAS_COPY)
            .hint(format!("`{}` shows how to keep its data", situation.command("status", "")))
    }));
    let misrouted = situation.database.findings.iter().find(|one| one.code == Code::WritesToReplica);
    let routed = match clients::no_writes_routed(situation, name) {
        Verdict::Fails(Objection { measured: why, .. }) => Some(why),
        Verdict::Holds => None,
    };
    let writes = misrouted.map(Finding::message).or(routed.filter(|_| situation.topology.has_manual_roles()));
    objections
        .extend(writes.map(|why| Rule::Clients.permanent(why).limit("clients must not write to an empty member")));
    objections
}

/// Refuses unless the primary, or the other peers together, are known to have all data.
pub(in crate::planner) fn check_other_copies(situation: &Situation<'_>, name: &PodName) -> Option<Objection> {
    let topology = &situation.topology;
    let refuse = |kind, why: String| Some(Rule::CopyKept.objection(kind, why).limit(HAS_COPY));
    if !topology.is_peer_cluster() {
        let followers =
            topology.member(name).and_then(|member| member.followers.as_ref()).filter(|all| !all.is_empty());
        let doubts = [Code::TwoPrimaries, Code::StalePrimary, Code::PrimaryBehind];
        let why = match (situation.database.findings.iter().find(|one| doubts.contains(&one.code)), followers) {
            (Some(doubt), _) => doubt.message(),
            _ if situation.is_primary(name) => format!("{name} is the primary"),
            _ if topology.primaries().count() != 1 => "no other member is known to be the only primary".to_owned(),
            (None, followers) => format!("{} replicate from {name}", list(followers?)),
        };
        return refuse(ObjectionKind::Permanent, why);
    }
    if let Some(other) = topology.members.iter().find(|one| one.pod != *name && one.role != Known::Value(Role::Peer)) {
        return refuse(ObjectionKind::Transient, format!("{} is not known to be in the cluster", other.pod));
    }
    let unknown =
        topology.objections.iter().find(|one| !one.is_about(name) && one.is_unknown()).map(|one| one.measured.as_str());
    let critical = topology.findings.iter().find(|one| one.severity == Severity::Critical).map(Finding::message);
    if let Some(why) =
        critical.as_deref().or(unknown).or((topology.members.len() < 2).then_some("there is no other member"))
    {
        return refuse(ObjectionKind::Unknown, why.to_owned());
    }
    let lost =
        topology.parts.iter().find(|part| part.needs == Needs::Copy && part.shortage(|pod| pod == name).is_some())?;
    refuse(
        ObjectionKind::Permanent,
        format!("{} {} is in sync on no other member", lost.noun, lost.name.as_deref().unwrap_or_default()),
    )
}

/// The PVCs from which a member is filled: those of the primary, or of all other peers.
pub(super) fn source_claims<'s>(situation: &'s Situation<'_>, name: &'s PodName) -> impl Iterator<Item = &'s Claim> {
    let others = situation.topology.members.iter().map(|member| &member.pod).filter(move |pod| *pod != name);
    let sources = others.filter(|pod| situation.topology.is_peer_cluster() || situation.is_primary(pod));
    let claims =
        || situation.snapshot.claims.iter().filter(|claim| claim.meta.namespace == situation.workload.meta.namespace);
    sources
        .filter_map(|pod| situation.pod(pod))
        .flat_map(|pod| &pod.claims)
        .filter_map(move |(_, name)| claims().find(|claim| claim.name() == *name))
}

/// Refuses if the member is known to have data that the others lack, or has been there before them.
fn check_own_data(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Objection> {
    let (name, topology) = (&member.row.pod, &situation.topology);
    let errant = topology.finding_about(name, Code::ErrantTransactions).map(Finding::message);
    let diverged = find_diverged(topology).into_iter().find(|(member, _)| member.pod == *name);
    let is_replicating = topology.member(name).is_some_and(|one| one.receiving == Some(Known::Value(true)));
    let older = member.volumes.iter().find(|one| !is_replicating && one.claim.predates(source_claims(situation, name)));
    let is_alone =
        !topology.is_peer_cluster() && topology.members.iter().all(|one| one.receiving != Some(Known::Value(true)));
    let why = errant
        .or_else(|| diverged.map(|(_, how)| format!("{name} {how}")))
        .or_else(|| {
            topology.has_several_clusters().then(|| "the members have the data of different clusters".to_owned())
        })
        .or_else(|| older.map(|one| objections::older_claim(&one.claim.name())))
        .or_else(|| {
            is_alone.then(|| "no member replicates from the primary, which may have started empty".to_owned())
        })?;
    let hint = format!("data that only {name} has stays on its old volume, until --finish");
    Some(Rule::Diverged.permanent(why).limit(HAS_COPY).hint(hint))
}

/// Whether a member is known to have only data of the others. One that is down or disconnected cannot be compared.
pub(super) fn is_redundant(situation: &Situation<'_>, name: &PodName) -> bool {
    crate::planner::checks::has_rejoined(situation, name) == Verdict::Holds
}

/// Fills the new volumes while the member still has its old ones, so that a failure does not affect it.
fn clone_steps(relocation: &Relocation, clone: &Rejoin) -> [Step; 2] {
    let pod = helper::pod(&relocation.member, &relocation.target.node, &relocation.container, clone);
    let delete = helper::delete_step(&relocation.member);
    let undo = Undo::by(delete.effect.clone(), delete.applied_when.clone(), delete.ensures.clone());
    [helper::run_step(HelperPod { on_new_volumes: true, ..pod }, undo, clone.timeout), delete]
}

/// Plans the rebuild of a member. `may_change_role` is whether the user has accepted that it restarts with another role.
pub(super) fn plan_rebuild(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
    request: &Migrate,
    may_change_role: bool,
) -> MoveSteps {
    let relocation = &build_relocation(situation, member, target, request);
    let (pod, node_off) = (&relocation.member, !member.node.is_ready());
    let adds_taint = node_off && !member.node.is_out_of_service();
    let Rebuild { objection: _, before, clone, resynced_when } = engine_part(situation, pod);
    let mut prepare = vec![
        stage_step(Stage::Protect, relocation, undo_by(Stage::Unprotect, relocation), API_STAGE_TIMEOUT),
        stage_step(Stage::Prepare, relocation, undo_by(Stage::Discard, relocation), PREPARE_TIMEOUT),
    ];
    prepare.extend(before.into_iter().chain(clone.iter().flat_map(|clone| clone_steps(relocation, clone))));
    let (reserve, swap) =
        (reserve_step(situation, member, relocation), swap_step(situation, relocation, resynced_when.clone()));
    let mut after = Vec::new();
    // If the node is off, the member is already down: the rebuild adds no downtime.
    let (mut stop, mut swap) = if node_off {
        let taint = adds_taint.then(|| add_taint_phase(situation, member, Some(target.name())));
        (taint.into_iter().chain([Phase::of([reserve])]).collect(), Phase::of([swap]))
    } else {
        // An undo does not wait for replication, which may be broken on the old volumes.
        let waits = member.row.state == PodState::Ready && !relocation.may_have_diverged;
        let ready = waits.then_some(Check::Set(SetHas::ReadyPods(situation.workload.replicas)));
        prepare.extend(block_node_steps(relocation, Vec::from_iter(ready)));
        after.push(stage_step(Stage::UnblockNode, relocation, no_undo("the taint is temporary"), API_STAGE_TIMEOUT));
        let undo_note = "the StatefulSet recreates the pod once the node is schedulable";
        let evict = evict(situation, member, Some(target.name()), request, undo_note);
        let swap = Phase { outage: Some(Outage::Down), ..Phase::of([swap]) };
        (vec![eviction_phase(situation, member, evict), downtime_phase([reserve])], swap)
    };
    guard_sources(&mut stop[0].undo, relocation);
    let old_volumes = relocation.claims.iter().map(|one| Check::Volume(one.volume.clone(), VolumeIs::Reachable));
    swap.undo.requires_if_finished.extend(old_volumes);
    if node_off || relocation.may_have_diverged || may_change_role {
        let why = format!(
            "{pod} was no working replica when it was rebuilt: on its old volume, it may start as a second primary"
        );
        swap.undo.risks.push((Rule::OldRole, why));
    }
    after.extend(resync_steps(relocation, clone.as_ref(), resynced_when.is_none()));
    let until_swapped = std::iter::once(Phase::of(prepare)).chain(stop).chain([swap]);
    let replicas = Check::Set(SetHas::Replicas(situation.workload.replicas));
    MoveSteps {
        to: Some(target.name()),
        summary: summary(member, target, node_off, clone.is_some()),
        retained_notes: vec![retained_note(situation, relocation)],
        notes: notes(situation, member, relocation, adds_taint, clone.is_some()),
        confirmations: if adds_taint { vec![node_off_confirmation(&member.node.meta.name)] } else { Vec::new() },
        max_downtime: None,
        phases: until_swapped.map(|phase| phase.holding([replicas.clone()])).chain([Phase::of(after)]).collect(),
    }
}

/// The steps once the member runs on its new volumes. `waits` if the swap has not waited for the resync.
fn resync_steps(relocation: &Relocation, clone: Option<&Rejoin>, waits: bool) -> Vec<Step> {
    let mut steps = Vec::new();
    if waits {
        let wait = Effect::Wait { description: format!("wait for {} to be in sync", relocation.member) };
        let rejoined = Check::Member(relocation.member.clone(), MemberIs::Rejoined);
        let ensures = clone.iter().flat_map(|clone| clone.rejoined_when.clone()).chain([rejoined]).collect();
        steps.push(Step { ensures, ..Step::idempotent(wait, no_undo("it changes nothing"), Rebuild::TIMEOUT) });
    }
    steps.extend(clone.iter().flat_map(|clone| clone.after.clone()));
    // Only now: if the source has lost its data, the old volume is safest while no member runs on it.
    let finalize = stage_step(Stage::Finalize, relocation, no_undo("the old volume is kept"), API_STAGE_TIMEOUT);
    steps.push(Step { requires: vec![Check::ClaimsKept(relocation.sources.clone())], ..finalize });
    steps
}

fn summary(member: &MemberVolumes<'_>, target: &Node, node_off: bool, is_cloned: bool) -> String {
    let start = if is_cloned { "with a clone" } else { "empty" };
    let (source, pod_name, target) = (&member.node.meta.name, &member.row.pod, &target.meta.name);
    if node_off {
        return format!(
            "{pod_name} is down because {source} is down; it starts {start} on {target} and resyncs from the other \
             members; its old volumes are kept"
        );
    }
    format!("only {pod_name} goes down: it stops, starts {start} on {target}, and resyncs from the other members")
}

/// Reserves the target node for the member, once its pod is deleted.
fn reserve_step(situation: &Situation<'_>, member: &MemberVolumes<'_>, relocation: &Relocation) -> Step {
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + POD_GC_SECONDS);
    let mut step =
        stage_step(Stage::Reserve, relocation, no_undo("the undo of an earlier step deletes the new volumes"), timeout);
    let (pod, name) = (member.pod.clone(), relocation.member.clone());
    step.requires = if member.node.is_ready() {
        // The eviction stops the current pod, which may be newer than the plan.
        vec![Check::Member(name, MemberIs::Evicted { node: member.node.name(), stopped: true })]
    } else {
        vec![
            Check::Pod(pod.clone(), PodIs::Deleted),
            Check::Member(name, MemberIs::NotScheduled { terminating: Some(pod) }),
        ]
    };
    step.requires.push(Check::Set(SetHas::Replicas(situation.workload.replicas)));
    step
}

/// Binds the PVCs to the empty volumes, and waits for the resync. This can be undone as long as the old volumes exist.
fn swap_step(situation: &Situation<'_>, relocation: &Relocation, resynced_when: Option<Check>) -> Step {
    let mut step = stage_step(Stage::Swap, relocation, undo_by(Stage::SwapBack, relocation), Rebuild::TIMEOUT);
    step.requires = relocation.claims.iter().map(|one| Check::Volume(one.volume.clone(), VolumeIs::Kept)).collect();
    let pod = relocation.member.clone();
    step.requires.push(if situation.topology.is_peer_cluster() {
        Check::Safe(SafeTo::Empty(pod))
    } else {
        Check::Roles(RolesHave::PrimaryOtherThan(pod))
    });
    step.requires.push(Check::Set(SetHas::Replicas(situation.workload.replicas)));
    let claims = relocation.claims.iter().map(|one| one.claim.clone()).collect();
    step.ensures
        .push(Check::Member(relocation.member.clone(), MemberIs::RunningOn { to: relocation.required_node(), claims }));
    step.ensures.extend(resynced_when);
    step
}

fn no_undo(why: &str) -> Undo {
    Undo::NotNeeded { why: why.to_owned() }
}

/// Notes for the plan.
fn notes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
    adds_taint: bool,
    is_cloned: bool,
) -> Vec<String> {
    let (pod_name, mut notes) = (&relocation.member, Vec::new());
    notes.push(format!(
        "settings that only {pod_name} has on its volume, such as read-only mode or a replication delay, are not kept"
    ));
    notes.extend(
        relocation
            .may_have_diverged
            .then(|| format!("{pod_name} may have data that the others lack, or another role: --finish will need --allow data-loss, and undo --allow split-brain")),
    );
    if !is_cloned && situation.topology.has_manual_roles() {
        notes.push(format!(
            "{pod_name} must start as a replica when its volumes are empty, which depends on its image and \
             configuration; if it starts as a primary, the run stops, and `undo` reverts it"
        ));
    }
    if adds_taint {
        notes.extend(taint_notes(situation, member));
    }
    if member.node.is_ready() {
        notes.push("the taints only keep new pods off a node; running pods are not affected".to_owned());
        notes.extend(stays_cordoned_note(member));
    }
    notes.extend(current_primary(situation, member).map(|primary| {
        format!("if {pod_name} was the primary before {primary}, its unreplicated data is only on its old volume")
    }));
    notes.extend(restart_notes(situation, member));
    notes
}

fn retained_note(situation: &Situation<'_>, relocation: &Relocation) -> String {
    let (pod_name, set) = (&relocation.member, &situation.workload.meta.name);
    let volumes: Vec<String> = relocation.claims.iter().map(|one| format!("pv/{}", one.volume.name)).collect();
    format!(
        "the old data of {pod_name} stays on {} until `{}` deletes it; until then, or the next change, `{}` restores the old volumes",
        list(&volumes),
        kubectl("stateful rebuild {} --finish -n {}", &[&pod_name, &situation.workload.meta.namespace]),
        kubectl("stateful undo {} -n {}", &[&set, &situation.workload.meta.namespace])
    )
}
