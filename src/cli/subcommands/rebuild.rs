//! `rebuild`

use crate::cli::flags::PlanFlags;
use crate::failure::Failure;
use crate::model::NodeName;
use crate::workflow::context::Context;
use crate::workflow::operations::{promote, rebuild};
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `rebuild`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Resync db-1 onto a new volume, and keep the old one
  kubectl stateful rebuild db-1 -n shop

  # After a failover, rebuild all fenced members of db, one after another
  kubectl stateful rebuild db

  # After a failover, bring the old primary back on its own volume
  kubectl stateful rebuild db-0 --in-place")]
pub(in crate::cli) struct Args {
    /// Member to rebuild: name of its pod, or NAME/ORDINAL; or a database, for all its fenced
    /// members
    #[arg(value_name = "POD|NAME/ORDINAL|NAME")]
    member: String,
    /// Node for the new volumes [default: the node of the member, unless it is down or cordoned]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// Rewind a fenced member on its own volumes; its unreplicated data is lost
    #[arg(long, conflicts_with = "to")]
    in_place: bool,
    /// With --yes, the abandoned run of another machine from which --in-place may take steps
    #[arg(long, value_name = "ID", hide_short_help = true, requires = "in_place")]
    run: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.plan.settings();
    runner::start(context, &settings, async |runner| {
        let name = Name::parse(&args.member)?;
        if args.in_place {
            return promote::rejoin(runner, name, args.run.clone()).await;
        }
        rebuild::run(runner, &name, args.to.as_deref().map(NodeName::typed)).await
    })
    .await
}
