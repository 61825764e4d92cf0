//! Checks of a StatefulSet.

use crate::model::{
    Pod, PodName, Resource, Rule, STRATEGY_ANNOTATION, UpdateStrategy, Verdict, Workload,
};
use crate::phrase::text;
use crate::plan::{RequiredReads, SetHas, WorkloadRef};
use crate::planner::Situation;
use crate::planner::parts::objections::check_not_deleting;

pub(super) fn describe(has: &SetHas) -> String {
    match has {
        SetHas::Replicas(number) => format!("spec.replicas is {number}"),
        SetHas::MinReplicas(number) => format!("spec.replicas is at least {number}"),
        SetHas::FewerReplicas(number) => format!("spec.replicas is less than {number}"),
        SetHas::ReadyPods(1) => "the remaining pod is ready".to_owned(),
        SetHas::ReadyPods(number) => format!("{number} pods are ready"),
        SetHas::Pods(pods) => {
            let names: Vec<&str> = pods.iter().map(PodName::as_str).collect();
            format!(
                "{} {}",
                names.join(", "),
                if names.len() == 1 {
                    "has a pod"
                } else {
                    "have pods"
                }
            )
        }
        SetHas::Annotation { key, .. } => format!("the StatefulSet has annotation {key}"),
        SetHas::NoDeletion => "the StatefulSet is not deleted".to_owned(),
        SetHas::Freeze { set, frozen: true } => format!("statefulset/{} has OnDelete", set.name),
        SetHas::Freeze { set, frozen: false } => {
            format!("statefulset/{} has its own update strategy", set.name)
        }
        SetHas::Revision { set, revision } => {
            format!("statefulset/{} has revision {revision}", set.name)
        }
        SetHas::UpdatedPods(set) => format!("all pods of statefulset/{} are updated", set.name),
    }
}

pub(super) fn reads(has: &SetHas) -> RequiredReads {
    let pods = matches!(
        has,
        SetHas::ReadyPods(_) | SetHas::Pods(_) | SetHas::UpdatedPods(_)
    );
    RequiredReads {
        pods,
        ..RequiredReads::default()
    }
}

pub(super) fn judge(situation: &Situation<'_>, has: &SetHas) -> Verdict {
    let replicas = situation.workload.replicas;
    match has {
        SetHas::Replicas(number) => has_replicas(situation, *number),
        SetHas::MinReplicas(number) => has_replicas(situation, replicas.max(*number)),
        SetHas::FewerReplicas(number) if replicas < *number => Verdict::Passes,
        SetHas::FewerReplicas(_) => Verdict::not_yet(format!("replicas is {replicas}")),
        SetHas::ReadyPods(number) => are_ready(situation, *number),
        SetHas::Pods(pods) => pods_exist(situation, pods),
        SetHas::Annotation { key, value } => is_annotated(situation, key, value),
        SetHas::NoDeletion => Verdict::from_iter(check_not_deleting(situation)),
        SetHas::Freeze { set, frozen } => judge_set(situation, set, |set| is_frozen(set, *frozen)),
        SetHas::Revision { set, revision } => {
            judge_set(situation, set, |set| has_revision(set, revision))
        }
        SetHas::UpdatedPods(set) => judge_set(situation, set, |set| is_updated(situation, set)),
    }
}

fn has_replicas(situation: &Situation<'_>, are: u32) -> Verdict {
    match situation.workload.replicas {
        found if found == are => Verdict::Passes,
        found => Verdict::broken(format!(
            "replicas is {found}, not {are}: another user or controller changed it"
        )),
    }
}

fn are_ready(situation: &Situation<'_>, ordinals: u32) -> Verdict {
    let set = situation.workload;
    if set.replicas < ordinals {
        return has_replicas(situation, ordinals);
    }
    let names =
        (0..ordinals).map(|ordinal| set.pod_name(set.first_ordinal.saturating_add(ordinal)));
    names.fold(Verdict::Passes, |verdict, name| {
        verdict.and(match situation.pod(&name) {
            Some(pod) if pod.is_ready() => Verdict::Passes,
            Some(pod) => Verdict::not_yet(format!("{name} is not ready ({})", pod.phase)),
            None => match situation.snapshot.gap(Resource::Pods) {
                Some(gap) => Verdict::unknown(gap.to_string()),
                None => Verdict::not_yet(format!("pod {name} not found")),
            },
        })
    })
}

fn pods_exist(situation: &Situation<'_>, pods: &[PodName]) -> Verdict {
    match pods.iter().find(|name| situation.pod(name).is_none()) {
        Some(name) => Verdict::not_yet(format!("pod {name} not found")),
        None => Verdict::Passes,
    }
}

fn is_annotated(situation: &Situation<'_>, key: &str, value: &str) -> Verdict {
    match situation.workload.meta.annotations.get(key) {
        Some(found) if found == value => Verdict::Passes,
        Some(_) | None => Verdict::not_yet(format!(
            "the StatefulSet does not have annotation {key} yet"
        )),
    }
}

/// Evaluates a condition of a StatefulSet, once its controller has observed its latest change.
fn judge_set(
    situation: &Situation<'_>,
    set: &WorkloadRef,
    judge: impl Fn(&Workload) -> Verdict,
) -> Verdict {
    match situation
        .snapshot
        .workloads
        .iter()
        .find(|found| found.meta.uid == set.uid)
    {
        Some(found) if found.is_observed() => judge(found),
        Some(found) => Verdict::unknown(format!(
            "the controller has not observed the change of {}",
            found.display()
        )),
        None => Verdict::broken(format!("statefulset/{} was deleted or recreated", set.name)),
    }
}

fn is_frozen(set: &Workload, frozen: bool) -> Verdict {
    match (
        frozen,
        set.meta.annotations.contains_key(STRATEGY_ANNOTATION),
    ) {
        (true, _) if set.update == UpdateStrategy::OnDelete => Verdict::Passes,
        (true, _) => Verdict::broken(format!(
            "another user or controller reverted the strategy of {}",
            set.display()
        )),
        (false, false) => Verdict::Passes,
        (false, true) => Verdict::not_yet(format!("{} still has OnDelete", set.display())),
    }
}

fn has_revision(set: &Workload, revision: &str) -> Verdict {
    match &set.status.update_revision {
        found if found == revision => Verdict::Passes,
        found => Verdict::broken(format!(
            "{} has revision {found}, not {revision}",
            set.display()
        )),
    }
}

fn is_updated(situation: &Situation<'_>, set: &Workload) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Verdict::unknown(gap.to_string());
    }
    let is_outdated = |pod: &&Pod| {
        pod.meta.deleting.is_none() && pod.revision() != Some(&set.status.update_revision)
    };
    situation
        .snapshot
        .pods_of(&[set])
        .into_iter()
        .find(is_outdated)
        .map_or(Verdict::Passes, |pod| {
            let name = &pod.meta.name;
            let rollout = situation.command("rollout", "");
            let reason =
                format!("{name} has an old revision, and would restart whatever its role is");
            Verdict::Fails(
                Rule::Condition
                    .permanent(reason)
                    .detail(text!("run {}", rollout)),
            )
        })
}
