//! Nodes that are Ready but still tainted as out of service.

use super::build::{Change, TestCluster, labels, next};
use crate::model::{
    Code, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE, Severity, Taint,
};

fn add_taint(cluster: &mut TestCluster) {
    let [key, value, effect] =
        [OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE, "NoExecute"].map(str::to_owned);
    cluster.node(2).taints.push(Taint { key, value, effect });
}

fn for_member(cluster: &mut TestCluster, namespace: &str, pod: &str) {
    add_taint(cluster);
    let [of_namespace, of_pod] = OUT_OF_SERVICE_LABELS;
    cluster
        .node(2)
        .meta
        .labels
        .extend(labels(&[(of_namespace, namespace), (of_pod, pod)]));
    // No volume of the StatefulSet is pinned there any more.
    cluster.volume(2).node_terms.clear();
}

#[test]
fn migrate_finish_is_suggested_for_a_node_that_migrate_tainted() {
    let finding = TestCluster::with(|cluster| for_member(cluster, "shop", "db-2"))
        .finding(Code::NodeOutOfService);
    assert_eq!(
        (finding.severity, finding.subject.id().as_str()),
        (Severity::Warning, "node/node-3")
    );
    assert_eq!(
        finding.message.to_string(),
        "node/node-3 is Ready but still marked out of service since db-2 was migrated off it"
    );
    assert_eq!(
        next(&finding).as_deref(),
        Some("kubectl stateful cleanup db -n shop")
    );
}

#[test]
fn another_out_of_service_taint_is_reported_if_a_volume_is_pinned_there() {
    let finding = TestCluster::with(add_taint).finding(Code::NodeOutOfService);
    assert_eq!(
        finding.message.to_string(),
        "node/node-3 is Ready but still marked out of service"
    );
    assert_eq!(
        next(&finding).as_deref(),
        Some("kubectl taint nodes node-3 node.kubernetes.io/out-of-service:NoExecute-")
    );
}

#[test]
fn out_of_service_nodes_that_are_down_or_unrelated_are_not_reported() {
    let cases: [Change; 5] = [
        |_| (),
        |cluster| for_member(cluster, "other", "db-2"),
        |cluster| for_member(cluster, "shop", "web-0"),
        |cluster| {
            for_member(cluster, "shop", "db-2");
            cluster.node_down(2);
        },
        |cluster| {
            for_member(cluster, "shop", "db-2");
            cluster.node(2).taints[0].effect = "NoSchedule".to_owned();
        },
    ];
    for (at, change) in cases.into_iter().enumerate() {
        assert!(
            !TestCluster::with(change).has_finding(Code::NodeOutOfService),
            "case {at}"
        );
    }
}

#[test]
fn the_taint_is_suggested_only_for_a_failed_node_that_lacks_it() {
    let suggests_taint = |has_taint: bool| {
        let cluster = TestCluster::with(|cluster| {
            cluster.volume(2).node_terms.clear();
            cluster.node_down(2);
            cluster.without_roles();
            if has_taint {
                add_taint(cluster);
            }
        });
        let options = cluster.finding(Code::NodeNotReady).options;
        format!("{options:?}").contains("MarkOutOfService")
    };
    assert!(suggests_taint(false));
    assert!(!suggests_taint(true));
}

#[test]
fn a_node_under_pressure_is_reported() {
    let cluster = TestCluster::with(|cluster| {
        cluster
            .node(1)
            .conditions
            .push(super::build::condition("DiskPressure", "True", "", ""));
    });
    assert_eq!(
        cluster.finding(Code::NodePressure).message.to_string(),
        "node/node-2 has DiskPressure"
    );
    assert!(!TestCluster::healthy().has_finding(Code::NodePressure));
}
