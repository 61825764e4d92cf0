//! Pods of one StatefulSet that are not one database, as after a higher `replicas` in a chart
//! without replication.

use itertools::Itertools;

use super::context::{DatabaseContext, SetContext};
use super::route::is_for_writes;
use super::shared_files::{self, Overlap, Sharing};
use crate::engines;
use crate::model::{Authority, Pod, Role, Separation, Topology};

pub(crate) fn of(
    database: &DatabaseContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Option<Separation> {
    let [context] = &database.sets[..] else {
        return None;
    };
    // The other engines form a cluster by themselves.
    engines::by_name(engine)?.dump?;
    let mut roles = topology
        .members
        .iter()
        .filter_map(|member| member.role.value());
    if context.pods().count() < 2 || roles.any(|role| *role != Role::Primary) {
        return None;
    }
    let is_on_one_claim = |one: &Sharing<'_>| {
        matches!(one.overlap, Overlap::Same(_))
            && one.own.claim == one.other.claim
            && context.pods().any(|pod| std::ptr::eq(pod, one.other.pod))
    };
    let mut sharings = shared_files::of(context, engine, topology).into_iter();
    if let Some(sharing) = sharings.find(is_on_one_claim) {
        return Some(Separation::SharedDirectory(sharing.own.claim.clone()));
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
