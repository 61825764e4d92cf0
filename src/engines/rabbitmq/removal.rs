//! Removes a node: first its queue replicas, then its clients, then the node itself.
//!
//! The replicas come first because maintenance mode stops them: a queue with two replicas would
//! lose its quorum. The node is also reset, because a node that was only forgotten cannot use its
//! old data; after the reset it can join again as a new node.

use serde::{Deserialize, Serialize};

use super::answers::{ClusterView, NodeReport, ProbedPod, Queue, discover_peers, read_pods};
use super::topology::{has_several_clusters, is_removed, pod_of};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::{NodeName, OneOf, Text};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::removal::{
    ClusterAdmin, current_objections, none_remaining, observed_undo, other_cluster, passes_if,
};
use crate::engine_api::script::change_argv;
use crate::engine_api::shortage::{SAFE_SIZE, quorum_at_risk};
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest, StopRequest};
use crate::model::{Objection, Part, Rule, Verdict};
use crate::phrase::{few, text};
use crate::plan::{AppliedWhen, Check, Effect, Operation, PodIs, Step, Timeout, Undo, When};

/// Large queues take long to replicate.
pub(super) const REPLICATION_TIMEOUT: Timeout = Timeout::seconds(60 * 60);

/// A node transfers the leaders of its queues one after the other.
const TIMEOUT: Timeout = Timeout::seconds(10 * 60);

const SCRIPT: &str = concat!(include_str!("client.sh"), include_str!("change.sh"));

operations! {
    SHRINK = "rabbitmq.shrink" (NodeName) => |args| change_argv(SCRIPT, &["shrink", args[0]]);
    /// The node, patterns for the virtual hosts and names of quorum queues, and streams as pairs of
    /// virtual host and name.
    GROW = "rabbitmq.grow" (NodeName, Text, Text) [Text, Text]
        => |args| change_argv(SCRIPT, &[&["grow"], args].concat());
    NODE = "rabbitmq.node" (NodeName, OneOf(&["drain", "revive", "leave", "join", "forget"]))
        => |args| change_argv(SCRIPT, &[args[1], args[0]]);
    /// The node, and a member of the cluster that it joins.
    JOIN = "rabbitmq.join-cluster" (NodeName, NodeName)
        => |args| change_argv(SCRIPT, &["join-cluster", args[0], args[1]]);
    /// The same for an empty node, which may have found the cluster by itself.
    ADMIT = "rabbitmq.admit" (NodeName, NodeName)
        => |args| change_argv(SCRIPT, &["admit", args[0], args[1]]);
}

/// Plans maintenance mode before a restart: clients reconnect to other nodes, and the leaders of
/// queues move there.
pub(super) fn drain(answers: &ProbeAnswers<'_>, request: &StopRequest<'_>) -> Option<Step> {
    let server = request.server(answers)?;
    let name = server.name();
    let node = answers.topology.member(&name)?.name.as_deref()?;
    let revive = server.command(
        format!("end maintenance mode on {name}"),
        NODE.with(&[node, "revive"]),
    );
    let description = format!("put {name} into maintenance mode (rabbitmq-upgrade drain)");
    let has_ended = Check::Pod(server.pod.clone(), PodIs::Terminating);
    Some(server.drain(
        description,
        NODE.with(&[node, "drain"]),
        Undo::by(revive, AppliedWhen::Observed(has_ended), Vec::new()),
    ))
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let refused = |why: &str| request.refuse_unknown(why, "the cluster state must be known");
    let Some(pod) = answers
        .pods
        .iter()
        .find(|pod| pod.meta.name == request.name.0)
    else {
        return refused("pod not found");
    };
    if is_removed(&probed_pods, pod) {
        let is_running = probed_pods
            .iter()
            .any(|probed| probed.pod.meta.name == pod.meta.name && probed.server.is_ok());
        if !is_running && has_several_clusters(&probed_pods) {
            return refused("it does not respond, and the other nodes are not in one cluster");
        }
        let objections = is_running
            .then(|| other_cluster(&request.name))
            .into_iter()
            .collect();
        return Removal {
            objections,
            drains_data: true,
            ..Removal::default()
        };
    }
    if has_several_clusters(&probed_pods) {
        return refused("the nodes are not in one cluster");
    }
    let mut reports = probed_pods.iter().filter_map(NodeReport::of);
    let Some(NodeReport {
        node: remaining_node,
        cluster,
        queues,
        ..
    }) = reports.find(|report| request.remains(report.pod))
    else {
        return refused("no remaining node reports the cluster status");
    };
    let own = probed_pods
        .iter()
        .find(|probed| probed.pod.meta.name == pod.meta.name)
        .and_then(|probed| probed.server());
    // A compromised member could report the name of another node, which would then be reset.
    let is_own = |node: &&String| {
        !answers
            .pods
            .iter()
            .any(|other| other.meta.name != pod.meta.name && cluster.node_of(other) == Some(node))
    };
    let Some(node) = own
        .map(|(own, _)| own)
        .filter(is_own)
        .or_else(|| cluster.node_of(pod))
    else {
        return refused("no node in the cluster has the name of the pod");
    };
    let pod_of = |node: &str| pod_of(&probed_pods, cluster, node);
    let remaining_nodes = cluster
        .nodes()
        .filter(|node| pod_of(node).is_none_or(|pod| !request.removes(&pod)))
        .count();
    let hosted = queues
        .iter()
        .filter(|queue| queue.nodes().contains(node))
        .filter_map(|queue| queue.part(pod_of));
    let remaining_parts = hosted.map(|part| part.without(|pod| request.removes(pod)));
    // `check_replicas` has more detail on queues that are lost or lose their quorum.
    let applies =
        |one: &Objection| !matches!(one.rule, Rule::LastCopy | Rule::Quorum) || one.is_unknown();
    let current = current_objections(
        answers,
        request,
        "the cluster must be healthy before a node is removed",
        applies,
    );
    let objections = current
        .chain(check_replicas(remaining_parts, remaining_nodes))
        .chain(check_retained(request, node, queues))
        .chain(quorum_at_risk(remaining_nodes, "node"))
        .collect();
    let Some(admin) = request.admin(node) else {
        return Removal::refused(objections);
    };
    if !cluster.is_running(node) {
        let undo = Undo::impossible(text!("{} is not running", request.name));
        let stale_volume_reason = Some(
            "a node that was removed while it was down does not start with its old data".to_owned(),
        );
        let [forget_first, shrink] = forget_down(&admin, queues, undo);
        let before = vec![request.when_safe(forget_first), shrink];
        return Removal {
            objections,
            before,
            after: vec![forget(&admin)],
            stale_volume_reason,
            ..Removal::default()
        };
    }
    // Waiting would not remove the replica of a queue that is declared after the command.
    let shrink = Step {
        ensures: vec![Check::StillEmpty(Box::new(is_dispensable(&admin)))],
        ..shrink(&admin, queues)
    };
    // A node that was reset starts a cluster of its own, unless it discovers the others.
    let (join, rejoin_risk) = if discover_peers(&probed_pods) {
        (admin.operation(&NODE, &["join"]), None)
    } else {
        let risk = format!(
            "no peer discovery is configured: {} may start a cluster of its own",
            request.name
        );
        (admin.operation(&JOIN, &[remaining_node]), Some(risk))
    };
    Removal {
        objections,
        before: vec![
            request.when_safe(shrink),
            request.when_safe(disconnect_clients(&admin)),
            request.when_safe(leave(&admin, join)),
        ],
        rejoin_risk,
        still_empty: Some(is_dispensable(&admin)),
        rejoined_when: vec![is_serving(&admin)],
        after: vec![forget(&admin), shrink_new_queues(&admin)],
        drains_data: true,
        ..Removal::default()
    }
}

/// Removes a node that is down. 4.3 shrinks no queue of such a node, so it is forgotten first.
pub(super) fn forget_down(admin: &ClusterAdmin<'_>, queues: &[Queue], undo: Undo) -> [Step; 2] {
    let forget = Step {
        undo: undo.clone(),
        when: When::Always,
        ..forget(admin)
    };
    let shrink = Step {
        undo,
        when: When::UnlessApplied,
        ..shrink(admin, queues)
    };
    [forget, shrink]
}

/// Returns an objection if queues would be lost or would have too few replicas; `queues` have only
/// their remaining replicas.
fn check_replicas(queues: impl Iterator<Item = Part>, remaining_nodes: usize) -> Vec<Objection> {
    let (mut lost, mut without_quorum, mut under_replicated) = (Vec::new(), Vec::new(), Vec::new());
    for queue in queues {
        if queue.copies.is_empty() {
            lost.extend(queue.name);
        } else if queue.shortage(|_| false).is_some() {
            without_quorum.extend(queue.name);
        } else if queue.copies.len() < SAFE_SIZE {
            under_replicated.extend(queue.name);
        }
    }
    let mut found = Vec::new();
    if !lost.is_empty() {
        let hint = "add replicas of quorum queues on another node with `rabbitmq-queues grow NODE \
                    all`; a classic queue exists on one node only: let clients consume its \
                    messages, then delete it";
        let rule = "every queue must have a replica on a remaining node";
        let objection = Rule::CopyKept
            .permanent(format!("{} would be lost", few(&lost)))
            .requirement(rule);
        found.push(objection.fix(hint));
    }
    if !without_quorum.is_empty() {
        let reason = format!(
            "{} would have no majority of online replicas on the remaining nodes",
            few(&without_quorum)
        );
        let rule = "every queue must keep its quorum without the node";
        found.push(Rule::QuorumKept.transient(reason).requirement(rule));
    }
    if !under_replicated.is_empty() {
        let reason = format!(
            "{} would have fewer than {SAFE_SIZE} replicas",
            few(&under_replicated)
        );
        let under_replicated = Rule::QuorumKept
            .permanent(reason)
            .requirement("a queue must survive the loss of one more node");
        let more = remaining_nodes >= SAFE_SIZE;
        let under_replicated = if more {
            under_replicated.fix("add another replica first: `rabbitmq-queues grow NODE all`")
        } else {
            under_replicated
        };
        found.push(under_replicated.under(Rule::Tolerance));
    }
    found
}

/// No other node has a copy of the retained MQTT messages of a node.
fn check_retained(request: &RemovalRequest<'_>, node: &str, queues: &[Queue]) -> Option<Objection> {
    let is_own = |queue: &Queue| queue.is_retained_store() && queue.depends_on(node);
    queues.iter().any(is_own).then(|| {
        Rule::NoDrain
            .permanent(format!("{} has retained MQTT messages", request.name))
            .fix("publish them again on a remaining node")
    })
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(NodeState::Empty, "has no queues")
}

fn is_dispensable(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(NodeState::Dispensable, "has no queue that needs it")
}

pub(super) fn is_serving(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(
        NodeState::Serving,
        "is in the cluster and its queue replicas are online",
    )
}

fn is_unlisted(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(NodeState::Removed, "is no longer in the cluster")
}

fn run(
    admin: &ClusterAdmin<'_>,
    definition: &Definition,
    more: &[&str],
    description: String,
) -> Effect {
    admin
        .via
        .poll(description, admin.operation(definition, more))
}

/// Removes the node's queue replicas; the other replicas remain.
fn shrink(admin: &ClusterAdmin<'_>, queues: &[Queue]) -> Step {
    let description = format!(
        "remove the queue replicas on {} (rabbitmq-queues shrink)",
        admin.name
    );
    let reverse = format!(
        "add the queue replicas on {} again (rabbitmq-queues grow)",
        admin.name
    );
    let is_own = |queue: &Queue| queue.nodes().contains(&admin.id);
    let undo = Undo::by(
        grow(admin, queues, is_own, reverse),
        AppliedWhen::Idempotent,
        vec![is_serving(admin)],
    );
    Step::observed(
        run(admin, &SHRINK, &[], description),
        is_empty(admin),
        undo,
        REPLICATION_TIMEOUT,
    )
}

/// Adds a replica on the node to the chosen quorum queues and streams.
pub(super) fn grow(
    admin: &ClusterAdmin<'_>,
    queues: &[Queue],
    is_chosen: impl Fn(&Queue) -> bool,
    description: String,
) -> Effect {
    let replicated = queues.iter().filter(|queue| queue.replicas().is_some());
    let (streams, quorum): (Vec<&Queue>, Vec<&Queue>) =
        replicated.partition(|queue| queue.is_stream());
    let chosen = quorum.iter().filter(|queue| is_chosen(queue));
    let (vhosts, names): (Vec<&str>, Vec<&str>) =
        chosen.map(|queue| queue.vhost_and_name()).unzip();
    let patterns = if names.len() == quorum.len() {
        [".*", ".*"].map(str::to_owned)
    } else {
        [vhosts, names].map(any_of)
    };

    let mut arguments: Vec<&str> = patterns.iter().map(String::as_str).collect();
    for stream in streams.into_iter().filter(|stream| is_chosen(stream)) {
        arguments.extend(<[&str; 2]>::from(stream.vhost_and_name()));
    }
    run(admin, &GROW, &arguments, description)
}

/// New queues get a replica on the node until it has left, also in maintenance mode.
fn shrink_new_queues(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!(
        "remove {} from any queues that were declared meanwhile",
        admin.name
    );
    let effect = run(admin, &SHRINK, &[], description);
    let undo = Undo::not_needed("new queues may be on any node");
    Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, is_empty(admin), undo, TIMEOUT)
    }
}

/// Puts the node into maintenance mode, so that clients reconnect to other nodes.
fn disconnect_clients(admin: &ClusterAdmin<'_>) -> Step {
    let name = admin.name;
    let revive = run(
        admin,
        &NODE,
        &["revive"],
        format!("end maintenance mode on {name} (rabbitmq-upgrade revive)"),
    );
    let description = format!(
        "put {name} into maintenance mode: clients reconnect to other nodes (rabbitmq-upgrade \
         drain)"
    );
    let drained = admin.check(NodeState::Drained, "is in maintenance mode");
    Step::observed(
        run(admin, &NODE, &["drain"], description),
        drained,
        observed_undo(revive, is_serving(admin)),
        TIMEOUT,
    )
}

/// Removes the node from the cluster and resets it, so that it can join again as a new node.
fn leave(admin: &ClusterAdmin<'_>, join: Operation) -> Step {
    let name = admin.name;
    let description = format!("start RabbitMQ on {name}, which rejoins the cluster (start_app)");
    let join = admin.via.poll(description, join);
    let leave = run(
        admin,
        &NODE,
        &["leave"],
        format!("remove {name} from the cluster (forget_cluster_node, reset)"),
    );
    let step = Step::observed(
        leave,
        is_unlisted(admin),
        observed_undo(join, is_serving(admin)),
        TIMEOUT,
    );
    Step {
        requires: vec![Check::StillEmpty(Box::new(is_dispensable(admin)))],
        ..step
    }
}

/// Removes the node again if its container restarted, and rejoined, before the pod was deleted.
fn forget(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!(
        "make sure that the cluster does not list {} (forget_cluster_node)",
        admin.name
    );
    let effect = run(admin, &NODE, &["forget"], description);
    let undo = Undo::not_needed("it can rejoin as a new node");
    Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, is_unlisted(admin), undo, TIMEOUT)
    }
}

/// Creates a regular expression that matches exactly these names.
pub(super) fn any_of(mut names: Vec<&str>) -> String {
    names.sort_unstable();
    names.dedup();
    let plain = |letter: char| letter.is_alphanumeric() || letter == '_';
    let escape = |name: &str| -> String {
        name.chars()
            .flat_map(|letter| (!plain(letter)).then_some('\\').into_iter().chain([letter]))
            .collect()
    };
    format!(
        "^({})$",
        names.into_iter().map(escape).collect::<Vec<_>>().join("|")
    )
}

/// The checks of a removal. They are judged by the output of the other nodes; the ID is the name of
/// the node.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    Removed,
    Drained,
    Empty,
    /// Each of its queues has a majority on the other nodes.
    Dispensable,
    Serving,
}

impl Condition for WithId<NodeState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let (node, mut others) = (&self.id, probed_pods.except(pod));
        let verdict = match self.condition {
            NodeState::Removed => others.find_map(ProbedPod::server).map(|(_, cluster)| {
                passes_if(!cluster.nodes().any(|one| one == node), || {
                    format!("the cluster still lists {pod}")
                })
            }),
            NodeState::Drained => others.find_map(ProbedPod::server).map(|(_, cluster)| {
                passes_if(cluster.in_maintenance(node), || {
                    format!("{pod} is not in maintenance mode yet")
                })
            }),
            NodeState::Empty => others
                .find_map(|probed| probed.details.queues.as_ref().ok())
                .map(|queues| {
                    let own = |queue: &&Queue| queue.durable && queue.nodes().contains(node);
                    none_remaining(
                        queues.iter().filter(own).count(),
                        "queue",
                        &format!("still on {pod}"),
                    )
                }),
            NodeState::Dispensable => others
                .find_map(|probed| probed.details.queues.as_ref().ok())
                .map(|queues| {
                    let needs_it = |queue: &&Queue| queue.durable && queue.depends_on(node);
                    let left = queues.iter().filter(needs_it).count();
                    none_remaining(left, "queue", &format!("still on {pod}"))
                }),
            NodeState::Serving => others
                .find_map(NodeReport::of)
                .map(|report| check_serving(pod, node, report.cluster, report.queues)),
        };
        verdict.unwrap_or_else(|| Verdict::unknown("no other node reports the cluster status"))
    }
}

fn check_serving(pod: &str, node: &str, cluster: &ClusterView, queues: &[Queue]) -> Verdict {
    if !cluster.is_running(node) {
        return Verdict::not_yet(format!("{pod} is not running in the cluster yet"));
    }
    if cluster.in_maintenance(node) {
        return Verdict::not_yet(format!("{pod} is in maintenance mode"));
    }
    let has = |nodes: &[String]| nodes.iter().any(|one| one == node);
    let is_offline = |queue: &&Queue| {
        queue
            .replicas()
            .is_some_and(|replicas| has(replicas.members) && !has(replicas.online))
    };
    none_remaining(
        queues.iter().filter(is_offline).count(),
        "queue",
        &format!("not online on {pod} yet"),
    )
}
