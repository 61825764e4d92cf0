//! State of a node (`nodetool info`), with what the script reads from the container.

use super::ring::is_host_id;
use crate::model::Known;

/// State of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Info {
    pub(super) host_id: String,
    /// Whether gossip is active.
    pub(super) gossip_active: Option<bool>,
    /// Whether the native transport is active: without it there are no clients.
    pub(super) native_transport_active: Option<bool>,
    /// Number of client connections.
    pub(super) connections: Known<u32>,
    /// Configured seeds.
    pub(super) seeds: Known<Vec<String>>,
    /// Whether logins are checked: then clients need `system_auth`.
    pub(super) requires_login: Known<bool>,
}

impl Info {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let nodetool_field = |key: &str| {
            let has_key = |line: &&str| {
                line.split_once(':')
                    .is_some_and(|(name, _)| name.trim_end() == key)
            };
            text.lines()
                .find(has_key)
                .and_then(|line| Some(line.split_once(':')?.1.trim()))
        };
        let script_field = |key: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(key))
                .map(str::trim)
        };
        let host_id = nodetool_field("ID")
            .filter(|id| is_host_id(id))
            .ok_or("unexpected output: no host ID")?;
        let connections = script_field("connections ").and_then(|number| number.parse().ok());
        let authenticator = script_field("authenticator ")
            .map(|class| class.rsplit('.').next().unwrap_or_default());
        Ok(Self {
            host_id: host_id.to_owned(),
            gossip_active: nodetool_field("Gossip active").and_then(|value| value.parse().ok()),
            native_transport_active: nodetool_field("Native Transport active")
                .and_then(|value| value.parse().ok()),
            connections: Known::or_unknown(connections, "not counted"),
            seeds: Known::or_unknown(
                script_field("seeds ")
                    .map(seeds)
                    .filter(|seeds| !seeds.is_empty()),
                "cassandra.yaml not found, or it has no seeds",
            ),
            requires_login: Known::or_unknown(
                authenticator.map(|class| !matches!(class, "AllowAllAuthenticator" | "default")),
                "cassandra.yaml not found",
            ),
        })
    }
}

/// Parses the value of `seeds:`, usually quoted: `"ca-0.ca,ca-1.ca:7000"}]`.
fn seeds(text: &str) -> Vec<String> {
    let quoted = text.split(['"', '\'']).nth(1);
    let bare = || text.split(['}', ']', '#']).next().unwrap_or_default();
    let list = quoted.unwrap_or_else(bare).split(',').map(str::trim);
    list.filter(|seed| !seed.is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::seeds;

    #[test]
    fn seeds_are_parsed_from_both_yaml_styles() {
        for text in [
            "\"ca-0.ca, ca-1.ca:7000\"",
            " 'ca-0.ca,ca-1.ca:7000' # two",
            "ca-0.ca,ca-1.ca:7000}]",
        ] {
            assert_eq!(seeds(text), ["ca-0.ca", "ca-1.ca:7000"], "{text}");
        }
        assert_eq!(seeds(" # none"), [] as [&str; 0]);
        assert_eq!(seeds("\"\""), [] as [&str; 0]);
    }
}
