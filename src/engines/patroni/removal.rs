//! Removal of a member: after its pod is deleted, Patroni drops it from the cluster once its `ttl`
//! expires.

use serde::{Deserialize, Serialize};

use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::engines::postgres;
use crate::model::{Code, Known, Objection, Rule, Topology, Verdict};

/// Plans the removal of a member. Patroni drops the member's slot itself.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let topology = answers.topology;
    let member = topology.member(&request.name);
    let name = member
        .and_then(|member| member.name.as_deref())
        .unwrap_or(request.name.as_str());
    let description = format!("Patroni no longer lists {name}");
    let unlisted = RemovalCheck::Unlisted {
        member: name.to_owned(),
    }
    .of(request.name.as_str(), description);
    let mut objections = member.map_or_default(|member| postgres::objections(answers, member));
    objections.extend(check_not_paused(topology));
    let rejoined_when = member
        .and_then(postgres::streaming_check)
        .into_iter()
        .collect();
    let removed_when = Vec::from_iter((!request.remaining.is_empty()).then_some(unlisted));
    let archive = postgres::archive_before_stop(answers, request);
    Removal {
        objections,
        before: Vec::from_iter(archive.map(|step| request.when_safe(step))),
        removed_when,
        rejoined_when,
        ..Removal::default()
    }
}

/// While paused, Patroni drops no slots and chooses no new synchronous standby.
fn check_not_paused(topology: &Topology) -> Option<Objection> {
    let paused = topology
        .findings
        .iter()
        .any(|finding| finding.code == Code::FailoverPaused);
    paused.then(|| {
        Rule::Manager
            .permanent("Patroni is paused")
            .requirement("Patroni must be active while a member is removed")
            .fix("run `patronictl resume` first")
    })
}

/// The check of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum RemovalCheck {
    /// The cluster's list no longer has this name.
    Unlisted { member: String },
}

impl Condition for RemovalCheck {
    fn judge(&self, _: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let Self::Unlisted { member } = self;
        match &answers.topology.members_without_pod {
            Known::Unknown(why) => {
                Verdict::unknown(format!("the member list of Patroni is unknown ({why})"))
            }
            Known::Value(names) => passes_if(!names.contains(member), || {
                format!("Patroni still lists {member}: it drops a member when its ttl expires")
            }),
        }
    }
}
