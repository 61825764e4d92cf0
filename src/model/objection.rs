//! The one way to say no: to a plan, to the next step of a run, and in the column SAFE.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Allow, Command, Known, PodName, Rule};
use crate::phrase::{Text, ToText, text};

/// Whether an objection was measured, and whether waiting can end it. Each kind refuses a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectionKind {
    /// It remains until a person acts.
    Permanent,
    /// A value cannot be measured, however long a run waits.
    Unknowable,
    /// It may end by itself.
    Transient,
    /// A value was not measured this time, which counts as unsafe.
    Unknown,
}

/// A rule that is violated, with the evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Objection {
    /// The rule that it violates.
    #[serde(rename = "code")]
    pub rule: Rule,
    #[serde(skip)]
    pub kind: ObjectionKind,
    /// The member that it is about, if that is not clear from the request.
    #[serde(skip)]
    pub about: Option<PodName>,
    /// The PVC that it keeps from being created.
    #[serde(skip)]
    pub claim: Option<Box<str>>,
    /// The reason with the measured values.
    #[serde(rename = "why")]
    pub reason: String,
    /// The end of the reason, where that may have a command. It follows a colon.
    #[serde(skip)]
    pub detail: Option<Text>,
    /// What the rule demands in this case.
    #[serde(skip)]
    pub requirement: String,
    /// How to resolve it.
    #[serde(skip)]
    pub fix: Option<Text>,
    /// The command to run next.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub next: Option<Box<Command>>,
    /// How much is missing, while a step waits.
    #[serde(skip)]
    pub measure: Option<Measure>,
}

/// The progress of a wait, in any unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measure {
    pub remaining: u64,
    /// `None` if only the remaining amount is known.
    pub total: Option<u64>,
}

impl Rule {
    /// States that it is violated.
    pub fn objection(self, kind: ObjectionKind, reason: impl Into<String>) -> Objection {
        let (reason, requirement) = (reason.into(), self.text().to_owned());
        Objection {
            rule: self,
            kind,
            about: None,
            claim: None,
            reason,
            requirement,
            detail: None,
            fix: None,
            next: None,
            measure: None,
        }
    }

    /// See [`ObjectionKind::Permanent`].
    pub fn permanent(self, reason: impl Into<String>) -> Objection {
        self.objection(ObjectionKind::Permanent, reason)
    }

    /// See [`ObjectionKind::Transient`].
    pub fn transient(self, reason: impl Into<String>) -> Objection {
        self.objection(ObjectionKind::Transient, reason)
    }

    /// See [`ObjectionKind::Unknown`].
    pub fn unknown(self, why: impl Into<String>) -> Objection {
        self.objection(ObjectionKind::Unknown, why)
    }

    /// A transient objection if the state was measured, else an unknown one.
    pub fn for_now(self, state: Known<String>) -> Objection {
        match state {
            Known::Value(reason) => self.transient(reason),
            Known::Unknown(why) => self.unknown(why),
        }
    }
}

impl Objection {
    /// States the rule for this case.
    pub fn requirement(self, requirement: impl Into<String>) -> Self {
        Self {
            requirement: requirement.into(),
            ..self
        }
    }

    pub fn fix(self, fix: impl Into<Text>) -> Self {
        Self {
            fix: Some(fix.into()),
            ..self
        }
    }

    pub fn detail(self, detail: impl Into<Text>) -> Self {
        Self {
            detail: Some(detail.into()),
            ..self
        }
    }

    /// What was measured, with the detail.
    pub fn full_reason(&self) -> Text {
        match &self.detail {
            Some(detail) => text!("{}: {}", self.reason, detail),
            None => self.reason.to_text(),
        }
    }

    pub fn about(self, member: PodName) -> Self {
        Self {
            about: Some(member),
            ..self
        }
    }

    /// The same evidence and texts under another rule, which decides the override.
    pub fn under(self, rule: Rule) -> Self {
        Self { rule, ..self }
    }

    pub fn is_about(&self, member: &PodName) -> bool {
        self.about.as_ref() == Some(member)
    }

    pub fn can_be_overridden(&self) -> bool {
        self.rule.allow().is_some()
    }

    /// Whether waiting does not help.
    pub fn is_lasting(&self) -> bool {
        matches!(
            self.kind,
            ObjectionKind::Permanent | ObjectionKind::Unknowable
        )
    }

    /// Whether neither waiting, nor a fix, nor an override ends it.
    pub fn is_final(&self) -> bool {
        self.is_lasting()
            && self.fix.is_none()
            && self.detail.is_none()
            && !self.can_be_overridden()
    }

    /// Whether a refusal with `all` these objections would remain after its fixes and overrides.
    pub fn is_dead_end(all: &[Self]) -> bool {
        // Each of these stands for another plan, to which a final objection may not apply: one
        // without a switchover, without a replica, or without an exchange of volumes.
        let has_other_plan = all.iter().any(|objection| {
            matches!(
                objection.rule,
                Rule::Primary | Rule::Diverged | Rule::OwnPod
            )
        });
        !has_other_plan && all.iter().any(Self::is_final)
    }

    /// The fix that a refusal with `all` these objections shows. Nobody should change an object for
    /// a plan that stays refused, but the command of an operator needs no plan.
    pub fn offered_fix(&self, all: &[Self]) -> Option<&Text> {
        let fix = self.fix.as_ref()?;
        let is_for_operator = matches!(self.rule, Rule::Owner | Rule::Operator);
        if Self::is_dead_end(all) && fix.has_manual_change() && !is_for_operator {
            return None;
        }
        Some(fix)
    }

    /// The override that a refusal with `all` these objections shows.
    pub fn offered_override(&self, all: &[Self]) -> Option<Allow> {
        if Self::is_dead_end(all) {
            return None;
        }
        self.rule.allow()
    }

    /// Whether it states that a value is missing, and not that it is wrong.
    pub fn is_unknown(&self) -> bool {
        matches!(
            self.kind,
            ObjectionKind::Unknown | ObjectionKind::Unknowable
        )
    }
}

/// One line for a run that waits or stops.
impl ToText for Objection {
    fn to_text(&self) -> Text {
        if self.is_lasting() && self.rule != Rule::Condition {
            text!("{} ({})", self.full_reason(), self.requirement)
        } else {
            self.full_reason()
        }
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passes,
    Fails(Objection),
}

impl Verdict {
    /// A condition that is worth waiting for.
    pub fn not_yet(why: impl Into<String>) -> Self {
        Self::Fails(Rule::Condition.transient(why))
    }

    /// Like [`Self::not_yet`], with the remaining amount.
    pub fn measured(why: impl Into<String>, measure: Option<Measure>) -> Self {
        Self::Fails(Objection {
            measure,
            ..Rule::Condition.transient(why)
        })
    }

    /// A condition that could not be evaluated; polling continues.
    pub fn unknown(why: impl Into<String>) -> Self {
        Self::Fails(Rule::Condition.unknown(why))
    }

    /// A condition for which waiting does not help.
    pub fn broken(why: impl Into<String>) -> Self {
        Self::Fails(Rule::Condition.permanent(why))
    }

    /// A condition that only a new plan can meet.
    pub fn outdated(why: impl Into<String>) -> Self {
        Self::Fails(Rule::Changed.permanent(why))
    }

    pub fn objection(self) -> Option<Objection> {
        if let Self::Fails(objection) = self {
            Some(objection)
        } else {
            None
        }
    }

    pub fn is(&self, kind: ObjectionKind) -> bool {
        matches!(self, Self::Fails(objection) if objection.kind == kind)
    }

    /// Combines two verdicts: the first objection of the most certain kind counts.
    pub fn and(self, other: Self) -> Self {
        [self, other]
            .into_iter()
            .filter_map(Self::objection)
            .collect()
    }
}

impl FromIterator<Objection> for Verdict {
    fn from_iter<I: IntoIterator<Item = Objection>>(objections: I) -> Self {
        objections
            .into_iter()
            .min_by_key(|objection| objection.kind)
            .map_or(Self::Passes, Self::Fails)
    }
}

/// An objection that a plan shows as overridden.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Accepted {
    pub rule: Rule,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<PodName>,
    #[serde(rename = "measured")] // the key in stored journals and in `-o json`
    pub reason: String,
}

impl fmt::Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = self
            .rule
            .allow()
            .map_or_default(|word| format!(" by --allow {word}"));
        write!(f, "overridden{word}: {}", self.reason)
    }
}

impl From<Objection> for Accepted {
    fn from(
        Objection {
            rule,
            about,
            reason,
            ..
        }: Objection,
    ) -> Self {
        Self {
            rule,
            about,
            reason,
        }
    }
}

/// The objections that do not count.
#[derive(Clone, Debug)]
pub enum Overrides {
    /// While a plan is made: all that the words of `--allow` apply to. The plan lists them.
    Given(Vec<Allow>),
    /// Once it is confirmed: only those that it has listed, whatever their values are by now.
    Shown(Vec<Accepted>),
}

impl Default for Overrides {
    fn default() -> Self {
        Self::Given(Vec::new())
    }
}

impl Overrides {
    /// Whether the user accepts a violation of this rule.
    pub fn allows(&self, rule: Rule) -> bool {
        rule.allow().is_some_and(|word| match self {
            Self::Given(words) => words.contains(&word),
            Self::Shown(accepted) => accepted.iter().any(|one| one.rule == rule),
        })
    }

    /// These words and those that override the `objections`. `None` if one has no override, or
    /// after a confirmation.
    pub fn extended_for(&self, objections: &[Objection]) -> Option<Self> {
        let Self::Given(given) = self else {
            return None;
        };
        let mut words = given.clone();
        for objection in objections {
            words.push(objection.rule.allow()?);
        }
        Some(Self::Given(words))
    }

    fn covers(&self, objection: &Objection) -> bool {
        let is_same =
            |shown: &Accepted| shown.rule == objection.rule && shown.about == objection.about;
        self.allows(objection.rule)
            && !matches!(self, Self::Shown(accepted) if !accepted.iter().any(is_same))
    }

    /// The objections that still count.
    pub fn remaining(&self, objections: impl IntoIterator<Item = Objection>) -> Vec<Objection> {
        objections
            .into_iter()
            .filter(|objection| !self.covers(objection))
            .collect()
    }

    /// Returns the objections for a plan to list.
    ///
    /// # Errors
    /// Those that still count, if there are any.
    pub fn accept(
        &self,
        objections: impl IntoIterator<Item = Objection>,
    ) -> Result<Vec<Accepted>, Vec<Objection>> {
        let (covered, remaining): (Vec<_>, Vec<_>) =
            objections.into_iter().partition(|one| self.covers(one));
        if remaining.is_empty() {
            Ok(covered.into_iter().map(Accepted::from).collect())
        } else {
            Err(remaining)
        }
    }
}
