//! Whether a node accepts the next pod of a member, and has the CPU and the memory for it.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Problem;
use super::needs::{Demand, Kind, Need, Place};
use super::objects::{Objects, claim_names, name_of};
use super::remaining::Weight;
use super::usage::{CPU, MEMORY, Usage, format_amount};
use crate::analyze::facts::scheduling::{Conflict, conflicts};
use crate::cluster::{Cluster, Pvc, Stored};
use crate::execute::effects::elements;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::model::{Node, PodName, Resource, Rule, SchedulingRules, Snapshot, Toleration};
use crate::phrase::{CommandLine, bytes, few, kubectl, text};
use crate::plan::{Effect, Plan, RequiredReads};

/// The most nodes whose pods are listed for one member.
const MAX_NODES: usize = 20;

const SUBJECT: &str = "free CPU and memory on the nodes";

/// Reports the members for which no node has room.
pub(super) async fn check(
    cluster: &Cluster,
    objects: &Objects,
    demands: &[Demand<'_>],
    now: fn() -> jiff::Timestamp,
) -> Vec<(Problem, Weight)> {
    let Some(gravest) = demands
        .iter()
        .filter(|demand| matches!(demand.need, Need::Room(..)))
        .max_by_key(|demand| demand.weight)
    else {
        return Vec::new();
    };
    let reads = RequiredReads {
        pods: true,
        volumes: true,
        every_node: true,
        ..RequiredReads::default()
    };
    let plan = gravest.source.plan;
    let target = LiveCluster::new(cluster, plan, now);
    let snapshot = match Box::pin(target.observe(reads)).await {
        Ok(snapshot) => snapshot,
        Err(error) => return vec![(Problem::unread(plan, SUBJECT, &error), gravest.weight)],
    };

    // Each run of a sequence was planned from the present state, so it is checked against that.
    let mut problems = Vec::new();
    for run in demands.chunk_by(|left, right| std::ptr::eq(left.source.plan, right.source.plan)) {
        let mut scheduler = Scheduler {
            cluster,
            objects,
            plan: run[0].source.plan,
            snapshot: &snapshot,
            may_end_conflicts: demands
                .iter()
                .any(|demand| may_end_conflicts(demand.source.effect)),
            stopped: BTreeSet::new(),
            placed: Vec::new(),
        };
        for demand in run {
            if let Need::Frees(Kind::Pod, name) = &demand.need {
                scheduler.stop(name);
            } else if let Need::Room(pod, place) = &demand.need {
                match scheduler.find_node(pod, *place).await {
                    Ok(node) => scheduler.placed.push((node, pod)),
                    Err(problem) => problems.push((problem, demand.weight)),
                }
            }
        }
    }
    problems
}

/// Whether a member may get a node after this effect that it could not get now.
fn may_end_conflicts(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Cordon {
            cordoned: false,
            ..
        } | Effect::OutOfService { .. }
            | Effect::SetTemplate { .. }
            | Effect::Relocate { .. }
    )
}

/// A node that reaches the volumes of a pod.
struct Reachable<'a> {
    node: &'a Node,
    /// Why the pod could not run there even if the node had room.
    conflicts: Vec<Conflict<'a>>,
}

impl Reachable<'_> {
    /// A conflict that only a person ends. The planner judges failed nodes, and the
    /// neighbours change while members move.
    fn lasting_conflict(&self) -> Option<String> {
        let conflict = self.conflicts.iter().find(|conflict| {
            !matches!(
                conflict,
                Conflict::NotReady | Conflict::AntiAffinity { .. } | Conflict::Spread(_)
            )
        })?;
        Some(format!("node/{}: {conflict}", self.node.meta.name))
    }

    fn fix(&self) -> Option<CommandLine> {
        let name = &self.node.meta.name;
        match self.conflicts.as_slice() {
            [Conflict::Cordoned] => Some(kubectl("uncordon {}", &[name])),
            // Kubernetes would add its own taints again.
            [Conflict::Taint(taint)] if !taint.key.starts_with("node.kubernetes.io/") => Some(
                kubectl("taint node {} {}:{}-", &[name, &taint.key, &taint.effect]),
            ),
            _ => None,
        }
    }
}

/// Follows the pods of one run.
struct Scheduler<'a> {
    cluster: &'a Cluster,
    objects: &'a Objects,
    plan: &'a Plan,
    snapshot: &'a Snapshot,
    /// See [`may_end_conflicts`].
    may_end_conflicts: bool,
    /// The pods that earlier steps have ended.
    stopped: BTreeSet<PodName>,
    /// The pods that earlier steps have started, each with its node.
    placed: Vec<(String, &'a Value)>,
}

impl Scheduler<'_> {
    fn stop(&mut self, name: &str) {
        self.stopped.insert(name.into());
        self.placed.retain(|(_, pod)| name_of(pod) != name);
    }

    async fn find_node(&self, pod: &Value, place: Place<'_>) -> Result<String, Problem> {
        let member = name_of(pod);
        if let Some(gap) = self
            .snapshot
            .gap(Resource::Nodes)
            .or(self.snapshot.gap(Resource::Volumes))
        {
            if matches!(place, Place::OwnVolumes)
                && let Some(node) = self.node_of(member)
                && self.takes_vacated_place(pod, node)
            {
                return Ok(node.to_owned());
            }
            return Err(unchecked(pod, format!("{SUBJECT} ({gap})")));
        }

        let reachable = self.reachable(pod, place);
        let candidates: Vec<&Node> = reachable
            .iter()
            .filter(|found| found.conflicts.is_empty())
            .map(|found| found.node)
            .collect();
        if candidates.is_empty() {
            return Err(self.without_node(pod, place, &reachable));
        }

        // The usual case needs no permission to list the pods of other namespaces.
        if let Some(node) = candidates
            .iter()
            .find(|node| self.takes_vacated_place(pod, &node.meta.name))
        {
            return Ok(node.meta.name.clone());
        }

        let mut shortages = Vec::new();
        for node in candidates.iter().take(MAX_NODES) {
            let name = &node.meta.name;
            let listed = self
                .cluster
                .pods_on(name)
                .await
                .map_err(|error| Problem::unread(self.plan, SUBJECT, &error))?;
            let mut neighbours: Vec<&Value> = Vec::new();
            for other in &listed {
                let is_here =
                    other.metadata.namespace.as_deref() == Some(self.objects.namespace.as_str());
                let is_stopped = is_here && self.stopped.contains(&PodName::from(other.name()));
                if !is_stopped && !other.is_terminating() {
                    neighbours.push(other.json());
                }
            }
            neighbours.extend(self.placed_on(name));
            match shortage(pod, node, &neighbours) {
                Some(why) => shortages.push(why),
                None => return Ok(name.clone()),
            }
        }

        let skipped = |why: &str| Problem::Skipped(format!("room for {member} ({why})"));
        if candidates.len() > MAX_NODES {
            return Err(skipped(&format!("the first {MAX_NODES} nodes are full")));
        }
        // Only admission turns a class into the priority that decides about preemption.
        let spec = &pod["spec"];
        if spec["priorityClassName"].is_string() && spec["priority"].is_null() {
            return Err(skipped("it would have to preempt other pods"));
        }
        let objection = Rule::Room
            .permanent(format!("{member} would stay Pending: {}", few(&shortages)))
            .about(member.into())
            .fix(
                "move other pods away; an override is safe only if an autoscaler adds a node that \
                 reaches the volumes",
            );
        Err(objection.into())
    }

    /// The problem of a pod that has a conflict with every node.
    fn without_node(&self, pod: &Value, place: Place<'_>, nodes: &[Reachable<'_>]) -> Problem {
        let member = name_of(pod);
        let reasons: Vec<String> = nodes
            .iter()
            .filter_map(Reachable::lasting_conflict)
            .collect();
        let is_lasting = !nodes.is_empty() && reasons.len() == nodes.len();
        // The planner has judged the targets of a member that moves.
        if !is_lasting || self.may_end_conflicts || matches!(place, Place::Elsewhere) {
            return unchecked(pod, format!("room for {member} (no node can run it now)"));
        }

        let mut objection = Rule::Room
            .permanent(format!("{member} would stay Pending: {}", few(&reasons)))
            .requirement("a node that reaches the volumes of a member must accept its pod")
            .about(member.into());
        if let Some(command) = nodes.iter().find_map(Reachable::fix) {
            objection = objection.fix(text!("if the node may take pods again, run {}", command));
        }
        objection.into()
    }

    fn node_of(&self, member: &str) -> Option<&str> {
        self.objects.pod(member).and_then(Stored::node)
    }

    fn placed_on(&self, node: &str) -> Vec<&Value> {
        self.placed
            .iter()
            .filter(|(name, _)| name == node)
            .map(|(_, pod)| *pod)
            .collect()
    }

    /// Whether the run has freed as much on a node as the pod requests.
    fn takes_vacated_place(&self, pod: &Value, node: &str) -> bool {
        let mut vacated = Vec::new();
        for name in &self.stopped {
            if let Some(stopped) = self.objects.pod(name.as_str())
                && stopped.node() == Some(node)
            {
                vacated.push(stopped.json());
            }
        }
        let mut taking = self.placed_on(node);
        taking.push(pod);
        [CPU, MEMORY]
            .into_iter()
            .all(|resource| requested(&taking, resource) <= requested(&vacated, resource))
    }

    fn reachable(&self, pod: &Value, place: Place<'_>) -> Vec<Reachable<'_>> {
        let snapshot = self.snapshot;
        if let Place::Node(name) = place {
            return snapshot
                .nodes
                .iter()
                .filter(|node| node.meta.name == name)
                .map(|node| Reachable {
                    node,
                    conflicts: Vec::new(),
                })
                .collect();
        }
        let member = name_of(pod);
        let Some(set) = snapshot
            .workloads
            .iter()
            .find(|set| set.ordinal_of(member).is_some())
        else {
            return Vec::new();
        };

        let mut volumes = Vec::new();
        for claim in claim_names(pod) {
            let mut name = self.objects.claim(claim).map(Pvc::volume_name);
            if let Place::Adopted { claim: own, volume } = place
                && own == claim
            {
                name = Some(volume);
            }
            if let Place::OtherVolumes(rebinding) = place
                && let Some(rebound) = rebinding
                    .claims
                    .iter()
                    .find(|rebound| rebound.name == claim)
            {
                name = Some(rebound.to.name.as_str());
            }
            volumes.extend(
                snapshot
                    .volumes
                    .iter()
                    .find(|volume| Some(volume.meta.name.as_str()) == name),
            );
        }

        let rules = tolerations_of(pod);
        let is_scheduled = set.template.scheduling.node_name.is_none();
        let leaving: Vec<&PodName> = self.stopped.iter().collect();
        let mut found = Vec::new();
        for node in &snapshot.nodes {
            let is_left = matches!(place, Place::Elsewhere)
                && self.node_of(member) == Some(node.meta.name.as_str());
            if is_left || !volumes.iter().all(|volume| volume.is_accessible_from(node)) {
                continue;
            }
            let mut conflicts = conflicts(snapshot, set, &volumes, node, &leaving);
            // The admitted pod has the final requests and tolerations.
            conflicts.retain(|conflict| {
                if let Conflict::Taint(taint) = conflict {
                    is_scheduled && !rules.tolerates(taint)
                } else if *conflict == Conflict::Cordoned {
                    is_scheduled && !rules.tolerates_cordon()
                } else {
                    !matches!(conflict, Conflict::TooSmall(_))
                }
            });
            found.push(Reachable { node, conflicts });
        }
        found
    }
}

/// Admission may have added tolerations to those of the template.
fn tolerations_of(pod: &Value) -> SchedulingRules {
    let mut rules = SchedulingRules::default();
    for toleration in elements(&pod["spec"]["tolerations"]) {
        let field = |name: &str| toleration[name].as_str().unwrap_or_default().to_owned();
        rules.tolerations.push(Toleration {
            key: field("key"),
            operator: field("operator"),
            value: field("value"),
            effect: field("effect"),
        });
    }
    rules
}

/// A pod without requests fits any node, so only a server-side dry run mentions its room.
fn unchecked(pod: &Value, subject: String) -> Problem {
    if requested(&[pod], CPU) > 0 || requested(&[pod], MEMORY) > 0 {
        return Problem::Skipped(subject);
    }
    Problem::Untestable(subject)
}

fn requested(pods: &[&Value], resource: &str) -> u64 {
    pods.iter()
        .map(|pod| Usage::of(Kind::Pod, pod).get(resource))
        .fold(0, u64::saturating_add)
}

/// Describes the resource of which a node has too little for a pod, even after preemption.
/// <https://kubernetes.io/docs/concepts/scheduling-eviction/pod-priority-preemption/>
fn shortage(pod: &Value, node: &Node, neighbours: &[&Value]) -> Option<String> {
    let priority = |pod: &Value| pod["spec"]["priority"].as_i64().unwrap_or(0);
    let mut staying = neighbours.to_vec();
    if pod["spec"]["preemptionPolicy"] != "Never" {
        staying.retain(|other| priority(other) >= priority(pod));
    }

    let name = &node.meta.name;
    for (resource, allocatable) in [
        (CPU, node.allocatable.millicores),
        (MEMORY, node.allocatable.memory_bytes),
    ] {
        let Some(allocatable) = allocatable else {
            continue;
        };
        let free = allocatable.saturating_sub(requested(&staying, resource));
        let needed = requested(&[pod], resource);
        if needed > free {
            let free = if resource == CPU {
                format!("{free}m CPU")
            } else {
                format!("{} of memory", bytes(free))
            };
            let needed = format_amount(resource, needed);
            return Some(format!("node/{name} has {free} free ({needed} requested)"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(priority: i32) -> Value {
        let container = json!({"resources": {"requests": {"cpu": "600m"}}});
        json!({"spec": {"priority": priority, "containers": [container]}})
    }

    #[test]
    fn pods_that_have_ended_or_can_be_preempted_take_no_room() {
        let mut node = Node::default();
        node.allocatable.millicores = Some(1000);
        assert!(shortage(&pod(0), &node, &[&pod(0)]).is_some());
        assert!(shortage(&pod(1), &node, &[&pod(0)]).is_none());

        let mut patient = pod(1);
        patient["spec"]["preemptionPolicy"] = json!("Never");
        assert!(shortage(&patient, &node, &[&pod(0)]).is_some());

        let mut ended = pod(0);
        ended["status"] = json!({"phase": "Succeeded"});
        assert!(shortage(&pod(0), &node, &[&ended]).is_none());
    }
}
