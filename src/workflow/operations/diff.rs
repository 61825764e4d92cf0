//! `diff`: shows what manifests would do to the running databases.

use itertools::Itertools;

use crate::analyze::diff::{self, Input, SetDiff};
use crate::analyze::{Criteria, group_by_links, group_by_objects};
use crate::archive::{self, Documents};
use crate::cluster::{Cluster, Scope};
use crate::collect::{
    Keep, ReadRequest, probe_members, read_cluster, read_deployments, read_specs,
};
use crate::failure::{Failure, FailureKind};
use crate::model::{Manifests, Namespace, Resource, SetSpecs, Snapshot};
use crate::phrase::{few, text};
use crate::terminal::Written;
use crate::view::diff::DiffList;
use crate::view::{self, json};
use crate::workflow::context::Context;
use crate::workflow::hints::RBAC_HINT;
use crate::workflow::manifests::{ManifestFiles, decode_manifests};
use crate::workflow::settings::{Format, Queries};
use crate::{journal, suggestions, wire};

/// Without these, an object that is not found may exist.
const REQUIRED: [Resource; 4] = [
    Resource::StatefulSets,
    Resource::Pods,
    Resource::Claims,
    Resource::Services,
];

const NOT_COMPARED: &str =
    "not compared: Secrets and ConfigMaps, such as a new password, and objects without data";

pub(crate) struct Request {
    pub(crate) manifests: ManifestFiles,
    /// A file in place of the cluster.
    pub(crate) from: Option<String>,
    pub(crate) output: Option<Format>,
    pub(crate) queries: Queries,
}

/// The manifests, and the state of their namespace.
pub(super) struct Compared {
    namespace: Namespace,
    manifests: Manifests,
    snapshot: Snapshot,
    specs: SetSpecs,
    is_report: bool,
    /// The StatefulSets that the manifests do not concern.
    others: Vec<String>,
}

/// Shows what the manifests would do.
pub(crate) async fn run(args: &Request, context: &Context) -> Result<(), Failure> {
    if args.manifests.uses_stdin() && args.from.as_deref() == Some("-") {
        let message = "only one of -f and --from can be standard input";
        return Err(Failure::new(FailureKind::Usage, message));
    }
    let documents = args.manifests.read(&context.ui)?;
    let criteria = &args.queries.criteria();
    let compared = if let Some(path) = &args.from {
        read_file(path, documents, criteria, context)?
    } else {
        let cluster = &Cluster::connect(&context.connect).await?;
        let (namespace, manifests) =
            decode_manifests(context, documents, cluster.default_namespace())?;
        let request = &args.queries.request(Scope::One(namespace.clone()), None);
        Box::pin(Compared::read(
            cluster, request, namespace, manifests, context,
        ))
        .await?
    };

    let container = args.queries.container.as_deref();
    let diffs = compared.diffs(&args.manifests, criteria, container);
    print(&diffs, args.output, context)?;
    explain_gaps(&compared, &diffs, context);
    if !diff::is_safe(&diffs) {
        return Err(Failure::silent(FailureKind::Findings));
    }
    Ok(())
}

impl Compared {
    /// Reads the databases that the manifests concern.
    pub(super) async fn read(
        cluster: &Cluster,
        request: &ReadRequest,
        namespace: Namespace,
        manifests: Manifests,
        context: &Context,
    ) -> Result<Self, Failure> {
        let progress = context.ui.progress("reading the cluster's objects");
        let report_progress = |message: &str| progress.set(message);
        let now = (context.now)();
        let mut collected =
            read_cluster(cluster, request, Keep::Nothing, now, &report_progress).await?;
        if let Some(gap) = REQUIRED.iter().find_map(|one| collected.snapshot.gap(*one)) {
            return Err(Failure::new(FailureKind::Unreachable, gap.to_string()).hint(RBAC_HINT));
        }

        read_deployments(cluster, &request.scope, Keep::Nothing, &mut collected).await?;
        let others = select(&mut collected.snapshot, &manifests)?;
        let journals = context.namespaces.of_journals.clone();
        journal::read_unfinished(
            cluster,
            journals.as_ref(),
            &mut collected.snapshot,
            context.now,
        )
        .await;
        probe_members(cluster, request, &mut collected, &report_progress).await;
        Ok(Self {
            specs: read_specs(cluster, &namespace).await?,
            namespace,
            manifests,
            snapshot: collected.snapshot,
            is_report: false,
            others,
        })
    }

    pub(super) fn diffs(
        &self,
        source: &ManifestFiles,
        criteria: &Criteria,
        container: Option<&str>,
    ) -> Vec<SetDiff> {
        let input = &Input {
            manifests: &self.manifests,
            snapshot: &self.snapshot,
            specs: &self.specs,
            is_report: self.is_report,
            source: &source.flags(),
            criteria,
        };
        let mut diffs = diff::diff(input);
        suggestions::check_predictions(input, container, &mut diffs);
        diffs
    }
}

fn read_file(
    path: &str,
    documents: Documents,
    criteria: &Criteria,
    context: &Context,
) -> Result<Compared, Failure> {
    let mut contents = archive::read_with_specs(path, std::io::stdin().lock(), (context.now)())?;
    for problem in &contents.problems {
        context.ui.warn(problem);
    }
    let sets = contents.snapshot.workloads.iter();
    let only = sets
        .map(|set| set.meta.namespace.as_str())
        .all_equal_value();
    let (namespace, mut manifests) =
        decode_manifests(context, documents, only.unwrap_or("default"))?;
    if contents.is_own {
        for spec in manifests.specs.values_mut() {
            let set = serde_json::json!({"spec": spec.0});
            spec.0 = wire::scrub::<wire::StatefulSet>(set)["spec"].take();
        }
    }

    let snapshot = &mut contents.snapshot;
    snapshot
        .workloads
        .retain(|set| set.meta.namespace == namespace);
    snapshot
        .services
        .retain(|one| one.meta.namespace == namespace);
    snapshot
        .claims
        .retain(|one| one.meta.namespace == namespace);
    snapshot.pdbs.retain(|one| one.meta.namespace == namespace);
    if let Some(deployments) = &mut snapshot.deployments {
        deployments.retain(|one| one.meta.namespace == namespace);
    }
    group_by_objects(snapshot);
    group_by_links(snapshot, criteria);
    let others = select(snapshot, &manifests)?;
    contents.record_gaps();
    Ok(Compared {
        namespace,
        manifests,
        snapshot: contents.snapshot,
        specs: contents.specs,
        is_report: contents.is_own,
        others,
    })
}

/// Keeps the databases that the manifests concern, and returns the names of the other StatefulSets.
fn select(snapshot: &mut Snapshot, manifests: &Manifests) -> Result<Vec<String>, Failure> {
    let sets = snapshot.workloads.iter();
    let concerned = sets.filter(|set| diff::concerns(manifests, snapshot, set));
    let concerned: Vec<_> = concerned.map(|set| set.meta.name.clone()).collect();
    let others = snapshot.select(|set| concerned.contains(&set.meta.name));
    snapshot.skip_oversized();
    if let Some(skipped) = snapshot.skipped.first() {
        return Err(Failure::new(FailureKind::Unreachable, skipped.to_string()));
    }
    Ok(others.into_iter().map(|set| set.meta.name).collect())
}

fn print(diffs: &[SetDiff], output: Option<Format>, context: &Context) -> Result<(), Failure> {
    let text = if let Some(format) = output {
        let list = DiffList::new(diffs);
        let document = match format {
            Format::Json | Format::Wide => json::document(&list, context.ui.flags()),
            Format::Yaml => json::yaml_document(&list, context.ui.flags()),
        };
        document.map_err(|error| Failure::new(FailureKind::Unexpected, error.to_string()))?
    } else {
        view::diff::diffs(diffs, &context.ui.screen())
    };
    let (Written::All | Written::ReaderGone) = context.ui.print(&text)?;
    Ok(())
}

/// Says what was not compared, so that silence is not taken for safety.
fn explain_gaps(compared: &Compared, diffs: &[SetDiff], context: &Context) {
    let Compared {
        namespace,
        snapshot,
        others,
        ..
    } = compared;
    let read = REQUIRED.iter().chain([&Resource::Deployments]);
    for gap in read.filter_map(|one| snapshot.gap(*one)) {
        context.ui.warn(&gap.to_string());
    }
    if diffs.iter().any(|diff| diff.exists) {
        context.ui.status(NOT_COMPARED);
        return;
    }
    let message =
        text!("nothing was compared: the manifests change no database of namespace {namespace}");
    if others.is_empty() {
        context.ui.warn(&message);
    } else {
        let hint = "check the name of the release";
        context
            .ui
            .warn(&text!("{}, which has {}: {hint}", message, few(others)));
    }
}
