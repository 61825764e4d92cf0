//! Removal of a replica: nothing may replicate from it, writes must not require it, and the sentinels must forget it.

use super::objections::too_few;
use super::sentinel::WatchedMaster;
use super::topology::{ProbedPod, is_cluster};
use super::{cluster_removal, recognise};
use crate::engine::redis::probe::change;
use crate::engine::voting_group::is_majority;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Member, PodName, Role, Topology, is_at};
use crate::phrase::count;
use crate::plan::{
    AppliedWhen, Check, Effect, EngineCheck, Limit, Objection, ObjectionKind, Pin, Step, Undo, Verdict, When,
};

/// A sentinel finds replicas through the master every 10 s, and other sentinels through their hello messages every 2 s.
const RESET_LIMIT: Limit = Limit::seconds(180);

/// Returns the objections against removing a member, and the steps for it.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    if is_cluster(&probed_pods) {
        return cluster_removal::removal(answers, request, &probed_pods);
    }
    let own = probed_pods.iter().find(|probed| probed.name() == request.name.0);
    // More members than this one may be removed in the same run.
    let (staying, going): (Vec<_>, Vec<_>) = probed_pods.iter().partition(|subject| request.remains(subject.pod));
    let (mut objections, mut after) = (Vec::from_iter(cascade(answers, &request.name)), Vec::new());
    objections.extend(needed(&probed_pods, &going));
    for subject in &staying {
        match &subject.sentinel {
            None => {}
            Some(Err(why)) => objections.push(Objection::new(
                "sentinel",
                ObjectionKind::Unknown,
                format!("the sentinel of {} does not respond ({why})", subject.name()),
                "every remaining sentinel must forget the member",
            )),
            Some(Ok(all)) => {
                for watched in all {
                    objections.extend(votes(watched, subject, &going));
                    after.extend(own.and_then(|own| forget(watched, subject, own, &staying)));
                }
            }
        }
    }
    // Sentinels usually report the same.
    objections.dedup_by(|one, other| one.measured == other.measured);
    let follows = answers.topology.member(&request.name).and_then(follows);
    Removal {
        objections,
        removed_when: own.and_then(released).into_iter().collect(),
        rejoined_when: follows.into_iter().collect(),
        after,
        ..Removal::default()
    }
}

/// A member that replicates now must do so again after its removal is undone. Its pod is ready before that.
fn follows(member: &Member) -> Option<Check> {
    (member.receiving == Some(Known::Value(true))).then(|| following(&member.pod))
}

/// Makes the check that a member has finished its sync and is connected to its master.
pub(super) fn following(pod: &PodName) -> Check {
    Check::Engine(EngineCheck::new("follows", &[("pod", pod.as_str())], format!("{pod} replicates from its master")))
}

/// Replicas of the removed replica would stop replicating.
pub(super) fn cascade(answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<Objection> {
    let member = answers.topology.member(pod).filter(|member| member.role == Known::Value(Role::Replica))?;
    let feeds = member.followers.as_ref().filter(|feeds| !feeds.is_empty())?;
    let measured = format!("{} has replicas: {}", member.pod, feeds.join(", "));
    let objection = Objection::new(
        "cascade",
        ObjectionKind::Permanent,
        measured,
        "no member may replicate from a member that is removed",
    );
    Some(objection.way_out("make them replicate from the master first (`REPLICAOF`)"))
}

/// The master must not refuse writes because of missing replicas.
fn needed(probed_pods: &[ProbedPod<'_>], going: &[&ProbedPod<'_>]) -> Option<Objection> {
    let masters: Vec<&ProbedPod<'_>> = probed_pods.iter().filter(|probed| probed.is_master()).collect();
    let [ProbedPod { server: Ok(master), .. }] = masters.as_slice() else { return None };
    let limit = "the master must keep the replicas that writes require";
    Some(match too_few(master, going)? {
        Known::Value(why) => Objection::new("minReplicas", ObjectionKind::Permanent, why, limit)
            .way_out("lower min-replicas-to-write first, or keep more replicas"),
        Known::Unknown(why) => Objection::new("minReplicas", ObjectionKind::Unknown, why, limit),
    })
}

/// Returns the objections if the remaining sentinels could not run a failover, or if one is running.
fn votes(watched: &WatchedMaster, probed: &ProbedPod<'_>, going: &[&ProbedPod<'_>]) -> Vec<Objection> {
    let mut found = Vec::new();
    if watched.fails_over {
        let measured = format!("the sentinel of {} is running a failover of {}", probed.name(), watched.name);
        found.push(Objection::new(
            "failover",
            ObjectionKind::Transient,
            measured,
            "no member is removed during a failover",
        ));
    }
    let known = watched.others.len() + 1;
    let leave = going.iter().filter(|one| one.sentinel.is_some() && watched.knows_sentinel(one)).count();
    let left = known - leave;
    if leave > 0 && (left < watched.quorum as usize || !is_majority(left, known)) {
        let measured = format!("{} of {known} would remain", count(left, "sentinel"));
        let limit = format!("a failover needs a majority of the sentinels, and the quorum of {}", watched.quorum);
        let way_out = format!("lower the quorum (`SENTINEL SET {} quorum N`), or keep more sentinels", watched.name);
        found.push(
            Objection::new("sentinels", ObjectionKind::Permanent, measured, limit).way_out(way_out).allow("sentinels"),
        );
    }
    found
}

/// Builds the step that makes one sentinel forget the member. Sentinels are reset one after another, each only after the
/// previous one has found all others again: otherwise none could agree on a failover meanwhile.
fn forget(
    watched: &WatchedMaster,
    probed: &ProbedPod<'_>,
    own: &ProbedPod<'_>,
    staying: &[&ProbedPod<'_>],
) -> Option<Step> {
    let container = recognise::sentinel(probed.pod)?;
    let (pod, name) = (probed.name(), watched.name.as_str());
    let others = staying.iter().filter(|other| other.name() != pod && other.sentinel.is_some()).count();
    let ip = own.pod.ip.as_deref().unwrap_or_default();
    let about = [("pod", pod), ("name", name), ("gone", own.name()), ("ip", ip), ("others", &others.to_string())];
    let words = format!("the sentinel of {pod} no longer lists {}, and has found the other members again", own.name());
    Some(Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Command {
            pod: Pin::of(&probed.pod.meta),
            container,
            words: format!("make the sentinel of {pod} forget {} (SENTINEL RESET {name})", own.name()),
            argv: change(include_str!("reset-sentinel.sh"), &["sentinel", name]),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![Check::Engine(EngineCheck::new("forgotten", &about, words))],
        undo: Undo::NotNeeded { why: "sentinels find a returning replica by themselves".to_owned() },
        limit: RESET_LIMIT,
    })
}

/// Makes the check that no server lists the member as its replica.
fn released(own: &ProbedPod<'_>) -> Option<Check> {
    let ip = own.pod.ip.as_deref()?;
    let about = [("pod", own.name()), ("ip", ip)];
    Some(Check::Engine(EngineCheck::new("released", &about, format!("no server lists {} as its replica", own.name()))))
}

/// Judges a check of this engine. A missing answer does not prove a removal.
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    match check.code.as_str() {
        "left" => cluster_removal::is_removed(check, &probed_pods),
        "joined" => cluster_removal::has_rejoined(check, &probed_pods),
        "follows" => receives(check.name("pod"), answers.topology),
        "released" => is_released(check, &probed_pods),
        "forgotten" => is_forgotten(check, &probed_pods),
        other => Verdict::broken(format!("Redis has no check named {other}")),
    }
}

fn receives(pod: &str, now: &Topology) -> Verdict {
    let member = now.members.iter().find(|member| member.pod.as_str() == pod);
    match member.map(|member| (&member.role, &member.receiving)) {
        None => Verdict::unknown(format!("pod {pod} not found")),
        Some((Known::Unknown(why), _)) => Verdict::unknown(format!("the role of {pod} is unknown ({why})")),
        Some((Known::Value(Role::Primary), _)) => Verdict::broken(format!("{pod} is a master now")),
        Some((Known::Value(_), Some(Known::Value(true)))) => Verdict::Holds,
        Some((Known::Value(_), _)) => Verdict::not_yet(format!("{pod} does not replicate from its master yet")),
    }
}

fn is_released(check: &EngineCheck, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (name, ip) = (check.name("pod"), check.name("ip"));
    let others = probed_pods.iter().filter(|probed| probed.name() != name);
    others.fold(Verdict::Holds, |sum, subject| {
        sum.and(match &subject.server {
            Err(why) => Verdict::unknown(format!("the replicas of {} are unknown ({why})", subject.name())),
            Ok(server) => {
                let feeds = |host: &str| is_at(&subject.pod.meta.namespace, name, Some(ip), host);
                match server.followers.iter().find(|follower| feeds(&follower.host)) {
                    Some(_) => Verdict::not_yet(format!("{} still lists {name} as its replica", subject.name())),
                    None => Verdict::Holds,
                }
            }
        })
    })
}

fn is_forgotten(check: &EngineCheck, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let (pod, name, gone) = (check.name("pod"), check.name("name"), check.name("gone"));
    let Some(probed) = probed_pods.iter().find(|subject| subject.name() == pod) else {
        return Verdict::unknown(format!("pod {pod} not found"));
    };
    let watched = match &probed.sentinel {
        Some(Ok(all)) => all.iter().find(|watched| watched.name == name),
        Some(Err(why)) => return Verdict::unknown(format!("the sentinel of {pod} does not respond ({why})")),
        None => return Verdict::unknown(format!("{pod} has no sentinel")),
    };
    let Some(watched) = watched else {
        return Verdict::broken(format!("the sentinel of {pod} does not monitor {name}"));
    };
    let wanted = check.name("others").parse().unwrap_or(usize::MAX);
    if watched.knows(&probed.pod.meta.namespace, gone, check.name("ip")) {
        return Verdict::not_yet(format!("the sentinel of {pod} still lists {gone}"));
    }
    if watched.others.len() < wanted {
        return Verdict::not_yet(format!(
            "the sentinel of {pod} has found {} of {wanted} other sentinels",
            watched.others.len()
        ));
    }
    let replicas = probed_pods.iter().filter(|one| one.server().is_some_and(|server| server.upstream.is_some()));
    let lost = replicas.filter(|one| !watched.replicas.iter().any(|address| one.is_at(&address.host)));
    lost.fold(Verdict::Holds, |sum, one| {
        sum.and(Verdict::not_yet(format!("the sentinel of {pod} has not found {} yet", one.name())))
    })
}
