//! How much the PVCs of a member hold, and where the member writes.

use std::cmp::Reverse;

use itertools::Itertools;

use super::names::{is_discardable, is_incidental};
use crate::model::{ClaimName, File, Files, Measurement, Pod, Survey, WrittenFile};

/// Sums up a survey; `None` if it shows no PVC. The files of a pod that is not ready may be halfway
/// through a recovery, so such a pod has no measurement either.
pub(crate) fn measurement(pod: &Pod, survey: &Survey) -> Option<Measurement> {
    let mut found = Measurement {
        pod_uid: pod.meta.uid.clone(),
        ..Measurement::default()
    };
    let mut written: Vec<(&File, bool)> = Vec::new();
    // The directories of PVCs that are counted already, because containers may share them.
    let mut counted: Vec<(&ClaimName, &str)> = Vec::new();
    for container in &pod.containers {
        for (path, files) in survey.mounts.get(&container.name).into_iter().flatten() {
            let mut mounts = container.writable_mounts();
            let mount = mounts.find(|(_, declared)| declared.trim_end_matches('/') == path);
            let claim = mount.and_then(|(volume, declared)| {
                let (_, claim) = pod.claims.iter().find(|(name, _)| name == volume)?;
                let part = container.sub_paths.get(declared).map_or("", String::as_str);
                Some((claim, part))
            });
            if let Some((claim, part)) = claim {
                if counted.contains(&(claim, part)) || counted.contains(&(claim, "")) {
                    continue;
                }
                counted.push((claim, part));
                add_claim(&mut found, claim, files);
            }

            for file in files.list.iter().chain(&files.empty) {
                if file.modified >= files.started && !is_incidental(&file.path) {
                    written.push((file, claim.is_some()));
                }
            }
        }
    }

    written.sort_by_key(|(file, _)| Reverse(file.modified));
    let written = written.into_iter().unique_by(|(file, _)| &file.path);
    found.written = written
        .map(|(file, is_on_claim)| WrittenFile {
            path: file.path.clone(),
            bytes: file.bytes,
            is_on_claim,
        })
        .collect();
    (pod.is_ready() && !found.claims.is_empty()).then_some(found)
}

fn add_claim(found: &mut Measurement, claim: &ClaimName, files: &Files) {
    let is_partial = files.is_partial || files.is_denied;
    let sum = found.claims.entry(claim.clone()).or_default();
    sum.is_partial |= is_partial;
    found.has_old_files |= is_partial;
    for file in &files.list {
        sum.bytes = sum.bytes.saturating_add(file.bytes);
        // A PVC that is mounted at /var/cache holds data too.
        if !is_discardable(file.path.strip_prefix(&files.path).unwrap_or(&file.path)) {
            sum.data_bytes = sum.data_bytes.saturating_add(file.bytes);
        }
        found.has_old_files |= file.modified < files.started;
    }
}
