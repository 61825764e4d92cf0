//! The failures and hints that several commands share, above all for a run that is unfinished.

use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals, StoredRun};
use crate::model::{Accepted, Command, Namespace, Objection, Overrides, Request, RunState, WayOut};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{Plan, WorkloadRef};
use crate::planner::{InEffect, WayBack};
use crate::terminal::Ui;

/// The most reasons in one sentence. A forged journal can cause any number of them.
const MAX_REASONS: usize = 5;

/// The hint for a missing permission.
pub(crate) const RBAC_HINT: &str = "docs/rbac.md lists the permissions for this command";

/// Warns if some journals could not be read.
pub(crate) fn warn_unreadable_journals(ui: &Ui, why: Option<&str>) {
    if let Some(why) = why {
        ui.warn(&format!(
            "only the journals on this machine were read: {why}"
        ));
    }
}

/// Adds the way to end a run whose journal cannot be read, if it is unfinished.
pub(crate) fn with_unreadable_hint(
    failure: Failure,
    stored: &StoredRun,
    journals: &Journals<'_>,
) -> Failure {
    if !stored.is_unfinished() {
        return failure;
    }
    // Without its journal, nothing would warn of the temporary settings that a run has left.
    if stored.newer_format().is_some() {
        return failure.hint("upgrade the plugin, or ask a colleague who has that version");
    }
    let deletion = match stored.location {
        JournalLocation::Cluster => {
            let name = journals.configmap_name_of(stored);
            let namespace = journals.storage_namespace();
            text!(
                "{}",
                kubectl("delete configmap {} -n {}", &[&name, &namespace])
            )
        }
        JournalLocation::Local => match stored.local_file() {
            Some(file) => text!("delete {}", file.display().to_string()),
            None => return failure,
        },
    };
    failure.hint(text!("abandon it, and keep its changes: {}", deletion))
}

/// Adds the commands that end an unfinished run.
pub(crate) fn with_recovery_hints(
    failure: Failure,
    state: InEffect<'_>,
    workload: &WorkloadRef,
    location: JournalLocation,
) -> Failure {
    let resume = resume_hint(workload, location);
    let undo = undo_hint(workload, location);
    let run = state.run;
    if let Some(commit) = run.plan.former_build() {
        let failure = failure.hint(format!(
            "resume or undo it with kubectl-stateful as built from commit {commit}"
        ));
        if state.awaited_claim().is_some() {
            return failure;
        }
        return failure.hint(abandon_hint(workload, location));
    }
    if run.is_expired() {
        return failure.hint(undo);
    }
    if state.lost_node().is_some() {
        return with_last_resort(failure, state, workload, location);
    }
    if state.can_return() && state.way_out() == Some(WayOut::Undo) {
        return failure.hint(undo);
    }

    let instead = hints_instead_of_resume(state, workload, location);
    if !instead.is_empty() {
        return instead.into_iter().fold(failure, Failure::hint);
    }
    if let Some(node) = state.awaited_node() {
        let failure = failure.hint(text!("once node/{node} is back, {}", resume));
        return failure.hint(abandon_hint(workload, location));
    }

    let failure = failure.hint(resume);
    // Neither an undo nor a run past its point of no return can be undone.
    if run.is_closed() || run.irreversible_reason().is_some() {
        return with_last_resort(failure, state, workload, location);
    }
    let failure = failure.hint(if run.has_nothing_to_revert() {
        text!(
            "or end it here with {}; nothing can be reverted",
            command("undo", workload, location)
        )
    } else if run.has_started_point_of_no_return() {
        text!(
            "only if the point of no return has not taken effect, {}",
            undo
        )
    } else {
        undo
    });
    // If the run has stopped again after a `resume`, the cause may be permanent.
    if run.was_resumed() {
        with_last_resort(failure, state, workload, location)
    } else {
        failure
    }
}

/// The hints for a run that a plain `resume` cannot end; none for any other run.
fn hints_instead_of_resume(
    state: InEffect<'_>,
    workload: &WorkloadRef,
    location: JournalLocation,
) -> Vec<Text> {
    let on_volume = |subcommand: &str, volume: &str| {
        command_with(
            subcommand,
            &format!(" --volume {volume}"),
            workload,
            location,
        )
    };
    match state.ending() {
        RunState::NeedsUndo => vec![undo_hint(workload, location)],
        RunState::NeedsAbandon => vec![text!(
            "end the run, and keep its changes: {}",
            command("undo --abandon", workload, location)
        )],
        RunState::BackOnOldVolumes => vec![text!(
            "keep the member on its old volumes, WITHOUT what it has written on the new ones: {}",
            on_volume("undo", "old")
        )],
        RunState::NeedsOverride { way_out, volume } => {
            // Only an undo can leave a PVC as it is.
            let keep = if state.run.plan.is_undo() {
                "resume"
            } else {
                "undo"
            };
            vec![
                text!(
                    "restart the member with its data; its present volume is retained: {}",
                    on_volume(way_out.subcommand(), &volume.to_string())
                ),
                text!(
                    "or keep it on that volume, WITHOUT its data: {}",
                    on_volume(keep, "current")
                ),
            ]
        }
        RunState::Running
        | RunState::NeedsResume
        | RunState::NeedsOldVolumes
        | RunState::Abandoned { .. }
        | RunState::PrimaryEvicted => Vec::new(),
    }
}

/// Adds the other ways out of an unfinished run to the refusal of its undo.
pub(crate) fn with_alternatives_to_undo(
    failure: Failure,
    state: InEffect<'_>,
    workload: &WorkloadRef,
    location: JournalLocation,
) -> Failure {
    // The fixes of the refusal are the way to an undo that is needed.
    if state.ending() == RunState::NeedsUndo {
        return with_last_resort(failure, state, workload, location);
    }
    let instead = hints_instead_of_resume(state, workload, location);
    if !instead.is_empty() {
        return instead.into_iter().fold(failure, Failure::hint);
    }
    let failure = failure.hint(resume_hint(workload, location));
    with_last_resort(failure, state, workload, location)
}

/// Adds the hint for a run that can be neither resumed nor simply undone. It leads to no loss as
/// long as a member that runs has the data.
pub(crate) fn with_last_resort(
    failure: Failure,
    state: InEffect<'_>,
    workload: &WorkloadRef,
    location: JournalLocation,
) -> Failure {
    let failover = Command::plugin(
        &workload.namespace,
        Request::Failover(workload.name.clone()),
    );
    let failover = failover.line();
    if let Some(node) = state.lost_node()
        && state.way_back() != Some(WayBack::LastResort)
    {
        return failure.hint(text!(
            "the primary needs node/{node}, which is down; if it does not return, run {}",
            failover
        ));
    }

    let is_paused = state.paused_writes().is_some();
    let way_back = if state.has_rejected_primary() {
        Some(WayBack::LastResort)
    } else {
        state.way_back()
    };
    let hint = match (way_back, state.run.plan.new_primary()) {
        (Some(WayBack::Lossless), Some(primary)) if state.can_return() => text!(
            "or start {primary} with its own volumes, which loses nothing: {}",
            command("undo", workload, location)
        ),
        (Some(WayBack::LastResort | WayBack::Lossless), Some(primary)) if is_paused => text!(
            "if the run cannot continue, start {primary} with its old volumes, WITHOUT what it \
             has written since: {}",
            command_with("undo", " --volume old", workload, location)
        ),
        (Some(WayBack::BehindReplica), Some(primary)) if is_paused => {
            text!("or, if {primary} cannot start, run {}", failover)
        }
        _ if state.awaited_claim().is_some() => return failure,
        _ => abandon_hint(workload, location),
    };
    failure.hint(hint)
}

/// The hint for continuing a run.
pub(crate) fn resume_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!("continue with {}", command("resume", workload, location))
}

/// The hint for undoing a run.
pub(crate) fn undo_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!("revert with {}", command("undo", workload, location))
}

/// The hint for closing a run that can be neither continued nor undone.
pub(crate) fn abandon_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!(
        "or abandon its remaining steps with {}",
        command("undo --abandon", workload, location)
    )
}

fn command(subcommand: &str, workload: &WorkloadRef, location: JournalLocation) -> CommandLine {
    command_with(subcommand, "", workload, location)
}

/// Each of `flags` has a leading space.
fn command_with(
    subcommand: &str,
    flags: &str,
    workload: &WorkloadRef,
    location: JournalLocation,
) -> CommandLine {
    let local = if location == JournalLocation::Local {
        " --journal local"
    } else {
        ""
    };
    kubectl(
        &format!("stateful {subcommand} {{}}{flags} -n {{}}{local}"),
        &[&workload.name, &workload.namespace],
    )
}

pub(crate) fn status_hint(plan: &Plan) -> Text {
    let set = &plan.workload;
    let status = kubectl("stateful status {} -n {}", &[&set.name, &set.namespace]);
    text!("{} shows what to repair", status)
}

/// How to remove one finalizer from a pod whose StatefulSet is deleted.
pub(crate) fn release_hint(pod: &str, namespace: &Namespace, finalizer: &str) -> Text {
    let patch = kubectl(
        r#"patch pod {} -n {} -p '{"metadata":{"$deleteFromPrimitiveList/finalizers":["{}"]}}'"#,
        &[&pod, namespace, &finalizer],
    );
    text!("let pod/{pod} disappear: {}", patch)
}

/// The failure for every answer that is not a yes.
pub(crate) fn not_confirmed() -> Failure {
    Failure {
        cause: Some("not confirmed".into()),
        ..Failure::new(FailureKind::Refused, "not confirmed: nothing was changed")
    }
}

/// Returns the objections that are overridden, for a plan to list. Fails with all others; their
/// hints state when an override is safe.
pub(crate) fn accept(
    overrides: &Overrides,
    objections: impl IntoIterator<Item = Objection>,
) -> Result<Vec<Accepted>, Failure> {
    overrides.accept(objections).map_err(refusal_of)
}

pub(crate) fn refusal_of(remaining: Vec<Objection>) -> Failure {
    let mut reasons: Vec<Text> = remaining
        .iter()
        .take(MAX_REASONS)
        .map(Objection::full_reason)
        .collect();
    if remaining.len() > MAX_REASONS {
        reasons.push(format!("and {} more", remaining.len() - MAX_REASONS).into());
    }
    let mut failure = Failure::refused(Text::join(&reasons, "; "));
    if Objection::is_dead_end(&remaining) {
        return failure;
    }

    for objection in remaining {
        let hint = match (objection.fix, objection.rule.allow()) {
            (Some(condition), Some(word)) => {
                text!("{}, override with --allow {word}", condition)
            }
            (Some(condition), None) => condition,
            (None, Some(word)) => text!("override with --allow {word}"),
            (None, None) => continue,
        };
        if !failure.hints.contains(&hint) {
            failure.hints.push(hint);
        }
    }
    failure
}
