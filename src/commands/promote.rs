//! `promote`: makes another member the primary, by switchover or failover.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::Duration;

use itertools::Itertools;

use super::Context;
use super::change::{Change, accept, not_confirmed, run_id, warn_foreign};
use super::journal_args::journal_failure;
use super::names::find_one;
use super::namespace_args::KINDS;
use super::plan_input::{PlanArgs, PlanInput, to_timeout};
use super::status::Size;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, parse_duration};
use crate::engine::{AcceptedLoss, SwitchoverPath};
use crate::execute::effects::network_policies;
use crate::execute::preflight;
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, PodName, Rule, Snapshot, Workload, WorkloadName, parse_ordinal};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Effect, Goal, Plan, Step, WorkloadRef};
use crate::planner::{
    Candidate, Choice, Method, Promote, Refusal, Situation, candidates, choose_method,
    measure_data_loss, no_replica, positions, promote, promoted_set,
};
use crate::{collect, view};

/// Arguments of `promote`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the candidates and the plan of a switchover, ask, and run it
  kubectl stateful promote db -n shop

  # Show the plan for promoting db-1
  kubectl stateful promote db --to db-1 --dry-run

  # Replace a primary that does not respond; shows the data loss first
  kubectl stateful promote db --failover")]
pub struct Args {
    /// The StatefulSet or its Helm release, the pod to promote, or both
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// Member to promote: name of its pod, or its ordinal; naming a primary keeps it, and makes all
    /// other members its replicas [default: the best candidate]
    #[arg(long, value_name = "POD|ORDINAL")]
    to: Option<String>,
    /// Fail unless this pod is the primary now
    #[arg(long, value_name = "POD|ORDINAL")]
    expected_primary: Option<String>,
    /// Fail over from a primary that does not respond, or start a cluster again that has lost its
    /// majority; the data loss is measured first, if the volumes can be read
    #[arg(long, conflicts_with = "wait_for_restart")]
    failover: bool,
    /// Maximum data loss with --failover, in bytes of WAL or binary log, or `any`; a network volume
    /// is read on another node [default: ask; 0 with --yes]
    #[arg(long, value_name = "SIZE|any", requires = "failover", value_parser = parse_accepted_loss)]
    accept_loss: Option<AcceptedLoss>,
    /// Whether the promotion waits until the old primary is seen as a replica (PostgreSQL, MySQL)
    /// [default: only if it might restart writable]
    #[arg(long, value_enum, value_name = "always|never")]
    wait_for_restart: Option<WaitForRestart>,
    /// At the end, test a write through the Service that clients use; no test data remains
    #[arg(long)]
    verify_write: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    /// Maximum replication lag of the member to promote, in bytes [default: 16Mi]
    #[arg(long, value_name = "SIZE", value_parser = super::status::parse_size)]
    max_lag: Option<Size>,
    /// Timeout of each step [default: depends on the step]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
    /// With --yes, the abandoned run of another machine from which a repair may take steps
    #[arg(long, value_name = "ID", hide_short_help = true)]
    run: Option<String>,
    /// See [`rejoin`].
    #[arg(skip)]
    rejoining: Option<PodName>,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// The values of `--wait-for-restart`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum WaitForRestart {
    /// Promote after the old primary has become a replica; writes pause for seconds
    Always,
    /// Promote as soon as the candidate has all transactions; writes pause for less than a second
    Never,
}

/// Parses the accepted data loss.
fn parse_accepted_loss(text: &str) -> Result<AcceptedLoss, String> {
    if text == "any" {
        Ok(AcceptedLoss::Any)
    } else {
        super::status::parse_size(text).map(|size| AcceptedLoss::Bytes(size.0))
    }
}

/// Promotes another member to primary.
///
/// # Errors
/// If the promotion is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    let (name, named_members) = args.find_database(context, &cluster).await?;
    let mut change = args.plan.change(context, &cluster);
    let input = PlanInput {
        attachments: args.failover,
        surveys: !args.failover,
        ..args.plan.engine.plan_input(&name)
    };

    let max_lag = args.max_lag.unwrap_or(Size(DEFAULT_MAX_LAG_BYTES));
    let criteria = args.plan.engine.criteria(max_lag.0);
    let mut snapshot = if args.failover {
        Box::pin(input.read_for_failover(context, &cluster, &criteria)).await?
    } else {
        input.read(context, &cluster, &criteria).await?
    };
    collect::review_volume_access(&cluster, &mut snapshot).await;
    if args.failover {
        snapshot.fence_denial = Box::pin(preflight::fence_denial(&cluster, &snapshot)).await;
    }
    let sets = &snapshot.workloads;
    let workload = WorkloadRef::of(input.situation(&snapshot, &criteria)?.set_of(name.as_str()));
    let requested = requested_member(sets, &named_members)?;
    let requested = requested.as_ref();

    // The changes of an unfinished run can be the reason why no member is a candidate.
    let mut journals = context
        .journals(&cluster, workload.clone(), &args.plan.change.journal_args)
        .await;
    journals.include(sets.iter().map(WorkloadRef::of));
    let runs = journals
        .runs()
        .await
        .map_err(|error| journal_failure(&error))?;
    if args.failover {
        Box::pin(change.supersede(&runs, &journals, &snapshot)).await?;
    }
    change.ensure_no_unfinished_run(&journals, None).await?;

    let request = Promote {
        expected: args
            .expected_primary
            .as_deref()
            .map(|word| parse_member(sets, word))
            .transpose()?,
        last_promoted: runs.last_promoted().cloned(),
        last_fencing: runs.last_fencing(),
        fenced_for_reading: runs.fenced_for_reading(),
        abandoned: runs.abandoned_promotion().cloned(),
        ..args.request()
    };
    let command = PromoteCommand {
        change: &change,
        input: &input,
        criteria: &criteria,
        request: &request,
    };

    let situation = command.situation(&snapshot)?;
    let choice = choose_method(&situation, requested, &request)
        .map_err(|refusal| change.refusal_failure(&refusal))?;
    match choice {
        Choice::NothingToDo(why) => {
            context.nothing_to_do(&why);
            Ok(())
        }
        Choice::DependsOnCandidate => {
            Box::pin(command.promote_candidate(workload, &situation, requested)).await
        }
        Choice::Method(recovery @ Method::Recovery { .. }) => {
            command.recover(workload, &recovery).await
        }
        Choice::Method(method) => {
            command.require_named_journal(&method, args.run.as_deref())?;
            if situation.topology.primaries().count() != 1 && !situation.is_sharded() {
                let ui = &context.ui;
                let table = view::candidates::members(&situation.topology, &ui.stderr_screen());
                ui.print_stderr(&format!("{table}\n"));
            }
            let build_plan = async || command.plan_again(&method, requested).await;
            change
                .plan_and_run(workload, &request.overrides, build_plan)
                .await
        }
    }
}

/// Lets a fenced member of a database return as a replica: a repair that keeps the primary.
///
/// # Errors
/// If that is refused, stops or fails.
pub(super) async fn rejoin(
    database: &WorkloadName,
    member: PodName,
    allow: super::AllowArgs,
    plan: PlanArgs,
    context: &Context,
) -> Result<(), Failure> {
    let args = Args {
        names: vec![format!("statefulset/{database}")],
        to: None,
        expected_primary: None,
        failover: false,
        accept_loss: None,
        wait_for_restart: None,
        verify_write: false,
        allow,
        max_lag: None,
        step_timeout: None,
        run: None,
        rejoining: Some(member),
        plan,
    };
    Box::pin(run(args, context)).await
}

impl Args {
    /// Finds the database, and all words that name the member to promote: in `promote db-2`, in
    /// `promote db db-2`, and after `--to`.
    async fn find_database(
        &self,
        context: &Context,
        cluster: &Cluster,
    ) -> Result<(WorkloadName, Vec<String>), Failure> {
        let begins_with_kind = KINDS.contains(&self.names[0].as_str());
        let (database, rest) = self.names.split_at(if begins_with_kind {
            self.names.len()
        } else {
            1
        });
        let (name, pod) = find_one(database, context, cluster).await?;

        let mut members = Vec::from_iter(pod.map(|pod| pod.0));
        members.extend_from_slice(rest);
        members.extend(self.to.clone());
        Ok((name, members))
    }

    /// The request, as far as the options alone determine it.
    fn request(&self) -> Promote {
        let is_unattended = self.plan.change.skips_confirmation();
        Promote {
            expected: None,
            rejoining: self.rejoining.clone(),
            last_promoted: None,
            last_fencing: BTreeMap::new(),
            fenced_for_reading: BTreeSet::new(),
            abandoned: None,
            is_unattended,
            overrides: self.allow.overrides(),
            path: match self.wait_for_restart {
                None => SwitchoverPath::Auto,
                Some(WaitForRestart::Always) => SwitchoverPath::Safe,
                Some(WaitForRestart::Never) => SwitchoverPath::Fast,
            },
            verify_write: self.verify_write,
            has_max_lag: self.max_lag.is_some(),
            replaces_pod: false,
            may_exchange: true,
            failover: self.failover.then_some(match self.accept_loss {
                Some(accepted) => accepted,
                None if is_unattended => AcceptedLoss::Bytes(0),
                None => AcceptedLoss::Confirm,
            }),
            step_timeout: self.step_timeout.map(to_timeout),
        }
    }
}

/// Plans a promotion from a snapshot of the database.
///
/// # Errors
/// If it is refused.
pub(super) async fn plan_promotion(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    request: &Promote,
    snapshot: Snapshot,
    to: &PodName,
) -> Result<Plan, Failure> {
    PromoteCommand {
        change,
        input,
        criteria,
        request,
    }
    .plan_for_candidate(snapshot, to)
    .await
}

/// A switchover with default options.
pub(super) fn default_switchover(from: &PodName) -> Promote {
    Promote {
        expected: Some(from.clone()),
        ..Promote::default()
    }
}

/// The member that all `words` name, if there are any.
fn requested_member(sets: &[Workload], words: &[String]) -> Result<Option<PodName>, Failure> {
    let mut requested = None;
    for word in words {
        let member = parse_member(sets, word)?;
        if let Some(other) = &requested
            && *other != member
        {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("both {other} and {member} are named as the member to promote"),
            )
            .hint("name only one of them; --expected-primary names the current primary"));
        }
        requested = Some(member);
    }
    Ok(requested)
}

/// Parses the name or the ordinal of a member.
fn parse_member(sets: &[Workload], word: &str) -> Result<PodName, Failure> {
    let word = word.strip_prefix("pod/").unwrap_or(word);
    match (sets, parse_ordinal(word)) {
        ([set], Some(ordinal)) => Ok(set.pod_name(ordinal)),
        _ if sets.iter().any(|set| set.ordinal_of(word).is_some()) => Ok(PodName(word.to_owned())),
        _ => {
            let database = sets
                .first()
                .map(Workload::database_display)
                .unwrap_or_default();
            let examples: Vec<PodName> = sets
                .iter()
                .map(|set| set.pod_name(set.first_ordinal))
                .collect();
            let ordinal = if sets.len() == 1 {
                ", or an ordinal"
            } else {
                ""
            };
            Err(Failure::new(
                FailureKind::Usage,
                format!("{word} is not a pod of {database}"),
            )
            .hint(format!(
                "pass the name of a pod, such as {}{ordinal}",
                crate::phrase::list(&examples)
            )))
        }
    }
}

/// A promotion that is being planned.
struct PromoteCommand<'a> {
    change: &'a Change<'a>,
    input: &'a PlanInput,
    criteria: &'a Criteria,
    request: &'a Promote,
}

impl PromoteCommand<'_> {
    async fn read(&self) -> Result<Snapshot, Failure> {
        let cluster = self.change.cluster;
        let mut snapshot = self
            .input
            .read(self.change.context, cluster, self.criteria)
            .await?;
        collect::review_volume_access(cluster, &mut snapshot).await;
        if self.request.failover.is_some() {
            snapshot.fence_denial = Box::pin(preflight::fence_denial(cluster, &snapshot)).await;
        }
        Ok(snapshot)
    }

    /// Analyses the database from the StatefulSet that the promotion changes, whichever the user
    /// has named.
    fn situation<'s>(&'s self, snapshot: &'s Snapshot) -> Result<Situation<'s>, Failure> {
        let named = self.input.situation(snapshot, self.criteria)?;
        let uid = &promoted_set(&named, self.request).meta.uid;
        Ok(Situation::new(
            snapshot,
            uid,
            self.input.container.as_deref(),
            self.criteria,
        )
        .unwrap_or(named))
    }

    async fn promote_candidate(
        &self,
        workload: WorkloadRef,
        situation: &Situation<'_>,
        requested: Option<&PodName>,
    ) -> Result<(), Failure> {
        let to = match self.choose_candidate(situation, requested) {
            Ok(to) => to,
            Err(refused) => return Err(self.with_all_obstacles(refused, requested).await),
        };
        let build_plan = async || match self.plan_for_candidate(self.read().await?, &to).await {
            Ok(plan) => Ok(plan),
            Err(refused) => Err(self.with_all_obstacles(refused, Some(&to)).await),
        };
        self.change
            .plan_and_run(workload, &self.request.overrides, build_plan)
            .await
    }

    /// Adds the obstacles of the preflight for the `requested` candidate, or else for the best one.
    async fn with_all_obstacles(&self, refused: Failure, requested: Option<&PodName>) -> Failure {
        // Writes are down, and another query of the failed primary would wait for its timeout.
        if self.request.failover.is_some() {
            return refused;
        }
        let plans_with = async |overrides: Overrides| -> Option<Vec<Plan>> {
            let request = &Promote {
                overrides,
                ..self.request.clone()
            };
            let snapshot = self.read().await.ok()?;
            let situation = self.situation(&snapshot).ok()?;
            let found = candidates(&situation, request).ok()?;
            let best = found.iter().find(|candidate| candidate.is_eligible())?;
            let to = requested.unwrap_or(&best.row.pod);
            let now = (self.change.context.now)();
            let plan = promote(&situation, to, request, run_id(now), now).ok()?;
            Some(vec![plan])
        };
        let given = &self.request.overrides;
        Box::pin(
            self.change
                .with_preflight_obstacles(refused, given, plans_with),
        )
        .await
    }

    /// Starts a cluster without a majority again, after a first run if positions must be read from
    /// volumes.
    async fn recover(&self, workload: WorkloadRef, recovery: &Method<'_>) -> Result<(), Failure> {
        let change = self.change;
        let ui = &change.context.ui;
        let request = RefCell::new(self.request.clone());
        let last_plan = RefCell::new(None);
        let shown = RefCell::new(String::new());
        let build_plan = async || {
            let snapshot = self.read().await?;
            let situation = self.input.situation(&snapshot, self.criteria)?;
            let now = (change.context.now)();
            let plan = recovery.plan(&situation, &request.borrow(), run_id(now), now);
            last_plan.replace(plan.as_ref().ok().cloned());

            // The plan is made several times, but the positions are shown only when they change.
            let newest = if let Ok(Plan {
                goal: Goal::Recover { from },
                ..
            }) = &plan
            {
                Some(from)
            } else {
                None
            };
            let table =
                view::candidates::positions(&positions(&situation), newest, &ui.stderr_screen());
            if shown.replace(table.clone()) != table {
                ui.print_stderr(&format!("{table}\n"));
            }
            plan.map_err(|refusal| change.refusal_failure(&refusal))
        };

        change
            .plan_and_run(workload.clone(), &self.request.overrides, &build_plan)
            .await?;
        let has_read = |plan: &Plan| change.applies_changes() && plan.goal == Goal::ReadPositions;
        let Some(reading) = last_plan.take().filter(has_read) else {
            return Ok(());
        };
        let fenced = reading.fences().map(|(_, member)| member.clone());
        request.borrow_mut().fenced_for_reading.extend(fenced);
        ui.print_stderr("\n");
        let undo = kubectl(
            "stateful undo {} -n {}",
            &[&workload.name, &workload.namespace],
        );
        let hint = text!(
            "the members that were read stay fenced, until the recovery or {}",
            undo
        );
        let still_fenced = |failure: Failure| {
            if failure.kind == FailureKind::Refused {
                failure.hint(hint)
            } else {
                failure
            }
        };
        change
            .plan_and_run(workload, &self.request.overrides, &build_plan)
            .await
            .map_err(still_fenced)
    }

    /// A repair takes steps from the journal of an abandoned run, so it needs the same consent as
    /// a `resume` of that run.
    fn require_named_journal(
        &self,
        method: &Method<'_>,
        named: Option<&str>,
    ) -> Result<(), Failure> {
        if let Method::Repair(_) = method
            && let Some(run) = &self.request.abandoned
            && run.is_foreign()
        {
            self.change
                .require_named(run, named == Some(run.plan.id.0.as_str()))?;
            warn_foreign(&self.change.context.ui, run);
        }
        Ok(())
    }

    /// Plans the `chosen` method from a new snapshot. Another method never takes its place.
    async fn plan_again(
        &self,
        chosen: &Method<'_>,
        requested: Option<&PodName>,
    ) -> Result<Plan, Failure> {
        let refused = |refusal| self.change.refusal_failure(&refusal);
        let snapshot = self.read().await?;
        let situation = self.situation(&snapshot)?;
        let method = match choose_method(&situation, requested, self.request).map_err(refused)? {
            Choice::Method(method) if discriminant(&method) == discriminant(chosen) => method,
            Choice::Method(_) | Choice::DependsOnCandidate | Choice::NothingToDo(_) => {
                return Err(Failure::refused(
                    "the roles have changed; run the command again",
                ));
            }
        };
        let now = (self.change.context.now)();
        let mut plan = method
            .plan(&situation, self.request, run_id(now), now)
            .map_err(refused)?;

        // A repair takes addresses and cleanup commands from the journal of an abandoned run, which
        // may be forged.
        if let Method::Repair(_) = method
            && let Some(run) = &self.request.abandoned
        {
            plan.origin = run.plan.origin;
            let mut stored = plan.footprint().steps;
            stored.retain(|effect| {
                if let Effect::Command { operation, .. } = effect {
                    return crate::engines::is_cleanup(operation);
                }
                matches!(effect, Effect::ReplaceEndpoint { .. })
            });
            let scope = self.change.check_scope(&plan, &stored, run).await?;
            plan.accepted
                .extend(accept(&self.request.overrides, scope)?);
        }
        Ok(plan)
    }

    /// Shows the candidates and lets the user choose one.
    fn choose_candidate(
        &self,
        situation: &Situation<'_>,
        requested: Option<&PodName>,
    ) -> Result<PodName, Failure> {
        let ui = &self.change.context.ui;
        if requested.is_none() && situation.is_sharded() {
            let replicas = situation.shard_replicas();
            let replicas = replicas.map(|(replica, primary)| format!("{replica} (of {primary})"));
            let replicas = crate::phrase::few(&replicas.collect::<Vec<_>>());
            return Err(
                Failure::new(FailureKind::Usage, "each shard has its own primary")
                    .hint(format!("name the replica to promote with --to: {replicas}")),
            );
        }

        let found = candidates(situation, self.request)
            .map_err(|refusal| refusal.with_candidate(situation, requested, self.request))
            .map_err(|refusal| self.change.refusal_failure(&refusal))?;
        let eligible: Vec<&Candidate> = found
            .iter()
            .filter(|candidate| candidate.is_eligible())
            .collect();
        let chosen = requested
            .cloned()
            .or_else(|| eligible.first().map(|candidate| candidate.row.pod.clone()));
        ui.print_stderr(&view::candidates::candidates(
            &found,
            &situation.topology,
            chosen.as_ref().map(PodName::as_str),
            &ui.stderr_screen(),
        ));
        ui.print_stderr("\n");
        let Some(chosen) = chosen else {
            let refusal = no_candidate_refusal(situation, &found)
                .with_untested_engine(situation, self.change.unverified);
            return Err(self.change.refusal_failure(&refusal));
        };

        // In a failover writes are down, and the first candidate loses the least.
        let is_decided =
            requested.is_some() || eligible.len() < 2 || self.request.failover.is_some();
        // Without a terminal, the confirmation of the plan fails with the reason.
        if is_decided || !self.change.needs_confirmation() || !ui.can_ask() {
            return Ok(chosen);
        }
        let names: Vec<String> = eligible
            .iter()
            .map(|candidate| candidate.row.pod.to_string())
            .collect();
        let question = format!(
            "choose a candidate {}",
            self.change.place([situation.namespace()])
        );
        let index = ui.choose(&question, &names)?.ok_or_else(not_confirmed)?;
        Ok(eligible[index].row.pod.clone())
    }

    async fn plan_for_candidate(
        &self,
        mut snapshot: Snapshot,
        to: &PodName,
    ) -> Result<Plan, Failure> {
        let loss_probe = measure_data_loss(&self.situation(&snapshot)?, to, self.request);
        if let Some((pod, probe)) = loss_probe {
            let _progress = self
                .change
                .context
                .ui
                .progress(&format!("comparing the log of {} with {to}", pod.name));
            collect::measure_data_loss(self.change.cluster, &mut snapshot, pod, &probe).await;
        }
        let now = (self.change.context.now)();
        let situation = self.situation(&snapshot)?;
        let plan = promote(&situation, to, self.request, run_id(now), now);
        let mut plan = plan
            .map_err(|refusal| refusal.with_untested_engine(&situation, self.change.unverified))
            .map_err(|refusal| self.change.refusal_failure(&refusal))?;
        let note = self.blocked_helper_pod(&plan, &snapshot).await;
        plan.interim_notes.extend(note.map(Text::from));
        let unmeasured = self.change.free_space_notes(&plan, &snapshot);
        plan.interim_notes.extend(unmeasured);
        Ok(plan)
    }

    /// A note if the helper pod of a failover cannot connect to the new primary.
    async fn blocked_helper_pod(&self, plan: &Plan, snapshot: &Snapshot) -> Option<String> {
        let helper_of = |step: &'_ Step| {
            if let Effect::RunHelperPod(helper) = &step.effect {
                Some(helper.clone())
            } else {
                None
            }
        };
        let helper = plan.steps().find_map(helper_of)?;
        let port = helper.port?;
        let to = &helper.input.as_ref()?.pod;
        let from = &helper.member;
        let labels = &snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.uid == to.uid)?
            .meta
            .labels;
        match network_policies::blocking_helper_pod(
            self.change.cluster,
            &plan.workload,
            &plan.id,
            labels,
            port,
        )
        .await
        {
            Ok(policies) if policies.is_empty() => None,
            Ok(policies) => Some(format!(
                "NetworkPolicy {} does not allow the helper pod to connect to port {port} of {}: \
                 {from} cannot rejoin until it allows pods with the label \
                 app.kubernetes.io/managed-by=kubectl-stateful",
                policies.join(", "),
                to.name
            )),
            Err(why) => Some(format!(
                "cannot determine whether a NetworkPolicy blocks the helper pod's connection to {} \
                 ({why})",
                to.name
            )),
        }
    }
}

/// The refusal if no member can be promoted.
fn no_candidate_refusal(situation: &Situation<'_>, found: &[Candidate]) -> Refusal {
    // One candidate is enough, so the final objections to another one must not hide its fixes.
    let mut shown: Vec<&Candidate> = found
        .iter()
        .filter(|candidate| !candidate.is_ruled_out())
        .collect();
    if shown.is_empty() {
        shown.extend(found);
    }

    // Candidates that fail for the same reasons would repeat a whole paragraph with their name.
    let distinct = shown.into_iter().unique_by(|candidate| {
        let objections = candidate.objections.iter();
        objections
            .filter(|objection| objection.rule != Rule::OwnPod || objection.fix.is_some())
            .map(|objection| objection.reason.clone())
            .collect::<Vec<_>>()
    });

    let mut objections = Vec::new();
    for objection in distinct.flat_map(|candidate| &candidate.objections) {
        if !objections.contains(objection) {
            objections.push(objection.clone());
        }
    }
    if found.is_empty() {
        objections.push(no_replica(situation));
    }
    Refusal {
        operation: format!("{}: no member can be promoted", situation.display()),
        objections,
    }
}
