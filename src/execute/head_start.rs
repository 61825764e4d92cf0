//! What is done before a downtime, so that each of its steps takes one round trip.

use std::cell::RefCell;

use itertools::Itertools;
use k8s_openapi::api::core::v1::Service;

use super::effects::statefulset;
use crate::cluster::{Cluster, ExecRequest, Standby, StandbyShells, Stored};
use crate::engines;
use crate::model::ContainerName;
use crate::plan::{DowntimeStage, Effect, ObjectRef, Plan, Process, Step};

/// The shells, outputs and objects that the steps of a downtime will need.
#[derive(Default)]
pub(super) struct HeadStart {
    shells: StandbyShells,
    /// They may be secrets, so they are only kept in memory.
    outputs: RefCell<Vec<(Process, String)>>,
    services: RefCell<Vec<Stored<Service>>>,
}

impl HeadStart {
    /// Starts a shell for the commands of one container, each with whether it reads a line. A shell
    /// stays in its container, so the pod is identified now, and not again when a command is sent.
    pub(super) async fn start_shell(
        &self,
        cluster: &Cluster,
        plan: &Plan,
        pod: &ObjectRef,
        commands: &[(ExecRequest<'_>, bool)],
    ) {
        let opening = engines::opening(commands.iter().map(|(command, _)| command.name));
        let is_planned = async {
            let current = statefulset::member_pod(cluster, plan, &pod.name).await;
            matches!(current, Ok(Some(current)) if current.uid() == pod.uid.as_str())
        };
        // Without it, each command starts on its own.
        let _ = self
            .shells
            .start(cluster, &opening, commands, is_planned)
            .await;
    }

    /// Reads the Services that the downtime redirects.
    pub(super) async fn read_services(&self, cluster: &Cluster, plan: &Plan) {
        let services = cluster.namespaced::<Service>(&plan.workload.namespace);
        for step in steps_in_present_pods(plan) {
            if let Effect::SetServiceSelector { service, .. } = &step.effect
                && let Ok(found) = services.get_same(&service.name, &service.uid).await
            {
                self.services.borrow_mut().push(found);
            }
        }
    }

    pub(super) fn take_service(&self, service: &ObjectRef) -> Option<Stored<Service>> {
        let mut services = self.services.borrow_mut();
        let index = services
            .iter()
            .position(|found| found.uid() == service.uid.as_str())?;
        Some(services.swap_remove(index))
    }

    /// A shell in the pod of the plan that has this command, if one still runs.
    pub(super) fn take_shell(&self, command: &ExecRequest<'_>) -> Option<Standby<'_>> {
        self.shells.take(command)
    }

    pub(super) fn has_shell(&self, pod: &ObjectRef, container: &ContainerName) -> bool {
        self.shells.has(&pod.name, container)
    }

    pub(super) fn keep_output(&self, process: &Process, output: String) {
        self.outputs.borrow_mut().push((process.clone(), output));
    }

    /// The output of a command that has run before the downtime. A further attempt gets none.
    pub(super) fn take_output(&self, process: &Process) -> Option<String> {
        let mut outputs = self.outputs.borrow_mut();
        let index = outputs.iter().position(|(known, _)| known == process)?;
        Some(outputs.swap_remove(index).1)
    }
}

/// The commands of the downtime that may run before it.
pub(super) fn constant_inputs(plan: &Plan) -> impl Iterator<Item = &Process> {
    steps_in_present_pods(plan).filter_map(|step| {
        let Effect::Pipe { from, .. } = &step.effect else {
            return None;
        };
        engines::is_constant(&from.operation).then_some(from)
    })
}

/// The steps of the downtime, until it starts a new pod.
fn steps_in_present_pods(plan: &Plan) -> impl Iterator<Item = &Step> {
    let start = plan.first_step_of(DowntimeStage::Start);
    let numbers = plan.downtime().into_iter().flatten();
    numbers
        .take_while(move |index| Some(*index) != start)
        .filter_map(|index| plan.step(index))
}

/// The commands that the downtime starts, each with whether it reads a line, by their containers.
pub(super) fn commands(plan: &Plan) -> Vec<Vec<(Process, bool)>> {
    let all = steps_in_present_pods(plan).flat_map(|step| commands_of(&step.effect));
    let by_container =
        all.into_group_map_by(|(process, _)| (process.pod.name.clone(), process.container.clone()));
    by_container.into_values().collect()
}

fn commands_of(effect: &Effect) -> Vec<(Process, bool)> {
    if let Effect::Command {
        pod,
        container,
        operation,
        ..
    }
    | Effect::Poll {
        pod,
        container,
        operation,
        ..
    } = effect
    {
        let process = Process {
            pod: pod.clone(),
            container: container.clone(),
            operation: operation.clone(),
        };
        return vec![(process, false)];
    }
    let Effect::Pipe { from, into, .. } = effect else {
        return Vec::new();
    };
    let mut found = vec![(into.clone(), true)];
    if !engines::is_constant(&from.operation) {
        found.push((from.clone(), false));
    }
    found
}
