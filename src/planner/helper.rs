//! The steps of a helper pod that prepares the volumes of a member.

use crate::engine::Rejoin;
use crate::model::{ContainerName, PodName, helper_pod_name};
use crate::plan::{Check, Effect, HelperIs, HelperPod, ObjectRef, Step, Timeout, Undo};

/// The timeout for the pod to stop.
const STOP_TIMEOUT: Timeout = Timeout::seconds(120);

/// Describes the pod, without its PVCs.
pub(super) fn pod(member: &PodName, node: &ObjectRef, container: &ContainerName, rejoin: &Rejoin) -> HelperPod {
    let Rejoin { description, operation, input, port, .. } = rejoin.clone();
    let (name, member, node, container) = (helper_pod_name(member), member.clone(), node.clone(), container.clone());
    HelperPod {
        name,
        member,
        claims: Vec::new(),
        on_new_volumes: false,
        node,
        container,
        description,
        operation,
        input,
        port,
    }
}

pub(super) fn run_step(pod: HelperPod, undo: Undo, timeout: Timeout) -> Step {
    let ensures = vec![Check::Helper(pod.name.clone(), HelperIs::Successful)];
    Step { ensures, ..Step::idempotent(Effect::RunHelperPod(Box::new(pod)), undo, timeout) }
}

pub(super) fn delete_step(member: &PodName) -> Step {
    let helper = helper_pod_name(member);
    let ensures = vec![Check::Helper(helper.clone(), HelperIs::Deleted)];
    let undo = Undo::NotNeeded { why: "the helper pod is no longer needed".to_owned() };
    Step { ensures, ..Step::idempotent(Effect::DeleteHelperPod { helper, member: member.clone() }, undo, STOP_TIMEOUT) }
}
