//! How much data a PVC holds, and where a member writes.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Sum;

use serde::{Deserialize, Serialize};

use super::storage::short_hash;
use super::{ClaimName, Uid};
use crate::phrase::bytes;

/// The annotation of a retained PV with its [`Amount`], as JSON.
pub const AMOUNT_ANNOTATION: &str = "kubectl-stateful.io/amount";

/// The sizes of the files on one or more volumes. They are not the allocated blocks, which depend
/// on the file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Amount {
    pub bytes: u64,
    /// The part that is known to be no log, no temporary file and no cache, by the names of the
    /// files.
    #[serde(default)]
    pub data_bytes: u64,
    /// Whether there are further files, which were too many or could not be read.
    #[serde(default)]
    pub is_partial: bool,
}

impl Amount {
    /// Reads the value of [`AMOUNT_ANNOTATION`].
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), |sum, one| Self {
            bytes: sum.bytes.saturating_add(one.bytes),
            data_bytes: sum.data_bytes.saturating_add(one.data_bytes),
            is_partial: sum.is_partial || one.is_partial,
        })
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_partial { "at least " } else { "" };
        write!(f, "{bound}{}", bytes(self.bytes))
    }
}

/// The files of one pod at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Measurement {
    pub pod_uid: Uid,
    /// A PVC that could not be measured is missing.
    pub claims: BTreeMap<ClaimName, Amount>,
    /// Whether a file on these PVCs may be older than its container.
    pub has_old_files: bool,
    /// The files that the containers have written since they started, the newest first. Logs and
    /// settings are left out.
    pub written: Vec<WrittenFile>,
}

impl Measurement {
    pub fn total(&self) -> Amount {
        self.claims.values().copied().sum()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenFile {
    /// The path in its container.
    pub path: String,
    pub bytes: u64,
    pub is_on_claim: bool,
}

impl WrittenFile {
    pub fn mark(&self) -> FileMark {
        let (directory, name) = self.path.rsplit_once('/').unwrap_or_default();
        FileMark {
            directory: short_hash(directory),
            name: short_hash(name),
            bytes: self.bytes,
        }
    }
}

/// A file in a journal. Its names are hashes, because more people can read a journal than a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FileMark {
    pub directory: String,
    pub name: String,
    pub bytes: u64,
}

/// Where a member has written since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WrittenPlaces {
    /// Some of the files on its PVCs whose names it has written in no other directory.
    pub files: Vec<FileMark>,
    /// Whether it has written to its PVCs, and nowhere else.
    pub is_only_on_claims: bool,
}
