//! The steps and rules that commands share. No part uses a command.
//!
//! Start reading at `downtime`, which puts most of the others in order.

pub(super) mod access;
pub(super) mod clients;
pub(super) mod commits;
pub(super) mod configuration;
pub(super) mod consumers;
pub(super) mod crash_loop;
pub(super) mod downtime;
pub(super) mod draft;
pub(super) mod early_route;
pub(super) mod fence;
pub(super) mod files;
pub(super) mod fixed_primary;
pub(super) mod gitops;
pub(super) mod helper;
pub(super) mod hold;
pub(super) mod images;
pub(super) mod last_copy;
pub(super) mod last_save;
pub(super) mod members;
pub(super) mod objections;
pub(super) mod owner;
pub(super) mod placement;
pub(super) mod pooler;
pub(super) mod rejected_login;
pub(super) mod rejoined;
pub(super) mod role_reset;
pub(super) mod stop;
pub(super) mod tables;
pub(super) mod verified;
pub(super) mod volume_pairs;
