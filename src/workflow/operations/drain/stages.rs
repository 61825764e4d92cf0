//! Runs the confirmed plans of a drain: all switchovers, the cordon, the evictions.

use futures_util::stream::{self, StreamExt};

use super::{MAX_CONCURRENT_DATABASES, NodeDrain};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Overrides, Workload};
use crate::plan::{Approved, Consent, Goal, Plan, Sequence, WorkloadRef};
use crate::planner::drain::Drain;
use crate::planner::sequences::drain::{self as sequence, Action, Stage};
use crate::planner::sequences::{SETTLE_TIME, not_in_outline};
use crate::view::drain::{Database, Outline};
use crate::workflow::context::print_failure;
use crate::workflow::runner::{Next, Runs, unless_interrupted};

impl NodeDrain<'_> {
    /// A database that fails takes no part in the later stages, and does not hold up the others.
    pub(super) async fn run_stages(
        &self,
        sets: &[Workload],
        outline: &Outline,
        consent: Consent,
    ) -> Result<(), Failure> {
        let runner = self.runner;
        let mut databases = Vec::new();
        for (set, database) in sets.iter().zip(&outline.databases) {
            if !database.plans.is_empty() {
                databases.push(Confirmed::new(self, set, database, consent));
            }
        }
        let mut failures = Vec::new();
        // A migration taints its target, where members of other databases then could not start.
        let evictions = if self.stored.for_good {
            1
        } else {
            MAX_CONCURRENT_DATABASES
        };
        for (stage, width) in [
            (Stage::Switchovers, MAX_CONCURRENT_DATABASES),
            (Stage::Cordon, 1),
            (Stage::Evictions, evictions),
        ] {
            let runs = stream::iter(std::mem::take(&mut databases)).map(async |mut database| {
                database.stage = stage;
                let journals = &mut runner.journals(WorkloadRef::of(database.set)).await;
                Box::pin(runner.drive(&mut database, journals, self.interrupt))
                    .await
                    .map(|()| database)
            });
            for result in runs.buffer_unordered(width).collect::<Vec<_>>().await {
                match result {
                    Ok(database) => databases.push(database),
                    Err(failure) => failures.push(failure),
                }
            }
            if self.interrupt.is_requested() {
                break;
            }
        }

        // The last failure is returned, and the others are printed here.
        failures.dedup();
        let last = failures.pop();
        for failure in &failures {
            print_failure(&runner.context.ui, failure);
        }
        if let Some(failure) = last {
            return Err(failure);
        }
        if self.interrupt.is_requested() {
            return Err(Failure::new(FailureKind::Interrupted, "interrupted"));
        }
        Ok(())
    }
}

/// The runs of one database that the user has confirmed.
struct Confirmed<'a> {
    command: &'a NodeDrain<'a>,
    set: &'a Workload,
    /// With the overrides that were shown.
    request: Drain,
    /// The plans that have not run yet.
    shown: Vec<Plan>,
    consent: Consent,
    stage: Stage,
}

impl<'a> Confirmed<'a> {
    fn new(
        command: &'a NodeDrain<'a>,
        set: &'a Workload,
        database: &Database,
        consent: Consent,
    ) -> Self {
        let of_members = database.members.iter().flat_map(|member| &member.accepted);
        let accepted = of_members
            .chain(database.plans.iter().flat_map(|plan| &plan.accepted))
            .cloned()
            .collect();
        let request = command.request(Overrides::Shown(accepted));
        Self {
            command,
            set,
            request,
            shown: database.plans.clone(),
            consent,
            stage: Stage::Switchovers,
        }
    }

    /// Plans the next run of the stage from the current state.
    async fn plan(&self) -> Result<Next<Plan>, Failure> {
        if let Some(first) = self.shown.first()
            && first.goal == Goal::Snapshot
        {
            return Ok(Next::Run(first.clone()));
        }
        if !sequence::has_work(self.stage, &self.request, &self.shown) {
            return Ok(Next::Done);
        }

        let command = self.command;
        let reader = &command.reader(self.set);
        let snapshot = &reader.read().await?;
        let situation = &reader.situation(snapshot)?;
        let decision = sequence::next(situation, &self.request, self.stage);
        let plan = match command.runner.follow(decision, situation)? {
            Next::Run(Action::Cordon) => command.plan_cordon(reader, snapshot)?,
            Next::Run(Action::Leave(member)) => {
                let plans =
                    Box::pin(command.plans(reader, snapshot, &member, &self.request)).await?;
                plans.into_iter().next()
            }
            Next::Wait { refusal, timeout } => return Ok(Next::Wait { refusal, timeout }),
            Next::Done => None,
        };
        Ok(plan.map_or(Next::Done, Next::Run))
    }

    /// Takes the plan from the outline whose confirmation covers this one.
    fn confirmed(&mut self, plan: Plan) -> Result<Plan, Failure> {
        if matches!(plan.goal, Goal::Cordon { .. }) {
            return Ok(plan);
        }
        let mut shown = self.shown.iter();
        let Some(position) = shown.position(|shown| sequence::is_covered_by(&plan, shown)) else {
            return Err(Failure::refused(not_in_outline(&plan.goal)));
        };
        let shown = self.shown.remove(position);
        self.command
            .runner
            .confirm_new_caveats(&plan, &shown.caveats)?;
        Ok(sequence::with_clearance_of(plan, shown))
    }
}

impl Runs for Confirmed<'_> {
    async fn next(
        &mut self,
        _: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next<Box<Approved>>, Failure> {
        let plan = match unless_interrupted(interrupt, self.plan()).await {
            Ok(Next::Run(plan)) => self.confirmed(plan)?,
            Ok(Next::Wait { refusal, timeout }) => return Ok(Next::Wait { refusal, timeout }),
            Ok(Next::Done) => return Ok(Next::Done),
            // A plan has further checks, which may need the same time.
            Err(refusal) if refusal.kind == FailureKind::Refused => {
                return Ok(Next::Wait {
                    refusal,
                    timeout: SETTLE_TIME,
                });
            }
            Err(failure) => return Err(failure),
        };
        let part_of = Some(Sequence::Drain(self.command.stored.clone()));
        Ok(Next::Run(Box::new(
            plan.in_sequence(part_of).approve(self.consent),
        )))
    }
}
