//! The members that could replace the primary, each with the reasons against it.

use itertools::Itertools;

use super::{Method, Promote, checks, failed_shard, full_volume, refusal, transfer};
use crate::analyze::facts::{PodState, Row};
use crate::model::{
    Code, DATABASE_ANNOTATION, Known, NodeName, Objection, ObjectionKind, Pod, PodName, Role, Rule,
    Severity, SyncState,
};
use crate::phrase::bytes;
use crate::planner::parts::members::replicas_of;
use crate::planner::{Refusal, Situation};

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

    /// Whether no fix and no override would make it eligible.
    pub fn is_ruled_out(&self) -> bool {
        Objection::is_dead_end(&self.objections)
    }
}

impl Refusal {
    /// Adds the objections to the `requested` or the best candidate to a refusal of [`candidates`]:
    /// the user would meet them next.
    pub fn with_candidate(
        mut self,
        situation: &Situation<'_>,
        requested: Option<&PodName>,
        request: &Promote,
    ) -> Self {
        // The end of any other objection may change the roles, and so the candidates.
        let keeps_roles = |objection: &Objection| {
            objection.can_be_overridden() || objection.rule == Rule::Rollout
        };
        if !self.objections.iter().all(keeps_roles) {
            return self;
        }

        let of_best = followers(situation)
            .into_iter()
            .filter(|row| requested.is_none_or(|to| row.pod == *to))
            .map(|row| {
                request
                    .overrides
                    .remaining(objections(situation, &row.pod, request))
            })
            .min_by_key(|found| (Objection::is_dead_end(found), found.len()));
        for objection in of_best.unwrap_or_default() {
            if !self.objections.contains(&objection) {
                self.objections.push(objection);
            }
        }
        self
    }
}

/// Returns all replicas, the best candidate first.
///
/// # Errors
/// If no member of this database can be promoted now.
pub fn candidates(situation: &Situation<'_>, request: &Promote) -> Result<Vec<Candidate>, Refusal> {
    check_replaceable(situation, request)?;

    let mut rows = followers(situation);
    let has_lost_primary = |row: &&Row| failed_shard::has_lost_primary(situation, &row.pod);
    if request.failover.is_some() && situation.is_sharded() && rows.iter().any(has_lost_primary) {
        rows.retain(has_lost_primary);
    }

    let mut found = Vec::new();
    for row in rows {
        let objections = request
            .overrides
            .remaining(objections(situation, &row.pod, request));
        found.push(Candidate {
            row: row.clone(),
            objections,
        });
    }
    found.sort_by_key(|one| order(situation, request, one, None, rank(&one.row)));
    Ok(found)
}

/// The candidates for a `primary` that another command must stop, the best one first. One on the
/// `closing` node comes after the others. `cured` is a rule that the command satisfies before.
///
/// The order ignores the lag, which changes constantly. A low ordinal is preferred, because a later
/// rollout by the controller begins with the highest.
pub(in crate::planner) fn successors(
    situation: &Situation<'_>,
    primary: &Row,
    switchover: &Promote,
    closing: Option<&NodeName>,
    cured: Option<Rule>,
) -> Result<Vec<Candidate>, Refusal> {
    let mut found = candidates(situation, switchover)?;
    if situation.is_sharded() {
        found.retain(|one| replicas_of(situation, primary).any(|row| row.pod == one.row.pod));
    }
    for candidate in &mut found {
        candidate.objections.retain(|one| Some(one.rule) != cured);
    }
    found.sort_by_key(|one| {
        let (is_asynchronous, _lag, ordinal) = rank(&one.row);
        let order = order(
            situation,
            switchover,
            one,
            closing,
            (is_asynchronous, 0, ordinal),
        );
        // Members of several StatefulSets can have the same ordinal.
        (order, one.row.pod.clone())
    });
    Ok(found)
}

/// The order of the candidates of every command, the best first.
fn order(
    situation: &Situation<'_>,
    request: &Promote,
    candidate: &Candidate,
    closing: Option<&NodeName>,
    (is_asynchronous, lag, ordinal): (bool, u64, u32),
) -> impl Ord + use<> {
    let is_closed_out = closing.is_some() && candidate.row.node.as_ref() == closing;
    let is_full = full_volume::is_full(situation, &candidate.row.pod);
    // A switchover waits until its candidate has caught up, so the lag does not make it less safe.
    let stays_on_node = request.failover.is_none() && shares_node(situation, &candidate.row);
    (
        !candidate.is_eligible(),
        is_closed_out,
        is_full,
        (is_asynchronous, stays_on_node, lag, ordinal),
    )
}

/// Whether a candidate is on the node of the primary or leader that it would replace.
fn shares_node(situation: &Situation<'_>, candidate: &Row) -> bool {
    let topology = &situation.topology;
    let of_shard = situation.shard_primary_of(&candidate.pod);
    let mut leaders = topology.primaries().chain(topology.leaders());
    let leader = of_shard.as_ref().or(leaders.next().map(|one| &one.pod));
    let node = leader.and_then(|leader| situation.node_of(leader));
    node.is_some() && node == candidate.node.as_ref()
}

fn objections(situation: &Situation<'_>, to: &PodName, request: &Promote) -> Vec<Objection> {
    let method = match Method::for_candidate(situation, to, request) {
        Ok(method) => method,
        Err(objections) => return objections,
    };
    // The candidate may belong to another shard than the expected primary.
    if let Some(objection) = checks::check_expected(situation, method.old_primary(), request) {
        return vec![objection];
    }
    method.own_objections(situation, request)
}

/// Refuses once, instead of once for each candidate, if the primary cannot be replaced at all.
/// Returns the objections that are overridden, which the plan must list.
pub(super) fn check_replaceable(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<Vec<Objection>, Refusal> {
    let mut objections = checks::check_statefulsets(situation);
    if transfer::applies(situation) {
        match transfer::find_leader(situation, request) {
            Ok(leader) => {
                objections.extend(checks::check_expected(situation, Some(&leader), request));
            }
            Err(objection) => objections.push(objection),
        }
    } else {
        objections.extend(checks::check_roles(situation, request));
    }

    let remaining = request.overrides.remaining(objections.clone());
    if !remaining.is_empty() {
        return Err(refusal(situation, None, request, remaining));
    }
    Ok(objections)
}

/// The replicas of a primary, or the members that follow an elected leader.
pub(super) fn followers<'s>(situation: &'s Situation<'_>) -> Vec<&'s Row> {
    let follows = |row: &&Row| {
        if !transfer::applies(situation) {
            return row.role == Known::Value(Role::Replica);
        }
        let leads = situation
            .topology
            .leaders()
            .any(|leader| leader.pod == row.pod);
        row.wanted && !leads && matches!(row.role, Known::Value(Role::Replica | Role::Peer))
    };
    situation.rows().filter(follows).collect()
}

/// Sorts synchronous replicas first, then by lag.
pub(super) fn rank(row: &Row) -> (bool, u64, u32) {
    let is_synchronous = matches!(row.sync, Some(SyncState::Sync | SyncState::Quorum));
    let lag_bytes = row.lag.as_ref().and_then(|lag| lag.bytes.value());
    (
        !is_synchronous,
        lag_bytes.copied().unwrap_or(u64::MAX),
        row.ordinal,
    )
}

/// The refusal if no member can be promoted.
pub fn no_candidate_refusal(situation: &Situation<'_>, found: &[Candidate]) -> Refusal {
    // One candidate is enough, so the final objections to another one must not hide its fixes.
    let mut shown: Vec<&Candidate> = found
        .iter()
        .filter(|candidate| !candidate.is_ruled_out())
        .collect();
    if shown.is_empty() {
        shown.extend(found);
    }

    // Candidates that fail for the same reasons would repeat a whole paragraph with their name.
    let distinct = shown.into_iter().unique_by(|candidate| {
        let objections = candidate.objections.iter();
        objections
            .filter(|objection| objection.rule != Rule::OwnPod || objection.fix.is_some())
            .map(|objection| objection.reason.clone())
            .collect::<Vec<_>>()
    });

    let mut objections = Vec::new();
    for objection in distinct.flat_map(|candidate| &candidate.objections) {
        if !objections.contains(objection) {
            objections.push(objection.clone());
        }
    }
    if found.is_empty() {
        objections.push(no_replica(situation));
    }
    Refusal::new(
        format!("{}: no member can be promoted", situation.display()),
        objections,
    )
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
    // The StatefulSets of the namespace were searched, except for those that were set apart.
    Rule::NoReplica
        .permanent("no replica of the primary is known to be a pod of this database")
        .fix(format!(
            "if one runs in another StatefulSet of the namespace, the two need the same value of \
             the annotation {DATABASE_ANNOTATION}"
        ))
}

pub(super) fn not_a_replica(situation: &Situation<'_>, name: &PodName) -> Objection {
    let reason = match situation.row_of(name).map(|row| &row.role) {
        None => format!("the StatefulSet has no pod {name}"),
        Some(Known::Value(role)) => format!("{name} has the role {}", role.word()),
        Some(Known::Unknown(why)) => format!("role of {name} unknown ({why})"),
    };
    Rule::NoReplica.permanent(reason)
}

/// The candidate must be ready, unless only a primary can be.
pub(super) fn check_ready(situation: &Situation<'_>, to: &PodName) -> Option<Objection> {
    if situation.pod(to).is_some_and(Pod::awaits_promotion) {
        return check_running(situation, to);
    }
    check_ready_now(situation, to)
}

/// The candidate must be ready, whatever its readiness probe tests.
pub(super) fn check_ready_now(situation: &Situation<'_>, to: &PodName) -> Option<Objection> {
    if let Some(PodState::NotReady(why)) = situation.row_of(to).map(|row| &row.state) {
        return Some(not_ready(to, why));
    }
    check_running(situation, to)
}

/// Like [`check_ready`], for a candidate that may fail its readiness probe only because it has no
/// primary to replicate from.
pub(super) fn check_running(situation: &Situation<'_>, to: &PodName) -> Option<Objection> {
    let why = match situation.row_of(to).map(|row| &row.state) {
        Some(PodState::Ready | PodState::NotReady(_)) => return None,
        Some(PodState::Pending(why) | PodState::Failed(why) | PodState::Unknown(why)) => why,
        Some(PodState::Terminating) => "terminating",
        Some(PodState::Missing) | None => "pod not found",
    };
    Some(not_ready(to, why))
}

fn not_ready(to: &PodName, why: &str) -> Objection {
    Rule::NotReady
        .transient(format!("{to} is not ready: {why}"))
        .requirement("Services only send clients to ready pods")
}

/// The lag matters in a switchover: writes pause until the candidate has caught up.
pub(super) fn check_lag(situation: &Situation<'_>, to: &PodName) -> Option<Objection> {
    let unknown = |why: &str| {
        Rule::Lag
            .unknown(format!("lag of {to} unknown ({why})"))
            .requirement("unknown counts as unsafe")
    };
    let Some(lag) = situation.row_of(to).and_then(|row| row.lag.as_ref()) else {
        return Some(unknown("not reported"));
    };
    let limit = situation.max_lag_bytes;
    match &lag.bytes {
        Known::Value(lag) if *lag <= limit => None,
        Known::Value(lag) => Some(
            Rule::Lag
                .transient(format!("{to} is {} behind the primary", bytes(*lag)))
                .requirement(format!(
                    "at most {} (--max-lag): writes pause until it has caught up",
                    bytes(limit)
                ))
                .fix("wait, or raise --max-lag"),
        ),
        Known::Unknown(_) if lag.is_short_delay() => None,
        Known::Unknown(why) => Some(unknown(why)),
    }
}

/// A replica can be at the position of its primary, and still lack transactions.
pub(super) fn check_complete(situation: &Situation<'_>, to: &PodName) -> Option<Objection> {
    let finding = situation
        .topology
        .finding_about(to, Code::ReplicaIncomplete)?;
    let kind = if finding.severity == Severity::Critical {
        ObjectionKind::Permanent
    } else {
        ObjectionKind::Transient
    };
    Some(Rule::Incomplete.objection(kind, finding.message()))
}
