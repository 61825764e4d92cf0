//! Replaces a node whose volume is out of reach. Its host ID is removed from the ring, the member
//! joins as a new node, and a repair completes its data.
//!
//! `replace_address_first_boot` would stream less, but each image has its own way to pass it, and
//! it would have to be in the template of all members.
//! <https://cassandra.apache.org/doc/latest/cassandra/managing/operating/topo_changes.html>

use super::nodetool::{FIND_NEW_NODE, REMOVE_DEAD_NODE, REPAIR_NEW_NODE};
use super::ring::Liveness;
use super::topology::{RingMember, RingView, read_pods};
use crate::engine_api::removal::no_resync;
use crate::engine_api::{MemberServer, ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Code, Objection, Rule};
use crate::phrase::few;
use crate::plan::{Effect, Step, Undo};

const NOTE: &str = "it joins as a new node; until its repair has ended, a read at consistency ONE \
                    may miss rows";

/// Plans the rebuild of a member that does not run.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let name = request.name;
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let view = RingView::of(&probed_pods);
    if !request.is_absent {
        return Rebuild::refused(no_resync(format!(
            "{name} still has its node and its volume, and Cassandra needs a new one only for a \
             member that has lost them"
        )));
    }
    let is_up = |server: &&MemberServer| {
        let member = probed_pods.named(&server.pod.name);
        let member = member.and_then(|probed| view.member_of(probed));
        server.name() != *name && member.is_some_and(RingMember::is_normal)
    };
    let Some(via) = request.servers.iter().find(is_up) else {
        return Rebuild::refused(not_alone("no other node is up and normal".to_owned()));
    };

    // A pod that has no address cannot be found in the ring. So its node must be the only one
    // that is down.
    let abnormal: Vec<&RingMember<'_>> = view
        .members
        .values()
        .filter(|one| !one.is_normal())
        .collect();
    let pod_of = |member: &RingMember<'_>| Some(probed_pods.get(member.pod?)?.name());
    let is_own = |member: &RingMember<'_>| {
        member.node.liveness == Liveness::Down
            && pod_of(member).is_none_or(|pod| pod == name.as_str())
    };
    let removal = match abnormal[..] {
        // Somebody has removed it already.
        [] if view
            .members
            .values()
            .all(|one| pod_of(one).is_some_and(|pod| pod != name.as_str())) =>
        {
            None
        }
        [] => return Rebuild::refused(not_alone("the ring reports no node as down".to_owned())),
        [dead] if is_own(dead) => Some(remove(via, dead)),
        _ => {
            let describe =
                |one: &&RingMember<'_>| format!("{} ({})", one.node.address, one.state());
            let nodes: Vec<String> = abnormal.iter().map(describe).collect();
            let why = format!("nodes not up and normal: {}", few(&nodes));
            return Rebuild::refused(not_alone(why));
        }
    };

    let mut findings = answers.topology.findings.iter();
    let single_copies = findings.find(|finding| finding.code == Code::SingleCopy);
    Rebuild {
        objection: single_copies.map(|finding| Rule::AllData.permanent(finding.message())),
        before: Vec::from_iter(removal),
        after: vec![repair(via, request)],
        note: Some(NOTE.to_owned()),
        ..Rebuild::default()
    }
}

fn not_alone(why: String) -> Objection {
    Rule::MemberDown
        .transient(why)
        .requirement("the replaced node must be down, and all others up and normal (UN)")
        .under(Rule::CopyKept)
}

fn remove(via: &MemberServer, dead: &RingMember<'_>) -> Step {
    let description = format!(
        "remove {} from the ring (nodetool removenode)",
        dead.node.address
    );
    let effect = via.command(description, REMOVE_DEAD_NODE.with(&[&dead.node.host_id]));
    let undo = Undo::impossible("its old volume never starts again");
    Step::idempotent(effect, undo, Rebuild::TIMEOUT)
}

fn repair(via: &MemberServer, request: &RebuildRequest<'_>) -> Step {
    let effect = Effect::PipeToNewPod {
        from: via.process(FIND_NEW_NODE.with(&[])),
        member: request.name.clone(),
        container: request.container.clone(),
        description: format!("repair {} (nodetool repair --full)", request.name),
        operation: REPAIR_NEW_NODE.with(&[]),
    };
    let undo = Undo::not_needed("it only copies rows between replicas");
    Step::idempotent(effect, undo, Rebuild::TIMEOUT)
}
