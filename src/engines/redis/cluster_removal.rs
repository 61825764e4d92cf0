//! Removal of a node from a Redis Cluster: the slots of a master move to the remaining ones; then
//! all other nodes forget it, and it forgets them.

use serde::{Deserialize, Serialize};

use super::cluster::{ClusterNode, ClusterView, slots};
use super::nodes::{ListedNode, Nodes};
use super::topology::{ProbedPod, ProbedPods, read_pods};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::removal::{
    current_objections, none_remaining, observed_undo, other_cluster,
};
use crate::engine_api::{MemberServer, ProbeAnswers, Removal, RemovalRequest};
use crate::engines::redis::operations;
use crate::model::{Objection, ObjectionKind, Recipient, Rule, Verdict};
use crate::phrase::{bytes, count, few};
use crate::plan::{Check, Step, Timeout, Undo, When};

/// The other nodes forget it one after another. A forgotten node is banned for a minute before it
/// can be added again.
const REMOVAL_TIMEOUT: Timeout = Timeout::seconds(180);

/// Moving the keys of a large master takes hours.
const SPREAD_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// With fewer masters there is no majority after the failure of one.
const MIN_MASTERS: usize = 3;

/// Returns the objections against removing a node, and the steps for it.
pub(super) fn removal(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    probed_pods: &ProbedPods<'_>,
) -> Removal {
    let view = ClusterView::of(probed_pods);
    let probed = probed_pods.named(request.name.as_str());
    let nodes = probed.and_then(|probed| Some((probed, probed.nodes()?)));
    let Some((probed, nodes)) = nodes else {
        let why = "the node's view of the cluster is unknown";
        let unknown = Rule::NotRead
            .unknown(why)
            .requirement("the state of the cluster must be known");
        return Removal::refused(vec![unknown]);
    };
    if nodes.is_alone() && nodes.myself.slots > 0 {
        return Removal::refused(vec![other_cluster(&request.name)]);
    }
    if nodes.is_alone() {
        return Removal {
            removed_when: vec![removed_check(probed, &nodes.myself)],
            ..Removal::default()
        };
    }

    let mut objections = blocker_objections(answers, request);
    objections.extend(check_no_outside_nodes(probed, &view));
    let (remaining, removed): (Vec<_>, Vec<_>) = view.serving_masters().partition(|master| {
        view.probed_pod(master).is_none_or(|probed| {
            request.remains(probed.pod) && !request.removed_later.contains(&probed.pod.name())
        })
    });
    let own_shard = nodes.myself.master.as_ref().unwrap_or(&nodes.myself.id);
    let emptied = removed.iter().find(|master| master.node.id == *own_shard);
    let mut remove = removal_step(request, probed, &nodes.myself);
    let Some(emptied) = emptied else {
        objections.extend(check_no_replicas(probed, &nodes.myself, &view));
        return Removal {
            drains_data: true,
            ..Removal::in_one_step(remove, objections)
        };
    };

    // The slots move before any node of their shard is removed, so that they always have a replica.
    objections.retain(|objection| objection.rule != Rule::LastReplica);
    objections.extend(check_min_masters(remaining.len()));
    objections.extend(check_memory(&removed, &remaining, &view));
    if let Some(step) = &mut remove {
        step.undo = Undo::impossible("its shard no longer exists");
        // The node follows the last slot, and may become the only replica of a master that never
        // had one. The check needs an answer of every node, so also of that master.
        let has_no_replica =
            |master: &&ClusterNode<'_>| view.replicas(&master.node.id).count() == 0;
        if remaining.iter().any(has_no_replica) {
            step.requires = vec![empty_check(emptied, &view)];
        }
    }
    let mut removal = Removal::in_one_step(remove, objections);
    let spread = spread_step(request, emptied, &remaining, &view);
    if spread.is_none() {
        let why = format!("the slots of {} cannot move", view.display_name(emptied));
        let rule = "its pod must respond, and another master must remain";
        let objection = Rule::CopyKept.permanent(why).requirement(rule);
        removal.objections.push(objection);
    }
    removal.before.splice(..0, spread);
    Removal {
        drains_data: true,
        ..removal
    }
}

/// Builds the step that spreads the slots of a master evenly over the `remaining` ones.
fn spread_step(
    request: &RemovalRequest<'_>,
    master: &ClusterNode<'_>,
    remaining: &[&ClusterNode<'_>],
    view: &ClusterView<'_>,
) -> Option<Step> {
    if remaining.is_empty() {
        return None;
    }
    let probed = view.probed_pod(master)?;
    let server = MemberServer::in_container(probed.pod, request.container.clone()?);
    let (name, id) = (probed.name(), master.node.id.as_str());
    let ids = remaining.iter().map(|master| master.node.id.as_str());
    let arguments: Vec<&str> = std::iter::once(id).chain(ids).collect();
    let description = format!(
        "spread the {} of {name} over {} (redis-cli --cluster reshard)",
        slots(master.node.slots),
        count(remaining.len(), "master")
    );
    let effect = server.poll(description, operations::SPREAD_SLOTS.with(&arguments));
    let undo = Undo::impossible("`redis-cli --cluster rebalance` moves slots back");
    Some(request.when_safe(Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, empty_check(master, view), undo, SPREAD_TIMEOUT)
    }))
}

fn empty_check(master: &ClusterNode<'_>, view: &ClusterView<'_>) -> Check {
    let name = view.display_name(master);
    WithId::new(&master.node.id, NodeState::Empty).of(&name, format!("{name} has no slots"))
}

/// A master at its `maxmemory` evicts keys, or refuses those that it gets.
fn check_memory(
    removed: &[&ClusterNode<'_>],
    remaining: &[&ClusterNode<'_>],
    view: &ClusterView<'_>,
) -> Option<Objection> {
    let server = |master: &&ClusterNode<'_>| view.probed_pod(master)?.server();
    let used = |master: &&ClusterNode<'_>| server(master)?.memory_used;
    let moved: u64 = removed.iter().filter_map(used).sum();
    let share = moved.checked_div(remaining.len().try_into().ok()?)?;
    remaining.iter().find_map(|master| {
        let free = server(master)?.memory_limit?.saturating_sub(used(master)?);
        (free < share).then(|| {
            let name = view.display_name(master);
            let reason = format!("{name} has {} free below its maxmemory", bytes(free));
            let rule = format!("each remaining master gets about {}", bytes(share));
            let objection = Rule::Fit.permanent(reason).requirement(rule);
            objection.fix("raise maxmemory first")
        })
    })
}

/// The replicas of a master without slots would be left without one.
fn check_no_replicas(
    probed: &ProbedPod<'_>,
    myself: &ListedNode,
    view: &ClusterView<'_>,
) -> Option<Objection> {
    let followers: Vec<String> = view
        .replicas(&myself.id)
        .map(|entry| view.display_name(entry))
        .collect();
    (!followers.is_empty()).then(|| {
        let reason = format!("{} has replicas: {}", probed.name(), few(&followers));
        Rule::Cascade
            .permanent(reason)
            .fix("make them replicate from another master first (`CLUSTER REPLICATE`)")
    })
}

/// Returns the blockers for stopping the node, which apply to its removal, too. Its slots move
/// first.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other rules apply as they are"
)]
fn blocker_objections(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Vec<Objection> {
    let rule = "the cluster must be healthy, and every master must keep a replica";
    let current = current_objections(answers, request, rule, |one| one.rule != Rule::Primary);
    let refined = current.map(|objection| match objection.rule {
        Rule::CopyKept => Objection {
            kind: ObjectionKind::Permanent,
            ..objection
        }
        .under(Rule::LastReplica),
        Rule::DataMoving => objection.fix(
            "wait for the migration, or complete an interrupted one: `redis-cli --cluster fix \
             HOST:PORT`",
        ),
        _ => objection,
    });
    refined.collect()
}

/// The removal logs in to all other nodes, and any pod can join the cluster bus without a login.
fn check_no_outside_nodes(probed: &ProbedPod<'_>, view: &ClusterView<'_>) -> Option<Objection> {
    let outside: Vec<String> = view
        .nodes
        .values()
        .filter(|entry| entry.pod.is_none())
        .map(|entry| view.display_name(entry))
        .collect();
    if outside.is_empty() || !probed.server()?.has_password {
        return None;
    }
    let reason = format!(
        "the cluster has nodes outside this database: {}",
        few(&outside)
    );
    let rule = "all nodes must forget it, and only pods of the database get the password";
    Some(Rule::StillMember.permanent(reason).requirement(rule))
}

/// Enough masters must remain to detect the failure of one and agree on it.
fn check_min_masters(left: usize) -> Option<Objection> {
    (left < MIN_MASTERS).then(|| {
        let reason = format!("{} with slots would remain", count(left, "master"));
        let rule = format!("at least {MIN_MASTERS} masters must remain to agree on a failure");
        Rule::Tolerance.permanent(reason).requirement(rule)
    })
}

/// Builds the step that removes the node. The node keeps its node ID but no data, neither in memory
/// nor on its volume, so it can be added again.
fn removal_step(
    request: &RemovalRequest<'_>,
    probed: &ProbedPod<'_>,
    myself: &ListedNode,
) -> Option<Step> {
    let (admin, own) = (request.admin(&myself.id)?, request.own_server(probed.pod)?);
    let name = probed.name();
    let master = myself.master.as_deref().unwrap_or_default();
    let host = Recipient::member(request.workload, name);
    let joined = admin.check(
        NodeState::Joined {
            master: master.to_owned(),
        },
        "is in the cluster again",
    );
    let description = format!(
        "add {name} to the cluster again through {} (CLUSTER MEET, REPLICATE)",
        admin.via.pod.name
    );
    let rejoin = admin.via.command(
        description,
        operations::REJOIN.with(&[host.host(), &myself.id, master]),
    );
    let description = format!(
        "remove {name} from the cluster and delete its data (CLUSTER FORGET, RESET, FLUSHALL)"
    );
    let remove = own.command(description, operations::REMOVE_NODE.with(&[&myself.id]));
    let undo = observed_undo(rejoin, joined);
    Some(request.when_safe(Step::observed(
        remove,
        removed_check(probed, myself),
        undo,
        REMOVAL_TIMEOUT,
    )))
}

/// Builds the check that a node has been removed from the cluster.
fn removed_check(probed: &ProbedPod<'_>, myself: &ListedNode) -> Check {
    WithId::new(&myself.id, NodeState::Left).of(
        probed.name(),
        format!("no other node lists {}", probed.name()),
    )
}

/// The checks of a removal from the cluster.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    /// It has no slots, and no node lists a replica of it.
    Empty,
    Left,
    /// `master` is a node ID, or empty if it is a master itself.
    Joined {
        master: String,
    },
}

impl Condition for WithId<NodeState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        match &self.condition {
            NodeState::Empty => is_empty(pod, &self.id, &probed_pods),
            NodeState::Left => is_removed(pod, &self.id, &probed_pods),
            NodeState::Joined { master } => has_rejoined(pod, &self.id, master, &probed_pods),
        }
    }
}

/// Judges whether all nodes agree that a master has neither slots nor replicas.
fn is_empty(name: &str, id: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let judge = |probed: &ProbedPod<'_>| {
        let Some(nodes) = probed.nodes() else {
            return Verdict::unknown(format!("the node list of {} is unknown", probed.name()));
        };
        let left = nodes.node(id).map_or(0, |node| node.slots);
        let replicas = nodes
            .all()
            .filter(|node| node.master.as_deref() == Some(id));
        none_remaining(left as usize, "slot", &format!("on {name}")).and(none_remaining(
            replicas.count(),
            "replica",
            &format!("following {name}"),
        ))
    };
    let verdicts = probed_pods.iter().map(judge);
    verdicts.fold(Verdict::Passes, Verdict::and)
}

/// Judges whether no other node lists the removed one.
fn is_removed(name: &str, id: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let others = probed_pods.except(name);
    let others = others.fold(Verdict::Passes, |sum, probed| {
        sum.and(match probed.nodes() {
            None => Verdict::unknown(format!("the node list of {} is unknown", probed.name())),
            Some(nodes) if nodes.node(id).is_some() => {
                Verdict::not_yet(format!("{} still lists {name}", probed.name()))
            }
            Some(_) => Verdict::Passes,
        })
    });
    // The pod may be gone already. As long as it runs, it must not list other nodes either.
    let myself = probed_pods.named(name).and_then(ProbedPod::nodes);
    let alone = myself.is_none_or(Nodes::is_alone);
    others.and(if alone {
        Verdict::Passes
    } else {
        Verdict::not_yet(format!("{name} still lists other nodes"))
    })
}

/// Judges whether a node is in the cluster again: listed by all, and connected to its master.
fn has_rejoined(name: &str, id: &str, master: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let Some(probed) = probed_pods.named(name) else {
        return Verdict::unknown(format!("pod {name} not found"));
    };
    let known = probed_pods.iter().fold(Verdict::Passes, |sum, probed| {
        sum.and(match probed.nodes().map(|nodes| nodes.node(id)) {
            Some(Some(node)) if !node.is_failing => Verdict::Passes,
            Some(_) => Verdict::not_yet(format!(
                "{} does not list {name} as healthy yet",
                probed.name()
            )),
            None => Verdict::unknown(format!("the node list of {} is unknown", probed.name())),
        })
    });
    let upstream = probed.server().and_then(|server| server.upstream.as_ref());
    let is_replicating = master.is_empty() || upstream.is_some_and(|upstream| upstream.is_up);
    known.and(if is_replicating {
        Verdict::Passes
    } else {
        Verdict::not_yet(format!("{name} does not replicate from its master yet"))
    })
}
