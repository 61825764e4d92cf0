//! Tests of the analysis on a healthy snapshot with one change each.

pub(crate) mod build;
mod claims;
mod documentation;
mod nodes;
mod peers;
mod pods;
mod related_objects;
mod replication;
mod report;
mod rollout;
mod runs;
mod safety;
mod volumes;
