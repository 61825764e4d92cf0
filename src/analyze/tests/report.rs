use std::collections::BTreeSet;

use super::build::*;
use crate::analyze::report::Report;
use crate::analyze::{Analysis, Criteria, DEFAULT_MAX_LAG_BYTES, analyze};
use crate::engines::ENGINE_ANNOTATION;
use crate::model::{Code, Finding, Known, PodName, Resource, Sessions, Snapshot};

fn criteria() -> Criteria {
    Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    }
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    let report = TestCluster::healthy().report();
    assert_eq!(report.findings, []);
    assert_eq!(report.orphaned_claims, []);
    assert_eq!(
        report.head.verdict.to_string(),
        "safe to stop: db-1 or db-2, one at a time"
    );
    assert_eq!(
        report.head.primaries,
        Known::Value(vec![PodName::from("db-0")])
    );
    assert_eq!(report.head.timeline, Some(4));
    assert_eq!(
        report.head.sessions,
        Known::Value(Sessions {
            active: 3,
            idle: 9,
            ..Sessions::default()
        })
    );
    assert_eq!(report.head.pinned_to_nodes, Known::Value(true));
    assert_eq!(report.head.classes, ["fast"]);
    assert_eq!(report.rows[1].zone.as_deref(), Some("b"));
    assert_eq!(report.rows[1].claims[0].access_modes, "RWO");
}

#[test]
fn the_planner_gets_one_finding_for_each_object() {
    let cluster =
        TestCluster::with(|cluster| (1..3).for_each(|at| cluster.member(at).replay_paused = true));
    assert_eq!(
        cluster.messages(),
        ["pods db-1 and db-2 have replay paused"]
    );
    let messages: Vec<String> = cluster
        .facts()
        .findings
        .iter()
        .map(Finding::message)
        .collect();
    assert_eq!(
        messages,
        ["pod/db-1 has replay paused", "pod/db-2 has replay paused"]
    );
}

#[test]
fn a_database_is_healthy_only_without_warnings_and_unknown_values() {
    assert!(TestCluster::healthy().report().is_healthy());
    assert!(
        TestCluster::with(|cluster| cluster.snapshot.pdbs.clear())
            .report()
            .is_healthy(),
        "only a note"
    );
    let changes: [Change; 6] = [
        |cluster| cluster.node_down(1),
        |cluster| cluster.not_ready(2),
        |cluster| cluster.set().replicas = 0,
        |cluster| cluster.gap(Resource::Nodes, "the list has an invalid object"),
        |cluster| cluster.member(2).role = Known::Unknown("timeout".to_owned()),
        TestCluster::without_roles,
    ];
    for (at, change) in changes.into_iter().enumerate() {
        assert!(
            !TestCluster::with(change).report().is_healthy(),
            "change {at}"
        );
    }
}

#[test]
fn unreadable_objects_are_one_finding_and_not_reported_as_missing() {
    let cluster = TestCluster::with(|cluster| {
        let snapshot = &mut cluster.snapshot;
        (snapshot.claims, snapshot.volumes, snapshot.nodes) = (Vec::new(), Vec::new(), Vec::new());
        (snapshot.pdbs, snapshot.services, snapshot.endpoints) =
            (Vec::new(), Vec::new(), Vec::new());
        for resource in [
            Resource::Claims,
            Resource::Volumes,
            Resource::Classes,
            Resource::Nodes,
            Resource::Pdbs,
            Resource::Autoscalers,
            Resource::Services,
            Resource::Endpoints,
            Resource::Events,
            Resource::Usage,
        ] {
            cluster.gap(resource, "forbidden");
        }
    });
    let codes: BTreeSet<Code> = cluster
        .report()
        .findings
        .iter()
        .map(|finding| finding.code)
        .collect();
    assert_eq!(
        codes,
        BTreeSet::from([Code::NotRead]),
        "{:#?}",
        cluster.messages()
    );
    let notes = cluster.findings(Code::NotRead);
    assert_eq!(notes.len(), 1, "one reason is one note");
    for noun in [
        "PVCs",
        "PVs",
        "nodes",
        "PDBs",
        "Services",
        "EndpointSlices",
        "volume usage",
    ] {
        assert!(
            notes[0].message.to_string().contains(noun),
            "{noun}: {}",
            notes[0].message
        );
    }
}

#[test]
fn unreadable_objects_that_a_statefulset_does_not_need_are_not_reported() {
    let cluster = TestCluster::with(|cluster| {
        cluster.without_roles();
        cluster.set().template.containers[0].image = "nginx".to_owned();
        cluster.set().claim_templates.clear();
        for pod in &mut cluster.snapshot.pods {
            pod.claims.clear();
        }
        cluster.gap(Resource::Volumes, "forbidden");
        cluster.gap(Resource::Probes, "refused");
    });
    assert!(!cluster.has_finding(Code::NotRead));
}

#[test]
fn pvcs_are_listed_in_the_order_of_their_templates() {
    let cluster = TestCluster::with(|cluster| {
        let mut wal = cluster.set().claim_templates[0].clone();
        wal.name = "awal".to_owned();
        cluster.set().claim_templates.push(wal);
    });
    let names: Vec<_> = cluster
        .row(1)
        .claims
        .iter()
        .map(|claim| claim.name.to_string())
        .collect();
    assert_eq!(names, ["data-db-1", "awal-db-1"]);
}

#[test]
fn a_huge_number_of_replicas_is_limited_to_10000_rows() {
    let cluster = TestCluster::with(|cluster| cluster.set().replicas = u32::MAX);
    assert_eq!(cluster.report().rows.len(), 10_000);
}

#[test]
fn a_report_does_not_depend_on_the_other_statefulsets() {
    let cluster = TestCluster::healthy();
    let mut snapshot = Snapshot {
        taken_at: now(),
        nodes: cluster.snapshot.nodes.clone(),
        ..Snapshot::default()
    };
    for number in 0..1000 {
        let name = format!("db{number}");
        let mut set = mk_set(&name, 10);
        set.meta.annotations = labels(&[(ENGINE_ANNOTATION, "generic")]);
        snapshot.workloads.push(set);
        snapshot.services.push(mk_service(&name, &[("app", &name)]));
        let mut pdb = mk_pdb(&name, 1);
        pdb.selector.labels = labels(&[("app", &name)]);
        snapshot.pdbs.push(pdb);
        for ordinal in 0..10 {
            let pod = format!("{name}-{ordinal}");
            let claim = format!("data-{pod}");
            snapshot.pods.push(mk_pod(&name, ordinal, "node-1"));
            snapshot.claims.push(mk_claim(&claim, &format!("pv-{pod}")));
            snapshot
                .volumes
                .push(mk_volume(&format!("pv-{pod}"), &claim, "node-1"));
            snapshot.endpoints.push(mk_endpoint(&name, &pod));
        }
    }
    let reports = analyze(&snapshot, &criteria());
    assert_eq!(reports.len(), 1000);
    assert_eq!(reports[999].head.ready, Some(10));
    let alone = Report::of_sets(
        Analysis::new(&snapshot, &criteria())
            .database(&[&snapshot.workloads[7]])
            .sets,
    )
    .remove(0);
    assert_eq!(alone, reports[7]);
}
