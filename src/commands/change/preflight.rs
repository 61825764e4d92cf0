//! Turns the result of a preflight into a refusal, or into notes for the plan.

use itertools::Itertools;

use super::{Change, DryRun};
use crate::cluster::ClusterError;
use crate::commands::journal_args::{LOCAL_HINT, journal_failure};
use crate::execute::preflight::{Outcome, Preflight, Remaining, lack_of};
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Accepted, Objection, Overrides, Snapshot};
use crate::phrase::{Text, text};
use crate::plan::{Goal, Permission, Plan, role_to_ask_for};
use crate::planner::Refusal;

/// The result of a preflight that lets its plans start.
#[derive(Default)]
pub(in crate::commands) struct Clearance {
    /// The obstacles that are overridden. The plans must list them, because the executor repeats
    /// the preflight.
    pub(in crate::commands) accepted: Vec<Accepted>,
    /// The obstacles that refuse nothing, and the checks that were not made.
    pub(in crate::commands) notes: Vec<Text>,
    /// The obstacles among them.
    pub(super) warnings: Vec<Objection>,
}

impl Clearance {
    pub(super) fn add_to(self, plan: &mut Plan) {
        plan.accepted.extend(self.accepted);
        plan.settle_account(&[]);
        // A plan that is resumed has the notes of its first preflight.
        plan.interim_notes.retain(|note| !self.notes.contains(note));
        plan.interim_notes.extend(self.notes);
    }
}

impl Change<'_> {
    /// Runs the preflight for runs of one database. A client-side dry run checks only permissions.
    pub(in crate::commands) async fn preflight(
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
        for run in runs {
            obstacles = run.plan.overrides().remaining(obstacles);
        }
        let accepted = overrides.accept(obstacles).map_err(|objections| {
            let plan = first.plan;
            let goal = match plan.rolling() {
                Some(rolling) => rolling.kind.noun().to_owned(),
                None => plan.goal.to_string(),
            };
            let operation = format!("statefulset/{}, {goal}", plan.workload.name);
            self.refusal_failure(&Refusal {
                operation,
                objections,
            })
        })?;

        // A real run creates its journal before any change, and so needs no dry run of that.
        if self.args.dry_run == Some(DryRun::Server) && first.can_be_refused() {
            Box::pin(journals.dry_run(first.plan))
                .await
                .map_err(|error| journal_failure(&error))?;
        }
        Ok(Clearance {
            accepted,
            notes,
            warnings: outcome.warnings,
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
        let mut outcome = if self.args.dry_run == Some(DryRun::Client) && !resizes {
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

    /// Plans with the `given` overrides. A refusal has the obstacles of the preflight too.
    pub(in crate::commands) async fn plan_or_all_obstacles(
        &self,
        given: &Overrides,
        plan_with: impl AsyncFn(Overrides) -> Result<Plan, Failure>,
    ) -> Result<Plan, Failure> {
        let refused = match Box::pin(plan_with(given.clone())).await {
            Ok(plan) => return Ok(plan),
            Err(refused) => refused,
        };
        let overridden = async |overrides: Overrides| Some(vec![plan_with(overrides).await.ok()?]);
        Err(Box::pin(self.with_preflight_obstacles(refused, given, overridden)).await)
    }

    /// Adds to a refusal the obstacles that would follow its overrides. The plans are neither shown
    /// nor run, and an error on the way leaves the refusal as it is.
    pub(in crate::commands) async fn with_preflight_obstacles(
        &self,
        refused: Failure,
        given: &Overrides,
        plans_with: impl AsyncFnOnce(Overrides) -> Option<Vec<Plan>>,
    ) -> Failure {
        if refused.objections.is_empty() {
            return refused;
        }
        let Some(extended) = given.extended_for(&refused.objections) else {
            return refused;
        };
        let plans = Box::pin(plans_with(extended)).await.unwrap_or_default();
        let Some(first) = plans.first() else {
            return refused;
        };
        let journals = self
            .context
            .journals(
                self.cluster,
                first.workload.clone(),
                &self.args.journal_args,
            )
            .await;
        let runs: Vec<_> = plans.iter().map(Remaining::all).collect();
        let Ok(outcome) = self.check_runs(&runs, &journals).await else {
            return refused;
        };

        let mut objections = refused.objections.clone();
        if let Some(lack) = lack_of(&outcome.missing) {
            let lack = lack.requirement("you must be permitted to run and undo every step");
            objections.push(lack.fix(role_to_ask_for(&outcome.missing)));
        }
        objections.extend(given.remaining(outcome.obstacles));
        self.with_reasons(refused, objections)
    }

    /// For a server-side dry run, a note on each next volume of the primary that has no statistics.
    /// Many drivers have none, so other plans do not mention it.
    pub(in crate::commands) fn free_space_notes(
        &self,
        plan: &Plan,
        snapshot: &Snapshot,
    ) -> Vec<Text> {
        if self.args.dry_run != Some(DryRun::Server) {
            return Vec::new();
        }
        let Goal::Exchange {
            primary, candidate, ..
        } = &plan.goal
        else {
            return Vec::new();
        };

        let mut notes = Vec::new();
        for (_, rebinding) in plan.rebindings() {
            for claim in &rebinding.claims {
                let is_measured = snapshot.usage.iter().any(|usage| {
                    usage.namespace == plan.workload.namespace && usage.claim.0 == claim.name
                });
                if rebinding.member == *candidate && !is_measured {
                    notes.push(text!(
                        "{primary} gets the volume of pvc/{}, whose free space is unknown",
                        claim.name
                    ));
                }
            }
        }
        notes
    }

    fn preflight_notes(&self, outcome: &Outcome) -> Vec<Text> {
        let mut notes = outcome.notes.clone();
        for warning in &outcome.warnings {
            notes.push(text!("preflight warning: {}", warning.full_reason()));
        }

        let mut unchecked = outcome.skipped.clone();
        if self.args.dry_run == Some(DryRun::Server) {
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
