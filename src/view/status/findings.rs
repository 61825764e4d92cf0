//! The causes, each with its consequences and what to do.

use super::Omit;
use crate::analyze::report::{MergedFinding, Report};
use crate::model::{Call, Code, Command, Severity};
use crate::view::paragraph::{self, Paragraph};
use crate::view::style::{CRITICAL, DIM, HEADLINE, PLAIN, WARNING};
use crate::view::{Layout, Screen, Width};

/// The rows that the command of a later option may take on a screen that is too small.
const MAX_COMMAND_ROWS: usize = 4;

/// The note about a plan that runs now.
pub(super) fn running_change(report: &Report) -> Option<&MergedFinding> {
    report.causes().find(|finding| is_running_change(finding))
}

fn is_running_change(finding: &MergedFinding) -> bool {
    finding.code == Code::UnfinishedRun && finding.severity == Severity::Note
}

/// Whether it warns of a risk, while something else is broken now.
fn can_wait(finding: &MergedFinding, report: &Report) -> bool {
    let is_broken =
        |one: &MergedFinding| one.severity != Severity::Note && !one.code.is_precaution();
    finding.severity == Severity::Warning
        && finding.code.is_precaution()
        && report.causes().any(is_broken)
}

/// Whether a problem gets only one line, so that the first one stays on the screen.
fn is_lesser(problem: &MergedFinding, report: &Report, omit: Omit) -> bool {
    let Some(first) = report.first_problem() else {
        return false;
    };
    if std::ptr::eq(first, problem) {
        return false;
    }
    // No other change can start before a run has ended.
    if omit >= Omit::Warnings && problem.severity > first.severity {
        return problem.code != Code::UnfinishedRun;
    }
    let is_shown = |cure: &Command| cures(first).any(|other| other == cure);
    omit >= Omit::LaterProblems && cures(problem).all(is_shown)
}

/// The commands of a finding that change something.
fn cures(finding: &MergedFinding) -> impl Iterator<Item = &Command> {
    let of_options = finding.options.iter().flat_map(|option| &option.command);
    let all = finding.next.iter().chain(of_options);
    all.filter(|command| !matches!(command.calls[..], [Call::Read(..)]))
}

/// Writes the notes, a running change and the problems, so that the last command on the screen is
/// one that helps.
pub(super) fn write(
    out: &mut String,
    report: &Report,
    omit: Omit,
    layout: Layout,
    screen: &Screen,
) {
    let is_urgent = layout.width == Width::Default
        && report
            .first_problem()
            .is_some_and(|first| first.severity == Severity::Critical);
    let (mut notes, mut problems): (Vec<_>, Vec<_>) = report
        .causes()
        .partition(|one| one.severity == Severity::Note);
    problems.retain(|problem| omit < Omit::Risks || !can_wait(problem, report));
    notes.retain(|note| {
        !(omit >= Omit::Notes && !note.is_essential()
            || is_running_change(note)
            || is_urgent && note.code == Code::PdbMissing)
    });
    notes.extend(problems.extract_if(.., |problem| is_lesser(problem, report, omit)));
    for causes in [notes, Vec::from_iter(running_change(report)), problems] {
        let indent = causes
            .iter()
            .map(|cause| label(cause).0.len() + 2)
            .max()
            .unwrap_or_default();
        for (index, cause) in causes.into_iter().enumerate() {
            let is_block = cause.severity != Severity::Note && !is_lesser(cause, report, omit);
            if index == 0 || is_block {
                out.push('\n');
            }
            Block {
                out,
                indent,
                omit,
                layout,
                screen,
            }
            .write(report, cause);
        }
    }
}

fn label(cause: &MergedFinding) -> (&'static str, anstyle::Style) {
    match cause.severity {
        Severity::Critical => (cause.severity.word(), CRITICAL),
        Severity::Warning => (cause.severity.word(), WARNING),
        Severity::Note if is_running_change(cause) => ("RUNNING", HEADLINE),
        Severity::Note => (cause.severity.word(), DIM),
    }
}

/// The lines of one cause.
struct Block<'a> {
    out: &'a mut String,
    indent: usize,
    omit: Omit,
    layout: Layout,
    screen: &'a Screen,
}

impl Block<'_> {
    fn write(&mut self, report: &Report, cause: &MergedFinding) {
        let (indent, is_wide) = (self.indent, self.layout.width == Width::Wide);
        let (word, prefix_style) = label(cause);
        let prefix = format!("{word:indent$}");
        let is_minor = !cause.is_essential() || can_wait(cause, report);
        let is_brief = (self.omit >= Omit::Explanations && is_minor)
            || (cause.severity != Severity::Note && is_lesser(cause, report, self.omit));
        let with_code = |finding: &MergedFinding| format!("{} [{}]", finding.message, finding.code);
        let message = if is_wide {
            with_code(cause)
        } else if is_brief {
            cause.message.summary()
        } else {
            cause.message.to_string()
        };
        Paragraph::new(&message, indent)
            .after(&prefix, prefix_style)
            .write(self.out, self.screen);
        if is_brief {
            return;
        }
        for quote in &cause.quotes {
            let is_own = cause.subject.is_pod(&quote.pod) && cause.others.is_empty();
            let pod = if is_own {
                String::new()
            } else {
                format!(" of {}", quote.pod)
            };
            self.line(
                "| ",
                &format!("{}{pod}: {}", quote.source, quote.text.unmarked()),
                PLAIN,
            );
        }
        self.line("", &cause.why.render(&self.screen.flags), DIM);
        // A run does not record what was there before it.
        let link = if is_running_change(cause) {
            "meanwhile: "
        } else {
            "leads to: "
        };
        let reference = cause.reference();
        let consequences = report
            .findings
            .iter()
            .filter(|finding| finding.caused_by.contains(&reference));
        if is_wide {
            consequences.for_each(|finding| self.line(link, &with_code(finding), DIM));
        } else if self.omit < Omit::Consequences {
            let others =
                consequences.filter(|finding| finding.message.summary() != cause.message.summary());
            self.line(link, &summarise(others), DIM);
        }
        if let Some(next) = &cause.next {
            paragraph::command(
                self.out,
                indent,
                &next.line().render(&self.screen.flags),
                self.screen,
            );
        }
        // A note needs no action.
        if !is_wide && cause.severity == Severity::Note {
            return;
        }
        for (index, option) in cause.options.iter().enumerate() {
            let action = option.action.render(&self.screen.flags);
            let command = option.command.as_ref();
            match command.map(|command| command.line().render(&self.screen.flags)) {
                Some(command) if index > 0 && self.omits(&command) => {
                    self.line("- ", &format!("{action} (command: -o wide)"), PLAIN);
                }
                Some(command) => {
                    self.line("- ", &action, PLAIN);
                    paragraph::command(self.out, indent + 2, &command, self.screen);
                }
                None => self.line("- ", &action, PLAIN),
            }
        }
    }

    fn omits(&self, command: &str) -> bool {
        let width = self.screen.width.unwrap_or(usize::MAX);
        self.omit >= Omit::LongCommands && command.len().div_ceil(width) > MAX_COMMAND_ROWS
    }

    fn line(&mut self, label: &str, body: &str, body_style: anstyle::Style) {
        if !body.is_empty() {
            let prefix = " ".repeat(self.indent) + label;
            let indent = self.indent + label.len().min(2);
            Paragraph::new(body, indent)
                .after(&prefix, body_style)
                .styled(body_style)
                .write(self.out, self.screen);
        }
    }
}

/// Lists consequences without their evidence, and only the first of each kind. Unknown roles and
/// pinned volumes are already shown.
fn summarise<'f>(consequences: impl Iterator<Item = &'f MergedFinding>) -> String {
    let consequences: Vec<&MergedFinding> = consequences
        .filter(|finding| {
            (finding.severity != Severity::Note || finding.caused_by[0].code == Code::UnfinishedRun)
                && !matches!(finding.code, Code::ProbeFailed | Code::VolumeNodeNotReady)
        })
        .collect();
    let describe = |kind: &[&MergedFinding]| match kind.len() - 1 {
        0 => kind[0].message.summary(),
        more => format!("{} (and {more} more)", kind[0].message.summary()),
    };
    consequences
        .chunk_by(|one, other| one.code == other.code)
        .map(describe)
        .collect::<Vec<_>>()
        .join("; ")
}
