//! `make test` tries a seeded sample of the cases of a sweep. `make test-all` tries all of them.

/// Selects every seventh case. Seven is prime: steps and their journal entries repeat in short
/// periods.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> std::vec::IntoIter<T> {
    sample_every(7, cases)
}

/// Selects cases at a fixed distance. `KUBECTL_STATEFUL_SEED` chooses the first one, and
/// `KUBECTL_STATEFUL_ALL_CASES` selects all.
pub(crate) fn sample_every<T>(
    distance: usize,
    cases: impl IntoIterator<Item = T>,
) -> std::vec::IntoIter<T> {
    let cases: Vec<T> = cases.into_iter().collect();
    if cases.is_empty() || std::env::var_os("KUBECTL_STATEFUL_ALL_CASES").is_some() {
        return cases.into_iter();
    }
    let first = seed() % distance.min(cases.len());
    let chosen: Vec<T> = cases.into_iter().skip(first).step_by(distance).collect();
    chosen.into_iter()
}

pub(crate) fn seed() -> usize {
    let seed = std::env::var("KUBECTL_STATEFUL_SEED");
    seed.map_or(0, |seed| {
        seed.parse().expect("KUBECTL_STATEFUL_SEED is a number")
    })
}
