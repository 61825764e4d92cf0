//! Builds and judges the checks of a switchover or failover.

use super::sentinel_switchover::FENCE_REPLICAS;
use crate::engine::{MemberServer, ProbeAnswers};
use crate::engines::redis::sentinel::MonitoredMaster;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::{ProbedPod, is_cluster};
use crate::model::{Known, Verdict};
use crate::plan::{Check, EngineCheck};

/// Builds the check that a member is the master: the only one, or in a cluster that of its slots.
pub(super) fn is_master(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    Check::Engine(EngineCheck::new("is-master", &[("pod", pod)], format!("{pod} is the master")))
}

/// Builds the check that a member is a master, and that only the old master `from` may be one too.
pub(super) fn is_promoted(member: &MemberServer, from: &str) -> Check {
    let pod = &member.pod.name;
    Check::Engine(EngineCheck::new("promoted", &[("pod", pod), ("from", from)], format!("{pod} is promoted")))
}

/// Builds the check that an old master refuses writes, or is a replica.
pub(super) fn is_fenced(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    Check::Engine(EngineCheck::new("fenced", &[("pod", pod)], format!("{pod} refuses writes")))
}

/// Builds the check that all other members are replicas with all data of a fenced master. The fencing waits for `servers`.
pub(super) fn all_caught_up<'s>(master: &MemberServer, servers: impl Iterator<Item = &'s Server>) -> Check {
    let processes = servers.filter_map(|server| server.run_id.as_deref()).collect::<Vec<_>>().join(" ");
    let pod = &master.pod.name;
    Check::Engine(EngineCheck::new(
        "all-caught-up",
        &[("pod", pod), ("processes", &processes)],
        format!("all replicas have the data of {pod}"),
    ))
}

/// Builds the check that a member replicates from another one.
pub(super) fn replicates_from(member: &MemberServer, master: &MemberServer) -> Check {
    pod_replicates_from(&member.pod.name, master)
}

/// Builds the same check by name: the pod may not exist yet.
pub(super) fn pod_replicates_from(pod: &str, master: &MemberServer) -> Check {
    let master = master.pod.name.as_str();
    let description = format!("{pod} replicates from {master}");
    Check::Engine(EngineCheck::new("replicates-from", &[("pod", pod), ("master", master)], description))
}

/// Builds the check that no replica is connected to the failed master, and that none is ahead of this one.
pub(super) fn is_most_advanced(member: &MemberServer, from: &str) -> Check {
    let pod = member.pod.name.as_str();
    let description = format!("no replica is connected to {from}, and none is ahead of {pod}");
    Check::Engine(EngineCheck::new("most-advanced", &[("pod", pod), ("from", from)], description))
}

/// Builds the check that a candidate has not restarted without its data: its replicas would resync from it.
pub(super) fn has_data(member: &MemberServer, server: &Server) -> Check {
    let pod = member.pod.name.as_str();
    let offset = server.offset.to_string();
    let params = [
        ("pod", pod),
        ("id", &server.replication_id),
        (EngineCheck::MINIMUM, &offset),
        ("process", server.run_id.as_deref().unwrap_or_default()),
    ];
    Check::Engine(EngineCheck::new(EngineCheck::HAS_DATA, &params, format!("{pod} has its data")))
}

/// Builds the check that all members are replicas, and that none is ahead of this one, except for those whose data is discarded.
pub(super) fn has_highest_offset(member: &MemberServer, discarded: &[&str]) -> Check {
    let pod = member.pod.name.as_str();
    Check::Engine(EngineCheck::new(
        "highest-offset",
        &[("pod", pod), ("discarded", &discarded.join(" "))],
        format!("no member is a master or ahead of {pod}"),
    ))
}

/// Builds the check that a replica still has a priority, which a restart may reset.
pub(super) fn has_priority(member: &MemberServer, priority: &str) -> Check {
    let pod = &member.pod.name;
    Check::Engine(EngineCheck::new(
        "priority",
        &[("pod", pod), ("priority", priority)],
        format!("{pod} has replica-priority {priority}"),
    ))
}

/// Builds the check that all sentinels would promote a member first.
pub(super) fn sentinels_prefer(member: &MemberServer, priority: &str) -> Check {
    let pod = &member.pod.name;
    let description = format!("all sentinels prefer {pod} in a failover");
    Check::Engine(EngineCheck::new("preferred", &[("pod", pod), ("priority", priority)], description))
}

/// Builds the check that the sentinel of one pod would promote a member first.
pub(super) fn sentinel_prefers(member: &MemberServer, priority: &str, sentinel: &str) -> Check {
    let pod = member.pod.name.as_str();
    let description = format!("the sentinel of {sentinel} prefers {pod} in a failover");
    let params = [("pod", pod), ("priority", priority), ("sentinel", sentinel)];
    Check::Engine(EngineCheck::new("preferred", &params, description))
}

/// Builds the check that the sentinel of one pod reports a member as the master, and runs no failover.
pub(super) fn sentinel_reports_master(member: &MemberServer, sentinel: &str) -> Check {
    let pod = member.pod.name.as_str();
    let description = format!("the sentinel of {sentinel} reports {pod} as the master");
    Check::Engine(EngineCheck::new(
        EngineCheck::REPORTED_AS_PRIMARY,
        &[("pod", pod), ("sentinel", sentinel)],
        description,
    ))
}

/// Builds the check that no sentinel that responds reports another master, or runs a failover.
pub(super) fn is_not_being_replaced(member: &MemberServer) -> Check {
    let pod = member.pod.name.as_str();
    let params = [("pod", pod), ("only", "responding")];
    Check::Engine(EngineCheck::new(
        EngineCheck::REPORTED_AS_PRIMARY,
        &params,
        format!("no sentinel is replacing {pod}"),
    ))
}

/// Builds the check that all sentinels report a member as the master, and run no failover.
pub(super) fn sentinels_report_master(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    Check::Engine(EngineCheck::new(
        EngineCheck::REPORTED_AS_PRIMARY,
        &[("pod", pod)],
        format!("all sentinels report {pod} as the master"),
    ))
}

/// Judges a check of a switchover; `None` for any other check.
pub(in crate::engines::redis) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Option<Verdict> {
    let judge: fn(&EngineCheck, &ProbedPod<'_>, &[ProbedPod<'_>]) -> Verdict = match check.code.as_str() {
        "is-master" => judge_master,
        "promoted" => judge_promoted,
        "fenced" => judge_fenced,
        "priority" => judge_priority,
        "all-caught-up" => judge_all_caught_up,
        "replicates-from" => judge_replicates_from,
        EngineCheck::HAS_DATA => judge_has_data,
        "most-advanced" => judge_most_advanced,
        "highest-offset" => judge_highest_offset,
        "preferred" => {
            |check, probed, all| judge_sentinels(check, all, |monitored| is_preferred(check, probed, monitored))
        }
        EngineCheck::REPORTED_AS_PRIMARY => {
            |check, probed, all| judge_sentinels(check, all, |monitored| reports_master(probed, monitored))
        }
        _ => return None,
    };
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let pod = check.param("pod");
    let Some(probed) = probed_pods.iter().find(|one| one.name() == pod) else {
        return Some(Verdict::unknown(format!("pod {pod} not found")));
    };
    Some(match &probed.server {
        Ok(_) => judge(check, probed, &probed_pods),
        Err(why) => Verdict::unknown(format!("{pod} does not respond ({why})")),
    })
}

/// Judges the state that all sentinels report, or only the one that the check names.
fn judge_sentinels(
    check: &EngineCheck,
    probed_pods: &[ProbedPod<'_>],
    judge: impl Fn(&MonitoredMaster) -> Result<(), String>,
) -> Verdict {
    let named = check.param("sentinel");
    let one = |probed: &ProbedPod<'_>| {
        let not_yet = |why: String| Verdict::not_yet(format!("the sentinel of {} {why}", probed.name()));
        match &probed.sentinel {
            None => Verdict::Holds,
            Some(Err(_)) if check.param("only") == "responding" => Verdict::Holds,
            Some(Err(why)) => not_yet(format!("does not respond ({why})")),
            Some(Ok(all)) if all.is_empty() => not_yet("monitors no master".to_owned()),
            Some(Ok(all)) => match all.iter().try_for_each(&judge) {
                Ok(()) => Verdict::Holds,
                Err(why) => not_yet(why),
            },
        }
    };
    let selected = probed_pods.iter().filter(|probed| named.is_empty() || probed.name() == named);
    selected.map(one).fold(Verdict::Holds, Verdict::and)
}

fn is_preferred(check: &EngineCheck, probed: &ProbedPod<'_>, monitored: &MonitoredMaster) -> Result<(), String> {
    let replica = monitored.replicas.iter().find(|address| probed.is_host(&address.host));
    match replica.and_then(|address| address.priority) {
        Some(priority) if priority.to_string() == check.param("priority") => Ok(()),
        Some(priority) => Err(format!("still reports priority {priority} for {}", probed.name())),
        None => Err(format!("does not list {}", probed.name())),
    }
}

fn judge_priority(check: &EngineCheck, probed: &ProbedPod<'_>, _: &[ProbedPod<'_>]) -> Verdict {
    let other =
        probed.server().and_then(|server| server.priority).filter(|own| own.to_string() != check.param("priority"));
    other.map_or(Verdict::Holds, |own| {
        Verdict::broken(format!(
            "replica-priority of {} is {own} again: the sentinels may promote another replica",
            probed.name()
        ))
    })
}

fn reports_master(probed: &ProbedPod<'_>, monitored: &MonitoredMaster) -> Result<(), String> {
    if monitored.failover_in_progress {
        return Err(format!("is running a failover of {}", monitored.name));
    }
    let same = probed.is_host(&monitored.master.host);
    if same { Ok(()) } else { Err(format!("reports {} as the master", monitored.master.host)) }
}

fn judge_master(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let pod = check.param("pod");
    if !probed.is_master() {
        return Verdict::not_yet(format!("{pod} is a replica"));
    }
    if is_cluster(probed_pods) {
        let serves = probed.node().is_some_and(|node| node.slots > 0);
        return if serves { Verdict::Holds } else { Verdict::not_yet(format!("{pod} serves no slots yet")) };
    }
    match probed_pods.iter().find(|other| other.is_master() && other.name() != pod) {
        Some(other) => Verdict::broken(format!("{pod} and {} are both masters", other.name())),
        None => Verdict::Holds,
    }
}

fn judge_promoted(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let pod = probed.name();
    match probed_pods.iter().find(|other| other.is_master() && ![pod, check.param("from")].contains(&other.name())) {
        Some(other) => Verdict::broken(format!("the sentinels have promoted {}, not {pod}", other.name())),
        None if probed.is_master() => Verdict::Holds,
        None => Verdict::not_yet(format!("{pod} is a replica")),
    }
}

/// A restart ends the fence, and so does `min-replicas-max-lag 0`: the server then no longer counts its good replicas.
fn judge_fenced(_: &EngineCheck, probed: &ProbedPod<'_>, _: &[ProbedPod<'_>]) -> Verdict {
    let Some(master) = probed.server().filter(|_| probed.is_master()) else { return Verdict::Holds };
    match &master.min_replicas {
        Known::Value(FENCE_REPLICAS) if master.good_replicas.is_some() => Verdict::Holds,
        Known::Value(_) => Verdict::broken(format!("{} accepts writes again: it may have restarted", probed.name())),
        Known::Unknown(why) => {
            Verdict::unknown(format!("min-replicas-to-write of {} is unknown ({why})", probed.name()))
        }
    }
}

/// Messages and expiring keys still increase the offset of a fenced master, so the offsets may never be equal. They are needed only for
/// a replica that has restarted or lost its connection: all others have acknowledged the last write in `fence.sh`.
fn judge_all_caught_up(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let is_same_process =
        |server: &Server| check.param("processes").split(' ').any(|id| Some(id) == server.run_id.as_deref());
    let has_acknowledged = |master: &Server, replica: &Server| {
        is_same_process(master)
            && is_same_process(replica)
            && replica.upstream.as_ref().is_some_and(|upstream| upstream.is_up && probed.is_host(&upstream.host))
    };
    let compare = |other: &ProbedPod<'_>| match probed.server().zip(other.server()) {
        None => Verdict::unknown(format!("{} does not respond", other.name())),
        Some(_) if other.is_master() => Verdict::broken(format!("{} is a master", other.name())),
        Some((master, replica)) if replica.comparable_offset(master) >= Some(master.offset) => Verdict::Holds,
        Some((master, replica)) if has_acknowledged(master, replica) => Verdict::Holds,
        Some(_) => Verdict::not_yet(format!("{} has not caught up", other.name())),
    };
    probed_pods.iter().filter(|other| other.name() != probed.name()).map(compare).fold(Verdict::Holds, Verdict::and)
}

/// Whether Sentinel or Redis Cluster demotes a master that returns after a failover.
fn is_managed(probed_pods: &[ProbedPod<'_>]) -> bool {
    is_cluster(probed_pods) || probed_pods.iter().any(|probed| probed.sentinel.is_some())
}

fn judge_replicates_from(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (pod, master) = (check.param("pod"), check.param("master"));
    let upstream = probed.server().and_then(|server| server.upstream.as_ref());
    let master_pod = probed_pods.iter().find(|one| one.name() == master);
    match (upstream, master_pod) {
        (None, _) if is_managed(probed_pods) => Verdict::not_yet(format!("{pod} is still a master")),
        (None, _) => Verdict::broken(format!("{pod} is a master, although {master} is the master")),
        (Some(_), None) => Verdict::unknown(format!("pod {master} not found")),
        (Some(upstream), Some(master_pod)) if !master_pod.is_host(&upstream.host) => {
            Verdict::not_yet(format!("{pod} replicates from {}, not from {master}", upstream.host))
        }
        (Some(upstream), Some(_)) if upstream.is_up && !upstream.is_syncing => Verdict::Holds,
        (Some(_), Some(_)) => Verdict::not_yet(format!("{pod} does not replicate from {master} yet")),
    }
}

/// A restart changes the run ID and the replication ID. An RDB file keeps the old ID, but it may be older than the data of the others.
fn judge_has_data(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let Some(server) = probed.server() else { return Verdict::unknown(format!("{} does not respond", probed.name())) };
    let id = check.param("id");
    let offsets = probed_pods
        .iter()
        .filter_map(ProbedPod::server)
        .filter(|other| other.replication_id == id)
        .map(|other| other.offset);
    let newest = offsets.chain(check.param(EngineCheck::MINIMUM).parse().ok()).max();
    let has_history = server.replication_id == id
        || server.previous_history.as_ref().is_some_and(|(previous, end)| previous == id && Some(*end) > newest);
    let is_same_process = server.run_id.as_deref() == Some(check.param("process"));
    if is_same_process || has_history || server.has_aof && server.keys.value().is_some_and(|keys| *keys > 0) {
        return Verdict::Holds;
    }
    Verdict::broken(format!("{} has restarted, and may have lost data that other members still have", probed.name()))
}

fn judge_highest_offset(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let is_discarded = |other: &ProbedPod<'_>| check.param("discarded").split(' ').any(|name| name == other.name());
    let compare = |other: &ProbedPod<'_>| match (probed.server(), other.server()) {
        (Some(candidate), Some(server))
            if !other.is_master() && (is_discarded(other) || super::repair::contains(candidate, server)) =>
        {
            Verdict::Holds
        }
        (Some(_), Some(_)) => Verdict::broken(format!("{} is a master or ahead of {}", other.name(), probed.name())),
        (None, _) | (_, None) => Verdict::unknown(format!("{} does not respond", other.name())),
    };
    probed_pods.iter().map(compare).fold(Verdict::Holds, Verdict::and)
}

fn judge_most_advanced(check: &EngineCheck, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (pod, from) = (check.param("pod"), check.param("from"));
    let Some(candidate) = probed.server() else { return Verdict::unknown(format!("{pod} does not respond")) };
    if candidate.upstream.is_none() {
        return Verdict::broken(format!("{pod} is a master already"));
    }
    let one = |other: &ProbedPod<'_>| {
        let name = other.name();
        match &other.server {
            Err(why) => Verdict::unknown(format!("{name} does not respond ({why})")),
            Ok(server) if server.upstream.as_ref().is_some_and(|upstream| upstream.is_up) => {
                Verdict::not_yet(format!("{name} is still connected to {from}"))
            }
            Ok(server) => match server.comparable_offset(candidate) {
                None => Verdict::broken(format!("{name} and {pod} have different replication IDs")),
                Some(offset) if offset > candidate.offset => {
                    Verdict::broken(format!("{name} is ahead of {pod}: promote {name} instead"))
                }
                Some(_) => Verdict::Holds,
            },
        }
    };
    // In a cluster, only the replicas of the same master count.
    let master = |probed: &ProbedPod<'_>| probed.node().and_then(|node| node.master.clone());
    let in_same_shard = |other: &&ProbedPod<'_>| !is_cluster(probed_pods) || master(other) == master(probed);
    probed_pods
        .iter()
        .filter(|other| other.name() != from)
        .filter(in_same_shard)
        .map(one)
        .fold(Verdict::Holds, Verdict::and)
}
