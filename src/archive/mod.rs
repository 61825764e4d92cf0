//! Writes snapshots to files, as a Kubernetes List, and reads them or the output of kubectl.

mod documents;
mod files;
mod gaps;
mod identifiers;
pub(crate) mod info;
mod manifests;
mod memory;
mod read;
mod validation;

use serde_json::Value;

use crate::model::Snapshot;
use crate::phrase::Flags;
use crate::view::json;
pub use info::API_VERSION;
pub use manifests::{Documents, manifests_of, read_manifests};
pub use read::{ArchiveError, Contents, read, read_with_objects};

/// Writes a snapshot as a Kubernetes List: the objects, and the answers of databases and kubelets.
///
/// # Errors
/// If a value cannot be written as JSON, which is a defect.
pub(crate) fn write(snapshot: &Snapshot, objects: Vec<Value>) -> Result<String, json::Error> {
    let info = info::Info::of(snapshot).to_object()?;
    let items: Vec<Value> = std::iter::once(info).chain(objects).collect();
    let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": items});
    json::document(&list, &Flags::NONE)
}
