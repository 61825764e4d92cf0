//! Checks each command that a finding or a refusal (`fixes`) suggests.
//!
//! A command of this program is planned (`proposal`). One of kubectl is applied to a copy of the
//! snapshot (`effect`), which is analysed again. A command that would be refused, needs an
//! override, or would cause new trouble, is replaced by the reason.

mod effect;
mod fixes;
mod proposal;
#[cfg(test)]
mod tests;
mod typed;

use std::collections::HashMap;

pub use fixes::{check_advice, check_fixes};
use proposal::Proposals;

use crate::analyze::diff::{self, ObjectKind, SetDiff};
use crate::analyze::facts::surroundings::{Surroundings, around};
use crate::analyze::facts::unpinned::check_neighbours;
use crate::analyze::report::{MergedFinding, Report};
use crate::analyze::{Criteria, analyze};
use crate::model::{
    Call, Change, Code, Command, FindingRef, PodName, Remedy, Request, Role, Rule, RunState,
    Severity, Snapshot, StrandedPod, Uid, Workload,
};
use crate::phrase::{Text, text};

/// While there is such a finding, a pod that is replaced loses its data.
const LOST_WITH_POD: [Code; 3] = [
    Code::ClaimTerminating,
    Code::ClaimLost,
    Code::DataWithoutClaim,
];

/// While there is such a finding, a member that starts takes the clients or the replicas of one
/// with newer data.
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
const FROM_JOURNAL: [Code; 3] = [Code::WritesDown, Code::UnfinishedRun, Code::RunLeftover];

/// Checks the commands in the reports of one database.
pub fn check_commands(
    snapshot: &Snapshot,
    criteria: &Criteria,
    container: Option<&str>,
    reports: &mut [Report],
) {
    let all: Vec<MergedFinding> = reports
        .iter()
        .flat_map(|report| report.findings.clone())
        .collect();
    let runs = snapshot
        .runs
        .iter()
        .flatten()
        .filter(|run| reports.iter().any(|one| one.head.uid == run.workload));
    let is_failover_blocked = runs
        .clone()
        .any(|run| run.state.blocks_changes() && !run.yields_to_failover);
    let not_started = runs.clone().find_map(|run| run.not_started.as_ref());
    let has_unfinished_run = runs.map(|run| run.state).any(RunState::blocks_changes);
    let members = Members::of(reports, &all);
    let is_reported = |set: &&Workload| reports.iter().any(|one| one.head.uid == set.meta.uid);
    let sets: Vec<&Workload> = snapshot.workloads.iter().filter(is_reported).collect();
    let confirmation = Command::confirm_database(&sets);
    if let Some(first) = reports.first_mut() {
        // A problem is the reason for most refusals, and its cure comes first.
        if !all.iter().any(MergedFinding::is_essential) {
            proposal::note_refused_changes(snapshot, criteria, container, first);
        }
        proposal::note_forbidden_failover(snapshot, criteria, container, first);
    }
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
                is_failover_blocked,
                not_started,
                members,
            }
            .check(finding);
            if let Some(confirmation) = &confirmation {
                confirm_first(finding, confirmation);
            }
        }
    }
}

/// Checks the commands that `diff` suggests for the time before an upgrade. The others are for a
/// state that no snapshot has.
pub fn check_predictions(input: &diff::Input<'_>, container: Option<&str>, diffs: &mut [SetDiff]) {
    let (snapshot, criteria) = (input.snapshot, input.criteria);
    let all: Vec<&Workload> = snapshot.workloads.iter().collect();
    let surroundings = Surroundings::new(snapshot, &all);
    let databases = snapshot.databases();
    let by_name: HashMap<&str, _> = databases
        .iter()
        .flat_map(|sets| {
            sets.iter()
                .map(move |set| (set.meta.name.as_str(), (*set, sets)))
        })
        .collect();
    for diff in diffs
        .iter_mut()
        .filter(|diff| diff.kind == ObjectKind::StatefulSet)
    {
        let mut options = diff.findings.iter().flat_map(|one| &one.options);
        if options.all(|option| option.command.is_none()) {
            continue;
        }
        let Some(&(set, sets)) = by_name.get(diff.name.as_str()) else {
            continue;
        };
        let proposals = Proposals {
            snapshot: &surroundings.of(sets),
            criteria,
            container,
            set: &set.meta.uid,
        };
        for option in diff.findings.iter_mut().flat_map(|one| &mut one.options) {
            let Some(command) = &option.command else {
                continue;
            };
            let verdict = match &command.calls[..] {
                [Call::Plugin(_, Request::Adopt { .. } | Request::Rollout { .. })] => continue,
                [Call::Plugin(_, request)] => proposals.plan(request),
                _ if *command == input.recreation(set) => proposals.plan_recreation(input, set),
                _ => continue,
            };
            if let Verdict::Withheld(why) = verdict {
                *option = option.clone().withheld(&why);
            }
        }
    }
}

/// Puts the confirmation of the database before each command that is refused without it.
fn confirm_first(finding: &mut MergedFinding, confirmation: &Command) {
    let options = finding.options.iter_mut();
    let commands = options.filter_map(|option| option.command.as_mut());
    for command in commands.chain(&mut finding.next) {
        let mut calls = command.calls.iter();
        if calls.any(|call| matches!(call, Call::Plugin(..))) {
            command.calls.splice(..0, confirmation.calls.clone());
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
    Withheld(Text),
}

struct Checker<'a> {
    snapshot: &'a Snapshot,
    criteria: &'a Criteria,
    container: Option<&'a str>,
    /// The StatefulSet of the finding.
    set: &'a Uid,
    finding: FindingRef,
    /// The findings of the database.
    all: &'a [MergedFinding],
    /// Whether a run blocks all other changes by this program.
    has_unfinished_run: bool,
    /// Whether that run blocks a failover, too.
    is_failover_blocked: bool,
    /// The member that `debug` may repair all the same.
    not_started: Option<&'a PodName>,
    members: Members,
}

/// What decides whether a dead node may be marked out of service.
#[derive(Clone, Copy)]
struct Members {
    /// Whether a member that is down may be the former primary.
    may_start_second_primary: bool,
    /// Whether a member that responds is the primary or a peer, and no data is out of reach.
    are_serving: bool,
}

impl Members {
    fn of(reports: &[Report], findings: &[MergedFinding]) -> Self {
        let rows = || reports.iter().flat_map(|report| &report.rows);
        let mut objections = rows().flat_map(|row| &row.objections);
        let mut roles = rows().filter_map(|row| row.role.value());
        Self {
            may_start_second_primary: objections.any(|one| one.rule == Rule::FormerPrimary),
            are_serving: roles.any(|role| matches!(role, Role::Primary | Role::Peer))
                && findings
                    .iter()
                    .all(|one| one.severity != Severity::Critical),
        }
    }
}

impl Checker<'_> {
    fn plan(&self, request: &Request) -> Verdict {
        let proposals = Proposals {
            snapshot: self.snapshot,
            criteria: self.criteria,
            container: self.container,
            set: self.set,
        };
        // Without an answer of the server, the risks of its restart are always unknown.
        if self.finding.code == Code::ProbeFailed && matches!(request, Request::Restart { .. }) {
            return proposals.plan_with_overrides(request);
        }
        proposals.plan(request)
    }

    fn check(&self, finding: &mut MergedFinding) {
        // A refusal often quotes the error that the finding has just shown.
        let evidence = format!(
            " ({})",
            finding.message.evidence.as_deref().unwrap_or_default()
        );
        let check_option = |option: Remedy| match option
            .command
            .as_ref()
            .map_or(Verdict::Safe, |command| self.judge(command))
        {
            Verdict::Safe => Some(option),
            Verdict::Needless => None,
            Verdict::Withheld(why) => Some(option.withheld(&why.replace(&evidence, ""))),
        };
        finding.options = finding.options.drain(..).filter_map(check_option).collect();
        let Some(command) = finding.next.take() else {
            return;
        };
        match self.judge(&command) {
            Verdict::Safe => finding.next = Some(command),
            Verdict::Needless => {}
            // Only an option can have a reason.
            Verdict::Withheld(why) => finding
                .options
                .insert(0, Remedy::new(command.action(), None).withheld(&why)),
        }
    }

    fn judge(&self, command: &Command) -> Verdict {
        if command
            .calls
            .iter()
            .all(|call| matches!(call, Call::Read(..) | Call::Exec { .. } | Call::Line(_)))
        {
            return Verdict::Safe;
        }
        if let Some(why) = command.calls.iter().find_map(|call| self.obstacle(call)) {
            return Verdict::Withheld(why.into());
        }
        if let Some(why) = command
            .calls
            .iter()
            .find_map(|call| self.harm_to_neighbour(call))
        {
            return Verdict::Withheld(why);
        }
        match &command.calls[..] {
            [Call::Plugin(..)] if FROM_JOURNAL.contains(&self.finding.code) => Verdict::Safe,
            [Call::Plugin(_, request)] => self.plan(request),
            calls => {
                for call in calls {
                    if let Call::Plugin(
                        _,
                        request @ (Request::ScaleDown { .. } | Request::Debug { .. }),
                    ) = call
                        && let refused @ Verdict::Withheld(_) = self.plan(request)
                    {
                        return refused;
                    }
                }
                self.simulate(calls)
            }
        }
    }

    /// The reason against a call in the present findings. A later analysis would not show it: a
    /// finding ends with its data.
    fn obstacle(&self, call: &Call) -> Option<String> {
        let find = |code| self.all.iter().find(|finding| finding.code == code);
        let problems = || {
            self.all
                .iter()
                .filter(|finding| finding.severity != Severity::Note)
        };
        // A pod without a PVC has no other way off a dead node.
        let ends_spare_copy = |finding: &MergedFinding| {
            finding.code == Code::DataWithoutClaim
                && self.members.are_serving
                && matches!(call, Call::Change(_, Change::MarkOutOfService(_)))
        };
        let loses_data = |finding: &MergedFinding| {
            LOST_WITH_POD.contains(&finding.code)
                && replaces_pods(call)
                && !ends_spare_copy(finding)
                || finding.code == Code::PersistenceFails && stops_server(call)
                || HARMFUL_START.contains(&finding.code) && starts_member(call)
                || finding.code == Code::PrimaryRestartsEmpty
                    && matches!(call, Call::Plugin(_, Request::Undo(_)))
        };
        if problems().any(loses_data) {
            return Some("not yet: it could lose data".to_owned());
        }
        let change = match call {
            Call::Read(..)
            | Call::Exec { .. }
            | Call::Line(_)
            | Call::Plugin(
                _,
                Request::Resume(_) | Request::Undo(_) | Request::Abandon(_) | Request::EndPause(_),
            ) => {
                return None;
            }
            Call::Plugin(_, Request::Failover(_)) if !self.is_failover_blocked => return None,
            Call::Plugin(_, Request::Debug { pod, .. }) if Some(pod) == self.not_started => {
                return None;
            }
            Call::Plugin(..) => {
                let why = "not before the unfinished run has ended";
                return self.has_unfinished_run.then(|| why.to_owned());
            }
            Call::Change(_, change) => change,
        };
        if self.members.may_start_second_primary && matches!(change, Change::MarkOutOfService(_)) {
            return Some(
                "not now: the member may be the former primary, and start as a second one"
                    .to_owned(),
            );
        }
        let (scales, starts_rollout) = (
            matches!(change, Change::Scale { .. }),
            matches!(change, Change::RemovePartition(_)),
        );
        let comes_first = |one: &&MergedFinding| {
            starts_rollout
                || matches!(change, Change::DeleteClaims(_)) && one.severity == Severity::Critical
        };
        if let Some(problem) = problems()
            .filter(|one| !one.code.is_precaution())
            .find(comes_first)
        {
            return Some(format!("not while {}", problem.message.summary()));
        }
        let by_autoscaler = find(Code::AutoscalerPresent).filter(|_| scales);
        let by_owner = find(Code::OwnedByOperator).filter(|_| scales || starts_rollout);
        Some(format!(
            "not with kubectl, which would be reverted: {}",
            by_autoscaler.or(by_owner)?.message.summary()
        ))
    }

    /// What the out-of-service taint would do to the pod of another StatefulSet.
    fn harm_to_neighbour(&self, call: &Call) -> Option<Text> {
        let Call::Change(_, Change::MarkOutOfService(name)) = call else {
            return None;
        };
        let node = self.snapshot.nodes.iter().find(|one| one.name() == *name)?;
        let is_own = |pod: &StrandedPod| {
            let owner = pod.meta.controller();
            owner.is_some_and(|owner| owner.uid == *self.set)
        };
        let objection = check_neighbours(self.snapshot, node, is_own).pop()?;
        let fix = objection.fix.map_or_default(|fix| text!("; {}", fix));
        Some(text!("not now: {}{}", objection.reason, fix))
    }

    fn simulate(&self, calls: &[Call]) -> Verdict {
        let mut snapshot = around(self.snapshot, self.set);
        let findings = |snapshot: &Snapshot| {
            analyze(snapshot, self.criteria)
                .into_iter()
                .flat_map(|one| one.findings)
        };
        let known: Vec<Code> = findings(&snapshot)
            .map(|finding| finding.code)
            .chain(EXPECTED)
            .collect();
        if let Err(why) = calls
            .iter()
            .try_for_each(|call| effect::apply(call, &mut snapshot))
        {
            return Verdict::Withheld(text!("not now: {why}"));
        }
        // Of the precautions, only those about PDBs follow from a command itself.
        let is_acute = |code: Code| {
            !code.is_precaution() || matches!(code, Code::PdbBlocks | Code::PdbsOverlap)
        };
        let is_trouble = |one: &MergedFinding| {
            one.severity == Severity::Critical
                || one.severity == Severity::Warning && one.is_cause() && is_acute(one.code)
        };
        // A snapshot cannot show how a new pod will answer.
        let is_immediate = !calls.iter().any(replaces_pods);
        let remains = |one: &MergedFinding| {
            is_immediate && one.reference() == self.finding && MENDED_AT_ONCE.contains(&one.code)
        };
        match findings(&snapshot)
            .find(|one| remains(one) || is_trouble(one) && !known.contains(&one.code))
        {
            Some(new) => Verdict::Withheld(text!("not now: afterwards, {}", new.message.summary())),
            None => Verdict::Safe,
        }
    }
}

/// Whether pods of the database are deleted and created again.
fn replaces_pods(call: &Call) -> bool {
    matches!(
        call,
        Call::Change(
            _,
            Change::DeletePod(_)
                | Change::MarkOutOfService(_)
                | Change::RemovePartition(_)
                | Change::EditTemplate(..)
                | Change::KeepFileModes(_)
                | Change::SetFsGroup { .. }
        )
    )
}

/// Whether a running server may lose the data in its memory.
fn stops_server(call: &Call) -> bool {
    replaces_pods(call)
        || matches!(
            call,
            Call::Plugin(
                _,
                Request::Adopt { .. }
                    | Request::Debug { .. }
                    | Request::Migrate(_)
                    | Request::Rollout { .. }
            )
        )
}

/// Whether a member that is down may start.
fn starts_member(call: &Call) -> bool {
    match call {
        Call::Read(..) | Call::Exec { .. } | Call::Line(_) => false,
        Call::Plugin(_, request) => {
            matches!(
                request,
                Request::Migrate(_)
                    | Request::Adopt { .. }
                    | Request::Cleanup(_)
                    | Request::Rebuild(_)
                    | Request::Resize { .. }
            )
        }
        Call::Change(_, change) => matches!(
            change,
            Change::DeletePod(_)
                | Change::EditTemplate(..)
                | Change::DeleteAttachment(_)
                | Change::Uncordon(_)
                | Change::MarkOutOfService(_)
                | Change::ReturnToService(_)
                | Change::RemoveTaint { .. }
                | Change::RepinVolume(_)
                | Change::UnfenceVolume { .. }
                | Change::UnfencePod { .. }
        ),
    }
}
