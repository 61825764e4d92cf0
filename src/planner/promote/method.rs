//! The methods of `promote`, the choice between them, and the checks that all of them pass.

use jiff::Timestamp;

use super::election::{self, Election};
use super::exchange::{self, Exchange};
use super::failover::Failover;
use super::failover_by_exchange::FailoverByExchange;
use super::repair::Repair;
use super::switchover::Switchover;
use super::two_primaries::KeepPrimary;
use super::{Planning, Promote, checks, flags, parts, refusal, transfer};
use crate::engine::{LeaderTransfer, OldPrimary};
use crate::model::{Objection, PodName, Rule};
use crate::plan::{Plan, RunId, Step};
use crate::planner::{Refusal, Situation, recover};

/// A way to give a database another primary, or its only one.
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub enum Method<'a> {
    /// The primary and a replica change roles, and clients are redirected.
    Switchover(Box<Switchover>),
    /// The primary keeps its name and its role, and exchanges its volumes with a replica.
    Exchange(Box<Exchange<'a>>),
    /// The primary is stopped until its failover manager has elected a replica.
    Election(Box<Election>),
    /// A primary that does not respond is fenced, and a replica is promoted.
    Failover(Box<Failover>),
    /// A primary that does not respond starts again with the volumes of a replica.
    FailoverByExchange(Box<FailoverByExchange<'a>>),
    /// An elected leader hands over to a chosen member.
    Transfer { to: PodName },
    /// An elected leader steps down, and the members elect another. A `requested` one is refused.
    StepDown { requested: Option<PodName> },
    /// A member becomes the leader of all its shards, in one step.
    LeadShards { to: PodName, step: Box<Step> },
    /// All members are made to replicate from one, which is promoted if there is no primary.
    Repair(Box<Repair>),
    /// One of several primaries stays, and the others are fenced.
    KeepPrimary(Box<KeepPrimary>),
    /// A cluster without a majority starts again, from the `requested` or the newest member.
    Recovery { requested: Option<PodName> },
}

/// The result of [`choose_method`].
pub enum Choice<'a> {
    Method(Method<'a>),
    /// One of the [`candidates`](super::candidates()) replaces the primary, and the method depends
    /// on which. [`promote`](super::promote()) continues with it.
    DependsOnCandidate,
    /// The requested member has the role already, as this sentence says.
    NothingToDo(String),
}

/// Chooses the method from the state of the database. `requested` is the member of `--to`.
///
/// # Errors
/// If no method can serve the request now.
pub fn choose_method<'a>(
    situation: &Situation<'a>,
    requested: Option<&PodName>,
    request: &Promote,
) -> Result<Choice<'a>, Refusal> {
    let is_failover = request.failover.is_some();
    let leader_transfer = situation.engine.leader_transfer;

    if is_failover && situation.topology.has_lost_majority {
        let requested = requested.cloned();
        return Ok(Choice::Method(Method::Recovery { requested }));
    }

    if let LeaderTransfer::StepDown(_) = leader_transfer {
        let requested = requested.cloned();
        return Ok(Choice::Method(Method::StepDown { requested }));
    }

    if let LeaderTransfer::OfShards(plan_step) = leader_transfer
        && let Some(to) = requested
        && !is_failover
    {
        let step = super::member_server(situation, to)
            .and_then(|server| situation.with_answers(|answers| plan_step(answers, &server)))
            .map_err(|objection| refusal(situation, requested, request, vec![objection]))?;
        let Some(step) = step else {
            return nothing_to_do(situation, to, "primary of its shards", request);
        };
        return Ok(Choice::Method(Method::LeadShards {
            to: to.clone(),
            step: Box::new(step),
        }));
    }

    // A cluster that elects its leader repairs its replication itself.
    if !is_failover && !transfer::applies(situation) {
        if let Some(to) = requested
            && let Some(keep) = KeepPrimary::if_needed(situation, to)
        {
            return Ok(Choice::Method(Method::KeepPrimary(Box::new(keep))));
        }
        if let Some(repair) = Repair::if_needed(situation, requested, request)? {
            return Ok(Choice::Method(Method::Repair(Box::new(repair))));
        }
    }

    match requested {
        Some(to) if situation.is_sole_primary(to) => {
            nothing_to_do(situation, to, "primary", request)
        }
        Some(to) if situation.is_leader(to) => nothing_to_do(situation, to, "leader", request),
        Some(_) | None => Ok(Choice::DependsOnCandidate),
    }
}

/// A script that passes `--expected-primary` or `--verify-write` takes success for their proof,
/// also if nothing had to change.
fn nothing_to_do<'a>(
    situation: &Situation<'_>,
    to: &PodName,
    role: &str,
    request: &Promote,
) -> Result<Choice<'a>, Refusal> {
    let mut objections = Vec::from_iter(checks::check_expected(situation, None, request));
    if request.verify_write {
        let unsupported = flags::check_verify_write(situation);
        objections.push(unsupported.unwrap_or_else(|| checks::primary_responds(to)));
    }
    if !objections.is_empty() {
        return Err(refusal(situation, Some(to), request, objections));
    }
    Ok(Choice::NothingToDo(format!(
        "{to} is already the {role}: nothing to do"
    )))
}

impl<'a> Method<'a> {
    /// Completes [`Choice::DependsOnCandidate`]: chooses how `to` replaces the primary.
    ///
    /// # Errors
    /// If the members that take part cannot be found, or no method fits.
    pub(crate) fn for_candidate(
        situation: &Situation<'a>,
        to: &PodName,
        request: &Promote,
    ) -> Result<Self, Objection> {
        if transfer::applies(situation) {
            return Ok(Self::Transfer { to: to.clone() });
        }

        let old_primary = parts::find_old_primary(situation, to, request)?;
        let members = parts::engine_request(situation, &old_primary, to, request)?;
        let volumes = exchange::volumes_if_needed(situation, &old_primary.name(), to, request)?;

        Ok(match (old_primary, volumes) {
            (OldPrimary::Healthy(primary), Some(volumes)) => Self::Exchange(Box::new(
                Exchange::new(situation, primary, members, volumes),
            )),
            (OldPrimary::Healthy(primary), None) if election::is_needed(situation) => {
                Self::Election(Box::new(Election::new(situation, primary, members)))
            }
            (OldPrimary::Healthy(primary), None) => {
                Self::Switchover(Box::new(Switchover::new(situation, &primary, members)))
            }
            (OldPrimary::Failed(failed), Some(volumes)) => Self::FailoverByExchange(Box::new(
                FailoverByExchange::new(situation, failed, members, volumes),
            )),
            (OldPrimary::Failed(failed), None) => {
                Self::Failover(Box::new(Failover::new(situation, failed, members)))
            }
        })
    }

    /// Checks the request, and makes the plan.
    ///
    /// # Errors
    /// If any check refuses it.
    pub fn plan(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
        id: RunId,
        now: Timestamp,
    ) -> Result<Plan, Refusal> {
        let refuse = |objections| self.refusal(situation, request, objections);
        let objections = self.objections(situation, request);
        let accepted = request.overrides.accept(objections).map_err(refuse)?;

        let planning = &Planning {
            situation,
            request,
            id,
            now,
        };
        let planned = match self {
            Self::Switchover(switchover) => switchover.plan(planning),
            Self::Exchange(exchange) => exchange.plan(planning),
            Self::Election(election) => election.plan(planning),
            Self::Failover(failover) => failover.plan(planning),
            Self::FailoverByExchange(failover) => failover.plan(planning),
            Self::Transfer { to } => transfer::plan_transfer(planning, to),
            Self::StepDown { requested } => transfer::plan_step_down(planning, requested.as_ref()),
            Self::LeadShards { to, step } => Ok(transfer::plan_lead_shards(planning, to, step)),
            Self::Repair(repair) => Ok(repair.plan(planning)),
            Self::KeepPrimary(keep) => keep.plan(planning),
            Self::Recovery { requested } => recover::plan(planning, requested.as_ref()),
        };

        let mut plan = planned.map_err(refuse)?;
        plan.accepted.splice(..0, accepted);
        Ok(plan.with_step_timeout(request.step_timeout))
    }

    /// The checks that are common to all methods, followed by the method's own. Overrides are not
    /// applied yet.
    pub fn objections(&self, situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
        let mut found = checks::check_statefulsets(situation);
        if let Self::Recovery { .. } = self {
            // A rollout cannot end before the cluster runs.
            found.retain(|objection| objection.rule != Rule::Rollout);
        }
        found.extend(checks::check_expected(
            situation,
            self.old_primary(),
            request,
        ));
        found.extend(flags::check(situation, self, request));
        found.extend(self.own_objections(situation, request));
        found
    }

    pub(super) fn own_objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        match self {
            Self::Switchover(switchover) => switchover.objections(situation, request),
            Self::Exchange(exchange) => exchange.objections(situation, request),
            Self::Election(election) => election.objections(situation, request),
            Self::Failover(failover) => failover.objections(situation, request),
            Self::FailoverByExchange(failover) => failover.objections(situation, request),
            Self::Transfer { to } => transfer::objections(situation, to, request),
            Self::StepDown { .. } => {
                Vec::from_iter(transfer::find_leader(situation, request).err())
            }
            Self::LeadShards { .. } => Vec::new(),
            Self::Repair(repair) => repair.objections(situation, request),
            Self::KeepPrimary(keep) => keep.objections(situation, request),
            Self::Recovery { .. } => recover::objections(situation, request),
        }
    }

    /// The primary that a replica replaces. It may have failed, or be one of several shards.
    pub(super) fn old_primary(&self) -> Option<&PodName> {
        match self {
            Self::Switchover(switchover) => Some(&switchover.parts.from),
            Self::Exchange(exchange) => Some(&exchange.parts.from),
            Self::Election(election) => Some(&election.parts.from),
            Self::Failover(failover) => Some(&failover.parts.from),
            Self::FailoverByExchange(failover) => Some(&failover.parts.from),
            Self::Transfer { .. }
            | Self::StepDown { .. }
            | Self::LeadShards { .. }
            | Self::Repair(_)
            | Self::KeepPrimary(_)
            | Self::Recovery { .. } => None,
        }
    }

    fn refusal(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
        objections: Vec<Objection>,
    ) -> Refusal {
        let named = |operation: &str, objections| Refusal {
            operation: format!("{}, {operation}", situation.display()),
            objections,
        };
        let to = match self {
            Self::Switchover(switchover) => Some(&switchover.parts.to),
            Self::Exchange(exchange) => Some(&exchange.parts.to),
            Self::Election(election) => Some(&election.parts.to),
            Self::Failover(failover) => Some(&failover.parts.to),
            Self::FailoverByExchange(failover) => Some(&failover.parts.to),
            Self::Transfer { to } | Self::LeadShards { to, .. } => Some(to),
            Self::StepDown { requested } => requested.as_ref(),
            Self::Repair(repair) => {
                let primary = repair.primary.name();
                return named(&format!("repair with {primary} as the primary"), objections);
            }
            Self::KeepPrimary(keep) => {
                let primary = keep.primary.name();
                return named(&format!("keep {primary} as the primary"), objections);
            }
            Self::Recovery { .. } => return named("recovery", objections),
        };
        refusal(situation, to, request, objections)
    }
}
