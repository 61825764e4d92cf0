//! The refusal of a candidate that can neither give its volumes to the primary, nor become the
//! primary in its own pod. Each of the two ways gets fixes only if they remove all its obstacles.

use itertools::Itertools;

use super::Promote;
use crate::analyze::facts::route::gives_names;
use crate::model::{Objection, ObjectionKind, PodName, Rule};
use crate::phrase::{Text, text};
use crate::planner::Situation;
use crate::planner::parts::clients::governing;
use crate::planner::parts::fixed_primary::check_other_primary;
use crate::planner::parts::gitops;

/// Combines the objections to the exchange with those to the method without one.
pub(super) fn of_both_ways(
    situation: &Situation<'_>,
    request: &Promote,
    primary: &PodName,
    candidate: &PodName,
    to_exchange: Vec<Objection>,
    in_own_pod: Vec<Objection>,
) -> Vec<Objection> {
    let mut found = request.overrides.remaining(to_exchange);
    if found.iter().any(Objection::is_final) {
        for objection in &mut found {
            objection.fix = None;
        }
    }

    let mut others = check_other_primary(situation, primary, Some(candidate));
    others.extend(in_own_pod);
    others.extend(after_new_selectors(situation, primary, request));
    let mut others = request.overrides.remaining(others);
    // Nobody needs to mend the rest then.
    if others.iter().any(Objection::is_final) {
        others.retain(Objection::is_final);
    }

    // A run that waits for the exchange must not stop because the other way is closed.
    let kind = found.iter().map(|objection| objection.kind).min();
    let reasons = others
        .iter()
        .map(|objection| &objection.reason)
        .unique()
        .join("; ");
    let mut summary = Rule::OwnPod.objection(
        kind.unwrap_or(ObjectionKind::Permanent),
        format!("{candidate} cannot become the primary in its own pod either: {reasons}"),
    );
    if !others.iter().any(Objection::is_final) {
        let mut fixes: Vec<Text> = Vec::new();
        for fix in others.iter().filter_map(remedy) {
            if !fixes.contains(&fix) {
                fixes.push(fix);
            }
        }
        summary.fix = Some(text!(
            "to need no exchange, {}",
            Text::join(&fixes, "; and ")
        ));
    }
    found.push(summary);
    found
}

/// The objections that appear only once the Services of the primary select it by its name.
fn after_new_selectors(
    situation: &Situation<'_>,
    primary: &PodName,
    request: &Promote,
) -> Vec<Objection> {
    let mut found = Vec::new();
    if let Some(route) = situation.routes.to(primary).value() {
        for service in &route.fixed {
            if gives_names(service, situation.set_of(primary.as_str()))
                || governing::keeps_selector(situation, service, primary)
            {
                continue;
            }
            if let Some(objection) = gitops::check_service_owner(service) {
                found.push(objection);
            } else if request.failover.is_none() {
                found.extend(gitops::check_helm(service));
            }
        }
    }
    found
}

fn remedy(objection: &Objection) -> Option<Text> {
    match (&objection.fix, objection.rule.allow()) {
        (Some(fix), Some(word)) => Some(text!("{} (override with --allow {word})", fix)),
        (Some(fix), None) => Some(fix.clone()),
        (None, Some(word)) => Some(text!("override with --allow {word}")),
        (None, None) => None,
    }
}
