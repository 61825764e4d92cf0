//! A failover in which the failed primary starts again with the volumes of a replica. That replica
//! stays fenced, with the volumes that may have unreplicated data.

use super::clients::ClientRouting;
use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted};
use super::volumes::VolumeExchange;
use super::{Planning, Promote, candidates, exchange, failover, fence, loss};
use crate::engine::{FailedPrimary, FailoverByExchangeDetails, MemberServer, PromotionRequest};
use crate::model::{Objection, Uid};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, ObjectRef, OnFailure, OnInterruption, Phase, Plan, PodIs,
    Step,
};
use crate::planner::{Situation, commits, configuration, hold};

/// See [`Method::FailoverByExchange`](super::Method::FailoverByExchange).
pub struct FailoverByExchange<'a> {
    failed: FailedPrimary,
    volumes: VolumeExchange<'a>,
    pub(super) parts: PlanParts<FailoverByExchangeDetails>,
}

impl<'a> FailoverByExchange<'a> {
    pub(super) fn new(
        situation: &Situation<'_>,
        failed: FailedPrimary,
        mut members: PromotionRequest<'_>,
        volumes: VolumeExchange<'a>,
    ) -> Self {
        members.exchange = Some(future_server(situation, &failed));
        let method = situation.engine.promotion_methods().failover_by_exchange;
        let promotion = ask_engine(situation, method, &members, &failed);
        let clients = ClientRouting::unchanged(situation, &failed.pod);
        Self {
            parts: PlanParts::new(failed.pod.clone(), members, promotion, clients),
            failed,
            volumes,
        }
    }

    pub(super) fn objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        let mut found = Vec::from_iter(candidates::check_running(situation, &self.parts.to));
        found.extend(self.volumes.objections(situation, request));
        found.extend(self.parts.objections(situation));
        found
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let Self {
            failed,
            volumes,
            parts,
        } = self;
        let PlanParts {
            from,
            to,
            candidate,
            siblings,
            promotion,
            clients,
            ..
        } = parts;
        let FailoverByExchangeDetails {
            unreplicated,
            takeover,
            verify,
        } = &promotion.details;
        let goal = Goal::Exchange {
            primary: from.clone(),
            candidate: to.clone(),
            failover: true,
        };
        let mut plan = parts.begin_plan(planning, goal)?;
        plan.interim_notes.insert(0, volumes.note());
        plan.notes.extend(volumes.lasting_notes(situation));
        let measurement = loss::announce(planning, &mut plan, failed, unreplicated)?;
        if measurement.is_empty() {
            plan.interim_notes
                .extend(loss::alternatives(situation, failed, to, unreplicated));
        }

        // Prepare the data of the candidate.
        let mut rules = failover::unfenced_rules(to);
        let mut phases = vec![rules.with(promotion.before.clone())];

        // Fence the failed primary.
        let fencing = fence::failover_phases(planning, &rules, failed, unreplicated);
        if !fencing.is_empty() {
            rules.on_interruption = OnInterruption::Resume;
        }
        phases.extend(fencing);

        // Measure the data loss on another node, if that was not possible in advance.
        phases.push(Phase {
            on_failure: OnFailure::RollBack,
            ..rules.with(measurement)
        });

        // Keep the candidate from starting again with its volumes, and promote its data. This is
        // the point of no return.
        phases.push(rules.with(promotion.fence.clone()));
        let candidate_runs = [Check::Pod(candidate.pod.clone(), PodIs::Kept)];
        phases.push(rules.with(exchange::as_long_as(
            &candidate_runs,
            vec![hold::hold(to, Vec::new())],
        )));
        let mut promote = rules.with(exchange::as_long_as(
            &candidate_runs,
            promotion.promote.clone(),
        ));
        promote.undo = exchange::promotion_undo(from, takeover);
        fence::require_before_promotion(situation, &mut promote, failed, siblings);
        phases::explain_point_of_no_return(&mut promote, failover::NO_RETURN);
        phases.push(promote);

        // Stop the candidate, and start the primary with its volumes.
        let old_pod = fence::scheduled_pod(situation, failed);
        let mut take_over = exchange::take_over(
            situation,
            volumes,
            old_pod.as_ref(),
            &candidate.pod,
            takeover,
        );
        if let Some(pod) = &old_pod {
            // The next pod needs the name, and a node that is off never confirms the deletion.
            // https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/
            let force = Step {
                effect: Effect::DeletePod {
                    pod: pod.clone(),
                    grace_seconds: 0,
                },
                applied_when: AppliedWhen::Observed(Check::Pod(pod.clone(), PodIs::Deleted)),
                ..fence::delete_pod(situation, pod)
            };
            take_over.steps.insert(0, force);
        }
        take_over.steps.extend(clients.after_restart.clone());
        phases.push(take_over);

        // Give the candidate the old volumes, fenced, and let the other replicas follow.
        let promoted = Promoted::new(from, [to], &[]);
        let mut attach = promoted.phase([volumes.rebind(to, true), hold::release(to)]);
        attach.steps.extend(promotion.after.clone());
        attach.outage = commits::outage_after_failover(situation, to, siblings);
        attach
            .steps
            .extend(clients.write_test(planning, &future_server(situation, failed)));
        phases.push(attach);
        phases.push(promoted.concluding(verify.clone()));
        plan.left_down
            .push(volumes.fenced_candidate(situation, failed.lost_node()));

        failover::guard_undo(&mut phases, parts);
        let plan = phases::keeping_source(plan.with_phases(phases));
        let plan = phases::rechecking(plan, to);
        let primary = future_server(situation, failed);
        Ok(configuration::around_failover_by_exchange(
            situation, &primary, to, plan,
        ))
    }
}

/// The server of the failed primary as it runs after the exchange, in a pod that has no uid yet.
fn future_server(situation: &Situation<'_>, failed: &FailedPrimary) -> MemberServer {
    let name = &failed.pod;
    let set = situation.set_of(name.as_str());
    MemberServer {
        pod: ObjectRef {
            name: name.to_string(),
            uid: Uid::default(),
        },
        container: failed.container.clone(),
        host: Some(format!("{name}.{}.{}.svc", set.service, set.meta.namespace)),
    }
}
