//! `cleanup --all` and `cleanup -A`: one cleanup for each owner of a volume that runs have kept.

use std::collections::BTreeSet;

use super::{Outcome, clean, print_refusal};
use crate::collect::{Keep, ReadRequest, find_statefulset, read_cluster};
use crate::failure::{Failure, FailureKind};
use crate::model::{RETAINED_LABEL, Resource, SavedCopy, Snapshot, Workload, original_claim};
use crate::phrase::few;
use crate::plan::WorkloadRef;
use crate::planner::Cleanup;
use crate::workflow::runner::Runner;

pub(crate) async fn run_for_all(runner: Runner<'_>) -> Result<(), Failure> {
    let Runner {
        context, cluster, ..
    } = runner;
    let request = ReadRequest::objects_of(context.namespaces.scope(cluster));
    let reading = read_cluster(cluster, &request, Keep::Nothing, (context.now)(), &|_| ());
    let snapshot = Box::pin(reading).await?.snapshot;
    let needed = [Resource::StatefulSets, Resource::Volumes];
    if let Some(gap) = needed.into_iter().find_map(|kind| snapshot.gap(kind)) {
        return Err(Failure::unchanged(
            FailureKind::Unreachable,
            gap.to_string(),
        ));
    }

    let mut refused = Vec::new();
    let mut has_planned = false;
    for owner in owners(&snapshot) {
        if !request.scope.covers(&owner.namespace) {
            continue;
        }
        let Some(set) = find_statefulset(cluster, &owner).await? else {
            continue;
        };
        let selection = Cleanup {
            is_for_each_set: true,
            is_for_all: true,
            ..Cleanup::default()
        };
        match Box::pin(clean(runner, &set, selection)).await {
            Ok(outcome) => has_planned |= outcome == Outcome::Planned,
            // The state of one owner says nothing about the next, unlike an answer or a signal.
            Err(failure)
                if !failure.objections.is_empty() || failure.kind == FailureKind::Locked =>
            {
                print_refusal(runner, &failure);
                refused.push(format!("{} in {}", set.display(), owner.namespace));
            }
            Err(failure) => return Err(failure),
        }
    }

    if !refused.is_empty() {
        let has_changed = has_planned && runner.settings.applies_changes();
        let kind = if has_changed {
            FailureKind::Stopped
        } else {
            FailureKind::Refused
        };
        return Err(Failure::new(
            kind,
            format!("the volumes of {} stay", few(&refused)),
        ));
    }
    if !has_planned {
        context.nothing_to_do("no old volume can be deleted: nothing to do");
    }
    Ok(())
}

/// The StatefulSets with kept volumes, and the PVCs that stand for those which are gone.
fn owners(snapshot: &Snapshot) -> Vec<WorkloadRef> {
    let has_copies = |set: &&Workload| !SavedCopy::all(snapshot, set).is_empty();
    let mut found: Vec<_> = snapshot
        .workloads
        .iter()
        .filter(has_copies)
        .map(WorkloadRef::of)
        .collect();
    for volume in &snapshot.volumes {
        if let Some(claim) = &volume.claim
            && volume.meta.labels.contains_key(RETAINED_LABEL)
        {
            let name = original_claim(claim.name.as_str());
            let set = snapshot.workloads.iter().find(|set| {
                set.meta.namespace == claim.namespace && set.member_of_claim(name).is_some()
            });
            found.push(set.map_or_else(
                || WorkloadRef::of_claim(&claim.namespace, name),
                WorkloadRef::of,
            ));
        }
    }
    let mut seen = BTreeSet::new();
    found.retain(|owner| seen.insert(owner.uid.clone()));
    found.sort_by(|one, other| (&one.namespace, &one.name).cmp(&(&other.namespace, &other.name)));
    found
}
