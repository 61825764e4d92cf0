//! Prints the lines of a change with `-o json`, and collects the last one. Every way out of a
//! command passes [`Context::print_result`].

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use super::Context;
use crate::failure::{Failure, FailureKind};
use crate::model::{ClaimName, Objection};
use crate::phrase::{Flags, Text, ToText};
use crate::plan::{Event, Plan};
use crate::view::record::{Outcome, Reason, Record, RunDone, Summary};
use crate::view::{self, Screen};

/// What a command has done so far.
#[derive(Default)]
pub(crate) struct Records {
    summary: RefCell<Summary>,
    /// A dry run prints one document: its plan, or else the result.
    pub(crate) has_printed_plan: Cell<bool>,
    /// The output of the helper pods that have read PVCs in the latest run.
    pub(crate) inspections: RefCell<BTreeMap<ClaimName, String>>,
}

impl Context {
    /// Reports that the cluster already is as requested.
    pub(crate) fn nothing_to_do(&self, message: &(impl ToText + ?Sized)) {
        self.conclude(message);
        let mut summary = self.records.summary.borrow_mut();
        if summary.runs.is_empty() {
            summary.outcome = Outcome::NothingToDo;
        }
    }

    /// Reports the end of a command that has run no step.
    pub(crate) fn conclude(&self, message: &(impl ToText + ?Sized)) {
        self.ui.status(message);
        self.set_result(message, &[]);
    }

    pub(crate) fn set_result(&self, text: &(impl ToText + ?Sized), next: &[Text]) {
        let mut summary = self.records.summary.borrow_mut();
        let flags = self.ui.flags();
        summary.text = text.to_text().render(flags);
        summary
            .next
            .extend(next.iter().map(|hint| hint.render(flags)));
    }

    pub(crate) fn print_event(&self, event: &Event, plan: &Plan) {
        let runs = &mut self.records.summary.borrow_mut().runs;
        if !runs.contains(&plan.id.0) {
            runs.push(plan.id.0.clone());
        }
        self.print_record(&Record::of(event, plan, self.ui.flags()));
    }

    pub(crate) fn print_run(&self, plan: &Plan, outage: Option<Duration>) {
        let done = RunDone::new(plan, outage);
        self.set_result(&done.text, &plan.cleanup_notes);
        let mut summary = self.records.summary.borrow_mut();
        let screen = Screen {
            flags: self.ui.flags().clone(),
            ..Screen::PLAIN
        };
        let ways_back = view::plan::ways_back(plan, &screen);
        summary.next.extend(
            ways_back
                .lines()
                .filter(|line| !line.is_empty())
                .map(|line| line.trim().to_owned()),
        );
        if done.primary.is_some() && plan.drain().is_none() {
            summary.primary.clone_from(&done.primary);
        }
        if done.write_pause_seconds > summary.write_pause_seconds {
            summary.write_pause_seconds = done.write_pause_seconds;
        }
        self.print_record(&Record::RunDone(done));
    }

    pub(crate) fn print_result(&self, failure: Option<&Failure>, is_dry_run: bool) {
        if self.records.has_printed_plan.get() {
            return;
        }
        let mut summary = self.records.summary.take();
        if let Some(failure) = failure {
            summary = failed(summary, failure, self.ui.flags());
        } else if is_dry_run && summary.outcome == Outcome::Done {
            summary.outcome = Outcome::DryRun;
        }

        self.print_record(&Record::Result(summary));
    }

    fn print_record(&self, record: &Record) {
        // A closed pipe must not stop a run between two steps.
        let _ = self.ui.print(&record.line((self.now)()));
    }
}

/// The result of a command line that cannot be parsed.
pub(crate) fn usage_error(message: &str) -> Record {
    let failure = Failure::new(FailureKind::Usage, message);
    Record::Result(failed(Summary::default(), &failure, &Flags::NONE))
}

fn failed(so_far: Summary, failure: &Failure, flags: &Flags) -> Summary {
    let reason = |objection: &Objection| Reason {
        check: objection.rule,
        text: objection.full_reason().render(flags),
        fix: objection
            .offered_fix(&failure.objections)
            .map(|hint| hint.render(flags)),
        allow: objection
            .offered_override(&failure.objections)
            .map(|word| word.to_string()),
    };
    Summary {
        outcome: match failure.kind {
            FailureKind::Refused => Outcome::Refused,
            FailureKind::Stopped => Outcome::Stopped,
            FailureKind::Locked => Outcome::Locked,
            FailureKind::Interrupted => Outcome::Interrupted,
            FailureKind::Unexpected
            | FailureKind::Usage
            | FailureKind::Unreachable
            | FailureKind::Command(_)
            | FailureKind::Findings => Outcome::Error,
        },
        exit_code: failure.kind.exit_code(),
        text: failure.summary().render(flags),
        reasons: failure.objections.iter().map(reason).collect(),
        next: failure
            .hints
            .iter()
            .map(|hint| hint.render(flags))
            .collect(),
        ..so_far
    }
}
