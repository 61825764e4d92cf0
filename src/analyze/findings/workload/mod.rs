//! Findings about pods, their nodes, and the objects that control or select them.

pub(crate) mod nodes;
pub(crate) mod ordinals;
pub(crate) mod pdbs;
pub(crate) mod placement;
pub(crate) mod pods;
pub(crate) mod rollout;
mod scheduling;
pub(crate) mod services;
