//! The flags of suggested commands in JSON and YAML. A screen renders each command as it draws it,
//! but `Serialize` cannot be given the flags, so they are added beforehand.

use super::{drain, restart};
use crate::analyze::facts::Safe;
use crate::analyze::report::Report;
use crate::model::Command;
use crate::phrase::{Flags, Text};
use crate::plan::{Plan, Step, Undo};

/// A document with suggested commands, or a part of one.
pub trait AddFlags {
    /// Adds the flags to all its commands. The result is for printing, not for a journal.
    fn add_flags(&mut self, flags: &Flags);
}

impl AddFlags for Text {
    fn add_flags(&mut self, flags: &Flags) {
        *self = self.render(flags).into();
    }
}

impl AddFlags for Command {
    fn add_flags(&mut self, flags: &Flags) {
        self.flags = flags.clone();
    }
}

impl<T: AddFlags> AddFlags for Option<T> {
    fn add_flags(&mut self, flags: &Flags) {
        if let Some(part) = self {
            part.add_flags(flags);
        }
    }
}

impl<T: AddFlags> AddFlags for Box<T> {
    fn add_flags(&mut self, flags: &Flags) {
        self.as_mut().add_flags(flags);
    }
}

impl<T: AddFlags> AddFlags for Vec<T> {
    fn add_flags(&mut self, flags: &Flags) {
        for part in self {
            part.add_flags(flags);
        }
    }
}

impl AddFlags for Report {
    fn add_flags(&mut self, flags: &Flags) {
        if let Some(owner) = &mut self.head.owner {
            owner.switch.add_flags(flags);
        }
        for finding in &mut self.findings {
            finding.why.add_flags(flags);
            finding.next.add_flags(flags);
            for option in &mut finding.options {
                option.action.add_flags(flags);
                option.command.add_flags(flags);
            }
        }
        for row in &mut self.rows {
            if let Safe::No(blockers) = &mut row.safe {
                for blocker in blockers {
                    blocker.next.add_flags(flags);
                }
            }
        }
    }
}

impl AddFlags for Plan {
    fn add_flags(&mut self, flags: &Flags) {
        self.notes.add_flags(flags);
        self.cleanup_notes.add_flags(flags);
        self.interim_notes.add_flags(flags);
        for phase in &mut self.phases {
            phase.steps.add_flags(flags);
            phase.undo.notes.add_flags(flags);
            phase.undo.way_back.add_flags(flags);
            phase.undo.finally.add_flags(flags);
        }
    }
}

impl AddFlags for Step {
    fn add_flags(&mut self, flags: &Flags) {
        match &mut self.undo {
            Undo::Impossible { why } | Undo::PointOfNoReturn { why, .. } => why.add_flags(flags),
            Undo::Reverse(_) | Undo::NotNeeded { .. } => {}
        }
    }
}

impl AddFlags for restart::Outline {
    fn add_flags(&mut self, flags: &Flags) {
        self.notes.add_flags(flags);
        for action in &mut self.actions {
            action.plan.add_flags(flags);
        }
    }
}

impl AddFlags for drain::Outline {
    fn add_flags(&mut self, flags: &Flags) {
        for database in &mut self.databases {
            database.plans.add_flags(flags);
        }
    }
}
