//! `drain`: prepares a node for a reboot, or moves all data off it. [`crate::planner::drain`]
//! decides what each member needs.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::time::Instant;

use super::Context;
use super::change::{Choices, Next, Runs, run_id, unless_interrupted};
use super::journal_args::journal_failure;
use super::migrate::{CopyArgs, Member, Migrations, SETTLE_TIME, parse_node};
use super::plan_input::{PlanArgs, PlanInput};
use super::promote::plan_promotion;
use crate::analyze::{DEFAULT_MAX_LAG_BYTES, claims_left_on, volumes_on};
use crate::cluster::{Cluster, ClusterError, Scope};
use crate::collect::{Keep, ReadRequest, read_cluster, read_deployed_on};
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalError, Journals, list_runs};
use crate::model::{Objection, Overrides, Resource, Rule, Snapshot, Workload, WorkloadName};
use crate::phrase::{self, CommandLine, Flags, kubectl, list, text};
use crate::plan::{self, Consent, Goal, Plan, Sequence, WorkloadRef};
use crate::planner::drain::{self as planner, Departure, Drain, Way, departures};
use crate::planner::{Migrate, Refusal};
use crate::view::drain::{self as view, Database, Outline};

/// How many databases are read or changed at the same time.
const MAX_CONCURRENT_DATABASES: usize = 8;

/// Arguments of `drain`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Prepare node-3 for a reboot: local volumes stay where they are
  kubectl stateful drain node-3

  # Move all members off node-3 with their data
  kubectl stateful drain node-3 --for-good

  # Show what would happen to the members of one namespace
  kubectl stateful drain node-3 -n shop --dry-run")]
pub struct Args {
    /// The node; its members in all namespaces are drained, unless -n is given
    #[arg(value_name = "NODE")]
    node: String,
    /// The node will not come back: copy its local volumes to other nodes
    #[arg(long)]
    for_good: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    #[command(flatten, next_help_heading = "Options of --for-good")]
    copy: CopyArgs,
}

/// Drains a node.
///
/// # Errors
/// If a member cannot leave, or a run stops.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let interactive = !args.plan.change.skips_confirmation();
    let migrations = Migrations {
        change: args.plan.change(context, cluster),
        input: args.plan.engine.plan_input(&WorkloadName::default()),
        criteria: args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES),
        request: Migrate {
            overrides: args.allow.overrides(),
            interactive,
            is_cordoned_first: true,
            copy: args.copy.options(),
            ..Migrate::default()
        },
    };
    let scope = context.namespaces.widest_scope();
    let settings = plan::Drain {
        node: parse_node(&args.node),
        all_namespaces: scope == Scope::All,
        for_good: args.for_good,
        options: migrations.options(),
    };
    drain(migrations, &settings, scope, &Interrupt::default()).await
}

/// Does what remains of a drain, whether or not it was started before.
pub(super) async fn drain(
    migrations: Migrations<'_>,
    settings: &plan::Drain,
    scope: Scope,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let command = DrainCommand {
        migrations,
        settings,
        scope,
        interrupt,
    };
    let change = &command.migrations.change;
    let node = &settings.node;
    let earlier = Box::pin(command.resume_unfinished()).await?;

    let snapshot = command.read_objects(true).await?;
    let (sets, outline) = Box::pin(command.outline(&snapshot)).await?;
    let other_data = command
        .require_no_other_data(&snapshot)
        .and(command.require_no_other_namespace(&snapshot));
    if let Err(failure) = &other_data
        && change.applies_changes()
    {
        change.context.ui.warn(&failure.message);
    }
    for database in read_deployed_on(change.cluster, &command.scope, snapshot.clone(), node).await?
    {
        change.context.ui.warn(&text!(
            "this database stays on {node}, and is down once its pod is evicted: {}",
            database
        ));
    }
    let plans = outline.plans().collect::<Vec<_>>();
    let blocked = outline.blocked();
    let question = if blocked.is_empty() {
        format!("drain {node}")
    } else {
        format!("drain the other members of {node}")
    };
    let place = format!("in {}", change.cluster.display());
    let draw = |detail, screen: &_| view::outline(&outline, detail, screen);
    let Some(consent) = change.confirm_runs(&outline, &plans, draw, &question, &place)? else {
        return require_none(&blocked, settings).and(other_data);
    };

    let started = Instant::now();
    let databases = sets
        .iter()
        .zip(&outline.databases)
        .filter(|(_, database)| !database.plans.is_empty());
    let mut databases: Vec<_> = databases
        .map(|(set, database)| Confirmed::new(&command, set, database, consent))
        .collect();
    if let Err(failure) = Box::pin(command.run_stages(&mut databases)).await {
        return Err(Box::pin(command.with_next_steps(failure)).await);
    }

    // Other pods may have been scheduled on the node before it was cordoned.
    let snapshot = command.read_objects(true).await?;
    require_none(&command.remaining(&snapshot), settings).map_err(|failure| {
        let again = text!("when they can leave, run {} again", command.command_line());
        let mut members = outline
            .databases
            .iter()
            .flat_map(|database| &database.members);
        let has_stopped = members.any(|member| {
            matches!(member.way, Way::Stop | Way::Stopped) && member.objections.is_empty()
        });
        let start = text!(
            "or start the stopped members with {}",
            kubectl("uncordon {}", &[node])
        );
        if has_stopped {
            failure.hint(again).hint(start)
        } else {
            failure.hint(again)
        }
    })?;
    if let Some(failure) = earlier {
        return Err(failure);
    }
    command.require_no_other_data(&snapshot)?;
    command.report(&outline, started.elapsed())?;
    command.require_no_other_namespace(&snapshot)
}

/// Whether a drain is known to have left no member on its node. It changes nothing.
pub(super) async fn is_finished(
    migrations: Migrations<'_>,
    settings: &plan::Drain,
    scope: Scope,
) -> bool {
    let command = DrainCommand {
        migrations,
        settings,
        scope,
        interrupt: &Interrupt::default(),
    };
    let snapshot = command.read_objects(true).await;
    snapshot.is_ok_and(|snapshot| command.remaining(&snapshot).is_empty())
}

fn require_none(remaining: &[String], settings: &plan::Drain) -> Result<(), Failure> {
    let message = format!(
        "{} is not drained: it keeps {}",
        settings.node,
        list(remaining)
    );
    if remaining.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(FailureKind::Refused, message))
    }
}

/// One call of `drain`.
struct DrainCommand<'a> {
    migrations: Migrations<'a>,
    settings: &'a plan::Drain,
    scope: Scope,
    interrupt: &'a Interrupt,
}

impl DrainCommand<'_> {
    fn request(&self, overrides: Overrides) -> Drain {
        Drain {
            node: self.settings.node.clone(),
            for_good: self.settings.for_good,
            overrides,
        }
    }

    fn command_line(&self) -> CommandLine {
        let for_good = if self.settings.for_good {
            " --for-good"
        } else {
            ""
        };
        let namespace = if self.scope == Scope::All {
            String::new()
        } else {
            format!(" {}", self.scope_flag())
        };
        kubectl(
            &format!("stateful drain {{}}{for_good}{namespace}"),
            &[&self.settings.node],
        )
    }

    /// Adds how to continue a drain that has stopped, and how to end its cordon.
    async fn with_next_steps(&self, failure: Failure) -> Failure {
        let failure = failure.hint(text!(
            "{} continues with all databases",
            self.command_line()
        ));
        if matches!(
            failure.kind,
            FailureKind::Interrupted | FailureKind::Unreachable
        ) {
            return failure;
        }
        let Ok(snapshot) = self.read_objects(true).await else {
            return failure;
        };
        let node = &self.settings.node;
        if !snapshot
            .nodes
            .iter()
            .any(|found| found.name() == *node && found.unschedulable)
        {
            return failure;
        }
        failure.hint(text!(
            "{node} stays cordoned until you run {}",
            kubectl("uncordon {}", &[node])
        ))
    }

    fn scope_flag(&self) -> String {
        match &self.scope {
            Scope::All => "-A".to_owned(),
            Scope::One(namespace) => phrase::command("-n {}", &[namespace]),
        }
    }

    /// Reads the objects of all databases, or of those with a member on the node.
    async fn read_objects(&self, on_node: bool) -> Result<Snapshot, Failure> {
        let change = &self.migrations.change;
        let node = &self.settings.node;
        let request = ReadRequest {
            node: on_node.then(|| node.clone()),
            ..ReadRequest::objects_of(self.scope.clone())
        };
        let collected = read_cluster(
            change.cluster,
            &request,
            Keep::Nothing,
            (change.context.now)(),
            &|_| (),
        )
        .await;
        let snapshot = match collected {
            Err(error @ ClusterError::Forbidden { .. }) => {
                return Err(Failure::from(error).hint(text!(
                    "pass -n for the members of one namespace; to cordon the node, {}",
                    plan::ask_for_nodes_role()
                )));
            }
            collected => collected?.snapshot,
        };
        match snapshot.gap(Resource::StatefulSets) {
            Some(gap) => Err(Failure::new(
                FailureKind::Unreachable,
                format!("the members on {node} are unknown: {gap}"),
            )),
            None => Ok(snapshot),
        }
    }

    /// Finishes this machine's runs of an earlier drain of the node. Their members may have left it
    /// already. A run that fails holds up no other database; the result is the failure with which
    /// the drain then ends.
    async fn resume_unfinished(&self) -> Result<Option<Failure>, Failure> {
        let change = &self.migrations.change;
        let snapshot = self.read_objects(false).await?;
        let namespace = change.context.namespaces.journal_namespace();
        let location = change.args.journal_args.location();
        let mut found = Vec::new();
        for sets in snapshot
            .workloads
            .chunk_by(|left, right| left.meta.namespace == right.meta.namespace)
        {
            let references: Vec<WorkloadRef> = sets.iter().map(WorkloadRef::of).collect();
            match list_runs(change.cluster, &references, namespace.as_ref(), location).await {
                Ok(runs) => found.extend(sets.iter().zip(runs)),
                // This user cannot have started a run there.
                Err(JournalError::Cluster(ClusterError::Forbidden { .. })) => {}
                // If a member of that namespace is on the node, the outline shows that it stays.
                Err(error) => change.context.ui.warn(&text!(
                    "the runs in {} are unknown: {}",
                    sets[0].meta.namespace,
                    journal_failure(&error).message
                )),
            }
        }

        let mut failed = None;
        for (set, runs) in found {
            let Some(stored) = runs.unfinished() else {
                continue;
            };
            let Ok(run) = &stored.run else {
                continue;
            };
            let drains_this_node = run
                .plan
                .drain()
                .is_some_and(|drain| drain.node == self.settings.node);
            if !drains_this_node {
                continue;
            }

            // A run that is not resumed here appears in the outline, as the reason why its members
            // stay.
            let name = format!(
                "run {} of {} in {}",
                stored.id,
                set.display(),
                set.meta.namespace
            );
            if run.is_foreign() {
                change.context.ui.warn(&format!(
                    "{name} was not recorded on this machine, and is not resumed"
                ));
                continue;
            }
            if !change.applies_changes() {
                continue;
            }

            let mut journals = self.migrations.journals(set).await;
            journals.switch_to(&run.plan);
            journals.location = stored.location;
            let overrides = &self.migrations.request.overrides;
            match Box::pin(change.resume(
                run,
                overrides,
                Choices::default(),
                &journals,
                self.interrupt,
            ))
            .await
            {
                Ok(()) => {}
                Err(failure)
                    if self.interrupt.is_requested()
                        || failure.kind == FailureKind::Interrupted =>
                {
                    return Err(failure);
                }
                Err(failure) => {
                    self.print_failure(&failure);
                    let message = text!("{name} was not completed: {}", failure.message);
                    failed = Some(Failure { message, ..failure });
                }
            }
        }
        Ok(failed)
    }

    fn print_failure(&self, failure: &Failure) {
        let ui = &self.migrations.change.context.ui;
        if let Some(outage) = &failure.outage {
            ui.error(outage);
        }
        ui.error(&failure.message);
        ui.print_stderr(&failure.details);
        for hint in &failure.hints {
            ui.hint(hint);
        }
    }

    /// Plans for all databases on the node; also returns a StatefulSet of each.
    async fn outline(&self, snapshot: &Snapshot) -> Result<(Vec<Workload>, Outline), Failure> {
        let change = &self.migrations.change;
        let sets: Vec<Workload> = snapshot
            .databases()
            .into_iter()
            .map(|sets| sets[0].clone())
            .collect();
        let previews = stream::iter(&sets)
            .map(|set| Box::pin(self.preview(set)))
            .buffered(MAX_CONCURRENT_DATABASES);
        let previews = previews.collect::<Vec<_>>().await;
        let databases = self.isolate_failures(snapshot, &sets, previews)?;
        let node = self.settings.node.clone();
        let cluster = Some(change.cluster.display().clone());
        Ok((
            sets,
            Outline {
                node,
                cluster,
                namespace: match &self.scope {
                    Scope::One(namespace) => Some(namespace.clone()),
                    Scope::All => None,
                },
                for_good: self.settings.for_good,
                databases,
            },
        ))
    }

    /// The members of a database that cannot be planned stay, and the other databases are drained.
    /// If none can be planned, the cause is probably the user's own, such as a missing permission.
    fn isolate_failures(
        &self,
        snapshot: &Snapshot,
        sets: &[Workload],
        previews: Vec<Result<Database, Failure>>,
    ) -> Result<Vec<Database>, Failure> {
        if previews.iter().all(Result::is_err) {
            return previews.into_iter().collect();
        }

        let on_node = crate::analyze::members_on(snapshot, &self.settings.node);
        let mut databases = Vec::new();
        for (set, preview) in sets.iter().zip(previews) {
            match preview {
                Ok(database) => databases.push(database),
                Err(failure) if failure.kind == FailureKind::Interrupted => return Err(failure),
                Err(failure) => {
                    let objections =
                        objections_of(failure, self.migrations.change.context.ui.flags());
                    let members = on_node
                        .iter()
                        .filter(|(owner, _)| owner.is_in_database_of(set))
                        .map(|(_, pod)| Departure::unplanned(pod.name(), objections.clone()));
                    databases.push(Database {
                        namespace: set.meta.namespace.clone(),
                        name: set.database_name().to_owned(),
                        members: members.collect(),
                        plans: Vec::new(),
                    });
                }
            }
        }
        Ok(databases)
    }

    /// Plans the runs of one database. A member with a run that would be refused stays.
    async fn preview(&self, set: &Workload) -> Result<Database, Failure> {
        let Migrations {
            change,
            criteria,
            request,
            ..
        } = &self.migrations;
        let input = self.input(set);
        let request = self.request(request.overrides.clone());
        let snapshot = input.read(change.context, change.cluster, criteria).await?;
        let mut members = departures(&input.any_situation(&snapshot, criteria)?, &request);

        let mut plans = Vec::new();
        let mut journals = self.migrations.journals(set).await;
        journals.include(snapshot.workloads.iter().map(WorkloadRef::of));
        let unfinished = change.ensure_no_unfinished_run(&journals, None).await.err();
        for departure in members
            .iter_mut()
            .filter(|member| member.way != Way::Stopped)
        {
            let planned = match &unfinished {
                Some(failure) => Err(failure.clone()),
                None if departure.objections.is_empty() => {
                    Box::pin(self.checked_plans(&input, &snapshot, departure, &request, &journals))
                        .await
                }
                None => continue,
            };
            match planned {
                Ok(own) => plans.extend(own),
                // Journals that cannot be listed block only their database, too.
                Err(failure)
                    if unfinished.is_some()
                        || matches!(failure.kind, FailureKind::Refused | FailureKind::Locked) =>
                {
                    departure.objections =
                        objections_of(failure, self.migrations.change.context.ui.flags());
                }
                Err(failure) => return Err(failure),
            }
        }

        if let Some(first) = plans.first()
            && let Some(snapshots) = change.plan_snapshots(first).await?
        {
            plans.insert(0, snapshots);
        }
        Ok(Database {
            namespace: set.meta.namespace.clone(),
            name: set.database_name().to_owned(),
            members,
            plans,
        })
    }

    /// The plans for a member, if they pass the preflight together with the cordon.
    async fn checked_plans(
        &self,
        input: &PlanInput,
        snapshot: &Snapshot,
        departure: &Departure,
        request: &Drain,
        journals: &Journals<'_>,
    ) -> Result<Vec<Plan>, Failure> {
        let change = &self.migrations.change;
        let mut plans = Box::pin(self.plans(input, snapshot, departure, request)).await?;
        let cordon = self.plan_cordon(input, snapshot)?;
        let runs: Vec<_> = plans.iter().chain(&cordon).map(Remaining::all).collect();
        let clearance = Box::pin(change.preflight(&runs, &request.overrides, journals)).await?;

        for note in &clearance.notes {
            change
                .context
                .ui
                .status(&text!("{}: {}", departure.member, note));
        }
        for plan in &mut plans {
            plan.accepted.extend_from_slice(&clearance.accepted);
            plan.settle_account(&[]);
        }
        Ok(plans)
    }

    fn input(&self, set: &Workload) -> PlanInput {
        PlanInput {
            attachments: self.settings.for_good,
            usage: self.settings.for_good,
            ..self.migrations.input(set)
        }
    }

    /// The plans for a member: its switchover if it needs one, and its departure. Only the first
    /// plan may run: a second one is a preview that assumes the switchover.
    async fn plans(
        &self,
        input: &PlanInput,
        snapshot: &Snapshot,
        departure: &Departure,
        request: &Drain,
    ) -> Result<Vec<Plan>, Failure> {
        let Migrations {
            change, criteria, ..
        } = &self.migrations;
        let pod = &departure.member;
        let situation = input.situation(snapshot, criteria)?;
        let input = &PlanInput {
            name: situation.set_of(pod.as_str()).name(),
            ..input.clone()
        };

        let mut plans = Vec::new();
        if let Some(switchover) = &departure.switchover {
            let promote = request.switchover(pod);
            plans.push(
                plan_promotion(
                    change,
                    input,
                    criteria,
                    &promote,
                    snapshot.clone(),
                    &switchover.to,
                )
                .await?,
            );
        }

        if departure.way == Way::Migrate {
            let overrides = request.overrides.clone();
            let is_demoted_first = departure.switchover.is_some();
            let request = &Migrate {
                overrides,
                is_demoted_first,
                ..self.migrations.request.clone()
            };
            let member = Member {
                request,
                ..self.migrations.member(input, pod)
            };
            plans.push(member.plan(snapshot).await?);
        } else {
            let now = (change.context.now)();
            plans.extend(planner::evict(&situation, departure, run_id(now), now));
        }
        plans
            .into_iter()
            .map(|plan| change.complete(plan))
            .collect()
    }

    fn plan_cordon(&self, input: &PlanInput, snapshot: &Snapshot) -> Result<Option<Plan>, Failure> {
        let situation = input.situation(snapshot, &self.migrations.criteria)?;
        let now = (self.migrations.change.context.now)();
        Ok(planner::cordon(
            &situation,
            &self.settings.node,
            run_id(now),
            now,
        ))
    }

    /// A database that fails takes no part in the later stages, and does not hold up the others.
    async fn run_stages(&self, databases: &mut Vec<Confirmed<'_>>) -> Result<(), Failure> {
        let change = &self.migrations.change;
        let mut failures = Vec::new();
        // A migration taints its target, where members of other databases then could not start.
        let evictions = if self.settings.for_good {
            1
        } else {
            MAX_CONCURRENT_DATABASES
        };
        for (stage, width) in [
            (Stage::Switchovers, MAX_CONCURRENT_DATABASES),
            (Stage::Cordon, 1),
            (Stage::Evictions, evictions),
        ] {
            let runs = stream::iter(std::mem::take(databases)).map(async |mut database| {
                database.stage = stage;
                let journals = &mut self.migrations.journals(database.set).await;
                Box::pin(change.drive(&mut database, journals, self.interrupt))
                    .await
                    .map(|()| database)
            });
            for result in runs.buffer_unordered(width).collect::<Vec<_>>().await {
                match result {
                    Ok(database) => databases.push(database),
                    Err(failure) => failures.push(failure),
                }
            }
            if self.interrupt.is_requested() {
                break;
            }
        }

        // The last failure is returned, and the others are printed here.
        failures.dedup();
        let last = failures.pop();
        for failure in &failures {
            self.print_failure(failure);
        }
        if let Some(failure) = last {
            return Err(failure);
        }
        if self.interrupt.is_requested() {
            return Err(Failure::new(FailureKind::Interrupted, "interrupted"));
        }
        Ok(())
    }

    /// The members that still have a pod on the node, or their data if that must leave: "db-0 in
    /// shop".
    fn remaining(&self, snapshot: &Snapshot) -> Vec<String> {
        crate::analyze::members_on(snapshot, &self.settings.node)
            .into_iter()
            .filter(|(_, pod)| pod.node.is_some() || self.settings.for_good)
            .map(|(_, pod)| format!("{} in {}", pod.meta.name, pod.meta.namespace))
            .collect()
    }

    /// Fails if a node that does not come back has data besides that of its members.
    fn require_no_other_data(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        if !self.settings.for_good {
            return Ok(());
        }
        let node = &self.settings.node;
        if let Some(gap) = snapshot
            .gap(Resource::Volumes)
            .or(snapshot.gap(Resource::Claims))
        {
            let message = format!("{node} may keep local volumes: {gap}");
            return Err(Failure::new(FailureKind::Unreachable, message));
        }

        let claims: Vec<String> = claims_left_on(snapshot, node)
            .iter()
            .map(|claim| format!("pvc/{} in {}", claim.meta.name, claim.meta.namespace))
            .collect();
        if claims.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{node} keeps local volumes that `drain` does not move: {}",
            list(&claims)
        );
        Err(Failure::new(FailureKind::Refused, message).hint(
            "their data is lost with the node: copy it, or give it to a StatefulSet with `adopt`; \
             delete the PVCs that you do not need",
        ))
    }

    /// Fails if a node that does not come back has data outside the namespace of `-n`.
    fn require_no_other_namespace(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        let Scope::One(namespace) = &self.scope else {
            return Ok(());
        };
        if !self.settings.for_good {
            return Ok(());
        }

        let node = &self.settings.node;
        let mut claims = Vec::new();
        for volume in volumes_on(snapshot, node) {
            if let Some(claim) = &volume.claim
                && volume.phase == "Bound"
                && claim.namespace != *namespace
            {
                let name = volume.keeper.as_ref().unwrap_or(&claim.name);
                claims.push(format!("pvc/{name} in {}", claim.namespace));
            }
        }
        if claims.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{node} keeps local volumes of other namespaces: {}",
            list(&claims)
        );
        Err(Failure::new(FailureKind::Refused, message).hint(text!(
            "their data is lost with the node; {} includes them",
            kubectl("stateful drain {} --for-good", &[node])
        )))
    }

    fn report(&self, outline: &Outline, took: Duration) -> Result<(), Failure> {
        let change = &self.migrations.change;
        let node = &self.settings.node;
        let state = match (&self.scope, self.settings.for_good) {
            (Scope::One(namespace), _) => format!("runs no member of namespace {namespace}"),
            (Scope::All, true) => "is free of members and their data".to_owned(),
            (Scope::All, false) => "is ready for maintenance".to_owned(),
        };
        change.report_completed(
            &text!("{node} {state} ({})", phrase::duration(took.as_secs())),
            &[],
        )?;
        let ui = &change.context.ui;
        ui.print_stderr(&view::next_steps(
            outline,
            &self.scope_flag(),
            &ui.stderr_screen(),
        ));
        Ok(())
    }
}

/// The reasons of a refusal, also if it has only a message.
fn objections_of(failure: Failure, flags: &Flags) -> Vec<Objection> {
    if !failure.objections.is_empty() {
        return failure.objections;
    }
    let summary = failure.summary();
    let objection = Rule::Condition.permanent(failure.cause.unwrap_or(summary).render(flags));
    let objection = objection.requirement("each run of a drain must be able to start");
    match failure.hints.into_iter().next() {
        Some(hint) => vec![objection.fix(hint)],
        None => vec![objection],
    }
}

/// All databases finish a stage before the next one begins.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Switchovers,
    Cordon,
    Evictions,
}

/// The runs of one database that the user has confirmed.
struct Confirmed<'a> {
    command: &'a DrainCommand<'a>,
    set: &'a Workload,
    /// With the overrides that were shown.
    request: Drain,
    /// The plans that have not run yet.
    shown: Vec<Plan>,
    consent: Consent,
    stage: Stage,
}

impl<'a> Confirmed<'a> {
    fn new(
        command: &'a DrainCommand<'a>,
        set: &'a Workload,
        database: &Database,
        consent: Consent,
    ) -> Self {
        let of_members = database.members.iter().flat_map(|member| &member.accepted);
        let accepted = of_members
            .chain(database.plans.iter().flat_map(|plan| &plan.accepted))
            .cloned()
            .collect();
        let request = command.request(Overrides::Shown(accepted));
        Self {
            command,
            set,
            request,
            shown: database.plans.clone(),
            consent,
            stage: Stage::Switchovers,
        }
    }

    /// Whether a plan that was shown belongs to the current stage.
    fn is_due(&self, shown: &Plan) -> bool {
        match self.stage {
            Stage::Switchovers => shown.new_primary().is_some() || shown.goal == Goal::Snapshot,
            Stage::Cordon => false,
            Stage::Evictions => matches!(shown.goal, Goal::Evict { .. } | Goal::Migrate { .. }),
        }
    }

    /// Plans the next run of the stage from the current state.
    async fn plan(&self) -> Result<Option<Plan>, Failure> {
        let command = self.command;
        let Migrations {
            change, criteria, ..
        } = &self.command.migrations;
        let input = command.input(self.set);
        if self.stage == Stage::Cordon {
            // A migration cordons only after its copy, which needs a pod on the node.
            let is_needed = self
                .shown
                .iter()
                .any(|plan| matches!(plan.goal, Goal::Evict { .. }));
            if !is_needed || command.settings.for_good {
                return Ok(None);
            }
        } else if !self.shown.iter().any(|shown| self.is_due(shown)) {
            return Ok(None);
        }

        let snapshot = input.read(change.context, change.cluster, criteria).await?;
        let situation = input.situation(&snapshot, criteria)?;
        let mut members = departures(&situation, &self.request);
        members.retain(|member| match self.stage {
            Stage::Switchovers => member.switchover.is_some() || !member.objections.is_empty(),
            Stage::Cordon | Stage::Evictions => member.way != Way::Stopped,
        });
        members.sort_by_key(|member| !member.objections.is_empty());
        let Some(next) = members.first() else {
            return Ok(None);
        };

        if self.stage == Stage::Cordon {
            return command.plan_cordon(&input, &snapshot);
        }
        // An evicted pod would return to a node that is not cordoned.
        if self.stage == Stage::Evictions
            && matches!(next.way, Way::Stop | Way::Move)
            && let Some(cordon) = command.plan_cordon(&input, &snapshot)?
        {
            return Ok(Some(cordon));
        }

        if !next.objections.is_empty() {
            let operation = format!("{}, {}", situation.display(), next.member);
            return Err(change.refusal_failure(&Refusal {
                operation,
                objections: next.objections.clone(),
            }));
        }
        let plans = Box::pin(command.plans(&input, &snapshot, next, &self.request)).await?;
        Ok(plans.into_iter().next())
    }
}

/// Whether the confirmation of `shown` covers a plan. The candidate may be another one by now, and
/// so may the member after an exchange.
fn is_covered_by(plan: &Plan, shown: &Plan) -> bool {
    let is_same_kind = match (&plan.goal, &shown.goal) {
        // A member that was to stop may move instead, but not the reverse.
        (Goal::Evict { moves, .. }, Goal::Evict { moves: planned, .. }) => *moves || !planned,
        (goal, planned) => std::mem::discriminant(goal) == std::mem::discriminant(planned),
    };
    is_same_kind
        && shown.statefulsets().any(|set| *set == plan.workload)
        && plan
            .confirmations
            .iter()
            .all(|word| shown.confirmations.contains(word))
}

impl Runs for Confirmed<'_> {
    async fn next(&mut self, _: &mut Journals<'_>, interrupt: &Interrupt) -> Result<Next, Failure> {
        let planned = if let Some(first) = self.shown.first()
            && first.goal == Goal::Snapshot
        {
            Ok(Some(first.clone()))
        } else {
            unless_interrupted(interrupt, self.plan()).await
        };
        let mut plan = match planned {
            Ok(Some(plan)) => plan,
            Ok(None) => return Ok(Next::Done),
            // An old primary is ready only a moment after its switchover.
            Err(refusal) if refusal.kind == FailureKind::Refused => {
                return Ok(Next::Wait {
                    refusal,
                    timeout: SETTLE_TIME,
                });
            }
            Err(failure) => return Err(failure),
        };

        if !matches!(plan.goal, Goal::Cordon { .. }) {
            let Some(position) = self
                .shown
                .iter()
                .position(|shown| is_covered_by(&plan, shown))
            else {
                let why = format!(
                    "the cluster has changed, and the next action is not in the confirmed plan: {}",
                    plan.goal
                );
                return Err(Failure::refused(why));
            };

            let shown = self.shown.remove(position);
            self.command
                .migrations
                .change
                .confirm_new_caveats(&plan, &shown.caveats)?;

            // The executor repeats the preflight, whose overrides only the shown plan has.
            let mut accepted = shown.accepted;
            accepted
                .retain(|shown| matches!(shown.rule, Rule::NextPod | Rule::Room | Rule::Ephemeral));
            plan.accepted.extend(accepted);
            plan.settle_account(&[]);
        }

        let part_of = Some(Sequence::Drain(self.command.settings.clone()));
        Ok(Next::Run(Box::new(
            Plan { part_of, ..plan }.approve(self.consent),
        )))
    }
}
