//! A member on new volumes. A helper pod makes them those of a member of the replica set, whose
//! primary then fills them (initial sync).

use super::Answer;
use super::operations::{ADD, DESCRIBE, SEED};
use super::recovery::{has_lost_vote, restore_vote};
use super::removal::MemberState;
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::{
    Addition, AdditionRequest, HelperTask, MemberServer, OldVolume, ProbeAnswers, Rebuild,
    RebuildRequest,
};
use crate::model::{Objection, Rule};
use crate::plan::{Step, Timeout, Undo};

/// A replica set has at most this many voters.
const MAX_VOTERS: usize = 7;

/// Plans the helper pod of a member that is rebuilt or added.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let (primary, answer) = match find_primary(answers, request.servers) {
        Ok(found) => found,
        Err(objection) => return Rebuild::refused(objection),
    };
    if answer
        .configuration
        .as_ref()
        .is_ok_and(|configuration| configuration.term.is_none() && configuration.version == 1)
    {
        return Rebuild::by_template(
            "starts a new replica set if its template initiates one; a helper pod can prevent that \
             after any `rs.reconfig(rs.conf())`",
        );
    }
    let description =
        "make the new volume that of an empty member of the replica set, in a helper pod"
            .to_owned();
    let seed = HelperTask::alone(
        description,
        SEED.with(&[answer.hello.set_name.as_deref().unwrap_or_default()]),
    );
    let is_own = |host: &str| host.split(['.', ':']).next() == Some(request.name.as_str());
    let mut members = answer
        .configuration
        .iter()
        .flat_map(|configuration| &configuration.members);
    let restore = members
        .any(|member| is_own(&member.host) && has_lost_vote(member))
        .then(|| {
            let undo = Undo::not_needed("it had that vote");
            Step::idempotent(
                restore_vote(primary, request.name.as_str()),
                undo,
                Rebuild::TIMEOUT,
            )
        });
    let clone = Some(HelperTask {
        input: Some(primary.process(DESCRIBE.with(&[]))),
        ..seed
    });
    Rebuild {
        clone,
        after: Vec::from_iter(restore),
        ..Rebuild::default()
    }
}

/// Adds the member under a host like that of the others, unless its template has done so.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let mut addition = Addition::new(OldVolume::CatchesUp);
    let (primary, answer) = match find_primary(answers, request.servers) {
        Ok(found) => found,
        Err(objection) => return addition.refuse(objection),
    };
    let (name, members) = (
        request.name.as_str(),
        answer.replica_set().map_or_default(|(_, members)| members),
    );
    let siblings = request
        .workload
        .ordinals()
        .map(|ordinal| request.workload.pod_name(ordinal));
    let example = siblings.into_iter().find_map(|sibling| {
        let is_named = |rest: &&str| !rest.starts_with(|next: char| next.is_ascii_digit());
        members.iter().find_map(|member| {
            Some((
                member
                    .host
                    .strip_prefix(sibling.as_str())
                    .filter(is_named)?,
                member,
            ))
        })
    });
    let Some((domain, example)) = example else {
        let reason = "the replica set does not list its members by the names of their pods";
        let objection = Rule::SelfJoin
            .unknown(reason)
            .requirement("the host of the new member must be known");
        return addition.refuse(objection.fix("check that the template or a sidecar adds it"));
    };
    let voters =
        members.iter().filter(|member| member.votes > 0).count() + request.added_before as usize;
    let settings = match (example.arbiter_only, voters < MAX_VOTERS) {
        (true, _) => r#"{"arbiterOnly":true}"#,
        (false, true) => "{}",
        (false, false) => r#"{"votes":0,"priority":0}"#,
    };
    let host = format!("{name}{domain}");
    let add = primary.poll(
        format!("add {name} to the replica set (rs.add)"),
        ADD.with(&[&host, settings]),
    );
    let listed =
        WithId::new(&host, MemberState::Listed).of(name, format!("{name} is in the replica set"));
    let undo = Undo::impossible("only a removal takes its vote away");
    addition
        .after
        .push(Step::observed(add, listed, undo, Timeout::seconds(180)));
    addition
}

fn find_primary<'s>(
    answers: &ProbeAnswers<'_>,
    servers: &'s [MemberServer],
) -> Result<(&'s MemberServer, Answer), Objection> {
    let read = |server: &'s MemberServer| {
        let pod = answers
            .pods
            .iter()
            .find(|pod| pod.meta.uid == server.pod.uid)?;
        Some((
            server,
            Answer::read(answers.outputs, pod)
                .ok()
                .filter(|answer| answer.hello.is_writable_primary)?,
        ))
    };
    let none = || {
        let objection = Rule::NoPrimary
            .transient("no primary responds")
            .requirement("the primary fills the new volume");
        objection.fix(
            "an election takes seconds, also when a member with a higher priority takes over: run \
             the command again",
        )
    };
    let (server, answer) = servers.iter().find_map(read).ok_or_else(none)?;
    if answer.hello.set_name.is_none() {
        let reason = format!("{} is a standalone server", server.pod.name);
        return Err(Rule::Unsupported
            .permanent(reason)
            .requirement("only a replica set can fill another member"));
    }
    Ok((server, answer))
}
