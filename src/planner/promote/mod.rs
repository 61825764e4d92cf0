//! Plans a promotion, and lists the members that can be promoted.

pub(super) mod clients;
pub(super) mod exchange;
pub(super) mod failover;
pub(super) mod old_primary;
mod phases;
mod repair;
mod role_reset;
mod transfer;
mod two_primaries;

use jiff::Timestamp;

pub use self::repair::repair;
pub(super) use self::role_reset::{declare_hint, start_script};
pub use self::transfer::{has_shard_leaders, is_step_down, lead_shards, transfer};
use super::{Refusal, Situation, pooler};
use crate::analyze::facts::poolers::proxy;
use crate::analyze::facts::{PodState, Rollout, Row};
use crate::engine::{
    AcceptedLoss, FailedPrimary, MemberServer, OldPrimary, Promotion, PromotionRequest, Redirect,
    SwitchoverPath,
};
use crate::model::{
    Code, Known, Objection, ObjectionKind, Overrides, Pod, PodName, Probe, Resource, Role, Rule,
    Severity, SyncState, Uid, Workload,
};
use crate::phrase::{Text, bytes, kubectl, list, text};
use crate::plan::{Check, Goal, ObjectRef, Plan, Run, RunId, SafeTo, Timeout, Undo};
use clients::{ClientRouting, plan_failover_routing, plan_routing, sessions_note};
use exchange::Exchange;
use old_primary::{is_safe_restart_recorded, next_restart_backoff, replace_pod};

/// A request for a promotion.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Promote {
    /// The expected primary (`--expected-primary`).
    pub expected: Option<PodName>,
    /// The member that the latest run has promoted, according to the journals.
    pub last_promoted: Option<PodName>,
    /// The latest run that has fenced a member, according to the journals.
    pub last_fencing: Option<Run>,
    /// Whether nobody types the confirmations of the plan (`--yes`).
    pub is_unattended: bool,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// The order of the steps (`--wait-for-restart`).
    pub path: SwitchoverPath,
    /// The timeout of each step, if set.
    pub step_timeout: Option<Timeout>,
    /// Whether to test a write at the end (`--verify-write`).
    pub verify_write: bool,
    /// Whether the old primary needs a new pod anyway. A switchover that stops its server may then
    /// replace the pod.
    pub replaces_pod: bool,
    /// Whether the primary may keep its role and get the volumes of the candidate. That is of no
    /// use for a primary that must stop.
    pub may_exchange: bool,
    /// The accepted data loss of a failover (`--failover`); `None` for a switchover.
    pub failover: Option<AcceptedLoss>,
}

/// A replica, and whether it can be promoted.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// Its row in `status`.
    pub row: Row,
    /// The reasons against it.
    pub objections: Vec<Objection>,
}

impl Candidate {
    /// Whether it can be promoted.
    pub fn is_eligible(&self) -> bool {
        self.objections.is_empty()
    }

    /// Sorts by eligibility, then synchronous replicas first, then by lag.
    fn rank(&self) -> (bool, bool, u64, u32) {
        let is_synchronous = matches!(self.row.sync, Some(SyncState::Sync | SyncState::Quorum));
        let lag = self
            .row
            .lag
            .as_ref()
            .and_then(|lag| lag.bytes.value())
            .copied()
            .unwrap_or(u64::MAX);
        (!self.is_eligible(), !is_synchronous, lag, self.row.ordinal)
    }
}

/// The StatefulSet that a promotion changes most, and that gets its journal: that of the old
/// primary, or of a member that is still fenced.
pub fn promoted_set<'a>(situation: &Situation<'a>, request: &Promote) -> &'a Workload {
    let member = match request.failover {
        Some(_) => failover::find_failed_primary(situation, request)
            .ok()
            .map(|failed| failed.pod),
        None => failover::fenced_members(situation)
            .next()
            .map(|fenced| fenced.pod)
            .or_else(|| single_primary(situation).ok()),
    };
    member.map_or(situation.workload, |member| {
        situation.set_of(member.as_str())
    })
}

/// Returns all replicas, the best candidate first.
///
/// # Errors
/// If nothing in this StatefulSet can be promoted now.
pub fn candidates(situation: &Situation<'_>, request: &Promote) -> Result<Vec<Candidate>, Refusal> {
    let mut found = if transfer::applies(situation) {
        transfer::candidates(situation, request)?
    } else {
        replicas(situation, request)?
    };
    found.sort_by_key(Candidate::rank);
    Ok(found)
}

fn replicas(situation: &Situation<'_>, request: &Promote) -> Result<Vec<Candidate>, Refusal> {
    let objections = request
        .overrides
        .remaining(workload_objections(situation, request));
    if !objections.is_empty() {
        return Err(refusal(situation, None, request, objections));
    }
    let rows = situation
        .database
        .rows
        .iter()
        .filter(|row| row.role == Known::Value(Role::Replica));
    Ok(rows
        .map(|row| {
            let objections = match plan_parts(situation, &row.pod, request) {
                Ok(parts) => candidate_objections(situation, row, request, &parts),
                Err(objection) => vec![objection],
            };
            Candidate {
                row: row.clone(),
                objections: request.overrides.remaining(objections),
            }
        })
        .collect())
}

/// Plans the promotion of a member.
///
/// # Errors
/// If any check refuses it.
pub fn promote(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    if transfer::applies(situation) {
        return transfer(situation, Some(to), request, id, now);
    }
    let of_database = request
        .overrides
        .accept(workload_objections(situation, request));
    let mut accepted =
        of_database.map_err(|objections| refusal(situation, None, request, objections))?;
    let refuse = |objections| refusal(situation, Some(to), request, objections);
    let Some(row) = situation
        .database
        .rows
        .iter()
        .find(|row| row.pod == *to && row.role == Known::Value(Role::Replica))
    else {
        return Err(refuse(vec![not_a_replica(situation, to)]));
    };
    let parts = plan_parts(situation, to, request).map_err(|objection| refuse(vec![objection]))?;
    accepted.extend(
        request
            .overrides
            .accept(candidate_objections(situation, row, request, &parts))
            .map_err(refuse)?,
    );
    if parts.promotion.promote.is_empty() {
        // `--allow` cannot override this: clients must not be sent to a member that is not
        // promoted.
        return Err(refuse(parts.promotion.objections));
    }
    let mut objections = failover::check_data_loss(situation, &parts, request);
    if request.verify_write && parts.promotion.verify_write.is_none() {
        let measured = format!(
            "testing a write to {} is not supported",
            situation.engine.title
        );
        objections.push(
            Rule::Unsupported
                .permanent(measured)
                .limit("--verify-write needs an engine that supports it")
                .hint("omit --verify-write"),
        );
    }
    accepted.extend(request.overrides.accept(objections).map_err(refuse)?);
    Ok(Plan {
        accepted,
        ..assemble_plan(situation, to, request, parts, id, now)
    })
}

/// Returns the probe that measures the unreplicated data of the old primary, and the pod to run it
/// in.
pub fn measure_data_loss(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
) -> Option<(ObjectRef, Probe)> {
    let engine_request = promotion_request(situation, to, request).ok()?;
    let (OldPrimary::Healthy(server)
    | OldPrimary::Failed(FailedPrimary {
        server: Some(server),
        ..
    })) = &engine_request.old_primary
    else {
        return None;
    };
    let probe = situation.with_answers(|answers| {
        (situation.engine.promoter.as_ref()?.measure_data_loss)(answers, &engine_request)
    })?;
    Some((server.pod.clone(), probe))
}

/// The inputs of a promotion plan.
pub(super) struct PlanParts<'a> {
    pub(super) exchange: Option<Exchange<'a>>,
    pub(super) old_primary: OldPrimary,
    pub(super) candidate: MemberServer,
    /// The other replicas that take part.
    pub(super) siblings: Vec<PodName>,
    /// Those that do not.
    pub(super) unreachable: Vec<PodName>,
    pub(super) promotion: Promotion,
    pub(super) clients: ClientRouting,
}

/// The candidate and the request of a planned promotion.
pub(super) fn request_of(plan: &Plan) -> Option<(&PodName, Promote)> {
    let (from, to, failover, may_exchange) = if let Goal::Exchange {
        primary,
        candidate,
        failover,
    } = &plan.goal
    {
        (Some(primary), candidate, failover, true)
    } else if let Goal::Promote { from, to, failover } = &plan.goal {
        (from.as_ref(), to, failover, false)
    } else {
        return None;
    };
    let failover = failover.then_some(AcceptedLoss::Any);
    Some((
        to,
        Promote {
            expected: from.cloned(),
            failover,
            may_exchange,
            overrides: plan.overrides(),
            ..Promote::default()
        },
    ))
}

/// Runs all checks again, immediately before the promotion starts.
pub(super) fn recheck(situation: &Situation<'_>, to: &PodName, plan: &Plan) -> Vec<Objection> {
    let request = request_of(plan)
        .map(|(_, request)| request)
        .unwrap_or_default();
    match candidates(situation, &request) {
        Err(refusal) => refusal.objections,
        Ok(ranked) => match ranked
            .into_iter()
            .find(|candidate| candidate.row.pod == *to)
        {
            Some(candidate) => candidate.objections,
            None => vec![not_a_replica(situation, to)],
        },
    }
}

/// The risks that the user would have to accept for a switchover that has already started. Its own
/// steps cause other objections.
pub(super) fn new_risks(situation: &Situation<'_>, to: &PodName, plan: &Plan) -> Vec<Objection> {
    let mut objections = recheck(situation, to, plan);
    objections.retain(Objection::can_be_overridden);
    objections
}

/// Gets the steps of the engine, and those that redirect clients.
pub(super) fn plan_parts<'a>(
    situation: &Situation<'a>,
    to: &PodName,
    request: &Promote,
) -> Result<PlanParts<'a>, Objection> {
    let mut engine_request = promotion_request(situation, to, request)?;
    let from = engine_request.old_primary.name();
    let exchange = Exchange::if_needed(situation, (&from, to), request)?;
    engine_request.exchange = exchange
        .as_ref()
        .map(|_| future_server(situation, &engine_request.old_primary));
    let clients = match &engine_request.old_primary {
        _ if exchange.is_some() => ClientRouting::unchanged(situation, &from),
        OldPrimary::Healthy(server) => plan_routing(
            situation,
            situation.pod(&server.name()),
            &engine_request.candidate,
        ),
        OldPrimary::Failed(failed) => {
            plan_failover_routing(situation, &failed.pod, &engine_request.candidate)
        }
    };
    let direct = engine_request
        .new_primary()
        .host
        .clone()
        .unwrap_or_else(|| to.to_string());
    engine_request.verify_host = request
        .verify_write
        .then(|| clients.service.clone().unwrap_or(direct));
    let mut promotion =
        situation.with_answers(|answers| situation.engine.promotion(answers, &engine_request));
    promotion
        .handover
        .take_over
        .extend(clients.after_restart.clone());
    if exchange.is_none() {
        promotion
            .objections
            .extend(role_reset::check_roles_last(situation, [&from, to]));
    }
    let left_out = engine_request
        .unreachable
        .iter()
        .filter(|pod| situation.is_left_behind(pod));
    promotion.objections.extend(left_out.map(|pod| {
        Rule::Diverged
            .permanent(format!(
                "{pod} has not followed the primary, and is left out"
            ))
            .about(pod.clone())
    }));
    let siblings = engine_request
        .siblings
        .iter()
        .map(MemberServer::name)
        .collect();
    Ok(PlanParts {
        exchange,
        old_primary: engine_request.old_primary,
        candidate: engine_request.candidate,
        siblings,
        unreachable: engine_request.unreachable,
        promotion,
        clients,
    })
}

/// The old primary as it runs after an exchange. A failed one may have no pod now.
fn future_server(situation: &Situation<'_>, primary: &OldPrimary) -> MemberServer {
    let name = primary.name();
    let set = situation.set_of(name.as_str());
    let host = Some(format!("{name}.{}.{}.svc", set.service, set.meta.namespace));
    match primary {
        OldPrimary::Healthy(server) => server.clone(),
        OldPrimary::Failed(failed) => MemberServer {
            pod: ObjectRef {
                name: name.0,
                uid: Uid::default(),
            },
            container: failed.container.clone(),
            host,
        },
    }
}

/// Describes the promotion for the engine: the old primary, the candidate and the other members.
fn promotion_request<'a>(
    situation: &Situation<'a>,
    to: &PodName,
    request: &Promote,
) -> Result<PromotionRequest<'a>, Objection> {
    let old_primary = match request.failover {
        None => OldPrimary::Healthy(member_server(
            situation,
            &primary_replaced_by(situation, to, request)?,
        )?),
        Some(_) => OldPrimary::Failed(failover::find_failed_primary(situation, request)?),
    };
    let candidate = member_server(situation, to)?;
    let from = old_primary.name();
    let mut unreachable = Vec::new();
    if request.failover.is_some() {
        unreachable = failover::unreachable_replicas(situation, &from);
        let is_allowed =
            situation.topology.has_manual_roles() && request.overrides.allows(Rule::Diverged);
        let diverged = situation
            .database
            .rows
            .iter()
            .map(|row| &row.pod)
            .filter(|pod| *pod != to && situation.is_left_behind(pod));
        unreachable.extend(diverged.filter(|_| is_allowed).cloned());
    }
    let others = situation
        .database
        .rows
        .iter()
        .filter(|row| row.pod != *to && row.pod != from && row.wanted);
    let others = others.filter(|row| !unreachable.contains(&row.pod));
    let siblings = others
        .map(|row| member_server(situation, &row.pod))
        .collect::<Result<_, _>>()?;
    let restart_backoff = match (&old_primary, situation.pod(&from)) {
        (OldPrimary::Healthy(old), Some(pod)) => {
            next_restart_backoff(pod, &old.container, situation.snapshot.taken_at)
        }
        (OldPrimary::Healthy(_), None) => Known::Unknown("pod not found".to_owned()),
        (OldPrimary::Failed(_), _) => Known::Unknown("not needed for a failover".to_owned()),
    };
    Ok(PromotionRequest {
        workload: situation.workload,
        candidate,
        old_primary,
        exchange: None,
        siblings,
        max_lag_bytes: situation.max_lag_bytes,
        path: request.path,
        accepted_loss: request.failover,
        unreachable,
        restart_is_safe: is_safe_restart_recorded(situation, &from),
        replace_pod: restart_backoff
            .value()
            .and_then(|seconds| replace_pod(situation, &from, *seconds, request.replaces_pod)),
        restart_backoff,
        verify_host: None,
        proxy: proxy(&situation.snapshot.services, situation.workload).map(str::to_owned),
    })
}

/// The primary that a candidate replaces: the only one, or that of its shard.
fn primary_replaced_by(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
) -> Result<PodName, Objection> {
    let Some(shard_primary) = situation.shard_primary_of(to) else {
        return single_primary(situation);
    };
    match request
        .expected
        .as_ref()
        .filter(|expected| **expected != shard_primary)
    {
        Some(expected) => Err(unexpected_primary(&shard_primary, expected)),
        None => Ok(shard_primary),
    }
}

fn unexpected_primary(primary: &PodName, expected: &PodName) -> Objection {
    Rule::ExpectedPrimary
        .permanent(format!("{primary} is the primary"))
        .limit(format!(
            "the expected primary is {expected} (--expected-primary)"
        ))
}

/// The primary, if there is exactly one.
fn single_primary(situation: &Situation<'_>) -> Result<PodName, Objection> {
    let found: Vec<&PodName> = situation
        .topology
        .primaries()
        .map(|member| &member.pod)
        .collect();
    match found.as_slice() {
        [one] => Ok((*one).clone()),
        [] if is_standby_cluster(situation) => Err(Rule::Unsupported
            .permanent("the StatefulSet replicates from another cluster: no member accepts writes")
            .limit("a switchover needs a primary that accepts writes")),
        [] => Err(Rule::NoPrimary
            .unknown("no member is known to be the primary")
            .hint(no_primary_hint(situation))),
        several => Err(Rule::TwoPrimaries
            .permanent(format!("{} accept writes", list(several)))
            .limit(
                "a person must decide which one to keep: each may have writes that the others do \
                 not have",
            )
            .hint(text!(
                "{} compares them, and shows the command for each choice",
                situation.command("status", "")
            ))),
    }
}

fn is_standby_cluster(situation: &Situation<'_>) -> bool {
    situation
        .topology
        .members
        .iter()
        .any(|member| member.role == Known::Value(Role::StandbyLeader))
}

/// The hint for an unresponsive primary.
fn no_primary_hint(situation: &Situation<'_>) -> Text {
    if situation.engine.promoter.is_none() {
        return text!(
            "bring the primary back; {} shows what is wrong",
            situation.command("status", "")
        );
    }
    text!(
        "bring the primary back, or fail over: {} first measures how much data would be lost",
        kubectl(
            "stateful promote {} -n {} --failover",
            &[
                &situation.workload.database_name(),
                &situation.workload.meta.namespace
            ]
        )
    )
}

/// Finds the container and host name of a member.
pub(super) fn member_server(
    situation: &Situation<'_>,
    name: &PodName,
) -> Result<MemberServer, Objection> {
    let row = situation.database.rows.iter().find(|row| row.pod == *name);
    let pod: Option<&Pod> = situation.pod(name);
    let missing = || {
        Rule::NotReady
            .transient(format!("{name} has no running pod"))
            .limit("all members must respond")
    };
    let pod = pod.ok_or_else(missing)?;
    let container = situation.container(pod).ok_or_else(missing)?;
    Ok(MemberServer {
        pod: ObjectRef::of(&pod.meta),
        container,
        host: row.and_then(|row| row.dns.clone()),
    })
}

/// The checks of the StatefulSet that do not depend on its roles.
pub(super) fn common_objections(situation: &Situation<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    if situation
        .statefulsets()
        .any(|set| set.meta.deleting.is_some())
    {
        found.push(Rule::Deleting.permanent("the StatefulSet is being deleted"));
    }
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        let measured = format!("pods are unknown ({})", gap.why);
        found.push(Rule::NotRead.unknown(measured));
    }
    found.extend(check_owner(situation));
    // A rollout cannot finish before a member is back that is fenced, or whose node is down.
    let is_down = |name| situation.node(name).is_some_and(|node| !node.is_ready());
    let is_absent = |pod| situation.is_fenced(pod) || situation.node_of(pod).is_some_and(is_down);
    if !situation
        .database
        .rows
        .iter()
        .any(|row| is_absent(&row.pod))
    {
        found.extend(
            situation
                .sets
                .iter()
                .find_map(|(_, head)| check_rollout(situation, &head.rollout)),
        );
    }
    found
}

/// The checks that concern the whole StatefulSet.
fn workload_objections(situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
    let mut found = common_objections(situation);
    if situation.is_sharded() {
        found.extend(check_queried(situation));
        let failed_primary = request
            .failover
            .and_then(|_| failover::find_failed_primary(situation, request).ok())
            .map(|failed| failed.pod);
        found.extend(check_roles_known(situation, failed_primary.as_slice()));
        return found;
    }
    if situation.topology.is_peer_cluster() {
        let title = situation
            .topology
            .title
            .as_deref()
            .unwrap_or(situation.engine.title);
        let measured = format!("{title} has no primary: all members are peers");
        let no_primary = Rule::Unsupported
            .permanent(measured)
            .limit("only a replica can be promoted");
        let default_hint =
            "to move clients to another member, change the Service or proxy in front of it";
        found.push(
            no_primary.hint(
                situation
                    .engine
                    .leader_transfer
                    .hint()
                    .unwrap_or(default_hint),
            ),
        );
        return found;
    }
    // Each of these makes all other reasons irrelevant, and their advice wrong.
    let fixed_roles = || {
        role_reset::check_fixed_roles(situation)
            .filter(|_| !exchange::is_possible(situation, request))
    };
    if let Some(decisive) = check_queried(situation).or_else(fixed_roles) {
        found.push(decisive);
        return found;
    }
    let from = match request.failover {
        None => single_primary(situation),
        Some(_) => failover::find_failed_primary(situation, request).map(|failed| failed.pod),
    };
    match (&from, &request.expected) {
        (Err(objection), _) => found.push(objection.clone()),
        (Ok(primary), Some(expected)) if primary != expected => {
            found.push(unexpected_primary(primary, expected))
        }
        (Ok(_), _) => {}
    }
    match from.ok().filter(|_| request.failover.is_some()) {
        Some(failed) => {
            found.extend(failover::check_unreachable(situation, &failed));
            found.extend(failover::check_sources(situation, &failed));
            found.extend(failover::check_scaled_away(situation, request));
        }
        None => found.extend(check_roles_known(situation, &[])),
    }
    found
}

/// A member that cannot be queried is not known to be down.
pub(super) fn check_queried(situation: &Situation<'_>) -> Option<Objection> {
    let (pod, obstacle) = situation
        .topology
        .members
        .iter()
        .find_map(|one| Some((&one.pod, one.obstacle.as_ref()?)))?;
    let measured = format!("{pod} cannot be queried: {obstacle}");
    Some(Rule::NotQueried.permanent(measured).hint(text!(
        "see what it lacks: {}",
        situation.command("status", "")
    )))
}

/// Why the installation allows no other primary than this one, whatever the state of its members
/// is.
pub(super) fn why_primary_stays(
    situation: &Situation<'_>,
    primary: &PodName,
    overrides: &Overrides,
) -> Option<String> {
    let has_others = situation
        .database
        .rows
        .iter()
        .any(|row| row.wanted && row.pod != *primary);
    // Another manager may promote a member while the primary is down.
    if !situation.topology.has_manual_roles() || !has_others || situation.other_manager().is_some()
    {
        return None;
    }
    let reasons = overrides.remaining(exchange::why_primary_stays(situation, primary, None));
    reasons.into_iter().next().map(|why| why.measured)
}

/// A member with an unknown role may accept writes.
fn check_roles_known(situation: &Situation<'_>, except: &[PodName]) -> Vec<Objection> {
    let unknown = situation
        .database
        .rows
        .iter()
        .filter(|row| row.wanted && row.role.value().is_none());
    let unknown = unknown.filter(|row| !except.contains(&row.pod));
    unknown
        .map(|row| {
            Rule::RoleUnknown
                .unknown(format!(
                    "role of {} unknown ({})",
                    row.pod,
                    row.role.why().unwrap_or_default()
                ))
                .limit("a member with an unknown role may accept writes")
                .hint(text!(
                    "{} shows how to bring it back, or to replace it",
                    situation.command("status", "")
                ))
        })
        .collect()
}

fn check_owner(situation: &Situation<'_>) -> Option<Objection> {
    let owner = situation.database.head.owner.as_ref()?;
    // Patroni itself decides who is the primary, also if an operator created the StatefulSet.
    let switch = owner.switch.as_ref().filter(|_| {
        !situation
            .engine
            .promoter
            .as_ref()
            .is_some_and(|one| (one.manager.overrules_operator)(situation.workload))
    })?;
    Some(
        Rule::Owner
            .permanent(format!("managed by {} ({})", owner.title, owner.by))
            .limit("the operator would revert the roles, or create a second primary")
            .hint(fill_in(situation, switch)),
    )
}

/// Completes the command of an operator with the primary and the replica that has the least lag.
fn fill_in(situation: &Situation<'_>, command: &Text) -> Text {
    let replicas = situation
        .database
        .rows
        .iter()
        .filter(|row| row.role == Known::Value(Role::Replica));
    let best = replicas
        .map(|row| Candidate {
            row: row.clone(),
            objections: Vec::new(),
        })
        .min_by_key(Candidate::rank)
        .map(|one| one.row);
    let values = [
        ("namespace", Some(situation.namespace().to_string())),
        ("primary", single_primary(situation).ok().map(|pod| pod.0)),
        ("candidate", best.as_ref().map(|row| row.pod.to_string())),
        ("ordinal", best.as_ref().map(|row| row.ordinal.to_string())),
        (
            "instance",
            best.as_ref()
                .map(|row| situation.set_of(row.pod.as_str()).meta.name.clone()),
        ),
    ];
    values
        .into_iter()
        .fold(command.clone(), |text, (name, value)| {
            text.replace(
                &format!("{{{name}}}"),
                &value.unwrap_or_else(|| name.to_uppercase()),
            )
        })
}

fn check_rollout(situation: &Situation<'_>, rollout: &Rollout) -> Option<Objection> {
    let measured = match rollout {
        Rollout::Complete | Rollout::Partitioned { .. } | Rollout::WaitsForDeletion { .. } => {
            return None;
        }
        Rollout::InProgress { updated } => {
            format!("a rollout is in progress ({updated} pods have the new revision)")
        }
        Rollout::Stuck { pod, .. } => format!("a rollout is stuck at {pod}"),
    };
    let rule = "pods must not be replaced during a promotion";
    Some(Rule::Rollout.transient(measured).limit(rule).hint(text!(
        "finish the rollout first with {}; --to-revision goes back",
        situation.command("rollout", "")
    )))
}

/// Why a database has no candidate at all.
pub fn no_replica(situation: &Situation<'_>) -> Objection {
    if situation
        .topology
        .members_without_pod
        .value()
        .is_none_or(Vec::is_empty)
    {
        return Rule::NoReplica.permanent("the database has no replica");
    }
    let name = &situation.workload.meta.name;
    let annotate = kubectl(
        "annotate statefulset {} OTHER -n {} --overwrite kubectl-stateful.io/database={}",
        &[name, situation.namespace(), name],
    );
    Rule::NoReplica
        .permanent("no replica of the primary is known to be a pod of this database")
        .hint(text!(
            "if one runs in another StatefulSet, join the two: {}",
            annotate
        ))
}

fn not_a_replica(situation: &Situation<'_>, name: &PodName) -> Objection {
    let role = situation
        .database
        .rows
        .iter()
        .find(|row| row.pod == *name)
        .map(|row| &row.role);
    let measured = match role {
        None => format!("the StatefulSet has no pod {name}"),
        Some(Known::Value(role)) => format!("{name} has the role {}", role.word()),
        Some(Known::Unknown(why)) => format!("role of {name} unknown ({why})"),
    };
    Rule::NoReplica.permanent(measured)
}

fn refusal(
    situation: &Situation<'_>,
    to: Option<&PodName>,
    request: &Promote,
    objections: Vec<Objection>,
) -> Refusal {
    let set = situation.workload;
    let operation_name = if request.failover.is_some() {
        "failover"
    } else {
        "switchover"
    };
    let to = to.map(|to| format!(" to {to}")).unwrap_or_default();
    Refusal {
        operation: format!(
            "{} in {}, {operation_name}{to}",
            set.database_display(),
            set.meta.namespace
        ),
        objections,
    }
}

fn assemble_plan(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    mut parts: PlanParts<'_>,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let from = parts.old_primary.name();
    let failed = if let OldPrimary::Failed(failed) = &parts.old_primary {
        Some(failed.clone())
    } else {
        None
    };
    if parts.promotion.redirect == Redirect::ByFailoverManager {
        parts.clients.delegate_to_failover_manager();
    }
    let goal = match parts.exchange {
        Some(_) => Goal::Exchange {
            primary: from.clone(),
            candidate: to.clone(),
            failover: failed.is_some(),
        },
        None => Goal::Promote {
            from: Some(from.clone()),
            to: to.clone(),
            failover: failed.is_some(),
        },
    };
    let new_primary = if parts.exchange.is_some() { &from } else { to };
    let mut plan = Plan {
        summary: parts.promotion.summary.clone(),
        notes: [
            parts.promotion.notes.clone(),
            left_out_notes(situation, &parts.unreachable, new_primary),
            parts.clients.notes.clone(),
        ]
        .concat(),
        interim_notes: parts.promotion.interim_notes.clone(),
        unreachable: parts.unreachable.clone(),
        ..situation.plan(id, now, goal, Vec::new())
    };
    plan.interim_notes
        .extend(sessions_note(situation, &from).filter(|_| !situation.is_sharded()));
    if let Some(exchange) = &parts.exchange {
        plan.interim_notes
            .splice(..0, exchange.notes(failed.is_some()));
        plan.absent
            .extend(exchange.absent(situation, failed.as_ref()));
    }
    let phases = match (&failed, parts.exchange.is_some()) {
        (None, false) if parts.promotion.needs_absence => phases::by_absence(situation, parts),
        (None, false) => phases::switchover(situation, parts, now),
        (None, true) => exchange::switchover(situation, parts),
        (Some(failed), is_exchange) => {
            plan.confirmations = failover::confirmations(situation, failed, request);
            plan.failed_at = failover::failed_at(situation, failed);
            let (mut rejoining, mut measurement) = (failed.clone(), Vec::new());
            if let (Some(helper), Some(AcceptedLoss::Bytes(limit))) = (
                failover::deferred_measurement(situation, failed, &parts),
                request.failover,
            ) {
                plan.summary = failover::deferred_summary(situation, failed, limit);
                measurement = failover::measure_elsewhere(situation, failed, helper);
                // That frees its volumes from its node.
                (rejoining.node, rejoining.node_ready) = (None, true);
            }
            plan.absent.extend(
                (!is_exchange && failover::can_start(situation, &rejoining).is_err())
                    .then(|| failover::absent(situation, &rejoining)),
            );
            plan.interim_notes
                .extend(failover::interim_notes(situation, &rejoining, &parts));
            let max_loss = parts
                .lost_transactions()
                .value()
                .copied()
                .filter(|_| request.failover != Some(AcceptedLoss::Any));
            phases::failover(
                situation,
                (failed, &rejoining),
                parts,
                max_loss,
                measurement,
            )
        }
    };
    let plan = phases::keeping_source(plan.with_phases(phases));
    let plan = if failed.is_none() {
        pooler::around_switchover(situation, &from, plan)
    } else {
        plan
    };
    let mut plan = plan.with_step_timeout(request.step_timeout);
    if let Some(first) = plan.steps_mut().next() {
        first
            .requires
            .push(Check::Safe(SafeTo::Promote(to.clone())));
    }
    explain_point_of_no_return(&mut plan);
    plan
}

/// An engine words its promotion for a plain switchover, from which another one leads back.
fn explain_point_of_no_return(plan: &mut Plan) {
    let reason = if let Goal::Exchange {
        candidate,
        failover: false,
        ..
    } = &plan.goal
    {
        format!("promote {candidate} again to switch back")
    } else if matches!(
        plan.goal,
        Goal::Promote { failover: true, .. } | Goal::Exchange { .. }
    ) {
        "the old primary can only return as a replica".to_owned()
    } else {
        return;
    };
    for step in plan.steps_mut() {
        if let Undo::PointOfNoReturn { why, .. } = &mut step.undo {
            *why = Text::from(&reason);
        }
    }
}

/// Notes on the replicas that the plan does not attach to the new primary.
fn left_out_notes(situation: &Situation<'_>, unreachable: &[PodName], to: &PodName) -> Vec<Text> {
    let outside = situation
        .topology
        .members_without_pod
        .value()
        .into_iter()
        .flatten();
    let outside = outside
        .filter(|_| situation.topology.has_manual_roles())
        .map(|name| {
            text!(
                "replica {name} is not a pod of the StatefulSet, and is not changed: make it \
                 replicate from {to}"
            )
        });
    unreachable
        .iter()
        .map(|replica| failover::unreachable_note(situation, replica, to))
        .chain(outside)
        .collect()
}

/// The checks of one candidate, those of the engine last.
fn candidate_objections(
    situation: &Situation<'_>,
    row: &Row,
    request: &Promote,
    parts: &PlanParts<'_>,
) -> Vec<Objection> {
    let mut found = Vec::new();
    // A replica may be NotReady only because it has no primary to replicate from. Promoting it
    // resolves that.
    let orphaned = request.failover.is_some()
        && (parts.promotion.redirect == Redirect::ByFailoverManager || parts.exchange.is_some());
    let becomes_ready = orphaned || situation.pod(&row.pod).is_some_and(Pod::awaits_promotion);
    found.extend(
        check_ready(row).filter(|_| !(becomes_ready && matches!(row.state, PodState::NotReady(_)))),
    );
    if request.failover.is_none() {
        found.extend(check_lag(situation, row));
    }
    if let Some(finding) = situation
        .topology
        .finding_about(&row.pod, Code::ReplicaIncomplete)
    {
        let kind = if finding.severity == Severity::Critical {
            ObjectionKind::Permanent
        } else {
            ObjectionKind::Transient
        };
        found.push(Rule::Incomplete.objection(kind, finding.message()));
    }
    found.extend(role_reset::check_persistent(situation, &row.pod));
    found.extend(
        parts
            .clients
            .objections
            .iter()
            .chain(&parts.promotion.objections)
            .cloned(),
    );
    found
}

fn check_ready(row: &Row) -> Option<Objection> {
    let why = match &row.state {
        PodState::Ready => return None,
        PodState::NotReady(why)
        | PodState::Pending(why)
        | PodState::Failed(why)
        | PodState::Unknown(why) => why,
        PodState::Terminating => "terminating",
        PodState::Missing => "pod not found",
    };
    Some(
        Rule::NotReady
            .transient(format!("{} is not ready: {why}", row.pod))
            .limit("Services only send clients to ready pods"),
    )
}

/// The lag matters in a switchover: writes pause until the candidate has caught up.
fn check_lag(situation: &Situation<'_>, row: &Row) -> Option<Objection> {
    let limit = situation.max_lag_bytes;
    match row.lag.as_ref().map(|lag| &lag.bytes) {
        Some(Known::Value(lag)) if *lag > limit => Some(
            Rule::Lag
                .transient(format!("{} is {} behind the primary", row.pod, bytes(*lag)))
                .limit(format!(
                    "at most {} (--max-lag): writes pause until it has caught up",
                    bytes(limit)
                ))
                .hint("wait, or raise --max-lag"),
        ),
        Some(Known::Value(_)) => None,
        Some(Known::Unknown(why)) => Some(unknown_lag(row, why)),
        None => Some(unknown_lag(row, "not reported")),
    }
}

fn unknown_lag(row: &Row, why: &str) -> Objection {
    Rule::Lag
        .unknown(format!("lag of {} unknown ({why})", row.pod))
        .limit("unknown counts as unsafe")
}
