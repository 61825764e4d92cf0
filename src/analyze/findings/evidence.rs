//! The events and log lines that explain why a pod does not run.

use super::advice::{self, Relevance};
use crate::analyze::facts::index::Index;
use crate::analyze::facts::state::{self, RECENT_RESTART_SECONDS, STARTUP_GRACE_SECONDS};
use crate::model::{ContainerState, Event, Pod, Snapshot};
use crate::phrase;

/// Longer lines are cut to this many characters.
const MAX_LINE_CHARS: usize = 300;

/// An error that ends a process is among its last messages. Earlier ones are often those of clients.
const LAST_LINES: usize = 5;

/// Words that mark an error in a log, the most certain first.
const ERROR_WORDS: [&[&str]; 2] = [&["fatal", "panic", "caused by", "\"s\":\"f\""], &["error", "exception", "failed"]];

/// Events of a pod whose containers do not start.
const START_EVENTS: &[&str] =
    &["FailedAttachVolume", "FailedMount", "FailedMapVolume", "FailedCreatePodSandBox", "NetworkNotReady"];

/// The kubelet repeats this after every more specific error of a volume.
const MOUNT_TIMEOUT: &str = "Unable to attach or mount volumes";

/// Whether a pod keeps crashing or has not been ready for a while, so that its events are worth reading.
pub fn has_troubled_pod(snapshot: &Snapshot) -> bool {
    let now = snapshot.taken_at;
    let is_old =
        |pod: &Pod| pod.meta.created.is_none_or(|at| now.duration_since(at).as_secs() >= STARTUP_GRACE_SECONDS);
    snapshot
        .pods_of(&Vec::from_iter(&snapshot.workloads))
        .into_iter()
        .any(|pod| !pod.is_ready() && is_old(pod) || state::crash_looping_container(pod, now).is_some())
}

/// The containers that keep crashing: at most one of each pod, and `limit` of each StatefulSet.
pub fn crashed_containers(snapshot: &Snapshot, limit: usize) -> Vec<(&Pod, &ContainerState)> {
    let crashed = |pod| Some((pod, state::crash_looping_container(pod, snapshot.taken_at)?));
    let of_set = |set| snapshot.pods_of(&[set]).into_iter().filter_map(crashed).take(limit);
    snapshot.workloads.iter().flat_map(of_set).collect()
}

/// The newest warning about a pod that `is_relevant` selects.
fn newest<'a>(index: &Index<'a>, pod: &'a Pod, is_relevant: impl Fn(&Event) -> bool) -> Option<String> {
    let events = index.events("Pod", &pod.meta).filter(|event| event.severity == "Warning" && is_relevant(event));
    let event = events.max_by_key(|event| (!event.message.starts_with(MOUNT_TIMEOUT), event.last_seen))?;
    Some(excerpt(&event.message, 0))
}

/// Why the kubelet does not create the containers of a pod.
pub(crate) fn start_failure<'a>(index: &Index<'a>, pod: &'a Pod) -> Option<String> {
    newest(index, pod, |event| START_EVENTS.contains(&event.reason.as_str()))
}

/// Why a pod waits for an image, with the error of the registry.
pub(crate) fn pull_failure<'a>(index: &Index<'a>, pod: &'a Pod) -> Option<String> {
    let container = state::waiting_for_image(pod)?;
    let failure = newest(index, pod, |event| event.message.starts_with("Failed to pull image"))?;
    Some(format!("{container}: ImagePullBackOff: {failure}"))
}

/// The recent failure of a probe of one of these kinds: `Liveness`, `Readiness`, `Startup`.
pub(crate) fn probe_failure<'a>(index: &Index<'a>, pod: &'a Pod, kinds: &[&str]) -> Option<String> {
    newest(index, pod, |event| {
        event.reason == "Unhealthy"
            && kinds.iter().any(|kind| event.message.starts_with(kind))
            && index.seconds_since(event.last_seen).is_none_or(|age| age <= RECENT_RESTART_SECONDS)
    })
}

/// Whether the node controller has marked a pod as not ready, for users who may not read nodes.
pub(crate) fn is_node_reported_down<'a>(index: &Index<'a>, pod: &'a Pod) -> bool {
    let was_ready = pod.container_states.iter().all(|container| container.ready || container.init);
    was_ready && newest(index, pod, |event| event.reason == "NodeNotReady").is_some()
}

/// The last line of a log that has a known symptom of the engine, of at least this relevance.
pub(crate) fn known_error(engine: &str, log: &str, least: Relevance) -> Option<String> {
    let lines: Vec<(&str, String)> = messages(log).map(|line| (line, line.to_ascii_lowercase())).collect();
    let find = |(text, relevance): (&str, Relevance)| {
        let recent = lines.iter().take(if relevance == Relevance::LastLines { LAST_LINES } else { usize::MAX });
        recent.filter(|_| relevance >= least).find_map(|(line, lower)| Some(excerpt(line, lower.find(text)?)))
    };
    advice::log_texts(engine).find_map(find)
}

/// The lines of a log, the last first, without the frames of stack traces and the statements of clients.
fn messages(log: &str) -> impl Iterator<Item = &str> {
    log.lines().rev().filter(|line| !line.trim().is_empty() && !line.starts_with('\t') && !line.contains("STATEMENT:"))
}

/// The last error in a log, or else its last line.
pub(crate) fn last_error(log: &str) -> Option<String> {
    let with = |words: &[&str]| {
        messages(log).take(LAST_LINES).find(|line| words.iter().any(|word| line.to_ascii_lowercase().contains(word)))
    };
    ERROR_WORDS.into_iter().find_map(with).or_else(|| messages(log).next()).map(|line| excerpt(line, 0))
}

/// The part of a line around the byte offset `at`.
fn excerpt(line: &str, at: usize) -> String {
    let total = line.chars().count();
    let start = line[..at].chars().count().saturating_sub(MAX_LINE_CHARS / 3).min(total.saturating_sub(MAX_LINE_CHARS));
    // Backticks mark the commands that this program suggests.
    let text: String = line.chars().skip(start).take(MAX_LINE_CHARS).map(|c| if c == '`' { '\'' } else { c }).collect();
    let dots = |is_cut| if is_cut { "..." } else { "" };
    format!("{}{}{}", dots(start > 0), without_passwords(&phrase::clause(&text)), dots(start + MAX_LINE_CHARS < total))
}

/// Masks passwords in URLs and in assignments. A log can have secrets in any other form, too.
fn without_passwords(line: &str) -> String {
    let mask = |word: &str| {
        let in_url = word
            .split_once("://")
            .and_then(|(scheme, rest)| Some(format!("{scheme}://***@{}", rest.rsplit_once('@')?.1)));
        let is_secret =
            |key: &str| ["password", "secret", "token"].iter().any(|end| key.to_ascii_lowercase().ends_with(end));
        let assigned = || word.split_once('=').filter(|(key, _)| is_secret(key)).map(|(key, _)| format!("{key}=***"));
        in_url.or_else(assigned).unwrap_or_else(|| word.to_owned())
    };
    line.split(' ').map(mask).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fatal_error_is_preferred_to_later_lines() {
        let log = "starting\nFATAL: no quorum\n\tat Main.failed(Main.java:1)\nshutdown error\nbye\n\n";
        assert_eq!(last_error(log).as_deref(), Some("FATAL: no quorum"));
        assert_eq!(last_error("starting\nbye\n").as_deref(), Some("bye"));
        assert_eq!(last_error("\n"), None);
    }

    #[test]
    fn passwords_are_masked() {
        let line = last_error("FATAL: postgresql://repl:hunter2@db-0/x PGPASSWORD=hunter2 port=1").unwrap();
        assert_eq!(line, "FATAL: postgresql://***@db-0/x PGPASSWORD=*** port=1");
    }

    #[test]
    fn a_long_line_is_cut_around_its_symptom() {
        let log = format!("{0} No space left on device {0}", "\u{e9}".repeat(1000));
        let line = known_error("postgres", &log, Relevance::Critical).unwrap();
        assert!(line.contains("No space left on device") && line.chars().count() <= MAX_LINE_CHARS + 6, "{line}");
    }
}
