//! Plans the migration of a member whose volumes are all reattached: its node is cordoned, it is
//! evicted, and the scheduler chooses another node.

use super::{
    MemberVolumes, Migrate, MoveSteps, cordon, evict, eviction_phase, fit, health, may_stop,
    reattach_notes, restart_notes, stays_cordoned_note,
};
use crate::model::Node;
use crate::phrase::{Text, list};
use crate::plan::{Check, Outage, Phase, PodIs, SetHas, Step, Timeout, Undo};
use crate::planner::parts::downtime::{Downtime, Start, Work};
use crate::planner::parts::hold;
use crate::planner::parts::stop::outage_note;
use crate::planner::{START_SECONDS, Situation};

/// Timeout for a driver to detach and attach volumes, in seconds.
const ATTACH_SECONDS: u64 = 600;

/// Builds the steps and notes of the plan.
pub(super) fn plan_reattach(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    requested_node: Option<&Node>,
    request: &Migrate,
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
    let work = Work {
        before_stop: vec![Phase::of(cordon)],
        may_stop: may_stop(situation, member, to, downtime.is_drained()),
        stop: vec![eviction_phase(situation, member, evict)],
        start: Some(start),
        ..Work::default()
    };

    let mut notes = reattach_notes(situation, member);
    notes.push(fit::scheduler_note(&candidates, pod_name));
    notes.extend(ignored_flags_note(request));
    notes.extend(stays_cordoned_note(member));
    notes.extend(restart_notes(situation, member));

    let outage = outage_note(situation, pod_name).unwrap_or_else(|| {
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
