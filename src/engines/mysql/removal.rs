//! Removal of a member: nothing may replicate from it, and the remaining members must keep quorum
//! and notice the removal.
//!
//! A server that is stopped cleanly leaves its group or cluster by itself, so there are no steps
//! before its pod is deleted. The source of a removed replica may list it for a long time. The plan
//! does not wait for that: the source retains no binary log for it, and accepts it again if it
//! returns.

use serde::{Deserialize, Serialize};

use super::channel::Channel;
use super::probed_pod::{ProbedPod, ProbedPods};
use super::server::Server;
use super::{findings, galera, group, read_pods};
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::{check_no_followers, for_good};
use crate::engine_api::shortage::quorum_at_risk;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, ObjectionKind, Role, Rule, Verdict, Workload};
use crate::phrase::text;

/// Returns the objections against removing a member, and the checks after its removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return Removal::default();
    };
    if request.remaining.is_empty()
        && probed_pods
            .servers()
            .any(|server| server.is_galera() || server.is_group_member())
    {
        let rule = "a cluster that is stopped completely must be bootstrapped manually";
        let objection = Rule::CopyKept
            .permanent("no member would remain")
            .requirement(rule);
        Removal::refused(vec![objection])
    } else if probed_pods.servers().any(Server::is_galera) {
        galera_removal(&probed_pods, probed, request)
    } else if probed_pods.servers().any(Server::is_group_member) {
        let mut removal = group_removal(&probed_pods, probed, request);
        // A member of the group may be ahead of the primary only because it was probed later.
        if probed
            .server
            .as_ref()
            .is_ok_and(|server| group::role(server) == Role::Detached)
        {
            removal.objections.extend(check_no_errant_transactions(
                request.workload,
                answers,
                &probed_pods,
                probed,
            ));
        }
        removal
    } else {
        replica_removal(request.workload, answers, &probed_pods, probed)
    }
}

/// Removing a replica would stop its own replicas and discard its errant transactions.
fn replica_removal(
    set: &Workload,
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    probed: &ProbedPod<'_>,
) -> Removal {
    let hint = "make them replicate from the primary first (`CHANGE REPLICATION SOURCE TO`, \
                `CHANGE MASTER TO`)";
    let objections = check_no_followers(answers, &probed.pod.name(), hint)
        .into_iter()
        .chain(check_no_errant_transactions(
            set,
            answers,
            probed_pods,
            probed,
        ))
        .collect();
    Removal::refused(objections)
}

fn check_no_errant_transactions(
    set: &Workload,
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    probed: &ProbedPod<'_>,
) -> Option<Objection> {
    let server = probed.server()?;
    // Several primaries are an objection of their own. In a multi-primary group, every member has
    // the transactions of the group.
    let is_writable = |one: &&ProbedPod<'_>| {
        let role = answers
            .topology
            .member(&one.pod.name())
            .and_then(|member| member.role.value());
        one.name() != probed.name()
            && matches!(role, Some(Role::Primary | Role::Peer | Role::StandbyLeader))
    };
    let primary = probed_pods
        .iter()
        .filter(is_writable)
        .find_map(|one| one.server())?;
    let rule = "a member with the only copy of data cannot be removed";
    let member = answers.topology.member(&probed.pod.name())?;
    let is_receiving = member.receiving == Some(Known::Value(true));
    let gtids = match server.difference(primary) {
        // A replica can be ahead because it was probed later, also with the transactions of the
        // source of a standby leader.
        Some(extra) if is_receiving && primary.channels.iter().any(Channel::is_receiving) => {
            let own = || extra.difference(&extra.clone().without_origin(server.uuid(), server.id));
            server.own_missing_from(primary).or_else(own)
        }
        Some(_) if is_receiving => findings::errant_transactions(primary, server),
        Some(gtids) => Some(gtids),
        None if is_receiving && !server.is_writable => None,
        None => {
            let state = if is_receiving {
                "accepts writes"
            } else {
                "does not replicate"
            };
            let reason = format!(
                "{} {state}, and its transactions cannot be compared",
                probed.name()
            );
            return Some(Rule::Diverged.unknown(reason).requirement(rule));
        }
    };
    let gtids = gtids.filter(|gtids| !gtids.is_empty())?;
    Some(
        Rule::History
            .permanent(format!(
                "{} has errant transactions that the primary does not have: {gtids}",
                probed.name()
            ))
            .requirement(rule)
            .fix(text!("{} shows the cures", set.command("status", "")))
            .under(Rule::Diverged),
    )
}

/// Asynchronous replicas of a cluster do not vote.
fn remaining_voters(
    probed_pods: &ProbedPods<'_>,
    request: &RemovalRequest<'_>,
    votes: fn(&Server) -> bool,
) -> usize {
    probed_pods
        .iter()
        .filter(|one| {
            one.pod.name() != request.name
                && request.remains(one.pod)
                && one.server.as_ref().map_or(true, votes)
        })
        .count()
}

fn group_removal(
    probed_pods: &ProbedPods<'_>,
    probed: &ProbedPod<'_>,
    request: &RemovalRequest<'_>,
) -> Removal {
    let mut objections: Vec<_> = group::objections(probed_pods, probed)
        .into_iter()
        .map(to_objection)
        .collect();
    objections.extend(quorum_at_risk(
        remaining_voters(probed_pods, request, |server| {
            server.is_group_member() && group::role(server) != Role::Detached
        }),
        "member",
    ));
    let uuid = probed.server().and_then(Server::uuid);
    let description = format!(
        "the remaining members no longer list {} in their group",
        probed.name()
    );
    let left = uuid.map(|uuid| {
        RemovalCheck::LeftGroup {
            member: uuid.to_owned(),
        }
        .of(probed.name(), description)
    });
    Removal {
        objections,
        removed_when: left.into_iter().collect(),
        ..Removal::default()
    }
}

fn galera_removal(
    probed_pods: &ProbedPods<'_>,
    probed: &ProbedPod<'_>,
    request: &RemovalRequest<'_>,
) -> Removal {
    let mut objections: Vec<_> = galera::objections(probed_pods, probed)
        .into_iter()
        .map(to_objection)
        .collect();
    objections.extend(quorum_at_risk(
        remaining_voters(probed_pods, request, Server::is_galera),
        "member",
    ));
    let serving: Vec<_> = probed_pods
        .servers()
        .filter(|server| galera::is_serving(server))
        .collect();
    // An arbitrator (garbd) counts as a member and has no pod.
    let others = serving
        .first()
        .and_then(|server| galera::size(server))
        .unwrap_or_default()
        .saturating_sub(serving.len());
    let size = (request.remaining.len() + others).to_string();
    let description = format!("the remaining members are in sync in a cluster of {size}");
    let smaller = RemovalCheck::GaleraSize { size }.of(probed.name(), description);
    let removed_when = if request.remaining.is_empty() {
        Vec::new()
    } else {
        vec![smaller]
    };
    Removal {
        objections,
        removed_when,
        ..Removal::default()
    }
}

/// Unhealthy members may recover, so their objections are transient; being the last copy is
/// permanent.
fn to_objection(objection: Objection) -> Objection {
    let is_last = objection.rule == Rule::LastCopy && !objection.is_unknown();
    let kind = if is_last {
        ObjectionKind::Permanent
    } else {
        objection.kind
    };
    Objection {
        kind,
        ..for_good(objection)
    }
    .requirement("the remaining members must be healthy and have quorum")
}

/// The checks that a member has been removed. They are judged by the answers of the remaining ones.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum RemovalCheck {
    /// `member` is its UUID.
    LeftGroup {
        member: String,
    },
    GaleraSize {
        size: String,
    },
}

impl Condition for RemovalCheck {
    fn judge(&self, _: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        judge_all(&answers.parse(Server::read), |server| match self {
            Self::LeftGroup { member } => server
                .group
                .iter()
                .any(|row| row.uuid == *member)
                .then(|| "still lists it in its group".to_owned()),
            Self::GaleraSize { size: expected } => {
                let size = galera::size(server);
                let synced =
                    galera::is_serving(server) && galera::state(server) == Some(galera::SYNCED);
                let matches = synced && size.is_some_and(|size| size.to_string() == *expected);
                let state = galera::state(server).unwrap_or("in an unknown state");
                (!matches)
                    .then(|| format!("is {state} in a cluster of {}", size.unwrap_or_default()))
            }
        })
    }
}

/// Requires the condition on all remaining members; one that does not respond has not met it yet.
fn judge_all(probed_pods: &ProbedPods<'_>, missing: impl Fn(&Server) -> Option<String>) -> Verdict {
    probed_pods.iter().fold(Verdict::Passes, |sum, one| {
        sum.and(match one.server.as_ref().map(&missing) {
            Ok(None) => Verdict::Passes,
            Ok(Some(why)) => Verdict::not_yet(format!("{} {why}", one.name())),
            Err(why) => Verdict::unknown(format!("{} does not respond ({why})", one.name())),
        })
    })
}
