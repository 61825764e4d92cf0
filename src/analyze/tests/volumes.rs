use super::build::*;
use crate::analyze::facts::{NodeIndex, Reach};
use crate::model::{
    Code, EphemeralKind, EphemeralVolume, NodeTerm, RELOCATION_TAINT, RETAINED_LABEL, Requirement,
    Resource, Severity, Taint, Volume, VolumeUsage, ZONE_LABEL,
};

fn usage(used_percent: u64, used_inodes_percent: u64, capacity: u64) -> VolumeUsage {
    VolumeUsage {
        seconds_until_full: None,
        largest: None,
        namespace: "shop".into(),
        pod: "db-1".into(),
        claim: "data-db-1".into(),
        used_bytes: capacity * used_percent / 100,
        capacity_bytes: capacity,
        reserved_bytes: None,
        used_inodes: Some(used_inodes_percent),
        inodes: Some(100),
        at: ago(30),
    }
}

#[test]
fn a_missing_pv_of_a_bound_pvc_is_reported() {
    let cluster = TestCluster::with(|cluster| drop(cluster.snapshot.volumes.remove(1)));
    assert_eq!(
        cluster.finding(Code::VolumeMissing).message.to_string(),
        "pv/pv-1 (data-db-1) does not exist"
    );
}

#[test]
fn unreadable_pvs_are_not_reported_as_missing() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.volumes.clear();
        cluster.gap(Resource::Volumes, "forbidden: list persistentvolumes");
    });
    assert!(!cluster.has_finding(Code::VolumeMissing));
    assert_eq!(
        cluster.finding(Code::NotRead).message.to_string(),
        "PVs unknown (forbidden: list persistentvolumes)"
    );
}

#[test]
fn a_released_pv_of_an_earlier_pvc_may_have_the_data() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(1).phase = "Pending".to_owned();
        cluster.claim(1).volume = None;
        cluster.volume(1).phase = "Released".to_owned();
        cluster.volume(1).claim.as_mut().unwrap().uid = "uid-before".into();
    });
    let finding = cluster.finding(Code::VolumeReleased);
    assert_eq!(
        (finding.severity, finding.why.without_flags().as_str()),
        (Severity::Warning, "it may have the data of this ordinal")
    );
    let kept = |replicas| {
        let cluster = TestCluster::with(|cluster| {
            let mut old = mk_volume("pv-old", "data-db-0", "node-2");
            old.phase = "Released".to_owned();
            cluster.snapshot.volumes.push(old);
            cluster.set().replicas = replicas;
        });
        cluster.finding(Code::VolumeReleased).severity
    };
    assert_eq!((kept(3), kept(1)), (Severity::Note, Severity::Warning));
}

#[test]
fn a_released_pv_of_another_pvc_is_not_reported() {
    let cluster = TestCluster::with(|cluster| {
        let mut other = mk_volume("pv-x", "data-other-1", "node-2");
        other.phase = "Released".to_owned();
        cluster.snapshot.volumes.push(other);
    });
    assert!(!cluster.has_finding(Code::VolumeReleased));
}

#[test]
fn a_failed_pv_shows_its_message() {
    let cluster = TestCluster::with(|cluster| {
        cluster.volume(0).phase = "Failed".to_owned();
        cluster.volume(0).message = "could not be recycled.".into();
    });
    assert_eq!(
        cluster.finding(Code::VolumeFailed).message.to_string(),
        "pv/pv-0 (data-db-0) has failed: \"could not be recycled\""
    );
    assert!(
        !TestCluster::with(|cluster| cluster.volume(0).phase = "Available".to_owned())
            .has_finding(Code::VolumeFailed)
    );
}

#[test]
fn a_pv_that_belongs_to_another_or_an_earlier_pvc_is_reported() {
    let cluster = TestCluster::with(|cluster| {
        cluster.volume(0).claim.as_mut().unwrap().uid = "uid-before".into();
    });
    assert_eq!(
        cluster
            .finding(Code::VolumeOfAnotherClaim)
            .message
            .to_string(),
        "pv/pv-0 (data-db-0) belongs to an earlier PVC of the same name"
    );
    let renamed = TestCluster::with(|cluster| {
        cluster.volume(0).claim.as_mut().unwrap().name = "other".into();
    });
    assert_eq!(
        renamed
            .finding(Code::VolumeOfAnotherClaim)
            .message
            .to_string(),
        "pv/pv-0 (data-db-0) belongs to pvc/other in namespace shop"
    );
}

#[test]
fn a_reference_without_uid_is_only_a_reservation() {
    let cluster =
        TestCluster::with(|cluster| cluster.volume(0).claim.as_mut().unwrap().uid = "".into());
    assert!(!cluster.has_finding(Code::VolumeOfAnotherClaim));
}

#[test]
fn a_volume_is_reported_from_85_percent_of_its_bytes_or_inodes() {
    let cases = [
        (84, 84, None),
        (
            85,
            0,
            Some((
                Severity::Warning,
                "pvc/data-db-1 is 85% full (17Gi of 20Gi)",
            )),
        ),
        (
            95,
            0,
            Some((
                Severity::Critical,
                "pvc/data-db-1 is 95% full (19Gi of 20Gi)",
            )),
        ),
        (
            10,
            90,
            Some((
                Severity::Warning,
                "pvc/data-db-1 is nearly out of inodes (90% used; 10% of its bytes used)",
            )),
        ),
    ];
    for (bytes, inodes, expected) in cases {
        let cluster = TestCluster::with(|cluster| {
            cluster.snapshot.usage = vec![usage(bytes, inodes, 20 * GIB)];
        });
        match expected {
            None => assert!(!cluster.has_finding(Code::VolumeFull), "{bytes} {inodes}"),
            Some((severity, message)) => {
                let finding = cluster.finding(Code::VolumeFull);
                assert_eq!(
                    (finding.severity, finding.message.to_string().as_str()),
                    (severity, message)
                );
            }
        }
    }
}

#[test]
fn for_a_directory_on_a_node_the_nodes_disk_counts() {
    let cluster =
        TestCluster::with(|cluster| cluster.snapshot.usage = vec![usage(90, 0, 400 * GIB)]);
    assert_eq!(
        cluster.finding(Code::VolumeFull).message.to_string(),
        "pvc/data-db-1 is a directory on a disk of node-2 that is 90% full (360Gi of 400Gi)"
    );
}

#[test]
fn a_volume_pinned_to_a_missing_node_is_critical() {
    let cluster = TestCluster::with(|cluster| drop(cluster.snapshot.nodes.remove(1)));
    let finding = cluster.finding(Code::VolumeNodeGone);
    assert_eq!(
        finding.message.to_string(),
        "pv/pv-1 (data-db-1) is pinned to node/node-2, which does not exist"
    );
    let unread = TestCluster::with(|cluster| {
        cluster.snapshot.nodes.clear();
        cluster.gap(Resource::Nodes, "forbidden: list nodes");
    });
    assert!(!unread.has_finding(Code::VolumeNodeGone));
}

#[test]
fn a_volume_can_be_pinned_by_node_name() {
    let cluster = TestCluster::with(|cluster| {
        let term = &mut cluster.volume(1).node_terms[0];
        term.labels.clear();
        term.fields = vec![requirement("metadata.name", &["node-2"])];
        cluster.node(1).unschedulable = true;
    });
    assert_eq!(
        cluster
            .finding(Code::VolumeNodeCordoned)
            .message
            .to_string(),
        "pv/pv-1 (data-db-1) is pinned to node-2, which is cordoned"
    );
}

#[test]
fn volumes_of_a_failed_node_show_since_when() {
    let cluster = TestCluster::with(|cluster| cluster.node_down(1));
    let finding = cluster.finding(Code::VolumeNodeNotReady);
    assert_eq!(
        finding.message.to_string(),
        "pv/pv-1 (data-db-1) is pinned to node-2, which has been NotReady for 10m"
    );
    assert_eq!(
        next(&finding).as_deref(),
        Some("kubectl describe node node-2")
    );
}

#[test]
fn a_zonal_volume_is_usable_if_another_node_of_the_zone_is_ready() {
    let cluster = TestCluster::with(|cluster| {
        cluster.volume(1).node_terms[0].labels = vec![requirement(ZONE_LABEL, &["b"])];
        cluster.node_down(1);
        cluster.snapshot.nodes.push(mk_node("node-4", "b"));
    });
    assert!(!cluster.has_finding(Code::VolumeNodeNotReady));
    assert!(!cluster.has_finding(Code::VolumeNodeCordoned));
}

#[test]
fn node_affinity_without_values_is_matched_against_every_node() {
    let exists = Requirement {
        key: "disk".to_owned(),
        operator: "Exists".to_owned(),
        values: Vec::new(),
    };
    let cluster = TestCluster::with(|cluster| {
        cluster.volume(1).node_terms[0].labels = vec![exists.clone()];
    });
    assert!(cluster.has_finding(Code::VolumeNodeGone));
    let labelled = TestCluster::with(|cluster| {
        cluster.volume(1).node_terms[0].labels = vec![exists];
        cluster
            .node(0)
            .meta
            .labels
            .insert("disk".to_owned(), "ssd".to_owned());
    });
    assert!(!labelled.has_finding(Code::VolumeNodeGone));
}

#[test]
fn all_volumes_in_one_zone_are_reported_only_if_another_zone_has_nodes() {
    let in_zone_a = |cluster: &mut TestCluster| {
        for ordinal in 0..3 {
            cluster.volume(ordinal).node_terms[0].labels = vec![requirement(ZONE_LABEL, &["a"])];
        }
    };
    assert_eq!(
        TestCluster::with(in_zone_a)
            .finding(Code::VolumesInOneZone)
            .message
            .to_string(),
        "statefulset/db has all volumes in zone a, although zones b and c have nodes, too"
    );
    let only_zone = TestCluster::with(|cluster| {
        in_zone_a(cluster);
        cluster.snapshot.nodes.truncate(1);
    });
    assert!(!only_zone.has_finding(Code::VolumesInOneZone));
    assert!(!TestCluster::healthy().has_finding(Code::VolumesInOneZone));
}

#[test]
fn a_database_without_a_pvc_is_critical() {
    let without_home = |cluster: &mut TestCluster| {
        cluster.set().claim_templates.clear();
        for pod in &mut cluster.snapshot.pods {
            pod.claims.clear();
        }
    };
    let finding = TestCluster::with(without_home).finding(Code::DataWithoutClaim);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Critical,
            "statefulset/db stores the data of container postgres (postgres) outside of PVCs"
        )
    );
    let cache = TestCluster::with(|cluster| {
        without_home(cluster);
        cluster.set().template.containers[0].image = "docker.io/library/redis:7".to_owned();
    });
    assert_eq!(
        cache.finding(Code::DataWithoutClaim).severity,
        Severity::Warning
    );
    let router = TestCluster::with(|cluster| {
        without_home(cluster);
        cluster.without_roles();
        let container = &mut cluster.set().template.containers[0];
        (container.name, container.image) = (
            "mongos".into(),
            "percona/percona-server-mongodb:8".to_owned(),
        );
    });
    assert!(!router.has_finding(Code::DataWithoutClaim));
    let node_directory = TestCluster::with(|cluster| {
        without_home(cluster);
        let volume = EphemeralVolume {
            name: "data".to_owned(),
            kind: EphemeralKind::HostPath,
        };
        cluster.set().template.ephemeral_volumes = vec![volume];
    });
    assert_eq!(
        node_directory
            .finding(Code::DataWithoutClaim)
            .message
            .to_string(),
        "statefulset/db stores the data of container postgres (postgres) in a hostPath volume"
    );
}

#[test]
fn a_pvc_that_only_a_sidecar_mounts_does_not_count() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().template.containers[0].mounts =
            vec![("scratch".to_owned(), "/var/lib/postgresql/data".to_owned())];
    });
    assert!(cluster.has_finding(Code::DataWithoutClaim));
}

#[test]
fn stateless_images_and_pvcs_of_the_pod_template_are_not_reported() {
    let stateless = TestCluster::with(|cluster| {
        cluster.engine = "generic";
        cluster.set().claim_templates.clear();
        cluster.set().template.containers[0].image = "nginx".to_owned();
        for pod in &mut cluster.snapshot.pods {
            pod.claims.clear();
        }
    });
    assert!(!stateless.has_finding(Code::DataWithoutClaim));
    let named = TestCluster::with(|cluster| cluster.set().claim_templates.clear());
    assert!(!named.has_finding(Code::DataWithoutClaim));
    assert_eq!(named.row(1).claims[0].name.as_str(), "data-db-1");
}

#[test]
fn a_node_that_an_interrupted_migration_blocks_is_reported_with_its_run() {
    let cluster = TestCluster::with(|cluster| {
        let key = format!("{RELOCATION_TAINT}20261121-093015-001");
        cluster.node(2).taints = vec![Taint {
            key,
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        }];
    });
    let finding = cluster.finding(Code::VolumeNodeTainted);
    assert!(
        finding
            .message
            .to_string()
            .contains("node-3, which is blocked by migrate run 20261121-093015-001"),
        "{}",
        finding.message.to_string()
    );
    assert_eq!(cluster.safe(2), "no node");
    let other = TestCluster::with(|cluster| {
        cluster.node(2).taints = vec![Taint {
            key: "gpu".to_owned(),
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        }];
    });
    assert!(!other.has_finding(Code::VolumeNodeTainted));
}

#[test]
fn a_volume_retained_by_a_migration_is_only_a_note() {
    let cluster = TestCluster::with(|cluster| {
        let mut volume = mk_volume("pv-old", "data-db-2", "node-1");
        (volume.phase, volume.reclaim_policy) = ("Released".to_owned(), "Retain".to_owned());
        volume.meta.labels = labels(&[(RETAINED_LABEL, "shop.db-2")]);
        cluster.snapshot.volumes.push(volume);
    });
    let finding = cluster.finding(Code::VolumeRetained);
    assert_eq!(finding.severity, Severity::Note);
    assert_eq!(
        next(&finding).as_deref(),
        Some("kubectl stateful cleanup db -n shop")
    );
    assert!(!cluster.has_finding(Code::VolumeReleased));
    assert!(!TestCluster::healthy().has_finding(Code::VolumeRetained));
}

#[test]
fn the_reach_of_a_volume_follows_from_its_affinity_and_the_nodes() {
    let snapshot = TestCluster::healthy().snapshot;
    let host = "kubernetes.io/hostname";
    for (terms, reach) in [
        (vec![], Reach::Anywhere),
        (vec![requirement(host, &["node-2"])], Reach::Node("node-2")),
        (
            vec![requirement(host, &["deleted"])],
            Reach::Node("deleted"),
        ),
        (
            vec![
                requirement(host, &["node-1"]),
                requirement(host, &["node-2"]),
            ],
            Reach::SomeNodes,
        ),
        // It has only one node for now.
        (vec![requirement(ZONE_LABEL, &["a"])], Reach::Zone("a")),
        (vec![requirement(ZONE_LABEL, &["a", "b"])], Reach::SomeNodes),
    ] {
        let node_terms = terms
            .into_iter()
            .map(|one| NodeTerm {
                labels: vec![one],
                fields: Vec::new(),
            })
            .collect();
        let volume = Volume {
            node_terms,
            ..Volume::default()
        };
        assert_eq!(NodeIndex::new(&snapshot).reach(&volume), reach);
    }
}
