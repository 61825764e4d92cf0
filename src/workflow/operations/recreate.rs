//! `recreate`: applies the immutable fields of manifests while the pods keep running.

use super::diff::Compared;
use super::restart;
use crate::analyze::diff::SetDiff;
use crate::archive::Documents;
use crate::cluster::Scope;
use crate::collect::{Probing, ReadRequest, read_specs, read_statefulsets};
use crate::execute::Interrupt;
use crate::execute::effects::recreate;
use crate::failure::{Failure, FailureKind};
use crate::journal::JournalLocation;
use crate::model::{Manifests, Namespace, Severity, Workload, new_labels};
use crate::phrase::{few, kubectl, text};
use crate::plan::{Plan, SetChange, WorkloadRef};
use crate::planner::recreate::{self as planner, NO_ROLLBACK, Recreate};
use crate::view::{self, Screen};
use crate::workflow::hints::resume_hint;
use crate::workflow::manifests::{ManifestFiles, decode_manifests};
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Wanted, deleted_by_runs, no_controller};

/// Recreates each StatefulSet whose immutable fields differ in the `documents` of these files.
pub(crate) async fn run(
    runner: Runner<'_>,
    names: &[Name],
    files: &ManifestFiles,
    documents: Documents,
) -> Result<(), Failure> {
    let context = runner.context;
    if runner.settings.journal == JournalLocation::Local {
        let message = "only this machine could create the StatefulSet again after an interruption";
        return Err(Failure::refused(message).hint("omit --journal local"));
    }
    let (namespace, manifests) =
        decode_manifests(context, documents, runner.cluster.default_namespace())?;
    let read = few(&manifests.sources.files);
    context.ui.status(&format!("read {read}"));
    let job = Job {
        runner,
        files,
        namespace: &namespace,
        manifests: &manifests,
    };

    let mut has_changed = false;
    for set in job.running_sets(names).await? {
        has_changed |= Box::pin(job.recreate(&set)).await?;
    }
    if !has_changed {
        context.nothing_to_do(&text!(
            "nothing to do: the API server accepts these StatefulSets as they are"
        ));
    } else if runner.settings.applies_changes() {
        Box::pin(job.judge_upgrade()).await?;
    }
    Ok(())
}

/// One call of `recreate`.
struct Job<'a> {
    runner: Runner<'a>,
    files: &'a ManifestFiles,
    namespace: &'a Namespace,
    manifests: &'a Manifests,
}

impl Job<'_> {
    /// The selected StatefulSets that are both in the manifests and in the cluster.
    async fn running_sets(&self, names: &[Name]) -> Result<Vec<Workload>, Failure> {
        let Runner {
            context, cluster, ..
        } = self.runner;
        let usage = |message: String| Failure::new(FailureKind::Usage, message);
        let scope = &Scope::One(self.namespace.clone());
        let mut sets = read_statefulsets(cluster, scope).await?.workloads;
        let mut selected = Vec::new();
        for name in names {
            let (databases, _) = name.meaning(&sets, Wanted::Database)?;
            if databases.is_empty() || self.manifests.set(name.name.as_str()).is_some() {
                selected.push(name.name.0.clone());
                continue;
            }
            let own = sets
                .iter()
                .filter(|set| databases.iter().any(|one| set.is_called(one)));
            selected.extend(own.map(|set| set.meta.name.clone()));
        }
        let wanted: Vec<&String> = if names.is_empty() {
            self.manifests.specs.keys().collect()
        } else {
            selected.iter().collect()
        };
        if let Some(name) = wanted
            .iter()
            .find(|name| self.manifests.set(name).is_none())
        {
            return Err(usage(format!(
                "the manifests do not have statefulset/{name}"
            )));
        }
        if wanted.is_empty() {
            return Err(usage("the manifests have no StatefulSet".to_owned()));
        }

        sets.retain(|set| wanted.contains(&&set.meta.name));
        if sets.len() < wanted.len() {
            let deleted = deleted_by_runs(context, cluster, scope).await;
            let is_missing = |set: &&WorkloadRef| {
                wanted.contains(&&set.name.0) && sets.iter().all(|one| one.name() != set.name)
            };
            if let Some(set) = deleted.iter().find(is_missing) {
                return Err(no_controller(set));
            }
        }
        if sets.is_empty() {
            let message = format!(
                "statefulset/{} not found in namespace {}",
                few(&wanted),
                self.namespace
            );
            return Err(usage(message).hint("render the manifests with the name of the release"));
        }
        Ok(sets)
    }

    /// Returns whether the StatefulSet needed a recreation.
    async fn recreate(&self, set: &Workload) -> Result<bool, Failure> {
        let runner = self.runner;
        let workload = WorkloadRef::of(set);
        let journals = runner.journals(workload.clone()).await;
        runner.ensure_no_unfinished_run(&journals, None).await?;
        if !self.needs_recreation(set).await? {
            return Ok(false);
        }

        let build_plan = async || Box::pin(self.plan(&workload)).await;
        let Some(plan) = Box::pin(runner.plan_and_run(journals, build_plan)).await? else {
            return Ok(true);
        };

        let new = self.require_recreated(&plan).await?;
        if let Some(rolling) = plan.rolling() {
            let workload = WorkloadRef::of(&new);
            let hint = text!(
                "the StatefulSet is recreated, but its pods must still restart: {}",
                resume_hint(&workload, JournalLocation::Cluster)
            );
            let journals = &mut runner.journals(workload).await;
            let interrupt = &Interrupt::default();
            let restart = restart::resume(runner, None, &plan, rolling, journals, interrupt);
            Box::pin(restart).await.map_err(|failure| {
                if failure.kind != FailureKind::Refused {
                    return failure;
                }
                Failure {
                    kind: FailureKind::Stopped,
                    message: text!(
                        "the restart has not begun: {}",
                        failure.cause.as_ref().unwrap_or(&failure.message)
                    ),
                    ..failure.hint(hint)
                }
            })?;
        }
        Ok(true)
    }

    /// Says whether the upgrade may follow. A switchover may have added a problem.
    async fn judge_upgrade(&self) -> Result<(), Failure> {
        let context = self.runner.context;
        let mut diffs = self.diffs().await?;
        for diff in &mut diffs {
            diff.findings
                .retain(|one| one.severity == Severity::Critical);
        }
        diffs.retain(|diff| !diff.findings.is_empty());
        if diffs.is_empty() {
            context.ui.status(
                "the StatefulSets have the immutable fields of the manifests now; the API server \
                 has not seen their other objects",
            );
            context.ui.status(&format!("next, {NO_ROLLBACK}"));
            return Ok(());
        }

        let screen = Screen {
            colour: false,
            ..context.ui.stderr_screen()
        };
        Err(Failure {
            details: view::diff::diffs(&diffs, &screen),
            ..Failure::new(
                FailureKind::Findings,
                "the recreation is done, but DO NOT upgrade yet",
            )
        })
    }

    /// What an upgrade to the manifests would do now.
    async fn diffs(&self) -> Result<Vec<SetDiff>, Failure> {
        let Runner {
            context, cluster, ..
        } = self.runner;
        let queries = &self.runner.settings.queries;
        let request = &ReadRequest {
            probe: Probing::Within(queries.timeout_for_change()),
            ..queries.request(Scope::One(self.namespace.clone()), None)
        };
        let (namespace, manifests) = (self.namespace.clone(), self.manifests.clone());
        let compared = Compared::read(cluster, request, namespace, manifests, context).await?;
        Ok(compared.diffs(
            self.files,
            &queries.criteria(),
            queries.container.as_deref(),
        ))
    }

    async fn needs_recreation(&self, set: &Workload) -> Result<bool, Failure> {
        let specs = read_specs(self.runner.cluster, self.namespace).await?;
        let spec = specs.get(&(self.namespace.clone(), set.meta.name.clone()));
        Ok(spec.is_some_and(|spec| planner::is_needed(self.manifests, set, spec)))
    }

    async fn plan(&self, workload: &WorkloadRef) -> Result<Plan, Failure> {
        let Runner {
            cluster, settings, ..
        } = self.runner;
        let reader = self.runner.reader(workload).with_usage(false);
        let snapshot = &reader.read().await?;
        let situation = &reader.situation(snapshot)?;
        let old = situation.set_of(workload.name.as_str());

        let specs = &read_specs(cluster, self.namespace).await?;
        let old_spec = specs.get(&(self.namespace.clone(), old.meta.name.clone()));
        let Some((old_spec, (new, new_spec))) = old_spec.zip(self.manifests.set(&old.meta.name))
        else {
            return Err(Failure::refused(format!("{} was deleted", old.display())));
        };
        let mut competitors = Vec::new();
        for labels in [&old.template.labels, &new_labels(old, new)] {
            competitors.extend(recreate::competing_controllers(cluster, workload, labels).await?);
        }
        competitors.sort();
        competitors.dedup();

        let request = Recreate {
            manifests: self.manifests,
            old_spec,
            new,
            new_spec,
            namespace: &recreate::read_selections(cluster, self.namespace).await?,
            competitors: &competitors,
            overrides: &settings.overrides(),
            unverified: settings.unverified,
        };
        let decision = planner::decide(situation, &request)
            .map_err(|refusal| self.runner.refused(refusal, situation))?;
        let change = SetChange::Fields(Box::new(decision.change.clone()));
        let recreation = recreate::read(cluster, workload, change).await?;

        let upgrade = &self.diffs().await?;
        let (id, now) = self.runner.stamp();
        Ok(decision.into_plan(situation, &recreation, (new, upgrade), id, now))
    }

    /// Reads the new StatefulSet, and fails unless it has the fields of the manifests and its pods
    /// are as planned.
    async fn require_recreated(&self, plan: &Plan) -> Result<Workload, Failure> {
        let name = &plan.workload.name;
        let stopped = |message: String| Failure::new(FailureKind::Stopped, message);
        let scope = &Scope::One(self.namespace.clone());
        let sets = read_statefulsets(self.runner.cluster, scope)
            .await?
            .workloads;
        let Some(new) = sets.into_iter().find(|set| set.name() == *name) else {
            return Err(stopped(format!("statefulset/{name} was deleted")));
        };
        if self.needs_recreation(&new).await? {
            return Err(stopped(format!(
                "statefulset/{name} has its old fields again: another user or controller created \
                 it first, or the API server refused the new one"
            )));
        }

        let is_outdated = new.status.updated < new.status.replicas;
        if new.is_rollout_frozen() && is_outdated && plan.rolling().is_none() {
            let rollout = kubectl("stateful rollout {} -n {}", &[name, self.namespace]);
            let message = format!(
                "statefulset/{name} is recreated, but a webhook or another user changed its pod \
                 template: it keeps OnDelete, so no pod has restarted"
            );
            return Err(
                stopped(message).hint(text!("{} shows the difference, and applies it", rollout))
            );
        }
        Ok(new)
    }
}
