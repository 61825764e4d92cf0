//! The findings that `status` would have after the upgrade, and does not have now.

use std::collections::BTreeSet;

use itertools::Itertools;

use super::services::next_labels;
use super::{Input, Prediction, Releases};
use crate::analyze::{Analysis, Criteria};
use crate::model::{Code, Finding, Meta, Remedy, Snapshot, Subject, Uid, Workload};

/// The rules that need only the objects. All others depend on how the new pods behave.
const PREDICTABLE: [Code; 8] = [
    Code::PolicyDeletesData,
    Code::ServiceMissing,
    Code::ServiceNotHeadless,
    Code::ServiceSelectsNothing,
    Code::PdbMissing,
    Code::PdbsOverlap,
    Code::WritesUnrouted,
    Code::WritesToReplica,
];

/// Each new finding with the uid of its StatefulSet.
pub(super) fn new_findings(input: &Input<'_>, releases: &Releases<'_>) -> Vec<(Uid, Finding)> {
    let before = findings(input.snapshot, input.criteria);
    let mut after = findings(&upgraded(input, releases), input.criteria);
    after.retain(|(set, finding)| {
        let is_same = |(own, known): &(Uid, Finding)| {
            own == set && known.code == finding.code && known.severity <= finding.severity
        };
        !before.iter().any(is_same)
    });
    after
}

/// Adds those of a StatefulSet, unless a prediction is about the same Service.
pub(super) fn add(predictions: &mut Vec<Prediction>, set: &Workload, new: &[(Uid, Finding)]) {
    for (_, finding) in new.iter().filter(|(uid, _)| *uid == set.meta.uid) {
        let is_known = matches!(finding.subject, Subject::Service(_))
            && predictions.iter().any(|one| one.subject == finding.subject);
        if !is_known {
            // The commands of the finding are for a state that does not exist yet.
            predictions.push(Prediction {
                severity: finding.severity,
                code: finding.code.to_string(),
                subject: finding.subject.clone(),
                message: format!("afterwards, {}", finding.message()),
                details: Vec::from_iter(
                    Some(finding.why.without_flags()).filter(|why| !why.is_empty()),
                ),
                options: vec![Remedy::new("change that in the manifests", None)],
            });
        }
    }
}

fn findings(snapshot: &Snapshot, criteria: &Criteria) -> Vec<(Uid, Finding)> {
    let analysis = Analysis::new(snapshot, criteria);
    let mut found = Vec::new();
    for sets in snapshot.databases() {
        for facts in analysis.database(&sets).sets {
            let predictable = facts.findings.into_iter();
            let predictable = predictable.filter(|finding| PREDICTABLE.contains(&finding.code));
            found.extend(predictable.map(|finding| (facts.head.uid.clone(), finding)));
        }
    }
    found
}

/// The snapshot once all pods are replaced, and answer as before.
fn upgraded(input: &Input<'_>, releases: &Releases<'_>) -> Snapshot {
    let manifests = &input.manifests.objects;
    let mut snapshot = input.snapshot.clone();
    let pods = snapshot.pods.iter_mut();
    let mut members = pods.into_group_map_by(|pod| Some(pod.meta.controller()?.uid.clone()));
    for set in &mut snapshot.workloads {
        let Some((new, _)) = input.manifests.set(&set.meta.name) else {
            continue;
        };
        for pod in members
            .remove(&Some(set.meta.uid.clone()))
            .unwrap_or_default()
        {
            pod.meta.labels = next_labels(set, new, pod);
            pod.containers.clone_from(&new.template.containers);
        }
        *set = Workload {
            meta: set.meta.clone(),
            database: set.database.clone(),
            status: set.status.clone(),
            generation: set.generation,
            replicas: set.replicas,
            first_ordinal: set.first_ordinal,
            ..new.clone()
        };
    }

    let services = manifests.services.iter().map(|one| &one.meta.name);
    let services: BTreeSet<&String> = services.collect();
    let pdbs: BTreeSet<&String> = manifests.pdbs.iter().map(|one| &one.meta.name).collect();
    let is_kept =
        |old: &Meta, new: &BTreeSet<&String>| !releases.own(old) && !new.contains(&old.name);
    snapshot
        .services
        .retain(|old| is_kept(&old.meta, &services));
    snapshot.services.extend(manifests.services.iter().cloned());
    snapshot.pdbs.retain(|old| is_kept(&old.meta, &pdbs));
    snapshot.pdbs.extend(manifests.pdbs.iter().cloned());
    snapshot.sort();
    snapshot
}
