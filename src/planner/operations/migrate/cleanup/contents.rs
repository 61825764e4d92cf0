//! What a kept volume holds, and whether the database still has that data.

use super::Cleanup;
use crate::model::{Amount, Claim, Objection, Pod, PodName, RetainedData, Rule, Volume};
use crate::phrase::{bytes, duration, text};
use crate::planner::Situation;
use crate::planner::operations::restart::storage::own_usage;
use crate::planner::parts::last_copy;

/// A smaller difference may be settings, or a queue that is empty now.
const MIN_MISSING_BYTES: u64 = 1 << 20;

/// Data that is in use shrinks by compaction and retention, but seldom by this factor.
const MAX_SHRINKAGE: u64 = 10;

/// Refuses to delete a volume whose data may exist nowhere else.
pub(super) fn check_redundant(
    situation: &Situation<'_>,
    request: &Cleanup,
    member: &PodName,
    volume: &Volume,
) -> Option<Objection> {
    if last_copy::volumes(situation, member).contains(&volume) {
        let reason = format!(
            "pv/{} has the only reachable copy of the data of {member}",
            volume.meta.name
        );
        let adopt = last_copy::adopt_command(situation, member, volume);
        return Some(
            Rule::Volume
                .permanent(reason)
                .requirement("the member must have a volume that it can mount")
                .fix(text!(
                    "if the newer disk is lost, start {member} on this volume: {}",
                    adopt
                )),
        );
    }
    let data = data(situation, volume);
    // The member has started again without this data.
    let set = situation.set_of(member.as_str());
    let is_only_copy = set.has_member(member.as_str())
        && situation
            .kept_volumes()
            .is_only_reachable_copy(set, member, volume);
    let is_protected = is_only_copy
        || data.always_needs_override()
        || (request.is_unattended && data.may_be_only_copy());
    is_protected.then(|| {
        Rule::Diverged
            .permanent(contents_note(situation, member, volume))
            .requirement("its data must be known to exist elsewhere")
            .fix("check that no data is missing, or back up the volume")
    })
}

/// The data of a volume, after a look at the running database.
fn data(situation: &Situation<'_>, volume: &Volume) -> RetainedData {
    let data = situation.kept_volumes().data(volume);
    if data == RetainedData::Superseded
        && (has_successor_shrunk(situation, volume) || is_database_newer(situation, volume))
    {
        return RetainedData::Unconfirmed;
    }
    data
}

fn has_successor_shrunk(situation: &Situation<'_>, volume: &Volume) -> bool {
    let now = successor(situation, volume).and_then(|claim| measured(situation, claim));
    let (Some(kept), Some(now)) = (volume.amount, now) else {
        return false;
    };
    // A known database discards its logs, and a member that has resynced starts without them.
    let expected = if situation.engine.is_generic() {
        kept.bytes
    } else {
        kept.data_bytes
    };
    !now.is_partial
        && now.bytes < expected / MAX_SHRINKAGE
        && expected - now.bytes >= MIN_MISSING_BYTES
}

/// Whether the primary has initialised its data since the volume was last used.
fn is_database_newer(situation: &Situation<'_>, volume: &Volume) -> bool {
    let Some(since) = situation.unused_since(volume) else {
        return false;
    };
    // A time in the future comes from a wrong clock.
    let unused = since..=situation.snapshot.taken_at;
    let mut primaries = situation.topology.primaries();
    primaries.any(|primary| primary.initialised.is_some_and(|at| unused.contains(&at)))
}

/// The PVC that has got the data of a volume, or else the one that had the volume.
fn successor<'a>(situation: &Situation<'a>, volume: &Volume) -> Option<&'a Claim> {
    let holder = situation.kept_volumes().successor(volume);
    let reference = holder.unwrap_or(volume).claim.as_ref()?;
    if reference.namespace != *situation.namespace() {
        return None;
    }
    let snapshot = situation.snapshot;
    snapshot.claim_named(situation.workload, reference.name.as_str())
}

fn measured(situation: &Situation<'_>, claim: &Claim) -> Option<Amount> {
    let mut measurements = situation.snapshot.measurements.iter();
    measurements.find_map(|one| one.claims.get(&claim.name()).copied())
}

/// The members whose PVCs a cleanup compares with an old volume.
pub(super) fn compared_members(situation: &Situation<'_>, volume: &Volume) -> Vec<PodName> {
    let Some(claim) = successor(situation, volume) else {
        return Vec::new();
    };
    let pods = situation.rows().filter_map(|row| situation.pod(&row.pod));
    pods.filter(|pod| pod.claims.iter().any(|(_, name)| *name == claim.name()))
        .map(Pod::name)
        .collect()
}

/// What is on a volume, how much that is, and how old it is.
pub(super) fn contents_note(
    situation: &Situation<'_>,
    member: &PodName,
    volume: &Volume,
) -> String {
    let name = &volume.meta.name;
    let size = volume.capacity_bytes.map_or_default(bytes);
    let place = situation
        .pinned_node(volume)
        .map_or_default(|node| format!(" on {node}"));
    let age = match situation.unused_since(volume) {
        Some(since) => {
            let seconds = situation.snapshot.taken_at.duration_since(since).as_secs();
            format!("it has been unused for {}", duration(seconds))
        }
        None => "it is unknown since when it is unused".to_owned(),
    };
    format!(
        "pv/{name} ({size}{place}) has {}; {}; {age}",
        data(situation, volume).describe(volume, member),
        sizes(situation, volume)
    )
}

/// No member writes to a kept volume, so the size that its run has recorded is still true.
fn sizes(situation: &Situation<'_>, volume: &Volume) -> String {
    let own = match volume.amount {
        Some(amount) => format!("it holds {amount}"),
        None => "its files were not measured".to_owned(),
    };
    let Some(claim) = successor(situation, volume) else {
        return own;
    };
    let of_kubelet = || own_usage(situation, claim).map(|usage| bytes(usage.used_bytes));
    let now = measured(situation, claim).map(|amount| amount.to_string());
    match now.or_else(of_kubelet) {
        Some(now) => format!("{own}, and pvc/{} holds {now} now", claim.meta.name),
        None if volume.amount.is_some() => {
            format!("{own}, and pvc/{} could not be measured", claim.meta.name)
        }
        None => own,
    }
}
