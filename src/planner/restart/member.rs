//! The restart of one member: its steps, and the checks that it is back.

use jiff::Timestamp;

use super::Restart;
use crate::analyze::facts::{PodState, Row};
use crate::engine::Maintenance;
use crate::model::{Known, PodManagement, PodName, Role, Verdict};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, MemberIs, ObjectRef, OnFailure, Phase, Plan, PlannedState,
    PodIs, RolesHave, RunId, SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::consumers::{self, NextLog};
use crate::planner::promote::member_server;
use crate::planner::{
    START_SECONDS, Situation, checks, configuration, early_route, hold, pooler, reconnect,
};

/// The timeout for a member to become safe to restart.
const SAFE_TIMEOUT: Timeout = Timeout::seconds(300);

/// The engine's step that takes a member out of service.
fn drain(situation: &Situation<'_>, row: &Row) -> Option<Step> {
    let role = row.role.value()?;
    if *role == Role::Detached || row.state != PodState::Ready {
        return None;
    }
    let server = member_server(situation, &row.pod).ok()?;
    situation.with_answers(|answers| (situation.engine.restart.drain)(answers, &server))
}

/// The engine's steps around the restart. A member that is not ready needs none: the cluster works
/// without it already.
pub(in crate::planner) fn maintenance(situation: &Situation<'_>, row: &Row) -> Maintenance {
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
    member: &PodName,
    as_primary: bool,
    id: RunId,
    now: Timestamp,
) -> Option<Plan> {
    let row = situation.row_of(member)?;
    let is_awaited = !needs_other_repairs(situation, restart, row);
    let replacement = Replacement {
        as_primary,
        is_awaited,
        safe_to: |pod, state| SafeTo::Restart { pod, state },
    };

    replace(
        situation,
        row,
        &replacement,
        situation.plan(
            id,
            now,
            Goal::Restart {
                pod: member.clone(),
            },
            Vec::new(),
        ),
    )
}

/// How the pod of a member is replaced.
pub(in crate::planner) struct Replacement {
    /// Whether the member is the primary then.
    pub(in crate::planner) as_primary: bool,
    /// Whether the plan waits until the member is back.
    pub(in crate::planner) is_awaited: bool,
    /// The check before the member goes down.
    pub(in crate::planner) safe_to: fn(ObjectRef, PlannedState) -> SafeTo,
}

/// Adds the steps that replace the pod of a member to an empty plan; `None` if it has no pod.
pub(in crate::planner) fn replace(
    situation: &Situation<'_>,
    row: &Row,
    &Replacement {
        as_primary,
        is_awaited,
        safe_to,
    }: &Replacement,
    mut plan: Plan,
) -> Option<Plan> {
    let member = &row.pod;
    let pod = ObjectRef::of(&situation.pod(member)?.meta);
    let Maintenance {
        objections: _,
        early: mut steps,
        before,
        rejoined_when,
        mut after,
    } = if is_awaited {
        maintenance(situation, row)
    } else {
        // Nothing would revert the engine's settings for a member that stays down.
        let Maintenance {
            early, mut before, ..
        } = maintenance(situation, row);
        before.retain(|step| matches!(step.undo, Undo::NotNeeded { .. }));
        Maintenance {
            early,
            before,
            ..Maintenance::default()
        }
    };
    steps.extend(before);
    for step in &mut steps {
        // The member may never return, and the undo must not block its repair.
        if let Undo::Reverse(reversal) = &mut step.undo {
            reversal.ensures = Vec::from_iter(reversal.applied_when.check().cloned());
        }
    }

    if !as_primary {
        steps.extend(drain(situation, row));
    }
    let requires = |state| {
        let state = if as_primary {
            PlannedState::Primary
        } else {
            state
        };
        let safe = Check::Safe(safe_to(pod.clone(), state));
        [
            Check::Set(SetHas::Replicas(situation.workload.replicas)),
            safe,
        ]
    };
    if let Some(first) = steps.first_mut() {
        first.requires.extend(requires(PlannedState::Replica));
    }

    let mut delete = delete_pod(situation, row, &pod);
    delete.requires.extend(requires(if steps.is_empty() {
        PlannedState::Replica
    } else {
        PlannedState::Drained
    }));
    steps.push(delete);

    let is_back = [
        Check::Pod(pod.clone(), PodIs::Replaced),
        Check::Member(member.clone(), MemberIs::Rejoined),
    ];
    let (description, mut ensures) = if !is_awaited {
        (
            format!("wait for pod/{member} to be deleted"),
            vec![Check::Pod(pod, PodIs::Deleted)],
        )
    } else if let Some(last) = after.last_mut() {
        // The pod may become ready only after the engine's steps.
        last.ensures.extend(is_back);
        (
            format!("wait for {member} to rejoin"),
            vec![Check::Pod(pod, PodIs::Deleted)],
        )
    } else {
        (
            format!("wait for {member} to be ready and in sync"),
            is_back.to_vec(),
        )
    };
    ensures.extend(rejoined_when);

    let as_primary = as_primary && is_awaited;
    if as_primary && hold::may_wait_for_lower_ordinal(situation, member, None)
        || is_awaited && is_behind_outdated_volumes(situation, member)
    {
        plan.may_create_pod = Some(member.clone());
        // No later step creates the pod.
        ensures.push(Check::Set(SetHas::Pods(vec![member.clone()])));
    }
    // Clients cannot follow if something else has promoted another member meanwhile.
    if as_primary
        && situation.topology.has_manual_roles()
        && row.role == Known::Value(Role::Primary)
    {
        ensures.push(Check::Roles(RolesHave::Primary(member.clone())));
    }

    if as_primary {
        for other in &situation.database.rows {
            if other.role == Known::Value(Role::Replica)
                && checks::has_rejoined(situation, &other.pod) == Verdict::Holds
            {
                ensures.push(Check::Member(other.pod.clone(), MemberIs::Rejoined));
            }
        }
    }

    let undo = Undo::NotNeeded {
        why: "it changes nothing".to_owned(),
    };
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + START_SECONDS);
    let wait = Step {
        ensures,
        ..Step::idempotent(Effect::Wait { description }, undo, timeout)
    };
    if is_awaited {
        steps.extend(reconnect::after(situation, member, wait));
        steps.extend(after);
        steps.extend(situation.manager_cleanup(true));
    } else {
        steps.push(wait);
    }
    plan.caveats
        .extend(consumers::caveats(situation, member, NextLog::Same));

    let plan = plan.with_phases([Phase {
        on_failure: OnFailure::Close,
        ..Phase::of(steps)
    }]);
    let mut plan = configuration::around_restart(situation, member, is_awaited, plan);
    if (as_primary || situation.is_alone()) && situation.is_primary(member) {
        plan = early_route::around_start(situation, member, plan);
    }
    Some(if as_primary {
        pooler::around_restart(situation, member, plan)
    } else {
        plan
    })
}

/// The members without a pod for which [`is_behind_outdated_volumes`] holds.
pub(super) fn blocked_members(situation: &Situation<'_>) -> Vec<PodName> {
    let rows = situation.database.rows.iter();
    rows.filter(|row| row.wanted && row.state == PodState::Missing)
        .filter(|row| is_behind_outdated_volumes(situation, &row.pod))
        .map(|row| row.pod.clone())
        .collect()
}

/// Plans the creation of such a pod. It may need other members to become ready, so the next action
/// waits for that.
pub(super) fn plan_creation(
    situation: &Situation<'_>,
    member: &PodName,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let description = format!("wait for pod/{member} to exist");
    let undo = Undo::not_needed("the StatefulSet should have this pod");
    let wait = Step {
        ensures: vec![Check::Set(SetHas::Pods(vec![member.clone()]))],
        ..Step::idempotent(Effect::Wait { description }, undo, SAFE_TIMEOUT)
    };
    let goal = Goal::Restart {
        pod: member.clone(),
    };
    Plan {
        may_create_pod: Some(member.clone()),
        ..situation.plan(id, now, goal, Vec::new())
    }
    .with_phases([Phase {
        on_failure: OnFailure::Close,
        ..Phase::of([wait])
    }])
}

/// Whether a lower ordinal lacks a volume of the claim templates. The controller tries to add it to
/// that pod, fails, and never gets to the higher ordinals.
fn is_behind_outdated_volumes(situation: &Situation<'_>, member: &PodName) -> bool {
    let set = situation.set_of(member.as_str());
    let ordinal = set.ordinal_of(member.as_str()).unwrap_or_default();
    let mut lower =
        (set.first_ordinal..ordinal).filter_map(|one| situation.pod(&set.pod_name(one)));
    lower.any(|pod| set.has_outdated_volumes(pod))
}

/// Evicts a ready pod, and deletes any other: while a PDB is violated, it by default also refuses
/// the eviction of pods that are not ready.
/// <https://kubernetes.io/docs/tasks/run-application/configure-pdb/#unhealthy-pod-eviction-policy>
fn delete_pod(situation: &Situation<'_>, row: &Row, pod: &ObjectRef) -> Step {
    let effect = if row.state == PodState::Ready {
        Effect::Evict { pod: pod.clone() }
    } else {
        Effect::DeletePod {
            pod: pod.clone(),
            grace_seconds: situation.workload.grace_seconds().max(1),
        }
    };
    let undo = Undo::NotNeeded {
        why: "the StatefulSet recreates the pod with the same PVCs".to_owned(),
    };
    let applied_when = AppliedWhen::Observed(Check::Pod(pod.clone(), PodIs::Terminating));
    Step {
        when: When::UnlessApplied,
        applied_when,
        ..Step::idempotent(effect, undo, SAFE_TIMEOUT)
    }
}

/// Whether another pod that does not run is replaced next. A member may be unable to become ready
/// without that one.
fn needs_other_repairs(situation: &Situation<'_>, restart: &Restart, row: &Row) -> bool {
    let is_parallel = situation.workload.pod_management == PodManagement::Parallel;
    let is_down = |row: &Row| row.state != PodState::Ready && !is_running(situation, row);
    is_parallel
        && is_down(row)
        && restart
            .pending(situation)
            .iter()
            .any(|other| other.pod != row.pod && is_down(other))
}

/// Whether the container of a member's server may be running.
pub(super) fn is_running(situation: &Situation<'_>, row: &Row) -> bool {
    situation.pod(&row.pod).is_some_and(|pod| {
        situation
            .container(pod)
            .is_none_or(|container| pod.runs(&container))
    })
}
