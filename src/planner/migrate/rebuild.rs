//! Plans a rebuild: the member starts with empty volumes on another node, and resyncs from the other members.

use super::copy::{API_STAGE_TIMEOUT, PREPARE_TIMEOUT, block_node_steps, build_relocation, stage_step, undo_by};
use super::out_of_service::{add_taint_step, current_primary, taint_notes};
use super::{MemberVolumes, Migrate, MoveSteps, all_healthy, evict, restart_notes, stays_cordoned_note};
use crate::model::{Code, Node, NodeName};
use crate::phrase::{kubectl, list};
use crate::plan::{Check, Objection, ObjectionKind, Relocation, Stage, Step, Timeout, Undo, WritePause};
use crate::planner::Situation;
use crate::planner::objections::node_off_confirmation;

/// Timeout for the pod garbage collector to delete the pods of a node with the out-of-service taint, in seconds.
const POD_GC_SECONDS: u64 = 120;

/// Timeout of the resync.
const RESYNC_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Reasons not to start a member with empty volumes.
pub(super) fn objections(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Objection> {
    let resynced = situation.with_answers(|answers| situation.engine.resynced_when(answers, &member.row.pod));
    let mut objections: Vec<Objection> = resynced.err().into_iter().collect();
    let misrouted = situation.report.findings.iter().filter(|one| one.code == Code::WritesToReplica);
    objections.extend(misrouted.map(|one| {
        let rule = "clients must not write to an empty member";
        Objection::new("writes", ObjectionKind::Permanent, one.message.clone(), rule)
    }));
    objections
}

/// Plans the rebuild of a member.
pub(super) fn plan_rebuild(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
    request: &Migrate,
) -> MoveSteps {
    let relocation = build_relocation(situation, member, target, request);
    let node_off = !member.node.is_ready();
    let adds_taint = node_off && !member.node.is_out_of_service();
    let mut steps = vec![
        stage_step(Stage::Protect, &relocation, undo_by(Stage::Unprotect, &relocation), API_STAGE_TIMEOUT),
        stage_step(Stage::Prepare, &relocation, undo_by(Stage::Discard, &relocation), PREPARE_TIMEOUT),
    ];
    if adds_taint {
        steps.push(add_taint_step(situation, member, Some(target.name())));
    } else if !node_off {
        steps.extend(block_node_steps(&relocation, all_healthy(situation, member)));
    }
    let first = steps.len();
    if !node_off {
        let undo_note = "the StatefulSet recreates the pod once the node is schedulable";
        steps.push(evict(situation, member, Some(target.name()), request, undo_note));
    }
    steps.extend([reserve_step(situation, member, &relocation), swap_step(situation, member, &relocation)]);
    // If the node is off, the member is already down: the rebuild adds no downtime.
    let write_pause = (!node_off).then(|| WritePause { first, last: steps.len() - 1, ..WritePause::default() });
    if !node_off {
        steps.push(stage_step(Stage::UnblockNode, &relocation, no_undo("the taint is temporary"), API_STAGE_TIMEOUT));
    }
    steps.push(stage_step(Stage::Finalize, &relocation, no_undo("the old volume is kept"), API_STAGE_TIMEOUT));
    MoveSteps {
        to: Some(target.name()),
        summary: summary(member, target, node_off),
        notes: notes(situation, member, &relocation, adds_taint),
        confirmations: if adds_taint { vec![node_off_confirmation(&member.node.meta.name)] } else { Vec::new() },
        write_pause,
        steps,
    }
}

fn summary(member: &MemberVolumes<'_>, target: &Node, node_off: bool) -> String {
    let (source, pod_name, target) = (&member.node.meta.name, &member.row.pod, &target.meta.name);
    if node_off {
        return format!(
            "{pod_name} is down because {source} is down; it starts empty on {target} and resyncs from the other \
             members; its old volumes are kept"
        );
    }
    format!("only {pod_name} goes down: it stops, starts empty on {target}, and resyncs from the other members")
}

/// Reserves the target node for the member, once its pod is deleted.
fn reserve_step(situation: &Situation<'_>, member: &MemberVolumes<'_>, relocation: &Relocation) -> Step {
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + POD_GC_SECONDS);
    let mut step =
        stage_step(Stage::Reserve, relocation, no_undo("the undo of an earlier step deletes the new volumes"), timeout);
    let (pod, name) = (member.pod.clone(), relocation.member.clone());
    step.requires = if member.node.is_ready() {
        // The eviction stops the current pod, which may be newer than the plan.
        vec![Check::Evicted { pod: name, node: member.node.name(), stopped: true }]
    } else {
        vec![Check::PodGone { pod: pod.clone() }, Check::NotScheduled { member: name, terminating: Some(pod) }]
    };
    step.requires.push(Check::Replicas { are: situation.workload.replicas });
    step
}

/// Binds the PVCs to the empty volumes, and waits for the resync. This can be undone as long as the old volumes exist.
fn swap_step(situation: &Situation<'_>, member: &MemberVolumes<'_>, relocation: &Relocation) -> Step {
    let mut step = stage_step(Stage::Swap, relocation, undo_by(Stage::SwapBack, relocation), RESYNC_TIMEOUT);
    step.requires = relocation.claims.iter().map(|one| Check::VolumeKept { volume: one.volume.clone() }).collect();
    step.requires.push(Check::OtherPrimary { pod: relocation.member.clone() });
    step.requires.push(Check::Replicas { are: situation.workload.replicas });
    let claims = relocation.claims.iter().map(|one| one.claim.clone()).collect();
    step.ensures.push(Check::RunsOn {
        pod: relocation.member.clone(),
        to: NodeName(relocation.target.node.name.clone()),
        claims,
    });
    step.ensures
        .extend(situation.with_answers(|answers| situation.engine.resynced_when(answers, &member.row.pod)).ok());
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
) -> Vec<String> {
    let (source, pod_name, set) = (&member.node.meta.name, &relocation.member, &situation.workload.meta.name);
    let volumes: Vec<String> = relocation.claims.iter().map(|one| one.volume.name.clone()).collect();
    let mut notes = vec![
        format!(
            "the data of {pod_name} on {} stays on {source}, unused, until `{}` deletes it; until then `{}` restores \
             the old volumes",
            list(&volumes),
            kubectl("stateful migrate {} --finish -n {}", &[&pod_name, &situation.workload.meta.namespace]),
            kubectl("stateful undo {} -n {}", &[&set, &situation.workload.meta.namespace])
        ),
        format!(
            "{pod_name} must start as a replica when its volumes are empty, which depends on its image and \
             configuration; if it starts as a primary, the run stops, and `undo` reverts it"
        ),
    ];
    if adds_taint {
        notes.extend(taint_notes(situation, member));
    }
    if member.node.is_ready() {
        notes.push(stays_cordoned_note(member));
    }
    notes.extend(current_primary(situation, member).map(|primary| {
        format!("if {pod_name} was the primary before {primary}, its unreplicated data is only on its old volume")
    }));
    notes.extend(restart_notes(situation, member));
    notes
}
