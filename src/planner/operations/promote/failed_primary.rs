//! Finds the primary that has failed, and the reasons to doubt that it is the right member.

use super::repair::Repair;
use super::{Promote, checks, pod_fence};
use crate::analyze::{POD_NAME_LABEL, is_for_writes, is_kubelet_silent, is_primary_label};
use crate::engine_api::{FailedPrimary, MemberServer};
use crate::model::{
    ContainerName, Node, NodeName, Objection, Pod, PodName, Resource, Rule, Service, Verdict, is_at,
};
use crate::phrase::{Text, list, text};
use crate::planner::Situation;
use crate::planner::parts::access;
use crate::planner::parts::clients::no_writes_routed;
use crate::planner::parts::fence::volumes_to_fence;
use crate::planner::parts::members::member_server;
use crate::planner::situation::pod_or_template;

/// A server that has run for fewer seconds after a crash is expected to crash again.
const CRASH_SECONDS: i64 = 20;

/// Finds the failed primary: a member whose role is unknown, while all that respond are replicas.
pub(super) fn find(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<FailedPrimary, Objection> {
    let Some(promoter) = &situation.engine.promoter else {
        return Err(Rule::Unsupported
            .permanent(format!(
                "failover of {} is not supported",
                situation.engine.title
            ))
            .requirement("the failed primary must not be able to return as a second primary"));
    };
    if let Some(primary) = situation.topology.primaries().next() {
        return Err(checks::primary_responds(&primary.pod));
    }

    let unresponsive = situation.unresponsive();
    if let Some(source) = &situation.topology.upstream
        && unresponsive.is_empty()
    {
        let reason = format!("the primary is outside of this database: {source}");
        return Err(Rule::Unsupported
            .permanent(reason)
            .requirement("a failover must be able to fence the old primary"));
    }
    if unresponsive.is_empty() {
        return Err(Rule::NoPrimary
            .permanent("all members respond, and none is the primary")
            .requirement("failover needs a primary that does not respond")
            .fix(repair_hint(situation, request)));
    }
    if let [only] = unresponsive.as_slice() {
        return locate(situation, only);
    }
    if let Some(primary) = identify_primary(situation, &unresponsive, request) {
        return locate(situation, primary);
    }

    let fix = match situation.with_answers(promoter.manager.quorum_loss_hint) {
        Some(fix) => fix,
        None if situation.topology.has_manual_roles() => {
            "bring other members back first; if no Service selects the primary, name it with \
             --expected-primary"
        }
        None => "bring other members back first",
    };
    Err(Rule::Unresponsive
        .unknown(format!("{} do not respond", list(&unresponsive)))
        .requirement("each of them may be the primary, or have the newest data")
        .fix(fix))
}

/// The way to a primary if no member has failed.
fn repair_hint(situation: &Situation<'_>, request: &Promote) -> Text {
    if let Ok(Some(repair)) = Repair::if_needed(situation, None, request)
        && !Objection::is_dead_end(&repair.objections(situation, request))
    {
        return text!(
            "promote the member that has all data: {}",
            situation.command("promote", "")
        );
    }
    text!("{} shows what is wrong", situation.command("status", ""))
}

/// Finds the primary among several members that do not respond: the user, a Service, a role label
/// or the journal must name it, and nothing may name another one. The source of a replica is not
/// enough, because that may be a replica too.
fn identify_primary<'p>(
    situation: &Situation<'_>,
    members: &'p [PodName],
    request: &Promote,
) -> Option<&'p PodName> {
    // A failover manager needs its quorum.
    if !situation.topology.has_manual_roles() {
        return None;
    }

    let named = request.expected.as_ref().or(request.last_promoted.as_ref());
    let is_named = |member: &PodName| {
        // `kubectl apply` may have pointed the Service to the primary of an earlier failover again.
        let was_replaced = named.is_some() && situation.is_fenced(member);
        let is_selected = no_writes_routed(situation, member) != Verdict::Passes && !was_replaced;
        let mut labels = situation
            .pod(member)
            .into_iter()
            .flat_map(|pod| &pod.meta.labels);
        named == Some(member)
            || is_selected
            || labels.any(|(key, value)| is_primary_label(key, value))
    };
    let is_source = |member: &PodName| {
        let pod = situation.pod(member);
        let mut sources = situation
            .topology
            .members
            .iter()
            .filter_map(|replica| replica.source.as_deref());
        sources.any(|host| {
            is_at(situation.namespace(), member.as_str(), None, host)
                || pod.is_some_and(|pod| pod.is_host(host))
        })
    };

    let primary = members.iter().find(|member| is_named(member))?;
    for other in members {
        if other != primary && (is_named(other) || is_source(other)) {
            return None;
        }
    }
    Some(primary)
}

/// Finds the volumes and the node of a primary that is to be fenced.
pub(super) fn locate(
    situation: &Situation<'_>,
    name: &PodName,
) -> Result<FailedPrimary, Objection> {
    let snapshot = situation.snapshot;
    if let Some(gap) = snapshot.gap(Resource::Claims) {
        return Err(access::not_read(gap)
            .requirement("the volumes of the former primary must be known to fence it"));
    }

    let has_volume = if snapshot.has_read(Resource::Volumes) && !situation.is_fenced(name) {
        !situation.bound_volumes(name).is_empty()
    } else {
        !situation.set_of(name.as_str()).claims_of(name).is_empty()
    };
    if !has_volume && !situation.topology.has_failover_manager() {
        return Err(Rule::Fence
            .permanent(format!("{name} has no PVC of its own"))
            .requirement(
                "a member without such a volume cannot be kept from starting as a second primary",
            )
            .fix(text!(
                "make sure that {name} cannot start, and manually promote the member with the most \
                 data; {} shows the positions",
                situation.command("status", " -o wide")
            )));
    }

    // A pod that is held down has stopped, and no longer ties the member to its node.
    let pod = situation.pod(name).filter(|pod| !pod.is_held_down());
    let node = pod
        .and_then(|pod| pod.node.clone())
        .or_else(|| situation.pinned_node_of(name));
    let has_nodes = snapshot.has_read(Resource::Nodes);
    let node_ready = match &node {
        None => true,
        Some(node) if has_nodes => situation.node(node).is_some_and(Node::is_ready),
        Some(_) => pod.is_none_or(|pod| !is_kubelet_silent(snapshot, pod)),
    };
    let former_node = if has_nodes && node.is_some() && node_ready {
        let mut attached = situation
            .snapshot
            .volumes_of(situation.set_of(name.as_str()), name);
        attached
            .find_map(|(_, volume)| situation.stranded_on(volume))
            .cloned()
    } else {
        None
    };

    let server = if node_ready {
        running_server(situation, name)
    } else {
        None
    };
    let container = match &server {
        Some(server) => Some(server.container.clone()),
        None => situation
            .rows()
            .find_map(|row| situation.container(situation.pod(&row.pod)?)),
    };
    let mut failed = FailedPrimary {
        pod: name.clone(),
        server,
        container: container.unwrap_or_default(),
        volumes: volumes_to_fence(situation, name),
        node,
        node_ready,
        former_node,
    };

    if let Some(objection) = pod_fence::check_next_pod(situation, &failed) {
        return Err(objection);
    }
    // The fence removes this pod, so a loss that was measured there could not be measured again.
    if pod_fence::needs_next_pod(situation, &failed) {
        failed.server = None;
    }
    Ok(failed)
}

/// Why no kubelet will confirm that the server has stopped, although no node is known to be down.
pub(super) fn why_stop_is_unconfirmed(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Option<String> {
    if failed.lost_node().is_some() {
        return None;
    }
    let name = &failed.pod;
    let pod = situation.pod(name);
    if pod.is_some() && pod_fence::needs_next_pod(situation, failed) {
        return Some(format!(
            "pod/{name} is removed without the confirmation of its kubelet"
        ));
    }

    // The pod that ran the server may have been force-deleted. Only the PVs lead to its node.
    let snapshot = situation.snapshot;
    let can_find_node = snapshot.has_read(Resource::Volumes) && snapshot.has_read(Resource::Nodes);
    if !can_find_node && pod.is_none_or(|pod| pod.phase == "Pending") {
        return Some(format!("the node on which {name} last ran is unknown"));
    }
    None
}

/// The container of a member, if commands can run in it.
fn running_server(situation: &Situation<'_>, name: &PodName) -> Option<MemberServer> {
    let pod = situation.pod(name)?;
    let server = member_server(situation, name).ok()?;
    keeps_running(situation, pod, &server.container).then_some(server)
}

/// A container in a crash loop runs for moments. A loss that was measured there could not be
/// measured again before its pod is deleted.
fn keeps_running(situation: &Situation<'_>, pod: &Pod, container: &ContainerName) -> bool {
    let mut states = pod
        .container_states
        .iter()
        .filter(|state| state.name == *container);
    let has_just_failed = states.any(|state| {
        let since = if let crate::model::Phase::Running { since } = state.now {
            since
        } else {
            None
        };
        state
            .last_end
            .as_ref()
            .is_some_and(|end| end.exit_code != 0)
            && since.is_some_and(|since| {
                situation.snapshot.taken_at.duration_since(since).as_secs() < CRASH_SECONDS
            })
    });
    pod.runs(container) && !has_just_failed
}

/// The node that the user must confirm to be off.
pub(super) fn silent_node<'f>(
    situation: &Situation<'_>,
    failed: &'f FailedPrimary,
) -> Option<&'f NodeName> {
    let node = failed.lost_node()?;
    // Only a complete list of Nodes can show that one was declared to be off.
    let is_silent = !situation.snapshot.has_read(Resource::Nodes) || situation.is_silent(node);
    is_silent.then_some(node)
}

/// Since when the node of the failed primary, or else its pod, is not ready. A server that only
/// hangs may still be ready.
pub(super) fn failed_at(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Option<jiff::Timestamp> {
    let node = failed.node.iter().filter_map(|name| situation.node(name));
    let pod = situation
        .pod(&failed.pod)
        .into_iter()
        .flat_map(|pod| &pod.conditions);
    let mut conditions = node.flat_map(|node| &node.conditions).chain(pod);
    conditions
        .find(|condition| condition.kind == "Ready" && condition.status != "True")?
        .since
}

/// The members besides the failed primary that do not respond.
pub(super) fn unreachable_replicas(situation: &Situation<'_>, failed: &PodName) -> Vec<PodName> {
    situation
        .unresponsive()
        .into_iter()
        .filter(|pod| pod != failed)
        .collect()
}

/// Whether an exchange has stopped a member for good, and has started the primary with its data.
/// Its PVC has no volume then, is being replaced, or has the older data of the primary.
fn is_left_by_exchange(situation: &Situation<'_>, member: &PodName, primary: &PodName) -> bool {
    let snapshot = situation.snapshot;
    let claims_of = |member: &PodName| {
        let set = situation.set_of(member.as_str());
        let names = snapshot.own_claims(set, member).into_iter();
        names.map(move |(_, name)| snapshot.claim_named(set, &name))
    };
    let is_held_down = |name| situation.pod(name).is_some_and(Pod::is_held_down);
    let awaits_release = is_held_down(member) && !is_held_down(primary);
    claims_of(member).any(|claim| match claim {
        Some(claim) => snapshot.is_given_away(claim) || (claim.is_exchanged && awaits_release),
        None => awaits_release && claims_of(primary).flatten().any(|claim| claim.is_exchanged),
    })
}

/// The replicas that do not respond, and may have newer data than the others.
pub(super) fn missed_replicas(situation: &Situation<'_>, failed: &PodName) -> Vec<PodName> {
    let mut replicas = unreachable_replicas(situation, failed);
    replicas.retain(|replica| !is_left_by_exchange(situation, replica, failed));
    replicas
}

/// Refuses a failover without some replicas, unless the user accepts that.
pub(super) fn check_unreachable(
    situation: &Situation<'_>,
    failed: &PodName,
    request: &Promote,
) -> Option<Objection> {
    let mut replicas = missed_replicas(situation, failed);
    replicas.retain(|replica| !request.compared.contains(replica));
    if replicas.is_empty() {
        return None;
    }
    let names = list(&replicas);
    Some(unreachable(failed, &names).fix(format!(
        "bring {names} back, or make sure that {names} cannot start as a primary"
    )))
}

/// The objection to a failover without the replicas that have these `names`.
pub(super) fn unreachable(failed: &PodName, names: &str) -> Objection {
    Rule::Unreachable.unknown(format!(
        "besides the primary {failed}, {names} cannot be reached"
    ))
}

/// Refuses a failover while a replica is configured for a server that is no member: the member that
/// does not respond may be a replica too.
pub(super) fn check_sources(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    if !situation.topology.has_manual_roles() {
        return None;
    }
    for replica in &situation.topology.members {
        if let Some(host) = &replica.source
            && !leads_to_member(situation, host)
        {
            return Some(
                Rule::UpstreamUnknown
                    .permanent(format!(
                        "{} replicates from {host}, which is not a member",
                        replica.pod
                    ))
                    .requirement(format!(
                        "that server may be the primary instead of {failed}, and it is not fenced"
                    ))
                    .fix(
                        "scale up if the primary was scaled away, or annotate its StatefulSet \
                         (docs/databases.md); an IP address may be that of a member's former pod",
                    ),
            );
        }
    }
    None
}

/// Whether a host is a member, or a Service that selects only members.
fn leads_to_member(situation: &Situation<'_>, host: &str) -> bool {
    let namespace = situation.namespace();
    let ip = |member| situation.pod(member).and_then(|pod| pod.ip.as_deref());
    let mut members = situation.rows().filter(|row| row.wanted);
    let mut services = situation
        .snapshot
        .services
        .iter()
        .filter(|service| service.meta.namespace == *namespace);
    members.any(|row| is_at(namespace, row.pod.as_str(), ip(&row.pod), host))
        || services.any(|service| service.is_host(host) && selects_only_members(situation, service))
}

/// Whether a Service selects a member, even one without a pod, and no other pod.
fn selects_only_members(situation: &Situation<'_>, service: &Service) -> bool {
    let selects = |pod: &Pod| service.selects(pod);
    let members = || {
        situation
            .rows()
            .filter(|row| row.wanted)
            .map(|row| &row.pod)
    };
    let mut selected = situation.snapshot.pods.iter().filter(|pod| selects(pod));
    !service.selector.is_empty()
        && members().any(|member| selects(&pod_or_template(situation, member)))
        && selected.all(|pod| members().any(|member| *member == pod.name()))
}

/// Refuses a failover if the primary may be a member that was scaled away, and not the one that
/// does not respond.
pub(super) fn check_scaled_away(situation: &Situation<'_>, request: &Promote) -> Option<Objection> {
    let mut possible_primaries = Vec::new();
    for service in &situation.snapshot.services {
        if service.meta.namespace == *situation.namespace() && is_for_writes(service) {
            possible_primaries.extend(service.selector.get(POD_NAME_LABEL));
        }
    }
    if situation.topology.has_manual_roles()
        && let Some(promoted) = &request.last_promoted
    {
        possible_primaries.push(&promoted.0);
    }

    let is_scaled_away = |pod: &&String| {
        let set = situation.set_of(pod);
        set.ordinal_of(pod)
            .is_some_and(|ordinal| !set.ordinals().contains(&ordinal))
    };
    let pod = possible_primaries.into_iter().find(is_scaled_away)?;
    Some(
        Rule::UpstreamUnknown
            .permanent(format!(
                "{pod} may have been the primary, and was scaled away"
            ))
            .requirement("its volume may have the newest data, and it is not fenced")
            .fix(format!("start {pod} again with `kubectl scale`")),
    )
}
