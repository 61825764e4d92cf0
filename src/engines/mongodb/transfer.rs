//! A switchover. MongoDB cannot be told whom to elect, so the rivals of the candidate are frozen
//! before the primary steps down.

use super::operations::{FREEZE, STEP_DOWN};
use super::{Answer, ConfiguredMember};
use crate::engine_api::{MemberServer, ProbeAnswers, Transfer, TransferRequest};
use crate::model::{Objection, Rule};
use crate::phrase::Text;
use crate::plan::{Step, Timeout, Undo};

pub(super) fn transfer(
    answers: &ProbeAnswers<'_>,
    request: &TransferRequest<'_>,
) -> Result<Transfer, Objection> {
    let (from, probed_pods) = (&request.leader, answers.parse(Answer::read));
    let unknown =
        |why: String| Rule::RoleUnknown.unknown(format!("the replica set is unknown ({why})"));
    let primary = probed_pods.answer_of(&from.pod.name).map_err(unknown)?;
    let (status, members) = primary.replica_set().map_err(unknown)?;
    let configured = |server: &MemberServer| {
        let host = probed_pods
            .answer_of(&server.pod.name)
            .map_err(unknown)?
            .hello
            .me
            .as_ref();
        let member = members.iter().find(|member| Some(&member.host) == host);
        member.ok_or_else(|| {
            Rule::Clusters.permanent(format!(
                "{} is not in the replica set of the primary",
                server.pod.name
            ))
        })
    };
    let to = request
        .candidate
        .as_ref()
        .ok_or_else(|| Rule::NoReplica.permanent("no candidate was chosen"))?;
    let (old, new) = (configured(from)?, configured(to)?);
    if new.priority <= 0.0 {
        let why = if new.hidden {
            "is hidden"
        } else {
            "has the priority 0"
        };
        return Err(
            Rule::NoReplica.permanent(format!("{} {why}, and is never elected", to.pod.name))
        );
    }
    if !answers
        .topology
        .member(&to.name())
        .and_then(|member| member.lag.as_ref())
        .is_some_and(is_short)
    {
        let reason = format!(
            "{} is not known to be within seconds of the primary",
            to.pod.name
        );
        return Err(Rule::Lag
            .transient(reason)
            .requirement("writes pause until it has caught up"));
    }

    let is_rival = |member: &&ConfiguredMember| {
        member.priority > 0.0
            && ![&old.host, &new.host].contains(&&member.host)
            && status.is_up(&member.host)
    };
    let hosts: Vec<&str> = [new]
        .into_iter()
        .chain(members.iter().filter(is_rival))
        .map(|member| member.host.as_str())
        .collect();
    let freeze = from.command(
        format!(
            "keep all members but {} from standing for election (replSetFreeze)",
            to.pod.name
        ),
        FREEZE.with(&hosts),
    );
    let undo = Undo::not_needed("it expires after a minute");

    let stays_frozen = request.leader_stops && old.priority > new.priority;
    let preferred = members.iter().filter(|member| {
        member.priority > new.priority && !(stays_frozen && member.host == old.host)
    });
    let preferred = preferred
        .max_by(|one, other| one.priority.total_cmp(&other.priority))
        .map(|member| {
            let name = member.host.split(['.', ':']).next().unwrap_or_default();
            format!(
                "{} has a higher priority ({} against {}), and takes the role within a minute; \
                 `rs.reconfig()` changes priorities",
                crate::engine_api::answer::identifier(name),
                member.priority,
                new.priority
            )
        });
    let frozen = stays_frozen.then(|| {
        format!(
            "{} has a higher priority, and takes the role back once it has restarted",
            from.pod.name
        )
    });
    let arguments = [
        &[if stays_frozen { "freeze" } else { "release" }],
        &hosts[..],
    ]
    .concat();
    Ok(Transfer {
        clients: "writes pause for about a second, and drivers with retryable writes see no error",
        notes: preferred
            .into_iter()
            .chain(frozen)
            .map(Text::from)
            .collect(),
        before: vec![Step::idempotent(freeze, undo, Timeout::seconds(45))],
        effect: from.command(
            format!(
                "make {} step down for {} (replSetStepDown)",
                from.pod.name, to.pod.name
            ),
            STEP_DOWN.with(&arguments),
        ),
    })
}

fn is_short(lag: &crate::model::Lag) -> bool {
    lag.bytes.value() == Some(&0) || lag.is_short_delay()
}
