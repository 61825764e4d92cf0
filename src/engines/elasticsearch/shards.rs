//! The copies of shards and their nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::node;
use crate::engine_api::answer::identifier;
use crate::model::{Needs, Part, PartCopy, PodName};
use crate::phrase::{count, few};

/// A row of `_cat/shards`: one copy of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct ShardCopy {
    index: String,
    shard: String,
    state: String,
    /// Name of the node; `FROM -> ADDRESS ID TO` while the copy relocates, none while it is
    /// unassigned.
    node: Option<String>,
}

impl ShardCopy {
    /// Node of the copy; while it relocates, the source.
    fn node(&self) -> Option<&str> {
        let node = self.node.as_deref()?;
        Some(node.split_once(" -> ").map_or(node, |(from, _)| from))
    }

    /// Whether the copy is active. While it relocates, the source still serves.
    fn is_active(&self) -> bool {
        matches!(self.state.as_str(), "STARTED" | "RELOCATING")
    }
}

/// The copies of all shards.
pub(super) struct Shards {
    copies: Vec<ShardCopy>,
}

impl Shards {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        Ok(Self {
            copies: node::document(Some(text))?,
        })
    }

    /// Describes the shards of a node: "4 shards, 2 relocating".
    pub(super) fn share(&self, node: &str) -> String {
        let on_node = || self.copies.iter().filter(|copy| copy.node() == Some(node));
        let relocating = on_node().filter(|copy| copy.state == "RELOCATING").count();
        let relocating = if relocating == 0 {
            String::new()
        } else {
            format!(", {relocating} relocating")
        };
        format!("{}{relocating}", count(on_node().count(), "shard"))
    }

    pub(super) fn count_on(&self, node: &str) -> usize {
        self.copies
            .iter()
            .filter(|copy| copy.node() == Some(node))
            .count()
    }

    /// Indices with more copies of a shard than `nodes`, and their number. Unassigned copies count:
    /// they need a node, too.
    pub(super) fn indices_with_more_copies_than(&self, nodes: usize) -> BTreeMap<&str, usize> {
        let mut copies: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for copy in &self.copies {
            *copies
                .entry((copy.index.as_str(), copy.shard.as_str()))
                .or_default() += 1;
        }
        let many = copies.into_iter().filter(|(_, number)| *number > nodes);
        many.map(|((index, _), number)| (index, number)).collect()
    }

    /// The shards, `index[0]`, with their copies.
    pub(super) fn parts(&self, pod_of: impl Fn(&str) -> Option<PodName>) -> Vec<Part> {
        let mut shards: BTreeMap<(&str, &str), Vec<PartCopy>> = BTreeMap::new();
        for copy in &self.copies {
            let copies = shards
                .entry((copy.index.as_str(), copy.shard.as_str()))
                .or_default();
            copies.extend(
                copy.node()
                    .map(|node| PartCopy::new(pod_of(node), copy.is_active())),
            );
        }
        let part = |((index, shard), copies)| {
            Part::data("shard", shard_name(index, shard), Needs::Copy, copies)
        };
        shards.into_iter().map(part).collect()
    }

    /// Indices that have a shard without replicas.
    pub(super) fn unreplicated_indices(&self) -> Vec<&str> {
        let mut copies: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for copy in &self.copies {
            *copies
                .entry((copy.index.as_str(), copy.shard.as_str()))
                .or_default() += 1;
        }
        let single = copies
            .iter()
            .filter(|(_, number)| **number == 1)
            .map(|((index, _), _)| *index);
        single.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Shards without an active copy.
    pub(super) fn unavailable(&self) -> Vec<String> {
        let mut is_active: BTreeMap<(&str, &str), bool> = BTreeMap::new();
        for copy in &self.copies {
            *is_active
                .entry((copy.index.as_str(), copy.shard.as_str()))
                .or_default() |= copy.is_active();
        }
        is_active
            .iter()
            .filter(|(_, is_active)| !**is_active)
            .map(|((index, shard), _)| shard_name(index, shard))
            .collect()
    }

    /// Returns "; no active copy of a[0]", or an empty string.
    pub(super) fn describe_unavailable(&self) -> String {
        let lost = self.unavailable();
        if lost.is_empty() {
            String::new()
        } else {
            format!("; no active copy of {}", few(&lost))
        }
    }
}

fn shard_name(index: &str, shard: &str) -> String {
    format!("{}[{}]", identifier(index), identifier(shard))
}
