//! Keeps the pods in each Service, PDB and NetworkPolicy while their labels change.

use std::collections::BTreeSet;

use super::Recreate;
use crate::model::{Labels, Manifests, Objection, Rule, Selector, relabelled};
use crate::phrase::few;
use crate::plan::{BRIDGE_LABEL, FieldChange, Reselection, SelectorKind, SelectorPlace};
use crate::planner::Situation;

/// A pod of the namespace, with its labels at each stage.
struct Labelled<'a> {
    name: &'a str,
    is_member: bool,
    before: Labels,
    after: Labels,
}

/// Finds the selectors that would lose a member, and what they must be instead.
pub(super) fn follow(
    situation: &Situation<'_>,
    request: &Recreate<'_>,
    change: &FieldChange,
) -> (Vec<Reselection>, Vec<Objection>) {
    let set = situation.workload;
    let mut pods = Vec::new();
    for (name, labels) in &request.namespace.pods {
        let is_member = set.ordinal_of(name).is_some();
        let (mut before, mut after) = (labels.clone(), labels.clone());
        if is_member {
            before.insert(BRIDGE_LABEL.to_owned(), set.meta.uid.to_string());
            after = relabelled(&before, &change.former_labels, &change.labels);
        }
        pods.push(Labelled {
            name,
            is_member,
            before,
            after,
        });
    }

    let mut objections = Vec::from_iter(check_adoption(&pods, &request.new.selector));
    let mut reselections = Vec::new();
    for (place, before) in &request.namespace.selectors {
        let loses = |pod: &Labelled<'_>| before.matches(&pod.before) && !before.matches(&pod.after);
        if !pods.iter().any(loses) {
            continue;
        }
        match reselect(place, before, &pods, request, change, set.meta.uid.as_str()) {
            Ok(reselection) => reselections.push(reselection),
            Err(objection) => objections.push(*objection),
        }
    }
    objections.dedup();
    (reselections, objections)
}

/// A label that differs from pod to pod stays, and may be in the new selector.
fn check_adoption(pods: &[Labelled<'_>], selector: &Selector) -> Option<Objection> {
    let lost = pods
        .iter()
        .find(|pod| pod.is_member && !selector.matches(&pod.after))?;
    let reason = format!(
        "{} has a label of its own that the new selector excludes",
        lost.name
    );
    Some(
        Rule::Owner
            .permanent(reason)
            .requirement("the new StatefulSet must adopt every pod")
            .fix("remove that label from the pod, or from the selector"),
    )
}

fn reselect(
    place: &SelectorPlace,
    before: &Selector,
    pods: &[Labelled<'_>],
    request: &Recreate<'_>,
    change: &FieldChange,
    bridge: &str,
) -> Result<Reselection, Box<Objection>> {
    let select = |selector: &Selector, labels: for<'p> fn(&'p Labelled<'_>) -> &'p Labels| {
        let selected = pods.iter().filter(|pod| selector.matches(labels(pod)));
        selected.map(|pod| pod.name).collect::<BTreeSet<_>>()
    };
    let selected = select(before, |pod| &pod.before);
    let suits_after = |selector: &Selector| {
        !selector.is_empty() && select(selector, |pod| &pod.after) == selected
    };
    let suits_both = |selector: &Selector| {
        suits_after(selector) && select(selector, |pod| &pod.before) == selected
    };

    let mut widened = before.clone();
    widened
        .labels
        .retain(|key, _| !change.labels.contains_key(key));
    widened
        .expressions
        .retain(|one| !change.labels.contains_key(&one.key));
    let mut bridged = widened.clone();
    bridged
        .labels
        .insert(BRIDGE_LABEL.to_owned(), bridge.to_owned());
    let mut narrowed = widened.clone();
    narrowed.labels.extend(request.new.selector.labels.clone());

    // A selector of other pods too stays wider than it was, so the upgrade must have its next one.
    let may_stay_wide = is_in_manifests(request.manifests, place);
    let after = [Some(narrowed), may_stay_wide.then(|| widened.clone())];
    let after = after.into_iter().flatten().find(suits_after);
    let during = [widened, bridged].into_iter().find(suits_both);
    // `app in (db, cache)` also stands for pods that do not exist at the moment.
    let names_others = before.expressions.iter().any(|one| {
        change.labels.contains_key(&one.key) && (one.operator != "In" || one.values.len() > 1)
    });
    if !names_others && let Some((during, after)) = during.zip(after) {
        return Ok(Reselection {
            place: place.clone(),
            before: before.clone(),
            during,
            after,
        });
    }

    let keys = before.keys().filter(|key| change.labels.contains_key(*key));
    let reason = format!(
        "{place} selects the pods by the label {}, which changes, and no other label selects the \
         same pods",
        few(&keys.collect::<Vec<_>>())
    );
    Err(Box::new(
        Rule::Clients
            .permanent(reason)
            .requirement("no Service, PDB or NetworkPolicy may lose a pod")
            .fix(format!("let {place} select its pods by labels that stay")),
    ))
}

pub(super) fn is_in_manifests(manifests: &Manifests, place: &SelectorPlace) -> bool {
    let (objects, name) = (&manifests.objects, &place.object.name);
    match place.kind {
        SelectorKind::Service => manifests.service(name).is_some(),
        SelectorKind::Pdb => objects.pdbs.iter().any(|one| one.meta.name == *name),
        SelectorKind::NetworkPolicy => {
            let mut policies = objects.network_policies.iter();
            policies.any(|one| one.meta.name == *name)
        }
    }
}
