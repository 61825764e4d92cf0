//! Removal of a node from a Redis Cluster: it must serve no slots; then all other nodes forget it,
//! and it forgets them.

use serde::{Deserialize, Serialize};

use super::cluster::{ClusterView, slots};
use super::nodes::{ListedNode, Nodes};
use super::topology::{ProbedPod, ProbedPods, read_pods};
use crate::engine::condition::{Condition, WithId};
use crate::engine::removal::{current_objections, observed_undo, other_cluster};
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::engines::redis::operations;
use crate::model::{Known, Objection, ObjectionKind, Recipient, Rule, Verdict};
use crate::phrase::{count, few};
use crate::plan::{Check, Step, Timeout};

/// The other nodes forget it one after another. A forgotten node is banned for a minute before it
/// can be added again.
const REMOVAL_TIMEOUT: Timeout = Timeout::seconds(180);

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
    objections.extend(check_no_slots(probed, &nodes.myself, &view));
    objections.extend(check_min_masters(&nodes.myself, &view));
    objections.extend(check_no_outside_nodes(probed, &view));
    let followers: Vec<String> = view
        .replicas(&nodes.myself.id)
        .map(|entry| view.display_name(entry))
        .collect();
    if !followers.is_empty() {
        let reason = format!("{} has replicas: {}", probed.name(), few(&followers));
        let cascade = Rule::Cascade.permanent(reason);
        objections.push(
            cascade.fix("make them replicate from another master first (`CLUSTER REPLICATE`)"),
        );
    }
    Removal {
        drains_data: true,
        ..Removal::in_one_step(removal_step(request, probed, &nodes.myself), objections)
    }
}

/// Returns the blockers for stopping the node, which apply to its removal, too. Its slots are
/// handled in `check_no_slots`.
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

/// The slots of a master must be migrated before its removal.
fn check_no_slots(
    probed: &ProbedPod<'_>,
    myself: &ListedNode,
    view: &ClusterView<'_>,
) -> Option<Objection> {
    if myself.master.is_some() || myself.slots == 0 {
        return None;
    }
    let keys = match probed.server().map(|server| &server.keys) {
        Some(Known::Value(keys)) => count(keys, "key"),
        Some(Known::Unknown(_)) | None => "an unknown number of keys".to_owned(),
    };
    let reason = format!(
        "{} is the master of {} with {keys}",
        probed.name(),
        slots(myself.slots)
    );
    let target = view
        .serving_masters()
        .find(|entry| entry.node.id != myself.id);
    let to = target.map_or("ID", |entry| entry.node.id.as_str());
    let reshard = crate::phrase::command(
        "redis-cli --cluster reshard 127.0.0.1:{} --cluster-from {} --cluster-to {} \
         --cluster-slots {}",
        &[&myself.port, &myself.id, &to, &myself.slots],
    );
    let hint = format!("move them first: `{reshard}` inside {}", probed.name());
    Some(
        Rule::CopyKept
            .permanent(reason)
            .requirement("only a master without slots can be removed")
            .fix(hint),
    )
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
fn check_min_masters(myself: &ListedNode, view: &ClusterView<'_>) -> Option<Objection> {
    let left = view
        .serving_masters()
        .filter(|entry| entry.node.id != myself.id)
        .count();
    (myself.master.is_none() && left < MIN_MASTERS).then(|| {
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
            NodeState::Left => is_removed(pod, &self.id, &probed_pods),
            NodeState::Joined { master } => has_rejoined(pod, &self.id, master, &probed_pods),
        }
    }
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
