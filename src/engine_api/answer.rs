//! The output of a probe, or the reason why there is none.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use crate::model::{Answer, Known, Pod, ProbeOutput};
use crate::phrase::{Quote, name_or_quote};

/// Replaces free text in a snapshot.
pub(crate) const REMOVED: &str = "(removed)";

/// Longer error messages are truncated: they are shown in one cell, or at the end of a line.
const MAX_REASON_CHARS: usize = 160;

/// The exit code of `login_rejected` in a probe.
const LOGIN_REJECTED_EXIT_CODE: i32 = 76;

/// Returns the output of probe `id` in `pod`. The output of a failed command may be incomplete, so
/// it is not used.
pub(crate) fn stdout_of<'a>(
    outputs: &[&'a ProbeOutput],
    pod: &Pod,
    id: &str,
) -> Result<&'a str, String> {
    let is_match = |output: &&&ProbeOutput| output.pod.0 == pod.meta.name && output.id == id;
    match outputs.iter().find(is_match).map(|output| &output.answer) {
        None => Err("no result".to_owned()),
        Some(Answer::Failed(why)) => Err(one_line(why)),
        Some(Answer::Ended {
            exit_code: 0,
            stdout,
            ..
        }) => Ok(stdout),
        Some(Answer::Ended {
            exit_code, stderr, ..
        }) => Err(error_text(*exit_code, stderr)),
    }
}

/// Whether a server has refused the login of a probe.
pub(super) fn is_rejected_login(answer: &Answer) -> bool {
    matches!(answer, Answer::Ended { exit_code, .. } if *exit_code == LOGIN_REJECTED_EXIT_CODE)
}

/// Whether a probe has failed in a way that counts towards the lockout of an account.
pub(crate) fn is_rejected_password(answer: &Answer) -> bool {
    let Answer::Ended {
        exit_code: 1..,
        stderr,
        ..
    } = answer
    else {
        return false;
    };
    stderr.contains("authentication failed") || stderr.contains("Access denied for user")
}

/// Describes a failed command by its exit code and error message.
fn error_text(exit_code: i32, stderr: &str) -> String {
    match Answer::error_message(stderr) {
        Some(line) => format!("exit code {exit_code}: {}", quoted(line)),
        None => format!("exit code {exit_code}"),
    }
}

/// Free text of a server or a hook, as a quotation. The owner of a pod chooses all of its output.
pub(crate) fn quoted(text: &str) -> String {
    let line = one_line(text);
    let dots = if line.ends_with("...") { "..." } else { "" };
    format!("{}{dots}", Quote::from(line))
}

/// The reason for an output that cannot be parsed. The error of a parser repeats parts of it.
pub(crate) fn unexpected(text: impl Display) -> String {
    format!("unexpected output: {}", quoted(&format!("{text}")))
}

/// A name, a state or a version from a server, which its users may have chosen. It is quoted
/// unless it is one word.
pub(crate) fn identifier(text: &str) -> String {
    name_or_quote(one_line(text))
}

/// Makes a text fit into a message: masked, without repeated blanks, and of limited length. That of
/// a server also needs [`identifier`] or [`quoted`].
pub(crate) fn one_line(text: &str) -> String {
    let collapsed = Quote::new(text)
        .unmarked()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    match collapsed.char_indices().nth(MAX_REASON_CHARS) {
        // A quotation that stayed open would turn the next one inside out.
        Some((end, _)) if collapsed[..end].matches('"').count() % 2 == 1 => {
            format!("{}\"...", &collapsed[..end])
        }
        Some((end, _)) => format!("{}...", &collapsed[..end]),
        None => collapsed,
    }
}

/// Collects the sections of an output. A duplicate section means that two outputs were mixed up, so
/// neither is used.
pub(crate) fn unique_by_name<K: Ord, V>(
    entries: impl IntoIterator<Item = (K, V)>,
) -> Result<BTreeMap<K, V>, String> {
    let mut sections = BTreeMap::new();
    for (name, text) in entries {
        if sections.insert(name, text).is_some() {
            return Err("unexpected output: duplicate section".to_owned());
        }
    }
    Ok(sections)
}

/// Returns the version if all members have the same; `probe_error` is the reason why a member
/// reported none.
pub(crate) fn common_value<'v>(
    versions: impl IntoIterator<Item = &'v str>,
    probe_error: Option<&str>,
) -> Known<String> {
    let versions: BTreeSet<&str> = versions.into_iter().collect();
    match Vec::from_iter(versions).as_slice() {
        [] => Known::unknown(probe_error.unwrap_or("no pods")),
        [one] => Known::Value((*one).to_owned()),
        several => {
            let shown: Vec<String> = several.iter().copied().map(identifier).collect();
            Known::unknown(format!("members differ: {}", shown.join(", ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exited(exit_code: i32, stdout: &str, stderr: &str) -> ProbeOutput {
        let answer = Answer::Ended {
            exit_code,
            stdout: stdout.to_owned(),
            stderr: stderr.to_owned(),
        };
        ProbeOutput {
            obstacle: None,
            namespace: String::new().into(),
            pod: "db-0".into(),
            pod_uid: String::new().into(),
            id: "sql".into(),
            answer,
        }
    }

    fn read(output: &ProbeOutput) -> Result<String, String> {
        let mut pod = Pod::default();
        pod.meta.name = "db-0".to_owned();
        stdout_of(&[output], &pod, "sql").map(str::to_owned)
    }

    #[test]
    fn only_the_output_of_successful_commands_is_used() {
        assert_eq!(read(&exited(0, "{}\n", "noise")), Ok("{}\n".to_owned()));
        assert_eq!(
            read(&exited(127, "{}", "\nsh: 1: psql: not found\n")),
            Err("exit code 127: \"sh: 1: psql: not found\"".into())
        );
        assert_eq!(
            read(&exited(137, "{}", "")),
            Err("exit code 137".to_owned())
        );
        // Some commands print log records before the error message.
        let logged = "{\"level\":\"warn\"}\nError: unhealthy cluster\n";
        assert_eq!(
            read(&exited(1, "", logged)),
            Err("exit code 1: \"Error: unhealthy cluster\"".to_owned())
        );
        assert_eq!(
            read(&exited(1, "", "{\"level\":\"warn\"}\n")),
            Err("exit code 1: \"{'level':'warn'}\"".to_owned())
        );
    }

    #[test]
    fn a_pod_without_output_was_not_queried() {
        let mut other = exited(0, "{}", "");
        other.pod = "db-1".into();
        assert_eq!(read(&other), Err("no result".to_owned()));
    }

    #[test]
    fn control_characters_of_a_server_are_removed() {
        assert_eq!(one_line("a\x1b[31m\tb\r\nc"), "a b c");
        assert_eq!(
            one_line(&"é".repeat(500)).chars().count(),
            MAX_REASON_CHARS + 3
        );
    }
}
