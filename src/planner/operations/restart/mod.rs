//! Plans a rolling restart: replicas first, one at a time, then a switchover, then the old primary.
//!
//! Each action is a run of its own. The next one is chosen from the state after it, because roles
//! may change meanwhile.

mod cost;
pub(in crate::planner) mod member;
mod rollout;
mod safety;
pub(in crate::planner) mod storage;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::promote::{Promote, successors};
use crate::analyze::facts::{PodState, Row};
use crate::model::{
    Accepted, Objection, ObjectionKind, Overrides, PodManagement, PodName, Resource, Role, Rule,
};
use crate::plan::{ObjectRef, Plan, RestartKind, Revert, RollingRestart, RunId};
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::members::is_running;
use crate::planner::parts::members::{is_primary, replicas_of};
use crate::planner::parts::objections::check_not_deleting;
use crate::planner::parts::owner::{self, Touched};
use crate::planner::parts::stop::{Moment, Stop, may_stop};
use crate::planner::{Refusal, Situation};
pub use cost::{Cost, cost_of_actions};
pub(in crate::planner) use rollout::freeze_step;
pub use rollout::upgrade_notes;
pub(in crate::planner) use safety::{check_database, check_next};

/// A rolling restart, with the overrides that apply to each of its runs.
#[derive(Clone, Debug)]
pub struct Restart {
    /// The pods and their revisions.
    pub rolling: RollingRestart,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
}

/// What remains of a rolling restart.
#[derive(Default)]
pub struct Schedule {
    /// In order.
    pub actions: Vec<Action>,
    /// The objections to them that are overridden.
    pub accepted: Vec<Accepted>,
}

/// One run of a rolling restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Set `OnDelete`, and with `--to-revision` the template.
    Freeze,
    /// Create the missing pod of a member that the controller does not get to.
    CreatePod(PodName),
    /// Replace the pod of a member.
    Restart {
        pod: PodName,
        /// Whether it is still the primary then.
        as_primary: bool,
    },
    /// Switch over from a primary.
    Switchover {
        /// The primary.
        from: PodName,
        /// The best candidate now; `None` while other members must be repaired first.
        to: Option<PodName>,
    },
    /// Restore the update strategy.
    Release,
    /// Copy the volumes of a member that has no pod.
    Copy(PodName),
    /// Expand the PVCs.
    Expand,
    /// Recreate the StatefulSet with another `volumeClaimTemplate`.
    Recreate,
}

impl Action {
    /// Whether the confirmation of `shown` covers this action. The best candidate of a switchover
    /// may have changed.
    pub fn is_covered_by(&self, shown: &Self) -> bool {
        match (self, shown) {
            (Self::Switchover { from, .. }, Self::Switchover { from: shown, .. }) => from == shown,
            (
                Self::Restart {
                    pod,
                    as_primary: false,
                },
                Self::Restart { pod: shown, .. },
            ) => pod == shown,
            _ => self == shown,
        }
    }
}

impl std::fmt::Display for Action {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Freeze => write!(f, "set the update strategy to OnDelete"),
            Self::Restart {
                pod,
                as_primary: false,
            } => write!(f, "restart {pod}"),
            Self::Restart {
                pod,
                as_primary: true,
            } => write!(f, "restart {pod}, the primary: NO WRITES meanwhile"),
            Self::Switchover { from, to: Some(to) } => {
                write!(
                    f,
                    "switch over from {from} to {to}, or the best candidate by then"
                )
            }
            Self::Switchover { from, to: None } => {
                write!(f, "switch over from {from} to the best candidate")
            }
            Self::CreatePod(pod) => write!(f, "start {pod}, which has no pod"),
            Self::Copy(pod) => write!(f, "copy the volumes of {pod}, which is stopped"),
            Self::Expand => write!(f, "expand the PVCs"),
            Self::Recreate => write!(f, "recreate the StatefulSet"),
            Self::Release => write!(f, "restore the update strategy"),
        }
    }
}

impl Restart {
    /// The request for the switchover from a primary.
    pub fn switchover(&self, from: &PodName) -> Promote {
        let overrides = self.overrides.clone();
        let step_timeout = self.rolling.step_timeout;
        let replaces_pod = self.rolling.kind != RestartKind::Migration;
        Promote {
            expected: Some(from.clone()),
            overrides,
            step_timeout,
            replaces_pod,
            ..Promote::default()
        }
    }

    /// Whether a member still has the pod that is to be replaced.
    fn is_pending(&self, situation: &Situation<'_>, member: &PodName) -> bool {
        let pod = situation
            .pod(member)
            .filter(|pod| pod.meta.deleting.is_none());
        let is_planned = pod.is_some_and(|pod| {
            self.rolling
                .pods
                .iter()
                .any(|planned| planned.uid == pod.meta.uid)
        });
        match (&self.rolling.storage, self.rolling.kind) {
            (Some(storage), RestartKind::Migration) => {
                storage::needs_copy(situation, storage, member)
            }
            (Some(storage), _) => is_planned && storage::needs_remount(situation, storage, member),
            (None, _) => is_planned,
        }
    }

    /// The members that are still to be restarted: those that do not work, then the others from the
    /// highest ordinal, leaders last.
    fn pending<'s>(&self, situation: &'s Situation<'_>) -> Vec<&'s Row> {
        let rows = situation
            .rows()
            .filter(|row| row.wanted && self.is_pending(situation, &row.pod));
        let (mut ready, mut unready): (Vec<&Row>, Vec<&Row>) =
            rows.partition(|row| safety::works(situation, row));

        // A member that runs may still vote. With OrderedReady there is no choice: a pod is
        // recreated only while all lower ones are ready.
        unready.sort_by_key(|row| {
            let is_parallel =
                situation.set_of(row.pod.as_str()).pod_management == PodManagement::Parallel;
            (
                is_parallel && is_running(situation, row),
                is_parallel && row.role.value().is_some_and(|role| *role != Role::Detached),
            )
        });
        ready.reverse();
        ready.sort_by_key(|row| {
            let is_leader = situation
                .topology
                .member(&row.pod)
                .is_some_and(|member| member.is_leader);
            (is_primary(situation, row), is_leader)
        });
        [unready, ready].concat()
    }
}

/// Selects the pods of a rolling restart. `member` limits a restart to one; `revert` has the
/// revision that a StatefulSet returns to.
pub fn select_pods(
    situation: &Situation<'_>,
    kind: RestartKind,
    member: Option<&PodName>,
    revert: Option<(Revert, String)>,
) -> RollingRestart {
    let current = situation
        .statefulsets()
        .map(|set| (set.name(), set.status.update_revision.clone()));
    let mut revisions: BTreeMap<_, _> = current.collect();
    let revert = revert.map(|(revert, to)| {
        let from = revisions
            .insert(revert.set.clone(), to.clone())
            .filter(|from| *from != to);
        let is_in_use = |name: &String| {
            from.as_ref() == Some(name)
                || situation
                    .rows()
                    .any(|row| row.revision.as_ref() == Some(name))
        };
        let passed = revert
            .passed
            .iter()
            .filter(|name| !is_in_use(name))
            .cloned()
            .collect();
        Revert {
            passed,
            from,
            ..revert
        }
    });
    let is_selected = |row: &&Row| {
        let is_outdated =
            row.revision.as_ref() != revisions.get(&situation.set_of(row.pod.as_str()).name());
        row.wanted
            && member.is_none_or(|member| *member == row.pod)
            && (is_outdated || !kind.is_rollout())
    };
    let pods = situation
        .rows()
        .filter(is_selected)
        .filter_map(|row| situation.pod(&row.pod));
    let pods = pods.map(|pod| ObjectRef::of(&pod.meta)).collect();
    let rolling = RollingRestart {
        kind,
        pods,
        revisions,
        revert,
        changes_startup: false,
        is_in_place: false,
        last_promoted: None,
        storage: None,
        step_timeout: None,
    };
    let mut restart = Restart {
        rolling,
        overrides: Overrides::default(),
    };
    if kind == RestartKind::Canary {
        let first = restart
            .pending(situation)
            .first()
            .map(|row| row.pod.clone());
        restart
            .rolling
            .pods
            .retain(|pod| first.as_ref().is_some_and(|first| first.0 == pod.name));
    }
    restart.rolling
}

/// Lists the remaining actions of a rolling restart, in order.
///
/// # Errors
/// If the first one is not safe now, or a later one is known to be refused.
pub fn outline(situation: &Situation<'_>, restart: &Restart) -> Result<Schedule, Refusal> {
    let set = situation.workload;
    let operation = format!(
        "{} in {}, {}",
        set.database_display(),
        set.meta.namespace,
        restart.rolling.kind.noun()
    );
    let actions = match &restart.rolling.storage {
        Some(storage) => storage::outline(situation, restart, storage, || {
            if restart.pending(situation).is_empty() {
                Ok(Schedule::default())
            } else {
                pod_actions(situation, restart)
            }
        }),
        None => pod_actions(situation, restart),
    };
    actions.map_err(|objections| Refusal::new(operation, objections))
}

/// The actions that replace the pending pods.
fn pod_actions(situation: &Situation<'_>, restart: &Restart) -> Result<Schedule, Vec<Objection>> {
    let pending = restart.pending(situation);
    let is_frozen_first = !rollout::freeze_steps(situation, restart).is_empty();
    let mut actions = Vec::new();
    if is_frozen_first {
        actions.push(Action::Freeze);
    }

    let blocked = member::blocked_members(situation);
    actions.extend(blocked.iter().cloned().map(Action::CreatePod));

    let mut objections = database_objections(situation, restart);
    let mut foreseen = Vec::new();
    let unhealthy = safety::check_members(situation, restart, None);
    let is_healthy = unhealthy.is_empty();

    // The rollout freeze is urgent, and a pod that does not run is the reason for the rollout.
    let is_repair = !blocked.is_empty()
        || pending
            .first()
            .is_some_and(|row| safety::is_repair(situation, restart, row));
    let needs_health = !is_repair
        && (!pending.is_empty()
            || matches!(
                restart.rolling.kind,
                RestartKind::Database | RestartKind::Rollout
            ));
    let applies = |objection: &Objection| {
        rollout::unfrozen(situation, restart).is_empty() || objection.is_lasting()
    };
    if needs_health {
        objections.extend(unhealthy.into_iter().filter(applies));
    }

    objections.extend(rollout::check_canary(situation, restart));
    if !pending.is_empty() {
        objections.extend(safety::check_new_template(situation, restart));
    }
    for row in pending {
        let has_switchover = match switchover(situation, restart, row, is_healthy) {
            Some(Err(mut refused)) => {
                // The restart of a single member may be the repair, so waiting may not help.
                let is_lasting = restart.rolling.kind == RestartKind::Member
                    || refused.iter().any(|objection| {
                        objection.kind != ObjectionKind::Transient || objection.can_be_overridden()
                    });
                if !is_lasting || !restart.overrides.allows(Rule::Primary) {
                    let can_stay = is_lasting && situation.topology.primaries().count() <= 1;
                    objections.extend(refused);
                    if can_stay {
                        objections.push(no_switchover(row));
                    }
                    continue;
                }
                // The primary restarts in place, so it must keep the role that an earlier
                // switchover has given it.
                refused.retain(|objection| {
                    objection.rule == Rule::RoleUndeclared && safety::has_moved(situation, row)
                });
                objections.extend(
                    refused
                        .into_iter()
                        .map(|objection| objection.under(Rule::RoleReset)),
                );
                false
            }
            Some(Ok(to)) => {
                // The old primary takes the place of its successor, so it will be as safe to stop
                // as the successor is now.
                let successor = situation.rows().filter(|row| Some(&row.pod) == to.as_ref());
                foreseen
                    .extend(successor.flat_map(|row| {
                        may_stop(situation, row, Stop::Restart, Moment::Successor)
                    }));
                actions.push(Action::Switchover {
                    from: row.pod.clone(),
                    to,
                });
                true
            }
            None => false,
        };
        let is_next =
            actions.is_empty() || (actions == [Action::Freeze] && row.state != PodState::Ready);
        let mut found = safety::check_member(situation, restart, row, has_switchover);
        if !safety::awaits_role(row, &found) {
            found.extend(safety::check_start_script(
                situation,
                restart,
                row,
                has_switchover,
            ));
        }

        // An objection that can end by itself counts only if the earlier actions will not change
        // the state on which it is based.
        let is_certain = |objection: &Objection| {
            if objection.is_lasting() {
                true
            } else if has_switchover {
                // A switchover may replace the pod without an eviction.
                objection.rule == Rule::Pdb && actions.len() == 1
            } else {
                is_next || (is_healthy && !is_repair)
            }
        };
        objections.extend(found.into_iter().filter(is_certain));
        if !is_healthy && !is_next {
            foreseen.extend(after_repairs());
        }

        let as_primary = is_primary(situation, row) && !has_switchover;
        actions.push(Action::Restart {
            pod: row.pod.clone(),
            as_primary,
        });
    }

    if !rollout::release_steps(situation, restart).is_empty() {
        actions.push(Action::Release);
    }
    objections.dedup();
    objections.retain(|objection| {
        !actions.is_empty() || !matches!(objection.rule, Rule::Owner | Rule::Operator)
    });
    objections.extend(
        foreseen
            .into_iter()
            .filter(|objection| restart.overrides.allows(objection.rule)),
    );
    Ok(Schedule {
        accepted: restart.overrides.accept(objections)?,
        actions,
    })
}

/// What may prevent stopping a member once the others are repaired. It cannot be measured before,
/// but an override must be shown.
fn after_repairs() -> [Objection; 4] {
    let outage = "after the repairs, the others may be unable to work while a member restarts";
    [
        (Rule::LastCopy, outage),
        (Rule::Quorum, outage),
        (Rule::InSync, outage),
        (
            Rule::LastReplica,
            "after the repairs, the only replica may restart",
        ),
    ]
    .map(|(rule, reason)| rule.unknown(reason))
}

/// Plans an action of [`outline`]; `None` for a switchover and a recreation, which need more than a
/// snapshot.
pub fn plan_action(
    situation: &Situation<'_>,
    restart: &Restart,
    action: &Action,
    id: RunId,
    now: Timestamp,
) -> Option<Plan> {
    let plan = match action {
        Action::Restart { pod, as_primary } => member::plan(
            &situation.of_set(situation.set_of(pod.as_str()))?,
            restart,
            pod,
            *as_primary,
            id,
            now,
        )?,
        Action::CreatePod(pod) => member::plan_creation(
            &situation.of_set(situation.set_of(pod.as_str()))?,
            pod,
            id,
            now,
        ),
        Action::Freeze => rollout::plan(situation, restart, true, id, now),
        Action::Release => rollout::plan(situation, restart, false, id, now),
        Action::Expand => storage::plan_expansion(situation, restart, id, now)?,
        Action::Switchover { .. } | Action::Copy(_) | Action::Recreate => return None,
    };
    Some(plan.with_step_timeout(restart.rolling.step_timeout))
}

/// The reasons against stopping one member for `debug`.
pub(in crate::planner) fn check_debugged_member(
    situation: &Situation<'_>,
    row: &Row,
) -> Vec<Objection> {
    let restart = Restart {
        rolling: select_pods(situation, RestartKind::Member, Some(&row.pod), None),
        overrides: Overrides::default(),
    };
    let mut found = may_stop(situation, row, Stop::Debug, Moment::Now);
    found.extend(safety::check_start_script(situation, &restart, row, false));
    found.extend(check_operator(situation, &restart));
    found
}

/// The checks that do not depend on a member.
fn database_objections(situation: &Situation<'_>, restart: &Restart) -> Vec<Objection> {
    let unread = situation
        .snapshot
        .gap(Resource::Pods)
        .map(|gap| Rule::NotRead.unknown(gap.to_string()));
    let found = unread
        .into_iter()
        .chain(check_not_deleting(situation))
        .chain(check_operator(situation, restart));
    found
        .chain(rollout::objections(situation, restart))
        .collect()
}

fn check_operator(situation: &Situation<'_>, restart: &Restart) -> Option<Objection> {
    let touched = if restart.rolling.kind.is_rollout() {
        Touched::Template
    } else {
        Touched::Pods
    };
    owner::check(situation, touched)
}

/// Chooses the candidate for the switchover from a member; `None` if it needs none, or none is
/// possible.
fn switchover(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
    is_healthy: bool,
) -> Option<Result<Option<PodName>, Vec<Objection>>> {
    if !situation.engine.can_switch_over()
        || row.state != PodState::Ready
        || !is_primary(situation, row)
        || replicas_of(situation, row).next().is_none()
    {
        return None;
    }

    if why_primary_stays(situation, &row.pod, &restart.overrides).is_some() {
        return None;
    }
    if !is_healthy && restart.rolling.kind != RestartKind::Member {
        return Some(Ok(None));
    }

    let own = situation.of_set(situation.set_of(row.pod.as_str()))?;
    // The replicas get their larger volumes before the switchover.
    let cured = restart.rolling.storage.is_some().then_some(Rule::FreeSpace);
    let found = match successors(&own, row, &restart.switchover(&row.pod), None, cured) {
        Ok(found) => found,
        // The rollout freeze ends the rollout of the controller.
        Err(refusal)
            if refusal
                .objections
                .iter()
                .all(|objection| objection.rule == Rule::Rollout) =>
        {
            return Some(Ok(None));
        }
        Err(refusal) => return Some(Err(refusal.objections)),
    };
    let best = found.into_iter().next()?;
    if !best.is_eligible() {
        return Some(Err(best.objections));
    }
    if restart.rolling.is_in_place {
        let reason = "the plan of the switchover is refused";
        return Some(Err(vec![Rule::Primary.permanent(reason)]));
    }
    Some(Ok(Some(best.row.pod)))
}

/// The alternative to a switchover that is refused.
fn no_switchover(primary: &Row) -> Objection {
    let reason = format!(
        "a switchover from {} is refused, for the reasons above",
        primary.pod
    );
    let rule = "without one, there are no writes while the primary restarts";
    Rule::Primary.permanent(reason).requirement(rule)
}
