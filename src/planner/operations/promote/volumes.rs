//! The volumes that two members exchange: which belong together, and whether each member can start
//! with those of the other.

use std::path::Path;

use super::{Promote, capacity};
use crate::analyze::facts::scheduling::conflicts;
use crate::model::{
    Claim, Node, NodeName, Objection, PodName, RELOCATION_TAINT, Rule, Volume, Workload,
};
use crate::phrase::{Text, kubectl, list, quantity, text};
use crate::plan::{DownMember, Effect, ObjectRef, Rebinding, ReboundClaim, Step, Undo};
use crate::planner::Situation;
use crate::planner::parts::access;
use crate::planner::parts::fence::REQUEST_TIMEOUT;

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
pub(super) struct Pair<'a> {
    pub(super) of_primary: MemberVolume<'a>,
    pub(super) of_candidate: MemberVolume<'a>,
}

#[derive(Clone, Copy)]
pub(super) struct MemberVolume<'a> {
    /// The name of the volume in the pod.
    pub(super) name: &'a str,
    pub(super) claim: &'a Claim,
    pub(super) volume: &'a Volume,
    /// Whether the PVC is from no volumeClaimTemplate, and so has a manifest of its own.
    is_plain: bool,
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

    /// The fields in which a plain PVC may differ from its manifest, once it has the `other` PV.
    fn manifest_note(self, other: Self) -> Option<Text> {
        if !self.is_plain {
            return None;
        }

        let next = other.volume;
        let mut fields = vec![format!("volumeName to {}", next.meta.name)];
        if next.class != self.volume.class {
            fields.push(format!("storageClassName to {:?}", next.class));
        }
        if let Some(capacity) = next.capacity_bytes
            && Some(capacity) < self.claim.requested_bytes
        {
            fields.push(format!("storage to {}", quantity(capacity)));
        }
        Some(text!(
            "in the manifest of pvc/{}, change {}, if set: applying an old value can fail, and \
             forcing it deletes the PVC",
            self.claim.meta.name,
            list(&fields)
        ))
    }
}

impl<'a> VolumeExchange<'a> {
    /// Pairs the volumes of a cluster that is down.
    ///
    /// # Errors
    /// If they cannot be exchanged.
    pub(in crate::planner) fn new(
        situation: &Situation<'a>,
        primary: &PodName,
        candidate: &PodName,
        reason: String,
    ) -> Result<Self, Objection> {
        let exchange = Self::paired(situation, primary, candidate, reason)?;
        match exchange.obstacles(situation).into_iter().next() {
            Some(objection) => Err(objection),
            None => Ok(exchange),
        }
    }

    /// Pairs the volumes. The caller checks the [`Self::objections`].
    ///
    /// # Errors
    /// If a volume has no counterpart.
    pub(super) fn paired(
        situation: &Situation<'a>,
        primary: &PodName,
        candidate: &PodName,
        reason: String,
    ) -> Result<Self, Objection> {
        let mut exchange = Self {
            reason,
            primary: primary.clone(),
            candidate: candidate.clone(),
            pairs: Vec::new(),
            delay: None,
        };
        exchange.pairs = pair_volumes(situation, primary, candidate)
            .map_err(|objection| exchange.explain(objection))?;
        // Writes have resumed when the candidate starts, so it can wait for another run.
        let nodes = unreserved_nodes(situation);
        exchange.delay =
            exchange.why_unschedulable(situation, &nodes, candidate, |pair| pair.of_primary.volume);
        Ok(exchange)
    }

    fn explain(&self, objection: Objection) -> Objection {
        objection.requirement(format!(
            "{} must get the volumes of {}, because {}",
            self.primary, self.candidate, self.reason
        ))
    }

    /// All reasons against the exchange. A failover is refused only if the primary could not start,
    /// and has [`Self::lasting_notes`] for the rest.
    pub(super) fn objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        let mut found = self.obstacles(situation);
        if request.failover.is_some() {
            return found;
        }

        for pair in &self.pairs {
            found.extend(capacity::check_template(
                situation,
                &self.primary,
                &self.candidate,
                pair,
            ));
            found.extend(capacity::check_free_space(situation, &self.candidate, pair));
        }
        let named = self.claims_with_named_directories();
        if !named.is_empty() {
            found.push(Rule::NamedDirectory.permanent(format!(
                "the provisioner names directories after {}, and an exchange swaps them",
                list(&named)
            )));
        }
        found
    }

    /// Why the primary cannot start with the volumes of the candidate.
    fn obstacles(&self, situation: &Situation<'_>) -> Vec<Objection> {
        let mut found = Vec::new();
        for pair in &self.pairs {
            found.extend(pair.of_primary.check_replaceable_by(pair.of_candidate));
            found.extend(pair.of_candidate.check_replaceable_by(pair.of_primary));
        }
        found.extend(self.check_node_for_primary(situation));
        found
            .into_iter()
            .map(|objection| self.explain(objection))
            .collect()
    }

    fn check_node_for_primary(&self, situation: &Situation<'_>) -> Option<Objection> {
        let reason_on = |nodes: &[Node]| {
            let why = self.why_unschedulable(situation, nodes, &self.primary, |pair| {
                pair.of_candidate.volume
            })?;
            Some(format!("{} could not start: {why}", self.primary))
        };
        let reason = reason_on(&situation.snapshot.nodes)?;

        if let Some(lasting) = reason_on(&unreserved_nodes(situation)) {
            return Some(Rule::Target.permanent(lasting));
        }
        Some(Rule::Target.transient(reason).fix(text!(
            "wait until the run that has set this taint removes it; if that run was interrupted, \
             {} shows how to end it",
            kubectl("stateful status -A --probe", &[])
        )))
    }

    /// The PVCs that would leave a directory with their name to the other member.
    fn claims_with_named_directories(&self) -> Vec<String> {
        self.pairs
            .iter()
            .flat_map(|pair| [pair.of_primary, pair.of_candidate])
            .filter(|side| side.volume.is_named_after(&side.claim.meta.name))
            .map(|side| format!("pvc/{}", side.claim.meta.name))
            .collect()
    }

    /// Notes on what is different after the exchange.
    pub(super) fn lasting_notes(&self, situation: &Situation<'_>) -> Vec<Text> {
        let mut notes = Vec::new();
        for pair in &self.pairs {
            notes.extend(capacity::note(situation, &self.primary, pair));
            notes.extend(pair.of_primary.manifest_note(pair.of_candidate));
            notes.extend(pair.of_candidate.manifest_note(pair.of_primary));
        }
        let named = self.claims_with_named_directories();
        if !named.is_empty() {
            notes.push(
                text!(
                    "do not delete {}: a new PVC of the same name gets the directory of the other \
                 member",
                    list(&named)
                )
                .essential(),
            );
        }
        notes
    }

    /// Why no node could run a member with one side of the volumes.
    fn why_unschedulable(
        &self,
        situation: &Situation<'_>,
        nodes: &[Node],
        member: &PodName,
        side: fn(&Pair<'a>) -> &'a Volume,
    ) -> Option<String> {
        let set = situation.set_of(member.as_str());
        let mut volumes: Vec<&Volume> = self.pairs.iter().map(side).collect();
        let exchanged = situation.snapshot.own_claims(set, member);
        for (_, claim) in &set.plain_claims {
            if exchanged.iter().all(|(_, name)| *name != claim.0)
                && let Some((_, volume)) = situation.snapshot.volume_of(set, claim.as_str())
            {
                volumes.push(volume);
            }
        }

        let stopped = [&self.primary, &self.candidate];
        let reaches_volumes =
            |node: &&Node| volumes.iter().all(|volume| volume.is_accessible_from(node));
        let mut reasons = Vec::new();
        for node in nodes.iter().filter(reaches_volumes) {
            match conflicts(situation.snapshot, set, &volumes, node, &stopped).as_slice() {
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
        rebind_step(Rebinding {
            member: member.clone(),
            source: source.clone(),
            claims: self.pairs.iter().map(claim).collect(),
            fenced,
        })
    }

    /// The step that returns its own volumes to a member. The data of the candidate may have been
    /// promoted, so it is fenced.
    pub(super) fn give_back(&self, member: &PodName) -> Step {
        let is_primary = *member == self.primary;
        let mut claims = Vec::new();
        for Pair {
            of_primary,
            of_candidate,
        } in &self.pairs
        {
            let (own, other) = if is_primary {
                (of_primary, of_candidate)
            } else {
                (of_candidate, of_primary)
            };
            claims.push(ReboundClaim {
                name: own.claim.meta.name.clone(),
                ..other.replaced_by(*own)
            });
        }
        rebind_step(Rebinding {
            member: member.clone(),
            source: member.clone(),
            claims,
            fenced: !is_primary,
        })
    }
}

fn rebind_step(rebinding: Rebinding) -> Step {
    let undo = Undo::not_needed("another exchange reverts it");
    Step::idempotent(Effect::Rebind(Box::new(rebinding)), undo, REQUEST_TIMEOUT)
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

/// The nodes without the taints by which other runs reserve them for a moment.
fn unreserved_nodes(situation: &Situation<'_>) -> Vec<Node> {
    let mut nodes = situation.snapshot.nodes.clone();
    for node in &mut nodes {
        node.taints
            .retain(|taint| !taint.key.starts_with(RELOCATION_TAINT));
    }
    nodes
}
