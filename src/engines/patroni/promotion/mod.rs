//! A switchover by Patroni, requested through its REST API.
//!
//! ```text
//! before   an empty request tests whether Patroni accepts requests from inside the leader's container
//! promote  the switchover is requested once; the leader in the DCS afterwards decides whether it succeeded
//! after    all other members stream from the new leader
//! ```
//!
//! Patroni shuts down PostgreSQL on the leader, and releases the leader key. None of that is done here, and Patroni cannot
//! cancel it.
//!
//! `failover` is for a leader that does not respond and that Patroni does not replace automatically.

mod check;
mod eligibility;
mod failover;
mod steps;

#[cfg(test)]
mod tests;

use super::rest::{ApiState, ClusterMember, ClusterView};
use crate::engine::{MemberServer, OldPrimary, ProbeAnswers, Promotion, PromotionRequest, Redirect};
use crate::engines::postgres;
use crate::model::{Objection, Rule, Topology};
pub(super) use check::judge;

/// The members of a switchover, with their names in Patroni.
struct Switchover<'a> {
    request: &'a PromotionRequest<'a>,
    topology: &'a Topology,
    from: &'a MemberServer,
    cluster: ClusterView,
    /// The state of each member: the leader, the candidate, then the others.
    api_states: Vec<(&'a MemberServer, ApiState)>,
    leader: String,
    candidate: String,
}

/// Plans the promotion of a standby.
pub(super) fn promotion(answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
    if let OldPrimary::Failed(failed) = &request.old_primary {
        return failover::promotion(answers, request, failed);
    }
    match Switchover::new(answers, request) {
        Ok(switchover) => {
            let mut objections = eligibility::objections(&switchover);
            objections.extend(postgres::check_unlogged_tables(answers));
            Promotion::unless_refused(objections, || switchover.promotion())
        }
        Err(objection) => Promotion { objections: vec![objection], ..Promotion::default() },
    }
}

/// Reads the REST API output of a member.
fn read_api_state(answers: &ProbeAnswers<'_>, member: &MemberServer) -> Result<ApiState, Objection> {
    let pod = answers.pods.iter().find(|pod| pod.meta.name == member.pod.name);
    let api_state = pod.map_or_else(|| Err("pod not found".to_owned()), |pod| ApiState::read(answers.outputs, pod));
    api_state.map_err(|why| {
        let measured = format!("Patroni on {} does not respond: {why}", member.pod.name);
        Rule::Unresponsive.unknown(measured)
    })
}

impl<'a> Switchover<'a> {
    fn new(answers: &ProbeAnswers<'a>, request: &'a PromotionRequest<'a>) -> Result<Self, Objection> {
        let from = request.healthy_primary()?;
        let read = |member: &'a MemberServer| Ok((member, read_api_state(answers, member)?));
        let members = [from, &request.candidate].into_iter().chain(&request.siblings);
        let api_states = members.map(read).collect::<Result<Vec<_>, Objection>>()?;
        let cluster = api_states.first().and_then(|(_, api_state)| api_state.cluster.clone()).ok_or_else(|| {
            let measured = format!("Patroni on {} lists no members: its DCS does not respond", from.pod.name);
            Rule::NotRead.unknown(measured).limit("the DCS must respond: it stores the leader")
        })?;
        let name = |at: usize| {
            let (member, api_state) = api_states.get(at)?;
            Some(api_state.name().unwrap_or(&member.pod.name).to_owned())
        };
        let (leader, candidate) = (name(0).unwrap_or_default(), name(1).unwrap_or_default());
        Ok(Self { request, topology: answers.topology, from, cluster, api_states, leader, candidate })
    }

    /// Finds a member in Patroni's list.
    fn find_member(&self, name: &str) -> Option<&ClusterMember> {
        self.cluster.members.iter().find(|listed| listed.name == name)
    }

    fn promotion(&self) -> Promotion {
        let (from, to) = (&self.from.pod.name, &self.request.candidate.pod.name);
        Promotion {
            summary: format!(
                "no data loss unless {to} loses its connection meanwhile; writes pause for a few seconds: Patroni shuts down \
                 PostgreSQL on {from}, and promotes {to}"
            ),
            notes: vec!["Patroni updates its Services and pod labels itself".to_owned()],
            before: vec![steps::test_api_access(self.from)],
            promote: vec![steps::request_switchover(self)],
            after: vec![steps::wait_for_replicas(self)],
            redirect: Redirect::ByFailoverManager,
            ..Promotion::default()
        }
    }
}
