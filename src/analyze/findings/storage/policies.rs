//! Retention policies that delete data, and databases whose data is not on a PVC.

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::ephemeral::{EphemeralData, ephemeral_data};
use crate::model::{Change, ClaimPolicy, Code, Finding, Member, Recognised, Severity, Topology};
use crate::phrase;

/// A first start may fail for a while. A volume that is older than its data by more than this has
/// probably had other data.
const EARLIER_SECONDS: i64 = 3600;

/// After this time, new data is probably known to its users.
const NOTICED_SECONDS: i64 = 24 * 3600;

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
    }) = ephemeral_data(context, recognised, topology)
    else {
        return findings.extend(
            topology
                .primaries()
                .filter_map(|primary| check_age_of_data(context, primary)),
        );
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
    findings.push(match beside_claim {
        Some(evidence) => finding.evidence(evidence).option(
            "dump the data now, and restart no pod before; then mount the PVC at the data \
             directory itself, and restore the dump",
            None,
        ),
        None => finding,
    });
}

/// Reports a primary that has initialised its data in its present pod, on a much older PVC.
fn check_age_of_data(context: &SetContext<'_>, primary: &Member) -> Option<Finding> {
    let ordinal = context.ordinal_of(&primary.pod)?;
    let (claim, age) = (ordinal.first_claim()?, |time| {
        context.index.seconds_since(time)
    });
    let (data, pod, volume) = (
        age(primary.initialised)?,
        age(ordinal.pod?.meta.created)?,
        age(claim.meta.created)?,
    );
    ((0..=pod).contains(&data) && volume - pod > EARLIER_SECONDS).then(|| {
        let severity = if data < NOTICED_SECONDS {
            Severity::Warning
        } else {
            Severity::Note
        };
        let ages = format!(
            "its data is {} old, pvc/{} {}",
            phrase::duration(data),
            claim.meta.name,
            phrase::duration(volume)
        );
        Finding::new(
            severity,
            Code::DataReplaced,
            &primary.pod,
            "has started empty on an older volume",
        )
        .evidence(ages)
        .why(
            "unless it was upgraded or reset on purpose, the data directory has changed, or is not \
             on the volume",
        )
    })
}
