//! The restart of one member: its steps, and the checks that it is back.

use jiff::Timestamp;

use super::Restart;
use crate::analyze::facts::{PodState, Row};
use crate::model::{ContainerSpec, Known, PodManagement, PodName, Role, Verdict};
use crate::plan::{
    Check, DowntimeStage, Effect, Goal, MemberIs, ObjectRef, OnFailure, Phase, Plan, PodIs,
    Returns, RolesHave, RunId, SetHas, Step, StoppedMember, Timeout, Undo,
};
use crate::planner::parts::downtime::{self, Downtime, SAFE_TIMEOUT, Start};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::members::is_running;
use crate::planner::parts::rejoined::has_rejoined;
use crate::planner::{START_SECONDS, Situation};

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
    let returns = if needs_other_repairs(situation, restart, row) {
        Returns::Later
    } else {
        Returns::Unchanged
    };
    let stopped = StoppedMember {
        is_primary: as_primary,
        ..downtime::stopped(situation, member, returns)
    };
    let goal = Goal::Restart {
        pod: member.clone(),
    };
    replace(
        situation,
        &stopped,
        Draft::new(situation.plan(id, now, goal, Vec::new())),
    )
}

/// Plans the downtime in which only the pod of a member is replaced; `None` if it has no pod.
pub(in crate::planner) fn replace(
    situation: &Situation<'_>,
    stopped: &StoppedMember,
    mut draft: Draft,
) -> Option<Plan> {
    let member = &stopped.name;
    let pod = ObjectRef::of(&situation.pod(member)?.meta);
    let is_deleted = vec![Check::Pod(pod.clone(), PodIs::Deleted)];
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + START_SECONDS);
    let rules = Phase {
        on_failure: OnFailure::Close,
        ..Phase::default()
    };

    let downtime = Downtime::of(situation, stopped.clone());
    let mut work = downtime.eviction(&pod, rules.clone(), Vec::new());
    if stopped.returns == Returns::Later {
        let description = format!("wait for pod/{member} to be deleted");
        work.stop
            .push(rules.with([Step::wait(description, is_deleted, timeout)]));
        return Some(downtime.plan(draft, work));
    }

    let description = format!("wait for {member} to be {}", situation.when_back());
    let wait = Step::wait(description, Vec::new(), timeout);
    let mut start = Start {
        is_new: is_deleted,
        has_rejoined: vec![Check::Member(member.clone(), MemberIs::Rejoined)],
        ..Start::new(rules, wait, vec![Check::Pod(pod, PodIs::Replaced)])
    };
    if stopped.is_primary {
        // Clients cannot follow if something else has promoted another member meanwhile.
        if situation.topology.has_manual_roles() && situation.is_primary(member) {
            start
                .is_intact
                .push(Check::Roles(RolesHave::Primary(member.clone())));
            start.has_rejoined.extend(has_its_data(situation, member));
        }
        for other in &situation.database.rows {
            if other.role == Known::Value(Role::Replica)
                && has_rejoined(situation, &other.pod) == Verdict::Passes
            {
                start
                    .has_rejoined
                    .push(Check::Member(other.pod.clone(), MemberIs::Rejoined));
            }
        }
    }
    work.start = Some(start);

    if is_behind_outdated_volumes(situation, member) {
        draft.plan.may_create_pod = Some(member.clone());
    }
    Some(downtime.plan(draft, work))
}

/// The check that a primary has not started with a new database, if it keeps one on a PVC.
fn has_its_data(situation: &Situation<'_>, name: &PodName) -> Option<Check> {
    let member = situation.topology.member(name)?;
    let pod = situation.pod(name)?;
    if pod.claims.is_empty() || member.older_directory.is_some() {
        return None;
    }
    // Another image may upgrade the data, which gives it another identifier.
    let next = situation.server_template(name)?;
    let has_image = |own: &ContainerSpec| own.name == next.name && own.image == next.image;
    let system_id = if pod.containers.iter().any(has_image) {
        member.system_id.clone()
    } else {
        None
    };
    Some(Check::Member(
        name.clone(),
        MemberIs::WithItsData { system_id },
    ))
}

/// The members without a pod for which [`is_behind_outdated_volumes`] is true.
pub(super) fn blocked_members(situation: &Situation<'_>) -> Vec<PodName> {
    let rows = situation.rows();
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
        stage: Some(DowntimeStage::Start),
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
