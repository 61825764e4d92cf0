//! The failover of one shard. Several shards may have lost their primaries together, so the failed
//! primary follows from the candidate, and the members of other shards need not respond.

use super::{Method, Promote, candidates, checks, failed_primary, refusal};
use crate::engine_api::FailedPrimary;
use crate::model::{Objection, PodName, Rule};
use crate::phrase::list;
use crate::planner::{Refusal, Situation};

/// Chooses the candidate of a failover without `--to`.
pub(super) fn choose<'a>(
    situation: &Situation<'a>,
    request: &Promote,
) -> Result<Method<'a>, Refusal> {
    let found = candidates(situation, request)?;
    let Some(best) = found.iter().find(|candidate| candidate.is_eligible()) else {
        return Err(candidates::no_candidate_refusal(situation, &found));
    };
    let to = &best.row.pod;
    Method::for_candidate(situation, to, request)
        .map_err(|objections| refusal(situation, Some(to), request, objections))
}

/// Whether no member responds as the primary of a replica.
pub(super) fn has_lost_primary(situation: &Situation<'_>, replica: &PodName) -> bool {
    let primary = situation.shard_primary_of(replica);
    primary.is_none_or(|primary| !situation.topology.has_role(&primary))
}

/// Finds the failed primary of the shard of `replica`.
pub(super) fn find(
    situation: &Situation<'_>,
    replica: &PodName,
) -> Result<FailedPrimary, Objection> {
    let primary = match situation.shard_primary_of(replica) {
        Some(primary) if situation.topology.has_role(&primary) => {
            return Err(checks::primary_responds(&primary));
        }
        Some(primary) => primary,
        None => without_address(situation).ok_or_else(|| {
            Rule::UpstreamUnknown
                .permanent(format!("the primary of {replica} is not a member"))
                .requirement("that server may still accept writes")
        })?,
    };
    failed_primary::locate(situation, &primary)
}

/// A cluster lists a member that is down only by its address, which ends with its pod. No such
/// member runs, so any of them can stand for a primary that has no pod.
fn without_address(situation: &Situation<'_>) -> Option<PodName> {
    let has_none = |member: &PodName| situation.pod(member).is_none_or(|pod| pod.ip.is_none());
    situation.unresponsive().into_iter().find(has_none)
}

/// The other replicas of a failed primary that do not respond.
pub(super) fn unreachable_replicas(situation: &Situation<'_>, failed: &PodName) -> Vec<PodName> {
    let mut replicas = situation.unresponsive();
    replicas.retain(|replica| situation.shard_primary_of(replica).as_ref() == Some(failed));
    replicas
}

/// Refuses a failover without some replicas of its shard, unless the user accepts that.
pub(super) fn check_unreachable(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    let replicas = unreachable_replicas(situation, failed);
    if replicas.is_empty() {
        return None;
    }
    let names = list(&replicas);
    Some(failed_primary::unreachable(failed, &names).fix(format!("bring {names} back")))
}
