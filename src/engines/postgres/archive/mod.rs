//! Keeps the WAL archive without gaps, and reports those that cannot be avoided.
//!
//! Unless `archive_mode` is `always`, a server archives only its own WAL, and only while it is the
//! primary. The files that still wait when it loses that role are therefore passed to the archiver
//! of its successor (`transfer.sh`). A possible gap is recorded in the database (`gap.sh`).
//! <https://www.postgresql.org/docs/current/warm-standby.html#CONTINUOUS-ARCHIVING-IN-STANDBY>

use std::collections::BTreeMap;

use serde::Deserialize;

use super::operations;
use super::server::Server;
use super::topology::{ProbedPods, read_pods};
use crate::engine_api::{MemberServer, ProbeAnswers, Rebuild, RebuildRequest, RemovalRequest};
use crate::model::{Code, Command, Finding, Objection, Request, Rule, Severity, Workload};
use crate::phrase::count;
use crate::plan::{Effect, Step, Timeout, Undo};

/// More waiting WAL files than these are a backlog, for which no plan waits.
const MAX_WAITING_FILES: u64 = 16;

/// Timeout until the waiting files are archived.
const ARCHIVE_TIMEOUT: Timeout = Timeout::seconds(1800);

/// Longer than the wait in `verify.sh`.
const VERIFY_TIMEOUT: Timeout = Timeout::seconds(300);

/// Timeout of a command that reads or changes the record of gaps.
const RECORD_TIMEOUT: Timeout = Timeout::seconds(60);

/// The state of archiving on one server.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Archive {
    /// Whether `archive_command` or `archive_library` is set.
    has_command: bool,
    /// Whether the command is one that does nothing, such as `/bin/true`.
    discards: bool,
    /// The number of segments with a `.ready` file, for each timeline.
    waiting: BTreeMap<u32, u64>,
}

impl Server {
    /// Whether its database may have an archive. A standby often lacks the command of its primary.
    pub(super) fn may_archive(&self) -> bool {
        matches!(self.settings.archive_mode.as_deref(), Some("on" | "always"))
            && !self.discards_wal()
    }

    pub(super) fn is_archive_mode_off(&self) -> bool {
        self.settings.archive_mode.as_deref() == Some("off")
    }

    /// Whether it marks files as archived without storing them.
    pub(super) fn discards_wal(&self) -> bool {
        self.archive
            .as_ref()
            .is_some_and(|archive| archive.discards)
    }

    /// Whether it archives its WAL as a primary.
    pub(super) fn archives(&self) -> bool {
        self.may_archive()
            && self
                .archive
                .as_ref()
                .is_none_or(|archive| archive.has_command)
    }

    pub(super) fn archives_as_standby(&self) -> bool {
        self.archives() && self.settings.archive_mode.as_deref() == Some("always")
    }

    fn archiver_fails(&self) -> bool {
        self.archiver
            .as_ref()
            .is_some_and(|archiver| archiver.fails == Some(true))
    }

    /// The number of waiting files, if they are too many.
    fn backlog(&self) -> Option<u64> {
        let files: u64 = match &self.archive {
            Some(archive) => archive
                .waiting
                .values()
                .copied()
                .fold(0, u64::saturating_add),
            None => self.estimate_unarchived_files()?,
        };
        (files > MAX_WAITING_FILES).then_some(files)
    }

    /// Counts the files that a standby has left from its time as the primary. Those of the current
    /// timeline do not count: `pg_rewind` has copied their marks from the primary.
    fn abandoned_files(&self) -> u64 {
        if self.in_recovery
            && !self.archives_as_standby()
            && let Some(archive) = &self.archive
            && let Some(timeline) = self.timeline()
        {
            let earlier = archive.waiting.range(..timeline);
            return earlier
                .map(|(_, files)| *files)
                .fold(0, u64::saturating_add);
        }
        0
    }

    /// Whether this standby has WAL that is missing in the archive of `primary`.
    pub(super) fn has_wal_to_transfer(&self, primary: &Self) -> bool {
        primary.archives() && self.abandoned_files() > 0
    }
}

/// Refuses to shut down a primary whose archiver will not catch up soon.
pub(super) fn check_archiver(name: &str, primary: &Server) -> Option<Objection> {
    let reason = match primary.backlog() {
        Some(files) => format!("{files} WAL files are waiting to be archived on {name}"),
        None if primary.archiver_fails() => format!("{name} cannot archive its WAL"),
        None => return None,
    };
    let fix = if primary.archiver_fails() {
        "repair archive_command first"
    } else {
        "wait until the archiver has caught up"
    };
    let requirement = format!(
        "at most {MAX_WAITING_FILES} files and no failures: a clean shutdown archives all WAL first"
    );
    Some(
        Rule::Archive
            .transient(reason)
            .requirement(requirement)
            .fix(fix),
    )
}

/// Lets the archiver catch up while clients can still write, unless it fails or is far behind.
pub(super) fn wait_for_archiver(member: &MemberServer, server: &Server) -> Option<Step> {
    if !server.archives() || server.archiver_fails() || server.backlog().is_some() {
        return None;
    }
    let description = format!("wait for {} to archive its WAL", member.pod.name);
    let effect = member.poll(description, operations::WAIT_FOR_ARCHIVER.with(&[]));
    Some(lasting_step(
        effect,
        "waiting changes nothing",
        ARCHIVE_TIMEOUT,
    ))
}

/// Warns if a new primary does not archive. Its settings alone do not prove that it can.
pub(super) fn verify_archiver(primary: &MemberServer) -> Step {
    let description = format!("check that {} archives its WAL", primary.pod.name);
    let effect = primary.poll(description, operations::VERIFY_ARCHIVER.with(&[]));
    lasting_step(effect, "it only reads", VERIFY_TIMEOUT)
}

/// Makes the primary archive the WAL that waits on a standby, or records the gap.
pub(super) fn transfer(standby: &MemberServer, primary: &MemberServer) -> Step {
    let effect = Effect::Pipe {
        from: standby.process(operations::TRANSFER_WAL.with(&[])),
        into: primary.process(operations::RECORD_ARCHIVE_GAP.with(&[])),
        description: format!(
            "archive the remaining WAL of {} through {}",
            standby.pod.name, primary.pod.name
        ),
    };
    lasting_step(effect, "the archive needs this WAL", ARCHIVE_TIMEOUT)
}

/// Archives the files of a promotion that has happened while `archive_mode` was off.
pub(super) fn begin_timeline(primary: &MemberServer) -> Step {
    let effect = primary.poll(
        format!(
            "archive the start of the new timeline on {}",
            primary.pod.name
        ),
        operations::ARCHIVE_TIMELINE.with(&[]),
    );
    lasting_step(effect, "the archive needs these files", RECORD_TIMEOUT)
}

/// When the WAL of a failed primary can be archived.
#[derive(Clone, Copy)]
pub(super) enum RemainingWal {
    InThisRun,
    LaterOrNever,
}

/// Records on a new primary that the end of `timeline` may be missing in the archive.
pub(super) fn mark_gap(primary: &MemberServer, timeline: u32, remaining: RemainingWal) -> Step {
    let mode = match remaining {
        RemainingWal::InThisRun => "quiet",
        RemainingWal::LaterOrNever => "warn",
    };
    let effect = primary.poll(
        format!(
            "record a possible gap if {} has a WAL archive",
            primary.pod.name
        ),
        operations::MARK_ARCHIVE_GAP.with(&[&timeline.to_string(), mode]),
    );
    lasting_step(effect, "a rejoin removes the record", RECORD_TIMEOUT)
}

/// Warns after a rejoin that has not closed the gap.
pub(super) fn report_gap(primary: &MemberServer, server: &Server) -> Option<Step> {
    if !server.may_archive() {
        return None;
    }
    let effect = primary.poll(
        "check that the rejoin has archived the remaining WAL",
        operations::REPORT_ARCHIVE_GAP.with(&[]),
    );
    Some(lasting_step(effect, "it only reads", RECORD_TIMEOUT))
}

fn lasting_step(effect: Effect, why: &str, timeout: Timeout) -> Step {
    let undo = Undo::NotNeeded {
        why: why.to_owned(),
    };
    Step::idempotent(effect, undo, timeout)
}

/// The step before a member stops or is removed. The shutdown of a primary would wait for its
/// archiver, and that of a standby would recycle its waiting files.
pub(in crate::engines) fn archive_before_stop(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
) -> Option<Step> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let probed = probed_pods.named(request.name.as_str())?;
    let server = probed.server()?;
    let member = request.own_server(probed.pod)?;
    if !server.in_recovery {
        return wait_for_archiver(&member, server);
    }

    let primary = request.remaining_server(&answers.topology.primaries().next()?.pod)?;
    let primary_server = probed_pods.answer_of(&primary.pod.name).ok()?;
    server
        .has_wal_to_transfer(primary_server)
        .then(|| transfer(&member, &primary))
}

/// Archives the remaining WAL of a member before it loses its volume.
pub(in crate::engines) fn archive_before_rebuild(
    answers: &ProbeAnswers<'_>,
    request: &RebuildRequest<'_>,
    mut rebuild: Rebuild,
) -> Rebuild {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let responding = || {
        let members = request.servers.iter();
        members.filter_map(|member| Some((member, probed_pods.answer_of(&member.pod.name).ok()?)))
    };
    let Some((primary, primary_server)) = responding().find(|(_, server)| !server.in_recovery)
    else {
        return rebuild;
    };

    let name = request.name;
    let own = responding().find(|(member, _)| member.name() == *name);
    match own {
        Some((member, server)) if server.has_wal_to_transfer(primary_server) => {
            rebuild.before.insert(0, transfer(member, primary));
        }
        None if primary_server.archives() && primary_server.timeline() != Some(1) => {
            rebuild.add_note(&format!(
                "unarchived WAL on {name} cannot be read: if it has failed as the primary, take a \
                 new base backup"
            ));
        }
        Some(_) | None => {}
    }
    rebuild
}

/// Reports a recorded gap, and the members on which WAL waits for the archive.
pub(in crate::engines) fn archive_findings(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
) -> Vec<Finding> {
    let primary = probed_pods
        .responding()
        .find(|(_, server)| !server.in_recovery);
    let mut findings = Vec::new();
    if primary.is_some_and(|(_, server)| server.has_archive_gap == Some(true)) {
        let subject = workload.database_subject();
        findings.push(
            Finding::new(
                Severity::Warning,
                Code::ArchiveGap,
                &subject,
                "needs a new base backup",
            )
            .evidence("the last WAL of a former primary may be missing in the archive")
            .why("a restore of an older backup would end there, without an error"),
        );
    }

    for (probed, server) in probed_pods.responding() {
        let backlog = |files: u64| {
            let predicate = format!("has {}", count(files, "unarchived WAL file"));
            Finding::new(
                Severity::Warning,
                Code::ArchiveBacklog,
                probed.pod,
                predicate,
            )
        };
        // A primary whose archiver fails has a finding of its own.
        let should_catch_up = if server.in_recovery {
            server.archives_as_standby()
        } else {
            server.may_archive() && !server.archiver_fails()
        };

        if let Some((primary, primary_server)) = primary
            && server.has_wal_to_transfer(primary_server)
        {
            let repair = Request::Promote {
                database: workload.name(),
                to: Some(primary.name().into()),
            };
            findings.push(
                backlog(server.abandoned_files())
                    .why("a standby recycles them without archiving, and a restore would end there")
                    .option(
                        "archive them with a repair of replication",
                        Command::plugin(&workload.meta.namespace, repair),
                    )
                    .option(
                        "take a new base backup, then delete its pg_wal/archive_status/*.ready",
                        None,
                    ),
            );
        } else if should_catch_up && let Some(files) = server.backlog() {
            findings.push(backlog(files).why("a restore would lack their transactions"));
        }
    }
    findings
}
