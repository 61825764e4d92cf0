//! The steps around the downtime of a member.

use super::server::Server;
use super::{operations, preconditions};
use crate::engine_api::{Maintenance, MemberServer, ProbeAnswers, RemovalRequest, StopRequest};
use crate::model::{PodName, Rule};
use crate::phrase::{Text, text};
use crate::plan::{Step, Timeout, Undo};

/// Longer than the limit in `reconnect.sh`.
const RECONNECT_TIMEOUT: Timeout = Timeout::seconds(120);

pub(super) fn maintenance(answers: &ProbeAnswers<'_>, stop: &StopRequest<'_>) -> Maintenance {
    let request = &stop.member;
    let mut planned = Maintenance::default();
    if stop.returns.has_own_data() {
        planned.reconnect = reconnect(answers, request);
    }
    let probed_pods = answers.parse(Server::read);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return planned;
    };
    let Some(server) = probed.server() else {
        return planned;
    };

    // A replica is never refused: its start script may give it the current password.
    if server.channels.is_empty() {
        planned.objections =
            preconditions::objections(answers, &probed_pods, probed.name(), Rule::Login);
    }
    if let Some(member) = request.own_server(probed.pod)
        && !stop.is_failover
    {
        planned.flush = preconditions::flush(&member, server);
        planned.before.extend(planned.flush.clone());
    }
    planned
}

pub(super) fn notes(answers: &ProbeAnswers<'_>, pod: &PodName) -> Vec<Text> {
    let probed_pods = answers.parse(Server::read);
    let mut notes = Vec::from_iter(preconditions::untested_logins_note(
        answers,
        &probed_pods,
        pod.as_str(),
    ));
    if let Some(probed) = probed_pods.named(pod.as_str())
        && let Some(error) = preconditions::login_error(answers, probed)
    {
        notes.push(text!(
            "{pod} replicates again only if it starts with another login: {error}"
        ));
    }
    notes
}

/// Makes the replicas of a restarted member connect before their next retry.
fn reconnect(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Vec<Step> {
    let probed_pods = answers.parse(Server::read);
    let replicas = preconditions::replicas_of(&probed_pods, request.name.as_str());
    let mut steps = Vec::new();
    for (pod, container) in &request.remaining {
        if let Some(container) = container
            && replicas
                .iter()
                .any(|replica| replica.name() == pod.meta.name)
        {
            let effect = MemberServer::in_container(pod, container.clone()).command(
                format!("make {} reconnect to {}", pod.meta.name, request.name),
                operations::RECONNECT.with(&[]),
            );
            let undo = Undo::not_needed("the replica would reconnect by itself");
            steps.push(Step::idempotent(effect, undo, RECONNECT_TIMEOUT));
        }
    }
    steps
}
