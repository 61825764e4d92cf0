//! Plans larger volumes, and another `volumeClaimTemplate`.
//!
//! A change of the volumes is a rolling restart with two more actions: the expansion of the PVCs
//! first, and the recreation of the StatefulSet last.

mod expansion;
mod fit;

use super::{Action, Restart, Schedule};
use crate::analyze::template_advice;
use crate::model::{Claim, Objection, PodName, Rule};
use crate::phrase::{Text, few, kubectl, list, quantity, text};
use crate::plan::{RestartKind, StorageChange};
use crate::planner::Situation;
use crate::planner::parts::objections::{
    check_not_deleting, check_recreatable, check_required_reads,
};
use crate::planner::parts::owner::{self, Touched};
pub(in crate::planner) use expansion::{has_grown, is_expanded, needs_remount, plan_expansion};
pub(in crate::planner) use fit::own_usage;
pub use fit::{check_fit, usage_probe};

/// For each template that the change applies to, whether it has the new class and size.
fn templates_met(situation: &Situation<'_>, storage: &StorageChange) -> Vec<bool> {
    let templates = situation.workload.claim_templates.iter();
    templates
        .filter(|template| storage.volume.covers(&template.name))
        .map(|template| {
            storage.volume.is_met(
                template.size_bytes,
                template.class.as_ref(),
                &template.access_modes,
            )
        })
        .collect()
}

fn is_template_outdated(situation: &Situation<'_>, storage: &StorageChange) -> bool {
    templates_met(situation, storage).contains(&false)
}

/// The PVCs of an ordinal that the change applies to.
fn claims_of<'a>(
    situation: &Situation<'a>,
    storage: &StorageChange,
    member: &PodName,
) -> Vec<&'a Claim> {
    let set = situation.set_of(member.as_str());
    if set.name() != storage.set {
        return Vec::new();
    }
    let own = set.claims_of(member).into_iter();
    own.filter(|(volume, _)| storage.volume.covers(volume))
        .filter_map(|(_, name)| situation.snapshot.claim_named(set, &name))
        .collect()
}

fn orphaned_claims<'a>(situation: &Situation<'a>, storage: &StorageChange) -> Vec<&'a Claim> {
    let stopped = situation.snapshot.stopped_members(situation.workload);
    let claims = stopped
        .iter()
        .flat_map(|member| claims_of(situation, storage, member));
    claims.collect()
}

/// The members of the StatefulSet: ready replicas first, from the highest ordinal.
pub(in crate::planner) fn members(situation: &Situation<'_>) -> Vec<PodName> {
    let set = situation.workload;
    let mut members: Vec<PodName> = set
        .ordinals()
        .rev()
        .map(|ordinal| set.pod_name(ordinal))
        .collect();
    members.sort_by_key(|member| {
        (
            situation.is_primary(member),
            !situation
                .pod(member)
                .is_some_and(crate::model::Pod::is_ready),
        )
    });
    members
}

fn is_changed(storage: &StorageChange, claim: &Claim) -> bool {
    storage.volume.is_met(
        claim.requested_bytes.min(claim.capacity_bytes),
        claim.class.as_ref(),
        &claim.access_modes,
    )
}

/// Whether the volume of a member still has its old class or size.
pub(in crate::planner) fn needs_copy(
    situation: &Situation<'_>,
    storage: &StorageChange,
    member: &PodName,
) -> bool {
    let claims = claims_of(situation, storage, member);
    claims.iter().any(|claim| !is_changed(storage, claim))
}

/// The PVCs of the template that do not have the new class and size, orphaned ones included.
fn unchanged_claims(situation: &Situation<'_>, storage: &StorageChange) -> Vec<String> {
    let members = members(situation);
    let mut claims: Vec<&Claim> = members
        .iter()
        .flat_map(|member| claims_of(situation, storage, member))
        .collect();
    claims.extend(orphaned_claims(situation, storage));
    // The request counts, because a file system without a pod grows only at its next mount.
    claims.retain(|claim| {
        !storage.volume.is_met(
            claim.requested_bytes,
            claim.class.as_ref(),
            &claim.access_modes,
        )
    });
    let names = claims
        .iter()
        .map(|claim| format!("pvc/{}", claim.meta.name));
    names.collect()
}

/// What the PVCs and their template have now, as the cluster shows it.
pub fn storage_state(situation: &Situation<'_>, storage: &StorageChange) -> Text {
    let met = templates_met(situation, storage);
    let has_template = !met.is_empty() && !met.contains(&false);
    let template = if has_template {
        " and their template"
    } else {
        ""
    };
    let whose = if situation.statefulsets().count() > 1 {
        format!(" of statefulset/{}", storage.set)
    } else {
        String::new()
    };
    let unchanged = unchanged_claims(situation, storage);
    let exceptions = if unchanged.is_empty() {
        String::new()
    } else {
        format!(", except {}", few(&unchanged))
    };
    text!(
        "the PVCs{whose}{template} have {}{exceptions}",
        storage.volume
    )
}

/// Whether the PVCs out of range are copied: without replicas, they have all the data.
fn copies_stopped(situation: &Situation<'_>, kind: RestartKind) -> bool {
    kind == RestartKind::Migration && situation.workload.replicas == 0
}

/// Lists the remaining actions; `pod_actions` returns those for the members that must restart.
pub(in crate::planner) fn outline(
    situation: &Situation<'_>,
    restart: &Restart,
    storage: &StorageChange,
    pod_actions: impl FnOnce() -> Result<Schedule, Vec<Objection>>,
) -> Result<Schedule, Vec<Objection>> {
    let is_expansion = restart.rolling.kind == RestartKind::Expansion;
    // Only its operator can give the StatefulSet another template for good.
    let owner = situation.database.head.owner.as_ref();
    let recreates = !storage.keeps_template
        && !owner.is_some_and(|owner| owner.leaves_pods)
        && is_template_outdated(situation, storage);
    let mut objections = check_required_reads(situation);
    objections.extend(check_not_deleting(situation));
    objections.extend(owner::check(situation, Touched::Volumes));
    if is_expansion {
        objections.extend(expansion::objections(situation, storage));
    }
    if recreates {
        for mut objection in check_recreatable(situation) {
            if is_expansion {
                let alternative = "--only-pvcs expands the volumes without the template";
                objection.fix = Some(match objection.fix {
                    Some(hint) => text!("{}; {alternative}", hint),
                    None => alternative.into(),
                });
            }
            objections.push(objection);
        }
    }

    let mut accepted = restart.overrides.accept(objections)?;
    let expands = is_expansion && !expansion::remaining(situation, storage).is_empty();
    let mut actions = if expands {
        vec![Action::Expand]
    } else if copies_stopped(situation, restart.rolling.kind) {
        let mut stopped = situation.snapshot.stopped_members(situation.workload);
        stopped.retain(|member| needs_copy(situation, storage, member));
        stopped.into_iter().map(Action::Copy).collect()
    } else {
        let schedule = pod_actions()?;
        accepted.extend(schedule.accepted);
        schedule.actions
    };
    let remounted = members(situation)
        .into_iter()
        .find(|member| needs_remount(situation, storage, member));
    if let Some(member) = remounted
        && is_expansion
        && actions.is_empty()
    {
        let reason = format!("the file system of {member} has not grown after its restart");
        return Err(vec![
            Rule::Resize
                .transient(reason)
                .requirement("all volumes must have the new size"),
        ]);
    }

    if recreates {
        actions.push(Action::Recreate);
    }
    Ok(Schedule { actions, accepted })
}

/// Names the other StatefulSets of the database that keep smaller volumes: a failover may put the
/// primary there.
fn other_sets_notes(
    situation: &Situation<'_>,
    kind: RestartKind,
    storage: &StorageChange,
) -> Vec<Text> {
    let (RestartKind::Expansion, Some(bytes)) = (kind, storage.volume.bytes) else {
        return Vec::new();
    };
    let mut notes = Vec::new();
    for set in situation.statefulsets() {
        // Of several templates, only the one with the same name has the same files.
        let mut templates = set.claim_templates.iter();
        let counterpart = templates.find(|template| {
            set.claim_templates.len() == 1 || storage.volume.covers(&template.name)
        });
        if let Some(template) = counterpart
            && set.name() != storage.set
            && template.size_bytes < Some(bytes)
        {
            let resize = kubectl(
                "stateful resize sts/{} --pvc {} --size {} -n {}",
                &[
                    &set.meta.name,
                    &template.name,
                    &quantity(bytes),
                    &set.meta.namespace,
                ],
            );
            notes.push(
                text!(
                    "{} of the same database keeps smaller volumes until {}",
                    set.display(),
                    resize
                )
                .essential(),
            );
        }
    }
    notes
}

/// What the user must know or do after a change of the volumes.
pub fn storage_notes(
    situation: &Situation<'_>,
    kind: RestartKind,
    storage: &StorageChange,
) -> Vec<Text> {
    let set = situation.workload;
    let volume = &storage.volume;
    let is_skipped = |claim: &&Claim| {
        !is_changed(storage, claim)
            && !copies_stopped(situation, kind)
            && (kind == RestartKind::Migration
                || expansion::check_claim(situation, storage, claim).is_some())
    };
    let skipped = orphaned_claims(situation, storage)
        .into_iter()
        .filter(is_skipped);
    let mut notes: Vec<Text> = skipped
        .map(|claim| text!("the orphaned pvc/{} is not changed", claim.meta.name))
        .collect();
    notes.extend(other_sets_notes(situation, kind, storage));
    if kind == RestartKind::Migration {
        let finish = situation.cleanup_command();
        notes.push(text!("old volumes are kept until {}", finish));
        notes.extend(volume.class.iter().map(|class| {
            text!("if the volumes of {class} are local, they pin the members to nodes")
        }));
    }

    if let Some(advice) = template_advice(situation.snapshot, set, &volume.to_string()) {
        notes.extend(is_template_outdated(situation, storage).then_some(advice));
        return notes;
    }

    let values = |prefix: &String| {
        let size = volume
            .bytes
            .map(|bytes| format!("size={}", quantity(bytes)));
        let class = volume
            .class
            .as_ref()
            .map(|class| format!("storageClass={class}"));
        let mode = volume
            .access_mode
            .map(|mode| format!("accessModes[0]={mode}"));
        let values = [size, class, mode].into_iter().flatten();
        list(&Vec::from_iter(
            values.map(|value| format!("{prefix}.{value}")),
        ))
    };
    let field = match set
        .plain_claims
        .iter()
        .find(|(name, _)| volume.covers(name))
    {
        Some((_, claim)) => format!("{volume} for pvc/{claim}"),
        None => format!(
            "{volume} for volumeClaimTemplate {}",
            list(&volume.templates())
        ),
    };
    notes.push(
        match situation
            .database
            .head
            .owner
            .as_ref()
            .filter(|owner| owner.is_gitops)
        {
            _ if storage.keeps_template => {
                "the template is not changed: a new member gets a volume as before".into()
            }
            Some(owner) if owner.reverts => {
                text!(
                    "{}: set {field} in {}",
                    owner.title,
                    owner.instead.as_deref().unwrap_or("its source")
                )
            }
            Some(owner) => {
                let usual = match &owner.volumes {
                    Some(prefix) if set.claim_templates.len() == 1 => {
                        format!(" (usually {})", values(prefix))
                    }
                    Some(_) | None => String::new(),
                };
                text!("Helm: set {volume} in the values{usual}; an upgrade with the old ones fails")
            }
            None => {
                text!("if there is a manifest, set {field} there: applying the old one fails")
            }
        },
    );
    notes
}
