//! Checks of a node.

use crate::model::{Node, Resource, Verdict};
use crate::plan::{NodeIs, ObjectRef, RequiredReads};
use crate::planner::Situation;
use crate::planner::operations::migrate::{check_node_stable, is_unreachable};

pub(super) fn describe(ObjectRef { name, .. }: &ObjectRef, is: &NodeIs) -> String {
    let state = match is {
        NodeIs::Cordoned(true) => "is cordoned",
        NodeIs::Cordoned(false) => "is not cordoned",
        NodeIs::Stable => "has been Ready for a minute",
        NodeIs::SilentSince(_) => "sends no heartbeats",
        NodeIs::OutOfService(true) => "has the out-of-service taint",
        NodeIs::OutOfService(false) => "has no out-of-service taint",
    };
    format!("node/{name} {state}")
}

pub(super) fn reads(is: &NodeIs) -> RequiredReads {
    if let NodeIs::SilentSince(_) = is {
        // Heartbeats are read together with the attachments.
        return RequiredReads {
            everything: true,
            attachments: true,
            ..RequiredReads::default()
        };
    }
    RequiredReads {
        every_node: true,
        ..RequiredReads::default()
    }
}

pub(super) fn judge(situation: &Situation<'_>, node: &ObjectRef, is: &NodeIs) -> Verdict {
    let differs = |found: NodeIs| (found != *is).then(|| describe(node, &found));
    match is {
        NodeIs::Cordoned(_) => judge_existing(situation, node, |found| {
            differs(NodeIs::Cordoned(found.unschedulable))
        }),
        NodeIs::OutOfService(_) => judge_existing(situation, node, |found| {
            differs(NodeIs::OutOfService(found.is_out_of_service()))
        }),
        NodeIs::Stable => Verdict::from_iter(check_node_stable(situation, &node.uid)),
        NodeIs::SilentSince(since) => is_unreachable(situation, node, *since),
    }
}

fn judge_existing(
    situation: &Situation<'_>,
    node: &ObjectRef,
    problem: impl Fn(&Node) -> Option<String>,
) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Nodes) {
        return Verdict::unknown(gap.to_string());
    }
    match situation
        .snapshot
        .nodes
        .iter()
        .find(|found| found.meta.uid == node.uid)
    {
        None => Verdict::not_yet(format!("node/{} no longer exists", node.name)),
        Some(found) => problem(found).map_or(Verdict::Passes, Verdict::not_yet),
    }
}
