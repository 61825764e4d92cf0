//! Plans `scale-down` and `scale-up`.

pub(super) mod down;
pub(super) mod objections;
pub(super) mod up;
