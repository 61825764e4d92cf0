//! The revisions of the pods: the progress of a rollout, and what blocks it.

use super::context::{OrdinalContext, SetContext};
use super::{Rollout, state};
use crate::model::{PodManagement, UpdateStrategy};

pub(crate) fn rollout(context: &SetContext<'_>) -> Rollout {
    let updated = u32::try_from(
        context
            .desired_ordinals()
            .filter(|ordinal| is_updated(context, ordinal))
            .count(),
    )
    .unwrap_or(u32::MAX);
    let outdated: Vec<&OrdinalContext<'_>> = context
        .desired_ordinals()
        .filter(|entry| is_outdated(context, entry))
        .collect();
    let status = &context.workload.status;
    if context.lacks_pods()
        && status.current_revision != status.update_revision
        && status.updated < status.replicas
    {
        return Rollout::InProgress {
            updated: status.updated,
        };
    }
    if outdated.is_empty() {
        return Rollout::Complete;
    }
    let UpdateStrategy::RollingUpdate { partition, .. } = &context.workload.update else {
        return Rollout::WaitsForDeletion { updated };
    };
    if outdated
        .iter()
        .all(|entry| context.workload.is_below_partition(entry.ordinal))
    {
        return Rollout::Partitioned {
            updated,
            partition: *partition,
        };
    }
    match find_blocking_pod(context) {
        Some((entry, _)) => Rollout::Stuck {
            updated,
            pod: entry.name.clone(),
        },
        None => Rollout::InProgress { updated },
    }
}

/// Whether a pod has the update revision.
pub(crate) fn is_updated(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    let revision = ordinal.pod.and_then(|pod| pod.revision());
    revision.is_some_and(|revision| revision == context.workload.status.update_revision)
}

/// Whether a pod is known to have an old revision.
pub(crate) fn is_outdated(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    let update = &context.workload.status.update_revision;
    !update.is_empty()
        && ordinal
            .pod
            .and_then(|pod| pod.revision())
            .is_some_and(|revision| revision != update)
}

/// Whether a pod would get the current template if it were deleted, and another one is ready with
/// that.
pub(crate) fn is_left_behind(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> bool {
    !context.workload.is_below_partition(ordinal.ordinal)
        && is_outdated(context, ordinal)
        && context
            .desired_ordinals()
            .any(|other| other.is_ready() && is_updated(context, other))
}

/// Finds the broken pod that the controller waits for, with the reason.
///
/// The controller updates from the highest ordinal down and waits for every pod that it has
/// replaced. With `OrderedReady` it first waits for any pod that is not ready, even one of an old
/// revision.
pub(crate) fn find_blocking_pod<'s, 'a>(
    context: &'s SetContext<'a>,
) -> Option<(&'s OrdinalContext<'a>, String)> {
    let ordered = context.workload.pod_management == PodManagement::OrderedReady;
    let broken = |ordinal: &'s OrdinalContext<'a>| {
        Some((
            ordinal,
            state::broken_reason(ordinal.pod?, context.index.now())?,
        ))
    };
    let mut broken_pods: Vec<_> = context.desired_ordinals().filter_map(broken).collect();
    broken_pods.retain(|(entry, _)| ordered || is_updated(context, entry));
    if ordered {
        broken_pods.into_iter().next()
    } else {
        broken_pods.pop()
    }
}
