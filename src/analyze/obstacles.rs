//! Servers that could not be queried. They are not known to be broken, so this is only a note.

use std::collections::BTreeMap;

use super::context::DatabaseContext;
use super::findings::Findings;
use super::names;
use crate::model::{Code, Finding, Obstacle, Recognised, Severity, Topology};

/// Reports each obstacle once for the database.
pub(super) fn find(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Findings,
) {
    let mut pods: BTreeMap<&Obstacle, Vec<String>> = BTreeMap::new();
    for (obstacle, member) in topology.members.iter().filter_map(|member| Some((member.obstacle.as_ref()?, member))) {
        pods.entry(obstacle).or_default().push(member.pod.to_string());
    }
    for (obstacle, pods) in pods {
        let unknown = match pods.as_slice() {
            all if all.len() == topology.members.len() => "roles".to_owned(),
            [one] => format!("role of {one}"),
            several => format!("roles of {}", names::list(several)),
        };
        let (code, what, why) = match obstacle {
            Obstacle::NoCredentials(container) => (
                Code::CredentialsMissing,
                format!("no credentials for {} in container {container}", recognised.title),
                "the server requires a login",
            ),
            Obstacle::NoProgram { .. } => {
                (Code::NotRead, obstacle.to_string(), "the query needs it, and the server may be well")
            }
            Obstacle::Forbidden => (
                Code::NotRead,
                "missing permission to create pods/exec".to_owned(),
                "the servers are queried inside their pods, and may be well",
            ),
        };
        let subject = database.first().workload.database_name();
        let finding = Finding::new(Severity::Note, code, subject, format!("{what}: {unknown} unknown"));
        findings.add(finding.why(format!("{why}; unknown counts as unsafe, so changes are refused")));
    }
}
