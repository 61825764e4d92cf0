//! The logic of the executor: what holds when a step starts may not hold when its effect is sent
//! again.

use kubectl_stateful::execute::{Interrupt, StopReason};
use kubectl_stateful::journal::JournalError;
use kubectl_stateful::plan::{
    AppliedWhen, Check, Event, JournalEntry, JournalEvent, ObjectRef, Plan, Step,
};

use crate::crashes::{End, FROM, annotate_step, plan, run_process};
use crate::support::simulation::{FakeCluster, Fault};
use kubectl_stateful::plan::Phase;
use kubectl_stateful::plan::PodIs;
use kubectl_stateful::plan::SetHas;

/// The operation that sends the first effect: the one before writes the journal.
const FIRST_EFFECT: usize = 1;

fn plan_with(steps: Vec<Step>) -> Plan {
    plan(&FakeCluster::new(FROM)).with_phases([Phase::of(steps)])
}

/// Runs one step whose first attempt is lost, and calls `meanwhile` before the second one.
async fn run_with_retry(cluster: &FakeCluster, step: Step, meanwhile: impl Fn()) -> End {
    cluster.inject_fault(FIRST_EFFECT, Fault::Busy);
    let on_event = |event: Event| {
        if matches!(event, Event::Retrying { .. }) {
            meanwhile();
        }
    };
    run_process(
        cluster,
        &plan_with(vec![step]),
        &Interrupt::default(),
        &on_event,
    )
    .await
}

#[tokio::test(start_paused = true)]
async fn requirements_are_checked_again_before_the_second_attempt() {
    let cluster = FakeCluster::new(FROM);
    let step = Step {
        requires: vec![Check::Set(SetHas::Replicas(FROM))],
        ..annotate_step("a")
    };
    let end = run_with_retry(&cluster, step.clone(), || cluster.scale_as_another_user(5)).await;
    assert!(
        matches!(
            end,
            End::Stopped(StopReason::Failed { ref why, .. })
                if why.without_flags().contains("replicas is 5, not 4")
        ),
        "{end:?}"
    );
    assert!(
        cluster.annotation_keys().is_empty(),
        "it was not sent again"
    );
    assert_eq!(
        run_with_retry(&FakeCluster::new(FROM), step, || ()).await,
        End::Done
    );
}

#[tokio::test(start_paused = true)]
async fn nothing_is_sent_again_after_another_process_has_taken_over() {
    let cluster = FakeCluster::new(FROM);
    let end = run_with_retry(&cluster, annotate_step("a"), || {
        cluster.is_taken_over.set(true);
    })
    .await;
    assert_eq!(
        end,
        End::Stopped(StopReason::Journal {
            step: 0,
            why: JournalError::TakenOver
        })
    );
    assert!(cluster.annotation_keys().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_effect_is_not_repeated_while_it_is_unknown_whether_it_was_applied() {
    let gone = Check::Pod(
        ObjectRef {
            name: "web-9".to_owned(),
            uid: "gone".into(),
        },
        PodIs::Deleted,
    );
    let the_plan = plan_with(vec![Step {
        applied_when: AppliedWhen::Observed(gone),
        ..annotate_step("a")
    }]);
    let cluster = FakeCluster::new(FROM);
    let entry = JournalEntry {
        at: the_plan.made_at,
        author: "somebody".to_owned(),
        event: JournalEvent::Began { step: 0 },
    };
    cluster.entries.borrow_mut().push(entry);
    cluster.hides_pods.set(true);
    let on_event = |event: Event| {
        if let Event::Waiting { why, since, .. } = event {
            assert!(
                why.without_flags()
                    .contains("checking whether the step is needed"),
                "{why:?}"
            );
            cluster.hides_pods.set(since.as_secs() < 20);
        }
    };
    assert_eq!(
        run_process(&cluster, &the_plan, &Interrupt::default(), &on_event).await,
        End::Done
    );
    assert!(cluster.annotation_keys().is_empty(), "it had been applied");
}

#[tokio::test(start_paused = true)]
async fn a_read_that_spans_a_suspend_permits_no_change() {
    let cluster = FakeCluster::new(FROM);
    cluster
        .read_latency
        .set(std::time::Duration::from_secs(3600));
    let end = run_process(&cluster, &plan(&cluster), &Interrupt::default(), &|_| ()).await;
    assert!(
        matches!(
            &end,
            End::Stopped(StopReason::Failed { why, .. })
                if why.without_flags().contains("took too long")
        ),
        "{end:?}"
    );
    assert_eq!(cluster.replicas(), FROM);
}

#[tokio::test(start_paused = true)]
async fn an_effect_that_spans_a_suspend_continues_only_with_the_lock_and_new_checks() {
    for (is_taken_over, expected) in [(true, "TakenOver"), (false, "replicas is 5, not 4")] {
        let cluster = FakeCluster::new(FROM);
        cluster
            .suspend
            .set(Some(std::time::Duration::from_secs(3600)));
        cluster.is_taken_over.set(is_taken_over);
        let step = Step {
            requires: vec![Check::Set(SetHas::Replicas(FROM))],
            ..annotate_step("a")
        };
        let on_event = |event| {
            if matches!(event, Event::Retrying { .. }) {
                cluster.scale_as_another_user(5);
            }
        };
        let end = run_process(
            &cluster,
            &plan_with(vec![step]),
            &Interrupt::default(),
            &on_event,
        )
        .await;
        assert!(
            format!("{end:?}").contains(expected) && cluster.annotation_keys().is_empty(),
            "{end:?}"
        );
    }
}
