//! Probes of a broker and their output: partitions and the controller quorum.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine_api::answer::{self, identifier};
use crate::engine_api::script::probe_argv;
use crate::engine_api::sections::Sections;
use crate::engine_api::{ClusterProbe, probed};
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};
use crate::phrase::few;

/// ID of the probe for the identity of a server, which shows that it responds.
pub(super) const SERVER: &str = "kafka";

/// The probe for partitions. A controller without a broker does not list them.
pub(super) const TOPICS: ClusterProbe = ClusterProbe {
    id: "kafka-topics",
    cluster_of: |outputs, pod| {
        let sections = Sections::read(outputs, pod, SERVER).ok()?;
        (!is_only_controller(&sections)).then(|| cluster_id(&sections))
    },
};

/// The probe for the controller quorum.
pub(super) const VOTERS: ClusterProbe = ClusterProbe {
    id: "kafka-voters",
    cluster_of: |outputs, pod| Some(cluster_id(&Sections::read(outputs, pod, SERVER).ok()?)),
};

/// ID of the probe that lists the topics on the volumes again, after those of the cluster.
const STORED: &str = "kafka-stored";

fn is_only_controller(server: &Sections<'_>) -> bool {
    server.text("roles").map(str::trim) == Ok("controller")
}

fn cluster_id(server: &Sections<'_>) -> String {
    server.text("cluster").unwrap_or_default().trim().to_owned()
}

const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("../sections.sh"),
    include_str!("tool.sh"),
    include_str!("probe.sh")
);

/// Creates the probes.
pub(super) fn probes(container: &ContainerName) -> Vec<Probe> {
    [SERVER, TOPICS.id, VOTERS.id, STORED]
        .map(|id| Probe {
            id,
            container: container.clone(),
            argv: probe_argv(SCRIPT, &[id]),
        })
        .into()
}

/// A partition and its replicas.
pub(super) struct Partition<'a> {
    pub(super) topic: &'a str,
    pub(super) number: u32,
    /// Whether it has a leader.
    has_leader: bool,
    pub(super) replicas: Vec<u32>,
    pub(super) in_sync: Vec<u32>,
    /// `min.insync.replicas` of its topic.
    pub(super) min_in_sync: usize,
    /// Whether it is being reassigned.
    pub(super) is_reassigning: bool,
    /// Whether its topic has throttled replicas.
    pub(super) is_throttled: bool,
}

impl Partition<'_> {
    pub(super) fn name(&self) -> String {
        format!("{}[{}]", identifier(self.topic), self.number)
    }

    /// What tells it from the others, without the cost of [`Self::name`].
    pub(super) fn key(&self) -> (&str, u32) {
        (self.topic, self.number)
    }

    /// Whether it accepts writes with `acks=all`.
    pub(super) fn accepts_writes(&self) -> bool {
        // Newer versions cap min.insync.replicas at the number of replicas.
        self.has_leader && self.in_sync.len() >= self.min_in_sync.min(self.replicas.len())
    }

    pub(super) fn is_on(&self, id: u32) -> bool {
        self.replicas.contains(&id)
    }
}

/// A voting controller.
pub(super) struct Voter<'a> {
    pub(super) id: u32,
    /// Its directory ID; with a static quorum, all have the same one.
    pub(super) directory: &'a str,
    /// Whether it fetches from the leader.
    pub(super) is_fetching: bool,
}

/// A controller fetches from the leader several times per second. It counts as down after this long
/// without a fetch.
const FETCH_TIMEOUT_MS: u64 = 10_000;

impl Voter<'_> {
    /// Whether the quorum is static: configured on every server in `controller.quorum.voters`.
    pub(super) fn is_static(&self) -> bool {
        self.directory.bytes().all(|letter| letter == b'A')
    }
}

/// A server that has responded.
pub(super) struct Server<'a> {
    /// The cluster ID on its volume.
    pub(super) cluster: Option<&'a str>,
    pub(super) id: u32,
    /// Its `broker.rack`.
    pub(super) rack: Option<&'a str>,
    /// The partitions of the cluster; `None` for a controller without a broker.
    pub(super) partitions: Option<Vec<Partition<'a>>>,
    /// The topics that had a partition on its volumes before and after `partitions` were read.
    stored_topics: Vec<&'a str>,
    /// The bytes of the partitions on its volumes, by the names of their directories.
    sizes: BTreeMap<&'a str, u64>,
    /// Whether a tool fits below the memory limit of its container.
    pub(super) has_room: bool,
}

impl Server<'_> {
    /// The bytes of its replica of a partition.
    pub(super) fn size_of(&self, partition: &Partition<'_>) -> Option<u64> {
        let directory = format!("{}-{}", partition.topic, partition.number);
        self.sizes.get(directory.as_str()).copied()
    }

    /// Why its partitions are unknown, if it stores topics that the probe's user may not describe.
    pub(super) fn hidden_topics(&self) -> Option<String> {
        let listed: BTreeSet<&str> = self
            .partitions
            .iter()
            .flatten()
            .map(|partition| partition.topic)
            .collect();
        let is_hidden = |topic: &&str| !listed.contains(topic) && *topic != "__cluster_metadata";
        let hidden: Vec<String> = self
            .stored_topics
            .iter()
            .copied()
            .filter(is_hidden)
            .map(identifier)
            .collect();
        (!hidden.is_empty()).then(|| {
            format!(
                "it stores {}, which the login may not describe (ACLs)",
                few(&hidden)
            )
        })
    }
}

/// A pod and the state of its server.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Server<'a>, Details<'a>>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Server<'a>, Details<'a>>;

pub(super) struct Details<'a> {
    pub(super) voters: Result<Vec<Voter<'a>>, String>,
}

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&'a ProbeOutput]) -> ProbedPods<'a> {
    let voters = |pod: &Pod| voters(Sections::read(outputs, pod, VOTERS.id)?.text("voters")?);
    let mut all = probed::parse(pods, outputs, server).with_details(|pod| Details {
        voters: voters(pod),
    });
    let ids: Vec<u32> = all.servers().map(|server| server.id).collect();
    for probed in all.iter_mut() {
        if let Some(id) = probed
            .id()
            .filter(|id| ids.iter().filter(|one| *one == id).count() > 1)
        {
            probed.server = Err(format!("several pods report broker ID {id}"));
        }
    }
    all
}

fn server<'a>(outputs: &[&'a ProbeOutput], pod: &Pod) -> Result<Server<'a>, String> {
    let sections = Sections::read(outputs, pod, SERVER)?;
    let optional = |name| sections.text(name).ok().map(str::trim);
    let mut server = Server {
        id: sections
            .text("id")?
            .trim()
            .parse()
            .map_err(|_| "its broker ID is unknown")?,
        cluster: optional("cluster"),
        rack: optional("rack"),
        partitions: None,
        stored_topics: Vec::new(),
        sizes: BTreeMap::new(),
        has_room: optional("memory").is_none(),
    };
    if is_only_controller(&sections) {
        return Ok(server);
    }

    let topics = Sections::read(outputs, pod, TOPICS.id)?.text("topics")?;
    server.partitions = Some(partitions(topics)?);

    // ACLs hide topics without an error. One that was created or deleted meanwhile is not in both
    // lists.
    let before = optional("stored").unwrap_or_default();
    if !before.is_empty() {
        let later = Sections::read(outputs, pod, STORED)?;
        let after: BTreeSet<&str> = later.text("stored")?.lines().collect();
        let size = |line: &'a str| {
            let (kibibytes, name) = line.split_once('\t')?;
            Some((name, kibibytes.parse::<u64>().ok()?.checked_mul(1024)?))
        };
        let sizes = later.text("sizes").unwrap_or_default();
        server.sizes = sizes.lines().filter_map(size).collect();
        server.stored_topics = before
            .lines()
            .filter(|topic| after.contains(topic))
            .collect();
    }
    Ok(server)
}

impl<'a> ProbedPod<'a> {
    pub(super) fn id(&self) -> Option<u32> {
        self.server.as_ref().ok().map(|server| server.id)
    }

    /// The partitions of the cluster, if the pod has a broker that responded.
    pub(super) fn partitions(&self) -> Option<&[Partition<'a>]> {
        self.server.as_ref().ok()?.partitions.as_deref()
    }
}

/// Returns a filter for live brokers. After a broker has died, it is listed as in sync and as
/// leader for some seconds. So while any pod does not respond, only brokers that respond themselves
/// count.
pub(super) fn running_brokers(probed_pods: &ProbedPods<'_>) -> impl Fn(u32) -> bool {
    let ids: Vec<u32> = probed_pods.iter().filter_map(ProbedPod::id).collect();
    let all_responded = ids.len() == probed_pods.len();
    move |id| all_responded || ids.contains(&id)
}

/// Value of a key in a line with tab-separated cells: `Isr: 2,3,1`.
fn cell<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    line.split('\t').find_map(|cell| {
        cell.trim()
            .strip_prefix(key)?
            .strip_prefix(':')
            .map(str::trim)
    })
}

fn ids(text: &str) -> Option<Vec<u32>> {
    text.split(',')
        .filter(|id| !id.is_empty())
        .map(|id| id.trim().parse().ok())
        .collect()
}

/// Parses the output: one line per topic, followed by one line per partition.
pub(super) fn partitions(text: &str) -> Result<Vec<Partition<'_>>, String> {
    let (mut min_in_sync, mut is_throttled) = (1, false);
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if let Some(settings) = cell(line, "Configs") {
            let configured = settings
                .split(',')
                .find_map(|setting| setting.strip_prefix("min.insync.replicas="));
            min_in_sync = configured
                .and_then(|number| number.parse().ok())
                .unwrap_or(1);
            let mut throttled = settings
                .split(',')
                .filter_map(|one| one.split_once(".replication.throttled.replicas="));
            is_throttled = throttled.any(|(_, replicas)| !replicas.is_empty());
            continue;
        }
        let partition = || {
            let (topic, number) = (cell(line, "Topic")?, cell(line, "Partition")?.parse().ok()?);
            let (replicas, in_sync) = (ids(cell(line, "Replicas")?)?, ids(cell(line, "Isr")?)?);
            let has_leader = cell(line, "Leader")?.parse::<u32>().is_ok(); // else "none"
            let is_reassigning = ["Adding Replicas", "Removing Replicas"]
                .iter()
                .any(|key| cell(line, key).is_some_and(|ids| !ids.is_empty()));
            Some(Partition {
                topic,
                number,
                has_leader,
                replicas,
                in_sync,
                min_in_sync,
                is_reassigning,
                is_throttled,
            })
        };
        found.push(partition().ok_or_else(|| answer::unexpected(line))?);
    }
    Ok(found)
}

/// Parses the voters; observers have no vote.
fn voters<'t>(text: &'t str) -> Result<Vec<Voter<'t>>, String> {
    let lines = text.lines().skip(1).filter(|line| !line.trim().is_empty());
    let rows: Vec<Vec<&str>> = lines
        .map(|line| line.trim_end().split('\t').map(str::trim).collect())
        .collect();
    // The leader reports the current time as that of its last fetch.
    let now: Option<u64> = rows
        .iter()
        .filter(|cells| cells.last() == Some(&"Leader"))
        .find_map(|cells| cells.get(4)?.parse().ok());
    let voter = |cells: &Vec<&'t str>| {
        let [id, directory, end, _, fetched, .., status] = cells.as_slice() else {
            return None;
        };
        // A failed controller keeps its last offset; after an election it has -1.
        let is_recent = now
            .zip(fetched.parse::<u64>().ok())
            .is_none_or(|(now, at)| at + FETCH_TIMEOUT_MS > now);
        let is_fetching = end.parse::<i64>().ok()? >= 0 && is_recent;
        Some((
            Voter {
                id: id.parse().ok()?,
                directory,
                is_fetching,
            },
            matches!(*status, "Leader" | "Follower"),
        ))
    };
    let all: Option<Vec<(Voter<'_>, bool)>> = rows.iter().map(voter).collect();
    let all = all
        .filter(|all| !all.is_empty())
        .ok_or("unexpected output: no voters")?;
    Ok(all
        .into_iter()
        .filter_map(|(voter, votes)| votes.then_some(voter))
        .collect())
}
