//! Addition of a node. It finds the ring by its seeds, and streams its ranges unless it is one.
//! <https://cassandra.apache.org/doc/latest/cassandra/managing/operating/topo_changes.html#bootstrap>

use super::removal::belongs_to;
use super::topology::read_pods;
use crate::engine_api::{Addition, AdditionRequest, OldVolume, ProbeAnswers};

/// Plans the addition of a node.
pub(super) fn addition(answers: &ProbeAnswers<'_>, _: &AdditionRequest<'_>) -> Addition {
    // The ring may still have a node that was scaled away without a decommission.
    let without_pod = answers.topology.members_without_pod.value();
    if !without_pod.is_some_and(Vec::is_empty) {
        return Addition::by_template();
    }

    // Any other seed, such as the name of a Service, may resolve to the new node itself.
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let is_member = |seed: &String| probed_pods.iter().any(|one| belongs_to(seed, one.pod));
    let are_seeds_members = probed_pods.iter().all(|probed| {
        let info = probed.details.info.value();
        info.and_then(|info| info.seeds.value())
            .is_some_and(|seeds| seeds.iter().all(is_member))
    });

    let why = "a removed member of Cassandra can rejoin only with an empty volume";
    let mut addition = Addition::by_discovery(answers, OldVolume::Stale(why.to_owned()));
    addition.is_known_to_join &= are_seeds_members;
    addition.note =
        Some("the other nodes keep the data that it takes over until `nodetool cleanup`");
    addition
}
