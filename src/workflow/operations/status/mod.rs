//! `status`: shows StatefulSets, what is wrong with them, and which pods are safe to stop.

mod collect;
mod screens;
mod wait;
mod watch;

use std::time::Duration;

use crate::analyze::{Criteria, group_by_links, group_by_objects};
use crate::archive;
use crate::cluster::{Cluster, Scope};
use crate::collect::{Logins, not_found_message, read_claims_in_use, select_on_node};
use crate::failure::{Failure, FailureKind};
use crate::model::{Namespace, NodeName, Resource, Snapshot, WorkloadName};
use crate::workflow::context::Context;
use crate::workflow::settings::Queries;
use crate::workflow::target::{Name, Wanted, find_all, require_one_namespace};

/// Each field is the flag of that name.
#[expect(clippy::struct_excessive_bools, reason = "each is a separate flag")]
pub(crate) struct Request {
    pub(crate) names: Vec<Name>,
    pub(crate) selector: Option<String>,
    pub(crate) node: Option<NodeName>,
    pub(crate) from: Option<String>,
    pub(crate) output: Option<Output>,
    pub(crate) watch: bool,
    pub(crate) probe: bool,
    pub(crate) no_usage: bool,
    pub(crate) queries: Queries,
    pub(crate) check: bool,
    pub(crate) wait: bool,
    pub(crate) timeout: Duration,
    pub(crate) no_headers: bool,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Wide,
    Json,
    Yaml,
    Name,
    Prometheus,
}

pub(crate) async fn run(request: Request, context: &Context) -> Result<(), Failure> {
    let mut view = StatusView {
        names: request.names.iter().map(|name| name.name.clone()).collect(),
        request,
        cluster: None,
        namespace: None,
        logins: Logins::default(),
        context,
    };
    if let Some(path) = &view.request.from {
        return view.show_from_file(path);
    }
    require_one_namespace(&view.request.names, context)?;

    // Other meanings are looked up only after a miss, which saves the usual call a request.
    let cluster = Cluster::connect(&context.connect).await?;
    let mut missing = None;
    if !view.request.names.iter().any(Name::is_member) {
        match Box::pin(view.show_from_cluster(&cluster)).await {
            Err(failure) if failure.kind == FailureKind::Usage && !view.names.is_empty() => {
                missing = Some(failure);
            }
            result => return result,
        }
    }
    let names = Box::pin(find_all(&view.request.names, context, &cluster)).await?;
    if let Some(missing) = missing
        && names == view.names
    {
        return Err(missing);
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
    request: Request,
    /// The databases that the names of the request mean.
    names: Vec<WorkloadName>,
    /// "context prod", once that is known.
    cluster: Option<String>,
    /// The only namespace that was read from it.
    namespace: Option<Namespace>,
    logins: Logins,
    context: &'a Context,
}

impl StatusView<'_> {
    async fn show_from_cluster(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        if self.request.watch
            && matches!(
                self.request.output,
                Some(Output::Json | Output::Yaml | Output::Prometheus)
            )
        {
            return Box::pin(self.stream(cluster)).await;
        }
        if self.request.watch {
            return Box::pin(self.watch(cluster)).await;
        }
        if self.request.wait {
            return Box::pin(self.wait(cluster)).await;
        }

        self.cluster = Some(cluster.display().clone());
        self.namespace = self.context.namespaces.one(cluster).ok();
        let mut collected = Box::pin(self.collect(cluster, Draft::OnTerminal)).await?;
        let snapshot = &mut collected.snapshot;
        let lists_volumes = self.is_overview() && snapshot.skipped.is_empty();
        if lists_volumes && matches!(self.request.output, Some(Output::Json | Output::Yaml)) {
            Box::pin(read_claims_in_use(cluster, snapshot)).await;
        }
        let incomplete = snapshot
            .gap(Resource::StatefulSets)
            .map(ToString::to_string);
        let shown = self.show(snapshot, incomplete.as_slice());
        // A screen does not wait for that list, which needs all other pods.
        if lists_volumes && matches!(self.request.output, None | Some(Output::Wide)) {
            Box::pin(read_claims_in_use(cluster, snapshot)).await;
            self.show_other_volumes(snapshot);
        }
        shown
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
        let mut names = Vec::new();
        for name in &self.request.names {
            let (databases, _) = name.meaning(sets, Wanted::Database)?;
            if databases.is_empty() {
                let message = not_found_message(&name.name, &scope, &existing, &contents.snapshot);
                return Err(Failure::new(FailureKind::Usage, message));
            }
            names.extend(databases);
        }

        contents
            .snapshot
            .select(|set| names.is_empty() || names.iter().any(|name| set.is_called(name)));
        contents.record_gaps();
        if let Some(node) = &self.request.node {
            select_on_node(&mut contents.snapshot, node)?;
        }
        contents.snapshot.skip_oversized();
        require_any_examined(&contents.snapshot)?;
        self.show(&contents.snapshot, &contents.problems)
    }

    /// Whether each database gets a screen instead of a line. The only one of a namespace does.
    fn shows_details(&self, snapshot: &Snapshot) -> bool {
        let is_table_wanted = self.request.no_headers
            || self.request.wait
            || self.request.node.is_some()
            || self.spans_namespaces(snapshot);
        !self.names.is_empty() || !is_table_wanted && snapshot.databases().len() == 1
    }

    fn spans_namespaces(&self, snapshot: &Snapshot) -> bool {
        let all = match &self.request.from {
            Some(_) => self.context.namespaces.widest_scope() == Scope::All,
            None => self.context.namespaces.is_all,
        };
        all && !snapshot.workloads.is_empty()
    }

    fn criteria(&self) -> Criteria {
        self.request.queries.criteria()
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
