//! Replicas that are no members: other sites, or tools that read the replication stream.

use super::server::Server;
use super::topology::{ProbedPods, read_pods};
use crate::engine_api::ProbeAnswers;
use crate::engine_api::answer::identifier;
use crate::model::PodName;
use crate::phrase::{Text, list, text};

/// The consequence of a restart of their source.
pub(super) const RESYNC: &str = "may need a full resync";

/// Names the outside replicas of a server, with the `consequence` of a change for them.
pub(super) fn note(
    source: &Server,
    probed_pods: &ProbedPods<'_>,
    consequence: &str,
) -> Option<Text> {
    // Behind a proxy, a master lists the members under other addresses.
    let members = probed_pods.servers().filter(|server| {
        server.upstream.is_some() && server.replication_id == source.replication_id
    });
    let is_member = |host: &str| probed_pods.iter().any(|probed| probed.is_host(host));
    let lists_member = source
        .followers
        .iter()
        .any(|follower| is_member(&follower.host));
    if source.upstream.is_none() && !lists_member && source.followers.len() <= members.count() {
        return None;
    }

    let outside: Vec<String> = source
        .followers
        .iter()
        .filter(|follower| !is_member(&follower.host))
        .map(|follower| identifier(&format!("{}:{}", follower.host, follower.port)))
        .collect();
    if outside.is_empty() {
        return None;
    }
    Some(text!(
        "replicas outside this database {consequence}: {}",
        list(&outside)
    ))
}

pub(super) fn restart_notes(answers: &ProbeAnswers<'_>, member: &PodName) -> Vec<Text> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let Ok(server) = probed_pods.answer_of(member.as_str()) else {
        return Vec::new();
    };
    Vec::from_iter(note(server, &probed_pods, RESYNC))
}
