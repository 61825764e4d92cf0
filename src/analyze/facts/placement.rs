//! Which members share a node, and what the failure of that node would cost. `status` and all plans
//! that move a member ask here.

use std::collections::BTreeMap;
use std::fmt;

use itertools::Itertools;

use crate::model::{CopyState, Known, Needs, NodeName, Part, PodName, Topology};

/// What a database loses with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Quorum,
    EveryCopy,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Quorum => "the quorum",
            Self::EveryCopy => "every copy of some data",
        })
    }
}

/// Members of which enough must survive.
#[derive(Clone)]
struct Group<'a> {
    loss: Loss,
    members: Vec<&'a PodName>,
    /// The working copies or votes that have no pod in this database.
    outside: usize,
    needed: usize,
}

/// The nodes of the members of a database, across all its StatefulSets.
#[derive(Clone)]
pub(crate) struct Placement<'a> {
    /// A member that is lost, or waits for a node, is missing.
    nodes: BTreeMap<PodName, NodeName>,
    groups: Vec<Group<'a>>,
}

impl<'a> Placement<'a> {
    /// `members` are all members in range, with their nodes if they can run there.
    pub(crate) fn new(
        topology: &'a Topology,
        members: impl IntoIterator<Item = (&'a PodName, Option<&'a NodeName>)>,
    ) -> Self {
        let members = members.into_iter().collect_vec();
        let mut groups = Vec::new();
        if topology.separation.is_none() {
            let parts = topology.parts.iter();
            groups.extend(parts.filter_map(|part| Group::of_part(topology, part)));
            groups.push(Group::of_all(topology, members.iter().map(|(pod, _)| *pod)));
        }
        let placed = members.into_iter();
        let nodes = placed.filter_map(|(pod, node)| Some((pod.clone(), node?.clone())));
        Self {
            nodes: nodes.collect(),
            groups,
        }
    }

    pub(crate) fn move_to(&mut self, member: &PodName, node: &NodeName) {
        self.nodes.insert(member.clone(), node.clone());
    }

    /// The other members on a node.
    pub(crate) fn neighbours(&self, member: &PodName, node: &NodeName) -> Vec<&PodName> {
        let all = self.nodes.iter();
        all.filter(|(other, own)| *own == node && *other != member)
            .map(|(other, _)| other)
            .collect()
    }

    /// What the failure of a node would cost because a member shares it, once that member is there.
    pub(crate) fn loss_with(&self, member: &PodName, node: &NodeName) -> Option<Loss> {
        self.endangered(member, node).next().map(|group| group.loss)
    }

    /// Like [`Self::loss_with`], if the failure of no single node costs the same now.
    pub(crate) fn new_loss_with(&self, member: &PodName, node: &NodeName) -> Option<Loss> {
        let is_safe_now = |group: &&Group<'_>| {
            let nodes = group.members.iter().filter_map(|pod| self.nodes.get(*pod));
            let sizes = nodes.counts();
            let largest = sizes.values().max().unwrap_or(&0);
            sizes.values().sum::<usize>() - largest + group.outside >= group.needed
        };
        let mut groups = self.endangered(member, node);
        groups.find(is_safe_now).map(|group| group.loss)
    }

    /// The groups of a member that would not survive the failure of a node that it shares.
    fn endangered(&self, member: &PodName, node: &NodeName) -> impl Iterator<Item = &Group<'a>> {
        let is_shared = !self.neighbours(member, node).is_empty();
        let groups = if is_shared { &self.groups[..] } else { &[] };
        groups.iter().filter(move |group| {
            if !group.members.contains(&member) {
                return false;
            }
            let others = group.members.iter().filter(|other| **other != member);
            let (together, apart): (Vec<_>, Vec<_>) = others
                .filter_map(|other| self.nodes.get(*other))
                .partition(|own| *own == node);
            !together.is_empty() && apart.len() + group.outside < group.needed
        })
    }
}

impl<'a> Group<'a> {
    fn of_part(topology: &'a Topology, part: &'a Part) -> Option<Self> {
        let mut members = Vec::new();
        let mut outside = 0;
        for copy in &part.copies {
            match &copy.pod {
                Some(pod) => members.push(pod),
                None if copy.state == CopyState::InSync => outside += 1,
                None => {}
            }
        }
        let (loss, needed) = match part.needs {
            Needs::Quorum => (Loss::Quorum, part.copies.len() / 2 + 1),
            Needs::Copy => (Loss::EveryCopy, 1),
            // The replicas of a shard are named after their primary.
            Needs::Replica => {
                let name = part.name.as_deref()?;
                let mut pods = topology.members.iter().map(|member| &member.pod);
                members.push(pods.find(|pod| pod.as_str() == name)?);
                (Loss::EveryCopy, 1)
            }
            Needs::Writable(..) | Needs::Confirmations(_) => return None,
        };
        Some(Self {
            loss,
            members,
            outside,
            needed,
        })
    }

    /// All members with data. Whatever the engine is, they have every copy.
    fn of_all(topology: &Topology, members: impl Iterator<Item = &'a PodName>) -> Self {
        let has_data = |pod: &&PodName| {
            let member = topology.member(pod);
            member.is_none_or(|member| member.stores_data != Known::Value(false))
        };
        Self {
            loss: Loss::EveryCopy,
            members: members.filter(has_data).collect(),
            outside: usize::from(topology.upstream.is_some()),
            needed: 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::PartCopy;

    /// The new loss if the last member moves to node `to`. Each letter of `nodes` is the node of
    /// one member, and a dash is a lost member.
    fn new_loss(nodes: &str, to: &str, are_voters: bool) -> Option<Loss> {
        let pods = (0..nodes.len()).map(|ordinal| PodName(format!("db-{ordinal}")));
        let pods = pods.collect_vec();
        let nodes = nodes.chars().map(|node| NodeName(node.to_string()));
        let nodes = nodes.collect_vec();
        let mut topology = Topology::unknown([], "");
        if are_voters {
            let votes = pods
                .iter()
                .map(|pod| PartCopy::new(Some(pod.clone()), true));
            topology.parts.push(Part::voters("voter", votes));
        }
        let placed = nodes.iter().map(|node| (node.0 != "-").then_some(node));
        let placement = Placement::new(&topology, pods.iter().zip(placed));
        placement.new_loss_with(&pods[pods.len() - 1], &to.into())
    }

    #[test]
    fn only_a_move_that_makes_one_node_indispensable_is_a_new_loss() {
        for (nodes, to, of_voters, of_replicas) in [
            ("abc", "d", None, None),
            ("abc", "a", Some(Loss::Quorum), None),
            ("abb", "a", None, None),
            ("aab", "a", Some(Loss::EveryCopy), Some(Loss::EveryCopy)),
            ("ab", "a", Some(Loss::EveryCopy), Some(Loss::EveryCopy)),
            ("ab-", "a", None, None),
            ("a-", "a", None, None),
            ("a-b", "a", Some(Loss::EveryCopy), Some(Loss::EveryCopy)),
            ("abcde", "a", None, None),
            ("aabcd", "a", Some(Loss::Quorum), None),
            ("abcd", "a", Some(Loss::Quorum), None),
        ] {
            assert_eq!(new_loss(nodes, to, true), of_voters, "{nodes} {to}");
            assert_eq!(new_loss(nodes, to, false), of_replicas, "{nodes} {to}");
        }
    }
}
