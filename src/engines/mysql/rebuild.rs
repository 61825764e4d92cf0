//! The rebuild of a member, which its template must fill.

use super::probed_pod::{ProbedPod, ProbedPods};
use super::server::Server;
use crate::engine::{AdditionRequest, ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Objection, PodName, Rule};

/// Plans the rebuild of a member. Its template must fill the new volume.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let probed_pods = answers.parse(Server::read);
    if let Some(objection) = check_own_writes(&probed_pods, request.name) {
        return Rebuild::refused(objection);
    }
    let is_purged = others(&probed_pods, request.name)
        .any(|one| one.is_writable && one.logs.first().is_none_or(|(name, _)| !name.ends_with(".000001")));
    Rebuild::by_template(if is_purged {
        "gets no data unless its template clones another member: the first binary log of the primary is purged"
    } else {
        "starts a new, writable database unless its template clones or replicates the others"
    })
}

/// A new replica starts empty, like a rebuilt one.
pub(super) fn check_addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Option<Objection> {
    let is_empty_replica = !request.reuses_volume && !answers.topology.is_peer_cluster();
    is_empty_replica.then(|| check_own_writes(&answers.parse(Server::read), &request.name))?
}

/// Refuses to start a member empty that would become incomplete, as `completeness` describes.
fn check_own_writes(probed_pods: &ProbedPods<'_>, name: &PodName) -> Option<Objection> {
    let others: Vec<&Server> = others(probed_pods, name).collect();
    let is_other = |origin: &str| {
        others.iter().any(|one| one.id.to_string() == origin || one.variable("server_uuid") == Some(origin))
    };
    (!others.iter().copied().flat_map(origins).all(is_other)).then(|| {
        let measured =
            format!("{name} may have been the primary, and would skip its own transactions in the binary log");
        Rule::OwnWrites
            .permanent(measured)
            .limit("it must get all data")
            .hint("check that the template gives it a server_id that no member has had")
    })
}

fn others<'s>(probed_pods: &'s ProbedPods<'_>, name: &PodName) -> impl Iterator<Item = &'s Server> {
    probed_pods.except(name.as_str()).filter_map(ProbedPod::server)
}

/// The servers that have written the transactions of this one: by `server_id` in MariaDB, by UUID in MySQL.
fn origins(server: &Server) -> impl Iterator<Item = &str> {
    let gtids = |name| server.variable(name).unwrap_or_default().split(',');
    let uuids = gtids("gtid_executed").filter_map(|set| Some(set.split_once(':')?.0.trim().trim_start_matches("\\n")));
    gtids("gtid_binlog_state").filter_map(|gtid| gtid.split('-').nth(1)).chain(uuids)
}
