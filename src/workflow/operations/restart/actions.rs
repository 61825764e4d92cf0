//! The plan of one action of a rolling restart. Some need more than a snapshot.

use super::super::member::Member;
use super::super::promotion::Promotion;
use super::rolling::Rolling;
use crate::execute::effects::recreate;
use crate::failure::Failure;
use crate::journal::JournalLocation;
use crate::model::Snapshot;
use crate::plan::{Plan, RestartKind, Sequence, SetChange, StorageChange, WorkloadRef};
use crate::planner::sequences::rolling::copy_as_action;
use crate::planner::{self, Action, Migrate, Refusal};
use crate::workflow::runner::Runner;

impl Rolling<'_> {
    /// Plans an action; `None` if its candidate is not known yet. A member that `is_demoted_first`
    /// is still the primary, and its plan only a preview.
    pub(super) async fn plan(
        &self,
        snapshot: &Snapshot,
        action: &Action,
        is_demoted_first: bool,
    ) -> Result<Option<Plan>, Failure> {
        let Self { runner, reader, .. } = *self;
        let rolling = &self.restart.rolling;
        let plan = if let Action::Switchover { from, to: Some(to) } = action {
            let request = &self.restart.switchover(from);
            Some(
                Promotion {
                    runner,
                    reader,
                    request,
                }
                .plan(snapshot.clone(), to)
                .await?,
            )
        } else if let (Action::Recreate, Some(storage)) = (action, &rolling.storage) {
            Some(self.plan_recreation(snapshot, storage).await?)
        } else if let (Action::Restart { pod, .. } | Action::Copy(pod), Some(storage)) =
            (action, &rolling.storage)
            && rolling.kind == RestartKind::Migration
        {
            let request = &Migrate {
                overrides: self.restart.overrides.clone(),
                volume: Some(storage.volume.clone()),
                may_stay: true,
                copy: storage.copy.clone(),
                is_demoted_first,
                ..Migrate::default()
            };
            let member = Member {
                runner,
                reader,
                pod,
            };
            Some(copy_as_action(
                Box::pin(member.plan(snapshot, request)).await?,
            ))
        } else {
            let (id, now) = runner.stamp();
            planner::plan_action(&reader.situation(snapshot)?, &self.restart, action, id, now)
        };
        let part_of = Some(Sequence::Rolling(rolling.remainder()));
        plan.map(|plan| runner.complete(plan.in_sequence(part_of)))
            .transpose()
    }

    async fn plan_recreation(
        &self,
        snapshot: &Snapshot,
        storage: &StorageChange,
    ) -> Result<Plan, Failure> {
        let Runner {
            cluster, settings, ..
        } = self.runner;
        let workload = self.workload(snapshot)?;
        if settings.journal == JournalLocation::Local {
            let message =
                "only this machine could create the StatefulSet again after an interruption";
            return Err(Failure::refused(message).hint("omit --journal local, or pass --only-pvcs"));
        }

        let set = &WorkloadRef::of(workload);
        let change = SetChange::Volume(storage.volume.clone());
        let recreation = recreate::read(cluster, set, change).await?;
        let competitors =
            recreate::competing_controllers(cluster, set, &workload.template.labels).await?;
        let situation = self.reader.situation(snapshot)?;
        let (id, now) = self.runner.stamp();
        planner::plan_recreation(
            &situation,
            &self.restart,
            &recreation,
            &competitors,
            id,
            now,
        )
        .map_err(|objection| {
            self.runner.refusal_failure(&Refusal::new(
                format!(
                    "statefulset/{}, {}",
                    storage.set,
                    self.restart.rolling.kind.noun()
                ),
                vec![objection],
            ))
        })
    }
}
