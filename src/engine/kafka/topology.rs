//! Members, objections and findings from the output of all brokers.

use super::answers::{Partition, ProbedPod, Server, Voter, running_brokers};
use crate::engine::peers::{self, Peer, PeerObjection, peer_majority_lost};
use crate::engine::unserved::data_without_writes;
use crate::model::{Known, Pod, ProbeOutput, Topology, Workload};
use crate::phrase::{count, few};

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = ProbedPod::all(pods, outputs);
    let is_up = running_brokers(&probed_pods);
    let mut topology = peers::topology(pods, |pod| {
        let probed = probed_pods.iter().find(|probed| probed.pod.meta.name == pod.meta.name).ok_or("not queried")?;
        let Server { id: broker_id, partitions, .. } = probed.server.as_ref().map_err(Clone::clone)?;
        let is_broker = partitions.is_some();
        let partitions = partitions.as_deref().unwrap_or_default();
        let number = partitions.iter().filter(|partition| partition.is_on(*broker_id)).count();
        Ok(Peer {
            name: broker_id.to_string(),
            serves: true,
            shown_as: (!is_broker).then(|| "controller".to_owned()),
            share: is_broker.then(|| count(number, "partition")),
            connections: Known::unknown("not counted"),
            version: Known::unknown("not reported"),
            objections: objections(*broker_id, partitions, &probed.voters, &is_up),
        })
    });
    for (member, probed) in topology.members.iter_mut().zip(&probed_pods) {
        member.system_id =
            probed.server.as_ref().ok().and_then(|server| server.cluster).map(crate::engine::answer::one_line);
    }
    let reported = probed_pods.iter().find_map(ProbedPod::partitions);
    topology.cluster = reported.map(|partitions| {
        let under_replicated =
            partitions.iter().filter(|one| in_sync(one, &is_up).count() < one.replicas.len()).count();
        format!("{}, {under_replicated} of them under-replicated", count(partitions.len(), "partition"))
    });
    let partitions = probed_pods.iter().filter_map(ProbedPod::partitions).flatten();
    topology.findings.extend(data_without_writes(workload, partitions.map(|one| (one.name(), one.accepts_writes()))));
    topology
}

/// In-sync replicas of a partition on brokers that are up.
pub(super) fn in_sync<'a>(
    partition: &'a Partition<'_>,
    is_up: &'a impl Fn(u32) -> bool,
) -> impl Iterator<Item = u32> + 'a {
    partition.in_sync.iter().copied().filter(|id| is_up(*id))
}

/// Objections against stopping a broker: partitions without an in-sync replica or below `min.insync.replicas`, and the controller quorum.
fn objections(
    broker_id: u32,
    partitions: &[Partition<'_>],
    voters: &Result<Vec<Voter<'_>>, String>,
    is_up: &impl Fn(u32) -> bool,
) -> Vec<PeerObjection> {
    let (mut lost, mut unwritable) = (Vec::new(), Vec::new());
    for partition in partitions.iter().filter(|partition| partition.is_on(broker_id)) {
        match in_sync(partition, is_up).filter(|id| *id != broker_id).count() {
            0 => lost.push(partition.name()),
            remaining if remaining < partition.min_in_sync => unwritable.push(partition.name()),
            _ => {}
        }
    }
    let mut found: Vec<PeerObjection> = Vec::new();
    if !lost.is_empty() {
        found.push(("lastCopy", Known::Value(format!("{} would have no in-sync replica", few(&lost)))));
    }
    if !unwritable.is_empty() {
        let why = format!("{} would accept no writes (min.insync.replicas)", few(&unwritable));
        found.push(("inSync", Known::Value(why)));
    }
    match voters {
        Ok(voters) if voters.iter().any(|voter| voter.id == broker_id) => {
            let up = voters.iter().filter(|voter| voter.is_fetching && is_up(voter.id)).count();
            found.extend(peer_majority_lost(up, voters.len(), "controller").map(|why| ("quorum", Known::Value(why))));
        }
        Ok(_) => {}
        Err(why) => found.push(("quorum", Known::unknown(format!("the controller quorum is unknown ({why})")))),
    }
    found
}
