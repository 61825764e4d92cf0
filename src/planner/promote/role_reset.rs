//! Pod templates that may give a new pod another role than the member had, or no data.

use std::collections::BTreeMap;

use crate::analyze::facts::Row;
use crate::model::{Authority, Objection, PodName, RoleVariable, Rule, Workload};
use crate::phrase::{Text, kubectl, list, text};
use crate::planner::Situation;

/// Refuses if a template sets the roles. No declaration changes that.
pub(super) fn check_fixed_roles(situation: &Situation<'_>) -> Option<Objection> {
    let (Authority::Template(variable) | Authority::Manager(Some(variable))) =
        &situation.topology.authority
    else {
        return None;
    };
    let RoleVariable { set, name } = variable;
    Some(Rule::RoleKept.permanent(format!(
        "the template of statefulset/{set} sets the role at every start (variable {name})"
    )))
}

/// Refuses unless the roles of these members are known to last. Many start scripts set them by
/// ordinal, and cannot be read.
pub(super) fn check_roles_last<'m>(
    situation: &Situation<'_>,
    members: impl IntoIterator<Item = &'m PodName>,
) -> Vec<Objection> {
    let sets: BTreeMap<_, _> = members
        .into_iter()
        .map(|member| situation.set_of(member.as_str()))
        .map(|set| (&set.meta.name, set))
        .collect();
    let objection = |set: &&Workload| {
        let several =
            (sets.len() > 1).then(|| "the members are in different StatefulSets".to_owned());
        let why = start_script(situation, set).or(several)?;
        let reason = format!("the template of {} may set a role: {why}", set.display());
        Some(Rule::RoleUndeclared.unknown(reason).fix(declare_hint(set)))
    };
    sets.values()
        .filter(|set| situation.topology.has_manual_roles() && !set.keeps_role())
        .filter_map(objection)
        .collect()
}

/// Describes the code of a template that runs before its server, and could set its role.
pub(in crate::planner) fn start_script(
    situation: &Situation<'_>,
    set: &Workload,
) -> Option<String> {
    let mut pods = set
        .ordinals()
        .filter_map(|ordinal| situation.pod(&set.pod_name(ordinal)));
    let server = pods.find_map(|pod| situation.container(pod))?;
    let writers = set.init_writers(&server);
    if !writers.is_empty() {
        return Some(format!("init container {}", list(&writers)));
    }
    let has_command = set
        .template
        .containers
        .iter()
        .any(|container| container.name == server && !container.uses_image_entrypoint);
    has_command.then(|| format!("container {server} has its own command"))
}

/// Refuses to promote a member without PVCs while another one has some.
pub(in crate::planner) fn check_persistent(
    situation: &Situation<'_>,
    member: &PodName,
) -> Option<Objection> {
    let has_claims = |row: &Row| !row.claims.is_empty();
    let rows = &situation.database.rows;
    let own = situation.row_of(member)?;
    if has_claims(own) || !rows.iter().any(has_claims) {
        return None;
    }
    Some(
        Rule::EmptyPrimary
            .permanent(format!("{member} has no PVC"))
            .requirement("the data of the primary must survive its pod"),
    )
}

pub(in crate::planner) fn declare_hint(set: &Workload) -> Text {
    let annotate = kubectl(
        "annotate statefulset {} -n {} kubectl-stateful.io/keeps-role=true",
        &[&set.meta.name, &set.meta.namespace],
    );
    text!(
        "if it never changes the role of an existing member, declare that once: {}",
        annotate
    )
}
