//! The requests that change the cluster.

use serde_json::json;

use super::removal::{ENABLE, EXCLUDE};
use crate::engine_api::clients::{Clients, Cure, Trouble};
use crate::engine_api::operation::Parameter::{Optional, Text, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::repair::Repair;
use crate::engine_api::script::change_argv;

/// Sends a request: method, path and body.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("change.sh")
);

/// The repair that lets the number of replicas follow the number of nodes.
const FIT_REPLICAS: Repair = Repair::new(
    "fit-replicas",
    &[],
    &[
        include_str!("../env_or_file.sh"),
        include_str!("client.sh"),
        include_str!("fit-replicas.sh"),
    ],
);

pub(super) const CLIENTS: Clients = Clients {
    repairs: &[FIT_REPLICAS],
    cure: |trouble| {
        if !matches!(trouble, Trouble::NoPlaceForReplicas) {
            return None;
        }
        let action = "give the indices a replica only while there is a second node \
                      (auto_expand_replicas 0-1); set that in their templates, too";
        Cure::new(action, FIT_REPLICAS, &[])
    },
    ..Clients::PORTS_ONLY
};

operations! {
    SET_EXCLUSIONS = "elasticsearch.set-exclusions" (Optional(&Text))
        => |args| set(EXCLUDE, args[0]);
    SET_ALLOCATION = "elasticsearch.set-allocation" (Optional(&Word))
        => |args| set(ENABLE, args[0]);
    EXCLUDE_FROM_VOTING = "elasticsearch.exclude-from-voting" (Word) => |args| {
        let path = format!("/_cluster/voting_config_exclusions?node_names={}&timeout=30s", args[0]);
        change_argv(SCRIPT, &["POST", &path, ""])
    };
    CLEAR_VOTING_EXCLUSIONS = "elasticsearch.clear-voting-exclusions" () => |_| {
        change_argv(
            SCRIPT,
            &[
                "DELETE",
                "/_cluster/voting_config_exclusions?wait_for_removal=false",
                "",
            ],
        )
    };
}

/// Changes a persistent setting; an empty value resets it.
fn set(setting: &str, value: &str) -> Vec<String> {
    let body = json!({"persistent": {setting: Some(value).filter(|value| !value.is_empty())}});
    change_argv(SCRIPT, &["PUT", "/_cluster/settings", &body.to_string()])
}
