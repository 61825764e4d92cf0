//! Collects the findings of one StatefulSet and merges equal ones.

use std::collections::{HashMap, HashSet};

use super::names;
use crate::model::{Code, Finding, FindingRef, Severity};
use crate::phrase;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Database,
    Set,
    Pod,
    Claim,
    Volume,
    Node,
    Service,
    Pdb,
    Autoscaler,
}

impl Kind {
    /// The resource name in the finding's `subject`, which scripts read.
    fn resource(self) -> &'static str {
        match self {
            Self::Database => "database",
            Self::Set => "statefulset",
            Self::Pod => "pod",
            Self::Claim => "persistentvolumeclaim",
            Self::Volume => "persistentvolume",
            Self::Node => "node",
            Self::Service => "service",
            Self::Pdb => "poddisruptionbudget",
            Self::Autoscaler => "horizontalpodautoscaler",
        }
    }

    /// The `subject` of the findings about an object.
    pub(super) fn subject(self, name: impl std::fmt::Display) -> String {
        format!("{}/{name}", self.resource())
    }

    /// The object's name in a sentence, as kubectl accepts it: `pvc/data-db-0`.
    fn short_name(self) -> &'static str {
        match self {
            Self::Database => "database",
            Self::Set => "statefulset",
            Self::Pod => "pod",
            Self::Claim => "pvc",
            Self::Volume => "pv",
            Self::Node => "node",
            Self::Service => "service",
            Self::Pdb => "pdb",
            Self::Autoscaler => "hpa",
        }
    }

    /// The word before the names of several objects.
    fn plural(self) -> &'static str {
        match self {
            Self::Database => "databases",
            Self::Set => "StatefulSets",
            Self::Pod => "pods",
            Self::Claim => "PVCs",
            Self::Volume => "PVs",
            Self::Node => "nodes",
            Self::Service => "Services",
            Self::Pdb => "PDBs",
            Self::Autoscaler => "HPAs",
        }
    }
}

/// A finding before equal ones are merged.
#[derive(Clone, Debug)]
pub(super) struct RawFinding {
    /// If it has an `object`, its message is only the predicate, and begins with a verb that [`phrase::agree`] can put into the plural.
    pub(super) finding: Finding,
    /// The kind and the display name of its object; `None` if it has a message of its own, and is not merged.
    object: Option<(Kind, String)>,
    /// Whether it is merged with findings that differ only in their evidence.
    has_own_evidence: bool,
    /// The code of the finding that explains it according to its evidence, if there is such a finding.
    pub(super) suspect: Option<Code>,
}

impl RawFinding {
    pub(super) fn new(
        severity: Severity,
        code: Code,
        kind: Kind,
        name: impl Into<String>,
        predicate: impl Into<String>,
    ) -> Self {
        let name = name.into();
        let finding = Finding::new(severity, code, &kind.subject(&name), predicate.into());
        Self { object: Some((kind, name)), ..finding.into() }
    }

    /// Identifies an object with a generated name: "data-db-0" for a PV.
    pub(super) fn qualifier(self, qualifier: impl std::fmt::Display) -> Self {
        Self { object: self.object.map(|(kind, name)| (kind, format!("{name} ({qualifier})"))), ..self }
    }

    pub(super) fn why(self, why: impl Into<String>) -> Self {
        Self { finding: self.finding.why(why), ..self }
    }

    pub(super) fn next(self, command: impl Into<Option<String>>) -> Self {
        Self { finding: self.finding.next(command), ..self }
    }

    pub(super) fn option(self, action: impl Into<String>, command: impl Into<Option<String>>) -> Self {
        Self { finding: self.finding.option(action, command), ..self }
    }

    /// Merges it with findings that differ only in their evidence.
    pub(super) fn with_own_evidence(self) -> Self {
        Self { has_own_evidence: true, ..self }
    }

    /// Whether its evidence has named a cause.
    pub(super) fn is_explained(&self) -> bool {
        self.has_own_evidence
    }

    /// Replaces the symptom in the predicate by its cause, and keeps the evidence.
    pub(super) fn name_cause(&mut self, cause: &str) {
        if self.object.is_some() {
            let evidence = &self.finding.message[self.finding.summary().len()..];
            self.finding.message = format!("{cause}{evidence}");
            self.has_own_evidence = true;
        }
    }

    /// The fields that must be equal for two findings to be merged.
    fn merge_key(&self) -> Option<impl Eq + std::hash::Hash + use<>> {
        let Finding { severity, code, message, why, .. } = &self.finding;
        let predicate = if self.has_own_evidence { self.finding.summary() } else { message };
        Some((
            self.object.as_ref()?.0,
            severity.word(),
            *code,
            predicate.to_owned(),
            why.clone(),
            self.finding.is_cause(),
        ))
    }
}

impl From<Finding> for RawFinding {
    fn from(finding: Finding) -> Self {
        Self { finding, object: None, has_own_evidence: false, suspect: None }
    }
}

/// Collects the findings of one StatefulSet.
#[derive(Default)]
pub(super) struct Findings(pub(super) Vec<RawFinding>);

impl Findings {
    pub(super) fn add(&mut self, finding: impl Into<RawFinding>) {
        self.0.push(finding.into());
    }

    pub(super) fn add_optional(&mut self, finding: Option<RawFinding>) {
        self.0.extend(finding);
    }

    fn into_groups(self) -> Vec<Vec<RawFinding>> {
        let (mut groups, mut positions) = (Vec::<Vec<RawFinding>>::new(), HashMap::new());
        for raw in self.0 {
            let position = raw.merge_key().map_or(groups.len(), |key| *positions.entry(key).or_insert(groups.len()));
            match groups.get_mut(position) {
                Some(group) => group.push(raw),
                None => groups.push(vec![raw]),
            }
        }
        groups
    }
}

/// Merges and sorts the findings of each StatefulSet of a database. A merged finding has the subject and the commands of the first one.
pub(super) fn finish(sets: Vec<Findings>) -> Vec<Vec<Finding>> {
    let sets: Vec<_> = sets.into_iter().map(Findings::into_groups).collect();
    let mut merged_into: HashMap<FindingRef, FindingRef> = HashMap::new();
    for group in sets.iter().flatten() {
        merged_into.extend(group[1..].iter().map(|raw| (raw.finding.reference(), group[0].finding.reference())));
    }
    let finish_set = |groups: &Vec<Vec<RawFinding>>| {
        let mut findings: Vec<Finding> = groups.iter().map(|group| merge(group, &merged_into)).collect();
        // Mending anything else first may give a second or an empty primary its clients, or discard data.
        let can_wait = |one: &Finding| {
            !matches!(
                one.code,
                Code::StalePrimary | Code::FormerPrimary | Code::PrimaryRestartsEmpty | Code::ScaledAway
            )
        };
        let order = |one: &Finding| {
            // A resize continues only while all members run.
            let urgency = (one.code.is_precaution(), can_wait(one), one.code == Code::ResizePending);
            (!one.is_cause(), one.severity, urgency, one.code)
        };
        findings.sort_by(|a, b| {
            order(a)
                .cmp(&order(b))
                .then_with(|| names::natural_sort_key(&a.subject).cmp(&names::natural_sort_key(&b.subject)))
        });
        let mut reported = HashSet::new();
        findings.retain(|finding| reported.insert((finding.reference(), finding.message.clone())));
        findings
    };
    sets.iter().map(finish_set).collect()
}

fn merge(group: &[RawFinding], merged_into: &HashMap<FindingRef, FindingRef>) -> Finding {
    let RawFinding { finding: first, object, .. } = &group[0];
    let causes = group.iter().flat_map(|raw| &raw.finding.caused_by);
    let caused_by = unique(causes.map(|cause| merged_into.get(cause).unwrap_or(cause)));
    let Some((kind, first_name)) = object else { return Finding { caused_by, ..first.clone() } };
    let predicate = if group.iter().all(|raw| raw.finding.message == first.message) {
        first.message.clone()
    } else {
        first.message.replacen(": ", &format!(": {first_name}: "), 1)
    };
    let names = unique(group.iter().filter_map(|raw| Some(&raw.object.as_ref()?.1)));
    let predicate = match predicate.split_once(": ") {
        Some((cause, evidence)) if names.len() > 1 && group[0].has_own_evidence => {
            format!("{}: {evidence}", cause.replace(" its ", " their "))
        }
        Some(_) | None => predicate,
    };
    Finding { message: sentence(*kind, &names, &predicate), caused_by, ..first.clone() }
}

/// The items without repetitions, in their order.
pub(super) fn unique<'i, T: Clone + Eq + std::hash::Hash + 'i>(items: impl Iterator<Item = &'i T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.filter(|item| seen.insert(*item)).cloned().collect()
}

/// Combines the findings of the StatefulSets of one database: equal ones once, and those that differ only in their StatefulSet as one.
pub(super) fn of_database<'f>(all: impl Iterator<Item = &'f Finding>) -> Vec<Finding> {
    let to_raw = |finding: &Finding| {
        let has_command = finding.next.is_some() || finding.options.iter().any(|option| option.command.is_some());
        let name = finding.subject.strip_prefix("statefulset/").filter(|_| !has_command);
        match name.zip(finding.message.strip_prefix(&format!("{} ", finding.subject))) {
            Some((name, predicate)) => RawFinding {
                object: Some((Kind::Set, name.to_owned())),
                ..Finding { message: predicate.to_owned(), ..finding.clone() }.into()
            },
            None => finding.clone().into(),
        }
    };
    finish(vec![Findings(all.map(to_raw).collect())]).concat()
}

fn sentence(kind: Kind, names: &[String], predicate: &str) -> String {
    let subject = match names {
        [one] => format!("{}/{one}", kind.short_name()),
        several => format!("{} {}", kind.plural(), names::list(several)),
    };
    format!("{subject} {}", phrase::agree(names.len(), predicate))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: Severity, name: &str, predicate: &str) -> RawFinding {
        RawFinding::new(severity, Code::PodPending, Kind::Pod, name, predicate)
    }

    #[test]
    fn equal_findings_about_several_objects_are_merged() {
        let mut findings = Findings::default();
        findings.add(finding(Severity::Warning, "db-2", "is pending"));
        findings.add(finding(Severity::Warning, "db-1", "is pending"));
        findings.add(finding(Severity::Warning, "db-1", "is pending"));
        let findings = finish(vec![findings]).concat();
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].message, "pods db-1 and db-2 are pending");
        assert_eq!(findings[0].subject, "pod/db-2");
    }

    #[test]
    fn findings_are_sorted_by_severity_and_by_numeric_ordinal() {
        let mut findings = Findings::default();
        findings.add(finding(Severity::Note, "db-0", "is a"));
        findings.add(finding(Severity::Warning, "db-10", "is b"));
        findings.add(finding(Severity::Warning, "db-9", "is c"));
        findings.add(finding(Severity::Critical, "db-3", "is d"));
        let subjects: Vec<_> = finish(vec![findings]).concat().into_iter().map(|finding| finding.subject).collect();
        assert_eq!(subjects, ["pod/db-3", "pod/db-9", "pod/db-10", "pod/db-0"]);
    }
}
