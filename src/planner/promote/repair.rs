//! The plan that repairs replication: one member is the primary, the others replicate from it, and clients reach it.
//!
//! It needs no journal, so it also leads out of the states that an abandoned run or a manual change has left.

use jiff::Timestamp;

use super::{Promote, check_roles_known, common_objections, member_server, unexpected_primary};
use crate::engine::{MemberServer, Promotion, RepairRequest};
use crate::model::{PodName, fence_taint};
use crate::plan::{Check, Goal, Objection, ObjectionKind, Plan, Run, RunId, RunStatus, Step, Undo};
use crate::planner::clients::repair_routing;
use crate::planner::objections::without_overridden;
use crate::planner::{Refusal, Situation};

/// Plans the repair around `to`, which is promoted if no member is the primary. `None` if another member is the primary, if nothing
/// needs a repair, or if a failover manager is responsible. `has_leftovers`: an abandoned run may have left temporary settings.
///
/// # Errors
/// If any check refuses it.
pub fn repair(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    has_leftovers: bool,
    id: RunId,
    now: Timestamp,
) -> Result<Option<Plan>, Refusal> {
    let Some((engine_request, promotion)) = engine_steps(situation, to, has_leftovers) else { return Ok(None) };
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
            guard(step, to);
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

/// Plans the rejoin of a failed primary that an abandoned failover to `to` has left fenced: the steps that this run did not finish.
#[must_use]
pub fn rejoin_fenced(situation: &Situation<'_>, to: &PodName, run: &Run, id: RunId, now: Timestamp) -> Option<Plan> {
    let Goal::Promote { from: Some(from), to: promoted, failover: true } = &run.plan.goal else { return None };
    let key = fence_taint(&situation.workload.meta.uid, from);
    let is_fenced = situation.snapshot.nodes.iter().flat_map(|node| &node.taints).any(|taint| taint.key == key);
    if run.status() != RunStatus::Abandoned || !is_fenced || promoted != to || !situation.is_primary(to) {
        return None;
    }
    let mut steps = run.plan.steps.get(run.steps_done().max(run.plan.point_of_no_return()? + 1)..)?.to_vec();
    steps.iter_mut().for_each(|step| guard(step, to));
    Some(Plan {
        summary: format!("{to} stays the primary, and the fenced {from} rejoins as a replica"),
        steps,
        ..situation.plan(id, now, Goal::Promote { from: None, to: to.clone(), failover: false }, &[])
    })
}

/// A repair runs only while its primary has that role, and is not reverted.
fn guard(step: &mut Step, primary: &PodName) {
    step.requires.push(Check::Primary { pod: primary.clone() });
    if !step.undo.is_final() {
        step.undo = Undo::NotNeeded { why: "the previous state was broken".to_owned() };
    }
}

fn engine_steps<'a>(
    situation: &Situation<'a>,
    to: &PodName,
    has_leftovers: bool,
) -> Option<(RepairRequest<'a>, Promotion)> {
    let has_other_primary = situation.topology.primaries().any(|member| member.pod != *to);
    if has_other_primary || !situation.has_manual_roles() || !check_roles_known(situation, None).is_empty() {
        return None;
    }
    let others = situation.report.rows.iter().filter(|row| row.wanted && row.pod != *to);
    let request = RepairRequest {
        workload: situation.workload,
        primary: member_server(situation, to).ok().filter(|primary| primary.host.is_some())?,
        replicas: others.map(|row| member_server(situation, &row.pod).ok()).collect::<Option<_>>()?,
        has_leftovers,
    };
    let promotion = situation.with_answers(|answers| situation.engine.repair(answers, &request))?;
    Some((request, promotion))
}
