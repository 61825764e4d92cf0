//! Failover with Sentinel when the sentinels have not replaced the failed master by themselves: too few of them agreed.
//!
//! `SENTINEL FAILOVER` needs no agreement. The sentinel makes the old master a replica as soon as that responds. So its pod is
//! deleted only after the promotion, and may start again at once.

use super::check::{follows, follows_by_name, preferred_by, watched_by};
use super::eligibility::{no, passing};
use super::failover::Failover;
use super::failover_command::step;
use super::sentinel_switchover::{FIRST, LIMIT, first};
use crate::engine::redis::probe::change;
use crate::engine::redis::recognise;
use crate::engine::redis::topology::ProbedPod;
use crate::engine::{MemberServer, Promotion};
use crate::plan::{AppliedWhen, Effect, Objection, ObjectionKind, Pin, Process, Step, Undo};

/// A sentinel that monitors the failed master and lists the candidate.
struct Sentinel<'s> {
    subject: &'s ProbedPod<'s>,
    process: Process,
}

/// Returns the objections and steps.
pub(super) fn promotion(failover: &Failover<'_>) -> Promotion {
    let to = &failover.promoting.candidate;
    let mut objections = failover.objections();
    objections.extend(under_way(failover));
    let siblings = failover.siblings.iter().map(|(place, server)| (*place, server));
    objections.extend(first(&to.pod.name, &failover.candidate, siblings));
    let (Some(teller), Some(priority)) = (usable_sentinel(failover), failover.candidate.priority) else {
        let measured = format!("no responding sentinel monitors {} and lists {}", failover.lost.pod, to.pod.name);
        let limit = "a sentinel must run the failover";
        objections.push(
            Objection::new("sentinel", ObjectionKind::Unknown, measured, limit).way_out("bring a sentinel back first"),
        );
        return Promotion { objections, ..Promotion::default() };
    };
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    let name = teller.subject.name();
    Promotion {
        notes: vec![
            "clients that use Sentinel get the address of the new master from it".to_owned(),
            format!(
                "the sentinels make {} a replica when it comes back, and discard data that exists only there; too few \
                 sentinels agreed on an automatic failover: check which ones are missing, and the quorum",
                failover.lost.pod
            ),
        ],
        before: vec![prefer(to, priority, name)],
        promote: vec![trigger_failover(failover, &teller)],
        after: vec![restore(failover, priority, name)],
        rejoins_when: Some(follows_by_name(failover.lost.pod.as_str(), to)),
        ..failover.without_steps()
    }
}

/// Returns the sentinels that are already running a failover, or monitor another master.
fn under_way(failover: &Failover<'_>) -> Vec<Objection> {
    let from = failover.lost.pod.as_str();
    let mut found = Vec::new();
    for probed in &failover.subjects {
        let name = probed.name();
        for watched in probed.sentinel.iter().flatten().flatten() {
            if watched.fails_over {
                let measured = format!("the sentinel of {name} is already running a failover of {}", watched.name);
                found.push(passing("failover", measured, "only one failover can run at a time"));
            }
            if !failover.is_lost(&watched.master.host) {
                let measured = format!("the sentinel of {name} reports {} as the master", watched.master.host);
                found.push(no("sentinel", measured, format!("a sentinel can replace only its own master, not {from}")));
            }
        }
    }
    found
}

/// Returns a sentinel for the failover, preferably not in the failed master's pod.
fn usable_sentinel<'s>(failover: &'s Failover<'_>) -> Option<Sentinel<'s>> {
    let mut all: Vec<&ProbedPod<'_>> = failover.subjects.iter().collect();
    all.sort_by_key(|probed| probed.name() == failover.lost.pod.as_str());
    let candidate = all.iter().find(|subject| subject.name() == failover.promoting.candidate.pod.name)?;
    all.iter().find_map(|subject| {
        let [watched] = subject.sentinel.as_ref()?.as_ref().ok()?.as_slice() else { return None };
        watched.replicas.iter().find(|replica| candidate.is_at(&replica.host))?;
        let argv = change(include_str!("sentinel-failover.sh"), &["sentinel", &watched.name]);
        let process = Process { pod: Pin::of(&subject.pod.meta), container: recognise::sentinel(subject.pod)?, argv };
        Some(Sentinel { subject, process })
    })
}

fn set_priority(to: &MemberServer, words: String, value: &str) -> Effect {
    to.command(words, change(include_str!("set-priority.sh"), &["server", value]))
}

/// Makes the sentinel prefer the candidate.
fn prefer(to: &MemberServer, priority: u32, teller: &str) -> Step {
    let name = &to.pod.name;
    let words = format!("make the sentinel of {teller} prefer {name} (replica-priority {FIRST})");
    let back = set_priority(to, format!("restore replica-priority {priority} on {name}"), &priority.to_string());
    let undo = Undo::by(back, AppliedWhen::Idempotent, Vec::new());
    step(set_priority(to, words, FIRST), AppliedWhen::Idempotent, vec![preferred_by(to, FIRST, teller)], undo, LIMIT)
}

/// The sentinel runs the failover.
fn trigger_failover(failover: &Failover<'_>, teller: &Sentinel<'_>) -> Step {
    let to = &failover.promoting.candidate;
    let words = format!("make the sentinel of {} promote {} (SENTINEL FAILOVER)", teller.subject.name(), to.pod.name);
    let Process { pod, container, argv } = teller.process.clone();
    let effect = Effect::Command { pod, container, words, argv };
    failover.promote(effect, LIMIT)
}

/// Restores the priority of the new master. The sentinel must report it, and all others must replicate from it.
fn restore(failover: &Failover<'_>, priority: u32, teller: &str) -> Step {
    let to = &failover.promoting.candidate;
    let words = format!("restore replica-priority {priority} on {}", to.pod.name);
    let others = failover.siblings.iter().map(|(place, _)| follows(place, to));
    step(
        set_priority(to, words, &priority.to_string()),
        AppliedWhen::Idempotent,
        std::iter::once(watched_by(to, teller)).chain(others).collect(),
        Undo::NotNeeded { why: "it restores the original value".to_owned() },
        LIMIT,
    )
}
