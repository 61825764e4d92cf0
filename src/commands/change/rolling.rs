//! Runs a rolling restart: shows all its actions, asks once, and then plans and runs one after another.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

use super::recovery::close;
use super::report::BRIEF_WAIT;
use super::{Change, ChangeArgs, run_id};
use crate::analyze::Criteria;
use crate::collect::members;
use crate::commands::journal_args::{journal_failure, resume_hint};
use crate::commands::plan_input::PlanInput;
use crate::commands::promote::plan_promotion;
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Objection, Snapshot, Workload};
use crate::phrase::{self, kubectl};
use crate::plan::{Consent, Goal, JournalEvent, Plan, Resized, RestartKind, Run, Timeout, WorkloadRef};
use crate::planner::{self, Action, Refusal, Restart, Situation};
use crate::view;
use crate::view::restart::Outline;

/// How long the next action may wait for the other members, in addition to `minReadySeconds`.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// The interval at which that is checked. It grows, because a probe may start a JVM.
const WAIT_INTERVAL: RangeInclusive<Duration> = Duration::from_millis(250)..=Duration::from_secs(10);

/// The shortest interval at which the readiness of pods is checked in between.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(125);

/// The note of every outline that restarts a member.
const UNCHECKED_CONFIGURATION: &str = "new pods use the current variables, arguments, ConfigMaps and Secrets; a wrong role or data directory there is not detected in advance";

/// The steps of each migration that concern other users, or cannot be undone.
const MIGRATION_EFFECTS: &str =
    "while a member is down, a taint keeps new pods off its node; after its restart, only another migration goes back";

/// A rolling restart that is being planned or run.
pub(in crate::commands) struct Rolling<'a> {
    pub(in crate::commands) change: &'a Change<'a>,
    pub(in crate::commands) input: &'a PlanInput,
    pub(in crate::commands) criteria: &'a Criteria,
    pub(in crate::commands) restart: Restart,
    /// Shared by all runs, so that a signal between two of them is not lost.
    pub(in crate::commands) interrupt: &'a Interrupt,
}

impl Rolling<'_> {
    /// Shows the remaining actions with `findings`, asks for confirmation and runs them.
    pub(in crate::commands) async fn run(
        &self,
        snapshot: Snapshot,
        findings: Vec<String>,
        journals: &mut Journals<'_>,
    ) -> Result<(), Failure> {
        let (change, ui) = (self.change, &self.change.context.ui);
        let actions = self.actions(&snapshot)?.map_err(|refusal| {
            ui.print_stderr(&view::plan::notes(&findings, &ui.stderr_screen()));
            change.refusal_failure(&refusal)
        })?;
        let set = self.workload(&snapshot)?;
        if actions.is_empty() {
            ui.status(&format!("{}: nothing left to do; {}", set.database_display(), self.state(&snapshot)?));
            return Ok(());
        }
        let mut outline = self.outline(&snapshot, &actions, findings).await?;
        let snapshots = match outline.plans().next() {
            Some(first) => change.plan_snapshots(first).await?,
            None => None,
        };
        outline.actions.splice(..0, snapshots.clone().map(view::restart::Action::of));
        let Some(consent) = self.confirm(&outline, journals).await? else { return Ok(()) };
        // Without a prompt or a wait, the snapshot is still current.
        let snapshot = Some(snapshot).filter(|_| matches!(consent, Consent::Flag) && snapshots.is_none());
        if let Some(plan) = snapshots {
            journals.focus(plan.workload.clone());
            change.run_plan(&plan.approve(consent), journals, self.interrupt).await?;
        }
        let hint = resume_hint(&journals.workload, journals.location);
        tokio::select! {
            biased;
            result = Box::pin(self.run_actions(snapshot, actions, consent, journals)) => result,
            listened = self.interrupt.listen(|| ()) => {
                listened?;
                Err(Failure::new(FailureKind::Interrupted, "stopped immediately").hint(hint))
            }
        }
    }

    /// Checks the permissions for all actions, and asks; `None` in a dry run.
    async fn confirm(&self, outline: &Outline, journals: &Journals<'_>) -> Result<Option<Consent>, Failure> {
        let change = self.change;
        if let Some(first) = outline.plans().next() {
            let steps = outline.plans().flat_map(|plan| plan.steps.clone()).collect();
            change.check_permissions(&Plan { steps, ..first.clone() }, journals).await?;
            // An admission webhook must not refuse the template after the volumes have grown.
            for plan in outline.plans().filter(|plan| matches!(plan.goal, Goal::Resize(_))) {
                change.validate_on_server(plan).await?;
            }
        }
        let WorkloadRef { name, namespace, .. } = &journals.workload;
        let question = format!("run this {} on statefulset/{name}", self.restart.rolling.kind.noun());
        change.confirm_outline(outline, &question, &change.place([namespace])).await
    }

    pub(super) fn workload<'s>(&'s self, snapshot: &'s Snapshot) -> Result<&'s Workload, Failure> {
        Ok(self.input.situation(snapshot, self.criteria)?.set_of(self.input.name.as_str()))
    }

    fn actions(&self, snapshot: &Snapshot) -> Result<Result<Vec<Action>, Refusal>, Failure> {
        Ok(planner::outline(&self.input.situation(snapshot, self.criteria)?, &self.restart)
            .map(|schedule| schedule.actions))
    }

    /// Plans an action from a snapshot; `None` if its candidate is not known yet.
    async fn plan(
        &self,
        snapshot: &Snapshot,
        action: &Action,
        follows_switchover: bool,
    ) -> Result<Option<Plan>, Failure> {
        let (storage, kind) = (&self.restart.rolling.storage, self.restart.rolling.kind);
        let plan = if let Action::Switchover { from, to: Some(to) } = action {
            let (source, request) = ((self.input, self.criteria), self.restart.switchover(from));
            Some(plan_promotion(self.change, source, &request, snapshot.clone(), to).await?)
        } else if let (Action::Recreate, Some(storage)) = (action, storage) {
            Some(self.plan_recreation(snapshot, storage).await?)
        } else if let (Action::Restart { pod, .. }, Some(storage), RestartKind::Migration) = (action, storage, kind) {
            Some(Box::pin(self.plan_copy(snapshot, storage, pod, follows_switchover)).await?)
        } else {
            let now = (self.change.context.now)();
            let situation = self.input.situation(snapshot, self.criteria)?;
            planner::plan_action(&situation, &self.restart, action, (run_id(now), now))
        };
        let part_of = Some(self.restart.rolling.remainder());
        plan.map(|plan| self.change.complete(Plan { part_of, ..plan })).transpose()
    }

    async fn outline(
        &self,
        snapshot: &Snapshot,
        actions: &[Action],
        findings: Vec<String>,
    ) -> Result<Outline, Failure> {
        let (storage, kind) = (&self.restart.rolling.storage, self.restart.rolling.kind);
        let (mut shown, mut follows_switchover) = (Vec::<view::restart::Action>::new(), false);
        for action in actions {
            if let Action::Restart { pod, .. } = action
                && shown.last().and_then(|last| last.plan.as_ref()).is_some_and(|plan| plan.deletes_pod(pod))
            {
                shown.push(view::restart::Action {
                    description: format!("{action}, during the switchover"),
                    plan: None,
                });
                continue;
            }
            let plan = self.plan(snapshot, action, follows_switchover).await?;
            follows_switchover = matches!(action, Action::Switchover { .. });
            let description = match (&plan, action) {
                (Some(plan), Action::Hold | Action::Release | Action::Expand | Action::Recreate) => {
                    view::restart::effects(plan)
                }
                (_, Action::Restart { pod, .. }) if kind == RestartKind::Migration => {
                    format!("copy the volume of {pod} while it runs, then {action}")
                }
                _ => action.to_string(),
            };
            shown.push(view::restart::Action { description, plan });
        }
        if let Some(storage) = storage {
            self.check_quotas(snapshot, storage).await?;
        }
        let set = self.workload(snapshot)?;
        let members = actions.iter().filter(|action| matches!(action, Action::Restart { .. })).count();
        let is_unverified = shown.iter().flat_map(|action| &action.plan).any(|plan| plan.unverified);
        let operation = match (members, storage) {
            (_, Some(storage)) => {
                format!("{} of volume {} to {}", kind.noun(), storage.volume.template, storage.volume)
            }
            (0, _) if kind == RestartKind::Canary => "hold its rollouts".to_owned(),
            (0, _) => "end the hold of its rollouts".to_owned(),
            _ => format!("{} of {}", kind.noun(), phrase::count(members, "member")),
        };
        let headline = format!(
            "{}plan for {} in namespace {}: {operation}",
            if is_unverified { "UNVERIFIED " } else { "" },
            set.database_display(),
            set.meta.namespace,
        );
        let situation = self.input.situation(snapshot, self.criteria)?;
        let order = if situation.is_ready() { "" } else { "pods that are down are replaced first; then " };
        let notes = [
            actions.iter().find_map(|action| self.in_place_note(&situation, action)),
            (members > 1).then(|| format!("{order}one member is down at a time, and is in sync before the next")),
            (members > 0).then(|| UNCHECKED_CONFIGURATION.to_owned()),
            situation.restart_note().filter(|_| members > 0 && kind != RestartKind::Migration),
            (members > 0 && kind == RestartKind::Migration).then(|| MIGRATION_EFFECTS.to_owned()),
            (members > 0 && kind == RestartKind::Expansion)
                .then(|| "the file systems have not grown while they are mounted".to_owned()),
            (kind == RestartKind::Canary).then(|| "other pods keep their revision until the next `rollout`".to_owned()),
        ];
        Ok(Outline {
            headline,
            findings,
            actions: shown,
            notes: notes.into_iter().flatten().chain(self.storage_notes(snapshot)?).collect(),
        })
    }

    fn in_place_note(&self, situation: &Situation<'_>, action: &Action) -> Option<String> {
        let Action::Restart { pod, as_primary: true } = action else { return None };
        let why = self.restart.keeps_primary(situation, pod)?;
        Some(format!("{pod} stays the primary, and writes pause until its new pod is ready: {why}"))
    }

    fn storage_notes(&self, snapshot: &Snapshot) -> Result<Vec<String>, Failure> {
        let Some(storage) = &self.restart.rolling.storage else { return Ok(Vec::new()) };
        Ok(planner::storage_notes(&self.input.situation(snapshot, self.criteria)?, self.restart.rolling.kind, storage))
    }

    /// Runs actions until none remains. Each is chosen from the current state, and must be one of those that were `shown`.
    async fn run_actions(
        &self,
        mut current: Option<Snapshot>,
        mut shown: Vec<Action>,
        consent: Consent,
        journals: &mut Journals<'_>,
    ) -> Result<(), Failure> {
        let (started, mut has_changed, mut has_expanded) = (Instant::now(), false, false);
        let deadline = self.change.args.timeout.map(|timeout| started + timeout);
        loop {
            let next = Box::pin(self.next_plan(current.take(), (&mut shown, has_expanded), deadline, journals)).await;
            let plan = match next {
                Ok(Ok(plan)) => plan,
                Ok(Err(end)) => return self.report_end(&end, started.elapsed()),
                Err(failure) if has_changed => return Err(self.stopped(failure, journals)),
                Err(failure) => return Err(failure),
            };
            let timeout = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            let change = Change { args: &ChangeArgs { timeout, ..self.change.args.clone() }, ..*self.change };
            let journal = Box::pin(journals.open(plan.clone(), None)).await.map_err(|error| journal_failure(&error));
            let journal =
                journal.map_err(|failure| if has_changed { self.stopped(failure, journals) } else { failure })?;
            (has_changed, has_expanded) = (true, plan.goal == Goal::Resize(Resized::Volumes));
            let result = Box::pin(change.run_steps(&plan.approve(consent), journal, journals, self.interrupt)).await;
            result.map_err(|failure| self.with_hints(failure, journals))?;
        }
    }

    /// Waits until the next action is safe, and plans it. Returns the final state if none remains.
    async fn next_plan(
        &self,
        mut current: Option<Snapshot>,
        (shown, has_expanded): (&mut Vec<Action>, bool),
        deadline: Option<Instant>,
        journals: &mut Journals<'_>,
    ) -> Result<Result<Plan, Snapshot>, Failure> {
        let Change { context, cluster, .. } = *self.change;
        let started = Instant::now();
        let timeout = self.restart.rolling.step_timeout.map_or(WAIT_TIMEOUT, Timeout::duration);
        let input = PlanInput { usage: self.restart.rolling.storage.is_some(), ..self.input.clone() };
        let mut reported = String::new();
        let (snapshot, action) = loop {
            let snapshot = match current.take() {
                Some(snapshot) => snapshot,
                None => self.unless_interrupted(input.read(context, cluster, self.criteria)).await??,
            };
            let actions = self.actions(&snapshot)?;
            // Only the expansion shows whether the driver needs restarts.
            let has_restart = |actions: &[Action]| actions.iter().any(|one| matches!(one, Action::Restart { .. }));
            if let Some(actions) =
                actions.as_ref().ok().filter(|all| has_expanded && has_restart(all) && !has_restart(shown))
            {
                self.confirm(&self.outline(&snapshot, actions, Vec::new()).await?, journals).await?;
                shown.clone_from(actions);
                continue;
            }
            let refusal = match actions.map(|actions| actions.into_iter().next()) {
                Ok(Some(action)) => break (snapshot, action),
                Ok(None) => return Ok(Err(snapshot)),
                Err(refusal) => refusal,
            };
            let limit = started + timeout + Duration::from_secs(min_ready_seconds(&snapshot));
            let limit = deadline.map_or(limit, |deadline| deadline.min(limit));
            if Instant::now() >= limit || refusal.objections.iter().any(Objection::is_lasting) {
                return Err(self.change.refusal_failure(&refusal));
            }
            // The values in a reason change constantly.
            let reason = refusal.objections.first().map(|first| format!("waiting: {}", first.measured));
            let reason = reason.unwrap_or_default();
            let words = reason.replace(|letter: char| letter.is_ascii_digit(), "");
            if started.elapsed() >= BRIEF_WAIT && std::mem::replace(&mut reported, words) != reported {
                context.ui.status(&reason);
            }
            let _progress = context.ui.progress(&reason);
            let pause = (started.elapsed() / 5).clamp(*WAIT_INTERVAL.start(), *WAIT_INTERVAL.end());
            self.unless_interrupted(self.pause_until_ready(&snapshot, pause)).await??;
        };
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(Failure::new(FailureKind::Stopped, "the run exceeded --timeout"));
        }
        let position = shown.iter().position(|shown| action.is_covered_by(shown)).ok_or_else(|| unplanned(&action))?;
        let plan =
            self.unless_interrupted(self.plan(&snapshot, &action, false)).await??.ok_or_else(|| unplanned(&action))?;
        journals.include(plan.statefulsets().cloned());
        journals.focus(plan.workload.clone());
        if matches!(shown.remove(position), Action::Switchover { to: None, .. }) {
            self.change.check_permissions(&plan, journals).await?;
        }
        Ok(Ok(plan))
    }

    /// Pauses, but no longer than until another pod is ready. Unlike a probe, that is cheap to poll.
    async fn pause_until_ready(&self, earlier: &Snapshot, pause: Duration) -> Result<(), Failure> {
        let Change { context, cluster, .. } = *self.change;
        let ready = |snapshot: &Snapshot| members(snapshot).filter(|(_, pod)| pod.is_ready()).count();
        let end = Instant::now() + pause;
        if self.input.situation(earlier, self.criteria)?.is_ready() {
            tokio::time::sleep_until(end).await;
            return Ok(());
        }
        while Instant::now() < end
            && ready(&self.input.read_pods(context, cluster, self.criteria, earlier).await?) <= ready(earlier)
        {
            tokio::time::sleep((pause / 10).max(MIN_POLL_INTERVAL)).await;
        }
        Ok(())
    }

    async fn unless_interrupted<T>(&self, work: impl Future<Output = T>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.interrupt.requested() => Err(Failure::new(FailureKind::Interrupted, "interrupted")),
            done = Box::pin(work) => Ok(done),
        }
    }

    /// Converts the reason against the next action: the earlier ones have changed the cluster.
    fn stopped(&self, failure: Failure, journals: &Journals<'_>) -> Failure {
        let why = failure.message.trim_start_matches("refused, ").trim_start_matches("nothing was changed: ");
        let message = format!("the {} stopped between two actions: {why}", self.restart.rolling.kind.noun());
        let kind = if failure.kind == FailureKind::Interrupted { failure.kind } else { FailureKind::Stopped };
        self.with_hints(Failure { kind, message, ..failure }, journals)
    }

    fn with_hints(&self, mut failure: Failure, journals: &Journals<'_>) -> Failure {
        let resume = resume_hint(&journals.workload, journals.location);
        // A refusal may name another command to continue with.
        if !failure.hints.contains(&resume) && !failure.details.contains("continue with") {
            failure = failure.hint(resume);
        }
        let WorkloadRef { name, namespace, .. } = &journals.workload;
        let rollout = kubectl("stateful rollout {} -n {}", &[name, namespace]);
        let hint = format!("`{rollout}` shows the state of the rollout");
        if self.restart.rolling.kind.is_rollout() { failure.hint(hint) } else { failure }
    }

    /// Describes the database at the end: "the primary is db-1".
    fn state(&self, snapshot: &Snapshot) -> Result<String, Failure> {
        let (situation, set) = (self.input.situation(snapshot, self.criteria)?, self.workload(snapshot)?);
        if self.restart.rolling.kind == RestartKind::Canary {
            let rollout = kubectl("stateful rollout {} -n {}", &[&set.database_name(), &set.meta.namespace]);
            return Ok(format!("no pod restarts by itself until you continue with `{rollout}`"));
        }
        if let Some(storage) = &self.restart.rolling.storage {
            self.require_same_revision(snapshot)?;
            let template = if storage.keeps_template { "" } else { " and their template" };
            return Ok(format!("the PVCs{template} have {}", storage.volume));
        }
        let mut members = situation.statefulsets().flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
        let primary = members.find(|member| situation.is_sole_primary(member));
        let done =
            if self.restart.rolling.kind.is_rollout() { "all pods are updated" } else { "its pods are restarted" };
        let done = if self.restart.rolling.kind == RestartKind::Member { "the member is restarted" } else { done };
        Ok(primary.map_or_else(|| done.to_owned(), |primary| format!("{done}; the primary is {primary}")))
    }

    fn report_end(&self, snapshot: &Snapshot, took: Duration) -> Result<(), Failure> {
        let (name, command) = (self.workload(snapshot)?.database_display(), self.restart.rolling.kind.noun());
        let result = format!("{name}: {command} took {}; {}", phrase::duration(took.as_secs()), self.state(snapshot)?);
        self.change.report_completed(&result, &self.storage_notes(snapshot)?)
    }
}

/// The highest `minReadySeconds` of the database.
fn min_ready_seconds(snapshot: &Snapshot) -> u64 {
    snapshot.workloads.iter().map(|set| set.min_ready_seconds.into()).max().unwrap_or(0)
}

/// The failure if the cluster needs an action that the user has not confirmed.
fn unplanned(action: &Action) -> Failure {
    let message = match action {
        Action::Hold => {
            "another user or controller reverted the update strategy or the template, so the StatefulSet controller may now \
             restart the primary without a switchover"
                .to_owned()
        }
        Action::Recreate => "the StatefulSet has its old template again: another user or controller created it first, or the API \
                             server refused the new one".to_owned(),
Action::Restart { .. } | Action::Switchover { .. } | Action::Release | Action::Expand => {
            format!("the cluster has changed, and the next action is not in the confirmed plan: {action}")
        }
    };
    Failure::new(FailureKind::Refused, format!("nothing was changed: {message}"))
}

/// Whether a run of a rolling restart has replaced a pod, or has ended its rollout.
pub(super) fn is_irreversible(run: &Run) -> bool {
    matches!(run.plan.goal, Goal::Restart { .. } | Goal::Rollout { held: false }) && !run.is_unfinished()
}

impl Change<'_> {
    /// Ends the run of a member that did not come back. It has nothing to revert, and must not block the repair.
    pub(super) async fn close_failed_restart(
        &self,
        run: &Run,
        why: &str,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        close(run, JournalEvent::Abandoned, journals).await?;
        let effect =
            if run.plan.goal == Goal::Resize(Resized::Volumes) { "PVC was changed" } else { "member was restarted" };
        let message = format!("{} failed, and no further {effect}: {why}", run.plan.goal);
        let status = kubectl("stateful status {} -n {}", &[&run.plan.workload.name, &run.plan.workload.namespace]);
        Err(Failure::new(FailureKind::Stopped, message).hint(format!("first see what to repair with `{status}`")))
    }

    /// Ends an interrupted restart, or explains why a finished one cannot be undone.
    pub(super) async fn undo_restart(&self, run: &Run, journals: &Journals<'_>) -> Result<(), Failure> {
        let WorkloadRef { name, namespace, .. } = &journals.workload;
        let back = run.plan.part_of.as_ref().filter(|rolling| rolling.kind.is_rollout()).map(|_| {
            let history = kubectl("rollout history statefulset/{} -n {}", &[name, namespace]);
            format!("`rollout --to-revision` returns to an earlier template; `{history}` lists them")
        });
        if !run.is_unfinished() {
            let message = format!("nothing was changed: \"{}\" cannot be undone", run.plan.goal);
            return Err(back.into_iter().fold(Failure::new(FailureKind::Refused, message), Failure::hint));
        }
        self.ensure_no_unfinished_run(journals, Some(&run.plan.id)).await?;
        if self.applies_changes() {
            close(run, JournalEvent::Undone { by: run_id((self.context.now)()) }, journals).await?;
        }
        let ui = &self.context.ui;
        let state = if run.plan.goal == Goal::Resize(Resized::Volumes) {
            "volumes cannot shrink, and no others are expanded"
        } else {
            "deleted pods are recreated, and no others restart"
        };
        let ends = if self.applies_changes() { "is ended" } else { "would be ended" };
        ui.status(&format!("run {} {ends}, and has nothing to revert: {state}", run.plan.id));
        ui.hint("repeat its command to start again");
        back.inspect(|hint| ui.hint(hint));
        Ok(())
    }
}
