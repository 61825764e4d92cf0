//! Refuses operations that were never tested on a real cluster of the engine, unless `--unverified`
//! is set.

use crate::engine_api::Engine;
use crate::engines;
use crate::model::{Objection, Rule};
use crate::plan::{Effect, Goal, Plan};
use crate::planner::{Refusal, Situation};

/// Returns the plan if its engine was tested on a real cluster, or if `unverified` is set: it is
/// marked then.
///
/// Plans that finish or undo an earlier run always pass.
///
/// # Errors
/// If the engine was never tested and `unverified` is not set.
pub fn require_verified_engine(mut plan: Plan, unverified: bool) -> Result<Plan, Refusal> {
    let is_untested = |engine: &&Engine| match plan.goal {
        // A member that starts without its data needs no resync.
        Goal::Migrate { empty: true, .. } if !plan.accepts(Rule::LostDisk) => {
            !engine.is_rebuild_verified()
        }
        Goal::ScaleDown { .. }
        | Goal::Promote { .. }
        | Goal::Exchange { .. }
        | Goal::StepDown { .. }
        | Goal::LeadShards { .. }
        | Goal::Inspect { .. }
        | Goal::Adopt { .. }
        | Goal::Migrate { .. }
        | Goal::Evict { .. }
        | Goal::Restart { .. } => !engine.is_verified,
        // Most of these plans use only Kubernetes.
        Goal::Debug { .. } => {
            !engine.is_verified
                && plan
                    .steps()
                    .any(|step| !step.effect.operations().is_empty())
        }
        Goal::ScaleUp { .. }
            if plan
                .steps()
                .any(|step| matches!(step.effect, Effect::RunHelperPod(_))) =>
        {
            !engine.is_rebuild_verified()
        }
        Goal::ScaleUp { .. } => !engine.addition.is_verified,
        Goal::ReadPositions
        | Goal::Recover { .. }
        | Goal::Cleanup
        | Goal::Cordon { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Rollout { .. }
        | Goal::Undo { .. } => false,
    };
    let Some(engine) = engines::by_name(&plan.engine).filter(is_untested) else {
        return Ok(plan);
    };
    if unverified {
        plan.unverified = true;
        return Ok(plan);
    }

    let Plan { goal, workload, .. } = plan;
    let operation = format!(
        "statefulset/{} in {}, {goal}",
        workload.name, workload.namespace
    );
    Err(Refusal::new(operation, vec![unverified_objection(engine)]))
}

impl Refusal {
    /// Adds the objection of [`require_verified_engine`], so that the user is not refused a second
    /// time. `unverified` is the flag.
    pub fn with_untested_engine(mut self, situation: &Situation<'_>, unverified: bool) -> Self {
        let engine = situation.engine;
        if !unverified && !engine.is_verified && !Objection::is_dead_end(&self.objections) {
            self.objections.push(unverified_objection(engine));
        }
        self
    }
}

/// The reason against an operation that was never tested with an engine.
pub fn unverified_objection(engine: &Engine) -> Objection {
    let reason = format!(
        "this operation was never tested on a real cluster of {}",
        engine.title
    );
    Rule::Unverified.permanent(reason).fix(
        "review the plan with `--unverified --dry-run`, try it on a test cluster, then pass \
         --unverified",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::engines::ENGINES;

    fn plan(engine: &str, goal: &Value) -> Plan {
        let plan = json!({
            "format": 1,
            "id": "one",
            "madeAt": "2026-11-21T09:30:15Z",
            "goal": goal,
            "workload": {"namespace": "shop", "name": "db", "uid": "u"},
            "engine": engine,
            "container": null,
            "maxLagBytes": 0,
            "notes": [],
            "phases": [],
        });
        serde_json::from_value(plan).expect("a plan")
    }

    #[test]
    fn an_untested_operation_needs_an_override() {
        let goal = json!({"scaleDown": {"from": 3, "to": 2}});
        for engine in ENGINES {
            let plan = plan(engine.name, &goal);
            let without_flag = require_verified_engine(plan.clone(), false);
            let with_flag = require_verified_engine(plan.clone(), true).expect("a plan");
            assert_eq!(with_flag.unverified, !engine.is_verified, "{}", engine.name);
            match without_flag {
                Ok(same) => assert!(engine.is_verified && same == plan, "{}", engine.name),
                Err(refusal) => {
                    assert!(!engine.is_verified, "{}", engine.name);
                    assert_eq!(
                        refusal.operation,
                        "statefulset/db in shop, scale-down 3 -> 2"
                    );
                    assert!(
                        refusal.objections[0]
                            .fix
                            .as_ref()
                            .is_some_and(|hint| hint.contains("--unverified"))
                    );
                }
            }
        }
    }

    #[test]
    fn undo_never_needs_an_override() {
        for engine in ENGINES {
            let undo = plan(engine.name, &json!({"undo": {"of": "one"}}));
            assert_eq!(
                require_verified_engine(undo.clone(), false),
                Ok(undo),
                "{}",
                engine.name
            );
        }
    }
}
