//! Promotion of a standby: like plain PostgreSQL; then the new primary's host name is set in
//! `pg_dist_node`.

use super::operations::{UPDATE_COORDINATOR, UPDATE_WORKER};
use super::removal::{NodeCheck, NodeState};
use super::{NodeList, metadata};
use crate::engine_api::condition::Condition;
use crate::engine_api::{ProbeAnswers, Promotion, PromotionMethods, PromotionRequest};
use crate::engines::postgres;
use crate::model::{Rule, is_at};
use crate::plan::{Step, Timeout, Undo};

/// Timeout for a change of `pg_dist_node`, which waits for locks.
const METADATA_TIMEOUT: Timeout = Timeout::seconds(180);

/// The methods of PostgreSQL. After an exchange of volumes, the primary still has its host name.
pub(super) const METHODS: PromotionMethods = PromotionMethods {
    switchover: Some(|answers, request, from| {
        let promotion = postgres::plan_switchover(answers, request, from);
        with_node_list(promotion, answers, request, &from.pod.name)
    }),
    election: Some(|answers, request, from| {
        let promotion = postgres::plan_election(answers, request, from);
        with_node_list(promotion, answers, request, &from.pod.name)
    }),
    failover: Some(|answers, request, failed| {
        let promotion = postgres::plan_failover(answers, request, failed);
        with_node_list(promotion, answers, request, failed.pod.as_str())
    }),
    ..postgres::METHODS
};

/// Adds the step that replaces the old primary `from` in `pg_dist_node`.
fn with_node_list<Details>(
    mut promotion: Promotion<Details>,
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &str,
) -> Promotion<Details> {
    match update_node_list(answers, request, from) {
        Ok(Some(step)) if !promotion.promote.is_empty() => {
            promotion
                .notes
                .push("queries on its shards fail until pg_dist_node has the new primary".into());
            promotion.after.insert(0, step);
        }
        Ok(_) => {}
        Err(why) => {
            let reason = format!(
                "entry of {} in pg_dist_node is unknown ({why})",
                request.candidate.pod.name
            );
            let rule = "the coordinator must find the new primary in pg_dist_node";
            promotion
                .objections
                .push(Rule::StillMember.unknown(reason).requirement(rule));
        }
    }
    promotion
}

/// Builds the step that updates the host name; none if it is a name that always resolves to the
/// primary.
fn update_node_list(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    from: &str,
) -> Result<Option<Step>, String> {
    let candidate = &request.candidate;
    let to = &candidate.pod.name;
    let probed_pods = answers.parse(NodeList::read);
    let probed = probed_pods.named(to).ok_or("pod not found")?;
    let (pod, list) = (probed.pod, metadata(probed)?);
    let node = list
        .nodes
        .iter()
        .find(|node| node.groupid == list.group)
        .ok_or("its group is not listed")?;
    let old = answers.pods.iter().find(|pod| pod.meta.name == from);
    if !is_at(&pod.meta.namespace, from, None, &node.nodename)
        && !old.is_some_and(|old| old.is_host(&node.nodename))
    {
        return Ok(None);
    }
    let in_same_domain = node
        .nodename
        .strip_prefix(from)
        .map(|domain| format!("{to}{domain}"));
    let host = in_same_domain
        .or_else(|| candidate.host.clone())
        .ok_or("it has no DNS name")?;
    let (port, group) = (node.nodeport.to_string(), node.groupid.to_string());
    let update = if node.groupid == 0 {
        UPDATE_COORDINATOR
    } else {
        UPDATE_WORKER
    };
    let effect = candidate.command(
        format!("set {to} as the primary in pg_dist_node (citus_update_node)"),
        update.with(&[&node.nodeid.to_string(), &host, &port]),
    );
    let found = NodeCheck {
        host,
        port,
        group,
        state: NodeState::ListedAsPrimary,
    };
    let found = found.of(to, format!("{to} is in pg_dist_node as the primary"));
    let undo = Undo::not_needed("pg_dist_node must have the current primary");
    Ok(Some(Step::observed(effect, found, undo, METADATA_TIMEOUT)))
}
