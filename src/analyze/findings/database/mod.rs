//! Findings about what the members report: roles, replication, membership.

pub(crate) mod clients;
pub(crate) mod configuration;
pub(crate) mod connections;
pub(crate) mod dead_routes;
pub(crate) mod empty_primary;
pub(crate) mod loopback;
pub(crate) mod poolers;
pub(crate) mod replication;
pub(crate) mod responses;
pub(crate) mod restarting;
pub(crate) mod scaled_away;
pub(crate) mod separation;
pub(crate) mod server_errors;
pub(crate) mod slots;
pub(crate) mod unconfirmed;
pub(crate) mod unsaved;
pub(crate) mod writes;
