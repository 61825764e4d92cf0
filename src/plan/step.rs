//! One change, with its requirements, its expected result and its undo.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{AppliedWhen, Check, Effect};
use crate::phrase::Text;

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// Whether its effect is always sent.
    pub when: When,
    /// The preconditions, checked immediately before the effect is sent.
    pub requires: Vec<Check>,
    pub effect: Effect,
    /// How a later run finds out whether the effect was applied.
    pub applied_when: AppliedWhen,
    /// The postconditions, awaited before the next step starts.
    pub ensures: Vec<Check>,
    /// How it is undone.
    pub undo: Undo,
    /// The timeout of each of the two waits.
    #[serde(rename = "limit")] // the key in stored journals and in `-o json`
    pub timeout: Timeout,
}

impl Step {
    /// Creates a step without checks, whose effect can be sent again.
    pub fn idempotent(effect: Effect, undo: Undo, timeout: Timeout) -> Self {
        Self {
            when: When::Always,
            requires: Vec::new(),
            effect,
            applied_when: AppliedWhen::Idempotent,
            ensures: Vec::new(),
            undo,
            timeout,
        }
    }

    /// Creates a step that only waits for `checks`.
    pub fn wait(description: String, checks: Vec<Check>, timeout: Timeout) -> Self {
        let undo = Undo::not_needed("it changes nothing");
        Self {
            ensures: checks,
            ..Self::idempotent(Effect::Wait { description }, undo, timeout)
        }
    }

    /// Creates a step that is done when `done` passes. The same check tells a later run that the
    /// effect was applied.
    pub fn observed(effect: Effect, done: Check, undo: Undo, timeout: Timeout) -> Self {
        Self {
            when: When::Always,
            requires: Vec::new(),
            effect,
            applied_when: AppliedWhen::Observed(done.clone()),
            ensures: vec![done],
            undo,
            timeout,
        }
    }
}

/// When the effect of a step is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum When {
    /// Always. If its result exists already, another user or controller is changing the cluster.
    Always,
    /// Unless the effect was applied already. For undo steps: what they revert may never have been
    /// done.
    UnlessApplied,
    /// Always, but if it is refused, or still fails after half of the timeout, the run continues
    /// with a warning. The checks of the step must hold all the same.
    IfPossible,
}

/// A timeout, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Timeout {
    seconds: u64,
}

impl Timeout {
    /// Creates a timeout.
    pub const fn seconds(seconds: u64) -> Self {
        Self { seconds }
    }

    /// Returns the timeout.
    pub fn duration(self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// How a step is undone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Undo {
    /// By a step of its own.
    Reverse(Box<Reversal>),
    /// Nothing needs to be undone.
    NotNeeded { why: String },
    /// It cannot be undone, but earlier steps can.
    Impossible { why: Text },
    /// Point of no return: once it is done, no step of the plan can be undone. Until then, `by`
    /// reverts a partial application.
    PointOfNoReturn {
        /// The step that reverts it.
        by: Box<Reversal>,
        /// The reason, and what to do instead.
        why: Text,
    },
}

/// The step that undoes another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Reversal {
    pub effect: Effect,
    /// How a later run finds out whether the effect was applied.
    pub applied_when: AppliedWhen,
    /// The postconditions.
    pub ensures: Vec<Check>,
}

impl Undo {
    /// Creates the undo of a step that needs none.
    pub fn not_needed(why: &str) -> Self {
        Self::NotNeeded {
            why: why.to_owned(),
        }
    }

    /// Creates [`Undo::Impossible`].
    pub fn impossible(why: impl Into<Text>) -> Self {
        Self::Impossible { why: why.into() }
    }

    /// Creates an undo with a step of its own.
    pub fn by(effect: Effect, applied_when: AppliedWhen, ensures: Vec<Check>) -> Self {
        Self::Reverse(Box::new(Reversal {
            effect,
            applied_when,
            ensures,
        }))
    }

    /// Whether it is a point of no return, or cannot be undone itself.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Impossible { .. } | Self::PointOfNoReturn { .. })
    }
}

impl Step {
    /// The step that reverts this one, without preconditions; `None` if there is none.
    pub fn reversed(&self) -> Option<Self> {
        let (Undo::Reverse(reversal) | Undo::PointOfNoReturn { by: reversal, .. }) = &self.undo
        else {
            return None;
        };
        let Reversal {
            effect,
            applied_when,
            ensures,
        } = *reversal.clone();
        let undo = Undo::by(
            self.effect.clone(),
            self.applied_when.clone(),
            self.ensures.clone(),
        );
        Some(Self {
            when: When::Always,
            requires: Vec::new(),
            effect,
            applied_when,
            ensures,
            undo,
            timeout: self.timeout,
        })
    }
}
