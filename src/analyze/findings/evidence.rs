//! The events and log lines of members with a problem.

use itertools::Itertools;

use super::crash::crashing_container;
use super::log::{Level, Log, unverified_error};
use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::index::Index;
use crate::analyze::facts::state::{self, RECENT_RESTART_SECONDS};
use crate::engines;
use crate::model::{
    Code, ContainerState, Event, Excerpt, Finding, Node, Phase, Pod, Source, Subject,
};

/// The kubelet repeats this after every more specific error of a volume.
const MOUNT_TIMEOUT: &str = "Unable to attach or mount volumes";

/// Events that only repeat the status of their pod.
const IN_STATUS: [&str; 3] = ["BackOff", "FailedScheduling", "NodeNotReady"];

/// Events that are over once a container has started.
const BEFORE_START: [&str; 3] = [
    "FailedAttachVolume",
    "FailedMount",
    "FailedCreatePodSandBox",
];

pub(super) const PROBE_FAILED: &str = "probe failed";

/// How many events a finding quotes, each with another reason.
const MAX_EVENTS: usize = 2;

/// The members whose output may explain a finding: its own, or all if it is about the database.
pub(crate) fn witnesses<'s, 'a>(
    database: &'s DatabaseContext<'a>,
    finding: &Finding,
) -> Vec<(&'s SetContext<'a>, &'s OrdinalContext<'a>)> {
    let is_about_run = matches!(
        finding.code,
        Code::UnfinishedRun | Code::RunLeftover | Code::MemberFenced
    );
    // The servers take these states for normal, so their logs are about something else.
    let is_unnoticed = matches!(
        finding.code,
        Code::IndependentServers | Code::DataDirectoryShared | Code::SessionsBlocked
    );
    if !finding.is_acute() || is_about_run || is_unnoticed {
        return Vec::new();
    }
    let is_about_all = matches!(finding.subject, Subject::Database(_) | Subject::Set(_));
    let all = database
        .sets
        .iter()
        .flat_map(|set| set.ordinals.iter().map(move |ordinal| (set, ordinal)));
    all.filter(|(_, ordinal)| is_about_all || finding.subject.is_pod(&ordinal.name))
        .collect()
}

/// The container whose log matters: one that crashes, else one that runs without being ready, else
/// the server.
pub(crate) fn container<'a>(
    set: &SetContext<'a>,
    ordinal: &OrdinalContext<'a>,
    engine: &str,
) -> Option<&'a ContainerState> {
    let pod = ordinal
        .pod
        .filter(|_| ordinal.node.is_none_or(Node::is_ready))?;
    let server = engines::container(engines::by_name(engine)?, set.workload, pod, None);
    let has_log = |one: &&ContainerState| {
        pod.runs(&one.name) || matches!(&one.now, Phase::Ended(end) if end.exit_code != 0)
    };
    let started = pod.container_states.iter().filter(has_log);
    crashing_container(set.index, pod)
        .or_else(|| started.min_by_key(|one| (one.ready, Some(&one.name) != server.as_ref())))
}

/// Adds the newest warnings and the gravest log line of its members to a finding, unless its
/// evidence has them.
pub(super) fn quote(database: &DatabaseContext<'_>, engine: &str, finding: &mut Finding) {
    let witnesses = witnesses(database, finding);
    let line = |(set, ordinal): &(&SetContext<'_>, &OrdinalContext<'_>)| {
        let (pod, container) = (ordinal.pod?, container(set, ordinal, engine)?);
        let log = Log::parse(set.index.log(pod, &container.name)?);
        let has_exited = has_exited(set.index, pod, container);
        let message = if has_exited && finding.code == Code::PodRestarting {
            // Its evidence has the reason.
            log.onset(engine)
        } else if has_exited {
            log.reason_of_exit(engine)
        } else {
            log.lasting_trouble(engine, killing_probe(set.index, pod, container).is_some())
        }?;
        // The last line shows how far a start has got.
        let is_starting = (!container.ready || finding.code == Code::ProbeFailed)
            && finding.subject.is_pod(&ordinal.name);
        (message.level > Level::Info || is_starting).then(|| (pod.name(), message))
    };
    let gravest = witnesses
        .iter()
        .rev()
        .filter_map(line)
        .max_by_key(|(_, message)| message.level);
    let has_error = gravest
        .as_ref()
        .is_some_and(|(_, message)| message.level >= Level::Error);
    let mut quotes = Vec::from_iter(gravest.map(|(pod, message)| {
        let source = if message.level > Level::Info {
            Source::Log
        } else {
            Source::LastLine
        };
        Excerpt {
            pod,
            source,
            text: message.excerpt(),
        }
    }));
    if !has_error {
        quotes.extend(
            witnesses
                .iter()
                .find_map(|(set, ordinal)| unverified_excerpt(set, ordinal, engine)),
        );
    }
    if let ([(set, OrdinalContext { pod: Some(pod), .. })], Subject::Pod(_)) =
        (&witnesses[..], &finding.subject)
    {
        let events = recent_warnings(set.index, pod);
        quotes.extend(events.map(|event| Excerpt {
            pod: pod.name(),
            source: Source::Event,
            text: event.message.both_ends(),
        }));
    }
    // One failed probe is enough, and all fail while a container is down.
    let has_probe = finding.code == Code::PodRestarting
        || finding
            .evidence
            .iter()
            .any(|evidence| evidence.contains(PROBE_FAILED));
    quotes.retain(|quote| !(has_probe && quote.text.unmarked().contains(PROBE_FAILED)));
    quotes.retain(|quote| {
        finding
            .evidence
            .as_ref()
            .is_none_or(|evidence| !repeats(evidence, quote.text.unmarked()))
    });
    finding.quotes = quotes;
}

fn unverified_excerpt<'a>(
    set: &SetContext<'a>,
    ordinal: &OrdinalContext<'a>,
    engine: &str,
) -> Option<Excerpt> {
    let pod = ordinal.pod?;
    let log = set.index.log(pod, &container(set, ordinal, engine)?.name)?;
    Some(Excerpt {
        pod: pod.name(),
        source: Source::UnverifiedLog,
        text: unverified_error(log)?.excerpt(),
    })
}

/// Whether a quote has only what the evidence has: a server reports the error that it logs.
fn repeats(evidence: &str, quote: &str) -> bool {
    // Within quotation marks, those of the text have become apostrophes.
    let evidence = evidence.replace('"', "'");
    let quote = quote.replace('"', "'");
    evidence.contains(&quote)
        || quote
            .split(' ')
            .collect_vec()
            .windows(10)
            .any(|words| evidence.contains(&words.join(" ")))
}

fn recent_warnings<'a>(index: &Index<'a>, pod: &'a Pod) -> impl Iterator<Item = &'a Event> {
    let ready_since = pod
        .condition("Ready")
        .filter(|_| pod.is_ready())
        .and_then(|ready| ready.since);
    let has_run = |one: &ContainerState| {
        if let Phase::Running { since } = one.now {
            since
        } else {
            one.latest_end()?.at
        }
    };
    let last_run = pod.container_states.iter().filter_map(has_run).max();
    let is_new = |event: &&Event| {
        event.severity == "Warning"
            && !IN_STATUS.contains(&event.reason.as_str())
            && !event.message.unmarked().starts_with(MOUNT_TIMEOUT)
            && (event.last_seen >= last_run || !BEFORE_START.contains(&event.reason.as_str()))
            && event.last_seen >= ready_since
            && index
                .seconds_since(event.last_seen)
                .is_none_or(|age| age <= RECENT_RESTART_SECONDS)
    };
    let events = index
        .events("Pod", &pod.meta)
        .filter(is_new)
        .sorted_by_key(|event| event.last_seen);
    events
        .rev()
        .unique_by(|event| &event.reason)
        .take(MAX_EVENTS)
}

/// The failure of the probe because of which the kubelet has stopped a container.
pub(crate) fn killing_probe<'a>(
    index: &Index<'a>,
    pod: &'a Pod,
    container: &ContainerState,
) -> Option<String> {
    container.latest_end().filter(|end| end.is_by_kubelet())?;
    probe_failure(index, pod, &["Liveness", "Startup"])
}

/// Whether a container keeps ending by itself, so that the end of its log has the reason.
pub(crate) fn has_exited<'a>(index: &Index<'a>, pod: &'a Pod, container: &ContainerState) -> bool {
    (crashing_container(index, pod).is_some() || !pod.runs(&container.name))
        && container
            .latest_end()
            .is_some_and(|end| end.reason != "OOMKilled")
        && killing_probe(index, pod, container).is_none()
}

/// The newest warning about a pod that `is_relevant` selects.
fn newest<'a>(
    index: &Index<'a>,
    pod: &'a Pod,
    is_relevant: impl Fn(&Event) -> bool,
) -> Option<String> {
    let events = index
        .events("Pod", &pod.meta)
        .filter(|event| event.severity == "Warning" && is_relevant(event));
    let event = events.max_by_key(|event| {
        (
            !event.message.unmarked().starts_with(MOUNT_TIMEOUT),
            event.last_seen,
        )
    })?;
    Some(event.message.both_ends().to_string())
}

/// Why the kubelet does not create the containers of a pod.
pub(crate) fn start_failure<'a>(index: &Index<'a>, pod: &'a Pod) -> Option<String> {
    newest(index, pod, |event| {
        !IN_STATUS.contains(&event.reason.as_str())
    })
}

/// Why a pod waits for an image, with the error of the registry.
pub(crate) fn pull_failure<'a>(index: &Index<'a>, pod: &'a Pod) -> Option<String> {
    let container = state::waiting_for_image(pod)?;
    let failure = newest(index, pod, |event| {
        event.message.unmarked().starts_with("Failed to pull image")
    })?;
    Some(format!("{container}: ImagePullBackOff: {failure}"))
}

/// The recent failure of a probe of one of these kinds: `Liveness`, `Readiness`, `Startup`.
pub(crate) fn probe_failure<'a>(index: &Index<'a>, pod: &'a Pod, kinds: &[&str]) -> Option<String> {
    newest(index, pod, |event| {
        event.reason == "Unhealthy"
            && kinds
                .iter()
                .any(|kind| event.message.unmarked().starts_with(kind))
            && index
                .seconds_since(event.last_seen)
                .is_none_or(|age| age <= RECENT_RESTART_SECONDS)
    })
}

/// Whether the node controller has marked a pod as not ready, for users who may not read nodes.
pub(crate) fn is_node_reported_down<'a>(index: &Index<'a>, pod: &'a Pod) -> bool {
    let was_ready = pod
        .container_states
        .iter()
        .all(|container| container.ready || container.init);
    // Any user of the namespace can write the event, but not the condition.
    let is_marked = pod
        .condition("Ready")
        .is_some_and(|ready| ready.status != "True");
    was_ready && is_marked && newest(index, pod, |event| event.reason == "NodeNotReady").is_some()
}
