//! Removes a member: the primary removes it from the replica set before its pod is deleted.

use serde::{Deserialize, Serialize};

use super::operations::{ADD, REMOVE};
use super::{Answer, ConfiguredMember, ProbedPod, ProbedPods, Status};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::removal::{ClusterAdmin, other_cluster, passes_if};
use crate::engine_api::shortage::check_remaining_voters;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Part, PartCopy, Verdict};
use crate::plan::{AppliedWhen, Step, Timeout, Undo};

/// A majority commits a new configuration within seconds, unless the primary changes meanwhile.
const TIMEOUT: Timeout = Timeout::seconds(180);

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let unknown =
        |why: &str| request.refuse_unknown(why, "the state of the replica set must be known");
    let probed_pods = answers.parse(Answer::read);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return unknown("pod not found");
    };
    let (status, members) = match probed_pods.first_answer(
        |pod| request.remains(pod),
        |probed| probed.answer()?.replica_set(),
    ) {
        Ok(state) => state,
        Err(why) => return unknown(&why),
    };
    let pod_of = |member: &ConfiguredMember| {
        probed_pods
            .iter()
            .find(|one| belongs_to(&member.host, one, &probed_pods))
    };
    let Some(own) = members
        .iter()
        .find(|member| belongs_to(&member.host, probed, &probed_pods))
    else {
        // A removed member reports it itself. Without a response it counts as removed if all listed
        // members belong to other pods. It hears of its removal only with its next heartbeat, and
        // lists the others until then.
        let is_late = |answer: &Answer| {
            members
                .iter()
                .any(|member| answer.hello.hosts.contains(&member.host))
        };
        // Afterwards it lists nobody; 4.2 still names the replica set.
        let has_left = |Answer { hello, .. }: &Answer| {
            hello.set_name.as_ref().is_none_or(|name| {
                *name == status.set && hello.hosts.is_empty() && !hello.secondary
            })
        };
        return match probed.server() {
            Some(answer)
                if answer.hello.is_writable_primary || !(has_left(answer) || is_late(answer)) =>
            {
                Removal::refused(vec![other_cluster(&request.name)])
            }
            None if members.iter().any(|member| pod_of(member).is_none()) => {
                unknown("it may be one of the listed members")
            }
            Some(_) | None => Removal::default(),
        };
    };
    let vote = |member: &ConfiguredMember| {
        PartCopy::new(
            pod_of(member).map(|one| one.pod.name()),
            status.is_up(&member.host),
        )
    };
    let voters = Part::voters(
        "voter",
        members.iter().filter(|member| member.votes > 0).map(vote),
    );
    let objections = check_remaining_voters(&voters, request);
    let step = request
        .admin(&own.host)
        .map(|admin| request.when_safe(remove_member(&admin, own)));
    Removal::in_one_step(step, objections)
}

fn remove_member(admin: &ClusterAdmin<'_>, member: &ConfiguredMember) -> Step {
    let (name, host) = (admin.name, &admin.id);
    let add = ADD.with(&[host, &serde_json::to_string(member).unwrap_or_default()]);
    let undo = Undo::by(
        admin
            .via
            .poll(format!("add {name} to the replica set again (rs.add)"), add),
        AppliedWhen::Observed(admin.check(MemberState::Listed, "is in the replica set")),
        vec![admin.check(
            MemberState::Replicating,
            "is in the replica set and replicates",
        )],
    );
    let remove = admin.via.poll(
        format!("remove {name} from the replica set (rs.remove)"),
        REMOVE.with(&[host]),
    );
    Step::observed(
        remove,
        admin.check(MemberState::Unlisted, "is not in the replica set"),
        undo,
        TIMEOUT,
    )
}

fn status<'s>(probed: &'s ProbedPod<'_>) -> Result<&'s Status, String> {
    probed.answer()?.status.as_ref().map_err(Clone::clone)
}

/// Whether a host of the configuration is the member of a pod: by the member's own status,
/// otherwise by the host name.
fn belongs_to(host: &str, probed: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>) -> bool {
    let own = status(probed)
        .ok()
        .and_then(|status| status.members.iter().find(|one| one.is_self));
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    // A compromised member could report the host of another one.
    let is_other_pod = probed_pods
        .except(probed.name())
        .any(|other| other.is_host(name));
    own.map_or_else(
        || probed.is_host(name),
        |own| own.name == host && !is_other_pod,
    )
}

/// The checks of a removal. The ID is the host in the configuration.
#[derive(PartialEq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum MemberState {
    Unlisted,
    Listed,
    Replicating,
}

impl Condition for WithId<MemberState> {
    /// All other members must agree: a new configuration does not reach them at the same time.
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = answers.parse(Answer::read);
        let should_be_listed = self.condition != MemberState::Unlisted;
        let of_others = probed_pods
            .except(pod)
            .map(|other| match (other.name(), status(other)) {
                (_, Ok(status))
                    if status.members.iter().any(|one| one.name == self.id) == should_be_listed =>
                {
                    Verdict::Passes
                }
                (name, Ok(_)) if should_be_listed => {
                    Verdict::not_yet(format!("{name} does not list {pod} yet"))
                }
                (name, Ok(_)) => Verdict::not_yet(format!("{name} still lists {pod}")),
                (name, Err(why)) => {
                    Verdict::unknown(format!("{name} does not report its member list ({why})"))
                }
            });
        let Some(verdict) = of_others.reduce(Verdict::and) else {
            return Verdict::unknown("there is no other member to query");
        };
        let takes_part = |Answer { hello, .. }: &Answer| {
            hello.secondary || hello.is_writable_primary || hello.arbiter_only
        };
        let is_done = self.condition != MemberState::Replicating
            || probed_pods.answer_of(pod).is_ok_and(takes_part);
        verdict.and(passes_if(is_done, || {
            format!("{pod} does not replicate yet")
        }))
    }
}
