//! `promote --failover` for a cluster that has lost its majority. It takes two runs, because the
//! second one depends on what the first finds.
//!
//! ```text
//! read      fence each member whose server does not respond; a helper pod records its position on
//!           its PVC
//! recover   fence the members whose data is discarded; start the newest one alone; let the other
//!           survivors join
//! ```
//!
//! A recorded position is true as long as its fence stands, and ends with it. So the second run
//! needs no journal of the first.

mod positions;
mod steps;

pub use self::positions::{Position, Source, positions};
use super::checks::check_queried;
use super::{Planning, Promote};
use crate::engine_api::{AcceptedLoss, EMPTY, Recovery};
use crate::model::{NodeName, Objection, PodName, Rule, is_at};
use crate::phrase::{list, text};
use crate::plan::{Confirmation, Goal, ObjectRef, Plan, Summary};
use crate::planner::Situation;
use crate::planner::parts::access;
use crate::planner::parts::objections::{node_off_confirmation, node_off_unconfirmed};

/// Plans the next run: the one that reads positions, or else the recovery from `to` or from the
/// newest member.
///
/// # Errors
/// If no member can found the cluster, or more data would be discarded than was accepted.
pub(super) fn plan(planning: &Planning<'_>, to: Option<&PodName>) -> Result<Plan, Vec<Objection>> {
    let Planning {
        situation, request, ..
    } = planning;
    let refuse = |objection| vec![objection];
    let recovery = needed_recovery(situation).map_err(refuse)?;
    let positions = positions(situation);

    let plan = if positions
        .iter()
        .any(|position| position.source == Source::Unread)
    {
        let phases = steps::read(situation, recovery, &positions).map_err(refuse)?;
        let summary = Summary {
            result: "a second plan then starts the cluster from the newest member".to_owned(),
            ..Summary::promising("loses nothing")
        };
        Plan {
            summary,
            ..planning.empty_plan(Goal::ReadPositions)
        }
        .with_phases(phases)
    } else {
        let newest = choose(recovery, &positions, to).map_err(refuse)?;
        let discarded: Vec<_> = positions
            .iter()
            .filter(|position| !newest.includes(recovery, position))
            .collect();
        let plan = Plan {
            accepted: request.overrides.accept(check_loss(&discarded, request))?,
            summary: summary(recovery, newest, &discarded),
            confirmations: confirmations(situation, &positions, &discarded),
            ..planning.empty_plan(Goal::Recover {
                from: newest.member.clone(),
            })
        };
        let fenced = &request.fenced_for_reading;
        steps::recover(situation, recovery, &positions, newest, fenced, plan).map_err(refuse)?
    };

    // Members without a pod get commands too, and are identified by their PVCs.
    let claims: Vec<ObjectRef> = positions
        .iter()
        .flat_map(|position| situation.bound_volumes(&position.member))
        .map(|volume| volume.claim)
        .collect();
    Ok(Plan { claims, ..plan })
}

/// The engine's part of the recovery, unless members have returned since the method was chosen.
fn needed_recovery(situation: &Situation<'_>) -> Result<&'static dyn Recovery, Objection> {
    match situation.recovery() {
        Some(recovery) if situation.topology.has_lost_majority => Ok(recovery),
        Some(_) | None => Err(Rule::Changed
            .permanent("the cluster has a majority again")
            .fix(text!("see {}", situation.command("status", "")))),
    }
}

/// The reasons against both runs.
pub(super) fn objections(situation: &Situation<'_>, request: &Promote) -> Vec<Objection> {
    if let Err(objection) = needed_recovery(situation) {
        return vec![objection];
    }
    if let Some(objection) = access::check_rebinding(situation) {
        return vec![objection];
    }

    let positions = &positions(situation);

    let mut found = Vec::new();
    found.extend(check_queried(situation));
    found.extend(check_outside_members(situation));
    for Position { member, .. } in positions
        .iter()
        .filter(|position| !situation.topology.has_role(&position.member))
    {
        found.extend(check_not_ready(situation, member));
    }

    let lost: Vec<&Position> = positions
        .iter()
        .filter(|position| position.is_lost())
        .collect();
    if lost.len() == positions.len() {
        found.push(no_data("no volume can be read".to_owned()));
    } else {
        found.extend(check_loss(&lost, request));
    }

    let rule =
        "the node must be off: members that still run there may be the majority, and accept writes";
    if request.is_unattended {
        for (node, member) in silent_nodes(situation, positions) {
            found.push(node_off_unconfirmed(node.as_str(), member.as_str(), rule));
        }
    }
    found
}

/// A member that passes its readiness probe may serve clients, although it does not respond here.
fn check_not_ready(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let pod = situation.pod(member).filter(|pod| pod.is_ready())?;
    let is_probed = pod
        .containers
        .iter()
        .any(|container| container.readiness_probe);
    if !is_probed || !situation.node(pod.node.as_ref()?)?.is_ready() {
        return None;
    }
    Some(
        Rule::Unresponsive
            .transient(format!("{member} is ready, but does not respond"))
            .requirement("it may be part of a working majority")
            .fix("if its node has just failed, wait a minute"),
    )
}

/// Members elsewhere can be neither read nor fenced.
fn check_outside_members(situation: &Situation<'_>) -> Option<Objection> {
    let is_own = |name: &&String| {
        let mut hosts = name.split([' ', ':']);
        hosts.any(|host| {
            situation
                .rows()
                .any(|row| is_at(situation.namespace(), row.pod.as_str(), None, host))
        })
    };
    let outside: Vec<_> = situation
        .topology
        .members_without_pod
        .value()?
        .iter()
        .filter(|name| !is_own(name))
        .collect();
    if outside.is_empty() {
        return None;
    }

    Some(
        Rule::UpstreamUnknown
            .permanent(format!("the cluster also lists {}", list(&outside)))
            .requirement("members without a pod cannot be fenced, and may be the majority")
            .fix("make sure that they cannot start"),
    )
}

/// Without a terminal, only `--accept-loss any` discards data. Its amount cannot be measured.
fn check_loss(discarded: &[&Position], request: &Promote) -> Option<Objection> {
    if discarded.is_empty() || !matches!(request.failover, Some(AcceptedLoss::Bytes(_))) {
        return None;
    }
    Some(
        Rule::Loss
            .unknown(
                discarded
                    .iter()
                    .map(|position| position.describe())
                    .collect::<Vec<_>>()
                    .join("; "),
            )
            .requirement("data that may be newer is only discarded on request")
            .fix(format!(
                "bring {} back, or pass --accept-loss any",
                names(discarded)
            )),
    )
}

/// The member from which the cluster starts. Among members with equal data, a running one is
/// preferred, because it needs the least change.
fn choose<'p>(
    recovery: &dyn Recovery,
    positions: &'p [Position],
    to: Option<&PodName>,
) -> Result<&'p Position, Objection> {
    let mut with_data: Vec<&Position> = positions
        .iter()
        .filter(|member| member.value().is_some_and(|position| position != EMPTY))
        .collect();
    with_data.sort_by_key(|position| !position.is_running());
    if let Some(to) = to {
        let requested = with_data.iter().find(|position| position.member == *to);
        return requested
            .copied()
            .ok_or_else(|| no_data(format!("{to} has no data that could be read")));
    }

    let newest = with_data.iter().find(|position| {
        with_data
            .iter()
            .all(|other| position.includes(recovery, other))
    });
    newest.copied().ok_or_else(|| match &with_data[..] {
        [] => no_data("no volume has data that could be read".to_owned()),
        several => Rule::Clusters
            .permanent(format!(
                "none of {} has all data of the others",
                names(several)
            ))
            .requirement("a person must decide which history to keep")
            .fix("choose one with --to"),
    })
}

fn no_data(reason: String) -> Objection {
    Rule::NoReplica
        .permanent(reason)
        .requirement("the cluster starts from the data of one member")
        .fix("bring a node back, or restore a backup")
}

fn names(positions: &[&Position]) -> String {
    list(
        &positions
            .iter()
            .map(|position| &position.member)
            .collect::<Vec<_>>(),
    )
}

fn summary(recovery: &dyn Recovery, newest: &Position, discarded: &[&Position]) -> Summary {
    let newest = &newest.member;
    if let (Some(what), []) = (recovery.discards(), discarded) {
        return Summary::of_data(format!(
            "the last write may be LOST: {newest} has all data of the other members, but discards \
             {what}"
        ));
    }
    if discarded.is_empty() {
        return Summary::promising(format!(
            "no data loss: {newest} has all data of the other members"
        ));
    }
    Summary::of_data(format!(
        "DATA LOSS is possible: writes that exist only on {} are discarded",
        names(discarded)
    ))
}

fn confirmations(
    situation: &Situation<'_>,
    positions: &[Position],
    discarded: &[&Position],
) -> Vec<Confirmation> {
    let loss = discarded.first().map(|first| Confirmation {
        statement: format!("the data of {} is discarded", names(discarded)),
        word: first.member.to_string(),
        is_about_node_off: false,
    });
    let mut all: Vec<_> = loss
        .into_iter()
        .chain(
            silent_nodes(situation, positions)
                .map(|(node, _)| node_off_confirmation(node.as_str())),
        )
        .collect();
    all.dedup();
    all
}

/// The nodes that cannot stop a member, each with that member.
fn silent_nodes<'s>(
    situation: &'s Situation<'_>,
    positions: &'s [Position],
) -> impl Iterator<Item = (&'s NodeName, &'s PodName)> {
    let nodes = positions
        .iter()
        .filter_map(|position| Some((situation.node_of(&position.member)?, &position.member)));
    nodes.filter(|(node, _)| situation.is_silent(node))
}
