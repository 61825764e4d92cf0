//! The migrations of one command, and its sequences in which each plan is confirmed by itself.

use std::collections::VecDeque;
use std::time::Duration;

use super::Member;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::commands::change::{Change, Next, Runs, unless_interrupted};
use crate::commands::plan_input::PlanInput;
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Objection, Overrides, PodName, Workload};
use crate::phrase::text;
use crate::plan::{MigrateOptions, Plan, Sequence, WorkloadRef};
use crate::planner::Migrate;

/// How long a confirmed run may be refused before the command stops: PDBs and replicas need a
/// moment to recover from the previous run.
pub(in crate::commands) const SETTLE_TIME: Duration = Duration::from_secs(60);

/// The settings that all migrations of a command share.
pub(in crate::commands) struct Migrations<'a> {
    pub(in crate::commands) change: Change<'a>,
    /// Without the StatefulSet: see [`Self::input`].
    pub(in crate::commands) input: PlanInput,
    pub(in crate::commands) criteria: Criteria,
    pub(in crate::commands) request: Migrate,
}

impl<'a> Migrations<'a> {
    /// The settings of the command that has made `plan`.
    pub(in crate::commands) fn resumed(
        change: &Change<'a>,
        plan: &Plan,
        options: &MigrateOptions,
        overrides: Overrides,
    ) -> Self {
        let MigrateOptions {
            to,
            strategy,
            volume,
            copy,
            engine,
            unverified,
            snapshot,
        } = options.clone();
        let interactive = !change.args.skips_confirmation();
        let may_stay = volume.is_some();
        Self {
            change: Change {
                probe_timeout: plan.probe_timeout,
                unverified,
                snapshot,
                ..*change
            },
            input: PlanInput::of(plan),
            criteria: Criteria {
                max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
                engine,
            },
            request: Migrate {
                to,
                strategy,
                overrides,
                interactive,
                volume,
                may_stay,
                copy,
                ..Migrate::default()
            },
        }
    }

    pub(in crate::commands) fn options(&self) -> MigrateOptions {
        let Migrate {
            to,
            strategy,
            volume,
            copy,
            ..
        } = self.request.clone();
        let Change {
            unverified,
            snapshot,
            ..
        } = self.change;
        MigrateOptions {
            to,
            strategy,
            volume,
            copy,
            engine: self.criteria.engine.clone(),
            unverified,
            snapshot,
        }
    }

    pub(in crate::commands) fn input(&self, set: &Workload) -> PlanInput {
        PlanInput {
            name: set.name(),
            namespace: Some(set.meta.namespace.clone()),
            attachments: true,
            ..self.input.clone()
        }
    }

    pub(in crate::commands) fn member<'m>(
        &'m self,
        input: &'m PlanInput,
        pod: &'m PodName,
    ) -> Member<'m> {
        Member {
            change: &self.change,
            input,
            criteria: &self.criteria,
            pod,
            request: &self.request,
        }
    }

    pub(in crate::commands) async fn journals(&self, set: &Workload) -> Journals<'a> {
        let Change {
            context,
            cluster,
            args,
            ..
        } = self.change;
        context
            .journals(cluster, WorkloadRef::of(set), &args.journal_args)
            .await
    }

    /// Migrates a member. A primary switches over first, unless its migration would be refused
    /// afterwards.
    pub(in crate::commands) async fn migrate(
        &self,
        set: &Workload,
        pod: &PodName,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let input = &self.input(set);
        let member = self.member(input, pod);
        let snapshot = member.read().await?;

        // If the migration would be refused, its own plan reports why.
        if let Some(successor) = member.successor(&snapshot)?
            && let Ok(migration) = member.preview(&snapshot).await
        {
            let journals = &mut self.journals(set).await;
            let runs = [Remaining::all(&migration)];
            let clearance = Box::pin(self.change.preflight(
                &runs,
                &self.request.overrides,
                journals,
            ))
            .await?;
            let goal = &migration.goal;
            self.change.context.ui.status(&format!(
                "{pod} is the primary. Two plans follow: switchover to {successor}, then {goal}"
            ));

            let mut queue = VecDeque::from([Task::Switchover(successor)]);
            // The migration can be planned only after the switchover has run.
            if self.change.applies_changes() {
                queue.push_back(Task::Migration);
            } else {
                for note in &clearance.notes {
                    self.change.context.ui.status(&text!("{goal}: {}", note));
                }
            }
            let mut tasks = Tasks {
                migrations: self,
                set,
                pod,
                queue,
            };
            return self.change.drive(&mut tasks, journals, interrupt).await;
        }
        member.run(set).await
    }
}

/// What a run does with a member.
enum Task {
    /// To this candidate.
    Switchover(PodName),
    Migration,
}

struct Tasks<'a> {
    migrations: &'a Migrations<'a>,
    set: &'a Workload,
    pod: &'a PodName,
    queue: VecDeque<Task>,
}

impl Runs for Tasks<'_> {
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next, Failure> {
        let input = &self.migrations.input(self.set);
        let pod = self.pod;
        while let Some(task) = self.queue.pop_front() {
            let member = self.migrations.member(input, pod);
            let part_of = match task {
                Task::Switchover(_) => Some(Sequence::Migration {
                    pod: pod.clone(),
                    options: self.migrations.options(),
                }),
                Task::Migration => None,
            };
            let plan = async || match &task {
                Task::Switchover(to) => member.plan_switchover(member.read().await?, to).await,
                Task::Migration => member.plan(&member.read().await?).await,
            };
            let build_plan = async || {
                Ok(Plan {
                    part_of: part_of.clone(),
                    ..Box::pin(unless_interrupted(interrupt, plan())).await?
                })
            };

            let is_transient = |refusal: &Failure| {
                !refusal.objections.is_empty()
                    && !refusal.objections.iter().any(Objection::is_lasting)
            };
            match Box::pin(
                member
                    .change
                    .approve(journals, &member.request.overrides, build_plan),
            )
            .await
            {
                Ok(Some(approved)) => return Ok(Next::Run(Box::new(approved))),
                Ok(None) => {}
                // The pod of the old primary becomes ready a moment after its switchover.
                Err(refusal) if matches!(task, Task::Migration) && is_transient(&refusal) => {
                    self.queue.push_front(task);
                    return Ok(Next::Wait {
                        refusal,
                        timeout: SETTLE_TIME,
                    });
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(Next::Done)
    }
}
