//! `debug`

use crate::cli::flags::PlanFlags;
use crate::failure::Failure;
use crate::plan::is_word;
use crate::workflow::context::Context;
use crate::workflow::operations::debug;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `debug`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Open a shell on the files of db-0, even if it crashes
  kubectl stateful debug db-0 -n shop

  # Run a repair tool, after a copy that `undo` restores
  kubectl stateful debug db-0 --copy -- sh -c 'pg_resetwal $PGDATA'

  # Use the tools of another image
  kubectl stateful debug db-0 --image busybox:1.37")]
pub(in crate::cli) struct Args {
    /// The member, or a StatefulSet that has only one
    #[arg(value_name = "POD")]
    name: String,
    /// Program to run instead of a shell, or the repair reset-password USER
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
    /// Image of the shell [default: that of the member]
    #[arg(long, value_name = "IMAGE", value_parser = parse_image)]
    image: Option<String>,
    /// Copy the volumes first, for `undo`
    #[arg(long, overrides_with = "no_copy")]
    copy: bool,
    /// Do not offer a copy; the default with --yes
    #[arg(long)]
    no_copy: bool,
    #[command(flatten)]
    plan: PlanFlags,
}

/// A journal with any other text could not be read on another machine.
fn parse_image(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || !is_word(text) {
        return Err("not the name of an image");
    }
    Ok(text.to_owned())
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = debug::Request {
        command: args.command,
        image: args.image,
        copy: (args.copy || args.no_copy).then_some(args.copy),
    };
    let settings = args.plan.settings();
    runner::start(context, &settings, async |runner| {
        debug::run(runner, &Name::parse(&args.name)?, &request).await
    })
    .await
}
