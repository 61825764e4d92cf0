//! What is done before a downtime, so that each of its steps takes one round trip.

use std::cell::RefCell;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Service;

use super::effects::statefulset;
use crate::cluster::{Cluster, StandbyShell, StandbyShells, Stored};
use crate::engines;
use crate::model::{ContainerName, PodName};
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
    /// Starts a shell for each command of the downtime. A shell stays in its container, so the pod
    /// is identified now, and not again when the command is sent.
    pub(super) async fn start_shells(&self, cluster: &Cluster, plan: &Plan) {
        let start = async |(pod, container): (&ObjectRef, &ContainerName)| {
            let name = PodName(pod.name.clone());
            let shell = cluster
                .start_standby_shell(&plan.workload.namespace, &name, container)
                .await?;
            let current = statefulset::member_pod(cluster, plan, &pod.name).await;
            let is_planned = current.ok()??.uid() == pod.uid.as_str();
            is_planned.then(|| self.shells.keep(name, container.clone(), shell))
        };
        let commands = steps_in_present_pods(plan).flat_map(|step| containers(&step.effect));
        join_all(commands.map(start)).await;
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

    /// A shell in the pod of the plan, if one still runs.
    pub(super) fn take_shell(
        &self,
        pod: &ObjectRef,
        container: &ContainerName,
    ) -> Option<StandbyShell> {
        self.shells.take(&pod.name, container)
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

/// The containers in which an effect starts a command during the downtime.
fn containers(effect: &Effect) -> Vec<(&ObjectRef, &ContainerName)> {
    if let Effect::Command { pod, container, .. } | Effect::Poll { pod, container, .. } = effect {
        return vec![(pod, container)];
    }
    let Effect::Pipe { from, into, .. } = effect else {
        return Vec::new();
    };
    let mut found = vec![(&into.pod, &into.container)];
    if !engines::is_constant(&from.operation) {
        found.push((&from.pod, &from.container));
    }
    found
}
