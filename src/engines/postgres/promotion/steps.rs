//! The steps of a switchover.

use super::Switchover;
use super::check::{PromotionCheck, slot_names, slots_dropped, slots_exist};
use crate::engine_api::condition::Condition;
use crate::engine_api::operation::Definition;
use crate::engine_api::promotion::step;
use crate::engine_api::removal::observed_undo;
use crate::engine_api::{MemberServer, ProbeAnswers, PromotionRequest};
use crate::engines::postgres::operations;
use crate::engines::postgres::topology::read_pods;
use crate::plan::{AppliedWhen, Check, Effect, Operation, Step, Timeout, Undo, When};

/// Timeout of a command that changes a setting.
const SETTING_TIMEOUT: Timeout = Timeout::seconds(60);

/// Timeout of the old primary's restart: after several restarts, the kubelet's back-off delays it
/// by minutes.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>
pub(super) const REJOIN_TIMEOUT: Timeout = Timeout::seconds(600);

/// Timeout of the shutdown and of the promotion.
const STOP_TIMEOUT: Timeout = Timeout::seconds(120);

/// Timeout until a standby streams from a new primary: it retries every 5 s.
/// <https://www.postgresql.org/docs/current/runtime-config-replication.html#GUC-WAL-RETRIEVE-RETRY-INTERVAL>
pub(super) const REPLICATION_TIMEOUT: Timeout = Timeout::seconds(120);

/// Where standbys connect to a primary.
pub(in crate::engines::postgres) struct Address {
    pub(in crate::engines::postgres) host: String,
    pub(in crate::engines::postgres) port: String,
}

/// The steps while the old primary still accepts writes.
pub(super) fn before(switchover: &Switchover<'_>, fast: bool) -> Vec<Step> {
    test_restore_command(switchover)
        .into_iter()
        .chain(create_missing_slots(switchover))
        .chain(configure_sync_standbys(switchover))
        .chain([configure_as_standby(switchover, fast)])
        .collect()
}

/// The promotion runs the candidate's `restore_command` while writes pause.
pub(super) fn test_restore_command(switchover: &Switchover<'_>) -> Option<Step> {
    if switchover.candidate.has_restore_command != Some(true) {
        return None;
    }
    let to = &switchover.request.candidate;
    let description = format!(
        "check that restore_command of {} ends within 2 s",
        to.pod.name
    );
    let effect = to.command(description, operations::TEST_RESTORE_COMMAND.with(&[]));
    let undo = Undo::not_needed("it only asks for a file that does not exist");
    Some(Step::idempotent(effect, undo, SETTING_TIMEOUT))
}

/// Creates the slots that the future standbys need on the candidate.
fn create_missing_slots(switchover: &Switchover<'_>) -> Option<Step> {
    create_slots(&switchover.request.candidate, &switchover.missing_slots())
}

/// Creates slots on a standby; they retain WAL from then on.
pub(in crate::engines::postgres) fn create_slots(
    to: &MemberServer,
    names: &[String],
) -> Option<Step> {
    create_slots_with(&operations::CREATE_SLOTS, to, names)
}

/// Drops slots for good.
pub(in crate::engines::postgres) fn drop_unused_slots(
    on: &MemberServer,
    names: &[String],
) -> Option<Step> {
    let undo = Undo::not_needed("no standby can use the slot");
    Some(Step {
        undo,
        ..create_slots(on, names)?.reversed()?
    })
}

/// Creates slots that retain WAL only from their first use.
pub(super) fn create_unused_slots(to: &MemberServer, names: &[String]) -> Option<Step> {
    create_slots_with(&operations::CREATE_UNUSED_SLOTS, to, names)
}

fn create_slots_with(operation: &Definition, to: &MemberServer, names: &[String]) -> Option<Step> {
    if names.is_empty() {
        return None;
    }

    let arguments: Vec<&str> = names.iter().map(String::as_str).collect();

    let describe = |verb: &str| {
        format!(
            "{verb} replication {} on {}",
            slot_names(names),
            to.pod.name
        )
    };
    let drop = to.command(describe("drop"), operations::DROP_SLOTS.with(&arguments));
    let create = to.command(describe("create"), operation.with(&arguments));
    let undo = observed_undo(drop, slots_dropped(&to.pod.name, names));
    Some(Step::observed(
        create,
        slots_exist(&to.pod.name, names),
        undo,
        SETTING_TIMEOUT,
    ))
}

/// Prepares `synchronous_standby_names` of the candidate for the new roles.
fn configure_sync_standbys(switchover: &Switchover<'_>) -> Option<Step> {
    Some(set_synchronous_standby_names(
        &switchover.request.candidate,
        &switchover.new_synchronous_standby_names()?,
    ))
}

/// Sets `synchronous_standby_names` on a standby; it takes effect with its promotion.
pub(super) fn set_synchronous_standby_names(to: &MemberServer, setting: &str) -> Step {
    let description = format!(
        "set synchronous_standby_names = '{setting}' on {}",
        to.pod.name
    );
    let undo_description = format!("restore synchronous_standby_names on {}", to.pod.name);
    Step::idempotent(
        to.command(description, operations::SET_SYNC_STANDBYS.with(&[setting])),
        Undo::by(
            to.command(
                undo_description,
                operations::RESTORE_SYNC_STANDBYS.with(&[]),
            ),
            AppliedWhen::Idempotent,
            Vec::new(),
        ),
        SETTING_TIMEOUT,
    )
}

/// Configures the primary to restart as a standby of the candidate.
fn configure_as_standby(switchover: &Switchover<'_>, fast: bool) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let show = operations::SHOW_CONNINFO.with(&[]);
    let Address { host, port } = candidate_address(switchover);
    let name = switchover.old_primary_application_name();
    let slot = switchover.old_primary_slot().unwrap_or_default();
    let path = if fast { "fast" } else { "safe" };
    let configure = operations::CONFIGURE_STANDBY.with(&[&host, &port, &name, &slot, path]);
    let effect = Effect::Pipe {
        from: to.process(show),
        into: from.process(configure),
        description: format!(
            "configure {} to restart as a standby of {}",
            from.pod.name, to.pod.name
        ),
    };
    Step::idempotent(effect, restore_primary(from), REJOIN_TIMEOUT)
}

/// The undo of configuring the primary as a standby.
pub(super) fn restore_primary(from: &MemberServer) -> Undo {
    let description = format!(
        "configure {} as the primary, and restart it if it is a standby",
        from.pod.name
    );
    let primary =
        PromotionCheck::Primary.of(&from.pod.name, format!("{} is the primary", from.pod.name));
    Undo::by(
        from.poll(description, operations::RESTORE_PRIMARY.with(&[])),
        AppliedWhen::Idempotent,
        vec![primary],
    )
}

/// Returns the candidate's host and port for its future standbys.
pub(super) fn candidate_address(switchover: &Switchover<'_>) -> Address {
    let port = switchover
        .candidate
        .settings
        .port
        .clone()
        .unwrap_or_else(|| "5432".to_owned());
    Address {
        host: switchover.host().unwrap_or_default(),
        port,
    }
}

/// Shuts the primary down, and waits until it has restarted as a standby.
pub(super) fn stop(switchover: &Switchover<'_>) -> Vec<Step> {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let started = switchover.primary.started.unwrap_or_default().to_string();
    let description = format!(
        "{} is a standby and {} has all of its WAL",
        from.pod.name, to.pod.name
    );
    let why = format!(
        "the undo of the previous step restarts {} as the primary",
        from.pod.name
    );
    let stop = step(
        from.command(
            format!(
                "shut down PostgreSQL on {}: its standbys receive all WAL first",
                from.pod.name
            ),
            operations::STOP.with(switchover.application_name().as_slice()),
        ),
        AppliedWhen::Idempotent,
        vec![
            PromotionCheck::RestartedAsStandby {
                candidate: to.pod.name.clone(),
                started,
            }
            .of(&from.pod.name, description),
        ],
        Undo::NotNeeded { why },
        REJOIN_TIMEOUT,
    );

    // Writes are paused, and without a back-off the container restarts faster than a new pod.
    if switchover.request.restart_backoff.value() == Some(&0) {
        return vec![stop];
    }

    let Some(replace) = switchover.request.replace_pod.clone() else {
        return vec![stop];
    };
    vec![
        Step {
            ensures: Vec::new(),
            ..stop.clone()
        },
        Step {
            ensures: stop.ensures,
            timeout: stop.timeout,
            ..replace
        },
    ]
}

/// Promotes the candidate, which has all WAL already.
pub(super) fn promote_after_fencing(switchover: &Switchover<'_>) -> Step {
    let to = &switchover.request.candidate;
    promote_step(to, &switchover.from.pod.name, promote(to), Vec::new())
}

pub(super) fn promote(to: &MemberServer) -> Effect {
    to.command(
        format!("promote {}", to.pod.name),
        operations::PROMOTE.with(&[]),
    )
}

/// Promotes the candidate without a primary, once it has replayed all WAL that it received.
pub(super) fn promote_without_primary(request: &PromotionRequest<'_>, from: &str) -> Step {
    let to = &request.candidate;
    let description = format!(
        "{} has replayed all received WAL, no standby streams from {from}, no standby has more WAL",
        to.pod.name
    );
    let received = PromotionCheck::ReadyToPromote {
        from: from.to_owned(),
    }
    .of(&to.pod.name, description);
    promote_step(to, from, promote(to), vec![received])
}

/// Shuts the primary down, and promotes the candidate as soon as it has the end of the primary's
/// WAL.
pub(super) fn stop_and_promote(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let effect = Effect::Coordinate {
        waiter: to.process(operations::PROMOTE_AT_WAL_END.with(&[])),
        trigger: from.process(operations::STOP_ON_REQUEST.with(&[])),
        description: format!(
            "shut down PostgreSQL on {}, and promote {} once it has all WAL",
            from.pod.name, to.pod.name
        ),
    };
    let description = format!(
        "{} is the primary and {} streams from it",
        from.pod.name, to.pod.name
    );

    promote_step(
        to,
        &from.pod.name,
        effect,
        vec![
            PromotionCheck::ReadyToStop {
                candidate: to.pod.name.clone(),
            }
            .of(&from.pod.name, description),
        ],
    )
}

pub(super) fn promote_step(
    to: &MemberServer,
    from: &str,
    effect: Effect,
    requires: Vec<Check>,
) -> Step {
    let is_primary =
        PromotionCheck::Primary.of(&to.pod.name, format!("{} is the primary", to.pod.name));
    let is_standby =
        PromotionCheck::InRecovery.of(&to.pod.name, format!("{} is a standby", to.pod.name));
    let description = format!(
        "keep {} as a standby (restart it if necessary)",
        to.pod.name
    );
    let reversal = crate::plan::Reversal {
        effect: to.poll(description, operations::CANCEL_PROMOTION.with(&[])),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![is_standby],
    };
    let why = format!("promote {from} to switch back");

    Step {
        when: When::Always,
        requires,
        effect,
        applied_when: AppliedWhen::Observed(is_primary),
        // The command itself ends only after the promotion.
        ensures: Vec::new(),
        undo: Undo::PointOfNoReturn {
            by: Box::new(reversal),
            why: why.into(),
        },
        timeout: STOP_TIMEOUT,
    }
}

/// The steps after the promotion: all others stream from the new primary, and obsolete slots are
/// dropped.
pub(super) fn after(switchover: &Switchover<'_>, fast: bool) -> Vec<Step> {
    let address = candidate_address(switchover);
    let to = &switchover.request.candidate.pod.name;
    let siblings = switchover.siblings.iter();
    let mut steps = Vec::new();
    if fast {
        // No client is left to disconnect: all were redirected before the shutdown.
        steps.extend(switchover.request.replace_pod.clone());
    } else {
        steps.push(
            switchover
                .from
                .disconnect_clients(operations::DISCONNECT_CLIENTS.with(&[])),
        );
    }

    steps.extend(siblings.map(|(member, server)| {
        replicate_from(member, to, &address, server.slot().unwrap_or_default())
    }));
    steps.push(wait_for_rejoin(switchover));
    steps.push(clean_up_standby(
        switchover.from,
        &switchover.obsolete_slots(),
        all_stream_from(to),
    ));
    steps
}

/// Makes a standby stream from another primary, using `slot` unless it is empty.
pub(in crate::engines::postgres) fn replicate_from(
    member: &MemberServer,
    to: &str,
    address: &Address,
    slot: &str,
) -> Step {
    step(
        member.command(
            format!("make {} replicate from {to}", member.pod.name),
            operations::CHANGE_PRIMARY.with(&[&address.host, &address.port, slot]),
        ),
        AppliedWhen::Idempotent,
        vec![streams_from(&member.pod.name, to)],
        Undo::not_needed("a standby must replicate from the current primary"),
        REPLICATION_TIMEOUT,
    )
}

pub(in crate::engines::postgres) fn streams_from(pod: &str, primary: &str) -> Check {
    PromotionCheck::StreamsFrom {
        primary: primary.to_owned(),
    }
    .of(pod, format!("{pod} streams from {primary}"))
}

/// Waits for the old primary to restart as a standby; if it accepts writes, it is stopped.
fn wait_for_rejoin(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate.pod.name;
    step(
        from.poll(
            format!("wait for {} to restart as a standby of {to}", from.pod.name),
            operations::WAIT_FOR_STANDBY.with(&[]),
        ),
        AppliedWhen::Idempotent,
        vec![streams_from(&from.pod.name, to)],
        Undo::not_needed("waiting changes nothing"),
        REJOIN_TIMEOUT,
    )
}

/// Holds when there is one primary and all other members stream from it.
pub(super) fn all_stream_from(primary: &str) -> Check {
    let description = format!("{primary} is the only primary and all other members stream from it");
    PromotionCheck::AllStreaming.of(primary, description)
}

/// Removes the configuration with which a primary would restart as a standby.
pub(super) fn keep_as_primary(primary: &MemberServer) -> Step {
    let description = format!("configure {} to restart as the primary", primary.pod.name);
    let effect = primary.command(description, operations::RESTORE_PRIMARY.with(&[]));
    Step::idempotent(
        effect,
        Undo::not_needed("it is the primary"),
        SETTING_TIMEOUT,
    )
}

/// Removes the temporary settings and the slots `names` from a standby, and waits for `done`.
pub(super) fn clean_up_standby(from: &MemberServer, names: &[String], done: Check) -> Step {
    let operation =
        operations::CLEAN_UP_STANDBY.with(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let dropped = if names.is_empty() {
        String::new()
    } else {
        format!(" and {}", slot_names(names))
    };
    let mut ensures = Vec::new();
    if !names.is_empty() {
        ensures.push(slots_dropped(&from.pod.name, names));
    }

    ensures.push(done);
    step(
        from.command(
            format!(
                "remove the temporary read-only setting{dropped} from {}",
                from.pod.name
            ),
            operation,
        ),
        AppliedWhen::Idempotent,
        ensures,
        Undo::not_needed("the switchover is complete"),
        REPLICATION_TIMEOUT,
    )
}

/// The step of `--verify-write`. A primary that is down now will use the port of the other members.
pub(super) fn test_write(answers: &ProbeAnswers<'_>, primary: &MemberServer, host: &str) -> Step {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let server = probed_pods
        .answer_of(&primary.pod.name)
        .ok()
        .or_else(|| probed_pods.servers().next());
    let port = server.and_then(|server| server.settings.port.as_deref());
    write_through(primary, host, port.unwrap_or("5432"))
}

pub(super) fn write_through(to: &MemberServer, host: &str, port: &str) -> Step {
    Step::idempotent(
        to.poll(
            format!("test a write through {host}"),
            operations::VERIFY_WRITE.with(&[host, port]),
        ),
        Undo::not_needed("the test write leaves no data"),
        SETTING_TIMEOUT,
    )
}

/// Builds the command of the helper pod that rewinds or re-clones a failed primary.
pub(super) fn rejoin(directory: &str, address: &Address, slot: &str) -> Operation {
    operations::REJOIN.with(&[directory, &address.host, &address.port, slot])
}

/// Builds the command that prints the `primary_conninfo` for the standby `name`.
pub(super) fn conninfo(address: &Address, name: &str) -> Operation {
    operations::CONNINFO.with(&[&address.host, &address.port, name])
}
