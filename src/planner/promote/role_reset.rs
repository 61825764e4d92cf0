//! Pod templates that may give a new pod another role than the member had, or no data.

use std::collections::BTreeMap;

use crate::analyze::report::Row;
use crate::model::{PodName, Workload};
use crate::phrase::{kubectl, list};
use crate::plan::{Objection, ObjectionKind};
use crate::planner::Situation;

const KEEPS_ROLE: &str =
    "a new pod must keep the role of its member: otherwise the old roles return, and writes are lost";

/// Refuses if a template sets the roles. No declaration changes that.
pub(super) fn check_fixed_roles(situation: &Situation<'_>) -> Option<Objection> {
    situation.engine.promoter.as_ref()?;
    let (set, variable) = situation.statefulsets().find_map(|set| Some((set, set.role_variable()?)))?;
    let measured = format!("the template of {} sets the role at every start (variable {variable})", set.display());
    Some(Objection::new("fixedRoles", ObjectionKind::Permanent, measured, KEEPS_ROLE))
}

/// Refuses unless the roles of these members are known to last. Many start scripts set them by ordinal, and cannot be read.
pub(super) fn check_roles_last<'m>(
    situation: &Situation<'_>,
    members: impl IntoIterator<Item = &'m PodName>,
) -> Vec<Objection> {
    let sets: BTreeMap<_, _> =
        members.into_iter().map(|member| situation.set_of(member.as_str())).map(|set| (&set.meta.name, set)).collect();
    let objection = |set: &&Workload| {
        let several = (sets.len() > 1).then(|| "the members are in different StatefulSets".to_owned());
        let why = start_script(situation, set).or(several)?;
        let measured = format!("the template of {} may set a role: {why}", set.display());
        Some(Objection::new("roleReset", ObjectionKind::Unknown, measured, KEEPS_ROLE).hint(declare_hint(set)))
    };
    sets.values().filter(|set| situation.has_manual_roles() && !set.keeps_role()).filter_map(objection).collect()
}

/// Describes the code of a template that runs before its server, and could set its role.
pub(in crate::planner) fn start_script(situation: &Situation<'_>, set: &Workload) -> Option<String> {
    let mut pods = set.ordinals().filter_map(|ordinal| situation.pod(&set.pod_name(ordinal)));
    let server = pods.find_map(|pod| situation.container(pod))?;
    let writers = set.init_writers(&server);
    if !writers.is_empty() {
        return Some(format!("init container {}", list(&writers)));
    }
    let has_command = set.template.containers.iter().any(|one| one.name == server && !one.uses_image_entrypoint);
    has_command.then(|| format!("container {server} has its own command"))
}

/// Refuses to promote a member without PVCs while another one has some.
pub(in crate::planner) fn check_persistent(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let has_claims = |row: &Row| !row.claims.is_empty();
    let rows = || situation.report.rows.iter();
    (rows().any(has_claims) && rows().any(|row| row.pod == *member && !has_claims(row))).then(|| {
        let measured = format!("{member} has no PVC");
        Objection::new("noClaim", ObjectionKind::Permanent, measured, "the data of the primary must survive its pod")
            .allow("empty-primary")
    })
}

pub(in crate::planner) fn declare_hint(set: &Workload) -> String {
    let annotate = kubectl(
        "annotate statefulset {} -n {} kubectl-stateful.io/keeps-role=true",
        &[&set.meta.name, &set.meta.namespace],
    );
    format!("if it never changes the role of an existing member, declare that once: `{annotate}`")
}
