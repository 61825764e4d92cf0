//! Members, objections and findings from the output of all nodes.

use super::answers::{ClusterView, NodeReport, ProbedPod, ProbedPods, Queue, read_pods};
use super::repairs::{GROW_QUEUES, GROW_STREAM};
use crate::engine_api::addition::separate_cluster;
use crate::engine_api::answer::identifier;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::unserved::data_without_writes;
use crate::model::{
    Call, Change, Code, Command, Finding, Known, Objection, Part, PartCopy, Pod, PodName,
    ProbeOutput, Remedy, Rule, Severity, Topology, Workload,
};
use crate::phrase::{count, few};

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let mut topology = peers::topology(&probed_pods, |probed| match &probed.server {
        Ok((own, cluster)) => Ok(peer(own, cluster, &probed.details.queues, &probed_pods)),
        Err(_)
            if !probed.details.is_unreachable
                && is_removed(&probed_pods, probed.pod)
                && !has_several_clusters(&probed_pods) =>
        {
            Ok(removed_peer(probed.pod))
        }
        Err(why) => Err(why.clone()),
    });
    let reported = probed_pods.iter().find_map(|probed| probed.server());
    topology.cluster = reported.map(|(_, cluster)| {
        let running = cluster
            .nodes()
            .filter(|node| cluster.is_running(node))
            .count();
        format!(
            "{running} of {} running",
            count(cluster.nodes().count(), "node")
        )
    });
    if let Some((_, cluster)) = reported {
        let has_no_pod = |node: &&String| pod_of(&probed_pods, cluster, node).is_none();
        let names = cluster.nodes().filter(has_no_pod);
        topology.members_without_pod = Known::Value(names.map(|node| identifier(node)).collect());
    }
    let reports = probed_pods.iter().filter_map(NodeReport::of);
    let queues = reports.flat_map(
        |NodeReport {
             cluster, queues, ..
         }| {
            queues
                .iter()
                .map(|queue| (queue.display_name(), queue.accepts_writes(cluster)))
        },
    );
    topology
        .findings
        .extend(data_without_writes(workload, queues));
    topology
        .findings
        .extend(network_partition(workload, &probed_pods));
    topology
        .findings
        .extend(reported.and_then(|(_, cluster)| alarm(workload, cluster)));
    topology
        .findings
        .extend(fragile_queues(workload, &probed_pods));
    // A node that was reset and does not find its peers starts a cluster of its own.
    let is_alone = |probed: &&ProbedPod<'_>| {
        probed
            .server
            .as_ref()
            .is_ok_and(|(_, own)| own.nodes().count() == 1)
    };
    if has_several_clusters(&probed_pods) {
        let alone = probed_pods.iter().filter(is_alone);
        topology.findings.extend(alone.map(|probed| {
            separate_cluster(&super::ENGINE, &probed.pod.name(), "it lists no other node")
        }));
    }
    topology
        .objections
        .extend(peers::unresponsive_peers(&topology.members, outputs));
    topology
}

fn alarm(workload: &Workload, cluster: &ClusterView) -> Option<Finding> {
    let alarm = cluster.alarms.first()?;
    let field = |name: &str| alarm[name].as_str().map(identifier);
    let (resource, node) = (field("resource").or_else(|| field("type")), field("node"));
    let evidence = resource
        .zip(node)
        .map(|(resource, node)| format!("{resource} on {node}"));
    let subject = workload.database_subject();
    let predicate = format!("has {} in effect", count(cluster.alarms.len(), "alarm"));
    Some(
        Finding::new(Severity::Critical, Code::AlarmRaised, &subject, predicate)
            .optional_evidence(evidence)
            .why("all nodes block their publishers"),
    )
}

/// Reports the queues that stop with either of their two nodes, although a third one is there.
fn fragile_queues(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let NodeReport {
        pod,
        cluster,
        queues,
        ..
    } = probed_pods.iter().find_map(NodeReport::of)?;
    let fragile: Vec<&Queue> = queues
        .iter()
        .filter(|queue| queue.nodes().len() == 2)
        .collect();
    let first = fragile.first()?;
    let is_usable = |node: &&String| cluster.is_running(node) && !cluster.in_maintenance(node);
    let third = cluster
        .nodes()
        .filter(is_usable)
        .find(|node| !first.nodes().contains(node))?;

    let repair = match first.vhost_and_name() {
        _ if !first.is_stream() => GROW_QUEUES.call(&[third]),
        ("/", name) => GROW_STREAM.call(&[third, name]),
        (vhost, name) => GROW_STREAM.call(&[third, name, vhost]),
    };
    let names: Vec<String> = fragile.iter().map(|queue| queue.display_name()).collect();
    let predicate = format!("has {} with only two replicas", count(names.len(), "queue"));
    let subject = workload.database_subject();
    let finding = Finding::new(
        Severity::Warning,
        Code::UnderReplicated,
        &subject,
        predicate,
    )
    .evidence(few(&names))
    .why("it accepts no writes while either of them is down");
    Some(match repair {
        Ok(repair) => {
            let line = repair.line(&pod.meta.name, &pod.meta.namespace);
            finding.next(Command::from(Call::Line(line)))
        }
        Err(_) => finding.option("add a replica on a third node", None),
    })
}

/// Reports a network partition with the nodes on its smallest side.
fn network_partition(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let views = probed_pods
        .iter()
        .filter_map(|probed| Some(&probed.server()?.1));
    let running = |cluster: &ClusterView| {
        let name = |node: &String| {
            pod_of(probed_pods, cluster, node).map_or_else(|| identifier(node), |pod| pod.0)
        };
        cluster
            .nodes()
            .filter(|node| cluster.is_running(node))
            .map(name)
            .collect()
    };
    let sides = || {
        views
            .clone()
            .filter(|cluster| !cluster.partitions.is_empty())
            .map(running)
    };
    let minority: Vec<String> = sides().min_by_key(Vec::len)?;
    let subject = workload.database_subject();
    let finding = |sides: String| {
        let predicate = "has a network partition";
        Finding::new(
            Severity::Critical,
            Code::NetworkPartition,
            &subject,
            predicate,
        )
        .evidence(sides)
        .why("it does not end by itself")
    };
    if 2 * minority.len() >= probed_pods.len()
        || sides().any(|side| side != minority && side.len() == minority.len())
    {
        let action = "keep the side with the messages that clients need, and restart the other \
                      nodes, which lose theirs";
        return Some(finding("no side has a majority".to_owned()).option(action, None));
    }
    let restart = minority.first().filter(|pod| {
        probed_pods
            .iter()
            .any(|probed| probed.pod.meta.name == **pod)
    });
    let restart = restart.map(|pod| {
        Command::change(
            &workload.meta.namespace,
            Change::DeletePod(pod.as_str().into()),
        )
    });
    let remedy = Remedy::new("restart each node that is cut off", restart)
        .remark("it rejoins, and loses the messages that only it has accepted");
    Some(finding(format!("{} cut off", few(&minority))).remedy(remedy))
}

fn peer(
    own: &str,
    cluster: &ClusterView,
    queues: &Result<Vec<Queue>, String>,
    probed_pods: &ProbedPods<'_>,
) -> Peer {
    let in_maintenance = cluster.in_maintenance(own);
    // Khepri and `pause_minority` need a majority of the nodes.
    let vote =
        |node: &String| PartCopy::new(pod_of(probed_pods, cluster, node), cluster.is_running(node));
    let nodes = Part::voters("node", cluster.nodes().map(vote));
    let hosted = || {
        queues
            .iter()
            .flatten()
            .filter(|queue| !queue.is_retained_store())
            .filter(|queue| queue.nodes().iter().any(|node| node == own))
    };
    Peer {
        serves: !in_maintenance,
        shown_as: in_maintenance.then(|| "maintenance mode".to_owned()),
        share: queues.is_ok().then(|| count(hosted().count(), "queue")),
        version: Known::or_unknown(cluster.version(own), "no version reported"),
        parts: hosted()
            .filter_map(|queue| queue.part(|node| pod_of(probed_pods, cluster, node)))
            .chain([nodes])
            .collect(),
        objections: objections(own, cluster, queues.as_ref().err()),
        ..Peer::named(identifier(own))
    }
}

/// Finds the pod of a node: by the name that it reports, or by the name of the pod if it does not
/// respond.
pub(super) fn pod_of(
    probed_pods: &ProbedPods<'_>,
    cluster: &ClusterView,
    node: &str,
) -> Option<PodName> {
    let runs_node = |probed: &&ProbedPod<'_>| match &probed.server {
        Ok((own, _)) => own == node,
        Err(_) => cluster
            .node_of(probed.pod)
            .is_some_and(|named| named == node),
    };
    probed_pods
        .iter()
        .find(runs_node)
        .map(|probed| probed.pod.name())
}

/// Whether the nodes that responded form several clusters. A node that none of them lists may then
/// be a cluster of its own.
pub(super) fn has_several_clusters(probed_pods: &ProbedPods<'_>) -> bool {
    let reports = || probed_pods.servers();
    reports().any(|(own, _)| reports().any(|(_, cluster)| !cluster.nodes().any(|node| node == own)))
}

/// Whether the cluster does not list the node of a pod. Always `false` when the nodes are not named
/// after their pods.
pub(super) fn is_removed(probed_pods: &ProbedPods<'_>, pod: &Pod) -> bool {
    let others = probed_pods
        .iter()
        .filter(|probed| probed.pod.meta.name != pod.meta.name);
    let mut reports = others.filter_map(|probed| probed.server()).peekable();
    let belongs_to_other_pod = |cluster: &ClusterView, node: &String| {
        probed_pods.iter().any(|probed| {
            probed.pod.meta.name != pod.meta.name && cluster.node_of(probed.pod) == Some(node)
        })
    };
    reports.peek().is_some()
        && reports.all(|(_, cluster)| {
            cluster
                .nodes()
                .all(|node| belongs_to_other_pod(cluster, node))
        })
}

fn removed_peer(pod: &Pod) -> Peer {
    Peer {
        serves: false,
        shown_as: Some("not in the cluster".to_owned()),
        ..Peer::named(pod.meta.name.clone())
    }
}

fn objections(own: &str, cluster: &ClusterView, queues_error: Option<&String>) -> Vec<Objection> {
    let mut found = Vec::new();
    let others = || cluster.nodes().filter(|node| *node != own);
    let down = others().filter(|node| !cluster.is_running(node));
    let down: Vec<String> = down.map(|node| identifier(node)).collect();
    if !down.is_empty() {
        found.push(Rule::MemberDown.transient(format!("{} not running", few(&down))));
    }
    let in_maintenance: Vec<String> = others()
        .filter(|node| cluster.in_maintenance(node))
        .map(|node| identifier(node))
        .collect();
    if !in_maintenance.is_empty() {
        found.push(Rule::Health.transient(format!("{} in maintenance mode", few(&in_maintenance))));
    }
    if !cluster.partitions.is_empty() {
        found.push(Rule::Health.transient("the cluster has a network partition"));
    }
    if !cluster.alarms.is_empty() {
        found.push(Rule::Health.transient(format!(
            "{} in effect",
            count(cluster.alarms.len(), "alarm")
        )));
    }
    if let Some(why) = queues_error {
        found.push(Rule::Quorum.unknown(format!(
            "it is unknown whether queues would lose their quorum ({why})"
        )));
    }
    found
}
