//! The repairs for queues with two replicas. The tools accept only a node of their cluster.

use crate::engine_api::clients::Clients;
use crate::engine_api::operation::Parameter::{Name, NodeName, Optional};
use crate::engine_api::repair::Repair;

const CLIENT: &str = include_str!("client.sh");

/// Gives each quorum queue with an even number of replicas one on this node.
pub(super) const GROW_QUEUES: Repair = Repair::new(
    "grow-queues",
    &[NodeName],
    &[CLIENT, r#"tool rabbitmq-queues grow "$1" even"#],
);

/// The node, the stream, and its virtual host unless that is `/`.
pub(super) const GROW_STREAM: Repair = Repair::new(
    "grow-stream",
    &[NodeName, Name, Optional(&Name)],
    &[
        CLIENT,
        r#"tool rabbitmq-streams add_replica --vhost "${3:-/}" "$2" "$1""#,
    ],
);

pub(super) const CLIENTS: Clients = Clients {
    repairs: &[GROW_QUEUES, GROW_STREAM],
    ..Clients::PORTS_ONLY
};
