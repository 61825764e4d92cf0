//! The transactions that a server has executed, as GTIDs.

use std::collections::BTreeMap;
use std::fmt;

use itertools::Itertools;

/// The transactions that a server has executed. GTIDs of MySQL and of MariaDB cannot be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Gtids {
    /// MySQL: for each source (its UUID, with a tag if there is one) the intervals of transaction
    /// numbers, both ends included.
    Sets(BTreeMap<String, Vec<(u64, u64)>>),
    /// MariaDB: the last transaction of each replication domain.
    Positions(BTreeMap<u32, Position>),
}

/// The last transaction of a replication domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// `server_id` of the server that wrote it.
    server: u32,
    /// Its sequence number.
    number: u64,
}

impl Gtids {
    /// Parses `gtid_executed`; `None` if it is not a GTID set.
    pub(super) fn parse_set(text: &str) -> Option<Self> {
        let mut sets = BTreeMap::<String, Vec<(u64, u64)>>::new();
        let parts = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty());
        for part in parts {
            let mut fields = part.split(':').map(str::trim);
            let source = fields
                .next()
                .filter(|field| field.len() == 36)?
                .to_lowercase();
            let mut key = source.clone();
            for field in fields {
                if field.starts_with(|first: char| first.is_ascii_digit()) {
                    sets.entry(key.clone())
                        .or_default()
                        .push(parse_range(field)?);
                } else {
                    key = format!("{source}:{field}");
                }
            }
        }
        for ranges in sets.values_mut() {
            ranges.sort_unstable();
        }
        Some(Self::Sets(sets))
    }

    /// Parses `gtid_current_pos`; `None` if it is not a GTID position.
    pub(super) fn parse_positions(text: &str) -> Option<Self> {
        let parts = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty());
        parts
            .map(parse_position)
            .collect::<Option<_>>()
            .map(Self::Positions)
    }

    /// Returns the transactions that `other` does not have; `None` if the two cannot be compared.
    pub(super) fn difference(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Sets(ours), Self::Sets(other)) => {
                let rest = |(source, ranges): (&String, &Vec<(u64, u64)>)| {
                    let rest = subtract(ranges, other.get(source).map_or(&[], Vec::as_slice));
                    (!rest.is_empty()).then(|| (source.clone(), rest))
                };
                Some(Self::Sets(ours.iter().filter_map(rest).collect()))
            }
            (Self::Positions(ours), Self::Positions(other)) => {
                // The same number written by two servers means two transactions: the members have
                // diverged.
                let ahead = |(domain, position): &(&u32, &Position)| {
                    let same = |theirs: &Position| {
                        theirs.number == position.number && theirs.server == position.server
                    };
                    other
                        .get(domain)
                        .is_none_or(|theirs| theirs.number <= position.number && !same(theirs))
                };
                Some(Self::Positions(
                    ours.iter()
                        .filter(ahead)
                        .map(|(domain, position)| (*domain, *position))
                        .collect(),
                ))
            }
            (Self::Sets(_), Self::Positions(_)) | (Self::Positions(_), Self::Sets(_)) => None,
        }
    }

    /// Returns the last transactions that a binary log does not have. `state` is
    /// `gtid_binlog_state`: the last number of every server in every domain; `None` for anything
    /// else. A higher number of another server proves nothing: the members may have diverged before
    /// it.
    pub(super) fn missing_from_binlog(&self, state: &str) -> Option<Self> {
        let Self::Positions(ours) = self else {
            return None;
        };
        let fields = state
            .split(',')
            .map(str::trim)
            .filter(|field| !field.is_empty());
        let log: Vec<_> = fields.map(parse_position).collect::<Option<_>>()?;
        let is_missing = |(domain, position): &(&u32, &Position)| {
            let has = |(of, theirs): &(u32, Position)| {
                of == *domain
                    && theirs.server == position.server
                    && theirs.number >= position.number
            };
            !log.iter().any(has)
        };
        Some(Self::Positions(
            ours.iter()
                .filter(is_missing)
                .map(|(domain, position)| (*domain, *position))
                .collect(),
        ))
    }

    /// Returns the last transactions of one MariaDB server in `state` (`gtid_binlog_state`) that
    /// this position has passed.
    pub(super) fn passed_of(&self, server: u32, state: &str) -> Option<Self> {
        let Self::Positions(ours) = self else {
            return None;
        };
        let is_passed = |(domain, theirs): &(u32, Position)| {
            theirs.server == server
                && ours
                    .get(domain)
                    .is_some_and(|own| own.number >= theirs.number)
        };
        Some(Self::Positions(
            state
                .split(',')
                .filter_map(|field| parse_position(field.trim()))
                .filter(is_passed)
                .collect(),
        ))
    }

    /// Returns the union with another history; `None` if the two cannot be compared.
    pub(super) fn union(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Sets(ours), Self::Sets(other)) => {
                let mut sets = ours.clone();
                for (source, ranges) in other {
                    let ours = sets.entry(source.clone()).or_default();
                    // Do not add transactions twice.
                    let more = subtract(ranges, ours);
                    ours.extend(more);
                    ours.sort_unstable();
                }
                Some(Self::Sets(sets))
            }
            (Self::Positions(ours), Self::Positions(other)) => {
                let mut positions = ours.clone();
                for (domain, position) in other {
                    let ours = positions.entry(*domain).or_insert(*position);
                    if ours.number < position.number {
                        *ours = *position;
                    }
                }
                Some(Self::Positions(positions))
            }
            (Self::Sets(_), Self::Positions(_)) | (Self::Positions(_), Self::Sets(_)) => None,
        }
    }

    /// Counts the transactions of `list` that are missing here; `None` if it is not a list of
    /// GTIDs.
    pub(super) fn count_missing(&self, list: &str) -> Option<u64> {
        if let Self::Sets(_) = self {
            return Self::parse_set(list)?.difference(self)?.count();
        }
        // Parse each one separately: a parsed position keeps only the last one of a domain.
        let fields = list.split(',').filter(|field| !field.is_empty());
        let missing = fields.map(|field| {
            Some(u64::from(
                !Self::parse_positions(field)?.difference(self)?.is_empty(),
            ))
        });
        missing.sum()
    }

    /// Counts the transactions; `None` for MariaDB, where only the last ones are known.
    pub(super) fn count(&self) -> Option<u64> {
        let Self::Sets(sets) = self else { return None };
        Some(
            sets.values()
                .flatten()
                .map(|(first, last)| last - first + 1)
                .sum(),
        )
    }

    /// The UUID and both ends, if these are consecutive transactions of one MySQL server.
    pub(super) fn as_one_range(&self) -> Option<(&str, u64, u64)> {
        let Self::Sets(sets) = self else { return None };
        let (source, ranges) = sets.iter().exactly_one().ok()?;
        let is_uuid = source.chars().all(|c| c == '-' || c.is_ascii_hexdigit());
        match ranges[..] {
            [(first, last)] if is_uuid => Some((source, first, last)),
            _ => None,
        }
    }

    /// Removes the transactions that one server wrote, identified by UUID (MySQL) or `server_id`
    /// (MariaDB).
    pub(super) fn without_origin(mut self, uuid: Option<&str>, server: u32) -> Self {
        match &mut self {
            Self::Sets(sets) => sets.retain(|source, _| {
                let source = source.split(':').next();
                source != uuid.map(str::to_lowercase).as_deref()
            }),
            Self::Positions(positions) => positions.retain(|_, position| position.server != server),
        }
        self
    }

    /// Whether there are no transactions.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Sets(sets) => sets.is_empty(),
            Self::Positions(positions) => positions.is_empty(),
        }
    }
}

/// Formats it as the server does, on one line.
impl fmt::Display for Gtids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields: Vec<String> = match self {
            Self::Sets(sets) => sets
                .iter()
                .map(|(source, ranges)| {
                    let ranges = ranges.iter().map(|(first, last)| {
                        if first == last {
                            format!(":{first}")
                        } else {
                            format!(":{first}-{last}")
                        }
                    });
                    format!("{source}{}", ranges.collect::<String>())
                })
                .collect(),
            Self::Positions(positions) => positions
                .iter()
                .map(|(domain, position)| {
                    format!("{domain}-{}-{}", position.server, position.number)
                })
                .collect(),
        };
        f.write_str(&fields.join(","))
    }
}

fn parse_range(field: &str) -> Option<(u64, u64)> {
    let (first, last) = field.split_once('-').unwrap_or((field, field));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (0 < first && first <= last).then_some((first, last))
}

fn parse_position(part: &str) -> Option<(u32, Position)> {
    let mut fields = part.split('-');
    let domain = fields.next()?.parse().ok()?;
    let server = fields.next()?.parse().ok()?;
    let number = fields.next()?.parse().ok()?;
    fields
        .next()
        .is_none()
        .then_some((domain, Position { server, number }))
}

/// Subtracts sorted ranges from sorted ranges.
fn subtract(ranges: &[(u64, u64)], excluded: &[(u64, u64)]) -> Vec<(u64, u64)> {
    let mut left = Vec::new();
    for &(first, last) in ranges {
        let mut next = first;
        for &(from, to) in excluded
            .iter()
            .filter(|(from, to)| *to >= first && *from <= last)
        {
            if from > next {
                left.push((next, from - 1));
            }
            next = next.max(to.saturating_add(1));
        }
        if next <= last {
            left.push((next, last));
        }
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "a5265278-e5b3-11f1-a2bf-689dd8656f00";
    const TWO: &str = "b5265278-e5b3-11f1-a2bf-689dd8656f00";

    fn set(text: &str) -> Gtids {
        Gtids::parse_set(&text.replace('A', ONE).replace('B', TWO))
            .unwrap_or_else(|| panic!("{text}"))
    }

    fn difference(ours: &str, other: &str) -> String {
        let rest = set(ours).difference(&set(other)).unwrap();
        rest.to_string().replace(ONE, "A").replace(TWO, "B")
    }

    #[test]
    fn sets_are_subtracted_by_source_and_tag() {
        for (ours, other, rest) in [
            ("A:1-5", "A:1-5", ""),
            ("A:1-5", "A:1-3", "A:4-5"),
            ("A:1-3", "A:1-5", ""),
            ("A:1-10", "A:3-4:6", "A:1-2:5:7-10"),
            ("A:1-5,\nB:1-2", "A:1-5", "B:1-2"),
            ("A:1-5:tag:1-2:5", "A:1-5:tag:1", "A:tag:2:5"),
            ("A:7:1-2", "A:1", "A:2:7"),
            ("", "A:1", ""),
            ("A:1", "", "A:1"),
        ] {
            assert_eq!(difference(ours, other), rest, "{ours} without {other}");
        }
        assert!(
            set("A:1-5")
                .without_origin(Some(&ONE.to_uppercase()), 1)
                .is_empty()
        );
        assert_eq!(set("A:t:1,B:2").without_origin(Some(ONE), 1), set("B:2"));
    }

    #[test]
    fn sets_are_added_and_counted_once() {
        for (ours, other, both, count) in [
            ("A:1-5", "A:4-7", "A:1-5:6-7", 7),
            ("A:1", "B:2-3", "A:1,B:2-3", 3),
            ("", "A:3", "A:3", 1),
            ("A:3", "", "A:3", 1),
        ] {
            let sum = set(ours).union(&set(other)).unwrap();
            assert_eq!(
                sum.to_string().replace(ONE, "A").replace(TWO, "B"),
                both,
                "{ours} and {other}"
            );
            assert_eq!(
                (sum.count(), set(both).difference(&sum)),
                (Some(count), Gtids::parse_set(""))
            );
        }
        let positions = |text| Gtids::parse_positions(text).unwrap();
        assert_eq!(
            positions("0-1-2,1-1-5").union(&positions("0-1-4,1-1-3,2-1-1")),
            Some(positions("0-1-4,1-1-5,2-1-1"))
        );
        assert!(positions("0-1-2").union(&set("A:1")).is_none());
    }

    #[test]
    fn positions_compare_within_their_domain() {
        let positions =
            |text: &str| Gtids::parse_positions(text).unwrap_or_else(|| panic!("{text}"));
        let difference = |ours: &str, other: &str| {
            positions(ours)
                .difference(&positions(other))
                .unwrap()
                .to_string()
        };
        assert_eq!(difference("0-100-7", "0-100-7"), "");
        assert_eq!(difference("0-101-8", "0-100-7"), "0-101-8");
        assert_eq!(difference("0-100-7,1-100-2", "0-100-9"), "1-100-2");
        assert_eq!(difference("0-101-8", "0-100-8"), "0-101-8");
        assert!(positions("0-100-7").without_origin(None, 100).is_empty());
        let missing_from_binlog = |ours: &str, log| {
            positions(ours)
                .missing_from_binlog(log)
                .map(|rest| rest.to_string())
        };
        assert_eq!(
            missing_from_binlog("0-100-7", "0-100-7,0-101-30"),
            Some(String::new())
        );
        assert_eq!(
            missing_from_binlog("0-100-7,1-100-2", "0-100-6, 0-101-30,1-100-2"),
            Some("0-100-7".to_owned()),
            "the servers diverged"
        );
        assert_eq!(
            (
                missing_from_binlog("0-100-7", "x"),
                set("A:1").missing_from_binlog("0-100-7")
            ),
            (None, None)
        );
        assert_eq!(
            positions("0-100-7").count_missing("0-100-7,0-100-8,0-100-9,1-100-1,"),
            Some(3)
        );
        assert_eq!(
            (
                positions("0-100-7").count_missing(""),
                positions("0-100-7").count_missing("x")
            ),
            (Some(0), None)
        );
        assert_eq!(positions("0-1-2").difference(&set("A:1")), None);
    }

    #[test]
    fn invalid_gtids_are_rejected() {
        for text in ["x", "A:", "A:0", "A:2-1", "A:1-", "a5265278:1"] {
            let text = text.replace('A', ONE);
            let read = Gtids::parse_set(&text);
            assert!(
                read.is_none() || read.as_ref().is_some_and(Gtids::is_empty),
                "{text}: {read:?}"
            );
        }
        for text in ["0-1", "0-1-2-3", "a-1-2", "0-1-2,3"] {
            assert_eq!(Gtids::parse_positions(text), None, "{text}");
        }
    }
}
