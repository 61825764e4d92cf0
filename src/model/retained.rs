//! The labels of a PV that a run keeps until `cleanup`.

use super::storage::short_hash;
use super::{Namespace, PodName, Volume};

/// The label of a PV that a member used before its migration, or before that was undone. Its value
/// is [`retained_for`].
pub const RETAINED_LABEL: &str = "kubectl-stateful.io/retained-for";

/// The label of a retained PV with the kind of its data: [`RetainedData::word`].
pub const RETAINED_DATA_LABEL: &str = "kubectl-stateful.io/retained-data";

/// The label of a retained PV with the uid of the PV that has replaced it.
pub const SUCCESSOR_LABEL: &str = "kubectl-stateful.io/successor";

/// The maximum length of a label value.
const LABEL_LENGTH: usize = 63;

/// The label value of a member: `NAMESPACE.POD`, or a hash of it if that is too long.
pub fn retained_for(namespace: &Namespace, pod: &PodName) -> String {
    let full_name = format!("{namespace}.{}", pod.as_str());
    if full_name.len() <= LABEL_LENGTH {
        full_name
    } else {
        short_hash(&full_name)
    }
}

/// The data on a retained PV. Every version reads a word that it does not know as
/// [`Self::Unique`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum RetainedData {
    /// The data before a migration or a rebuild that was completed.
    Superseded,
    /// The source of a copy on which the member has not started yet, or may have lost data.
    Unconfirmed,
    /// A copy that the member has never used.
    Copy,
    /// A copy of a volume that had a read error, or whose node was down.
    Rescued,
    /// The data of a fenced member, such as a failed primary with its unreplicated writes.
    Replaced,
    /// The data of a member that was not in sync when it was rebuilt from the others.
    Unsynced,
    /// The data of an adoption that was undone after its former PVC was deleted.
    Adopted,
    /// A database without tables, which an adoption has replaced.
    Empty,
    /// Data that the current volume of the member may lack.
    Unique,
}

impl RetainedData {
    /// The value of [`RETAINED_DATA_LABEL`].
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// Reads a value of [`RETAINED_DATA_LABEL`]. Unknown data may be unique.
    pub fn from_label(word: Option<&str>) -> Self {
        word.and_then(|word| word.parse().ok())
            .unwrap_or(Self::Unique)
    }

    /// Whether some of the data may exist on no other volume.
    pub fn may_be_only_copy(self) -> bool {
        !matches!(self, Self::Superseded | Self::Copy | Self::Empty)
    }

    /// Whether `cleanup` needs an override even on a terminal. Unlike the rejected data of an undo,
    /// these writes are missing without anybody having chosen that.
    pub fn always_needs_override(self) -> bool {
        matches!(self, Self::Unconfirmed | Self::Replaced)
    }

    /// Whether the successor of such a volume has the data of the volumes before it. A member that
    /// resyncs gets that data back from the others, and loses only its own latest writes.
    pub fn passes_data_on(self) -> bool {
        matches!(self, Self::Superseded | Self::Replaced | Self::Unsynced)
    }

    /// Describes the data of a volume, as the object of a sentence. One that was adopted by mistake
    /// has the data of another database, which only its origin shows.
    pub fn describe(self, volume: &Volume, member: &PodName) -> String {
        let data = self.describe_for(member);
        match &volume.taken_from {
            Some(origin) => format!(
                "{data}, adopted from pvc/{} in namespace {}",
                origin.name, origin.namespace
            ),
            None => data,
        }
    }

    fn describe_for(self, member: &PodName) -> String {
        match self {
            Self::Superseded => {
                format!("the data of {member} from before its migration or rebuild")
            }
            Self::Copy => format!("an unused copy of the data of {member}"),
            Self::Rescued => {
                format!("a copy of the data of {member}, whose own volume could not be read")
            }
            Self::Replaced => {
                "the data of a failed member, with any writes that the others never received"
                    .to_owned()
            }
            Self::Adopted => format!("the data that {member} had adopted before an undo"),
            Self::Empty => format!("the database without tables that {member} had before `adopt`"),
            Self::Unconfirmed | Self::Unsynced | Self::Unique => {
                format!("data of {member} that its current volume may lack")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_have_a_valid_label_value() {
        assert_eq!(retained_for(&"shop".into(), &"db-2".into()), "shop.db-2");
        let long =
            |pod: &str| retained_for(&"customer-acme-production-eu-west".into(), &pod.into());
        let (first, second) = (
            long("acme-production-postgresql-ha-db-0"),
            long("acme-production-postgresql-ha-db-1"),
        );
        assert!(first.len() <= LABEL_LENGTH && first != second, "{first}");
    }
}
