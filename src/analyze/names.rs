//! Lists of objects, in the order of their ordinals.

use crate::model::split_ordinal;
use crate::phrase;

/// Runs of at least this many consecutive ordinals are written as a range.
const RANGE_FROM: usize = 4;

/// The same for the headline, which must fit into 80 columns.
const SHORT_RANGE_FROM: usize = 3;

/// Lists names in the order of their ordinals. Long runs become `db-1..db-9`, so that no name is
/// left out.
pub(super) fn list(names: &[String]) -> String {
    phrase::list(&with_ranges(names, RANGE_FROM))
}

/// Like [`list`], to choose from in a headline: "db-1 or db-2".
pub(super) fn alternatives(names: &[String]) -> String {
    phrase::alternatives(&with_ranges(names, SHORT_RANGE_FROM))
}

fn with_ranges(names: &[String], from: usize) -> Vec<String> {
    let mut sorted: Vec<(&str, Option<u32>, &str)> = names.iter().map(|name| split(name)).collect();
    sorted.sort_unstable();
    let mut items = Vec::new();
    let mut rest = sorted.as_slice();
    while let [first, ..] = rest {
        let run = rest
            .windows(2)
            .take_while(|pair| is_consecutive(&pair[0], &pair[1]))
            .count()
            + 1;
        let (taken, left) = rest.split_at(if run >= from { run } else { 1 });
        items.push(match taken {
            [_, .., last] => format!("{}..{}", first.2, last.2),
            _ => first.2.to_owned(),
        });
        rest = left;
    }
    items
}

/// Sort key that puts `db-10` after `db-2`.
pub(super) fn natural_sort_key(name: &str) -> (&str, Option<u32>) {
    let (stem, ordinal, _) = split(name);
    (stem, ordinal)
}

fn split(name: &str) -> (&str, Option<u32>, &str) {
    match split_ordinal(name) {
        Some((stem, ordinal)) => (stem, Some(ordinal), name),
        None => (name, None, name),
    }
}

fn is_consecutive(one: &(&str, Option<u32>, &str), next: &(&str, Option<u32>, &str)) -> bool {
    one.0 == next.0
        && one.1.and_then(|ordinal| ordinal.checked_add(1)) == next.1
        && next.1.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(items: &[&str]) -> Vec<String> {
        items.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn names_are_sorted_by_ordinal_and_long_runs_become_ranges() {
        assert_eq!(list(&owned(&["db-10", "db-2"])), "db-2 and db-10");
        assert_eq!(
            list(&owned(&["db-3", "db-0", "db-1", "db-2", "db-7"])),
            "db-0..db-3 and db-7"
        );
        assert_eq!(
            list(&owned(&["db-0", "db-1", "db-2"])),
            "db-0, db-1 and db-2"
        );
        assert_eq!(list(&owned(&["pvc-1 (a)", "x"])), "pvc-1 (a) and x");
        assert_eq!(
            alternatives(&owned(&["db-2", "db-0", "db-1"])),
            "db-0..db-2"
        );
    }
}
