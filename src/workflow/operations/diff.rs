//! `diff`: shows what manifests would do to the running databases.

use std::collections::BTreeMap;

use itertools::Itertools;

use crate::analyze::diff::{self, Deletions, Input, SetDiff};
use crate::analyze::{Criteria, group_by_links, group_by_objects};
use crate::archive::{self, Documents};
use crate::cluster::{Cluster, ClusterError, Scope};
use crate::collect::{
    Keep, ReadRequest, probe_members, read_cluster, read_deployments, read_whole_objects,
    try_results,
};
use crate::failure::{Failure, FailureKind};
use crate::model::{Applied, Manifests, Namespace, RawObjects, Resource, SetSpec, Snapshot};
use crate::phrase::{count, few, text};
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

pub(crate) struct Request {
    pub(crate) manifests: ManifestFiles,
    /// A file in place of the cluster.
    pub(crate) from: Option<String>,
    pub(crate) is_whole_release: bool,
    pub(crate) output: Option<Format>,
    pub(crate) queries: Queries,
}

/// The manifests, and the state of their namespace.
pub(super) struct Compared {
    namespace: Namespace,
    manifests: Manifests,
    snapshot: Snapshot,
    /// What becomes of each object of the manifests that exists.
    applied: BTreeMap<(String, String), Applied>,
    /// Why the API server has not seen all results.
    unvalidated: Option<String>,
    deletions: Deletions,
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
    let mut documents = args.manifests.read(&context.ui)?;
    if args.is_whole_release {
        documents.declare_whole_release();
    }
    let criteria = &args.queries.criteria();
    let compared = if let Some(path) = &args.from {
        read_file(path, documents, criteria, context)?
    } else {
        let cluster = &Cluster::connect(&context.connect).await?;
        let (namespace, manifests) =
            decode_manifests(context, documents, cluster.default_namespace())?;
        let request = &args.queries.request(Scope::One(namespace.clone()), None);
        let read = Compared::read(cluster, request, namespace, manifests, context);
        let mut compared = Box::pin(read).await?;
        let error = try_results(cluster, &compared.namespace, &mut compared.applied).await;
        compared.unvalidated = error.as_ref().map(ClusterError::to_string);
        compared
    };

    let container = args.queries.container.as_deref();
    let diffs = compared.diffs(&args.manifests, criteria, container);
    print(&compared, &diffs, args.output, context)?;
    explain_gaps(&compared, &diffs, context);
    if !diff::is_safe(&diffs, &compared.deletions) {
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
        let deletions = Deletions::of(&manifests, &collected.snapshot);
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
        let objects = read_whole_objects(cluster, &namespace, &manifests.raw).await?;
        Ok(Self {
            applied: apply(&objects, &manifests),
            unvalidated: None,
            deletions,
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
        let mut objects = self.manifests.raw.clone();
        let results = self.applied.iter();
        objects.extend(results.map(|(key, one)| (key.clone(), one.after.clone())));
        let mut results = archive::manifests_of(objects, self.manifests.sources.clone());

        let mut applied = self.applied.clone();
        let mut specs = BTreeMap::new();
        for ((kind, name), one) in &mut applied {
            // Only what a report has can be compared with it.
            if self.is_report {
                one.after = wire::scrub_any(one.after.take());
            }
            if kind == "StatefulSet" {
                let [before, after] = [&one.before, &one.after].map(|set| set["spec"].clone());
                specs.insert((self.namespace.clone(), name.clone()), SetSpec(before));
                results.specs.insert(name.clone(), SetSpec(after));
            }
        }

        let input = &Input {
            manifests: &results,
            written: &self.manifests,
            applied: &applied,
            snapshot: &self.snapshot,
            specs: &specs,
            is_report: self.is_report,
            source: &source.flags(),
            criteria,
        };
        let mut diffs = diff::diff(input);
        suggestions::check_predictions(input, container, &mut diffs);
        diffs
    }
}

fn apply(existing: &RawObjects, manifests: &Manifests) -> BTreeMap<(String, String), Applied> {
    let results = existing.iter().filter_map(|(key, object)| {
        Some((key.clone(), Applied::new(object, manifests.raw.get(key)?)))
    });
    results.collect()
}

fn read_file(
    path: &str,
    documents: Documents,
    criteria: &Criteria,
    context: &Context,
) -> Result<Compared, Failure> {
    let mut contents = archive::read_with_objects(path, std::io::stdin().lock(), (context.now)())?;
    for problem in &contents.problems {
        context.ui.warn(problem);
    }
    let sets = contents.snapshot.workloads.iter();
    let only = sets
        .map(|set| set.meta.namespace.as_str())
        .all_equal_value();
    let (namespace, manifests) = decode_manifests(context, documents, only.unwrap_or("default"))?;
    let objects = contents.objects.remove(&namespace).unwrap_or_default();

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
    let deletions = Deletions::of(&manifests, snapshot);
    let others = select(snapshot, &manifests)?;
    contents.record_gaps();
    Ok(Compared {
        applied: apply(&objects, &manifests),
        unvalidated: Some("--from has no API server".to_owned()),
        deletions,
        namespace,
        manifests,
        snapshot: contents.snapshot,
        is_report: contents.is_own,
        others,
    })
}

/// Keeps the databases that the manifests concern, and returns the names of the other StatefulSets.
fn select(snapshot: &mut Snapshot, manifests: &Manifests) -> Result<Vec<String>, Failure> {
    let concerned = diff::concerned(manifests, snapshot);
    let others = snapshot.select(|set| concerned.contains(&set.meta.name));
    snapshot.skip_oversized();
    if let Some(skipped) = snapshot.skipped.first() {
        return Err(Failure::new(FailureKind::Unreachable, skipped.to_string()));
    }
    Ok(others.into_iter().map(|set| set.meta.name).collect())
}

fn print(
    compared: &Compared,
    diffs: &[SetDiff],
    output: Option<Format>,
    context: &Context,
) -> Result<(), Failure> {
    let text = if let Some(format) = output {
        let list = DiffList::new(
            diffs,
            &compared.manifests.sources.files,
            &compared.deletions,
        );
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
    describe_input(compared, context);
    if diffs.iter().any(|diff| diff.exists) {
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

/// Names the files, and what was done with their objects.
fn describe_input(compared: &Compared, context: &Context) {
    let (ui, sources) = (&context.ui, &compared.manifests.sources);
    let mut read = format!(
        "read {} from {}",
        count(sources.objects, "object"),
        few(&sources.files)
    );
    if !sources.left_out.is_empty() {
        let kinds = sources.left_out.iter();
        let mut kinds = kinds.map(|(kind, number)| format!("{kind} ({number})"));
        read = format!("{read}; not compared: {}", kinds.join(", "));
    }
    ui.status(&read);
    if let Some(why) = &compared.unvalidated {
        ui.status(&format!(
            "no dry run has shown what else is rejected: {why}"
        ));
    }

    let deletions = &compared.deletions;
    let missing = &deletions.not_in_manifests;
    if deletions.checked {
        ui.status("deletions were checked: the manifests count as a whole Helm release");
    } else if missing.is_empty() {
        ui.status("deletions were not checked: the manifests may be a part of a release");
    } else {
        let message = format!(
            "deletions were not checked: if the manifests are the whole release, Helm DELETES {}; \
             --whole-release shows what follows from that",
            few(missing)
        );
        ui.warn(&message);
    }
}
