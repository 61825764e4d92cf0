use super::build::*;
use crate::model::{
    Autoscaler, ClaimPolicy, Code, Known, OwnerReference, Resource, Selector, Severity, Taint,
};

#[test]
fn a_missing_governing_service_is_reported() {
    let cluster = TestCluster::with(|cluster| cluster.snapshot.services.clear());
    assert_eq!(
        cluster.finding(Code::ServiceMissing).message.to_string(),
        "service/db does not exist"
    );
    let unread = TestCluster::with(|cluster| {
        cluster.snapshot.services.clear();
        cluster.gap(Resource::Services, "forbidden: list services");
    });
    assert!(!unread.has_finding(Code::ServiceMissing));
    let unnamed = TestCluster::with(|cluster| cluster.set().service.clear());
    assert_eq!(
        unnamed.finding(Code::ServiceMissing).severity,
        Severity::Note
    );
}

#[test]
fn a_governing_service_must_be_headless() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.services[0].cluster_ip = "10.96.0.7".to_owned();
    });
    assert_eq!(
        cluster
            .finding(Code::ServiceNotHeadless)
            .message
            .to_string(),
        "service/db is not headless"
    );
    assert!(!TestCluster::healthy().has_finding(Code::ServiceNotHeadless));
}

#[test]
fn a_governing_service_must_select_the_pods() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.services[0].selector = labels(&[("app", "web")]);
    });
    assert_eq!(
        cluster
            .finding(Code::ServiceSelectsNothing)
            .message
            .to_string(),
        "service/db selects no pod of the StatefulSet"
    );
    let without_selector =
        TestCluster::with(|cluster| cluster.snapshot.services[0].selector.clear());
    assert!(!without_selector.has_finding(Code::ServiceSelectsNothing));
}

#[test]
fn a_ready_pod_without_an_endpoint_has_no_dns_name() {
    let cluster = TestCluster::with(|cluster| drop(cluster.snapshot.endpoints.remove(1)));
    assert_eq!(
        cluster.finding(Code::NameMissing).message.to_string(),
        "pod/db-1 has no DNS name in service/db"
    );
    assert_eq!(cluster.row(0).dns.as_deref(), Some("db-0.db.shop.svc"));
    assert_eq!(cluster.row(1).dns, None);
    assert_eq!(
        cluster.report().head.service.resolved_names,
        Known::Value(2)
    );
}

#[test]
fn a_pod_that_is_not_ready_needs_a_dns_name_only_if_the_service_publishes_it() {
    let down = |publish: bool| {
        TestCluster::with(|cluster| {
            cluster.not_ready(1);
            cluster.snapshot.endpoints.remove(1);
            cluster.snapshot.services[0].publish_not_ready = publish;
        })
    };
    assert!(!down(false).has_finding(Code::NameMissing));
    assert!(down(true).has_finding(Code::NameMissing));
    let unread = TestCluster::with(|cluster| {
        cluster.snapshot.endpoints.clear();
        cluster.gap(Resource::Endpoints, "forbidden: list endpointslices");
    });
    assert!(!unread.has_finding(Code::NameMissing));
    let why = Known::unknown("forbidden: list endpointslices");
    assert_eq!(unread.report().head.service.resolved_names, why);
}

#[test]
fn several_members_without_a_pdb_are_a_note() {
    let cluster = TestCluster::with(|cluster| cluster.snapshot.pdbs.clear());
    let finding = cluster.finding(Code::PdbMissing);
    assert_eq!(
        next(&finding).as_deref(),
        Some("kubectl create pdb db --selector=app=db --max-unavailable=1 -n shop")
    );
    let single = TestCluster::with(|cluster| {
        cluster.snapshot.pdbs.clear();
        cluster.set().replicas = 1;
    });
    assert!(!single.has_finding(Code::PdbMissing));
    let by_expression = TestCluster::with(|cluster| {
        cluster.snapshot.pdbs.clear();
        cluster.set().selector.labels.clear();
    });
    assert_eq!(by_expression.finding(Code::PdbMissing).next, None);
    let unread = TestCluster::with(|cluster| {
        cluster.snapshot.pdbs.clear();
        cluster.gap(Resource::Pdbs, "forbidden: list poddisruptionbudgets");
    });
    assert!(!unread.has_finding(Code::PdbMissing));
}

#[test]
fn a_pdb_without_selector_covers_no_pod_and_an_empty_selector_every_pod() {
    let none = TestCluster::with(|cluster| cluster.snapshot.pdbs[0].has_selector = false);
    assert!(none.has_finding(Code::PdbMissing));
    let all = TestCluster::with(|cluster| cluster.snapshot.pdbs[0].selector = Selector::default());
    assert!(!all.has_finding(Code::PdbMissing));
}

#[test]
fn a_blocking_pdb_shows_healthy_and_required_pods() {
    let cluster = TestCluster::with(|cluster| cluster.snapshot.pdbs = vec![mk_pdb("db", 0)]);
    let finding = cluster.finding(Code::PdbBlocks);
    assert_eq!(
        finding.message.to_string(),
        "pdb/db allows no disruption: 2 healthy, 2 required (maxUnavailable 1)"
    );
    assert_eq!(
        finding.why,
        "draining a node waits until more pods are healthy"
    );
    let rigid = TestCluster::with(|cluster| {
        cluster.snapshot.pdbs[0] = {
            let mut pdb = mk_pdb("db", 0);
            (pdb.current_healthy, pdb.desired_healthy) = (3, 3);
            pdb
        }
    });
    assert!(
        rigid
            .finding(Code::PdbBlocks)
            .why
            .starts_with("it requires every pod")
    );
    let uncounted = TestCluster::with(|cluster| {
        cluster.snapshot.pdbs = vec![mk_pdb("db", 0)];
        cluster.snapshot.pdbs[0].observed = false;
    });
    assert!(!uncounted.has_finding(Code::PdbBlocks));
}

#[test]
fn several_pdbs_that_cover_one_pod_are_reported() {
    let cluster = TestCluster::with(|cluster| cluster.snapshot.pdbs.push(mk_pdb("all", 1)));
    assert_eq!(
        cluster.finding(Code::PdbsOverlap).message.to_string(),
        "pods db-0, db-1 and db-2 are covered by 2 PDBs: all and db"
    );
    let elsewhere = TestCluster::with(|cluster| {
        let mut other = mk_pdb("all", 1);
        other.meta.namespace = "web".into();
        cluster.snapshot.pdbs.push(other);
    });
    assert!(!elsewhere.has_finding(Code::PdbsOverlap));
}

#[test]
fn an_autoscaler_is_critical_where_scaling_down_deletes_data() {
    let scaled = |cluster: &mut TestCluster, target: &str| {
        cluster.snapshot.autoscalers = vec![Autoscaler {
            meta: meta("keda"),
            target_kind: "StatefulSet".to_owned(),
            target_name: target.to_owned(),
            min_replicas: Some(2),
            desired_replicas: 0,
            max_replicas: 9,
        }];
    };
    let plain = TestCluster::with(|cluster| scaled(cluster, "db"));
    let finding = plain.finding(Code::AutoscalerPresent);
    assert_eq!(
        finding.message.to_string(),
        "hpa/keda scales db between 2 and 9 replicas"
    );
    assert_eq!(finding.severity, Severity::Note);
    let deleting = TestCluster::with(|cluster| {
        scaled(cluster, "db");
        cluster.set().when_scaled = ClaimPolicy::Delete;
    });
    assert_eq!(
        deleting.finding(Code::AutoscalerPresent).severity,
        Severity::Critical
    );
    assert!(
        !TestCluster::with(|cluster| scaled(cluster, "web")).has_finding(Code::AutoscalerPresent)
    );
}

#[test]
fn operators_that_revert_changes_are_reported() {
    let owned = |api_version: &str, kind: &str| {
        TestCluster::with(|cluster| {
            let owner = owner(kind, "cockroach");
            cluster.set().meta.owners = vec![OwnerReference {
                api_version: api_version.to_owned(),
                ..owner
            }];
        })
    };
    let finding =
        owned("crdb.cockroachlabs.com/v1alpha1", "CrdbCluster").finding(Code::OwnedByOperator);
    assert_eq!(
        finding.message.to_string(),
        "statefulset/db is managed by CockroachDB operator (owner CrdbCluster cockroach)"
    );
    assert_eq!(
        finding.why,
        "changes to the StatefulSet are reverted: change spec.nodes of crdbcluster/cockroach \
         instead"
    );
    // A custom resource of another API group can have the same kind.
    assert_eq!(
        owned("example.com/v1", "CrdbCluster")
            .report()
            .head
            .owner
            .unwrap()
            .title,
        "CrdbCluster cockroach"
    );
    let helm = TestCluster::with(|cluster| {
        cluster.set().meta.labels = labels(&[("app.kubernetes.io/managed-by", "Helm")]);
    });
    assert!(helm.report().head.owner.is_some() && !helm.has_finding(Code::OwnedByOperator));
}

#[test]
fn members_that_share_a_node_are_reported_if_another_is_free() {
    let share = |cluster: &mut TestCluster| cluster.pod(2).node = Some("node-2".into());
    let cluster = TestCluster::with(share);
    let finding = cluster.finding(Code::NodeShared);
    assert_eq!(
        finding.message.to_string(),
        "pods db-1 and db-2 share node-2, although node-3 has no member; their volumes are pinned \
         to that node"
    );
    assert_eq!(finding.why, "if that node fails, 2 of 3 members are down");
    assert!(!cluster.has_finding(Code::ZoneShared));
    let tainted = TestCluster::with(|cluster| {
        share(cluster);
        let taint = Taint {
            key: "gpu".to_owned(),
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        };
        cluster.node(2).taints = vec![taint];
    });
    assert!(!tainted.has_finding(Code::NodeShared));
    let cordoned = TestCluster::with(|cluster| {
        share(cluster);
        cluster.node(2).unschedulable = true;
    });
    assert!(!cordoned.has_finding(Code::NodeShared));
}

#[test]
fn members_that_share_a_zone_are_reported_if_another_is_free() {
    let share = |cluster: &mut TestCluster| {
        cluster.snapshot.nodes.push(mk_node("node-4", "b"));
        cluster.pod(2).node = Some("node-4".into());
    };
    assert_eq!(
        TestCluster::with(share)
            .finding(Code::ZoneShared)
            .message
            .to_string(),
        "pods db-1 and db-2 share zone b, although zone c has no member"
    );
    let no_other = TestCluster::with(|cluster| {
        share(cluster);
        cluster.node_down(2);
    });
    assert!(!no_other.has_finding(Code::ZoneShared));
}

#[test]
fn a_governing_service_is_a_warning_only_if_dns_names_may_be_needed() {
    let severities = |change: Change| {
        let missing = TestCluster::with(|cluster| {
            cluster.snapshot.services.clear();
            cluster.snapshot.endpoints.clear();
            change(cluster);
        });
        let with_address = TestCluster::with(|cluster| {
            cluster.snapshot.services[0].cluster_ip = "10.96.0.7".to_owned();
            cluster.snapshot.endpoints.clear();
            change(cluster);
        });
        [
            missing.finding(Code::ServiceMissing).severity,
            with_address.finding(Code::ServiceNotHeadless).severity,
        ]
    };
    assert_eq!(severities(|_| {}), [Severity::Note; 2]);
    assert_eq!(
        severities(|cluster| cluster.member(1).source = Some("db-0.db.shop".to_owned())),
        [Severity::Warning; 2]
    );
    assert_eq!(
        severities(|cluster| cluster.not_ready(1)),
        [Severity::Warning, Severity::Note]
    );
}

#[test]
fn a_pdb_over_several_stateful_sets_is_compared_with_all_its_pods() {
    let cluster = TestCluster::with(|cluster| {
        let pdb = &mut cluster.snapshot.pdbs[0];
        (
            pdb.disruptions_allowed,
            pdb.current_healthy,
            pdb.desired_healthy,
            pdb.expected_pods,
        ) = (0, 6, 6, 7);
    });
    assert_eq!(
        cluster.finding(Code::PdbBlocks).why,
        "draining a node waits until more pods are healthy"
    );
}

#[test]
fn a_pdb_for_the_primary_is_a_note_if_an_operator_makes_the_switchover() {
    let mut cluster = TestCluster::with(|cluster| {
        cluster
            .pod(0)
            .meta
            .labels
            .extend(labels(&[("spilo-role", "master")]));
        cluster.snapshot.pdbs = vec![mk_pdb("db", 0)];
        cluster.snapshot.pdbs[0].selector.labels = labels(&[("spilo-role", "master")]);
    });
    assert_eq!(cluster.finding(Code::PdbBlocks).severity, Severity::Warning);
    cluster.set().meta.owners = vec![OwnerReference {
        api_version: "acid.zalan.do/v1".to_owned(),
        ..owner("postgresql", "db")
    }];
    let finding = cluster.finding(Code::PdbBlocks);
    assert_eq!(
        (finding.severity, finding.why.without_flags().as_str()),
        (
            Severity::Note,
            "it selects only the primary: draining its node waits for a switchover"
        )
    );
}
