//! The course of each command. One may build on another, but never in both directions.

pub(crate) mod adopt;
pub(crate) mod cleanup;
pub(crate) mod debug;
pub(crate) mod diff;
pub(crate) mod drain;
pub(crate) mod exec;
pub(crate) mod history;
mod member;
pub(crate) mod migrate;
pub(crate) mod promote;
mod promotion;
pub(crate) mod rebuild;
pub(crate) mod recreate;
pub(crate) mod report;
pub(crate) mod resize;
pub(crate) mod restart;
mod restarting;
pub(crate) mod resume;
pub(crate) mod scale;
pub(crate) mod status;
mod tasks;
pub(crate) mod undo;
