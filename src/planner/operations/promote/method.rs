//! The methods of `promote`, the choice between them, and the checks that all of them pass.

use jiff::Timestamp;

use super::election::{self, Election};
use super::exchange::{self, Exchange};
use super::failover::Failover;
use super::failover_by_exchange::FailoverByExchange;
use super::repair::Repair;
use super::switchover::Switchover;
use super::transfer::{self, StepDown, Transfer};
use super::two_primaries::KeepPrimary;
use super::volumes::VolumeExchange;
use super::{Planning, Promote, checks, failed_shard, flags, obstacles, parts, recover, refusal};
use crate::engine_api::{LeaderTransfer, OldPrimary};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::text;
use crate::plan::{Plan, RunId, Step};
use crate::planner::parts::members;
use crate::planner::{Refusal, Situation};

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
    Transfer(Box<Transfer>),
    /// An elected leader steps down, and the members elect another.
    StepDown(Box<StepDown>),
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
    if let Some(member) = &request.rejoining {
        let repair = Repair::for_rejoin(situation, member, request)?;
        return Ok(Choice::Method(Method::Repair(Box::new(repair))));
    }

    let is_failover = request.failover.is_some();
    // Restarts can erase all traces of a replication that was set up by hand, so the user may still
    // end that split brain.
    let keeps_one = situation.topology.has_independent_servers()
        && !is_failover
        && requested.is_some_and(|to| situation.is_primary(to));
    if situation.topology.separation.is_some() && !keeps_one {
        let objection = Rule::NotReplicated
            .permanent("no server replicates from another")
            .fix(text!(
                "{} shows what to do",
                situation.command("status", "")
            ));
        return Err(refusal(situation, requested, request, vec![objection]));
    }

    let leader_transfer = situation.engine.leader_transfer;

    if is_failover && situation.topology.has_lost_majority {
        let requested = requested.cloned();
        return Ok(Choice::Method(Method::Recovery { requested }));
    }

    if is_failover && requested.is_none() && situation.is_sharded() {
        return failed_shard::choose(situation, request).map(Choice::Method);
    }

    if let LeaderTransfer::StepDown(_) = leader_transfer {
        let step_down = StepDown::new(situation, requested, request);
        return Ok(Choice::Method(Method::StepDown(Box::new(step_down))));
    }

    if let LeaderTransfer::OfShards(plan_step) = leader_transfer
        && let Some(to) = requested
        && !is_failover
    {
        let step = members::member_server(situation, to)
            .and_then(|server| situation.with_answers(|answers| plan_step(answers, &server)))
            .map_err(|objection| refusal(situation, requested, request, vec![objection]))?;
        let Some(step) = step else {
            return nothing_to_do(situation, to, CurrentRole::PrimaryOfShards, request);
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
            nothing_to_do(situation, to, CurrentRole::Primary, request)
        }
        Some(to) if situation.is_leader(to) => {
            nothing_to_do(situation, to, CurrentRole::Leader, request)
        }
        Some(_) | None => Ok(Choice::DependsOnCandidate),
    }
}

/// The role of a requested member that needs no promotion.
#[derive(Clone, Copy)]
pub(super) enum CurrentRole {
    Primary,
    Leader,
    PrimaryOfShards,
}

impl CurrentRole {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Leader => "leader",
            Self::PrimaryOfShards => "primary of its shards",
        }
    }
}

fn nothing_to_do<'a>(
    situation: &Situation<'_>,
    to: &PodName,
    role: CurrentRole,
    request: &Promote,
) -> Result<Choice<'a>, Refusal> {
    let objections = flags::check_nothing_to_do(situation, to, role, request);
    if !objections.is_empty() {
        return Err(refusal(situation, Some(to), request, objections));
    }
    Ok(Choice::NothingToDo(format!(
        "{to} is already the {}: nothing to do",
        role.name()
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
    ) -> Result<Self, Vec<Objection>> {
        if transfer::applies(situation) {
            let transfer =
                Transfer::new(situation, to, request).map_err(|objection| vec![objection])?;
            return Ok(Self::Transfer(Box::new(transfer)));
        }

        let old_primary =
            parts::find_old_primary(situation, to, request).map_err(|objection| vec![objection])?;
        let from = old_primary.name();
        let replacing = |volumes: Option<VolumeExchange<'a>>| {
            Self::replacing(situation, old_primary.clone(), to, request, volumes)
                .map_err(|objection| vec![objection])
        };

        let to_exchange = match exchange::volumes_if_needed(situation, &from, to, request) {
            Ok(None) => return replacing(None),
            Ok(Some(volumes)) => {
                let objections = volumes.objections(situation, request);
                let method = replacing(Some(volumes))?;
                if request.overrides.remaining(objections).is_empty() {
                    return Ok(method);
                }
                method.own_objections(situation, request)
            }
            Err(objection) => vec![objection],
        };
        let in_own_pod = replacing(None)?.own_objections(situation, request);
        Err(obstacles::of_both_ways(
            situation,
            request,
            &from,
            to,
            to_exchange,
            in_own_pod,
        ))
    }

    /// The method by which `to` replaces a primary, with or without an exchange of `volumes`.
    fn replacing(
        situation: &Situation<'a>,
        old_primary: OldPrimary,
        to: &PodName,
        request: &Promote,
        volumes: Option<VolumeExchange<'a>>,
    ) -> Result<Self, Objection> {
        let members = parts::engine_request(situation, &old_primary, to, request)?;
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

    /// Checks the request, and makes the plan of a [`Choice::Method`].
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
        let objections = self.objections(situation, request);
        self.plan_unless_refused(
            objections,
            &Planning {
                situation,
                request,
                id,
                now,
            },
        )
    }

    /// Makes the plan if all `objections` are overridden, and lists them in it.
    pub(super) fn plan_unless_refused(
        &self,
        objections: Vec<Objection>,
        planning: &Planning<'_>,
    ) -> Result<Plan, Refusal> {
        let Planning {
            situation, request, ..
        } = planning;
        let refuse = |objections| self.refusal(situation, request, objections);
        let accepted = request.overrides.accept(objections).map_err(refuse)?;

        let planned = match self {
            Self::Switchover(switchover) => switchover.plan(planning),
            Self::Exchange(exchange) => exchange.plan(planning),
            Self::Election(election) => election.plan(planning),
            Self::Failover(failover) => failover.plan(planning),
            Self::FailoverByExchange(failover) => failover.plan(planning),
            Self::Transfer(transfer) => transfer.plan(planning),
            Self::StepDown(step_down) => step_down.plan(planning),
            Self::LeadShards { to, step } => Ok(transfer::plan_lead_shards(planning, to, step)),
            Self::Repair(repair) => Ok(repair.plan(planning)),
            Self::KeepPrimary(keep) => keep.plan(planning),
            Self::Recovery { requested } => recover::plan(planning, requested.as_ref()),
        };

        let mut plan = planned.map_err(refuse)?;
        plan.accepted.splice(..0, accepted);
        Ok(plan.with_step_timeout(request.step_timeout))
    }

    /// All reasons against a [`Choice::Method`]. Overrides are not applied yet.
    pub fn objections(&self, situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
        let mut found = checks::check_statefulsets(situation);
        if let Self::Recovery { .. } = self {
            // A rollout cannot end before the cluster runs.
            found.retain(|objection| objection.rule != Rule::Rollout);
        }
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
            Self::Switchover(switchover) => switchover.parts.objections_to_role_change(situation),
            Self::Exchange(exchange) => exchange.objections(situation, request),
            Self::Election(election) => election.parts.objections_to_role_change(situation),
            Self::Failover(failover) => failover.objections(situation),
            Self::FailoverByExchange(failover) => failover.objections(situation, request),
            Self::Transfer(transfer) => transfer.objections(situation),
            Self::StepDown(step_down) => step_down.objections(),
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
            Self::Transfer(_)
            | Self::StepDown(_)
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
        let named = |operation: &str, objections| {
            Refusal::new(format!("{}, {operation}", situation.display()), objections)
        };
        let to = match self {
            Self::Switchover(switchover) => Some(&switchover.parts.to),
            Self::Exchange(exchange) => Some(&exchange.parts.to),
            Self::Election(election) => Some(&election.parts.to),
            Self::Failover(failover) => Some(&failover.parts.to),
            Self::FailoverByExchange(failover) => Some(&failover.parts.to),
            Self::Transfer(transfer) => Some(&transfer.to),
            Self::StepDown(step_down) => step_down.requested.as_ref(),
            Self::LeadShards { to, .. } => Some(to),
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
