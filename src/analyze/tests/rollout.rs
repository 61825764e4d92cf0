use super::build::*;
use crate::analyze::facts::Rollout;
use crate::model::{
    ClaimPolicy, Code, ContainerState, Phase, PodManagement, REVISION_LABEL, Severity,
    UpdateStrategy,
};

/// Changes the template; only the named ordinals have the new revision.
fn changed(cluster: &mut TestCluster, updated: &[usize]) {
    cluster.set().status.update_revision = "rev-2".to_owned();
    for ordinal in updated {
        cluster
            .pod(*ordinal)
            .meta
            .labels
            .insert(REVISION_LABEL.to_owned(), "rev-2".to_owned());
    }
}

fn crash(cluster: &mut TestCluster, ordinal: usize) {
    cluster.not_ready(ordinal);
    cluster.pod(ordinal).container_states = vec![ContainerState {
        name: "postgres".into(),
        now: Phase::Waiting {
            reason: "ImagePullBackOff".to_owned(),
            message: "".into(),
        },
        ..ContainerState::default()
    }];
}

fn partition(partition: u32) -> UpdateStrategy {
    UpdateStrategy::RollingUpdate {
        partition,
        max_unavailable: None,
    }
}

#[test]
fn a_rollout_blocked_by_a_pod_of_an_old_revision_suggests_the_rollout() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[]);
        cluster
            .pod(2)
            .meta
            .labels
            .insert(REVISION_LABEL.to_owned(), "rev-bad".to_owned());
        crash(cluster, 2);
    });
    let finding = cluster.finding(Code::RolloutStuck);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-2 has an old revision and blocks the rollout of db: container postgres: \
         ImagePullBackOff"
    );
    assert_eq!(commands(&finding), ["kubectl stateful rollout db -n shop"]);
    assert_eq!(
        cluster.report().head.rollout,
        Rollout::Stuck {
            updated: 0,
            pod: "db-2".into()
        }
    );
}

#[test]
fn a_pod_from_before_a_renamed_claim_template_blocks_the_rollout() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[1, 2]);
        cluster.pod(0).claims[0].0 = "former".to_owned();
    });
    let finding = cluster.finding(Code::RolloutStuck);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-0 blocks the rollout of db: it lacks the volume of a claim template"
    );
    assert_eq!(commands(&finding), ["kubectl stateful resume db -n shop"]);
}

#[test]
fn a_rollout_whose_new_revision_fails_names_the_last_good_revision() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[2]);
        crash(cluster, 2);
    });
    let finding = cluster.finding(Code::RolloutStuck);
    assert_eq!(
        commands(&finding),
        ["kubectl stateful rollout db --to-revision rev-1 -n shop"]
    );
    assert_eq!(
        cluster
            .report()
            .first_problem()
            .map(|cause| commands(cause).remove(1)),
        commands(&finding).pop()
    );
}

#[test]
fn a_pod_that_is_being_replaced_does_not_make_a_rollout_stuck() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[2]);
        cluster.not_ready(2);
        cluster.pod(2).conditions[0].since = ago(10);
    });
    assert!(!cluster.has_finding(Code::RolloutStuck));
    assert_eq!(
        cluster.report().head.rollout,
        Rollout::InProgress { updated: 1 }
    );
}

#[test]
fn a_container_that_failed_once_does_not_make_a_rollout_stuck() {
    let crashed = |times: u32| {
        TestCluster::with(|cluster| {
            changed(cluster, &[2]);
            crash(cluster, 2);
            cluster.pod(2).conditions[0].since = ago(10);
            let state = &mut cluster.pod(2).container_states[0];
            state.now = Phase::Waiting {
                reason: "CrashLoopBackOff".to_owned(),
                message: "".into(),
            };
            state.restarts = times;
        })
    };
    assert!(!crashed(1).has_finding(Code::RolloutStuck));
    assert!(crashed(2).has_finding(Code::RolloutStuck));
}

#[test]
fn with_parallel_a_broken_pod_of_an_old_revision_does_not_block_the_rollout() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[2]);
        crash(cluster, 0);
        cluster.set().pod_management = PodManagement::Parallel;
    });
    assert!(!cluster.has_finding(Code::RolloutStuck));
}

#[test]
fn a_broken_pod_without_a_rollout_is_not_a_stuck_rollout() {
    let cluster = TestCluster::with(|cluster| crash(cluster, 2));
    assert!(!cluster.has_finding(Code::RolloutStuck));
    assert_eq!(cluster.report().head.rollout, Rollout::Complete);
}

#[test]
fn a_partition_that_keeps_pods_on_the_old_revision_is_a_warning() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[2]);
        cluster.set().update = partition(2);
    });
    let finding = cluster.finding(Code::PartitionLeft);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Warning,
            "statefulset/db has partition 2, which keeps db-0 and db-1 on the old revision"
        )
    );
    assert_eq!(
        commands(&finding).pop().as_deref(),
        Some("kubectl stateful rollout db -n shop")
    );
    assert_eq!(
        cluster.report().head.rollout,
        Rollout::Partitioned {
            updated: 1,
            partition: 2
        }
    );
}

#[test]
fn the_partition_counts_from_the_first_ordinal() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().first_ordinal = 1;
        cluster.set().replicas = 2;
        cluster.set().update = partition(1);
        changed(cluster, &[2]);
    });
    assert_eq!(
        cluster.report().head.rollout,
        Rollout::Partitioned {
            updated: 1,
            partition: 1
        }
    );
}

#[test]
fn a_partition_without_a_rollout_is_a_note() {
    let left = TestCluster::with(|cluster| cluster.set().update = partition(3));
    let finding = left.finding(Code::PartitionLeft);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Note,
            "statefulset/db has partition 3: template changes reach no pod"
        )
    );
    assert!(
        !TestCluster::with(|cluster| cluster.set().update = partition(0))
            .has_finding(Code::PartitionLeft)
    );
}

#[test]
fn with_on_delete_old_pods_wait_to_be_deleted() {
    let cluster = TestCluster::with(|cluster| {
        changed(cluster, &[2]);
        cluster.set().update = UpdateStrategy::OnDelete;
    });
    assert_eq!(
        cluster.finding(Code::OnDeletePending).message.to_string(),
        "statefulset/db waits for db-0 and db-1 to be deleted: they have an old revision"
    );
    let complete = TestCluster::with(|cluster| {
        changed(cluster, &[0, 1, 2]);
        cluster.set().update = UpdateStrategy::OnDelete;
    });
    assert!(!complete.has_finding(Code::OnDeletePending));
}

#[test]
fn a_statefulset_that_is_being_deleted_shows_whether_its_pvcs_are_kept() {
    let kept = TestCluster::with(|cluster| cluster.set().meta.deleting = ago(10));
    assert_eq!(kept.finding(Code::SetDeleting).severity, Severity::Warning);
    assert_eq!(
        kept.report().head.verdict.to_string(),
        "being deleted; no pod is safe to stop"
    );
    let deleted = TestCluster::with(|cluster| {
        cluster.set().meta.deleting = ago(10);
        cluster.set().when_deleted = ClaimPolicy::Delete;
    });
    assert_eq!(
        deleted.finding(Code::SetDeleting).severity,
        Severity::Critical
    );
    assert!(!TestCluster::healthy().has_finding(Code::SetDeleting));
}

#[test]
fn a_controller_that_has_not_observed_the_latest_generation_is_reported() {
    let cluster = TestCluster::with(|cluster| cluster.set().generation = 4);
    assert_eq!(
        cluster.finding(Code::ControllerBehind).message.to_string(),
        "statefulset/db has generation 4, but the controller has only observed generation 1"
    );
    let unreported = TestCluster::with(|cluster| cluster.set().status.observed_generation = None);
    assert!(!unreported.has_finding(Code::ControllerBehind));
}

#[test]
fn retention_policies_that_delete_data_suggest_the_command_to_change_them() {
    let scaled = TestCluster::with(|cluster| cluster.set().when_scaled = ClaimPolicy::Delete);
    let finding = scaled.finding(Code::PolicyDeletesData);
    assert_eq!(finding.severity, Severity::Warning);
    assert!(
        next(&finding)
            .unwrap()
            .contains("{\"whenScaled\":\"Retain\"}")
    );
    let deleted = TestCluster::with(|cluster| cluster.set().when_deleted = ClaimPolicy::Delete);
    assert_eq!(
        deleted.finding(Code::PolicyDeletesData).severity,
        Severity::Note
    );
    let no_claims = TestCluster::with(|cluster| {
        cluster.set().when_scaled = ClaimPolicy::Delete;
        cluster.set().claim_templates.clear();
    });
    assert!(!no_claims.has_finding(Code::PolicyDeletesData));
}
