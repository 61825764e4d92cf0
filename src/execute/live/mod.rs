//! Applies a plan to a cluster: hands each effect to the code that sends it.

mod commands;
mod files;
mod helpers;
mod reading;
mod routes;
mod starts;
mod stops;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1 as core;
use tokio::time::Instant;

use self::starts::MAX_UNSCHEDULED;
use crate::cluster::{Cluster, ClusterError, RequestMode};
use crate::collect;
use crate::engines;
use crate::execute::effects::debug::{PodStart, Terminal};
use crate::execute::effects::early_route::Router;
use crate::execute::effects::migrate::{self, FinalCopy};
use crate::execute::effects::next_pod::BlockedMember;
use crate::execute::effects::{
    StageProgress, nodes, replacement, resize, rollout, statefulset, volume_snapshots,
};
use crate::execute::evictions::Eviction;
use crate::execute::head_start::{self, HeadStart};
use crate::execute::preflight::{self, Preflight, Remaining};
use crate::execute::target::{ExecutionTarget, SendError, send_sequentially};
use crate::journal::JournalError;
use crate::model::{ClaimName, Measure, Objection, PodName, Snapshot};
use crate::phrase::{Text, text};
use crate::plan::{Effect, Plan, Process, RequiredReads};
use crate::planner::{Awaited, Delay, Watch};

/// Timeout of a probe for a plan and during its run, unless the user sets one.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a downtime is put off for the sake of its own shortness.
const HEAD_START_TIMEOUT: Duration = Duration::from_secs(3);

/// Applies the effects of one plan to a real cluster.
pub struct LiveCluster<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
    now: fn() -> jiff::Timestamp,
    /// The copy in progress and its remaining amount.
    current_activity: RefCell<Option<(String, Option<Measure>)>>,
    /// The copy of the last changes of a migrated member, if this process has made one.
    final_copy: RefCell<Option<FinalCopy>>,
    /// What the last effect has measured.
    measurement: RefCell<Option<Text>>,
    evictions: RefCell<Vec<Eviction>>,
    /// Why the member that the run has started may lack some of its files.
    files_doubt: RefCell<Option<String>>,
    /// The output of the helper pod that has read each PVC, or the reason for its failure.
    pub(crate) inspections: RefCell<BTreeMap<ClaimName, String>>,
    /// What helper pods have found or done, for the end of the run.
    pub(crate) reports: RefCell<Vec<String>>,
    /// When a released member that has not started was last checked for obstacles.
    start_checked: Cell<Option<Instant>>,
    /// Whether this process has ended the hold of a member, and has not seen its next pod yet.
    has_released: Cell<bool>,
    /// The uid of that pod: no other one has run since the hold.
    first_pod: RefCell<Option<String>>,
    /// The members whose pending pod was replaced because of its requests.
    downsized: RefCell<Vec<PodName>>,
    head_start: HeadStart,
    /// The last snapshot with pods, once the downtime is about to begin.
    earlier: RefCell<Option<Snapshot>>,
    terminal: Option<Terminal<'a>>,
    debug_pod: PodStart,
}

impl<'a> LiveCluster<'a> {
    /// Connects a plan to its cluster.
    pub fn new(cluster: &'a Cluster, plan: &'a Plan, now: fn() -> jiff::Timestamp) -> Self {
        Self {
            cluster,
            plan,
            now,
            current_activity: RefCell::default(),
            final_copy: RefCell::default(),
            measurement: RefCell::default(),
            evictions: RefCell::default(),
            files_doubt: RefCell::default(),
            inspections: RefCell::default(),
            reports: RefCell::default(),
            start_checked: Cell::default(),
            has_released: Cell::default(),
            first_pod: RefCell::default(),
            downsized: RefCell::default(),
            head_start: HeadStart::default(),
            earlier: RefCell::default(),
            terminal: None,
            debug_pod: PodStart::default(),
        }
    }

    /// Lets the plan open the shell of `debug`.
    pub(crate) fn with_terminal(mut self, terminal: Terminal<'a>) -> Self {
        self.terminal = Some(terminal);
        self
    }

    /// A warning for each evicted pod that did not stop cleanly, and the reports of helper pods,
    /// scripts and effects.
    pub fn warnings(&self) -> Vec<String> {
        self.evictions
            .borrow()
            .iter()
            .filter_map(Eviction::kill)
            .chain(self.files_warning())
            .chain(self.cluster.take_warnings())
            .collect()
    }

    async fn apply(&self, effect: &Effect) -> Result<(), SendError> {
        let mode = RequestMode::Apply;
        let cluster = self.cluster;
        let workload = &self.plan.workload;
        let namespace = &self.plan.workload.namespace;

        match effect {
            Effect::SetReplicas { from, to } => {
                Ok(statefulset::scale(cluster, workload, *from, *to, mode).await?)
            }
            Effect::DeleteClaim { claim } => {
                let claims = cluster.namespaced::<core::PersistentVolumeClaim>(namespace);
                Ok(claims.delete(&claim.name, claim.uid.as_str()).await?)
            }
            Effect::SetServiceSelector {
                service,
                key,
                from,
                to,
            } => Box::pin(self.set_selector(service, key, from, to)).await,
            Effect::ReplaceEndpoint { list, from, to, .. } => {
                self.replace_endpoint(list, from, to).await
            }
            Effect::EarlyRoute { stage, route } => {
                let plan = self.plan;
                let router = Router {
                    cluster,
                    plan,
                    route,
                };
                require_done(Box::pin(router.advance(*stage, (self.now)())).await?)
            }
            Effect::Label { pod, key, from, to } => {
                self.label(pod, key, from.as_deref(), to.as_deref()).await
            }
            Effect::Annotate { key, value } => {
                Ok(statefulset::annotate(cluster, workload, key, value, mode).await?)
            }
            Effect::FreezeRollout { set, frozen } => {
                Ok(rollout::freeze(cluster, set, *frozen, mode).await?)
            }
            Effect::SetTemplate { set, from, to } => {
                Ok(rollout::set_template(cluster, set, from, to, mode).await?)
            }
            Effect::Cordon { node, cordoned } => {
                Ok(nodes::cordon(cluster, self.plan, node, *cordoned, mode).await?)
            }
            Effect::Hold { member } => require_done(self.hold(member).begin().await?),
            Effect::Release {
                member,
                awaits_node,
            } => Box::pin(self.release(member, *awaits_node)).await,
            Effect::Fence {
                member,
                volumes,
                fenced,
            } => Box::pin(self.set_fence(member, volumes, *fenced)).await,
            Effect::SetAside { member, volumes } => require_done(
                Box::pin(super::effects::set_aside::advance(
                    self.bindings(),
                    member,
                    volumes,
                ))
                .await?,
            ),
            Effect::OutOfService {
                node,
                tainted,
                member,
            } => Ok(
                nodes::set_out_of_service(cluster, self.plan, node, *tainted, member, mode).await?,
            ),
            Effect::DeletePod { pod, grace_seconds } => self.delete_pod(pod, *grace_seconds).await,
            Effect::DeleteVolume { volume, orphaned } => {
                Ok(migrate::delete_volume(self.bindings(), volume, *orphaned).await?)
            }
            Effect::Evict { pod } => self.evict(pod).await,
            Effect::TestEviction { pod } => self.request_eviction(pod, RequestMode::DryRun).await,
            Effect::Resize(effect) => {
                require_done(Box::pin(resize::advance(cluster, self.plan, effect, mode)).await?)
            }
            Effect::Wait { .. } => Ok(()),
            Effect::FormerTaint { .. } => Err(SendError::Refused(
                "only the version that has planned this step can run it".into(),
            )),
            Effect::SnapshotClaims { claims } => require_done(
                volume_snapshots::create(cluster, workload, &self.plan.id, claims).await?,
            ),
            Effect::Relocate { stage, relocation } => {
                Box::pin(self.run_relocation_stage(*stage, relocation)).await
            }
            Effect::Debug { stage, target } => Box::pin(self.debug(*stage, target)).await,
            Effect::RunHelperPod(helper) => self.run_helper_pod(helper).await,
            Effect::DeleteHelperPod { helper, member } => {
                self.delete_helper_pod(helper, member).await
            }

            Effect::Adopt(effect) => Box::pin(self.adopt(effect)).await,
            Effect::Rebind(rebinding) => require_done(
                Box::pin(replacement::rebind(self.hold(&rebinding.member), rebinding)).await?,
            ),
            Effect::Pipe {
                from,
                into,
                description: _,
            } => Box::pin(self.pipe_between(from, into)).await,
            Effect::PipeToNewPod {
                from,
                member,
                container,
                description: _,
                operation,
            } => {
                statefulset::member_pod(cluster, self.plan, member.as_str()).await?;
                let reader = self.command(member.as_str(), container, operation).await?;
                self.pipe(from, &reader).await
            }
            Effect::Coordinate {
                waiter,
                trigger,
                description: _,
            } => Box::pin(self.coordinate(waiter, trigger, &[]))
                .await
                .map_err(|(_, why)| why),
            Effect::Poolers {
                commands,
                description: _,
            } => self.run_in_poolers(commands).await,
            Effect::Command {
                pod,
                container,
                description: _,
                operation,
            } => self.run(pod, container, operation).await.map(|_| ()),
            Effect::Poll {
                pod,
                container,
                description: _,
                operation,
            } => self.poll(pod, container, operation).await,
        }
    }
}

impl ExecutionTarget for LiveCluster<'_> {
    async fn observe(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        let snapshot = self.read(reads).await?;
        for eviction in self.evictions.borrow_mut().iter_mut() {
            for (set, pod) in collect::members(&snapshot) {
                if eviction.is_of(pod) {
                    eviction.observe(pod, self.server_container(set, pod).as_ref());
                }
            }
        }
        Ok(snapshot)
    }

    async fn observe_while_waiting(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        let snapshot = self.observe(reads).await?;
        self.note_earlier_evictions(&snapshot);
        Box::pin(self.shut_down_evicted(&snapshot)).await;
        Ok(snapshot)
    }

    async fn preflight(&self, first: usize) -> Result<Vec<Objection>, ClusterError> {
        let preflight = Preflight {
            cluster: self.cluster,
            runs: &[Remaining::starting_at(self.plan, first)],
            journals: None,
            now: self.now,
        };
        let outcome = Box::pin(preflight.run()).await?;
        Ok(outcome.into_objections())
    }

    async fn volume_users(&self, first: usize) -> Result<Vec<Objection>, ClusterError> {
        preflight::volume_users(self.cluster, Remaining::starting_at(self.plan, first)).await
    }

    async fn diagnose(
        &self,
        step: usize,
        awaited: &[Awaited],
        watch: &mut Watch,
        waited: Duration,
    ) -> Result<Option<Delay>, ClusterError> {
        let mut delay = None;
        if !awaited.is_empty() {
            let snapshot = Box::pin(self.read_awaited(awaited, waited)).await?;
            delay = watch.judge(awaited, &snapshot, waited);
        }
        let is_hopeless = matches!(delay, Some(Delay::Hopeless(_)));
        if (is_hopeless || waited >= MAX_UNSCHEDULED)
            && let Some(why) = Box::pin(self.hold_for_return(step)).await?
            && !is_hopeless
        {
            return Ok(Some(Delay::Hopeless(why)));
        }
        // Kubernetes starts the member once such a cause is removed, so the wait continues.
        if !is_hopeless
            && let Some(member) = self.plan.member_awaited_in(step)
            && let Some(cause) = Box::pin(self.late_start(&member).cause()).await?
        {
            return Ok(Some(Delay::Explained(cause)));
        }
        Ok(delay)
    }

    async fn create_blocked_pod(
        &self,
        member: &PodName,
        confirm_lock: impl Future<Output = Result<(), JournalError>>,
    ) -> Result<Option<Text>, JournalError> {
        // The waiting step reports failed reads itself.
        let Ok(Some(blocked)) = BlockedMember::find(self.cluster, self.plan, member).await else {
            return Ok(None);
        };
        confirm_lock.await?;

        let awaited = &blocked.awaited;
        if let Err(error) = blocked.create_pod().await {
            return Ok(Some(text!(
                "{member} gets no pod until {awaited} is ready, and this run cannot create it: {}",
                error.message()
            )));
        }
        self.cluster.warn(format!(
            "created pod/{member} from its template: the StatefulSet was waiting for {awaited}"
        ));
        Ok(None)
    }

    async fn prepare_downtime(&self) {
        // Writes are down already, and a member may not respond.
        if self.plan.ends_outage() {
            return;
        }
        let fetch = async |from: &Process| {
            if let Ok(output) = self.run(&from.pod, &from.container, &from.operation).await {
                self.head_start.keep_output(from, output);
            }
        };
        let pods = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        let preparation = async {
            // Before the shells exist, so that these commands take none of them.
            join_all(head_start::constant_inputs(self.plan).map(fetch)).await;
            let (snapshot, (), ()) = tokio::join!(
                self.read(pods),
                self.start_shells(),
                self.head_start.read_services(self.cluster, self.plan)
            );
            // A probe that is sent in vain must be cheap: other engines start a VM for it.
            let engine = engines::by_name(&self.plan.engine);
            if engine.is_some_and(|engine| engine.promoter.is_some()) {
                self.earlier.replace(snapshot.ok());
            }
        };
        // The steps do without what is not ready by then.
        let _ = tokio::time::timeout(HEAD_START_TIMEOUT, preparation).await;
    }

    async fn send(&self, effect: &Effect) -> Result<(), SendError> {
        let started = Instant::now();
        let sent = self.apply(effect).await;
        log(effect, started, sent.as_ref().err());
        sent
    }

    async fn send_all(&self, effects: &[&Effect]) -> Result<(), (usize, SendError)> {
        if let Some((last, preceding)) = effects.split_last()
            && let Effect::Coordinate {
                waiter, trigger, ..
            } = last
        {
            let started = Instant::now();
            let sent = self.coordinate(waiter, trigger, preceding).await;
            log(last, started, sent.as_ref().err().map(|(_, error)| error));
            return sent;
        }
        send_sequentially(self, effects).await
    }

    fn current_activity(&self) -> Option<(String, Option<Measure>)> {
        self.current_activity.borrow().clone()
    }

    fn take_measurement(&self) -> Option<Text> {
        self.measurement.take()
    }

    fn warn(&self, warning: String) {
        self.cluster.warn(warning);
    }

    fn unresponsive_server(&self) -> Option<String> {
        match self.cluster.passing_error() {
            Some(error) if error.needs_login() => {
                Some(format!("{error}: log in again in another terminal"))
            }
            Some(error) if error.is_transient() => Some(error.to_string()),
            Some(_) | None => Some(self.cluster.slowest_request()?.to_string()),
        }
    }

    fn passing_error(&self) -> Option<ClusterError> {
        self.cluster.passing_error()
    }

    async fn wait_to_retry(&self, error: &ClusterError, since: Instant) -> bool {
        self.cluster.wait_to_retry(error, since).await
    }

    fn time_lost(&self) -> Duration {
        self.cluster.time_lost()
    }
}

fn require_done(progress: StageProgress) -> Result<(), SendError> {
    match progress {
        StageProgress::Done => Ok(()),
        StageProgress::Waiting(why) => Err(SendError::RetryLater(why)),
        StageProgress::CopyOutdated(why) => Err(SendError::CopyOutdated(why)),
    }
}

/// Logs one attempt of a step. The message of an error may quote the output of a command, so only
/// its kind is logged.
fn log(effect: &Effect, started: Instant, error: Option<&SendError>) {
    let result: &str = error.map_or("applied", Into::into);
    tracing::debug!(%result, ms = started.elapsed().as_millis(), "step \"{effect}\"");
}

impl From<ClusterError> for SendError {
    fn from(error: ClusterError) -> Self {
        if matches!(error, ClusterError::Outdated(_)) {
            // A controller changed the same object, or a node sent a heartbeat: read it again.
            return Self::RetryLater("the object was modified concurrently; retrying".into());
        }
        if error.is_outcome_unknown() {
            Self::OutcomeUnknown(error.message())
        } else {
            Self::Refused(error.message())
        }
    }
}
