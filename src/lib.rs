//! `kubectl stateful`: inspect, scale down, switch over and migrate StatefulSets without losing
//! data.
//!
//! This library exists for the program and its tests; its interface is not stable.
//!
//! ```text
//! collect a Snapshot (I/O) -> analyse it (pure) -> view it
//!
//! main -> cli -> workflow -> collect -> cluster, engines -> wire -> model
//!                   |-> analyze -> engines -> engine -> model
//!                   |-> view -> analyze (Report), model
//!                   `-> ui (strings only)
//! ```

pub mod analyze;
pub mod archive;
pub mod cli;
pub mod cluster;
pub mod collect;
pub mod conversion;
pub mod engine_api;
pub mod engines;
pub mod execute;
pub mod failure;
pub mod journal;
pub mod model;
pub mod mover;
pub mod phrase;
pub mod plan;
pub mod planner;
pub mod suggestions;
pub mod terminal;
pub mod view;
mod wire;
mod workflow;
