//! Combines the output of all nodes: the members, as nodes in the ring report them.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use super::compactions::Compactions;
use super::description::Description;
use super::info::Info;
use super::netstats::Netstats;
use super::nodetool::{Query, output_of};
use super::ring::{self, Liveness, Phase, Ring};
use super::{findings, objections};
use crate::engine_api::peers::unresponsive_peers;
use crate::engine_api::{ClusterProbe, probed};
use crate::model::{Known, Member, Pod, ProbeOutput, Role, Sessions, Topology, Workload};

/// Why the members of the ring are unknown.
const NO_RING_VIEW: &str = "no node in the ring has responded";

/// A pod, and the ring as its node sees it.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Ring, Details>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Ring, Details>;

/// The output of the other commands of nodetool.
pub(super) struct Details {
    /// The host ID, as the node reports it, otherwise found by the pod's address.
    pub(super) host_id: Option<String>,
    pub(super) info: Known<Info>,
    pub(super) netstats: Known<Netstats>,
    pub(super) description: Known<Description>,
    pub(super) compactions: Known<Compactions>,
}

/// `describecluster` is the same on all nodes of a ring. Only their view of it is current.
pub(super) const DESCRIPTION: ClusterProbe = ClusterProbe {
    id: Query::DescribeCluster.id(),
    cluster_of: |outputs, pod| {
        let probed_pods = read_pods(&[pod], outputs);
        let ring = probed_pods.first()?.ring_view()?;
        let host_ids = ring.nodes.iter().map(|node| node.host_id.as_str());
        Some(host_ids.sorted().join(" "))
    },
};

/// Parses the output of all pods and determines their host IDs.
pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    let rings = probed::parse(pods, outputs, |outputs, pod| {
        output_of(outputs, pod, Query::Status).and_then(Ring::read)
    });
    let mut probed_pods = rings.with_details(|pod| Details {
        host_id: None,
        info: known(output_of(outputs, pod, Query::Info).and_then(Info::read)),
        netstats: known(output_of(outputs, pod, Query::Netstats).and_then(Netstats::read)),
        description: known(
            output_of(outputs, pod, Query::DescribeCluster).and_then(Description::read),
        ),
        compactions: known(
            output_of(outputs, pod, Query::CompactionStats).and_then(Compactions::read),
        ),
    });
    identify(&mut probed_pods);
    probed_pods
}

impl ProbedPod<'_> {
    /// Whether the node reports that it was decommissioned or drained.
    pub(super) fn is_out_of_service(&self) -> bool {
        self.details
            .netstats
            .value()
            .is_some_and(Netstats::is_out_of_service)
    }

    /// The ring as the node sees it, if it is in it: after leaving, or without gossip, its view is
    /// stale.
    fn ring_view(&self) -> Option<&Ring> {
        let gossip_active = self
            .details
            .info
            .value()
            .is_none_or(|info| info.gossip_active != Some(false));
        let ring = self
            .server
            .as_ref()
            .ok()
            .filter(|_| gossip_active && !self.is_out_of_service())?;
        self.details
            .host_id
            .as_ref()
            .is_none_or(|id| ring.node(id).is_some())
            .then_some(ring)
    }
}

fn known<T>(read: Result<T, String>) -> Known<T> {
    read.map_or_else(Known::Unknown, Known::Value)
}

/// A member of the ring, combined from all views.
pub(super) struct RingMember<'s> {
    /// The worst state that any node reports.
    pub(super) node: &'s ring::RingNode,
    /// Index of its pod among the probed pods.
    pub(super) pod: Option<usize>,
    /// Names of the pods that report it down.
    pub(super) reported_down_by: Vec<&'s str>,
    /// Names of the pods that report it up.
    pub(super) reported_up_by: Vec<&'s str>,
}

impl RingMember<'_> {
    /// Formats its state as nodetool does.
    pub(super) fn state(&self) -> String {
        ring::state(self.node.liveness, self.node.phase)
    }

    /// Whether it is up and neither joining, leaving nor moving.
    pub(super) fn is_normal(&self) -> bool {
        (self.node.liveness, self.node.phase) == (Liveness::Up, Phase::Normal)
    }
}

/// All members of the ring; empty when no node reported it.
pub(super) struct RingView<'s> {
    /// The members by host ID.
    pub(super) members: BTreeMap<&'s str, RingMember<'s>>,
    /// Which node does not list which other one, if they form several rings.
    pub(super) split: Option<String>,
}

impl<'s> RingView<'s> {
    /// Combines the views of all nodes; the worst reported state counts.
    pub(super) fn of(probed_pods: &'s ProbedPods<'_>) -> Self {
        let mut members: BTreeMap<&str, RingMember<'_>> = BTreeMap::new();
        let views = || {
            probed_pods
                .iter()
                .filter_map(|probed| Some((probed, probed.ring_view()?)))
        };
        for (probed, ring) in views() {
            for node in &ring.nodes {
                let pod = probed_pods
                    .iter()
                    .position(|probed| probed.details.host_id.as_deref() == Some(&node.host_id));
                let member = members.entry(&node.host_id).or_insert_with(|| RingMember {
                    node,
                    pod,
                    reported_down_by: Vec::new(),
                    reported_up_by: Vec::new(),
                });
                let reporters = if node.liveness == Liveness::Up {
                    &mut member.reported_up_by
                } else {
                    &mut member.reported_down_by
                };
                reporters.push(&probed.pod.meta.name);
                if rank(node) > rank(member.node) {
                    member.node = node;
                }
            }
        }
        let split = views().find_map(|(probed, ring)| {
            let (_, missing) = members
                .iter()
                .find(|(id, member)| member.is_normal() && ring.node(id).is_none())?;
            Some(format!(
                "the ring of {} does not have {}",
                probed.pod.meta.name, missing.node.address
            ))
        });
        Self { members, split }
    }

    pub(super) fn member_of(&self, probed: &ProbedPod<'_>) -> Option<&RingMember<'s>> {
        self.members.get(probed.details.host_id.as_deref()?)
    }
}

/// Orders states from good to bad.
fn rank(node: &ring::RingNode) -> (u8, u8) {
    let liveness = match node.liveness {
        Liveness::Up => 0,
        Liveness::Unknown => 1,
        Liveness::Down => 2,
    };
    (liveness, u8::from(node.phase != Phase::Normal))
}

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let view = RingView::of(&probed_pods);
    let mut topology = Topology {
        version: version(&probed_pods),
        members: probed_pods
            .iter()
            .map(|probed| member(probed, &view))
            .collect(),
        cluster: summary(&probed_pods, &view),
        members_without_pod: members_without_pod(&view),
        member_ids: dead_without_pod(&view)
            .map(|member| (display(member), member.node.host_id.clone()))
            .collect(),
        listed_hosts: view
            .members
            .values()
            .map(|member| member.node.address.clone())
            .collect(),
        findings: findings::collect(workload, &probed_pods, &view),
        ..Topology::unknown([], "")
    };
    for probed in &probed_pods {
        objections::add(&mut topology, probed, &probed_pods, &view);
    }
    topology
        .objections
        .extend(unresponsive_peers(&topology.members, outputs));
    topology
}

/// Sets the host ID of each pod: from the node itself, otherwise by an address that no other pod
/// has.
fn identify(probed_pods: &mut ProbedPods<'_>) {
    let reported_id =
        |probed: &ProbedPod<'_>| probed.details.info.value().map(|info| info.host_id.clone());
    let by_address = |probed: &ProbedPod<'_>| {
        let ip = probed.pod.ip.as_deref()?;
        probed_pods
            .iter()
            .filter(|other| other.pod.ip.as_deref() == Some(ip))
            .nth(1)
            .is_none()
            .then_some(())?;
        let rings = probed_pods.servers();
        let mut found = rings
            .flat_map(|ring| &ring.nodes)
            .filter(|node| node.address == ip);
        found.next().map(|node| node.host_id.clone())
    };
    let ids: Vec<_> = probed_pods
        .iter()
        .map(|probed| reported_id(probed).or_else(|| by_address(probed)))
        .collect();
    for (probed, host_id) in probed_pods.iter_mut().zip(ids) {
        probed.details.host_id = host_id;
    }
}

fn member(probed: &ProbedPod<'_>, view: &RingView<'_>) -> Member {
    let member = view.member_of(probed);
    let mode = probed
        .details
        .netstats
        .value()
        .map(|netstats| netstats.mode.as_str());
    let role = match (&probed.server, &probed.details.host_id) {
        (Err(why), _) => Known::unknown(why),
        (Ok(_), None) => Known::unknown("its host ID is unknown"),
        (Ok(_), Some(_))
            if probed.is_out_of_service() || (member.is_none() && !view.members.is_empty()) =>
        {
            Known::Value(Role::Detached)
        }
        (Ok(_), Some(_)) if member.is_none() => Known::unknown(NO_RING_VIEW),
        (Ok(_), Some(_)) => Known::Value(Role::Peer),
    };
    let inactive_mode = mode
        .filter(|_| probed.is_out_of_service())
        .map(str::to_lowercase);
    let unclassified = probed.details.info.value().map(|info| &info.connections);
    Member {
        name: probed.details.host_id.clone(),
        shown_as: inactive_mode.or_else(|| member.map(RingMember::state)),
        share: member.and_then(share),
        sessions: match (unclassified, &probed.details.info) {
            (Some(Known::Value(number)), _) => Known::Value(Sessions {
                unclassified: *number,
                ..Sessions::default()
            }),
            (Some(Known::Unknown(why)), _) | (None, Known::Unknown(why)) => Known::unknown(why),
            (None, Known::Value(_)) => Known::unknown("not counted"),
        },
        role,
        ..Member::unknown(probed.pod.name(), "")
    }
}

/// Load and share of the data: "26.55 MiB, 67.4%".
fn share(member: &RingMember<'_>) -> Option<String> {
    let parts: Vec<&str> = [&member.node.load, &member.node.owns]
        .into_iter()
        .flatten()
        .map(String::as_str)
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// The version that all servers have, from the first node that reports it.
fn version(probed_pods: &ProbedPods<'_>) -> Known<String> {
    let reported = probed_pods.iter().find_map(|probed| {
        probed
            .details
            .description
            .value()
            .filter(|_| !probed.is_out_of_service())
    });
    let Some(description) = reported else {
        let reason = probed_pods
            .iter()
            .find_map(|probed| probed.details.description.why());
        return Known::unknown(reason.unwrap_or("no pods"));
    };
    match description.versions.as_slice() {
        [] => Known::unknown("this version of nodetool does not report it"),
        [one] => Known::Value(one.clone()),
        several => Known::unknown(format!("members differ: {}", several.join(", "))),
    }
}

/// Summarizes the ring: "cluster shop, 3 of 3 nodes UN in datacenter1".
fn summary(probed_pods: &ProbedPods<'_>, view: &RingView<'_>) -> Option<String> {
    let name = probed_pods
        .iter()
        .find_map(|probed| Some(&probed.details.description.value()?.name));
    let mut parts = Vec::from_iter(name.map(|name| format!("cluster {name}")));
    let datacenters: BTreeSet<&str> = view
        .members
        .values()
        .map(|member| member.node.datacenter.as_str())
        .collect();
    for datacenter in datacenters {
        let inside = || {
            view.members
                .values()
                .filter(|member| member.node.datacenter == datacenter)
        };
        let normal = inside().filter(|member| member.is_normal()).count();
        parts.push(format!(
            "{normal} of {} nodes UN in {datacenter}",
            inside().count()
        ));
    }
    let elsewhere = view
        .members
        .values()
        .filter(|member| member.pod.is_none() && member.node.liveness == Liveness::Up)
        .count();
    parts.extend((elsewhere > 0).then(|| format!("{elsewhere} of other StatefulSets")));
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Members without a pod of this StatefulSet that are down. Members that are up belong to another
/// rack or data center, which usually has its own StatefulSet.
fn members_without_pod(view: &RingView<'_>) -> Known<Vec<String>> {
    if view.members.is_empty() {
        return Known::unknown(NO_RING_VIEW);
    }
    Known::Value(dead_without_pod(view).map(display).collect())
}

pub(super) fn dead_without_pod<'v>(
    view: &'v RingView<'_>,
) -> impl Iterator<Item = &'v RingMember<'v>> {
    let members = view.members.values();
    members.filter(|member| member.pod.is_none() && member.node.liveness == Liveness::Down)
}

fn display(member: &RingMember<'_>) -> String {
    format!("{} (host ID {})", member.node.address, member.node.host_id)
}
