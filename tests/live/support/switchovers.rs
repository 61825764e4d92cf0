//! The order of repeated switchovers.

/// Returns this number of switchovers between two members. `KUBECTL_STATEFUL_SWITCHOVERS` raises
/// it, by pairs: the same member is the primary at the end.
pub(crate) fn in_turns<'a>(
    first: &'a str,
    second: &'a str,
    turns: usize,
) -> Vec<(&'a str, &'a str)> {
    let wanted = std::env::var("KUBECTL_STATEFUL_SWITCHOVERS")
        .map_or(turns, |text| text.parse().expect("a number"));
    let more = wanted.saturating_sub(turns).next_multiple_of(2);
    [(first, second), (second, first)]
        .into_iter()
        .cycle()
        .take(turns + more)
        .collect()
}
