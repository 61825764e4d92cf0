//! Plans the migration of a member whose node is powered off. With the out-of-service taint,
//! Kubernetes force-deletes the pods of the node and detaches their volumes without its kubelet,
//! and the scheduler chooses another node for the member.
//! <https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown>

use super::reattach::start_reattached;
use super::{
    MemberVolumes, Migrate, MoveSteps, fit, health, may_stop, reattach_notes, restart_notes,
    unreachable,
};
use crate::analyze::facts::PodState;
use crate::model::{Authority, Node, NodeName, PodName, StrandedPod, Taint};
use crate::phrase::{Text, agree, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, NodeIs, ObjectRef, Phase, Step, Timeout, Undo, When,
};
use crate::planner::Situation;
use crate::planner::parts::downtime::Work;
use crate::planner::parts::objections::node_off_confirmation;

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(60);

/// Plans the migration of a member from a node that is powered off; all its volumes are reattached.
pub(super) fn plan_out_of_service(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    requested_node: Option<&Node>,
    request: &Migrate,
) -> MoveSteps {
    let source = &member.node.meta.name;
    let pod_name = &member.row.pod;
    let candidates = fit::candidates(situation, member);
    let sole_candidate = fit::sole_candidate(requested_node, &candidates);
    let already_tainted = member.node.is_out_of_service();
    let unready = other_unready_members(situation, member);

    // Other members that are not ready may be on the same node: the plan does not wait for them.
    let mut start = start_reattached(situation, member, sole_candidate);
    if unready.is_empty() {
        start.has_rejoined = health::after_move(situation, member);
    }
    let mut work = Work {
        start: Some(start),
        ..Work::default()
    };
    if !already_tainted {
        work.stop.push(add_taint_phase(
            situation,
            member,
            requested_node.map(Node::name),
        ));
    }

    let mut notes = if already_tainted {
        vec![text!(
            "{source} already has the out-of-service taint: this plan only waits"
        )]
    } else {
        taint_notes(situation, member)
    };
    notes.extend(reattach_notes(situation, member));
    notes.extend(undetachable_volumes_note(situation, member));
    notes.extend(second_primary_note(situation, member));
    if !unready.is_empty() {
        notes.push(text!(
            "{} {}: this plan waits only for the migrated member",
            list(&unready),
            agree(unready.len(), "is not ready")
        ));
    }

    notes.push(fit::scheduler_note(&candidates, pod_name));
    notes.extend(super::reattach::ignored_flags_note(request));
    notes.extend(restart_notes(situation, member));
    let mut retained_notes = Vec::new();
    let mut confirmations = Vec::new();
    if !already_tainted {
        retained_notes.push(text!(
            "{source} keeps the taint; when it is back, remove that with {}",
            situation.cleanup_command()
        ));
        confirmations.push(node_off_confirmation(source));
    }

    MoveSteps {
        to: sole_candidate.map(Node::name),
        summary: format!(
            "{pod_name} is down with {source}; the taint makes Kubernetes force-delete the pods \
             there, and detach their volumes"
        ),
        retained_notes,
        notes,
        confirmations,
        max_downtime: None,
        cordons: false,
        work,
    }
}

/// Adds the out-of-service taint, if the node has sent no heartbeat since the plan was made.
fn add_taint_phase(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    to: Option<NodeName>,
) -> Phase {
    let node = ObjectRef::of(&member.node.meta);
    let pod_name = member.row.pod.clone();
    let check = |tainted| Check::Node(node.clone(), NodeIs::OutOfService(tainted));
    let effect = |tainted| Effect::OutOfService {
        node: node.clone(),
        tainted,
        member: pod_name.clone(),
    };
    let still_unreachable = unreachable::last_heartbeat(situation, member.node)
        .map(|since| Check::Node(node.clone(), NodeIs::SilentSince(since)));
    let mut requires = may_stop(situation, member, to, false);
    requires.extend(still_unreachable);
    let step = Step {
        when: When::Always,
        requires,
        effect: effect(true),
        applied_when: AppliedWhen::Observed(check(true)),
        ensures: vec![check(true)],
        undo: Undo::by(
            effect(false),
            AppliedWhen::Observed(check(false)),
            vec![check(false)],
        ),
        timeout: REQUEST_TIMEOUT,
    };
    Phase {
        invariants_after_resume: super::roles_known(situation, member),
        ..Phase::of([step])
    }
}

/// Notes on the side effects of the taint. They are the same for all members of the node, so that a
/// drain shows them once.
fn taint_notes(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Text> {
    let source = &member.node.meta.name;
    let mut notes = Vec::new();
    if let Some(since) = unreachable::last_heartbeat(situation, member.node) {
        let time = since.strftime("%F %T UTC").to_string();
        notes.push(text!("{source} has sent no heartbeat since {time}"));
    }

    let taint = Taint::out_of_service();
    let mut evicted: Vec<&StrandedPod> = situation.snapshot.stranded_pods.iter().collect();
    evicted.retain(|pod| pod.node == member.node.name() && !pod.survives_eviction(&taint));
    if evicted.iter().all(|pod| pod.meta.uid == member.pod.uid) {
        notes.push(text!("the taint deletes no other pod on {source}"));
        return notes;
    }

    let name = |pod: &&StrandedPod| format!("{} in {}", pod.meta.name, pod.meta.namespace);
    let names: Vec<String> = evicted.iter().map(name).collect();
    notes.push(text!(
        "the taint deletes all pods on {source} that do not tolerate it: {}",
        list(&names)
    ));
    let is_of_other_member =
        |pod: &&StrandedPod| pod.meta.uid != member.pod.uid && pod.is_of_stateful_set();
    if evicted.iter().any(is_of_other_member) {
        notes.push(text!(
            "those of StatefulSets start on other nodes if their volumes can be reattached"
        ));
    }
    notes
}

/// A note on volumes that Kubernetes cannot detach from the node.
fn undetachable_volumes_note(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
) -> Option<Text> {
    let unattached = member
        .reattached()
        .filter(|volume| member.attachment(situation, volume).is_none());
    let names: Vec<String> = unattached
        .map(|member_volume| member_volume.volume.meta.name.clone())
        .collect();
    let source = &member.node.meta.name;
    if names.is_empty() {
        return None;
    }
    Some(text!(
        "{} cannot be detached from {source}: if the node still runs, its pod can still write",
        list(&names)
    ))
}

/// A warning that the member may have been the primary before, and would return as a second one.
fn second_primary_note(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Text> {
    let topology = &situation.topology;
    if topology.has_failover_manager() || topology.authority == Authority::Election {
        return None;
    }
    let primary = current_primary(situation, member)?;
    let pod_name = &member.row.pod;
    Some(text!(
        "stop here if somebody promoted {primary} by hand after {pod_name} had failed: there would \
         be a second primary"
    ))
}

/// The current primary, if the role of the member is unknown.
fn current_primary<'s>(
    situation: &'s Situation<'_>,
    member: &MemberVolumes<'_>,
) -> Option<&'s PodName> {
    if member.row.role.value().is_some() {
        return None;
    }
    let primary = situation
        .topology
        .primaries()
        .find(|primary| primary.pod != member.row.pod)?;
    Some(&primary.pod)
}

/// The other members that are not ready.
fn other_unready_members(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<String> {
    let others = situation
        .rows()
        .filter(|row| row.wanted && row.pod != member.row.pod);
    others
        .filter(|row| row.state != PodState::Ready)
        .map(|row| row.pod.to_string())
        .collect()
}
