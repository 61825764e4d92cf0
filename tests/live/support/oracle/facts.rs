//! The facts that `observe` of `oracle.sh` prints, and their differences.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// Acknowledged writes that the primary lacks.
    Writes,
    /// A checksum on the primary.
    Data,
    /// A replica that has other data than the primary, or a slot or event that belongs there.
    Replica,
    Setting,
    Login,
    Event,
    Consumer,
    Archive,
    Pause,
    Object,
    Zombie,
    OomKill,
    /// A temporary file on the volume of a member.
    File,
    Secret,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Difference {
    pub(crate) topic: Topic,
    pub(crate) name: String,
    change: String,
    /// Each of these terms announces the difference.
    pub(super) terms: Vec<String>,
}

impl Difference {
    /// A difference that no announcement excuses.
    pub(super) fn defect(topic: Topic, name: &str, change: &str) -> Self {
        Self {
            topic,
            name: name.to_owned(),
            change: change.to_owned(),
            terms: Vec::new(),
        }
    }

    pub(super) fn unless_announced_by(mut self, terms: &[&str]) -> Self {
        self.terms.extend(terms.iter().copied().map(str::to_owned));
        self
    }
}

#[derive(Default)]
pub(super) struct Facts {
    values: BTreeMap<(Topic, String), String>,
    /// A lower bound of the longest time without writes since the previous observation.
    pub(super) pause: Duration,
}

impl Facts {
    pub(super) fn parse(output: &str) -> Self {
        let mut facts = Self::default();
        for line in output.lines() {
            let fields: Vec<&str> = line.splitn(3, '\t').collect();
            let [topic, name, value] = fields[..] else {
                panic!("not a fact: {line}");
            };
            let topic = match topic {
                "pause" => {
                    facts.pause = Duration::from_millis(value.parse().expect("milliseconds"));
                    continue;
                }
                "writes" => Topic::Writes,
                "data" => Topic::Data,
                "replica" => Topic::Replica,
                "setting" => Topic::Setting,
                "login" => Topic::Login,
                "event" => Topic::Event,
                "consumer" => Topic::Consumer,
                "archive" => Topic::Archive,
                _ => panic!("unknown topic: {line}"),
            };
            facts
                .values
                .insert((topic, name.to_owned()), value.to_owned());
        }
        facts
    }

    pub(super) fn get(&self, topic: Topic, name: &str) -> Option<&str> {
        self.values
            .get(&(topic, name.to_owned()))
            .map(String::as_str)
    }

    pub(super) fn deviating_replicas(&self) -> Vec<Difference> {
        let mut all = self.differences_from(&Self::default());
        all.retain(|difference| difference.topic == Topic::Replica);
        all
    }

    pub(super) fn differences_from(&self, earlier: &Self) -> Vec<Difference> {
        let keys: BTreeSet<_> = earlier.values.keys().chain(self.values.keys()).collect();
        let mut differences = Vec::new();
        for (topic, name) in keys {
            let before = earlier.get(*topic, name);
            let after = self.get(*topic, name);
            let is_repaired = *topic == Topic::Replica && after.is_none();
            if before == after || is_repaired {
                continue;
            }

            let change = format!(
                "{} -> {}",
                before.unwrap_or("none"),
                after.unwrap_or("none")
            );
            let terms = match topic {
                Topic::Data | Topic::Setting | Topic::Event | Topic::Consumer => {
                    vec![name.as_str()]
                }
                Topic::Login => vec![name.as_str(), "pg_hba.conf", "ACL"],
                Topic::Archive => vec!["base backup"],
                Topic::Writes
                | Topic::Replica
                | Topic::Pause
                | Topic::Object
                | Topic::Zombie
                | Topic::OomKill
                | Topic::File
                | Topic::Secret => Vec::new(),
            };
            differences.push(Difference::defect(*topic, name, &change).unless_announced_by(&terms));
        }
        differences
    }
}

#[test]
fn an_empty_value_differs_from_a_missing_one_and_a_repair_is_no_difference() {
    let before = Facts::parse("setting\tsave\t\nsetting\tport\t1\nreplica\tdb-1\tdiffers");
    let after = Facts::parse("pause\tmilliseconds\t5\nsetting\tport\t1\nreplica\tdb-2\tdiffers");
    assert_eq!(
        after.differences_from(&before),
        [
            Difference::defect(Topic::Replica, "db-2", "none -> differs"),
            Difference::defect(Topic::Setting, "save", " -> none").unless_announced_by(&["save"]),
        ]
    );
}
