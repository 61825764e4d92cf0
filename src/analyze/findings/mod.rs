//! What is wrong. A rule reports what it measures about one object; `advice` adds what that means
//! and what to do, and `causes` links findings to those that explain them.
//!
//! `evidence` quotes the events and the gravest log line of a member, and `advice` looks them up in
//! `symptoms.yaml`. `cures` and `template` build the commands that repair the member.

mod advice;

use super::facts::context::{DatabaseContext, SetContext};
use super::facts::leadership::ReplicationState;
use super::facts::{Facts, shared_files};
use super::{Criteria, names};
use crate::model::{Code, Finding, Severity, Subject, Topology};
use database::{
    clients, configuration, connections, dead_routes, empty_primary, loopback, poolers,
    replication, responses, scaled_away, separation, server_errors, unconfirmed, unsaved, writes,
};
use storage::{attachments, claims, locations, older_data, orphans, policies, usage, volumes};
use workload::{nodes, ordinals, pdbs, placement, pods, rollout, services};

mod authorship;
pub(super) mod causes;
pub(super) mod crash;
mod cures;
pub(super) mod database;
pub(super) mod evidence;
mod gaps;
mod last_change;
mod log;
mod network;
pub(super) mod pause;
pub(super) mod runs;
pub(super) mod storage;
mod template;
mod workload;

/// Applies all rules to one StatefulSet. Some of them look at the findings of earlier ones.
pub(super) fn find<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    Facts {
        head,
        orphaned_claims,
        ..
    }: &Facts,
    topology: &Topology,
    replication: &ReplicationState<'_>,
    criteria: &Criteria,
) -> Vec<Finding> {
    let (recognised, engine) = (&head.engine, head.engine.engine.as_str());
    let mut findings = Vec::new();
    rollout::find_set(context, &mut findings);
    rollout::find(context, &head.rollout, (engine, topology), &mut findings);
    ordinals::find(context, &mut findings);
    scaled_away::find(database, context, topology, orphaned_claims, &mut findings);
    claims::find(context, &mut findings);
    volumes::find(context, &mut findings);
    volumes::find_single_zone(database, &mut findings);
    let sharings = shared_files::of(context, engine, topology);
    locations::find(database, context, &sharings, &mut findings);
    findings.extend(storage::shared_files::find(
        context, engine, topology, &sharings,
    ));
    storage::unpinned::find(context, &mut findings);
    attachments::find(context, &mut findings);
    nodes::find(context, &mut findings);
    usage::find(context, &mut findings);
    pods::find(context, engine, &mut findings);
    policies::find(context, &mut findings);
    policies::find_data_without_claim(database, context, recognised, topology, &mut findings);
    older_data::find(context, engine, topology, &mut findings);
    services::find(context, topology, &mut findings);
    pdbs::find(database, context, engine, &mut findings);
    pdbs::find_controllers(context, topology, &mut findings);
    placement::find(database, context, topology, &mut findings);
    replication::find(database, topology, replication, criteria, &mut findings);
    findings.extend(database::restarting::find(database, engine, topology));
    responses::find_unresponsive(context, recognised, topology, &mut findings);
    responses::find_unqueried(database, recognised, topology, &mut findings);
    empty_primary::find(database, context, engine, topology, &mut findings);
    writes::find(database, context, engine, topology, &mut findings);
    configuration::find(context, topology, &mut findings);
    connections::find(context, topology, &mut findings);
    clients::find(database, context, engine, topology, &mut findings);
    dead_routes::find(database, context, topology, &mut findings);
    orphans::find(database, context, topology, orphaned_claims, &mut findings);
    loopback::find(context, engine, &mut findings);
    poolers::find(database, context, topology, &mut findings);
    separation::find(context, engine, topology, &mut findings);
    findings.extend(unconfirmed::find(database));
    runs::find(database, context, topology, &mut findings);
    responses::find_idle(context, topology, &mut findings);
    gaps::find(context, recognised, &mut findings);
    for finding in &mut findings {
        evidence::quote(database, engine, finding);
    }
    server_errors::find(database, context, topology, &mut findings);
    advice::apply(database, context, engine, topology, &mut findings);
    unsaved::protect(context, engine, &mut findings);
    clients::add_cures(database, context, engine, topology, &mut findings);
    findings.extend(network::find(database, engine, topology, &findings));
    findings
}

/// The order of findings: causes before their consequences, then the most urgent first.
pub(super) fn rank(is_cause: bool, severity: Severity, code: Code, subject: &Subject) -> impl Ord {
    // Mending anything else first may give a second or an empty primary its clients, or discard
    // data.
    let can_wait = !matches!(
        code,
        Code::DataDirectoryShared
            | Code::StalePrimary
            | Code::FormerPrimary
            | Code::PrimaryRestartsEmpty
            | Code::PersistenceFails
            | Code::ScaledAway
    );
    // A resize continues only while all members run.
    let urgency = (
        code != Code::WritesDown,
        code.is_precaution(),
        can_wait,
        code == Code::ResizePending,
    );
    let kind = subject.nouns().map(|nouns| nouns.resource);
    (
        !is_cause,
        severity,
        urgency,
        code,
        kind,
        names::natural_sort_key(subject.name()),
    )
}
