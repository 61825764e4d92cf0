//! The old volumes of a member that cannot mount the volumes which have replaced them.

use crate::model::{PodName, Volume};
use crate::phrase::{CommandLine, kubectl};
use crate::planner::Situation;

/// The retained volumes without which such a member can only start empty.
pub(crate) fn volumes<'a>(situation: &Situation<'a>, member: &PodName) -> Vec<&'a Volume> {
    let (kept, set) = (situation.kept_volumes(), situation.set_of(member.as_str()));
    if !set.has_member(member.as_str()) || kept.reaches_own_volumes(set, member) {
        return Vec::new();
    }
    let mut volumes = situation.retained_volumes(member);
    volumes.retain(|volume| kept.is_only_reachable_copy(set, member, volume));
    volumes
}

pub(crate) fn adopt_command(
    situation: &Situation<'_>,
    member: &PodName,
    volume: &Volume,
) -> CommandLine {
    kubectl(
        "stateful adopt {} --from pv/{} -n {}",
        &[member, &volume.meta.name, situation.namespace()],
    )
}
