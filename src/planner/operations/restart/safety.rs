//! Reasons not to restart a member now.

use super::{Restart, database_objections, rollout};
use crate::analyze::broken_reason;
use crate::analyze::facts::{PodState, Row};
use crate::model::{Code, Known, Objection, ObjectionKind, PodName, Role, Rule, Verdict, Workload};
use crate::phrase::{kubectl, text};
use crate::plan::RestartKind;
use crate::planner::Situation;
use crate::planner::parts::rejected_login;
use crate::planner::parts::rejoined::{has_rejoined, is_ready};
use crate::planner::parts::role_reset::{
    check_template_of_primary, declare_hint, has_template_of_replicas, role_may_change,
    start_script,
};
use crate::planner::parts::stop::{Moment, Stop, may_stop};

/// Whether a primary is not the member that templates with fixed roles make the primary.
pub(super) fn has_moved(situation: &Situation<'_>, primary: &Row) -> bool {
    let set = situation.set_of(primary.pod.as_str());
    primary.ordinal != set.first_ordinal || has_template_of_replicas(situation, &primary.pod)
}

/// Whether a pod is replaced because it does not work. It need not wait for the other members,
/// which may depend on it.
pub(super) fn is_repair(situation: &Situation<'_>, restart: &Restart, row: &Row) -> bool {
    let kind = restart.rolling.kind;
    kind == RestartKind::Member
        || ((kind.is_rollout() || kind == RestartKind::Expansion) && !works(situation, row))
}

/// Whether a member is ready, and is not outside of its cluster.
pub(super) fn works(situation: &Situation<'_>, row: &Row) -> bool {
    let is_outside = row.role == Known::Value(Role::Detached)
        && has_rejoined(situation, &row.pod) != Verdict::Passes;
    row.state == PodState::Ready && !is_outside
}

/// The reasons against continuing a rolling restart with any member.
pub(in crate::planner) fn check_database(
    situation: &Situation<'_>,
    restart: &Restart,
) -> Vec<Objection> {
    let mut found = database_objections(situation, restart);
    found.extend(rollout::check_still_frozen(situation, restart));
    found
}

/// The reasons against continuing it with this member.
pub(in crate::planner) fn check_next(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
) -> Vec<Objection> {
    let mut found = Vec::new();
    if !is_repair(situation, restart, row) {
        found.extend(check_members(situation, restart, Some(&row.pod)));
    }
    found.extend(check_member(situation, restart, row, false));
    found
}

/// Objects to each member that is not ready and in sync.
pub(super) fn check_members(
    situation: &Situation<'_>,
    restart: &Restart,
    except: Option<&PodName>,
) -> Vec<Objection> {
    let rule = &format!("all members must be {} first", situation.when_back());
    let status = situation.command("status", "");
    // A comparison of two members does not show which one is wrong.
    let mut causes = situation.database.causes();
    if situation.topology.has_manual_roles()
        && let Some(split) = causes.find(|cause| {
            matches!(
                cause.code,
                Code::TwoPrimaries | Code::SeparateCluster | Code::DataDirectoryShared
            )
        })
    {
        let hint = text!("{} shows what to do", status);
        return vec![
            Rule::TwoPrimaries
                .permanent(split.message())
                .requirement(rule)
                .fix(hint),
        ];
    }

    let check = |row: &Row| {
        let Objection {
            kind, reason: why, ..
        } = is_ready(row)
            .objection()
            .or_else(|| has_rejoined(situation, &row.pod).objection())?;
        let is_broken = situation
            .pod(&row.pod)
            .and_then(|pod| broken_reason(pod, situation.snapshot.taken_at))
            .is_some();
        let kind = if is_broken && kind == ObjectionKind::Transient {
            ObjectionKind::Permanent
        } else {
            kind
        };
        let stuck = is_broken.then(|| rollout::stuck_hint(situation, restart, row));
        let hint = match stuck.flatten() {
            Some(hint) => hint,
            None if rejected_login::is_rejected(situation, &row.pod) => text!(
                "if its pod has an old password, restart it alone: {}",
                kubectl(
                    "stateful restart {} --allow unknown-role,downtime -n {}",
                    &[&row.pod, situation.namespace()]
                )
            ),
            None => text!("wait, or find the cause with {}", status),
        };
        Some(Rule::MemberDown.objection(kind, why).fix(hint))
    };
    let members = situation
        .rows()
        .filter(|row| row.wanted && Some(&row.pod) != except);

    members
        .filter_map(check)
        .chain(
            situation
                .statefulsets()
                .filter_map(|set| check_available(situation, set)),
        )
        .collect()
}

/// Objects while a pod has been ready for less than `minReadySeconds`. It uses the count of the
/// controller, because clocks may differ.
fn check_available(situation: &Situation<'_>, set: &Workload) -> Option<Objection> {
    let pods = set
        .ordinals()
        .filter_map(|ordinal| situation.pod(&set.pod_name(ordinal)));
    let name = &set.meta.name;
    let seconds = set.min_ready_seconds;
    if seconds == 0 || pods.filter(|pod| pod.is_ready()).count() <= set.status.available as usize {
        return None;
    }
    let reason = format!(
        "a pod of statefulset/{name} has been ready for less than {seconds} s (minReadySeconds)"
    );
    Some(
        Rule::NotReady
            .transient(reason)
            .requirement("a new pod may still fail")
            .fix("wait, then run the command again"),
    )
}

/// The reasons against stopping a member. `is_demoted_first` leaves out those that apply only to a
/// primary.
pub(super) fn check_member(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
    is_demoted_first: bool,
) -> Vec<Objection> {
    let stop = if restart.rolling.revert.is_some() {
        Stop::Revert
    } else {
        Stop::Restart
    };
    may_stop(situation, row, stop, Moment::of_stop(is_demoted_first))
}

/// Whether a ready member is refused until it reports its role. Advice on its start script would
/// be based on a guess of that role.
pub(super) fn awaits_role(row: &Row, objections: &[Objection]) -> bool {
    row.state == PodState::Ready
        && row.role.value().is_none()
        && objections
            .iter()
            .any(|objection| objection.rule == Rule::RoleUnknown)
}

/// Refuses if a start script may give a member its first role again. Many make the first ordinal
/// the primary at every start, and their text cannot be judged.
pub(super) fn check_start_script(
    situation: &Situation<'_>,
    restart: &Restart,
    row: &Row,
    has_switchover: bool,
) -> Option<Objection> {
    let has_manual_roles =
        situation.topology.has_manual_roles() && situation.topology.upstream.is_none();
    let set = situation.set_of(row.pod.as_str());
    let primaries = || situation.topology.primaries();
    let may_be_primary = match row.role.value() {
        Some(role) => *role == Role::Primary && !has_switchover,
        None => primaries().next().is_none(),
    };
    let is_first = row.ordinal == set.first_ordinal;
    let was_primary =
        row.role.value().is_none() && restart.rolling.last_promoted.as_ref() == Some(&row.pod);
    if has_manual_roles && was_primary && !may_be_primary {
        return Some(role_may_change(
            &row.pod,
            "it was promoted last, and may start as a second primary",
        ));
    }

    // `SAFE` has the risks of replicas in another StatefulSet than the primary.
    let is_beside_primary =
        primaries().any(|primary| set.ordinal_of(primary.pod.as_str()).is_some());
    let has_other_role = if may_be_primary {
        has_moved(situation, row)
    } else {
        is_first && is_beside_primary
    };
    if !has_manual_roles || !has_other_role || situation.is_alone() || set.keeps_role() {
        return None;
    }

    if may_be_primary && let Some(objection) = check_template_of_primary(situation, &row.pod) {
        return Some(objection);
    }
    let script = start_script(situation, set)?;
    Some(role_may_change(&row.pod, &script).fix(declare_hint(set)))
}

/// Refuses a template that changes how the server starts, even if the cluster repairs members by
/// itself: a member that has resynced outside of its PVC looks healthy. An only member has no role
/// to lose, and keeps its PVC, so its plan has a note instead.
pub(super) fn check_new_template(
    situation: &Situation<'_>,
    restart: &Restart,
) -> Option<Objection> {
    if !restart.rolling.changes_startup || situation.is_alone() {
        return None;
    }
    let reason = "the new template may change a command, a volume, a port or the data directory";
    let objection = Rule::RoleReset
        .permanent(reason)
        .requirement("each member must keep its data, role and clients");
    Some(objection.fix("check the differences above, then override, first with --canary"))
}

/// Whether the database has one member, and no ready pod of it is to be replaced. No template can
/// then cause an outage or a second primary.
pub(super) fn is_only_member_down(situation: &Situation<'_>, restart: &Restart) -> bool {
    let pending = restart.pending(situation);
    situation.is_alone() && pending.iter().all(|row| row.state != PodState::Ready)
}
