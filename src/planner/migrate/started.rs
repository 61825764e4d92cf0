//! Whether a member has started with its new volumes.

use crate::model::{Claim, NodeName, PodName, Resource};
use crate::plan::{ObjectRef, Verdict};
use crate::planner::Situation;

/// Whether a member is scheduled on a node with new volumes.
pub(in crate::planner) fn is_scheduled_on(
    situation: &Situation<'_>,
    name: &PodName,
    to: Option<&NodeName>,
    before: &[ObjectRef],
) -> Verdict {
    for resource in [Resource::Pods, Resource::Claims] {
        if let Some(gap) = situation.snapshot.gap(resource) {
            return Verdict::unknown(gap.to_string());
        }
    }
    let namespace = &situation.workload.meta.namespace;
    for claim_ref in before {
        let has_name = |claim: &&Claim| claim.meta.namespace == *namespace && claim.meta.name == claim_ref.name;
        match situation.snapshot.claims.iter().find(has_name) {
            // A terminating PVC is `Lost` once its volume is reserved for the next one.
            Some(claim)
                if claim.meta.uid != claim_ref.uid && (claim.phase == "Bound" || claim.meta.deleting.is_some()) => {}
            Some(_) | None => {
                return Verdict::not_yet(format!("pvc/{} is not bound to its new volume yet", claim_ref.name));
            }
        }
    }
    match situation.pod(name).map(|pod| (&pod.node, to)) {
        Some((Some(node), Some(to))) if node != to => {
            Verdict::broken(format!("{name} is not on {to} but on another node"))
        }
        Some((Some(_), _)) => Verdict::Holds,
        Some((None, _)) => Verdict::not_yet(format!("{name} is not scheduled yet")),
        None => Verdict::not_yet(format!("{name} is not created yet")),
    }
}

/// Whether it is also ready.
pub(in crate::planner) fn runs_on(
    situation: &Situation<'_>,
    name: &PodName,
    to: Option<&NodeName>,
    before: &[ObjectRef],
) -> Verdict {
    let starting = situation.pod(name).filter(|pod| !pod.is_ready()).and_then(|pod| pod.node.as_ref());
    let is_ready = starting.map_or(Verdict::Holds, |node| Verdict::not_yet(format!("{name} is starting on {node}")));
    is_scheduled_on(situation, name, to, before).and(is_ready)
}
