//! The steps that keep a member down during a run.

use crate::analyze::start_failure;
use crate::model::{PodName, Snapshot};
use crate::plan::{AppliedWhen, Check, Effect, Step, Timeout, Undo};

/// Timeout for a member to start again. Its volumes may have to be attached to another node.
const START_TIMEOUT: Timeout = Timeout::seconds(600);

/// Holds a member before its pod is stopped. The undo waits for `back_when`.
pub(super) fn hold(member: &PodName, back_when: Vec<Check>) -> Step {
    let undo = Undo::by(release(member).effect, AppliedWhen::Idempotent, back_when);
    Step::idempotent(
        Effect::Hold {
            member: member.clone(),
        },
        undo,
        START_TIMEOUT,
    )
}

/// Lets a member start, and does not wait for it.
pub(super) fn release(member: &PodName) -> Step {
    let undo = Undo::NotNeeded {
        why: "a hold is temporary".to_owned(),
    };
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
pub(super) fn start(member: &PodName, started_when: Vec<Check>) -> Step {
    Step {
        effect: Effect::Release {
            member: member.clone(),
            awaits_node: true,
        },
        ensures: started_when,
        ..release(member)
    }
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
    if start_failure(pod).is_some() && pod.revision() != Some(set.status.update_revision.as_str()) {
        return Some("it fails, and its template has changed".to_owned());
    }
    None
}
