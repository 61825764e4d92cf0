//! Names as types, so that a pod's name cannot be passed as a node's.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

/// Whether a text has the form of a name or uid in Kubernetes. Such a text is one word in a shell,
/// no option, and one component of a path or URL.
pub fn is_name(text: &str) -> bool {
    text.len() <= 253
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// Reads a name from a journal or a snapshot. It may be empty, as in dumps without uids.
///
/// # Errors
/// If it is not a name.
pub fn deserialize_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty() || is_name(&text) {
        Ok(text)
    } else {
        Err(serde::de::Error::custom(format!(
            "{text:?} is not a valid name"
        )))
    }
}

macro_rules! names {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(transparent)]
        pub struct $name(#[serde(deserialize_with = "deserialize_name")] pub String);

        impl $name {
            /// Returns the name as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Whether the name is empty: the API server sent none.
            pub fn is_empty(&self) -> bool {
                self.0.is_empty()
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl From<String> for $name {
            fn from(name: String) -> Self {
                Self(name)
            }
        }

        impl From<&str> for $name {
            fn from(name: &str) -> Self {
                Self(name.to_owned())
            }
        }
    )*};
}

names! {
    /// The name of a namespace.
    Namespace;
    /// The name of a StatefulSet.
    WorkloadName;
    /// The name of a pod.
    PodName;
    /// The name of a PersistentVolumeClaim.
    ClaimName;
    /// The name of a PersistentVolume.
    VolumeName;
    /// The name of a node.
    NodeName;
    /// The name of a container.
    ContainerName;
    /// The uid of an object. Names can be reused, uids cannot.
    Uid;
}

macro_rules! shown_as_they_are {
    ($($name:ident),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }
    )*};
}

// The names of a StatefulSet and of a pod may stand for a PVC: see `standalone`.
shown_as_they_are!(
    Namespace,
    ClaimName,
    VolumeName,
    NodeName,
    ContainerName,
    Uid
);
