//! Init containers that may give a new pod another role than the member had.

use crate::model::PodName;
use crate::phrase::{kubectl, list};
use crate::plan::{Objection, ObjectionKind};
use crate::planner::Situation;

/// With the value `true`, this annotation of a StatefulSet declares that its init containers keep the role of a member.
const KEEPS_ROLE_ANNOTATION: &str = "kubectl-stateful.io/keeps-role";

/// Refuses if an init container can write to a volume of the database. Many set the role by ordinal, and their scripts cannot be read.
pub(in crate::planner) fn check_init_containers(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let set = situation.workload;
    let is_declared = set.meta.annotations.get(KEEPS_ROLE_ANNOTATION).is_some_and(|value| value == "true");
    if is_declared || !situation.has_manual_roles() {
        return None;
    }
    let name = situation.container(situation.pod(member)?)?;
    let container = set.template.containers.iter().find(|container| container.name == name)?;
    let is_writable = |volume: &str| {
        set.claim_templates.iter().any(|template| template.name == volume)
            || set.template.ephemeral_volumes.iter().any(|ephemeral| ephemeral.name == volume)
    };
    let is_shared = |volume: &str| is_writable(volume) && container.mounts.iter().any(|(own, _)| own == volume);
    let shared = set.template.init_mounts.iter().filter(|(_, volume)| is_shared(volume));
    let writers: Vec<String> = shared.map(|(init, volume)| format!("{init} writes to volume {volume}")).collect();
    (!writers.is_empty()).then(|| {
        let annotate = kubectl(
            "annotate statefulset {} -n {} kubectl-stateful.io/keeps-role=true",
            &[&set.meta.name, &set.meta.namespace],
        );
        Objection::new(
            "roleReset",
            ObjectionKind::Unknown,
            format!("init container {}", list(&writers)),
            "a new pod must keep the role of its member: roles that are set by ordinal return, and writes are lost",
        )
        .hint(format!("if it never changes the role of an existing member, declare that once: `{annotate}`"))
        .allow("role-reset")
    })
}
