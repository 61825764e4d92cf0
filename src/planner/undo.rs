//! The plan that undoes a run, in reverse order.

use jiff::Timestamp;

use super::invariants::evicted_primary_not_replaced;
use crate::engine::MemberServer;
use crate::model::{Objection, PodName, Rule, Snapshot, Verdict};
use crate::phrase::kubectl;
use crate::plan::{
    AppliedWhen, Check, Effect, EngineCheck, Goal, ObjectRef, Plan, Progress, RelocatedClaim, ResizeCheck,
    ResizeEffect, Resized, RestartCheck, Run, RunId, Stage, Step, Timeout, Undo, VolumeChoice, When,
};

/// The minimum timeout of a step. A short timeout of the run may be why it stopped, and must not stop the undo as well.
const MIN_STEP_TIMEOUT: Timeout = Timeout::seconds(10 * 60);

/// Plans the undo of a run. A step whose effect may have been sent counts as done: its undo checks whether there is anything to revert.
pub fn undo(run: &Run, id: RunId, now: Timestamp) -> Plan {
    let mut steps = Vec::new();
    let mut notes = Vec::new();
    let mut reverse_order: Vec<_> = run.plan.steps.iter().enumerate().rev().collect();
    // The first step decides whether it is too late, and a batch starts steps after the promotion together with it. The preparations of the
    // candidate come last: it may be down.
    let prepares_candidate = |step: &Step| candidate_of(&run.plan, &step.effect).is_some() && !step.undo.is_final();
    reverse_order.sort_by_key(|(index, step)| (run.switchover_step() != Some(*index), prepares_candidate(step)));
    for (index, step) in reverse_order {
        let may_restore_claim =
            matches!((&step.undo, &step.effect), (Undo::PointOfNoReturn { .. }, Effect::Relocate { .. }));
        let when = match run.progress(index) {
            // Another user may have deleted a PVC, so the undo of a copy always starts with the check that the member has its volumes.
            Progress::Waiting if may_restore_claim && run.progress(0) == Progress::Done => When::Always,
            Progress::Waiting => continue,
            // It may or may not have been applied.
            Progress::Began => When::UnlessApplied,
            Progress::Done => When::Always,
        };
        if let Effect::Relocate { relocation, .. } = &step.effect
            && may_restore_claim
            && run.progress(index) != Progress::Waiting
        {
            notes.push(format!(
                "a volume that {} may have used is retained until `{}`",
                relocation.member,
                kubectl("stateful migrate {} --finish -n {}", &[&relocation.member, &run.plan.workload.namespace])
            ));
        }
        if let Undo::Impossible { why } = &step.undo {
            notes.push(format!("{} cannot be undone: {why}", step.effect));
        }
        if when == When::Always && is_final_removal(&run.plan.goal, step) {
            notes.push("members without usable PVCs stay removed: `scale-up` adds them as new ones".to_owned());
            break;
        }
        steps.extend(step.reversed().map(|reversed| {
            Step {
                // `kubectl apply` may have restored the replicas already.
                when: if matches!(step.effect, Effect::SetReplicas { .. }) { When::UnlessApplied } else { when },
                requires: undo_preconditions(step, when)
                    .into_iter()
                    .chain(claims_kept(run, step))
                    .chain(roles_unchanged(run))
                    .chain(sources_kept(run))
                    .collect(),
                ensures: unless_scaled_down(&run.plan, &reversed.ensures),
                timeout: step.timeout.max(MIN_STEP_TIMEOUT),
                ..reversed
            }
        }));
    }
    // An undo that cannot start the member is refused before it changes anything, so that `resume` remains possible.
    let kept =
        steps.iter().flat_map(|step| &step.requires).find(|check| matches!(check, Check::ClaimsKept { .. })).cloned();
    if let Some((first, kept)) = steps.first_mut().zip(kept).filter(|(first, kept)| !first.requires.contains(kept)) {
        first.requires.push(kept);
    }
    if let Some(first) = steps.first_mut().filter(|_| !run.is_unfinished()) {
        first.requires.extend(can_return(&run.plan));
    }
    if !steps.is_empty() && sources_kept(run).is_some() {
        notes.push(
            "the member then resyncs, which may overwrite its old volume: copy that first if the others have lost data"
                .to_owned(),
        );
    }
    if run.plan.goal == Goal::Resize(Resized::Containers) {
        notes.push("if the server has grown beyond its previous memory limit, it may be killed".to_owned());
    }
    steps.extend(disconnect_from_candidate(run));
    Plan {
        made_at: now,
        unverified: run.plan.unverified,
        notes,
        ..run.plan.sibling(id, Goal::Undo { of: run.plan.id.clone() }, steps)
    }
}

/// The check that the members from which a relocated one resyncs still have their data; `None` until the member has stopped.
fn sources_kept(run: &Run) -> Option<Check> {
    let (reserve, relocation) = run.plan.stage(Stage::Reserve).filter(|(_, one)| !one.sources.is_empty())?;
    let stop = run.plan.write_pause.map(|pause| pause.first).or(reserve.checked_sub(1))?;
    (run.progress(stop) != Progress::Waiting).then(|| Check::ClaimsKept { claims: relocation.sources.clone() })
}

/// Why an old volume of `member` that one of these runs has kept may have the only copy of the data.
pub fn lost_source(runs: &[&Run], member: &PodName, snapshot: &Snapshot) -> Option<String> {
    let relocations = || runs.iter().filter_map(|run| Some((run, run.plan.stage(Stage::Swap)?)));
    let is_retained = |old: &RelocatedClaim| {
        snapshot.volumes.iter().any(|one| one.meta.uid == old.volume.uid && one.phase != "Bound")
    };
    // Such a PVC was replaced together with its data.
    let is_relocated = |source: &ObjectRef| {
        relocations().any(|(run, (swap, other))| {
            run.progress(swap) == Progress::Done && other.claims.iter().any(|one| one.claim == *source)
        })
    };
    let own = relocations()
        .map(|(_, (_, one))| one)
        .filter(|one| one.member == *member && one.claims.iter().any(is_retained));
    let sources: Vec<_> = own.flat_map(|one| &one.sources).filter(|one| !is_relocated(one)).cloned().collect();
    match super::scale::down::are_claims_kept(snapshot, &sources) {
        Verdict::Holds => None,
        Verdict::Fails(Objection { measured: why, .. }) => Some(why),
    }
}

/// The conditions under which the state before a finished run works again.
fn can_return(plan: &Plan) -> Vec<Check> {
    // During a later rollout, the pods could not be marked as updated.
    if plan.goal == Goal::Resize(Resized::Containers) {
        return vec![Check::Restart(RestartCheck::Updated(plan.workload.clone()))];
    }
    let rebuild = plan.stage(Stage::Swap).filter(|(_, relocation)| relocation.empty);
    let claims = rebuild.into_iter().flat_map(|(_, relocation)| &relocation.claims);
    claims.map(|one| Check::VolumeReachable { volume: one.volume.clone() }).collect()
}

/// Whether a step of a scale-down leaves a member that could only return as a new one, which may start a second primary or cluster.
/// The steps that prepared its removal must not be reversed either.
fn is_final_removal(goal: &Goal, step: &Step) -> bool {
    matches!(
        (goal, &step.effect, &step.undo),
        (Goal::ScaleDown { .. }, Effect::DeleteClaim { .. } | Effect::SetReplicas { .. }, Undo::Impossible { .. })
    )
}

/// The candidate of a promotion, if an effect is a command in its container.
fn candidate_of(plan: &Plan, effect: &Effect) -> Option<MemberServer> {
    let Goal::Promote { to, .. } = &plan.goal else { return None };
    let (Effect::Command { pod, container, .. } | Effect::Poll { pod, container, .. }) = effect else { return None };
    (pod.name == to.0).then(|| MemberServer { pod: pod.clone(), container: container.clone(), host: None })
}

/// Ends the sessions that have reached the candidate through a Service.
fn disconnect_from_candidate(run: &Run) -> Option<Step> {
    let steps = run.plan.steps.get(..=run.plan.point_of_no_return()?)?;
    let was_redirected = run.changes().any(|step| step.effect.redirects_clients() && steps.contains(step));
    let promoter = crate::engines::by_name(&run.plan.engine)?.promoter.as_ref()?;
    let operation = (promoter.disconnect_clients)().filter(|_| was_redirected)?;
    let mut with_reversals = steps.iter().cloned().chain(steps.iter().filter_map(Step::reversed));
    let candidate = with_reversals.find_map(|step| candidate_of(&run.plan, &step.effect))?;
    Some(Step {
        when: When::UnlessApplied,
        requires: Vec::from_iter(roles_unchanged(run)),
        applied_when: AppliedWhen::Observed(Check::NoClients { pod: candidate.name() }),
        ..candidate.disconnect_clients(operation)
    })
}

/// The undo of a promotion, or of the eviction of a primary, makes the old primary writable: no other member may have become the primary.
fn roles_unchanged(run: &Run) -> Option<Check> {
    let plan = &run.plan;
    let Goal::Promote { from: Some(from), .. } = &plan.goal else {
        let mut started = plan.steps.iter().enumerate().filter(|(index, _)| run.progress(*index) != Progress::Waiting);
        return started.find_map(|(_, step)| evicted_primary_not_replaced(step));
    };
    // A failover manager keeps a single primary, but it does not change a selector.
    let moves_clients = run.changes().any(|step| matches!(step.effect, Effect::SetServiceSelector { .. }));
    // Nor does it know of a fence.
    let has_fence = plan.write_pause.is_some_and(|pause| Some(pause.first) < plan.point_of_no_return());
    let check = Check::NoPrimaryExcept { pods: vec![from.clone()], unless_managed: !moves_clients && !has_fence };
    plan.point_of_no_return().map(|_| check)
}

/// The primary that a run has stopped or demoted, and that its undo makes writable again.
pub fn restored_primary(run: &Run) -> Option<PodName> {
    let check = roles_unchanged(run)?;
    if let Check::NotReplaced { pod } = check {
        return Some(pod);
    }
    let Goal::Promote { from, .. } = &run.plan.goal else { return None };
    from.clone()
}

/// The undo of a migration must remove its copy and its taint even if the member was scaled away and never becomes ready.
fn unless_scaled_down(plan: &Plan, checks: &[Check]) -> Vec<Check> {
    let planned = plan.steps.iter().flat_map(|step| &step.ensures).find_map(|check| {
        if let (Goal::Migrate { .. }, Check::Ready { ordinals }) = (&plan.goal, check) { Some(*ordinals) } else { None }
    });
    let Some(from) = planned else { return checks.to_vec() };
    checks.iter().map(|check| Check::UnlessScaledDown { from, check: Box::new(check.clone()) }).collect()
}

/// The requirements of an undo step: the StatefulSet was not scaled by another user, and a migrated member has not run elsewhere. For a
/// rebuilt member also that its old volume exists, that another member is the primary, and that it still replicates: it has no
/// data of its own then.
fn undo_preconditions(step: &Step, when: When) -> Vec<Check> {
    let replicas = |check: &&Check| matches!(check, Check::Replicas { .. });
    let replicas_unchanged = step.applied_when.check().filter(replicas);
    let also_guards_undo = |check: &&Check| {
        // A failover manager may start a failover of its own while the primary is fenced.
        matches!(check, Check::Engine(check) if check.code == EngineCheck::REPORTED_AS_PRIMARY)
            || matches!(check, Check::VolumeKept { .. } | Check::OtherPrimary { .. } | Check::OtherCopies { .. })
    };
    let kept = step.requires.iter().filter(also_guards_undo).cloned();
    let still_replicating = if when == When::Always { still_replicating(step) } else { Vec::new() };
    let unused = if let (Undo::PointOfNoReturn { .. }, Effect::Relocate { relocation, .. }) = (&step.undo, &step.effect)
    {
        Some(Check::NewVolumesUnused(relocation.clone()))
    } else if let Effect::Resize(ResizeEffect::Recreate(..)) = &step.effect {
        Some(Check::Resize(ResizeCheck::NotDeleted))
    } else {
        None
    };
    // The controller would replace the outdated pods at once, whatever their roles are.
    let updated = if let Effect::HoldRollout { set, held: true } = &step.effect {
        Some(Check::Restart(RestartCheck::Updated(set.clone())))
    } else {
        None
    };
    replicas_unchanged.cloned().into_iter().chain(unused).chain(updated).chain(kept).chain(still_replicating).collect()
}

/// The check before a removed member starts again. Without its own PVC it is a new member. If another one has lost its PVC, the member
/// may have the last copy of the data, and would discard it in a resync.
fn claims_kept(run: &Run, step: &Step) -> Option<Check> {
    let is_deleted = |planned: &ObjectRef| {
        let deletes =
            |step: &Step| matches!(&step.effect, Effect::DeleteClaim { claim, .. } if claim.uid == planned.uid);
        run.plan.steps.iter().enumerate().any(|(index, step)| deletes(step) && run.progress(index) == Progress::Done)
    };
    let claims = || run.plan.claims.iter().filter(|claim| !is_deleted(claim)).cloned().collect();
    matches!(step.effect, Effect::SetReplicas { from, to } if to < from).then(|| Check::ClaimsKept { claims: claims() })
}

/// The checks that a rebuilt member replicates. They are repeated before every attempt, so they must end when the undo has evicted it.
fn still_replicating(step: &Step) -> Vec<Check> {
    let Effect::Relocate { relocation, .. } = &step.effect else { return Vec::new() };
    let until_evicted = |check: &Check| {
        let check = Box::new(check.clone());
        match relocation.required_node() {
            Some(node) => Some(Check::WhileOnNode { pod: relocation.member.clone(), node, check }),
            None => Some(Check::WhileReleased { volume: relocation.claims.first()?.volume.clone(), check }),
        }
    };
    step.ensures
        .iter()
        .filter(|check| relocation.empty && matches!(check, Check::Engine(_)))
        .filter_map(until_evicted)
        .collect()
}

/// Refuses to undo a run after its point of no return.
pub fn check_reversible(run: &Run, undo: &Plan) -> Option<Objection> {
    // The target node may have failed before the member has started there.
    let can_return = run.is_unfinished() && undo.stage(Stage::SwapBack).is_some();
    let is_decided = can_return && matches!(undo.volume, Some(VolumeChoice::Old | VolumeChoice::Current));
    let why = run.irreversible_reason().filter(|_| !is_decided)?;
    let past = format!("run {} is past its point of no return", run.plan.id);
    let refuse = |measured: String| Rule::Irreversible.permanent(measured);
    // Text from a journal is never a hint.
    Some(if let Goal::Promote { from: Some(from), failover: false, .. } = &run.plan.goal {
        let set = &run.plan.workload;
        let command = kubectl("stateful promote {} --to {} -n {}", &[&set.name, from, &set.namespace]);
        let when = if run.is_unfinished() { "once it has finished, " } else { "" };
        refuse(past).hint(format!("{when}switch back with `{command}`"))
    } else if run.plan.is_failover() {
        refuse(format!("{past}: the old primary can only return as a replica"))
    } else {
        let hint = can_return.then(|| "to start it with its older data on its old node, pass --volume old".to_owned());
        Objection { hint, ..refuse(format!("{past}: {why}")) }
    })
}

/// The reasons against an undo that its journal shows.
pub fn undo_risks(run: &Run, undo: &Plan) -> Vec<Objection> {
    let old_role = run.rebuilt_with_unknown_role().map(|member| {
        let measured = format!(
            "{member} was no working replica when it was rebuilt: on its old volume, it may start as a second primary"
        );
        Rule::OldRole.permanent(measured).hint("if it was a replica")
    });
    let stale = run
        .stale_primary_risk()
        .map(|why| Rule::StaleData.permanent(why).hint("to discard the newer data of the replicas"));
    let nothing =
        (undo.steps.is_empty() && !undo.notes.is_empty()).then(|| Rule::Irreversible.permanent(undo.notes.join("; ")));
    [old_role, stale, nothing].into_iter().flatten().collect()
}
