//! A switchover by Patroni, requested through its REST API.
//!
//! ```text
//! before   an empty request tests whether Patroni accepts requests from inside the
//!          leader's container
//! promote  the switchover is requested once; the leader in the DCS afterwards decides
//!          whether it succeeded
//! after    all other members stream from the new leader
//! ```
//!
//! Patroni shuts down PostgreSQL on the leader, and releases the leader key. None of that is done
//! here, and Patroni cannot cancel it.
//!
//! `failover` is for a leader that does not respond and that Patroni does not replace
//! automatically.

mod eligibility;
mod failover;
mod steps;

#[cfg(test)]
mod tests;

use super::rest::ApiState;
use crate::engine_api::probed::ProbedPods;
use crate::engine_api::replication::{self, Replication};
use crate::engine_api::{
    FailoverDetails, ProbeAnswers, Promotion, PromotionMethods, Redirect, SwitchoverDetails,
};
use crate::engines::postgres;
use crate::model::{Objection, PodName, Rule, SyncState, Topology};
use crate::plan::Summary;
pub(super) use steps::PromotionCheck;

type Switchover<'a> = replication::Switchover<'a, ApiState>;
type Failover<'a> = replication::Failover<'a, ApiState>;

impl Replication for ApiState {
    type Details = ();

    fn read_pods<'a>(answers: &ProbeAnswers<'a>) -> ProbedPods<'a, Self, Self::Details> {
        answers.parse(Self::read)
    }

    fn reporter(pod: &str) -> String {
        format!("Patroni on {pod}")
    }
}

/// Patroni decides the roles, so volumes are never exchanged.
pub(super) const METHODS: PromotionMethods = PromotionMethods {
    switchover: Some(|answers, request, from| {
        let promotion = replication::with_primary(answers, request, from, switchover);
        postgres::complete_patroni_switchover(answers, request, from, promotion)
    }),
    failover: Some(|answers, request, failed| {
        replication::without_primary(answers, request, failed, failover)
    }),
    ..PromotionMethods::NONE
};

fn switchover(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let Some(cluster) = &switchover.primary.cluster else {
        let reason = format!(
            "Patroni on {} lists no members: its DCS does not respond",
            switchover.from.pod.name
        );
        return Promotion::refused(vec![no_dcs(reason)]);
    };
    let objections = eligibility::objections(switchover, cluster);
    Promotion::unless_refused(objections, || switchover.promotion())
}

fn failover(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    failover
        .plan()
        .unwrap_or_else(|objection| Promotion::refused(vec![objection]))
}

/// Patroni sets `synchronous_standby_names` only on its leader, so the synchronous mode shows in
/// the role of a standby. In strict mode, a new leader commits only with at least one standby.
/// <https://patroni.readthedocs.io/en/latest/replication_modes.html#synchronous-mode>
pub(super) fn required_replicas(answers: &ProbeAnswers<'_>, member: &PodName) -> Option<u32> {
    match answers.topology.member(member)?.sync? {
        SyncState::Sync | SyncState::Quorum => Some(1),
        SyncState::Async | SyncState::Potential => None,
    }
}

/// The names in Patroni of the delayed standbys, which follow a new leader only after their delay.
fn delayed_members(topology: &Topology) -> Vec<&str> {
    let members = topology.members.iter();
    members
        .filter(|member| topology.is_delayed(&member.pod))
        .map(|member| member.name.as_deref().unwrap_or(member.pod.as_str()))
        .collect()
}

fn no_dcs(reason: String) -> Objection {
    Rule::NotRead
        .unknown(reason)
        .requirement("the DCS must respond: it stores the leader")
}

impl Switchover<'_> {
    /// The old leader's name in Patroni.
    fn listed_leader(&self) -> &str {
        self.primary.name().unwrap_or(&self.from.pod.name)
    }

    /// The candidate's name in Patroni.
    fn listed_candidate(&self) -> &str {
        self.candidate
            .name()
            .unwrap_or(&self.request.candidate.pod.name)
    }

    fn promotion(&self) -> Promotion<SwitchoverDetails> {
        let (from, to) = (&self.from.pod.name, &self.request.candidate.pod.name);
        let mut clients = format!(
            "writes pause for a few seconds: Patroni shuts down PostgreSQL on {from}, and promotes \
             {to}"
        );
        let mut after = Vec::new();
        if self.answers.topology.sync.is_some() {
            clients += "; commits may then wait for a synchronous standby";
            after.push(steps::wait_for_commits(&self.request.candidate));
        }
        let steps_until_commits = after.len();
        after.push(steps::wait_for_replicas(self));

        Promotion {
            summary: Summary {
                promise: format!("no data loss unless {to} loses its connection meanwhile"),
                clients,
                ..Summary::default()
            },
            notes: vec!["Patroni updates its Services and pod labels itself".into()],
            before: vec![steps::test_api_access(self.from)],
            promote: vec![steps::request_switchover(self)],
            after,
            details: SwitchoverDetails {
                redirect: Redirect::ByFailoverManager,
                steps_until_commits,
                ..SwitchoverDetails::default()
            },
            ..Promotion::default()
        }
    }
}
