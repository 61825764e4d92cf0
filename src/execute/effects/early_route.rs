//! Publishes the pod of a working primary until its readiness probe has run.
//! <https://kubernetes.io/docs/concepts/services-networking/endpoint-slices/#ready>

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Event, Pod, Probe, Service};
use serde_json::{Value, json};

use super::{StageProgress, statefulset};
use crate::cluster::{Api, Cluster, ClusterError, RequestMode, Stored};
use crate::engine_api::clients;
use crate::model::{Answer, EARLY_ROUTE_ANNOTATION};
use crate::phrase::{Quote, text};
use crate::plan::{EarlyRoute, Plan, RouteStage};

const EXEC_TIMEOUT: Duration = Duration::from_secs(5);

/// The defaults of a probe.
/// <https://kubernetes.io/docs/reference/kubernetes-api/workload-resources/pod-v1/#Probe>
const DEFAULT_PERIOD_SECONDS: i32 = 10;
const DEFAULT_FAILURE_THRESHOLD: i32 = 3;

/// The time for a probe to run, and for the kubelet to report its result.
const REPORT_SECONDS: i64 = 10;

pub(in crate::execute) struct Router<'a> {
    pub(in crate::execute) cluster: &'a Cluster,
    pub(in crate::execute) plan: &'a Plan,
    pub(in crate::execute) route: &'a EarlyRoute,
}

/// The state of the member's pod.
enum Readiness {
    Ready,
    /// Only the probe of the server has yet to pass, and it is not overdue.
    Unprobed(Box<Stored<Pod>>),
    /// With the reason.
    NotReady(&'static str),
}

impl Router<'_> {
    /// Does the next part of a stage.
    pub(in crate::execute) async fn advance(
        &self,
        stage: RouteStage,
        now: Timestamp,
    ) -> Result<StageProgress, ClusterError> {
        match stage {
            RouteStage::Await => return self.await_server(now).await,
            RouteStage::Open => self.open(now).await?,
            RouteStage::Close => return self.close(now).await,
            RouteStage::Cancel => self.restore(&self.planned().await?).await?,
        }
        Ok(StageProgress::Done)
    }

    /// Sends the changes of [`RouteStage::Open`] as dry runs.
    pub(in crate::execute) async fn try_open(&self) -> Result<(), ClusterError> {
        let services = self.services().with_mode(RequestMode::DryRun);
        for service in &self.route.services {
            services.patch(&service.name, &self.publication()).await?;
        }
        Ok(())
    }

    async fn await_server(&self, now: Timestamp) -> Result<StageProgress, ClusterError> {
        let EarlyRoute {
            member,
            container,
            ports,
            ..
        } = self.route;
        match self.readiness_for_opening(now).await? {
            Readiness::Ready => return Ok(StageProgress::Done),
            Readiness::NotReady(why) => {
                return Ok(StageProgress::Waiting(text!(
                    "{member} is not ready: {why}"
                )));
            }
            Readiness::Unprobed(_) => {}
        }

        let namespace = &self.plan.workload.namespace;
        let probe = clients::port_probe(container);
        let answer = self
            .cluster
            .exec(namespace, member, &probe, EXEC_TIMEOUT)
            .await;
        if let Answer::Failed(why) = &answer {
            return Ok(StageProgress::Waiting(text!(
                "the ports of {member} are unknown: {}",
                Quote::new(why)
            )));
        }
        Ok(
            match ports
                .iter()
                .find(|port| !clients::listens_on(&answer, **port))
            {
                Some(port) => {
                    StageProgress::Waiting(text!("{member} does not listen on port {port} yet"))
                }
                None => StageProgress::Done,
            },
        )
    }

    async fn open(&self, now: Timestamp) -> Result<(), ClusterError> {
        let pods = self
            .cluster
            .namespaced::<Pod>(&self.plan.workload.namespace);
        let (readiness, pods, services) =
            tokio::try_join!(self.readiness_for_opening(now), pods.list(), self.planned())?;
        let Readiness::Unprobed(own) = readiness else {
            return Ok(());
        };

        for service in &services {
            // Another pod would get clients although it is not ready. This also keeps a forged
            // journal from changing the Service of another workload.
            let selected = pods.iter().filter(|pod| selects(service, pod));
            let is_exclusive = selected.map(Stored::uid).eq([own.uid()]);
            if is_exclusive && !is_publishing(service) {
                self.services()
                    .patch_unchanged(service, self.publication())
                    .await?;
            }
        }
        Ok(())
    }

    async fn close(&self, now: Timestamp) -> Result<StageProgress, ClusterError> {
        let member = &self.route.member;
        let services = self.planned().await?;
        let is_open = services.iter().any(is_publishing);

        // The previous step has waited until the Services had the pod.
        let second_pause = match self.readiness(now).await? {
            Readiness::Unprobed(_) if is_open => {
                let why = text!("writes work; the probe of {member} has not passed yet");
                return Ok(StageProgress::Waiting(why));
            }
            Readiness::Unprobed(_) => Some("no Service publishes it any more"),
            Readiness::NotReady(why) => Some(why),
            Readiness::Ready => None,
        };
        if let Some(why) = second_pause {
            self.cluster.warn(format!(
                "writes paused a second time, because {member} was not ready: {why}"
            ));
        } else {
            self.cluster.note_route_lasted();
        }
        self.restore(&services).await?;
        Ok(StageProgress::Done)
    }

    fn publication(&self) -> Value {
        json!({
            "metadata": {"annotations": {EARLY_ROUTE_ANNOTATION: self.route.member}},
            "spec": {"publishNotReadyAddresses": true},
        })
    }

    /// Restores those of the Services that this program has changed for the member.
    async fn restore(&self, services: &[Stored<Service>]) -> Result<(), ClusterError> {
        let member = self.route.member.as_str();
        for service in services {
            if service.annotation(EARLY_ROUTE_ANNOTATION) != Some(member) {
                continue;
            }
            let patch = json!({
                "metadata": {"uid": service.uid(), "annotations": {EARLY_ROUTE_ANNOTATION: null}},
                "spec": {"publishNotReadyAddresses": null},
            });
            self.services().patch(service.name(), &patch).await?;
        }
        Ok(())
    }

    fn services(&self) -> Api<'_, Service> {
        self.cluster.namespaced(&self.plan.workload.namespace)
    }

    /// The Services of the route that still exist.
    async fn planned(&self) -> Result<Vec<Stored<Service>>, ClusterError> {
        let mut services = self.services().list().await?;
        services.retain(|service| {
            let mut planned = self.route.services.iter();
            planned.any(|planned| planned.uid.as_str() == service.uid())
        });
        Ok(services)
    }

    async fn readiness(&self, now: Timestamp) -> Result<Readiness, ClusterError> {
        let member = self.route.member.as_str();
        Ok(
            match statefulset::member_pod(self.cluster, self.plan, member).await? {
                Some(pod) => Readiness::of(pod, self.route.container.as_str(), now),
                None => Readiness::NotReady("it has no pod"),
            },
        )
    }

    /// A probe that has failed may know more than the plugin. Only an event shows that failure.
    async fn readiness_for_opening(&self, now: Timestamp) -> Result<Readiness, ClusterError> {
        let readiness = self.readiness(now).await?;
        let Readiness::Unprobed(pod) = &readiness else {
            return Ok(readiness);
        };
        let events = self
            .cluster
            .namespaced::<Event>(&self.plan.workload.namespace);
        let fields = format!("involvedObject.uid={},reason=Unhealthy", pod.uid());
        match events.list_selected("fieldSelector", &fields).await {
            Ok(failures) if failures.is_empty() => Ok(readiness),
            Ok(_) => Ok(Readiness::NotReady("a probe has failed")),
            Err(ClusterError::Forbidden { .. }) => {
                Ok(Readiness::NotReady("the results of its probe are unknown"))
            }
            Err(error) => Err(error),
        }
    }
}

impl Readiness {
    fn of(pod: Stored<Pod>, server: &str, now: Timestamp) -> Self {
        if pod.is_terminating() {
            return Self::NotReady("it is terminating");
        }
        if pod.is_ready() {
            return Self::Ready;
        }
        let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else {
            return Self::NotReady("it has not started");
        };
        if spec.readiness_gates.iter().flatten().next().is_some() {
            return Self::NotReady("it has a readiness gate");
        }

        let mut started = None;
        let lists = [&status.init_container_statuses, &status.container_statuses];
        for container in lists.into_iter().flatten().flatten() {
            if container.name != server && !container.ready {
                return Self::NotReady("another container is not ready");
            }
            if container.name == server && container.restart_count > 0 {
                return Self::NotReady("its container has restarted");
            }
            if container.name == server {
                let running = container
                    .state
                    .as_ref()
                    .and_then(|state| state.running.as_ref());
                started = running.and_then(|running| running.started_at.as_ref());
            }
        }
        let Some(started) = started else {
            return Self::NotReady("its container is not running");
        };

        let patience_seconds = spec
            .containers
            .iter()
            .filter(|container| container.name == server)
            .flat_map(|container| [&container.startup_probe, &container.readiness_probe])
            .flatten()
            .map(patience_seconds)
            .max()
            .unwrap_or(0);
        if now.duration_since(started.0) > SignedDuration::from_secs(patience_seconds) {
            return Self::NotReady("its probe has not passed in time");
        }
        Self::Unprobed(Box::new(pod))
    }
}

/// How long after the start of its container a probe must have passed. It may fail as often as, by
/// default, that of a ready pod.
fn patience_seconds(probe: &Probe) -> i64 {
    let delay = probe.initial_delay_seconds.unwrap_or(0);
    let period = probe.period_seconds.unwrap_or(DEFAULT_PERIOD_SECONDS);
    let runs = DEFAULT_FAILURE_THRESHOLD.max(probe.success_threshold.unwrap_or(1));
    i64::from(delay) + i64::from(period) * i64::from(runs) + REPORT_SECONDS
}

fn is_publishing(service: &Stored<Service>) -> bool {
    service.json()["spec"]["publishNotReadyAddresses"] == true
}

fn selects(service: &Service, pod: &Stored<Pod>) -> bool {
    let Some(selector) = service
        .spec
        .as_ref()
        .and_then(|spec| spec.selector.as_ref())
    else {
        return false;
    };
    !selector.is_empty()
        && selector
            .iter()
            .all(|(key, value)| pod.label(key) == Some(value))
}
