//! Runs a rolling restart: shows all its actions, asks once, and then plans and runs one after
//! another.

use std::time::Duration;

use itertools::Itertools;
use tokio::time::Instant;

use super::{Change, Next, Runs, run_id, unless_interrupted};
use crate::analyze::Criteria;
use crate::collect::members;
use crate::commands::plan_input::{PlanInput, keep_planned_sets};
use crate::commands::promote::plan_promotion;
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Objection, Overrides, Rule, Snapshot, Workload};
use crate::phrase::{self, Text, kubectl, text};
use crate::plan::{Consent, Plan, RestartKind, Sequence, Timeout, WorkloadRef};
use crate::planner::{self, Action, Refusal, Restart, Schedule, Situation};
use crate::view;
use crate::view::restart::Outline;

/// How long the next action may wait for the other members, in addition to `minReadySeconds`.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// The shortest interval at which the readiness of pods is checked in between.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(125);

/// The note of every outline that restarts a member.
const UNCHECKED_CONFIGURATION: &str = "new pods use the current variables, arguments, ConfigMaps \
    and Secrets; a wrong role or data directory there is not detected in advance";

/// The note in its place for an only member, which needs no override for such a template.
const CHANGED_START: &str = "the template may change a command, a volume, a port or the data \
    directory; if the member fails or starts empty, --to-revision rolls back";

/// The step of each migration that concerns other users.
const MIGRATION_TAINT: &str =
    "just before a member starts, a taint keeps new pods off its target node";

/// A rolling restart that is being planned or run.
pub(in crate::commands) struct Rolling<'a> {
    pub(in crate::commands) change: &'a Change<'a>,
    pub(in crate::commands) input: &'a PlanInput,
    pub(in crate::commands) criteria: &'a Criteria,
    pub(in crate::commands) restart: Restart,
    /// Set if the user has agreed already to the actions, but not to any of their risks.
    pub(in crate::commands) consent: Option<Consent>,
}

impl Rolling<'_> {
    /// Shows the remaining actions with `findings`, asks for confirmation and runs them.
    pub(in crate::commands) async fn run(
        mut self,
        snapshot: Snapshot,
        findings: Vec<String>,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let change = self.change;
        if self.restart.overrides.allows(Rule::Primary) {
            self.restart.rolling.is_in_place =
                Box::pin(self.is_switchover_refused(&snapshot, journals)).await?;
        }
        let schedule = match self.schedule(&snapshot)? {
            Ok(schedule) => schedule,
            Err(refusal) => {
                let ui = &change.context.ui;
                ui.print_stderr(&view::plan::notes(&findings, &ui.stderr_screen()));
                return Err(Box::pin(self.with_all_obstacles(refusal, &snapshot)).await);
            }
        };
        let set = self.workload(&snapshot)?;
        if schedule.actions.is_empty() {
            change.context.nothing_to_do(&text!(
                "{}: nothing left to do; {}",
                set.database_display(),
                self.state(&snapshot)?
            ));
            return Ok(());
        }

        let mut outline = self.outline(&snapshot, &schedule, findings).await?;
        let snapshots = match outline.plans().next() {
            Some(first) => change.plan_snapshots(first).await?,
            None => None,
        };
        if let Some(plan) = &snapshots {
            outline
                .actions
                .insert(0, view::restart::Action::of(plan.clone()));
        }
        let Some(consent) = self.confirm(&mut outline, journals).await? else {
            return Ok(());
        };
        let rollout = kubectl(
            "stateful rollout {} -n {}",
            &[&set.meta.name, &set.meta.namespace],
        );
        let hint = self
            .restart
            .rolling
            .kind
            .is_rollout()
            .then(|| text!("{} shows the state of the rollout", rollout));
        let caveats = outline.caveats();
        let mut runs = Confirmed {
            rolling: self.with_overrides(Overrides::Shown(outline.accepted)),
            given: self.restart.overrides,
            shown: schedule.actions,
            caveats,
            consent,
            // Without a prompt or a wait, the snapshot is still current.
            is_current: matches!(consent, Consent::Flag) && snapshots.is_none(),
            snapshot,
            snapshots,
            has_expanded: false,
        };

        let started = Instant::now();
        Box::pin(change.drive(&mut runs, journals, interrupt))
            .await
            .map_err(|failure| {
                let has_started = matches!(
                    failure.kind,
                    FailureKind::Stopped | FailureKind::Interrupted
                );
                if has_started && let Some(hint) = hint {
                    failure.hint(hint)
                } else {
                    failure
                }
            })?;
        runs.rolling.report_end(&runs.snapshot, started.elapsed())
    }

    /// Whether a switchover has a candidate, but cannot be planned or does not pass the preflight.
    async fn is_switchover_refused(
        &self,
        snapshot: &Snapshot,
        journals: &Journals<'_>,
    ) -> Result<bool, Failure> {
        if self.restart.rolling.is_in_place {
            return Ok(true);
        }
        let Ok(schedule) = self.schedule(snapshot)? else {
            return Ok(false);
        };
        for action in &schedule.actions {
            if !matches!(action, Action::Switchover { .. }) {
                continue;
            }
            let checked = async {
                let plan = self.plan(snapshot, action, false).await?;
                let runs: Vec<_> = plan.iter().map(Remaining::all).collect();
                Box::pin(
                    self.change
                        .preflight(&runs, &self.restart.overrides, journals),
                )
                .await
            };
            match checked.await {
                Err(failure) if failure.kind == FailureKind::Refused => return Ok(true),
                Err(failure) => return Err(failure),
                Ok(_) => {}
            }
        }
        Ok(false)
    }

    async fn with_all_obstacles(&self, mut refusal: Refusal, snapshot: &Snapshot) -> Failure {
        let change = self.change;
        // An expansion may restart no member.
        if self.restart.rolling.kind != RestartKind::Expansion
            && let Ok(situation) = self.input.situation(snapshot, self.criteria)
        {
            refusal = refusal.with_untested_engine(&situation, change.unverified);
        }

        let plans_with = async |overrides: Overrides| -> Option<Vec<Plan>> {
            let rolling = self.with_overrides(overrides);
            let Ok(Ok(schedule)) = rolling.schedule(snapshot) else {
                return None;
            };
            let outline = Box::pin(rolling.outline(snapshot, &schedule, Vec::new()))
                .await
                .ok()?;
            Some(outline.plans().cloned().collect())
        };
        let refused = change.refusal_failure(&refusal);
        change
            .with_preflight_obstacles(refused, &self.restart.overrides, plans_with)
            .await
    }

    fn with_overrides(&self, overrides: Overrides) -> Self {
        Self {
            restart: Restart {
                overrides,
                ..self.restart.clone()
            },
            ..*self
        }
    }

    /// Runs the preflight for all actions, and asks; `None` in a dry run.
    async fn confirm(
        &self,
        outline: &mut Outline,
        journals: &Journals<'_>,
    ) -> Result<Option<Consent>, Failure> {
        let change = self.change;
        let runs: Vec<_> = outline.plans().map(Remaining::all).collect();
        let clearance =
            Box::pin(change.preflight(&runs, &self.restart.overrides, journals)).await?;
        outline.accepted.extend(clearance.accepted);
        outline.settle_accounts();
        outline.notes.extend(clearance.notes);

        let has_risks = !outline.accepted.is_empty()
            || !outline.caveats().is_empty()
            || outline.plans().any(|plan| !plan.confirmations.is_empty());
        if self.consent.is_some() && !has_risks && !change.args.yes {
            let ui = &change.context.ui;
            let screen = ui.stderr_screen();
            ui.print_stderr(&view::restart::outline(
                outline,
                change.args.detail(),
                &screen,
            ));
            return Ok(self.consent);
        }

        let WorkloadRef {
            name, namespace, ..
        } = &journals.workload;
        let subject = match &outline.statefulsets[..] {
            [] | [_] => format!("statefulset/{name}"),
            several => phrase::count(several.len(), "StatefulSet"),
        };
        let question = format!("run this {} on {subject}", self.restart.rolling.kind.noun());
        change.confirm_outline(outline, &question, &change.place([namespace]))
    }

    pub(super) fn workload<'s>(&'s self, snapshot: &'s Snapshot) -> Result<&'s Workload, Failure> {
        Ok(self
            .input
            .situation(snapshot, self.criteria)?
            .set_of(self.input.name.as_str()))
    }

    fn schedule(&self, snapshot: &Snapshot) -> Result<Result<Schedule, Refusal>, Failure> {
        Ok(planner::outline(
            &self.input.situation(snapshot, self.criteria)?,
            &self.restart,
        ))
    }

    /// Plans an action from a snapshot; `None` if its candidate is not known yet.
    async fn plan(
        &self,
        snapshot: &Snapshot,
        action: &Action,
        follows_switchover: bool,
    ) -> Result<Option<Plan>, Failure> {
        let storage = &self.restart.rolling.storage;
        let kind = self.restart.rolling.kind;
        let plan = if let Action::Switchover { from, to: Some(to) } = action {
            let request = self.restart.switchover(from);
            Some(
                plan_promotion(
                    self.change,
                    self.input,
                    self.criteria,
                    &request,
                    snapshot.clone(),
                    to,
                )
                .await?,
            )
        } else if let Action::Recreate = action
            && let Some(storage) = storage
        {
            Some(self.plan_recreation(snapshot, storage).await?)
        } else if let Action::Restart { pod, .. } = action
            && let Some(storage) = storage
            && kind == RestartKind::Migration
        {
            Some(Box::pin(self.plan_copy(snapshot, storage, pod, follows_switchover)).await?)
        } else {
            let now = (self.change.context.now)();
            let situation = self.input.situation(snapshot, self.criteria)?;
            planner::plan_action(&situation, &self.restart, action, run_id(now), now)
        };
        let Some(plan) = plan else {
            return Ok(None);
        };

        let part_of = Some(Sequence::Rolling(self.restart.rolling.remainder()));
        Ok(Some(self.change.complete(Plan { part_of, ..plan })?))
    }

    async fn outline(
        &self,
        snapshot: &Snapshot,
        Schedule { actions, accepted }: &Schedule,
        findings: Vec<String>,
    ) -> Result<Outline, Failure> {
        let storage = &self.restart.rolling.storage;
        let kind = self.restart.rolling.kind;
        let mut shown = Vec::<view::restart::Action>::new();
        let mut follows_switchover = false;
        for action in actions {
            if let Action::Restart { pod, .. } = action
                && let Some(previous) = shown.last()
                && let Some(plan) = &previous.plan
                && plan.deletes_pod(pod)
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
                (
                    Some(plan),
                    Action::Freeze | Action::Release | Action::Expand | Action::Recreate,
                ) => view::restart::effects(plan),
                (_, Action::Restart { .. }) if kind == RestartKind::Migration => {
                    format!("copy the volume, then {action}")
                }
                _ => action.to_string(),
            };
            shown.push(view::restart::Action { description, plan });
        }

        let set = self.workload(snapshot)?;
        let members = actions
            .iter()
            .filter(|action| matches!(action, Action::Restart { .. }))
            .count();
        let is_unverified = shown
            .iter()
            .flat_map(|action| &action.plan)
            .any(|plan| plan.unverified);
        let operation = match (members, storage) {
            (_, Some(storage)) => {
                format!(
                    "{} of volume {} to {}",
                    kind.noun(),
                    storage.volume.template,
                    storage.volume
                )
            }
            (0, _) if kind == RestartKind::Canary => "freeze its rollouts".to_owned(),
            (0, _) => "end the freeze of its rollouts".to_owned(),
            _ => format!("{} of {}", kind.noun(), phrase::count(members, "member")),
        };
        let headline = format!(
            "{}plan for {} in namespace {}: {operation}",
            if is_unverified { "UNVERIFIED " } else { "" },
            set.database_display(),
            set.meta.namespace,
        );

        let accepted_by_plans = shown
            .iter()
            .flat_map(|action| &action.plan)
            .flat_map(|plan| &plan.accepted);
        let accepted: Vec<_> = accepted
            .iter()
            .chain(accepted_by_plans)
            .unique()
            .cloned()
            .collect();
        let situation = self.input.situation(snapshot, self.criteria)?;
        let plans = shown.iter().flat_map(|action| &action.plan);
        let cost = planner::cost_of_actions(&situation, kind, actions, plans);
        Ok(Outline {
            headline,
            statefulsets: situation.statefulsets().map(Workload::name).collect(),
            findings,
            accepted,
            actions: shown,
            notes: self.notes(snapshot, actions, members)?,
            background: self.background(members),
            cost,
        })
    }

    fn notes(
        &self,
        snapshot: &Snapshot,
        actions: &[Action],
        members: usize,
    ) -> Result<Vec<Text>, Failure> {
        let kind = self.restart.rolling.kind;
        let situation = self.input.situation(snapshot, self.criteria)?;
        let mut notes = Vec::new();
        notes.extend(
            actions
                .iter()
                .find_map(|action| redundancy_note(&situation, action)),
        );
        for action in actions {
            if let Action::Restart { pod, .. } = action {
                notes.extend(situation.stop_notes(pod));
            }
        }
        if members > 1 && !situation.is_ready() {
            notes.push("pods that are down are replaced first".into());
        }
        if members > 0 {
            notes.extend(planner::upgrade_notes(&situation, &self.restart));
            if self.restart.rolling.changes_startup && situation.is_alone() {
                notes.push(CHANGED_START.into());
            } else if self.restart.rolling.changes_startup {
                notes.push(UNCHECKED_CONFIGURATION.into());
            }
            if kind == RestartKind::Expansion {
                notes.push("the file systems have not grown while they are mounted".into());
            }
        }
        if kind == RestartKind::Canary {
            notes.push("other pods keep their revision until the next `rollout`".into());
            if actions.contains(&Action::Freeze) {
                notes.extend(planner::rollout_freeze_note(&situation));
            }
        }
        notes.extend(self.storage_notes(snapshot)?);
        Ok(notes)
    }

    fn background(&self, members: usize) -> Vec<Text> {
        let mut notes = Vec::new();
        if members > 1 {
            notes.push("one member is down at a time, and is in sync before the next".into());
        }
        if members > 0 && !self.restart.rolling.changes_startup {
            notes.push(UNCHECKED_CONFIGURATION.into());
        }
        if members > 0 && self.restart.rolling.kind == RestartKind::Migration {
            notes.push(MIGRATION_TAINT.into());
        }
        notes
    }

    fn storage_notes(&self, snapshot: &Snapshot) -> Result<Vec<Text>, Failure> {
        let Some(storage) = &self.restart.rolling.storage else {
            return Ok(Vec::new());
        };
        Ok(planner::storage_notes(
            &self.input.situation(snapshot, self.criteria)?,
            self.restart.rolling.kind,
            storage,
        ))
    }

    /// Describes the database at the end: "the primary is db-1".
    fn state(&self, snapshot: &Snapshot) -> Result<Text, Failure> {
        let situation = self.input.situation(snapshot, self.criteria)?;
        let set = self.workload(snapshot)?;
        if self.restart.rolling.kind == RestartKind::Canary {
            let rollout = kubectl(
                "stateful rollout {} -n {}",
                &[&set.database_name(), &set.meta.namespace],
            );
            return Ok(text!(
                "no pod restarts by itself until you continue with {}",
                rollout
            ));
        }
        if let Some(storage) = &self.restart.rolling.storage {
            self.require_same_revision(snapshot)?;
            return Ok(planner::storage_state(&situation, storage));
        }

        let mut members = situation
            .statefulsets()
            .flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
        let primary = members.find(|member| situation.is_sole_primary(member));
        let done = if self.restart.rolling.kind.is_rollout() {
            "all pods are updated"
        } else if self.restart.rolling.kind == RestartKind::Member {
            "the member is restarted"
        } else {
            "its pods are restarted"
        };
        match primary {
            Some(primary) => Ok(text!("{done}; the primary is {primary}")),
            None => Ok(done.into()),
        }
    }

    fn report_end(&self, snapshot: &Snapshot, took: Duration) -> Result<(), Failure> {
        let name = self.workload(snapshot)?.database_display();
        let command = self.restart.rolling.kind.noun();
        let result = text!(
            "{name}: {command} took {}; {}",
            phrase::duration(took.as_secs()),
            self.state(snapshot)?
        );
        self.change
            .report_completed(&result, &self.storage_notes(snapshot)?)?;
        self.change.show_state(snapshot, self.criteria);
        Ok(())
    }
}

/// The note about the redundancy that the primary loses while a replica restarts.
fn redundancy_note(situation: &Situation<'_>, action: &Action) -> Option<Text> {
    match action {
        Action::Restart {
            pod,
            as_primary: false,
        } => planner::redundancy_note(situation, pod, None),
        Action::Switchover { from, to } => planner::redundancy_note(situation, from, to.as_ref()),
        Action::Restart { .. }
        | Action::Freeze
        | Action::CreatePod(_)
        | Action::Release
        | Action::Expand
        | Action::Recreate => None,
    }
}

/// The actions of a rolling restart that the user has confirmed, and that have not run yet.
struct Confirmed<'a> {
    /// With the overrides that were shown.
    rolling: Rolling<'a>,
    /// The words of `--allow`, for a second outline.
    given: Overrides,
    shown: Vec<Action>,
    /// The caveats of the confirmed outline.
    caveats: Vec<String>,
    consent: Consent,
    /// The run of `--snapshot`.
    snapshots: Option<Plan>,
    /// The state that was read last.
    snapshot: Snapshot,
    is_current: bool,
    has_expanded: bool,
}

impl Confirmed<'_> {
    /// Asks for confirmation of the restarts after an expansion, and returns whether there are any.
    /// They get an outline of their own, because only the expansion shows whether the CSI driver
    /// needs them.
    async fn confirm_restarts(&mut self, journals: &Journals<'_>) -> Result<bool, Failure> {
        let has_restart = |actions: &[Action]| {
            actions
                .iter()
                .any(|action| matches!(action, Action::Restart { .. }))
        };
        if !self.has_expanded || has_restart(&self.shown) {
            return Ok(false);
        }

        let rolling = self.rolling.with_overrides(self.given.clone());
        let Ok(schedule) = rolling.schedule(&self.snapshot)? else {
            return Ok(false);
        };
        if !has_restart(&schedule.actions) {
            return Ok(false);
        }

        let mut outline = rolling
            .outline(&self.snapshot, &schedule, Vec::new())
            .await?;
        rolling.confirm(&mut outline, journals).await?;
        self.caveats = outline.caveats();
        self.rolling.restart.overrides = Overrides::Shown(outline.accepted);
        self.shown = schedule.actions;
        Ok(true)
    }
}

impl Runs for Confirmed<'_> {
    /// Each action is chosen from the current state, and must be one of those that were shown.
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next, Failure> {
        let Rolling {
            change,
            input,
            criteria,
            ..
        } = self.rolling;
        if let Some(plan) = self.snapshots.take() {
            let part_of = Some(Sequence::Rolling(self.rolling.restart.rolling.clone()));
            return Ok(Next::Run(Box::new(
                Plan { part_of, ..plan }.approve(self.consent),
            )));
        }

        let input = PlanInput {
            usage: self.rolling.restart.rolling.storage.is_some(),
            ..input.clone()
        };
        while !self.is_current {
            let mut snapshot = unless_interrupted(
                interrupt,
                input.read(change.context, change.cluster, criteria),
            )
            .await?;
            keep_planned_sets(&mut snapshot, &self.rolling.restart.rolling);
            self.snapshot = snapshot;
            // After a prompt, the state must be read again.
            self.is_current = !self.confirm_restarts(journals).await?;
        }
        // The next call follows a run or a wait.
        self.is_current = false;

        let rolling = &self.rolling;
        let snapshot = &self.snapshot;
        let action = match rolling
            .schedule(snapshot)?
            .map(|schedule| schedule.actions.into_iter().next())
        {
            Ok(Some(action)) => action,
            Ok(None) => return Ok(Next::Done),
            Err(refusal) if refusal.objections.iter().any(Objection::is_lasting) => {
                return Err(change.refusal_failure(&refusal));
            }
            Err(refusal) => {
                let timeout = rolling
                    .restart
                    .rolling
                    .step_timeout
                    .map_or(WAIT_TIMEOUT, Timeout::duration);
                let timeout = timeout + Duration::from_secs(min_ready_seconds(snapshot));
                return Ok(Next::Wait {
                    refusal: change.refusal_failure(&refusal),
                    timeout,
                });
            }
        };

        let position = self
            .shown
            .iter()
            .position(|shown| action.is_covered_by(shown))
            .ok_or_else(|| unplanned(&action))?;
        let mut plan = unless_interrupted(interrupt, rolling.plan(snapshot, &action, false))
            .await?
            .ok_or_else(|| unplanned(&action))?;
        if let Overrides::Shown(accepted) = &rolling.restart.overrides {
            plan.accepted.clone_from(accepted);
            plan.settle_account(&[]);
        }

        // The outline had no plan for a switchover whose candidate was unknown, so it had no
        // preflight yet.
        let shown = self.shown.remove(position);
        if matches!(shown, Action::Switchover { to: None, .. }) {
            let runs = [Remaining::all(&plan)];
            let clearance =
                Box::pin(change.preflight(&runs, &rolling.restart.overrides, journals)).await?;
            for note in &clearance.notes {
                change.context.ui.status(note);
            }
        }
        change.confirm_new_caveats(&plan, &self.caveats)?;
        self.has_expanded = action == Action::Expand;
        Ok(Next::Run(Box::new(plan.approve(self.consent))))
    }

    /// Pauses, but no longer than until another pod is ready. Readiness is cheap to poll, unlike a
    /// probe.
    async fn pause(&self, pause: Duration) -> Result<(), Failure> {
        let Rolling {
            change,
            input,
            criteria,
            ..
        } = &self.rolling;
        let earlier = &self.snapshot;
        let Change {
            context, cluster, ..
        } = **change;
        let ready =
            |snapshot: &Snapshot| members(snapshot).filter(|(_, pod)| pod.is_ready()).count();
        let end = Instant::now() + pause;
        if input.situation(earlier, criteria)?.is_ready() {
            tokio::time::sleep_until(end).await;
            return Ok(());
        }

        while Instant::now() < end {
            let current = input.read_pods(context, cluster, criteria, earlier).await?;
            if ready(&current) > ready(earlier) {
                break;
            }
            tokio::time::sleep((pause / 10).max(MIN_POLL_INTERVAL)).await;
        }
        Ok(())
    }
}

/// The highest `minReadySeconds` of the database.
fn min_ready_seconds(snapshot: &Snapshot) -> u64 {
    snapshot
        .workloads
        .iter()
        .map(|set| set.min_ready_seconds.into())
        .max()
        .unwrap_or(0)
}

/// The failure if the cluster needs an action that the user has not confirmed.
fn unplanned(action: &Action) -> Failure {
    let message = match action {
        Action::Freeze => {
            "another user or controller reverted the update strategy or the template, \
             so the StatefulSet controller may now restart the primary without a \
             switchover"
                .to_owned()
        }
        Action::Recreate => "the StatefulSet has its old template again: another user or \
                             controller created it first, or the API server refused the new one"
            .to_owned(),
        Action::CreatePod(_)
        | Action::Restart { .. }
        | Action::Switchover { .. }
        | Action::Release
        | Action::Expand => {
            format!(
                "the cluster has changed, and the next action is not in the confirmed plan: \
                 {action}"
            )
        }
    };
    Failure::refused(message)
}
