//! Findings that only etcd itself reports: alarms and learners.

use std::collections::BTreeSet;

use super::removal::rejoin_hint;
use super::topology::ProbedPods;
use crate::engine_api::addition::scale_back_command;
use crate::engine_api::answer::identifier;
use crate::engine_api::voting_group::{Membership, RaftRole, VotingGroup, is_majority};
use crate::model::{Code, Finding, Known, Pod, Severity, Workload};
use crate::phrase::text;

/// Returns all findings of the cluster.
pub(super) fn collect(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    group: &VotingGroup<'_>,
) -> Vec<Finding> {
    alarms(workload, probed_pods)
        .into_iter()
        .chain(learners(group))
        .collect()
}

/// Completes the findings of pods that are not in the member list, as after a removal and
/// `kubectl scale`.
pub(super) fn explain_unlisted(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    group: &VotingGroup<'_>,
    findings: &mut [Finding],
) {
    let (mut unlisted, mut has_own_leader) = (Vec::new(), false);
    for report in &group.reports {
        if let Known::Value(found @ (Membership::Removed | Membership::OtherCluster)) =
            group.membership(report)
        {
            has_own_leader |= matches!(found, Membership::OtherCluster);
            unlisted.push(report.pod.name());
        }
    }
    let log = |is_unlisted| {
        let pods = probed_pods
            .iter()
            .filter(|probed| unlisted.contains(&probed.pod.name()) == is_unlisted);
        pods.filter_map(|probed| Some(probed.server()?.raft_applied_index))
            .max()
    };
    let is_log_shorter = log(true) < log(false);
    let is_unlisted = |finding: &&mut Finding| {
        finding.code == Code::PodWithoutMember
            && unlisted.iter().any(|pod| finding.subject.is_pod(pod))
    };
    for finding in findings.iter_mut().filter(is_unlisted) {
        finding.why = rejoin_hint();
        finding.next =
            scale_back_command(workload, &unlisted).filter(|_| !has_own_leader || is_log_shorter);
        if has_own_leader || is_majority(unlisted.len(), group.reports.len()) {
            finding.severity = Severity::Critical;
            finding.why = if has_own_leader {
                "such pods are a second cluster: compare the data before you delete any PVC".into()
            } else {
                text!(
                    "such pods can form a second cluster, whose writes are lost; {}",
                    rejoin_hint()
                )
            };
        }
    }
}

/// Alarms apply to the whole cluster, and every member reports them.
fn alarms(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let errors = probed_pods.servers().flat_map(|status| &status.errors);
    let raised: BTreeSet<&str> = errors
        .filter_map(|error| Some(error.split_once("alarm:")?.1.trim()))
        .collect();
    let finding = |alarm: &str| {
        Finding::new(
            Severity::Critical,
            Code::AlarmRaised,
            workload.database_subject(),
            "has an active alarm",
        )
        .evidence(identifier(alarm))
        .why(match alarm {
            "NOSPACE" => {
                "a member's database has reached its space quota: writes are refused until it is \
                 compacted and defragmented and the alarm is disarmed (`etcdctl alarm disarm`)"
            }
            "CORRUPT" => "the members have different data: find out first which of them is correct",
            _ => "members refuse requests until the alarm is disarmed (`etcdctl alarm disarm`)",
        })
    };
    raised.into_iter().map(finding).collect()
}

/// Members that replicate but do not vote yet.
fn learners(group: &VotingGroup<'_>) -> Vec<Finding> {
    let learners = group
        .reports
        .iter()
        .filter(|report| report.role == Ok(RaftRole::Learner));
    let finding = |pod: &Pod| {
        Finding::new(Severity::Note, Code::MembersChanging, pod, "is a learner")
            .evidence("it replicates but has no vote")
            .why(
                "it does not count for the quorum until it has caught up and is promoted (`etcdctl \
                 member promote`)",
            )
    };
    learners.map(|report| finding(report.pod)).collect()
}
