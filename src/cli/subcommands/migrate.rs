//! `migrate`

use crate::cli::flags::{CopyFlags, PlanFlags, TemplateFlags};
use crate::cli::values::parse_volume_size;
use crate::failure::Failure;
use crate::model::NodeName;
use crate::plan::AccessMode;
use crate::planner::{Migrate, Strategy};
use crate::workflow::context::Context;
use crate::workflow::operations::migrate;
use crate::workflow::operations::resize::NewVolumes;
use crate::workflow::runner;

/// Arguments of `migrate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Move db-2 with its volumes to another node
  kubectl stateful migrate db-2 -n shop

  # Copy all members of db to smaller volumes of another class
  kubectl stateful migrate db --storage-class fast --size 50Gi

  # Move the PVC of a Deployment that is scaled to 0
  kubectl stateful migrate pvc/grafana --to node-4")]
pub(in crate::cli) struct Args {
    /// Member to migrate: name of its pod, or NAME/ORDINAL; with --storage-class, --size or
    /// --access-mode also a StatefulSet; or pvc/NAME, for a PVC that no pod uses
    #[arg(value_name = "POD|NAME/ORDINAL")]
    member: String,
    /// StorageClass of the new volumes; the member stays on its node unless --to is given
    #[arg(long, value_name = "CLASS", conflicts_with = "strategy")]
    storage_class: Option<String>,
    /// Size of the new volumes, for example 50Gi; the data may fill 75% of a smaller one
    #[arg(long, value_name = "SIZE", value_parser = parse_volume_size, conflicts_with = "strategy")]
    size: Option<u64>,
    /// Access mode of the new volumes
    #[arg(long, value_enum, value_name = "MODE", conflicts_with = "strategy")]
    access_mode: Option<AccessMode>,
    #[command(flatten)]
    template: TemplateFlags,
    /// Target node; volumes that it cannot attach are copied; if none is, this must be the only
    /// eligible node [default: a schedulable node with the fewest members of the database]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// How to move the volumes
    #[arg(
        long,
        value_enum,
        value_name = "auto|reattach|copy|offline|rebuild",
        default_value = "auto"
    )]
    strategy: Strategy,
    #[command(flatten)]
    copy: CopyFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let volumes = NewVolumes {
        access_mode: args.access_mode,
        ..args.template.volumes(args.size, args.storage_class.clone())
    };
    let settings = args.plan.settings();
    runner::start(context, &settings, async |runner| {
        let request = Migrate {
            to: args.to.as_deref().map(NodeName::typed),
            strategy: args.strategy,
            copy: args.copy.options(),
            ..settings.migration()
        };
        migrate::run(runner, &args.member, &volumes, request).await
    })
    .await
}
