//! Evaluates the checks of a switchover or failover.

use crate::engine::ProbeAnswers;
use crate::engines::mysql::findings::errant_transactions;
use crate::engines::mysql::history::Gtids;
use crate::engines::mysql::probed_pod::{ProbedPod, source};
use crate::engines::mysql::server::Server;
use crate::engines::mysql::{group, read_pods, semi_sync, topology};
use crate::model::{Role, Verdict};
use crate::plan::{Check, EngineCheck};

/// Builds a check of this engine.
pub(super) fn check(code: &str, params: &[(&str, &str)], description: String) -> Check {
    Check::Engine(EngineCheck::new(code, params, description))
}

/// Evaluates a check of a switchover; `None` for any other check.
pub(in crate::engines::mysql) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Option<Verdict> {
    let judge: fn(&EngineCheck, &Server, &[ProbedPod<'_>]) -> Verdict = match check.code.as_str() {
        "primary" => is_primary,
        "fenced" => is_fenced,
        "replicates-from" => replicates_from,
        "ready-to-promote" => ready_to_promote,
        "all-transactions" => |check, server, all| has_all_transactions(check.param("pod"), None, server, all),
        "fully-replicated" => has_no_unreplicated_transactions,
        "rejoined" => has_rejoined,
        "semi-sync-source" => is_semi_sync_source,
        "semi-sync-replica" => is_semi_sync_replica,
        "fenced-for-all" => is_fenced_for_all,
        "no-errant" => has_no_errant_transactions,
        "enough-acks" => has_enough_acks,
        _ => return None,
    };
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let pod = check.param("pod");
    let Some(probed) = probed_pods.iter().find(|one| one.name() == pod) else {
        return Some(Verdict::unknown(format!("pod {pod} not found")));
    };
    Some(match &probed.server {
        Ok(server) => judge(check, server, &probed_pods),
        Err(why) => Verdict::unknown(format!("{pod} does not respond ({why})")),
    })
}

fn is_primary(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let role = if server.is_group_member() { group::role(server) } else { topology::role(probed_pods, server) };
    match role {
        Role::Primary => Verdict::Holds,
        other @ (Role::Replica | Role::StandbyLeader | Role::Peer | Role::Detached) => {
            Verdict::not_yet(format!("{} has the role {}", check.param("pod"), other.word()))
        }
    }
}

/// The old primary must stay read-only. If it is writable, it was restarted, or another user changed `read_only`.
fn is_fenced(check: &EngineCheck, server: &Server, _probed_pods: &[ProbedPod<'_>]) -> Verdict {
    if server.is_writable {
        return Verdict::broken(format!("{} is writable again: undo the switchover", check.param("pod")));
    }
    Verdict::Holds
}

/// A restart of MariaDB ends the read-only default, and privileged clients then write there again.
fn is_fenced_for_all(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    if server.is_mariadb() && !server.is_on("tx_read_only") && !server.is_on("transaction_read_only") {
        return Verdict::broken(format!(
            "{} accepts writes of privileged users again: it may have restarted",
            check.param("pod")
        ));
    }
    is_fenced(check, server, probed_pods)
}

/// Whether the replica receives and applies transactions of the new primary.
fn replicates_from(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (pod, primary) = (check.param("pod"), check.param("primary"));
    if server.is_writable {
        return Verdict::broken(format!("{pod} is writable, although {primary} is the primary"));
    }
    let from = |channel| source(probed_pods, channel).is_some_and(|source| source.name() == primary);
    match server.channels.iter().find(|channel| from(*channel)) {
        None => Verdict::not_yet(format!("{pod} does not replicate from {primary} yet")),
        Some(channel) if channel.is_receiving() && channel.is_applying() => Verdict::Holds,
        Some(channel) => {
            Verdict::not_yet(format!("replication from {primary} to {pod} is not running yet ({})", channel.state()))
        }
    }
}

/// Returns the unreplicated transactions of a failed primary, or the reason why they are unknown.
fn unreplicated_transactions(
    check: &EngineCheck,
    server: &Server,
    probed_pods: &[ProbedPod<'_>],
) -> Result<Gtids, String> {
    let primary = check.param("primary");
    let unknown =
        || format!("it is unknown whether {} has transactions that {primary} does not have", check.param("pod"));
    server.difference(new_primary(check, probed_pods)?).ok_or_else(unknown)
}

fn new_primary<'p>(check: &EngineCheck, probed_pods: &'p [ProbedPod<'_>]) -> Result<&'p Server, String> {
    let primary = check.param("primary");
    let probed =
        probed_pods.iter().find(|one| one.name() == primary).ok_or_else(|| format!("pod {primary} not found"))?;
    probed.server.as_ref().map_err(|why| format!("{primary} does not respond ({why})"))
}

/// A privileged session can write to the old primary in spite of the fence.
fn has_no_errant_transactions(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (pod, primary) = (check.param("pod"), check.param("primary"));
    let new_primary = match new_primary(check, probed_pods) {
        Ok(found)
            if server
                .executed_gtids()
                .zip(found.executed_gtids())
                .is_some_and(|(own, other)| own.difference(&other).is_some()) =>
        {
            found
        }
        Ok(_) => return Verdict::unknown(format!("the GTIDs of {pod} and {primary} cannot be compared")),
        Err(why) => return Verdict::unknown(why),
    };
    match errant_transactions(new_primary, server) {
        None => Verdict::Holds,
        Some(gtids) => Verdict::broken(format!(
            "{pod} has ACCEPTED WRITES that {primary} does not have, up to {gtids}: stop the client, and copy them from the binary log of {pod}"
        )),
    }
}

/// A failed primary may rejoin only if the new primary has all of its transactions.
fn has_no_unreplicated_transactions(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    match unreplicated_transactions(check, server, probed_pods) {
        Err(why) => Verdict::unknown(why),
        Ok(missing) if missing.is_empty() => Verdict::Holds,
        Ok(missing) => {
            let (pod, primary) = (check.param("pod"), check.param("primary"));
            Verdict::broken(format!(
                "{pod} has transactions that {primary} does not have, and must be re-cloned: {missing}"
            ))
        }
    }
}

/// Whether a failed primary replicates again, or stays read-only because it has unreplicated transactions.
fn has_rejoined(check: &EngineCheck, server: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    match unreplicated_transactions(check, server, probed_pods) {
        Ok(missing) if !missing.is_empty() => is_fenced(check, server, probed_pods),
        Ok(_) | Err(_) => replicates_from(check, server, probed_pods),
    }
}

/// Whether semi-synchronous replication is enabled on the server.
fn is_semi_sync_source(check: &EngineCheck, server: &Server, _probed_pods: &[ProbedPod<'_>]) -> Verdict {
    if semi_sync::is_on(semi_sync::source_flag(server)) {
        return Verdict::Holds;
    }
    Verdict::not_yet(format!("commits on {} do not wait for replicas", check.param("pod")))
}

/// Whether the replica acknowledges received transactions.
fn is_semi_sync_replica(check: &EngineCheck, server: &Server, _probed_pods: &[ProbedPod<'_>]) -> Verdict {
    if semi_sync::is_replica_active(server) {
        return Verdict::Holds;
    }
    Verdict::not_yet(format!("{} does not acknowledge received transactions yet", check.param("pod")))
}

/// Whether enough replicas acknowledge the commits of a server.
fn has_enough_acks(check: &EngineCheck, server: &Server, _probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let pod = check.param("pod");
    match semi_sync::client_count(server) {
        Some(number) if number >= semi_sync::required_acks(server) => Verdict::Holds,
        Some(number) => Verdict::not_yet(format!(
            "{number} of {} required replicas acknowledge commits of {pod}",
            semi_sync::required_acks(server)
        )),
        None => Verdict::unknown(format!("{pod} does not report how many replicas acknowledge its commits")),
    }
}

/// Whether the candidate of a failover can be made writable. No member may be connected to the failed primary, and the
/// candidate must have executed all transactions that any member has.
fn ready_to_promote(check: &EngineCheck, candidate: &Server, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let pod = check.param("pod");
    // The announced data loss counts received transactions as safe, but a restart can discard the relay log.
    let planned = candidate.parse_gtids(check.param(EngineCheck::MINIMUM));
    let discarded = planned.and_then(|planned| planned.difference(&candidate.received_and_executed_gtids()?));
    if let Some(discarded) = discarded.filter(|discarded| !discarded.is_empty()) {
        return Verdict::broken(format!(
            "the data loss has grown: {pod} no longer has the received transactions {discarded}; run `undo`, then start a new failover"
        ));
    }
    has_all_transactions(pod, Some(check.param("from")), candidate, probed_pods)
}

/// Whether the candidate has executed all transactions of all members, except for a failed primary.
pub(super) fn has_all_transactions(
    pod: &str,
    failed: Option<&str>,
    candidate: &Server,
    probed_pods: &[ProbedPod<'_>],
) -> Verdict {
    let from = failed.unwrap_or_default();
    let Some(executed) = candidate.executed_gtids() else {
        return Verdict::unknown(format!("the executed transactions of {pod} are unknown"));
    };
    for probed in probed_pods.iter().filter(|one| one.name() != from) {
        let name = probed.name();
        let server = match &probed.server {
            Ok(server) => server,
            Err(why) => return Verdict::unknown(format!("{name} does not respond ({why})")),
        };
        let is_from = |channel| source(probed_pods, channel).is_some_and(|source| source.name() == from);
        if server.channels.iter().any(|channel| channel.is_receiving() && is_from(channel)) {
            return Verdict::not_yet(format!("{name} is still connected to {from}"));
        }
        match server.received_and_executed_gtids().and_then(|known| known.difference(&executed)) {
            None => return Verdict::unknown(format!("the transactions of {name} are unknown")),
            Some(missing) if missing.is_empty() => {}
            Some(missing) if name == pod => return Verdict::not_yet(format!("{pod} has not executed {missing} yet")),
            Some(missing) => {
                return Verdict::broken(format!("{name} has transactions that {pod} does not have: {missing}"));
            }
        }
    }
    Verdict::Holds
}
