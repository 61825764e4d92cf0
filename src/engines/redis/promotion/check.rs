//! Builds and judges the checks of a switchover or failover.

use serde::{Deserialize, Serialize};

use super::sentinel_switchover::FENCE_REPLICAS;
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::Condition;
use crate::engine_api::{MemberServer, ProbeAnswers};
use crate::engines::redis::sentinel::MonitoredMaster;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::{ProbedPod, ProbedPods, is_cluster, is_managed, read_pods};
use crate::model::{Known, Verdict};
use crate::plan::Check;

/// The checks of a switchover, a failover and a repair.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(in crate::engines::redis) enum PromotionCheck {
    IsMaster,
    IsReplica,
    Promoted {
        from: String,
    },
    Fenced,
    Priority {
        priority: String,
    },
    /// `processes` are run IDs, separated by blanks.
    AllCaughtUp {
        processes: String,
    },
    ReplicatesFrom {
        master: String,
    },
    /// The member still has its data. The fields are its replication ID, offset and run ID when the
    /// plan was made. The planner depends on the names of this check and of `minimum`.
    HasData {
        id: String,
        minimum: String,
        process: String,
        /// `yes` or `no` at that time. The file of a server that has stopped appending is stale.
        appendonly: String,
    },
    MostAdvanced {
        from: String,
    },
    /// The member has loaded some keys, unless its data had none. `minimum` is their number in the
    /// plan, and counts only if the volume has no later record of it.
    Loaded {
        minimum: String,
    },
    /// `discarded` are pods, separated by blanks.
    HighestOffset {
        discarded: String,
    },
    /// For the sentinel of one pod, or for all.
    Preferred {
        priority: String,
        sentinel: Option<String>,
    },
    /// The planner depends on the name of this check.
    ReportedAsMaster {
        sentinel: Option<String>,
        only: Option<Only>,
    },
}

/// The sentinels that count.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::engines::redis) enum Only {
    Responding,
}

/// Builds the check that a member is the master: the only one, or in a cluster that of its slots.
pub(super) fn is_master(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    PromotionCheck::IsMaster.of(pod, format!("{pod} is the master"))
}

/// Builds the check that a member has started as a replica, so that it has no writes of its own.
pub(in crate::engines::redis) fn is_replica(pod: &str) -> Check {
    PromotionCheck::IsReplica.of(pod, format!("{pod} has started as a replica"))
}

/// Builds the check that a member is a master, and that only the old master `from` may be one too.
pub(super) fn is_promoted(member: &MemberServer, from: &str) -> Check {
    let pod = &member.pod.name;
    PromotionCheck::Promoted {
        from: from.to_owned(),
    }
    .of(pod, format!("{pod} is promoted"))
}

/// Builds the check that an old master refuses writes, or is a replica.
pub(super) fn is_fenced(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    PromotionCheck::Fenced.of(pod, format!("{pod} refuses writes"))
}

/// Builds the check that all other members are replicas with all data of a fenced master. The
/// fencing waits for `servers`.
pub(super) fn all_caught_up<'s>(
    master: &MemberServer,
    servers: impl Iterator<Item = &'s Server>,
) -> Check {
    let processes = servers
        .filter_map(|server| server.run_id.as_deref())
        .collect::<Vec<_>>()
        .join(" ");
    let pod = &master.pod.name;
    PromotionCheck::AllCaughtUp { processes }
        .of(pod, format!("all replicas have the data of {pod}"))
}

/// Builds the check that a member replicates from another one.
pub(super) fn replicates_from(member: &MemberServer, master: &MemberServer) -> Check {
    pod_replicates_from(&member.pod.name, master)
}

/// Builds the same check by name: the pod may not exist yet.
pub(in crate::engines::redis) fn pod_replicates_from(pod: &str, master: &MemberServer) -> Check {
    let master = &master.pod.name;
    PromotionCheck::ReplicatesFrom {
        master: master.clone(),
    }
    .of(pod, format!("{pod} replicates from {master}"))
}

/// Builds the check that no replica is connected to the failed master, and that none is ahead of
/// this one.
pub(super) fn is_most_advanced(member: &MemberServer, from: &str) -> Check {
    let pod = &member.pod.name;
    let description = format!("no replica is connected to {from}, and none is ahead of {pod}");
    PromotionCheck::MostAdvanced {
        from: from.to_owned(),
    }
    .of(pod, description)
}

/// Builds the check that a candidate has not restarted without its data: its replicas would resync
/// from it.
pub(super) fn has_data(member: &MemberServer, server: &Server) -> Check {
    let pod = &member.pod.name;
    let process = server.run_id.clone().unwrap_or_default();
    let id = server.replication_id.clone();
    let minimum = server.offset.to_string();
    PromotionCheck::HasData {
        id,
        minimum,
        process,
        appendonly: if server.has_aof { "yes" } else { "no" }.to_owned(),
    }
    .of(pod, format!("{pod} has its data"))
}

/// Builds the check that a member has started with the files of the server that was `saved`.
pub(super) fn has_loaded(member: &MemberServer, saved: &Server) -> Check {
    let pod = &member.pod.name;
    let minimum = saved.keys.value().copied().unwrap_or_default().to_string();
    PromotionCheck::Loaded { minimum }.of(pod, format!("{pod} has loaded the data"))
}

/// Builds the check that all members are replicas, and that none is ahead of this one, except for
/// those whose data is discarded.
pub(super) fn has_highest_offset(member: &MemberServer, discarded: &[&str]) -> Check {
    let pod = &member.pod.name;
    let discarded = discarded.join(" ");
    PromotionCheck::HighestOffset { discarded }
        .of(pod, format!("no member is a master or ahead of {pod}"))
}

/// Builds the check that a replica still has a priority, which a restart may reset.
pub(super) fn has_priority(member: &MemberServer, priority: &str) -> Check {
    let pod = &member.pod.name;
    PromotionCheck::Priority {
        priority: priority.to_owned(),
    }
    .of(pod, format!("{pod} has replica-priority {priority}"))
}

/// Builds the check that all sentinels would promote a member first.
pub(super) fn sentinels_prefer(member: &MemberServer, priority: &str) -> Check {
    let pod = &member.pod.name;
    let priority = priority.to_owned();
    PromotionCheck::Preferred {
        priority,
        sentinel: None,
    }
    .of(pod, format!("all sentinels prefer {pod} in a failover"))
}

/// Builds the check that the sentinel of one pod would promote a member first.
pub(super) fn sentinel_prefers(member: &MemberServer, priority: &str, sentinel: &str) -> Check {
    let pod = &member.pod.name;
    let description = format!("the sentinel of {sentinel} prefers {pod} in a failover");
    PromotionCheck::Preferred {
        priority: priority.to_owned(),
        sentinel: Some(sentinel.to_owned()),
    }
    .of(pod, description)
}

/// Builds the check that the sentinel of one pod reports a member as the master, and runs no
/// failover.
pub(super) fn sentinel_reports_master(member: &MemberServer, sentinel: &str) -> Check {
    let pod = &member.pod.name;
    let description = format!("the sentinel of {sentinel} reports {pod} as the master");
    PromotionCheck::ReportedAsMaster {
        sentinel: Some(sentinel.to_owned()),
        only: None,
    }
    .of(pod, description)
}

/// Builds the check that no sentinel that responds reports another master, or runs a failover.
pub(super) fn is_not_being_replaced(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    let only = Some(Only::Responding);
    PromotionCheck::ReportedAsMaster {
        sentinel: None,
        only,
    }
    .of(pod, format!("no sentinel is replacing {pod}"))
}

/// Builds the check that all sentinels report a member as the master, and run no failover.
pub(super) fn sentinels_report_master(member: &MemberServer) -> Check {
    let pod = &member.pod.name;
    let description = format!("all sentinels report {pod} as the master");
    PromotionCheck::ReportedAsMaster {
        sentinel: None,
        only: None,
    }
    .of(pod, description)
}

impl Condition for PromotionCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = &read_pods(answers.pods, answers.outputs);
        all.judge(pod, |probed, server| match self {
            Self::IsMaster => judge_master(probed, all),
            Self::IsReplica if probed.is_master() => {
                Verdict::broken(format!("{pod} has started as a master"))
            }
            Self::IsReplica => Verdict::Passes,
            Self::Promoted { from } => judge_promoted(probed, from, all),
            Self::Fenced => judge_fenced(probed),
            Self::Priority { priority } => judge_priority(probed, priority),
            Self::AllCaughtUp { processes } => judge_all_caught_up(probed, processes, all),
            Self::ReplicatesFrom { master } => judge_replicates_from(probed, master, all),
            Self::HasData {
                id,
                minimum,
                process,
                appendonly,
            } => judge_has_data(pod, server, id, minimum, process, appendonly == "yes", all),
            Self::Loaded { minimum } => judge_loaded(pod, server, minimum),
            Self::MostAdvanced { from } => judge_most_advanced(probed, server, from, all),
            Self::HighestOffset { discarded } => judge_highest_offset(probed, discarded, all),
            Self::Preferred { priority, sentinel } => {
                judge_sentinels(sentinel.as_deref(), None, all, |monitored| {
                    is_preferred(probed, priority, monitored)
                })
            }
            Self::ReportedAsMaster { sentinel, only } => {
                judge_sentinels(sentinel.as_deref(), only.as_ref(), all, |monitored| {
                    reports_master(probed, monitored)
                })
            }
        })
    }
}

fn judge_loaded(pod: &str, server: &Server, planned_keys: &str) -> Verdict {
    let had_keys = match server.recorded_keys {
        Known::Value(recorded) => recorded > 0,
        Known::Unknown(_) => planned_keys != "0",
    };
    // Keys that expire may be gone by now, but their file is not.
    let had_file = had_keys || planned_keys != "0";
    match server.keys {
        Known::Value(_) if server.has_started_empty && had_file => {
            Verdict::broken(format!("{pod} has started without data"))
        }
        Known::Value(0) if had_keys => Verdict::broken(format!("{pod} has started without data")),
        Known::Value(_) => Verdict::Passes,
        Known::Unknown(_) => Verdict::not_yet(format!("{pod} loads its data")),
    }
}

/// Judges the state that all sentinels report, or only the one that the check names.
fn judge_sentinels(
    named: Option<&str>,
    only: Option<&Only>,
    probed_pods: &ProbedPods<'_>,
    judge: impl Fn(&MonitoredMaster) -> Result<(), String>,
) -> Verdict {
    let judge_pod = |probed: &ProbedPod<'_>| {
        let not_yet = |why: String| Verdict::not_yet(format!("{} {why}", probed.sentinel_name()));
        match probed.sentinel_views() {
            // A failover makes the servers drop the connections by which sentinels in other pods
            // are found.
            None if named.is_some() => {
                Verdict::not_yet(format!("no sentinel is connected to {}", probed.name()))
            }
            None => Verdict::Passes,
            Some(Err(_)) if matches!(only, Some(Only::Responding)) => Verdict::Passes,
            Some(Err(why)) => not_yet(format!("does not respond ({why})")),
            Some(Ok(all)) if all.is_empty() => not_yet("monitors no master".to_owned()),
            Some(Ok(all)) => match all.iter().try_for_each(&judge) {
                Ok(()) => Verdict::Passes,
                Err(why) => not_yet(why),
            },
        }
    };
    let selected = probed_pods
        .iter()
        .filter(|probed| named.is_none_or(|named| probed.name() == named));
    selected.map(judge_pod).fold(Verdict::Passes, Verdict::and)
}

fn is_preferred(
    probed: &ProbedPod<'_>,
    priority: &str,
    monitored: &MonitoredMaster,
) -> Result<(), String> {
    let replica = monitored
        .replicas
        .iter()
        .find(|address| probed.is_host(&address.host));
    match replica.and_then(|address| address.priority) {
        Some(listed) if listed.to_string() == priority => Ok(()),
        Some(listed) => Err(format!(
            "still reports priority {listed} for {}",
            probed.name()
        )),
        None => Err(format!("does not list {}", probed.name())),
    }
}

fn judge_priority(probed: &ProbedPod<'_>, priority: &str) -> Verdict {
    match probed.server().and_then(|server| server.priority) {
        Some(own) if own.to_string() != priority => Verdict::broken(format!(
            "replica-priority of {} is {own} again: the sentinels may promote another replica",
            probed.name()
        )),
        Some(_) | None => Verdict::Passes,
    }
}

fn reports_master(probed: &ProbedPod<'_>, monitored: &MonitoredMaster) -> Result<(), String> {
    if monitored.failover_in_progress {
        return Err(format!("is running a failover of {}", monitored.name));
    }
    let same = probed.is_host(&monitored.master.host);
    if same {
        Ok(())
    } else {
        Err(format!(
            "reports {} as the master",
            identifier(&monitored.master.host)
        ))
    }
}

fn judge_master(probed: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>) -> Verdict {
    let pod = probed.name();
    if !probed.is_master() {
        return Verdict::not_yet(format!("{pod} is a replica"));
    }
    if is_cluster(probed_pods) {
        let serves = probed.node().is_some_and(|node| node.slots > 0);
        return if serves {
            Verdict::Passes
        } else {
            Verdict::not_yet(format!("{pod} serves no slots yet"))
        };
    }
    match probed_pods
        .iter()
        .find(|other| other.is_master() && other.name() != pod)
    {
        Some(other) => Verdict::broken(format!("{pod} and {} are both masters", other.name())),
        None => Verdict::Passes,
    }
}

fn judge_promoted(probed: &ProbedPod<'_>, from: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let pod = probed.name();
    match probed_pods
        .iter()
        .find(|other| other.is_master() && ![pod, from].contains(&other.name()))
    {
        Some(other) => Verdict::broken(format!(
            "the sentinels have promoted {}, not {pod}",
            other.name()
        )),
        None if probed.is_master() => Verdict::Passes,
        None => Verdict::not_yet(format!("{pod} is a replica")),
    }
}

/// A restart ends the fence, and so does `min-replicas-max-lag 0`: the server then no longer counts
/// its good replicas.
fn judge_fenced(probed: &ProbedPod<'_>) -> Verdict {
    if !probed.is_master() {
        return Verdict::Passes;
    }
    let Some(master) = probed.server() else {
        return Verdict::Passes;
    };
    if master.is_paused {
        return Verdict::Passes;
    }
    match &master.min_replicas {
        Known::Value(FENCE_REPLICAS) if master.good_replicas.is_some() => Verdict::Passes,
        Known::Value(_) => Verdict::broken(format!(
            "{} accepts writes again: it may have restarted",
            probed.name()
        )),
        Known::Unknown(why) => Verdict::unknown(format!(
            "min-replicas-to-write of {} is unknown ({why})",
            probed.name()
        )),
    }
}

/// Messages and expiring keys still increase the offset of a fenced master, so the offsets may
/// never be equal. They are needed only for a replica that has restarted or lost its connection:
/// all others have acknowledged the last write in `fence.sh`.
fn judge_all_caught_up(
    probed: &ProbedPod<'_>,
    processes: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let is_same_process = |server: &Server| {
        processes
            .split(' ')
            .any(|id| Some(id) == server.run_id.as_deref())
    };
    let has_acknowledged = |master: &Server, replica: &Server| {
        is_same_process(master)
            && is_same_process(replica)
            && replica
                .upstream
                .as_ref()
                .is_some_and(|upstream| upstream.is_up && probed.is_host(&upstream.host))
    };
    let compare = |other: &ProbedPod<'_>| match probed.server().zip(other.server()) {
        None => Verdict::unknown(format!("{} does not respond", other.name())),
        Some(_) if other.is_master() => Verdict::broken(format!("{} is a master", other.name())),
        Some((master, replica)) if replica.comparable_offset(master) >= Some(master.offset) => {
            Verdict::Passes
        }
        Some((master, replica)) if has_acknowledged(master, replica) => Verdict::Passes,
        Some(_) => Verdict::not_yet(format!("{} has not caught up", other.name())),
    };
    probed_pods
        .except(probed.name())
        .map(compare)
        .fold(Verdict::Passes, Verdict::and)
}

fn judge_replicates_from(
    probed: &ProbedPod<'_>,
    master: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let pod = probed.name();
    let upstream = probed.server().and_then(|server| server.upstream.as_ref());
    let master_pod = probed_pods.named(master);
    match (upstream, master_pod) {
        (None, _) if is_managed(probed_pods) => {
            Verdict::not_yet(format!("{pod} is still a master"))
        }
        (None, _) => Verdict::broken(format!(
            "{pod} is a master, although {master} is the master"
        )),
        (Some(_), None) => Verdict::unknown(format!("pod {master} not found")),
        (Some(upstream), Some(master_pod)) if !master_pod.is_host(&upstream.host) => {
            Verdict::not_yet(format!(
                "{pod} replicates from {}, not from {master}",
                identifier(&upstream.host)
            ))
        }
        (Some(upstream), Some(_)) if upstream.is_up && !upstream.is_syncing => Verdict::Passes,
        (Some(_), Some(_)) => {
            Verdict::not_yet(format!("{pod} does not replicate from {master} yet"))
        }
    }
}

/// A restart changes the run ID and the replication ID. An RDB file keeps the old ID, but it may be
/// older than the data of the others.
/// <https://redis.io/docs/latest/operate/oss_and_stack/management/replication/#replication-id-explained>
fn judge_has_data(
    pod: &str,
    server: &Server,
    id: &str,
    minimum: &str,
    process: &str,
    had_aof: bool,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let offsets = probed_pods
        .servers()
        .filter(|other| other.replication_id == id)
        .map(|other| other.offset);
    let newest = offsets.chain(minimum.parse().ok()).max();
    let has_history = server.replication_id == id
        || server
            .previous_history
            .as_ref()
            .is_some_and(|(previous, end)| previous == id && Some(*end) > newest);
    let is_same_process = server.run_id.as_deref() == Some(process);
    let has_loaded_aof =
        had_aof && server.has_aof && server.keys.value().is_some_and(|keys| *keys > 0);
    if is_same_process || has_history || has_loaded_aof {
        return Verdict::Passes;
    }
    Verdict::broken(format!(
        "{pod} has restarted, and may have lost data that other members still have"
    ))
}

fn judge_highest_offset(
    probed: &ProbedPod<'_>,
    discarded: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let is_discarded =
        |other: &ProbedPod<'_>| discarded.split(' ').any(|name| name == other.name());
    let compare = |other: &ProbedPod<'_>| match (probed.server(), other.server()) {
        (Some(candidate), Some(server))
            if !other.is_master()
                && (is_discarded(other) || super::repair::contains(candidate, server)) =>
        {
            Verdict::Passes
        }
        (Some(_), Some(_)) => Verdict::broken(format!(
            "{} is a master or ahead of {}",
            other.name(),
            probed.name()
        )),
        (None, _) | (_, None) => Verdict::unknown(format!("{} does not respond", other.name())),
    };
    probed_pods
        .iter()
        .map(compare)
        .fold(Verdict::Passes, Verdict::and)
}

fn judge_most_advanced(
    probed: &ProbedPod<'_>,
    candidate: &Server,
    from: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let pod = probed.name();
    if candidate.upstream.is_none() {
        return Verdict::broken(format!("{pod} is a master already"));
    }

    let judge_pod = |other: &ProbedPod<'_>| {
        let name = other.name();
        match &other.server {
            Err(why) => Verdict::unknown(format!("{name} does not respond ({why})")),
            Ok(server)
                if server
                    .upstream
                    .as_ref()
                    .is_some_and(|upstream| upstream.is_up) =>
            {
                Verdict::not_yet(format!("{name} is still connected to {from}"))
            }
            Ok(server) => match server.is_ahead_of(candidate) {
                None => Verdict::broken(format!("{name} and {pod} have different replication IDs")),
                Some(true) => {
                    Verdict::broken(format!("{name} is ahead of {pod}: promote {name} instead"))
                }
                Some(false) => Verdict::Passes,
            },
        }
    };

    // In a cluster, only the replicas of the same master count.
    let master = |probed: &ProbedPod<'_>| probed.node().and_then(|node| node.master.clone());
    let in_same_shard =
        |other: &&ProbedPod<'_>| !is_cluster(probed_pods) || master(other) == master(probed);
    probed_pods
        .except(from)
        .filter(in_same_shard)
        .map(judge_pod)
        .fold(Verdict::Passes, Verdict::and)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::EngineCheck;

    #[test]
    fn the_planner_finds_the_checks_that_it_knows() {
        let has_data = PromotionCheck::HasData {
            id: String::new(),
            minimum: "7".to_owned(),
            process: String::new(),
            appendonly: String::new(),
        };
        let reported = PromotionCheck::ReportedAsMaster {
            sentinel: None,
            only: None,
        };
        let [Check::Engine(has_data), Check::Engine(reported)] =
            [has_data, reported].map(|one| one.of("db-1", ""))
        else {
            panic!("checks of the engine")
        };
        assert_eq!(reported.code, EngineCheck::REPORTED_AS_PRIMARY);
        assert_eq!(
            [has_data.param("pod"), has_data.param(EngineCheck::MINIMUM)],
            ["db-1", "7"]
        );
    }
}
