//! Replicas with a configured delay. They get the new source, and no step waits until they apply a
//! transaction.
//! <https://dev.mysql.com/doc/refman/8.0/en/replication-delayed.html>

use super::exchange::has_gtids;
use crate::engine_api::PromotionRequest;
use crate::engine_api::replication::{self, Responding};
use crate::engines::mysql::channel::Channel;
use crate::engines::mysql::server::Server;
use crate::model::{Objection, Rule};
use crate::phrase::{Text, text};
use crate::plan::Step;

/// MySQL keeps the relay log as long as one of the two threads runs.
const REMOVE_DELAY: &str = "START REPLICA; STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO \
    SOURCE_DELAY = 0; START REPLICA";

/// MariaDB cannot change the delay without discarding the relay log.
fn set_delay_of_mariadb(seconds: u64) -> String {
    format!("STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = {seconds}; START SLAVE")
}

fn delay_seconds(server: &Server) -> u64 {
    server
        .channels
        .first()
        .map_or(0, |channel| channel.delay_seconds)
}

pub(super) fn refuse_candidate(name: &str, server: &Server) -> Objection {
    let fix = if server.is_mariadb() {
        format!(
            "remove the delay, which DISCARDS its relay log: `{}`",
            set_delay_of_mariadb(0)
        )
    } else {
        format!("remove the delay: `{REMOVE_DELAY}`")
    };
    let reason = format!(
        "{name} applies transactions with a delay of {}s",
        delay_seconds(server)
    );
    Rule::Replicating
        .permanent(reason)
        .requirement("the candidate must not have a configured delay")
        .fix(fix)
}

/// Refuses a failover because the sibling `name` has more data than the candidate. A delayed one
/// cannot be promoted as it is.
pub(super) fn not_most_advanced(name: &str, server: &Server, reason: String) -> Objection {
    let objection = replication::not_most_advanced(name, reason);
    if !server
        .channels
        .iter()
        .any(Channel::has_delayed_transactions)
    {
        return objection;
    }
    if server.is_mariadb() {
        return objection.fix(format!(
            "use --to {name} after its delay, or DISCARD its relay log: `{}`",
            set_delay_of_mariadb(delay_seconds(server))
        ));
    }
    objection.fix(format!(
        "run `{REMOVE_DELAY}` on {name}, then use --to {name}"
    ))
}

/// Removes the checks from a step that attaches a replica which cannot catch up.
pub(super) fn awaited_if_current(mut step: Step, replica: &Server) -> Step {
    if replica.is_delayed() || replica.has_failed_applier() {
        step.ensures.clear();
    }
    step
}

pub(super) fn notes(
    request: &PromotionRequest<'_>,
    siblings: &[Responding<'_, Server>],
) -> Vec<Text> {
    let mut notes = Vec::new();
    for (member, server) in siblings {
        if !server.is_delayed() {
            continue;
        }
        let risk = if !has_gtids(server) {
            "; its applied position is invalid for that long, so it needs a rebuild if it loses \
             its relay log meanwhile, as by a change of its delay"
        } else if request.exchange.is_some() || server.is_mariadb() {
            "; it may need a rebuild if the new binary log does not reach back that far"
        } else {
            ""
        };
        notes.push(text!(
            "{} keeps its delay of {}s, and is not awaited{risk}",
            member.pod.name,
            delay_seconds(server)
        ));
    }
    notes
}
