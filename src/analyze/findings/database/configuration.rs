//! Replicas that a failover would turn into a primary with another configuration.

use itertools::Itertools;

use crate::analyze::facts::context::SetContext;
use crate::model::{
    Applies, Code, Configuration, Finding, Member, PodName, Request, Role, Severity, Subject,
    Topology, entry_names,
};
use crate::phrase::list;

pub(crate) fn find(context: &SetContext<'_>, topology: &Topology, findings: &mut Vec<Finding>) {
    // A run changes one member after the other.
    if context.has_active_run() {
        return;
    }
    for member in &topology.members {
        if context.ordinal_of(&member.pod).is_none() {
            continue;
        }
        let Some(own) = topology.configuration_of(&member.pod) else {
            continue;
        };
        findings.extend(pending(&member.pod, own));
        if member.role.value() == Some(&Role::Replica)
            && let Some(primary) = primary_of(topology, &member.pod)
            && let Some(wanted) = topology.configuration_of(&primary.pod)
        {
            findings.extend(differs(context, primary, wanted, &member.pod, own));
        }
    }
}

/// The only primary, or the peer that leads the shard of a replica.
fn primary_of<'t>(topology: &'t Topology, replica: &PodName) -> Option<&'t Member> {
    if let Ok(primary) = topology.primaries().exactly_one() {
        return Some(primary);
    }
    topology.members.iter().find(|member| {
        member.role.value() == Some(&Role::Peer)
            && member
                .followers
                .iter()
                .flatten()
                .any(|name| name == replica.as_str())
    })
}

fn pending(member: &PodName, own: &Configuration) -> Option<Finding> {
    let keys = own.keys_with(|entry| entry.is_pending);
    if keys.is_empty() {
        return None;
    }
    let finding = Finding::new(
        Severity::Note,
        Code::ConfigurationPending,
        Subject::Pod(member.clone()),
        "has configuration changes that are not in effect",
    );
    Some(
        finding
            .evidence(list(&entry_names(&keys)))
            .why("the next restart activates them"),
    )
}

fn differs(
    context: &SetContext<'_>,
    source: &Member,
    wanted: &Configuration,
    replica: &PodName,
    own: &Configuration,
) -> Option<Finding> {
    let primary = &source.pod;
    let differences = wanted.differences(own);
    if differences.is_empty() {
        return None;
    }
    // A replica may be tuned for its own clients.
    let severity = if differences.iter().any(|one| one.is_set_on_primary) {
        Severity::Warning
    } else {
        Severity::Note
    };
    let mut finding = Finding::new(
        severity,
        Code::ConfigurationDiffers,
        Subject::Pod(replica.clone()),
        format!("is configured differently from the primary {primary}"),
    )
    .evidence(list(&entry_names(differences.iter().map(|one| &one.key))))
    .why("configuration does not replicate, so a failover would change it");
    // A shard has no repair.
    if source.role.value() == Some(&Role::Primary)
        && differences
            .iter()
            .any(|one| one.is_set_on_primary && one.applies != Applies::Never)
    {
        let request = Request::Promote {
            database: context.workload.name(),
            to: Some(primary.clone()),
        };
        finding = finding.option(
            format!("if the values of {primary} are right, copy them to the replicas"),
            context.plugin(request),
        );
    }
    Some(finding)
}
