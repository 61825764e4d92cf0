//! Output of one server: its state and its server list.

use std::collections::BTreeMap;

use crate::engine_api::answer::{self, one_line, stdout_of};
use crate::engine_api::script::probe_argv;
use crate::engine_api::voting_group::RaftRole;
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};

/// Queries the server, or runs ZooKeeper's own client.
pub(super) const SCRIPT: &str = concat!(include_str!("srvr.sh"), include_str!("probe.sh"));

/// ID of the probe.
pub(super) const ID: &str = "zookeeper";

/// Response without a quorum to all commands except `ruok`: of ZooKeeper, and of ClickHouse Keeper.
const NOT_SERVING: [&str; 2] = [
    "This ZooKeeper instance is not currently serving requests",
    "This instance is not currently serving requests",
];

/// Creates the probe.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[]),
    }
}

#[derive(Clone, Debug)]
pub(super) struct Server {
    pub(super) role: RaftRole,
    /// Its number in the server list.
    pub(super) id: Option<String>,
    /// Missing without a quorum.
    pub(super) version: Option<String>,
    /// Client connections, without the one of the probe.
    pub(super) clients: Option<u32>,
    /// The last transaction that it has seen.
    pub(super) zxid: Option<String>,
    /// Whether dynamic reconfiguration is enabled.
    pub(super) reconfig_enabled: bool,
    /// The server list, by number: "zk-0.zk:2888:3888:participant;2181".
    pub(super) listed: Result<BTreeMap<String, String>, String>,
}

impl Server {
    /// Parses the output of the server in a pod.
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let text = stdout_of(outputs, pod, ID)?;
        let body = text.strip_suffix("\nend\n").ok_or("incomplete output")?;
        let stat = |key: &str| unique_line(body, key)?.strip_prefix(": ").map(str::trim);
        let setting = |key: &str| {
            unique_line(body, key)?
                .strip_prefix('=')
                .filter(|value| !value.is_empty())
        };
        let mode = stat("Mode");
        let keeper_version = stat("ClickHouse Keeper version");
        let listed = servers(body);
        // Keeper reports every server without followers as standalone, unless it is a follower
        // itself.
        let keepers = listed
            .as_ref()
            .ok()
            .filter(|listed| keeper_version.is_some() && listed.len() > 1);
        let is_standalone = mode == Some("standalone") && keepers.is_none();
        let is_own_learner = |address: &String| !is_voter(address) && pod.is_host(host(address));
        let role = match mode {
            Some("standalone") if keepers.is_some_and(|all| all.values().any(is_own_learner)) => {
                RaftRole::Learner
            }
            Some("leader" | "standalone") => RaftRole::Leader,
            Some("follower") => RaftRole::Follower,
            Some("observer") => RaftRole::Learner,
            _ if body.lines().any(|line| NOT_SERVING.contains(&line.trim())) => RaftRole::NoLeader,
            _ => {
                return Err(answer::unexpected(body.lines().next().unwrap_or_default()));
            }
        };
        let id = setting("myid").map(answer::identifier);
        let listed = if is_standalone {
            Ok(BTreeMap::from([(
                id.clone().unwrap_or_default(),
                pod.meta.name.clone(),
            )]))
        } else {
            listed
        };
        // Keeper counts sessions, and `srvr` opens none.
        let own_connections = u32::from(keeper_version.is_none());
        Ok(Self {
            role,
            id: if is_standalone {
                Some(id.unwrap_or_default())
            } else {
                id
            },
            version: stat("Zookeeper version")
                .or(keeper_version)
                .and_then(|version| version.trim_start_matches('v').split(['-', ',']).next())
                .map(one_line),
            clients: stat("Connections")
                .and_then(|number| number.parse::<u32>().ok())
                .map(|all| all.saturating_sub(own_connections)),
            zxid: stat("Zxid").map(answer::identifier),
            reconfig_enabled: setting("reconfigEnabled") == Some("true"),
            listed,
        })
    }
}

/// Returns the rest of the line that starts with a word. Two such lines mean that two outputs were
/// mixed: then neither counts.
fn unique_line<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    let mut found = text.lines().filter_map(|line| {
        line.strip_prefix(key)
            .filter(|rest| rest.starts_with([':', '=']))
    });
    found.next().filter(|_| found.next().is_none())
}

/// Parses the server list of a configuration.
fn servers(body: &str) -> Result<BTreeMap<String, String>, String> {
    if body
        .lines()
        .any(|line| line.starts_with("group.") || line.starts_with("weight."))
    {
        return Err("the configuration has weights or groups".to_owned());
    }
    let found = body
        .lines()
        .filter_map(|line| line.strip_prefix("server.")?.split_once('='));
    let found: BTreeMap<String, String> = found
        .map(|(id, address)| (answer::identifier(id), one_line(address)))
        .collect();
    if found.is_empty() {
        Err("its configuration lists no servers".to_owned())
    } else {
        Ok(found)
    }
}

/// Whether a server address is that of a voter: not of an observer of ZooKeeper, nor of a learner
/// of ClickHouse Keeper.
pub(super) fn is_voter(address: &str) -> bool {
    !address.contains(":observer") && !address.contains(";learner")
}

/// Host of a server address: `zk-0.zk:2888:3888`, `[fd00::3]:2888:3888`.
pub(super) fn host(address: &str) -> &str {
    match address
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        Some((address, _)) => address,
        None => address.split(':').next().unwrap_or(address),
    }
}

#[cfg(test)]
mod tests {
    use super::host;

    #[test]
    fn hosts_are_parsed_from_server_addresses() {
        assert_eq!(host("zk-0.zk:2888:3888:participant;2181"), "zk-0.zk");
        assert_eq!(host("[fd00::3]:2888:3888"), "fd00::3");
    }
}
