//! Fakes and sample data that several tests share.

pub(crate) mod program;
pub(crate) mod reports;
pub(crate) mod sample;
pub(crate) mod server;
pub(crate) mod simulation;
pub(crate) mod tls;
