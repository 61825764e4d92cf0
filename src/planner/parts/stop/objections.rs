//! All reasons against stopping a member: the ones in the column SAFE, and the ones that only a
//! command needs.

use super::table::{Case, Stop, Topic, topic};
use crate::analyze::facts::{PodState, Row};
use crate::engine_api::FollowEmpty;
use crate::model::{Code, EphemeralKind, Objection, PodName, Role, Rule, SyncState};
use crate::phrase::{kubectl, text};
use crate::planner::Situation;
use crate::planner::parts::crash_loop::is_server_down;
use crate::planner::parts::members::is_running;
use crate::planner::parts::{downtime, rejected_login};

const NEEDS_OTHERS: &str = "the other members must work without it while it is down";

pub(super) fn all(case: &Case<'_, '_>) -> Vec<Objection> {
    let (situation, row) = (case.situation, case.row);
    let of_column = row.objections.iter().cloned();
    let mut found: Vec<Objection> = of_column
        .map(|objection| for_refusal(situation, row, objection))
        .collect();
    // Its server has stopped without saving, and answers nobody.
    if case.stop == Stop::MoveOffDeadNode {
        found.extend(check_restart(situation, &row.pod));
        return found;
    }

    found.extend(check_persistence(situation, &row.pod));
    found.extend(check_primary(situation, row));
    if found.iter().any(|one| one.rule == Rule::Ephemeral) {
        found.extend(check_total_loss(situation, &row.pod));
    }
    if case.is_silent() {
        found.extend(check_unresponsive(situation, row));
    } else if row.state == PodState::Ready && case.stop != Stop::Rebuild {
        // The engine's steps before a rebuild are allowed to fail.
        found.extend(downtime::objections(situation, &row.pod));
    }
    if case.gets_new_password() {
        rejected_login::permit_restart(situation, &row.pod, &mut found);
    }
    found
}

/// Adds what a row of `status` does not need: the member, the rule, and the way out.
#[expect(clippy::wildcard_enum_match_arm, reason = "most rules need no hint")]
fn for_refusal(situation: &Situation<'_>, row: &Row, objection: Objection) -> Objection {
    let limit = match objection.rule {
        Rule::Backup
        | Rule::NotReplicated
        | Rule::TwoPrimaries
        | Rule::LowerOrdinals
        | Rule::DataPlace
        | Rule::FormerPrimary => objection.rule.text(),
        rule if topic(rule) == Topic::NextPod => Rule::RoleReset.text(),
        _ => NEEDS_OTHERS,
    };
    let fix = match objection.rule {
        Rule::Clusters => Some(text!(
            "if a new template has split a member off: save its writes, run {}, and delete only \
             its pod",
            kubectl("rollout undo", &[])
        )),
        Rule::TwoPrimaries => Some(
            "save the writes of the wrong primary, and make it a replica first (standby.signal; \
             `replicaof` in its configuration)"
                .into(),
        ),
        Rule::Ephemeral => Some(text!(
            "{} shows how to move the data to a PVC",
            situation.command("status", "")
        )),
        Rule::DataPlace => Some("keep the volume and the directory in the template".into()),
        Rule::LowerOrdinals => Some("repair the members from the lowest ordinal".into()),
        Rule::FormerPrimary => Some("override only if it was a replica when it went down".into()),
        Rule::RoleUnconfirmed => objection.fix.clone(),
        _ => None,
    };
    let reason = format!("{}: {}", row.pod, objection.reason);
    Objection {
        reason,
        about: None,
        fix,
        ..objection
    }
    .requirement(limit)
}

/// Further objections to stopping a primary, for which the column SAFE shows only its role.
fn check_primary(situation: &Situation<'_>, row: &Row) -> Vec<Objection> {
    if !situation.is_primary(&row.pod) {
        return Vec::new();
    }
    let backup = situation
        .topology
        .objections
        .iter()
        .find(|objection| objection.is_about(&row.pod) && objection.rule == Rule::Backup);
    let manager = situation.other_manager().map(|objection| {
        Rule::Replaced
            .objection(objection.kind, objection.reason)
            .fix("make them promote another member first")
    });
    backup
        .map(|objection| for_refusal(situation, row, objection.clone()))
        .into_iter()
        .chain(manager)
        .collect()
}

/// `--allow downtime` accepts no data loss, but a primary that keeps its data only in memory
/// restarts empty.
fn check_persistence(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let role = situation
        .topology
        .member(member)
        .and_then(|member| member.role.value());
    // A replica that cannot save gets its data from the primary again.
    let is_unsaved = |code: Code| {
        code == Code::PersistenceOff
            || (code == Code::PersistenceFails && role != Some(&Role::Replica))
    };
    let finding = situation
        .database
        .findings
        .iter()
        .find(|finding| is_unsaved(finding.code) && finding.subject.is_pod(member));
    let objection = match finding {
        Some(finding) => Rule::EmptyPrimary
            .permanent(finding.message())
            .requirement(finding.why.without_flags()),
        // The settings of a running server do not show which file its next start reads.
        None if matches!(role, Some(Role::Primary | Role::Peer)) => {
            check_restart(situation, member)?
        }
        // Only a server that has its data in memory must tell whether it saves them.
        None if role.is_none()
            && situation.is_alone()
            && situation.engine.copies.follow_empty == FollowEmpty::Primary
            && situation.row_of(member)?.state == PodState::Ready =>
        {
            let reason = format!("it is unknown whether {member} saves its data");
            return Some(Rule::EmptyPrimary.permanent(reason));
        }
        None => return None,
    };
    let hint = "make sure that the configuration of its next start loads the saved data, or switch \
                over to a replica";
    Some(objection.fix(hint))
}

/// A member that is down could not save its latest data.
pub(crate) fn check_restart(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let risk =
        situation.with_answers(|answers| (situation.engine.restart.risk)(answers, member))?;
    Some(Rule::EmptyPrimary.permanent(risk).fix(text!(
        "run a failover first: {}",
        situation.command("promote", " --failover")
    )))
}

/// Objects if no copy remains once a member without PVCs has started empty.
fn check_total_loss(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    // A directory of the node outlasts the pod.
    let volumes = &situation.set_of(member.as_str()).template.ephemeral_volumes;
    let has_host_path = volumes
        .iter()
        .any(|volume| volume.kind == EphemeralKind::HostPath);
    let is_independent = situation.topology.has_independent_servers();
    if has_host_path || !(is_independent || situation.is_sole_primary(member)) {
        return None;
    }

    // A failover manager may promote a replica first.
    let replicas_follow = situation.engine.copies.follow_empty == FollowEmpty::Primary
        && situation.topology.has_manual_roles();
    let reason = if situation.is_alone() {
        format!("{member} is the only member, and starts empty")
    } else if is_independent {
        format!("{member} is an independent server, and starts empty")
    } else if replicas_follow {
        format!("{member} starts as an empty primary, and its replicas then delete their data")
    } else {
        return None;
    };
    Some(Rule::AllData.permanent(reason))
}

/// The checks of a member that is neither ready nor responds. It may be the primary, or may have
/// been.
fn check_unresponsive(situation: &Situation<'_>, row: &Row) -> Vec<Objection> {
    let mut found = Vec::new();
    let findings = &situation.database.findings;
    for finding in findings.iter().filter(|finding| {
        matches!(
            finding.code,
            Code::FormerPrimary | Code::PrimaryRestartsEmpty
        )
    }) {
        let status = situation.command("status", "");
        let objection = Rule::History
            .permanent(finding.message())
            .requirement(finding.why.without_flags());
        found.push(objection.fix(text!("{} shows what to do first", status)));
    }

    // Its memory is lost already, and no other member follows it.
    if situation.is_alone() && is_server_down(situation, &row.pod) {
        return found;
    }

    let has_primary = situation.topology.primaries().next().is_some();
    let hint = "make sure that its PVC has its latest data: in an append-only file, or saved at a \
                clean shutdown";
    if !has_primary && let Some(objection) = check_restart(situation, &row.pod) {
        found.push(objection.fix(hint));
    }
    if matches!(row.sync, Some(SyncState::Sync | SyncState::Quorum)) {
        let reason = format!(
            "{} still confirms commits as a synchronous replica",
            row.pod
        );
        found.push(Rule::SyncStandby.transient(reason));
    }

    // Without automatic failover, replicas have no votes.
    if is_running(situation, row) && !(has_primary && situation.topology.has_manual_roles()) {
        let reason = format!(
            "{} runs, but its role is unknown ({})",
            row.pod,
            row.role.why().unwrap_or_default()
        );
        let rule = "it may still serve clients, vote, or be recovering its data";
        found.push(Rule::RoleUnconfirmed.unknown(reason).requirement(rule));
    }
    found
}
