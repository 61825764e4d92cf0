//! Reads the database that a command changes, with all related objects.

use std::cell::Cell;

use crate::analyze::group_by_objects;
use crate::cluster::{Cluster, Scope};
use crate::collect::{
    Collected, Keep, Probing, ReadRequest, SHORT_PROBE_TIMEOUT, compare_members, forget_timeouts,
    probe_members, read_cluster, read_part, survey_members,
};
use crate::engine_api::Places;
use crate::failure::{Failure, FailureKind};
use crate::model::{Command, Namespace, Snapshot, Workload, WorkloadName};
use crate::phrase::{list, text};
use crate::plan::{RequiredReads, RollingRestart, WorkloadRef};
use crate::planner::Situation;
use crate::workflow::context::Context;
use crate::workflow::hints::RBAC_HINT;
use crate::workflow::settings::Queries;

/// Reads one database, and analyses it from one of its StatefulSets.
#[derive(Clone)]
pub(crate) struct Reader<'a> {
    context: &'a Context,
    cluster: &'a Cluster,
    pub(crate) queries: Queries,
    namespace: Namespace,
    /// The name of the StatefulSet, or of its database.
    pub(crate) name: WorkloadName,
    /// Whether VolumeAttachments are read, too.
    attachments: bool,
    /// Whether the kubelets are queried for the usage of volumes.
    usage: bool,
    /// Whether the files of the members are looked at.
    surveys: bool,
    /// How the members are asked for their settings; with those, for the preconditions of a plan.
    configuration: Option<Places>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(
        context: &'a Context,
        cluster: &'a Cluster,
        queries: Queries,
        set: &WorkloadRef,
    ) -> Self {
        Self {
            context,
            cluster,
            queries,
            namespace: set.namespace.clone(),
            name: set.name.clone(),
            attachments: false,
            usage: true,
            surveys: true,
            configuration: Some(Places::Exact),
        }
    }

    /// The same database, from another of its StatefulSets.
    pub(crate) fn named(&self, name: WorkloadName) -> Self {
        Self {
            name,
            ..self.clone()
        }
    }

    pub(crate) fn with_attachments(self, attachments: bool) -> Self {
        Self {
            attachments,
            ..self
        }
    }

    pub(crate) fn with_usage(self, usage: bool) -> Self {
        Self { usage, ..self }
    }

    /// A plan that ends a pod needs them, unless writes wait for it.
    pub(crate) fn with_surveys(self, surveys: bool) -> Self {
        Self { surveys, ..self }
    }

    /// Asks the members for nothing but their roles.
    pub(crate) fn for_roles(self) -> Self {
        Self {
            usage: false,
            surveys: false,
            configuration: None,
            ..self
        }
    }

    pub(crate) async fn read(&self) -> Result<Snapshot, Failure> {
        Ok(Box::pin(self.collect()).await?.snapshot)
    }

    /// Like [`Self::read`], without a long wait for the failed primary, now or in the next reads:
    /// clients cannot write meanwhile. If several members are silent, some may only be slow.
    pub(crate) async fn read_for_failover(&self) -> Result<Snapshot, Failure> {
        let mut hurried = self.clone();
        let timeout = self.queries.timeout_for_change().min(SHORT_PROBE_TIMEOUT);
        hurried.queries.probe_timeout = Some(timeout);
        let snapshot = hurried.read().await?;

        let unresponsive = self.situation(&snapshot)?.unresponsive();
        if unresponsive.len() > 1 && forget_timeouts(self.cluster, &snapshot) {
            return self.read().await;
        }
        Ok(snapshot)
    }

    /// Like [`Self::read`], so that more can be added.
    pub(crate) async fn collect(&self) -> Result<Collected, Failure> {
        let Self {
            context, cluster, ..
        } = *self;
        let request = self.request();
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
            read_cluster(cluster, &request, Keep::Nothing, now, &report_progress).await?;
        probe_members(cluster, &request, &mut collected, &report_progress).await;
        if request.preconditions {
            let snapshot = &mut collected.snapshot;
            Box::pin(compare_members(cluster, &request, snapshot)).await;
        }
        if self.surveys {
            progress.set("looking at the files of the members");
            let snapshot = &mut collected.snapshot;
            Box::pin(survey_members(cluster, &request, snapshot, |_| true)).await;
        }
        drop(progress);
        if let Some(skipped) = collected.snapshot.skipped.first() {
            return Err(Failure::refused(skipped.to_string()));
        }

        let mut probes = collected.snapshot.probes.iter();
        if let Some(permission) = probes.find_map(|probe| probe.obstacle.as_ref()?.permission()) {
            let message =
                format!("missing permission to {permission}, so the members cannot be queried");
            return Err(Failure::unchanged(FailureKind::Unreachable, message).hint(RBAC_HINT));
        }
        Ok(collected)
    }

    /// Reads only the StatefulSets of an earlier snapshot and their pods.
    pub(crate) async fn read_pods(&self, earlier: &Snapshot) -> Result<Snapshot, Failure> {
        let names = earlier.workloads.iter().map(Workload::name).collect();
        let request = ReadRequest {
            names,
            ..self.request()
        };
        let reads = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        Ok(read_part(self.cluster, &request, reads, None, (self.context.now)()).await?)
    }

    pub(crate) fn request(&self) -> ReadRequest {
        ReadRequest {
            names: vec![self.name.clone()],
            probe: Probing::Repeatedly(self.queries.timeout_for_change()),
            configuration: self.configuration,
            preconditions: self.configuration.is_some(),
            usage: self.usage,
            attachments: self.attachments,
            ..self
                .queries
                .request(Scope::One(self.namespace.clone()), None)
        }
    }

    /// Analyses the StatefulSet. Fails if no object shows which StatefulSets its database has.
    pub(crate) fn situation<'s>(
        &'s self,
        snapshot: &'s Snapshot,
    ) -> Result<Situation<'s>, Failure> {
        let sets = self.set_in(snapshot).map(|set| snapshot.database_of(set));
        if let Some(sets) = sets
            && let Some(confirmation) = Command::confirm_database(&sets)
        {
            return Err(inferred_database(&sets, &confirmation));
        }
        self.any_situation(snapshot)
    }

    fn set_in<'s>(&self, snapshot: &'s Snapshot) -> Option<&'s Workload> {
        snapshot
            .workloads
            .iter()
            .find(|set| set.meta.name == self.name.0)
            .or(snapshot.workloads.first())
    }

    /// Like [`Self::situation`], also for a database that can only be shown.
    pub(crate) fn any_situation<'s>(
        &'s self,
        snapshot: &'s Snapshot,
    ) -> Result<Situation<'s>, Failure> {
        let uid = self
            .set_in(snapshot)
            .map_or_default(|workload| workload.meta.uid.clone());
        Situation::new(
            snapshot,
            &uid,
            self.queries.container.as_deref(),
            &self.queries.criteria(),
        )
        .ok_or_else(|| {
            Failure::new(
                FailureKind::Usage,
                format!("statefulset/{} not found", self.name),
            )
        })
    }
}

/// Removes the StatefulSets that only the answers of repaired members have added to the database of
/// a rollout, so that it can restore the update strategy. While a ready pod is still to be
/// replaced, they stay, and [`Reader::situation`] refuses: they may depend on that pod.
pub(crate) fn keep_planned_sets(snapshot: &mut Snapshot, rolling: &RollingRestart) {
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
