//! Plans `debug`: a member is held, a helper pod gets its volumes, and the member starts again.
//!
//! The run has no pause in the sense of `plan/pause.rs`. After a signal or a lost connection, the
//! files may be half repaired, so the member must stay down.
//!
//! The shell is a step, so the lock is renewed while it is open. An undo writes the copy of the
//! files back in place, which needs no rights on PVs.

use itertools::Itertools;
use jiff::Timestamp;

use super::restart::check_debugged_member;
use crate::analyze::describe_exit;
use crate::model::{
    Claim, ContainerState, End, HELPER_LABEL, Objection, Overrides, Pod, PodName, Role, Rule,
    SavedCopy,
};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{
    AppliedWhen, Check, Confirmation, DebugStage, DebugTarget, DowntimeStage, Effect, Goal,
    MemberIs, ObjectRef, OnInterruption, Phase, Plan, Returns, Run, RunId, Step, Summary, Timeout,
    Undo,
};
use crate::planner::parts::configuration::Settings;
use crate::planner::parts::crash_loop::is_server_down;
use crate::planner::parts::downtime::{self, Downtime, Start, Work};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::objections::check_required_reads;
use crate::planner::parts::stop::redundancy_note;
use crate::planner::parts::{helper, hold};
use crate::planner::{Refusal, START_TIMEOUT, Situation};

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
    let accepted = request.overrides.accept(objections).map_err(|objections| {
        Refusal::new(
            format!("{}, debug {member}", situation.display()),
            objections,
        )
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

    let mut steps = Vec::new();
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
        plan.summary = Summary::of_data("only what you do in the shell changes it");
        Undo::impossible("without --copy, your changes to the files are final")
    };
    plan.summary.clients = outage(situation, member, "the shell has ended");

    steps.push(while_down(member, target.effect(DebugStage::Shell), undo));

    // Until the shell opens, nothing is lost if the member simply starts again.
    let rules = Phase {
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    };
    let downtime = Downtime::of(
        situation,
        downtime::stopped(situation, member, Returns::Repaired),
    );
    let work = Work {
        while_down: vec![rules.with(steps), release(member)],
        start: Some(start(situation, member)),
        ..hold_and_stop(situation, &downtime, member, rules)
    };
    plan.interim_notes = stop_notes(situation, member);
    if downtime.settings.restore.is_some() {
        plan.interim_notes.push(text!(
            "unsaved settings are lost if {member} fails to start"
        ));
    }
    Ok(downtime.plan(Draft::new(plan), work))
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
    let mut plan = run.plan.empty_undo(id, now);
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

    let mut downtime = Downtime::of(
        situation,
        downtime::stopped(situation, member, Returns::Repaired),
    );
    // The copy has the file with the settings that the run has saved.
    let saved = run.plan.first_step_of(DowntimeStage::RestoreSettings);
    let saved = saved.and_then(|step| run.plan.step(step)).cloned();
    downtime.settings = Settings::restoring(situation, member, saved);

    let mut work = if is_still_held(situation, run, member) {
        Work::default()
    } else {
        hold_and_stop(situation, &downtime, member, Phase::default())
    };
    let undo = Undo::impossible("the files are overwritten");
    let overwrite = while_down(member, target.effect(DebugStage::Restore), undo);
    work.while_down = vec![Phase::of([overwrite]), release(member)];
    work.start = Some(start(situation, member));
    // The copy also has the files that the preparation of the run has left.
    let phases = run.plan.phases.iter();
    let prepared = phases.filter(|phase| phase.stage == Some(DowntimeStage::Prepare));
    let tidy = prepared
        .flat_map(|phase| &phase.steps)
        .filter_map(Step::reversed);
    work.afterwards.push(Phase::of(tidy.dedup()));
    plan.interim_notes = stop_notes(situation, member);
    downtime.plan(Draft::new(plan), work)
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
pub(in crate::planner) fn check_half_restored(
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
        found.extend(check_debugged_member(situation, row));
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

fn hold_and_stop(
    situation: &Situation<'_>,
    downtime: &Downtime<'_>,
    member: &PodName,
    rules: Phase,
) -> Work {
    // A member without a pod is refused.
    let Some(pod) = situation.pod(member) else {
        return Work::default();
    };
    let mut runs_again = Vec::new();
    if downtime.undo_needs_member() {
        runs_again.push(Check::Member(member.clone(), MemberIs::Ready));
    }
    let has_stopped = vec![Check::Member(member.clone(), MemberIs::HeldDown)];
    Work {
        before_stop: vec![rules.with([hold::hold(member, runs_again)])],
        ..downtime.eviction(&ObjectRef::of(&pod.meta), rules, has_stopped)
    }
}

fn stop_notes(situation: &Situation<'_>, member: &PodName) -> Vec<Text> {
    if is_server_down(situation, member) {
        return Vec::new();
    }
    let mut notes = situation.stop_notes(member);
    notes.extend(redundancy_note(situation, member, None));
    notes
}

fn release(member: &PodName) -> Phase {
    Phase::of([helper::delete_step(member), hold::release(member)])
}

fn start(situation: &Situation<'_>, member: &PodName) -> Start {
    let timeout = if situation.topology.has_role(member) {
        START_TIMEOUT
    } else {
        REPAIRED_TIMEOUT
    };
    Start::until_responding(member, timeout)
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
        let end = container.latest_end()?;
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
