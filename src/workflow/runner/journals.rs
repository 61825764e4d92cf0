//! Opens the journals of a database, and keeps a change from starting beside an unfinished run.

use super::Runner;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals, StoredRun, StoredRuns};
use crate::phrase::text;
use crate::plan::{JournalEvent, Run, RunId, WorkloadRef};
use crate::planner;
use crate::workflow::hints::{with_recovery_hints, with_unreadable_hint};
use crate::workflow::runs::{find_journals, open_journals};
use crate::workflow::settings::Settings;
use crate::workflow::target::Target;

impl<'a> Runner<'a> {
    /// Opens the journals of a StatefulSet.
    pub(crate) async fn journals(&self, workload: WorkloadRef) -> Journals<'a> {
        let Settings {
            journal, take_over, ..
        } = *self.settings;
        Journals {
            take_over,
            ..open_journals(workload, journal, self.context, self.cluster).await
        }
    }

    /// Opens the journals of a named database, or else of the one with an unfinished run.
    pub(crate) async fn find_journals(&self, names: &[String]) -> Result<Journals<'a>, Failure> {
        let Settings {
            journal, take_over, ..
        } = *self.settings;
        let found = Box::pin(find_journals(names, journal, self.context, self.cluster)).await?;
        Ok(Journals { take_over, ..found })
    }

    /// Refuses to start while an earlier run is unfinished. Returns the runs that it has read.
    pub(crate) async fn ensure_no_unfinished_run(
        &self,
        journals: &Journals<'_>,
        except: Option<&RunId>,
    ) -> Result<StoredRuns, Failure> {
        let except = except.or(self.supersedes.map(|other| &other.run.plan.id));
        let found = journals.runs().await?;
        let Some(open) = journals
            .blocking(&found)
            .filter(|stored| except.is_none_or(|id| id.0 != stored.id))
        else {
            return Ok(found);
        };
        Err(Box::pin(self.unfinished_run_failure(open, journals)).await)
    }

    /// Refuses to continue, undo or abandon a run while another one is unfinished, or if its lock
    /// would make the answer to the question useless.
    pub(super) async fn ensure_can_take(
        &self,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let found = self
            .ensure_no_unfinished_run(journals, Some(&run.plan.id))
            .await?;
        if self.settings.needs_confirmation()
            && !journals.take_over
            && let Some(open) = journals.blocking(&found)
            && let Some(conflict) = journals.lock_conflict(open).await
        {
            return Err(Failure::from(conflict));
        }
        Ok(())
    }

    /// The failure of a command that meets an unfinished run.
    pub(super) async fn unfinished_run_failure(
        &self,
        open: &StoredRun,
        journals: &Journals<'_>,
    ) -> Failure {
        if let Some(conflict) = journals.lock_conflict(open).await {
            return self
                .with_outage_of(Failure::from(conflict), open, journals)
                .await;
        }

        let workload = &open.workload;
        let local = if open.location == JournalLocation::Local {
            " (journal on this machine only)"
        } else {
            ""
        };
        let foreign = if open.run.as_ref().is_ok_and(Run::is_foreign) {
            ", and was not recorded on this machine"
        } else {
            ""
        };
        let message = format!(
            "run {} of {}{local} is unfinished{foreign}",
            open.id,
            workload.name.with_kind()
        );
        let run = match &open.run {
            Ok(run) => run,
            Err(error) => {
                let failure = Failure::new(FailureKind::Locked, format!("{message}: {error}"));
                return with_unreadable_hint(failure, open, journals);
            }
        };
        let snapshot = self.read_objects(&run.plan).await;
        let failure = with_recovery_hints(
            Failure::new(FailureKind::Locked, message),
            planner::InEffect::of(run, snapshot.as_ref()),
            workload,
            open.location,
        );
        self.with_outage_of(failure, open, journals).await
    }

    /// Keeps the history of a StatefulSet that was recreated. A failure is only a warning, because
    /// the change itself is complete.
    pub(super) async fn pass_on_journals(&self, journals: &Journals<'_>) {
        let passed_on = async {
            let found = Target::of(&journals.workload, self.context, self.cluster).await?;
            Ok::<_, Failure>(journals.pass_on(&WorkloadRef::of(found.set()?)).await?)
        };
        if let Err(failure) = passed_on.await {
            self.context.ui.warn(&text!(
                "`history` may not list the earlier runs: {}",
                failure.message
            ));
        }
    }
}

/// Ends a run without executing anything. It takes the lock, which stops any other process that is
/// still executing the run.
pub(super) async fn close(
    run: &Run,
    event: JournalEvent,
    journals: &Journals<'_>,
) -> Result<(), Failure> {
    journals.reopen(run, event).await?.close().await;
    Ok(())
}
