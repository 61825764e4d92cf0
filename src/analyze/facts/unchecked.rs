//! What a healthy database must have, but the answers of its members do not show.

use super::context::DatabaseContext;
use super::ephemeral::misplaced_data;
use crate::model::{Code, Recognised, Topology};

/// Each is the object of "not checked:". Empty if no role is known, which the screen says anyway.
pub(super) fn of(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
) -> Vec<String> {
    if topology.serving().next().is_none() {
        return Vec::new();
    }
    let mut places = database.sets.iter().flat_map(|set| {
        set.ordinals
            .iter()
            .map(|one| misplaced_data(set, one, recognised, topology))
    });
    let is_foreign = |host: &String| {
        !database
            .ordinals()
            .any(|one| one.is_host(host.split(':').next().unwrap_or(host)))
    };
    let lists_others = topology.members_without_pod.value().is_none()
        || topology.listed_hosts.iter().any(is_foreign);
    let open = [
        (
            places.all(|place| place.value().is_none()),
            "whether the data is on a PVC",
        ),
        (
            topology
                .serving()
                .all(|member| member.initialised.is_none()),
            "whether it has ever started empty",
        ),
        (lists_others, "members outside these pods"),
        (
            topology
                .findings
                .iter()
                .any(|one| one.code == Code::MembersChanging),
            "progress of the change",
        ),
    ];
    open.into_iter()
        .filter(|(is_open, _)| *is_open)
        .map(|(_, what)| what.to_owned())
        .collect()
}
