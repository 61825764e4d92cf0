//! The actions of a rolling restart that change volumes and their template. Their plans need more
//! than a snapshot.

use super::{Change, Rolling, run_id};
use crate::commands::journal_args::journal_failure;
use crate::commands::migrate::Member;
use crate::commands::plan_input::find_workload;
use crate::execute::effects::recreate;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals};
use crate::model::{Objection, PodName, Snapshot};
use crate::phrase::{kubectl, text};
use crate::plan::{Plan, SetChange, StorageChange, Summary, WorkloadRef};
use crate::planner::{self, Migrate, Refusal};

impl Rolling<'_> {
    fn refuse(&self, storage: &StorageChange, objection: Objection) -> Failure {
        let operation = format!(
            "statefulset/{}, {}",
            storage.set,
            self.restart.rolling.kind.noun()
        );
        self.change.refusal_failure(&Refusal {
            operation,
            objections: vec![objection],
        })
    }

    pub(super) async fn plan_recreation(
        &self,
        snapshot: &Snapshot,
        storage: &StorageChange,
    ) -> Result<Plan, Failure> {
        let Change {
            cluster,
            context,
            args,
            ..
        } = self.change;
        let workload = self.workload(snapshot)?;
        if args.journal_args.location() == JournalLocation::Local {
            let message =
                "only this machine could create the StatefulSet again after an interruption";
            return Err(Failure::refused(message).hint("omit --journal local, or pass --only-pvcs"));
        }

        let set = &WorkloadRef::of(workload);
        let change = SetChange::Volume(storage.volume.clone());
        let recreation = recreate::read(cluster, set, change).await?;
        let competitors =
            recreate::competing_controllers(cluster, set, &workload.template.labels).await?;
        let situation = self.input.situation(snapshot, self.criteria)?;
        let now = (context.now)();
        planner::plan_recreation(
            &situation,
            &self.restart,
            &recreation,
            &competitors,
            run_id(now),
            now,
        )
        .map_err(|objection| self.refuse(storage, objection))
    }

    /// Plans the copy of a member. `is_demoted_first` gives a preview for a member that is still
    /// the primary.
    pub(super) async fn plan_copy(
        &self,
        snapshot: &Snapshot,
        storage: &StorageChange,
        pod: &PodName,
        is_demoted_first: bool,
    ) -> Result<Plan, Failure> {
        let overrides = self.restart.overrides.clone();
        let volume = Some(storage.volume.clone());
        let copy = storage.copy.clone();
        let request = &Migrate {
            overrides,
            volume,
            may_stay: true,
            copy,
            ..Migrate::default()
        };
        let member = Member {
            change: self.change,
            input: self.input,
            criteria: self.criteria,
            pod,
            request,
        };
        let plan = if is_demoted_first {
            member.preview(snapshot).await?
        } else {
            member.plan(snapshot).await?
        };
        // The outline shows the summary and the notes once for all members.
        Ok(Plan {
            summary: Summary::default(),
            notes: Vec::new(),
            ..plan
        })
    }

    /// Fails if the new StatefulSet has another pod template than the old one.
    pub(super) fn require_same_revision(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        let set = self.workload(snapshot)?;
        if !set.is_rollout_frozen()
            || self.restart.rolling.revisions.get(&set.name()) == Some(&set.status.update_revision)
        {
            return Ok(());
        }
        let message = format!(
            "the volumes are changed, but a webhook or another user changed the pod template of \
             {}: it keeps OnDelete, so no pod has restarted",
            set.display()
        );
        let rollout = kubectl(
            "stateful rollout {} -n {}",
            &[&set.meta.name, &set.meta.namespace],
        );
        Err(Failure::new(FailureKind::Stopped, message)
            .hint(text!("{} shows the difference, and applies it", rollout)))
    }
}

impl Change<'_> {
    /// Keeps the history of a StatefulSet that was recreated. A failure is only a warning, because
    /// the change itself is complete.
    pub(super) async fn pass_on_journals(&self, journals: &Journals<'_>) {
        let passed_on = async {
            let successor =
                find_workload(&journals.workload.name, self.context, self.cluster).await?;
            journals
                .pass_on(&WorkloadRef::of(&successor))
                .await
                .map_err(|error| journal_failure(&error))
        };
        if let Err(failure) = passed_on.await {
            self.context.ui.warn(&text!(
                "`history` may not list the earlier runs: {}",
                failure.message
            ));
        }
    }
}
