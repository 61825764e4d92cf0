//! Does the work of a command line: reads, shows, asks, locks, runs, resumes and undoes.
//!
//! ```text
//! operations   the course of each command; one may build on another
//! runner       takes any plan from its preflight to its result, and drives sequences
//! the others   the settings, what a name means, reading a database, and shared messages
//! ```
//!
//! It parses no flags, and makes no plan. Its modules form no cycle.

pub(crate) mod context;
mod hints;
pub(crate) mod manifests;
pub(crate) mod operations;
mod reader;
pub(crate) mod runner;
mod runs;
pub(crate) mod settings;
pub(crate) mod target;
