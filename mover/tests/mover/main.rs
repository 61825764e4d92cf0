//! The mover as it runs in two pods: two processes, two volumes and a connection between them.
//! Nothing is mocked.
#![cfg(target_os = "linux")]
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod support;

mod connections;
mod fidelity;
mod interruptions;
mod passes;
mod privileges;
mod requests;
