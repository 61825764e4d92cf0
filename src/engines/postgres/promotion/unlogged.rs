//! Unlogged tables, which are not replicated: a promotion empties them on all members.
//! <https://www.postgresql.org/docs/current/sql-createtable.html#SQL-CREATETABLE-UNLOGGED>

use crate::engine_api::script::probe_argv;
use crate::engine_api::{MemberServer, ProbeAnswers, answer};
use crate::model::{Objection, ObjectionKind, Probe, Rule};
use crate::phrase::{few, name_or_quote};

const PROBE_ID: &str = "postgres-unlogged";

pub(super) const SCRIPT: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../server.sh"),
    include_str!("../require-login.sh"),
    include_str!("list-unlogged-tables.sh")
);

/// Builds the probe for the primary. It connects to every database, so `status` does not run it.
pub(super) fn probe(primary: &MemberServer) -> Probe {
    Probe {
        id: PROBE_ID,
        container: primary.container.clone(),
        argv: probe_argv(SCRIPT, &[]),
    }
}

/// Refuses a switchover if the probe has found tables, or failed. It runs for every plan, but not
/// for the list of candidates.
pub(in crate::engines::postgres) fn check_unlogged_tables(
    answers: &ProbeAnswers<'_>,
) -> Option<Objection> {
    let primary = &answers
        .outputs
        .iter()
        .find(|output| output.id == PROBE_ID)?
        .pod;
    let pod = answers.pods.iter().find(|pod| pod.name() == *primary)?;
    let output = answer::stdout_of(answers.outputs, pod, PROBE_ID);
    let tables = output.and_then(|text| {
        text.trim_end()
            .strip_suffix("end")
            .ok_or_else(|| "incomplete output".to_owned())
    });
    let (kind, reason) = match tables {
        Ok("") => return None,
        Ok(tables) => {
            let tables: Vec<String> = tables.lines().map(name_or_quote).collect();
            (
                ObjectionKind::Permanent,
                format!("{primary} has unlogged tables: {}", few(&tables)),
            )
        }
        Err(why) => (
            ObjectionKind::Unknown,
            format!("the unlogged tables of {primary} are unknown ({why})"),
        ),
    };
    let objection = Rule::Unlogged
        .objection(kind, reason)
        .requirement("a switchover empties all unlogged tables");
    Some(objection.fix("keep their data with `ALTER TABLE ... SET LOGGED`"))
}
