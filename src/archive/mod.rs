//! Writes snapshots to files, as a Kubernetes List, and reads them or the output of kubectl.

mod documents;
mod encoding;
mod files;
mod gaps;
mod identifiers;
mod manifests;
mod memory;
mod read;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::{
    Answer, ContainerLog, Gap, LastChange, Obstacle, ProbeOutput, Snapshot, VolumeUsage,
};
use crate::phrase::{Flags, Quote};
use crate::view::json;
pub use manifests::{Documents, read_manifests};
pub use read::{ArchiveError, Contents, read, read_with_specs};

/// The API version of `SnapshotInfo`, the only object in a snapshot that is not from Kubernetes.
pub const API_VERSION: &str = "kubectl-stateful.io/v1";

/// Its kind.
const INFO: &str = "SnapshotInfo";

/// The data of a snapshot that does not come from objects of the API server.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Info {
    taken_at: Timestamp,
    gaps: Vec<Gap>,
    usage: Vec<VolumeUsage>,
    probes: Vec<ProbeOutput>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    logs: Vec<ContainerLog>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    last_changes: Vec<LastChange>,
}

impl Info {
    /// The reasons were sentences of this program, but the sender of a file can change them.
    fn mask_reasons(&mut self) {
        let mask = |why: &mut String| Quote::new(why).unmarked().clone_into(why);
        for gap in &mut self.gaps {
            mask(&mut gap.why);
        }
        for output in &mut self.probes {
            if let Answer::Failed(why) = &mut output.answer {
                mask(why);
            }
            if let Some(Obstacle::NoProgram { program, .. }) = &mut output.obstacle {
                mask(program);
            }
            if let Some(Obstacle::NoSetting { setting, .. }) = &mut output.obstacle {
                mask(setting);
            }
        }
    }
}

/// Writes a snapshot as a Kubernetes List: the objects, and the answers of databases and kubelets.
///
/// # Errors
/// If a value cannot be written as JSON, which is a defect.
pub(crate) fn write(snapshot: &Snapshot, objects: Vec<Value>) -> Result<String, json::Error> {
    let mut info = serde_json::to_value(Info {
        taken_at: snapshot.taken_at,
        gaps: snapshot.gaps.clone(),
        usage: snapshot.usage.clone(),
        probes: snapshot.probes.clone(),
        logs: snapshot.logs.clone(),
        last_changes: snapshot.last_changes.clone(),
    })?;
    info["apiVersion"] = API_VERSION.into();
    info["kind"] = INFO.into();
    info["metadata"] = serde_json::json!({"name": "info"});
    let items: Vec<Value> = std::iter::once(info).chain(objects).collect();
    let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": items});
    json::document(&list, &Flags::NONE)
}
