//! The results of earlier steps on which a step relies.
//!
//! They hold while one step follows the other. After a `resume`, a long wait or a suspend, anybody may have changed the cluster.

use crate::model::{PodName, Rule};
use crate::plan::{Check, Effect, EngineCheck, Goal, Plan, Step, VolumeChoice};

/// Returns the checks that must still hold before the step at `index`, in addition to its own `requires`.
pub fn invariants(plan: &Plan, index: usize) -> Vec<Check> {
    let has_data = plan.steps.iter().flat_map(|step| &step.ensures).find_map(|check| source_has_data(plan, check));
    invariants_of_goal(plan, index).into_iter().chain(has_data.into_iter().flatten()).collect()
}

/// If other members resync from one, it must keep its data. The engine cannot tell its volume from a new one that has had some writes.
fn source_has_data(plan: &Plan, check: &Check) -> Option<[Check; 2]> {
    let Check::Engine(has_data) = check else { return None };
    let suffix = format!("-{}", has_data.param("pod"));
    let claims = plan.claims.iter().filter(|claim| claim.name.ends_with(&suffix)).cloned();
    (has_data.code == EngineCheck::HAS_DATA).then(|| [check.clone(), Check::ClaimsKept { claims: claims.collect() }])
}

fn invariants_of_goal(plan: &Plan, index: usize) -> Vec<Check> {
    let earlier = plan.steps.get(..index).unwrap_or_default();
    match &plan.goal {
        Goal::ScaleDown { from, .. } | Goal::ScaleUp { from, .. } => {
            let scaled = earlier
                .iter()
                .rev()
                .find_map(|step| if let Effect::SetReplicas { to, .. } = step.effect { Some(to) } else { None });
            vec![Check::Replicas { are: scaled.unwrap_or(*from) }]
        }
        Goal::Promote { from, to, .. } if plan.point_of_no_return().is_some_and(|promotion| index > promotion) => {
            // With a failover manager the first two always hold, and it may have replaced the candidate again.
            let redirects = plan.steps.get(index).is_some_and(|step| step.effect.redirects_clients());
            let promotion = plan.point_of_no_return().and_then(|step| plan.steps.get(step)).filter(|_| redirects);
            let is_promoted = promotion.and_then(|step| step.applied_when.check()).cloned();
            [Check::Primary { pod: to.clone() }, no_second_primary(plan, to, from.as_ref())]
                .into_iter()
                .chain(is_promoted)
                .collect()
        }
        // A failed primary that has recovered must not be replaced: it has accepted writes since the data loss was measured.
        Goal::Promote { to, failover: true, .. } => {
            vec![Check::NoPrimaryExcept { pods: vec![to.clone()], unless_managed: false }]
        }
        Goal::Promote { to, from: Some(from), .. } => {
            let fencing = earlier.iter().skip(plan.write_pause.map_or(index, |pause| pause.first));
            // Until the old primary is fenced, only somebody else can have promoted the candidate.
            let is_unfenced = plan.write_pause.is_some_and(|pause| {
                index <= pause.first && plan.promotion_begins_at().is_some_and(|step| index < step)
            });
            let pods = [from].into_iter().chain((!is_unfenced).then_some(to)).cloned().collect();
            let roles = Check::NoPrimaryExcept { pods, unless_managed: false };
            fencing.flat_map(|step| &step.ensures).cloned().chain([roles]).collect()
        }
        Goal::Migrate { .. } => {
            // Check the replicas now, so that a long copy is not wasted on a run that a later step would stop.
            let mut later = plan.steps.iter().skip(index).flat_map(|step| &step.requires);
            let replicas = later.find(|check| matches!(check, Check::Replicas { .. })).cloned();
            let may_restart =
                plan.point_of_no_return().is_some_and(|swap| index <= swap) || plan.volume == Some(VolumeChoice::New);
            earlier.iter().filter(|_| may_restart).filter_map(evicted_primary_not_replaced).chain(replicas).collect()
        }
        Goal::Promote { from: None, to, .. } => vec![no_second_primary(plan, to, None)],
        // Their steps have all conditions in `requires`.
        Goal::Finish { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Restart { .. }
        | Goal::Rollout { .. }
        | Goal::Undo { .. } => Vec::new(),
    }
}

/// Attaching a member that was promoted meanwhile would discard its writes. The old primary is exempt: the plan itself demotes it.
fn no_second_primary(plan: &Plan, to: &PodName, from: Option<&PodName>) -> Check {
    let fenced = plan
        .steps
        .iter()
        .filter_map(|step| if let Effect::Fence { member, .. } = &step.effect { Some(member) } else { None });
    Check::NoPrimaryExcept { pods: fenced.chain(from).chain([to]).cloned().collect(), unless_managed: true }
}

/// The additional invariants of the step at `index` once a person has had the time to promote a member, or to change the database.
pub fn invariants_after_absence(plan: &Plan, index: usize) -> Vec<Check> {
    let mut checks = Vec::from_iter(roles_known(plan, index));
    if let (Goal::Promote { to, .. }, Some(pause)) = (&plan.goal, plan.write_pause)
        && index <= plan.point_of_no_return().unwrap_or(pause.last)
    {
        checks.push(Check::NoNewRisks { pod: to.clone() });
    }
    checks
}

/// If the step at `index` leads to a writable member, an unknown role counts as a primary. This is not checked while one step follows the
/// other: a member that fails must not prolong the pause of writes.
fn roles_known(plan: &Plan, index: usize) -> Option<Check> {
    if plan.accepts(Rule::NotPromoted) {
        return None;
    }
    let pods = match &plan.goal {
        Goal::Promote { from: Some(from), to, .. } if index <= plan.point_of_no_return()? => {
            vec![from.clone(), to.clone()]
        }
        Goal::Migrate { pod, .. } => {
            let checks = [plan.steps.get(index)?.requires.clone(), invariants(plan, index)].concat();
            let may_be_primary = |check| matches!(check, Check::NoPrimaryExcept { .. } | Check::NotReplaced { .. });
            checks.into_iter().any(may_be_primary).then(|| vec![pod.clone()])?
        }
        Goal::Undo { .. } => plan.steps.get(index)?.requires.iter().find_map(restored_primary)?,
        Goal::Promote { .. }
        | Goal::ScaleDown { .. }
        | Goal::ScaleUp { .. }
        | Goal::Finish { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Restart { .. }
        | Goal::Rollout { .. } => return None,
    };
    Some(Check::OtherRolesKnown { pods })
}

/// The member that an undo makes writable again, if this is its check of the roles.
fn restored_primary(check: &Check) -> Option<Vec<PodName>> {
    if let Check::NotReplaced { pod } = check {
        return Some(vec![pod.clone()]);
    }
    if let Check::NoPrimaryExcept { pods, .. } = check { Some(pods.clone()) } else { None }
}

/// If this step evicts a primary, the condition for letting it start again.
pub(super) fn evicted_primary_not_replaced(step: &Step) -> Option<Check> {
    let Effect::Evict { pod } = &step.effect else { return None };
    let is_primary = step.requires.iter().any(|check| matches!(check, Check::NoPrimaryExcept { .. }));
    is_primary.then(|| Check::NotReplaced { pod: pod.name.as_str().into() })
}
