//! A replica set without a majority. A forced configuration takes the votes of the members that do
//! not run, and keeps them listed with all their settings. Each gets its vote back once it is a
//! secondary.

use super::operations::{FORCE, READ_POSITION, RESTORE_VOTE};
use super::{Answer, ConfiguredMember, OplogPosition};
use crate::engine_api::recovery::numbers;
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{
    DataPlace, HelperTask, MemberServer, ProbeAnswers, Recovery, Start, Survivor,
};
use crate::model::{Objection, PodName};
use crate::plan::Effect;

/// The tag of a member whose vote was taken, with its votes and its priority. Also in `force.sh`
/// and `restore-vote.sh`.
const TAG: &str = "kubectl-stateful";

/// A position is the term and the timestamp of the last oplog entry. MongoDB elects by the same
/// order.
pub(super) struct ReplicaSet;

impl Recovery for ReplicaSet {
    fn can_elect(&self, answers: &ProbeAnswers<'_>) -> bool {
        let has_majority = |answer: &Answer| {
            // Without the list it is not known to lack one.
            answer
                .replica_set()
                .map_or(answer.hello.secondary, |(status, members)| {
                    let voters = || members.iter().filter(|member| member.votes > 0);
                    is_majority(
                        voters().filter(|member| status.is_up(&member.host)).count(),
                        voters().count(),
                    )
                })
        };
        let probed_pods = answers.parse(Answer::read);
        // A replica set that was never initiated has nothing to recover.
        let is_new = probed_pods.servers().next().is_some()
            && probed_pods.servers().all(|one| one.status.is_err());
        is_new || probed_pods.servers().any(has_majority)
    }

    fn position(&self, answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<String> {
        let probed_pods = answers.parse(Answer::read);
        let answer = probed_pods
            .answer_of(pod.as_str())
            .ok()
            .filter(|answer| answer.hello.secondary)?;
        let optime = answer
            .status
            .as_ref()
            .ok()?
            .members
            .iter()
            .find(|one| one.is_self)?
            .optime?;
        let OplogPosition { t, i } = optime.ts.at;
        Some(format!("term {}, {t}:{i}", optime.term?))
    }

    fn reader(&self, member: &PodName, place: &DataPlace<'_>) -> Result<HelperTask, Objection> {
        Ok(HelperTask::reading(
            member,
            READ_POSITION.with(&place.mounts),
        ))
    }

    fn includes(&self, one: &str, other: &str) -> bool {
        numbers(one)
            .zip(numbers(other))
            .is_some_and(|(one, other)| one >= other)
    }

    fn bootstrap(
        &self,
        newest: &Survivor,
        running: &[&Survivor],
        _: &DataPlace<'_>,
    ) -> Result<Start, Objection> {
        let name = &newest.server.pod.name;
        let voters: Vec<&str> = running.iter().map(|one| one.owner.as_str()).collect();
        let description = format!(
            "take the votes of the members that are down, on {name} (forced replSetReconfig)"
        );
        let note =
            format!("{name} is made electable if it was not; arbiters that are down are removed");
        let commands = vec![newest.server.poll(description, FORCE.with(&voters))];
        Ok(Start {
            prepare: None,
            commands,
            note: Some(note),
        })
    }

    fn join(&self, member: &Survivor, newest: &Survivor, _: &DataPlace<'_>) -> Option<Start> {
        let restore =
            (!member.is_running).then(|| restore_vote(&newest.server, &member.server.pod.name));
        Some(Start {
            commands: Vec::from_iter(restore),
            ..Start::default()
        })
    }
}

/// Whether a recovery has taken the vote of a member.
pub(super) fn has_lost_vote(member: &ConfiguredMember) -> bool {
    member
        .other_settings
        .get("tags")
        .is_some_and(|tags| tags.get(TAG).is_some())
}

pub(super) fn restore_vote(via: &MemberServer, pod: &str) -> Effect {
    via.poll(
        format!("give {pod} its vote back, once it is a secondary"),
        RESTORE_VOTE.with(&[pod]),
    )
}
