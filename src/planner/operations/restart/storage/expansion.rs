//! The expansion of PVCs: that of one replica first, then all others.

use jiff::Timestamp;

use super::fit::own_usage;
use super::{claims_of, members, orphaned_claims};
use crate::model::{Claim, Expansion, Objection, PodName, Resource, Rule, Verdict};
use crate::phrase::{bytes, kubectl, quantity, text};
use crate::plan::{
    Check, ClaimIs, Effect, Goal, ObjectRef, OnFailure, Phase, Plan, ResizeEffect, Resized, RunId,
    Step, StorageChange, Timeout, Undo,
};
use crate::planner::Situation;
use crate::planner::operations::restart::Restart;

/// The timeout for a driver to expand a volume, in seconds.
const EXPANSION_SECONDS: u64 = 900;

fn member_claims<'a>(situation: &Situation<'a>, storage: &StorageChange) -> Vec<&'a Claim> {
    members(situation)
        .iter()
        .flat_map(|member| claims_of(situation, storage, member))
        .collect()
}

/// The PVCs that are still to be patched or waited for, in order.
pub(super) fn remaining<'a>(situation: &Situation<'a>, storage: &StorageChange) -> Vec<&'a Claim> {
    let orphaned = orphaned_claims(situation, storage)
        .into_iter()
        .filter(|claim| check_claim(situation, storage, claim).is_none());
    let all = member_claims(situation, storage)
        .into_iter()
        .chain(orphaned);
    all.filter(|claim| is_expanded(situation, storage, claim) != Verdict::Passes)
        .collect()
}

pub(super) fn objections(situation: &Situation<'_>, storage: &StorageChange) -> Vec<Objection> {
    let mut found: Vec<_> = member_claims(situation, storage)
        .into_iter()
        .filter_map(|claim| check_claim(situation, storage, claim))
        .collect();
    found.dedup_by(|objection, other| objection.requirement == other.requirement);
    found
}

/// The reason why a PVC cannot get the new size.
pub(super) fn check_claim(
    situation: &Situation<'_>,
    storage: &StorageChange,
    claim: &Claim,
) -> Option<Objection> {
    let name = &claim.meta.name;
    let size = storage.volume.bytes?;
    let copy = |flags: &str| {
        let pvc = if situation.workload.claim_templates.len() > 1 {
            " --pvc {}"
        } else {
            ""
        };
        let template = format!(
            "stateful migrate {{}} --size {}{flags} -n {{}}{pvc}",
            quantity(size)
        );
        let words: [&dyn std::fmt::Display; 3] = [
            &storage.set,
            &claim.meta.namespace,
            &storage.volume.template,
        ];
        text!(
            "copy the data to new volumes: {}",
            kubectl(&template, &words[..template.matches("{}").count()])
        )
    };
    if claim.meta.deleting.is_some() {
        return Some(Rule::Claim.permanent(format!("pvc/{name} is terminating")));
    }

    let Some((requested, capacity)) = claim.requested_bytes.zip(claim.capacity_bytes) else {
        return Some(Rule::Claim.permanent(format!("pvc/{name} is {}", claim.phase)));
    };
    match claim.expansion() {
        // Kubernetes accepts a smaller request after such a failure.
        // <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#recovering-from-failure-when-expanding-volumes>
        Expansion::Infeasible(_) if capacity < size && size < requested => None,
        Expansion::Infeasible(why) | Expansion::Failing(why) => {
            let reason = format!(
                "the expansion of pvc/{name} to {} has failed: {why}",
                bytes(requested)
            );
            let hint = text!(
                "fix that, or request more than {} and less than {}, or {}",
                bytes(capacity),
                bytes(requested),
                copy(" --storage-class CLASS")
            );
            Some(
                Rule::Resize
                    .permanent(reason)
                    .requirement("the earlier expansion must succeed first")
                    .fix(hint),
            )
        }
        _ if size == requested => None,
        Expansion::InProgress(_) | Expansion::AwaitsNode { .. }
            if is_mounted(situation, claim) || size < requested =>
        {
            let objection = Rule::Resize
                .permanent(format!(
                    "pvc/{name} is being expanded to {}",
                    bytes(requested)
                ))
                .requirement("one expansion at a time");
            Some(objection.fix(format!("finish it with --size {}", quantity(requested))))
        }
        _ if size < capacity.max(requested) => {
            let reason = format!(
                "pvc/{name} has {}, more than {}",
                bytes(capacity),
                bytes(size)
            );
            Some(
                Rule::Fit
                    .permanent(reason)
                    .requirement("a volume cannot shrink")
                    .fix(copy("")),
            )
        }
        // Without the permission to read classes, the dry run of the patch decides.
        _ if situation.snapshot.gap(Resource::Classes).is_some() => None,
        Expansion::Complete | Expansion::InProgress(_) | Expansion::AwaitsNode { .. } => {
            let mut classes = situation.snapshot.classes.iter();
            let reason = format!(
                "StorageClass {} does not allow expansion",
                claim.class.as_deref().unwrap_or("\"\"")
            );
            if classes
                .any(|class| Some(&class.meta.name) == claim.class.as_ref() && class.expandable)
            {
                return None;
            }
            let mut usages = situation
                .snapshot
                .usage
                .iter()
                .filter(|usage| usage.claim == claim.name());
            let hint = if usages.any(|usage| usage.is_node_disk(capacity)) {
                text!(
                    "it is a directory that can use the whole disk of its node already; for more, \
                     {}",
                    copy(" --storage-class CLASS")
                )
            } else {
                copy("")
            };
            Some(
                Rule::Class
                    .permanent(reason)
                    .requirement("the class must have allowVolumeExpansion")
                    .fix(hint),
            )
        }
    }
}

/// Plans the expansion; `None` if no PVC remains.
pub(in crate::planner) fn plan_expansion(
    situation: &Situation<'_>,
    restart: &Restart,
    id: RunId,
    now: Timestamp,
) -> Option<Plan> {
    let storage = restart.rolling.storage.as_ref()?;
    let claims = remaining(situation, storage);
    let bytes = storage.volume.bytes?;
    let step = |claims: &[&Claim]| {
        let refs: Vec<ObjectRef> = claims
            .iter()
            .map(|claim| ObjectRef::of(&claim.meta))
            .collect();
        // A file system may not grow if its disk grows by only a few blocks, so only growth of more
        // than 2% is verified.
        let growing = claims
            .iter()
            .filter(|claim| claim.capacity_bytes < Some(bytes - bytes / 50));
        let measured = growing.filter_map(|claim| {
            Some(Check::Claim(
                ObjectRef::of(&claim.meta),
                ClaimIs::GrownBeyond(own_usage(situation, claim)?.capacity_bytes),
            ))
        });
        let ensures = refs
            .iter()
            .cloned()
            .map(|claim| Check::Claim(claim, ClaimIs::Expanded))
            .chain(measured)
            .collect();
        let undo = Undo::impossible("a volume cannot shrink; `migrate` copies it to a smaller one");
        let timeout = Timeout::seconds(
            EXPANSION_SECONDS.saturating_add(storage.restart_after.duration().as_secs()),
        );
        Step {
            ensures,
            ..Step::idempotent(
                Effect::Resize(ResizeEffect::Claims {
                    claims: refs,
                    bytes,
                }),
                undo,
                timeout,
            )
        }
    };
    let (first, others) = claims.split_at_checked(1)?;
    let steps = [first, others]
        .into_iter()
        .filter(|claims| !claims.is_empty())
        .map(step);
    let unmounted = claims.iter().filter(|claim| !is_mounted(situation, claim));

    Some(Plan {
        notes: unmounted
            .map(|claim| {
                text!(
                    "the file system of pvc/{} grows when it is mounted",
                    claim.meta.name
                )
            })
            .collect(),
        interim_notes: vec![
            "only if the driver needs it, a second plan restarts the members in the order of roles"
                .into(),
        ],
        phases: vec![Phase {
            on_failure: OnFailure::Close,
            ..Phase::of(steps)
        }],
        ..situation.plan(id, now, Goal::Resize(Resized::Volumes), Vec::new())
    })
}

fn is_mounted(situation: &Situation<'_>, claim: &Claim) -> bool {
    let scheduled = situation
        .snapshot
        .pods
        .iter()
        .filter(|pod| pod.node.is_some() && pod.meta.namespace == claim.meta.namespace);
    scheduled
        .flat_map(|pod| &pod.claims)
        .any(|(_, name)| name.0 == claim.meta.name)
}

/// Whether the disk of a member has grown, but not its mounted file system.
pub(in crate::planner) fn needs_remount(
    situation: &Situation<'_>,
    storage: &StorageChange,
    member: &PodName,
) -> bool {
    claims_of(situation, storage, member).iter().any(|claim| {
        matches!(claim.expansion(), Expansion::AwaitsNode { .. }) && is_mounted(situation, claim)
    })
}

pub(in crate::planner) fn is_expanded(
    situation: &Situation<'_>,
    storage: &StorageChange,
    claim: &Claim,
) -> Verdict {
    let name = &claim.meta.name;
    let is_overdue = |since: Timestamp| {
        situation
            .snapshot
            .taken_at
            .duration_since(since)
            .try_into()
            .is_ok_and(|time: std::time::Duration| time >= storage.restart_after.duration())
    };

    match claim.expansion() {
        _ if claim.requested_bytes != storage.volume.bytes => Verdict::broken(format!(
            "another user or controller changed the size of pvc/{name}"
        )),
        Expansion::Complete => Verdict::Passes,
        Expansion::AwaitsNode {
            since,
            needs_remount,
        } if needs_remount || !is_mounted(situation, claim) || since.is_some_and(is_overdue) => {
            Verdict::Passes
        }
        Expansion::AwaitsNode { .. } => Verdict::not_yet(format!(
            "the kubelet has not grown the file system of pvc/{name} yet"
        )),
        Expansion::InProgress(_) => {
            Verdict::not_yet(format!("the driver has not expanded pvc/{name} yet"))
        }
        Expansion::Failing(why) => {
            Verdict::not_yet(format!("the expansion of pvc/{name} fails: {why}"))
        }
        Expansion::Infeasible(why) => {
            Verdict::broken(format!("pvc/{name} cannot be expanded: {why}"))
        }
    }
}

pub(in crate::planner) fn has_grown(
    situation: &Situation<'_>,
    claim: &Claim,
    before: u64,
) -> Verdict {
    let name = &claim.meta.name;
    match situation
        .snapshot
        .usage
        .iter()
        .find(|usage| usage.claim == claim.name())
    {
        _ if claim.expansion() != Expansion::Complete || !is_mounted(situation, claim) => {
            Verdict::Passes
        }
        Some(usage) if usage.capacity_bytes > before => Verdict::Passes,
        Some(_) => Verdict::not_yet(format!(
            "the kubelet still measures {} for pvc/{name}",
            bytes(before)
        )),
        None => Verdict::unknown(format!("the kubelet reports no size for pvc/{name}")),
    }
}
