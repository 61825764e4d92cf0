//! Data and votes that several members share, and the rule for stopping or removing members.

use super::{Known, PodName};

/// Data or votes that several members share: a shard, a queue, all data of a primary, or the voters
/// of a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// What it is, such as "queue". If it has no name, what its members are, such as "voter".
    pub noun: &'static str,
    /// Its name; `None` for a part of which the database has only one.
    pub name: Option<String>,
    /// How many copies must be in sync.
    pub needs: Needs,
    /// All configured copies, including those that are down.
    pub copies: Vec<PartCopy>,
}

/// How many copies of a part must be in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// More than half.
    Quorum,
    /// One, or the data is unavailable.
    Copy,
    /// One replica besides the primary, which is not among the copies.
    Replica,
    /// This many, or writes are refused; with the name of the setting.
    Writable(usize, &'static str),
    /// This many, or commits wait.
    Confirmations(usize),
}

/// The copy of a part, or the vote, that one member has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartCopy {
    /// The pod of the member; `None` if it has none in this database, or the engine reports only
    /// the number of copies.
    pub pod: Option<PodName>,
    /// Whether it counts.
    pub state: CopyState,
}

/// Whether a copy counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyState {
    /// It is complete, and its member is up.
    InSync,
    /// It is incomplete, or its member is down.
    Unavailable,
    /// It has too much lag; the text has the member, the lag and the limit.
    Behind(String),
    /// It was not measured; the text has the member and the reason.
    Unknown(String),
}

impl From<bool> for CopyState {
    fn from(is_in_sync: bool) -> Self {
        if is_in_sync {
            Self::InSync
        } else {
            Self::Unavailable
        }
    }
}

/// Too few copies of a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// The copies that are known to be in sync.
    pub remaining: usize,
    /// The copies that must be in sync.
    pub needed: usize,
    /// The lag of a copy that does not count, if there is one. Unknown if copies that were not
    /// measured may suffice.
    pub cause: Known<Option<String>>,
}

impl PartCopy {
    /// Creates a copy that was measured.
    pub fn new(pod: Option<PodName>, is_in_sync: bool) -> Self {
        Self {
            pod,
            state: is_in_sync.into(),
        }
    }

    /// The copies of an engine that reports only numbers: that of `pod`, and others of which
    /// `in_sync` count.
    pub fn counted(pod: PodName, in_sync: usize, total: usize) -> Vec<Self> {
        let others = (0..total.saturating_sub(1).min(MAX_COUNTED))
            .map(|index| Self::new(None, index < in_sync));
        std::iter::once(Self::new(Some(pod), true))
            .chain(others)
            .collect()
    }
}

/// The number of copies is input from a member, and must not exhaust the memory.
const MAX_COUNTED: usize = 10_000;

impl Part {
    /// Creates the part that the voters of a cluster share.
    pub fn voters(noun: &'static str, copies: impl IntoIterator<Item = PartCopy>) -> Self {
        Self {
            noun,
            name: None,
            needs: Needs::Quorum,
            copies: copies.into_iter().collect(),
        }
    }

    /// Creates a part of the data.
    pub fn data(
        noun: &'static str,
        name: String,
        needs: Needs,
        copies: impl IntoIterator<Item = PartCopy>,
    ) -> Self {
        Self {
            noun,
            name: Some(name),
            needs,
            copies: copies.into_iter().collect(),
        }
    }

    /// Whether the member of a pod has a copy.
    pub fn is_on(&self, pod: &PodName) -> bool {
        self.copies
            .iter()
            .any(|copy| copy.pod.as_ref() == Some(pod))
    }

    /// The safety rule: returns what the part lacks while the members that `is_stopped` selects are
    /// down. They still count as voters.
    pub fn shortage(&self, is_stopped: impl Fn(&PodName) -> bool) -> Option<Shortage> {
        let needed = match self.needs {
            Needs::Quorum => self.copies.len() / 2 + 1,
            Needs::Copy | Needs::Replica => 1,
            Needs::Writable(needed, _) | Needs::Confirmations(needed) => needed,
        };
        let (mut remaining, mut unknown, mut behind) = (0, Vec::new(), None);
        for copy in self
            .copies
            .iter()
            .filter(|copy| !copy.pod.as_ref().is_some_and(&is_stopped))
        {
            match &copy.state {
                CopyState::InSync => remaining += 1,
                CopyState::Unavailable => {}
                CopyState::Behind(why) => behind = behind.or(Some(why)),
                CopyState::Unknown(why) => unknown.push(why),
            }
        }
        let deciding = unknown
            .first()
            .filter(|_| remaining + unknown.len() >= needed);
        let cause =
            deciding.map_or_else(|| Known::Value(behind.cloned()), |why| Known::unknown(*why));
        (remaining < needed).then_some(Shortage {
            remaining,
            needed,
            cause,
        })
    }

    /// The part after the members that `is_removed` selects have been removed. They no longer count
    /// as voters.
    pub fn without(&self, is_removed: impl Fn(&PodName) -> bool) -> Self {
        let copies = self
            .copies
            .iter()
            .filter(|copy| !copy.pod.as_ref().is_some_and(&is_removed));
        Self {
            copies: copies.cloned().collect(),
            name: self.name.clone(),
            ..*self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members `0`, `1`, ... that are in sync (`+`), unavailable (`-`) or unknown (`?`).
    fn part(needs: Needs, states: &str) -> Part {
        let copy = |(index, state): (usize, char)| PartCopy {
            pod: Some(PodName(index.to_string())),
            state: if state == '?' {
                CopyState::Unknown(format!("{index} unknown"))
            } else {
                (state == '+').into()
            },
        };
        Part::data(
            "shard",
            "a".to_owned(),
            needs,
            states.chars().enumerate().map(copy),
        )
    }

    fn is_safe(part: &Part, stopped: &str) -> Known<bool> {
        part.shortage(|pod| stopped.contains(pod.as_str()))
            .map_or(Known::Value(true), |short| short.cause.map(|_| false))
    }

    #[test]
    fn only_copies_that_are_in_sync_count() {
        for (needs, states, stopped, expected) in [
            (Needs::Quorum, "+++", "0", true),
            (Needs::Quorum, "++-", "0", false),
            (Needs::Quorum, "++-", "2", true),
            (Needs::Quorum, "++++", "01", false),
            (Needs::Quorum, "+++++", "01", true),
            (Needs::Quorum, "", "", false),
            (Needs::Copy, "+-+", "0", true),
            (Needs::Copy, "+--", "0", false),
            (Needs::Writable(2, ""), "++-", "0", false),
        ] {
            assert_eq!(
                is_safe(&part(needs, states), stopped),
                Known::Value(expected),
                "{needs:?} {states} {stopped}"
            );
        }
    }

    #[test]
    fn the_answer_is_unknown_only_if_an_unknown_copy_decides() {
        assert_eq!(
            is_safe(&part(Needs::Quorum, "++?"), "0"),
            Known::unknown("2 unknown")
        );
        assert_eq!(
            is_safe(&part(Needs::Quorum, "+-?"), "0"),
            Known::Value(false)
        );
        assert_eq!(is_safe(&part(Needs::Copy, "++?"), "0"), Known::Value(true));
    }

    #[test]
    fn a_removed_voter_no_longer_counts_for_the_quorum() {
        let voters = part(Needs::Quorum, "+++-");
        assert_eq!(is_safe(&voters, "0"), Known::Value(false));
        assert_eq!(
            is_safe(&voters.without(|pod| pod.as_str() == "0"), ""),
            Known::Value(true)
        );
    }
}
