//! Finds out why a stopped member gets no pod, or its pod no node. The cause has appeared after
//! the preflight.

use std::time::Duration;

use super::effects::statefulset::member_pod;
use super::preflight::{Preflight, Remaining, is_oversized};
use crate::cluster::{Cluster, ClusterError};
use crate::model::{PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Effect, Phase, Plan, Step, Timeout, Undo};

/// A member usually has its next pod on a node within this time.
pub(super) const USUAL_START: Duration = Duration::from_secs(5);

/// The start of one member.
pub(super) struct LateStart<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) plan: &'a Plan,
    pub(super) member: &'a PodName,
    pub(super) now: fn() -> jiff::Timestamp,
}

impl LateStart<'_> {
    /// The cause with its fix, if one is found.
    pub(super) async fn cause(&self) -> Result<Option<Text>, ClusterError> {
        let member = self.member;
        let Some(pod) = member_pod(self.cluster, self.plan, member.as_str()).await? else {
            return self.why_not_created().await;
        };
        if pod.node().is_some() || !is_oversized(self.cluster, self.plan, &pod).await? {
            return Ok(None);
        }
        let delete = kubectl(
            "delete pod {} -n {}",
            &[member, &self.plan.workload.namespace],
        );
        Ok(Some(text!(
            "pod/{member} requests more than a new pod would; run {}",
            delete
        )))
    }

    /// Repeats the preflight for the next pod of the member alone.
    pub(super) async fn why_not_created(&self) -> Result<Option<Text>, ClusterError> {
        let release = Effect::Release {
            member: self.member.clone(),
            awaits_node: true,
        };
        let undo = Undo::not_needed("it is only checked");
        let step = Step::idempotent(release, undo, Timeout::seconds(1));
        let start = self.plan.clone().with_phases([Phase::of([step])]);
        let preflight = Preflight {
            cluster: self.cluster,
            runs: &[Remaining::starting_at(&start, 0)],
            journals: None,
            now: self.now,
        };
        let found = Box::pin(preflight.obstacles()).await?;

        for obstacle in self.plan.overrides().remaining(found) {
            // A lack of room does not prevent the creation of a pod.
            if obstacle.is_unknown() || obstacle.rule == Rule::Room {
                continue;
            }
            return Ok(Some(match &obstacle.fix {
                Some(fix) if obstacle.rule == Rule::Quota => {
                    text!("{}; {}", obstacle.full_reason(), fix)
                }
                Some(_) | None => obstacle.full_reason(),
            }));
        }
        Ok(None)
    }
}
