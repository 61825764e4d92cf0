//! Executes a plan on a cluster.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1 as core;
use serde_json::json;
use tokio::time::Instant;

use super::effects::binding::Bindings;
use super::effects::debug::{Debugger, PodStart, Terminal};
use super::effects::early_route::Router;
use super::effects::fence::{self, Fence};
use super::effects::helper::{self, HelperState};
use super::effects::hold::Hold;
use super::effects::migrate::{self, FinalCopy, Migration, VolumeCopy};
use super::effects::mover::read_program;
use super::effects::next_pod::BlockedMember;
use super::effects::{
    StageProgress, adoption, nodes, replacement, resize, rollout, routing, statefulset,
    volume_snapshots,
};
use super::evictions::Eviction;
use super::head_start::{self, HeadStart};
use super::late_start::{LateStart, USUAL_START};
use super::preflight::{self, Preflight, Remaining};
use super::target::{ExecutionTarget, SendError, send_sequentially};
use crate::cluster::{
    Cluster, ClusterError, ExecRequest, RequestMode, Scope, StandbyShell, Stored,
};
use crate::collect::{self, Keep, Probing, ReadRequest};
use crate::engine::Places;
use crate::engine::data_directory::VolumeContent;
use crate::journal::JournalError;
use crate::model::{
    AddressList, ClaimName, ContainerName, HOLD_FINALIZER, Known, Measure, Objection, Outcome, Pod,
    PodName, Probe, RecipientKind, Script, Snapshot, UNREADABLE, Workload,
};
use crate::phrase::{Quote, Text, text};
use crate::plan::{
    Adoption, AdoptionStage, BoundVolume, DebugStage, DebugTarget, DowntimeStage, Effect,
    EndpointTarget, HELPER_INPUT, HelperPod, HelperVolumes, ObjectRef, Operation, Plan, Process,
    Relocation, RequiredReads, Stage, Step, Timeout,
};
use crate::planner::{Awaited, Delay, EVENTS_AFTER, Watch};
use crate::{engines, planner};

/// Timeout of a probe for a plan and during its run, unless the user sets one.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of a command. Longer operations must run in the background and be polled by a check.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of a command that cannot be polled, such as a checkpoint.
const SLOW_COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// Short, because the command is repeated, and the node may have failed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a downtime is put off for the sake of its own shortness.
const HEAD_START_TIMEOUT: Duration = Duration::from_secs(3);

/// How long writes wait for the scheduler, if the primary has other volumes to return to.
const MAX_UNSCHEDULED: Duration = Duration::from_secs(10);

/// Writes a line from its standard input to the file $1, readable only by its owner.
const SAVE_LINE: &str = r#"umask 077
IFS= read -r line && printf '%s\n' "$line" >"$1.new" && mv "$1.new" "$1" && echo ok"#;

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
            .chain(self.cluster.take_warnings())
            .collect()
    }

    fn read_request(&self, reads: RequiredReads) -> ReadRequest {
        // A complete read finds the other StatefulSets itself, and fails if a named one was
        // deleted.
        let names = if reads.everything {
            vec![self.plan.workload.name.clone()]
        } else {
            self.plan
                .statefulsets()
                .map(|set| set.name.clone())
                .collect()
        };
        ReadRequest {
            scope: Scope::One(self.plan.workload.namespace.clone()),
            names,
            labels: None,
            node: None,
            probe: Probing::Repeatedly(
                self.plan
                    .probe_timeout
                    .map_or(PROBE_TIMEOUT, Timeout::duration),
            ),
            configuration: reads.configuration.then_some(Places::Exact),
            preconditions: false,
            rejected_logins: None,
            usage: reads.usage,
            attachments: reads.attachments,
            container: self.plan.container.clone(),
            engine: Some(self.plan.engine.clone()),
            hooks: true,
        }
    }

    async fn read(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        let request = self.read_request(reads);
        let mut snapshot = Box::pin(self.read_without_files(&request, reads)).await?;
        if reads.files {
            Box::pin(collect::survey_members(
                self.cluster,
                &request,
                &mut snapshot,
            ))
            .await;
        }
        Ok(snapshot)
    }

    async fn read_without_files(
        &self,
        request: &ReadRequest,
        reads: RequiredReads,
    ) -> Result<Snapshot, ClusterError> {
        if !reads.everything {
            let earlier = self.earlier.borrow().clone();
            let now = (self.now)();
            let reading = collect::read_part(self.cluster, request, reads, earlier.as_ref(), now);
            let snapshot = Box::pin(reading).await?;
            if earlier.is_some() && (reads.pods || reads.members) {
                self.earlier.replace(Some(snapshot.clone()));
            }
            return Ok(snapshot);
        }

        let mut collected =
            collect::read_cluster(self.cluster, request, Keep::Nothing, (self.now)(), &|_| ())
                .await?;
        collect::probe_members(self.cluster, request, &mut collected, &|_| ()).await;
        collect::require_examinable(&collected.snapshot)?;
        if reads.data_loss
            && let Some((pod, probe)) = planner::data_loss_probe(self.plan, &collected.snapshot)
        {
            collect::measure_data_loss(self.cluster, &mut collected.snapshot, pod, &probe).await;
        }
        Ok(collected.snapshot)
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

    fn hold<'h>(&'h self, member: &'h PodName) -> Hold<'h> {
        Hold {
            cluster: self.cluster,
            plan: self.plan,
            member,
        }
    }

    fn bindings(&self) -> Bindings<'_> {
        Bindings {
            cluster: self.cluster,
            plan: self.plan,
        }
    }

    async fn set_fence(
        &self,
        member: &PodName,
        volumes: &[BoundVolume],
        fenced: bool,
    ) -> Result<(), SendError> {
        let fence = Fence {
            bindings: self.bindings(),
            volumes,
        };
        if !fenced {
            require_done(fence.lift().await?)?;
            self.hold(member).release().await?;
            return Ok(());
        }
        if volumes.is_empty() {
            return require_done(fence::raise_on_pod(self.hold(member), (self.now)()).await?);
        }
        require_done(fence.raise().await?)
    }

    async fn release(&self, member: &PodName, awaits_node: bool) -> Result<(), SendError> {
        let hold = self.hold(member);
        if !awaits_node {
            hold.release().await?;
            return Ok(());
        }

        let mut found = hold.pod().await?;
        if let Some(pod) = &found
            && hold.remove_from(pod).await?
        {
            self.has_released.set(true);
            found = hold.pod().await?;
        }
        let Some(pod) = found.filter(|pod| !pod.is_terminating()) else {
            return Err(self
                .not_created(member, text!("{member} is not created yet"))
                .await);
        };
        if self.has_released.take() {
            self.first_pod.replace(Some(pod.uid().to_owned()));
        }
        let Some(node) = pod.node() else {
            let why = pod
                .scheduling_failure()
                .map(|why| format!(" ({why})"))
                .unwrap_or_default();
            return Err(self
                .not_scheduled(member, text!("{member} is not scheduled yet{why}"))
                .await);
        };
        if pod.is_ready() {
            return Ok(());
        }

        let reads = RequiredReads {
            pods: true,
            claims: true,
            ..RequiredReads::default()
        };
        let mut snapshot = Box::pin(self.observe(reads)).await?;
        collect::read_placement_of(self.cluster, &mut snapshot, member).await?;
        let Some(why) = planner::why_pod_must_be_replaced(&snapshot, member, node) else {
            return Ok(());
        };
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        pods.delete(pod.name(), pod.uid()).await?;
        Err(SendError::RetryLater(text!(
            "{member} gets another pod: {why}"
        )))
    }

    async fn read_placement(&self) -> Result<Snapshot, ClusterError> {
        let reads = RequiredReads {
            pods: true,
            claims: true,
            volumes: true,
            every_node: true,
            ..RequiredReads::default()
        };
        Box::pin(self.observe(reads)).await
    }

    /// Reads what [`Watch::judge`] needs. A wait may take hours, so the lists of the whole cluster
    /// are read only for a pod without a node.
    async fn read_awaited(
        &self,
        awaited: &[Awaited],
        waited: Duration,
    ) -> Result<Snapshot, ClusterError> {
        let pods = RequiredReads {
            pods: true,
            helper_pods: true,
            ..RequiredReads::default()
        };
        let mut snapshot = Box::pin(self.read(pods)).await?;

        let mut nodes = BTreeSet::new();
        let mut is_unscheduled = false;
        let mut is_late = false;
        for need in awaited {
            if let Awaited::Node(node) = need {
                nodes.insert(node.clone());
            } else if let Some(pod) = need.delayed_pod(&snapshot) {
                nodes.extend(pod.node.clone());
                is_unscheduled |= pod.node.is_none();
                is_late = true;
            }
            is_late |= need.lacks_pod(&snapshot);
        }

        if is_unscheduled {
            let claims = RequiredReads {
                claims: true,
                ..pods
            };
            let placement = RequiredReads {
                volumes: true,
                every_node: true,
                ..claims
            };
            snapshot = match Box::pin(self.read(placement)).await {
                Err(ClusterError::Forbidden { .. }) => Box::pin(self.read(claims)).await?,
                read => read?,
            };
        } else {
            Box::pin(collect::read_nodes(self.cluster, &mut snapshot, nodes)).await?;
        }
        if is_late && waited >= EVENTS_AFTER {
            let scope = Scope::One(self.plan.workload.namespace.clone());
            Box::pin(collect::read_warnings(self.cluster, &scope, &mut snapshot)).await?;
        }
        Ok(snapshot)
    }

    /// True once in each [`USUAL_START`] of a wait.
    fn is_start_overdue(&self) -> bool {
        let since = self.start_checked.get().unwrap_or_else(Instant::now);
        let is_overdue = since.elapsed() >= USUAL_START;
        self.start_checked
            .set(if is_overdue { None } else { Some(since) });
        is_overdue
    }

    /// Replaces the pod of a released member that gets no node, if that helps.
    async fn not_scheduled(&self, member: &PodName, why: Text) -> SendError {
        if self.is_start_overdue() && Box::pin(self.replace_oversized_pod(member)).await == Ok(true)
        {
            return SendError::RetryLater(text!("{member} gets another pod, which requests less"));
        }
        SendError::RetryLater(why)
    }

    /// Holds the primary of a switchover by exchange again, if this step waits for its node, it has
    /// never run with its new volumes, and its own ones are on another node. The hold is the proof
    /// by which the run, or a later `undo`, returns it to those. Returns the scheduler's reason.
    async fn hold_for_return(&self, step: usize) -> Result<Option<Text>, ClusterError> {
        let plan = self.plan;
        let (Some(primary), Some((_, rebinding))) =
            (plan.exchanged_primary(), plan.rebindings().next())
        else {
            return Ok(None);
        };
        if plan.ends_outage() || plan.first_step_of(DowntimeStage::Start) != Some(step) {
            return Ok(None);
        }
        let found = self.hold(primary).pod().await?;
        let Some(pod) = &found.filter(|pod| pod.node().is_none() && !pod.is_terminating()) else {
            return Ok(None);
        };

        let mut is_first = self.first_pod.borrow().as_deref() == Some(pod.uid());
        let claims = self
            .cluster
            .namespaced::<core::PersistentVolumeClaim>(&plan.workload.namespace);
        for planned in &rebinding.claims {
            let claim = claims.get(&planned.name).await?;
            // The controller creates a deleted PVC again, together with the pod.
            if claim.volume_name() != planned.to.name {
                return Ok(None);
            }
            is_first |= pod.metadata.creation_timestamp <= claim.metadata.creation_timestamp;
        }
        if !is_first || !planner::has_node_of_its_own(&self.read_placement().await?, rebinding) {
            return Ok(None);
        }
        self.hold(primary).add(pod, HOLD_FINALIZER).await?;
        Ok(Some(text!(
            "{primary} is not scheduled with the volumes of {} ({})",
            rebinding.source,
            pod.pending_reason()
        )))
    }

    /// Ends the wait for a released member if a policy or a quota has appeared since the preflight.
    async fn not_created(&self, member: &PodName, why: Text) -> SendError {
        if !self.is_start_overdue() {
            return SendError::RetryLater(why);
        }

        match Box::pin(self.late_start(member).why_not_created()).await {
            Ok(Some(cause)) => SendError::Refused(text!("{}: {}", why, cause)),
            Ok(None) => SendError::RetryLater(why),
            Err(error) => SendError::RetryLater(text!("{}; {}", why, error.message())),
        }
    }

    fn late_start<'s>(&'s self, member: &'s PodName) -> LateStart<'s> {
        LateStart {
            cluster: self.cluster,
            plan: self.plan,
            member,
            now: self.now,
        }
    }

    /// Deletes an unscheduled pod that requests more than its successor would, and returns whether
    /// it has. Only once: a webhook may treat the controller differently from this user.
    async fn replace_oversized_pod(&self, member: &PodName) -> Result<bool, ClusterError> {
        if self.downsized.borrow().contains(member) {
            return Ok(false);
        }
        let Some(pod) = self.hold(member).pod().await? else {
            return Ok(false);
        };
        if pod.node().is_some() || !preflight::is_oversized(self.cluster, self.plan, &pod).await? {
            return Ok(false);
        }

        let unchanged = json!({"preconditions": {"resourceVersion": pod.version()}});
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        pods.delete_with(pod.name(), pod.uid(), unchanged).await?;
        self.downsized.borrow_mut().push(member.clone());
        Ok(true)
    }

    /// Deletes the pod of a member. A forced deletion does not wait until the containers have
    /// stopped, so it is used only while the kubelet cannot confirm their end.
    /// <https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/>
    async fn delete_pod(&self, pod: &ObjectRef, mut grace_seconds: u32) -> Result<(), SendError> {
        statefulset::member_pod(self.cluster, self.plan, &pod.name).await?;
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);

        if grace_seconds == 0 {
            // The out-of-service taint may have removed the pod.
            let Some(found) = pods.find_same(&pod.name, &pod.uid).await? else {
                return Ok(());
            };
            let nodes = self.cluster.cluster_scoped::<core::Node>();
            if let Some(name) = found.node()
                && let Some(node) = nodes.find(name).await?
                && node.is_ready()
            {
                grace_seconds = 1;
            } else {
                // A finalizer of an earlier run would keep the pod. The volumes are fenced instead.
                self.hold(&pod.name.as_str().into()).release().await?;
            }
        }

        pods.delete_with(
            &pod.name,
            pod.uid.as_str(),
            json!({"gracePeriodSeconds": grace_seconds}),
        )
        .await?;

        if grace_seconds > 1 {
            self.evictions.borrow_mut().push(Eviction::begin(
                pod.clone(),
                Duration::from_secs(grace_seconds.into()),
            ));
        }
        Ok(())
    }

    async fn label(
        &self,
        pod: &ObjectRef,
        key: &str,
        from: Option<&str>,
        to: Option<&str>,
    ) -> Result<(), SendError> {
        let new = self.recreated_pod(pod).await?;
        // A new pod has only the labels of its template.
        let (pod_ref, from) = match &new {
            Some(new) => (
                ObjectRef::of(&new.meta),
                new.meta.labels.get(key).map(String::as_str),
            ),
            None => (pod.clone(), from),
        };
        let namespace = &self.plan.workload.namespace;
        routing::set_label(
            self.cluster,
            namespace,
            &pod_ref,
            key,
            from,
            to,
            RequestMode::Apply,
        )
        .await
        .map_err(SendError::from)
    }

    async fn set_selector(
        &self,
        service: &ObjectRef,
        key: &str,
        from: &str,
        to: &str,
    ) -> Result<(), SendError> {
        let (cluster, namespace) = (self.cluster, &self.plan.workload.namespace);
        if let Some(read) = self.head_start.take_service(service)
            && routing::set_selector_as_read(cluster, namespace, &read, key, from, to).await?
        {
            return Ok(());
        }
        let mode = RequestMode::Apply;
        Ok(routing::set_selector(cluster, namespace, service, key, from, to, mode).await?)
    }

    async fn replace_endpoint(
        &self,
        list: &AddressList,
        from: &EndpointTarget,
        to: &EndpointTarget,
    ) -> Result<(), SendError> {
        let current_from = self.current_endpoint(from).await.ok();
        let to = self.current_endpoint(to).await?;
        let from: Vec<&EndpointTarget> = std::iter::once(from).chain(&current_from).collect();
        Ok(routing::replace_endpoint(
            self.cluster,
            &self.plan.workload.namespace,
            list,
            &from,
            &to,
            RequestMode::Apply,
        )
        .await?)
    }

    /// The current address of a planned endpoint. It changes when the pod is recreated.
    async fn current_endpoint(
        &self,
        planned: &EndpointTarget,
    ) -> Result<EndpointTarget, SendError> {
        let name = &planned.pod.name;
        let no_address = || SendError::RetryLater(text!("{name} has no address yet"));
        let current = statefulset::member_pod(self.cluster, self.plan, name).await?;
        if let Some(pod) = self.successor(&planned.pod, current.as_ref()).await? {
            return EndpointTarget::of(&pod).ok_or_else(no_address);
        }

        // A journal can name any address and node beside the uid of a real pod.
        let pod = current.ok_or_else(no_address)?;
        let address = pod
            .status
            .as_ref()
            .and_then(|status| status.pod_ip.as_deref());
        Ok(EndpointTarget {
            pod: planned.pod.clone(),
            address: address.ok_or_else(no_address)?.to_owned(),
            node: pod.node().ok_or_else(no_address)?.into(),
        })
    }

    async fn evict(&self, pod: &ObjectRef) -> Result<(), SendError> {
        let pod = match self.recreated_pod(pod).await? {
            Some(new) => ObjectRef::of(&new.meta),
            None => pod.clone(),
        };

        // Only a shutdown command needs the pods.
        let pods = engines::by_name(&self.plan.engine)
            .is_some_and(|engine| engine.shutdown_command().is_some());
        let snapshot = Box::pin(self.observe(RequiredReads {
            pods,
            ..RequiredReads::default()
        }))
        .await?;

        let namespace = &self.plan.workload.namespace;
        let is_evicted = self
            .cluster
            .evict(namespace, &pod.name, pod.uid.as_str(), RequestMode::Apply)
            .await?;
        if !is_evicted {
            return Err(SendError::RetryLater(
                "a PDB does not allow the eviction now".into(),
            ));
        }

        if let Some(set) = snapshot
            .workloads
            .iter()
            .find(|set| set.ordinal_of(&pod.name).is_some())
        {
            self.evictions.borrow_mut().push(Eviction::begin(
                pod,
                Duration::from_secs(set.grace_seconds().into()),
            ));
            self.shut_down_evicted(&snapshot).await;
        }
        Ok(())
    }

    async fn adopt(&self, effect: &Adoption) -> Result<(), SendError> {
        let progress = Box::pin(adoption::advance(self.hold(&effect.member), effect)).await?;
        if effect.stage == AdoptionStage::Stop {
            Box::pin(self.shut_down(&effect.member)).await?;
        }
        require_done(progress)
    }

    /// Treats the terminating pod of a member like one that this run has evicted.
    async fn shut_down(&self, member: &PodName) -> Result<(), ClusterError> {
        let reads = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        let snapshot = Box::pin(self.observe(reads)).await?;
        for (set, pod) in collect::members(&snapshot) {
            let mut evictions = self.evictions.borrow_mut();
            let is_stopping = pod.meta.deleting.is_some() && !pod.is_held_down();
            if pod.name() == *member
                && is_stopping
                && !evictions.iter().any(|known| known.is_of(pod))
            {
                let grace = Duration::from_secs(set.grace_seconds().into());
                evictions.push(Eviction::begin(ObjectRef::of(&pod.meta), grace));
            }
        }
        self.shut_down_evicted(&snapshot).await;
        Ok(())
    }

    /// Makes the servers of evicted pods stop cleanly. The command is repeated while they run,
    /// because a preStop hook may delay their stop signal. It ends with its container, so its
    /// result is ignored: [`Self::warnings`] reports the servers that were killed.
    /// <https://kubernetes.io/docs/concepts/containers/container-lifecycle-hooks/>
    async fn shut_down_evicted(&self, snapshot: &Snapshot) {
        let Some(engine) = engines::by_name(&self.plan.engine) else {
            return;
        };
        let is_stopping = |pod: &Pod| {
            self.evictions
                .borrow()
                .iter()
                .any(|eviction| eviction.is_stopping(pod))
        };
        for (set, pod) in collect::members(snapshot).filter(|(_, pod)| is_stopping(pod)) {
            if let Some(container) = self.server_container(set, pod)
                && let Some(argv) = engine.shutdown_command()
            {
                let shutdown = Probe {
                    id: "shutdown",
                    container,
                    argv,
                };
                self.cluster
                    .exec(
                        &pod.meta.namespace,
                        &pod.name(),
                        &shutdown,
                        SHUTDOWN_TIMEOUT,
                    )
                    .await;
            }
        }
    }

    fn server_container(&self, set: &Workload, pod: &Pod) -> Option<ContainerName> {
        let engine = engines::by_name(&self.plan.engine)?;
        engines::container(engine, set, pod, self.plan.container.as_deref())
    }

    async fn command<'c>(
        &'c self,
        pod: &str,
        container: &'c ContainerName,
        operation: &'c Operation,
    ) -> Result<ExecRequest<'c>, SendError> {
        let namespace = &self.plan.workload.namespace;
        let argv = self.argv(operation).await?;
        Ok(ExecRequest {
            namespace,
            pod: pod.into(),
            container,
            name: &operation.name,
            argv,
        })
    }

    async fn argv(&self, operation: &Operation) -> Result<Vec<String>, SendError> {
        if !engines::is_hook(operation) {
            let argv = engines::argv(operation).map_err(|why| SendError::Refused(why.into()))?;
            return Box::pin(self.with_recipients(argv)).await;
        }
        let snapshot = Box::pin(self.observe(RequiredReads::default())).await?;
        let workload = snapshot
            .workloads
            .iter()
            .find(|set| set.meta.uid == self.plan.workload.uid);
        let workload =
            workload.ok_or_else(|| SendError::Refused("the StatefulSet was deleted".into()))?;
        engines::hook_argv(operation, workload).map_err(|why| SendError::Refused(why.into()))
    }

    /// Adds the pods that a script may log in to, if it learns their addresses from its server.
    async fn with_recipients(&self, argv: Vec<String>) -> Result<Vec<String>, SendError> {
        let Some(kind) = RecipientKind::needed_by(&argv) else {
            return Ok(argv);
        };
        let namespace = &self.plan.workload.namespace;
        let sets: Vec<_> = self
            .plan
            .statefulsets()
            .map(|set| set.uid.clone())
            .collect();
        let table = collect::read_recipients(self.cluster, namespace, kind, &sets).await?;
        Ok(table.add_to(&argv))
    }

    /// Runs a command in the pod recorded in the plan, and returns its output.
    async fn run(
        &self,
        pod: &ObjectRef,
        container: &ContainerName,
        operation: &Operation,
    ) -> Result<String, SendError> {
        let command = self.command(&pod.name, container, operation).await?;
        self.exec_in_member(pod, &command, None).await
    }

    /// Like [`Self::exec_mutating`], unless the pod was recreated with other volumes.
    async fn exec_in_member(
        &self,
        pod: &ObjectRef,
        command: &ExecRequest<'_>,
        line: Option<&str>,
    ) -> Result<String, SendError> {
        let shell = Script::of(&command.argv)
            .and_then(|_| self.head_start.take_shell(pod, command.container));
        if shell.is_none() {
            self.ensure_same_member(pod).await?;
        }
        self.exec_mutating(command, line, shell).await
    }

    async fn run_in_poolers(&self, commands: &[Process]) -> Result<(), SendError> {
        join_all(commands.iter().map(|command| self.run_in_pooler(command)))
            .await
            .into_iter()
            .collect()
    }

    async fn run_in_pooler(&self, process: &Process) -> Result<(), SendError> {
        let pod = &process.pod;
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        let found = pods.find_same(&pod.name, &pod.uid).await?;
        if found.is_none_or(|found| found.is_terminating()) {
            return Ok(());
        }

        let command = self
            .command(&pod.name, &process.container, &process.operation)
            .await?;
        self.exec_mutating(&command, None, None).await?;
        Ok(())
    }

    /// Runs one polling attempt. External programs report only an exit code, so any non-zero code
    /// means retry.
    async fn poll(
        &self,
        pod: &ObjectRef,
        container: &ContainerName,
        operation: &Operation,
    ) -> Result<(), SendError> {
        let mut operation = operation.clone();
        if let Some(lookup) = engines::lookup(&operation) {
            let output = self.run(pod, container, &lookup.query).await?;
            operation = (lookup.complete)(&operation, &output)
                .map_err(|why| SendError::RetryLater(why.into()))?;
        }

        let command = self.command(&pod.name, container, &operation).await?;
        match self.exec_in_member(pod, &command, None).await {
            Err(SendError::Refused(why)) if Script::of(&command.argv).is_none() => {
                Err(SendError::RetryLater(why))
            }
            sent => sent.map(|_| ()),
        }
    }

    /// Runs a command that changes something, with a line on its standard input, and returns its
    /// output.
    async fn exec_mutating(
        &self,
        command: &ExecRequest<'_>,
        line: Option<&str>,
        shell: Option<StandbyShell>,
    ) -> Result<String, SendError> {
        let limit = if engines::is_slow(command.name) {
            SLOW_COMMAND_TIMEOUT
        } else {
            COMMAND_TIMEOUT
        };
        let outcome = self.cluster.exec_change(command, line, shell, limit).await;
        command_output(self.cluster, &command.pod, outcome)
    }

    /// Pipes the output of one command into another one. It may be a secret, so it is only kept in
    /// memory.
    async fn pipe(&self, from: &Process, into: &ExecRequest<'_>) -> Result<(), SendError> {
        let text = self
            .run(&from.pod, &from.container, &from.operation)
            .await?;
        self.exec_mutating(into, Some(&text), None).await.map(drop)
    }

    /// Like [`Self::pipe`], between two pods of the plan.
    async fn pipe_between(&self, from: &Process, into: &Process) -> Result<(), SendError> {
        // The first command may stop the writes, which must not be in vain.
        if !self.head_start.has_shell(&into.pod, &into.container) {
            self.ensure_same_member(&into.pod).await?;
        }
        let reader = self
            .command(&into.pod.name, &into.container, &into.operation)
            .await?;
        let text = match self.head_start.take_output(from) {
            Some(text) => text,
            None => {
                self.run(&from.pod, &from.container, &from.operation)
                    .await?
            }
        };
        self.exec_in_member(&into.pod, &reader, Some(&text))
            .await
            .map(drop)
    }

    /// Starts a helper pod, and writes its input file. For a pod without an input, the effect is
    /// done only when the pod has finished its work.
    async fn run_helper_pod(&self, helper: &HelperPod) -> Result<(), SendError> {
        let argv = self.argv(&helper.operation).await?;
        let state = helper::create(self.cluster, self.plan, helper, &argv).await?;
        let input = match (state, &helper.input) {
            (HelperState::Starting(why), _) => return Err(SendError::RetryLater(why.into())),
            (state, None) => return Box::pin(self.finish_helper_pod(helper, state)).await,
            (HelperState::Running, Some(input)) => input,
            (HelperState::Succeeded | HelperState::Failed(_), Some(_)) => return Ok(()),
        };

        let save = ExecRequest {
            namespace: &self.plan.workload.namespace,
            pod: PodName(helper.name.clone()),
            container: &helper.container,
            name: "save-input",
            argv: Script::argv(SAVE_LINE, &[HELPER_INPUT]),
        };
        self.pipe(input, &save).await
    }

    /// Takes the result of a helper pod that has ended, or whose server has logged that it is done.
    async fn finish_helper_pod(
        &self,
        helper: &HelperPod,
        state: HelperState,
    ) -> Result<(), SendError> {
        let cluster = self.cluster;
        let workload = &self.plan.workload;
        let result = match (state, engines::awaited_log(&helper.operation)) {
            (HelperState::Failed(output), _) => Err(helper::failure(&output)),
            (HelperState::Succeeded, None) => Ok(helper::report(cluster, workload, &helper.name)
                .await?
                .unwrap_or_default()),
            (HelperState::Succeeded, Some(_)) => Err("the server has stopped".to_owned()),
            (HelperState::Starting(_) | HelperState::Running, awaited) => {
                let at_work = || SendError::RetryLater("the helper pod is at work".into());
                let Some(text) = awaited else {
                    return Err(at_work());
                };
                let log = cluster
                    .log(&workload.namespace, &helper.name, &helper.container)
                    .await?;
                let Some(line) = log.lines().find(|line| line.contains(text)) else {
                    return Err(at_work());
                };
                Ok(line.to_owned())
            }
        };

        if let HelperVolumes::Whole(volume) = &helper.volumes
            && volume.is_read_only
        {
            let (Ok(output) | Err(output)) = result;
            self.inspections
                .borrow_mut()
                .insert(volume.claim.clone(), output);
            return Ok(());
        }
        if helper.records_position {
            let fence = Fence {
                bindings: self.bindings(),
                volumes: helper.volumes.fenced(),
            };
            let position = result.unwrap_or_else(|why| format!("{UNREADABLE}{why}"));
            fence.record_position(&position).await?;
            return Ok(());
        }

        if let Err(why) = result {
            // The failed pod is deleted, so that `resume` creates a new one.
            helper::delete(cluster, workload, &helper.name).await?;
            return Err(SendError::Refused(text!(
                "the helper pod has failed: {}",
                Quote::from(why)
            )));
        }
        Ok(())
    }

    async fn delete_helper_pod(&self, name: &str, member: &PodName) -> Result<(), SendError> {
        let report = helper::report(self.cluster, &self.plan.workload, name).await?;
        let records_position = |step: &Step| {
            let Effect::RunHelperPod(helper) = &step.effect else {
                return false;
            };
            helper.records_position
        };
        // A recovery shows the reported positions in a table instead, and `adopt` has its plan.
        if let Some(report) = report
            && !self.plan.steps().any(records_position)
            && VolumeContent::parse(&report).is_none()
        {
            let line = format!("volumes of {member}: {}", Quote::from(report));
            let mut reports = self.reports.borrow_mut();
            // The deletion is repeated until the pod is gone.
            if !reports.contains(&line) {
                reports.push(line);
            }
        }

        require_done(helper::delete(self.cluster, &self.plan.workload, name).await?)
    }

    async fn debug(&self, stage: DebugStage, target: &DebugTarget) -> Result<(), SendError> {
        let debugger = Debugger {
            cluster: self.cluster,
            plan: self.plan,
            target,
        };
        let Some(terminal) = &self.terminal else {
            return Err(SendError::Refused(
                "this command cannot continue `debug`".into(),
            ));
        };
        let start = &self.debug_pod;
        match stage {
            DebugStage::Open => {
                debugger
                    .while_held(Box::pin(debugger.start_pod(stage, start)))
                    .await
            }
            DebugStage::Shell => {
                debugger
                    .while_held(Box::pin(debugger.open_shell(terminal, start)))
                    .await
            }
            DebugStage::Discard => debugger.discard_copies(terminal.ui).await,
            DebugStage::Save | DebugStage::Restore => {
                let report = |activity, measure| {
                    *self.current_activity.borrow_mut() = Some((activity, measure));
                };
                let copied = debugger
                    .while_held(Box::pin(debugger.copy(stage, start, &report)))
                    .await;
                self.current_activity.take();
                copied
            }
        }
    }

    /// Runs one stage of a migration.
    async fn run_relocation_stage(
        &self,
        stage: Stage,
        relocation: &Relocation,
    ) -> Result<(), SendError> {
        if stage.is_interruptible() {
            // A pass that fails may have changed the result of an earlier one.
            self.final_copy.take();
        }

        let final_copy = self.final_copy.borrow().clone();
        let migration = Migration {
            cluster: self.cluster,
            workload: &self.plan.workload,
            run: self.plan.original_run(),
            plan: self.plan,
            relocation,
            final_copy: final_copy.as_ref(),
        };
        require_done(Box::pin(migration.advance(stage)).await?)?;
        if !stage.is_interruptible() {
            return Ok(());
        }

        let program = |architecture: &str| {
            read_program(architecture).map_err(|why| SendError::Refused(why.into()))
        };
        let programs = [
            program(&relocation.source.architecture)?,
            program(&relocation.target.architecture)?,
        ];

        let report_progress =
            |activity, measure| *self.current_activity.borrow_mut() = Some((activity, measure));
        let copy = VolumeCopy {
            migration,
            programs,
            on_progress: &report_progress,
        };
        let done = if stage == Stage::Copy {
            copy.copy_live().await
        } else if stage == Stage::Measure {
            let predicted = copy.measure().await;
            predicted.map(|prediction| *self.measurement.borrow_mut() = Some(prediction))
        } else {
            copy.copy_final()
                .await
                .map(|made| *self.final_copy.borrow_mut() = Some(made))
        };
        *self.current_activity.borrow_mut() = None;
        done
    }

    /// Starts `waiter` and `trigger`, and sends `preceding` once `waiter` is ready. `trigger`
    /// proceeds only if all those effects were applied. Returns the result of `waiter`; if both
    /// fail, the error has both messages.
    async fn coordinate(
        &self,
        waiter: &Process,
        trigger: &Process,
        preceding: &[&Effect],
    ) -> Result<(), (usize, SendError)> {
        let with_index = |error| (preceding.len(), error);
        let (waiter_checked, trigger_checked) = tokio::join!(
            self.ensure_same_member(&waiter.pod),
            self.ensure_same_member(&trigger.pod)
        );
        waiter_checked.map_err(with_index)?;
        trigger_checked.map_err(with_index)?;

        let waiter = self
            .command(&waiter.pod.name, &waiter.container, &waiter.operation)
            .await
            .map_err(with_index)?;
        let trigger = self
            .command(&trigger.pod.name, &trigger.container, &trigger.operation)
            .await
            .map_err(with_index)?;

        let mut sent = Ok(());
        let before = async {
            sent = Box::pin(send_sequentially(self, preceding)).await;
            sent.is_ok()
        };
        let (waiter_outcome, trigger_outcome) = self
            .cluster
            .exec_coordinated(&waiter, &trigger, before, COMMAND_TIMEOUT)
            .await;
        sent?;

        match (
            command_output(self.cluster, &waiter.pod, waiter_outcome),
            command_output(self.cluster, &trigger.pod, trigger_outcome),
        ) {
            (Ok(_), _) => Ok(()),
            (Err(SendError::Refused(why)), Err(SendError::Refused(trigger_error))) => Err(
                with_index(SendError::Refused(text!("{}; {}", trigger_error, why))),
            ),
            (Err(error), _) => Err(with_index(error)),
        }
    }

    /// Fails if the pod was recreated with different volumes since planning.
    async fn ensure_same_member(&self, pod: &ObjectRef) -> Result<(), SendError> {
        self.recreated_pod(pod).await.map(|_| ())
    }

    /// Finds the pod that replaced the planned one, with the same volumes; `None` if the planned
    /// one still exists.
    async fn recreated_pod(&self, pod: &ObjectRef) -> Result<Option<Pod>, SendError> {
        let current = statefulset::member_pod(self.cluster, self.plan, &pod.name).await?;
        self.successor(pod, current.as_ref()).await
    }

    /// Like [`Self::recreated_pod`], once the `current` pod of that name was read.
    async fn successor(
        &self,
        pod: &ObjectRef,
        current: Option<&Stored<core::Pod>>,
    ) -> Result<Option<Pod>, SendError> {
        if let Some(current) = current
            && current.uid() == pod.uid.as_str()
        {
            // After its release, a pod that has ended may exist for a moment longer.
            if current.is_terminating() && !current.may_run() && current.finalizers().is_empty() {
                return Err(SendError::RetryLater(text!(
                    "pod/{} is not recreated yet",
                    pod.name
                )));
            }
            return Ok(None);
        }

        let reads = RequiredReads {
            pods: true,
            claims: true,
            ..RequiredReads::default()
        };
        let snapshot = Box::pin(self.observe(reads)).await?;
        if !snapshot
            .workloads
            .iter()
            .any(|set| set.has_member(&pod.name))
        {
            return Err(SendError::Refused(text!(
                "{} is no longer a member: the StatefulSet was scaled down",
                pod.name
            )));
        }

        match planner::current_pod(self.plan, &snapshot, pod) {
            Known::Value(None)
                if snapshot
                    .pods
                    .iter()
                    .all(|found| found.meta.name != pod.name) =>
            {
                Err(SendError::RetryLater(text!(
                    "pod/{} is not recreated yet",
                    pod.name
                )))
            }
            Known::Value(Some(found)) => Ok(Some(found.clone())),
            Known::Value(None) => Err(SendError::Refused(text!(
                "pod/{} was recreated since the plan was made, and does not have the same volumes",
                pod.name
            ))),
            Known::Unknown(why) => Err(SendError::RetryLater(text!(
                "cannot determine the volumes of pod/{}: {why}",
                pod.name
            ))),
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
                self.head_start.start_shells(self.cluster, self.plan),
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

/// The output of a command that succeeded. Its warning is kept for the end of the run.
fn command_output(cluster: &Cluster, pod: &PodName, outcome: Outcome) -> Result<String, SendError> {
    match outcome {
        Outcome::Done(value) => Ok(value),
        Outcome::Warned(warning) => {
            cluster.warn(format!("{pod} reports {}", Quote::from(warning)));
            Ok(String::new())
        }
        Outcome::Again(why) => Err(SendError::RetryLater(text!("{pod}: {}", Quote::from(why)))),
        Outcome::Failed(why) => Err(SendError::Refused(text!(
            "the command in {pod} failed: {}",
            Quote::from(why)
        ))),
        Outcome::Unknown(why) => Err(SendError::OutcomeUnknown(text!(
            "the result of the command in {pod} is unknown: {}",
            Quote::from(why)
        ))),
    }
}
