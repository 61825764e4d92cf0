//! The node for a member that moves, and the reason against a node.

use crate::analyze::facts::Row;
use crate::analyze::facts::placement::Placement;
use crate::model::{Node, NodeName, Objection, PodName, Rule};
use crate::phrase::{Text, agree, few, list, text};
use crate::planner::Situation;

/// The present placement of a database.
pub(crate) fn of<'s>(situation: &'s Situation<'_>) -> Placement<'s> {
    let with_node = |row: &'s Row| {
        let can_run = |node: &&NodeName| {
            situation.node(node).is_some_and(Node::is_ready) && !situation.is_fenced(&row.pod)
        };
        (&row.pod, row.node.as_ref().filter(can_run))
    };
    let rows = situation.rows().filter(|row| row.wanted);
    Placement::new(&situation.topology, rows.map(with_node))
}

/// The order of the nodes for a member, the best first.
pub(crate) fn rank(
    situation: &Situation<'_>,
    placement: &Placement<'_>,
    member: &PodName,
    node: &Node,
) -> impl Ord + use<> {
    let name = node.name();
    let neighbours = placement.neighbours(member, &name);
    let has_primary = neighbours.iter().any(|pod| situation.is_primary(pod));
    let has_loss = placement.loss_with(member, &name).is_some();
    (has_loss, neighbours.len(), has_primary, name)
}

/// Refuses a move if each of the nodes that the member may get would become indispensable.
pub(crate) fn check(
    placement: &Placement<'_>,
    member: &PodName,
    nodes: &[&Node],
) -> Option<Objection> {
    let losses = nodes.iter().map(|node| {
        let loss = placement.new_loss_with(member, &node.name())?;
        Some((node.name(), loss))
    });
    let reason = match &losses.collect::<Option<Vec<_>>>()?[..] {
        [] => return None,
        [(node, loss)] => {
            let neighbours = few(&placement.neighbours(member, node));
            format!(
                "after the move, {member} would share {node} with {neighbours}, and a failure of \
                 that node would cost {loss}"
            )
        }
        [(_, loss), ..] => format!(
            "after the move, {member} would share a node with another member, and a failure of \
             that node would cost {loss}"
        ),
    };
    let fix = "use a node that has no member of this database; add or uncordon one if necessary";
    Some(Rule::Together.permanent(reason).fix(fix))
}

/// A note on the other members that run on the next node of a member.
pub(crate) fn note(placement: &Placement<'_>, member: &PodName, node: &NodeName) -> Option<Text> {
    let neighbours = placement.neighbours(member, node);
    let consequence = match (placement.loss_with(member, node), neighbours.len()) {
        (_, 0) => return None,
        (Some(loss), _) => format!("costs {loss}"),
        (None, 1) => "takes both down".to_owned(),
        (None, _) => "takes them all down".to_owned(),
    };
    let sentence = text!(
        "{} {} on {node} too: a failure of that node {consequence}",
        list(&neighbours),
        agree(neighbours.len(), "runs")
    );
    Some(sentence.essential())
}

/// A note on the nodes that the scheduler may choose, and that would become indispensable.
pub(crate) fn scheduler_note(
    placement: &Placement<'_>,
    member: &PodName,
    nodes: &[&Node],
) -> Option<Text> {
    let mut risky: Vec<NodeName> = nodes.iter().map(|node| node.name()).collect();
    risky.retain(|node| placement.new_loss_with(member, node).is_some());
    let loss = placement.new_loss_with(member, risky.first()?)?;
    (risky.len() < nodes.len()).then(|| {
        text!(
            "if the scheduler chooses one of {}, a failure of that node costs {loss}; required \
             anti-affinity in the template prevents that",
            few(&risky)
        )
    })
}
