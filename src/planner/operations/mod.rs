//! The plan of each command. A command may build on another one, as `restart` does on `promote`,
//! but never in both directions: code that both need belongs in `parts`.

pub mod adopt;
pub mod debug;
pub mod drain;
pub(super) mod migrate;
pub(super) mod promote;
pub mod recreate;
pub(super) mod resize;
pub(super) mod restart;
pub(super) mod scale;
pub mod session;
pub mod snapshot;
