//! The plan that undoes a run, in reverse order.

use jiff::Timestamp;

use crate::model::{Command, Known, Objection, PodName, Request, Rule, Snapshot, Verdict};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{
    Check, DowntimeStage, Effect, EngineCheck, Goal, MemberIs, ObjectRef, Phase, Plan, Progress,
    RelocatedClaim, ResizeEffect, Returns, RolesHave, Run, RunId, SafeTo, SetHas, Stage, Step,
    StoppedMember, Timeout, Undo, UndoRules, VolumeChoice, VolumeIs, When,
};
use crate::planner::operations::adopt::ReplicaUndo;
use crate::planner::operations::migrate;
use crate::planner::parts::downtime::{self, Downtime, Start, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::hold;
use crate::planner::{START_TIMEOUT, Situation};

/// The minimum timeout of a step. A short timeout of the run may be why it stopped, and must not
/// stop the undo as well.
const MIN_STEP_TIMEOUT: Timeout = Timeout::seconds(10 * 60);

/// Plans the undo of a run. A step whose effect may have been sent counts as done: its undo checks
/// whether there is anything to revert.
pub fn undo(run: &Run, id: RunId, now: Timestamp) -> Plan {
    if run.irreversible_reason().is_some()
        && let Some(plan) = way_back(run, id.clone(), now)
    {
        return plan;
    }
    let (plan, steps) = reverse(run, id, now, |_| false);
    plan.with_phases([steps])
}

/// The member that a run has started with other data, and that its undo must stop again.
pub fn stopped_by_undo(run: &Run) -> Option<&StoppedMember> {
    let stopped = run.plan.stopped.as_ref()?;
    let has_other_data = matches!(stopped.returns, Returns::Replaced | Returns::Rebuilt);
    (has_other_data && run.has_reached_start() && run.irreversible_reason().is_none())
        .then_some(stopped)
}

/// Plans the undo of a run as a downtime of the member that is [`stopped_by_undo`]. The server has
/// other data than the journal knows of, so its preparation is planned from the present state.
pub fn undo_with_downtime(
    situation: &Situation<'_>,
    run: &Run,
    earlier: &StoppedMember,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let member = &earlier.name;
    let replicas = if earlier.returns == Returns::Replaced {
        ReplicaUndo::of(situation, &run.plan, member)
    } else {
        ReplicaUndo::default()
    };
    let (mut plan, reversed) = reverse(run, id, now, |effect| replicas.replaces_undo_of(effect));
    plan.left_down = replicas.left_down;

    // The first step reverts the start of the member, and its checks refuse the whole undo.
    let Some((stop, while_down)) = reversed.steps.split_first() else {
        return plan;
    };
    // On its old volumes, the member works only if it did before.
    let is_awaited = earlier.is_working && !run.undo_violates(Rule::OldRole);
    let work = Work {
        requires: stop.requires.clone(),
        before_stop: vec![reversed.with(replicas.stop)],
        stop: vec![reversed.with([stop.clone()])],
        while_down: vec![
            reversed.with(while_down.to_vec()),
            reversed.with(replicas.release),
        ],
        start: is_awaited.then(|| Start::until_responding(member, START_TIMEOUT)),
        ..Work::default()
    };

    let mut working = replicas.stopped;
    working.retain(|replica| downtime::is_working(situation, replica));
    let stopped = downtime::stopped(situation, member, earlier.returns);
    Downtime::together_with(situation, stopped, &working).plan(Draft::new(plan), work)
}

/// An undo without phases, and the phase that reverts all effects which are not `skipped`.
fn reverse(
    run: &Run,
    id: RunId,
    now: Timestamp,
    is_skipped: impl Fn(&Effect) -> bool,
) -> (Plan, Phase) {
    let guards = || run.undo_rules().flat_map(|rules| &rules.requires).cloned();
    let mut steps = Vec::new();
    let mut notes = Vec::new();
    let is_protected = run
        .plan
        .stage(Stage::Protect)
        .is_some_and(|(step, _)| run.progress(step) == Progress::Done);
    for (index, step, rules) in reverse_order(run) {
        if is_skipped(&step.effect) {
            continue;
        }
        let may_restore_claim = matches!(
            (&step.undo, &step.effect),
            (Undo::PointOfNoReturn { .. }, Effect::Relocate { .. })
        );
        let when = match run.progress(index) {
            // Another user may have deleted a PVC, so the undo of a copy always starts with the
            // check that the member has its volumes.
            Progress::Waiting if may_restore_claim && is_protected => When::Always,
            Progress::Waiting => continue,
            // The step may or may not have been applied.
            Progress::Began => When::UnlessApplied,
            Progress::Done => When::Always,
        };
        if let Undo::Impossible { why } = &step.undo {
            notes.push(text!("{} cannot be undone: {}", step.effect, why));
            if let (Some(note), When::Always) = (&rules.barrier, when) {
                notes.push(note.clone().into());
                break;
            }
        }

        let Some(mut reversed) = step.reversed() else {
            continue;
        };
        // `kubectl apply` may have restored the replicas already. A drain, and the pause for a
        // save, end with their pod.
        let drain = run.plan.first_step_of(DowntimeStage::Drain);
        let ends_with_pod = [drain, run.plan.save_step()].contains(&Some(index));
        reversed.when = if ends_with_pod || matches!(step.effect, Effect::SetReplicas { .. }) {
            When::UnlessApplied
        } else {
            when
        };
        reversed.requires = undo_preconditions(step);
        reversed.requires.extend(still_replicating(run, index));
        reversed.requires.extend(claims_kept(run, step));
        reversed.requires.extend(can_start(run, &reversed.effect));
        reversed.requires.extend(guards());
        reversed.timeout = step.timeout.max(MIN_STEP_TIMEOUT);
        steps.push(reversed);
    }

    // An undo that cannot start the member is refused before it changes anything, so that `resume`
    // remains possible.
    let kept = steps
        .iter()
        .flat_map(|step| &step.requires)
        .find(|check| matches!(check, Check::ClaimsKept(_)))
        .cloned();
    if let Some(first) = steps.first_mut() {
        if let Some(kept) = kept
            && !first.requires.contains(&kept)
        {
            first.requires.push(kept);
        }
        if !run.is_unfinished() {
            first.requires.extend(
                run.undo_rules()
                    .flat_map(|rules| &rules.requires_if_finished)
                    .cloned(),
            );
        }
        notes.extend(run.undo_rules().flat_map(|rules| &rules.notes).cloned());
    }

    let last = run.undo_rules().find_map(|rules| rules.finally.as_deref());
    steps.extend(last.map(|step| Step {
        requires: guards().collect(),
        ..step.clone()
    }));
    let roles_known = run
        .restored_primary()
        .map(|pod| Check::Roles(RolesHave::NoUnknownExcept(vec![pod.clone()])));
    let plan = Plan {
        unverified: run.plan.unverified,
        notes,
        ..run.plan.empty_undo(id, now)
    };
    let phase = Phase {
        invariants_after_resume: Vec::from_iter(roles_known),
        ..Phase::of(steps)
    };
    (plan, phase)
}

/// The check that ends a command in the stopped member, if that waits for a server which crashes.
fn can_start(run: &Run, effect: &Effect) -> Option<Check> {
    let member = &run.plan.stopped.as_ref()?.name;
    let has_stopped = run.progress(run.plan.stop_step()?) != Progress::Waiting;
    let is_in_member = matches!(effect, Effect::Poll { pod, .. } if pod.name == member.0);
    (has_stopped && is_in_member).then(|| Check::Member(member.clone(), MemberIs::NotFailing))
}

/// The pod of the candidate of an exchange, if an [`undo`] needs it and no new one could start.
/// Without it there is still the [`way_back`], which loses nothing at this point.
///
/// During the promotion, the candidate stays held until that pod has cancelled it. In a failover,
/// a new pod may wait for the failed primary, so the held one is needed before the promotion too.
pub fn promoting_pod(run: &Run) -> Option<&ObjectRef> {
    let candidate = WayBackSteps::of(&run.plan)?.candidate;
    let is_needed = match run.progress(run.plan.point_of_no_return()?) {
        Progress::Waiting => {
            let is_hold = |step: &Step| matches!(step.effect, Effect::Hold { .. });
            run.plan.goal.is_failover() && run.changes().any(is_hold)
        }
        Progress::Began => true,
        Progress::Done => false,
    };
    if !is_needed {
        return None;
    }
    run.plan
        .steps()
        .find_map(|step| deleted_pod(step, candidate))
}

/// The pod of a member, if a step deletes it.
fn deleted_pod<'s>(step: &'s Step, member: &PodName) -> Option<&'s ObjectRef> {
    let Effect::DeletePod { pod, .. } = &step.effect else {
        return None;
    };
    (pod.name == member.0).then_some(pod)
}

/// What the return of a primary to its own volumes costs, once an exchange has promoted the
/// candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WayBack {
    /// No client can have written to the promoted data.
    Lossless,
    /// The primary may have run with the promoted data, and a replica may have its writes.
    BehindReplica,
    /// The same, but no replica runs, so no other way leads to a primary.
    LastResort,
}

/// The parts of an exchange of volumes that its undo needs after the point of no return.
struct WayBackSteps<'p> {
    /// The steps that start the primary with its own volumes.
    steps: &'p [Step],
    /// The member that gets those volumes otherwise.
    candidate: &'p PodName,
    /// The number of the step in which the candidate gets them.
    closed_by: usize,
}

impl<'p> WayBackSteps<'p> {
    fn of(plan: &'p Plan) -> Option<Self> {
        let steps = plan
            .phases
            .iter()
            .map(|phase| &phase.undo.way_back)
            .find(|steps| !steps.is_empty())?;
        let (closed_by, rebinding) = plan.rebindings().last()?;
        Some(Self {
            steps,
            candidate: &rebinding.member,
            closed_by,
        })
    }
}

/// Plans the return of a primary to its own volumes in an exchange. The data of the candidate may
/// have been promoted, and stays fenced.
pub fn way_back(run: &Run, id: RunId, now: Timestamp) -> Option<Plan> {
    let WayBackSteps {
        steps,
        candidate,
        closed_by,
    } = WayBackSteps::of(&run.plan)?;
    if run.progress(closed_by) != Progress::Waiting {
        return None;
    }

    let empty = run.plan.empty_undo(id, now);

    // The candidate of a failover has the only data that works, and the failed primary stays
    // fenced.
    if run.plan.goal.is_failover() && run.irreversible_reason().is_none() {
        let set = &run.plan.workload;
        // With OrderedReady, the controller creates no pod after that of the fenced primary.
        let notes = vec![text!(
            "the failed primary stays fenced; once {candidate} runs again, start a new failover; \
             if it gets no pod, see {}",
            kubectl("stateful status {} -n {}", &[&set.name, &set.namespace])
        )];
        return Some(Plan { notes, ..empty }.with_phases([Phase::of([hold::release(candidate)])]));
    }

    // The primary accepts writes before the steps for the candidate, which may fail.
    let fences_candidate =
        |step: &Step| matches!(&step.effect, Effect::Rebind(rebinding) if rebinding.fenced);
    let (of_primary, of_candidate) = steps.split_at(steps.iter().position(fences_candidate)?);
    let mut steps = of_primary.to_vec();

    // Revert the preparations of all members but the candidate.
    let preparations: Vec<&Step> = run
        .plan
        .steps()
        .take(run.plan.point_of_no_return()?)
        .collect();
    for step in preparations.into_iter().rev() {
        let keeps_down = matches!(step.effect, Effect::Fence { .. } | Effect::Hold { .. });
        let changes_candidate = step.effect.members().last() == Some(&candidate.as_str());
        if !keeps_down
            && !changes_candidate
            && let Some(mut reversed) = step.reversed()
        {
            reversed.requires.extend(can_start(run, &reversed.effect));
            steps.push(reversed);
        }
    }
    steps.extend_from_slice(of_candidate);
    for step in &mut steps {
        step.timeout = step.timeout.max(MIN_STEP_TIMEOUT);
    }

    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[candidate, &run.plan.workload.namespace],
    );
    let mut notes = vec![text!(
        "the volume of {candidate} is kept; while {candidate} has it, it stays fenced: run {}",
        rebuild
    )];
    notes.extend_from_slice(&run.plan.way_back_notes);
    Some(Plan { notes, ..empty }.with_phases([Phase::of(steps)]))
}

/// Whether an undo only releases the candidate of a failover. It then has none of the risks of a
/// primary that starts again.
pub fn leaves_primary_fenced(run: &Run, undo: &Plan) -> bool {
    let is_release = |step: &Step| matches!(step.effect, Effect::Release { .. });
    run.plan.goal.is_failover() && undo.step_count() == 1 && undo.steps().all(is_release)
}

/// The steps of a run with their numbers and rules, in the order in which they are undone.
fn reverse_order(run: &Run) -> Vec<(usize, &Step, &UndoRules)> {
    let deferred = run.undo_rules().find_map(|rules| rules.defers.as_ref());
    let is_deferred = |step: &Step| {
        let (Effect::Command { pod, .. } | Effect::Poll { pod, .. }) = &step.effect else {
            return false;
        };
        deferred.is_some_and(|member| member.0 == pod.name) && !step.undo.is_final()
    };
    let phases = run.plan.numbered_phases();
    let mut steps: Vec<_> = phases
        .flat_map(|(numbers, phase)| {
            numbers
                .zip(&phase.steps)
                .map(|(index, step)| (index, step, &phase.undo))
        })
        .collect();
    steps.sort_by_key(|(index, step, rules)| {
        (
            !rules.is_first,
            is_deferred(step),
            std::cmp::Reverse(*index),
        )
    });
    steps
}

/// Why an old volume of `member` that one of these runs has kept may have the only copy of the
/// data.
pub fn lost_source(runs: &[&Run], member: &PodName, snapshot: &Snapshot) -> Option<String> {
    let relocations = || {
        runs.iter()
            .filter_map(|run| Some((run, run.plan.stage(Stage::Swap)?)))
    };
    let is_retained = |old: &RelocatedClaim| {
        snapshot.volumes.iter().any(|volume| {
            volume.meta.uid == old.volume.uid && (volume.is_unused() || volume.phase != "Bound")
        })
    };
    // A migration replaces a PVC, but keeps its data.
    let is_relocated = |source: &ObjectRef| {
        relocations().any(|(run, (swap, other))| {
            run.progress(swap) == Progress::Done
                && other
                    .claims
                    .iter()
                    .any(|relocated| relocated.claim == *source)
        })
    };
    let is_gone = |volume: &ObjectRef| {
        let mut migrated = relocations().flat_map(|(_, (_, other))| &other.claims);
        matches!(snapshot.volume(&volume.uid), Known::Value(None))
            && !migrated.any(|one| one.volume == *volume)
    };
    let mut sources = Vec::new();
    for (_, (_, relocation)) in relocations() {
        if relocation.member == *member && relocation.claims.iter().any(is_retained) {
            for source in relocation.sources.iter().filter(|one| !is_relocated(one)) {
                match volume_after_switchovers(runs, source) {
                    Some(volume) if is_gone(volume) => {
                        let (claim, volume) = (&source.name, &volume.name);
                        return Some(format!("pv/{volume} of pvc/{claim} was deleted"));
                    }
                    Some(_) => {}
                    None => sources.push(source.clone()),
                }
            }
        }
    }
    match super::checks::are_claims_kept(snapshot, &sources) {
        Verdict::Passes => None,
        Verdict::Fails(Objection { reason: why, .. }) => Some(why),
    }
}

/// The PV that has the data of a PVC after exchanges have replaced that; `None` if none has. A
/// switchover gives it the data of a replica that was in sync. A failover may not: its source was
/// lost, perhaps before a member had resynced.
fn volume_after_switchovers<'r>(runs: &[&'r Run], claim: &ObjectRef) -> Option<&'r ObjectRef> {
    let mut in_order = runs.to_vec();
    in_order.sort_by_key(|run| run.plan.made_at);
    let mut current = None;
    for run in in_order {
        let Goal::Exchange {
            failover: false, ..
        } = run.plan.goal
        else {
            continue;
        };
        for (step, rebinding) in run.plan.rebindings() {
            let Some(rebound) = rebinding.claims.iter().find(|one| one.name == claim.name) else {
                continue;
            };
            let had_data = run.plan.claims.contains(claim) || current == Some(&rebound.from);
            if had_data && run.progress(step) == Progress::Done {
                current = Some(&rebound.to);
            }
        }
    }
    current
}

/// The preconditions of the step that reverts `step`.
fn undo_preconditions(step: &Step) -> Vec<Check> {
    let mut checks = Vec::new();

    // No other user has scaled the StatefulSet.
    if let Some(replicas @ Check::Set(SetHas::Replicas(_))) = step.applied_when.check() {
        checks.push(replicas.clone());
    }
    // A migrated member has not run with its new volumes.
    if let Effect::Relocate { relocation, .. } = &step.effect
        && let Undo::PointOfNoReturn { .. } = step.undo
    {
        checks.push(Check::NewVolumesUnused(relocation.clone()));
    }
    if let Effect::Resize(ResizeEffect::Recreate(..)) = &step.effect {
        checks.push(Check::Set(SetHas::NoDeletion));
    }
    // The controller would replace the outdated pods at once, whatever their roles are.
    if let Effect::FreezeRollout { set, frozen: true } = &step.effect {
        checks.push(Check::Set(SetHas::UpdatedPods(set.clone())));
    }

    checks.extend(
        step.requires
            .iter()
            .filter(|check| also_guards_undo(check))
            .cloned(),
    );
    checks
}

/// Whether a precondition of a step is one of its undo, too.
fn also_guards_undo(check: &Check) -> bool {
    if let Check::Engine(check) = check {
        // A failover manager may start a failover of its own while the primary is fenced.
        return check.code == EngineCheck::REPORTED_AS_PRIMARY;
    }
    matches!(
        check,
        Check::Volume(_, VolumeIs::Kept)
            | Check::Roles(RolesHave::PrimaryOtherThan(_))
            | Check::Safe(SafeTo::Empty(_))
    )
}

/// The check before a removed member starts again. Without its own PVC it is a new member. If
/// another one has lost its PVC, the member may have the last copy of the data, and would discard
/// it in a resync.
fn claims_kept(run: &Run, step: &Step) -> Option<Check> {
    let is_scale_down = matches!(step.effect, Effect::SetReplicas { from, to } if to < from);
    if !is_scale_down {
        return None;
    }

    let mut claims = run.plan.claims.clone();
    for (index, step) in run.plan.steps().enumerate() {
        if let Effect::DeleteClaim { claim: deleted, .. } = &step.effect
            && run.progress(index) == Progress::Done
        {
            claims.retain(|claim| claim.uid != deleted.uid);
        }
    }
    Some(Check::ClaimsKept(claims))
}

/// The checks before the undo of step `index`, if that is the swap of a rebuild: a member that
/// still replicates has no data of its own. They are repeated before every attempt, so they must
/// end when the undo has evicted it.
fn still_replicating(run: &Run, index: usize) -> Vec<Check> {
    let Some((swap, relocation)) = run.plan.stage(Stage::Swap) else {
        return Vec::new();
    };
    // The next step waits until the member replicates.
    let Some(wait) = run.plan.step(swap + 1) else {
        return Vec::new();
    };
    if index != swap || run.progress(swap + 1) != Progress::Done {
        return Vec::new();
    }
    let until_evicted = |check: &Check| Check::Unless {
        exception: Box::new(Check::Member(relocation.member.clone(), MemberIs::Held)),
        check: Box::new(check.clone()),
    };
    wait.ensures
        .iter()
        .filter(|check| relocation.empty && matches!(check, Check::Engine(_)))
        .map(until_evicted)
        .collect()
}

/// Refuses to undo a run after its point of no return.
pub fn check_reversible(run: &Run, undo: &Plan, cost: Option<WayBack>) -> Option<Objection> {
    // The target node may have failed before the member has started there.
    let can_return = run.is_unfinished()
        && undo
            .stage(Stage::SwapBack)
            .is_some_and(|(_, relocation)| !relocation.empty && !relocation.is_absent);
    let has_way_back = undo.rebindings().next().is_some();
    if can_return && matches!(undo.volume, Some(VolumeChoice::Old | VolumeChoice::Current)) {
        return None;
    }
    let loses_nothing = cost == Some(WayBack::Lossless) && !run.plan.goal.is_failover();
    if has_way_back && (undo.volume == Some(VolumeChoice::Old) || loses_nothing) {
        return None;
    }

    let why = run.irreversible_reason()?;
    let objection = Rule::Irreversible.permanent(format!(
        "run {} is past its point of no return",
        run.plan.id
    ));
    let set = &run.plan.workload;
    let promote = |member: &PodName| {
        kubectl(
            "stateful promote {} --to {} -n {}",
            &[&set.name, member, &set.namespace],
        )
    };

    // A journal may be forged, so the fixes are made from its goal, and not from its texts.
    let goal = &run.plan.goal;
    if let Goal::Promote {
        from: Some(from),
        failover: false,
        ..
    } = goal
    {
        let when = if run.is_unfinished() {
            "once it has finished, "
        } else {
            ""
        };
        return Some(objection.fix(text!("{when}switch back with {}", promote(from))));
    }
    if has_way_back && let Some(primary) = goal.new_primary() {
        if cost == Some(WayBack::BehindReplica) {
            return Some(objection.detail(format!(
                "another member may have writes that the old volumes of {primary} lack"
            )));
        }
        return Some(objection.fix(format!(
            "to start {primary} with its old volumes, without what it has written since, pass \
             --volume old"
        )));
    }
    if let Goal::Exchange {
        candidate,
        failover: false,
        ..
    } = goal
    {
        return Some(objection.fix(text!("{} exchanges the volumes again", promote(candidate))));
    }

    let objection = objection.detail(why);
    if let Goal::ScaleUp { from, .. } = goal
        && !run.is_unfinished()
    {
        let request = Request::ScaleDown {
            set: set.name.clone(),
            replicas: *from,
        };
        let scale_down = Command::plugin(&set.namespace, request).line();
        return Some(objection.fix(text!("remove the new members with {}", scale_down)));
    }
    if can_return {
        return Some(objection.fix(migrate::RETURN_TO_OLD));
    }
    Some(objection)
}

/// The reasons against an undo that its journal shows.
pub fn undo_risks(run: &Run, undo: &Plan) -> Vec<Objection> {
    if leaves_primary_fenced(run, undo) {
        return Vec::new();
    }

    let mut objections = Vec::new();
    for (rule, why) in run.undo_rules().flat_map(|rules| &rules.risks) {
        // A journal may be forged, so its text is never shown as a fix.
        let condition = if *rule == Rule::OldRole {
            "if it was a replica"
        } else if *rule == Rule::NotPromoted {
            "if no election is under way"
        } else {
            "to discard the newer data of the replicas"
        };
        objections.push(rule.permanent(why).fix(condition));
    }

    if reverts_nothing(undo) {
        objections
            .push(Rule::Irreversible.permanent(Text::join(&undo.notes, "; ").without_flags()));
    }
    objections
}

/// Whether a run has made changes, and none of them can be undone. The notes then list them.
pub(super) fn reverts_nothing(undo: &Plan) -> bool {
    undo.phases.is_empty() && !undo.notes.is_empty()
}
