//! Findings specific to Redis and Valkey.

use super::cluster::{ClusterView, short_id};
use super::nodes::{Nodes, SLOTS};
use super::server::Server;
use super::topology::ProbedPod;
use crate::model::{Code, Finding, Known, Severity, Workload};
use crate::phrase::{count, few};

fn pod_finding(severity: Severity, code: Code, probed: &ProbedPod<'_>, predicate: &str, why: &str) -> Finding {
    let pod = format!("pod/{}", probed.name());
    let message = format!("{pod} {predicate}");
    Finding { severity, code, subject: pod, message, why: why.to_owned(), next: None }
}

fn workload_finding(severity: Severity, code: Code, workload: &Workload, predicate: &str, why: &str) -> Finding {
    let subject = workload.database_display();
    let message = format!("{subject} {predicate}");
    Finding { severity, code, subject, message, why: why.to_owned(), next: None }
}

/// Returns the findings about a master and its replicas.
pub(super) fn replication_findings(workload: &Workload, probed_pods: &[ProbedPod<'_>]) -> Vec<Finding> {
    let mut found = server_findings(probed_pods);
    found.extend(sentinel_findings(workload, probed_pods));
    found
}

/// Returns the findings about a cluster.
pub(super) fn cluster_findings(
    workload: &Workload,
    probed_pods: &[ProbedPod<'_>],
    view: &ClusterView<'_>,
) -> Vec<Finding> {
    let mut found = server_findings(probed_pods);
    found.extend(unserved_slots(workload, view));
    found.extend(failing_nodes(view));
    found.extend(masters_without_replica(workload, view));
    for probed in probed_pods {
        found.extend(outside_cluster(probed, view));
        found.extend(membership_changing(probed));
    }
    found
}

fn server_findings(probed_pods: &[ProbedPod<'_>]) -> Vec<Finding> {
    let servers = || probed_pods.iter().filter_map(|probed| Some((probed, probed.server()?)));
    let masters = servers().filter(|(_, server)| server.upstream.is_none());
    let of_masters = masters.flat_map(|(probed, server)| {
        persistence_off(probed, server).into_iter().chain(min_replicas_unmet(probed, server))
    });
    of_masters.chain(servers().filter_map(|(probed, server)| persistence_failed(probed, server))).collect()
}

/// A master without persistence. Its container may restart, empty, before a failover starts.
fn persistence_off(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    (server.persists == Known::Value(false)).then(|| {
        let why = if server.followers.is_empty() {
            "it starts empty after every container restart"
        } else {
            "it starts empty after every container restart, and its replicas then delete their data, too"
        };
        pod_finding(
            Severity::Warning,
            Code::PersistenceOff,
            probed,
            "does not persist data (save \"\", appendonly no)",
            why,
        )
    })
}

/// A master that refuses writes because it has too few replicas.
fn min_replicas_unmet(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    let required = server.min_replicas.value().copied().filter(|required| *required > 0)?;
    let good = server.good_replicas.filter(|good| *good < required)?;
    let predicate = format!("has {good} of {required} required replicas (min-replicas-to-write)");
    let why = "all writes are refused (NOREPLICAS) until enough replicas respond in time";
    Some(pod_finding(Severity::Critical, Code::MinReplicasUnmet, probed, &predicate, why))
}

fn persistence_failed(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    let operation = server.failed_to_write?;
    let why = "the data on disk is outdated; by default, the server refuses writes in this state (MISCONF)";
    Some(pod_finding(
        Severity::Warning,
        Code::PersistenceFails,
        probed,
        &format!("could not write to disk: {operation} failed"),
        why,
    ))
}

/// Sentinels that cannot run a failover, or that report another master.
fn sentinel_findings(workload: &Workload, probed_pods: &[ProbedPod<'_>]) -> Vec<Finding> {
    let mut found = Vec::new();
    let monitored = probed_pods.iter().filter_map(|probed| Some((probed, probed.sentinel.as_ref()?.as_ref().ok()?)));
    let masters: Vec<&ProbedPod<'_>> = probed_pods.iter().filter(|probed| probed.is_master()).collect();
    let mut blocked: Option<&str> = None;
    for (probed, one) in monitored.flat_map(|(probed, all)| all.iter().map(move |one| (probed, one))) {
        if let Known::Value(Some(why)) = &one.failover_blocked {
            blocked = blocked.or(Some(why));
        }
        let elsewhere = |master: &&ProbedPod<'_>| !master.is_host(&one.master.host);
        if let [master] = masters.as_slice()
            && elsewhere(master)
        {
            let predicate = format!("has a sentinel that reports {} as the master of {}", one.master.host, one.name);
            let why =
                format!("the master is {}: clients that use this sentinel connect to the wrong server", master.name());
            found.push(pod_finding(Severity::Warning, Code::SentinelWrongMaster, probed, &predicate, &why));
        }
    }
    found.extend(blocked.map(|why| {
        let predicate = format!("has sentinels that cannot run a failover: {why}");
        let why = "if the master fails, writes stop until a replica is promoted manually";
        workload_finding(Severity::Warning, Code::SentinelQuorum, workload, &predicate, why)
    }));
    found
}

/// Slots without a master, or a cluster that is down because it has no majority.
fn unserved_slots(workload: &Workload, view: &ClusterView<'_>) -> Option<Finding> {
    let (served, by) = view.min_served_slots()?;
    let down = view.pods_reporting_down();
    let why = "keys are unavailable; by default, the whole cluster refuses queries in this state (CLUSTERDOWN)";
    let predicate = if served < SLOTS {
        let missing = SLOTS - served;
        format!("has no master for {missing} of {SLOTS} slots, according to {by}")
    } else if down.is_empty() {
        return None;
    } else {
        format!("is down according to {} (cluster_state fail)", few(&down))
    };
    Some(workload_finding(Severity::Critical, Code::SlotsUnserved, workload, &predicate, why))
}

/// Nodes of this StatefulSet that others mark as failing. Failing nodes without a pod are reported as members without a pod.
fn failing_nodes(view: &ClusterView<'_>) -> Vec<Finding> {
    let failing = view.nodes.values().filter(|entry| !entry.failure_reporters.is_empty());
    let reports = failing.filter_map(|entry| Some((view.probed_pod(entry)?, few(&entry.failure_reporters))));
    let to_finding = |(probed, by): (&ProbedPod<'_>, String)| {
        let why = "a master is replaced only when a majority marks it as failing; a failing replica cannot take over";
        pod_finding(Severity::Warning, Code::MemberDown, probed, &format!("is marked as failing by {by}"), why)
    };
    reports.map(to_finding).collect()
}

/// Masters without a replica.
fn masters_without_replica(workload: &Workload, view: &ClusterView<'_>) -> Option<Finding> {
    let alone = view.serving_masters().filter(|entry| view.replicas(&entry.node.id).next().is_none());
    let names: Vec<String> = alone.map(|entry| view.display_name(entry)).collect();
    (!names.is_empty() && view.nodes.len() > 1).then(|| {
        let (noun, has) = if names.len() == 1 { ("master", "has") } else { ("masters", "have") };
        let message = format!("{noun} {} of {} {has} no replica", few(&names), workload.database_display());
        let why = "their slots are unavailable while they are down, and there is no copy of their data";
        Finding {
            severity: Severity::Warning,
            code: Code::SingleCopy,
            subject: workload.database_display(),
            message,
            why: why.to_owned(),
            next: None,
        }
    })
}

/// A node outside the cluster.
fn outside_cluster(probed: &ProbedPod<'_>, view: &ClusterView<'_>) -> Option<Finding> {
    probed.nodes().filter(|nodes| nodes.is_alone())?;
    let (predicate, why) = if view.nodes.is_empty() {
        ("is not in a cluster yet", "it serves no slots until `redis-cli --cluster create` has created one")
    } else {
        ("is not in the cluster: it was never added, or it was removed", "it serves no slots and replicates no master")
    };
    Some(pod_finding(Severity::Warning, Code::MemberNotServing, probed, predicate, why))
}

/// Slots that are being migrated, and nodes that are being added.
fn membership_changing(probed: &ProbedPod<'_>) -> Option<Finding> {
    let Nodes { myself, pending, .. } = probed.nodes()?;
    let predicate = match (myself.open_slots, pending) {
        (0, 0) => return None,
        (0, pending) => format!("has {} in state handshake or noaddr", count(*pending, "node")),
        (open, _) => format!("({}) is migrating or importing {}", short_id(&myself.id), count(open, "slot")),
    };
    let why =
        "nodes must not be added or removed meanwhile; `redis-cli --cluster fix` completes an interrupted migration";
    Some(pod_finding(Severity::Note, Code::MembersChanging, probed, &predicate, why))
}
