//! The planner's plans in the simulated cluster: the process dies after each of its operations,
//! other people act, and the run is resumed or undone. The simulation checks after every request
//! that at most one member is writable, and that no write is lost.
#![expect(clippy::print_stdout, reason = "a sweep prints its number of cases")]

use std::time::Duration;

use crate::crashes::{End, annotate_step, run_plan, run_process, stored_run};
use crate::support::sample::sample;
use crate::support::simulation::Routing::{self, Endpoint, Label, Selector};
use crate::support::simulation::{Act, FakeCluster, Fault, World};
use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use kubectl_stateful::engine_api::AcceptedLoss;
use kubectl_stateful::engine_api::SwitchoverPath::{self, Fast, Safe};
use kubectl_stateful::execute::{Interrupt, StopReason, first_step_blocker};
use kubectl_stateful::model::{Allow, Overrides, Rule, Snapshot};
use kubectl_stateful::phrase::Text;
use kubectl_stateful::plan::{
    AppliedWhen, Effect, Event, JournalEntry, JournalEvent, Phase, Plan, Run, RunId, Stage, Step,
};
use kubectl_stateful::planner::{self, Migrate, Promote, ScaleDown, Situation};
use strum::VariantNames as _;

/// The acts between a crash and the continuation. Without any, the run continues before controllers
/// have reacted.
const MEANWHILE: &[&[Act]] = &[
    &[],
    &[Act::Wait],
    &[Act::Recover],
    &[Act::Uncordon],
    &[Act::Unfence],
    &[Act::UnfenceBriefly],
    &[Act::DeletePod(0)],
    &[Act::DeletePod(1)],
    &[Act::DeleteClaim(1)],
    &[Act::DeleteClaim(2)],
    &[Act::Promote(0)],
    &[Act::Promote(2)],
    &[Act::Scale(2)],
    &[Act::Scale(4)],
    &[Act::Apply],
    &[Act::Scale(3), Act::Promote(2)],
    &[Act::Promote(2), Act::Hang(2)],
];

const HEALTHY: &str = "primary with clients, replica, replica";
const PROMOTED: &str = "replica, primary with clients, replica";
const MOVED: &str = "primary with clients on node-3, replica, replica";

#[derive(Clone, Copy, Debug)]
enum Command {
    ScaleDown,
    Switchover(SwitchoverPath, Routing),
    Failover(Routing),
    Copy(&'static str),
    OfflineCopy,
    Reattach,
    /// `cleanup` after this migration.
    Cleanup(&'static Self),
    /// Only plans for MySQL have this effect.
    PipeToNewPod,
}

/// A command, the act before it is planned, and the parts of the summary after its run.
const SCENARIOS: &[(Command, Act, &[&str])] = &[
    (
        Command::ScaleDown,
        Act::Wait,
        &["primary with clients, replica"],
    ),
    (Command::Switchover(Fast, Selector), Act::Wait, &[PROMOTED]),
    (Command::Switchover(Fast, Label), Act::Wait, &[PROMOTED]),
    (Command::Switchover(Fast, Endpoint), Act::Wait, &[PROMOTED]),
    (Command::Switchover(Safe, Selector), Act::Wait, &[PROMOTED]),
    (Command::Switchover(Safe, Label), Act::Wait, &[PROMOTED]),
    (Command::Switchover(Safe, Endpoint), Act::Wait, &[PROMOTED]),
    (Command::Failover(Selector), Act::Freeze, &[PROMOTED]),
    (
        Command::Failover(Selector),
        Act::PowerOff,
        &["down, primary with clients, replica, fence, Retain policy, inactive slot"],
    ),
    (Command::Failover(Label), Act::Freeze, &[PROMOTED]),
    (
        Command::Copy("db-0"),
        Act::Wait,
        &[MOVED, "cordon, retained PV"],
    ),
    (
        Command::Copy("db-2"),
        Act::Cordon(2),
        &["primary with clients, replica, replica on node-3, cordon, retained PV"],
    ),
    (
        Command::OfflineCopy,
        Act::Wait,
        &[MOVED, "cordon, retained PV"],
    ),
    (Command::Reattach, Act::Wait, &[MOVED, "cordon"]),
    (Command::Reattach, Act::PowerOff, &[MOVED, "taint"]),
    (
        Command::Cleanup(&Command::Copy("db-0")),
        Act::Wait,
        &[MOVED, "cordon"],
    ),
    (
        Command::Cleanup(&Command::Reattach),
        Act::PowerOff,
        &[MOVED],
    ),
    (Command::PipeToNewPod, Act::Wait, &[HEALTHY]),
];

fn situation(snapshot: &Snapshot) -> Situation<'_> {
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    };
    Situation::new(snapshot, &snapshot.workloads[0].meta.uid, None, &criteria).unwrap()
}

fn plan_repair(snapshot: &Snapshot, to: &str, request: &Promote) -> Result<Plan, planner::Refusal> {
    let situation = situation(snapshot);
    let choice = planner::choose_method(&situation, Some(&to.into()), request)?;
    let planner::Choice::Method(repair) = choice else {
        panic!("{to} needs no repair")
    };
    repair.plan(
        &situation,
        request,
        RunId("two".to_owned()),
        snapshot.taken_at,
    )
}

fn plan(cluster: &FakeCluster, command: Command) -> Plan {
    let snapshot = cluster.snapshot();
    let situation = situation(&snapshot);
    let (id, now) = (RunId("one".to_owned()), snapshot.taken_at);
    let promote = |path, failover| {
        let request = Promote {
            path,
            failover,
            verify_write: true,
            ..Promote::default()
        };
        planner::promote(&situation, &"db-1".into(), &request, id.clone(), now)
    };
    let migration = Migrate {
        overrides: Overrides::Given(vec![Allow::Downtime]),
        ..Migrate::default()
    };
    let removal = ScaleDown {
        to: 2,
        to_zero: false,
        delete_pvcs: true,
        overrides: Overrides::default(),
        step_timeout: None,
        throttle: None,
    };
    let planned = match command {
        Command::ScaleDown => planner::scale_down(&situation, &removal, id, now),
        Command::Switchover(path, _) => promote(path, None),
        Command::Failover(_) => promote(SwitchoverPath::Auto, Some(AcceptedLoss::Confirm)),
        Command::Copy(member) => planner::migrate(&situation, &member.into(), &migration, id, now),
        Command::OfflineCopy => {
            let offline = Migrate {
                strategy: planner::Strategy::Offline,
                ..migration
            };
            planner::migrate(&situation, &"db-0".into(), &offline, id, now)
        }
        Command::Reattach => planner::migrate(&situation, &"db-0".into(), &migration, id, now),
        Command::Cleanup(_) => planner::cleanup(&situation, &planner::Cleanup::default(), id, now),
        Command::PipeToNewPod => promote(Safe, None).map(|plan| {
            let Effect::Pipe {
                from, description, ..
            } = plan.step(1).unwrap().effect.clone()
            else {
                panic!("{plan:?}")
            };
            let (container, operation) = (from.container.clone(), from.operation.clone());
            let effect = Effect::PipeToNewPod {
                from,
                member: "db-2".into(),
                container,
                description,
                operation,
            };
            let step = Step {
                effect,
                applied_when: AppliedWhen::Idempotent,
                ..annotate_step("")
            };
            plan.with_phases([Phase::of([step])])
        }),
    };
    planned.unwrap_or_else(|refusal| panic!("{command:?}: {refusal:?}"))
}

/// Creates the world in which a command is planned.
async fn prepare(cluster: &FakeCluster, command: Command, before: Act) -> World {
    let routing = if let Command::Switchover(_, routing) | Command::Failover(routing) = command {
        routing
    } else {
        Selector
    };
    cluster.world.replace(World::postgres(
        routing,
        matches!(
            command,
            Command::Reattach | Command::Cleanup(Command::Reattach)
        ),
    ));
    cluster.world.borrow_mut().act(before);
    if let Command::Cleanup(migration) = command {
        assert_eq!(start(cluster, &plan(cluster, *migration)).await, End::Done);
        cluster.world.borrow_mut().act(Act::Recover);
    }
    cluster.world.borrow().clone()
}

fn first_steps(plan: &Plan, count: usize) -> Plan {
    let cut = |(steps, phase): (std::ops::Range<usize>, &Phase)| {
        phase.with(
            phase
                .steps
                .iter()
                .take(count.saturating_sub(steps.start))
                .cloned(),
        )
    };
    plan.clone().with_phases(plan.numbered_phases().map(cut))
}

fn entry(event: JournalEvent) -> JournalEntry {
    JournalEntry {
        at: jiff::Timestamp::UNIX_EPOCH,
        author: "test".to_owned(),
        event,
    }
}

async fn start(cluster: &FakeCluster, plan: &Plan) -> End {
    cluster.entries.replace(vec![entry(JournalEvent::Opened)]);
    run_plan(cluster, plan).await
}

/// Every run must be done, or stop with a reason.
fn outcome(end: End, plan: &Plan) -> Result<(), String> {
    match end {
        End::Done => Ok(()),
        End::Stopped(StopReason::Failed { step, why, .. }) if !why.is_empty() => Err(format!(
            "{}: {}",
            plan.step(step).unwrap().effect,
            why.without_flags()
        )),
        End::Stopped(_) | End::Died => panic!("{end:?}"),
    }
}

async fn resume(cluster: &FakeCluster, run: &mut Run) -> Result<(), String> {
    if run.is_expired() {
        return Err("the data loss may have grown: run `undo`".to_owned());
    }
    run.entries.push(entry(JournalEvent::Resumed));
    cluster.entries.replace(run.entries.clone());
    let end = run_plan(cluster, &run.plan).await;
    run.entries = cluster.entries.take();
    let advice = if run.needs_new_plan() {
        ": run `undo`"
    } else {
        ""
    };
    outcome(end, &run.plan).map_err(|why| why + advice)
}

/// Refuses or runs an undo like `workflow/runner/undo.rs`. An undo that stops is abandoned.
async fn undo(cluster: &FakeCluster, run: &mut Run) -> Result<(), String> {
    if let Some(why) = run.irreversible_reason() {
        return Err(why.without_flags());
    }
    let plan = planner::undo(run, RunId("two".to_owned()), run.plan.made_at);
    if plan.phases.is_empty() && !plan.notes.is_empty() {
        return Err(Text::join(&plan.notes, "; ").without_flags());
    }
    first_step_blocker(&plan, cluster)
        .await
        .unwrap()
        .map_or(Ok(()), |why| Err(Text::from(&why).without_flags()))?;
    let primary = run.restored_primary();
    primary
        .and_then(|pod| planner::possible_other_primary(&plan, &cluster.snapshot(), pod))
        .map_or(Ok(()), Err)?;
    let result = outcome(start(cluster, &plan).await, &plan);
    cluster
        .entries
        .borrow_mut()
        .extend(result.is_err().then(|| entry(JournalEvent::Abandoned)));
    run.apply_undo(&Run {
        plan,
        entries: cluster.entries.take(),
    });
    result
}

#[derive(Clone, Copy, Debug)]
enum Recovery {
    Resume,
    Undo,
}

/// Tries the second command only if the first one fails. Returns the results in order.
async fn recover(
    cluster: &FakeCluster,
    mut run: Run,
    order: [Recovery; 2],
) -> Vec<(Recovery, Result<(), String>)> {
    let mut results = Vec::new();
    for recovery in order {
        match recovery {
            _ if !results.is_empty() && !run.is_unfinished() => {}
            Recovery::Resume => results.push((recovery, resume(cluster, &mut run).await)),
            Recovery::Undo => results.push((recovery, undo(cluster, &mut run).await)),
        }
    }
    results
}

/// The summary once the failure before the run has ended.
fn final_summary(world: &mut World) -> String {
    world.act(Act::Recover);
    world.summary()
}

/// The summary after an undo that cannot restore everything.
fn incomplete_undo(command: Command) -> Option<&'static str> {
    match command {
        // The plans announce it: a reattached member stays on its new node, and a node that is back
        // is not tainted again.
        Command::Reattach | Command::Cleanup(Command::Reattach) => Some(MOVED),
        Command::ScaleDown
        | Command::Switchover(..)
        | Command::Failover(_)
        | Command::Copy(_)
        | Command::OfflineCopy
        | Command::Cleanup(_)
        | Command::PipeToNewPod => None,
    }
}

/// Returns the number of cases, and adds a line to `failures` for each that fails.
async fn sweep(
    cluster: &FakeCluster,
    command: Command,
    before: Act,
    goal: &str,
    failures: &mut Vec<String>,
) -> usize {
    let initial = prepare(cluster, command, before).await;
    let (plan, initial_summary) = (plan(cluster, command), final_summary(&mut initial.clone()));
    let mut cases = 0;
    for point in 0.. {
        cluster.world.replace(initial.clone());
        cluster.inject_fault(cluster.operations() + point, Fault::DiesAfter);
        let end = start(cluster, &plan).await;
        cluster.clear_fault();
        let (mut crashed, run) = (cluster.world.take(), stored_run(cluster, &plan));
        if end != End::Died {
            assert_eq!(
                (end, final_summary(&mut crashed).as_str()),
                (End::Done, goal),
                "{command:?}"
            );
            println!("{command:?} after {before:?}: {point} crash points, {cases} cases");
            break;
        }
        // After the point of no return, both orders are the same case.
        let orders = [
            [Recovery::Undo, Recovery::Resume],
            [Recovery::Resume, Recovery::Undo],
        ];
        let orders = &orders[..if run.irreversible_reason().is_some() {
            1
        } else {
            2
        }];
        // Rotated, so that the samples of different points have different acts.
        for acts in sample(MEANWHILE.iter().cycle().skip(point).take(MEANWHILE.len())) {
            let mut changed = crashed.clone();
            if !acts.iter().all(|act| changed.act(*act)) {
                continue;
            }
            for order in orders {
                cluster.world.replace(changed.clone());
                let results = recover(cluster, run.clone(), *order).await;
                let mut world = cluster.world.take();
                let is_undisturbed = matches!(acts, [] | [Act::Wait]);
                world.settle();
                // A manual promotion does not fence a failed primary, so that one must not come
                // back.
                let recovers =
                    acts.contains(&Act::Hang(2)) && !matches!(before, Act::Freeze | Act::PowerOff);
                let summary = if is_undisturbed || recovers {
                    final_summary(&mut world)
                } else {
                    world.summary()
                };
                let is_expected = match results.last().unwrap() {
                    (Recovery::Resume, Ok(())) => summary == goal,
                    (Recovery::Undo, Ok(())) => {
                        // The undo of a swap announces that it retains the copy.
                        let retains_copy =
                            matches!(command, Command::Copy(_) | Command::OfflineCopy)
                                && run.has_started_point_of_no_return()
                                && summary == format!("{initial_summary}, retained PV");
                        summary == initial_summary
                            || retains_copy
                            || incomplete_undo(command) == Some(&summary)
                    }
                    (_, Err(_)) => !run.is_unfinished() && summary == goal,
                };
                // Once controllers have reacted, `resume` may only stop where it advises an undo.
                let stopped = matches!(
                    (acts, &results[0]),
                    ([Act::Wait], (Recovery::Resume, Err(why))) if !why.contains("`undo`")
                );
                let unexpected =
                    (is_undisturbed && !is_expected || stopped).then_some("unexpected end");
                if let Some(problem) = world.writer.violation.or(unexpected) {
                    let last = &run.entries.last().unwrap().event;
                    failures.push(format!(
                        "{problem}: {command:?} after {before:?}, crash {point} at {last:?}, \
                         {acts:?}, {results:?}: {summary}"
                    ));
                }
                cases += 1;
            }
        }
    }
    cases
}

/// The effects that need no scenario.
const NOT_SIMULATED: [&str; 12] = [
    // The simulation has no revisions and no CSI drivers: `tests/scenes` has these.
    "FreezeRollout",
    "SetTemplate",
    "Resize",
    "SnapshotClaims",
    // `tests/scenes/debug.rs` has a fault at each write.
    "Debug",
    "Adopt",
    // `tests/scenes/kept_volumes.rs` kills it at each write.
    "SetAside",
    // Only Redis saves before an eviction: `tests/scenes/redis_save.rs` kills it at each write.
    "TestEviction",
    // Its servers keep no data on volumes: `tests/live/exchange.rs` kills the exchange at each
    // step.
    "Rebind",
    // `tests/live/pooler.rs` kills a pause.
    "Poolers",
    // `tests/scenes/early_route.rs` kills runs whose route is open.
    "EarlyRoute",
    // No planner makes it.
    "FormerTaint",
];

#[tokio::test(start_paused = true)]
async fn every_plan_is_safe_after_crashes_and_changes_by_others() {
    let (cluster, mut failures, mut cases) = (FakeCluster::default(), Vec::new(), 0);
    for (command, before, goal) in SCENARIOS {
        cases += Box::pin(sweep(
            &cluster,
            *command,
            *before,
            &goal.join(", "),
            &mut failures,
        ))
        .await;
    }
    println!("{cases} cases");
    assert!(
        failures.is_empty(),
        "{} cases failed:\n{}",
        failures.len(),
        failures.join("\n")
    );

    let effects = cluster.applied_effects.take();
    for effect in Effect::VARIANTS {
        assert_eq!(
            effects.contains(effect),
            !NOT_SIMULATED.contains(effect),
            "whether a scenario applies the effect {effect}"
        );
    }
    let stages = cluster.applied_stages.take();
    for stage in Stage::VARIANTS {
        assert!(stages.contains(stage), "no scenario has the stage {stage}");
    }
}

#[tokio::test(start_paused = true)]
async fn roles_count_as_known_only_right_after_the_run_has_paused_writes() {
    let (cluster, command) = (FakeCluster::default(), Command::Switchover(Safe, Selector));
    prepare(&cluster, command, Act::Wait).await;
    let plan = plan(&cluster, command);
    let (paused, resumed) = (
        JournalEvent::Began {
            step: *plan.downtime().unwrap().start(),
        },
        JournalEvent::Resumed,
    );
    for (events, seconds, is_known) in [
        (vec![&resumed, &paused], 60, true),
        (vec![&paused], 3600, false),
        (vec![&paused, &resumed, &paused], 60, false),
        (vec![], 60, false),
    ] {
        let run = Run {
            plan: plan.clone(),
            entries: events.into_iter().cloned().map(entry).collect(),
        };
        assert_eq!(
            run.has_just_paused_writes(jiff::Timestamp::from_second(seconds).unwrap()),
            is_known,
            "{:?}",
            run.entries
        );
    }
}

/// The repair gets no journal: a failover that has stopped after any of its steps leaves nothing
/// else behind.
#[tokio::test(start_paused = true)]
async fn a_fenced_member_rejoins_whichever_member_was_promoted() {
    let (cluster, command) = (FakeCluster::default(), Command::Failover(Selector));
    for before in [Act::Freeze, Act::PowerOff] {
        let initial = prepare(&cluster, command, before).await;
        let failover = plan(&cluster, command);
        let promotion = failover.point_of_no_return().unwrap();
        for (steps, to, goal) in [
            (promotion, 2, "replica, replica, primary with clients"),
            (promotion + 1, 1, PROMOTED),
            (promotion + 1, 2, "replica, replica, primary with clients"),
            (promotion + 2, 2, "replica, replica, primary with clients"),
        ] {
            cluster.world.replace(initial.clone());
            assert_eq!(
                start(&cluster, &first_steps(&failover, steps)).await,
                End::Done
            );
            cluster.world.borrow_mut().act(Act::Promote(to));
            cluster.world.borrow_mut().act(Act::Recover);
            let snapshot = cluster.snapshot();
            let to = format!("db-{to}");
            let repair = plan_repair(&snapshot, &to, &Promote::default());
            assert_eq!(
                start(&cluster, &repair.unwrap()).await,
                End::Done,
                "{before:?}, {steps} steps, {to}"
            );
            let mut world = cluster.world.take();
            assert_eq!(
                (final_summary(&mut world).as_str(), world.writer.violation),
                (goal, None),
                "{before:?}, {steps} steps"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_fence_counts_once_it_has_begun_and_also_after_an_undo() {
    let cluster = FakeCluster::default();
    let command = Command::Failover(Selector);
    prepare(&cluster, command, Act::Freeze).await;
    let failover = plan(&cluster, command);
    let until_promoted = first_steps(&failover, failover.point_of_no_return().unwrap() + 2);
    assert_eq!(start(&cluster, &until_promoted).await, End::Done);

    let mut run = stored_run(&cluster, &failover);
    let by = failover.id.clone();
    run.entries.last_mut().unwrap().event = JournalEvent::Undone { by };
    assert_eq!(run.fenced_by_promotion()[0].as_str(), "db-0");

    run.entries.truncate(1);
    assert!(run.fenced_by_promotion().is_empty());
}

/// A member without a pod may start as soon as the fenced one has rejoined.
#[tokio::test(start_paused = true)]
async fn a_repair_is_refused_while_the_member_that_a_failover_promoted_could_start() {
    let (cluster, command) = (FakeCluster::default(), Command::Failover(Selector));
    prepare(&cluster, command, Act::Freeze).await;
    let failover = plan(&cluster, command);
    assert_eq!(
        start(
            &cluster,
            &first_steps(&failover, failover.point_of_no_return().unwrap() + 2)
        )
        .await,
        End::Done
    );
    let abandoned = stored_run(&cluster, &failover);
    for act in [Act::Cordon(1), Act::DeletePod(1), Act::Promote(2)] {
        assert!(cluster.world.borrow_mut().act(act));
    }
    let mut snapshot = cluster.snapshot();
    snapshot.pods.retain(|pod| pod.meta.name != "db-1");
    let repair = |request: Promote| {
        let request = Promote {
            last_fencing: [("db-0".into(), abandoned.clone())].into(),
            abandoned: Some(abandoned.clone()),
            ..request
        };
        plan_repair(&snapshot, "db-2", &request)
    };
    let refusal = repair(Promote::default())
        .map(|plan| plan.summary)
        .unwrap_err();
    assert!(
        refusal.objections[0]
            .reason
            .starts_with("db-1 was promoted"),
        "{refusal:?}"
    );
    assert!(
        repair(Promote {
            overrides: Overrides::Given(vec![Allow::UnknownRole]),
            ..Promote::default()
        })
        .is_ok()
    );
}

/// `drain` passes the same overrides to the plans of all StatefulSets.
#[tokio::test(start_paused = true)]
async fn the_overrides_of_a_run_do_not_apply_to_its_undo() {
    let (cluster, command) = (FakeCluster::default(), Command::Copy("db-0"));
    prepare(&cluster, command, Act::Wait).await;
    let plan = Plan {
        accepted: vec![Rule::NotPromoted.unknown("").into()],
        ..plan(&cluster, command)
    };
    let undo = planner::undo(
        &Run {
            plan,
            entries: Vec::new(),
        },
        RunId("two".to_owned()),
        jiff::Timestamp::UNIX_EPOCH,
    );
    assert_eq!(undo.accepted, []);
}

#[tokio::test(start_paused = true)]
async fn a_suspended_switchover_does_not_promote_while_another_role_is_unknown() {
    let (cluster, command) = (FakeCluster::default(), Command::Switchover(Safe, Selector));
    prepare(&cluster, command, Act::Wait).await;
    let plan = plan(&cluster, command);
    let before_promotion = plan.point_of_no_return().unwrap() - 1;
    let on_event = |event| {
        if matches!(event, Event::Started { step } if step == before_promotion) {
            cluster.suspend.set(Some(Duration::from_secs(3600)));
        } else if matches!(event, Event::Retrying { .. }) {
            for act in [Act::Promote(2), Act::Hang(2)] {
                assert!(cluster.world.borrow_mut().act(act));
            }
        }
    };
    cluster.entries.replace(vec![entry(JournalEvent::Opened)]);
    let end = run_process(&cluster, &plan, &Interrupt::default(), &on_event).await;
    assert!(
        format!("{end:?}").contains("the role of db-2 is unknown"),
        "{end:?}"
    );
    assert_eq!(cluster.world.take().writer.violation, None);
}

#[tokio::test(start_paused = true)]
async fn a_resumed_cleanup_keeps_the_old_volume_while_the_member_is_down() {
    let (cluster, command) = (
        FakeCluster::default(),
        Command::Cleanup(&Command::Copy("db-0")),
    );
    prepare(&cluster, command, Act::Wait).await;
    let mut run = Run {
        plan: plan(&cluster, command),
        entries: vec![entry(JournalEvent::Opened)],
    };
    for act in [Act::Cordon(3), Act::DeletePod(0)] {
        assert!(cluster.world.borrow_mut().act(act));
    }
    let result = resume(&cluster, &mut run).await;
    let summary = cluster.world.take().summary();
    assert!(
        result.is_err() && summary.contains("retained PV"),
        "{result:?}: {summary}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_suspended_undo_does_not_restore_the_primary_while_another_role_is_unknown() {
    let (cluster, command) = (FakeCluster::default(), Command::Switchover(Safe, Selector));
    prepare(&cluster, command, Act::Wait).await;
    let plan = plan(&cluster, command);
    assert_eq!(
        start(
            &cluster,
            &first_steps(&plan, plan.point_of_no_return().unwrap())
        )
        .await,
        End::Done
    );
    let undo = planner::undo(
        &stored_run(&cluster, &plan),
        RunId("two".to_owned()),
        plan.made_at,
    );
    let on_event = |event| {
        if matches!(event, Event::Retrying { .. }) {
            for act in [Act::Promote(2), Act::Hang(2)] {
                assert!(cluster.world.borrow_mut().act(act));
            }
        }
    };
    cluster.suspend.set(Some(Duration::from_secs(3600)));
    cluster.entries.replace(vec![entry(JournalEvent::Opened)]);
    let end = run_process(&cluster, &undo, &Interrupt::default(), &on_event).await;
    let mut world = cluster.world.take();
    world.act(Act::Recover);
    assert_eq!(world.writer.violation, None, "{end:?}");
    assert!(
        format!("{end:?}").contains("the role of db-2 is unknown"),
        "{end:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_fence_is_in_effect_until_its_removal_is_done() {
    let (cluster, command) = (FakeCluster::default(), Command::Failover(Selector));
    prepare(&cluster, command, Act::Freeze).await;
    let plan = plan(&cluster, command);
    assert_eq!(start(&cluster, &plan).await, End::Done);
    let fences = |run: &Run| -> Vec<bool> {
        let fenced = |effect: &Effect| {
            if let Effect::Fence { fenced, .. } = effect {
                Some(*fenced)
            } else {
                None
            }
        };
        run.lasting_effects()
            .into_iter()
            .filter_map(fenced)
            .collect()
    };
    let mut run = stored_run(&cluster, &plan);
    assert!(fences(&run).is_empty());
    let step = plan
        .steps()
        .position(|step| matches!(step.effect, Effect::Fence { fenced: false, .. }))
        .unwrap();
    run.entries
        .retain(|entry| entry.event != JournalEvent::Done { step });
    assert_eq!(fences(&run), [true]);
}
