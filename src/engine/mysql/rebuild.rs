//! The rebuild of a member, which its template must fill.

use super::server::Server;
use crate::engine::{ProbeAnswers, Rebuild, RebuildRequest};
use crate::plan::{Objection, ObjectionKind};

/// A replica skips the events with its own `server_id`, and MariaDB advances its position all the same. So a former primary that
/// replicates the whole binary log looks in sync without its own writes.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let others = answers.pods.iter().filter(|pod| pod.name() != *request.name);
    let others: Vec<Server> = others.filter_map(|pod| Server::read(answers.outputs, pod).ok()).collect();
    let is_other = |origin: &str| {
        others.iter().any(|one| one.id.to_string() == origin || one.variable("server_uuid") == Some(origin))
    };
    if others.iter().flat_map(origins).all(is_other) {
        let is_purged = others
            .iter()
            .any(|one| one.is_writable && one.logs.first().is_none_or(|(name, _)| !name.ends_with(".000001")));
        return Rebuild::by_template(if is_purged {
            "gets no data unless its template clones another member: the first binary log of the primary is purged"
        } else {
            "starts a new, writable database unless its template clones or replicates the others"
        });
    }
    let measured =
        format!("{} may have been the primary, and would skip its own transactions in the binary log", request.name);
    let objection = Objection::new("newCluster", ObjectionKind::Permanent, measured, "it must get all data");
    Rebuild::refused(
        objection
            .hint("check that the template clones another member, or joins it with a new server_id")
            .allow("own-writes"),
    )
}

/// The servers that have written the transactions of this one: by `server_id` in MariaDB, by UUID in MySQL.
fn origins(server: &Server) -> impl Iterator<Item = &str> {
    let gtids = |name| server.variable(name).unwrap_or_default().split(',');
    let uuids = gtids("gtid_executed").filter_map(|set| Some(set.split_once(':')?.0.trim().trim_start_matches("\\n")));
    gtids("gtid_binlog_state").filter_map(|gtid| gtid.split('-').nth(1)).chain(uuids)
}
