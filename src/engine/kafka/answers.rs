//! Probes of a broker and their output: partitions and the controller quorum.

use crate::engine::answer::one_line;
use crate::engine::script::probe_argv;
use crate::engine::sections::Sections;
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};

/// Id of the probe for partitions.
const TOPICS: &str = "kafka";

/// Id of the probe for the controller quorum.
const VOTERS: &str = "kafka-voters";

const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("../sections.sh"),
    include_str!("tool.sh"),
    include_str!("probe.sh")
);

/// Creates the probes.
pub(super) fn probes(container: &ContainerName) -> Vec<Probe> {
    [TOPICS, VOTERS].map(|id| Probe { id, container: container.clone(), argv: probe_argv(SCRIPT, &[id]) }).into()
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
    pub(super) needed: usize,
    /// Whether it is being reassigned.
    pub(super) moves: bool,
}

impl Partition<'_> {
    pub(super) fn name(&self) -> String {
        format!("{}[{}]", one_line(self.topic), self.number)
    }

    /// Whether it accepts writes with `acks=all`.
    pub(super) fn accepts_writes(&self) -> bool {
        // Newer versions cap min.insync.replicas at the number of replicas.
        self.has_leader && self.in_sync.len() >= self.needed.min(self.replicas.len())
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
    pub(super) follows: bool,
}

/// A controller fetches from the leader several times per second. After so many milliseconds without a fetch, it is down.
const FETCH_LIMIT: u64 = 10_000;

impl Voter<'_> {
    /// Whether the quorum is static: configured on every server in `controller.quorum.voters`.
    pub(super) fn is_fixed(&self) -> bool {
        self.directory.bytes().all(|letter| letter == b'A')
    }
}

/// A pod and the output of its server.
pub(super) struct ProbedPod<'a> {
    pub(super) pod: &'a Pod,
    /// Broker ID, and the partitions of the cluster.
    pub(super) broker: Result<(u32, Vec<Partition<'a>>), String>,
    pub(super) voters: Result<Vec<Voter<'a>>, String>,
}

impl<'a> ProbedPod<'a> {
    pub(super) fn all(pods: &[&'a Pod], outputs: &[&'a ProbeOutput]) -> Vec<Self> {
        let broker = |pod| {
            let parts = Sections::read(outputs, pod, TOPICS)?;
            let id = parts.text("id")?.trim().parse().map_err(|_| "its broker ID is unknown")?;
            Ok((id, partitions(parts.text("topics")?)?))
        };
        let all_voters = |pod| voters(Sections::read(outputs, pod, VOTERS)?.text("voters")?);
        pods.iter().map(|pod| Self { pod, broker: broker(pod), voters: all_voters(pod) }).collect()
    }

    pub(super) fn id(&self) -> Option<u32> {
        self.broker.as_ref().ok().map(|(id, _)| *id)
    }
}

/// Tells which brokers are up. After a broker has died, it is listed as in sync and as leader for some seconds. So while any pod does
/// not respond, only brokers that respond themselves count.
pub(super) fn running_brokers(views: &[ProbedPod<'_>]) -> impl Fn(u32) -> bool {
    let ids: Vec<u32> = views.iter().filter_map(ProbedPod::id).collect();
    let all_speak = ids.len() == views.len();
    move |id| all_speak || ids.contains(&id)
}

/// Value of a key in a line with tab-separated cells: `Isr: 2,3,1`.
fn cell<'a>(line: &'a str, word: &str) -> Option<&'a str> {
    line.split('\t').find_map(|cell| cell.trim().strip_prefix(word)?.strip_prefix(':').map(str::trim))
}

fn ids(text: &str) -> Option<Vec<u32>> {
    text.split(',').filter(|id| !id.is_empty()).map(|id| id.trim().parse().ok()).collect()
}

/// Parses the output: one line per topic, followed by one line per partition.
fn partitions(text: &str) -> Result<Vec<Partition<'_>>, String> {
    let mut needed = 1;
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if let Some(settings) = cell(line, "Configs") {
            let least = settings.split(',').find_map(|setting| setting.strip_prefix("min.insync.replicas="));
            needed = least.and_then(|number| number.parse().ok()).unwrap_or(1);
            continue;
        }
        let partition = || {
            let (topic, number) = (cell(line, "Topic")?, cell(line, "Partition")?.parse().ok()?);
            let (replicas, in_sync) = (ids(cell(line, "Replicas")?)?, ids(cell(line, "Isr")?)?);
            let has_leader = cell(line, "Leader")?.parse::<u32>().is_ok(); // else "none"
            let moves = ["Adding Replicas", "Removing Replicas"]
                .iter()
                .any(|word| cell(line, word).is_some_and(|ids| !ids.is_empty()));
            Some(Partition { topic, number, has_leader, replicas, in_sync, needed, moves })
        };
        found.push(partition().ok_or_else(|| format!("unexpected output: {}", one_line(line)))?);
    }
    Ok(found)
}

/// Parses the voters; observers have no vote.
fn voters<'t>(text: &'t str) -> Result<Vec<Voter<'t>>, String> {
    let lines = text.lines().skip(1).filter(|line| !line.trim().is_empty());
    let rows: Vec<Vec<&str>> = lines.map(|line| line.trim_end().split('\t').map(str::trim).collect()).collect();
    // The leader reports the current time as that of its last fetch.
    let now: Option<u64> =
        rows.iter().filter(|cells| cells.last() == Some(&"Leader")).find_map(|cells| cells.get(4)?.parse().ok());
    let voter = |cells: &Vec<&'t str>| {
        let [id, directory, end, _, fetched, .., status] = cells.as_slice() else { return None };
        // A failed controller keeps its last offset; after an election it has -1.
        let is_recent = now.zip(fetched.parse::<u64>().ok()).is_none_or(|(now, at)| at + FETCH_LIMIT > now);
        let follows = end.parse::<i64>().ok()? >= 0 && is_recent;
        Some((Voter { id: id.parse().ok()?, directory, follows }, matches!(*status, "Leader" | "Follower")))
    };
    let all: Option<Vec<(Voter<'_>, bool)>> = rows.iter().map(voter).collect();
    let all = all.filter(|all| !all.is_empty()).ok_or("unexpected output: no voters")?;
    Ok(all.into_iter().filter_map(|(voter, votes)| votes.then_some(voter)).collect())
}
