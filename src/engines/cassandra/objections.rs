//! Reasons not to stop a node: members that are down or changing, and keyspaces that would lose
//! their quorum.

use super::description::{Description, Keyspace, Replication};
use super::ring::Liveness;
use super::topology::{ProbedPod, ProbedPods, RingMember, RingView};
use crate::model::{Known, Needs, Objection, Part, PartCopy, Rule, Topology};
use crate::phrase::{agree, few};

/// Keyspaces with traces and the repair history; clients do not need them.
const DIAGNOSTIC_KEYSPACES: &[&str] = &["system_traces", "system_distributed"];

/// Keyspace of the roles and permissions.
const AUTH_KEYSPACE: &str = "system_auth";

/// Adds the keyspaces of a pod's node, and the objections against stopping it.
pub(super) fn add(
    topology: &mut Topology,
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
) {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.server.is_err() || probed.details.host_id.is_none() {
        return;
    }
    let mut found: Vec<Objection> = view
        .split
        .iter()
        .map(|split| Rule::Clusters.transient(split))
        .collect();
    found.extend(check_other_nodes(probed, probed_pods, view));
    let serving = probed_pods
        .iter()
        .filter(|other| !other.is_out_of_service());
    let descriptions: Vec<&Description> = serving
        .filter_map(|other| other.details.description.value())
        .collect();
    if let Some(description) = descriptions.first() {
        let schemas = descriptions
            .iter()
            .map(|description| description.schemas)
            .max()
            .unwrap_or(1);
        found.extend(
            (schemas > 1).then(|| {
                Rule::Health.transient(format!("the nodes have {schemas} schema versions"))
            }),
        );
        for keyspace in keyspaces(description, probed, view) {
            match keyspace {
                Ok(part) => topology.parts.push(part),
                Err(why) => found.push(Rule::Quorum.unknown(why)),
            }
        }
    } else {
        let why = probed_pods
            .iter()
            .find_map(|other| other.details.description.why())
            .unwrap_or("no result");
        found.push(Rule::Health.unknown(format!("schema and replication are unknown ({why})")));
    }
    topology
        .objections
        .extend(found.into_iter().map(|one| one.about(probed.pod.name())));
}

/// Checks that all other nodes are up and none is joining, leaving or moving.
fn check_other_nodes(
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
) -> Vec<Objection> {
    let mut found = Vec::new();
    let is_own =
        |member: &RingMember<'_>| probed.details.host_id.as_deref() == Some(&member.node.host_id);
    let describe = |member: &RingMember<'_>| {
        let pod = member
            .pod
            .and_then(|at| probed_pods.get(at))
            .map(|probed| probed.pod.meta.name.clone());
        format!(
            "{} ({})",
            pod.unwrap_or_else(|| member.node.address.clone()),
            member.state()
        )
    };
    let others = || view.members.values().filter(|member| !is_own(member));
    let down: Vec<String> = others()
        .filter(|member| member.node.liveness != Liveness::Up)
        .map(describe)
        .collect();
    if !down.is_empty() {
        found.push(Rule::MemberDown.transient(format!(
            "{} {}",
            few(&down),
            agree(down.len(), "is not up")
        )));
    }
    let up = |member: &&RingMember<'_>| member.node.liveness == Liveness::Up && !member.is_normal();
    let changing: Vec<String> = view.members.values().filter(up).map(describe).collect();
    if !changing.is_empty() {
        let are = agree(changing.len(), "is joining, leaving or moving");
        found.push(Rule::MembersChanging.transient(format!("{} {are}", few(&changing))));
    }
    found
}

/// Returns each keyspace with a replica on the node, or why it is unknown. Clients need a quorum of
/// its replicas.
fn keyspaces(
    description: &Description,
    probed: &ProbedPod<'_>,
    view: &RingView<'_>,
) -> Vec<Result<Part, String>> {
    let keyspaces = match &description.keyspaces {
        Known::Value(keyspaces) => keyspaces,
        Known::Unknown(why) => return vec![Err(format!("replication is unknown ({why})"))],
    };
    // Data of a node outside the ring does not count as a replica.
    let Some(member) = view.member_of(probed) else {
        return Vec::new();
    };
    let requires_login = probed.details.info.value().map(|info| &info.requires_login);
    let part = |keyspace: &Keyspace| {
        let (factor, nodes) = match replication(keyspace, member, view) {
            Ok((0, _)) => return None,
            Ok(found) => found,
            Err(class) => {
                return Some(Err(format!(
                    "the replication of {} is unknown ({class})",
                    keyspace.name
                )));
            }
        };
        // Any other node may have the other replicas of a row. If one is down, that is an objection
        // already.
        let copies = PartCopy::counted(probed.pod.name(), nodes.saturating_sub(1), factor);
        let part = Part::data("keyspace", keyspace.name.clone(), Needs::Quorum, copies);
        let is_needed = keyspace.name == AUTH_KEYSPACE && part.shortage(|_| true).is_some();
        match requires_login {
            Some(Known::Value(false)) if is_needed => None,
            Some(Known::Unknown(why)) if is_needed => Some(Err(logins_unknown(why))),
            None if is_needed => Some(Err(logins_unknown("no output of nodetool info"))),
            Some(_) | None => Some(Ok(part)),
        }
    };
    keyspaces
        .iter()
        .filter(|keyspace| !DIAGNOSTIC_KEYSPACES.contains(&keyspace.name.as_str()))
        .filter_map(part)
        .collect()
}

fn logins_unknown(why: &str) -> String {
    format!("it is unknown whether logins need {AUTH_KEYSPACE} ({why})")
}

/// Returns the replication factor of a keyspace in the datacenter of a node, and the number of
/// nodes that may have its replicas.
fn replication(
    keyspace: &Keyspace,
    node: &RingMember<'_>,
    view: &RingView<'_>,
) -> Result<(usize, usize), String> {
    let (datacenter, all) = (&node.node.datacenter, view.members.len());
    Ok(match &keyspace.replication {
        Replication::Local => (0, 0),
        Replication::Everywhere => (all, all),
        Replication::Simple(factor) => (*factor as usize, all),
        Replication::Datacenters(factors) => (
            factors.get(datacenter).map_or(0, |factor| *factor as usize),
            view.members
                .values()
                .filter(|member| member.node.datacenter == *datacenter)
                .count(),
        ),
        Replication::Other(class) => return Err(class.clone()),
    })
}
