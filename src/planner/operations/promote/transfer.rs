//! The methods for a cluster that elects its leader. The cluster fences the old leader, and clients
//! follow by themselves.

use super::{Planning, Promote, candidates, checks, phases};
use crate::engine_api::{self, LeaderTransfer, Leadership, TransferRequest};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{list, text};
use crate::plan::{Check, Goal, Phase, Plan, Step, Summary, Timeout, Undo};
use crate::planner::Situation;
use crate::planner::parts::draft::Draft;
use crate::planner::parts::members::member_server;

/// Timeout of an election.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// Whether the members of this database elect one leader, which can be asked to step down.
pub(super) fn applies(situation: &Situation<'_>) -> bool {
    situation.engine.leader_transfer.planner().is_some()
}

/// See [`Method::Transfer`](super::Method::Transfer).
pub struct Transfer {
    from: PodName,
    pub(super) to: PodName,
    /// The engine's objection is kept, so that a refusal shows it together with the others.
    steps: Result<engine_api::Transfer, Objection>,
}

impl Transfer {
    pub(super) fn new(
        situation: &Situation<'_>,
        to: &PodName,
        request: &Promote,
    ) -> Result<Self, Objection> {
        let from = find_leader(situation, request)?;
        let steps = ask_engine(situation, &from, Some(to), request);
        Ok(Self {
            from,
            to: to.clone(),
            steps,
        })
    }

    pub(super) fn objections(&self, situation: &Situation<'_>) -> Vec<Objection> {
        // No step of a transfer waits for the new leader to become ready.
        let mut found = Vec::from_iter(candidates::check_ready_now(situation, &self.to));
        found.extend(super::full_volume::check(situation, &self.to));
        if let Err(objection) = &self.steps {
            found.push(objection.clone());
        }
        found
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let Self { from, to, steps } = self;
        let steps = steps.clone().map_err(|objection| vec![objection])?;
        let goal = Goal::Promote {
            from: Some(from.clone()),
            to: to.clone(),
            failover: false,
        };
        let is_done = Leadership::Leads.check(to.as_str());
        Ok(hand_over(
            planning,
            goal,
            steps,
            phases::is_still_safe(to),
            is_done,
        ))
    }
}

/// See [`Method::StepDown`](super::Method::StepDown).
pub struct StepDown {
    /// The member of `--to`, which is refused.
    pub(super) requested: Option<PodName>,
    leader: Result<PodName, Objection>,
}

impl StepDown {
    pub(super) fn new(
        situation: &Situation<'_>,
        requested: Option<&PodName>,
        request: &Promote,
    ) -> Self {
        Self {
            requested: requested.cloned(),
            leader: find_leader(situation, request),
        }
    }

    pub(super) fn objections(&self) -> Vec<Objection> {
        Vec::from_iter(self.leader.clone().err())
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let Planning {
            situation, request, ..
        } = planning;
        let from = self.leader.clone().map_err(|objection| vec![objection])?;
        if candidates::followers(situation).is_empty() {
            return Err(vec![
                Rule::NoReplica.permanent(format!("no member follows {from}")),
            ]);
        }
        let transfer = ask_engine(situation, &from, self.requested.as_ref(), request)
            .map_err(|objection| vec![objection])?;

        let goal = Goal::StepDown { pod: from.clone() };
        let still_leads = vec![Leadership::Leads.check(from.as_str())];
        let is_done = Leadership::IsLed.check(from.as_str());
        Ok(hand_over(planning, goal, transfer, still_leads, is_done))
    }
}

/// A member becomes the leader of all its shards.
pub(super) fn plan_lead_shards(planning: &Planning<'_>, to: &PodName, step: &Step) -> Plan {
    let plan = Plan {
        summary: Summary::lossless("writes to these shards fail for about a second"),
        ..planning.empty_plan(Goal::LeadShards { pod: to.clone() })
    };
    plan.with_phases([Phase::of([step.clone()]).pausing_writes()])
}

fn hand_over(
    planning: &Planning<'_>,
    goal: Goal,
    transfer: engine_api::Transfer,
    requires: Vec<Check>,
    is_done: Check,
) -> Plan {
    let undo = Undo::not_needed("another `promote` moves the role again");
    let step = Step::observed(transfer.effect, is_done, undo, TIMEOUT);

    // Nothing is left to finish after a stop, and a later attempt needs new checks.
    let rules = phases::rolling_back();
    let prepare = rules.with(transfer.before);
    let elect = rules.with([step]).pausing_writes();

    let plan = Plan {
        summary: Summary::lossless(transfer.clients),
        notes: transfer.notes,
        ..planning.empty_plan(goal)
    };
    let mut draft = Draft::new(plan);
    draft.require(requires);
    draft.extend([prepare, elect]);
    draft.finish()
}

/// The only leader, or the reason against any transfer.
pub(super) fn find_leader(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<PodName, Objection> {
    let leaders: Vec<&PodName> = situation
        .topology
        .leaders()
        .map(|member| &member.pod)
        .collect();
    let status = text!("{} shows what is wrong", situation.command("status", ""));
    match leaders[..] {
        [] => {
            if let Some(objection) = checks::check_queried(situation) {
                return Err(objection);
            }
            Err(Rule::NoPrimary
                .transient("no member is known to be elected")
                .requirement(format!(
                    "{} elects one by itself while a majority of its voters is up",
                    situation.engine.title
                ))
                .fix(status))
        }
        [leader] if request.failover.is_some() => Err(Rule::PrimaryResponds
            .permanent(format!("{leader} is elected, and responds"))
            .fix("omit --failover")),
        [leader] => Ok(leader.clone()),
        _ => Err(Rule::TwoPrimaries
            .permanent(format!("{} accept writes", list(&leaders)))
            .fix(status)),
    }
}

fn ask_engine(
    situation: &Situation<'_>,
    leader: &PodName,
    to: Option<&PodName>,
    request: &Promote,
) -> Result<engine_api::Transfer, Objection> {
    let title = situation.engine.title;
    let leader_transfer = situation.engine.leader_transfer;
    let Some(plan) = leader_transfer.planner() else {
        return Err(Rule::Unsupported.permanent(format!("a transfer is not supported for {title}")));
    };
    if to.is_some() && matches!(leader_transfer, LeaderTransfer::StepDown(_)) {
        return Err(Rule::Unsupported
            .permanent(format!("{title} cannot be told whom to elect"))
            .fix(format!("omit --to, and {leader} steps down")));
    }

    let request = TransferRequest {
        workload: situation.set_of(leader.as_str()),
        leader: member_server(situation, leader)?,
        candidate: to.map(|to| member_server(situation, to)).transpose()?,
        leader_stops: !request.may_exchange,
    };
    situation.with_answers(|answers| plan(answers, &request))
}
