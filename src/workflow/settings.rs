//! The flags of a command, resolved once. Every inner run gets the same ones.

use std::time::Duration;

use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::Scope;
use crate::collect::{Probing, ReadRequest};
use crate::execute::PROBE_TIMEOUT;
use crate::journal::JournalLocation;
use crate::model::{Allow, Overrides};
use crate::plan::{MigrateOptions, Plan, Timeout, VolumeChoice};
use crate::planner::{Choices, Migrate, Strategy};
use crate::view::plan::Detail;

/// The timeout of a query for a command that only looks. It can show the other members without the
/// answer, so it waits less than a plan does.
const STATUS_PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// How the databases are queried, and judged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queries {
    pub(crate) engine: Option<String>,
    pub(crate) container: Option<String>,
    pub(crate) probe_timeout: Option<Duration>,
    pub(crate) max_lag_bytes: Option<u64>,
    pub(crate) no_probe: bool,
    pub(crate) no_hooks: bool,
}

impl Queries {
    /// Those with which a plan was made.
    pub(crate) fn of(plan: &Plan) -> Self {
        Self {
            engine: Some(plan.engine.clone()),
            container: plan.container.clone(),
            probe_timeout: plan.probe_timeout.map(Timeout::duration),
            max_lag_bytes: Some(plan.max_lag_bytes),
            ..Self::default()
        }
    }

    pub(crate) fn criteria(&self) -> Criteria {
        Criteria {
            max_lag_bytes: self.max_lag_bytes.unwrap_or(DEFAULT_MAX_LAG_BYTES),
            engine: self.engine.clone(),
        }
    }

    /// The timeout of each query for a plan.
    pub(crate) fn timeout_for_change(&self) -> Duration {
        self.probe_timeout.unwrap_or(PROBE_TIMEOUT)
    }

    /// The request of a command that only looks. `skip_reason` is why it queries no database.
    pub(crate) fn request(&self, scope: Scope, skip_reason: Option<&str>) -> ReadRequest {
        let probe = match skip_reason {
            _ if self.no_probe => Probing::No("not queried (--no-probe)".to_owned()),
            Some(why) => Probing::No(why.to_owned()),
            None => Probing::Within(self.probe_timeout.unwrap_or(STATUS_PROBE_TIMEOUT)),
        };
        ReadRequest {
            probe,
            container: self.container.clone(),
            engine: self.engine.clone(),
            hooks: !self.no_hooks,
            ..ReadRequest::objects_of(scope)
        }
    }
}

/// The kinds of dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DryRun {
    Client,
    Server,
}

/// The format of the output, if it is not the usual text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Wide,
    Json,
    Yaml,
}

/// How a change is planned, confirmed and run. Each field is the flag of that name.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate flag")]
pub(crate) struct Settings {
    pub(crate) queries: Queries,
    pub(crate) allow: Vec<Allow>,
    pub(crate) unverified: bool,
    pub(crate) snapshot: bool,
    pub(crate) yes: bool,
    pub(crate) dry_run: Option<DryRun>,
    pub(crate) output: Option<Format>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) step_timeout: Option<Timeout>,
    pub(crate) journal: JournalLocation,
    pub(crate) take_over: bool,
}

impl Settings {
    /// For the runs that follow `plan` in a sequence. The limits of this command line come first.
    pub(crate) fn continuing(&self, plan: &Plan) -> Self {
        let earlier = Queries::of(plan);
        let queries = Queries {
            probe_timeout: self.queries.probe_timeout.or(earlier.probe_timeout),
            max_lag_bytes: self.queries.max_lag_bytes.or(earlier.max_lag_bytes),
            ..earlier
        };
        Self {
            queries,
            unverified: self.unverified || plan.unverified,
            snapshot: false,
            ..self.clone()
        }
    }

    /// The same for a migration or a drain, which has stored further flags.
    pub(crate) fn continuing_with(&self, plan: &Plan, options: &MigrateOptions) -> Self {
        let mut settings = self.continuing(plan);
        settings.queries.engine.clone_from(&options.engine);
        Self {
            unverified: options.unverified,
            snapshot: options.snapshot,
            ..settings
        }
    }

    /// The flags that a migration or a drain stores.
    pub(crate) fn options_of(&self, request: &Migrate) -> MigrateOptions {
        MigrateOptions {
            to: request.to.clone(),
            strategy: request.strategy,
            volume: request.volume.clone(),
            copy: request.copy.clone(),
            engine: self.queries.engine.clone(),
            unverified: self.unverified,
            snapshot: self.snapshot,
        }
    }

    /// The request of a migration without further flags.
    pub(crate) fn migration(&self) -> Migrate {
        Migrate {
            overrides: self.overrides(),
            interactive: !self.skips_confirmation(),
            is_user_stopped_first: !self.applies_changes(),
            ..Migrate::default()
        }
    }

    /// The request of a rebuild without further flags.
    pub(crate) fn rebuild(&self) -> Migrate {
        Migrate {
            strategy: Strategy::Rebuild,
            may_stay: true,
            ..self.migration()
        }
    }

    /// What `resume` and `undo` change in a stored plan.
    pub(crate) fn choices(
        &self,
        volume: Option<VolumeChoice>,
        max_downtime: Option<Timeout>,
    ) -> Choices {
        Choices {
            volume,
            max_downtime,
            probe_timeout: self.probe_timeout(),
            max_lag_bytes: self.queries.max_lag_bytes,
        }
    }

    pub(crate) fn overrides(&self) -> Overrides {
        Overrides::Given(self.allow.clone())
    }

    /// The timeout of queries between steps, if the user has set one.
    pub(crate) fn probe_timeout(&self) -> Option<Timeout> {
        self.queries.probe_timeout.map(to_timeout)
    }

    pub(crate) fn detail(&self) -> Detail {
        if self.output == Some(Format::Wide) {
            Detail::Checks
        } else {
            Detail::Effect
        }
    }

    /// The format of the output if it is for a program.
    pub(crate) fn data_format(&self) -> Option<Format> {
        self.output.filter(|format| *format != Format::Wide)
    }

    /// Whether the plan runs without confirmation (`--yes`, no dry run).
    pub(crate) fn skips_confirmation(&self) -> bool {
        self.yes && self.dry_run.is_none()
    }

    /// Whether the user is asked before anything changes.
    pub(crate) fn needs_confirmation(&self) -> bool {
        !self.yes && self.dry_run.is_none()
    }

    /// Whether the plan is run, not only shown.
    pub(crate) fn applies_changes(&self) -> bool {
        self.dry_run.is_none()
    }
}

/// The timeout of a step that the user sets: at least one second.
pub(crate) fn to_timeout(time: Duration) -> Timeout {
    Timeout::seconds(time.as_secs().max(1))
}
