//! A reason to refuse an operation, with the measured value and the rule.

use serde::Serialize;

/// The severity of an objection. A plan is refused for any of them; while a run waits, only `Permanent` ends the wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ObjectionKind {
    /// It remains until a person acts.
    Permanent,
    /// A value needed for the decision is unknown, which counts as unsafe.
    Unknown,
    /// It may resolve by itself.
    Transient,
}

/// A reason to refuse an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Objection {
    /// Stable code for scripts.
    pub code: &'static str,
    /// Its severity.
    pub kind: ObjectionKind,
    /// The measured value, shown as `reason` in a refusal.
    pub measured: String,
    /// The rule that it violates.
    #[serde(rename = "limit")]
    pub rule: String,
    /// How to resolve it: a sentence, or a command in backticks.
    pub hint: Option<String>,
    /// The value of `--allow` that overrides it; `None` if it cannot be overridden.
    pub allow: Option<&'static str>,
}

impl Objection {
    /// Creates an objection that cannot be overridden.
    pub fn new(code: &'static str, kind: ObjectionKind, measured: impl Into<String>, rule: impl Into<String>) -> Self {
        Self { code, kind, measured: measured.into(), rule: rule.into(), hint: None, allow: None }
    }

    /// Adds a hint on how to resolve the objection.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Makes it possible to override it with `--allow WORD`.
    pub fn allow(mut self, word: &'static str) -> Self {
        self.allow = Some(word);
        self
    }
}
