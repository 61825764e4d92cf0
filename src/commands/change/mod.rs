//! The workflow of every command that changes a StatefulSet: plan, show, confirm, lock, check the
//! plan again, run it, report the result.

mod debug;
mod failed_start;
mod outline;
mod pause;
mod preflight;
mod recovery;
mod report;
mod rolling;
mod sequence;
mod snapshots;
mod storage;
mod supersede;
mod trust;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tokio::time::Instant;

use self::recovery::{should_close, should_conclude};
pub(super) use self::rolling::Rolling;
pub(super) use self::sequence::{Next, Runs, unless_interrupted};
pub(super) use self::trust::warn_foreign;
use super::Context;
use super::journal_args::{
    JournalArgs, journal_failure, resume_hint, warn_unreadable_journals, with_recovery_hints,
};
use super::plan_input::PlanInput;
use crate::analyze::Criteria;
use crate::cluster::{Cluster, parse_duration};
use crate::execute::effects::debug::Terminal;
use crate::execute::preflight::Remaining;
use crate::execute::{
    ExecutionOptions, ExecutionTarget, Interrupt, LiveCluster, StopReason, execute,
};
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals, RunJournal, StoredRun, StoredRuns};
use crate::model::{Accepted, Namespace, Objection, ObjectionKind, Overrides};
use crate::phrase::{Text, text};
use crate::plan::{
    Approved, Confirmation, Consent, Event, Goal, Origin, Plan, RequiredReads, Run, RunId, Step,
    Timeout, WorkloadRef,
};
use crate::ui::{Progress, Written};
use crate::view::{Screen, json, plan};
use crate::{phrase, planner};
pub(super) use recovery::Choices;

/// The most reasons in one sentence. A forged journal can cause any number of them.
const MAX_REASONS: usize = 5;

/// How long a confirmed plan waits for objections that have appeared during the question.
const SETTLE_TIME: Duration = Duration::from_secs(20);

/// The pause between two plans meanwhile.
const SETTLE_INTERVAL: Duration = Duration::from_secs(2);

/// The hint for a missing permission.
pub(super) const RBAC_HINT: &str = "docs/rbac.md lists the permissions for this command";

/// How a change is confirmed and run.
#[derive(Clone, Debug, clap::Args)]
pub struct ChangeArgs {
    /// Run the plan without asking for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Only print the plan; with `server`, also run its preflight
    #[arg(long, value_enum, value_name = "client|server", num_args = 0..=1, require_equals = true,
          default_missing_value = "client")]
    dry_run: Option<DryRun>,
    /// Output format: wide adds the details of each step; json and yaml print the plan of a dry
    /// run, or one JSON event per line
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<Format>,
    /// Timeout of the whole run; a pause of writes is ended first [default: the sum of the timeouts
    /// of its steps]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// The flags for the journal.
    #[command(flatten)]
    pub journal_args: JournalArgs,
}

impl ChangeArgs {
    /// A change with only these flags.
    pub(super) fn begin<'a>(
        &'a self,
        context: &'a Context,
        cluster: &'a Cluster,
        probe_timeout: Option<Timeout>,
    ) -> Change<'a> {
        Change {
            context,
            cluster,
            args: self,
            unverified: false,
            probe_timeout,
            snapshot: false,
            supersedes: None,
            origin: Origin::Own,
        }
    }

    fn detail(&self) -> plan::Detail {
        if self.output == Some(Format::Wide) {
            plan::Detail::Checks
        } else {
            plan::Detail::Effect
        }
    }

    /// The format of the output if it is for a program.
    pub(super) fn data_format(&self) -> Option<Format> {
        self.output.filter(|format| *format != Format::Wide)
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.dry_run.is_some()
    }

    /// Whether the plan runs without confirmation (`--yes`, no dry run).
    pub(super) fn skips_confirmation(&self) -> bool {
        self.yes && self.dry_run.is_none()
    }
}

/// The kinds of dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum DryRun {
    /// Only print the plan
    Client,
    /// Also check admission, quotas and room on the nodes, as a real run does
    Server,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    /// Text, with the checks, the timeout and the undo of each step
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// A command that changes a StatefulSet.
pub struct Change<'a> {
    /// The global state of the command.
    pub context: &'a Context,
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The flags for confirming and running it.
    pub args: &'a ChangeArgs,
    /// `--unverified`: allows operations that were never tested on a real cluster of the engine.
    pub unverified: bool,
    /// The timeout of queries between steps, if it is not the default.
    pub probe_timeout: Option<Timeout>,
    /// `--snapshot`: takes snapshots of the volumes before the first change.
    pub snapshot: bool,
    /// The unfinished run that a failover abandons before it starts.
    pub supersedes: Option<planner::InEffect<'a>>,
    /// The origin of the run whose sequence is continued. The further runs inherit it.
    pub origin: Origin,
}

/// Builds the ID of a run from the time at which it was planned.
pub(super) fn run_id(now: jiff::Timestamp) -> RunId {
    RunId(format!(
        "{}-{:03}",
        now.strftime("%Y%m%d-%H%M%S"),
        now.subsec_millisecond()
    ))
}

impl Change<'_> {
    /// Whether the user is asked before anything changes.
    pub(super) fn needs_confirmation(&self) -> bool {
        !self.args.yes && self.args.dry_run.is_none()
    }

    /// Whether the plan is run, not only shown.
    pub(super) fn applies_changes(&self) -> bool {
        self.args.dry_run.is_none()
    }

    /// Shows a plan, asks for confirmation and runs it. `build_plan` plans from the current state
    /// of the cluster.
    pub(super) async fn plan_and_run<F>(
        &self,
        workload: WorkloadRef,
        overrides: &Overrides,
        build_plan: F,
    ) -> Result<(), Failure>
    where
        F: AsyncFn() -> Result<Plan, Failure>,
    {
        let journals = self
            .context
            .journals(self.cluster, workload, &self.args.journal_args)
            .await;
        self.plan_and_run_in(journals, overrides, build_plan).await
    }

    /// Like [`Self::plan_and_run`], with journals that are open already.
    pub(super) async fn plan_and_run_in<F>(
        &self,
        mut journals: Journals<'_>,
        overrides: &Overrides,
        build_plan: F,
    ) -> Result<(), Failure>
    where
        F: AsyncFn() -> Result<Plan, Failure>,
    {
        let Some(approved) = Box::pin(self.approve(&mut journals, overrides, build_plan)).await?
        else {
            return Ok(());
        };
        Box::pin(self.abandon_superseded(&mut journals)).await?;
        let journal = Box::pin(journals.open(approved.plan().clone(), None))
            .await
            .map_err(|error| journal_failure(&error))?;
        Box::pin(self.run_steps(&approved, journal, &journals, &Interrupt::default())).await
    }

    /// Shows a plan and asks for confirmation, until the confirmed plan is the current one; `None`
    /// in a dry run.
    pub(super) async fn approve<F>(
        &self,
        journals: &mut Journals<'_>,
        overrides: &Overrides,
        build_plan: F,
    ) -> Result<Option<Approved>, Failure>
    where
        F: AsyncFn() -> Result<Plan, Failure>,
    {
        let build_plan = async || {
            let plan = Box::pin(build_plan()).await?;
            self.complete(self.with_snapshots(plan).await?)
        };

        // Check for an unfinished run before planning: its partial changes could cause a misleading
        // refusal.
        let found = self.ensure_no_unfinished_run(journals, None).await?;
        warn_unreadable_journals(&self.context.ui, found.cluster_unreadable.as_deref());

        let mut plan = build_plan().await?;
        journals.switch_to(&plan);
        if !plan.others.is_empty() {
            self.ensure_no_unfinished_run(journals, None).await?;
        }

        loop {
            let mut shown = plan.clone();
            Box::pin(self.preflight(&[Remaining::all(&plan)], overrides, journals))
                .await?
                .add_to(&mut shown);
            let draw = |screen: &Screen| plan::plan(&shown, self.args.detail(), screen);
            if self.args.is_dry_run() {
                self.print_dry_run(&shown, draw)?;
                return Ok(None);
            }
            let consent = self.confirm_plan(&shown, draw)?;

            // Plan again, because the cluster may have changed while the prompt was open.
            let fresh = self.plan_again(&build_plan).await?;
            if plan.covers(&fresh) {
                self.ensure_no_unfinished_run(journals, None).await?;
                shown.take_commands_from(&fresh);
                return Ok(Some(shown.approve(consent)));
            }
            self.report_plan_changes(&plan, &fresh)?;
            plan = fresh;
        }
    }

    /// Plans after the answer. Traffic causes brief objections, as when a new index or topic has no
    /// replicas yet. They must not cost the user the answer, so they get time to end.
    async fn plan_again<F>(&self, build_plan: &F) -> Result<Plan, Failure>
    where
        F: AsyncFn() -> Result<Plan, Failure>,
    {
        let mut waiting_since: Option<Instant> = None;
        loop {
            let refusal = match build_plan().await {
                Ok(plan) => return Ok(plan),
                Err(refusal) => refusal,
            };
            let is_transient = |objection: &Objection| objection.kind == ObjectionKind::Transient;
            let Some(first) = refusal.objections.first() else {
                return Err(refusal);
            };
            if !refusal.objections.iter().all(is_transient) {
                return Err(refusal);
            }

            match waiting_since {
                Some(since) if since.elapsed() >= SETTLE_TIME => return Err(refusal),
                Some(_) => {}
                None => {
                    self.context
                        .ui
                        .status(&format!("waiting: {}", first.reason));
                    waiting_since = Some(Instant::now());
                }
            }
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
    }

    /// Adds the flags that apply to every plan, and checks that it may run.
    pub(super) fn complete(&self, plan: Plan) -> Result<Plan, Failure> {
        let mut plan = Plan {
            probe_timeout: self.probe_timeout,
            ..plan
        };
        plan.interim_notes
            .extend(self.supersedes.map(supersede::note));
        plan.settle_account(&[]);
        self.require_lasting_token(&plan)?;
        let plan = planner::require_verified_engine(plan, self.unverified)
            .map_err(|refusal| self.refusal_failure(&refusal))?;
        planner::validate(&plan).map_err(|why| {
            Failure::refused(why)
                .hint("the value comes from a member, which may be misconfigured or compromised")
        })?;
        Ok(plan)
    }

    /// Prints the differences between the confirmed plan and the current one. Fails with `--yes`,
    /// or if the StatefulSet was recreated.
    fn report_plan_changes(&self, before: &Plan, now: &Plan) -> Result<(), Failure> {
        let ui = &self.context.ui;
        if now.workload != before.workload {
            return Err(Failure::refused(
                "the StatefulSet was deleted and recreated",
            ));
        }
        ui.warn("the cluster changed since the plan was made:");
        ui.print_stderr(&plan::changes(before, now, &ui.stderr_screen()));
        if self.args.yes {
            return Err(Failure::refused("the plan is out of date")
                .hint("run the command again when the StatefulSet is stable"));
        }
        Ok(())
    }

    /// Runs the steps of a run whose journal is open, and handles signals until it and its
    /// automatic undo have ended.
    async fn run_steps(
        &self,
        approved: &Approved,
        journal: RunJournal<'_>,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let current = RefCell::new(journal.run().clone());
        let work = async {
            let result =
                Box::pin(self.run_to_end(approved, journal, journals, interrupt, &current)).await;
            let Err(failure) = result else {
                return Ok(());
            };
            let run = current.borrow().clone();
            Box::pin(self.close_if_too_late(&run.plan, journals)).await;
            if run.paused_writes().is_none() {
                return Err(failure);
            }
            Err(self
                .with_current_outage(failure, journals, Some(&run))
                .await)
        };
        tokio::select! {
            biased;
            listened = interrupt.listen(|| self.announce_stop(&current.borrow())) => listened?,
            result = Box::pin(work) => return result,
        }

        // The journal records the started steps; the lock expires.
        let message = "stopped immediately; started steps are in the journal";
        let failure = Failure::new(FailureKind::Interrupted, message)
            .hint(resume_hint(&journals.workload, journals.location));
        Err(pause::with_outage(
            failure,
            &current.borrow(),
            journals.location,
            None,
        ))
    }

    /// Executes a run, and applies its rules if it stops. `current` follows its progress, and then
    /// that of its automatic undo.
    async fn run_to_end(
        &self,
        approved: &Approved,
        mut journal: RunJournal<'_>,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
        current: &RefCell<Run>,
    ) -> Result<(), Failure> {
        let ui = &self.context.ui;
        let progress = RefCell::new(ui.progress(""));
        let last_reported = RefCell::default();
        let shell = approved
            .plan()
            .steps()
            .position(|step| step.effect.is_shell());
        let on_event = |event: Event| {
            // Nothing else may write to the terminal during a shell.
            match &event {
                Event::Started { step } if Some(*step) == shell => {
                    *progress.borrow_mut() = Progress::none();
                }
                Event::Waiting { step, .. } if Some(*step) == shell => return,
                Event::Done { step, .. } if Some(*step) == shell => {
                    *progress.borrow_mut() = ui.progress("");
                }
                Event::Started { .. }
                | Event::Waiting { .. }
                | Event::Done { .. }
                | Event::Measured { .. }
                | Event::Retrying { .. } => {}
            }
            self.report(&event, approved.plan(), &progress.borrow(), &last_reported);
        };
        let deadline = self.args.timeout.map(|timeout| Instant::now() + timeout);
        let options = ExecutionOptions {
            deadline,
            interrupt,
            report: &on_event,
        };

        let terminal = Terminal {
            ui,
            connect: &self.context.connect,
            shell: &self.context.shell,
        };
        let target = LiveCluster::new(self.cluster, approved.plan(), self.context.now)
            .with_terminal(terminal);
        current.replace(journal.run().clone());
        // An earlier run that has failed has not taken it.
        self.cluster.take_route_lasted();
        let outcome = Box::pin(execute(approved, current, &target, &mut journal, &options)).await;
        drop(progress);

        self.context.records.inspections.swap(&target.inspections);
        for report in target.reports.take() {
            self.context.ui.status(&report);
        }
        for warning in target.warnings() {
            self.context.ui.warn(&warning);
        }
        let run = journal.run().clone();
        self.record_event(&outcome, &run, journals).await;
        journal.close().await;
        if outcome.is_ok() && run.plan.is_recreation() {
            self.pass_on_journals(journals).await;
        }

        // The journal is deleted with its StatefulSet, and then neither `resume` nor `undo` finds
        // the run.
        let is_deleted = async || {
            let found = Box::pin(target.observe(RequiredReads::default())).await;
            found.is_ok_and(|snapshot| {
                snapshot
                    .workloads
                    .iter()
                    .all(|set| set.meta.uid != run.plan.workload.uid)
            })
        };
        // After a run is undone or closed, `resume` can still continue the rest of its sequence.
        let continues = |failure: Failure| {
            let hint = resume_hint(&journals.workload, journals.location);
            // No rebuild follows an adoption that was undone.
            let is_adoption = matches!(run.plan.goal, Goal::Adopt { .. });
            if !run.has_resumable_sequence() || is_adoption || failure.hints.contains(&hint) {
                failure
            } else {
                failure.hint(hint)
            }
        };
        let ended = match outcome {
            Ok(()) => return Box::pin(self.report_done(&run)).await,
            Err(stop) if !run.plan.is_recreation() && is_deleted().await => {
                return Err(report::orphaned_run_failure(&stop, &run));
            }
            Err(stop) if approved.covers_undo() && self.should_roll_back(&run, &stop).await => {
                return Box::pin(self.roll_back(&stop, &run, journals, current))
                    .await
                    .map_err(continues);
            }
            Err(StopReason::Failed { why, .. }) if should_close(&run) => self
                .close_failed_restart(&run, &why, journals)
                .await
                .map_err(continues),
            Err(stop) if should_conclude(&run, &stop) => self.conclude(&stop, &run, journals).await,
            Err(stop @ StopReason::Failed { .. }) if self.awaits_lost_replica(&run).await => {
                return Box::pin(self.end_without_replica(&stop, &run, journals)).await;
            }
            Err(stop @ StopReason::Failed { .. }) => {
                Err(self.stop_failure(&stop, &run, journals).await)
            }
            Err(stop) => return Err(self.stop_failure(&stop, &run, journals).await),
        };
        match ended {
            Ok(()) => Ok(()),
            Err(failure) => Err(Box::pin(self.explain_failed_start(failure, &run, journals)).await),
        }
    }

    /// Reads the database of a plan again, for a decision that needs more than the plan has.
    async fn with_situation<T>(
        &self,
        plan: &Plan,
        decide: impl FnOnce(&planner::Situation<'_>) -> T,
    ) -> Result<T, Failure> {
        let input = PlanInput {
            namespace: Some(plan.workload.namespace.clone()),
            usage: false,
            surveys: false,
            ..PlanInput::of(plan)
        };
        let criteria = Criteria {
            max_lag_bytes: plan.max_lag_bytes,
            engine: Some(plan.engine.clone()),
        };
        let snapshot = Box::pin(input.read(self.context, self.cluster, &criteria)).await?;
        Ok(decide(&input.situation(&snapshot, &criteria)?))
    }

    fn print_dry_run(
        &self,
        shown: &impl serde::Serialize,
        draw: impl Fn(&Screen) -> String,
    ) -> Result<(), Failure> {
        let flags = self.context.ui.flags();
        let text = match self.args.output {
            None | Some(Format::Wide) => draw(&self.context.ui.screen()),
            Some(Format::Json) => json::document(shown, flags).map_err(unexpected)?,
            Some(Format::Yaml) => json::yaml_document(shown, flags).map_err(unexpected)?,
        };
        let (Written::All | Written::ReaderGone) = self.context.ui.print(&text)?;
        self.context.records.has_printed_plan.set(true);
        self.context.ui.status("dry run: nothing was changed");
        Ok(())
    }

    /// Refuses to start while an earlier run is unfinished. Returns the runs that it has read.
    pub(super) async fn ensure_no_unfinished_run(
        &self,
        journals: &Journals<'_>,
        except: Option<&RunId>,
    ) -> Result<StoredRuns, Failure> {
        let except = except.or(self.supersedes.map(|other| &other.run.plan.id));
        let found = journals
            .runs()
            .await
            .map_err(|error| journal_failure(&error))?;
        let Some(open) = journals
            .blocking(&found)
            .filter(|stored| except.is_none_or(|id| id.0 != stored.id))
        else {
            return Ok(found);
        };
        Err(Box::pin(self.unfinished_run_failure(open, journals)).await)
    }

    /// Refuses to continue, undo or abandon a run while another one is unfinished, or if its lock
    /// would make the answer to the question useless.
    async fn ensure_can_take(&self, run: &Run, journals: &Journals<'_>) -> Result<(), Failure> {
        let found = self
            .ensure_no_unfinished_run(journals, Some(&run.plan.id))
            .await?;
        if self.needs_confirmation()
            && !journals.take_over
            && let Some(open) = journals.blocking(&found)
            && let Some(conflict) = journals.lock_conflict(open).await
        {
            return Err(journal_failure(&conflict));
        }
        Ok(())
    }

    /// The failure of a command that meets an unfinished run.
    async fn unfinished_run_failure(&self, open: &StoredRun, journals: &Journals<'_>) -> Failure {
        if let Some(conflict) = journals.lock_conflict(open).await {
            return self
                .with_outage_of(journal_failure(&conflict), open, journals)
                .await;
        }

        let workload = &open.workload;
        let local = if open.location == JournalLocation::Local {
            " (journal on this machine only)"
        } else {
            ""
        };
        let foreign = if open.run.as_ref().is_ok_and(Run::is_foreign) {
            ", and was not recorded on this machine"
        } else {
            ""
        };
        let message = format!(
            "run {} of statefulset/{}{local} is unfinished{foreign}",
            open.id, workload.name
        );
        let run = open.run.as_ref().ok();
        let snapshot = match run {
            Some(run) => self.read_objects(&run.plan).await,
            None => None,
        };
        let failure = with_recovery_hints(
            Failure::new(FailureKind::Locked, message),
            run.map(|run| planner::InEffect::of(run, snapshot.as_ref())),
            workload,
            open.location,
        );
        self.with_outage_of(failure, open, journals).await
    }

    fn confirm_plan(
        &self,
        shown: &Plan,
        draw: impl Fn(&Screen) -> String,
    ) -> Result<Consent, Failure> {
        let ui = &self.context.ui;
        ui.print_stderr(&draw(&ui.stderr_screen()));
        let question = match shown.step_count() {
            1 => "run this step".to_owned(),
            steps => format!("run these {steps} steps"),
        };
        let place = self.place([&shown.workload.namespace]);

        if let Some(Confirmation { word, .. }) = shown.confirmations.last()
            && !self.args.yes
            && ui.can_ask()
        {
            self.require_word(&format!("type {word} to confirm this {place}"), word)?;
            return Ok(Consent::Prompt);
        }

        self.require_terminal_for_node_off(&[shown])?;
        let consent = self.consent(shown, &question)?;
        self.confirm_words(consent, &place, deletion_confirmations(shown.steps()))?;
        Ok(consent)
    }

    /// The usual hint, `--yes` alone, would lead to a refusal.
    fn require_terminal_for_node_off(&self, plans: &[&Plan]) -> Result<(), Failure> {
        if self.args.yes || self.context.ui.can_ask() {
            return Ok(());
        }
        let mut confirmations = plans.iter().flat_map(|plan| &plan.confirmations);
        if confirmations.any(|confirmation| confirmation.is_about_node_off) {
            return Err(Failure::refused("no terminal to confirm on")
                .hint("if the node is certainly powered off, pass --yes --allow node-off"));
        }
        Ok(())
    }

    fn require_word(&self, question: &str, word: &str) -> Result<(), Failure> {
        if self.context.ui.prompt_text(question)?.as_deref() == Some(word) {
            Ok(())
        } else {
            Err(Failure::refused(format!("the input does not match {word}")))
        }
    }

    /// Asks for the word of each confirmation, unless `--yes` is set.
    fn confirm_words(
        &self,
        consent: Consent,
        place: &str,
        words: impl Iterator<Item = Confirmation>,
    ) -> Result<(), Failure> {
        if matches!(consent, Consent::Flag) {
            return Ok(());
        }
        for Confirmation {
            statement, word, ..
        } in words
        {
            self.require_word(
                &format!("{statement}: type {word} to confirm {place}"),
                &word,
            )?;
        }
        Ok(())
    }

    /// Gets the confirmation: from `--yes`, or at the prompt.
    fn consent(&self, plan: &Plan, question: &str) -> Result<Consent, Failure> {
        self.ask(
            &format!("{question} on statefulset/{}", plan.workload.name),
            &self.place([&plan.workload.namespace]),
        )
    }

    /// Where a change happens, for every question: "in namespace shop, context prod".
    pub(super) fn place<'n>(&self, namespaces: impl IntoIterator<Item = &'n Namespace>) -> String {
        let names = Vec::from_iter(BTreeSet::from_iter(namespaces));
        let noun = if names.len() == 1 {
            "namespace"
        } else {
            "namespaces"
        };
        format!(
            "in {noun} {}, {}",
            phrase::list(&names),
            self.cluster.display()
        )
    }

    fn ask(&self, question: &str, place: &str) -> Result<Consent, Failure> {
        let ui = &self.context.ui;
        if self.args.yes {
            return Ok(Consent::Flag);
        }
        if !ui.can_ask() {
            return Err(Failure::refused("no terminal to confirm on")
                .hint("pass --yes to run the plan without confirmation"));
        }
        if ui.confirm(&format!("{question} {place}?"))? {
            Ok(Consent::Prompt)
        } else {
            Err(not_confirmed())
        }
    }

    /// Asks again if a switchover of a sequence has other caveats than the `shown` ones. Its
    /// candidate may have been chosen only now.
    pub(super) fn confirm_new_caveats(&self, plan: &Plan, shown: &[String]) -> Result<(), Failure> {
        let mut added = plan.caveats.clone();
        added.retain(|caveat| !shown.contains(caveat));
        if added.is_empty() || plan.new_primary().is_none() {
            return Ok(());
        }
        for caveat in added {
            self.context.ui.warn(&format!("{}: {caveat}", plan.goal));
        }
        self.ask(
            "run this switchover",
            &self.place([&plan.workload.namespace]),
        )?;
        Ok(())
    }
}

/// The failure for every answer that is not a yes.
pub(super) fn not_confirmed() -> Failure {
    Failure {
        cause: Some("not confirmed".into()),
        ..Failure::new(FailureKind::Refused, "not confirmed: nothing was changed")
    }
}

/// Returns a confirmation for each PVC or PV that the steps delete.
fn deletion_confirmations<'s>(
    steps: impl IntoIterator<Item = &'s Step>,
) -> impl Iterator<Item = Confirmation> {
    steps
        .into_iter()
        .filter_map(|step| step.effect.deletion_confirmation())
}

fn unexpected(error: impl std::fmt::Display) -> Failure {
    Failure::from(io::Error::other(error.to_string()))
}

/// Returns the objections that are overridden, for a plan to list. Fails with all others; their
/// hints state when an override is safe.
pub(super) fn accept(
    overrides: &Overrides,
    objections: impl IntoIterator<Item = Objection>,
) -> Result<Vec<Accepted>, Failure> {
    overrides.accept(objections).map_err(|remaining| {
        let mut reasons: Vec<Text> = remaining
            .iter()
            .take(MAX_REASONS)
            .map(Objection::full_reason)
            .collect();
        if remaining.len() > MAX_REASONS {
            reasons.push(format!("and {} more", remaining.len() - MAX_REASONS).into());
        }
        let mut failure = Failure::refused(Text::join(&reasons, "; "));
        if Objection::is_dead_end(&remaining) {
            return failure;
        }

        for objection in remaining {
            let hint = match (objection.fix, objection.rule.allow()) {
                (Some(condition), Some(word)) => {
                    text!("{}, override with --allow {word}", condition)
                }
                (Some(condition), None) => condition,
                (None, Some(word)) => text!("override with --allow {word}"),
                (None, None) => continue,
            };
            if !failure.hints.contains(&hint) {
                failure.hints.push(hint);
            }
        }
        failure
    })
}
