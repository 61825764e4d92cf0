//! Plans a promotion, and lists the members that can be promoted.
//!
//! Start reading at `method.rs`: it lists the methods, chooses one, and has the checks that all of
//! them share. Each method has a file of its own, whose function `plan` reads in the order of the
//! run.

mod candidates;
mod capacity;
pub(in crate::planner) mod checks;
mod election;
mod exchange;
mod failed_primary;
mod failed_shard;
mod failover;
mod failover_by_exchange;
mod fence;
mod flags;
mod full_volume;
pub(in crate::planner) mod loss;
mod method;
mod obstacles;
pub(in crate::planner) mod old_primary;
mod parts;
mod phases;
mod pod_fence;
pub(in crate::planner) mod recover;
mod repair;
mod restarting;
mod switchover;
mod transfer;
mod two_primaries;
mod volumes;
mod write_test;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

pub(in crate::planner) use self::candidates::successors;
pub use self::candidates::{Candidate, candidates, no_candidate_refusal, no_replica};
pub use self::loss::measure_data_loss;
pub use self::method::{Choice, Method, choose_method};
pub use self::restarting::{Comparison, compare_replicas, restarting_replicas};
use crate::engine_api::{AcceptedLoss, SwitchoverPath};
use crate::model::{Objection, Overrides, PodName, Workload};
use crate::plan::{Goal, Plan, Run, RunId, Timeout};
use crate::planner::{Refusal, Situation};

/// A request for a promotion.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Promote {
    /// The expected primary (`--expected-primary`).
    pub expected: Option<PodName>,
    /// The fenced member that must return as a replica, while the primary stays.
    pub rejoining: Option<PodName>,
    /// The member that the latest run has promoted, according to the journals.
    pub last_promoted: Option<PodName>,
    /// For each member, the latest run that has fenced it, according to the journals.
    pub last_fencing: BTreeMap<PodName, Run>,
    /// The members that a recovery has fenced only to read them, according to the journals.
    pub fenced_for_reading: BTreeSet<PodName>,
    /// The restarting replicas that a failover leaves out, because they have answered since the
    /// primary failed, and were not ahead of the candidate.
    pub compared: BTreeSet<PodName>,
    /// An abandoned promotion, which may have left temporary settings for a repair to remove.
    pub abandoned: Option<Run>,
    /// Whether nobody types the confirmations of the plan (`--yes`).
    pub is_unattended: bool,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// The order of the steps (`--wait-for-restart`).
    pub path: SwitchoverPath,
    /// The timeout of each step, if set.
    pub step_timeout: Option<Timeout>,
    /// Whether to test a write at the end (`--verify-write`).
    pub verify_write: bool,
    /// Whether the user has passed `--max-lag`. The limit itself is part of the [`Situation`].
    pub has_max_lag: bool,
    /// Whether the old primary needs a new pod anyway. A switchover that stops its server may then
    /// replace the pod.
    pub replaces_pod: bool,
    /// Whether the primary may keep its role and get the volumes of the candidate. An exchange is
    /// of no use for a primary that must stop.
    pub may_exchange: bool,
    /// The accepted data loss of a failover (`--failover`); `None` for a switchover.
    pub failover: Option<AcceptedLoss>,
}

/// The inputs from which every method makes its plan.
pub(in crate::planner) struct Planning<'p> {
    pub(in crate::planner) situation: &'p Situation<'p>,
    pub(in crate::planner) request: &'p Promote,
    id: RunId,
    now: Timestamp,
}

impl Planning<'_> {
    /// Makes a plan without steps and notes.
    pub(in crate::planner) fn empty_plan(&self, goal: Goal) -> Plan {
        self.situation
            .plan(self.id.clone(), self.now, goal, Vec::new())
    }
}

/// Plans to replace the primary or leader by one of its [`candidates`].
///
/// # Errors
/// If any check refuses it.
pub fn promote(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let mut objections = candidates::check_replaceable(situation, request)?;
    let refuse = |objections| refusal(situation, Some(to), request, objections);
    if !candidates::followers(situation)
        .iter()
        .any(|row| row.pod == *to)
    {
        return Err(refuse(vec![candidates::not_a_replica(situation, to)]));
    }
    let method = Method::for_candidate(situation, to, request).map_err(refuse)?;
    objections.extend(flags::check(situation, &method, request));
    objections.extend(method.own_objections(situation, request));
    method.plan_unless_refused(
        objections,
        &Planning {
            situation,
            request,
            id,
            now,
        },
    )
}

/// The StatefulSet that a promotion changes most, and that gets its journal: the StatefulSet of the
/// old primary, or of a member that is still fenced.
pub fn promoted_set<'a>(situation: &Situation<'a>, request: &Promote) -> &'a Workload {
    let member = if request.failover.is_some() {
        failed_primary::find(situation, request).map(|failed| failed.pod)
    } else if let Some(fenced) = fence::fenced_members(situation).next() {
        Ok(fenced.pod)
    } else {
        checks::single_primary(situation)
    };
    match member {
        Ok(member) => situation.set_of(member.as_str()),
        Err(_) => situation.workload,
    }
}

/// The candidate and the request of a planned promotion.
pub(in crate::planner) fn request_of(plan: &Plan) -> Option<(&PodName, Promote)> {
    let request = |from: Option<&PodName>, is_failover: bool| Promote {
        expected: from.cloned(),
        failover: is_failover.then_some(AcceptedLoss::Any),
        may_exchange: matches!(plan.goal, Goal::Exchange { .. }),
        overrides: plan.overrides(),
        ..Promote::default()
    };
    if let Goal::Exchange {
        primary,
        candidate,
        failover,
    } = &plan.goal
    {
        return Some((candidate, request(Some(primary), *failover)));
    }
    if let Goal::Promote { from, to, failover } = &plan.goal {
        return Some((to, request(from.as_ref(), *failover)));
    }
    None
}

/// Runs all checks again, immediately before the promotion starts.
pub(in crate::planner) fn recheck(
    situation: &Situation<'_>,
    to: &PodName,
    plan: &Plan,
) -> Vec<Objection> {
    let mut request = request_of(plan).map_or_default(|(_, request)| request);
    // The plan leaves out only replicas that were compared, or that an override covers. One that
    // responds now is checked again.
    let silent = situation.unresponsive().into_iter();
    request.compared = silent
        .filter(|pod| plan.unreachable.contains(pod))
        .collect();
    let ranked = match candidates(situation, &request) {
        Ok(ranked) => ranked,
        Err(refusal) => return refusal.objections,
    };
    match ranked
        .into_iter()
        .find(|candidate| candidate.row.pod == *to)
    {
        Some(candidate) => candidate.objections,
        None => vec![candidates::not_a_replica(situation, to)],
    }
}

/// The risks that the user would have to accept for a switchover that has already started. The
/// other objections are left out, because the steps of the switchover cause some of them.
pub(in crate::planner) fn new_risks(
    situation: &Situation<'_>,
    to: &PodName,
    plan: &Plan,
) -> Vec<Objection> {
    let mut objections = recheck(situation, to, plan);
    objections.retain(Objection::can_be_overridden);
    objections
}

/// The refusal of a switchover or a failover.
fn refusal(
    situation: &Situation<'_>,
    to: Option<&PodName>,
    request: &Promote,
    objections: Vec<Objection>,
) -> Refusal {
    let set = situation.workload;
    let operation_name = if request.failover.is_some() {
        "failover"
    } else {
        "switchover"
    };
    let to = to.map_or_default(|to| format!(" to {to}"));
    Refusal::new(
        format!(
            "{} in {}, {operation_name}{to}",
            set.database_display(),
            set.meta.namespace
        ),
        objections,
    )
}
