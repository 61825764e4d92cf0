//! `diff`

use crate::cli::flags::{DataFormat, ManifestFlags, ProbeFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::diff;
use crate::workflow::settings::Format;

/// Arguments of `diff`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show what the output of `helm template` would do; exit with code 8 for a problem
  kubectl stateful diff -f upgrade.yaml -n shop

  # The same as JSON
  kubectl stateful diff -f upgrade.yaml -o json

  # Compare with a saved snapshot, without a cluster
  kubectl stateful diff -f upgrade.yaml --from db.json")]
pub(in crate::cli) struct Args {
    #[command(flatten)]
    manifests: ManifestFlags,
    /// Compare with a file, directory, .tar.gz or .zip instead of a cluster: a report, or output of
    /// kubectl -o yaml|json
    #[arg(long, value_name = "FILE|DIR|-", value_hint = clap::ValueHint::AnyPath,
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// The manifests are a whole Helm release, so Helm deletes what they lack
    #[arg(long)]
    whole_release: bool,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<DataFormat>,
    #[command(flatten)]
    probes: ProbeFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = diff::Request {
        manifests: args.manifests.files(),
        from: args.from,
        is_whole_release: args.whole_release,
        output: args.output.map(Format::from),
        queries: args.probes.queries(),
    };
    diff::run(&request, context).await
}
