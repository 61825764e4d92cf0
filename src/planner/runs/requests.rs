//! What a command line adds to a plan: its timeout, and the choices of `resume` and `undo`.

use itertools::Itertools;

use super::in_effect::InEffect;
use crate::model::{Objection, Overrides, Rule};
use crate::phrase::{Text, text};
use crate::plan::{Confirmation, Effect, Plan, Run, Stage, Timeout, VolumeChoice};

/// What the flags of `resume` and `undo` change in a stored plan.
#[derive(Clone, Copy, Default)]
pub struct Choices {
    pub volume: Option<VolumeChoice>,
    pub max_downtime: Option<Timeout>,
    pub probe_timeout: Option<Timeout>,
    pub max_lag_bytes: Option<u64>,
}

impl Choices {
    fn applied_to(self, plan: Plan) -> Plan {
        Plan {
            volume: self.volume.or(plan.volume),
            max_downtime: self.max_downtime.or(plan.max_downtime),
            probe_timeout: self.probe_timeout.or(plan.probe_timeout),
            max_lag_bytes: self.max_lag_bytes.unwrap_or(plan.max_lag_bytes),
            ..plan
        }
    }
}

/// Adds what every new plan has. A failover names the run that it `supersedes`.
pub fn finish(
    mut plan: Plan,
    probe_timeout: Option<Timeout>,
    supersedes: Option<InEffect<'_>>,
) -> Plan {
    plan.probe_timeout = probe_timeout;
    plan.interim_notes.extend(supersedes.map(abandonment_note));
    plan.settle_account(&[]);
    plan
}

/// Whether the helper pods of a plan only read the volumes of members. Those of other plans may
/// write to them, and must not be stopped halfway.
pub fn has_copy_pods(plan: &Plan) -> bool {
    plan.steps()
        .any(|step| matches!(step.effect, Effect::Relocate { .. }))
}

fn abandonment_note(state: InEffect<'_>) -> Text {
    let run = state.run;
    let changes = state.changes();
    let changes = if changes.is_empty() {
        "none".to_owned()
    } else {
        changes.join("; ")
    };
    let pods = if has_copy_pods(&run.plan) {
        "; its helper pods are deleted"
    } else {
        ""
    };
    text!(
        "abandons the unfinished run {} ({}); its process stops, if it has one{pods}; changes that \
         stay in effect: {changes}",
        run.plan.id,
        run.plan.goal
    )
}

/// The plan with which a run continues. `undo_obstacle` keeps it from being undone automatically.
pub fn resumed(
    run: &Run,
    choices: Choices,
    overrides: &Overrides,
    undo_obstacle: Option<&Objection>,
) -> Plan {
    let mut plan = choices.applied_to(run.plan.clone());
    if let Some(obstacle) = undo_obstacle {
        plan.notes.push(text!(
            "if the run stops, it is not undone automatically: {}",
            obstacle.reason
        ));
    }

    // This objection names no member: the step that needs the override has named it when the run
    // stopped.
    let roles = Rule::NotPromoted.unknown("a member that does not respond may have been promoted");
    if plan
        .phases
        .iter()
        .any(|phase| !phase.invariants_after_resume.is_empty())
    {
        plan.accepted
            .extend(overrides.accept([roles]).unwrap_or_default());
    }
    plan
}

/// The undo of a run as a user has asked for it.
pub fn requested_undo(undo: Plan, run: &Run, choices: Choices) -> Plan {
    let mut undo = choices.applied_to(Plan {
        volume: None,
        ..undo
    });
    // Without --run, this may be an older run than the user has in mind.
    if !run.is_unfinished() {
        let goal = run.plan.goal.to_string();
        undo.interim_notes
            .push(text!("it reverts a run that has finished: {}", goal));
    }
    undo.confirmations.extend(old_volume_confirmation(&undo));
    undo
}

/// The confirmation of an undo that may leave writes behind on another volume.
fn old_volume_confirmation(undo: &Plan) -> Option<Confirmation> {
    if undo.volume != Some(VolumeChoice::Old) {
        return None;
    }

    let member = if let Some((_, relocation)) = undo.stage(Stage::SwapBack)
        && !relocation.empty
    {
        &relocation.member
    } else {
        let (_, rebinding) = undo.rebindings().next()?;
        &rebinding.member
    };
    let statement = format!(
        "{member} is evicted if it runs, and restarts without the data that it has written to \
         other volumes"
    );
    Some(Confirmation {
        statement,
        word: member.to_string(),
        is_about_node_off: false,
    })
}

/// Gives a foreign plan the confirmations that these effects need. With `--yes`, only this
/// command line can confirm that a node is off, not an override in the journal.
///
/// # Errors
/// If it does not.
pub fn with_confirmations(
    mut plan: Plan,
    effects: &[&Effect],
    overrides: &Overrides,
    is_unattended: bool,
) -> Result<Plan, Vec<Objection>> {
    if !plan.is_foreign() {
        return Ok(plan);
    }

    let deletions = effects
        .iter()
        .copied()
        .filter_map(Effect::deletion_confirmation);
    plan.confirmations.extend(deletions);

    let taints = effects
        .iter()
        .copied()
        .filter_map(Effect::power_off_confirmation);
    for confirmation in taints.unique_by(|taint| taint.word.clone()) {
        if is_unattended {
            let reason = format!(
                "a run that was not recorded on this machine taints node/{} as out-of-service, \
                     which force-deletes the pods of all namespaces there",
                confirmation.word
            );
            let objection = Rule::NodeOff
                .unknown(reason)
                .fix("if that node is powered off");
            plan.accepted.extend(overrides.accept([objection])?);
        }
        plan.confirmations.push(confirmation);
    }
    Ok(plan)
}
