//! Removes a member: the primary removes it from the replica set before its pod is deleted.

use serde_json::Value;

use super::{Answer, Configuration, SCRIPT, Status};
use crate::engine::answer::one_line;
use crate::engine::operation::Parameter::{Host, Json, Word};
use crate::engine::operation::operations;
use crate::engine::removal::other_cluster;
use crate::engine::script::change_argv;
use crate::engine::shortage::check_remaining_voters;
use crate::engine::{MemberServer, ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Part, PartCopy, Pod, Verdict};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, Step, Timeout, Undo};

/// A majority commits a new configuration within seconds, unless the primary changes meanwhile.
const TIMEOUT: Timeout = Timeout::seconds(180);

operations! {
    REMOVE = "mongodb.remove" (Word, Host) => |args| change_argv(SCRIPT, &["remove", args[0], args[1]]);
    /// The replica set, and the host of its primary.
    STEP_DOWN = "mongodb.step-down" (Word, Host) => |args| change_argv(SCRIPT, &["step-down", args[0], args[1]]);
    /// The replica set, the host of the member, and its other settings.
    ADD = "mongodb.add" (Word, Host, Json) => |args| {
        let mut member: serde_json::Map<String, Value> = serde_json::from_str(args[2]).unwrap_or_default();
        member.insert("host".to_owned(), args[1].into());
        change_argv(SCRIPT, &["add", args[0], args[1], &Value::Object(member).to_string()])
    };
}

/// Plans the step-down of a primary before its restart. It is never forced: it fails unless a secondary has caught up.
pub(super) fn step_down(answers: &ProbeAnswers<'_>, server: &MemberServer) -> Option<Step> {
    let pod = answers.pods.iter().find(|pod| pod.meta.uid == server.pod.uid)?;
    let hello = Answer::read(answers.outputs, pod).ok().map(|answer| answer.hello)?;
    hello.is_writable_primary.then_some(())?;
    let operation = STEP_DOWN.with(&[&hello.set_name?, &hello.me?]);
    let undo = Undo::NotNeeded { why: "the replica set elects another primary".to_owned() };
    Some(server.drain(format!("step down {} as primary (rs.stepDown)", server.pod.name), operation, undo))
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let unknown = |why: &str| request.refuse_unknown(why, "the state of the replica set must be known");
    let Some(pod) = answers.pods.iter().find(|pod| pod.meta.name == request.name.0) else {
        return unknown("pod not found");
    };
    let read_state = |pod: &Pod| {
        let answer = Answer::read(answers.outputs, pod)?;
        Ok((answer.status?, answer.configuration?))
    };
    let (status, configuration) = match answers.first_answer(|pod| request.remains(pod), read_state) {
        Ok(state) => state,
        Err(why) => return unknown(&why),
    };
    let members = match listed_members(&status, &configuration) {
        Ok(members) => members,
        Err(why) => return unknown(&why),
    };
    let Some(own) = members.iter().find(|member| belongs_to(member.host, pod, answers)) else {
        // A removed member reports it itself. Without a response it counts as removed if all listed members belong to other pods.
        let has_pod = |member: &ListedMember<'_>| answers.pods.iter().any(|pod| belongs_to(member.host, pod, answers));
        return match Answer::read(answers.outputs, pod) {
            Ok(answer) if answer.hello.is_writable_primary || answer.hello.set_name.is_some() => {
                Removal { objections: vec![other_cluster(&request.name)], ..Removal::default() }
            }
            Err(_) if !members.iter().all(has_pod) => unknown("it may be one of the listed members"),
            Ok(_) | Err(_) => Removal::default(),
        };
    };
    let vote = |member: &ListedMember<'_>| {
        let pod = answers.pods.iter().find(|pod| belongs_to(member.host, pod, answers));
        PartCopy::new(pod.map(|pod| pod.name()), member.healthy)
    };
    let voters = Part::voters("voter", members.iter().filter(|member| member.votes).map(vote));
    let objections = check_remaining_voters(&voters, request);
    let Some((pod_ref, container)) = request.any_remaining_pod() else {
        return Removal { objections, ..Removal::default() };
    };
    let name = request.name.as_str();
    let reconfigure = |description: String, operation| Effect::Poll {
        pod: pod_ref.clone(),
        container: container.clone(),
        description,
        operation,
    };
    let check = |code, description: &str| {
        Check::Engine(EngineCheck::new(code, &[("pod", name), ("host", own.host)], format!("{name} {description}")))
    };
    let replicating = check("replicating", "is in the replica set and replicates");
    let undo = Undo::by(
        reconfigure(
            format!("add {name} to the replica set again (rs.add)"),
            ADD.with(&[&status.set, own.host, &own.settings.to_string()]),
        ),
        AppliedWhen::Observed(check("listed", "is in the replica set")),
        vec![replicating],
    );
    let remove = Step::observed(
        reconfigure(format!("remove {name} from the replica set (rs.remove)"), REMOVE.with(&[&status.set, own.host])),
        check("unlisted", "is not in the replica set"),
        undo,
        TIMEOUT,
    );
    Removal::in_one_step(Some(Step { requires: vec![Check::SafeToRemove { pod: name.into() }], ..remove }), objections)
}

/// A member of the configuration.
struct ListedMember<'a> {
    host: &'a str,
    votes: bool,
    healthy: bool,
    /// All its settings.
    settings: &'a Value,
}

fn listed_members<'a>(status: &Status, configuration: &'a Configuration) -> Result<Vec<ListedMember<'a>>, String> {
    let parse = |settings: &'a Value| {
        let host = settings.get("host").and_then(Value::as_str).ok_or("a member of the configuration has no host")?;
        let votes =
            settings.get("votes").and_then(Value::as_u64).ok_or("a member of the configuration has no votes field")?
                > 0;
        let healthy = status.members.iter().any(|reported| reported.name == host && reported.is_up());
        Ok(ListedMember { host, votes, healthy, settings })
    };
    configuration.members.iter().map(parse).collect()
}

/// Whether a host of the configuration is the member of a pod: by the member's own status, otherwise by the host name.
fn belongs_to(host: &str, pod: &Pod, answers: &ProbeAnswers<'_>) -> bool {
    let status = Answer::read(answers.outputs, pod).and_then(|answer| answer.status);
    let own = status.ok().and_then(|status| status.members.into_iter().find(|one| one.is_self));
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    // A compromised member could report the host of another one.
    let is_other_pod = answers.pods.iter().any(|other| other.meta.name != pod.meta.name && other.is_host(name));
    own.map_or_else(|| pod.is_host(name), |own| own.name == host && !is_other_pod)
}

/// Evaluates the checks of a removal. All other members must agree: a new configuration does not reach them at the same time.
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let (pod, host) = (check.param("pod"), check.param("host"));
    let should_be_listed = match check.code.as_str() {
        "unlisted" => false,
        "listed" | "replicating" => true,
        other => return Verdict::broken(format!("MongoDB has no check named {other}")),
    };
    let others: Vec<&&Pod> = answers.pods.iter().filter(|one| one.meta.name != pod).collect();
    if others.is_empty() {
        return Verdict::unknown("there is no other member to query");
    }
    let mut verdict = others.into_iter().fold(Verdict::Holds, |sum, other| {
        let name = &other.meta.name;
        sum.and(match Answer::read(answers.outputs, other).and_then(|answer| answer.status) {
            Ok(status) if status.members.iter().any(|one| one.name == host) == should_be_listed => Verdict::Holds,
            Ok(_) if should_be_listed => Verdict::not_yet(format!("{name} does not list {pod} yet")),
            Ok(_) => Verdict::not_yet(format!("{name} still lists {pod}")),
            Err(why) => Verdict::unknown(format!("{name} does not report its member list ({})", one_line(&why))),
        })
    });
    if check.code == "replicating" {
        let own = answers.pods.iter().find(|one| one.meta.name == pod).map(|pod| Answer::read(answers.outputs, pod));
        let is_replicating = matches!(own, Some(Ok(answer)) if answer.hello.secondary || answer.hello.is_writable_primary || answer.hello.arbiter_only);
        verdict = verdict.and(if is_replicating {
            Verdict::Holds
        } else {
            Verdict::not_yet(format!("{pod} does not replicate yet"))
        });
    }
    verdict
}
