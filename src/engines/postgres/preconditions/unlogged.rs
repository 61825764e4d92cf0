//! The stop of a primary with unlogged tables. Only a clean shutdown keeps their rows.
//! <https://www.postgresql.org/docs/current/sql-createtable.html#SQL-CREATETABLE-UNLOGGED>

use super::PREPARATION_TIMEOUT;
use super::probe::{self, StopSignal};
use crate::engine_api::{Maintenance, MemberServer, ProbeAnswers};
use crate::engines::postgres::operations;
use crate::model::{Pod, Rule};
use crate::phrase::{Text, duration, few, text};
use crate::plan::{Returns, Step, Undo};

/// The grace period of a pod that ends with its server, in seconds.
const GRACE_SECONDS: u32 = 600;

/// The same for a pod that another process may keep until the end, which prolongs the outage. The
/// kubelet cannot shorten a grace period that has begun.
const SHARED_GRACE_SECONDS: u32 = 120;

/// What the stop of a primary means for its unlogged tables.
enum Outlook {
    NoTables,
    /// With the reason.
    Unknown(String),
    Kept {
        tables: String,
        grace_seconds: u32,
    },
    AtRisk {
        tables: String,
        why: String,
    },
}

fn outlook(answers: &ProbeAnswers<'_>, pod: &Pod) -> Outlook {
    let name = &pod.meta.name;
    let tables = match probe::unlogged_tables(answers, name) {
        Ok(tables) if tables.is_empty() => return Outlook::NoTables,
        Ok(tables) => few(&tables),
        Err(why) => return Outlook::Unknown(why),
    };
    if answers.topology.has_failover_manager() {
        let why = "its failover manager may start it as a standby".to_owned();
        return Outlook::AtRisk { tables, why };
    }

    let has_sidecars = pod.containers.len() > 1;
    let grace_seconds = match probe::stop_signal(answers, name) {
        StopSignal::Direct if !has_sidecars => GRACE_SECONDS,
        StopSignal::Direct | StopSignal::ThroughPlugin => SHARED_GRACE_SECONDS,
        StopSignal::Unknown(parent) => {
            let why = match parent {
                Some(parent) => format!("it runs under {parent}, which may not let it shut down"),
                None => "it is unknown whether it gets the stop signal".to_owned(),
            };
            return Outlook::AtRisk { tables, why };
        }
    };
    Outlook::Kept {
        tables,
        grace_seconds,
    }
}

/// Gives the primary the time for a clean shutdown, or objects if it may not get one.
pub(super) fn keep_tables(
    answers: &ProbeAnswers<'_>,
    pod: &Pod,
    member: &MemberServer,
    returns: Returns,
    planned: &mut Maintenance,
) {
    let name = &pod.meta.name;
    match outlook(answers, pod) {
        Outlook::NoTables => return,
        Outlook::Unknown(_) => {}
        Outlook::Kept { grace_seconds, .. } => planned.grace_seconds = Some(grace_seconds),
        Outlook::AtRisk { tables, why } => {
            let objection = Rule::Unlogged
                .permanent(format!("{name} has unlogged tables ({tables}), and {why}"))
                .requirement("only a clean shutdown and a start as the primary keep their rows")
                .fix("keep their data with `ALTER TABLE ... SET LOGGED`");
            planned.objections.push(objection);
            return;
        }
    }

    // A person who repairs the files may make the server recover on purpose.
    if returns == Returns::Unchanged && !answers.topology.has_failover_manager() {
        let description = format!("check that {name} has kept its unlogged tables");
        let effect = member.poll(description, operations::CHECK_UNLOGGED.with(&[]));
        let undo = Undo::not_needed("it changes no data");
        let step = Step::idempotent(effect, undo, PREPARATION_TIMEOUT);
        planned.verify.push(step);
    }
}

pub(super) fn note(answers: &ProbeAnswers<'_>, pod: &Pod) -> Option<Text> {
    let name = &pod.meta.name;
    let tables = match outlook(answers, pod) {
        Outlook::NoTables => return None,
        // The restart of a pod that is not ready must not wait for its server.
        Outlook::Kept {
            tables,
            grace_seconds,
        } if pod.is_ready() => {
            return Some(text!(
                "{name} gets at least {} to shut down cleanly, which keeps its unlogged tables: \
                 {tables}",
                duration(grace_seconds)
            ));
        }
        Outlook::Kept { tables, .. } | Outlook::AtRisk { tables, .. } => tables,
        Outlook::Unknown(why) => format!("unknown ({why})"),
    };
    let note = text!(
        "if {name} is killed after its grace period, its unlogged tables are emptied: {tables}"
    );
    Some(note.essential())
}
