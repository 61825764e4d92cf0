//! A plan that is being written, from its first step to its last.
//!
//! Most phases have no steps for some engine. So a planner cannot know which step is the first, or
//! the last so far, and says instead what holds between two steps.

use std::mem;

use crate::plan::{Check, Phase, Plan, Timeout, UndoRules};

pub(crate) struct Draft {
    /// Everything but the phases.
    pub(crate) plan: Plan,
    phases: Vec<Phase>,
    invariants: Vec<Check>,
    next_requires: Vec<Check>,
    next_undo: UndoRules,
}

impl Draft {
    pub(crate) fn new(plan: Plan) -> Self {
        Self {
            plan,
            phases: Vec::new(),
            invariants: Vec::new(),
            next_requires: Vec::new(),
            next_undo: UndoRules::default(),
        }
    }

    /// Appends a phase, unless it has no steps.
    pub(crate) fn push(&mut self, mut phase: Phase) {
        let Some(first) = phase.steps.first_mut() else {
            return;
        };
        add_new(&mut first.requires, mem::take(&mut self.next_requires));
        phase.invariants.extend_from_slice(&self.invariants);

        let undo = mem::take(&mut self.next_undo);
        add_new(&mut phase.undo.requires, undo.requires);
        phase.undo.defers = undo.defers.or(phase.undo.defers);
        phase.undo.restores = undo.restores.or(phase.undo.restores);
        self.phases.push(phase);
    }

    pub(crate) fn extend(&mut self, phases: impl IntoIterator<Item = Phase>) {
        for phase in phases {
            self.push(phase);
        }
    }

    /// Makes `checks` preconditions of the next step.
    pub(crate) fn require(&mut self, checks: impl IntoIterator<Item = Check>) {
        self.next_requires.extend(checks);
    }

    /// Lets the latest step also wait for `checks`, for at least `timeout`. A step of their own
    /// would cost two more writes to the journal.
    pub(crate) fn ensure(&mut self, checks: Vec<Check>, timeout: Timeout) {
        if let Some(phase) = self.phases.last_mut()
            && let Some(latest) = phase.steps.last_mut()
            && !checks.is_empty()
        {
            add_new(&mut latest.ensures, checks);
            latest.timeout = latest.timeout.max(timeout);
        }
    }

    /// Makes `checks` invariants of all further phases.
    pub(crate) fn rely_on(&mut self, checks: impl IntoIterator<Item = Check>) {
        self.invariants.extend(checks);
    }

    /// Applies the `requires`, `defers` and `restores` of these rules to every undo, once the next
    /// step has begun.
    pub(crate) fn guard_undo(&mut self, rules: UndoRules) {
        self.next_undo = rules;
    }

    pub(crate) fn finish(self) -> Plan {
        self.plan.with_phases(self.phases)
    }
}

fn add_new(checks: &mut Vec<Check>, further: Vec<Check>) {
    for check in further {
        if !checks.contains(&check) {
            checks.push(check);
        }
    }
}
