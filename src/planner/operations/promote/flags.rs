//! The flags that only some methods can honour. The other methods refuse them.

use super::method::CurrentRole;
use super::{Method, Promote, checks};
use crate::engine_api::SwitchoverPath;
use crate::model::{Objection, PodName, Rule};
use crate::planner::Situation;

const SHARDS_ELECT: &str = "each shard elects its own primary";

/// Refuses the flags that would have no effect on a method, and an unexpected primary.
pub(super) fn check(
    situation: &Situation<'_>,
    method: &Method<'_>,
    request: &Promote,
) -> Vec<Objection> {
    // Without `..`, a new option does not compile until it has its place here.
    let Promote {
        expected,
        path,
        verify_write,
        has_max_lag,
        // `Method::plan_unless_refused` applies these to all methods.
        overrides: _,
        step_timeout: _,
        // This one chooses the method.
        failover: _,
        // These describe the circumstances of the request.
        rejoining: _,
        last_promoted: _,
        last_fencing: _,
        fenced_for_reading: _,
        compared: _,
        abandoned: _,
        is_unattended: _,
        replaces_pod: _,
        may_exchange: _,
    } = request;

    let mut found = Vec::new();
    if expected.is_some() {
        found.extend(check_expected(situation, method, request));
    }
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

/// Like [`check`], if `to` has the requested role already and no plan runs.
pub(super) fn check_nothing_to_do(
    situation: &Situation<'_>,
    to: &PodName,
    role: CurrentRole,
    request: &Promote,
) -> Vec<Objection> {
    let Promote {
        // A script takes success for the proof of these, also if nothing had to change.
        expected,
        verify_write,
        // These limit or permit a change. Without a change they are honoured, so a script that
        // repeats its command succeeds.
        path: _,
        has_max_lag: _,
        step_timeout: _,
        failover: _,
        overrides: _,
        // These describe the circumstances of the request.
        rejoining: _,
        last_promoted: _,
        last_fencing: _,
        fenced_for_reading: _,
        compared: _,
        abandoned: _,
        is_unattended: _,
        replaces_pod: _,
        may_exchange: _,
    } = request;

    let mut found = Vec::new();
    if expected.is_some() {
        found.extend(match role {
            CurrentRole::Primary | CurrentRole::Leader => {
                checks::check_expected(situation, None, request)
            }
            CurrentRole::PrimaryOfShards => Some(no_primary_to_compare(SHARDS_ELECT)),
        });
    }
    if *verify_write {
        found.push(check_verify_write(situation).unwrap_or_else(|| {
            let reason = format!("{to} is already the {}, so no plan runs", role.name());
            unsupported("--verify-write", "a plan that ends with the test", reason)
        }));
    }
    found
}

/// All methods of an engine that can test a write end with that test.
fn check_verify_write(situation: &Situation<'_>) -> Option<Objection> {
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

fn check_expected(
    situation: &Situation<'_>,
    method: &Method<'_>,
    request: &Promote,
) -> Option<Objection> {
    match method {
        Method::Recovery { .. } => Some(no_primary_to_compare(
            "a cluster without a majority has no primary",
        )),
        Method::LeadShards { .. } => Some(no_primary_to_compare(SHARDS_ELECT)),
        Method::Switchover(_)
        | Method::Exchange(_)
        | Method::Election(_)
        | Method::Failover(_)
        | Method::FailoverByExchange(_)
        | Method::Transfer(_)
        | Method::StepDown(_)
        | Method::Repair(_)
        | Method::KeepPrimary(_) => {
            checks::check_expected(situation, method.old_primary(), request)
        }
    }
}

/// Refuses `--expected-primary` where no name could be right.
fn no_primary_to_compare(reason: &str) -> Objection {
    unsupported(
        "--expected-primary",
        "a primary to compare with",
        reason.to_owned(),
    )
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
        Method::Transfer(_) | Method::LeadShards { .. } => "a transfer of leadership",
        Method::StepDown(_) => "a step-down of the leader",
        Method::Repair(_) | Method::KeepPrimary(_) => "a repair of replication",
        Method::Recovery { .. } => "a recovery of the majority",
    }
}
