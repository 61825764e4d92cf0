//! Members whose node is off and whose volumes are reattached: reasons to refuse the out-of-service
//! taint, the plan, and the cleanup.

use super::reattach::{network, objection_messages, plan_migration, refusal_reasons, to};
use super::{cluster, stages};
use crate::analyze::tests::build::{
    Change, TestCluster, ago, condition, labels, meta, mk_pdb, mk_volume,
};
use crate::model::{
    Allow, Heartbeat, Known, Meta, Namespace, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT,
    OUT_OF_SERVICE_VALUE, ObjectionKind, Overrides, OwnerReference, Resource, StrandedPod, Taint,
    Toleration, Verdict,
};
use crate::phrase::Text;
use crate::plan::{
    Check, Effect, JournalEntry, JournalEvent, NodeIs, Plan, PodIs, Run, RunId, SetHas, Undo,
};
use crate::planner::operations::migrate::Migrate;
use crate::planner::runs::checks::judge;
use crate::planner::runs::undo::undo;

fn neighbour(namespace: &str, name: &str) -> StrandedPod {
    let meta = Meta {
        namespace: Namespace(namespace.to_owned()),
        ..meta(name)
    };
    StrandedPod {
        meta,
        node: "node-3".into(),
        ..StrandedPod::default()
    }
}

/// A cluster whose volumes are reattached, in which the node of db-2 is down and has sent no
/// heartbeat for 95 s.
fn cluster_with_node_off(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    network(|cluster| {
        cluster.node_down(2);
        cluster.not_ready(2);
        cluster.snapshot.heartbeats = vec![Heartbeat {
            node: "node-3".into(),
            renewed: ago(95),
        }];
        change(cluster);
    })
}

fn add_taint(cluster: &mut TestCluster) {
    let [key, value, effect] =
        [OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE, "NoExecute"].map(str::to_owned);
    cluster.node(2).taints.push(Taint { key, value, effect });
}

/// Adds the out-of-service taint for db-2, as a run does.
fn add_taint_for_member(cluster: &mut TestCluster) {
    add_taint(cluster);
    let [namespace, pod] = OUT_OF_SERVICE_LABELS;
    cluster
        .node(2)
        .meta
        .labels
        .extend(labels(&[(namespace, "shop"), (pod, "db-2")]));
}

fn plan(cluster: &TestCluster) -> Plan {
    plan_migration(cluster, "db-2", &Migrate::default())
        .unwrap_or_else(|refusal| panic!("{:?}", objection_messages(&refusal)))
}

#[test]
fn a_node_without_heartbeat_is_tainted_once_its_name_was_typed() {
    let plan = plan(&cluster_with_node_off(|_| ()));
    assert_eq!(
        stages(&plan),
        ["taint", "wait"],
        "nobody is evicted, and nothing is cordoned"
    );
    assert_eq!(plan.goal.to_string(), "migrate db-2 off node-3");
    let typed: Vec<&str> = plan
        .confirmations
        .iter()
        .map(|confirmation| confirmation.word.as_str())
        .collect();
    assert_eq!(typed, ["node-3"]);
    assert_eq!(plan.downtime(), None, "db-2 was down before");
    let requires: Vec<String> = plan
        .step(0)
        .unwrap()
        .requires
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        requires,
        [
            "db-2 is safe to migrate to another node",
            "node/node-3 sends no heartbeats"
        ]
    );
    assert!(
        plan.step(0)
            .unwrap()
            .requires
            .iter()
            .all(|check| check.required_reads().everything && check.required_reads().attachments)
    );
    let Check::Pod(_, PodIs::Reattached { from, volumes, .. }) = &plan.step(1).unwrap().ensures[1]
    else {
        panic!("{plan:?}")
    };
    assert_eq!(
        (from.name.as_str(), volumes[0].name.as_str()),
        ("node-3", "pv-2")
    );
    let notes = Text::join(&plan.notes, "; ").without_flags();
    for description in [
        "node-3 has sent no heartbeat since 20",
        "cleanup",
        "the taint deletes no other pod on node-3",
    ] {
        assert!(notes.contains(description), "{description}: {notes}");
    }
    assert!(!notes.contains("cordoned"), "{notes}");
    assert!(
        matches!(&plan.cleanup_notes[..], [only] if only.contains("keeps the taint")),
        "{plan:?}"
    );
}

#[test]
fn without_a_prompt_an_override_must_confirm_that_the_node_is_off() {
    let not_probed = Migrate {
        interactive: false,
        ..Migrate::default()
    };
    let refused = plan_migration(&cluster_with_node_off(|_| ()), "db-2", &not_probed).unwrap_err();
    assert_eq!(refused.objections[0].rule.allow(), Some(Allow::NodeOff));
    assert_eq!(
        objection_messages(&refused),
        ["nodeOff: node/node-3 is NotReady: it is unknown whether db-2 still runs there"]
    );
    let allowed = Migrate {
        overrides: Overrides::Given(vec![Allow::NodeOff]),
        ..not_probed
    };
    assert!(plan_migration(&cluster_with_node_off(|_| ()), "db-2", &allowed).is_ok());
}

#[test]
fn a_node_that_may_still_run_is_not_tainted() {
    let cases: [(&str, Change); 7] = [
        (
            "node: the last heartbeat of node-3 was 59 s ago",
            |cluster| {
                cluster.snapshot.heartbeats[0].renewed = ago(59);
            },
        ),
        (
            "node: the last heartbeat of node-3 was 0 s ago",
            |cluster| {
                cluster.snapshot.heartbeats[0].renewed = ago(-30);
            },
        ),
        (
            "node: the last heartbeat of node-3 is unknown (it has no lease)",
            |cluster| {
                cluster.snapshot.heartbeats.clear();
            },
        ),
        (
            "node: the last heartbeat of node-3 is unknown (forbidden)",
            |cluster| {
                cluster.gap(Resource::Heartbeats, "forbidden");
            },
        ),
        (
            "node: the kubelet of node-3 reports that it is not ready (KubeletNotReady)",
            |cluster| {
                cluster.node(2).conditions =
                    vec![condition("Ready", "False", "KubeletNotReady", "")];
            },
        ),
        (
            "notRead: the pods on node-3 are unknown (forbidden)",
            |cluster| {
                cluster.gap(Resource::StrandedPods, "forbidden");
            },
        ),
        (
            "fence: the pods tolerate node.kubernetes.io/out-of-service",
            |cluster| {
                let key = OUT_OF_SERVICE_TAINT.to_owned();
                let toleration = Toleration {
                    key,
                    operator: "Exists".to_owned(),
                    ..Toleration::default()
                };
                cluster.set().template.scheduling.tolerations = vec![toleration];
            },
        ),
    ];
    for (description, change) in cases {
        assert_eq!(
            refusal_reasons(&cluster_with_node_off(change), &Migrate::default()),
            [description]
        );
    }
    let refused = plan_migration(
        &cluster_with_node_off(|cluster| cluster.snapshot.heartbeats[0].renewed = ago(59)),
        "db-2",
        &Migrate::default(),
    )
    .unwrap_err();
    let objection = &refused.objections[0];
    assert_eq!(
        objection.requirement,
        "a node is considered powered off after 60 s without a heartbeat"
    );
    assert_eq!(
        objection.fix,
        Some("power it off, and try again in 1 s".into())
    );
    assert_eq!(objection.rule.allow(), None, "this cannot be overridden");
    assert_eq!(
        refusal_reasons(
            &cluster_with_node_off(|cluster| cluster.snapshot.heartbeats[0].renewed = ago(60)),
            &Migrate::default()
        ),
        [""; 0]
    );
}

#[test]
fn the_limits_of_an_eviction_or_a_cordon_do_not_matter() {
    let tolerate = |cluster: &mut TestCluster| {
        let key = "node.kubernetes.io/unschedulable".to_owned();
        let toleration = Toleration {
            key,
            operator: "Exists".to_owned(),
            ..Toleration::default()
        };
        cluster.set().template.scheduling.tolerations = vec![toleration];
    };
    assert_eq!(
        refusal_reasons(&cluster_with_node_off(tolerate), &Migrate::default()),
        [""; 0],
        "the node is not cordoned"
    );
    assert_eq!(
        refusal_reasons(
            &cluster_with_node_off(|cluster| cluster.snapshot.pdbs.push(mk_pdb("second", 1))),
            &Migrate::default()
        ),
        [""; 0]
    );
    assert_eq!(
        refusal_reasons(
            &cluster_with_node_off(|cluster| cluster.pod(2).meta.deleting = ago(100)),
            &Migrate::default()
        ),
        [""; 0],
        "it waits for that"
    );
    assert_eq!(
        refusal_reasons(&cluster_with_node_off(|_| ()), &to("node-3")),
        ["target: db-2 is already on node-3"],
        "all other checks still apply"
    );
}

#[test]
fn a_volume_that_is_pinned_to_a_dead_node_is_not_migrated() {
    let kept = cluster(|cluster| cluster.node_down(2));
    let refused = plan_migration(&kept, "db-2", &Migrate::default()).unwrap_err();
    let source = refused
        .objections
        .iter()
        .find(|objection| objection.rule.code() == "node")
        .expect("the node");
    assert_eq!(
        source.reason,
        "node/node-3 is NotReady, and pv-2 is pinned to it"
    );
    assert!(
        source
            .fix
            .as_ref()
            .is_some_and(|description| description.starts_with("bring node-3 back")),
        "{source:?}"
    );
}

#[test]
fn all_pods_that_the_taint_deletes_are_listed() {
    let crowd = cluster_with_node_off(|cluster| {
        let mut cache = neighbour("web", "cache-1");
        cache.meta.owners = vec![OwnerReference {
            kind: "StatefulSet".to_owned(),
            name: "cache".to_owned(),
            controller: true,
            ..OwnerReference::default()
        }];
        let mut agent = neighbour("kube-system", "agent");
        agent.scheduling.tolerations = vec![Toleration {
            operator: "Exists".to_owned(),
            ..Toleration::default()
        }];
        let mut own = neighbour("shop", "db-2");
        own.meta.uid = cluster.pod(2).meta.uid.clone();
        let elsewhere = StrandedPod {
            node: "node-1".into(),
            ..neighbour("web", "other")
        };
        cluster.snapshot.stranded_pods =
            vec![cache, agent, own, elsewhere, neighbour("web", "report")];
    });
    let notes = plan(&crowd).notes;
    let ended = notes
        .iter()
        .find(|note| note.contains("the taint deletes all pods"))
        .expect("a note");
    assert!(
        ended.ends_with(": cache-1 in web, db-2 in shop and report in web"),
        "{ended:?}"
    );
    let is_about_members = |note: &Text| note.starts_with("those of StatefulSets start");
    assert!(notes.iter().any(is_about_members), "{notes:?}");
}

#[test]
fn the_taint_starts_no_neighbour_on_an_empty_directory() {
    let with_neighbour = |node_selector: &[(&str, &str)]| {
        cluster_with_node_off(|cluster| {
            let mut cache = neighbour("shop", "cache-0");
            cache.meta.owners = cluster.pod(2).meta.owners.clone();
            cache.claims = vec!["cache".into()];
            cache.scheduling.labels = labels(node_selector);
            let mut volume = mk_volume("pv-cache", "cache", "node-3");
            volume.node_terms.clear();
            volume.source = "hostPath".to_owned();
            cluster.snapshot.volumes.push(volume);
            cluster.snapshot.stranded_pods = vec![cache];
        })
    };
    let refusal = plan_migration(&with_neighbour(&[]), "db-2", &Migrate::default()).unwrap_err();
    let reasons = objection_messages(&refusal);
    assert!(
        reasons
            .iter()
            .any(|one| one.contains("start cache-0 in shop")),
        "{reasons:?}"
    );
    plan(&with_neighbour(&[("kubernetes.io/hostname", "node-3")]));
}

#[test]
fn the_notes_warn_of_a_second_primary_and_of_volumes_that_cannot_be_detached() {
    let notes = |change: fn(&mut TestCluster)| {
        Text::join(&plan(&cluster_with_node_off(change)).notes, "; ").without_flags()
    };
    assert!(
        !notes(|_| ()).contains("second primary"),
        "db-2 is known to be a replica"
    );
    let role_unknown =
        notes(|cluster| cluster.member(2).role = Known::Unknown("no answer".to_owned()));
    assert!(
        role_unknown.contains("if somebody promoted db-0 by hand after db-2"),
        "{role_unknown}"
    );
    let unknown = notes(TestCluster::without_roles);
    assert!(
        !unknown.contains("second primary"),
        "no primary is known: {unknown}"
    );
    let loose = notes(|cluster| cluster.snapshot.attachments.clear());
    assert!(
        loose.contains("pv-2 cannot be detached from node-3"),
        "{loose}"
    );
    let both = notes(|cluster| cluster.not_ready(1));
    assert!(
        both.contains("db-1 is not ready: this plan waits only for the migrated member"),
        "{both}"
    );
    let waits = plan(&cluster_with_node_off(|cluster| cluster.not_ready(1)))
        .step(1)
        .unwrap()
        .ensures
        .clone();
    assert!(
        !waits
            .iter()
            .any(|check| matches!(check, Check::Set(SetHas::ReadyPods(_)))),
        "{waits:?}"
    );
}

#[test]
fn a_plan_for_a_node_that_already_has_the_taint_only_waits() {
    let plan = plan_migration(
        &cluster_with_node_off(add_taint),
        "db-2",
        &Migrate {
            interactive: false,
            ..Migrate::default()
        },
    )
    .expect("nothing to be typed");
    assert_eq!(stages(&plan), ["wait"]);
    assert_eq!(
        (
            plan.confirmations.len(),
            plan.notes[0].without_flags().as_str()
        ),
        (
            0,
            "node-3 already has the out-of-service taint: this plan only waits"
        )
    );
}

#[test]
fn a_node_that_sends_a_heartbeat_again_is_not_tainted() {
    let plan = plan(&cluster_with_node_off(|_| ()));
    let verdict_after = |change: fn(&mut TestCluster)| {
        judge(
            &plan.step(0).unwrap().requires[1..],
            &plan,
            &cluster_with_node_off(change).snapshot,
        )
    };
    assert_eq!(verdict_after(|_| ()), Verdict::Passes);
    let later =
        verdict_after(|cluster| cluster.snapshot.taken_at += jiff::SignedDuration::from_secs(600));
    assert_eq!(later, Verdict::Passes, "the current time does not matter");
    let broken =
        |change, description: &str| assert_eq!(verdict_after(change), Verdict::broken(description));
    broken(
        |cluster| cluster.snapshot.heartbeats[0].renewed = ago(94),
        "node/node-3 has sent a heartbeat: it is not off",
    );
    broken(
        |cluster| cluster.node(2).conditions = vec![condition("Ready", "True", "KubeletReady", "")],
        "node/node-3 is ready: it is not off",
    );
    broken(
        |cluster| cluster.node(2).meta.uid = "another".into(),
        "node/node-3 no longer exists",
    );
    assert!(
        verdict_after(|cluster| cluster.snapshot.heartbeats.clear()).is(ObjectionKind::Unknown)
    );
    assert!(
        verdict_after(|cluster| cluster.gap(Resource::Heartbeats, "forbidden"))
            .is(ObjectionKind::Unknown)
    );
}

#[test]
fn undo_removes_the_taint_and_does_not_move_the_member() {
    let cluster = cluster_with_node_off(|_| ());
    let plan = plan(&cluster);
    let now = cluster.snapshot.taken_at;
    let done = |step| JournalEntry {
        at: now,
        author: String::new(),
        event: JournalEvent::Done { step },
    };
    let run = Run {
        plan,
        entries: (0..2).map(done).collect(),
    };
    assert_eq!(run.irreversible_reason(), None);
    let undo_plan = undo(&run, RunId("20261121-093016-001".to_owned()), now);
    let description: Vec<String> = undo_plan
        .steps()
        .map(|step| step.effect.to_string())
        .collect();
    assert_eq!(
        description,
        ["remove the out-of-service taint from node/node-3"]
    );
    let is_off = |snapshot: &TestCluster| {
        judge(
            &undo_plan.step(0).unwrap().requires,
            &undo_plan,
            &snapshot.snapshot,
        )
    };
    assert_eq!(
        is_off(&cluster),
        Verdict::Passes,
        "whatever the state of the node"
    );
}

#[test]
fn cleanup_removes_the_taint_once_the_node_has_been_ready_for_a_while() {
    let cleanup_after = |seconds: i64, change: fn(&mut TestCluster)| {
        let cluster = network(|cluster| {
            add_taint_for_member(cluster);
            let mut ready = condition("Ready", "True", "KubeletReady", "");
            ready.since = ago(seconds);
            cluster.node(2).conditions = vec![ready];
            change(cluster);
        });
        super::plan_cleanup(&cluster, "db-2")
    };
    let plan = cleanup_after(60, |_| ())
        .unwrap_or_else(|refusal| panic!("{:?}", objection_messages(&refusal)));
    assert_eq!(stages(&plan), ["remove"]);
    assert!(matches!(&plan.step(0).unwrap().effect,
            Effect::OutOfService { tainted: false, node, .. } if node.name == "node-3"));
    assert!(matches!(
        plan.step(0).unwrap().requires[0],
        Check::Node(_, NodeIs::Stable)
    ));
    assert!(matches!(plan.step(0).unwrap().undo, Undo::NotNeeded { .. }));
    let messages =
        |seconds, change| objection_messages(&cleanup_after(seconds, change).unwrap_err());
    assert_eq!(stages(&cleanup_after(12, |_| ()).unwrap()), ["remove"]);
    assert_eq!(
        messages(60, |cluster| cluster.node_down(2)),
        ["node: node/node-3 is NotReady"]
    );
    assert_eq!(
        messages(60, |cluster| cluster.node(2).conditions[0].since = None),
        ["node: it is unknown how long node/node-3 has been ready"]
    );
    let steps = |change| cleanup_after(60, change).unwrap().steps().count();
    assert_eq!(
        steps(|cluster| cluster.node(2).meta.labels.clear()),
        0,
        "a taint that was added by somebody else is kept"
    );
    assert_eq!(steps(|cluster| cluster.node(2).taints.clear()), 0);
}
