//! A switchover in which the primary and a replica change roles, and clients are redirected.

use super::Planning;
use super::old_primary::record_safe_restart;
use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted, only_primaries};
use crate::engine_api::{MemberServer, PromotionRequest, Redirect, SwitchoverDetails};
use crate::model::{Objection, PodName};
use crate::plan::{Check, Effect, Phase, Plan, RolesHave, SafeTo};
use crate::planner::Situation;
use crate::planner::parts::clients::plan_routing;
use crate::planner::parts::fence::REQUEST_TIMEOUT;

/// See [`Method::Switchover`](super::Method::Switchover).
pub struct Switchover {
    pub(super) parts: PlanParts<SwitchoverDetails>,
}

impl Switchover {
    pub(super) fn new(
        situation: &Situation<'_>,
        primary: &MemberServer,
        members: PromotionRequest<'_>,
    ) -> Self {
        let from = primary.name();
        let method = situation.engine.promotion_methods().switchover;
        let promotion = ask_engine(situation, method, &members, primary);
        let mut clients = plan_routing(situation, situation.pod(&from), &members.candidate);
        if promotion.details.redirect == Redirect::ByFailoverManager {
            clients.delegate_to_failover_manager();
        }
        Self {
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
        let is_deleted = |pod: &PodName| promotion.deletes_pod(pod);
        let (mut draft, poolers, settings) = self.parts.begin_switchover(planning, is_deleted)?;

        // Some engines can hand the role back themselves. Their plans have no point of no return.
        let is_final = phases::has_point_of_no_return(&promotion.promote);
        let (early_redirect, late_redirect) = phases::split_redirect(clients, details.redirect);
        let has_fence =
            !promotion.fence.is_empty() || early_redirect.len() + promotion.promote.len() > 1;

        // Prepare, while the old primary accepts writes. Until the candidate is asked to take over,
        // a run that stops gives the writes back to the old primary.
        let mut unpromoted = phases::rolling_back();
        if is_final {
            let roles_known = RolesHave::NoUnknownExcept(vec![from.clone(), to.clone()]);
            unpromoted
                .invariants_after_resume
                .push(Check::Roles(roles_known));
        }
        unpromoted
            .invariants_after_resume
            .push(Check::Safe(SafeTo::ContinuePromotion(to.clone())));
        let prepare = unpromoted.clone().relying_on([only_primaries([from])]);
        draft.push(settings.saving(&prepare));
        phases::rely_on_source(&mut draft, to, promotion.keeps_data.as_ref());
        draft.require(phases::is_still_safe(to));
        draft.push(prepare.with(poolers.prepare()));

        // A failover manager keeps a single primary, but does not know of a fence.
        let roles = Check::Roles(RolesHave::NoPrimaryExcept {
            pods: vec![from.clone()],
            unless_managed: !has_fence,
        });
        draft.guard_undo(phases::undo_guard(from, to, is_final.then_some(roles)));
        draft.push(prepare.with(promotion.before.clone()));

        // Fence the old primary. Writes pause from here on.
        let mut paused = unpromoted
            .relying_on([only_primaries([from, to])])
            .pausing_writes();
        let fence = paused.with(promotion.fence.clone());

        // Redirect the clients early if the engine allows it: kube-proxy then applies the change
        // during the promotion.
        paused.is_batch = details.in_one_batch;
        let mut redirect_early = paused.with(early_redirect);
        if is_final {
            redirect_early.undo =
                phases::redirect_undo(situation, &redirect_early.steps, from, candidate);
        }

        // Promote the candidate. An undo cancels the promotion first, to learn if it is too late.
        let mut promote = paused.with(promotion.promote.clone());
        promote.undo.is_first = true;
        let promoted = if is_final {
            Promoted::new(to, [from], &promotion.promote)
        } else {
            Promoted::reversibly(from, to, &promotion.promote)
        };

        // Redirect the clients now, if that has not been done. Writes resume after this.
        let mut redirect_late = promoted.redirecting(late_redirect).pausing_writes();
        redirect_late.is_batch = details.in_one_batch;

        // Before the first step of the pause, only somebody else can have promoted the candidate.
        // So that step gets a stricter check.
        let mut is_strict = is_final && has_fence && !self.fences_and_promotes_at_once();
        draft.push(Phase {
            is_batch: details.in_one_batch && promotion.fence.is_empty(),
            ..prepare.with(poolers.pause()).pausing_writes()
        });
        for mut phase in [fence, redirect_early, promote, redirect_late] {
            if is_strict && !phase.steps.is_empty() {
                let first = phase.steps.remove(0);
                draft.push(Phase {
                    invariants: prepare.invariants.clone(),
                    ..phase.with([first])
                });
                is_strict = false;
            }
            draft.push(phase);
        }
        draft.push(Phase::of(poolers.resume()).pausing_writes());
        draft.push(Phase::of(poolers.disconnect()));

        // Attach the other members. Commits wait until enough synchronous ones are back.
        let steps_until_commits = details.steps_until_commits.min(promotion.after.len());
        let (synchronous, others) = promotion.after.split_at(steps_until_commits);
        draft.push(promoted.phase(synchronous.to_vec()).delaying_commits());
        draft.push(promoted.phase(others.to_vec()));
        draft.ensure(clients.awaited.clone(), REQUEST_TIMEOUT);

        // Confirm the route, and record the restart for the next switchover.
        draft.push(promoted.redirecting(clients.repeated_steps()));
        let mut last_steps = Vec::from_iter(clients.write_test(planning, candidate));
        if details.records_safe_restart {
            last_steps.push(record_safe_restart(situation, from));
        }
        draft.push(promoted.phase(last_steps));
        draft.push(Phase::of(poolers.verify()));
        draft.extend(settings.finishing());
        Ok(draft.finish())
    }

    /// Whether one effect stops the old primary and promotes the candidate.
    fn fences_and_promotes_at_once(&self) -> bool {
        let promotion = &self.parts.promotion;
        promotion.fence.is_empty()
            && promotion.details.in_one_batch
            && promotion
                .promote
                .iter()
                .any(|step| matches!(step.effect, Effect::Coordinate { .. }))
    }
}
