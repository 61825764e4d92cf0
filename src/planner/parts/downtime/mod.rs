//! The one way to stop a member and to start it again.
//!
//! ```text
//! SaveSettings     write the settings that exist only in memory to the volume
//! Prepare          the engine's steps while the member serves: a checkpoint, a snapshot
//! Drain            the engine takes the member out of service
//! PausePoolers     clients of PgBouncer wait from here on
//! SaveData         a server that has writes only in memory stops them, and saves
//! Stop             the pod ends
//! WhileDown        the work of the command: nothing, other volumes, a promotion, a shell
//! Start            the server runs in a new pod
//! RestoreSettings  before the pod is ready, because sessions copy settings when they begin
//! Serve            check the data, and enable writes
//! EarlyRoute       Services reach a primary before its readiness probe has begun
//! ResumePoolers
//! Rejoin           the member and its replicas are in sync
//! CleanUp          the other members forget the old pod, and the settings are compared
//! ```
//!
//! A command describes its own part as [`Work`]. An engine describes its part in one function,
//! [`Restart::maintenance`](crate::engine_api::Restart::maintenance). [`Downtime::plan`] puts both
//! in this order, and records in the plan why a stage has no step.

pub(crate) mod estimate;
mod start;

use std::collections::BTreeMap;

pub(crate) use self::start::Start;
use super::configuration::Settings;
use super::consumers::{self, NextLog};
use super::crash_loop::is_server_down;
use super::draft::Draft;
use super::pooler::PoolerPause;
use super::{early_route, last_save};
use crate::analyze::facts::PodState;
use crate::engine_api::{LastSave, Maintenance, StopRequest};
use crate::model::{Objection, PodName, Role};
use crate::plan::{
    AppliedWhen, Check, DowntimeStage, EarlyRoute, Effect, NextNode, ObjectRef, Omission,
    OnFailure, Pause, Phase, Plan, PodIs, Returns, SafeTo, SetHas, Step, StoppedMember, Timeout,
    Undo, UndoRules, When,
};
use crate::planner::Situation;

/// The timeout for a member to become safe to stop.
pub(crate) const SAFE_TIMEOUT: Timeout = Timeout::seconds(300);

/// The same once clients wait for the save of the member. The undo then lets them continue.
const PAUSED_EVICTION_TIMEOUT: Timeout = Timeout::seconds(30);

/// The part of a downtime that differs between commands, in the order of the run.
#[derive(Default)]
pub(crate) struct Work {
    /// The rules of the steps that prepare the member.
    pub(crate) rules: Phase,
    /// The preconditions of the first change.
    pub(crate) requires: Vec<Check>,
    /// Long work beside the serving member, such as a copy. It would outdate the preparation.
    pub(crate) while_serving: Vec<Phase>,
    /// Work that must find the files as a shutdown would leave them. The engine flushes before it.
    pub(crate) once_flushed: Vec<Phase>,
    /// Short steps after the preparation, such as a cordon or a hold.
    pub(crate) before_stop: Vec<Phase>,
    /// The preconditions of the first step that clients notice.
    pub(crate) may_stop: Vec<Check>,
    /// The drain and the pause of the poolers get the rules of the first of these phases.
    pub(crate) stop: Vec<Phase>,
    pub(crate) while_down: Vec<Phase>,
    /// `None` if the run ends while the member is down.
    pub(crate) start: Option<Start>,
    /// Steps once the member is back.
    pub(crate) afterwards: Vec<Phase>,
}

/// What a member needs around its downtime, whatever the command is.
pub(crate) struct Downtime<'s> {
    situation: &'s Situation<'s>,
    member: StoppedMember,
    maintenance: Maintenance,
    drain: Result<Step, Omission>,
    poolers: Result<PoolerPause, Omission>,
    /// An exchange has its own, because the settings change members with the volumes.
    pub(crate) settings: Settings,
    pub(crate) route: Result<EarlyRoute, Omission>,
}

/// Describes a member in its present state.
pub(crate) fn stopped(
    situation: &Situation<'_>,
    name: &PodName,
    returns: Returns,
) -> StoppedMember {
    let row = situation.row_of(name);
    StoppedMember {
        name: name.clone(),
        is_primary: row.is_some_and(|row| super::members::is_primary(situation, row)),
        is_working: is_working(situation, name),
        returns,
        next_node: NextNode::Any,
        grace_seconds: None,
        omitted: BTreeMap::new(),
    }
}

/// Without a readiness probe, a pod is ready between two crashes. A plan must not change then.
pub(crate) fn is_working(situation: &Situation<'_>, member: &PodName) -> bool {
    let row = situation.row_of(member);
    row.is_some_and(|row| row.state == PodState::Ready) && !is_server_down(situation, member)
}

/// The engine's reasons against a restart of a working member.
pub(crate) fn objections(situation: &Situation<'_>, member: &PodName) -> Vec<Objection> {
    ask_engine(situation, member, Returns::Unchanged).objections
}

/// How a member that stops for good saves the writes that it has only in memory.
pub(crate) fn last_save(situation: &Situation<'_>, member: &PodName) -> Option<LastSave> {
    if is_server_down(situation, member) {
        return None;
    }
    ask_engine(situation, member, Returns::Later).save
}

fn ask_engine(situation: &Situation<'_>, member: &PodName, returns: Returns) -> Maintenance {
    let request = StopRequest {
        member: situation.maintenance_request(member),
        returns,
        is_failover: returns == Returns::Exchanged && situation.topology.serving().next().is_none(),
    };
    situation.with_answers(|answers| (situation.engine.restart.maintenance)(answers, &request))
}

impl<'s> Downtime<'s> {
    pub(crate) fn of(situation: &'s Situation<'_>, member: StoppedMember) -> Self {
        Self::together_with(situation, member, &[])
    }

    /// The downtime of a member for which the command also stops `others`. They are prepared too,
    /// but their return is a part of the [`Work`].
    pub(crate) fn together_with(
        situation: &'s Situation<'_>,
        member: StoppedMember,
        others: &[&PodName],
    ) -> Self {
        let name = &member.name;
        let mut maintenance = ask_engine(situation, name, member.returns);
        if !member.is_working {
            // A server that responds has data to lose, even if its pod is not ready.
            if is_server_down(situation, name) {
                maintenance.save = None;
            }
            maintenance = Maintenance {
                save: maintenance.save,
                reconnect: maintenance.reconnect,
                clean_up: maintenance.clean_up,
                ..Maintenance::default()
            };
        }
        for other in others {
            let Maintenance { early, before, .. } = ask_engine(situation, other, member.returns);
            maintenance.early.extend(early);
            maintenance.before.extend(before);
        }

        let role = situation.row_of(name).and_then(|row| row.role.value());
        let drain = if !member.is_working || role.is_none_or(|role| *role == Role::Detached) {
            Err(Omission::NotWorking)
        } else if member.is_primary {
            Err(Omission::Primary)
        } else {
            maintenance.drain.take().ok_or(Omission::NotNeeded)
        };

        let poolers = match why_clients_do_not_wait(&member) {
            Some(why) => Err(why),
            None if !member.is_working => Err(Omission::NotWorking),
            None => Ok(PoolerPause::for_restart(situation, name, others)),
        };
        let route = match why_clients_do_not_wait(&member) {
            Some(why) => Err(why),
            None if member.returns == Returns::Exchanged || situation.is_primary(name) => {
                early_route::find(situation, name)
            }
            None => Err(Omission::NotPrimary),
        };
        let settings = match member.returns {
            Returns::Unchanged | Returns::Repaired | Returns::Later => {
                Settings::for_restart(situation, &member)
            }
            Returns::Replaced => Settings::lost(situation, name),
            Returns::Rebuilt | Returns::Exchanged => Settings::default(),
        };
        Self {
            situation,
            member,
            maintenance,
            drain,
            poolers,
            settings,
            route,
        }
    }

    /// Whether the member is out of service when its pod is stopped. The preconditions of the drain
    /// must accept that too, because it may be repeated.
    pub(crate) fn is_drained(&self) -> bool {
        self.drain.is_ok()
    }

    /// Whether the member is no primary, and can catch up after a downtime of any length.
    pub(crate) fn may_last(&self) -> bool {
        self.member.is_working && !self.member.is_primary && !self.maintenance.may_fall_behind
    }

    /// Whether an undo has steps that need the member to run again.
    pub(crate) fn undo_needs_member(&self) -> bool {
        let Maintenance { early, before, .. } = &self.maintenance;
        let mut steps = early.iter().chain(before).chain(&self.settings.save);
        steps.any(|step| step.reversed().is_some())
    }

    /// The engine's proof that the member is back, if its pod cannot become ready before the
    /// preparation is reverted. Otherwise empty.
    pub(crate) fn rejoined_when(&self) -> &[Check] {
        &self.maintenance.rejoined_when
    }

    /// The work of a plain stop of `pod`, which then waits for `stopped_when`.
    ///
    /// A working pod is evicted, and any other deleted: while a PDB is violated, it by default also
    /// refuses the eviction of pods that are not ready.
    /// <https://kubernetes.io/docs/tasks/run-application/configure-pdb/#unhealthy-pod-eviction-policy>
    pub(crate) fn eviction(&self, pod: &ObjectRef, rules: Phase, stopped_when: Vec<Check>) -> Work {
        let set = self.situation.workload;
        let is_safe = |is_prepared| {
            let is_prepared = is_prepared || self.is_drained();
            let pod = pod.clone();
            vec![
                Check::Set(SetHas::Replicas(set.replicas)),
                Check::Safe(SafeTo::Stop { pod, is_prepared }),
            ]
        };
        let is_prepared = !self.maintenance.before.is_empty();

        let effect = if self.member.is_working {
            Effect::Evict { pod: pod.clone() }
        } else {
            Effect::DeletePod {
                pod: pod.clone(),
                grace_seconds: set.grace_seconds().max(1),
            }
        };
        let stop = Step {
            when: When::UnlessApplied,
            requires: is_safe(is_prepared),
            effect,
            applied_when: AppliedWhen::Observed(Check::Pod(pod.clone(), PodIs::Terminating)),
            ensures: stopped_when,
            undo: Undo::not_needed("the StatefulSet recreates the pod with the same PVCs"),
            timeout: SAFE_TIMEOUT.max(Timeout::seconds(self.situation.pod_stop_seconds())),
        };
        Work {
            requires: is_safe(false),
            may_stop: is_safe(is_prepared),
            stop: vec![rules.with([stop])],
            rules,
            ..Work::default()
        }
    }

    /// Completes a plan with all stages.
    pub(crate) fn plan(self, draft: Draft, work: Work) -> Plan {
        let mut stages = Stages {
            draft,
            omitted: BTreeMap::new(),
        };
        self.announce(&mut stages.draft.plan);

        let save = self.settings.saving(&work.rules);
        stages.add(DowntimeStage::SaveSettings, [save], self.why_no_settings());

        stages.draft.require(work.requires);
        self.prepare(
            &mut stages,
            &work.rules,
            work.while_serving,
            work.once_flushed,
        );
        stages.draft.extend(work.before_stop);

        stages.draft.require(work.may_stop);
        self.stop(&mut stages, work.stop);

        let while_down = work.while_down.into_iter().map(|phase| self.paused(phase));
        stages.add(DowntimeStage::WhileDown, while_down, Omission::NotNeeded);

        if let Some(start) = work.start {
            let rules = start.rules_once_serving();
            self.start(&mut stages, start);
            stages.draft.extend(work.afterwards);
            self.clean_up(&mut stages, &rules);
        } else {
            for stage in start::STAGES {
                stages.omit(stage, Omission::NotAwaited);
            }
            stages.draft.extend(work.afterwards);
        }

        stages.draft.plan.stopped = Some(StoppedMember {
            grace_seconds: self.longer_grace(),
            omitted: stages.omitted,
            ..self.member
        });
        stages.draft.finish()
    }

    fn longer_grace(&self) -> Option<u32> {
        let own = self
            .situation
            .set_of(self.member.name.as_str())
            .grace_seconds();
        self.maintenance
            .grace_seconds
            .filter(|seconds| *seconds > own)
    }

    fn announce(&self, plan: &mut Plan) {
        self.settings.announce(plan);
        let next_log = match self.member.returns {
            Returns::Unchanged | Returns::Later | Returns::Repaired => NextLog::Same,
            Returns::Replaced | Returns::Rebuilt | Returns::Exchanged => NextLog::Other,
        };
        plan.caveats.extend(consumers::caveats(
            self.situation,
            &self.member.name,
            next_log,
        ));
        if let Ok(poolers) = &self.poolers {
            plan.interim_notes.extend_from_slice(&poolers.notes);
        }
    }

    fn prepare(
        &self,
        stages: &mut Stages,
        rules: &Phase,
        while_serving: Vec<Phase>,
        once_flushed: Vec<Phase>,
    ) {
        let Maintenance {
            early,
            before,
            flush,
            ..
        } = &self.maintenance;
        let phase = |steps: &[Step]| {
            let mut steps = steps.to_vec();
            // A member is rebuilt because it is damaged, and the others have its data.
            if self.member.returns == Returns::Rebuilt {
                for step in &mut steps {
                    step.when = When::IfPossible;
                }
            }
            rules.with(steps)
        };

        // A run that only goes forward has no undo, and relies on the timer of the pause.
        let check_poolers = self.poolers.as_ref().ok().and_then(|poolers| {
            if rules.on_failure == OnFailure::Close {
                poolers.verify()
            } else {
                poolers.prepare()
            }
        });
        let why = if self.member.is_working {
            Omission::NotNeeded
        } else {
            Omission::NotWorking
        };
        if early.is_empty() && before.is_empty() && check_poolers.is_none() {
            stages.omit(DowntimeStage::Prepare, why);
        }

        stages.push(DowntimeStage::Prepare, phase(early));
        stages.draft.extend(while_serving);
        if !once_flushed.is_empty() {
            stages.push(DowntimeStage::Prepare, phase(flush.as_slice()));
            stages.draft.extend(once_flushed);
        }
        stages.push(DowntimeStage::Prepare, rules.with(check_poolers));
        stages.push(DowntimeStage::Prepare, phase(before));
    }

    fn stop(&self, stages: &mut Stages, mut stop: Vec<Phase>) {
        let rules = Phase {
            undo: UndoRules::default(),
            ..stop.first().cloned().unwrap_or_default()
        };
        let save = self.prepare_save(stages, &rules, &mut stop);

        let paused = self.paused(rules);
        stages.add_step(DowntimeStage::Drain, &paused, self.drain.clone());
        stages.add_step(
            DowntimeStage::PausePoolers,
            &paused,
            self.in_poolers(PoolerPause::pause),
        );
        let why = if self.member.is_working {
            Omission::NotNeeded
        } else {
            Omission::NotWorking
        };
        stages.add_step(DowntimeStage::SaveData, &saving(paused), save.ok_or(why));

        let stop = stop.into_iter().map(|phase| self.paused(phase));
        stages.add(DowntimeStage::Stop, stop, Omission::NotWorking);
    }

    /// Makes the first step of the stop depend on the save of the server, and returns the step of
    /// that save.
    fn prepare_save(
        &self,
        stages: &mut Stages,
        rules: &Phase,
        phases: &mut [Phase],
    ) -> Option<Step> {
        let last = self.maintenance.save.as_ref()?;
        let phase = phases.first_mut()?;
        *phase = saving(phase.clone());
        let step = phase.steps.first_mut()?;
        let save = last_save::save_before(self.situation, last, step);

        if let Effect::Evict { pod } = &step.effect {
            let unpaused = Phase {
                outage: None,
                pause: None,
                ..rules.with([last_save::test_eviction(step, pod)])
            };
            stages.push(DowntimeStage::Prepare, unpaused);
            // The same timeout also applies to a wait for the end of the pod.
            let limit = if step.ensures.is_empty() {
                PAUSED_EVICTION_TIMEOUT
            } else {
                Timeout::seconds(self.situation.pod_stop_seconds())
            };
            step.timeout = step.timeout.min(limit);
        }
        Some(save)
    }

    fn clean_up(&self, stages: &mut Stages, rules: &Phase) {
        let mut steps = self.maintenance.clean_up.clone();
        steps.extend(self.in_poolers(PoolerPause::verify));
        let [last_steps, comparison] = self.settings.finishing();
        let phases = [rules.with(steps), last_steps, comparison];
        stages.add(DowntimeStage::CleanUp, phases, Omission::NotNeeded);
    }

    fn in_poolers(&self, step: fn(&PoolerPause) -> Option<Step>) -> Result<Step, Omission> {
        match &self.poolers {
            Ok(poolers) => step(poolers).ok_or(Omission::NoPooler),
            Err(why) => Err(*why),
        }
    }

    /// A pause that the run has begun, of poolers or for a save, lasts until the member serves,
    /// even if Kubernetes starts it.
    fn paused(&self, phase: Phase) -> Phase {
        if self.pauses_for_save() || self.in_poolers(PoolerPause::pause).is_ok() {
            phase.pausing_writes()
        } else {
            phase
        }
    }

    fn pauses_for_save(&self) -> bool {
        self.maintenance.save.is_some() && self.member.returns == Returns::Unchanged
    }

    fn why_no_settings(&self) -> Omission {
        match self.member.returns {
            Returns::Later => Omission::NotAwaited,
            Returns::Replaced | Returns::Rebuilt => Omission::OtherData,
            Returns::Unchanged | Returns::Repaired if !self.member.is_working => {
                Omission::NotWorking
            }
            Returns::Unchanged | Returns::Repaired | Returns::Exchanged => {
                Omission::NoUnsavedSettings
            }
        }
    }
}

/// The rules from the save of a server until its pod ends. Only an undo ends its pause.
fn saving(phase: Phase) -> Phase {
    Phase {
        pause: Some(Pause::Writes),
        on_failure: OnFailure::RollBack,
        ..phase
    }
}

/// `None` if the member is the primary, and the same database is back after a moment.
fn why_clients_do_not_wait(member: &StoppedMember) -> Option<Omission> {
    match member.returns {
        _ if !member.is_primary => Some(Omission::NotPrimary),
        Returns::Unchanged | Returns::Exchanged => None,
        Returns::Later => Some(Omission::NotAwaited),
        Returns::Repaired => Some(Omission::Repair),
        Returns::Replaced | Returns::Rebuilt => Some(Omission::OtherData),
    }
}

/// A draft in which each stage has either steps or a reason.
struct Stages {
    draft: Draft,
    omitted: BTreeMap<DowntimeStage, Omission>,
}

impl Stages {
    fn push(&mut self, stage: DowntimeStage, phase: Phase) {
        self.draft.push(Phase {
            stage: Some(stage),
            ..phase
        });
    }

    fn omit(&mut self, stage: DowntimeStage, why: Omission) {
        self.omitted.insert(stage, why);
    }

    /// Appends a whole stage. `otherwise` is the reason if its phases have no steps.
    fn add(
        &mut self,
        stage: DowntimeStage,
        phases: impl IntoIterator<Item = Phase>,
        otherwise: Omission,
    ) {
        let mut has_steps = false;
        for phase in phases {
            has_steps |= !phase.steps.is_empty();
            self.push(stage, phase);
        }
        if !has_steps {
            self.omit(stage, otherwise);
        }
    }

    /// Appends a stage of one step.
    fn add_step(&mut self, stage: DowntimeStage, rules: &Phase, step: Result<Step, Omission>) {
        match step {
            Ok(step) => self.push(stage, rules.with([step])),
            Err(why) => self.omit(stage, why),
        }
    }
}
