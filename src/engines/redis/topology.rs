//! Builds the topology from all answers: a master with its replicas, or the nodes of a cluster.

use std::collections::BTreeSet;

use super::sentinel::{self, MonitoredMaster};
use super::server::{ConnectedReplica, Server};
use super::{cluster, findings, objections, recognise, sentinel_set};
use crate::engine_api::answer::identifier;
use crate::engine_api::fingerprint::Recognition;
use crate::engine_api::operation::Definition;
use crate::engine_api::probed;
use crate::model::{
    Known, Lag, Member, Part, Pod, ProbeOutput, Role, Sessions, Topology, Workload,
};
use crate::phrase::{count, few};
use crate::plan::{ObjectRef, Process};

/// A pod with its server and its sentinel.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Server, Details>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Server, Details>;

pub(super) struct Details {
    /// The masters that its sentinel monitors, or the reason why they are unknown; `None` without a
    /// sentinel.
    pub(super) sentinel: Option<Result<Vec<MonitoredMaster>, String>>,
    /// Its master, as each of the sentinels in other pods reports it.
    pub(super) outside: Option<Result<Vec<MonitoredMaster>, String>>,
}

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, Server::read).with_details(|pod| Details {
        sentinel: sentinel::read(outputs, pod),
        outside: sentinel::read_outside(outputs, pod),
    })
}

impl ProbedPod<'_> {
    /// What the sentinel of this pod reports, or else those that monitor its server from other
    /// pods.
    pub(super) fn sentinel_views(&self) -> Option<&Result<Vec<MonitoredMaster>, String>> {
        self.details
            .sentinel
            .as_ref()
            .or(self.details.outside.as_ref())
    }

    /// Names them in a sentence.
    pub(super) fn sentinel_name(&self) -> String {
        if self.details.sentinel.is_some() {
            format!("the sentinel of {}", self.name())
        } else {
            "a sentinel".to_owned()
        }
    }

    /// The command for the sentinel of this pod, or else the one for those in other pods.
    pub(super) fn ask_sentinel(
        &self,
        [own, outside]: [Definition; 2],
        master: &str,
    ) -> Option<Process> {
        let (container, operation) = match recognise::sentinel(self.pod) {
            Some(container) => (container, own),
            None => (recognise::FINGERPRINT.container(self.pod)?, outside),
        };
        Some(Process {
            pod: ObjectRef::of(&self.pod.meta),
            container,
            operation: operation.with(&[master]),
        })
    }

    /// Whether the server reports that it is a master.
    pub(super) fn is_master(&self) -> bool {
        self.server()
            .is_some_and(|server| server.upstream.is_none())
    }
}

/// Whether the servers are nodes of a Redis Cluster.
pub(super) fn is_cluster(probed_pods: &ProbedPods<'_>) -> bool {
    probed_pods.servers().any(|server| server.in_cluster)
}

pub(super) fn has_sentinels(probed_pods: &ProbedPods<'_>) -> bool {
    probed_pods
        .iter()
        .any(|probed| probed.sentinel_views().is_some())
}

/// Whether Sentinel or Redis Cluster demotes a master that returns after a failover.
pub(super) fn is_managed(probed_pods: &ProbedPods<'_>) -> bool {
    is_cluster(probed_pods) || has_sentinels(probed_pods)
}

/// Builds the topology.
pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    if sentinel_set::is_one(workload) {
        return sentinel_set::topology(&probed_pods);
    }
    let topology = if is_cluster(&probed_pods) {
        cluster::topology(workload, &probed_pods)
    } else {
        probed_pods.compare_primaries(
            master_and_replicas(workload, &probed_pods),
            Server::unshared,
        )
    };
    let title = probed_pods
        .iter()
        .find_map(|probed| Some(probed.server()?.version.title.to_owned()));
    Topology {
        version: probed_pods.version(|server| &server.version.number),
        title,
        ..topology
    }
}

/// The only master, or the reason why there is none to compare with.
type Master<'s> = Result<&'s Server, String>;

/// Builds the topology of a master and its replicas.
fn master_and_replicas(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Topology {
    let (master, upstream) = (master(probed_pods), upstream(probed_pods));
    Topology {
        members: probed_pods
            .iter()
            .map(|probed| member(probed, probed_pods, &master))
            .collect(),
        cluster: summary(upstream.as_deref(), probed_pods),
        automatic_failover: super::automatic_failover::announcement(probed_pods),
        upstream,
        parts: sentinel_votes(probed_pods),
        objections: probed_pods
            .iter()
            .flat_map(objections::sentinel_blockers)
            .chain(objections::replica_blockers(probed_pods))
            .collect(),
        findings: findings::replication_findings(workload, probed_pods),
        ..Topology::unknown([], "Redis does not store its members")
    }
}

/// The voters of a failover, as the sentinel of each pod lists them.
pub(super) fn sentinel_votes(probed_pods: &ProbedPods<'_>) -> Vec<Part> {
    let mut votes = Vec::new();
    for probed in probed_pods {
        for monitored in probed.details.sentinel.iter().flatten().flatten() {
            votes.push(monitored.voters(probed, probed_pods));
        }
    }
    votes
}

fn master<'s>(probed_pods: &'s ProbedPods<'_>) -> Master<'s> {
    let found: Vec<&Server> = probed_pods
        .iter()
        .filter(|probed| probed.is_master())
        .filter_map(ProbedPod::server)
        .collect();
    match found.as_slice() {
        [one] => Ok(*one),
        [] if probed_pods.iter().any(|probed| probed.server.is_err()) => {
            Err("no master answered".to_owned())
        }
        [] => Err("no master in this StatefulSet".to_owned()),
        several => Err(format!("{} masters", several.len())),
    }
}

/// Returns the master outside the StatefulSet, if no member is or might be a master. Only a link
/// that is up proves that it exists: otherwise the configured host may be a deleted pod.
fn upstream(probed_pods: &ProbedPods<'_>) -> Option<String> {
    if probed_pods
        .iter()
        .any(|probed| probed.is_master() || probed.server.is_err())
    {
        return None;
    }
    let upstreams = probed_pods
        .iter()
        .filter_map(|probed| probed.server()?.upstream.as_ref());
    let outside = |host: &str| !probed_pods.iter().any(|probed| probed.is_host(host));
    let found: BTreeSet<String> = upstreams
        .filter(|upstream| upstream.is_up && outside(&upstream.host))
        .map(|upstream| format!("{}:{}", upstream.host, upstream.port))
        .collect();
    (found.len() == 1)
        .then(|| found.into_iter().next())
        .flatten()
}

fn member(probed: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>, master: &Master<'_>) -> Member {
    let server = match &probed.server {
        Ok(server) => server,
        Err(why) => return Member::unknown(probed.pod.name(), why),
    };
    let role = if server.upstream.is_some() {
        Role::Replica
    } else {
        Role::Primary
    };
    Member {
        role: Known::Value(role),
        ..base_member(probed, server, probed_pods, master)
    }
}

/// Describes a server, without its role, which depends on whether it is in a cluster.
pub(super) fn base_member(
    probed: &ProbedPod<'_>,
    server: &Server,
    probed_pods: &ProbedPods<'_>,
    master: &Result<&Server, String>,
) -> Member {
    let sessions = server.clients.clone().map(|unclassified| Sessions {
        unclassified,
        ..Sessions::default()
    });
    let mut member = Member {
        sessions,
        connections: server.connections,
        refused_writes: server.refused_writes,
        position: Some(server.offset.to_string()),
        history_id: Some(identifier(&server.replication_id)),
        keys: server.keys.value().copied(),
        is_empty: server.keys == Known::Value(0),
        // The offset advances only once a replica has connected.
        is_standalone: server.offset == 0
            && server.followers.is_empty()
            && server.previous_history.is_none(),
        followers: Some(
            server
                .followers
                .iter()
                .map(|follower| display_name(follower, probed, probed_pods))
                .collect(),
        ),
        ..Member::unknown(probed.pod.name(), "")
    };
    if server.persists != Known::Value(false) {
        member.snapshot_file = server.snapshot.value().cloned();
        member.older_directory.clone_from(&server.older_directory);
    }
    if let Some(upstream) = &server.upstream {
        let is_up = upstream.is_up
            && !matches!(master, Ok(master) if master.replication_id != server.replication_id);
        member.replication = Some(match (upstream.is_up, upstream.is_syncing) {
            (_, true) => "syncing".to_owned(),
            (true, false) if is_up => "online".to_owned(),
            (true, false) => format!("replicates from {}:{}", upstream.host, upstream.port),
            (false, false) => "link down".to_owned(),
        });
        member.receiving = Some(Known::Value(is_up));
        member.source = Some(upstream.host.clone());
        member.has_foreign_source = upstream.is_up && !upstream.is_syncing && !is_up;
        member.lag = Some(lag(probed, server, is_up, master));
    }
    member
}

/// Returns the lag of a replica.
///
/// The servers are probed one after another, and the offset that the master lists is up to a second
/// old. So the replica's own offset counts if it is higher.
fn lag(
    probed: &ProbedPod<'_>,
    server: &Server,
    is_up: bool,
    master: &Result<&Server, String>,
) -> Lag {
    let master = match master {
        Ok(_) if !is_up => Err("disconnected"),
        Ok(master) => server
            .comparable_offset(master)
            .map(|offset| (*master, offset))
            .ok_or("replication ID differs from the master's"),
        Err(why) => Err(why.as_str()),
    };
    let (master, offset) = match master {
        Ok(both) => both,
        Err(why) => return Lag::unknown(why),
    };
    // Any replica can announce the address of another one, and acknowledge any offset.
    let rows = master
        .followers
        .iter()
        .filter(|follower| probed.is_host(&follower.host));
    let row = rows.min_by_key(|follower| follower.offset);
    let replica_offset = row
        .and_then(|row| row.offset)
        .map_or(offset, |confirmed| confirmed.max(offset));
    let bytes = master.offset.saturating_sub(replica_offset);
    // Redis does not record the age of changes. Use the time since the last acknowledgement, in
    // whole seconds.
    let since_ack = row
        .and_then(|row| row.last_ack_seconds)
        .map(|seconds| seconds * 1000);
    let delay_ms = if bytes == 0 { Some(0) } else { since_ack };
    Lag::new(
        Known::Value(bytes),
        Known::or_unknown(delay_ms, "not listed by the master"),
    )
}

/// Returns the name of a replica of `source`: its pod, or else its address.
fn display_name(
    follower: &ConnectedReplica,
    source: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
) -> String {
    match probed_pods
        .iter()
        .find(|probed| probed.is_host(&follower.host))
    {
        Some(probed) if may_replicate_from(probed, source) => probed.name().to_owned(),
        Some(_) | None => identifier(&format!("{}:{}", follower.host, follower.port)),
    }
}

/// Any replica can announce the address of a member, so the answer of that member must agree.
fn may_replicate_from(replica: &ProbedPod<'_>, source: &ProbedPod<'_>) -> bool {
    let Some(server) = replica.server() else {
        return true;
    };
    // A replica may reach its master through a Service.
    server
        .upstream
        .as_ref()
        .is_some_and(|upstream| source.is_master() || source.is_host(&upstream.host))
}

/// Describes a master outside the StatefulSet, and the sentinels.
fn summary(upstream: Option<&str>, probed_pods: &ProbedPods<'_>) -> Option<String> {
    let upstream =
        upstream.map(|upstream| format!("all replicate from {upstream} outside this StatefulSet"));
    let parts: Vec<String> = upstream
        .into_iter()
        .chain(sentinel_summary(probed_pods))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Describes the sentinels: "3 sentinels for mymaster, quorum 2".
pub(super) fn sentinel_summary(probed_pods: &ProbedPods<'_>) -> Option<String> {
    let sentinels: Vec<_> = probed_pods
        .iter()
        .filter_map(|probed| probed.details.sentinel.as_ref())
        .collect();
    let monitored: Vec<&MonitoredMaster> = sentinels
        .iter()
        .filter_map(|sentinel| sentinel.as_ref().ok())
        .flatten()
        .collect();
    if sentinels.is_empty() {
        let outside = probed_pods
            .iter()
            .find_map(|probed| probed.details.outside.as_ref()?.as_ref().ok())?;
        let MonitoredMaster { name, quorum, .. } = outside.first()?;
        return Some(format!(
            "{} in other pods for {name}, quorum {quorum}",
            count(outside.len(), "sentinel")
        ));
    }
    let names: BTreeSet<&str> = monitored
        .iter()
        .map(|monitored| monitored.name.as_str())
        .collect();
    let quorums: BTreeSet<u32> = monitored.iter().map(|monitored| monitored.quorum).collect();
    let quorum = if let [quorum] = Vec::from_iter(quorums)[..] {
        format!(", quorum {quorum}")
    } else {
        String::new()
    };
    let masters = if names.is_empty() {
        "no master".to_owned()
    } else {
        few(&Vec::from_iter(names))
    };
    Some(format!(
        "{} for {masters}{quorum}",
        count(sentinels.len(), "sentinel")
    ))
}
