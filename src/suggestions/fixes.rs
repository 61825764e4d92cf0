//! Plans the commands in the fixes of a refusal, so that one refusal never leads to the next.

use super::proposal::Proposals;
use super::typed;
use crate::model::{Objection, Rule};
use crate::phrase::{Text, text};
use crate::planner::Situation;

/// The most commands that are followed from one refusal.
const MAX_COMMANDS: usize = 3;

/// Replaces each command that would be refused too by the reason, and by the fix for that.
pub fn check_fixes(situation: &Situation<'_>, objections: &mut [Objection]) {
    for objection in objections {
        if let Some(fix) = &objection.fix {
            objection.fix = Some(check_advice(situation, fix, &[&objection.reason]));
        }
    }
}

/// The same for any sentence with a command. `reasons` have been shown already.
pub fn check_advice(situation: &Situation<'_>, advice: &Text, reasons: &[&str]) -> Text {
    let proposals = Proposals {
        snapshot: situation.snapshot,
        criteria: &situation.criteria(),
        container: situation.container,
        set: &situation.workload.meta.uid,
    };
    proposals.checked(advice, reasons)
}

impl Proposals<'_> {
    /// A fix after the check of its first command; a later one is for the state after that.
    /// `reasons` are those of the refusals that lead to it.
    pub(super) fn checked(&self, fix: &Text, reasons: &[&str]) -> Text {
        let Some((name, objections)) = self.objections_to_fix(fix) else {
            return fix.clone();
        };
        let Some(obstacle) = objections.iter().find(|one| !one.can_be_overridden()) else {
            return match objections.first() {
                Some(first) => text!("{} (it needs an override: {})", fix, first.reason),
                None => fix.clone(),
            };
        };

        let fix = fix.with_first_command_as(&format!("`{name}`"));
        let reason = obstacle.reason.as_str();
        if reasons.contains(&reason) {
            return text!("{} (refused for the same reason)", fix);
        }
        let next = self.way_past(obstacle, reasons);
        text!("{} (refused now: {reason}{})", fix, next)
    }

    /// The checked fix of an obstacle, to follow its reason; empty if it has none.
    pub(super) fn way_past(&self, obstacle: &Objection, earlier: &[&str]) -> Text {
        match &obstacle.fix {
            // `status` would lead back to the command that was refused.
            Some(fix) if earlier.len() < MAX_COMMANDS && !fix.refers_to_status() => {
                let reasons = [earlier, &[obstacle.reason.as_str()]].concat();
                text!("; {}", self.checked(fix, &reasons))
            }
            Some(_) | None => Text::default(),
        }
    }

    /// The name of the first command of a fix, and the reasons against it. `None` if this snapshot
    /// cannot tell.
    pub(super) fn objections_to_fix(&self, fix: &Text) -> Option<(&'static str, Vec<Objection>)> {
        let mut workloads = self.snapshot.workloads.iter();
        let own = workloads.find(|set| set.meta.uid == *self.set)?;
        let (set, request) = typed::request(fix.first_command()?, &self.snapshot.database_of(own))?;
        let proposals = Proposals {
            set: &set.meta.uid,
            ..*self
        };
        let objections = proposals
            .objections(&request)
            .or_else(|| proposals.switchover_objections(&request))?;
        // The other command reads what it needs itself.
        let is_judged = objections.iter().all(|one| one.rule != Rule::NotRead);
        is_judged.then_some((request.name(), objections))
    }
}
