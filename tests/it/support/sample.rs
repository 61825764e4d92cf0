//! `cargo test` tries a sample of the cases of a sweep, to stay quick. `make test` tries all.

/// Selects every seventh case, or all if `KUBECTL_STATEFUL_ALL_CASES` is set. Seven is prime: steps
/// and their journal entries repeat in short periods.
pub(crate) fn sample<I: IntoIterator>(cases: I) -> std::iter::StepBy<I::IntoIter> {
    cases.into_iter().step_by(
        if std::env::var_os("KUBECTL_STATEFUL_ALL_CASES").is_some() {
            1
        } else {
            7
        },
    )
}
