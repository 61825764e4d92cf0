//! The flags that several subcommands share. One for all changing commands is a field of
//! [`ChangeFlags`], and of the [`Settings`] that it makes.

use std::time::Duration;

use clap::builder::PossibleValuesParser;

use super::values::{parse_namespace, parse_size};
use crate::cluster::parse_duration;
use crate::journal::JournalLocation;
use crate::model::{Allow, Namespace};
use crate::plan::{CopyOptions, VolumeChoice};
use crate::workflow::context::Namespaces;
use crate::workflow::manifests::ManifestFiles;
use crate::workflow::operations::resize::NewVolumes;
use crate::workflow::settings::{DryRun, Format, Queries, Settings, to_timeout};

/// The flags of every command that changes something.
#[derive(Debug, clap::Args)]
pub(super) struct ChangeFlags {
    /// Override the safety checks whose refusal names this word; the plan lists what that accepts
    #[arg(long, value_name = "RISK", value_enum, value_delimiter = ',')]
    allow: Vec<Allow>,
    /// Maximum lag at which a replica counts as in sync, in bytes [default: 16Mi]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    max_lag: Option<u64>,
    /// Run the plan without asking for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Only print the plan; with `server`, also run its preflight
    #[arg(long, value_enum, value_name = "client|server", num_args = 0..=1, require_equals = true,
          default_missing_value = "client")]
    dry_run: Option<DryRunKind>,
    /// Output format: wide adds the details of each step; json and yaml print the plan of a dry
    /// run, or one JSON event per line
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<Output>,
    /// Timeout of the whole run; a pause of writes is ended first [default: the sum of the timeouts
    /// of its steps]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    journal: JournalFlags,
}

impl ChangeFlags {
    pub(super) fn settings(&self, queries: Queries) -> Settings {
        Settings {
            queries: Queries {
                max_lag_bytes: self.max_lag,
                ..queries
            },
            allow: self.allow.clone(),
            unverified: false,
            snapshot: false,
            yes: self.yes,
            dry_run: self.dry_run.map(|kind| match kind {
                DryRunKind::Client => DryRun::Client,
                DryRunKind::Server => DryRun::Server,
            }),
            output: self.output.map(|output| match output {
                Output::Wide => Format::Wide,
                Output::Json => Format::Json,
                Output::Yaml => Format::Yaml,
            }),
            timeout: self.timeout,
            step_timeout: None,
            journal: self.journal.location(),
            take_over: self.journal.take_over,
        }
    }
}

/// The kinds of dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum DryRunKind {
    /// Only print the plan
    Client,
    /// Also check admission, quotas and room on the nodes, as a real run does
    Server,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    /// Text, with the checks, the timeout and the undo of each step
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// The output formats of a command whose text has no wide form.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum DataFormat {
    Json,
    Yaml,
}

impl From<DataFormat> for Format {
    fn from(format: DataFormat) -> Self {
        match format {
            DataFormat::Json => Self::Json,
            DataFormat::Yaml => Self::Yaml,
        }
    }
}

/// The flags for the journal.
#[derive(Debug, clap::Args)]
pub(super) struct JournalFlags {
    /// Where to store the journal of the run, which `resume` and `undo` need
    #[arg(long, value_enum, value_name = "WHERE", default_value_t)]
    journal: JournalArg,
    /// Take over the lock of a run whose process has died
    #[arg(long)]
    take_over: bool,
}

/// The values of `--journal`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum JournalArg {
    /// In the cluster, with a copy on this machine
    #[default]
    Cluster,
    /// Only on this machine
    Local,
}

impl JournalFlags {
    /// The location of new journals.
    pub(super) fn location(&self) -> JournalLocation {
        match self.journal {
            JournalArg::Cluster => JournalLocation::Cluster,
            JournalArg::Local => JournalLocation::Local,
        }
    }
}

/// The flags of the commands that plan a change of members.
#[derive(Debug, clap::Args)]
pub(super) struct PlanFlags {
    /// Allow operations that were never tested on a real cluster of this engine
    #[arg(long)]
    unverified: bool,
    /// Take CSI snapshots of the volumes before the first change, and print how to restore them
    #[arg(long)]
    snapshot: bool,
    #[command(flatten)]
    engine: EngineFlags,
    #[command(flatten)]
    change: ChangeFlags,
}

impl PlanFlags {
    pub(super) fn settings(&self) -> Settings {
        Settings {
            unverified: self.unverified,
            snapshot: self.snapshot,
            ..self.change.settings(self.engine.queries())
        }
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct StepFlags {
    /// Timeout of each step [default: depends on the step]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
}

impl StepFlags {
    pub(super) fn added_to(&self, settings: Settings) -> Settings {
        Settings {
            step_timeout: self.step_timeout.map(to_timeout),
            ..settings
        }
    }
}

/// Arguments of `resume` and `undo`.
#[derive(Debug, clap::Args)]
pub(super) struct RunFlags {
    /// The StatefulSet, its Helm release, or any of its pods [default: the one with an unfinished
    /// run]
    #[arg(value_name = "NAME", num_args = 0..=2)]
    pub(super) names: Vec<String>,
    /// ID of the run [default: the latest run that can be resumed or undone]
    #[arg(long, value_name = "ID")]
    pub(super) run: Option<String>,
    /// Volume on which a member continues after a migration or an exchange, if it may have written
    /// to more than one
    #[arg(long, value_enum, value_name = "old|new|current")]
    pub(super) volume: Option<VolumeChoice>,
    /// Timeout of each query to the database in a pod [default: that of the run]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    probe_timeout: Option<Duration>,
    #[command(flatten)]
    change: ChangeFlags,
}

impl RunFlags {
    pub(super) fn settings(&self) -> Settings {
        self.change.settings(Queries {
            probe_timeout: self.probe_timeout,
            ..Queries::default()
        })
    }
}

/// Which engine is queried, in which container and with which timeout.
#[derive(Debug, clap::Args)]
pub(super) struct EngineFlags {
    /// Timeout of each query to the database in a pod [default: 1m for a change, else 20s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    probe_timeout: Option<Duration>,
    /// Database engine of the StatefulSet [default: detected]
    #[arg(long, value_name = "ENGINE", value_parser = engine_parser())]
    engine: Option<String>,
    /// Container that runs the database [default: detected]
    #[arg(long, value_name = "NAME")]
    container: Option<String>,
}

/// Accepts the names of the engines.
fn engine_parser() -> PossibleValuesParser {
    PossibleValuesParser::new(crate::engines::ENGINES.iter().map(|engine| engine.name))
}

impl EngineFlags {
    pub(super) fn queries(&self) -> Queries {
        Queries {
            engine: self.engine.clone(),
            container: self.container.clone(),
            probe_timeout: self.probe_timeout,
            ..Queries::default()
        }
    }
}

/// Whether databases are queried, and how.
#[derive(Debug, clap::Args)]
pub(super) struct ProbeFlags {
    /// Do not query the databases: role, lag and sessions stay unknown
    #[arg(long)]
    no_probe: bool,
    /// Do not run the commands in the annotations of a StatefulSet (hook-role, hook-lag)
    #[arg(long)]
    no_hooks: bool,
    #[command(flatten)]
    engine: EngineFlags,
}

impl ProbeFlags {
    pub(super) fn queries(&self) -> Queries {
        Queries {
            no_probe: self.no_probe,
            no_hooks: self.no_hooks,
            ..self.engine.queries()
        }
    }
}

/// The flags for copying volumes.
#[derive(Debug, clap::Args)]
pub(super) struct CopyFlags {
    /// Maximum time from the eviction until the member is scheduled on its new node; a migration
    /// that would take longer is not started, or is undone [default: 60s for a copy; none if
    /// clients do not need the member, and it can catch up]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_downtime: Option<Duration>,
    /// How long to retry an eviction that a PodDisruptionBudget refuses [default: the pod's grace
    /// period plus 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    evict_timeout: Option<Duration>,
    /// Image of the pods that copy the volumes: needs sh, head, wc, chmod and mv [default: one
    /// of the member, or else a pinned busybox]
    #[arg(long, value_name = "IMAGE")]
    helper_image: Option<String>,
    /// Limit the bandwidth of the copy, in bytes per second, for example 50MiB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    bwlimit: Option<u64>,
    /// How much of the copy to verify while the member is down
    #[arg(
        long,
        value_enum,
        value_name = "incremental|full",
        default_value = "incremental"
    )]
    verify: Verify,
}

impl CopyFlags {
    pub(super) fn options(&self) -> CopyOptions {
        CopyOptions {
            max_downtime_seconds: self.max_downtime.map(|limit| limit.as_secs().max(1)),
            evict_timeout: self.evict_timeout.map(to_timeout),
            image: self.helper_image.clone(),
            bytes_per_second: self.bwlimit,
            verify_all: self.verify == Verify::Full,
        }
    }
}

/// How much of the copy is verified while the member is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Verify {
    /// Only the blocks that were not already verified while the member was running
    Incremental,
    /// Both volumes are read completely, whatever their file times are; the downtime then grows
    /// with the size of the volumes
    Full,
}

/// The flags that select a `volumeClaimTemplate`.
#[derive(Debug, clap::Args)]
pub(super) struct TemplateFlags {
    /// Names of the volumeClaimTemplates, with commas [default: the only one; all for a class]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pvc: Vec<String>,
    /// Keep the volumeClaimTemplate, so that the StatefulSet is not recreated
    #[arg(long)]
    only_pvcs: bool,
}

impl TemplateFlags {
    pub(super) fn volumes(&self, bytes: Option<u64>, class: Option<String>) -> NewVolumes {
        NewVolumes {
            templates: self.pvc.clone(),
            keeps_template: self.only_pvcs,
            bytes,
            class,
            access_mode: None,
        }
    }
}

/// The manifests of a command.
#[derive(Debug, clap::Args)]
pub(super) struct ManifestFlags {
    /// File or directory with the new manifests, such as the output of `helm template`; - is
    /// standard input
    #[arg(long, short = 'f', value_name = "FILE|DIR|-", required = true,
          value_hint = clap::ValueHint::AnyPath, value_delimiter = ',',
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    filename: Vec<String>,
    /// Also read the subdirectories of a directory
    #[arg(long, short = 'R')]
    recursive: bool,
}

impl ManifestFlags {
    pub(super) fn files(&self) -> ManifestFiles {
        ManifestFiles {
            paths: self.filename.clone(),
            is_recursive: self.recursive,
        }
    }
}

/// The selected namespaces.
#[derive(Debug, Default, clap::Args)]
pub(super) struct NamespaceFlags {
    /// Namespace of the StatefulSets [default: the namespace of the current context]
    #[arg(
        long,
        short,
        global = true,
        value_name = "NAME",
        conflicts_with = "all_namespaces",
        overrides_with = "namespace",
        value_parser = parse_namespace
    )]
    namespace: Option<String>,
    /// Select all namespaces (`status`, `report`, `drain` and `cleanup` only)
    #[arg(long, short = 'A', global = true)]
    all_namespaces: bool,
    /// Keep journals and locks in this namespace, which the owners of the StatefulSets cannot
    /// write; all users must pass the same one
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "KUBECTL_STATEFUL_JOURNAL_NAMESPACE",
        hide_env_values = true,
        value_parser = parse_namespace
    )]
    journal_namespace: Option<String>,
}

impl NamespaceFlags {
    /// Like kubectl, ignores an empty name, as from an unset variable.
    pub(super) fn resolve(&self) -> Namespaces {
        let given = |name: &Option<String>| name.clone().filter(|name| !name.is_empty());
        Namespaces {
            given: given(&self.namespace),
            is_all: self.all_namespaces,
            of_journals: given(&self.journal_namespace).map(Namespace::from),
            ..Namespaces::default()
        }
    }
}
