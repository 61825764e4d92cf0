//! Findings about PVCs and PVs.

pub(crate) mod attachments;
pub(crate) mod claims;
mod host_label;
pub(crate) mod locations;
pub(crate) mod older_data;
pub(crate) mod orphans;
pub(crate) mod policies;
pub(crate) mod reload;
mod renamed;
pub(crate) mod retained;
pub(crate) mod saved;
pub(crate) mod shared_files;
pub(crate) mod unpinned;
pub(crate) mod usage;
pub(crate) mod volumes;
