//! The logic of the executor: after a fault at any point, a run can be resumed or undone, and every
//! change is applied exactly once.
#![expect(clippy::print_stdout, reason = "a sweep prints its number of cases")]

use std::time::Duration;

use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use kubectl_stateful::execute::{ExecutionOptions, Interrupt, StopReason, execute};
use kubectl_stateful::model::{Allow, Overrides};
use kubectl_stateful::plan::{
    AppliedWhen, Check, Consent, Effect, Event, FORMAT, JournalEntry, JournalEvent, Phase, Plan,
    Progress, Run, RunId, RunStatus, Step, Timeout, Undo, When,
};
use kubectl_stateful::planner::{ScaleDown, Situation, scale_down, undo};

use crate::support::simulation::{FakeCluster, FakeJournal, Fault};
use kubectl_stateful::plan::SetHas;

pub(crate) const FROM: u32 = 4;
const TO: u32 = 2;

pub(crate) fn plan(cluster: &FakeCluster) -> Plan {
    let snapshot = cluster.snapshot();
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    };
    let situation =
        Situation::new(&snapshot, &snapshot.workloads[0].meta.uid, None, &criteria).unwrap();
    let request = ScaleDown {
        to: TO,
        to_zero: false,
        delete_pvcs: false,
        overrides: Overrides::Given(vec![Allow::DataLoss]),
        step_timeout: None,
        throttle: None,
    };
    scale_down(
        &situation,
        &request,
        RunId("one".to_owned()),
        snapshot.taken_at,
    )
    .unwrap()
}

/// How a process that executed a plan ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum End {
    Done,
    Stopped(StopReason),
    Died,
}

pub(crate) async fn run_process(
    cluster: &FakeCluster,
    plan: &Plan,
    interrupt: &Interrupt,
    on_event: &dyn Fn(Event),
) -> End {
    let run = std::cell::RefCell::new(Run {
        plan: plan.clone(),
        entries: cluster.entries.borrow().clone(),
    });
    let options = ExecutionOptions {
        deadline: None,
        interrupt,
        report: on_event,
    };
    let approved = plan.clone().approve(Consent::Flag);
    let mut journal = FakeJournal(cluster);
    cluster.start_process(plan);
    tokio::select! {
        biased;
        () = cluster.died() => End::Died,
        ended = execute(&approved, &run, cluster, &mut journal, &options) => {
            ended.map_or_else(End::Stopped, |()| End::Done)
        }
    }
}

pub(crate) async fn run_plan(cluster: &FakeCluster, plan: &Plan) -> End {
    run_process(cluster, plan, &Interrupt::default(), &|_| ()).await
}

pub(crate) fn stored_run(cluster: &FakeCluster, plan: &Plan) -> Run {
    Run {
        plan: plan.clone(),
        entries: cluster.entries.borrow().clone(),
    }
}

/// Undoes a run with its own journal.
async fn undo_run(cluster: &FakeCluster, run: &Run) -> End {
    let back = undo(run, RunId("two".to_owned()), run.plan.made_at);
    cluster.entries.borrow_mut().clear();
    run_plan(cluster, &back).await
}

#[tokio::test(start_paused = true)]
async fn a_run_without_faults() {
    let cluster = FakeCluster::new(FROM);
    let plan = plan(&cluster);
    assert_eq!(run_plan(&cluster, &plan).await, End::Done);
    assert_eq!((cluster.replicas(), cluster.changes.get()), (TO, FROM - TO));
    assert!(!stored_run(&cluster, &plan).is_unfinished());
    let run = stored_run(&cluster, &plan);
    assert_eq!(undo_run(&cluster, &run).await, End::Done);
    assert_eq!(cluster.replicas(), FROM);
}

#[tokio::test(start_paused = true)]
async fn a_run_can_be_resumed_or_undone_after_every_fault_at_every_point() {
    let cluster = FakeCluster::new(FROM);
    let the_plan = plan(&cluster);
    assert_eq!(run_plan(&cluster, &the_plan).await, End::Done);
    let operations = cluster.operations();
    let mut cases = 0;
    for at in 0..operations {
        for fault in Fault::ALL {
            let broken = || async {
                let cluster = FakeCluster::new(FROM);
                cluster.inject_fault(at, fault);
                let end = run_plan(&cluster, &the_plan).await;
                cluster.clear_fault();
                (cluster, end)
            };
            let (cluster, end) = broken().await;
            assert!(
                end != End::Done || !stored_run(&cluster, &the_plan).is_unfinished(),
                "{fault:?} at {at}"
            );
            if stored_run(&cluster, &the_plan).is_unfinished() {
                assert_eq!(
                    run_plan(&cluster, &the_plan).await,
                    End::Done,
                    "{fault:?} at {at} is resumed"
                );
            }
            assert_eq!(
                (cluster.replicas(), cluster.changes.get()),
                (TO, FROM - TO),
                "{fault:?} at {at}"
            );

            let (cluster, _) = broken().await;
            let run = stored_run(&cluster, &the_plan);
            assert_eq!(
                undo_run(&cluster, &run).await,
                End::Done,
                "{fault:?} at {at} is undone"
            );
            assert_eq!(cluster.replicas(), FROM, "{fault:?} at {at}");
            cases += 2;
        }
    }
    println!(
        "{cases} cases: {} faults at {operations} points, each resumed and undone",
        Fault::ALL.len()
    );
}

/// A step that annotates the StatefulSet.
pub(crate) fn annotate_step(key: &str) -> Step {
    let (key, value) = (key.to_owned(), "so".to_owned());
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Annotate {
            key: key.clone(),
            value: value.clone(),
        },
        applied_when: AppliedWhen::Observed(Check::Set(SetHas::Annotation { key, value })),
        ensures: Vec::new(),
        undo: Undo::NotNeeded {
            why: "it is a note".to_owned(),
        },
        timeout: Timeout::seconds(60),
    }
}

#[tokio::test(start_paused = true)]
async fn steps_started_together_share_a_journal_write_and_resume_one_by_one() {
    const KEYS: [&str; 4] = ["a", "b", "c", "d"];
    let phase = |keys: &[&str]| Phase::of(keys.iter().map(|key| annotate_step(key)));
    let phases = [
        phase(&KEYS[..1]),
        Phase {
            is_batch: true,
            ..phase(&KEYS[1..3])
        },
        phase(&KEYS[3..]),
    ];
    let the_plan = plan(&FakeCluster::new(FROM)).with_phases(phases);
    let cluster = FakeCluster::new(FROM);
    assert_eq!(run_plan(&cluster, &the_plan).await, End::Done);
    assert_eq!(cluster.annotation_keys(), KEYS);
    let operations = cluster.operations();
    assert_eq!(
        operations,
        3 * KEYS.len() + 1 - 2,
        "b and c share one write when they start, and one when they finish"
    );
    for at in 0..operations {
        for fault in Fault::ALL {
            let cluster = FakeCluster::new(FROM);
            cluster.inject_fault(at, fault);
            run_plan(&cluster, &the_plan).await;
            cluster.clear_fault();
            let run = stored_run(&cluster, &the_plan);
            let annotation_keys = cluster.annotation_keys();
            assert!(
                annotation_keys
                    .iter()
                    .eq(KEYS.iter().take(annotation_keys.len())),
                "{fault:?} at {at}: in their order: {annotation_keys:?}"
            );
            assert!(
                !run.is_unfinished() || run_plan(&cluster, &the_plan).await == End::Done,
                "{fault:?} at {at}"
            );
            assert_eq!(
                (cluster.annotation_keys(), cluster.changes.get()),
                (KEYS.map(str::to_owned).to_vec(), 4),
                "{fault:?} at {at}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_interrupted_at_any_moment_can_be_resumed_or_undone() {
    let count = std::cell::Cell::new(0);
    let cluster = FakeCluster::new(FROM);
    let the_plan = plan(&cluster);
    run_process(&cluster, &the_plan, &Interrupt::default(), &|_| {
        count.set(count.get() + 1);
    })
    .await;
    for moment in 1..=count.get() {
        for back in [false, true] {
            let cluster = FakeCluster::new(FROM);
            let interrupt = Interrupt::default();
            let event_count = std::cell::Cell::new(0);
            let on_event = |_| {
                event_count.set(event_count.get() + 1);
                if event_count.get() == moment {
                    interrupt.request();
                }
            };
            let end = run_process(&cluster, &the_plan, &interrupt, &on_event).await;
            let run = stored_run(&cluster, &the_plan);
            if moment < count.get() {
                assert!(
                    matches!(end, End::Stopped(StopReason::Interrupted { .. })),
                    "{moment}: {end:?}"
                );
            }
            if back {
                assert_eq!(undo_run(&cluster, &run).await, End::Done, "{moment}");
                assert_eq!(cluster.replicas(), FROM, "{moment}");
            } else {
                assert_eq!(run_plan(&cluster, &the_plan).await, End::Done, "{moment}");
                assert_eq!(
                    (cluster.replicas(), cluster.changes.get()),
                    (TO, FROM - TO),
                    "{moment}"
                );
            }
        }
    }
    println!("interrupted at {} moments", count.get());
}

#[tokio::test(start_paused = true)]
async fn a_replica_count_changed_by_another_user_is_not_overwritten() {
    let cluster = FakeCluster::new(FROM);
    let plan = plan(&cluster);
    let on_event = |event: Event| {
        if matches!(event, Event::Done { step: 0, .. }) {
            cluster.scale_as_another_user(5);
        }
    };
    let End::Stopped(StopReason::Failed { step, why, .. }) =
        run_process(&cluster, &plan, &Interrupt::default(), &on_event).await
    else {
        panic!("the run did not fail");
    };
    assert_eq!(
        (step, why.without_flags().as_str()),
        (
            1,
            "replicas is 5, not 3: another user or controller changed it"
        )
    );
    assert_eq!(cluster.replicas(), 5);
    assert_eq!(stored_run(&cluster, &plan).progress(1), Progress::Waiting);
}

#[tokio::test(start_paused = true)]
async fn waits_report_their_duration_while_the_cluster_does_not_respond() {
    let cluster = FakeCluster::new(FROM);
    let plan = plan(&cluster);
    cluster.read_latency.set(Duration::from_secs(7));
    let reported = std::cell::RefCell::new(Vec::new());
    let on_event = |event: Event| {
        if let Event::Waiting {
            step: 0,
            why,
            since,
            ..
        } = event
        {
            reported
                .borrow_mut()
                .push((since.as_secs(), why.without_flags()));
        }
    };
    assert_eq!(
        run_process(&cluster, &plan, &Interrupt::default(), &on_event).await,
        End::Done
    );
    let unresponsive = |(since, why): &(u64, String)| {
        why.ends_with("; the cluster does not respond")
            .then_some(*since)
    };
    let counted: Vec<u64> = reported.borrow().iter().map_while(unresponsive).collect();
    assert_eq!(
        counted,
        [2, 4, 6, 2, 4, 6],
        "once for the requirement, once for the completion"
    );
}

#[test]
fn damaged_and_newer_journals_are_refused() {
    let plan = plan(&FakeCluster::new(FROM));
    let text = serde_json::to_string(&plan).unwrap();
    let run = Run::read(&text, "").unwrap();
    assert_eq!(run.plan, plan);
    let newer = text.replacen(&format!("\"format\":{FORMAT}"), "\"format\":99", 1);
    let refused = Run::read(&newer, "").unwrap_err().to_string();
    assert!(
        refused.starts_with("the journal has format 99, which needs a later kubectl-stateful"),
        "{refused}"
    );
    for end in 0..text.len() {
        assert!(Run::read(&text[..end], "").is_err(), "cut at {end}");
    }
    assert!(Run::read(&text, "{\"at\":").is_err());
}

#[test]
fn an_abandoned_run_does_not_block_other_runs() {
    let cluster = FakeCluster::new(FROM);
    let entry = |event| JournalEntry {
        at: jiff::Timestamp::UNIX_EPOCH,
        author: "somebody".to_owned(),
        event,
    };
    let stopped = vec![
        entry(JournalEvent::Opened),
        entry(JournalEvent::Failed {
            step: 0,
            why: "no node".to_owned(),
            is_outdated: false,
        }),
    ];
    let mut run = Run {
        plan: plan(&cluster),
        entries: stopped,
    };
    assert!(run.is_unfinished());
    run.entries.push(entry(JournalEvent::Abandoned));
    assert_eq!(
        (run.status(), run.is_unfinished()),
        (RunStatus::Abandoned, false)
    );
    let stored: String = run
        .entries
        .iter()
        .map(|entry| serde_json::to_string(entry).unwrap() + "\n")
        .collect();
    let read = Run::read(&serde_json::to_string(&run.plan).unwrap(), &stored).unwrap();
    assert_eq!(read, run);
}
