//! Removal of a server: a worker's shards move to the other workers, then it is removed from
//! `pg_dist_node`.

use serde::{Deserialize, Serialize};

use super::operations::{ADD_NODE, ALLOW_SHARDS, DRAIN, REMOVE_NODE};
use super::{CitusNode, NodeList, metadata};
use crate::engine_api::condition::Condition;
use crate::engine_api::operation::Definition;
use crate::engine_api::removal::{
    ClusterAdmin, last_pod, none_remaining, observed_undo, passes_if,
};
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::engines::postgres;
use crate::model::{Known, Pod, Role, Rule, Verdict};
use crate::plan::{AppliedWhen, Check, Effect, Step, Timeout};

/// Timeout for moving all shards: large ones take hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Timeout for a change of `pg_dist_node`, which waits for locks.
const METADATA_TIMEOUT: Timeout = Timeout::seconds(180);

/// Plans the removal of a server.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let name = request.name.as_str();
    let rule = "a server must be removed from pg_dist_node before its pod is deleted";
    let refused = |objection| Removal::refused(vec![objection]);
    let unknown = |why: &str| {
        let reason = format!("it is unknown whether {name} is in pg_dist_node ({why})");
        refused(Rule::StillMember.unknown(reason).requirement(rule))
    };
    let probed_pods = answers.parse(NodeList::read);
    let (pod, local) = match probed_pods.named(name).map(|own| (own.pod, &own.server)) {
        Some((pod, Ok(local))) => (pod, local),
        Some((_, Err(why))) => return unknown(why),
        None => return unknown("pod not found"),
    };
    let is_replica = answers
        .topology
        .member(&request.name)
        .is_some_and(|one| one.role == Known::Value(Role::Replica));
    if local.is_coordinator() && !is_replica {
        let reason = format!("{name} is the coordinator");
        return refused(
            Rule::PrimaryKept
                .permanent(reason)
                .requirement("clients connect to the coordinator"),
        );
    }
    let other_databases = local.other_databases().filter(|_| !is_replica).map(|why| {
        Rule::NoDrain
            .unknown(why)
            .requirement("only the shards of one database are moved")
    });
    // A primary can be listed under the name of a Service. A standby is listed only if queries may
    // read from it.
    let group = (!is_replica && !local.nodes.is_empty()).then_some(local.group);
    let cluster = match probed_pods.first_answer(|pod| request.remains(pod), metadata) {
        Ok(cluster) => cluster,
        Err(_) if !local.nodes.is_empty() => local,
        Err(why) => return unknown(&why),
    };
    let is_this_pod =
        |node: &&CitusNode| pod.is_host(&node.nodename) || group == Some(node.groupid);
    let Some(node) = cluster.nodes.iter().find(is_this_pod) else {
        let mut removal = postgres::ENGINE.removal(answers, request);
        removal.objections.extend(other_databases);
        return removal;
    };
    if is_replica {
        let remove = crate::phrase::command(
            "SELECT pg_catalog.citus_remove_node('{}', {})",
            &[&node.nodename, &node.nodeport],
        );
        let objection = Rule::StillMember
            .permanent(format!("{name} is in pg_dist_node, for reads"))
            .requirement(rule);
        return refused(objection.fix(format!("run `{remove}` on the coordinator")));
    }
    let is_removed = |node: &CitusNode| {
        answers
            .pods
            .iter()
            .any(|pod| !request.remains(pod) && pod.is_host(&node.nodename))
    };
    let has_target = cluster
        .nodes
        .iter()
        .any(|one| one.shouldhaveshards && one.nodeid != node.nodeid && !is_removed(one));
    let objection = (!has_target).then(|| {
        let reason = format!("no other worker is allowed to have the shards of {name}");
        let hint = "run `SELECT pg_catalog.citus_set_node_property(HOST, PORT, 'shouldhaveshards', \
                    true)` on the coordinator for another worker";
        Rule::CopyKept
            .permanent(reason)
            .requirement("the shards must move to another worker")
            .fix(hint)
    });
    let objections = objection
        .into_iter()
        .chain(last_pod(request))
        .chain(other_databases)
        .collect();
    let Some(admin) = request.admin(&node.nodename) else {
        return Removal::refused(objections);
    };
    Removal {
        objections,
        before: vec![
            request.when_safe(drain(&admin, node)),
            remove_node(&admin, node),
        ],
        still_empty: Some(is_empty(&admin, node)),
        drains_data: true,
        ..Removal::default()
    }
}

fn check(admin: &ClusterAdmin<'_>, node: &CitusNode, state: NodeState, predicate: &str) -> Check {
    let (host, port, group) = (
        node.nodename.clone(),
        node.nodeport.to_string(),
        node.groupid.to_string(),
    );
    NodeCheck {
        host,
        port,
        group,
        state,
    }
    .of(admin.name, format!("{} {predicate}", admin.name))
}

fn is_empty(admin: &ClusterAdmin<'_>, node: &CitusNode) -> Check {
    check(admin, node, NodeState::Empty, "has no shards")
}

/// Runs statements on the coordinator.
fn command(
    admin: &ClusterAdmin<'_>,
    node: &CitusNode,
    description: String,
    definition: &Definition,
) -> Effect {
    admin.via.command(
        description,
        admin.operation(definition, &[&node.nodeport.to_string()]),
    )
}

/// Moves the worker's shards to the others, in the background and one after another.
fn drain(admin: &ClusterAdmin<'_>, node: &CitusNode) -> Step {
    let name = admin.name;
    let allow = command(
        admin,
        node,
        format!("allow shards on {name} again (citus_rebalance_start)"),
        &ALLOW_SHARDS,
    );
    let undo = observed_undo(
        allow,
        check(
            admin,
            node,
            NodeState::ShardsAllowed,
            "is allowed to have shards",
        ),
    );
    let description =
        format!("move the shards of {name} to the other workers (citus_rebalance_start)");
    let disallowed = check(
        admin,
        node,
        NodeState::ShardsDisallowed,
        "is no longer allowed to have shards",
    );
    Step {
        applied_when: AppliedWhen::Observed(disallowed),
        ..Step::observed(
            command(admin, node, description, &DRAIN),
            is_empty(admin, node),
            undo,
            DRAIN_TIMEOUT,
        )
    }
}

fn remove_node(admin: &ClusterAdmin<'_>, node: &CitusNode) -> Step {
    let name = admin.name;
    let add = command(
        admin,
        node,
        format!("add {name} to pg_dist_node again (citus_add_node)"),
        &ADD_NODE,
    );
    let undo = observed_undo(
        add,
        check(admin, node, NodeState::Listed, "is in pg_dist_node"),
    );
    let remove = command(
        admin,
        node,
        format!("remove {name} from pg_dist_node (citus_remove_node)"),
        &REMOVE_NODE,
    );
    Step::observed(
        remove,
        check(admin, node, NodeState::Unlisted, "is not in pg_dist_node"),
        undo,
        METADATA_TIMEOUT,
    )
}

/// A check of a row of `pg_dist_node`. It is judged by the metadata on another server.
#[derive(Serialize, Deserialize)]
pub(super) struct NodeCheck {
    pub(super) host: String,
    pub(super) port: String,
    pub(super) group: String,
    #[serde(flatten)]
    pub(super) state: NodeState,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    ShardsDisallowed,
    ShardsAllowed,
    Empty,
    Listed,
    Unlisted,
    ListedAsPrimary,
}

impl Condition for NodeCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let Self {
            host,
            port,
            group,
            state,
        } = self;
        // A removed worker has no metadata. After a promotion, only the new primary has the current
        // one: the others do not follow it yet.
        let can_report =
            |one: &Pod| matches!(state, NodeState::ListedAsPrimary) == (one.meta.name == pod);
        let probed_pods = answers.parse(NodeList::read);
        let list = match probed_pods.first_answer(can_report, metadata) {
            Ok(list) => list,
            Err(why) => return Verdict::unknown(format!("pg_dist_node is unknown ({why})")),
        };
        let node = list
            .nodes
            .iter()
            .find(|node| node.nodename == *host && node.nodeport.to_string() == *port);
        let verdict = |passes: bool, why: &str| passes_if(passes, || format!("{pod} {why}"));
        match state {
            NodeState::ShardsDisallowed => verdict(
                node.is_none_or(|node| !node.shouldhaveshards),
                "is still allowed to have shards",
            ),
            NodeState::ShardsAllowed => verdict(
                node.is_some_and(|node| node.shouldhaveshards),
                "is not allowed to have shards yet",
            ),
            NodeState::Empty => none_remaining(
                list.shards.get(group).copied().unwrap_or_default(),
                "shard",
                &format!("left on {pod}"),
            ),
            NodeState::Listed => verdict(node.is_some(), "is not in pg_dist_node yet"),
            NodeState::Unlisted => verdict(node.is_none(), "is still in pg_dist_node"),
            NodeState::ListedAsPrimary => verdict(
                node.is_some_and(|node| node.groupid.to_string() == *group),
                "is not in pg_dist_node as the primary yet",
            ),
        }
    }
}
