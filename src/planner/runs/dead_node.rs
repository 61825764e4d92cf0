//! Waits that cannot succeed, because a node has failed.

use std::slice;

use crate::analyze::facts::NodeIndex;
use crate::analyze::is_kubelet_silent;
use crate::model::{Change, Command, Node, NodeName, Pod, Resource, Snapshot, Verdict, Volume};
use crate::phrase::{Text, text};
use crate::plan::{
    Check, Effect, Goal, HelperIs, MemberIs, ObjectRef, Plan, PodIs, Relocation, RolesHave,
    RouteIs, RouteStage, Run, SetHas, Stage,
};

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
        if matches!(stage, Stage::Swap | Stage::AwaitMember) {
            return vec![Self::Running(relocation.member.to_string())];
        }
        if !matches!(stage, Stage::Prepare | Stage::Copy | Stage::Finish) {
            return Vec::new();
        }
        let mut nodes = Vec::from_iter(relocation.required_node());
        if !relocation.empty {
            nodes.push(NodeName(relocation.source.node.name.clone()));
        }
        nodes.into_iter().map(Self::Node).collect()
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
            Check::Pod(pod, PodIs::Deleted) => vec![Self::Stopped(pod.name.clone())],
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

    /// Names the failed node that is in the way. For a pod without a node, the snapshot needs all
    /// Nodes, PVCs and PVs.
    pub fn obstacle(&self, snapshot: &Snapshot) -> Option<Text> {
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

/// A node of a volume, if all nodes that could mount the volume have failed.
fn failed_node_of(snapshot: &Snapshot, volume: &Volume) -> Option<NodeName> {
    if !snapshot.has_read(Resource::Nodes) {
        return None;
    }
    let nodes = NodeIndex::new(&snapshot.nodes);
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

/// The failed node with the promoted data of a switchover by exchange, if the primary can still
/// return to its own volumes.
pub fn lost_node_of_exchange(run: &Run, snapshot: &Snapshot) -> Option<NodeName> {
    let plan = &run.plan;
    if plan.goal.is_failover() || !run.is_half_exchanged() {
        return None;
    }
    super::undo::way_back(run, plan.id.clone(), plan.made_at)?;

    let failed_node = |planned: &ObjectRef| {
        let volume = snapshot
            .volumes
            .iter()
            .find(|volume| volume.meta.uid == planned.uid)?;
        failed_node_of(snapshot, volume)
    };
    let (_, of_primary) = plan.rebindings().next()?;
    if of_primary
        .claims
        .iter()
        .any(|claim| failed_node(&claim.from).is_some())
    {
        return None;
    }
    of_primary
        .claims
        .iter()
        .find_map(|claim| failed_node(&claim.to))
}
