//! Objections to a new leader that Patroni would raise late, or not at all.

use super::Switchover;
use crate::engine_api::answer::identifier;
use crate::engines::patroni::rest::{ClusterMember, ClusterView};
use crate::engines::postgres::clients::resume_replay_hint;
use crate::model::{Namespace, Objection, PodName, Rule, SyncState, Topology};

/// Lists all objections to the candidate.
pub(super) fn objections(switchover: &Switchover<'_>, cluster: &ClusterView) -> Vec<Objection> {
    let mut objections = check_not_paused(switchover, cluster);
    objections.extend(check_none_scheduled(cluster));
    objections.extend(check_leader(switchover, cluster));
    objections.extend(check_all_streaming(switchover, cluster));
    objections.extend(check_promotable(
        cluster.member(switchover.listed_candidate()),
        switchover.listed_candidate(),
    ));
    objections.extend(check_replay_active(
        switchover.answers.topology,
        &switchover.request.candidate.name(),
        &switchover.request.workload.meta.namespace,
    ));
    objections.extend(check_sync_standby(switchover, cluster));
    objections
}

fn check_not_paused(switchover: &Switchover<'_>, cluster: &ClusterView) -> Vec<Objection> {
    let paused = cluster.pause == Some(true)
        || switchover
            .members()
            .any(|(_, api_state)| api_state.is_paused());
    let rule = "Patroni must not be paused during a switchover";
    let hint = "run `patronictl resume` first";
    paused
        .then(|| {
            Rule::Manager
                .permanent("Patroni is paused")
                .requirement(rule)
                .fix(hint)
        })
        .into_iter()
        .collect()
}

/// A new request would replace a scheduled switchover.
pub(super) fn check_none_scheduled(cluster: &ClusterView) -> Option<Objection> {
    cluster.scheduled_switchover.as_ref().map(|plan| {
        let text_or = |text: &Option<String>, missing: &str| {
            text.as_deref()
                .map_or_else(|| missing.to_owned(), identifier)
        };
        let (to, at) = (
            text_or(&plan.to, "any member"),
            text_or(&plan.at, "an unknown time"),
        );
        let reason = format!("a Patroni switchover to {to} is scheduled for {at}");
        Rule::Manager
            .permanent(reason)
            .requirement("a new request would replace it")
            .fix("run `patronictl flush CLUSTER switchover` first")
    })
}

/// The leader in the DCS is the server that accepts writes.
fn check_leader(switchover: &Switchover<'_>, cluster: &ClusterView) -> Vec<Objection> {
    let leaders: Vec<&str> = cluster
        .members
        .iter()
        .filter(|one| one.is_leader())
        .map(|one| one.name.as_str())
        .collect();
    let reason = match leaders.as_slice() {
        [one] if *one == switchover.listed_leader() => return Vec::new(),
        [] => "Patroni has no leader".to_owned(),
        others => {
            format!(
                "Patroni has {} as the leader, but {} accepts writes",
                others.join(" and "),
                switchover.listed_leader()
            )
        }
    };
    vec![
        Rule::PrimaryKept
            .transient(reason)
            .requirement("the leader must be the server that accepts writes"),
    ]
}

/// All members stream, on the leader's timeline.
fn check_all_streaming(switchover: &Switchover<'_>, cluster: &ClusterView) -> Vec<Objection> {
    let mut objections = Vec::new();
    let leader_timeline = cluster
        .member(switchover.listed_leader())
        .and_then(|listed| listed.timeline);
    let delayed = super::delayed_members(switchover.answers.topology);
    for listed in cluster.members.iter().filter(|listed| !listed.is_leader()) {
        if delayed.contains(&listed.name.as_str()) {
            continue;
        }
        let name = identifier(&listed.name);
        if !listed.is_streaming() {
            let state = listed
                .state
                .as_deref()
                .map_or_else(|| "in an unknown state".to_owned(), identifier);
            objections.push(
                Rule::NotReady
                    .transient(format!("{name} is {state}"))
                    .requirement("all members must stream before a switchover"),
            );
        } else if leader_timeline.is_none() || listed.timeline != leader_timeline {
            let describe = |timeline: Option<u32>| {
                timeline.map_or_else(|| "unknown".to_owned(), |timeline| timeline.to_string())
            };
            let reason = format!(
                "{name} is on timeline {}, the leader on {}",
                describe(listed.timeline),
                describe(leader_timeline)
            );
            objections.push(
                Rule::History
                    .transient(reason)
                    .requirement("all members must be on the leader's timeline"),
            );
        }
    }
    objections
}

/// Patroni lists the candidate, and may promote it.
pub(super) fn check_promotable(
    listed: Option<&ClusterMember>,
    candidate: &str,
) -> Option<Objection> {
    match listed {
        None => {
            let reason = format!("Patroni does not list {candidate}");
            Some(
                Rule::Manager
                    .transient(reason)
                    .requirement("Patroni promotes only members of its cluster"),
            )
        }
        Some(listed) if listed.is_nofailover() => {
            let reason = format!("{candidate} has the tag nofailover, or failover_priority 0");
            Some(
                Rule::Manager
                    .permanent(reason)
                    .requirement("Patroni never promotes such a member")
                    .fix("remove the tag"),
            )
        }
        Some(_) => None,
    }
}

/// WAL replay is neither paused nor delayed on the candidate.
pub(super) fn check_replay_active(
    topology: &Topology,
    pod: &PodName,
    namespace: &Namespace,
) -> Option<Objection> {
    if topology.is_delayed(pod) {
        let reason = format!("{pod} delays WAL replay (recovery_min_apply_delay)");
        return Some(
            Rule::Replicating
                .permanent(reason)
                .requirement("the candidate must replay WAL without delay"),
        );
    }
    topology
        .member(pod)
        .is_some_and(|member| member.replay_paused)
        .then(|| {
            let reason = format!("WAL replay is paused on {pod}");
            let rule = "the candidate must replay all WAL first";
            Rule::Replicating
                .permanent(reason)
                .requirement(rule)
                .fix(resume_replay_hint(pod.as_str(), namespace))
        })
}

/// In synchronous mode, the candidate is the synchronous standby.
fn check_sync_standby(switchover: &Switchover<'_>, cluster: &ClusterView) -> Vec<Objection> {
    let sync_standbys = cluster
        .members
        .iter()
        .filter(|one| one.role.as_deref() == Some("sync_standby"));
    let names: Vec<&str> = sync_standbys.map(|one| one.name.as_str()).collect();
    let pod = PodName(switchover.request.candidate.pod.name.clone());
    let by_server = switchover
        .answers
        .topology
        .member(&pod)
        .and_then(|member| member.sync)
        == Some(SyncState::Sync);
    if names.is_empty() || names.contains(&switchover.listed_candidate()) || by_server {
        return Vec::new();
    }
    let reason = format!(
        "commits wait for {}, not for {}",
        names.join(", "),
        switchover.listed_candidate()
    );
    vec![Rule::Manager.permanent(reason).requirement(
        "in synchronous mode, Patroni promotes only the standby that commits wait for",
    )]
}
