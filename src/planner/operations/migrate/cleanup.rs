//! The cleanup after migrations and rebuilds: old volumes are deleted with their data, and the
//! out-of-service taint is removed. Members that abandoned runs have left held are released.

use itertools::Itertools;
use jiff::Timestamp;

use crate::analyze::facts::PodState;
use crate::model::{
    Claim, ClaimName, ClaimReference, Code, Node, NodeName, Objection, ObjectionKind, Overrides,
    Pod, PodName, RETAINED_LABEL, Resource, RetainedData, Rule, SavedCopy, Volume, Workload,
    retained_for, standalone_claim,
};
use crate::phrase::{Text, bytes, count, duration, kubectl, list, text};
use crate::plan::{
    AppliedWhen, Check, Confirmation, Effect, Goal, MemberIs, NodeIs, ObjectRef, Phase, Plan,
    RolesHave, RunId, Step, Timeout, Undo, VolumeIs, When,
};
use crate::planner::operations::debug;
use crate::planner::parts::rejoined::has_rejoined;
use crate::planner::parts::{access, helper, hold};
use crate::planner::{Refusal, Situation};

/// Timeout for a provisioner to delete a volume.
const DELETE_VOLUME_TIMEOUT: Timeout = Timeout::seconds(300);

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(60);

/// How long a node must be ready before its taint is removed, in seconds. Its kubelet needs this
/// time to stop its old pods.
const MIN_NODE_READY_SECONDS: i64 = 60;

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
/// their out-of-service taints. The plan has no steps if there are none.
///
/// # Errors
/// If any check refuses it.
pub fn cleanup(
    situation: &Situation<'_>,
    request: &Cleanup,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    // A held member comes first, and alone: no volume is deleted while its member is down.
    let held = held_members(situation, request);
    if !held.is_empty() {
        return release(
            situation,
            request,
            &held,
            situation.plan(id, now, Goal::Cleanup, Vec::new()),
        );
    }

    let gaps = [Resource::Volumes, Resource::Nodes]
        .into_iter()
        .filter_map(|kind| situation.snapshot.gap(kind));
    let mut objections: Vec<Objection> = gaps.map(access::not_read).collect();
    let mut steps = Vec::new();
    let mut notes = Vec::new();
    if request.member.is_none() && !request.is_for_each_set {
        notes.extend(other_sets_notes(situation));
    }
    let (mut contents, mut waits) = (Vec::new(), Vec::new());
    let mut saved = SavedCopy::all(situation.snapshot, situation.workload);
    saved.retain(|copy| {
        request
            .member
            .as_ref()
            .is_none_or(|only| *only == copy.member)
    });
    let mut members = members_with_leftovers(situation, request);
    // The copies of `debug` are PVCs, so a user without rights on PVs can delete them.
    if !saved.is_empty() && !objections.is_empty() {
        objections.clear();
        members.clear();
        notes.push(text!("old PVs and taints are unknown, and are not removed"));
    }
    for SavedCopy { member, claim, .. } in &saved {
        let note = format!(
            "pvc/{} has the files of {member} from before `debug`",
            claim.meta.name
        );
        objections.extend(check_member(situation, member, true));
        if request.is_unattended {
            let objection = Rule::Diverged
                .permanent(note.as_str())
                .requirement("a repair may have discarded data");
            objections.push(objection.fix("check that the database has all data"));
        }
        steps.push(delete_copy_step(situation, member, claim));
        contents.push(Text::from(note));
    }

    for member in &members {
        let volumes = old_volumes(situation, member);
        let tainted = tainted_nodes(situation, member);
        // The step waits for a node that has only just returned.
        let has_returned = |node: &Node| {
            node.is_ready() && node.readiness().is_some_and(|ready| ready.since.is_some())
        };
        objections.extend(
            tainted
                .iter()
                .filter(|node| !has_returned(node))
                .filter_map(|node| check_node_stable(situation, &node.meta.uid)),
        );
        objections.extend(check_member(situation, member, !volumes.is_empty()));
        waits.extend(tainted.iter().map(|node| {
            let name = &node.meta.name;
            text!("the run waits until {name} has been Ready for a minute")
        }));
        steps.extend(tainted.iter().map(|node| remove_taint_step(node, member)));
        for volume in volumes {
            if let Some(origin) = awaiting_origin(situation, volume) {
                notes.push(text!(
                    "pv/{} is kept: it was adopted from pvc/{origin}, which still names it; only \
                     if that data is not needed, delete that PVC first",
                    volume.meta.name
                ));
                continue;
            }
            if request.is_for_all && volume.is_fenced() {
                notes.push(text!("pv/{} is kept: it is fenced", volume.meta.name));
                continue;
            }
            if let Some(gone) = check_member_exists(situation, request, member, volume) {
                if request.is_for_all && !request.overrides.allows(gone.rule) {
                    notes.push(text!("{}; only --allow data-loss deletes it", gone.reason));
                    continue;
                }
                objections.push(gone);
            }
            objections.extend(check_unused(volume).or_else(|| check_last_copy(situation)));
            if request.is_unattended {
                objections.extend(check_redundant(situation, member, volume));
            }
            steps.push(delete_volume_step(situation, member, volume));
            notes.extend(not_erased_note(situation, volume));
            contents.push(contents_note(situation, member, volume).into());
        }
    }

    let refused =
        |objections| Refusal::new(format!("{}, cleanup", situation.display()), objections);
    let accepted = request.overrides.accept(objections).map_err(refused)?;
    let erases = steps.iter().any(|step| {
        matches!(
            step.effect,
            Effect::DeleteVolume {
                orphaned: false,
                ..
            }
        )
    });
    let fate = if erases || !saved.is_empty() {
        "is deleted, and cannot be restored"
    } else {
        "is no longer available in Kubernetes"
    };
    let mut confirmations = Vec::new();
    if !contents.is_empty() {
        let name = &situation.workload.meta.name;
        confirmations.push(Confirmation {
            statement: format!("the data on {} {fate}", count(contents.len(), "volume")),
            word: standalone_claim(name).unwrap_or(name).to_owned(),
            is_about_node_off: false,
        });
    }

    let plan = situation.plan(id, now, Goal::Cleanup, accepted);
    Ok(Plan {
        notes,
        interim_notes: [contents, waits].concat(),
        confirmations,
        ..plan
    }
    .with_phases([Phase::of(steps)]))
}

/// The pods that abandoned runs have left held.
fn held_members<'a>(situation: &Situation<'a>, request: &Cleanup) -> Vec<&'a Pod> {
    let mut pods = situation.snapshot.pods_of(&[situation.workload]);
    pods.retain(|pod| pod.is_held() && !pod.is_fenced());
    pods.retain(|pod| {
        request
            .member
            .as_ref()
            .is_none_or(|only| *only == pod.name())
    });
    pods
}

/// Plans the end of these holds, unless a member would start as a second primary.
fn release(
    situation: &Situation<'_>,
    request: &Cleanup,
    held: &[&Pod],
    mut plan: Plan,
) -> Result<Plan, Refusal> {
    let mut steps = Vec::new();
    let mut objections = Vec::new();
    let mut starts_primary = false;
    let position = |pod: &&&Pod| {
        request
            .stopped_primaries
            .iter()
            .position(|member| *member == pod.name())
    };
    for pod in held.iter().sorted_by_key(position) {
        let member = pod.name();
        let mut step = hold::release(&member);
        let may_be_primary = pod.blocks_successor()
            && !situation.topology.has_failover_manager()
            && request.stopped_primaries.contains(&member)
            && !situation.is_fenced(&member);
        // The primary of an exchange comes before its candidate.
        if may_be_primary && starts_primary {
            plan.notes.push(text!(
                "{member} stays held: its data may have been promoted; afterwards see {}",
                situation.command("status", "")
            ));
            continue;
        }
        if may_be_primary {
            starts_primary = true;
            step.requires
                .push(Check::Roles(RolesHave::NoSuccessorOf(member.clone())));
            objections.extend(check_only_primary(situation, request, &member));
        }
        objections.extend(debug::check_half_restored(situation, &member));
        if request.debugged.contains(&member) {
            steps.push(helper::delete_step(&member));
        }
        steps.push(step);
    }

    let refused =
        |objections| Refusal::new(format!("{}, cleanup", situation.display()), objections);
    plan.accepted = request.overrides.accept(objections).map_err(refused)?;
    Ok(plan.with_phases([Phase::of(steps)]))
}

/// Refuses to start a possible primary while another member is the primary, or may start as one.
fn check_only_primary(
    situation: &Situation<'_>,
    request: &Cleanup,
    member: &PodName,
) -> Option<Objection> {
    let topology = &situation.topology;
    if let Some(other) = topology.primaries().find(|other| other.pod != *member) {
        let rebuild = kubectl(
            "stateful rebuild {} -n {}",
            &[member, situation.namespace()],
        );
        let reason = format!(
            "{} is the primary, and {member} may start as a second one",
            other.pod
        );
        return Some(
            Rule::Fence
                .permanent(reason)
                .fix(text!("keep its volume, and give it a new one: {}", rebuild)),
        );
    }

    // An earlier cleanup may have released another possible primary, which does not respond yet.
    let may_be_starting = |other: &&PodName| {
        situation.row_of(other).is_some_and(|row| row.wanted)
            && !topology.has_role(other)
            && !situation.is_kept_down_by_pod(other)
            && !situation.is_fenced(other)
    };
    let other = request.stopped_primaries.iter().find(may_be_starting)?;
    let reason = format!("{other} does not respond, and may start as a primary beside {member}");
    Some(Rule::NotPromoted.unknown(reason).fix(format!(
        "wait for {other}, or make sure that it is a replica"
    )))
}

/// The old volumes of a member. A volume is left out if an earlier cleanup has passed it to its
/// provisioner, which deletes it once it is detached.
fn old_volumes<'a>(situation: &Situation<'a>, member: &PodName) -> Vec<&'a Volume> {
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
fn check_member(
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

fn check_redundant(
    situation: &Situation<'_>,
    member: &PodName,
    volume: &Volume,
) -> Option<Objection> {
    if !RetainedData::of(volume, &situation.snapshot.volumes).may_be_only_copy() {
        return None;
    }
    let reason = contents_note(situation, member, volume);
    Some(
        Rule::Diverged
            .permanent(reason)
            .requirement("its data must be known to exist elsewhere")
            .fix("check that no data is missing, or back up the volume"),
    )
}

/// What is on a volume, and how old it is.
fn contents_note(situation: &Situation<'_>, member: &PodName, volume: &Volume) -> String {
    let name = &volume.meta.name;
    let size = volume.capacity_bytes.map_or_default(bytes);
    let place = situation
        .pinned_node(volume)
        .map_or_default(|node| format!(" on {node}"));
    let age = match situation.unused_since(volume) {
        Some(since) => {
            let seconds = situation.snapshot.taken_at.duration_since(since).as_secs();
            format!("it has been unused for {}", duration(seconds))
        }
        None => "it is unknown since when it is unused".to_owned(),
    };
    format!(
        "pv/{name} ({size}{place}) has {}; {age}",
        RetainedData::of(volume, &situation.snapshot.volumes).describe(volume, member)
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

/// The nodes that have the out-of-service taint because of this member.
fn tainted_nodes<'s>(situation: &'s Situation<'_>, member: &PodName) -> Vec<&'s Node> {
    let member_key = (situation.workload.meta.namespace.as_str(), member.as_str());
    situation
        .snapshot
        .nodes
        .iter()
        .filter(|node| node.out_of_service_for() == Some(member_key))
        .collect()
}

/// Refuses to remove the taint of a node that has not been ready for long enough.
pub(in crate::planner) fn check_node_stable(
    situation: &Situation<'_>,
    uid: &crate::model::Uid,
) -> Option<Objection> {
    let Some(node) = situation
        .snapshot
        .nodes
        .iter()
        .find(|node| node.meta.uid == *uid)
    else {
        return Some(
            Rule::Node
                .permanent("the node was deleted")
                .requirement("it must be Ready"),
        );
    };

    let name = &node.meta.name;
    let rule = format!(
        "the node must be Ready for {MIN_NODE_READY_SECONDS} s, so that its kubelet can stop its \
         old pods"
    );
    let objection = |kind, reason: String| {
        Rule::Node
            .objection(kind, reason)
            .requirement(rule.as_str())
    };
    if !node.is_ready() {
        return Some(
            objection(ObjectionKind::Transient, format!("node/{name} is NotReady")).fix(text!(
                "wait for it; only if its machine never returns, {}",
                kubectl("delete node {}", &[name])
            )),
        );
    }

    let Some(since) = node.readiness().and_then(|ready| ready.since) else {
        return Some(objection(
            ObjectionKind::Unknown,
            format!("it is unknown how long node/{name} has been ready"),
        ));
    };

    let seconds = situation.snapshot.taken_at.duration_since(since).as_secs();
    let reason = format!("node/{name} has been ready for {seconds} of {MIN_NODE_READY_SECONDS} s");
    (seconds < MIN_NODE_READY_SECONDS).then(|| objection(ObjectionKind::Transient, reason))
}

/// Removes the taint of a node that is back, after waiting until it is stable.
fn remove_taint_step(node: &Node, member: &PodName) -> Step {
    let node = ObjectRef::of(&node.meta);
    let untainted = Check::Node(node.clone(), NodeIs::OutOfService(false));
    Step {
        when: When::Always,
        requires: vec![Check::Node(node.clone(), NodeIs::Stable)],
        effect: Effect::OutOfService {
            node: node.clone(),
            tainted: false,
            member: member.clone(),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![untainted],
        undo: Undo::NotNeeded {
            why: format!("node/{} is back", node.name),
        },
        timeout: Timeout::seconds(3 * 60),
    }
}
