//! A failover abandons an unfinished run that cannot bring the primary back, or need not.

use std::time::Duration;

use tokio::time::timeout;

use super::Runner;
use super::journals::close;
use crate::execute::effects::helper;
use crate::failure::{Failure, FailureKind};
use crate::journal::{Journals, StoredRuns};
use crate::model::Snapshot;
use crate::plan::{JournalEvent, Plan, quote_author};
use crate::planner;
use crate::planner::InEffect;

/// The process of the run may write its journal between the read and the lock.
const MAX_ATTEMPTS: u32 = 3;

/// How long the deletion of helper pods may delay a failover.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);

impl<'a> Runner<'a> {
    /// Decides which run a failover abandons. Fails if the user must stop its process first.
    pub(crate) async fn supersede(
        &mut self,
        found: &'a StoredRuns,
        journals: &Journals<'_>,
        snapshot: &'a Snapshot,
    ) -> Result<(), Failure> {
        let yielding = journals.yielding_to_failover(found, Some(snapshot)).await;
        self.supersedes = yielding.map(|run| InEffect::of(run, Some(snapshot)));
        if let Some(run) = yielding
            && let Some(stored) = found.unfinished()
            && journals.is_blocked_by_file_lock(stored)
            && let Some(latest) = run.entries.last()
        {
            let why = format!(
                "run {} ({}) is running on this machine, and with --journal local its lock cannot \
                 be taken over",
                run.plan.id, run.plan.goal
            );
            return Err(Failure::unchanged(FailureKind::Locked, why).hint(format!(
                "stop its process ({}), and run this command again",
                quote_author(&latest.author)
            )));
        }
        Ok(())
    }

    /// Abandons the run that the plan has named, unless it has ended or no longer yields.
    pub(super) async fn abandon_superseded(
        &self,
        journals: &mut Journals<'_>,
    ) -> Result<(), Failure> {
        let Some(InEffect { run: announced, .. }) = self.supersedes else {
            return Ok(());
        };
        let id = &announced.plan.id;

        let mut attempts = 0;
        loop {
            let found = journals.runs().await?;
            let Some(stored) = found.unfinished() else {
                return Ok(());
            };
            let snapshot = self.read_objects(&announced.plan).await;
            let yielding = journals
                .yielding_to_failover(&found, snapshot.as_ref())
                .await;
            let Some(run) = yielding.filter(|run| run.plan.id == *id) else {
                return Err(self.unfinished_run_failure(stored, journals).await);
            };

            let mut of_run = Journals {
                location: stored.location,
                take_over: true,
                ..journals.clone()
            };
            of_run.focus(stored.workload.clone());
            attempts += 1;
            match close(run, JournalEvent::Abandoned, &of_run).await {
                Ok(()) => break,
                Err(failure) if failure.kind == FailureKind::Locked && attempts < MAX_ATTEMPTS => {}
                Err(failure) => return Err(failure),
            }
        }

        self.context.ui.status(&format!("run {id} is abandoned"));
        self.warn_of_lost_settings(announced);
        // A process on this machine keeps its file lock until it notices the loss of its Lease.
        journals.take_over = true;
        if planner::has_copy_pods(&announced.plan) {
            self.delete_copy_pods(&announced.plan).await;
        }
        Ok(())
    }

    /// The reader of a copy keeps a disk attached to its node, and an exchange may need that disk
    /// on another one. Most failovers do not, so an error is only reported.
    async fn delete_copy_pods(&self, plan: &Plan) {
        let run = plan.original_run();
        let deletion = helper::force_delete_all(self.cluster, &plan.workload, run);
        let why = match timeout(DELETION_TIMEOUT, Box::pin(deletion)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no response in time".to_owned(),
        };
        self.context.ui.warn(&format!(
            "the helper pods of run {run} are not all deleted, and may keep a volume attached to \
             their node: {why}"
        ));
    }
}
