//! `status`

use std::time::Duration;

use clap::ValueEnum;

use crate::cli::flags::ProbeFlags;
use crate::cli::values::parse_size;
use crate::cluster::parse_duration;
use crate::failure::Failure;
use crate::model::NodeName;
use crate::workflow::context::Context;
use crate::workflow::operations::status;
use crate::workflow::settings::Queries;
use crate::workflow::target::Name;

/// Arguments of `status`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the members of one database, what is wrong, and what to do
  kubectl stateful status db -n shop

  # Wait until all databases of the cluster are healthy
  kubectl stateful status -A --wait

  # Show a saved snapshot, without a cluster
  kubectl stateful status db --from db.json")]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate flag")]
pub(in crate::cli) struct Args {
    /// StatefulSets to show in detail, their Helm releases, or pods
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Label selector for StatefulSets, for example a=b,c!=d
    #[arg(long, short = 'l', value_name = "SELECTOR", conflicts_with = "from")]
    selector: Option<String>,
    /// Show the members on this node in all namespaces, unless -n is given, and what `drain` would
    /// do with each
    #[arg(long, value_name = "NODE", conflicts_with = "names")]
    node: Option<String>,
    /// Read a file, directory, .tar.gz or .zip instead of a cluster: a report, or output of kubectl
    /// -o yaml|json; - is standard input
    #[arg(long, value_name = "FILE|DIR|-", value_hint = clap::ValueHint::AnyPath,
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<Output>,
    /// Update the output every 2 seconds until interrupted
    #[arg(long, short, conflicts_with = "from")]
    watch: bool,
    /// Query the databases also with -A, or in a namespace with more than 50 members
    #[arg(long, conflicts_with = "no_probe")]
    probe: bool,
    /// Do not ask kubelets how full the volumes are
    #[arg(long)]
    no_usage: bool,
    #[command(flatten)]
    probes: ProbeFlags,
    /// Report replicas whose lag exceeds this size, in bytes [default: 16Mi]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    max_lag: Option<u64>,
    /// Exit with code 8 unless something is selected, and all of it was examined and is well;
    /// implies --probe
    #[arg(long)]
    check: bool,
    /// Wait until all members are ready and in sync, and print each change on the way
    #[arg(long, conflicts_with_all = ["from", "watch", "output", "no_probe", "check"])]
    wait: bool,
    /// Time after which --wait ends with exit code 8
    #[arg(
        long,
        value_name = "TIME",
        default_value = "10m",
        value_parser = parse_duration,
        requires = "wait"
    )]
    timeout: Duration,
    /// Print only the rows of the table
    #[arg(long)]
    no_headers: bool,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Table with additional columns
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
    /// Names only
    Name,
    /// Metrics; implies --probe
    Prometheus,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let request = status::Request {
        names: Name::all(&args.names)?,
        selector: args.selector,
        node: args.node.as_deref().map(NodeName::typed),
        from: args.from,
        output: args.output.map(|output| match output {
            Output::Wide => status::Output::Wide,
            Output::Json => status::Output::Json,
            Output::Yaml => status::Output::Yaml,
            Output::Name => status::Output::Name,
            Output::Prometheus => status::Output::Prometheus,
        }),
        watch: args.watch,
        probe: args.probe,
        no_usage: args.no_usage,
        queries: Queries {
            max_lag_bytes: args.max_lag,
            ..args.probes.queries()
        },
        check: args.check,
        wait: args.wait,
        timeout: args.timeout,
        no_headers: args.no_headers,
    };
    status::run(request, context).await
}
