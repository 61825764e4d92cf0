//! `drain`: prepares a node for a reboot, or moves all data off it. [`crate::planner::drain`]
//! decides what each member needs.

mod other_data;
mod preview;
mod stages;
mod unfinished;

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, Scope};
use crate::collect::{Keep, ReadRequest, read_cluster, read_deployed_on};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::model::{NodeName, Overrides, Resource, Snapshot};
use crate::phrase::{self, CommandLine, kubectl, list, text};
use crate::plan::{self, CopyOptions, Plan};
use crate::planner::Migrate;
use crate::planner::drain::{Drain, Way};
use crate::view::drain::{self as view, Outline};
use crate::workflow::runner::Runner;

/// How many databases are read or changed at the same time.
const MAX_CONCURRENT_DATABASES: usize = 8;

/// One call of `drain`.
struct NodeDrain<'a> {
    runner: Runner<'a>,
    stored: &'a plan::Drain,
    scope: Scope,
    interrupt: &'a Interrupt,
}

/// Drains a node. With `for_good`, its local volumes are copied with these options.
pub(crate) async fn run(
    runner: Runner<'_>,
    node: NodeName,
    for_good: bool,
    copy: CopyOptions,
) -> Result<(), Failure> {
    let scope = runner.context.namespaces.widest_scope();
    let stored = &plan::Drain {
        node,
        all_namespaces: scope == Scope::All,
        for_good,
        options: runner.settings.options_of(&Migrate {
            copy,
            ..Migrate::default()
        }),
    };
    let interrupt = &Interrupt::default();
    Box::pin(drain(&NodeDrain {
        runner,
        stored,
        scope,
        interrupt,
    }))
    .await
}

/// Continues the drain that `plan` is a part of.
pub(super) async fn resume(
    runner: Runner<'_>,
    plan: &Plan,
    stored: &plan::Drain,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let settings = runner.settings.continuing_with(plan, &stored.options);
    let (runner, scope) = (runner.with(&settings), scope_of(plan, stored));
    Box::pin(drain(&NodeDrain {
        runner,
        stored,
        scope,
        interrupt,
    }))
    .await
}

/// Whether a drain is known to have left no member on its node. It changes nothing.
pub(super) async fn is_finished(runner: Runner<'_>, plan: &Plan, stored: &plan::Drain) -> bool {
    let command = NodeDrain {
        runner,
        stored,
        scope: scope_of(plan, stored),
        interrupt: &Interrupt::default(),
    };
    let snapshot = command.read_objects(true).await;
    snapshot.is_ok_and(|snapshot| command.remaining(&snapshot).is_empty())
}

fn scope_of(plan: &Plan, drain: &plan::Drain) -> Scope {
    if drain.all_namespaces {
        Scope::All
    } else {
        Scope::One(plan.workload.namespace.clone())
    }
}

/// Does what remains of a drain, whether or not it was started before.
async fn drain(command: &NodeDrain<'_>) -> Result<(), Failure> {
    let NodeDrain {
        runner,
        stored: settings,
        ..
    } = *command;
    let node = &settings.node;
    let earlier = Box::pin(command.resume_unfinished()).await?;

    let mut snapshot = command.read_objects(true).await?;
    let deployed = read_deployed_on(runner.cluster, &command.scope, &mut snapshot, node).await?;
    let (sets, outline) = Box::pin(command.outline(&snapshot)).await?;
    let other_data = command
        .require_no_other_data(&snapshot)
        .and(command.require_no_other_namespace(&snapshot));
    if let Err(failure) = &other_data
        && runner.settings.applies_changes()
    {
        runner.context.ui.warn(&failure.message);
    }
    for database in deployed {
        runner.context.ui.warn(&text!(
            "this database stays on {node}, and is down once its pod is evicted: {}",
            database
        ));
    }
    let plans = outline.plans().collect::<Vec<_>>();
    let blocked = outline.blocked();
    let question = if blocked.is_empty() {
        format!("drain {node}")
    } else {
        format!("drain the other members of {node}")
    };
    let place = format!("in {}", runner.cluster.display());
    let draw = |detail, screen: &_| view::outline(&outline, detail, screen);
    let Some(consent) = runner.confirm_runs(&outline, &plans, draw, &question, &place)? else {
        return require_none(&blocked, settings).and(other_data);
    };

    let started = Instant::now();
    if let Err(failure) = Box::pin(command.run_stages(&sets, &outline, consent)).await {
        return Err(Box::pin(command.with_next_steps(failure)).await);
    }

    // Other pods may have been scheduled on the node before it was cordoned.
    let deployments = snapshot.deployments;
    let snapshot = Snapshot {
        deployments,
        ..command.read_objects(true).await?
    };
    require_none(&command.remaining(&snapshot), settings).map_err(|failure| {
        let again = text!("when they can leave, run {} again", command.command_line());
        let mut members = outline
            .databases
            .iter()
            .flat_map(|database| &database.members);
        let has_stopped = members.any(|member| {
            matches!(member.way, Way::Stop | Way::Stopped) && member.objections.is_empty()
        });
        let start = text!(
            "or start the stopped members with {}",
            kubectl("uncordon {}", &[node])
        );
        if has_stopped {
            failure.hint(again).hint(start)
        } else {
            failure.hint(again)
        }
    })?;
    if let Some(failure) = earlier {
        return Err(failure);
    }
    command.require_no_other_data(&snapshot)?;
    command.report(&outline, started.elapsed())?;
    command.require_no_other_namespace(&snapshot)
}

fn require_none(remaining: &[String], settings: &plan::Drain) -> Result<(), Failure> {
    let message = format!(
        "{} is not drained: it keeps {}",
        settings.node,
        list(remaining)
    );
    if remaining.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(FailureKind::Refused, message))
    }
}

impl NodeDrain<'_> {
    fn request(&self, overrides: Overrides) -> Drain {
        Drain {
            node: self.stored.node.clone(),
            for_good: self.stored.for_good,
            overrides,
        }
    }

    fn command_line(&self) -> CommandLine {
        let for_good = if self.stored.for_good {
            " --for-good"
        } else {
            ""
        };
        let namespace = if self.scope == Scope::All {
            String::new()
        } else {
            format!(" {}", self.scope_flag())
        };
        kubectl(
            &format!("stateful drain {{}}{for_good}{namespace}"),
            &[&self.stored.node],
        )
    }

    /// Adds how to continue a drain that has stopped, and how to end its cordon.
    async fn with_next_steps(&self, failure: Failure) -> Failure {
        let failure = failure.hint(text!(
            "{} continues with all databases",
            self.command_line()
        ));
        if matches!(
            failure.kind,
            FailureKind::Interrupted | FailureKind::Unreachable
        ) {
            return failure;
        }
        let Ok(snapshot) = self.read_objects(true).await else {
            return failure;
        };
        let node = &self.stored.node;
        if !snapshot
            .nodes
            .iter()
            .any(|found| found.name() == *node && found.unschedulable)
        {
            return failure;
        }
        failure.hint(text!(
            "{node} stays cordoned until you run {}",
            kubectl("uncordon {}", &[node])
        ))
    }

    fn scope_flag(&self) -> String {
        match &self.scope {
            Scope::All => "-A".to_owned(),
            Scope::One(namespace) => phrase::command("-n {}", &[namespace]),
        }
    }

    /// Reads the objects of all databases, or of those with a member on the node.
    async fn read_objects(&self, on_node: bool) -> Result<Snapshot, Failure> {
        let runner = self.runner;
        let node = &self.stored.node;
        let request = ReadRequest {
            node: on_node.then(|| node.clone()),
            ..ReadRequest::objects_of(self.scope.clone())
        };
        let collected = read_cluster(
            runner.cluster,
            &request,
            Keep::Nothing,
            (runner.context.now)(),
            &|_| (),
        )
        .await;
        let snapshot = match collected {
            Err(error @ ClusterError::Forbidden { .. }) => {
                return Err(Failure::from(error).hint(text!(
                    "pass -n for the members of one namespace; to cordon the node, {}",
                    plan::ask_for_nodes_role()
                )));
            }
            collected => collected?.snapshot,
        };
        match snapshot.gap(Resource::StatefulSets) {
            Some(gap) => Err(Failure::new(
                FailureKind::Unreachable,
                format!("the members on {node} are unknown: {gap}"),
            )),
            None => Ok(snapshot),
        }
    }

    /// The members that still have a pod on the node, or their data if that must leave: "db-0 in
    /// shop".
    fn remaining(&self, snapshot: &Snapshot) -> Vec<String> {
        crate::analyze::members_on(snapshot, &self.stored.node)
            .into_iter()
            .filter(|(_, pod)| pod.node.is_some() || self.stored.for_good)
            .map(|(_, pod)| format!("{} in {}", pod.meta.name, pod.meta.namespace))
            .collect()
    }

    fn report(&self, outline: &Outline, took: Duration) -> Result<(), Failure> {
        let runner = self.runner;
        let node = &self.stored.node;
        let state = match (&self.scope, self.stored.for_good) {
            (Scope::One(namespace), _) => format!("runs no member of namespace {namespace}"),
            (Scope::All, true) => "is free of members and their data".to_owned(),
            (Scope::All, false) => "is ready for maintenance".to_owned(),
        };
        runner.report_completed(
            &text!("{node} {state} ({})", phrase::duration(took.as_secs())),
            &[],
        )?;
        let ui = &runner.context.ui;
        ui.print_stderr(&view::next_steps(
            outline,
            &self.scope_flag(),
            &ui.stderr_screen(),
        ));
        Ok(())
    }
}
