//! A failover in which the failed primary starts again with the volumes of a replica. That replica
//! stays fenced, with the volumes that may have unreplicated data.

use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted};
use super::volumes::VolumeExchange;
use super::{Planning, Promote, candidates, exchange, failover, fence, loss};
use crate::engine_api::{FailedPrimary, FailoverByExchangeDetails, MemberServer, PromotionRequest};
use crate::model::{Objection, Uid};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, ObjectRef, Omission, OnFailure, OnInterruption, Pause, Phase,
    Plan, PodIs, Returns, Step, StoppedMember,
};
use crate::planner::Situation;
use crate::planner::parts::clients::ClientRouting;
use crate::planner::parts::configuration::Settings;
use crate::planner::parts::consumers::{self, NextLog};
use crate::planner::parts::downtime::{self, Downtime, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::{commits, hold};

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

        plan.caveats
            .extend(consumers::caveats(situation, to, NextLog::Other));
        plan.left_down
            .push(volumes.fenced_candidate(situation, failed.lost_node()));

        let primary = future_server(situation, failed);
        let stopped = StoppedMember {
            is_primary: true,
            is_working: false,
            ..downtime::stopped(situation, from, Returns::Exchanged)
        };
        let commits_wait = commits::wait_after_failover(situation, to, siblings);
        let mut downtime = Downtime::together_with(situation, stopped, &[to]);
        downtime.settings =
            Settings::for_failover_by_exchange(situation, &primary, to, commits_wait);
        if commits_wait {
            downtime.route = Err(Omission::WritesWait);
        }

        // Prepare the data of the candidate, and fence the failed primary.
        let unfenced = failover::unfenced_rules(to);
        let prepare = unfenced.with(promotion.before.clone());
        let pause = Some(Pause::Writes);
        let fencing = fence::failover_phases(planning, &unfenced, failed, unreplicated, pause);
        let mut rules = unfenced.clone();
        if !fencing.is_empty() {
            rules.on_interruption = OnInterruption::Resume;
            rules.pause = pause;
        }

        // Measure the data loss on another node, if that was not possible in advance.
        let measure = Phase {
            on_failure: OnFailure::RollBack,
            ..rules.with(measurement)
        };

        // Keep the candidate from starting again with its volumes, and promote its data. This is
        // the point of no return.
        let candidate_runs = [Check::Pod(candidate.pod.clone(), PodIs::Kept)];
        let mut hold_candidate = rules.with(promotion.fence.clone());
        hold_candidate.steps.extend(exchange::as_long_as(
            &candidate_runs,
            vec![hold::hold(to, Vec::new())],
        ));
        let steps = phases::explained(&promotion.promote, failover::NO_RETURN);
        let mut steps = exchange::as_long_as(&candidate_runs, steps);
        if let Some(first) = steps.first_mut() {
            first.requires.extend(fence::promotion_preconditions(
                situation,
                failed,
                siblings.clone(),
            ));
        }
        let promote = Phase {
            pause,
            undo: exchange::promotion_undo(from, takeover),
            ..rules.with(steps)
        };

        // Stop the candidate, and start the primary with its volumes.
        let old_pod = fence::scheduled_pod(situation, failed);
        let start = exchange::start(parts, takeover);
        let mut free_name = start.rules.clone();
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
            free_name.steps.push(force);
        }
        let take_over = exchange::take_over(
            situation,
            &downtime,
            volumes,
            old_pod.as_ref(),
            &candidate.pod,
        );

        // Give the candidate the old volumes, fenced, and let the other replicas follow.
        let promoted = Promoted::new(from, [to], &[]);
        let mut release = promoted.phase([volumes.rebind(to, true), hold::release(to)]);
        release.pause = Some(Pause::Member);
        let mut attach = promoted.phase(promotion.after.clone());
        attach.steps.extend(clients.write_test(planning, &primary));
        if commits_wait {
            release = release.delaying_commits();
            attach = attach.delaying_commits();
        }

        let work = Work {
            rules: unfenced,
            requires: phases::is_still_safe(to),
            before_stop: vec![prepare],
            stop: fencing,
            while_down: vec![measure, hold_candidate, promote, free_name, take_over],
            start: Some(start),
            afterwards: vec![release, attach, promoted.concluding(verify.clone())],
            ..Work::default()
        };
        let mut draft = Draft::new(plan);
        draft.guard_undo(failover::undo_guard(parts));
        Ok(downtime.plan(draft, work))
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
