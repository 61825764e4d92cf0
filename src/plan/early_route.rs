//! Clients reach a restarted primary before its readiness probe has begun.

use serde::{Deserialize, Serialize};

use super::{Effect, ObjectRef, Plan, Progress, Run};
use crate::model::{ContainerName, PodName};
use crate::phrase::list;

/// The Services that publish the pod of a primary while it is not ready yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EarlyRoute {
    pub member: PodName,
    /// The container of the server.
    pub container: ContainerName,
    /// Each selects no other member.
    pub services: Vec<ObjectRef>,
    /// The ports of the pod to which they send clients.
    pub ports: Vec<u16>,
    /// Whether another Service leads to the member only once that is ready.
    pub has_late_clients: bool,
}

/// A stage of an [`EarlyRoute`]. Each can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum RouteStage {
    /// Waits until the pod is ready, or lacks nothing but the first run of its probe.
    Await,
    /// Sets `publishNotReadyAddresses`, unless the pod is ready.
    Open,
    /// Reverts that once the pod is ready, or should have been.
    Close,
    /// Reverts it at once.
    Cancel,
}

impl EarlyRoute {
    /// The Services for a sentence: `service/db and service/db-rw`.
    pub fn service_names(&self) -> String {
        let names: Vec<String> = self
            .services
            .iter()
            .map(|service| format!("service/{}", service.name))
            .collect();
        list(&names)
    }

    pub fn effect(&self, stage: RouteStage) -> Effect {
        Effect::EarlyRoute {
            stage,
            route: Box::new(self.clone()),
        }
    }

    /// What a stage does, in the imperative.
    pub(super) fn describe(&self, stage: RouteStage) -> String {
        let member = &self.member;
        let services = self.service_names();
        match stage {
            RouteStage::Await => format!("wait for {member} to accept connections"),
            RouteStage::Open => format!("let {services} reach {member} before it is ready"),
            RouteStage::Close => format!("restore {services} once {member} is ready"),
            RouteStage::Cancel => format!("unset publishNotReadyAddresses on {services}"),
        }
    }
}

impl Plan {
    /// The number of the step with a stage of its early route, and that route.
    pub fn route_stage(&self, wanted: RouteStage) -> Option<(usize, &EarlyRoute)> {
        for (index, step) in self.steps().enumerate() {
            if let Effect::EarlyRoute { stage, route } = &step.effect
                && *stage == wanted
            {
                return Some((index, route));
            }
        }
        None
    }
}

impl Run {
    /// The early route whose Services may be changed now.
    pub fn open_route(&self) -> Option<&EarlyRoute> {
        let (open, route) = self.plan.route_stage(RouteStage::Open)?;
        let (close, _) = self.plan.route_stage(RouteStage::Close)?;
        if self.progress(open) == Progress::Waiting || self.progress(close) == Progress::Done {
            return None;
        }
        Some(route)
    }
}
