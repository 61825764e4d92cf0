//! Reasons not to restart a member now.

use super::{Restart, database_objections, member, own_command, rollout};
use crate::analyze::broken_reason;
use crate::analyze::report::{Blocker, PodState, Row, Safe};
use crate::model::{Code, Known, PodName, Role};
use crate::plan::{ObjectRef, Objection, ObjectionKind, RestartKind, Verdict};
use crate::planner::Situation;
use crate::planner::objections::{check_persistence, check_restart, without_overridden};

/// The override for a restart during which clients cannot write.
pub(super) const DOWNTIME: &str = "downtime";

/// Whether a pod is replaced because it does not work. It need not wait for the other members, which may depend on it.
pub(super) fn is_repair(restart: &Restart, row: &Row) -> bool {
    restart.rolling.kind == RestartKind::Member || restart.rolling.kind.is_rollout() && row.state != PodState::Ready
}

/// Runs all checks again, immediately before a member is taken down.
pub(super) fn recheck(
    situation: &Situation<'_>,
    restart: &Restart,
    pod: &ObjectRef,
    is_drained: bool,
) -> Vec<Objection> {
    let is_planned = |row: &&Row| situation.pod(&row.pod).is_some_and(|found| found.meta.uid == pod.uid);
    let mut found = database_objections(situation, restart);
    found.extend(rollout::check_still_held(situation, restart));
    match situation.report.rows.iter().find(is_planned) {
        Some(row) => {
            if !is_repair(restart, row) || is_drained && restart.rolling.kind != RestartKind::Member {
                found.extend(check_members(situation, restart, Some(&row.pod)));
            }
            let steps_down = !is_drained && member::steps_down(situation, row);
            // The engine's first step has changed the settings that its objections are about.
            let own = check_member(situation, row, steps_down).into_iter();
            found.extend(own.filter(|objection| !is_drained || objection.code != "allocation"));
        }
        None => found.push(Objection::new(
            "replaced",
            ObjectionKind::Permanent,
            format!("pod/{} was deleted by another user or controller", pod.name),
            "only the planned pod is restarted",
        )),
    }
    without_overridden(found, &restart.allowed)
}

/// Objects to each member that is not ready and in sync.
pub(super) fn check_members(situation: &Situation<'_>, restart: &Restart, except: Option<&PodName>) -> Vec<Objection> {
    let check = |row: &Row| {
        let verdict = match member::is_ready(row) {
            Verdict::Holds => member::has_rejoined(situation, &row.pod),
            unready @ (Verdict::NotYet { .. } | Verdict::Unknown { .. } | Verdict::Broken { .. }) => unready,
        };
        let is_broken =
            situation.pod(&row.pod).and_then(|pod| broken_reason(pod, situation.snapshot.taken_at)).is_some();
        let (kind, why) = match verdict {
            Verdict::Holds => return None,
            Verdict::NotYet { why, .. } if is_broken => (ObjectionKind::Permanent, why),
            Verdict::NotYet { why, .. } => (ObjectionKind::Transient, why),
            Verdict::Unknown { why } => (ObjectionKind::Unknown, why),
            Verdict::Broken { why } => (ObjectionKind::Permanent, why),
        };
        let hint = rollout::stuck_hint(situation, restart, row).filter(|_| is_broken).unwrap_or_else(|| {
            let status = own_command(situation, "status", &situation.workload.database_name(), "");
            format!("wait, or find the cause with `{status}`")
        });
        Some(Objection::new("memberDown", kind, why, "all members must be ready and in sync first").hint(hint))
    };
    situation.report.rows.iter().filter(|row| row.wanted && Some(&row.pod) != except).filter_map(check).collect()
}

/// The reasons against stopping a member. `is_demoted_first` leaves out those that apply only to a primary.
pub(super) fn check_member(situation: &Situation<'_>, row: &Row, is_demoted_first: bool) -> Vec<Objection> {
    let (known, unknown) = match &row.safe {
        Safe::Yes => (&[][..], &[][..]),
        Safe::No(blockers) => (&blockers[..], &row.also_unknown[..]),
        Safe::Unknown(blockers) => (&[][..], &blockers[..]),
    };
    let blockers = known.iter().chain(unknown).chain(&row.unready_blockers);
    let blockers = blockers.filter(|blocker| !(is_demoted_first && ["primary", "lastCopy"].contains(&blocker.code)));
    let mut found: Vec<Objection> = blockers.filter_map(|blocker| to_objection(situation, row, blocker)).collect();
    found.extend(member::maintenance(situation, row).objections);
    found.extend(check_persistence(situation, &row.pod).filter(|_| !is_demoted_first));
    if row.state != PodState::Ready && row.role.value().is_none() {
        found.extend(check_unresponsive(situation, row));
    }
    found
}

/// Converts a blocker of the column `SAFE`; `None` if a restart has its own check.
fn to_objection(situation: &Situation<'_>, row: &Row, blocker: &Blocker) -> Option<Objection> {
    use ObjectionKind::{Permanent, Transient};
    let (needs_others, keeps_data) = (
        "the other members must work without it while it is down",
        "its new pod must start with its data and its role",
    );
    // With so few members, waiting adds no copy.
    let shortage =
        if situation.report.rows.iter().filter(|row| row.wanted).count() < 3 { Permanent } else { Transient };
    let (kind, rule, allow) = match blocker.code {
        "alreadyDown" | "rollout" => return None,
        "primary" if situation.topology.primaries().count() > 1 => {
            (Permanent, "a person must choose the primary", None)
        }
        "primary" => (Permanent, needs_others, Some(DOWNTIME)),
        "lastCopy" if row.role == Known::Value(Role::Replica) => (shortage, needs_others, Some("no-replica")),
        "lastCopy" | "quorum" | "inSync" | "syncStandby" => (shortage, needs_others, Some(DOWNTIME)),
        // The generic engine has no way to query a role.
        "roleUnknown" if situation.engine.name == "generic" => (Permanent, needs_others, Some("unknown-role")),
        "roleReset" => (Permanent, keeps_data, Some("role-reset")),
        "noClaim" => (Permanent, keeps_data, Some("ephemeral")),
        "claim" | "node" | "deleting" | "clusters" | "diverged" => (Permanent, keeps_data, None),
        "backup" => (Transient, "a restart would abort it", None),
        _ => (Transient, needs_others, None),
    };
    Some(Objection { allow, ..Objection::new(blocker.code, kind, format!("{}: {}", row.pod, blocker.why), rule) })
}

/// The checks of a member that is neither ready nor responds. It may be the primary, or may have been.
fn check_unresponsive(situation: &Situation<'_>, row: &Row) -> Vec<Objection> {
    let mut found = Vec::new();
    let findings = &situation.report.findings;
    for finding in findings.iter().filter(|one| matches!(one.code, Code::FormerPrimary | Code::PrimaryRestartsEmpty)) {
        let status = own_command(situation, "status", &situation.workload.database_name(), "");
        let objection = Objection::new("formerPrimary", ObjectionKind::Permanent, &finding.message, &finding.why);
        found.push(objection.hint(format!("`{status}` shows what to do first")));
    }
    if situation.topology.primaries().next().is_none() {
        found.extend(check_restart(situation, &row.pod));
        let is_running = |pod| situation.container(pod).is_none_or(|container| pod.runs(&container));
        if situation.pod(&row.pod).is_some_and(is_running) {
            let measured =
                format!("{} runs, but its role is unknown ({})", row.pod, row.role.why().unwrap_or_default());
            let rule = "it may still serve clients, or be recovering its data";
            found.push(Objection::new("roleUnknown", ObjectionKind::Unknown, measured, rule).allow("unknown-role"));
        }
    }
    found
}
