//! The restart after a recreation. A pod gets another DNS name or other PVCs only when it is
//! created.

use super::Recreate;
use crate::model::{Accepted, Answer, Objection, Rule, UpdateStrategy, Workload, new_labels};
use crate::plan::{FieldChange, RestartKind, RollingRestart};
use crate::planner::Situation;
use crate::planner::operations::restart::{Restart, outline, select_pods};
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::verified::unverified_objection;

const KEEP_NAMES: &str = "the members must find each other after their restart";

/// The restart that follows a recreation, if any, and the reasons against both.
#[derive(Default)]
pub(super) struct FollowUp {
    pub(super) rolling: Option<RollingRestart>,
    pub(super) objections: Vec<Objection>,
    /// The objections to the restart that are overridden.
    pub(super) accepted: Vec<Accepted>,
}

/// Checks the restart in advance, so that a recreation is not left without it.
pub(super) fn after(
    situation: &Situation<'_>,
    request: &Recreate<'_>,
    change: &FieldChange,
) -> FollowUp {
    let set = situation.workload;
    let changes_volumes = !change.renamed.is_empty() || !change.added.is_empty();
    let changes_names = request.new.service != set.service;
    let mut rolling = select_pods(situation, RestartKind::Database, None, None);
    rolling.pods.retain(|pod| set.has_member(&pod.name));
    if rolling.pods.is_empty() || !changes_volumes && !changes_names {
        return FollowUp::default();
    }

    if changes_names && let Some(objection) = check_names(situation, request) {
        // The pods must not keep their old PVCs, so there is no plan without the restart.
        let objection = if changes_volumes {
            objection.under(Rule::HostNames).requirement(KEEP_NAMES)
        } else {
            objection
        };
        return FollowUp {
            objections: vec![objection],
            ..FollowUp::default()
        };
    }

    if !changes_volumes && situation.is_alone() && restarts_in_upgrade(set, request) {
        return FollowUp::default();
    }

    let mut follow_up = FollowUp::default();
    let restart = Restart {
        rolling: rolling.clone(),
        overrides: request.overrides.clone(),
    };
    match outline(situation, &restart) {
        Ok(schedule) => follow_up.accepted = schedule.accepted,
        // The recreation may be what the members wait for, after a rejected upgrade.
        Err(refusal) => {
            follow_up.objections = refusal.objections;
            follow_up
                .objections
                .retain(|one| changes_volumes || one.is_lasting());
        }
    }
    if !situation.engine.is_verified && !request.unverified {
        follow_up
            .objections
            .push(unverified_objection(situation.engine));
    }

    // Its mounts get other names, so the template gets another revision.
    if !change.renamed.is_empty() {
        rolling.kind = RestartKind::Rollout;
    }
    follow_up.rolling = Some(rolling);
    follow_up
}

/// An only member is down for each restart, so it does not get two.
fn restarts_in_upgrade(set: &Workload, request: &Recreate<'_>) -> bool {
    let recreated = request.old_spec.with_labels(&new_labels(set, request.new));
    request.new.update != UpdateStrategy::OnDelete
        && !set.is_rollout_frozen()
        && !recreated.template_differences(request.new_spec).is_empty()
}

/// Refuses a restart after which the members would still look for each other under their old names.
fn check_names(situation: &Situation<'_>, request: &Recreate<'_>) -> Option<Objection> {
    let set = situation.workload;
    let service = &set.service;
    if service.is_empty() {
        return None;
    }
    let template = request.old_spec.0["template"].to_string();
    // The end of a pod's name, or of a variable with that name.
    let mut ends = ('0'..='9').chain('A'..='Z').chain([')', '}']);
    let is_in_template = ends.any(|end| has_name(&template, &format!("{end}.{service}")));
    let is_in_answers = situation.snapshot.probes.iter().any(|output| {
        let Answer::Ended { stdout, .. } = &output.answer else {
            return false;
        };
        let mut members = set.ordinals().map(|ordinal| set.pod_name(ordinal));
        members.any(|member| has_name(stdout, &format!("{member}.{service}")))
    });
    if !is_in_template && !is_in_answers {
        return None;
    }

    let keep = format!("keep serviceName {service} in the manifests");
    let reason = format!(
        "the members know each other by names such as {}.{service}",
        set.pod_name(set.first_ordinal)
    );
    let engine = situation.engine;
    let is_replicated_by_name = !situation.topology.has_manual_roles() && is_in_answers;
    if !engine.is_generic() && (engine.promoter.is_none() || is_replicated_by_name) {
        return Some(
            Rule::HostNames
                .permanent(reason)
                .requirement(KEEP_NAMES)
                .fix(keep),
        );
    }

    // A switchover gives all replicas the new name of the new primary.
    let mut primaries = situation.topology.primaries();
    let switches_over = primaries.next().is_some_and(|primary| {
        why_primary_stays(situation, &primary.pod, request.overrides).is_none()
    });
    if situation.is_alone() || switches_over && !is_in_template {
        return None;
    }
    Some(Rule::OldNames.permanent(reason).fix(keep))
}

/// Whether a text has a DNS name, and not only the start of a longer one.
fn has_name(text: &str, name: &str) -> bool {
    let continues = |next: char| next.is_ascii_alphanumeric() || next == '-';
    text.match_indices(name)
        .any(|(at, _)| !text[at + name.len()..].starts_with(continues))
}
