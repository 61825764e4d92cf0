//! Plans the changes that findings suggest, so that no command of this program is shown that would be refused.

use std::collections::BTreeSet;

use crate::analyze::Criteria;
use crate::analyze::report::Report;
use crate::model::{Proposal, Remedy, Snapshot, Uid};
use crate::plan::{Objection, Plan, RunId};
use crate::planner::{self, AcceptedLoss, Migrate, Promote, Refusal, Situation, Strategy};

/// Checks the commands of all proposals. One that needs overrides becomes a dry run with them; one that would be refused anyway is removed.
/// The action then has the reason.
pub fn check_proposals(snapshot: &Snapshot, criteria: &Criteria, container: Option<&str>, reports: &mut [Report]) {
    for Report { head, findings, .. } in reports {
        let planner = Planner { snapshot, criteria, container, set: &head.uid };
        for finding in findings {
            finding.options = finding.options.drain(..).filter_map(|option| planner.check(option)).collect();
        }
    }
}

struct Planner<'a> {
    snapshot: &'a Snapshot,
    criteria: &'a Criteria,
    container: Option<&'a str>,
    /// The StatefulSet of the finding.
    set: &'a Uid,
}

impl Planner<'_> {
    /// `None` if the proposal does not apply to any member.
    fn check(&self, option: Remedy) -> Option<Remedy> {
        let (Some(proposal), Some(command)) = (&option.proposal, &option.command) else { return Some(option) };
        let objections = self.objections(proposal, Vec::new())?;
        let Some(first) = objections.first() else { return Some(option) };
        let allowed: BTreeSet<String> = objections.iter().filter_map(|one| Some(one.allow?.to_owned())).collect();
        let allowed = Vec::from_iter(allowed);
        let (action, command) = match self.objections(proposal, allowed.clone())?.first() {
            Some(Objection { measured, hint, .. }) => {
                let hint = hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
                let action = option.action.split(';').next().unwrap_or_default();
                (format!("{action} (not with this plugin now: {measured}{hint})"), None)
            }
            None => (
                format!("{} (needs --allow, because {})", option.action, first.measured),
                Some(format!("{command} --allow {} --dry-run", allowed.join(","))),
            ),
        };
        Some(Remedy { action, command, ..option })
    }

    fn situation(&self, set: &Uid) -> Option<Situation<'_>> {
        Situation::new(self.snapshot, set, self.container, self.criteria)
    }

    /// Plans a proposal as its command would, and returns the reasons against it.
    fn objections(&self, proposal: &Proposal, allowed: Vec<String>) -> Option<Vec<Objection>> {
        let situation = self.situation(self.set)?;
        let (id, now) = (RunId(String::new()), self.snapshot.taken_at);
        let promoted = |request: &Promote| self.situation(&planner::promoted_set(&situation, request).meta.uid);
        match proposal {
            Proposal::Migrate(pod) | Proposal::Rebuild(pod) => {
                let strategy =
                    if matches!(proposal, Proposal::Rebuild(_)) { Strategy::Rebuild } else { Strategy::Auto };
                let situation = self.situation(&situation.set_of(pod.as_str()).meta.uid)?;
                let request = Migrate { strategy, allowed, ..Migrate::default() };
                Some(objections_to(planner::migrate(&situation, pod, &request, id, now)))
            }
            Proposal::Repair(primary) => {
                let request = Promote { allowed, ..Promote::default() };
                let situation = promoted(&request)?;
                let members =
                    situation.statefulsets().flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
                let choices = members.filter(|member| primary.as_ref().is_none_or(|primary| primary == member));
                let plans = choices
                    .filter_map(|to| planner::repair(&situation, &to, &request, None, id.clone(), now).transpose());
                plans.map(objections_to).min_by_key(Vec::len)
            }
            // The plan itself needs the data loss, which only the command measures.
            Proposal::Failover => {
                let request = Promote { failover: Some(AcceptedLoss::Confirm), allowed, ..Promote::default() };
                match planner::candidates(&promoted(&request)?, &request) {
                    Ok(candidates) => candidates.into_iter().next().map(|best| best.objections),
                    Err(refusal) => Some(refusal.objections),
                }
            }
        }
    }
}

fn objections_to(plan: Result<Plan, Refusal>) -> Vec<Objection> {
    let verified = plan.and_then(|plan| planner::require_verified_engine(plan, false));
    verified.err().map(|refusal| refusal.objections).unwrap_or_default()
}
