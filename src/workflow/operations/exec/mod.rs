//! `exec`: the engine's own client in a member. kubectl provides the terminal: raw mode, resizing,
//! signals and the exit code.

mod repair;

use std::io;
use std::process::Command;

use crate::cluster::Cluster;
use crate::execute::kubectl_exec;
use crate::failure::{Failure, FailureKind};
use crate::model::PodName;
use crate::phrase::{kubectl, stateful_exec, text};
use crate::plan::WorkloadRef;
use crate::planner::debug::crash;
use crate::planner::{Situation, session};
use crate::workflow::context::Context;
use crate::workflow::reader::Reader;
use crate::workflow::settings::Queries;
use crate::workflow::target::{Name, Target, Wanted};

pub(crate) struct Request {
    pub(crate) name: Name,
    pub(crate) command: Vec<String>,
    /// Whether the replica with the least lag is meant.
    pub(crate) replica: bool,
    pub(crate) queries: Queries,
}

/// Replaces this process with `kubectl exec`.
pub(crate) async fn run(args: Request, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let target = Box::pin(Target::find(&args.name, Wanted::Either, context, cluster)).await?;
    let Target {
        name,
        sets,
        member: named,
        ..
    } = target.present()?;
    if named.is_some() && args.replica {
        return Err(Failure::new(
            FailureKind::Usage,
            "pass either a pod or --replica",
        ));
    }
    let reader = Reader::new(context, cluster, args.queries, &WorkloadRef::of(&sets[0]));
    let reader = reader.named(name.clone()).for_roles();
    let snapshot = reader.read().await?;
    let situation = reader.any_situation(&snapshot)?;
    let namespace = situation.namespace();

    let chosen = match named {
        Some(pod) => Ok(pod),
        None if args.replica => session::replica(&situation),
        None => session::primary(&situation),
    };
    let pod = chosen.map_err(|why| {
        let status = kubectl("stateful status {} -n {}", &[&name, namespace]);
        Failure::new(FailureKind::Refused, why)
            .hint(text!("pass a pod instead; {} lists them", status))
    })?;
    if let Some(why) = crash(&situation, &pod) {
        let debug = kubectl("stateful debug {} -n {}", &[&pod, namespace]);
        return Err(
            Failure::new(FailureKind::Refused, format!("{pod} does not run: {why}"))
                .hint(text!("open a shell on its volumes: {}", debug)),
        );
    }
    let role = situation.topology.role_word(&pod).unwrap_or("role unknown");
    let heading = format!(
        "{pod} ({role}) in namespace {namespace}, {}",
        cluster.display()
    );
    if let Some(call) = session::repair(&situation, &args.command) {
        let call = call.map_err(|why| Failure::new(FailureKind::Usage, why))?;
        context.ui.status(&heading);
        return repair::run(context, cluster, &situation, &pod, &call).await;
    }

    let program = session::program(&situation, &pod, &args.command).ok_or_else(|| {
        Failure::new(
            FailureKind::Usage,
            format!("no interactive client is known for {}", situation.display()),
        )
        .hint(text!(
            "pass a program: {}",
            stateful_exec(&pod, namespace, "COMMAND")
        ))
    })?;
    context.ui.status(&heading);
    Err(hand_over(context, &situation, &pod, &program))
}

/// Replaces this process with a session in a member. It returns only if that fails.
fn hand_over(
    context: &Context,
    situation: &Situation<'_>,
    pod: &PodName,
    argv: &[String],
) -> Failure {
    let mut command = kubectl_exec(
        context.ui.is_interactive(),
        &context.connect,
        situation.namespace(),
        pod,
        &session::container(situation, pod),
    );
    not_started(&replace_process(command.args(argv)))
}

fn not_started(error: &io::Error) -> Failure {
    Failure::new(
        FailureKind::Unexpected,
        format!("cannot start kubectl: {error}"),
    )
}

#[cfg(unix)]
fn replace_process(command: &mut Command) -> io::Error {
    std::os::unix::process::CommandExt::exec(command)
}

#[cfg(not(unix))]
#[expect(clippy::exit, reason = "the exit code is that of the user's command")]
fn replace_process(command: &mut Command) -> io::Error {
    match command.status() {
        Ok(status) => std::process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}
