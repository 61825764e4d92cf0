//! The meaning of each [`Check`]: its text, what must be read for it, and its judgement. Each
//! family has a file.

mod member;
mod node;
mod pod;
mod roles;
mod route;
mod safe;
mod set;
mod storage;

use crate::analyze::Criteria;
use crate::model::{
    Known, Measure, Objection, ObjectionKind, Pod, Probe, Resource, Snapshot, Verdict,
};
use crate::phrase::Quote;
use crate::plan::{Check, EngineCheck, ObjectRef, Plan, RequiredReads, is_word};
use crate::planner::Situation;
use crate::planner::operations::{migrate, promote};
use crate::planner::parts::files::{self, FilesFate};
#[cfg(test)]
pub(in crate::planner) use roles::is_not_replaced;
pub use roles::{possible_other_primary, writable_replica};
pub(in crate::planner) use storage::are_claims_kept;

impl std::fmt::Display for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&match self {
            Self::Set(has) => set::describe(has),
            Self::Pod(pod, is) => pod::describe(pod, is),
            Self::Helper(name, is) => pod::describe_helper(name, is),
            Self::Member(member, is) => member::describe(member, is),
            Self::Claim(claim, is) => storage::describe_claim(claim, is),
            Self::ClaimsKept(_) => "the members with the data still have their PVCs".to_owned(),
            Self::Volume(volume, is) => storage::describe_volume(volume, is),
            Self::NewVolumesUnused(relocation) => {
                format!("{} has not started on another volume", relocation.member)
            }
            Self::Node(node, is) => node::describe(node, is),
            Self::Route(is) => route::describe(is),
            Self::Roles(have) => roles::describe(have),
            Self::Safe(to) => safe::describe(to),
            Self::Engine(check) => check.description.clone(),
            Self::Unless { check, .. } | Self::StillEmpty(check) => check.to_string(),
        })
    }
}

impl Check {
    /// Returns what must be read to evaluate the check. The StatefulSet itself is always read.
    pub fn required_reads(&self) -> RequiredReads {
        let nothing = RequiredReads::default();
        match self {
            Self::Set(has) => set::reads(has),
            Self::Pod(_, is) => pod::reads(is),
            Self::Helper(..) => RequiredReads {
                helper_pods: true,
                ..nothing
            },
            Self::Member(_, is) => member::reads(is),
            Self::Claim(_, is) => storage::claim_reads(is),
            Self::ClaimsKept(_) => RequiredReads {
                claims: true,
                ..nothing
            },
            Self::Volume(_, is) => storage::volume_reads(is),
            Self::NewVolumesUnused(_) => RequiredReads {
                pods: true,
                claims: true,
                volumes: true,
                ..nothing
            },
            Self::Node(_, is) => node::reads(is),
            Self::Route(is) => route::reads(is),
            Self::Roles(_) | Self::Engine(_) => roles::reads(),
            Self::Safe(to) => safe::reads(to),
            Self::Unless { exception, check } => {
                exception.required_reads().and(check.required_reads())
            }
            Self::StillEmpty(check) => check.required_reads(),
        }
    }
}

impl RequiredReads {
    /// Returns what must be read to evaluate all checks.
    pub fn of(checks: &[Check]) -> Self {
        checks.iter().fold(Self::default(), |sum, check| {
            sum.and(check.required_reads())
        })
    }
}

fn judge_check(check: &Check, plan: &Plan, situation: &Situation<'_>) -> Verdict {
    let snapshot = situation.snapshot;
    match check {
        Check::Set(has) => set::judge(situation, has),
        Check::Pod(pod, is) => pod::judge(situation, plan, pod, is),
        Check::Helper(name, is) => pod::judge_helper(situation, plan, name, is),
        Check::Member(member, is) => member::judge(situation, member, is),
        Check::Claim(claim, is) => storage::judge_claim(situation, plan, claim, is),
        Check::ClaimsKept(claims) => are_claims_kept(snapshot, claims),
        Check::Volume(volume, is) => storage::judge_volume(snapshot, volume, is),
        Check::NewVolumesUnused(relocation) => {
            migrate::are_new_volumes_unused(snapshot, plan, relocation)
        }
        Check::Node(node, is) => node::judge(situation, node, is),
        Check::Route(is) => route::judge(situation, is),
        Check::Roles(have) => roles::judge(situation, plan, have),
        Check::Safe(to) => safe::judge(situation, plan, to),
        Check::Engine(check) => match snapshot.gap(Resource::Pods) {
            // An engine compares all members.
            Some(gap) => Verdict::unknown(gap.to_string()),
            None => situation.with_answers_except(&plan.unreachable, |answers| {
                quote_stored_parameters(situation.engine.judge(check, answers), check, plan)
            }),
        },
        Check::Unless { exception, .. }
            if judge_check(exception, plan, situation) == Verdict::Passes =>
        {
            Verdict::Passes
        }
        Check::Unless { check, .. } => judge_check(check, plan, situation),
        Check::StillEmpty(check) => is_still_empty(judge_check(check, plan, situation)),
    }
}

/// Finds the pod that a planned member has now; `None` if it does not exist, or has other volumes.
pub fn current_pod<'s>(
    plan: &Plan,
    snapshot: &'s Snapshot,
    planned: &ObjectRef,
) -> Known<Option<&'s Pod>> {
    let situation = Situation::new(snapshot, &plan.workload.uid, None, &criteria(plan));
    match situation {
        Some(situation) => situation.member(plan, planned),
        None => Known::Value(None),
    }
}

/// Returns the probe that measures the data loss of a failover again, and the pod to run it in.
pub fn data_loss_probe(plan: &Plan, snapshot: &Snapshot) -> Option<(ObjectRef, Probe)> {
    let situation = situation_of(plan, snapshot)?;
    let (to, request) = promote::request_of(plan)?;
    promote::measure_data_loss(&situation, to, &request)
}

/// Analyzes the StatefulSet of a plan with the settings that it was made with.
fn situation_of<'a>(plan: &'a Plan, snapshot: &'a Snapshot) -> Option<Situation<'a>> {
    Situation::new(
        snapshot,
        &plan.workload.uid,
        plan.container.as_deref(),
        &criteria(plan),
    )
}

/// The reason of an engine may repeat the parameters of its check, which a journal can choose.
fn quote_stored_parameters(mut verdict: Verdict, check: &EngineCheck, plan: &Plan) -> Verdict {
    if let Verdict::Fails(objection) = &mut verdict
        && plan.is_foreign()
        && !check.params.values().all(|value| is_word(value))
    {
        objection.reason = format!("{} fails: {}", check.code, Quote::brief(&objection.reason));
        objection.rule.text().clone_into(&mut objection.requirement);
        objection.detail = None;
        objection.fix = None;
    }
    verdict
}

fn criteria(plan: &Plan) -> Criteria {
    Criteria {
        max_lag_bytes: plan.max_lag_bytes,
        engine: Some(plan.engine.clone()),
    }
}

/// Evaluates checks against a snapshot.
pub fn judge(checks: &[Check], plan: &Plan, snapshot: &Snapshot) -> Verdict {
    let Some(situation) = situation_of(plan, snapshot) else {
        return Verdict::broken(format!(
            "statefulset/{} was deleted or recreated",
            plan.workload.name
        ));
    };
    checks
        .iter()
        .map(|check| judge_check(check, plan, &situation))
        .fold(Verdict::Passes, Verdict::and)
}

/// What has become of the files of the member that a plan has started; `None` if the plan does not
/// compare them.
pub fn files_fate(plan: &Plan, snapshot: &Snapshot) -> Option<FilesFate> {
    let mut checks = plan.steps().flat_map(|step| &step.ensures);
    let Check::Member(member, is) = checks.find(|check| check.compares_files())? else {
        return None;
    };
    Some(files::fate(&situation_of(plan, snapshot)?, member, is))
}

/// Fails immediately if data arrived after the drain: waiting would not remove it.
fn is_still_empty(is_empty: Verdict) -> Verdict {
    if let Verdict::Fails(Objection {
        kind: ObjectionKind::Transient,
        reason: why,
        measure: Some(Measure { remaining: 1.., .. }),
        ..
    }) = &is_empty
    {
        return Verdict::outdated(format!(
            "{why}: this data arrived after the drain and would be lost"
        ));
    }
    is_empty
}

/// Judges whether an object is deleted; `exists` is the verdict if it is not.
fn judge_deleted<T>(found: Known<Option<T>>, exists: impl FnOnce(T) -> Verdict) -> Verdict {
    match found {
        Known::Unknown(why) => Verdict::unknown(why),
        Known::Value(found) => found.map_or(Verdict::Passes, exists),
    }
}
