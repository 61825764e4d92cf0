//! Pod templates that may undo a change of the primary when a replica restarts.

use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::is_primary_label;
use crate::engine::{self, Engine, ProbeAnswers};
use crate::model::{Known, Role, Topology};
use crate::phrase::list;

/// Returns why a new pod may not start as the replica that the member of `ordinal` is now.
pub(super) fn risk(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
) -> Option<String> {
    let set = context.workload;
    topology.member(&ordinal.name).filter(|member| member.role == Known::Value(Role::Replica) && !set.keeps_role())?;
    let engine = engine::by_name(engine)?;
    let why = if database.sets.len() > 1 && set.template.labels.iter().any(|(key, value)| is_primary_label(key, value))
    {
        "its template is that of the primary: it may restart as a second one".to_owned()
    } else {
        // Templates that set roles by ordinal make the first one the primary.
        let primary = &topology.primaries().next()?.pod;
        context.ordinal_of(primary).filter(|primary| primary.ordinal != set.first_ordinal)?;
        let writers = set.init_writers(&engine::container(engine, set, ordinal.pod?, None)?);
        let why = format!("it may restart with its role from before {primary} became the primary");
        (!writers.is_empty()).then(|| format!("{why}: init container {}", list(&writers)))?
    };
    has_manual_roles(database, engine, topology).then_some(why)
}

/// Whether there is one primary, and no failover manager that tells a new pod its role.
fn has_manual_roles(database: &DatabaseContext<'_>, engine: &Engine, topology: &Topology) -> bool {
    let pods: Vec<_> = database.pods().collect();
    let outputs: Vec<_> = pods.iter().flat_map(|pod| database.first().index.outputs(pod)).collect();
    let answers = ProbeAnswers { pods: &pods, outputs: &outputs, topology };
    topology.primaries().count() == 1
        && !topology.is_peer_cluster()
        && engine.promoter.as_ref().is_some_and(|promoter| !(promoter.has_failover_manager)(&answers))
}
