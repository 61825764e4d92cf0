//! Adds a server. It connects to the routes of its configuration, and the meta leader admits it.
//! Existing streams get no replica on it.

use super::topology::{read_pods, voting_group};
use crate::engine_api::{Addition, AdditionRequest, OldVolume, ProbeAnswers};
use crate::model::Rule;
use crate::phrase::{kubectl, text};

/// From this version on, a meta group accepts a removed server again after five minutes.
const FORGETS_REMOVALS: [u32; 3] = [2, 10, 28];

pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let mut addition = Addition::by_discovery(answers, OldVolume::CatchesUp);
    addition.is_known_to_join &= probed_pods.servers().all(|one| one.server.has_routes());

    let group = voting_group(&probed_pods);
    let mut servers = probed_pods.responding();
    let Some((leader, answer)) = servers.find(|(probed, _)| group.is_leader(probed.name())) else {
        return addition;
    };
    let name = request.name.as_str();
    let mut members = group.members.value().into_iter().flatten();
    let Some(since) = request.old_claims_created else {
        return addition;
    };
    if members.any(|member| member.name.ends_with(name)) {
        return addition;
    }

    if !is_older(&answer.server.version, FORGETS_REMOVALS) {
        addition.note = Some("a server joins no earlier than 5 minutes after its removal");
        return addition;
    }
    if answer.server.start.is_some_and(|start| start > since) {
        addition.note = Some("it joins only if the meta leader has restarted since its removal");
        return addition;
    }
    let set = &request.workload.meta;
    let restart = kubectl("stateful restart {} -n {}", &[&set.name, &set.namespace]);
    let reason = format!(
        "the meta leader {} has not restarted since {name} was removed",
        leader.name()
    );
    addition.refuse(
        Rule::Settings
            .permanent(reason)
            .requirement("before NATS 2.10.28, a server never admits one that it saw removed")
            .fix(text!("restart the servers first: {}", restart)),
    )
}

fn is_older(version: &str, than: [u32; 3]) -> bool {
    let numbers = version
        .split(['.', '-'])
        .map_while(|part| part.parse().ok());
    numbers.collect::<Vec<u32>>().as_slice() < than.as_slice()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let versions = ["2.9.25", "2.10.27", "2.10.28", "2.12.0-RC.1"];
        let older = versions.map(|version| is_older(version, FORGETS_REMOVALS));
        assert_eq!(older, [true, true, false, false]);
    }
}
