//! The lines `data` and `clients`: the cost of a method, corrected by everything that the user has
//! overridden. Every screen gets them from [`Summary::consequences`].

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use super::{AdoptionStage, DebugStage, Effect, Goal, Plan, Stage, VolumeChoice};
use crate::model::{Accepted, Allow, PodName, Rule};

/// The cost of a method if no rule is overridden. Any part may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    /// The claim that no data is lost. An override that accepts a loss withdraws it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub promise: String,
    /// A statement on the data that no override makes untrue, such as a loss.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub data: String,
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
    pub fn withdraw_promise(&mut self, accepted: &[Accepted]) {
        if !risks_to_data(accepted).is_empty() {
            self.promise.clear();
        }
    }

    /// Computes the lines for the overrides and the caveats of a plan or of a whole sequence.
    pub fn consequences(&self, accepted: &[Accepted], caveats: &[String]) -> Consequences {
        let mut data: Vec<&str> = risks_to_data(accepted);
        if data.is_empty() {
            data.push(&self.promise);
        }
        data.push(&self.data);

        let mut clients = vec![self.clients.as_str()];
        for objection in accepted {
            if let Some(risk) = risk_to_clients(objection.rule) {
                clients.push(risk);
            }
        }
        clients.extend(caveats.iter().map(String::as_str));

        Consequences {
            data: join(data),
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
        vec![
            ("data", self.data),
            ("clients", self.clients),
            ("result", self.result),
        ]
    }
}

impl Plan {
    /// The consequences in one sentence, for a screen that lists every step.
    pub fn full_summary(&self) -> String {
        self.summary
            .consequences(&self.accepted, &self.caveats)
            .sentence()
    }

    /// The consequences, with those that follow from the goal and the steps.
    pub fn consequences(&self) -> Consequences {
        let mut summary = self.summary.clone();
        if let Some(step) = self.restoring_step() {
            summary.clients = format!("writes work again after step {}", step + 1);
            // The caveats of a failover are about state that is lost with the failed primary.
            summary.add_to_data(&self.caveats.join("; "));
            return summary.consequences(&self.accepted, &[]);
        }

        if let Goal::Migrate { empty, .. } = self.goal {
            if empty {
                summary.promise = "comes from the other members".into();
                summary.data = "no volume is deleted".into();
            } else if self.stage(Stage::Swap).is_some() {
                summary.promise = "is copied and verified".into();
                summary.data = "no volume is deleted".into();
            } else {
                summary.promise = "stays on its volumes".into();
            }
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
        } else if self.is_undo() {
            summary.data = self.data_after_undo();
            if summary.clients.is_empty() {
                summary.clients = self.clients_during_undo().into();
            }
        } else if self.spares_members() {
            if summary.promise.is_empty() && summary.data.is_empty() {
                summary.promise = "of the running members is not changed".into();
            }
            if summary.clients.is_empty() {
                summary.clients = "keep their connections".into();
            }
        }
        summary.consequences(&self.accepted, &self.caveats)
    }

    fn data_after_undo(&self) -> String {
        let overwrites = |effect: &Effect| {
            matches!(
                effect,
                Effect::Debug {
                    stage: DebugStage::Restore,
                    ..
                }
            )
        };
        if self.steps().any(|step| overwrites(&step.effect)) {
            return "is replaced by its copy; what was written since is LOST".into();
        }
        let members = self.members_with_other_volumes();
        if members.is_empty() || self.volume == Some(VolumeChoice::Current) {
            return "stays on its volumes".into();
        }
        let members = members.iter().join(", ");
        if self.stopped.is_some() || self.volume == Some(VolumeChoice::Old) {
            return format!("of {members} is that of the old volumes again, without later writes");
        }
        format!("of {members} is that of the old volumes again")
    }

    fn clients_during_undo(&self) -> &'static str {
        let stops = |effect: &Effect| {
            matches!(effect, Effect::DeletePod { .. } | Effect::Evict { .. })
                || matches!(effect, Effect::SetReplicas { from, to } if to < from)
        };
        if self.steps().any(|step| stops(&step.effect))
            || !self.members_with_other_volumes().is_empty()
        {
            "lose their connections to each member that is stopped"
        } else {
            "no pod of a member is stopped"
        }
    }

    /// The members whose PVCs an undo replaces.
    fn members_with_other_volumes(&self) -> Vec<&PodName> {
        let mut members = Vec::new();
        for step in self.steps() {
            if let Effect::Rebind(rebinding) = &step.effect {
                members.push(&rebinding.member);
            }
            if let Effect::Adopt(adoption) = &step.effect
                && matches!(adoption.stage, AdoptionStage::Swap { .. })
            {
                members.push(&adoption.member);
            }
        }
        if let Some((_, relocation)) = self.stage(Stage::SwapBack) {
            members.push(&relocation.member);
        }
        members.into_iter().unique().collect()
    }

    /// Whether its goal is one that stops no member, and gives none another role.
    fn spares_members(&self) -> bool {
        matches!(
            self.goal,
            Goal::ScaleUp { .. }
                | Goal::Cleanup
                | Goal::Inspect { .. }
                | Goal::Cordon { .. }
                | Goal::Rollout { .. }
                | Goal::Resize(_)
                | Goal::Snapshot
        ) && self.stopped.is_none()
    }
}

fn join<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .unique()
        .join("; ")
}

fn risks_to_data(accepted: &[Accepted]) -> Vec<&'static str> {
    let mut rules: Vec<Rule> = accepted.iter().map(|objection| objection.rule).collect();
    if rules.contains(&Rule::AllData) {
        // Any other loss is a part of this one.
        rules = vec![Rule::AllData];
    }
    rules.into_iter().filter_map(risk_to_data).collect()
}

/// The meaning of an overridden rule for the data. The line `risk` has the evidence.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the word of --allow covers other rules"
)]
fn risk_to_data(rule: Rule) -> Option<&'static str> {
    let risk = match rule {
        Rule::AllData => "all data is LOST, on all members",
        Rule::EmptyPrimary => "all data may be LOST: the primary may start without it",
        Rule::Ephemeral => "all data outside of PVCs is LOST with its pod",
        Rule::Restored => "all writes since the copy are LOST",
        Rule::Unlogged => "the rows of all unlogged tables are LOST",
        Rule::MissingTables => "clients LOSE the tables that the candidate lacks",
        Rule::Subscribers => "consumers of replication slots may MISS changes",
        Rule::Errant => "members may DIFFER by errant transactions",
        Rule::Filters => "writes that replication filters have skipped may be LOST",
        Rule::Diverged | Rule::Unreachable => "writes that only one member has may be LOST",
        Rule::PrimaryRunning | Rule::Replaced | Rule::StaleData => "the latest writes may be LOST",
        Rule::Durability => "the new primary may LOSE data that the old one would keep",
        Rule::NoDrain => "data that only a removed member has is LOST to the others",
        Rule::NamedDirectory => "a later PVC may OVERWRITE the data of a member",
        Rule::ConfigurationUnread | Rule::ConfigurationInactive => return None,
        _ => match rule.allow()? {
            Allow::DataLoss => "data may be LOST",
            Allow::Consistency => "members may end up with DIFFERENT data",
            Allow::SplitBrain => {
                "writes may be LOST if a member starts with the wrong role or data"
            }
            Allow::Downtime
            | Allow::Redundancy
            | Allow::UnknownRole
            | Allow::NodeOff
            | Allow::Crash
            | Allow::Revert
            | Allow::Placement
            | Allow::ForeignJournal => return None,
        },
    };
    Some(risk)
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
        Summary::lossless("writes pause").consequences(&accepted, &["a caveat".to_owned()])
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
