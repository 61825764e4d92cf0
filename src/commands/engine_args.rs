//! The flags for querying databases, which several commands share.

use std::time::Duration;

use super::plan_input::{PlanInput, to_timeout};
use crate::analyze::Criteria;
use crate::cluster::{Scope, parse_duration};
use crate::collect::{Probing, ReadRequest};
use crate::execute::PROBE_TIMEOUT;
use crate::model::{Namespace, WorkloadName};
use crate::plan::Timeout;

/// The timeout of a query for a command that only looks. It can show the other members without the
/// answer, so it waits less than a plan does.
const STATUS_PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// Which engine is queried, in which container and with which timeout.
#[derive(Clone, Debug, clap::Args)]
pub struct EngineArgs {
    /// Timeout of each query to the database in a pod [default: 1m for a change, else 20s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    probe_timeout: Option<Duration>,
    /// Database engine of the StatefulSet [default: detected]
    #[arg(long, value_name = "ENGINE", value_parser = super::engine_parser())]
    pub engine: Option<String>,
    /// Container that runs the database [default: detected]
    #[arg(long, value_name = "NAME")]
    pub container: Option<String>,
}

impl EngineArgs {
    /// The input for planning a change of a StatefulSet.
    pub(super) fn plan_input(&self, name: &WorkloadName) -> PlanInput {
        let container = self.container.clone();
        PlanInput {
            name: name.clone(),
            namespace: None,
            probe_timeout: self.timeout_for_change(),
            container,
            attachments: false,
            usage: true,
            surveys: true,
        }
    }

    /// The request for all databases of a namespace.
    pub(super) fn read_request(&self, namespace: &Namespace, probe: Probing) -> ReadRequest {
        ReadRequest {
            probe,
            container: self.container.clone(),
            engine: self.engine.clone(),
            ..ReadRequest::objects_of(Scope::One(namespace.clone()))
        }
    }

    /// The timeout of each query for a plan.
    pub(super) fn timeout_for_change(&self) -> Duration {
        self.probe_timeout.unwrap_or(PROBE_TIMEOUT)
    }

    /// The timeout of queries between steps, if the user has set one.
    pub(super) fn probe_timeout(&self) -> Option<Timeout> {
        self.probe_timeout.map(to_timeout)
    }

    /// The criteria of the analysis.
    pub(super) fn criteria(&self, max_lag_bytes: u64) -> Criteria {
        Criteria {
            max_lag_bytes,
            engine: self.engine.clone(),
        }
    }
}

/// Whether databases are queried, and how.
#[derive(Clone, Debug, clap::Args)]
pub struct ProbeArgs {
    /// Do not query the databases: role, lag and sessions stay unknown
    #[arg(long)]
    no_probe: bool,
    /// Do not run the commands in the annotations of a StatefulSet (hook-role, hook-lag)
    #[arg(long)]
    pub no_hooks: bool,
    /// How they are queried.
    #[command(flatten)]
    pub engine: EngineArgs,
}

impl ProbeArgs {
    /// Decides whether databases are queried. `skip_reason` is the reason why the command does not
    /// do so by default.
    pub fn probing(&self, skip_reason: Option<&str>) -> Probing {
        match skip_reason {
            _ if self.no_probe => Probing::No("not queried (--no-probe)".to_owned()),
            Some(why) => Probing::No(why.to_owned()),
            None => Probing::Within(self.engine.probe_timeout.unwrap_or(STATUS_PROBE_TIMEOUT)),
        }
    }
}
