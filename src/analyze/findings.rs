//! Collects the findings of one StatefulSet and merges equal ones.

use std::collections::{BTreeMap, HashSet};

use super::names;
use crate::model::{Code, Finding, Severity};
use crate::phrase;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    pub(super) fn resource(self) -> &'static str {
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

/// A finding about one object. Equal ones about several objects are merged.
#[derive(Clone, Debug)]
pub(super) struct ObjectFinding {
    pub(super) severity: Severity,
    pub(super) code: Code,
    pub(super) kind: Kind,
    /// The object's name.
    pub(super) name: String,
    /// Identifies an object with a generated name: "data-db-0" for a PV.
    pub(super) qualifier: Option<String>,
    /// The sentence after the name. Begins with a verb that [`phrase::agree`] can put into the plural.
    pub(super) predicate: String,
    pub(super) why: String,
    pub(super) next: Option<String>,
}

impl ObjectFinding {
    pub(super) fn new(
        severity: Severity,
        code: Code,
        kind: Kind,
        name: impl Into<String>,
        predicate: impl Into<String>,
    ) -> Self {
        let (name, predicate) = (name.into(), predicate.into());
        Self { severity, code, kind, name, qualifier: None, predicate, why: String::new(), next: None }
    }

    pub(super) fn qualifier(mut self, qualifier: impl Into<String>) -> Self {
        self.qualifier = Some(qualifier.into());
        self
    }

    pub(super) fn why(mut self, why: impl Into<String>) -> Self {
        self.why = why.into();
        self
    }

    pub(super) fn next(mut self, next: impl Into<String>) -> Self {
        self.next = Some(next.into());
        self
    }

    fn display_name(&self) -> String {
        match &self.qualifier {
            Some(qualifier) => format!("{} ({qualifier})", self.name),
            None => self.name.clone(),
        }
    }
}

/// The fields that must be equal for two findings to be merged.
type MergeKey = (Severity, Code, Kind, String, String);

/// Collects the findings of one StatefulSet.
#[derive(Default)]
pub(super) struct Findings {
    groups: Vec<(ObjectFinding, Vec<String>)>,
    group_indexes: BTreeMap<MergeKey, usize>,
    complete: Vec<Finding>,
}

impl Findings {
    /// Adds a finding. If an equal one exists, only its object is added to that one.
    pub(super) fn add_merged(&mut self, finding: ObjectFinding) {
        let key = (finding.severity, finding.code, finding.kind, finding.predicate.clone(), finding.why.clone());
        let display_name = finding.display_name();
        if let Some(position) = self.group_indexes.get(&key) {
            let names = &mut self.groups[*position].1;
            if !names.contains(&display_name) {
                names.push(display_name);
            }
            return;
        }
        self.group_indexes.insert(key, self.groups.len());
        self.groups.push((finding, vec![display_name]));
    }

    pub(super) fn add_optional(&mut self, finding: Option<ObjectFinding>) {
        if let Some(finding) = finding {
            self.add_merged(finding);
        }
    }

    /// Adds a finding with a message of its own, for example from the engine.
    pub(super) fn add(&mut self, finding: Finding) {
        self.complete.push(finding);
    }

    /// Returns all findings, sorted by severity, code and subject.
    pub(super) fn finish(self) -> Vec<Finding> {
        let grouped = self.groups.into_iter().map(|(finding, names)| Finding {
            severity: finding.severity,
            code: finding.code,
            subject: format!("{}/{}", finding.kind.resource(), finding.name),
            message: sentence(finding.kind, &names, &finding.predicate),
            why: finding.why,
            next: finding.next,
        });
        let mut findings: Vec<Finding> = grouped.chain(self.complete).collect();
        let order = |finding: &Finding| (finding.severity, finding.code);
        findings.sort_by(|a, b| {
            order(a)
                .cmp(&order(b))
                .then_with(|| names::natural_sort_key(&a.subject).cmp(&names::natural_sort_key(&b.subject)))
        });
        let mut reported = HashSet::new();
        findings.retain(|finding| reported.insert((finding.code, finding.subject.clone(), finding.message.clone())));
        findings
    }
}

/// Combines the findings of the StatefulSets of one database: equal ones once, and those that differ only in their StatefulSet as one.
pub(super) fn of_database<'f>(all: impl Iterator<Item = &'f Finding>) -> Vec<Finding> {
    let mut findings = Findings::default();
    for finding in all {
        let name = finding.subject.strip_prefix("statefulset/").filter(|_| finding.next.is_none());
        match name.zip(finding.message.strip_prefix(&format!("{} ", finding.subject))) {
            Some((name, predicate)) => findings.add_merged(
                ObjectFinding::new(finding.severity, finding.code, Kind::Set, name, predicate).why(&finding.why),
            ),
            None => findings.add(finding.clone()),
        }
    }
    findings.finish()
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

    fn finding(severity: Severity, name: &str, predicate: &str) -> ObjectFinding {
        ObjectFinding::new(severity, Code::PodPending, Kind::Pod, name, predicate)
    }

    #[test]
    fn equal_findings_about_several_objects_are_merged() {
        let mut findings = Findings::default();
        findings.add_merged(finding(Severity::Warning, "db-2", "is pending"));
        findings.add_merged(finding(Severity::Warning, "db-1", "is pending"));
        findings.add_merged(finding(Severity::Warning, "db-1", "is pending"));
        let findings = findings.finish();
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].message, "pods db-1 and db-2 are pending");
        assert_eq!(findings[0].subject, "pod/db-2");
    }

    #[test]
    fn findings_are_sorted_by_severity_and_by_numeric_ordinal() {
        let mut findings = Findings::default();
        findings.add_merged(finding(Severity::Note, "db-0", "is a"));
        findings.add_merged(finding(Severity::Warning, "db-10", "is b"));
        findings.add_merged(finding(Severity::Warning, "db-9", "is c"));
        findings.add_merged(finding(Severity::Critical, "db-3", "is d"));
        let subjects: Vec<_> = findings.finish().into_iter().map(|finding| finding.subject).collect();
        assert_eq!(subjects, ["pod/db-3", "pod/db-9", "pod/db-10", "pod/db-0"]);
    }
}
