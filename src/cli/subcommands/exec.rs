//! `exec`

use crate::cli::flags::EngineFlags;
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::exec;
use crate::workflow::target::Name;

/// Arguments of `exec`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Open psql, mysql or redis-cli on the primary
  kubectl stateful exec db -n shop

  # Run one query there
  kubectl stateful exec db -- psql -c 'SELECT now()'

  # Dump from a replica
  kubectl stateful exec db --replica -- pg_dumpall > db.sql")]
pub(in crate::cli) struct Args {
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
    engine: EngineFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = exec::Request {
        name: Name::one(&args.names)?,
        command: args.command,
        replica: args.replica,
        queries: args.engine.queries(),
    };
    Box::pin(exec::run(request, context)).await
}
