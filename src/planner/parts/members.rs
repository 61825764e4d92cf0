//! Questions about one member that several commands ask.

use crate::analyze::facts::Row;
use crate::engine_api::MemberServer;
use crate::model::{Known, Objection, PodName, Role, Rule};
use crate::plan::ObjectRef;
use crate::planner::Situation;

/// Finds the container and host name of a member.
pub(crate) fn member_server(
    situation: &Situation<'_>,
    name: &PodName,
) -> Result<MemberServer, Objection> {
    let missing = || {
        Rule::NotReady
            .transient(format!("{name} has no running pod"))
            .requirement("all members must respond")
    };
    let pod = situation.pod(name).ok_or_else(missing)?;
    let container = situation.container(pod).ok_or_else(missing)?;
    let host = situation.row_of(name).and_then(|row| row.dns.clone());
    Ok(MemberServer {
        pod: ObjectRef::of(&pod.meta),
        container,
        host,
    })
}

/// Whether a member accepts the writes of its database or its shard, or passes them on to the other
/// members.
pub(crate) fn is_primary(situation: &Situation<'_>, row: &Row) -> bool {
    match row.role {
        Known::Value(Role::Primary | Role::StandbyLeader) => true,
        Known::Value(Role::Peer) => replicas_of(situation, row).next().is_some(),
        Known::Value(Role::Replica | Role::Detached) | Known::Unknown(_) => false,
    }
}

/// The members that could replace a primary.
pub(crate) fn replicas_of<'s>(
    situation: &'s Situation<'_>,
    primary: &'s Row,
) -> impl Iterator<Item = &'s Row> {
    let others = situation
        .rows()
        .filter(|row| row.wanted && row.pod != primary.pod);
    others.filter(|row| {
        (primary.role == Known::Value(Role::Primary)
            && !situation.topology.has_independent_servers())
            || (row.role == Known::Value(Role::Replica)
                && situation
                    .shard_primary_of(&row.pod)
                    .is_some_and(|found| found == primary.pod))
    })
}

/// Whether the controller creates the pod of a member whatever the state of the others is. Older
/// ones stop at a held pod even without `OrderedReady`.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees>
pub(crate) fn is_first_ordinal(situation: &Situation<'_>, member: &PodName) -> bool {
    let set = situation.set_of(member.as_str());
    *member == set.pod_name(set.first_ordinal)
}

/// Whether the container of a member's server may be running.
pub(crate) fn is_running(situation: &Situation<'_>, row: &Row) -> bool {
    situation.pod(&row.pod).is_some_and(|pod| {
        situation
            .container(pod)
            .is_none_or(|container| pod.runs(&container))
    })
}
