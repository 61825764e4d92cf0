//! Findings about what the members report: roles, replication, membership.

pub(crate) mod configuration;
pub(crate) mod connections;
pub(crate) mod empty_primary;
pub(crate) mod poolers;
pub(crate) mod replication;
pub(crate) mod responses;
pub(crate) mod scaled_away;
pub(crate) mod slots;
pub(crate) mod writes;
