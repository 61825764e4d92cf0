//! `status`: shows StatefulSets, what is wrong with them, and which pods are safe to stop.

mod stream;
mod wait;

use std::collections::BTreeSet;
use std::time::Duration;

use super::Context;
use super::engine_args::ProbeArgs;
use super::migrate::parse_node;
use super::names::{find_all, look_elsewhere, other_meanings};
use super::namespace_args::parse_names;
use super::plan_input::no_controller;
use crate::analyze::facts::outside::{self, DeploymentReport};
use crate::analyze::report::Report;
use crate::analyze::{
    Analysis, Criteria, DEFAULT_MAX_LAG_BYTES, deployed_databases, group_by_links,
    group_by_objects, pods_only_operator_hints,
};
use crate::cluster::{Cluster, ClusterError, Scope, parse_duration};
use crate::collect::{
    Collected, Diagnostics, Keep, Logins, ReadRequest, not_found_message, probe_members,
    read_cluster, read_deployments, read_diagnostics, review_volume_access, select_on_node,
};
use crate::engine::Places;
use crate::failure::{Failure, FailureKind};
use crate::model::{Gap, NodeName, Overrides, Resource, Snapshot, VolumeUsage, Workload};
use crate::phrase::{Text, text};
use crate::planner::Situation;
use crate::planner::drain::{Drain, departures};
use crate::ui::{Progress, Written};
use crate::view::list::{self, Line, Namespaces};
use crate::view::{Layout, Screen, Width, json, status};
use crate::{advise, archive, journal, view};
use clap::ValueEnum;

/// The pause between two updates of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// After this time without a response, `--watch` marks the screen as out of date.
const WATCH_STALE_AFTER: Duration = Duration::from_secs(5);

/// Without --probe, the databases of a namespace are queried if they have at most so many members.
const MAX_QUERIED_MEMBERS: u32 = 50;

/// Arguments of `status`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the members of one database, what is wrong, and what to do
  kubectl stateful status db -n shop

  # Wait until all databases of the cluster are healthy
  kubectl stateful status -A --wait

  # Show a saved snapshot, without a cluster
  kubectl stateful status db --from db.json")]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate flag")]
pub struct Args {
    /// StatefulSets to show in detail: NAME, sts/NAME or statefulset/NAME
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
    probes: ProbeArgs,
    /// Report replicas whose lag exceeds this size, in bytes
    #[arg(
        long,
        value_name = "SIZE",
        value_parser = parse_size,
        default_value_t = Size(DEFAULT_MAX_LAG_BYTES)
    )]
    max_lag: Size,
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

/// A size in bytes, shown as it is typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Size(pub(super) u64);

impl std::fmt::Display for Size {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", crate::phrase::bytes(self.0))
    }
}

/// Reads `16MiB`, `16Mi`, `500M` or plain bytes.
pub(super) fn parse_size(text: &str) -> Result<Size, String> {
    let text = text.strip_suffix('B').unwrap_or(text);
    crate::wire::parse_bytes(text)
        .map(Size)
        .ok_or_else(|| "write it as 16MiB, 500M or a number of bytes".to_owned())
}

/// Shows the status of the selected StatefulSets.
///
/// # Errors
/// If they cannot be read or are not found, or `--check` fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let mut view = StatusView::new(args, context)?;
    if let Some(path) = &view.args.from {
        return view.show_from_file(path);
    }

    let cluster = Cluster::connect(&context.connect).await?;
    // Other meanings are looked up only after a miss, which saves the usual call a request.
    let missing = match Box::pin(view.show_from_cluster(&cluster)).await {
        Err(failure) if failure.kind == FailureKind::Usage && !view.names.is_empty() => failure,
        result => return result,
    };

    let names = find_all(&view.args.names, context, &cluster).await?;
    if names == view.names {
        return Err(if let [name] = &names[..] {
            look_elsewhere(missing, name, context, &cluster).await
        } else {
            missing
        });
    }
    view.names = names;
    Box::pin(view.show_from_cluster(&cluster)).await
}

/// Whether a first screen is shown while the databases are still being queried.
#[derive(Clone, Copy)]
enum Draft {
    OnTerminal,
    Never,
}

/// One call of `status`.
struct StatusView<'a> {
    args: Args,
    names: Vec<crate::model::WorkloadName>,
    node: Option<NodeName>,
    /// "context prod", once that is known.
    cluster: Option<String>,
    logins: Logins,
    context: &'a Context,
}

impl<'a> StatusView<'a> {
    fn new(args: Args, context: &'a Context) -> Result<Self, Failure> {
        let names = parse_names(&args.names)?;
        if args.from.is_none() {
            context.namespaces.check(&names)?;
        }
        Ok(Self {
            node: args.node.as_deref().map(parse_node),
            args,
            names,
            cluster: None,
            logins: Logins::default(),
            context,
        })
    }

    async fn show_from_cluster(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        if self.args.watch
            && matches!(
                self.args.output,
                Some(Output::Json | Output::Yaml | Output::Prometheus)
            )
        {
            return Box::pin(self.stream(cluster)).await;
        }
        if self.args.watch {
            return Box::pin(self.watch(cluster)).await;
        }
        if self.args.wait {
            return Box::pin(self.wait(cluster)).await;
        }

        self.cluster = Some(cluster.display().clone());
        let collected = Box::pin(self.collect(cluster, Draft::OnTerminal)).await?;
        let incomplete = collected
            .snapshot
            .gap(Resource::StatefulSets)
            .map(ToString::to_string);
        self.show(&collected.snapshot, incomplete.as_slice())
    }

    async fn collect(&self, cluster: &Cluster, draft: Draft) -> Result<Collected, Failure> {
        let request = self.read_request(cluster, self.skip_reason(0).as_deref());
        // A progress line would be drawn into the screen of `--watch`.
        let progress = if self.args.watch {
            Progress::none()
        } else {
            self.context.ui.progress("reading the cluster's objects")
        };
        let report_progress = |message: &str| progress.set(message);
        let collected = read_cluster(
            cluster,
            &request,
            Keep::Nothing,
            (self.context.now)(),
            &report_progress,
        )
        .await;
        self.report_deleted_sets(cluster, &collected).await?;
        let mut collected = collected?;
        collected.snapshot.skip_oversized();
        read_deployments(cluster, &request.scope, Keep::Nothing, &mut collected).await?;

        let sets = collected.snapshot.workloads.iter();
        let members = sets.map(|set| set.replicas).fold(0, u32::saturating_add);
        let skip_reason = self.skip_reason(members);
        let reads_details = skip_reason.is_none();
        let request = self.read_request(cluster, skip_reason.as_deref());

        // JSON has commands, which an unfinished run may block.
        if reads_details || matches!(self.args.output, Some(Output::Json | Output::Yaml)) {
            journal::read_unfinished(
                cluster,
                self.context.namespaces.journal_namespace().as_ref(),
                &mut collected.snapshot,
                self.context.now,
            )
            .await;
        }

        let draft = match draft {
            Draft::OnTerminal => self.draft(&collected.snapshot)?,
            Draft::Never => None,
        };
        self.logins.recall(&mut collected.snapshot);
        let probing = Box::pin(async {
            probe_members(cluster, &request, &mut collected, &report_progress).await;
            self.logins
                .test(cluster, &request, &self.criteria(), &mut collected.snapshot)
                .await;
        });
        match draft {
            None => probing.await,
            Some(draft) => self.context.ui.show_draft_during(&draft, probing).await?,
        }
        if reads_details {
            // Time does not mend the errors of a server that works.
            let diagnostics = if self.args.wait {
                Diagnostics::WithOutput
            } else {
                Diagnostics::WithAllLogs
            };
            read_diagnostics(
                cluster,
                &request.scope,
                &self.criteria(),
                diagnostics,
                Keep::Nothing,
                &mut collected,
            )
            .await?;
        }
        if self.shows_details(&collected.snapshot) {
            review_volume_access(cluster, &mut collected.snapshot).await;
        }
        drop(progress);
        require_any_examined(&collected.snapshot)?;

        let traffic = cluster.traffic();
        self.context.ui.detail(&format!(
            "{} requests, {} bytes received",
            traffic.requests, traffic.bytes
        ));
        Ok(collected)
    }

    /// Reports the StatefulSets that are missing because their recreation was interrupted. Only
    /// then are their journals read.
    async fn report_deleted_sets(
        &self,
        cluster: &Cluster,
        collected: &Result<Collected, ClusterError>,
    ) -> Result<(), Failure> {
        match collected {
            Err(ClusterError::NotFound(_)) => {
                let deleted = self
                    .context
                    .deleted_by_runs(cluster, &self.context.namespaces.scope(cluster))
                    .await;
                if let Some(set) = deleted.iter().find(|set| self.names.contains(&set.name)) {
                    return Err(no_controller(set));
                }
            }
            Ok(Collected { snapshot, .. }) => {
                let orphaned = snapshot
                    .pods
                    .iter()
                    .filter(|pod| pod.meta.owners.is_empty());
                let namespaces: BTreeSet<_> =
                    orphaned.map(|pod| pod.meta.namespace.clone()).collect();
                for namespace in namespaces {
                    let scope = Scope::One(namespace);
                    for set in self.context.deleted_by_runs(cluster, &scope).await {
                        let missing = no_controller(&set);
                        self.context.ui.warn(&text!(
                            "{}; {}",
                            missing.message,
                            Text::join(&missing.hints, "; ")
                        ));
                    }
                }
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// The screen to show while the databases are being queried; `None` if the output is not a
    /// terminal.
    fn draft(&self, snapshot: &Snapshot) -> Result<Option<String>, Failure> {
        let text = matches!(self.args.output, None | Some(Output::Wide));
        if !self.context.ui.is_terminal()
            || !text
            || !self.shows_details(snapshot)
            || self.args.no_headers
        {
            return Ok(None);
        }
        let mut partial = snapshot.clone();
        for resource in [Resource::Usage, Resource::Probes] {
            partial.record_gap(Gap::skipped(resource, "query in progress"));
        }
        Ok(Some(self.render(&partial, &self.context.ui.screen())?.0))
    }

    /// Why no request is sent for single pods and nodes, if that is so for a selection with this
    /// number of members. The list of a cluster needs none, however large that is.
    fn skip_reason(&self, members: u32) -> Option<String> {
        let is_requested = !self.names.is_empty()
            || self.args.probe
            || self.args.check
            || self.args.wait
            || self.node.is_some()
            || self.args.output == Some(Output::Prometheus);
        if is_requested {
            None
        } else if self.context.namespaces.all_namespaces {
            Some("not queried for all namespaces (use --probe)".to_owned())
        } else if self.args.output == Some(Output::Name) {
            Some("not queried for a list of names".to_owned())
        } else if members > MAX_QUERIED_MEMBERS {
            Some(format!(
                "not queried for more than {MAX_QUERIED_MEMBERS} members (use --probe)"
            ))
        } else {
            None
        }
    }

    /// Whether each database gets a screen instead of a line. The only one of a namespace does.
    fn shows_details(&self, snapshot: &Snapshot) -> bool {
        let is_table_wanted = self.args.no_headers
            || self.args.wait
            || self.node.is_some()
            || self.spans_namespaces(snapshot);
        !self.names.is_empty() || !is_table_wanted && snapshot.databases().len() == 1
    }

    /// The line below a list whose databases were not queried. Otherwise its silence would look
    /// like an all-clear.
    fn unqueried_note(&self, snapshot: &Snapshot) -> Option<String> {
        let is_list = matches!(self.args.output, None | Some(Output::Wide))
            && !self.shows_details(snapshot)
            && !snapshot.workloads.is_empty();
        let gap = snapshot.gap(Resource::Probes)?;
        is_list.then(|| format!("databases {}: only their objects were checked", gap.why))
    }

    fn read_request(&self, cluster: &Cluster, skip_reason: Option<&str>) -> ReadRequest {
        ReadRequest {
            scope: if self.node.is_some() {
                self.context.namespaces.widest_scope()
            } else {
                self.context.namespaces.scope(cluster)
            },
            node: self.node.clone(),
            names: self.names.clone(),
            labels: self.args.selector.clone(),
            probe: self.args.probes.probing(skip_reason),
            configuration: Some(Places::Estimated),
            preconditions: false,
            rejected_logins: Some(self.logins.to_skip()),
            usage: skip_reason.is_none() && !self.args.no_usage,
            attachments: false,
            container: self.args.probes.engine.container.clone(),
            engine: self.args.probes.engine.engine.clone(),
            hooks: !self.args.probes.no_hooks,
        }
    }

    fn show_from_file(&self, path: &str) -> Result<(), Failure> {
        let mut contents = archive::read(path, std::io::stdin().lock(), (self.context.now)())?;
        let scope = self.context.namespaces.widest_scope();
        contents
            .snapshot
            .workloads
            .retain(|workload| scope.covers(&workload.meta.namespace));
        group_by_objects(&mut contents.snapshot);
        group_by_links(&mut contents.snapshot, &self.criteria());

        let sets = &contents.snapshot.workloads;
        let existing: Vec<String> = sets
            .iter()
            .map(|workload| workload.meta.name.clone())
            .collect();
        let mut names = self.names.clone();
        for name in &self.names {
            if sets.iter().any(|set| set.is_called(name)) {
                continue;
            }
            let (others, _) = other_meanings(sets, name);
            if others.is_empty() {
                let message = not_found_message(name, &scope, &existing, &contents.snapshot);
                return Err(Failure::new(FailureKind::Usage, message));
            }
            names.extend(others);
        }

        contents
            .snapshot
            .select(|set| names.is_empty() || names.iter().any(|name| set.is_called(name)));
        contents.record_gaps();
        if let Some(node) = &self.node {
            select_on_node(&mut contents.snapshot, node)?;
        }
        contents.snapshot.skip_oversized();
        require_any_examined(&contents.snapshot)?;
        self.show(&contents.snapshot, &contents.problems)
    }

    fn show(&self, snapshot: &Snapshot, problems: &[String]) -> Result<(), Failure> {
        for problem in problems {
            self.context.ui.warn(problem);
        }
        self.warn_of_skipped(snapshot);
        let (text, doubts) = self.render(snapshot, &self.context.ui.screen())?;
        if text.is_empty() {
            self.context.ui.status(&self.nothing_found());
            for hint in pods_only_operator_hints(&snapshot.pods, None) {
                self.context.ui.status(&hint);
            }
        }
        let (Written::All | Written::ReaderGone) = self.context.ui.print(&text)?;

        if let Some(note) = self.unqueried_note(snapshot) {
            self.context.ui.status(&note);
        }
        let deployed = self.deployed_databases(snapshot);
        for database in &deployed {
            if database.at_risk {
                self.context.ui.warn(&database.message);
            } else {
                self.context.ui.status(&database.message);
            }
        }
        if !deployed.is_empty() {
            self.context.ui.status(outside::WAY_OUT);
        }
        // These gaps do not fail the check, and a list does not show their notes.
        if self.args.check && !self.shows_details(snapshot) {
            for gap in snapshot.gaps.iter().filter(|gap| gap.needs_cluster_role()) {
                self.context.ui.status(&format!("not checked: {gap}"));
            }
        }

        let is_well = doubts.is_empty()
            && deployed.iter().all(|database| !database.at_risk)
            && problems.is_empty()
            && snapshot.skipped.is_empty()
            && !snapshot.workloads.is_empty();
        if !self.args.check || is_well {
            return Ok(());
        }
        for doubt in doubts {
            self.context.ui.status(&format!("check failed: {doubt}"));
        }
        Err(Failure::silent(FailureKind::Findings))
    }

    /// The databases in Deployments, unless the user has selected StatefulSets.
    fn deployed_databases(&self, snapshot: &Snapshot) -> Vec<DeploymentReport> {
        if !self.names.is_empty() || self.args.selector.is_some() || self.node.is_some() {
            return Vec::new();
        }
        // A file may have other namespaces.
        let scope = self.context.namespaces.widest_scope();
        deployed_databases(snapshot)
            .iter()
            .filter(|database| scope.covers(&database.deployment.meta.namespace))
            .map(|database| database.report(self.context.ui.flags()))
            .collect()
    }

    fn warn_of_skipped(&self, snapshot: &Snapshot) {
        for skipped in &snapshot.skipped {
            self.context.ui.warn(&skipped.to_string());
        }
    }

    fn nothing_found(&self) -> String {
        let with = match &self.args.selector {
            Some(labels) => format!(" with labels {labels}"),
            None => String::new(),
        };
        match (
            self.context.namespaces.explicit_namespace(),
            self.context.namespaces.all_namespaces,
        ) {
            (_, true) => format!("No StatefulSet{with} in any namespace."),
            (Some(name), false) => format!("No StatefulSet{with} in namespace {name}."),
            (None, false) => {
                format!("No StatefulSet{with} in this namespace; use -A for all namespaces.")
            }
        }
    }

    fn criteria(&self) -> Criteria {
        Criteria {
            max_lag_bytes: self.args.max_lag.0,
            engine: self.args.probes.engine.engine.clone(),
        }
    }

    /// Returns the text, and for each database that fails `--check` the reason.
    fn render(
        &self,
        snapshot: &Snapshot,
        screen: &Screen,
    ) -> Result<(String, Vec<String>), Failure> {
        let criteria = self.criteria();
        let analysis = Analysis::new(snapshot, &criteria);
        let mut doubts = Vec::new();
        let databases = snapshot
            .databases()
            .into_iter()
            .map(|sets| Report::of_sets(analysis.database(&sets).sets));
        let databases = databases.inspect(|reports| {
            if self.args.check {
                doubts.extend(doubt(reports));
            }
        });
        let wide = if self.args.output == Some(Output::Wide) {
            Width::Wide
        } else {
            Width::Default
        };
        let layout = Layout {
            width: wide,
            no_headers: self.args.no_headers,
        };
        let unexpected =
            |error: json::Error| Failure::new(FailureKind::Unexpected, error.to_string());

        if let Some(node) = &self.node
            && matches!(self.args.output, None | Some(Output::Wide))
        {
            // The reports are not shown, but making them collects the doubts.
            databases.for_each(drop);
            return Ok((
                view::drain::members(&self.members_on(snapshot, node), screen),
                doubts,
            ));
        }

        if !self.shows_details(snapshot) && matches!(self.args.output, None | Some(Output::Wide)) {
            let lines: Vec<Line> = databases
                .map(|reports| Line::of(&Report::of_database(&reports)))
                .collect();
            let namespaces = if self.spans_namespaces(snapshot) {
                Namespaces::Shown
            } else {
                Namespaces::Hidden
            };
            let text = if lines.is_empty() {
                String::new()
            } else {
                list::render(&lines, namespaces, layout, screen)
            };
            return Ok((text, doubts));
        }

        let mut reports: Vec<Report> = Vec::new();
        for mut sets in databases {
            advise::check_commands(
                snapshot,
                &criteria,
                self.args.probes.engine.container.as_deref(),
                &mut sets,
            );
            reports.append(&mut sets);
        }
        let deployments = self.deployed_databases(snapshot);
        let text = match self.args.output {
            Some(Output::Json) => {
                json::json(&reports, &deployments, snapshot.taken_at, &screen.flags)
                    .map_err(unexpected)?
            }
            Some(Output::Yaml) => {
                json::yaml(&reports, &deployments, snapshot.taken_at, &screen.flags)
                    .map_err(unexpected)?
            }
            Some(Output::Prometheus) => {
                view::prometheus::metrics(&reports, &deployments, snapshot.taken_at)
            }
            Some(Output::Name) => json::names(&reports),
            Some(Output::Wide) | None => {
                let screens: Vec<String> = Report::by_database(&reports)
                    .map(|sets| status::render(sets, layout, screen))
                    .collect();
                screens.join("\n")
            }
        };
        Ok((text, doubts))
    }

    fn situation<'s>(&'s self, snapshot: &'s Snapshot, set: &Workload) -> Option<Situation<'s>> {
        Situation::new(
            snapshot,
            &set.meta.uid,
            self.args.probes.engine.container.as_deref(),
            &self.criteria(),
        )
    }

    /// The members on a node, as `drain` shows them.
    fn members_on(&self, snapshot: &Snapshot, node: &NodeName) -> view::drain::Outline {
        let request = Drain {
            node: node.clone(),
            for_good: false,
            overrides: Overrides::default(),
        };
        let database = |sets: Vec<&Workload>| {
            let namespace = sets[0].meta.namespace.clone();
            let name = sets[0].database_name().to_owned();
            let members = departures(&self.situation(snapshot, sets[0])?, &request);
            Some(view::drain::Database {
                namespace,
                name,
                members,
                plans: Vec::new(),
            })
        };
        let databases = snapshot
            .databases()
            .into_iter()
            .filter_map(database)
            .collect();
        view::drain::Outline {
            node: node.clone(),
            cluster: self.cluster.clone(),
            namespace: None,
            for_good: false,
            databases,
        }
    }

    fn spans_namespaces(&self, snapshot: &Snapshot) -> bool {
        let all = match &self.args.from {
            Some(_) => self.context.namespaces.widest_scope() == Scope::All,
            None => self.context.namespaces.all_namespaces,
        };
        all && !snapshot.workloads.is_empty()
    }

    /// Updates the output until interrupted.
    async fn watch(&self, cluster: &Cluster) -> Result<(), Failure> {
        // One listener for all rounds: a new one per round would miss a signal in between.
        let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
        let mut redraw = self.context.ui.redraw();
        let mut last = None;
        loop {
            let round = async {
                let stamp = self.stamp();
                let mut collecting = std::pin::pin!(self.collect(cluster, Draft::Never));
                let collected = loop {
                    let waited = tokio::time::timeout(WATCH_STALE_AFTER, &mut collecting).await;
                    if let Ok(collected) = waited {
                        break collected;
                    }
                    // Only a terminal can be redrawn; in a pipe, each screen follows the one
                    // before.
                    if let Some(last) = &last
                        && self.context.ui.is_terminal()
                    {
                        let (Written::All | Written::ReaderGone) =
                            redraw.draw(&stale_screen("no response yet", last), &self.stamp())?;
                    }
                };
                let screen = self.render_watch_screen(collected, &stamp, &mut last)?;
                let written = redraw.draw(&screen, &stamp)?;
                tokio::time::sleep(WATCH_INTERVAL).await;
                Ok::<_, Failure>(written)
            };
            tokio::select! {
                written = round => if written? == Written::ReaderGone {
                    return Ok(());
                },
                _ = &mut interrupted => return Err(Failure::silent(FailureKind::Interrupted)),
            }
        }
    }

    fn stamp(&self) -> String {
        (self.context.now)()
            .to_zoned(jiff::tz::TimeZone::system())
            .strftime("%H:%M:%S")
            .to_string()
    }

    /// One screen of `--watch`. An API error is shown above the last state and does not end the
    /// command. Only an error in the first round does: a wrong name or a missing permission would
    /// never go away.
    fn render_watch_screen(
        &self,
        collected: Result<Collected, Failure>,
        stamp: &str,
        last: &mut Option<LastScreen>,
    ) -> Result<String, Failure> {
        match (collected, &last) {
            (Ok(mut collected), _) => {
                let mut first_usage = last.take().map(|last| last.first_usage).unwrap_or_default();
                for usage in &mut collected.snapshot.usage {
                    match first_usage.iter().find(|first| {
                        first.namespace == usage.namespace && first.claim == usage.claim
                    }) {
                        Some(first) => usage.seconds_until_full = usage.extrapolate(first),
                        None => first_usage.push(usage.clone()),
                    }
                }

                let (text, _) = self.render(&collected.snapshot, &self.context.ui.screen())?;
                let mut text = if text.is_empty() {
                    format!("{}\n", self.nothing_found())
                } else {
                    text
                };
                if matches!(self.args.output, None | Some(Output::Wide)) {
                    // The next screen would overwrite a warning on standard error.
                    for skipped in &collected.snapshot.skipped {
                        text.extend(["warning: ", &skipped.to_string(), "\n"]);
                    }
                    if let Some(note) = self.unqueried_note(&collected.snapshot) {
                        text.extend([&note, "\n"]);
                    }
                    for database in self.deployed_databases(&collected.snapshot) {
                        let label = if database.at_risk { "warning: " } else { "" };
                        text.extend([label, &view::text::clean(&database.message), "\n"]);
                    }
                } else {
                    self.warn_of_skipped(&collected.snapshot);
                }
                *last = Some(LastScreen {
                    at: stamp.to_owned(),
                    text: text.clone(),
                    first_usage,
                });
                Ok(text)
            }
            (Err(failure), None) => Err(failure),
            (Err(failure), Some(last)) => Ok(stale_screen(
                &text!("error: {} (retrying)", failure.message).render(self.context.ui.flags()),
                last,
            )),
        }
    }
}

/// Fails if all selected databases are too large, which must not look as if there were none.
fn require_any_examined(snapshot: &Snapshot) -> Result<(), Failure> {
    if let Some(skipped) = snapshot.skipped.first()
        && snapshot.workloads.is_empty()
    {
        return Err(Failure::new(FailureKind::Unreachable, skipped.to_string()));
    }
    Ok(())
}

/// Why a database fails `--check`, with its name.
fn doubt(reports: &[Report]) -> Option<String> {
    let report = Report::of_database(reports);
    Some(format!(
        "{} in {}: {}",
        report.head.database_subject(),
        report.head.namespace,
        report.doubt()?
    ))
}

/// The last screen of `--watch`, and its time.
struct LastScreen {
    at: String,
    text: String,
    /// The first measurement of each volume, from which its growth is extrapolated.
    first_usage: Vec<VolumeUsage>,
}

/// Prefixes the last screen with the reason why it is stale.
fn stale_screen(why: &str, last: &LastScreen) -> String {
    format!("{why}\nlast state, from {}:\n\n{}", last.at, last.text)
}
