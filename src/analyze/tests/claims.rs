use super::build::*;
use crate::model::{Code, Known, Phase, Resource, Role, Severity, StorageClass};

#[test]
fn a_missing_pvc_of_an_existing_pod_is_reported() {
    let cluster = TestCluster::with(|cluster| drop(cluster.snapshot.claims.remove(1)));
    let finding = cluster.finding(Code::ClaimMissing);
    assert_eq!(finding.message.to_string(), "pvc/data-db-1 does not exist");
    assert_eq!(finding.subject.id(), "persistentvolumeclaim/data-db-1");
    assert_eq!(cluster.row(1).claims[0].phase, "Missing");
}

#[test]
fn the_pvc_of_a_renamed_template_is_reported_unless_it_gets_the_same_volume() {
    let renamed = |keeps_volume: bool| {
        TestCluster::with(|cluster| {
            for ordinal in 0..3 {
                let mut claim = cluster.claim(ordinal).clone();
                claim.meta = meta(&format!("store-db-{ordinal}"));
                claim.phase = "Pending".to_owned();
                claim.volume = claim.volume.filter(|_| keeps_volume);
                cluster.snapshot.claims.push(claim);
                cluster.pod(ordinal).containers = cluster.set().template.containers.clone();
            }
            cluster.set().claim_templates[0].name = "store".to_owned();
            cluster.set().template.containers[0].mounts[0].0 = "store".to_owned();
        })
    };
    let found = renamed(false).findings(Code::ClaimMissing);
    assert_eq!(found[0].severity, Severity::Critical);
    let message = found[0].message.to_string();
    assert!(
        message.contains("db-0 still uses pvc/data-db-0"),
        "{message}"
    );
    assert!(!renamed(true).has_finding(Code::ClaimMissing));
}

#[test]
fn the_pvc_of_an_ordinal_that_never_existed_is_not_missing() {
    let cluster = TestCluster::with(|cluster| cluster.set().replicas = 4);
    assert!(!cluster.has_finding(Code::ClaimMissing));
}

#[test]
fn unreadable_pvcs_are_not_reported_as_missing() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.claims.clear();
        cluster.gap(Resource::Claims, "forbidden: list persistentvolumeclaims");
    });
    assert!(!cluster.has_finding(Code::ClaimMissing));
    assert_eq!(cluster.row(0).claims[0].phase, "Unknown");
}

#[test]
fn a_pending_pvc_shows_the_event_as_reason() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(2).phase = "Pending".to_owned();
        cluster.claim(2).volume = None;
        cluster.gap(Resource::Classes, "forbidden");
        let event = |severity, reason, message| {
            mk_event(
                "PersistentVolumeClaim",
                "data-db-2",
                severity,
                reason,
                message,
            )
        };
        cluster.snapshot.events = vec![
            event("Warning", "ProvisioningFailed", "quota exceeded."),
            event("Normal", "ExternalProvisioning", "waiting"),
        ];
    });
    let finding = cluster.finding(Code::ClaimPending);
    assert_eq!(
        finding.message.to_string(),
        "pvc/data-db-2 cannot be provisioned: \"quota exceeded\" (ProvisioningFailed)"
    );
    assert_eq!(
        commands(&finding),
        ["kubectl describe pvc data-db-2 -n shop"]
    );
}

#[test]
fn a_pvc_that_waits_for_its_pod_is_a_note() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(2).phase = "Pending".to_owned();
        let event = mk_event(
            "PersistentVolumeClaim",
            "data-db-2",
            "Normal",
            "WaitForFirstConsumer",
            "waiting",
        );
        cluster.snapshot.events = vec![event];
    });
    assert_eq!(cluster.finding(Code::ClaimPending).severity, Severity::Note);
}

#[test]
fn a_new_pvc_may_be_pending() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(2).phase = "Pending".to_owned();
        cluster.claim(2).meta.created = ago(5);
    });
    assert!(!cluster.has_finding(Code::ClaimPending));
}

#[test]
fn a_lost_pvc_is_one_critical_finding() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(1).phase = "Lost".to_owned();
        cluster.snapshot.volumes.remove(1);
    });
    let finding = cluster.finding(Code::ClaimLost);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Critical,
            "pvc/data-db-1 is Lost: pv/pv-1 does not exist"
        )
    );
    assert!(!cluster.has_finding(Code::VolumeMissing));
}

#[test]
fn a_terminating_pvc_suggests_the_command_to_keep_its_volume() {
    let cluster = TestCluster::with(|cluster| cluster.claim(1).meta.deleting = ago(60));
    let finding = cluster.finding(Code::ClaimTerminating);
    assert_eq!(
        finding.message.to_string(),
        "pvc/data-db-1 is terminating and will be deleted as soon as pod db-1 is deleted"
    );
    assert!(
        next(&finding)
            .unwrap()
            .starts_with("kubectl patch pv pv-1 ")
    );
    assert_eq!(cluster.row(1).claims[0].phase, "Terminating");
}

#[test]
fn a_terminating_pvc_with_a_retained_volume_suggests_no_command() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(1).meta.deleting = ago(60);
        cluster.volume(1).reclaim_policy = "Retain".to_owned();
    });
    assert_eq!(cluster.finding(Code::ClaimTerminating).next, None);
}

#[test]
fn a_pvc_that_does_not_match_its_template_lists_every_difference() {
    let cluster = TestCluster::with(|cluster| {
        let claim = cluster.claim(1);
        claim.requested_bytes = Some(10 * GIB);
        claim.capacity_bytes = Some(10 * GIB);
        claim.class = Some("slow".to_owned());
        claim.access_modes = vec!["ReadWriteMany".to_owned()];
        claim.volume_mode = "Block".to_owned();
    });
    assert_eq!(
        cluster.finding(Code::ClaimDiffers).message.to_string(),
        "pvc/data-db-1 does not match volumeClaimTemplate data: size is 10Gi, not 20Gi; \
         StorageClass is slow, not fast; access modes are ReadWriteMany, not ReadWriteOnce; volume \
         mode is Block, not Filesystem"
    );
}

#[test]
fn an_expanded_pvc_matches_its_template() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(1).requested_bytes = Some(40 * GIB);
        cluster.claim(1).capacity_bytes = Some(40 * GIB);
        cluster.claim(1).volume_mode = String::new();
    });
    assert!(!cluster.has_finding(Code::ClaimDiffers));
}

#[test]
fn pvcs_with_the_same_difference_are_one_finding() {
    let cluster = TestCluster::with(|cluster| {
        for claim in &mut cluster.snapshot.claims {
            claim.class = Some("slow".to_owned());
        }
    });
    assert_eq!(
        cluster.finding(Code::ClaimDiffers).message.to_string(),
        "PVCs data-db-0, data-db-1 and data-db-2 do not match volumeClaimTemplate data: \
         StorageClass is slow, not fast"
    );
}

#[test]
fn deleting_an_orphaned_pvc_is_suggested_if_the_data_is_replicated() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
        cluster
            .snapshot
            .volumes
            .push(mk_volume("pv-3", "data-db-3", "node-2"));
    });
    let finding = cluster.finding(Code::ClaimsOrphaned);
    assert_eq!(
        finding.message.to_string(),
        "pvc/data-db-3 (20Gi, node-2) is orphaned: the StatefulSet has ordinals 0-2"
    );
    assert_eq!(commands(&finding), ["kubectl delete pvc data-db-3 -n shop"]);
    assert_eq!(
        finding.why,
        "after a scale-up, db-3 would start with what is on it"
    );
    let action =
        "only if this data is not needed, delete the PVC and the data on its volume permanently";
    assert_eq!(finding.options[0].action, action);
    let report = cluster.report();
    assert_eq!(report.orphaned_claims.len(), 1);
    assert_eq!(
        report.orphaned_claims[0].node.as_ref().unwrap().as_str(),
        "node-2"
    );
}

#[test]
fn deleting_an_orphaned_pvc_is_not_suggested_unless_the_data_is_known_to_be_replicated() {
    let orphaned =
        |cluster: &mut TestCluster| cluster.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
    let cases: [(&str, Change); 4] = [
        ("no roles", TestCluster::without_roles),
        ("a member is down", |cluster| cluster.not_ready(2)),
        ("it was the primary", |cluster| {
            cluster.snapshot.services.push(mk_service(
                "db-rw",
                &[("statefulset.kubernetes.io/pod-name", "db-3")],
            ));
        }),
        ("a PVC with other labels", |cluster| {
            cluster.snapshot.claims[3].meta.labels.clear();
        }),
    ];
    for (case, change) in cases {
        let mut cluster = TestCluster::with(orphaned);
        change(&mut cluster);
        assert_eq!(cluster.finding(Code::ClaimsOrphaned).next, None, "{case}");
    }
}

#[test]
fn a_primary_that_was_scaled_away_is_brought_back() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
        cluster.member(0).role = Known::Value(Role::Replica);
    });
    let finding = cluster.finding(Code::ClaimsOrphaned);
    assert!(
        finding.why.starts_with("db-3 may have been the primary"),
        "{:?}",
        finding.why
    );
    assert_eq!(
        commands(&cluster.finding(Code::ScaledAway))[0],
        "kubectl scale statefulset db --replicas 4 -n shop"
    );
}

#[test]
fn pvcs_in_use_or_of_another_statefulset_are_not_orphaned() {
    let of_another_set = TestCluster::with(|cluster| {
        // The PVCs of StatefulSet `db-x` with template `data` are named like those of StatefulSet
        // `x` with template `data-db`.
        cluster.set().meta.name = "x".to_owned();
        cluster.set().claim_templates[0].name = "data-db".to_owned();
        cluster.set().replicas = 0;
        cluster.snapshot.workloads[0].meta.uid = "uid-x".into();
        cluster.snapshot.pods[0] = mk_pod("db-x", 0, "node-1");
        cluster.snapshot.claims = vec![mk_claim("data-db-x-0", "pv-0")];
    });
    assert!(of_another_set.report().orphaned_claims.is_empty());
    let in_use = TestCluster::with(|cluster| {
        cluster.set().replicas = 2;
    });
    assert_eq!(
        in_use.report().orphaned_claims[0]
            .used_by
            .as_ref()
            .unwrap()
            .as_str(),
        "db-2"
    );
    assert!(!in_use.has_finding(Code::ClaimsOrphaned));
}

#[test]
fn the_pvcs_of_a_statefulset_scaled_to_0_are_a_note() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().replicas = 0;
        cluster.snapshot.pods.clear();
        cluster.topology.members.clear();
    });
    let finding = cluster.finding(Code::ClaimsOrphaned);
    assert_eq!((finding.severity, finding.next), (Severity::Note, None));
    assert_eq!(cluster.report().head.verdict.to_string(), "scaled to 0");
}

#[test]
fn a_pending_expansion_is_a_note_and_a_failed_one_a_warning() {
    let growing = TestCluster::with(|cluster| cluster.claim(0).requested_bytes = Some(40 * GIB));
    let finding = growing.finding(Code::ResizePending);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Note,
            "pvc/data-db-0 has 20Gi of the requested 40Gi"
        )
    );
    let rigid = TestCluster::with(|cluster| {
        cluster.claim(0).requested_bytes = Some(40 * GIB);
        cluster.snapshot.classes = vec![StorageClass {
            meta: meta("fast"),
            ..StorageClass::default()
        }];
    });
    assert_eq!(
        rigid.finding(Code::ResizePending).severity,
        Severity::Warning
    );
    let waiting = TestCluster::with(|cluster| {
        cluster.claim(0).conditions = vec![condition("FileSystemResizePending", "True", "", "")];
    });
    assert_eq!(
        waiting.finding(Code::ResizePending).severity,
        Severity::Warning
    );
}

#[test]
fn a_finished_resize_is_not_reported() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(0).conditions = vec![condition("Resizing", "False", "", "")];
    });
    assert!(!cluster.has_finding(Code::ResizePending));
}

#[test]
fn a_pending_pvc_is_the_reason_of_its_pending_pod() {
    let cluster = TestCluster::with(|cluster| {
        cluster.claim(2).phase = "Pending".to_owned();
        cluster.claim(2).volume = None;
        let pod = cluster.pod(2);
        pod.phase = "Pending".to_owned();
        pod.node = None;
        pod.container_states[0].now = Phase::Unknown;
        pod.conditions = vec![condition(
            "PodScheduled",
            "False",
            "Unschedulable",
            "pod has unbound immediate PersistentVolumeClaims",
        )];
    });
    let finding = cluster.finding(Code::PodPending);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-2 has been pending for 24h: pvc/data-db-2 is pending"
    );
    assert!(cluster.has_finding(Code::ClaimPending));
}
