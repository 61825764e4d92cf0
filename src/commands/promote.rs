//! `promote`: makes another member the primary, by switchover or failover.

use std::cell::RefCell;
use std::time::Duration;

use super::Context;
use super::change::{Change, accept, not_confirmed, run_id};
use super::journal_args::journal_failure;
use super::names::find_one;
use super::namespace_args::KINDS;
use super::plan_input::{PlanArgs, PlanInput, to_timeout};
use super::status::Size;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, parse_duration};
use crate::engine::{AcceptedLoss, SwitchoverPath};
use crate::execute::effects::network_policies;
use crate::failure::{Failure, FailureKind};
use crate::journal::{Journals, StoredRuns};
use crate::model::{NodeName, Objection, PodName, Snapshot, Workload, WorkloadName, parse_ordinal};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Effect, Goal, Plan, Step, Timeout, WorkloadRef};
use crate::planner::{
    Candidate, Promote, Refusal, Situation, candidates, has_shard_leaders, is_step_down,
    lead_shards, measure_data_loss, needs_recovery, no_replica, positions, promote, promoted_set,
    recover, repair, transfer,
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
    /// Maximum data loss with --failover, in bytes of WAL (PostgreSQL), or `any`; a network volume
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
    /// Maximum replication lag of the member to promote, in bytes
    #[arg(long, value_name = "SIZE", value_parser = super::status::parse_size, default_value_t = Size(DEFAULT_MAX_LAG_BYTES))]
    max_lag: Size,
    /// Timeout of each step [default: depends on the step]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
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
pub async fn run(mut args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    let name = &args.find_database(context, &cluster).await?;
    let mut change = args.plan.change(context, &cluster);
    let input = PlanInput {
        attachments: args.failover,
        ..args.plan.engine.plan_input(name)
    };
    if args.failover {
        // Every check waits this long for the failed primary, while clients cannot write.
        change.probe_timeout = Some(Timeout::seconds(input.probe_timeout.as_secs().max(1)));
    }
    let criteria = args.plan.engine.criteria(args.max_lag.0);
    let snapshot = input.read(context, &cluster, &criteria).await?;
    let sets = &snapshot.workloads;
    let workload = input.situation(&snapshot, &criteria)?.set_of(name.as_str());
    let requested = args
        .to
        .as_deref()
        .map(|word| parse_member(sets, word))
        .transpose()?;
    let mut journals = context
        .journals(
            &cluster,
            WorkloadRef::of(workload),
            &args.plan.change.journal_args,
        )
        .await;
    journals.include(sets.iter().map(WorkloadRef::of));
    // First of all: the changes of an unfinished run can be the reason why no member is a
    // candidate.
    change.ensure_no_unfinished_run(&journals, None).await?;
    let runs = journals
        .runs()
        .await
        .map_err(|error| journal_failure(&error))?;
    let request = Promote {
        expected: args
            .expected_primary
            .as_deref()
            .map(|word| parse_member(sets, word))
            .transpose()?,
        last_promoted: runs.last_promoted().cloned(),
        last_fencing: runs.last_fencing().cloned(),
        ..args.request()
    };
    let command = PromoteCommand {
        change: &change,
        input: &input,
        criteria: &criteria,
        request: &request,
    };
    if args.failover && needs_recovery(&command.situation(&snapshot)?) {
        return command
            .recover(WorkloadRef::of(workload), requested.as_ref())
            .await;
    }
    if is_step_down(&command.situation(&snapshot)?) {
        let build_plan = async || {
            let (snapshot, now) = (
                input.read(context, &cluster, &criteria).await?,
                (context.now)(),
            );
            let plan = transfer(
                &command.situation(&snapshot)?,
                requested.as_ref(),
                &request,
                run_id(now),
                now,
            );
            plan.map_err(|refusal| change.refusal_failure(&refusal))
        };
        return change
            .plan_and_run(WorkloadRef::of(workload), build_plan)
            .await;
    }
    if let Some(to) = requested.as_ref().filter(|_| !args.failover)
        && has_shard_leaders(&command.situation(&snapshot)?)
    {
        if command.lead_shards(&snapshot, to)?.phases.is_empty() {
            context.nothing_to_do(&format!(
                "{to} is already the primary of its shards: nothing to do"
            ));
            return Ok(());
        }
        let build_plan =
            async || command.lead_shards(&input.read(context, &cluster, &criteria).await?, to);
        return change
            .plan_and_run(WorkloadRef::of(workload), build_plan)
            .await;
    }
    if let Some(to) = command.member_to_repair(&snapshot, &runs, requested.as_ref())? {
        let changed = || Failure::refused("the roles have changed; run the command again");
        let build_plan = async || {
            let snapshot = input.read(context, &cluster, &criteria).await?;
            let mut plan = command
                .plan_repair(&snapshot, &runs, &to)?
                .ok_or_else(changed)?;
            let scope = command.check_scope(&plan, &runs, &journals).await?;
            plan.accepted.extend(accept(&request.overrides, scope)?);
            Ok(plan)
        };
        return change
            .plan_and_run(WorkloadRef::of(workload), build_plan)
            .await;
    }
    let Some(to) = command.choose(&snapshot, requested.as_ref())? else {
        return Ok(());
    };
    let build_plan = async || {
        command
            .plan(input.read(context, &cluster, &criteria).await?, &to)
            .await
    };
    change
        .plan_and_run(WorkloadRef::of(workload), build_plan)
        .await
}

impl Args {
    /// Finds the database. The member in `promote db-2` and `promote db db-2` becomes the value of
    /// `--to`.
    async fn find_database(
        &mut self,
        context: &Context,
        cluster: &Cluster,
    ) -> Result<WorkloadName, Failure> {
        if self.names.len() == 2 && !KINDS.contains(&self.names[0].as_str()) && self.to.is_none() {
            self.to = self.names.pop();
        }
        let (name, member) = find_one(&self.names, context, cluster).await?;
        self.to = self.to.take().or(member.map(|pod| pod.0));
        Ok(name)
    }

    /// The request, as far as the options alone determine it.
    fn request(&self) -> Promote {
        let is_unattended = self.plan.change.skips_confirmation();
        Promote {
            expected: None,
            last_promoted: None,
            last_fencing: None,
            is_unattended,
            overrides: self.allow.overrides(),
            path: match self.wait_for_restart {
                None => SwitchoverPath::Auto,
                Some(WaitForRestart::Always) => SwitchoverPath::Safe,
                Some(WaitForRestart::Never) => SwitchoverPath::Fast,
            },
            verify_write: self.verify_write,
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

/// The best candidate on another node, for a primary that is migrated off its node.
pub(super) fn replacement_primary(
    situation: &Situation<'_>,
    primary: &PodName,
    node: &NodeName,
) -> Option<PodName> {
    if situation.is_sharded() {
        return None;
    }
    // With only one replica, the old primary would not be safe to stop after the switchover either.
    let found = candidates(situation, &default_switchover(primary))
        .ok()
        .filter(|replicas| replicas.len() > 1)?;
    let elsewhere = |one: &&Candidate| {
        one.is_eligible()
            && one
                .row
                .node
                .as_ref()
                .is_some_and(|candidate_node| candidate_node != node)
    };
    found.iter().find(elsewhere).map(|one| one.row.pod.clone())
}

/// Plans a promotion from a snapshot of the database.
///
/// # Errors
/// If it is refused.
pub(super) async fn plan_promotion(
    change: &Change<'_>,
    (input, criteria): (&PlanInput, &Criteria),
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
    .plan(snapshot, to)
    .await
}

/// A switchover with default options.
pub(super) fn default_switchover(from: &PodName) -> Promote {
    Promote {
        expected: Some(from.clone()),
        ..Promote::default()
    }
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

    /// Starts a cluster without a majority again, after a first run if positions must be read from
    /// volumes.
    async fn recover(&self, workload: WorkloadRef, to: Option<&PodName>) -> Result<(), Failure> {
        let (change, ui) = (self.change, &self.change.context.ui);
        let (goal, shown) = (RefCell::new(None), RefCell::new(String::new()));
        let build_plan = async || {
            let snapshot = self
                .input
                .read(change.context, change.cluster, self.criteria)
                .await?;
            let (situation, now) = (
                self.input.situation(&snapshot, self.criteria)?,
                (change.context.now)(),
            );
            let plan = recover(&situation, to, self.request, run_id(now), now);
            goal.replace(plan.as_ref().ok().map(|plan| plan.goal.clone()));
            let newest = if let Some(Goal::Recover { from }) = goal.borrow().clone() {
                Some(from)
            } else {
                None
            };
            let table = view::candidates::positions(
                &positions(&situation),
                newest.as_ref(),
                &ui.stderr_screen(),
            );
            if shown.replace(table.clone()) != table {
                ui.print_stderr(&format!("{table}\n"));
            }
            plan.map_err(|refusal| change.refusal_failure(&refusal))
        };
        change.plan_and_run(workload.clone(), &build_plan).await?;
        if !change.applies_changes() || goal.take() != Some(Goal::ReadPositions) {
            return Ok(());
        }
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
            .plan_and_run(workload, &build_plan)
            .await
            .map_err(still_fenced)
    }

    fn lead_shards(&self, snapshot: &Snapshot, to: &PodName) -> Result<Plan, Failure> {
        let now = (self.change.context.now)();
        let plan = lead_shards(
            &self.situation(snapshot)?,
            to,
            self.request,
            run_id(now),
            now,
        );
        plan.map_err(|refusal| self.change.refusal_failure(&refusal))
    }

    /// The primary for a repair of replication: the requested member or, if there is no primary,
    /// the first that loses no data.
    fn member_to_repair(
        &self,
        snapshot: &Snapshot,
        runs: &StoredRuns,
        requested: Option<&PodName>,
    ) -> Result<Option<PodName>, Failure> {
        let situation = self.situation(snapshot)?;
        let members: Vec<PodName> = snapshot
            .workloads
            .iter()
            .flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)))
            .collect();
        let is_choice = |pod: &&PodName| {
            self.request.failover.is_none()
                && requested.map_or(!situation.is_primary(pod), |to| to == *pod)
        };
        let mut refusal = None;
        for member in members.iter().filter(is_choice) {
            match self.plan_repair(snapshot, runs, member) {
                Ok(plan) => return Ok(plan.map(|_| member.clone())),
                Err(failure) => refusal = refusal.or(Some(failure)),
            }
        }
        refusal.map_or(Ok(None), Err)
    }

    fn plan_repair(
        &self,
        snapshot: &Snapshot,
        runs: &StoredRuns,
        to: &PodName,
    ) -> Result<Option<Plan>, Failure> {
        let now = (self.change.context.now)();
        let situation = self.situation(snapshot)?;
        let plan = repair(
            &situation,
            to,
            self.request,
            runs.abandoned_promotion(),
            run_id(now),
            now,
        );
        plan.map_err(|refusal| self.change.refusal_failure(&refusal))
    }

    /// A repair takes the addresses of Services without selector from the journal of an abandoned
    /// run.
    async fn check_scope(
        &self,
        plan: &Plan,
        runs: &StoredRuns,
        journals: &Journals<'_>,
    ) -> Result<Option<Objection>, Failure> {
        let Some(run) = runs.abandoned_promotion() else {
            return Ok(None);
        };
        let effects = plan.steps().map(|step| &step.effect);
        let stored: Vec<_> = effects
            .filter(|effect| matches!(effect, Effect::ReplaceEndpoint { .. }))
            .collect();
        self.change.check_scope(plan, &stored, run, journals).await
    }

    /// Shows the candidates and lets the user choose one; `None` if there is nothing to do.
    fn choose(
        &self,
        snapshot: &Snapshot,
        requested: Option<&PodName>,
    ) -> Result<Option<PodName>, Failure> {
        let ui = &self.change.context.ui;
        let situation = self.situation(snapshot)?;
        if let Some(to) =
            requested.filter(|to| situation.is_sole_primary(to) || situation.is_leader(to))
        {
            let role = if situation.is_primary(to) {
                "primary"
            } else {
                "leader"
            };
            self.change
                .context
                .nothing_to_do(&format!("{to} is already the {role}: nothing to do"));
            return Ok(None);
        }
        if requested.is_none() && situation.is_sharded() {
            return Err(
                Failure::new(FailureKind::Usage, "each shard has its own primary")
                    .hint("choose the replica to promote: --to POD"),
            );
        }
        let found = candidates(&situation, self.request)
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
            chosen.as_ref().map(PodName::as_str),
            &ui.stderr_screen(),
        ));
        ui.print_stderr("\n");
        let Some(chosen) = chosen else {
            return Err(self
                .change
                .refusal_failure(&no_candidate_refusal(&situation, &found)));
        };
        // In a failover writes are down, and the first candidate loses the least.
        let is_decided =
            requested.is_some() || eligible.len() < 2 || self.request.failover.is_some();
        // Without a terminal, the confirmation of the plan fails with the reason.
        if is_decided || !self.change.needs_confirmation() || !ui.can_ask() {
            return Ok(Some(chosen));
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
        Ok(eligible
            .get(index)
            .map(|candidate| candidate.row.pod.clone()))
    }

    async fn plan(&self, mut snapshot: Snapshot, to: &PodName) -> Result<Plan, Failure> {
        let loss_probe = measure_data_loss(&self.situation(&snapshot)?, to, self.request);
        if let Some((pod, probe)) = loss_probe {
            let _progress = self
                .change
                .context
                .ui
                .progress(&format!("measuring unreplicated data on {}", pod.name));
            collect::measure_data_loss(self.change.cluster, &mut snapshot, pod, &probe).await;
        }
        let now = (self.change.context.now)();
        let situation = self.situation(&snapshot)?;
        let plan = promote(&situation, to, self.request, run_id(now), now);
        let mut plan = plan.map_err(|refusal| self.change.refusal_failure(&refusal))?;
        let note = self.blocked_helper_pod(&plan, &snapshot).await;
        plan.interim_notes.extend(note.map(Text::from));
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
        let (port, to, from) = (helper.port?, &helper.input.as_ref()?.pod, &helper.member);
        let labels = &snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.uid == to.uid)?
            .meta
            .labels;
        let namespace = &plan.workload.namespace;
        match network_policies::blocking_helper_pod(
            self.change.cluster,
            namespace,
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
    let mut objections = Vec::new();
    for objection in found.iter().flat_map(|candidate| &candidate.objections) {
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
