//! Makes one sentence of equal findings about several objects.

use std::collections::HashMap;

use itertools::Itertools;

use super::MergedFinding;
use crate::analyze::{findings, names};
use crate::model::{Code, FindingRef, Form, Subject};
use crate::phrase::{self, without_numbers};

/// Merges and sorts the findings of each StatefulSet of a database. A merged finding has the
/// subject and the commands of the first one.
pub(super) fn of_sets(sets: Vec<Vec<MergedFinding>>) -> Vec<Vec<MergedFinding>> {
    let sets: Vec<_> = sets.into_iter().map(group).collect();
    let mut merged_into: HashMap<FindingRef, FindingRef> = HashMap::new();
    for (first, others) in sets.iter().flatten() {
        merged_into.extend(
            others
                .iter()
                .map(|other| (other.reference(), first.reference())),
        );
    }
    let finish = |groups: Vec<Group>| {
        let mut merged: Vec<_> = groups
            .into_iter()
            .map(|group| merge(group, &merged_into))
            .collect();
        merged.sort_by(|one, other| rank(one).cmp(&rank(other)));
        merged
            .into_iter()
            .unique_by(|finding| (finding.reference(), finding.message.clone()))
            .collect()
    };
    sets.into_iter().map(finish).collect()
}

/// Combines the findings of the StatefulSets of one database: equal ones once, and those that
/// differ only in their StatefulSet as one.
pub(super) fn of_database<'f>(all: impl Iterator<Item = &'f MergedFinding>) -> Vec<MergedFinding> {
    let prepare = |finding: &MergedFinding| {
        let has_command = finding.next.is_some()
            || finding
                .options
                .iter()
                .any(|option| option.command.is_some());
        let is_shared = matches!(finding.subject, Subject::Set(_)) && !has_command;
        MergedFinding {
            form: if is_shared {
                finding.form.clone()
            } else {
                Form::Alone
            },
            ..finding.clone()
        }
    };
    of_sets(vec![all.map(prepare).collect()]).concat()
}

fn rank(finding: &MergedFinding) -> impl Ord {
    findings::rank(
        finding.is_cause(),
        finding.severity,
        finding.code,
        &finding.subject,
    )
}

/// The first of equal findings, and the others.
type Group = (MergedFinding, Vec<MergedFinding>);

fn group(findings: Vec<MergedFinding>) -> Vec<Group> {
    let (mut groups, mut positions) = (Vec::<Group>::new(), HashMap::new());
    for finding in findings {
        let position = key(&finding).map_or(groups.len(), |key| {
            *positions.entry(key).or_insert(groups.len())
        });
        match groups.get_mut(position) {
            Some((_, others)) => others.push(finding),
            None => groups.push((finding, Vec::new())),
        }
    }
    groups
}

/// What must be equal for two findings to be merged; `None` if it never is.
fn key(finding: &MergedFinding) -> Option<impl Eq + std::hash::Hash + use<>> {
    let MergedFinding {
        severity,
        code,
        subject,
        message,
        why,
        form,
        ..
    } = finding;
    // Members that fail in the same way differ in their counts and times.
    let evidence = match form {
        Form::Symptom => message.evidence.as_deref().map(|text| {
            if *code == Code::PodRestarting {
                without_numbers(text)
            } else {
                text.to_owned()
            }
        }),
        Form::Cause { .. } => None,
        Form::Alone | Form::Sentence => return None,
    };
    let texts = (
        message.predicate.clone(),
        evidence,
        if matches!(form, Form::Cause { .. }) {
            without_numbers(&why.without_flags())
        } else {
            why.without_flags()
        },
    );
    Some((
        std::mem::discriminant(subject),
        *severity,
        *code,
        texts,
        finding.is_cause(),
    ))
}

fn merge(
    (mut first, others): Group,
    merged_into: &HashMap<FindingRef, FindingRef>,
) -> MergedFinding {
    let causes = first
        .caused_by
        .iter()
        .chain(others.iter().flat_map(|other| &other.caused_by));
    first.caused_by = causes
        .map(|cause| merged_into.get(cause).unwrap_or(cause))
        .unique()
        .cloned()
        .collect();
    if others
        .iter()
        .any(|other| other.message.evidence != first.message.evidence)
    {
        first.message.evidence = first
            .message
            .evidence
            .map(|evidence| format!("{}: {evidence}", first.name));
    }
    let objects = others
        .into_iter()
        .filter(|other| other.name != first.name)
        .unique_by(|other| other.name.clone());
    let (subjects, mut listed): (Vec<_>, Vec<_>) =
        objects.map(|other| (other.subject, other.name)).unzip();
    if let Some(nouns) = first.subject.nouns().filter(|_| !subjects.is_empty()) {
        listed.push(first.name.clone());
        let predicate = if let Form::Cause { plural } = &first.form {
            plural
        } else {
            &first.message.predicate
        };
        first.message.predicate = phrase::agree(listed.len(), predicate);
        first.message.subject = Some(format!("{} {}", nouns.plural, names::list(&listed)));
        first.others = subjects;
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Finding, Severity};

    fn finding(severity: Severity, name: &str, predicate: &str) -> Finding {
        Finding::new(
            severity,
            Code::PodPending,
            Subject::Pod(name.into()),
            predicate,
        )
    }

    fn merged(findings: impl IntoIterator<Item = Finding>) -> Vec<MergedFinding> {
        of_sets(vec![
            findings.into_iter().map(MergedFinding::from).collect(),
        ])
        .concat()
    }

    #[test]
    fn equal_findings_about_several_objects_are_merged() {
        let findings = merged(
            ["db-2", "db-1", "db-1"].map(|pod| finding(Severity::Warning, pod, "is pending")),
        );
        assert_eq!(findings.len(), 1);
        assert_eq!(
            findings[0].message.to_string(),
            "pods db-1 and db-2 are pending"
        );
        assert_eq!(findings[0].subject.id(), "pod/db-2");
        assert_eq!(findings[0].others, [Subject::Pod("db-1".into())]);
    }

    #[test]
    fn findings_with_one_cause_are_merged_with_the_evidence_of_the_first() {
        let with_cause = |pod| Finding {
            form: Form::Cause {
                plural: "has lost their image".to_owned(),
            },
            ..finding(Severity::Warning, pod, "has lost its image")
                .evidence(format!("error of {pod}"))
        };
        let findings = merged(["db-0", "db-1"].map(with_cause));
        assert_eq!(
            findings[0].message.to_string(),
            "pods db-0 and db-1 have lost their image: db-0: error of db-0"
        );
    }

    #[test]
    fn findings_are_sorted_by_severity_and_by_numeric_ordinal() {
        let findings = merged([
            finding(Severity::Note, "db-0", "is a"),
            finding(Severity::Warning, "db-10", "is b"),
            finding(Severity::Warning, "db-9", "is c"),
            finding(Severity::Critical, "db-3", "is d"),
        ]);
        let subjects: Vec<_> = findings
            .iter()
            .map(|finding| finding.subject.id())
            .collect();
        assert_eq!(subjects, ["pod/db-3", "pod/db-9", "pod/db-10", "pod/db-0"]);
    }
}
