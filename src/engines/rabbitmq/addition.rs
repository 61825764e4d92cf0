//! Adds a node. Peer discovery makes it join, but existing queues get no replica on it.
//!
//! A queue with an even number of replicas, as a removal leaves it, survives no more failures than
//! with one less. So those queues get one. <https://www.rabbitmq.com/docs/quorum-queues>

use super::answers::{NodeReport, Queue, discover_peers, read_pods};
use super::removal::{REPLICATION_TIMEOUT, grow, is_serving};
use crate::engine_api::removal::ClusterAdmin;
use crate::engine_api::{Addition, AdditionRequest, OldVolume, ProbeAnswers};
use crate::model::Rule;
use crate::plan::{AppliedWhen, Check, SetHas, Step, Undo, When};

pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    // A removed node was reset. One that was down at its removal does not start, and the run ends.
    let mut addition = Addition::by_discovery(answers, OldVolume::CatchesUp);
    let probed_pods = read_pods(answers.pods, answers.outputs);
    addition.is_known_to_join &= discover_peers(&probed_pods);
    if request.added_before > 0 {
        return addition;
    }

    let reported = request.servers.iter().find_map(|server| {
        let probed = probed_pods.named(server.pod.name.as_str())?;
        Some((server, NodeReport::of(probed)?))
    });
    let Some((via, NodeReport { node, queues, .. })) = reported else {
        return addition.refuse(Rule::NotRead.unknown("no node lists the queues"));
    };
    if !queues.iter().any(has_even_replicas) {
        return addition;
    }
    let Some(id) = node_name(node, &via.pod.name, request.name.as_str()) else {
        return Addition {
            note: Some("queues get no replica on a new node; `rabbitmq-queues grow` adds them"),
            ..addition
        };
    };

    let admin = ClusterAdmin {
        via: via.clone(),
        name: request.name.as_str(),
        id,
    };
    let description = format!(
        "give queues with an even number of replicas one on {} (rabbitmq-queues grow)",
        request.name
    );
    let step = Step {
        when: When::Always,
        requires: vec![
            Check::Set(SetHas::ReadyPods(request.workload.replicas + 1)),
            is_serving(&admin),
        ],
        effect: grow(&admin, queues, has_even_replicas, description),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![is_serving(&admin)],
        undo: Undo::not_needed("`scale-down` removes them with the node"),
        timeout: REPLICATION_TIMEOUT,
    };
    Addition {
        after: vec![step],
        ..addition
    }
}

pub(super) fn has_even_replicas(queue: &Queue) -> bool {
    queue.nodes().len().is_multiple_of(2)
}

/// The name of the node of `new_pod`; `None` unless `node` is named after its `pod`.
pub(super) fn node_name(node: &str, pod: &str, new_pod: &str) -> Option<String> {
    let (name, host) = node.split_once('@')?;
    let domain = host.strip_prefix(pod)?;
    (domain.is_empty() || domain.starts_with('.')).then(|| format!("{name}@{new_pod}{domain}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_node_is_named_like_the_others() {
        let name = |node| node_name(node, "mq-1", "mq-2");
        assert_eq!(name("rabbit@mq-1.mq.shop").unwrap(), "rabbit@mq-2.mq.shop");
        assert_eq!(name("rabbit@mq-1").unwrap(), "rabbit@mq-2");
        assert_eq!(
            [name("rabbit@mq-10"), name("rabbit@10.1.0.4")],
            [None, None]
        );
    }
}
