//! Two volumes, two movers, and an independent comparison of the volumes.

pub(crate) mod compare;
pub(crate) mod disk;
pub(crate) mod pair;
pub(crate) mod random;
pub(crate) mod tree;
