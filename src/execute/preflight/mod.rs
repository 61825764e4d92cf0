//! Finds the obstacles to a plan before it stops anything. Nothing here changes the cluster.
//!
//! ```text
//! remaining   the effects that are still to come, their way back, and which of them must work
//! data        the data that the effects would lose
//! objects     the StatefulSets, pods and PVCs of the namespace
//! needs       what each effect needs from the cluster
//! admission   dry runs of the requests
//! admitted    the next pod of a member, with the changes of admission
//! config_maps the ConfigMaps that this pod requires
//! waiting     other workloads that lack pods
//! quota       a ledger of the pods and PVCs that come and go, and room for the journals
//! room        requests of pods against the capacity of nodes
//! owners      manifests and backups that rely on the binding of a volume
//! ```

mod admission;
mod admitted;
mod config_maps;
mod data;
mod needs;
mod objects;
mod owners;
mod quota;
mod remaining;
mod room;
mod usage;
mod waiting;

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use itertools::Itertools;

use super::effects::migrate::sub_path_note;
use crate::cluster::{Cluster, ClusterError};
use crate::collect::is_allowed;
use crate::journal::Journals;
use crate::model::{Objection, Rule};
use crate::phrase::Text;
use crate::plan::{Permission, Plan};
pub(crate) use admission::fence_denial;
pub(super) use admitted::is_oversized;
use objects::Objects;
pub(super) use objects::Set;
pub(crate) use remaining::Remaining;
use remaining::{Upcoming, Weight};
pub(super) use remaining::{checkpoint, checks_volume_users};

/// The preflight of one or more runs of a database.
pub(crate) struct Preflight<'a> {
    pub(crate) cluster: &'a Cluster,
    /// In the order of their execution.
    pub(crate) runs: &'a [Remaining<'a>],
    /// `None` if the journal is open already.
    pub(crate) journals: Option<&'a Journals<'a>>,
    pub(crate) now: fn() -> jiff::Timestamp,
}

/// The result of a preflight.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// The permissions without which the plan must not start. If there are any, nothing else was
    /// checked: the dry runs need them too.
    pub(crate) missing: Vec<Permission>,
    /// The other reasons why the plan must not start.
    pub(crate) obstacles: Vec<Objection>,
    /// The obstacles that do not refuse the plan.
    pub(crate) warnings: Vec<Objection>,
    /// The checks that could not be made this time, each with the reason.
    pub(crate) skipped: Vec<String>,
    /// The parts of the plan that only the run itself can try.
    pub(crate) untestable: Vec<String>,
    /// The side effects that only the admitted pods show.
    pub(crate) notes: Vec<Text>,
    pub(crate) bookings: Bookings,
}

/// What runs take from the quotas of their namespace, and give back, in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bookings(Vec<quota::Entry>);

impl Bookings {
    pub(crate) fn add(&mut self, later: &Self) {
        self.0.extend_from_slice(&later.0);
    }

    /// The quotas that are too small for the runs of several preflights, or why that is unknown.
    /// `last` is one of these runs.
    pub(crate) async fn obstacles(&self, cluster: &Cluster, last: &Plan) -> Vec<Objection> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let problems = match Objects::read(cluster, last, &[]).await {
            Ok(objects) => Box::pin(quota::check(cluster, last, &objects, &self.0)).await,
            Err(error) => vec![(Problem::unread(last, "quotas", &error), Weight::Required)],
        };
        let mut outcome = Outcome::default();
        for (problem, weight) in problems {
            outcome.add(problem, weight);
        }
        // Each preflight has judged the workloads that wait, and may have an override for them.
        outcome.obstacles.retain(|one| one.rule != Rule::NextPod);
        outcome.obstacles
    }
}

/// The result of a check that has not passed.
enum Problem {
    Obstacle(Box<Objection>),
    /// See [`Outcome::skipped`].
    Skipped(String),
    /// See [`Outcome::untestable`].
    Untestable(String),
}

impl From<Objection> for Problem {
    fn from(objection: Objection) -> Self {
        Self::Obstacle(Box::new(objection))
    }
}

impl Problem {
    /// A check that lacks an answer. The permissions that only the preflight uses are optional.
    fn unanswered(subject: &str, error: &ClusterError) -> Self {
        if matches!(error, ClusterError::Forbidden { .. }) {
            return Self::Skipped(format!("{subject} ({error})"));
        }
        Rule::NotRead
            .unknown(format!("cannot check {subject}: {error}"))
            .into()
    }

    /// A failed read of the preflight. Unlike a failed dry run, it does not show that a step would
    /// fail, so it must not prolong an outage.
    fn unread(plan: &Plan, subject: &str, error: &ClusterError) -> Self {
        if plan.ends_outage() {
            return Self::Skipped(format!("{subject} ({error})"));
        }
        Self::unanswered(subject, error)
    }
}

impl Outcome {
    fn add(&mut self, problem: Problem, weight: Weight) {
        match problem {
            Problem::Obstacle(objection) => match weight {
                Weight::Required => push_once(&mut self.obstacles, *objection),
                Weight::Advisory => push_once(&mut self.warnings, *objection),
            },
            Problem::Skipped(subject) => push_once(&mut self.skipped, subject),
            Problem::Untestable(subject) => push_once(&mut self.untestable, subject),
        }
    }

    /// All reasons why the plan must not go on.
    pub(super) fn into_objections(self) -> Vec<Objection> {
        let mut objections = self.obstacles;
        objections.extend(lack_of(&self.missing));
        objections
    }
}

fn push_once<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

pub(crate) fn lack_of(permissions: &[Permission]) -> Option<Objection> {
    if permissions.is_empty() {
        return None;
    }
    let names = permissions.iter().join(", ");
    Some(Rule::Condition.permanent(format!("missing permission to {names}")))
}

/// The other pods that use the PVCs which the steps replace. This part of the preflight sends no
/// dry run, so it is fast enough for a pause.
pub(super) async fn volume_users(
    cluster: &Cluster,
    run: Remaining<'_>,
) -> Result<Vec<Objection>, ClusterError> {
    let effects = run.effects();
    let objects = Objects::read(cluster, run.plan, &effects).await?;
    let mut demands = needs::of(&effects, &objects);
    demands.retain(|demand| matches!(demand.need, needs::Need::EndOfUse(..)));

    let mut outcome = Outcome::default();
    for trial in Box::pin(admission::try_all(cluster, &objects, &demands)).await {
        if let Some(problem) = trial.problem {
            outcome.add(problem, Weight::Required);
        }
    }
    Ok(outcome.into_objections())
}

impl Preflight<'_> {
    /// Makes all checks.
    ///
    /// # Errors
    /// If the permissions or the objects of the namespace cannot be read.
    pub(crate) async fn run(&self) -> Result<Outcome, ClusterError> {
        let mut outcome = self.permissions().await?;
        if !outcome.missing.is_empty() {
            return Ok(outcome);
        }
        Box::pin(self.check_data(&mut outcome)).await?;
        Box::pin(self.check_needs(outcome)).await
    }

    /// The obstacles to effects that are not sent, and so need no permissions.
    pub(super) async fn obstacles(&self) -> Result<Vec<Objection>, ClusterError> {
        Ok(Box::pin(self.check_needs(Outcome::default()))
            .await?
            .obstacles)
    }

    async fn check_needs(&self, mut outcome: Outcome) -> Result<Outcome, ClusterError> {
        let Some(first) = self.runs.first() else {
            return Ok(outcome);
        };

        let effects = self.effects();
        let objects = Objects::read(self.cluster, first.plan, &effects).await?;
        let mut demands = needs::of(&effects, &objects);
        let trials = Box::pin(admission::try_all(self.cluster, &objects, &demands)).await;
        admission::replace_estimates(&mut demands, &trials);

        let mut entries = Vec::new();
        for (demand, trial) in demands.iter().zip(trials) {
            entries.extend(quota::Entry::of(demand, trial.created));
            if let needs::Need::FileOwners(relocation) = &demand.need
                && let Some(pod) = objects.pod(relocation.member.as_str())
                && let Some(note) = sub_path_note(pod.json(), relocation)
            {
                push_once(&mut outcome.notes, note);
            }
            if let Some(problem) = trial.problem {
                outcome.add(problem, demand.weight);
            }
        }
        let (lack_of_quota, lack_of_room) = tokio::join!(
            Box::pin(quota::check(self.cluster, first.plan, &objects, &entries)),
            Box::pin(room::check(self.cluster, &objects, &demands, self.now)),
        );
        for (problem, weight) in lack_of_quota.into_iter().chain(lack_of_room) {
            outcome.add(problem, weight);
        }
        outcome.bookings = Bookings(entries);
        if let Some(journals) = self.journals {
            for problem in quota::check_journals(journals, self.runs).await {
                outcome.add(problem, Weight::Required);
            }
        }
        Ok(outcome)
    }

    /// Makes only the first check, which sends no dry run.
    ///
    /// # Errors
    /// If the permissions cannot be read.
    pub(crate) async fn permissions(&self) -> Result<Outcome, ClusterError> {
        let mut needed = BTreeMap::new();
        for upcoming in self.effects() {
            for permission in upcoming.effect.permissions() {
                let key = (permission, upcoming.plan.workload.namespace.clone());
                let weight = needed.entry(key).or_insert(upcoming.weight);
                *weight = upcoming.weight.max(*weight);
            }
        }
        // The StatefulSet controller usually creates the pod itself.
        for run in self.runs.iter().filter(|run| run.may_create_pod()) {
            let permission = Permission::new("create", "", "pods");
            let key = (permission, run.plan.workload.namespace.clone());
            needed.entry(key).or_insert(Weight::Advisory);
        }
        if let Some(journals) = self.journals {
            for permission in journals.permissions() {
                needed.insert((permission, journals.storage_namespace()), Weight::Required);
            }
        }

        let reviews = needed
            .keys()
            .map(|(permission, namespace)| is_allowed(self.cluster, namespace, permission));
        let answers = try_join_all(reviews).await?;

        let mut outcome = Outcome::default();
        let mut advisable = Vec::new();
        for (((permission, _), weight), is_granted) in needed.into_iter().zip(answers) {
            if is_granted {
                continue;
            }
            match weight {
                Weight::Required => outcome.missing.push(permission),
                Weight::Advisory => advisable.push(permission),
            }
        }
        outcome.warnings.extend(lack_of(&advisable));
        Ok(outcome)
    }

    fn effects(&self) -> Vec<Upcoming<'_>> {
        let mut effects = Vec::new();
        for run in self.runs {
            effects.extend(run.effects());
        }
        effects
    }
}
