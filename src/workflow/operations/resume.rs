//! `resume`: continues a run that has stopped, and then its sequence.

use itertools::Itertools;

use super::{adopt, drain, migrate, rebuild, restart};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::{Journals, StoredRuns};
use crate::phrase::text;
use crate::plan::{Consent, Run, RunStatus, Sequence, Stage};
use crate::planner::Choices;
use crate::workflow::hints::resume_hint;
use crate::workflow::runner::{Runner, warn_foreign};
use crate::workflow::runs::{Action, select_run};

pub(crate) async fn run(
    runner: Runner<'_>,
    names: &[String],
    id: Option<&str>,
    choices: Choices,
) -> Result<(), Failure> {
    let mut journals = runner.find_journals(names).await?;
    let result = Box::pin(resume_selected(runner, id, choices, &mut journals)).await;
    runner.refusal_with_outage(result, &journals).await
}

/// Continues the run that the arguments select, and then its sequence.
async fn resume_selected(
    runner: Runner<'_>,
    id: Option<&str>,
    choices: Choices,
    journals: &mut Journals<'_>,
) -> Result<(), Failure> {
    // A sequence can also stop between two of its runs.
    let found = journals.runs().await?;
    let paused = paused_sequence(&found);
    let can_continue = |run: &Run| run.is_unfinished() || Some(run) == paused;
    let mut run = select_run(
        &runner.context.ui,
        journals,
        id,
        Action::Continued,
        can_continue,
    )
    .await?;
    runner.require_executable(&run, journals).await?;
    runner.require_named(&run, id.is_some())?;

    // A migrated member may have started on its new volumes since the undo was interrupted: then
    // the migration itself continues.
    if run.plan.stage(Stage::SwapBack).is_some()
        && runner.settings.applies_changes()
        && runner.settings.allow.is_empty()
        && choices.volume.is_none()
        && id.is_none()
    {
        Box::pin(runner.close_if_too_late(&run.plan, journals)).await;
        run = select_run(
            &runner.context.ui,
            journals,
            None,
            Action::Continued,
            Run::is_unfinished,
        )
        .await?;
        runner.require_named(&run, false)?;
    }

    let interrupt = &Interrupt::default();
    if run.is_unfinished() {
        Box::pin(runner.resume(&run, choices, journals, interrupt)).await?;
    }

    let Some(sequence) = &run.plan.part_of else {
        return Ok(());
    };
    // A dry run has not finished the run, and a user who resumes an undo has not asked for further
    // changes.
    let is_undo = run.plan.is_undo();
    if run.is_unfinished() && (!runner.settings.applies_changes() || is_undo) {
        return Ok(());
    }
    // No override applies: the command itself does the same, with the options of its user.
    if !run.has_resumable_sequence() {
        if let Some(drain) = run.plan.drain()
            && Box::pin(drain::is_finished(runner, &run.plan, drain)).await
        {
            runner.context.ui.status(&format!(
                "the drain of run {} has no member left to move",
                run.plan.id
            ));
            return Ok(());
        }
        let part = sequence.touches().iter().join(" and ");
        let message = format!(
            "run {} was not recorded on this machine, and names {part}",
            run.plan.id
        );
        let hint = "if you know of this `drain`, repeat it for the remaining members";
        return Err(Failure::new(FailureKind::Refused, message).hint(hint));
    }

    if run.is_foreign() && !run.is_unfinished() {
        warn_foreign(&runner.context.ui, &run);
    }
    let resume = resume_hint(&journals.workload, journals.location);
    let hint = text!(
        "the {} is only partly done; before any other change, you can {}",
        sequence.noun(),
        resume
    );
    let result = Box::pin(continue_sequence(
        runner.after(&run),
        &run,
        sequence,
        journals,
        interrupt,
    ))
    .await;
    // A refusal with objections gets no hint, because each objection has its own fix.
    let is_declined =
        |failure: &Failure| failure.kind == FailureKind::Refused && failure.objections.is_empty();
    result.map_err(|failure| {
        if is_declined(&failure) {
            failure.hint(hint)
        } else {
            failure
        }
    })
}

/// The latest run, if it has ended and belongs to a sequence that may have further runs.
fn paused_sequence(found: &StoredRuns) -> Option<&Run> {
    if found.unfinished().is_some() {
        return None;
    }
    // The repair of a member does not end the sequence that has stopped at it.
    let before_repair = found
        .readable()
        .rfind(|run| run.plan.debug_target().is_none());
    let latest = match before_repair {
        Some(run) if run.status() == RunStatus::Abandoned => run,
        Some(_) | None => found.readable().next_back()?,
    };
    if latest.plan.part_of.is_none() || matches!(latest.status(), RunStatus::Undone { .. }) {
        return None;
    }
    Some(latest)
}

/// Starts the command again that a run is a part of, for what remains after that run.
async fn continue_sequence(
    runner: Runner<'_>,
    run: &Run,
    sequence: &Sequence,
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let plan = &run.plan;
    match sequence {
        Sequence::Rolling(rolling) => {
            let consent = run.resumes_whole_sequence().then_some(Consent::Earlier);
            Box::pin(restart::resume(
                runner, consent, plan, rolling, journals, interrupt,
            ))
            .await
        }
        Sequence::Migration { pod, options } => {
            Box::pin(migrate::resume(runner, plan, pod, options, interrupt)).await
        }
        Sequence::Adoption { replicas } => {
            Box::pin(adopt::rebuild_replicas(
                runner, plan, replicas, journals, interrupt,
            ))
            .await
        }
        Sequence::Rebuild { members } => {
            Box::pin(rebuild::resume(runner, plan, members, journals, interrupt)).await
        }
        Sequence::Drain(stored) => Box::pin(drain::resume(runner, plan, stored, interrupt)).await,
    }
}
