//! Members whose next pod may start empty, because nothing pins their hostPath PV.

use crate::analyze::facts::context::SetContext;
use crate::analyze::facts::unpinned::pin;
use crate::model::{Code, Finding, Severity, Subject, Volume};

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let rules = &context.workload.template.scheduling;
    for ordinal in context.desired_ordinals() {
        // For a node that is down, its own finding tells where the data is.
        let Some(node) = ordinal.node.filter(|node| node.is_ready()) else {
            continue;
        };
        let volumes: Vec<&Volume> = ordinal.claims.iter().filter_map(|pvc| pvc.volume).collect();
        for volume in context.index.nodes.left_behind(rules, &volumes) {
            let member = &ordinal.name;
            let finding = Finding::new(
                Severity::Warning,
                Code::VolumeUnpinned,
                Subject::Volume(volume.meta.name.as_str().into()),
                "is a hostPath directory that is not pinned to its node",
            )
            .why(format!(
                "if {member} gets another node, it starts empty, and reports no error"
            ));
            findings.push(match pin(volume, node) {
                Some(command) => finding.option(
                    format!("if {member} has its data now, pin it to {}", node.meta.name),
                    command,
                ),
                None => finding,
            });
        }
    }
}
