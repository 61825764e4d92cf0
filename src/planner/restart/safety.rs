//! Reasons not to restart a member now.

use super::{Restart, database_objections, is_primary, member, rollout};
use crate::analyze::report::{Blocker, PodState, Row, Safe};
use crate::analyze::{FORMER_PRIMARY, broken_reason, is_for_primary};
use crate::model::{Code, Known, PodName, Role, SyncState, Workload};
use crate::plan::{ObjectRef, Objection, ObjectionKind, PlannedState, RestartKind, Verdict};
use crate::planner::Situation;
use crate::planner::objections::{check_persistence, check_restart, without_overridden};
use crate::planner::promote::{declare_hint, start_script};

/// The override for a restart during which clients cannot write.
pub(super) const DOWNTIME: &str = "downtime";

const KEEPS_DATA: &str = "its new pod must start with its data and its role";

/// Whether a primary is not the member that templates with fixed roles make the primary.
pub(super) fn has_moved(situation: &Situation<'_>, primary: &Row) -> bool {
    let set = situation.set_of(primary.pod.as_str());
    let mut others = situation.statefulsets().filter(|other| other.meta.uid != set.meta.uid);
    primary.ordinal != set.first_ordinal || !others.all(|other| is_for_primary(set, other))
}

/// Whether a pod is replaced because it does not work. It need not wait for the other members, which may depend on it.
pub(super) fn is_repair(situation: &Situation<'_>, restart: &Restart, row: &Row) -> bool {
    let kind = restart.rolling.kind;
    kind == RestartKind::Member || (kind.is_rollout() || kind == RestartKind::Expansion) && !works(situation, row)
}

/// Whether a member is ready, and is not outside of its cluster.
pub(super) fn works(situation: &Situation<'_>, row: &Row) -> bool {
    let is_outside =
        row.role == Known::Value(Role::Detached) && member::has_rejoined(situation, &row.pod) != Verdict::Holds;
    row.state == PodState::Ready && !is_outside
}

/// Runs all checks again, immediately before a member is taken down.
pub(super) fn recheck(
    situation: &Situation<'_>,
    restart: &Restart,
    pod: &ObjectRef,
    state: PlannedState,
) -> Vec<Objection> {
    let is_drained = state == PlannedState::Drained;
    let is_planned = |row: &&Row| situation.pod(&row.pod).is_some_and(|found| found.meta.uid == pod.uid);
    let mut found = database_objections(situation, restart);
    found.extend(rollout::check_still_held(situation, restart));
    match situation.report.rows.iter().find(is_planned) {
        // It serves nobody, and only its restart brings it back.
        Some(row) if is_drained && row.role == Known::Value(Role::Detached) => {
            found.extend(check_member(situation, restart, row, false).into_iter().filter(|one| one.rule == KEEPS_DATA));
        }
        Some(row) => {
            if !is_repair(situation, restart, row) {
                found.extend(check_members(situation, restart, Some(&row.pod)));
            }
            let steps_down = state == PlannedState::SteppingDown;
            if is_primary(situation, row) && state != PlannedState::Primary && !steps_down {
                let (measured, rule) = (format!("{} has become the primary", row.pod), "the plan is for a replica");
                found.push(Objection::new("primary", ObjectionKind::Permanent, measured, rule));
            }
            // The engine's first step has changed the settings that its objections are about.
            let own = check_member(situation, restart, row, steps_down).into_iter();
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
    let rule = "all members must be ready and in sync first";
    let status = situation.command("status", "");
    // A comparison of two members does not show which one is wrong.
    let mut causes = situation.report.causes().filter(|_| situation.has_manual_roles());
    if let Some(split) = causes.find(|cause| matches!(cause.code, Code::TwoPrimaries | Code::SeparateCluster)) {
        let hint = format!("`{status}` shows what to do");
        return vec![Objection::new("twoPrimaries", ObjectionKind::Permanent, &split.message, rule).hint(hint)];
    }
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
        let hint = rollout::stuck_hint(situation, restart, row)
            .filter(|_| is_broken)
            .unwrap_or_else(|| format!("wait, or find the cause with `{status}`"));
        Some(Objection::new("memberDown", kind, why, rule).hint(hint))
    };
    let members = situation.report.rows.iter().filter(|row| row.wanted && Some(&row.pod) != except);
    members
        .filter_map(check)
        .chain(situation.statefulsets().filter_map(|set| check_available(situation, set)))
        .collect()
}

/// Objects while a pod has been ready for less than `minReadySeconds`. It uses the count of the controller, because clocks may differ.
fn check_available(situation: &Situation<'_>, set: &Workload) -> Option<Objection> {
    let pods = set.ordinals().filter_map(|ordinal| situation.pod(&set.pod_name(ordinal)));
    let (name, seconds) = (&set.meta.name, set.min_ready_seconds);
    (seconds > 0 && pods.filter(|pod| pod.is_ready()).count() > set.status.available as usize).then(|| {
        let measured =
            format!("a pod of statefulset/{name} has been ready for less than {seconds} s (minReadySeconds)");
        Objection::new("minReadySeconds", ObjectionKind::Transient, measured, "a new pod may still fail")
            .hint("wait, then run the command again")
    })
}

/// The reasons against stopping a member. `is_demoted_first` leaves out those that apply only to a primary.
pub(super) fn check_member(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
    is_demoted_first: bool,
) -> Vec<Objection> {
    let (known, unknown) = match &row.safe {
        Safe::Yes => (&[][..], &[][..]),
        Safe::No(blockers) => (&blockers[..], &row.also_unknown[..]),
        Safe::Unknown(blockers) => (&[][..], &blockers[..]),
    };
    let blockers = known.iter().chain(unknown).chain(&row.unready_blockers);
    let blockers = blockers.filter(|blocker| !(is_demoted_first && ["primary", "lastCopy"].contains(&blocker.code)));
    // A restart in place is the best that such an installation allows, and the plan shows its downtime.
    let is_in_place = || situation.is_sole_primary(&row.pod) && restart.keeps_primary(situation, &row.pod).is_some();
    let blockers = blockers.filter(|blocker| blocker.code != "primary" || !is_in_place());
    let mut found: Vec<Objection> = blockers.filter_map(|blocker| to_objection(situation, row, blocker)).collect();
    found.extend(member::maintenance(situation, row).objections);
    if !is_demoted_first {
        found.extend(check_persistence(situation, &row.pod));
        found.extend(check_backup_of_primary(situation, row));
    }
    if row.state != PodState::Ready && row.role.value().is_none() {
        found.extend(check_unresponsive(situation, row));
    }
    found
}

/// Refuses if a start script may give a member its first role again. Many make the first ordinal the primary at every start, and
/// their text cannot be judged.
pub(super) fn check_start_script(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
    has_switchover: bool,
) -> Option<Objection> {
    let has_manual_roles = situation.has_manual_roles() && situation.topology.upstream.is_none();
    let set = situation.set_of(row.pod.as_str());
    let primaries = || situation.topology.primaries();
    let may_be_primary = match row.role.value() {
        Some(role) => *role == Role::Primary && !has_switchover,
        None => primaries().next().is_none(),
    };
    let is_first = row.ordinal == set.first_ordinal;
    let refuse = |why: &str| {
        let measured = format!("{} may restart without its role, data or clients: {why}", row.pod);
        Objection::new("roleReset", ObjectionKind::Permanent, measured, KEEPS_DATA).allow("role-reset")
    };
    let was_primary = row.role.value().is_none() && restart.rolling.last_promoted.as_ref() == Some(&row.pod);
    if has_manual_roles && was_primary && !may_be_primary {
        return Some(refuse("it was promoted last, and may start as a second primary"));
    }

    // `SAFE` has the risks of replicas in another StatefulSet than the primary.
    let is_beside_primary = primaries().any(|primary| set.ordinal_of(primary.pod.as_str()).is_some());
    let has_other_role = if may_be_primary { has_moved(situation, row) } else { is_first && is_beside_primary };
    (has_manual_roles && has_other_role && !set.keeps_role()).then_some(())?;
    let is_one_of_several = may_be_primary && situation.statefulsets().count() > 1;
    let why = start_script(situation, set)
        .or_else(|| is_one_of_several.then(|| "its template may be that of the replicas".to_owned()))?;
    Some(refuse(&why).hint(declare_hint(set)))
}

/// Also applies if the cluster repairs a member by itself: one that has resynced outside of its PVC looks healthy.
pub(super) fn check_new_template(restart: &Restart) -> Option<Objection> {
    let measured = "the new template may change a command, a volume, a port or the data directory";
    let objection = Objection::new(
        "roleReset",
        ObjectionKind::Permanent,
        measured,
        "each member must keep its data, role and clients",
    );
    restart
        .rolling
        .changes_startup
        .then(|| objection.hint("check the differences above, then override, first with --canary").allow("role-reset"))
}

/// `SAFE` has no other reason for a primary than its role.
fn check_backup_of_primary(situation: &Situation<'_>, row: &Row) -> Option<Objection> {
    let mut objections = situation.topology.objections.iter().filter(|_| situation.is_primary(&row.pod));
    let backup = objections.find(|one| one.pod == row.pod && one.code == "backup")?;
    to_objection(situation, row, &Blocker { code: backup.code, why: backup.why.value()?.clone(), next: None })
}

/// Converts a blocker of the column `SAFE`; `None` if a restart has its own check.
fn to_objection(situation: &Situation<'_>, row: &Row, blocker: &Blocker) -> Option<Objection> {
    use ObjectionKind::{Permanent, Transient};
    let needs_others = "the other members must work without it while it is down";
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
        // The primary responds, and may be unready for the same reason as this member.
        "noPrimary" if row.state != PodState::Ready && situation.topology.primaries().count() == 1 => {
            (Transient, needs_others, Some(DOWNTIME))
        }
        // The generic engine has no way to query a role.
        "roleUnknown" if situation.engine.name == "generic" => (Permanent, needs_others, Some("unknown-role")),
        // A replica that rejects the password of the probe may need this restart.
        "roleUnknown"
            if row.role.value().is_none()
                && situation.has_manual_roles()
                && situation.topology.primaries().count() == 1 =>
        {
            (Transient, needs_others, Some("unknown-role"))
        }
        "roleReset" | FORMER_PRIMARY => (Permanent, KEEPS_DATA, Some("role-reset")),
        "noClaim" => (Permanent, KEEPS_DATA, Some("ephemeral")),
        "claim" | "node" | "deleting" | "clusters" | "diverged" => (Permanent, KEEPS_DATA, None),
        "backup" => (Transient, "a restart would abort it", None),
        _ => (Transient, needs_others, None),
    };
    let hint = (blocker.code == "clusters").then(|| "if a new template has split a member off: save its writes, run `kubectl rollout undo`, and delete only its pod".to_owned());
    Some(Objection { hint, allow, ..Objection::new(blocker.code, kind, format!("{}: {}", row.pod, blocker.why), rule) })
}

/// The checks of a member that is neither ready nor responds. It may be the primary, or may have been.
fn check_unresponsive(situation: &Situation<'_>, row: &Row) -> Vec<Objection> {
    let mut found = Vec::new();
    let findings = &situation.report.findings;
    for finding in findings.iter().filter(|one| matches!(one.code, Code::FormerPrimary | Code::PrimaryRestartsEmpty)) {
        let status = situation.command("status", "");
        let objection = Objection::new("formerPrimary", ObjectionKind::Permanent, &finding.message, &finding.why);
        found.push(objection.hint(format!("`{status}` shows what to do first")));
    }
    let has_primary = situation.topology.primaries().next().is_some();
    let hint = "make sure that its PVC has its latest data: in an append-only file, or saved at a clean shutdown";
    found.extend(check_restart(situation, &row.pod).filter(|_| !has_primary).map(|objection| objection.hint(hint)));
    if matches!(row.sync, Some(SyncState::Sync | SyncState::Quorum)) {
        let measured = format!("{} still confirms commits as a synchronous replica", row.pod);
        let rule = "commits may hang while it is down";
        found.push(Objection::new("syncStandby", ObjectionKind::Transient, measured, rule).allow(DOWNTIME));
    }
    // Without automatic failover, replicas have no votes.
    if member::is_running(situation, row) && !(has_primary && situation.has_manual_roles()) {
        let measured = format!("{} runs, but its role is unknown ({})", row.pod, row.role.why().unwrap_or_default());
        let rule = "it may still serve clients, vote, or be recovering its data";
        found.push(Objection::new("roleUnknown", ObjectionKind::Unknown, measured, rule).allow("unknown-role"));
    }
    found
}
