//! Switchover between a master and a replica, without data loss.
//!
//! ```text
//! before   check that the old master can connect to the candidate, and that both can save their configuration
//! promote  `FAILOVER`: the master pauses writes until the candidate has caught up, and both change their roles
//! after    make all others replicate from the candidate by its stable DNS name, and save that
//! ```
//!
//! With Sentinel, the sentinels promote the replica while the master refuses writes. In a Redis Cluster, a replica replaces the master of
//! its own slots with one command. A master that does not respond needs a failover (`failover`).

mod check;
mod cluster_failover;
mod cluster_failover_force;
mod eligibility;
mod failover;
mod failover_command;
mod repair;
mod sentinel_failover;
mod sentinel_switchover;

#[cfg(test)]
mod tests;

use super::server::Server;
use super::topology::{ProbedPod, is_cluster};
use crate::engine::promotion::MemberAnswers;
use crate::engine::{MemberServer, OldPrimary, ProbeAnswers, Promotion, PromotionRequest};
use crate::model::{ContainerName, Known, Objection, PodName, Rule, Workload};
use crate::plan::Check;
pub(super) use check::judge;
pub(super) use repair::repair;
pub(super) use sentinel_switchover::FENCE_REPLICAS;

/// The members of a switchover, with their servers.
struct Switchover<'a> {
    request: &'a PromotionRequest<'a>,
    probed_pods: Vec<ProbedPod<'a>>,
    from: &'a MemberServer,
    primary: Server,
    candidate: Server,
    siblings: Vec<(&'a MemberServer, Server)>,
}

/// Returns the objections and steps for promoting a replica.
pub(super) fn promotion(answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    if let Some(objection) = check_no_other_sentinels(answers) {
        return Promotion { objections: vec![objection], ..Promotion::default() };
    }
    let mut promotion = if let OldPrimary::Failed(failed) = &request.old_primary {
        failover::promotion(answers, request, failed)
    } else {
        match Switchover::new(answers, request) {
            Ok(switchover) => switchover.promotion(),
            Err(objection) => Promotion { objections: vec![objection], ..Promotion::default() },
        }
    };
    promotion.objections.extend(eligibility::check_durability(&request.candidate.pod.name, &probed_pods));
    promotion
}

/// Sentinels in other pods are seen only by their connections.
pub(super) fn check_no_other_sentinels(answers: &ProbeAnswers<'_>) -> Option<Objection> {
    if has_failover_manager(answers) {
        return None;
    }
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let rule = "they would choose another master, and writes would be lost";
    probed_pods.iter().find_map(|probed| match &probed.server()?.sentinels {
        Known::Value(0) => None,
        Known::Value(_) => {
            let measured = format!("sentinels outside the pods of this database monitor {}", probed.name());
            let objection = Rule::OtherManager.permanent(measured).limit(rule);
            Some(objection.hint("run `SENTINEL FAILOVER` on one of them; it can lose the last writes"))
        }
        Known::Unknown(why) => {
            let measured = format!("it is unknown whether sentinels monitor {} ({why})", probed.name());
            Some(Rule::OtherManager.unknown(measured).limit(rule))
        }
    })
}

/// Whether Sentinel or Redis Cluster demotes a master that returns after a failover.
pub(super) fn has_failover_manager(answers: &ProbeAnswers<'_>) -> bool {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    is_cluster(&probed_pods) || probed_pods.iter().any(|probed| probed.sentinel.is_some())
}

/// Returns why a server may start with another role: only a configuration file on a PVC keeps it.
pub(super) fn unsaved_role(
    answers: &ProbeAnswers<'_>,
    workload: &Workload,
    pod: &PodName,
    container: &ContainerName,
) -> Option<String> {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let server = probed_pods.iter().find(|probed| probed.name() == pod.as_str())?.server()?;
    if !server.file.as_ref().is_some_and(|file| eligibility::is_on_pvc(workload, container, file)) {
        return Some("it has no configuration file on a PVC".to_owned());
    }
    workload.role_variable().map(|name| format!("the pods start with fixed roles (environment variable {name})"))
}

/// Finds a replica whose role is only in memory, although its configuration file survives a restart.
pub(super) fn saved_as_master(
    answers: &ProbeAnswers<'_>,
    workload: &Workload,
    pod: &PodName,
    container: &ContainerName,
) -> Option<String> {
    let server = Server::read(answers.outputs, answers.pods.iter().find(|one| one.name() == *pod)?).ok()?;
    let names_no_master = !server.in_cluster && server.replicaof_lines.value() == Some(&0);
    (names_no_master && eligibility::is_on_pvc(workload, container, server.file.as_ref()?))
        .then(|| "its configuration file has no replicaof; add that line".to_owned())
}

/// Builds the checks that a member is the only master, and that no sentinel is replacing it.
pub(super) fn stays_primary(member: &MemberServer) -> Vec<Check> {
    vec![check::is_master(member), check::sentinels_report_master(member)]
}

/// Returns the hint for a Redis Cluster with several unresponsive nodes.
pub(super) fn quorum_loss_hint(answers: &ProbeAnswers<'_>) -> Option<&'static str> {
    is_cluster(&ProbedPod::all(answers.pods, answers.outputs)).then_some(cluster_failover_force::TAKEOVER_HINT)
}

/// Returns the master of a replica's shard in a Redis Cluster.
pub(super) fn shard_primary_of(answers: &ProbeAnswers<'_>, candidate: &PodName) -> Option<PodName> {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let own = probed_pods.iter().find(|probed| probed.name() == candidate.0)?.node()?;
    let master = own.master.as_deref()?;
    let is_master = |probed: &&ProbedPod<'_>| probed.node().is_some_and(|node| node.id == master);
    probed_pods.iter().find(is_master).map(|probed| probed.pod.name())
}

impl<'a> Switchover<'a> {
    fn new(answers: &ProbeAnswers<'a>, request: &'a PromotionRequest<'a>) -> Result<Self, Objection> {
        let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
        let read = |member: &MemberServer| {
            let found = probed_pods.iter().find(|one| one.name() == member.pod.name);
            let server = found.map_or(Err("no pod"), |one| one.server.as_ref().map_err(String::as_str));
            server.cloned().map_err(str::to_owned)
        };
        let MemberAnswers { from, primary, candidate, siblings } = request.read_all(read)?;
        Ok(Self { request, probed_pods, from, primary, candidate, siblings })
    }

    fn promotion(&self) -> Promotion {
        if is_cluster(&self.probed_pods) {
            return cluster_failover::promotion(self);
        }
        if self.probed_pods.iter().any(|probed| probed.sentinel.is_some()) {
            return sentinel_switchover::promotion(self);
        }
        failover_command::promotion(self)
    }

    /// Returns the probed pod of a member.
    fn probed_pod(&self, member: &MemberServer) -> Option<&ProbedPod<'a>> {
        self.probed_pods.iter().find(|probed| probed.name() == member.pod.name)
    }
}
