//! Members whose volumes are reattached, and members with both kinds of volumes: reasons to refuse,
//! and the plan.

use super::{cluster, stages};
use crate::analyze::tests::build::{
    Change, GIB, TestCluster, ago, condition, labels, meta, mk_claim, mk_pdb, mk_pod, mk_volume,
    requirement,
};
use crate::model::{
    Allow, AntiAffinityTerm, Attachment, ClaimTemplate, CsiDriver, CsiNode, Meta, Namespace, Node,
    NodeName, NodeTerm, Overrides, Resource, Selector, Taint, Toleration, UpdateStrategy, Volume,
    ZONE_LABEL,
};
use crate::phrase::Text;
use crate::plan::{
    Check, Effect, Goal, JournalEntry, JournalEvent, MemberIs, Plan, PodIs, Progress,
    RequiredReads, Run, RunId,
};
use crate::planner::Refusal;
use crate::planner::operations::migrate::{Migrate, Strategy};
use crate::planner::runs::undo::undo;

pub(super) const DRIVER: &str = "disk.example.com";

pub(super) fn mk_attachment(volume: &str, node: &str) -> Attachment {
    Attachment {
        meta: Meta {
            namespace: Namespace::default(),
            ..meta(&format!("csi-{volume}-{node}"))
        },
        driver: DRIVER.to_owned(),
        node: node.into(),
        volume: Some(volume.into()),
        attached: true,
        problem: None,
    }
}

/// Makes a volume usable on every node, through a driver that attaches it.
fn make_network_volume(volume: &mut Volume) {
    DRIVER.clone_into(&mut volume.source);
    volume.node_terms.clear();
}

/// A cluster whose volumes are all reattached.
pub(super) fn network(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    cluster(|cluster| {
        cluster
            .snapshot
            .volumes
            .iter_mut()
            .for_each(make_network_volume);
        cluster.snapshot.attachments = (0..3)
            .map(|ordinal| {
                mk_attachment(&format!("pv-{ordinal}"), &format!("node-{}", ordinal + 1))
            })
            .collect();
        let driver = |node: &Node| CsiDriver {
            name: DRIVER.to_owned(),
            node_id: node.meta.name.clone(),
            limit: Some(2),
        };
        let drivers = |node: &Node| CsiNode {
            meta: node.meta.clone(),
            drivers: vec![driver(node)],
        };
        cluster.snapshot.csi_nodes = cluster.snapshot.nodes.iter().map(drivers).collect();
        change(cluster);
    })
}

/// A cluster in which each member has one volume that is pinned to its node, and one that is
/// reattached.
fn mixed(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    network(|cluster| {
        cluster.snapshot.volumes.clear();
        cluster.set().claim_templates.push(ClaimTemplate {
            name: "log".to_owned(),
            ..ClaimTemplate::default()
        });
        for ordinal in 0..3 {
            let node = format!("node-{}", ordinal + 1);
            let data = format!("data-db-{ordinal}");
            let log = format!("log-db-{ordinal}");
            cluster
                .snapshot
                .volumes
                .push(mk_volume(&format!("local-{ordinal}"), &data, &node));
            cluster.claim(ordinal).volume = Some(format!("local-{ordinal}").into());
            cluster
                .snapshot
                .claims
                .push(mk_claim(&log, &format!("pv-{ordinal}")));
            let mut volume = mk_volume(&format!("pv-{ordinal}"), &log, &node);
            make_network_volume(&mut volume);
            cluster.snapshot.volumes.push(volume);
        }
        change(cluster);
    })
}

pub(super) fn plan_migration(
    cluster: &TestCluster,
    member: &str,
    request: &Migrate,
) -> Result<Plan, Refusal> {
    super::plan_migration(cluster, member, request)
}

pub(super) fn objection_messages(refusal: &Refusal) -> Vec<String> {
    refusal
        .objections
        .iter()
        .map(|objection| format!("{}: {}", objection.rule.code(), objection.reason))
        .collect()
}

/// The reasons not to migrate db-2, each with its code.
pub(super) fn refusal_reasons(cluster: &TestCluster, request: &Migrate) -> Vec<String> {
    plan_migration(cluster, "db-2", request)
        .map_or_else(|refusal| objection_messages(&refusal), |_| Vec::new())
}

pub(super) fn to(node: &str) -> Migrate {
    Migrate {
        to: Some(node.into()),
        ..Migrate::default()
    }
}

#[test]
fn a_member_whose_volumes_are_reattached_is_only_evicted() {
    let plan = plan_migration(&network(|_| ()), "db-2", &Migrate::default()).unwrap();
    assert_eq!(stages(&plan), ["cordon", "evict", "wait"]);
    assert_eq!(plan.goal.to_string(), "migrate db-2 off node-3");
    assert_eq!(
        plan.step(2).unwrap().effect.to_string(),
        "wait for db-2 to be ready on another node with data-db-2"
    );
    let until: Vec<String> = plan
        .step(2)
        .unwrap()
        .ensures
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        until[1..4],
        [
            "db-2 is ready on a node other than node-3, with pv-2 attached there",
            "spec.replicas is 3",
            "db-2 receives WAL"
        ]
    );
    let pause = plan.downtime().unwrap();
    assert_eq!(
        (*pause.start(), *pause.end()),
        (1, 2),
        "the member is down for these"
    );
    assert!(
        plan.notes[0]
            .contains("pvc/data-db-2 is reattached: disk.example.com detaches it from node-3"),
        "{:?}",
        plan.notes
    );
    assert!(
        plan.notes[1].contains("node-1, node-2 and node-4 could run db-2"),
        "{:?}",
        plan.notes
    );
    let permitted: Vec<String> = plan
        .steps()
        .flat_map(|step| step.effect.permissions())
        .map(|permission| permission.to_string())
        .collect();
    assert_eq!(
        permitted,
        ["get nodes", "patch nodes", "create pods/eviction"],
        "no permission for volumes"
    );
}

#[test]
fn only_the_wait_for_volumes_reads_attachments() {
    let plan = plan_migration(&network(|_| ()), "db-2", &Migrate::default()).unwrap();
    let reads = |at: usize| {
        RequiredReads::of(&plan.step(at).unwrap().requires)
            .and(RequiredReads::of(&plan.step(at).unwrap().ensures))
    };
    assert_eq!(
        [0, 1, 2].map(|at| reads(at).attachments),
        [false, true, true]
    );
    assert_eq!(
        [0, 1, 2].map(|at| reads(at).everything),
        [false, true, false]
    );
    let mounted = network(|cluster| cluster.snapshot.attachments.clear());
    let plan = plan_migration(&mounted, "db-2", &Migrate::default()).unwrap();
    let followed = &plan.step(2).unwrap().ensures[1];
    assert_eq!(
        followed.to_string(),
        "db-2 is ready on a node other than node-3",
        "nothing was attached"
    );
    assert!(!followed.required_reads().attachments);
    assert!(
        plan.notes[0].contains("pv/pv-2 is mounted on the new node, without a VolumeAttachment"),
        "{:?}",
        plan.notes
    );
}

#[test]
fn the_limits_of_a_copy_do_not_matter_if_volumes_are_reattached() {
    let cases: [Change; 7] = [
        |cluster| cluster.set().update = UpdateStrategy::OnDelete,
        |cluster| cluster.claim(2).volume_mode = "Block".to_owned(),
        |cluster| cluster.claim(2).access_modes = vec!["ReadWriteOncePod".to_owned()],
        |cluster| {
            cluster.claim(2).conditions =
                vec![condition("FileSystemResizePending", "True", "", "")];
        },
        |cluster| cluster.set().claim_templates[0].has_source = true,
        |cluster| cluster.snapshot.classes.clear(),
        |cluster| {
            cluster
                .node(2)
                .meta
                .labels
                .retain(|label, _| label != "kubernetes.io/arch");
        },
    ];
    for (at, change) in cases.into_iter().enumerate() {
        assert_eq!(
            refusal_reasons(&network(change), &Migrate::default()),
            [""; 0],
            "case {at}"
        );
    }
}

#[test]
fn each_reason_to_refuse_is_named() {
    let cases: [(&str, Change); 13] = [
        ("claim: pvc/data-db-2 is Pending", |cluster| {
            cluster.claim(2).phase = "Pending".to_owned();
        }),
        ("claim: pvc/data-db-2 is terminating", |cluster| {
            cluster.claim(2).meta.deleting = ago(1);
        }),
        ("volume: pv/pv-2 is Failed", |cluster| {
            cluster.volume(2).phase = "Failed".to_owned();
        }),
        ("volume: pv/pv-2 is a hostPath directory", |cluster| {
            cluster.volume(2).source = "hostPath".to_owned();
        }),
        (
            "fence: the pods tolerate the taint of a cordoned node",
            |cluster| {
                let cordon = "node.kubernetes.io/unschedulable".to_owned();
                let toleration = Toleration {
                    key: cordon,
                    operator: "Exists".to_owned(),
                    ..Toleration::default()
                };
                cluster.set().template.scheduling.tolerations = vec![toleration];
            },
        ),
        ("movedUnready: db-2 is not ready", |cluster| {
            cluster.not_ready(2);
        }),
        ("pdb: 2 PDBs cover the pods: db, second", |cluster| {
            cluster.snapshot.pdbs.push(mk_pdb("second", 1));
        }),
        ("pdb: db-2", |cluster| {
            cluster.snapshot.pdbs[0].disruptions_allowed = 0;
        }),
        ("claim: pvc/data-db-2 is also used by report-0", |cluster| {
            let mut other = mk_pod("report", 0, "node-3");
            other.claims = vec![("data".to_owned(), "data-db-2".into())];
            cluster.snapshot.pods.push(other);
        }),
        (
            "notRead: VolumeAttachments are unknown (forbidden)",
            |cluster| {
                cluster.gap(Resource::Attachments, "forbidden");
            },
        ),
        ("notRead: CSINodes are unknown (forbidden)", |cluster| {
            cluster.gap(Resource::CsiNodes, "forbidden");
        }),
        (
            "autoscaler: autoscalers are unknown (forbidden)",
            |cluster| {
                cluster.gap(Resource::Autoscalers, "forbidden");
            },
        ),
        ("rollout: partition 1 is set", |cluster| {
            cluster.set().update = UpdateStrategy::RollingUpdate {
                partition: 1,
                max_unavailable: None,
            };
        }),
    ];
    for (description, change) in cases {
        let found = refusal_reasons(&network(change), &Migrate::default());
        assert!(
            found.iter().any(|one| one.starts_with(description)),
            "{description}, not {found:?}"
        );
    }
}

#[test]
fn a_pod_that_has_ended_does_not_use_the_volume() {
    let after_backup = cluster(|cluster| {
        let mut backup = mk_pod("backup", 0, "node-3");
        backup.claims = vec![("data".to_owned(), "data-db-2".into())];
        "Succeeded".clone_into(&mut backup.phase);
        cluster.snapshot.pods.push(backup);
    });
    assert_eq!(refusal_reasons(&after_backup, &Migrate::default()), [""; 0]);
}

#[test]
fn attachments_do_not_matter_if_all_volumes_are_copied() {
    let blind = cluster(|cluster| {
        cluster.gap(Resource::Attachments, "forbidden");
        cluster.gap(Resource::CsiNodes, "forbidden");
    });
    assert_eq!(refusal_reasons(&blind, &Migrate::default()), [""; 0]);
}

#[test]
fn nothing_is_changed_if_no_node_could_run_the_member() {
    let full = |cluster: &mut TestCluster| {
        cluster.node(0).unschedulable = true;
        cluster.node_down(1);
        cluster.node(3).taints = vec![Taint {
            key: "gpu".to_owned(),
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        }];
    };
    assert_eq!(
        refusal_reasons(&network(full), &Migrate::default()),
        [
            "target: node-2: NotReady",
            "target: node-1: cordoned",
            "target: node-4: taint gpu (NoSchedule)"
        ]
    );
    let tolerate = |cluster: &mut TestCluster| {
        full(cluster);
        let gpu = Toleration {
            key: "gpu".to_owned(),
            operator: "Exists".to_owned(),
            ..Toleration::default()
        };
        cluster.set().template.scheduling.tolerations = vec![gpu];
    };
    assert_eq!(
        refusal_reasons(&network(tolerate), &Migrate::default()),
        [""; 0],
        "the pods tolerate that taint"
    );
    let alone = |cluster: &mut TestCluster| {
        cluster
            .snapshot
            .nodes
            .retain(|node| node.meta.name == "node-3");
    };
    assert_eq!(
        refusal_reasons(&network(alone), &Migrate::default()),
        ["target: there is no node except node-3"]
    );
}

#[test]
fn every_reason_against_a_node_counts() {
    let zone = |zones: &'static [&str]| NodeTerm {
        labels: vec![requirement(ZONE_LABEL, zones)],
        fields: Vec::new(),
    };
    let reason = |change: &dyn Fn(&mut TestCluster)| {
        let cluster = network(|cluster| {
            cluster
                .snapshot
                .nodes
                .retain(|node| matches!(node.meta.name.as_str(), "node-3" | "node-4"));
            change(cluster);
        });
        // Otherwise a zonal disk would wait for a new node, or be copied.
        let request = Migrate {
            strategy: Strategy::Reattach,
            is_cordoned_first: true,
            ..Migrate::default()
        };
        refusal_reasons(&cluster, &request).join("; ")
    };
    assert_eq!(reason(&|_| ()), "");
    assert_eq!(
        reason(&|cluster| cluster.volume(2).node_terms = vec![zone(&["b", "c"])]),
        format!(
            "target: node-4: cannot use pv/pv-2 of pvc/data-db-2, which is pinned to nodes with \
             {ZONE_LABEL} In b or c"
        )
    );
    assert_eq!(
        reason(&|cluster| cluster.volume(2).node_terms = vec![zone(&["a"])]),
        ""
    );
    assert_eq!(
        reason(&|cluster| cluster.snapshot.csi_nodes.truncate(3)),
        format!("target: node-4: no CSI driver {DRIVER}")
    );
    let attached = |cluster: &mut TestCluster, count: usize| {
        let more = (0..count).map(|at| mk_attachment(&format!("other-{at}"), "node-4"));
        cluster.snapshot.attachments.extend(more);
    };
    assert_eq!(reason(&|cluster| attached(cluster, 1)), "");
    let crowded = format!("target: node-4: volume limit of {DRIVER} reached (2 of 2 attached)");
    assert_eq!(reason(&|cluster| attached(cluster, 2)), crowded);
    assert_eq!(
        reason(&|cluster| {
            attached(cluster, 2);
            cluster.snapshot.csi_nodes[3].drivers[0].limit = None;
        }),
        "",
        "a driver that reports no limit has none"
    );
    let labelled = |cluster: &mut TestCluster| {
        cluster.set().template.scheduling.labels = labels(&[("disk", "ssd")]);
    };
    let unlike = "target: node-4: does not match the pod's node selector or affinity";
    assert_eq!(reason(&labelled), unlike);
    assert_eq!(
        reason(&|cluster| cluster.set().template.scheduling.terms = vec![zone(&["b"])]),
        unlike
    );
    let apart = |cluster: &mut TestCluster| {
        let from = Selector {
            labels: labels(&[("app", "db")]),
            expressions: Vec::new(),
        };
        cluster.set().template.scheduling.anti_affinity = vec![AntiAffinityTerm {
            from,
            topology: ZONE_LABEL.to_owned(),
        }];
    };
    assert_eq!(
        reason(&apart),
        "",
        "the nodes of db-0 and db-1 do not exist"
    );
    let near = |cluster: &mut TestCluster| {
        apart(cluster);
        cluster.pod(1).node = Some("node-4".into());
    };
    assert_eq!(
        reason(&near),
        format!("target: node-4: db-1 runs there, which violates an anti-affinity ({ZONE_LABEL})")
    );
}

#[test]
fn the_scheduler_must_have_no_other_choice_than_the_given_node() {
    assert_eq!(
        refusal_reasons(&network(|_| ()), &to("node-3")),
        ["target: db-2 is already on node-3"]
    );
    assert_eq!(
        refusal_reasons(&network(|_| ()), &to("node-9")),
        ["target: node/node-9 does not exist"]
    );
    let others = refusal_reasons(&network(|_| ()), &to("node-4"));
    assert_eq!(others, ["otherNode: node-1 and node-2 could also run db-2"]);
    let only =
        |cluster: &mut TestCluster| (0..2).for_each(|at| cluster.node(at).unschedulable = true);
    let plan = plan_migration(&network(only), "db-2", &to("node-4")).unwrap();
    assert_eq!(plan.goal.to_string(), "migrate db-2 node-3 -> node-4");
    assert_eq!(
        plan.step(2).unwrap().effect.to_string(),
        "wait for db-2 to be ready on node-4 with data-db-2"
    );
    assert_eq!(
        refusal_reasons(&network(only), &to("node-1")).join("; "),
        "target: node-1: cordoned; otherNode: node-4 could also run db-2"
    );
    let allowed = Migrate {
        overrides: Overrides::Given(vec![Allow::Placement]),
        ..to("node-4")
    };
    let plan = plan_migration(&network(|_| ()), "db-2", &allowed).unwrap();
    assert!(
        matches!(&plan.goal, Goal::Migrate { to: None, .. }),
        "{:?}",
        plan.goal
    );
    let cordoned = |cluster: &mut TestCluster| cluster.node(3).unschedulable = true;
    assert_eq!(
        refusal_reasons(&network(cordoned), &allowed),
        ["target: node-4: cordoned"],
        "this cannot be overridden"
    );
}

#[test]
fn a_strategy_that_a_volume_does_not_support_is_refused() {
    let by = |strategy| Migrate {
        strategy,
        ..Migrate::default()
    };
    assert_eq!(
        refusal_reasons(&network(|_| ()), &by(Strategy::Copy)),
        ["unsupported: pv/pv-2 of pvc/data-db-2 can be attached to another node"]
    );
    assert_eq!(
        refusal_reasons(&network(|_| ()), &by(Strategy::Reattach)),
        [""; 0]
    );
    assert_eq!(
        refusal_reasons(&cluster(|_| ()), &by(Strategy::Reattach)),
        ["unsupported: pv/pv-2 of pvc/data-db-2 is pinned to node-3"]
    );
    assert_eq!(
        refusal_reasons(&cluster(|_| ()), &by(Strategy::Copy)),
        [""; 0]
    );
    assert_eq!(
        refusal_reasons(&mixed(|_| ()), &by(Strategy::Copy)),
        ["unsupported: pv/pv-2 of pvc/log-db-2 can be attached to another node"]
    );
    assert_eq!(
        refusal_reasons(&mixed(|_| ()), &by(Strategy::Reattach)),
        ["unsupported: pv/local-2 of pvc/data-db-2 is pinned to node-3"]
    );
}

#[test]
fn a_pinned_volume_is_copied_and_the_other_one_is_reattached() {
    let plan = plan_migration(&mixed(|_| ()), "db-2", &Migrate::default()).unwrap();
    let Effect::Relocate { relocation, .. } = &plan.step(0).unwrap().effect else {
        panic!("{plan:?}")
    };
    assert_eq!(
        relocation
            .claims
            .iter()
            .map(|one| one.claim.name.as_str())
            .collect::<Vec<_>>(),
        ["data-db-2"]
    );
    assert_eq!(relocation.claims[0].bytes, 20 * GIB);
    let wait = plan.steps().nth_back(1).expect("a wait");
    let Check::Pod(_, PodIs::Reattached { to, volumes, .. }) = &wait.ensures[1] else {
        panic!("{:?}", wait.ensures)
    };
    assert_eq!(
        (to.as_ref().map(NodeName::as_str), volumes[0].name.as_str()),
        (Some("node-4"), "pv-2")
    );
    assert!(matches!(
        wait.ensures[2],
        Check::Member(_, MemberIs::RunningOn { .. })
    ));
    let notes = Text::join(&plan.notes, "; ").without_flags();
    assert!(
        notes.contains("data-db-2 (20Gi) is copied") && notes.contains("log-db-2 is reattached"),
        "{notes}"
    );
}

#[test]
fn the_target_of_a_copy_can_use_the_reattached_volumes() {
    let zone = |cluster: &mut TestCluster, name: &str, zones: &[&str]| {
        let volume = cluster
            .snapshot
            .volumes
            .iter_mut()
            .find(|volume| volume.meta.name == name)
            .expect("a volume");
        volume.node_terms = vec![NodeTerm {
            labels: vec![requirement(ZONE_LABEL, zones)],
            fields: Vec::new(),
        }];
    };
    let plan = plan_migration(
        &mixed(|cluster| zone(cluster, "pv-2", &["b", "c"])),
        "db-2",
        &Migrate::default(),
    )
    .unwrap();
    assert_eq!(
        plan.goal.to_string(),
        "migrate db-2 node-3 -> node-2",
        "not to node-4, which has fewer members"
    );
    let kept = format!(
        "cannot use pv/pv-2 of pvc/log-db-2, which is pinned to nodes with {ZONE_LABEL} In c"
    );
    let nowhere = mixed(|cluster| zone(cluster, "pv-2", &["c"]));
    assert_eq!(
        refusal_reasons(&nowhere, &Migrate::default()),
        [format!("target: node-1, node-2 and node-4: {kept}")]
    );
    let plan = plan_migration(&nowhere, "db-2", &to("node-4")).unwrap();
    let notes = Text::join(&plan.notes, "; ").without_flags();
    assert!(
        notes.contains("node-4 cannot attach pvc/log-db-2"),
        "{notes}"
    );
}

#[test]
fn undo_only_uncordons_the_node() {
    let cluster = network(|_| ());
    let plan = plan_migration(&cluster, "db-2", &Migrate::default()).unwrap();
    let now = cluster.snapshot.taken_at;
    let done = |step| JournalEntry {
        at: now,
        author: String::new(),
        event: JournalEvent::Done { step },
    };
    let run = Run {
        plan,
        entries: (0..3).map(done).collect(),
    };
    assert_eq!(
        (run.progress(2), run.irreversible_reason()),
        (Progress::Done, None)
    );
    let back = undo(&run, RunId("20261121-093016-001".to_owned()), now);
    let description: Vec<String> = back.steps().map(|step| step.effect.to_string()).collect();
    assert_eq!(
        description,
        ["uncordon node/node-3"],
        "the member stays where it is"
    );
    let cordoned = plan_migration(
        &network(|cluster| cluster.node(2).unschedulable = true),
        "db-2",
        &Migrate::default(),
    )
    .unwrap();
    assert_eq!(
        stages(&cordoned),
        ["evict", "wait"],
        "a node that was cordoned before stays cordoned"
    );
}

#[test]
fn there_is_nothing_to_clean_up_after_reattaching() {
    assert_eq!(
        super::plan_cleanup(&network(|_| ()), "db-2")
            .unwrap()
            .phases,
        []
    );
}
