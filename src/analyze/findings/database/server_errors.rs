//! Errors that a working server keeps logging. They are quoted, and nothing is concluded from them:
//! a client may have caused them, or chosen their words.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};

use crate::analyze::WorkingServer;
use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::findings::log::{ServerState, repeated_error};
use crate::engines;
use crate::model::{Code, Excerpt, Finding, Known, Member, Pod, Role, Severity, Topology};
use crate::phrase::duration;

/// An error is over once it has not been logged for this long.
const WINDOW: SignedDuration = SignedDuration::from_mins(5);

/// For this long after a member has become ready, the others may still be reconnecting to it.
const SETTLING: SignedDuration = SignedDuration::from_secs(20);

/// The servers whose recent logs are worth reading, the primaries first.
pub(crate) fn working_servers(
    database: &DatabaseContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Vec<WorkingServer> {
    let now = database.first().index.now();
    // The two members whose readiness has changed last.
    let mut changes: Vec<(Timestamp, &Pod)> = database
        .pods()
        .filter_map(|pod| Some((pod.condition("Ready")?.since?, pod)))
        .collect();
    changes.sort_by_key(|(at, _)| Reverse(*at));
    changes.truncate(2);
    // The servers log what a run does to them.
    let has_run = database.sets.iter().any(SetContext::has_run);
    let (Some(engine), false) = (engines::by_name(engine), has_run) else {
        return Vec::new();
    };

    let mut servers = Vec::new();
    for set in &database.sets {
        for pod in set.pods().filter(|pod| topology.has_role(&pod.name())) {
            // Sentinels log what happens to the servers that they watch.
            if topology.is_peer_cluster() && engines::runs_sentinel(pod) {
                continue;
            }
            if let Some(container) = engines::container(engine, set.workload, pod, None)
                && let Some(since) = counted_since(pod, &changes, now)
                && since < now
            {
                servers.push(WorkingServer {
                    pod: pod.clone(),
                    container,
                    since,
                });
            }
        }
    }
    servers.sort_by_key(|server| topology.primaries().all(|one| one.pod != server.pod.name()));
    servers
}

/// The time from which the errors of a server count: it is ready, and the others have settled.
fn counted_since(pod: &Pod, changes: &[(Timestamp, &Pod)], now: Timestamp) -> Option<Timestamp> {
    let mut limits = vec![now.checked_sub(WINDOW).ok()?];
    for (at, changed) in changes {
        if changed.meta.uid == pod.meta.uid {
            limits.push(*at);
        } else {
            limits.extend(at.checked_add(SETTLING).ok());
        }
    }
    limits.into_iter().max()
}

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let has_no_route = |primary: &Member| {
        let routes = database.routes();
        let found = routes.to(&primary.pod);
        found.value().is_some_and(|all| all.exclusive.is_empty())
    };
    for pod in context.pods() {
        let Some((log, since)) = context.index.recent_log(pod) else {
            continue;
        };
        let member = topology.member(&pod.name());
        let sessions = member.and_then(|one| one.sessions.value());
        let server = ServerState {
            may_get_writes: member.is_some_and(|one| one.role == Known::Value(Role::Replica))
                && topology.primaries().any(has_no_route),
            has_clients: sessions.is_none_or(|sessions| sessions.total() > 0),
            address: pod.ip.as_deref().unwrap_or_default(),
        };
        let Some(error) = repeated_error(log, server) else {
            continue;
        };

        let seconds = context.index.now().duration_since(since).as_secs();
        let predicate = "keeps logging an error";
        let mut finding = Finding::new(Severity::Warning, Code::ErrorsRepeat, pod, predicate)
            .evidence(format!(
                "{} times in the last {}",
                error.count,
                duration(seconds)
            ));
        finding.quotes.push(Excerpt {
            pod: pod.name(),
            source: error.source,
            text: error.text,
        });
        findings.push(finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_count_from_the_own_readiness_and_a_while_after_that_of_others() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let [own, other] = ["own", "other"].map(|uid| {
            let mut pod = Pod::default();
            pod.meta.uid = uid.into();
            pod
        });
        let since = |changes: &[(Timestamp, &Pod)]| counted_since(&own, changes, at(1000));

        assert_eq!(since(&[(at(990), &own)]), Some(at(990)));
        assert_eq!(since(&[(at(990), &own), (at(900), &other)]), Some(at(990)));
        assert_eq!(since(&[(at(950), &other), (at(900), &own)]), Some(at(970)));
        assert_eq!(since(&[(at(100), &own)]), Some(at(700)));
    }
}
