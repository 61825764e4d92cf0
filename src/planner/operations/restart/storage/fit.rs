//! Whether the data of a volume fits into a new one.

use crate::model::{Answer, Claim, Objection, Probe, VolumeUsage};
use crate::plan::{RelocatedClaim, Relocation};
use crate::planner::Situation;

/// The usage of a PVC, unless it is a directory on a larger disk, whose usage the kubelet reports
/// instead.
pub(in crate::planner) fn own_usage<'a>(
    situation: &Situation<'a>,
    claim: &Claim,
) -> Option<&'a VolumeUsage> {
    let usage = situation
        .snapshot
        .usage
        .iter()
        .find(|usage| usage.namespace == claim.meta.namespace && usage.claim == claim.name());
    usage.filter(|usage| Some(usage.capacity_bytes) <= claim.capacity_bytes)
}

fn reported_bytes(situation: &Situation<'_>, relocated: &RelocatedClaim) -> Option<u64> {
    let claim = (*situation.snapshot.claim(&relocated.claim.uid).value()?)?;
    own_usage(situation, claim).map(|usage| usage.used_bytes)
}

/// The command that measures the data in the member's pod, if the kubelet does not.
pub fn usage_probe(
    situation: &Situation<'_>,
    relocation: &Relocation,
    relocated: &RelocatedClaim,
) -> Option<Probe> {
    if relocation.is_absent
        || relocated.new.is_none()
        || reported_bytes(situation, relocated).is_some()
    {
        return None;
    }

    let container = situation
        .workload
        .template
        .containers
        .iter()
        .find(|container| container.name == relocation.container)?;
    let paths = container
        .mounts
        .iter()
        .filter(|(volume, path)| *volume == relocated.template && path.starts_with('/'));
    let argv: Vec<String> = ["du", "-skx"]
        .map(str::to_owned)
        .into_iter()
        .chain(paths.map(|(_, path)| path.clone()))
        .collect();
    if argv.len() <= 2 {
        return None;
    }

    Some(Probe {
        id: "usage",
        container: container.name.clone(),
        argv,
    })
}

/// Sums the output of `du`. Files that vanish meanwhile and an unreadable `lost+found` are normal.
fn measured_bytes(answer: &Answer) -> Option<u64> {
    let Answer::Ended { stdout, stderr, .. } = answer else {
        return None;
    };
    let is_complete = stderr
        .lines()
        .all(|line| line.contains("No such file") || line.contains("lost+found"));
    if !is_complete {
        return None;
    }
    let sizes = stdout
        .lines()
        .map(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    let sum = sizes.reduce(|sum, size| sum?.checked_add(size?))??;
    sum.checked_mul(1024)
}

/// Refuses a new volume that is too small for the data. `answer` is that of [`usage_probe`]. If
/// neither that nor the kubelet tells the usage, the copy measures it before it begins.
pub fn check_fit(
    situation: &Situation<'_>,
    relocated: &RelocatedClaim,
    answer: Option<&Answer>,
) -> Option<Objection> {
    let used = reported_bytes(situation, relocated).or_else(|| measured_bytes(answer?))?;
    relocated.check_fit(used)
}
