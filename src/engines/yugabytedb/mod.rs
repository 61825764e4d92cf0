//! YugabyteDB: a StatefulSet of masters, which store the metadata, and one of tablet servers, which
//! store the data.
//!
//! One probe per pod: `yb-admin` queries the leader of the masters (`probe.sh`). Never tested
//! against a real server: the output in `tests/data/yugabytedb/documented` was written from its
//! documentation and source code.

mod removal;
#[cfg(test)]
mod tests;
mod universe;

use crate::engine_api::answer::identifier;
use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::script::single_probe;
use crate::engine_api::{Engine, LeaderTransfer, RemovalMethod, Resync, probed};
use crate::model::{Objection, Part, PartCopy, Pod, ProbeOutput, Rule, Topology, Workload};
use crate::phrase::{count, few};
use universe::{ListedServer, Universe};

/// Name of the engine and ID of the probe.
const ID: &str = "yugabytedb";

/// Queries the masters, or runs a `yb-admin` command.
const SCRIPT: &str = concat!(include_str!("../sections.sh"), include_str!("probe.sh"));

/// How a workload is recognised as YugabyteDB. Ports 9042 and 7000 could also be Cassandra.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("yb-master")),
        ("app.kubernetes.io/name", Some("yb-tserver")),
        ("app", Some("yb-master")),
        ("app", Some("yb-tserver")),
    ],
    images: &["yugabyte", "yugabytedb"],
    sidecars: &[
        "cleanup",
        "ui",
        "controller",
        "exporter",
        "operator",
        "client",
        "init",
    ],
    ports: &[&[7000, 7100], &[9000, 9100]],
    variables: &[],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "YugabyteDB",
    directories: r#"configured "fs_data_dirs fs_wal_dirs base_dir""#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::ServerState>>],
    leader_transfer: LeaderTransfer::Manual(
        "each tablet has its own leader, and so have the masters: `yb-admin \
         master_leader_stepdown` moves the leader of the masters, `yb-admin \
         change_leader_blacklist ADD HOST:9100` moves the tablet leaders off a server",
    ),
    resync: Resync::Manual {
        why: "no plan replaces a server of YugabyteDB",
        steps: "delete its PVCs and its pod; for a master, then replace its entry with \
                `yb-admin change_master_config`",
    },
    role_probes: &[ID],
    operations: removal::OPERATIONS,
    peer_ports: &[7100, 9100],
    log_files: Some("/mnt/disk0/yb-data/*/logs/*.WARNING"),
    ..Engine::UNKNOWN
};

fn read(_: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, Universe::read);
    let mut topology = peers::topology(&probed_pods, |probed| peer(probed.pod, probed.answer()?));
    topology
        .objections
        .extend(peers::unresponsive_peers(&topology.members, outputs));
    topology.cluster = probed_pods.servers().next().map(summary);
    topology
}

/// Whether a server belongs to a pod. The masters list it by IP address or DNS name.
fn belongs_to(row: &ListedServer<'_>, pod: &Pod) -> bool {
    let host = row
        .address
        .rsplit_once(':')
        .map_or(row.address, |(host, _)| host);
    pod.is_host(host)
}

fn peer(pod: &Pod, universe: &Universe<'_>) -> Result<Peer, String> {
    let servers = universe.servers.as_ref().map_err(Clone::clone);
    let server = servers
        .as_ref()
        .ok()
        .and_then(|all| all.iter().find(|row| belongs_to(row, pod)));
    let master = universe.masters.iter().find(|row| belongs_to(row, pod));
    let Some(row) = server.or(master) else {
        // The server counts as unregistered only if the list of tablet servers is known, too.
        return servers.map(|_| unlisted_peer(pod, universe));
    };
    let tablets = universe
        .tablets
        .as_ref()
        .ok()
        .filter(|_| server.is_some())
        .map(|number| count(*number, "tablet"));
    let shown_as = match row.role {
        Some(role) if row.is_alive() => role.to_ascii_lowercase(),
        _ if row.is_alive() && universe.is_blacklisted(row) => "drained".to_owned(),
        _ => row.state.to_owned(),
    };
    Ok(Peer {
        serves: row.is_alive(),
        shown_as: Some(shown_as),
        share: tablets,
        parts: server
            .and_then(|_| tablets_of(pod, universe))
            .into_iter()
            .chain(master.map(|_| masters(pod, universe)))
            .collect(),
        objections: server.map_or_default(|row| server_objections(row, universe)),
        ..unlisted_peer(pod, universe)
    })
}

/// A pod whose server is not registered with the masters.
fn unlisted_peer(pod: &Pod, universe: &Universe<'_>) -> Peer {
    Peer {
        serves: false,
        shown_as: Some("not registered".to_owned()),
        version: universe.version.clone(),
        ..Peer::named(pod.meta.name.clone())
    }
}

fn masters(pod: &Pod, universe: &Universe<'_>) -> Part {
    let vote = |row: &ListedServer<'_>| {
        PartCopy::new(belongs_to(row, pod).then(|| pod.name()), row.is_alive())
    };
    Part::voters("master", universe.masters.iter().map(vote))
}

/// Any tablet of a server. The other replicas count as in sync, because [`server_objections`] has
/// those that are not.
fn tablets_of(pod: &Pod, universe: &Universe<'_>) -> Option<Part> {
    let factor = *universe.replication_factor.as_ref().ok()?;
    Some(Part::voters(
        "tablet replica",
        PartCopy::counted(pod.name(), factor, factor),
    ))
}

/// Objections against stopping a tablet server: every tablet needs a majority of its replicas, so
/// all others must be available.
fn server_objections(own: &ListedServer<'_>, universe: &Universe<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    match &universe.is_needed {
        Ok(false) => {}
        Ok(true) => found.push(Rule::Quorum.transient("tablets would lose their quorum")),
        Err(why) => found.push(Rule::Quorum.unknown(format!(
            "it is unknown whether the tablets keep their quorum ({why})"
        ))),
    }
    if let Err(why) = &universe.replication_factor {
        found.push(Rule::Quorum.unknown(format!("the replication factor is unknown ({why})")));
    }
    match &universe.under_replicated {
        Ok(0) => return found,
        Ok(some) => found
            .push(Rule::CopyKept.transient(format!("{} too few replicas", tablets_have(*some)))),
        // A server that was removed stays in the list as dead, which does not matter when no tablet
        // lacks a replica.
        Err(why) => {
            let servers = universe.servers.iter().flatten();
            let dead: Vec<&str> = servers
                .filter(|row| !row.is_alive() && row.uuid != own.uuid)
                .map(|row| row.address)
                .collect();
            found.push(if dead.is_empty() {
                Rule::CopyKept.unknown(format!(
                    "it is unknown whether tablets have too few replicas ({why})"
                ))
            } else {
                Rule::MemberDown.transient(format!("{} not alive", few(&dead)))
            });
        }
    }
    found
}

fn tablets_have(tablets: usize) -> String {
    format!(
        "{} {}",
        count(tablets, "tablet"),
        if tablets == 1 { "has" } else { "have" }
    )
}

/// Summarizes the universe: "3 masters, led by yb-master-1:7100, 3 of 3 tablet servers alive".
fn summary(universe: &Universe<'_>) -> String {
    let mut parts = vec![count(universe.masters.len(), "master")];
    let leader = universe
        .masters
        .iter()
        .find(|row| row.role == Some("LEADER"));
    parts.push(leader.map_or_else(
        || "no leader".to_owned(),
        |row| format!("led by {}", identifier(row.address)),
    ));
    if let Ok(servers) = &universe.servers {
        let alive = servers.iter().filter(|row| row.is_alive()).count();
        parts.push(format!(
            "{alive} of {} alive",
            count(servers.len(), "tablet server")
        ));
    }
    parts.join(", ")
}
