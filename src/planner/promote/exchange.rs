//! A promotion by exchange of volumes: the primary keeps its name and gets the volumes of the
//! candidate, which gets those of the primary.
//!
//! It is the way wherever a role or a route could not follow another member. No template and no
//! Service changes, so nothing can revert it.

use super::clients::check_route;
use super::phases::{Promoted, only_primaries};
use super::{PlanParts, Promote, failover, role_reset};
use crate::engine::{FailedPrimary, Handover, MemberServer, OldPrimary, Promotion};
use crate::model::{
    Claim, ClaimTemplate, Node, Objection, PodManagement, PodName, Resource, Rule, Volume, Workload,
};
use crate::phrase::{Text, bytes, kubectl, text};
use crate::plan::{
    AbsentMember, AppliedWhen, BoundVolume, Check, Effect, MemberIs, ObjectRef, OnFailure,
    OnInterruption, Outage, Phase, PodIs, Rebinding, ReboundClaim, SafeTo, SetHas, Step, Timeout,
    Undo, UndoRules,
};
use crate::planner::Situation;
use crate::planner::migrate::scheduling_conflicts;

/// Timeout for a member to start. Its volumes may have to be attached to another node.
const START_TIMEOUT: Timeout = Timeout::seconds(600);

/// The only finalizer that is known to let a PVC go.
const PROTECTION: &str = "kubernetes.io/pvc-protection";

/// Why no other member can be the primary in this installation, whatever the state of its members
/// is. Empty if one can.
pub(super) fn why_primary_stays(
    situation: &Situation<'_>,
    primary: &PodName,
    successor: Option<&PodName>,
) -> Vec<Objection> {
    let mut reasons = Vec::from_iter(role_reset::check_fixed_roles(situation));
    let pod = super::clients::pod_or_template(situation, primary);
    reasons.extend(
        situation
            .routes
            .to(primary)
            .value()
            .into_iter()
            .flat_map(|route| check_route(situation, route, &pod)),
    );
    reasons.extend(crate::planner::pooler::check_follow(situation, primary));
    // A template that sets roles has not chosen a primary with a later ordinal.
    let set = situation.set_of(primary.as_str());
    if *primary == set.pod_name(set.first_ordinal) {
        let members = situation
            .database
            .rows
            .iter()
            .filter(|row| row.wanted)
            .map(|row| &row.pod);
        let members = members
            .filter(|pod| *pod == primary || successor.is_none_or(|successor| *pod == successor));
        reasons.extend(role_reset::check_roles_last(situation, members));
    }
    let of_engine = situation
        .engine
        .promoter
        .as_ref()
        .map(|promoter| promoter.why_primary_stays);
    reasons.extend(
        of_engine.and_then(|why| situation.with_answers(|answers| why(answers, set, primary))),
    );
    reasons
}

/// The volumes that two members exchange, and why.
pub(in crate::planner) struct Exchange<'a> {
    pub(in crate::planner) reason: String,
    primary: PodName,
    candidate: PodName,
    /// Each volume of the primary, with that of the candidate at the same place.
    pairs: Vec<(MemberVolume<'a>, MemberVolume<'a>)>,
    /// Why the candidate cannot start with the volumes of the primary now.
    delay: Option<String>,
}

#[derive(Clone, Copy)]
struct MemberVolume<'a> {
    claim: &'a Claim,
    volume: &'a Volume,
}

impl<'a> Exchange<'a> {
    /// Chooses the way of a promotion: `None` if the candidate itself can become the primary.
    ///
    /// # Errors
    /// If it cannot, and the volumes cannot be exchanged either.
    pub(super) fn if_needed(
        situation: &Situation<'a>,
        (primary, candidate): (&PodName, &PodName),
        request: &Promote,
    ) -> Result<Option<Self>, Objection> {
        if !is_possible(situation, request) {
            return Ok(None);
        }
        let reasons =
            request
                .overrides
                .remaining(why_primary_stays(situation, primary, Some(candidate)));
        let Some(reason) = reasons.into_iter().next() else {
            return Ok(None);
        };
        let with_hint = |objection: Objection| Objection {
            hint: objection.hint.or(reason.hint),
            ..objection
        };
        Self::new(situation, (primary, candidate), reason.measured)
            .map(Some)
            .map_err(with_hint)
    }

    /// Pairs the volumes.
    ///
    /// # Errors
    /// If they cannot be exchanged.
    pub(in crate::planner) fn new(
        situation: &Situation<'a>,
        (primary, candidate): (&PodName, &PodName),
        reason: String,
    ) -> Result<Self, Objection> {
        let limit = format!("{primary} must get the volumes of {candidate}, because {reason}");
        let explain = |objection: Objection| objection.limit(&limit);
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
            exchange.why_unschedulable(situation, &exchange.candidate, |pair| pair.0.volume);
        Ok(exchange)
    }

    /// Whether the primary can start with the volumes of the candidate.
    fn check_fit(&self, situation: &Situation<'_>) -> Result<(), Objection> {
        let set = situation.set_of(self.primary.as_str());
        for ((own, other), template) in self.pairs.iter().zip(&set.claim_templates) {
            let needed = template.size_bytes.unwrap_or_default();
            if let Some(capacity) = other
                .volume
                .capacity_bytes
                .filter(|capacity| *capacity < needed)
            {
                let (name, size) = (
                    &situation.set_of(self.candidate.as_str()).meta.name,
                    bytes(needed).replace([' ', 'B'], ""),
                );
                let resize = kubectl(
                    "stateful resize {} --size {} -n {}",
                    &[name, &size, situation.namespace()],
                );
                let measured = format!(
                    "pvc/{} has {}, and the primary asks for {}",
                    other.claim.meta.name,
                    bytes(capacity),
                    bytes(needed)
                );
                return Err(Rule::Target
                    .permanent(measured)
                    .hint(text!("expand it first: {}", resize)));
            }
            for (claim, volume) in [(own.claim, other.volume), (other.claim, own.volume)] {
                if !claim
                    .access_modes
                    .iter()
                    .all(|mode| volume.access_modes.contains(mode))
                {
                    let measured = format!(
                        "pv/{} lacks an access mode of pvc/{}",
                        volume.meta.name, claim.meta.name
                    );
                    return Err(Rule::Target.permanent(measured));
                }
                if let Some(finalizer) = claim.meta.finalizers.iter().find(|one| *one != PROTECTION)
                {
                    return Err(Rule::Claim.permanent(format!(
                        "pvc/{} has the finalizer {finalizer}",
                        claim.meta.name
                    )));
                }
            }
        }
        let why = self.why_unschedulable(situation, &self.primary, |pair| pair.1.volume);
        why.map_or(Ok(()), |why| {
            Err(Rule::Target.permanent(format!("{} could not start: {why}", self.primary)))
        })
    }

    /// Why no node could run a member with one side of the volumes.
    fn why_unschedulable(
        &self,
        situation: &Situation<'_>,
        member: &PodName,
        side: fn(&(MemberVolume<'a>, MemberVolume<'a>)) -> &'a Volume,
    ) -> Option<String> {
        let (set, leaving) = (
            situation.set_of(member.as_str()),
            [&self.primary, &self.candidate],
        );
        let staying = set
            .plain_claims
            .iter()
            .filter_map(|(_, claim)| situation.snapshot.volume_of(set, claim.as_str()));
        let volumes: Vec<&Volume> = self
            .pairs
            .iter()
            .map(side)
            .chain(staying.map(|(_, volume)| volume))
            .collect();
        let reaches_volumes =
            |node: &&Node| volumes.iter().all(|volume| volume.is_accessible_from(node));
        let conflict = |node: &Node| {
            let conflicts = scheduling_conflicts(situation, set, node, &leaving);
            conflicts
                .first()
                .map(|why| format!("node/{}: {why}", node.meta.name))
        };
        let conflicts: Option<Vec<_>> = situation
            .snapshot
            .nodes
            .iter()
            .filter(reaches_volumes)
            .map(conflict)
            .collect();
        Some(
            conflicts?
                .into_iter()
                .next()
                .unwrap_or_else(|| "no node has all its volumes".to_owned()),
        )
    }

    /// The notes that say what happens, and why this way.
    pub(super) fn notes(&self, is_failover: bool) -> Vec<Text> {
        let Self {
            primary,
            candidate,
            reason,
            delay,
            ..
        } = self;
        let way = text!(
            "{primary} stays the primary, and gets the volumes of {candidate}, because {reason}"
        );
        let delay = delay
            .iter()
            .filter(|_| !is_failover)
            .map(|why| text!("{candidate} does not start again in this run ({why})"));
        std::iter::once(way).chain(delay).collect()
    }

    /// The candidate, if it stays fenced with the volumes of the old primary.
    pub(super) fn absent(
        &self,
        situation: &Situation<'_>,
        failed: Option<&FailedPrimary>,
    ) -> Option<AbsentMember> {
        let node = failed.map_or(situation.node_of(&self.primary), FailedPrimary::lost_node);
        let node = node.filter(|_| can_rejoin(situation)).cloned();
        (failed.is_some() || self.delay.is_some()).then(|| AbsentMember {
            pod: self.candidate.clone(),
            is_cordoned: node
                .iter()
                .filter_map(|name| situation.node(name))
                .any(|node| node.is_ready() && node.unschedulable),
            node,
            is_fenced: true,
        })
    }

    /// The step that gives the primary the volumes of the candidate, or the candidate those of the
    /// primary.
    pub(in crate::planner) fn rebind(&self, member: &PodName, fenced: bool) -> Step {
        let claim = |(of_primary, of_candidate): &(MemberVolume<'_>, MemberVolume<'_>)| {
            let (own, other) = if *member == self.primary {
                (of_primary, of_candidate)
            } else {
                (of_candidate, of_primary)
            };
            ReboundClaim {
                name: own.claim.meta.name.clone(),
                from: ObjectRef::of(&own.volume.meta),
                to: ObjectRef::of(&other.volume.meta),
                data_since: other.claim.meta.created,
            }
        };
        let source = if *member == self.primary {
            &self.candidate
        } else {
            &self.primary
        };
        let claims = self.pairs.iter().map(claim).collect();
        let rebinding = Rebinding {
            member: member.clone(),
            source: source.clone(),
            claims,
            fenced,
        };
        let undo = Undo::NotNeeded {
            why: "another exchange reverts it".to_owned(),
        };
        let started =
            [MemberIs::NotFailing, MemberIs::Ready].map(|is| Check::Member(member.clone(), is));
        let ensures = if fenced { Vec::new() } else { started.to_vec() };
        Step {
            ensures,
            ..Step::idempotent(Effect::Rebind(Box::new(rebinding)), undo, START_TIMEOUT)
        }
    }

    /// The step that returns its own volumes to a primary that does not start with the others.
    fn way_back(&self) -> Step {
        let mut step = self.rebind(&self.primary, false);
        if let Effect::Rebind(rebinding) = &mut step.effect {
            rebinding.source = self.primary.clone();
            for (claim, (own, _)) in rebinding.claims.iter_mut().zip(&self.pairs) {
                std::mem::swap(&mut claim.from, &mut claim.to);
                claim.data_since = own.claim.meta.created;
            }
        }
        Step {
            ensures: Vec::new(),
            ..step
        }
    }
}

/// Whether the request and the database allow an exchange at all.
pub(super) fn is_possible(situation: &Situation<'_>, request: &Promote) -> bool {
    request.may_exchange
        && situation.topology.has_manual_roles()
        && !situation.is_sharded()
        && situation.other_manager().is_none()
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
) -> Result<Vec<(MemberVolume<'a>, MemberVolume<'a>)>, Objection> {
    let mut kinds = [Resource::Claims, Resource::Volumes, Resource::Nodes].into_iter();
    if let Some(gap) = kinds.find_map(|kind| situation.snapshot.gap(kind)) {
        return Err(Rule::NotRead.unknown(gap.to_string()));
    }
    let (own_set, other_set) = (
        situation.set_of(primary.as_str()),
        situation.set_of(candidate.as_str()),
    );
    let find = |set, template: &ClaimTemplate, member: &PodName| {
        let name = format!("{}-{member}", template.name);
        let found = situation
            .snapshot
            .volumes_of(set, member)
            .find(|(claim, _)| claim.meta.name == name);
        let found = found.filter(|(claim, _)| claim.meta.deleting.is_none());
        found
            .map(|(claim, volume)| MemberVolume { claim, volume })
            .ok_or_else(|| Rule::Claim.permanent(format!("pvc/{name} has no volume")))
    };
    if let Some(objection) = [primary, candidate]
        .into_iter()
        .find_map(|pod| check_data_on_templates(situation, pod))
    {
        return Err(objection);
    }
    let differ = || {
        Rule::Claim.permanent(format!(
            "{primary} and {candidate} keep their data at different places in their volumes"
        ))
    };
    if own_set.claim_templates.len() != other_set.claim_templates.len() {
        return Err(differ());
    }
    let pair = |own: &ClaimTemplate| {
        let place = data_places(situation, own_set, own).ok_or_else(differ)?;
        let matching = other_set
            .claim_templates
            .iter()
            .filter(|other| data_places(situation, other_set, other).as_ref() == Some(&place));
        let other = matching
            .min_by_key(|other| other.name != own.name)
            .ok_or_else(differ)?;
        Ok((
            find(own_set, own, primary)?,
            find(other_set, other, candidate)?,
        ))
    };
    own_set.claim_templates.iter().map(pair).collect()
}

/// Only the PVCs of templates are exchanged. The others are in a manifest, which may name their
/// volumes.
fn check_data_on_templates(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let (set, name) = (
        situation.set_of(member.as_str()),
        situation.container_of(member),
    );
    let server = set
        .template
        .containers
        .iter()
        .find(|one| one.name == name)?;
    let is_mounted = |template: &ClaimTemplate| {
        server
            .mounts
            .iter()
            .any(|(volume, _)| *volume == template.name)
    };
    let has_template = set.claim_templates.iter().any(is_mounted);
    let has_data = |path: &String| {
        server
            .data_directory
            .as_ref()
            .map_or(!has_template, |data| data.starts_with(path))
    };
    let mut plain = set.plain_claims.iter();
    let measured = match plain.find(|(own, _)| {
        server
            .mounts
            .iter()
            .any(|(volume, path)| volume == own && has_data(path))
    }) {
        Some((_, claim)) => {
            format!("the data of {member} is on pvc/{claim}, which is from no volumeClaimTemplate")
        }
        None if has_template => return None,
        None => format!("{member} has no PVC"),
    };
    Some(Rule::Claim.permanent(measured))
}

/// Where the server mounts a volume, which part of it, and its data directory. `None` if that may
/// depend on the name of its pod.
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
        .find(|one| Some(&one.name) == name.as_ref())
        .or(containers.first())?;
    let paths = server
        .mounts
        .iter()
        .filter(|(volume, _)| *volume == template.name)
        .map(|(_, path)| path);
    let with_parts = paths
        .flat_map(|path| [Some(path), server.sub_paths.get(path)])
        .flatten();
    let places: Vec<&str> = with_parts
        .chain(&server.data_directory)
        .map(|path| path.trim_end_matches('/'))
        .collect();
    places
        .iter()
        .all(|place| !place.contains('$'))
        .then_some(places)
}

/// Prepare, fence both members, stop the primary, promote the data of the candidate, and exchange.
pub(super) fn switchover(situation: &Situation<'_>, parts: PlanParts<'_>) -> Vec<Phase> {
    let (Some(exchange), OldPrimary::Healthy(primary)) = (&parts.exchange, &parts.old_primary)
    else {
        return Vec::new();
    };
    let Promotion {
        before,
        fence,
        promote,
        restart_risk,
        handover,
        after,
        verify_write,
        ..
    } = parts.promotion;
    let (from, to) = (&exchange.primary, &exchange.candidate);
    let unpromoted = Phase {
        holds: vec![only_primaries([from])],
        holds_after_absence: vec![Check::Safe(SafeTo::ContinuePromotion(to.clone()))],
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    };
    let paused = Phase {
        holds_after_absence: Vec::new(),
        outage: Some(Outage::Down),
        ..unpromoted.clone()
    };
    let fenced = [from, to].map(|member| {
        Check::Member(
            member.clone(),
            MemberIs::Fenced(situation.bound_volumes(member)),
        )
    });
    let stop = Step {
        requires: [fenced.to_vec(), handover.may_stop.clone()].concat(),
        ensures: handover.stopped_when.clone(),
        ..delete_pod(situation, &primary.pod)
    };
    let risks = restart_risk
        .map(|why| (Rule::StaleData, why))
        .into_iter()
        .collect();
    let mut phases = vec![
        Phase {
            undo: UndoRules {
                defers: Some(to.clone()),
                ..UndoRules::default()
            },
            ..unpromoted.with(before)
        },
        // An undo runs commands in the primary, which must start for that.
        Phase {
            undo: UndoRules {
                is_first: true,
                ..UndoRules::default()
            },
            ..unpromoted.with([from, to].map(|member| fence_step(situation, member)))
        },
        paused.with(fence),
        Phase {
            undo: UndoRules {
                risks,
                ..UndoRules::default()
            },
            ..paused.with([stop])
        },
        Phase {
            holds: vec![only_primaries([from, to])],
            undo: promotion_undo(from, &handover),
            ..paused.with(promote)
        },
    ];
    let old_pods = [primary.pod.clone(), parts.candidate.pod.clone()];
    phases.extend(take_over(
        situation,
        exchange,
        (&old_pods, &parts.candidate.pod),
        &handover,
        Vec::new(),
    ));
    phases.push(attach(
        exchange,
        exchange.delay.is_some(),
        handover,
        after,
        verify_write,
    ));
    phases
}

/// An undo first cancels the promotion. If it is too late for that, the fences must stay for
/// `resume`.
pub(super) fn promotion_undo(primary: &PodName, handover: &Handover) -> UndoRules {
    let requires = std::iter::once(only_primaries([primary]))
        .chain(handover.is_unpromoted.clone())
        .collect();
    UndoRules {
        requires,
        is_first: true,
        ..UndoRules::default()
    }
}

/// The phases of a failover after the promotion of the candidate's data.
pub(super) fn after_failover(
    situation: &Situation<'_>,
    exchange: &Exchange<'_>,
    candidate: &MemberServer,
    promotion: Promotion,
) -> Vec<Phase> {
    let Promotion {
        handover,
        after,
        verify_write,
        ..
    } = promotion;
    let old_pod = situation
        .pod(&exchange.primary)
        .filter(|pod| pod.node.is_some())
        .map(|pod| ObjectRef::of(&pod.meta));
    // Its name is needed, and its node has been declared to be off.
    let force = old_pod.clone().map(|pod| Step {
        effect: Effect::DeletePod {
            pod: pod.clone(),
            grace_seconds: 0,
        },
        ..delete_pod(situation, &pod)
    });
    let old_pods: Vec<_> = old_pod.into_iter().chain([candidate.pod.clone()]).collect();
    let mut phases = take_over(
        situation,
        exchange,
        (&old_pods, &candidate.pod),
        &handover,
        Vec::from_iter(force),
    );

    phases.push(attach(exchange, true, handover, after, verify_write));
    phases
}

/// The step that keeps a member from starting again with its volumes.
pub(in crate::planner) fn fence_step(situation: &Situation<'_>, member: &PodName) -> Step {
    let volumes: Vec<BoundVolume> = situation.bound_volumes(member);
    failover::set_fence(member, &volumes, true)
}

/// From the point of no return until the primary accepts writes with the volumes of the candidate.
fn take_over(
    situation: &Situation<'_>,
    exchange: &Exchange<'_>,
    (old_pods, candidate): (&[ObjectRef], &ObjectRef),
    handover: &Handover,
    mut steps: Vec<Step>,
) -> Vec<Phase> {
    let (primary, set) = (
        &exchange.primary,
        situation.set_of(exchange.primary.as_str()),
    );
    // The controller would not create the pod of the primary while an earlier one is missing.
    let is_awaited = set.pod_management == PodManagement::OrderedReady
        && set
            .ordinal_of(&candidate.name)
            .is_some_and(|ordinal| Some(ordinal) < set.ordinal_of(primary.as_str()));
    let recreated = Check::Set(SetHas::Pods(vec![primary.clone()]));
    let primary_pod = old_pods
        .iter()
        .filter(|pod| *pod != candidate)
        .map(|pod| Check::Pod(pod.clone(), PodIs::Deleted));
    let requires = if is_awaited {
        primary_pod.chain([recreated]).collect()
    } else {
        Vec::new()
    };
    steps.push(Step {
        requires,
        ..delete_pod(situation, candidate)
    });

    let mut rebind = exchange.rebind(primary, false);
    rebind.requires = old_pods
        .iter()
        .map(|pod| Check::Pod(pod.clone(), PodIs::Deleted))
        .collect();
    rebind.ensures.extend(handover.started_when.clone());
    let undo = UndoRules {
        way_back: Some(Box::new(exchange.way_back())),
        ..UndoRules::default()
    };
    let steps = steps
        .into_iter()
        .chain([rebind])
        .chain(handover.take_over.clone());
    vec![Phase {
        outage: Some(Outage::Down),
        undo,
        ..Phase::of(steps)
    }]
}

/// The candidate gets the volumes of the old primary, and all replicas follow.
fn attach(
    exchange: &Exchange<'_>,
    stays_fenced: bool,
    handover: Handover,
    after: Vec<Step>,
    verify_write: Option<Step>,
) -> Phase {
    let promoted = Promoted::new(&exchange.primary, [&exchange.candidate], &[]);
    let mut rebind = exchange.rebind(&exchange.candidate, stays_fenced);
    // A replica may only become ready through the steps of the engine.
    let started = std::mem::take(&mut rebind.ensures).into_iter().take(1);
    let mut demote = if stays_fenced {
        Vec::new()
    } else {
        handover.demote
    };
    if let Some(first) = demote.first_mut() {
        first.requires.splice(..0, started);
        first.timeout = START_TIMEOUT;
    }
    promoted.phase(
        [rebind]
            .into_iter()
            .chain(after)
            .chain(demote)
            .chain(verify_write),
    )
}

pub(in crate::planner) fn delete_pod(situation: &Situation<'_>, pod: &ObjectRef) -> Step {
    let grace_seconds = situation.set_of(&pod.name).grace_seconds().max(1);
    let undo = Undo::NotNeeded {
        why: "the StatefulSet recreates the pod".to_owned(),
    };
    let effect = Effect::DeletePod {
        pod: pod.clone(),
        grace_seconds,
    };
    let terminating = Check::Pod(pod.clone(), PodIs::Terminating);
    Step {
        applied_when: AppliedWhen::Observed(terminating),
        ..Step::idempotent(
            effect,
            undo,
            Timeout::seconds(u64::from(grace_seconds) + 120),
        )
    }
}
