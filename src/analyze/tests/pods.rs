use super::build::*;
use crate::analyze::facts::PodState;
use crate::model::{
    Code, ContainerState, End, OwnerReference, Phase, PodManagement, Resource, Severity,
};

fn waiting(reason: &str, message: &str) -> Phase {
    Phase::Waiting {
        reason: reason.to_owned(),
        message: message.into(),
    }
}

fn end(exit_code: i32, reason: &str, seconds_ago: i64) -> End {
    End {
        exit_code,
        reason: reason.to_owned(),
        at: ago(seconds_ago),
        ..End::default()
    }
}

fn unscheduled(cluster: &mut TestCluster, ordinal: usize, message: &str) {
    let pod = cluster.pod(ordinal);
    pod.phase = "Pending".to_owned();
    pod.node = None;
    pod.container_states.clear();
    pod.conditions = vec![condition("PodScheduled", "False", "Unschedulable", message)];
}

#[test]
fn a_pending_pod_shows_the_schedulers_reason() {
    let cluster = TestCluster::with(|cluster| {
        let message =
            "0/3 nodes are available: 3 Insufficient memory. preemption: 0/3 nodes are available.";
        unscheduled(cluster, 2, message);
        cluster.pod(2).meta.created = ago(300);
    });
    let finding = cluster.finding(Code::PodPending);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-2 fits on no node: volume pinned to node/node-3; node-3: too little free memory"
    );
    assert!(
        finding
            .options
            .iter()
            .all(|option| !option.action.contains("add a node")),
        "{finding:?}"
    );
}

#[test]
fn a_node_name_in_the_template_is_held_against_the_nodes() {
    let cluster = TestCluster::with(|cluster| {
        unscheduled(cluster, 2, "");
        cluster.pod(2).meta.created = ago(300);
        cluster.set().template.scheduling.node_name = Some("old".into());
    });
    assert_eq!(
        cluster.finding(Code::PodPending).message.to_string(),
        "pod/db-2 skips the scheduler because of nodeName: node/old does not exist"
    );
}

#[test]
fn a_failed_image_pull_shows_the_kubelets_reason() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(2).phase = "Pending".to_owned();
        cluster.pod(2).conditions = vec![condition("Ready", "False", "", "")];
        cluster.pod(2).container_states[0].now =
            waiting("ImagePullBackOff", "Back-off pulling image \"x\"");
    });
    let why = "container postgres: ImagePullBackOff: \"Back-off pulling image 'x'\"";
    assert_eq!(cluster.row(2).state, PodState::Pending(why.to_owned()));
}

#[test]
fn a_new_pod_may_be_pending() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(2).phase = "Pending".to_owned();
        cluster.pod(2).conditions = vec![condition("Ready", "False", "", "")];
        cluster.pod(2).container_states[0].now = waiting("ContainerCreating", "");
        cluster.pod(2).conditions[0].since = ago(5);
        cluster.pod(2).meta.created = ago(5);
    });
    assert!(!cluster.has_finding(Code::PodPending));
    assert_eq!(
        cluster.row(2).state,
        PodState::Pending("containers are being created".to_owned())
    );
}

#[test]
fn a_running_init_container_is_named() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(2).phase = "Pending".to_owned();
        cluster.pod(2).conditions = vec![condition("Ready", "False", "", "")];
        let init = ContainerState {
            name: "clone".into(),
            init: true,
            now: Phase::Running { since: ago(50) },
            ..ContainerState::default()
        };
        cluster.pod(2).container_states.insert(0, init);
    });
    assert_eq!(
        cluster.row(2).state,
        PodState::Pending("running init container clone".to_owned())
    );
}

#[test]
fn a_pod_that_is_not_ready_shows_duration_and_reason() {
    let mut cluster = TestCluster::with(|cluster| cluster.not_ready(1));
    let predicate = cluster.finding(Code::PodNotReady).message.predicate;
    assert_eq!(
        predicate,
        "fails its readiness probe although the server works"
    );
    cluster.member(1).role = crate::model::Known::unknown("not queried");
    cluster.member(1).receiving = None;
    assert_eq!(
        cluster.finding(Code::PodNotReady).message.to_string(),
        "pod/db-1 has not been ready for 10m: container postgres has not passed its \
         readiness probe"
    );
    assert_eq!(cluster.report().head.ready, Some(2));
    assert!(!TestCluster::healthy().has_finding(Code::PodNotReady));
}

#[test]
fn pods_of_a_failed_node_are_one_finding() {
    let cluster = TestCluster::with(|cluster| {
        cluster.not_ready(0);
        cluster.not_ready(1);
        cluster.pod(1).node = Some("node-1".into());
        cluster.node_down(0);
    });
    let finding = cluster.finding(Code::PodNotReady);
    assert_eq!(
        finding.message.to_string(),
        "pods db-0 and db-1 have not been ready for 10m: node/node-1 is NotReady"
    );
    assert_eq!(
        finding.caused_by,
        [cluster.finding(Code::NodeNotReady).reference()]
    );
}

#[test]
fn an_evicted_pod_has_terminated() {
    let cluster = TestCluster::with(|cluster| {
        let pod = cluster.pod(1);
        pod.phase = "Failed".to_owned();
        pod.reason = "Evicted".to_owned();
        pod.message = "The node was low on resource: ephemeral-storage.".into();
        pod.conditions.clear();
    });
    assert_eq!(
        cluster.finding(Code::PodNotReady).message.to_string(),
        "pod/db-1 was evicted by the kubelet: Evicted: \"The node was low on resource: \
         ephemeral-storage\""
    );
}

#[test]
fn a_pod_on_a_failed_node_is_stuck_terminating_after_its_grace_period() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(0).meta.deleting = ago(240);
        cluster.node_down(0);
    });
    let finding = cluster.finding(Code::PodStuckTerminating);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-0 has been stuck terminating for 4m: node/node-1 has been NotReady for 10m"
    );
    assert_eq!(finding.severity, Severity::Critical);
    let node = cluster.finding(Code::NodeNotReady);
    assert_eq!(
        (node.severity, finding.caused_by),
        (Severity::Critical, vec![node.reference()])
    );
    assert_eq!(commands(&node)[0], "kubectl describe node node-1");
}

#[test]
fn a_finalizer_that_blocks_a_deletion_is_named() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(0).meta.deleting = ago(240);
        cluster.pod(0).meta.finalizers = vec!["example.com/backup".to_owned()];
    });
    assert_eq!(
        cluster
            .finding(Code::PodStuckTerminating)
            .message
            .to_string(),
        "pod/db-0 has been stuck terminating for 4m; finalizer example.com/backup is set"
    );
}

#[test]
fn a_terminating_pod_of_a_deleted_node_is_critical() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(0).meta.deleting = ago(240);
        cluster.snapshot.nodes.remove(0);
    });
    assert!(
        cluster
            .finding(Code::PodStuckTerminating)
            .message
            .to_string()
            .contains("node/node-1 does not exist")
    );
}

#[test]
fn a_pod_within_its_grace_period_is_not_stuck() {
    let cluster = TestCluster::with(|cluster| cluster.pod(0).meta.deleting = ago(-20));
    assert!(!cluster.has_finding(Code::PodStuckTerminating));
    assert_eq!(cluster.row(0).state, PodState::Terminating);
}

#[test]
fn a_crash_loop_shows_the_last_exit_code_and_its_meaning() {
    let cluster = TestCluster::with(|cluster| {
        cluster.not_ready(1);
        let state = &mut cluster.pod(1).container_states[0];
        state.now = waiting(
            "CrashLoopBackOff",
            "back-off 5m0s restarting failed container",
        );
        state.restarts = 7;
        state.last_end = Some(end(137, "OOMKilled", 90));
    });
    let finding = cluster.finding(Code::PodRestarting);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-1 runs out of memory: container postgres restarted 7 times, last exit code 137 \
         (OOMKilled), 90s ago"
    );
    assert_eq!(
        finding.why, "",
        "it has no memory limit that it could exceed"
    );
    assert!(!cluster.has_finding(Code::PodNotReady));
    let why = "container postgres: CrashLoopBackOff, exit code 137 (OOMKilled)";
    assert_eq!(cluster.row(1).state, PodState::NotReady(why.to_owned()));
}

#[test]
fn a_restart_loop_ends_when_the_container_outlives_its_last_run() {
    let is_looping = |last_run_seconds: i64| {
        let cluster = TestCluster::with(|cluster| {
            let state = &mut cluster.pod(1).container_states[0];
            state.restarts = 18;
            state.ready = true;
            state.now = Phase::Running { since: ago(20) };
            state.last_end = Some(End {
                started: ago(22 + last_run_seconds),
                ..end(1, "Error", 22)
            });
        });
        cluster.has_finding(Code::PodRestarting)
    };
    assert!(!is_looping(1));
    assert!(is_looping(60));
    assert!(!is_looping(3600));
}

#[test]
fn an_early_attempt_is_a_crash_but_a_recovery_a_clean_restart_or_a_power_loss_is_not() {
    let crashes = |exit_code, reason, last_run_seconds: i64, run_seconds: i64| {
        let cluster = TestCluster::with(|cluster| {
            cluster.not_ready(1);
            let state = &mut cluster.pod(1).container_states[0];
            state.restarts = 1;
            state.ready = false;
            state.now = Phase::Running {
                since: ago(run_seconds),
            };
            state.last_end = Some(End {
                started: ago(run_seconds + last_run_seconds),
                ..end(exit_code, reason, run_seconds)
            });
        });
        cluster.has_finding(Code::PodRestarting)
    };
    assert!(crashes(1, "Error", 35, 16));
    assert!(!crashes(0, "Completed", 35, 16));
    assert!(!crashes(1, "Error", 3600, 16));
    assert!(!crashes(1, "Error", 35, 200));
    assert!(!crashes(255, "Unknown", 35, 16));
}

#[test]
fn many_recent_restarts_are_a_restart_loop() {
    let restarted = |times, seconds_ago| {
        TestCluster::with(|cluster| {
            let state = &mut cluster.pod(1).container_states[0];
            state.restarts = times;
            state.last_end = Some(end(1, "Error", seconds_ago));
        })
    };
    assert!(restarted(5, 600).has_finding(Code::PodRestarting));
    assert!(!restarted(4, 10).has_finding(Code::PodRestarting));
    assert!(!restarted(50, 601).has_finding(Code::PodRestarting));
}

#[test]
fn a_pod_of_another_controller_with_an_ordinals_name_is_reported() {
    let cluster = TestCluster::with(|cluster| {
        cluster.pod(1).meta.owners[0] = owner("ReplicaSet", "web");
    });
    let finding = cluster.finding(Code::PodNotOwned);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-1 is not controlled by this StatefulSet but by ReplicaSet web"
    );
    assert_eq!(cluster.row(1).state, PodState::Missing);
    assert!(!cluster.has_finding(Code::PodMissing));
}

#[test]
fn a_pod_of_an_earlier_statefulset_of_the_same_name_is_reported() {
    let cluster =
        TestCluster::with(|cluster| cluster.pod(1).meta.owners[0].uid = "uid-before".into());
    assert!(cluster.has_finding(Code::PodNotOwned));
}

#[test]
fn without_uids_pods_are_matched_by_owner_name() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().meta.uid = "".into();
        for pod in &mut cluster.snapshot.pods {
            pod.meta.owners = vec![OwnerReference {
                uid: "".into(),
                ..owner("StatefulSet", "db")
            }];
        }
    });
    assert_eq!(cluster.report().head.ready, Some(3));
}

#[test]
fn a_missing_pod_shows_why_it_cannot_be_created() {
    let cluster = TestCluster::with(|cluster| {
        cluster.remove_pod(1);
        let message = "create Pod db-1 in StatefulSet db failed error: pods \"db-1\" is forbidden: \
                       exceeded quota";
        cluster.snapshot.events = vec![
            mk_event("StatefulSet", "db", "Warning", "FailedCreate", message),
            mk_event(
                "StatefulSet",
                "db",
                "Warning",
                "FailedCreate",
                "create Pod db-11 failed error: something else",
            ),
        ];
    });
    assert_eq!(
        cluster.finding(Code::PodMissing).message.to_string(),
        "pod/db-1 is refused by a ResourceQuota: \"pods 'db-1' is forbidden: exceeded quota\""
    );
}

#[test]
fn missing_pods_that_wait_for_a_lower_ordinal_are_one_finding() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().replicas = 5;
        cluster.not_ready(2);
    });
    assert_eq!(
        cluster.finding(Code::PodMissing).message.to_string(),
        "pods db-3 and db-4 do not exist: OrderedReady waits for db-2, which is not ready"
    );
    let parallel = TestCluster::with(|cluster| {
        cluster.set().replicas = 5;
        cluster.set().pod_management = PodManagement::Parallel;
        cluster.not_ready(2);
    });
    assert_eq!(
        parallel.finding(Code::PodMissing).message.to_string(),
        "pods db-3 and db-4 do not exist"
    );
}

#[test]
fn a_missing_pod_waits_for_its_terminating_pvc() {
    let cluster = TestCluster::with(|cluster| {
        cluster.remove_pod(1);
        cluster.claim(1).meta.deleting = ago(100);
    });
    assert_eq!(
        cluster.finding(Code::PodMissing).message.to_string(),
        "pod/db-1 does not exist: it is created after pvc/data-db-1, which is terminating, is \
         deleted"
    );
}

#[test]
fn unreadable_pods_are_not_reported_as_missing() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.pods.clear();
        cluster.topology.members.clear();
        cluster.gap(Resource::Pods, "not in the file");
    });
    assert!(!cluster.has_finding(Code::PodMissing));
    assert_eq!(
        cluster.row(0).state,
        PodState::Unknown("not in the file".to_owned())
    );
    assert_eq!(
        cluster.report().head.verdict.to_string(),
        "pods unknown (not in the file)"
    );
}

#[test]
fn ordinals_start_at_the_first_ordinal() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().first_ordinal = 1;
        cluster.set().replicas = 2;
    });
    let rows: Vec<_> = cluster
        .report()
        .rows
        .iter()
        .map(|row| (row.ordinal, row.wanted))
        .collect();
    assert_eq!(rows, [(0, false), (1, true), (2, true)]);
    assert!(!cluster.has_finding(Code::PodMissing));
}

#[test]
fn a_log_that_cannot_be_read_matters_only_to_a_database_with_a_problem() {
    let mut cluster =
        TestCluster::with(|cluster| cluster.gap(Resource::Logs, "pods \"other-1\" not found"));
    assert!(!cluster.has_finding(Code::NotRead));
    cluster.not_ready(1);
    assert!(cluster.has_finding(Code::NotRead));
}

#[test]
fn the_probe_of_a_container_that_has_just_started_is_not_suspected() {
    let mut cluster = TestCluster::with(|cluster| cluster.not_ready(1));
    let container = &mut cluster.pod(1).container_states[0];
    (container.now, container.is_starting) = (Phase::Running { since: ago(3) }, true);
    assert_eq!(
        cluster.finding(Code::PodNotReady).message.to_string(),
        "pod/db-1 has not been ready for 10m: container postgres has not passed its startup probe"
    );
}

#[test]
fn a_pod_is_starting_until_the_initial_delay_of_its_probe_is_over() {
    let is_reported = |seconds| {
        let mut cluster = TestCluster::with(|cluster| cluster.not_ready(1));
        cluster.snapshot.workloads[0].template.containers[0].readiness_delay_seconds = 60;
        cluster.pod(1).container_states[0].now = Phase::Running {
            since: ago(seconds),
        };
        cluster.has_finding(Code::PodNotReady)
    };
    assert_eq!([is_reported(55), is_reported(75)], [false, true]);
}
