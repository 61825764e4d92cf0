//! `resume`

use std::time::Duration;

use crate::cli::flags::RunFlags;
use crate::cluster::parse_duration;
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::resume;
use crate::workflow::runner;
use crate::workflow::settings::to_timeout;

/// Arguments of `resume`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Continue the unfinished run of db
  kubectl stateful resume db -n shop

  # Show the remaining steps only
  kubectl stateful resume db --dry-run

  # Continue a run whose process has died, before its lock expires
  kubectl stateful resume db --take-over")]
pub(in crate::cli) struct Args {
    /// New limit for the downtime of a migration with copied volumes [default: that of the run]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_downtime: Option<Duration>,
    #[command(flatten)]
    stored: RunFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.stored.settings();
    let choices = settings.choices(args.stored.volume, args.max_downtime.map(to_timeout));
    runner::start(context, &settings, async |runner| {
        resume::run(
            runner,
            &args.stored.names,
            args.stored.run.as_deref(),
            choices,
        )
        .await
    })
    .await
}
