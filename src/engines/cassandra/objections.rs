//! Reasons not to stop a node: members that are down or changing, and keyspaces that would lose their quorum.

use super::description::{Description, Keyspace, Replication};
use super::ring::Liveness;
use super::topology::{ProbedPod, RingMember, RingView};
use crate::model::{Known, Needs, Part, PartCopy, Rule, Topology};
use crate::phrase::{agree, few};

/// Keyspaces with traces and the repair history; clients do not need them.
const DIAGNOSTIC_KEYSPACES: &[&str] = &["system_traces", "system_distributed"];

/// Keyspace of the roles and permissions.
const AUTH_KEYSPACE: &str = "system_auth";

/// Collects the objections against stopping one node.
struct Blockers<'s> {
    probed: &'s ProbedPod<'s>,
    topology: &'s mut Topology,
}

impl Blockers<'_> {
    fn add(&mut self, code: Rule, why: String) {
        self.topology.objections.push(code.transient(why).about(self.probed.pod.name()));
    }

    fn unknown(&mut self, code: Rule, why: String) {
        self.topology.objections.push(code.unknown(why).about(self.probed.pod.name()));
    }
}

/// Adds the keyspaces of a pod's node, and the objections against stopping it.
pub(super) fn add(topology: &mut Topology, probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>], view: &RingView<'_>) {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.ring.is_err() || probed.host_id.is_none() {
        return;
    }
    let mut blockers = Blockers { probed, topology };
    if let Some(split) = &view.split {
        blockers.add(Rule::Clusters, split.clone());
    }
    check_other_nodes(probed, probed_pods, view, &mut blockers);
    let described =
        probed_pods.iter().filter(|other| !other.is_out_of_service()).find_map(|other| other.description.value());
    let Some(description) = described else {
        let why = probed_pods.iter().find_map(|other| other.description.why()).unwrap_or("not queried");
        blockers.unknown(Rule::Health, format!("schema and replication are unknown ({why})"));
        return;
    };
    let schemas =
        probed_pods.iter().filter(|other| !other.is_out_of_service()).filter_map(|other| other.description.value());
    let schemas = schemas.map(|description| description.schemas).max().unwrap_or(1);
    if schemas > 1 {
        blockers.add(Rule::Health, format!("the nodes have {schemas} schema versions"));
    }
    add_keyspaces(description, view, &mut blockers);
}

/// Checks that all other nodes are up and none is joining, leaving or moving.
fn check_other_nodes(
    probed: &ProbedPod<'_>,
    probed_pods: &[ProbedPod<'_>],
    view: &RingView<'_>,
    blockers: &mut Blockers<'_>,
) {
    let is_own = |member: &RingMember<'_>| probed.host_id.as_deref() == Some(&member.node.host_id);
    let describe = |member: &RingMember<'_>| {
        let pod = member.pod.and_then(|at| probed_pods.get(at)).map(|probed| probed.pod.meta.name.clone());
        format!("{} ({})", pod.unwrap_or_else(|| member.node.address.clone()), member.state())
    };
    let others = || view.members.values().filter(|member| !is_own(member));
    let down: Vec<String> = others().filter(|member| member.node.liveness != Liveness::Up).map(describe).collect();
    if !down.is_empty() {
        blockers.add(Rule::MemberDown, format!("{} {}", few(&down), agree(down.len(), "is not up")));
    }
    let up = |member: &&RingMember<'_>| member.node.liveness == Liveness::Up && !member.is_normal();
    let changing: Vec<String> = view.members.values().filter(up).map(describe).collect();
    if !changing.is_empty() {
        let are = agree(changing.len(), "is joining, leaving or moving");
        blockers.add(Rule::MembersChanging, format!("{} {are}", few(&changing)));
    }
}

/// Adds each keyspace with a replica on the node. Clients need a quorum of its replicas.
fn add_keyspaces(description: &Description, view: &RingView<'_>, blockers: &mut Blockers<'_>) {
    let keyspaces = match &description.keyspaces {
        Known::Value(keyspaces) => keyspaces,
        Known::Unknown(why) => return blockers.unknown(Rule::Quorum, format!("replication is unknown ({why})")),
    };
    // Data of a node outside the ring does not count as a replica.
    let Some(member) = view.member_of(blockers.probed) else { return };
    let requires_login = blockers.probed.info.value().map(|info| &info.requires_login);
    for keyspace in keyspaces.iter().filter(|keyspace| !DIAGNOSTIC_KEYSPACES.contains(&keyspace.name.as_str())) {
        let (factor, nodes) = match replication(keyspace, member, view) {
            Ok((0, _)) => continue,
            Ok(found) => found,
            Err(class) => {
                blockers.unknown(Rule::Quorum, format!("the replication of {} is unknown ({class})", keyspace.name));
                continue;
            }
        };
        // Any other node may have the other replicas of a row. If one is down, that is an objection already.
        let copies = PartCopy::counted(blockers.probed.pod.name(), nodes.saturating_sub(1), factor);
        let part = Part::data("keyspace", keyspace.name.clone(), Needs::Quorum, copies);
        let is_needed = keyspace.name == AUTH_KEYSPACE && part.shortage(|_| true).is_some();
        match requires_login {
            Some(Known::Value(false)) if is_needed => {}
            Some(Known::Unknown(why)) if is_needed => blockers.unknown(Rule::Quorum, logins_unknown(why)),
            None if is_needed => blockers.unknown(Rule::Quorum, logins_unknown("no output of nodetool info")),
            Some(_) | None => blockers.topology.parts.push(part),
        }
    }
}

fn logins_unknown(why: &str) -> String {
    format!("it is unknown whether logins need {AUTH_KEYSPACE} ({why})")
}

/// Returns the replication factor of a keyspace in the datacenter of a node, and the number of nodes that may have its replicas.
fn replication(keyspace: &Keyspace, node: &RingMember<'_>, view: &RingView<'_>) -> Result<(usize, usize), String> {
    let (datacenter, all) = (&node.node.datacenter, view.members.len());
    Ok(match &keyspace.replication {
        Replication::Local => (0, 0),
        Replication::Everywhere => (all, all),
        Replication::Simple(factor) => (*factor as usize, all),
        Replication::Datacenters(factors) => (
            factors.get(datacenter).map_or(0, |factor| *factor as usize),
            view.members.values().filter(|member| member.node.datacenter == *datacenter).count(),
        ),
        Replication::Other(class) => return Err(class.clone()),
    })
}
