//! Findings about the volumes that runs keep until `cleanup`.

use super::older_data;
use crate::analyze::facts::context::{ClaimContext, SetContext};
use crate::model::{
    Code, Command, Finding, PodName, RETAINED_LABEL, Request, RetainedData, Severity, Verb, Volume,
    VolumeSource, retained_for,
};
use crate::phrase;

/// Reports the retained volumes, also for members that were removed since.
pub(super) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for (volume, member) in retained(context) {
        let Some(claim) = &volume.claim else {
            continue;
        };
        let predicate = format!("is retained{}", size_clause(volume));
        let finding = Finding::new(Severity::Note, Code::VolumeRetained, volume, predicate)
            .qualifier(claim.name.as_str());
        findings.push(describe(context, &member, volume, finding));
    }
}

fn retained<'a>(context: &SetContext<'a>) -> Vec<(&'a Volume, PodName)> {
    let mut found = Vec::new();
    for &volume in context.index.retained_volumes(context.namespace()) {
        if volume.is_unused() && volume.reclaim_policy != "Delete" {
            found.extend(retained_member(context, volume).map(|member| (volume, member)));
        }
    }
    found
}

fn describe(
    context: &SetContext<'_>,
    member: &PodName,
    volume: &Volume,
    finding: Finding,
) -> Finding {
    let kept = context.index.kept_volumes();
    let data = kept.data(volume);
    let mut finding = finding.evidence(format!("it has {}", data.describe(volume, member)));
    let cleanup = context.plugin(Request::Cleanup(context.workload.name()));
    if !data.may_be_only_copy() {
        return finding
            .why("it occupies storage and is no longer used")
            .next(cleanup);
    }

    let adoption = older_data::adopt(context, member, VolumeSource::Volume(volume.name()));
    let is_only_copy = context.workload.has_member(member.as_str())
        && kept.is_only_reachable_copy(context.workload, member, volume);
    if is_only_copy && !kept.reaches_own_volumes(context.workload, member) {
        finding.severity = Severity::Warning;
        return finding
            .evidence(format!(
                "it has the only reachable copy of the data of {member}"
            ))
            .why("do not delete it: the volume that has replaced it cannot be mounted")
            .option(adoption_advice(member), adoption);
    }

    // The member has started without this data when it got its current PVC.
    let claim = volume.claim.as_ref().map(|claim| claim.name.as_str());
    let current = claim.and_then(|name| context.index.claim(context.namespace(), name));
    if (is_only_copy || data == RetainedData::Adopted)
        && let Some(replaced) = current.and_then(|claim| claim.meta.created)
        && !older_data::is_accepted(context, replaced)
    {
        finding.severity = Severity::Warning;
        finding = finding.why("the database runs without this data, which may be the only copy");
        return older_data::with_choices(context, finding, adoption, replaced);
    }

    if !data.always_needs_override() {
        return finding
            .why("check that you do not need this data before you delete it")
            .next(cleanup);
    }
    finding = finding.why(
        "`cleanup` deletes it only with an override: check first that you do not need this data",
    );
    if data == RetainedData::Unconfirmed && !has_unfinished_run(context) {
        let advice = format!("if {member} lacks data, return to this volume; the new one is kept");
        finding = finding.option(advice, adoption);
    }
    finding
}

fn adoption_advice(member: &PodName) -> String {
    format!("if the newer disk is lost, start {member} on its old volume, without the later writes")
}

/// Completes the finding about a volume whose node is gone, if an older volume has its data.
pub(super) fn with_last_copy(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    lost: &Volume,
    finding: Finding,
) -> Finding {
    let kept = context.index.kept_volumes();
    let is_last_copy = |(volume, member): &(&Volume, PodName)| {
        volume
            .claim
            .as_ref()
            .is_some_and(|own| own.name == pvc.name)
            && kept.is_only_reachable_copy(context.workload, member, volume)
    };
    let Some((volume, member)) = retained(context).into_iter().find(is_last_copy) else {
        return finding;
    };
    finding
        .option(
            "add a node that matches the node affinity of the volume, and has its disk",
            Command::read(Verb::Describe, "pv {}", &[&lost.meta.name]),
        )
        .option(
            adoption_advice(&member),
            older_data::adopt(context, &member, VolumeSource::Volume(volume.name())),
        )
}

/// The member of this StatefulSet for which a volume is retained. Its label may be a hash, but its
/// PVC gives the ordinal.
pub(crate) fn retained_member(context: &SetContext<'_>, volume: &Volume) -> Option<PodName> {
    let set = context.workload;
    let pod = set.pod_name(set.ordinal_of_claim(volume.claim.as_ref()?.name.as_str())?);
    (*volume.meta.labels.get(RETAINED_LABEL)?
        == retained_for(&context.workload.meta.namespace, &pod))
    .then_some(pod)
}

pub(super) fn size_clause(volume: &Volume) -> String {
    volume
        .capacity_bytes
        .map_or_default(|size| format!(", {}", phrase::bytes(size)))
}

pub(super) fn has_unfinished_run(context: &SetContext<'_>) -> bool {
    let sets = context.index.snapshot().database_of(context.workload);
    let runs = context.index.runs().unwrap_or_default();
    runs.iter().any(|run| {
        run.state.blocks_changes() && sets.iter().any(|set| set.meta.uid == run.workload)
    })
}
