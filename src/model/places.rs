//! The places beside its PVCs in which a member has files: what was seen there, and what that
//! means for a plan.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ContainerName, PodName, Uid};

/// The annotation of a StatefulSet with the volumes and mount paths whose files may be lost.
pub const SCRATCH_ANNOTATION: &str = "kubectl-stateful.io/scratch";

/// What was seen of the files of one pod. A container or volume that could not be read is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    pub pod_uid: Uid,
    /// The writable mounts of containers, by their paths. `/` is the container's own layer.
    pub mounts: BTreeMap<ContainerName, BTreeMap<String, Files>>,
    /// The kubelet's view, by the name of the volume.
    pub volumes: BTreeMap<String, Files>,
    /// The containers that were seen to have no shell.
    pub without_shell: Vec<ContainerName>,
}

/// The files in one place, without those that are temporary by their names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Files {
    pub kind: FilesKind,
    /// Of a PVC, only its first files are measured.
    pub bytes: Option<u64>,
    /// Whether a PVC is known to have no file that is older than the container.
    pub are_all_new: bool,
}

/// The evidence that files are data, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FilesKind {
    #[default]
    None,
    /// All are older than the container.
    Old,
    /// One was written since the container has started, or their age is unknown.
    Written,
    /// One belongs to a database by its name, or a process has it open for reading and writing.
    Database,
}

/// A place of a member that is no PVC, and is not known to be scratch space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DataPlace {
    pub member: PodName,
    pub kind: PlaceKind,
    /// The name of the volume or of the container, or the path of a volume of the image.
    pub name: String,
    pub content: PlaceContent,
    /// The members from which this one gets that data again if it starts as a replica.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<PodName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum PlaceKind {
    EmptyDir,
    /// A PVC that belongs to the pod.
    EphemeralVolume,
    /// A directory of the node, for a member whose next pod may get another node.
    HostPath,
    /// The same for a member that only a move takes to another node.
    PinnedHostPath,
    /// A hostPath PV, for a member whose next pod may get another node.
    UnpinnedVolume,
    /// A `VOLUME` of the image at which the pod mounts nothing.
    ImageVolume,
    /// The writable layer of a container.
    Container,
    /// A table whose rows are only in the memory of its server.
    MemoryTable,
    /// A user or a setting that is only in the memory of its server. A run that waits for the
    /// member gives it back.
    Unsaved,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum PlaceContent {
    Data {
        bytes: Option<u64>,
    },
    /// It could not be read, and the data is not known to be elsewhere.
    Unreadable,
    /// Nothing shows that it has data, or that it has none. It blocks nothing, and gets no promise.
    Unchecked,
}

impl DataPlace {
    /// "emptyDir data"
    pub fn title(&self) -> String {
        let kind = match self.kind {
            PlaceKind::EmptyDir => "emptyDir",
            PlaceKind::EphemeralVolume => "ephemeral volume",
            PlaceKind::HostPath | PlaceKind::PinnedHostPath => "hostPath",
            PlaceKind::UnpinnedVolume => "unpinned hostPath",
            PlaceKind::ImageVolume => "image volume",
            PlaceKind::Container => "files in container",
            PlaceKind::MemoryTable => "MEMORY table",
            PlaceKind::Unsaved => "unsaved",
        };
        format!("{kind} {}", self.name)
    }

    pub fn is_same_as(&self, other: &Self) -> bool {
        self.member == other.member && self.kind == other.kind && self.name == other.name
    }
}
