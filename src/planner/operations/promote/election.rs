//! A switchover under a failover manager that promotes a replica only while the primary is down.

use super::parts::{PlanParts, ask_engine};
use super::phases::{self, only_primaries};
use super::{Planning, fence};
use crate::engine_api::{ElectionDetails, MemberServer, PromotionRequest};
use crate::model::{Objection, PodName, Rule};
use crate::plan::{Phase, Plan, Step, Undo};
use crate::planner::Situation;
use crate::planner::parts::clients::plan_routing;
use crate::planner::parts::fence::{fence_step, set_fence, volumes_to_fence};

/// Whether such a failover manager runs in this database.
pub(super) fn is_needed(situation: &Situation<'_>) -> bool {
    situation.with_answers(situation.engine.promotion_methods().needs_election)
}

/// See [`Method::Election`](super::Method::Election).
pub struct Election {
    primary: MemberServer,
    pub(super) parts: PlanParts<ElectionDetails>,
}

impl Election {
    pub(super) fn new(
        situation: &Situation<'_>,
        primary: MemberServer,
        members: PromotionRequest<'_>,
    ) -> Self {
        let from = primary.name();
        let method = situation.engine.promotion_methods().election;
        let promotion = ask_engine(situation, method, &members, &primary);
        let mut clients = plan_routing(situation, situation.pod(&from), &members.candidate);
        clients.delegate_to_failover_manager();
        Self {
            primary,
            parts: PlanParts::new(from, members, promotion, clients),
        }
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let PlanParts {
            from,
            to,
            candidate,
            promotion,
            clients,
            ..
        } = &self.parts;
        let details = &promotion.details;
        let is_deleted = |pod: &PodName| pod == from;
        let (mut draft, poolers, settings) = self.parts.begin_switchover(planning, is_deleted)?;

        // Make the manager prefer the candidate, and keep the primary from starting again.
        let mut prepare = phases::rolling_back().with(promotion.before.clone());
        prepare.steps.push(fence_step(situation, from));
        draft.push(settings.saving(&prepare));
        draft.require(phases::is_still_safe(to));
        draft.extend([prepare.with(poolers.prepare()), prepare]);
        draft.push(Phase::of(poolers.pause()).pausing_writes());

        // Stop the primary, and wait for the election.
        let stop = Step {
            requires: details.may_stop.clone(),
            undo: Undo::impossible("the failover manager promotes another member"),
            ..fence::delete_pod(situation, &self.primary.pod)
        };
        let mut pause = Phase::of([stop]).pausing_writes();
        pause.steps.extend(promotion.promote.clone());
        let risk = format!(
            "the failover manager may be promoting another member, and {from} would start as a \
             primary"
        );
        pause.undo.risks.push((Rule::NotPromoted, risk));
        pause.undo.requires.push(only_primaries([from]));

        // Let the old primary start before writes are awaited: Pgpool-II may accept no client while
        // a backend that it considers up has no address.
        pause
            .steps
            .push(set_fence(from, &volumes_to_fence(situation, from), false));
        pause.steps.extend(details.await_writes.clone());
        pause.steps.extend(poolers.resume());
        draft.push(pause);

        // Wait until all members follow the new primary.
        let mut attach = Phase::of(promotion.after.clone());
        attach.steps.extend(clients.steps.clone());
        attach.steps.extend(details.await_rejoin.clone());
        attach.steps.extend(clients.write_test(planning, candidate));
        attach.steps.extend(poolers.verify());
        draft.push(attach);
        draft.extend(settings.finishing());
        Ok(draft.finish())
    }
}
