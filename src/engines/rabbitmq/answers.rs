//! Probes of a node and their output: cluster status and queues.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::engine_api::answer::identifier;
use crate::engine_api::script::probe_argv;
use crate::engine_api::sections::Sections;
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{ClusterProbe, probed};
use crate::model::{
    Answer, ContainerName, Needs, Part, PartCopy, Pod, PodName, Probe, ProbeOutput,
};

/// ID of the probe for the cluster status.
pub(super) const STATUS: &str = "rabbitmq";

/// The probe for the queues. The sides of a network partition each have their own view of them.
pub(super) const QUEUES: ClusterProbe = ClusterProbe {
    id: "rabbitmq-queues",
    cluster_of: |outputs, pod| {
        let (_, mut cluster) = status(outputs, pod).ok()?;
        cluster.running_nodes.sort();
        Some(cluster.running_nodes.join(" "))
    },
};

const SCRIPT: &str = concat!(
    include_str!("../sections.sh"),
    include_str!("client.sh"),
    include_str!("probe.sh")
);

/// Creates the probes.
pub(super) fn probes(container: &ContainerName) -> Vec<Probe> {
    [STATUS, QUEUES.id]
        .map(|id| Probe {
            id,
            container: container.clone(),
            argv: probe_argv(SCRIPT, &[id]),
        })
        .into()
}

/// The cluster as one node reports it.
#[derive(Deserialize)]
pub(super) struct ClusterView {
    disk_nodes: Vec<String>,
    #[serde(default)]
    ram_nodes: Vec<String>,
    running_nodes: Vec<String>,
    pub(super) partitions: BTreeMap<String, serde_json::Value>,
    pub(super) alarms: Vec<serde_json::Value>,
    #[serde(default)]
    maintenance_status: BTreeMap<String, String>,
    #[serde(default)]
    versions: BTreeMap<String, Versions>,
}

#[derive(Deserialize)]
struct Versions {
    rabbitmq_version: String,
}

impl ClusterView {
    pub(super) fn nodes(&self) -> impl Iterator<Item = &String> {
        self.disk_nodes.iter().chain(&self.ram_nodes)
    }

    pub(super) fn is_running(&self, node: &str) -> bool {
        self.running_nodes.iter().any(|one| one == node)
    }

    /// Whether a node is in maintenance mode. Old versions print the status with colour codes.
    pub(super) fn in_maintenance(&self, node: &str) -> bool {
        self.maintenance_status
            .get(node)
            .is_some_and(|status| status.contains("marked for maintenance"))
    }

    pub(super) fn version(&self, node: &str) -> Option<String> {
        self.versions
            .get(node)
            .map(|versions| identifier(&versions.rabbitmq_version))
    }

    /// Finds the node of a pod, which may not exist any more, by the host part of the node name.
    pub(super) fn node_of(&self, pod: &Pod) -> Option<&String> {
        self.nodes().find(|node| pod.is_host(host(node)))
    }
}

fn host(node: &str) -> &str {
    node.split_once('@').map_or(node, |(_, host)| host)
}

/// A queue or a stream.
#[derive(Deserialize)]
pub(super) struct Queue {
    /// Kind of the virtual host (`vhost`), its name, kind of the resource, name of the queue.
    name: (String, String, String, String),
    #[serde(rename = "type")]
    kind: String,
    /// Whether the queue survives a restart of its node.
    pub(super) durable: bool,
    /// Node of a classic queue.
    home: String,
    #[serde(deserialize_with = "nodes")]
    members: Option<Vec<String>>,
    #[serde(deserialize_with = "nodes")]
    online: Option<Vec<String>>,
}

/// Parses a list of nodes; for queue types without this property, RabbitMQ returns an empty string.
fn nodes<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<String>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum NodeList {
        Nodes(Vec<String>),
        Text(String),
    }
    match NodeList::deserialize(from)? {
        NodeList::Nodes(nodes) => Ok(Some(nodes)),
        NodeList::Text(text) if text.is_empty() => Ok(None),
        NodeList::Text(text) => Err(D::Error::custom(format!("not a list of nodes: {text}"))),
    }
}

/// The replicas of a quorum queue or a stream.
pub(super) struct Replicas<'a> {
    /// Nodes with a replica.
    pub(super) members: &'a [String],
    /// Nodes whose replica is online.
    pub(super) online: &'a [String],
}

impl Queue {
    /// Formats `vhost/name`, without the default virtual host.
    pub(super) fn display_name(&self) -> String {
        let (_, vhost, _, name) = &self.name;
        if vhost == "/" {
            identifier(name)
        } else {
            identifier(&format!("{vhost}/{name}"))
        }
    }

    /// Virtual host and name.
    pub(super) fn vhost_and_name(&self) -> (&str, &str) {
        (&self.name.1, &self.name.3)
    }

    pub(super) fn is_stream(&self) -> bool {
        self.kind == "stream"
    }

    /// Whether it stands for the retained MQTT messages of a node, which outlast its restart.
    pub(super) fn is_retained_store(&self) -> bool {
        self.kind == "retained"
    }

    /// Replicas of the queue; `None` for a classic queue, which exists on one node only.
    pub(super) fn replicas(&self) -> Option<Replicas<'_>> {
        Some(Replicas {
            members: self.members.as_ref()?,
            online: self.online.as_ref()?,
        })
    }

    /// Nodes with a replica of the queue.
    pub(super) fn nodes(&self) -> &[String] {
        self.replicas()
            .map_or(std::slice::from_ref(&self.home), |replicas| {
                replicas.members
            })
    }

    /// Whether the queue is on a node, and would have no majority without it.
    pub(super) fn depends_on(&self, node: &str) -> bool {
        let keeps_majority = |replicas: Replicas<'_>| {
            let others = replicas.online.iter().filter(|online| *online != node);
            is_majority(others.count(), replicas.members.len())
        };
        self.nodes().iter().any(|one| one == node) && !self.replicas().is_some_and(keeps_majority)
    }

    /// Whether the queue accepts messages: a majority of its replicas is online, or its only node
    /// runs.
    pub(super) fn accepts_writes(&self, cluster: &ClusterView) -> bool {
        self.replicas().map_or_else(
            || cluster.is_running(&self.home),
            |replicas| is_majority(replicas.online.len(), replicas.members.len()),
        )
    }

    /// The queue with its replicas; `None` for a classic queue that is not durable.
    pub(super) fn part(&self, pod_of: impl Fn(&str) -> Option<PodName>) -> Option<Part> {
        let (needs, online) = match self.replicas() {
            Some(replicas) => (Needs::Quorum, replicas.online),
            None => (self.durable.then_some(Needs::Copy)?, self.nodes()),
        };
        let copies = self
            .nodes()
            .iter()
            .map(|node| PartCopy::new(pod_of(node), online.contains(node)));
        Some(Part::data("queue", self.display_name(), needs, copies))
    }
}

/// A pod with the name of its node, and the cluster as that reports it.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, (String, ClusterView), Details>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, (String, ClusterView), Details>;

pub(super) struct Details {
    pub(super) queues: Result<Vec<Queue>, String>,
    /// Whether the pod is ready, but its probe did not end: the node may serve clients.
    pub(super) is_unreachable: bool,
    /// Whether one of the usual configuration files enables peer discovery.
    pub(super) discovers_peers: bool,
}

/// The answer of a node that has reported both the cluster status and the queues.
pub(super) struct NodeReport<'a> {
    pub(super) pod: &'a Pod,
    /// Its own name, such as `rabbit@mq-0`.
    pub(super) node: &'a str,
    pub(super) cluster: &'a ClusterView,
    pub(super) queues: &'a [Queue],
}

impl<'a> NodeReport<'a> {
    pub(super) fn of(probed: &'a ProbedPod<'_>) -> Option<Self> {
        let (node, cluster) = probed.server()?;
        Some(Self {
            pod: probed.pod,
            node,
            cluster,
            queues: probed.details.queues.as_ref().ok()?,
        })
    }
}

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, status).with_details(|pod| {
        let has_failed = |output: &&ProbeOutput| {
            output.pod == pod.name()
                && output.id == STATUS
                && matches!(output.answer, Answer::Failed(_))
        };
        Details {
            queues: queues(outputs, pod),
            is_unreachable: pod.is_ready() && outputs.iter().any(has_failed),
            discovers_peers: Sections::read(outputs, pod, STATUS)
                .is_ok_and(|sections| sections.text("discovery").is_ok()),
        }
    })
}

/// Whether a node that starts empty finds the others. Nodes may have been joined by hand.
pub(super) fn discover_peers(probed_pods: &ProbedPods<'_>) -> bool {
    probed_pods
        .iter()
        .any(|probed| probed.details.discovers_peers)
}

fn status(outputs: &[&ProbeOutput], pod: &Pod) -> Result<(String, ClusterView), String> {
    let sections = Sections::read(outputs, pod, STATUS)?;
    let cluster: ClusterView = sections.json("status")?;
    let name = sections.text("node")?.trim();
    // The name from the container may lack the domain.
    let has_name = |node: &&String| {
        node.strip_prefix(name)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let own = cluster
        .nodes()
        .find(has_name)
        .ok_or("its node name is not in the cluster status")?
        .clone();
    Ok((own, cluster))
}

fn queues(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Vec<Queue>, String> {
    #[derive(Deserialize)]
    struct EvalResult {
        value: Vec<Queue>,
    }
    let mut queues = Sections::read(outputs, pod, QUEUES.id)?
        .json::<EvalResult>("queues")?
        .value;
    queues.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(queues)
}
