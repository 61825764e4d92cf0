//! Takes a plan through all that changes share: show it, confirm, plan again, lock, run it, report
//! the result.

mod abandon;
pub(crate) mod advice;
mod consent;
mod debug;
mod failed_start;
mod journals;
mod pause;
mod preflight;
mod report;
mod resume;
mod rollback;
mod sequence;
mod snapshots;
mod steps;
mod stops;
mod supersede;
mod trust;
mod undo;

pub(crate) use self::sequence::{Next, Runs, unless_interrupted};
pub(crate) use self::trust::warn_foreign;

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Objection, ObjectionKind};
use crate::plan::{Approved, Origin, Plan, Run, RunId, WorkloadRef};
use crate::planner;
use crate::view::{Screen, plan};
use crate::workflow::context::Context;
use crate::workflow::hints::warn_unreadable_journals;
use crate::workflow::reader::Reader;
use crate::workflow::settings::{Queries, Settings};
use crate::workflow::target::{Name, Target, Wanted, look_in_deployments};

/// How long a confirmed plan waits for objections that have appeared during the question.
const SETTLE_TIME: Duration = Duration::from_secs(20);

/// The pause between two plans meanwhile.
const SETTLE_INTERVAL: Duration = Duration::from_secs(2);

/// Runs the plans of one command.
#[derive(Clone, Copy)]
pub(crate) struct Runner<'a> {
    pub(crate) context: &'a Context,
    pub(crate) cluster: &'a Cluster,
    pub(crate) settings: &'a Settings,
    /// The unfinished run that a failover abandons before it starts.
    supersedes: Option<planner::InEffect<'a>>,
    /// The origin of the run whose sequence is continued. The further runs inherit it.
    origin: Origin,
}

/// Connects to the cluster, does the `work` of a changing command, and prints its result.
pub(crate) async fn start(
    context: &Context,
    settings: &Settings,
    work: impl AsyncFnOnce(Runner<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let connected = async {
        let runner = Runner {
            context,
            cluster: &Cluster::connect(&context.connect).await?,
            settings,
            supersedes: None,
            origin: Origin::Own,
        };
        Box::pin(work(runner)).await
    };
    let failure = match connected.await {
        Ok(()) => None,
        Err(failure) => Some(look_in_deployments(failure, context).await),
    };
    if settings.data_format().is_some() {
        context.print_result(failure.as_ref(), !settings.applies_changes());
    }
    failure.map_or(Ok(()), Err)
}

/// Builds the ID of a run from the time at which it was planned.
pub(crate) fn run_id(now: jiff::Timestamp) -> RunId {
    RunId(format!(
        "{}-{:03}",
        now.strftime("%Y%m%d-%H%M%S"),
        now.subsec_millisecond()
    ))
}

impl<'a> Runner<'a> {
    pub(crate) fn with(self, settings: &'a Settings) -> Self {
        Self { settings, ..self }
    }

    /// For the runs that continue the sequence of a run.
    pub(crate) fn after(self, run: &Run) -> Self {
        Self {
            origin: run.plan.origin,
            ..self
        }
    }

    pub(crate) async fn find(self, name: &Name, wanted: Wanted) -> Result<Target, Failure> {
        Box::pin(Target::find(name, wanted, self.context, self.cluster)).await
    }

    /// Finds the database for a command that changes all members, and says so if a member is named.
    pub(crate) async fn find_whole(self, name: &Name) -> Result<Target, Failure> {
        let target = self.find(name, Wanted::Database).await?;
        if let Some(member) = &target.member
            && !target.name.is_standalone()
        {
            let set = target.sets[0].display();
            self.context.ui.warn(&format!(
                "this command applies to all of {set}, and not only to {member}"
            ));
        }
        Ok(target)
    }

    pub(crate) fn reader(self, set: &WorkloadRef) -> Reader<'a> {
        Reader::new(
            self.context,
            self.cluster,
            self.settings.queries.clone(),
            set,
        )
    }

    pub(crate) fn reader_for(self, target: &Target) -> Reader<'a> {
        self.reader(&WorkloadRef::of(&target.sets[0]))
            .named(target.name.clone())
    }

    /// The ID and the time of a plan that is made now.
    pub(crate) fn stamp(self) -> (RunId, jiff::Timestamp) {
        let now = (self.context.now)();
        (run_id(now), now)
    }

    /// Reads the database of a plan as that was read.
    fn reader_of(self, plan: &Plan) -> Reader<'a> {
        Reader::new(
            self.context,
            self.cluster,
            Queries::of(plan),
            &plan.workload,
        )
        .with_surveys(false)
    }

    /// Reads the database of a plan again, for a decision that needs more than the plan has.
    async fn with_situation<T>(
        self,
        plan: &Plan,
        decide: impl FnOnce(&planner::Situation<'_>) -> T,
    ) -> Result<T, Failure> {
        let reader = self.reader_of(plan).with_usage(false);
        let snapshot = reader.read().await?;
        Ok(decide(&reader.situation(&snapshot)?))
    }

    /// Shows a plan, asks for confirmation and runs it. `build_plan` plans from the current state
    /// of the cluster. Returns the plan, unless this is a dry run.
    pub(crate) async fn plan_and_run(
        &self,
        mut journals: Journals<'_>,
        build_plan: impl AsyncFn() -> Result<Plan, Failure>,
    ) -> Result<Option<Plan>, Failure> {
        let Some(approved) = Box::pin(self.approve(&mut journals, build_plan)).await? else {
            return Ok(None);
        };
        Box::pin(self.abandon_superseded(&mut journals)).await?;
        let journal = Box::pin(journals.open(approved.plan().clone(), None)).await?;
        Box::pin(self.run_steps(&approved, journal, &journals, &Interrupt::default())).await?;
        Ok(Some(approved.plan().clone()))
    }

    /// Shows a plan and asks for confirmation, until the confirmed plan is the current one; `None`
    /// in a dry run.
    pub(crate) async fn approve(
        &self,
        journals: &mut Journals<'_>,
        build_plan: impl AsyncFn() -> Result<Plan, Failure>,
    ) -> Result<Option<Approved>, Failure> {
        let overrides = &self.settings.overrides();
        let build_plan = async || self.finish(Box::pin(build_plan()).await?).await;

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
            let clearance =
                Box::pin(self.preflight(&[Remaining::all(&plan)], overrides, journals)).await?;
            let shown = clearance.given_to(plan.clone());
            let draw = |screen: &Screen| plan::plan(&shown, self.settings.detail(), screen);
            if !self.settings.applies_changes() {
                self.print_dry_run(&shown, draw)?;
                return Ok(None);
            }
            let consent = self.confirm_plan(&shown, draw)?;

            // Plan again, because the cluster may have changed while the prompt was open.
            let fresh = self.plan_again(&build_plan).await?;
            if plan.covers(&fresh) {
                self.ensure_no_unfinished_run(journals, None).await?;
                return Ok(Some(shown.with_commands_of(&fresh).approve(consent)));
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

    /// Like [`Self::complete`], for a plan that takes the snapshots of `--snapshot` itself.
    pub(crate) async fn finish(&self, plan: Plan) -> Result<Plan, Failure> {
        self.complete(self.with_snapshots(plan).await?)
    }

    /// Adds the flags that apply to every plan, and checks that it may run.
    pub(crate) fn complete(&self, plan: Plan) -> Result<Plan, Failure> {
        let plan = planner::finish(plan, self.settings.probe_timeout(), self.supersedes);
        self.require_lasting_token(&plan)?;
        let plan = planner::require_verified_engine(plan, self.settings.unverified)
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
        if self.settings.yes {
            return Err(Failure::refused("the plan is out of date")
                .hint("run the command again when the StatefulSet is stable"));
        }
        Ok(())
    }
}
