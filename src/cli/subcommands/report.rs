//! `report`

use std::path::PathBuf;

use crate::cli::flags::ProbeFlags;
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::report;
use crate::workflow::target::Name;

/// Arguments of `report`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Save one StatefulSet
  kubectl stateful report db -n shop > db.json

  # Save all StatefulSets of all namespaces
  kubectl stateful report -A --file dump.json

  # Show the status from the file, without a cluster
  kubectl stateful status db --from db.json

A report has only what `status` reads: no Secrets, values of environment
variables, commands, output of containers or error messages of databases.
docs/security.md lists its contents.")]
pub(in crate::cli) struct Args {
    /// StatefulSets to save, their Helm releases, or pods [default: all in the namespace]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Write to this file instead of standard output
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Also save the warnings of pods and the logs of members with a problem, which may contain
    /// secrets
    #[arg(long)]
    logs: bool,
    /// Overwrite the file without asking
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    probes: ProbeFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = report::Request {
        names: Name::all(&args.names)?,
        file: args.file,
        logs: args.logs,
        yes: args.yes,
        queries: args.probes.queries(),
    };
    Box::pin(report::run(request, context)).await
}
