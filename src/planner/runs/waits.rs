//! What a step waits for, and the evidence that it cannot come.
//!
//! A wait ends only at evidence, never because it is slow. Without any, its cause is shown.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use itertools::Itertools;

use crate::analyze::facts::NodeIndex;
use crate::analyze::{is_kubelet_silent, start_failure};
use crate::model::{
    Change, Claim, Command, ContainerName, ContainerState, Event, Node, NodeName, Phase, Pod,
    RELOCATION_TAINT, Resource, Snapshot, Uid, Verdict, Volume,
};
use crate::phrase::{Text, kubectl, name_or_quote, text};
use crate::plan::{
    Check, Effect, Goal, HelperIs, MemberIs, ObjectRef, Plan, PodIs, Relocation, RolesHave,
    RouteIs, RouteStage, SetHas, Stage,
};

/// A wait for a pod that is not ready reads the events from then on.
pub const EVENTS_AFTER: Duration = Duration::from_secs(10);

/// How long an obstacle must last that only a person removes. The controllers need a moment to
/// follow the changes of the run itself.
const SHORT_PATIENCE: Duration = Duration::from_secs(15);

/// How long an error must last that Kubernetes retries. A registry or a driver may have restarted.
const LONG_PATIENCE: Duration = Duration::from_secs(40);

/// How often a container must crash during a wait. Earlier crashes may have had another cause.
const MAX_CRASHES: u32 = 2;

/// Parts of the errors with which a driver says that it is still at work.
/// <https://github.com/container-storage-interface/spec/blob/master/spec.md#timeouts>
const STILL_AT_WORK: [&str; 6] = [
    "DeadlineExceeded",
    "deadline exceeded",
    "Aborted",
    "Unavailable",
    "timed out",
    "timeout",
];

/// Why a wait has not ended yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delay {
    /// It cannot succeed.
    Hopeless(Text),
    /// It may still succeed.
    Explained(Text),
}

/// What one wait has seen so far.
#[derive(Debug, Default)]
pub struct Watch {
    /// The restarts of each container when it was first seen.
    restarts: BTreeMap<(Uid, ContainerName), u32>,
    /// The event that reported the obstacle at the previous look.
    report: Option<Event>,
    /// The time of the wait since which there has been an obstacle.
    obstructed_since: Option<Duration>,
}

impl Watch {
    /// Judges a wait that has lasted for `waited`. For a pod without a node, the snapshot needs all
    /// Nodes, PVCs and PVs.
    pub fn judge(
        &mut self,
        awaited: &[Awaited],
        snapshot: &Snapshot,
        waited: Duration,
    ) -> Option<Delay> {
        if let Some(why) = awaited.iter().find_map(|need| need.failed_node(snapshot)) {
            return Some(Delay::Hopeless(why));
        }

        let starting: Vec<&Pod> = awaited
            .iter()
            .filter_map(|need| need.delayed_pod(snapshot))
            .filter(|pod| pod.meta.deleting.is_none())
            .collect();
        if let Some(why) = starting.iter().find_map(|pod| self.crash_loop(pod)) {
            return Some(Delay::Hopeless(why));
        }
        let obstacle = starting
            .iter()
            .find_map(|pod| obstacle_to_start(snapshot, pod));
        if let Some(Obstacle {
            why,
            patience,
            report,
        }) = obstacle
        {
            let since = *self.obstructed_since.get_or_insert(waited);
            // An event outlasts its cause. Only its repetition shows that the last attempt failed.
            let is_current = report.is_none() || report != self.report.as_ref();
            self.report = report.cloned();
            return Some(if is_current && waited >= since + patience {
                Delay::Hopeless(why)
            } else {
                Delay::Explained(why)
            });
        }

        self.obstructed_since = None;
        let pods = awaited.iter().filter_map(|need| need.delayed_pod(snapshot));
        let mut objects = Vec::new();
        let mut scheduled = Vec::new();
        for pod in pods {
            objects.push(&pod.meta.uid);
            scheduled.extend(pod.node.is_some().then_some(&pod.meta.uid));
            objects.extend(claims_of(snapshot, pod).map(|claim| &claim.meta.uid));
        }
        if awaited.iter().any(|need| need.lacks_pod(snapshot)) {
            objects.extend(snapshot.workloads.iter().map(|set| &set.meta.uid));
        }
        let warning = last_warning(snapshot, |event| {
            let is_over = event.reason == "FailedScheduling" && scheduled.contains(&&event.uid);
            // A run reports its own stop as a warning about the StatefulSet.
            objects.contains(&&event.uid) && event.reason != "Stopped" && !is_over
        })?;
        Some(Delay::Explained(describe(warning)))
    }

    fn crash_loop(&mut self, pod: &Pod) -> Option<Text> {
        for container in &pod.container_states {
            let restarts = container.restarts;
            let key = (pod.meta.uid.clone(), container.name.clone());
            let at_first = *self.restarts.entry(key).or_insert(restarts);
            let runs = matches!(container.now, Phase::Running { .. });
            if restarts >= at_first + MAX_CRASHES && !runs && is_essential(pod, container) {
                let why = start_failure(pod).unwrap_or_else(|| format!("{restarts} restarts"));
                return Some(text!("pod/{} keeps crashing: {why}", pod.meta.name));
            }
        }
        None
    }
}

/// Whether the server cannot get on without this container. An exporter beside it may crash for as
/// long as the server loads its data.
fn is_essential(pod: &Pod, container: &ContainerState) -> bool {
    if container.init {
        let has_completed = matches!(&container.now, Phase::Ended(end) if end.exit_code == 0);
        return pod.phase == "Pending" && !has_completed;
    }
    let is_claim = |volume: &String| pod.claims.iter().any(|(name, _)| name == volume);
    let mut with_data = pod
        .containers
        .iter()
        .filter(|spec| spec.mounts.iter().any(|(volume, _)| is_claim(volume)))
        .peekable();
    with_data.peek().is_none() || with_data.any(|spec| spec.name == container.name)
}

/// What keeps a pod from starting.
struct Obstacle<'s> {
    why: Text,
    /// The time after which it counts as permanent.
    patience: Duration,
    /// The event that reports it, unless the state of an object shows it.
    report: Option<&'s Event>,
}

impl<'s> Obstacle<'s> {
    fn shown(why: Text, patience: Duration) -> Self {
        Self {
            why,
            patience,
            report: None,
        }
    }

    fn reported(event: &'s Event) -> Self {
        Self {
            why: describe(event),
            patience: LONG_PATIENCE,
            report: Some(event),
        }
    }
}

/// The work of a kubelet for which a step waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The pod of this name must run.
    Running(String),
    /// The pod of this name must stop, if it is terminating.
    Stopped(String),
    /// Copy pods must run on this node.
    Node(NodeName),
}

impl Awaited {
    /// The needs of an effect that is repeated until it succeeds.
    pub fn by_effect(effect: &Effect) -> Vec<Self> {
        if let Effect::Release {
            member,
            awaits_node: true,
        } = effect
        {
            return vec![Self::Running(member.to_string())];
        }
        if let Effect::EarlyRoute {
            stage: RouteStage::Await,
            route,
        } = effect
        {
            return vec![Self::Running(route.member.to_string())];
        }
        if let Effect::Hold { member } = effect {
            return vec![Self::Stopped(member.to_string())];
        }
        // A member can be fenced without its kubelet.
        if let Effect::Rebind(rebinding) = effect
            && !rebinding.fenced
        {
            return vec![Self::Stopped(rebinding.member.to_string())];
        }
        if let Effect::Adopt(adoption) = effect {
            return vec![Self::Stopped(adoption.member.to_string())];
        }
        if let Effect::RunHelperPod(helper) = effect {
            return vec![Self::Running(helper.name.clone())];
        }
        if let Effect::Relocate { stage, relocation } = effect {
            return Self::by_stage(*stage, relocation);
        }
        effect
            .operations()
            .into_iter()
            .map(|(pod, _)| Self::Running(pod.to_owned()))
            .collect()
    }

    fn by_stage(stage: Stage, relocation: &Relocation) -> Vec<Self> {
        // The swap ends when the member is scheduled with its new volumes.
        if matches!(stage, Stage::Swap | Stage::AwaitMember) && !relocation.is_of_stopped_member() {
            return vec![Self::Running(relocation.member.to_string())];
        }
        if !matches!(
            stage,
            Stage::Prepare | Stage::Copy | Stage::Measure | Stage::Finish
        ) {
            return Vec::new();
        }
        let mut nodes = Vec::from_iter(relocation.required_node());
        if !relocation.empty {
            nodes.push(NodeName(relocation.source.node.name.clone()));
        }
        let mut awaited: Vec<Self> = nodes.into_iter().map(Self::Node).collect();
        awaited.push(Self::Running(relocation.writer_pod()));
        if relocation.has_reader(stage) {
            awaited.push(Self::Running(relocation.reader_pod()));
        }
        awaited
    }

    /// The needs of the checks of a step that do not hold yet.
    pub fn by_checks(checks: &[Check], plan: &Plan, step: usize, snapshot: &Snapshot) -> Vec<Self> {
        let mut awaited = Vec::new();
        for check in checks {
            let needs = Self::by_check(check, plan, step, snapshot);
            if !needs.is_empty()
                && super::checks::judge(slice::from_ref(check), plan, snapshot) != Verdict::Passes
            {
                awaited.extend(needs);
            }
        }
        awaited
    }

    /// [`PodIs::Stopped`] is not among these checks, because it judges the node itself.
    fn by_check(check: &Check, plan: &Plan, step: usize, snapshot: &Snapshot) -> Vec<Self> {
        match check {
            // No node is known yet that could run the pod, so none of them is evidence.
            Check::Pod(pod, PodIs::Deleted | PodIs::Rescheduled) => {
                vec![Self::Stopped(pod.name.clone())]
            }
            Check::Member(member, MemberIs::HeldDown) => vec![Self::Stopped(member.to_string())],
            Check::Pod(ObjectRef { name, .. }, PodIs::Replaced | PodIs::Reattached { .. })
            | Check::Helper(name, HelperIs::Successful) => vec![Self::Running(name.clone())],
            Check::Member(
                member,
                MemberIs::Ready
                | MemberIs::NotCrashed
                | MemberIs::Started
                | MemberIs::Responding
                | MemberIs::InSync
                | MemberIs::Rejoined
                | MemberIs::Committing
                | MemberIs::ScheduledOn { .. }
                | MemberIs::RunningOn { .. },
            )
            | Check::Roles(RolesHave::Primary(member))
            | Check::Route(RouteIs::Reaching { member, .. }) => {
                vec![Self::Running(member.to_string())]
            }
            // An undo has started its own member by then, and still has to clean up on the other
            // nodes once they return.
            Check::Set(SetHas::ReadyPods(count)) if !plan.is_undo() => {
                let Some(set) = snapshot
                    .workloads
                    .iter()
                    .find(|set| set.meta.uid == plan.workload.uid)
                else {
                    return Vec::new();
                };
                set.ordinals()
                    .take(*count as usize)
                    .map(|ordinal| Self::Running(set.pod_name(ordinal).0))
                    .collect()
            }
            Check::Engine(check) if must_respond(plan, step, check.param("pod")) => {
                vec![Self::Running(check.param("pod").to_owned())]
            }
            Check::Unless { check, .. } => Self::by_check(check, plan, step, snapshot),
            Check::Set(_)
            | Check::Pod(..)
            | Check::Helper(..)
            | Check::Member(..)
            | Check::Claim(..)
            | Check::ClaimsKept(_)
            | Check::Volume(..)
            | Check::NewVolumesUnused(_)
            | Check::Node(..)
            | Check::Route(_)
            | Check::Roles(_)
            | Check::Safe(_)
            | Check::Engine(_)
            | Check::StillEmpty(_) => Vec::new(),
        }
    }

    /// The awaited pod, if its node may be in the way. Kubernetes marks the pods of a failed node
    /// as not ready.
    pub fn delayed_pod<'s>(&self, snapshot: &'s Snapshot) -> Option<&'s Pod> {
        snapshot
            .pods
            .iter()
            .filter(|pod| !pod.is_ready() && !pod.is_held_down())
            .find(|pod| match self {
                Self::Running(name) => pod.meta.name == *name,
                Self::Stopped(name) => {
                    pod.meta.name == *name && pod.meta.deleting.is_some() && pod.node.is_some()
                }
                Self::Node(_) => false,
            })
    }

    /// Whether the awaited pod has not been created.
    pub fn lacks_pod(&self, snapshot: &Snapshot) -> bool {
        let Self::Running(name) = self else {
            return false;
        };
        snapshot.pods.iter().all(|pod| pod.meta.name != *name)
    }

    /// Names the failed node that is in the way.
    fn failed_node(&self, snapshot: &Snapshot) -> Option<Text> {
        if let Self::Node(name) = self {
            unready_node(snapshot, name)?;
            return Some(text!("node/{name} is NotReady"));
        }
        let pod = self.delayed_pod(snapshot)?;
        match &pod.node {
            Some(node) => obstacle_on_node(snapshot, pod, node),
            None => obstacle_to_scheduling(snapshot, pod),
        }
    }
}

/// Whether an engine's check of a member needs that member. The other members report on one that is
/// removed or replaced.
fn must_respond(plan: &Plan, step: usize, pod: &str) -> bool {
    if let Goal::Promote {
        from: Some(failed),
        failover: true,
        ..
    } = &plan.goal
    {
        return failed.as_str() != pod;
    }
    if let Goal::Exchange {
        primary,
        failover: true,
        ..
    } = &plan.goal
        && primary.as_str() == pod
    {
        return plan.rebindings().any(|(rebind, _)| rebind < step);
    }
    if let Some((swap, _)) = plan.stage(Stage::Swap) {
        return swap < step;
    }
    matches!(
        plan.goal,
        Goal::Promote { .. } | Goal::Exchange { .. } | Goal::Restart { .. } | Goal::ScaleUp { .. }
    )
}

fn unready_node<'s>(snapshot: &'s Snapshot, name: &NodeName) -> Option<&'s Node> {
    snapshot
        .nodes
        .iter()
        .find(|node| node.name() == *name && !node.is_ready())
}

fn obstacle_on_node(snapshot: &Snapshot, pod: &Pod, node: &NodeName) -> Option<Text> {
    let name = &pod.meta.name;
    if is_kubelet_silent(snapshot, pod) {
        return Some(text!(
            "pod/{name} is on node/{node}, whose kubelet does not respond"
        ));
    }
    // Kubernetes itself removes the pods of a node that is deleted or out of service.
    if unready_node(snapshot, node)?.is_out_of_service() {
        return None;
    }
    let taint = Command::change(&pod.meta.namespace, Change::MarkOutOfService(node.clone()));
    Some(text!(
        "pod/{name} is on node/{node}, which is NotReady; only if that machine is off, end the pod \
         with {}",
        taint.line()
    ))
}

fn obstacle_to_scheduling(snapshot: &Snapshot, pod: &Pod) -> Option<Text> {
    for claim in &snapshot.claims {
        if pod.claims.iter().any(|(_, name)| *name == claim.name())
            && let Some(volume) = snapshot
                .volumes
                .iter()
                .find(|volume| volume.belongs_to(claim))
            && let Some(node) = failed_node_of(snapshot, volume)
        {
            return Some(text!(
                "pod/{} cannot start: node/{node} is down, and no ready node can mount pvc/{}",
                pod.meta.name,
                claim.meta.name
            ));
        }
    }
    None
}

fn obstacle_to_start<'s>(snapshot: &'s Snapshot, pod: &'s Pod) -> Option<Obstacle<'s>> {
    let name = &pod.meta.name;
    let is_crashing = pod.container_states.iter().any(|container| {
        matches!(&container.now, Phase::Waiting { reason, .. } if reason == "CrashLoopBackOff")
    });
    if let Some(why) = start_failure(pod).filter(|_| !is_crashing) {
        return Some(Obstacle::shown(
            text!("pod/{name} cannot start: {why}"),
            LONG_PATIENCE,
        ));
    }
    if pod.phase != "Pending" {
        return None;
    }

    for claim in claims_of(snapshot, pod) {
        if claim.phase == "Lost" {
            let why = text!("pod/{name} cannot start: pvc/{} is Lost", claim.meta.name);
            return Some(Obstacle::shown(why, SHORT_PATIENCE));
        }
        if claim.phase == "Pending"
            && let Some(failure) = lasting_failure(snapshot, &claim.meta.uid, "ProvisioningFailed")
        {
            return Some(Obstacle::reported(failure));
        }
    }
    if pod.node.is_none() {
        return Some(Obstacle::shown(closed_node(snapshot, pod)?, SHORT_PATIENCE));
    }

    // The event stays when the volume is mounted, and the pod may then pull its image for long.
    let failure = lasting_failure(snapshot, &pod.meta.uid, "FailedMount")?;
    let is_mounting = pod
        .condition("PodReadyToStartContainers")
        .is_some_and(|sandbox| sandbox.status == "False");
    is_mounting.then(|| Obstacle::reported(failure))
}

/// Why the only node that can mount the volumes of a pod accepts no pods.
fn closed_node(snapshot: &Snapshot, pod: &Pod) -> Option<Text> {
    let volumes: Vec<&Volume> = claims_of(snapshot, pod)
        .filter_map(|claim| snapshot.volumes.iter().find(|one| one.belongs_to(claim)))
        .collect();
    let is_candidate = |node: &&Node| volumes.iter().all(|one| one.is_accessible_from(node));
    let node = snapshot
        .nodes
        .iter()
        .filter(is_candidate)
        .exactly_one()
        .ok()?;
    let set = snapshot
        .workloads
        .iter()
        .find(|set| set.has_member(&pod.meta.name))?;

    let rules = &set.template.scheduling;
    let name = &node.meta.name;
    let (state, fix) = if node.unschedulable && !rules.tolerates_cordon() {
        ("is cordoned".to_owned(), kubectl("uncordon {}", &[name]))
    } else {
        // Kubernetes and other runs remove their own taints.
        let taint = node.taints.iter().find(|taint| {
            !rules.tolerates(taint)
                && !taint.key.starts_with(RELOCATION_TAINT)
                && !taint.key.starts_with("node.kubernetes.io/")
        })?;
        let remove = kubectl("taint node {} {}-", &[name, &taint.key]);
        (format!("has the taint {}", taint.key), remove)
    };
    Some(text!(
        "{} cannot start: only node/{name} can mount its volumes, and {state}; run {}",
        pod.meta.name,
        fix
    ))
}

fn claims_of<'s>(snapshot: &'s Snapshot, pod: &'s Pod) -> impl Iterator<Item = &'s Claim> {
    let is_mounted = |claim: &&Claim| pod.claims.iter().any(|(_, name)| *name == claim.name());
    snapshot.claims.iter().filter(is_mounted)
}

/// The last warning about an object, if that has this reason and is a refusal of its driver.
fn lasting_failure<'s>(snapshot: &'s Snapshot, object: &Uid, reason: &str) -> Option<&'s Event> {
    let event = last_warning(snapshot, |event| event.uid == *object)?;
    let message = event.message.unmarked();
    (event.reason == reason && !STILL_AT_WORK.iter().any(|word| message.contains(word)))
        .then_some(event)
}

fn last_warning(snapshot: &Snapshot, is_relevant: impl Fn(&Event) -> bool) -> Option<&Event> {
    snapshot
        .events
        .iter()
        .filter(|event| event.severity == "Warning" && is_relevant(event))
        .max_by_key(|event| event.last_seen)
}

fn describe(event: &Event) -> Text {
    let kind = match event.kind.as_str() {
        "PersistentVolumeClaim" => "pvc",
        "StatefulSet" => "statefulset",
        _ => "pod",
    };
    text!(
        "{kind}/{} reports {}: {}",
        name_or_quote(&event.name),
        name_or_quote(&event.reason),
        event.message.both_ends()
    )
}

/// A node of a volume, if all nodes that could mount the volume have failed.
pub(super) fn failed_node_of(snapshot: &Snapshot, volume: &Volume) -> Option<NodeName> {
    if !snapshot.has_read(Resource::Nodes) {
        return None;
    }
    let nodes = NodeIndex::new(snapshot);
    if let Some(name) = nodes.reach(volume).node() {
        if nodes.get(name).is_some_and(Node::is_ready) {
            return None;
        }
        return Some(NodeName(name.to_owned()));
    }

    // A node that an autoscaler has just added is not ready either, but its kubelet responds.
    let is_silent = |node: &Node| {
        node.readiness()
            .is_some_and(|ready| ready.status == "Unknown")
    };
    if !nodes.candidates(volume).all(is_silent) {
        return None;
    }
    nodes.candidates(volume).next().map(Node::name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Condition, ContainerSpec, Meta};

    fn named(name: &str) -> Meta {
        Meta {
            name: name.to_owned(),
            uid: format!("{name}-uid").into(),
            ..Meta::default()
        }
    }

    /// A pod that waits for the volume of its PVC.
    fn pending() -> Snapshot {
        let pod = Pod {
            meta: named("copy"),
            phase: "Pending".to_owned(),
            claims: vec![("data".to_owned(), "new".into())],
            ..Pod::default()
        };
        let claim = Claim {
            meta: named("new"),
            phase: "Pending".to_owned(),
            ..Claim::default()
        };
        Snapshot {
            pods: vec![pod],
            claims: vec![claim],
            ..Snapshot::default()
        }
    }

    fn warn(snapshot: &mut Snapshot, name: &str, reason: &str, message: &str) {
        let kind = if name == "new" {
            "PersistentVolumeClaim"
        } else {
            "Pod"
        };
        snapshot.events = vec![Event {
            kind: kind.to_owned(),
            name: name.to_owned(),
            uid: named(name).uid,
            severity: "Warning".to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned().into(),
            ..Event::default()
        }];
    }

    /// Whether the wait ends, and the text.
    fn judge(watch: &mut Watch, snapshot: &Snapshot, seconds: u64) -> Option<(bool, String)> {
        let awaited = [Awaited::Running("copy".to_owned())];
        let delay = watch.judge(&awaited, snapshot, Duration::from_secs(seconds))?;
        Some(match delay {
            Delay::Hopeless(why) => (true, why.without_flags()),
            Delay::Explained(why) => (false, why.without_flags()),
        })
    }

    /// The second at which the wait ends, if the events are repeated until `repeated_until`.
    fn ends_with(snapshot: &Snapshot, repeated_until: u64) -> Option<u64> {
        let mut watch = Watch::default();
        let mut snapshot = snapshot.clone();
        (10..4000).step_by(5).find(|at| {
            for event in &mut snapshot.events {
                event.count += u32::from(*at <= repeated_until);
            }
            judge(&mut watch, &snapshot, *at).is_some_and(|(ends, _)| ends)
        })
    }

    fn ends_at(snapshot: &Snapshot) -> Option<u64> {
        ends_with(snapshot, u64::MAX)
    }

    #[test]
    fn a_failure_that_is_not_repeated_ends_no_wait() {
        let mut snapshot = pending();
        warn(&mut snapshot, "new", "ProvisioningFailed", "Internal");
        assert_eq!(ends_with(&snapshot, 30), None);
    }

    #[test]
    fn the_crashes_of_an_exporter_end_no_wait() {
        let mut snapshot = pending();
        snapshot.pods[0].containers = vec![ContainerSpec {
            name: "server".into(),
            mounts: vec![("data".to_owned(), "/data".to_owned())],
            ..ContainerSpec::default()
        }];
        for (name, ends) in [("exporter", false), ("server", true)] {
            let mut watch = Watch::default();
            let mut delay = None;
            for restarts in [0, 5] {
                snapshot.pods[0].container_states = vec![ContainerState {
                    name: name.into(),
                    restarts,
                    ..ContainerState::default()
                }];
                delay = judge(&mut watch, &snapshot, 10);
            }
            assert_eq!(delay.is_some(), ends, "{name}");
        }
    }

    #[test]
    fn a_refusal_of_the_provisioner_is_shown_at_once_and_ends_the_wait_later() {
        let mut snapshot = pending();
        warn(&mut snapshot, "new", "ProvisioningFailed", "no such pool");
        let shown = "pvc/new reports ProvisioningFailed: \"no such pool\"".to_owned();
        assert_eq!(
            judge(&mut Watch::default(), &snapshot, 10),
            Some((false, shown))
        );
        assert_eq!(ends_at(&snapshot), Some(50));
    }

    #[test]
    fn a_pod_that_has_a_node_is_not_delayed_by_the_scheduler() {
        let mut snapshot = pending();
        warn(&mut snapshot, "copy", "FailedScheduling", "no node fits");
        assert!(judge(&mut Watch::default(), &snapshot, 10).is_some());
        snapshot.pods[0].node = Some("node-1".into());
        assert_eq!(judge(&mut Watch::default(), &snapshot, 10), None);
    }

    #[test]
    fn a_slow_provisioner_is_never_cut_off() {
        let mut snapshot = pending();
        assert_eq!(ends_at(&snapshot), None);
        warn(
            &mut snapshot,
            "new",
            "ProvisioningFailed",
            "DeadlineExceeded",
        );
        assert_eq!(ends_at(&snapshot), None);
        assert!(judge(&mut Watch::default(), &snapshot, 10).is_some());
    }

    #[test]
    fn a_failed_mount_counts_only_until_the_volume_is_mounted() {
        let mut snapshot = pending();
        snapshot.pods[0].node = Some("node-1".into());
        warn(
            &mut snapshot,
            "copy",
            "FailedMount",
            "device already mounted",
        );
        assert_eq!(ends_at(&snapshot), None);

        snapshot.pods[0].conditions = vec![Condition {
            kind: "PodReadyToStartContainers".to_owned(),
            status: "False".to_owned(),
            ..Condition::default()
        }];
        assert_eq!(ends_at(&snapshot), Some(50));
    }

    #[test]
    fn only_crashes_during_the_wait_end_it() {
        let mut snapshot = pending();
        let mut watch = Watch::default();
        for (restarts, ends) in [(7, false), (8, false), (9, true)] {
            snapshot.pods[0].container_states = vec![ContainerState {
                restarts,
                ..ContainerState::default()
            }];
            assert_eq!(judge(&mut watch, &snapshot, 10).is_some(), ends);
        }
    }
}
