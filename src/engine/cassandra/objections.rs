//! Reasons not to stop a node: members that are down or changing, and keyspaces that would lose their quorum.

use std::collections::BTreeMap;

use super::description::{Description, Keyspace, Replication};
use super::ring::Liveness;
use super::topology::{ProbedPod, RingMember, RingView};
use crate::model::{Known, MemberBlocker};
use crate::phrase::{agree, count, few};

/// Keyspaces with traces and the repair history; clients do not need them.
const DIAGNOSTIC_KEYSPACES: &[&str] = &["system_traces", "system_distributed"];

/// Keyspace of the roles and permissions.
const AUTH_KEYSPACE: &str = "system_auth";

/// Collects the objections against stopping one node.
struct Blockers<'s> {
    probed: &'s ProbedPod<'s>,
    found: Vec<MemberBlocker>,
}

impl Blockers<'_> {
    fn add(&mut self, code: &'static str, why: String) {
        self.found.push(MemberBlocker { pod: self.probed.pod.name(), code, why: Known::Value(why) });
    }

    fn unknown(&mut self, code: &'static str, why: String) {
        self.found.push(MemberBlocker { pod: self.probed.pod.name(), code, why: Known::Unknown(why) });
    }
}

/// Returns the objections against stopping the node of a pod while all others stay as they are.
pub(super) fn collect(
    probed: &ProbedPod<'_>,
    probed_pods: &[ProbedPod<'_>],
    view: &RingView<'_>,
) -> Vec<MemberBlocker> {
    // The role of a node without a response is unknown, which is an objection already.
    if probed.ring.is_err() || probed.host_id.is_none() {
        return Vec::new();
    }
    let mut blockers = Blockers { probed, found: Vec::new() };
    check_other_nodes(probed, probed_pods, view, &mut blockers);
    let described =
        probed_pods.iter().filter(|other| !other.is_out_of_service()).find_map(|other| other.description.value());
    let Some(description) = described else {
        let why = probed_pods.iter().find_map(|other| other.description.why()).unwrap_or("not queried");
        blockers.unknown("schema", format!("schema and replication are unknown ({why})"));
        return blockers.found;
    };
    let schemas =
        probed_pods.iter().filter(|other| !other.is_out_of_service()).filter_map(|other| other.description.value());
    let schemas = schemas.map(|description| description.schemas).max().unwrap_or(1);
    if schemas > 1 {
        blockers.add("schema", format!("the nodes have {schemas} schema versions"));
    }
    check_quorums(description, view, &mut blockers);
    blockers.found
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
        blockers.add("memberDown", format!("{} {}", few(&down), agree(down.len(), "is not up")));
    }
    let up = |member: &&RingMember<'_>| member.node.liveness == Liveness::Up && !member.is_normal();
    let changing: Vec<String> = view.members.values().filter(up).map(describe).collect();
    if !changing.is_empty() {
        let are = agree(changing.len(), "is joining, leaving or moving");
        blockers.add("membersChanging", format!("{} {are}", few(&changing)));
    }
}

/// Checks that each keyspace with a replica on the node keeps a quorum.
fn check_quorums(description: &Description, view: &RingView<'_>, blockers: &mut Blockers<'_>) {
    let keyspaces = match &description.keyspaces {
        Known::Value(keyspaces) => keyspaces,
        Known::Unknown(why) => return blockers.unknown("quorum", format!("replication is unknown ({why})")),
    };
    // Data of a node outside the ring does not count as a replica.
    let Some(member) = view.member_of(blockers.probed) else { return };
    let requires_login = blockers.probed.info.value().map(|info| &info.requires_login);
    let mut shortages: BTreeMap<Shortage, Vec<&str>> = BTreeMap::new();
    for keyspace in keyspaces.iter().filter(|keyspace| !DIAGNOSTIC_KEYSPACES.contains(&keyspace.name.as_str())) {
        match shortage(keyspace, member, view) {
            Err(class) => {
                let why = format!("the replication of {} is unknown ({class})", keyspace.name);
                blockers.unknown("quorum", why);
            }
            Ok(None) => {}
            Ok(Some(found)) if keyspace.name == AUTH_KEYSPACE => match requires_login {
                Some(Known::Value(false)) => {}
                Some(Known::Value(true)) => shortages.entry(found).or_default().push(AUTH_KEYSPACE),
                Some(Known::Unknown(why)) => blockers.unknown("quorum", logins_unknown(why)),
                None => blockers.unknown("quorum", logins_unknown("no output of nodetool info")),
            },
            Ok(Some(found)) => shortages.entry(found).or_default().push(&keyspace.name),
        }
    }
    for (Shortage { factor, remaining, quorum }, names) in shortages {
        let names = few(&names);
        let replicas = count(factor, "replica");
        blockers.add("quorum", format!("{names} would keep {remaining} of {replicas}; a quorum needs {quorum}"));
    }
}

fn logins_unknown(why: &str) -> String {
    format!("it is unknown whether logins need {AUTH_KEYSPACE} ({why})")
}

/// Replicas that would remain for some rows, and the quorum they need.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Shortage {
    factor: u32,
    remaining: u32,
    quorum: u32,
}

/// Returns the shortage of a keyspace if the node stops: fewer replicas than a quorum for some of its rows.
fn shortage(keyspace: &Keyspace, stopped: &RingMember<'_>, view: &RingView<'_>) -> Result<Option<Shortage>, String> {
    let datacenter = &stopped.node.datacenter;
    let nodes = |in_scope: &dyn Fn(&RingMember<'_>) -> bool| {
        u32::try_from(view.members.values().filter(|member| in_scope(member)).count()).unwrap_or(u32::MAX)
    };
    let everywhere = || nodes(&|_| true);
    let (factor, nodes) = match &keyspace.replication {
        Replication::Local => return Ok(None),
        Replication::Everywhere => (everywhere(), everywhere()),
        Replication::Simple(factor) => (*factor, everywhere()),
        Replication::Datacenters(factors) => {
            let Some(factor) = factors.get(datacenter) else { return Ok(None) };
            (*factor, nodes(&|member| member.node.datacenter == *datacenter))
        }
        Replication::Other(class) => return Err(class.clone()),
    };
    if factor == 0 {
        return Ok(None);
    }
    let (remaining, quorum) = (factor.min(nodes).saturating_sub(1), factor / 2 + 1);
    Ok((remaining < quorum).then_some(Shortage { factor, remaining, quorum }))
}
