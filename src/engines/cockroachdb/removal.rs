//! Removes a node: moves its ranges to other nodes while it runs, and completes the decommission
//! once its pod is gone.
//!
//! The order matters: a fully decommissioned node stops serving immediately, while a node that
//! shuts down drains its clients first. Until then, everything can be undone.

use serde::{Deserialize, Serialize};

use super::{ListedNode, SCRIPT, node_of_pod, nodes};
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::Number;
use crate::engine_api::operation::operations;
use crate::engine_api::probed::ProbedPod;
use crate::engine_api::removal::{
    ClusterAdmin, current_objections, none_remaining, observed_undo, passes_if,
};
use crate::engine_api::script::change_argv;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, Pod, Rule, Verdict};
use crate::phrase::count;
use crate::plan::{AppliedWhen, Check, Step, Timeout, Undo};

/// Moving the ranges of a large node takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Decommissioning a node without ranges completes immediately.
const DECOMMISSION_TIMEOUT: Timeout = Timeout::seconds(180);

/// Minimum number of replicas of a range, each on its own node.
const MIN_REPLICAS: usize = 3;

operations! {
    DRAIN = "cockroachdb.drain" (Number)
        => |args| change_argv(SCRIPT, &["decommission", args[0], "--wait=none"]);
    DECOMMISSION = "cockroachdb.decommission" (Number)
        => |args| change_argv(SCRIPT, &["decommission", args[0], "--wait=all"]);
    RECOMMISSION = "cockroachdb.recommission" (Number)
        => |args| change_argv(SCRIPT, &["recommission", args[0]]);
}

const STALE_VOLUME_REASON: &str = "a decommissioned node can never rejoin the cluster";

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let unknown = |why: &str| request.refuse_unknown(why, "the cluster state must be known");
    let Some(pod) = answers
        .pods
        .iter()
        .find(|pod| pod.meta.name == request.name.0)
    else {
        return unknown("pod not found");
    };
    let probed_pods = answers.parse(nodes);
    let nodes = match probed_pods.first_answer(|pod| request.remains(pod), ProbedPod::answer) {
        Ok(nodes) => nodes,
        Err(why) => return unknown(&why),
    };
    let Some(node) = node_of_pod(nodes, pod) else {
        return unknown("no node has the address of the pod");
    };
    let stale_volume_reason = Some(STALE_VOLUME_REASON.to_owned());
    if node.membership() == Some("decommissioned") {
        return Removal {
            drains_data: true,
            stale_volume_reason,
            ..Removal::default()
        };
    }
    let Some(id) = node.number("id") else {
        return unknown("it has no node ID");
    };
    let objections = objections(answers, request, nodes, node);
    let Some(admin) = request.admin(&id.to_string()) else {
        return Removal::refused(objections);
    };
    let bytes = node.get("live_bytes").and_then(|bytes| bytes.parse().ok());
    Removal {
        objections,
        before: vec![request.when_safe(drain(&admin))],
        still_empty: Some(is_empty(&admin)),
        after: vec![finish_decommission(&admin)],
        bytes_to_move: Some(Known::or_unknown(
            bytes,
            "the amount of data on the node is unknown",
        )),
        drains_data: true,
        stale_volume_reason,
        ..Removal::default()
    }
}

fn objections(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    nodes: &[ListedNode<'_>],
    node: &ListedNode<'_>,
) -> Vec<Objection> {
    let requirement = "the cluster must be healthy before a node is removed";
    let mut found: Vec<Objection> = current_objections(answers, request, requirement, |one| {
        one.rule != Rule::Quorum
    })
    .collect();
    if !node.is_live() {
        let hint =
            "`cockroach node decommission ID` restores its ranges from the remaining replicas";
        let dead = Rule::NotReady
            .permanent(format!("{} is not running", request.name))
            .requirement(requirement);
        found.push(dead.fix(hint));
    }
    let is_being_removed = |node: &ListedNode<'_>| {
        answers
            .pods
            .iter()
            .any(|pod: &&Pod| !request.remains(pod) && node.belongs_to(pod))
    };
    let active = |node: &&ListedNode<'_>| node.is_live() && node.membership() == Some("active");
    let remaining = nodes
        .iter()
        .filter(active)
        .filter(|node| !is_being_removed(node))
        .count();
    if remaining < MIN_REPLICAS {
        let rule = format!("every range needs {MIN_REPLICAS} replicas, each on its own node");
        found.push(
            Rule::CopyKept
                .permanent(format!("{} would remain", count(remaining, "node")))
                .requirement(rule),
        );
    }
    let own = node.get("id");
    let others = nodes
        .iter()
        .filter(|one| one.membership() == Some("decommissioning") && one.get("id") != own)
        .count();
    if others > 0 {
        let reason = format!(
            "{} already being decommissioned",
            count(others, "other node")
        );
        found.push(
            Rule::MembersChanging
                .permanent(reason)
                .requirement("only one node can be removed at a time")
                .fix(
                    "`cockroach node status --decommission` lists them; `cockroach node \
                     recommission ID` cancels it",
                ),
        );
    }
    found
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(NodeState::Empty, "has no ranges")
}

/// Moves the node's ranges to other nodes. Since 23.1, CockroachDB refuses when the other nodes
/// cannot take them.
fn drain(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!(
        "cancel the decommission of {} (node recommission)",
        admin.name
    );
    let recommission = admin
        .via
        .command(description, admin.operation(&RECOMMISSION, &[]));
    let undo = observed_undo(
        recommission,
        admin.check(NodeState::Active, "is an active member again"),
    );
    let description = format!(
        "move the ranges of {} to other nodes (node decommission)",
        admin.name
    );
    let effect = admin.via.command(description, admin.operation(&DRAIN, &[]));
    Step {
        applied_when: AppliedWhen::Observed(
            admin.check(NodeState::Decommissioning, "is decommissioning"),
        ),
        ..Step::observed(effect, is_empty(admin), undo, DRAIN_TIMEOUT)
    }
}

/// Completes the decommission. The command itself waits until no range is left.
fn finish_decommission(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!(
        "complete the decommission of {} (node decommission)",
        admin.name
    );
    Step::observed(
        admin
            .via
            .command(description, admin.operation(&DECOMMISSION, &[])),
        admin.check(NodeState::Decommissioned, "is decommissioned"),
        Undo::impossible(STALE_VOLUME_REASON),
        DECOMMISSION_TIMEOUT,
    )
}

/// The checks of a removal. They are judged by the output of another node.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    Decommissioning,
    Active,
    Decommissioned,
    Empty,
}

impl Condition for WithId<NodeState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = answers.parse(nodes);
        let nodes = match probed_pods.first_answer(|one| one.meta.name != pod, ProbedPod::answer) {
            Ok(nodes) => nodes,
            Err(why) => {
                return Verdict::unknown(format!(
                    "no other node reports the cluster state ({why})"
                ));
            }
        };
        let node = nodes.iter().find(|node| node.get("id") == Some(&self.id));
        let membership = node.and_then(ListedNode::membership);
        let verdict = |passes| {
            passes_if(passes, || {
                let state = membership.map_or_else(|| "not listed".to_owned(), identifier);
                format!("{pod} is {state}")
            })
        };
        match self.condition {
            NodeState::Decommissioning => verdict(membership.is_some_and(|now| now != "active")),
            NodeState::Active => verdict(membership == Some("active")),
            NodeState::Decommissioned => {
                verdict(membership.is_none_or(|now| now == "decommissioned"))
            }
            // Every node reports its own number of ranges: for a node that is down, it is outdated.
            NodeState::Empty => {
                match node
                    .filter(|node| node.is_live())
                    .and_then(|node| node.number("gossiped_replicas"))
                {
                    Some(remaining) => {
                        none_remaining(remaining, "range", &format!("still on {pod}"))
                    }
                    None => Verdict::unknown(format!("{pod} does not report its number of ranges")),
                }
            }
        }
    }
}
