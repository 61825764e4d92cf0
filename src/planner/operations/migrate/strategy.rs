//! How the volumes of a member are migrated.

use super::{MemberVolume, MemberVolumes};
use crate::model::{Objection, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::Strategy;
use crate::planner::Situation;

/// Refuses if a volume does not support the strategy.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    strategy: Strategy,
) -> Vec<Objection> {
    let name = |volume: &MemberVolume<'_>| {
        format!(
            "pv/{} of pvc/{}",
            volume.volume.meta.name, volume.claim.meta.name
        )
    };
    match strategy {
        Strategy::Auto => Vec::new(),
        Strategy::Reattach => {
            let refuse = |member_volume: &MemberVolume<'_>| {
                let node = member_volume.pinned_to.as_deref().unwrap_or_default();
                let reason = format!("{} is pinned to {node}", name(member_volume));
                Rule::Unsupported
                    .permanent(reason)
                    .requirement("only a volume that other nodes can use can be reattached")
                    .fix("omit --strategy to copy it")
            };
            member.copied().map(refuse).collect()
        }
        Strategy::Copy | Strategy::Offline | Strategy::Rebuild => {
            let migrate = kubectl(
                "stateful migrate {} -n {}",
                &[&member.row.pod, situation.namespace()],
            );
            let refuse = |member_volume: &MemberVolume<'_>| {
                let reason = format!("{} can be attached to another node", name(member_volume));
                Rule::Unsupported
                    .permanent(reason)
                    .requirement("a volume is copied or rebuilt only if the new node cannot use it")
                    .fix(text!("reattach it instead: {}", migrate))
            };
            member.reattached().map(refuse).collect()
        }
    }
}
