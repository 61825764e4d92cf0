//! The rows of a StatefulSet: its ordinals, and its orphaned PVCs.

use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::safety::SafetyCheck;
use super::{OrphanedClaim, Row, RowClaim};
use crate::model::{Known, NodeName, Resource, Topology, VolumeUsage};

pub(crate) fn row(
    context: &SetContext<'_>,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
    safety: &SafetyCheck<'_, '_>,
) -> Row {
    let (safe, objections) = safety.judge(ordinal);
    let member = topology
        .member(&ordinal.name)
        .filter(|_| ordinal.pod.is_some());
    let absent = if ordinal.pod.is_some() {
        "not a member of the cluster"
    } else {
        "no pod"
    };
    let node = ordinal.pod.and_then(|pod| pod.node.clone());
    let pdbs = context.pdbs_covering(ordinal).into_iter();
    Row {
        pdbs: pdbs.map(|pdb| pdb.meta.name.clone()).collect(),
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
        claims: ordinal
            .claims
            .iter()
            .map(|pvc| describe_claim(context, pvc))
            .collect(),
        zone: ordinal.node.and_then(|node| node.zone()).map(str::to_owned),
        node,
        revision: ordinal
            .pod
            .and_then(|pod| pod.revision())
            .map(str::to_owned),
        restarts: ordinal.pod.map(crate::model::Pod::restarts),
        ip: ordinal.pod.and_then(|pod| pod.ip.clone()),
        dns: dns(context, ordinal),
        position: member.and_then(|member| member.position.clone()),
        timeline: member.and_then(|member| member.timeline),
        safe,
        objections,
    }
}

/// Describes a PVC, orphaned or not.
fn describe_claim(context: &SetContext<'_>, pvc: &ClaimContext<'_>) -> RowClaim {
    let Some(claim) = pvc.claim else {
        return without_claim(context, pvc);
    };
    let phase = if claim.meta.deleting.is_some() {
        "Terminating"
    } else if claim.phase == "Lost" && pvc.is_fenced() {
        "Fenced"
    } else {
        claim.phase.as_str()
    };
    let unused = || {
        context
            .index
            .gap(Resource::Usage)
            .map_or("not reported by the kubelet", |gap| gap.why.as_str())
    };
    RowClaim {
        name: pvc.name.clone(),
        phase: phase.to_owned(),
        volume: claim.volume.clone(),
        size_bytes: claim.capacity_bytes.or(claim.requested_bytes),
        used_bytes: pvc.usage.map_or_else(
            || Known::unknown(unused()),
            |usage| Known::Value(usage.used_bytes),
        ),
        file_system_bytes: pvc.usage.map(VolumeUsage::usable_bytes),
        class: claim.class.clone(),
        access_modes: short_modes(&claim.access_modes),
        reclaim_policy: pvc.volume.map(|volume| volume.reclaim_policy.clone()),
    }
}

fn without_claim(context: &SetContext<'_>, pvc: &ClaimContext<'_>) -> RowClaim {
    let phase = if context.index.has_read(Resource::Claims) {
        "Missing"
    } else {
        "Unknown"
    };
    let why = context
        .index
        .gap(Resource::Claims)
        .map_or("no PVC", |gap| gap.why.as_str());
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

/// The DNS name that resolves to the pod now, without the cluster domain, which is unknown here.
pub(crate) fn dns(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> Option<String> {
    let service = context.workload.service.as_str();
    ordinal.pod?;
    let endpoint = context
        .index
        .endpoint(context.namespace(), service, ordinal.name.as_str())?;
    let same = endpoint
        .pod
        .as_ref()
        .is_none_or(|named| *named == ordinal.name);
    let publishes_unready = context
        .service
        .is_some_and(|service| service.publish_not_ready);
    (same && !endpoint.addresses.is_empty() && (endpoint.ready || publishes_unready))
        .then(|| format!("{}.{service}.{}.svc", ordinal.name, context.namespace()))
}

/// Lists orphaned PVCs: those of ordinals outside the range. PVCs that a pod of another StatefulSet
/// uses only have similar names.
pub(crate) fn orphaned_claims(context: &SetContext<'_>) -> Vec<OrphanedClaim> {
    let set = &context.workload.meta.name;
    let range = context.workload.ordinals();
    let mut found = Vec::new();
    for template in &context.workload.claim_templates {
        let stem = format!("{}-{set}", template.name);
        for (ordinal, claim) in context.index.claims_with_stem(context.namespace(), &stem) {
            let users = context.index.users(context.namespace(), &claim.meta.name);
            let used_by_other_set = users.iter().any(|pod| {
                pod.meta
                    .controller()
                    .is_some_and(|owner| owner.kind == "StatefulSet" && owner.name != *set)
            });
            if range.contains(ordinal) || used_by_other_set {
                continue;
            }
            let pvc = context.claim(
                Some(template),
                claim.name(),
                &context.workload.pod_name(*ordinal),
            );
            let node = pvc.reach.node().map(NodeName::from);
            let used_by = users.first().map(|pod| pod.name());
            found.push(OrphanedClaim {
                ordinal: *ordinal,
                claim: describe_claim(context, &pvc),
                node,
                used_by,
            });
        }
    }
    found.sort_by(|a, b| (a.ordinal, &a.claim.name).cmp(&(b.ordinal, &b.claim.name)));
    found
}
