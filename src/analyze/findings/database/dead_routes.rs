//! Services for clients that lead to no pod, or to a port without a server.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::route::{POD_NAME_LABEL, is_for_writes, is_named_for_reads};
use crate::engine_api::clients::Observation;
use crate::model::{
    Change, Code, Finding, Pod, Resource, Service, ServicePort, Severity, Subject, Topology,
};

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    // A run may take the clients away on purpose.
    if context.has_run() {
        return;
    }
    let serving = topology.serving().next();
    let serves =
        |pod: &&Pod| pod.is_ready() && serving.is_none_or(|member| member.pod == pod.name());
    let Some(pod) = context.pods().find(serves) else {
        return;
    };

    for service in context
        .index
        .services_selecting(context.namespace(), &pod.meta.labels)
    {
        // The clients of a headless Service choose the port themselves.
        if !service.is_headless() && !is_named_for_reads(service, &pod.meta.name) {
            findings.extend(wrong_port(context, service, pod));
        }
    }
    if findings
        .iter()
        .all(|finding| finding.code != Code::WritesUnrouted)
    {
        let services = context.index.services_in(context.namespace());
        findings.extend(
            services
                .iter()
                .find_map(|service| wrong_selector(database, context, topology, service, pod)),
        );
    }
}

fn is_named_after_set(context: &SetContext<'_>, service: &Service) -> bool {
    let suffix = service
        .meta
        .name
        .strip_prefix(context.workload.meta.name.as_str());
    matches!(suffix, Some("" | "-service" | "-svc"))
}

fn declared_ports(pod: &Pod) -> BTreeSet<u16> {
    pod.containers
        .iter()
        .flat_map(|container| &container.ports)
        .copied()
        .collect()
}

pub(super) fn unrouted(service: &Service, predicate: &str) -> Finding {
    let subject = Subject::Service(service.meta.name.clone());
    Finding::new(Severity::Critical, Code::WritesUnrouted, subject, predicate)
        .why("its clients cannot connect")
}

fn listening_ports(context: &SetContext<'_>, pod: &Pod) -> BTreeSet<u16> {
    let mut listening = BTreeSet::new();
    for observation in Observation::all(context.index.outputs(pod)) {
        if let Observation::Listens(port) | Observation::Loopback(port) = observation {
            listening.insert(port);
        }
    }
    listening
}

fn wrong_port(context: &SetContext<'_>, service: &Service, pod: &Pod) -> Option<Finding> {
    let listening = listening_ports(context, pod);
    // A server may listen on ports that its pod does not declare.
    let is_dead = |port: &&ServicePort| match port.target_in(&pod.containers) {
        Some(target) => !listening.is_empty() && !listening.contains(&target),
        None => true,
    };
    let declared = declared_ports(pod);
    let open = if listening.is_empty() {
        &declared
    } else {
        &listening
    };

    // Charts also list the ports of features that are off. So a port counts only if the pod has a
    // server for it, or if it is the only way into the database.
    let is_only_way = service.ports.len() == 1
        && (is_named_after_set(context, service) || is_for_writes(service));
    let port = service
        .ports
        .iter()
        .filter(is_dead)
        .find(|port| is_only_way || open.contains(&port.port))?;
    let right = open
        .get(&port.port)
        .or_else(|| open.iter().exactly_one().ok())
        .or_else(|| open.intersection(&declared).exactly_one().ok());
    let retarget = right.map(|target| {
        context.change(Change::Retarget {
            service: service.meta.name.clone(),
            port: port.port,
            target: *target,
        })
    });
    Some(
        unrouted(service, "leads to a wrong port")
            .evidence(format!(
                "{} has no server on its targetPort {}",
                pod.meta.name, port.target
            ))
            .option("set the port of the server, also in the manifest", retarget),
    )
}

/// The Service may belong to a proxy, whose pods a snapshot lacks. So its endpoints decide.
fn wrong_selector(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    service: &Service,
    pod: &Pod,
) -> Option<Finding> {
    if !is_named_after_set(context, service)
        || service.is_headless()
        || is_for_writes(service)
        || service.selector.contains_key(POD_NAME_LABEL)
        || !context.index.has_read(Resource::Endpoints)
        || database.pods().any(|member| service.selects(member))
    {
        return None;
    }
    let (key, value) = service
        .selector
        .iter()
        .find(|(key, value)| pod.meta.labels.get(*key) != Some(*value))?;
    let mut open = declared_ports(pod);
    open.extend(listening_ports(context, pod));
    let has_port = service
        .ports
        .iter()
        .filter_map(|port| port.target_in(&pod.containers))
        .any(|target| open.contains(&target));
    let has_endpoint = context.index.snapshot().endpoints.iter().any(|endpoint| {
        endpoint.service == service.meta.name && endpoint.namespace == service.meta.namespace
    });
    if has_endpoint || !has_port {
        return None;
    }

    let finding = unrouted(service, "selects no pod")
        .evidence(format!("{} lacks the label {key}={value}", pod.meta.name));
    // With the labels of the StatefulSet, replicas would get writes.
    let own = &context.workload.selector.labels;
    if own.is_empty() || database.replicas() > 1 && !topology.is_peer_cluster() {
        return Some(finding.option("correct its selector", None));
    }
    let mut labels: BTreeMap<_, _> = service
        .selector
        .keys()
        .map(|key| (key.clone(), None))
        .collect();
    labels.extend(
        own.iter()
            .map(|(key, value)| (key.clone(), Some(value.clone()))),
    );
    let select = context.change(Change::Select {
        service: service.meta.name.clone(),
        labels,
    });
    Some(finding.option(
        "unless it is for a proxy, select the members, also in the manifest",
        select,
    ))
}
