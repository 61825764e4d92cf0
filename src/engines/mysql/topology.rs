//! Asynchronous and semi-synchronous replication: roles, sources and lag.

use std::collections::{BTreeMap, BTreeSet};

use super::channel::Channel;
use super::completeness::{missing_history, skipped};
use super::probed_pod::{
    ProbedPod, ProbedPods, display_name, member as registered_member, source, version,
};
use super::server::{RegisteredReplica, Server};
use super::{findings, semi_sync};
use crate::engine_api::answer::identifier;
use crate::model::{Authority, Known, Lag, Member, Role, SyncRule, SyncState, Topology};

/// The primary and its server, or the reason why there is none to compare with.
type Primary<'s, 'a> = Result<(&'s ProbedPod<'a>, &'s Server), String>;

/// Builds the topology from the members' answers.
pub(super) fn topology(probed_pods: &ProbedPods<'_>) -> Topology {
    let primary = primary(probed_pods);
    let sync = primary
        .as_ref()
        .ok()
        .and_then(|(_, server)| sync_rule(server));
    let members = probed_pods.iter().map(|probed| match &probed.server {
        Ok(server) => member(probed_pods, probed, server, &primary, sync.as_ref()),
        Err(why) => Member::unknown(probed.pod.name(), why),
    });
    let upstream = upstream(probed_pods);
    Topology {
        authority: Authority::Unknown,
        automatic_failover: None,
        has_lost_majority: false,
        separation: None,
        version: version(
            probed_pods,
            primary.as_ref().ok().map(|(_, server)| *server),
        ),
        members: members.collect(),
        slots: Vec::new(),
        members_without_pod: members_without_pod(probed_pods),
        member_ids: BTreeMap::new(),
        listed_hosts: Vec::new(),
        cluster: upstream
            .as_ref()
            .map(|host| format!("all replicate from {}", identifier(host))),
        upstream,
        title: None,
        parts: Vec::new(),
        objections: Vec::new(),
        findings: findings::replication_findings(
            probed_pods,
            primary.as_ref().ok().map(|(_, server)| *server),
        ),
        sync,
    }
}

/// Returns the server outside the database from which all members replicate. Only a member that
/// receives proves that it exists.
fn upstream(probed_pods: &ProbedPods<'_>) -> Option<String> {
    let outside = |probed: &ProbedPod<'_>| {
        let channel = main_channel(probed_pods, probed.server()?)?;
        source(probed_pods, channel)
            .is_none()
            .then(|| (channel.is_receiving(), identifier(&channel.host)))
    };
    let sources: Vec<(bool, String)> = probed_pods.iter().map(outside).collect::<Option<_>>()?;
    sources
        .into_iter()
        .find_map(|(is_receiving, host)| is_receiving.then_some(host))
}

/// Returns the role of a server. With a channel it is a replica, even if it is writable; a writable
/// server without a channel is a primary, even without replicas.
pub(super) fn role(probed_pods: &ProbedPods<'_>, server: &Server) -> Role {
    if server.channels.is_empty() {
        return if server.is_writable {
            Role::Primary
        } else {
            Role::Detached
        };
    }
    let outside = server
        .channels
        .iter()
        .all(|channel| source(probed_pods, channel).is_none());
    let all_known = probed_pods.iter().all(|probed| probed.server.is_ok());
    let has_replicas = server
        .registered
        .iter()
        .filter_map(|row| registered_member(probed_pods, row)?.server())
        .any(|replica| replicates_from(probed_pods, replica, server));
    if outside && all_known && has_replicas {
        Role::StandbyLeader
    } else {
        Role::Replica
    }
}

/// Returns the primary, if there is exactly one.
fn primary<'s, 'a>(probed_pods: &'s ProbedPods<'a>) -> Primary<'s, 'a> {
    let found: Vec<_> = probed_pods
        .responding()
        .filter(|(_, server)| role(probed_pods, server) == Role::Primary)
        .collect();
    match found.as_slice() {
        [one] => Ok(*one),
        [] if probed_pods.iter().any(|probed| probed.server.is_err()) => {
            Err("no primary answered".to_owned())
        }
        [] => Err("no primary".to_owned()),
        several => Err(format!("{} primaries", several.len())),
    }
}

/// Builds the member of a server that responded.
fn member(
    probed_pods: &ProbedPods<'_>,
    probed: &ProbedPod<'_>,
    server: &Server,
    primary: &Primary<'_, '_>,
    sync: Option<&SyncRule>,
) -> Member {
    let mut member = Member {
        role: Known::Value(role(probed_pods, server)),
        position: server
            .executed_gtids()
            .map(|history| history.to_string())
            .filter(|position| !position.is_empty()),
        sessions: server.count_sessions(),
        data_directory: server.variable("datadir").map(str::to_owned),
        older_directory: server.older_directory.clone(),
        is_standalone: is_standalone(probed_pods, server),
        followers: Some(followers(probed_pods, server)),
        ..Member::unknown(probed.pod.name(), "")
    };
    if let Some(channel) = main_channel(probed_pods, server) {
        member.receiving = Some(Known::Value(channel.is_receiving()));
        member.source = Some(channel.host.clone());
        member.lag = Some(lag(probed_pods, server, channel, primary));
        member.replication = Some(channel.state());
        member.has_replication_error = channel.error().is_some();
        // An applier that stopped without an error was stopped by an administrator.
        member.replay_paused = !channel.is_applying() && channel.applier_error.is_none();
        member.incomplete = if channel.applier_error.is_some() && !channel.is_applying() {
            Some("has stopped applying transactions".to_owned())
        } else {
            channel
                .filters
                .first()
                .map(|filter| format!("has a replication filter ({filter})"))
        };
        member.sync = primary.as_ref().ok().map(|_| sync_state(server, sync));
    }
    member
}

/// Whether a server shows no trace of replication.
fn is_standalone(probed_pods: &ProbedPods<'_>, server: &Server) -> bool {
    if !server.channels.is_empty()
        || !server.registered.is_empty()
        || server.variable("gtid_slave_pos").is_some()
    {
        return false;
    }
    match server.executed_gtids() {
        Some(gtids) => gtids.without_origin(server.uuid(), server.id).is_empty(),
        // Without GTIDs, a former replica keeps no trace. So replication must be impossible.
        None => {
            !server.is_on("log_bin") || probed_pods.servers().all(|other| other.id == server.id)
        }
    }
}

/// Whether the channels of a member confirm that it is a replica of `server`. Its registration
/// there proves nothing: any replica can report the `server_id` and the host of another one, and
/// one that has switched to another source stays registered for a while.
fn replicates_from(probed_pods: &ProbedPods<'_>, replica: &Server, server: &Server) -> bool {
    replica
        .channels
        .iter()
        .any(|channel| source(probed_pods, channel).and_then(ProbedPod::server) == Some(server))
}

/// Names the replicas of a server.
fn followers(probed_pods: &ProbedPods<'_>, server: &Server) -> Vec<String> {
    let has_other_source = |row: &&RegisteredReplica| {
        let follower = registered_member(probed_pods, row).and_then(|member| member.server());
        follower.is_some_and(|follower| !replicates_from(probed_pods, follower, server))
    };
    server
        .registered
        .iter()
        .filter(|row| !has_other_source(row))
        .map(|row| display_name(probed_pods, row))
        .collect()
}

/// Returns the most relevant channel: one from a member of the StatefulSet, or else the first.
pub(super) fn main_channel<'s>(
    probed_pods: &ProbedPods<'_>,
    server: &'s Server,
) -> Option<&'s Channel> {
    let inside = server
        .channels
        .iter()
        .find(|channel| source(probed_pods, channel).is_some());
    inside.or_else(|| server.channels.first())
}

/// Returns the lag of a replica.
///
/// The servers are probed one after another: a replica may already be ahead of the primary's
/// answer, which counts as zero.
fn lag(
    probed_pods: &ProbedPods<'_>,
    server: &Server,
    channel: &Channel,
    primary: &Primary<'_, '_>,
) -> Lag {
    let unknown = |why: String| Lag::unknown(why);
    let (primary_pod, primary_server) = match primary {
        Ok(primary) => primary,
        Err(why) => return unknown(why.clone()),
    };
    // Without a connection the last value is stale.
    if !channel.is_receiving() {
        return unknown("disconnected".to_owned());
    }
    // A position is no proof of content.
    if let Some(gtids) =
        skipped(probed_pods, server).or_else(|| missing_history(primary_server, server))
    {
        return unknown(format!("it lacks {gtids}"));
    }
    // With errant transactions GTIDs are misleading, so the position in the primary's binary log
    // decides.
    if is_caught_up(primary_server, server) == Some(true)
        && findings::errant_transactions(primary_server, server).is_none()
    {
        return Lag::NONE;
    }
    let bytes = match source(probed_pods, channel) {
        Some(source) if source.name() == primary_pod.name() => lag_bytes(primary_server, channel),
        Some(source) => Known::unknown(format!("replicates through {}", source.name())),
        None => Known::unknown(format!(
            "replicates from {}, which is not a member",
            identifier(&channel.host)
        )),
    };
    // After a promotion, the applied position may be one in the binary log of the former source.
    if channel.has_delayed_transactions() && bytes == Known::Value(0) {
        return unknown("it waits for its configured delay".to_owned());
    }
    let delay_ms = delay(channel, &bytes);
    Lag::new(bytes, delay_ms)
}

/// Whether a replica has executed all transactions of the primary; `None` without GTIDs.
pub(super) fn is_caught_up(primary: &Server, replica: &Server) -> Option<bool> {
    let missing = primary
        .executed_gtids()?
        .difference(&replica.executed_gtids()?)?;
    Some(missing.is_empty())
}

/// Returns the size of the primary's binary log after the position that a replica has applied, in
/// bytes.
pub(super) fn lag_bytes(primary: &Server, channel: &Channel) -> Known<u64> {
    let Some((file, position)) = &channel.applied else {
        return Known::unknown("no binary log position reported");
    };
    Known::or_unknown(
        primary.bytes_after(file, *position),
        &format!("the primary has no binary log file {}", identifier(file)),
    )
}

/// Returns the lag in time. `Seconds_Behind_Source` counts from the received transactions, so zero
/// is reliable only when no bytes are missing.
fn delay(channel: &Channel, bytes: &Known<u64>) -> Known<u64> {
    match (channel.behind_seconds, bytes) {
        (Some(0), Known::Value(0)) => Known::Value(0),
        (Some(0), _) => Known::unknown("the server measures it from received transactions only"),
        (Some(seconds), _) => Known::Value(seconds.saturating_mul(1000)),
        (None, _) => Known::unknown("the applier is stopped"),
    }
}

/// Returns the semi-synchronous rule of a primary; `None` after a fallback to asynchronous
/// replication.
fn sync_rule(primary: &Server) -> Option<SyncRule> {
    let sync_rule = || SyncRule {
        setting: "semi-synchronous".to_owned(),
        wanted: semi_sync::required_acks(primary),
        confirming: Known::or_unknown(
            semi_sync::client_count(primary),
            "the primary does not report how many",
        ),
    };
    semi_sync::is_source_active(primary)?.then(sync_rule)
}

/// Whether commits wait for this replica.
fn sync_state(server: &Server, sync_rule: Option<&SyncRule>) -> SyncState {
    if sync_rule.is_some() && semi_sync::is_replica_active(server) {
        SyncState::Quorum
    } else {
        SyncState::Async
    }
}

/// Names the registered replicas without a pod. They are unknown if a member did not respond: it
/// may be one of them.
fn members_without_pod(probed_pods: &ProbedPods<'_>) -> Known<Vec<String>> {
    if let Some(unresponsive) = probed_pods.iter().find(|probed| probed.server.is_err()) {
        return Known::unknown(format!("{} does not respond", unresponsive.name()));
    }
    let rows = probed_pods
        .responding()
        .flat_map(|(_, server)| &server.registered);
    let unknown = rows.filter(|row| registered_member(probed_pods, row).is_none());
    let names: BTreeSet<String> = unknown.map(|row| display_name(probed_pods, row)).collect();
    Known::Value(names.into_iter().collect())
}
