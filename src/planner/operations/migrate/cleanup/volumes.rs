//! Deletes the volumes that runs have kept, and the copies of `debug`.

use super::contents::{check_redundant, contents_note};
use super::{Cleanup, Leftover};
use crate::analyze::facts::PodState;
use crate::model::{
    Claim, ClaimName, ClaimReference, Code, Node, NodeName, Objection, PodName, RETAINED_LABEL,
    Rule, SavedCopy, Volume, retained_for,
};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, Effect, MemberIs, ObjectRef, Step, Timeout, Undo, VolumeIs, When,
};
use crate::planner::Situation;
use crate::planner::parts::rejoined::has_rejoined;

/// Timeout for a provisioner to delete a volume.
const DELETE_VOLUME_TIMEOUT: Timeout = Timeout::seconds(300);

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(60);

/// The deletion of an old volume.
///
/// # Errors
/// With the note that says why this request does not include the volume.
pub(super) fn leftover(
    situation: &Situation<'_>,
    request: &Cleanup,
    member: &PodName,
    volume: &Volume,
) -> Result<Leftover, Text> {
    let name = &volume.meta.name;
    if let Some(origin) = awaiting_origin(situation, volume) {
        return Err(text!(
            "pv/{name} is kept: it was adopted from pvc/{origin}, which still names it; only if \
             that data is not needed, delete that PVC first"
        ));
    }
    if request.is_for_all && volume.is_fenced() {
        return Err(text!("pv/{name} is kept: it is fenced"));
    }
    let gone = check_member_exists(situation, request, member, volume);
    if let Some(gone) = &gone
        && request.is_for_all
        && !request.overrides.allows(gone.rule)
    {
        return Err(text!("{}; only --allow data-loss deletes it", gone.reason));
    }

    let step = delete_volume_step(situation, member, volume);
    let mut leftover = Leftover::new(format!("pv/{name}"), member, step);
    let objections = [
        gone,
        check_source(request, member),
        check_unused(volume).or_else(|| check_last_copy(situation)),
        check_redundant(situation, request, member, volume),
    ];
    leftover.objections.extend(objections.into_iter().flatten());
    leftover.contents = Some(contents_note(situation, member, volume).into());
    leftover.note = not_erased_note(situation, volume);
    Ok(leftover)
}

/// The deletion of a copy that `debug` has made.
pub(super) fn saved_copy(
    situation: &Situation<'_>,
    request: &Cleanup,
    SavedCopy { member, claim, .. }: &SavedCopy<'_>,
) -> Leftover {
    let name = format!("pvc/{}", claim.meta.name);
    let contents = format!("{name} has the files of {member} from before `debug`");
    let mut leftover = Leftover::new(name, member, delete_copy_step(situation, member, claim));
    leftover
        .objections
        .extend(check_member(situation, member, true));
    if request.is_unattended {
        let objection = Rule::Diverged
            .permanent(contents.as_str())
            .requirement("a repair may have discarded data")
            .fix("check that the database has all data");
        leftover.objections.push(objection);
    }
    leftover.contents = Some(contents.into());
    leftover
}

/// If a PVC from which a member has resynced is gone, all members may be in sync, and empty.
fn check_source(request: &Cleanup, member: &PodName) -> Option<Objection> {
    let why = request.lost_sources.get(member)?;
    Some(
        Rule::Diverged
            .permanent(format!("{member} has resynced, and {why}"))
            .fix("only if the running members have all data"),
    )
}

/// The old volumes of a member. A volume is left out if an earlier cleanup has passed it to its
/// provisioner, which deletes it once it is detached.
pub(super) fn old_volumes<'a>(situation: &Situation<'a>, member: &PodName) -> Vec<&'a Volume> {
    let mut volumes = situation.retained_volumes(member);
    let own_claims = situation
        .snapshot
        .own_claims(situation.set_of(member.as_str()), member);
    // A fenced volume whose PVC was deleted.
    let is_orphaned = |volume: &&Volume| {
        let is_own = |claim: &ClaimReference| {
            claim.namespace == *situation.namespace()
                && own_claims.iter().any(|(_, name)| claim.name.0 == *name)
        };
        volume.is_fenced()
            && !volume.meta.labels.contains_key(RETAINED_LABEL)
            && volume.claim.as_ref().is_some_and(is_own)
            && !situation.snapshot.claims.iter().any(|claim| {
                claim.volume == Some(volume.name()) && Some(claim.name()) != volume.keeper
            })
    };
    volumes.extend(situation.snapshot.volumes.iter().filter(is_orphaned));
    volumes.retain(|volume| {
        volume.reclaim_policy == "Retain" || situation.stranded_on(volume).is_none()
    });
    volumes
}

/// The PVC from which a volume was adopted, if that still exists. No check of this database says
/// anything about the data of its owner.
fn awaiting_origin<'v>(situation: &Situation<'_>, volume: &'v Volume) -> Option<&'v ClaimName> {
    let origin = volume.taken_from.as_ref()?;
    let mut claims = situation.snapshot.claims.iter();
    claims
        .any(|claim| claim.meta.uid == origin.uid && claim.meta.deleting.is_none())
        .then_some(&origin.name)
}

fn current_claims<'a>(
    situation: &Situation<'a>,
    member: &PodName,
) -> impl Iterator<Item = &'a Claim> {
    let names = situation.pod(member).map_or(&[][..], |pod| &pod.claims);
    let namespace = situation.namespace();
    let is_used = move |claim: &&Claim| {
        claim.meta.namespace == *namespace
            && names.iter().any(|(_, name)| name.0 == claim.meta.name)
    };
    situation.snapshot.claims.iter().filter(is_used)
}

/// The member must work with its new volumes. A removed member has no row, and is not checked.
pub(super) fn check_member(
    situation: &Situation<'_>,
    member: &PodName,
    has_old_volumes: bool,
) -> Option<Objection> {
    let row = situation.row_of(member)?;
    if let Some(claim) =
        current_claims(situation, member).find(|claim| claim.meta.deleting.is_some())
    {
        let reason = format!("pvc/{} is terminating", claim.meta.name);
        return Some(
            Rule::Claim
                .permanent(reason)
                .requirement("the member must keep its current volumes"),
        );
    }

    if row.state != PodState::Ready {
        let rule = "the member must be ready with its new volumes";
        return Some(
            Rule::NotReady
                .transient(format!("{member} is not ready"))
                .requirement(rule),
        );
    }

    if !has_old_volumes {
        return None;
    }
    // A rebuilt member can be ready without its data.
    let behind = has_rejoined(situation, member).objection()?;
    Some(
        Rule::NotReady
            .transient(behind.reason)
            .requirement("the member must be in sync"),
    )
}

/// Without its member, nothing shows that the data of a volume exists elsewhere. A user who names a
/// StatefulSet knows of its removed members.
fn check_member_exists(
    situation: &Situation<'_>,
    request: &Cleanup,
    member: &PodName,
    volume: &Volume,
) -> Option<Objection> {
    let (snapshot, set) = (situation.snapshot, situation.workload);
    let exists = if set.is_standalone() {
        let label = retained_for(situation.namespace(), member);
        volume.meta.labels.get(RETAINED_LABEL) == Some(&label)
            && snapshot.volumes_of(set, member).next().is_some()
    } else {
        !request.is_for_all || set.has_member(member.as_str())
    };
    if exists {
        return None;
    }
    let reason = format!(
        "pv/{} has data of {member}, whose user is gone",
        volume.meta.name
    );
    Some(
        Rule::Diverged
            .permanent(reason)
            .requirement("its data must be known to exist elsewhere"),
    )
}

fn check_unused(volume: &Volume) -> Option<Objection> {
    let reason = format!("pv/{} is {}", volume.meta.name, volume.phase);
    if volume.is_unused() {
        return None;
    }
    Some(
        Rule::Volume
            .permanent(reason)
            .requirement("only an unused volume can be deleted"),
    )
}

/// The node of a volume, if it is pinned to one that cannot erase it.
fn lost_node(situation: &Situation<'_>, volume: &Volume) -> Option<NodeName> {
    situation
        .pinned_node(volume)
        .map(NodeName)
        .filter(|node| !situation.node(node).is_some_and(Node::is_ready))
}

fn check_last_copy(situation: &Situation<'_>) -> Option<Objection> {
    let mut findings = situation.database.findings.iter();
    let finding = findings.find(|finding| {
        matches!(
            finding.code,
            Code::VolumeLastCopy | Code::PrimaryRestartsEmpty
        )
    })?;
    let rule = "the running members must have all data";
    Some(
        Rule::Diverged
            .permanent(finding.message())
            .requirement(rule),
    )
}

fn not_erased_note(situation: &Situation<'_>, volume: &Volume) -> Option<Text> {
    let name = &volume.meta.name;
    if let Some(node) = situation.stranded_on(volume) {
        return Some(text!(
            "pv/{name} is erased once Kubernetes has detached it from node/{node}, which takes \
             minutes"
        ));
    }
    let why = match lost_node(situation, volume) {
        Some(node) => format!("node/{node} is down or deleted"),
        None if volume.is_static => format!("pv/{name} has no provisioner"),
        None => return None,
    };
    Some(text!(
        "{why}: the data of pv/{name} is not erased from its disk"
    ))
}

fn delete_copy_step(situation: &Situation<'_>, member: &PodName, copy: &Claim) -> Step {
    let claim = ObjectRef::of(&copy.meta);
    let undo = Undo::impossible(text!("pvc/{} is deleted", claim.name));
    let mut step = Step::idempotent(Effect::DeleteClaim { claim }, undo, REQUEST_TIMEOUT);
    if situation.workload.has_member(member.as_str()) {
        step.requires
            .push(Check::Member(member.clone(), MemberIs::Ready));
    }
    step
}

fn delete_volume_step(situation: &Situation<'_>, member: &PodName, volume: &Volume) -> Step {
    let claims_kept = Check::ClaimsKept(
        current_claims(situation, member)
            .map(|claim| ObjectRef::of(&claim.meta))
            .collect(),
    );

    // If the member fails or loses a PVC during the prompt or before a `resume`, the old volume may
    // have the only copy of its data.
    let is_ready = |node: &NodeName| {
        Check::Member(
            member.clone(),
            MemberIs::RunningOn {
                to: Some(node.clone()),
                claims: Vec::new(),
            },
        )
    };
    let orphaned = volume.is_static || lost_node(situation, volume).is_some();
    let deleted = if orphaned {
        "the object"
    } else {
        "the data on"
    };
    let volume_ref = ObjectRef::of(&volume.meta);
    let mut ensures = Vec::new();
    if situation.stranded_on(volume).is_none() {
        ensures.push(Check::Volume(volume_ref.clone(), VolumeIs::Deleted));
    }

    Step {
        when: When::Always,
        requires: situation
            .node_of(member)
            .map(is_ready)
            .into_iter()
            .chain([claims_kept])
            .collect(),
        effect: Effect::DeleteVolume {
            volume: volume_ref,
            orphaned,
        },
        applied_when: AppliedWhen::Idempotent,
        ensures,
        undo: Undo::impossible(text!("{deleted} pv/{} is deleted", volume.meta.name)),
        timeout: DELETE_VOLUME_TIMEOUT,
    }
}
