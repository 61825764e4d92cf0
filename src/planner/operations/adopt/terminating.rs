//! Gives a member its own volume again after somebody has deleted its PVC. A deletion cannot be
//! taken back, so the member restarts with a new PVC of that name.

use jiff::Timestamp;

use super::steps::{BIND_TIMEOUT, undo_by};
use super::{Adopt, refusal};
use crate::model::{Claim, Volume, VolumeSource};
use crate::plan::{
    Adoption, AdoptionStage, Effect, Goal, ObjectRef, Phase, Plan, Returns, RunId, Step, Summary,
    Timeout, Undo,
};
use crate::planner::parts::downtime::{self, Downtime, Start, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::owner::{self, Touched};
use crate::planner::parts::stop::{Moment, Stop, may_stop, outage_note};
use crate::planner::parts::{access, hold};
use crate::planner::{Refusal, START_TIMEOUT, Situation};

/// `None` unless the source is a terminating PVC of the member, or its PV.
pub fn rebind_terminating(
    situation: &Situation<'_>,
    request: &Adopt,
    id: RunId,
    now: Timestamp,
) -> Option<Result<Plan, Refusal>> {
    let member = &request.member;
    let is_source = |(claim, volume): &(&Claim, &Volume)| {
        let names = [
            VolumeSource::Claim(claim.name()),
            VolumeSource::Volume(volume.name()),
        ];
        claim.meta.deleting.is_some() && !volume.is_fenced() && names.contains(&request.source)
    };
    if request.namespace != *situation.namespace() {
        return None;
    }
    let own: Vec<_> = situation
        .snapshot
        .volumes_of(situation.workload, member)
        .collect();
    own.iter().copied().find(is_source)?;
    let row = situation.row_of(member).filter(|row| row.wanted)?;
    situation.pod(member)?;

    let mut objections = may_stop(situation, row, Stop::Rebind, Moment::Now);
    objections.extend(owner::check(situation, Touched::Placement));
    objections.extend(access::check_rebinding(situation));
    let accepted = match request.overrides.accept(objections) {
        Ok(accepted) => accepted,
        Err(remaining) => return Some(Err(refusal(situation, request, remaining))),
    };

    let effect = |claim: &Claim, stage| {
        Effect::Adopt(Box::new(Adoption {
            member: member.clone(),
            claim: claim.name(),
            stage,
        }))
    };
    // While the member runs, this only reserves the PV for the next PVC. All its terminating PVCs
    // end with its pod.
    let mut rebind = Vec::new();
    for (claim, volume) in own
        .iter()
        .filter(|(claim, _)| claim.meta.deleting.is_some())
    {
        let stage = AdoptionStage::Swap {
            from: None,
            to: Some(ObjectRef::of(&volume.meta)),
            bytes: None,
            is_empty: false,
        };
        let undo = Undo::not_needed("the member keeps its volume");
        rebind.push(Step::idempotent(effect(claim, stage), undo, BIND_TIMEOUT));
    }
    let stop = Step::idempotent(
        effect(own.first()?.0, AdoptionStage::Stop),
        undo_by(rebind.first()?.effect.clone()),
        Timeout::seconds(situation.pod_stop_seconds()),
    );

    let down = Phase::default().pausing_writes();
    let start = hold::start(member, Vec::new());
    let work = Work {
        while_serving: vec![Phase::of(rebind.clone())],
        before_stop: vec![Phase::of([hold::hold(member, Vec::new())])],
        stop: vec![down.with([stop])],
        while_down: vec![down.with(rebind), down.with([start])],
        start: Some(Start::until_responding(member, START_TIMEOUT)),
        ..Work::default()
    };
    let clients = outage_note(situation, member);
    let goal = Goal::Adopt {
        pod: member.clone(),
    };
    let plan = Plan {
        summary: Summary::of_clients(clients.unwrap_or_else(|| format!("only {member} restarts"))),
        ..situation.plan(id, now, goal, accepted)
    };
    let stopped = downtime::stopped(situation, member, Returns::Unchanged);
    Some(Ok(
        Downtime::of(situation, stopped).plan(Draft::new(plan), work)
    ))
}
