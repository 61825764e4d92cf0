//! `rebuild`: gives a member, or all fenced members, new volumes with the data of the others.

use itertools::Itertools;

use super::member::Member;
use super::tasks::Tasks;
use crate::execute::Interrupt;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{NodeName, Overrides, PodName, Snapshot, Workload};
use crate::phrase::{count, text};
use crate::plan::{Goal, Plan, WorkloadRef};
use crate::planner::sequences::tasks::{self, Task};
use crate::planner::{Migrate, Situation};
use crate::view;
use crate::view::restart::{Action, Outline};
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Target, Wanted};

pub(crate) async fn run(
    runner: Runner<'_>,
    name: &Name,
    to: Option<NodeName>,
) -> Result<(), Failure> {
    let target = runner.find(name, Wanted::Member).await?;
    match target.one_member() {
        Ok(pod) => return Box::pin(rebuild_one(runner, target.set()?, &pod, to)).await,
        // All members would get the same node.
        Err(failure) if to.is_some() => return Err(failure),
        Err(_) => {}
    }

    let reader = runner.reader_for(&target).with_attachments(true);
    let snapshot = reader.read().await?;
    let situation = reader.situation(&snapshot)?;
    match &tasks::fenced_members(&situation)[..] {
        [] => Err(none_fenced(&target)),
        [pod] => {
            Box::pin(rebuild_one(
                runner,
                situation.set_of(pod.as_str()),
                pod,
                None,
            ))
            .await
        }
        members => {
            let journals = &mut runner.journals(WorkloadRef::of(&target.sets[0])).await;
            journals.include(situation.statefulsets().map(WorkloadRef::of));
            runner.ensure_no_unfinished_run(journals, None).await?;
            let interrupt = &Interrupt::default();
            let all = rebuild_all(runner, &reader, &snapshot, members, journals, interrupt);
            Box::pin(all).await
        }
    }
}

fn none_fenced(target: &Target) -> Failure {
    let set = &target.sets[0];
    let message = format!("{} has no fenced member", set.database_display());
    let status = set.command("status", "");
    let hint = text!(
        "to rebuild another member, pass its pod; {} lists them",
        status
    );
    Failure::new(FailureKind::Usage, message).hint(hint)
}

async fn rebuild_one(
    runner: Runner<'_>,
    set: &Workload,
    pod: &PodName,
    to: Option<NodeName>,
) -> Result<(), Failure> {
    let reader = &runner.reader(&WorkloadRef::of(set)).with_attachments(true);
    let request = Migrate {
        to,
        ..runner.settings.rebuild()
    };
    let member = Member {
        runner,
        reader,
        pod,
    };
    member.run(set, &request).await
}

/// Continues with the `members` that are still fenced after the run of `plan`.
pub(super) async fn resume(
    runner: Runner<'_>,
    plan: &Plan,
    members: &[PodName],
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let settings = runner.settings.continuing(plan);
    let runner = runner.with(&settings);
    let reader = runner.reader(&plan.workload).with_attachments(true);
    let snapshot = reader.read().await?;
    let mut fenced = tasks::fenced_members(&reader.situation(&snapshot)?);
    fenced.retain(|member| members.contains(member));
    if fenced.is_empty() {
        runner.context.ui.status("no member is left to rebuild");
        return Ok(());
    }
    rebuild_all(runner, &reader, &snapshot, &fenced, journals, interrupt).await
}

/// Shows the plans of all members, asks once, and then plans and runs one after another.
async fn rebuild_all(
    runner: Runner<'_>,
    reader: &Reader<'_>,
    snapshot: &Snapshot,
    members: &[PodName],
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let situation = reader.situation(snapshot)?;
    let mut request = runner.settings.rebuild();
    let mut plans = Vec::new();
    for pod in members {
        let reader = &reader.named(situation.set_of(pod.as_str()).name());
        let member = Member {
            runner,
            reader,
            pod,
        };
        let plan = runner
            .finish(member.plan(snapshot, &request).await?)
            .await?;
        if let Goal::Migrate { to, .. } = &plan.goal {
            request.rebuilt_first.push((pod.clone(), to.clone()));
        }
        plans.push(plan);
    }

    let runs: Vec<_> = plans.iter().map(Remaining::all).collect();
    let clearance = Box::pin(runner.preflight(&runs, &request.overrides, journals)).await?;
    let mut outline = outline(&situation, &plans);
    outline.accepted.extend(clearance.accepted);
    outline.settle_accounts();
    outline.notes.extend(clearance.notes);

    let question = format!("rebuild {}", count(members.len(), "member"));
    let draw = |detail, screen: &view::Screen| view::restart::outline(&outline, detail, screen);
    let place = runner.place([situation.namespace()]);
    let shown: Vec<&Plan> = plans.iter().collect();
    let Some(consent) = runner.confirm_runs(&outline, &shown, draw, &question, &place)? else {
        return Ok(());
    };

    let mut tasks = Tasks {
        runner,
        reader: reader.clone(),
        request: &Migrate {
            overrides: Overrides::Shown(outline.accepted),
            ..runner.settings.rebuild()
        },
        queue: members.iter().cloned().map(Task::Rebuild).collect(),
        consent: Some(consent),
    };
    runner.drive(&mut tasks, journals, interrupt).await
}

fn outline(situation: &Situation<'_>, plans: &[Plan]) -> Outline {
    let is_unverified = plans.iter().any(|plan| plan.unverified);
    let headline = format!(
        "{}plan for {} in namespace {}: rebuild of {}",
        if is_unverified { "UNVERIFIED " } else { "" },
        situation.workload.database_display(),
        situation.namespace(),
        count(plans.len(), "fenced member"),
    );
    let action = |plan: &Plan| Action {
        description: plan.goal.to_string(),
        plan: Some(plan.clone()),
    };
    let accepted = plans.iter().flat_map(|plan| &plan.accepted);
    Outline {
        headline,
        statefulsets: situation.statefulsets().map(Workload::name).collect(),
        findings: Vec::new(),
        actions: plans.iter().map(action).collect(),
        accepted: accepted.unique().cloned().collect(),
        notes: Vec::new(),
        background: vec!["each member is in sync before the next one is rebuilt".into()],
        cost: Some(tasks::cost_of_rebuilds(plans)),
    }
}
