//! The wait of a failover for replicas that their liveness probe keeps restarting.

use std::time::Duration;

use tokio::time::Instant;

use super::promotion::Promotion;
use crate::failure::Failure;
use crate::model::{PodName, Snapshot};
use crate::phrase::{agree, duration, list};
use crate::planner::restarting_replicas;

/// The kubelet starts a container again within five minutes, and the server needs a moment then.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>
const MAX_WAIT: Duration = Duration::from_mins(6);

/// A replica may respond for only a few seconds.
const INTERVAL: Duration = Duration::from_millis(500);

impl Promotion<'_> {
    /// Reads the database again until those replicas respond, or have had their time. The plan of
    /// the result refuses one that is still silent.
    pub(super) async fn await_replicas(&self, mut snapshot: Snapshot) -> Result<Snapshot, Failure> {
        let mut awaited = self.restarting(&snapshot)?;
        if awaited.is_empty() {
            return Ok(snapshot);
        }

        let ui = &self.runner.context.ui;
        let limit = self
            .runner
            .settings
            .timeout
            .unwrap_or(MAX_WAIT)
            .min(MAX_WAIT);
        ui.status(&format!(
            "{} {} by a liveness probe; waiting up to {} for an answer",
            list(&awaited),
            agree(awaited.len(), "is being restarted"),
            duration(limit.as_secs())
        ));
        let started = Instant::now();
        while !awaited.is_empty() && started.elapsed() < limit {
            tokio::time::sleep(INTERVAL).await;
            snapshot = Box::pin(self.read_once()).await?;
            awaited = self.restarting(&snapshot)?;
        }
        Ok(snapshot)
    }

    fn restarting(&self, snapshot: &Snapshot) -> Result<Vec<PodName>, Failure> {
        Ok(restarting_replicas(
            &self.situation(snapshot)?,
            self.request,
        ))
    }
}
