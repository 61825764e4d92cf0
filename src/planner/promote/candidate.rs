//! The checks of a single candidate for a promotion.

use super::{PlanParts, Promote};
use crate::analyze::report::{PodState, Row};
use crate::engine::Redirect;
use crate::model::{Code, Known, Severity};
use crate::phrase::bytes;
use crate::plan::{Objection, ObjectionKind};
use crate::planner::Situation;

/// The checks of one candidate, those of the engine last.
pub(super) fn candidate_objections(
    situation: &Situation<'_>,
    row: &Row,
    request: &Promote,
    parts: PlanParts,
) -> Vec<Objection> {
    let mut found = Vec::new();
    // A replica may be NotReady only because it has no primary to replicate from. Promoting it resolves that.
    let orphaned = request.failover.is_some() && parts.promotion.redirect == Redirect::ByFailoverManager;
    if row.state != PodState::Ready && !(orphaned && matches!(row.state, PodState::NotReady(_))) {
        let why = match &row.state {
            PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) | PodState::Unknown(why) => why,
            PodState::Terminating => "terminating",
            PodState::Missing | PodState::Ready => "pod not found",
        };
        let measured = format!("{} is not ready: {why}", row.pod);
        found.push(Objection::new(
            "notReady",
            ObjectionKind::Transient,
            measured,
            "Services only send clients to ready pods",
        ));
    }
    if request.failover.is_none() {
        found.extend(check_lag(situation, row));
    }
    if let Some(finding) = situation.topology.finding_about(&row.pod, Code::ReplicaIncomplete) {
        let rule = "the new primary must have all data";
        let kind =
            if finding.severity == Severity::Critical { ObjectionKind::Permanent } else { ObjectionKind::Transient };
        found.push(Objection::new("incomplete", kind, &finding.message, rule));
    }
    found.extend(super::role_reset::check_persistent(situation, &row.pod));
    found.extend(parts.clients.objections);
    found.extend(parts.promotion.objections);
    found
}

/// The lag matters in a switchover: writes pause until the candidate has caught up.
fn check_lag(situation: &Situation<'_>, row: &Row) -> Option<Objection> {
    let limit = situation.max_lag_bytes;
    match row.lag.as_ref().map(|lag| &lag.bytes) {
        Some(Known::Value(lag)) if *lag > limit => Some(
            Objection::new(
                "lag",
                ObjectionKind::Transient,
                format!("{} is {} behind the primary", row.pod, bytes(*lag)),
                format!("at most {} (--max-lag): writes pause until it has caught up", bytes(limit)),
            )
            .hint("wait, or raise --max-lag"),
        ),
        Some(Known::Value(_)) => None,
        Some(Known::Unknown(why)) => Some(unknown_lag(row, why)),
        None => Some(unknown_lag(row, "not reported")),
    }
}

fn unknown_lag(row: &Row, why: &str) -> Objection {
    Objection::new(
        "lag",
        ObjectionKind::Unknown,
        format!("lag of {} unknown ({why})", row.pod),
        "unknown counts as unsafe",
    )
}
