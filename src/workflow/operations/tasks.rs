//! Runs a sequence of tasks.

use std::cell::Cell;

use super::member::Member;
use super::promotion::Promotion;
use crate::execute::Interrupt;
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Overrides, Snapshot};
use crate::plan::{Approved, Consent, Plan};
use crate::planner::Migrate;
use crate::planner::sequences::tasks::Task;
use crate::planner::sequences::{SETTLE_TIME, tasks};
use crate::workflow::reader::Reader;
use crate::workflow::runner::{Next, Runner, Runs, unless_interrupted};

pub(super) struct Tasks<'a> {
    pub(super) runner: Runner<'a>,
    pub(super) reader: Reader<'a>,
    pub(super) request: &'a Migrate,
    pub(super) queue: Vec<Task>,
    /// The answer to an outline of all tasks. Without one, each plan is confirmed by itself.
    pub(super) consent: Option<Consent>,
}

impl Tasks<'_> {
    async fn plan(&self, task: &Task, snapshot: Snapshot) -> Result<Plan, Failure> {
        let (runner, pod) = (self.runner, task.member());
        let set = self
            .reader
            .situation(&snapshot)?
            .set_of(pod.as_str())
            .name();
        let reader = &self.reader.named(set);
        if let Task::Switchover { to, .. } = task {
            let request = &self.request.switchover(pod);
            return Promotion {
                runner,
                reader,
                request,
            }
            .plan(snapshot, to)
            .await;
        }
        Member {
            runner,
            reader,
            pod,
        }
        .plan(&snapshot, self.request)
        .await
    }
}

impl Runs for Tasks<'_> {
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next<Box<Approved>>, Failure> {
        if self.queue.is_empty() {
            return Ok(Next::Done);
        }
        let snapshot = unless_interrupted(interrupt, self.reader.read()).await?;
        let situation = &self.reader.situation(&snapshot)?;
        let decision = tasks::next(situation, &self.queue);
        let Next::Run((task, later)) = self.runner.follow(decision, situation)? else {
            return Ok(Next::Done);
        };

        let unused = Cell::new(Some(snapshot));
        let plan = async || match unused.take() {
            Some(snapshot) => self.plan(&task, snapshot).await,
            None => self.plan(&task, self.reader.read().await?).await,
        };
        let build_plan = async || {
            let plan = Box::pin(unless_interrupted(interrupt, plan())).await?;
            let sequence = tasks::sequence_of(&task, &later, self.request.follows_adoption);
            Ok(plan.in_sequence(sequence))
        };
        let approval = async {
            let (Some(consent), Overrides::Shown(shown)) = (self.consent, &self.request.overrides)
            else {
                return self.runner.approve(journals, build_plan).await;
            };
            let plan = self.runner.finish(build_plan().await?).await?;
            Ok(Some(plan.accepting_only(shown.clone()).approve(consent)))
        };
        match Box::pin(approval).await {
            Ok(Some(approved)) => {
                self.queue = later;
                Ok(Next::Run(Box::new(approved)))
            }
            // In a dry run, the later plans would need this one to have run.
            Ok(None) => Ok(Next::Done),
            Err(refusal) if task.may_wait_for(&refusal.objections) => Ok(Next::Wait {
                refusal,
                timeout: SETTLE_TIME,
            }),
            Err(failure) => Err(failure),
        }
    }
}
