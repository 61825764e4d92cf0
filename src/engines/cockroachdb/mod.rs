//! CockroachDB: every node stores replicas of ranges and serves queries for all ranges.
//!
//! One probe per pod: `cockroach node status`. Never tested against a real server: the output in
//! `tests/data/cockroachdb/documented` was written from its documentation and source code, so
//! columns are read by name.

mod removal;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::engine_api::addition::restarting_non_members;
use crate::engine_api::answer::{self, identifier};
use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::script::single_probe;
use crate::engine_api::sections::Sections;
use crate::engine_api::{
    AdditionMethod, Engine, FixedSettings, Joining, LeaderTransfer, RemovalMethod, Resync, probed,
};
use crate::model::{Known, Objection, Part, PartCopy, Pod, ProbeOutput, Rule, Topology, Workload};
use crate::phrase::{count, few};

/// Name of the engine and ID of the probe.
const ID: &str = "cockroachdb";

/// Lists all nodes, or runs another `cockroach node` command.
const SCRIPT: &str = concat!(include_str!("../sections.sh"), include_str!("node.sh"));

/// How a workload is recognised as CockroachDB.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("cockroachdb")),
        ("crdb.io/cluster", None),
    ],
    images: &["cockroach", "cockroachdb"],
    sidecars: &[
        "exporter", "operator", "init", "client", "signer", "certs", "backup",
    ],
    ports: &[&[26257, 8080]],
    variables: &["COCKROACH_CHANNEL", "COCKROACH_CERTS_DIR"],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "CockroachDB",
    directories: r#"configured "store s path"; at cockroach-data"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::NodeState>>],
    leader_transfer: LeaderTransfer::Manual(
        "each range has its own leaseholder: `cockroach node drain ID` moves those of a node",
    ),
    resync: Resync::Manual {
        why: "no plan replaces a node of CockroachDB",
        steps: "run `cockroach node decommission` with its ID, and delete its PVC and its pod; \
                it joins as a new node",
    },
    role_probes: &[ID],
    operations: removal::OPERATIONS,
    fixed_settings: FixedSettings {
        memory: "--cache, --max-sql-memory",
        cpu: "GOMAXPROCS",
    },
    addition: AdditionMethod {
        joining: Joining::TemplateOnEmptyVolume,
        ..AdditionMethod::BY_TEMPLATE
    },
    peer_ports: &[26257],
    log_files: Some("/cockroach/cockroach-data/logs/cockroach.log"),
    ..Engine::UNKNOWN
};

/// A row of the node list, by column name.
struct ListedNode<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> ListedNode<'a> {
    fn get(&self, column: &str) -> Option<&'a str> {
        self.0.get(column).copied().filter(|value| *value != "NULL")
    }

    fn number(&self, column: &str) -> Option<usize> {
        self.get(column)?.parse().ok()
    }

    fn host(&self) -> &'a str {
        let address = self.get("address").unwrap_or_default();
        address.rsplit_once(':').map_or(address, |(host, _)| host)
    }

    /// Its ID, by which commands name it, and its host if that is known.
    fn name(&self) -> String {
        let host = self
            .get("address")
            .map_or_default(|_| format!(" ({})", identifier(self.host())));
        let id = identifier(self.get("id").unwrap_or_default());
        format!("node {id}{host}")
    }

    /// Whether the node is live. The spelling depends on the version.
    fn is_live(&self) -> bool {
        matches!(self.get("is_live"), Some("true" | "t"))
    }

    /// `active`, `decommissioning` or `decommissioned`.
    fn membership(&self) -> Option<&'a str> {
        self.get("membership")
    }

    fn belongs_to(&self, pod: &Pod) -> bool {
        self.get("address").is_some() && pod.is_host(self.host())
    }
}

/// Splits a line of CSV. Only localities contain commas; they are quoted and contain no quotes.
fn cells(line: &str) -> Vec<&str> {
    let mut quoted = false;
    let cells = line.split(|letter: char| {
        quoted ^= letter == '"';
        letter == ',' && !quoted
    });
    cells.map(|cell| cell.trim_matches('"')).collect()
}

/// Parses the output of a pod.
fn nodes<'a>(outputs: &[&'a ProbeOutput], pod: &Pod) -> Result<Vec<ListedNode<'a>>, String> {
    let sections = Sections::read(outputs, pod, ID)?;
    let mut lines = sections
        .text("nodes")?
        .lines()
        .filter(|line| !line.is_empty());
    let columns = cells(lines.next().unwrap_or_default());
    let node = |line| {
        let cells = cells(line);
        let node = ListedNode(columns.iter().copied().zip(cells.iter().copied()).collect());
        // The cluster forgets the address of a node that has been down for long.
        let is_named =
            node.get("address").is_some() || (node.get("id").is_some() && !node.is_live());
        let is_complete = cells.len() == columns.len() && node.membership().is_some() && is_named;
        if is_complete {
            Ok(node)
        } else {
            Err(answer::unexpected(line))
        }
    };
    let nodes = lines.map(node).collect::<Result<Vec<_>, _>>()?;
    if nodes.is_empty() {
        Err("unexpected output: no nodes".to_owned())
    } else {
        Ok(nodes)
    }
}

/// Finds the node of a pod. After a restart with an empty volume there are two with its address:
/// the live or newer one counts.
fn node_of_pod<'n, 'a>(nodes: &'n [ListedNode<'a>], pod: &Pod) -> Option<&'n ListedNode<'a>> {
    nodes
        .iter()
        .filter(|node| node.belongs_to(pod))
        .max_by_key(|node| (node.is_live(), node.number("id")))
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, nodes);
    let mut topology = peers::topology(&probed_pods, |probed| {
        let (pod, nodes) = (probed.pod, probed.answer()?);
        let own = node_of_pod(nodes, pod).ok_or("no node has the address of the pod")?;
        let membership = own.membership().unwrap_or_default();
        let ranges = own
            .number("gossiped_replicas")
            .map(|number| count(number, "range"));
        Ok(Peer {
            serves: own.is_live() && membership != "decommissioned",
            shown_as: Some(if own.is_live() {
                identifier(membership)
            } else {
                "not live".to_owned()
            })
            .filter(|word| word != "active"),
            share: ranges,
            version: Known::or_unknown(
                own.get("build")
                    .map(|build| identifier(build.trim_start_matches('v'))),
                "not reported",
            ),
            parts: vec![voters(nodes, pods)],
            objections: if membership == "decommissioned" {
                Vec::new()
            } else {
                objections(own, nodes)
            },
            ..Peer::named(pod.meta.name.clone())
        })
    });
    topology
        .objections
        .extend(peers::unresponsive_peers(&topology.members, outputs));
    let listed = probed_pods.servers().next();
    if let Some(listed) = &listed {
        let members = || {
            listed
                .iter()
                .filter(|node| node.membership() != Some("decommissioned"))
        };
        let dead = members()
            .filter(|node| !node.is_live() && !pods.iter().any(|pod| node.belongs_to(pod)));
        let dead: Vec<String> = dead.map(ListedNode::name).collect();
        let is_outside = |pod: &&Pod| {
            dead.is_empty()
                && probed_pods.answer_of(&pod.meta.name).is_err()
                && !members().any(|node| node.belongs_to(pod))
        };
        topology.findings.extend(restarting_non_members(
            workload,
            pods.iter().copied().filter(is_outside),
        ));
        topology.members_without_pod = Known::Value(dead);
        topology.member_ids = members()
            .filter_map(|node| Some((node.name(), identifier(node.get("id")?))))
            .collect();
    }
    topology.cluster = listed.map(|nodes| {
        let members = || {
            nodes
                .iter()
                .filter(|node| node.membership() != Some("decommissioned"))
        };
        format!(
            "{} of {} live",
            members().filter(|node| node.is_live()).count(),
            count(members().count(), "node")
        )
    });
    topology
}

/// The active nodes. The system ranges have a replica on up to five of them.
fn voters(nodes: &[ListedNode<'_>], pods: &[&Pod]) -> Part {
    let vote = |node: &ListedNode<'_>| {
        let pod = pods
            .iter()
            .find(|pod| node_of_pod(nodes, pod).is_some_and(|own| own.get("id") == node.get("id")));
        PartCopy::new(pod.map(|pod| pod.name()), node.is_live())
    };
    Part::voters(
        "node",
        nodes
            .iter()
            .filter(|node| node.membership() == Some("active"))
            .map(vote),
    )
}

/// Objections against stopping a node: every range needs a majority of its replicas, so no range
/// may lack a replica already.
fn objections(own: &ListedNode<'_>, nodes: &[ListedNode<'_>]) -> Vec<Objection> {
    let mut found = Vec::new();
    let active = || {
        nodes
            .iter()
            .filter(|node| node.membership() == Some("active"))
    };
    let down: Vec<String> = active()
        .filter(|node| !node.is_live())
        .map(ListedNode::name)
        .collect();
    if !down.is_empty() && own.is_live() {
        found.push(Rule::MemberDown.transient(format!("{} not live", few(&down))));
    }
    for (column, state) in [
        ("ranges_unavailable", "unavailable"),
        ("ranges_underreplicated", "under-replicated"),
    ] {
        let live = active().filter(|node| node.is_live());
        match live.map(|node| node.number(column)).sum::<Option<usize>>() {
            Some(0) => {}
            Some(some) => {
                found.push(Rule::CopyKept.transient(format!("{} {state}", count(some, "range"))));
            }
            None => found
                .push(Rule::CopyKept.unknown(format!("it is unknown whether ranges are {state}"))),
        }
    }
    found
}
