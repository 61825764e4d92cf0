//! The PVCs and PVs that nothing uses.

use std::collections::{HashMap, HashSet};

use jiff::Timestamp;
use serde::Serialize;

use super::index::in_namespace;
use crate::model::{
    Claim, HELPER_LABEL, KEEPER_LABEL, Known, Namespace, RETAINED_LABEL, Resource, SAVED_LABEL,
    Snapshot, Volume,
};
use crate::phrase::name_or_quote;

/// A PVC that no pod, Deployment, Job or CronJob names, or a PV without a PVC.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnusedVolume {
    /// `pvc/NAME` or `pv/NAME`.
    pub(crate) name: String,
    /// That of the PVC, or of the last PVC of the PV.
    pub(crate) namespace: Option<Namespace>,
    pub(crate) bytes: Option<u64>,
    pub(crate) age_seconds: Option<i64>,
    /// For people: where it comes from.
    pub(crate) origin: String,
    /// The StatefulSet that exists, and would use it or has left it.
    pub(crate) statefulset: Option<String>,
    /// Whether this program keeps it until `cleanup`.
    pub(crate) is_kept: bool,
}

/// The PVCs with a volume that no member and no Deployment names.
pub(crate) fn candidates(snapshot: &Snapshot) -> Vec<&Claim> {
    let of_pods = snapshot.pods.iter().map(|pod| (&pod.meta, &pod.claims));
    let deployments = snapshot.deployments.iter().flatten();
    let mut named = HashSet::new();
    for (meta, claims) in of_pods.chain(deployments.map(|one| (&one.meta, &one.claims))) {
        named.extend(
            claims
                .iter()
                .map(|(_, claim)| (&meta.namespace, claim.as_str())),
        );
    }

    let is_candidate = |claim: &&Claim| {
        let meta = &claim.meta;
        // A keeper is shown as its PV. A member that has no pod for a moment needs its PVC.
        let is_temporary = [KEEPER_LABEL, HELPER_LABEL]
            .iter()
            .any(|key| meta.labels.contains_key(*key));
        claim.phase != "Pending"
            && !named.contains(&(&meta.namespace, meta.name.as_str()))
            && !is_temporary
            // No pod names the PVC of its ephemeral volume.
            && meta.controller().is_none_or(|owner| owner.kind != "Pod")
            && !claim.is_fenced
            && owner(snapshot, &meta.namespace, &meta.name).is_none_or(|(_, is_member)| !is_member)
    };
    snapshot.claims.iter().filter(is_candidate).collect()
}

/// The StatefulSet that gives a PVC to a member, and whether that member is in range.
fn owner<'a>(
    snapshot: &'a Snapshot,
    namespace: &Namespace,
    claim: &str,
) -> Option<(&'a str, bool)> {
    let sets = in_namespace(&snapshot.workloads, namespace.as_str(), |set| &set.meta);
    sets.iter().find_map(|set| {
        let (member, _) = set.member_of_claim(claim)?;
        Some((set.meta.name.as_str(), set.has_member(member.as_str())))
    })
}

/// The unused volumes of a namespace or of all, the largest first; `None` if they were not
/// searched.
pub(crate) fn find(
    snapshot: &Snapshot,
    only: Option<&Namespace>,
) -> Option<Known<Vec<UnusedVolume>>> {
    let claims = candidates(snapshot);
    let needed = [Resource::Pods, Resource::Deployments];
    let gap = needed.into_iter().find_map(|kind| snapshot.gap(kind));
    let in_use = match (snapshot.claims_in_use.as_ref()?, gap) {
        (_, Some(gap)) if !claims.is_empty() => return Some(Known::unknown(gap.to_string())),
        (Known::Unknown(why), _) => return Some(Known::unknown(why.clone())),
        (Known::Value(in_use), _) => in_use,
    };

    let mut found = Vec::new();
    let sizes: HashMap<&str, Option<u64>> = if claims.is_empty() {
        HashMap::new()
    } else {
        let volumes = snapshot.volumes.iter();
        volumes
            .map(|one| (one.meta.name.as_str(), one.capacity_bytes))
            .collect()
    };
    for claim in claims {
        if !in_use.contains(&(claim.meta.namespace.clone(), claim.name())) {
            let size = claim
                .volume
                .as_ref()
                .and_then(|name| *sizes.get(name.as_str())?);
            found.push(of_claim(snapshot, claim, size));
        }
    }
    for volume in &snapshot.volumes {
        let namespace = volume.claim.as_ref().map(|claim| &claim.namespace);
        let is_unused = volume.is_unused() || volume.was_unbound() || volume.phase == "Failed";
        // The provisioner is about to delete a released one.
        let stays = volume.phase != "Released" || volume.reclaim_policy == "Retain";
        if is_unused && stays && !volume.is_fenced() && (only.is_none() || only == namespace) {
            found.push(of_volume(snapshot, volume));
        }
    }
    found.sort_by_key(|one| std::cmp::Reverse(one.bytes));
    Some(Known::Value(found))
}

fn age(snapshot: &Snapshot, created: Option<Timestamp>) -> Option<i64> {
    Some(snapshot.taken_at.duration_since(created?).as_secs().max(0))
}

fn of_claim(snapshot: &Snapshot, claim: &Claim, size: Option<u64>) -> UnusedVolume {
    let meta = &claim.meta;
    let set = owner(snapshot, &meta.namespace, &meta.name).map(|(set, _)| set);
    let keys = [
        "app.kubernetes.io/instance",
        "release",
        "app.kubernetes.io/name",
        "app",
    ];
    let label = keys.iter().find_map(|key| meta.labels.get(*key));
    let origin = if meta.labels.contains_key(SAVED_LABEL) {
        "saved by `debug`".to_owned()
    } else if claim.phase == "Lost" {
        "Lost: it has no volume".to_owned()
    } else if let Some(set) = set {
        format!("of statefulset/{set}, which is scaled down")
    } else if let Some(application) = claim.release.as_ref().or(label) {
        format!("of {}", name_or_quote(application))
    } else {
        "of unknown origin".to_owned()
    };
    UnusedVolume {
        name: format!("pvc/{}", meta.name),
        namespace: Some(meta.namespace.clone()),
        bytes: claim
            .capacity_bytes
            .or(size)
            .filter(|_| claim.phase != "Lost"),
        age_seconds: age(snapshot, meta.created),
        origin,
        statefulset: set.map(str::to_owned),
        is_kept: false,
    }
}

fn of_volume(snapshot: &Snapshot, volume: &Volume) -> UnusedVolume {
    let is_kept = volume.meta.labels.contains_key(RETAINED_LABEL);
    let former = volume.claim.as_ref();
    let origin = match former {
        Some(claim) if is_kept => format!("kept from pvc/{}", claim.name),
        Some(claim) => format!("{}, was pvc/{}", volume.phase, claim.name),
        None => "unbound, and may have data".to_owned(),
    };
    let set = former.and_then(|claim| owner(snapshot, &claim.namespace, claim.name.as_str()));
    UnusedVolume {
        name: format!("pv/{}", volume.meta.name),
        namespace: former.map(|claim| claim.namespace.clone()),
        bytes: volume.capacity_bytes,
        age_seconds: age(snapshot, volume.meta.created),
        origin,
        statefulset: set.map(|(set, _)| set.to_owned()),
        is_kept,
    }
}
