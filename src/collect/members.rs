//! Queries that can be slow: volume usage from kubelets, and roles, lag and sessions from the
//! databases.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::RandomState;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::time::Instant;

use super::{Collected, Probing, ReadRequest, read_recipients, shared_passwords, skipped_gap};
use crate::analyze::{Criteria, group_by_links};
use crate::cluster::{Cluster, ClusterError};
use crate::engine::{FirstLogin, separate_configurations};
use crate::engines;
use crate::model::{
    Answer, ContainerName, Database, Gap, Namespace, NodeName, Obstacle, Pod, Probe, ProbeOutput,
    RecipientKind, Resource, Script, Snapshot, Uid, Workload, split_ordinal,
};

/// The timeout of the second attempt to read a configuration.
const CONFIGURATION_TIMEOUT: Duration = Duration::from_secs(20);

/// How many members of a namespace are queried concurrently. Each query holds a connection of the
/// API server and of a kubelet.
const MAX_CONCURRENT_PROBES: usize = 16;

/// How many namespaces are queried concurrently. Each has its own connections, so that members that
/// hang in one namespace do not keep the others from being queried.
const MAX_CONCURRENT_NAMESPACES: usize = 4;

/// How many kubelets are queried concurrently.
const MAX_CONCURRENT_KUBELETS: usize = 16;

/// The timeout of a kubelet for the usage of its volumes.
const KUBELET_TIMEOUT: Duration = Duration::from_secs(5);

/// After this many timeouts without any response, the remaining queries are skipped: there may be
/// hundreds of them.
const MAX_CONSECUTIVE_TIMEOUTS: u32 = 2;

/// The memory for the answers of all members of a namespace.
const MAX_KEPT_BYTES: usize = 256 << 20;

/// Answers up to this size are always kept.
const SMALL_ANSWER_BYTES: usize = 64 << 10;

/// The key of the digests of configured values. It never leaves this process.
static DIGEST_KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The timeouts of a group of similar queries: one for each, and one for the group while nothing
/// responds.
struct SharedTimeout {
    timeout: Duration,
    /// The time of the last response, including errors.
    last_answer: Cell<Instant>,
}

impl SharedTimeout {
    fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            last_answer: Cell::new(Instant::now()),
        }
    }

    /// Waits for one response; `Err` is the reason why the query was skipped.
    async fn wait<T>(&self, answer: impl Future<Output = T>) -> Result<T, String> {
        let group_timeout = self.timeout * MAX_CONSECUTIVE_TIMEOUTS;
        if self.last_answer.get().elapsed() >= group_timeout {
            return Err(format!(
                "not queried: no response to other queries for {group_timeout:?}"
            ));
        }
        let requested = Instant::now();
        let answer = answer.await;
        if requested.elapsed() < self.timeout {
            self.last_answer.set(Instant::now());
        }
        Ok(answer)
    }
}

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
    let (usage, probes) = tokio::join!(
        read_usage(cluster, request, nodes),
        run_probes(cluster, request, &snapshot.workloads, queries)
    );
    snapshot.merge(usage);
    snapshot.merge(probes);
}

/// Reads the volume usage from the kubelets of the members' nodes.
async fn read_usage(
    cluster: &Cluster,
    request: &ReadRequest,
    nodes: BTreeSet<NodeName>,
) -> Snapshot {
    let mut snapshot = Snapshot::default();
    if !request.usage {
        snapshot.record_gap(skipped_gap(Resource::Usage, "not queried"));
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
                .wait(fetch)
                .await?
                .map_err(timed_out)
                .flatten()
                .map_err(|error| error.to_string())
        })
        .buffer_unordered(MAX_CONCURRENT_KUBELETS)
        .collect()
        .await;
    let mut errors = BTreeSet::new();
    for answer in answers {
        match answer {
            Ok(usage) => snapshot.usage.extend(
                usage
                    .into_iter()
                    .filter(|one| request.scope.covers(&one.namespace)),
            ),
            Err(error) => {
                errors.insert(error);
            }
        }
    }
    if !errors.is_empty() {
        let why = errors.into_iter().collect::<Vec<_>>().join("; ");
        snapshot.record_gap(Gap {
            resource: Resource::Usage,
            why,
            attempted: true,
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

/// A query to be sent.
#[derive(Clone)]
pub(super) struct PendingProbe {
    pub(super) pod: Pod,
    pub(super) probe: Probe,
}

impl PendingProbe {
    /// Adds the start of its client to the timeout of a query.
    fn timeout(&self, of_query: Duration) -> Duration {
        let engine = engines::by_name(self.probe.id);
        of_query + Duration::from_secs(engine.map_or(0, |engine| engine.client_start_seconds))
    }

    fn has_output(&self, output: &ProbeOutput) -> bool {
        output.pod_uid == self.pod.meta.uid && output.id == self.probe.id
    }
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

/// Sends the queries. Those without credentials are repeated with the password of another member.
/// Those that have met a sentinel with a password are repeated with the pods that may get it: few
/// databases need that list of all pods of their namespace.
async fn run_probes(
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
    let mut snapshot = Box::pin(send_patiently(cluster, request, queries)).await;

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
    snapshot.merge(Box::pin(send_patiently(cluster, request, lacking)).await);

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
    snapshot.merge(Box::pin(send_patiently(cluster, request, repeated)).await);
    separate_configurations(&mut snapshot.probes, &*DIGEST_KEY);
    snapshot
}

/// Like [`send_probes`], but a plan gives slow queries of the configuration more time: it can carry
/// only the entries that it knows. If a member does not respond, a failover may be due, which needs
/// none.
async fn send_patiently(
    cluster: &Cluster,
    request: &ReadRequest,
    mut queries: Vec<PendingProbe>,
) -> Snapshot {
    if !request.preconditions {
        return Box::pin(send_probes(cluster, request, queries)).await;
    }

    let mut snapshot = Box::pin(send_probes(cluster, request, queries.clone())).await;
    let has_failed = |output: &ProbeOutput| matches!(output.answer, Answer::Failed(_));
    let is_cut_off = |output: &ProbeOutput| match &output.answer {
        Answer::Ended { stdout, .. } => stdout.ends_with(Script::CUT_OFF),
        Answer::Failed(_) => false,
    };
    // A drain reads the databases of many namespaces.
    let may_fail_over = |output: &ProbeOutput| {
        let mut others = snapshot.probes.iter();
        others.any(|other| other.namespace == output.namespace && has_failed(other))
    };
    queries.retain(|query| {
        snapshot
            .probes
            .iter()
            .any(|output| query.has_output(output) && is_cut_off(output) && !may_fail_over(output))
    });
    if queries.is_empty() {
        return snapshot;
    }

    let patient = ReadRequest {
        probe: Probing::Within(CONFIGURATION_TIMEOUT),
        ..request.clone()
    };
    for second in Box::pin(send_probes(cluster, &patient, queries))
        .await
        .probes
    {
        let is_same =
            |first: &&mut ProbeOutput| first.pod_uid == second.pod_uid && first.id == second.id;
        // A second attempt that fails must not discard the role that the first one has read.
        if has_required_part(&second.answer)
            && let Some(first) = snapshot.probes.iter_mut().find(is_same)
        {
            *first = second;
        }
    }
    snapshot
}

pub(super) async fn send_probes(
    cluster: &Cluster,
    request: &ReadRequest,
    queries: Vec<PendingProbe>,
) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let timeout = match &request.probe {
        Probing::Within(timeout) | Probing::Repeatedly(timeout) => *timeout,
        Probing::No(why) => {
            snapshot.record_gap(skipped_gap(Resource::Probes, why));
            return snapshot;
        }
    };
    let shared_timeout = SharedTimeout::new(timeout);
    let mut by_namespace: BTreeMap<_, Vec<PendingProbe>> = BTreeMap::new();
    for query in queries {
        let namespace = query.pod.meta.namespace.clone();
        by_namespace.entry(namespace).or_default().push(query);
    }
    snapshot.probes = stream::iter(by_namespace.into_values())
        .map(|queries| probe_namespace(cluster, request, queries, &shared_timeout))
        .buffer_unordered(MAX_CONCURRENT_NAMESPACES)
        .concat()
        .await;
    snapshot
}

async fn probe_namespace(
    cluster: &Cluster,
    request: &ReadRequest,
    queries: Vec<PendingProbe>,
    shared_timeout: &SharedTimeout,
) -> Vec<ProbeOutput> {
    let kept_bytes = Cell::new(0);
    stream::iter(queries)
        .map(async |query| {
            let PendingProbe { pod, probe } = &query;
            let timeout = query.timeout(shared_timeout.timeout);
            let answer = if let Probing::Repeatedly(_) = request.probe {
                shared_timeout
                    .wait(cluster.exec_repeatedly(pod, probe, timeout))
                    .await
            } else {
                shared_timeout
                    .wait(cluster.probe(&pod.meta.namespace, &pod.name(), probe, timeout))
                    .await
            };
            let answer = answer.unwrap_or_else(|why| Ok(Answer::Failed(why)));
            // Slow clients and configurations must not keep the remaining members from being
            // queried.
            let has_succeeded = matches!(answer, Ok(Answer::Ended { exit_code: 0, .. }));
            if has_succeeded || answer.as_ref().is_ok_and(has_required_part) {
                shared_timeout.last_answer.set(Instant::now());
            }
            output(
                &query,
                answer.map(|answer| within_budget(without_failed_option(answer), &kept_bytes)),
            )
        })
        .buffer_unordered(MAX_CONCURRENT_PROBES)
        .collect()
        .await
}

/// Whether a probe has reached its optional part, and so has printed the role.
fn has_required_part(answer: &Answer) -> bool {
    matches!(answer, Answer::Ended { stdout, .. } if stdout.contains(Script::OPTIONAL_PART))
}

/// Keeps the role from a probe that was killed in its optional part, by `timeout` or for its
/// memory.
fn without_failed_option(answer: Answer) -> Answer {
    if let Answer::Ended {
        exit_code, stdout, ..
    } = &answer
        && *exit_code != 0
        && let Some(required) = Script::cut_off(stdout)
    {
        return required;
    }
    answer
}

/// Drops large answers once those of all members exceed [`MAX_KEPT_BYTES`]. Small ones are kept, so
/// that the pods of one database cannot hide the state of all others.
fn within_budget(answer: Answer, kept_bytes: &Cell<usize>) -> Answer {
    let Answer::Ended { stdout, stderr, .. } = &answer else {
        return answer;
    };
    let bytes = stdout.len() + stderr.len();
    if bytes > SMALL_ANSWER_BYTES && kept_bytes.get() + bytes > MAX_KEPT_BYTES {
        return Answer::Failed(format!(
            "the output of all members is larger than {} MiB",
            MAX_KEPT_BYTES >> 20
        ));
    }
    kept_bytes.set(kept_bytes.get() + bytes);
    answer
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

fn output(query: &PendingProbe, answer: Result<Answer, Obstacle>) -> ProbeOutput {
    let answer = answer
        .and_then(|answer| Obstacle::of(&answer, &query.probe.container).map_or(Ok(answer), Err));
    ProbeOutput {
        namespace: query.pod.meta.namespace.clone(),
        pod: query.pod.name(),
        pod_uid: query.pod.meta.uid.clone(),
        id: query.probe.id.to_owned(),
        obstacle: answer.as_ref().err().cloned(),
        answer: answer.unwrap_or_else(Answer::from),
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
        queries.extend(probes.into_iter().map(|probe| PendingProbe {
            pod: pod.clone(),
            probe,
        }));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_is_killed_in_its_optional_part_keeps_its_role() {
        let ended = |exit_code, stdout: &str| Answer::Ended {
            exit_code,
            stdout: stdout.to_owned(),
            stderr: String::new(),
        };
        assert_eq!(
            without_failed_option(ended(137, "primary\n== configuration\nsetting")),
            ended(0, "primary\n== configuration\n== cut off\n")
        );
        assert_eq!(
            without_failed_option(ended(137, "prim")),
            ended(137, "prim")
        );
    }

    #[test]
    fn only_small_answers_are_kept_once_the_memory_is_used_up() {
        let answer = |bytes| Answer::Ended {
            exit_code: 0,
            stdout: "x".repeat(bytes),
            stderr: String::new(),
        };
        let kept_bytes = Cell::new(MAX_KEPT_BYTES - (1 << 20));
        let is_kept = |bytes| within_budget(answer(bytes), &kept_bytes) == answer(bytes);
        assert_eq!(
            [1 << 20, 1 << 20, 1 << 10].map(is_kept),
            [true, false, true]
        );
    }
}
