//! The steps that keep a former primary from starting, and those with which it rejoins as a
//! replica.

use super::failed_primary::{locate, why_stop_is_unconfirmed};
use super::{Planning, pod_fence};
use crate::engine_api::{AcceptedLoss, FailedPrimary, Rejoin, Unreplicated};
use crate::model::{Known, NodeName, Objection, PodManagement, PodName, Rule};
use crate::plan::{
    AppliedWhen, Check, DownMember, Effect, HelperVolumes, MemberIs, ObjectRef, OnFailure, Pause,
    Phase, PodIs, SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::parts::fence::{check_volume_exists, set_fence};
use crate::planner::parts::{access, helper};
use crate::planner::{START_TIMEOUT, Situation};

/// Time for a kubelet to stop a pod after its grace period, in seconds.
const POD_STOP_SECONDS: u64 = 120;

/// The shortest grace period, in seconds. With 0, a pod is removed before its server has stopped.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-termination-forced>
const MIN_GRACE_SECONDS: u32 = 1;

/// The former primaries that earlier runs have left fenced, and whose pods have stopped or are
/// terminating.
pub(super) fn fenced_members(situation: &Situation<'_>) -> impl Iterator<Item = FailedPrimary> {
    // A finalizer does not keep a pending pod from starting.
    let is_stopped = |member: &PodName| {
        situation.pod(member).is_none_or(|pod| {
            (pod.node.is_none() && !pod.is_fenced()) || pod.meta.deleting.is_some()
        })
    };
    let fenced = situation
        .unresponsive()
        .into_iter()
        .filter(move |pod| situation.is_fenced(pod) && is_stopped(pod));
    fenced.filter_map(|pod| locate(situation, &pod).ok())
}

/// The pod of the failed primary, if it may be running.
pub(super) fn scheduled_pod(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Option<ObjectRef> {
    situation
        .pod(&failed.pod)
        .filter(|pod| pod.node.is_some())
        .map(|pod| ObjectRef::of(&pod.meta))
}

/// The step that deletes the pod of a working server. It does not wait for the server to stop.
pub(in crate::planner) fn delete_pod(situation: &Situation<'_>, pod: &ObjectRef) -> Step {
    let grace_seconds = situation.set_of(&pod.name).grace_seconds();
    Step {
        applied_when: AppliedWhen::Observed(Check::Pod(pod.clone(), PodIs::Terminating)),
        ..deletion(pod, grace_seconds)
    }
}

/// Repeating this step is harmless: the uid protects a new pod of the same name.
fn deletion(pod: &ObjectRef, grace_seconds: u32) -> Step {
    let grace_seconds = grace_seconds.max(MIN_GRACE_SECONDS);
    Step::idempotent(
        Effect::DeletePod {
            pod: pod.clone(),
            grace_seconds,
        },
        Undo::not_needed("the StatefulSet recreates the pod"),
        Timeout::seconds(POD_STOP_SECONDS + u64::from(grace_seconds)),
    )
}

/// Fences a former primary: takes its volumes, and deletes its pod.
pub(super) fn fence(situation: &Situation<'_>, failed: &FailedPrimary) -> Vec<Step> {
    let mut steps = Vec::from_iter(raise(situation, failed));
    if let Some(pod) = situation.pod(&failed.pod) {
        steps.push(stop(situation, failed, &ObjectRef::of(&pod.meta)));
    }
    steps
}

/// Like [`fence`], before the promotion of a failover. Each step gets a phase with the `rules`.
///
/// The last step begins the `pause`: after it, the failed primary cannot recover by itself.
pub(super) fn failover_phases(
    planning: &Planning<'_>,
    rules: &Phase,
    failed: &FailedPrimary,
    unreplicated: &Unreplicated,
    pause: Option<Pause>,
) -> Vec<Phase> {
    let situation = planning.situation;
    let raise = rules.with(raise(situation, failed));
    let Some(pod) = situation.pod(&failed.pod) else {
        if raise.steps.is_empty() {
            return Vec::new();
        }
        return vec![Phase { pause, ..raise }];
    };
    let pod = ObjectRef::of(&pod.meta);
    let mut step = stop(situation, failed, &pod);
    let mut rules = Phase {
        pause,
        ..rules.clone()
    };

    // Until it is stopped, the failed primary may accept writes. So the loss is measured again.
    if planning.request.failover != Some(AcceptedLoss::Any)
        && let Some(loss) = &unreplicated.loss
        && let Known::Value(transactions) = loss.transactions
    {
        step.requires
            .push(Check::Safe(SafeTo::Lose { pod, transactions }));
        // A step that is skipped checks nothing, and a missing pod does not show who has deleted
        // it.
        step.when = When::Always;
        step.applied_when = AppliedWhen::Idempotent;
        // Once the pod is deleted, the measurement cannot be repeated.
        rules.on_failure = OnFailure::RollBack;
    }

    if let Some(why) = &unreplicated.restart_risk {
        step.undo = Undo::Impossible { why: why.into() };
        rules.undo.risks.push((Rule::StaleData, why.clone()));
    }
    vec![raise, rules.with([step])]
}

fn raise(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<Step> {
    // A failover manager makes the member a replica when it returns.
    if situation.topology.has_failover_manager() {
        return None;
    }
    // The undo of this run must not remove the fence of an earlier one.
    if situation.is_fenced(&failed.pod) {
        return None;
    }

    let mut step = set_fence(&failed.pod, &failed.volumes, true);
    if pod_fence::needs_next_pod(situation, failed) {
        let grace_seconds = situation.set_of(failed.pod.as_str()).grace_seconds();
        step.timeout = Timeout::seconds(POD_STOP_SECONDS + u64::from(grace_seconds));
    } else if failed.volumes.is_empty()
        && let Some(pod) = situation.pod(&failed.pod)
        && pod.meta.deleting.is_none()
    {
        // The user has not confirmed the forced deletion that a terminating pod needs.
        step.requires.push(Check::Unless {
            exception: Box::new(Check::Member(
                failed.pod.clone(),
                MemberIs::Fenced(Vec::new()),
            )),
            check: Box::new(Check::Pod(ObjectRef::of(&pod.meta), PodIs::Kept)),
        });
    }
    Some(step)
}

/// The step that deletes the pod of a former primary, and waits as far as its node allows.
fn stop(situation: &Situation<'_>, failed: &FailedPrimary, pod: &ObjectRef) -> Step {
    let responds = situation.topology.has_role(&failed.pod);
    let grace_seconds = if responds {
        situation.set_of(failed.pod.as_str()).grace_seconds()
    } else {
        MIN_GRACE_SECONDS
    };

    // Without a failover manager, the promotion needs the confirmation of the kubelet.
    let gone = if failed.node_ready && situation.topology.has_manual_roles() {
        Check::Pod(pod.clone(), PodIs::Stopped)
    } else {
        Check::Pod(pod.clone(), PodIs::Deleted)
    };

    let mut step = Step {
        when: When::UnlessApplied,
        applied_when: AppliedWhen::Observed(gone.clone()),
        ..deletion(pod, grace_seconds)
    };
    // A node that is off confirms nothing. It is enough that Services no longer send clients to the
    // pod.
    if failed.node_ready {
        step.ensures.push(gone);
    }
    step
}

/// Deletes the pod of the failed primary after the promotion. The failover manager makes it a
/// replica when it returns.
pub(super) fn delete_after_failover(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    is_promoted: Option<Check>,
    rejoined: Check,
) -> Vec<Step> {
    let mut steps = fence(situation, failed);
    if let Some(step) = steps.last_mut() {
        // The failover manager may have made the member the primary again before a `resume`.
        step.requires.extend(is_promoted);
        if failed.node_ready && cordoned_node(situation, failed).is_none() {
            step.ensures.push(rejoined);
        }
    }
    steps
}

pub(super) fn promotion_preconditions(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    siblings: Vec<PodName>,
) -> Vec<Check> {
    let mut checks = Vec::new();
    // A replica without a pod may have received more changes than the candidate.
    if !siblings.is_empty() {
        checks.push(Check::Set(SetHas::Pods(siblings)));
    }
    if !situation.topology.has_failover_manager() {
        checks.extend(fenced_checks(situation, failed));
    }
    checks
}

/// A pod that was scheduled before the fence may have mounted its volumes.
fn fenced_checks(situation: &Situation<'_>, failed: &FailedPrimary) -> Vec<Check> {
    let check = |is| Check::Member(failed.pod.clone(), is);
    let mut checks = Vec::new();
    // The PVs that another user has fenced may be unreadable, or deleted.
    if situation.fenced_claim_without_volume(&failed.pod).is_none() {
        checks.push(check(MemberIs::Fenced(failed.volumes.clone())));
    }
    checks.push(check(MemberIs::NotScheduled {
        terminating: scheduled_pod(situation, failed),
    }));
    checks
}

/// The steps with which a fenced primary rejoins.
pub(super) fn rejoin(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    how: Option<&Rejoin>,
) -> Vec<Step> {
    // The node may just have come back, with the old pod still on it.
    let stopped = scheduled_pod(situation, failed).map(|pod| Check::Pod(pod, PodIs::Deleted));
    let mut unfence = set_fence(&failed.pod, &failed.volumes, false);
    unfence.timeout = START_TIMEOUT;

    match how {
        Some(Rejoin::PrepareVolumes(task)) => {
            let volumes = HelperVolumes::Fenced(failed.volumes.clone());
            let is_on_network = situation.is_on_network(&failed.pod);
            let [mut run, delete] = helper::steps(
                &failed.pod,
                &failed.container,
                volumes,
                failed.node.clone().filter(|_| !is_on_network),
                task,
            );
            run.requires = Vec::from_iter(stopped);
            run.requires.extend(fenced_checks(situation, failed));
            unfence
                .ensures
                .push(Check::Member(failed.pod.clone(), MemberIs::NotFailing));
            unfence.ensures.extend(task.rejoined_when.clone());
            [vec![run, delete, unfence], task.after.clone()].concat()
        }
        Some(Rejoin::DemoteOnReturn(demote)) => {
            unfence.requires.extend(stopped);
            unfence.requires.extend(demote.requires.clone());
            vec![unfence, Step::clone(demote)]
        }
        Some(Rejoin::ByFailoverManager(_)) | None => Vec::new(),
    }
}

/// Describes a former primary that a plan leaves down.
pub(super) fn left_down(situation: &Situation<'_>, failed: &FailedPrimary) -> DownMember {
    let lost = failed.lost_node();
    let cordoned = cordoned_node(situation, failed);
    DownMember {
        pod: failed.pod.clone(),
        node: lost.or(cordoned).cloned(),
        is_cordoned: lost.is_none() && cordoned.is_some(),
        is_fenced: !situation.topology.has_failover_manager(),
    }
}

/// Refuses if this user cannot return its volumes to a fenced member.
pub(super) fn check_liftable(situation: &Situation<'_>, member: &PodName) -> Option<Objection> {
    if !situation.has_fenced_volumes(member) {
        return None;
    }
    if let Some(objection) = access::check_volumes(situation) {
        return Some(objection.requirement(format!(
            "{member} is fenced by its PVs, which must be bound again"
        )));
    }
    check_volume_exists(situation, member)
}

/// Whether the pod of a fenced primary could start now.
pub(super) fn can_start(situation: &Situation<'_>, failed: &FailedPrimary) -> Result<(), String> {
    if let Some(objection) = check_liftable(situation, &failed.pod) {
        return Err(objection.reason);
    }
    // Its volumes may still be in use. For a fenced member, the user has confirmed that they are
    // not.
    if !situation.is_fenced(&failed.pod)
        && let Some(why) = why_stop_is_unconfirmed(situation, failed)
    {
        return Err(why);
    }
    if let Some(node) = failed.lost_node() {
        return Err(format!("node/{node} is down"));
    }
    if let Some(node) = cordoned_node(situation, failed) {
        return Err(format!("node/{node} is cordoned"));
    }
    let mut fenced = situation.unresponsive();
    fenced.retain(|pod| situation.is_fenced(pod));
    if let Some(first) = awaited_member(situation, &failed.pod, &fenced) {
        return Err(format!("{first} must rejoin first (OrderedReady)"));
    }
    Ok(())
}

/// The node of the failed primary, if its pod could not start there, nor anywhere else.
fn cordoned_node<'f>(situation: &Situation<'_>, failed: &'f FailedPrimary) -> Option<&'f NodeName> {
    let name = failed.node.as_ref()?;
    let is_cordoned = situation.node(name)?.unschedulable;
    let is_pinned = situation.pinned_node_of(&failed.pod).is_some();
    (is_cordoned && is_pinned).then_some(name)
}

/// The first of the members that are `down` for which the controller waits before it creates the
/// pod of `member`.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees>
pub(super) fn awaited_member<'p>(
    situation: &Situation<'_>,
    member: &PodName,
    down: &'p [PodName],
) -> Option<&'p PodName> {
    let set = situation.set_of(member.as_str());
    if set.pod_management != PodManagement::OrderedReady {
        return None;
    }
    let ordinal = set.ordinal_of(member.as_str())?;
    down.iter().find(|other| {
        set.ordinal_of(other.as_str())
            .is_some_and(|other| other < ordinal)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analyze::Criteria;
    use crate::analyze::tests::build::{TestCluster, ago};
    use crate::model::{FENCE_FINALIZER, Verdict};
    use crate::plan::{Goal, RunId};
    use crate::planner::judge;

    #[test]
    fn failover_waits_while_a_planned_replica_has_no_pod() {
        let mut cluster = TestCluster::healthy();
        let criteria = Criteria {
            max_lag_bytes: 0,
            engine: Some("postgres".to_owned()),
        };
        cluster
            .pod(0)
            .meta
            .finalizers
            .push(FENCE_FINALIZER.to_owned());
        cluster.pod(0).meta.deleting = ago(5);
        let set = cluster.set().clone();
        let failed = FailedPrimary {
            pod: "db-0".into(),
            server: None,
            container: "postgres".into(),
            volumes: Vec::new(),
            node: Some("node-1".into()),
            node_ready: true,
            former_node: None,
        };
        let situation =
            Situation::new(&cluster.snapshot, &set.meta.uid, None, &criteria).expect("the set");
        let checks = promotion_preconditions(&situation, &failed, vec!["db-2".into()]);
        let goal = Goal::ScaleDown { from: 3, to: 3 };
        let plan = situation.plan(
            RunId("one".to_owned()),
            cluster.snapshot.taken_at,
            goal,
            Vec::new(),
        );
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::Passes);
        cluster.snapshot.pods.retain(|pod| pod.meta.name != "db-2");
        assert_eq!(
            judge(&checks, &plan, &cluster.snapshot),
            Verdict::not_yet("pod db-2 not found")
        );
    }
}
