//! `promote`

use crate::cli::flags::{PlanFlags, StepFlags};
use crate::cli::values::parse_size;
use crate::engine_api::{AcceptedLoss, SwitchoverPath};
use crate::failure::Failure;
use crate::planner::Promote;
use crate::workflow::context::Context;
use crate::workflow::operations::promote;
use crate::workflow::runner;
use crate::workflow::settings::Settings;
use crate::workflow::target::Name;

/// Arguments of `promote`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the candidates and the plan of a switchover, ask, and run it
  kubectl stateful promote db -n shop

  # Show the plan for promoting db-1
  kubectl stateful promote db --to db-1 --dry-run

  # Replace a primary that does not respond; shows the data loss first
  kubectl stateful promote db --failover")]
pub(in crate::cli) struct Args {
    /// The StatefulSet or its Helm release, the pod to promote, or both
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// Member to promote: name of its pod, or its ordinal; naming a primary keeps it, and makes all
    /// other members its replicas [default: the best candidate]
    #[arg(long, value_name = "POD|ORDINAL")]
    to: Option<String>,
    /// Fail unless this pod is the primary now
    #[arg(long, value_name = "POD|ORDINAL")]
    expected_primary: Option<String>,
    /// Fail over from a primary that does not respond, or start a cluster again that has lost its
    /// majority; the data loss is measured first, if the volumes can be read
    #[arg(long, conflicts_with = "wait_for_restart")]
    failover: bool,
    /// Maximum data loss with --failover, in bytes of WAL or binary log, or `any`; a network volume
    /// is read on another node [default: ask; 0 with --yes]
    #[arg(long, value_name = "SIZE|any", requires = "failover", value_parser = parse_accepted_loss)]
    accept_loss: Option<AcceptedLoss>,
    /// Whether the promotion waits until the old primary is seen as a replica (PostgreSQL, MySQL)
    /// [default: only if it might restart writable]
    #[arg(long, value_enum, value_name = "always|never")]
    wait_for_restart: Option<WaitForRestart>,
    /// At the end, test a write through the Service that clients use; no test data remains
    #[arg(long)]
    verify_write: bool,
    #[command(flatten)]
    steps: StepFlags,
    /// With --yes, the abandoned run of another machine from which a repair may take steps
    #[arg(long, value_name = "ID", hide_short_help = true)]
    run: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,
}

/// The values of `--wait-for-restart`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum WaitForRestart {
    /// Promote after the old primary has become a replica; writes pause for seconds
    Always,
    /// Promote as soon as the candidate has all transactions; writes pause for less than a second
    Never,
}

/// Parses the accepted data loss.
fn parse_accepted_loss(text: &str) -> Result<AcceptedLoss, String> {
    if text == "any" {
        Ok(AcceptedLoss::Any)
    } else {
        parse_size(text).map(AcceptedLoss::Bytes)
    }
}

impl Args {
    fn request(&self, settings: &Settings) -> Result<promote::Request, Failure> {
        // The member may be named in `promote db-2`, in `promote db db-2`, and after `--to`.
        let mut members = Name::all(&self.names)?;
        let database = if members.is_empty() {
            Name::one(&self.names)?
        } else {
            members.remove(0)
        };
        members.extend(self.to.as_deref().map(Name::parse).transpose()?);
        let promote = Promote {
            path: match self.wait_for_restart {
                None => SwitchoverPath::Auto,
                Some(WaitForRestart::Always) => SwitchoverPath::Safe,
                Some(WaitForRestart::Never) => SwitchoverPath::Fast,
            },
            verify_write: self.verify_write,
            failover: self.failover.then_some(match self.accept_loss {
                Some(accepted) => accepted,
                None if settings.skips_confirmation() => AcceptedLoss::Bytes(0),
                None => AcceptedLoss::Confirm,
            }),
            ..promote::plain(settings)
        };
        Ok(promote::Request {
            database,
            members,
            expected: self
                .expected_primary
                .as_deref()
                .map(Name::parse)
                .transpose()?,
            run: self.run.clone(),
            promote,
        })
    }
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        promote::run(runner, args.request(runner.settings)?).await
    })
    .await
}
