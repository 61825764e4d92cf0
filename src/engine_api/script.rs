//! Scripts that run in a container. Shared functions are prepended to each.

use crate::model::{ContainerName, Probe, Script};

/// Functions with which a script that changes something reports its result.
const CHANGE_PRELUDE: &str = include_str!("result.sh");

/// The same functions in a probe, whose result is its output. [`crate::model::Obstacle`] reads the
/// last three.
const PROBE_PRELUDE: &str = r#"failed() { printf '%s\n' "$*" >&2; exit 1; }
again() { failed "$@"; }
login_rejected() { printf '%s\n' "$*" >&2; exit 76; }
no_client() { printf '%s\n' "$*" >&2; exit 127; }
no_credentials() { printf '%s\n' "$*" >&2; exit 77; }
no_setting() { printf 'missing setting %s\n' "$1" >&2; exit 78; }
"#;

/// With a read-only root file system, only this is writable. Old versions of bash need it for
/// here-documents.
pub(super) const SET_TMPDIR: &str = "export TMPDIR=/dev/shm\n";

/// Functions that many scripts share, each file with the calls that need it.
const SHARED_FUNCTIONS: [(&str, &[&str]); 3] = [
    (
        include_str!("lines.sh"),
        &[
            "values_of ",
            "values_after ",
            "lines_like ",
            "escaped ",
            "shorten ",
        ],
    ),
    (Script::WITH_TIMEOUT, &["with_timeout ", "with_room "]),
    (include_str!("memory.sh"), &["with_room "]),
];

/// Builds the command of a script that changes nothing.
pub(crate) fn probe_argv(script: &str, args: &[&str]) -> Vec<String> {
    let functions = functions_of(script);
    Script::assemble(&[SET_TMPDIR, PROBE_PRELUDE, &functions, script], args)
}

/// Builds the command of a script that changes something, or whose output another command reads.
pub(crate) fn change_argv(script: &str, args: &[&str]) -> Vec<String> {
    let functions = functions_of(script);
    Script::assemble(&[SET_TMPDIR, CHANGE_PRELUDE, &functions, script], args)
}

/// Builds the command of `exec`. The user's programs keep their `TMPDIR`: `/dev/shm` is small, and
/// the server uses it.
pub(crate) fn console_argv(script: &[&str], words: &[&str]) -> Vec<String> {
    let script = script.concat();
    Script::assemble(&[PROBE_PRELUDE, &functions_of(&script), &script], words)
}

/// The shared functions that a script calls.
fn functions_of(script: &str) -> String {
    SHARED_FUNCTIONS
        .iter()
        .filter(|(_, calls)| calls.iter().any(|call| script.contains(call)))
        .map(|(functions, _)| *functions)
        .collect()
}

/// Makes the probe of a script that is run without arguments.
pub(crate) fn single_probe(
    id: &'static str,
    container: &ContainerName,
    script: &str,
) -> Vec<Probe> {
    vec![Probe {
        id,
        container: container.clone(),
        argv: probe_argv(script, &[]),
    }]
}
