//! Pod templates that may undo a change of the primary when a member restarts.

use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::leadership::is_receiving;
use crate::analyze::{is_primary_label, is_replica_label};
use crate::engine_api::{Engine, ProbeAnswers};
use crate::engines;
use crate::model::{Authority, Member, Role, RoleVariable, Topology, Workload};
use crate::phrase::list;

/// Returns why a new pod may accept writes, although the member of `ordinal` does not.
pub(crate) fn risk(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
) -> Option<String> {
    let set = context.workload;
    let role = *topology.member(&ordinal.name)?.role.value()?;
    let is_detached = role == Role::Detached;
    (is_detached || role == Role::Replica && !set.keeps_role()).then_some(())?;
    let primary = &topology
        .primaries()
        .next()
        .filter(|_| topology.primaries().count() == 1)?
        .pod;
    let (primary_set, primary_ordinal) = database
        .sets
        .iter()
        .find_map(|one| Some((one.workload, one.ordinal_of(primary)?.ordinal)))?;
    let is_in_other_set = primary_set.meta.uid != set.meta.uid;
    // Templates that set roles by ordinal make the first one the primary.
    let has_moved = if is_in_other_set {
        is_for_primary(set, primary_set)
    } else {
        primary_ordinal != set.first_ordinal
    };
    let engine = engines::by_name(engine)
        .filter(|_| (has_moved || is_detached) && topology.has_manual_roles())?;
    let promoter = engine.promoter.as_ref()?;
    if is_detached {
        return Some("it replicates from no member: it may restart as a second primary".to_owned());
    }
    if is_in_other_set {
        return Some(
            "its template may be that of the primary: it may restart as a second one".to_owned(),
        );
    }
    let container = engines::container(engine, set, ordinal.pod?, None)?;
    let writers = set.init_writers(&container);
    let by_init = (!writers.is_empty()).then(|| format!("init container {}", list(&writers)));
    let unsaved = |answers: &ProbeAnswers<'_>| {
        (promoter.unsaved_role)(answers, set, &ordinal.name, &container)
    };
    let why = by_init.or_else(|| with_answers(database, topology, unsaved))?;
    Some(format!(
        "it may restart with its role from before {primary} became the primary: {why}"
    ))
}

/// Returns why a replica would restart as a primary, even with a template that keeps roles.
pub(crate) fn saved_as_primary(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
) -> Option<String> {
    topology
        .member(&ordinal.name)?
        .role
        .value()
        .filter(|role| **role == Role::Replica)?;
    let (set, known) = (context.workload, engines::by_name(engine)?);
    let (promoter, container) = (
        known.promoter.as_ref()?,
        engines::container(known, set, ordinal.pod?, None)?,
    );
    let why = with_answers(database, topology, |answers| {
        (promoter.saved_as_primary)(answers, set, &ordinal.name, &container)
    })?;
    topology
        .has_manual_roles()
        .then(|| format!("it may restart as a second primary: {why}"))
}

/// Whether a member that is down has the ordinal of a first primary or is the source of a replica,
/// and nothing would demote it beside the present one.
pub(crate) fn may_return_as_primary(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
) -> bool {
    let is_down = !topology.has_role(&ordinal.name) && !ordinal.is_ready() && !ordinal.is_fenced();
    let is_replaced = topology.primaries().any(|primary| {
        context.ordinal_of(&primary.pod).is_some()
            && emptiness(database, topology, primary, ordinal).is_none()
    });
    let is_source = topology
        .members
        .iter()
        .filter_map(|member| member.source.as_ref())
        .any(|host| ordinal.is_host(host));
    // A switchover creates it for the member that it demotes.
    let has_slot = topology
        .slots
        .iter()
        .any(|slot| slot.reader.as_ref() == Some(&ordinal.name));
    is_down
        && is_replaced
        && !has_slot
        && (is_source || ordinal.ordinal == context.workload.first_ordinal)
        && topology.has_manual_roles()
        && !topology.has_independent_servers()
}

/// The evidence that a primary has started empty, instead of being promoted in the place of a
/// member that is down.
pub(crate) fn emptiness(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    primary: &Member,
    down: &OrdinalContext<'_>,
) -> Option<String> {
    (!topology.members.iter().any(is_receiving)).then_some(())?;
    if down
        .first_claim()?
        .predates(database.ordinal_of(&primary.pod)?.first_claim())
    {
        return Some(format!("the PVC of {} is older", down.name));
    }
    (primary.timeline == Some(1)).then(|| {
        format!(
            "it was never promoted (timeline 1), and {} is down",
            down.name
        )
    })
}

/// Finds out who decides the roles.
pub(crate) fn authority(
    database: &DatabaseContext<'_>,
    engine: &Engine,
    topology: &Topology,
) -> Authority {
    let variable = database
        .sets
        .iter()
        .find_map(|SetContext { workload, .. }| {
            Some(RoleVariable {
                set: workload.name(),
                name: workload.role_variable()?.to_owned(),
            })
        });
    match &engine.promoter {
        Some(promoter) if with_answers(database, topology, promoter.manager.is_active) => {
            Authority::Manager(variable)
        }
        Some(_) if !topology.is_peer_cluster() => {
            variable.map_or(Authority::DataDirectory, Authority::Template)
        }
        None if engine.is_generic() => Authority::Unknown,
        _ if topology.primaries().next().is_some()
            || topology.members.iter().any(|one| one.is_leader) =>
        {
            Authority::Election
        }
        _ if topology.is_peer_cluster() => Authority::Nobody,
        _ => Authority::Unknown,
    }
}

fn with_answers<T>(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    read: impl Fn(&ProbeAnswers<'_>) -> T,
) -> T {
    let pods: Vec<_> = database.pods().collect();
    let outputs: Vec<_> = pods
        .iter()
        .flat_map(|pod| database.first().index.outputs(pod))
        .collect();
    read(&ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology,
    })
}

/// Whether `set`, and not `other`, looks like the StatefulSet that was made for the primary.
pub(crate) fn is_for_primary(set: &Workload, other: &Workload) -> bool {
    // The last word of its name counts like a label.
    let has_label = |set: &Workload, is_role: fn(&str, &str) -> bool| {
        set.template
            .labels
            .iter()
            .any(|(key, value)| is_role(key, value))
            || set
                .meta
                .name
                .rsplit('-')
                .next()
                .is_some_and(|word| is_role("role", word))
    };
    let is_smaller = set.replicas == 1 && other.replicas > 1 && !has_label(other, is_primary_label);
    has_label(set, is_primary_label)
        || !has_label(set, is_replica_label) && (has_label(other, is_replica_label) || is_smaller)
}
