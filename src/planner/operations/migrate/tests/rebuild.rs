//! Members that start with empty volumes: reasons to refuse, the plan, its undo, and a node that is
//! off.

use super::reattach::{network, objection_messages};
use super::{cluster, stages};
use crate::analyze::tests::build::{Change, TestCluster, ago, mk_service};
use crate::model::{Allow, HOLD_FINALIZER, Known, Overrides, PodName, Role, Rule, Verdict, WayOut};
use crate::plan::{Check, Effect, Goal, JournalEntry, JournalEvent, Plan, Run, RunId, VolumeIs};
use crate::planner::operations::migrate::{Migrate, Strategy, migrate};
use crate::planner::runs::checks::judge;
use crate::planner::runs::undo::undo;
use crate::planner::{Refusal, Situation};

fn plan_with_engine(
    cluster: &TestCluster,
    engine: &str,
    member: &str,
    request: &Migrate,
) -> Result<Plan, Refusal> {
    let situation = Situation {
        engine: crate::engines::by_name(engine).expect("an engine"),
        ..cluster.situation()
    };
    // Without the answers of its servers, only the template can make a member of Redis a replica.
    let overrides = Overrides::Given(Vec::from_iter(
        (engine == "redis").then_some(Allow::SplitBrain),
    ));
    let request = Migrate {
        strategy: Strategy::Rebuild,
        overrides,
        ..request.clone()
    };
    let id = RunId("20261121-093015-001".to_owned());
    migrate(
        &situation,
        &PodName(member.to_owned()),
        &request,
        id,
        cluster.snapshot.taken_at,
    )
}

fn plan_migration(cluster: &TestCluster) -> Plan {
    plan_with_engine(cluster, "redis", "db-2", &Migrate::default())
        .unwrap_or_else(|refusal| panic!("{:?}", objection_messages(&refusal)))
}

fn refusal_reasons(cluster: &TestCluster, member: &str) -> Vec<String> {
    plan_with_engine(cluster, "redis", member, &Migrate::default())
        .map_or_else(|refusal| objection_messages(&refusal), |_| Vec::new())
}

#[test]
fn a_replica_starts_empty_on_another_node() {
    let plan = plan_migration(&cluster(|_| ()));
    let all = [
        "Protect", "Prepare", "Cordon", "hold", "evict", "Reserve", "Swap", "wait", "wait",
        "Finalize",
    ];
    assert_eq!(stages(&plan), all);
    assert_eq!(plan.goal.to_string(), "rebuild db-2 node-3 -> node-4");
    let pause = plan.downtime().unwrap();
    assert_eq!(
        (all[*pause.start()], all[*pause.end()]),
        ("evict", "wait"),
        "it is down for these"
    );
    assert!(
        !plan.steps().any(|step| step.undo.is_final()),
        "every step can be undone"
    );
    let until: Vec<String> = plan
        .step(7)
        .unwrap()
        .ensures
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        until,
        [
            "db-2 can start",
            "db-2 is ready on node-4",
            "db-2 replicates from its master"
        ]
    );
    assert_eq!(
        plan.step(1).unwrap().effect.to_string(),
        "create an empty volume and a placeholder pod on node-4"
    );
    let Effect::Relocate { relocation, .. } = &plan.step(0).unwrap().effect else {
        panic!("{plan:?}")
    };
    assert!(
        relocation.empty
            && serde_json::to_string(relocation.as_ref()).is_ok_and(|json| json.contains("empty"))
    );
}

#[test]
fn an_engine_that_may_not_resync_an_empty_member_is_refused() {
    for (name, description) in [
        ("postgres", "initdb"),
        ("mysql", "starts a new, writable database"),
        ("mariadb", "starts a new, writable database"),
        ("cassandra", "still has its node"),
        ("elasticsearch", "may start a new cluster"),
        ("generic", "it is unknown whether"),
    ] {
        let refused =
            plan_with_engine(&cluster(|_| ()), name, "db-2", &Migrate::default()).expect_err(name);
        let objection = refused
            .objections
            .iter()
            .find(|objection| objection.reason.contains(description))
            .expect(name);
        assert_eq!(
            objection.rule.allow().is_none(),
            ["cassandra", "generic"].contains(&name),
            "{objection:?}"
        );
    }
}

#[test]
fn a_member_that_may_have_unreplicated_data_is_not_rebuilt() {
    let cases: [(&str, Change); 5] = [
        ("claim: pvc/data-db-0 is terminating", |cluster| {
            cluster.snapshot.claims[0].meta.deleting = ago(5);
        }),
        ("resync: no member is known to be the master", |cluster| {
            cluster.member(0).role = Known::Unknown("no answer".to_owned());
        }),
        ("resync: several members are masters", |cluster| {
            cluster.member(1).role = Known::Value(Role::Primary);
        }),
        ("cascade: db-2 has replicas: db-1", |cluster| {
            cluster.member(2).followers = Some(vec!["db-1".to_owned()]);
        }),
        (
            "clients: service/db-primary sends writes to db-2",
            |cluster| {
                let selector = [("statefulset.kubernetes.io/pod-name", "db-2")];
                cluster
                    .snapshot
                    .services
                    .push(mk_service("db-primary", &selector));
            },
        ),
    ];
    for (description, change) in cases {
        let found = refusal_reasons(&cluster(change), "db-2");
        assert!(
            found.iter().any(|one| one.starts_with(description)),
            "{description}, not {found:?}"
        );
    }
    let master = refusal_reasons(&cluster(|_| ()), "db-0");
    assert!(
        master
            .iter()
            .any(|one| one.starts_with("resync: db-0 is the master")),
        "{master:?}"
    );
    let follows = refusal_reasons(&network(|_| ()), "db-2");
    assert_eq!(
        follows,
        ["unsupported: pv/pv-2 of pvc/data-db-2 can be attached to another node"]
    );
}

#[test]
fn the_architecture_does_not_matter_if_nothing_is_copied() {
    let odd = cluster(|cluster| {
        cluster
            .node(2)
            .meta
            .labels
            .insert("kubernetes.io/arch".to_owned(), "s390x".to_owned());
    });
    assert_eq!(
        refusal_reasons(&odd, "db-2"),
        [""; 0],
        "no copy program runs there"
    );
}

#[test]
fn undo_returns_to_the_old_volume_as_long_as_it_exists() {
    let mut cluster = cluster(|_| ());
    let plan = plan_migration(&cluster);
    let now = cluster.snapshot.taken_at;
    let done = |step| JournalEntry {
        at: now,
        author: String::new(),
        event: JournalEvent::Done { step },
    };
    let run = Run {
        entries: (0..plan.step_count()).map(done).collect(),
        plan,
    };
    assert_eq!(run.irreversible_reason(), None);
    let back = undo(&run, RunId("20261121-093016-001".to_owned()), now);
    assert_eq!(
        stages(&back),
        [
            "SwapBack",
            "Unreserve",
            "release",
            "AllowReturn",
            "Discard",
            "Unprotect"
        ]
    );
    let description = back.step(0).unwrap().effect.to_string();
    assert_eq!(
        description,
        "evict db-2, and bind data-db-2 to its old volume again"
    );
    let needs: Vec<String> = back
        .step(0)
        .unwrap()
        .requires
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        needs[..3],
        [
            "pv/pv-2 still exists",
            "a member other than db-2 is the primary",
            "db-2 replicates from its master"
        ]
    );
    let kept = |cluster: &TestCluster| {
        judge(
            &back.step(0).unwrap().requires[..1],
            &back,
            &cluster.snapshot,
        )
    };
    assert_eq!(kept(&cluster), Verdict::Passes);
    let replicating = |cluster: &TestCluster| {
        judge(
            &back.step(0).unwrap().requires[2..3],
            &back,
            &cluster.snapshot,
        )
    };
    let sources = |cluster: &TestCluster| {
        judge(
            &back.step(0).unwrap().requires[3..],
            &back,
            &cluster.snapshot,
        )
    };
    assert_eq!(sources(&cluster), Verdict::Passes);
    cluster.snapshot.claims[0].meta.uid = "new".into();
    assert_ne!(
        sources(&cluster),
        Verdict::Passes,
        "an empty master would overwrite the old volume"
    );
    cluster.member(2).role = Known::Unknown("no answer".to_owned());
    assert_ne!(replicating(&cluster), Verdict::Passes);
    cluster.snapshot.pods[2].meta.finalizers = vec![HOLD_FINALIZER.to_owned()];
    assert_eq!(
        replicating(&cluster),
        Verdict::Passes,
        "the undo does not wait for a member that it has evicted"
    );
    cluster.snapshot.volumes.remove(2);
    assert_eq!(
        kept(&cluster),
        Verdict::broken("pv/pv-2 was deleted, with its data")
    );
    let begun = Run {
        entries: vec![JournalEntry {
            event: JournalEvent::Began { step: 6 },
            ..done(6)
        }],
        ..run
    };
    let back = undo(&begun, RunId("20261121-093016-001".to_owned()), now);
    assert_eq!(
        back.step(0).unwrap().requires.len(),
        2,
        "a member that never resynced does not have to replicate"
    );
}

#[test]
fn a_member_on_a_dead_node_is_rebuilt_without_eviction() {
    let cluster_with_node_off = |change: fn(&mut TestCluster)| {
        cluster(|cluster| {
            cluster.node_down(2);
            cluster.not_ready(2);
            cluster.member(2).role = Known::Unknown("no answer".to_owned());

            change(cluster);
        })
    };
    let plan = plan_migration(&cluster_with_node_off(|_| ()));
    assert_eq!(
        stages(&plan),
        [
            "Protect",
            "Prepare",
            "fence",
            "force-delete",
            "Reserve",
            "Swap",
            "wait",
            "wait",
            "Finalize"
        ],
        "no eviction"
    );
    assert_eq!(
        (
            plan.confirmations.len(),
            plan.confirmations[0].word.as_str(),
            plan.downtime()
        ),
        (1, "node-3", None)
    );
    assert_eq!(
        plan.point_of_no_return(),
        Some(5),
        "it does not return to its old volume"
    );
    let refused = plan_with_engine(
        &cluster_with_node_off(|_| ()),
        "redis",
        "db-2",
        &Migrate {
            interactive: false,
            ..Migrate::default()
        },
    )
    .unwrap_err();
    assert_eq!(refused.objections[0].rule.allow(), Some(Allow::NodeOff));
    let Goal::Migrate { empty: true, .. } = plan.goal else {
        panic!("{:?}", plan.goal)
    };
    let lost = cluster_with_node_off(|cluster| {
        cluster.member(0).role = Known::Unknown("no answer".to_owned());
    });
    assert!(
        refusal_reasons(&lost, "db-2")
            .iter()
            .any(|one| one.starts_with("resync: no member")),
        "db-2 may have been the master"
    );
}

#[test]
fn a_member_does_not_return_to_a_volume_on_a_dead_node() {
    let plan = plan_migration(&cluster(|_| ()));
    let Effect::Relocate { relocation, .. } = &plan.step(0).unwrap().effect else {
        panic!("{plan:?}")
    };
    let checks = [Check::Volume(
        relocation.claims[0].volume.clone(),
        VolumeIs::Reachable,
    )];
    let passes =
        |change: Change| judge(&checks, &plan, &cluster(change).snapshot) == Verdict::Passes;
    assert!(passes(|_| ()) && !passes(|cluster| cluster.node_down(2)));
}

#[test]
fn the_old_volume_of_a_member_that_was_down_may_be_a_primary() {
    let needs_override = |cluster: TestCluster| {
        let plan = plan_migration(&cluster);
        let at = cluster.snapshot.taken_at;
        let done = |step| JournalEntry {
            at,
            author: String::new(),
            event: JournalEvent::Done { step },
        };
        Run {
            entries: (0..plan.step_count()).map(done).collect(),
            plan,
        }
        .undo_violates(Rule::OldRole)
    };
    assert!(!needs_override(cluster(|_| ())));
    assert!(needs_override(cluster(|cluster| {
        cluster.not_ready(2);
        cluster.member(2).role = Known::Unknown("no answer".to_owned());
    })));
}

#[test]
fn an_interruption_neither_leaves_the_member_held_nor_waits_for_its_resync() {
    let plan = plan_migration(&cluster(|_| ()));
    let way_out_at = |stage: &str| {
        let step = stages(&plan)
            .iter()
            .position(|name| *name == stage)
            .unwrap();
        let entries = (0..step)
            .map(|step| JournalEvent::Done { step })
            .chain([JournalEvent::Began { step }])
            .map(|event| JournalEntry {
                at: plan.made_at,
                author: String::new(),
                event,
            })
            .collect();
        let run = Run {
            plan: plan.clone(),
            entries,
        };
        assert_eq!(run.paused_writes(), None);
        run.way_out()
    };
    assert_eq!(way_out_at("Prepare"), None);
    assert_eq!(way_out_at("evict"), Some(WayOut::Undo));
    assert_eq!(way_out_at("Reserve"), Some(WayOut::Undo));
    assert_eq!(way_out_at("Swap"), Some(WayOut::Resume));
    assert_eq!(way_out_at("wait"), None);
    assert!(
        plan.step(6).unwrap().ensures.is_empty(),
        "the swap waits for no server"
    );
}
