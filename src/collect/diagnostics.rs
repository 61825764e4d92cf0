//! The events, logs and objects that explain a problem, if there is one, and the recent logs of
//! the servers that work.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};

use super::cures::{read_largest_files, read_last_changes};
use super::migration::{read_attachments, read_unreachable_nodes};
use super::{Collected, Keep, read};
use crate::analyze::{Criteria, LogSources, Witness, WorkingServer, log_sources};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Answer, Autoscaler, ContainerLog, Resource};
use crate::wire;

/// The logs of so many members of a database are read: they usually fail for the same reason.
const MAX_LOGS_EACH: usize = 5;

/// The same for all databases together.
const MAX_LOGS: usize = 100;

const FILE_TIMEOUT: Duration = Duration::from_secs(3);

/// How many logs are requested at the same time.
const MAX_CONCURRENT_LOGS: usize = 16;

/// What is read about members with a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnostics {
    /// VolumeAttachments, NetworkPolicies, and the events of autoscalers.
    Objects,
    /// Also the output of containers: their logs, and the events of pods, which quote probes.
    WithOutput,
    /// Also the recent logs of the databases without a problem.
    WithAllLogs,
}

/// Adds the diagnostics of the selected StatefulSets.
///
/// # Errors
/// If the API server fails. Objects that are forbidden, and logs that cannot be read for any
/// reason, become gaps.
pub async fn read_diagnostics(
    cluster: &Cluster,
    scope: &Scope,
    criteria: &Criteria,
    diagnostics: Diagnostics,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let snapshot = &collected.snapshot;
    let scales_a_set = |one: &Autoscaler| {
        snapshot
            .workloads
            .iter()
            .any(|set| set.meta.name == one.target_name)
    };
    if snapshot.autoscalers.iter().any(scales_a_set) {
        let fields = Some("involvedObject.kind=HorizontalPodAutoscaler,reason=SuccessfulRescale");
        let events = read::<wire::Event>(
            cluster,
            scope,
            Filter {
                labels: None,
                fields,
            },
            keep,
        )
        .await;
        collected.merge_or_record_gap(Resource::Events, events)?;
    }
    let LogSources { witnesses, working } = log_sources(&collected.snapshot, criteria);
    if diagnostics == Diagnostics::WithAllLogs {
        let logs = first_ones(&working).map(|server| read_recent_log(cluster, server));
        read_logs(logs.collect(), collected).await;
    }
    if witnesses.is_empty() {
        return Ok(());
    }
    // An empty list is not "none": the gaps of skipped lists are removed only for those that are
    // read now.
    let unskip = |collected: &mut Collected, resources: &[Resource]| {
        collected
            .snapshot
            .gaps
            .retain(|gap| gap.attempted || !resources.contains(&gap.resource));
    };
    unskip(collected, &[Resource::Attachments, Resource::CsiNodes]);
    read_attachments(cluster, keep, collected).await?;
    if keep == Keep::Nothing {
        unskip(collected, &[Resource::Heartbeats, Resource::StrandedPods]);
        read_unreachable_nodes(cluster, keep, collected).await?;
    }
    let policies = read::<wire::NetworkPolicy>(cluster, scope, Filter::default(), keep).await;
    collected.merge_or_record_gap(Resource::NetworkPolicies, policies)?;
    if diagnostics != Diagnostics::Objects {
        let warnings = Filter {
            labels: None,
            fields: Some("involvedObject.kind=Pod,type=Warning"),
        };
        let events = read::<wire::Event>(cluster, scope, warnings, keep).await;
        unskip(collected, &[Resource::Events]);
        collected.merge_or_record_gap(Resource::Events, events)?;
        let logs = first_ones(&witnesses).map(|witness| read_log(cluster, witness));
        read_logs(logs.collect(), collected).await;
        Box::pin(read_last_changes(cluster, &mut collected.snapshot)).await;
        Box::pin(read_largest_files(cluster, &mut collected.snapshot)).await;
    }
    collected.snapshot.sort();
    Ok(())
}

/// The output of a container, followed by the log file of its server.
async fn read_log(
    cluster: &Cluster,
    Witness {
        pod,
        container,
        is_previous,
        file,
    }: &Witness,
) -> Result<ContainerLog, ClusterError> {
    let mut text = cluster.log_tail(pod, container, *is_previous).await?;
    // If a command fails in this container, its probe has reported that.
    if let Some(file) = file
        && let Ok(Answer::Ended {
            exit_code: 0,
            stdout,
            ..
        }) = cluster
            .probe(&pod.meta.namespace, &pod.name(), file, FILE_TIMEOUT)
            .await
    {
        text.extend(["\n", &stdout]);
    }
    Ok(ContainerLog {
        pod_uid: pod.meta.uid.clone(),
        container: container.clone(),
        text: text.into(),
        since: None,
    })
}

async fn read_recent_log(
    cluster: &Cluster,
    WorkingServer {
        pod,
        container,
        since,
    }: &WorkingServer,
) -> Result<ContainerLog, ClusterError> {
    Ok(ContainerLog {
        pod_uid: pod.meta.uid.clone(),
        container: container.clone(),
        text: cluster.log_since(pod, container, *since).await?.into(),
        since: Some(*since),
    })
}

/// The members of each database whose logs are read.
fn first_ones<T>(databases: &[Vec<T>]) -> impl Iterator<Item = &T> {
    let members = databases
        .iter()
        .flat_map(|members| members.iter().take(MAX_LOGS_EACH));
    members.take(MAX_LOGS)
}

async fn read_logs(
    reads: Vec<impl Future<Output = Result<ContainerLog, ClusterError>>>,
    collected: &mut Collected,
) {
    let logs = stream::iter(reads).buffered(MAX_CONCURRENT_LOGS);
    for log in logs.collect::<Vec<_>>().await {
        match log {
            Ok(log) => collected.snapshot.logs.push(log),
            // That container has no log, as after the replacement of its pod since the list. A gap
            // would count for every database.
            Err(ClusterError::Server { code: 400, .. }) => {}
            Err(error) => {
                collected.snapshot.record_gap(error.to_gap(Resource::Logs));
            }
        }
    }
}
