//! Reads the members' probe output with their engine.

use super::context::DatabaseContext;
use crate::analyze::Criteria;
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{Known, Member, Obstacle, ProbeOutput, Recognised, Resource, Topology};

pub(crate) fn read(database: &DatabaseContext<'_>, criteria: &Criteria) -> (Recognised, Topology) {
    let context = database.first();
    let (engine, mut recognised) = engines::recognise(context.workload, criteria.engine.as_deref());
    let pods: Vec<_> = database.pods().collect();
    let outputs: Vec<_> = pods
        .iter()
        .flat_map(|pod| context.index.outputs(pod))
        .collect();
    let mut topology = engines::read(engine, context.workload, &pods, &outputs);
    if engines::needs_probes(context.workload, &recognised)
        && let Some(gap) = context.index.gap(Resource::Probes)
    {
        // The engine only sees that output is missing, so the reason is added here.
        for member in &mut topology.members {
            let was_probed = outputs.iter().any(|output| output.pod == member.pod);
            if !was_probed {
                explain_unknowns(member, &gap.why);
            }
        }
        if outputs.is_empty() {
            set_unknown_reason(&mut topology.version, &gap.why);
        }
    }

    topology.authority = super::role_reset::authority(database, engine, &topology);
    if let Some(title) = &topology.title {
        recognised.title.clone_from(title);
    }
    if is_other_system(&recognised, &outputs) {
        // The members stay unknown, and thereby unsafe: it may still be the engine, in an image
        // without its client.
        let by = format!(
            "{}, but no client of {} in the container",
            recognised.by, recognised.title
        );
        recognised = Recognised {
            by,
            ..engines::recognise(context.workload, Some(Engine::UNKNOWN.name)).1
        };
    }
    (recognised, topology)
}

/// Whether ports are the only evidence of the engine, and no container has its client.
fn is_other_system(recognised: &Recognised, outputs: &[&ProbeOutput]) -> bool {
    recognised.is_by_ports
        && !outputs.is_empty()
        && outputs
            .iter()
            .all(|output| matches!(output.obstacle, Some(Obstacle::NoProgram { .. })))
}

fn explain_unknowns(member: &mut Member, why: &str) {
    set_unknown_reason(&mut member.role, why);
    set_unknown_reason(&mut member.sessions, why);
    if let Some(lag) = &mut member.lag {
        set_unknown_reason(&mut lag.bytes, why);
        set_unknown_reason(&mut lag.delay_ms, why);
    }
}

fn set_unknown_reason<T>(fact: &mut Known<T>, why: &str) {
    if let Known::Unknown(reason) = fact {
        why.clone_into(reason);
    }
}
