//! A failover by Patroni, requested through its REST API: for a leader that does not respond and
//! that Patroni does not replace automatically, because it is paused or finds no suitable member.
//!
//! ```text
//! before   an empty request tests whether Patroni accepts requests from inside the
//!          candidate's container
//! (fence)  the old leader's pod is deleted: a paused Patroni lets a server run that has lost
//!          the leader lock
//! promote  the failover is requested once
//! after    all available members stream from the new leader
//! ```
//!
//! The old leader's pod may restart immediately: Patroni promotes its server only if it holds the
//! lock, and rewinds it otherwise.

use super::{Failover, eligibility, no_dcs, required_replicas, steps};
use crate::engine_api::answer::identifier;
use crate::engine_api::{
    DataLoss, FailoverDetails, MemberServer, Promotion, Redirect, Unreplicated,
};
use crate::engines::patroni::rest::ClusterView;
use crate::engines::postgres::{self, describe_data_loss};
use crate::model::{Objection, Rule};
use crate::phrase::{bytes, text};

impl Failover<'_> {
    /// Plans the failover to a standby. Patroni does not report the exact positions of the WAL, so
    /// they come from PostgreSQL.
    pub(super) fn plan(&self) -> Result<Promotion<FailoverDetails>, Objection> {
        let cluster = self.candidate.cluster.as_ref().ok_or_else(|| {
            no_dcs(format!(
                "Patroni on {} cannot reach its DCS",
                self.candidate_name()
            ))
            .fix("restore the DCS first")
        })?;
        let probed_pods = postgres::read_pods(self.answers.pods, self.answers.outputs);
        let servers = postgres::Failover::read(
            self.answers,
            self.request,
            &probed_pods,
            self.failed_primary,
        )?;
        let mut objections = self.objections(cluster);
        objections.extend(eligibility::check_replay_active(
            self.answers.topology,
            &self.request.candidate.name(),
            &self.request.workload.meta.namespace,
        ));
        objections.extend(servers.check_most_advanced());
        objections.extend(servers.check_disconnected());
        Ok(Promotion::unless_refused(objections, || {
            let loss = DataLoss {
                estimate: self.loss_estimate(cluster),
                ..servers.data_loss()
            };
            let promotion = self.promotion(&servers, loss);
            let promotion = postgres::preconditions::in_failover(&servers, promotion);
            postgres::wal_readers::in_failover_without_rejoin(&servers, promotion)
        }))
    }

    /// The candidate's name in Patroni.
    pub(super) fn listed_candidate(&self) -> &str {
        self.candidate.name().unwrap_or(self.candidate_name())
    }

    pub(super) fn is_paused(&self) -> bool {
        self.members().any(|(_, api_state)| api_state.is_paused())
    }

    fn objections(&self, cluster: &ClusterView) -> Vec<Objection> {
        let mut objections = Vec::from_iter(eligibility::check_none_scheduled(cluster));
        objections.extend(self.check_lock_expired(cluster));
        objections.extend(eligibility::check_promotable(
            cluster.member(self.listed_candidate()),
            self.listed_candidate(),
        ));
        objections
    }

    /// No member may hold the leader lock: its holder may accept writes until the lock expires.
    fn check_lock_expired(&self, cluster: &ClusterView) -> Option<Objection> {
        let leader = cluster.members.iter().find(|listed| listed.is_leader())?;
        let reason = format!(
            "Patroni still has {} as the leader",
            identifier(&leader.name)
        );
        let rule = "the leader lock must have expired; its ttl is 30 s by default";
        let hint = if self.is_paused() {
            "wait until it has expired"
        } else {
            "wait until it has expired: Patroni then promotes another member itself, if it finds a \
             suitable one"
        };
        Some(
            Rule::PrimaryKept
                .transient(reason)
                .requirement(rule)
                .fix(hint),
        )
    }

    /// Returns the lag that Patroni last recorded: a lower bound, because it records the leader's
    /// position periodically.
    fn loss_estimate(&self, cluster: &ClusterView) -> Option<String> {
        let member = cluster.member(self.listed_candidate())?;
        let behind = match member.lag.as_ref()?.as_u64()? {
            0 => format!(
                "{} has all WAL that Patroni last recorded",
                self.listed_candidate()
            ),
            lag => format!(
                "{} lacks at least {} of the WAL that Patroni last recorded",
                self.listed_candidate(),
                bytes(lag)
            ),
        };
        let is_sync = matches!(member.role.as_deref(), Some("sync_standby"));
        Some(if is_sync {
            format!("{behind}; it was the synchronous standby")
        } else {
            behind
        })
    }

    fn promotion(
        &self,
        servers: &postgres::Failover<'_>,
        loss: DataLoss,
    ) -> Promotion<FailoverDetails> {
        let (from, to) = (
            self.failed_primary.pod.as_str(),
            &self.request.candidate.pod.name,
        );
        let summary = describe_data_loss(from, to, &loss);
        let mut notes = vec![
            "Patroni updates its Services and pod labels; only permanent slots are kept".into(),
            text!(
                "the leader lock keeps {from} from returning as a second leader: Patroni rewinds \
                 it (use_pg_rewind); if it cannot, re-clone it with `patronictl reinit`"
            ),
        ];
        if required_replicas(self.answers, &self.request.candidate.name()).is_some() {
            notes.push(
                text!(
                    "with synchronous_mode_strict, commits wait until a standby streams from {to}"
                )
                .essential(),
            );
        }
        if self.is_paused() {
            notes.push(text!(
                "Patroni remains paused: until `patronictl resume`, it neither restarts {from} nor \
                 fails over from {to}"
            ));
        }
        let mut after = postgres::preconditions::catch_up_siblings(servers);
        after.push(steps::wait_for_remaining_replicas(self));
        Promotion {
            summary,
            notes,
            before: vec![steps::test_api_access(&self.request.candidate)],
            promote: vec![steps::request_failover(self)],
            after,
            details: FailoverDetails {
                unreplicated: Unreplicated::of(loss),
                redirect: Redirect::ByFailoverManager,
                rejoin: None,
                verify: servers.verify_archiver(),
            },
            ..Promotion::default()
        }
    }

    /// Lists the members that must stream from the new leader: also the old one, if Patroni can
    /// restart it.
    pub(super) fn future_replicas(&self) -> Vec<&str> {
        let siblings = self
            .request
            .siblings
            .iter()
            .map(|member: &MemberServer| member.pod.name.as_str());
        siblings
            .chain(self.rejoins().then_some(self.failed_primary.pod.as_str()))
            .collect()
    }

    pub(super) fn rejoins(&self) -> bool {
        self.failed_primary.node_ready && !self.is_paused()
    }
}
