//! Removal of a replica: nothing may replicate from it, writes must not require it, and the
//! sentinels must forget it.

use serde::{Deserialize, Serialize};

use super::former_pods::{Former, forget};
use super::objections::min_replicas_violation;
use super::objections::only_master;
use super::promotion::is_on_pvc;
use super::sentinel::{Address, MonitoredMaster};
use super::topology::{ProbedPod, ProbedPods, is_cluster, read_pods};
use super::{cluster_removal, sentinel_set};
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::check_no_followers;
use crate::engine_api::shortage::SAFE_SIZE;
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Member, Objection, PodName, Role, Rule, Topology, Verdict, is_at};
use crate::phrase::count;
use crate::plan::Check;

/// Returns the objections against removing a member, and the steps for it.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if sentinel_set::is_one(request.workload) {
        return sentinel_set::removal(&probed_pods, request);
    }
    if is_cluster(&probed_pods) {
        return cluster_removal::removal(answers, request, &probed_pods);
    }
    let removed = probed_pods.named(request.name.as_str());
    // More members than this one may be removed in the same run.
    let (remaining, removed_pods): (Vec<_>, Vec<_>) = probed_pods
        .iter()
        .partition(|probed| request.remains(probed.pod));
    let mut objections = Vec::from_iter(check_no_cascade(answers, &request.name));
    objections.extend(check_min_replicas(&probed_pods, &removed_pods));
    for probed in &remaining {
        match &probed.details.sentinel {
            None => {}
            Some(Err(why)) => objections.push(
                Rule::Manager
                    .unknown(format!(
                        "the sentinel of {} does not respond ({why})",
                        probed.name()
                    ))
                    .requirement("every remaining sentinel must forget the member"),
            ),
            Some(Ok(all)) => {
                for monitored in all {
                    objections.extend(check_sentinel_quorum(monitored, probed, &removed_pods));
                }
            }
        }
    }
    // Several sentinels usually cause the same objection.
    objections.dedup_by(|one, other| one.reason == other.reason);
    // The highest ordinal goes first.
    let order = |name: &str| (name.len(), name.to_owned());
    let names = removed_pods.iter().map(|probed| probed.name());
    let gone: Vec<_> = names
        .filter(|name| order(name) >= order(request.name.as_str()))
        .collect();
    let rejoin_check = answers
        .topology
        .member(&request.name)
        .and_then(rejoin_check);
    Removal {
        objections,
        removed_when: removed.and_then(disconnected_check).into_iter().collect(),
        rejoined_when: rejoin_check.into_iter().collect(),
        rejoin_risk: removed.and_then(|removed| rejoin_risk(answers, request, removed)),
        after: forget(&probed_pods, Former::Removed(&gone)),
        ..Removal::default()
    }
}

/// A replica that got its master by a command starts without one, unless its volume has the name.
fn rejoin_risk(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    removed: &ProbedPod<'_>,
) -> Option<String> {
    let server = removed.server.as_ref().ok()?;
    if request.remaining.is_empty() || !answers.topology.has_manual_roles() {
        return None;
    }
    let container = request.container.as_ref()?;
    let file = server.file.as_deref();
    let may_start_as_master = if file.is_some_and(|it| is_on_pvc(request.workload, container, it)) {
        server.was_attached && server.replicaof_lines.value() == Some(&0)
    } else {
        server.was_attached && !request.workload.keeps_role()
    };
    may_start_as_master.then(|| {
        format!(
            "{} got its master by REPLICAOF, and may start as a second one",
            request.name
        )
    })
}

/// A member that replicates now must do so again after its removal is undone. Its pod is ready
/// before that.
fn rejoin_check(member: &Member) -> Option<Check> {
    (member.receiving == Some(Known::Value(true))).then(|| replicating_check(&member.pod))
}

/// Builds the check that a member has finished its sync and is connected to its master.
pub(super) fn replicating_check(pod: &PodName) -> Check {
    RemovalCheck::Replicating.of(pod.as_str(), format!("{pod} replicates from its master"))
}

/// Replicas of the removed replica would stop replicating.
pub(super) fn check_no_cascade(answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<Objection> {
    check_no_followers(
        answers,
        pod,
        "make them replicate from the master first (`REPLICAOF`)",
    )
}

/// The master must not refuse writes because of missing replicas.
fn check_min_replicas(
    probed_pods: &ProbedPods<'_>,
    removed_pods: &[&ProbedPod<'_>],
) -> Option<Objection> {
    let master = only_master(probed_pods)?;
    let rule = "the master must keep enough replicas to accept writes";
    Some(match min_replicas_violation(master, removed_pods)? {
        Known::Value(why) => Rule::MinReplicas
            .permanent(why)
            .requirement(rule)
            .fix("lower min-replicas-to-write first, or keep more replicas"),
        Known::Unknown(why) => Rule::MinReplicas.unknown(why).requirement(rule),
    })
}

/// Returns the objections if the remaining sentinels could not run a failover, or if one is
/// running.
pub(super) fn check_sentinel_quorum(
    monitored: &MonitoredMaster,
    probed: &ProbedPod<'_>,
    removed_pods: &[&ProbedPod<'_>],
) -> Vec<Objection> {
    let mut found = Vec::new();
    if monitored.failover_in_progress {
        let reason = format!(
            "the sentinel of {} is running a failover of {}",
            probed.name(),
            monitored.name
        );
        found.push(
            Rule::Manager
                .transient(reason)
                .requirement("no member can be removed during a failover"),
        );
    }
    let known = monitored.others.len() + 1;
    // Behind a proxy, sentinels list each other under other addresses.
    let is_counted = |one: &&&ProbedPod<'_>| {
        one.details
            .sentinel
            .as_ref()
            .is_some_and(|own| own.is_ok() || monitored.lists_sentinel(one))
    };
    let removed_count = removed_pods.iter().filter(is_counted).count();
    // Sentinels never forget one that is gone.
    let is_dead =
        |other: &&Address| !other.is_up && !removed_pods.iter().any(|one| one.is_host(&other.host));
    let left =
        known.saturating_sub(removed_count + monitored.others.iter().filter(is_dead).count());
    if removed_count > 0 && (left < monitored.quorum as usize || !is_majority(left, known)) {
        let reason = format!("{} of {known} would remain", count(left, "sentinel"));
        let rule = format!(
            "a failover needs a majority of the sentinels, and the quorum of {}",
            monitored.quorum
        );
        let hint = format!(
            "lower the quorum (`{}`), or keep more sentinels",
            crate::phrase::command("SENTINEL SET {} quorum N", &[&monitored.name])
        );
        found.push(
            Rule::Tolerance
                .permanent(reason)
                .requirement(rule)
                .fix(hint),
        );
    } else if removed_count > 0 && left < SAFE_SIZE {
        let reason = format!("{} of {known} would remain", count(left, "sentinel"));
        let rule = format!(
            "with fewer than {SAFE_SIZE} sentinels, there is no failover when the pod of the \
             master fails"
        );
        found.push(Rule::Tolerance.permanent(reason).requirement(rule));
    }
    found
}

/// Builds the check that no server lists the member as its replica.
fn disconnected_check(removed: &ProbedPod<'_>) -> Option<Check> {
    let (name, ip) = (removed.name(), removed.pod.ip.clone()?);
    Some(
        RemovalCheck::Disconnected { ip }
            .of(name, format!("no server lists {name} as its replica")),
    )
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum RemovalCheck {
    Replicating,
    Disconnected { ip: String },
}

impl Condition for RemovalCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = &read_pods(answers.pods, answers.outputs);
        match self {
            Self::Replicating => judge_replicating(pod, answers.topology),
            Self::Disconnected { ip } => is_disconnected(pod, ip, all),
        }
    }
}

fn judge_replicating(pod: &str, topology: &Topology) -> Verdict {
    let member = topology
        .members
        .iter()
        .find(|member| member.pod.as_str() == pod);
    match member.map(|member| (&member.role, &member.receiving)) {
        None => Verdict::unknown(format!("pod {pod} not found")),
        Some((Known::Unknown(why), _)) => {
            Verdict::unknown(format!("the role of {pod} is unknown ({why})"))
        }
        // Some templates start ordinal 0 as a master, which the sentinels then attach.
        Some((Known::Value(Role::Primary), _))
            if topology.has_failover_manager() && topology.primaries().count() > 1 =>
        {
            Verdict::not_yet(format!("the sentinels have not made {pod} a replica yet"))
        }
        Some((Known::Value(Role::Primary), _)) => Verdict::broken(format!("{pod} is a master now")),
        Some((Known::Value(_), Some(Known::Value(true)))) => Verdict::Passes,
        Some((Known::Value(_), _)) => {
            Verdict::not_yet(format!("{pod} does not replicate from its master yet"))
        }
    }
}

fn is_disconnected(name: &str, ip: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let others = probed_pods.except(name);
    others.fold(Verdict::Passes, |sum, probed| {
        sum.and(match &probed.server {
            Err(why) => Verdict::unknown(format!(
                "the replicas of {} are unknown ({why})",
                probed.name()
            )),
            Ok(server) => {
                let is_member =
                    |host: &str| is_at(&probed.pod.meta.namespace, name, Some(ip), host);
                match server
                    .followers
                    .iter()
                    .find(|follower| is_member(&follower.host))
                {
                    Some(_) => Verdict::not_yet(format!(
                        "{} still lists {name} as its replica",
                        probed.name()
                    )),
                    None => Verdict::Passes,
                }
            }
        })
    })
}
