//! Describes the unfinished runs of a database, for `status` and for a failover.

use jiff::Timestamp;

use super::{JournalError, JournalLocation, Journals, StoredRun, StoredRuns};
use crate::cluster::Cluster;
use crate::model::{
    Ending, Gap, Namespace, Resource, Rule, RunState, Snapshot, UnfinishedRun, Workload,
};
use crate::plan::{Goal, OnInterruption, Run, RunStatus, Unreadable, WorkloadRef};
use crate::planner::InEffect;

impl Journals<'_> {
    /// The unfinished run, if a failover may abandon it.
    pub async fn yielding_to_failover<'r>(
        &self,
        found: &'r StoredRuns,
        snapshot: Option<&Snapshot>,
    ) -> Option<&'r Run> {
        let stored = found.unfinished()?;
        let run = stored.run.as_ref().ok()?;
        let is_running = !self.take_over && self.lock_conflict(stored).await.is_some();
        yields_to_failover(found, run, snapshot, is_running).then_some(run)
    }

    /// The run that blocks other changes, or else the abandoned ones that have changed a role.
    async fn unfinished_runs(&self, found: &StoredRuns, snapshot: &Snapshot) -> Vec<UnfinishedRun> {
        let Some(stored) = found.unfinished() else {
            return self.abandoned_runs(found);
        };
        let run = match &stored.run {
            Ok(run) => run,
            Err(error) => return vec![self.unreadable_run(stored, error).await],
        };

        let is_running =
            run.status() == RunStatus::Open && self.lock_conflict(stored).await.is_some();
        let in_effect = InEffect::of(run, Some(snapshot));
        let state = if is_running {
            RunState::Running
        } else if run.on_interruption() != OnInterruption::Resume {
            RunState::NeedsUndo
        } else if run.was_resumed() && in_effect.has_rejected_primary() {
            RunState::NeedsOldVolumes
        } else {
            in_effect.ending()
        };

        let (planned, steps) = (&run.plan.goal, run.plan.step_count());
        let (mut summary, reason) = if let RunStatus::Stopped { step, why } = run.status() {
            let summary = format!("{planned} stopped at step {} of {steps}", step + 1);
            (summary, Some(why))
        } else {
            let summary = format!("{planned}, {}/{steps} steps done", run.steps_done());
            (summary, None)
        };
        if state == RunState::Running
            && let Some(step) = run.plan.step(run.steps_done())
        {
            summary = format!("{summary}; now: {}", step.effect);
        }

        // An undo affects the members of the run that it reverts.
        let original = found
            .readable()
            .find(|other| other.plan.id == *run.plan.original_run());
        let goal = &original.unwrap_or(run).plan.goal;
        let set = snapshot
            .workloads
            .iter()
            .find(|set| set.meta.uid == stored.workload.uid);
        // An eviction that was refused has paused nothing.
        let is_refused = run.unconfirmed_eviction().is_some() && !in_effect.has_stopped_member();
        let write_pause = if is_refused {
            None
        } else {
            super::write_pause(in_effect, stored.location)
        };
        let other_version = run.plan.former_build().map(|commit| Ending::Older {
            commit: commit.to_owned(),
            awaited_claim: in_effect.awaited_claim().map(Into::into),
        });
        vec![UnfinishedRun {
            reason,
            other_version,
            changes: in_effect.changes(),
            members: set.map_or_default(|set| goal.members(set)),
            debugged: run.plan.debug_target().map(|target| target.member.clone()),
            not_started: run.member_not_started().cloned(),
            awaited_node: in_effect.awaited_node(),
            may_resume: matches!(run.plan.goal, Goal::Adopt { .. } | Goal::Exchange { .. })
                && run.status() == RunStatus::Open
                && run.on_interruption() == OnInterruption::RollBack,
            moves_primary: goal.new_primary().is_some(),
            write_pause,
            yields_to_failover: yields_to_failover(found, run, Some(snapshot), is_running),
            ..self.describe(&stored.workload, summary, state)
        }]
    }

    async fn unreadable_run(&self, stored: &StoredRun, error: &Unreadable) -> UnfinishedRun {
        let mut run = UnfinishedRun {
            changes: vec!["unknown".to_owned()],
            ..self.describe(&stored.workload, stored.id.clone(), RunState::NeedsResume)
        };
        let Unreadable::Newer(newer) = error else {
            run.reason = Some(error.to_string());
            return run;
        };

        run.summary = format!("{}, in journal format {}", stored.id, newer.format);
        run.other_version = Some(Ending::Newer {
            version: newer.version.clone().unwrap_or_default(),
        });
        if self.lock_conflict(stored).await.is_some() {
            run.state = RunState::Running;
        }
        run
    }

    /// The abandoned promotion, and the abandoned migration that has evicted a primary.
    fn abandoned_runs(&self, found: &StoredRuns) -> Vec<UnfinishedRun> {
        let describe = |run: &Run, state| {
            let summary = format!("{} was abandoned", run.plan.goal);
            self.describe(&run.plan.workload, summary, state)
        };
        let mut abandoned = Vec::new();

        if let Some(run) = found.abandoned_promotion() {
            let promoted =
                run.plan.point_of_no_return().is_none() || run.has_started_point_of_no_return();
            let needs_fence = promoted || run.undo_violates(Rule::StaleData);
            abandoned.push(describe(run, RunState::Abandoned { needs_fence }));
        }

        let latest = found.readable().rfind(|run| {
            !matches!(
                run.plan.goal,
                Goal::Undo { .. } | Goal::Snapshot | Goal::Inspect { .. }
            ) && !matches!(run.status(), RunStatus::Undone { .. })
        });
        if let Some(run) = latest
            && run.status() == RunStatus::Abandoned
            && run.restored_primary().is_some()
            && matches!(run.plan.goal, Goal::Migrate { .. })
        {
            abandoned.push(describe(run, RunState::PrimaryEvicted));
        }
        abandoned
    }

    /// Describes a run of `set`, without its changes and members.
    fn describe(&self, set: &WorkloadRef, summary: String, state: RunState) -> UnfinishedRun {
        // The StatefulSet is found by name, because a recreation changes its uid.
        let current = self.others.iter().find(|other| other.name == set.name);
        let uid = current.unwrap_or(&self.workload).uid.clone();
        UnfinishedRun::new(uid, summary, state)
    }
}

/// An undo is abandoned together with the run that it reverts, so it may have been left with what
/// that has stopped.
fn yields_to_failover(
    found: &StoredRuns,
    run: &Run,
    snapshot: Option<&Snapshot>,
    is_running: bool,
) -> bool {
    let state = InEffect::of(run, snapshot);
    if !state.yields_to_failover(is_running) {
        return false;
    }
    if !run.plan.is_undo() || (!is_running && state.lost_node().is_some()) {
        return true;
    }
    found
        .readable()
        .find(|other| other.plan.id == *run.plan.original_run())
        .is_some_and(|original| InEffect::of(original, snapshot).yields_to_failover(is_running))
}

/// Adds the unfinished runs and the last promoted member of each database in a snapshot, with one
/// request for each. Journals that cannot be listed are a gap only for their own namespace.
pub async fn read_unfinished(
    cluster: &Cluster,
    namespace: Option<&Namespace>,
    snapshot: &mut Snapshot,
    now: fn() -> Timestamp,
) {
    let mut runs = Vec::new();
    let refs = |sets: Vec<&Workload>| sets.into_iter().map(WorkloadRef::of).collect::<Vec<_>>();
    let databases: Vec<_> = snapshot.databases().into_iter().map(refs).collect();
    for mut others in databases {
        // Each further attempt could take as long as the timeout.
        if snapshot.unread_journals.contains(&others[0].namespace) {
            continue;
        }
        let journals = Journals {
            cluster,
            workload: others.remove(0),
            others,
            location: JournalLocation::Cluster,
            namespace: namespace.cloned(),
            author: String::new(),
            now,
            take_over: false,
            debugged: None,
        };
        let found = match journals.runs().await {
            Ok(found) => found,
            Err(error) => {
                let gap = if let JournalError::Cluster(cause) = &error {
                    cause.to_gap(Resource::Runs)
                } else {
                    Gap::failed(Resource::Runs, &error.to_string())
                };
                snapshot.record_gap(gap);
                snapshot
                    .unread_journals
                    .push(journals.workload.namespace.clone());
                continue;
            }
        };

        runs.extend(journals.unfinished_runs(&found, snapshot).await);
        if let Some(promoted) = found.last_promoted() {
            let sets = journals.others.iter().chain([&journals.workload]);
            snapshot
                .last_promoted
                .extend(sets.map(|set| (set.uid.clone(), promoted.clone())));
        }
    }
    snapshot.runs = Some(runs);
}
