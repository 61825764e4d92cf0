//! A pod with its server, and how the names that servers use for each other map to pods.

use super::channel::Channel;
use super::server::{RegisteredReplica, Server};
use crate::engine_api::answer::identifier;
use crate::engine_api::probed;
use crate::model::{Known, Pod, ProbeOutput};

/// A pod and the state of its server.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Server>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Server>;

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, Server::read)
}

impl ProbedPod<'_> {
    /// Whether the server has this `server_id`.
    fn has_server_id(&self, id: u32) -> bool {
        self.server.as_ref().is_ok_and(|server| server.id == id)
    }
}

/// Returns the member that a channel replicates from. Its configured host may be a Service; the
/// UUID and the `server_id` are those of the server that answered there last.
pub(super) fn source<'s, 'a>(
    probed_pods: &'s ProbedPods<'a>,
    channel: &Channel,
) -> Option<&'s ProbedPod<'a>> {
    let uuid = channel.source_uuid.as_deref();
    probed_pods
        .find_unique(|probed| probed.is_host(&channel.host))
        .or_else(|| {
            probed_pods
                .find_unique(|one| uuid.is_some() && one.server().and_then(Server::uuid) == uuid)
        })
        // Unrelated servers often have the same `server_id`, but only MariaDB has no UUID.
        .or_else(|| {
            probed_pods.find_unique(|one| {
                uuid.is_none() && channel.source_id.is_some_and(|id| one.has_server_id(id))
            })
        })
}

/// Finds the pod of a registered replica.
pub(super) fn member<'s, 'a>(
    probed_pods: &'s ProbedPods<'a>,
    row: &RegisteredReplica,
) -> Option<&'s ProbedPod<'a>> {
    let host = row.host.as_deref().unwrap_or_default();
    probed_pods
        .find_unique(|probed| probed.has_server_id(row.id))
        .or_else(|| probed_pods.find_unique(|probed| probed.is_host(host)))
}

/// Returns the name of a registered replica: the member, or its `server_id` and host.
pub(super) fn display_name(probed_pods: &ProbedPods<'_>, row: &RegisteredReplica) -> String {
    match (member(probed_pods, row), row.host.as_deref()) {
        (Some(member), _) => member.name().to_owned(),
        (None, Some(host)) => format!("server {} ({})", row.id, identifier(host)),
        (None, None) => format!("server {}", row.id),
    }
}

/// Returns the version of the primary, or the version that all members have.
pub(super) fn version(probed_pods: &ProbedPods<'_>, primary: Option<&Server>) -> Known<String> {
    if let Some(server) = primary {
        return Known::Value(server.short_version().to_owned());
    }
    probed_pods.version(Server::short_version)
}
