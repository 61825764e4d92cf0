//! The facts that only plans need: the result of a new login, and the unlogged tables.

use crate::engine_api::script::probe_argv;
use crate::engine_api::{ProbeAnswers, answer};
use crate::model::{ContainerName, Probe};
use crate::phrase::name_or_quote;

const ID: &str = "postgres-preconditions";

const SCRIPT: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../server.sh"),
    include_str!("../require-login.sh"),
    include_str!("../../pass-stop-signal.sh"),
    include_str!("stop-signal.sh"),
    include_str!("test-login.sh"),
    include_str!("../promotion/list-unlogged-tables.sh")
);

/// It has its own exec, so that a connection that hangs cannot make the role of a member unknown.
pub(in crate::engines::postgres) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[]),
    }
}

/// The result of a new login for replication.
#[derive(PartialEq, Eq)]
pub(super) enum Login {
    Works,
    /// With the quoted error.
    Rejected(String),
    Untested,
}

/// `None` if the member has no such login now, or in the checks of a run, which omit the probe.
pub(super) fn login(answers: &ProbeAnswers<'_>, pod: &str) -> Option<Login> {
    let text = output(answers, pod)?.unwrap_or_default();
    let line = text.lines().next().unwrap_or_default();
    if let Some(error) = line.strip_prefix("login rejected ") {
        return Some(Login::Rejected(answer::quoted(error)));
    }
    match line {
        "login works" => Some(Login::Works),
        "login unused" => None,
        _ => Some(Login::Untested),
    }
}

/// The unlogged tables of a primary, or why they are unknown.
pub(super) fn unlogged_tables(
    answers: &ProbeAnswers<'_>,
    pod: &str,
) -> Result<Vec<String>, String> {
    let text = output(answers, pod).transpose()?.unwrap_or_default();
    let tables = text.lines().skip(2).filter(|line| *line != "end");
    Ok(tables.map(name_or_quote).collect())
}

/// How a server learns that its pod stops.
pub(super) enum StopSignal {
    /// It is process 1, or that passes signals on and waits for it.
    Direct,
    /// Its shell ignores the signal, and waits for it.
    ThroughPlugin,
    /// With the name of its parent, if that is known.
    Unknown(Option<String>),
}

/// Only a primary with unlogged tables reports it.
pub(super) fn stop_signal(answers: &ProbeAnswers<'_>, pod: &str) -> StopSignal {
    let text = output(answers, pod).and_then(Result::ok);
    match text
        .and_then(|text| text.lines().nth(1))
        .unwrap_or_default()
    {
        "stop direct" => StopSignal::Direct,
        "stop shell" => StopSignal::ThroughPlugin,
        line => StopSignal::Unknown(line.strip_prefix("stop other ").map(name_or_quote)),
    }
}

fn output<'a>(answers: &ProbeAnswers<'a>, name: &str) -> Option<Result<&'a str, String>> {
    let pod = answers.pods.iter().find(|pod| pod.meta.name == name)?;
    let was_run = answers
        .outputs
        .iter()
        .any(|output| output.id == ID && output.pod.as_str() == name);
    was_run.then(|| answer::stdout_of(answers.outputs, pod, ID))
}
