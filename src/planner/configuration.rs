//! Adds to a finished plan the steps that keep the state that does not replicate, and names what
//! they cannot keep. No method of promotion and no engine's steps know of this.

use std::collections::BTreeSet;

use super::promote::member_server;
use super::{Action, START_TIMEOUT, Situation, reconnect};
use crate::engine::MemberServer;
use crate::engine::configuration::Configurator;
use crate::model::{
    Applies, Configuration, EntryKey, Known, Objection, Place, PodName, Role, Rule, Verdict,
    entry_names,
};
use crate::phrase::{few, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, MemberIs, OnFailure, OnInterruption, Phase, Plan, PodIs,
    RolesHave, SafeTo, Stage, Step, Timeout, Undo,
};

const TIMEOUT: Timeout = Timeout::seconds(60);

type Keys = BTreeSet<EntryKey>;

/// When the server with the data of the candidate restarts, which activates its pending entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CandidateRestart {
    Never,
    /// In a rolling restart, before it gets the entries of the primary.
    Earlier,
    InExchange,
}

/// The differences between a primary and a replica, by what a plan does about them.
struct Handover<'s> {
    configurator: &'s Configurator,
    primary: MemberServer,
    replica: MemberServer,
    wanted: &'s Configuration,
    present: &'s Configuration,
    carried: Keys,
    /// Those of the carried entries that take effect only at a restart.
    delayed: Keys,
    /// The differences that remain.
    left: Keys,
}

impl<'s> Handover<'s> {
    /// `None` unless both configurations are known.
    fn new(situation: &'s Situation<'_>, from: &PodName, to: &PodName) -> Option<Self> {
        let mut handover = Self {
            configurator: situation.engine.configurator.as_ref()?,
            primary: member_server(situation, from).ok()?,
            replica: member_server(situation, to).ok()?,
            wanted: situation.topology.configuration_of(from)?,
            present: situation.topology.configuration_of(to)?,
            carried: Keys::new(),
            delayed: Keys::new(),
            left: Keys::new(),
        };
        for difference in handover.wanted.differences(handover.present) {
            if difference.applies == Applies::AtRestart {
                handover.delayed.insert(difference.key.clone());
            }
            if difference.applies == Applies::Never {
                handover.left.insert(difference.key);
            } else {
                handover.carried.insert(difference.key);
            }
        }
        Some(handover)
    }

    /// Leaves the replica the entries that only it has set.
    fn keep_those_of_replica(&mut self) {
        for difference in self.wanted.differences(self.present) {
            if !difference.is_set_on_primary {
                self.carried.remove(&difference.key);
                self.left.insert(difference.key);
            }
        }
    }

    fn carry(&self) -> Step {
        let from = self.primary.name();
        let to = self.replica.name();
        let effect = Effect::Pipe {
            from: self
                .primary
                .process(self.configurator.export.with_entries(&self.carried)),
            into: self
                .replica
                .process(self.configurator.import.with_entries(&self.carried)),
            description: format!("configure {to} like {from}: {}", all(&self.carried)),
        };
        let revert = self.replica.command(
            format!("restore the earlier configuration of {to}"),
            self.configurator.revert.with(&[]),
        );
        let undo = Undo::by(revert, AppliedWhen::Idempotent, Vec::new());
        Step {
            ensures: vec![is_like(&to, &from, &self.left)],
            ..Step::idempotent(effect, undo, TIMEOUT)
        }
    }

    /// Precedes [`Self::carry`], whose undo would also apply the backup of an abandoned run.
    fn discard_leftover(&self) -> Step {
        let to = self.replica.name();
        let effect = self.replica.command(
            format!("delete any old backup of the configuration on {to}"),
            self.configurator.discard.with(&[]),
        );
        Step::idempotent(effect, no_undo("its run has ended"), TIMEOUT)
    }

    /// `member` has the volume of the replica by then.
    fn discard(&self, member: &MemberServer) -> Step {
        let effect = member.command(
            format!(
                "delete the backup of the configuration on {}",
                member.name()
            ),
            self.configurator.discard.with(&[]),
        );
        Step::idempotent(
            effect,
            no_undo("the members stay configured alike"),
            TIMEOUT,
        )
    }

    /// The ways in which the new primary will not behave like the old one.
    fn caveats(&self, restart: CandidateRestart) -> Vec<String> {
        let mut caveats = Vec::new();
        if !self.left.is_empty() {
            caveats.push(format!("NOT carried over: {}", all(&self.left)));
        }
        let mut waiting = Keys::new();
        if restart == CandidateRestart::Never {
            waiting = &self.present.keys_with(|entry| entry.is_pending) - &self.carried;
        }
        if restart != CandidateRestart::InExchange {
            waiting.extend(self.delayed.clone());
        }
        if !waiting.is_empty() {
            let to = self.replica.name();
            caveats.push(format!(
                "NOT in effect until {to} restarts: {}",
                all(&waiting)
            ));
        }
        let pending = &self.wanted.keys_with(|entry| entry.is_pending) - &self.left;
        caveats.extend(activation(&(&pending - &waiting)));
        caveats
    }
}

/// The entries that a member has only in memory, when its server restarts.
#[derive(Default)]
struct Volatile {
    kept: Keys,
    lost: Keys,
}

impl Volatile {
    fn of(situation: &Situation<'_>, member: &PodName, is_awaited: bool) -> Self {
        let Some(configuration) = situation.topology.configuration_of(member) else {
            return Self::default();
        };
        let configurator = situation.engine.configurator.as_ref();
        // A restart that is the cure for a member must not depend on commands in it.
        let can_keep = is_awaited
            && configurator.is_some_and(|engine| engine.memory.is_some())
            && situation
                .pod(member)
                .is_some_and(|pod| pod.is_ready() && !pod.claims.is_empty());
        let in_memory = configuration.keys_with(|entry| entry.place == Place::Memory);
        let settable = configuration.keys_with(|entry| can_keep && entry.applies == Applies::Now);
        Self {
            kept: &in_memory & &settable,
            lost: &in_memory - &settable,
        }
    }

    fn caveat(&self, member: &PodName) -> Option<String> {
        if self.lost.is_empty() {
            return None;
        }
        Some(format!(
            "LOST from the memory of {member}: {}",
            all(&self.lost)
        ))
    }
}

/// The steps before and after a restart that keep entries in memory.
struct Keeping {
    save: Step,
    restore: Step,
}

impl Keeping {
    fn new(situation: &Situation<'_>, member: &PodName, keys: &Keys) -> Option<Self> {
        if keys.is_empty() {
            return None;
        }
        let memory = situation.engine.configurator.as_ref()?.memory.as_ref()?;
        let server = member_server(situation, member).ok()?;
        let save = server.command(
            format!(
                "save the unsaved configuration of {member}: {}",
                few(&entry_names(keys))
            ),
            memory.save.with_entries(keys),
        );
        let restore = server.poll(
            format!("apply the saved configuration on {member}"),
            memory.restore.with(&[]),
        );
        let undo = Undo::by(restore.clone(), AppliedWhen::Idempotent, Vec::new());
        Some(Self {
            save: Step::idempotent(save, undo, TIMEOUT),
            restore: Step::idempotent(
                restore,
                no_undo("these are the earlier values"),
                START_TIMEOUT,
            ),
        })
    }
}

/// Refuses a switchover if the query has failed on only one of the two members. If it fails on
/// both, the installation does not permit it, and the plan has a caveat instead.
pub(super) fn check_comparable(
    situation: &Situation<'_>,
    from: &PodName,
    to: &PodName,
) -> Option<Objection> {
    for (member, other) in [(from, to), (to, from)] {
        if is_unreadable(situation, member) && situation.topology.configuration_of(other).is_some()
        {
            let reason = format!("the configuration of {member} could not be read");
            let fix = "if its server is slow, try again with a longer --probe-timeout";
            return Some(Rule::ConfigurationUnread.unknown(reason).fix(fix));
        }
    }
    None
}

/// Completes the plan of any method by which a replica replaces the primary `from`.
pub(super) fn around_promotion(situation: &Situation<'_>, from: &PodName, mut plan: Plan) -> Plan {
    let (Goal::Promote { to, .. } | Goal::Exchange { candidate: to, .. }) = plan.goal.clone()
    else {
        return plan;
    };
    let is_exchange = matches!(plan.goal, Goal::Exchange { .. });
    if plan.goal.is_failover() {
        plan.caveats
            .extend(failover_caveats(situation, &to, is_exchange));
        return plan;
    }
    let restart = if is_exchange {
        CandidateRestart::InExchange
    } else {
        CandidateRestart::Never
    };
    plan.caveats
        .extend(switchover_caveats(situation, from, &to, restart));
    let Some(handover) = Handover::new(situation, from, &to) else {
        return plan;
    };

    let mut first_steps = Vec::new();
    let mut last_steps = Vec::new();
    if !handover.carried.is_empty() {
        first_steps.push(handover.carry());
        let new_primary = if is_exchange {
            &handover.primary
        } else {
            &handover.replica
        };
        last_steps.push(handover.discard(new_primary));
        let names = few(&entry_names(&handover.carried));
        plan.interim_notes
            .push(text!("{to} is first configured like {from}: {names}"));
    }

    let mut except = handover.left.clone();
    let mut checks = Vec::new();
    let both_return = plan.left_down.is_empty();
    let volatile = Volatile::of(situation, from, true);
    if is_exchange {
        // The candidate may be unable to store entries that the primary has on its volume.
        let mut keys = &volatile.kept | &Volatile::of(situation, &to, true).kept;
        keys.extend(&handover.carried - &handover.delayed);
        let keys = &keys - &handover.left;
        // Each member finds the file of the other one on its new volume.
        if let Some(primary) = Keeping::new(situation, from, &keys)
            && let Some(candidate) = Keeping::new(situation, &to, &keys)
        {
            first_steps.extend([primary.save, candidate.save]);
            insert_after_start(&mut plan, from, primary.restore);
            if both_return {
                last_steps.push(candidate.restore);
            }
            checks.push(has_entries(from, &(&volatile.kept - &handover.left)));
        }
        except.extend(volatile.lost);
    } else if plan.deletes_pod(from) {
        if let Some(keeping) = Keeping::new(situation, from, &volatile.kept) {
            first_steps.push(keeping.save);
            last_steps.push(keeping.restore);
        }
        except.extend(volatile.lost);
    }
    if both_return {
        checks.push(is_like(&to, from, &except));
    }

    if let Some(first) = first_steps.first_mut() {
        first.requires.push(Check::Safe(SafeTo::Promote(to)));
    }
    if !handover.carried.is_empty() {
        first_steps.insert(0, handover.discard_leftover());
    }
    let preparation = Phase {
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::of(first_steps)
    };
    enclose(plan, preparation, last_steps, checks)
}

/// Completes a plan that starts a member again with its data. Unless the member `is_awaited`, the
/// plan ends before that.
pub(super) fn around_restart(
    situation: &Situation<'_>,
    member: &PodName,
    is_awaited: bool,
    mut plan: Plan,
) -> Plan {
    plan.caveats
        .extend(restart_caveats(situation, member, is_awaited));
    let kept = Volatile::of(situation, member, is_awaited).kept;
    let Some(keeping) = Keeping::new(situation, member, &kept) else {
        return plan;
    };
    let preparation = Phase {
        on_failure: OnFailure::RollBack,
        ..Phase::of([keeping.save])
    };
    let checks = vec![has_entries(member, &kept)];
    let mut restore = keeping.restore;
    let Some((phase, index)) = wait_for_new_pod(&plan) else {
        return enclose(plan, preparation, vec![restore], checks);
    };

    // Clients and replicas may log in as a user that only the restore creates again.
    let steps = &mut plan.phases[phase].steps;
    reconnect::defer_replica_checks(member, &mut steps[index], &mut restore);
    steps.insert(index + 1, restore);
    enclose(plan, preparation, Vec::new(), checks)
}

/// The phase and the index of the step after which a restarted member serves again. A migration
/// finishes first, so that a failed restore cannot leave its volumes in a temporary state.
fn wait_for_new_pod(plan: &Plan) -> Option<(usize, usize)> {
    if matches!(plan.goal, Goal::Migrate { .. }) {
        return None;
    }
    let is_replaced = |check: &Check| matches!(check, Check::Pod(_, PodIs::Replaced));
    let waits = |step: &Step| step.ensures.iter().any(is_replaced);
    for (number, phase) in plan.phases.iter().enumerate() {
        if let Some(index) = phase.steps.iter().rposition(waits) {
            return Some((number, index));
        }
    }
    None
}

/// The steps that give all replicas the entries that were set on the primary.
pub(super) fn align_replicas(situation: &Situation<'_>, primary: &PodName) -> Vec<Step> {
    let mut steps = Vec::new();
    if !situation.is_sole_primary(primary) || situation.is_sharded() {
        return steps;
    }
    let mut discards = Vec::new();
    for member in &situation.topology.members {
        if member.role == Known::Value(Role::Replica)
            && let Some(mut handover) = Handover::new(situation, primary, &member.pod)
        {
            handover.keep_those_of_replica();
            if !handover.carried.is_empty() {
                let mut carry = handover.carry();
                carry
                    .requires
                    .push(Check::Roles(RolesHave::Primary(primary.clone())));
                steps.extend([handover.discard_leftover(), carry]);
                discards.push(handover.discard(&handover.replica));
            }
        }
    }
    steps.extend(discards);
    steps
}

/// The caveats of the actions of a rolling restart, whose plans may not exist yet.
pub(super) fn configuration_caveats(situation: &Situation<'_>, actions: &[Action]) -> Vec<String> {
    let mut caveats = super::consumers::in_actions(situation, actions);
    let mut restarted = Vec::new();
    for action in actions {
        let found = if let Action::Restart { pod, .. } = action {
            restarted.push(pod);
            restart_caveats(situation, pod, true)
        } else if let Action::Switchover { from, to: Some(to) } = action {
            let restart = if restarted.contains(&to) {
                CandidateRestart::Earlier
            } else {
                CandidateRestart::Never
            };
            switchover_caveats(situation, from, to, restart)
        } else {
            continue;
        };
        for caveat in found {
            if !caveats.contains(&caveat) {
                caveats.push(caveat);
            }
        }
    }
    caveats
}

fn switchover_caveats(
    situation: &Situation<'_>,
    from: &PodName,
    to: &PodName,
    restart: CandidateRestart,
) -> Vec<String> {
    let Some(handover) = Handover::new(situation, from, to) else {
        if is_unreadable(situation, from) || is_unreadable(situation, to) {
            return vec!["settings are unreadable, and not compared".to_owned()];
        }
        return Vec::new();
    };
    let mut caveats = handover.caveats(restart);
    if restart == CandidateRestart::InExchange {
        caveats.extend(Volatile::of(situation, from, true).caveat(from));
        let swapped = handover.wanted.local_differences(handover.present);
        if !swapped.is_empty() {
            caveats.push(format!("EXCHANGED with the volumes: {}", all(&swapped)));
        }
    }
    caveats
}

/// A failover gets no further steps: none of them may keep it from restoring writes.
fn failover_caveats(situation: &Situation<'_>, to: &PodName, is_exchange: bool) -> Vec<String> {
    let mut caveats = Vec::new();
    if situation
        .topology
        .member(to)
        .is_some_and(|member| member.configuration.is_some())
    {
        caveats.push("settings and access rules are not compared".to_owned());
    }
    if is_exchange {
        caveats.extend(restart_caveats(situation, to, false));
    }
    caveats
}

fn restart_caveats(situation: &Situation<'_>, member: &PodName, is_awaited: bool) -> Vec<String> {
    let mut caveats = Vec::from_iter(Volatile::of(situation, member, is_awaited).caveat(member));
    if let Some(configuration) = situation.topology.configuration_of(member) {
        caveats.extend(activation(
            &configuration.keys_with(|entry| entry.is_pending),
        ));
    }
    let configurator = situation.engine.configurator.as_ref();
    let is_unread = is_unreadable(situation, member) || runs_unqueried(situation, member);
    if is_unread && configurator.is_some_and(|one| one.memory.is_some()) {
        caveats.push("unsaved settings are unreadable, and not kept".to_owned());
    }
    caveats
}

/// Whether a server runs that could not be queried, such as one that rejects the login.
fn runs_unqueried(situation: &Situation<'_>, member: &PodName) -> bool {
    !situation.topology.has_role(member)
        && member_server(situation, member).is_ok_and(|server| {
            situation
                .pod(member)
                .is_some_and(|pod| pod.runs(&server.container))
        })
}

fn activation(pending: &Keys) -> Option<String> {
    if pending.is_empty() {
        return None;
    }
    Some(format!("pending changes take effect: {}", all(pending)))
}

fn is_unreadable(situation: &Situation<'_>, pod: &PodName) -> bool {
    let member = situation.topology.member(pod);
    member.is_some_and(|member| matches!(member.configuration, Some(Known::Unknown(_))))
}

/// Sessions copy settings when they begin, so the primary gets them before it accepts writes.
fn insert_after_start(plan: &mut Plan, primary: &PodName, step: Step) {
    let starts =
        |step: &Step| matches!(&step.effect, Effect::Release { member, .. } if member == primary);
    for phase in plan.phases.iter_mut().rev() {
        if let Some(index) = phase.steps.iter().rposition(starts) {
            phase.steps.insert(index + 1, step);
            return;
        }
    }
}

/// Puts steps around a plan, and ends it with a comparison.
fn enclose(mut plan: Plan, preparation: Phase, last_steps: Vec<Step>, checks: Vec<Check>) -> Plan {
    let mut phases = vec![preparation];
    phases.append(&mut plan.phases);
    phases.push(Phase::of(last_steps));
    if !checks.is_empty() {
        let description = "compare the configuration again".to_owned();
        let mut compare = Step::idempotent(
            Effect::Wait { description },
            no_undo("it changes nothing"),
            TIMEOUT,
        );
        compare.ensures = checks;
        // No `resume` would remove a difference, and an unfinished run would block its repair.
        phases.push(Phase {
            on_failure: OnFailure::Conclude,
            ..Phase::of([compare])
        });
    }
    plan.with_phases(phases)
}

/// Whether a plan copies the volumes of a member, and then applies the configuration saved on them.
pub(super) fn restores_on_copy(plan: &Plan, member: &str) -> bool {
    plan.stage(Stage::Swap).is_some()
        && plan.steps().flat_map(|step| &step.ensures).any(|check| {
            let Check::Member(pod, MemberIs::ConfiguredWith(_)) = check else {
                return false;
            };
            pod.as_str() == member
        })
}

fn is_like(member: &PodName, other: &PodName, except: &Keys) -> Check {
    let is = MemberIs::ConfiguredLike {
        other: other.clone(),
        except: words(except),
    };
    Check::Member(member.clone(), is)
}

fn has_entries(member: &PodName, keys: &Keys) -> Check {
    Check::Member(member.clone(), MemberIs::ConfiguredWith(words(keys)))
}

/// Judges [`MemberIs::ConfiguredLike`].
pub(super) fn judge_like(
    situation: &Situation<'_>,
    member: &PodName,
    other: &PodName,
    except: &[String],
) -> Verdict {
    let Some(present) = situation.topology.configuration_of(member) else {
        return unread(member);
    };
    let Some(wanted) = situation.topology.configuration_of(other) else {
        return unread(other);
    };
    let differing = wanted.differences(present).into_iter().map(|one| one.key);
    let keys: Keys = differing
        .filter(|key| !except.contains(&key.word()))
        .collect();
    if keys.is_empty() {
        return Verdict::Holds;
    }
    Verdict::broken(format!("{member} and {other} differ in {}", all(&keys)))
}

/// Judges [`MemberIs::ConfiguredWith`].
pub(super) fn judge_with(
    situation: &Situation<'_>,
    member: &PodName,
    entries: &[String],
) -> Verdict {
    let Some(configuration) = situation.topology.configuration_of(member) else {
        return unread(member);
    };
    let present = words(&configuration.keys_with(|entry| entry.place != Place::Default));
    let lost: Vec<&String> = entries
        .iter()
        .filter(|entry| !present.contains(entry))
        .collect();
    if lost.is_empty() {
        return Verdict::Holds;
    }
    Verdict::broken(format!("{member} has lost {}", list(&lost)))
}

fn unread(member: &PodName) -> Verdict {
    Verdict::unknown(format!("the configuration of {member} could not be read"))
}

fn all(keys: &Keys) -> String {
    list(&entry_names(keys))
}

fn words(keys: &Keys) -> Vec<String> {
    keys.iter().map(EntryKey::word).collect()
}

fn no_undo(why: &str) -> Undo {
    Undo::NotNeeded {
        why: why.to_owned(),
    }
}
