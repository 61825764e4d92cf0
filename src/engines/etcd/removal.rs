//! Removes a member: moves the leader first, then removes the member from the cluster before its
//! pod is deleted.
//!
//! The process of a removed member exits immediately, and the kubelet restarts its container until
//! the pod is deleted. So the pod does not respond any more, and the member lists of the others
//! show that the member is removed.

use serde::{Deserialize, Serialize};

use super::client;
use super::topology::{read_pods, voting_group};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::removal::passes_if;
use crate::engine_api::voting_group::{MemberReport, RaftRole, VotingGroup, VotingMember};
use crate::engine_api::{
    MemberServer, ProbeAnswers, Removal, RemovalRequest, Transfer, TransferRequest,
};
use crate::model::{Objection, Pod, Rule, Verdict, Workload, is_at};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Check, Effect, Step, Timeout, Undo, When};

/// After a membership change, etcd refuses to remove another member for some seconds.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// How a removed member rejoins. Its ID is derived from its initial configuration, so an empty
/// volume alone does not change it.
pub(super) fn rejoin_hint() -> Text {
    text!(
        "a removed member can rejoin only as a new member with an empty volume, which {} adds",
        kubectl("stateful scale-up --delete-pvcs", &[])
    )
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let group = voting_group(&read_pods(answers.pods, answers.outputs));
    let objections = group.removal_objections(request);
    let Some(pod) = group.report(&request.name).map(|own| own.pod) else {
        return Removal::refused(objections);
    };
    let member = group.member_of(pod);
    let steps = member.map(|member| {
        transfer_leadership(&group, request, pod, member)
            .into_iter()
            .chain(remove_member(request, member))
    });
    let after = member.and_then(|member| remove_rejoined(request, pod, member));
    let id = member.map_or_default(|member| member.id.as_str());
    Removal {
        objections,
        before: steps.into_iter().flatten().collect(),
        removed_when: after
            .is_none()
            .then(|| removed_check(pod, id))
            .into_iter()
            .collect(),
        after: after.into_iter().collect(),
        stale_volume_reason: Some(
            "a removed member can rejoin only as a new member with an empty volume".to_owned(),
        ),
        ..Removal::default()
    }
}

/// Check that no member of the pod is listed: neither with this ID nor with its name, because some
/// images add themselves again when they start.
fn removed_check(pod: &Pod, id: &str) -> Check {
    let name = &pod.meta.name;
    let description = format!("{name} is no longer in the member list");
    WithId::new(id, RemovalCheck::Removed).of(name, description)
}

/// Plans `promote`. A transfer to a member that is down makes writes fail, so the candidate must
/// follow the leader now.
pub(super) fn transfer(
    answers: &ProbeAnswers<'_>,
    request: &TransferRequest<'_>,
) -> Result<Transfer, Objection> {
    let group = voting_group(&read_pods(answers.pods, answers.outputs));
    let next = request
        .candidate
        .as_ref()
        .and_then(|candidate| group.report(&candidate.name()));
    let effect = next.and_then(|next| move_leader(request.workload, &request.leader, next));
    let effect = effect.ok_or_else(|| {
        Rule::NoReplica.permanent("only a follower with a vote can become the leader")
    })?;
    Ok(Transfer {
        clients: "writes pause for less than a second",
        notes: Vec::new(),
        before: Vec::new(),
        effect,
    })
}

/// Only the leader itself accepts this command. `None` unless `next` is a follower.
fn move_leader(
    workload: &Workload,
    leader: &MemberServer,
    next: &MemberReport<'_>,
) -> Option<Effect> {
    let id = next
        .id
        .as_deref()
        .filter(|_| next.role == Ok(RaftRole::Follower))?;
    let description = format!(
        "move the leader from {} to {} (move-leader)",
        leader.pod.name, next.pod.meta.name
    );
    Some(leader.command(
        description,
        client::change(&client::MOVE_LEADER, workload, &leader.container, id),
    ))
}

/// Moves the leader to a remaining member.
fn transfer_leadership(
    group: &VotingGroup<'_>,
    request: &RemovalRequest<'_>,
    pod: &Pod,
    member: &VotingMember,
) -> Option<Step> {
    if !group.is_leader(&pod.meta.name) {
        return None;
    }
    let next = group
        .reports
        .iter()
        .find(|report| report.role == Ok(RaftRole::Follower) && request.remains(report.pod))?;
    let from = &pod.meta.name;
    let not_leader = WithId::new(&member.id, RemovalCheck::NotLeader)
        .of(from, format!("{from} is not the leader"));
    let effect = move_leader(request.workload, &request.own_server(pod)?, next)?;
    let undo = Undo::not_needed("clients do not depend on the leader");
    Some(request.when_safe(Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, not_leader, undo, TIMEOUT)
    }))
}

/// Removes the member through a remaining one.
fn remove_member(request: &RemovalRequest<'_>, member: &VotingMember) -> Option<Step> {
    let (via, name, id) = (
        request.any_remaining_server()?,
        request.name.as_str(),
        &member.id,
    );
    let removed = WithId::new(id, RemovalCheck::IdRemoved)
        .of(name, format!("member {id} is no longer in the member list"));
    let operation = client::change(&client::REMOVE_MEMBER, request.workload, &via.container, id);
    let effect = via.poll(
        format!("remove {name} from the cluster (member remove {id})"),
        operation,
    );
    let undo = Undo::impossible("it can rejoin only as a new, empty member");
    Some(request.when_safe(Step::observed(effect, removed, undo, TIMEOUT)))
}

/// Removes the member again if its container has restarted, and has added a new member, before the
/// pod was deleted.
fn remove_rejoined(request: &RemovalRequest<'_>, pod: &Pod, member: &VotingMember) -> Option<Step> {
    // An IP address may belong to another member by then.
    let host = member
        .hosts
        .first()
        .filter(|host| host.starts_with(&pod.meta.name) && pod.is_host(host))?;
    let description = format!(
        "make sure that {} has not rejoined as a new member",
        pod.meta.name
    );
    let effect = request
        .any_remaining_server()?
        .poll(description, client::REMOVE_REJOINED.with(&[host]));
    let undo = Undo::not_needed("it only repeats an earlier step");
    Some(Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, removed_check(pod, &member.id), undo, TIMEOUT)
    })
}

/// Whether a member has the host name of a pod, which may no longer exist.
pub(super) fn belongs_to(member: &VotingMember, pod: &str, answers: &ProbeAnswers<'_>) -> bool {
    let namespace = answers.pods.first().map(|other| &other.meta.namespace);
    namespace.is_some_and(|namespace| {
        member
            .hosts
            .iter()
            .any(|host| is_at(namespace, pod, None, host))
    })
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum RemovalCheck {
    NotLeader,
    IdRemoved,
    /// No member has its ID or the host name of its pod.
    Removed,
}

impl Condition for WithId<RemovalCheck> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let none_is = |is_own: &dyn Fn(&VotingMember) -> bool| {
            judge_members(answers, |members| {
                passes_if(!members.iter().any(is_own), || {
                    format!("the cluster still lists {pod}")
                })
            })
        };
        match self.condition {
            RemovalCheck::NotLeader => judge_group(answers, |group| {
                passes_if(!group.is_leader(pod), || {
                    format!("{pod} is still the leader")
                })
            }),
            RemovalCheck::IdRemoved => none_is(&|member| member.id == self.id),
            RemovalCheck::Removed => {
                none_is(&|member| member.id == self.id || belongs_to(member, pod, answers))
            }
        }
    }
}

/// Without a leader, the view of the members may be stale.
fn judge_group(
    answers: &ProbeAnswers<'_>,
    judge: impl FnOnce(&VotingGroup<'_>) -> Verdict,
) -> Verdict {
    let group = voting_group(&read_pods(answers.pods, answers.outputs));
    let has_leader = group
        .reports
        .iter()
        .any(|report| matches!(report.role, Ok(RaftRole::Leader | RaftRole::Follower)));
    if has_leader {
        judge(&group)
    } else {
        Verdict::unknown("no member reports a leader")
    }
}

pub(super) fn judge_members(
    answers: &ProbeAnswers<'_>,
    judge: impl FnOnce(&[VotingMember]) -> Verdict,
) -> Verdict {
    judge_group(answers, |group| match group.members.value() {
        Some(members) => judge(members),
        None => Verdict::unknown("no member returns the member list"),
    })
}
