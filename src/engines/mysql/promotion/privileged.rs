//! The accounts of MariaDB to which `read_only` does not apply. A replica acknowledges their
//! writes, and the primary never gets them.

use crate::engine_api::replication::Replication as _;
use crate::engine_api::{PrivilegedAccounts, ProbeAnswers};
use crate::engines::mysql::server::Server;
use crate::model::PodName;

pub(in crate::engines::mysql) fn privileged_accounts(
    answers: &ProbeAnswers<'_>,
    primary: &PodName,
) -> Option<PrivilegedAccounts> {
    let probed_pods = Server::read_pods(answers);
    let server = probed_pods.answer_of(primary.as_str()).ok()?;
    let privileges = match server.release() {
        Some(release) if release[..] >= [10, 11][..] => "READ_ONLY ADMIN",
        Some(_) | None => "SUPER and READ_ONLY ADMIN",
    };
    Some(PrivilegedAccounts {
        names: server.privileged_accounts.clone()?,
        privileges,
    })
}

pub(in crate::engines::mysql) fn privileged_clients(
    answers: &ProbeAnswers<'_>,
    primary: &PodName,
) -> Option<String> {
    let probed_pods = Server::read_pods(answers);
    let own = probed_pods.answer_of(primary.as_str()).ok();
    // The replicas have the accounts of a primary that has failed.
    let of_replica = || {
        let mut pods = answers.pods.iter();
        pods.find_map(|pod| probed_pods.answer_of(&pod.meta.name).ok())
    };
    // This evidence comes first, because it does not depend on the moment.
    if own.or_else(of_replica)?.has_only_privileged_writers {
        return Some("only privileged accounts may write".to_owned());
    }
    let users = own?.privileged_users.as_ref()?;
    Some(format!("privileged users are connected ({users})"))
}
