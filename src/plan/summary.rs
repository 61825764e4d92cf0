//! The lines `data` and `clients`: the cost of a method, corrected by everything that the user has
//! overridden. Every screen gets them from [`Summary::consequences`].

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use super::account::{risks_to_data, spares_members, stops_members};
use super::{Account, Goal, Plan};
use crate::model::{Accepted, Allow, Rule};

/// The cost of a method if no rule is overridden. Any part may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct Summary {
    /// The claim that no data is lost. An override that accepts a loss withdraws it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub promise: String,
    /// A statement on the data that no override makes untrue, such as a loss.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub data: String,
    /// Whether no promise follows from the effects either.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_promise_withdrawn: bool,
    /// The whole line `data`, for programs. Screens compute it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub account: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Box<Comparison>>,
    /// The effect on clients.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub clients: String,
    /// For a step that completes the prediction of the downtime.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimate: Option<Estimate>,
    /// An effect that concerns neither data nor clients.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub result: String,
}

/// The predicted parts of a downtime that do not depend on the work in between.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Estimate {
    pub stop_seconds: u64,
    /// From the creation of a pod until it is ready; `None` if no start was seen.
    pub start_seconds: Option<u64>,
}

impl Estimate {
    /// The time to replace the PVCs of a member.
    pub const REBIND_SECONDS: u64 = 2;
}

/// The two volumes of an adoption, each with its name, its age and its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Comparison {
    pub adopted: String,
    pub replaced: String,
}

/// The lines above a question. Any of them may be empty.
#[derive(Debug)]
pub struct Consequences {
    pub data: String,
    pub clients: String,
    pub result: String,
}

impl Summary {
    /// A switchover that loses no write.
    pub fn lossless(clients: impl Into<String>) -> Self {
        Self {
            clients: clients.into(),
            ..Self::promising("no data loss")
        }
    }

    pub fn promising(promise: impl Into<String>) -> Self {
        Self {
            promise: promise.into(),
            ..Self::default()
        }
    }

    pub fn of_data(data: impl Into<String>) -> Self {
        Self {
            data: data.into(),
            ..Self::default()
        }
    }

    pub fn of_clients(clients: impl Into<String>) -> Self {
        Self {
            clients: clients.into(),
            ..Self::default()
        }
    }

    pub fn of_result(result: impl Into<String>) -> Self {
        Self {
            result: result.into(),
            ..Self::default()
        }
    }

    pub fn add_to_data(&mut self, statement: &str) {
        self.data = join([self.data.as_str(), statement]);
    }

    /// Removes the promise if one of these overrides contradicts it, for output that has the
    /// summary apart from them: JSON, and the parts of a sequence.
    fn withdraw_promise(&mut self, accepted: &[Accepted]) {
        let rules = accepted.iter().map(|objection| objection.rule).collect();
        if risks_to_data(rules).next().is_some() {
            self.promise.clear();
            self.is_promise_withdrawn = true;
        }
    }

    /// Makes its fields say what the screens say.
    pub fn settle(&mut self, account: &Account, accepted: &[Accepted]) {
        self.withdraw_promise(accepted);
        self.account = account.line(self, accepted);
        if !self.account.contains(&self.promise) {
            self.promise.clear();
        }
    }

    /// Computes the lines for the overrides and the caveats of a plan or of a whole sequence.
    pub fn consequences(
        &self,
        account: &Account,
        accepted: &[Accepted],
        caveats: &[String],
    ) -> Consequences {
        let mut clients = vec![self.clients.as_str()];
        for objection in accepted {
            if let Some(risk) = risk_to_clients(objection.rule) {
                clients.push(risk);
            }
        }
        clients.extend(caveats.iter().map(String::as_str));

        Consequences {
            data: account.line(self, accepted),
            clients: join(clients),
            result: self.result.clone(),
        }
    }
}

impl Consequences {
    /// All lines in one, without their labels.
    pub fn sentence(&self) -> String {
        join([&self.data, &self.clients, &self.result].map(String::as_str))
    }

    pub fn labelled(self) -> Vec<(&'static str, String)> {
        // The label is the subject of such a line.
        let data = self.data.strip_prefix("data ").unwrap_or(&self.data);
        vec![
            ("data", data.to_owned()),
            ("clients", self.clients),
            ("result", self.result),
        ]
    }
}

impl Plan {
    /// The consequences in one sentence, for a screen that lists every step.
    pub fn full_summary(&self) -> String {
        self.summary
            .consequences(&Account::of([self]), &self.accepted, &self.caveats)
            .sentence()
    }

    /// The consequences, with those that follow from the goal and the steps.
    pub fn consequences(&self) -> Consequences {
        let account = Account::of([self]);
        let mut summary = self.summary.clone();
        if let Some(step) = self.restoring_step() {
            if !self.leaves_outage() {
                summary.clients = format!("writes work again after step {}", step + 1);
            }
            if let Some(failed_at) = self.failed_at {
                // Kubernetes reports a failure only after several missed heartbeats or probes.
                let outage =
                    crate::phrase::duration(self.made_at.duration_since(failed_at).as_secs());
                summary.clients = format!("down for at least {outage}; {}", summary.clients);
            }
            // The caveats of a failover are about state that is lost with the failed primary.
            summary.add_to_data(&self.caveats.join("; "));
            return summary.consequences(&account, &self.accepted, &[]);
        }

        if let Goal::Migrate { .. } = self.goal {
            if let Some(limit) = self.max_downtime {
                let undone = format!(
                    "undone if it is not scheduled within {} s",
                    limit.duration().as_secs()
                );
                summary.clients = join([summary.clients.as_str(), undone.as_str()]);
            }
            if self.accepts(Rule::Primary) {
                summary.clients = join(["writes fail", summary.clients.as_str()]);
            }
        } else if let Goal::ScaleDown { .. } = self.goal {
            summary.clients = "lose their connections to each removed member".into();
        } else if summary.clients.is_empty() && self.is_undo() {
            summary.clients = if stops_members(self) {
                "lose their connections to each member that is stopped".into()
            } else {
                "no pod of a member is stopped".into()
            };
        } else if summary.clients.is_empty() && spares_members(self) {
            summary.clients = "keep their connections".into();
        }
        summary.consequences(&account, &self.accepted, &self.caveats)
    }

    /// Brings its summary in line with its account, and with further overrides of its sequence.
    pub fn settle_account(&mut self, of_sequence: &[Accepted]) {
        let account = Account::of([&*self]);
        self.summary.withdraw_promise(of_sequence);
        self.summary.settle(&account, &self.accepted);
    }
}

pub(super) fn join<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .unique()
        .join("; ")
}

/// The meaning of an overridden rule for clients.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the word of --allow covers other rules"
)]
fn risk_to_clients(rule: Rule) -> Option<&'static str> {
    match rule {
        // A plan that stops a primary states that outage itself.
        Rule::Primary => None,
        Rule::SyncStandby => Some("commits may hang while a replica is down"),
        Rule::Archive => Some("the pause may last much longer, because of the WAL archive"),
        Rule::ConfigurationUnread | Rule::ConfigurationInactive => {
            Some("settings and access rules may change")
        }
        Rule::NextPod | Rule::Room => Some("a stopped member may stay down"),
        _ if rule.allow() == Some(Allow::Downtime) => Some("requests may fail or wait meanwhile"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;

    fn overriding(rules: &[Rule]) -> Consequences {
        let accepted: Vec<Accepted> = rules
            .iter()
            .map(|rule| rule.permanent("measured").into())
            .collect();
        Summary::lossless("writes pause").consequences(
            &Account::default(),
            &accepted,
            &["a caveat".to_owned()],
        )
    }

    #[test]
    fn every_rule_that_accepts_a_loss_replaces_the_promise() {
        for rule in Rule::VARIANTS {
            let lines = overriding(&[*rule]);
            let is_grave = matches!(
                rule.allow(),
                Some(Allow::DataLoss | Allow::Consistency | Allow::SplitBrain)
            );
            let is_harmless = !is_grave
                || matches!(
                    rule,
                    Rule::ConfigurationUnread | Rule::ConfigurationInactive
                );
            assert_eq!(lines.data.contains("no data loss"), is_harmless, "{rule}");
            assert!(!lines.data.is_empty(), "{rule}");
            assert!(lines.clients.ends_with("; a caveat"), "{rule}");
        }
    }

    #[test]
    fn each_consequence_is_stated_once() {
        let rules = [Rule::Ephemeral, Rule::AllData, Rule::Quorum, Rule::InSync];
        assert_eq!(
            overriding(&rules).sentence(),
            "all data is LOST, on all members; writes pause; requests may fail or wait meanwhile; \
             a caveat"
        );
    }
}
