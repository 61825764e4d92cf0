//! The runs that an earlier drain of the node has left unfinished.

use super::NodeDrain;
use crate::cluster::ClusterError;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalError, list_runs};
use crate::phrase::text;
use crate::plan::WorkloadRef;
use crate::workflow::context::print_failure;

impl NodeDrain<'_> {
    /// Finishes this machine's runs of an earlier drain of the node. Their members may have left it
    /// already. A run that fails holds up no other database; the result is the failure with which
    /// the drain then ends.
    pub(super) async fn resume_unfinished(&self) -> Result<Option<Failure>, Failure> {
        let runner = self.runner;
        let snapshot = self.read_objects(false).await?;
        let namespace = runner.context.namespaces.of_journals.clone();
        let location = runner.settings.journal;
        let mut found = Vec::new();
        for sets in snapshot
            .workloads
            .chunk_by(|left, right| left.meta.namespace == right.meta.namespace)
        {
            let references: Vec<WorkloadRef> = sets.iter().map(WorkloadRef::of).collect();
            match list_runs(runner.cluster, &references, namespace.as_ref(), location).await {
                Ok(runs) => found.extend(sets.iter().zip(runs)),
                // This user cannot have started a run there.
                Err(JournalError::Cluster(ClusterError::Forbidden { .. })) => {}
                // If a member of that namespace is on the node, the outline shows that it stays.
                Err(error) => runner.context.ui.warn(&text!(
                    "the runs in {} are unknown: {}",
                    sets[0].meta.namespace,
                    Failure::from(error).message
                )),
            }
        }

        let mut failed = None;
        for (set, runs) in found {
            let Some(stored) = runs.unfinished() else {
                continue;
            };
            let Ok(run) = &stored.run else {
                continue;
            };
            let drains_this_node = run
                .plan
                .drain()
                .is_some_and(|drain| drain.node == self.stored.node);
            if !drains_this_node {
                continue;
            }

            // A run that is not resumed here appears in the outline, as the reason why its members
            // stay.
            let name = format!(
                "run {} of {} in {}",
                stored.id,
                set.display(),
                set.meta.namespace
            );
            if run.is_foreign() {
                runner.context.ui.warn(&format!(
                    "{name} was not recorded on this machine, and is not resumed"
                ));
                continue;
            }
            if !runner.settings.applies_changes() {
                continue;
            }

            let mut journals = runner.journals(WorkloadRef::of(set)).await;
            journals.switch_to(&run.plan);
            journals.location = stored.location;
            match Box::pin(runner.resume(
                run,
                runner.settings.choices(None, None),
                &journals,
                self.interrupt,
            ))
            .await
            {
                Ok(()) => {}
                Err(failure)
                    if self.interrupt.is_requested()
                        || failure.kind == FailureKind::Interrupted =>
                {
                    return Err(failure);
                }
                Err(failure) => {
                    print_failure(&runner.context.ui, &failure);
                    let message = text!("{name} was not completed: {}", failure.message);
                    failed = Some(Failure { message, ..failure });
                }
            }
        }
        Ok(failed)
    }
}
