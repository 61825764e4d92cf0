//! An in-memory cluster for tests of the executor.
//!
//! The [`World`] advances by one tick with every request. This module adds the journal, and faults
//! of the process.
//!
//! Its effects repeat the conditions of `src/execute/live`, so change both together.

mod acts;
mod effects;
mod postgres;
mod snapshot;
mod world;

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::time::Duration;

use jiff::Timestamp;
use kubectl_stateful::cluster::ClusterError;
use kubectl_stateful::execute::{ExecutionTarget, SendError};
use kubectl_stateful::journal::{Journal, JournalError};
use kubectl_stateful::model::{Gap, Resource, Snapshot};
use kubectl_stateful::plan::{Effect, JournalEntry, JournalEvent, Plan, RequiredReads};
use tokio::sync::Notify;

pub(crate) use acts::Act;
use effects::{Process, Sent};
pub(crate) use world::{Routing, World};

/// After this many requests without any change, a wait can only time out: the clock skips ahead.
const MAX_IDLE_REQUESTS: u32 = 3;

/// A fault in one operation, which is a change or a write to the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process dies before the operation.
    DiesBefore,
    /// The operation is applied, then the process dies.
    DiesAfter,
    /// The operation is applied, but the response is lost.
    ResponseLost,
    /// The operation is not applied because the server is busy.
    Busy,
    /// The operation is refused permanently.
    Refused,
}

impl Fault {
    pub(crate) const ALL: [Self; 5] = [
        Self::DiesBefore,
        Self::DiesAfter,
        Self::ResponseLost,
        Self::Busy,
        Self::Refused,
    ];
}

/// An in-memory cluster with the journal of one run.
#[derive(Default)]
pub(crate) struct FakeCluster {
    pub(crate) world: RefCell<World>,
    process: RefCell<Option<Process>>,
    idle_requests: Cell<u32>,
    pub(crate) applied_effects: RefCell<HashSet<&'static str>>,
    pub(crate) applied_stages: RefCell<HashSet<&'static str>>,
    /// The number of applied effects.
    pub(crate) changes: Cell<u32>,
    /// The entries in the journal.
    pub(crate) entries: RefCell<Vec<JournalEntry>>,
    operations: Cell<usize>,
    fault: Cell<Option<(usize, Fault)>>,
    /// Whether pods cannot be listed.
    pub(crate) hides_pods: Cell<bool>,
    /// Whether another process has taken over the lock.
    pub(crate) is_taken_over: Cell<bool>,
    /// The response time of reads.
    pub(crate) read_latency: Cell<Duration>,
    /// How long the machine is suspended during the next effect, before that changes anything.
    pub(crate) suspend: Cell<Option<Duration>>,
    dead: Cell<bool>,
    death: Notify,
}

impl FakeCluster {
    /// Creates a cluster with a StatefulSet and this many ready pods.
    pub(crate) fn new(replicas: u32) -> Self {
        Self {
            world: World::generic(replicas).into(),
            ..Self::default()
        }
    }

    pub(crate) fn start_process(&self, plan: &Plan) {
        self.process.replace(Some(Process {
            plan: plan.clone(),
            final_copy_done: false,
        }));
        self.idle_requests.set(0);
    }

    /// Injects a fault into one operation, counted from 0.
    pub(crate) fn inject_fault(&self, at: usize, fault: Fault) {
        self.fault.set(Some((at, fault)));
    }

    /// Removes the fault and starts a new process.
    pub(crate) fn clear_fault(&self) {
        self.fault.set(None);
        self.dead.set(false);
    }

    /// Changes the replicas as another user.
    pub(crate) fn scale_as_another_user(&self, replicas: u32) {
        self.world.borrow_mut().replicas = replicas;
    }

    pub(crate) fn replicas(&self) -> u32 {
        self.world.borrow().replicas
    }

    /// Lists the annotations of the StatefulSet.
    pub(crate) fn annotation_keys(&self) -> Vec<String> {
        self.world.borrow().annotations.keys().cloned().collect()
    }

    pub(crate) fn operations(&self) -> usize {
        self.operations.get()
    }

    /// Waits until the process dies.
    pub(crate) async fn died(&self) {
        let notified = self.death.notified();
        if !self.dead.get() {
            notified.await;
        }
    }

    /// Performs one operation with `apply`, or injects its fault. `Err` means that no successful
    /// response arrives.
    async fn operate(&self, apply: impl FnOnce()) -> Result<(), Fault> {
        let at = self.operations.get();
        self.operations.set(at + 1);
        match self
            .fault
            .get()
            .filter(|(when, _)| *when == at)
            .map(|(_, fault)| fault)
        {
            None => apply(),
            Some(Fault::DiesBefore) => self.die().await,
            Some(Fault::DiesAfter) => {
                apply();
                self.die().await;
            }
            Some(Fault::ResponseLost) => {
                apply();
                return Err(Fault::ResponseLost);
            }
            Some(fault @ (Fault::Busy | Fault::Refused)) => return Err(fault),
        }
        Ok(())
    }

    async fn die(&self) {
        self.dead.set(true);
        self.death.notify_waiters();
        std::future::pending::<()>().await;
    }

    fn tick(&self) {
        let has_changed = self.world.borrow_mut().tick();
        self.idle_requests
            .set(if has_changed || self.hides_pods.get() {
                0
            } else {
                self.idle_requests.get() + 1
            });
        assert!(self.idle_requests.get() < 100, "the run does not end");
    }

    /// Returns the current objects.
    pub(crate) fn snapshot(&self) -> Snapshot {
        self.world.borrow().snapshot(RequiredReads {
            everything: true,
            ..RequiredReads::default()
        })
    }

    /// Changes the world in one operation.
    async fn change(&self, apply: impl FnOnce(&mut World, &mut Process) -> Sent) -> Sent {
        let mut sent = Ok(());
        let apply = || {
            sent = apply(
                &mut self.world.borrow_mut(),
                self.process.borrow_mut().as_mut().unwrap(),
            );
        };
        match self.operate(apply).await {
            Ok(()) => sent,
            Err(Fault::Refused) => Err(SendError::Refused("forbidden".into())),
            Err(fault) => Err(SendError::OutcomeUnknown(format!("{fault:?}").into())),
        }
    }
}

impl ExecutionTarget for FakeCluster {
    async fn observe(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        tokio::time::sleep(self.read_latency.get()).await;
        let mut snapshot = self.world.borrow().snapshot(reads);
        if self.hides_pods.get() {
            snapshot.pods.clear();
            snapshot.record_gap(Gap::failed(Resource::Pods, "no response"));
        }
        self.tick();
        Ok(snapshot)
    }

    async fn send(&self, effect: &Effect) -> Sent {
        if let Some(time) = self.suspend.take() {
            tokio::time::advance(time).await;
        }
        let apply = |world: &mut World, process: &mut Process| {
            world.apply(effect, process)?;
            self.changes.set(self.changes.get() + 1);
            self.applied_effects.borrow_mut().insert(effect.into());
            if let Effect::Relocate { stage, .. } = effect {
                self.applied_stages.borrow_mut().insert(stage.into());
            }
            self.idle_requests.set(0);
            Ok(())
        };
        let sent = self.change(apply).await;
        self.tick();
        sent
    }

    async fn send_all(&self, effects: &[&Effect]) -> Result<(), (usize, SendError)> {
        if let Some(Effect::Coordinate {
            waiter, trigger, ..
        }) = effects.last()
        {
            let (world, process) = (self.world.borrow(), self.process.borrow());
            for pod in [&waiter.pod, &trigger.pod] {
                let is_same = world.ensure_same_member(&process.as_ref().unwrap().plan, pod);
                is_same
                    .and(world.connect(world::number(&pod.name)))
                    .map_err(|error| (effects.len() - 1, error))?;
            }
        }
        for (index, effect) in effects.iter().enumerate() {
            if let Effect::Coordinate { trigger, .. } = effect {
                // An operation of its own: the waiter can die with the process. Only the waiter's
                // result counts.
                let _ = self
                    .change(|world, _| {
                        world.run_script(world::number(&trigger.pod.name), &trigger.operation)
                    })
                    .await;
            }
            self.send(effect).await.map_err(|error| (index, error))?;
        }
        Ok(())
    }

    fn unresponsive_server(&self) -> Option<String> {
        (!self.read_latency.get().is_zero()).then(|| "the cluster does not respond".to_owned())
    }
}

/// The journal of the cluster. It outlives the process that writes it.
pub(crate) struct FakeJournal<'d>(pub(crate) &'d FakeCluster);

impl Journal for FakeJournal<'_> {
    async fn append(&mut self, events: Vec<JournalEvent>) -> Result<(), JournalError> {
        let entry = |event| JournalEntry {
            at: Timestamp::UNIX_EPOCH,
            author: "test".to_owned(),
            event,
        };
        let apply = || {
            self.0
                .entries
                .borrow_mut()
                .extend(events.into_iter().map(entry));
        };
        self.0.idle_requests.set(0);
        match self.0.operate(apply).await {
            // After a lost response, reading again finds the entry: for the executor it is written.
            Ok(()) | Err(Fault::ResponseLost) => Ok(()),
            Err(_) => Err(JournalError::TakenOver),
        }
    }

    async fn renew_lock(&mut self) -> Result<(), JournalError> {
        // Every pause begins here: one that nothing will end skips to its timeout.
        if self.0.idle_requests.get() > MAX_IDLE_REQUESTS {
            tokio::time::advance(Duration::from_hours(24)).await;
        }
        Ok(())
    }

    #[expect(
        clippy::unused_async_trait_impl,
        reason = "the lock is read when this is awaited"
    )]
    async fn confirm_lock(&mut self) -> Result<(), JournalError> {
        if self.0.is_taken_over.get() {
            Err(JournalError::TakenOver)
        } else {
            Ok(())
        }
    }
}
