//! A failover: the failed primary is fenced, a replica is promoted, and clients are redirected.
//!
//! If the node of the failed primary is ready, a helper pod turns its volumes into those of a
//! replica, or the engine demotes the member when it returns. Otherwise the run ends without that
//! member, and a repair or a rebuild brings it back.

use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted, only_primaries};
use super::{Planning, candidates, failed_shard, fence, loss, pod_fence};
use crate::engine_api::{FailedPrimary, FailoverDetails, PromotionRequest, Redirect, Rejoin};
use crate::model::{Objection, PodName};
use crate::phrase::{Text, text};
use crate::plan::{
    Check, Goal, OnFailure, OnInterruption, Pause, Phase, Plan, RolesHave, Step, UndoRules,
};
use crate::planner::Situation;
use crate::planner::parts::clients::plan_failover_routing;
use crate::planner::parts::draft::Draft;
use crate::planner::parts::fence::REQUEST_TIMEOUT;
use crate::planner::parts::{commits, configuration, role_reset};

/// Why the promotion of a failover cannot be undone.
pub(super) const NO_RETURN: &str = "the old primary can only return as a replica";

/// See [`Method::Failover`](super::Method::Failover).
pub struct Failover {
    failed: FailedPrimary,
    pub(super) parts: PlanParts<FailoverDetails>,
}

impl Failover {
    pub(super) fn new(
        situation: &Situation<'_>,
        failed: FailedPrimary,
        mut members: PromotionRequest<'_>,
    ) -> Self {
        let mut clients = plan_failover_routing(situation, &failed.pod, &members.candidate);

        // The candidate needs a DNS name only once another member connects to it. A failover
        // manager has its own addresses.
        let to = members.candidate.name();
        let set = situation.set_of(to.as_str());
        let lacks_name = members.candidate.host.is_none() && situation.topology.has_manual_roles();
        let gets_name = clients.repoints(set.service.as_str());
        if lacks_name && !set.service.is_empty() && (gets_name || members.siblings.is_empty()) {
            members.candidate.host =
                Some(format!("{to}.{}.{}.svc", set.service, set.meta.namespace));
            if !gets_name {
                clients.notes.push(text!(
                    "{to} has no DNS name: no member can rejoin until service/{} selects it",
                    set.service
                ));
            }
        }

        let method = situation.engine.promotion_methods().failover;
        let promotion = ask_engine(situation, method, &members, &failed);
        if promotion.details.redirect == Redirect::ByFailoverManager {
            clients.delegate_to_failover_manager();
        }
        Self {
            parts: PlanParts::new(failed.pod.clone(), members, promotion, clients),
            failed,
        }
    }

    pub(super) fn objections(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let PlanParts {
            from,
            to,
            promotion,
            ..
        } = &self.parts;
        let mut found = Vec::new();
        if promotion.details.redirect == Redirect::ByFailoverManager {
            found.extend(candidates::check_running(situation, to));
        } else {
            found.extend(candidates::check_ready(situation, to));
        }
        found.extend(self.parts.objections(situation));
        found.extend(failed_shard::check_unreachable(situation, from));
        found.extend(role_reset::check_roles_last(situation, [from, to]));
        found
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let Self { failed, parts } = self;
        let PlanParts {
            from,
            to,
            candidate,
            siblings,
            promotion,
            clients,
            ..
        } = parts;
        let FailoverDetails {
            unreplicated,
            redirect,
            rejoin,
            verify,
        } = &promotion.details;
        let goal = Goal::Promote {
            from: Some(from.clone()),
            to: to.clone(),
            failover: true,
        };
        let mut plan = parts.begin_plan(planning, goal)?;
        let measurement = loss::announce(planning, &mut plan, failed, unreplicated)?;
        plan.caveats
            .extend(configuration::failover_caveat(situation, to));
        let mut draft = Draft::new(plan);
        draft.guard_undo(undo_guard(parts));
        phases::rely_on_source(&mut draft, to, promotion.keeps_data.as_ref());

        let is_final = phases::has_point_of_no_return(&promotion.promote);
        let pause = is_final.then_some(Pause::Writes);
        let (early_redirect, late_redirect) = phases::split_redirect(clients, *redirect);
        let redirecting = |rules: &Phase, steps: Vec<Step>| Phase {
            undo: phases::redirect_undo(situation, &steps, from, candidate),
            ..rules.with(steps)
        };

        // Prepare the candidate.
        let mut rules = unfenced_rules(to);
        draft.require(phases::is_still_safe(to));
        draft.push(rules.with(promotion.before.clone()));

        // Fence the failed primary. If only its failover manager can make it a replica, its pod
        // must stay for now: a new one would still start as the primary.
        if !matches!(rejoin, Some(Rejoin::ByFailoverManager(_))) {
            draft.push(redirecting(&rules, clients.before_fencing.clone()));
            let fencing = fence::failover_phases(planning, &rules, failed, unreplicated, pause);
            if !fencing.is_empty() {
                rules.on_interruption = OnInterruption::Resume;
                rules.pause = pause;
            }
            draft.extend(fencing);
        }

        // Measure the data loss on another node, if that was not possible in advance.
        let failed_after_measurement = loss::after_measurement(failed, &measurement);
        draft.push(Phase {
            on_failure: OnFailure::RollBack,
            ..rules.with(measurement)
        });

        // Promote the candidate, and redirect the clients before or after that.
        draft.push(rules.with(promotion.fence.clone()));
        draft.push(redirecting(&rules, early_redirect));
        draft.require(fence::promotion_preconditions(
            situation,
            failed,
            siblings.clone(),
        ));
        let mut promote = rules.with(phases::explained(&promotion.promote, NO_RETURN));
        promote.pause = pause;
        // Under a failover manager, the failed primary keeps its volumes. It may return and accept
        // writes at any time.
        promote.must_be_watched = is_final && situation.topology.has_failover_manager();
        draft.push(promote);
        let promoted = Promoted::new(to, [from], &promotion.promote);
        draft.push(Phase {
            pause,
            ..promoted.redirecting(late_redirect)
        });

        // Attach the other members.
        let mut attach = Vec::new();
        if let Some(Rejoin::ByFailoverManager(rejoined)) = rejoin {
            attach = fence::delete_after_failover(
                situation,
                failed,
                promoted.is_promoted.clone(),
                rejoined.clone(),
            );
        }
        attach.extend(promotion.after.clone());
        let mut attach = promoted.phase(attach);
        if commits::wait_after_failover(situation, to, siblings) {
            attach = attach.delaying_commits();
        }
        draft.push(attach);
        draft.ensure(clients.awaited.clone(), REQUEST_TIMEOUT);
        draft.push(promoted.phase(clients.write_test(planning, candidate)));

        // Let the failed primary rejoin as a replica, if it can start. Otherwise a repair or a
        // rebuild brings it back later.
        let failed = &failed_after_measurement;
        let plan = &mut draft.plan;
        match fence::can_start(situation, failed) {
            Ok(()) => {
                plan.interim_notes
                    .extend(pod_fence::notes(situation, failed));
                let steps = fence::rejoin(situation, failed, rejoin.as_ref());
                draft.push(promoted.concluding(steps));
            }
            Err(why) => {
                plan.left_down.push(fence::left_down(situation, failed));
                plan.notes.extend(pod_fence::notes(situation, failed));
                plan.notes
                    .extend(pod_fence::rejoin_note(situation, failed, to));
                if failed.node_ready {
                    plan.interim_notes
                        .push(text!("{from} does not start again in this run: {why}"));
                }
            }
        }
        draft.push(promoted.redirecting(clients.repeated_steps()));
        draft.push(promoted.concluding(verify.clone()));

        let mut plan = draft.finish();
        plan.interim_notes.extend(ordered_ready_note(situation, to));
        plan.interim_notes
            .extend(loss::alternatives(situation, failed, to, unreplicated));
        Ok(plan)
    }
}

/// The rules of a failover until the failed primary is fenced. If that primary recovers, it must
/// not be replaced: it has accepted writes since the data loss was measured.
pub(super) fn unfenced_rules(to: &PodName) -> Phase {
    Phase {
        on_interruption: OnInterruption::Expire,
        ..Phase::default().relying_on([only_primaries([to])])
    }
}

/// See [`phases::undo_guard`].
pub(super) fn undo_guard<Details>(parts: &PlanParts<Details>) -> UndoRules {
    let is_final = phases::has_point_of_no_return(&parts.promotion.promote);
    let roles = Check::Roles(RolesHave::NoPrimaryExcept {
        pods: vec![parts.from.clone()],
        unless_managed: true,
    });
    phases::undo_guard(&parts.from, &parts.to, is_final.then_some(roles))
}

/// A note if the new primary would not be recreated while other members are down.
fn ordered_ready_note(situation: &Situation<'_>, to: &PodName) -> Option<Text> {
    let down = situation.unresponsive();
    let awaited = fence::awaited_member(situation, to, &down)?;
    Some(text!(
        "do not delete pod/{to}: with OrderedReady, it would wait for {awaited}"
    ))
}
