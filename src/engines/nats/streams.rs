//! The streams of the servers. Each stream has its own leader and number of replicas.

use super::server::{Answer, Stream};
use super::topology::ProbedPod;
use crate::engine::answer::one_line;
use crate::model::{Known, Needs, Part, PartCopy, Rule, Topology};
use crate::phrase::few;

/// Adds the streams of each server, and objects to stopping it unless all their replicas are current.
pub(super) fn add_streams(topology: &mut Topology, probed_pods: &[ProbedPod<'_>]) {
    let all: Vec<&Answer> = probed_pods.iter().filter_map(|probed| probed.answer.as_ref().ok()).collect();
    for (pod, answer) in probed_pods.iter().filter_map(|probed| Some((probed.pod, probed.answer.as_ref().ok()?))) {
        let mut object = |code: Rule, why| topology.objections.push(code.for_now(why).about(pod.name()));
        if let Err(why) = &answer.streams {
            object(Rule::LastCopy, Known::unknown(format!("its streams are unknown ({why})")));
        }
        let (mut lagging, mut unknown) = (Vec::new(), Vec::new());
        for stream in answer.streams.iter().flatten() {
            let (name, replicas) = (one_line(&stream.name), stream.replica_count());
            if replicas > 1 {
                match count_current_replicas(stream, &all) {
                    Some(current) if current < replicas => lagging.push(name.clone()),
                    Some(_) => {}
                    None => unknown.push(name.clone()),
                }
            }
            let needs = if replicas > 1 { Needs::Quorum } else { Needs::Copy };
            topology.parts.push(Part::data("stream", name, needs, PartCopy::counted(pod.name(), replicas, replicas)));
        }
        if !lagging.is_empty() {
            object(Rule::CopyKept, Known::Value(format!("not all replicas of {} are current", few(&lagging))));
        }
        if !unknown.is_empty() {
            object(Rule::CopyKept, Known::unknown(format!("no response from the leader of {}", few(&unknown))));
        }
    }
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
