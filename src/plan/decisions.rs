//! Whether the answer to a question still applies to the plan that is made after it.
//!
//! Clients keep working while a person reads a plan. The person confirms its decisions: the steps
//! as they are described, the objects that they change, their conditions, and the risks. The
//! arguments of commands are not on the screen, and may list what clients create and delete. They
//! are not compared, and the run takes them from the newer plan.
//!
//! So a value that clients change, such as a number of keys, belongs in no description and no
//! condition. The step that needs the value measures it, in its script or by a `Lookup`.

use super::{Account, AppliedWhen, Check, Effect, EngineCheck, Operation, Plan, Step, Undo};
use crate::model::Accepted;

impl Plan {
    /// Whether a confirmation of this plan covers the `current` one: it has the same decisions, and
    /// no further risk. Notes may differ: they mention sessions, for example.
    pub fn covers(&self, current: &Self) -> bool {
        self.goal == current.goal
            && self.statefulsets().eq(current.statefulsets())
            && self.engine == current.engine
            && self.decisions() == current.decisions()
            && self.may_create_pod == current.may_create_pod
            && self.confirmations == current.confirmations
            && current
                .caveats
                .iter()
                .all(|caveat| self.caveats.contains(caveat))
            && current.accepted.iter().all(|accepted| self.lists(accepted))
            && Account::of([current]).is_within(&Account::of([self]))
    }

    /// Whether it lists this objection as overridden, with any values.
    pub fn lists(&self, objection: &Accepted) -> bool {
        self.accepted
            .iter()
            .any(|listed| listed.rule == objection.rule && listed.about == objection.about)
    }

    /// Takes the commands of a plan that it [covers](Self::covers). Its own checks stay: a member
    /// must still have the position that it had when the plan was shown.
    #[must_use]
    pub fn with_commands_of(mut self, current: &Self) -> Self {
        let steps = self.phases.iter_mut().flat_map(|phase| &mut phase.steps);
        for (step, newer) in steps.zip(current.steps()) {
            step.effect = newer.effect.clone();
            step.undo = newer.undo.clone();
        }
        self
    }

    /// The steps without the values that traffic changes.
    pub fn decisions(&self) -> Vec<Step> {
        self.steps().map(decision).collect()
    }
}

fn decision(step: &Step) -> Step {
    let mut step = step.clone();
    remove_arguments(&mut step.effect);
    if let Undo::Reverse(reversal) | Undo::PointOfNoReturn { by: reversal, .. } = &mut step.undo {
        // An undo restores what the run has found, whatever that is.
        remove_arguments(&mut reversal.effect);
        reversal.applied_when = AppliedWhen::Idempotent;
        reversal.ensures.clear();
    }
    step.ensures.retain(|check| !check.compares_files());
    for check in step.requires.iter_mut().chain(&mut step.ensures) {
        if let Check::Engine(check) = check {
            check.params.remove(EngineCheck::MINIMUM);
        }
    }
    step
}

/// Only for commands in running servers. A helper pod works on files that no client changes.
fn remove_arguments(effect: &mut Effect) {
    let mut operations: Vec<&mut Operation> = Vec::new();
    if let Effect::Command { operation, .. } | Effect::Poll { operation, .. } = effect {
        operations.push(operation);
    } else if let Effect::Pipe { from, into, .. } = effect {
        operations.extend([&mut from.operation, &mut into.operation]);
    } else if let Effect::Poolers { commands, .. } = effect {
        operations.extend(commands.iter_mut().map(|command| &mut command.operation));
    }
    for operation in operations {
        operation.arguments.clear();
    }
}
