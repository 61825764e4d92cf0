//! The data that a failover loses: how it is measured, limited and confirmed.

use super::failed_primary::{failed_at, silent_node, why_stop_is_unconfirmed};
use super::{Method, Planning, Promote, parts, request_of};
use crate::engine_api::{
    AcceptedLoss, DataLoss, FailedPrimary, HelperTask, OldPrimary, Unreplicated,
};
use crate::model::{Known, Node, Objection, PodName, Probe, Rule, Verdict};
use crate::phrase::{Text, bytes, kubectl, text};
use crate::plan::{
    AppliedWhen, Check, Confirmation, Effect, HelperVolumes, NodeIs, ObjectRef, Plan, Step,
    Summary, Undo,
};
use crate::planner::Situation;
use crate::planner::parts::fence::REQUEST_TIMEOUT;
use crate::planner::parts::members::member_server;
use crate::planner::parts::objections::node_off_unconfirmed;
use crate::planner::parts::{helper, stop};

/// Returns the probe that measures the unreplicated data of the old primary, and the pod to run it
/// in.
pub fn measure_data_loss(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
) -> Option<(ObjectRef, Probe)> {
    let promoter = situation.engine.promoter.as_ref()?;
    let old_primary = parts::find_old_primary(situation, to, request).ok()?;
    let candidate = member_server(situation, to).ok()?;
    let server = match &old_primary {
        OldPrimary::Healthy(server) => server,
        OldPrimary::Failed(failed) => failed.server.as_ref()?,
    };
    let probe = situation
        .with_answers(|answers| (promoter.measure_data_loss)(answers, &old_primary, &candidate))?;
    Some((server.pod.clone(), probe))
}

/// Writes into the plan of a failover what the user must know and confirm about its loss. Returns
/// the steps that measure the loss during the run, if it has a limit and can only be measured on
/// another node.
///
/// # Errors
/// If more data would be lost than was accepted, or nobody can confirm that a node is off.
pub(super) fn announce(
    planning: &Planning<'_>,
    plan: &mut Plan,
    failed: &FailedPrimary,
    unreplicated: &Unreplicated,
) -> Result<Vec<Step>, Vec<Objection>> {
    let Planning {
        situation, request, ..
    } = planning;
    let from = &failed.pod;
    let mut objections = Vec::new();
    let mut measurement = Vec::new();

    if let Some(AcceptedLoss::Bytes(limit)) = request.failover {
        if let Some(task) = &unreplicated.limit_loss
            && can_move(situation, failed)
        {
            plan.summary = Summary::of_data(deferred_summary(situation, failed, limit));
            measurement = measure_elsewhere(situation, failed, task);
        } else if let Some(loss) = &unreplicated.loss {
            objections.extend(check_limit(from, loss, limit));
        }
    }
    if request.failover != Some(AcceptedLoss::Bytes(0)) {
        plan.confirmations.push(confirmation(failed));
    }

    if let Some(node) = silent_node(situation, failed) {
        plan.confirmations.push(Confirmation {
            statement: format!(
                "node/{node} is powered off; if only cut off, there are two primaries"
            ),
            word: node.to_string(),
            is_about_node_off: true,
        });
        if request.is_unattended {
            let requirement = "the node must be off: a primary that still runs accepts writes from \
                               connected clients";
            objections.push(node_off_unconfirmed(
                node.as_str(),
                from.as_str(),
                requirement,
            ));
        }
    }

    if let Some(why) = why_stop_is_unconfirmed(situation, failed) {
        plan.confirmations.push(Confirmation {
            statement: format!(
                "the server of {from} has stopped, or its node is powered off; otherwise there are \
                 two primaries"
            ),
            word: "stopped".to_owned(),
            is_about_node_off: true,
        });
        if request.is_unattended {
            objections.push(
                Rule::NodeOff
                    .unknown(why)
                    .requirement("a primary that still runs accepts writes from connected clients")
                    .fix("make sure that it has stopped"),
            );
        }
    }

    // A server that does not respond to probes may still serve clients.
    if failed.server.is_some() {
        plan.interim_notes.push(text!(
            "the container of {from} may still run: what clients commit there until it stops is \
             not counted"
        ).essential());
    }
    plan.failed_at = failed_at(situation, failed);
    plan.accepted.extend(request.overrides.accept(objections)?);
    Ok(measurement)
}

pub(super) fn confirmation(failed: &FailedPrimary) -> Confirmation {
    Confirmation {
        statement: format!("unreplicated data on {} is lost", failed.pod),
        word: failed.pod.to_string(),
        is_about_node_off: false,
    }
}

fn check_limit(from: &PodName, loss: &DataLoss, limit_bytes: u64) -> Option<Objection> {
    let transactions = match &loss.transactions {
        Known::Value(number) => number.to_string(),
        Known::Unknown(_) => "an unknown number of".to_owned(),
    };
    match &loss.bytes {
        Known::Value(size) if *size <= limit_bytes => None,
        Known::Value(size) => Some(
            Rule::Loss
                .permanent(format!(
                    "{from} has {} of unreplicated data ({transactions} transactions)",
                    bytes(*size)
                ))
                .requirement(format!(
                    "at most {} may be lost (--accept-loss)",
                    bytes(limit_bytes)
                ))
                .fix(format!("bring {from} back, or pass --accept-loss {size}")),
        ),
        Known::Unknown(why) => Some(
            Rule::Loss
                .unknown(format!(
                    "unreplicated data on {from} cannot be measured ({why})"
                ))
                .requirement("unknown counts as more than --accept-loss")
                .fix(format!("bring {from} back, or pass --accept-loss any")),
        ),
    }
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
        && !failed.volumes.is_empty()
        && situation.topology.has_manual_roles()
        && situation.pinned_node_of(&failed.pod).is_none()
        && situation.snapshot.nodes.iter().any(can_use)
}

/// Detaches the volumes from the node of the failed primary, and measures on another node.
fn measure_elsewhere(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    task: &HelperTask,
) -> Vec<Step> {
    let volumes = HelperVolumes::Fenced(failed.volumes.clone());
    let [mut run, delete] = helper::steps(&failed.pod, &failed.container, volumes, None, task);
    run.undo = Undo::by(
        delete.effect.clone(),
        AppliedWhen::Idempotent,
        delete.ensures.clone(),
    );
    let Some(node) = silent_node(situation, failed).and_then(|name| situation.node(name)) else {
        return vec![run, delete];
    };

    // With this taint, Kubernetes detaches volumes without the confirmation of the kubelet.
    // https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown
    let node = ObjectRef::of(&node.meta);
    let taint = |tainted| Effect::OutOfService {
        node: node.clone(),
        tainted,
        member: failed.pod.clone(),
    };
    let detach = Step::observed(
        taint(true),
        Check::Node(node.clone(), NodeIs::OutOfService(true)),
        Undo::by(taint(false), AppliedWhen::Idempotent, Vec::new()),
        REQUEST_TIMEOUT,
    );
    let untaint = Step::idempotent(
        taint(false),
        Undo::not_needed("the volumes are detached"),
        REQUEST_TIMEOUT,
    );
    vec![detach, run, delete, untaint]
}

/// The failed primary after the steps of [`announce`], which free its volumes from its node.
pub(super) fn after_measurement(failed: &FailedPrimary, measurement: &[Step]) -> FailedPrimary {
    if measurement.is_empty() {
        return failed.clone();
    }
    FailedPrimary {
        node: None,
        node_ready: true,
        ..failed.clone()
    }
}

/// The summary of a failover whose data loss is measured by one of its steps.
fn deferred_summary(situation: &Situation<'_>, failed: &FailedPrimary, limit_bytes: u64) -> String {
    let taint = match silent_node(situation, failed) {
        Some(node) => format!("; the taint deletes all pods on node/{node}"),
        None => String::new(),
    };
    let amount = if limit_bytes == 0 {
        "no".to_owned()
    } else {
        format!("at most {} of", bytes(limit_bytes))
    };
    format!(
        "failover only if {} has {amount} unreplicated data; otherwise it starts on another node, \
         as the primary{taint}",
        failed.pod
    )
}

/// Notes on the slower ways without a loss, if another node can use the volumes of a primary whose
/// node is down.
pub(super) fn alternatives(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    to: &PodName,
    unreplicated: &Unreplicated,
) -> Vec<Text> {
    let pod = &failed.pod;
    let namespace = situation.namespace();
    if !can_move(situation, failed) || situation.is_fenced(pod) {
        return Vec::new();
    }

    let mut notes = Vec::new();
    if failed
        .node
        .as_ref()
        .is_some_and(|node| situation.node(node).is_some())
        && stop::check_restart(situation, pod).is_none()
    {
        notes.push(text!(
            "instead, to lose nothing, start {pod} on another node; writes wait for its volume and \
             its crash recovery: {}",
            kubectl("stateful migrate {} -n {}", &[pod, namespace])
        ));
    }
    if unreplicated.limit_loss.is_some() {
        notes.push(text!(
            "instead, to fail over only if nothing is lost, read its volume first; writes wait for \
             that: {}",
            kubectl(
                "stateful promote {} --failover --to {} --accept-loss 0 -n {}",
                &[&situation.workload.meta.name, to, namespace]
            )
        ));
    }
    notes
}

/// Compares a new measurement of the data loss with the announced number of transactions.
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
    let method =
        request_of(plan).map(|(to, request)| Method::for_candidate(situation, to, &request));
    let lost = match method {
        Some(Ok(Method::Failover(failover))) => {
            let promotion = &failover.parts.promotion;
            lost_transactions(&promotion.details.unreplicated, &promotion.objections)
        }
        Some(Ok(Method::FailoverByExchange(failover))) => {
            let promotion = &failover.parts.promotion;
            lost_transactions(&promotion.details.unreplicated, &promotion.objections)
        }
        Some(Err(objections)) => {
            let reasons: Vec<String> = objections
                .into_iter()
                .map(|objection| objection.reason)
                .collect();
            Known::Unknown(reasons.join("; "))
        }
        Some(Ok(_)) | None => return Verdict::broken("the plan is not a failover"),
    };
    match lost {
        Known::Value(lost) if lost <= announced => Verdict::Passes,
        Known::Value(lost) => Verdict::broken(format!(
            "the data loss has grown from {announced} to {lost} transactions"
        )),
        Known::Unknown(why) => {
            Verdict::unknown(format!("the data loss cannot be measured ({why})"))
        }
    }
}

/// An engine that refuses has measured nothing, and its first objection says why.
fn lost_transactions(unreplicated: &Unreplicated, objections: &[Objection]) -> Known<u64> {
    if let Some(loss) = &unreplicated.loss {
        return loss.transactions.clone();
    }
    let why = objections.first().map(|objection| objection.reason.clone());
    Known::Unknown(why.unwrap_or_default())
}
