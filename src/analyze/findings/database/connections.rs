//! Servers that have few or no connections left. The probe may still get a reserved one.

use crate::analyze::facts::context::SetContext;
use crate::model::{Code, Connections, Finding, Known, Member, Role, Severity, Topology};

/// Pools are often sized close to the limit, so only the last few connections are reported.
const REPORTED_PERCENT: u64 = 95;

pub(crate) fn find(context: &SetContext<'_>, topology: &Topology, findings: &mut Vec<Finding>) {
    for member in &topology.members {
        if context.ordinal_of(&member.pod).is_some() {
            findings.extend(check_limit(member));
        }
    }
}

fn check_limit(member: &Member) -> Option<Finding> {
    let Connections {
        used,
        limit,
        setting,
    } = member.connections?;
    if u64::from(used) * 100 < u64::from(limit) * REPORTED_PERCENT {
        return None;
    }

    let severity =
        Severity::critical_if(used >= limit && member.role == Known::Value(Role::Primary));
    let predicate = format!("uses {used} of {limit} connections ({setting})");
    let finding = Finding::new(severity, Code::ConnectionsExhausted, &member.pod, predicate);
    Some(finding.why("at the limit, new clients are rejected"))
}
