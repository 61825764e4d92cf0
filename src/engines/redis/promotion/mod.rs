//! Switchover between a master and a replica, without data loss.
//!
//! ```text
//! before   check that the old master can connect to the candidate, and that both can save their
//!          configuration
//! promote  `FAILOVER`: the master pauses writes until the candidate has caught up, and both change
//!          their roles
//! after    make all others replicate from the candidate by its stable DNS name, and save that
//! ```
//!
//! With Sentinel, the sentinels promote the replica while the master refuses writes. In a Redis
//! Cluster, a replica replaces the master of its own slots with one command. A master that does not
//! respond needs a failover (`failover`).

mod check;
mod cluster_failover;
mod cluster_failover_force;
mod eligibility;
mod exchange;
mod failover;
mod failover_command;
mod preconditions;
mod repair;
mod sentinel_failover;
mod sentinel_switchover;

#[cfg(test)]
mod tests;

use super::cluster::ClusterView;
use super::former_pods::{Former, forget, forget_demoted};
use super::server::Server;
use super::topology::{Details, ProbedPods, has_sentinels, is_cluster, is_managed, read_pods};
use crate::engine_api::replication::{self, Replication};
use crate::engine_api::{
    FailoverDetails, FailoverManager, MemberServer, ProbeAnswers, Promotion, PromotionMethods,
    SwitchoverDetails,
};
use crate::model::{Applies, ContainerName, Known, Objection, PodName, Rule, Workload};
pub(super) use check::{PromotionCheck, is_replica, pod_replicates_from};
pub(super) use eligibility::is_on_pvc;
pub(super) use failover::HELPER_POD_TIMEOUT;
pub(super) use failover_command::REPLICATION_TIMEOUT;
pub(super) use repair::repair;
pub(super) use sentinel_switchover::FENCE_REPLICAS;

pub(super) fn required_replicas(answers: &ProbeAnswers<'_>, member: &PodName) -> Option<u32> {
    let probed_pods = Server::read_pods(answers);
    let server = probed_pods.answer_of(member.as_str()).ok()?;
    server.min_replicas.value().copied()
}

type Switchover<'a> = replication::Switchover<'a, Server>;
type Failover<'a> = replication::Failover<'a, Server>;

impl Replication for Server {
    type Details = Details;

    fn read_pods<'a>(answers: &ProbeAnswers<'a>) -> ProbedPods<'a> {
        read_pods(answers.pods, answers.outputs)
    }
}

/// The methods by which a replica replaces the master.
pub(super) const METHODS: PromotionMethods = PromotionMethods {
    switchover: Some(|answers, request, from| {
        let promotion = replication::with_primary(answers, request, from, switchover);
        let carried = carried_settings(answers, from, &request.candidate);
        check_new_master(promotion, answers, &request.candidate, &carried)
    }),
    failover: Some(|answers, request, failed| {
        let promotion = replication::without_primary(answers, request, failed, failover);
        check_new_master(promotion, answers, &request.candidate, &[])
    }),
    exchange: Some(|answers, request, from| {
        replication::with_primary(answers, request, from, exchange::switchover)
    }),
    failover_by_exchange: Some(|answers, request, failed| {
        replication::without_primary(answers, request, failed, exchange::failover)
    }),
    ..PromotionMethods::NONE
};

fn switchover(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let mut promotion = if is_cluster(switchover.probed_pods) {
        cluster_failover::promotion(switchover)
    } else if has_sentinels(switchover.probed_pods) {
        let mut promotion =
            awaiting_replicas(sentinel_switchover::promotion(switchover), switchover, 0);
        // Writes never wait for this reset.
        if !promotion.promote.is_empty() {
            let reset = forget_demoted(switchover.probed_pods, &switchover.from.pod.name);
            promotion.after.extend(reset);
        }
        promotion
    } else {
        // `FAILOVER` itself attaches the old master.
        awaiting_replicas(failover_command::promotion(switchover), switchover, 1)
    };
    promotion.notes.extend(super::consumers::note(
        switchover.primary,
        switchover.probed_pods,
        "are not pointed to the new master",
    ));
    promotion
}

/// Extends the pause if the new master refuses writes with the replicas that are `attached` by its
/// promotion.
fn awaiting_replicas(
    mut promotion: Promotion<SwitchoverDetails>,
    switchover: &Switchover<'_>,
    attached: u32,
) -> Promotion<SwitchoverDetails> {
    // The candidate may get the value of the master first.
    let of_master = switchover.primary.min_replicas.value();
    let required = switchover.candidate.min_replicas.value().max(of_master);
    if required.is_some_and(|required| *required > attached) {
        promotion.details.steps_until_commits = promotion.after.len();
    }
    promotion
}

fn failover(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    if is_cluster(failover.probed_pods) {
        cluster_failover_force::promotion(failover)
    } else if has_sentinels(failover.probed_pods) {
        sentinel_failover::promotion(failover)
    } else {
        failover::promotion(failover)
    }
}

/// Adds the objections against another member becoming the master, by whatever command.
fn check_new_master<D: Default>(
    mut promotion: Promotion<D>,
    answers: &ProbeAnswers<'_>,
    candidate: &MemberServer,
    carried: &[String],
) -> Promotion<D> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if let Some(objection) = check_no_other_sentinels(&probed_pods) {
        return Promotion::refused(vec![objection]);
    }
    promotion.objections.extend(eligibility::check_durability(
        &candidate.pod.name,
        &probed_pods,
        carried,
    ));
    promotion
}

/// The settings that the candidate gets from the master before a switchover.
fn carried_settings(
    answers: &ProbeAnswers<'_>,
    from: &MemberServer,
    to: &MemberServer,
) -> Vec<String> {
    let mut names = Vec::new();
    if let Some(wanted) = answers.topology.configuration_of(&from.name())
        && let Some(present) = answers.topology.configuration_of(&to.name())
    {
        for difference in wanted.differences(present) {
            if difference.applies == Applies::Now {
                names.push(difference.key.to_string());
            }
        }
    }
    names
}

/// Sentinel, or the nodes of a Redis Cluster.
pub(super) const MANAGER: FailoverManager = FailoverManager {
    is_active: |answers| is_managed(&read_pods(answers.pods, answers.outputs)),
    overrules_operator: |_| false,
    check_no_other: |answers| check_no_other_sentinels(&read_pods(answers.pods, answers.outputs)),
    stays_primary: |member| {
        vec![
            check::is_master(member),
            check::sentinels_report_master(member),
        ]
    },
    accepts_repair: |answers| !is_cluster(&read_pods(answers.pods, answers.outputs)),
    forget_former_pods: |answers| forget(&read_pods(answers.pods, answers.outputs), Former::Listed),
    quorum_loss_hint: |answers| {
        is_cluster(&read_pods(answers.pods, answers.outputs))
            .then_some(cluster_failover_force::TAKEOVER_HINT)
    },
};

/// Refuses if sentinels in other pods monitor the servers and cannot be queried. They are detected
/// by their connections.
fn check_no_other_sentinels(probed_pods: &ProbedPods<'_>) -> Option<Objection> {
    if is_managed(probed_pods) {
        return None;
    }

    let rule = "they would choose another master, and writes would be lost";
    probed_pods
        .iter()
        .find_map(|probed| match &probed.server()?.sentinels {
            Known::Value(0) => None,
            Known::Value(_) => {
                let reason = format!(
                    "sentinels monitor {}, and do not respond to its pod",
                    probed.name()
                );
                let objection = Rule::OtherManager.permanent(reason).requirement(rule);
                Some(
                    objection
                        .fix("run `SENTINEL FAILOVER` on one of them; it can lose the last writes"),
                )
            }
            Known::Unknown(why) => {
                let reason = format!(
                    "it is unknown whether sentinels monitor {} ({why})",
                    probed.name()
                );
                Some(Rule::OtherManager.unknown(reason).requirement(rule))
            }
        })
}

/// Returns why a server may start with another role: only a configuration file on a PVC keeps it.
pub(super) fn unsaved_role(
    answers: &ProbeAnswers<'_>,
    workload: &Workload,
    pod: &PodName,
    container: &ContainerName,
) -> Option<String> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let server = probed_pods.named(pod.as_str())?.server()?;
    if !server
        .file
        .as_ref()
        .is_some_and(|file| is_on_pvc(workload, container, file))
    {
        return Some("it has no configuration file on a PVC".to_owned());
    }
    workload
        .role_variable()
        .map(|name| format!("the pods start with fixed roles (environment variable {name})"))
}

/// Without a configuration file on its volume, every new pod has the role that the template gives
/// it.
pub(super) fn why_master_stays(
    answers: &ProbeAnswers<'_>,
    workload: &Workload,
    _: &PodName,
) -> Option<Objection> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let members = probed_pods.responding().filter_map(|(probed, server)| {
        Some((
            MemberServer::in_container(
                probed.pod,
                super::ENGINE.recognition.container(probed.pod)?,
            ),
            server,
        ))
    });
    let members: Vec<_> = members.collect();
    eligibility::check_role_saved(
        workload,
        members.iter().map(|(member, server)| (member, *server)),
    )
}

/// Finds a replica whose role is only in memory, although its configuration file survives a
/// restart.
pub(super) fn saved_as_master(
    answers: &ProbeAnswers<'_>,
    workload: &Workload,
    pod: &PodName,
    container: &ContainerName,
) -> Option<String> {
    let server = Server::read(
        answers.outputs,
        answers.pods.iter().find(|member| member.name() == *pod)?,
    )
    .ok()?;
    let names_no_master = !server.in_cluster && server.replicaof_lines.value() == Some(&0);
    if !names_no_master || !is_on_pvc(workload, container, server.file.as_ref()?) {
        return None;
    }
    Some("its configuration file has no replicaof; add that line".to_owned())
}

/// Returns the master of a replica's shard in a Redis Cluster. Every node lists all shards, so
/// neither of the two needs to respond.
pub(super) fn shard_primary_of(answers: &ProbeAnswers<'_>, candidate: &PodName) -> Option<PodName> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let probed = probed_pods
        .iter()
        .find(|probed| probed.name() == candidate.0)?;
    let master_id = view.node_of(probed)?.node.master.as_deref()?;
    let master = view.probed_pod(view.nodes.get(master_id)?)?;
    Some(master.pod.name())
}
