//! The StatefulSet that a command changes.

use std::cell::Cell;
use std::time::Duration;

use super::Context;
use super::change::{Change, ChangeArgs, RBAC_HINT};
use super::engine_args::EngineArgs;
use super::journal_args::resume_hint;
use super::names::{find_one, look_elsewhere};
use crate::analyze::{Criteria, group_by_objects};
use crate::cluster::{Cluster, ClusterError, Scope};
use crate::collect::{
    Collected, Keep, Probing, ReadRequest, SHORT_PROBE_TIMEOUT, forget_timeouts, probe_members,
    read_cluster, read_part, read_statefulsets, survey_members,
};
use crate::engine::Places;
use crate::execute::PROBE_TIMEOUT;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, unfinished_recreations};
use crate::model::{Command, Namespace, Obstacle, PodName, Snapshot, Workload, WorkloadName};
use crate::phrase::{kubectl, list, text};
use crate::plan::{Plan, RequiredReads, RollingRestart, Timeout, WorkloadRef};
use crate::planner::Situation;

/// The flags of every command that makes a plan.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct PlanArgs {
    /// Allow operations that were never tested on a real cluster of this engine
    #[arg(long)]
    unverified: bool,
    /// Take CSI snapshots of the volumes before the first change, and print how to restore them
    #[arg(long)]
    snapshot: bool,
    #[command(flatten)]
    pub(super) engine: EngineArgs,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

impl PlanArgs {
    /// The change that a plan is made for.
    pub(super) fn change<'a>(&'a self, context: &'a Context, cluster: &'a Cluster) -> Change<'a> {
        let unverified = self.unverified;
        let probe_timeout = self.engine.probe_timeout();
        Change {
            unverified,
            snapshot: self.snapshot,
            ..self.change.begin(context, cluster, probe_timeout)
        }
    }
}

/// The timeout of a step that the user sets: at least one second.
pub(super) fn to_timeout(time: Duration) -> Timeout {
    Timeout::seconds(time.as_secs().max(1))
}

/// The input for planning a change: one StatefulSet with all related objects.
#[derive(Clone)]
pub(super) struct PlanInput {
    /// The name of the StatefulSet.
    pub(super) name: WorkloadName,
    /// Its namespace; `None` for the one of the command line.
    pub(super) namespace: Option<Namespace>,
    /// The timeout of each query to a database.
    pub(super) probe_timeout: Duration,
    /// The container given with `--container`.
    pub(super) container: Option<String>,
    /// Whether VolumeAttachments are read, too.
    pub(super) attachments: bool,
    /// Whether the kubelets are queried for the usage of volumes.
    pub(super) usage: bool,
    /// Whether the files of the members are looked at. A plan that ends a pod needs that, unless
    /// writes wait for it.
    pub(super) surveys: bool,
}

impl PlanInput {
    /// The input of a command that continues after a run.
    pub(super) fn of(plan: &Plan) -> Self {
        Self {
            name: plan.workload.name.clone(),
            namespace: None,
            probe_timeout: plan.probe_timeout.map_or(PROBE_TIMEOUT, Timeout::duration),
            container: plan.container.clone(),
            attachments: false,
            usage: true,
            surveys: true,
        }
    }

    /// Reads the StatefulSet with all related objects.
    pub(super) async fn read(
        &self,
        context: &Context,
        cluster: &Cluster,
        criteria: &Criteria,
    ) -> Result<Snapshot, Failure> {
        Ok(self.collect(context, cluster, criteria).await?.snapshot)
    }

    /// Like [`Self::read`], without a long wait for the failed primary, now or in the next reads:
    /// clients cannot write meanwhile. If several members are silent, some may only be slow.
    pub(super) async fn read_for_failover(
        &self,
        context: &Context,
        cluster: &Cluster,
        criteria: &Criteria,
    ) -> Result<Snapshot, Failure> {
        let hurried = Self {
            probe_timeout: self.probe_timeout.min(SHORT_PROBE_TIMEOUT),
            ..self.clone()
        };
        let snapshot = hurried.read(context, cluster, criteria).await?;

        let unresponsive = self.situation(&snapshot, criteria)?.unresponsive();
        if unresponsive.len() > 1 && forget_timeouts(cluster, &snapshot) {
            return self.read(context, cluster, criteria).await;
        }
        Ok(snapshot)
    }

    /// Like [`Self::read`], so that more can be added.
    pub(super) async fn collect(
        &self,
        context: &Context,
        cluster: &Cluster,
        criteria: &Criteria,
    ) -> Result<Collected, Failure> {
        let request = self.request(context, cluster, criteria)?;
        let progress = context.ui.progress("reading objects from the API server");
        let has_reported_wait = Cell::new(context.ui.shows_progress());
        let report_progress = |message: &str| {
            progress.set(message);
            // A log has no progress line.
            if let Some(slow) = cluster.slowest_request()
                && !has_reported_wait.replace(true)
            {
                context.ui.status(&slow);
            }
        };
        let now = (context.now)();
        let mut collected =
            match read_cluster(cluster, &request, Keep::Nothing, now, &report_progress).await {
                Err(missing @ ClusterError::NotFound(_)) if self.namespace.is_none() => {
                    return Err(look_elsewhere(missing.into(), &self.name, context, cluster).await);
                }
                collected => collected?,
            };
        probe_members(cluster, &request, &mut collected, &report_progress).await;
        if self.surveys {
            progress.set("looking at the files of the members");
            Box::pin(survey_members(cluster, &request, &mut collected.snapshot)).await;
        }
        drop(progress);
        if let Some(skipped) = collected.snapshot.skipped.first() {
            return Err(Failure::refused(skipped.to_string()));
        }

        if collected
            .snapshot
            .probes
            .iter()
            .any(|probe| probe.obstacle == Some(Obstacle::Forbidden))
        {
            let message =
                "missing permission to create pods/exec, so the members cannot be queried";
            return Err(Failure::unchanged(FailureKind::Unreachable, message).hint(RBAC_HINT));
        }
        Ok(collected)
    }

    /// Reads only the StatefulSets of an earlier snapshot and their pods.
    pub(super) async fn read_pods(
        &self,
        context: &Context,
        cluster: &Cluster,
        criteria: &Criteria,
        earlier: &Snapshot,
    ) -> Result<Snapshot, Failure> {
        let names = earlier.workloads.iter().map(Workload::name).collect();
        let request = ReadRequest {
            names,
            ..self.request(context, cluster, criteria)?
        };
        let reads = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        Ok(read_part(cluster, &request, reads, None, (context.now)()).await?)
    }

    pub(super) fn request(
        &self,
        context: &Context,
        cluster: &Cluster,
        criteria: &Criteria,
    ) -> Result<ReadRequest, Failure> {
        let scope = match &self.namespace {
            Some(namespace) => Scope::One(namespace.clone()),
            None => context.one_namespace(cluster)?,
        };
        Ok(ReadRequest {
            scope,
            hooks: true,
            names: vec![self.name.clone()],
            labels: None,
            node: None,
            probe: Probing::Repeatedly(self.probe_timeout),
            configuration: Some(Places::Exact),
            preconditions: true,
            rejected_logins: None,
            usage: self.usage,
            attachments: self.attachments,
            container: self.container.clone(),
            engine: criteria.engine.clone(),
        })
    }

    /// Analyses the StatefulSet.
    ///
    /// # Errors
    /// If it no longer exists, or if no object shows which StatefulSets its database has.
    pub(super) fn situation<'s>(
        &'s self,
        snapshot: &'s Snapshot,
        criteria: &Criteria,
    ) -> Result<Situation<'s>, Failure> {
        let sets = self.named(snapshot).map(|set| snapshot.database_of(set));
        if let Some(sets) = sets
            && let Some(confirmation) = Command::confirm_database(&sets)
        {
            return Err(inferred_database(&sets, &confirmation));
        }
        self.any_situation(snapshot, criteria)
    }

    fn named<'s>(&self, snapshot: &'s Snapshot) -> Option<&'s Workload> {
        snapshot
            .workloads
            .iter()
            .find(|set| set.meta.name == self.name.0)
            .or(snapshot.workloads.first())
    }

    /// Like [`Self::situation`], also for a database that can only be shown.
    pub(super) fn any_situation<'s>(
        &'s self,
        snapshot: &'s Snapshot,
        criteria: &Criteria,
    ) -> Result<Situation<'s>, Failure> {
        let uid = self
            .named(snapshot)
            .map(|workload| workload.meta.uid.clone())
            .unwrap_or_default();
        Situation::new(snapshot, &uid, self.container.as_deref(), criteria).ok_or_else(|| {
            Failure::new(
                FailureKind::Usage,
                format!("statefulset/{} not found", self.name),
            )
        })
    }
}

/// Removes the StatefulSets that only the answers of repaired members have added to the database of
/// a rollout, so that it can restore the update strategy. While a ready pod is still to be
/// replaced, they stay, and [`PlanInput::situation`] refuses: they may depend on that pod.
pub(super) fn keep_planned_sets(snapshot: &mut Snapshot, rolling: &RollingRestart) {
    let mut databases = snapshot
        .workloads
        .iter()
        .filter_map(|set| set.database.as_ref());
    let is_inferred = databases.any(|database| database.is_inferred);
    let replaces_ready_pod = snapshot.pods.iter().any(|pod| {
        pod.is_ready()
            && rolling
                .pods
                .iter()
                .any(|planned| planned.uid == pod.meta.uid)
    });
    if !is_inferred || replaces_ready_pod || rolling.storage.is_some() {
        return;
    }

    snapshot
        .workloads
        .retain(|set| rolling.revisions.contains_key(&set.name()));
    for set in &mut snapshot.workloads {
        set.database = None;
    }
    group_by_objects(snapshot);
}

/// Locks and journals must cover the same StatefulSets in every state of the database.
fn inferred_database(sets: &[&Workload], confirmation: &Command) -> Failure {
    let names: Vec<&str> = sets.iter().map(|set| set.meta.name.as_str()).collect();
    let message = format!(
        "StatefulSets {} replicate, but are not declared as one database",
        list(&names)
    );
    Failure::refused(message)
        .hint(text!("confirm that once: {}", confirmation.line()))
        .hint("if they are separate databases, give each its own value")
}

impl Context {
    /// The StatefulSets that an unfinished run may have deleted. An error is only logged, because
    /// the result only explains why a StatefulSet is missing.
    pub(super) async fn deleted_by_runs(
        &self,
        cluster: &Cluster,
        scope: &Scope,
    ) -> Vec<WorkloadRef> {
        let Scope::One(namespace) = scope else {
            return Vec::new();
        };
        let found = unfinished_recreations(
            cluster,
            namespace,
            self.namespaces.journal_namespace().as_ref(),
        )
        .await;
        found
            .inspect_err(|why| self.ui.detail(&format!("the journals are unknown ({why})")))
            .unwrap_or_default()
    }

    /// The scope of a command that works in one namespace.
    pub(super) fn one_namespace(&self, cluster: &Cluster) -> Result<Scope, Failure> {
        if self.namespaces.all_namespaces {
            return Err(Failure::new(
                FailureKind::Usage,
                "this command works in one namespace: -A is not supported",
            ));
        }
        Ok(self.namespaces.scope(cluster))
    }
}

/// Finds the StatefulSet that has this name now. The name of a database with several ones is an
/// error.
pub(super) async fn find_workload(
    name: &WorkloadName,
    context: &Context,
    cluster: &Cluster,
) -> Result<Workload, Failure> {
    let mut sets = find_database(name, context, cluster).await?;
    if sets[0].meta.name != name.0 {
        return Err(several_sets(&sets));
    }
    Ok(sets.swap_remove(0))
}

/// Finds the StatefulSet to scale. The name of a database means the one with its replicas.
pub(super) async fn find_scaled(
    name: &WorkloadName,
    engine: &EngineArgs,
    criteria: &Criteria,
    context: &Context,
    cluster: &Cluster,
) -> Result<Workload, Failure> {
    let mut sets = find_database(name, context, cluster).await?;
    if sets[0].meta.name == name.0 {
        return Ok(sets.swap_remove(0));
    }
    let input = engine.plan_input(name);
    let snapshot = input.read(context, cluster, criteria).await?;
    let of_replicas = input.situation(&snapshot, criteria)?.set_of_replicas();
    of_replicas.cloned().ok_or_else(|| several_sets(&sets))
}

fn several_sets(sets: &[Workload]) -> Failure {
    let names: Vec<&str> = sets.iter().map(|set| set.meta.name.as_str()).collect();
    let message = format!(
        "{} has several StatefulSets: {}",
        sets[0].database_display(),
        list(&names)
    );
    Failure::new(FailureKind::Usage, message).hint("specify one of them")
}

/// Finds the StatefulSets of a database, by its name or that of one of them. A StatefulSet with
/// this name is returned first.
pub(super) async fn find_database(
    name: &WorkloadName,
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<Workload>, Failure> {
    let scope = context.one_namespace(cluster)?;
    let mut snapshot = read_statefulsets(cluster, &scope).await?;
    snapshot.select(|set| set.is_called(name));
    snapshot
        .workloads
        .sort_by_key(|set| set.meta.name != name.0);
    if !snapshot.workloads.is_empty() {
        return Ok(snapshot.workloads);
    }

    let deleted = context.deleted_by_runs(cluster, &scope).await;
    Err(match deleted.iter().find(|set| set.name == *name) {
        Some(set) => no_controller(set),
        None => look_elsewhere(not_found(name, &scope), name, context, cluster).await,
    })
}

/// The failure for a StatefulSet that a run has deleted, and has not created again.
pub(super) fn no_controller(set: &WorkloadRef) -> Failure {
    let message = format!(
        "statefulset/{} in {} is being recreated by an unfinished run: its pods have no controller",
        set.name, set.namespace
    );
    Failure::new(FailureKind::Locked, message).hint(resume_hint(set, JournalLocation::Cluster))
}

fn not_found(name: &WorkloadName, scope: &Scope) -> Failure {
    let in_namespace = match scope {
        Scope::All => String::new(),
        Scope::One(namespace) => format!(" in namespace {namespace}"),
    };
    Failure::new(
        FailureKind::Usage,
        format!("statefulset/{name} not found{in_namespace}"),
    )
    .unknown_name(name.as_str())
    .hint(text!(
        "{} lists the StatefulSets",
        kubectl("stateful status", &[])
    ))
}

/// Finds the StatefulSet that a word names, or the member. A name that could be both is refused.
pub(super) async fn find_member(
    word: &str,
    context: &Context,
    cluster: &Cluster,
) -> Result<(WorkloadName, Option<PodName>), Failure> {
    let sets = read_statefulsets(cluster, &context.one_namespace(cluster)?)
        .await?
        .workloads;
    let pod = word.strip_prefix("pod/").unwrap_or(word);
    let owner = sets.iter().find(|set| set.has_member(pod));
    match (owner, sets.iter().any(|set| set.is_called(&word.into()))) {
        (Some(_), true) => Err(Failure::new(
            FailureKind::Usage,
            format!("{word} is both a pod and a StatefulSet"),
        )
        .hint(format!("pass pod/{word} or sts/{word}"))),
        (Some(set), false) => Ok((set.name(), Some(pod.into()))),
        (None, _) => find_one(&[word.to_owned()], context, cluster).await,
    }
}
