//! Sends probes without harm to their servers: a tool runs within the limits of the server's
//! container. So each container runs one probe at a time, and a question about a whole cluster goes
//! to one of its members.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::time::Instant;

use super::{Probing, ReadRequest};
use crate::cluster::Cluster;
use crate::engine_api::{ClusterProbe, Engine, inner_mounts};
use crate::model::{
    Answer, ContainerName, Gap, Obstacle, Pod, Probe, ProbeOutput, Resource, Script, Snapshot, Uid,
    Workload,
};

/// The timeout of a probe that is not expected to respond: its node is down, or it has just timed
/// out.
pub(crate) const SHORT_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// How many members of a namespace are queried concurrently. Each query holds a connection of the
/// API server and of a kubelet.
const MAX_CONCURRENT_PROBES: usize = 16;

/// How many namespaces are queried concurrently. Each has its own connections, so that members that
/// hang in one namespace do not keep the others from being queried.
const MAX_CONCURRENT_NAMESPACES: usize = 4;

/// After this many timeouts without any response, the remaining queries are skipped: there may be
/// hundreds of them.
const MAX_CONSECUTIVE_TIMEOUTS: u32 = 2;

/// How many members may fail to answer a question about their cluster before the cluster itself is
/// taken for the cause.
const MAX_CLUSTER_ATTEMPTS: u32 = 2;

/// The memory for the answers of all members of a namespace.
const MAX_KEPT_BYTES: usize = 256 << 20;

/// Answers up to this size are always kept.
const SMALL_ANSWER_BYTES: usize = 64 << 10;

/// A query to be sent.
#[derive(Clone)]
pub(super) struct PendingProbe {
    pub(super) pod: Pod,
    pub(super) probe: Probe,
    is_node_down: bool,
    /// The time that its client may need to start.
    client_start: Duration,
    /// Set if it asks about a whole cluster, with the name of the database.
    cluster_probe: Option<(String, &'static ClusterProbe)>,
    /// Whether half of a StatefulSet of that database is not ready. If the question then times out,
    /// no other member would answer it, or the next one.
    may_lack_quorum: bool,
}

impl PendingProbe {
    /// A query in any pod.
    pub(super) fn new(snapshot: &Snapshot, pod: &Pod, probe: Probe) -> Self {
        Self {
            pod: pod.clone(),
            probe,
            is_node_down: is_node_down(snapshot, pod),
            client_start: Duration::ZERO,
            cluster_probe: None,
            may_lack_quorum: false,
        }
    }

    /// A query with the client of an engine.
    pub(super) fn of_member(
        snapshot: &Snapshot,
        set: &Workload,
        engine: &Engine,
        pod: &Pod,
        probe: Probe,
    ) -> Self {
        let mut cluster_probes = engine.cluster_probes.iter();
        let cluster_probe = cluster_probes.find(|listed| listed.id == probe.id);
        let is_half_down =
            |set: &&Workload| set.replicas > 1 && set.status.ready * 2 <= set.replicas;
        Self {
            may_lack_quorum: cluster_probe.is_some()
                && snapshot.database_of(set).iter().any(is_half_down),
            client_start: Duration::from_secs(engine.client_start_seconds),
            cluster_probe: cluster_probe.map(|listed| (set.database_name().to_owned(), listed)),
            ..Self::new(snapshot, pod, probe)
        }
    }

    pub(super) fn has_output(&self, output: &ProbeOutput) -> bool {
        output.pod_uid == self.pod.meta.uid && output.id == self.probe.id
    }

    fn container(&self) -> (Uid, ContainerName) {
        (self.pod.meta.uid.clone(), self.probe.container.clone())
    }
}

/// Whether the kubelet of a pod has stopped reporting. Not every snapshot has the Nodes.
pub(super) fn is_node_down(snapshot: &Snapshot, pod: &Pod) -> bool {
    let mut nodes = snapshot.nodes.iter();
    match nodes.find(|node| {
        pod.node
            .as_ref()
            .is_some_and(|name| name.0 == node.meta.name)
    }) {
        Some(node) => !node.is_ready(),
        None => pod.is_marked_by_node_controller(),
    }
}

/// The timeout of a group of similar queries while nothing responds.
pub(super) struct SharedTimeout {
    /// The usual timeout of one query.
    timeout: Duration,
    /// The time of the last response, including errors.
    last_answer: Cell<Instant>,
}

impl SharedTimeout {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            last_answer: Cell::new(Instant::now()),
        }
    }

    /// Waits for one response, which has its own `timeout`. `Err` is the reason why the query was
    /// skipped.
    pub(super) async fn wait<T>(
        &self,
        timeout: Duration,
        answer: impl Future<Output = T>,
    ) -> Result<T, String> {
        let group_timeout = self.timeout.max(timeout) * MAX_CONSECUTIVE_TIMEOUTS;
        if self.last_answer.get().elapsed() >= group_timeout {
            return Err(format!(
                "not queried: no response to other queries for {group_timeout:?}"
            ));
        }
        let requested = Instant::now();
        let answer = answer.await;
        if requested.elapsed() < timeout {
            self.last_answer.set(Instant::now());
        }
        Ok(answer)
    }
}

/// Sends the queries, and returns a snapshot with only their outputs.
pub(super) async fn send_probes(
    cluster: &Cluster,
    request: &ReadRequest,
    queries: Vec<PendingProbe>,
) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let timeout = match &request.probe {
        Probing::Within(timeout) | Probing::Repeatedly(timeout) => *timeout,
        Probing::No(why) => {
            snapshot.record_gap(Gap::skipped(Resource::Probes, why));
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
        .map(async |queries| {
            let prober = Prober {
                cluster,
                probing: &request.probe,
                shared_timeout: &shared_timeout,
                kept_bytes: Cell::new(0),
                unreachable: RefCell::default(),
                stalled: RefCell::default(),
            };
            prober.send_all(queries).await
        })
        .buffer_unordered(MAX_CONCURRENT_NAMESPACES)
        .concat()
        .await;
    snapshot
}

/// Divides queries into rounds, each with at most one query for each container.
fn into_rounds(queries: Vec<PendingProbe>) -> Vec<Vec<PendingProbe>> {
    let mut rounds: Vec<Vec<PendingProbe>> = Vec::new();
    let mut next_round = BTreeMap::new();
    for query in queries {
        let round = next_round.entry(query.container()).or_insert(0);
        if *round == rounds.len() {
            rounds.push(Vec::new());
        }
        rounds[*round].push(query);
        *round += 1;
    }
    rounds
}

/// Divides the queries of a round into questions, each with the queries that would have the same
/// answer. `earlier` has the outputs of the earlier rounds.
fn into_questions(round: Vec<PendingProbe>, earlier: &[ProbeOutput]) -> Vec<Vec<PendingProbe>> {
    let mut questions = Vec::new();
    let mut by_cluster: BTreeMap<_, Vec<PendingProbe>> = BTreeMap::new();
    for query in round {
        let Some((database, cluster_probe)) = &query.cluster_probe else {
            questions.push(vec![query]);
            continue;
        };
        let own: Vec<&ProbeOutput> = earlier
            .iter()
            .filter(|output| output.pod_uid == query.pod.meta.uid)
            .collect();
        if let Some(cluster) = (cluster_probe.cluster_of)(&own, &query.pod) {
            let key = (database.clone(), cluster, cluster_probe.id);
            by_cluster.entry(key).or_default().push(query);
        }
    }

    for mut members in by_cluster.into_values() {
        // A member that starts or stops may be behind the others.
        members.sort_by_key(|query| !query.pod.is_ready());
        questions.push(members);
    }
    questions
}

/// Sends the queries of one namespace.
struct Prober<'a> {
    cluster: &'a Cluster,
    probing: &'a Probing,
    shared_timeout: &'a SharedTimeout,
    kept_bytes: Cell<usize>,
    /// The containers in which a probe has not ended, with the reason. It may still be running, and
    /// the next one would hang as well.
    unreachable: RefCell<BTreeMap<(Uid, ContainerName), String>>,
    /// The databases that may lack a quorum and have not answered a question, with the reason.
    stalled: RefCell<BTreeMap<String, String>>,
}

impl Prober<'_> {
    async fn send_all(&self, queries: Vec<PendingProbe>) -> Vec<ProbeOutput> {
        let mut outputs = Vec::new();
        for round in into_rounds(queries) {
            let of_round = stream::iter(into_questions(round, &outputs))
                .map(|question| self.ask(question))
                .buffer_unordered(MAX_CONCURRENT_PROBES)
                .concat()
                .await;
            for mut output in of_round {
                let mounts = inner_mounts::split_off(&mut output);
                outputs.push(output);
                outputs.extend(mounts);
            }
        }
        outputs
    }

    /// Sends equal queries one after the other until one succeeds, and returns its answer for each
    /// of them. If none does, a member that was asked keeps its own failure.
    async fn ask(&self, mut queries: Vec<PendingProbe>) -> Vec<ProbeOutput> {
        // A run asks again and again, and may get only one attempt each time.
        queries.sort_by_key(|query| self.has_timed_out(query));
        let mut attempts = 0;
        let mut answers = Vec::new();
        for query in &queries {
            let answer = self.send(query).await;
            // An obstacle, such as a container without free memory, is none of the cluster.
            if answer.is_ok() {
                attempts += 1;
            }
            if matches!(answer, Ok(Answer::Ended { exit_code: 0, .. })) {
                answers = vec![answer];
                break;
            }
            answers.push(answer);
            if attempts == MAX_CLUSTER_ATTEMPTS {
                break;
            }
        }

        let for_the_others = answers.last().into_iter().cycle();
        let kept = |answer| within_budget(answer, &self.kept_bytes);
        queries
            .iter()
            .zip(answers.iter().chain(for_the_others))
            .map(|(query, answer)| output(query, answer.clone().map(kept)))
            .collect()
    }

    async fn send(&self, query: &PendingProbe) -> Result<Answer, Obstacle> {
        if let Some(why) = self.unreachable.borrow().get(&query.container()) {
            return Ok(Answer::Failed(why.clone()));
        }

        let database = query.cluster_probe.as_ref().map(|(database, _)| database);
        if let Some(why) = database.and_then(|name| self.stalled.borrow().get(name).cloned()) {
            return Ok(Answer::Failed(why));
        }

        let PendingProbe { pod, probe, .. } = query;
        let cluster = self.cluster;
        let timeout = self.timeout_of(query);
        let run = async {
            let started = Instant::now();
            let answer = if let Probing::Repeatedly(_) = self.probing {
                cluster.exec_repeatedly(pod, probe, timeout).await
            } else {
                let namespace = &pod.meta.namespace;
                cluster.probe(namespace, &pod.name(), probe, timeout).await
            };
            if started.elapsed() < timeout {
                cluster.timeouts.remove(&pod.meta.uid, probe.id);
            } else {
                cluster.timeouts.insert(&pod.meta.uid, probe.id);
            }
            answer
        };
        let answer = match self.shared_timeout.wait(timeout, run).await {
            Ok(answer) => answer?,
            Err(why) => Answer::Failed(why),
        };

        // Slow configurations must not keep the remaining members from being queried.
        if has_required_part(&answer) {
            self.shared_timeout.last_answer.set(Instant::now());
        }
        let answer = without_failed_option(answer);
        if let Some(obstacle) = Obstacle::of(&answer, &probe.container) {
            return Err(obstacle);
        }
        if let Answer::Failed(why) = &answer {
            let mut unreachable = self.unreachable.borrow_mut();
            unreachable.insert(query.container(), why.clone());
            if let Some(database) = database
                && query.may_lack_quorum
                && self.has_timed_out(query)
            {
                let mut stalled = self.stalled.borrow_mut();
                stalled.insert(database.clone(), why.clone());
            }
        }
        Ok(answer)
    }

    fn has_timed_out(&self, query: &PendingProbe) -> bool {
        let timeouts = &self.cluster.timeouts;
        timeouts.contains(&query.pod.meta.uid, query.probe.id)
    }

    /// A slow server gets the whole time, unless there is evidence that it will not respond.
    fn timeout_of(&self, query: &PendingProbe) -> Duration {
        let whole = self.shared_timeout.timeout;
        let short = whole.min(SHORT_PROBE_TIMEOUT);
        if query.is_node_down {
            short
        } else if self.has_timed_out(query) {
            short + query.client_start
        } else {
            whole + query.client_start
        }
    }
}

/// Whether a probe has reached its optional part, and so has printed the role.
fn has_required_part(answer: &Answer) -> bool {
    matches!(answer, Answer::Ended { stdout, .. } if stdout.contains(Script::OPTIONAL_PART))
}

/// Keeps the role from a probe that was killed in its optional part, at its timeout or for its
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

fn output(query: &PendingProbe, answer: Result<Answer, Obstacle>) -> ProbeOutput {
    ProbeOutput {
        namespace: query.pod.meta.namespace.clone(),
        pod: query.pod.name(),
        pod_uid: query.pod.meta.uid.clone(),
        id: query.probe.id.to_owned(),
        obstacle: answer.as_ref().err().cloned(),
        answer: answer.unwrap_or_else(Answer::from),
    }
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
