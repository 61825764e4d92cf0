//! Plans `debug`: a member is held, a helper pod gets its volumes, and the member starts again.
//!
//! The run has no pause in the sense of `plan/pause.rs`. After a signal or a lost connection, the
//! files may be half repaired, so the member must stay down.

use jiff::Timestamp;

use super::configuration::{self, Keeping};
use super::consumers::{self, NextLog};
use super::crash_loop::is_server_down;
use super::objections::check_required_reads;
use super::restart::member::{Replacement, replace};
use super::restart::{check_single_member, is_primary};
use super::stop::concerns_new_pod;
use super::{Refusal, START_TIMEOUT, Situation, helper, hold, reconnect, redundancy_note};
use crate::analyze::facts::{PodState, Row};
use crate::analyze::{describe_exit, last_end};
use crate::model::{
    Claim, ContainerState, End, HELPER_LABEL, Known, Objection, Overrides, Pod, PodName, Role,
    Rule, SavedCopy,
};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{
    AppliedWhen, Check, Confirmation, DebugStage, DebugTarget, Effect, Goal, MemberIs, ObjectRef,
    OnFailure, OnInterruption, Phase, Plan, PlannedState, Run, RunId, SafeTo, SetHas, Step,
    Summary, Timeout, Undo,
};

/// The timeout of the shell, and of a copy.
const WORK_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// The wait for a member that has not worked before either. It keeps starting afterwards.
const REPAIRED_TIMEOUT: Timeout = Timeout::seconds(120);

/// The provisioner of a StorageClass for static PVs.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// A request for a shell.
#[derive(Clone, Debug, Default)]
pub struct DebugRequest {
    pub image: Option<String>,
    pub copy: Option<CopyMethod>,
    pub overrides: Overrides,
}

/// How the volumes are copied before the shell opens.
#[derive(Clone, Debug)]
pub enum CopyMethod {
    Mover,
    /// With the `VolumeSnapshotClass` of each PVC.
    Snapshots(Vec<(ObjectRef, String)>),
}

/// Plans a shell on the volumes of a member.
///
/// # Errors
/// If any check refuses it.
pub fn plan(
    situation: &Situation<'_>,
    member: &PodName,
    request: &DebugRequest,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let mut objections = objections(situation, member);
    if request.copy.is_some() {
        objections.extend(check_copy(situation, member));
    }
    let accepted = request
        .overrides
        .accept(objections)
        .map_err(|objections| Refusal {
            operation: format!("{}, debug {member}", situation.display()),
            objections,
        })?;

    let target = DebugTarget {
        member: member.clone(),
        container: situation.container_of(member),
        image: request.image.clone(),
        claims: claims(situation, member)
            .iter()
            .map(|claim| ObjectRef::of(&claim.meta))
            .collect(),
        has_snapshots: matches!(request.copy, Some(CopyMethod::Snapshots(_))),
        uses_default_class: claims(situation, member)
            .iter()
            .any(|claim| lacks_provisioner(situation, claim)),
    };
    let mut plan = situation.plan(
        id,
        now,
        Goal::Debug {
            pod: member.clone(),
        },
        accepted,
    );
    let by = |effect| Undo::by(effect, AppliedWhen::Idempotent, Vec::new());

    let keeping = Keeping::for_restart(situation, member);
    let mut steps = stop_steps(situation, member, keeping.as_ref(), &mut plan);
    match &request.copy {
        Some(CopyMethod::Mover) => {
            let undo = by(target.effect(DebugStage::Discard));
            steps.push(while_down(member, target.effect(DebugStage::Save), undo));
        }
        Some(CopyMethod::Snapshots(claims)) => {
            let effect = Effect::SnapshotClaims {
                claims: claims.clone(),
            };
            steps.push(while_down(
                member,
                effect,
                Undo::not_needed("the snapshots are kept"),
            ));
        }
        None => {}
    }
    let undo = by(helper::delete_step(member).effect);
    steps.push(Step {
        timeout: START_TIMEOUT,
        ..while_down(member, target.effect(DebugStage::Open), undo)
    });

    let undo = if request.copy.is_some() {
        plan.summary = Summary::of_data("`undo` restores the copy, without any later writes");
        plan.cleanup_notes = vec![
            restore_note(situation, &plan.id),
            deletion_note(situation, &target, &plan.id),
        ];
        by(target.effect(DebugStage::Restore))
    } else {
        Undo::Impossible {
            why: "without --copy, your changes to the files are final".into(),
        }
    };
    plan.summary.clients = outage(situation, member, "the shell has ended");

    // Until the shell opens, nothing is lost if the member simply starts again.
    let before = Phase {
        on_interruption: OnInterruption::RollBack,
        ..Phase::of(steps)
    };
    let shell = before.with([while_down(member, target.effect(DebugStage::Shell), undo)]);
    let settings = keeping.map(|keeping| keeping.restore);
    let [release, wait] = start_phases(situation, member, settings, &mut plan);
    Ok(plan.with_phases([before, shell, release, wait]))
}

/// Plans the undo of a run that has a copy. [`restore_objections`] decides whether it may start.
pub fn restore(
    situation: &Situation<'_>,
    run: &Run,
    target: &DebugTarget,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let member = &target.member;
    let mut plan = run.plan.sibling(
        id,
        Goal::Undo {
            of: run.plan.id.clone(),
        },
    );
    plan.made_at = now;
    plan.summary = Summary::of_clients(outage(situation, member, "its files are restored"));
    plan.notes
        .push(deletion_note(situation, target, &run.plan.id));
    if target.has_snapshots {
        let cleanup = situation.cleanup_command();
        plan.notes
            .push(text!("{} deletes the PVCs that are made from it", cleanup));
    }
    plan.confirmations.push(Confirmation {
        statement: format!(
            "all changes to the files of {member} since {} are erased",
            run.plan.made_at.strftime("%Y-%m-%d %H:%M UTC")
        ),
        word: member.to_string(),
        is_about_node_off: false,
    });

    let mut steps = Vec::new();
    if !is_still_held(situation, run, member) {
        steps = stop_steps(situation, member, None, &mut plan);
    }
    let undo = Undo::Impossible {
        why: "the files are overwritten".into(),
    };
    steps.push(while_down(member, target.effect(DebugStage::Restore), undo));
    // The copy has the file with the settings that the run has saved.
    let settings = configuration::restore_step(situation, &run.plan);
    let [release, wait] = start_phases(situation, member, settings, &mut plan);
    plan.with_phases([Phase::of(steps), release, wait])
}

/// The reasons not to return a member to its copy.
pub fn restore_objections(
    situation: &Situation<'_>,
    run: &Run,
    member: &PodName,
) -> Vec<Objection> {
    if is_still_held(situation, run, member) {
        return Vec::new();
    }
    let mut found = objections(situation, member);

    let role = situation.row_of(member).and_then(|row| row.role.value());
    if role == Some(&Role::Replica) {
        return found;
    }

    // A member that crashes now may have served in between, and nothing records that.
    let reason = format!("{member} may have accepted writes since the copy was made");
    found.push(
        Rule::Restored
            .permanent(reason)
            .fix("to erase its writes since then"),
    );
    if !situation.is_alone() {
        let reason = format!("the other members may have newer data than the copy of {member}");
        found.push(
            Rule::Errant
                .permanent(reason)
                .fix("if you rebuild the members that differ afterwards"),
        );
    }
    found
}

/// Whether a run, or an abandoned undo of it, keeps its member down.
fn is_still_held(situation: &Situation<'_>, run: &Run, member: &PodName) -> bool {
    situation.pod(member).is_some_and(Pod::is_held_down)
        && (run.is_unfinished()
            || half_restored_from(situation, member) == Some(run.plan.id.0.as_str()))
}

/// The run whose copy has overwritten only a part of the files of a member.
fn half_restored_from<'a>(situation: &Situation<'a>, member: &PodName) -> Option<&'a str> {
    SavedCopy::half_restored(situation.snapshot, situation.workload, member).map(|copy| copy.run)
}

/// Refuses to start a member on a mixture of old and new files.
pub(super) fn check_half_restored(
    situation: &Situation<'_>,
    member: &PodName,
) -> Option<Objection> {
    let run = half_restored_from(situation, member)?;
    let undo = kubectl(
        "stateful undo {} --run {} -n {}",
        &[&situation.workload.meta.name, &run, situation.namespace()],
    );
    let reason = format!("the files of {member} may be half restored");
    Some(
        Rule::HalfRestored
            .permanent(reason)
            .fix(text!("restore all of them with {}", undo)),
    )
}

/// The existing PVCs of a member.
fn claims<'a>(situation: &Situation<'a>, member: &PodName) -> Vec<&'a Claim> {
    let snapshot = situation.snapshot;
    let names = snapshot.own_claims(situation.workload, member);
    let is_own = |claim: &&Claim| {
        claim.meta.namespace == *situation.namespace()
            && names.iter().any(|(_, name)| *name == claim.meta.name)
    };
    snapshot.claims.iter().filter(is_own).collect()
}

fn objections(situation: &Situation<'_>, member: &PodName) -> Vec<Objection> {
    let mut found = check_required_reads(situation);
    if !found.is_empty() {
        return found;
    }
    if situation
        .snapshot
        .own_claims(situation.workload, member)
        .is_empty()
    {
        let objection = Rule::Unsupported.permanent(format!("{member} has no PVC of its own"));
        return vec![objection.requirement(
            "the shell gets only the data on PVCs, and an emptyDir is deleted with its pod",
        )];
    }
    if let Some(objection) = check_pod(situation, member) {
        let status = situation.command("status", "");
        return vec![objection.fix(text!("{} shows what to do first", status))];
    }

    for claim in claims(situation, member) {
        if claim.phase == "Pending" {
            found.push(Rule::Claim.permanent(format!("pvc/{} is Pending", claim.meta.name)));
        }
    }
    if let Some(row) = situation.row_of(member) {
        found.extend(check_stop(situation, row));
    }
    found
}

/// A hold needs a pod that takes a finalizer, and a kubelet that confirms its end.
fn check_pod(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let pod = situation.pod(member);
    if situation.is_fenced(member) || pod.is_some_and(Pod::is_held) {
        let objection =
            Rule::Held.permanent(format!("{member} is held or fenced by an earlier run"));
        return Some(objection.requirement("the member starts when the shell ends"));
    }
    if pod.is_none_or(|pod| pod.meta.deleting.is_some()) {
        let objection =
            Rule::AlreadyDown.transient(format!("pod/{member} is missing or terminating"));
        return Some(objection.requirement("a member is kept down by its pod"));
    }
    let node = situation.node_of(member)?;
    if situation.is_silent(node) {
        return Some(Rule::Node.permanent(format!("node/{node} does not respond")));
    }
    None
}

/// The reasons against a restart, without those that the plan states or that a crash makes moot.
fn check_stop(situation: &Situation<'_>, row: &Row) -> Vec<Objection> {
    let is_down = is_server_down(situation, &row.pod);
    let mut moot = Vec::new();
    if is_down {
        moot.extend([Rule::Pdb, Rule::RoleUnconfirmed, Rule::RoleUnknown]);
    }
    if situation.is_alone() {
        moot.extend([
            Rule::RoleUnconfirmed,
            Rule::RoleUnknown,
            Rule::NoPrimary,
            Rule::FormerPrimary,
            Rule::RoleReset,
        ]);
    }
    if situation.is_alone() && is_down {
        moot.extend([Rule::EmptyPrimary, Rule::History]);
    }

    let mut found = check_single_member(situation, row);
    found.retain(|objection| !moot.contains(&objection.rule));
    found
}

/// Runs the checks again, immediately before the member stops.
pub(super) fn recheck(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &ObjectRef,
    state: PlannedState,
) -> Vec<Objection> {
    let member = PodName(pod.name.clone());
    let is_planned = situation
        .pod(&member)
        .is_some_and(|found| found.meta.uid == pod.uid);
    let row = match situation.row_of(&member) {
        Some(row) if is_planned => row,
        Some(_) | None => {
            let reason = format!("pod/{member} was deleted by another user or controller");
            return vec![Rule::Changed.permanent(reason)];
        }
    };

    let mut found = check_stop(situation, row);
    // The engine's steps have changed its settings, or taken the member out of service.
    if state == PlannedState::Drained {
        found.retain(|objection| objection.rule != Rule::Allocation);
        if row.role == Known::Value(Role::Detached) {
            found.retain(|objection| concerns_new_pod(objection.rule));
        }
    }
    plan.overrides().remaining(found)
}

/// The reason why the volumes of a member cannot be copied.
pub fn check_copy(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let mut classes = situation.snapshot.classes.iter();
    let has_default =
        classes.any(|class| class.is_default() && class.provisioner != NO_PROVISIONER);
    for claim in claims(situation, member) {
        let name = &claim.meta.name;
        let reason = if claim.volume_mode == "Block" {
            format!("pvc/{name} is a block device, and has no files to copy")
        } else if lacks_provisioner(situation, claim) && !has_default {
            format!("no provisioner is known that could create a copy of pvc/{name}")
        } else {
            continue;
        };
        return Some(Rule::Unsupported.permanent(reason).fix("omit --copy"));
    }
    None
}

/// Whether a second PVC of the same class would get no new volume.
fn lacks_provisioner(situation: &Situation<'_>, claim: &Claim) -> bool {
    let snapshot = situation.snapshot;
    let name = claim.class.as_deref().unwrap_or_default();
    if let Some(class) = snapshot
        .classes
        .iter()
        .find(|class| class.meta.name == name)
    {
        return class.provisioner == NO_PROVISIONER;
    }
    match snapshot.volume_of(situation.workload, &claim.meta.name) {
        Some((_, volume)) => volume.is_static,
        None => name.is_empty(),
    }
}

/// The command that saves the files of a member on the user's machine, and so needs no PVC.
pub fn download_command(situation: &Situation<'_>, member: &PodName) -> Option<CommandLine> {
    let set = situation.workload;
    let own = situation.snapshot.own_claims(set, member);
    let server = situation.server_template(member)?;
    let mut paths = Vec::new();
    for (volume, path) in &server.mounts {
        if own.iter().any(|(template, _)| *template == volume.as_str()) {
            paths.push(path.clone());
        }
    }
    if paths.is_empty() {
        return None;
    }

    let mut tar = ["tar", "-cf", "-", "--"].map(str::to_owned).to_vec();
    tar.extend(paths);
    let line = kubectl(
        "stateful debug {} --no-copy -n {}",
        &[member, situation.namespace()],
    );
    Some(line.running(&tar).followed_by(&format!("> {member}.tar")))
}

/// Holds and stops a member, and adds the consequences to the plan.
fn stop_steps(
    situation: &Situation<'_>,
    member: &PodName,
    keeping: Option<&Keeping>,
    plan: &mut Plan,
) -> Vec<Step> {
    let Some(mut row) = situation.row_of(member).cloned() else {
        return Vec::new();
    };
    // Without a readiness probe, a pod is ready between two crashes. The plan must not change then.
    let is_down = is_server_down(situation, member);
    if is_down {
        row.state = PodState::NotReady(String::new());
    }
    // As in a drain, nothing may depend on the time or the state in which the member returns.
    let replacement = Replacement {
        as_primary: is_primary(situation, &row),
        is_awaited: false,
        safe_to: |pod, state| SafeTo::Debug { pod, state },
    };
    let Some(stop) = replace(situation, &row, &replacement, plan.clone()) else {
        return Vec::new();
    };
    if !is_down {
        plan.caveats = consumers::caveats(situation, member, NextLog::Same);
        plan.caveats.extend(configuration::restart_caveats(
            situation,
            member,
            keeping.is_some(),
        ));
        plan.interim_notes.extend(situation.restart_note());
        plan.interim_notes.extend(situation.stop_notes(member));
        plan.interim_notes
            .extend(redundancy_note(situation, member, None));
    }

    let mut steps: Vec<Step> = Vec::new();
    if let Some(keeping) = keeping {
        steps.push(keeping.save.clone());
        plan.interim_notes.push(text!(
            "unsaved settings are lost if {member} fails to start"
        ));
    }
    for step in stop.steps() {
        if !matches!(step.effect, Effect::Evict { .. } | Effect::DeletePod { .. }) {
            steps.push(step.clone());
            continue;
        }
        // The steps of the engine can be undone only in a member that runs.
        let mut rejoined_when = Vec::new();
        if steps.iter().any(|earlier| earlier.reversed().is_some()) {
            rejoined_when.push(Check::Member(member.clone(), MemberIs::Ready));
        }
        steps.push(hold::hold(member, rejoined_when));

        let mut deletion = step.clone();
        deletion
            .ensures
            .push(Check::Member(member.clone(), MemberIs::HeldDown));
        deletion.timeout = step
            .timeout
            .max(Timeout::seconds(situation.pod_stop_seconds()));
        steps.push(deletion);
        break;
    }
    steps
}

/// Deletes the helper pod and releases the member, waits for its start, and applies `settings`.
fn start_phases(
    situation: &Situation<'_>,
    member: &PodName,
    settings: Option<Step>,
    plan: &mut Plan,
) -> [Phase; 2] {
    let mut release = hold::release(member);
    if situation.is_primary(member) && hold::may_wait_for_lower_ordinal(situation, member, None) {
        plan.may_create_pod = Some(member.clone());
    }
    if plan.may_create_pod.is_some() {
        release
            .ensures
            .push(Check::Set(SetHas::Pods(vec![member.clone()])));
    }

    let effect = Effect::Wait {
        description: format!("wait for {member} to start"),
    };
    let mut wait = Step::idempotent(
        effect,
        Undo::not_needed("it changes nothing"),
        REPAIRED_TIMEOUT,
    );
    wait.ensures = vec![
        Check::Member(member.clone(), MemberIs::NotCrashed),
        Check::Member(member.clone(), MemberIs::Responding),
    ];
    let mut steps = Vec::new();
    if situation.topology.has_role(member) {
        wait.timeout = START_TIMEOUT;
        steps.extend(reconnect::after(situation, member, wait));
        steps.extend(situation.manager_cleanup(true));
    } else {
        steps.push(wait);
    }
    // Replicas may log in as a user that only this step creates again.
    if let Some(settings) = settings {
        steps.insert(1, settings);
    }

    // A member that still crashes must not block the next attempt.
    let wait = Phase {
        on_failure: OnFailure::Conclude,
        ..Phase::of(steps)
    };
    [Phase::of([helper::delete_step(member), release]), wait]
}

fn while_down(member: &PodName, effect: Effect, undo: Undo) -> Step {
    Step {
        requires: vec![Check::Member(member.clone(), MemberIs::HeldDown)],
        ..Step::idempotent(effect, undo, WORK_TIMEOUT)
    }
}

fn outage(situation: &Situation<'_>, member: &PodName, until: &str) -> String {
    if situation.is_alone() {
        format!("the database is DOWN until {until}")
    } else if situation.is_primary(member) {
        format!("{member} is the primary: writes FAIL until {until}")
    } else {
        format!("{member} is down until {until}")
    }
}

/// The undo of a run that has ended, with the overrides for [`restore_objections`].
fn restore_note(situation: &Situation<'_>, run: &RunId) -> Text {
    let undo = |template: &str| {
        kubectl(
            template,
            &[&situation.workload.meta.name, run, situation.namespace()],
        )
    };
    if situation.is_alone() {
        return text!(
            "{} restores the copy, and erases all later writes",
            undo("stateful undo {} --run {} --allow data-loss -n {}")
        );
    }
    text!(
        "{} restores the copy, and erases all later writes; then rebuild the members that differ",
        undo("stateful undo {} --run {} --allow data-loss,consistency -n {}")
    )
}

fn deletion_note(situation: &Situation<'_>, target: &DebugTarget, run: &RunId) -> Text {
    let command = if target.has_snapshots {
        kubectl(
            "delete volumesnapshots -l {}={} -n {}",
            &[&HELPER_LABEL, run, situation.namespace()],
        )
    } else {
        situation.cleanup_command()
    };
    text!("the copy is kept until {}", command)
}

/// The first container that is not ready and has failed, with its last end.
pub fn failed_container(pod: &Pod) -> Option<(&ContainerState, &End)> {
    pod.container_states.iter().find_map(|container| {
        let end = last_end(container)?;
        (!container.ready && end.exit_code != 0).then_some((container, end))
    })
}

/// The crash because of which no command can run beside the server of a member.
pub fn crash(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    let pod = situation.pod(member)?;
    if pod.meta.deleting.is_some() || pod.runs(&situation.container_of(member)) {
        return None;
    }
    let (container, end) = failed_container(pod)?;
    Some(format!(
        "container {} has ended with {}",
        container.name,
        describe_exit(end)
    ))
}
