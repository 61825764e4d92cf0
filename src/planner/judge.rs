//! Evaluates the checks of a plan.

use super::promote::{self, clients, failover};
use super::scale::objections::scale_down_objections;
use super::scale::{down, up};
use super::{Situation, migrate, resize, restart};
use crate::analyze::Criteria;
use crate::model::{
    AddressList, Code, Finding, HELPER_LABEL, Known, Measure, Node, NodeName, Objection, ObjectionKind, Outcome, Phase,
    Pod, PodName, Probe, Resource, Rule, Snapshot, Verdict,
};
use crate::plan::{Check, Effect, Goal, ObjectRef, Plan, RunId, VolumeChoice};

/// Finds the pod that a planned member has now; `None` if it does not exist, or has other volumes.
pub fn current_pod<'s>(plan: &Plan, snapshot: &'s Snapshot, planned: &ObjectRef) -> Known<Option<&'s Pod>> {
    let situation = Situation::new(snapshot, &plan.workload.uid, None, &criteria(plan));
    situation.map_or(Known::Value(None), |situation| situation.member(plan, planned))
}

/// Returns the probe that measures the data loss of a failover again, and the pod to run it in.
pub fn data_loss_probe(plan: &Plan, snapshot: &Snapshot) -> Option<(ObjectRef, Probe)> {
    let situation = situation_of(plan, snapshot)?;
    let (to, request) = promote::request_of(plan)?;
    promote::measure_data_loss(&situation, to, &request)
}

/// Names a replica that accepts writes while `primary` is stopped or demoted.
pub fn writable_replica(plan: &Plan, snapshot: &Snapshot, primary: &PodName) -> Option<String> {
    writable_replica_except(&situation_of(plan, snapshot)?, std::slice::from_ref(primary))
}

/// Names a member that may have been promoted while `primary` was stopped or demoted.
pub fn possible_other_primary(plan: &Plan, snapshot: &Snapshot, primary: &PodName) -> Option<String> {
    possible_primary_except(&situation_of(plan, snapshot)?, std::slice::from_ref(primary))
}

fn possible_primary_except(situation: &Situation<'_>, pods: &[PodName]) -> Option<String> {
    let mut others = situation.database.rows.iter().filter(|row| row.wanted && !pods.contains(&row.pod));
    let unknown = others.find(|row| row.role.value().is_none()).filter(|_| may_be_replaced(situation, pods));
    writable_replica_except(situation, pods).or(unknown.map(|row| format!("the role of {} is unknown", row.pod)))
}

fn writable_replica_except(situation: &Situation<'_>, pods: &[PodName]) -> Option<String> {
    let is_other = |one: &Finding| pods.iter().all(|pod| !one.subject.is_pod(pod));
    let found = situation.database.findings.iter().find(|one| one.code == Code::ReplicaWritable && is_other(one));
    found.filter(|_| may_be_replaced(situation, pods)).map(Finding::message)
}

fn may_be_replaced(situation: &Situation<'_>, pods: &[PodName]) -> bool {
    !pods.iter().any(|pod| situation.is_primary(pod)) && situation.topology.has_manual_roles()
}

/// Analyzes the StatefulSet of a plan with the settings that it was made with.
fn situation_of<'a>(plan: &'a Plan, snapshot: &'a Snapshot) -> Option<Situation<'a>> {
    Situation::new(snapshot, &plan.workload.uid, plan.container.as_deref(), &criteria(plan))
}

fn criteria(plan: &Plan) -> Criteria {
    Criteria { max_lag_bytes: plan.max_lag_bytes, engine: Some(plan.engine.clone()) }
}

/// Evaluates checks against a snapshot.
pub fn judge(checks: &[Check], plan: &Plan, snapshot: &Snapshot) -> Verdict {
    let Some(situation) = situation_of(plan, snapshot) else {
        return Verdict::broken(format!("statefulset/{} was deleted or recreated", plan.workload.name));
    };
    checks.iter().map(|check| judge_check(check, plan, &situation)).fold(Verdict::Holds, Verdict::and)
}

fn judge_check(check: &Check, plan: &Plan, situation: &Situation<'_>) -> Verdict {
    match check {
        Check::Replicas { are } => has_replicas(situation, *are),
        Check::MinReplicas { are } => has_replicas(situation, situation.workload.replicas.max(*are)),
        Check::UnlessScaledDown { from, .. } if situation.workload.replicas < *from => Verdict::Holds,
        Check::Primary { pod } => is_primary(situation, pod),
        Check::NoPrimaryExcept { unless_managed: true, .. } if !situation.topology.has_manual_roles() => Verdict::Holds,
        Check::NoPrimaryExcept { pods, .. } => has_no_primary_except(situation, pods),
        Check::NotReplaced { pod } => is_not_replaced(situation, plan, pod),
        Check::OtherRolesKnown { .. } if plan.accepts(Rule::NotPromoted) => Verdict::Holds,
        Check::OtherRolesKnown { pods } => are_other_roles_known(situation, pods),
        Check::Ready { ordinals } => are_ready(situation, *ordinals),
        Check::Exist { pods } => pods_exist(situation, pods),
        Check::PodGone { pod } => is_pod_deleted(situation, pod, false),
        Check::PodStopped { pod } => is_pod_deleted(situation, pod, true),
        Check::Evicted { pod, node, stopped } => is_evicted(situation, pod, node, *stopped),
        Check::NewVolumesUnused(relocation) => migrate::are_new_volumes_unused(situation.snapshot, plan, relocation),
        Check::ClaimGone { claim } => is_claim_deleted(situation.snapshot, claim),
        Check::ClaimsKept { claims } => down::are_claims_kept(situation.snapshot, claims),
        Check::NodeStable { node } => Verdict::from_iter(migrate::check_node_stable(situation, &node.uid)),
        Check::VolumeGone { volume } => is_volume_deleted(situation.snapshot, volume),
        Check::OtherPrimary { pod } => has_other_primary(situation, pod),
        Check::VolumeReachable { volume } => is_volume_reachable(situation.snapshot, volume),
        Check::VolumeKept { volume } => is_volume_kept(situation.snapshot, volume),
        Check::SafeToRemove { pod } => is_safe_to_remove(situation, pod, plan),
        Check::SafeToAdd { pod, revision, deletes_pvcs } => {
            Verdict::from_iter(up::recheck(situation, plan, (pod, revision, *deletes_pvcs)))
        }
        Check::InSync { pod } => up::is_in_sync(situation, pod),
        Check::Selects { service, key, value } => clients::service_selects(situation, service, key, value),
        Check::NoClients { pod } => clients::has_no_clients(situation, pod),
        Check::NoWritesRouted { pod } => clients::no_writes_routed(situation, pod),
        Check::Addressed { service, list, to, not } => service_points_to(situation, service, list, (to, not)),
        Check::Labelled { pod, key, value } => has_label(situation.member(plan, pod), pod, key, value.as_deref()),
        Check::Annotated { key, value } => is_annotated(situation, key, value),
        Check::DataLossAtMost { pod, transactions } => failover::is_loss_at_most(situation, plan, pod, *transactions),
        Check::SafeToPromote { pod } => Verdict::from_iter(promote::recheck(situation, pod, plan)),
        Check::NoNewRisks { pod } => Verdict::from_iter(promote::new_risks(situation, pod, plan)),
        Check::SafeToMove { pod, to } => Verdict::from_iter(migrate::recheck(situation, pod, to.as_ref(), plan)),
        Check::Reattached { pod, from, to, volumes } => {
            migrate::is_reattached(situation, pod, from, to.as_ref(), volumes)
        }
        Check::ScheduledOn { pod, to, claims } => migrate::is_scheduled_on(situation, pod, to.as_ref(), claims),
        Check::RunsOn { pod, to, claims } => migrate::runs_on(situation, pod, to.as_ref(), claims),
        Check::OtherCopies { pod } => Verdict::from_iter(migrate::check_other_copies(situation, pod)),
        Check::Resize(check) => resize::judge(check, plan, situation),
        Check::Cordoned { node, cordoned } => is_cordoned(situation, node, *cordoned),
        Check::NodeReady { node } => judge_node(situation, node, |found| (!found.is_ready()).then_some("is NotReady")),
        Check::NodeUnreachable { node, since } => migrate::is_unreachable(situation, node, *since),
        Check::OutOfService { node, tainted } => {
            let mismatch = if *tainted { "has no out-of-service taint" } else { "has the out-of-service taint" };
            judge_node(situation, node, |found| (found.is_out_of_service() != *tainted).then_some(mismatch))
        }
        Check::NotScheduled { member, terminating } => is_not_scheduled(situation, member, terminating.as_ref()),
        Check::HelperPodSucceeded { helper } => helper_pod_succeeded(situation, helper, &plan.id),
        Check::HelperPodGone { helper } => judge_deleted(helper_pod(situation, helper), |_| {
            Verdict::not_yet(format!("helper pod {helper} still exists"))
        }),
        Check::Restart(check) => restart::judge(check, plan, situation),
        Check::StillEmpty(check) => is_still_empty(judge_check(check, plan, situation)),
        Check::WhileOnNode { pod, node, .. } if is_evicted(situation, pod, node, false) == Verdict::Holds => {
            Verdict::Holds
        }
        Check::WhileReleased { volume, .. } if is_reserved_again(situation.snapshot, volume) => Verdict::Holds,
        Check::WhileReleased { check, .. }
        | Check::WhileOnNode { check, .. }
        | Check::UnlessScaledDown { check, .. } => judge_check(check, plan, situation),
        Check::Engine(check) => match situation.snapshot.gap(Resource::Pods) {
            // An engine compares all members.
            Some(gap) => Verdict::unknown(gap.to_string()),
            None => situation.with_answers_except(&plan.unreachable, |answers| situation.engine.judge(check, answers)),
        },
    }
}

fn is_reserved_again(snapshot: &Snapshot, volume: &ObjectRef) -> bool {
    let Known::Value(Some(found)) = snapshot.volume(&volume.uid) else { return false };
    found.phase != "Released" || found.claim.as_ref().is_some_and(|claim| claim.uid.is_empty())
}

fn are_other_roles_known(situation: &Situation<'_>, pods: &[PodName]) -> Verdict {
    let hint = "if nobody has promoted that member, override with `resume --allow unknown-role`";
    possible_primary_except(situation, pods).map_or(Verdict::Holds, |why| Verdict::unknown(format!("{why}; {hint}")))
}

/// Fails immediately if data arrived after the drain: waiting would not remove it.
fn is_still_empty(is_empty: Verdict) -> Verdict {
    if let Verdict::Fails(Objection {
        kind: ObjectionKind::Transient,
        measured: why,
        measure: Some(Measure { remaining: 1.., .. }),
        ..
    }) = &is_empty
    {
        return Verdict::broken(format!(
            "{why}: this data arrived after the drain and would be lost; run `undo`, then start a new removal"
        ));
    }
    is_empty
}

fn is_evicted(situation: &Situation<'_>, name: &PodName, node: &NodeName, stopped: bool) -> Verdict {
    let on_node = situation.pod(name).filter(|pod| pod.node.as_ref() == Some(node));
    judge_deleted(situation.snapshot.found(Resource::Pods, on_node), |pod| match pod.meta.deleting {
        None => Verdict::broken(format!("{name} was scheduled on {node}: it may have written data there")),
        Some(_) if stopped => Verdict::not_yet(format!("pod/{name} {}", deletion_progress(situation, pod))),
        Some(_) => Verdict::Holds,
    })
}

fn is_annotated(situation: &Situation<'_>, key: &str, value: &str) -> Verdict {
    match situation.workload.meta.annotations.get(key) {
        Some(found) if found == value => Verdict::Holds,
        Some(_) | None => Verdict::not_yet(format!("the StatefulSet does not have annotation {key} yet")),
    }
}

/// Judges whether an object is deleted; `exists` is the verdict if it is not.
pub(super) fn judge_deleted<T>(found: Known<Option<T>>, exists: impl FnOnce(T) -> Verdict) -> Verdict {
    match found {
        Known::Unknown(why) => Verdict::unknown(why),
        Known::Value(found) => found.map_or(Verdict::Holds, exists),
    }
}

fn has_replicas(situation: &Situation<'_>, are: u32) -> Verdict {
    match situation.workload.replicas {
        found if found == are => Verdict::Holds,
        found => Verdict::broken(format!("replicas is {found}, not {are}: another user or controller changed it")),
    }
}

fn are_ready(situation: &Situation<'_>, ordinals: u32) -> Verdict {
    let set = situation.workload;
    if set.replicas < ordinals {
        return has_replicas(situation, ordinals);
    }
    let names = (0..ordinals).map(|ordinal| set.pod_name(set.first_ordinal.saturating_add(ordinal)));
    names.fold(Verdict::Holds, |verdict, name| {
        verdict.and(match situation.pod(&name) {
            Some(pod) if pod.is_ready() => Verdict::Holds,
            Some(pod) => Verdict::not_yet(format!("{name} is not ready ({})", pod.phase)),
            None => match situation.snapshot.gap(Resource::Pods) {
                Some(gap) => Verdict::unknown(gap.to_string()),
                None => Verdict::not_yet(format!("pod {name} not found")),
            },
        })
    })
}

fn pods_exist(situation: &Situation<'_>, pods: &[PodName]) -> Verdict {
    let missing = pods.iter().find(|name| situation.pod(name).is_none());
    missing.map_or(Verdict::Holds, |name| Verdict::not_yet(format!("pod {name} not found")))
}

fn is_pod_deleted(situation: &Situation<'_>, pod_ref: &ObjectRef, relies_on_node: bool) -> Verdict {
    judge_deleted(situation.snapshot.pod(&pod_ref.uid), |pod| {
        let mut nodes = situation.snapshot.nodes.iter().filter(|node| Some(node.name()) == pod.node);
        if let Some(node) = nodes.find(|node| relies_on_node && !node.is_ready()) {
            let next = "run `undo`, then start the failover again";
            return Verdict::broken(format!(
                "node/{} became NotReady after this failover was planned: {next}",
                node.meta.name
            ));
        }
        Verdict::not_yet(format!("pod/{} {}", pod_ref.name, deletion_progress(situation, pod)))
    })
}

/// Why a pod still exists.
pub(super) fn deletion_progress(situation: &Situation<'_>, pod: &Pod) -> String {
    if pod.meta.deleting.is_none() {
        return "is not terminating yet".to_owned();
    }
    let overdue = pod.meta.deleting.is_some_and(|until| until < situation.snapshot.taken_at);
    let node = pod.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    let state = overdue.then(|| describe_node_problem(situation.snapshot, pod)).flatten().unwrap_or_default();
    match (pod.meta.finalizers.as_slice(), overdue) {
        ([], true) => format!("is terminating{node} beyond its grace period{state}"),
        ([], false) => format!("is terminating{node}"),
        (finalizers, _) => format!("is terminating{node}: finalizer {} is still set{state}", finalizers.join(", ")),
    }
}

/// The problem of the node of a pod that is stuck terminating: only its kubelet can confirm that the pod has stopped.
fn describe_node_problem(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let name = pod.node.as_ref()?;
    if let Some(gap) = snapshot.gap(Resource::Nodes) {
        return Some(format!("; it is unknown whether {name} is ready ({})", gap.why));
    }
    match snapshot.nodes.iter().find(|node| node.name() == *name) {
        None => Some(format!("; node/{name} no longer exists")),
        Some(node) if node.is_ready() => None,
        Some(node) if node.is_out_of_service() => {
            Some(format!("; {name} has the out-of-service taint: Kubernetes will force-delete the pod soon"))
        }
        Some(_) => Some(format!("; {name} is NotReady, and only its kubelet can confirm that the pod has stopped")),
    }
}

fn service_points_to(
    situation: &Situation<'_>,
    service: &str,
    list: &AddressList,
    (to, not): (&PodName, &str),
) -> Verdict {
    let snapshot = situation.snapshot;
    if let Some(gap) = snapshot.gap(Resource::Endpoints).or(snapshot.gap(Resource::Pods)) {
        return Verdict::unknown(gap.to_string());
    }
    let endpoints = snapshot.endpoints.iter().filter(|one| one.written.as_ref().is_some_and(|it| it.uid == list.uid));
    let found: Vec<&str> = endpoints.flat_map(|one| &one.addresses).map(String::as_str).collect();
    let address = situation.pod(to).and_then(|pod| pod.ip.as_deref());
    match (address.is_some_and(|to| found.contains(&to)), found.contains(&not)) {
        (true, false) => Verdict::Holds,
        _ if found.is_empty() => Verdict::not_yet(format!("{list} has no addresses")),
        _ => Verdict::not_yet(format!("service/{service} points to {}", found.join(", "))),
    }
}

fn has_label(pod: Known<Option<&Pod>>, pod_ref: &ObjectRef, key: &str, value: Option<&str>) -> Verdict {
    let pod = match pod {
        Known::Unknown(why) => return Verdict::unknown(why),
        Known::Value(None) => return Verdict::broken(format!("pod/{} was deleted or recreated", pod_ref.name)),
        Known::Value(Some(pod)) => pod,
    };
    match pod.meta.labels.get(key).map(String::as_str) {
        found if found == value => Verdict::Holds,
        Some(found) => Verdict::not_yet(format!("{} has label {key}={found}", pod_ref.name)),
        None => Verdict::not_yet(format!("{} has no label {key}", pod_ref.name)),
    }
}

/// Evaluates a condition of a node; `problem` returns what is wrong.
fn judge_node(
    situation: &Situation<'_>,
    node_ref: &ObjectRef,
    problem: impl Fn(&Node) -> Option<&'static str>,
) -> Verdict {
    let name = &node_ref.name;
    if let Some(gap) = situation.snapshot.gap(Resource::Nodes) {
        return Verdict::unknown(gap.to_string());
    }
    match situation.snapshot.nodes.iter().find(|node| node.meta.uid == node_ref.uid) {
        None => Verdict::not_yet(format!("node/{name} no longer exists")),
        Some(node) => {
            problem(node).map_or(Verdict::Holds, |problem| Verdict::not_yet(format!("node/{name} {problem}")))
        }
    }
}

/// Whether a member is fenced. A pod that tolerates all taints could still be scheduled, and would break this.
fn is_not_scheduled(situation: &Situation<'_>, member: &PodName, terminating: Option<&ObjectRef>) -> Verdict {
    let is_old_pod = |pod: &Pod| terminating.is_some_and(|pod_ref| pod_ref.uid == pod.meta.uid);
    judge_deleted(situation.snapshot.found(Resource::Pods, situation.pod(member)), |pod| match &pod.node {
        Some(node) if !is_old_pod(pod) => {
            Verdict::broken(format!("{member} was scheduled on {node}: it may have written data there"))
        }
        Some(_) | None => Verdict::Holds,
    })
}

fn helper_pod<'a>(situation: &Situation<'a>, name: &str) -> Known<Option<&'a Pod>> {
    let is_helper = |pod: &&Pod| pod.meta.name == name && pod.meta.labels.contains_key(HELPER_LABEL);
    situation.snapshot.found(Resource::Pods, situation.snapshot.pods.iter().find(is_helper))
}

/// The result of the helper pod of a run, with the last line of its termination message.
fn helper_pod_succeeded(situation: &Situation<'_>, name: &str, run: &RunId) -> Verdict {
    let created_by_run = |pod: &&Pod| pod.meta.labels.get(HELPER_LABEL) == Some(&run.0);
    let pod = match helper_pod(situation, name).map(|found| found.filter(created_by_run)) {
        Known::Value(Some(pod)) => pod,
        Known::Value(None) => {
            return Verdict::broken(format!(
                "helper pod {name} was deleted before it finished: `resume` runs it again"
            ));
        }
        Known::Unknown(why) => return Verdict::unknown(why),
    };
    let message = pod.container_states.iter().find_map(|state| match &state.now {
        Phase::Ended(end) => Some(match Outcome::of_script(&end.message, &end.message) {
            Outcome::Done(why) | Outcome::Again(why) | Outcome::Failed(why) | Outcome::Unknown(why) => why,
        }),
        Phase::Waiting { .. } | Phase::Running { .. } | Phase::Unknown => None,
    });
    match pod.phase.as_str() {
        "Succeeded" => Verdict::Holds,
        "Failed" => Verdict::broken(format!("helper pod {name} failed: {}", message.unwrap_or_default())),
        phase => Verdict::not_yet(format!("helper pod {name} has not finished yet ({phase})")),
    }
}

fn is_primary(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    if situation.is_primary(pod) || !situation.topology.has_manual_roles() {
        return Verdict::Holds;
    }
    match situation.topology.member(pod).and_then(|member| member.role.value()) {
        Some(role) => Verdict::broken(format!("{pod} is no longer the primary: its role is {}", role.word())),
        None => Verdict::unknown(format!("the role of {pod} is unknown")),
    }
}

fn has_no_primary_except(situation: &Situation<'_>, pods: &[PodName]) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Verdict::unknown(gap.to_string());
    }
    let other = situation.topology.primaries().find(|member| !pods.contains(&member.pod) && !situation.is_sharded());
    other.map_or(Verdict::Holds, |member| Verdict::broken(format!("{} is the primary now", member.pod)))
}

pub(super) fn is_not_replaced(situation: &Situation<'_>, plan: &Plan, pod: &PodName) -> Verdict {
    // With another volume, the member gets the role that is stored there.
    let keeps_volume = matches!(plan.volume, None | Some(VolumeChoice::Current)) && !plan.accepts(Rule::OldRole);
    if keeps_volume && situation.topology.member(pod).is_some_and(|member| member.role.value().is_some()) {
        return Verdict::Holds;
    }
    let verdict = has_no_primary_except(situation, std::slice::from_ref(pod));
    let Verdict::Fails(Objection { kind: ObjectionKind::Permanent, measured: why, .. }) = verdict else {
        return verdict;
    };
    Verdict::broken(format!("{why}: {pod} would start as a second primary"))
}

fn is_volume_deleted(snapshot: &Snapshot, volume_ref: &ObjectRef) -> Verdict {
    judge_deleted(snapshot.volume(&volume_ref.uid), |volume| match volume.phase.as_str() {
        "Failed" => Verdict::broken(format!("pv/{} cannot be deleted: {}", volume_ref.name, volume.message)),
        _ => Verdict::not_yet(format!("pv/{} is being deleted", volume_ref.name)),
    })
}

fn has_other_primary(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    if situation.topology.primaries().any(|one| one.pod != *pod) {
        Verdict::Holds
    } else if situation.is_primary(pod) {
        Verdict::broken(format!("{pod} is the primary: its newest data may exist only there"))
    } else {
        Verdict::unknown("no member is known to be the primary")
    }
}

fn is_cordoned(situation: &Situation<'_>, node: &ObjectRef, cordoned: bool) -> Verdict {
    let mismatch = if cordoned { "is not cordoned" } else { "is cordoned" };
    judge_node(situation, node, |found| (found.unschedulable != cordoned).then_some(mismatch))
}

fn is_volume_kept(snapshot: &Snapshot, volume_ref: &ObjectRef) -> Verdict {
    match snapshot.volume(&volume_ref.uid) {
        Known::Unknown(why) => Verdict::unknown(why),
        Known::Value(Some(one)) if one.meta.deleting.is_none() => Verdict::Holds,
        Known::Value(_) => Verdict::broken(format!("pv/{} was deleted, with its data", volume_ref.name)),
    }
}

fn is_volume_reachable(snapshot: &Snapshot, volume: &ObjectRef) -> Verdict {
    let Known::Value(Some(found)) = snapshot.volume(&volume.uid) else { return is_volume_kept(snapshot, volume) };
    let mut ready = snapshot.nodes.iter().filter(|node| node.is_ready());
    if found.node_terms.is_empty() || ready.any(|node| found.node_terms.iter().any(|term| term.matches(node))) {
        return Verdict::Holds;
    }
    Verdict::broken(format!("no node of pv/{} is known to be ready: the member could not start", volume.name))
}

fn is_claim_deleted(snapshot: &Snapshot, claim_ref: &ObjectRef) -> Verdict {
    judge_deleted(snapshot.claim(&claim_ref.uid), |claim| {
        let state = if claim.meta.deleting.is_some() { "is terminating" } else { "still exists" };
        let finalizers = claim.meta.finalizers.join(", ");
        let finalizer_note = if finalizers.is_empty() { String::new() } else { format!(" (finalizer {finalizers})") };
        Verdict::not_yet(format!("pvc/{} {state}{finalizer_note}", claim_ref.name))
    })
}

/// Runs the safety checks of a removal again. Only the highest ordinal can be removed.
fn is_safe_to_remove(situation: &Situation<'_>, pod: &PodName, plan: &Plan) -> Verdict {
    let set = situation.workload;
    let highest = set.ordinals().next_back().map(|ordinal| set.pod_name(ordinal));
    if highest.as_ref() != Some(pod) {
        return Verdict::broken(format!("{pod} does not have the highest ordinal of {} replicas", set.replicas));
    }
    // If the whole database stops, the members that remain for a moment need no replica and no quorum.
    let stops_all = matches!(plan.goal, Goal::ScaleDown { to: 0, .. }) && situation.remaining(0).next().is_none();
    let replicas = if stops_all { 0 } else { set.replicas.saturating_sub(1) };
    let mut objections = scale_down_objections(situation, replicas);
    let removal = down::removal(situation, pod, replicas, None);
    if removal.still_empty.is_some() && !expects_member(plan, pod) {
        return Verdict::broken(format!("{pod} has joined its cluster since the plan was made"));
    }
    objections.extend(removal.objections);
    if !plan.steps().any(|step| matches!(step.effect, Effect::DeleteClaim { .. })) {
        objections.extend(super::scale::objections::check_data_kept(situation, replicas));
    }
    Verdict::from_iter(plan.overrides().remaining(objections))
}

/// Whether a plan takes the member of a pod out of its cluster. It does not if the member was out already.
fn expects_member(plan: &Plan, pod: &PodName) -> bool {
    let steps = plan.steps().filter(|step| step.requires.contains(&Check::SafeToRemove { pod: pod.clone() }));
    steps.flat_map(|step| &step.requires).any(|check| matches!(check, Check::StillEmpty(_)))
}
