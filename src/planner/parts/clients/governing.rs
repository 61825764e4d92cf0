//! A governing Service that is also the route of the writers. Only the pods that it selects have a
//! DNS name, and a switchover needs that of its candidate before it changes any selector.
//! <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#stable-network-id>

use itertools::Itertools;

use super::new_service_hint;
use crate::analyze::POD_NAME_LABEL;
use crate::analyze::facts::route::Route;
use crate::model::{Meta, Objection, Pod, PodName, Rule, Service, WRITES_ANNOTATION, Workload};
use crate::phrase::{CommandLine, Text, command, kubectl, text};
use crate::planner::Situation;

/// Whether no fix may make a Service select the primary by its name, because no switchover could
/// return to that pod. During an outage, it matters more that the writers need no change.
pub(crate) fn keeps_selector(
    situation: &Situation<'_>,
    service: &Service,
    primary: &PodName,
) -> bool {
    service.meta.name == situation.set_of(primary.as_str()).service
        && situation.topology.has_role(primary)
}

/// Refuses a change of roles if the governing Service of `successor`, or else of any other member,
/// selects only the primary.
pub(crate) fn check_names(
    situation: &Situation<'_>,
    route: &Route<'_>,
    primary: &Pod,
    successor: Option<&PodName>,
) -> Option<Objection> {
    // A failover needs the name only after its redirect.
    let from = primary.name();
    if !situation.topology.has_manual_roles() || !situation.topology.has_role(&from) {
        return None;
    }

    for row in &situation.database.rows {
        if !row.wanted || row.pod == from || successor.is_some_and(|pod| *pod != row.pod) {
            continue;
        }
        let set = situation.set_of(row.pod.as_str());
        let Some(service) = route.repointable.iter().find(|service| {
            service.meta.name == set.service
                && service.selector.get(POD_NAME_LABEL) == Some(&primary.meta.name)
        }) else {
            continue;
        };

        let reason = format!(
            "the governing service/{} of {} selects only {from}",
            set.service, row.pod
        );
        let select = select_all_pods(situation, set);
        return Some(
            Rule::Clients
                .permanent(reason)
                .requirement("the candidate of a switchover needs a DNS name")
                .fix(move_writers_hint(
                    situation, route, service, primary, select,
                )),
        );
    }
    None
}

/// The fix that leaves only the DNS names to a governing Service. `select` restores its selector.
pub(crate) fn move_writers_hint(
    situation: &Situation<'_>,
    route: &Route<'_>,
    governing: &Service,
    primary: &Pod,
    select: Option<CommandLine>,
) -> Text {
    let Meta {
        name, namespace, ..
    } = &governing.meta;
    let mut following = route.repointable.iter().chain(&route.movable);
    let connect = match following.find(|service| service.meta.name != *name) {
        Some(other) => text!("connect all writers to service/{} first", other.meta.name),
        None => new_service_hint(situation, primary),
    };

    let declare = kubectl(
        "annotate service {} --overwrite {}=false -n {}",
        &[name, &WRITES_ANNOTATION, namespace],
    );
    let commands: CommandLine = select.into_iter().chain([declare]).collect();
    text!(
        "{}; and then use service/{name} only for DNS names, also in the manifest: {}",
        connect,
        commands
    )
}

/// The command that makes the governing Service of a StatefulSet select all pods that it governs.
/// `None` if those have no common label.
fn select_all_pods(situation: &Situation<'_>, set: &Workload) -> Option<CommandLine> {
    let mut labels = set.selector.labels.clone();
    for other in situation.statefulsets() {
        if other.service == set.service {
            labels.retain(|key, value| other.template.labels.get(key) == Some(&*value));
        }
    }
    if labels.is_empty() {
        return None;
    }

    let selector = labels
        .iter()
        .map(|(key, value)| command("{}={}", &[key, value]))
        .join(",");
    Some(kubectl(
        &format!("set selector service {{}} {selector} -n {{}}"),
        &[&set.service, &set.meta.namespace],
    ))
}
