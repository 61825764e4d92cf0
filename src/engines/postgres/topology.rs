//! Combines the state of all servers: roles, upstreams, lag and slots.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::server::{Server, SlotRow, Standby};
use super::{findings, sync};
use crate::engine_api::answer::identifier;
use crate::engine_api::probed;
use crate::model::{
    Authority, Known, Lag, Member, Objection, OlderDirectory, Pod, PodName, ProbeOutput, Role,
    Rule, Slot, SyncRule, SyncState, Topology,
};

/// Programs that read WAL from a server without being standbys.
const WAL_CLIENTS: &[&str] = &["pg_basebackup", "pg_receivewal", "barman_receive_wal"];

/// The `application_name` of a standby without a configured name.
const DEFAULT_APPLICATION_NAME: &str = "walreceiver";

/// A pod and the state of its server.
pub(in crate::engines) type ProbedPod<'a> = probed::ProbedPod<'a, Server, Details>;
pub(in crate::engines) type ProbedPods<'a> = probed::ProbedPods<'a, Server, Details>;

pub(in crate::engines) struct Details {
    /// The member's name in the cluster manager, if there is one.
    pub(in crate::engines) alias: Option<String>,
}

pub(in crate::engines) fn read_pods<'a>(
    pods: &[&'a Pod],
    outputs: &[&ProbeOutput],
) -> ProbedPods<'a> {
    probed::parse(pods, outputs, Server::read).with_details(|_| Details { alias: None })
}

impl ProbedPod<'_> {
    /// Whether this pod is the standby of that name; slots and some setups replace dashes with
    /// underscores.
    pub(in crate::engines) fn has_name(&self, name: &str) -> bool {
        let pod = self.pod.meta.name.as_str();
        name == pod || name == pod.replace('-', "_") || self.details.alias.as_deref() == Some(name)
    }

    /// Whether the pod has that IP address.
    pub(in crate::engines) fn has_address(&self, address: &str) -> bool {
        !address.is_empty() && self.pod.ip.as_deref() == Some(address)
    }

    /// Whether the server has that `cluster_name`: the default `application_name` of a standby.
    fn has_cluster_name(&self, name: &str) -> bool {
        let own = self
            .server
            .as_ref()
            .ok()
            .and_then(|server| server.settings.cluster_name.as_deref());
        !name.is_empty() && own == Some(name)
    }
}

/// The primary's state, or why there is no single primary to compare with.
type Primary<'a> = Result<&'a Server, String>;

/// Builds the topology.
pub(in crate::engines) fn topology(probed_pods: &ProbedPods<'_>) -> Topology {
    let primary = primary(probed_pods);
    let sync = primary.as_ref().ok().and_then(|server| sync::rule(server));
    let members = probed_pods.iter().map(|probed| {
        let row = primary
            .as_ref()
            .ok()
            .and_then(|server| find_replication_row(server, probed, probed_pods));
        match &probed.server {
            Ok(server) => member(probed, server, &primary, row, sync.as_ref()),
            Err(why) => unresponsive_member(probed, why, &primary, row, sync.as_ref()),
        }
    });
    let optional_sync = primary.as_ref().ok().and_then(|server| {
        let is_row_of = |row, probed| {
            find_replication_row(server, probed, probed_pods)
                .is_some_and(|own| std::ptr::eq(own, row))
        };
        sync::optional_part(server, |row| {
            Some(
                probed_pods
                    .iter()
                    .find(|probed| is_row_of(std::ptr::from_ref(row), probed))?
                    .pod
                    .name(),
            )
        })
    });
    let upstream = upstream(probed_pods);
    let mut topology = Topology {
        authority: Authority::Unknown,
        automatic_failover: None,
        has_lost_majority: false,
        separation: None,
        version: version(probed_pods, &primary),
        members: members.collect(),
        slots: probed_pods
            .responding()
            .flat_map(|(probed, server)| slots(probed.pod, server, probed_pods))
            .collect(),
        members_without_pod: standbys_without_pod(probed_pods, &primary),
        member_ids: BTreeMap::new(),
        listed_hosts: Vec::new(),
        cluster: upstream
            .as_ref()
            .map(|host| format!("standby of {}", identifier(host))),
        upstream,
        title: None,
        parts: Vec::from_iter(optional_sync),
        objections: probed_pods
            .responding()
            .filter_map(running_backup)
            .collect(),
        findings: probed_pods
            .responding()
            .flat_map(|(probed, server)| findings::server_findings(probed.pod, server))
            .collect(),
        sync,
    };
    topology
        .findings
        .extend(findings::primary_behind(&topology));
    topology.findings.extend(
        primary
            .ok()
            .and_then(|primary| findings::hidden_primary(primary, probed_pods)),
    );
    topology
}

/// Stopping a server aborts its base backups.
fn running_backup((probed, server): (&ProbedPod<'_>, &Server)) -> Option<Objection> {
    server.is_backed_up().then(|| {
        Rule::Backup
            .transient("a base backup of it is running")
            .about(probed.pod.name())
    })
}

/// Returns the server outside the database from which a standby streams, if no member is or might
/// be a primary.
fn upstream(probed_pods: &ProbedPods<'_>) -> Option<String> {
    probed_pods
        .iter()
        .all(|probed| {
            probed
                .server
                .as_ref()
                .is_ok_and(|server| server.in_recovery)
        })
        .then_some(())?;
    probed_pods.iter().find_map(|probed| {
        let host = probed.server()?.streaming_from()?;
        // The host may be a Service that leads to a member.
        let is_source = |(source, server): (&ProbedPod<'_>, &Server)| {
            source.is_host(host) || find_replication_row(server, probed, probed_pods).is_some()
        };
        (!probed_pods.responding().any(is_source)).then(|| identifier(host))
    })
}

/// Finds the primary; an error if there is none or more than one.
fn primary<'s>(probed_pods: &'s ProbedPods<'_>) -> Primary<'s> {
    let found: Vec<_> = probed_pods
        .servers()
        .filter(|server| !server.in_recovery)
        .collect();
    match found.as_slice() {
        [one] => Ok(*one),
        [] if probed_pods.iter().any(|probed| probed.server.is_err()) => {
            Err("no primary responded".to_owned())
        }
        [] => Err("no primary".to_owned()),
        several => Err(format!("{} primaries", several.len())),
    }
}

/// Returns the primary's version; without a primary, the version that all members have.
fn version(probed_pods: &ProbedPods<'_>, primary: &Primary<'_>) -> Known<String> {
    if let Ok(server) = primary {
        return Known::Value(server.short_version().to_owned());
    }
    probed_pods.version(Server::short_version)
}

/// Builds the member of a server that responded.
fn member(
    probed: &ProbedPod<'_>,
    server: &Server,
    primary: &Primary<'_>,
    row: Option<&Standby>,
    sync: Option<&SyncRule>,
) -> Member {
    let mut member = Member {
        role: Known::Value(if server.in_recovery {
            Role::Replica
        } else {
            Role::Primary
        }),
        name: name(probed),
        replay_paused: server.replay_paused.unwrap_or_default(),
        timeline: server.timeline(),
        position: if server.in_recovery {
            server.replay_lsn
        } else {
            server.current_lsn
        }
        .map(|lsn| lsn.to_string()),
        sessions: server.count_sessions(),
        connections: server.connections(),
        system_id: server.system_identifier.clone(),
        data_directory: server.settings.data_directory.clone(),
        linked_directories: (server.linked.iter())
            .flat_map(|paths| paths.split(':').skip(1))
            .map(str::to_owned)
            .collect(),
        older_directory: server
            .older_directory
            .as_deref()
            .and_then(OlderDirectory::parse),
        is_standalone: !server.in_recovery
            && server.timeline() == Some(1)
            && !server.standbys.iter().any(|row| is_member(server, row))
            && server.slots.iter().all(|slot| slot.slot_type != "physical"),
        // initdb puts its time into the upper half.
        initialised: server
            .system_identifier
            .as_ref()
            .and_then(|id| jiff::Timestamp::from_second(id.parse::<i64>().ok()? >> 32).ok()),
        slot: slot_of(probed, primary),
        followers: Some(server.standbys.iter().map(display_name).collect()),
        follower_addresses: follower_addresses(probed, server),
        ..Member::unknown(probed.pod.name(), "")
    };
    if server.in_recovery {
        let receiving = receiving(server, primary);
        member.lag = Some(lag(server, primary, &receiving, row));
        member.replication = replication(server, &receiving, row);
        member.receiving = Some(receiving);
        let fork = primary
            .as_ref()
            .ok()
            .and_then(|primary| primary.fork_from(server));
        let is_past_fork = fork.is_some() && server.wal_end().or(server.replay_lsn) > fork;
        member.awaits_delay = server.awaits_delay() && !is_past_fork;
        member.source.clone_from(&server.primary_host);
        member.sync = primary.as_ref().ok().and_then(|_| sync_state(row, sync));
    }
    member
}

fn follower_addresses(probed: &ProbedPod<'_>, server: &Server) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for row in &server.standbys {
        let address = row.client_addr.as_deref().unwrap_or_default();
        // The sidecar of a service mesh connects from within the pod.
        let is_remote = address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback());
        if is_remote && !probed.has_address(address) {
            found.push((display_name(row), address.to_owned()));
        }
    }
    found
}

/// Builds the member of a server that did not respond, from what the primary reports about it.
fn unresponsive_member(
    probed: &ProbedPod<'_>,
    why: &str,
    primary: &Primary<'_>,
    row: Option<&Standby>,
    sync: Option<&SyncRule>,
) -> Member {
    Member {
        name: name(probed),
        sync: row.and_then(|row| sync_state(Some(row), sync)),
        slot: slot_of(probed, primary),
        ..Member::unknown(probed.pod.name(), why)
    }
}

/// Finds the primary's slot for a member: the slot that its WAL receiver uses, else the slot of its
/// name.
fn slot_of(probed: &ProbedPod<'_>, primary: &Primary<'_>) -> Option<String> {
    let slots = &primary.as_ref().ok()?.slots;
    let reported = probed
        .server()
        .and_then(|server| server.wal_receiver.as_ref()?.slot_name.as_deref());
    let reads = |slot: &&SlotRow| match reported.filter(|name| !name.is_empty()) {
        Some(name) => slot.slot_name == name,
        None => slot.slot_type == "physical" && probed.has_name(&slot.slot_name),
    };
    slots.iter().find(reads).map(|slot| slot.slot_name.clone())
}

/// Returns the name in the cluster manager if it differs from the pod's.
fn name(probed: &ProbedPod<'_>) -> Option<String> {
    probed
        .details
        .alias
        .clone()
        .filter(|alias| *alias != probed.pod.meta.name)
}

/// Whether a standby receives the primary's WAL.
///
/// A diverged standby can keep a WAL receiver that waits, or that streams an old timeline from
/// another standby.
fn receiving(server: &Server, primary: &Primary<'_>) -> Known<bool> {
    let Some(receiver) = &server.wal_receiver else {
        return Known::Value(false);
    };
    let Some(status) = &receiver.status else {
        return Known::unknown(server.permission_error("pg_stat_wal_receiver"));
    };
    Known::Value(
        status == "streaming"
            && primary
                .as_ref()
                .map_or(true, |primary| !timelines_differ(server, primary)),
    )
}

fn timelines_differ(server: &Server, primary: &Server) -> bool {
    matches!((server.timeline(), primary.timeline()), (Some(own), Some(other)) if own != other)
}

fn system_ids_differ(server: &Server, primary: &Server) -> bool {
    matches!(
        (&server.system_identifier, &primary.system_identifier),
        (Some(own), Some(other)) if own != other
    )
}

/// Computes the lag of a standby.
///
/// The servers are queried one after another: a standby queried after the primary can be ahead of
/// it, which counts as 0. It is really ahead if the primary has not sent that WAL, for example
/// after it was restored from an older volume.
fn lag(
    server: &Server,
    primary: &Primary<'_>,
    receiving: &Known<bool>,
    row: Option<&Standby>,
) -> Lag {
    let primary = match comparable_primary(server, primary, receiving) {
        Ok(primary) => primary,
        Err(why) => return Lag::unknown(why),
    };
    let Some((written, replayed)) = primary.current_lsn.zip(server.replay_lsn) else {
        let why = "no WAL position reported";
        return Lag::unknown(why);
    };
    let is_unsent = row.map_or(primary.standbys.is_empty(), |row| {
        row.sent_lsn.is_some_and(|sent| row.replay_lsn > Some(sent))
    });
    if replayed > written && is_unsent {
        let why = format!(
            "{} ahead of the primary",
            crate::phrase::bytes(replayed.0 - written.0)
        );
        return Lag::unknown(why);
    }
    Lag::new(
        Known::Value(written.0.saturating_sub(replayed.0)),
        delay(server, primary, row),
    )
}

/// Returns the primary if its WAL position can be compared with the standby's.
fn comparable_primary<'p>(
    server: &Server,
    primary: &Primary<'p>,
    receiving: &Known<bool>,
) -> Primary<'p> {
    let primary = primary.clone()?;
    match (server.timeline(), primary.timeline(), receiving) {
        _ if system_ids_differ(server, primary) => {
            Err("system identifier differs from the primary's".to_owned())
        }
        (Some(own), Some(other), _) if own != other => {
            Err(format!("on timeline {own}, the primary on {other}"))
        }
        // The last WAL position of a disconnected standby does not show the current lag.
        (_, _, Known::Value(false)) => Err("disconnected".to_owned()),
        (_, _, Known::Unknown(why)) => Err(why.clone()),
        (_, _, Known::Value(true)) => Ok(primary),
    }
}

/// Returns the age of the last transaction that a streaming standby has replayed; 0 once it has
/// replayed all WAL.
///
/// All WAL is what the primary had flushed. Without this rule, the delay would grow on an idle
/// cluster.
fn delay(server: &Server, primary: &Server, row: Option<&Standby>) -> Known<u64> {
    let has_all = |replayed| primary.flush_lsn.is_some_and(|flushed| replayed >= flushed);
    if [server.replay_lsn, row.and_then(|row| row.replay_lsn)]
        .into_iter()
        .flatten()
        .any(has_all)
    {
        return Known::Value(0);
    }
    let age = server
        .replay_age_ms
        .map(|age| u64::try_from(age).unwrap_or_default());
    Known::or_unknown(age, "no transaction replayed since the server started")
}

/// Returns the replication state: the primary's view while connected, because it is more precise.
fn replication(server: &Server, receiving: &Known<bool>, row: Option<&Standby>) -> Option<String> {
    let own = server
        .wal_receiver
        .as_ref()
        .and_then(|receiver| receiver.status.as_deref().map(identifier));
    let on_primary = row.and_then(|row| row.state.as_deref().map(identifier));
    if *receiving == Known::Value(false) {
        own
    } else {
        on_primary.or(own)
    }
}

/// Whether commits wait for a standby; without `synchronous_standby_names` they never do.
fn sync_state(row: Option<&Standby>, rule: Option<&SyncRule>) -> Option<SyncState> {
    if rule.is_none() {
        return Some(SyncState::Async);
    }
    match row?.sync_state.as_deref()? {
        "async" => Some(SyncState::Async),
        "potential" => Some(SyncState::Potential),
        "sync" => Some(SyncState::Sync),
        "quorum" => Some(SyncState::Quorum),
        _ => None,
    }
}

/// Finds the row of `pg_stat_replication` that belongs to a pod.
fn find_replication_row<'s>(
    primary: &'s Server,
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
) -> Option<&'s Standby> {
    let serves = |row: &&Standby| {
        is_member(primary, row)
            && find_standby_pod(primary, row, probed_pods)
                .is_some_and(|owner| owner.pod.meta.name == probed.pod.meta.name)
    };
    // Behind a proxy, no address distinguishes two standbys of one name. The slower one counts.
    let rows = primary.standbys.iter().filter(serves);
    rows.min_by_key(|row| row.replay_lsn)
}

/// Whether a row of `pg_stat_replication` is a standby, not a backup, WAL archiver or logical
/// decoder.
pub(super) fn is_member(server: &Server, row: &Standby) -> bool {
    let client = row
        .application_name
        .as_deref()
        .is_some_and(|name| WAL_CLIENTS.contains(&name));
    !client && row.state.as_deref() != Some("backup") && !server.is_logical_walsender(row.pid)
}

/// Finds the pod of a standby. Any standby can connect under the name of another one, so a name
/// from another address counts only if a proxy may have replaced the address of that pod.
pub(super) fn find_standby_pod<'s, 'p>(
    server: &Server,
    row: &Standby,
    probed_pods: &'s ProbedPods<'p>,
) -> Option<&'s ProbedPod<'p>> {
    let claimed = find_claimed_pod(row, probed_pods)?;
    if claimed.has_address(row.client_addr.as_deref().unwrap_or_default()) {
        return Some(claimed);
    }

    let is_streaming = claimed.server().and_then(Server::streaming_from).is_some();
    for other in &server.standbys {
        let Some(pod) = find_claimed_pod(other, probed_pods) else {
            continue;
        };
        let address = other.client_addr.as_deref().unwrap_or_default();
        if !is_member(server, other) || !pod.has_address(address) {
            continue;
        }
        // The server sees the addresses of pods. The claimed one may still connect through a proxy.
        if pod.name() == claimed.name() || (claimed.pod.ip.is_some() && !is_streaming) {
            return None;
        }
    }
    Some(claimed)
}

/// Finds the pod of a standby by name, then by address, then by `cluster_name`. More than one match
/// counts as none: many clusters give all members the same name, and pods on the host network share
/// addresses.
fn find_claimed_pod<'s, 'p>(
    row: &Standby,
    probed_pods: &'s ProbedPods<'p>,
) -> Option<&'s ProbedPod<'p>> {
    let name = row.application_name.as_deref().unwrap_or_default();
    let address = row.client_addr.as_deref().unwrap_or_default();
    probed_pods
        .find_unique(|probed| probed.has_name(name))
        .or_else(|| probed_pods.find_unique(|probed| probed.has_address(address)))
        .or_else(|| probed_pods.find_unique(|probed| probed.has_cluster_name(name)))
}

/// Lists the standbys without a pod. Without a response of the primary, its standbys are unknown.
fn standbys_without_pod(probed_pods: &ProbedPods<'_>, primary: &Primary<'_>) -> Known<Vec<String>> {
    let rows = probed_pods.responding().flat_map(|(_, server)| {
        server.standbys.iter().filter(|row| {
            is_member(server, row) && find_standby_pod(server, row, probed_pods).is_none()
        })
    });
    let names: BTreeSet<String> = rows.map(display_name).collect();
    match primary {
        Err(why) if names.is_empty() => Known::unknown(why),
        Ok(_) | Err(_) => Known::Value(names.into_iter().collect()),
    }
}

/// Returns the standby's name as its upstream reports it; a standby without a configured name is
/// shown by its address.
pub(super) fn display_name(row: &Standby) -> String {
    let name = row.application_name.as_deref().unwrap_or_default();
    let address = row.client_addr.as_deref();
    let address = address.map_or_else(|| "local socket".to_owned(), identifier);
    if name.is_empty() || name == DEFAULT_APPLICATION_NAME {
        format!("{DEFAULT_APPLICATION_NAME} at {address}")
    } else {
        identifier(name)
    }
}

/// Finds the member that a slot retains WAL for: the one that uses it, else the one of its name.
pub(super) fn slot_consumer(
    row: &SlotRow,
    server: &Server,
    probed_pods: &ProbedPods<'_>,
) -> Option<PodName> {
    if row.slot_type != "physical" {
        return None;
    }
    let reads = |standby: &&Standby| row.active_pid.is_some() && standby.pid == row.active_pid;
    let connected = server
        .standbys
        .iter()
        .find(reads)
        .and_then(|standby| find_standby_pod(server, standby, probed_pods));
    let named = || {
        probed_pods
            .iter()
            .find(|probed| probed.has_name(&row.slot_name))
    };
    connected.or_else(named).map(|probed| probed.pod.name())
}

/// Lists the replication slots of a server.
fn slots(pod: &Pod, server: &Server, probed_pods: &ProbedPods<'_>) -> Vec<Slot> {
    let slot = |row: &SlotRow| Slot {
        pod: pod.name(),
        name: row.slot_name.clone(),
        reader: slot_consumer(row, server, probed_pods),
        logical: row.slot_type == "logical",
        active: row.active,
        is_of_rebuild: super::slots::is_of_rebuild(row, probed_pods),
        retained_bytes: row
            .retained_bytes
            .map(|bytes| u64::try_from(bytes).unwrap_or_default()),
        spare_bytes: row
            .safe_wal_size
            .map(|bytes| u64::try_from(bytes).unwrap_or_default()),
        state: row.wal_status.clone(),
    };
    server.slots.iter().map(slot).collect()
}
