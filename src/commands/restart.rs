//! `restart` and `rollout`: replace the pods of a database in the order of roles.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::Context;
use super::change::{Change, Rolling};
use super::names::find_one;
use super::namespace_args::parse_single_name;
use super::plan_input::{
    PlanArgs, PlanInput, find_database, find_member, keep_planned_sets, to_timeout,
};
use super::status::Size;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, ClusterError, parse_duration};
use crate::collect::{Diagnostics, Keep, read_diagnostics};
use crate::execute::Interrupt;
use crate::execute::effects::rollout;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{
    Allow, ClaimPolicy, ContainerState, Objection, Overrides, Phase, Pod, Revision, Snapshot,
    WorkloadName,
};
use crate::phrase;
use crate::plan::{Consent, Plan, RestartKind, Revert, RollingRestart, StorageChange, WorkloadRef};
use crate::planner::{self, Restart, Situation, select_pods};

/// How many lines of the log of a broken pod are shown, and how many changes of a template.
const SHOWN_LINES: usize = 5;

/// How long the controllers may take to follow a recreated StatefulSet.
const SETTLE_TIME: Duration = Duration::from_secs(60);

/// Arguments of `restart`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Restart the replicas one at a time, switch over, restart the old primary
  kubectl stateful restart db -n shop

  # Restart one member
  kubectl stateful restart db-1

  # Restart a primary that cannot switch over
  kubectl stateful restart db --allow downtime")]
pub struct RestartArgs {
    /// The StatefulSet, or the pod of one member: NAME, sts/NAME or pod/NAME
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    #[command(flatten)]
    pub(super) args: Args,
}

/// Arguments of `rollout`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Keep Kubernetes from restarting pods, before you change the template
  kubectl stateful rollout db --hold -n shop

  # Apply the changed template in the order of roles, or free a stuck rollout
  kubectl stateful rollout db -n shop

  # Go back to revision 1
  kubectl stateful rollout db --to-revision 1")]
pub struct RolloutArgs {
    /// The StatefulSet, its Helm release, or any of its pods
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// Only set the update strategy to OnDelete; the next `rollout` restores it
    #[arg(long, conflicts_with_all = ["canary", "to_revision"])]
    hold: bool,
    /// Stop after the first member; the next `rollout` continues
    #[arg(long)]
    canary: bool,
    /// Return to an earlier template: its number in `kubectl rollout history`, or the name
    #[arg(long, value_name = "REVISION")]
    to_revision: Option<String>,
    #[command(flatten)]
    pub(super) args: Args,
}

/// The flags of both commands.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) rolling: RollingArgs,
}

/// The flags of every command that restarts members in the order of roles.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RollingArgs {
    /// Maximum lag at which a replica counts as in sync, in bytes
    #[arg(
        long,
        value_name = "SIZE",
        value_parser = super::status::parse_size,
        default_value_t = Size(DEFAULT_MAX_LAG_BYTES)
    )]
    pub(super) max_lag: Size,
    /// Timeout of each step [default: depends on the step]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) step_timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// Restarts all members of a database, or one.
///
/// # Errors
/// If the restart is refused, stops or fails.
pub async fn restart(args: RestartArgs, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    let (name, member) = match &args.names[..] {
        [word] if word.starts_with("pod/") || !word.contains('/') => {
            find_member(word, context, &cluster).await?
        }
        names => (parse_single_name(names)?, None),
    };
    let kind = if member.is_some() {
        RestartKind::Member
    } else {
        RestartKind::Database
    };
    let select = |situation: &Situation<'_>, _: &Revisions| {
        let rolling = select_pods(situation, kind, member.as_ref(), None);
        if let Some(member) = &member
            && rolling.pods.is_empty()
        {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("pod/{member} not found"),
            ));
        }
        Ok(rolling)
    };
    Box::pin(args.args.rolling.start(
        context,
        &cluster,
        args.args.allow.overrides(),
        &name,
        false,
        select,
    ))
    .await
}

/// Applies the template of a database to its outdated pods.
///
/// # Errors
/// If the rollout is refused, stops or fails.
pub async fn rollout(args: RolloutArgs, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    let (name, _) = &find_one(&args.names, context, &cluster).await?;
    let kind = if args.hold || args.canary {
        RestartKind::Canary
    } else {
        RestartKind::Rollout
    };
    let select = |situation: &Situation<'_>, revisions: &Revisions| {
        let revert = match &args.to_revision {
            Some(word) => Some(find_revision(revisions, name, word)?),
            None => None,
        };
        let mut rolling = select_pods(situation, kind, None, revert);
        if args.hold {
            rolling.pods.clear();
        }
        Ok(rolling)
    };
    Box::pin(args.args.rolling.start(
        context,
        &cluster,
        args.args.allow.overrides(),
        name,
        true,
        select,
    ))
    .await
}

/// The revisions of the StatefulSets of a database, or why they cannot be read.
type Revisions = Result<Vec<(WorkloadName, Revision)>, ClusterError>;

impl RollingArgs {
    /// Changes the volumes of all members of a StatefulSet, and then its template.
    pub(super) async fn change_storage(
        &self,
        context: &Context,
        cluster: &Cluster,
        overrides: Overrides,
        kind: RestartKind,
        storage: StorageChange,
    ) -> Result<(), Failure> {
        let name = &storage.set.clone();
        let select = |situation: &Situation<'_>, _: &Revisions| {
            Ok(RollingRestart {
                storage: Some(storage),
                ..select_pods(situation, kind, None, None)
            })
        };
        Box::pin(self.start(context, cluster, overrides, name, false, select)).await
    }

    /// Reads the database, lets `select` choose the pods, and replaces them.
    async fn start(
        &self,
        context: &Context,
        cluster: &Cluster,
        overrides: Overrides,
        name: &WorkloadName,
        is_rollout: bool,
        select: impl FnOnce(&Situation<'_>, &Revisions) -> Result<RollingRestart, Failure>,
    ) -> Result<(), Failure> {
        let change = &self.plan.change(context, cluster);
        let input = &self.plan.engine.plan_input(name);
        let criteria = &self.plan.engine.criteria(self.max_lag.0);

        let sets: Vec<_> = find_database(name, context, cluster)
            .await?
            .iter()
            .map(WorkloadRef::of)
            .collect();
        let mut journals = context
            .journals(cluster, sets[0].clone(), &self.plan.change.journal_args)
            .await;
        journals.include(sets.clone());
        change.ensure_no_unfinished_run(&journals, None).await?;

        let revisions = if is_rollout {
            read_revisions(cluster, &sets).await
        } else {
            Ok(Vec::new())
        };
        let mut collected = input.collect(context, cluster, criteria).await?;
        let scope = context.one_namespace(cluster)?;
        read_diagnostics(
            cluster,
            &scope,
            criteria,
            Diagnostics::WithOutput,
            Keep::Nothing,
            &mut collected,
        )
        .await?;
        let snapshot = collected.snapshot;

        let situation = input.situation(&snapshot, criteria)?;
        let step_timeout = self.step_timeout.map(to_timeout);
        let mut rolling = RollingRestart {
            step_timeout,
            ..select(&situation, &revisions)?
        };
        let changes = template_changes(&snapshot, &rolling, &revisions);
        rolling.changes_startup = changes.iter().any(|(_, changes_startup)| *changes_startup);
        if !situation.is_ready() {
            let runs = journals
                .runs()
                .await
                .map_err(|error| super::journal_args::journal_failure(&error))?;
            rolling.last_promoted = runs
                .last_promotion()
                .and_then(|run| run.plan.new_primary())
                .cloned();
        }

        let restart = Restart { rolling, overrides };
        let mut findings = broken_pods(cluster, &situation, &snapshot).await;
        findings.extend(changes.into_iter().map(|(text, _)| text));
        let rolling = Rolling {
            change,
            input,
            criteria,
            restart,
            consent: None,
        };
        Box::pin(rolling.run(
            snapshot.clone(),
            findings,
            &mut journals,
            &Interrupt::default(),
        ))
        .await
    }
}

/// Continues the rolling restart that a finished run is a part of, with the flags of that run.
///
/// # Errors
/// If it is refused, stops or fails.
pub(super) async fn resume(
    change: &Change<'_>,
    consent: Option<Consent>,
    plan: &Plan,
    rolling: &RollingRestart,
    further_overrides: &[Allow],
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let change = &Change {
        unverified: plan.unverified,
        probe_timeout: plan.probe_timeout,
        ..*change
    };

    let name = rolling
        .storage
        .as_ref()
        .map_or(&plan.workload.name, |storage| &storage.set)
        .clone();
    if plan.statefulsets().all(|set| set.name != name) {
        return Err(Failure::new(
            FailureKind::Refused,
            format!("run {} refers to another database", plan.id),
        ));
    }

    let input = &PlanInput {
        name,
        ..PlanInput::of(plan)
    };
    let criteria = &Criteria {
        max_lag_bytes: plan.max_lag_bytes,
        engine: Some(plan.engine.clone()),
    };
    let words = plan
        .accepted
        .iter()
        .filter_map(|accepted| accepted.rule.allow())
        .chain(further_overrides.iter().copied());
    let mut restart = Restart {
        rolling: rolling.clone(),
        overrides: Overrides::Given(words.collect()),
    };
    let mut snapshot = input.read(change.context, change.cluster, criteria).await?;
    if plan.is_recreation() && rolling.storage.is_none() {
        snapshot = Box::pin(settle(change, input, criteria, snapshot, &mut restart)).await?;
    }
    keep_planned_sets(&mut snapshot, rolling);
    let rolling = Rolling {
        change,
        input,
        criteria,
        restart,
        consent,
    };
    Box::pin(rolling.run(snapshot, Vec::new(), journals, interrupt)).await
}

/// Waits until the PDBs and Services have noticed the StatefulSet of `recreate`, and gives its
/// revision to the restart, whose plan could not know it.
async fn settle(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    mut snapshot: Snapshot,
    restart: &mut Restart,
) -> Result<Snapshot, Failure> {
    let _progress = change.context.ui.progress("waiting for the controllers");
    let deadline = Instant::now() + SETTLE_TIME;
    loop {
        let situation = input.situation(&snapshot, criteria)?;
        let set = situation.set_of(input.name.as_str());
        let revision = set.status.update_revision.clone();
        restart.rolling.revisions.insert(set.name(), revision);
        // The recreation changes the spec once more, to restore the retention policy. Any further
        // change is another user's, whose template was not compared.
        let own_generation = 1 + i64::from(set.when_deleted == ClaimPolicy::Delete);
        restart.rolling.changes_startup =
            restart.rolling.kind.is_rollout() && set.generation > own_generation;
        let may_pass = planner::outline(&situation, restart)
            .is_err_and(|refusal| !refusal.objections.iter().any(Objection::is_lasting));
        if !may_pass || Instant::now() >= deadline {
            return Ok(snapshot);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        snapshot = input.read(change.context, change.cluster, criteria).await?;
    }
}

async fn read_revisions(cluster: &Cluster, sets: &[WorkloadRef]) -> Revisions {
    let mut found = Vec::new();
    for set in sets {
        for revision in rollout::revisions(cluster, set).await? {
            found.push((set.name.clone(), revision));
        }
    }
    Ok(found)
}

/// Finds the revision of `--to-revision`, with its StatefulSet. Each StatefulSet numbers its
/// revisions separately.
fn find_revision(
    revisions: &Revisions,
    name: &WorkloadName,
    word: &str,
) -> Result<(Revert, String), Failure> {
    let all = revisions.as_ref().map_err(Clone::clone)?;
    let is_named = all.iter().any(|(set, _)| set == name);
    let own = || all.iter().filter(|(set, _)| !is_named || set == name);
    if let [(set, revision)] = own()
        .filter(|(_, revision)| revision.is_called(word))
        .collect::<Vec<_>>()[..]
    {
        let images = revision.images();
        let later = all.iter().filter(|(own, other)| {
            own == set && other.number > revision.number && other.images() != images
        });
        let passed = later.map(|(_, other)| other.name.clone()).collect();
        return Ok((
            Revert {
                set: set.clone(),
                images,
                passed,
                from: None,
            },
            revision.name.clone(),
        ));
    }

    let known: Vec<String> = own()
        .map(|(_, revision)| format!("{} ({})", revision.name, revision.number))
        .collect();
    Err(Failure::new(
        FailureKind::Usage,
        format!("{word} does not name one revision of {name}"),
    )
    .hint(format!("its revisions are {}", phrase::list(&known))))
}

fn revision<'r>(revisions: &'r Revisions, name: &str) -> Option<&'r Revision> {
    revisions
        .iter()
        .flatten()
        .map(|(_, revision)| revision)
        .find(|revision| revision.name == name)
}

/// Describes how the revisions of the pods differ from the one that they get, each with whether
/// that may change how they start.
fn template_changes(
    snapshot: &Snapshot,
    rolling: &RollingRestart,
    revisions: &Revisions,
) -> Vec<(String, bool)> {
    if !rolling.kind.is_rollout() {
        return Vec::new();
    }

    let mut changes = Vec::new();
    for set in &snapshot.workloads {
        let Some(to) = rolling.revisions.get(&set.name()) else {
            continue;
        };
        let pods = snapshot.pods_of(&[set]);
        let current: BTreeSet<_> = pods.iter().filter_map(|pod| pod.revision()).collect();
        for from in current {
            if from != to {
                changes.push(template_change(revisions, from, to));
            }
        }
    }
    changes
}

/// Describes how two revisions differ, and returns whether pods may start differently.
fn template_change(revisions: &Revisions, from: &str, to: &str) -> (String, bool) {
    let both = revision(revisions, from).zip(revision(revisions, to));
    let mut changes = match (both, revisions) {
        (Some((from, to)), _) => from.changes(to),
        (None, Err(why)) => vec![format!("the changes are unknown ({why})")],
        (None, Ok(_)) => vec!["the changes are unknown (revision not found)".to_owned()],
    };
    if changes.len() > SHOWN_LINES {
        let hidden = changes.split_off(SHOWN_LINES);
        changes.push(format!("and {} more", hidden.len()));
    }

    let text = format!("from revision {from} to {to}: {}", changes.join("; "));
    let changes_startup = both.is_none_or(|(from, to)| !from.starts_like(to));
    (text, changes_startup)
}

/// Describes why pods are not ready, with the last lines of the log of the first one.
async fn broken_pods(
    cluster: &Cluster,
    situation: &Situation<'_>,
    snapshot: &Snapshot,
) -> Vec<String> {
    let pods = snapshot.pods_of(&situation.statefulsets().collect::<Vec<_>>());
    let mut unready = pods
        .into_iter()
        .filter(|pod| !pod.is_ready() && pod.meta.deleting.is_none());
    let Some(pod) = unready.next() else {
        return Vec::new();
    };
    let mut lines = Vec::from_iter(situation.problem_of(&pod.name()));
    lines.extend(last_log_lines(cluster, pod).await);
    lines.extend(unready.filter_map(|pod| situation.problem_of(&pod.name())));
    lines
}

/// The end of the log of a pod's first container that has started and is not ready.
async fn last_log_lines(cluster: &Cluster, pod: &Pod) -> Vec<String> {
    let has_log = |state: &&ContainerState| {
        !state.ready && (state.last_end.is_some() || !matches!(state.now, Phase::Waiting { .. }))
    };
    let Some(container) = pod.container_states.iter().find(has_log) else {
        return Vec::new();
    };

    let is_waiting = matches!(container.now, Phase::Waiting { .. });
    match cluster.log_tail(pod, &container.name, is_waiting).await {
        Ok(log) => {
            let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
            lines[lines.len().saturating_sub(SHOWN_LINES)..]
                .iter()
                .map(|line| format!("| {line}"))
                .collect()
        }
        Err(why) => vec![format!("its log is unknown ({why})")],
    }
}
