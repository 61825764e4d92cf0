//! Queries that can be slow: volume usage from kubelets, and roles, lag and sessions from the
//! databases.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::hash::RandomState;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use itertools::Itertools;

use super::probes::{PendingProbe, SharedTimeout, is_node_down, send_probes};
use super::sharers::locate_files;
use super::{Collected, Probing, ReadRequest, read_recipients, shared_passwords};
use crate::analyze::{Criteria, group_by_links, possible_followers};
use crate::cluster::{Cluster, ClusterError};
use crate::engine_api::{
    FirstLogin, inner_mounts, remove_changing_entries, replicated_entries_differ,
    separate_configurations,
};
use crate::engines;
use crate::model::{
    ContainerName, Database, Gap, Namespace, NodeName, Pod, RecipientKind, Resource, Script,
    Snapshot, Uid, Workload, split_ordinal,
};

/// How many kubelets are queried concurrently.
pub(super) const MAX_CONCURRENT_KUBELETS: usize = 16;

/// The timeout of a kubelet for the usage of its volumes.
pub(super) const KUBELET_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the progress line is updated.
const TICK: Duration = Duration::from_secs(1);

/// The key of the digests of configured values. It never leaves this process.
static DIGEST_KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Queries kubelets for volume usage, and databases for roles, lag and sessions. A query that fails
/// never fails the whole: it becomes a gap or a failed answer.
///
/// The StatefulSets of pods that the answers name as members are added to the selection, and
/// queried too; they stay unless their own answers disagree. Databases that are too large are
/// removed from it.
pub async fn probe_members(
    cluster: &Cluster,
    request: &ReadRequest,
    collected: &mut Collected,
    progress: &dyn Fn(&str),
) {
    let Collected {
        snapshot,
        unselected,
        ..
    } = collected;
    snapshot.skip_oversized();
    let selected: BTreeSet<Uid> = snapshot
        .workloads
        .iter()
        .map(|set| set.meta.uid.clone())
        .collect();
    Box::pin(probe_selected(cluster, request, snapshot, progress)).await;

    let criteria = Criteria {
        max_lag_bytes: 0,
        engine: request.engine.clone(),
    };
    let by_objects: BTreeMap<Uid, Option<Database>> = snapshot
        .workloads
        .iter()
        .chain(unselected.iter())
        .map(|set| (set.meta.uid.clone(), set.database.clone()))
        .collect();
    let mut queried = selected.clone();
    // Each round but the last queries another StatefulSet.
    loop {
        snapshot.workloads.append(unselected);
        for set in &mut snapshot.workloads {
            set.database = by_objects.get(&set.meta.uid).cloned().flatten();
        }
        group_by_links(snapshot, &criteria);
        *unselected = snapshot.select(|set| selected.contains(&set.meta.uid));
        // The answers may have joined databases.
        snapshot.skip_oversized();

        let is_queried = |set: &Workload| queried.contains(&set.meta.uid);
        if snapshot.workloads.iter().all(is_queried) {
            let possible = possible_followers(snapshot, unselected, &criteria);
            let is_next = |set: &mut Workload| possible.contains(&set.meta.uid) && !is_queried(set);
            snapshot
                .workloads
                .extend(unselected.extract_if(.., is_next));
        }
        if snapshot.workloads.iter().all(is_queried) {
            break;
        }
        let done: Vec<Workload> = snapshot
            .workloads
            .extract_if(.., |set| is_queried(set))
            .collect();
        queried.extend(snapshot.workloads.iter().map(|set| set.meta.uid.clone()));
        Box::pin(probe_selected(cluster, request, snapshot, progress)).await;
        snapshot.workloads.extend(done);
    }

    // The answers of another database must not reach a report.
    for set in unselected
        .iter()
        .filter(|set| queried.contains(&set.meta.uid))
    {
        snapshot.probes.retain(|output| {
            output.namespace != set.meta.namespace || set.ordinal_of(output.pod.as_str()).is_none()
        });
    }
    Box::pin(locate_files(
        cluster, request, snapshot, unselected, &criteria,
    ))
    .await;
    snapshot.sort();
}

async fn probe_selected(
    cluster: &Cluster,
    request: &ReadRequest,
    snapshot: &mut Snapshot,
    progress: &dyn Fn(&str),
) {
    let mut queries = pending_probes(snapshot, request);
    // See `Logins::recall`.
    queries.retain(|query| {
        !snapshot
            .probes
            .iter()
            .any(|output| query.has_output(output))
    });
    queries.extend(super::poolers::pending_probes(snapshot, request));
    let nodes: BTreeSet<NodeName> = members(snapshot)
        .filter_map(|(_, pod)| pod.node.clone())
        .collect();
    progress(&format!("querying {}", describe_targets(&queries, &nodes)));
    let read = async {
        tokio::join!(
            read_usage(cluster, request, nodes),
            run_probes(cluster, request, &snapshot.workloads, queries)
        )
    };
    let (usage, probes) = tokio::select! {
        answers = read => answers,
        never = report_slow_requests(cluster, progress) => match never {},
    };
    snapshot.merge(usage);
    snapshot.merge(probes);
}

async fn report_slow_requests(cluster: &Cluster, progress: &dyn Fn(&str)) -> Infallible {
    loop {
        tokio::time::sleep(TICK).await;
        if let Some(slow) = cluster.slowest_request() {
            progress(&format!("{slow} ({}s)", slow.waited.as_secs()));
        }
    }
}

/// Gives the members that have timed out on a working node their full time in the next read.
/// Returns whether there are any.
pub(crate) fn forget_timeouts(cluster: &Cluster, snapshot: &Snapshot) -> bool {
    let mut has_any = false;
    for (_, pod) in members(snapshot).filter(|(_, pod)| !is_node_down(snapshot, pod)) {
        for output in &snapshot.probes {
            if output.pod_uid == pod.meta.uid {
                has_any |= cluster.timeouts.remove(&pod.meta.uid, &output.id);
            }
        }
    }
    has_any
}

/// Reads the volume usage from the kubelets of the members' nodes.
async fn read_usage(
    cluster: &Cluster,
    request: &ReadRequest,
    nodes: BTreeSet<NodeName>,
) -> Snapshot {
    let mut snapshot = Snapshot::default();
    if !request.usage {
        snapshot.record_gap(Gap::skipped(Resource::Usage, "not queried"));
        return snapshot;
    }
    let shared_timeout = SharedTimeout::new(KUBELET_TIMEOUT);
    let answers: Vec<_> = stream::iter(nodes)
        .map(async |node| {
            let fetch = tokio::time::timeout(KUBELET_TIMEOUT, cluster.volume_usage(&node));
            let timed_out = |_| {
                ClusterError::TimedOut(format!("{KUBELET_TIMEOUT:?} from the kubelet of {node}"))
            };
            shared_timeout
                .wait(KUBELET_TIMEOUT, fetch)
                .await
                .map_err(|why| Gap::failed(Resource::Usage, &why))?
                .map_err(timed_out)
                .flatten()
                .map_err(|error| error.to_gap(Resource::Usage))
        })
        .buffer_unordered(MAX_CONCURRENT_KUBELETS)
        .collect()
        .await;
    let mut errors = BTreeSet::new();
    let mut is_forbidden = false;
    for answer in answers {
        match answer {
            Ok(usage) => snapshot.usage.extend(
                usage
                    .into_iter()
                    .filter(|one| request.scope.covers(&one.namespace)),
            ),
            Err(gap) => {
                is_forbidden |= gap.is_forbidden;
                errors.insert(gap.why);
            }
        }
    }
    if !errors.is_empty() {
        let why = errors.into_iter().collect::<Vec<_>>().join("; ");
        snapshot.record_gap(Gap {
            is_forbidden,
            ..Gap::failed(Resource::Usage, &why)
        });
    }
    snapshot
}

/// The pods of the selected StatefulSets, each with its StatefulSet.
pub(crate) fn members(snapshot: &Snapshot) -> impl Iterator<Item = (&Workload, &Pod)> {
    let sets: BTreeMap<_, _> = snapshot
        .workloads
        .iter()
        .map(|set| (&set.meta.uid, set))
        .collect();
    snapshot
        .pods
        .iter()
        .filter_map(move |pod| Some((*sets.get(&pod.meta.controller()?.uid)?, pod)))
}

/// Queries only the databases of the selected StatefulSets.
pub(super) async fn probe_databases(
    cluster: &Cluster,
    request: &ReadRequest,
    snapshot: &Snapshot,
) -> Snapshot {
    run_probes(
        cluster,
        request,
        &snapshot.workloads,
        pending_probes(snapshot, request),
    )
    .await
}

/// Sends the queries. The members are not read at the same instant, so a database whose members
/// differ in their accounts or tables is read again.
async fn run_probes(
    cluster: &Cluster,
    request: &ReadRequest,
    sets: &[Workload],
    queries: Vec<PendingProbe>,
) -> Snapshot {
    let database_of: BTreeMap<&Uid, _> = sets
        .iter()
        .map(|set| (&set.meta.uid, (&set.meta.namespace, set.database_name())))
        .collect();
    let by_database = queries.iter().cloned().into_group_map_by(|query| {
        let set = query.pod.meta.controller()?;
        database_of.get(&set.uid)
    });
    let mut snapshot = Box::pin(send_with_logins(cluster, request, sets, queries)).await;

    for members in by_database.into_values() {
        let pods: BTreeSet<&Uid> = members.iter().map(|query| &query.pod.meta.uid).collect();
        let outputs = snapshot.probes.iter();
        let own = outputs.filter(|output| pods.contains(&output.pod_uid));
        if replicated_entries_differ(&own.collect_vec()) {
            let later = Box::pin(send_with_logins(cluster, request, sets, members)).await;
            remove_changing_entries(&mut snapshot.probes, &later.probes);
        }
    }
    snapshot
}

/// Sends the queries. Those without credentials are repeated with the password of another member.
/// Those that have met a sentinel with a password are repeated with the pods that may get it: few
/// databases need that list of all pods of their namespace.
async fn send_with_logins(
    cluster: &Cluster,
    request: &ReadRequest,
    sets: &[Workload],
    queries: Vec<PendingProbe>,
) -> Snapshot {
    let kind = RecipientKind::Sentinels;
    let repeatable: Vec<PendingProbe> = queries
        .iter()
        .filter(|query| {
            let argv = &query.probe.argv;
            RecipientKind::needed_by(argv) == Some(kind)
                || Script::of(argv).is_some_and(|script| script.uses(Script::SHARED_PASSWORD))
        })
        .cloned()
        .collect();
    let mut snapshot = Box::pin(send_probes(cluster, request, queries)).await;

    let lacking = Box::pin(shared_passwords::share(
        cluster,
        sets,
        &repeatable,
        &snapshot.probes,
    ))
    .await;
    snapshot
        .probes
        .retain(|output| !lacking.iter().any(|query| query.has_output(output)));
    snapshot.merge(Box::pin(send_probes(cluster, request, lacking)).await);

    let mut by_namespace: BTreeMap<Namespace, Vec<PendingProbe>> = BTreeMap::new();
    for mut query in repeatable {
        let answer = snapshot
            .probes
            .iter()
            .find(|output| query.has_output(output));
        if let Some(output) = answer
            && engines::has_withheld_password(output)
        {
            if FirstLogin::after(&output.answer) == FirstLogin::Rejected {
                FirstLogin::Rejected.pass_to(&mut query.probe);
            }
            let namespace = query.pod.meta.namespace.clone();
            by_namespace.entry(namespace).or_default().push(query);
        }
    }

    let mut repeated = Vec::new();
    for (namespace, queries) in by_namespace {
        // Without the table, the first answers stay: the state of those sentinels is unknown.
        let Ok(table) = Box::pin(read_recipients(cluster, &namespace, kind, &[])).await else {
            continue;
        };
        for mut query in queries {
            snapshot.probes.retain(|output| !query.has_output(output));
            query.probe.argv = table.add_to(&query.probe.argv);
            repeated.push(query);
        }
    }
    snapshot.merge(Box::pin(send_probes(cluster, request, repeated)).await);
    separate_configurations(&mut snapshot.probes, &*DIGEST_KEY);
    snapshot
}

/// Up to this number, pods are listed by name.
const MAX_LISTED_NAMES: usize = 4;

fn describe_targets(queries: &[PendingProbe], nodes: &BTreeSet<NodeName>) -> String {
    let mut pods: Vec<&str> = queries
        .iter()
        .map(|query| query.pod.meta.name.as_str())
        .collect();
    pods.dedup();
    match pods.as_slice() {
        [] => format!("the kubelets of {} nodes", nodes.len()),
        few if few.len() <= MAX_LISTED_NAMES => few.join(", "),
        many => format!("{} pods", many.len()),
    }
}

/// The queries for all members. Containers that do not run are skipped.
fn pending_probes(snapshot: &Snapshot, request: &ReadRequest) -> Vec<PendingProbe> {
    let mut queries = Vec::new();
    if let Probing::No(_) = request.probe {
        return queries;
    }
    for (set, pod) in members(snapshot) {
        let (engine, _) = engines::recognise(set, request.engine.as_deref());
        let running = |container: &ContainerName| pod.runs(container);
        let requested = request.container.as_deref();
        let Some(container) = engines::container(engine, set, pod, requested).filter(running)
        else {
            continue;
        };
        let mut probes = if let Some(places) = request.configuration {
            engine.probes_with_configuration(set, pod, &container, places)
        } else {
            engine.probes(set, pod, &container)
        };
        if request.preconditions {
            probes.extend(engine.precondition_probe(&container));
        }
        if let Some(rejected) = &request.rejected_logins {
            for probe in &mut probes {
                rejected.state_of(pod).pass_to(probe);
            }
        }
        if !engine.is_generic()
            && let Some(first) = probes.first_mut()
        {
            inner_mounts::add_to(first, pod);
        }
        for probe in probes {
            queries.push(PendingProbe::of_member(snapshot, set, engine, pod, probe));
        }
    }
    // Lower ordinals first: if all members of one system hang, the others are still queried in
    // time.
    queries.sort_by_key(|query| ordinal(&query.pod));
    queries
}

/// The ordinal at the end of the name of a pod.
fn ordinal(pod: &Pod) -> Option<u32> {
    split_ordinal(&pod.meta.name).map(|(_, ordinal)| ordinal)
}
