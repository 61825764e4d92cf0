//! Changes of the size of volumes and containers, and of their templates.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ObjectRef, Permission, RecreateStage, Recreation, Timeout};
use crate::model::{ContainerName, PodName, WorkloadName};
use crate::phrase::{list, quantity};

/// Verbs, with the group and the resource that they apply to.
pub(super) type Grant = (&'static [&'static str], &'static str, &'static str);

/// What a run resizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Resized {
    /// PVCs.
    Volumes,
    /// A `volumeClaimTemplate`, or another immutable field: the StatefulSet is recreated.
    Template,
    /// CPU and memory, in the pods and in their template.
    Containers,
}

/// An access mode with which a member can write to its volume.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display, clap::ValueEnum,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[value(rename_all = "verbatim")]
pub enum AccessMode {
    #[value(alias = "RWO")]
    ReadWriteOnce,
    #[value(alias = "RWOP")]
    ReadWriteOncePod,
    #[value(alias = "RWX")]
    ReadWriteMany,
}

/// The new size, class or access mode of the PVCs of a `volumeClaimTemplate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeChange {
    /// The name of the template.
    pub template: String,
    /// The names of further templates with the same change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    /// The size in bytes; `None` keeps it.
    pub bytes: Option<u64>,
    /// The StorageClass; `None` keeps it.
    pub class: Option<String>,
    /// The only access mode; `None` keeps the present ones.
    #[serde(
        default,
        rename = "accessMode",
        skip_serializing_if = "Option::is_none"
    )]
    pub access_mode: Option<AccessMode>,
}

impl VolumeChange {
    pub fn templates(&self) -> Vec<&str> {
        let all = std::iter::once(&self.template).chain(&self.others);
        all.map(String::as_str).collect()
    }

    pub fn covers(&self, template: &str) -> bool {
        self.templates().contains(&template)
    }

    /// Whether a PVC or a template with this size, class and access modes needs no change.
    pub fn is_met(&self, bytes: Option<u64>, class: Option<&String>, modes: &[String]) -> bool {
        self.bytes.is_none_or(|new| bytes == Some(new))
            && self.class.as_ref().is_none_or(|new| class == Some(new))
            && self
                .access_mode
                .is_none_or(|new| modes == [new.to_string()])
    }
}

impl fmt::Display for VolumeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if let Some(bytes) = self.bytes {
            parts.push(quantity(bytes));
        }
        if let Some(class) = &self.class {
            parts.push(format!("StorageClass {class}"));
        }
        if let Some(mode) = self.access_mode {
            parts.push(format!("access mode {mode}"));
        }
        f.write_str(&list(&parts))
    }
}

/// A change of all volumes of a StatefulSet, which takes several runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StorageChange {
    /// The StatefulSet. Its uid changes at the end.
    pub set: WorkloadName,
    /// The new size and class.
    pub volume: VolumeChange,
    /// Whether the template stays as it is (`--only-pvcs`).
    pub keeps_template: bool,
    /// How long a mounted file system may take to grow before its pod is restarted.
    pub restart_after: Timeout,
    /// The options of a migration.
    pub copy: CopyOptions,
}

impl StorageChange {
    /// The kubelet looks for expanded volumes every 60 to 90 s.
    pub const RESTART_AFTER: Timeout = Timeout::seconds(180);

    /// Creates a change with the default options.
    pub fn new(set: WorkloadName, volume: VolumeChange) -> Self {
        Self {
            set,
            volume,
            keeps_template: false,
            restart_after: Self::RESTART_AFTER,
            copy: CopyOptions::default(),
        }
    }
}

/// How a member is stopped and its volumes are copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CopyOptions {
    /// The longest time from the eviction until the member is scheduled again, in seconds;
    /// `None` if the planner chooses.
    pub max_downtime_seconds: Option<u64>,
    /// How long to retry an eviction that a PDB refuses.
    pub evict_timeout: Option<Timeout>,
    /// The image of the copy pods; `None` to use the member's image.
    pub image: Option<String>,
    /// The bandwidth limit, in bytes per second.
    pub bytes_per_second: Option<u64>,
    /// Whether to verify the whole copy while the member is down.
    pub verify_all: bool,
}

/// Requests and limits of a container, as quantities by the name of the resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Resources {
    /// `resources.requests`.
    pub requests: BTreeMap<String, String>,
    /// `resources.limits`.
    pub limits: BTreeMap<String, String>,
}

impl Resources {
    /// Each value with its field and its resource.
    pub fn entries(&self) -> impl Iterator<Item = (&'static str, &String, &String)> {
        let fields = [("requests", &self.requests), ("limits", &self.limits)].into_iter();
        fields.flat_map(|(field, values)| {
            values.iter().map(move |(name, value)| (field, name, value))
        })
    }
}

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |(name, request)| match self.limits.get(name) {
            Some(limit) => format!("{name} {request} (limit {limit})"),
            None => format!("{name} {request}"),
        };
        let parts: Vec<_> = self.requests.iter().map(describe).collect();
        f.write_str(&parts.join(", "))
    }
}

/// One change of a resize.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum ResizeEffect {
    /// Sets the requested size of PVCs.
    Claims {
        claims: Vec<ObjectRef>,
        /// The size, in bytes.
        bytes: u64,
    },
    /// One stage of the recreation of the StatefulSet.
    Recreate(RecreateStage, Box<Recreation>),
    /// Resizes a container in place, and waits for the kubelet.
    Pod {
        member: PodName,
        container: ContainerName,
        /// The new values.
        to: Resources,
    },
    /// Changes the pod template of a frozen StatefulSet, and labels each pod with the new revision
    /// once it has these values.
    PodTemplate {
        container: ContainerName,
        /// The values that the template must have.
        from: Resources,
        /// The new values.
        to: Resources,
    },
}

pub(super) fn claim_names<'c>(claims: impl IntoIterator<Item = &'c ObjectRef>) -> String {
    list(
        &claims
            .into_iter()
            .map(|claim| format!("pvc/{}", claim.name))
            .collect::<Vec<_>>(),
    )
}

impl fmt::Display for ResizeEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claims { claims, bytes } => {
                write!(f, "expand {} to {}", claim_names(claims), quantity(*bytes))
            }
            Self::Recreate(stage, planned) => f.write_str(&planned.describe(*stage)),
            Self::Pod { member, to, .. } => write!(f, "resize {member} in place to {to}"),
            Self::PodTemplate { to, .. } => {
                write!(f, "set {to} in the template, and mark the pods as updated")
            }
        }
    }
}

impl ResizeEffect {
    pub(super) fn permissions(&self) -> Vec<Permission> {
        let rules: &[Grant] = match self {
            Self::Claims { .. } => &[(&["get", "patch"], "", "persistentvolumeclaims")],
            Self::Recreate(stage, planned) => &planned.permissions(*stage),
            Self::Pod { .. } => &[(&["get"], "", "pods"), (&["patch"], "", "pods/resize")],
            Self::PodTemplate { .. } => &[
                (&["get", "patch"], "apps", "statefulsets"),
                (&["list"], "apps", "controllerrevisions"),
                (&["patch"], "", "pods"),
            ],
        };
        rules
            .iter()
            .flat_map(|(verbs, group, resource)| {
                verbs
                    .iter()
                    .map(|verb| Permission::new(verb, group, resource))
            })
            .collect()
    }
}
