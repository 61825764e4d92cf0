//! Serves a run whose plan is stored. A check may repeat the rules of any command, so these modules
//! are above the commands.

pub(super) mod checks;
mod ending;
pub(super) mod in_effect;
mod replaced;
pub(super) mod requests;
pub(super) mod scope;
pub(super) mod undo;
pub(super) mod waits;
