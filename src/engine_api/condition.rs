//! The checks that only an engine can judge. The engine has them as types; a plan stores them as an
//! [`EngineCheck`].

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::ProbeAnswers;
use crate::model::Verdict;
use crate::plan::{Check, EngineCheck};

/// Conditions on the member of a pod: an enum with `#[serde(tag = "code")]`, whose fields are
/// serialised as strings.
pub(crate) trait Condition: Serialize + DeserializeOwned {
    /// Missing information never makes it hold.
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict;

    /// Builds the check for a plan. `description` is a clause for people: "db-2 streams from db-1".
    fn of(&self, pod: &str, description: impl Into<String>) -> Check {
        to_check(self, pod, description.into())
    }
}

/// A condition on a member that the others know by an ID, also when its pod is gone.
#[derive(Serialize, Deserialize)]
pub(crate) struct WithId<C> {
    pub(crate) id: String,
    #[serde(flatten)]
    pub(crate) condition: C,
}

impl<C> WithId<C> {
    pub(crate) fn new(id: &str, condition: C) -> Self {
        Self {
            id: id.to_owned(),
            condition,
        }
    }
}

/// An instance of [`judge`].
pub(crate) type Judge = fn(&EngineCheck, &ProbeAnswers<'_>) -> Option<Verdict>;

/// Judges a check; `None` if it is not a `C`.
pub(crate) fn judge<C: Condition>(
    check: &EngineCheck,
    answers: &ProbeAnswers<'_>,
) -> Option<Verdict> {
    let (condition, pod) = parse::<C>(check)?;
    Some(condition.judge(pod, answers))
}

pub(super) fn to_check(condition: &impl Serialize, pod: &str, description: String) -> Check {
    let fields = serde_json::to_value(condition).unwrap_or_default();
    let params = fields
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| *key != "code");
    let params = params
        .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
        .chain([("pod", pod)]);
    let code = fields["code"].as_str().unwrap_or_default();
    Check::Engine(EngineCheck::new(
        code,
        &params.collect::<Vec<_>>(),
        description,
    ))
}

/// Returns the condition of a check, and its pod; `None` if it has another code, or lacks a
/// parameter.
pub(super) fn parse<C: DeserializeOwned>(check: &EngineCheck) -> Option<(C, &str)> {
    let params = check
        .params
        .iter()
        .map(|(key, value)| (key.as_str(), value))
        .chain([("code", &check.code)]);
    let fields: Map<_, _> = params
        .map(|(key, value)| (key.to_owned(), value.as_str().into()))
        .collect();
    Some((
        serde_json::from_value(Value::Object(fields)).ok()?,
        check.params.get("pod")?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "code", rename_all = "kebab-case")]
    enum State {
        IsEmpty,
        Follows {
            leader: String,
            port: Option<String>,
        },
    }

    impl Condition for WithId<State> {
        fn judge(&self, _: &str, _: &ProbeAnswers<'_>) -> Verdict {
            Verdict::Passes
        }
    }

    fn read(check: &EngineCheck) -> Option<(String, State, &str)> {
        parse::<WithId<State>>(check).map(|(WithId { id, condition }, pod)| (id, condition, pod))
    }

    #[test]
    fn a_check_is_read_as_it_was_written() {
        let follows = || State::Follows {
            leader: "db-0".to_owned(),
            port: None,
        };
        let stored = EngineCheck::new(
            "follows",
            &[("pod", "db-1"), ("id", "7"), ("leader", "db-0")],
            "text",
        );
        assert_eq!(
            WithId::new("7", follows()).of("db-1", "text"),
            Check::Engine(stored.clone())
        );
        assert_eq!(read(&stored), Some(("7".to_owned(), follows(), "db-1")));
    }

    #[test]
    fn a_missing_parameter_is_not_taken_for_an_empty_one() {
        let is_read = |code, params| read(&EngineCheck::new(code, params, "")).is_some();
        assert!(is_read("is-empty", &[("pod", "db-1"), ("id", "7")]));
        assert!(!is_read("is-empty", &[("pod", "db-1")]) && !is_read("is-empty", &[("id", "7")]));
        assert!(!is_read("follows", &[("pod", "db-1"), ("id", "7")]));
    }
}
