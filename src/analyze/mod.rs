//! Turns a snapshot into reports. No I/O.
//!
//! ```text
//! Snapshot -> Index       lookups
//!          -> SetContext  one StatefulSet with its ordinals; a database has one or more
//!          -> Topology    the members of the database, as their engine reports them
//!          -> Report      for each StatefulSet: rows, headline, orphaned PVCs
//!                         findings: one file per kind of object
//!                         advice, causes: what a finding means, and which findings it explains
//!                         safety: whether an ordinal is safe to stop
//! ```

pub mod report;
pub mod route;

mod advice;
mod attachments;
mod causes;
mod claims;
mod context;
mod copies;
mod empty_primary;
mod evidence;
mod findings;
mod gaps;
mod grouping;
mod head;
mod idle;
mod index;
mod members;
mod names;
mod node_access;
mod nodes;
mod obstacles;
mod ordinals;
mod owners;
mod pdbs;
mod placement;
mod pods;
mod policies;
mod replication;
mod role_reset;
mod rollout;
mod rows;
mod runs;
mod safety;
mod scaled_away;
mod services;
mod slots;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod usage;
mod verdict;
mod volumes;
mod writes;

pub use evidence::{crashed_containers, has_troubled_pod};
pub use grouping::{group_all, group_by_links, group_by_objects};
pub(crate) use index::selects_labels;
pub(crate) use owners::gitops_owner;
pub use owners::{PODS_ONLY_OPERATORS, pods_only_operator_hints};
pub(crate) use replication::find_diverged;
pub(crate) use role_reset::is_for_primary;

pub(crate) use state::{broken_reason, start_failure};
pub(crate) use writes::{POD_NAME_LABEL, is_for_writes, is_named_for_reads, is_primary_label, is_replica_label};

use crate::model::{Node, Recognised, Snapshot, Topology, Volume, Workload};
use context::{DatabaseContext, SetContext};
use findings::Findings;
use index::Index;
use replication::ReplicationState;
use report::Report;
use safety::SafetyCheck;

/// Options of the user that change the findings.
#[derive(Clone, Debug)]
pub struct Criteria {
    /// Lag in bytes above which a replica is a finding (`--max-lag`).
    pub max_lag_bytes: u64,
    /// The engine to assume for every StatefulSet (`--engine`).
    pub engine: Option<String>,
}

/// Default of `--max-lag`: one WAL segment of PostgreSQL, which its switchover tools tolerate as well.
pub const DEFAULT_MAX_LAG_BYTES: u64 = 16 * 1024 * 1024;

/// The node that a volume is pinned to, if it is exactly one.
pub(crate) fn pinned_node(snapshot: &Snapshot, volume: &Volume) -> Option<String> {
    node_access::pinned_node(&Index::new(snapshot), volume)
}

/// The nodes that a volume is pinned to, "node node-1", if `node` is not among them.
pub(crate) fn volume_nodes_hint(volume: &Volume, node: &Node) -> Option<String> {
    let is_accessible = volume.node_terms.is_empty() || volume.node_terms.iter().any(|term| term.matches(node));
    (!is_accessible).then(|| node_access::describe_affinity(volume))
}

/// Analyses every StatefulSet of the snapshot, in the order of their databases.
pub fn analyze(snapshot: &Snapshot, criteria: &Criteria) -> Vec<Report> {
    let analysis = Analysis::new(snapshot, criteria);
    snapshot.databases().iter().flat_map(|sets| analysis.database(sets).reports).collect()
}

/// Analyses the databases of a snapshot one at a time, so that not all reports are in memory at once.
pub struct Analysis<'a> {
    index: Index<'a>,
    criteria: &'a Criteria,
}

impl<'a> Analysis<'a> {
    /// Indexes every list of the snapshot, so that the cost of a report does not depend on the size of the cluster.
    pub fn new(snapshot: &'a Snapshot, criteria: &'a Criteria) -> Self {
        Self { index: Index::new(snapshot), criteria }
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
}

/// The reports of a database, with its members.
#[derive(Clone, Debug)]
pub struct AnalysedDatabase {
    /// One for each StatefulSet. Each has the findings about the database as a whole.
    pub reports: Vec<Report>,
    /// The members as the engine reports them.
    pub topology: Topology,
}

fn analyse(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    mut topology: Topology,
    criteria: &Criteria,
) -> AnalysedDatabase {
    topology.parts.extend(copies::replica_parts(database, &topology, criteria.max_lag_bytes));
    let replication = ReplicationState::new(database, &topology);
    let report = |set| assemble(database, set, recognised.clone(), &topology, &replication, criteria);
    let (mut reports, mut findings): (Vec<Report>, Vec<Findings>) = database.sets.iter().map(report).unzip();
    causes::link(database, &topology, &mut findings);
    let (alarm, safe_to_stop) = verdict::describe(database, &topology, &replication, &reports);
    for (report, findings) in reports.iter_mut().zip(findings::finish(findings)) {
        report.head.verdict = format!("{alarm}{safe_to_stop}");
        report.head.alarm.clone_from(&alarm);
        report.findings = findings;
    }
    AnalysedDatabase { reports, topology }
}

/// The report of a StatefulSet, and its findings apart: their causes may be in another StatefulSet.
fn assemble<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    recognised: Recognised,
    topology: &Topology,
    replication: &ReplicationState<'_>,
    criteria: &Criteria,
) -> (Report, Findings) {
    let rollout = rollout::of(context);
    let orphaned_claims = ordinals::orphaned_claims(context);
    let mut findings = Findings::default();
    rollout::find_set(context, &mut findings);
    rollout::find(context, &rollout, (&recognised.engine, topology), &mut findings);
    ordinals::find(context, &mut findings);
    ordinals::find_orphaned(context, topology, &orphaned_claims, &mut findings);
    scaled_away::find(database, context, topology, &orphaned_claims, &mut findings);
    claims::find(context, &mut findings);
    volumes::find(context, &mut findings);
    attachments::find(context, &mut findings);
    nodes::find(context, &mut findings);
    usage::find(context, &mut findings);
    pods::find(context, &recognised.engine, &mut findings);
    policies::find(context, &mut findings);
    policies::find_data_without_claim(database, context, &recognised, topology, &mut findings);
    services::find(context, topology, &mut findings);
    pdbs::find(context, &mut findings);
    pdbs::find_controllers(context, topology, &mut findings);
    placement::find(database, context, &mut findings);
    replication::find(database, topology, replication, criteria, &mut findings);
    replication::find_unresponsive(context, &recognised, topology, &mut findings);
    obstacles::find(database, &recognised, topology, &mut findings);
    empty_primary::find(database, context, &recognised.engine, topology, &mut findings);
    writes::find(database, context, &recognised.engine, topology, &mut findings);
    runs::find(context, topology, &mut findings);
    gaps::find(context, &recognised, &mut findings);
    idle::find(context, topology, &mut findings);
    advice::apply(database, context, &recognised.engine, topology, &mut findings);
    let data_without_pvc = policies::ephemeral_data(context, &recognised, topology).is_some();
    let safety = SafetyCheck {
        database,
        context,
        engine: &recognised.engine,
        topology,
        replication,
        rollout: &rollout,
        data_without_pvc,
    };
    let rows: Vec<_> = context.ordinals.iter().map(|ordinal| rows::row(context, topology, ordinal, &safety)).collect();
    let head = head::head(context, recognised, topology, rollout);
    (Report { head, rows, orphaned_claims, findings: Vec::new() }, findings)
}
