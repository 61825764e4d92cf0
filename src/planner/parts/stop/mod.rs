//! Whether a member may stop. `objections` finds all reasons against that, and `table` says which
//! of them apply to what a command does with the member.

mod notes;
mod objections;
mod table;

pub(crate) use self::notes::outage_with;
pub use self::notes::{outage_note, redundancy_note};
pub(crate) use self::objections::check_restart;
use self::table::Case;
pub(crate) use self::table::{Moment, Stop};
use crate::analyze::facts::Row;
use crate::engine_api;
use crate::model::{CopyState, Needs, Objection, Part, PodName, Role, Rule};
use crate::plan::{ObjectRef, Plan};
use crate::planner::Situation;

impl Moment {
    /// The moment of the stop itself.
    pub(crate) fn of_stop(is_demoted_first: bool) -> Self {
        if is_demoted_first {
            Self::Demoted
        } else {
            Self::Now
        }
    }
}

/// The reasons not to stop a member.
pub(crate) fn may_stop(
    situation: &Situation<'_>,
    row: &Row,
    stop: Stop,
    moment: Moment,
) -> Vec<Objection> {
    let case = Case {
        situation,
        row,
        stop,
        moment,
    };
    let mut found = objections::all(&case);
    found.retain(|objection| case.applies(objection));
    if moment == Moment::Successor {
        let own = format!("{}: ", row.pod);
        for objection in &mut found {
            let why = objection.reason.strip_prefix(&own);
            objection.reason = format!(
                "after a switchover to {}, the former primary would stop as a replica, and then {}",
                row.pod,
                why.unwrap_or(&objection.reason)
            );
        }
    }
    found
}

/// Keeps the objections that still apply after the engine's steps before the stop.
pub(crate) fn once_prepared(row: &Row, found: &mut Vec<Objection>) {
    found.retain(|objection| table::applies_once_prepared(row, objection.rule));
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
                let broken = Rule::LastReplica;
                objection.under(broken).requirement(broken.text())
            } else {
                objection
            }
        })
        .collect();

    // Two members with the same data need not be down together, so nothing is unavoidable then.
    let mut others = stopped.iter();
    if let Some(row) = situation.row_of(member)
        && !others.any(|other| may_share_data(situation, member, other))
    {
        let case = Case {
            situation,
            row,
            stop: Stop::Move,
            moment: Moment::Now,
        };
        found.retain(|objection| case.applies(objection));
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
    if crate::planner::parts::members::is_primary(situation, row) && !is_for_primary {
        let reason = format!("{member} has become the primary");
        let rule = "the plan is for a replica";
        found.push(Rule::PrimaryKept.permanent(reason).requirement(rule));
    }
    found.extend(objections(row));
    if is_prepared {
        once_prepared(row, &mut found);
    }
    found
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
