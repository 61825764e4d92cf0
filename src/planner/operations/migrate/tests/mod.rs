//! Reasons to refuse a migration, each as one change to a healthy cluster, and the plan.

mod maintenance;
mod neighbours;
mod out_of_service;
mod reattach;
mod reattached;
mod rebuild;
mod stopped;

use super::{Cleanup, Migrate, cleanup, migrate};
use crate::analyze::tests::build::{Change, GIB, TestCluster, mk_node, mk_pdb, mk_pod, mk_volume};
use crate::model::{
    Allow, NodeName, Overrides, OwnerReference, PodName, RETAINED_LABEL, Resource, StorageClass,
    Taint, Toleration, UpdateStrategy, Verdict,
};
use crate::plan::{Effect, Plan, RunId, Undo};
use crate::planner::Refusal;
use crate::planner::runs::checks;

/// A healthy cluster whose nodes could run each other's members.
fn cluster(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    TestCluster::with(|cluster| {
        cluster.snapshot.nodes.push(mk_node("node-4", "a"));
        for node in &mut cluster.snapshot.nodes {
            node.meta
                .labels
                .insert("kubernetes.io/arch".to_owned(), "amd64".to_owned());
        }
        let mut class = StorageClass {
            waits_for_consumer: true,
            ..StorageClass::default()
        };
        "fast".clone_into(&mut class.meta.name);
        cluster.snapshot.classes = vec![class];
        cluster.topology.authority = crate::model::Authority::DataDirectory;
        change(cluster);
    })
}

fn plan_cleanup(cluster: &TestCluster, member: &str) -> Result<Plan, Refusal> {
    let request = Cleanup {
        member: Some(member.into()),
        is_unattended: true,
        ..Cleanup::default()
    };
    cleanup(
        &cluster.situation(),
        &request,
        RunId("20261121-093015-001".to_owned()),
        cluster.snapshot.taken_at,
    )
}

fn plan_migration(cluster: &TestCluster, member: &str, request: &Migrate) -> Result<Plan, Refusal> {
    let id = RunId("20261121-093015-001".to_owned());
    migrate(
        &cluster.situation(),
        &PodName(member.to_owned()),
        request,
        id,
        cluster.snapshot.taken_at,
    )
}

/// The codes of the reasons not to migrate db-2.
fn refusal_reasons(change: impl FnOnce(&mut TestCluster)) -> Vec<&'static str> {
    match plan_migration(&cluster(change), "db-2", &Migrate::default()) {
        Ok(_) => Vec::new(),
        Err(refusal) => refusal
            .objections
            .iter()
            .map(|objection| objection.rule.code())
            .collect(),
    }
}

fn stages(plan: &Plan) -> Vec<String> {
    let word = |effect: &Effect| {
        let first = effect
            .to_string()
            .split(' ')
            .next()
            .unwrap_or_default()
            .to_owned();
        if let Effect::Relocate { stage, .. } = effect {
            format!("{stage:?}")
        } else {
            first
        }
    };
    plan.steps().map(|step| word(&step.effect)).collect()
}

#[test]
fn a_replica_goes_to_the_node_with_the_fewest_members() {
    let plan = plan_migration(&cluster(|_| ()), "db-2", &Migrate::default()).unwrap();
    assert_eq!(plan.goal.to_string(), "migrate db-2 node-3 -> node-4");
    let all: Vec<_> =
        "Protect Prepare Copy Measure Cordon hold evict Finish Reserve Swap AwaitMember Finalize"
            .split(' ')
            .collect();
    assert_eq!(stages(&plan), all);
    let pause = plan.downtime().unwrap();
    assert_eq!(
        (all[*pause.start()], all[*pause.end()]),
        ("evict", "AwaitMember"),
        "the member is down for these"
    );
    let last = plan
        .steps()
        .position(|step| matches!(step.undo, Undo::PointOfNoReturn { .. }))
        .unwrap();
    assert_eq!(all[last], "Swap", "everything before it can be undone");
    let ensured = |at: usize| {
        plan.step(at)
            .unwrap()
            .ensures
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        ensured(last),
        ["db-2 is scheduled on node-4"],
        "it may write there from now on, ready or not"
    );
    assert_eq!(
        ensured(10),
        [
            "db-2 can start",
            "db-2 is ready on node-4",
            "db-2 receives WAL"
        ]
    );
}

#[test]
fn a_member_that_is_not_ready_is_migrated_only_with_an_override() {
    let unhealthy = |more: fn(&mut TestCluster)| {
        cluster(|cluster| {
            cluster.not_ready(2);
            more(cluster);
        })
    };
    let refusal = plan_migration(&unhealthy(|_| ()), "db-2", &Migrate::default()).unwrap_err();
    let codes: Vec<_> = refusal
        .objections
        .iter()
        .map(|objection| (objection.rule.code(), objection.rule.allow()))
        .collect();
    assert_eq!(codes, [("movedUnready", Some(Allow::Downtime))]);
    let allowed = Migrate {
        overrides: Overrides::Given(vec![Allow::Downtime]),
        ..Migrate::default()
    };
    let plan = plan_migration(&unhealthy(|_| ()), "db-2", &allowed).unwrap();
    let Undo::Reverse(uncordon) = &plan.step(4).unwrap().undo else {
        panic!("{:?}", plan.step(4).unwrap())
    };
    assert_eq!(
        uncordon.ensures,
        [],
        "the undo does not wait for a member that was not ready"
    );
    let refusal = plan_migration(
        &unhealthy(|cluster| cluster.snapshot.pdbs.push(mk_pdb("second", 1))),
        "db-2",
        &allowed,
    );
    assert_eq!(
        refusal.unwrap_err().objections[0].rule.code(),
        "pdb",
        "all other checks still apply"
    );
}

#[test]
fn the_new_volume_has_the_largest_of_all_requested_sizes() {
    let plan = plan_migration(
        &cluster(|cluster| cluster.set().claim_templates[0].size_bytes = Some(30 * GIB)),
        "db-2",
        &Migrate::default(),
    );
    let plan = plan.unwrap();
    let Effect::Relocate { relocation, .. } = &plan.step(0).unwrap().effect else {
        panic!("{plan:?}")
    };
    assert_eq!(relocation.claims[0].bytes, 30 * GIB);
}

#[test]
fn each_reason_to_refuse_has_its_code() {
    let cases: [(&str, Change); 17] = [
        ("unsupported", |cluster| {
            cluster.claim(2).volume_mode = "Block".to_owned();
        }),
        ("resize", |cluster| {
            let resizing =
                crate::analyze::tests::build::condition("FileSystemResizePending", "True", "", "");
            cluster.claim(2).conditions = vec![resizing];
        }),
        ("unsupported", |cluster| {
            cluster.set().claim_templates[0].has_source = true;
        }),
        ("class", |cluster| {
            cluster.snapshot.classes[0].waits_for_consumer = false;
        }),
        ("class", |cluster| cluster.snapshot.classes.clear()),
        ("claim", |cluster| cluster.volume(2).claim = None),
        ("volume", |cluster| {
            cluster.volume(2).phase = "Failed".to_owned();
        }),
        ("volume", |cluster| {
            let mut stale = mk_volume("pv-stale", "data-db-2", "node-1");
            stale.claim.as_mut().unwrap().uid = "".into();
            cluster.snapshot.volumes.push(stale);
        }),
        ("rollout", |cluster| {
            cluster.set().update = UpdateStrategy::RollingUpdate {
                partition: 1,
                max_unavailable: None,
            };
        }),
        ("pdb", |cluster| {
            cluster.snapshot.pdbs.push(mk_pdb("second", 1));
        }),
        ("pdb", |cluster| {
            cluster.snapshot.pdbs[0].disruptions_allowed = 0;
        }),
        ("lastReplica", |cluster| cluster.not_ready(1)),
        ("node", |cluster| cluster.node_down(2)),
        ("claim", |cluster| {
            let mut other = mk_pod("report", 0, "node-3");
            other.claims = vec![("data".to_owned(), "data-db-2".into())];
            cluster.snapshot.pods.push(other);
        }),
        ("unsupported", |cluster| {
            cluster
                .node(2)
                .meta
                .labels
                .insert("kubernetes.io/arch".to_owned(), "s390x".to_owned());
        }),
        ("notRead", |cluster| {
            cluster.gap(Resource::Volumes, "forbidden");
        }),
        ("operator", |cluster| {
            cluster.set().meta.owners = vec![OwnerReference {
                api_version: "elasticsearch.k8s.elastic.co/v1".to_owned(),
                kind: "Elasticsearch".to_owned(),
                name: "db".to_owned(),
                uid: "u".into(),
                controller: true,
            }];
        }),
    ];
    for (code, change) in cases {
        let found = refusal_reasons(change);
        assert!(found.contains(&code), "{code}, not {found:?}");
    }
    assert_eq!(
        refusal_reasons(|_| ()),
        [""; 0],
        "none of them in a healthy cluster"
    );
}

#[test]
fn a_target_node_that_cannot_run_the_member_is_refused() {
    let to = |node: &str, change: fn(&mut TestCluster)| {
        let request = Migrate {
            to: Some(NodeName(node.to_owned())),
            ..Migrate::default()
        };
        let refusal = plan_migration(&cluster(change), "db-2", &request).unwrap_err();
        refusal
            .objections
            .iter()
            .map(|objection| format!("{}: {}", objection.rule.code(), objection.reason))
            .collect::<Vec<_>>()
            .join("; ")
    };
    assert_eq!(to("node-3", |_| ()), "target: db-2 is already on node-3");
    assert_eq!(to("node-9", |_| ()), "target: node/node-9 does not exist");
    assert_eq!(
        to("node-2", |cluster| cluster.node(1).unschedulable = true),
        "target: node-2: cordoned"
    );
    let tainted = |cluster: &mut TestCluster| {
        let taint = Taint {
            key: "gpu".to_owned(),
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        };
        cluster.node(1).taints = vec![taint];
    };
    assert_eq!(
        to("node-2", tainted),
        "target: node-2: taint gpu (NoSchedule)"
    );
}

#[test]
fn a_primary_is_migrated_only_with_an_override() {
    let refusal = plan_migration(&cluster(|_| ()), "db-0", &Migrate::default()).unwrap_err();
    let objection = &refusal.objections[0];
    assert_eq!(
        (objection.rule.code(), objection.rule.allow()),
        ("primary", Some(Allow::Downtime))
    );
    assert!(
        objection
            .fix
            .clone()
            .unwrap_or_default()
            .contains("promote db"),
        "{objection:?}"
    );
    let allowed = Migrate {
        overrides: Overrides::Given(vec![Allow::Downtime]),
        ..Migrate::default()
    };
    assert!(plan_migration(&cluster(|_| ()), "db-0", &allowed).is_ok());
}

#[test]
fn an_unknown_role_can_be_overridden_only_without_a_known_engine() {
    let unknown = |engine: &'static str| {
        cluster(|cluster| {
            cluster.without_roles();
            cluster.snapshot.pdbs.clear();
            cluster.engine = engine;
        })
    };
    let word = |engine| {
        plan_migration(&unknown(engine), "db-2", &Migrate::default())
            .unwrap_err()
            .objections[0]
            .rule
            .allow()
    };
    assert_eq!(word("generic"), Some(Allow::UnknownRole));
    assert_eq!(word("postgres"), None, "its role must be determined");
    let allowed = Migrate {
        overrides: Overrides::Given(vec![Allow::UnknownRole]),
        ..Migrate::default()
    };
    assert!(plan_migration(&unknown("generic"), "db-2", &allowed).is_ok());
}

#[test]
fn cleanup_deletes_only_the_old_volumes_of_the_member() {
    let kept = |cluster: &mut TestCluster| {
        let mut volume = mk_volume("pv-old", "data-db-2", "node-1");
        "Released".clone_into(&mut volume.phase);
        volume.phase_since = Some(cluster.snapshot.taken_at - jiff::SignedDuration::from_hours(3));
        volume
            .meta
            .labels
            .insert(RETAINED_LABEL.to_owned(), "shop.db-2".to_owned());
        volume.meta.labels.insert(
            crate::model::RETAINED_DATA_LABEL.to_owned(),
            "copy".to_owned(),
        );
        cluster.snapshot.volumes.push(volume);
    };

    let plan = plan_cleanup(&cluster(kept), "db-2").unwrap();
    assert_eq!(
        plan.steps()
            .map(|step| step.effect.to_string())
            .collect::<Vec<_>>(),
        ["delete pv/pv-old"]
    );
    assert!(matches!(
        plan.step(0).unwrap().undo,
        Undo::Impossible { .. }
    ));
    assert!(
        plan.interim_notes[0]
            .ends_with("of db-2; its files were not measured; it has been unused for 3h"),
        "{:?}",
        plan.notes
    );
    let orphaned = cluster(|cluster| {
        kept(cluster);
        cluster
            .snapshot
            .nodes
            .retain(|node| node.meta.name != "node-1");
    });
    let plan = plan_cleanup(&orphaned, "db-2").unwrap();
    assert_eq!(
        plan.step(0).unwrap().effect.to_string(),
        "delete pv/pv-old (only the object, not its data)",
        "no provisioner could delete its data"
    );
    assert!(
        plan.notes[0].starts_with("node/node-1 is down or deleted"),
        "{:?}",
        plan.notes
    );
    let now = Some(orphaned.snapshot.taken_at);
    let primary_has_new_pvc = |volume_created| {
        cluster(|cluster| {
            kept(cluster);
            (
                cluster.snapshot.claims[0].meta.created,
                cluster.volume(0).meta.created,
            ) = (now, volume_created);
            cluster.volume(1).meta.created = now;
        })
    };
    assert_eq!(
        plan_cleanup(&primary_has_new_pvc(now), "db-2")
            .unwrap_err()
            .objections[0]
            .rule
            .code(),
        "diverged"
    );
    let copied_at = now.map(|now| now - jiff::SignedDuration::from_mins(1));
    assert!(
        plan_cleanup(&primary_has_new_pvc(copied_at), "db-2").is_ok(),
        "the primary was migrated as well"
    );
    assert_eq!(plan_cleanup(&cluster(kept), "db-1").unwrap().phases, []);
    let used = cluster(|cluster| {
        kept(cluster);
        cluster.volume(3).phase = "Bound".to_owned();
    });
    assert_eq!(
        plan_cleanup(&used, "db-2").unwrap_err().objections[0]
            .rule
            .code(),
        "volume"
    );
    let unhealthy = cluster(|cluster| {
        kept(cluster);
        cluster.not_ready(2);
    });
    assert_eq!(
        plan_cleanup(&unhealthy, "db-2").unwrap_err().objections[0]
            .rule
            .code(),
        "notReady"
    );
}

#[test]
fn a_cordon_does_not_hide_that_the_other_replica_may_be_behind() {
    let reasons = refusal_reasons(|cluster| {
        cluster.node(2).unschedulable = true;
        cluster.member(1).lag = None;
    });
    assert_eq!(reasons, ["lag"]);
}

#[test]
fn a_former_primary_does_not_return_to_its_volume_if_another_member_is_the_primary() {
    let cluster = cluster(|_| ());
    let mut plan = plan_migration(&cluster, "db-2", &Migrate::default()).unwrap();
    let verdict = |plan: &Plan| checks::is_not_replaced(&cluster.situation(), plan, &"db-2".into());
    assert_eq!(
        verdict(&plan),
        Verdict::Passes,
        "it runs as a replica, and keeps its volume"
    );
    for check in [
        crate::plan::VolumeChoice::Old,
        crate::plan::VolumeChoice::New,
    ] {
        plan.volume = Some(check);
        assert_eq!(
            verdict(&plan),
            Verdict::broken("db-0 is the primary now: db-2 would start as a second primary")
        );
    }
}

#[test]
fn the_volumes_of_a_member_that_tolerates_all_taints_are_copied() {
    let tolerant = cluster(|cluster| {
        let every = Toleration {
            operator: "Exists".to_owned(),
            ..Toleration::default()
        };
        cluster.set().template.scheduling.tolerations = vec![every];
    });
    assert!(plan_migration(&tolerant, "db-2", &Migrate::default()).is_ok());
}

#[test]
fn a_driver_that_refuses_a_second_mount_gets_an_offline_copy_without_a_limit() {
    let plan = |is_shared| {
        let cluster = cluster(|cluster| {
            cluster.volume(2).source = "local.csi.openebs.io".to_owned();
            cluster.snapshot.classes[0].is_shared = is_shared;
        });
        plan_migration(&cluster, "db-2", &Migrate::default()).unwrap()
    };
    let offline = plan(false);
    assert!(!stages(&offline).contains(&"Copy".to_owned()));
    assert_eq!(offline.max_downtime, None);
    assert!(stages(&plan(true)).contains(&"Copy".to_owned()));
}
