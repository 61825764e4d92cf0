//! Reasons not to delete or create the PVCs of a member, because another PV has their directory.

use crate::model::{Objection, PodName, RETAINED_LABEL, Rule};
use crate::planner::Situation;

/// Refuses to delete PVCs if that erases another volume, or if their successors would share one.
/// Helm or `kubectl scale` may create those at any time.
pub(super) fn check_deletion(situation: &Situation<'_>, member: &PodName) -> Vec<Objection> {
    let snapshot = situation.snapshot;
    let mut found = Vec::new();
    for name in claim_names(situation, member) {
        if let Some((_, volume)) = snapshot.volume_of(situation.workload, &name)
            && volume.reclaim_policy != "Retain"
            && let Some(objection) =
                volume.check_erasable(&format!("pvc/{name}"), &snapshot.volumes)
        {
            found.push(objection);
        } else {
            found.extend(check_directory_free(situation, &name));
        }
    }
    found
}

/// Refuses to add a member that would start in the directory of another volume.
pub(super) fn check_addition(situation: &Situation<'_>, member: &PodName) -> Vec<Objection> {
    let snapshot = situation.snapshot;
    let mut found = Vec::new();
    for name in claim_names(situation, member) {
        let Some((_, volume)) = snapshot.volume_of(situation.workload, &name) else {
            found.extend(check_directory_free(situation, &name));
            continue;
        };
        let mut bound = snapshot
            .volumes
            .iter()
            .filter(|other| other.phase == "Bound");
        if let Some(other) = bound.find(|other| volume.shares_location_with(other)) {
            found.push(Rule::SharedLocation.permanent(format!(
                "pvc/{name} has the same location as pv/{}: {}",
                other.meta.name, other.location
            )));
        }
    }
    found
}

/// Scaling creates and deletes only the PVCs of templates.
fn claim_names(situation: &Situation<'_>, member: &PodName) -> Vec<String> {
    let templates = situation.workload.claim_templates.iter();
    templates
        .map(|template| format!("{}-{member}", template.name))
        .collect()
}

fn check_directory_free(situation: &Situation<'_>, name: &str) -> Option<Objection> {
    for volume in &situation.snapshot.volumes {
        let Some(claim) = &volume.claim else {
            continue;
        };
        if claim.namespace != *situation.namespace() || !volume.is_named_after(name) {
            continue;
        }

        let usage = if volume.meta.labels.contains_key(RETAINED_LABEL) {
            "is kept until `cleanup`".to_owned()
        } else if claim.name.as_str() == name {
            continue;
        } else {
            format!("belongs to pvc/{}", claim.name)
        };
        return Some(Rule::SharedLocation.permanent(format!(
            "a new pvc/{name} would get the directory of pv/{}, which {usage}",
            volume.meta.name
        )));
    }
    None
}
