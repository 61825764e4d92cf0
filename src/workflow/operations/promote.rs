//! `promote`: makes another member the primary, by switchover or failover, or repairs the roles.

use std::cell::RefCell;
use std::mem::discriminant;

use super::promotion::Promotion;
use super::restarting::Answers;
use crate::cluster::Cluster;
use crate::execute::preflight;
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, PodName, Snapshot, Workload};
use crate::phrase::{kubectl, text};
use crate::plan::{Effect, Goal, Plan, WorkloadRef};
use crate::planner::{
    Candidate, Choice, Method, Promote, Situation, candidates, choose_method, no_candidate_refusal,
    positions, promote,
};
use crate::workflow::hints::{accept, not_confirmed};
use crate::workflow::runner::{Runner, warn_foreign};
use crate::workflow::settings::Settings;
use crate::workflow::target::{Name, Target, Wanted};
use crate::{collect, view};

pub(crate) struct Request {
    pub(crate) database: Name,
    /// All words that name the member to promote, besides `database`.
    pub(crate) members: Vec<Name>,
    pub(crate) expected: Option<Name>,
    /// With `--yes`, the abandoned run of another machine from which a repair may take steps.
    pub(crate) run: Option<String>,
    /// As far as the flags alone determine it.
    pub(crate) promote: Promote,
}

/// The request of a promotion without further flags.
pub(crate) fn plain(settings: &Settings) -> Promote {
    Promote {
        is_unattended: settings.skips_confirmation(),
        overrides: settings.overrides(),
        has_max_lag: settings.queries.max_lag_bytes.is_some(),
        may_exchange: true,
        step_timeout: settings.step_timeout,
        ..Promote::default()
    }
}

pub(crate) async fn run(runner: Runner<'_>, request: Request) -> Result<(), Failure> {
    let target = runner.find(&request.database, Wanted::Database).await?;
    Box::pin(promote_in(runner, &target, request)).await
}

/// Lets a fenced member return as a replica: a repair that keeps the primary.
pub(crate) async fn rejoin(
    runner: Runner<'_>,
    name: Name,
    run: Option<String>,
) -> Result<(), Failure> {
    let target = runner.find(&name, Wanted::Member).await?;
    let promote = Promote {
        rejoining: Some(target.one_member()?),
        has_max_lag: false,
        ..plain(runner.settings)
    };
    let request = Request {
        database: name,
        members: Vec::new(),
        expected: None,
        run,
        promote,
    };
    Box::pin(promote_in(
        runner,
        &Target {
            member: None,
            ..target
        },
        request,
    ))
    .await
}

async fn promote_in(runner: Runner<'_>, target: &Target, given: Request) -> Result<(), Failure> {
    let is_failover = given.promote.failover.is_some();
    let reader = &runner
        .reader_for(target)
        .with_attachments(is_failover)
        .with_surveys(!is_failover);
    let snapshot = if is_failover {
        Box::pin(reader.read_for_failover()).await?
    } else {
        reader.read().await?
    };
    let snapshot = with_permissions(runner.cluster, snapshot, is_failover).await;
    let sets = &snapshot.workloads;
    let workload = WorkloadRef::of(reader.situation(&snapshot)?.set_of(target.name.as_str()));
    let requested = requested_member(sets, target.member.clone(), &given.members)?;
    let requested = requested.as_ref();

    // The changes of an unfinished run can be the reason why no member is a candidate.
    let mut journals = runner.journals(workload.clone()).await;
    journals.include(sets.iter().map(WorkloadRef::of));
    let runs = journals.runs().await?;
    let mut runner = runner;
    if is_failover {
        Box::pin(runner.supersede(&runs, &journals, &snapshot)).await?;
    }
    runner.ensure_no_unfinished_run(&journals, None).await?;

    let request = &Promote {
        expected: given
            .expected
            .map(|name| name.member_of(sets))
            .transpose()?,
        last_promoted: runs.last_promoted().cloned(),
        last_fencing: runs.last_fencing(),
        fenced_for_reading: runs.fenced_for_reading(),
        abandoned: runs.abandoned_promotion().cloned(),
        ..given.promote
    };
    let command = Promotion {
        runner,
        reader,
        request,
    };
    let context = runner.context;
    // The run that a failover supersedes was judged by the first snapshot, and borrows it.
    let answers = &Answers::default();
    let (current, compared) =
        Box::pin(command.await_replicas(snapshot.clone(), requested, answers)).await?;
    let situation = command.situation(&current)?;
    if is_failover && let Some(automatic) = &situation.topology.automatic_failover {
        context.ui.status(automatic);
    }
    let choice = choose_method(&situation, requested, request)
        .map_err(|refusal| runner.refused(refusal, &situation))?;
    match choice {
        Choice::NothingToDo(why) => {
            context.nothing_to_do(&why);
            Ok(())
        }
        Choice::DependsOnCandidate => {
            let to = match command.choose_candidate(&situation, requested, &compared) {
                Ok(to) => to,
                Err(refused) => return Err(command.with_all_obstacles(refused, requested).await),
            };
            Box::pin(command.promote_candidate(workload, &to, answers)).await
        }
        Choice::Method(recovery @ Method::Recovery { .. }) => {
            command.recover(workload, &recovery).await
        }
        Choice::Method(method) => {
            command.require_named_journal(&method, given.run.as_deref())?;
            if situation.topology.primaries().count() != 1 && !situation.is_sharded() {
                let ui = &context.ui;
                let table = view::candidates::members(&situation.topology, &ui.stderr_screen());
                ui.print_stderr(&format!("{table}\n"));
            }
            let build_plan = async || command.plan_again(&method, requested).await;
            runner
                .plan_and_run(runner.journals(workload).await, build_plan)
                .await?;
            Ok(())
        }
    }
}

/// Adds what the user may do to volumes, which decides the method.
async fn with_permissions(
    cluster: &Cluster,
    mut snapshot: Snapshot,
    is_failover: bool,
) -> Snapshot {
    collect::review_volume_access(cluster, &mut snapshot).await;
    if is_failover {
        snapshot.fence_denial = Box::pin(preflight::fence_denial(cluster, &snapshot)).await;
    }
    snapshot
}

/// The member that all `names` mean, if there are any.
fn requested_member(
    sets: &[Workload],
    mut requested: Option<PodName>,
    names: &[Name],
) -> Result<Option<PodName>, Failure> {
    for name in names {
        let member = name.member_of(sets)?;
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

impl Promotion<'_> {
    pub(super) async fn read(&self) -> Result<Snapshot, Failure> {
        let is_failover = self.request.failover.is_some();
        Ok(with_permissions(self.runner.cluster, self.reader.read().await?, is_failover).await)
    }

    async fn promote_candidate(
        &self,
        workload: WorkloadRef,
        to: &PodName,
        answers: &Answers,
    ) -> Result<(), Failure> {
        let build_plan = async || {
            let (snapshot, request) =
                Box::pin(self.await_replicas(self.read().await?, Some(to), answers)).await?;
            let request = &request;
            match (Promotion { request, ..*self }).plan(snapshot, to).await {
                Ok(plan) => Ok(plan),
                Err(refused) => Err(self.with_all_obstacles(refused, Some(to)).await),
            }
        };
        self.runner
            .plan_and_run(self.runner.journals(workload).await, build_plan)
            .await?;
        Ok(())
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
            let (id, now) = self.runner.stamp();
            let plan = promote(&situation, to, request, id, now).ok()?;
            Some(vec![plan])
        };
        Box::pin(self.runner.with_preflight_obstacles(refused, plans_with)).await
    }

    /// Starts a cluster without a majority again, after a first run if positions must be read from
    /// volumes.
    async fn recover(&self, workload: WorkloadRef, recovery: &Method<'_>) -> Result<(), Failure> {
        let runner = self.runner;
        let ui = &runner.context.ui;
        let request = RefCell::new(self.request.clone());
        let shown = RefCell::new(String::new());
        let build_plan = async || {
            let snapshot = self.read().await?;
            let situation = self.reader.situation(&snapshot)?;
            let (id, now) = runner.stamp();
            let plan = recovery.plan(&situation, &request.borrow(), id, now);

            // The plan is made several times, but the positions are shown only when they change.
            let newest = if let Ok(Goal::Recover { from }) = plan.as_ref().map(|plan| &plan.goal) {
                Some(from)
            } else {
                None
            };
            let table =
                view::candidates::positions(&positions(&situation), newest, &ui.stderr_screen());
            if shown.replace(table.clone()) != table {
                ui.print_stderr(&format!("{table}\n"));
            }
            plan.map_err(|refusal| runner.refused(refusal, &situation))
        };

        let journals = runner.journals(workload.clone()).await;
        let first = runner.plan_and_run(journals.clone(), &build_plan).await?;
        let Some(reading) = first.filter(|plan| plan.goal == Goal::ReadPositions) else {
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
        runner
            .plan_and_run(journals, &build_plan)
            .await
            .map_err(still_fenced)?;
        Ok(())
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
            self.runner
                .require_named(run, named == Some(run.plan.id.0.as_str()))?;
            warn_foreign(&self.runner.context.ui, run);
        }
        Ok(())
    }

    /// Plans the `chosen` method from a new snapshot. Another method never takes its place.
    async fn plan_again(
        &self,
        chosen: &Method<'_>,
        requested: Option<&PodName>,
    ) -> Result<Plan, Failure> {
        let snapshot = self.read().await?;
        let situation = self.situation(&snapshot)?;
        let refused = |refusal| self.runner.refused(refusal, &situation);
        let method = match choose_method(&situation, requested, self.request).map_err(refused)? {
            Choice::Method(method) if discriminant(&method) == discriminant(chosen) => method,
            Choice::Method(_) | Choice::DependsOnCandidate | Choice::NothingToDo(_) => {
                return Err(Failure::refused(
                    "the roles have changed; run the command again",
                ));
            }
        };
        let (id, now) = self.runner.stamp();
        let plan = method
            .plan(&situation, self.request, id, now)
            .map_err(refused)?;

        // A repair takes addresses and cleanup commands from the journal of an abandoned run, which
        // may be forged.
        if let Method::Repair(_) = method
            && let Some(run) = &self.request.abandoned
        {
            let plan = plan.with_origin(run.plan.origin);
            let mut stored = plan.footprint().steps;
            stored.retain(|effect| {
                if let Effect::Command { operation, .. } = effect {
                    return crate::engines::is_cleanup(operation);
                }
                matches!(effect, Effect::ReplaceEndpoint { .. })
            });
            let scope = self.runner.check_scope(&plan, &stored, run).await?;
            return Ok(plan.accepting(accept(&self.request.overrides, scope)?));
        }
        Ok(plan)
    }

    /// Shows the candidates and lets the user choose one.
    fn choose_candidate(
        &self,
        situation: &Situation<'_>,
        requested: Option<&PodName>,
        request: &Promote,
    ) -> Result<PodName, Failure> {
        let ui = &self.runner.context.ui;
        if requested.is_none() && situation.is_sharded() {
            let replicas = situation.shard_replicas();
            let replicas = replicas.map(|(replica, primary)| format!("{replica} (of {primary})"));
            let replicas = crate::phrase::few(&replicas.collect::<Vec<_>>());
            return Err(
                Failure::new(FailureKind::Usage, "each shard has its own primary")
                    .hint(format!("name the replica to promote with --to: {replicas}")),
            );
        }

        let found = candidates(situation, request)
            .map_err(|refusal| refusal.with_candidate(situation, requested, request))
            .map_err(|refusal| self.runner.refused(refusal, situation))?;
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
            return Err(self
                .runner
                .refuse(no_candidate_refusal(situation, &found), situation));
        };

        // In a failover writes are down, and the first candidate loses the least.
        let is_decided =
            requested.is_some() || eligible.len() < 2 || self.request.failover.is_some();
        // Without a terminal, the confirmation of the plan fails with the reason.
        if is_decided || !self.runner.settings.needs_confirmation() || !ui.can_ask() {
            return Ok(chosen);
        }
        let names: Vec<String> = eligible
            .iter()
            .map(|candidate| candidate.row.pod.to_string())
            .collect();
        let question = format!(
            "choose a candidate {}",
            self.runner.place([situation.namespace()])
        );
        let index = ui.choose(&question, &names)?.ok_or_else(not_confirmed)?;
        Ok(eligible[index].row.pod.clone())
    }
}
