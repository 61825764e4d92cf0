//! The migrations of one command, and its sequences in which each plan is confirmed by itself.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::Member;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::commands::change::{Change, Next, Runs, unless_interrupted};
use crate::commands::plan_input::PlanInput;
use crate::execute::Interrupt;
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::Objection;
use crate::model::{Overrides, PodName, Workload, parse_ordinal};
use crate::phrase::list;
use crate::plan::{MigrateOptions, Plan, Sequence, WorkloadRef};
use crate::planner::Migrate;

/// How long a member that was in the plan may be refused: PDBs and replicas need a moment after the one before.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(60);

/// The settings that all migrations of a command share.
pub(in crate::commands) struct Migrations<'a> {
    pub(super) change: Change<'a>,
    /// Without the StatefulSet: see [`Self::input`].
    pub(super) input: PlanInput,
    pub(super) criteria: Criteria,
    pub(super) request: Migrate,
}

impl<'a> Migrations<'a> {
    /// The settings of the command that has made `plan`.
    pub(in crate::commands) fn resumed(
        change: &Change<'a>,
        plan: &Plan,
        options: Option<&MigrateOptions>,
        overrides: Overrides,
    ) -> Self {
        let mut resumed = Self {
            change: Change { probe_timeout: plan.probe_timeout, ..*change },
            input: PlanInput::of(plan),
            criteria: Criteria { max_lag_bytes: DEFAULT_MAX_LAG_BYTES, engine: Some(plan.engine.clone()) },
            request: Migrate { overrides, interactive: !change.args.skips_confirmation(), ..Migrate::default() },
        };
        if let Some(MigrateOptions { to, strategy, volume, copy, engine, unverified, snapshot }) = options.cloned() {
            resumed.request = Migrate { to, strategy, may_stay: volume.is_some(), volume, copy, ..resumed.request };
            resumed.criteria.engine = engine;
            resumed.change = Change { unverified, snapshot, ..resumed.change };
        }
        resumed
    }

    pub(super) fn options(&self) -> MigrateOptions {
        let Migrate { to, strategy, volume, copy, .. } = self.request.clone();
        let Change { unverified, snapshot, .. } = self.change;
        MigrateOptions { to, strategy, volume, copy, engine: self.criteria.engine.clone(), unverified, snapshot }
    }

    pub(super) fn input(&self, set: &Workload) -> PlanInput {
        PlanInput {
            name: set.name(),
            namespace: Some(set.meta.namespace.clone()),
            attachments: true,
            ..self.input.clone()
        }
    }

    pub(super) fn member<'m>(&'m self, input: &'m PlanInput, pod: &'m PodName) -> Member<'m> {
        Member { change: &self.change, input, criteria: &self.criteria, pod, request: &self.request }
    }

    pub(super) async fn journals(&self, set: &Workload) -> Journals<'a> {
        let Change { context, cluster, args, .. } = self.change;
        context.journals(cluster, WorkloadRef::of(set), &args.journal_args).await
    }

    /// Migrates a member. A primary switches over first, unless its migration would be refused afterwards.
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
            self.change.check_permissions(&migration, journals).await?;
            let goal = &migration.goal;
            self.change
                .context
                .ui
                .status(&format!("{pod} is the primary. Two plans follow: switchover to {successor}, then {goal}"));
            // Only a switchover that has run lets the migration be planned.
            let queue = [Task::Switchover(successor), Task::Migration]
                .into_iter()
                .take(1 + usize::from(self.change.applies_changes()));
            let queue = queue.map(|task| (pod.clone(), task)).collect();
            return self.change.drive(&mut Tasks { migrations: self, set, queue }, journals, interrupt).await;
        }
        member.run(set).await
    }

    /// Deletes the old volumes of all members, also of those that were removed since.
    pub(in crate::commands) async fn finish_all(&self, set: &Workload, interrupt: &Interrupt) -> Result<(), Failure> {
        let (Change { context, cluster, .. }, input) = (&self.change, self.input(set));
        let snapshot = input.read(context, cluster, &self.criteria).await?;
        let situation = input.situation(&snapshot, &self.criteria)?;
        let claims = snapshot.volumes.iter().filter_map(|volume| volume.claim.as_ref());
        let ordinals: BTreeSet<u32> =
            claims.filter_map(|claim| parse_ordinal(claim.name.as_str().rsplit_once('-')?.1)).collect();
        let mut pods: Vec<PodName> = ordinals.into_iter().map(|ordinal| set.pod_name(ordinal)).collect();
        pods.retain(|pod| !situation.retained_volumes(pod).is_empty());
        if pods.is_empty() {
            return Err(Failure::refused(format!("no old volume of {} was found", set.display())));
        }
        context.ui.print_stderr(&format!("each of these members has its own plan: {}\n", list(&pods)));
        let queue = pods.into_iter().map(|pod| (pod, Task::Cleanup)).collect();
        self.change.drive(&mut Tasks { migrations: self, set, queue }, &mut self.journals(set).await, interrupt).await
    }
}

/// What a run does with a member.
enum Task {
    /// To this candidate.
    Switchover(PodName),
    Migration,
    Cleanup,
}

struct Tasks<'a> {
    migrations: &'a Migrations<'a>,
    set: &'a Workload,
    queue: VecDeque<(PodName, Task)>,
}

impl Runs for Tasks<'_> {
    async fn next(&mut self, journals: &mut Journals<'_>, interrupt: &Interrupt) -> Result<Next, Failure> {
        let input = &self.migrations.input(self.set);
        while let Some((pod, task)) = self.queue.pop_front() {
            let member = self.migrations.member(input, &pod);
            let part_of = match task {
                Task::Switchover(_) => {
                    Some(Sequence::Migration { pod: pod.clone(), options: self.migrations.options() })
                }
                Task::Migration => None,
                Task::Cleanup => (!self.queue.is_empty()).then_some(Sequence::Cleanup),
            };
            let plan = async || match &task {
                Task::Switchover(to) => member.plan_switchover(member.read().await?, to).await,
                Task::Migration => member.plan(&member.read().await?).await,
                Task::Cleanup => member.plan_finish(self.set).await,
            };
            let build_plan =
                async || Ok(Plan { part_of: part_of.clone(), ..unless_interrupted(interrupt, plan()).await? });
            let is_transient = |refusal: &Failure| {
                !refusal.objections.is_empty() && !refusal.objections.iter().any(Objection::is_lasting)
            };
            match Box::pin(member.change.approve(journals, build_plan)).await {
                Ok(Some(approved)) => return Ok(Next::Run(Box::new(approved))),
                Ok(None) => {}
                // The pod of the old primary becomes ready a moment after its switchover.
                Err(refusal) if matches!(task, Task::Migration) && is_transient(&refusal) => {
                    self.queue.push_front((pod, task));
                    return Ok(Next::Wait { refusal, timeout: SETTLE_TIME });
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(Next::Done)
    }
}
