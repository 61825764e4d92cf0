//! Switchover with Sentinel, which must promote the requested replica.
//!
//! `SENTINEL FAILOVER` treats the master as dead: writes that are not replicated are lost, and the old master stays
//! writable for seconds. So writes are paused on it until the candidate has caught up and the old master replicates from it.

use super::Switchover;
use super::check::{follows, leads, preferred, watched};
use super::eligibility::{self, no, passing};
use crate::engine::redis::probe::change;
use crate::engine::redis::recognise;
use crate::engine::redis::sentinel::WatchedMaster;
use crate::engine::redis::server::Server;
use crate::engine::redis::topology::ProbedPod;
use crate::engine::{MemberServer, Promotion};
use crate::model::Known;
use crate::plan::{AppliedWhen, Effect, Limit, Objection, ObjectionKind, Pin, Process, Reversal, Step, Undo, When};

/// A sentinel refreshes its view of the servers every 10 s.
pub(super) const LIMIT: Limit = Limit::seconds(120);

/// The highest priority: sentinels prefer the lowest number except 0. The default is 100.
pub(super) const FIRST: &str = "1";

/// A sentinel that monitors the master.
struct Sentinel<'c> {
    process: Process,
    pod: &'c str,
}

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion {
    let mut objections = eligibility::objections(switchover);
    objections.extend(against(switchover));
    let (way, priority) = (eligibility::row(switchover), switchover.candidate.priority);
    let (Some(way), Some(priority), Some(teller)) = (way, priority, sentinel_of_master(switchover)) else {
        if objections.is_empty() {
            let measured = format!("replica-priority of {} is unknown", switchover.promoting.candidate.pod.name);
            objections.push(Objection::new(
                "priority",
                ObjectionKind::Unknown,
                measured,
                "sentinels choose the new master by priority",
            ));
        }
        return Promotion { objections, ..Promotion::default() };
    };
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    let to = &switchover.promoting.candidate;
    let candidate = [way.host.clone(), way.port.clone()];
    Promotion {
        summary: format!(
            "no data loss; writes pause for some seconds, until {} has caught up and the sentinels have promoted it",
            to.pod.name
        ),
        notes: vec!["clients that use Sentinel get the address of the new master from it".to_owned()],
        before: vec![prefer(to, priority)],
        promote: vec![replace(switchover, &candidate, &teller)],
        after: vec![restore(switchover, priority)],
        ..Promotion::default()
    }
}

fn sentinels<'c>(
    switchover: &'c Switchover<'_>,
) -> impl Iterator<Item = (&'c ProbedPod<'c>, &'c Result<Vec<WatchedMaster>, String>)> {
    switchover.subjects.iter().filter_map(|probed| Some((probed, probed.sentinel.as_ref()?)))
}

/// Returns a sentinel that monitors the master, preferably the one in the master's pod.
fn sentinel_of_master<'c>(switchover: &'c Switchover<'_>) -> Option<Sentinel<'c>> {
    let mut all: Vec<_> = sentinels(switchover).collect();
    all.sort_by_key(|(probed, _)| probed.name() != switchover.from.pod.name);
    all.into_iter().find_map(|(subject, said)| {
        let watched = said.as_ref().ok()?.first()?;
        let argv = change(include_str!("sentinel-failover-on-request.sh"), &["sentinel", &watched.name]);
        let process = Process { pod: Pin::of(&subject.pod.meta), container: recognise::sentinel(subject.pod)?, argv };
        Some(Sentinel { process, pod: subject.name() })
    })
}

/// Returns the objections that concern the sentinels.
fn against(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut found = Vec::new();
    let from = switchover.subject(switchover.from);
    for (probed, said) in sentinels(switchover) {
        let name = probed.name();
        let unknown =
            |measured: String| Objection::new("sentinel", ObjectionKind::Unknown, measured, "all sentinels must agree");
        let all = match said {
            Ok(all) => all,
            Err(why) => {
                found.push(unknown(format!("the sentinel of {name} does not respond ({why})")));
                continue;
            }
        };
        let [watched] = all.as_slice() else {
            let measured = format!("the sentinel of {name} monitors {} masters", all.len());
            found.push(no("sentinel", measured, "every sentinel must monitor exactly one master"));
            continue;
        };
        if watched.fails_over {
            let measured = format!("the sentinel of {name} is already running a failover of {}", watched.name);
            found.push(passing("failover", measured, "only one failover can run at a time"));
        }
        if !from.is_some_and(|from| from.is_at(&watched.master.host)) {
            let measured = format!("the sentinel of {name} reports {} as the master", watched.master.host);
            found.push(passing("sentinel", measured, "all sentinels must report the current master"));
        }
        match &watched.failover_blocked {
            Known::Value(None) => {}
            Known::Value(Some(why)) => found.push(passing("quorum", why.clone(), "a majority of sentinels must agree")),
            Known::Unknown(why) => {
                found.push(unknown(format!("it is unknown whether the sentinels can agree on a failover ({why})")));
            }
        }
    }
    let siblings = switchover.siblings.iter().map(|(place, server)| (*place, server));
    found.extend(first(&switchover.promoting.candidate.pod.name, &switchover.candidate, siblings));
    found
}

/// Sentinels must be allowed to promote the candidate, and prefer it to all other replicas.
pub(super) fn first<'s>(
    name: &str,
    candidate: &Server,
    siblings: impl Iterator<Item = (&'s MemberServer, &'s Server)>,
) -> Vec<Objection> {
    let mut found = Vec::new();
    if candidate.priority == Some(0) {
        let way_out = "run `CONFIG SET replica-priority 100` on it";
        let measured = format!("replica-priority of {name} is 0");
        found.push(no("priority", measured, "sentinels never promote a replica with priority 0").way_out(way_out));
    }
    let first = FIRST.parse().unwrap_or_default();
    let rivals = siblings.filter(|(_, server)| server.priority.is_some_and(|one| (1..=first).contains(&one)));
    for (place, _) in rivals {
        let measured = format!("replica-priority of {} is {FIRST}", place.pod.name);
        found.push(no("priority", measured, format!("sentinels must prefer {name}")));
    }
    found
}

/// Makes sentinels prefer the candidate.
fn prefer(to: &MemberServer, priority: u32) -> Step {
    let name = &to.pod.name;
    let set = |words: String, value: &str| to.command(words, change(include_str!("set-priority.sh"), &["server", value]));
    let back = set(format!("restore replica-priority {priority} on {name}"), &priority.to_string());
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: set(format!("make sentinels prefer {name} (replica-priority {FIRST})"), FIRST),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![preferred(to, FIRST)],
        undo: Undo::by(back, AppliedWhen::Idempotent, Vec::new()),
        limit: LIMIT,
    }
}

/// The sentinels promote the candidate while writes are paused.
fn replace(switchover: &Switchover<'_>, candidate: &[String; 2], teller: &Sentinel<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let others = switchover.primary.followers.iter().filter(|one| one.host != candidate[0]);
    let pairs = others.flat_map(|one| [one.host.as_str(), one.port.as_str()]);
    let words: Vec<&str> = ["server"].into_iter().chain(candidate.iter().map(String::as_str)).chain(pairs).collect();
    let effect = Effect::Coordinate {
        waits: from.process(change(include_str!("pause-and-demote.sh"), &words)),
        acts: teller.process.clone(),
        words: format!(
            "pause writes on {} while the sentinel of {} promotes {}",
            from.pod.name, teller.pod, to.pod.name
        ),
    };
    let stay = Reversal {
        effect: from
            .poll(format!("keep {} as the master", from.pod.name), change(include_str!("cancel-switchover.sh"), &["server"])),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![leads(from), watched(from)],
    };
    let why = format!("switch back with `kubectl stateful promote --to {}`", from.pod.name);
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect,
        applied_when: AppliedWhen::Observed(leads(to)),
        ensures: vec![leads(to)],
        undo: Undo::PointOfNoReturn { by: Box::new(stay), why },
        limit: LIMIT,
    }
}

/// Restores the priority of the new master. All sentinels must report it, and all others must replicate from it.
fn restore(switchover: &Switchover<'_>, priority: u32) -> Step {
    let to = &switchover.promoting.candidate;
    let words = format!("restore replica-priority {priority} on {}", to.pod.name);
    let others = std::iter::once(switchover.from).chain(switchover.siblings.iter().map(|(place, _)| *place));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.command(words, change(include_str!("set-priority.sh"), &["server", &priority.to_string()])),
        applied_when: AppliedWhen::Idempotent,
        ensures: std::iter::once(watched(to)).chain(others.map(|place| follows(place, to))).collect(),
        undo: Undo::NotNeeded { why: "it restores the original value".to_owned() },
        limit: LIMIT,
    }
}
