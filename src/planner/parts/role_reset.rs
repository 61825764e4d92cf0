//! Pod templates that may give a new pod another role than the member had, or no data.

use std::collections::BTreeMap;

use itertools::Itertools;

use crate::analyze::facts::Row;
use crate::analyze::is_for_primary;
use crate::model::{Authority, Objection, PodName, RoleVariable, Rule, Workload};
use crate::phrase::{Text, kubectl, list, text};
use crate::planner::Situation;

/// Refuses if a template sets the roles. No declaration changes that.
pub(crate) fn check_fixed_roles(situation: &Situation<'_>) -> Option<Objection> {
    let (Authority::Template(variable) | Authority::Manager(Some(variable))) =
        &situation.topology.authority
    else {
        return None;
    };
    let RoleVariable { set, name } = variable;
    Some(Rule::RoleKept.permanent(format!("{name} in statefulset/{set} sets the role")))
}

/// The member that starts as the primary if the templates set the roles.
pub(crate) fn template_primary(situation: &Situation<'_>) -> Option<PodName> {
    situation
        .statefulsets()
        .map(|set| set.pod_name(set.first_ordinal))
        .filter(|first| !has_template_of_replicas(situation, first))
        .exactly_one()
        .ok()
}

/// Refuses unless the roles of these members are known to last. Many start scripts set them by
/// ordinal, and cannot be read.
pub(crate) fn check_roles_last<'m>(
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

/// Refuses to give the primary a new pod from a template that was made for replicas. A restart and
/// an exchange both create such a pod.
pub(crate) fn check_template_of_primary(
    situation: &Situation<'_>,
    primary: &PodName,
) -> Option<Objection> {
    let set = situation.set_of(primary.as_str());
    if set.keeps_role() || !has_template_of_replicas(situation, primary) {
        return None;
    }
    let why = start_script(situation, set)
        .unwrap_or_else(|| "its template may be that of the replicas".to_owned());
    Some(role_may_change(primary, &why).fix(declare_hint(set)))
}

pub(crate) fn role_may_change(member: &PodName, why: &str) -> Objection {
    Rule::RoleReset.permanent(format!(
        "{member} may restart without its role, data or clients: {why}"
    ))
}

/// Whether another StatefulSet than that of the primary may have been made for this role.
pub(crate) fn has_template_of_replicas(situation: &Situation<'_>, primary: &PodName) -> bool {
    let own = situation.set_of(primary.as_str());
    let is_made_for_primary = |other: &Workload| {
        if is_for_primary(own, other) {
            return false;
        }
        if is_for_primary(other, own) {
            return true;
        }

        // Names, labels and sizes do not differ. A replica usually needs a script that clones it,
        // and writers need a Service that stays with the StatefulSet of the primary.
        let own_script = start_script(situation, own).is_some();
        let other_script = start_script(situation, other).is_some();
        match (
            has_own_service(situation, own),
            has_own_service(situation, other),
        ) {
            (true, false) => false,
            (true, true) => own_script && !other_script,
            (false, true) => own_script || !other_script,
            (false, false) => own_script,
        }
    };
    situation
        .statefulsets()
        .any(|other| other.meta.uid != own.meta.uid && is_made_for_primary(other))
}

/// Whether a Service that may be for writes selects only the first member, by its template.
fn has_own_service(situation: &Situation<'_>, set: &Workload) -> bool {
    let route = situation.routes.to(&set.pod_name(set.first_ordinal));
    route.value().is_some_and(|route| !route.fixed.is_empty())
}

/// Describes the code of a template that runs before its server, and could set its role.
pub(crate) fn start_script(situation: &Situation<'_>, set: &Workload) -> Option<String> {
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
pub(crate) fn check_persistent(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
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

pub(crate) fn declare_hint(set: &Workload) -> Text {
    if !set.has_claims() {
        return "give each member a PVC, on which its role outlasts its pod".into();
    }
    let annotate = kubectl(
        "annotate statefulset {} -n {} kubectl-stateful.io/keeps-role=true",
        &[&set.meta.name, &set.meta.namespace],
    );
    text!(
        "if it never changes the role of an existing member, declare that once: {}",
        annotate
    )
}
