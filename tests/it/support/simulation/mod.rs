//! An in-memory cluster for tests of the executor.
//!
//! It simulates only this behaviour of controllers: one read after the replicas were changed, the pods match them.
//! Everything else is tested on real clusters.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use kubectl_stateful::cluster::ClusterError;
use kubectl_stateful::execute::{ExecutionTarget, SendError};
use kubectl_stateful::journal::{Journal, JournalError};
use kubectl_stateful::model::{
    Condition, Gap, Meta, OwnerReference, Pod, PodTemplate, REVISION_LABEL, Resource, Selector, Snapshot, Workload,
    WorkloadStatus,
};
use kubectl_stateful::plan::{Effect, JournalEntry, JournalEvent, RequiredReads};
use tokio::sync::Notify;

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
    pub(crate) const ALL: [Self; 5] =
        [Self::DiesBefore, Self::DiesAfter, Self::ResponseLost, Self::Busy, Self::Refused];
}

/// An in-memory cluster with the journal of one run.
pub(crate) struct FakeCluster {
    replicas: Cell<u32>,
    /// The UIDs of the existing pods by ordinal.
    pods: RefCell<BTreeMap<u32, u32>>,
    last_uid: Cell<u32>,
    annotations: RefCell<BTreeMap<String, String>>,
    /// The number of applied changes to replicas and annotations.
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
    dead: Cell<bool>,
    death: Notify,
}

impl FakeCluster {
    /// Creates a cluster with a StatefulSet and this many ready pods.
    pub(crate) fn new(replicas: u32) -> Self {
        Self {
            replicas: Cell::new(replicas),
            pods: RefCell::new((0..replicas).map(|ordinal| (ordinal, ordinal)).collect()),
            last_uid: Cell::new(replicas),
            annotations: RefCell::default(),
            changes: Cell::default(),
            entries: RefCell::default(),
            operations: Cell::default(),
            fault: Cell::default(),
            hides_pods: Cell::default(),
            is_taken_over: Cell::default(),
            read_latency: Cell::default(),
            dead: Cell::default(),
            death: Notify::new(),
        }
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
        self.replicas.set(replicas);
    }

    pub(crate) fn replicas(&self) -> u32 {
        self.replicas.get()
    }

    /// Lists the annotations of the StatefulSet.
    pub(crate) fn annotation_keys(&self) -> Vec<String> {
        self.annotations.borrow().keys().cloned().collect()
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

    /// Performs one operation with `apply`, or injects its fault. `Err` means that no successful response arrives.
    async fn operate(&self, apply: impl FnOnce()) -> Result<(), Fault> {
        let at = self.operations.get();
        self.operations.set(at + 1);
        match self.fault.get().filter(|(when, _)| *when == at).map(|(_, fault)| fault) {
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

    /// Applies the changes of controllers and kubelets since the last read.
    fn reconcile(&self) {
        let replicas = self.replicas.get();
        let mut pods = self.pods.borrow_mut();
        pods.retain(|ordinal, _| *ordinal < replicas);
        for ordinal in 0..replicas {
            pods.entry(ordinal).or_insert_with(|| {
                self.last_uid.set(self.last_uid.get() + 1);
                self.last_uid.get()
            });
        }
    }

    /// Returns the current objects.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let pods = self.pods.borrow();
        let snapshot = Snapshot {
            taken_at: Timestamp::UNIX_EPOCH,
            workloads: vec![set(self.replicas.get(), self.annotations.borrow().clone())],
            pods: pods.iter().map(|(ordinal, uid)| pod(*ordinal, *uid)).collect(),
            ..Snapshot::default()
        };
        drop(pods);
        snapshot
    }
}

fn meta(name: &str, uid: String) -> Meta {
    Meta {
        namespace: "shop".into(),
        name: name.to_owned(),
        uid: uid.into(),
        labels: BTreeMap::from([("app".to_owned(), "web".to_owned())]),
        ..Meta::default()
    }
}

fn set(replicas: u32, annotations: BTreeMap<String, String>) -> Workload {
    let labels = BTreeMap::from([("app".to_owned(), "web".to_owned())]);
    Workload {
        meta: Meta { annotations, ..meta("web", "set".to_owned()) },
        replicas,
        selector: Selector { labels: labels.clone(), expressions: Vec::new() },
        template: PodTemplate { labels, ..PodTemplate::default() },
        status: WorkloadStatus {
            observed_generation: Some(1),
            replicas,
            ready: replicas,
            current: replicas,
            updated: replicas,
            current_revision: "one".to_owned(),
            update_revision: "one".to_owned(),
        },
        generation: 1,
        ..Workload::default()
    }
}

fn pod(ordinal: u32, uid: u32) -> Pod {
    let mut meta = meta(&format!("web-{ordinal}"), format!("pod-{uid}"));
    meta.labels.insert(REVISION_LABEL.to_owned(), "one".to_owned());
    meta.owners = vec![OwnerReference {
        api_version: "apps/v1".to_owned(),
        kind: "StatefulSet".to_owned(),
        name: "web".to_owned(),
        uid: "set".to_owned().into(),
        controller: true,
    }];
    let ready = Condition { kind: "Ready".to_owned(), status: "True".to_owned(), ..Condition::default() };
    Pod { meta, phase: "Running".to_owned(), conditions: vec![ready], ..Pod::default() }
}

impl ExecutionTarget for FakeCluster {
    async fn observe(&self, _reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        tokio::time::sleep(self.read_latency.get()).await;
        let mut snapshot = self.snapshot();
        if self.hides_pods.get() {
            snapshot.pods.clear();
            snapshot.record_gap(Gap { resource: Resource::Pods, why: "no response".to_owned(), attempted: true });
        }
        self.reconcile();
        Ok(snapshot)
    }

    async fn send(&self, effect: &Effect) -> Result<(), SendError> {
        let apply = || {
            if let Effect::SetReplicas { to, .. } = effect {
                self.replicas.set(*to);
            } else if let Effect::Annotate { key, value } = effect {
                self.annotations.borrow_mut().insert(key.clone(), value.clone());
            } else {
                panic!("the fake cluster does not support {effect}");
            }
            self.changes.set(self.changes.get() + 1);
        };
        if let Effect::SetReplicas { from, .. } = effect
            && self.replicas.get() != *from
        {
            return Err(SendError::Refused(format!("replicas is {}, not {from}", self.replicas.get())));
        }
        self.operate(apply).await.map_err(|fault| match fault {
            Fault::Refused => SendError::Refused("forbidden".to_owned()),
            Fault::DiesBefore | Fault::DiesAfter | Fault::ResponseLost | Fault::Busy => {
                SendError::OutcomeUnknown(format!("{fault:?}"))
            }
        })
    }

    fn unresponsive_server(&self) -> Option<String> {
        (!self.read_latency.get().is_zero()).then(|| "the cluster does not respond".to_owned())
    }
}

/// The journal of the cluster. It outlives the process that writes it.
pub(crate) struct FakeJournal<'d>(pub(crate) &'d FakeCluster);

impl Journal for FakeJournal<'_> {
    async fn append(&mut self, events: Vec<JournalEvent>) -> Result<(), JournalError> {
        let entry = |event| JournalEntry { at: Timestamp::UNIX_EPOCH, author: "test".to_owned(), event };
        let apply = || self.0.entries.borrow_mut().extend(events.into_iter().map(entry));
        match self.0.operate(apply).await {
            // After a lost response, reading again finds the entry: for the executor it is written.
            Ok(()) | Err(Fault::ResponseLost) => Ok(()),
            Err(_) => Err(JournalError::TakenOver),
        }
    }

    async fn renew_lock(&mut self) -> Result<(), JournalError> {
        Ok(())
    }

    async fn confirm_lock(&mut self) -> Result<(), JournalError> {
        if self.0.is_taken_over.get() { Err(JournalError::TakenOver) } else { Ok(()) }
    }
}
