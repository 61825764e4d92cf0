//! A pod with its server, and how the names that servers use for each other map to pods.

use super::channel::Channel;
use super::server::{RegisteredReplica, Server};
use crate::engine::answer::{common_value, one_line};
use crate::model::{Known, Pod};

/// A pod with its server.
pub(super) struct ProbedPod<'a> {
    pub(super) pod: &'a Pod,
    /// The server, or the reason why its state is unknown.
    pub(super) server: Result<Server, String>,
}

impl ProbedPod<'_> {
    /// Returns the pod's name.
    pub(super) fn name(&self) -> &str {
        self.pod.meta.name.as_str()
    }

    /// Whether a host name or address is this pod's.
    pub(super) fn is_host(&self, host: &str) -> bool {
        self.pod.is_host(host)
    }

    /// Whether the server has this `server_id`.
    fn has_server_id(&self, id: u32) -> bool {
        self.server.as_ref().is_ok_and(|server| server.id == id)
    }
}

/// Returns the only match: a `server_id` or an address that several members share identifies none of them.
fn find_unique<'s, 'a>(
    probed_pods: &'s [ProbedPod<'a>],
    matches: impl Fn(&ProbedPod<'_>) -> bool,
) -> Option<&'s ProbedPod<'a>> {
    let mut found = probed_pods.iter().filter(|probed| matches(probed));
    found.next().filter(|_| found.next().is_none())
}

/// Returns the member that a channel replicates from. Its configured host may be a Service; the UUID and the `server_id` are
/// those of the server that answered there last.
pub(super) fn source<'s, 'a>(probed_pods: &'s [ProbedPod<'a>], channel: &Channel) -> Option<&'s ProbedPod<'a>> {
    let uuid = channel.source_uuid.as_deref();
    find_unique(probed_pods, |probed| probed.is_host(&channel.host))
        .or_else(|| {
            find_unique(probed_pods, |one| uuid.is_some() && one.server.as_ref().ok().and_then(Server::uuid) == uuid)
        })
        // Unrelated servers often have the same `server_id`, but only MariaDB has no UUID.
        .or_else(|| {
            find_unique(probed_pods, |one| uuid.is_none() && channel.source_id.is_some_and(|id| one.has_server_id(id)))
        })
}

/// Finds the pod of a registered replica.
pub(super) fn member<'s, 'a>(probed_pods: &'s [ProbedPod<'a>], row: &RegisteredReplica) -> Option<&'s ProbedPod<'a>> {
    let host = row.host.as_deref().unwrap_or_default();
    find_unique(probed_pods, |probed| probed.has_server_id(row.id))
        .or_else(|| find_unique(probed_pods, |probed| probed.is_host(host)))
}

/// Returns the name of a registered replica: the member, or its `server_id` and host.
pub(super) fn display_name(probed_pods: &[ProbedPod<'_>], row: &RegisteredReplica) -> String {
    match (member(probed_pods, row), row.host.as_deref()) {
        (Some(member), _) => member.name().to_owned(),
        (None, Some(host)) => format!("server {} ({})", row.id, one_line(host)),
        (None, None) => format!("server {}", row.id),
    }
}

/// Returns the members whose servers responded.
pub(super) fn responding<'s, 'a>(
    probed_pods: &'s [ProbedPod<'a>],
) -> impl Iterator<Item = (&'s ProbedPod<'a>, &'s Server)> {
    probed_pods.iter().filter_map(|probed| Some((probed, probed.server.as_ref().ok()?)))
}

/// Returns the version of the primary, or the version that all members have.
pub(super) fn version(probed_pods: &[ProbedPod<'_>], primary: Option<&Server>) -> Known<String> {
    if let Some(server) = primary {
        return Known::Value(server.short_version().to_owned());
    }
    let unresponsive = probed_pods.iter().find_map(|probed| probed.server.as_ref().err());
    common_value(responding(probed_pods).map(|(_, server)| server.short_version()), unresponsive.map(String::as_str))
}
