//! The volume that `adopt` gives to a member, as the user names it.

use std::fmt;
use std::str::FromStr;

use super::{ClaimName, VolumeName, is_name};

/// The value of `adopt --from`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeSource {
    Claim(ClaimName),
    Volume(VolumeName),
    /// The name of a `VolumeSnapshot`.
    Snapshot(String),
}

impl fmt::Display for VolumeSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(name) => write!(f, "pvc/{name}"),
            Self::Volume(name) => write!(f, "pv/{name}"),
            Self::Snapshot(name) => write!(f, "volumesnapshot/{name}"),
        }
    }
}

impl FromStr for VolumeSource {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected pvc/NAME, pv/NAME or volumesnapshot/NAME";
        let (kind, name) = text.split_once('/').ok_or(EXPECTED)?;
        if !is_name(name) {
            return Err(EXPECTED);
        }

        // The long forms are those of `kubectl get -o name`.
        match kind {
            "pvc" | "persistentvolumeclaim" => Ok(Self::Claim(name.into())),
            "pv" | "persistentvolume" => Ok(Self::Volume(name.into())),
            "vs" | "volumesnapshot" | "volumesnapshot.snapshot.storage.k8s.io" => {
                Ok(Self::Snapshot(name.to_owned()))
            }
            _ => Err(EXPECTED),
        }
    }
}
