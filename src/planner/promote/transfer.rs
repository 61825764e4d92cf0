//! The methods for a cluster that elects its leader. The cluster fences the old leader, and clients
//! follow by themselves.

use super::{Planning, Promote, candidates, checks, member_server, phases};
use crate::engine::{LeaderTransfer, Leadership, Transfer, TransferRequest};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{list, text};
use crate::plan::{Check, Goal, Outage, Phase, Plan, Step, Timeout, Undo};
use crate::planner::Situation;

/// Timeout of an election.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// Whether the members of this database elect one leader, which can be asked to step down.
pub(super) fn applies(situation: &Situation<'_>) -> bool {
    situation.engine.leader_transfer.planner().is_some()
}

/// The reasons against a transfer to a member.
pub(super) fn objections(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
) -> Vec<Objection> {
    let leader = match find_leader(situation, request) {
        Ok(leader) => leader,
        Err(objection) => return vec![objection],
    };
    let mut found = Vec::from_iter(candidates::check_ready(situation, to));
    found.extend(ask_engine(situation, &leader, Some(to), request).err());
    found
}

/// The leader hands over to a chosen member.
pub(super) fn plan_transfer(planning: &Planning<'_>, to: &PodName) -> Result<Plan, Vec<Objection>> {
    let Planning {
        situation, request, ..
    } = planning;
    let from = find_leader(situation, request).map_err(|objection| vec![objection])?;
    let transfer =
        ask_engine(situation, &from, Some(to), request).map_err(|objection| vec![objection])?;

    let goal = Goal::Promote {
        from: Some(from),
        to: to.clone(),
        failover: false,
    };
    let plan = hand_over(
        planning,
        goal,
        transfer,
        Leadership::Leads.check(to.as_str()),
    );
    Ok(phases::rechecking(plan, to))
}

/// The leader steps down, and the members elect another.
pub(super) fn plan_step_down(
    planning: &Planning<'_>,
    requested: Option<&PodName>,
) -> Result<Plan, Vec<Objection>> {
    let Planning {
        situation, request, ..
    } = planning;
    let from = find_leader(situation, request).map_err(|objection| vec![objection])?;
    if candidates::followers(situation).is_empty() {
        return Err(vec![
            Rule::NoReplica.permanent(format!("no member follows {from}")),
        ]);
    }
    let transfer =
        ask_engine(situation, &from, requested, request).map_err(|objection| vec![objection])?;

    let goal = Goal::StepDown { pod: from.clone() };
    let mut plan = hand_over(
        planning,
        goal,
        transfer,
        Leadership::IsLed.check(from.as_str()),
    );
    if let Some(first) = plan.steps_mut().next() {
        first.requires.push(Leadership::Leads.check(from.as_str()));
    }
    Ok(plan)
}

/// A member becomes the leader of all its shards.
pub(super) fn plan_lead_shards(planning: &Planning<'_>, to: &PodName, step: &Step) -> Plan {
    let plan = Plan {
        summary: "no data loss; writes to these shards fail for about a second".to_owned(),
        ..planning.empty_plan(Goal::LeadShards { pod: to.clone() })
    };
    plan.with_phases([Phase {
        outage: Some(Outage::Down),
        ..Phase::of([step.clone()])
    }])
}

fn hand_over(planning: &Planning<'_>, goal: Goal, transfer: Transfer, is_done: Check) -> Plan {
    let undo = Undo::NotNeeded {
        why: "another `promote` moves the role again".to_owned(),
    };
    let step = Step::observed(transfer.effect, is_done, undo, TIMEOUT);

    // Nothing is left to finish after a stop, and a later attempt needs new checks.
    let rules = phases::rolling_back();
    let prepare = rules.with(transfer.before);
    let elect = Phase {
        outage: Some(Outage::Down),
        ..rules.with([step])
    };

    let plan = Plan {
        summary: transfer.summary.to_owned(),
        notes: transfer.notes,
        ..planning.empty_plan(goal)
    };
    plan.with_phases([prepare, elect])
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
) -> Result<Transfer, Objection> {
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
