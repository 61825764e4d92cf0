use super::build::*;
use crate::model::{Code, Known, Phase, Resource, Role, Severity, StorageClass};

#[test]
fn a_missing_pvc_of_an_existing_pod_is_reported() {
    let world = World::with(|world| drop(world.snapshot.claims.remove(1)));
    let finding = world.finding(Code::ClaimMissing);
    assert_eq!(finding.message, "pvc/data-db-1 does not exist");
    assert_eq!(finding.subject, "persistentvolumeclaim/data-db-1");
    assert_eq!(world.row(1).claims[0].phase, "Missing");
}

#[test]
fn the_pvc_of_an_ordinal_that_never_existed_is_not_missing() {
    let world = World::with(|world| world.set().replicas = 4);
    assert!(!world.has_finding(Code::ClaimMissing));
}

#[test]
fn unreadable_pvcs_are_not_reported_as_missing() {
    let world = World::with(|world| {
        world.snapshot.claims.clear();
        world.gap(Resource::Claims, "forbidden: list persistentvolumeclaims");
    });
    assert!(!world.has_finding(Code::ClaimMissing));
    assert_eq!(world.row(0).claims[0].phase, "Unknown");
}

#[test]
fn a_pending_pvc_shows_the_event_as_reason() {
    let world = World::with(|world| {
        world.claim(2).phase = "Pending".to_owned();
        world.claim(2).volume = None;
        let event =
            |severity, reason, message| mk_event("PersistentVolumeClaim", "data-db-2", severity, reason, message);
        world.snapshot.events = vec![
            event("Warning", "ProvisioningFailed", "storageclass \"fast\" not found."),
            event("Normal", "ExternalProvisioning", "waiting"),
        ];
    });
    let finding = world.finding(Code::ClaimPending);
    assert_eq!(finding.message, "pvc/data-db-2 is pending (ProvisioningFailed: storageclass \"fast\" not found)");
    assert_eq!(finding.next.as_deref(), Some("kubectl describe pvc data-db-2 -n shop"));
}

#[test]
fn a_pvc_that_waits_for_its_pod_is_a_note() {
    let world = World::with(|world| {
        world.claim(2).phase = "Pending".to_owned();
        let event = mk_event("PersistentVolumeClaim", "data-db-2", "Normal", "WaitForFirstConsumer", "waiting");
        world.snapshot.events = vec![event];
    });
    assert_eq!(world.finding(Code::ClaimPending).severity, Severity::Note);
}

#[test]
fn a_new_pvc_may_be_pending() {
    let world = World::with(|world| {
        world.claim(2).phase = "Pending".to_owned();
        world.claim(2).meta.created = ago(5);
    });
    assert!(!world.has_finding(Code::ClaimPending));
}

#[test]
fn a_lost_pvc_is_one_critical_finding() {
    let world = World::with(|world| {
        world.claim(1).phase = "Lost".to_owned();
        world.snapshot.volumes.remove(1);
    });
    let finding = world.finding(Code::ClaimLost);
    assert_eq!(
        (finding.severity, finding.message.as_str()),
        (Severity::Critical, "pvc/data-db-1 is Lost: pv/pv-1 does not exist")
    );
    assert!(!world.has_finding(Code::VolumeMissing));
}

#[test]
fn a_terminating_pvc_suggests_the_command_to_keep_its_volume() {
    let world = World::with(|world| world.claim(1).meta.deleting = ago(60));
    let finding = world.finding(Code::ClaimTerminating);
    assert_eq!(finding.message, "pvc/data-db-1 is terminating and will be deleted as soon as pod db-1 is deleted");
    assert!(finding.next.unwrap().starts_with("kubectl patch pv pv-1 "));
    assert_eq!(world.row(1).claims[0].phase, "Terminating");
}

#[test]
fn a_terminating_pvc_with_a_retained_volume_suggests_no_command() {
    let world = World::with(|world| {
        world.claim(1).meta.deleting = ago(60);
        world.volume(1).reclaim_policy = "Retain".to_owned();
    });
    assert_eq!(world.finding(Code::ClaimTerminating).next, None);
}

#[test]
fn a_pvc_that_does_not_match_its_template_lists_every_difference() {
    let world = World::with(|world| {
        let claim = world.claim(1);
        claim.requested_bytes = Some(10 * GIB);
        claim.capacity_bytes = Some(10 * GIB);
        claim.class = Some("slow".to_owned());
        claim.access_modes = vec!["ReadWriteMany".to_owned()];
        claim.volume_mode = "Block".to_owned();
    });
    assert_eq!(
        world.finding(Code::ClaimDiffers).message,
        "pvc/data-db-1 does not match volumeClaimTemplate data: size is 10Gi, not 20Gi; StorageClass is slow, not \
         fast; access modes are ReadWriteMany, not ReadWriteOnce; volume mode is Block, not Filesystem"
    );
}

#[test]
fn an_expanded_pvc_matches_its_template() {
    let world = World::with(|world| {
        world.claim(1).requested_bytes = Some(40 * GIB);
        world.claim(1).capacity_bytes = Some(40 * GIB);
        world.claim(1).volume_mode = String::new();
    });
    assert!(!world.has_finding(Code::ClaimDiffers));
}

#[test]
fn pvcs_with_the_same_difference_are_one_finding() {
    let world = World::with(|world| {
        for claim in &mut world.snapshot.claims {
            claim.class = Some("slow".to_owned());
        }
    });
    assert_eq!(
        world.finding(Code::ClaimDiffers).message,
        "PVCs data-db-0, data-db-1 and data-db-2 do not match volumeClaimTemplate data: StorageClass is slow, not fast"
    );
}

#[test]
fn deleting_an_orphaned_pvc_is_suggested_if_the_data_is_replicated() {
    let world = World::with(|world| {
        world.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
        world.snapshot.volumes.push(mk_volume("pv-3", "data-db-3", "node-2"));
    });
    let finding = world.finding(Code::ClaimsOrphaned);
    assert_eq!(finding.message, "pvc/data-db-3 (20Gi, node-2) is orphaned: the StatefulSet has ordinals 0-2");
    assert_eq!(finding.next.as_deref(), Some("kubectl delete pvc data-db-3 -n shop"));
    assert_eq!(
        finding.why,
        "db-3 would start with this old data after a scale-up; the command deletes the PVC and the data on its volume \
         permanently"
    );
    let report = world.report();
    assert_eq!(report.leftovers.len(), 1);
    assert_eq!(report.leftovers[0].node.as_ref().unwrap().as_str(), "node-2");
}

#[test]
fn deleting_an_orphaned_pvc_is_not_suggested_unless_the_data_is_known_to_be_replicated() {
    let leftover = |world: &mut World| world.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
    let cases: [(&str, Change); 4] = [
        ("no roles", World::without_roles),
        ("a member is down", |world| world.not_ready(2)),
        ("no primary", |world| world.member(0).role = Known::Value(Role::Replica)),
        ("a PVC with other labels", |world| world.snapshot.claims[3].meta.labels.clear()),
    ];
    for (case, change) in cases {
        let mut world = World::with(leftover);
        change(&mut world);
        assert_eq!(world.finding(Code::ClaimsOrphaned).next, None, "{case}");
    }
}

#[test]
fn pvcs_in_use_or_of_another_statefulset_are_not_orphaned() {
    let of_another_set = World::with(|world| {
        // The PVCs of StatefulSet `db-x` with template `data` are named like those of StatefulSet `x` with template
        // `data-db`.
        world.set().meta.name = "x".to_owned();
        world.set().claim_templates[0].name = "data-db".to_owned();
        world.set().replicas = 0;
        world.snapshot.workloads[0].meta.uid = "uid-x".into();
        world.snapshot.pods[0] = mk_pod("db-x", 0, "node-1");
        world.snapshot.claims = vec![mk_claim("data-db-x-0", "pv-0")];
    });
    assert!(of_another_set.report().leftovers.is_empty());
    let in_use = World::with(|world| {
        world.set().replicas = 2;
    });
    assert_eq!(in_use.report().leftovers[0].used_by.as_ref().unwrap().as_str(), "db-2");
    assert!(!in_use.has_finding(Code::ClaimsOrphaned));
}

#[test]
fn the_pvcs_of_a_statefulset_scaled_to_0_are_a_note() {
    let world = World::with(|world| {
        world.set().replicas = 0;
        world.snapshot.pods.clear();
        world.topology.members.clear();
    });
    let finding = world.finding(Code::ClaimsOrphaned);
    assert_eq!((finding.severity, finding.next), (Severity::Note, None));
    assert_eq!(world.report().head.verdict, "scaled to 0");
}

#[test]
fn a_pending_expansion_is_a_note_and_a_failed_one_a_warning() {
    let growing = World::with(|world| world.claim(0).requested_bytes = Some(40 * GIB));
    let finding = growing.finding(Code::ResizePending);
    assert_eq!(
        (finding.severity, finding.message.as_str()),
        (Severity::Note, "pvc/data-db-0 has 20Gi of the requested 40Gi")
    );
    let rigid = World::with(|world| {
        world.claim(0).requested_bytes = Some(40 * GIB);
        world.snapshot.classes = vec![StorageClass { meta: meta("fast"), ..StorageClass::default() }];
    });
    assert_eq!(rigid.finding(Code::ResizePending).severity, Severity::Warning);
    let waiting = World::with(|world| {
        world.claim(0).conditions = vec![condition("FileSystemResizePending", "True", "", "")];
    });
    assert_eq!(waiting.finding(Code::ResizePending).severity, Severity::Warning);
}

#[test]
fn a_finished_resize_is_not_reported() {
    let world = World::with(|world| world.claim(0).conditions = vec![condition("Resizing", "False", "", "")]);
    assert!(!world.has_finding(Code::ResizePending));
}

#[test]
fn a_pending_pvc_is_the_reason_of_its_pending_pod() {
    let world = World::with(|world| {
        world.claim(2).phase = "Pending".to_owned();
        world.claim(2).volume = None;
        let pod = world.pod(2);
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
    let finding = world.finding(Code::PodPending);
    assert_eq!(finding.message, "pod/db-2 has been pending for 24h: pvc/data-db-2 is pending");
    assert!(world.has_finding(Code::ClaimPending));
}
