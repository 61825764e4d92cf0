//! What is known about the data of each member of a cluster without a majority.

use crate::engine_api::answer::quoted;
use crate::engine_api::{EMPTY, Recovery};
use crate::model::{Known, Node, NodeName, PodName, UNREADABLE};
use crate::planner::Situation;
use crate::planner::parts::access;

/// The position of one member.
#[derive(Clone, Debug)]
pub struct Position {
    pub member: PodName,
    /// The node of its pod, or that to which its volumes are pinned.
    pub node: Option<NodeName>,
    pub source: Source,
}

/// Where a position comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The member's server reports the position.
    Server(String),
    /// A helper pod has read the position from the volume.
    Volume(String),
    /// The position is unknown, but a helper pod can read it.
    Unread,
    /// The position cannot be read, for this reason.
    Lost(String),
}

impl Position {
    /// The position, if it is known.
    pub fn value(&self) -> Option<&str> {
        if let Source::Server(value) | Source::Volume(value) = &self.source {
            Some(value)
        } else {
            None
        }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.source, Source::Server(_))
    }

    pub(super) fn is_lost(&self) -> bool {
        matches!(self.source, Source::Lost(_))
    }

    /// Whether it is known to have all data of another member.
    pub(super) fn includes(&self, recovery: &dyn Recovery, other: &Self) -> bool {
        let both = self.value().zip(other.value());
        both.is_some_and(|(own, other)| {
            other == EMPTY || own == other || recovery.includes(own, other)
        })
    }

    pub(super) fn describe(&self) -> String {
        match &self.source {
            Source::Lost(why) => format!("{} cannot be read: {why}", self.member),
            Source::Server(value) | Source::Volume(value) => {
                format!("{} is at {value}", self.member)
            }
            Source::Unread => format!("{} was not read yet", self.member),
        }
    }
}

/// The positions of all members that store data.
pub fn positions(situation: &Situation<'_>) -> Vec<Position> {
    let Some(recovery) = situation.recovery() else {
        return Vec::new();
    };

    // Without the volumes, every member would seem to have none.
    if access::check_rebinding(situation).is_some() {
        return Vec::new();
    }
    let is_arbiter = |pod| {
        situation
            .topology
            .member(pod)
            .is_some_and(|member| member.stores_data == Known::Value(false))
    };
    let members: Vec<&PodName> = situation
        .rows()
        .filter(|row| row.wanted && !is_arbiter(&row.pod))
        .map(|row| &row.pod)
        .collect();

    // If all members are fenced and none has a position, a run was abandoned while it read them: no
    // recovery discards every member.
    let are_all_unread = members
        .iter()
        .all(|member| situation.is_fenced(member) && recorded(situation, member).is_none());
    let position = |member: &PodName| {
        let running = situation.with_answers(|answers| recovery.position(answers, member));
        let source = match (
            running,
            recorded(situation, member),
            why_unreachable(situation, member),
        ) {
            (Some(position), ..) => Source::Server(position),
            (_, _, Some(why)) => Source::Lost(why),
            (_, Some(report), _) => parse(recovery, report),
            // The member's history has ended with an earlier recovery, so its position would
            // mislead.
            _ if situation.is_fenced(member) && !are_all_unread => {
                Source::Lost("an earlier recovery has discarded its data".to_owned())
            }
            _ => Source::Unread,
        };
        let node = situation
            .node_of(member)
            .cloned()
            .or_else(|| situation.pinned_node_of(member));
        Position {
            member: member.clone(),
            node,
            source,
        }
    };
    members.iter().copied().map(position).collect()
}

fn parse(recovery: &dyn Recovery, report: &str) -> Source {
    if let Some(why) = report.strip_prefix(UNREADABLE) {
        return Source::Lost(quoted(why));
    }
    match recovery.parse_report(report) {
        Some(position) => Source::Volume(position),
        None => Source::Lost(quoted(report)),
    }
}

/// The report of a helper pod. It is valid only while the fence keeps the data from changing.
fn recorded<'s>(situation: &Situation<'s>, member: &PodName) -> Option<&'s str> {
    let (claim, volume) = situation
        .snapshot
        .volumes_of(situation.set_of(member.as_str()), member)
        .next()?;
    if !volume.is_fenced() {
        return None;
    }
    claim.position.as_deref()
}

/// Why no helper pod could mount the volumes of a member.
fn why_unreachable(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    let volumes: Vec<_> = situation
        .snapshot
        .volumes_of(situation.set_of(member.as_str()), member)
        .collect();
    if volumes.is_empty() {
        return Some("it has no volume".to_owned());
    }

    let node = situation
        .node_of(member)
        .cloned()
        .or_else(|| situation.pinned_node_of(member));
    if let Some(node) = node.filter(|name| !situation.node(name).is_some_and(Node::is_ready)) {
        return Some(format!("node/{node} is down"));
    }

    let can_mount = |node: &Node| {
        node.is_ready()
            && volumes
                .iter()
                .all(|(_, volume)| volume.is_accessible_from(node))
    };
    if situation.snapshot.nodes.iter().any(can_mount) {
        return None;
    }
    Some("no ready node can use its volumes".to_owned())
}
