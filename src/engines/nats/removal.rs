//! Removes a server: moves the meta leader and its streams to other servers first; removes it from the meta group once its pod is gone.
//!
//! A running server that is removed from the meta group stops serving immediately, before its replicas exist elsewhere.

use super::server::Answer;
use super::topology::{ProbedPod, voting_group};
use crate::engine::answer::one_line;
use crate::engine::operation::Parameter::Word;
use crate::engine::operation::operations;
use crate::engine::removal::{current_objections, none_remaining};
use crate::engine::script::change_argv;
use crate::engine::voting_group::VotingMember;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Objection, Pod, Rule, Verdict};
use crate::phrase::{count, few};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Operation, Step, Timeout, Undo, When};

/// Moving large streams takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// The meta group applies changes immediately, unless it has to elect a leader first.
const META_GROUP_TIMEOUT: Timeout = Timeout::seconds(60);

const SCRIPT: &str = concat!(include_str!("client.sh"), include_str!("change.sh"));

operations! {
    STEP_DOWN = "nats.step-down" () => |_| change_argv(SCRIPT, &["change", "$JS.API.META.LEADER.STEPDOWN", "", "none"]);
    DRAIN = "nats.drain" (Word) => |args| change_argv(SCRIPT, &["empty", args[0]]);
    REMOVE_PEER = "nats.remove-peer" (Word, Word) => |args| {
        let body = serde_json::json!({"peer": args[0], "peer_id": args[1]}).to_string();
        // 10044: not a member of the meta group.
        change_argv(SCRIPT, &["change", "$JS.API.SERVER.REMOVE", &body, "10044"])
    };
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let group = voting_group(&probed_pods);
    let own = probed_pods.iter().find(|probed| probed.pod.meta.name == request.name.0);
    let (pod, answer) = match own.map(|own| (own.pod, &own.answer)) {
        Some((pod, Ok(answer))) => (pod, answer),
        Some((_, Err(why))) => return unknown(why),
        None => return unknown("pod not found"),
    };
    let mut objections = group.removal_objections_after_stop(request);
    // The removal itself moves streams that have their only replica here.
    let applies = |one: &Objection| one.rule != Rule::Quorum && (one.rule != Rule::LastCopy || one.is_unknown());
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
        objections.extend(has_streams.then(|| Rule::CopyKept.permanent("its streams would be lost").limit(rule)));
        return Removal { objections, ..Removal::default() };
    };
    objections.extend((!answer.has_system_account).then(no_system_account));
    objections.extend(too_few_servers(&probed_pods, group.count_remaining_voters(request)));
    let (Some(container), Some(exec_target)) = (request.container.clone(), request.any_remaining_pod()) else {
        return Removal { objections, ..Removal::default() };
    };
    let server = RemovedServer { pod, name: &answer.server.name, member };
    Removal {
        objections,
        before: group
            .is_leader(&pod.meta.name)
            .then(|| server.step_down(&exec_target))
            .into_iter()
            .chain([server.drain(container)])
            .collect(),
        still_empty: Some(server.is_empty()),
        after: vec![server.remove_peer(&exec_target)],
        ..Removal::default()
    }
}

fn unknown(why: &str) -> Removal {
    let rule = "the cluster state must be known";
    Removal { objections: vec![Rule::QuorumKept.unknown(why).limit(rule)], ..Removal::default() }
}

fn no_system_account() -> Objection {
    let measured = "login to the system account with the server's configuration failed";
    let rule = "only the system account can move the streams of all accounts and remove a server";
    Rule::Settings.permanent(measured).limit(rule).hint(
        "add a user with a password to the account in system_account, or to $SYS (accounts: {$SYS: {users: [{user: \
         admin, password: ...}]}}), and reload the configuration",
    )
}

/// Each replica needs its own server.
fn too_few_servers(probed_pods: &[ProbedPod<'_>], remaining: usize) -> Option<Objection> {
    let all =
        probed_pods.iter().flat_map(|probed| probed.answer.iter().flat_map(|answer| answer.streams.iter().flatten()));
    let mut over_replicated: Vec<String> =
        all.filter(|one| one.replica_count() > remaining).map(|one| one_line(&one.name)).collect();
    over_replicated.sort_unstable();
    over_replicated.dedup();
    (remaining > 0 && !over_replicated.is_empty()).then(|| {
        let measured = format!("{} would remain", count(remaining, "server"));
        let rule = format!("each replica needs its own server; streams with more replicas: {}", few(&over_replicated));
        Rule::CopyKept.permanent(measured).limit(rule).hint(format!(
            "lower the number of replicas first: `{}`",
            crate::phrase::command("nats stream edit STREAM --replicas {}", &[&remaining])
        ))
    })
}

/// The server that is removed.
struct RemovedServer<'a> {
    pod: &'a Pod,
    name: &'a str,
    member: &'a VotingMember,
}

impl RemovedServer<'_> {
    fn check(&self, code: &str, description: &str) -> Check {
        let pod = &self.pod.meta.name;
        Check::Engine(EngineCheck::new(code, &[("pod", pod), ("id", &self.member.id)], format!("{description} {pod}")))
    }

    fn is_empty(&self) -> Check {
        self.check("empty", "no streams are on")
    }

    /// Sends a request as the system account.
    fn request((pod, container): &(ObjectRef, ContainerName), description: String, operation: Operation) -> Effect {
        Effect::Poll { pod: pod.clone(), container: container.clone(), description, operation }
    }

    fn step_down(&self, exec_target: &(ObjectRef, ContainerName)) -> Step {
        let not_leader = self.check("not-leader", "the meta leader is not");
        let description =
            format!("move the JetStream meta leader from {} to another server (step-down)", self.pod.meta.name);
        Step {
            when: When::UnlessApplied,
            requires: vec![Check::SafeToRemove { pod: self.pod.name() }],
            effect: Self::request(exec_target, description, STEP_DOWN.with(&[])),
            applied_when: AppliedWhen::Observed(not_leader.clone()),
            ensures: vec![not_leader],
            undo: Undo::NotNeeded { why: "clients do not depend on the meta leader".to_owned() },
            timeout: META_GROUP_TIMEOUT,
        }
    }

    /// Streams keep their number of replicas: the new one is complete before the old one is removed.
    fn drain(&self, container: ContainerName) -> Step {
        let empty = self.is_empty();
        Step {
            when: When::Always,
            requires: vec![Check::SafeToRemove { pod: self.pod.name() }],
            effect: Effect::Poll {
                pod: ObjectRef::of(&self.pod.meta),
                container,
                description: format!("move the streams of {} to other servers", self.pod.meta.name),
                operation: DRAIN.with(&[self.name]),
            },
            applied_when: AppliedWhen::Observed(empty.clone()),
            ensures: vec![empty],
            undo: Undo::NotNeeded { why: "the streams keep their number of replicas".to_owned() },
            timeout: DRAIN_TIMEOUT,
        }
    }

    fn remove_peer(&self, exec_target: &(ObjectRef, ContainerName)) -> Step {
        let removed = self.check("removed", "the meta group no longer lists");
        let description = format!("remove {} from the JetStream meta group (peer-remove)", self.pod.meta.name);
        Step {
            when: When::Always,
            requires: Vec::new(),
            effect: Self::request(exec_target, description, REMOVE_PEER.with(&[self.name, &self.member.id])),
            applied_when: AppliedWhen::Observed(removed.clone()),
            ensures: vec![removed],
            undo: Undo::Impossible {
                why: "the meta group accepts a server with this name again only after 5 minutes; before NATS 2.10.28, \
                      only after the other servers have restarted"
                    .to_owned(),
            },
            timeout: META_GROUP_TIMEOUT,
        }
    }
}

/// Evaluates the checks of a removal. Missing information counts as "not yet".
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let group = voting_group(&probed_pods);
    let name = check.param("pod");
    match check.code.as_str() {
        "empty" => match probed_pods.iter().find(|probed| probed.pod.meta.name == name).map(|own| &own.answer) {
            Some(Ok(Answer { streams: Ok(streams), .. })) => {
                none_remaining(streams.len(), "stream", &format!("still on {name}"))
            }
            Some(Ok(Answer { streams: Err(why), .. }) | Err(why)) => Verdict::unknown(why.clone()),
            None => Verdict::unknown(format!("pod {name} not found")),
        },
        "not-leader" | "removed" => match group.members.value() {
            None => Verdict::unknown("no response from the meta leader"),
            Some(_) if check.code == "not-leader" && group.is_leader(name) => {
                Verdict::not_yet(format!("{name} is still the meta leader"))
            }
            Some(_) if check.code == "not-leader" => Verdict::Holds,
            Some(members) if members.iter().any(|member| member.id == check.param("id")) => {
                Verdict::not_yet(format!("the meta group still lists {name}"))
            }
            Some(_) => Verdict::Holds,
        },
        other => Verdict::broken(format!("NATS has no check named {other}")),
    }
}
