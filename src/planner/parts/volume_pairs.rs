//! Which volumes of two members belong together in an exchange.

use std::path::Path;

use super::access;
use crate::analyze::facts::scheduling::{Conflict, conflicts};
use crate::model::{Claim, Objection, PodName, Rule, Volume, Workload};
use crate::planner::Situation;

/// Two volumes that their servers mount at the same place.
pub(crate) struct Pair<'a> {
    pub(crate) of_primary: MemberVolume<'a>,
    pub(crate) of_candidate: MemberVolume<'a>,
}

#[derive(Clone, Copy)]
pub(crate) struct MemberVolume<'a> {
    /// The name of the volume in the pod.
    pub(crate) name: &'a str,
    pub(crate) claim: &'a Claim,
    pub(crate) volume: &'a Volume,
    /// Whether the PVC is from no volumeClaimTemplate, and so has a manifest of its own.
    pub(crate) is_plain: bool,
}

impl MemberVolume<'_> {
    /// Why this PVC cannot be deleted, and created again with the PV of the `other` member.
    fn check_replaceable_by(self, other: Self) -> Vec<Objection> {
        let name = &self.claim.meta.name;
        let mut found = Vec::new();
        for mode in &self.claim.access_modes {
            if !other.volume.access_modes.contains(mode) {
                found.push(Rule::Target.permanent(format!(
                    "pv/{} lacks the access mode {mode} of pvc/{name}",
                    other.volume.meta.name
                )));
            }
        }
        found
    }
}

impl Pair<'_> {
    /// Why one of the two PVCs cannot be bound to the other PV.
    pub(crate) fn check_access_modes(&self) -> Vec<Objection> {
        let mut found = self.of_primary.check_replaceable_by(self.of_candidate);
        found.extend(self.of_candidate.check_replaceable_by(self.of_primary));
        found
    }

    /// The capacity of the candidate's volume and the size in the template of the primary, if that
    /// volume is too small for the template.
    pub(crate) fn missing_size(
        &self,
        situation: &Situation<'_>,
        primary: &PodName,
    ) -> Option<(u64, u64)> {
        let mut templates = situation.set_of(primary.as_str()).claim_templates.iter();
        let needed = (templates.find(|one| one.name == self.of_primary.name)?).size_bytes?;
        let capacity = self.of_candidate.volume.capacity_bytes?;
        (capacity < needed).then_some((capacity, needed))
    }
}

/// Whether the storage and the nodes of two members, and the permissions of the user, allow an
/// exchange that needs no override. What passes, such as a cordon or a lack of free space, may
/// still be against it.
pub(crate) fn are_exchangeable(
    situation: &Situation<'_>,
    primary: &PodName,
    candidate: &PodName,
) -> bool {
    let Ok(pairs) = pair_volumes(situation, primary, candidate) else {
        return false;
    };
    let fits = |pair: &Pair<'_>| {
        pair.check_access_modes().is_empty() && pair.missing_size(situation, primary).is_none()
    };
    let set = situation.set_of(primary.as_str());
    let volumes: Vec<&Volume> = pairs.iter().map(|pair| pair.of_candidate.volume).collect();
    let snapshot = situation.snapshot;
    let could_run_primary = |node| {
        let found = conflicts(snapshot, set, &volumes, node, &[primary, candidate]);
        !found.iter().any(Conflict::is_lasting)
    };
    pairs.iter().all(fits)
        && claims_with_named_directories(&pairs).is_empty()
        && (snapshot.nodes.is_empty() || snapshot.nodes.iter().any(could_run_primary))
}

/// The PVCs that would leave a directory with their name to the other member.
pub(crate) fn claims_with_named_directories(pairs: &[Pair<'_>]) -> Vec<String> {
    pairs
        .iter()
        .flat_map(|pair| [pair.of_primary, pair.of_candidate])
        .filter(|side| side.volume.is_named_after(&side.claim.meta.name))
        .map(|side| format!("pvc/{}", side.claim.meta.name))
        .collect()
}

/// Pairs the volumes of two members by the place where their servers find them.
pub(crate) fn pair_volumes<'a>(
    situation: &Situation<'a>,
    primary: &PodName,
    candidate: &PodName,
) -> Result<Vec<Pair<'a>>, Objection> {
    if let Some(objection) = access::check_rebinding(situation) {
        return Err(objection);
    }
    for member in [primary, candidate] {
        if let Some(objection) = check_data_on_own_claims(situation, member) {
            return Err(objection);
        }
    }

    let own_set = situation.set_of(primary.as_str());
    let other_set = situation.set_of(candidate.as_str());
    let differ = || {
        Rule::Claim.permanent(format!(
            "{primary} and {candidate} keep their data at different places in their volumes"
        ))
    };
    let own_volumes = find_volumes(situation, primary)?;
    let other_volumes = find_volumes(situation, candidate)?;
    if own_volumes.len() != other_volumes.len() {
        return Err(Rule::Claim.permanent(format!(
            "the number of PVCs differs: {primary} has {}, {candidate} has {}",
            own_volumes.len(),
            other_volumes.len()
        )));
    }

    let mut pairs: Vec<Pair<'a>> = Vec::new();
    for own in own_volumes {
        let places = data_places(situation, own_set, own.name).ok_or_else(differ)?;
        let matching = other_volumes.iter().filter(|other| {
            data_places(situation, other_set, other.name).as_ref() == Some(&places)
        });
        // Volumes that the server does not mount all match, so their names decide.
        let other = matching
            .min_by_key(|other| other.name != own.name)
            .ok_or_else(differ)?;
        if pairs
            .iter()
            .any(|pair| pair.of_candidate.name == other.name)
        {
            return Err(differ());
        }
        pairs.push(Pair {
            of_primary: own,
            of_candidate: *other,
        });
    }
    Ok(pairs)
}

fn find_volumes<'a>(
    situation: &Situation<'a>,
    member: &PodName,
) -> Result<Vec<MemberVolume<'a>>, Objection> {
    let set = situation.set_of(member.as_str());
    let mut found = Vec::new();
    for (name, claim_name) in situation.snapshot.own_claims(set, member) {
        let Some((claim, volume)) = situation.snapshot.volume_of(set, &claim_name) else {
            return Err(Rule::Claim.permanent(format!("pvc/{claim_name} has no volume")));
        };
        if claim.meta.deleting.is_some() {
            return Err(Rule::Claim.permanent(format!("pvc/{claim_name} is terminating")));
        }
        found.push(MemberVolume {
            name,
            claim,
            volume,
            is_plain: set.has_plain_claim(&claim_name),
        });
    }
    Ok(found)
}

/// Only the PVCs that belong to one member are exchanged.
fn check_data_on_own_claims(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let set = situation.set_of(member.as_str());
    let server = situation.server_template(member)?;
    let own_claims = situation.snapshot.own_claims(set, member);
    let is_own = |volume: &str| own_claims.iter().any(|(own, _)| *own == volume);
    let mounts_own = server.mounts.iter().any(|(volume, _)| is_own(volume));
    let has_data = |path: &String| match &server.data_directory {
        Some(directory) => Path::new(directory).starts_with(path),
        None => !mounts_own,
    };

    for (name, claim) in &set.plain_claims {
        if server
            .mounts
            .iter()
            .any(|(volume, path)| volume == name && !is_own(volume) && has_data(path))
        {
            return Some(Rule::Claim.permanent(format!(
                "the data of {member} is on pvc/{claim}, which is shared, or mounted beside a \
                 volumeClaimTemplate"
            )));
        }
    }
    if !mounts_own {
        return Some(Rule::Claim.permanent(format!("{member} has no PVC")));
    }
    None
}

/// The mount paths and subpaths of a volume in the server's container, and its data directory.
/// `None` if one of them has a variable, which may be the name of the pod.
fn data_places<'s>(
    situation: &Situation<'_>,
    set: &'s Workload,
    volume_name: &str,
) -> Option<Vec<&'s str>> {
    let name = situation
        .snapshot
        .pods_of(&[set])
        .first()
        .and_then(|pod| situation.container(pod));
    let containers = &set.template.containers;
    let server = containers
        .iter()
        .find(|container| Some(&container.name) == name.as_ref())
        .or(containers.first())?;

    let mut places = Vec::new();
    for (volume, path) in &server.mounts {
        if volume == volume_name {
            places.push(path);
            places.extend(server.sub_paths.get(path));
        }
    }
    places.extend(&server.data_directory);

    if places.iter().any(|place| place.contains('$')) {
        return None;
    }
    Some(
        places
            .into_iter()
            .map(|place| place.trim_end_matches('/'))
            .collect(),
    )
}
