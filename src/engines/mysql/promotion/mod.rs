//! Switchover between a primary and a replica, without data loss.
//! The phases of the plan:
//!
//! ```text
//! before   check that the old primary can connect to the candidate with the candidate's
//!          replication credentials
//! fence    make the old primary read-only and disconnect its clients; wait for the candidate to
//!          apply everything; make the old primary replicate from the candidate, which is still
//!          read-only; keep semi-synchronous replication enabled
//! promote  stop replication on the candidate and make it writable; redirect clients
//! after    disconnect the clients of the old primary again, and compare its transactions; make the
//!          other replicas replicate from it
//! ```
//!
//! The safe path probes the members between the fence and the promotion, and the fast path does
//! not. For MySQL it needs `super_read_only`, which stops all users and survives a restart, and
//! redirects the clients first. MariaDB has no such setting, so its old primary is asked once more
//! whether writes have stopped, and clients reach the candidate only after its promotion.
//! <https://dev.mysql.com/doc/refman/8.0/en/server-system-variables.html#sysvar_super_read_only>
//!
//! Group Replication needs one command on the candidate. A primary that does not respond needs a
//! failover (`failover`).

mod applier;
mod check;
mod delayed;
mod eligibility;
mod events;
mod exchange;
mod failover;
mod privileged;
mod repair;
mod semi_sync_settings;
pub(super) mod steps;

#[cfg(test)]
mod tests;
use super::server::Server;
use super::{preconditions, semi_sync};
use crate::engine_api::probed::ProbedPods;
use crate::engine_api::replication::{self, Replication};
use crate::engine_api::{
    FailoverDetails, ProbeAnswers, Promotion, PromotionMethods, Redirect, SwitchoverDetails,
    SwitchoverPath,
};
use crate::model::{PodName, Rule};
use crate::phrase::text;
use crate::plan::{Step, Summary};
pub(super) use check::PromotionCheck;
pub(super) use exchange::why_primary_stays;
pub(super) use failover::measure_data_loss;
pub(super) use privileged::{privileged_accounts, privileged_clients};
pub(super) use repair::repair;

/// Whether Group Replication elects the primary.
pub(super) fn is_group(answers: &ProbeAnswers<'_>) -> bool {
    answers
        .parse(Server::read)
        .servers()
        .any(Server::is_group_member)
}

pub(super) fn required_replicas(answers: &ProbeAnswers<'_>, member: &PodName) -> Option<u32> {
    let probed_pods = Server::read_pods(answers);
    let server = probed_pods.answer_of(member.as_str()).ok()?;
    semi_sync::is_source_active(server)?.then(|| semi_sync::required_acks(server))
}

type Switchover<'a> = replication::Switchover<'a, Server>;
type Failover<'a> = replication::Failover<'a, Server>;

impl Replication for Server {
    type Details = ();

    fn read_pods<'a>(answers: &ProbeAnswers<'a>) -> ProbedPods<'a, Self, Self::Details> {
        answers.parse(Self::read)
    }
}

/// The methods by which a replica replaces the primary.
pub(super) const METHODS: PromotionMethods = PromotionMethods {
    switchover: Some(|answers, request, from| {
        replication::with_primary(answers, request, from, |members: &Switchover<'_>| {
            members.with_preconditions(switchover(members))
        })
    }),
    exchange: Some(|answers, request, from| {
        replication::with_primary(answers, request, from, |members: &Switchover<'_>| {
            members.with_preconditions(exchange::switchover(members))
        })
    }),
    failover: Some(|answers, request, failed| {
        replication::without_primary(answers, request, failed, |members: &Failover<'_>| {
            members.with_common_notes(failover(members))
        })
    }),
    failover_by_exchange: Some(|answers, request, failed| {
        replication::without_primary(answers, request, failed, |members: &Failover<'_>| {
            members.with_common_notes(exchange::failover(members))
        })
    }),
    ..PromotionMethods::NONE
};

fn switchover(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    if switchover.primary.is_group_member() {
        return steps::group_switchover(switchover);
    }
    Promotion::unless_refused(eligibility::objections(switchover), || {
        if switchover.can_use_fast_path() {
            switchover.fast_path()
        } else {
            switchover.safe_path()
        }
    })
}

fn failover(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    if let Some(refusal) = failover.refuse_group_replication() {
        return refusal;
    }
    Promotion::unless_refused(failover.objections(), || failover.promotion())
}

impl Failover<'_> {
    fn with_common_notes<Details>(&self, mut promotion: Promotion<Details>) -> Promotion<Details> {
        promotion
            .notes
            .extend(delayed::notes(self.request, &self.siblings));
        promotion.notes.extend(events::disabled_notes(
            &self.request.workload.meta.namespace,
            self.request.new_primary(),
            self.candidate,
        ));
        for (member, server) in &self.siblings {
            if server.has_failed_applier() {
                promotion.notes.push(
                    text!(
                        "{} has a replication error, and is not awaited; it needs a `rebuild`",
                        member.pod.name
                    )
                    .essential(),
                );
            }
        }

        // Only the failed primary could list them.
        promotion
            .interim_notes
            .push("any binary log consumer without GTIDs loses its position".into());
        promotion
    }
}

impl Switchover<'_> {
    /// Completes any method that replaces a running primary.
    fn with_preconditions<Details>(&self, mut promotion: Promotion<Details>) -> Promotion<Details> {
        let from = &self.from.pod.name;
        promotion.objections.extend(preconditions::objections(
            self.answers,
            self.probed_pods,
            from,
            Rule::Replicating,
        ));
        for (member, server) in self.replicas() {
            promotion
                .objections
                .extend(preconditions::check_applier(&member.pod.name, server));
        }
        promotion
            .notes
            .extend(delayed::notes(self.request, &self.siblings));
        promotion
            .interim_notes
            .extend(preconditions::untested_logins_note(
                self.answers,
                self.probed_pods,
                from,
            ));
        events::carry(self, &mut promotion);
        promotion
    }

    /// Semi-synchronous commits would wait for the old primary, so its replication must be verified
    /// before the promotion.
    fn can_use_fast_path(&self) -> bool {
        let stops_all_users =
            self.candidate.is_on("super_read_only") && self.primary.is_on("persisted_globals_load");
        self.request.path != SwitchoverPath::Safe
            && (stops_all_users || self.primary.is_mariadb())
            && [self.primary, self.candidate]
                .iter()
                .all(|server| !semi_sync::is_on(semi_sync::source_flag(server)))
    }

    fn fast_path(&self) -> Promotion<SwitchoverDetails> {
        let mut promote = vec![steps::fence_and_catch_up(self), steps::demote(self)];
        let mut redirect = Redirect::BeforePromotion;
        if self.primary.is_mariadb() {
            promote.push(steps::confirm_fence(self));
            redirect = Redirect::AfterPromotion;
        }
        promote.push(Step {
            requires: Vec::new(),
            ..steps::promote(self)
        });
        Promotion {
            summary: Summary::lossless("writes pause for about a second"),
            promote,
            details: SwitchoverDetails {
                path: Some(SwitchoverPath::Fast),
                redirect,
                in_one_batch: true,
                ..SwitchoverDetails::default()
            },
            ..self.safe_path()
        }
    }

    fn safe_path(&self) -> Promotion<SwitchoverDetails> {
        let after = steps::after(self);
        let steps_until_commits = if semi_sync_settings::needs_siblings(self) {
            after.len()
        } else {
            0
        };

        // One probe, right before the promotion, judges the results of all these steps.
        let mut steps = vec![steps::fence(self), steps::catch_up(self)];
        steps.extend(steps::enable_semi_sync(self, &self.request.candidate));
        steps.push(steps::demote(self));
        let mut promote = steps::promote(self);
        let results = steps.iter().flat_map(|step| step.ensures.clone());
        promote.requires.extend(results);
        steps.push(promote);

        Promotion {
            summary: Summary::lossless(
                "writes pause for a few seconds while the candidate applies the last transactions",
            ),
            notes: eligibility::notes(self),
            before: vec![steps::test_connection(self)],
            promote: steps,
            after,
            details: SwitchoverDetails {
                path: Some(SwitchoverPath::Safe),
                redirect: Redirect::AfterPromotion,
                steps_until_commits,
                in_one_batch: true,
                ..SwitchoverDetails::default()
            },
            ..Promotion::default()
        }
    }
}
