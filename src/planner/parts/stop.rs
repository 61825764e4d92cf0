//! Whether a member may stop: the reasons of the column SAFE, as far as they apply to what a
//! command does with it.

use super::downtime::estimate::{self, WhileDown};
use super::fixed_primary::why_primary_stays;
use crate::analyze::facts::{PodState, Row};
use crate::engine_api::{self, FollowEmpty};
use crate::model::{
    Code, CopyState, EphemeralKind, Needs, Objection, Overrides, Part, PodName, Role, Rule,
};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{ObjectRef, Plan};
use crate::planner::Situation;

const NEEDS_OTHERS: &str = "the other members must work without it while it is down";

/// What happens to a member that is stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disruption {
    /// It gets a new pod with the same volumes.
    Restart,
    /// It starts on another node with its data.
    Move,
    /// Like `Move`, but its node is off: it has stopped already.
    MoveOffDeadNode,
    /// It starts with empty volumes.
    Rebuild,
}

/// The reasons not to stop a member now. `is_demoted_first` leaves out those that apply only to a
/// primary.
pub(crate) fn may_stop(
    situation: &Situation<'_>,
    row: &Row,
    how: Disruption,
    is_demoted_first: bool,
) -> Vec<Objection> {
    let unavoidable = unavoidable(situation, &row.pod);
    let applies = |Objection { rule, .. }: &&Objection| match how {
        _ if unavoidable.contains(rule)
            && (how != Disruption::Rebuild || *rule == Rule::LastReplica) =>
        {
            false
        }
        _ if is_demoted_first && matches!(rule, Rule::Primary | Rule::LastCopy) => false,
        _ if is_demoted_first && *rule == Rule::Ephemeral && resyncs_as_replica(situation) => false,
        // A restart has its own checks of revisions: it may be the way out of a stuck rollout.
        Disruption::Restart => *rule != Rule::Rollout,
        Disruption::Move => *rule != Rule::Node,
        Disruption::MoveOffDeadNode => *rule == Rule::FormerPrimary,
        Disruption::Rebuild if row.state != PodState::Ready => *rule == Rule::LowerOrdinals,
        // A detached member is meant to lose its role together with its old volumes.
        Disruption::Rebuild if *rule == Rule::RoleReset => {
            row.role.value() != Some(&Role::Detached)
        }
        Disruption::Rebuild => !matches!(rule, Rule::Node | Rule::History | Rule::Clusters),
    };
    let mut found: Vec<_> = row
        .objections
        .iter()
        .filter(applies)
        .map(|objection| for_refusal(situation, row, objection.clone()))
        .collect();
    match how {
        Disruption::Restart | Disruption::Move if !is_demoted_first => {
            found.extend(check_persistence(situation, &row.pod));
            found.extend(check_primary(situation, row));
            if found
                .iter()
                .any(|objection| objection.rule == Rule::Ephemeral)
            {
                found.extend(check_total_loss(situation, &row.pod));
            }
        }
        Disruption::MoveOffDeadNode => found.extend(check_restart(situation, &row.pod)),
        Disruption::Restart | Disruption::Move | Disruption::Rebuild => {}
    }
    found
}

/// The reasons not to stop a member while those that were `stopped` before it are still down.
pub(crate) fn may_stop_after(
    situation: &Situation<'_>,
    member: &PodName,
    stopped: &[PodName],
) -> Vec<Objection> {
    let mut topology = situation.topology.clone();
    let copies = topology.parts.iter_mut().flat_map(|part| &mut part.copies);
    for copy in copies.filter(|copy| copy.pod.as_ref().is_some_and(|pod| stopped.contains(pod))) {
        copy.state = CopyState::Unavailable;
    }

    let role = topology
        .member(member)
        .and_then(|member| member.role.value());
    let mut found: Vec<_> = engine_api::blockers(&topology, member)
        .into_iter()
        .map(|objection| {
            if objection.rule == Rule::LastCopy && role == Some(&Role::Replica) {
                objection.under(Rule::LastReplica)
            } else {
                objection
            }
        })
        .collect();

    // Two members with the same data need not be down together, so nothing is unavoidable then.
    if !stopped
        .iter()
        .any(|other| may_share_data(situation, member, other))
    {
        let unavoidable = unavoidable(situation, member);
        found.retain(|objection| !unavoidable.contains(&objection.rule));
    }
    found
}

fn may_share_data(situation: &Situation<'_>, member: &PodName, other: &PodName) -> bool {
    match replicas_of_shard(situation, member) {
        Some(replicas) => {
            replicas.is_on(other) || situation.shard_primary_of(member).as_ref() == Some(other)
        }
        None => !situation.topology.has_independent_servers(),
    }
}

/// Runs the checks of a command again, immediately before the planned `pod` is taken down.
/// Overrides are not applied yet.
pub(crate) fn recheck(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &ObjectRef,
    is_prepared: bool,
    objections: impl FnOnce(&Row) -> Vec<Objection>,
) -> Vec<Objection> {
    let member = PodName(pod.name.clone());
    let is_planned = situation
        .pod(&member)
        .is_some_and(|found| found.meta.uid == pod.uid);
    let (Some(row), true) = (situation.row_of(&member), is_planned) else {
        let reason = format!("pod/{member} was deleted by another user or controller");
        let rule = "only the planned pod is stopped";
        return vec![Rule::Changed.permanent(reason).requirement(rule)];
    };

    let mut found = Vec::new();
    let is_for_primary = plan
        .stopped
        .as_ref()
        .is_some_and(|stopped| stopped.is_primary);
    if super::members::is_primary(situation, row) && !is_for_primary {
        let reason = format!("{member} has become the primary");
        let rule = "the plan is for a replica";
        found.push(Rule::PrimaryKept.permanent(reason).requirement(rule));
    }
    found.extend(objections(row));
    if is_prepared {
        found.retain(|objection| applies_once_prepared(row, objection.rule));
    }
    found
}

/// Whether a rule still applies after the engine's steps. They change its settings, or take the
/// member out of service, which only its restart ends.
pub(crate) fn applies_once_prepared(row: &Row, rule: Rule) -> bool {
    if row.role.value() == Some(&Role::Detached) {
        return concerns_new_pod(rule);
    }
    !matches!(rule, Rule::Allocation | Rule::MovedUnready)
}

/// Whether a former primary gets its data back. A node of a sharded cluster would lose its ID too.
fn resyncs_as_replica(situation: &Situation<'_>) -> bool {
    situation.engine.copies.resync_empty_replica && !situation.topology.is_peer_cluster()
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

/// The rules that no order of steps could keep in this installation. The plan states the
/// consequences instead, and the user confirms them.
fn unavoidable(situation: &Situation<'_>, member: &PodName) -> Vec<Rule> {
    let mut rules = Vec::new();
    if situation.is_alone() {
        rules.extend([Rule::Primary, Rule::LastCopy, Rule::Quorum, Rule::InSync]);
        // It is down for the same time in any role.
        rules.extend([Rule::RoleUnconfirmed, Rule::RoleUnknown]);
        if !situation.topology.has_role(member) {
            rules.push(Rule::NoPrimary);
        }
    } else if situation.topology.has_independent_servers() {
        rules.extend([Rule::NotReplicated, Rule::LastCopy]);
    } else if situation.is_sole_primary(member)
        && why_primary_stays(situation, member, &Overrides::default()).is_some()
    {
        rules.push(Rule::Primary);
    }
    if has_one_replica(situation, member) {
        rules.push(Rule::LastReplica);
    }
    rules
}

/// Whether the database, or the shard of the member that is `stopped`, has only one replica. A
/// delayed replica is no substitute for that member.
fn has_one_replica(situation: &Situation<'_>, stopped: &PodName) -> bool {
    if let Some(replicas) = replicas_of_shard(situation, stopped) {
        return replicas.copies.len() == 1;
    }
    let wanted = situation.rows().filter(|row| row.wanted);
    let counts = |row: &&Row| row.pod == *stopped || !situation.topology.is_delayed(&row.pod);
    wanted.filter(counts).count() == 2
}

/// The replicas of the shard of which `replica` is one, also those that are down.
fn replicas_of_shard<'s>(situation: &'s Situation<'_>, replica: &PodName) -> Option<&'s Part> {
    let mut parts = situation.topology.parts.iter();
    parts.find(|part| part.needs == Needs::Replica && part.name.is_some() && part.is_on(replica))
}

/// What clients notice while a member is down, if no other one can serve them.
pub fn outage_note(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    outage_with(situation, member, WhileDown::Nothing)
}

/// Like [`outage_note`], for a member that is down for more than its restart.
pub(crate) fn outage_with(
    situation: &Situation<'_>,
    member: &PodName,
    work: WhileDown,
) -> Option<String> {
    let estimate = estimate::describe(situation, member, work);
    if situation.is_alone() {
        let noun = if situation.engine.is_generic() {
            "workload"
        } else {
            "database"
        };
        return Some(format!(
            "{member} is the only member: the {noun} is DOWN until its new pod is ready{estimate}"
        ));
    }
    if situation.topology.has_independent_servers() {
        return Some(
            "the servers are independent: each one that stops is DOWN until its new pod is ready"
                .to_owned(),
        );
    }
    if !situation.is_sole_primary(member) {
        return None;
    }
    let why = why_primary_stays(situation, member, &Overrides::default())?;
    Some(format!(
        "writes pause until the new pod of {member} is ready{estimate}; {member} stays the \
         primary: {why}"
    ))
}

/// What the primary lacks while its only replica is down. A `member` that is switched over first
/// takes the place of its `successor` as that replica.
pub fn redundancy_note(
    situation: &Situation<'_>,
    member: &PodName,
    successor: Option<&PodName>,
) -> Option<Text> {
    let replica = successor.unwrap_or(member);
    let is_replica = situation.topology.member(replica)?.role.value() == Some(&Role::Replica);
    if !is_replica || !has_one_replica(situation, replica) {
        return None;
    }
    if replicas_of_shard(situation, replica).is_some() {
        return Some(
            text!("a shard with one replica has none while a member of it is down").essential(),
        );
    }
    Some(text!("the primary has no replica while {member} is down").essential())
}

/// Whether a rule is about the next pod of a member, and not about the time without it.
pub(crate) fn concerns_new_pod(rule: Rule) -> bool {
    matches!(
        rule,
        Rule::RoleReset
            | Rule::FormerPrimary
            | Rule::Ephemeral
            | Rule::DataPlace
            | Rule::Claim
            | Rule::Node
            | Rule::Deleting
            | Rule::Clusters
            | Rule::History
    )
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
        rule if concerns_new_pod(rule) => Rule::RoleReset.text(),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analyze::Criteria;
    use crate::analyze::tests::build::TestCluster;
    use crate::model::PartCopy;

    fn part(needs: Needs, pods: &[&str]) -> Part {
        let copies = pods.iter().map(|pod| PartCopy {
            pod: Some((*pod).into()),
            state: CopyState::InSync,
        });
        Part::data("shard", pods.join("+"), needs, copies)
    }

    /// The rules against stopping the replica db-1 while db-2 is down.
    fn rules(parts: Vec<Part>) -> Vec<Rule> {
        let cluster = TestCluster::healthy();
        let uid = &cluster.snapshot.workloads[0].meta.uid;
        let criteria = Criteria {
            max_lag_bytes: 0,
            engine: None,
        };
        let mut situation = Situation::new(&cluster.snapshot, uid, None, &criteria).unwrap();
        situation.topology = cluster.topology.clone();
        situation.topology.parts = parts;

        let found = may_stop_after(&situation, &"db-1".into(), &["db-2".into()]);
        found.iter().map(|objection| objection.rule).collect()
    }

    #[test]
    fn members_may_be_down_together_unless_a_shard_or_a_quorum_needs_one() {
        let mut shards = vec![
            part(Needs::Replica, &["db-1"]),
            part(Needs::Replica, &["db-2"]),
        ];
        assert_eq!(rules(shards.clone()), []);

        shards.push(part(Needs::Quorum, &["db-0", "db-1", "db-2"]));
        assert_eq!(rules(shards), [Rule::Quorum]);

        let shard = part(Needs::Replica, &["db-1", "db-2"]);
        assert_eq!(rules(vec![shard]), [Rule::LastReplica]);
    }
}
