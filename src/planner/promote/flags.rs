//! The flags that only some methods can honour. The other methods refuse them.

use super::{Method, Promote};
use crate::engine::{LeaderTransfer, SwitchoverPath};
use crate::model::{Objection, Rule};
use crate::planner::Situation;

/// Refuses the flags that would have no effect on a method.
pub(super) fn check(
    situation: &Situation<'_>,
    method: &Method<'_>,
    request: &Promote,
) -> Vec<Objection> {
    // Without `..`, a new option does not compile until it has its place here.
    let Promote {
        path,
        verify_write,
        has_max_lag,
        // `Method::plan` applies these to all methods.
        expected: _,
        overrides: _,
        step_timeout: _,
        // This one chooses the method.
        failover: _,
        // These describe the circumstances, and ask for nothing.
        last_promoted: _,
        last_fencing: _,
        abandoned: _,
        is_unattended: _,
        replaces_pod: _,
        may_exchange: _,
    } = request;

    let mut found = Vec::new();
    if *verify_write {
        found.extend(check_verify_write(situation));
    }
    if *path != SwitchoverPath::Auto {
        found.extend(check_path(situation, method, *path));
    }
    if *has_max_lag {
        found.extend(check_max_lag(method));
    }
    found
}

/// All methods of an engine that can test a write end with that test.
pub(super) fn check_verify_write(situation: &Situation<'_>) -> Option<Objection> {
    if situation.engine.promotion_methods().test_write.is_some() {
        return None;
    }
    let reason = format!(
        "testing a write to {} is not supported",
        situation.engine.title
    );
    Some(unsupported(
        "--verify-write",
        "an engine that supports it",
        reason,
    ))
}

/// Refuses `--expected-primary` where no name could be right.
pub(super) fn check_primary_is_known(
    situation: &Situation<'_>,
    request: &Promote,
) -> Option<Objection> {
    let reason = if request.failover.is_some() && situation.topology.has_lost_majority {
        "a cluster without a majority has no primary"
    } else if let LeaderTransfer::OfShards(_) = situation.engine.leader_transfer {
        "each shard elects its own primary"
    } else {
        return None;
    };
    Some(unsupported(
        "--expected-primary",
        "a primary to compare with",
        reason.to_owned(),
    ))
}

fn check_path(
    situation: &Situation<'_>,
    method: &Method<'_>,
    requested: SwitchoverPath,
) -> Option<Objection> {
    let reason = if let Method::Switchover(switchover) = method {
        let promotion = &switchover.parts.promotion;
        match promotion.details.path {
            // The engine refuses for reasons of its own.
            _ if promotion.promote.is_empty() => return None,
            Some(planned) if planned == requested => return None,
            Some(_) => format!(
                "with its version and settings, {} must become a replica before the promotion",
                switchover.parts.from
            ),
            None => format!(
                "this switchover of {} has a fixed order",
                situation.engine.title
            ),
        }
    } else {
        format!("the plan is {}, which has a fixed order", describe(method))
    };
    Some(unsupported(
        "--wait-for-restart",
        "a switchover that can run in either order",
        reason,
    ))
}

fn check_max_lag(method: &Method<'_>) -> Option<Objection> {
    if let Method::Switchover(_) | Method::Exchange(_) | Method::Election(_) = method {
        return None;
    }
    let reason = format!(
        "the plan is {}, which does not measure lag in bytes",
        describe(method)
    );
    Some(unsupported(
        "--max-lag",
        "a replica that catches up with a running primary",
        reason,
    ))
}

fn unsupported(flag: &str, need: &str, reason: String) -> Objection {
    Rule::Unsupported
        .permanent(reason)
        .requirement(format!("{flag} needs {need}"))
        .fix(format!("omit {flag}"))
}

fn describe(method: &Method<'_>) -> &'static str {
    match method {
        Method::Switchover(_) => "a switchover",
        Method::Exchange(_) => "an exchange of volumes",
        Method::Election(_) => "an election by the failover manager",
        Method::Failover(_) | Method::FailoverByExchange(_) => "a failover",
        Method::Transfer { .. } | Method::LeadShards { .. } => "a transfer of leadership",
        Method::StepDown { .. } => "a step-down of the leader",
        Method::Repair(_) | Method::KeepPrimary(_) => "a repair of replication",
        Method::Recovery { .. } => "a recovery of the majority",
    }
}
