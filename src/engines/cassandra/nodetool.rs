//! The nodetool probes and their output.

use crate::engine_api::clients::Clients;
use crate::engine_api::operation::Parameter::{Name, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::repair::Repair;
use crate::engine_api::script::{change_argv, probe_argv};
use crate::engine_api::{ProbeAnswers, StopRequest, answer};
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};
use crate::plan::{AppliedWhen, Check, Effect, PodIs, Step, Undo};

/// Finds nodetool, port and credentials inside the container, and runs one command.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("nodetool.sh"),
    include_str!("probe.sh")
);

/// Starts the decommission.
const DECOMMISSION_SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("nodetool.sh"),
    include_str!("decommission.sh")
);

/// Flushes the memtables and stops serving. It can be repeated.
const DRAIN_SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("nodetool.sh"),
    "attempt run_nodetool drain\nok\n"
);

const NODETOOL: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("nodetool.sh"),
    include_str!("ring.sh")
);
const REMOVE: &str = include_str!("remove-node.sh");
const RELOAD_SEEDS: &str = include_str!("reload-seeds.sh");
const REPAIR: &str = include_str!("repair.sh");

/// The repair that removes the node with a host ID, and makes the ring look for its successor.
pub(crate) const REMOVE_NODE: Repair =
    Repair::new("remove-node", &[Name], &[NODETOOL, REMOVE, RELOAD_SEEDS]);

/// The repair that gives a new node all its rows.
pub(crate) const REPAIR_NODE: Repair = Repair::new("repair-node", &[], &[NODETOOL, REPAIR]);

pub(super) const CLIENTS: Clients = Clients {
    repairs: &[REMOVE_NODE, REPAIR_NODE],
    ..Clients::PORTS_ONLY
};

/// Last line of complete output.
const END: &str = "end";

/// A nodetool command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Query {
    /// The ring as the node sees it.
    Status,
    /// The node itself.
    Info,
    /// Mode and streams.
    Netstats,
    /// Schema versions and the replication of keyspaces.
    DescribeCluster,
    /// Running compactions.
    CompactionStats,
}

impl Query {
    const ALL: [Self; 5] = [
        Self::Status,
        Self::Info,
        Self::Netstats,
        Self::CompactionStats,
        Self::DescribeCluster,
    ];

    /// ID of the probe.
    pub(super) const fn id(self) -> &'static str {
        match self {
            Self::Status => "cassandra-status",
            Self::Info => "cassandra-info",
            Self::Netstats => "cassandra-netstats",
            Self::DescribeCluster => "cassandra-describecluster",
            Self::CompactionStats => "cassandra-compactionstats",
        }
    }

    /// Name of the nodetool command.
    fn name(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Info => "info",
            Self::Netstats => "netstats",
            Self::DescribeCluster => "describecluster",
            Self::CompactionStats => "compactionstats",
        }
    }
}

operations! {
    DECOMMISSION = "cassandra.decommission" () => |args| change_argv(DECOMMISSION_SCRIPT, args);
    DRAIN = "cassandra.drain" () => |args| change_argv(DRAIN_SCRIPT, args);
    REMOVE_DEAD_NODE = "cassandra.remove-node" (Word)
        => |args| change_argv(&[NODETOOL, include_str!("poll-removal.sh")].concat(), args);
    FIND_NEW_NODE = "cassandra.reload-seeds" ()
        => |args| change_argv(&[NODETOOL, RELOAD_SEEDS, "ok reloaded\n"].concat(), args);
    REPAIR_NEW_NODE = "cassandra.repair" ()
        => |args| change_argv(&[NODETOOL, include_str!("poll-repair.sh")].concat(), args);
}

/// Plans `nodetool drain`: the other nodes stop sending requests, and the next start has no commit
/// log to replay.
pub(super) fn drain(answers: &ProbeAnswers<'_>, request: &StopRequest<'_>) -> Option<Step> {
    let server = request.server(answers)?;
    // A drained node serves again only after its restart.
    let restart = Effect::DeletePod {
        pod: server.pod.clone(),
        grace_seconds: request.member.workload.grace_seconds().max(1),
    };
    let is_moot = Check::Pod(server.pod.clone(), PodIs::NotReplaceable);
    Some(server.drain(
        format!("drain {} (nodetool drain)", server.pod.name),
        DRAIN.with(&[]),
        Undo::by(restart, AppliedWhen::Observed(is_moot), Vec::new()),
    ))
}

/// Creates the probes.
pub(super) fn probes(container: &ContainerName) -> Vec<Probe> {
    let probe = |command: Query| Probe {
        id: command.id(),
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[command.name()]),
    };
    Query::ALL.map(probe).to_vec()
}

/// Returns the output of a command, if it is complete.
pub(super) fn output_of<'a>(
    outputs: &[&'a ProbeOutput],
    pod: &Pod,
    command: Query,
) -> Result<&'a str, String> {
    let text = answer::stdout_of(outputs, pod, command.id())?;
    if text.is_empty() {
        return Err("empty output".to_owned());
    }
    let body = text
        .trim_end_matches('\n')
        .strip_suffix(END)
        .filter(|text| text.is_empty() || text.ends_with('\n'));
    body.filter(|_| text.ends_with('\n'))
        .ok_or_else(|| "incomplete output".to_owned())
}
