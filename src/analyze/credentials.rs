//! Servers that require a login for which their container has no credentials. They are not broken, so this is only a note.

use std::collections::BTreeSet;

use super::context::DatabaseContext;
use super::findings::Findings;
use super::names;
use crate::model::{Answer, Code, Finding, Member, Recognised, Severity, Topology};

/// The container without credentials, if the role of a member is unknown for that reason.
pub(super) fn missing_in<'a>(database: &DatabaseContext<'a>, member: &Member) -> Option<&'a str> {
    let why = member.role.why()?;
    let pod = database.ordinal_of(&member.pod)?.pod?;
    let is_reason = |answer: &&Answer| matches!(answer, Answer::Failed(reason) if why.contains(reason.as_str()));
    let answers = database.first().index.outputs(pod).map(|output| &output.answer);
    answers.filter(is_reason).find_map(Answer::container_without_credentials)
}

/// Reports them once for the database.
pub(super) fn find(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Findings,
) {
    let locked = |member: &Member| Some((member.pod.to_string(), missing_in(database, member)?));
    let (pods, containers): (Vec<String>, BTreeSet<&str>) = topology.members.iter().filter_map(locked).unzip();
    let unknown = match pods.as_slice() {
        [] => return,
        all if all.len() == topology.members.len() => "roles".to_owned(),
        [one] => format!("role of {one}"),
        several => format!("roles of {}", names::list(several)),
    };
    let containers = Vec::from_iter(containers).join(" or ");
    findings.add(
        Finding::new(
            Severity::Note,
            Code::CredentialsMissing,
            database.first().workload.database_name(),
            format!("no credentials for {} in container {containers}: {unknown} unknown", recognised.title),
        )
        .why("the server requires a login; unknown counts as unsafe, so changes are refused"),
    );
}
