//! Checks of who accepts writes.

use super::situation_of;
use crate::model::{Code, Objection, ObjectionKind, PodName, Resource, Rule, Snapshot, Verdict};
use crate::plan::{Effect, Plan, RequiredReads, RolesHave, VolumeChoice, WritableReplica};
use crate::planner::Situation;

pub(super) fn describe(have: &RolesHave) -> String {
    match have {
        RolesHave::Primary(pod) => format!("{pod} is the primary"),
        RolesHave::PrimaryOtherThan(pod) => format!("a member other than {pod} is the primary"),
        RolesHave::NoPrimaryExcept { .. } => "no other member is the primary".to_owned(),
        RolesHave::NoSuccessorOf(pod) => {
            format!("no other member was promoted while {pod} was down")
        }
        RolesHave::NoUnknownExcept(_) => "the roles of the other members are known".to_owned(),
    }
}

pub(super) fn reads() -> RequiredReads {
    RequiredReads {
        pods: true,
        members: true,
        ..RequiredReads::default()
    }
}

pub(super) fn judge(situation: &Situation<'_>, plan: &Plan, have: &RolesHave) -> Verdict {
    match have {
        RolesHave::Primary(pod) => is_primary(situation, pod),
        RolesHave::PrimaryOtherThan(pod) => has_other_primary(situation, pod),
        RolesHave::NoPrimaryExcept {
            unless_managed: true,
            ..
        } if !situation.topology.has_manual_roles() => Verdict::Passes,
        RolesHave::NoPrimaryExcept { pods, .. } => has_no_primary_except(situation, pods),
        RolesHave::NoSuccessorOf(pod) => is_not_replaced(situation, plan, pod),
        RolesHave::NoUnknownExcept(_) if plan.accepts(Rule::NotPromoted) => Verdict::Passes,
        RolesHave::NoUnknownExcept(pods) => are_other_roles_known(situation, plan, pods),
    }
}

fn is_primary(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    if situation.is_primary(pod) || !situation.topology.has_manual_roles() {
        return Verdict::Passes;
    }
    match situation
        .topology
        .member(pod)
        .and_then(|member| member.role.value())
    {
        Some(role) => Verdict::broken(format!(
            "{pod} is no longer the primary: its role is {}",
            role.word()
        )),
        None => Verdict::unknown(format!("the role of {pod} is unknown")),
    }
}

fn has_other_primary(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    if situation
        .topology
        .primaries()
        .any(|primary| primary.pod != *pod)
    {
        Verdict::Passes
    } else if situation.is_primary(pod) {
        Verdict::broken(format!(
            "{pod} is the primary: its newest data may exist only there"
        ))
    } else {
        Verdict::unknown("no member is known to be the primary")
    }
}

fn has_no_primary_except(situation: &Situation<'_>, pods: &[PodName]) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Verdict::unknown(gap.to_string());
    }
    let other = situation
        .topology
        .primaries()
        .find(|member| !pods.contains(&member.pod) && !situation.is_sharded());
    match other {
        Some(member) => Verdict::broken(format!("{} is the primary now", member.pod)),
        None => Verdict::Passes,
    }
}

pub(in crate::planner) fn is_not_replaced(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &PodName,
) -> Verdict {
    // With another volume, the member gets the role that is stored there.
    let keeps_volume =
        matches!(plan.volume, None | Some(VolumeChoice::Current)) && !plan.accepts(Rule::OldRole);
    if keeps_volume
        && situation
            .topology
            .member(pod)
            .is_some_and(|member| member.role.value().is_some())
    {
        return Verdict::Passes;
    }

    let verdict = has_no_primary_except(situation, std::slice::from_ref(pod));
    let Verdict::Fails(Objection {
        kind: ObjectionKind::Permanent,
        reason: why,
        ..
    }) = verdict
    else {
        return verdict;
    };
    Verdict::broken(format!("{why}: {pod} would start as a second primary"))
}

fn are_other_roles_known(situation: &Situation<'_>, plan: &Plan, pods: &[PodName]) -> Verdict {
    let hint = "if nobody has promoted that member, override with --allow unknown-role";
    match possible_primary_except(situation, plan, pods) {
        Some(why) => Verdict::unknown(format!("{why}; {hint}")),
        None => Verdict::Passes,
    }
}

/// Names a replica that accepts writes while `primary` is stopped or demoted.
pub fn writable_replica(plan: &Plan, snapshot: &Snapshot, primary: &PodName) -> Option<String> {
    writable_replica_except(
        &situation_of(plan, snapshot)?,
        plan,
        std::slice::from_ref(primary),
    )
}

/// Names a member that may have been promoted while `primary` was stopped or demoted.
pub fn possible_other_primary(
    plan: &Plan,
    snapshot: &Snapshot,
    primary: &PodName,
) -> Option<String> {
    possible_primary_except(
        &situation_of(plan, snapshot)?,
        plan,
        std::slice::from_ref(primary),
    )
}

fn possible_primary_except(
    situation: &Situation<'_>,
    plan: &Plan,
    pods: &[PodName],
) -> Option<String> {
    if !may_be_replaced(situation, pods) {
        return None;
    }
    if let Some(writable) = writable_replica_except(situation, plan, pods) {
        return Some(writable);
    }

    let mut others = situation
        .rows()
        .filter(|row| row.wanted && !pods.contains(&row.pod));
    let unknown = others.find(|row| row.role.value().is_none())?;
    Some(format!("the role of {} is unknown", unknown.pod))
}

fn writable_replica_except(
    situation: &Situation<'_>,
    plan: &Plan,
    pods: &[PodName],
) -> Option<String> {
    if !may_be_replaced(situation, pods) {
        return None;
    }
    let promoted = situation.writable_replicas().into_iter().find(|replica| {
        !pods.contains(&replica.pod) && !is_used_as_before(situation, plan, replica)
    })?;
    let topology = &situation.topology;
    let finding = topology.finding_about(&promoted.pod, Code::ReplicaWritable)?;
    Some(finding.message())
}

/// A replica that was writable before the run shows a promotion only by its use: writes of its own,
/// or a Service that somebody else has pointed to it.
fn is_used_as_before(situation: &Situation<'_>, plan: &Plan, now: &WritableReplica) -> bool {
    let Some(before) = plan.writable_replicas.iter().find(|one| one.pod == now.pod) else {
        return false;
    };
    let is_moved_by_run = |name: &String| {
        plan.steps().any(|step| {
            matches!(&step.effect, Effect::SetServiceSelector { service, from, to, .. }
                if service.name == *name && [from, to].contains(&&now.pod.0))
        })
    };
    let mut new_services = now
        .services
        .iter()
        .filter(|one| !before.services.contains(one));
    let own_writes = situation
        .topology
        .finding_about(&now.pod, Code::ErrantTransactions);
    situation.snapshot.has_read(Resource::Services)
        && new_services.all(is_moved_by_run)
        && own_writes.is_none()
}

fn may_be_replaced(situation: &Situation<'_>, pods: &[PodName]) -> bool {
    !pods.iter().any(|pod| situation.is_primary(pod)) && situation.topology.has_manual_roles()
}
