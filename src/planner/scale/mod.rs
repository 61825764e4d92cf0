//! Plans `scale-down` and `scale-up`.

mod directories;
pub(super) mod down;
pub(super) mod objections;
pub(super) mod up;
