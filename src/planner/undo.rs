//! The plan that undoes a run, in reverse order.

use jiff::Timestamp;

use crate::model::{Objection, PodName, Rule, Snapshot, Verdict};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{
    Check, Effect, EngineCheck, Goal, MemberIs, ObjectRef, Phase, Plan, Progress, RelocatedClaim,
    ResizeEffect, RolesHave, Run, RunId, SafeTo, SetHas, Stage, Step, Timeout, Undo, UndoRules,
    VolumeChoice, VolumeIs, When,
};

/// The minimum timeout of a step. A short timeout of the run may be why it stopped, and must not
/// stop the undo as well.
const MIN_STEP_TIMEOUT: Timeout = Timeout::seconds(10 * 60);

/// Plans the undo of a run. A step whose effect may have been sent counts as done: its undo checks
/// whether there is anything to revert.
pub fn undo(run: &Run, id: RunId, now: Timestamp) -> Plan {
    let guards = || run.undo_rules().flat_map(|rules| &rules.requires).cloned();
    if let Some(plan) =
        way_back(run, id.clone(), now).filter(|_| run.irreversible_reason().is_some())
    {
        return plan;
    }
    let (mut steps, mut notes) = (Vec::new(), Vec::new());
    let is_protected = run
        .plan
        .stage(Stage::Protect)
        .is_some_and(|(step, _)| run.progress(step) == Progress::Done);
    for (index, step, rules) in reverse_order(run) {
        let may_restore_claim = matches!(
            (&step.undo, &step.effect),
            (Undo::PointOfNoReturn { .. }, Effect::Relocate { .. })
        );
        let when = match run.progress(index) {
            // Another user may have deleted a PVC, so the undo of a copy always starts with the
            // check that the member has its volumes.
            Progress::Waiting if may_restore_claim && is_protected => When::Always,
            Progress::Waiting => continue,
            // It may or may not have been applied.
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
        steps.extend(step.reversed().map(|reversed| {
            Step {
                // `kubectl apply` may have restored the replicas already.
                when: if matches!(step.effect, Effect::SetReplicas { .. }) {
                    When::UnlessApplied
                } else {
                    when
                },
                requires: undo_preconditions(step, when)
                    .into_iter()
                    .chain(claims_kept(run, step))
                    .chain(guards())
                    .collect(),
                timeout: step.timeout.max(MIN_STEP_TIMEOUT),
                ..reversed
            }
        }));
    }
    // An undo that cannot start the member is refused before it changes anything, so that `resume`
    // remains possible.
    let kept = steps
        .iter()
        .flat_map(|step| &step.requires)
        .find(|check| matches!(check, Check::ClaimsKept(_)))
        .cloned();
    if let Some(first) = steps.first_mut() {
        first
            .requires
            .extend(kept.filter(|kept| !first.requires.contains(kept)));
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
    let plan = run.plan.sibling(
        id,
        Goal::Undo {
            of: run.plan.id.clone(),
        },
    );
    Plan {
        made_at: now,
        unverified: run.plan.unverified,
        notes,
        ..plan
    }
    .with_phases([Phase {
        holds_after_absence: Vec::from_iter(roles_known),
        ..Phase::of(steps)
    }])
}

/// The pod of the candidate, if an exchange has stopped during the promotion of its data. An
/// [`undo`] needs that pod to cancel the promotion, and a new one cannot start while it is fenced.
/// Without it there is still the [`way_back`], which loses nothing at this point.
pub fn promoting_pod(run: &Run) -> Option<&ObjectRef> {
    let Goal::Exchange { candidate, .. } = &run.plan.goal else {
        return None;
    };
    (run.progress(run.plan.point_of_no_return()?) == Progress::Began).then_some(())?;
    run.plan.steps().find_map(|step| {
        let Effect::DeletePod { pod, .. } = &step.effect else {
            return None;
        };
        (pod.name == candidate.0).then_some(pod)
    })
}

/// Plans the return of a primary to its own volumes in an exchange. The data of the candidate may
/// have been promoted, and stays fenced.
pub fn way_back(run: &Run, id: RunId, now: Timestamp) -> Option<Plan> {
    let Goal::Exchange { candidate, .. } = &run.plan.goal else {
        return None;
    };
    let (last, _) = run.plan.rebindings().last()?;
    let rebind = run
        .plan
        .phases
        .iter()
        .find_map(|phase| phase.undo.way_back.as_deref());
    let rebind = rebind.filter(|_| run.progress(last) == Progress::Waiting)?;
    let is_reverted = |step: &&Step| {
        !matches!(step.effect, Effect::Fence { .. })
            && step.effect.members().last() != Some(&candidate.as_str())
    };
    let earlier = run
        .plan
        .steps()
        .take(run.plan.point_of_no_return()?)
        .filter(is_reverted)
        .collect::<Vec<_>>();
    let reversals = earlier
        .into_iter()
        .rev()
        .filter_map(Step::reversed)
        .map(|step| Step {
            timeout: MIN_STEP_TIMEOUT,
            ..step
        });
    let stop = run.plan.steps().filter(
        |step| matches!(&step.effect, Effect::DeletePod { pod, .. } if pod.name == candidate.0),
    );
    let steps = stop
        .map(|step| Step {
            requires: Vec::new(),
            ..step.clone()
        })
        .chain([rebind.clone()])
        .chain(reversals);
    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[candidate, &run.plan.workload.namespace],
    );
    let notes = vec![text!(
        "{candidate} stays fenced, and its volume is kept; afterwards run {}",
        rebuild
    )];
    let plan = run.plan.sibling(
        id,
        Goal::Undo {
            of: run.plan.id.clone(),
        },
    );
    Some(
        Plan {
            made_at: now,
            notes,
            ..plan
        }
        .with_phases([Phase::of(steps)]),
    )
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
        snapshot
            .volumes
            .iter()
            .any(|one| one.meta.uid == old.volume.uid && one.phase != "Bound")
    };
    // Such a PVC was replaced together with its data.
    let is_relocated = |source: &ObjectRef| {
        relocations().any(|(run, (swap, other))| {
            run.progress(swap) == Progress::Done
                && other.claims.iter().any(|one| one.claim == *source)
        })
    };
    let own = relocations()
        .map(|(_, (_, one))| one)
        .filter(|one| one.member == *member && one.claims.iter().any(is_retained));
    let sources: Vec<_> = own
        .flat_map(|one| &one.sources)
        .filter(|one| !is_relocated(one))
        .cloned()
        .collect();
    match super::checks::are_claims_kept(snapshot, &sources) {
        Verdict::Holds => None,
        Verdict::Fails(Objection { measured: why, .. }) => Some(why),
    }
}

/// The requirements of an undo step: the StatefulSet was not scaled by another user, and a migrated
/// member has not run elsewhere. For a rebuilt member also that its old volume exists, that another
/// member is the primary, and that it still replicates: it has no data of its own then.
fn undo_preconditions(step: &Step, when: When) -> Vec<Check> {
    let replicas = |check: &&Check| matches!(check, Check::Set(SetHas::Replicas(_)));
    let replicas_unchanged = step.applied_when.check().filter(replicas);
    let also_guards_undo = |check: &&Check| {
        // A failover manager may start a failover of its own while the primary is fenced.
        matches!(check, Check::Engine(check) if check.code == EngineCheck::REPORTED_AS_PRIMARY)
            || matches!(
                check,
                Check::Volume(_, VolumeIs::Kept)
                    | Check::Roles(RolesHave::PrimaryOtherThan(_))
                    | Check::Safe(SafeTo::Empty(_))
            )
    };
    let kept = step.requires.iter().filter(also_guards_undo).cloned();
    let still_replicating = if when == When::Always {
        still_replicating(step)
    } else {
        Vec::new()
    };
    let unused = if let (Undo::PointOfNoReturn { .. }, Effect::Relocate { relocation, .. }) =
        (&step.undo, &step.effect)
    {
        Some(Check::NewVolumesUnused(relocation.clone()))
    } else if let Effect::Resize(ResizeEffect::Recreate(..)) = &step.effect {
        Some(Check::Set(SetHas::NoDeletion))
    } else {
        None
    };
    // The controller would replace the outdated pods at once, whatever their roles are.
    let updated = if let Effect::HoldRollout { set, held: true } = &step.effect {
        Some(Check::Set(SetHas::UpdatedPods(set.clone())))
    } else {
        None
    };
    replicas_unchanged
        .cloned()
        .into_iter()
        .chain(unused)
        .chain(updated)
        .chain(kept)
        .chain(still_replicating)
        .collect()
}

/// The check before a removed member starts again. Without its own PVC it is a new member. If
/// another one has lost its PVC, the member may have the last copy of the data, and would discard
/// it in a resync.
fn claims_kept(run: &Run, step: &Step) -> Option<Check> {
    let is_deleted = |planned: &ObjectRef| {
        let deletes = |step: &Step| matches!(&step.effect, Effect::DeleteClaim { claim, .. } if claim.uid == planned.uid);
        run.plan
            .steps()
            .enumerate()
            .any(|(index, step)| deletes(step) && run.progress(index) == Progress::Done)
    };
    let claims = || {
        run.plan
            .claims
            .iter()
            .filter(|claim| !is_deleted(claim))
            .cloned()
            .collect()
    };
    matches!(step.effect, Effect::SetReplicas { from, to } if to < from)
        .then(|| Check::ClaimsKept(claims()))
}

/// The checks that a rebuilt member replicates. They are repeated before every attempt, so they
/// must end when the undo has evicted it.
fn still_replicating(step: &Step) -> Vec<Check> {
    let Effect::Relocate { relocation, .. } = &step.effect else {
        return Vec::new();
    };
    let until_evicted = |check: &Check| {
        let check = Box::new(check.clone());
        match relocation.required_node() {
            Some(node) => Some(Check::Unless {
                exception: Box::new(Check::Member(
                    relocation.member.clone(),
                    MemberIs::Evicted {
                        node,
                        stopped: false,
                    },
                )),
                check,
            }),
            None => Some(Check::Unless {
                exception: Box::new(Check::Volume(
                    relocation.claims.first()?.volume.clone(),
                    VolumeIs::ReservedAgain,
                )),
                check,
            }),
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
    let can_return = run.is_unfinished()
        && undo
            .stage(Stage::SwapBack)
            .is_some_and(|(_, relocation)| !relocation.empty);
    let has_way_back = undo.rebindings().next().is_some();
    let is_decided = can_return
        && matches!(undo.volume, Some(VolumeChoice::Old | VolumeChoice::Current))
        || has_way_back && undo.volume == Some(VolumeChoice::Old);
    let why = run.irreversible_reason().filter(|_| !is_decided)?;
    let past = format!("run {} is past its point of no return", run.plan.id);
    let refuse = |measured: String| Rule::Irreversible.permanent(measured);
    // Text from a journal is never a hint.
    Some(
        if let Goal::Promote {
            from: Some(from),
            failover: false,
            ..
        } = &run.plan.goal
        {
            let set = &run.plan.workload;
            let command = kubectl(
                "stateful promote {} --to {} -n {}",
                &[&set.name, from, &set.namespace],
            );
            let when = if run.is_unfinished() {
                "once it has finished, "
            } else {
                ""
            };
            refuse(past).hint(text!("{when}switch back with {}", command))
        } else if let (Goal::Exchange { primary, .. }, true) = (&run.plan.goal, has_way_back) {
            refuse(past).hint(format!(
                "to start {primary} with its old volumes, without what it has written since, pass \
                 --volume old"
            ))
        } else if let Goal::Exchange {
            candidate,
            failover: false,
            ..
        } = &run.plan.goal
        {
            let set = &run.plan.workload;
            let command = kubectl(
                "stateful promote {} --to {} -n {}",
                &[&set.name, candidate, &set.namespace],
            );
            refuse(past).hint(text!("{} exchanges the volumes again", command))
        } else {
            let hint = can_return.then(|| {
                "to start it with its older data on its old node, pass --volume old".into()
            });
            Objection {
                hint,
                ..refuse(past).detail(why)
            }
        },
    )
}

/// The reasons against an undo that its journal shows.
pub fn undo_risks(run: &Run, undo: &Plan) -> Vec<Objection> {
    let risks = run
        .undo_rules()
        .flat_map(|rules| &rules.risks)
        .map(|(rule, why)| {
            // Text from a journal is never a hint.
            let conditions = [
                (Rule::OldRole, "if it was a replica"),
                (Rule::NotPromoted, "if no election is under way"),
            ];
            let condition = conditions
                .into_iter()
                .find(|(of, _)| of == rule)
                .map_or("to discard the newer data of the replicas", |(_, text)| {
                    text
                });
            rule.permanent(why).hint(condition)
        });
    let is_futile = undo.phases.is_empty() && !undo.notes.is_empty();
    risks
        .chain(
            is_futile.then(|| {
                Rule::Irreversible.permanent(Text::join(&undo.notes, "; ").without_flags())
            }),
        )
        .collect()
}
