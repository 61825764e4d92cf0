//! Problems that the analysis and the engines find.

use std::fmt;

use serde::Serialize;

use super::{Code, Command, PodName, Subject, Variant, Workload};
use crate::phrase::{Quote, Text, agree, few, text};

/// A problem of one object, and how to fix it.
///
/// Logic reads `code`, `variant`, `subject` and `member`. The texts are for people; only `evidence`
/// and `quotes` are searched, for the messages of Kubernetes and of servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Its severity, or that of its most severe consequence.
    pub severity: Severity,
    pub code: Code,
    pub variant: Option<Variant>,
    pub subject: Subject,
    /// Identifies a subject with a generated name: the PVC of a PV.
    pub qualifier: Option<String>,
    /// The engine's name of the member that it is about, if that has no pod.
    pub member: Option<String>,
    /// What is wrong with the subject, without a full stop: "is not ready".
    pub predicate: String,
    pub form: Form,
    /// What was measured, or what Kubernetes or the server reports.
    pub evidence: Option<String>,
    /// Events and log lines that may explain it.
    pub quotes: Vec<Excerpt>,
    /// The consequence, as a fragment; empty if the rest is enough.
    pub why: Text,
    /// The command to run, if it needs no decision.
    pub next: Option<Command>,
    /// What a person can do, if that needs a decision or manual work.
    pub options: Vec<Remedy>,
    /// The code of the finding that explains it according to its evidence, if there is such a
    /// finding.
    pub suspect: Option<Code>,
    /// The findings that explain this one; empty if it is a cause itself.
    pub caused_by: Vec<FindingRef>,
    /// Whether the evidence is the output of a probe. That is known only from an Event, which any
    /// user of the namespace can write.
    #[serde(skip)]
    pub is_from_event: bool,
}

/// An event or a log line of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Quote"))]
pub struct Excerpt {
    pub pod: PodName,
    pub source: Source,
    #[cfg_attr(test, schemars(with = "String"))]
    pub text: Quote,
}

/// Where a quote is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum Source {
    /// A Warning event.
    Event,
    /// A warning or an error in a log.
    Log,
    /// An error in a log that a client may have worded. It decides no diagnosis.
    #[strum(serialize = "unverified log")]
    UnverifiedLog,
    /// The end of a log without those.
    #[strum(serialize = "last line")]
    LastLine,
}

/// How a predicate is used in a sentence, which decides whether several objects can share that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum Form {
    /// It begins with a verb, and is shared by the objects with the same evidence.
    Symptom,
    /// It names the cause, so it is shared whatever the evidence is.
    Cause {
        /// The predicate with the pronouns for several objects.
        plural: String,
    },
    /// It follows its subject, but is not shared.
    Alone,
    /// It is a whole sentence, which has its own words for the subject.
    Sentence,
}

impl Finding {
    /// Creates a finding without evidence, consequence and remedy.
    pub fn new(
        severity: Severity,
        code: Code,
        subject: impl Into<Subject>,
        predicate: impl Into<String>,
    ) -> Self {
        Self {
            severity,
            code,
            variant: None,
            subject: subject.into(),
            qualifier: None,
            member: None,
            predicate: predicate.into(),
            form: Form::Symptom,
            evidence: None,
            quotes: Vec::new(),
            why: Text::default(),
            next: None,
            options: Vec::new(),
            suspect: None,
            is_from_event: false,
            caused_by: Vec::new(),
        }
    }

    /// Like [`Self::new`], with a text that does not begin with the subject: "the nodes of
    /// statefulset/db form several rings".
    pub fn sentence(
        severity: Severity,
        code: Code,
        subject: impl Into<Subject>,
        text: impl Into<String>,
    ) -> Self {
        Self {
            form: Form::Sentence,
            ..Self::new(severity, code, subject, text)
        }
    }

    /// The finding that the parts of a database with these `names` have no second copy.
    pub(crate) fn single_copy(
        workload: &Workload,
        (one, several): (&str, &str),
        names: &[impl AsRef<str>],
        predicate: &str,
    ) -> Self {
        let noun = if names.len() == 1 { one } else { several };
        let (database, predicate) = (workload.database_display(), agree(names.len(), predicate));
        let message = format!("{noun} {} of {database} {predicate}", few(names));
        let subject = workload.database_subject();
        Self::sentence(Severity::Warning, Code::SingleCopy, subject, message)
    }

    pub fn variant(self, variant: impl Into<Option<Variant>>) -> Self {
        Self {
            variant: variant.into(),
            ..self
        }
    }

    pub fn qualifier(self, qualifier: impl fmt::Display) -> Self {
        Self {
            qualifier: Some(qualifier.to_string()),
            ..self
        }
    }

    pub fn evidence(self, evidence: impl fmt::Display) -> Self {
        self.optional_evidence(Some(evidence))
    }

    pub fn optional_evidence(self, evidence: Option<impl fmt::Display>) -> Self {
        Self {
            evidence: evidence.map(|evidence| evidence.to_string()),
            ..self
        }
    }

    pub fn why(self, why: impl Into<Text>) -> Self {
        Self {
            why: why.into(),
            ..self
        }
    }

    pub fn next(self, command: impl Into<Option<Command>>) -> Self {
        Self {
            next: command.into(),
            ..self
        }
    }

    /// Adds an option.
    pub fn option(self, action: impl Into<Text>, command: impl Into<Option<Command>>) -> Self {
        self.remedy(Remedy::new(action, command))
    }

    /// Adds an option that has a [`Remedy::remark`].
    pub fn remedy(mut self, remedy: Remedy) -> Self {
        self.options.push(remedy);
        self
    }

    /// Whether something is wrong now.
    pub fn is_acute(&self) -> bool {
        self.severity != Severity::Note && !self.code.is_precaution()
    }

    /// The error in the log of its member, in lower case; empty if there is none.
    pub fn logged(&self) -> String {
        self.quotes
            .iter()
            .filter(|quote| quote.source == Source::Log)
            .map(|quote| quote.text.unmarked().to_ascii_lowercase())
            .collect()
    }

    /// The evidence, and then that error, in lower case.
    pub fn reported(&self) -> String {
        format!(
            "{} {}",
            self.evidence
                .as_deref()
                .unwrap_or_default()
                .to_ascii_lowercase(),
            self.logged()
        )
    }

    /// Whether no other finding explains it.
    pub fn is_cause(&self) -> bool {
        self.caused_by.is_empty()
    }

    /// The reference by which its consequences name it.
    pub fn reference(&self) -> FindingRef {
        FindingRef {
            code: self.code,
            subject: self.subject.clone(),
        }
    }

    /// A name of its subject, with the qualifier.
    pub fn qualified(&self, name: impl fmt::Display) -> String {
        self.qualifier.as_ref().map_or_else(
            || name.to_string(),
            |qualifier| format!("{name} ({qualifier})"),
        )
    }

    /// The sentence about this one object, in its parts.
    pub fn wording(&self) -> Wording {
        let subject = (self.form != Form::Sentence).then(|| self.qualified(&self.subject));
        Wording {
            subject,
            predicate: self.predicate.clone(),
            evidence: self.evidence.clone(),
        }
    }

    /// The complete sentence about this one object, with the evidence.
    pub fn message(&self) -> String {
        self.wording().to_string()
    }
}

/// The parts of a sentence, so that a screen can leave some of them out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Wording {
    /// "pod/db-0" or "pods db-0 and db-1"; `None` if the predicate is enough.
    pub subject: Option<String>,
    pub predicate: String,
    pub evidence: Option<String>,
}

impl Wording {
    /// The sentence without its evidence.
    pub fn summary(&self) -> String {
        self.subject.as_ref().map_or_else(
            || self.predicate.clone(),
            |subject| format!("{subject} {}", self.predicate),
        )
    }
}

impl fmt::Display for Wording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary())?;
        self.evidence
            .iter()
            .try_for_each(|evidence| write!(f, ": {evidence}"))
    }
}

impl Serialize for Wording {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Another finding of the same database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FindingRef {
    /// Its code.
    pub code: Code,
    /// Its subject.
    #[cfg_attr(test, schemars(with = "String"))]
    pub subject: Subject,
}

/// One thing that a person can do about a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Remedy {
    /// The action with its condition and its price, in the imperative.
    #[cfg_attr(test, schemars(with = "String"))]
    pub action: Text,
    /// The command for it, if there is one.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub command: Option<Command>,
    /// The action without its remark.
    #[serde(skip)]
    pub(crate) brief: Text,
}

impl Remedy {
    pub fn new(action: impl Into<Text>, command: impl Into<Option<Command>>) -> Self {
        let action = action.into();
        Self {
            brief: action.clone(),
            action,
            command: command.into(),
        }
    }

    /// Adds what is true only of its command: "its PVCs are kept".
    pub fn remark(self, remark: &str) -> Self {
        Self {
            action: text!("{}; {remark}", self.action),
            ..self
        }
    }

    /// The same action with a reason in the place of its command and its remark.
    pub fn withheld(self, why: &Text) -> Self {
        Self::new(text!("{} ({})", self.brief, why), None)
    }
}

/// The severity of a finding.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, strum::IntoStaticStr,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "UPPERCASE")]
pub enum Severity {
    /// Data or availability is lost, or will be with the next failure.
    Critical,
    /// It will cause damage if nothing is done.
    Warning,
    /// Useful to know before any change.
    Note,
}

impl Severity {
    /// Critical, or else a warning.
    pub fn critical_if(is_critical: bool) -> Self {
        if is_critical {
            Self::Critical
        } else {
            Self::Warning
        }
    }

    /// The label at the beginning of the line.
    pub fn word(self) -> &'static str {
        self.into()
    }
}
