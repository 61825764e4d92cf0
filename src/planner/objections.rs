//! Reasons to refuse a smaller StatefulSet: its own state, its controllers, its members.

use super::{Situation, members};
use crate::analyze::report::{PodState, Rollout};
use crate::model::{ClaimPolicy, Code, Finding, Pdb, PodName, Resource, Role, Severity};
use crate::phrase::{count, kubectl};
use crate::plan::{Confirmation, Objection, ObjectionKind};

/// All reasons not to keep only the first `replicas` ordinals, except those of the engine.
pub(super) fn scale_down_objections(situation: &Situation<'_>, replicas: u32, allowed: &[String]) -> Vec<Objection> {
    let mut found = Vec::new();
    found.extend(check_not_deleting(situation));
    found.extend(check_required_reads(situation));
    found.extend(check_owner(situation));
    found.extend(check_autoscalers(situation, "an autoscaler would scale the StatefulSet again"));
    found.extend(check_rollout(situation));
    found.extend(check_pods(situation, replicas));
    found.extend(members::objections(situation, replicas));
    found.extend(check_pdbs(situation, replicas));
    without_overridden(found, allowed)
}

/// Removes the objections that `--allow` overrides.
pub(super) fn without_overridden(mut found: Vec<Objection>, allowed: &[String]) -> Vec<Objection> {
    found.retain(|objection| objection.allow.is_none_or(|word| !allowed.iter().any(|one| one == word)));
    found
}

/// Refuses if data that a scale-down to `replicas` promises to keep would be lost with the pods.
pub(super) fn check_data_kept(situation: &Situation<'_>, replicas: u32, allowed: &[String]) -> Vec<Objection> {
    let claims = situation.report.rows.iter().flat_map(|row| &row.claims);
    let terminating = claims.filter(|claim| claim.phase == "Terminating").map(|claim| {
        let measured = format!("pvc/{} is terminating: it is deleted with its pod", claim.name);
        Objection::new("claim", ObjectionKind::Permanent, measured, "PVCs are kept unless --delete-pvcs is set")
            .hint(format!("`{}` shows how to keep its data", situation.command("status", "")))
    });
    let stops_all = situation.remaining(replicas).next().is_none();
    let is_ephemeral = |finding: &&Finding| {
        matches!(finding.code, Code::DataWithoutClaim | Code::PersistenceOff | Code::PersistenceFails)
            && finding.severity != Severity::Note
    };
    let ephemeral = situation.report.findings.iter().find(is_ephemeral).filter(|_| stops_all).map(|finding| {
        let rule = "when all members stop, only the data on PVCs remains";
        Objection::new("ephemeral", ObjectionKind::Permanent, finding.message.clone(), rule).allow("ephemeral")
    });
    without_overridden(
        check_retention_policy(situation).into_iter().chain(terminating).chain(ephemeral).collect(),
        allowed,
    )
}

/// Refuses if the StatefulSet controller would delete the PVCs.
pub(super) fn check_retention_policy(situation: &Situation<'_>) -> Option<Objection> {
    let set = situation.workload;
    let deletes = set.when_scaled == ClaimPolicy::Delete && !set.claim_templates.is_empty();
    deletes.then(|| {
        Objection::new(
            "claimsDeleted",
            ObjectionKind::Permanent,
            "persistentVolumeClaimRetentionPolicy.whenScaled is Delete",
            "PVCs are kept unless --delete-pvcs is set",
        )
        .hint(format!(
            "keep them: `{}`, or delete them with --delete-pvcs",
kubectl(r#"patch statefulset {} -n {} --type merge -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}'"#, &[&set.meta.name, &set.meta.namespace])
        ))
    })
}

/// `--allow downtime` accepts no data loss, but a primary that keeps its data only in memory restarts empty.
pub(super) fn check_persistence(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let role = situation.topology.member(member).and_then(|one| one.role.value());
    let subject = format!("pod/{member}");
    let finding =
        situation.report.findings.iter().find(|one| one.code == Code::PersistenceOff && one.subject == subject);
    let objection = match finding {
        Some(finding) => Objection::new("emptyPrimary", ObjectionKind::Permanent, &finding.message, &finding.why),
        // The settings of a running server do not show which file its next start reads.
        None => check_restart(situation, member).filter(|_| matches!(role, Some(Role::Primary | Role::Peer)))?,
    };
    let hint = "make sure that the configuration of its next start loads the saved data, or switch over to a replica";
    Some(objection.hint(hint).allow("empty-primary"))
}

/// A member that is down could not save its latest data.
pub(super) fn check_restart(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    let risk = situation.with_answers(|answers| (situation.engine.restart_risk)(answers, member))?;
    Some(
        Objection::new(
            "emptyPrimary",
            ObjectionKind::Permanent,
            risk,
            "it must start with all data; replicas would discard theirs",
        )
        .hint(format!("run a failover first: `{}`", situation.command("promote", " --failover")))
        .allow("empty-primary"),
    )
}

pub(super) fn check_not_deleting(situation: &Situation<'_>) -> Option<Objection> {
    situation.workload.meta.deleting.map(|_| {
        Objection::new(
            "deleting",
            ObjectionKind::Permanent,
            "the StatefulSet is being deleted",
            "it can no longer be changed",
        )
    })
}

/// Refuses if the resources that all other checks need could not be read.
pub(super) fn check_required_reads(situation: &Situation<'_>) -> Vec<Objection> {
    let gaps = [Resource::Pods, Resource::Claims].into_iter().filter_map(|needed| situation.snapshot.gap(needed));
    gaps.map(|gap| Objection::new("notRead", ObjectionKind::Unknown, gap.to_string(), "unknown counts as unsafe"))
        .collect()
}

fn check_owner(situation: &Situation<'_>) -> Option<Objection> {
    let owner = situation.report.head.owner.as_ref().filter(|owner| owner.reverts)?;
    let objection = Objection::new(
        "owner",
        ObjectionKind::Permanent,
        format!("managed by {} ({})", owner.title, owner.by),
        "a change of the replicas would be reverted",
    );
    let objection = match &owner.instead {
        _ if owner.only_grows => {
            objection.hint(format!("{} can only add members: create a new, smaller cluster instead", owner.title))
        }
        Some(instead) => objection.hint(format!("change {instead}")),
        None => objection,
    };
    Some(if owner.is_gitops { objection.allow("gitops") } else { objection })
}

/// Refuses if an autoscaler scales the StatefulSet; `rule` is the rule that this violates.
pub(super) fn check_autoscalers(situation: &Situation<'_>, rule: &str) -> Vec<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Autoscalers) {
        let measured = format!("autoscalers are unknown ({})", gap.why);
        return vec![Objection::new("autoscaler", ObjectionKind::Unknown, measured, rule).allow("autoscaler")];
    }
    let found = situation.report.findings.iter().filter(|finding| finding.code == Code::AutoscalerPresent);
    found
        .map(|finding| {
            let edit = || kubectl("edit {} -n {}", &[&finding.subject, &situation.workload.meta.namespace]);
            Objection::new("autoscaler", ObjectionKind::Permanent, finding.message.clone(), rule)
                .hint(format!("pause it first: `{}`", finding.next.clone().unwrap_or_else(edit)))
                .allow("autoscaler")
        })
        .collect()
}

pub(super) fn check_rollout(situation: &Situation<'_>) -> Option<Objection> {
    let (kind, measured) = match &situation.report.head.rollout {
        Rollout::Complete => return check_partition(situation),
        Rollout::InProgress { updated } => {
            (ObjectionKind::Transient, format!("a rollout is in progress ({updated} pods have the new revision)"))
        }
        Rollout::Stuck { pod, .. } => (ObjectionKind::Permanent, format!("a rollout is stuck at {pod}")),
        Rollout::Partitioned { partition, .. } => {
            (ObjectionKind::Permanent, format!("a rollout stops at partition {partition}"))
        }
        Rollout::WaitsForDeletion { updated } => (
            ObjectionKind::Permanent,
            format!("pods get the new revision only when they are deleted (OnDelete; {updated} have it)"),
        ),
    };
    Some(
        Objection::new("rollout", kind, measured, "all pods must have the same revision")
            .hint("finish the rollout first"),
    )
}

fn check_partition(situation: &Situation<'_>) -> Option<Objection> {
    let partition = situation.report.head.partition.filter(|partition| *partition > 0)?;
    Some(
        Objection::new(
            "rollout",
            ObjectionKind::Permanent,
            format!("partition {partition} is set"),
            "the partition must be 0",
        )
        .hint("set it to 0 first"),
    )
}

/// The remaining members must be ready, and no other pod may be terminating.
fn check_pods(situation: &Situation<'_>, replicas: u32) -> Vec<Objection> {
    let rule = "all remaining members must be ready";
    let not_ready = situation.remaining(replicas).filter_map(|row| {
        let why = match &row.state {
            PodState::Ready => return None,
            PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) | PodState::Unknown(why) => {
                why.clone()
            }
            PodState::Terminating => "terminating".to_owned(),
            PodState::Missing => "pod not found".to_owned(),
        };
        Some(Objection::new("notReady", ObjectionKind::Transient, format!("{} is not ready: {why}", row.pod), rule))
    });
    let others = situation.report.rows.iter().filter(|row| !situation.remaining(replicas).any(|one| one == *row));
    let being_removed = others.filter_map(|row| {
        let measured = if row.state == PodState::Terminating {
            format!("{} is terminating", row.pod)
        } else if row.wanted {
            return None;
        } else {
            format!("{} still exists, although its ordinal is out of range", row.pod)
        };
        Some(Objection::new(
            "removalInProgress",
            ObjectionKind::Transient,
            measured,
            "members are removed one at a time",
        ))
    });
    not_ready.chain(being_removed).collect()
}

/// PDBs that require more healthy pods than would remain.
fn check_pdbs(situation: &Situation<'_>, replicas: u32) -> Vec<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Pdbs) {
        let unknown = Objection::new(
            "pdb",
            ObjectionKind::Unknown,
            format!("PDBs are unknown ({})", gap.why),
            "every PDB must still be satisfied",
        );
        return vec![unknown.allow("pdb")];
    }
    let covers_pods = |pdb: &&Pdb| {
        pdb.meta.namespace == situation.workload.meta.namespace
            && pdb.has_selector
            && pdb.selector.matches(&situation.workload.template.labels)
    };
    let violated = situation.snapshot.pdbs.iter().filter(covers_pods).filter_map(|pdb| {
        let other_pods = pdb.expected_pods.saturating_sub(situation.workload.replicas);
        let remaining = replicas.saturating_add(other_pods);
        let required = min_available_pods(pdb.min_available.as_deref()?, remaining)?;
        let others = if other_pods == 0 {
            String::new()
        } else {
            format!(", and the PDB covers {}", count(other_pods, "other pod"))
        };
        (required > remaining).then(|| {
            Objection::new(
                "pdb",
                ObjectionKind::Permanent,
                format!("replicas would be {replicas}{others}"),
                format!("pdb/{} requires at least {required} healthy (minAvailable)", pdb.meta.name),
            )
            .hint(format!("lower minAvailable of pdb/{} first", pdb.meta.name))
            .allow("pdb")
        })
    });
    violated.collect()
}

/// `minAvailable` as a number of pods. Percentages are rounded up, as the controller does.
fn min_available_pods(min_available: &str, replicas: u32) -> Option<u32> {
    match min_available.strip_suffix('%') {
        None => min_available.parse().ok(),
        Some(percent) => {
            let share = u64::from(percent.parse::<u32>().ok()?) * u64::from(replicas);
            u32::try_from(share.div_ceil(100)).ok()
        }
    }
}

/// The word to type for a node that sends no heartbeats.
pub(super) fn node_off_confirmation(node: &str) -> Confirmation {
    Confirmation {
        statement: format!("make sure that node/{node} is off, and nothing runs on it"),
        word: node.to_owned(),
    }
}

/// Refuses because the node was not confirmed to be off, and there is no prompt.
pub(super) fn node_off_unconfirmed(node: &str, pod: &str, rule: &str) -> Objection {
    let measured = format!("node/{node} is NotReady: it is unknown whether {pod} still runs there");
    Objection::new("nodeOff", ObjectionKind::Unknown, measured, rule)
        .hint("power it off, and confirm this with --allow node-off")
        .allow("node-off")
}

#[cfg(test)]
mod tests {
    use super::min_available_pods;

    #[test]
    fn percentages_count_of_the_new_size_and_round_up() {
        let cases = [("2", 3, Some(2)), ("50%", 3, Some(2)), ("100%", 2, Some(2)), ("x", 3, None)];
        for (min_available, replicas, required) in cases {
            assert_eq!(min_available_pods(min_available, replicas), required, "{min_available} of {replicas}");
        }
    }
}
