//! Removal of a standby: no other standby may stream from it, and its replication slots are dropped
//! afterwards.

use serde::{Deserialize, Serialize};

use super::operations::{CREATE_SLOTS, DROP_SLOTS};
use super::slots::lost_with_volume_note;
use super::topology::read_pods;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::{check_no_followers, observed_undo, passes_if};
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Member, Objection, PodName, Role, Rule, Topology, Verdict};
use crate::phrase::bytes;
use crate::plan::{Check, Step, Timeout};

/// Timeout until the slot of a removed standby is inactive: `wal_sender_timeout` is 60 s by
/// default.
const SLOT_TIMEOUT: Timeout = Timeout::seconds(90);

/// Plans the removal of a standby.
pub(in crate::engines) fn removal(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
) -> Removal {
    let topology = answers.topology;
    let member = topology.member(&request.name);
    let archive = super::archive_before_stop(answers, request);
    // If the whole database stops, its members start again with their slots.
    let note = if request.remaining.is_empty() {
        None
    } else {
        lost_with_volume_note(
            request.name.as_str(),
            &read_pods(answers.pods, answers.outputs),
        )
    };
    Removal {
        note,
        before: Vec::from_iter(archive.map(|step| request.when_safe(step))),
        objections: member
            .into_iter()
            .flat_map(|member| objections(answers, member))
            .chain(check_repmgr(request))
            .chain(member.and_then(|member| check_external_slot(topology, member)))
            .collect(),
        rejoined_when: member.and_then(streaming_check).into_iter().collect(),
        after: member_slots(topology, request)
            .into_iter()
            .filter_map(|(upstream, name)| drop_slot(&upstream, &name, request))
            .collect(),
        ..Removal::default()
    }
}

/// After an undo, a member that streamed before must stream again: its pod is ready earlier than
/// that.
pub(in crate::engines) fn streaming_check(member: &Member) -> Option<Check> {
    let is_receiving = member.receiving == Some(Known::Value(true));
    let pod = member.pod.as_str();
    is_receiving.then(|| RemovalCheck::Streams.of(pod, format!("{pod} receives WAL")))
}

/// Lists the slots that retain WAL for the member, each with the server that has it: the primary,
/// and standbys that it streams from or once did.
fn member_slots(topology: &Topology, request: &RemovalRequest<'_>) -> Vec<(PodName, String)> {
    let slot_name = topology
        .member(&request.name)
        .and_then(|member| member.slot.clone());
    let of_primary = topology
        .primaries()
        .next()
        .zip(slot_name)
        .map(|(primary, name)| (primary.pod.clone(), name));
    let is_standby = |pod: &PodName| {
        topology.member(pod).is_some_and(|member| {
            member.role == Known::Value(Role::Replica) && *pod != request.name
        })
    };
    let of_standbys = topology
        .slots
        .iter()
        .filter(|slot| slot.reader.as_ref() == Some(&request.name) && is_standby(&slot.pod));
    of_primary
        .into_iter()
        .chain(of_standbys.map(|slot| (slot.pod.clone(), slot.name.clone())))
        .collect()
}

/// The reasons against the removal of a standby.
pub(in crate::engines) fn objections(
    answers: &ProbeAnswers<'_>,
    member: &Member,
) -> Vec<Objection> {
    let hint = "make them replicate from the primary first (`primary_conninfo`)";
    check_no_followers(answers, &member.pod, hint)
        .into_iter()
        .chain(check_not_ahead(answers.topology, member))
        .collect()
}

fn check_not_ahead(topology: &Topology, member: &Member) -> Option<Objection> {
    let (primary, ahead) = super::findings::wal_ahead(topology, member)?;
    let reason = format!(
        "{} has {} of WAL that {primary} does not have",
        member.pod,
        bytes(ahead)
    );
    let rule = "a member that may have unreplicated transactions cannot be removed";
    let objection = Rule::History.permanent(reason).requirement(rule);
    Some(
        objection
            .fix("save the data that you need from it first")
            .under(Rule::Diverged),
    )
}

fn check_external_slot(topology: &Topology, member: &Member) -> Option<Objection> {
    let upstream = topology
        .upstream
        .as_ref()
        .filter(|upstream| member.source.as_ref().is_none_or(|own| own == *upstream))?;
    let reason = format!(
        "{} streams from {upstream}, where its replication slot cannot be dropped",
        member.pod
    );
    let objection = Rule::Upstream
        .permanent(reason)
        .requirement("an unused slot retains WAL until the disk is full");
    Some(objection.fix("use `kubectl scale`, then drop any slot on that server"))
}

/// repmgr elects a primary with a majority of the registered nodes, and this program does not
/// unregister one.
fn check_repmgr(request: &RemovalRequest<'_>) -> Option<Objection> {
    let mut variables = request
        .workload
        .template
        .containers
        .iter()
        .flat_map(|container| &container.env_names);
    (!request.remaining.is_empty() && variables.any(|name| name.starts_with("REPMGR_"))).then(
        || {
            let rule = "a failover needs a majority of the registered nodes";
            Rule::Tolerance
                .permanent("repmgr would still count the removed node")
                .requirement(rule)
                .fix(
                    "run `repmgr standby unregister --node-id ID` on the primary right after the \
                     removal",
                )
        },
    )
}

/// Drops the slot of a removed standby: otherwise it retains WAL until the disk is full.
fn drop_slot(upstream: &PodName, name: &str, request: &RemovalRequest<'_>) -> Option<Step> {
    let server = request.remaining_server(upstream)?;
    let check = |condition: RemovalCheck, state| {
        condition.of(
            upstream.as_str(),
            format!("slot {name} {state} on {upstream}"),
        )
    };
    let inactive = check(
        RemovalCheck::SlotInactive {
            slot: name.to_owned(),
        },
        "is inactive",
    );
    let dropped = check(
        RemovalCheck::SlotDropped {
            slot: name.to_owned(),
        },
        "is dropped",
    );
    let exists = check(
        RemovalCheck::SlotExists {
            slot: name.to_owned(),
        },
        "exists",
    );
    let drop = server.command(
        format!("drop replication slot {name} on {upstream}"),
        DROP_SLOTS.with(&[name]),
    );
    let create = server.command(
        format!("recreate replication slot {name} on {upstream}"),
        CREATE_SLOTS.with(&[name]),
    );
    Some(Step {
        requires: vec![inactive],
        ..Step::observed(drop, dropped, observed_undo(create, exists), SLOT_TIMEOUT)
    })
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(in crate::engines) enum RemovalCheck {
    Streams,
    SlotInactive { slot: String },
    SlotDropped { slot: String },
    SlotExists { slot: String },
}

impl Condition for RemovalCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let topology = answers.topology;
        let Some(member) = topology.member(&pod.into()) else {
            return Verdict::unknown(format!("pod {pod} not found"));
        };
        let find = |name: &str| {
            topology
                .slots
                .iter()
                .find(|slot| slot.name == name && slot.pod == member.pod)
        };
        match (self, member.role.why()) {
            (Self::Streams, _) => judge_streaming(member),
            (_, Some(why)) => {
                Verdict::unknown(format!("replication slots of {pod} are unknown ({why})"))
            }
            (Self::SlotInactive { slot }, None) => {
                passes_if(find(slot).is_none_or(|one| !one.active), || {
                    format!("slot {slot} is still active on {pod}")
                })
            }
            (Self::SlotDropped { slot }, None) => passes_if(find(slot).is_none(), || {
                format!("slot {slot} still exists on {pod}")
            }),
            (Self::SlotExists { slot }, None) => passes_if(find(slot).is_some(), || {
                format!("slot {slot} does not exist on {pod}")
            }),
        }
    }
}

fn judge_streaming(member: &Member) -> Verdict {
    let pod = &member.pod;
    match (&member.role, &member.receiving) {
        (Known::Value(Role::Primary), _) => Verdict::broken(format!("{pod} is now a primary")),
        _ if member.awaits_delay => Verdict::Passes,
        (_, Some(Known::Value(true))) => Verdict::Passes,
        (_, Some(Known::Value(false))) => {
            Verdict::not_yet(format!("{pod} does not receive WAL yet"))
        }
        (Known::Unknown(why), _) | (_, Some(Known::Unknown(why))) => {
            Verdict::unknown(format!("it is unknown whether {pod} receives WAL ({why})"))
        }
        (Known::Value(_), None) => {
            Verdict::unknown(format!("it is unknown whether {pod} receives WAL"))
        }
    }
}
