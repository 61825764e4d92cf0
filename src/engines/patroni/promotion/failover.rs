//! A failover by Patroni, requested through its REST API: for a leader that does not respond and that Patroni does not replace
//! automatically, because it is paused or finds no suitable member.
//!
//! ```text
//! before   an empty request tests whether Patroni accepts requests from inside the candidate's container
//! (fence)  the old leader's pod is deleted: a paused Patroni lets a server run that has lost the leader lock
//! promote  the failover is requested once
//! after    all available members stream from the new leader
//! ```
//!
//! The old leader's pod may restart immediately: Patroni promotes its server only if it holds the lock, and rewinds it otherwise.

use super::{eligibility, read_api_state, steps};
use crate::engine::answer::one_line;
use crate::engine::{DataLoss, FailedPrimary, MemberServer, ProbeAnswers, Promotion, PromotionRequest, Redirect};
use crate::engines::patroni::rest::{ApiState, ClusterMember, ClusterView};
use crate::engines::postgres::{Failover, describe_data_loss};
use crate::model::{Objection, Rule};
use crate::phrase::bytes;

/// The members without the failed leader, as Patroni reports them.
pub(super) struct PatroniFailover<'a> {
    pub(super) request: &'a PromotionRequest<'a>,
    pub(super) failed_primary: &'a FailedPrimary,
    cluster: ClusterView,
    api_states: Vec<ApiState>,
    /// The candidate's name in Patroni.
    pub(super) candidate: String,
}

/// Plans the failover to a standby.
pub(super) fn promotion(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    failed: &FailedPrimary,
) -> Promotion {
    let refused = |objections| Promotion { objections, ..Promotion::default() };
    let patroni = PatroniFailover::new(answers, request, failed);
    let (patroni, failover) = match patroni.and_then(|patroni| Ok((patroni, Failover::new(answers, request, failed)?)))
    {
        Ok(both) => both,
        Err(objection) => return refused(vec![objection]),
    };
    let mut objections = patroni.objections();
    objections.extend(eligibility::check_replay_active(answers.topology, &request.candidate.name()));
    objections.extend(failover.check_most_advanced());
    objections.extend(failover.check_disconnected());
    Promotion::unless_refused(objections, || {
        patroni.promotion(DataLoss { estimate: patroni.loss_estimate(), ..failover.data_loss(answers) })
    })
}

impl<'a> PatroniFailover<'a> {
    fn new(
        answers: &ProbeAnswers<'_>,
        request: &'a PromotionRequest<'a>,
        failed: &'a FailedPrimary,
    ) -> Result<Self, Objection> {
        let members = std::iter::once(&request.candidate).chain(&request.siblings);
        let api_states: Vec<ApiState> =
            members.map(|member| read_api_state(answers, member)).collect::<Result<_, _>>()?;
        let candidate_state = api_states.first();
        let cluster = candidate_state.and_then(|api_state| api_state.cluster.clone()).ok_or_else(|| {
            let measured = format!("Patroni on {} cannot reach its DCS", request.candidate.pod.name);
            let rule = "the DCS must respond: it stores the leader";
            Rule::NotRead.unknown(measured).limit(rule).hint("restore the DCS first")
        })?;
        let candidate = candidate_state.and_then(ApiState::name).unwrap_or(&request.candidate.pod.name).to_owned();
        Ok(Self { request, failed_primary: failed, cluster, api_states, candidate })
    }

    fn candidate_member(&self) -> Option<&ClusterMember> {
        self.cluster.members.iter().find(|listed| listed.name == self.candidate)
    }

    pub(super) fn is_paused(&self) -> bool {
        self.api_states.iter().any(ApiState::is_paused)
    }

    fn objections(&self) -> Vec<Objection> {
        let mut objections: Vec<Objection> = eligibility::check_not_pgo(self.request.workload).into_iter().collect();
        objections.extend(eligibility::check_none_scheduled(&self.cluster));
        objections.extend(self.check_lock_expired());
        objections.extend(eligibility::check_promotable(self.candidate_member(), &self.candidate));
        objections
    }

    /// No member may hold the leader lock: its holder may accept writes until the lock expires.
    fn check_lock_expired(&self) -> Option<Objection> {
        let leader = self.cluster.members.iter().find(|listed| listed.is_leader())?;
        let measured = format!("Patroni still has {} as the leader", one_line(&leader.name));
        let rule = "the leader lock must have expired; its ttl is 30 s by default";
        let hint = if self.is_paused() {
            "wait until it has expired"
        } else {
            "wait until it has expired: Patroni then promotes another member itself, if it finds a suitable one"
        };
        Some(Rule::PrimaryKept.transient(measured).limit(rule).hint(hint))
    }

    /// Returns the lag that Patroni last recorded: a lower bound, because it records the leader's position periodically.
    fn loss_estimate(&self) -> Option<String> {
        let member = self.candidate_member()?;
        let behind = match member.lag.as_ref()?.as_u64()? {
            0 => format!("{} has all WAL that Patroni last recorded", self.candidate),
            lag => format!("{} lacks at least {} of the WAL that Patroni last recorded", self.candidate, bytes(lag)),
        };
        let is_sync = matches!(member.role.as_deref(), Some("sync_standby"));
        Some(if is_sync { format!("{behind}; it was the synchronous standby") } else { behind })
    }

    fn promotion(&self, loss: DataLoss) -> Promotion {
        let (from, to) = (self.failed_primary.pod.as_str(), &self.request.candidate.pod.name);
        let summary = describe_data_loss(from, to, &loss);
        let mut notes = vec![
            "Patroni updates its Services and pod labels itself".to_owned(),
            format!(
                "the leader lock keeps {from} from returning as a second leader: Patroni rewinds it (use_pg_rewind); if it \
                 cannot, re-clone it with `patronictl reinit`"
            ),
        ];
        if self.is_paused() {
            notes.push(format!(
                "Patroni remains paused: until `patronictl resume`, it neither restarts {from} nor fails over from {to}"
            ));
        }
        Promotion {
            summary,
            notes,
            before: vec![steps::test_api_access(&self.request.candidate)],
            promote: vec![steps::request_failover(self)],
            after: vec![steps::wait_for_remaining_replicas(self)],
            redirect: Redirect::ByFailoverManager,
            loss: Some(loss),
            ..Promotion::default()
        }
    }

    /// Lists the members that must stream from the new leader: also the old one, if Patroni can restart it.
    pub(super) fn future_replicas(&self) -> Vec<&str> {
        let siblings = self.request.siblings.iter().map(|member: &MemberServer| member.pod.name.as_str());
        siblings.chain(self.rejoins().then_some(self.failed_primary.pod.as_str())).collect()
    }

    pub(super) fn rejoins(&self) -> bool {
        self.failed_primary.node_ready && !self.is_paused()
    }
}
