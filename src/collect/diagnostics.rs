//! The events, logs and objects that explain why a pod does not run. They are read only if there is such a pod.

use futures_util::stream::{self, StreamExt};

use super::migration::{read_attachments, read_unreachable_nodes};
use super::{Collected, Keep, read};
use crate::analyze::{crashed_containers, has_troubled_pod};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Autoscaler, ContainerLog, Gap, Phase, Resource};
use crate::wire;

/// The logs of so many containers of a StatefulSet are read: members usually crash for the same reason.
const MAX_LOGS: usize = 3;

/// How many logs are requested at the same time.
const MAX_CONCURRENT_LOGS: usize = 16;

/// What is read about pods that do not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnostics {
    /// VolumeAttachments, and the events of autoscalers.
    Objects,
    /// Also the output of containers: their logs, and the events of pods, which quote probes.
    WithOutput,
}

/// Adds the diagnostics of the selected StatefulSets.
///
/// # Errors
/// If the API server fails. Objects that are forbidden, and logs that cannot be read for any reason, become gaps.
pub async fn read_diagnostics(
    cluster: &Cluster,
    scope: &Scope,
    diagnostics: Diagnostics,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let snapshot = &collected.snapshot;
    let scales_a_set = |one: &Autoscaler| snapshot.workloads.iter().any(|set| set.meta.name == one.target_name);
    if snapshot.autoscalers.iter().any(scales_a_set) {
        let fields = Some("involvedObject.kind=HorizontalPodAutoscaler,reason=SuccessfulRescale");
        let events = read::<wire::Event>(cluster, scope, Filter { labels: None, fields }, keep).await;
        collected.merge_or_record_gap(Resource::Events, events)?;
    }
    if !has_troubled_pod(&collected.snapshot) {
        return Ok(());
    }
    // An empty list is not "none": the gaps of skipped lists are removed only for those that are read now.
    let unskip = |collected: &mut Collected, resources: &[Resource]| {
        collected.snapshot.gaps.retain(|gap| gap.attempted || !resources.contains(&gap.resource));
    };
    unskip(collected, &[Resource::Attachments, Resource::CsiNodes]);
    read_attachments(cluster, keep, collected).await?;
    if keep == Keep::Nothing {
        unskip(collected, &[Resource::Heartbeats, Resource::StrandedPods]);
        read_unreachable_nodes(cluster, keep, collected).await?;
    }
    if diagnostics == Diagnostics::WithOutput {
        let warnings = Filter { labels: None, fields: Some("involvedObject.kind=Pod,type=Warning") };
        let events = read::<wire::Event>(cluster, scope, warnings, keep).await;
        unskip(collected, &[Resource::Events]);
        collected.merge_or_record_gap(Resource::Events, events)?;
        read_logs(cluster, collected).await;
    }
    collected.snapshot.sort();
    Ok(())
}

async fn read_logs(cluster: &Cluster, collected: &mut Collected) {
    let crashed = stream::iter(crashed_containers(&collected.snapshot, MAX_LOGS));
    let logs = crashed.map(async |(pod, container)| {
        let is_previous = !matches!(container.now, Phase::Ended(_));
        let text = cluster.log_tail(pod, &container.name, is_previous).await?;
        Ok::<_, ClusterError>(ContainerLog { pod_uid: pod.meta.uid.clone(), container: container.name.clone(), text })
    });
    for log in logs.buffered(MAX_CONCURRENT_LOGS).collect::<Vec<_>>().await {
        match log {
            Ok(log) => collected.snapshot.logs.push(log),
            Err(error) => {
                collected.snapshot.record_gap(Gap {
                    resource: Resource::Logs,
                    why: error.to_string(),
                    attempted: true,
                });
            }
        }
    }
}
