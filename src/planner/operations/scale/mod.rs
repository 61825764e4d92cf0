//! Plans `scale-down` and `scale-up`.

mod directories;
pub(in crate::planner) mod down;
pub(in crate::planner) mod kept;
pub(in crate::planner) mod objections;
pub(in crate::planner) mod up;
