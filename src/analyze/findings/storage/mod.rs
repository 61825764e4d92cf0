//! Findings about PVCs and PVs.

pub(crate) mod attachments;
pub(crate) mod claims;
pub(crate) mod locations;
pub(crate) mod orphans;
pub(crate) mod policies;
pub(crate) mod usage;
pub(crate) mod volumes;
