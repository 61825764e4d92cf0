//! The member and the command of `exec`.

use crate::engine_api::RepairCall;
use crate::model::{ContainerName, Known, Member, Pod, PodName, Role, Script};
use crate::phrase::few;
use crate::planner::Situation;

/// The member that accepts writes: the primary or leader, or else any peer.
///
/// # Errors
/// If there is none, or there are several primaries.
pub fn primary(situation: &Situation<'_>) -> Result<PodName, String> {
    let topology = &situation.topology;
    let primaries: Vec<_> = topology.primaries().map(|member| &member.pod).collect();
    if primaries.len() > 1 {
        return Err(format!(
            "{} has several primaries: {}",
            situation.display(),
            few(&primaries)
        ));
    }

    let serving = topology
        .leaders()
        .chain(topology.serving())
        .next()
        .map(|member| &member.pod);
    let only = if let [only] = &situation.database.rows[..] {
        Some(&only.pod)
    } else {
        None
    };
    serving
        .or(only)
        .cloned()
        .ok_or_else(|| format!("{} has no known primary", situation.display()))
}

/// The replica with the least lag, or a peer that is not the leader.
///
/// # Errors
/// If none replicates.
pub fn replica(situation: &Situation<'_>) -> Result<PodName, String> {
    let follows = |member: &&Member| {
        matches!(member.role, Known::Value(Role::Replica | Role::Peer))
            && !member.is_leader
            && !member.replay_paused
            && member.receiving != Some(Known::Value(false))
    };
    let lag = |member: &&Member| {
        let measured = member
            .lag
            .as_ref()
            .map_or([None; 2], |lag| [lag.bytes.value(), lag.delay_ms.value()]);
        measured.map(|amount| amount.copied().unwrap_or(u64::MAX))
    };
    let best = situation
        .topology
        .members
        .iter()
        .filter(follows)
        .min_by_key(lag);
    best.map(|member| member.pod.clone())
        .ok_or_else(|| format!("{} has no working replica", situation.display()))
}

/// Whether the image is known to have a shell: the probes of its engine are scripts.
fn has_shell(situation: &Situation<'_>, member: &PodName, container: &ContainerName) -> bool {
    let set = situation.set_of(member.as_str());
    situation.pod(member).is_some_and(|pod| {
        let probes = (situation.engine.probes)(set, pod, container);
        probes.iter().any(|probe| Script::of(&probe.argv).is_some())
    })
}

/// The container of a member in which `exec` runs.
pub fn container(situation: &Situation<'_>, member: &PodName) -> ContainerName {
    situation.container_of(member)
}

/// The repair that the user's words name, if any, or what is wrong with its arguments.
pub fn repair(situation: &Situation<'_>, words: &[String]) -> Option<Result<RepairCall, String>> {
    situation.engine.repair(words)
}

/// Runs the user's words, or without any the engine's client, or else a shell; `None` if they name
/// no program and neither is known.
pub fn program(
    situation: &Situation<'_>,
    member: &PodName,
    words: &[String],
) -> Option<Vec<String>> {
    let container = situation.container_of(member);
    let set = situation.set_of(member.as_str());
    let is_program = words.first().is_some_and(|word| !word.starts_with('-'));
    let borrowed: Vec<&str> = words.iter().map(String::as_str).collect();
    match (situation.engine.console)(set, &container, &borrowed) {
        Some(argv) => Some(argv),
        None if is_program => Some(words.to_vec()),
        None if words.is_empty() && has_shell(situation, member, &container) => {
            Some(vec!["sh".to_owned()])
        }
        None => None,
    }
}

/// The member that a word names, if that has a pod.
pub fn member(situation: &Situation<'_>, name: &str) -> Option<PodName> {
    situation.pod(&name.into()).map(Pod::name)
}
