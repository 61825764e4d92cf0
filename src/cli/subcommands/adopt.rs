//! `adopt`

use crate::cli::flags::PlanFlags;
use crate::engine_api::data_directory::parse_path;
use crate::failure::Failure;
use crate::model::{Namespace, VolumeSource, is_name};
use crate::workflow::context::Context;
use crate::workflow::operations::adopt;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `adopt`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Start db-0 with the PVC of a former release or Deployment
  kubectl stateful adopt db-0 --from pvc/data-old-0 -n shop

  # Give it a Released PV that another namespace has used
  kubectl stateful adopt db-0 --from pv/disk-7 --from-namespace old

  # Restore a snapshot
  kubectl stateful adopt db-0 --from volumesnapshot/nightly")]
pub(in crate::cli) struct Args {
    /// Member that gets the volume: name of its pod, or NAME/ORDINAL
    #[arg(value_name = "POD|NAME/ORDINAL")]
    member: String,
    /// Volume with the data: pvc/NAME, pv/NAME or volumesnapshot/NAME
    // Completion takes an argument with the ID `from` for the file of `status --from`.
    #[arg(long = "from", value_name = "KIND/NAME")]
    source: VolumeSource,
    /// Namespace of the PVC, or of the last PVC of the PV
    #[arg(long, value_name = "NAME", value_parser = parse_namespace)]
    from_namespace: Option<Namespace>,
    /// Name of the volumeClaimTemplate [default: the one with the data]
    #[arg(long, value_name = "NAME")]
    pvc: Option<String>,
    /// Data directory on the volume, if it has several
    #[arg(long, value_name = "PATH", value_parser = parse_directory)]
    directory: Option<String>,
    /// Give the files to the user of the server; helper pods run as root
    #[arg(long)]
    chown: bool,
    /// Image of the helper pods; it needs a shell [default: one of the member, or else busybox]
    #[arg(long, value_name = "IMAGE")]
    helper_image: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,
}

fn parse_namespace(text: &str) -> Result<Namespace, &'static str> {
    if is_name(text) {
        Ok(text.into())
    } else {
        Err("expected the name of a namespace")
    }
}

fn parse_directory(text: &str) -> Result<String, &'static str> {
    parse_path(&format!("/{text}")).ok_or("expected a path from the top of the volume")
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = adopt::Request {
        source: args.source,
        namespace: args.from_namespace,
        template: args.pvc,
        directory: args.directory,
        may_chown: args.chown,
        image: args.helper_image,
    };
    let settings = args.plan.settings();
    runner::start(context, &settings, async |runner| {
        adopt::run(runner, &Name::parse(&args.member)?, request).await
    })
    .await
}
