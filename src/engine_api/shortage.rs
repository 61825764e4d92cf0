//! Applies the safety rule ([`Part::shortage`]) to stopping and to removing members, and describes
//! the result.

use std::collections::BTreeSet;

use super::RemovalRequest;
use crate::model::{CopyState, Known, Needs, Objection, Part, PodName, Rule, Shortage, Topology};
use crate::phrase::{count, few};

/// Smaller clusters do not survive the loss of a member.
pub(crate) const SAFE_SIZE: usize = 3;

/// Returns the reasons not to stop a member while all others stay as they are: those of the engine,
/// and the parts that need it.
pub fn blockers(topology: &Topology, pod: &PodName) -> Vec<Objection> {
    let parts = topology.parts.iter().filter(|part| part.is_on(pod));
    let short: Vec<_> = parts
        .filter_map(|part| Some((part, part.shortage(|other| other == pod)?)))
        .collect();
    let lost: BTreeSet<_> = short
        .iter()
        .filter(|(part, _)| part.needs == Needs::Copy)
        .filter_map(|(part, _)| part.name.as_ref())
        .collect();
    // Parts with the same shortage share one sentence.
    let mut groups: Vec<(_, &Part, &Shortage, BTreeSet<&String>)> = Vec::new();
    for (part, shortage) in &short {
        if part.needs != Needs::Copy && part.name.as_ref().is_some_and(|name| lost.contains(name)) {
            continue;
        }
        let key = describe(part, shortage, part.noun);
        match groups.iter_mut().find(|(other, ..)| *other == key) {
            Some((.., names)) => names.extend(&part.name),
            None => groups.push((key, part, shortage, part.name.iter().collect())),
        }
    }
    groups.sort_by_key(|(_, part, ..)| part.needs != Needs::Copy);
    let of_parts = groups.into_iter().map(|(_, part, shortage, names)| {
        let plural = if names.len() == 1 { "" } else { "s" };
        describe(
            part,
            shortage,
            &format!("{}{plural} {}", part.noun, few(&Vec::from_iter(names))),
        )
        .about(pod.clone())
    });
    topology
        .objections
        .iter()
        .filter(|one| one.is_about(pod))
        .cloned()
        .chain(of_parts)
        .collect()
}

/// `subject` names the parts.
fn describe(part: &Part, shortage: &Shortage, subject: &str) -> Objection {
    let (
        Shortage {
            remaining,
            needed,
            cause,
        },
        total,
    ) = (shortage, part.copies.len());
    let (rule, why) = match (part.needs, &part.name) {
        (Needs::Quorum, None) => (
            Rule::Quorum,
            format!(
                "{remaining} of {} would remain; a quorum needs {needed}",
                count(total, part.noun)
            ),
        ),
        (Needs::Quorum, Some(_)) => (
            Rule::Quorum,
            format!(
                "{subject} would lose quorum: {remaining} of {} would remain",
                count(total, "replica")
            ),
        ),
        (Needs::Copy, _) => (
            Rule::LastCopy,
            format!("{subject} would have no available copy"),
        ),
        (Needs::Replica, _) if *cause != Known::Value(None) => (Rule::Lag, String::new()),
        (Needs::Replica, None) => (
            Rule::LastCopy,
            "no other replica of the primary is ready and up to date".to_owned(),
        ),
        (Needs::Replica, Some(_)) => (Rule::LastCopy, format!("{subject} would have no replica")),
        (Needs::Writable(_, setting), _) => (
            Rule::InSync,
            format!("{subject} would accept no writes ({setting})"),
        ),
        (Needs::Confirmations(_), _) => (
            Rule::SyncStandby,
            format!("commits would hang: {remaining} of {needed} replicas would confirm"),
        ),
    };
    rule.for_now(cause.clone().map(|lag| lag.unwrap_or(why)))
}

/// Returns the reasons not to remove a voter: the remaining ones need a quorum among themselves,
/// and must survive the loss of one.
pub(crate) fn check_remaining_voters(
    voters: &Part,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let remaining = voters.without(|pod| request.removes(pod));
    let quorum_loss = check_quorum(
        &remaining,
        |_| false,
        "a majority of the remaining voters must be up",
    );
    let total = remaining.copies.len();
    let up = remaining
        .copies
        .iter()
        .filter(|copy| copy.state == CopyState::InSync)
        .count();
    let degraded = || {
        let reason = format!(
            "only {up} of the {} that would remain are known to be up",
            count(total, voters.noun)
        );
        Rule::Tolerance.transient(reason)
    };
    let is_degraded = total >= SAFE_SIZE && up <= total / 2 + 1;
    quorum_loss
        .or_else(|| is_degraded.then(degraded))
        .into_iter()
        .chain(quorum_at_risk(
            total,
            if voters.noun == "voter" {
                "member"
            } else {
                voters.noun
            },
        ))
        .collect()
}

/// Returns an objection if the voters have no quorum while some are stopped.
pub(crate) fn check_quorum(
    voters: &Part,
    is_stopped: impl Fn(&PodName) -> bool,
    rule: &str,
) -> Option<Objection> {
    Some(
        describe(voters, &voters.shortage(is_stopped)?, "")
            .under(Rule::QuorumKept)
            .requirement(rule),
    )
}

/// Objects to a cluster that cannot survive the loss of a member, unless it is removed completely.
pub(crate) fn quorum_at_risk(remaining: usize, noun: &str) -> Option<Objection> {
    (0 < remaining && remaining < SAFE_SIZE).then(|| {
        Rule::Tolerance
            .permanent(format!("{} would remain", count(remaining, noun)))
            .requirement(format!(
                "at least {SAFE_SIZE} {noun}s must remain to survive the loss of one"
            ))
    })
}
