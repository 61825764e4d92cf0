//! Plans `scale-down` and `scale-up`.

mod directories;
pub(in crate::planner) mod down;
pub(in crate::planner) mod kept;
pub(in crate::planner) mod named;
pub(in crate::planner) mod objections;
mod steps;
pub(in crate::planner) mod unstarted;
pub(in crate::planner) mod up;
