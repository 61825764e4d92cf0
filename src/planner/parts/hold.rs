//! The steps that keep a member down during a run.

use crate::analyze::facts::scheduling;
use crate::analyze::start_failure;
use crate::model::{Node, PodManagement, PodName, Snapshot};
use crate::plan::{AppliedWhen, Check, Effect, MemberIs, ObjectRef, Rebinding, Step, Undo};
use crate::planner::{START_TIMEOUT, Situation};

/// Holds a member before its pod is stopped. The undo waits for `rejoined_when`.
pub(crate) fn hold(member: &PodName, rejoined_when: Vec<Check>) -> Step {
    let undo = Undo::by(
        release(member).effect,
        AppliedWhen::Idempotent,
        unless_failing(member, rejoined_when),
    );
    Step::idempotent(
        Effect::Hold {
            member: member.clone(),
        },
        undo,
        START_TIMEOUT,
    )
}

/// Ends a wait for these checks, if there are any, once the member cannot start.
pub(crate) fn unless_failing(member: &PodName, mut checks: Vec<Check>) -> Vec<Check> {
    if !checks.is_empty() {
        checks.push(Check::Member(member.clone(), MemberIs::NotFailing));
    }
    checks
}

/// Lets a member start, and does not wait for it.
pub(crate) fn release(member: &PodName) -> Step {
    let undo = Undo::not_needed("a hold is temporary");
    Step::idempotent(
        Effect::Release {
            member: member.clone(),
            awaits_node: false,
        },
        undo,
        START_TIMEOUT,
    )
}

/// Lets a member start with other volumes, and waits for `started_when`.
pub(crate) fn start(member: &PodName, started_when: Vec<Check>) -> Step {
    Step {
        effect: Effect::Release {
            member: member.clone(),
            awaits_node: true,
        },
        ensures: started_when,
        ..release(member)
    }
}

/// Whether the controller may wait for a lower ordinal before it creates the next pod of a member.
/// Older controllers stop at a held pod even with `Parallel`, such as the one `held_by_plan`.
pub(crate) fn may_wait_for_lower_ordinal(
    situation: &Situation<'_>,
    member: &PodName,
    held_by_plan: Option<&PodName>,
) -> bool {
    let set = situation.set_of(member.as_str());
    let Some(ordinal) = set.ordinal_of(member.as_str()) else {
        return false;
    };
    if set.pod_management == PodManagement::OrderedReady {
        return ordinal > set.first_ordinal;
    }
    (set.first_ordinal..ordinal).any(|lower| {
        let name = set.pod_name(lower);
        held_by_plan == Some(&name)
            || situation
                .pod(&name)
                .is_some_and(|pod| pod.is_held() || pod.is_fenced())
    })
}

/// Why the pod of a released member can never start on its node, although a new one could.
pub fn why_pod_must_be_replaced(
    snapshot: &Snapshot,
    member: &PodName,
    node: &str,
) -> Option<String> {
    let set = snapshot
        .workloads
        .iter()
        .find(|set| set.has_member(member.as_str()))?;
    let pod = snapshot
        .pods_of(&[set])
        .into_iter()
        .find(|pod| pod.name() == *member)?;

    // After a restart of the API server, the scheduler may still know the old volumes.
    if pod.phase == "Pending"
        && let Some(volume) = snapshot.volume_out_of_reach(member, node)
    {
        return Some(format!("node/{node} cannot mount pv/{}", volume.meta.name));
    }

    // The controller does not replace a failing pod when its template is corrected.
    let next_revision = if set.is_below_partition(set.ordinal_of(member.as_str())?) {
        &set.status.current_revision
    } else {
        &set.status.update_revision
    };
    if start_failure(pod).is_some() && pod.revision() != Some(next_revision.as_str()) {
        return Some("it fails, and its template has changed".to_owned());
    }
    None
}

/// Whether a node that accepts pods can mount the old volumes of a member, and not its new ones.
/// Otherwise the scheduler would not place it with the old ones either.
pub fn has_node_of_its_own(snapshot: &Snapshot, rebinding: &Rebinding) -> bool {
    let member = rebinding.member.as_str();
    let Some(set) = snapshot.workloads.iter().find(|set| set.has_member(member)) else {
        return false;
    };
    let can_mount = |node: &Node, planned: &ObjectRef| {
        let mut volumes = snapshot.volumes.iter();
        volumes.any(|volume| volume.meta.uid == planned.uid && volume.is_accessible_from(node))
    };
    let stopped = [&rebinding.member, &rebinding.source];
    snapshot.nodes.iter().any(|node| {
        let mut claims = rebinding.claims.iter();
        claims.clone().all(|claim| can_mount(node, &claim.from))
            && !claims.all(|claim| can_mount(node, &claim.to))
            && scheduling::conflicts(snapshot, set, &[], node, &stopped).is_empty()
    })
}
