//! The write-ahead log of runs.
//!
//! A run is stored in a `ConfigMap` next to its StatefulSet or in a namespace for journals, so that
//! anyone can resume it from any machine, and in a local file, which is written first. A Lease per
//! StatefulSet is the lock. With `--journal local` there is only the file. Before a new run starts,
//! both places are searched for unfinished runs.

mod cover;
mod disk;
mod journals;
mod lease;
mod pause;
mod process;
mod retry;
mod run_journal;
mod storage;
mod stored;
#[cfg(test)]
mod tests;
mod unfinished;

pub use journals::{JournalLocation, Journals};
pub use pause::write_pause;
pub use run_journal::RunJournal;
pub use stored::{Listing, StoredRun, StoredRuns, list_runs, unfinished_recreations};
pub use unfinished::read_unfinished;

use crate::cluster::ClusterError;
use crate::model::{MANAGED_BY, MANAGER};
use crate::plan::{JournalEvent, Run, Unreadable, WorkloadRef};
use crate::planner;

/// The label with the uid of the StatefulSet.
const STATEFULSET_UID_LABEL: &str = "kubectl-stateful.io/set-uid";

/// The label of the journals of a StatefulSet that was recreated, with the uid of the new one.
const SUCCESSOR_UID_LABEL: &str = "kubectl-stateful.io/successor-uid";

/// Records the events of a run before it continues.
#[expect(
    async_fn_in_trait,
    reason = "everything runs on one thread, so that no future has to be Send"
)]
pub trait Journal {
    /// Appends events: all of them or none.
    ///
    /// # Errors
    /// If they may not have been written, or if another process writes this journal. Then the run
    /// must stop.
    async fn append(&mut self, events: Vec<JournalEvent>) -> Result<(), JournalError>;

    /// Renews the lock.
    ///
    /// # Errors
    /// If another process has taken over.
    async fn renew_lock(&mut self) -> Result<(), JournalError>;

    /// Proves with a conditional write that this process still holds the lock. [`Self::append`]
    /// does the same when a step begins.
    ///
    /// # Errors
    /// If another process has taken over, or if the lock holder cannot be determined.
    async fn confirm_lock(&mut self) -> Result<(), JournalError>;
}

/// Why a journal cannot be written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// Another process has locked the StatefulSet.
    #[error("locked by {holder} since {since}")]
    Locked {
        /// The process.
        holder: String,
        /// The time at which it was locked, as in the Lease.
        since: String,
    },
    /// Another process has continued or undone this run.
    #[error("another process has taken over this run")]
    TakenOver,
    /// The checks before the lock are outdated.
    #[error("this process was suspended while it waited for the lock: run the command again")]
    Suspended,
    /// The API server refused the request, or did not respond.
    #[error("cannot write the journal: {0}")]
    Cluster(ClusterError),
    /// An admission policy or a quota does not admit the journal or the lock of a StatefulSet.
    #[error("cannot write the journal: {why}")]
    Denied {
        workload: Box<WorkloadRef>,
        why: ClusterError,
    },
    /// The plan does not fit into a `ConfigMap`.
    #[error("nothing was changed: the plan has {0} KiB, too much for a ConfigMap")]
    TooLarge(usize),
    /// The local file cannot be written.
    #[error("cannot write the journal to {path}: {why}")]
    Disk {
        /// The file.
        path: String,
        why: String,
    },
}

impl JournalError {
    /// Distinguishes a denial from a fault of the API server. A webhook denies with 400 by default,
    /// and a `ValidatingAdmissionPolicy` with 422.
    fn or_denied(self, workload: &WorkloadRef) -> Self {
        if let Self::Cluster(
            why @ ClusterError::Server {
                code: 400 | 403 | 422,
                ..
            },
        ) = &self
        {
            return Self::Denied {
                workload: Box::new(workload.clone()),
                why: why.clone(),
            };
        }
        self
    }
}

/// Reads a stored run, and checks that it is the run `id` of this StatefulSet. Nothing else makes a
/// [`Run`] from stored text.
fn read_run(
    workload: &WorkloadRef,
    id: &str,
    plan: &str,
    entries: &str,
) -> Result<Run, Unreadable> {
    let run = Run::read(plan, entries)?;
    if run.plan.workload != *workload || run.plan.id.0 != id {
        let WorkloadRef {
            namespace,
            name,
            uid,
        } = &run.plan.workload;
        return Err(Unreadable::Invalid(format!(
            "it has run {} of statefulset/{name} in {namespace} (uid {uid})",
            run.plan.id
        )));
    }
    // The extension of a local file tells which kind of journal it is.
    if id.contains('.') {
        return Err(Unreadable::Invalid("its run ID has a dot".to_owned()));
    }
    planner::validate(&run.plan).map_err(Unreadable::Invalid)?;
    Ok(run)
}

/// A plan or an entry as it is stored: on one line.
fn to_json_line(value: &impl serde::Serialize) -> String {
    let mut line = serde_json::to_string(value).expect("plans and entries are plain data");
    line.push('\n');
    line
}
