//! The state of a member that does not replicate, and the difference between two members.

use std::collections::{BTreeMap, BTreeSet};

/// The settings, access rules, users and jobs of one member. Those that are known to differ by
/// member or role are left out, or are [`EntryKind::Local`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    pub entries: BTreeMap<EntryKey, Entry>,
}

/// Identifies an entry. It is displayed for people: `work_mem`, `user app`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryKey {
    pub kind: EntryKind,
    /// A word, so that it is safe on screens and in the arguments of operations.
    pub name: String,
}

impl EntryKey {
    /// The form for scripts and plans: `setting:work_mem`.
    pub fn word(&self) -> String {
        format!("{}:{}", self.kind, self.name)
    }
}

impl std::fmt::Display for EntryKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.kind {
            EntryKind::Rules
            | EntryKind::Data
            | EntryKind::Setting
            | EntryKind::Local
            | EntryKind::Role
            | EntryKind::Variable => f.write_str(&self.name),
            EntryKind::User | EntryKind::Plugin | EntryKind::Server | EntryKind::Job => {
                write!(f, "{} {}", self.kind, self.name)
            }
            EntryKind::Table => write!(f, "the rows of {}", self.name),
            EntryKind::Cache => write!(f, "the {} cache", self.name),
            EntryKind::Edits => write!(f, "any edits of {}", self.name),
            EntryKind::Password => write!(f, "the password of {}", self.name),
            EntryKind::Include => write!(f, "the include of {}", self.name),
            EntryKind::File => write!(f, "the file of {}", self.name),
        }
    }
}

/// In the order of importance: a short list shows only the first entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum EntryKind {
    /// A table in memory. Its rows replicate, so it makes no difference between members.
    Table,
    /// A database or a table. It is no difference in the configuration: see
    /// [`Configuration::data_missing_on`].
    Data,
    /// A list of access rules, which is compared as a whole.
    Rules,
    User,
    Password,
    Plugin,
    /// The address and login of a foreign server (`CREATE SERVER`).
    Server,
    /// A directive on the volume that includes a file or directory of this name from elsewhere.
    Include,
    /// A configuration file outside the volume that was written after the start of the pod.
    Edits,
    Setting,
    /// A setting of a member or a role. Members may differ in it.
    Local,
    /// An enabled setting of a role. A switchover sets it if only one of its two members has it.
    Role,
    /// A setting of a server that lists all of them. A member that lacks it cannot set it.
    Variable,
    Job,
    /// The content of the file to which the setting of this name refers.
    File,
    /// A cache that clients fill on one member, and must fill again on another one.
    Cache,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// A keyed digest of the value. It can only be compared within one snapshot.
    pub digest: String,
    pub place: Place,
    pub applies: Applies,
    /// Whether the value is configured, but not yet used by the running server.
    pub is_pending: bool,
}

/// Where the value of an entry is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum Place {
    /// Nothing sets it. Such an entry may also be left out.
    Default,
    /// The pod gets it at every start: from its arguments, its image or a `ConfigMap`.
    Template,
    Volume,
    /// A restart loses it.
    Memory,
}

/// When an entry that is carried to another member takes effect there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Applies {
    Now,
    AtRestart,
    /// It cannot be carried from or to this member.
    Never,
}

impl Entry {
    /// Whether somebody has set it on this member.
    pub fn is_own(&self) -> bool {
        matches!(self.place, Place::Volume | Place::Memory)
    }
}

/// An entry in which a replica differs from its primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub key: EntryKey,
    pub applies: Applies,
    /// If not, only the replica has a value of its own.
    pub is_set_on_primary: bool,
}

impl Configuration {
    /// Compares a replica with this primary. Differences between templates or defaults are
    /// intended, and left out.
    pub fn differences(&self, replica: &Self) -> Vec<Difference> {
        let keys: BTreeSet<&EntryKey> = self.entries.keys().chain(replica.entries.keys()).collect();
        let mut found = Vec::new();
        for key in keys {
            if matches!(
                key.kind,
                EntryKind::Table
                    | EntryKind::Data
                    | EntryKind::Cache
                    | EntryKind::Edits
                    | EntryKind::Local
                    | EntryKind::Role
            ) {
                continue;
            }
            let of_primary = self.entries.get(key);
            let of_replica = replica.entries.get(key);
            if let Some(wanted) = of_primary
                && let Some(present) = of_replica
                && wanted.digest == present.digest
            {
                continue;
            }
            let is_set_on_primary = of_primary.is_some_and(Entry::is_own);
            if !is_set_on_primary && !of_replica.is_some_and(Entry::is_own) {
                continue;
            }
            let both = of_primary.into_iter().chain(of_replica);
            let mut applies = both.map(|entry| entry.applies).fold(Applies::Now, Ord::max);
            if key.kind == EntryKind::Variable && (of_primary.is_none() || of_replica.is_none()) {
                applies = Applies::Never;
            }
            found.push(Difference {
                key: key.clone(),
                applies,
                is_set_on_primary,
            });
        }
        found
    }

    /// The databases and tables of this primary that a replica lacks.
    pub fn data_missing_on(&self, replica: &Self) -> BTreeSet<EntryKey> {
        let own = self
            .entries
            .keys()
            .filter(|key| key.kind == EntryKind::Data);
        own.filter(|key| !replica.entries.contains_key(key))
            .cloned()
            .collect()
    }

    /// The values of its own that a replica loses when it is configured like this primary.
    pub fn replaced_on(&self, replica: &Self) -> BTreeSet<EntryKey> {
        // A value on the volumes of both members is usually one that the initialization wrote.
        let in_memory = replica.keys_with(|entry| entry.place == Place::Memory);
        let mut found = BTreeSet::new();
        for difference in self.differences(replica) {
            let is_own = !difference.is_set_on_primary || in_memory.contains(&difference.key);
            if is_own && difference.applies != Applies::Never {
                found.insert(difference.key);
            }
        }
        found
    }

    /// The settings of a member or a role that change if two members exchange their volumes.
    pub fn local_differences(&self, other: &Self) -> BTreeSet<EntryKey> {
        let mut found = BTreeSet::new();
        for (key, entry) in self.entries.iter().chain(&other.entries) {
            if entry.place == Place::Memory {
                continue;
            }
            let ours = self.entries.get(key).map(|entry| &entry.digest);
            let theirs = other.entries.get(key).map(|entry| &entry.digest);
            if key.kind == EntryKind::Local && ours != theirs {
                found.insert(key.clone());
            }
        }
        found
    }

    /// The keys of the entries with a property.
    pub fn keys_with(&self, property: impl Fn(&Entry) -> bool) -> BTreeSet<EntryKey> {
        let entries = self.entries.iter().filter(|(_, entry)| property(entry));
        entries.map(|(key, _)| key.clone()).collect()
    }
}

/// The names of entries for a sentence.
pub fn entry_names<'k>(keys: impl IntoIterator<Item = &'k EntryKey>) -> Vec<String> {
    keys.into_iter().map(ToString::to_string).collect()
}
