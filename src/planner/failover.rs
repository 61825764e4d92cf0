//! Failover: how the failed primary is fenced, and how it rejoins as a replica.

mod failed_primary;

use super::helper;

pub(super) use self::failed_primary::{
    check_scaled_away, check_sources, check_unreachable, find_failed_primary, unreachable_note, unreachable_replicas,
};
use self::failed_primary::{locate_failed_primary, unresponsive};
use super::Situation;
use super::objections::{node_off_confirmation, node_off_unconfirmed};
use super::promote::{AcceptedLoss, PlanParts, Promote, plan_parts, request_of};
use crate::engine::{DataLoss, FailedPrimary, OldPrimary, Rejoin};
use crate::model::{Known, PodManagement, PodName, Volume, fence_taint};
use crate::phrase::{bytes, kubectl};
use crate::plan::{
    AppliedWhen, Check, Confirmation, Effect, HelperPod, ObjectRef, Objection, ObjectionKind, Plan, Step, Timeout,
    Undo, Verdict, When,
};

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// Timeout for a kubelet to stop a pod that is deleted with [`GRACE_SECONDS`].
const POD_STOP_TIMEOUT: Timeout = Timeout::seconds(120);

/// How long to wait for the node of the failed primary. It may be off for days; the run can be resumed then.
const NODE_RETURN_TIMEOUT: Timeout = Timeout::seconds(10);

/// Grace period, in seconds, of a server that does not respond.
const GRACE_SECONDS: u32 = 1;

/// The failed primaries that earlier failovers have left fenced. Each pod has stopped, or waits for a node that is down to confirm it.
pub(super) fn fenced_members(situation: &Situation<'_>) -> impl Iterator<Item = FailedPrimary> {
    unresponsive(situation).into_iter().filter_map(|pod| locate_failed_primary(situation, &pod).ok()).filter(|failed| {
        let pod = situation.pod(&failed.pod).filter(|pod| pod.node.is_some());
        is_fenced(situation, failed) && pod.is_none_or(|pod| pod.meta.deleting.is_some() && !failed.node_ready)
    })
}

fn is_fenced(situation: &Situation<'_>, failed: &FailedPrimary) -> bool {
    let key = fence_taint(&situation.workload.meta.namespace, &failed.pod);
    let node = situation.snapshot.nodes.iter().filter(|node| node.meta.uid == failed.node.uid);
    let mut volumes = situation.snapshot.volumes_of(situation.set_of(failed.pod.as_str()), &failed.pod);
    node.flat_map(|node| &node.taints).any(|taint| taint.key == key) || volumes.any(Volume::is_fenced)
}

fn is_member_fenced(situation: &Situation<'_>, member: &PodName) -> bool {
    locate_failed_primary(situation, member).is_ok_and(|failed| is_fenced(situation, &failed))
}

/// The pod of the failed primary, if it may be running.
fn scheduled_pod(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<ObjectRef> {
    situation.pod(&failed.pod).filter(|pod| pod.node.is_some()).map(|pod| ObjectRef::of(&pod.meta))
}

/// Whether the node was cordoned before this run.
fn is_cordoned(situation: &Situation<'_>, failed: &FailedPrimary) -> bool {
    situation.snapshot.nodes.iter().any(|node| node.meta.uid == failed.node.uid && node.unschedulable)
}

/// Preconditions of the promotion: the failed primary is fenced, unless a failover manager decides who accepts writes,
/// and none of the other replicas `pods` is missing, since it may have received more changes than the candidate.
pub(super) fn promotion_preconditions(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    pods: Vec<PodName>,
) -> Vec<Check> {
    let exist = (!pods.is_empty()).then_some(Check::Exist { pods });
    let fenced = (!situation.has_failover_manager()).then(|| fenced_check(situation, failed));
    exist.into_iter().chain(fenced).collect()
}

fn fenced_check(situation: &Situation<'_>, failed: &FailedPrimary) -> Check {
    Check::NotScheduled { member: failed.pod.clone(), terminating: scheduled_pod(situation, failed) }
}

/// Since when the node of the failed primary, or else its pod, is not ready. A server that only hangs may still be ready.
pub(super) fn failed_at(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<jiff::Timestamp> {
    let node = situation.snapshot.nodes.iter().filter(|node| node.meta.uid == failed.node.uid);
    let pod = situation.pod(&failed.pod).into_iter().flat_map(|pod| &pod.conditions);
    let mut conditions = node.flat_map(|node| &node.conditions).chain(pod);
    conditions.find(|condition| condition.kind == "Ready" && condition.status != "True")?.since
}

/// The words to type at the prompt if no flag replaces them.
pub(super) fn confirmations(failed: &FailedPrimary) -> Vec<Confirmation> {
    let off = (!failed.node_ready).then(|| node_off_confirmation(&failed.node.name));
    std::iter::once(data_loss_confirmation(failed)).chain(off).collect()
}

pub(super) fn data_loss_confirmation(failed: &FailedPrimary) -> Confirmation {
    Confirmation { statement: format!("unreplicated data on {} is lost", failed.pod), word: failed.pod.to_string() }
}

/// Refusals because more data would be lost than was accepted.
pub(super) fn check_data_loss(parts: &PlanParts, request: &Promote) -> Vec<Objection> {
    let (Some(accepted), Some(measured)) = (request.failover, &parts.promotion.loss) else { return Vec::new() };
    let OldPrimary::Failed(failed) = &parts.old_primary else { return Vec::new() };
    let mut found = Vec::new();
    let from = &failed.pod;
    match (accepted, &measured.bytes) {
        (AcceptedLoss::Confirm | AcceptedLoss::Any, _) => {}
        (AcceptedLoss::Bytes(limit), Known::Value(lost)) if *lost <= limit => {}
        (AcceptedLoss::Bytes(limit), Known::Value(lost)) => found.push(
            Objection::new(
                "loss",
                ObjectionKind::Permanent,
                format!(
                    "{from} has {} of unreplicated data ({} transactions)",
                    bytes(*lost),
                    format_lost_transactions(measured)
                ),
                format!("at most {} may be lost (--accept-loss)", bytes(limit)),
            )
            .hint(format!("bring {from} back, or pass --accept-loss {lost}")),
        ),
        (AcceptedLoss::Bytes(_), Known::Unknown(why)) => found.push(
            Objection::new(
                "loss",
                ObjectionKind::Unknown,
                format!("unreplicated data on {from} cannot be measured ({why})"),
                "unknown counts as more than --accept-loss",
            )
            .hint(format!("bring {from} back, or pass --accept-loss any")),
        ),
    }
    if !failed.node_ready && accepted != AcceptedLoss::Confirm {
        let rule = "the node must be off: a primary that still runs accepts writes from connected clients";
        found.push(node_off_unconfirmed(&failed.node.name, from.as_str(), rule));
    }
    found
}

impl PlanParts {
    pub(super) fn lost_transactions(&self) -> Known<u64> {
        let unknown =
            || Known::Unknown(self.promotion.objections.first().map(|one| one.measured.clone()).unwrap_or_default());
        self.promotion.loss.as_ref().map_or_else(unknown, |loss| loss.transactions.clone())
    }
}

/// Compares a new measurement of the data loss with the announced one.
pub(super) fn is_loss_at_most(situation: &Situation<'_>, plan: &Plan, pod: &ObjectRef, announced: u64) -> Verdict {
    if matches!(situation.snapshot.pod(&pod.uid), Known::Value(None)) {
        return Verdict::broken(format!("pod/{} was deleted before its data loss could be measured again", pod.name));
    }
    let Some((to, request)) = request_of(plan) else { return Verdict::broken("the plan is not a failover") };
    match plan_parts(situation, to, &request)
        .map_or_else(|objection| Known::Unknown(objection.measured), |parts| parts.lost_transactions())
    {
        Known::Value(lost) if lost <= announced => Verdict::Holds,
        Known::Value(lost) => {
            Verdict::broken(format!("the data loss has grown from {announced} to {lost} transactions"))
        }
        Known::Unknown(why) => Verdict::unknown(format!("the data loss cannot be measured ({why})")),
    }
}

fn format_lost_transactions(loss: &DataLoss) -> String {
    loss.transactions.value().map_or_else(|| "an unknown number of".to_owned(), ToString::to_string)
}

/// Deletes the pod of the failed primary after the promotion. The failover manager makes it a replica when it returns.
pub(super) fn delete_after_failover(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    is_promoted: Option<Check>,
    rejoined_when: Check,
) -> Vec<Step> {
    let mut steps = fence(situation, failed, None, None);
    if let Some(step) = steps.last_mut() {
        // The failover manager may have made it the primary again before a `resume`.
        step.requires.extend(is_promoted);
        step.ensures.extend((failed.node_ready && !is_cordoned(situation, failed)).then_some(rejoined_when));
    }
    steps
}

/// Fences the failed primary: taints the node to which its volumes are pinned, and deletes its pod. With a failover manager the node
/// is not tainted. `max_loss` is the announced number of transactions, unless any loss is accepted.
pub(super) fn fence(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    max_loss: Option<u64>,
    restart_risk: Option<String>,
) -> Vec<Step> {
    // The undo of this run must not remove the fence of an earlier one.
    let taint = (!situation.has_failover_manager() && !is_fenced(situation, failed)).then(|| set_fence(failed, true));
    let delete_step = situation.pod(&failed.pod).map(|pod| {
        let pod_ref = ObjectRef::of(&pod.meta);
        let gone = Check::PodGone { pod: pod_ref.clone() };
        // Until it is stopped, the failed primary may accept writes for a moment.
        let loss_unchanged = max_loss.map(|transactions| Check::DataLossAtMost { pod: pod_ref.clone(), transactions });
        // A step that is skipped checks nothing, and a missing pod does not show who has deleted it.
        let (when, applied_when) = match loss_unchanged {
            Some(_) => (When::Always, AppliedWhen::Idempotent),
            None => (When::UnlessApplied, AppliedWhen::Observed(gone.clone())),
        };
        Step {
            when,
            requires: loss_unchanged.into_iter().collect(),
            effect: Effect::DeletePod { pod: pod_ref, grace_seconds: GRACE_SECONDS },
            // Repeating it is harmless: the uid protects a new pod of the same name.
            applied_when,
            // A node that is off cannot confirm it. It is enough that Services no longer send clients to the pod.
            ensures: if failed.node_ready { vec![gone] } else { Vec::new() },
            undo: restart_risk.map_or_else(
                || Undo::NotNeeded { why: "the StatefulSet recreates the pod".to_owned() },
                |why| Undo::Impossible { why },
            ),
            timeout: POD_STOP_TIMEOUT,
        }
    });
    taint.into_iter().chain(delete_step).collect()
}

fn set_fence(failed: &FailedPrimary, fenced: bool) -> Step {
    let effect = |fenced| Effect::Fence { node: failed.node.clone(), member: failed.pod.clone(), fenced };
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: effect(fenced),
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
        undo: Undo::by(effect(!fenced), AppliedWhen::Idempotent, Vec::new()),
        timeout: REQUEST_TIMEOUT,
    }
}

/// Waits for the node to return, and for its kubelet to confirm that the old pod has stopped.
fn node_checks(situation: &Situation<'_>, failed: &FailedPrimary) -> Vec<Check> {
    let gone = scheduled_pod(situation, failed).map(|pod| Check::PodGone { pod });
    std::iter::once(Check::NodeReady { node: failed.node.clone() }).chain(gone).collect()
}

/// The steps with which a fenced primary rejoins, by the method that the engine has returned.
pub(super) fn rejoin(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    prepare: Option<Rejoin>,
    demote: Option<Step>,
) -> Vec<Step> {
    let prepare = prepare.map(|rejoin| prepare_and_unfence(situation, failed, rejoin));
    prepare.or_else(|| demote.map(|step| demote_on_return(situation, failed, step))).unwrap_or_default()
}

/// Lets the old primary start unchanged, and makes it a replica as soon as it responds.
fn demote_on_return(situation: &Situation<'_>, failed: &FailedPrimary, demote: Step) -> Vec<Step> {
    let mut unfence = Step { requires: demote.requires.clone(), ..set_fence(failed, false) };
    if !failed.node_ready {
        unfence.requires.extend(node_checks(situation, failed));
        unfence.timeout = NODE_RETURN_TIMEOUT;
    }
    vec![unfence, demote]
}

/// Rejoins the old primary as a replica, once its node is back.
fn prepare_and_unfence(situation: &Situation<'_>, failed: &FailedPrimary, rejoin: Rejoin) -> Vec<Step> {
    let delete_step = |requires, timeout| Step { requires, timeout, ..helper::delete_step(&failed.pod) };
    let pod = HelperPod {
        claims: failed.claims.clone(),
        ..helper::pod(&failed.pod, &failed.node, &failed.container, &rejoin)
    };
    let Rejoin { timeout, why, rejoined_when, after, .. } = rejoin;
    let requires = vec![fenced_check(situation, failed)];
    let run_helper = Step { requires, ..helper::run_step(pod, Undo::Impossible { why }, timeout) };
    let mut steps = Vec::new();
    // With a ready node, the fencing already waited until the pod had stopped.
    if !failed.node_ready {
        let mut requires = node_checks(situation, failed);
        // A node that registers again has lost its taint.
        requires.push(fenced_check(situation, failed));
        steps.push(delete_step(requires, NODE_RETURN_TIMEOUT));
    }
    steps.extend([run_helper, delete_step(Vec::new(), POD_STOP_TIMEOUT)]);
    steps.push(Step { ensures: rejoined_when, timeout: POD_STOP_TIMEOUT, ..set_fence(failed, false) });
    steps.extend(after);
    steps
}

/// The notes that apply until a failover has finished.
pub(super) fn interim_notes(situation: &Situation<'_>, failed: &FailedPrimary, to: &PodName) -> Vec<String> {
    [still_running_note(failed), node_note(situation, failed), ordered_ready_note(situation, to)]
        .into_iter()
        .flatten()
        .collect()
}

/// A note if the failed primary may still serve clients, although it does not respond to probes.
fn still_running_note(failed: &FailedPrimary) -> Option<String> {
    failed.server.as_ref().map(|_| {
        format!(
            "the container of {} may still run: what clients commit there until it stops is not counted",
            failed.pod
        )
    })
}

/// A note on the pods that cannot be scheduled on the node of the failed primary.
fn node_note(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<String> {
    let (node, pod) = (&failed.node.name, &failed.pod);
    if is_cordoned(situation, failed) {
        return Some(format!(
            "node/{node} was cordoned before: {pod} starts again only after `{}`",
            kubectl("uncordon {}", &[&node])
        ));
    }
    let has_zone = situation.snapshot.nodes.iter().any(|one| one.meta.uid == failed.node.uid && one.zone().is_some());
    let risk = if has_zone {
        String::new()
    } else {
        format!("; it has no zone, so do not delete it or tolerate its taint: {pod} would start as a second primary")
    };
    (!situation.has_failover_manager())
        .then(|| format!("while {pod} is fenced, no other pod can be scheduled on node/{node} either{risk}"))
}

/// The first of the members that are `down` for which the controller waits before it creates the pod of `member`.
fn awaited_member<'p>(
    situation: &Situation<'_>,
    member: &PodName,
    down: impl IntoIterator<Item = &'p PodName>,
) -> Option<&'p PodName> {
    let set = situation.set_of(member.as_str());
    let ordinal = set.ordinal_of(member.as_str()).filter(|_| set.pod_management == PodManagement::OrderedReady)?;
    down.into_iter().find(|other| set.ordinal_of(other.as_str()).is_some_and(|other| other < ordinal))
}

/// A note if the new primary would not be recreated while other members are down.
fn ordered_ready_note(situation: &Situation<'_>, to: &PodName) -> Option<String> {
    awaited_member(situation, to, &unresponsive(situation)).map(|from| {
        format!("do not delete pod/{to} before {from} has rejoined: with OrderedReady, it is not recreated until then")
    })
}

/// A note if the failed primary cannot rejoin in this run, because its pod waits for a member that an earlier failover has fenced.
pub(super) fn postponed_rejoin_note(situation: &Situation<'_>, failed: &FailedPrimary, to: &PodName) -> Option<String> {
    let mut fenced = unresponsive(situation);
    fenced.retain(|pod| is_member_fenced(situation, pod));
    let (from, set) = (&failed.pod, &situation.workload.meta);
    let first = awaited_member(situation, from, &fenced)?;
    let repair = kubectl("stateful promote {} --to {} -n {}", &[&set.name, to, &set.namespace]);
    Some(format!("{from} stays fenced, because {first} must rejoin first (OrderedReady): run `{repair}` once for each"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analyze::Criteria;
    use crate::analyze::tests::build::TestCluster;
    use crate::plan::{Goal, RunId};
    use crate::planner::judge;

    #[test]
    fn failover_waits_while_a_planned_replica_has_no_pod() {
        let mut cluster = TestCluster::healthy();
        let criteria = Criteria { max_lag_bytes: 0, engine: Some("postgres".to_owned()) };
        let set = cluster.set().clone();
        let failed = FailedPrimary {
            pod: "db-0".into(),
            server: None,
            container: "postgres".into(),
            claims: Vec::new(),
            node: ObjectRef::of(&cluster.node(0).meta),
            node_ready: true,
        };
        let situation = Situation::new(&cluster.snapshot, &set.meta.uid, None, &criteria).expect("the set");
        let checks = promotion_preconditions(&situation, &failed, vec!["db-2".into()]);
        let goal = Goal::ScaleDown { from: 3, to: 3 };
        let plan = situation.plan(RunId("one".to_owned()), cluster.snapshot.taken_at, goal, &[]);
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::Holds);
        cluster.snapshot.pods.retain(|pod| pod.meta.name != "db-2");
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::not_yet("pod db-2 not found"));
    }
}
