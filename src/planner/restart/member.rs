//! The restart of one member: its steps, and the checks that it is back.

use jiff::Timestamp;

use super::Restart;
use crate::analyze::facts::{PodState, Row};
use crate::analyze::start_failure;
use crate::engine::Maintenance;
use crate::model::{CopyState, Known, Needs, PodManagement, PodName, Resource, Role, Verdict};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, ObjectRef, OnFailure, Phase, Plan, PlannedState, RestartCheck, RunId, Step,
    Timeout, Undo, When,
};
use crate::planner::Situation;
use crate::planner::judge::{deletion_progress, judge_deleted};
use crate::planner::promote::member_server;
use crate::planner::scale::up;

/// The timeout for a new pod to become ready and catch up, in seconds.
const START_SECONDS: u64 = 600;

/// The timeout for a member to become safe to restart.
const SAFE_TIMEOUT: Timeout = Timeout::seconds(300);

/// The engine's step that takes a member out of service.
fn drain(situation: &Situation<'_>, row: &Row) -> Option<Step> {
    row.role.value().filter(|role| **role != Role::Detached && row.state == PodState::Ready)?;
    let server = member_server(situation, &row.pod).ok()?;
    situation.with_answers(|answers| (situation.engine.restart.drain)(answers, &server))
}

/// Whether a primary makes the other members elect a new one before its restart.
pub(super) fn steps_down(situation: &Situation<'_>, row: &Row) -> bool {
    let has_replica = situation.database.rows.iter().any(|other| other.role == Known::Value(Role::Replica));
    row.role == Known::Value(Role::Primary) && has_replica && drain(situation, row).is_some()
}

/// The engine's steps around the restart. A member that is not ready needs none: the cluster works without it already.
pub(super) fn maintenance(situation: &Situation<'_>, row: &Row) -> Maintenance {
    if row.state != PodState::Ready {
        return Maintenance::default();
    }
    situation.with_answers(|answers| {
        (situation.engine.restart.maintenance)(answers, &situation.maintenance_request(&row.pod))
    })
}

/// Plans the restart of a member; `None` if it has no pod.
pub(super) fn plan(
    situation: &Situation<'_>,
    restart: &Restart,
    (member, as_primary): (&PodName, bool),
    (id, now): (RunId, Timestamp),
) -> Option<Plan> {
    let row = situation.database.rows.iter().find(|row| row.pod == *member)?;
    let pod = ObjectRef::of(&situation.pod(member)?.meta);
    let Maintenance { objections: _, before: mut steps, rejoined_when, mut after } = maintenance(situation, row);
    for step in &mut steps {
        // The member may never return, and the undo must not block its repair.
        if let Undo::Reverse(reversal) = &mut step.undo {
            reversal.ensures = Vec::from_iter(reversal.applied_when.check().cloned());
        }
    }
    steps.extend(drain(situation, row).filter(|_| !as_primary));
    let requires = |state| {
        let state = if as_primary { PlannedState::Primary } else { state };
        let safe = RestartCheck::Safe { pod: pod.clone(), state };
        [Check::Replicas { are: situation.workload.replicas }, Check::Restart(safe)]
    };
    if let Some(first) = steps.first_mut() {
        first.requires.extend(requires(if steps_down(situation, row) {
            PlannedState::SteppingDown
        } else {
            PlannedState::Replica
        }));
    }
    let mut delete = delete_pod(situation, row, &pod);
    delete.requires.extend(requires(if steps.is_empty() { PlannedState::Replica } else { PlannedState::Drained }));
    steps.push(delete);
    let is_back = [RestartCheck::Replaced(pod.clone()), RestartCheck::Rejoined(member.clone())].map(Check::Restart);
    let (description, mut ensures) = if needs_other_repairs(situation, restart, row) {
        (format!("wait for pod/{member} to be deleted"), vec![Check::PodGone { pod }])
    } else if let Some(last) = after.last_mut() {
        // The pod may become ready only after the engine's steps.
        last.ensures.extend(is_back);
        (format!("wait for {member} to rejoin"), vec![Check::PodGone { pod }])
    } else {
        (format!("wait for {member} to be ready and in sync"), is_back.to_vec())
    };
    ensures.extend(rejoined_when);
    // Clients cannot follow if something else has promoted another member meanwhile.
    ensures.extend(
        (as_primary && situation.topology.has_manual_roles() && row.role == Known::Value(Role::Primary))
            .then(|| Check::Primary { pod: member.clone() }),
    );
    let undo = Undo::NotNeeded { why: "it changes nothing".to_owned() };
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + START_SECONDS);
    steps.push(Step { ensures, ..Step::idempotent(Effect::Wait { description }, undo, timeout) });
    steps.extend(after);
    let plan = situation.plan(id, now, Goal::Restart { pod: member.clone() }, Vec::new());
    Some(plan.with_phases([Phase { on_failure: OnFailure::Close, ..Phase::of(steps) }]))
}

/// A PDB protects only ready pods, but refuses to evict the others too while it is violated.
fn delete_pod(situation: &Situation<'_>, row: &Row, pod: &ObjectRef) -> Step {
    let effect = if row.state == PodState::Ready {
        Effect::Evict { pod: pod.clone() }
    } else {
        Effect::DeletePod { pod: pod.clone(), grace_seconds: situation.workload.grace_seconds().max(1) }
    };
    let undo = Undo::NotNeeded { why: "the StatefulSet recreates the pod with the same PVCs".to_owned() };
    let applied_when = AppliedWhen::Observed(Check::Restart(RestartCheck::Terminating(pod.clone())));
    Step { when: When::UnlessApplied, applied_when, ..Step::idempotent(effect, undo, SAFE_TIMEOUT) }
}

/// Whether another pod that does not run is replaced next. A member may be unable to become ready without that one.
fn needs_other_repairs(situation: &Situation<'_>, restart: &Restart, row: &Row) -> bool {
    let is_parallel = situation.workload.pod_management == PodManagement::Parallel;
    let is_down = |row: &Row| row.state != PodState::Ready && !is_running(situation, row);
    is_parallel && is_down(row) && restart.pending(situation).iter().any(|other| other.pod != row.pod && is_down(other))
}

/// Whether the container of a member's server may be running.
pub(super) fn is_running(situation: &Situation<'_>, row: &Row) -> bool {
    situation.pod(&row.pod).is_some_and(|pod| situation.container(pod).is_none_or(|container| pod.runs(&container)))
}

pub(super) fn is_terminating(situation: &Situation<'_>, pod: &ObjectRef) -> Verdict {
    judge_deleted(situation.snapshot.pod(&pod.uid), |found| match found.meta.deleting {
        Some(_) => Verdict::Holds,
        None => Verdict::not_yet(format!("pod/{} is not terminating", pod.name)),
    })
}

/// Whatever is unknown counts against the deletion.
pub(super) fn has_nothing_to_replace(situation: &Situation<'_>, planned: &ObjectRef) -> Verdict {
    let set = situation.set_of(&planned.name);
    let pod = situation.pod(&planned.name.as_str().into()).filter(|pod| pod.meta.uid == planned.uid);
    let is_kept = |name: &str| {
        situation.snapshot.claims.iter().any(|claim| claim.meta.name == name && claim.meta.deleting.is_none())
    };
    let is_same = pod.is_some_and(|pod| {
        pod.meta.deleting.is_none()
            && set.is_observed()
            && pod.revision() == Some(&set.status.update_revision)
            && pod.claims.iter().all(|(_, claim)| is_kept(claim.as_str()))
    });
    if is_same { Verdict::not_yet(format!("pod/{} is not deleted yet", planned.name)) } else { Verdict::Holds }
}

pub(super) fn is_replaced(situation: &Situation<'_>, plan: &Plan, old: &ObjectRef) -> Verdict {
    let name = &old.name;
    if let Some(gap) = [Resource::Pods, Resource::Claims].into_iter().find_map(|kind| situation.snapshot.gap(kind)) {
        return Verdict::unknown(gap.to_string());
    }
    let row = situation.database.rows.iter().find(|row| row.wanted && row.pod.0 == *name);
    let Some(row) = row else { return Verdict::broken(format!("{name} was removed by a scale-down")) };
    let Some(pod) = situation.pod(&row.pod) else { return Verdict::not_yet(format!("{name} is not created yet")) };
    if pod.meta.uid == old.uid {
        return Verdict::not_yet(format!("pod/{name} {}", deletion_progress(situation, pod)));
    }
    let is_replaced = |planned: &&ObjectRef| {
        row.claims.iter().any(|claim| claim.name.0 == planned.name)
            && situation.snapshot.claims.iter().all(|claim| claim.meta.uid != planned.uid)
    };
    if let Some(claim) = plan.claims.iter().find(is_replaced) {
        return Verdict::broken(format!("pvc/{} was deleted: {name} does not have its data", claim.name));
    }
    start_failure(pod).map_or_else(|| is_ready(row), |why| Verdict::broken(format!("{name} cannot start: {why}")))
}

pub(super) fn is_ready(row: &Row) -> Verdict {
    let pod = &row.pod;
    match &row.state {
        PodState::Ready => Verdict::Holds,
        PodState::Terminating => Verdict::not_yet(format!("{pod} is terminating")),
        PodState::Missing => Verdict::not_yet(format!("{pod} has no pod")),
        PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) | PodState::Unknown(why) => {
            Verdict::not_yet(format!("{pod} is not ready: {why}"))
        }
    }
}

/// Whether a member is in its cluster with all its data, according to the engine.
pub(in crate::planner) fn has_rejoined(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let member = situation.topology.member(pod);
    let role = member.and_then(|member| member.role.value());
    let other_primary = situation.topology.primaries().find(|member| member.pod != *pod);
    match (role, other_primary) {
        (Some(Role::Primary), Some(other)) if situation.topology.has_manual_roles() => {
            Verdict::broken(format!("{pod} and {} both accept writes", other.pod))
        }
        (Some(Role::Primary | Role::StandbyLeader), None) => Verdict::Holds,
        // An arbiter only votes.
        (Some(Role::Detached), Some(_)) if member.is_some_and(|member| member.stores_data == Known::Value(false)) => {
            has_all_copies(situation, pod)
        }
        (Some(Role::Peer), _) => up::is_in_sync(situation, pod).and(has_all_copies(situation, pod)),
        _ => up::is_in_sync(situation, pod),
    }
}

/// Whether the shards, partitions, queues and votes of a peer count again.
fn has_all_copies(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let parts = situation.topology.parts.iter().filter(|part| part.needs != Needs::Replica);
    let mut copies = parts.flat_map(|part| part.copies.iter().map(move |copy| (part, copy)));
    let missing = copies.find(|(_, copy)| copy.pod.as_ref() == Some(pod) && copy.state != CopyState::InSync);
    missing.map_or(Verdict::Holds, |(part, copy)| match (&copy.state, &part.name) {
        (CopyState::Behind(why), _) => Verdict::not_yet(why),
        (CopyState::Unknown(why), _) => Verdict::unknown(why),
        (_, Some(name)) => Verdict::not_yet(format!("{} {name} is not in sync on {pod}", part.noun)),
        (_, None) => Verdict::not_yet(format!("{pod} does not count as a {} yet", part.noun)),
    })
}
