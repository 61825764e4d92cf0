//! `migrate`: gives a member another node, or other volumes.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use tokio::time::Instant;

use super::member::Member;
use super::resize::{self, NewVolumes};
use super::tasks::Tasks;
use crate::cluster::{Cluster, Scope};
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::model::{NodeName, PodName, Snapshot, Workload};
use crate::phrase::{few, kubectl, text};
use crate::plan::{MigrateOptions, Plan, RestartKind, StorageChange, WorkloadRef};
use crate::planner;
use crate::planner::Migrate;
use crate::planner::sequences::tasks::Task;
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Target, Wanted};

/// How much longer than its grace period a pod may take to end.
const STOP_MARGIN: Duration = Duration::from_secs(60);

/// Migrates the member that a name means. With another class or size, it may mean all members.
pub(crate) async fn run(
    runner: Runner<'_>,
    word: &str,
    volumes: &NewVolumes,
    request: Migrate,
) -> Result<(), Failure> {
    let changes_volumes =
        volumes.bytes.is_some() || volumes.class.is_some() || volumes.access_mode.is_some();
    let wanted = if changes_volumes {
        Wanted::Either
    } else {
        Wanted::Member
    };
    let found = async { runner.find(&Name::parse(word)?.or_claim(), wanted).await };
    let target = match Box::pin(found).await {
        Err(missing) if missing.kind == FailureKind::Usage => {
            return Err(as_node(word, runner.cluster).await.unwrap_or(missing));
        }
        found => found?,
    };
    let interrupt = &Interrupt::default();
    if !changes_volumes {
        let member = member_to_move(runner, &target).await?;
        return Box::pin(migrate(runner, target.set()?, &member, &request, interrupt)).await;
    }

    let mut volumes = volumes.clone();
    if let Some(named) = &target.volume {
        volumes.templates = vec![named.clone()];
    }
    if let Some(pod) = &target.member {
        let set = target.set()?;
        let request = Migrate {
            volume: Some(volumes.change(set)?.volume),
            may_stay: true,
            ..request
        };
        return Box::pin(migrate(runner, set, pod, &request, interrupt)).await;
    }
    if request.to.is_some() {
        let message = "--to needs one member: all members stay on their nodes";
        return Err(Failure::new(FailureKind::Usage, message));
    }
    let change = |set: &Workload| {
        Ok(StorageChange {
            copy: request.copy.clone(),
            ..volumes.change(set)?
        })
    };
    resize::change_sets(runner, &target, RestartKind::Migration, change).await
}

/// Without replicas, that is the only member that has left a PVC.
async fn member_to_move(runner: Runner<'_>, target: &Target) -> Result<PodName, Failure> {
    let set = target.set()?;
    if target.member.is_some() || set.replicas > 0 {
        return target.one_member();
    }
    let snapshot = runner.reader_for(target).read().await?;
    match &snapshot.stopped_members(set)[..] {
        [only] => Ok(only.clone()),
        [] => target.one_member(),
        several => {
            let message = format!("{} has the PVCs of {}", set.display(), few(several));
            Err(Failure::new(FailureKind::Usage, message).hint("pass one of these members"))
        }
    }
}

/// Reads the state once the pods have ended that `kubectl scale` has just stopped.
async fn read_when_stopped(
    runner: Runner<'_>,
    reader: &Reader<'_>,
    pod: &PodName,
) -> Result<Snapshot, Failure> {
    let started = Instant::now();
    let mut progress = None;
    loop {
        let snapshot = reader.read().await?;
        let situation = reader.situation(&snapshot)?;
        let ending = planner::ending_users(&situation, pod);
        let grace = Duration::from_secs(situation.set_of(pod.as_str()).grace_seconds().into());
        if ending.is_empty() || started.elapsed() > grace + STOP_MARGIN {
            return Ok(snapshot);
        }
        let waiting = format!("waiting for {} to end", few(&ending));
        progress.get_or_insert_with(|| runner.context.ui.progress(&waiting));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// The failure for the name of a node; `None` unless the word is known to be one.
async fn as_node(word: &str, cluster: &Cluster) -> Option<Failure> {
    let node = NodeName::typed(word);
    let drain = |flag| kubectl(&format!("stateful drain {{}}{flag}"), &[&node]);
    let nodes = cluster.names::<Node>(&Scope::All).await.ok()?;
    if !nodes.contains(&node.0) {
        return None;
    }
    Some(
        Failure::new(
            FailureKind::Usage,
            format!("{node} is a node, and `migrate` moves a member"),
        )
        .hint(text!("for a reboot: {}", drain("")))
        .hint(text!("to move all data off it: {}", drain(" --for-good"))),
    )
}

/// Continues with the migration that follows the switchover of `plan`.
pub(super) async fn resume(
    runner: Runner<'_>,
    plan: &Plan,
    pod: &PodName,
    options: &MigrateOptions,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let settings = runner.settings.continuing_with(plan, options);
    let request = Migrate {
        to: options.to.clone(),
        strategy: options.strategy,
        volume: options.volume.clone(),
        may_stay: options.volume.is_some(),
        copy: options.copy.clone(),
        ..settings.migration()
    };
    let target = Target::of(&plan.workload, runner.context, runner.cluster).await?;
    Box::pin(migrate(
        runner.with(&settings),
        target.set()?,
        pod,
        &request,
        interrupt,
    ))
    .await
}

/// A primary switches over first, unless its migration would be refused afterwards.
async fn migrate(
    runner: Runner<'_>,
    set: &Workload,
    pod: &PodName,
    request: &Migrate,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let reader = &runner.reader(&WorkloadRef::of(set)).with_attachments(true);
    let member = Member {
        runner,
        reader,
        pod,
    };
    let snapshot = read_when_stopped(runner, reader, pod).await?;
    let Some(successor) = planner::successor(&reader.situation(&snapshot)?, pod, request) else {
        return member.run(set, request).await;
    };
    let as_replica = Migrate {
        is_demoted_first: true,
        ..request.clone()
    };
    // If the migration would be refused, its own plan reports why.
    let Ok(preview) = member.plan(&snapshot, &as_replica).await else {
        return member.run(set, request).await;
    };

    let journals = &mut runner.journals(WorkloadRef::of(set)).await;
    let runs = [Remaining::all(&preview)];
    let clearance = Box::pin(runner.preflight(&runs, &request.overrides, journals)).await?;
    let (ui, goal) = (&runner.context.ui, &preview.goal);
    ui.status(&format!(
        "{pod} is the primary. Two plans follow: switchover to {successor}, then {goal}"
    ));
    if !runner.settings.applies_changes() {
        for note in &clearance.notes {
            ui.status(&text!("{goal}: {}", note));
        }
    }

    let switchover = Task::Switchover {
        from: pod.clone(),
        to: successor,
        options: Box::new(runner.settings.options_of(request)),
    };
    let mut tasks = Tasks {
        runner,
        reader: reader.clone(),
        request,
        queue: vec![switchover, Task::Migration(pod.clone())],
        consent: None,
    };
    runner.drive(&mut tasks, journals, interrupt).await
}
