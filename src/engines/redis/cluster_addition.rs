//! Addition of a node to a Redis Cluster: as a replica, or as the master of a new shard.
//! <https://redis.io/docs/latest/operate/oss_and_stack/management/scaling/#add-a-new-node>

use super::cluster::ClusterView;
use super::configuration::NewNode;
use super::operations::{COPY_FUNCTIONS, JOIN_CLUSTER, TAKE_SLOTS};
use super::topology::ProbedPods;
use crate::engine_api::{Addition, AdditionRequest, OldVolume, ProbeAnswers};
use crate::model::Recipient;
use crate::plan::{Check, SetHas, Step, Timeout, Undo};

/// Plans the addition of a node. Its script refuses an old volume that still has slots.
pub(super) fn addition(
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    request: &AdditionRequest<'_>,
) -> Addition {
    let view = ClusterView::of(probed_pods);
    let replicas: Vec<usize> = view
        .serving_masters()
        .map(|master| view.replicas(&master.node.id).count())
        .collect();
    if replicas.is_empty() {
        return Addition::by_template();
    }
    let Some(via) = request.servers.first() else {
        return Addition::by_template();
    };

    let name = request.name.as_str();
    let recipient = Recipient::member(request.workload, name);
    let host = recipient.host();
    let pods = request.workload.replicas + request.added_before + 1;
    let step = |effect| Step {
        // Some templates are ready only once the node is in the cluster.
        requires: vec![
            Check::Set(SetHas::Replicas(pods)),
            Check::Set(SetHas::Pods(vec![request.name.clone()])),
        ],
        ..Step::idempotent(
            effect,
            Undo::impossible("`scale-down` removes the node again"),
            Timeout::seconds(60 * 60),
        )
    };

    let (before, after) = (request.added_before as usize, request.added_after as usize);
    let is_master = starts_shard(&replicas, before, after);
    let configuration = NewNode::of(answers, &view, request, is_master);
    let mut effects = Vec::new();
    if is_master {
        effects.push(via.poll(
            format!("add {name} to the cluster as a master (CLUSTER MEET)"),
            JOIN_CLUSTER.with(&[host, "master"]),
        ));
        effects.push(via.poll(
            format!("give {name} the functions of the other masters (FUNCTION RESTORE)"),
            COPY_FUNCTIONS.with(&[host]),
        ));
        effects.extend(configuration.copies);
        effects.push(via.poll(
            format!("give {name} an equal share of the slots (redis-cli --cluster reshard)"),
            TAKE_SLOTS.with(&[host]),
        ));
    } else {
        effects.push(via.poll(
            format!("add {name} to the cluster as a replica of the master that has the fewest"),
            JOIN_CLUSTER.with(&[host, "replica"]),
        ));
        effects.extend(configuration.copies);
    }
    Addition {
        is_known_to_join: true,
        after: effects.into_iter().map(step).collect(),
        caveats: configuration.caveats,
        ..Addition::new(OldVolume::CatchesUp)
    }
}

/// Whether a new node becomes a master, if the masters have these numbers of `replicas`, and so
/// many nodes are added `before` and `after` it. Missing replicas come first, then whole shards.
fn starts_shard(replicas: &[usize], before: usize, after: usize) -> bool {
    let most = replicas.iter().copied().max().unwrap_or_default();
    let missing: usize = replicas.iter().map(|own| most - own).sum();
    let Some(beyond) = before.checked_sub(missing) else {
        return false;
    };
    beyond.is_multiple_of(most + 1) && after >= most
}

#[cfg(test)]
mod tests {
    use super::starts_shard;

    #[test]
    fn missing_replicas_come_first_and_a_shard_is_added_only_whole() {
        let masters = |replicas: &[usize], added: usize| -> Vec<usize> {
            let is_master = |before: &usize| starts_shard(replicas, *before, added - before - 1);
            (0..added).filter(is_master).collect()
        };
        assert_eq!(masters(&[1, 1, 1], 1), [0; 0]);
        assert_eq!(masters(&[1, 1, 1], 5), [0, 2]);
        assert_eq!(masters(&[1, 1, 0], 3), [1]);
        assert_eq!(masters(&[2, 2, 2], 2), [0; 0]);
        assert_eq!(masters(&[0, 0, 0], 2), [0, 1]);
    }
}
