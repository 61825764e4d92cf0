//! Data that accepts no writes.

use std::collections::BTreeMap;

use crate::model::{Code, Finding, Severity, Workload};
use crate::phrase::few;

/// Finds the tables, queues or partitions that accept no writes. `reports` has the view of each
/// member. A member that is isolated has stale information, so one that reports writes as possible
/// is enough.
pub(crate) fn data_without_writes(
    workload: &Workload,
    reports: impl IntoIterator<Item = (String, bool)>,
) -> Option<Finding> {
    let mut all: BTreeMap<String, bool> = BTreeMap::new();
    for (name, is_writable) in reports {
        *all.entry(name).or_default() |= is_writable;
    }
    let names: Vec<String> = all
        .into_iter()
        .filter_map(|(name, is_writable)| (!is_writable).then_some(name))
        .collect();
    let subject = workload.database_subject();
    (!names.is_empty()).then(|| {
        Finding::new(
            Severity::Critical,
            Code::DataUnserved,
            &subject,
            format!("accepts no writes to {}", few(&names)),
        )
        .why("too few replicas are available")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_served_if_one_member_reports_so() {
        let message = |reports: &[(&str, bool)]| {
            let reports = reports
                .iter()
                .map(|(name, is_writable)| ((*name).to_owned(), *is_writable));
            data_without_writes(&Workload::default(), reports).map(|finding| finding.message())
        };
        assert_eq!(
            message(&[("a", true), ("b", false), ("b", true), ("a", false)]),
            None
        );
        let found = message(&[("b", false), ("c", true), ("a", false), ("b", false)]);
        assert_eq!(
            found.as_deref(),
            Some("statefulset/ accepts no writes to a and b")
        );
    }
}
