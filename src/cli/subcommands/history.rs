//! `history`

use crate::cli::flags::{DataFormat, JournalFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::history;
use crate::workflow::settings::Format;

/// Arguments of `history`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # List the runs of all StatefulSets of a namespace
  kubectl stateful history -n shop

  # List the runs of db
  kubectl stateful history db

  # Show the steps of one run
  kubectl stateful history db --run 20261220-030952-056")]
pub(in crate::cli) struct Args {
    /// The StatefulSet, its Helm release, or a pod [default: all in the namespace]
    #[arg(value_name = "NAME", num_args = 0..=2)]
    names: Vec<String>,
    /// Show the steps of one run
    #[arg(long, value_name = "ID")]
    run: Option<String>,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<DataFormat>,
    #[command(flatten)]
    journal: JournalFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = history::Request {
        names: args.names,
        run: args.run,
        output: args.output.map(Format::from),
        journal: args.journal.location(),
    };
    history::run(&request, context).await
}
