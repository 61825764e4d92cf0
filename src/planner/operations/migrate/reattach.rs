//! Plans the migration of a member whose volumes are all reattached: its node is cordoned, it is
//! evicted, and the scheduler chooses another node.

use super::{
    MemberVolumes, Migrate, MoveSteps, cordon, downtime_phase, evict, eviction_phase, fit, health,
    may_stop, no_other_primary, reattach_notes, restart_notes, stays_cordoned_note,
};
use crate::model::Node;
use crate::phrase::{Text, duration, list, text};
use crate::plan::{
    Check, OnInterruption, Outage, Pause, Phase, PodIs, SetHas, Step, Timeout, Undo,
};
use crate::planner::parts::downtime::estimate::WhileDown;
use crate::planner::parts::downtime::{Downtime, Start, Work};
use crate::planner::parts::stop::outage_with;
use crate::planner::parts::{hold, placement};
use crate::planner::{START_SECONDS, START_TIMEOUT, Situation};

/// Timeout for a driver to detach and attach volumes, in seconds.
const ATTACH_SECONDS: u64 = 600;

/// How long a member that clients do not need waits for a new node, unless the user sets a limit.
const DEFAULT_NODE_WAIT: Timeout = Timeout::seconds(300);

/// How long the member waits for a node from an autoscaler. `None` if it needs none, could not
/// return to its own, or would keep clients waiting for a time that nobody has accepted.
pub(super) fn node_wait(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    request: &Migrate,
    is_dispensable: bool,
) -> Option<Timeout> {
    let can_return = !member.node.unschedulable && !request.is_cordoned_first;
    let needs_node = request.to.is_none() && fit::candidates(situation, member).is_empty();
    if !needs_node || !can_return || !fit::can_use_new_node(situation, member) {
        return None;
    }

    // Otherwise the likely cure is one of the present nodes, and not a new one.
    let mut others = situation
        .snapshot
        .nodes
        .iter()
        .filter(|node| node.meta.uid != member.node.meta.uid);
    let mut volumes = member.reattached();
    let is_alone_in_zone = volumes.any(|own| !own.volume.node_terms.is_empty())
        && !others.any(|node| {
            member
                .reattached()
                .all(|own| own.volume.is_accessible_from(node))
        });
    let requested = request.copy.max_downtime_seconds.map(Timeout::seconds);
    requested.or((is_dispensable && is_alone_in_zone).then_some(DEFAULT_NODE_WAIT))
}

/// If this phase fails or is interrupted, the undo of the cordon lets the member return.
fn await_node(situation: &Situation<'_>, member: &MemberVolumes<'_>, limit: Timeout) -> Phase {
    let pod = &member.row.pod;
    let description = format!("wait for a new node that can run {pod}");
    let has_node = Check::Pod(member.pod.clone(), PodIs::Rescheduled);
    let clients_wait = situation.is_alone() || no_other_primary(situation, member).is_some();
    Phase {
        pause: Some(if clients_wait {
            Pause::Writes
        } else {
            Pause::Member
        }),
        on_interruption: OnInterruption::RollBack,
        ..downtime_phase([Step {
            // The rule for an interruption ends when the step begins.
            requires: vec![has_node],
            ..Step::wait(description, Vec::new(), limit)
        }])
    }
}

/// Builds the steps and notes of the plan. `node_wait` is the result of [`node_wait`].
pub(super) fn plan_reattach(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    requested_node: Option<&Node>,
    request: &Migrate,
    node_wait: Option<Timeout>,
) -> MoveSteps {
    let source = &member.node.meta.name;
    let pod_name = &member.row.pod;
    let candidates = fit::candidates(situation, member);
    let sole_candidate = fit::sole_candidate(requested_node, &candidates);
    let cordons = !member.node.unschedulable;
    let is_back = health::after_undo(situation, member, downtime);
    let cordon = cordons.then(|| cordon(member, hold::unless_failing(pod_name, is_back)));

    let undo_note = "the StatefulSet recreates the pod, and the scheduler chooses its node";
    let to = requested_node.map(Node::name);
    let evict = evict(situation, member, downtime, to.clone(), request, undo_note);
    let mut start = start_reattached(situation, member, sole_candidate);
    start.rules.outage = Some(Outage::Down);
    start.has_rejoined = health::after_move(situation, member);
    let is_crashing = member.is_crashing(situation);
    let mut waiting = node_wait.map(|limit| await_node(situation, member, limit));
    if is_crashing && waiting.is_none() {
        let description = format!("wait for {pod_name}, which is crashing, to get another node");
        let has_node = vec![Check::Pod(member.pod.clone(), PodIs::Rescheduled)];
        waiting = Some(Phase::of([Step::wait(
            description,
            has_node,
            START_TIMEOUT,
        )]));
    }
    let eviction = Phase {
        pause: waiting.as_ref().and_then(|phase| phase.pause),
        ..eviction_phase(situation, member, evict)
    };
    let work = Work {
        before_stop: vec![Phase::of(cordon)],
        may_stop: may_stop(situation, member, to, downtime.is_drained()),
        stop: vec![eviction],
        while_down: Vec::from_iter(waiting),
        start: (!is_crashing).then_some(start),
        ..Work::default()
    };

    let mut notes = reattach_notes(situation, member);
    notes.push(match node_wait {
        Some(limit) => text!(
            "no other node can run {pod_name} now: it is down until an autoscaler has added one, \
             and returns to {source} if none comes within {}",
            duration(limit.duration().as_secs())
        ),
        None => fit::scheduler_note(&candidates, pod_name),
    });
    let present = placement::of(situation);
    notes.extend(match candidates[..] {
        [only] => placement::note(&present, pod_name, &only.name()),
        _ => placement::scheduler_note(&present, pod_name, &candidates),
    });
    notes.extend(ignored_flags_note(request));
    notes.extend(stays_cordoned_note(member));
    notes.extend(restart_notes(situation, member));

    let outage = outage_with(situation, pod_name, WhileDown::Reattachment).unwrap_or_else(|| {
        format!(
            "only {pod_name} goes down, for its restart and while its volumes are detached from \
             {source} and attached to the new node"
        )
    });
    MoveSteps {
        to: sole_candidate.map(Node::name),
        summary: format!("{outage}; nothing is copied"),
        retained_notes: Vec::new(),
        notes,
        confirmations: Vec::new(),
        max_downtime: None,
        cordons,
        work,
    }
}

/// A note on flags that only matter for copies.
pub(super) fn ignored_flags_note(request: &Migrate) -> Option<Text> {
    let has_copy_flags = request.copy.image.is_some()
        || request.copy.bytes_per_second.is_some()
        || request.copy.verify_all;
    if !has_copy_flags {
        return None;
    }
    Some(Text::from(
        "nothing is copied: --helper-image, --bwlimit and --verify have no effect",
    ))
}

/// Waits for the member on another node. Detaching is never forced: the old node might still write
/// to the volume.
pub(super) fn start_reattached(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    sole_candidate: Option<&Node>,
) -> Start {
    let pod_name = &member.row.pod;
    let destination =
        sole_candidate.map_or_else(|| "another node".to_owned(), |node| node.meta.name.clone());
    let reattached = member.reattached_check(situation, sole_candidate.map(Node::name));
    let replicas = Check::Set(SetHas::Replicas(situation.workload.replicas));
    let claims: Vec<String> = member
        .volumes
        .iter()
        .map(|volume| volume.claim.meta.name.clone())
        .collect();

    let description = format!(
        "wait for {pod_name} to be ready on {destination} with {}",
        list(&claims)
    );
    let timeout = Timeout::seconds(situation.pod_stop_seconds() + ATTACH_SECONDS + START_SECONDS);
    let wait = Step {
        undo: Undo::NotNeeded {
            why: format!("{pod_name} stays on its new node"),
        },
        ..Step::wait(description, Vec::new(), timeout)
    };
    Start {
        is_new: vec![
            Check::Pod(member.pod.clone(), PodIs::Deleted),
            replicas.clone(),
        ],
        ..Start::new(Phase::default(), wait, vec![reattached, replicas])
    }
}
