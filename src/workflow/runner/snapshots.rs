//! `--snapshot`: the first step of a plan, or the first run of a sequence.

use jiff::SignedDuration;

use super::{Runner, run_id};
use crate::execute::effects::volume_snapshots;
use crate::failure::Failure;
use crate::plan::{Plan, RunId};
use crate::planner;
use crate::planner::adopt::restoring_member;

impl Runner<'_> {
    /// Puts the snapshots in front of a plan, if the user has asked for them.
    pub(super) async fn with_snapshots(&self, plan: Plan) -> Result<Plan, Failure> {
        Ok(match self.snapshots(&plan, plan.id.clone()).await? {
            Some(snapshots) => planner::snapshot::put_in_front(snapshots, plan),
            None => plan,
        })
    }

    /// Plans the snapshots as a run before the `first` one of a sequence, if the user has asked for
    /// them.
    pub(crate) async fn plan_snapshots(&self, first: &Plan) -> Result<Option<Plan>, Failure> {
        // Runs of the same second are sorted by their IDs.
        self.snapshots(
            first,
            run_id(first.made_at - SignedDuration::from_millis(1)),
        )
        .await
    }

    async fn snapshots(&self, plan: &Plan, id: RunId) -> Result<Option<Plan>, Failure> {
        if !self.settings.snapshot {
            return Ok(None);
        }
        let refuse = |why: String| {
            Failure::refused(why).hint("take a backup in another way, and omit --snapshot")
        };
        if plan.claims.is_empty() {
            return Err(refuse("no member has a PVC".to_owned()));
        }
        let classes = volume_snapshots::classes(self.cluster, &plan.claims).await?;
        let restoring = self.with_situation(plan, restoring_member).await;
        let snapshots = planner::snapshot::plan(plan, id, classes, restoring.ok().flatten());
        snapshots.map(Some).map_err(refuse)
    }
}
