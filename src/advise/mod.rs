//! Checks each command that a finding suggests, exactly as it is printed.
//!
//! A command of this program is planned (`proposal`). One of kubectl is applied to a copy of the snapshot (`effect`), which is analysed
//! again. A command that would be refused, needs an override, or would cause new trouble, is replaced by the reason.

mod command;
mod effect;
mod proposal;
#[cfg(test)]
mod tests;

use crate::analyze::report::Report;
use crate::analyze::{Criteria, analyze};
use crate::model::{Code, Finding, FindingRef, Remedy, Rule, RunState, Severity, Snapshot, Uid};
use command::Command;
use proposal::Proposal;

/// While there is such a finding, a pod that is replaced loses its data.
const LOST_WITH_POD: [Code; 3] = [Code::ClaimTerminating, Code::ClaimLost, Code::DataWithoutClaim];

/// While there is such a finding, a member that starts takes the clients or the replicas of one with newer data.
const HARMFUL_START: [Code; 2] = [Code::FormerPrimary, Code::PrimaryRestartsEmpty];

/// Findings that follow from any change of the pods: a snapshot has no answers of new ones.
const EXPECTED: [Code; 2] = [Code::PodMissing, Code::ProbeFailed];

/// Findings that their command ends without waiting for a pod.
const MENDED_AT_ONCE: [Code; 7] = [
    Code::WritesUnrouted,
    Code::WritesToReplica,
    Code::FormerPrimary,
    Code::PodNotOwned,
    Code::PdbMissing,
    Code::PartitionLeft,
    Code::NodeOutOfService,
];

/// The commands of these findings depend on the journal of a run, which a snapshot does not have.
const FROM_JOURNAL: [Code; 2] = [Code::UnfinishedRun, Code::RunLeftover];

/// Checks the commands in the reports of one database.
pub fn check_commands(snapshot: &Snapshot, criteria: &Criteria, container: Option<&str>, reports: &mut [Report]) {
    let all: Vec<Finding> = reports.iter().flat_map(|report| report.findings.clone()).collect();
    let runs = snapshot.runs.iter().flatten().filter(|run| reports.iter().any(|one| one.head.uid == run.workload));
    let has_unfinished_run = runs.map(|run| run.state).any(RunState::blocks_changes);
    let mut objections = reports.iter().flat_map(|report| &report.rows).flat_map(|row| &row.objections);
    let may_start_second_primary = objections.any(|blocker| blocker.rule == Rule::FormerPrimary);
    for report in reports {
        if !has_unfinished_run {
            proposal::suggest_switchover(snapshot, criteria, container, report);
        }
        let Report { head, findings, .. } = report;
        for finding in findings {
            Checker {
                snapshot,
                criteria,
                container,
                set: &head.uid,
                finding: finding.reference(),
                all: &all,
                has_unfinished_run,
                may_start_second_primary,
            }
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
    /// It is not shown, for this reason.
    Withheld(String),
}

impl Verdict {
    /// The option that is shown for a command with this verdict.
    fn amend(self, action: String, command: String) -> Option<Remedy> {
        // The rest of the action describes the command.
        let brief = action.split(';').next().unwrap_or_default();
        let (action, command) = match self {
            Self::Safe => (action, Some(command)),
            Self::Needless => return None,
            Self::Withheld(why) => (format!("{brief} ({why})"), None),
        };
        Some(Remedy { action, command })
    }
}

struct Checker<'a> {
    snapshot: &'a Snapshot,
    criteria: &'a Criteria,
    container: Option<&'a str>,
    /// The StatefulSet of the finding.
    set: &'a Uid,
    finding: FindingRef,
    /// The findings of the database.
    all: &'a [Finding],
    /// Whether a run blocks all other changes by this program.
    has_unfinished_run: bool,
    /// Whether a member that is down may be the former primary.
    may_start_second_primary: bool,
}

impl Checker<'_> {
    fn check(&self, finding: &mut Finding) {
        let check_option = |option: Remedy| match option.command {
            Some(command) => self.judge(&command).amend(option.action, command),
            None => Some(option),
        };
        finding.options = finding.options.drain(..).filter_map(check_option).collect();
        let Some(command) = finding.next.take() else { return };
        let verdict = self.judge(&command);
        if matches!(verdict, Verdict::Safe) {
            finding.next = Some(command);
        } else {
            // Only an option can have a reason.
            finding.options.splice(..0, verdict.amend(command::summary(&command), command));
        }
    }

    fn judge(&self, text: &str) -> Verdict {
        let Some(commands) = Command::parse_all(text) else { return unknown_effect() };
        let changes: Vec<&Command> = commands.iter().filter(|command| command.is_change()).collect();
        if let Some(why) = changes.iter().find_map(|command| self.obstacle(command)) {
            return Verdict::Withheld(why);
        }
        match changes[..] {
            [] => Verdict::Safe,
            [only] if only.is_plugin() && FROM_JOURNAL.contains(&self.finding.code) => Verdict::Safe,
            [only] if only.is_plugin() => Proposal::of(only).map_or_else(unknown_effect, |one| self.plan(&one)),
            _ => self.simulate(&changes),
        }
    }

    /// The reason against a command in the present findings. A later analysis would not show it: a finding ends with its data.
    fn obstacle(&self, command: &Command) -> Option<String> {
        let find = |codes: &[Code]| self.all.iter().find(|finding| codes.contains(&finding.code));
        let problems = || self.all.iter().filter(|finding| finding.severity != Severity::Note);
        let loses_data = |finding: &&Finding| {
            LOST_WITH_POD.contains(&finding.code) && command.replaces_pods()
                || HARMFUL_START.contains(&finding.code) && command.starts_member()
                || finding.code == Code::PrimaryRestartsEmpty && matches!(command.words()[..], ["stateful", "undo", ..])
        };
        if let Some(risk) = problems().find(loses_data) {
            return Some(format!("not before the data is safe: {}", risk.code.as_str()));
        }
        if self.has_unfinished_run && command.is_plugin() && !matches!(command.words()[1], "resume" | "undo") {
            return Some("not before the unfinished run has ended, or is closed with `undo --abandon`".to_owned());
        }
        if self.may_start_second_primary && command.marks_out_of_service() {
            return Some("not now: the member may be the former primary, and start as a second one".to_owned());
        }
        let comes_first =
            |one: &&Finding| command.starts_rollout() || command.deletes_data() && one.severity == Severity::Critical;
        if let Some(problem) = problems().filter(|one| !one.code.is_precaution()).find(comes_first) {
            return Some(format!("not while {}", problem.summary()));
        }
        let by_autoscaler = find(&[Code::AutoscalerPresent]).filter(|_| command.scales());
        let by_owner = find(&[Code::OwnedByOperator]).filter(|_| command.scales() || command.starts_rollout());
        Some(format!("not with kubectl, which would be reverted: {}", by_autoscaler.or(by_owner)?.summary()))
    }

    fn simulate(&self, changes: &[&Command]) -> Verdict {
        let mut snapshot = self.snapshot.around(self.set);
        let findings = |snapshot: &Snapshot| analyze(snapshot, self.criteria).into_iter().flat_map(|one| one.findings);
        let known: Vec<Code> = findings(&snapshot).map(|finding| finding.code).chain(EXPECTED).collect();
        if let Err(why) = changes.iter().try_for_each(|command| effect::apply(command, &mut snapshot)) {
            return Verdict::Withheld(format!("not now: {why}"));
        }
        // Of the precautions, only those about PDBs follow from a command itself.
        let is_acute = |code: Code| !code.is_precaution() || matches!(code, Code::PdbBlocks | Code::PdbsOverlap);
        let is_trouble = |one: &Finding| {
            one.severity == Severity::Critical
                || one.severity == Severity::Warning && one.is_cause() && is_acute(one.code)
        };
        let remains = |one: &Finding| one.reference() == self.finding && MENDED_AT_ONCE.contains(&one.code);
        match findings(&snapshot).find(|one| remains(one) || is_trouble(one) && !known.contains(&one.code)) {
            Some(new) => Verdict::Withheld(format!("not now: afterwards, {}", new.summary())),
            None => Verdict::Safe,
        }
    }
}

fn unknown_effect() -> Verdict {
    Verdict::Withheld(format!("not now: {}", effect::UNKNOWN))
}
