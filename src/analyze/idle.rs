//! Members that run without serving.

use super::context::{OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use super::replication::pod_finding;
use crate::model::{Code, Known, Member, Role, Severity, Topology};

/// Findings about a database because of which members do not serve.
const EXPLAIN_IDLE_MEMBERS: [Code; 4] =
    [Code::NoPrimary, Code::MemberNotServing, Code::MembersChanging, Code::UnfinishedRun];

/// The states in which a member copies the data: of Redis, Group Replication and MongoDB.
const SYNCING: [&str; 3] = ["syncing", "recovering", "STARTUP2"];

/// In an older pod, a sync may be failing again and again.
const FIRST_SYNC_SECONDS: i64 = 30 * 60;

/// The note for a new pod that copies the data.
pub(super) fn first_sync(
    context: &SetContext<'_>,
    ordinal: Option<&OrdinalContext<'_>>,
    member: &Member,
) -> Option<RawFinding> {
    let state = state_of(member).filter(|state| SYNCING.contains(state))?;
    context.index.seconds_since(ordinal?.pod?.meta.created).filter(|age| *age < FIRST_SYNC_SECONDS)?;
    Some(pod_finding(Severity::Note, Code::MembersChanging, member, format!("is catching up: {state}")))
}

fn state_of(member: &Member) -> Option<&str> {
    member.shown_as.as_deref().or(member.replication.as_deref())
}

/// Reports members that run without serving, unless a finding explains that: their readiness probes often pass.
pub(super) fn find(context: &SetContext<'_>, topology: &Topology, findings: &mut Findings) {
    let is_idle = |member: &&Member| member.role == Known::Value(Role::Detached);
    let severity =
        if topology.members.iter().all(|one| is_idle(&one)) { Severity::Critical } else { Severity::Warning };
    for member in topology.members.iter().filter(is_idle).filter(|member| member.stores_data != Known::Value(false)) {
        let subject = Kind::Pod.subject(&member.pod);
        let explains = |RawFinding { finding, .. }: &RawFinding| {
            finding.subject == subject && finding.code != Code::PodNotReady
                || EXPLAIN_IDLE_MEMBERS.contains(&finding.code) && !finding.subject.starts_with("pod/")
        };
        if context.ordinal_of(&member.pod).is_some_and(|ordinal| ordinal.wanted) && !findings.0.iter().any(explains) {
            let state = state_of(member).unwrap_or("it is neither the primary nor a replica");
            let finding =
                pod_finding(severity, Code::MemberNotServing, member, format!("runs without serving: {state}"));
            let note = first_sync(context, context.ordinal_of(&member.pod), member);
            findings.add(note.unwrap_or_else(|| finding.why("it is no copy of the current data")));
        }
    }
}
