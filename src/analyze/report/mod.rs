//! What `status` shows of the facts, with equal findings merged. Nothing else reads it.

mod merge;

use std::borrow::Cow;

use serde::Serialize;

use super::facts::{Facts, Head, OrphanedClaim, Row};
use crate::engines;
use crate::model::{
    Code, Command, Excerpt, Finding, FindingRef, Form, Remedy, Severity, Subject, Variant, Wording,
    WorkloadName,
};
use crate::phrase::Text;

/// Everything that `status` shows about one StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The StatefulSet as a whole.
    pub head: Head,
    /// One row per ordinal that is in range or has a pod, sorted by ordinal.
    pub rows: Vec<Row>,
    /// Orphaned PVCs: those of ordinals outside the range.
    pub orphaned_claims: Vec<OrphanedClaim>,
    /// The findings: the causes, the most severe first, and then their consequences.
    pub findings: Vec<MergedFinding>,
}

impl Report {
    /// Makes the reports of the StatefulSets of one database.
    pub fn of_sets(mut sets: Vec<Facts>) -> Vec<Self> {
        let take = |set: &mut Facts| {
            std::mem::take(&mut set.findings)
                .into_iter()
                .map(MergedFinding::from)
                .collect()
        };
        let findings = merge::of_sets(sets.iter_mut().map(take).collect());
        let report = |(
            Facts {
                head,
                rows,
                orphaned_claims,
                ..
            },
            findings,
        )| Self {
            head,
            rows,
            orphaned_claims,
            findings,
        };
        sets.into_iter().zip(findings).map(report).collect()
    }

    /// Splits reports into those of each database, which are adjacent.
    pub fn by_database(reports: &[Self]) -> impl Iterator<Item = &[Self]> {
        reports.chunk_by(|one, other| {
            one.head.namespace == other.head.namespace
                && one.head.database_subject() == other.head.database_subject()
        })
    }

    /// The findings that no other finding explains.
    pub fn causes(&self) -> impl Iterator<Item = &MergedFinding> {
        self.findings.iter().filter(|finding| finding.is_cause())
    }

    /// The most important cause, unless it is only a note.
    pub fn first_problem(&self) -> Option<&MergedFinding> {
        self.causes()
            .next()
            .filter(|finding| finding.severity != Severity::Note)
    }

    /// Whether every member is ready and was measured, and there is no warning. Unknown is not
    /// healthy.
    pub fn is_healthy(&self) -> bool {
        self.head.replicas > 0 && self.doubt().is_none() && self.rows.iter().all(Row::is_measured)
    }

    /// The first reason why it fails `--check`. Without a known engine there is nothing to measure,
    /// so ready pods are enough.
    pub fn doubt(&self) -> Option<String> {
        let Head {
            verdict, engine, ..
        } = &self.head;
        let is_doubt = |finding: &&MergedFinding| {
            // Otherwise no database could be healthy for the owner of its namespace.
            if finding.variant == Some(Variant::OutsideNamespace) {
                return false;
            }
            finding.severity != Severity::Note
                || matches!(
                    finding.code,
                    Code::NotRead
                        | Code::ProbeFailed
                        | Code::CredentialsMissing
                        | Code::SettingMissing
                        | Code::UnfinishedRun
                )
        };
        if let Some(finding) = self.first_problem() {
            return Some(finding.message.summary());
        }
        // What a probe could not measure matters more than a kind of object that was not read.
        if let Some(finding) = self
            .findings
            .iter()
            .filter(is_doubt)
            .min_by_key(|finding| finding.code == Code::NotRead)
        {
            return Some(finding.message.to_string());
        }
        if !self.head.is_ready() || verdict.alarm.is_some() {
            return Some(verdict.with_alarm(&format!("{} ready", self.head.readiness())));
        }
        let unmeasured = self
            .rows
            .iter()
            .find(|row| !engines::is_generic(&engine.engine) && row.role.value().is_none())?;
        Some(format!("the role of {} is unknown", unmeasured.pod))
    }

    /// Combines the reports of the StatefulSets of one database. The head has the name and the
    /// counts of the database; its other fields about a StatefulSet are those of the first one.
    ///
    /// # Panics
    /// If there is no report.
    pub fn of_database(reports: &[Self]) -> Cow<'_, Self> {
        let [first, _, ..] = reports else {
            return Cow::Borrowed(&reports[0]);
        };
        let findings = merge::of_database(reports.iter().flat_map(|report| &report.findings));
        let head = Head {
            name: first.head.database.as_ref().map_or_else(
                || first.head.name.clone(),
                |one| WorkloadName(one.name.clone()),
            ),
            replicas: reports
                .iter()
                .map(|one| one.head.replicas)
                .fold(0, u32::saturating_add),
            ready: reports
                .iter()
                .try_fold(0, |sum, one| Some(one.head.ready?.saturating_add(sum))),
            ..first.head.clone()
        };
        let rows = reports
            .iter()
            .flat_map(|report| report.rows.clone())
            .collect();
        let orphaned_claims = reports
            .iter()
            .flat_map(|report| report.orphaned_claims.clone())
            .collect();
        Cow::Owned(Self {
            head,
            rows,
            orphaned_claims,
            findings,
        })
    }
}

/// A problem, its object, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Finding"))]
#[serde(rename_all = "camelCase")]
pub struct MergedFinding {
    /// Its severity, or that of its most severe consequence.
    pub severity: Severity,
    /// The kind of problem; stable, for scripts.
    pub code: Code,
    #[serde(skip)]
    pub(crate) variant: Option<Variant>,
    /// The object, as `pod/db-2` or `persistentvolumeclaim/data-db-2`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub subject: Subject,
    /// The object and what is wrong with it, then after a colon the evidence; without a full stop.
    #[cfg_attr(test, schemars(with = "String"))]
    pub message: Wording,
    /// Events and log lines that may explain it.
    pub quotes: Vec<Excerpt>,
    /// The consequence, as a fragment; empty if the message is enough.
    #[cfg_attr(test, schemars(with = "String"))]
    pub why: Text,
    /// The command to run, if there is one.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub next: Option<Command>,
    /// What a person can do, if that needs a decision or manual work.
    pub options: Vec<Remedy>,
    /// The findings that explain this one; empty if it is a cause itself.
    pub caused_by: Vec<FindingRef>,
    /// The further objects with the same problem. The commands are those for `subject`.
    #[serde(skip)]
    pub others: Vec<Subject>,
    /// The name of `subject` in a list.
    #[serde(skip)]
    pub(crate) name: String,
    #[serde(skip)]
    pub(crate) form: Form,
}

impl From<Finding> for MergedFinding {
    fn from(finding: Finding) -> Self {
        let (message, name) = (finding.wording(), finding.qualified(finding.subject.name()));
        let Finding {
            severity,
            code,
            variant,
            subject,
            form,
            quotes,
            why,
            next,
            options,
            caused_by,
            ..
        } = finding;
        Self {
            severity,
            code,
            variant,
            subject,
            message,
            quotes,
            why,
            next,
            options,
            caused_by,
            others: Vec::new(),
            name,
            form,
        }
    }
}

impl MergedFinding {
    /// Whether no other finding explains it.
    pub fn is_cause(&self) -> bool {
        self.caused_by.is_empty()
    }

    /// Whether it is a problem, or the reason why changes are refused.
    pub fn is_essential(&self) -> bool {
        self.severity != Severity::Note
            || matches!(
                self.code,
                Code::UnfinishedRun
                    | Code::CredentialsMissing
                    | Code::SettingMissing
                    | Code::DatabaseUnconfirmed
                    | Code::FailoverForbidden
                    | Code::ChangesRefused
            )
    }

    /// The reference by which its consequences name it.
    pub fn reference(&self) -> FindingRef {
        FindingRef {
            code: self.code,
            subject: self.subject.clone(),
        }
    }

    /// The message for a line that has already named an object.
    pub fn message_after(&self, named: &Subject) -> Wording {
        let is_named = self.subject == *named && self.others.is_empty();
        Wording {
            subject: self.message.subject.clone().filter(|_| !is_named),
            ..self.message.clone()
        }
    }
}
