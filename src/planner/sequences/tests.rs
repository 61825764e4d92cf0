use super::drain::Stage;
use super::tasks::Task;
use super::{Decision, drain, rolling, tasks};
use crate::analyze::tests::build::{TestCluster, mk_pdb, owner};
use crate::model::{Authority, Overrides, Rule};
use crate::plan::{MigrateOptions, RestartKind, Sequence};
use crate::planner::drain::Drain;
use crate::planner::{Action, Migrate, Restart, outline, select_pods};

fn cluster(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    TestCluster::with(|cluster| {
        cluster.topology.authority = Authority::DataDirectory;
        change(cluster);
    })
}

fn restart_of(member: &str) -> Restart {
    let healthy = cluster(|_| ());
    let member = member.into();
    Restart {
        rolling: select_pods(
            &healthy.situation(),
            RestartKind::Member,
            Some(&member),
            None,
        ),
        overrides: Overrides::default(),
    }
}

fn block_evictions(cluster: &mut TestCluster) {
    cluster.snapshot.pdbs = vec![mk_pdb("db", 0)];
}

#[test]
fn a_restart_runs_only_what_was_shown() {
    let healthy = cluster(|_| ());
    let (situation, restart) = (healthy.situation(), restart_of("db-2"));
    let shown = outline(&situation, &restart).unwrap().actions;
    let first = Decision::Run((shown[0].clone(), 0));
    assert_eq!(rolling::next(&situation, &restart, &shown), first);

    let other = [Action::CreatePod("db-1".into())];
    let decision = rolling::next(&situation, &restart, &other);
    assert!(matches!(decision, Decision::Unconfirmed(_)), "{decision:?}");
}

#[test]
fn a_restart_is_done_when_its_pods_are_new() {
    let replaced = cluster(|cluster| cluster.pod(2).meta.uid = "new".into());
    let decision = rolling::next(&replaced.situation(), &restart_of("db-2"), &[]);
    assert_eq!(decision, Decision::Done);
}

#[test]
fn a_restart_waits_only_for_what_may_end_by_itself() {
    let next = |cluster: TestCluster| rolling::next(&cluster.situation(), &restart_of("db-2"), &[]);
    let waits = next(cluster(|cluster| cluster.not_ready(1)));
    assert!(matches!(waits, Decision::Wait(..)), "{waits:?}");

    let refused = next(cluster(|cluster| {
        cluster.set().meta.owners = vec![owner("Database", "db")];
    }));
    assert!(matches!(refused, Decision::Refuse(_)), "{refused:?}");
}

/// The next action in the drain of the node of a member.
fn drain_of(cluster: &TestCluster, ordinal: u32, stage: Stage) -> Decision<drain::Action> {
    let request = Drain {
        node: cluster.row(ordinal).node.unwrap(),
        for_good: false,
        overrides: Overrides::default(),
    };
    drain::next(&cluster.situation(), &request, stage)
}

#[test]
fn a_drain_evicts_only_from_a_cordoned_node() {
    let open = cluster(|_| ());
    let switchover = drain_of(&open, 2, Stage::Switchovers);
    assert!(matches!(switchover, Decision::Done), "{switchover:?}");
    for stage in [Stage::Cordon, Stage::Evictions] {
        let next = drain_of(&open, 2, stage);
        assert!(matches!(next, Decision::Run(drain::Action::Cordon)));
    }

    let cordoned = cluster(|cluster| cluster.node(2).unschedulable = true);
    let cordon = drain_of(&cordoned, 2, Stage::Cordon);
    assert!(matches!(cordon, Decision::Done), "{cordon:?}");
    let next = drain_of(&cordoned, 2, Stage::Evictions);
    assert!(matches!(next, Decision::Run(drain::Action::Leave(_))));
}

#[test]
fn a_drain_waits_for_a_pdb() {
    let blocked = cluster(|cluster| {
        cluster.node(2).unschedulable = true;
        block_evictions(cluster);
    });
    let next = drain_of(&blocked, 2, Stage::Evictions);
    assert!(matches!(next, Decision::Wait(..)), "{next:?}");
}

#[test]
fn a_switchover_stores_its_migration_and_is_not_waited_for() {
    let request = Migrate::default();
    let options = MigrateOptions {
        to: request.to,
        strategy: request.strategy,
        volume: request.volume,
        copy: request.copy,
        engine: None,
        unverified: false,
        snapshot: false,
    };
    let switchover = Task::Switchover {
        from: "db-0".into(),
        to: "db-1".into(),
        options: Box::new(options),
    };
    let migration = Task::Migration("db-0".into());
    let later = vec![migration.clone()];
    let healthy = cluster(|_| ());
    let both = [switchover.clone(), migration.clone()];
    assert_eq!(
        tasks::next(&healthy.situation(), &both),
        Decision::Run((switchover.clone(), later.clone()))
    );
    let stored = tasks::sequence_of(&switchover, &later, false);
    assert!(matches!(stored, Some(Sequence::Migration { .. })));
    assert_eq!(tasks::sequence_of(&migration, &[], false), None);

    let passing = [Rule::Pdb.transient("pdb/db allows no disruption")];
    assert!(migration.may_wait_for(&passing));
    assert!(!switchover.may_wait_for(&passing));
    assert!(!migration.may_wait_for(&[Rule::Owner.permanent("it has an operator")]));
}
