//! Pod templates that may give a new pod another role than the member had, or no data.

use std::collections::BTreeMap;

use crate::analyze::report::Row;
use crate::model::{PodName, Workload};
use crate::phrase::{kubectl, list};
use crate::plan::{Objection, ObjectionKind};
use crate::planner::Situation;

/// Refuses if an init container can write to a volume of the database. Many set the role by ordinal, and their scripts cannot be read.
pub(in crate::planner) fn check_init_containers(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let set = situation.set_of(member.as_str());
    if set.keeps_role() || !situation.has_manual_roles() {
        return None;
    }
    let writers = set.init_writers(&situation.container(situation.pod(member)?)?);
    (!writers.is_empty()).then(|| {
        Objection::new(
            "roleReset",
            ObjectionKind::Unknown,
            format!("init container {}", list(&writers)),
            "a new pod must keep the role of its member: roles that are set by ordinal return, and writes are lost",
        )
        .hint(declare_hint(set))
        .allow("role-reset")
    })
}

/// Refuses to move the primary role between the StatefulSets of these members. Separate templates usually set different roles.
pub(in crate::planner) fn check_templates<'m>(
    situation: &Situation<'_>,
    members: impl IntoIterator<Item = &'m PodName>,
) -> Vec<Objection> {
    let sets: BTreeMap<_, _> =
        members.into_iter().map(|member| situation.set_of(member.as_str())).map(|set| (&set.meta.name, set)).collect();
    if sets.len() < 2 || !situation.has_manual_roles() {
        return Vec::new();
    }
    let objection = |set: &Workload| {
        let measured =
            format!("the members are in different StatefulSets, and the template of {} may set a role", set.display());
        let rule = "a new pod must keep the role of its member: otherwise the old roles return, and writes are lost";
        Objection::new("roleReset", ObjectionKind::Unknown, measured, rule).hint(declare_hint(set)).allow("role-reset")
    };
    sets.into_values().filter(|set| !set.keeps_role()).map(objection).collect()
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
