//! Compares the files on the PVCs of a member before and after its restart, where no engine can.
//!
//! A server may rewrite, compact or delete any file. So a member counts as having started empty
//! only if nothing on its PVCs is older than its container, and less than half of the data is left.

use crate::model::{Files, PodName, Uid, Verdict};
use crate::phrase::bytes;
use crate::plan::{Check, MemberIs};
use crate::planner::Situation;

/// Less than this may be settings, or a queue that is emptied at a shutdown.
const MIN_BYTES: u64 = 1 << 20;

/// The check for a member that gets a new pod with its files, and that no other one refills.
pub(crate) fn check_after_start(situation: &Situation<'_>, member: &PodName) -> Option<Check> {
    let engine = situation.engine;
    if !engine.is_generic() && (engine.promoter.is_some() || !situation.is_alone()) {
        return None;
    }
    let bytes = total(&on_claims(situation, member)?);
    let earlier_pod = situation.pod(member)?.meta.uid.clone();
    let is = MemberIs::WithItsFiles { bytes, earlier_pod };
    (bytes >= MIN_BYTES).then(|| Check::Member(member.clone(), is))
}

/// Judges [`MemberIs::WithItsFiles`]. Files that cannot be read block nothing.
pub(crate) fn judge(
    situation: &Situation<'_>,
    member: &PodName,
    earlier_bytes: u64,
    earlier_pod: &Uid,
) -> Verdict {
    let is_new = situation
        .pod(member)
        .is_some_and(|pod| pod.meta.uid != *earlier_pod);
    if !is_new {
        return Verdict::Passes;
    }
    let Some(files) = on_claims(situation, member) else {
        return Verdict::Passes;
    };
    let left = total(&files);
    if left >= earlier_bytes / 2 || !files.iter().all(|one| one.are_all_new()) {
        return Verdict::Passes;
    }
    Verdict::broken(format!(
        "{member} has STARTED EMPTY: its PVC had {}, and has {} in new files",
        bytes(earlier_bytes),
        bytes(left)
    ))
}

/// What the containers of a member have on its PVCs; `None` if none of them was read.
fn on_claims<'s>(situation: &Situation<'s>, member: &PodName) -> Option<Vec<&'s Files>> {
    let pod = situation.pod(member)?;
    let survey = situation.snapshot.survey_of(pod)?;
    let mut found = Vec::new();
    for container in &pod.containers {
        let Some(seen) = survey.mounts.get(&container.name) else {
            continue;
        };
        for (volume, path) in &container.mounts {
            if pod.has_claim_volume(volume) {
                found.extend(seen.get(path.trim_end_matches('/')));
            }
        }
    }
    (!found.is_empty()).then_some(found)
}

fn total(files: &[&Files]) -> u64 {
    let sizes = files.iter().map(|one| one.bytes());
    sizes.fold(0, u64::saturating_add)
}
