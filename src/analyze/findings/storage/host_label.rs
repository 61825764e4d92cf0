//! A volume that selects an existing node by its name in the host name label, which has another
//! value there.

use crate::analyze::facts::context::{ClaimContext, SetContext};
use crate::model::{Change, Code, Finding, HOSTNAME_LABEL, Node, Repinning, Severity, Volume};
use crate::phrase::is_plain;

pub(super) fn check(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    volume: &Volume,
) -> Option<Finding> {
    let (term, expression) = volume
        .node_terms
        .iter()
        .enumerate()
        .find_map(|(at, term)| {
            let mut labels = term.labels.iter();
            Some((at, labels.position(|label| label.key == HOSTNAME_LABEL)?))
        })?;
    let name = pvc.reach.node()?;
    let label = host_name(context.index.node(name)?);
    if label == Some(name) {
        return None;
    }

    let shown = label.unwrap_or("no such label");
    let predicate = "has a volume that matches no node";
    let mut finding = Finding::new(
        Severity::Critical,
        Code::VolumeLabelDiffers,
        &pvc.name,
        predicate,
    )
    .evidence(format!(
        "it requires {HOSTNAME_LABEL}={name}, but node/{name} has {shown}"
    ))
    .why("the node and the data exist, but the scheduler compares the label");

    // With the value of several nodes, the pod could start on one that lacks the data.
    let nodes_with_label = context
        .index
        .nodes()
        .filter(|node| host_name(node) == label);
    if let Some(value) = label
        && is_plain(value)
        && nodes_with_label.count() == 1
    {
        let repinning = Repinning {
            volume: volume.name(),
            term,
            expression,
            value: value.to_owned(),
        };
        finding = finding.option(
            "create the PV again for that label; Retain keeps its data",
            context.change(Change::RepinVolume(repinning)),
        );
    }
    Some(finding.option(
        "change the label, unless another volume selects its value",
        None,
    ))
}

fn host_name(node: &Node) -> Option<&str> {
    node.meta.labels.get(HOSTNAME_LABEL).map(String::as_str)
}
