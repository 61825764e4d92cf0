//! The cost of all actions of a rolling restart together.

use serde::Serialize;

use super::Action;
use crate::plan::{Account, Plan, RestartKind, Summary};
use crate::planner::Situation;
use crate::planner::parts::configuration::{CandidateRestart, restart_caveats, switchover_caveats};
use crate::planner::parts::consumers::{self, NextLog};
use crate::planner::parts::stop::outage_note;

/// The cost of a rolling restart, before its overrides are applied.
#[derive(Clone, Serialize)]
pub struct Cost {
    pub summary: Summary,
    #[serde(skip)]
    pub account: Account,
    pub caveats: Vec<String>,
    /// Continues the words "no undo".
    pub irreversible: &'static str,
}

/// `plans` are those that are known in advance. `None` if no action touches a pod or a volume.
pub fn cost_of_actions<'p>(
    situation: &Situation<'_>,
    kind: RestartKind,
    actions: &[Action],
    plans: impl Iterator<Item = &'p Plan>,
) -> Option<Cost> {
    let plans: Vec<&Plan> = plans.collect();
    let account = Account::of(plans.iter().copied());
    let irreversible = match kind {
        _ if actions.contains(&Action::Expand) => "not possible: volumes cannot shrink",
        _ if has_copy(actions) => "not after a copy; only another migration goes back",
        _ if !has_restart(actions) => return None,
        RestartKind::Migration => "not after a restart; only another migration goes back",
        RestartKind::Rollout | RestartKind::Canary => {
            "not of a restart; --to-revision restores the template, not the data"
        }
        RestartKind::Member | RestartKind::Database | RestartKind::Expansion => "not of a restart",
    };

    let has_claims = situation.rows().any(|row| !row.claims.is_empty());
    let mut summary = if !has_claims && situation.engine.copies.resync_empty_replica {
        Summary::promising("each new pod resyncs from the primary")
    } else {
        Summary::promising(account.promise())
    };
    // A short screen omits the summary of a switchover, which may have a warning.
    for plan in plans {
        summary.add_to_data(&plan.summary.data);
    }
    summary.clients = clients(situation, actions);
    Some(Cost {
        summary,
        account,
        caveats: configuration_caveats(situation, actions),
        irreversible,
    })
}

fn has_restart(actions: &[Action]) -> bool {
    actions
        .iter()
        .any(|action| matches!(action, Action::Restart { .. }))
}

fn has_copy(actions: &[Action]) -> bool {
    actions
        .iter()
        .any(|action| matches!(action, Action::Copy(_)))
}

fn clients(situation: &Situation<'_>, actions: &[Action]) -> String {
    for action in actions {
        if let Action::Restart { pod, as_primary } = action
            && (*as_primary || situation.is_alone())
        {
            return outage_note(situation, pod)
                .unwrap_or_else(|| format!("writes fail while {pod} restarts"));
        }
    }

    let has_switchover = actions
        .iter()
        .any(|action| matches!(action, Action::Switchover { .. }));
    let clients = if has_switchover {
        "must reconnect; writes pause during a switchover"
    } else if has_copy(actions) {
        "a pod that is created meanwhile waits for the copy"
    } else if has_restart(actions) {
        "must reconnect when their member restarts"
    } else {
        "stay connected: this plan restarts no pod"
    };
    clients.to_owned()
}

/// The caveats of the actions of a rolling restart, whose plans may not exist yet.
fn configuration_caveats(situation: &Situation<'_>, actions: &[Action]) -> Vec<String> {
    let mut caveats = consumer_caveats(situation, actions);
    let mut restarted = Vec::new();
    for action in actions {
        let found = if let Action::Restart { pod, .. } = action {
            restarted.push(pod);
            restart_caveats(situation, pod)
        } else if let Action::Switchover { from, to: Some(to) } = action {
            let restart = if restarted.contains(&to) {
                CandidateRestart::Earlier
            } else {
                CandidateRestart::Never
            };
            switchover_caveats(situation, from, to, restart)
        } else {
            continue;
        };
        for caveat in found {
            if !caveats.contains(&caveat) {
                caveats.push(caveat);
            }
        }
    }
    caveats
}

/// The caveats of a rolling restart.
fn consumer_caveats(situation: &Situation<'_>, actions: &[Action]) -> Vec<String> {
    let mut found = Vec::new();
    let mut demoted = None;
    for action in actions {
        if let Action::Switchover { from, .. } = action {
            demoted = Some(from);
            found.extend(consumers::caveats(situation, from, NextLog::Other));
        } else if let Action::Restart { pod, .. } = action
            && demoted != Some(pod)
        {
            found.extend(consumers::caveats(situation, pod, NextLog::Same));
        }
    }
    found
}
