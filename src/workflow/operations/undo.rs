//! `undo`: reverts a run, or abandons it.

use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::Workload;
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Goal, Plan, Run, RunStatus, Sequence, SetChange, VolumeChoice};
use crate::workflow::hints::resume_hint;
use crate::workflow::runner::Runner;
use crate::workflow::runs::{Action, select_run};
use crate::workflow::target::Target;

/// Abandons the run with this ID, or else the unfinished one.
pub(crate) async fn abandon(
    runner: Runner<'_>,
    names: &[String],
    id: Option<&str>,
) -> Result<(), Failure> {
    let (mut journals, _) = open(runner, names).await?;
    let ui = &runner.context.ui;
    let run = select_run(ui, &mut journals, id, Action::Abandoned, Run::is_unfinished).await?;
    let result = Box::pin(runner.abandon(&run, &journals)).await;
    runner.refusal_with_outage(result, &journals).await
}

/// Fails for a deleted StatefulSet, which only `resume` can create again.
async fn open<'a>(
    runner: Runner<'a>,
    names: &[String],
) -> Result<(Journals<'a>, Vec<Workload>), Failure> {
    let journals = runner.find_journals(names).await?;
    let current = Box::pin(Target::of(
        &journals.workload,
        runner.context,
        runner.cluster,
    ))
    .await?;
    Ok((journals, current.sets))
}

/// Undoes the run with this ID, or else the latest one.
pub(crate) async fn run(
    runner: Runner<'_>,
    names: &[String],
    id: Option<&str>,
    volume: Option<VolumeChoice>,
) -> Result<(), Failure> {
    let (mut journals, current) = open(runner, names).await?;

    // An abandoned run is selected and refused: its changes stay, so the run before it is not the
    // latest change.
    let is_in_effect = |run: &Run| {
        // The undo of an adoption includes the rebuilds that have followed it.
        let follows_adoption = matches!(run.plan.part_of, Some(Sequence::Adoption { .. }))
            && matches!(run.plan.goal, Goal::Migrate { .. });
        // The copy of `debug` is kept, so a user who names its run can restore it again.
        let can_repeat = id.is_some() && run.restorable().is_some();
        !run.plan.is_undo()
            && (can_repeat || !matches!(run.status(), RunStatus::Undone { .. }))
            && (run.is_unfinished() || !follows_adoption)
    };
    let run = select_run(
        &runner.context.ui,
        &mut journals,
        id,
        Action::Undone,
        is_in_effect,
    )
    .await?;
    runner.require_executable(&run, &journals).await?;
    if current
        .iter()
        .all(|set| set.meta.uid != run.plan.workload.uid)
    {
        let message = format!(
            "\"{}\" cannot be undone, because the StatefulSet was recreated",
            run.plan.goal
        );
        let hint = if run.is_unfinished() {
            Some(resume_hint(&journals.workload, journals.location))
        } else {
            way_back_from_recreation(&run.plan)
        };
        return Err(hint
            .into_iter()
            .fold(Failure::refused(message), Failure::hint));
    }
    // The return to a copy of `debug` is planned from the current state, whatever was abandoned.
    if run.is_closed() && !run.has_nothing_to_revert() && run.restorable().is_none() {
        return Err(Failure::new(
            FailureKind::Usage,
            format!("run {} was abandoned, and cannot be undone", run.plan.id),
        ));
    }

    let mut result = runner.require_named(&run, id.is_some());
    if result.is_ok() {
        result =
            Box::pin(runner.undo(&run, runner.settings.choices(volume, None), &journals)).await;
    }
    runner.refusal_with_outage(result, &journals).await
}

/// The change that reverts a recreation. No journal has the former manifests, size or class.
fn way_back_from_recreation(plan: &Plan) -> Option<Text> {
    let set = &plan.workload;
    let line = |words: &str| {
        kubectl(
            &format!("stateful {words} -n {{}}"),
            &[&set.name, &set.namespace],
        )
    };
    let SetChange::Volume(volume) = &plan.recreation()?.change else {
        let recreate = line("recreate {} -f FILE");
        return Some(text!("return to the former manifests with {}", recreate));
    };
    let size = volume.bytes.map_or("", |_| " --size SIZE");
    let class = volume
        .class
        .as_ref()
        .map_or("", |_| " --storage-class CLASS");
    let migrate = line(&format!("migrate {{}}{size}{class}"));
    Some(text!("copy the data to volumes as before with {}", migrate))
}
