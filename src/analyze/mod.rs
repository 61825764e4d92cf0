//! Finds out the state of the databases in a snapshot. No I/O.
//!
//! ```text
//! Snapshot -> facts     what is the case: databases, members and their roles, volumes,
//!                       what is safe to stop
//!          -> findings  what is wrong with which object, what explains it, and what to do
//!          -> report    both for `status`, with equal findings merged; the planner never reads it
//! ```

pub mod diff;
pub mod facts;
mod findings;
mod names;
pub mod report;
#[cfg(test)]
pub(crate) mod tests;

use itertools::Itertools;

use crate::model::{
    Code, ContainerName, Finding, NodeName, Phase, Pod, PodName, Probe, Recognised, Severity,
    Snapshot, Topology, Uid, Workload, Writes,
};
use facts::context::{DatabaseContext, SetContext};
pub use facts::grouping::{group_all, group_by_links, group_by_objects, possible_followers};
use facts::index::Index;
use facts::leadership::ReplicationState;
pub(crate) use facts::leadership::find_diverged;
pub(crate) use facts::outside::{
    claims_left_on, claims_outside_sets, deployed_databases, volumes_on,
};
pub use facts::owners::{PODS_ONLY_OPERATORS, pods_only_operator_hints};
pub(crate) use facts::owners::{gitops_owner, template_advice};
pub(crate) use facts::role_reset::is_for_primary;
pub(crate) use facts::route::{POD_NAME_LABEL, is_for_writes, is_primary_label, is_replica_label};
use facts::safety::SafetyCheck;
pub use facts::shared_files::possible_sharers;
use facts::state::crash_looping_container;
pub(crate) use facts::state::{broken_reason, describe_exit, is_kubelet_silent, start_failure};
use facts::{Facts, copies, ephemeral, head, members, revisions, rows, separation, verdict};
use findings::crash::crashing_container;
use findings::database::{restarting, server_errors};
use findings::evidence;
pub(crate) use findings::storage::usage::is_nearly_full;
use report::Report;

/// Options of the user that change the findings.
#[derive(Clone, Debug)]
pub struct Criteria {
    /// Lag in bytes above which a replica is a finding (`--max-lag`).
    pub max_lag_bytes: u64,
    /// The engine to assume for every StatefulSet (`--engine`).
    pub engine: Option<String>,
}

/// Default of `--max-lag`: one WAL segment of PostgreSQL, which its switchover tools tolerate as
/// well.
pub const DEFAULT_MAX_LAG_BYTES: u64 = 16 * 1024 * 1024;

/// Reports on every StatefulSet of the snapshot, in the order of their databases.
pub fn analyze(snapshot: &Snapshot, criteria: &Criteria) -> Vec<Report> {
    let analysis = Analysis::new(snapshot, criteria);
    snapshot
        .databases()
        .iter()
        .flat_map(|sets| Report::of_sets(analysis.database(sets).sets))
        .collect()
}

/// The pods on a node, and those that wait for it because it has their volume, each with its
/// StatefulSet.
pub fn members_on<'a>(snapshot: &'a Snapshot, node: &NodeName) -> Vec<(&'a Workload, &'a Pod)> {
    let index = Index::new(snapshot);
    let is_pinned = |set: &Workload, pod: &Pod| {
        snapshot
            .own_claims(set, &pod.name())
            .into_iter()
            // A StatefulSet can have thousands of templates, and `volume_of` searches all PVCs.
            .filter(|(_, name)| index.claim(set.meta.namespace.as_str(), name).is_some())
            .filter_map(|(_, name)| snapshot.volume_of(set, &name))
            .any(|(_, volume)| index.nodes.depends_on(volume, node.as_str()))
    };
    let members = snapshot
        .workloads
        .iter()
        .flat_map(|set| index.members(set).into_iter().map(move |pod| (set, pod)));
    members
        .filter(|(set, pod)| {
            pod.node
                .as_ref()
                .map_or_else(|| is_pinned(set, pod), |own| own == node)
        })
        .collect()
}

/// Whether a container crashes, as `status` would report it.
pub(crate) fn is_crashing(snapshot: &Snapshot, pod: &Pod, container: &ContainerName) -> bool {
    crashing_container(&Index::new(snapshot), pod).is_some_and(|state| state.name == *container)
}

/// A container whose log may explain a finding.
pub struct Witness {
    pub pod: Pod,
    pub container: ContainerName,
    /// Whether the log is that of its previous instance.
    pub is_previous: bool,
    /// Prints the log file of its server, if that may have one and can be queried.
    pub file: Option<Probe>,
}

/// A server that works, whose recent log may show that its clients fail.
pub struct WorkingServer {
    pub pod: Pod,
    pub container: ContainerName,
    /// Earlier errors are over, or belong to the start of a member.
    pub since: jiff::Timestamp,
}

/// The containers whose logs `status` reads, by database.
#[derive(Default)]
pub struct LogSources {
    /// For each database with a present problem, those of the causes first.
    pub witnesses: Vec<Vec<Witness>>,
    /// For each of the other databases.
    pub working: Vec<Vec<WorkingServer>>,
}

/// Chooses the logs to read for all databases of a snapshot.
pub fn log_sources(snapshot: &Snapshot, criteria: &Criteria) -> LogSources {
    let index = Index::new(snapshot);
    let mut sources = LogSources::default();
    for sets in snapshot.databases() {
        let database = DatabaseContext::new(&index, &sets);
        let (recognised, topology) = members::read(&database, criteria);
        let AnalysedDatabase { sets, topology } =
            analyse(&database, &recognised, topology, criteria);
        let findings = || sets.iter().flat_map(|set| &set.findings);
        let acute = findings()
            .filter(|one| one.is_acute())
            .sorted_by_key(|one| !one.is_cause())
            .collect_vec();

        // Events show whether a probe causes the clean restarts of a ready pod.
        let restarts = database
            .pods()
            .any(|pod| crash_looping_container(pod, index.now()).is_some());
        // Its remedy is a migration, whose plan needs the attachments.
        let shares_node =
            findings().any(|one| one.code == Code::NodeShared && one.severity != Severity::Note);
        if !acute.is_empty() || restarts || shares_node {
            let witnesses = witnesses(&database, &recognised.engine, &acute);
            sources.witnesses.push(witnesses);
        }
        if acute.is_empty() {
            let working = server_errors::working_servers(&database, &recognised.engine, &topology);
            sources.working.push(working);
        }
    }
    sources
}

fn witnesses(database: &DatabaseContext<'_>, engine: &str, acute: &[&Finding]) -> Vec<Witness> {
    let members = acute
        .iter()
        .flat_map(|one| evidence::witnesses(database, one))
        .unique_by(|(_, member)| &member.name);
    let witnesses = members.filter_map(|(set, member)| {
        let (pod, container) = (member.pod?, evidence::container(set, member, engine)?);
        let crashes = crashing_container(set.index, pod).is_some();
        let mut outputs = set.index.outputs(pod);
        let is_queried = !crashes && outputs.any(|output| output.obstacle.is_none());
        Some(Witness {
            pod: pod.clone(),
            container: container.name.clone(),
            is_previous: crashes && !matches!(container.now, Phase::Ended(_)),
            file: crate::engines::by_name(engine)?
                .log_probe(&container.name)
                .filter(|_| is_queried),
        })
    });
    witnesses.collect()
}

/// Analyses the databases of a snapshot one at a time, so that not all reports are in memory at
/// once.
pub struct Analysis<'a> {
    index: Index<'a>,
    criteria: &'a Criteria,
}

impl<'a> Analysis<'a> {
    /// Indexes every list of the snapshot, so that the cost of a report does not depend on the size
    /// of the cluster.
    pub fn new(snapshot: &'a Snapshot, criteria: &'a Criteria) -> Self {
        Self {
            index: Index::new(snapshot),
            criteria,
        }
    }

    /// Analyses the StatefulSets of one database.
    ///
    /// # Panics
    /// If there are none.
    pub fn database(&self, sets: &[&Workload]) -> AnalysedDatabase {
        let database = DatabaseContext::new(&self.index, sets);
        let (recognised, topology) = members::read(&database, self.criteria);
        analyse(&database, &recognised, topology, self.criteria)
    }

    /// Whether the clients of a database can write, although a journal shows a pause.
    pub fn writes(&self, sets: &[&Workload], primary: Option<&PodName>) -> Writes {
        let analysed = self.database(sets);
        let database = DatabaseContext::new(&self.index, sets);
        findings::pause::writes(&database, &analysed.topology, &analysed.sets, primary)
    }
}

/// The facts of a database, with its members.
#[derive(Clone, Debug)]
pub struct AnalysedDatabase {
    /// One for each StatefulSet. Each has the findings about the database as a whole.
    pub sets: Vec<Facts>,
    /// The members as the engine reports them.
    pub topology: Topology,
}

impl AnalysedDatabase {
    /// The facts of one StatefulSet with the rows of the whole database, and the most important
    /// findings first.
    pub fn seen_from(mut self, set: &Uid) -> Option<(Facts, Topology)> {
        let rows = self
            .sets
            .iter_mut()
            .flat_map(|set| std::mem::take(&mut set.rows))
            .collect();
        let mut own = self.sets.into_iter().find(|one| one.head.uid == *set)?;
        own.findings
            .sort_by(|one, other| rank(one).cmp(&rank(other)));
        let findings = own
            .findings
            .into_iter()
            .unique_by(|finding| (finding.reference(), finding.wording()))
            .collect();
        Some((
            Facts {
                rows,
                findings,
                ..own
            },
            self.topology,
        ))
    }
}

fn rank(finding: &Finding) -> impl Ord {
    findings::rank(
        finding.is_cause(),
        finding.severity,
        finding.code,
        &finding.subject,
    )
}

fn analyse(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    mut topology: Topology,
    criteria: &Criteria,
) -> AnalysedDatabase {
    topology.parts.extend(copies::replica_parts(
        database,
        &topology,
        criteria.max_lag_bytes,
    ));
    topology.separation = separation::of(database, &recognised.engine, &topology);
    let replication = ReplicationState::new(database, &topology);
    let of_set = |context| {
        let facts = facts_of(database, context, recognised, &topology, &replication);
        let mut findings =
            findings::find(database, context, &facts, &topology, &replication, criteria);
        findings.retain(|finding| !restarting::has_passed(database, &topology, finding));
        Facts { findings, ..facts }
    };
    let mut sets: Vec<Facts> = database.sets.iter().map(of_set).collect();
    findings::causes::link(database, &topology, &mut sets);
    findings::runs::attribute(database, &topology, &mut sets);
    let verdict = verdict::describe(database, &topology, &replication, &sets);
    for set in &mut sets {
        set.head.verdict = verdict.clone();
    }
    AnalysedDatabase { sets, topology }
}

/// The facts of a StatefulSet, without the findings and the verdict.
fn facts_of<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    recognised: &Recognised,
    topology: &Topology,
    replication: &ReplicationState<'_>,
) -> Facts {
    let rollout = revisions::rollout(context);
    let safety = SafetyCheck {
        database,
        context,
        engine: &recognised.engine,
        topology,
        replication,
        rollout: &rollout,
        data_without_pvc: ephemeral::ephemeral_data(context, recognised, topology).is_some(),
    };
    let rows = context
        .ordinals
        .iter()
        .map(|ordinal| rows::row(context, topology, ordinal, &safety))
        .collect();
    let head = head::head(database, context, recognised.clone(), topology, rollout);
    Facts {
        head,
        rows,
        orphaned_claims: rows::orphaned_claims(context),
        findings: Vec::new(),
    }
}
