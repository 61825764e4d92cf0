//! Evaluates the checks of a switchover or failover.

use serde::{Deserialize, Serialize};

use crate::engine_api::ProbeAnswers;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::engines::mysql::findings::errant_transactions;
use crate::engines::mysql::history::Gtids;
use crate::engines::mysql::probed_pod::{ProbedPods, source};
use crate::engines::mysql::server::Server;
use crate::engines::mysql::{group, semi_sync, topology};
use crate::model::{Known, Role, Verdict};

/// The checks of a switchover, a failover and a repair.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(in crate::engines::mysql) enum PromotionCheck {
    Primary,
    Fenced,
    FencedForAll,
    ReplicatesFrom {
        primary: String,
    },
    /// `minimum` has the GTIDs that the candidate had received when the plan was made
    /// ([`EngineCheck::MINIMUM`](crate::plan::EngineCheck::MINIMUM)).
    ReadyToPromote {
        from: String,
        minimum: String,
    },
    AllTransactions,
    /// Like `ReplicatesFrom`, but the replica may be writable: some templates leave it so.
    Follows {
        primary: String,
    },
    HasSource,
    HasNoSource,
    Responds,

    /// The replica has applied the binary log of `primary` to its end.
    AtEndOf {
        primary: String,
    },
    /// The replica receives nothing, and has applied its relay log, which ends at `position`.
    StoppedAt {
        position: String,
    },
    FullyReplicated {
        primary: String,
    },
    NoErrant {
        primary: String,
    },
    SemiSyncSource,
    SemiSyncReplica,
    EnoughAcks,
}

impl Condition for PromotionCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = &answers.parse(Server::read);
        all.judge(pod, |_, server| match self {
            Self::Primary => is_primary(pod, server, all),
            Self::Fenced => is_fenced(pod, server),
            Self::FencedForAll => is_fenced_for_all(pod, server),
            Self::ReplicatesFrom { primary } if server.is_writable => Verdict::broken(format!(
                "{pod} is writable, although {primary} is the primary"
            )),
            Self::ReplicatesFrom { primary } | Self::Follows { primary } => {
                replicates_from(pod, server, primary, all)
            }
            Self::HasSource if server.channels.is_empty() => {
                Verdict::broken(format!("the data of {pod} is that of a primary"))
            }
            Self::HasSource | Self::Responds => Verdict::Passes,
            Self::HasNoSource => {
                passes_if(server.channels.is_empty(), || format!("{pod} is a replica"))
            }
            Self::AtEndOf { primary } => all.judge(primary, |_, source| {
                let lag = server
                    .channels
                    .first()
                    .map(|channel| topology::lag_bytes(source, channel));
                passes_if(lag == Some(Known::Value(0)), || {
                    format!("{pod} is catching up")
                })
            }),
            Self::StoppedAt { position } => match server
                .channels
                .first()
                .and_then(super::exchange::final_position)
            {
                Some(found) if found == *position => Verdict::Passes,
                Some(found) => Verdict::outdated(format!("{pod} has moved on to {found}")),
                None => Verdict::not_yet(format!("{pod} still receives or applies transactions")),
            },
            Self::ReadyToPromote { from, minimum } => {
                ready_to_promote(pod, server, from, minimum, all)
            }
            Self::AllTransactions => has_all_transactions(pod, None, server, all),
            Self::FullyReplicated { primary } => {
                has_no_unreplicated_transactions(pod, server, primary, all)
            }
            Self::NoErrant { primary } => has_no_errant_transactions(pod, server, primary, all),
            Self::SemiSyncSource => {
                passes_if(semi_sync::is_on(semi_sync::source_flag(server)), || {
                    format!("commits on {pod} do not wait for replicas")
                })
            }
            Self::SemiSyncReplica => passes_if(semi_sync::is_replica_active(server), || {
                format!("{pod} does not acknowledge received transactions yet")
            }),
            Self::EnoughAcks => has_enough_acks(pod, server),
        })
    }
}

fn is_primary(pod: &str, server: &Server, probed_pods: &ProbedPods<'_>) -> Verdict {
    let role = if server.is_group_member() {
        group::role(server)
    } else {
        topology::role(probed_pods, server)
    };
    match role {
        Role::Primary => Verdict::Passes,
        other @ (Role::Replica | Role::StandbyLeader | Role::Peer | Role::Detached) => {
            Verdict::not_yet(format!("{pod} has the role {}", other.word()))
        }
    }
}

/// The old primary must stay read-only. If it is writable, it was restarted, or another user
/// changed `read_only`.
fn is_fenced(pod: &str, server: &Server) -> Verdict {
    if server.is_writable {
        return Verdict::broken(format!("{pod} is writable again: undo the switchover"));
    }
    Verdict::Passes
}

/// A restart of MariaDB ends the read-only default, and privileged clients then write there again.
fn is_fenced_for_all(pod: &str, server: &Server) -> Verdict {
    if server.is_mariadb()
        && !server.is_on("tx_read_only")
        && !server.is_on("transaction_read_only")
    {
        return Verdict::broken(format!(
            "{pod} accepts writes of privileged users again: it may have restarted"
        ));
    }
    is_fenced(pod, server)
}

/// Whether the replica receives and applies transactions of the new primary.
fn replicates_from(
    pod: &str,
    server: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let from =
        |channel| source(probed_pods, channel).is_some_and(|source| source.name() == primary);
    match server.channels.iter().find(|channel| from(*channel)) {
        None => Verdict::not_yet(format!("{pod} does not replicate from {primary} yet")),
        Some(channel) if channel.is_receiving() && channel.is_applying() => Verdict::Passes,
        Some(channel) if channel.lacks_binary_log() => Verdict::broken(format!(
            "{pod} cannot catch up with {primary} ({})",
            channel.state()
        )),
        Some(channel) => Verdict::not_yet(format!(
            "replication from {primary} to {pod} is not running yet ({})",
            channel.state()
        )),
    }
}

/// Returns the unreplicated transactions of a failed primary, or the reason why they are unknown.
fn unreplicated_transactions(
    pod: &str,
    server: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Result<Gtids, String> {
    let unknown =
        || format!("it is unknown whether {pod} has transactions that {primary} does not have");
    server
        .difference(new_primary(primary, probed_pods)?)
        .ok_or_else(unknown)
}

fn new_primary<'p>(primary: &str, probed_pods: &'p ProbedPods<'_>) -> Result<&'p Server, String> {
    let probed = probed_pods
        .named(primary)
        .ok_or_else(|| format!("pod {primary} not found"))?;
    probed
        .server
        .as_ref()
        .map_err(|why| format!("{primary} does not respond ({why})"))
}

/// A privileged session can write to the old primary in spite of the fence.
fn has_no_errant_transactions(
    pod: &str,
    server: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let new_primary = match new_primary(primary, probed_pods) {
        Ok(found)
            if server
                .executed_gtids()
                .zip(found.executed_gtids())
                .is_some_and(|(own, other)| own.difference(&other).is_some()) =>
        {
            found
        }
        Ok(_) => {
            return Verdict::unknown(format!(
                "the GTIDs of {pod} and {primary} cannot be compared"
            ));
        }
        Err(why) => return Verdict::unknown(why),
    };
    match errant_transactions(new_primary, server) {
        None => Verdict::Passes,
        Some(gtids) => Verdict::broken(format!(
            "{pod} has ACCEPTED WRITES that {primary} does not have, up to {gtids}: stop the \
             client, and copy them from the binary log of {pod}"
        )),
    }
}

/// A failed primary may rejoin only if the new primary has all of its transactions.
fn has_no_unreplicated_transactions(
    pod: &str,
    server: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    match unreplicated_transactions(pod, server, primary, probed_pods) {
        Err(why) => Verdict::unknown(why),
        Ok(missing) if missing.is_empty() => Verdict::Passes,
        Ok(missing) => Verdict::broken(format!(
            "{pod} has transactions that {primary} does not have, and stays read-only without a \
             source: {missing}"
        )),
    }
}

/// Whether enough replicas acknowledge the commits of a server.
fn has_enough_acks(pod: &str, server: &Server) -> Verdict {
    match semi_sync::client_count(server) {
        Some(number) if number >= semi_sync::required_acks(server) => Verdict::Passes,
        Some(number) => Verdict::not_yet(format!(
            "{number} of {} required replicas acknowledge commits of {pod}",
            semi_sync::required_acks(server)
        )),
        None => Verdict::unknown(format!(
            "{pod} does not report how many replicas acknowledge its commits"
        )),
    }
}

/// Whether the candidate of a failover can be made writable. No member may be connected to the
/// failed primary, and the candidate must have executed all transactions that any member has.
fn ready_to_promote(
    pod: &str,
    candidate: &Server,
    from: &str,
    minimum: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    // The announced data loss counts received transactions as safe, but a restart can discard the
    // relay log.
    // <https://dev.mysql.com/doc/refman/8.0/en/replication-options-replica.html#sysvar_relay_log_recovery>
    let planned = candidate.parse_gtids(minimum);
    let discarded =
        planned.and_then(|planned| planned.difference(&candidate.received_and_executed_gtids()?));
    if let Some(discarded) = discarded
        && !discarded.is_empty()
    {
        return Verdict::outdated(format!(
            "the data loss has grown: {pod} no longer has the received transactions {discarded}"
        ));
    }
    has_all_transactions(pod, Some(from), candidate, probed_pods)
}

/// Whether the candidate has executed all transactions of all members, except for a failed primary.
pub(super) fn has_all_transactions(
    pod: &str,
    failed: Option<&str>,
    candidate: &Server,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let from = failed.unwrap_or_default();
    let Some(executed) = candidate.executed_gtids() else {
        return Verdict::unknown(format!("the executed transactions of {pod} are unknown"));
    };
    for probed in probed_pods.except(from) {
        let name = probed.name();
        let server = match &probed.server {
            Ok(server) => server,
            Err(why) => return Verdict::unknown(format!("{name} does not respond ({why})")),
        };
        let is_from =
            |channel| source(probed_pods, channel).is_some_and(|source| source.name() == from);
        if server
            .channels
            .iter()
            .any(|channel| channel.is_receiving() && is_from(channel))
        {
            return Verdict::not_yet(format!("{name} is still connected to {from}"));
        }

        match server
            .received_and_executed_gtids()
            .and_then(|known| known.difference(&executed))
        {
            None => return Verdict::unknown(format!("the transactions of {name} are unknown")),
            Some(missing) if missing.is_empty() => {}
            Some(missing) if name == pod => {
                return Verdict::not_yet(format!("{pod} has not executed {missing} yet"));
            }
            Some(missing) => {
                return Verdict::broken(format!(
                    "{name} has transactions that {pod} does not have: {missing}"
                ));
            }
        }
    }
    Verdict::Passes
}
