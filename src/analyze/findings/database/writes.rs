//! Services and labels that send writes to another member than the primary.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::role_reset;
use crate::analyze::facts::route::{
    POD_NAME_LABEL, Routes, is_for_writes, is_named_for_reads, is_primary_label,
    is_rather_for_writes, is_role_key, is_without_writers,
};
use crate::engines;
use crate::model::{
    Change, Code, Command, Finding, Member, PodName, Resource, Role, Service, Severity, Subject,
    Topology, Verb,
};

/// A person who tries a replica causes fewer.
const MIN_REFUSED_WRITES: u64 = 5;

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    // The Services of a standby cluster wait for its promotion.
    // With circular replication, a replica accepts the writes.
    if topology.upstream.is_some()
        || topology
            .findings
            .iter()
            .any(|one| one.code == Code::NoPrimary && one.severity == Severity::Warning)
    {
        return;
    }
    let mut primaries = topology.primaries();
    let primary = primaries
        .next()
        .filter(|_| primaries.next().is_none())
        .map(|member| member.pod.as_str());
    // Such a primary may lack the data that clients need.
    let is_doubtful = topology.has_several_clusters()
        || topology
            .findings
            .iter()
            .any(|one| one.code == Code::PrimaryBehind);
    let primary = primary.filter(|_| !is_doubtful);
    // A promotion moves the Service first.
    if let Some(primary) = primary.filter(|_| !context.has_run()) {
        findings.extend(
            find_former_primary(database, context, topology, primary)
                .or_else(|| find_unrouted(context, primary))
                .or_else(|| find_unlisted(context, primary))
                .or_else(|| find_shared(database, context, topology, primary)),
        );
    } else if let Some(primary) = primary.filter(|_| !context.has_active_run()) {
        findings.extend(find_unrouted(context, primary));
    }
    // Few databases need them: the first ordinal is usually the primary.
    let routes = LazyCell::new(|| database.routes());
    let has_led_to_primary = |service: &Service, replica: &OrdinalContext<'_>| {
        topology.has_manual_roles()
            && replica.ordinal == context.workload.first_ordinal
            && primary
                .is_some_and(|primary| was_route(&routes, service, &replica.name, &primary.into()))
    };
    let mut services = BTreeSet::new();
    for ordinal in replicas(context, topology) {
        let labels = context.labels_of(ordinal);
        let misrouted: Vec<&Service> = context
            .index
            .services_selecting(context.namespace(), labels)
            .into_iter()
            .filter(|service| is_for_writes(service) || has_led_to_primary(service, ordinal))
            .collect();
        for service in &misrouted {
            if services.insert(&service.meta.name) {
                let why = if engines::by_name(engine)
                    .is_some_and(|engine| engine.copies.accept_privileged_writes)
                {
                    "its clients cannot write, except privileged users, whose writes do not reach \
                     the primary"
                } else {
                    "its clients cannot write"
                };
                findings.push(misrouted_finding(context, ordinal, service, primary).why(why));
            }
        }
        let label = labels
            .iter()
            .find(|(key, value)| is_primary_label(key, value));
        if let Some((key, value)) = label.filter(|_| misrouted.is_empty()) {
            findings.push(
                Finding::new(
                    Severity::Critical,
                    Code::WritesToReplica,
                    &ordinal.name,
                    format!("is labelled {key}={value} despite being a replica"),
                )
                .why(
                    "clients that select the primary by this label send writes to a read-only \
                     member",
                ),
            );
        }
    }
}

/// Whether a Service that selects a replica was made for the primary: it leads to no other member,
/// and the present primary has no such Service, or only this one is named for writes.
fn was_route(routes: &Routes<'_>, service: &Service, replica: &PodName, primary: &PodName) -> bool {
    let exclusive = |member| {
        routes
            .to(member)
            .value()
            .map_or(&[][..], |route| &route.exclusive)
    };
    exclusive(replica)
        .iter()
        .any(|one| one.meta.name == service.meta.name)
        && !is_named_for_reads(service, primary.as_str())
        && exclusive(primary)
            .iter()
            .all(|route| is_rather_for_writes(service, route))
}

/// Finds a member that is down and still selected for writes, as after a manual failover.
fn find_former_primary(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    primary: &str,
) -> Option<Finding> {
    let present = database.ordinal_of(&primary.into())?;
    let selects_former = |service: &&Service| {
        let is_missed = || {
            present
                .pod
                .is_some_and(|pod| !service.selects_labels(&pod.meta.labels))
        };
        let by_label = || is_missed() && topology.has_manual_roles();
        is_for_writes(service) && (service.selector.contains_key(POD_NAME_LABEL) || by_label())
    };
    let down = || {
        context
            .desired_ordinals()
            .filter(|ordinal| !ordinal.is_ready() && !topology.has_role(&ordinal.name))
    };
    let selected = down().find_map(|ordinal| {
        let services = context
            .index
            .services_selecting(context.namespace(), context.labels_of(ordinal));
        Some((ordinal, services.into_iter().find(selects_former)?))
    });
    let is_first = |one: &&OrdinalContext<'_>| {
        one.ordinal == context.workload.first_ordinal
            && context.ordinal_of(&present.name).is_some()
            && topology.has_manual_roles()
    };
    let former = selected
        .map(|(former, _)| former)
        .or_else(|| down().find(is_first))?;
    let pod = former.name.as_str();
    if let Some(evidence) =
        role_reset::emptiness(database, topology, topology.member(&present.name)?, former)
    {
        let predicate = "is a primary that may have started empty";
        let finding = Finding::new(
            Severity::Critical,
            Code::SeparateCluster,
            Subject::Pod(primary.into()),
            predicate,
        )
        .evidence(evidence);
        let action = format!(
            "keep clients away from {primary}, bring {pod} back, and compare their data before you \
             re-clone either"
        );
        return Some(
            finding
                .why(format!("{pod} may have the only copy of the data"))
                .option(action, None),
        );
    }
    let (_, service) = selected.filter(|_| !former.is_fenced())?;
    let name = service.meta.name.as_str();
    let predicate = "may be the former primary";
    let evidence = format!("service/{name} selects it, but the primary is {primary}");
    let command = service
        .selector
        .contains_key(POD_NAME_LABEL)
        .then(|| select(context, service, primary));
    Some(
        Finding::new(
            Severity::Critical,
            Code::FormerPrimary,
            Subject::Pod(pod.into()),
            predicate,
        )
        .evidence(evidence)
        .why(
            "clients cannot write; if it starts with its old data, it is a second primary and gets \
             their writes",
        )
        .option(
            format!("if {primary} was promoted on purpose, send the clients there"),
            command,
        )
        .option(
            format!(
                "in that case, make {pod} a replica of {primary} before it starts, or re-clone it"
            ),
            None,
        ),
    )
}

/// Finds a Service for writes that belongs to this StatefulSet, and selects no ready pod.
fn find_unrouted(context: &SetContext<'_>, primary: &str) -> Option<Finding> {
    let labels = &context
        .index
        .pod(context.namespace(), primary)
        .filter(|pod| pod.is_ready())?
        .meta
        .labels;
    let template = &context.workload.template.labels;
    let is_role = |key: &String| is_role_key(key) && !template.contains_key(key);
    let is_own = |Service { selector, .. }: &Service| {
        let by_labels = || {
            selector.len() > 1
                && selector
                    .iter()
                    .all(|(key, value)| is_role(key) || template.get(key) == Some(value))
        };
        selector
            .get(POD_NAME_LABEL)
            .map_or_else(by_labels, |pod| context.workload.ordinal_of(pod).is_some())
    };
    let is_unrouted = |service: &&Service| {
        let mut ready = context
            .index
            .pods_in(context.namespace())
            .iter()
            .filter(|pod| pod.is_ready());
        is_for_writes(service)
            && is_own(service)
            && !ready.any(|pod| service.selects_labels(&pod.meta.labels))
    };
    let service = context
        .index
        .services_in(context.namespace())
        .iter()
        .find(is_unrouted)?;
    let name = service.meta.name.as_str();
    let (key, value) = service
        .selector
        .iter()
        .find(|(key, value)| labels.get(*key) != Some(value))?;
    let predicate = "selects no ready pod";
    let evidence = format!("the primary, {primary}, lacks the label {key}={value}");
    let finding = Finding::new(
        Severity::Critical,
        Code::WritesUnrouted,
        Subject::Service(name.to_owned()),
        predicate,
    )
    .evidence(evidence)
    .why("its clients cannot connect");
    let selected = service.selector.get(POD_NAME_LABEL);
    let removed = selected.filter(|pod| {
        context
            .ordinal_of(&pod.as_str().into())
            .is_none_or(|one| !one.wanted)
    });
    let compare = removed.map(|pod| {
        format!(
            "{pod} was removed by a scale-down: keep its PVC, which may have newer data than \
             {primary}"
        )
    });
    let finding = compare
        .into_iter()
        .fold(finding, |finding, action| finding.option(action, None));
    Some(if selected.is_some() {
        finding.option(
            format!("if {primary} has the right data, send the clients there"),
            select(context, service, primary),
        )
    } else {
        finding
    })
}

/// Finds a Service without selector that has the labels of the primary, including its role, but not
/// its address.
fn find_unlisted(context: &SetContext<'_>, primary: &str) -> Option<Finding> {
    let index = context.index;
    let pod = context
        .ordinal_of(&primary.into())?
        .pod
        .filter(|pod| pod.is_ready() && index.has_read(Resource::Endpoints))?;
    let is_route = |service: &&Service| {
        let labels = &service.meta.labels;
        service.selector.is_empty()
            && service.kind != "ExternalName"
            && labels.len() > 1
            && labels
                .iter()
                .any(|(key, value)| is_primary_label(key, value))
            && labels
                .iter()
                .all(|(key, value)| pod.meta.labels.get(key) == Some(value))
    };
    let has_address = |service: &Service| {
        let mut endpoints = index.snapshot().endpoints.iter();
        endpoints.any(|one| {
            one.ready && one.service == service.meta.name && one.namespace == service.meta.namespace
        })
    };
    let service = index
        .services_in(context.namespace())
        .iter()
        .filter(is_route)
        .find(|one| !has_address(one))?;
    let subject = Subject::Service(service.meta.name.clone());
    Some(
        Finding::new(
            Severity::Critical,
            Code::WritesUnrouted,
            subject,
            "leads to no pod",
        )
        .evidence(format!(
            "it has no selector, and nothing has listed the address of the primary, {primary}"
        ))
        .why("its clients cannot connect")
        .option(
            "let the failover manager write its endpoints, or give it its own labels as its \
             selector",
            None,
        ),
    )
}

/// Finds the only way for clients, if it also leads to replicas that have refused their writes.
fn find_shared(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    primary: &str,
) -> Option<Finding> {
    let refusing = || topology.members.iter().filter(|one| one.refused_writes > 0);
    // The clients of a failover manager ask it for the primary.
    if refusing().next().is_none() || !topology.has_manual_roles() {
        return None;
    }
    let pod = context.ordinal_of(&primary.into())?.pod?;
    let routes = database.routes();
    if !routes.to(&pod.name()).value()?.exclusive.is_empty() {
        return None;
    }

    let refused = |service: &Service| -> u64 {
        let is_selected = |member: &&Member| {
            let pod = database.ordinal_of(&member.pod).and_then(|one| one.pod);
            pod.is_some_and(|pod| service.selects(pod))
        };
        let members = refusing().filter(is_selected);
        members
            .map(|one| one.refused_writes)
            .fold(0, u64::saturating_add)
    };
    let services = context
        .index
        .services_selecting(context.namespace(), &pod.meta.labels);
    let service = services.into_iter().find(|service| {
        !service.is_headless()
            && !is_without_writers(service)
            && refused(service) >= MIN_REFUSED_WRITES
    })?;

    let name = service.meta.name.clone();
    let only_primary = context.change(Change::Select {
        service: name.clone(),
        labels: [(POD_NAME_LABEL.to_owned(), Some(primary.to_owned()))].into(),
    });
    let predicate = "leads to the replicas too";
    Some(
        Finding::new(
            Severity::Warning,
            Code::WritesToReplica,
            Subject::Service(name),
            predicate,
        )
        .evidence(format!("they have refused {} writes", refused(service)))
        .why(format!("no Service leads only to the primary, {primary}"))
        .option(
            format!("if its clients write, select only {primary}, also in the manifest"),
            only_primary,
        ),
    )
}

/// The command that points a Service to a pod: it corrects each label of the selector that the pod
/// does not have.
fn select(context: &SetContext<'_>, service: &Service, pod: &str) -> Command {
    let labels = context
        .index
        .pod(context.namespace(), pod)
        .map(|pod| &pod.meta.labels);
    let own = |key: &String| {
        if key == POD_NAME_LABEL {
            Some(pod)
        } else {
            labels?.get(key).map(String::as_str)
        }
    };
    let differing = service
        .selector
        .iter()
        .filter(|(key, value)| own(key) != Some(value));
    let labels = differing
        .map(|(key, _)| (key.clone(), own(key).map(str::to_owned)))
        .collect();
    context.change(Change::Select {
        service: service.meta.name.clone(),
        labels,
    })
}

fn replicas<'s, 'a>(
    context: &'s SetContext<'a>,
    topology: &'s Topology,
) -> impl Iterator<Item = &'s OrdinalContext<'a>> {
    let members = topology
        .members
        .iter()
        .filter(|member| match member.role.value() {
            Some(Role::Detached) => topology.primaries().next().is_some(),
            role => role == Some(&Role::Replica),
        });
    members
        .filter_map(|member| context.ordinal_of(&member.pod))
        .filter(|ordinal| ordinal.pod.is_some())
}

fn misrouted_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    service: &Service,
    primary: Option<&str>,
) -> Finding {
    let name = service.meta.name.as_str();
    let predicate = format!("sends writes to {}, which is a replica", ordinal.name);
    let finding = Finding::new(
        Severity::Critical,
        Code::WritesToReplica,
        Subject::Service(name.to_owned()),
        predicate,
    );
    match primary {
        Some(primary) if service.selector.contains_key(POD_NAME_LABEL) => {
            finding.next(select(context, service, primary))
        }
        _ => finding.next(context.read(Verb::Describe, "service {}", &[&name])),
    }
}
