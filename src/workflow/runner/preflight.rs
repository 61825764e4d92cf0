//! Turns the result of a preflight into a refusal, or into notes for the plan.

use itertools::Itertools;

use super::Runner;
use crate::cluster::ClusterError;
use crate::execute::preflight::{Bookings, Outcome, Preflight, Remaining, lack_of};
use crate::failure::{Failure, FailureKind, LOCAL_HINT};
use crate::journal::Journals;
use crate::model::{Accepted, Objection, Overrides, Rule};
use crate::phrase::{Text, text};
use crate::plan::{Goal, Permission, Plan, role_to_ask_for};
use crate::planner::Refusal;
use crate::workflow::settings::DryRun;

/// The result of a preflight that lets its plans start.
#[derive(Default)]
pub(crate) struct Clearance {
    /// The obstacles that are overridden.
    pub(crate) accepted: Vec<Accepted>,
    /// The obstacles that refuse nothing, and the checks that were not made.
    pub(crate) notes: Vec<Text>,
    /// The obstacles among them.
    pub(super) warnings: Vec<Objection>,
    pub(crate) bookings: Bookings,
}

impl Clearance {
    pub(super) fn given_to(self, plan: Plan) -> Plan {
        plan.accepting(self.accepted).noting(self.notes)
    }
}

impl Runner<'_> {
    /// Runs the preflight for runs of one database. A client-side dry run checks only permissions,
    /// the data and the owners of files.
    pub(crate) async fn preflight(
        &self,
        runs: &[Remaining<'_>],
        overrides: &Overrides,
        journals: &Journals<'_>,
    ) -> Result<Clearance, Failure> {
        let Some(first) = runs.first() else {
            return Ok(Clearance::default());
        };
        let outcome = match self.check_runs(runs, journals).await {
            Ok(outcome) => outcome,
            Err(error) if first.needs_answers() => return Err(error.into()),
            Err(error) => Outcome {
                skipped: vec![format!("the remaining steps ({error})")],
                ..Outcome::default()
            },
        };
        if !outcome.missing.is_empty() {
            return Err(missing_permissions(&outcome.missing, journals));
        }

        let notes = self.preflight_notes(&outcome);
        let mut obstacles = outcome.obstacles;
        // The planner has judged the users of such a PVC, and shows the plan for after their stop.
        if !self.settings.applies_changes() && first.plan.moves_unused_volume() {
            obstacles.retain(|obstacle| obstacle.rule != Rule::InUse);
        }
        for run in runs {
            obstacles = run.plan.overrides().remaining(obstacles);
        }
        let accepted = match overrides.accept(obstacles) {
            Ok(accepted) => accepted,
            Err(mut objections) => {
                let plan = first.plan;
                self.plan_fixes(&mut objections, plan).await;
                let goal = match plan.rolling() {
                    Some(rolling) => rolling.kind.noun().to_owned(),
                    None => plan.goal.to_string(),
                };
                let operation = format!("{}, {goal}", plan.workload.name.with_kind());
                return Err(self.refusal_failure(&Refusal::new(operation, objections)));
            }
        };

        // A real run creates its journal before any change, and so needs no dry run of that.
        if self.settings.dry_run == Some(DryRun::Server) && first.can_be_refused() {
            Box::pin(journals.dry_run(first.plan)).await?;
        }
        Ok(Clearance {
            accepted,
            notes,
            warnings: outcome.warnings,
            bookings: outcome.bookings,
        })
    }

    async fn check_runs(
        &self,
        runs: &[Remaining<'_>],
        journals: &Journals<'_>,
    ) -> Result<Outcome, ClusterError> {
        let preflight = Preflight {
            cluster: self.cluster,
            runs,
            journals: Some(journals),
            now: self.context.now,
        };

        // Only the API server knows whether a resize is possible at all.
        let resizes = runs
            .iter()
            .any(|run| matches!(run.plan.goal, Goal::Resize(_)));
        let _progress = self
            .context
            .ui
            .progress("checking the plan with the API server");
        let mut outcome = if self.settings.dry_run == Some(DryRun::Client) && !resizes {
            let mut outcome = Box::pin(preflight.permissions()).await?;
            if outcome.missing.is_empty() {
                Box::pin(preflight.check_data(&mut outcome)).await?;
            }
            outcome
        } else {
            Box::pin(preflight.run()).await?
        };
        if outcome.missing.is_empty() {
            Box::pin(preflight.check_owners(&mut outcome)).await?;
        }
        Ok(outcome)
    }

    /// Plans with the overrides of the user. A refusal has the obstacles of the preflight too.
    pub(crate) async fn plan_or_all_obstacles(
        &self,
        plan_with: impl AsyncFn(Overrides) -> Result<Plan, Failure>,
    ) -> Result<Plan, Failure> {
        let refused = match Box::pin(plan_with(self.settings.overrides())).await {
            Ok(plan) => return Ok(plan),
            Err(refused) => refused,
        };
        let overridden = async |overrides: Overrides| Some(vec![plan_with(overrides).await.ok()?]);
        Err(Box::pin(self.with_preflight_obstacles(refused, overridden)).await)
    }

    /// Adds to a refusal the obstacles that would follow its overrides. The plans are neither shown
    /// nor run, and an error on the way leaves the refusal as it is.
    pub(crate) async fn with_preflight_obstacles(
        &self,
        refused: Failure,
        plans_with: impl AsyncFnOnce(Overrides) -> Option<Vec<Plan>>,
    ) -> Failure {
        if refused.objections.is_empty() {
            return refused;
        }
        let given = self.settings.overrides();
        let Some(extended) = given.extended_for(&refused.objections) else {
            return refused;
        };
        let plans = Box::pin(plans_with(extended)).await.unwrap_or_default();
        let Some(first) = plans.first() else {
            return refused;
        };
        let journals = self.journals(first.workload.clone()).await;
        let runs: Vec<_> = plans.iter().map(Remaining::all).collect();
        let Ok(outcome) = self.check_runs(&runs, &journals).await else {
            return refused;
        };

        let mut objections = refused.objections.clone();
        if let Some(lack) = lack_of(&outcome.missing) {
            let lack = lack.requirement("you must be permitted to run and undo every step");
            objections.push(lack.fix(role_to_ask_for(&outcome.missing)));
        }
        let mut obstacles = given.remaining(outcome.obstacles);
        self.plan_fixes(&mut obstacles, first).await;
        objections.extend(obstacles);
        self.with_reasons(refused, objections)
    }

    fn preflight_notes(&self, outcome: &Outcome) -> Vec<Text> {
        let mut notes = outcome.notes.clone();
        for warning in &outcome.warnings {
            notes.push(text!("preflight warning: {}", warning.full_reason()));
        }

        let mut unchecked = outcome.skipped.clone();
        if self.settings.dry_run == Some(DryRun::Server) {
            if outcome.obstacles.is_empty() && outcome.warnings.is_empty() {
                notes.push("the preflight found no obstacle".into());
            }
            unchecked.extend_from_slice(&outcome.untestable);
        }
        if !unchecked.is_empty() {
            notes.push(text!("not checked: {}", unchecked.join("; ")));
        }
        notes
    }
}

fn missing_permissions(missing: &[Permission], journals: &Journals<'_>) -> Failure {
    let message = format!("missing permission to {}", missing.iter().join(", "));
    let failure =
        Failure::unchanged(FailureKind::Unreachable, message).hint(role_to_ask_for(missing));
    let of_journal = journals.permissions();
    if missing
        .iter()
        .all(|permission| of_journal.contains(permission))
    {
        return failure.hint(LOCAL_HINT);
    }
    failure
}
