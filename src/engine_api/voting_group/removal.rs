//! The removal of a member whose vote counts until another member removes it from the cluster,
//! after its pod is deleted.

use serde::{Deserialize, Serialize};

use super::{VotingGroup, VotingMember};
use crate::engine_api::condition::{self, WithId};
use crate::engine_api::removal::passes_if;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Pod, ProbeOutput, Rule, Verdict};
use crate::phrase::count;
use crate::plan::{EngineCheck, Operation, Step, Timeout, Undo, When};

/// Removing a member whose pod is deleted takes no time.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// How an engine removes a voter.
pub(crate) struct VoterRemoval {
    /// Reads the member list and the state of the members.
    pub(crate) read: for<'a> fn(&[&'a Pod], &[&ProbeOutput]) -> VotingGroup<'a>,
    /// The name of the command in plans.
    pub(crate) command_name: &'static str,
    /// Makes the command, which runs in another member's pod.
    pub(crate) command: fn(&VotingMember) -> Operation,
    /// Why a removed member cannot rejoin with its volume; `None` if it does so automatically.
    pub(crate) stale_volume_reason: Option<&'static str>,
}

impl VoterRemoval {
    /// Plans the removal.
    pub(crate) fn plan(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        let group = (self.read)(answers.pods, answers.outputs);
        let stale_volume_reason = self.stale_volume_reason.map(str::to_owned);
        let undo = match stale_volume_reason.clone() {
            Some(why) => Undo::Impossible { why: why.into() },
            None => Undo::not_needed("a server that restarts rejoins automatically"),
        };
        let mut objections = group.removal_objections_after_stop(request);
        let left = group.count_remaining_voters(request);
        objections.extend((left < 2).then(|| {
            let rule = "at least two servers must remain: a single one cannot remove the other";
            Rule::QuorumKept
                .permanent(format!("{} would remain", count(left, "server")))
                .requirement(rule)
        }));
        let member = group
            .report(&request.name)
            .and_then(|own| group.member_of(own.pod));
        let after = member
            .zip(request.any_remaining_server())
            .map(|(member, via)| {
                let name = request.name.as_str();
                let description = format!("{name} is no longer in the member list");
                let removed = condition::to_check(
                    &WithId::new(&member.id, VoterCheck::Removed),
                    name,
                    description,
                );
                let description =
                    format!("remove {name} from the member list ({})", self.command_name);
                let effect = via.command(description, (self.command)(member));
                Step {
                    when: When::UnlessApplied,
                    ..Step::observed(effect, removed, undo, TIMEOUT)
                }
            });
        Removal {
            objections,
            after: after.into_iter().collect(),
            stale_volume_reason,
            ..Removal::default()
        }
    }

    /// Judges the check of [`Self::plan`]; `None` for any other.
    pub(crate) fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Option<Verdict> {
        let (
            WithId {
                id,
                condition: VoterCheck::Removed,
            },
            pod,
        ) = condition::parse(check)?;
        Some(
            match (self.read)(answers.pods, answers.outputs).members.value() {
                None => Verdict::unknown("no server returns the member list"),
                Some(members) => passes_if(members.iter().all(|member| member.id != id), || {
                    format!("{pod} is still in the member list")
                }),
            },
        )
    }
}

/// It is no [`Condition`](condition::Condition), because its judge depends on the engine.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
enum VoterCheck {
    Removed,
}
