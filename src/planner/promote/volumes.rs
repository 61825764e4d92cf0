//! The volumes that two members exchange: which belong together, and whether each member can start
//! with those of the other.

use super::fence::START_TIMEOUT;
use crate::model::{
    Claim, ClaimTemplate, Node, NodeName, Objection, PodName, Resource, Rule, Volume, Workload,
};
use crate::phrase::{Text, kubectl, quantity, text};
use crate::plan::{
    Check, DownMember, Effect, MemberIs, ObjectRef, Rebinding, ReboundClaim, Step, Undo,
};
use crate::planner::Situation;
use crate::planner::migrate::scheduling_conflicts;

/// The only finalizer that is known to be removed from a PVC that no pod uses.
/// <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#storage-object-in-use-protection>
const PROTECTION: &str = "kubernetes.io/pvc-protection";

/// The volumes that two members exchange, and why.
pub(in crate::planner) struct VolumeExchange<'a> {
    pub(in crate::planner) reason: String,
    pub(super) primary: PodName,
    candidate: PodName,
    pairs: Vec<Pair<'a>>,
    /// Why the candidate cannot start with the volumes of the primary now.
    pub(super) delay: Option<String>,
}

/// Two volumes that their servers mount at the same place.
struct Pair<'a> {
    of_primary: MemberVolume<'a>,
    of_candidate: MemberVolume<'a>,
}

#[derive(Clone, Copy)]
struct MemberVolume<'a> {
    claim: &'a Claim,
    volume: &'a Volume,
}

impl MemberVolume<'_> {
    /// Describes this PVC with the PV of the `other` member.
    fn replaced_by(self, other: Self) -> ReboundClaim {
        ReboundClaim {
            name: self.claim.meta.name.clone(),
            from: ObjectRef::of(&self.volume.meta),
            to: ObjectRef::of(&other.volume.meta),
            data_since: other.claim.meta.created,
        }
    }

    /// Whether this PVC can be deleted, and created again with the PV of the `other` member.
    fn check_replaceable_by(self, other: Self) -> Result<(), Objection> {
        let name = &self.claim.meta.name;
        if !self
            .claim
            .access_modes
            .iter()
            .all(|mode| other.volume.access_modes.contains(mode))
        {
            let reason = format!(
                "pv/{} lacks an access mode of pvc/{name}",
                other.volume.meta.name
            );
            return Err(Rule::Target.permanent(reason));
        }
        if let Some(finalizer) = self
            .claim
            .meta
            .finalizers
            .iter()
            .find(|finalizer| *finalizer != PROTECTION)
        {
            return Err(Rule::Claim.permanent(format!("pvc/{name} has the finalizer {finalizer}")));
        }
        Ok(())
    }
}

impl<'a> VolumeExchange<'a> {
    /// Pairs the volumes.
    ///
    /// # Errors
    /// If they cannot be exchanged.
    pub(in crate::planner) fn new(
        situation: &Situation<'a>,
        primary: &PodName,
        candidate: &PodName,
        reason: String,
    ) -> Result<Self, Objection> {
        let requirement =
            format!("{primary} must get the volumes of {candidate}, because {reason}");
        let explain = |objection: Objection| objection.requirement(&requirement);
        let pairs = pair_volumes(situation, primary, candidate).map_err(explain)?;
        let mut exchange = Self {
            reason,
            primary: primary.clone(),
            candidate: candidate.clone(),
            pairs,
            delay: None,
        };
        exchange.check_fit(situation).map_err(explain)?;
        exchange.delay =
            exchange.why_unschedulable(situation, candidate, |pair| pair.of_primary.volume);
        Ok(exchange)
    }

    /// Whether the primary can start with the volumes of the candidate.
    fn check_fit(&self, situation: &Situation<'_>) -> Result<(), Objection> {
        let set = situation.set_of(self.primary.as_str());
        for (pair, template) in self.pairs.iter().zip(&set.claim_templates) {
            self.check_size(situation, pair.of_candidate, template)?;
            pair.of_primary.check_replaceable_by(pair.of_candidate)?;
            pair.of_candidate.check_replaceable_by(pair.of_primary)?;
        }
        if let Some(why) =
            self.why_unschedulable(situation, &self.primary, |pair| pair.of_candidate.volume)
        {
            return Err(Rule::Target.permanent(format!("{} could not start: {why}", self.primary)));
        }
        Ok(())
    }

    fn check_size(
        &self,
        situation: &Situation<'_>,
        of_candidate: MemberVolume<'_>,
        template: &ClaimTemplate,
    ) -> Result<(), Objection> {
        let needed = template.size_bytes.unwrap_or_default();
        let Some(capacity) = of_candidate.volume.capacity_bytes else {
            return Ok(());
        };
        if capacity >= needed {
            return Ok(());
        }

        // Exact quantities: rounded ones may be equal, and a resize to a rounded size is too small.
        let size = quantity(needed);
        let claim = &of_candidate.claim.meta.name;
        let set = situation.set_of(self.candidate.as_str());
        let resize = if set.claim_templates.len() > 1 {
            let template = claim
                .strip_suffix(&format!("-{}", self.candidate))
                .unwrap_or(claim);
            kubectl(
                "stateful resize {} --size {} --pvc {} -n {}",
                &[&set.meta.name, &size, &template, situation.namespace()],
            )
        } else {
            kubectl(
                "stateful resize {} --size {} -n {}",
                &[&set.meta.name, &size, situation.namespace()],
            )
        };
        let reason = format!(
            "pvc/{claim} has {}, and the primary asks for {size}",
            quantity(capacity)
        );
        Err(Rule::Target
            .permanent(reason)
            .fix(text!("expand it first: {}", resize)))
    }

    /// Why no node could run a member with one side of the volumes.
    fn why_unschedulable(
        &self,
        situation: &Situation<'_>,
        member: &PodName,
        side: fn(&Pair<'a>) -> &'a Volume,
    ) -> Option<String> {
        let set = situation.set_of(member.as_str());
        let mut volumes: Vec<&Volume> = self.pairs.iter().map(side).collect();
        for (_, claim) in &set.plain_claims {
            if let Some((_, volume)) = situation.snapshot.volume_of(set, claim.as_str()) {
                volumes.push(volume);
            }
        }

        let stopped = [&self.primary, &self.candidate];
        let reaches_volumes =
            |node: &&Node| volumes.iter().all(|volume| volume.is_accessible_from(node));
        let mut reasons = Vec::new();
        for node in situation.snapshot.nodes.iter().filter(reaches_volumes) {
            match scheduling_conflicts(situation, set, node, &stopped).as_slice() {
                [] => return None,
                [why, ..] => reasons.push(format!("node/{}: {why}", node.meta.name)),
            }
        }
        Some(
            reasons
                .into_iter()
                .next()
                .unwrap_or_else(|| "no node has all its volumes".to_owned()),
        )
    }

    /// The note that says what happens, and why this way.
    pub(super) fn note(&self) -> Text {
        let Self {
            primary,
            candidate,
            reason,
            ..
        } = self;
        text!("{primary} stays the primary, and gets the volumes of {candidate}, because {reason}")
    }

    /// Describes a candidate that stays fenced with the volumes of the old primary, until
    /// `awaited_node` can run it.
    pub(super) fn fenced_candidate(
        &self,
        situation: &Situation<'_>,
        awaited_node: Option<&NodeName>,
    ) -> DownMember {
        // A member that must be rebuilt waits for no node.
        let node = if can_rejoin(situation) {
            awaited_node
        } else {
            None
        };
        let is_cordoned = node
            .and_then(|name| situation.node(name))
            .is_some_and(|node| node.is_ready() && node.unschedulable);
        DownMember {
            pod: self.candidate.clone(),
            node: node.cloned(),
            is_cordoned,
            is_fenced: true,
        }
    }

    /// The step that gives the primary the volumes of the candidate, or the candidate those of the
    /// primary.
    pub(in crate::planner) fn rebind(&self, member: &PodName, fenced: bool) -> Step {
        let is_primary = *member == self.primary;
        let source = if is_primary {
            &self.candidate
        } else {
            &self.primary
        };
        let claim = |pair: &Pair<'_>| {
            if is_primary {
                pair.of_primary.replaced_by(pair.of_candidate)
            } else {
                pair.of_candidate.replaced_by(pair.of_primary)
            }
        };
        let mut step = rebind_step(Rebinding {
            member: member.clone(),
            source: source.clone(),
            claims: self.pairs.iter().map(claim).collect(),
            fenced,
        });
        if !fenced {
            step.ensures
                .push(Check::Member(member.clone(), MemberIs::NotFailing));
            step.ensures
                .push(Check::Member(member.clone(), MemberIs::Ready));
        }
        step
    }

    /// The step that returns its own volumes to a primary that does not start with the others.
    pub(super) fn way_back(&self) -> Step {
        let claim = |pair: &Pair<'_>| ReboundClaim {
            name: pair.of_primary.claim.meta.name.clone(),
            ..pair.of_candidate.replaced_by(pair.of_primary)
        };
        rebind_step(Rebinding {
            member: self.primary.clone(),
            source: self.primary.clone(),
            claims: self.pairs.iter().map(claim).collect(),
            fenced: false,
        })
    }
}

fn rebind_step(rebinding: Rebinding) -> Step {
    let undo = Undo::NotNeeded {
        why: "another exchange reverts it".to_owned(),
    };
    Step::idempotent(Effect::Rebind(Box::new(rebinding)), undo, START_TIMEOUT)
}

/// Whether the volumes of an old primary can become those of a replica in a later run.
pub(super) fn can_rejoin(situation: &Situation<'_>) -> bool {
    situation
        .engine
        .promoter
        .as_ref()
        .is_some_and(|promoter| promoter.rejoins_after_exchange)
}

/// Pairs the volumes of two members by the place where their servers find them.
fn pair_volumes<'a>(
    situation: &Situation<'a>,
    primary: &PodName,
    candidate: &PodName,
) -> Result<Vec<Pair<'a>>, Objection> {
    for kind in [Resource::Claims, Resource::Volumes, Resource::Nodes] {
        if let Some(gap) = situation.snapshot.gap(kind) {
            return Err(Rule::NotRead.unknown(gap.to_string()));
        }
    }
    for member in [primary, candidate] {
        if let Some(objection) = check_data_on_templates(situation, member) {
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
    if own_set.claim_templates.len() != other_set.claim_templates.len() {
        return Err(differ());
    }

    let mut pairs = Vec::new();
    for own in &own_set.claim_templates {
        let places = data_places(situation, own_set, own).ok_or_else(differ)?;
        let matching = other_set
            .claim_templates
            .iter()
            .filter(|other| data_places(situation, other_set, other).as_ref() == Some(&places));
        // Volumes that the server does not mount all match, and are told apart by their names.
        let other = matching
            .min_by_key(|other| other.name != own.name)
            .ok_or_else(differ)?;
        pairs.push(Pair {
            of_primary: find_volume(situation, own, primary)?,
            of_candidate: find_volume(situation, other, candidate)?,
        });
    }
    Ok(pairs)
}

fn find_volume<'a>(
    situation: &Situation<'a>,
    template: &ClaimTemplate,
    member: &PodName,
) -> Result<MemberVolume<'a>, Objection> {
    let name = format!("{}-{member}", template.name);
    let set = situation.set_of(member.as_str());
    for (claim, volume) in situation.snapshot.volumes_of(set, member) {
        if claim.meta.name == name && claim.meta.deleting.is_none() {
            return Ok(MemberVolume { claim, volume });
        }
    }
    Err(Rule::Claim.permanent(format!("pvc/{name} has no volume")))
}

/// Only the PVCs of templates are exchanged. The others are in a manifest, which may name their
/// volumes.
fn check_data_on_templates(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let set = situation.set_of(member.as_str());
    let name = situation.container_of(member);
    let server = set
        .template
        .containers
        .iter()
        .find(|container| container.name == name)?;
    let is_mounted = |template: &ClaimTemplate| {
        server
            .mounts
            .iter()
            .any(|(volume, _)| *volume == template.name)
    };
    let has_template = set.claim_templates.iter().any(is_mounted);
    let has_data = |path: &String| match &server.data_directory {
        Some(directory) => directory.starts_with(path),
        None => !has_template,
    };

    for (name, claim) in &set.plain_claims {
        if server
            .mounts
            .iter()
            .any(|(volume, path)| volume == name && has_data(path))
        {
            return Some(Rule::Claim.permanent(format!(
                "the data of {member} is on pvc/{claim}, which is from no volumeClaimTemplate"
            )));
        }
    }
    if !has_template {
        return Some(Rule::Claim.permanent(format!("{member} has no PVC")));
    }
    None
}

/// The mount paths and subpaths of a volume in the server's container, and its data directory.
/// `None` if one of them has a variable, which may be the name of the pod.
fn data_places<'s>(
    situation: &Situation<'_>,
    set: &'s Workload,
    template: &ClaimTemplate,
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
        if *volume == template.name {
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
