//! Runs a rolling restart: shows all its actions, asks once, and then plans and runs one after
//! another.

use std::time::Duration;

use tokio::time::Instant;

use crate::collect::members;
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Overrides, Rule, Snapshot, Workload};
use crate::phrase::{self, kubectl, text};
use crate::plan::{Approved, Consent, Plan, RestartKind, Sequence, WorkloadRef};
use crate::planner::{self, Action, Refusal, Restart, Schedule, sequences};
use crate::view;
use crate::view::restart::Outline;
use crate::workflow::reader::{Reader, keep_planned_sets};
use crate::workflow::runner::{Next, Runner, Runs, unless_interrupted};

/// The shortest interval at which the readiness of pods is checked in between.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(125);

/// A rolling restart that is being planned or run.
pub(super) struct Rolling<'a> {
    pub(super) runner: Runner<'a>,
    pub(super) reader: &'a Reader<'a>,
    pub(super) restart: Restart,
    /// Set if the user has agreed already to the actions, but not to any of their risks.
    pub(super) consent: Option<Consent>,
}

impl Rolling<'_> {
    /// Shows the remaining actions with `findings`, asks for confirmation and runs them.
    pub(super) async fn run(
        mut self,
        snapshot: Snapshot,
        findings: Vec<String>,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let runner = self.runner;
        if self.restart.overrides.allows(Rule::Primary) {
            self.restart.rolling.is_in_place =
                Box::pin(self.is_switchover_refused(&snapshot, journals)).await?;
        }
        let schedule = match self.schedule(&snapshot)? {
            Ok(schedule) => schedule,
            Err(refusal) => {
                let ui = &runner.context.ui;
                ui.print_stderr(&view::plan::notes(&findings, &ui.stderr_screen()));
                return Err(Box::pin(self.with_all_obstacles(refusal, &snapshot)).await);
            }
        };
        let set = self.workload(&snapshot)?;
        if schedule.actions.is_empty() {
            runner.context.nothing_to_do(&text!(
                "{}: nothing left to do; {}",
                set.database_display(),
                self.state(&snapshot)?
            ));
            return Ok(());
        }

        let mut outline = self.outline(&snapshot, &schedule, findings).await?;
        let snapshots = match outline.plans().next() {
            Some(first) => runner.plan_snapshots(first).await?,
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
        Box::pin(runner.drive(&mut runs, journals, interrupt))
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

    /// Fails if the planner or the preflight refuses one of the actions.
    pub(super) async fn check(
        &self,
        snapshot: &Snapshot,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let schedule = match self.schedule(snapshot)? {
            Ok(schedule) => schedule,
            Err(refusal) => return Err(Box::pin(self.with_all_obstacles(refusal, snapshot)).await),
        };
        let outline = self.outline(snapshot, &schedule, Vec::new()).await?;
        let runs: Vec<_> = outline.plans().map(Remaining::all).collect();
        Box::pin(
            self.runner
                .preflight(&runs, &self.restart.overrides, journals),
        )
        .await?;
        Ok(())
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
                    self.runner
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

    async fn with_all_obstacles(&self, refusal: Refusal, snapshot: &Snapshot) -> Failure {
        let runner = self.runner;
        let refused = match self.reader.situation(snapshot) {
            // An expansion may restart no member.
            Ok(situation) if self.restart.rolling.kind == RestartKind::Expansion => {
                runner.refused(refusal, &situation)
            }
            Ok(situation) => runner.refuse(refusal, &situation),
            Err(_) => runner.refusal_failure(&refusal),
        };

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
        runner.with_preflight_obstacles(refused, plans_with).await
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
        let runner = self.runner;
        let runs: Vec<_> = outline.plans().map(Remaining::all).collect();
        let clearance =
            Box::pin(runner.preflight(&runs, &self.restart.overrides, journals)).await?;
        outline.accepted.extend(clearance.accepted);
        outline.settle_accounts();
        outline.notes.extend(clearance.notes);

        let has_risks = !outline.accepted.is_empty()
            || !outline.caveats().is_empty()
            || outline.plans().any(|plan| !plan.confirmations.is_empty());
        if self.consent.is_some() && !has_risks && !runner.settings.yes {
            let ui = &runner.context.ui;
            let screen = ui.stderr_screen();
            ui.print_stderr(&view::restart::outline(
                outline,
                runner.settings.detail(),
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
        let draw = |detail, screen: &view::Screen| view::restart::outline(outline, detail, screen);
        let plans: Vec<&Plan> = outline.plans().collect();
        runner.confirm_runs(
            &*outline,
            &plans,
            draw,
            &question,
            &runner.place([namespace]),
        )
    }

    pub(super) fn workload<'s>(&'s self, snapshot: &'s Snapshot) -> Result<&'s Workload, Failure> {
        Ok(self
            .reader
            .situation(snapshot)?
            .set_of(self.reader.name.as_str()))
    }

    fn schedule(&self, snapshot: &Snapshot) -> Result<Result<Schedule, Refusal>, Failure> {
        Ok(planner::outline(
            &self.reader.situation(snapshot)?,
            &self.restart,
        ))
    }
}

/// The actions of a rolling restart that the user has confirmed, and that have not run yet.
struct Confirmed<'a> {
    /// With the overrides that were shown.
    rolling: Rolling<'a>,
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

        let rolling = self
            .rolling
            .with_overrides(self.rolling.runner.settings.overrides());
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
    ) -> Result<Next<Box<Approved>>, Failure> {
        let runner = self.rolling.runner;
        if let Some(plan) = self.snapshots.take() {
            let part_of = Some(Sequence::Rolling(self.rolling.restart.rolling.clone()));
            return Ok(Next::Run(Box::new(
                plan.in_sequence(part_of).approve(self.consent),
            )));
        }

        let needs_usage = self.rolling.restart.rolling.storage.is_some();
        let reader = self.rolling.reader.clone().with_usage(needs_usage);
        while !self.is_current {
            let mut snapshot = unless_interrupted(interrupt, reader.read()).await?;
            keep_planned_sets(&mut snapshot, &self.rolling.restart.rolling);
            self.snapshot = snapshot;
            // After a prompt, the state must be read again.
            self.is_current = !self.confirm_restarts(journals).await?;
        }
        // The next call follows a run or a wait.
        self.is_current = false;

        let rolling = &self.rolling;
        let snapshot = &self.snapshot;
        let situation = &reader.situation(snapshot)?;
        let decision = sequences::rolling::next(situation, &rolling.restart, &self.shown);
        let (action, position) = match runner.follow(decision, situation)? {
            Next::Run(chosen) => chosen,
            Next::Wait { refusal, timeout } => return Ok(Next::Wait { refusal, timeout }),
            Next::Done => return Ok(Next::Done),
        };
        let planned = unless_interrupted(interrupt, rolling.plan(snapshot, &action, false)).await?;
        let plan = planned.ok_or_else(|| Failure::refused(sequences::not_in_outline(&action)))?;
        let plan = match &rolling.restart.overrides {
            Overrides::Shown(accepted) => plan.accepting_only(accepted.clone()),
            Overrides::Given(_) => plan,
        };

        // The outline had no plan for a switchover whose candidate was unknown, so it had no
        // preflight yet.
        let shown = self.shown.remove(position);
        if matches!(shown, Action::Switchover { to: None, .. }) {
            let runs = [Remaining::all(&plan)];
            let clearance =
                Box::pin(runner.preflight(&runs, &rolling.restart.overrides, journals)).await?;
            for note in &clearance.notes {
                runner.context.ui.status(note);
            }
        }
        runner.confirm_new_caveats(&plan, &self.caveats)?;
        self.has_expanded = action == Action::Expand;
        Ok(Next::Run(Box::new(plan.approve(self.consent))))
    }

    /// Pauses, but no longer than until another pod is ready. Readiness is cheap to poll, unlike a
    /// probe.
    async fn pause(&self, pause: Duration) -> Result<(), Failure> {
        let (reader, earlier) = (self.rolling.reader, &self.snapshot);
        let ready =
            |snapshot: &Snapshot| members(snapshot).filter(|(_, pod)| pod.is_ready()).count();
        let end = Instant::now() + pause;
        if reader.situation(earlier)?.is_ready() {
            tokio::time::sleep_until(end).await;
            return Ok(());
        }

        while Instant::now() < end {
            let current = reader.read_pods(earlier).await?;
            if ready(&current) > ready(earlier) {
                break;
            }
            tokio::time::sleep((pause / 10).max(MIN_POLL_INTERVAL)).await;
        }
        Ok(())
    }
}
