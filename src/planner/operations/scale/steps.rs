//! The steps of a scale-down.

use super::down::{ScaleDown, delete_claim_step, own_claims, remaining_claims_kept};
use super::objections::check_retention_policy;
use crate::analyze::facts::{PodState, Row};
use crate::engine_api::Removal;
use crate::model::{Known, PodManagement, Role, Rule};
use crate::phrase::text;
use crate::plan::{
    AppliedWhen, Check, Effect, ObjectRef, Phase, PodIs, SafeTo, SetHas, Step, Timeout, Undo,
    UndoRules, When,
};
use crate::planner::Situation;
use crate::planner::parts::{downtime, last_save};

/// Time on top of the grace period of a pod: detaching volumes, and delays of the control plane.
const SLACK_SECONDS: u64 = 300;

/// The removal of one ordinal: the engine's preparation, the scale-down, the engine's cleanup, the
/// PVCs.
pub(super) fn removal_phases(
    situation: &Situation<'_>,
    request: &ScaleDown,
    row: &Row,
    removal: Removal,
    to: u32,
) -> Vec<Phase> {
    let is_data_kept = !request.delete_pvcs && !removal.drains_data && !row.claims.is_empty();
    let last_save = if is_data_kept {
        downtime::last_save(situation, &row.pod)
    } else {
        None
    };
    let Removal {
        mut before,
        still_empty,
        removed_when,
        rejoined_when,
        rejoin_risk,
        after,
        stale_volume_reason,
        ..
    } = removal;
    let pod = situation.pod(&row.pod).map(|pod| ObjectRef::of(&pod.meta));

    let is_no_replica = (to == 0 || row.role == Known::Value(Role::Detached))
        && situation.remaining(to).next().is_some();
    let undo = match stale_volume_reason.or(rejoin_risk) {
        Some(why) => Undo::Impossible { why: why.into() },
        None if check_retention_policy(situation).is_some() => Undo::impossible(text!(
            "Kubernetes deletes the PVCs of {} (whenScaled: Delete)",
            row.pod
        )),
        None if is_no_replica && situation.topology.has_manual_roles() => Undo::impossible(text!(
            "its template may start {} as a second primary",
            row.pod
        )),
        None if row.role.value().is_none()
            && situation.topology.has_manual_roles()
            && request.overrides.allows(Rule::RoleUnconfirmed) =>
        {
            Undo::impossible(text!(
                "the role of {} is unknown: it may start as a second primary",
                row.pod
            ))
        }
        None => undo_by_scaling_up(situation, to + 1, to, rejoined_when),
    };

    // During an interruption of the run, the member may have come back with new data.
    let still_removed = removed_when
        .iter()
        .chain(after.iter().flat_map(|step| &step.ensures))
        .cloned();
    let gone = pod.map(|pod| Check::Pod(pod, PodIs::Deleted));
    let kept = remaining_claims_kept(situation, request.to);
    let safe: Vec<Check> = [Check::Set(SetHas::Replicas(to)), kept.clone()]
        .into_iter()
        .chain(gone)
        .chain(still_removed)
        .collect();
    let mut is_removed = removed_when;
    if request.to > 0 {
        // Members that the plan removes later may be down.
        is_removed.insert(0, Check::Set(SetHas::ReadyPods(request.to)));
    }
    let safe_to = SafeTo::Remove(row.pod.clone());
    let (mut scale, stops) = scale_steps(situation, &[row], to, safe_to, is_removed, undo);
    scale
        .requires
        .extend(still_empty.map(|empty| Check::StillEmpty(Box::new(empty))));
    if request.delete_pvcs {
        scale.requires.push(kept);
    }
    if let Some(last) = &last_save {
        // The checks of the removal must not fail only after the writes have stopped.
        let description = format!("check that {} is safe to remove", row.pod);
        before.push(Step {
            when: When::UnlessApplied,
            requires: scale.requires.clone(),
            applied_when: scale.applied_when.clone(),
            ..Step::wait(description, Vec::new(), scale.timeout)
        });
        before.push(last_save::save_before(situation, last, &mut scale));
    }

    let deletions = delete_claims(situation, request, &[row], &safe);
    let with_member = [Check::Set(SetHas::Replicas(to + 1))];
    let without_member = [Check::Set(SetHas::Replicas(to))];
    vec![
        Phase::of(before).relying_on(with_member.clone()),
        for_good([scale]).relying_on(with_member),
        Phase::of(stops.into_iter().chain(after)).relying_on(without_member.clone()),
        for_good(deletions).relying_on(without_member),
    ]
}

/// The removal of members that have never run, all in one step.
pub(super) fn unstarted_phases(
    situation: &Situation<'_>,
    request: &ScaleDown,
    rows: &[&Row],
    from: u32,
    to: u32,
) -> Vec<Phase> {
    let safe_to = SafeTo::RemoveUnstarted(rows.iter().map(|row| row.pod.clone()).collect());
    let undo = undo_by_scaling_up(situation, from, to, Vec::new());
    let (scale, stops) = scale_steps(situation, rows, to, safe_to, Vec::new(), undo);
    let without_members = [Check::Set(SetHas::Replicas(to))];
    let deletions = delete_claims(situation, request, rows, &without_members);
    vec![
        Phase::of([scale]).relying_on([Check::Set(SetHas::Replicas(from))]),
        Phase::of(stops).relying_on(without_members.clone()),
        for_good(deletions).relying_on(without_members),
    ]
}

/// A member without usable PVCs could only return as a new one, which may start a second primary or
/// cluster. So an undo does not revert the preparation of its removal.
fn for_good(steps: impl IntoIterator<Item = Step>) -> Phase {
    let barrier = "members without usable PVCs stay removed: `scale-up` adds them as new ones";
    Phase {
        undo: UndoRules {
            barrier: Some(barrier.to_owned()),
            ..UndoRules::default()
        },
        ..Phase::of(steps)
    }
}

fn delete_claims(
    situation: &Situation<'_>,
    request: &ScaleDown,
    rows: &[&Row],
    requires: &[Check],
) -> Vec<Step> {
    if !request.delete_pvcs {
        return Vec::new();
    }
    let claims = rows.iter().flat_map(|row| own_claims(situation, row));
    claims
        .filter_map(|claim| delete_claim_step(situation, claim, requires.to_vec()))
        .collect()
}

/// Whether the first `replicas` ordinals of the StatefulSet are ready.
fn are_ready(situation: &Situation<'_>, replicas: u32) -> bool {
    let set = situation.workload;
    set.ordinals().take(replicas as usize).all(|ordinal| {
        let row = situation.row_of(&set.pod_name(ordinal));
        row.is_some_and(|row| row.state == PodState::Ready)
    })
}

/// Returns to `from` replicas. It waits for the members only if they all work now.
fn undo_by_scaling_up(
    situation: &Situation<'_>,
    from: u32,
    to: u32,
    rejoined_when: Vec<Check>,
) -> Undo {
    let is_scaled = Check::Set(SetHas::MinReplicas(from));
    let mut ensures = vec![is_scaled.clone()];
    if are_ready(situation, from) {
        ensures.push(Check::Set(SetHas::ReadyPods(from)));
        ensures.extend(rejoined_when);
    }
    let scale_up = Effect::SetReplicas { from: to, to: from };
    Undo::by(scale_up, AppliedWhen::Observed(is_scaled), ensures)
}

/// The step that takes the `rows` out of range, and the steps that delete their pods if the
/// controller may not. The last of all these steps waits until the members are `is_removed`.
fn scale_steps(
    situation: &Situation<'_>,
    rows: &[&Row],
    to: u32,
    safe_to: SafeTo,
    is_removed: Vec<Check>,
    undo: Undo,
) -> (Step, Vec<Step>) {
    let set = situation.workload;
    let from = rows.iter().fold(to, |replicas, _| replicas + 1);
    let timeout = Timeout::seconds(u64::from(set.grace_seconds()) + SLACK_SECONDS);
    let is_scaled = Check::Set(SetHas::Replicas(to));
    let mut scale = Step {
        when: When::Always,
        requires: vec![Check::Set(SetHas::Replicas(from)), Check::Safe(safe_to)],
        effect: Effect::SetReplicas { from, to },
        applied_when: AppliedWhen::Observed(is_scaled.clone()),
        ensures: vec![is_scaled],
        undo,
        timeout,
    };

    // With OrderedReady, the controller deletes a pod only while all lower ones are ready. With
    // Parallel, it deletes none while it fails to create a lower one.
    // https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees
    let pods = rows.iter().filter_map(|row| situation.pod(&row.pod));
    let pods: Vec<ObjectRef> = pods.map(|pod| ObjectRef::of(&pod.meta)).collect();
    let controller_deletes = are_ready(situation, to)
        && (pods.len() <= 1 || set.pod_management == PodManagement::Parallel);
    let mut stops = Vec::new();
    for pod in pods {
        let is_deleted = Check::Pod(pod.clone(), PodIs::Deleted);
        if controller_deletes {
            scale.ensures.push(is_deleted);
            continue;
        }
        let delete = Effect::DeletePod {
            pod,
            // 0 would not wait for the kubelet.
            grace_seconds: set.grace_seconds().max(1),
        };
        let undo = Undo::not_needed("the StatefulSet creates the pod again");
        stops.push(Step {
            when: When::UnlessApplied,
            ..Step::observed(delete, is_deleted, undo, timeout)
        });
    }
    let last = stops.last_mut().unwrap_or(&mut scale);
    last.ensures.extend(is_removed);
    (scale, stops)
}
