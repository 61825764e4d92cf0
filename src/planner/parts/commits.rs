//! Writes that need replicas: for clients, a pause lasts until enough of those are connected.

use crate::model::{Code, PodName, Role, SyncState, Verdict};
use crate::plan::{Check, MemberIs};
use crate::planner::Situation;

/// How many replicas the writes of a member need while it is the primary.
pub(crate) fn required_replicas(situation: &Situation<'_>, member: &PodName) -> usize {
    if let Some(rule) = &situation.topology.sync
        && situation.is_primary(member)
    {
        return rule.wanted as usize;
    }
    let Some(promoter) = &situation.engine.promoter else {
        return 0;
    };
    let required = situation.with_answers(|answers| (promoter.required_replicas)(answers, member));
    required.unwrap_or_default() as usize
}

/// The check that ends the pause of a primary that restarts. `None` if its writes need no replicas,
/// or lack them already.
pub(crate) fn check_after_restart(situation: &Situation<'_>, member: &PodName) -> Option<Check> {
    if !situation.is_primary(member)
        || required_replicas(situation, member) == 0
        || judge(situation, member) != Verdict::Passes
    {
        return None;
    }
    Some(Check::Member(member.clone(), MemberIs::Committing))
}

/// Whether the other replicas are too few for the writes of a primary.
pub(crate) fn depend_on(situation: &Situation<'_>, primary: &PodName, replica: &PodName) -> bool {
    let others = situation.topology.members.iter().filter(|member| {
        member.pod != *replica
            && !situation.topology.is_delayed(&member.pod)
            && member.role.value() == Some(&Role::Replica)
            && member.sync != Some(SyncState::Async)
    });
    others.count() < required_replicas(situation, primary)
}

/// Whether commits wait until a failover has attached the other replicas. If those are too few, the
/// engine refuses the failover, lifts the requirement or announces the delay.
pub(crate) fn wait_after_failover(
    situation: &Situation<'_>,
    candidate: &PodName,
    siblings: &[PodName],
) -> bool {
    (1..=siblings.len()).contains(&required_replicas(situation, candidate))
}

/// Judges [`MemberIs::Committing`].
pub(crate) fn judge(situation: &Situation<'_>, primary: &PodName) -> Verdict {
    let topology = &situation.topology;
    if !topology.has_role(primary) {
        return Verdict::unknown(format!("the role of {primary} is unknown"));
    }
    if let Some(rule) = &topology.sync
        && let Some(confirming) = rule.too_few()
    {
        return Verdict::not_yet(format!(
            "{primary} has {confirming} of {} synchronous replicas",
            rule.wanted
        ));
    }
    match topology.finding_about(primary, Code::MinReplicasUnmet) {
        Some(finding) => Verdict::not_yet(finding.message()),
        None => Verdict::Passes,
    }
}
