//! JSON output of etcdctl. It has IDs as 64-bit integers; people and commands use them in
//! hexadecimal.

use serde::Deserialize;

use crate::engine_api::answer;
use crate::model::Pod;

/// Status of a member.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) header: Header,
    pub(super) version: String,
    /// ID of the leader; missing without one.
    #[serde(default)]
    pub(super) leader: u64,
    /// Index of the last applied Raft entry.
    pub(super) raft_applied_index: u64,
    /// Missing for voting members.
    #[serde(default)]
    pub(super) is_learner: bool,
    /// A missing leader, and the alarms of all members.
    #[serde(default)]
    pub(super) errors: Vec<String>,
}

/// Identity of the responding member.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Header {
    pub(super) cluster_id: u64,
    pub(super) member_id: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EndpointStatus {
    endpoint: String,
    status: Status,
}

impl Status {
    /// Parses the status of the member in a pod; when there are several, the member is found by its
    /// address.
    pub(super) fn read(text: &str, pod: &Pod) -> Result<Self, String> {
        let mut answers: Vec<EndpointStatus> = parse(text)?;
        if answers.len() > 1 {
            answers.retain(|one| pod.is_host(host(&one.endpoint)));
        }
        let own = answers.pop().filter(|_| answers.is_empty());
        own.map(|one| one.status)
            .ok_or_else(|| "ETCDCTL_ENDPOINTS does not include the pod's own member".to_owned())
    }
}

/// An entry of the member list.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ListedMember {
    #[serde(rename = "ID")]
    pub(super) id: u64,
    /// Empty for a member that was added but never started.
    #[serde(default)]
    pub(super) name: String,
    /// Addresses for the other members.
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(default, rename = "isLearner")]
    pub(super) is_learner: bool,
}

#[derive(Deserialize)]
struct Members {
    members: Vec<ListedMember>,
}

impl ListedMember {
    /// Parses the member list.
    pub(super) fn all(text: &str) -> Result<Vec<Self>, String> {
        parse::<Members>(text).map(|members| members.members)
    }
}

/// Formats an ID as commands expect it.
pub(super) fn hex(id: u64) -> String {
    format!("{id:x}")
}

fn parse<T: for<'t> Deserialize<'t>>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(answer::unexpected)
}

/// Host of an address: `http://etcd-0.etcd:2380`, or without a scheme.
pub(super) fn host(url: &str) -> &str {
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

#[cfg(test)]
mod tests {
    use super::host;

    #[test]
    fn hosts_are_parsed_from_addresses() {
        let cases = [
            ("http://etcd-0.etcd.shop.svc:2380", "etcd-0.etcd.shop.svc"),
            ("etcd-0.etcd:2379", "etcd-0.etcd"),
            ("https://[fd00::3]:2380", "fd00::3"),
            ("10.0.0.3", "10.0.0.3"),
        ];
        for (url, expected) in cases {
            assert_eq!(host(url), expected, "{url}");
        }
    }
}
