//! The plan that repairs replication: one member is the primary, the others replicate from it, and clients reach it.
//!
//! It needs no journal, so it also leads out of the states that an abandoned run or a manual change has left.

use jiff::Timestamp;

use super::{Promote, check_roles_known, common_objections, member_server, unexpected_primary};
use crate::engine::{MemberServer, Promotion, RepairRequest};
use crate::model::PodName;
use crate::plan::{Check, Goal, Objection, ObjectionKind, Plan, RunId, Undo};
use crate::planner::clients::repair_routing;
use crate::planner::objections::without_overridden;
use crate::planner::{Refusal, Situation};

/// Plans the repair around `to`, which is promoted if no member is the primary. `None` if another member is the primary, if nothing
/// needs a repair, or if a failover manager is responsible.
///
/// # Errors
/// If any check refuses it.
pub fn repair(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Option<Plan>, Refusal> {
    let Some((engine_request, promotion)) = engine_steps(situation, to) else { return Ok(None) };
    let clients = repair_routing(situation, &engine_request.primary);
    let mut steps = [promotion.promote, clients.steps, promotion.after].concat();
    if steps.is_empty() && promotion.objections.is_empty() {
        return Ok(None);
    }
    let mut objections = [common_objections(situation), promotion.objections, clients.objections].concat();
    objections.extend(request.expected.as_ref().filter(|pod| !situation.is_primary(pod)).map(|expected| {
        if situation.is_primary(to) {
            return unexpected_primary(to, expected);
        }
        let limit = format!("the expected primary is {expected} (--expected-primary)");
        Objection::new("expectedPrimary", ObjectionKind::Permanent, "no member is the primary", limit)
    }));
    let objections = without_overridden(objections, &request.allowed);
    if !objections.is_empty() {
        return Err(Refusal {
            operation: format!("{}, repair with {to} as the primary", situation.display()),
            objections,
        });
    }
    for step in &mut steps {
        step.limit = request.step_timeout.unwrap_or(step.limit);
        if step.undo.is_final() {
            step.requires.push(Check::Exist { pods: engine_request.replicas.iter().map(MemberServer::name).collect() });
        } else {
            step.requires.push(Check::Primary { pod: to.clone() });
            step.undo = Undo::NotNeeded { why: "the previous state was broken".to_owned() };
        }
    }
    let summary = if situation.is_primary(to) {
        format!("{to} stays the primary; writes do not pause")
    } else {
        format!("no data loss: no member is the primary, and {to} has the data of all members")
    };
    let goal = Goal::Promote { from: None, to: to.clone(), failover: false };
    Ok(Some(Plan { summary, steps, ..situation.plan(id, now, goal, &request.allowed) }))
}

fn engine_steps<'a>(situation: &Situation<'a>, to: &PodName) -> Option<(RepairRequest<'a>, Promotion)> {
    let has_other_primary = situation.topology.primaries().any(|member| member.pod != *to);
    if has_other_primary || !situation.has_manual_roles() || !check_roles_known(situation, None).is_empty() {
        return None;
    }
    let others = situation.report.rows.iter().filter(|row| row.wanted && row.pod != *to);
    let request = RepairRequest {
        workload: situation.workload,
        primary: member_server(situation, to).ok().filter(|primary| primary.host.is_some())?,
        replicas: others.map(|row| member_server(situation, &row.pod).ok()).collect::<Option<_>>()?,
        has_leftovers: situation.snapshot.runs.as_ref().is_some_and(|runs| !runs.is_empty()),
    };
    let promotion = situation.with_answers(|answers| situation.engine.repair(answers, &request))?;
    Some((request, promotion))
}
