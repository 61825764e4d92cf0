//! Candidates whose volume is full: the promotion itself needs space, and fails while writes pause.

use crate::model::{Objection, PodName, Rule, VolumeUsage};
use crate::phrase::{Text, bytes, text};
use crate::planner::Situation;

/// A volume is full if it has less than both: a few percent of a large disk are still enough.
const MIN_FREE_PERCENT: u64 = 5;
const MIN_FREE_BYTES: u64 = 256 << 20;

const MIN_FREE_INODES: u64 = 16;

/// Refuses the candidate of a switchover.
pub(super) fn check(situation: &Situation<'_>, candidate: &PodName) -> Option<Objection> {
    let objection = Rule::FreeSpace
        .permanent(describe(situation, candidate)?)
        .requirement("a primary stops when it cannot write");
    Some(objection.fix(text!(
        "{} shows how to get more space",
        situation.command("status", "")
    )))
}

/// A failover is not refused: no other candidate may have the newest data.
pub(super) fn note(situation: &Situation<'_>, candidate: &PodName) -> Option<Text> {
    let shortage = describe(situation, candidate)?;
    Some(text!("{shortage}: the new primary may stop at any time").essential())
}

pub(super) fn is_full(situation: &Situation<'_>, member: &PodName) -> bool {
    describe(situation, member).is_some()
}

fn describe(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    let claims = situation.set_of(member.as_str()).claims_of(member);
    for usage in &situation.snapshot.usage {
        if usage.namespace == *situation.namespace()
            && claims.iter().any(|(_, name)| *name == usage.claim.0)
            && let Some(rest) = rest_if_full(usage)
        {
            return Some(format!(
                "pvc/{} of {member} is full ({rest} free)",
                usage.claim
            ));
        }
    }
    None
}

fn rest_if_full(usage: &VolumeUsage) -> Option<String> {
    let free = usage.usable_bytes().saturating_sub(usage.used_bytes);
    if free < MIN_FREE_BYTES.min(usage.usable_bytes() / 100 * MIN_FREE_PERCENT) {
        return Some(bytes(free));
    }
    // Some file systems have no limit, and report 0.
    let inodes = usage.inodes.filter(|inodes| *inodes > 0)?;
    let free = inodes.saturating_sub(usage.used_inodes?);
    (free < MIN_FREE_INODES).then(|| format!("{free} inodes"))
}
