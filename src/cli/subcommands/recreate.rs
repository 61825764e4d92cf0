//! `recreate`

use crate::cli::flags::{ChangeFlags, EngineFlags, ManifestFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::recreate;
use crate::workflow::runner;
use crate::workflow::settings::Settings;
use crate::workflow::target::Name;

/// Arguments of `recreate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Apply what the API server rejects in the output of `helm template`; then upgrade
  kubectl stateful recreate -f upgrade.yaml -n shop

  # Only for one StatefulSet of a file
  kubectl stateful recreate db -f upgrade.yaml

  # Print the plan, and change nothing
  kubectl stateful recreate -f upgrade.yaml --dry-run")]
pub(in crate::cli) struct Args {
    /// The StatefulSets [default: all in the manifests that need it]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    manifests: ManifestFlags,
    /// Allow operations that were never tested on a real cluster of this engine
    #[arg(long)]
    unverified: bool,
    #[command(flatten)]
    engine: EngineFlags,
    #[command(flatten)]
    change: ChangeFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let files = args.manifests.files();
    // Before a credential plugin could take the standard input.
    let documents = files.read(&context.ui);
    if files.uses_stdin() {
        context.ui.ask_on_controlling_terminal();
    }
    let settings = Settings {
        unverified: args.unverified,
        ..args.change.settings(args.engine.queries())
    };
    runner::start(context, &settings, async |runner| {
        recreate::run(runner, &Name::all(&args.names)?, &files, documents?).await
    })
    .await
}
