//! Failover: how the failed primary is fenced, and how it rejoins as a replica.

use super::clients::{no_writes_routed, pod_or_template};
use super::{PlanParts, Promote, member_server, plan_parts, request_of};
use crate::analyze::{POD_NAME_LABEL, is_for_writes, is_primary_label, selects_labels};
use crate::engine::{AcceptedLoss, DataLoss, FailedPrimary, OldPrimary, Rejoin};
use crate::model::{
    ContainerName, Known, Node, NodeName, Objection, Pod, PodManagement, PodName, Resource, Rule,
    Service, Verdict, is_at,
};
use crate::phrase::{Text, bytes, kubectl, list, text};
use crate::plan::{
    AbsentMember, AppliedWhen, BoundVolume, Check, Confirmation, Effect, HelperVolumes, MemberIs,
    NodeIs, ObjectRef, OnFailure, Phase, Plan, PodIs, SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::objections::node_off_unconfirmed;
use crate::planner::{Situation, helper};

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// Time for a kubelet to stop a pod after its grace period, in seconds.
const POD_STOP_SECONDS: u64 = 120;

/// Timeout for a member to start again. Its volumes may have to be attached to another node.
const START_TIMEOUT: Timeout = Timeout::seconds(600);

/// A server that has run for less after a crash is expected to crash again.
const CRASH_SECONDS: i64 = 20;

/// Grace period, in seconds, of a server that does not respond.
const GRACE_SECONDS: u32 = 1;

/// The former primaries that earlier runs have left fenced, and whose pods have stopped or are
/// terminating.
pub(in crate::planner) fn fenced_members(
    situation: &Situation<'_>,
) -> impl Iterator<Item = FailedPrimary> {
    let is_stopped = |member: &PodName| {
        situation
            .pod(member)
            .is_none_or(|pod| pod.node.is_none() || pod.meta.deleting.is_some())
    };
    let fenced = unresponsive(situation)
        .into_iter()
        .filter(move |pod| situation.is_fenced(pod) && is_stopped(pod));
    fenced.filter_map(|pod| locate(situation, &pod).ok())
}

/// The pod of the failed primary, if it may be running.
fn scheduled_pod(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<ObjectRef> {
    situation
        .pod(&failed.pod)
        .filter(|pod| pod.node.is_some())
        .map(|pod| ObjectRef::of(&pod.meta))
}

/// The node of the failed primary, if its pod could not start there, nor anywhere else.
fn cordoned_node<'f>(situation: &Situation<'_>, failed: &'f FailedPrimary) -> Option<&'f NodeName> {
    let is_cordoned =
        |name: &&NodeName| situation.node(name).is_some_and(|node| node.unschedulable);
    failed
        .node
        .as_ref()
        .filter(is_cordoned)
        .filter(|_| situation.pinned_node_of(&failed.pod).is_some())
}

/// The node that the user must confirm to be off.
fn silent_node<'f>(situation: &Situation<'_>, failed: &'f FailedPrimary) -> Option<&'f NodeName> {
    failed.lost_node().filter(|node| situation.is_silent(node))
}

/// Preconditions of the promotion: the failed primary is fenced, unless a failover manager decides
/// who accepts writes, and none of the other replicas `pods` is missing, since it may have received
/// more changes than the candidate.
pub(in crate::planner) fn promotion_preconditions(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    pods: Vec<PodName>,
) -> Vec<Check> {
    let exist = (!pods.is_empty()).then_some(Check::Set(SetHas::Pods(pods)));
    let fenced = fenced_checks(situation, failed)
        .into_iter()
        .filter(|_| !situation.topology.has_failover_manager());
    exist.into_iter().chain(fenced).collect()
}

/// A pod that was scheduled before the fence may have mounted its volumes.
fn fenced_checks(situation: &Situation<'_>, failed: &FailedPrimary) -> [Check; 2] {
    [
        MemberIs::Fenced(failed.volumes.clone()),
        MemberIs::NotScheduled {
            terminating: scheduled_pod(situation, failed),
        },
    ]
    .map(|is| Check::Member(failed.pod.clone(), is))
}

/// Since when the node of the failed primary, or else its pod, is not ready. A server that only
/// hangs may still be ready.
pub(in crate::planner) fn failed_at(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Option<jiff::Timestamp> {
    let node = failed.node.iter().filter_map(|name| situation.node(name));
    let pod = situation
        .pod(&failed.pod)
        .into_iter()
        .flat_map(|pod| &pod.conditions);
    let mut conditions = node.flat_map(|node| &node.conditions).chain(pod);
    conditions
        .find(|condition| condition.kind == "Ready" && condition.status != "True")?
        .since
}

/// What the user confirms at the prompt if no flag replaces that.
pub(in crate::planner) fn confirmations(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    request: &Promote,
) -> Vec<Confirmation> {
    let off = silent_node(situation, failed).map(|node| Confirmation {
        statement: format!("node/{node} is powered off; if only cut off, there are two primaries"),
        word: node.to_string(),
    });
    let may_lose = request.failover != Some(AcceptedLoss::Bytes(0));
    may_lose
        .then(|| data_loss_confirmation(failed))
        .into_iter()
        .chain(off)
        .collect()
}

/// Whether the node of the failed primary is down, and another one can use all its volumes.
fn can_move(situation: &Situation<'_>, failed: &FailedPrimary) -> bool {
    let volumes = || {
        situation
            .snapshot
            .volumes_of(situation.set_of(failed.pod.as_str()), &failed.pod)
    };
    let can_use = |node: &Node| {
        node.is_ready()
            && !node.unschedulable
            && volumes().all(|(_, volume)| volume.is_accessible_from(node))
    };
    !failed.node_ready
        && situation.topology.has_manual_roles()
        && situation.pinned_node_of(&failed.pod).is_none()
        && situation.snapshot.nodes.iter().any(can_use)
}

/// The slower ways, if another node can use the volumes of a primary whose node is down.
fn alternatives(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    parts: &PlanParts<'_>,
) -> Vec<Text> {
    let (pod, namespace) = (&failed.pod, situation.namespace());
    if !can_move(situation, failed) || situation.is_fenced(pod) {
        return Vec::new();
    }
    let has_node = failed
        .node
        .as_ref()
        .is_some_and(|node| situation.node(node).is_some());
    let migrate = kubectl("stateful migrate {} -n {}", &[pod, namespace]);
    let measure = kubectl(
        "stateful promote {} --failover --to {} --accept-loss 0 -n {}",
        &[
            &situation.workload.meta.name,
            &parts.candidate.name(),
            namespace,
        ],
    );
    [
        has_node.then(|| {
            text!(
                "instead, to lose nothing, start {pod} on another node; writes wait for its volume \
                 and its crash recovery: {}",
                migrate
            )
        }),
        parts.promotion.limit_loss.as_ref().map(|_| {
            text!(
                "instead, to fail over only if nothing is lost, read its volume first; writes wait \
                 for that: {}",
                measure
            )
        }),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The helper pod that measures on another node what could not be measured in the pod of the failed
/// primary.
pub(super) fn deferred_measurement<'p>(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    parts: &'p PlanParts<'_>,
) -> Option<&'p Rejoin> {
    parts
        .promotion
        .limit_loss
        .as_ref()
        .filter(|_| can_move(situation, failed))
}

/// Detaches the volumes from the node of the failed primary, and runs the `measurement` on another
/// one.
pub(super) fn measure_elsewhere(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    measurement: &Rejoin,
) -> Vec<Step> {
    let node = silent_node(situation, failed)
        .and_then(|name| situation.node(name))
        .map(|node| ObjectRef::of(&node.meta));
    let taint = |node: &ObjectRef, tainted| Effect::OutOfService {
        node: node.clone(),
        tainted,
        member: failed.pod.clone(),
    };
    let detach = node.as_ref().map(|node| {
        let undo = Undo::by(taint(node, false), AppliedWhen::Idempotent, Vec::new());
        Step::observed(
            taint(node, true),
            Check::Node(node.clone(), NodeIs::OutOfService(true)),
            undo,
            REQUEST_TIMEOUT,
        )
    });
    let untaint = node.as_ref().map(|node| {
        Step::idempotent(
            taint(node, false),
            Undo::NotNeeded {
                why: "the volumes are detached".to_owned(),
            },
            REQUEST_TIMEOUT,
        )
    });
    let volumes = HelperVolumes::Fenced(failed.volumes.clone());
    let [run, delete] = helper::steps(&failed.pod, &failed.container, volumes, None, measurement);
    let undo = Undo::by(
        delete.effect.clone(),
        AppliedWhen::Idempotent,
        delete.ensures.clone(),
    );
    detach
        .into_iter()
        .chain([Step { undo, ..run }, delete])
        .chain(untaint)
        .collect()
}

/// The summary of a failover whose data loss is measured by one of its steps.
pub(super) fn deferred_summary(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    limit: u64,
) -> String {
    let taint = silent_node(situation, failed)
        .map(|node| format!("; the taint deletes all pods on node/{node}"))
        .unwrap_or_default();
    let (pod, amount) = (
        &failed.pod,
        if limit == 0 {
            "no".to_owned()
        } else {
            format!("at most {} of", bytes(limit))
        },
    );
    format!(
        "failover only if {pod} has {amount} unreplicated data; otherwise it starts on another \
         node, as the primary{taint}"
    )
}

pub(in crate::planner) fn data_loss_confirmation(failed: &FailedPrimary) -> Confirmation {
    Confirmation {
        statement: format!("unreplicated data on {} is lost", failed.pod),
        word: failed.pod.to_string(),
    }
}

/// Refusals because more data would be lost than was accepted.
pub(in crate::planner) fn check_data_loss(
    situation: &Situation<'_>,
    parts: &PlanParts<'_>,
    request: &Promote,
) -> Vec<Objection> {
    let (Some(accepted), Some(measured)) = (request.failover, &parts.promotion.loss) else {
        return Vec::new();
    };
    let OldPrimary::Failed(failed) = &parts.old_primary else {
        return Vec::new();
    };
    let mut found = Vec::new();
    let from = &failed.pod;
    match (accepted, &measured.bytes) {
        (AcceptedLoss::Confirm | AcceptedLoss::Any, _) => {}
        (AcceptedLoss::Bytes(limit), Known::Value(lost)) if *lost <= limit => {}
        (AcceptedLoss::Bytes(limit), Known::Value(lost)) => found.push(
            Rule::Loss
                .permanent(format!(
                    "{from} has {} of unreplicated data ({} transactions)",
                    bytes(*lost),
                    format_lost_transactions(measured)
                ))
                .limit(format!(
                    "at most {} may be lost (--accept-loss)",
                    bytes(limit)
                ))
                .hint(format!("bring {from} back, or pass --accept-loss {lost}")),
        ),
        (AcceptedLoss::Bytes(_), Known::Unknown(_))
            if deferred_measurement(situation, failed, parts).is_some() => {}
        (AcceptedLoss::Bytes(_), Known::Unknown(why)) => found.push(
            Rule::Loss
                .unknown(format!(
                    "unreplicated data on {from} cannot be measured ({why})"
                ))
                .limit("unknown counts as more than --accept-loss")
                .hint(format!("bring {from} back, or pass --accept-loss any")),
        ),
    }
    if let Some(node) = silent_node(situation, failed).filter(|_| request.is_unattended) {
        let rule =
            "the node must be off: a primary that still runs accepts writes from connected clients";
        found.push(node_off_unconfirmed(node.as_str(), from.as_str(), rule));
    }
    found
}

impl PlanParts<'_> {
    pub(in crate::planner) fn lost_transactions(&self) -> Known<u64> {
        let unknown = || {
            Known::Unknown(
                self.promotion
                    .objections
                    .first()
                    .map(|one| one.measured.clone())
                    .unwrap_or_default(),
            )
        };
        self.promotion
            .loss
            .as_ref()
            .map_or_else(unknown, |loss| loss.transactions.clone())
    }
}

/// Compares a new measurement of the data loss with the announced one.
pub(in crate::planner) fn is_loss_at_most(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &ObjectRef,
    announced: u64,
) -> Verdict {
    if matches!(situation.snapshot.pod(&pod.uid), Known::Value(None)) {
        return Verdict::broken(format!(
            "pod/{} was deleted before its data loss could be measured again",
            pod.name
        ));
    }
    let Some((to, request)) = request_of(plan) else {
        return Verdict::broken("the plan is not a failover");
    };
    match plan_parts(situation, to, &request).map_or_else(
        |objection| Known::Unknown(objection.measured),
        |parts| parts.lost_transactions(),
    ) {
        Known::Value(lost) if lost <= announced => Verdict::Holds,
        Known::Value(lost) => Verdict::broken(format!(
            "the data loss has grown from {announced} to {lost} transactions"
        )),
        Known::Unknown(why) => {
            Verdict::unknown(format!("the data loss cannot be measured ({why})"))
        }
    }
}

fn format_lost_transactions(loss: &DataLoss) -> String {
    loss.transactions
        .value()
        .map_or_else(|| "an unknown number of".to_owned(), ToString::to_string)
}

/// Deletes the pod of the failed primary after the promotion. The failover manager makes it a
/// replica when it returns.
pub(in crate::planner) fn delete_after_failover(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    is_promoted: Option<Check>,
    rejoined_when: Check,
) -> Vec<Step> {
    let mut steps = fence(situation, failed, None, None);
    if let Some(step) = steps.last_mut() {
        // The failover manager may have made it the primary again before a `resume`.
        step.requires.extend(is_promoted);
        step.ensures.extend(
            (failed.node_ready && cordoned_node(situation, failed).is_none())
                .then_some(rejoined_when),
        );
    }
    steps
}

/// Fences a former primary: takes its volumes, and deletes its pod. With a failover manager it
/// keeps its volumes. `max_loss` is the announced number of transactions, unless any loss is
/// accepted.
pub(in crate::planner) fn fence(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    max_loss: Option<u64>,
    restart_risk: Option<String>,
) -> Vec<Step> {
    // The undo of this run must not remove the fence of an earlier one.
    let needs_fence =
        !situation.topology.has_failover_manager() && !situation.is_fenced(&failed.pod);
    let unbind = needs_fence.then(|| set_fence(&failed.pod, &failed.volumes, true));
    let responds = situation.topology.has_role(&failed.pod);
    let grace_seconds = if responds {
        situation
            .set_of(failed.pod.as_str())
            .grace_seconds()
            .max(GRACE_SECONDS)
    } else {
        GRACE_SECONDS
    };
    let delete_step = situation.pod(&failed.pod).map(|pod| {
        let pod_ref = ObjectRef::of(&pod.meta);
        // Without a failover manager, the promotion needs the confirmation of the kubelet.
        let gone = if failed.node_ready && situation.topology.has_manual_roles() {
            Check::Pod(pod_ref.clone(), PodIs::Stopped)
        } else {
            Check::Pod(pod_ref.clone(), PodIs::Deleted)
        };
        // Until it is stopped, the failed primary may accept writes for a moment.
        let loss_unchanged = max_loss.map(|transactions| {
            Check::Safe(SafeTo::Lose {
                pod: pod_ref.clone(),
                transactions,
            })
        });
        // A step that is skipped checks nothing, and a missing pod does not show who has deleted
        // it.
        let (when, applied_when) = match loss_unchanged {
            Some(_) => (When::Always, AppliedWhen::Idempotent),
            None => (When::UnlessApplied, AppliedWhen::Observed(gone.clone())),
        };
        Step {
            when,
            requires: loss_unchanged.into_iter().collect(),
            effect: Effect::DeletePod {
                pod: pod_ref,
                grace_seconds,
            },
            // Repeating it is harmless: the uid protects a new pod of the same name.
            applied_when,
            // A node that is off cannot confirm it. It is enough that Services no longer send
            // clients to the pod.
            ensures: if failed.node_ready {
                vec![gone]
            } else {
                Vec::new()
            },
            undo: restart_risk.map_or_else(
                || Undo::NotNeeded {
                    why: "the StatefulSet recreates the pod".to_owned(),
                },
                |why| Undo::Impossible { why: why.into() },
            ),
            timeout: Timeout::seconds(POD_STOP_SECONDS + u64::from(grace_seconds)),
        }
    });
    unbind.into_iter().chain(delete_step).collect()
}

/// The phase of one step of [`fence`].
pub(in crate::planner) fn fence_phase(unfenced: &Phase, step: Step) -> Phase {
    let mut phase = unfenced.clone();
    // Once the pod is deleted, the measurement cannot be repeated.
    if step
        .requires
        .iter()
        .any(|check| matches!(check, Check::Safe(SafeTo::Lose { .. })))
    {
        phase.on_failure = OnFailure::RollBack;
    }
    if let Undo::Impossible { why } = &step.undo {
        phase
            .undo
            .risks
            .push((Rule::StaleData, why.without_flags()));
    }
    phase.with([step])
}

/// The step that takes its volumes from a member, or returns them.
pub(in crate::planner) fn set_fence(
    member: &PodName,
    volumes: &[BoundVolume],
    fenced: bool,
) -> Step {
    let effect = |fenced| Effect::Fence {
        member: member.clone(),
        volumes: volumes.to_vec(),
        fenced,
    };
    Step::idempotent(
        effect(fenced),
        Undo::by(effect(!fenced), AppliedWhen::Idempotent, Vec::new()),
        REQUEST_TIMEOUT,
    )
}

/// The steps with which a fenced primary rejoins: a helper pod prepares its volumes, or else the
/// engine demotes it as soon as it responds.
pub(in crate::planner) fn rejoin(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    prepare: Option<Rejoin>,
    demote: Option<Step>,
) -> Vec<Step> {
    // Its node may just have come back.
    let stopped = scheduled_pod(situation, failed).map(|pod| Check::Pod(pod, PodIs::Deleted));
    let unfence = Step {
        timeout: START_TIMEOUT,
        ..set_fence(&failed.pod, &failed.volumes, false)
    };
    match (prepare, demote) {
        (Some(rejoin), _) => {
            let volumes = HelperVolumes::Fenced(failed.volumes.clone());
            let [mut run, delete] = helper::steps(
                &failed.pod,
                &failed.container,
                volumes,
                failed.node.clone(),
                &rejoin,
            );
            run.requires = stopped
                .into_iter()
                .chain(fenced_checks(situation, failed))
                .collect();
            let starts = Check::Member(failed.pod.clone(), MemberIs::NotFailing);
            let ensures = std::iter::once(starts)
                .chain(rejoin.rejoined_when)
                .collect();
            [run, delete, Step { ensures, ..unfence }]
                .into_iter()
                .chain(rejoin.after)
                .collect()
        }
        (None, Some(demote)) => {
            vec![
                Step {
                    requires: stopped.into_iter().chain(demote.requires.clone()).collect(),
                    ..unfence
                },
                demote,
            ]
        }
        (None, None) => Vec::new(),
    }
}

/// Describes a former primary that a plan leaves down.
pub(in crate::planner) fn absent(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> AbsentMember {
    let is_fenced = !situation.topology.has_failover_manager();
    let cordoned = cordoned_node(situation, failed).filter(|_| failed.lost_node().is_none());
    let node = failed.lost_node().or(cordoned).cloned();
    AbsentMember {
        pod: failed.pod.clone(),
        node,
        is_cordoned: cordoned.is_some(),
        is_fenced,
    }
}

/// Whether the pod of a fenced primary could start now.
pub(in crate::planner) fn can_start(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Result<(), String> {
    let mut fenced = unresponsive(situation);
    fenced.retain(|pod| situation.is_fenced(pod));
    match (
        failed.lost_node(),
        cordoned_node(situation, failed),
        awaited_member(situation, &failed.pod, &fenced),
    ) {
        (Some(node), ..) => Err(format!("node/{node} is down")),
        (_, Some(node), _) => Err(format!("node/{node} is cordoned")),
        (.., Some(first)) => Err(format!("{first} must rejoin first (OrderedReady)")),
        (None, None, None) => Ok(()),
    }
}

/// The notes that apply until a failover has finished.
pub(in crate::planner) fn interim_notes(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    parts: &PlanParts<'_>,
) -> Vec<Text> {
    let to = &parts.candidate.name();
    if parts.exchange.is_some() {
        return still_running_note(failed)
            .into_iter()
            .chain(alternatives(situation, failed, parts))
            .collect();
    }
    let postponed = can_start(situation, failed)
        .err()
        .filter(|_| failed.node_ready);
    let postponed =
        postponed.map(|why| text!("{} does not start again in this run: {why}", failed.pod));
    [
        still_running_note(failed),
        postponed,
        ordered_ready_note(situation, to),
    ]
    .into_iter()
    .flatten()
    .chain(alternatives(situation, failed, parts))
    .collect()
}

/// A note if the failed primary may still serve clients, although it does not respond to probes.
fn still_running_note(failed: &FailedPrimary) -> Option<Text> {
    failed.server.as_ref().map(|_| {
        text!(
            "the container of {} may still run: what clients commit there until it stops is not \
             counted",
            failed.pod
        )
    })
}

/// A note if the fence cannot reach a primary, because its node may only be cut off.
pub(super) fn cut_off_note(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<Text> {
    let (node, pod) = (silent_node(situation, failed)?, &failed.pod);
    Some(text!(
        "power off node/{node}: if it is only cut off, {pod} accepts writes from connected clients"
    ))
}

/// The first of the members that are `down` for which the controller waits before it creates the
/// pod of `member`.
fn awaited_member<'p>(
    situation: &Situation<'_>,
    member: &PodName,
    down: impl IntoIterator<Item = &'p PodName>,
) -> Option<&'p PodName> {
    let set = situation.set_of(member.as_str());
    let ordinal = set
        .ordinal_of(member.as_str())
        .filter(|_| set.pod_management == PodManagement::OrderedReady)?;
    down.into_iter().find(|other| {
        set.ordinal_of(other.as_str())
            .is_some_and(|other| other < ordinal)
    })
}

/// A note if the new primary would not be recreated while other members are down.
fn ordered_ready_note(situation: &Situation<'_>, to: &PodName) -> Option<Text> {
    awaited_member(situation, to, &unresponsive(situation))
        .map(|from| text!("do not delete pod/{to}: with OrderedReady, it would wait for {from}"))
}

/// Finds the failed primary: a member whose role is unknown, while all that respond are replicas.
pub(in crate::planner) fn find_failed_primary(
    situation: &Situation<'_>,
    request: &Promote,
) -> Result<FailedPrimary, Objection> {
    if situation.engine.promoter.is_none() {
        let title = situation.engine.title;
        let measured = format!("failover of {title} is not supported");
        let rule = "the failed primary must not be able to return as a second primary";
        return Err(Rule::Unsupported.permanent(measured).limit(rule));
    }
    if let Some(primary) = situation.topology.primaries().next() {
        return Err(Rule::PrimaryResponds
            .permanent(format!("{} is the primary, and responds", primary.pod))
            .hint("run a switchover instead, without --failover: it loses no data"));
    }
    let unresponsive = unresponsive(situation);
    let identified = identify_primary(situation, &unresponsive, request);
    match (unresponsive.as_slice(), identified) {
        ([one], _) | (_, Some(one)) => locate(situation, one),
        ([], None) => Err(Rule::NoPrimary
            .permanent("all members respond, and none is the primary")
            .limit("failover needs a primary that does not respond")
            .hint("run `promote` without --failover: it promotes only a member that has all data")),
        (several, None) => Err(Rule::Unresponsive
            .unknown(format!("{} do not respond", list(several)))
            .limit("each of them may be the primary, or have the newest data")
            .hint(
                situation
                    .with_answers(|answers| {
                        (situation.engine.promoter.as_ref()?.manager.quorum_loss_hint)(answers)
                    })
                    .unwrap_or(if situation.topology.has_manual_roles() {
                        "bring other members back first; if no Service selects the primary, name \
                         it with --expected-primary"
                    } else {
                        "bring other members back first"
                    }),
            )),
    }
}

/// The members in range whose role is unknown.
fn unresponsive(situation: &Situation<'_>) -> Vec<PodName> {
    let rows = situation
        .database
        .rows
        .iter()
        .filter(|row| row.wanted && row.role.value().is_none());
    rows.map(|row| row.pod.clone()).collect()
}

/// Finds the primary among several members that do not respond: the user, a Service, a role label
/// or the journal must name it, and nothing may name another one. The source of a replica is not
/// enough, because that may be a replica too.
fn identify_primary<'p>(
    situation: &Situation<'_>,
    members: &'p [PodName],
    request: &Promote,
) -> Option<&'p PodName> {
    let named = request.expected.as_ref().or(request.last_promoted.as_ref());
    let is_named = |member: &&PodName| {
        // `kubectl apply` may have pointed the Service to the primary of an earlier failover again.
        let was_replaced = named.is_some() && situation.is_fenced(member);
        let mut labels = situation
            .pod(member)
            .into_iter()
            .flat_map(|pod| &pod.meta.labels);
        named == Some(member)
            || no_writes_routed(situation, member) != Verdict::Holds && !was_replaced
            || labels.any(|(key, value)| is_primary_label(key, value))
    };
    let is_source = |member: &PodName| {
        let (namespace, pod) = (&situation.workload.meta.namespace, situation.pod(member));
        let mut sources = situation
            .topology
            .members
            .iter()
            .filter_map(|replica| replica.source.as_deref());
        sources.any(|host| {
            is_at(namespace, member.as_str(), None, host)
                || pod.is_some_and(|pod| pod.is_host(host))
        })
    };
    // A failover manager needs its quorum.
    let primary = members
        .iter()
        .find(is_named)
        .filter(|_| situation.topology.has_manual_roles())?;
    members
        .iter()
        .filter(|other| *other != primary)
        .all(|other| !is_named(&other) && !is_source(other))
        .then_some(primary)
}

/// The members besides the failed primary that do not respond.
pub(in crate::planner) fn unreachable_replicas(
    situation: &Situation<'_>,
    failed: &PodName,
) -> Vec<PodName> {
    unresponsive(situation)
        .into_iter()
        .filter(|pod| pod != failed)
        .collect()
}

/// Refuses a failover without some replicas, unless the user accepts that.
pub(in crate::planner) fn check_unreachable(
    situation: &Situation<'_>,
    failed: &PodName,
) -> Option<Objection> {
    let replicas = unreachable_replicas(situation, failed);
    (!replicas.is_empty()).then(|| {
        let names = list(&replicas);
        let measured = format!("besides the primary {failed}, {names} cannot be reached");
        Rule::Unreachable.unknown(measured).hint(format!(
            "bring {names} back, or make sure that {names} cannot start as a primary"
        ))
    })
}

/// Refuses a failover while a replica is configured for a server that is no member: the member that
/// does not respond may be a replica too.
pub(in crate::planner) fn check_sources(
    situation: &Situation<'_>,
    failed: &PodName,
) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let is_known = |host: &str| {
        let ip = |member| situation.pod(member).and_then(|pod| pod.ip.as_deref());
        let mut members = situation.database.rows.iter().filter(|row| row.wanted);
        let mut services = situation
            .snapshot
            .services
            .iter()
            .filter(|service| service.meta.namespace == *namespace);
        members.any(|row| is_at(namespace, row.pod.as_str(), ip(&row.pod), host))
            || services
                .any(|service| service.is_host(host) && selects_only_members(situation, service))
    };
    let mut replicas = situation
        .topology
        .members
        .iter()
        .filter(|_| situation.topology.has_manual_roles());
    replicas.find_map(|replica| {
        let host = replica.source.as_deref().filter(|host| !is_known(host))?;
        let measured = format!(
            "{} replicates from {host}, which is not a member",
            replica.pod
        );
        let rule =
            format!("that server may be the primary instead of {failed}, and it is not fenced");
        let hint = "scale up if the primary was scaled away, or annotate its StatefulSet \
                    (docs/databases.md); an IP address may be that of a member's former pod";
        Some(
            Rule::UpstreamUnknown
                .permanent(measured)
                .limit(rule)
                .hint(hint),
        )
    })
}

/// Refuses a failover if the primary may be a member that was scaled away, and not the one that
/// does not respond.
pub(in crate::planner) fn check_scaled_away(
    situation: &Situation<'_>,
    request: &Promote,
) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let services = situation
        .snapshot
        .services
        .iter()
        .filter(|service| service.meta.namespace == *namespace);
    let selected = services
        .filter(|service| is_for_writes(service))
        .filter_map(|one| one.selector.get(POD_NAME_LABEL));
    let is_scaled_away = |pod: &&String| {
        let set = situation.set_of(pod);
        set.ordinal_of(pod)
            .is_some_and(|ordinal| !set.ordinals().contains(&ordinal))
    };
    let promoted = request
        .last_promoted
        .iter()
        .filter(|_| situation.topology.has_manual_roles())
        .map(|pod| &pod.0);
    let pod = selected.chain(promoted).find(is_scaled_away)?;
    let measured = format!("{pod} may have been the primary, and was scaled away");
    let rule = "its volume may have the newest data, and it is not fenced";
    let hint = format!("start {pod} again with `kubectl scale`");
    Some(
        Rule::UpstreamUnknown
            .permanent(measured)
            .limit(rule)
            .hint(hint),
    )
}

/// Whether a Service selects a member, even one without a pod, and no other pod.
fn selects_only_members(situation: &Situation<'_>, service: &Service) -> bool {
    let selects = |pod: &Pod| {
        pod.meta.namespace == service.meta.namespace && selects_labels(service, &pod.meta.labels)
    };
    let members = || {
        situation
            .database
            .rows
            .iter()
            .filter(|row| row.wanted)
            .map(|row| &row.pod)
    };
    let mut selected = situation.snapshot.pods.iter().filter(|pod| selects(pod));
    !service.selector.is_empty()
        && members().any(|member| selects(&pod_or_template(situation, member)))
        && selected.all(|pod| members().any(|member| *member == pod.name()))
}

/// The note on a replica that a failover leaves out.
pub(in crate::planner) fn unreachable_note(
    situation: &Situation<'_>,
    replica: &PodName,
    to: &PodName,
) -> Text {
    if situation.is_left_behind(replica) {
        return text!(
            "{replica} is left out, and may have data that {to} lacks: save it, then run {}",
            kubectl(
                "stateful rebuild {} -n {}",
                &[replica, &situation.workload.meta.namespace]
            )
        );
    }
    let set = &situation.workload.meta;
    text!(
        "{replica} cannot be reached, and may have data that {to} lacks; when it is back and this \
         run has ended, {} makes it replicate from {to}, unless it is ahead and must be re-cloned",
        kubectl(
            "stateful promote {} --to {} -n {}",
            &[&set.name, to, &set.namespace]
        )
    )
}

/// Finds the volumes and the node of a primary that is to be fenced.
pub(in crate::planner) fn locate(
    situation: &Situation<'_>,
    name: &PodName,
) -> Result<FailedPrimary, Objection> {
    for (resource, noun) in [
        (Resource::Claims, "PVCs"),
        (Resource::Volumes, "PVs"),
        (Resource::Nodes, "nodes"),
    ] {
        if let Some(gap) = situation.snapshot.gap(resource) {
            let rule = "the volumes and the node of the former primary must be known to fence it";
            return Err(Rule::NotRead
                .unknown(format!("{noun} are unknown ({})", gap.why))
                .limit(rule));
        }
    }
    let volumes = situation.bound_volumes(name);
    if volumes.is_empty() && !situation.topology.has_failover_manager() {
        return Err(Rule::Fence
            .permanent(format!("{name} has no volume from a volumeClaimTemplate"))
            .limit(
                "a member without such a volume cannot be kept from starting as a second primary",
            )
            .hint(format!(
                "make sure that {name} cannot start, and manually promote the member with the most \
                 data (`status -o wide`)"
            )));
    }
    let node = situation
        .node_of(name)
        .cloned()
        .or_else(|| situation.pinned_node_of(name));
    let node_ready = node
        .as_ref()
        .is_none_or(|node| situation.node(node).is_some_and(Node::is_ready));
    let mut attached = situation
        .snapshot
        .volumes_of(situation.set_of(name.as_str()), name);
    let stranded = attached.find_map(|(_, volume)| situation.stranded_on(volume));
    let former_node = stranded.filter(|_| node.is_some() && node_ready).cloned();
    let server = situation
        .pod(name)
        .filter(|_| node_ready)
        .and_then(|_| member_server(situation, name).ok());
    let running = server.filter(|server| {
        situation
            .pod(name)
            .is_some_and(|pod| keeps_running(situation, pod, &server.container))
    });
    let container = match &running {
        Some(server) => Some(server.container.clone()),
        None => situation
            .database
            .rows
            .iter()
            .find_map(|row| database_container(situation, &row.pod)),
    };
    Ok(FailedPrimary {
        pod: name.clone(),
        server: running,
        container: container.unwrap_or_default(),
        volumes,
        node,
        node_ready,
        former_node,
    })
}

/// A container in a crash loop runs for moments. What was measured there could not be measured
/// again before its pod is deleted.
fn keeps_running(situation: &Situation<'_>, pod: &Pod, container: &ContainerName) -> bool {
    let mut states = pod
        .container_states
        .iter()
        .filter(|state| state.name == *container);
    let has_just_failed = states.any(|state| {
        let since = if let crate::model::Phase::Running { since } = state.now {
            since
        } else {
            None
        };
        state
            .last_end
            .as_ref()
            .is_some_and(|end| end.exit_code != 0)
            && since.is_some_and(|since| {
                situation.snapshot.taken_at.duration_since(since).as_secs() < CRASH_SECONDS
            })
    });
    pod.runs(container) && !has_just_failed
}

fn database_container(situation: &Situation<'_>, pod: &PodName) -> Option<ContainerName> {
    situation.container(situation.pod(pod)?)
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
        let criteria = Criteria {
            max_lag_bytes: 0,
            engine: Some("postgres".to_owned()),
        };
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
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::Holds);
        cluster.snapshot.pods.retain(|pod| pod.meta.name != "db-2");
        assert_eq!(
            judge(&checks, &plan, &cluster.snapshot),
            Verdict::not_yet("pod db-2 not found")
        );
    }
}
