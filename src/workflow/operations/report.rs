//! `report`: saves everything that `status` reads to one file, without secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::analyze::facts::poolers::poolers;
use crate::analyze::facts::surroundings::around;
use crate::analyze::report::Report;
use crate::analyze::{AnalysedDatabase, Analysis, Criteria};
use crate::cluster::{Cluster, Scope};
use crate::collect::{
    Collected, Diagnostics, Keep, Logins, ReadRequest, RejectedLogins, probe_members, read_cluster,
    read_deployments, read_diagnostics,
};
use crate::engine_api::Places;
use crate::failure::{Failure, FailureKind};
use crate::model::{Finding, Gap, ProbeOutput, Resource, Snapshot, Workload};
use crate::terminal::Written;
use crate::workflow::context::Context;
use crate::workflow::settings::Queries;
use crate::workflow::target::{Name, find_all, require_one_namespace};
use crate::{archive, engines, journal, suggestions};

pub(crate) struct Request {
    pub(crate) names: Vec<Name>,
    pub(crate) file: Option<PathBuf>,
    pub(crate) logs: bool,
    /// Whether the file is overwritten without a question.
    pub(crate) yes: bool,
    pub(crate) queries: Queries,
}

/// Saves a snapshot.
pub(crate) async fn run(args: Request, context: &Context) -> Result<(), Failure> {
    require_one_namespace(&args.names, context)?;
    if let Some(file) = &args.file {
        allow_overwriting(file, args.yes, context)?;
    }

    let cluster = Cluster::connect(&context.connect).await?;
    let names = find_all(&args.names, context, &cluster).await?;
    let scope = context.namespaces.scope(&cluster);
    let request = ReadRequest {
        configuration: Some(Places::Estimated),
        rejected_logins: Some(RejectedLogins::default()),
        names,
        usage: true,
        ..args.queries.request(scope.clone(), None)
    };

    let progress = context.ui.progress("connecting");
    let report_progress = |message: &str| progress.set(message);
    let mut collected = read_cluster(
        &cluster,
        &request,
        Keep::Objects,
        (context.now)(),
        &report_progress,
    )
    .await?;
    read_deployments(&cluster, &scope, Keep::Objects, &mut collected).await?;
    let journals = context.namespaces.of_journals.clone();
    journal::read_unfinished(
        &cluster,
        journals.as_ref(),
        &mut collected.snapshot,
        context.now,
    )
    .await;
    probe_members(&cluster, &request, &mut collected, &report_progress).await;
    let diagnostics = if args.logs {
        Diagnostics::WithAllLogs
    } else {
        Diagnostics::Objects
    };
    let criteria = args.queries.criteria();
    Logins::default()
        .test(&cluster, &request, &criteria, &mut collected.snapshot)
        .await;
    read_diagnostics(
        &cluster,
        &scope,
        &criteria,
        diagnostics,
        Keep::Objects,
        &mut collected,
    )
    .await?;
    drop(progress);

    let Collected {
        mut snapshot,
        mut objects,
        ..
    } = collected;
    if let Some(gap) = snapshot.gap(Resource::StatefulSets) {
        context.ui.warn(&gap.to_string());
    }
    for skipped in &snapshot.skipped {
        context.ui.warn(&skipped.to_string());
    }
    if !args.logs {
        // The reason for which a run has stopped may repeat the error or the log of a server.
        for run in snapshot.runs.iter_mut().flatten() {
            run.reason = None;
        }
    }
    drop_unrelated_logs(&mut snapshot, &criteria);
    snapshot.probes = redacted_probes(&snapshot, &request, &criteria);
    objects.retain(|object| is_related(object, &snapshot, &scope));
    let contents = describe_contents(&objects, snapshot.probes.len());
    if snapshot.has_read(Resource::Attachments) {
        let why = "the snapshot has only those of its volumes";
        snapshot.record_gap(Gap::skipped(Resource::Attachments, why));
    }

    let text = archive::write(&snapshot, objects).map_err(|error| {
        Failure::new(
            FailureKind::Unexpected,
            format!("cannot write the snapshot: {error}"),
        )
    })?;
    match &args.file {
        None => {
            let (Written::All | Written::ReaderGone) = context.ui.print(&text)?;
        }
        Some(file) => {
            write_private(file, &text).map_err(|error| {
                Failure::new(
                    FailureKind::Unexpected,
                    format!("cannot write {}: {error}", file.display()),
                )
            })?;
            let sets = crate::phrase::count(snapshot.workloads.len(), "StatefulSet");
            context.ui.status(&format!(
                "Saved {sets} and related objects to {}.",
                file.display()
            ));
        }
    }

    context.ui.status(&contents);
    context.ui.status(if args.logs {
        "It may have output of containers (--logs): check it for secrets before you share it."
    } else {
        "It has names, labels, images, IP addresses and messages of Kubernetes controllers. It has \
         no Secrets, values of variables, commands, output of containers or error messages of \
         databases."
    });
    Ok(())
}

/// Keeps a log only if a finding is about its pod, or quotes that. The others were read in search
/// of a cause, and have statements and rows of the clients.
fn drop_unrelated_logs(snapshot: &mut Snapshot, criteria: &Criteria) {
    if snapshot.logs.is_empty() {
        return;
    }
    let analysis = Analysis::new(snapshot, criteria);
    let mut with_problem = BTreeSet::new();
    for sets in snapshot.databases() {
        let database = analysis.database(&sets);
        for pod in snapshot.pods_of(&sets) {
            let name = pod.name();
            let is_about_pod = |finding: &Finding| {
                (finding.is_acute() && finding.subject.is_pod(&name))
                    || finding.quotes.iter().any(|quote| quote.pod == name)
            };
            let mut findings = database.sets.iter().flat_map(|set| &set.findings);
            if findings.any(is_about_pod) {
                with_problem.insert(pod.meta.uid.clone());
            }
        }
    }
    snapshot
        .logs
        .retain(|log| with_problem.contains(&log.pod_uid));
}

/// The output of the probes, reduced to what `status` reads. That includes what it needs to plan
/// the commands that it suggests.
fn redacted_probes(
    snapshot: &Snapshot,
    request: &ReadRequest,
    criteria: &Criteria,
) -> Vec<ProbeOutput> {
    let of_database = |sets: Vec<&Workload>| {
        let pods = snapshot.pods_of(&sets);
        let poolers = poolers(snapshot, &sets);
        let is_own = |output: &&ProbeOutput| {
            pods.iter()
                .copied()
                .chain(poolers.iter().map(|pooler| pooler.pod))
                .any(|pod| output.pod_uid == pod.meta.uid)
        };
        let outputs = snapshot.probes.iter().filter(is_own);
        let mut database = around(snapshot, &sets[0].meta.uid);
        engines::redact(outputs.cloned().collect(), |outputs| {
            database.probes = outputs;
            let AnalysedDatabase { sets, topology } =
                Analysis::new(&database, criteria).database(&sets);
            let mut reports = Report::of_sets(sets);
            suggestions::check_commands(
                &database,
                criteria,
                request.container.as_deref(),
                &mut reports,
            );
            (reports, topology)
        })
    };
    snapshot
        .databases()
        .into_iter()
        .flat_map(of_database)
        .collect()
}

fn describe_contents(objects: &[Value], answers: usize) -> String {
    let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
    for object in objects {
        *kinds
            .entry(object["kind"].as_str().unwrap_or_default())
            .or_default() += 1;
    }
    let kinds: Vec<String> = kinds
        .iter()
        .map(|(kind, number)| format!("{number} {kind}"))
        .collect();
    format!(
        "The snapshot contains {}, and {} of databases.",
        kinds.join(", "),
        crate::phrase::count(answers, "answer")
    )
}

/// Replaces a file or a link by a file that only its owner can read. A change of the mode would not
/// be enough: another user may own the old file, or have it open.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    let mut options = std::fs::OpenOptions::new();
    options.write(true);
    if is_device(path)? {
        return options.open(path)?.write_all(text.as_bytes());
    }

    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let random = RandomState::new().hash_one(());
    let temporary = path.with_file_name(format!(".kubectl-stateful-{random:016x}"));
    let written = options
        .create_new(true)
        .open(&temporary)?
        .write_all(text.as_bytes());
    let replaced = written.and_then(|()| std::fs::rename(&temporary, path));
    if replaced.is_err() {
        // The first error is the one to report.
        let _ = std::fs::remove_file(&temporary);
    }
    replaced
}

/// Whether a path is like `/dev/null` or `/dev/stdout`, which root must not replace. Its directory
/// decides, because another user can put a pipe or a link to one into `/tmp`.
fn is_device(path: &Path) -> std::io::Result<bool> {
    let mut directory = std::path::absolute(path)?;
    directory.pop();
    Ok(["/dev", "/dev/fd", "/proc/self/fd"]
        .map(Path::new)
        .contains(&directory.as_path()))
}

fn allow_overwriting(file: &Path, yes: bool, context: &Context) -> Result<(), Failure> {
    let exists = file.try_exists().map_err(|error| {
        Failure::new(
            FailureKind::Usage,
            format!("cannot access {}: {error}", file.display()),
        )
    })?;
    let is_taken = exists || file.is_symlink();
    if !is_taken || yes {
        return Ok(());
    }
    if !context.ui.can_ask() {
        return Err(
            Failure::new(FailureKind::Usage, format!("{} exists", file.display())).hint(
                "no terminal to confirm on: pass --yes to overwrite it, or choose another file",
            ),
        );
    }
    if context
        .ui
        .confirm(&format!("{} exists: overwrite it?", file.display()))?
    {
        Ok(())
    } else {
        Err(Failure::new(
            FailureKind::Interrupted,
            "nothing was written",
        ))
    }
}

/// Whether an object relates to the selected StatefulSets: no pods of other StatefulSets, no PVs of
/// other namespaces.
fn is_related(object: &Value, snapshot: &Snapshot, scope: &Scope) -> bool {
    let text = |path: &str| {
        object
            .pointer(path)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let chosen = |name: &str| {
        let namespace = text("/metadata/namespace");
        snapshot.workloads.iter().any(|workload| {
            workload.meta.name == name && workload.meta.namespace.as_str() == namespace
        })
    };
    match text("/kind") {
        "StatefulSet" => chosen(text("/metadata/name")),
        "Deployment" => {
            let mut with_claims = snapshot.deployments.iter().flatten();
            with_claims.any(|deployment| deployment.meta.uid.as_str() == text("/metadata/uid"))
        }
        "Pod"
            if snapshot
                .probes
                .iter()
                .any(|output| output.pod_uid.as_str() == text("/metadata/uid")) =>
        {
            true
        }
        "Pod" => snapshot.workloads.iter().any(|workload| {
            let has_member_name = workload.ordinal_of(text("/metadata/name")).is_some()
                && workload.meta.namespace.as_str() == text("/metadata/namespace");
            has_member_name || text("/metadata/ownerReferences/0/uid") == workload.meta.uid.as_str()
        }),
        "PersistentVolume" => scope.covers(&text("/spec/claimRef/namespace").into()),
        "VolumeAttachment" => {
            let volume = text("/spec/source/persistentVolumeName");
            snapshot.claims.iter().any(|claim| {
                claim
                    .volume
                    .as_ref()
                    .is_some_and(|name| name.as_str() == volume)
            })
        }
        "Event" if text("/involvedObject/kind") == "Pod" => snapshot
            .workloads
            .iter()
            .any(|workload| workload.ordinal_of(text("/involvedObject/name")).is_some()),
        _ => true,
    }
}
