//! Citus: PostgreSQL servers with a coordinator, which clients connect to, and workers, which have
//! the shards.
//!
//! Every server is queried like plain PostgreSQL, and for its view of `pg_dist_node`. Changes run
//! on the coordinator, through any server: the servers can connect to each other without a password
//! from this program. `tests/data/citus` was recorded from Citus 13.0.5 and 15.0.

mod operations;
mod promotion;
mod removal;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::engine_api::addition::unlisted_member;
use crate::engine_api::answer::{self, identifier, stdout_of};
use crate::engine_api::condition::judge;
use crate::engine_api::fingerprint::{Fingerprint, Recognition};
use crate::engine_api::probed::ProbedPod;
use crate::engine_api::script::probe_argv;
use crate::engine_api::{
    AdditionMethod, Copies, Engine, Evidence, LeaderTransfer, Promoter, RemovalMethod,
};
use crate::engines::postgres;
use crate::model::{ContainerName, Known, Pod, Probe, ProbeOutput, Role, Rule, Topology, Workload};
use crate::phrase::{count, few};

/// Identifies the output of the query.
const ID: &str = "citus";

/// Runs a statement that changes nothing.
const PROBE_SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("../postgres/server.sh"),
    include_str!("run.sh"),
    "run \"$1\"\n"
);

/// Reads the node metadata. Shards of reference tables do not count: every node has a copy.
const STATEMENT: &str = "SELECT json_build_object(
    'version', (SELECT extversion FROM pg_extension WHERE extname = 'citus'),
    'group', (SELECT groupid FROM pg_dist_local_group),
    'nodes', (SELECT coalesce(json_agg(node), '[]') FROM pg_dist_node AS node),
    'shards', (SELECT coalesce(json_object_agg(groupid, number), '{}') FROM (
        SELECT groupid, count(*) AS number FROM pg_dist_placement JOIN pg_dist_shard USING (shardid)
        JOIN pg_dist_partition USING (logicalrelid)
        WHERE partmethod <> 'n' OR (repmodel <> 't' AND colocationid <> 0) GROUP BY 1) AS held),
    'databases', (SELECT coalesce(json_agg(datname), '[]') FROM pg_database
        WHERE NOT datistemplate AND datname NOT IN (current_database(), 'postgres')))";

const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[],
    images: &["citus"],
    sidecars: &["exporter", "pgbouncer", "backup", "manager", "init"],
    ports: &[],
    variables: &[],
};

/// The node metadata on one server.
#[derive(Deserialize)]
struct NodeList {
    version: Option<String>,
    group: i32,
    nodes: Vec<CitusNode>,
    shards: BTreeMap<String, usize>,
    /// The other databases of the server. Each has its own metadata.
    #[serde(default)]
    databases: Vec<String>,
}

/// A row of `pg_dist_node`.
#[derive(Deserialize)]
struct CitusNode {
    nodeid: i32,
    groupid: i32,
    nodename: String,
    nodeport: u16,
    shouldhaveshards: bool,
}

impl NodeList {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let text = stdout_of(outputs, pod, ID)?;
        let mut list: Self = serde_json::from_str(text).map_err(answer::unexpected)?;
        // A removed worker reports the coordinator's group, and keeps its old metadata, in which it
        // is listed itself.
        if list
            .nodes
            .iter()
            .any(|node| node.groupid != list.group && pod.is_host(&node.nodename))
        {
            list.nodes.clear();
        }
        if list.version.is_none() {
            Err("extension citus not found in this database".to_owned())
        } else {
            Ok(list)
        }
    }

    /// Why the server may have shards that were not counted.
    fn other_databases(&self) -> Option<String> {
        (!self.databases.is_empty()).then(|| {
            let names: Vec<String> = self.databases.iter().map(|name| identifier(name)).collect();
            format!("the shards in {} are unknown", few(&names))
        })
    }

    /// Whether it is the coordinator: group 0 with metadata. A removed worker has group 0, too, but
    /// no metadata.
    fn is_coordinator(&self) -> bool {
        self.group == 0 && !self.nodes.is_empty()
    }

    fn role(&self) -> String {
        match self.group {
            _ if self.nodes.is_empty() => "not in cluster".to_owned(),
            0 => "coordinator".to_owned(),
            group => format!("worker {group}"),
        }
    }

    /// Counts the shards in the server's own group.
    fn shards(&self) -> usize {
        self.shards
            .get(&self.group.to_string())
            .copied()
            .unwrap_or_default()
    }
}

/// Returns the metadata of a server that has some: a removed worker has none.
fn metadata<'s>(probed: &'s ProbedPod<'_, NodeList>) -> Result<&'s NodeList, String> {
    let list = probed.answer()?;
    if list.nodes.is_empty() {
        Err(format!("{} lists no other nodes", probed.name()))
    } else {
        Ok(list)
    }
}

/// The group of a pod, if Patroni has labelled it as a part of the same cluster as `member`.
pub(crate) fn citus_group(pod: &Pod, member: &Pod) -> Option<u32> {
    let labels = &pod.meta.labels;
    if labels.get("cluster-name")? != member.meta.labels.get("cluster-name")? {
        return None;
    }
    labels.get("citus-group")?.parse().ok()
}

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "Citus, PostgreSQL",
    // The coordinator and each worker have a primary of their own.
    spans_statefulsets: false,
    is_verified: true,
    has_postgres_poolers: true,
    recognition: &Characteristics,
    probes,
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<removal::NodeCheck>,
        judge::<postgres::RemovalCheck>,
        judge::<postgres::PromotionCheck>,
    ],
    leader_transfer: LeaderTransfer::Manual(
        "every worker accepts writes for its own shards: move one with `SELECT \
         pg_catalog.citus_move_shard_placement(...)`",
    ),
    promoter: Some(Promoter {
        measure_data_loss: postgres::measure_data_loss,
        ..Promoter::new(promotion::METHODS, 5432)
    }),
    precondition_probe: postgres::ENGINE.precondition_probe,
    role_probes: &[postgres::PROBE_ID, ID],
    clients: postgres::ENGINE.clients,
    console: postgres::ENGINE.console,
    operations: operations::OPERATIONS,
    copies: Copies {
        are_full: false,
        ..Copies::USUAL
    },
    fixed_settings: postgres::ENGINE.fixed_settings,
    configurator: postgres::ENGINE.configurator,
    restart: postgres::ENGINE.restart,
    addition: AdditionMethod::by_template_or("SELECT citus_add_node(HOST, PORT)"),
    peer_ports: &[5432],
    log_files: postgres::ENGINE.log_files,
    directories: postgres::ENGINE.directories,
    upgrades: super::upgrades::POSTGRES,
    ..Engine::UNKNOWN
};

/// Recognises Citus.
struct Characteristics;

impl Recognition for Characteristics {
    fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        FINGERPRINT.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        postgres::FINGERPRINT.container(pod)
    }
}

fn probes(_: &Workload, _: &Pod, container: &ContainerName) -> Vec<Probe> {
    let metadata = Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(PROBE_SCRIPT, &[STATEMENT]),
    };
    vec![postgres::probe(container), metadata]
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let mut topology = postgres::ENGINE.read(workload, pods, outputs);
    let list: Vec<Result<NodeList, String>> = pods
        .iter()
        .map(|pod| NodeList::read(outputs, pod))
        .collect();
    if topology.primaries().count() > 1 {
        accept_group_primaries(&mut topology, &list);
    }
    let mut parts: Vec<String> = list.iter().flatten().map(NodeList::role).collect();
    parts.dedup();
    let version = list
        .iter()
        .flatten()
        .find_map(|metadata| metadata.version.as_deref());
    topology.cluster =
        version.map(|version| format!("Citus {}: {}", identifier(version), parts.join(", ")));
    topology
}

/// Changes the role of primaries that are the only one of their Citus group: several of them in one
/// StatefulSet are normal.
fn accept_group_primaries(topology: &mut Topology, list: &[Result<NodeList, String>]) {
    let mut objections = Vec::new();
    for (index, member) in topology
        .members
        .iter_mut()
        .enumerate()
        .filter(|(_, one)| one.role == Known::Value(Role::Primary))
    {
        let local = match list.get(index) {
            Some(Ok(local)) => local,
            Some(Err(why)) => {
                member.role = Known::unknown(format!("its Citus group is unknown ({why})"));
                continue;
            }
            None => continue,
        };
        let in_same_group =
            |other: &&NodeList| other.group == local.group && !other.nodes.is_empty();
        if list.iter().flatten().filter(in_same_group).count() > 1 {
            continue;
        }
        member.role = Known::Value(if local.nodes.is_empty() {
            Role::Detached
        } else {
            Role::Peer
        });
        topology.findings.extend(
            local
                .nodes
                .is_empty()
                .then(|| unlisted_member(&ENGINE, &member.pod)),
        );
        member.shown_as = Some(local.role());
        member.share = Some(count(local.shards(), "shard"));
        // The groups are separate PostgreSQL clusters: their identifiers and timelines differ.
        (member.system_id, member.timeline) = (None, None);
        let unknown = local.other_databases().map(Known::Unknown);
        objections.extend(unknown.map(|why| Rule::LastCopy.for_now(why).about(member.pod.clone())));
        if list.iter().flatten().all(|other| other.nodes.is_empty()) {
            let why = Known::unknown("no node has the metadata, so its shards are unknown");
            objections.push(Rule::LastCopy.for_now(why).about(member.pod.clone()));
        }
        let why = match local.shards() {
            _ if local.is_coordinator() => "the coordinator: clients connect to it".to_owned(),
            0 => continue,
            some => format!(
                "{} {} only here",
                count(some, "shard"),
                if some == 1 { "exists" } else { "exist" }
            ),
        };
        objections.push(Rule::LastCopy.transient(why).about(member.pod.clone()));
    }
    topology.objections.extend(objections);
}
