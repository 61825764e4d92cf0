//! Findings that only etcd itself reports: alarms and learners.

use std::collections::BTreeSet;

use super::topology::ProbedPod;
use crate::engine::answer::one_line;
use crate::engine::voting_group::{RaftRole, VotingGroup};
use crate::model::{Code, Finding, Severity, Workload};

/// Returns all findings of the cluster.
pub(super) fn collect(workload: &Workload, probed_pods: &[ProbedPod<'_>], group: &VotingGroup<'_>) -> Vec<Finding> {
    alarms(workload, probed_pods).into_iter().chain(learners(group)).collect()
}

/// Alarms apply to the whole cluster, and every member reports them.
fn alarms(workload: &Workload, probed_pods: &[ProbedPod<'_>]) -> Vec<Finding> {
    let errors = probed_pods.iter().filter_map(|probed| probed.status.as_ref().ok()).flat_map(|status| &status.errors);
    let raised: BTreeSet<&str> = errors.filter_map(|error| Some(error.split_once("alarm:")?.1.trim())).collect();
    let finding = |alarm: &str| Finding {
        severity: Severity::Critical,
        code: Code::AlarmRaised,
        subject: workload.database_display(),
        message: format!("{} has an active alarm: {}", workload.database_display(), one_line(alarm)),
        why: match alarm {
            "NOSPACE" => {
                "a member's database has reached its space quota: writes are refused until it is compacted and \
                 defragmented and the alarm is disarmed (`etcdctl alarm disarm`)"
            }
            "CORRUPT" => "the members have different data: find out first which of them is correct",
            _ => "members refuse requests until the alarm is disarmed (`etcdctl alarm disarm`)",
        }
        .to_owned(),
        next: None,
    };
    raised.into_iter().map(finding).collect()
}

/// Members that replicate but do not vote yet.
fn learners(group: &VotingGroup<'_>) -> Vec<Finding> {
    let learners = group.reports.iter().filter(|report| report.role == Ok(RaftRole::Learner));
    let finding = |pod: String| Finding {
        severity: Severity::Note,
        code: Code::MembersChanging,
        message: format!("{pod} is a learner: it replicates but has no vote"),
        subject: pod,
        why: "it does not count for the quorum until it has caught up and is promoted (`etcdctl member promote`)"
            .to_owned(),
        next: None,
    };
    learners.map(|report| finding(format!("pod/{}", report.pod.meta.name))).collect()
}
