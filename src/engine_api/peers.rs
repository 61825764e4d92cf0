//! Clusters without a primary whose members are queried one by one: the state and the blockers of
//! each.

use super::answer::common_value;
use super::probed::{ProbedPod, ProbedPods};
use crate::model::{
    Code, Finding, Known, Member, Objection, Part, Pod, ProbeOutput, Role, Rule, Sessions,
    Severity, Topology,
};

/// The state of one member.
pub(crate) struct Peer {
    /// The engine's name of the member.
    pub(crate) name: String,
    /// Whether it takes part in the cluster.
    pub(crate) serves: bool,
    /// Its state in the engine's own term; `None` if there is nothing to add to `serves`.
    pub(crate) shown_as: Option<String>,
    /// Its part of the cluster's data.
    pub(crate) share: Option<String>,
    /// The number of client connections.
    pub(crate) connections: Known<u32>,
    /// The server's version.
    pub(crate) version: Known<String>,
    /// Whether it has neither data nor a vote any more.
    pub(crate) is_removed: Known<bool>,
    /// The parts of which it has a copy, as it reports them.
    pub(crate) parts: Vec<Part>,
    /// Other reasons not to take it down.
    pub(crate) objections: Vec<Objection>,
}

impl Peer {
    /// Creates a member that takes part in the cluster, and of which nothing else is known.
    pub(crate) fn named(name: String) -> Self {
        Self {
            name,
            serves: true,
            shown_as: None,
            share: None,
            connections: Known::unknown("not counted"),
            version: Known::unknown("not reported"),
            is_removed: Known::Value(false),
            parts: Vec::new(),
            objections: Vec::new(),
        }
    }
}

/// Builds the topology from the state of each member.
pub(crate) fn topology<'a, S, D>(
    probed_pods: &ProbedPods<'a, S, D>,
    read: impl Fn(&ProbedPod<'a, S, D>) -> Result<Peer, String>,
) -> Topology {
    let members: Vec<(&Pod, Result<Peer, String>)> = probed_pods
        .iter()
        .map(|probed| (probed.pod, read(probed)))
        .collect();
    let known = || {
        members
            .iter()
            .filter_map(|(pod, member)| Some((*pod, member.as_ref().ok()?)))
    };
    Topology {
        version: version(&members),
        parts: known()
            .flat_map(|(_, peer)| peer.parts.iter().cloned())
            .collect(),
        objections: known()
            .flat_map(|(pod, peer)| {
                peer.objections
                    .iter()
                    .map(move |one| one.clone().about(pod.name()))
            })
            .collect(),
        findings: known()
            .filter(|(_, peer)| !peer.serves)
            .map(|(pod, peer)| outside_cluster(pod, peer))
            .collect(),
        members: members
            .iter()
            .map(|(pod, peer)| member(pod, peer))
            .collect(),
        ..Topology::unknown([], "the members are queried one by one")
    }
}

/// Adds an objection to all other members for each member that was queried and did not respond: the
/// others may take a minute to report it as down.
pub(crate) fn unresponsive_peers(members: &[Member], outputs: &[&ProbeOutput]) -> Vec<Objection> {
    let was_probed = |peer: &&Member| outputs.iter().any(|output| output.pod == peer.pod);
    let responded = |peer: &&Member| peer.role.value().is_some();
    let unresponsive = members
        .iter()
        .filter(was_probed)
        .filter_map(|peer| Some((&peer.pod, peer.role.why()?)));
    let blockers = unresponsive.flat_map(|(pod, why)| {
        let why = Known::unknown(format!("it is unknown whether {pod} is up ({why})"));
        let others = members.iter().filter(responded);
        others.map(move |other| {
            Rule::Unresponsive
                .for_now(why.clone())
                .about(other.pod.clone())
        })
    });
    blockers.collect()
}

fn member(pod: &Pod, peer: &Result<Peer, String>) -> Member {
    let peer = match peer {
        Ok(peer) => peer,
        Err(why) => return Member::unknown(pod.name(), why),
    };
    let sessions = |unclassified| Sessions {
        unclassified,
        ..Sessions::default()
    };
    Member {
        name: Some(peer.name.clone()).filter(|name| *name != pod.meta.name),
        role: Known::Value(if peer.serves {
            Role::Peer
        } else {
            Role::Detached
        }),
        shown_as: peer.shown_as.clone(),
        share: peer.share.clone(),
        is_removed: peer.is_removed.clone(),
        sessions: peer.connections.clone().map(sessions),
        ..Member::unknown(pod.name(), "")
    }
}

/// A member that is running but takes no part in the cluster.
fn outside_cluster(pod: &Pod, peer: &Peer) -> Finding {
    let state = peer.shown_as.as_deref().unwrap_or("not a member");
    Finding::new(
        Severity::Warning,
        Code::MemberNotServing,
        pod,
        "is running but takes no part in the cluster",
    )
    .evidence(state)
    .why("its data is unavailable")
}

/// Returns the version if all members have the same.
fn version(members: &[(&Pod, Result<Peer, String>)]) -> Known<String> {
    let version_of = |peer: &Result<Peer, String>| {
        peer.as_ref()
            .map_or_else(Known::unknown, |peer| peer.version.clone())
    };
    let versions: Vec<Known<String>> = members.iter().map(|(_, peer)| version_of(peer)).collect();
    common_value(
        versions.iter().filter_map(Known::value).map(String::as_str),
        versions.iter().find_map(Known::why),
    )
}
