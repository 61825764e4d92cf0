//! Findings specific to Redis and Valkey.

use super::clients::MEET_NODES;
use super::cluster::{ClusterNode, ClusterView, short_id};
use super::last_snapshot::stopped_writes;
use super::nodes::{Nodes, SLOTS};
use super::sentinel::Address;
use super::server::Server;
use super::topology::{ProbedPod, ProbedPods};
use crate::engine_api::answer::identifier;
use crate::engine_api::voting_group::is_majority;
use crate::model::Request;
use crate::model::{Call, Code, Command, Finding, Known, Severity, Variant, Workload};
use crate::phrase::{count, few};

/// Returns the findings about a master and its replicas.
pub(super) fn replication_findings(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
) -> Vec<Finding> {
    let mut found = server_findings(probed_pods);
    found.extend(stale_masters(probed_pods));
    found.extend(empty_master(probed_pods));
    found.extend(failed_master_without_persistence(workload, probed_pods));
    found.extend(sentinel_findings(workload, probed_pods));
    found
}

/// Returns the findings about a cluster.
pub(super) fn cluster_findings(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView<'_>,
) -> Vec<Finding> {
    let mut found = server_findings(probed_pods);
    found.extend(changed_addresses(workload, probed_pods, view));
    found.extend(unserved_slots(workload, view));
    found.extend(failing_nodes(view));
    found.extend(masters_without_replica(workload, view));
    for probed in probed_pods {
        found.extend(outside_cluster(probed, view));
        found.extend(membership_changing(probed));
    }
    found
}

fn server_findings(probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let servers = || probed_pods.responding();
    let masters = servers().filter(|(_, server)| server.upstream.is_none());
    let of_masters = masters.flat_map(|(probed, server)| {
        persistence_off(probed, server)
            .into_iter()
            .chain(stopped_writes(probed, server).or_else(|| min_replicas_unmet(probed, server)))
    });
    of_masters
        .chain(servers().filter_map(|(probed, server)| persistence_failed(probed, server)))
        .collect()
}

/// A master without persistence. Its container may restart, empty, before a failover starts.
fn persistence_off(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    (server.persists == Known::Value(false)).then(|| {
        let why = if server.followers.is_empty() {
            "it starts empty after every container restart"
        } else {
            "it starts empty after every container restart, and its replicas then delete their \
             data, too"
        };
        Finding::new(
            Severity::Warning,
            Code::PersistenceOff,
            probed.pod,
            "does not persist data (save \"\", appendonly no)",
        )
        .why(why)
    })
}

/// A master that refuses writes because it has too few replicas, or is fenced.
fn min_replicas_unmet(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    if server.is_paused {
        let why = "a switchover has paused them until its run ends";
        return Some(
            Finding::new(
                Severity::Critical,
                Code::MinReplicasUnmet,
                probed.pod,
                "blocks all writes (CLIENT PAUSE)",
            )
            .why(why),
        );
    }
    let required = server
        .min_replicas
        .value()
        .copied()
        .filter(|required| *required > 0)?;
    let good = server.good_replicas.filter(|good| *good < required)?;
    let predicate = format!("has {good} of {required} required replicas (min-replicas-to-write)");
    let why = if required == super::promotion::FENCE_REPLICAS {
        "a switchover has set this limit to refuse all writes until its run ends"
    } else {
        "all writes are refused (NOREPLICAS) until enough replicas respond in time"
    };
    Some(
        Finding::new(
            Severity::Critical,
            Code::MinReplicasUnmet,
            probed.pod,
            predicate,
        )
        .why(why),
    )
}

fn persistence_failed(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    let operation = server.failed_to_write?;
    let why = "the data on disk is outdated; by default, writes fail (MISCONF)";
    Some(
        Finding::new(
            Severity::Critical,
            Code::PersistenceFails,
            probed.pod,
            "could not write to disk",
        )
        .why(why)
        .variant((operation != "BGSAVE").then_some(Variant::AppendOnly))
        .evidence(format!("{operation} failed")),
    )
}

/// Sentinels that cannot run a failover, report another master, or cannot reach it.
fn sentinel_findings(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    let monitored = super::former_pods::distinct_views(probed_pods)
        .into_iter()
        .filter_map(|probed| Some((probed, probed.sentinel_views()?.as_ref().ok()?)));
    let masters: Vec<&ProbedPod<'_>> = probed_pods
        .iter()
        .filter(|probed| probed.is_master())
        .collect();
    let mut blocked: Option<String> = None;
    for (probed, one) in
        monitored.flat_map(|(probed, all)| all.iter().map(move |one| (probed, one)))
    {
        if let Known::Value(Some(why)) = &one.failover_blocked {
            blocked.get_or_insert_with(|| why.clone());
        }
        let is_stale = |other: &&Address| {
            !other.is_up && !probed_pods.iter().any(|pod| pod.is_host(&other.host))
        };
        let (stale, listed) = (
            one.others.iter().filter(is_stale).count(),
            one.others.len() + 1,
        );
        // A master usually fails together with the sentinel in its pod.
        let is_beside_server = probed.details.sentinel.is_some();
        if is_beside_server && stale > 0 && (listed - stale - 1) * 2 <= listed {
            blocked.get_or_insert(format!(
                "{stale} of {listed} no longer exist, so without the one of the master they have \
                 no majority"
            ));
        }
        let [master] = masters.as_slice() else {
            continue;
        };
        if let Some(Address { host, .. }) = one
            .replicas
            .iter()
            .find(|replica| replica.host.starts_with("127.") && is_stale(replica))
        {
            let why =
                "a proxy in the pod hides their addresses, so the sentinels cannot promote them";
            let predicate = format!("has sentinels that list replicas at {}", identifier(host));
            let finding = Finding::new(
                Severity::Warning,
                Code::AddressesChanged,
                workload.database_subject(),
                &predicate,
            )
            .why(why);
            found.push(finding.option(
                "set `replica-announce-ip` in each pod, then run `SENTINEL RESET`",
                None,
            ));
        }
        if !master.is_host(&one.master.host) {
            let predicate = format!(
                "has a sentinel that reports {} as the master of {}",
                one.master.host, one.name
            );
            let why = format!(
                "the master is {}: clients that use this sentinel connect to the wrong server",
                master.name()
            );
            found.push(
                Finding::new(
                    Severity::Warning,
                    Code::SentinelWrongMaster,
                    probed.pod,
                    predicate,
                )
                .why(&why),
            );
        } else if !one.master.is_up {
            let predicate = format!(
                "has a sentinel that reports {} as down, although it responds",
                master.name()
            );
            let why = "it votes for a failover now, and may be unable to complete one";
            found.push(
                Finding::new(
                    Severity::Warning,
                    Code::SentinelDisconnected,
                    probed.pod,
                    predicate,
                )
                .why(why),
            );
        }
    }
    found.extend(blocked.map(|blocked| {
        let predicate = "has sentinels that cannot run a failover";
        let why = "if the master fails, writes stop until a replica is promoted manually";
        Finding::new(
            Severity::Warning,
            Code::SentinelQuorum,
            workload.database_subject(),
            predicate,
        )
        .why(why)
        .evidence(blocked)
    }));
    let is_stale =
        !super::former_pods::forget(probed_pods, super::former_pods::Former::Listed).is_empty();
    if let (true, [master]) = (is_stale, masters.as_slice()) {
        let has_duplicates = probed_pods
            .iter()
            .filter_map(|probed| probed.sentinel_views()?.as_ref().ok())
            .flatten()
            .any(|view| view.duplicate_entries(probed_pods) > 0);
        let mut predicate = "has sentinels that still list former pods";
        let mut why = "they count them in every vote, and wait for them in a failover";
        if has_duplicates {
            predicate = "has sentinels that list a member twice";
            why = "a failover to that member makes it a replica of itself, and writes stay down";
        }
        let repair = Request::Promote {
            database: workload.name(),
            to: Some(master.pod.name()),
        };
        found.push(
            Finding::new(
                Severity::Warning,
                Code::SentinelStale,
                workload.database_subject(),
                predicate,
            )
            .why(why)
            .next(Command::plugin(&workload.meta.namespace, repair)),
        );
    }
    found.dedup();
    found
}

/// A master beside the one that a majority of the sentinels has elected, as after a failover whose
/// old master has restarted.
fn stale_masters(probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let sentinels: Vec<_> = probed_pods
        .iter()
        .filter_map(|probed| probed.details.sentinel.as_ref())
        .collect();
    let votes = |master: &ProbedPod<'_>| {
        sentinels
            .iter()
            .filter(|one| {
                one.iter()
                    .flatten()
                    .any(|monitored| master.is_host(&monitored.master.host))
            })
            .count()
    };
    let masters = || probed_pods.iter().filter(|probed| probed.is_master());
    let Some(elected) = masters().find(|master| is_majority(votes(master), sentinels.len())) else {
        return Vec::new();
    };
    let finding = |stale: &ProbedPod<'_>| {
        let (name, total) = (elected.name(), sentinels.len());
        if let Some((own, keys)) = fewer_keys(elected, stale) {
            let predicate = "is the elected master with less data than another";
            let evidence = format!("{own} keys, {keys} on {}", stale.name());
            let action = format!(
                "unless these keys were deleted on purpose, stop the sentinels now, and make {} \
                 the only master",
                stale.name()
            );
            let why = format!(
                "the sentinels will make {} a replica, which deletes its data",
                stale.name()
            );
            return Finding::new(
                Severity::Critical,
                Code::PrimaryBehind,
                elected.pod,
                predicate,
            )
            .why(&why)
            .evidence(evidence)
            .option(action, None);
        }
        let predicate = "is a second master";
        let evidence = format!(
            "{} of {total} sentinels report {name} as the master",
            votes(elected)
        );
        Finding::new(Severity::Critical, Code::StalePrimary, stale.pod, predicate)
            .why("its writes are not replicated, and its clients read old data")
            .evidence(evidence)
            .option(
                format!(
                    "save the keys that you need from it, then make it a replica of {name} \
                 (`REPLICAOF`), which deletes its data"
                ),
                None,
            )
    };
    masters()
        .filter(|master| master.name() != elected.name())
        .map(finding)
        .collect()
}

/// The keys of both servers, if the first has so few that expiry and recent writes do not explain
/// it.
fn fewer_keys(first: &ProbedPod<'_>, second: &ProbedPod<'_>) -> Option<(u64, u64)> {
    let (own, other) = (
        *first.server()?.keys.value()?,
        *second.server()?.keys.value()?,
    );
    (own < other / 20 * 19).then_some((own, other))
}

/// A master that is down, and whose configuration is probably that of its replicas. Sentinels would
/// replace it by themselves.
fn failed_master_without_persistence(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
) -> Option<Finding> {
    let is_at_risk = |server: &Server| {
        server.persists == Known::Value(false)
            && server
                .upstream
                .as_ref()
                .is_some_and(|upstream| !upstream.is_up)
    };
    let servers: Vec<&Server> = probed_pods.servers().collect();
    let is_unmanaged = workload.database.is_none() && !super::topology::has_sentinels(probed_pods);
    let keys = servers
        .iter()
        .filter_map(|server| server.keys.value())
        .max()
        .filter(|keys| **keys > 0)?;
    (is_unmanaged
        && servers.len() < workload.replicas as usize
        && servers.iter().all(|server| is_at_risk(server)))
    .then(|| {
        let predicate = "loses its data when the master starts again";
        let evidence = format!("{} without persistence", count(keys, "key"));
        let why = "the master starts empty, and its replicas then delete their data, too";
        Finding::new(
            Severity::Critical,
            Code::PrimaryRestartsEmpty,
            workload.database_subject(),
            predicate,
        )
        .why(why)
        .evidence(evidence)
    })
}

/// A master that has started without the data of its replicas, before they have resynced from it.
fn empty_master(probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let masters: Vec<&ProbedPod<'_>> = probed_pods
        .iter()
        .filter(|probed| probed.is_master())
        .collect();
    let [
        probed @ ProbedPod {
            server: Ok(master), ..
        },
    ] = masters[..]
    else {
        return None;
    };
    let is_unrelated =
        |server: &Server| server.upstream.is_some() && server.comparable_offset(master).is_none();
    let unrelated = probed_pods
        .iter()
        .filter(|other| other.server().is_some_and(is_unrelated));
    let ((own, keys), replica) = unrelated
        .filter_map(|other| Some((fewer_keys(probed, other)?, other.name())))
        .max()?;
    let predicate = "is the master with less data than its replica";
    let evidence = format!("{own} keys, {keys} on {replica}");
    let why = "replicas delete their data as soon as they connect to it";
    let action = format!(
        "unless these keys were deleted on purpose, run `REPLICAOF NO ONE` on {replica} now, move \
         the clients to it, and make {} its replica",
        probed.name()
    );
    Some(
        Finding::new(
            Severity::Critical,
            Code::PrimaryBehind,
            probed.pod,
            predicate,
        )
        .why(why)
        .evidence(evidence)
        .option(action, None),
    )
}

/// Nodes that respond, while others fail to reach them at an address that their pods no longer
/// have.
fn changed_addresses(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView<'_>,
) -> Option<Finding> {
    let listed = || {
        probed_pods
            .iter()
            .filter_map(ProbedPod::nodes)
            .flat_map(|nodes| &nodes.others)
    };
    let moved = view.nodes.values().filter_map(|entry| {
        let probed = view.probed_pod(entry)?;
        let old = listed().find(|node| {
            node.id == entry.node.id && node.is_failing && !probed.is_host(&node.host)
        })?;
        Some((probed, probed.pod.ip.as_ref()?, old))
    });
    let moved: Vec<_> = moved.collect();
    let (first, ip, old) = moved.first()?;
    // One node is enough: the others learn the addresses from its gossip.
    let unmoved = probed_pods.iter().find(|one| {
        one.node().is_some() && moved.iter().all(|(other, ..)| other.name() != one.name())
    });
    let from = unmoved.unwrap_or(first).pod;
    let mut arguments = vec![old.port.as_str()];
    for (probed, ..) in &moved {
        if probed.name() != from.meta.name {
            arguments.push(probed.name());
        }
    }
    let meet = MEET_NODES.call(&arguments).ok();
    let meet = meet.map(|repair| Call::Line(repair.line(&from.meta.name, &from.meta.namespace)));
    let predicate = format!("lists {} at an old address", count(moved.len(), "node"));
    let evidence = format!("{} at {}, not {ip}", first.name(), identifier(&old.host));
    let why = "the nodes cannot find each other, because their pods got new IP addresses";
    let finding = Finding::new(
        Severity::Warning,
        Code::AddressesChanged,
        workload.database_subject(),
        &predicate,
    )
    .why(why)
    .evidence(evidence);
    Some(
        finding
            .option(
                "introduce the nodes at their new addresses",
                meet.map(Command::from),
            )
            .option(
                "afterwards, run `CLUSTER REPLICATE` with the ID of its master on each replica \
                 that stays disconnected",
                None,
            ),
    )
}

/// Slots without a master, or a cluster that is down because it has no majority.
fn unserved_slots(workload: &Workload, view: &ClusterView<'_>) -> Option<Finding> {
    let (served, by) = view.min_served_slots()?;
    let down = view.pods_reporting_down();
    let why = "keys are unavailable; by default, the whole cluster refuses queries in this state \
               (CLUSTERDOWN)";
    let predicate = if served < SLOTS {
        let missing = SLOTS - served;
        format!("has no master for {missing} of {SLOTS} slots, according to {by}")
    } else if down.is_empty() {
        return None;
    } else {
        format!("is down according to {} (cluster_state fail)", few(&down))
    };
    let finding = Finding::new(
        Severity::Critical,
        Code::SlotsUnserved,
        workload.database_subject(),
        &predicate,
    )
    .why(why);

    let is_replaceable = |master: &ClusterNode<'_>| {
        view.probed_pod(master).and_then(ProbedPod::node).is_none() && view.has_successor(master)
    };
    if !view.failed_masters().any(is_replaceable) {
        return Some(finding);
    }
    let failover = Request::Failover(workload.database_name().into());
    Some(finding.option(
        "replace a failed master with its replica",
        Command::plugin(&workload.meta.namespace, failover),
    ))
}

/// Nodes of this StatefulSet that others mark as failing. Failing nodes without a pod are reported
/// as members without a pod.
fn failing_nodes(view: &ClusterView<'_>) -> Vec<Finding> {
    let failing = view
        .nodes
        .values()
        .filter(|entry| !entry.failure_reporters.is_empty());
    let reports =
        failing.filter_map(|entry| Some((view.probed_pod(entry)?, few(&entry.failure_reporters))));
    let to_finding = |(probed, by): (&ProbedPod<'_>, String)| {
        let why = "a master is replaced only when a majority marks it as failing; a failing \
                   replica cannot take over";
        Finding::new(
            Severity::Warning,
            Code::MemberDown,
            probed.pod,
            format!("is marked as failing by {by}"),
        )
        .why(why)
    };
    reports.map(to_finding).collect()
}

/// Masters without a replica that is up: first those that have none at all.
fn masters_without_replica(workload: &Workload, view: &ClusterView<'_>) -> Vec<Finding> {
    if view.nodes.len() < 2 {
        return Vec::new();
    }
    let (mut alone, mut left_alone) = (Vec::new(), Vec::new());
    for master in view.serving_masters() {
        let mut replicas = view.nodes.values().collect::<Vec<_>>();
        replicas.retain(|entry| entry.node.master.as_ref() == Some(&master.node.id));
        let has_one_up = replicas.iter().any(|entry| {
            let probed = view.probed_pod(entry);
            entry.failure_reporters.is_empty() || probed.is_some_and(|one| one.server.is_ok())
        });
        if replicas.is_empty() {
            alone.push(view.display_name(master));
        } else if !has_one_up {
            left_alone.push(view.display_name(master));
        }
    }

    let why = "their slots are unavailable while they are down, and there is no copy of their data";
    let groups = [
        (alone, "has no replica", None),
        (
            left_alone,
            "has no replica that is up",
            Some(Variant::ReplicaDown),
        ),
    ];
    let found = groups.into_iter().filter(|(names, ..)| !names.is_empty());
    found
        .map(|(names, predicate, variant)| {
            let finding = Finding::single_copy(workload, ("master", "masters"), &names, predicate);
            finding.why(why).variant(variant)
        })
        .collect()
}

/// A node outside the cluster.
fn outside_cluster(probed: &ProbedPod<'_>, view: &ClusterView<'_>) -> Option<Finding> {
    probed.nodes().filter(|nodes| nodes.is_alone())?;
    let (predicate, evidence, why) = if view.nodes.is_empty() {
        (
            "is not in a cluster yet",
            None,
            "it serves no slots until `redis-cli --cluster create` has created one",
        )
    } else {
        (
            "is not in the cluster",
            Some("it was never added, or it was removed"),
            "it serves no slots and replicates no master",
        )
    };
    Some(
        Finding::new(
            Severity::Warning,
            Code::MemberNotServing,
            probed.pod,
            predicate,
        )
        .why(why)
        .optional_evidence(evidence),
    )
}

/// Slots that are being migrated, and nodes that are being added.
fn membership_changing(probed: &ProbedPod<'_>) -> Option<Finding> {
    let Nodes {
        myself, pending, ..
    } = probed.nodes()?;
    let predicate = match (myself.open_slots, pending) {
        (0, 0) => return None,
        (0, pending) => format!(
            "has {} in state handshake or noaddr",
            count(*pending, "node")
        ),
        (open, _) => format!(
            "({}) is migrating or importing {}",
            short_id(&myself.id),
            count(open, "slot")
        ),
    };
    let why = "nodes must not be added or removed meanwhile; `redis-cli --cluster fix` completes \
               an interrupted migration";
    Some(Finding::new(Severity::Note, Code::MembersChanging, probed.pod, predicate).why(why))
}
