//! Whether a replica can become the master.

use super::Switchover;
use crate::engine_api::MemberServer;
use crate::engine_api::answer::identifier;
use crate::engines::redis::server::{ConnectedReplica, Server};
use crate::engines::redis::topology::{ProbedPod, ProbedPods};
use crate::model::{ContainerName, Known, Objection, Rule, Workload, mount_containing};
use crate::phrase::{Text, agree, bytes, count, few, text};

/// The `FAILOVER` command exists since 6.2.0. Scripts obey `min-replicas-to-write`, the fence with
/// Sentinel, since 6.2.7.
const MINIMUM_VERSION: (u32, u32, u32) = (6, 2, 7);

/// Returns all objections against the candidate of a switchover.
pub(super) fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let checks: [fn(&Switchover<'_>) -> Vec<Objection>; 5] = [
        check_version,
        check_no_failover_running,
        check_replication,
        check_candidate_listed,
        check_replica_count,
    ];
    checks.iter().flat_map(|check| check(switchover)).collect()
}

fn check_version(switchover: &Switchover<'_>) -> Vec<Objection> {
    let old = switchover.members().filter(|(_, server)| {
        server
            .version
            .release()
            .is_none_or(|release| release < MINIMUM_VERSION)
    });
    let rule = "a switchover needs version 6.2.7 or later";
    old.map(|(member, server)| {
        Rule::Settings
            .permanent(format!(
                "{} runs {}",
                member.pod.name, server.version.number
            ))
            .requirement(rule)
    })
    .collect()
}

fn check_no_failover_running(switchover: &Switchover<'_>) -> Vec<Objection> {
    let reason = match switchover.primary.failover.as_deref() {
        Some("no-failover") => return Vec::new(),
        Some(state) => format!(
            "{} is already running a failover ({state})",
            switchover.from.pod.name
        ),
        None => {
            return vec![
                Rule::Manager
                    .unknown(format!(
                        "it is unknown whether {} is running a failover",
                        switchover.from.pod.name
                    ))
                    .requirement("unknown counts as unsafe"),
            ];
        }
    };
    vec![
        Rule::Manager
            .transient(reason)
            .requirement("only one failover can run at a time"),
    ]
}

/// Every replica must be connected to the master and read-only.
pub(super) fn check_replication(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut objections = Vec::new();
    let master = switchover.probed_pod(switchover.from);
    for (member, server) in switchover.replicas() {
        let name = &member.pod.name;
        let Some(upstream) = &server.upstream else {
            objections.push(
                Rule::TwoPrimaries
                    .permanent(format!("{name} is a master"))
                    .requirement("only the master may be writable"),
            );
            continue;
        };

        if !upstream.read_only {
            objections.push(writable_replica(member));
        }
        if !upstream.is_up || upstream.is_syncing {
            let state = if upstream.is_syncing {
                "is syncing from its master"
            } else {
                "is not connected to its master"
            };
            objections.push(
                Rule::Replicating
                    .transient(format!("{name} {state}"))
                    .requirement("all replicas must be connected during a switchover"),
            );
        } else if !master.is_some_and(|master| master.is_host(&upstream.host)) {
            let reason = format!(
                "{name} replicates from {}, not from {}",
                upstream.host, switchover.from.pod.name
            );
            objections.push(
                Rule::Replicating
                    .permanent(reason)
                    .requirement("all replicas must replicate from the master before a switchover")
                    .fix(switchover.from.repair_hint()),
            );
        }
    }
    objections
}

/// A writable replica acknowledges writes, and loses them with its next full sync.
/// <https://redis.io/docs/latest/operate/oss_and_stack/management/replication/#read-only-replica>
pub(super) fn writable_replica(member: &MemberServer) -> Objection {
    Rule::TwoPrimaries
        .permanent(format!(
            "{} is writable (replica-read-only no)",
            member.pod.name
        ))
        .requirement("a replica would accept writes that reach no other member")
        .fix("run `CONFIG SET replica-read-only yes` on every member, also on the master")
}

/// Returns the candidate as its master lists it. The password is sent to that address, and any
/// replica can announce any address: so it must be known from Kubernetes or from the candidate, and
/// occur only once.
pub(super) fn listed_candidate<'c>(switchover: &'c Switchover<'_>) -> Option<&'c ConnectedReplica> {
    let member = &switchover.request.candidate;
    let probed = switchover.probed_pod(member)?;
    let own = [
        probed.pod.ip.as_ref(),
        member.host.as_ref(),
        switchover.candidate.announced_host.value(),
    ];
    let mut listed = switchover
        .primary
        .followers
        .iter()
        .filter(|follower| probed.is_host(&follower.host));
    let follower = listed.next()?;
    if !own.contains(&Some(&follower.host)) || listed.next().is_some() {
        return None;
    }
    Some(follower)
}

fn check_candidate_listed(switchover: &Switchover<'_>) -> Vec<Objection> {
    let from = &switchover.from.pod.name;
    let to = &switchover.request.candidate.pod.name;
    let rule = "the master must list the candidate as online, with its replication offset";
    let reason = match listed_candidate(switchover) {
        Some(row) if row.state == "online" && row.offset.is_some() => return Vec::new(),
        Some(row) if row.state == "online" => {
            return vec![Rule::NotRead.unknown(format!(
                "{from} does not report the replication offset of {to}"
            ))];
        }
        Some(row) => format!("{from} lists {to} as {}", identifier(&row.state)),
        None => format!("{from} does not list {to} exactly once, under its own address"),
    };
    vec![Rule::Replicating.transient(reason).requirement(rule)]
}

fn check_replica_count(switchover: &Switchover<'_>) -> Vec<Objection> {
    check_min_replicas(
        &switchover.request.candidate.pod.name,
        switchover.candidate,
        switchover.siblings.len() + 1,
    )
}

/// The new master must not refuse writes because it has too few replicas.
pub(super) fn check_min_replicas(
    name: &str,
    candidate: &Server,
    followers: usize,
) -> Vec<Objection> {
    let rule = "the new master must accept writes";
    match &candidate.min_replicas {
        Known::Value(required) if *required as usize > followers => {
            let available = count(followers, "replica");
            let reason = format!(
                "{name} requires {required} replicas for writes (min-replicas-to-write), and would \
                 have {available}"
            );
            vec![Rule::MinReplicas.permanent(reason).requirement(rule)]
        }
        Known::Value(_) => Vec::new(),
        Known::Unknown(why) => {
            vec![
                Rule::MinReplicas
                    .unknown(format!(
                        "min-replicas-to-write of {name} is unknown ({why})"
                    ))
                    .requirement("unknown counts as unsafe"),
            ]
        }
    }
}

/// The new master must keep its data as well as the others do: they replicate its evictions, and
/// resync if it restarts empty.
pub(super) fn check_durability(
    name: &str,
    probed_pods: &ProbedPods<'_>,
    carried: &[String],
) -> Vec<Objection> {
    let Some(candidate) = probed_pods.named(name).and_then(ProbedPod::server) else {
        return Vec::new();
    };

    let copies = probed_pods
        .iter()
        .filter_map(|probed| Some((probed.name(), probed.server()?)));
    let mut copies = copies.filter(|(_, server)| server.replication_id == candidate.replication_id);
    let refuse = |reason: String, rule: &str| {
        let fix = if candidate.has_config {
            format!("change it on {name} with `CONFIG SET`")
        } else {
            format!("change it in the configuration of {name}, and restart that member")
        };
        Rule::Durability
            .permanent(reason)
            .requirement(rule)
            .fix(fix)
    };
    let mut objections = Vec::new();

    let is_carried = |setting: &str| carried.iter().any(|name| name == setting);
    if let Some(limit) = candidate.memory_limit
        && !is_carried("maxmemory")
    {
        let larger_master = copies.clone().find(|(_, server)| {
            server.upstream.is_none() && server.memory_limit.is_none_or(|other| other > limit)
        });
        // The replica of a full cache is always a little above the limit.
        let tolerated = limit.saturating_add(limit / 10);
        let than = match candidate.memory_used {
            Some(used) if used > tolerated => Some(format!("its {} of data", bytes(used))),
            Some(_) | None => larger_master.map(|(master, _)| format!("on {master}")),
        };
        if let Some(than) = than {
            objections.push(refuse(
                format!("maxmemory of {name} is {}, less than {than}", bytes(limit)),
                "as the master, it would evict keys or refuse writes",
            ));
        }
    }

    let level = |server: &Server| (server.has_aof, server.persists == Known::Value(true));
    if let Some((other, server)) = copies.find(|(_, server)| level(server) > level(candidate)) {
        let setting = if server.has_aof { "appendonly" } else { "save" };
        if is_carried(setting) {
            return objections;
        }
        objections.push(refuse(
            format!("{setting} is off on {name}, but not on {other}"),
            "after a restart of the new master, all members would resync to older data",
        ));
    }
    objections
}

/// After a restart with the old roles, all members would resync from the old master.
pub(super) fn check_role_saved<'m>(
    workload: &Workload,
    members: impl Iterator<Item = (&'m MemberServer, &'m Server)>,
) -> Option<Objection> {
    let is_saved = |member: &MemberServer, server: &Server| {
        server
            .file
            .as_ref()
            .is_some_and(|file| is_on_pvc(workload, &member.container, file))
    };
    let without = members.filter(|(member, server)| !is_saved(member, server));
    let without: Vec<&str> = without
        .map(|(member, _)| member.pod.name.as_str())
        .collect();
    if without.is_empty() || workload.keeps_role() {
        return None;
    }

    let reason = format!(
        "{} {}",
        few(&without),
        agree(without.len(), "has no configuration file on a PVC")
    );
    let objection = Rule::RoleUndeclared.permanent(reason).requirement(
        "a new pod must keep the role of its member: with the old roles, writes are lost",
    );
    if !workload.has_claims() {
        return Some(objection);
    }
    Some(objection.fix("start the server with a configuration file on its volume"))
}

/// Whether a file of a container is on a volume with a PVC.
pub(in crate::engines::redis) fn is_on_pvc(
    workload: &Workload,
    container: &ContainerName,
    file: &str,
) -> bool {
    let container = workload
        .template
        .containers
        .iter()
        .find(|declared| declared.name == *container);
    let mounts = container.map_or_default(|container| container.mounts.as_slice());
    mount_containing(mounts, file).is_some_and(|(volume, _)| workload.has_claim_for(volume))
}

/// Returns the notes of the plan.
pub(super) fn notes(switchover: &Switchover<'_>) -> Vec<Text> {
    let mut notes = Vec::new();
    if let Known::Value(required @ 1..) = switchover.candidate.min_replicas {
        notes.push(
            text!(
                "the new master refuses writes until enough replicas are connected \
             (min-replicas-to-write {required})"
            )
            .essential(),
        );
    }
    notes
}
