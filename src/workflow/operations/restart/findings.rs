//! What a rolling restart shows above its outline: the revisions, and the pods that are broken.

use std::collections::BTreeSet;

use crate::cluster::{Cluster, ClusterError};
use crate::execute::effects::rollout;
use crate::failure::{Failure, FailureKind};
use crate::model::{ContainerState, Phase, Pod, Revision, Snapshot, WorkloadName};
use crate::phrase;
use crate::plan::{Revert, RollingRestart, WorkloadRef};
use crate::planner::Situation;

/// How many lines of the log of a broken pod are shown, and how many changes of a template.
const SHOWN_LINES: usize = 5;

/// The revisions of the StatefulSets of a database, or why they cannot be read.
pub(super) type Revisions = Result<Vec<(WorkloadName, Revision)>, ClusterError>;

pub(super) async fn read_revisions(cluster: &Cluster, sets: &[WorkloadRef]) -> Revisions {
    let mut found = Vec::new();
    for set in sets {
        for revision in rollout::revisions(cluster, set).await? {
            found.push((set.name.clone(), revision));
        }
    }
    Ok(found)
}

/// Finds the revision of `--to-revision`, with its StatefulSet. Each StatefulSet numbers its
/// revisions separately.
pub(super) fn find_revision(
    revisions: &Revisions,
    name: &WorkloadName,
    word: &str,
) -> Result<(Revert, String), Failure> {
    let all = revisions.as_ref().map_err(Clone::clone)?;
    let is_named = all.iter().any(|(set, _)| set == name);
    let own = || all.iter().filter(|(set, _)| !is_named || set == name);
    if let [(set, revision)] = own()
        .filter(|(_, revision)| revision.is_called(word))
        .collect::<Vec<_>>()[..]
    {
        let images = revision.images();
        let later = all.iter().filter(|(own, other)| {
            own == set && other.number > revision.number && other.images() != images
        });
        let passed = later.map(|(_, other)| other.name.clone()).collect();
        return Ok((
            Revert {
                set: set.clone(),
                images,
                passed,
                from: None,
            },
            revision.name.clone(),
        ));
    }

    let known: Vec<String> = own()
        .map(|(_, revision)| format!("{} ({})", revision.name, revision.number))
        .collect();
    Err(Failure::new(
        FailureKind::Usage,
        format!("{word} does not name one revision of {name}"),
    )
    .hint(format!("its revisions are {}", phrase::list(&known))))
}

fn revision<'r>(revisions: &'r Revisions, name: &str) -> Option<&'r Revision> {
    revisions
        .iter()
        .flatten()
        .map(|(_, revision)| revision)
        .find(|revision| revision.name == name)
}

/// Describes how the revisions of the pods differ from the one that they get, each with whether
/// that may change how they start.
pub(super) fn template_changes(
    snapshot: &Snapshot,
    rolling: &RollingRestart,
    revisions: &Revisions,
) -> Vec<(String, bool)> {
    if !rolling.kind.is_rollout() {
        return Vec::new();
    }

    let mut changes = Vec::new();
    for set in &snapshot.workloads {
        let Some(to) = rolling.revisions.get(&set.name()) else {
            continue;
        };
        let pods = snapshot.pods_of(&[set]);
        let current: BTreeSet<_> = pods.iter().filter_map(|pod| pod.revision()).collect();
        for from in current {
            if from != to {
                changes.push(template_change(revisions, from, to));
            }
        }
    }
    changes
}

/// Describes how two revisions differ, and returns whether pods may start differently.
fn template_change(revisions: &Revisions, from: &str, to: &str) -> (String, bool) {
    let both = revision(revisions, from).zip(revision(revisions, to));
    let mut changes = match (both, revisions) {
        (Some((from, to)), _) => from.changes(to),
        (None, Err(why)) => vec![format!("the changes are unknown ({why})")],
        (None, Ok(_)) => vec!["the changes are unknown (revision not found)".to_owned()],
    };
    if changes.len() > SHOWN_LINES {
        let hidden = changes.split_off(SHOWN_LINES);
        changes.push(format!("and {} more", hidden.len()));
    }

    let text = format!("from revision {from} to {to}: {}", changes.join("; "));
    let changes_startup = both.is_none_or(|(from, to)| !from.starts_like(to));
    (text, changes_startup)
}

/// Describes why pods are not ready, with the last lines of the log of the first one.
pub(super) async fn broken_pods(
    cluster: &Cluster,
    situation: &Situation<'_>,
    snapshot: &Snapshot,
) -> Vec<String> {
    let pods = snapshot.pods_of(&situation.statefulsets().collect::<Vec<_>>());
    let mut unready = pods
        .into_iter()
        .filter(|pod| !pod.is_ready() && pod.meta.deleting.is_none());
    let Some(pod) = unready.next() else {
        return Vec::new();
    };
    let mut lines = Vec::from_iter(situation.problem_of(&pod.name()));
    lines.extend(last_log_lines(cluster, pod).await);
    lines.extend(unready.filter_map(|pod| situation.problem_of(&pod.name())));
    lines
}

/// The end of the log of a pod's first container that has started and is not ready.
async fn last_log_lines(cluster: &Cluster, pod: &Pod) -> Vec<String> {
    let has_log = |state: &&ContainerState| {
        !state.ready && (state.last_end.is_some() || !matches!(state.now, Phase::Waiting { .. }))
    };
    let Some(container) = pod.container_states.iter().find(has_log) else {
        return Vec::new();
    };

    let is_waiting = matches!(container.now, Phase::Waiting { .. });
    match cluster.log_tail(pod, &container.name, is_waiting).await {
        Ok(log) => {
            let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
            lines[lines.len().saturating_sub(SHOWN_LINES)..]
                .iter()
                .map(|line| format!("| {line}"))
                .collect()
        }
        Err(why) => vec![format!("its log is unknown ({why})")],
    }
}
