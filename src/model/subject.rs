//! The objects that findings are about.

use std::fmt;

use serde::{Serialize, Serializer};

use super::{ClaimName, Node, NodeName, Pod, PodName, Volume, VolumeName, Workload, WorkloadName};

/// The object that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    /// A database of several StatefulSets. Otherwise its only StatefulSet stands for it: see
    /// [`Workload::database_subject`].
    Database(String),
    Set(WorkloadName),
    Deployment(String),
    Pod(PodName),
    Claim(ClaimName),
    Volume(VolumeName),
    Node(NodeName),
    Service(String),
    Pdb(String),
    Autoscaler(String),
    /// No object, but what could not be read.
    Unread(String),
}

/// The words for a kind of object.
pub struct Nouns {
    /// In the output for scripts.
    pub resource: &'static str,
    /// Before one name, as kubectl accepts it.
    pub short: &'static str,
    /// Before several names.
    pub plural: &'static str,
}

impl Subject {
    pub fn name(&self) -> &str {
        match self {
            Self::Set(WorkloadName(name))
            | Self::Pod(PodName(name))
            | Self::Claim(ClaimName(name))
            | Self::Volume(VolumeName(name))
            | Self::Node(NodeName(name))
            | Self::Database(name)
            | Self::Deployment(name)
            | Self::Service(name)
            | Self::Pdb(name)
            | Self::Autoscaler(name)
            | Self::Unread(name) => name,
        }
    }

    /// `None` if it is no object.
    pub fn nouns(&self) -> Option<Nouns> {
        let (resource, short, plural) = match self {
            Self::Database(_) => ("database", "database", "databases"),
            Self::Set(_) => ("statefulset", "statefulset", "StatefulSets"),
            Self::Deployment(_) => ("deployment", "deployment", "Deployments"),
            Self::Pod(_) => ("pod", "pod", "pods"),
            Self::Claim(_) => ("persistentvolumeclaim", "pvc", "PVCs"),
            Self::Volume(_) => ("persistentvolume", "pv", "PVs"),
            Self::Node(_) => ("node", "node", "nodes"),
            Self::Service(_) => ("service", "service", "Services"),
            Self::Pdb(_) => ("poddisruptionbudget", "pdb", "PDBs"),
            Self::Autoscaler(_) => ("horizontalpodautoscaler", "hpa", "HPAs"),
            Self::Unread(_) => return None,
        };
        Some(Nouns {
            resource,
            short,
            plural,
        })
    }

    pub fn is_pod(&self, pod: &PodName) -> bool {
        matches!(self, Self::Pod(own) if own == pod)
    }

    /// As scripts read it: `persistentvolumeclaim/data-db-0`.
    pub fn id(&self) -> String {
        self.nouns().map_or_else(
            || self.name().to_owned(),
            |nouns| format!("{}/{}", nouns.resource, self.name()),
        )
    }
}

/// As in a sentence: `pvc/data-db-0`.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Set(name) = self {
            return f.write_str(&name.with_kind());
        }
        match self.nouns() {
            Some(nouns) => write!(f, "{}/{}", nouns.short, self.name()),
            None => f.write_str(self.name()),
        }
    }
}

impl Serialize for Subject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.id())
    }
}

impl From<&Self> for Subject {
    fn from(subject: &Self) -> Self {
        subject.clone()
    }
}

impl From<&PodName> for Subject {
    fn from(name: &PodName) -> Self {
        Self::Pod(name.clone())
    }
}

impl From<&ClaimName> for Subject {
    fn from(name: &ClaimName) -> Self {
        Self::Claim(name.clone())
    }
}

impl From<&Workload> for Subject {
    fn from(set: &Workload) -> Self {
        Self::Set(set.name())
    }
}

impl From<&Pod> for Subject {
    fn from(pod: &Pod) -> Self {
        Self::Pod(pod.name())
    }
}

impl From<&Volume> for Subject {
    fn from(volume: &Volume) -> Self {
        Self::Volume(volume.name())
    }
}

impl From<&Node> for Subject {
    fn from(node: &Node) -> Self {
        Self::Node(node.name())
    }
}
