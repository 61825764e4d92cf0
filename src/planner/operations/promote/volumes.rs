//! The volumes that two members exchange: whether each member can start with the other's volumes,
//! and the steps that rebind them.

use super::{Promote, capacity};
use crate::analyze::facts::scheduling::conflicts;
use crate::model::{Node, NodeName, Objection, PodName, RELOCATION_TAINT, Rule, Volume};
use crate::phrase::{Text, kubectl, list, quantity, text};
use crate::plan::{DownMember, Effect, ObjectRef, Rebinding, ReboundClaim, Step, Undo};
use crate::planner::Situation;
use crate::planner::parts::fence::REQUEST_TIMEOUT;
use crate::planner::parts::volume_pairs::{
    MemberVolume, Pair, claims_with_named_directories, pair_volumes,
};

/// The volumes that two members exchange, and why.
pub(in crate::planner) struct VolumeExchange<'a> {
    pub(in crate::planner) reason: String,
    pub(super) primary: PodName,
    candidate: PodName,
    pairs: Vec<Pair<'a>>,
    /// Why the candidate cannot start with the volumes of the primary now.
    pub(super) delay: Option<String>,
}

impl Pair<'_> {
    /// The reclaim policy belongs to a PV, but an administrator has set it for the primary's data.
    fn would_lose_retain(&self) -> bool {
        self.of_primary.volume.own_reclaim_policy() == "Retain"
            && self.of_candidate.volume.own_reclaim_policy() != "Retain"
    }
}

impl MemberVolume<'_> {
    /// Describes this PVC with the PV of the `other` member.
    fn replaced_by(self, other: Self) -> ReboundClaim {
        ReboundClaim {
            name: self.claim.meta.name.clone(),
            from: ObjectRef::of(&self.volume.meta),
            to: ObjectRef::of(&other.volume.meta),
            data_since: other.claim.meta.created,
            keeps_retain: false,
        }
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
        let named = claims_with_named_directories(&self.pairs);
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
        let mut found: Vec<_> = self
            .pairs
            .iter()
            .flat_map(Pair::check_access_modes)
            .collect();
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

    /// Notes on what is different after the exchange.
    pub(super) fn lasting_notes(&self, situation: &Situation<'_>) -> Vec<Text> {
        let mut notes = vec![self.node_note(situation)];
        for pair in &self.pairs {
            notes.extend(capacity::note(situation, &self.primary, pair));
            if pair.would_lose_retain() {
                notes.push(text!(
                    "pv/{} gets the reclaim policy Retain, which the present volume of {} has",
                    pair.of_candidate.volume.meta.name,
                    self.primary
                ));
            }
            notes.extend(pair.of_primary.manifest_note(pair.of_candidate));
            notes.extend(pair.of_candidate.manifest_note(pair.of_primary));
        }
        let named = claims_with_named_directories(&self.pairs);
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

    fn node_note(&self, situation: &Situation<'_>) -> Text {
        let primary = &self.primary;
        let present = situation.node_of(primary);
        let note = match situation.pinned_node_of(&self.candidate) {
            Some(node) if present == Some(&node) => text!("{primary} will run on {node} again"),
            Some(node) => text!("{primary} will run on {node}"),
            None => text!("the scheduler chooses the next node of {primary}"),
        };
        note.essential()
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
                ReboundClaim {
                    keeps_retain: pair.would_lose_retain(),
                    ..pair.of_primary.replaced_by(pair.of_candidate)
                }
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

/// The nodes without the taints by which other runs reserve them for a moment.
fn unreserved_nodes(situation: &Situation<'_>) -> Vec<Node> {
    let mut nodes = situation.snapshot.nodes.clone();
    for node in &mut nodes {
        node.taints
            .retain(|taint| !taint.key.starts_with(RELOCATION_TAINT));
    }
    nodes
}
