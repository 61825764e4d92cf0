//! A promotion in a cluster that elects: its leader hands over. The cluster fences the old leader,
//! and clients follow by themselves.

use jiff::Timestamp;

use super::{
    Candidate, Promote, check_queried, check_ready, common_objections, member_server, refusal,
    unexpected_primary,
};
use crate::analyze::facts::Row;
use crate::engine::{LeaderTransfer, Leadership, Transfer, TransferRequest};
use crate::model::{Known, Objection, PodName, Role, Rule};
use crate::phrase::{list, text};
use crate::plan::{
    Check, Goal, OnFailure, OnInterruption, Outage, Phase, Plan, RunId, SafeTo, Step, Timeout, Undo,
};
use crate::planner::{Refusal, Situation};

/// Timeout of an election.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// Whether the promotions of this database are transfers.
pub(super) fn applies(situation: &Situation<'_>) -> bool {
    situation.engine.leader_transfer.planner().is_some()
}

/// Whether the members choose the next leader, so that `promote` has no candidates.
pub fn is_step_down(situation: &Situation<'_>) -> bool {
    matches!(
        situation.engine.leader_transfer,
        LeaderTransfer::StepDown(_)
    )
}

/// The members that follow the leader, each with the reasons against it.
pub(super) fn candidates(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<Vec<Candidate>, Refusal> {
    let leader = find_leader(situation, request)
        .map_err(|objections| refusal(situation, None, request, objections))?;
    let candidate = |row: &Row| {
        let of_engine = plan_steps(situation, &leader, Some(&row.pod), request).err();
        Candidate {
            row: row.clone(),
            objections: check_ready(row).into_iter().chain(of_engine).collect(),
        }
    };
    Ok(followers(situation, &leader).map(candidate).collect())
}

/// Plans the transfer to a member; without one, the step-down of the leader.
///
/// # Errors
/// If any check refuses it.
pub fn transfer(
    situation: &Situation<'_>,
    to: Option<&PodName>,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let refuse = |objections| refusal(situation, to, request, objections);
    let from = find_leader(situation, request).map_err(refuse)?;
    let accepted = request
        .overrides
        .accept(common_objections(situation))
        .map_err(refuse)?;
    if let Some(objection) = check_successor(situation, &from, to) {
        return Err(refuse(vec![objection]));
    }
    let Transfer {
        summary,
        notes,
        before,
        effect,
    } = plan_steps(situation, &from, to, request).map_err(|one| refuse(vec![one]))?;

    let (goal, is_done) = match to {
        Some(to) => (
            Goal::Promote {
                from: Some(from.clone()),
                to: to.clone(),
                failover: false,
            },
            Leadership::Leads.check(to.as_str()),
        ),
        None => (
            Goal::StepDown { pod: from.clone() },
            Leadership::IsLed.check(from.as_str()),
        ),
    };
    let hand_over = Step::observed(
        effect,
        is_done,
        Undo::NotNeeded {
            why: "another `promote` moves the role again".to_owned(),
        },
        TIMEOUT,
    );
    // Nothing is left to finish after a stop, and a later attempt needs new checks.
    let rules = Phase {
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    };
    let phases = [
        rules.with(before),
        Phase {
            outage: Some(Outage::Down),
            ..rules.with([hand_over])
        },
    ];
    let mut plan = Plan {
        summary: summary.to_owned(),
        notes,
        ..situation.plan(id, now, goal, accepted)
    }
    .with_phases(phases);
    if let Some(first) = plan.steps_mut().next() {
        first.requires.push(to.map_or_else(
            || Leadership::Leads.check(from.as_str()),
            |to| Check::Safe(SafeTo::Promote(to.clone())),
        ));
    }
    Ok(plan.with_step_timeout(request.step_timeout))
}

/// Whether each shard elects a leader of its own, which `promote --to` can choose.
pub fn has_shard_leaders(situation: &Situation<'_>) -> bool {
    matches!(
        situation.engine.leader_transfer,
        LeaderTransfer::OfShards(_)
    )
}

/// Plans to make a member the leader of all its shards; a plan without steps if it is.
///
/// # Errors
/// If any check refuses it.
pub fn lead_shards(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let refuse = |objections| refusal(situation, Some(to), request, objections);
    let LeaderTransfer::OfShards(plan_step) = situation.engine.leader_transfer else {
        return Err(refuse(vec![
            Rule::Unsupported.permanent("its shards have no leaders"),
        ]));
    };
    let accepted = request
        .overrides
        .accept(common_objections(situation))
        .map_err(refuse)?;
    let step = member_server(situation, to)
        .and_then(|to| situation.with_answers(|answers| plan_step(answers, &to)));
    let phase = Phase {
        outage: Some(Outage::Down),
        ..Phase::of(step.map_err(|one| refuse(vec![one]))?)
    };
    let summary = "no data loss; writes to these shards fail for about a second".to_owned();
    let plan = Plan {
        summary,
        ..situation.plan(id, now, Goal::LeadShards { pod: to.clone() }, accepted)
    };
    Ok(plan
        .with_phases([phase])
        .with_step_timeout(request.step_timeout))
}

/// The only leader, or the reasons against any transfer.
fn find_leader(situation: &Situation<'_>, request: &Promote) -> Result<PodName, Vec<Objection>> {
    let mut found = request.overrides.remaining(common_objections(situation));
    let leaders: Vec<&PodName> = situation
        .topology
        .leaders()
        .map(|member| &member.pod)
        .collect();
    let status = text!("{} shows what is wrong", situation.command("status", ""));
    found.extend(match (&leaders[..], &request.expected) {
        ([], _) => Some(check_queried(situation).unwrap_or_else(|| {
            let limit = format!(
                "{} elects one by itself while a majority of its voters is up",
                situation.engine.title
            );
            Rule::NoPrimary
                .transient("no member is known to be elected")
                .limit(limit)
                .hint(&status)
        })),
        ([leader], _) if request.failover.is_some() => Some(
            Rule::PrimaryResponds
                .permanent(format!("{leader} is elected, and responds"))
                .hint("omit --failover"),
        ),
        ([leader], Some(expected)) if *leader != expected => {
            Some(unexpected_primary(leader, expected))
        }
        ([_], _) => None,
        (several, _) => Some(
            Rule::TwoPrimaries
                .permanent(format!("{} accept writes", list(several)))
                .hint(status),
        ),
    });
    leaders
        .first()
        .filter(|_| found.is_empty())
        .map(|leader| (*leader).clone())
        .ok_or(found)
}

fn followers<'s>(
    situation: &'s Situation<'_>,
    leader: &'s PodName,
) -> impl Iterator<Item = &'s Row> {
    let rows = situation
        .database
        .rows
        .iter()
        .filter(move |row| row.wanted && row.pod != *leader);
    rows.filter(|row| matches!(row.role, Known::Value(Role::Replica | Role::Peer)))
}

/// Why the requested member, or without one any other, cannot take over.
fn check_successor(
    situation: &Situation<'_>,
    leader: &PodName,
    to: Option<&PodName>,
) -> Option<Objection> {
    let mut possible =
        followers(situation, leader).filter(|row| to.is_none_or(|to| *to == row.pod));
    match (to, possible.next()) {
        (Some(_), _) if is_step_down(situation) => {
            let measured = format!("{} cannot be told whom to elect", situation.engine.title);
            Some(
                Rule::Unsupported
                    .permanent(measured)
                    .hint(format!("omit --to, and {leader} steps down")),
            )
        }
        (Some(_), Some(row)) => check_ready(row),
        (Some(to), None) => Some(super::not_a_replica(situation, to)),
        (None, Some(_)) => None,
        (None, None) => Some(Rule::NoReplica.permanent(format!("no member follows {leader}"))),
    }
}

fn plan_steps(
    situation: &Situation<'_>,
    leader: &PodName,
    to: Option<&PodName>,
    request: &Promote,
) -> Result<Transfer, Objection> {
    let unsupported = |what: &str| {
        Rule::Unsupported.permanent(format!(
            "{what} is not supported for {}",
            situation.engine.title
        ))
    };
    if request.verify_write {
        return Err(unsupported("testing a write").hint("omit --verify-write"));
    }
    let plan = situation
        .engine
        .leader_transfer
        .planner()
        .ok_or_else(|| unsupported("a transfer"))?;
    let request = TransferRequest {
        workload: situation.set_of(leader.as_str()),
        leader: member_server(situation, leader)?,
        candidate: to.map(|to| member_server(situation, to)).transpose()?,
        leader_stops: !request.may_exchange,
    };
    situation.with_answers(|answers| plan(answers, &request))
}
