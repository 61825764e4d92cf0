//! Long names, which a plan repeats many times.

use itertools::Itertools;

/// A shorter beginning is not worth the dots.
const MIN_BEGINNING: usize = 8;

/// The most characters that are left of the shortest name.
const MAX_REST: usize = 12;

/// The beginning of all names that can be left out: up to their last common word.
pub(super) fn common_beginning<'n>(names: impl IntoIterator<Item = &'n str>) -> Option<String> {
    let names: Vec<&str> = names.into_iter().collect();
    let shortest = names.iter().min_by_key(|name| name.len())?;
    let words = shortest.match_indices('-').map(|(at, _)| at + 1);
    let ends = words.chain([shortest.len().saturating_sub(MAX_REST)]);
    ends.filter_map(|end| shortest.get(..end))
        .filter(|beginning| names.iter().all(|name| name.starts_with(beginning)))
        .filter(|beginning| beginning.len() >= MIN_BEGINNING)
        .max_by_key(|beginning| beginning.len())
        .map(str::to_owned)
}

/// Replaces a text, except between backticks: a command must stay as it is typed.
pub(super) fn replace_in_prose(text: &str, from: &str, to: &str) -> String {
    let parts = text.split('`').enumerate();
    let mut parts = parts.map(|(index, part)| match index % 2 {
        0 => part.replace(from, to),
        _ => part.to_owned(),
    });
    parts.join("`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_the_words_that_tell_them_apart() {
        let beginning = |names: &[&str]| common_beginning(names.iter().copied());
        assert_eq!(beginning(&["shop-db"]), None);
        assert_eq!(beginning(&["authentik-postgresql"]).unwrap(), "authentik-");
        assert_eq!(
            beginning(&["shop-mysql-primary", "shop-mysql-secondary"]).unwrap(),
            "shop-mysql-"
        );
        assert_eq!(beginning(&["orders-of-europe", "copy-of-orders"]), None);
        assert_eq!(beginning(&[&"x".repeat(40)]).unwrap().len(), 28);
    }

    #[test]
    fn commands_stay_whole() {
        assert_eq!(
            replace_in_prose("my-db-0 waits for `restart my-db-1`", "my-", "…"),
            "…db-0 waits for `restart my-db-1`"
        );
    }
}
