//! Where journals are kept, who writes them, and the hints for continuing or undoing a run.

use super::Context;
use crate::cluster::{Cluster, ClusterError};
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalError, JournalLocation, Journals, StoredRun};
use crate::model::{Command, Request, RunState, WayOut, labels_hint};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::WorkloadRef;
use crate::planner::{InEffect, WayBack};
use crate::ui::Ui;

/// The hint for users without permission to keep a journal in the cluster.
pub(super) const LOCAL_HINT: &str = "or keep the journal only on this machine: --journal local";

/// The flags for the journal.
#[derive(Clone, Debug, clap::Args)]
pub struct JournalArgs {
    /// Where to store the journal of the run, which `resume` and `undo` need
    #[arg(long, value_enum, value_name = "WHERE", default_value_t)]
    journal: JournalArg,
    /// Take over the lock of a run whose process has died
    #[arg(long)]
    take_over: bool,
}

/// The values of `--journal`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum JournalArg {
    /// In the cluster, with a copy on this machine
    #[default]
    Cluster,
    /// Only on this machine
    Local,
}

impl JournalArgs {
    /// The location of new journals.
    pub(super) fn location(&self) -> JournalLocation {
        match self.journal {
            JournalArg::Cluster => JournalLocation::Cluster,
            JournalArg::Local => JournalLocation::Local,
        }
    }
}

impl Context {
    /// Opens the journals of a StatefulSet.
    pub(super) async fn journals<'c>(
        &self,
        cluster: &'c Cluster,
        workload: WorkloadRef,
        journal_args: &JournalArgs,
    ) -> Journals<'c> {
        self.journals_as(
            current_author(cluster).await,
            cluster,
            workload,
            journal_args,
        )
    }

    /// Opens the journals of a StatefulSet for a user whose name is known already.
    pub(super) fn journals_as<'c>(
        &self,
        author: String,
        cluster: &'c Cluster,
        workload: WorkloadRef,
        journal_args: &JournalArgs,
    ) -> Journals<'c> {
        Journals {
            cluster,
            workload,
            others: Vec::new(),
            location: journal_args.location(),
            namespace: self.namespaces.journal_namespace(),
            author,
            now: self.now,
            take_over: journal_args.take_over,
            debugged: None,
        }
    }
}

/// The user and process that run this command: `alice@laptop pid 4242`.
pub(super) async fn current_author(cluster: &Cluster) -> String {
    // API servers before 1.28 do not return the name of the user.
    // <https://kubernetes.io/docs/reference/access-authn-authz/authentication/#self-subject-review>
    let local = || {
        ["USER", "USERNAME"]
            .iter()
            .find_map(|name| std::env::var(name).ok())
            .unwrap_or_default()
    };
    let user = cluster.user().await.unwrap_or_else(|_| local());
    format!("{user}@{} pid {}", hostname(), std::process::id())
}

/// The host name of this machine.
fn hostname() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname")
        .ok()
        .map(|name| name.trim().to_owned());
    name.or_else(|| std::env::var("COMPUTERNAME").ok())
        .unwrap_or_else(|| "this machine".to_owned())
}

/// Warns if some journals could not be read.
pub(super) fn warn_unreadable_journals(ui: &Ui, why: Option<&str>) {
    if let Some(why) = why {
        ui.warn(&format!(
            "only the journals on this machine were read: {why}"
        ));
    }
}

/// Adds the way to end a run whose journal cannot be read, if it is unfinished.
pub(super) fn with_unreadable_hint(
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
pub(super) fn with_recovery_hints(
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

    let with_replaced_member = state.state_with_replaced_member();
    if with_replaced_member == Some(RunState::NeedsUndo) {
        return failure.hint(undo);
    }
    if with_replaced_member == Some(RunState::NeedsAbandon) {
        let abandon = command("undo --abandon", workload, location);
        return failure.hint(text!("end the run, and keep its changes: {}", abandon));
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

/// Adds the hint for a run that can be neither resumed nor simply undone. It leads to no loss as
/// long as a member that runs has the data.
pub(super) fn with_last_resort(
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
            command("undo --volume old", workload, location)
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
pub(super) fn resume_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!("continue with {}", command("resume", workload, location))
}

/// The hint for undoing a run.
pub(super) fn undo_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!("revert with {}", command("undo", workload, location))
}

/// The hint for closing a run that can be neither continued nor undone.
pub(super) fn abandon_hint(workload: &WorkloadRef, location: JournalLocation) -> Text {
    text!(
        "or abandon its remaining steps with {}",
        command("undo --abandon", workload, location)
    )
}

fn command(subcommand: &str, workload: &WorkloadRef, location: JournalLocation) -> CommandLine {
    let local = if location == JournalLocation::Local {
        " --journal local"
    } else {
        ""
    };
    kubectl(
        &format!("stateful {subcommand} {{}} -n {{}}{local}"),
        &[&workload.name, &workload.namespace],
    )
}

/// Converts an error of the journal.
pub(super) fn journal_failure(error: &JournalError) -> Failure {
    match error {
        JournalError::Locked { .. } | JournalError::TakenOver => {
            Failure::new(FailureKind::Locked, error.to_string())
                .hint("wait until it ends, or pass --take-over if its process has died")
        }
        JournalError::Cluster(error @ ClusterError::Forbidden { .. }) => {
            Failure::from(error.clone()).hint(LOCAL_HINT)
        }
        JournalError::Cluster(error) => Failure::from(error.clone()),
        JournalError::Denied { workload, why } if why.is_namespace_terminating() => {
            let cleanup = kubectl(
                "stateful cleanup {} -n {}",
                &[&workload.name, &workload.namespace],
            );
            Failure::refused("the namespace is being deleted, so no run can continue").hint(text!(
                "{} shows what is left, and how to remove it",
                cleanup
            ))
        }
        JournalError::Denied { workload, why } => {
            let fix = if why.is_quota_exceeded() {
                text!("raise the quota")
            } else {
                labels_hint(&workload.namespace, &workload.name)
            };
            Failure::new(FailureKind::Refused, error.to_string())
                .hint(fix)
                .hint(LOCAL_HINT)
        }
        JournalError::Suspended => Failure::new(FailureKind::Refused, error.to_string()),
        JournalError::TooLarge(_) => Failure::new(FailureKind::Refused, error.to_string())
            .hint("keep the journal only on this machine: --journal local"),
        JournalError::Disk { .. } => Failure::new(FailureKind::Unreachable, error.to_string())
            .hint("set XDG_STATE_HOME to another directory"),
    }
}
