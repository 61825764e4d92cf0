//! The plan that keeps one of several primaries. The others are fenced with their volumes, and then
//! rejoin or are rebuilt.
//!
//! A member that is down counts as one of them if it may start as a primary.

use itertools::Itertools;

use super::repair::{blocked_members, engine_steps, guarded};
use super::{Planning, Promote, checks, failed_primary, fence, pod_fence};
use crate::engine_api::MemberServer;
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{list, text};
use crate::plan::{Confirmation, Effect, Goal, OnFailure, Phase, Plan, Step, Summary, Undo};
use crate::planner::Situation;
use crate::planner::parts::clients::{ClientRouting, check_route, repair_routing};
use crate::planner::parts::fence::{set_fence, volumes_to_fence};
use crate::planner::parts::members::member_server;
use crate::planner::parts::role_reset;

/// See [`Method::KeepPrimary`](super::Method::KeepPrimary).
pub struct KeepPrimary {
    pub(super) primary: MemberServer,
    /// The other members that accept writes, or may do so when they start.
    rivals: Vec<PodName>,
    clients: ClientRouting,
}

impl KeepPrimary {
    /// `None` unless `to` is one of several primaries, between which no failover manager decides.
    pub(super) fn if_needed(situation: &Situation<'_>, to: &PodName) -> Option<Self> {
        if !situation.is_primary(to)
            || !situation.topology.has_manual_roles()
            || situation.is_sharded()
        {
            return None;
        }

        let mut rivals: Vec<PodName> = situation
            .topology
            .primaries()
            .map(|member| member.pod.clone())
            .collect();
        for row in &situation.database.rows {
            if row
                .objections
                .iter()
                .any(|objection| objection.rule == Rule::FormerPrimary)
            {
                rivals.push(row.pod.clone());
            }
        }
        rivals.retain(|pod| pod != to);
        if rivals.is_empty() {
            return None;
        }

        let primary = member_server(situation, to).ok()?;
        let clients = repair_routing(situation, &primary, None);
        Some(Self {
            primary,
            rivals,
            clients,
        })
    }

    pub(super) fn objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        for rival in &self.rivals {
            if let Err(cannot_be_fenced) = failed_primary::locate(situation, rival) {
                return vec![cannot_be_fenced];
            }
        }

        let to = &self.primary.name();
        let mut found = checks::check_roles_known(situation, &self.left_out(situation));

        // A template or a route that favours one member favours the first.
        let set = situation.set_of(to.as_str());
        if situation.statefulsets().count() > 1 || *to != set.pod_name(set.first_ordinal) {
            found.extend(role_reset::check_fixed_roles(situation));
            found.extend(role_reset::check_roles_last(situation, [to]));
            found.extend(self.check_clients_of_rivals(situation));
        }
        found.extend(self.clients.objections.clone());

        if request.is_unattended {
            found.push(
                Rule::Diverged
                    .permanent(self.describe_loss(situation))
                    .requirement("only one primary can stay"),
            );
        }
        found
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Result<Plan, Vec<Objection>> {
        let situation = planning.situation;
        let to = &self.primary.name();
        let statement = format!(
            "{to} stays the primary, and clients no longer see the writes to {}",
            list(&self.rivals)
        );
        let mut plan = Plan {
            summary: Summary::of_data(format!(
                "{}; the volumes are kept",
                self.describe_loss(situation)
            )),
            confirmations: vec![Confirmation {
                statement,
                word: to.to_string(),
                is_about_node_off: false,
            }],
            ..planning.empty_plan(Goal::Promote {
                from: None,
                to: to.clone(),
                failover: false,
            })
        };

        // An abandoned run may have fenced the primary that stays.
        let mut steps = Vec::new();
        if situation.is_fenced(to) {
            steps.push(set_fence(to, &volumes_to_fence(situation, to), false));
        }

        // Redirect the clients, and then fence the other primaries.
        steps.extend(self.clients.steps.clone());
        for pod in &self.rivals {
            let rival =
                failed_primary::locate(situation, pod).map_err(|objection| vec![objection])?;
            steps.extend(
                fence::fence(situation, &rival)
                    .into_iter()
                    .map(irreversible),
            );
            plan.left_down.push(fence::left_down(situation, &rival));
            plan.notes.extend(pod_fence::notes(situation, &rival));
            plan.notes
                .extend(pod_fence::rejoin_note(situation, &rival, to));
            // Unlike a failover, this plan promotes nobody: it need not wait until the node is off.
            if let Some(node) = failed_primary::silent_node(situation, &rival) {
                plan.notes.push(
                    text!(
                        "power off node/{node}: if it is only cut off, {pod} accepts writes from \
                     connected clients"
                    )
                    .essential(),
                );
            }
        }
        let mut phases = vec![Phase::of(guarded(steps, to))];

        // Attach the replicas of the other primaries, if they can follow.
        let attach = engine_steps(
            situation,
            &self.primary,
            None,
            &self.left_out(situation),
            false,
        )
        .unwrap_or_default();
        for objection in &attach.objections {
            plan.notes.push(
                text!(
                    "the replicas are not changed, and may need a `rebuild`: {}",
                    objection.reason
                )
                .essential(),
            );
        }
        plan.notes.extend(attach.notes);
        if attach.objections.is_empty() {
            phases.push(Phase {
                on_failure: OnFailure::Conclude,
                ..Phase::of(guarded(attach.after, to))
            });
        }

        // Only now: a commit may wait for a synchronous replica.
        phases.push(Phase::of(guarded(
            self.clients.write_test(planning, &self.primary),
            to,
        )));
        Ok(plan.with_phases(phases))
    }

    /// The members that need not respond, and are not attached.
    fn left_out(&self, situation: &Situation<'_>) -> Vec<PodName> {
        [
            blocked_members(situation, &self.primary.name()),
            self.rivals.clone(),
        ]
        .concat()
    }

    fn check_clients_of_rivals(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let has_route = situation
            .routes
            .to(&self.primary.name())
            .value()
            .is_some_and(|route| route.can_follow());
        let mut found = Vec::new();
        for rival in &self.rivals {
            // A rival that is down has no clients to lose.
            if situation.is_primary(rival)
                && let Some(pod) = situation.pod(rival)
                && let Some(route) = situation.routes.to(rival).value()
                && (!has_route || !route.fixed.is_empty())
            {
                found.extend(check_route(situation, route, pod));
            }
        }
        found
    }

    fn describe_loss(&self, situation: &Situation<'_>) -> String {
        let describe = |pod: &PodName| {
            let member = situation.topology.member(pod);
            match member.and_then(|member| member.unshared.as_ref()) {
                Some(data) => format!("{pod} has {data}"),
                None => format!("{pod} may have writes that {} lacks", self.primary.name()),
            }
        };
        self.rivals.iter().map(describe).join("; ")
    }
}

fn irreversible(step: Step) -> Step {
    let Effect::Fence { member, .. } = &step.effect else {
        return step;
    };
    Step {
        undo: Undo::impossible(text!("{member} would be a second primary again")),
        ..step
    }
}
