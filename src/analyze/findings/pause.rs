//! Writes that an unfinished run keeps down, and failovers that such a run must not delay.

use super::runs::is_planned;
use crate::analyze::facts::Facts;
use crate::analyze::facts::context::DatabaseContext;
use crate::model::{
    Call, Code, Finding, PodName, Remedy, Request, Resource, Role, RunState, Severity, Topology,
    UnfinishedRun, WayOut, WritePause, Writes,
};

/// With such a finding, clients cannot write although there is a primary.
const BLOCKING_WRITES: [Code; 7] = [
    Code::FormerPrimary,
    Code::PrimaryReadOnly,
    Code::WritesToReplica,
    Code::WritesUnrouted,
    Code::PoolerPaused,
    Code::SyncStandbyMissing,
    Code::MinReplicasUnmet,
];

/// Whether a pause still lasts. Its first step may not have been sent, and its last one may have
/// succeeded without an entry in the journal. `primary` is [`WritePause::primary`].
pub(crate) fn writes(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    sets: &[Facts],
    primary: Option<&PodName>,
) -> Writes {
    let mut findings = sets.iter().flat_map(|set| &set.findings);
    if findings.any(|finding| finding.is_acute() && BLOCKING_WRITES.contains(&finding.code)) {
        return Writes::Down;
    }
    let index = database.first().index;
    if index.gap(Resource::Pods).is_some() {
        return Writes::Unknown;
    }

    let mut verdict = Writes::Down;
    for ordinal in database.ordinals() {
        let has_clients = primary.is_none_or(|primary| *primary == ordinal.name);
        let Some(pod) = ordinal.pod else { continue };
        let mut services = index.services_in(pod.meta.namespace.as_str()).iter();
        let is_published = services.any(|service| service.early_member() == Some(&pod.meta.name));
        let is_reached = ordinal.is_ready() || is_published;
        if !has_clients || !is_reached {
            continue;
        }
        let was_queried = index.outputs(pod).any(|output| output.obstacle.is_none());
        match topology
            .member(&ordinal.name)
            .and_then(|member| member.role.value())
        {
            Some(Role::Primary | Role::Peer | Role::StandbyLeader) => return Writes::Work,
            None if !was_queried => verdict = Writes::Unknown,
            Some(Role::Replica | Role::Detached) | None => {}
        }
    }
    verdict
}

/// The finding for a run that keeps writes down.
pub(super) fn find(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    sets: &[Facts],
    run: &UnfinishedRun,
) -> Option<Finding> {
    let pause = run.write_pause.as_ref()?;
    let alarm = writes(database, topology, sets, pause.primary.as_ref()).alarm()?;
    let set = database
        .sets
        .iter()
        .find(|set| set.workload.meta.uid == run.workload)?;
    let finding = Finding::sentence(Severity::Critical, Code::WritesDown, set.workload, alarm)
        .evidence(run.evidence());
    let end_pause = set.plugin(Request::EndPause(pause.clone()));
    if let Some(node) = &pause.lost_node {
        let resume = Request::EndPause(WritePause {
            way_out: WayOut::Resume,
            lost_node: None,
            ..pause.clone()
        });
        return Some(
            finding
                .why(format!(
                    "the new volumes of the primary need node/{node}, which is down"
                ))
                .option(
                    "start it with its old volumes, without any writes since the exchange",
                    end_pause,
                )
                .option("or bring that node back, and continue", set.plugin(resume)),
        );
    }
    if run.state == RunState::Running {
        // The command would take the lock from a process that is about to end the pause.
        return Some(
            finding
                .why("the lock of the run has not expired; a running process ends the pause itself")
                .option("only if its process has died, end the pause", end_pause),
        );
    }
    Some(
        finding
            .why("the run has paused them, and this command ends the pause")
            .next(end_pause),
    )
}

/// The finding for writes that are down while `debug` holds a member.
pub(super) fn find_for_debug(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    sets: &[Facts],
    run: &UnfinishedRun,
    member: &PodName,
) -> Option<Finding> {
    if writes(database, topology, sets, None) != Writes::Down {
        return None;
    }
    let set = database
        .sets
        .iter()
        .find(|set| set.workload.meta.uid == run.workload)?;
    let alarm = Writes::Down.alarm()?;
    let finding = Finding::sentence(Severity::Critical, Code::WritesDown, set.workload, alarm)
        .evidence(run.evidence());
    if run.state == RunState::Running {
        return Some(finding.why(format!(
            "{member} is stopped for `debug`, and starts when that has ended"
        )));
    }

    let request = if run.state == RunState::NeedsUndo {
        Request::Undo(set.workload.name())
    } else {
        Request::Resume(set.workload.name())
    };
    let why = format!(
        "`debug` was interrupted, and {member} stays down until `{}`",
        request.name()
    );
    Some(finding.why(why).next(set.plugin(request)))
}

/// Adds the finding of [`find`] as the cause of the other problems. Their advice would work against
/// the run.
pub(super) fn add_as_cause(
    database: &DatabaseContext<'_>,
    sets: &mut [Facts],
    run: &UnfinishedRun,
    outage: Finding,
) {
    for finding in sets.iter_mut().flat_map(|set| &mut set.findings) {
        let is_run = finding.code == Code::UnfinishedRun;
        let is_affected = is_run
            || finding.is_acute()
            || !finding.is_cause()
            || is_planned(database, run, finding);
        // The run may be unable to continue until a leftover is removed, or its member repaired.
        let keeps_from_starting = finding.is_cause()
            && !is_planned(database, run, finding)
            && run
                .not_started
                .as_ref()
                .is_some_and(|member| finding.subject.is_pod(member));
        if !is_affected || keeps_from_starting || finding.code == Code::RunLeftover {
            continue;
        }
        finding.caused_by = vec![outage.reference()];
        finding.options.clear();
        finding.next = None;
        if is_run {
            finding.why.clone_from(&outage.why);
            finding.next.clone_from(&outage.next);
            finding.options.clone_from(&outage.options);
        }
    }
    if let Some(set) = sets.iter_mut().find(|set| set.head.uid == run.workload) {
        set.findings.push(outage);
    }
}

pub(super) fn suggests_failover(finding: &Finding) -> bool {
    let options = finding
        .options
        .iter()
        .filter_map(|option| option.command.as_ref());
    let mut calls = options
        .chain(&finding.next)
        .flat_map(|command| &command.calls);
    calls.any(|call| matches!(call, Call::Plugin(_, Request::Failover(_))))
}

/// Makes the command for an unfinished run the second choice after a failover.
pub(super) fn put_failover_first(sets: &mut [Facts]) {
    for finding in sets.iter_mut().flat_map(|set| &mut set.findings) {
        if finding.code != Code::UnfinishedRun {
            continue;
        }
        finding.why = "a failover can start now, and abandons it".into();
        if let Some(command) = finding.next.take() {
            finding.options = vec![Remedy::new(
                "only if you do not fail over, end the run",
                command,
            )];
        }
    }
}
