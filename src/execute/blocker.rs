//! Whether a plan could start now.

use std::slice;

use super::ExecutionTarget;
use crate::cluster::ClusterError;
use crate::plan::{AppliedWhen, Check, Plan, RequiredReads, Verdict, When};
use crate::planner;

/// Why the first step of a new plan cannot start; `None` if it can, or is already done.
///
/// # Errors
/// If the cluster cannot be read.
pub async fn first_step_blocker(plan: &Plan, target: &impl ExecutionTarget) -> Result<Option<String>, ClusterError> {
    let Some(first) = plan.steps.first() else { return Ok(None) };
    let evaluate = async |checks: &[Check]| {
        Ok::<_, ClusterError>(planner::judge(checks, plan, &target.observe(RequiredReads::of(checks)).await?))
    };
    if first.requires.is_empty() {
        return Ok(None);
    }
    if let (When::UnlessApplied, AppliedWhen::Observed(check)) = (first.when, &first.applied_when)
        && evaluate(slice::from_ref(check)).await? == Verdict::Holds
    {
        return Ok(None);
    }
    Ok(match evaluate(&first.requires).await? {
        Verdict::Broken { why } => Some(why),
        Verdict::Holds | Verdict::NotYet { .. } | Verdict::Unknown { .. } => None,
    })
}
