//! PostgreSQL managed by Patroni, including Spilo and Crunchy PGO.
//!
//! Two queries per pod: PostgreSQL itself, which decides roles and lag, and the member's REST API
//! (`GET /patroni`, `GET /cluster`) for names, pauses, scheduled switchovers and members without a
//! pod. Patroni lists a dead member as healthy until its `ttl` expires, so its list does not decide
//! whether a member is alive. `tests/data/patroni/4` was recorded from Patroni 4.1.5 with
//! PostgreSQL 15.18.

mod operations;
mod promotion;
mod recognise;
mod removal;
mod rest;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::postgres::ProbedPods;
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::judge;
use crate::engine_api::fingerprint::Recognition;
use crate::engine_api::{
    AdditionMethod, Copies, Engine, Evidence, FailoverManager, Promoter, RemovalMethod, Restart,
    Resync,
};
use crate::engines::postgres::{self, ProbedPod};
use crate::model::{
    Code, ContainerName, Finding, Known, Member, Pod, ProbeOutput, Role, Severity, Subject,
    SyncState, Topology, Workload,
};
use rest::{ApiState, ClusterMember, ClusterView};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "patroni",
    title: "Patroni, PostgreSQL",
    is_verified: true,
    has_postgres_poolers: true,
    recognition: &Characteristics,
    probes: |_, _, container| vec![postgres::probe(container), rest::probe(container)],
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<removal::RemovalCheck>,
        judge::<promotion::PromotionCheck>,
        judge::<postgres::RemovalCheck>,
    ],
    resync: Resync::Verified(|answers, request| {
        postgres::archive_before_rebuild(answers, request, crate::engine_api::Rebuild::default())
    }),
    restart: Restart {
        maintenance: postgres::preconditions::maintenance,
        member_notes: postgres::preconditions::stop_notes,
        ..Restart::PLAIN
    },
    promoter: Some(Promoter {
        required_replicas: promotion::required_replicas,
        measure_data_loss: postgres::measure_data_loss,
        manager: FailoverManager {
            is_active: |_| true,
            overrules_operator,
            ..FailoverManager::NONE
        },
        ..Promoter::new(promotion::METHODS, 5432)
    }),
    precondition_probe: postgres::ENGINE.precondition_probe,
    role_probes: &[postgres::PROBE_ID],
    clients: postgres::ENGINE.clients,
    console: postgres::ENGINE.console,
    operations: operations::OPERATIONS,
    copies: Copies {
        resync_empty_replica: true,
        ..Copies::USUAL
    },
    fixed_settings: postgres::ENGINE.fixed_settings,
    configurator: postgres::ENGINE.configurator,
    // Patroni finds its cluster by itself.
    addition: AdditionMethod::VERIFIED,
    peer_ports: &[5432, 8008],
    log_files: postgres::ENGINE.log_files,
    directories: postgres::ENGINE.directories,
    upgrades: super::upgrades::POSTGRES,
    ..Engine::UNKNOWN
};

/// Recognises Patroni.
struct Characteristics;

impl Recognition for Characteristics {
    fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        recognise::recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        recognise::container(pod)
    }
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let api_states: Vec<_> = pods
        .iter()
        .map(|pod| ApiState::read(outputs, pod))
        .collect();
    let mut probed_pods = postgres::read_pods(pods, outputs);
    for (probed, api_state) in probed_pods.iter_mut().zip(&api_states) {
        probed.details.alias = api_state
            .as_ref()
            .ok()
            .and_then(ApiState::name)
            .map(str::to_owned);
    }
    let mut topology = postgres::topology(&probed_pods);
    let primary_known = topology.primaries().count() == 1;
    let cluster = choose_member_list(&topology, &api_states);
    for ((member, probed), api_state) in topology
        .members
        .iter_mut()
        .zip(&probed_pods)
        .zip(&api_states)
    {
        merge_api_state(member, probed, api_state.as_ref().ok());
        if !primary_known && member.sync.is_none() {
            member.sync = cluster.and_then(|cluster| listed_sync(cluster, probed));
        }
    }
    keep_slots_of_primaries(&mut topology);
    topology
        .findings
        .extend(postgres::archive_findings(workload, &probed_pods));
    topology.members_without_pod = members_without_pod(&topology, cluster, &probed_pods);
    if topology.primaries().next().is_none() {
        topology
            .findings
            .extend(no_leader(workload, &api_states, cluster));
        topology.automatic_failover =
            cluster.and_then(|cluster| automatic_failover(cluster, &probed_pods, &api_states));
    }
    topology
        .findings
        .extend(findings(workload, &probed_pods, &api_states, cluster));
    topology
}

/// Chooses the member list to use: the primary's, otherwise the first one.
fn choose_member_list<'r>(
    topology: &Topology,
    api_states: &'r [Result<ApiState, String>],
) -> Option<&'r ClusterView> {
    let lists = || {
        topology
            .members
            .iter()
            .zip(api_states)
            .filter_map(|(member, api_state)| Some((member, api_state.as_ref().ok()?)))
    };
    let of_primary = lists().find(|(member, _)| member.role == Known::Value(Role::Primary));
    of_primary
        .and_then(|(_, api_state)| api_state.cluster.as_ref())
        .or_else(|| lists().find_map(|(_, api_state)| api_state.cluster.as_ref()))
}

/// Adds what the member's REST API reports: the leader of a standby cluster, the source of its WAL,
/// the server's state.
fn merge_api_state(member: &mut Member, probed: &ProbedPod<'_>, api_state: Option<&ApiState>) {
    let Some(status) = api_state.map(|api_state| &api_state.status) else {
        return;
    };
    if member.role == Known::Value(Role::Replica) {
        if status.role.as_deref() == Some("standby_leader") {
            member.role = Known::Value(Role::StandbyLeader);
        }
        member.replication = member
            .replication
            .take()
            .or_else(|| status.replication_state.as_deref().map(identifier));
    }
    if let (Err(why), Some(state)) = (&probed.server, &status.state) {
        let why = format!("{why}; Patroni reports state {}", identifier(state));
        *member = Member {
            role: Known::unknown(why.clone()),
            sessions: Known::Unknown(why),
            ..member.clone()
        };
    }
}

/// Whether commits wait for a member, by the cluster's list: for when no primary responds.
fn listed_sync(cluster: &ClusterView, probed: &ProbedPod<'_>) -> Option<SyncState> {
    let listed = cluster
        .members
        .iter()
        .find(|listed| is_listed_as(probed, listed))?;
    match listed.role.as_deref()? {
        "sync_standby" => Some(SyncState::Sync),
        "quorum_standby" => Some(SyncState::Quorum),
        _ => None,
    }
}

/// Whether an entry of the cluster's list is this pod.
fn is_listed_as(probed: &ProbedPod<'_>, listed: &ClusterMember) -> bool {
    probed.has_name(&listed.name)
        || listed
            .host
            .as_deref()
            .is_some_and(|host| probed.has_address(host))
}

/// Removes the slots on replicas: Patroni keeps them there for the next leader, and advances them
/// itself.
fn keep_slots_of_primaries(topology: &mut Topology) {
    let primaries: BTreeSet<_> = topology
        .primaries()
        .map(|member| member.pod.clone())
        .collect();
    topology.slots.retain(|slot| primaries.contains(&slot.pod));
}

/// Lists the members without a pod, from Patroni and from PostgreSQL.
fn members_without_pod(
    topology: &Topology,
    cluster: Option<&ClusterView>,
    probed_pods: &ProbedPods<'_>,
) -> Known<Vec<String>> {
    let Some(cluster) = cluster else {
        return Known::unknown("no member returned the list");
    };
    let listed = cluster.members.iter();
    let without_pod = listed.filter(|listed| {
        !probed_pods
            .iter()
            .any(|probed| is_listed_as(probed, listed))
    });
    let standbys = topology.members_without_pod.value().into_iter().flatten();
    let names: BTreeSet<String> = without_pod
        .map(|listed| identifier(&listed.name))
        .chain(standbys.cloned())
        .collect();
    Known::Value(names.into_iter().collect())
}

/// Lists the findings that are specific to Patroni.
fn findings(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    api_states: &[Result<ApiState, String>],
    cluster: Option<&ClusterView>,
) -> Vec<Finding> {
    let paused = api_states.iter().flatten().any(ApiState::is_paused);
    let pause = paused.then(|| {
        Finding::sentence(
            Severity::Warning,
            Code::FailoverPaused,
            workload.database_subject(),
            format!("Patroni is paused on {}", workload.database_display()),
        )
        .why("no automatic failover if the primary fails, and stopped servers are not restarted")
    });
    let pods = || probed_pods.iter().zip(api_states);
    let unlisted = pods().filter_map(|(probed, api_state)| {
        unlisted_member(probed, api_state.as_ref().ok()?, cluster?)
    });
    let unresponsive = pods()
        .filter_map(|(probed, api_state)| unresponsive_api(probed, api_state.as_ref().err()?));
    pause
        .into_iter()
        .chain(scheduled_switchover(workload, cluster))
        .chain(unlisted)
        .chain(unresponsive)
        .collect()
}

/// When the replicas elect a new leader, if the present one does not respond and still has its key.
fn automatic_failover(
    cluster: &ClusterView,
    probed_pods: &ProbedPods<'_>,
    api_states: &[Result<ApiState, String>],
) -> Option<String> {
    let states = || api_states.iter().flatten();
    let responds = |listed: &ClusterMember| {
        let mut pods = probed_pods.iter().zip(api_states);
        pods.any(|(probed, state)| state.is_ok() && is_listed_as(probed, listed))
    };
    let leader = cluster.members.iter().find(|listed| listed.is_leader())?;
    let mut members = cluster.members.iter();
    let has_candidate = members.any(|listed| responds(listed) && !listed.is_nofailover());
    if responds(leader) || !has_candidate || states().any(ApiState::is_paused) {
        return None;
    }
    let within = states()
        .find_map(|state| state.ttl)
        .map_or_default(|ttl| format!(", within {}", crate::phrase::duration(ttl)));
    Some(format!(
        "if {} is down, Patroni elects a new leader by itself when its key expires{within}",
        identifier(&leader.name)
    ))
}

/// A cluster whose leader key has expired, with the reason why no member takes it.
fn no_leader(
    workload: &Workload,
    api_states: &[Result<ApiState, String>],
    cluster: Option<&ClusterView>,
) -> Option<Finding> {
    let states = || api_states.iter().flatten();
    let subject = workload.database_subject();
    let finding = |evidence: &str| {
        let predicate = "has no Patroni leader";
        Finding::new(Severity::Critical, Code::NoPrimary, &subject, predicate)
            .evidence(evidence)
            .why("every write fails")
    };
    let Some(cluster) = cluster else {
        let action = "restore their access to etcd, Consul or the API server; Patroni then elects \
                      a leader, so promote none manually";
        let is_unlocked = states().any(|state| state.status.cluster_unlocked == Some(true));
        return is_unlocked.then(|| finding("no member can read the DCS").option(action, None));
    };
    let lags = cluster
        .members
        .iter()
        .filter_map(|one| Some((one.lag.as_ref()?.as_u64()?, &one.name)));
    let (lag, name) = lags
        .min()
        .filter(|_| !cluster.members.iter().any(ClusterMember::is_leader))?;
    if states().any(ApiState::is_paused) {
        let action =
            "start the previous primary, or run `patronictl resume` to let Patroni elect one";
        return Some(finding("it is paused").option(action, None));
    }
    let best = format!(
        "the most advanced replica, {}, is {} behind the last leader",
        identifier(name),
        crate::phrase::bytes(lag)
    );
    let why =
        "every write fails; Patroni promotes no replica whose lag exceeds maximum_lag_on_failover";
    Some(if lag > 0 {
        finding(&best).why(why)
    } else {
        finding(&best)
    })
}

fn scheduled_switchover(workload: &Workload, cluster: Option<&ClusterView>) -> Option<Finding> {
    let plan = cluster?.scheduled_switchover.as_ref()?;
    let text_or = |text: &Option<String>, missing: &str| {
        text.as_deref()
            .map_or_else(|| missing.to_owned(), identifier)
    };
    let (from, to) = (
        text_or(&plan.from, "the leader"),
        text_or(&plan.to, "any member"),
    );
    let at = text_or(&plan.at, "an unknown time");
    Some(Finding::sentence(
        Severity::Note,
        Code::SwitchoverScheduled,
        workload.database_subject(),
        format!(
            "Patroni switchover of {} from {from} to {to} is scheduled for {at}",
            workload.database_display()
        ),
    ))
}

/// A member whose own API responds but that the cluster's list does not contain.
fn unlisted_member(
    probed: &ProbedPod<'_>,
    api_state: &ApiState,
    cluster: &ClusterView,
) -> Option<Finding> {
    let listed = cluster
        .members
        .iter()
        .any(|listed| is_listed_as(probed, listed));
    let name = api_state.name().filter(|_| !listed)?;
    let pod = Subject::from(probed.pod);
    Some(
        Finding::new(
            Severity::Warning,
            Code::PodWithoutMember,
            &pod,
            format!(
                "runs, but Patroni does not list its member {}",
                identifier(name)
            ),
        )
        .why("Patroni does not consider it for a failover"),
    )
}

/// A server that responds while its Patroni does not.
fn unresponsive_api(probed: &ProbedPod<'_>, why: &str) -> Option<Finding> {
    let pod = Subject::from(probed.pod);
    probed.server.is_ok().then(|| {
        Finding::sentence(
            Severity::Warning,
            Code::ProbeFailed,
            &pod,
            format!("Patroni on {pod} does not respond"),
        )
        .evidence(why)
        .why("PostgreSQL responds, but it is unknown whether Patroni manages it")
    })
}

/// Under Crunchy PGO, Patroni accepts requests only with a client certificate of the operator.
fn overrules_operator(workload: &Workload) -> bool {
    !workload
        .meta
        .labels
        .contains_key("postgres-operator.crunchydata.com/cluster")
}
