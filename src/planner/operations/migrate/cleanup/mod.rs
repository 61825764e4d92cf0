//! The cleanup after migrations and rebuilds: old volumes are deleted with their data, and the
//! out-of-service taint is removed. Members that abandoned runs have left held are released.

mod contents;
mod holds;
mod taints;
mod volumes;

use std::collections::BTreeMap;

use itertools::Itertools;
use jiff::Timestamp;

pub(in crate::planner) use self::taints::check_node_stable;
use self::taints::tainted_nodes;
use self::volumes::{check_member, old_volumes};
use crate::model::{
    Objection, Overrides, PodName, Resource, Rule, SavedCopy, Workload, standalone_claim,
};
use crate::phrase::{Text, count, kubectl, list, text};
use crate::plan::{Confirmation, Effect, Goal, Phase, Plan, RunId, Step};
use crate::planner::parts::access;
use crate::planner::{Refusal, Situation};

/// A request for a cleanup.
#[derive(Clone, Debug, Default)]
pub struct Cleanup {
    /// The only member to clean up after; `None` for all.
    pub member: Option<PodName>,
    /// Whether the other StatefulSets of the database get a cleanup too.
    pub is_for_each_set: bool,
    /// Whether the user has named no database (`--all`), and so has no particular volume in mind.
    pub is_for_all: bool,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// Whether nobody reads the list of volumes (`--yes`). Deleting a volume that may have the only
    /// copy of some data then needs an override.
    pub is_unattended: bool,
    /// The members that an abandoned run may have stopped as a primary, according to the journals.
    pub stopped_primaries: Vec<PodName>,
    /// The members whose volumes may still have the helper pod of `debug`, according to the
    /// journals.
    pub debugged: Vec<PodName>,
    /// The members that have resynced from a PVC which is gone, according to the journals, each
    /// with the evidence.
    pub lost_sources: BTreeMap<PodName, String>,
}

/// One object that a cleanup removes, unless there is an objection to that.
struct Leftover {
    name: String,
    member: PodName,
    step: Step,
    objections: Vec<Objection>,
    /// The data that is deleted with it.
    contents: Option<Text>,
    /// What its step waits for.
    wait: Option<Text>,
    note: Option<Text>,
}

impl Leftover {
    fn new(name: String, member: &PodName, step: Step) -> Self {
        Self {
            name,
            member: member.clone(),
            step,
            objections: Vec::new(),
            contents: None,
            wait: None,
            note: None,
        }
    }

    /// Says that it stays while the others are removed, because of these objections.
    fn kept_note(&self, situation: &Situation<'_>, remaining: &[Objection]) -> Option<Text> {
        let lasting = remaining.iter().find(|one| one.rule != Rule::Diverged);
        let reason = &lasting.or(remaining.first())?.reason;
        let kept = if reason.starts_with(&self.name) {
            text!("kept: {reason}")
        } else {
            text!("kept: {}, because {reason}", self.name)
        };
        let note = if lasting.is_some() {
            kept
        } else {
            let command = situation.lossy_cleanup_command(&self.member);
            text!("{}; if you do not need this data, run {}", kept, command)
        };
        Some(note.essential())
    }
}

/// The members whose PVCs [`cleanup`] compares with old volumes, if they were measured.
pub fn members_to_measure(situation: &Situation<'_>, request: &Cleanup) -> Vec<PodName> {
    let mut members = Vec::new();
    for member in members_with_leftovers(situation, request) {
        for volume in old_volumes(situation, &member) {
            members.extend(contents::compared_members(situation, volume));
        }
    }
    members
}

/// The members of the StatefulSet, also removed ones, that have old volumes or an out-of-service
/// taint.
pub fn members_with_leftovers(situation: &Situation<'_>, request: &Cleanup) -> Vec<PodName> {
    let mut members = leftovers_in(situation, situation.workload);
    members.retain(|pod| request.member.as_ref().is_none_or(|only| only == pod));
    members
}

fn leftovers_in(situation: &Situation<'_>, set: &Workload) -> Vec<PodName> {
    let snapshot = situation.snapshot;
    let of_claims = snapshot
        .volumes
        .iter()
        .filter_map(|volume| set.ordinal_of_claim(volume.claim.as_ref()?.name.as_str()));
    let of_nodes = snapshot
        .nodes
        .iter()
        .filter_map(|node| set.ordinal_of(node.out_of_service_for()?.1));
    let members = of_claims
        .filter(|ordinal| !set.is_standalone() || *ordinal == 0)
        .chain(of_nodes)
        .chain(set.is_standalone().then_some(0))
        .sorted()
        .dedup()
        .map(|ordinal| set.pod_name(ordinal));
    let has_leftovers = |pod: &PodName| {
        !old_volumes(situation, pod).is_empty() || !tainted_nodes(situation, pod).is_empty()
    };
    members.filter(has_leftovers).collect()
}

/// Names the other StatefulSets of the database that need a cleanup of their own.
fn other_sets_notes(situation: &Situation<'_>) -> Vec<Text> {
    let mut notes = Vec::new();
    for set in situation.statefulsets() {
        let members = leftovers_in(situation, set);
        if set.meta.uid != situation.workload.meta.uid && !members.is_empty() {
            let cleanup = kubectl(
                "stateful cleanup sts/{} -n {}",
                &[&set.meta.name, &set.meta.namespace],
            );
            notes.push(text!(
                "what runs have left of {} stays until {}",
                list(&members),
                cleanup
            ));
        }
    }
    notes
}

/// Plans the deletion of the volumes that migrations and rebuilds have kept, and the removal of
/// their out-of-service taints. The plan has no steps if there are none. An object that must stay
/// does not keep the others from being removed.
///
/// # Errors
/// If there are such objects, and none of them may be removed.
pub fn cleanup(
    situation: &Situation<'_>,
    request: &Cleanup,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let mut plan = situation.plan(id, now, Goal::Cleanup, Vec::new());
    // A held member comes first, and alone: no volume is deleted while its member is down.
    let held = holds::held_members(situation, request);
    if !held.is_empty() {
        return holds::release(situation, request, &held, plan);
    }

    let refused =
        |objections| Refusal::new(format!("{}, cleanup", situation.display()), objections);
    let mut removed = Vec::new();
    let mut objections = Vec::new();
    for leftover in leftovers(situation, request, &mut plan.notes).map_err(refused)? {
        match request.overrides.accept(leftover.objections.clone()) {
            Ok(accepted) => {
                plan.accepted.extend(accepted);
                removed.push(leftover);
            }
            Err(remaining) => {
                plan.notes.extend(leftover.kept_note(situation, &remaining));
                objections.extend(remaining);
            }
        }
    }
    if removed.is_empty() && !objections.is_empty() {
        let distinct = objections.into_iter().unique_by(|one| one.reason.clone());
        return Err(refused(distinct.collect()));
    }

    plan.accepted = plan.accepted.into_iter().unique().collect();
    plan.confirmations.extend(confirmation(situation, &removed));
    let mut steps = Vec::new();
    for leftover in removed {
        plan.notes.extend(leftover.note);
        plan.interim_notes.extend(leftover.contents);
        plan.interim_notes.extend(leftover.wait);
        steps.push(leftover.step);
    }
    Ok(plan.with_phases([Phase::of(steps)]))
}

/// All that the request includes. `notes` gets what it leaves out.
fn leftovers(
    situation: &Situation<'_>,
    request: &Cleanup,
    notes: &mut Vec<Text>,
) -> Result<Vec<Leftover>, Vec<Objection>> {
    if request.member.is_none() && !request.is_for_each_set {
        notes.extend(other_sets_notes(situation));
    }
    let mut found = Vec::new();
    for copy in SavedCopy::all(situation.snapshot, situation.workload) {
        if request.member.iter().all(|only| *only == copy.member) {
            found.push(volumes::saved_copy(situation, request, &copy));
        }
    }

    let gaps = [Resource::Volumes, Resource::Nodes]
        .into_iter()
        .filter_map(|kind| situation.snapshot.gap(kind));
    let unread: Vec<Objection> = gaps.map(access::not_read).collect();
    if !unread.is_empty() {
        // The copies of `debug` are PVCs, so a user without rights on PVs can delete them.
        if found.is_empty() {
            return Err(unread);
        }
        notes.push(text!("old PVs and taints are unknown, and are not removed"));
        return Ok(found);
    }

    for member in &members_with_leftovers(situation, request) {
        let old = old_volumes(situation, member);
        let first = found.len();
        for node in tainted_nodes(situation, member) {
            found.push(taints::leftover(situation, member, node));
        }
        for volume in &old {
            match volumes::leftover(situation, request, member, volume) {
                Ok(leftover) => found.push(leftover),
                Err(note) => notes.push(note),
            }
        }
        let of_member = check_member(situation, member, !old.is_empty());
        for leftover in &mut found[first..] {
            leftover.objections.extend(of_member.clone());
        }
    }
    Ok(found)
}

fn confirmation(situation: &Situation<'_>, removed: &[Leftover]) -> Option<Confirmation> {
    let with_data = || removed.iter().filter(|one| one.contents.is_some());
    with_data().next()?;
    let is_only_object =
        |one: &Leftover| matches!(one.step.effect, Effect::DeleteVolume { orphaned: true, .. });
    let fate = if with_data().all(is_only_object) {
        "is no longer available in Kubernetes"
    } else {
        "is deleted, and cannot be restored"
    };
    let name = &situation.workload.meta.name;
    Some(Confirmation {
        statement: format!(
            "the data on {} {fate}",
            count(with_data().count(), "volume")
        ),
        word: standalone_claim(name).unwrap_or(name).to_owned(),
        is_about_node_off: false,
    })
}
