//! Plans a migration. Volumes that are pinned to the member's node are copied: first while the
//! member runs, then the last changes while it is down. Volumes that other nodes can use are
//! reattached.
//!
//! A member that gets new volumes is held from before its eviction until their swap. The taint only
//! reserves its place on the target node.

mod claims;
mod cleanup;
mod copy;
mod fit;
mod health;
mod objections;
mod out_of_service;
mod reattach;
mod rebuild;
mod recovery;
mod stopped;
mod strategy;
mod switchover;
mod target;
#[cfg(test)]
mod tests;
mod unreachable;
mod volumes;
mod zone;

use jiff::Timestamp;

use crate::analyze::facts::placement::Placement;
use crate::model::{ClaimPolicy, Node, NodeName, Overrides, Pod, PodName, Role, Rule};
use crate::phrase::{Text, kubectl, text};
pub use crate::plan::Strategy;
use crate::plan::{
    AppliedWhen, Check, Confirmation, CopyOptions, Effect, Goal, MemberIs, NextNode, NodeIs,
    ObjectRef, OnFailure, Outage, Phase, Plan, Returns, RolesHave, RunId, SafeTo, Step,
    StoppedMember, Summary, Timeout, Undo, UndoRules, VolumeChange, When,
};
use crate::planner::parts::downtime::estimate::estimate;
use crate::planner::parts::downtime::{self, Downtime, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::objections::node_off_unconfirmed;
use crate::planner::parts::placement;
use crate::planner::parts::stop::{Moment, outage_note};
use crate::planner::{Refusal, START_TIMEOUT, Situation};
pub(in crate::planner) use cleanup::check_node_stable;
pub use cleanup::{Cleanup, cleanup, members_to_measure, members_with_leftovers};
use objections::MoveKind;
pub(in crate::planner) use objections::recheck;
pub(in crate::planner) use recovery::{RETURN_TO_OLD, are_new_volumes_unused, migration_state};
pub use stopped::ending_users;
pub use switchover::successor;
pub(in crate::planner) use unreachable::is_unreachable;
use volumes::{MemberVolume, MemberVolumes};

/// A request for a migration.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent circumstances")]
pub struct Migrate {
    /// The target node (`--to`).
    pub to: Option<NodeName>,
    /// How the volumes are migrated (`--strategy`).
    pub strategy: Strategy,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// Whether the member is planned as the replica that a switchover will have made it. Such a
    /// plan is only shown.
    pub is_demoted_first: bool,
    /// Whether the user can be asked to type the confirmations of the plan.
    pub interactive: bool,
    /// The class and size of the new volume, if they change.
    pub volume: Option<VolumeChange>,
    /// Whether the purpose is a new volume, so that the member stays on its node if it can.
    pub may_stay: bool,
    /// Whether its node is cordoned before the run, so that the member could not return there.
    pub is_cordoned_first: bool,
    /// Whether a Deployment that uses the PVC counts as stopped. Such a plan is only shown.
    pub is_user_stopped_first: bool,
    /// Whether `adopt` has fenced the member, so that it has only data which the user replaces.
    pub follows_adoption: bool,
    /// The members that earlier runs of the same command rebuild, with their nodes if those are
    /// known. Such a plan is only shown.
    pub rebuilt_first: Vec<(PodName, Option<NodeName>)>,
    /// How the volumes are copied.
    pub copy: CopyOptions,
}

impl Default for Migrate {
    /// The request of `migrate POD` without flags, on a terminal.
    fn default() -> Self {
        Self {
            to: None,
            strategy: Strategy::Auto,
            overrides: Overrides::default(),
            is_demoted_first: false,
            interactive: true,
            volume: None,
            may_stay: false,
            is_cordoned_first: false,
            is_user_stopped_first: false,
            follows_adoption: false,
            rebuilt_first: Vec::new(),
            copy: CopyOptions::default(),
        }
    }
}

impl Migrate {
    /// The placement of the database when the run begins.
    fn placement<'s>(&self, situation: &'s Situation<'_>) -> Placement<'s> {
        let mut found = placement::of(situation);
        for (member, node) in &self.rebuilt_first {
            if let Some(node) = node {
                found.move_to(member, node);
            }
        }
        found
    }

    /// The state in which a member stops.
    fn moment(&self, situation: &Situation<'_>, member: &PodName) -> Moment {
        let set = situation.set_of(member.as_str());
        let names = set.ordinals().map(|ordinal| set.pod_name(ordinal));
        let will_work = |lower: PodName| {
            self.rebuilt_first.iter().any(|(one, _)| *one == lower)
                || situation.pod(&lower).is_some_and(Pod::is_ready)
        };
        if !self.rebuilt_first.is_empty() && names.take_while(|one| one != member).all(will_work) {
            return Moment::AfterLowerOrdinals;
        }
        Moment::of_stop(self.is_demoted_first)
    }

    /// The change of the volume with this name in the pod.
    fn change_of(&self, volume: &str) -> Option<&VolumeChange> {
        self.volume.as_ref().filter(|change| change.covers(volume))
    }
}

/// Plans the migration of a member.
///
/// # Errors
/// If any check refuses it.
pub fn migrate(
    situation: &Situation<'_>,
    pod_name: &PodName,
    request: &Migrate,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let is_rebuild = request.strategy == Strategy::Rebuild;
    let verb = if is_rebuild && request.may_stay {
        "rebuild"
    } else {
        "migrate"
    };
    let refused = |objections| {
        Refusal::new(
            format!("{}, {verb} {pod_name}", situation.display()),
            objections,
        )
    };
    if !is_rebuild && !situation.workload.has_member(pod_name.as_str()) {
        return stopped::plan(situation, pod_name, request, id, now).map_err(|objections| {
            if situation.workload.is_standalone() {
                Refusal::new(format!("{}, migrate", situation.display()), objections)
            } else {
                refused(objections)
            }
        });
    }
    let member = MemberVolumes::for_request(situation, pod_name, request)
        .map_err(|objection| refused(vec![objection]))?;
    let objections = strategy::objections(situation, &member, request.strategy);
    if !objections.is_empty() {
        return Err(refused(objections));
    }

    let to = target::choose(situation, &member, request.to.as_ref()).map_err(refused)?;
    let mut move_kind = MoveKind {
        moment: request.moment(situation, pod_name),
        is_crashing: member.is_crashing(situation),
        ..MoveKind::of(&member, is_rebuild)
    };
    let downtime = Downtime::of(situation, stopped(situation, &member, move_kind));
    let is_dispensable = downtime.may_last() && outage_note(situation, pod_name).is_none();
    let node_wait = reattach::node_wait(situation, &member, request, is_dispensable);
    move_kind.awaits_node = node_wait.is_some();

    let mut objections = objections::objections(situation, &member, to, move_kind);
    if let Destination::Node(target) = to
        && !is_rebuild
    {
        objections.extend(copy::objections(situation, &member, target));
    }

    objections.extend(objections::check_not_terminating(
        situation, &member, move_kind,
    ));
    objections.extend(target::check_placement(situation, &member, to));

    let mut accepted = request.overrides.accept(objections).map_err(refused)?;
    let MoveSteps {
        to,
        summary,
        retained_notes,
        notes,
        confirmations,
        max_downtime,
        cordons,
        work,
    } = match to {
        Destination::Node(target) if is_rebuild => {
            let may_change_role = accepted
                .iter()
                .any(|objection| objection.rule == Rule::RoleReset);
            rebuild::plan_rebuild(
                situation,
                &member,
                &downtime,
                target,
                request,
                may_change_role,
            )
        }
        Destination::Node(target) => {
            let may_last = is_dispensable && accepted.is_empty();
            copy::plan_copy(situation, &member, &downtime, target, request, may_last)
        }
        Destination::SchedulerChoice(requested_node) if move_kind.node_off => {
            out_of_service::plan_out_of_service(situation, &member, requested_node, request)
        }
        Destination::SchedulerChoice(requested_node) => reattach::plan_reattach(
            situation,
            &member,
            &downtime,
            requested_node,
            request,
            node_wait,
        ),
    };
    if let Some(off) = confirmations.first()
        && !request.interactive
    {
        let rule = "the node must be off: a pod that still runs there would keep its clients and \
                    its volumes";
        let unconfirmed = node_off_unconfirmed(&off.word, pod_name.as_str(), rule);
        accepted.extend(request.overrides.accept([unconfirmed]).map_err(refused)?);
    }

    let goal = Goal::Migrate {
        pod: pod_name.clone(),
        from: member.node.name(),
        to,
        empty: is_rebuild,
    };
    let mut cleanup_notes = retained_notes.clone();
    if cordons || member.node.unschedulable {
        cleanup_notes.extend(stays_cordoned_note(&member));
    }

    let mut notes = [retained_notes, notes].concat();
    if request.volume.is_some() {
        notes.push(text!(
            "the same command for {} changes the other members, and then the template",
            situation.workload.meta.name
        ));
    }
    let is_measured = !work.once_flushed.is_empty();
    let plan = Plan {
        summary: Summary {
            estimate: is_measured.then(|| estimate(situation, pod_name, Returns::Unchanged)),
            ..Summary::of_clients(summary)
        },
        notes,
        cleanup_notes,
        confirmations,
        max_downtime,
        ..situation.plan(id, now, goal, accepted)
    };
    Ok(downtime.plan(Draft::new(plan), work))
}

fn stopped(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    move_kind: MoveKind,
) -> StoppedMember {
    let mut stopped = downtime::stopped(situation, &member.row.pod, Returns::Unchanged);
    if !member.stays {
        stopped.next_node = NextNode::Other;
    }
    if move_kind.is_rebuild {
        stopped.returns = Returns::Rebuilt;
        stopped.is_primary = false;
        stopped.is_working &= !move_kind.node_off;
    } else {
        stopped.is_primary |= no_other_primary(situation, member).is_some();
        stopped.is_primary &= move_kind.moment != Moment::Demoted;
        // A server whose pod is not ready may still have data to save.
        stopped.is_working = !move_kind.node_off && !member.is_pending() && !move_kind.is_crashing;
    }
    stopped
}

/// The phase that evicts a member. A member that may be the primary starts again only if no other
/// member was promoted meanwhile.
fn eviction_phase(situation: &Situation<'_>, member: &MemberVolumes<'_>, evict: Step) -> Phase {
    let mut undo = UndoRules::default();
    if no_other_primary(situation, member).is_some() {
        let pod = &member.row.pod;
        undo.requires
            .push(Check::Roles(RolesHave::NoSuccessorOf(pod.clone())));
        undo.restores = Some(pod.clone());
    }
    Phase {
        invariants_after_resume: roles_known(situation, member),
        undo,
        ..downtime_phase([evict])
    }
}

/// Steps while the member is down. If one fails, the member starts again as it was.
fn downtime_phase(steps: impl IntoIterator<Item = Step>) -> Phase {
    Phase {
        outage: Some(Outage::Down),
        on_failure: OnFailure::RollBack,
        ..Phase::of(steps)
    }
}

/// Before a member that may be the primary is started, an unknown role counts as a primary.
fn roles_known(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Check> {
    if no_other_primary(situation, member).is_none() {
        return Vec::new();
    }
    let pods = vec![member.row.pod.clone()];
    vec![Check::Roles(RolesHave::NoUnknownExcept(pods))]
}

/// The target of a migration.
#[derive(Clone, Copy)]
enum Destination<'a> {
    /// The node on which the new volumes are created.
    Node(&'a Node),
    /// The scheduler chooses, because all volumes are reattached. Contains the node of `--to`, if
    /// given.
    SchedulerChoice(Option<&'a Node>),
}

/// The parts of a plan that depend on how the volumes are migrated.
struct MoveSteps {
    to: Option<NodeName>,
    summary: String,
    /// The notes on the old volumes.
    retained_notes: Vec<Text>,
    notes: Vec<Text>,
    confirmations: Vec<Confirmation>,
    max_downtime: Option<Timeout>,
    /// Whether a step cordons the source node.
    cordons: bool,
    work: Work,
}

fn cordon(member: &MemberVolumes<'_>, healthy_when: Vec<Check>) -> Step {
    let node = ObjectRef::of(&member.node.meta);
    let check = |cordoned| Check::Node(node.clone(), NodeIs::Cordoned(cordoned));
    let effect = |cordoned| Effect::Cordon {
        node: node.clone(),
        cordoned,
    };
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: effect(true),
        applied_when: AppliedWhen::Observed(check(true)),
        ensures: Vec::new(),
        undo: Undo::by(
            effect(false),
            AppliedWhen::Observed(check(false)),
            healthy_when,
        ),
        timeout: START_TIMEOUT,
    }
}

/// The preconditions of taking the member down.
fn may_stop(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    to: Option<NodeName>,
    is_drained: bool,
) -> Vec<Check> {
    let pod = member.row.pod.clone();
    let mut checks = vec![Check::Safe(SafeTo::Move {
        pod,
        to,
        is_drained,
    })];
    checks.extend(no_other_primary(situation, member));
    checks
}

/// Evicts the member's pod; `undo_note` explains why the step needs no undo.
fn evict(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    to: Option<NodeName>,
    request: &Migrate,
    undo_note: &str,
) -> Step {
    Step {
        when: When::UnlessApplied,
        requires: may_stop(situation, member, to, downtime.is_drained()),
        effect: Effect::Evict {
            pod: member.pod.clone(),
        },
        applied_when: AppliedWhen::Observed(Check::Member(
            member.row.pod.clone(),
            MemberIs::Evicted {
                node: member.node.name(),
            },
        )),
        // The next step waits for the deletion, with a timeout of its own.
        ensures: Vec::new(),
        undo: Undo::NotNeeded {
            why: undo_note.to_owned(),
        },
        timeout: request
            .copy
            .evict_timeout
            .unwrap_or_else(|| Timeout::seconds(situation.pod_stop_seconds())),
    }
}

/// A note that the node stays cordoned.
fn stays_cordoned_note(member: &MemberVolumes<'_>) -> Option<Text> {
    let source = &member.node.meta.name;
    let uncordon = kubectl("uncordon {}", &[&source]);
    if member.stays || (member.is_pending() && !member.node.unschedulable) {
        return None;
    }
    Some(text!("{source} stays cordoned until you run {}", uncordon))
}

/// Notes on a member that returns with its own data.
fn restart_notes(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Text> {
    eviction_notes(situation, member, situation.stop_notes(&member.row.pod))
}

/// Notes on the redundancy, the PVC retention policy and closed sessions.
fn eviction_notes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    of_engine: Vec<Text>,
) -> Vec<Text> {
    let pod_name = &member.row.pod;
    let mut notes: Vec<Text> = of_engine
        .into_iter()
        .chain(crate::planner::parts::stop::redundancy_note(
            situation, pod_name, None,
        ))
        .collect();
    if situation.workload.when_scaled == ClaimPolicy::Delete {
        notes
            .push("do not scale the StatefulSet during the migration: whenScaled is Delete".into());
    }
    if member
        .row
        .sessions
        .value()
        .is_some_and(|sessions| sessions.total() > 0)
    {
        notes.push(text!("client sessions on {pod_name} are disconnected"));
    }
    notes
}

/// Notes on the volumes that are reattached.
fn reattach_notes(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Text> {
    let source = &member.node.meta.name;
    let note = |member_volume: &MemberVolume<'_>| {
        let claim = &member_volume.claim.meta.name;
        let volume = &member_volume.volume.meta.name;
        match member.attachment(situation, member_volume) {
            Some(attachment) => text!(
                "pvc/{claim} is reattached: {} detaches it from {source}",
                attachment.driver
            ),
            None => {
                text!(
                    "pvc/{claim} is reattached: pv/{volume} is mounted on the new node, without a \
                     VolumeAttachment"
                )
            }
        }
    };
    member.reattached().map(note).collect()
}

/// Returns the check that no other member was promoted. It is needed if this member may be the
/// primary, because it would restart as a second primary.
fn no_other_primary(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Check> {
    let pod = &member.row.pod;
    let mut others = situation
        .topology
        .members
        .iter()
        .filter(|other| other.pod != *pod);
    let may_be_primary = situation
        .topology
        .primaries()
        .all(|primary| primary.pod == *pod)
        && member.row.role.value() != Some(&Role::Replica)
        && others.any(|other| other.role.value() == Some(&Role::Replica));
    if !may_be_primary || !situation.topology.has_manual_roles() {
        return None;
    }
    Some(Check::Roles(RolesHave::NoPrimaryExcept {
        pods: vec![pod.clone()],
        unless_managed: true,
    }))
}
