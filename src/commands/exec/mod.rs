//! `exec`: the engine's own client in a member. kubectl provides the terminal: raw mode, resizing,
//! signals and the exit code.

mod repair;

use std::io;
use std::process::Command;

use super::Context;
use super::engine_args::EngineArgs;
use super::namespace_args::parse_single_name;
use super::plan_input::{PlanInput, find_member};
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::cluster::Cluster;
use crate::execute::kubectl_exec;
use crate::failure::{Failure, FailureKind};
use crate::model::PodName;
use crate::phrase::{kubectl, stateful_exec, text};
use crate::planner::Situation;
use crate::planner::debug::crash;
use crate::planner::session;

/// Arguments of `exec`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Open psql, mysql or redis-cli on the primary
  kubectl stateful exec db -n shop

  # Run one query there
  kubectl stateful exec db -- psql -c 'SELECT now()'

  # Dump from a replica
  kubectl stateful exec db --replica -- pg_dumpall > db.sql")]
pub struct Args {
    /// The database, for its primary; or one of its pods
    #[arg(value_name = "NAME|POD", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// Program to run instead of the client, flags for the client, or a repair that a finding
    /// prints: reset-password USER, end-session ID
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
    /// Use the replica with the least lag
    #[arg(long)]
    replica: bool,
    #[command(flatten)]
    engine: EngineArgs,
}

/// Replaces this process with `kubectl exec`.
///
/// # Errors
/// If no member has the role, or kubectl does not start.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let (name, named) = match &args.names[..] {
        [word] => find_member(word, context, cluster).await?,
        words => (parse_single_name(words)?, None),
    };
    if named.is_some() && args.replica {
        return Err(Failure::new(
            FailureKind::Usage,
            "pass either a pod or --replica",
        ));
    }
    let input = PlanInput {
        usage: false,
        surveys: false,
        ..args.engine.plan_input(&name)
    };
    let criteria = args.engine.criteria(DEFAULT_MAX_LAG_BYTES);
    let snapshot = input.read(context, cluster, &criteria).await?;
    let situation = input.any_situation(&snapshot, &criteria)?;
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
