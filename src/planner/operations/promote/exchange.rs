//! A switchover by exchange of volumes: the primary keeps its name and gets the volumes of the
//! candidate, which gets those of the primary.
//!
//! This method is chosen wherever a role or a route could not follow another member. No template
//! and no Service changes, so a later `helm upgrade` or `kubectl apply` of those does not revert
//! it. A manifest of a PV or a PVC may name the old binding: the preflight looks for that.

use std::{mem, slice};

use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted, only_primaries};
use super::volumes::VolumeExchange;
use super::{Planning, Promote, election, fence};
use crate::engine_api::{ExchangeDetails, MemberServer, PromotionRequest, Takeover};
use crate::model::{Objection, PodName, Rule, UpdateStrategy};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, Goal, MemberIs, ObjectRef, Pause, Phase, Plan, PodIs, Returns, SafeTo,
    SetHas, Step, StoppedMember, Undo, UndoRules, VolumeIs, When,
};
use crate::planner::parts::clients::{ClientRouting, endpoints_restored};
use crate::planner::parts::configuration::Settings;
use crate::planner::parts::consumers::{self, NextLog};
use crate::planner::parts::downtime::estimate::{self, WhileDown};
use crate::planner::parts::downtime::{self, Downtime, Start, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::fence::fence_step;
use crate::planner::parts::fixed_primary::check_other_primary;
use crate::planner::parts::members::is_first_ordinal;
use crate::planner::parts::stop::{Moment, Stop, may_stop};
use crate::planner::parts::{commits, early_route, hold, role_reset};
use crate::planner::{START_TIMEOUT, Situation};

/// See [`Method::Exchange`](super::Method::Exchange).
pub struct Exchange<'a> {
    primary: MemberServer,
    volumes: VolumeExchange<'a>,
    pub(super) parts: PlanParts<ExchangeDetails>,
}

impl<'a> Exchange<'a> {
    pub(super) fn new(
        situation: &Situation<'_>,
        primary: MemberServer,
        mut members: PromotionRequest<'_>,
        volumes: VolumeExchange<'a>,
    ) -> Self {
        let from = primary.name();
        members.exchange = Some(primary.clone());
        let method = situation.engine.promotion_methods().exchange;
        let promotion = ask_engine(situation, method, &members, &primary);
        let clients = ClientRouting::unchanged(situation, &from);
        Self {
            primary,
            volumes,
            parts: PlanParts::new(from, members, promotion, clients),
        }
    }

    pub(super) fn objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        let mut found = self.parts.objections_to_switchover(situation);
        found.extend(self.volumes.objections(situation, request));
        found.extend(check_next_revision(situation, &self.parts.from));
        found.extend(role_reset::check_template_of_primary(
            situation,
            &self.parts.from,
        ));
        found.extend(self.check_commits(situation));
        found.extend(consumers::check_position_kept(situation, &self.parts.to));
        if let Some(primary) = situation.row_of(&self.parts.from) {
            found.extend(may_stop(situation, primary, Stop::Exchange, Moment::Now));
        }
        found
    }

    /// The pause would not end if commits wait for a candidate that stays down.
    fn check_commits(&self, situation: &Situation<'_>) -> Option<Objection> {
        let PlanParts { from, to, .. } = &self.parts;
        let why = self.volumes.delay.as_ref()?;
        if !commits::depend_on(situation, from, to) {
            return None;
        }
        Some(Rule::MinReplicas.permanent(format!(
            "writes on {from} need {to}, which would not start again ({why})"
        )))
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let Self {
            primary,
            volumes,
            parts,
        } = self;
        let PlanParts {
            from,
            to,
            candidate,
            promotion,
            clients,
            ..
        } = parts;
        let details = &promotion.details;
        let goal = Goal::Exchange {
            primary: from.clone(),
            candidate: to.clone(),
            failover: false,
        };
        let mut plan = parts.begin_plan(planning, goal)?;
        plan.interim_notes.insert(0, volumes.note());
        plan.notes.extend(volumes.lasting_notes(situation));
        plan.way_back_notes
            .extend(details.way_back_note.as_ref().map(Text::from));
        plan.summary.clients += &estimate::describe(situation, from, WhileDown::Exchange);
        plan.caveats
            .extend(consumers::caveats(situation, to, NextLog::Other));

        let stopped = StoppedMember {
            is_working: true,
            ..downtime::stopped(situation, from, Returns::Exchanged)
        };
        let mut downtime = Downtime::together_with(situation, stopped, &[to]);
        downtime.settings = Settings::for_exchange(situation, from, to, volumes.delay.is_none());

        // Prepare the data of both members for its next role, while the primary accepts writes.
        // Until the promotion, a run that stops is undone.
        let mut unpromoted = phases::rolling_back().relying_on([only_primaries([from])]);
        let paused = unpromoted.clone().pausing_writes();
        unpromoted
            .invariants_after_resume
            .push(Check::Safe(SafeTo::ContinuePromotion(to.clone())));
        let mut prepare = unpromoted.with(promotion.before.clone());
        prepare.undo.defers = Some(to.clone());

        // Keep both members from starting again with their present volumes. An undo releases them
        // first, because it needs a running primary for its commands. A held pod that is evicted
        // does not return, so no step waits for it.
        let candidate_runs = Check::Pod(candidate.pod.clone(), PodIs::Kept);
        let both_run = [
            Check::Pod(primary.pod.clone(), PodIs::Kept),
            candidate_runs.clone(),
        ];
        let mut hold_primary = hold::hold(from, Vec::new());
        if hold::may_wait_for_lower_ordinal(situation, from, Some(to)) {
            plan.may_create_pod = Some(from.clone());
            // No later step of an undo creates the pod, so this one must wait for it.
            let start = hold::start(from, Vec::new()).effect;
            hold_primary.undo = Undo::by(start, AppliedWhen::Idempotent, Vec::new());
        }
        let holds = vec![hold_primary, hold::hold(to, Vec::new())];
        let mut hold_both = unpromoted.with(as_long_as(&both_run, holds));
        hold_both.undo.is_first = true;
        hold_both.undo.requires.push(only_primaries([from, to]));

        // Stop the writes, and then the primary.
        let stop_writes = paused.with(as_long_as(
            slice::from_ref(&candidate_runs),
            promotion.fence.clone(),
        ));
        let mut delete = fence::delete_pod(situation, &primary.pod);
        delete.requires.extend(both_run);
        delete
            .requires
            .extend([from, to].map(|member| Check::Member(member.clone(), MemberIs::Held)));
        delete.requires.extend(details.may_stop.clone());
        delete.ensures.push(candidate_runs.clone());
        delete.ensures.extend(details.stopped_when.clone());
        let mut stop_primary = paused.with([delete]);
        if let Some(why) = &details.restart_risk {
            stop_primary.undo.risks.push((Rule::StaleData, why.clone()));
        }

        // The controller may create no pod while one with a lower ordinal is down, such as the
        // candidate. So a primary with a higher ordinal gets its next pod now, and a fence takes
        // the place of its hold.
        let mut is_down = MemberIs::Held;
        let mut next_pod = paused.with([]);
        if !is_first_ordinal(situation, from) {
            is_down = MemberIs::Fenced(situation.bound_volumes(from));
            next_pod.steps = as_long_as(
                slice::from_ref(&candidate_runs),
                fenced_next_pod(situation, &primary.pod),
            );
            next_pod.undo.is_first = true;
        }

        // Promote the data of the candidate in its own pod, where no client finds it. This is the
        // point of no return.
        let way_back = format!("promote {to} again to switch back");
        let mut steps = as_long_as(
            &[candidate_runs],
            phases::explained(&promotion.promote, &way_back),
        );
        for step in &mut steps {
            step.requires
                .push(Check::Member(from.clone(), is_down.clone()));
        }
        let promote = Phase {
            invariants: vec![only_primaries([from, to])],
            undo: promotion_undo(from, &details.takeover),
            ..paused.with(steps)
        };

        // Stop the candidate, and start the primary with its volumes. For clients, the pause ends
        // when their Services have the new pod.
        let take_over = take_over(
            situation,
            &downtime,
            volumes,
            Some(&primary.pod),
            &candidate.pod,
        );
        let mut start = Start {
            is_reached: endpoints_restored(situation, from),
            ..start(parts, &details.takeover)
        };

        // Give the candidate the volumes of the old primary. The step does not wait for its pod: a
        // replica may only become ready through the later steps of the engine.
        let rebind = Phase::of([Step {
            timeout: START_TIMEOUT,
            ..volumes.rebind(to, volumes.delay.is_some())
        }]);
        let promoted = Promoted::new(from, [to], &[]);
        let mut release = promoted.phase([hold::release(to)]);
        release.pause = Some(Pause::Member);
        let mut attach = promoted.phase(promotion.after.clone());
        let mut steps_until_commits = attach.steps.len();

        // Make the candidate a replica, if a node can run it with these volumes.
        if let Some(why) = &volumes.delay {
            plan.interim_notes
                .insert(1, text!("{to} does not start again in this run ({why})"));
            plan.left_down
                .push(volumes.fenced_candidate(situation, situation.node_of(from)));
        } else {
            let mut demote = details.demote.clone();
            if let Some(first) = demote.first_mut() {
                first
                    .requires
                    .insert(0, Check::Member(to.clone(), MemberIs::NotFailing));
                first.timeout = START_TIMEOUT;
            }
            attach.steps.extend(as_long_as(
                &[Check::Member(to.clone(), MemberIs::InRange)],
                demote,
            ));
        }

        // If writes need replicas, the pause lasts until enough of them are back.
        if let Some(committing) = commits::check_after_restart(situation, from) {
            if commits::depend_on(situation, from, to) {
                steps_until_commits = attach.steps.len();
            }
            release = release.delaying_commits();
            release
                .steps
                .extend(attach.steps.drain(..steps_until_commits));
            if let Some(last) = release.steps.last_mut() {
                last.ensures.push(committing);
            }
            plan.summary.clients += ", and its replicas are back";
        }
        attach.steps.extend(clients.write_test(planning, primary));

        // The probe of the primary may take minutes, and the candidate has no volumes until then.
        let mut afterwards = vec![rebind, release];
        if downtime.route.is_ok() {
            start.until_probed = mem::take(&mut afterwards);
        }
        afterwards.push(attach);

        let work = Work {
            rules: unpromoted,
            requires: phases::is_still_safe(to),
            before_stop: vec![prepare, hold_both],
            stop: vec![stop_writes, stop_primary],
            while_down: vec![next_pod, promote, take_over],
            start: Some(start),
            afterwards,
            ..Work::default()
        };
        Ok(downtime.plan(Draft::new(plan), work))
    }
}

/// With `OnDelete`, the next pod of the primary may be the first with a new template. The way back
/// would start it with the same one.
fn check_next_revision(situation: &Situation<'_>, primary: &PodName) -> Option<Objection> {
    let set = situation.set_of(primary.as_str());
    let next = Some(set.status.update_revision.as_str());
    let pods = situation.snapshot.pods_of(&[set]);
    let is_proven = pods
        .iter()
        .any(|pod| pod.revision() == next && (pod.is_ready() || pod.name() == *primary));
    if set.update != UpdateStrategy::OnDelete || is_proven {
        return None;
    }
    Some(
        Rule::Canary
            .permanent(format!(
                "{primary} would restart with a new template that no pod runs yet"
            ))
            .requirement("the primary must be known to start again")
            .fix(text!(
                "finish the rollout first with {}; --to-revision rolls back",
                situation.command("rollout", "")
            )),
    )
}

/// An undo first cancels the promotion. If it is too late for that, the holds must stay for
/// `resume`.
pub(super) fn promotion_undo(primary: &PodName, takeover: &Takeover) -> UndoRules {
    let mut requires = vec![only_primaries([primary])];
    requires.extend(takeover.is_unpromoted.clone());
    UndoRules {
        requires,
        is_first: true,
        ..UndoRules::default()
    }
}

/// The phase from the point of no return until the primary has the volumes of the candidate.
/// `primary_pod` is the pod that ran the old primary, if there still was one.
pub(super) fn take_over(
    situation: &Situation<'_>,
    downtime: &Downtime<'_>,
    volumes: &VolumeExchange<'_>,
    primary_pod: Option<&ObjectRef>,
    candidate_pod: &ObjectRef,
) -> Phase {
    let primary = &volumes.primary;
    let candidate = &PodName(candidate_pod.name.clone());
    let primary_stopped = primary_pod.map(|pod| Check::Pod(pod.clone(), PodIs::Stopped));

    let mut stop_candidate = fence::delete_pod(situation, candidate_pod);
    if !is_first_ordinal(situation, primary) {
        stop_candidate.requires.extend(primary_stopped.clone());
        stop_candidate
            .requires
            .push(Check::Set(SetHas::Pods(vec![primary.clone()])));
    }
    stop_candidate
        .ensures
        .push(Check::Pod(candidate_pod.clone(), PodIs::Stopped));
    stop_candidate.ensures.extend(primary_stopped);
    stop_candidate.timeout = stop_candidate.timeout.max(START_TIMEOUT);

    let mut phase = Phase::of([stop_candidate, volumes.rebind(primary, false)])
        .relying_on([only_primaries([primary, candidate])])
        .pausing_writes();
    phase.undo.way_back = way_back(situation, downtime, volumes, primary_pod, candidate_pod);
    phase
}

/// The start of the primary with the volumes of the candidate.
pub(super) fn start<Details>(parts: &PlanParts<Details>, takeover: &Takeover) -> Start {
    let PlanParts {
        from, to, clients, ..
    } = parts;
    let rules = Phase::default()
        .relying_on([only_primaries([from, to])])
        .pausing_writes();
    let is_ready = vec![Check::Member(from.clone(), MemberIs::Ready)];
    Start {
        is_intact: takeover.started_when.clone(),
        enable_writes: [
            takeover.enable_writes.clone(),
            clients.after_restart.clone(),
        ]
        .concat(),
        ..Start::new(rules, hold::start(from, Vec::new()), is_ready)
    }
}

/// The steps that start the primary with its own volumes after the point of no return.
fn way_back(
    situation: &Situation<'_>,
    downtime: &Downtime<'_>,
    volumes: &VolumeExchange<'_>,
    primary_pod: Option<&ObjectRef>,
    candidate_pod: &ObjectRef,
) -> Vec<Step> {
    let primary = &volumes.primary;
    let candidate = &PodName(candidate_pod.name.clone());

    // An undo that is refused at its first step leaves `resume` possible.
    let description = format!("make sure that {primary} can start with its own volumes");
    let mut check = Step::wait(description, Vec::new(), START_TIMEOUT);
    check.requires.push(only_primaries([primary, candidate]));
    check
        .requires
        .extend(primary_pod.map(|pod| Check::Pod(pod.clone(), PodIs::Stopped)));
    for own in situation.bound_volumes(primary) {
        check
            .requires
            .push(Check::Volume(own.volume, VolumeIs::Reachable));
    }

    let stop_candidate = Step {
        when: When::UnlessApplied,
        ..fence::delete_pod(situation, candidate_pod)
    };
    let mut steps = vec![check];
    if let Ok(route) = &downtime.route {
        steps.push(early_route::cancel(situation, route));
    }
    steps.extend([
        stop_candidate,
        volumes.give_back(primary),
        hold::start(primary, Vec::new()),
        volumes.give_back(candidate),
        hold::release(candidate),
    ]);
    steps
}

/// The steps that give a held member a new pod, which its fence keeps pending.
fn fenced_next_pod(situation: &Situation<'_>, pod: &ObjectRef) -> Vec<Step> {
    let member = PodName(pod.name.clone());
    let mut fence = fence_step(situation, &member);
    fence
        .requires
        .push(Check::Member(member.clone(), MemberIs::HeldDown));
    fence.timeout = START_TIMEOUT;

    let mut release = hold::release(&member);
    release.ensures = vec![
        Check::Pod(pod.clone(), PodIs::Deleted),
        Check::Set(SetHas::Pods(vec![member])),
    ];
    vec![fence, release]
}

/// Lets all waits of these steps end at once if one of the checks fails.
pub(super) fn as_long_as(checks: &[Check], mut steps: Vec<Step>) -> Vec<Step> {
    for step in &mut steps {
        step.requires.extend_from_slice(checks);
        if !step.ensures.is_empty() {
            step.ensures.extend_from_slice(checks);
        }
    }
    steps
}

/// The volumes to exchange; `None` if the candidate itself can become the primary.
///
/// # Errors
/// If the candidate cannot become the primary, and the volumes of the two do not match.
pub(super) fn volumes_if_needed<'a>(
    situation: &Situation<'a>,
    primary: &PodName,
    candidate: &PodName,
    request: &Promote,
) -> Result<Option<VolumeExchange<'a>>, Objection> {
    if !is_possible(situation, request) {
        return Ok(None);
    }
    let reasons =
        request
            .overrides
            .remaining(check_other_primary(situation, primary, Some(candidate)));
    let Some(cause) = reasons.into_iter().next() else {
        return Ok(None);
    };
    VolumeExchange::paired(situation, primary, candidate, cause.reason).map(Some)
}

/// Whether the request and the database allow an exchange at all.
pub(super) fn is_possible(situation: &Situation<'_>, request: &Promote) -> bool {
    request.may_exchange
        && situation.topology.has_manual_roles()
        && !situation.is_sharded()
        && situation.other_manager().is_none()
        && !election::is_needed(situation)
}
