//! Replacement of a node of a Redis Cluster. Its ID is on its volume, so an empty member is a new
//! node: the others forget the old one, and the new one becomes a replica.
//! <https://redis.io/docs/latest/commands/cluster-forget/>

use super::cluster::{ClusterNode, ClusterView, slots};
use super::nodes::SLOTS;
use super::operations::REPLACE_NODE;
use super::removal::replicating_check;
use super::topology::{ProbedPod, ProbedPods, is_cluster, read_pods};
use crate::engine_api::removal::no_resync;
use crate::engine_api::{MemberServer, ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Objection, PodName, Rule, Verdict};
use crate::phrase::{kubectl, text};
use crate::plan::{Step, Undo};

/// Whether the masters have all data of a member; `None` outside a cluster.
pub(super) fn can_refill(answers: &ProbeAnswers<'_>, name: &PodName) -> Option<Verdict> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    is_cluster(&probed_pods).then(|| Verdict::from_iter(check_slots(&probed_pods, name)))
}

/// Refuses unless all slots have a master that works, and is not this member. That needs no
/// knowledge of which node a member without a pod has been.
fn check_slots(probed_pods: &ProbedPods<'_>, name: &PodName) -> Option<Objection> {
    let view = ClusterView::of(probed_pods);
    let own = probed_pods.named(name.as_str());
    // A master whose address another node has got is not listed.
    let listed: u32 = view.serving_masters().map(|master| master.node.slots).sum();
    if listed < SLOTS {
        let reason = format!("no master is known for {}", slots(SLOTS - listed));
        return Some(Rule::CopyKept.unknown(reason));
    }
    if let Some(nodes) = own.and_then(ProbedPod::nodes)
        && (nodes.myself.slots > 0 || nodes.myself.open_slots > 0)
    {
        let reason = format!("{name} is the master of {}", slots(nodes.myself.slots));
        return Some(Rule::CopyKept.permanent(reason));
    }

    let failed = view.failed_masters().next()?;
    let reason = format!(
        "{} has failed, and is still the master of {}",
        view.display_name(failed),
        slots(failed.node.slots)
    );
    if !view.has_successor(failed) {
        let fix = "no replica has these slots: bring that master back, or restore a backup";
        return Some(Rule::CopyKept.permanent(reason).fix(fix));
    }
    let objection = Rule::CopyKept.transient(reason);
    let Some(pod) = probed_pods.first().map(|probed| probed.pod) else {
        return Some(objection);
    };
    let Some(set) = pod.meta.controller() else {
        return Some(objection);
    };
    let failover = kubectl(
        "stateful promote {} --failover -n {}",
        &[&set.name, &pod.meta.namespace],
    );
    Some(objection.fix(text!("run a failover first: {}", failover)))
}

/// Plans the replacement of a node that has no slots.
pub(super) fn rebuild(probed_pods: &ProbedPods<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    // `cluster_addition` makes a new member join.
    if request.is_addition() {
        return Rebuild::default();
    }
    let name = request.name;
    let view = ClusterView::of(probed_pods);
    let own = probed_pods.named(name.as_str());
    let own = own.and_then(|probed| view.node_of(probed));
    let Some(master) = choose_master(&view, own, request) else {
        let objection = check_slots(probed_pods, name);
        let no_master = || no_resync("no master with slots is a pod of this database");
        return Rebuild::refused(objection.unwrap_or_else(no_master));
    };

    let mut arguments = vec![name.as_str()];
    arguments.extend(former_ids(probed_pods, &view, own, request));
    let master_name = &master.pod.name;
    let description = format!(
        "replace the old node of {name} with a replica of {master_name} (CLUSTER FORGET, MEET, \
         REPLICATE)"
    );
    let replace = Step::idempotent(
        master.poll(description, REPLACE_NODE.with(&arguments)),
        Undo::impossible("the cluster has forgotten the node on the old volume"),
        Rebuild::TIMEOUT,
    );
    Rebuild {
        // Some templates are ready only once the node is in the cluster.
        admission: Some(replace),
        resynced_when: Some(replicating_check(name)),
        apart_from: Some(master.name()),
        note: Some(format!(
            "{name} joins as a new node, a replica of {master_name}"
        )),
        ..Rebuild::default()
    }
}

/// The master with the fewest other replicas; among equal ones, that of the member.
fn choose_master<'r>(
    view: &ClusterView<'_>,
    own: Option<&ClusterNode<'_>>,
    request: &RebuildRequest<'r>,
) -> Option<&'r MemberServer> {
    let own_id = own.map(|own| &own.node.id);
    let own_master = own.and_then(|own| own.node.master.as_ref());
    let mut masters = Vec::new();
    for master in view.serving_masters() {
        let id = &master.node.id;
        let pod = view.probed_pod(master).map(ProbedPod::name);
        let mut servers = request.servers.iter();
        let Some(server) = servers.find(|server| Some(server.pod.name.as_str()) == pod) else {
            continue;
        };
        if view.has_failed(master) || server.name() == *request.name {
            continue;
        }
        // A replica that is down counts if it has a pod: it may return, or is replaced there.
        let replicas = view.nodes.values().filter(|replica| {
            replica.node.master.as_ref() == Some(id)
                && Some(&replica.node.id) != own_id
                && (replica.pod.is_some() || !view.has_failed(replica))
        });
        masters.push((replicas.count(), Some(id) != own_master, server));
    }
    let best = masters
        .into_iter()
        .min_by_key(|(replicas, is_other, server)| (*replicas, *is_other, &server.pod.name));
    best.map(|(.., server)| server)
}

/// The nodes that end with this replacement. A failed node without a pod may be any member that has
/// no node, so it stays until the last of those is replaced.
fn former_ids<'v>(
    probed_pods: &ProbedPods<'_>,
    view: &'v ClusterView<'_>,
    own: Option<&'v ClusterNode<'_>>,
    request: &RebuildRequest<'_>,
) -> Vec<&'v str> {
    let set = request.workload;
    let has_node = |member: PodName| {
        let probed = probed_pods.named(member.as_str());
        member == *request.name || probed.and_then(|probed| view.node_of(probed)).is_some()
    };
    let mut former = Vec::from_iter(own);
    if set.ordinals().map(|at| set.pod_name(at)).all(has_node) {
        let nodes = view.nodes.values();
        former.extend(nodes.filter(|entry| entry.pod.is_none() && view.has_failed(entry)));
    }
    former.iter().map(|entry| entry.node.id.as_str()).collect()
}

/// Why the members on the node of `name` must not start before a failover: a master has saved less
/// than its replica has received, and that replica would resync from it.
pub(super) fn restart_risk(probed_pods: &ProbedPods<'_>, name: &PodName) -> Option<String> {
    let view = ClusterView::of(probed_pods);
    let node = probed_pods
        .named(name.as_str())
        .and_then(|own| own.pod.node.as_ref());
    let starts_too = |master: &&ClusterNode<'_>| {
        view.probed_pod(master)
            .is_none_or(|probed| probed.pod.node.as_ref() == node)
    };
    let mut masters = view.failed_masters().filter(starts_too);
    let master = masters.find(|master| view.has_successor(master))?;
    Some(format!(
        "{} would restart as a master, with older data than its replicas",
        view.display_name(master)
    ))
}
