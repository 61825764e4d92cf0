//! Objections from the streams of a server. Each stream has its own leader and number of replicas.

use super::server::{Answer, Stream};
use super::topology::ProbedPod;
use crate::engine::answer::one_line;
use crate::engine::voting_group::is_majority;
use crate::model::{Known, MemberBlocker};
use crate::phrase::few;

/// Returns the streams that would be unavailable or lost without each server.
pub(super) fn objections(probed_pods: &[ProbedPod<'_>]) -> Vec<MemberBlocker> {
    let all: Vec<&Answer> = probed_pods.iter().filter_map(|probed| probed.answer.as_ref().ok()).collect();
    let known = probed_pods.iter().filter_map(|probed| Some((probed.pod, probed.answer.as_ref().ok()?)));
    let objections = known.flat_map(|(pod, answer)| {
        let reasons = objections_for(answer, &all).into_iter();
        reasons.map(|(code, why)| MemberBlocker { pod: pod.name(), code, why })
    });
    objections.collect()
}

fn objections_for(own: &Answer, all: &[&Answer]) -> Vec<(&'static str, Known<String>)> {
    let streams = match &own.streams {
        Ok(streams) => streams,
        Err(why) => return vec![("lastCopy", Known::unknown(format!("its streams are unknown ({why})")))],
    };
    let names = |predicate: &dyn Fn(&Stream) -> bool| -> Option<String> {
        let names: Vec<String> = streams.iter().filter(|one| predicate(one)).map(|one| one_line(&one.name)).collect();
        (!names.is_empty()).then(|| few(&names))
    };
    let single = names(&|one| one.replica_count() == 1);
    let lagging = names(&|one| {
        one.replica_count() > 1 && count_current_replicas(one, all).is_some_and(|current| current < one.replica_count())
    });
    let without_quorum =
        names(&|one| one.replica_count() > 1 && !is_majority(one.replica_count() - 1, one.replica_count()));
    let unknown = names(&|one| one.replica_count() > 1 && count_current_replicas(one, all).is_none());
    let found = [
        single.map(|names| ("lastCopy", Known::Value(format!("it has the only replica of {names}")))),
        without_quorum.map(|names| ("quorum", Known::Value(format!("{names} would lose quorum")))),
        lagging.map(|names| ("streams", Known::Value(format!("not all replicas of {names} are current")))),
        unknown.map(|names| ("streams", Known::unknown(format!("no response from the leader of {names}")))),
    ];
    found.into_iter().flatten().collect()
}

/// Number of replicas that are up to date. Only the leader of a stream knows it.
fn count_current_replicas(stream: &Stream, all: &[&Answer]) -> Option<usize> {
    let is_same = |one: &&Stream| (&one.account, &one.name) == (&stream.account, &stream.name);
    all.iter().find_map(|answer| {
        let of_leader = answer.streams.iter().flatten().find(|one| is_same(one))?.cluster.as_ref()?;
        let current = of_leader.replicas.iter().filter(|replica| replica.current).count();
        (of_leader.leader() == Some(&answer.server.name)).then_some(current + 1)
    })
}
