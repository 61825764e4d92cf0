//! Runs the operations of an engine in members and poolers, and the pipes between them.

use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1 as core;

use super::LiveCluster;
use crate::cluster::{Cluster, ExecRequest, Standby, Stored};
use crate::collect;
use crate::execute::effects::statefulset;
use crate::execute::head_start;
use crate::execute::target::{ExecutionTarget, SendError, send_sequentially};
use crate::model::{ContainerName, Known, Outcome, Pod, PodName, RecipientKind, Script};
use crate::phrase::{Quote, text};
use crate::plan::{Effect, ObjectRef, Operation, Process, RequiredReads};
use crate::{engines, planner};

/// Timeout of a command. Longer operations must run in the background and be polled by a check.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of a command that cannot be polled, such as a checkpoint.
const SLOW_COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

impl LiveCluster<'_> {
    pub(super) async fn command<'c>(
        &'c self,
        pod: &str,
        container: &'c ContainerName,
        operation: &'c Operation,
    ) -> Result<ExecRequest<'c>, SendError> {
        let namespace = &self.plan.workload.namespace;
        let argv = self.argv(operation).await?;
        Ok(ExecRequest {
            namespace,
            pod: pod.into(),
            container,
            name: &operation.name,
            argv,
        })
    }

    pub(super) async fn argv(&self, operation: &Operation) -> Result<Vec<String>, SendError> {
        if !engines::is_hook(operation) {
            let argv = engines::argv(operation).map_err(|why| SendError::Refused(why.into()))?;
            return Box::pin(self.with_recipients(argv)).await;
        }
        let snapshot = Box::pin(self.observe(RequiredReads::default())).await?;
        let workload = snapshot
            .workloads
            .iter()
            .find(|set| set.meta.uid == self.plan.workload.uid);
        let workload =
            workload.ok_or_else(|| SendError::Refused("the StatefulSet was deleted".into()))?;
        engines::hook_argv(operation, workload).map_err(|why| SendError::Refused(why.into()))
    }

    /// Adds the pods that a script may log in to, if it learns their addresses from its server.
    async fn with_recipients(&self, argv: Vec<String>) -> Result<Vec<String>, SendError> {
        let Some(kind) = RecipientKind::needed_by(&argv) else {
            return Ok(argv);
        };
        let namespace = &self.plan.workload.namespace;
        let sets: Vec<_> = self
            .plan
            .statefulsets()
            .map(|set| set.uid.clone())
            .collect();
        let table = collect::read_recipients(self.cluster, namespace, kind, &sets).await?;
        Ok(table.add_to(&argv))
    }

    /// Gives the scripts of the downtime to a shell in each of their containers.
    pub(super) async fn start_shells(&self) {
        let start = async |processes: Vec<(Process, bool)>| {
            let mut commands = Vec::new();
            for (process, reads_line) in &processes {
                let command =
                    self.command(&process.pod.name, &process.container, &process.operation);
                // An operation that still lacks the result of its lookup has no command yet.
                if let Ok(command) = command.await
                    && Script::of(&command.argv).is_some()
                {
                    commands.push((command, *reads_line));
                }
            }
            let pod = &processes[0].0.pod;
            let starting = self
                .head_start
                .start_shell(self.cluster, self.plan, pod, &commands);
            starting.await;
        };
        join_all(head_start::commands(self.plan).into_iter().map(start)).await;
    }

    /// Runs a command in the pod recorded in the plan, and returns its output.
    pub(super) async fn run(
        &self,
        pod: &ObjectRef,
        container: &ContainerName,
        operation: &Operation,
    ) -> Result<String, SendError> {
        let command = self.command(&pod.name, container, operation).await?;
        self.exec_in_member(pod, &command, None).await
    }

    /// Like [`Self::exec_mutating`], unless the pod was recreated with other volumes.
    async fn exec_in_member(
        &self,
        pod: &ObjectRef,
        command: &ExecRequest<'_>,
        line: Option<&str>,
    ) -> Result<String, SendError> {
        let shell = self.head_start.take_shell(command);
        if shell.is_none() {
            self.ensure_same_member(pod).await?;
        }
        self.exec_mutating(command, line, shell).await
    }

    pub(super) async fn run_in_poolers(&self, commands: &[Process]) -> Result<(), SendError> {
        join_all(commands.iter().map(|command| self.run_in_pooler(command)))
            .await
            .into_iter()
            .collect()
    }

    async fn run_in_pooler(&self, process: &Process) -> Result<(), SendError> {
        let pod = &process.pod;
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        let found = pods.find_same(&pod.name, &pod.uid).await?;
        if found.is_none_or(|found| found.is_terminating()) {
            return Ok(());
        }

        let command = self
            .command(&pod.name, &process.container, &process.operation)
            .await?;
        self.exec_mutating(&command, None, None).await?;
        Ok(())
    }

    /// Runs one polling attempt. External programs report only an exit code, so any non-zero code
    /// means retry.
    pub(super) async fn poll(
        &self,
        pod: &ObjectRef,
        container: &ContainerName,
        operation: &Operation,
    ) -> Result<(), SendError> {
        let mut operation = operation.clone();
        if let Some(lookup) = engines::lookup(&operation) {
            let output = self.run(pod, container, &lookup.query).await?;
            operation = (lookup.complete)(&operation, &output)
                .map_err(|why| SendError::RetryLater(why.into()))?;
        }

        let command = self.command(&pod.name, container, &operation).await?;
        match self.exec_in_member(pod, &command, None).await {
            Err(SendError::Refused(why)) if Script::of(&command.argv).is_none() => {
                Err(SendError::RetryLater(why))
            }
            sent => sent.map(|_| ()),
        }
    }

    /// Runs a command that changes something, with a line on its standard input, and returns its
    /// output.
    async fn exec_mutating(
        &self,
        command: &ExecRequest<'_>,
        line: Option<&str>,
        shell: Option<Standby<'_>>,
    ) -> Result<String, SendError> {
        let limit = if engines::is_slow(command.name) {
            SLOW_COMMAND_TIMEOUT
        } else {
            COMMAND_TIMEOUT
        };
        let outcome = self.cluster.exec_change(command, line, shell, limit).await;
        command_output(self.cluster, &command.pod, outcome)
    }

    /// Pipes the output of one command into another one. It may be a secret, so it is only kept in
    /// memory.
    pub(super) async fn pipe(
        &self,
        from: &Process,
        into: &ExecRequest<'_>,
    ) -> Result<(), SendError> {
        let text = self
            .run(&from.pod, &from.container, &from.operation)
            .await?;
        self.exec_mutating(into, Some(&text), None).await.map(drop)
    }

    /// Like [`Self::pipe`], between two pods of the plan.
    pub(super) async fn pipe_between(
        &self,
        from: &Process,
        into: &Process,
    ) -> Result<(), SendError> {
        // The first command may stop the writes, which must not be in vain.
        if !self.head_start.has_shell(&into.pod, &into.container) {
            self.ensure_same_member(&into.pod).await?;
        }
        let reader = self
            .command(&into.pod.name, &into.container, &into.operation)
            .await?;
        let text = match self.head_start.take_output(from) {
            Some(text) => text,
            None => {
                self.run(&from.pod, &from.container, &from.operation)
                    .await?
            }
        };
        self.exec_in_member(&into.pod, &reader, Some(&text))
            .await
            .map(drop)
    }

    /// Starts `waiter` and `trigger`, and sends `preceding` once `waiter` is ready. `trigger`
    /// proceeds only if all those effects were applied. Returns the result of `waiter`; if both
    /// fail, the error has both messages.
    pub(super) async fn coordinate(
        &self,
        waiter: &Process,
        trigger: &Process,
        preceding: &[&Effect],
    ) -> Result<(), (usize, SendError)> {
        let with_index = |error| (preceding.len(), error);
        let (waiter_checked, trigger_checked) = tokio::join!(
            self.ensure_same_member(&waiter.pod),
            self.ensure_same_member(&trigger.pod)
        );
        waiter_checked.map_err(with_index)?;
        trigger_checked.map_err(with_index)?;

        let waiter = self
            .command(&waiter.pod.name, &waiter.container, &waiter.operation)
            .await
            .map_err(with_index)?;
        let trigger = self
            .command(&trigger.pod.name, &trigger.container, &trigger.operation)
            .await
            .map_err(with_index)?;

        let mut sent = Ok(());
        let before = async {
            sent = Box::pin(send_sequentially(self, preceding)).await;
            sent.is_ok()
        };
        let (waiter_outcome, trigger_outcome) = self
            .cluster
            .exec_coordinated(&waiter, &trigger, before, COMMAND_TIMEOUT)
            .await;
        sent?;

        match (
            command_output(self.cluster, &waiter.pod, waiter_outcome),
            command_output(self.cluster, &trigger.pod, trigger_outcome),
        ) {
            (Ok(_), _) => Ok(()),
            (Err(SendError::Refused(why)), Err(SendError::Refused(trigger_error))) => Err(
                with_index(SendError::Refused(text!("{}; {}", trigger_error, why))),
            ),
            (Err(error), _) => Err(with_index(error)),
        }
    }

    /// Fails if the pod was recreated with different volumes since planning.
    async fn ensure_same_member(&self, pod: &ObjectRef) -> Result<(), SendError> {
        self.recreated_pod(pod).await.map(|_| ())
    }

    /// Finds the pod that replaced the planned one, with the same volumes; `None` if the planned
    /// one still exists.
    pub(super) async fn recreated_pod(&self, pod: &ObjectRef) -> Result<Option<Pod>, SendError> {
        let current = statefulset::member_pod(self.cluster, self.plan, &pod.name).await?;
        self.successor(pod, current.as_ref()).await
    }

    /// Like [`Self::recreated_pod`], once the `current` pod of that name was read.
    pub(super) async fn successor(
        &self,
        pod: &ObjectRef,
        current: Option<&Stored<core::Pod>>,
    ) -> Result<Option<Pod>, SendError> {
        if let Some(current) = current
            && current.uid() == pod.uid.as_str()
        {
            // After its release, a pod that has ended may exist for a moment longer.
            if current.is_terminating() && !current.may_run() && current.finalizers().is_empty() {
                return Err(SendError::RetryLater(text!(
                    "pod/{} is not recreated yet",
                    pod.name
                )));
            }
            return Ok(None);
        }

        let reads = RequiredReads {
            pods: true,
            claims: true,
            ..RequiredReads::default()
        };
        let snapshot = Box::pin(self.observe(reads)).await?;
        if !snapshot
            .workloads
            .iter()
            .any(|set| set.has_member(&pod.name))
        {
            return Err(SendError::Refused(text!(
                "{} is no longer a member: the StatefulSet was scaled down",
                pod.name
            )));
        }

        match planner::current_pod(self.plan, &snapshot, pod) {
            Known::Value(None)
                if snapshot
                    .pods
                    .iter()
                    .all(|found| found.meta.name != pod.name) =>
            {
                Err(SendError::RetryLater(text!(
                    "pod/{} is not recreated yet",
                    pod.name
                )))
            }
            Known::Value(Some(found)) => Ok(Some(found.clone())),
            Known::Value(None) => Err(SendError::Refused(text!(
                "pod/{} was recreated since the plan was made, and does not have the same volumes",
                pod.name
            ))),
            Known::Unknown(why) => Err(SendError::RetryLater(text!(
                "cannot determine the volumes of pod/{}: {why}",
                pod.name
            ))),
        }
    }
}

/// The output of a command that succeeded. Its warning is kept for the end of the run.
fn command_output(cluster: &Cluster, pod: &PodName, outcome: Outcome) -> Result<String, SendError> {
    match outcome {
        Outcome::Done(value) => Ok(value),
        Outcome::Warned(warning) => {
            cluster.warn(format!("{pod} reports {}", Quote::from(warning)));
            Ok(String::new())
        }
        Outcome::Again(why) => Err(SendError::RetryLater(text!("{pod}: {}", Quote::from(why)))),
        Outcome::More(why) => Err(SendError::Unfinished(text!("{pod}: {}", Quote::from(why)))),
        Outcome::Failed(why) => Err(SendError::Refused(text!(
            "the command in {pod} failed: {}",
            Quote::from(why)
        ))),
        Outcome::Unknown(why) => Err(SendError::OutcomeUnknown(text!(
            "the result of the command in {pod} is unknown: {}",
            Quote::from(why)
        ))),
    }
}
