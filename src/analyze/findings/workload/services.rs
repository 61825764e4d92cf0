//! The governing Service and the DNS names of the pods.

use crate::analyze::POD_NAME_LABEL;
use crate::analyze::facts::context::SetContext;
use crate::analyze::facts::leadership::is_disconnected;
use crate::analyze::facts::rows;
use crate::model::{Code, Finding, Resource, Service, Severity, Subject, Topology, Verb};

pub(crate) fn find(context: &SetContext<'_>, topology: &Topology, findings: &mut Vec<Finding>) {
    if !context.index.has_read(Resource::Services) {
        return;
    }
    let name = context.workload.service.as_str();
    let finding = |severity, code, predicate: &str| {
        Finding::new(severity, code, Subject::Service(name.to_owned()), predicate)
    };
    // An only member has no peer that would need its name.
    let is_alone = context.workload.replicas <= 1 && topology.members.len() <= 1;
    let has_names = context.service.is_some_and(Service::is_headless);
    if is_alone && !has_names && !uses_missing_name(context, topology) {
        return;
    }
    if name.is_empty() {
        findings.push(
            Finding::new(
                Severity::Note,
                Code::ServiceMissing,
                context.workload,
                "has no governing Service",
            )
            .why("its pods have no DNS names of their own"),
        );
        return;
    }
    // Many charts and operators never use the DNS names of their pods.
    let severity = |is_needed| {
        if is_needed {
            Severity::Warning
        } else {
            Severity::Note
        }
    };
    let Some(service) = context.service else {
        // A member that is not ready may be waiting for the name of another one.
        let may_wait = context.workload.replicas > 1
            && context
                .desired_ordinals()
                .any(|ordinal| !ordinal.is_ready())
            || has_unreachable_primary(topology);
        findings.push(
            finding(
                severity(may_wait || uses_missing_name(context, topology)),
                Code::ServiceMissing,
                "does not exist",
            )
            .why(
                "it is the governing Service: without it, members cannot find each other by DNS \
                 name",
            ),
        );
        return;
    };
    if !service.is_headless() {
        findings.push(
            finding(
                severity(uses_missing_name(context, topology)),
                Code::ServiceNotHeadless,
                "is not headless",
            )
            .why(
                "it is the governing Service: without clusterIP: None, only some DNS servers \
                 resolve the names of its pods",
            ),
        );
        return;
    }
    if selects_nothing(context) {
        findings.push(
            finding(
                Severity::Warning,
                Code::ServiceSelectsNothing,
                "selects no pod of the StatefulSet",
            )
            .why("it is the governing Service: no pod has a DNS name")
            .next(context.read(Verb::Describe, "service {}", &[&name])),
        );
        return;
    }
    // A Service that is the address of the writers leaves out the replicas on purpose.
    let is_for_primary = context.service.is_some_and(|service| {
        let selected = service.selector.get(POD_NAME_LABEL);
        let mut primaries = topology.primaries();
        primaries.any(|primary| Some(&primary.pod.0) == selected)
    });
    if !is_for_primary || uses_missing_name(context, topology) {
        report_missing_dns(context, findings);
    }
}

/// Whether a member is known by, or replicates from, the DNS name of a pod that has none.
pub(crate) fn uses_missing_name(context: &SetContext<'_>, topology: &Topology) -> bool {
    let hosts = || {
        topology
            .members
            .iter()
            .flat_map(|member| member.source.iter().chain(&member.name))
            .chain(&topology.listed_hosts)
    };
    context
        .desired_ordinals()
        .filter(|ordinal| rows::dns(context, ordinal).is_none())
        .any(|ordinal| {
            let name = format!("{}.{}", ordinal.name, context.workload.service);
            hosts().any(|host| host.contains(&name))
        })
}

/// Whether the primary runs, and all other members are disconnected from a source that they do not
/// name.
pub(crate) fn has_unreachable_primary(topology: &Topology) -> bool {
    let cut_off = topology
        .members
        .iter()
        .filter(|member| is_disconnected(member) && member.source.is_none())
        .count();
    cut_off > 0 && topology.primaries().count() == 1 && cut_off + 1 == topology.members.len()
}

/// Endpoints of a Service without a selector are managed by a user or another controller.
fn selects_nothing(context: &SetContext<'_>) -> bool {
    let Some(service) = context
        .service
        .filter(|service| !service.selector.is_empty())
    else {
        return false;
    };
    let by_template = service.selects_labels(&context.workload.template.labels);
    let mut pods = context.pods().peekable();
    if pods.peek().is_none() {
        !by_template
    } else {
        !pods.any(|pod| service.selects_labels(&pod.meta.labels))
    }
}

/// Reports pods without a DNS name. A pod that is not ready has one only if the Service publishes
/// it.
fn report_missing_dns(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let Some(service) = context
        .service
        .filter(|_| context.index.has_read(Resource::Endpoints))
    else {
        return;
    };
    for ordinal in context.desired_ordinals() {
        let running =
            ordinal.is_running() && ordinal.pod.is_some_and(|pod| pod.meta.deleting.is_none());
        let expects_dns = ordinal.is_ready() || (service.publish_not_ready && running);
        if expects_dns && rows::dns(context, ordinal).is_none() {
            findings.push(
                Finding::new(
                    Severity::Warning,
                    Code::NameMissing,
                    &ordinal.name,
                    format!("has no DNS name in service/{}", service.meta.name),
                )
                .why("members and clients cannot resolve its name")
                .next(context.read(
                    Verb::Get,
                    "endpointslices -l kubernetes.io/service-name={}",
                    &[&service.meta.name],
                )),
            );
        }
    }
}
