//! Checks of the Services that lead to the members.

use crate::model::{AddressList, PodName, Resource, Verdict};
use crate::plan::{ObjectRef, RequiredReads, RouteIs};
use crate::planner::Situation;
use crate::planner::parts::clients::no_writes_routed;

pub(super) fn describe(is: &RouteIs) -> String {
    match is {
        RouteIs::Selecting { service, value, .. } => {
            format!("service/{} selects {value}", service.name)
        }
        RouteIs::Addressing { service, to, .. } => format!("service/{service} points to {to}"),
        RouteIs::Reaching { service, member } => format!("service/{service} leads to {member}"),
        RouteIs::Avoiding(member) => format!("no Service sends writes to {member}"),
    }
}

pub(super) fn reads(is: &RouteIs) -> RequiredReads {
    match is {
        RouteIs::Selecting { .. } | RouteIs::Avoiding(_) => RequiredReads {
            services: true,
            ..RequiredReads::default()
        },
        RouteIs::Reaching { .. } => RequiredReads {
            pods: true,
            services: true,
            endpoints: true,
            ..RequiredReads::default()
        },
        RouteIs::Addressing { .. } => RequiredReads {
            pods: true,
            endpoints: true,
            ..RequiredReads::default()
        },
    }
}

pub(super) fn judge(situation: &Situation<'_>, is: &RouteIs) -> Verdict {
    match is {
        RouteIs::Selecting {
            service,
            key,
            value,
        } => service_selects(situation, service, key, value),
        RouteIs::Addressing {
            service,
            list,
            to,
            not,
        } => service_points_to(situation, service, list, to, not),
        RouteIs::Reaching { service, member } => service_reaches(situation, service, member),
        RouteIs::Avoiding(member) => no_writes_routed(situation, member),
    }
}

/// Judges [`RouteIs::Selecting`].
fn service_selects(
    situation: &Situation<'_>,
    service_ref: &ObjectRef,
    key: &str,
    value: &str,
) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Services) {
        return Verdict::unknown(gap.to_string());
    }

    let Some(service) = situation
        .snapshot
        .services
        .iter()
        .find(|service| service.meta.uid == service_ref.uid)
    else {
        return Verdict::broken(format!(
            "service/{} was deleted or recreated",
            service_ref.name
        ));
    };

    match service.selector.get(key) {
        Some(found) if found == value => Verdict::Passes,
        Some(found) => Verdict::not_yet(format!("service/{} selects {found}", service_ref.name)),
        None => Verdict::broken(format!(
            "the selector of service/{} no longer has {key}",
            service_ref.name
        )),
    }
}

fn service_points_to(
    situation: &Situation<'_>,
    service: &str,
    list: &AddressList,
    to: &PodName,
    not: &str,
) -> Verdict {
    let snapshot = situation.snapshot;
    if let Some(gap) = snapshot
        .gap(Resource::Endpoints)
        .or(snapshot.gap(Resource::Pods))
    {
        return Verdict::unknown(gap.to_string());
    }

    let endpoints = snapshot.endpoints.iter().filter(|endpoints| {
        endpoints
            .written
            .as_ref()
            .is_some_and(|written| written.uid == list.uid)
    });
    let found: Vec<&str> = endpoints
        .flat_map(|endpoints| &endpoints.addresses)
        .map(String::as_str)
        .collect();
    let address = situation.pod(to).and_then(|pod| pod.ip.as_deref());
    if address.is_some_and(|to| found.contains(&to)) && !found.contains(&not) {
        Verdict::Passes
    } else if found.is_empty() {
        Verdict::not_yet(format!("{list} has no addresses"))
    } else {
        Verdict::not_yet(format!("service/{service} points to {}", found.join(", ")))
    }
}

/// Judges [`RouteIs::Reaching`].
fn service_reaches(situation: &Situation<'_>, service: &str, member: &PodName) -> Verdict {
    let snapshot = situation.snapshot;
    let Some(pod) = situation.pod(member) else {
        return Verdict::not_yet(format!("{member} has no pod"));
    };
    let is_selected = snapshot
        .services
        .iter()
        .any(|found| found.meta.name == service && found.selects_labels(&pod.meta.labels));
    if !is_selected || snapshot.gap(Resource::Endpoints).is_some() {
        return Verdict::Passes;
    }

    // The endpoint of the old pod has the same name.
    let is_listed = snapshot.endpoints.iter().any(|endpoint| {
        endpoint.service == service
            && endpoint.ready
            && pod
                .ip
                .as_ref()
                .is_some_and(|ip| endpoint.addresses.contains(ip))
    });
    if is_listed {
        Verdict::Passes
    } else {
        Verdict::not_yet(format!(
            "service/{service} has no endpoint for {member} yet"
        ))
    }
}
