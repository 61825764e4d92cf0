//! `recreate`: applies the immutable fields of manifests while the pods keep running.

use std::cell::RefCell;

use super::change::{Change, ChangeArgs, run_id};
use super::diff::Compared;
use super::engine_args::EngineArgs;
use super::journal_args::resume_hint;
use super::manifest_args::ManifestArgs;
use super::namespace_args::parse_names;
use super::plan_input::PlanInput;
use super::{AllowArgs, Context};
use crate::analyze::diff::{self, Kind, Prediction};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, Scope};
use crate::collect::{Probing, read_specs, read_statefulsets};
use crate::execute::Interrupt;
use crate::execute::effects::recreate;
use crate::failure::{Failure, FailureKind};
use crate::journal::JournalLocation;
use crate::model::{
    Manifests, Namespace, SetSpecs, Severity, Snapshot, Workload, WorkloadName, new_labels,
};
use crate::phrase::{Text, few, kubectl, text};
use crate::plan::{Plan, SetChange, WorkloadRef};
use crate::planner::recreate::{self as planner, Recreate};
use crate::view::{self, Screen};

/// A rollback applies the old manifests, of which the API server then accepts all but the
/// StatefulSet.
const NO_ROLLBACK: &str = "upgrade without an automatic rollback (--atomic, --rollback-on-failure)";

/// Arguments of `recreate`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Apply what the API server rejects in the output of `helm template`; then upgrade
  kubectl stateful recreate -f upgrade.yaml -n shop

  # Only for one StatefulSet of a file
  kubectl stateful recreate db -f upgrade.yaml

  # Print the plan, and change nothing
  kubectl stateful recreate -f upgrade.yaml --dry-run")]
pub struct Args {
    /// The StatefulSets [default: all in the manifests that need it]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    manifests: ManifestArgs,
    #[command(flatten)]
    allow: AllowArgs,
    /// Allow operations that were never tested on a real cluster of this engine
    #[arg(long)]
    unverified: bool,
    #[command(flatten)]
    engine: EngineArgs,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

/// Recreates each StatefulSet whose immutable fields differ in the manifests.
///
/// # Errors
/// If the manifests cannot be read, or a recreation is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let names = parse_names(&args.names)?;
    if args.change.journal_args.location() == JournalLocation::Local {
        let message = "only this machine could create the StatefulSet again after an interruption";
        return Err(Failure::refused(message).hint("omit --journal local"));
    }
    let documents = args.manifests.read(&context.ui)?;
    if args.manifests.uses_stdin() {
        context.ui.ask_on_controlling_terminal();
    }
    let cluster = &Cluster::connect(&context.connect).await?;
    let (namespace, manifests) =
        context.decode_manifests(documents, cluster.default_namespace())?;
    let probe_timeout = args.engine.probe_timeout();
    let job = Job {
        change: &Change {
            unverified: args.unverified,
            ..args.change.begin(context, cluster, probe_timeout)
        },
        args: &args,
        namespace: &namespace,
        manifests: &manifests,
        criteria: &args.engine.criteria(DEFAULT_MAX_LAG_BYTES),
    };

    let mut has_changed = false;
    for set in job.running_sets(&names).await? {
        has_changed |= Box::pin(job.recreate(&set)).await?;
    }
    if !has_changed {
        context.nothing_to_do(&text!(
            "nothing to do: the API server accepts these StatefulSets as they are"
        ));
    } else if job.change.applies_changes() {
        Box::pin(job.judge_upgrade()).await?;
    }
    Ok(())
}

/// Says what a rollback to the old manifests would do after the recreation.
fn rollback_note(snapshot: &Snapshot, old: &Workload, new: &Workload) -> Text {
    let lost = diff::lost_by_rollback(snapshot, old, new);
    if lost.is_empty() {
        return text!("afterwards, {NO_ROLLBACK}: it would fail on this StatefulSet");
    }
    text!(
        "afterwards, {NO_ROLLBACK}: it would cut the clients of service/{} off",
        few(&lost)
    )
}

/// One call of `recreate`.
struct Job<'a> {
    change: &'a Change<'a>,
    args: &'a Args,
    namespace: &'a Namespace,
    manifests: &'a Manifests,
    criteria: &'a Criteria,
}

impl Job<'_> {
    /// The selected StatefulSets that are both in the manifests and in the cluster.
    async fn running_sets(&self, names: &[WorkloadName]) -> Result<Vec<Workload>, Failure> {
        let Change {
            context, cluster, ..
        } = *self.change;
        let usage = |message: String| Failure::new(FailureKind::Usage, message);
        let wanted: Vec<&String> = if names.is_empty() {
            self.manifests.specs.keys().collect()
        } else {
            names.iter().map(|name| &name.0).collect()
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

        let scope = &Scope::One(self.namespace.clone());
        let mut sets = read_statefulsets(cluster, scope).await?.workloads;
        sets.retain(|set| wanted.contains(&&set.meta.name));
        if sets.len() < wanted.len() {
            let deleted = context.deleted_by_runs(cluster, scope).await;
            let is_missing = |set: &&WorkloadRef| {
                wanted.contains(&&set.name.0) && sets.iter().all(|one| one.name() != set.name)
            };
            if let Some(set) = deleted.iter().find(is_missing) {
                return Err(super::plan_input::no_controller(set));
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
        let change = self.change;
        let Change {
            context, cluster, ..
        } = *change;
        let workload = WorkloadRef::of(set);
        let journal_args = &self.args.change.journal_args;
        let journals = context
            .journals(cluster, workload.clone(), journal_args)
            .await;
        change.ensure_no_unfinished_run(&journals, None).await?;
        if !self.needs_recreation(set).await? {
            return Ok(false);
        }

        let last = RefCell::new(None);
        let build_plan = async || {
            let plan = Box::pin(self.plan(&workload)).await?;
            last.replace(Some(plan.clone()));
            Ok(plan)
        };
        let overrides = &self.args.allow.overrides();
        Box::pin(change.plan_and_run(workload.clone(), overrides, build_plan)).await?;
        if !change.applies_changes() {
            return Ok(true);
        }
        let Some(plan) = last.take() else {
            return Ok(true);
        };

        let new = self.require_recreated(&plan).await?;
        if let Some(rolling) = plan.rolling() {
            let workload = WorkloadRef::of(&new);
            let hint = text!(
                "the StatefulSet is recreated, but its pods must still restart: {}",
                resume_hint(&workload, JournalLocation::Cluster)
            );
            let journals = &mut context.journals(cluster, workload, journal_args).await;
            let interrupt = &Interrupt::default();
            let restart = super::restart::resume(
                change,
                None,
                &plan,
                rolling,
                &self.args.allow.allow,
                journals,
                interrupt,
            );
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
        let Change {
            context, cluster, ..
        } = *self.change;
        let engine = &self.args.engine;
        let request =
            &engine.read_request(self.namespace, Probing::Within(engine.timeout_for_change()));
        let (namespace, manifests) = (self.namespace.clone(), self.manifests.clone());
        let compared = Compared::read(cluster, request, namespace, manifests, context).await?;
        let mut diffs = compared.diffs(
            &self.args.manifests,
            self.criteria,
            engine.container.as_deref(),
        );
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

    async fn needs_recreation(&self, set: &Workload) -> Result<bool, Failure> {
        let specs = read_specs(self.change.cluster, self.namespace).await?;
        let spec = specs.get(&(self.namespace.clone(), set.meta.name.clone()));
        Ok(spec.is_some_and(|spec| planner::is_needed(self.manifests, set, spec)))
    }

    async fn plan(&self, workload: &WorkloadRef) -> Result<Plan, Failure> {
        let Change {
            context, cluster, ..
        } = *self.change;
        let input = PlanInput {
            usage: false,
            ..self.args.engine.plan_input(&workload.name)
        };
        let snapshot = &input.read(context, cluster, self.criteria).await?;
        let situation = &input.situation(snapshot, self.criteria)?;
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
            overrides: &self.args.allow.overrides(),
            unverified: self.args.unverified,
        };
        let decision = planner::decide(situation, &request)
            .map_err(|refusal| self.change.refusal_failure(&refusal))?;
        let is_renaming = !decision.change.renamed.is_empty();
        let change = SetChange::Fields(Box::new(decision.change.clone()));
        let recreation = recreate::read(cluster, workload, change).await?;

        let now = (context.now)();
        let mut plan = decision.into_plan(situation, &recreation, run_id(now), now);
        plan.probe_timeout = self.change.probe_timeout;
        plan.interim_notes.push(rollback_note(snapshot, old, new));
        plan.interim_notes
            .extend(self.remaining_dangers(snapshot, specs, old, is_renaming));
        Ok(plan)
    }

    /// What the rejected update has kept from happening so far.
    fn remaining_dangers(
        &self,
        snapshot: &Snapshot,
        specs: &SetSpecs,
        set: &Workload,
        is_renaming: bool,
    ) -> Vec<Text> {
        let diffs = diff::diff(&diff::Input {
            manifests: self.manifests,
            snapshot,
            specs,
            is_report: false,
            source: "",
            criteria: self.criteria,
        });
        let remains = |finding: &&Prediction| {
            let kinds = [Kind::CannotOpenData, Kind::MembersRemoved, Kind::PvcDeleted];
            finding.severity == Severity::Critical
                && (kinds.into_iter().any(|kind| finding.is(kind))
                    || finding.is(Kind::StartsEmpty) && !is_renaming)
        };
        let own = diffs.iter().filter(|diff| diff.name == set.name());
        own.flat_map(|diff| &diff.findings)
            .filter(remains)
            .map(|finding| {
                text!(
                    "DO NOT upgrade yet: {}; `diff` has the details",
                    finding.message
                )
            })
            .collect()
    }

    /// Reads the new StatefulSet, and fails unless it has the fields of the manifests and its pods
    /// are as planned.
    async fn require_recreated(&self, plan: &Plan) -> Result<Workload, Failure> {
        let name = &plan.workload.name;
        let stopped = |message: String| Failure::new(FailureKind::Stopped, message);
        let scope = &Scope::One(self.namespace.clone());
        let sets = read_statefulsets(self.change.cluster, scope)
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
