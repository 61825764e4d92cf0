//! The target node under topology spread, and the anti-affinity of other pods.

use super::{cluster, plan_migration};
use crate::analyze::tests::build::{Change, TestCluster, labels, mk_node, mk_pod};
use crate::model::{AntiAffinityTerm, Selector, Spread, Taint, ZONE_LABEL};
use crate::planner::Migrate;

fn members() -> Selector {
    Selector {
        labels: labels(&[("app", "db")]),
        expressions: Vec::new(),
    }
}

fn spread(cluster: &mut TestCluster) -> &mut Spread {
    &mut cluster.set().template.scheduling.spread[0]
}

/// The members are spread over the zones a, b and c. Zone a has the free node-4, and c node-5.
fn allows(change: Change, node: &str) -> bool {
    let cluster = cluster(|cluster| {
        let mut spare = mk_node("node-5", "c");
        let architecture = labels(&[("kubernetes.io/arch", "amd64")]);
        spare.meta.labels.extend(architecture);
        cluster.snapshot.nodes.push(spare);
        cluster.set().template.scheduling.spread = vec![Spread {
            topology: ZONE_LABEL.to_owned(),
            max_skew: 1,
            selector: members(),
            ignores_taints: true,
            ..Spread::default()
        }];
        change(cluster);
    });
    let request = Migrate {
        to: Some(node.into()),
        ..Migrate::default()
    };
    plan_migration(&cluster, "db-2", &request).is_ok()
}

fn taint_zone_c(cluster: &mut TestCluster) {
    for position in [2, 4] {
        cluster.node(position).taints.push(Taint {
            key: "retired".to_owned(),
            value: String::new(),
            effect: "NoSchedule".to_owned(),
        });
    }
}

#[test]
fn a_member_leaves_its_zone_only_if_the_spread_allows_that() {
    assert!(allows(|_| (), "node-5"));
    let cases: [(&str, Change, bool); 6] = [
        ("as it is", |_| (), false),
        ("more skew", |all| spread(all).max_skew = 2, true),
        (
            "other pods",
            |all| spread(all).selector = Selector::default(),
            true,
        ),
        ("a tainted zone counts", taint_zone_c, false),
        (
            "unless taints are honoured",
            |all| {
                taint_zone_c(all);
                spread(all).ignores_taints = false;
            },
            true,
        ),
        (
            "and enough zones remain",
            |all| {
                taint_zone_c(all);
                spread(all).ignores_taints = false;
                spread(all).min_domains = 3;
            },
            false,
        ),
    ];
    for (case, change, expected) in cases {
        assert_eq!(allows(change, "node-4"), expected, "{case}");
    }
}

#[test]
fn a_node_without_the_label_of_the_spread_is_refused() {
    let unlabelled: Change = |all| drop(all.node(4).meta.labels.remove(ZONE_LABEL));
    assert!(!allows(unlabelled, "node-5"));
}

#[test]
fn another_pod_can_keep_a_member_off_its_node() {
    let repelling: Change = |all| {
        let mut other = mk_pod("other", 0, "node-5");
        other.meta.labels = labels(&[("app", "other")]);
        other.anti_affinity = vec![AntiAffinityTerm {
            from: members(),
            topology: "kubernetes.io/hostname".to_owned(),
        }];
        all.snapshot.pods.push(other);
    };
    assert!(!allows(repelling, "node-5"));
}
