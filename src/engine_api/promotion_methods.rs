//! An engine's part of each method of promotion. The planner chooses the method.

use super::{
    DataLoss, FailedPrimary, HelperTask, MemberServer, ProbeAnswers, PromotionRequest, Redirect,
    SwitchoverPath,
};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::Text;
use crate::plan::{Check, Step, Summary};

/// Plans one method. `Primary` describes the old primary, which responds or has failed.
///
/// Checks that are the same for all engines (managers, readiness, two primaries) are not done here.
pub type PlanPromotion<Primary, Details> =
    fn(&ProbeAnswers<'_>, &PromotionRequest<'_>, &Primary) -> Promotion<Details>;

/// Returns the step that runs in a primary, and tests a write through a host.
pub type TestWrite = fn(&ProbeAnswers<'_>, primary: &MemberServer, host: &str) -> Step;

/// The methods by which a replica can replace a primary; `None` for those that the engine lacks.
#[derive(Clone, Copy)]
pub struct PromotionMethods {
    pub switchover: Option<PlanPromotion<MemberServer, SwitchoverDetails>>,
    pub exchange: Option<PlanPromotion<MemberServer, ExchangeDetails>>,
    pub election: Option<PlanPromotion<MemberServer, ElectionDetails>>,
    pub failover: Option<PlanPromotion<FailedPrimary, FailoverDetails>>,
    pub failover_by_exchange: Option<PlanPromotion<FailedPrimary, FailoverByExchangeDetails>>,
    /// Whether a failover manager runs that promotes a replica only while the primary is down.
    pub needs_election: fn(&ProbeAnswers<'_>) -> bool,
    /// The last step of any method, with `--verify-write`.
    pub test_write: Option<TestWrite>,
}

impl PromotionMethods {
    pub(crate) const NONE: Self = Self {
        switchover: None,
        exchange: None,
        election: None,
        failover: None,
        failover_by_exchange: None,
        needs_election: |_| false,
        test_write: None,
    };
}

/// An engine's plan for a promotion. The steps are in the order of execution.
#[derive(Clone, Debug, Default)]
pub struct Promotion<Details> {
    /// Reasons not to promote this candidate.
    pub objections: Vec<Objection>,
    /// The method and its cost.
    pub summary: Summary,
    /// Notes shown with the plan, and again at the end of the run.
    pub notes: Vec<Text>,
    /// Notes that apply only until the run has finished.
    pub interim_notes: Vec<Text>,
    /// Steps while the old primary still accepts writes.
    pub before: Vec<Step>,
    /// Steps that stop the writes to the old primary.
    pub fence: Vec<Step>,
    /// Steps that promote the candidate.
    pub promote: Vec<Step>,
    /// Steps that make the other members replicate from the new primary.
    pub after: Vec<Step>,
    /// Whether the log of the new primary begins with the promotion, so that a replica which is
    /// left out cannot catch up later.
    pub starts_new_log: bool,
    /// The check that the candidate still has its data, if the other members resync from it. It
    /// must pass until the end of the run.
    pub keeps_data: Option<Check>,
    /// The parts that only one method has.
    pub details: Details,
}

impl<Details: Default> Promotion<Details> {
    /// Whether the engine replaces the pod of a member.
    pub(crate) fn deletes_pod(&self, member: &PodName) -> bool {
        let mut steps = self.fence.iter().chain(&self.promote).chain(&self.after);
        steps.any(|step| step.effect.deletes_pod(member))
    }

    pub(crate) fn refused(objections: Vec<Objection>) -> Self {
        Self {
            objections,
            ..Self::default()
        }
    }

    /// Builds the steps, unless an objection cannot be overridden: they may need a value that is
    /// missing then.
    pub(crate) fn unless_refused(objections: Vec<Objection>, plan: impl FnOnce() -> Self) -> Self {
        if !objections.iter().all(Objection::can_be_overridden) {
            return Self::refused(objections);
        }
        Self {
            objections,
            ..plan()
        }
    }

    /// Builds the result of an engine that cannot promote; all arguments are sentences.
    pub(crate) fn none(
        reason: impl Into<String>,
        requirement: impl Into<String>,
        fix: Option<&str>,
    ) -> Self {
        let mut objection = Rule::Unsupported.permanent(reason).requirement(requirement);
        if let Some(fix) = fix {
            objection = objection.fix(fix);
        }
        Self::refused(vec![objection])
    }
}

/// The primary and the candidate change roles.
#[derive(Clone, Debug, Default)]
pub struct SwitchoverDetails {
    /// The order of these steps, `Safe` or `Fast`; `None` if the engine has only one.
    pub path: Option<SwitchoverPath>,
    pub redirect: Redirect,
    /// Whether clients can be redirected and the candidate promoted without checks in between.
    pub in_one_batch: bool,
    /// How many steps of `after` must be done before commits find enough synchronous replicas.
    pub steps_until_commits: usize,
    /// Whether this run proves that pods of this revision restart as replicas.
    pub records_safe_restart: bool,
}

/// The primary and the candidate exchange their volumes. `promote` makes the data of the candidate
/// ready to start as the primary.
#[derive(Clone, Debug, Default)]
pub struct ExchangeDetails {
    /// The preconditions of deleting the pod of the primary.
    pub may_stop: Vec<Check>,
    /// The checks that are awaited after that deletion, before the promotion.
    pub stopped_when: Vec<Check>,
    /// Why an undo must not simply start the primary again once its pod is deleted.
    pub restart_risk: Option<String>,
    pub takeover: Takeover,
    /// What the promotion leaves behind if the primary returns to its own volumes.
    pub way_back_note: Option<String>,
    /// The steps that attach the candidate, once it has the volumes of the old primary.
    pub demote: Vec<Step>,
}

/// The start of a primary with the volumes of the candidate.
#[derive(Clone, Debug, Default)]
pub struct Takeover {
    /// The precondition of an undo once the promotion has begun, if the role of the candidate does
    /// not show whether its data was promoted.
    pub is_unpromoted: Option<Check>,
    /// The checks that the primary has started with the data of the candidate.
    pub started_when: Vec<Check>,
    /// The further steps until the primary accepts writes.
    pub enable_writes: Vec<Step>,
}

/// The primary is stopped, and `promote` waits until its failover manager has elected the
/// candidate.
#[derive(Clone, Debug, Default)]
pub struct ElectionDetails {
    /// The preconditions of deleting the pod of the primary.
    pub may_stop: Vec<Check>,
    /// The steps that wait until clients can write again.
    pub await_writes: Vec<Step>,
    /// The steps that wait until the old primary is a replica.
    pub await_rejoin: Vec<Step>,
}

/// The candidate replaces a primary that does not respond.
#[derive(Clone, Debug, Default)]
pub struct FailoverDetails {
    pub unreplicated: Unreplicated,
    pub redirect: Redirect,
    /// `None` if the failed primary needs no step to become a replica.
    pub rejoin: Option<Rejoin>,
    /// The last step, which only warns. Neither clients nor members wait for it.
    pub verify: Option<Step>,
}

/// A primary that does not respond starts again with the volumes of the candidate.
#[derive(Clone, Debug, Default)]
pub struct FailoverByExchangeDetails {
    pub unreplicated: Unreplicated,
    pub takeover: Takeover,
    /// See [`FailoverDetails::verify`].
    pub verify: Option<Step>,
}

/// All members are made to replicate from one. A repair has only the steps `promote` and `after`.
#[derive(Clone, Debug, Default)]
pub struct RepairDetails {
    /// `None` if no member is fenced.
    pub rejoin: Option<Rejoin>,
}

/// The data that exists only on a failed primary.
#[derive(Clone, Debug, Default)]
pub struct Unreplicated {
    /// `None` if the engine refuses the failover.
    pub loss: Option<DataLoss>,
    /// A helper pod that reads the volumes of the failed primary, and fails if more would be lost
    /// than was accepted.
    pub limit_loss: Option<HelperTask>,
    /// Why an undo must not simply start the failed primary again once its pod is deleted.
    pub restart_risk: Option<String>,
}

impl Unreplicated {
    pub(crate) fn of(loss: DataLoss) -> Self {
        Self {
            loss: Some(loss),
            ..Self::default()
        }
    }
}

/// How a former primary becomes a replica.
#[derive(Clone, Debug)]
pub enum Rejoin {
    /// A helper pod prepares its volumes while it is fenced.
    PrepareVolumes(Box<HelperTask>),
    /// Its volumes cannot be prepared, so this step demotes it as soon as it responds.
    DemoteOnReturn(Box<Step>),
    /// Its failover manager demotes it, and this check then passes.
    ByFailoverManager(Check),
}

impl From<HelperTask> for Rejoin {
    fn from(task: HelperTask) -> Self {
        Self::PrepareVolumes(Box::new(task))
    }
}
