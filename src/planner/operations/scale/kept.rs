//! What becomes of the orphaned PVCs of a member that is added.
//!
//! The member starts on them only with evidence that their data can catch up. Where that is on the
//! volume, the first steps of the run read it; if they fail, the run is undone, and the command
//! plans again. Without evidence the member gets new volumes, and the old ones stay. That needs a
//! complete copy on the other members.

use jiff::Timestamp;

use super::objections::older_claim;
use super::up::ScaleUp;
use crate::analyze::facts::OrphanedClaim;
use crate::engine_api::{Addition, HelperTask, OldVolume};
use crate::model::{
    Claim, ContainerName, Known, Member, Objection, ObjectionKind, PodName, Rule, Severity, Verdict,
};
use crate::phrase::{Text, list, text};
use crate::plan::{
    Check, ClaimIs, Effect, Goal, HelperVolumes, JournalEvent, ObjectRef, OnFailure, Phase, Run,
    RunStatus, SetHas, Step, Timeout, Undo,
};
use crate::planner::Situation;
use crate::planner::parts::{access, clients, helper};

/// Timeout for a PV to be bound to its keeper, and for its PVC to be deleted.
const SET_ASIDE_TIMEOUT: Timeout = Timeout::seconds(120);

/// What a plan does with the orphaned PVCs of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It has none.
    Absent,
    Reused,
    /// It gets new volumes, and the old ones are retained.
    SetAside,
    Deleted,
}

/// The orphaned PVCs of one member.
pub(super) struct Orphans<'s> {
    situation: &'s Situation<'s>,
    pub(super) member: &'s PodName,
    pub(super) claims: Vec<&'s OrphanedClaim>,
}

impl<'s> Orphans<'s> {
    pub(super) fn of(situation: &'s Situation<'s>, member: &'s PodName) -> Self {
        let ordinal = situation.workload.ordinal_of(member.as_str());
        let all = situation.database.orphaned_claims.iter();
        Self {
            situation,
            member,
            claims: all.filter(|one| Some(one.ordinal) == ordinal).collect(),
        }
    }

    /// Chooses the fate, and returns the reasons against it. `ask_engine` judges a reuse.
    pub(super) fn decide(
        &self,
        request: &ScaleUp,
        ask_engine: impl FnOnce() -> Addition,
    ) -> (Fate, Vec<Objection>) {
        let with = |fate, objection: Option<Objection>| (fate, Vec::from_iter(objection));
        if request.delete_pvcs {
            return with(
                Fate::Deleted,
                self.check_unused().or_else(|| self.check_dispensable()),
            );
        }
        // A failed scale-up leaves PVCs without a volume.
        if self.claims.iter().all(|one| one.claim.is_unbound()) {
            return with(Fate::Absent, None);
        }
        if let Some(in_use) = self.check_unused() {
            return with(Fate::Reused, Some(in_use));
        }

        let old_volume = if request.rejected.contains(self.member) {
            OldVolume::Stale("nothing on it shows that it can catch up".to_owned())
        } else {
            self.judge(ask_engine())
        };
        let is_accepted = |objection: &Objection| request.overrides.allows(objection.rule);
        let mut stale = match self.check_reuse(&old_volume) {
            Some(stale) if !is_accepted(&stale) => stale,
            accepted => return with(Fate::Reused, accepted),
        };

        let needed = self.check_dispensable();
        if let Some(needed) = needed.clone().filter(|needed| !is_accepted(needed)) {
            if stale.can_be_overridden() {
                return with(Fate::Reused, Some(stale));
            }
            let reason = format!("{}; {}", stale.reason, needed.reason);
            let status = self.situation.command("status", "");
            let objection = Objection { reason, ..needed };
            let fix = text!("find out which volume has the data: see {}", status);
            return with(Fate::Reused, Some(objection.fix(fix)));
        }

        if self.is_refilled() {
            match self.why_not_kept() {
                None => return with(Fate::SetAside, needed),
                Some(why) => stale.reason = format!("{}; {why}", stale.reason),
            }
        }
        let fix = "pass --delete-pvcs to delete that data and give it new volumes";
        with(Fate::Reused, Some(stale.fix(fix)))
    }

    /// A member that its cluster has removed has nothing that the others need. Unless its volume is
    /// read, it may be another one's by now, and a resync would erase that.
    fn judge(&self, addition: Addition) -> OldVolume {
        let topology = &self.situation.topology;
        let is_removed = topology
            .members_without_pod
            .value()
            .is_some_and(Vec::is_empty);
        let stores_nothing = |member: &Member| member.stores_data == Known::Value(false);
        let is_unread =
            addition.old_volume == OldVolume::CatchesUp && addition.inspection.is_none();
        if is_unread && is_removed && !topology.members.iter().all(stores_nothing) {
            return OldVolume::Unknown("nothing shows whose data that is".to_owned());
        }
        addition.old_volume
    }

    fn check_unused(&self) -> Option<Objection> {
        self.claims.iter().find_map(|orphan| {
            let state = match &orphan.used_by {
                Some(user) => format!("used by pod/{user}"),
                None if orphan.claim.phase == "Terminating" => "terminating".to_owned(),
                None => return None,
            };
            let reason = format!("pvc/{} is {state}", orphan.claim.name);
            let objection = Rule::Claim.transient(reason);
            Some(objection.requirement("an orphaned PVC must be unused"))
        })
    }

    fn are_all_bound(&self) -> bool {
        let bound = self.claims.iter().filter(|one| one.claim.phase == "Bound");
        bound.count() == self.situation.workload.claim_templates.len()
    }

    fn check_reuse(&self, old_volume: &OldVolume) -> Option<Objection> {
        let (situation, member) = (self.situation, self.member);
        let names: Vec<String> = self
            .claims
            .iter()
            .map(|orphan| format!("pvc/{}", orphan.claim.name))
            .collect();
        let refuse = |kind, why: &str| {
            let names = list(&names);
            let reason = format!("{member} would start with the old data on {names}: {why}");
            Rule::StaleVolume.objection(kind, reason)
        };
        if situation.is_fenced(member) {
            let why = "it is a fenced former primary, which cannot start";
            return Some(refuse(ObjectionKind::Permanent, why));
        }

        let may_get_writes = || clients::no_writes_routed(situation, member) != Verdict::Passes;
        let why = match old_volume {
            OldVolume::Stale(why) => return Some(refuse(ObjectionKind::Permanent, why)),
            OldVolume::Unknown(why) => why,
            OldVolume::CatchesUp if !self.are_all_bound() => {
                "some of its PVCs are missing or not bound, so it may start empty"
            }
            OldVolume::CatchesUp if may_get_writes() => {
                "a Service for writes may select it, so it may have been a primary"
            }
            OldVolume::CatchesUp => return None,
        };
        Some(refuse(ObjectionKind::Unknown, why).under(Rule::SelfJoin))
    }

    /// Refuses to go on without the old data, unless the other members have all of it.
    fn check_dispensable(&self) -> Option<Objection> {
        if self.claims.is_empty() {
            return None;
        }
        if let Some(objection) = check_other_copy(self.situation, self.member) {
            return Some(objection);
        }
        let mut names = self.claims.iter().map(|orphan| &orphan.claim.name);
        let older = names.find(|name| self.situation.predates_members(name))?;
        let objection = Rule::Diverged.unknown(older_claim(older));
        Some(objection.requirement(needs_other_copy(self.member)))
    }

    /// Whether the member would get its share of the data on new volumes.
    fn is_refilled(&self) -> bool {
        let fill = helper::plan_fill(self.situation, self.member, false);
        fill.objection.is_none() || self.situation.topology.is_peer_cluster()
    }

    /// Why the old volumes cannot stay beside new ones.
    fn why_not_kept(&self) -> Option<String> {
        let situation = self.situation;
        if let Some(objection) = access::check_volumes(situation) {
            return Some(format!("its volume cannot be kept ({})", objection.reason));
        }
        let volumes = || {
            situation
                .snapshot
                .volumes_of(situation.workload, self.member)
        };
        if !self.are_all_bound() || volumes().count() != self.claims.len() {
            return Some("not all its PVCs have a volume".to_owned());
        }
        volumes().find_map(|(claim, volume)| {
            let name = &volume.meta.name;
            if volume.is_static {
                Some(format!("no provisioner would replace pv/{name}"))
            } else if volume.is_named_after(&claim.meta.name) {
                Some(format!("a new volume would get the directory of pv/{name}"))
            } else if volume.meta.deleting.is_some() {
                Some(format!("pv/{name} is terminating"))
            } else {
                None
            }
        })
    }

    fn objects(&self) -> impl Iterator<Item = &Claim> {
        let claims = self.situation.snapshot.claims.iter();
        claims
            .filter(|claim| claim.meta.namespace == *self.situation.namespace())
            .filter(|claim| self.claims.iter().any(|one| one.claim.name == claim.name()))
    }

    pub(super) fn references(&self) -> Vec<ObjectRef> {
        let claims = self.objects();
        claims.map(|claim| ObjectRef::of(&claim.meta)).collect()
    }

    pub(super) fn created(&self) -> Option<Timestamp> {
        self.objects().filter_map(|claim| claim.meta.created).max()
    }

    /// The phase that reads the old data. [`rejected_member`] recognises its failure.
    pub(super) fn inspection(&self, container: &ContainerName, task: &HelperTask) -> Phase {
        let mut steps = helper::steps(self.member, container, HelperVolumes::First, None, task);
        steps[0].requires.push(Check::ClaimsKept(self.references()));
        let is_unscaled = Check::Set(SetHas::Replicas(self.situation.workload.replicas));
        Phase {
            on_failure: OnFailure::RollBack,
            ..Phase::of(steps).relying_on([is_unscaled])
        }
    }

    pub(super) fn set_aside(&self, requires: Vec<Check>) -> Step {
        let effect = Effect::SetAside {
            member: self.member.clone(),
            volumes: self.situation.bound_volumes(self.member),
        };
        let undo = Undo::not_needed("the old volumes are kept");
        let is_deleted = |claim| Check::Claim(claim, ClaimIs::Deleted);
        Step {
            requires,
            ensures: self.references().into_iter().map(is_deleted).collect(),
            ..Step::idempotent(effect, undo, SET_ASIDE_TIMEOUT)
        }
    }

    pub(super) fn set_aside_note(&self) -> Text {
        let volumes = self.situation.bound_volumes(self.member);
        let names: Vec<String> = volumes
            .iter()
            .map(|bound| format!("pv/{}", bound.volume.name))
            .collect();
        text!(
            "the old data of {} stays on {} until {} deletes it",
            self.member,
            list(&names),
            self.situation.cleanup_command()
        )
    }
}

/// The member whose old data a scale-up has failed to accept, if that run was undone.
pub fn rejected_member(run: &Run) -> Option<&PodName> {
    if !matches!(run.plan.goal, Goal::ScaleUp { .. })
        || !matches!(run.status(), RunStatus::Undone { .. })
    {
        return None;
    }
    run.entries.iter().find_map(|entry| {
        let JournalEvent::Failed { step, .. } = entry.event else {
            return None;
        };
        // The helper pod that fills a new volume is not undone automatically.
        let is_inspection = run.plan.phase_of(step)?.on_failure == OnFailure::RollBack;
        let Effect::RunHelperPod(helper) = &run.plan.step(step)?.effect else {
            return None;
        };
        is_inspection.then_some(&helper.member)
    })
}

fn needs_other_copy(member: &PodName) -> String {
    format!("{member} gets new volumes only if the other members have all data")
}

/// Refuses to give up orphaned PVCs that may have the only copy of some data: `kubectl scale` may
/// have removed their pod.
pub(super) fn check_other_copy(situation: &Situation<'_>, pod: &PodName) -> Option<Objection> {
    let critical = situation
        .database
        .findings
        .iter()
        .find(|finding| finding.severity == Severity::Critical);
    let why = match (critical, &situation.topology.members_without_pod) {
        (Some(finding), _) => finding.message(),
        _ if situation.topology.primaries().count() == 1
            && situation.engine.copies.are_full
            && !situation.is_sharded() =>
        {
            match clients::no_writes_routed(situation, pod) {
                Verdict::Passes => return None,
                Verdict::Fails(objection) if objection.is_unknown() => objection.reason,
                Verdict::Fails(_) => {
                    format!("a Service for writes selects {pod}")
                }
            }
        }
        (None, Known::Value(members)) if members.is_empty() => return None,
        (None, Known::Value(members)) => format!("the cluster still lists {}", list(members)),
        (None, Known::Unknown(why)) => format!("the members of the cluster are unknown ({why})"),
    };
    Some(
        Rule::CopyKept
            .unknown(why)
            .requirement(needs_other_copy(pod)),
    )
}
