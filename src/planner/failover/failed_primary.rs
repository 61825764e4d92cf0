//! Identifies the failed primary, its node, and the replicas that cannot be reached either.

use crate::analyze::{POD_NAME_LABEL, is_for_writes, is_primary_label, pinned_node, selects_labels};
use crate::engine::FailedPrimary;
use crate::model::{Claim, ContainerName, Pod, PodName, Resource, Service, is_at};
use crate::phrase::{kubectl, list};
use crate::plan::{ObjectRef, Objection, ObjectionKind, Verdict};
use crate::planner::clients::{no_writes_routed, pod_or_template};
use crate::planner::promote::{Promote, member_server};
use crate::planner::{Situation, UNKNOWN_ROLE};

/// Finds the failed primary: a member whose role is unknown, while all that respond are replicas.
pub(in crate::planner) fn find_failed_primary(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<FailedPrimary, Objection> {
    if situation.engine.promoter.is_none() {
        let title = situation.engine.title;
        let measured = format!("failover of {title} is not supported");
        let rule = "the failed primary must not be able to return as a second primary";
        return Err(Objection::new("noFailover", ObjectionKind::Permanent, measured, rule));
    }
    if let Some(primary) = situation.topology.primaries().next() {
        return Err(Objection::new(
            "primaryResponds",
            ObjectionKind::Permanent,
            format!("{} is the primary, and responds", primary.pod),
            "failover can lose data: it is only for a primary that does not respond",
        )
        .hint("run a switchover instead, without --failover: it loses no data"));
    }
    let unresponsive = unresponsive(situation);
    let identified = identify_primary(situation, &unresponsive, request);
    match (unresponsive.as_slice(), identified) {
        ([one], _) | (_, Some(one)) => locate_failed_primary(situation, one),
        ([], None) => Err(Objection::new(
            "noPrimary",
            ObjectionKind::Permanent,
            "all members respond, and none is the primary",
            "failover needs a primary that does not respond",
        )
        .hint("run `promote` without --failover: it promotes only a member that has all data")),
        (several, None) => Err(Objection::new(
            "unresponsive",
            ObjectionKind::Unknown,
            format!("{} do not respond", list(several)),
            "each of them may be the primary, or have the newest data",
        )
        .hint(
            situation
                .with_answers(|answers| (situation.engine.promoter.as_ref()?.quorum_loss_hint)(answers))
                .unwrap_or(if situation.has_manual_roles() {
                    "bring other members back first; if no Service selects the primary, name it with --expected-primary"
                } else {
                    "bring other members back first"
                }),
        )),
    }
}

/// The members in range whose role is unknown.
pub(super) fn unresponsive(situation: &Situation<'_>) -> Vec<PodName> {
    let rows = situation.report.rows.iter().filter(|row| row.wanted && row.role.value().is_none());
    rows.map(|row| row.pod.clone()).collect()
}

/// Finds the primary among several members that do not respond: the user, a Service, a role label or the journal must name it, and
/// nothing may name another one. The source of a replica is not enough, because that may be a replica too.
fn identify_primary<'p>(situation: &Situation<'_>, members: &'p [PodName], request: &Promote) -> Option<&'p PodName> {
    let named = request.expected.as_ref().or(request.last_promoted.as_ref());
    let is_named = |member: &&PodName| {
        // `kubectl apply` may have pointed the Service to the primary of an earlier failover again.
        let was_replaced = named.is_some() && super::is_member_fenced(situation, member);
        let mut labels = situation.pod(member).into_iter().flat_map(|pod| &pod.meta.labels);
        named == Some(member)
            || no_writes_routed(situation, member) != Verdict::Holds && !was_replaced
            || labels.any(|(key, value)| is_primary_label(key, value))
    };
    let is_source = |member: &PodName| {
        let (namespace, pod) = (&situation.workload.meta.namespace, situation.pod(member));
        let mut sources = situation.topology.members.iter().filter_map(|replica| replica.source.as_deref());
        sources.any(|host| is_at(namespace, member.as_str(), None, host) || pod.is_some_and(|pod| pod.is_host(host)))
    };
    // A failover manager needs its quorum.
    let primary = members.iter().find(is_named).filter(|_| situation.has_manual_roles())?;
    members
        .iter()
        .filter(|other| *other != primary)
        .all(|other| !is_named(&other) && !is_source(other))
        .then_some(primary)
}

/// The members besides the failed primary that do not respond.
pub(in crate::planner) fn unreachable_replicas(situation: &Situation<'_>, failed: &PodName) -> Vec<PodName> {
    unresponsive(situation).into_iter().filter(|pod| pod != failed).collect()
}

/// Refuses a failover without some replicas, unless the user accepts that.
pub(in crate::planner) fn check_unreachable(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    let replicas = unreachable_replicas(situation, failed);
    (!replicas.is_empty()).then(|| {
        let names = list(&replicas);
        let measured = format!("besides the primary {failed}, {names} cannot be reached");
        let rule = "an unreachable replica may have newer data than the candidate; this run does not fence it";
        Objection::new("unreachable", ObjectionKind::Unknown, measured, rule)
            .hint(format!("bring {names} back, or make sure that {names} cannot start as a primary"))
            .allow("unreachable")
    })
}

/// Refuses a failover while a replica is configured for a server that is no member: the member that does not respond may be a replica too.
pub(in crate::planner) fn check_sources(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let is_known = |host: &str| {
        let ip = |member| situation.pod(member).and_then(|pod| pod.ip.as_deref());
        let mut members = situation.report.rows.iter().filter(|row| row.wanted);
        let mut services = situation.snapshot.services.iter().filter(|service| service.meta.namespace == *namespace);
        members.any(|row| is_at(namespace, row.pod.as_str(), ip(&row.pod), host))
            || services.any(|service| service.is_host(host) && selects_only_members(situation, service))
    };
    let mut replicas = situation.topology.members.iter().filter(|_| situation.has_manual_roles());
    replicas.find_map(|replica| {
        let host = replica.source.as_deref().filter(|host| !is_known(host))?;
        let measured = format!("{} replicates from {host}, which is not a member", replica.pod);
        let rule = format!("that server may be the primary instead of {failed}, and it is not fenced");
        let hint = "scale up if the primary was scaled away, or annotate its StatefulSet (docs/databases.md); an IP address may be that of a member's former pod";
        Some(Objection::new("upstream", ObjectionKind::Permanent, measured, rule).hint(hint).allow(UNKNOWN_ROLE))
    })
}

/// Refuses a failover if the primary may be a member that was scaled away, and not the one that does not respond.
pub(in crate::planner) fn check_scaled_away(situation: &Situation<'_>, request: &Promote) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let services = situation.snapshot.services.iter().filter(|service| service.meta.namespace == *namespace);
    let selected = services.filter(|service| is_for_writes(service)).filter_map(|one| one.selector.get(POD_NAME_LABEL));
    let is_scaled_away = |pod: &&String| {
        let set = situation.set_of(pod);
        set.ordinal_of(pod).is_some_and(|ordinal| !set.ordinals().contains(&ordinal))
    };
    let promoted = request.last_promoted.iter().filter(|_| situation.has_manual_roles()).map(|pod| &pod.0);
    let pod = selected.chain(promoted).find(is_scaled_away)?;
    let measured = format!("{pod} may have been the primary, and was scaled away");
    let rule = "its volume may have the newest data, and it is not fenced";
    let hint = format!("start {pod} again with `kubectl scale`");
    Some(Objection::new("upstream", ObjectionKind::Permanent, measured, rule).hint(hint).allow(UNKNOWN_ROLE))
}

/// Whether a Service selects a member, even one without a pod, and no other pod.
fn selects_only_members(situation: &Situation<'_>, service: &Service) -> bool {
    let selects = |pod: &Pod| pod.meta.namespace == service.meta.namespace && selects_labels(service, &pod.meta.labels);
    let members = || situation.report.rows.iter().filter(|row| row.wanted).map(|row| &row.pod);
    let mut selected = situation.snapshot.pods.iter().filter(|pod| selects(pod));
    !service.selector.is_empty()
        && members().any(|member| selects(&pod_or_template(situation, member)))
        && selected.all(|pod| members().any(|member| *member == pod.name()))
}

/// The note on a replica that a failover leaves out.
pub(in crate::planner) fn unreachable_note(situation: &Situation<'_>, replica: &PodName, to: &PodName) -> String {
    if situation.is_left_behind(replica) {
        return format!(
            "{replica} is left out, and may have data that {to} lacks: save it, then run `{}`",
            kubectl("stateful rebuild {} -n {}", &[replica, &situation.workload.meta.namespace])
        );
    }
    let set = &situation.workload.meta;
    format!(
        "{replica} cannot be reached, and may have data that {to} lacks; when it is back and this run has ended, `{}` makes it replicate from {to}, \
         unless it is ahead and must be re-cloned",
        kubectl("stateful promote {} --to {} -n {}", &[&set.name, to, &set.namespace])
    )
}

/// Finds the node to which the volumes of the failed primary are pinned.
pub(super) fn locate_failed_primary(situation: &Situation<'_>, name: &PodName) -> Result<FailedPrimary, Objection> {
    let snapshot = situation.snapshot;
    for (resource, noun) in [(Resource::Claims, "PVCs"), (Resource::Volumes, "PVs"), (Resource::Nodes, "nodes")] {
        if let Some(gap) = snapshot.gap(resource) {
            let measured = format!("{noun} are unknown ({})", gap.why);
            let rule = "the node of the failed primary's volumes must be known to fence it";
            return Err(Objection::new("notRead", ObjectionKind::Unknown, measured, rule));
        }
    }
    let set = situation.set_of(name.as_str());
    let claim = |template: &str| {
        let claim_name = format!("{template}-{name}");
        let mut in_namespace = snapshot.claims.iter().filter(|claim| claim.meta.namespace == set.meta.namespace);
        in_namespace.find(|claim| claim.meta.name == claim_name)
    };
    let claims: Vec<&Claim> = set.claim_templates.iter().filter_map(|template| claim(&template.name)).collect();
    let node_of = |claim: &&Claim| {
        let volume = snapshot.volumes.iter().find(|volume| Some(volume.name()) == claim.volume)?;
        pinned_node(snapshot, volume)
    };
    let mut nodes: Vec<Option<String>> = claims.iter().map(node_of).collect();
    if situation.has_failover_manager() {
        let current_node = situation.pod(name).and_then(|pod| pod.node.as_ref()).map(ToString::to_string);
        nodes.extend(current_node.map(Some));
        nodes.retain(Option::is_some);
    }
    nodes.dedup();
    let manually = format!(
        "make sure that {name} cannot start, and manually promote the member with the most data (`status -o wide`)"
    );
    let [Some(node)] = nodes.as_slice() else {
        return Err(Objection::new(
            "notFenceable",
            ObjectionKind::Permanent,
            format!("the volumes of {name} are not pinned to one node"),
            "a pod that can start on another node cannot be fenced: it could return as a second primary",
        )
        .hint(manually));
    };
    let Some(node) = snapshot.nodes.iter().find(|one| one.meta.name == *node) else {
        return Err(Objection::new(
            "notFenceable",
            ObjectionKind::Permanent,
            format!("the volumes of {name} are pinned to {node}, which does not exist"),
            "the node must be tainted to fence the old primary in case it restarts",
        ));
    };
    if set.template.scheduling.tolerates_everything() && !situation.has_failover_manager() {
        let measured = format!("{name} tolerates all taints");
        let rule = "a taint must keep the failed primary from returning as a second primary";
        return Err(Objection::new("notFenceable", ObjectionKind::Permanent, measured, rule).hint(manually));
    }
    let server = situation.pod(name).filter(|_| node.is_ready()).and_then(|_| member_server(situation, name).ok());
    let running = server.filter(|server| situation.pod(name).is_some_and(|pod| pod.runs(&server.container)));
    let container = match &running {
        Some(server) => Some(server.container.clone()),
        None => situation.report.rows.iter().find_map(|row| database_container(situation, &row.pod)),
    };
    Ok(FailedPrimary {
        pod: name.clone(),
        server: running,
        container: container.unwrap_or_default(),
        claims: claims.iter().map(|claim| ObjectRef::of(&claim.meta)).collect(),
        node: ObjectRef::of(&node.meta),
        node_ready: node.is_ready(),
    })
}

fn database_container(situation: &Situation<'_>, pod: &PodName) -> Option<ContainerName> {
    situation.container(situation.pod(pod)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analyze::Criteria;
    use crate::analyze::tests::build::TestCluster;

    #[test]
    fn a_pod_that_tolerates_all_taints_cannot_be_fenced() {
        let refusal = |cluster: &TestCluster| {
            let criteria = Criteria { max_lag_bytes: 0, engine: Some("postgres".to_owned()) };
            let uid = &cluster.snapshot.workloads[0].meta.uid;
            let situation = Situation::new(&cluster.snapshot, uid, None, &criteria).expect("the set");
            locate_failed_primary(&situation, &"db-0".into()).err().map(|objection| objection.measured)
        };
        let mut cluster = TestCluster::healthy();
        assert_eq!(refusal(&cluster), None);
        let all = crate::model::Toleration { operator: "Exists".to_owned(), ..Default::default() };
        cluster.set().template.scheduling.tolerations.push(all);
        assert_eq!(refusal(&cluster).as_deref(), Some("db-0 tolerates all taints"));
    }
}
