//! The directories outside its PVCs where a member has files: what was seen there, and what that
//! means for a plan.

use std::collections::BTreeMap;

use itertools::Itertools;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{ContainerName, Namespace, PodName, Uid};
use crate::phrase::{CommandLine, Text, command, quote, text};

/// The annotation of a StatefulSet with the volumes and mount paths whose files may be lost.
pub const SCRATCH_ANNOTATION: &str = "kubectl-stateful.io/scratch";

/// The entry of that annotation for the state that a member has in its memory.
pub const SCRATCH_MEMORY: &str = "memory";

/// How to give the annotation of a StatefulSet these entries.
pub fn declare_scratch<'e>(
    set: &str,
    namespace: &Namespace,
    entries: impl Iterator<Item = &'e str>,
) -> Text {
    let entries = entries.unique().collect_vec();
    let is_typable = |c: char| (c == ' ' || c.is_ascii_graphic()) && !",`".contains(c);
    if !entries.iter().all(|entry| entry.chars().all(is_typable)) {
        return format!("list it in the annotation {SCRATCH_ANNOTATION} of the StatefulSet").into();
    }
    let object = command("statefulset {} -n {}", &[&set, namespace]);
    let value = entries.into_iter().map(quote).join(",");
    let arguments = format!("annotate {object} --overwrite {SCRATCH_ANNOTATION}={value}");
    text!("declare that: {}", CommandLine::new(arguments))
}

/// What was seen of the files of one pod. A container or volume that could not be read is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    pub pod_uid: Uid,
    /// The writable mounts of containers, by their paths. `/` is the container's own layer.
    pub mounts: BTreeMap<ContainerName, BTreeMap<String, Files>>,
    /// The bytes that the kubelet has measured, by the name of the volume.
    pub volumes: BTreeMap<String, u64>,
    /// The containers that were seen to have no shell.
    pub without_shell: Vec<ContainerName>,
}

/// The files on one mount. Of a container's layer, only those that the container has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The mount point, without symbolic links.
    pub path: String,
    /// When the container has started.
    pub started: Timestamp,
    /// The files that are not empty.
    pub list: Vec<File>,
    /// The empty files, which only show where the container writes.
    pub empty: Vec<File>,
    /// Whether the mount has too many files to list all of them.
    pub is_partial: bool,
    /// Whether the user of the container may not read a directory on it.
    pub is_denied: bool,
    /// Where the server in the container keeps data, transaction logs or archives, on any mount.
    pub directories: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    pub path: String,
    pub bytes: u64,
    /// The date of its content, which a copy may keep.
    pub modified: Timestamp,
    /// The time of its last status change, which no program can choose.
    pub changed: Timestamp,
    /// Whether a process has it open for writing.
    pub is_open: bool,
}

impl Files {
    pub fn unlisted(path: &str, started: Timestamp) -> Self {
        Self {
            path: path.to_owned(),
            started,
            list: Vec::new(),
            empty: Vec::new(),
            is_partial: true,
            is_denied: false,
            directories: Vec::new(),
        }
    }
}

/// A place of a member that is no PVC, and that a plan names if it deletes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DataPlace {
    pub member: PodName,
    pub kind: PlaceKind,
    /// The name of the volume or of the container, or the path of a volume of the image if that is
    /// known.
    pub name: String,
    pub content: PlaceContent,
    /// Whether it has more files than were measured.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_larger: bool,
    /// The value of the [`SCRATCH_ANNOTATION`] that would also declare this place, unless the
    /// server keeps its data there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declaration: Vec<String>,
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
    /// The memory of a member that has no PVC.
    Memory,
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
    /// It looks like logs, a cache or temporary files. It blocks nothing.
    Scratch {
        bytes: Option<u64>,
    },
    /// It could not be read, and the data is not known to be elsewhere.
    Unreadable,
    /// Nothing shows that it has data, or that it has none. It blocks nothing, and gets no promise.
    Unchecked,
}

impl PlaceContent {
    pub fn bytes(self) -> Option<u64> {
        match self {
            Self::Data { bytes } | Self::Scratch { bytes } => bytes,
            Self::Unreadable | Self::Unchecked => None,
        }
    }
}

impl DataPlace {
    pub fn new(member: PodName, kind: PlaceKind, name: String, content: PlaceContent) -> Self {
        Self {
            member,
            kind,
            name,
            content,
            is_larger: false,
            declaration: Vec::new(),
            copies: Vec::new(),
        }
    }

    /// "emptyDir data"
    pub fn title(&self) -> String {
        let kind = match self.kind {
            PlaceKind::EmptyDir => "emptyDir",
            PlaceKind::EphemeralVolume => "ephemeral volume",
            PlaceKind::HostPath | PlaceKind::PinnedHostPath => "hostPath",
            PlaceKind::UnpinnedVolume => "unpinned hostPath",
            PlaceKind::ImageVolume if self.name.is_empty() => {
                return "any volume of the image".to_owned();
            }
            PlaceKind::ImageVolume => "image volume",
            PlaceKind::Container => "files in container",
            PlaceKind::Memory => return "the memory".to_owned(),
            PlaceKind::MemoryTable => "MEMORY table",
            PlaceKind::Unsaved => "unsaved",
        };
        format!("{kind} {}", self.name)
    }

    pub fn is_same_as(&self, other: &Self) -> bool {
        self.member == other.member && self.kind == other.kind && self.name == other.name
    }
}
