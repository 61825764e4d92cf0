//! The plan that migrates or rebuilds one member, with the checks that need its container.

use std::time::Duration;

use crate::failure::Failure;
use crate::model::{Answer, Objection, Overrides, PodName, Probe, Snapshot, Workload};
use crate::plan::{Plan, Relocation, Stage, WorkloadRef};
use crate::planner::{self, Migrate, Refusal, Situation};
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;

/// The timeout for measuring the data of a volume with `du`.
const USAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// A member that is migrated or rebuilt.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) runner: Runner<'a>,
    pub(super) reader: &'a Reader<'a>,
    pub(super) pod: &'a PodName,
}

impl Member<'_> {
    /// Shows the plan, asks, and runs it.
    pub(super) async fn run(self, set: &Workload, request: &Migrate) -> Result<(), Failure> {
        let build_plan = async || {
            let snapshot = self.reader.read().await?;
            let plan_with = async |overrides: Overrides| {
                self.plan(
                    &snapshot,
                    &Migrate {
                        overrides,
                        ..request.clone()
                    },
                )
                .await
            };
            self.runner.plan_or_all_obstacles(plan_with).await
        };
        let journals = self.runner.journals(WorkloadRef::of(set)).await;
        Box::pin(self.runner.plan_and_run(journals, build_plan)).await?;
        Ok(())
    }

    pub(super) async fn plan(
        self,
        snapshot: &Snapshot,
        request: &Migrate,
    ) -> Result<Plan, Failure> {
        let situation = self.reader.situation(snapshot)?;
        let (id, now) = self.runner.stamp();
        let plan = planner::migrate(&situation, self.pod, request, id, now)
            .map_err(|refusal| self.runner.refuse(refusal, &situation))?;
        let Some((_, relocation)) = plan.stage(Stage::Finish) else {
            return Ok(plan);
        };

        require_movers(relocation)?;
        match self.check_fit(&situation, relocation).await {
            Some(objection) => Err(self.runner.refusal_failure(&Refusal::new(
                format!("{}, migrate {}", situation.display(), self.pod),
                vec![objection],
            ))),
            None => Ok(plan),
        }
    }

    async fn ask(self, situation: &Situation<'_>, probe: &Probe) -> Answer {
        let cluster = self.runner.cluster;
        cluster
            .exec(situation.namespace(), self.pod, probe, USAGE_TIMEOUT)
            .await
    }

    async fn check_fit(
        self,
        situation: &Situation<'_>,
        relocation: &Relocation,
    ) -> Option<Objection> {
        for relocated in &relocation.claims {
            let answer = match planner::usage_probe(situation, relocation, relocated) {
                Some(probe) => Some(self.ask(situation, &probe).await),
                None => None,
            };
            if let Some(objection) = planner::check_fit(situation, relocated, answer.as_ref()) {
                return Some(objection);
            }
        }
        None
    }
}

/// Checks before any change that this build has a mover for both nodes.
fn require_movers(relocation: &Relocation) -> Result<(), Failure> {
    for node in [&relocation.source, &relocation.target] {
        crate::mover::program(&node.architecture).map_err(Failure::refused)?;
    }
    Ok(())
}
