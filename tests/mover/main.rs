//! The mover as it runs in two pods: two processes, two volumes and a connection between them.
//! Nothing is mocked.
#![cfg(target_os = "linux")]

mod support;

mod connections;
mod fidelity;
mod interruptions;
mod passes;
mod privileges;
mod requests;

/// The program that the plugin includes.
const PROGRAM: &str = if cfg!(target_arch = "aarch64") {
    concat!(env!("OUT_DIR"), "/mover-arm64")
} else {
    concat!(env!("OUT_DIR"), "/mover-amd64")
};
