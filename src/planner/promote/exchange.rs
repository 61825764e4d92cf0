//! A switchover by exchange of volumes: the primary keeps its name and gets the volumes of the
//! candidate, which gets those of the primary.
//!
//! This method is chosen wherever a role or a route could not follow another member. No template
//! and no Service changes, so no later `helm upgrade` or `kubectl apply` can revert it.

use super::clients::{ClientRouting, check_route, pod_or_template};
use super::parts::{PlanParts, ask_engine};
use super::phases::{self, Promoted, only_primaries};
use super::volumes::VolumeExchange;
use super::{Planning, Promote, election, fence, role_reset};
use crate::engine::{ExchangeDetails, MemberServer, PromotionRequest, Takeover};
use crate::model::{Objection, PodManagement, PodName, Rule};
use crate::phrase::text;
use crate::plan::{
    Check, Goal, MemberIs, ObjectRef, Outage, Phase, Plan, PodIs, SafeTo, SetHas, UndoRules,
};
use crate::planner::{Situation, pooler};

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

        // Prepare the data of both members for its next role, while the primary accepts writes.
        // Until the promotion, a run that stops is undone.
        let mut unpromoted = phases::rolling_back().holding([only_primaries([from])]);
        let paused = Phase {
            outage: Some(Outage::Down),
            ..unpromoted.clone()
        };
        unpromoted
            .holds_after_resume
            .push(Check::Safe(SafeTo::ContinuePromotion(to.clone())));
        let mut prepare = unpromoted.with(promotion.before.clone());
        prepare.undo.defers = Some(to.clone());

        // Keep both members from starting again with their present volumes. An undo ends the fences
        // first, because it needs a running primary for its commands.
        let mut fence_both =
            unpromoted.with([from, to].map(|member| fence::fence_step(situation, member)));
        fence_both.undo.is_first = true;

        // Stop the writes, and then the primary.
        let stop_writes = paused.with(promotion.fence.clone());
        let mut delete = fence::delete_pod(situation, &primary.pod);
        for member in [from, to] {
            let is_fenced = MemberIs::Fenced(situation.bound_volumes(member));
            delete
                .requires
                .push(Check::Member(member.clone(), is_fenced));
        }
        delete.requires.extend(details.may_stop.clone());
        delete.ensures.extend(details.stopped_when.clone());
        let mut stop_primary = paused.with([delete]);
        if let Some(why) = &details.restart_risk {
            stop_primary.undo.risks.push((Rule::StaleData, why.clone()));
        }

        // Promote the data of the candidate in its own pod, where no client finds it. This is the
        // point of no return.
        let mut promote = Phase {
            holds: vec![only_primaries([from, to])],
            undo: promotion_undo(from, &details.takeover),
            ..paused.with(promotion.promote.clone())
        };
        phases::explain_point_of_no_return(
            &mut promote,
            &format!("promote {to} again to switch back"),
        );

        // Stop the candidate, and start the primary with its volumes. Writes resume after this.
        let mut take_over = take_over(
            situation,
            volumes,
            Some(&primary.pod),
            &candidate.pod,
            &details.takeover,
        );
        take_over.steps.extend(clients.after_restart.clone());

        // Give the candidate the volumes of the old primary. The step does not wait for its pod: a
        // replica may only become ready through the later steps of the engine.
        let mut rebind = volumes.rebind(to, volumes.delay.is_some());
        rebind.ensures.clear();
        let mut attach = Promoted::new(from, [to], &[]).phase([rebind]);
        attach.steps.extend(promotion.after.clone());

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
                first.timeout = fence::START_TIMEOUT;
            }
            attach.steps.extend(demote);
        }
        attach.steps.extend(clients.write_test(planning, primary));

        let plan = plan.with_phases([
            prepare,
            fence_both,
            stop_writes,
            stop_primary,
            promote,
            take_over,
            attach,
        ]);
        let plan = pooler::around_switchover(situation, from, phases::keeping_source(plan));
        Ok(phases::rechecking(plan, to))
    }
}

/// An undo first cancels the promotion. If it is too late for that, the fences must stay for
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

/// The phase from the point of no return until the primary accepts writes with the volumes of the
/// candidate. `primary_pod` is the pod that ran the old primary, if there still was one.
pub(super) fn take_over(
    situation: &Situation<'_>,
    volumes: &VolumeExchange<'_>,
    primary_pod: Option<&ObjectRef>,
    candidate_pod: &ObjectRef,
    takeover: &Takeover,
) -> Phase {
    let primary = &volumes.primary;
    let is_deleted = |pod: &ObjectRef| Check::Pod(pod.clone(), PodIs::Deleted);

    // With OrderedReady, the controller creates no pod while one with a lower ordinal is missing.
    // So a candidate with a lower ordinal must run until the primary has its next pod.
    // https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees
    let set = situation.set_of(primary.as_str());
    let mut stop_candidate = fence::delete_pod(situation, candidate_pod);
    if set.pod_management == PodManagement::OrderedReady
        && let Some(candidate_ordinal) = set.ordinal_of(&candidate_pod.name)
        && let Some(primary_ordinal) = set.ordinal_of(primary.as_str())
        && candidate_ordinal < primary_ordinal
    {
        stop_candidate.requires.extend(primary_pod.map(is_deleted));
        stop_candidate
            .requires
            .push(Check::Set(SetHas::Pods(vec![primary.clone()])));
    }

    let mut rebind = volumes.rebind(primary, false);
    rebind.requires.extend(primary_pod.map(is_deleted));
    rebind.requires.push(is_deleted(candidate_pod));
    rebind.ensures.extend(takeover.started_when.clone());

    let mut phase = Phase::of([stop_candidate, rebind]);
    phase.steps.extend(takeover.enable_writes.clone());
    phase.outage = Some(Outage::Down);
    phase.undo.way_back = Some(Box::new(volumes.way_back()));
    phase
}

/// The volumes to exchange; `None` if the candidate itself can become the primary.
///
/// # Errors
/// If the candidate cannot become the primary, and the volumes cannot be exchanged either.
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
            .remaining(why_primary_stays(situation, primary, Some(candidate)));
    let Some(cause) = reasons.into_iter().next() else {
        return Ok(None);
    };
    match VolumeExchange::new(situation, primary, candidate, cause.reason) {
        Ok(volumes) => Ok(Some(volumes)),
        Err(objection) => Err(Objection {
            fix: objection.fix.or(cause.fix),
            ..objection
        }),
    }
}

/// Whether the request and the database allow an exchange at all.
pub(super) fn is_possible(situation: &Situation<'_>, request: &Promote) -> bool {
    request.may_exchange
        && situation.topology.has_manual_roles()
        && !situation.is_sharded()
        && situation.other_manager().is_none()
        && !election::is_needed(situation)
}

/// Why no other member can be the primary in this installation, whatever the state of its members
/// is. Empty if one can.
pub(super) fn why_primary_stays(
    situation: &Situation<'_>,
    primary: &PodName,
    successor: Option<&PodName>,
) -> Vec<Objection> {
    let mut reasons = Vec::from_iter(role_reset::check_fixed_roles(situation));

    if let Some(route) = situation.routes.to(primary).value() {
        reasons.extend(check_route(
            situation,
            route,
            &pod_or_template(situation, primary),
        ));
    }
    reasons.extend(pooler::check_follow(situation, primary));

    // A start script that sets roles makes the first ordinal the primary. If another member has
    // that role, there is no such script.
    let set = situation.set_of(primary.as_str());
    if *primary == set.pod_name(set.first_ordinal) {
        let members = situation
            .database
            .rows
            .iter()
            .filter(|row| row.wanted)
            .map(|row| &row.pod);
        let changes_role =
            |pod: &&PodName| *pod == primary || successor.is_none_or(|successor| *pod == successor);
        reasons.extend(role_reset::check_roles_last(
            situation,
            members.filter(changes_role),
        ));
    }

    if let Some(promoter) = &situation.engine.promoter {
        reasons.extend(
            situation.with_answers(|answers| (promoter.why_primary_stays)(answers, set, primary)),
        );
    }
    reasons
}
