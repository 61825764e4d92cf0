//! The steps of a switchover.

use super::semi_sync_settings::{self, Flags};
use super::{PromotionCheck, Switchover, delayed};
use crate::engine_api::condition::Condition;
use crate::engine_api::promotion::step;
use crate::engine_api::{FailedPrimary, MemberServer, Promotion, SwitchoverDetails};
use crate::engines::mysql::probed_pod::{ProbedPod, ProbedPods};
use crate::engines::mysql::server::Server;
use crate::engines::mysql::{group, operations};
use crate::model::{ContainerName, Objection, PodName, Rule};
use crate::phrase::Text;
use crate::plan::{
    AppliedWhen, Check, Effect, Operation, Process, Reversal, Step, Summary, Timeout, Undo, When,
};

/// Timeout of a command that changes roles.
pub(super) const COMMAND_TIMEOUT: Timeout = Timeout::seconds(60);

/// Timeout for a replica to connect to its new source.
pub(super) const REPLICATION_TIMEOUT: Timeout = Timeout::seconds(120);

fn name(member: &MemberServer) -> &str {
    &member.pod.name
}

pub(super) fn is_primary(member: &MemberServer) -> Check {
    PromotionCheck::Primary.of(name(member), format!("{} is the primary", name(member)))
}

pub(super) fn fenced(pod: &str) -> Check {
    PromotionCheck::Fenced.of(pod, format!("{pod} is read-only"))
}

fn fenced_for_all(member: &MemberServer) -> Check {
    let description = format!("{} is read-only for all users", name(member));
    PromotionCheck::FencedForAll.of(name(member), description)
}

fn replicates_from(member: &MemberServer, source: &MemberServer) -> Check {
    PromotionCheck::ReplicatesFrom {
        primary: source.pod.name.clone(),
    }
    .of(
        name(member),
        format!("{} replicates from {}", name(member), name(source)),
    )
}

fn fully_replicated(pod: &str, to: &MemberServer) -> Check {
    PromotionCheck::FullyReplicated {
        primary: to.pod.name.clone(),
    }
    .of(pod, format!("{} has all transactions of {pod}", name(to)))
}

fn no_errant(from: &MemberServer, to: &MemberServer) -> Check {
    PromotionCheck::NoErrant {
        primary: to.pod.name.clone(),
    }
    .of(
        name(from),
        format!("{} has accepted no further writes", name(from)),
    )
}

fn has_enough_acks(member: &MemberServer, count: u32) -> Check {
    let description = format!(
        "{count} or more replicas acknowledge commits of {}",
        name(member)
    );
    PromotionCheck::EnoughAcks.of(name(member), description)
}

/// Returns host and port of the candidate, for its future replicas.
fn candidate_address<'c>(switchover: &'c Switchover<'_>) -> (&'c str, &'c str) {
    let host = switchover
        .request
        .candidate
        .host
        .as_deref()
        .unwrap_or_default();
    (
        host,
        switchover.candidate.variable("port").unwrap_or("3306"),
    )
}

/// Tests the candidate's replication credentials from the old primary, before anything is changed.
pub(super) fn test_connection(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let (host, port) = candidate_address(switchover);
    let effect = Effect::Pipe {
        from: credentials(to),
        into: from.process(operations::TEST_CONNECTION.with(&[host, port])),
        description: format!(
            "check that {} can connect to {} as its replica",
            name(from),
            name(to)
        ),
    };

    Step::idempotent(
        effect,
        Undo::not_needed("it only tests the connection"),
        COMMAND_TIMEOUT,
    )
}

/// Makes the primary read-only.
pub(super) fn fence(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let description = format!("make {} read-only and disconnect its clients", name(from));
    let revert = from.command(
        format!("make {} writable again", name(from)),
        operations::UNFENCE.with(&[]),
    );
    step(
        from.command(description, operations::FENCE.with(&[])),
        AppliedWhen::Idempotent,
        vec![fenced(name(from))],
        Undo::by(revert, AppliedWhen::Idempotent, vec![is_primary(from)]),
        COMMAND_TIMEOUT,
    )
}

/// Waits for the candidate to apply all transactions of the primary.
pub(super) fn catch_up(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (name(switchover.from), name(&switchover.request.candidate));
    let description = format!("wait for {to} to apply all transactions of {from}");
    await_last_transaction(switchover, description)
}

/// The same as the last step before a promotion without a probe.
pub(super) fn confirm_fence(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (name(switchover.from), name(&switchover.request.candidate));
    let description =
        format!("check that writes on {from} have stopped, and that {to} has them all");
    Step {
        // A run that is resumed before the promotion relies on this.
        ensures: vec![fenced_for_all(switchover.from)],
        ..await_last_transaction(switchover, description)
    }
}

fn await_last_transaction(switchover: &Switchover<'_>, description: String) -> Step {
    let (from, to) = (switchover.from, &switchover.request.candidate);
    let effect = Effect::Pipe {
        from: from.process(operations::EXECUTED_GTIDS.with(&[])),
        into: to.process(operations::CATCH_UP.with(&[])),
        description,
    };
    let undo = Undo::not_needed("waiting changes nothing");
    Step::idempotent(effect, undo, COMMAND_TIMEOUT)
}

/// [`fence`] and [`catch_up`] in one step.
pub(super) fn fence_and_catch_up(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let effect = Effect::Pipe {
        from: from.process(operations::FENCE.with(&[])),
        into: to.process(operations::CATCH_UP.with(&[])),
        description: format!(
            "make {} read-only, and wait for {} to apply all its transactions",
            name(from),
            name(to)
        ),
    };
    Step {
        requires: vec![replicates_from(to, from)],
        effect,
        // These are checked after the promotion. The old primary may then have replicated
        // transactions that the new primary committed after it was probed.
        ensures: vec![fenced(name(from)), no_errant(from, to)],
        ..fence(switchover)
    }
}

/// Enables semi-synchronous replication on the candidate, as on the primary. As a replica it has no
/// commits that could block.
pub(super) fn enable_semi_sync(switchover: &Switchover<'_>, to: &MemberServer) -> Option<Step> {
    let flag = semi_sync_settings::candidate_flag(switchover)?;
    let set =
        |is_on| operations::SET_VARIABLES.with(&semi_sync_settings::to_args(&[(flag.name, is_on)]));
    let description = format!(
        "enable semi-synchronous replication on {}, as on the old primary",
        name(to)
    );
    let revert = to.command(
        format!("disable semi-synchronous replication on {}", name(to)),
        set(false),
    );
    let enabled = PromotionCheck::SemiSyncSource.of(
        name(to),
        format!("semi-synchronous replication is enabled on {}", name(to)),
    );
    let undo = Undo::by(revert, AppliedWhen::Idempotent, Vec::new());
    Some(step(
        to.command(description, set(true)),
        AppliedWhen::Idempotent,
        vec![enabled],
        undo,
        COMMAND_TIMEOUT,
    ))
}

/// Makes the old primary replicate from the candidate, which is still read-only, so that a restart
/// cannot create a second primary.
pub(super) fn demote(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let (host, port) = candidate_address(switchover);
    let after = semi_sync_settings::old_primary_flags(switchover);
    let before: Flags = after.iter().map(|(name, is_on)| (*name, !is_on)).collect();
    let effect = Effect::Pipe {
        from: credentials(to),
        into: from.process(operations::DEMOTE.with(&demote_args(host, port, &after))),
        description: format!(
            "make {} replicate from {}{}",
            name(from),
            name(to),
            semi_sync_settings::describe(&after)
        ),
    };
    let description = format!(
        "stop replication on {}{}",
        name(from),
        semi_sync_settings::describe(&before)
    );
    let revert = from.command(
        description,
        operations::RESET_REPLICA.with(&semi_sync_settings::to_args(&before)),
    );
    let undo = Undo::by(revert, AppliedWhen::Idempotent, Vec::new());
    let mut ensures = vec![replicates_from(from, to)];
    if semi_sync_settings::is_enabled(switchover) {
        ensures.push(PromotionCheck::SemiSyncReplica.of(
            name(from),
            format!("{} acknowledges received transactions", name(from)),
        ));
    }

    step(
        effect,
        AppliedWhen::Idempotent,
        ensures,
        undo,
        REPLICATION_TIMEOUT,
    )
}

/// Builds the arguments of `demote.sh`.
pub(super) fn demote_args<'t>(
    host: &'t str,
    port: &'t str,
    flags: &[(&'static str, bool)],
) -> Vec<&'t str> {
    [host, port]
        .into_iter()
        .chain(semi_sync_settings::to_args(flags))
        .collect()
}

/// Makes the candidate writable.
pub(super) fn promote(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let step = make_writable(to, format!("promote {} to switch back", name(from)));
    Step {
        requires: vec![fenced_for_all(from), fully_replicated(name(from), to)],
        ..step
    }
}

/// Sends the last clients to the new primary, and makes the other replicas replicate from it.
pub(super) fn after(switchover: &Switchover<'_>) -> Vec<Step> {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let mut steps = vec![Step {
        ensures: vec![no_errant(from, to)],
        ..disconnect_clients(from)
    }];
    steps.extend(switchover.siblings.iter().map(|(member, server)| {
        delayed::awaited_if_current(replicate_from(member, to, switchover.candidate), server)
    }));
    if let Some(last) = steps.last_mut() {
        last.ensures.push(replicates_from(from, to));
        last.ensures.extend(
            semi_sync_settings::required_acks(switchover).map(|count| has_enough_acks(to, count)),
        );
    }
    steps
}

/// Ends the fence of an abandoned switchover on the primary.
pub(super) fn unfence(primary: &MemberServer) -> Step {
    let effect = primary.command(
        format!("make new transactions on {} writable", name(primary)),
        operations::UNFENCE.with(&[]),
    );
    let undo = Undo::not_needed("it is the primary");
    Step::idempotent(effect, undo, COMMAND_TIMEOUT)
}

pub(super) fn disconnect_clients(member: &MemberServer) -> Step {
    member.disconnect_clients(operations::DISCONNECT_CLIENTS.with(&[]))
}

/// Changes the source of a replica, which keeps its replication credentials.
pub(in crate::engines::mysql) fn replicate_from(
    member: &MemberServer,
    to: &MemberServer,
    server: &Server,
) -> Step {
    let description = format!("make {} replicate from {}", name(member), name(to));
    let host = to.host.as_deref().unwrap_or_default();
    let port = server.variable("port").unwrap_or("3306");
    step(
        member.command(description, operations::CHANGE_SOURCE.with(&[host, port])),
        AppliedWhen::Idempotent,
        vec![replicates_from(member, to)],
        Undo::not_needed("replicas always replicate from the current primary"),
        REPLICATION_TIMEOUT,
    )
}

/// Makes the candidate of a failover writable, once it has all transactions that any remaining
/// member has.
pub(super) fn promote_without_primary(to: &MemberServer, server: &Server, from: &str) -> Step {
    let received = server
        .received_and_executed_gtids()
        .map_or_default(|gtids| gtids.to_string());
    let description = format!(
        "{} has applied all received transactions, no replica is ahead of it, and none is \
         connected to {from}",
        name(to)
    );
    let why =
        format!("transactions that exist only on {from} are lost, and {from} stays read-only");
    let ready = PromotionCheck::ReadyToPromote {
        from: from.to_owned(),
        minimum: received,
    }
    .of(name(to), description);
    Step {
        requires: vec![ready],
        ..make_writable(to, why)
    }
}

/// Promotes a member while no other member is writable. `why` explains the point of no return.
pub(super) fn make_writable(to: &MemberServer, why: impl Into<Text>) -> Step {
    let reversal = Reversal {
        effect: to.command(
            format!("keep {} as a replica", name(to)),
            operations::CANCEL_PROMOTION.with(&[]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![fenced(name(to))],
    };

    step(
        to.command(
            format!("promote {}", name(to)),
            operations::PROMOTE.with(&[]),
        ),
        AppliedWhen::Observed(is_primary(to)),
        vec![is_primary(to)],
        Undo::PointOfNoReturn {
            by: Box::new(reversal),
            why: why.into(),
        },
        REPLICATION_TIMEOUT,
    )
}

/// Makes a member without a source replicate from the primary, with the credentials of another
/// replica.
pub(super) fn attach(
    member: &MemberServer,
    replica: &MemberServer,
    to: &MemberServer,
    server: &Server,
) -> Step {
    let host = to.host.as_deref().unwrap_or_default();
    let port = server.variable("port").unwrap_or("3306");
    let flags = semi_sync_settings::failed_primary_flags(server);
    let effect = Effect::Pipe {
        from: credentials(replica),
        into: member.process(operations::DEMOTE.with(&demote_args(host, port, &flags))),
        description: format!(
            "make {} replicate from {}{}",
            name(member),
            name(to),
            semi_sync_settings::describe(&flags)
        ),
    };
    Step {
        requires: vec![fully_replicated(name(member), to)],
        effect,
        ..replicate_from(member, to, server)
    }
}

/// Builds the command of the helper pod that configures a failed primary to start read-only.
pub(super) fn start_read_only(server: &Server) -> Operation {
    if server.is_mariadb() {
        operations::START_READ_ONLY_MARIADB
    } else {
        operations::START_READ_ONLY
    }
    .with(&[])
}

/// Builds the command that prints the replication credentials and connection options of a replica.
pub(in crate::engines::mysql) fn credentials(replica: &MemberServer) -> Process {
    replica.process(operations::CREDENTIALS.with(&[]))
}

/// Builds the command that prints the credentials that `save-credentials.sh` saved.
pub(in crate::engines::mysql) fn saved_credentials(member: &MemberServer) -> Process {
    member.process(operations::READ_SAVED_CREDENTIALS.with(&[]))
}

/// Saves the replication credentials of the only replica on the primary `to`: its promotion or its
/// rebuild deletes them.
pub(in crate::engines::mysql) fn save_credentials(
    replica: &MemberServer,
    to: &MemberServer,
    from: &str,
) -> Step {
    let effect = Effect::Pipe {
        from: credentials(replica),
        into: to.process(operations::SAVE_CREDENTIALS.with(&[])),
        description: format!(
            "save the replication credentials on {} for {from}",
            name(to)
        ),
    };
    let undo = Undo::by(delete_saved_effect(to), AppliedWhen::Idempotent, Vec::new());
    Step::idempotent(effect, undo, COMMAND_TIMEOUT)
}

/// Gives a primary the account with which its replicas log in.
pub(in crate::engines::mysql) fn create_account(credentials: Process, on: &MemberServer) -> Step {
    let effect = Effect::Pipe {
        from: credentials,
        into: on.process(operations::CREATE_ACCOUNT.with(&[])),
        description: format!(
            "create the account for replication on {}, unless it exists",
            name(on)
        ),
    };
    let undo = Undo::not_needed("all replicas need that account");
    Step {
        when: When::IfPossible,
        ..Step::idempotent(effect, undo, COMMAND_TIMEOUT)
    }
}

/// Deletes the saved replication credentials after the failed primary has rejoined.
pub(in crate::engines::mysql) fn delete_saved_credentials(to: &MemberServer) -> Step {
    let undo = Undo::not_needed("the credentials are no longer needed");
    Step::idempotent(delete_saved_effect(to), undo, COMMAND_TIMEOUT)
}

fn delete_saved_effect(to: &MemberServer) -> Effect {
    let description = format!("delete the saved replication credentials on {}", name(to));
    to.command(description, operations::DELETE_SAVED_CREDENTIALS.with(&[]))
}

/// Makes the failed primary replicate from the new one once its pod runs again. The step fails if
/// it has unreplicated transactions.
pub(super) fn rejoin(
    failed: &FailedPrimary,
    read_credentials: Process,
    to: &MemberServer,
    server: &Server,
) -> Step {
    let from = failed.pod.as_str();
    let attach = attach_new_pod(&failed.pod, &failed.container, read_credentials, to, server);
    Step {
        requires: vec![fenced(from), fully_replicated(from, to)],
        ..attach
    }
}

/// Makes a member replicate from the primary, in a pod that does not exist yet.
pub(in crate::engines::mysql) fn attach_new_pod(
    member: &PodName,
    container: &ContainerName,
    read_credentials: Process,
    to: &MemberServer,
    server: &Server,
) -> Step {
    let replicates = PromotionCheck::ReplicatesFrom {
        primary: to.pod.name.clone(),
    }
    .of(
        member.as_str(),
        format!("{member} replicates from {}", name(to)),
    );
    let host = to.host.as_deref().unwrap_or_default();
    let port = server.variable("port").unwrap_or("3306");
    let flags = semi_sync_settings::failed_primary_flags(server);
    let effect = Effect::PipeToNewPod {
        from: read_credentials,
        member: member.clone(),
        container: container.clone(),
        description: format!(
            "make {member} replicate from {}{}",
            name(to),
            semi_sync_settings::describe(&flags)
        ),
        operation: operations::DEMOTE.with(&demote_args(host, port, &flags)),
    };
    let undo = Undo::not_needed("replicas always replicate from the current primary");
    Step::observed(effect, replicates, undo, REPLICATION_TIMEOUT)
}

/// Builds the command that prints the input of the helper pod: version, `persisted_globals_load`
/// and data directory.
pub(in crate::engines::mysql) fn helper_input(member: &MemberServer) -> Process {
    member.process(operations::DESCRIBE.with(&[]))
}

/// Plans a switchover that Group Replication performs itself.
pub(super) fn group_switchover(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let probed = switchover.probed_pods.named(name(to));
    let objections =
        probed.map_or_default(|probed| group_objections(switchover.probed_pods, probed));
    let uuids = (switchover.primary.uuid(), switchover.candidate.uuid());
    let (Some(old), Some(new)) = uuids else {
        return Promotion::none(
            "a member has no server_uuid",
            "the group identifies its members by UUID",
            None,
        );
    };

    let set_primary = |member: &MemberServer, uuid: &str| {
        let description = format!("make {} the primary of the group", name(member));
        member.command(description, operations::SET_GROUP_PRIMARY.with(&[uuid]))
    };
    let undo = Undo::by(
        set_primary(from, old),
        AppliedWhen::Idempotent,
        vec![is_primary(from)],
    );
    let promote = step(
        set_primary(to, new),
        AppliedWhen::Observed(is_primary(to)),
        vec![is_primary(to)],
        undo,
        REPLICATION_TIMEOUT,
    );

    Promotion {
        objections,
        summary: Summary::lossless(
            "the group changes its primary itself after running transactions have ended",
        ),
        promote: vec![promote],
        after: vec![disconnect_clients(from)],
        ..Promotion::default()
    }
}

fn group_objections(probed_pods: &ProbedPods<'_>, candidate: &ProbedPod<'_>) -> Vec<Objection> {
    let online = candidate
        .server
        .as_ref()
        .is_ok_and(|server| server.own_row().is_some_and(group::is_online));
    let mut objections = Vec::new();
    if !online {
        let reason = format!("{} is not online in its group", candidate.name());
        objections.push(
            Rule::NotReady
                .transient(reason)
                .requirement("only an online member can become the primary"),
        );
    }

    if let Some(objection) = group::objections(probed_pods, candidate).into_iter().next() {
        let why = if objection.is_unknown() {
            "the state of the group is unknown".to_owned()
        } else {
            objection.reason
        };
        objections.push(
            Rule::QuorumKept
                .transient(why)
                .requirement("all members must be online during a switchover"),
        );
    }
    objections
}
