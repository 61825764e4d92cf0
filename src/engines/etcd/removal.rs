//! Removes a member: moves the leader first, then removes the member from the cluster before its pod is deleted.
//!
//! The process of a removed member exits immediately, and the kubelet restarts its container until the pod is deleted. So the pod does not
//! respond any more, and the member lists of the others show that the member is removed.

use super::client;
use super::topology::{ProbedPod, voting_group};
use crate::engine::voting_group::{RaftRole, VotingGroup, VotingMember};
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Pod, Verdict, is_at};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Step, Timeout, Undo, When};

/// After a membership change, etcd refuses to remove another member for some seconds.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// How a removed member rejoins. Its ID is derived from its initial configuration, so an empty volume alone does not change it.
pub(super) const REJOIN_HINT: &str = "a removed member can rejoin only as a new member with an empty volume, which \
                                      `kubectl stateful scale-up --delete-pvcs` adds";

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let group = voting_group(&ProbedPod::all(answers.pods, answers.outputs));
    let objections = group.removal_objections(request);
    let Some(pod) = group.report(&request.name).map(|own| own.pod) else {
        return Removal { objections, ..Removal::default() };
    };
    let member = group.member_of(pod);
    let steps = member
        .map(|member| transfer_leadership(&group, request, pod).into_iter().chain(remove_member(request, pod, member)));
    let after = member.and_then(|member| remove_rejoined(request, pod, member));
    let id = member.map(|member| member.id.as_str()).unwrap_or_default();
    Removal {
        objections,
        before: steps.into_iter().flatten().collect(),
        removed_when: after.is_none().then(|| removed_check(pod, id)).into_iter().collect(),
        after: after.into_iter().collect(),
        stale_volume_reason: Some("a removed member can rejoin only as a new member with an empty volume".to_owned()),
        ..Removal::default()
    }
}

/// Check that no member of the pod is listed: neither with this ID nor with its name, because some images add themselves again when
/// they start.
fn removed_check(pod: &Pod, id: &str) -> Check {
    let name = &pod.meta.name;
    let description = format!("{name} is no longer in the member list");
    Check::Engine(EngineCheck::new("removed", &[("pod", name), ("id", id)], description))
}

/// Moves the leader to a remaining member. Only the leader itself accepts this command.
fn transfer_leadership(group: &VotingGroup<'_>, request: &RemovalRequest<'_>, pod: &Pod) -> Option<Step> {
    if !group.is_leader(&pod.meta.name) {
        return None;
    }
    let next =
        group.reports.iter().find(|report| report.role == Ok(RaftRole::Follower) && request.remains(report.pod))?;
    let (from, to) = (&pod.meta.name, &next.pod.meta.name);
    let not_leader = EngineCheck::new("not-leader", &[("pod", from)], format!("{from} is not the leader"));
    let container = request.container.clone()?;
    Some(Step {
        when: When::UnlessApplied,
        requires: vec![Check::SafeToRemove { pod: pod.name() }],
        effect: Effect::Command {
            pod: ObjectRef::of(&pod.meta),
            description: format!("move the leader from {from} to {to} (move-leader)"),
            operation: client::change(&client::MOVE_LEADER, request.workload, &container, next.id.as_deref()?),
            container,
        },
        applied_when: AppliedWhen::Observed(Check::Engine(not_leader.clone())),
        ensures: vec![Check::Engine(not_leader)],
        undo: Undo::NotNeeded { why: "clients do not depend on the leader".to_owned() },
        timeout: TIMEOUT,
    })
}

/// Removes the member through a remaining one.
fn remove_member(request: &RemovalRequest<'_>, pod: &Pod, member: &VotingMember) -> Option<Step> {
    let (exec_pod, container) = request.any_remaining_pod()?;
    let description = format!("member {} is no longer in the member list", member.id);
    let removed =
        Check::Engine(EngineCheck::new("id-removed", &[("pod", &pod.meta.name), ("id", &member.id)], description));
    Some(Step {
        when: When::Always,
        requires: vec![Check::SafeToRemove { pod: pod.name() }],
        effect: Effect::Poll {
            pod: exec_pod,
            description: format!("remove {} from the cluster (member remove {})", pod.meta.name, member.id),
            operation: client::change(&client::REMOVE_MEMBER, request.workload, &container, &member.id),
            container,
        },
        applied_when: AppliedWhen::Observed(removed.clone()),
        ensures: vec![removed],
        undo: Undo::Impossible { why: "it can rejoin only as a new, empty member".to_owned() },
        timeout: TIMEOUT,
    })
}

/// Removes the member again if its container has restarted, and has added a new member, before the pod was deleted.
fn remove_rejoined(request: &RemovalRequest<'_>, pod: &Pod, member: &VotingMember) -> Option<Step> {
    let (exec_pod, container) = request.any_remaining_pod()?;
    // An IP address may belong to another member by then.
    let host = member.hosts.first().filter(|host| host.starts_with(&pod.meta.name) && pod.is_host(host))?;
    let effect = Effect::Poll {
        pod: exec_pod,
        container,
        description: format!("make sure that {} has not rejoined as a new member", pod.meta.name),
        operation: client::REMOVE_REJOINED.with(&[host]),
    };
    let undo = Undo::NotNeeded { why: "it only repeats an earlier step".to_owned() };
    Some(Step { when: When::UnlessApplied, ..Step::observed(effect, removed_check(pod, &member.id), undo, TIMEOUT) })
}

/// Whether a member has the host name of a pod, which may no longer exist.
fn belongs_to(member: &VotingMember, pod: &str, answers: &ProbeAnswers<'_>) -> bool {
    let namespace = answers.pods.first().map(|other| &other.meta.namespace);
    namespace.is_some_and(|namespace| member.hosts.iter().any(|host| is_at(namespace, pod, None, host)))
}

/// Evaluates the checks of a removal. Without a leader the member list may be stale.
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let group = voting_group(&ProbedPod::all(answers.pods, answers.outputs));
    let name = check.param("pod");
    let has_leader =
        group.reports.iter().any(|report| matches!(report.role, Ok(RaftRole::Leader | RaftRole::Follower)));
    match check.code.as_str() {
        _ if !has_leader => Verdict::unknown("no member reports a leader"),
        "not-leader" if group.is_leader(name) => Verdict::not_yet(format!("{name} is still the leader")),
        "not-leader" => Verdict::Holds,
        code @ ("removed" | "id-removed") => match group.members.value() {
            None => Verdict::unknown("no member returns the member list"),
            Some(members)
                if members.iter().any(|member| {
                    member.id == check.param("id") || (code == "removed" && belongs_to(member, name, answers))
                }) =>
            {
                Verdict::not_yet(format!("the cluster still lists {name}"))
            }
            Some(_) => Verdict::Holds,
        },
        code @ ("listed" | "voter") => match group.members.value() {
            None => Verdict::unknown("no member returns the member list"),
            Some(members) => match members.iter().find(|member| belongs_to(member, name, answers)) {
                Some(member) if member.is_voter || code == "listed" => Verdict::Holds,
                Some(_) => Verdict::not_yet(format!("{name} is still a learner")),
                None => Verdict::not_yet(format!("the cluster does not list {name}")),
            },
        },
        other => Verdict::broken(format!("etcd has no check named {other}")),
    }
}
