//! Plans the replacement of a StatefulSet whose pods keep running.
//!
//! The new one has the immutable fields and the labels of the manifests, and the pod spec of the
//! old one: the new spec may need `ConfigMaps` and Secrets that only the upgrade brings.

mod restart;
mod selectors;
mod upgrade;

use jiff::Timestamp;

pub use self::upgrade::NO_ROLLBACK;
use super::restart::Restart;
use crate::analyze::diff::{SetDiff, needs_new_labels};
use crate::model::{
    Accepted, ClaimPolicy, ClaimTemplate, Labels, Manifests, Objection, Overrides, Resource, Rule,
    Selector, SetSpec, Workload, label_changes, renamed_templates,
};
use crate::phrase::{Text, list, text};
use crate::plan::{
    AppliedWhen, Effect, FieldChange, Goal, HeadlessService, OnFailure, Phase, Plan, RecreateStage,
    Recreation, ResizeEffect, Resized, Reversal, RollingRestart, RunId, SelectorPlace, Sequence,
    Step, Summary, Undo,
};
use crate::planner::parts::objections::{
    check_not_deleting, check_recreatable, check_required_reads,
};
use crate::planner::parts::owner::{self, Touched};
use crate::planner::{CONTROLLER_TIMEOUT, Refusal, Situation};

/// The request of `recreate` for one StatefulSet.
pub struct Recreate<'a> {
    pub manifests: &'a Manifests,
    /// The spec of the running StatefulSet.
    pub old_spec: &'a SetSpec,
    /// Its next version in the manifests.
    pub new: &'a Workload,
    pub new_spec: &'a SetSpec,
    pub namespace: &'a Selections,
    /// The other controllers whose selectors match the old or the new labels.
    pub competitors: &'a [String],
    pub overrides: &'a Overrides,
    pub unverified: bool,
}

/// All pods of a namespace, and all selectors for them.
#[derive(Debug, Default)]
pub struct Selections {
    /// The labels of each pod, with its name.
    pub pods: Vec<(String, Labels)>,
    pub selectors: Vec<(SelectorPlace, Selector)>,
}

/// What follows from a request that is not refused.
pub struct Decision {
    pub change: FieldChange,
    restart: Option<RollingRestart>,
    accepted: Vec<Accepted>,
    notes: Vec<Text>,
    unverified: bool,
}

/// Whether an upgrade to these manifests needs a recreation of the StatefulSet first.
pub fn is_needed(manifests: &Manifests, old: &Workload, old_spec: &SetSpec) -> bool {
    manifests
        .set(&old.meta.name)
        .is_some_and(|(new, new_spec)| {
            !old_spec.immutable_differences(new_spec).is_empty()
                || needs_new_labels(manifests, old, new)
        })
}

/// Decides what changes.
///
/// # Errors
/// If a member would lose its data, its clients or its controller.
pub fn decide(situation: &Situation<'_>, request: &Recreate<'_>) -> Result<Decision, Refusal> {
    let (old, new) = (situation.workload, request.new);
    let fields = request.old_spec.immutable_differences(request.new_spec);
    let renamed = renamed_templates(old, new);
    let mut added = template_names(new);
    added.retain(|name| {
        !template_names(old).contains(name) && !renamed.values().any(|to| to == name)
    });
    let mut change = FieldChange {
        fields: fields
            .into_iter()
            .map(|field| (field.to_owned(), request.new_spec.0[field].clone()))
            .collect(),
        former_labels: old.template.labels.clone(),
        labels: label_changes(old, new),
        renamed,
        added,
        selectors: Vec::new(),
        service: missing_service(situation, request),
    };

    let mut found = check_required_reads(situation);
    let unread = situation.snapshot.gap(Resource::Services);
    found.extend(unread.map(|gap| Rule::NotRead.unknown(gap.to_string())));
    found.extend(check_not_deleting(situation));
    found.extend(owner::check(situation, Touched::Setting("the StatefulSet")));
    found.extend(check_recreatable(situation));
    found.extend(check_competitors(request.competitors));
    found.extend(check_templates(situation, new, &change));

    let (reselections, refused) = selectors::follow(situation, request, &change);
    change.selectors = reselections;
    found.extend(refused);

    let follow_up = restart::after(situation, request, &change);
    found.extend(follow_up.objections);
    let mut accepted = request.overrides.accept(found).map_err(|objections| {
        Refusal::new(format!("{}, recreate", situation.display()), objections)
    })?;
    accepted.extend(follow_up.accepted);

    Ok(Decision {
        notes: notes(situation, request, &change),
        unverified: follow_up.rolling.is_some() && !situation.engine.is_verified,
        change,
        restart: follow_up.rolling,
        accepted,
    })
}

impl Decision {
    /// The plan for `recreation`, which has [`Self::change`].
    pub fn into_plan(
        self,
        situation: &Situation<'_>,
        recreation: &Recreation,
        (new, upgrade): (&Workload, &[SetDiff]),
        id: RunId,
        now: Timestamp,
    ) -> Plan {
        let old = situation.workload;
        let mut notes = self.notes;
        notes.push(upgrade::rollback_note(situation.snapshot, old, new));
        notes.extend(upgrade::remaining_dangers(
            upgrade,
            old,
            !self.change.renamed.is_empty(),
        ));

        let mut plan = plan(situation, recreation, id, now);
        let clients = if self.restart.is_some() {
            "the pods keep running at first; a restart by roles follows, and is shown then"
        } else {
            "the pods keep running, and stay in their Services"
        };
        clients.clone_into(&mut plan.summary.clients);
        Plan {
            part_of: self.restart.map(Sequence::Rolling),
            accepted: self.accepted,
            interim_notes: notes,
            unverified: self.unverified,
            ..plan
        }
    }
}

fn template_names(set: &Workload) -> Vec<String> {
    let templates = set.claim_templates.iter();
    templates.map(|template| template.name.clone()).collect()
}

/// Pods that restart before the upgrade need their names already.
fn missing_service(situation: &Situation<'_>, request: &Recreate<'_>) -> Option<HeadlessService> {
    let name = &request.new.service;
    let mut existing = situation.snapshot.services.iter();
    if *name == situation.workload.service || existing.any(|one| one.meta.name == *name) {
        return None;
    }
    let service = request
        .manifests
        .service(name)
        .filter(|one| one.is_headless())?;
    Some(HeadlessService {
        labels: service.meta.labels.clone(),
        selector: service.selector.clone(),
        ports: request
            .manifests
            .ports
            .get(name)
            .cloned()
            .unwrap_or_default(),
        publishes_unready: service.publish_not_ready,
    })
}

/// Refuses claim templates with which a member would lose a volume.
fn check_templates(
    situation: &Situation<'_>,
    new: &Workload,
    change: &FieldChange,
) -> Vec<Objection> {
    let old = situation.workload;
    let refuse = |reason: String| {
        Rule::Unsupported
            .permanent(reason)
            .requirement("each member must keep all its volumes")
    };
    let mut found = Vec::new();
    for name in template_names(old) {
        if !template_names(new).contains(&name) && !change.renamed.contains_key(&name) {
            let reason = format!("the manifests remove volumeClaimTemplate {name}");
            found.push(refuse(reason).fix("keep that template in the manifests"));
        }
    }
    for name in change.added.iter().chain(change.renamed.values()) {
        if let Some((_, claim)) = old.plain_claims.iter().find(|(volume, _)| volume == name) {
            let reason = format!("volumeClaimTemplate {name} would take the place of pvc/{claim}");
            found.push(refuse(reason).fix("keep that PVC in the manifests, as with existingClaim"));
        }
    }

    let claim = |name: &str| {
        let mut claims = situation.snapshot.claims.iter();
        claims.find(|claim| claim.meta.name == name)
    };
    for (from, to) in &change.renamed {
        for member in old.ordinals().map(|ordinal| old.pod_name(ordinal)) {
            let (from, to) = (format!("{from}-{member}"), format!("{to}-{member}"));
            if claim(&from).is_none_or(|one| one.phase != "Bound" || one.meta.deleting.is_some()) {
                found.push(Rule::Claim.permanent(format!("pvc/{from} is not Bound")));
            }
            if claim(&to).is_some() {
                let objection = refuse(format!("pvc/{to} exists already"));
                found.push(objection.fix("delete that PVC, if its data is not needed"));
            }
        }
    }
    found
}

fn notes(situation: &Situation<'_>, request: &Recreate<'_>, change: &FieldChange) -> Vec<Text> {
    let (old, new) = (situation.workload, request.new);
    let mut notes = Vec::new();
    let is_resized = |before: &ClaimTemplate| {
        let name = change.renamed.get(&before.name).unwrap_or(&before.name);
        let mut templates = new.claim_templates.iter();
        templates.any(|after| {
            after.name == *name
                && (after.size_bytes, &after.class) != (before.size_bytes, &before.class)
        })
    };
    if old.claim_templates.iter().any(is_resized) {
        notes
            .push("the PVCs keep their size and class; `resize` and `migrate` change those".into());
    }
    if new.service != old.service && !old.service.is_empty() {
        notes.push(text!(
            "names such as {}.{} end with the restart of their pods",
            old.pod_name(old.first_ordinal),
            old.service
        ));
    }

    let others = change.selectors.iter().map(|one| &one.place);
    let others = others.filter(|place| !selectors::is_in_manifests(request.manifests, place));
    let mut others: Vec<String> = others.map(ToString::to_string).collect();
    others.dedup();
    if !others.is_empty() {
        notes.push(text!(
            "the manifests do not have {}: put the new labels into the source, too",
            list(&others)
        ));
    }
    notes
}

/// `competitors` are the other controllers whose selectors match the pods.
pub(in crate::planner) fn check_competitors(competitors: &[String]) -> Option<Objection> {
    if competitors.is_empty() {
        return None;
    }
    let reason = format!("the selector of {} matches the pods too", list(competitors));
    Some(
        Rule::Owner
            .permanent(reason)
            .requirement("no other controller may adopt the orphaned pods or their revision"),
    )
}

/// Lists the stages that a recreation needs.
pub(in crate::planner) fn plan(
    situation: &Situation<'_>,
    recreation: &Recreation,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let effect =
        |stage| Effect::Resize(ResizeEffect::Recreate(stage, Box::new(recreation.clone())));
    let step = |stage, undo| Step::idempotent(effect(stage), undo, CONTROLLER_TIMEOUT);
    let reversal = |stage| {
        Box::new(Reversal {
            effect: effect(stage),
            applied_when: AppliedWhen::Idempotent,
            ensures: Vec::new(),
        })
    };
    let reversible = |stage, by| step(stage, Undo::Reverse(reversal(by)));
    let completing = |stage| step(stage, Undo::not_needed("it follows the new StatefulSet"));
    let none = FieldChange::default();
    let change = recreation.fields().unwrap_or(&none);

    let mut steps = Vec::new();
    if situation.workload.when_deleted == ClaimPolicy::Delete {
        steps.push(reversible(
            RecreateStage::RetainClaims,
            RecreateStage::Restore,
        ));
    }
    if !change.renamed.is_empty() || !change.added.is_empty() {
        steps.push(reversible(
            RecreateStage::CreateClaims,
            RecreateStage::DeleteClaims,
        ));
    }
    if !change.selectors.is_empty() {
        steps.push(reversible(RecreateStage::Bridge, RecreateStage::Unbridge));
    }

    let undo = Undo::PointOfNoReturn {
        by: reversal(RecreateStage::Restore),
        why: match recreation.fields() {
            Some(_) => "`recreate` with the former manifests returns to the old fields",
            None => "`resize` or `migrate` changes the volumes and the template again",
        }
        .into(),
    };
    steps.push(step(RecreateStage::Replace, undo));
    if !change.labels.is_empty() {
        steps.push(completing(RecreateStage::Relabel));
    }
    if !change.selectors.is_empty() {
        steps.push(completing(RecreateStage::Reselect));
    }
    if change.service.is_some() {
        steps.push(completing(RecreateStage::CreateService));
    }
    if !change.renamed.is_empty() {
        steps.push(completing(RecreateStage::MoveVolumes));
    }
    let undo = Undo::not_needed("the settings were temporary");
    steps.push(step(RecreateStage::Restore, undo));

    Plan {
        summary: Summary::of_result("for about a second, a pod that fails is not replaced"),
        // The first check of the undo refuses if the StatefulSet is deleted.
        phases: vec![Phase {
            on_failure: OnFailure::RollBack,
            ..Phase::of(steps)
        }],
        ..situation.plan(id, now, Goal::Resize(Resized::Template), Vec::new())
    }
}

/// Plans the recreation of the StatefulSet. `competitors` are the other controllers whose selectors
/// match its pods.
///
/// # Errors
/// If there are any.
pub fn plan_recreation(
    situation: &Situation<'_>,
    restart: &Restart,
    recreation: &Recreation,
    competitors: &[String],
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Objection> {
    if let Some(objection) = check_competitors(competitors) {
        return Err(objection.fix("--only-pvcs changes the volumes without the template"));
    }
    let plan = plan(situation, recreation, id, now);
    Ok(plan.with_step_timeout(restart.rolling.step_timeout))
}
