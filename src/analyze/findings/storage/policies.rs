//! Retention policies that delete data, and databases whose data is not on a PVC.

use super::reload;
use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::ephemeral::{EphemeralData, ephemeral_data};
use crate::model::{Change, ClaimPolicy, Code, Finding, Recognised, Severity, Topology};

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let workload = context.workload;
    if workload.claim_templates.is_empty() {
        return;
    }
    let finding = |severity, predicate: &str| {
        Finding::new(
            severity,
            Code::PolicyDeletesData,
            context.workload,
            predicate,
        )
    };
    if workload.when_scaled == ClaimPolicy::Delete {
        findings.push(
            finding(Severity::Warning, "deletes PVCs on scale-down")
                .evidence("whenScaled is Delete")
                .why("a scale-down by mistake or by an autoscaler deletes data")
                .next(context.change(Change::RetainWhenScaled(workload.name()))),
        );
    }
    if workload.when_deleted == ClaimPolicy::Delete && workload.meta.deleting.is_none() {
        findings.push(
            finding(
                Severity::Note,
                "deletes its PVCs when it is deleted (whenDeleted: Delete)",
            )
            .why("deleting the StatefulSet deletes its data, even if it is only to be re-created")
            .next(context.change(Change::RetainWhenDeleted(workload.name()))),
        );
    }
}

/// Reports a database whose data is deleted with its pod.
pub(crate) fn find_data_without_claim(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let Some(EphemeralData {
        container,
        cache,
        node_directory,
        is_certain,
        beside_claim,
        is_part,
    }) = ephemeral_data(context, recognised, topology)
    else {
        return;
    };
    // Arbiters and coordinating nodes have no PVCs, and run beside a StatefulSet that has some.
    let severity = if !is_certain
        && database
            .sets
            .iter()
            .any(|set| !set.workload.claim_templates.is_empty())
        && context.workload.claim_templates.is_empty()
    {
        Severity::Note
    } else if cache || node_directory || !is_certain {
        Severity::Warning
    } else {
        Severity::Critical
    };
    let what = format!(
        "stores the data of container {} ({})",
        container.name,
        container.image_base()
    );
    let (predicate, why) = if !is_certain {
        (
            format!("has no PVC for container {}", container.name),
            "it is unknown whether its members store data; any data is deleted with the pod",
        )
    } else if node_directory {
        (
            format!("{what} in a hostPath volume"),
            "a pod that is scheduled to another node starts empty",
        )
    } else if cache {
        (
            format!("{what} outside of PVCs"),
            "it is deleted with the pod; for a cache this may be intended",
        )
    } else {
        (
            format!("{what} outside of PVCs"),
            "it is deleted with the pod: the next eviction, update or node failure loses it",
        )
    };
    let finding = Finding::new(
        severity,
        Code::DataWithoutClaim,
        context.workload,
        predicate,
    )
    .why(why);
    let Some(evidence) = beside_claim else {
        findings.push(finding);
        return;
    };
    // Only a primary that responds can be dumped and restored.
    let is_only_primary = database.replicas() == 1 && topology.primaries().next().is_some();
    let finding = finding.evidence(evidence);
    if is_part {
        findings.push(finding.option(
            "dump the data now, and restart no pod before; then move the tables out of such a \
             tablespace (ALTER TABLE ALL IN TABLESPACE), or restore the dump with the WAL on a PVC",
            None,
        ));
        return;
    }
    findings.push(match reload::into_own_claim(context, container) {
        Some(command) if is_only_primary => finding.option(
            "stop the clients, then dump the data and restore it on the PVC; later writes and \
             settings are lost; set the new PGDATA in the manifest too",
            command,
        ),
        Some(_) | None => finding.option(
            "dump the data now, and restart no pod before; then mount the PVC at the data \
             directory itself, and restore the dump",
            None,
        ),
    });
}
