//! The parts of the five methods in which a replica replaces a primary: the members, the steps of
//! the engine, and the route of the clients.

use super::old_primary::{is_safe_restart_recorded, next_restart_backoff, replace_pod};
use super::{Planning, Promote, candidates, checks, failed_primary, failed_shard, full_volume};
use crate::analyze::facts::poolers::proxy;
use crate::engine_api::{MemberServer, OldPrimary, PlanPromotion, Promotion, PromotionRequest};
use crate::model::{Known, Objection, PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Goal, Plan};
use crate::planner::Situation;
use crate::planner::parts::clients::{ClientRouting, sessions_note};
use crate::planner::parts::configuration::{Settings, check_comparable};
use crate::planner::parts::consumers::{self, NextLog};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::fixed_primary::check_privileged_accounts;
use crate::planner::parts::members::member_server;
use crate::planner::parts::pooler::PoolerPause;
use crate::planner::parts::{role_reset, tables};

/// The inputs of a plan. `Details` is what the engine adds for one method.
pub(super) struct PlanParts<Details> {
    /// The old primary.
    pub(super) from: PodName,
    /// The name of the `candidate`.
    pub(super) to: PodName,
    pub(super) candidate: MemberServer,
    /// The other replicas that take part.
    pub(super) siblings: Vec<PodName>,
    /// The replicas that a failover leaves out.
    pub(super) unreachable: Vec<PodName>,
    pub(super) promotion: Promotion<Details>,
    pub(super) clients: ClientRouting,
}

impl<Details> PlanParts<Details> {
    pub(super) fn new(
        from: PodName,
        members: PromotionRequest<'_>,
        promotion: Promotion<Details>,
        clients: ClientRouting,
    ) -> Self {
        Self {
            from,
            to: members.candidate.name(),
            candidate: members.candidate,
            siblings: members.siblings.iter().map(MemberServer::name).collect(),
            unreachable: members.unreachable,
            promotion,
            clients,
        }
    }

    /// The reasons against the data of the candidate, then those of the route and of the engine.
    pub(super) fn objections(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let mut found = Vec::from_iter(candidates::check_complete(situation, &self.to));
        found.extend(role_reset::check_persistent(situation, &self.to));
        found.extend(self.clients.objections.clone());
        found.extend(self.promotion.objections.clone());
        for pod in &self.unreachable {
            if situation.is_left_behind(pod) {
                let reason = format!("{pod} has not followed the primary, and is left out");
                found.push(Rule::Diverged.permanent(reason).about(pod.clone()));
            }
        }
        found
    }

    /// The reasons against replacing a running primary, which the candidate must catch up with.
    pub(super) fn objections_to_switchover(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let mut found = Vec::from_iter(candidates::check_ready(situation, &self.to));
        found.extend(candidates::check_lag(situation, &self.to));
        found.extend(tables::check_candidate(situation, &self.from, &self.to));
        found.extend(consumers::check_position_kept(situation, &self.from));
        found.extend(full_volume::check(situation, &self.to));
        found.extend(check_comparable(situation, &self.from, &self.to));
        found.extend(self.objections(situation));
        found
    }

    /// The reasons against a switchover in which the two members change roles instead of volumes.
    pub(super) fn objections_to_role_change(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let mut found = self.objections_to_switchover(situation);
        found.extend(role_reset::check_roles_last(
            situation,
            [&self.from, &self.to],
        ));
        found.extend(check_privileged_accounts(
            situation,
            &self.from,
            Some(&self.to),
        ));
        found
    }

    /// Makes a plan with its summary and notes, but without steps.
    ///
    /// # Errors
    /// If the engine has no promotion to offer. `--allow` cannot override that: clients must not be
    /// sent to a member that is not promoted.
    pub(super) fn begin_plan(
        &self,
        planning: &Planning<'_>,
        goal: Goal,
    ) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let promotion = &self.promotion;
        if promotion.promote.is_empty() {
            return Err(promotion.objections.clone());
        }

        let new_primary = goal.new_primary().unwrap_or(&self.to);
        let mut notes = promotion.notes.clone();
        notes.extend(full_volume::note(situation, &self.to));
        notes.extend(tables::notes(situation, &self.to));
        for replica in &self.unreachable {
            let note = if situation.is_sharded() {
                text!("{replica} cannot be reached, and may have data that {new_primary} lacks")
            } else if promotion.starts_new_log || situation.is_left_behind(replica) {
                left_out_note(situation, replica, new_primary)
            } else {
                unreachable_note(planning, replica, &goal, &self.to)
            };
            notes.push(note.essential());
        }
        notes.extend(outside_replica_notes(situation, new_primary));
        notes.extend(self.clients.notes.clone());

        let mut interim_notes = promotion.interim_notes.clone();
        if !situation.is_sharded() {
            interim_notes.extend(sessions_note(situation, &self.from));
        }

        Ok(Plan {
            summary: promotion.summary.clone(),
            notes,
            interim_notes,
            unreachable: self.unreachable.clone(),
            ..planning.empty_plan(goal)
        })
    }

    /// Begins the plan of a switchover in place, with its parts for poolers and settings.
    /// `is_deleted` tells whether the plan deletes a pod.
    ///
    /// # Errors
    /// As [`Self::begin_plan`].
    pub(super) fn begin_switchover(
        &self,
        planning: &Planning<'_>,
        is_deleted: impl Fn(&PodName) -> bool,
    ) -> Result<(Draft, PoolerPause, Settings), Vec<Objection>> {
        let situation = planning.situation;
        let Self { from, to, .. } = self;
        let goal = Goal::Promote {
            from: Some(from.clone()),
            to: to.clone(),
            failover: false,
        };
        let poolers = PoolerPause::for_switchover(situation, from, &is_deleted);
        let settings = Settings::for_switchover(situation, from, to, &is_deleted);

        let mut plan = self.begin_plan(planning, goal)?;
        plan.interim_notes.extend_from_slice(&poolers.notes);
        settings.announce(&mut plan);
        plan.caveats
            .extend(consumers::caveats(situation, from, NextLog::Other));
        Ok((Draft::new(plan), poolers, settings))
    }
}

/// Gets the steps of the engine for one of its methods, or its refusal if it lacks that method.
pub(super) fn ask_engine<Primary, Details: Default>(
    situation: &Situation<'_>,
    method: Option<PlanPromotion<Primary, Details>>,
    members: &PromotionRequest<'_>,
    old_primary: &Primary,
) -> Promotion<Details> {
    match method {
        Some(plan) => situation.with_answers(|answers| plan(answers, members, old_primary)),
        None => situation.engine.unsupported_promotion(),
    }
}

/// The primary that a candidate replaces: the failed one, the primary of its shard, or the only
/// one.
pub(super) fn find_old_primary(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
) -> Result<OldPrimary, Objection> {
    if request.failover.is_some() && situation.is_sharded() {
        return failed_shard::find(situation, to).map(OldPrimary::Failed);
    }
    if request.failover.is_some() {
        return failed_primary::find(situation, request).map(OldPrimary::Failed);
    }
    let primary = match situation.shard_primary_of(to) {
        Some(primary) => primary,
        None => checks::single_primary(situation)?,
    };
    member_server(situation, &primary).map(OldPrimary::Healthy)
}

/// Describes the candidate and the other members for the engine.
pub(super) fn engine_request<'a>(
    situation: &Situation<'a>,
    old_primary: &OldPrimary,
    to: &PodName,
    request: &Promote,
) -> Result<PromotionRequest<'a>, Objection> {
    let from = old_primary.name();
    let candidate = member_server(situation, to)?;
    let unreachable = match old_primary {
        OldPrimary::Healthy(_) => Vec::new(),
        OldPrimary::Failed(_) if situation.is_sharded() => {
            failed_shard::unreachable_replicas(situation, &from)
        }
        OldPrimary::Failed(_) => left_out_of_failover(situation, &from, to, request),
    };
    let mut absent = unreachable.clone();
    if request.failover.is_some() && situation.is_sharded() {
        absent.extend(situation.unresponsive());
    }

    let mut siblings = Vec::new();
    for row in &situation.database.rows {
        if row.wanted && row.pod != *to && row.pod != from && !absent.contains(&row.pod) {
            siblings.push(member_server(situation, &row.pod)?);
        }
    }

    let restart_backoff = match (old_primary, situation.pod(&from)) {
        (OldPrimary::Healthy(old), Some(pod)) => {
            next_restart_backoff(pod, &old.container, situation.snapshot.taken_at)
        }
        (OldPrimary::Healthy(_), None) => Known::unknown("pod not found"),
        (OldPrimary::Failed(_), _) => Known::unknown("not needed for a failover"),
    };
    let replace_pod = restart_backoff
        .value()
        .and_then(|seconds| replace_pod(situation, &from, *seconds, request.replaces_pod));

    Ok(PromotionRequest {
        workload: situation.workload,
        candidate,
        exchange: None,
        siblings,
        unreachable,
        max_lag_bytes: situation.max_lag_bytes,
        path: request.path,
        accepted_loss: request.failover,
        restart_is_safe: is_safe_restart_recorded(situation, &from),
        replace_pod,
        restart_backoff,
        proxy: proxy(situation.snapshot, situation.workload),
    })
}

/// The replicas that do not respond or keep restarting and, with an override, those that have
/// diverged.
fn left_out_of_failover(
    situation: &Situation<'_>,
    from: &PodName,
    to: &PodName,
    request: &Promote,
) -> Vec<PodName> {
    let mut replicas = failed_primary::unreachable_replicas(situation, from);
    replicas.extend(request.compared.iter().filter(|pod| *pod != to).cloned());
    if situation.topology.has_manual_roles() && request.overrides.allows(Rule::Diverged) {
        for row in &situation.database.rows {
            if row.pod != *to && situation.is_left_behind(&row.pod) {
                replicas.push(row.pod.clone());
            }
        }
    }
    replicas.sort();
    replicas.dedup();
    replicas
}

/// The note on a replica that cannot follow the new primary, even if it responds.
fn left_out_note(situation: &Situation<'_>, replica: &PodName, to: &PodName) -> Text {
    text!(
        "{replica} is left out; it may have data that {to} lacks, and may not catch up: then save \
         it, and run {}",
        kubectl(
            "stateful rebuild {} -n {}",
            &[replica, &situation.workload.meta.namespace]
        )
    )
    .essential()
}

/// The note on a replica that can follow the new primary once it responds.
fn unreachable_note(
    planning: &Planning<'_>,
    replica: &PodName,
    goal: &Goal,
    candidate: &PodName,
) -> Text {
    let situation = planning.situation;
    let to = goal.new_primary().unwrap_or(candidate);
    // After an exchange, it finds its source under the old name.
    let copies_all = situation.engine.copies.resync_empty_replica;
    let resyncs = to != candidate && copies_all;
    let was_compared = planning.request.compared.contains(replica);
    let set = &situation.workload.meta;
    // Such a replica loses its position in a restart, so a repair cannot compare it again.
    let line = if was_compared && copies_all {
        "stateful promote {} --to {} --allow data-loss -n {}"
    } else {
        "stateful promote {} --to {} -n {}"
    };
    let attach = kubectl(line, &[&set.name, to, &set.namespace]);
    match (was_compared, resyncs) {
        (true, true) => text!(
            "{replica} keeps restarting, and was not ahead of {candidate}; it resyncs from {to} \
             when it starts"
        ),
        (true, false) => text!(
            "{replica} keeps restarting, and was not ahead of {candidate}; when it is back and \
             this run has ended, {} makes it replicate from {to}",
            attach
        ),
        (false, true) => text!(
            "{replica} cannot be reached, and may have data that {to} lacks; when it is back, it \
             resyncs from {to} and discards that data"
        ),
        (false, false) => text!(
            "{replica} cannot be reached, and may have data that {to} lacks; when it is back and \
             this run has ended, {} makes it replicate from {to}, unless it is ahead and must be \
             re-cloned",
            attach
        ),
    }
}

/// Notes on the replicas outside the database, which only a failover manager would attach.
fn outside_replica_notes(situation: &Situation<'_>, to: &PodName) -> Vec<Text> {
    if !situation.topology.has_manual_roles() {
        return Vec::new();
    }
    let outside = situation
        .topology
        .members_without_pod
        .value()
        .into_iter()
        .flatten();
    outside
        .map(|name| {
            text!(
                "replica {name} is not a pod of the StatefulSet, and is not changed: make it \
                 replicate from {to}"
            )
        })
        .collect()
}
