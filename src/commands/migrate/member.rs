//! The plans for one member: its migration, and the switchover before it.

use std::time::Duration;

use kubectl_stateful_mover::program::find_mover;

use crate::analyze::Criteria;
use crate::commands::change::{Change, run_id};
use crate::commands::plan_input::PlanInput;
use crate::commands::promote;
use crate::failure::Failure;
use crate::model::{Obstacle, Overrides, PodName, Probe, Rule, Snapshot, Workload};
use crate::phrase::text;
use crate::plan::{Plan, Relocation, Stage, WorkloadRef};
use crate::planner::{self, Migrate, Refusal, Situation};

/// The timeout for measuring the data of a volume with `du`.
const USAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// A member that is migrated or rebuilt.
#[derive(Clone, Copy)]
pub(in crate::commands) struct Member<'a> {
    pub(in crate::commands) change: &'a Change<'a>,
    pub(in crate::commands) input: &'a PlanInput,
    pub(in crate::commands) criteria: &'a Criteria,
    pub(in crate::commands) pod: &'a PodName,
    pub(in crate::commands) request: &'a Migrate,
}

impl Member<'_> {
    pub(in crate::commands) async fn read(&self) -> Result<Snapshot, Failure> {
        self.input
            .read(self.change.context, self.change.cluster, self.criteria)
            .await
    }

    /// Plans the migration.
    pub(in crate::commands) async fn plan(&self, snapshot: &Snapshot) -> Result<Plan, Failure> {
        let situation = self.input.situation(snapshot, self.criteria)?;
        let now = (self.change.context.now)();
        let mut plan = planner::migrate(&situation, self.pod, self.request, run_id(now), now)
            .map_err(|refusal| refusal.with_untested_engine(&situation, self.change.unverified))
            .map_err(|refusal| self.change.refusal_failure(&refusal))?;
        if let Some((_, relocation)) = plan.stage(Stage::Finish) {
            ensure_movers_installed(relocation)?;
            self.ensure_shell(&situation, relocation).await?;
            self.ensure_data_fits(&situation, &plan.workload, relocation)
                .await?;
        }
        let name = &self.input.name;
        if self.request.volume.is_some() {
            plan.notes.push(text!(
                "the same command for {name} changes the other members, and then the template"
            ));
        }
        Ok(plan)
    }

    /// Plans the migration of a primary as it will be after a switchover. This plan is only shown.
    pub(in crate::commands) async fn preview(&self, snapshot: &Snapshot) -> Result<Plan, Failure> {
        let request = Migrate {
            is_demoted_first: true,
            ..self.request.clone()
        };
        Member {
            request: &request,
            ..*self
        }
        .plan(snapshot)
        .await
    }

    /// Refuses a copy if the member's image has no shell. The helper pods use that image, unless
    /// another one is given.
    async fn ensure_shell(
        &self,
        situation: &Situation<'_>,
        relocation: &Relocation,
    ) -> Result<(), Failure> {
        if relocation.image.is_some() {
            return Ok(());
        }

        let probe = Probe {
            id: "shell",
            container: relocation.container.clone(),
            argv: ["sh", "-c", ":"].map(str::to_owned).to_vec(),
        };
        let answer = self
            .change
            .cluster
            .exec(situation.namespace(), self.pod, &probe, USAGE_TIMEOUT)
            .await;
        let Some(obstacle @ Obstacle::NoProgram { .. }) = Obstacle::of(&answer, &probe.container)
        else {
            return Ok(());
        };
        let objection = Rule::Unsupported
            .permanent(obstacle.to_string())
            .requirement("the helper pods that copy the data need a shell");
        let objections = vec![objection.fix("name an image that has one: --helper-image busybox")];
        Err(self.change.refusal_failure(&Refusal {
            operation: format!("{}, migrate {}", situation.display(), self.pod),
            objections,
        }))
    }

    async fn ensure_data_fits(
        &self,
        situation: &Situation<'_>,
        set: &WorkloadRef,
        relocation: &Relocation,
    ) -> Result<(), Failure> {
        for relocated in &relocation.claims {
            let answer = match planner::usage_probe(situation, relocation, relocated) {
                Some(probe) => Some(
                    self.change
                        .cluster
                        .exec(&set.namespace, self.pod, &probe, USAGE_TIMEOUT)
                        .await,
                ),
                None => None,
            };
            if let Some(objection) = planner::check_fit(situation, relocated, answer.as_ref()) {
                let operation = format!("{}, migrate {}", situation.display(), self.pod);
                return Err(self.change.refusal_failure(&Refusal {
                    operation,
                    objections: vec![objection],
                }));
            }
        }
        Ok(())
    }

    /// The member that is promoted before the migration; `None` if the migrated member is not the
    /// primary, or stays the primary.
    pub(super) fn successor(&self, snapshot: &Snapshot) -> Result<Option<PodName>, Failure> {
        let situation = self.input.situation(snapshot, self.criteria)?;
        let switchover = promote::default_switchover(self.pod);
        Ok(planner::successor(
            &situation,
            self.pod,
            self.request,
            &switchover,
        ))
    }

    /// Shows the plan, asks, and runs it.
    pub(in crate::commands) async fn run(&self, workload: &Workload) -> Result<(), Failure> {
        let given = &self.request.overrides;
        let build_plan = async || {
            let snapshot = self.read().await?;
            let plan_with = async |overrides: Overrides| {
                let request = &Migrate {
                    overrides,
                    ..self.request.clone()
                };
                Member { request, ..*self }.plan(&snapshot).await
            };
            self.change.plan_or_all_obstacles(given, plan_with).await
        };
        Box::pin(
            self.change
                .plan_and_run(WorkloadRef::of(workload), given, build_plan),
        )
        .await
    }

    /// Plans the switchover from the member.
    pub(super) async fn plan_switchover(
        &self,
        snapshot: Snapshot,
        to: &PodName,
    ) -> Result<Plan, Failure> {
        promote::plan_promotion(
            self.change,
            self.input,
            self.criteria,
            &promote::default_switchover(self.pod),
            snapshot,
            to,
        )
        .await
    }
}

/// Checks before any change that the mover binaries are installed.
fn ensure_movers_installed(relocation: &Relocation) -> Result<(), Failure> {
    let plugin_path = std::env::current_exe()?;
    for node in [&relocation.source, &relocation.target] {
        find_mover(&plugin_path, &node.architecture)
            .map_err(|error| Failure::refused(error.to_string()))?;
    }
    Ok(())
}
