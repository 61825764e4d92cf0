//! Pods of one StatefulSet that are not one database, as after a higher `replicas` in a chart
//! without replication.

use itertools::Itertools;

use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::reach::Reach;
use super::route::is_for_writes;
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{
    Authority, ClaimName, ContainerSpec, Member, NodeName, Pod, Role, Separation, Topology,
    mount_containing,
};

pub(crate) fn of(
    database: &DatabaseContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Option<Separation> {
    let [context] = &database.sets[..] else {
        return None;
    };
    // The other engines form a cluster by themselves.
    let engine = engines::by_name(engine).filter(|engine| engine.dump.is_some())?;
    let mut roles = topology
        .members
        .iter()
        .filter_map(|member| member.role.value());
    if context.pods().count() < 2 || roles.any(|role| *role != Role::Primary) {
        return None;
    }
    if let Some(claim) = shared_claim(context, engine, topology) {
        return Some(Separation::SharedDirectory(claim.clone()));
    }

    let are_independent = topology.primaries().count() > 1
        && topology.primaries().all(|member| member.is_standalone)
        && topology
            .primaries()
            .filter_map(|member| member.system_id.as_ref())
            .all_unique()
        && !is_meant_to_replicate(context, topology);
    are_independent.then_some(Separation::Independent)
}

/// Members that have lost their data or their roles may show no trace of replication either.
fn is_meant_to_replicate(context: &SetContext<'_>, topology: &Topology) -> bool {
    let set = context.workload;
    let mut variables = set
        .template
        .containers
        .iter()
        .flat_map(|container| &container.env_names);
    let has_own_route = |pod: &Pod| {
        let services = context
            .index
            .services_selecting(context.namespace(), &pod.meta.labels);
        services
            .iter()
            .any(|service| is_for_writes(service) && !service.selects_labels(&set.template.labels))
    };
    topology.authority != Authority::DataDirectory
        || variables.any(|name| name.contains("REPL"))
        || context.pods().any(has_own_route)
}

/// Where a server has its files.
#[derive(PartialEq)]
struct Place<'a> {
    claim: &'a ClaimName,
    path: &'a str,
    /// Set for a hostPath volume, which is another directory on each node.
    node: Option<&'a NodeName>,
}

/// The PVC on which two pods have the same files.
fn shared_claim<'a>(
    context: &'a SetContext<'_>,
    engine: &Engine,
    topology: &'a Topology,
) -> Option<&'a ClaimName> {
    if context.workload.plain_claims.is_empty() {
        return None;
    }
    let mut places = Vec::new();
    for ordinal in &context.ordinals {
        let Some(place) = place_of(context, ordinal, engine, topology) else {
            continue;
        };
        if places.contains(&place) {
            return Some(place.claim);
        }
        places.push(place);
    }
    None
}

fn place_of<'a>(
    context: &SetContext<'_>,
    ordinal: &'a OrdinalContext<'_>,
    engine: &Engine,
    topology: &'a Topology,
) -> Option<Place<'a>> {
    let pod = ordinal.pod?;
    let container = engines::server(engine, context.workload, pod)?;
    let path = match topology.member(&ordinal.name).and_then(reported_path) {
        Some(path) => path,
        None => presumed_path(container, topology)?,
    };

    let (volume, mount) = mount_containing(&container.mounts, path)?;
    if container
        .sub_paths
        .get(mount)
        .is_some_and(|sub_path| sub_path.contains('$'))
    {
        return None;
    }
    let (_, claim) = pod.claims.iter().find(|(name, _)| name == volume)?;
    let pvc = ordinal.claims.iter().find(|pvc| pvc.name == *claim)?;
    let node = pod.node.as_ref().filter(|_| pvc.reach == Reach::Unpinned);
    Some(Place {
        claim,
        path: path.trim_end_matches('/'),
        node,
    })
}

fn reported_path(member: &Member) -> Option<&str> {
    member
        .snapshot_file
        .as_deref()
        .or(member.data_directory.as_deref())
}

/// The path of a server that does not respond, as the second one of MySQL, which locks its files. A
/// start script or a variable may give each pod its own.
fn presumed_path<'a>(container: &'a ContainerSpec, topology: &'a Topology) -> Option<&'a str> {
    if !container.uses_image_entrypoint {
        return None;
    }
    match container.data_directory.as_deref() {
        Some(path) if path.contains('$') => None,
        Some(path) => Some(path),
        None => topology
            .members
            .iter()
            .find_map(|member| member.data_directory.as_deref()),
    }
}
