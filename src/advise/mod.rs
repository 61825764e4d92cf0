//! Checks each command that a finding suggests, exactly as it is printed.
//!
//! A command of this program is planned (`proposal`). One of kubectl is applied to a copy of the snapshot (`effect`), which is analysed
//! again. A command that would be refused, or would cause new trouble, is replaced by the reason.

mod command;
mod effect;
mod proposal;
#[cfg(test)]
mod tests;

use crate::analyze::report::Report;
use crate::analyze::{Criteria, analyze};
use crate::model::{Code, Finding, Remedy, Severity, Snapshot, Uid};
use command::Command;
use proposal::Proposal;

/// While there is such a finding, a pod that is replaced loses its data.
const LOST_WITH_POD: [Code; 3] = [Code::ClaimTerminating, Code::ClaimLost, Code::DataWithoutClaim];

/// Findings that follow from any change of the pods: a snapshot has no answers of new ones.
const EXPECTED: [Code; 3] = [Code::PodMissing, Code::ClaimsOrphaned, Code::ProbeFailed];

/// The commands of these findings depend on the journal of a run, which a snapshot does not have.
const FROM_JOURNAL: [Code; 2] = [Code::UnfinishedRun, Code::RunLeftover];

/// Checks the commands in the reports of one database.
pub fn check_commands(snapshot: &Snapshot, criteria: &Criteria, container: Option<&str>, reports: &mut [Report]) {
    let all = reports.iter().flat_map(|report| &report.findings);
    let troubles: Vec<Code> = all.filter(|one| one.severity != Severity::Note).map(|one| one.code).collect();
    for Report { head, findings, .. } in reports {
        for finding in findings {
            Checker { snapshot, criteria, container, set: &head.uid, code: finding.code, troubles: &troubles }
                .check(finding);
        }
    }
}

/// What follows from the check of a command.
enum Verdict {
    /// It is shown.
    Safe,
    /// It would do nothing.
    Needless,
    /// It is shown as a dry run with these values of `--allow`.
    NeedsOverride { allowed: Vec<String>, why: String },
    /// It is not shown, for this reason.
    Withheld(String),
}

struct Checker<'a> {
    snapshot: &'a Snapshot,
    criteria: &'a Criteria,
    container: Option<&'a str>,
    /// The StatefulSet of the finding.
    set: &'a Uid,
    /// The code of the finding.
    code: Code,
    /// The codes of the warnings and critical findings of the database.
    troubles: &'a [Code],
}

impl Checker<'_> {
    fn check(&self, finding: &mut Finding) {
        let next = finding.next.take_if(|command| !matches!(self.judge(command), Verdict::Safe));
        let next = next.map(|command| Remedy { action: command::summary(&command), command: Some(command) });
        finding.options = next.into_iter().chain(finding.options.drain(..)).filter_map(|one| self.amend(one)).collect();
    }

    fn amend(&self, option: Remedy) -> Option<Remedy> {
        let Remedy { action, command: Some(command) } = option else { return Some(option) };
        let (action, command) = match self.judge(&command) {
            Verdict::Safe => (action, Some(command)),
            Verdict::Needless => return None,
            Verdict::NeedsOverride { allowed, why } => (
                format!("{action} (needs --allow, because {why})"),
                Some(format!("{command} --allow {} --dry-run", allowed.join(","))),
            ),
            // The rest of the action describes the command.
            Verdict::Withheld(why) => (format!("{} ({why})", action.split(';').next().unwrap_or_default()), None),
        };
        Some(Remedy { action, command })
    }

    fn judge(&self, text: &str) -> Verdict {
        let Some(commands) = Command::parse_all(text) else { return unknown_effect() };
        let changes: Vec<&Command> = commands.iter().filter(|command| command.is_change()).collect();
        if let Some(risk) = changes.iter().find_map(|command| self.risk(command)) {
            return Verdict::Withheld(format!("not before the data is safe: {}", risk.as_str()));
        }
        match changes[..] {
            [] => Verdict::Safe,
            [only] if only.is_plugin() && FROM_JOURNAL.contains(&self.code) => Verdict::Safe,
            [only] if only.is_plugin() => Proposal::of(only).map_or_else(unknown_effect, |one| self.plan(&one)),
            _ => self.simulate(&changes),
        }
    }

    /// The finding because of which a command loses data. No later analysis would show that: the finding ends with the data.
    fn risk(&self, command: &Command) -> Option<Code> {
        self.troubles.iter().copied().find(|code| {
            LOST_WITH_POD.contains(code) && command.replaces_pods()
                || *code == Code::FormerPrimary && command.starts_member()
        })
    }

    fn simulate(&self, changes: &[&Command]) -> Verdict {
        let mut snapshot = self.snapshot.around(self.set);
        let findings = |snapshot: &Snapshot| analyze(snapshot, self.criteria).into_iter().flat_map(|one| one.findings);
        let known: Vec<Code> = findings(&snapshot).map(|finding| finding.code).chain(EXPECTED).collect();
        if let Err(why) = changes.iter().try_for_each(|command| effect::apply(command, &mut snapshot)) {
            return Verdict::Withheld(format!("not now: {why}"));
        }
        let is_trouble =
            |one: &Finding| one.severity == Severity::Critical || one.severity == Severity::Warning && one.is_cause();
        match findings(&snapshot).find(|one| is_trouble(one) && !known.contains(&one.code)) {
            Some(new) => Verdict::Withheld(format!("not now: afterwards, {}", new.summary())),
            None => Verdict::Safe,
        }
    }
}

fn unknown_effect() -> Verdict {
    Verdict::Withheld(format!("not now: {}", effect::UNKNOWN))
}
