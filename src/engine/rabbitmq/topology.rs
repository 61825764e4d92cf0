//! Members, objections and findings from the output of all nodes.

use super::answers::{ClusterView, ProbedPod, Queue};
use crate::engine::answer::one_line;
use crate::engine::peers::{self, Peer, PeerObjection};
use crate::engine::unserved::data_without_writes;
use crate::model::{Known, Pod, ProbeOutput, Topology, Workload};
use crate::phrase::{count, few};

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = ProbedPod::all(pods, outputs);
    let mut topology = peers::topology(pods, |pod| {
        let probed = probed_pods.iter().find(|probed| probed.pod.meta.name == pod.meta.name).ok_or("not queried")?;
        match &probed.cluster {
            Ok((own, cluster)) => Ok(peer(own, cluster, &probed.queues)),
            Err(_) if is_removed(&probed_pods, pod) && !has_several_clusters(&probed_pods) => Ok(removed_peer(pod)),
            Err(why) => Err(why.clone()),
        }
    });
    let reported = probed_pods.iter().find_map(|probed| probed.cluster.as_ref().ok());
    topology.cluster = reported.map(|(_, cluster)| {
        let running = cluster.nodes().filter(|node| cluster.is_running(node)).count();
        format!("{running} of {} running", count(cluster.nodes().count(), "node"))
    });
    let answers =
        probed_pods.iter().filter_map(|probed| Some((&probed.cluster.as_ref().ok()?.1, probed.queues.as_ref().ok()?)));
    let queues = answers
        .flat_map(|(cluster, queues)| queues.iter().map(|queue| (queue.display_name(), queue.accepts_writes(cluster))));
    topology.findings.extend(data_without_writes(workload, queues));
    topology.objections.extend(peers::unresponsive_peers(&topology.members, outputs));
    topology
}

fn peer(own: &str, cluster: &ClusterView, queues: &Result<Vec<Queue>, String>) -> Peer {
    let in_maintenance = cluster.in_maintenance(own);
    let number = |queues: &Vec<Queue>| queues.iter().filter(|queue| queue.nodes().iter().any(|one| one == own)).count();
    Peer {
        name: one_line(own),
        serves: !in_maintenance,
        shown_as: in_maintenance.then(|| "maintenance mode".to_owned()),
        share: queues.as_ref().ok().map(|queues| count(number(queues), "queue")),
        connections: Known::unknown("not counted"),
        version: Known::or_unknown(cluster.version(own), "no version reported"),
        objections: objections(own, cluster, queues),
    }
}

/// Whether the nodes that responded form several clusters. A node that none of them lists may then be a cluster of its own.
pub(super) fn has_several_clusters(probed_pods: &[ProbedPod<'_>]) -> bool {
    let reports = || probed_pods.iter().filter_map(|probed| probed.cluster.as_ref().ok());
    reports().any(|(own, _)| reports().any(|(_, cluster)| !cluster.nodes().any(|node| node == own)))
}

/// Whether the cluster does not list the node of a pod. Always `false` when the nodes are not named after their pods.
pub(super) fn is_removed(probed_pods: &[ProbedPod<'_>], pod: &Pod) -> bool {
    let others = probed_pods.iter().filter(|probed| probed.pod.meta.name != pod.meta.name);
    let mut reports = others.filter_map(|probed| probed.cluster.as_ref().ok()).peekable();
    let belongs_to_other_pod = |cluster: &ClusterView, node: &String| {
        probed_pods
            .iter()
            .any(|probed| probed.pod.meta.name != pod.meta.name && cluster.node_of(probed.pod) == Some(node))
    };
    reports.peek().is_some()
        && reports.all(|(_, cluster)| cluster.nodes().all(|node| belongs_to_other_pod(cluster, node)))
}

fn removed_peer(pod: &Pod) -> Peer {
    Peer {
        name: pod.meta.name.clone(),
        serves: false,
        shown_as: Some("not in the cluster".to_owned()),
        share: None,
        connections: Known::unknown("not counted"),
        version: Known::unknown("no version reported"),
        objections: Vec::new(),
    }
}

/// "queue mail", "queues mail and orders".
fn queue_names(names: &[String]) -> String {
    format!("{} {}", if names.len() == 1 { "queue" } else { "queues" }, few(names))
}

fn objections(own: &str, cluster: &ClusterView, queues: &Result<Vec<Queue>, String>) -> Vec<PeerObjection> {
    let mut found = Vec::new();
    let others = || cluster.nodes().filter(|node| *node != own);
    let down: Vec<&String> = others().filter(|node| !cluster.is_running(node)).collect();
    if !down.is_empty() {
        found.push(("memberDown", Known::Value(format!("{} not running", one_line(&few(&down))))));
    }
    let in_maintenance: Vec<&String> = others().filter(|node| cluster.in_maintenance(node)).collect();
    if !in_maintenance.is_empty() {
        found.push(("maintenance", Known::Value(format!("{} in maintenance mode", one_line(&few(&in_maintenance))))));
    }
    if !cluster.partitions.is_empty() {
        found.push(("partitions", Known::Value("the cluster has a network partition".to_owned())));
    }
    if !cluster.alarms.is_empty() {
        found.push(("alarms", Known::Value(format!("{} in effect", count(cluster.alarms.len(), "alarm")))));
    }
    match queues {
        Ok(queues) => {
            let single: Vec<String> =
                queues.iter().filter(|queue| queue.is_only_on(own)).map(Queue::display_name).collect();
            let why = || format!("it has the only replica of {}", queue_names(&single));
            found.extend((!single.is_empty()).then(|| ("lastCopy", Known::Value(why()))));
            let critical: Vec<String> =
                queues.iter().filter(|queue| queue.needs_for_quorum(own)).map(Queue::display_name).collect();
            let why = || format!("{} would lose quorum", queue_names(&critical));
            found.extend((!critical.is_empty()).then(|| ("quorum", Known::Value(why()))));
        }
        Err(why) => {
            let why = format!("it is unknown whether queues would lose their quorum ({why})");
            found.push(("quorum", Known::Unknown(why)));
        }
    }
    found
}
