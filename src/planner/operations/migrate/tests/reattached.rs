//! The wait for a member whose volumes are reattached.

use super::reattach::{mk_attachment, network, plan_migration};
use crate::analyze::tests::build::{TestCluster, ago, condition};
use crate::model::{NodeName, Objection, ObjectionKind, Phase, Resource, Verdict};
use crate::plan::{Check, Plan};
use crate::planner::operations::migrate::Migrate;
use crate::planner::runs::checks::judge;

/// The check that a plan for db-2 waits for.
fn check(plan: &Plan) -> Check {
    plan.step(2).unwrap().ensures[1].clone()
}

fn verdict_after(change: impl FnOnce(&mut TestCluster)) -> Verdict {
    let plan = plan_migration(&network(|_| ()), "db-2", &Migrate::default()).expect("a plan");
    let now = network(change);
    judge(&[check(&plan)], &plan, &now.snapshot)
}

/// The reason why the check does not hold.
fn why(change: impl FnOnce(&mut TestCluster)) -> String {
    match verdict_after(change) {
        Verdict::Passes => "passes".to_owned(),
        Verdict::Fails(Objection {
            kind: ObjectionKind::Transient,
            reason: why,
            measure,
            ..
        }) => {
            assert_eq!(measure, None);
            why
        }
        Verdict::Fails(Objection {
            kind: ObjectionKind::Unknown,
            reason: why,
            ..
        }) => format!("unknown: {why}"),
        Verdict::Fails(Objection { reason: why, .. }) => format!("broken: {why}"),
    }
}

/// Makes the StatefulSet create the pod again.
fn recreate_pod(cluster: &mut TestCluster, node: Option<&str>) {
    let pod = cluster.pod(2);
    pod.meta.uid = "another".into();
    pod.node = node.map(NodeName::from);
}

/// Makes the driver detach the volume from the old node.
fn detach_volume(cluster: &mut TestCluster) {
    cluster
        .snapshot
        .attachments
        .retain(|attachment| attachment.node.as_str() != "node-3");
}

/// Makes the member run on node-1 with its volume.
fn run_on_target(cluster: &mut TestCluster) {
    recreate_pod(cluster, Some("node-1"));
    detach_volume(cluster);
    cluster
        .snapshot
        .attachments
        .push(mk_attachment("pv-2", "node-1"));
}

#[test]
fn first_the_pod_is_deleted_created_again_and_scheduled() {
    assert_eq!(why(|_| ()), "pod/db-2 is not terminating yet");
    assert_eq!(
        why(|cluster| cluster.pod(2).meta.deleting = ago(-20)),
        "pod/db-2 is terminating on node-3"
    );
    assert_eq!(
        why(|cluster| cluster.remove_pod(2)),
        "db-2 is not created yet"
    );
    assert_eq!(
        why(|cluster| recreate_pod(cluster, None)),
        "db-2 is not scheduled yet"
    );
    let unplaced = |cluster: &mut TestCluster| {
        recreate_pod(cluster, None);
        cluster.pod(2).conditions = vec![condition(
            "PodScheduled",
            "False",
            "Unschedulable",
            "0/4 nodes are available",
        )];
    };
    assert_eq!(
        why(unplaced),
        "db-2 is not scheduled yet (\"0/4 nodes are available\")"
    );
    assert_eq!(
        why(|cluster| cluster.gap(Resource::Pods, "forbidden")),
        "unknown: pods are unknown (forbidden)"
    );
}

#[test]
fn the_wait_fails_if_the_member_returns_to_its_node() {
    let back = "broken: db-2 is on node-3 again: another user or controller made it schedulable";
    assert_eq!(why(|cluster| recreate_pod(cluster, Some("node-3"))), back);
    let only =
        |cluster: &mut TestCluster| (0..2).for_each(|at| cluster.node(at).unschedulable = true);
    let requested_node = Migrate {
        to: Some("node-4".into()),
        ..Migrate::default()
    };
    let plan = plan_migration(&network(only), "db-2", &requested_node).expect("a plan");
    let elsewhere = judge(&[check(&plan)], &plan, &network(run_on_target).snapshot);
    assert_eq!(
        elsewhere,
        Verdict::broken(
            "db-2 is on node-1, not on node-4: another user or controller made it schedulable"
        )
    );
}

#[test]
fn the_wait_fails_if_the_member_starts_with_other_pvcs() {
    let replaced = |cluster: &mut TestCluster| {
        recreate_pod(cluster, Some("node-1"));
        cluster.snapshot.claims[2].meta.uid = "another".into();
    };
    assert_eq!(
        why(replaced),
        "broken: db-2 is on node-1 with other PVCs: somebody has deleted its own"
    );
}

#[test]
fn then_its_volumes_are_detached_and_attached_to_its_new_node() {
    let mounted = why(|cluster| recreate_pod(cluster, Some("node-1")));
    assert_eq!(
        mounted,
        "pv/pv-2 is still attached to node-3, and not yet to node-1 (Multi-Attach)"
    );
    let refused = |cluster: &mut TestCluster| {
        recreate_pod(cluster, Some("node-1"));
        let old = &mut cluster.snapshot.attachments[2];
        (old.meta.deleting, old.problem) = (ago(5), Some("device is busy".into()));
    };
    assert_eq!(
        why(refused),
        "pv/pv-2 is being detached from node-3 (\"device is busy\")"
    );
    let free = |cluster: &mut TestCluster| {
        recreate_pod(cluster, Some("node-1"));
        detach_volume(cluster);
    };
    assert_eq!(why(free), "pv/pv-2 is not attached to node-1 yet");
    let attaching = |cluster: &mut TestCluster| {
        run_on_target(cluster);
        let new = &mut cluster.snapshot.attachments[2];
        (new.attached, new.problem) = (false, Some("quota exceeded".into()));
    };
    assert_eq!(
        why(attaching),
        "pv/pv-2 is being attached to node-1 (\"quota exceeded\")"
    );
    let blind = |cluster: &mut TestCluster| {
        run_on_target(cluster);
        cluster.gap(Resource::Attachments, "forbidden");
    };
    assert_eq!(
        why(blind),
        "unknown: VolumeAttachments are unknown (forbidden)"
    );
}

#[test]
fn the_wait_ends_once_the_member_is_ready() {
    let starting = |cluster: &mut TestCluster| {
        run_on_target(cluster);
        cluster.not_ready(2);
        let waiting = Phase::Waiting {
            reason: "ContainerCreating".to_owned(),
            message: "".into(),
        };
        cluster.pod(2).container_states[0].now = waiting;
    };
    assert_eq!(
        why(starting),
        "db-2 is starting on node-1 (ContainerCreating)"
    );
    assert_eq!(verdict_after(run_on_target), Verdict::Passes);
    let other_volume = |cluster: &mut TestCluster| {
        run_on_target(cluster);
        cluster
            .snapshot
            .attachments
            .push(mk_attachment("pv-9", "node-3"));
    };
    assert_eq!(
        verdict_after(other_volume),
        Verdict::Passes,
        "volumes of other pods do not matter"
    );
}
