//! The size, the free space and the class of the volume that a primary gets in an exchange.

use crate::model::{Claim, Objection, PodName, Rule, VolumeUsage};
use crate::phrase::{CommandLine, Text, bytes, kubectl, quantity, text};
use crate::planner::Situation;
use crate::planner::parts::volume_pairs::{MemberVolume, Pair};

/// A volume with less free space is almost full, as in `status`.
const MIN_FREE_PERCENT: u64 = 15;

/// A note if the next volume of the primary differs from its present one.
pub(super) fn note(situation: &Situation<'_>, primary: &PodName, pair: &Pair<'_>) -> Option<Text> {
    let present = pair.of_primary.volume;
    let next = pair.of_candidate.volume;
    if present.capacity_bytes == next.capacity_bytes
        && present.class == next.class
        && !is_almost_full(situation, pair.of_candidate)
    {
        return None;
    }
    Some(
        text!(
            "{primary} gets a volume of {} instead of {}",
            describe(situation, pair.of_candidate),
            describe(situation, pair.of_primary)
        )
        .essential(),
    )
}

/// "10Gi (class fast, 2Gi free)"
fn describe(situation: &Situation<'_>, storage: MemberVolume<'_>) -> String {
    let size = storage
        .volume
        .capacity_bytes
        .map_or_else(|| "unknown size".to_owned(), quantity);
    let class = match storage.volume.class.as_str() {
        "" => "no class".to_owned(),
        name => format!("class {name}"),
    };
    match usage(situation, storage) {
        Some(usage) => format!("{size} ({class}, {} free)", bytes(free_bytes(usage))),
        None => format!("{size} ({class}, free space unknown)"),
    }
}

/// Refuses a volume that is smaller than the template of the primary. If the StatefulSet controller
/// is the first to create the PVC, that would not bind this volume, and get an empty one.
pub(super) fn check_template(
    situation: &Situation<'_>,
    primary: &PodName,
    candidate: &PodName,
    pair: &Pair<'_>,
) -> Option<Objection> {
    let (capacity, needed) = pair.missing_size(situation, primary)?;

    // Exact quantities: rounded ones may be equal, and a resize to a rounded size is too small.
    let reason = format!(
        "pvc/{} has {}, and the primary asks for {}",
        pair.of_candidate.claim.meta.name,
        quantity(capacity),
        quantity(needed)
    );
    let mut objection = Rule::Target
        .permanent(reason)
        .requirement("a volume of the primary must be as large as its volumeClaimTemplate");
    objection.fix = enlarge_hint(situation, candidate, pair.of_candidate, needed);
    Some(objection)
}

/// Refuses a volume that is almost full, if the primary has at least twice as much free space now.
pub(super) fn check_free_space(
    situation: &Situation<'_>,
    candidate: &PodName,
    pair: &Pair<'_>,
) -> Option<Objection> {
    let next_usage = usage(situation, pair.of_candidate)?;
    let next = free_bytes(next_usage);
    let present = free_bytes(usage(situation, pair.of_primary)?);
    if !is_almost_full(situation, pair.of_candidate) || next >= present / 2 {
        return None;
    }

    let reason = format!(
        "pvc/{} has {} free, and the primary has {} now",
        pair.of_candidate.claim.meta.name,
        bytes(next),
        bytes(present)
    );
    let mut objection = Rule::FreeSpace.permanent(reason).requirement(format!(
        "the primary must keep {MIN_FREE_PERCENT}% of free space"
    ));
    if let Some(size) = pair.of_primary.volume.capacity_bytes
        && let Some(capacity) = pair.of_candidate.volume.capacity_bytes
        && capacity < size
        && !next_usage.is_node_disk(capacity)
    {
        objection.fix = enlarge_hint(situation, candidate, pair.of_candidate, size);
    }
    Some(objection)
}

fn usage<'a>(situation: &Situation<'a>, storage: MemberVolume<'_>) -> Option<&'a VolumeUsage> {
    let claim = &storage.claim.meta;
    situation
        .snapshot
        .usage
        .iter()
        .find(|usage| usage.namespace == claim.namespace && usage.claim.0 == claim.name)
}

fn free_bytes(usage: &VolumeUsage) -> u64 {
    usage.usable_bytes().saturating_sub(usage.used_bytes)
}

fn is_almost_full(situation: &Situation<'_>, storage: MemberVolume<'_>) -> bool {
    usage(situation, storage)
        .is_some_and(|usage| free_bytes(usage) < usage.usable_bytes() / 100 * MIN_FREE_PERCENT)
}

/// How a volume of the candidate gets at least this size; `None` if it has no provisioner.
fn enlarge_hint(
    situation: &Situation<'_>,
    candidate: &PodName,
    storage: MemberVolume<'_>,
    size: u64,
) -> Option<Text> {
    let snapshot = situation.snapshot;
    let set = situation.set_of(candidate.as_str());
    let command = |verb: &str, target: &str, size: u64| -> CommandLine {
        let size = quantity(size);
        let namespace = situation.namespace();
        if set.claims_of(candidate).len() > 1 {
            kubectl(
                "stateful {} {} --size {} --pvc {} -n {}",
                &[&verb, &target, &size, &storage.name, namespace],
            )
        } else {
            kubectl(
                "stateful {} {} --size {} -n {}",
                &[&verb, &target, &size, namespace],
            )
        }
    };

    // `resize` gives the PVCs of all members one size, and cannot shrink any.
    let mut claims: Vec<&Claim> = Vec::new();
    for row in &situation.database.rows {
        for (volume, name) in set.claims_of(&row.pod) {
            if volume == storage.name
                && set.has_member(row.pod.as_str())
                && let Some((claim, _)) = snapshot.volume_of(set, &name)
            {
                claims.push(claim);
            }
        }
    }
    let common = claims
        .iter()
        .filter_map(|claim| claim.capacity_bytes.max(claim.requested_bytes))
        .fold(size, u64::max);
    let is_expandable = |claim: &Claim| {
        snapshot
            .classes
            .iter()
            .any(|class| class.expandable && claim.class.as_ref() == Some(&class.meta.name))
    };
    if is_expandable(storage.claim)
        && claims
            .iter()
            .all(|claim| claim.requested_bytes == Some(common) || is_expandable(claim))
    {
        let resize = command("resize", &set.meta.name, common);
        return Some(text!("expand it first: {}", resize));
    }

    if storage.volume.is_static {
        return None;
    }
    let migrate = command("migrate", candidate.as_str(), size);
    Some(text!("copy it to a larger volume first: {}", migrate))
}
