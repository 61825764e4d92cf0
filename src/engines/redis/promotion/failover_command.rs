//! Switchover with the `FAILOVER` command of the master.
//! <https://redis.io/docs/latest/commands/failover/>

use super::check::{has_data, is_master, replicates_from};
use super::preconditions::test_logins;
use super::{Switchover, eligibility};
use crate::engine_api::promotion::step;
use crate::engine_api::replication::check_dns_name;
use crate::engine_api::{MemberServer, Promotion, SwitchoverDetails};
use crate::engines::redis::operations;
use crate::engines::redis::server::Upstream;
use crate::plan::{AppliedWhen, Effect, Reversal, Step, Summary, Timeout, Undo};

/// Timeout of a command.
pub(super) const COMMAND_TIMEOUT: Timeout = Timeout::seconds(60);

/// Timeout for a member to replicate from the new master, including a full sync.
pub(in crate::engines::redis) const REPLICATION_TIMEOUT: Timeout = Timeout::seconds(180);

/// How long writes may be paused for the candidate, in milliseconds, before the master cancels the
/// failover.
const FAILOVER_TIMEOUT_MS: &str = "20000";

fn name(member: &MemberServer) -> &str {
    &member.pod.name
}

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let mut objections = eligibility::objections(switchover);
    let listed = eligibility::listed_candidate(switchover);
    let host = switchover.request.candidate.host.clone();
    let upstream = switchover.candidate.upstream.as_ref();
    let (Some(listed), Some(host), Some(upstream)) = (listed, host, upstream) else {
        if objections.is_empty() {
            objections.extend(check_dns_name(&switchover.request.candidate));
        }
        return Promotion::refused(objections);
    };
    if !objections.is_empty() {
        return Promotion::refused(objections);
    }

    let from = switchover.from;
    let to = &switchover.request.candidate;
    let port = listed.port.clone();
    let mut promote = switch_master(from, to, upstream, &listed.host, &port);
    promote.requires.push(replicates_from(to, from));
    promote.ensures.push(has_data(to, switchover.candidate));
    let siblings = switchover.siblings.iter().map(|(member, _)| *member);
    let mut before = vec![test_connection(from, to, &host, &port)];
    before.extend(test_logins(switchover, siblings, to));
    before.push(test_save_role(to));
    Promotion {
        objections: eligibility::check_role_saved(
            switchover.request.workload,
            switchover.members(),
        )
        .into_iter()
        .collect(),
        summary: Summary::lossless(format!(
            "writes pause until {} has caught up, usually for milliseconds, at most for 20 s",
            name(to)
        )),
        notes: eligibility::notes(switchover),
        before,
        promote: vec![promote],
        keeps_data: Some(has_data(to, switchover.candidate)),
        after: after(switchover, &host, &port),
        details: SwitchoverDetails {
            in_one_batch: true,
            ..SwitchoverDetails::default()
        },
        ..Promotion::default()
    }
}

/// The old master tests its replication credentials on the candidate before anything is changed.
pub(super) fn test_connection(
    from: &MemberServer,
    to: &MemberServer,
    host: &str,
    port: &str,
) -> Step {
    let description = format!(
        "check that {} can connect to {} as its replica",
        name(from),
        name(to)
    );
    let effect = from.command(description, operations::TEST_CONNECTION.with(&[host, port]));
    Step::idempotent(
        effect,
        Undo::not_needed("it only tests the connection"),
        COMMAND_TIMEOUT,
    )
}

/// Makes a member save its present role, to learn whether it could save another one.
pub(super) fn test_save_role(member: &MemberServer) -> Step {
    let description = format!("check that {} can save its role", name(member));
    let effect = member.command(description, operations::SAVE_ROLE.with(&[]));
    Step::idempotent(
        effect,
        Undo::not_needed("it only saves the current role"),
        COMMAND_TIMEOUT,
    )
}

/// Makes the master switch roles with the candidate at `host` and `port`. Each saves its own role,
/// because no command changes only one line of the file of another server.
fn switch_master(
    from: &MemberServer,
    to: &MemberServer,
    upstream: &Upstream,
    host: &str,
    port: &str,
) -> Step {
    let description = format!(
        "switch the master from {} to {} (FAILOVER)",
        name(from),
        name(to)
    );
    let effect = Effect::Coordinate {
        waiter: to.process(operations::AWAIT_TAKEOVER.with(&[&upstream.host, &upstream.port])),
        trigger: from.process(operations::SWITCHOVER.with(&[
            host,
            port,
            FAILOVER_TIMEOUT_MS,
            to.host.as_deref().unwrap_or(host),
        ])),
        description,
    };
    let reversal = Reversal {
        effect: from.poll(
            format!("keep {} as the master", name(from)),
            operations::CANCEL_SWITCHOVER.with(&[]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![is_master(from)],
    };
    let why = format!("promote {} to switch back", name(from));
    let undo = Undo::PointOfNoReturn {
        by: Box::new(reversal),
        why: why.into(),
    };
    step(
        effect,
        AppliedWhen::Observed(is_master(to)),
        vec![is_master(to)],
        undo,
        COMMAND_TIMEOUT,
    )
}

/// Saves the role of the new master, and makes all other members replicate from it.
fn after(switchover: &Switchover<'_>, host: &str, port: &str) -> Vec<Step> {
    let to = &switchover.request.candidate;
    let others = switchover.future_replicas();
    let disconnect = switchover
        .from
        .disconnect_clients(operations::DISCONNECT_CLIENTS.with(&[]));
    [save_role(to), disconnect]
        .into_iter()
        .chain(others.map(|member| replicate_from(member, to, host, port)))
        .collect()
}

/// Saves the role of the master. The promoting script does that too, unless it is killed.
pub(super) fn save_role(master: &MemberServer) -> Step {
    let description = format!("save the new role of {}", name(master));
    Step {
        effect: master.command(description, operations::SAVE_ROLE.with(&[])),
        ..test_save_role(master)
    }
}

/// Makes a member replicate from the new master, and saves its role.
pub(super) fn replicate_from(
    member: &MemberServer,
    to: &MemberServer,
    host: &str,
    port: &str,
) -> Step {
    let description = format!("make {} replicate from {}", name(member), name(to));
    step(
        member.command(description, operations::CHANGE_MASTER.with(&[host, port])),
        AppliedWhen::Idempotent,
        vec![replicates_from(member, to)],
        Undo::not_needed("replicas always replicate from the current master"),
        REPLICATION_TIMEOUT,
    )
}
