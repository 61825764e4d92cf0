//! Runs the scripts of engines on real servers without Kubernetes. The engine's own code plans
//! every command; the commands run in the images of the test cluster.
#![cfg(target_os = "linux")]
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod image;
mod mysql;
mod node;
mod postgres;
mod postgres_candidates;
mod program;
mod redis;
mod set;
