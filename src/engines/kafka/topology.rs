//! Members, objections and findings from the output of all brokers.

use std::collections::{BTreeSet, HashSet};

use super::answers::{Partition, ProbedPod, ProbedPods, Server, Voter, read_pods, running_brokers};
use crate::engine_api::answer::identifier;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::unserved::data_without_writes;
use crate::model::{
    Code, Finding, Known, Needs, Part, PartCopy, Pod, ProbeOutput, Rule, Severity, Topology,
    Workload,
};
use crate::phrase::{count, few};

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let is_up = running_brokers(&probed_pods);
    let mut topology = peers::topology(&probed_pods, |probed| {
        let server @ Server {
            id: broker_id,
            partitions,
            ..
        } = probed.answer()?;
        let is_broker = partitions.is_some();
        let own = partitions
            .iter()
            .flatten()
            .filter(|partition| partition.is_on(*broker_id));
        let data = own
            .clone()
            .flat_map(|partition| partition_parts(partition, &probed_pods, &is_up));
        let quorum_error = probed
            .details
            .voters
            .as_ref()
            .err()
            .map(|why| Known::unknown(format!("the controller quorum is unknown ({why})")));
        let hidden = server
            .hidden_topics()
            .map(|why| Rule::LastCopy.unknown(why));
        Ok(Peer {
            shown_as: (!is_broker).then(|| "controller".to_owned()),
            share: is_broker.then(|| count(own.count(), "partition")),
            parts: data
                .chain(
                    probed
                        .details
                        .voters
                        .iter()
                        .map(|voters| controllers(voters, &probed_pods)),
                )
                .collect(),
            objections: quorum_error
                .map(|why| Rule::Quorum.for_now(why))
                .into_iter()
                .chain(hidden)
                .collect(),
            ..Peer::named(broker_id.to_string())
        })
    });
    for (member, probed) in topology.members.iter_mut().zip(&probed_pods) {
        member.system_id = probed
            .server()
            .and_then(|server| server.cluster)
            .map(identifier);
    }
    let reported = probed_pods.iter().find_map(ProbedPod::partitions);
    topology.cluster = reported.map(|partitions| {
        let under_replicated = partitions
            .iter()
            .filter(|one| in_sync(one, &is_up).count() < one.replicas.len())
            .count();
        format!(
            "{}, {under_replicated} of them under-replicated",
            count(partitions.len(), "partition")
        )
    });
    let partitions = probed_pods
        .iter()
        .filter_map(ProbedPod::partitions)
        .flatten();
    let (writable, others): (Vec<_>, Vec<_>) = partitions.partition(|one| one.accepts_writes());
    let writable: HashSet<_> = writable.iter().map(|one| one.key()).collect();
    topology.findings.extend(data_without_writes(
        workload,
        others
            .iter()
            .map(|one| (one.name(), writable.contains(&one.key()))),
    ));
    if let Some(partitions) = reported {
        topology
            .findings
            .extend(under_replicated(workload, partitions, &probed_pods));
        topology
            .findings
            .extend(leftover_throttle(workload, partitions));
    }
    topology
}

/// Partitions with replicas that are not in sync. Those of a reassignment are expected to be.
fn under_replicated(
    workload: &Workload,
    partitions: &[Partition<'_>],
    probed_pods: &ProbedPods<'_>,
) -> Option<Finding> {
    let lagging = |one: &Partition<'_>| {
        one.replicas
            .iter()
            .copied()
            .filter(|id| !one.in_sync.contains(id))
            .collect::<Vec<_>>()
    };
    let affected: Vec<_> = partitions
        .iter()
        .filter(|one| !one.is_reassigning && !lagging(one).is_empty())
        .collect();
    let brokers: BTreeSet<u32> = affected.iter().flat_map(|one| lagging(one)).collect();
    let name = |id: u32| {
        copy_on(id, false, probed_pods)
            .pod
            .map_or_else(|| format!("broker {id}"), |pod| pod.0)
    };
    let subject = workload.database_subject();
    let predicate = format!(
        "has {}",
        count(affected.len(), "under-replicated partition")
    );
    let evidence = format!(
        "{} not in sync on {}",
        few(&affected.iter().map(|one| one.name()).collect::<Vec<_>>()),
        few(&brokers.into_iter().map(name).collect::<Vec<_>>())
    );
    let why = "the brokers that are in sync cannot be stopped safely, so a rolling restart waits";
    (!affected.is_empty()).then(|| {
        Finding::new(
            Severity::Warning,
            Code::UnderReplicated,
            &subject,
            predicate,
        )
        .evidence(evidence)
        .why(why)
    })
}

/// A throttle that a finished or abandoned reassignment has not removed.
fn leftover_throttle(workload: &Workload, partitions: &[Partition<'_>]) -> Option<Finding> {
    let topics: BTreeSet<String> = partitions
        .iter()
        .filter(|one| one.is_throttled)
        .map(|one| identifier(one.topic))
        .collect();
    (!topics.is_empty() && !partitions.iter().any(|one| one.is_reassigning)).then(|| {
        let subject = workload.database_subject();
        let predicate = "throttles replication without a reassignment";
        let evidence = few(&Vec::from_iter(topics));
        Finding::new(Severity::Note, Code::ThrottleLeft, &subject, predicate)
            .evidence(evidence)
            .why("a broker that restarts catches up slowly, or never")
    })
}

/// In-sync replicas of a partition on brokers that are up.
pub(super) fn in_sync<'a>(
    partition: &'a Partition<'_>,
    is_up: &'a impl Fn(u32) -> bool,
) -> impl Iterator<Item = u32> + 'a {
    partition.in_sync.iter().copied().filter(|id| is_up(*id))
}

fn copy_on(id: u32, is_in_sync: bool, probed_pods: &ProbedPods<'_>) -> PartCopy {
    PartCopy::new(
        probed_pods
            .iter()
            .find(|probed| probed.id() == Some(id))
            .map(|probed| probed.pod.name()),
        is_in_sync,
    )
}

/// A partition needs one in-sync replica for reads, and `min.insync.replicas` for writes.
fn partition_parts(
    partition: &Partition<'_>,
    probed_pods: &ProbedPods<'_>,
    is_up: &impl Fn(u32) -> bool,
) -> [Part; 2] {
    let copy = |id: &u32| {
        copy_on(
            *id,
            partition.in_sync.contains(id) && is_up(*id),
            probed_pods,
        )
    };
    [
        Needs::Copy,
        Needs::Writable(partition.min_in_sync, "min.insync.replicas"),
    ]
    .map(|needs| {
        Part::data(
            "partition",
            partition.name(),
            needs,
            partition.replicas.iter().map(copy),
        )
    })
}

/// The controller quorum.
pub(super) fn controllers(voters: &[Voter<'_>], probed_pods: &ProbedPods<'_>) -> Part {
    let is_up = running_brokers(probed_pods);
    Part::voters(
        "controller",
        voters
            .iter()
            .map(|one| copy_on(one.id, one.is_fetching && is_up(one.id), probed_pods)),
    )
}
