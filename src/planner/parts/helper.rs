//! The steps of a helper pod that prepares the volumes of a member.

use super::members::member_server;
use crate::engine_api::{HelperTask, Rebuild, RebuildRequest};
use crate::model::{ContainerName, NodeName, PodName, helper_pod_name, writer_pod_name};
use crate::plan::{Check, Effect, HelperIs, HelperPod, HelperVolumes, Step, Timeout, Undo};
use crate::planner::Situation;

/// The timeout for the pod to stop.
const STOP_TIMEOUT: Timeout = Timeout::seconds(120);

/// Asks the engine how a member gets its data onto empty volumes.
pub(crate) fn plan_fill(situation: &Situation<'_>, name: &PodName, is_absent: bool) -> Rebuild {
    let servers: Vec<_> = situation
        .rows()
        .filter_map(|row| member_server(situation, &row.pod).ok())
        .collect();
    let request = RebuildRequest {
        workload: situation.workload,
        name,
        container: &situation.container_of(name),
        is_absent,
        servers: &servers,
    };
    situation.with_answers(|answers| situation.engine.rebuild(answers, &request))
}

/// Runs a helper pod, and deletes it. With new volumes it can be undone; on fenced ones it changes
/// data.
pub(crate) fn steps(
    member: &PodName,
    container: &ContainerName,
    volumes: HelperVolumes,
    node: Option<NodeName>,
    work: &HelperTask,
) -> [Step; 2] {
    let HelperTask {
        description,
        operation,
        input,
        port,
        why,
        timeout,
        ..
    } = work.clone();
    let name = helper_pod_name(member);
    let delete = delete_step(member);
    let undo = match volumes {
        HelperVolumes::Fenced(_) => Undo::Impossible { why: why.into() },
        HelperVolumes::Replacements | HelperVolumes::Whole(_) | HelperVolumes::First => Undo::by(
            delete.effect.clone(),
            delete.applied_when.clone(),
            delete.ensures.clone(),
        ),
    };

    // Without an input, the effect itself waits for the end.
    let mut ensures = Vec::new();
    if input.is_some() {
        ensures.push(Check::Helper(name.clone(), HelperIs::Successful));
    }

    let member = member.clone();
    let container = container.clone();
    let pod = HelperPod {
        name,
        member,
        volumes,
        node,
        container,
        description,
        operation,
        input,
        port,
        records_position: false,
    };
    [
        Step {
            ensures,
            ..Step::idempotent(Effect::RunHelperPod(Box::new(pod)), undo, timeout)
        },
        delete,
    ]
}

pub(crate) fn delete_step(member: &PodName) -> Step {
    deletion(helper_pod_name(member), member)
}

/// Deletes the pod with which a rebuild has provisioned its new volumes.
pub(crate) fn delete_placeholder_step(member: &PodName) -> Step {
    deletion(writer_pod_name(member), member)
}

fn deletion(helper: String, member: &PodName) -> Step {
    let ensures = vec![Check::Helper(helper.clone(), HelperIs::Deleted)];
    let undo = Undo::not_needed("the helper pod is no longer needed");
    let effect = Effect::DeleteHelperPod {
        helper,
        member: member.clone(),
    };
    Step {
        ensures,
        ..Step::idempotent(effect, undo, STOP_TIMEOUT)
    }
}

/// Makes the first of these steps wait for `checks` too.
pub(crate) fn once(checks: impl IntoIterator<Item = Check>, mut steps: Vec<Step>) -> Vec<Step> {
    if let Some(first) = steps.first_mut() {
        first.requires.splice(..0, checks);
        // The member starts during this wait, and may recover for a long time.
        first.timeout = Rebuild::TIMEOUT;
    }
    steps
}
