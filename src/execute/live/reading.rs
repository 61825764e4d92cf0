//! Reads what the checks of a run need.

use super::{LiveCluster, PROBE_TIMEOUT};
use crate::cluster::{ClusterError, Scope};
use crate::collect::{self, Keep, Probing, ReadRequest};
use crate::engine_api::Places;
use crate::model::Snapshot;
use crate::plan::{RequiredReads, Timeout};
use crate::planner;

impl LiveCluster<'_> {
    pub(super) fn read_request(&self, reads: RequiredReads) -> ReadRequest {
        // A complete read finds the other StatefulSets itself, and fails if a named one was
        // deleted.
        let names = if reads.everything {
            vec![self.plan.workload.name.clone()]
        } else {
            self.plan
                .statefulsets()
                .map(|set| set.name.clone())
                .collect()
        };
        ReadRequest {
            scope: Scope::One(self.plan.workload.namespace.clone()),
            names,
            labels: None,
            node: None,
            probe: Probing::Repeatedly(
                self.plan
                    .probe_timeout
                    .map_or(PROBE_TIMEOUT, Timeout::duration),
            ),
            configuration: reads.configuration.then_some(Places::Exact),
            preconditions: false,
            rejected_logins: None,
            usage: reads.usage,
            attachments: reads.attachments,
            container: self.plan.container.clone(),
            engine: Some(self.plan.engine.clone()),
            hooks: true,
        }
    }

    pub(super) async fn read(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        let request = self.read_request(reads);
        let mut snapshot = Box::pin(self.read_without_files(&request, reads)).await?;
        if reads.files {
            Box::pin(self.compare_files(&request, &mut snapshot)).await;
        }
        Ok(snapshot)
    }

    async fn read_without_files(
        &self,
        request: &ReadRequest,
        reads: RequiredReads,
    ) -> Result<Snapshot, ClusterError> {
        if !reads.everything {
            let earlier = self.earlier.borrow().clone();
            let now = (self.now)();
            let reading = collect::read_part(self.cluster, request, reads, earlier.as_ref(), now);
            let snapshot = Box::pin(reading).await?;
            if earlier.is_some() && (reads.pods || reads.members) {
                self.earlier.replace(Some(snapshot.clone()));
            }
            return Ok(snapshot);
        }

        let mut collected =
            collect::read_cluster(self.cluster, request, Keep::Nothing, (self.now)(), &|_| ())
                .await?;
        collect::probe_members(self.cluster, request, &mut collected, &|_| ()).await;
        collect::require_examinable(&collected.snapshot)?;
        if reads.data_loss
            && let Some((pod, probe)) = planner::data_loss_probe(self.plan, &collected.snapshot)
        {
            collect::measure_data_loss(self.cluster, &mut collected.snapshot, pod, &probe).await;
        }
        Ok(collected.snapshot)
    }
}
