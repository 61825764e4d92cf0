//! Keeps the state that does not replicate, such as settings and access rules, and names what it
//! cannot keep. No engine's steps know of this.
//!
//! A plan copies differences to the candidate before the pause, saves and restores the entries that
//! exist only in memory, and compares the members at the end. Values may be secrets, so a plan has
//! only their names, and the values travel by `Effect::Pipe`.

use std::collections::BTreeSet;

use super::crash_loop::is_server_down;
use super::members::member_server;
use crate::engine_api::configuration::{Configurator, MemoryKeeper};
use crate::engine_api::{MemberServer, Rebuild};
use crate::model::{
    Applies, Configuration, EntryKey, EntryKind, Known, Objection, Place, PodName, Role, Rule,
    Verdict, entry_names,
};
use crate::phrase::{Text, few, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, MemberIs, OnFailure, Phase, Plan, Returns, RolesHave, SafeTo, Step,
    StoppedMember, Timeout, Undo, When,
};
use crate::planner::{START_TIMEOUT, Situation};

const TIMEOUT: Timeout = Timeout::seconds(60);

type Keys = BTreeSet<EntryKey>;

/// When the server with the data of the candidate restarts, which activates its pending entries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CandidateRestart {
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
        // This check also makes the run read the configurations for the others of this step: a
        // setting that the replica is about to get is no objection to its promotion.
        let own = &self.wanted.keys_with(|entry| entry.place != Place::Default) & &self.carried;
        Step {
            requires: vec![has_entries(&from, &own)],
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
        Step::idempotent(effect, Undo::not_needed("its run has ended"), TIMEOUT)
    }

    /// `member` has the volume of the replica by then, or a copy of it.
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
            Undo::not_needed("the members stay configured alike"),
            TIMEOUT,
        )
    }

    /// The ways in which the new primary will not behave like the old one.
    fn caveats(&self, restart: CandidateRestart) -> Vec<String> {
        let mut caveats = Vec::new();
        let mut left = self.left.clone();
        // An exchange names them as lost in the restart of the primary.
        if restart != CandidateRestart::InExchange {
            let keys = self.wanted.entries.keys();
            left.extend(keys.filter(|key| key.kind == EntryKind::Cache).cloned());
        }
        if !left.is_empty() {
            caveats.push(format!("NOT carried over: {}", all(&left)));
        }
        let replaced = self.wanted.replaced_on(self.present);
        if !replaced.is_empty() {
            let to = self.replica.name();
            caveats.push(format!("DELETED or RESET on {to}: {}", all(&replaced)));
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
        // A restart that is the cure for a member must not depend on commands in it.
        let can_keep = is_awaited
            && situation
                .pod(member)
                .is_some_and(|pod| pod.is_ready() && !pod.claims.is_empty());
        Self::divided(situation, member, can_keep)
    }

    fn divided(situation: &Situation<'_>, member: &PodName, can_keep: bool) -> Self {
        let Some(configuration) = situation.topology.configuration_of(member) else {
            return Self::default();
        };
        let can_keep = can_keep && memory_keeper(situation).is_some();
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
        let memory = memory_keeper(situation)?;
        let server = member_server(situation, member).ok()?;
        let save = server.command(
            format!(
                "save the unsaved configuration of {member}: {}",
                few(&entry_names(keys))
            ),
            memory.save.with_entries(keys),
        );
        let restore = restore_on(&server, memory);
        let undo = Undo::by(restore.clone(), AppliedWhen::Idempotent, Vec::new());
        Some(Self {
            save: Step::idempotent(save, undo, TIMEOUT),
            restore: Step::idempotent(
                restore,
                Undo::not_needed("these are the earlier values"),
                START_TIMEOUT,
            ),
        })
    }
}

fn memory_keeper<'s>(situation: &'s Situation<'_>) -> Option<&'s MemoryKeeper> {
    situation.engine.configurator.as_ref()?.memory.as_ref()
}

fn restore_on(server: &MemberServer, memory: &MemoryKeeper) -> Effect {
    server.poll(
        format!("apply the saved configuration on {}", server.name()),
        memory.restore.with(&[]),
    )
}

/// A `rollout` or a `debug` that fails leaves its member down, with the entries that it has saved
/// on its volume. The next one applies them; a rollout has left the StatefulSet frozen for that.
fn restore_after_failed_start(situation: &Situation<'_>, member: &StoppedMember) -> Option<Step> {
    let name = &member.name;
    let continues_rollout =
        member.returns == Returns::Unchanged && situation.set_of(name.as_str()).is_rollout_frozen();
    let may_have_saved = continues_rollout || member.returns == Returns::Repaired;
    if !may_have_saved || situation.pod(name)?.claims.is_empty() {
        return None;
    }
    let server = member_server(situation, name).ok()?;
    let effect = restore_on(&server, memory_keeper(situation)?);
    let undo = Undo::not_needed("these are the earlier values");
    Some(Step {
        when: When::IfPossible,
        ..Step::idempotent(effect, undo, START_TIMEOUT)
    })
}

/// Refuses a switchover if the query has failed on only one of the two members. If it fails on
/// both, the installation does not permit it, and the plan has a caveat instead.
pub(crate) fn check_comparable(
    situation: &Situation<'_>,
    from: &PodName,
    to: &PodName,
) -> Option<Objection> {
    for (member, other) in [(from, to), (to, from)] {
        if is_unreadable(situation, member) && situation.topology.configuration_of(other).is_some()
        {
            let reason = format!("the configuration of {member} could not be read");
            let fix = "if its server was busy, try again";
            return Some(Rule::ConfigurationUnread.unknown(reason).fix(fix));
        }
    }
    None
}

/// What a plan does to keep the configuration. The steps are in the order of the run.
#[derive(Default)]
pub(crate) struct Settings {
    caveats: Vec<String>,
    note: Option<Text>,
    /// The first steps, because those of the engine change settings.
    pub(crate) save: Vec<Step>,
    /// The step for the server that has started again.
    pub(crate) restore: Option<Step>,
    last_steps: Vec<Step>,
    comparison: Vec<Check>,
}

impl Settings {
    /// For a member that starts again with its own volumes.
    pub(crate) fn for_restart(situation: &Situation<'_>, member: &StoppedMember) -> Self {
        let name = &member.name;
        let mut settings = Self::default();
        if is_server_down(situation, name) {
            settings.restore = restore_after_failed_start(situation, member);
            return settings;
        }

        let volatile = Volatile::of(situation, name, member.returns != Returns::Later);
        settings.caveats = caveats_of_start(situation, name, &volatile);
        if let Some(keeping) = Keeping::new(situation, name, &volatile.kept) {
            settings.save.push(keeping.save);
            settings.restore = Some(keeping.restore);
            settings.comparison.push(has_entries(name, &volatile.kept));
        }
        settings
    }

    /// For a member that starts with files in which an earlier run may have saved its settings.
    pub(crate) fn restoring(
        situation: &Situation<'_>,
        member: &PodName,
        restore: Option<Step>,
    ) -> Self {
        let mut settings = Self {
            restore,
            ..Self::default()
        };
        if !is_server_down(situation, member) {
            let volatile = Volatile::of(situation, member, false);
            settings.caveats = caveats_of_start(situation, member, &volatile);
        }
        settings
    }

    /// For a member that starts with other data.
    pub(crate) fn lost(situation: &Situation<'_>, member: &PodName) -> Self {
        Self {
            caveats: Vec::from_iter(Volatile::of(situation, member, false).caveat(member)),
            ..Self::default()
        }
    }

    /// For a primary and a replica that change roles. `is_deleted` tells whether the plan deletes
    /// a pod.
    pub(crate) fn for_switchover(
        situation: &Situation<'_>,
        from: &PodName,
        to: &PodName,
        is_deleted: impl Fn(&PodName) -> bool,
    ) -> Self {
        let mut settings = Self {
            caveats: switchover_caveats(situation, from, to, CandidateRestart::Never),
            ..Self::default()
        };
        let Some(handover) = Handover::new(situation, from, to) else {
            return settings;
        };
        settings.carry(&handover, &handover.replica);
        // The start script of the old primary may clone the new one, with its backup.
        if is_deleted(from) && !handover.carried.is_empty() {
            settings.last_steps.push(Step {
                when: When::IfPossible,
                ..handover.discard(&handover.primary)
            });
        }

        let mut except = handover.left;
        if is_deleted(from) {
            let volatile = Volatile::of(situation, from, true);
            if let Some(keeping) = Keeping::new(situation, from, &volatile.kept) {
                settings.save.push(keeping.save);
                settings.last_steps.push(keeping.restore);
            }
            except.extend(volatile.lost);
        }
        settings.comparison.push(is_like(to, from, &except));
        settings
    }

    /// For a primary and a replica that exchange their volumes. The replica may stay down.
    pub(crate) fn for_exchange(
        situation: &Situation<'_>,
        from: &PodName,
        to: &PodName,
        both_return: bool,
    ) -> Self {
        let mut settings = Self {
            caveats: switchover_caveats(situation, from, to, CandidateRestart::InExchange),
            ..Self::default()
        };
        let Some(handover) = Handover::new(situation, from, to) else {
            return settings;
        };
        settings.carry(&handover, &handover.primary);

        // The candidate may be unable to store entries that the primary has on its volume.
        let volatile = Volatile::of(situation, from, true);
        let mut keys = &volatile.kept | &Volatile::of(situation, to, true).kept;
        keys.extend(&handover.carried - &handover.delayed);
        let keys = &keys - &handover.left;
        // Each member finds the file of the other one on its new volume.
        if let Some(primary) = Keeping::new(situation, from, &keys)
            && let Some(candidate) = Keeping::new(situation, to, &keys)
        {
            settings.save.extend([primary.save, candidate.save]);
            settings.restore = Some(primary.restore);
            if both_return {
                settings.last_steps.push(candidate.restore);
            }
            let kept = &volatile.kept - &handover.left;
            settings.comparison.push(has_entries(from, &kept));
        }
        if both_return {
            let except = &handover.left | &volatile.lost;
            settings.comparison.push(is_like(to, from, &except));
        }
        settings
    }

    /// Gives `primary` the entries that the candidate has in memory. Neither of the two steps may
    /// keep the failover from restoring writes.
    pub(crate) fn for_failover_by_exchange(
        situation: &Situation<'_>,
        primary: &MemberServer,
        candidate: &PodName,
        has_enough_replicas: bool,
    ) -> Self {
        // The readiness of the candidate does not count: its probe may need the failed primary.
        let mut volatile = Volatile::divided(situation, candidate, true);
        if !has_enough_replicas
            && let Some(name) = memory_keeper(situation).and_then(|memory| memory.required_replicas)
        {
            let blocking = volatile.kept.iter().filter(|key| key.name == name);
            volatile.lost.extend(blocking.cloned());
            volatile.kept.retain(|key| key.name != name);
        }
        let mut settings = Self {
            caveats: caveats_of_start(situation, candidate, &volatile),
            ..Self::default()
        };
        settings
            .caveats
            .extend(failover_caveat(situation, candidate));

        if let Some(memory) = memory_keeper(situation)
            && let Some(keeping) = Keeping::new(situation, candidate, &volatile.kept)
        {
            settings.save.push(Step {
                when: When::IfPossible,
                requires: vec![Check::Safe(SafeTo::Promote(candidate.clone()))],
                undo: Undo::not_needed("it only writes a file"),
                ..keeping.save
            });
            settings.restore = Some(Step {
                when: When::IfPossible,
                effect: restore_on(primary, memory),
                ..keeping.restore
            });
        }
        settings
    }

    /// Configures the candidate like the primary. `new_primary` has its volume in the end.
    fn carry(&mut self, handover: &Handover<'_>, new_primary: &MemberServer) {
        if handover.carried.is_empty() {
            return;
        }
        let from = handover.primary.name();
        let to = handover.replica.name();
        let names = few(&entry_names(&handover.carried));
        self.note = Some(text!("{to} is first configured like {from}: {names}"));

        let mut carry = handover.carry();
        carry.requires.push(Check::Safe(SafeTo::Promote(to)));
        self.save.extend([handover.discard_leftover(), carry]);
        self.last_steps.push(handover.discard(new_primary));
    }

    pub(crate) fn announce(&self, plan: &mut Plan) {
        plan.caveats.extend_from_slice(&self.caveats);
        plan.interim_notes.extend(self.note.clone());
    }

    /// The first phase of a plan whose own preparation has these `rules`.
    pub(crate) fn saving(&self, rules: &Phase) -> Phase {
        Phase {
            on_failure: OnFailure::RollBack,
            on_interruption: rules.on_interruption,
            ..Phase::of(self.save.clone())
        }
    }

    /// The last phases of a plan.
    pub(crate) fn finishing(&self) -> [Phase; 2] {
        // No `resume` would remove a difference, and an unfinished run would block its repair.
        let mut compare = Phase {
            on_failure: OnFailure::Conclude,
            ..Phase::default()
        };
        if !self.comparison.is_empty() {
            let description = "compare the configuration again".to_owned();
            compare
                .steps
                .push(Step::wait(description, self.comparison.clone(), TIMEOUT));
        }
        [Phase::of(self.last_steps.clone()), compare]
    }
}

/// The steps that give all replicas the entries that were set on the primary.
pub(crate) fn align_replicas(situation: &Situation<'_>, primary: &PodName) -> Vec<Step> {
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

/// The primary, and those of its entries that a replica on new volumes gets from it.
fn entries_for_new_pod(situation: &Situation<'_>, fill: &Rebuild) -> Option<(PodName, Keys)> {
    let primary = &situation.topology.primaries().next()?.pod;
    let can_adopt = situation.engine.configurator.as_ref()?.adopt.is_some();
    if !can_adopt || fill.objection.is_some() || !situation.is_sole_primary(primary) {
        return None;
    }
    let configuration = situation.topology.configuration_of(primary)?;
    let keys = configuration.keys_with(|entry| entry.is_own() && entry.applies != Applies::Never);
    (!keys.is_empty()).then(|| (primary.clone(), keys))
}

/// The step that gives a replica whose pod does not exist yet the users and settings of the
/// primary.
pub(crate) fn copy_to_new_pod(
    situation: &Situation<'_>,
    member: &PodName,
    fill: &Rebuild,
) -> Option<Step> {
    let (from, keys) = entries_for_new_pod(situation, fill)?;
    let configurator = situation.engine.configurator.as_ref()?;
    let primary = member_server(situation, &from).ok()?;
    let names = few(&entry_names(&keys));
    let effect = Effect::PipeToNewPod {
        from: primary.process(configurator.export.with_entries(&keys)),
        member: member.clone(),
        container: situation.container_of(member),
        description: format!("configure {member} like {from}: {names}"),
        operation: configurator.adopt.as_ref()?.with_entries(&keys),
    };
    let undo = Undo::not_needed("it changes only the new replica");
    Some(Step {
        requires: vec![Check::Member(member.clone(), MemberIs::Responding)],
        ..Step::idempotent(effect, undo, TIMEOUT)
    })
}

/// Names the entries in the memory of a rebuilt member that it does not get from the primary.
pub(crate) fn lost_in_rebuild(
    situation: &Situation<'_>,
    member: &PodName,
    fill: &Rebuild,
) -> Option<String> {
    let mut volatile = Volatile::of(situation, member, false);
    volatile.lost.retain(|key| key.kind != EntryKind::Role);
    if let Some((_, copied)) = entries_for_new_pod(situation, fill) {
        volatile.lost = &volatile.lost - &copied;
    }
    volatile.caveat(member)
}

pub(crate) fn switchover_caveats(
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
        for (member, other) in [(from, handover.present), (to, handover.wanted)] {
            let mut volatile = Volatile::of(situation, member, true);
            volatile.lost.retain(|key| {
                if key.kind == EntryKind::Role {
                    return other.entries.contains_key(key);
                }
                // Other entries of the candidate are named as differences, or for the primary.
                member == from || matches!(key.kind, EntryKind::Local | EntryKind::Edits)
            });
            caveats.extend(volatile.caveat(member));
        }
        let swapped = handover.wanted.local_differences(handover.present);
        if !swapped.is_empty() {
            caveats.push(format!("EXCHANGED with the volumes: {}", all(&swapped)));
        }
    }
    caveats
}

pub(crate) fn failover_caveat(situation: &Situation<'_>, to: &PodName) -> Option<String> {
    let is_queried = situation.topology.member(to)?.configuration.is_some();
    is_queried.then(|| "settings and access rules are not compared".to_owned())
}

pub(crate) fn restart_caveats(situation: &Situation<'_>, member: &PodName) -> Vec<String> {
    caveats_of_start(situation, member, &Volatile::of(situation, member, true))
}

fn caveats_of_start(
    situation: &Situation<'_>,
    member: &PodName,
    volatile: &Volatile,
) -> Vec<String> {
    let mut caveats = Vec::from_iter(volatile.caveat(member));
    if let Some(configuration) = situation.topology.configuration_of(member) {
        caveats.extend(activation(
            &configuration.keys_with(|entry| entry.is_pending),
        ));
    }
    let is_unread = is_unreadable(situation, member) || runs_unqueried(situation, member);
    if is_unread && memory_keeper(situation).is_some() {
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
pub(crate) fn judge_like(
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
        return Verdict::Passes;
    }
    Verdict::broken(format!("{member} and {other} differ in {}", all(&keys)))
}

/// Judges [`MemberIs::ConfiguredWith`].
pub(crate) fn judge_with(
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
        return Verdict::Passes;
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
