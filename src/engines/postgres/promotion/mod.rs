//! A planned switchover, without data loss, rewind or re-clone.
//!
//! ```text
//! before   create replication slots on the candidate; configure the primary to restart as a
//!          standby
//! fence    safe path only: shut the primary down, and wait until it has restarted as a standby
//! promote  promote the candidate once it has all of the primary's WAL; the fast path shuts the
//!          primary down here
//! after    the old primary and the other standbys stream from the new one; obsolete slots are
//!          dropped
//! ```

mod activation;
mod check;
mod consumers;
mod eligibility;
mod exchange;
mod failover;
mod names;
mod repair;
pub(super) mod repmgr;
mod steps;
mod unlogged;
pub(in crate::engines) mod wal_readers;

use self::names::SyncStandbys;
pub(super) use self::steps::{
    Address, create_slots, drop_unused_slots, replicate_from, streams_from,
};
use super::topology::{Details, read_pods};
use super::{Server, preconditions};
use crate::engine_api::probed::ProbedPods;
use crate::engine_api::replication::{self, Replication};
use crate::engine_api::{
    ElectionDetails, FailedPrimary, FailoverDetails, MemberServer, OldPrimary, ProbeAnswers,
    Promotion, PromotionMethods, PromotionRequest, Redirect, SwitchoverDetails, SwitchoverPath,
};
use crate::model::{Known, PodName, Probe};
use crate::plan::Summary;

#[cfg(test)]
mod tests;

pub(in crate::engines) use check::PromotionCheck;
pub(in crate::engines) use failover::describe_data_loss;
pub(super) use repair::repair;
pub(super) use unlogged::check_unlogged_tables;

/// The scripts of the probes that only a promotion runs.
#[cfg(test)]
pub(in crate::engines) const PROMOTION_PROBES: [&str; 2] =
    [failover::DATA_LOSS_SCRIPT, unlogged::SCRIPT];

pub(super) type Switchover<'a> = replication::Switchover<'a, Server>;
pub(in crate::engines) type Failover<'a> = replication::Failover<'a, Server>;

pub(super) fn required_replicas(answers: &ProbeAnswers<'_>, member: &PodName) -> Option<u32> {
    let probed_pods = Server::read_pods(answers);
    let server = probed_pods.answer_of(member.as_str()).ok()?;
    super::sync::rule(server).map(|rule| rule.wanted)
}

impl Replication for Server {
    type Details = Details;

    fn read_pods<'a>(answers: &ProbeAnswers<'a>) -> ProbedPods<'a, Self, Self::Details> {
        read_pods(answers.pods, answers.outputs)
    }
}

/// The methods by which a standby replaces the primary.
pub(in crate::engines) const METHODS: PromotionMethods = PromotionMethods {
    switchover: Some(plan_switchover),
    exchange: Some(|answers, request, from| {
        replication::with_primary(answers, request, from, |switchover: &Switchover<'_>| {
            let mut promotion =
                wal_readers::in_exchange(switchover, exchange::switchover(switchover));
            preconditions::add_to_switchover(switchover, &mut promotion);
            promotion
        })
    }),
    election: Some(plan_election),
    failover: Some(plan_failover),
    failover_by_exchange: Some(|answers, request, failed| {
        replication::without_primary(answers, request, failed, |failover: &Failover<'_>| {
            let promotion = preconditions::in_failover(failover, exchange::failover(failover));
            wal_readers::in_failover_without_rejoin(failover, promotion)
        })
    }),
    needs_election: repmgr::is_active,
    test_write: Some(steps::test_write),
};

pub(in crate::engines) fn plan_switchover(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &MemberServer,
) -> Promotion<SwitchoverDetails> {
    replication::with_primary(answers, request, from, |switchover: &Switchover<'_>| {
        let mut promotion = wal_readers::in_switchover(switchover, switchover.promotion());
        preconditions::add_to_switchover(switchover, &mut promotion);
        promotion
    })
}

/// Adds the preconditions, the archive and the outside consumers to a switchover by Patroni.
pub(in crate::engines) fn complete_patroni_switchover(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &MemberServer,
    mut promotion: Promotion<SwitchoverDetails>,
) -> Promotion<SwitchoverDetails> {
    let probed_pods = Server::read_pods(answers);
    // The planner refuses a switchover while a server does not respond.
    let Ok(switchover) = Switchover::read(answers, request, &probed_pods, from) else {
        return promotion;
    };
    preconditions::add_to_switchover(&switchover, &mut promotion);
    wal_readers::in_patroni_switchover(&switchover, promotion)
}

pub(in crate::engines) fn plan_election(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &MemberServer,
) -> Promotion<ElectionDetails> {
    replication::with_primary(answers, request, from, |switchover: &Switchover<'_>| {
        let mut promotion = wal_readers::in_election(switchover, repmgr::election(switchover));
        promotion
            .before
            .extend(preconditions::checkpoint(from, switchover.primary));
        preconditions::add_to_switchover(switchover, &mut promotion);
        promotion
    })
}

pub(in crate::engines) fn plan_failover(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    failed: &FailedPrimary,
) -> Promotion<FailoverDetails> {
    replication::without_primary(answers, request, failed, failover)
}

fn failover(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    if repmgr::is_active(failover.answers) {
        let hint = "it does so within a minute if it sees a majority of the registered nodes; \
                    otherwise bring a member back";
        return Promotion::none(
            "repmgrd runs the failover",
            "a member that it has not promoted would restart as a standby",
            Some(hint),
        );
    }
    Promotion::unless_refused(failover.objections(), || {
        let promotion = preconditions::in_failover(failover, failover.promotion());
        wal_readers::in_failover(failover, promotion)
    })
}

/// Builds the probe for data that exists only on the old primary.
pub(in crate::engines) fn measure_data_loss(
    answers: &ProbeAnswers<'_>,
    old_primary: &OldPrimary,
    candidate: &MemberServer,
) -> Option<Probe> {
    match old_primary {
        OldPrimary::Healthy(primary) => Some(unlogged::probe(primary)),
        OldPrimary::Failed(failed) => {
            failover::measure_data_loss(answers, candidate, failed.server.as_ref()?)
        }
    }
}

impl Switchover<'_> {
    /// Whether the candidate is promoted without waiting for the old primary to restart, and why.
    fn choose_path(&self) -> (bool, String) {
        let from = &self.from.pod.name;
        match self.request.path {
            SwitchoverPath::Safe => (
                false,
                format!("--wait-for-restart always: {from} must restart as a standby first"),
            ),
            SwitchoverPath::Fast => (
                true,
                format!("--wait-for-restart never: not waiting for {from} to restart"),
            ),
            SwitchoverPath::Auto if self.request.restart_is_safe => (
                true,
                format!(
                    "pods of this revision have restarted as standbys before: not waiting for \
                     {from}"
                ),
            ),
            SwitchoverPath::Auto if self.keeps_standby_signal() => (
                true,
                format!(
                    "the image's entrypoint keeps standby.signal: not waiting for {from} to restart"
                ),
            ),
            SwitchoverPath::Auto => (
                false,
                format!(
                    "{from} must restart as a standby first: not yet verified for this revision"
                ),
            ),
        }
    }

    /// Describes how long writes pause while the old primary restarts.
    fn describe_write_pause(&self) -> String {
        let until = format!("until {} has restarted", self.from.pod.name);
        match &self.request.restart_backoff {
            Known::Value(0) => format!("{until}, about 2 s"),
            Known::Value(_) if self.request.replace_pod.is_some() => {
                format!("{until} in a new pod, about 10 s")
            }
            Known::Value(seconds) => {
                format!(
                    "{until}, about {} s: it restarted recently, so its kubelet delays the restart",
                    seconds + 2
                )
            }
            Known::Unknown(why) => format!("{until}, 2 s to 5 min: {why}"),
        }
    }

    /// Whether the container starts with the official image's entrypoint, which keeps
    /// `standby.signal`.
    fn keeps_standby_signal(&self) -> bool {
        let containers = &self.request.workload.template.containers;
        let container = containers
            .iter()
            .find(|container| container.name == self.from.container);
        container.is_some_and(|container| {
            container.image_base() == "postgres" && container.uses_image_entrypoint
        })
    }

    /// Describes the write pause, and counts the steps after the promotion that commits wait for.
    fn write_pause(&self, fast: bool) -> (String, usize) {
        let SyncStandbys {
            required,
            siblings,
            old_primary,
            ..
        } = self.future_sync_standbys();
        if !fast {
            let steps = if required > old_primary {
                self.siblings.len() + 1
            } else {
                0
            };
            return (self.describe_write_pause(), steps);
        }
        if required == 0 {
            return ("for about half a second".to_owned(), 0);
        }

        let replaces_pod = self.request.replace_pod.is_some();
        let reconnected = usize::from(replaces_pod) + self.siblings.len();
        if required <= siblings {
            let pause = "until the synchronous standbys have reconnected, about 2 s";
            return (pause.to_owned(), reconnected);
        }

        // Commits also need the old primary as a synchronous standby.
        let until = if replaces_pod {
            format!("until {} has a new pod, about 10 s", self.from.pod.name)
        } else {
            self.describe_write_pause()
        };
        (
            format!("for a synchronous standby {until}"),
            reconnected + 1,
        )
    }

    fn promotion(&self) -> Promotion<SwitchoverDetails> {
        let (fast, why) = self.choose_path();
        let (pause, steps_until_commits) = self.write_pause(fast);
        let objections = eligibility::objections(self);

        Promotion {
            // Build the steps even if a safety check fails: the user can override it.
            objections,
            summary: Summary::lossless(format!("writes pause {pause} ({why})")),
            notes: eligibility::notes(self),
            interim_notes: eligibility::interim_notes(self, fast),
            before: steps::before(self, fast),
            fence: if fast { Vec::new() } else { steps::stop(self) },
            promote: vec![if fast {
                steps::stop_and_promote(self)
            } else {
                steps::promote_after_fencing(self)
            }],
            after: steps::after(self, fast),
            starts_new_log: false,
            keeps_data: None,
            details: SwitchoverDetails {
                path: Some(if fast {
                    SwitchoverPath::Fast
                } else {
                    SwitchoverPath::Safe
                }),
                redirect: Redirect::BeforePromotion,
                in_one_batch: true,
                steps_until_commits,
                records_safe_restart: !self.request.restart_is_safe,
            },
        }
    }
}
