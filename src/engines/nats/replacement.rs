//! Replaces a server. Its peer ID follows from its name, so an empty server takes the place of the
//! old one, and the leaders of its streams refill it.
//!
//! Until then it votes without knowing what it had confirmed. So each stream needs a majority of
//! current replicas on the other servers.
//! <https://github.com/nats-io/nats-server/pull/7038>

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use super::server::{Answer, Group, Stream};
use super::topology::{ProbedPod, ProbedPods, on_leader, read_pods, voting_group};
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::{no_resync, none_remaining};
use crate::engine_api::voting_group::is_majority;
use crate::engine_api::{ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Command, Objection, PodName, Request, Rule, Verdict};
use crate::phrase::{few, text};

/// Plans the replacement of a server.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    if request.is_addition() {
        return Rebuild::default();
    }
    let name = request.name;
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let objection = check_quorums(&probed_pods, name)
        .or_else(|| check_names(&probed_pods))
        .or_else(|| check_only_replicas(&probed_pods, name));
    let description = format!("{name} has all messages of its streams");
    Rebuild {
        objection,
        resynced_when: Some(Streams::Refilled.of(name.as_str(), description)),
        ..Rebuild::default()
    }
}

pub(super) fn can_refill(answers: &ProbeAnswers<'_>, name: &PodName) -> Option<Verdict> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    // A server without a meta group has no peers: the general check says so.
    let has_group = probed_pods.servers().any(|answer| answer.group().is_some());
    has_group.then(|| Verdict::from_iter(check_quorums(&probed_pods, name)))
}

fn others<'p>(probed_pods: &'p ProbedPods<'_>, name: &str) -> Vec<&'p Answer> {
    let others = probed_pods.except(name);
    others.filter_map(ProbedPod::server).collect()
}

fn streams_of<'a>(servers: &[&'a Answer]) -> Vec<&'a Stream> {
    let replicas = servers
        .iter()
        .flat_map(|answer| answer.streams.iter().flatten());
    replicas
        .unique_by(|stream| (&stream.account, &stream.name))
        .collect()
}

/// Refuses unless the meta group and each stream of the other servers is complete without this one.
fn check_quorums(probed_pods: &ProbedPods<'_>, name: &PodName) -> Option<Objection> {
    let group = voting_group(probed_pods);
    let voters = match group.members.value() {
        None => return Some(Rule::QuorumKept.unknown("no response from the meta leader")),
        Some(voters) if voters.is_empty() => {
            return Some(no_resync("the servers are not in a JetStream cluster"));
        }
        Some(voters) => voters,
    };
    let others = others(probed_pods, name.as_str());
    if let Some(why) = others.iter().find_map(|other| other.streams.as_ref().err()) {
        return Some(
            Rule::CopyKept.unknown(format!("the streams of a server are unknown ({why})")),
        );
    }
    let is_other = |server: &str| others.iter().any(|other| other.server.name == server);
    let is_up = |name: &&String| is_other(name);
    let up = voters.iter().map(|voter| &voter.name).filter(is_up).count();
    if !is_majority(up, voters.len()) {
        let reason = format!("{up} of {} voters are up besides {name}", voters.len());
        return Some(Rule::QuorumKept.transient(reason));
    }

    let all: Vec<&Answer> = probed_pods.servers().collect();
    let is_complete = |stream: &&Stream| {
        // With up to two replicas, each has every confirmed message.
        if stream.replica_count() <= 2 {
            return true;
        }
        let Some((_, group)) = on_leader(stream, &all) else {
            return false;
        };
        let followers = group.replicas.iter().filter(|replica| replica.current);
        let current = followers
            .map(|replica| replica.name.as_str())
            .chain(group.leader());
        is_majority(
            current.filter(|server| is_other(server)).count(),
            stream.replica_count(),
        )
    };
    let mut at_risk = streams_of(&others);
    at_risk.retain(|stream| !is_complete(stream));
    if at_risk.is_empty() {
        return None;
    }
    let names: Vec<String> = at_risk.iter().map(|one| identifier(&one.name)).collect();
    let reason = format!(
        "without {name}, too few replicas of {} are current",
        few(&names)
    );
    let rule = "an empty server must not elect a leader that lacks confirmed messages";
    let fix = "wait until they have caught up, or bring another server of these streams back";
    Some(
        Rule::QuorumKept
            .transient(reason)
            .requirement(rule)
            .fix(fix),
    )
}

/// A server with another name would be another peer, and get no streams.
fn check_names(probed_pods: &ProbedPods<'_>) -> Option<Objection> {
    let mut servers = probed_pods.responding();
    let (probed, answer) =
        servers.find(|(probed, own)| !own.server.name.contains(probed.name()))?;
    let reason = format!(
        "the server of {} is named {}, so a new pod may get another name",
        probed.name(),
        identifier(&answer.server.name)
    );
    Some(no_resync(reason).fix("set server_name to the name of the pod"))
}

/// Objects to the loss of streams that no other server has.
fn check_only_replicas(probed_pods: &ProbedPods<'_>, name: &PodName) -> Option<Objection> {
    let kept = streams_of(&others(probed_pods, name.as_str()));
    let is_kept = |account: &str, stream: &str| {
        kept.iter()
            .any(|other| other.account == account && other.name == stream)
    };
    let mut lost = Vec::new();
    let own = probed_pods.answer_of(name.as_str()).ok();
    if let Some(streams) = own.and_then(|own| own.streams.as_ref().ok()) {
        let alone = streams
            .iter()
            .filter(|one| !is_kept(&one.account, &one.name));
        lost.extend(alone.map(|stream| identifier(&stream.name)));
    } else {
        let accounts = probed_pods.servers().flat_map(|answer| &answer.accounts);
        for account in accounts.unique() {
            let mut servers = probed_pods.servers();
            let Some(streams) = servers.find_map(|answer| answer.stream_names.get(account)) else {
                return Some(unlisted(account, name));
            };
            let alone = streams.iter().filter(|stream| !is_kept(account, stream));
            lost.extend(alone.map(|stream| identifier(stream)));
        }
    }
    if lost.is_empty() {
        return None;
    }

    let reason = format!(
        "no other server that responds has a replica of {}",
        few(&lost)
    );
    let fix = if let Some(probed) = probed_pods.named(name.as_str())
        && own.is_some()
    {
        let migrate = Command::plugin(&probed.pod.meta.namespace, Request::Migrate(name.clone()));
        text!(
            "add replicas with `nats stream edit STREAM --replicas 3`, or keep the data with {}",
            migrate.line()
        )
    } else {
        "bring the server back, or restore these streams from a backup afterwards".into()
    };
    Some(
        Rule::NoDrain
            .permanent(reason)
            .requirement(Rule::CopyKept.text())
            .fix(fix),
    )
}

fn unlisted(account: &str, name: &PodName) -> Objection {
    let reason = format!(
        "the meta leader has not listed the streams of account {}, so one may exist only on {name}",
        identifier(account)
    );
    Rule::NoDrain
        .unknown(reason)
        .requirement(Rule::CopyKept.text())
        .fix(
            "it is asked once a server has been down for 10 s, with a password or token from its \
         configuration; without one, look for missing streams in `nats stream report`",
        )
}

/// The check of a replacement.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum Streams {
    Refilled,
}

impl Condition for Streams {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        probed_pods.judge(pod, |probed, own| {
            let is_listed = voting_group(&probed_pods).member_of(probed.pod).is_some();
            if !is_listed || own.group().and_then(Group::leader).is_none() {
                return Verdict::not_yet(format!("{pod} is not in the meta group yet"));
            }
            let others = others(&probed_pods, pod);
            if let Some(why) = others.iter().find_map(|other| other.streams.as_ref().err()) {
                return Verdict::unknown(why.clone());
            }
            let all: Vec<&Answer> = probed_pods.servers().collect();
            let mut streams = streams_of(&others);
            streams.retain(|stream| is_assigned(stream, own) && !is_refilled(stream, own, &all));
            none_remaining(
                streams.len(),
                "stream",
                &format!("not refilled on {pod} yet"),
            )
        })
    }
}

fn is_assigned(stream: &Stream, server: &Answer) -> bool {
    let name = &server.server.name;
    stream.cluster.as_ref().is_some_and(|group| {
        group.leader() == Some(name) || group.replicas.iter().any(|one| one.name == *name)
    })
}

/// The leader of an idle stream still reports the old server as current, so the messages decide.
/// Under load, the two are never read at the same sequence. But a replica gets its messages in
/// order, so one that is newer than its server proves that it has caught up.
fn is_refilled(stream: &Stream, server: &Answer, all: &[&Answer]) -> bool {
    let mut replicas = server.streams.iter().flatten();
    let Some(own) = replicas.find(|one| one.is_same(stream)) else {
        return false;
    };
    let Some((leading, _)) = on_leader(stream, all) else {
        return false;
    };
    let newest = leading.state.last_seq.max(stream.state.last_seq);
    let start = server.server.start;
    own.state.last_seq >= newest || (start.is_some() && own.state.last_ts > start)
}
