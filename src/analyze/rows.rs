use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::report::{Row, RowClaim};
use super::safety::SafetyCheck;
use super::services;
use crate::model::{Known, Resource, Topology, VolumeUsage};

pub(super) fn row(
    context: &SetContext<'_>,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
    safety: &SafetyCheck<'_, '_>,
) -> Row {
    let (safe, objections) = safety.judge(ordinal);
    let member = topology.member(&ordinal.name).filter(|_| ordinal.pod.is_some());
    let absent = if ordinal.pod.is_some() { "not a member of the cluster" } else { "no pod" };
    let node = ordinal.pod.and_then(|pod| pod.node.clone());
    Row {
        ordinal: ordinal.ordinal,
        wanted: ordinal.wanted,
        pod: ordinal.name.clone(),
        state: ordinal.state.clone(),
        role: member.map_or_else(|| Known::unknown(absent), |member| member.role.clone()),
        shown_as: member.and_then(|member| member.shown_as.clone()),
        share: member.and_then(|member| member.share.clone()),
        sync: member.and_then(|member| member.sync),
        lag: member.and_then(|member| member.lag.clone()),
        sessions: member.map_or_else(|| Known::unknown(absent), |member| member.sessions.clone()),
        claims: ordinal.claims.iter().map(|pvc| claim(context, pvc)).collect(),
        zone: ordinal.node.and_then(|node| node.zone()).map(str::to_owned),
        node,
        revision: ordinal.pod.and_then(|pod| pod.revision()).map(str::to_owned),
        restarts: ordinal.pod.map_or(0, crate::model::Pod::restarts),
        ip: ordinal.pod.and_then(|pod| pod.ip.clone()),
        dns: services::dns(context, ordinal),
        position: member.and_then(|member| member.position.clone()),
        timeline: member.and_then(|member| member.timeline),
        safe,
        objections,
    }
}

/// Describes a PVC, orphaned or not.
pub(super) fn claim(context: &SetContext<'_>, pvc: &ClaimContext<'_>) -> RowClaim {
    let Some(claim) = pvc.claim else { return without_claim(context, pvc) };
    let phase = if claim.meta.deleting.is_some() { "Terminating" } else { claim.phase.as_str() };
    let unused = || context.index.gap(Resource::Usage).map_or("not reported by the kubelet", |gap| gap.why.as_str());
    RowClaim {
        name: pvc.name.clone(),
        phase: phase.to_owned(),
        volume: claim.volume.clone(),
        size_bytes: claim.capacity_bytes.or(claim.requested_bytes),
        used_bytes: pvc.usage.map_or_else(|| Known::unknown(unused()), |usage| Known::Value(usage.used_bytes)),
        file_system_bytes: pvc.usage.map(VolumeUsage::usable_bytes),
        class: claim.class.clone(),
        access_modes: short_modes(&claim.access_modes),
        reclaim_policy: pvc.volume.map(|volume| volume.reclaim_policy.clone()),
    }
}

fn without_claim(context: &SetContext<'_>, pvc: &ClaimContext<'_>) -> RowClaim {
    let phase = if context.index.has_read(Resource::Claims) { "Missing" } else { "Unknown" };
    let why = context.index.gap(Resource::Claims).map_or("no PVC", |gap| gap.why.as_str());
    RowClaim {
        name: pvc.name.clone(),
        phase: phase.to_owned(),
        volume: None,
        size_bytes: None,
        used_bytes: Known::unknown(why),
        file_system_bytes: None,
        class: None,
        access_modes: String::new(),
        reclaim_policy: None,
    }
}

/// Access modes as kubectl abbreviates them: `RWO`, `RWX`.
fn short_modes(modes: &[String]) -> String {
    let short = |mode: &String| match mode.as_str() {
        "ReadWriteOnce" => "RWO".to_owned(),
        "ReadOnlyMany" => "ROX".to_owned(),
        "ReadWriteMany" => "RWX".to_owned(),
        "ReadWriteOncePod" => "RWOP".to_owned(),
        other => other.to_owned(),
    };
    modes.iter().map(short).collect::<Vec<_>>().join(",")
}
