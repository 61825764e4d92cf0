//! Failover: how the failed primary is fenced, and how it rejoins as a replica.

use super::clients::{no_writes_routed, pod_or_template};
use super::{AcceptedLoss, PlanParts, Promote, member_server, plan_parts, request_of};
use crate::analyze::{POD_NAME_LABEL, is_for_writes, is_primary_label, selects_labels};
use crate::engine::{DataLoss, FailedPrimary, OldPrimary, Rejoin};
use crate::model::{
    Claim, ContainerName, Known, Objection, Pod, PodManagement, PodName, Resource, Rule, Service, Verdict, Volume,
    fence_taint, is_at,
};
use crate::phrase::{bytes, kubectl, list};
use crate::plan::{
    AppliedWhen, Check, Confirmation, Effect, HelperPod, MemberIs, NodeIs, ObjectRef, OnFailure, Phase, Plan, PodIs,
    SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::objections::{node_off_confirmation, node_off_unconfirmed};
use crate::planner::{Situation, helper};

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// Timeout for a kubelet to stop a pod that is deleted with [`GRACE_SECONDS`].
const POD_STOP_TIMEOUT: Timeout = Timeout::seconds(120);

/// How long to wait for the node of the failed primary. It may be off for days; the run can be resumed then.
const NODE_RETURN_TIMEOUT: Timeout = Timeout::seconds(10);

/// Grace period, in seconds, of a server that does not respond.
const GRACE_SECONDS: u32 = 1;

/// The failed primaries that earlier failovers have left fenced. Each pod has stopped, or waits for a node that is down to confirm it.
pub(in crate::planner) fn fenced_members(situation: &Situation<'_>) -> impl Iterator<Item = FailedPrimary> {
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
pub(in crate::planner) fn promotion_preconditions(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    pods: Vec<PodName>,
) -> Vec<Check> {
    let exist = (!pods.is_empty()).then_some(Check::Set(SetHas::Pods(pods)));
    let fenced = (!situation.topology.has_failover_manager()).then(|| fenced_check(situation, failed));
    exist.into_iter().chain(fenced).collect()
}

fn fenced_check(situation: &Situation<'_>, failed: &FailedPrimary) -> Check {
    Check::Member(failed.pod.clone(), MemberIs::NotScheduled { terminating: scheduled_pod(situation, failed) })
}

/// Since when the node of the failed primary, or else its pod, is not ready. A server that only hangs may still be ready.
pub(in crate::planner) fn failed_at(situation: &Situation<'_>, failed: &FailedPrimary) -> Option<jiff::Timestamp> {
    let node = situation.snapshot.nodes.iter().filter(|node| node.meta.uid == failed.node.uid);
    let pod = situation.pod(&failed.pod).into_iter().flat_map(|pod| &pod.conditions);
    let mut conditions = node.flat_map(|node| &node.conditions).chain(pod);
    conditions.find(|condition| condition.kind == "Ready" && condition.status != "True")?.since
}

/// The words to type at the prompt if no flag replaces them.
pub(in crate::planner) fn confirmations(failed: &FailedPrimary) -> Vec<Confirmation> {
    let off = (!failed.node_ready).then(|| node_off_confirmation(&failed.node.name));
    std::iter::once(data_loss_confirmation(failed)).chain(off).collect()
}

pub(in crate::planner) fn data_loss_confirmation(failed: &FailedPrimary) -> Confirmation {
    Confirmation { statement: format!("unreplicated data on {} is lost", failed.pod), word: failed.pod.to_string() }
}

/// Refusals because more data would be lost than was accepted.
pub(in crate::planner) fn check_data_loss(parts: &PlanParts, request: &Promote) -> Vec<Objection> {
    let (Some(accepted), Some(measured)) = (request.failover, &parts.promotion.loss) else { return Vec::new() };
    let OldPrimary::Failed(failed) = &parts.old_primary else { return Vec::new() };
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
                .limit(format!("at most {} may be lost (--accept-loss)", bytes(limit)))
                .hint(format!("bring {from} back, or pass --accept-loss {lost}")),
        ),
        (AcceptedLoss::Bytes(_), Known::Unknown(why)) => found.push(
            Rule::Loss
                .unknown(format!("unreplicated data on {from} cannot be measured ({why})"))
                .limit("unknown counts as more than --accept-loss")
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
    pub(in crate::planner) fn lost_transactions(&self) -> Known<u64> {
        let unknown =
            || Known::Unknown(self.promotion.objections.first().map(|one| one.measured.clone()).unwrap_or_default());
        self.promotion.loss.as_ref().map_or_else(unknown, |loss| loss.transactions.clone())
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
        step.ensures.extend((failed.node_ready && !is_cordoned(situation, failed)).then_some(rejoined_when));
    }
    steps
}

/// Fences the failed primary: taints the node to which its volumes are pinned, and deletes its pod. With a failover manager the node
/// is not tainted. `max_loss` is the announced number of transactions, unless any loss is accepted.
pub(in crate::planner) fn fence(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    max_loss: Option<u64>,
    restart_risk: Option<String>,
) -> Vec<Step> {
    // The undo of this run must not remove the fence of an earlier one.
    let taint =
        (!situation.topology.has_failover_manager() && !is_fenced(situation, failed)).then(|| set_fence(failed, true));
    let delete_step = situation.pod(&failed.pod).map(|pod| {
        let pod_ref = ObjectRef::of(&pod.meta);
        // Without a failover manager, the promotion needs the confirmation of the kubelet.
        let gone = if failed.node_ready && situation.topology.has_manual_roles() {
            Check::Pod(pod_ref.clone(), PodIs::Stopped)
        } else {
            Check::Pod(pod_ref.clone(), PodIs::Deleted)
        };
        // Until it is stopped, the failed primary may accept writes for a moment.
        let loss_unchanged =
            max_loss.map(|transactions| Check::Safe(SafeTo::Lose { pod: pod_ref.clone(), transactions }));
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

/// The phase of one step of [`fence`].
pub(in crate::planner) fn fence_phase(unfenced: &Phase, step: Step) -> Phase {
    let mut phase = unfenced.clone();
    // Once the pod is deleted, the measurement cannot be repeated.
    if step.requires.iter().any(|check| matches!(check, Check::Safe(SafeTo::Lose { .. }))) {
        phase.on_failure = OnFailure::RollBack;
    }
    if let Undo::Impossible { why } = &step.undo {
        phase.undo.risks.push((Rule::StaleData, why.clone()));
    }
    phase.with([step])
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
    let gone = scheduled_pod(situation, failed).map(|pod| Check::Pod(pod, PodIs::Deleted));
    std::iter::once(Check::Node(failed.node.clone(), NodeIs::Ready)).chain(gone).collect()
}

/// The steps with which a fenced primary rejoins, by the method that the engine has returned.
pub(in crate::planner) fn rejoin(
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
pub(in crate::planner) fn interim_notes(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    to: &PodName,
) -> Vec<String> {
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
    (!situation.topology.has_failover_manager())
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
pub(in crate::planner) fn postponed_rejoin_note(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    to: &PodName,
) -> Option<String> {
    let mut fenced = unresponsive(situation);
    fenced.retain(|pod| is_member_fenced(situation, pod));
    let (from, set) = (&failed.pod, &situation.workload.meta);
    let first = awaited_member(situation, from, &fenced)?;
    let repair = kubectl("stateful promote {} --to {} -n {}", &[&set.name, to, &set.namespace]);
    Some(format!("{from} stays fenced, because {first} must rejoin first (OrderedReady): run `{repair}` once for each"))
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
        ([one], _) | (_, Some(one)) => locate_failed_primary(situation, one),
        ([], None) => Err(Rule::NoPrimary.permanent("all members respond, and none is the primary").limit("failover needs a primary that does not respond")
        .hint("run `promote` without --failover: it promotes only a member that has all data")),
        (several, None) => Err(Rule::Unresponsive.unknown(format!("{} do not respond", list(several))).limit("each of them may be the primary, or have the newest data")
        .hint(
            situation
                .with_answers(|answers| (situation.engine.promoter.as_ref()?.manager.quorum_loss_hint)(answers))
                .unwrap_or(if situation.topology.has_manual_roles() {
                    "bring other members back first; if no Service selects the primary, name it with --expected-primary"
                } else {
                    "bring other members back first"
                }),
        )),
    }
}

/// The members in range whose role is unknown.
fn unresponsive(situation: &Situation<'_>) -> Vec<PodName> {
    let rows = situation.database.rows.iter().filter(|row| row.wanted && row.role.value().is_none());
    rows.map(|row| row.pod.clone()).collect()
}

/// Finds the primary among several members that do not respond: the user, a Service, a role label or the journal must name it, and
/// nothing may name another one. The source of a replica is not enough, because that may be a replica too.
fn identify_primary<'p>(situation: &Situation<'_>, members: &'p [PodName], request: &Promote) -> Option<&'p PodName> {
    let named = request.expected.as_ref().or(request.last_promoted.as_ref());
    let is_named = |member: &&PodName| {
        // `kubectl apply` may have pointed the Service to the primary of an earlier failover again.
        let was_replaced = named.is_some() && is_member_fenced(situation, member);
        let mut labels = situation.pod(member).into_iter().flat_map(|pod| &pod.meta.labels);
        named == Some(member)
            || no_writes_routed(situation, member) != Verdict::Holds && !was_replaced
            || labels.any(|(key, value)| is_primary_label(key, value))
    };
    let is_source = |member: &PodName| {
        let (namespace, pod) = (&situation.workload.meta.namespace, situation.pod(member));
        let mut sources = situation.topology.members.iter().filter_map(|replica| replica.source.as_deref());
        sources.any(|host| is_at(namespace, member.as_str(), None, host) || pod.is_some_and(|pod| pod.is_host(host)))
    };
    // A failover manager needs its quorum.
    let primary = members.iter().find(is_named).filter(|_| situation.topology.has_manual_roles())?;
    members
        .iter()
        .filter(|other| *other != primary)
        .all(|other| !is_named(&other) && !is_source(other))
        .then_some(primary)
}

/// The members besides the failed primary that do not respond.
pub(in crate::planner) fn unreachable_replicas(situation: &Situation<'_>, failed: &PodName) -> Vec<PodName> {
    unresponsive(situation).into_iter().filter(|pod| pod != failed).collect()
}

/// Refuses a failover without some replicas, unless the user accepts that.
pub(in crate::planner) fn check_unreachable(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    let replicas = unreachable_replicas(situation, failed);
    (!replicas.is_empty()).then(|| {
        let names = list(&replicas);
        let measured = format!("besides the primary {failed}, {names} cannot be reached");
        Rule::Unreachable
            .unknown(measured)
            .hint(format!("bring {names} back, or make sure that {names} cannot start as a primary"))
    })
}

/// Refuses a failover while a replica is configured for a server that is no member: the member that does not respond may be a replica too.
pub(in crate::planner) fn check_sources(situation: &Situation<'_>, failed: &PodName) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let is_known = |host: &str| {
        let ip = |member| situation.pod(member).and_then(|pod| pod.ip.as_deref());
        let mut members = situation.database.rows.iter().filter(|row| row.wanted);
        let mut services = situation.snapshot.services.iter().filter(|service| service.meta.namespace == *namespace);
        members.any(|row| is_at(namespace, row.pod.as_str(), ip(&row.pod), host))
            || services.any(|service| service.is_host(host) && selects_only_members(situation, service))
    };
    let mut replicas = situation.topology.members.iter().filter(|_| situation.topology.has_manual_roles());
    replicas.find_map(|replica| {
        let host = replica.source.as_deref().filter(|host| !is_known(host))?;
        let measured = format!("{} replicates from {host}, which is not a member", replica.pod);
        let rule = format!("that server may be the primary instead of {failed}, and it is not fenced");
        let hint = "scale up if the primary was scaled away, or annotate its StatefulSet (docs/databases.md); an IP address may be that of a member's former pod";
        Some(Rule::UpstreamUnknown.permanent(measured).limit(rule).hint(hint))
    })
}

/// Refuses a failover if the primary may be a member that was scaled away, and not the one that does not respond.
pub(in crate::planner) fn check_scaled_away(situation: &Situation<'_>, request: &Promote) -> Option<Objection> {
    let namespace = &situation.workload.meta.namespace;
    let services = situation.snapshot.services.iter().filter(|service| service.meta.namespace == *namespace);
    let selected = services.filter(|service| is_for_writes(service)).filter_map(|one| one.selector.get(POD_NAME_LABEL));
    let is_scaled_away = |pod: &&String| {
        let set = situation.set_of(pod);
        set.ordinal_of(pod).is_some_and(|ordinal| !set.ordinals().contains(&ordinal))
    };
    let promoted = request.last_promoted.iter().filter(|_| situation.topology.has_manual_roles()).map(|pod| &pod.0);
    let pod = selected.chain(promoted).find(is_scaled_away)?;
    let measured = format!("{pod} may have been the primary, and was scaled away");
    let rule = "its volume may have the newest data, and it is not fenced";
    let hint = format!("start {pod} again with `kubectl scale`");
    Some(Rule::UpstreamUnknown.permanent(measured).limit(rule).hint(hint))
}

/// Whether a Service selects a member, even one without a pod, and no other pod.
fn selects_only_members(situation: &Situation<'_>, service: &Service) -> bool {
    let selects = |pod: &Pod| pod.meta.namespace == service.meta.namespace && selects_labels(service, &pod.meta.labels);
    let members = || situation.database.rows.iter().filter(|row| row.wanted).map(|row| &row.pod);
    let mut selected = situation.snapshot.pods.iter().filter(|pod| selects(pod));
    !service.selector.is_empty()
        && members().any(|member| selects(&pod_or_template(situation, member)))
        && selected.all(|pod| members().any(|member| *member == pod.name()))
}

/// The note on a replica that a failover leaves out.
pub(in crate::planner) fn unreachable_note(situation: &Situation<'_>, replica: &PodName, to: &PodName) -> String {
    if situation.is_left_behind(replica) {
        return format!(
            "{replica} is left out, and may have data that {to} lacks: save it, then run `{}`",
            kubectl("stateful rebuild {} -n {}", &[replica, &situation.workload.meta.namespace])
        );
    }
    let set = &situation.workload.meta;
    format!(
        "{replica} cannot be reached, and may have data that {to} lacks; when it is back and this run has ended, `{}` makes it replicate from {to}, \
         unless it is ahead and must be re-cloned",
        kubectl("stateful promote {} --to {} -n {}", &[&set.name, to, &set.namespace])
    )
}

/// Finds the node to which the volumes of the failed primary are pinned.
fn locate_failed_primary(situation: &Situation<'_>, name: &PodName) -> Result<FailedPrimary, Objection> {
    let snapshot = situation.snapshot;
    for (resource, noun) in [(Resource::Claims, "PVCs"), (Resource::Volumes, "PVs"), (Resource::Nodes, "nodes")] {
        if let Some(gap) = snapshot.gap(resource) {
            let measured = format!("{noun} are unknown ({})", gap.why);
            let rule = "the node of the failed primary's volumes must be known to fence it";
            return Err(Rule::NotRead.unknown(measured).limit(rule));
        }
    }
    let set = situation.set_of(name.as_str());
    let claim = |template: &str| {
        let claim_name = format!("{template}-{name}");
        let mut in_namespace = snapshot.claims.iter().filter(|claim| claim.meta.namespace == set.meta.namespace);
        in_namespace.find(|claim| claim.meta.name == claim_name)
    };
    let claims: Vec<&Claim> = set.claim_templates.iter().filter_map(|template| claim(&template.name)).collect();
    let node_of = |claim: &&Claim| {
        let volume = snapshot.volumes.iter().find(|volume| Some(volume.name()) == claim.volume)?;
        situation.pinned_node(volume)
    };
    let mut nodes: Vec<Option<String>> = claims.iter().map(node_of).collect();
    if situation.topology.has_failover_manager() {
        let current_node = situation.pod(name).and_then(|pod| pod.node.as_ref()).map(ToString::to_string);
        nodes.extend(current_node.map(Some));
        nodes.retain(Option::is_some);
    }
    nodes.dedup();
    let manually = format!(
        "make sure that {name} cannot start, and manually promote the member with the most data (`status -o wide`)"
    );
    let [Some(node)] = nodes.as_slice() else {
        return Err(Rule::Fence
            .permanent(format!("the volumes of {name} are not pinned to one node"))
            .limit("a pod that can start on another node cannot be fenced: it could return as a second primary")
            .hint(manually));
    };
    let Some(node) = snapshot.nodes.iter().find(|one| one.meta.name == *node) else {
        return Err(Rule::Fence
            .permanent(format!("the volumes of {name} are pinned to {node}, which does not exist"))
            .limit("the node must be tainted to fence the old primary in case it restarts"));
    };
    if set.template.scheduling.tolerates_everything() && !situation.topology.has_failover_manager() {
        let measured = format!("{name} tolerates all taints");
        let rule = "a taint must keep the failed primary from returning as a second primary";
        return Err(Rule::Fence.permanent(measured).limit(rule).hint(manually));
    }
    let server = situation.pod(name).filter(|_| node.is_ready()).and_then(|_| member_server(situation, name).ok());
    let running = server.filter(|server| situation.pod(name).is_some_and(|pod| pod.runs(&server.container)));
    let container = match &running {
        Some(server) => Some(server.container.clone()),
        None => situation.database.rows.iter().find_map(|row| database_container(situation, &row.pod)),
    };
    Ok(FailedPrimary {
        pod: name.clone(),
        server: running,
        container: container.unwrap_or_default(),
        claims: claims.iter().map(|claim| ObjectRef::of(&claim.meta)).collect(),
        node: ObjectRef::of(&node.meta),
        node_ready: node.is_ready(),
    })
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
        let plan = situation.plan(RunId("one".to_owned()), cluster.snapshot.taken_at, goal, Vec::new());
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::Holds);
        cluster.snapshot.pods.retain(|pod| pod.meta.name != "db-2");
        assert_eq!(judge(&checks, &plan, &cluster.snapshot), Verdict::not_yet("pod db-2 not found"));
    }

    #[test]
    fn a_pod_that_tolerates_all_taints_cannot_be_fenced() {
        let refusal = |cluster: &TestCluster| {
            let criteria = Criteria { max_lag_bytes: 0, engine: Some("postgres".to_owned()) };
            let uid = &cluster.snapshot.workloads[0].meta.uid;
            let situation = Situation::new(&cluster.snapshot, uid, None, &criteria).expect("the set");
            locate_failed_primary(&situation, &"db-0".into()).err().map(|objection| objection.measured)
        };
        let mut cluster = TestCluster::healthy();
        assert_eq!(refusal(&cluster), None);
        let all = crate::model::Toleration { operator: "Exists".to_owned(), ..Default::default() };
        cluster.set().template.scheduling.tolerations.push(all);
        assert_eq!(refusal(&cluster).as_deref(), Some("db-0 tolerates all taints"));
    }
}
