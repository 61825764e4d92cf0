//! Removes a server: moves the meta leader and its streams to other servers first; removes it from
//! the meta group once its pod is gone.
//!
//! A running server that is removed from the meta group stops serving immediately, before its
//! replicas exist elsewhere.

use serde::{Deserialize, Serialize};

use super::server::Stream;
use super::topology::{ProbedPods, read_pods, voting_group};
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::Word;
use crate::engine_api::operation::operations;
use crate::engine_api::removal::{ClusterAdmin, current_objections, none_remaining, passes_if};
use crate::engine_api::script::change_argv;
use crate::engine_api::shortage::SAFE_SIZE;
use crate::engine_api::{MemberServer, ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Objection, Rule, Verdict};
use crate::phrase::{count, few};
use crate::plan::{Check, Step, Timeout, Undo, When};

/// Moving large streams takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// The meta group applies changes immediately, unless it has to elect a leader first.
const META_GROUP_TIMEOUT: Timeout = Timeout::seconds(60);

const SCRIPT: &str = concat!(include_str!("client.sh"), include_str!("change.sh"));

operations! {
    STEP_DOWN = "nats.step-down" ()
        => |_| change_argv(SCRIPT, &["change", "$JS.API.META.LEADER.STEPDOWN", "", "none"]);
    DRAIN = "nats.drain" (Word) => |args| change_argv(SCRIPT, &["empty", args[0]]);
    REMOVE_PEER = "nats.remove-peer" (Word, Word) => |args| {
        let body = serde_json::json!({"peer": args[0], "peer_id": args[1]}).to_string();
        // 10044: not a member of the meta group.
        change_argv(SCRIPT, &["change", "$JS.API.SERVER.REMOVE", &body, "10044"])
    };
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let group = voting_group(&probed_pods);
    let own = probed_pods.named(request.name.as_str());
    let (pod, answer) = match own.map(|own| (own.pod, &own.server)) {
        Some((pod, Ok(answer))) => (pod, answer),
        Some((_, Err(why))) => return unknown(why),
        None => return unknown("pod not found"),
    };
    let mut objections = group.removal_objections_after_stop(request);
    // The removal itself moves streams that have their only replica here.
    let applies = |one: &Objection| {
        one.rule != Rule::Quorum && (one.rule != Rule::LastCopy || one.is_unknown())
    };
    objections.extend(current_objections(
        answers,
        request,
        "all stream replicas must be current before streams move",
        applies,
    ));
    let Some(member) = group.member_of(pod) else {
        // Without a meta group its streams exist only here.
        let has_streams = answer.streams.iter().flatten().next().is_some();
        let rule = "another server must be able to take over the streams";
        objections.extend(has_streams.then(|| {
            Rule::CopyKept
                .permanent("its streams would be lost")
                .requirement(rule)
        }));
        return Removal::refused(objections);
    };
    objections.extend((!answer.has_system_account).then(no_system_account));
    objections.extend(too_few_servers(
        &probed_pods,
        group.count_remaining_voters(request),
    ));
    let (Some(own), Some(admin)) = (request.own_server(pod), request.admin(&member.id)) else {
        return Removal::refused(objections);
    };
    let step_down = group.is_leader(&pod.meta.name).then(|| step_down(&admin));
    let before = step_down
        .into_iter()
        .chain([drain(&admin, &own, &answer.server.name)]);
    Removal {
        objections,
        before: before.map(|step| request.when_safe(step)).collect(),
        still_empty: Some(is_dispensable(&admin)),
        after: vec![remove_peer(&admin, &answer.server.name)],
        ..Removal::default()
    }
}

fn unknown(why: &str) -> Removal {
    let rule = "the cluster state must be known";
    Removal::refused(vec![Rule::QuorumKept.unknown(why).requirement(rule)])
}

fn no_system_account() -> Objection {
    let reason = "login to the system account with the server's configuration failed";
    let rule = "only the system account can move the streams of all accounts and remove a server";
    Rule::Settings.permanent(reason).requirement(rule).fix(
        "add a user with a password to the account in system_account, or to $SYS (accounts: {$SYS: \
         {users: [{user: admin, password: ...}]}}), and reload the configuration",
    )
}

/// Each replica needs its own server.
fn too_few_servers(probed_pods: &ProbedPods<'_>, remaining: usize) -> Option<Objection> {
    let all = probed_pods.iter().flat_map(|probed| {
        probed
            .server
            .iter()
            .flat_map(|answer| answer.streams.iter().flatten())
    });
    let mut over_replicated: Vec<String> = all
        .filter(|one| one.replica_count() > remaining)
        .map(|one| identifier(&one.name))
        .collect();
    over_replicated.sort_unstable();
    over_replicated.dedup();
    (remaining > 0 && !over_replicated.is_empty()).then(|| {
        let reason = format!("{} would remain", count(remaining, "server"));
        let rule = format!(
            "each replica needs its own server; streams with more replicas: {}",
            few(&over_replicated)
        );
        Rule::CopyKept
            .permanent(reason)
            .requirement(rule)
            .fix(format!(
                "lower the number of replicas first: `{}`",
                crate::phrase::command("nats stream edit STREAM --replicas {}", &[&remaining])
            ))
    })
}

/// Builds a check whose description ends with the pod.
fn check(admin: &ClusterAdmin<'_>, state: ServerState, description: &str) -> Check {
    WithId::new(&admin.id, state).of(admin.name, format!("{description} {}", admin.name))
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    check(admin, ServerState::Empty, "no streams are on")
}

fn is_dispensable(admin: &ClusterAdmin<'_>) -> Check {
    check(admin, ServerState::Dispensable, "no stream needs")
}

fn step_down(admin: &ClusterAdmin<'_>) -> Step {
    let not_leader = check(admin, ServerState::NotLeader, "the meta leader is not");
    let description = format!(
        "move the JetStream meta leader from {} to another server (step-down)",
        admin.name
    );
    let effect = admin.via.poll(description, STEP_DOWN.with(&[]));
    let undo = Undo::not_needed("clients do not depend on the meta leader");
    Step {
        when: When::UnlessApplied,
        ..Step::observed(effect, not_leader, undo, META_GROUP_TIMEOUT)
    }
}

/// Streams keep their number of replicas: the new one is complete before the old one is removed.
fn drain(admin: &ClusterAdmin<'_>, own: &MemberServer, server: &str) -> Step {
    let effect = own.poll(
        format!("move the streams of {} to other servers", admin.name),
        DRAIN.with(&[server]),
    );
    let undo = Undo::not_needed("the streams keep their number of replicas");
    // The command ends once no stream is left. Waiting would not move one that is created then.
    Step {
        ensures: vec![Check::StillEmpty(Box::new(is_dispensable(admin)))],
        ..Step::observed(effect, is_empty(admin), undo, DRAIN_TIMEOUT)
    }
}

fn remove_peer(admin: &ClusterAdmin<'_>, server: &str) -> Step {
    let removed = check(
        admin,
        ServerState::Removed,
        "the meta group no longer lists",
    );
    let description = format!(
        "remove {} from the JetStream meta group (peer-remove)",
        admin.name
    );
    let effect = admin
        .via
        .poll(description, REMOVE_PEER.with(&[server, &admin.id]));
    let why = "the meta group accepts a server with this name again only after 5 minutes; before \
               NATS 2.10.28, only after the other servers have restarted";
    Step::observed(
        effect,
        removed,
        Undo::Impossible { why: why.into() },
        META_GROUP_TIMEOUT,
    )
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum ServerState {
    Empty,
    /// Its streams keep their majority without it, and get another replica at its `peer-remove`.
    /// New streams are placed on it for as long as it runs.
    Dispensable,
    NotLeader,
    Removed,
}

impl Condition for WithId<ServerState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let group = voting_group(&probed_pods);
        match (&self.condition, group.members.value()) {
            (ServerState::Empty, _) => has_no_stream(&probed_pods, pod, |_| true),
            (_, None) => Verdict::unknown("no response from the meta leader"),
            (ServerState::Dispensable, Some(members)) => {
                let replaceable = SAFE_SIZE..members.len();
                has_no_stream(&probed_pods, pod, |stream| {
                    !stream.has_leader() || !replaceable.contains(&stream.replica_count())
                })
            }
            (ServerState::NotLeader, Some(_)) => passes_if(!group.is_leader(pod), || {
                format!("{pod} is still the meta leader")
            }),
            (ServerState::Removed, Some(members)) => {
                passes_if(members.iter().all(|member| member.id != self.id), || {
                    format!("the meta group still lists {pod}")
                })
            }
        }
    }
}

/// Whether a server lists no stream with this property.
fn has_no_stream(
    probed_pods: &ProbedPods<'_>,
    pod: &str,
    property: impl Fn(&&Stream) -> bool,
) -> Verdict {
    let Some(own) = probed_pods.named(pod) else {
        return Verdict::unknown(format!("pod {pod} not found"));
    };
    let answer = own.server.as_ref();
    match answer.and_then(|answer| answer.streams.as_ref()) {
        Ok(streams) => {
            let left = streams.iter().filter(property).count();
            none_remaining(left, "stream", &format!("still on {pod}"))
        }
        Err(why) => Verdict::unknown(why.clone()),
    }
}
