//! What manifests would do to the running databases of a namespace.
//!
//! ```text
//! fields    what the API server rejects
//! data      whether each member finds its data, and can open it
//! outside   the same for PVCs and databases that belong to no StatefulSet
//! members   who is removed, added and restarted
//! services  whether the clients keep the primary
//! rules     what `status` would newly report
//! ```

mod data;
mod fields;
mod members;
mod outside;
mod rules;
mod services;

use std::collections::BTreeSet;

use serde::Serialize;

use super::facts::Row;
use super::{Analysis, Criteria};
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{
    Call, Claim, Command, Manifests, Meta, Namespace, Pod, PodName, RELEASE_ANNOTATION, Remedy,
    Request, SetSpec, SetSpecs, Severity, Snapshot, Subject, Topology, Workload, WorkloadName,
};
use crate::phrase::{CommandLine, Text, command};
pub use services::{lost_by_rollback, needs_new_labels};

/// The manifests, and what they are compared with.
pub struct Input<'a> {
    pub manifests: &'a Manifests,
    /// The databases that they may concern.
    pub snapshot: &'a Snapshot,
    pub specs: &'a SetSpecs,
    /// Whether the snapshot is a report, which lacks all values that may be secret. The specs of
    /// the manifests must then lack them too.
    pub is_report: bool,
    /// The flags by which a command reads the same manifests: `-f chart.yaml`.
    pub source: &'a str,
    pub criteria: &'a Criteria,
}

impl Input<'_> {
    /// The command that gives a StatefulSet the immutable fields of the manifests.
    pub fn recreation(&self, set: &Workload) -> Command {
        let arguments = format!(
            "{} {} {}",
            command("stateful recreate {}", &[&set.meta.name]),
            self.source,
            command("-n {}", &[&set.meta.namespace])
        );
        Call::Line(CommandLine::new(arguments)).into()
    }
}

/// The kinds of objects that have a [`SetDiff`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum ObjectKind {
    StatefulSet,
    Deployment,
    Pvc,
}

/// What the manifests do to one StatefulSet, to a database in a Deployment, or to a PVC of neither.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SetDiff {
    pub namespace: Namespace,
    pub kind: ObjectKind,
    pub name: WorkloadName,
    /// Whether it exists in the cluster. Otherwise nothing was compared for it.
    pub exists: bool,
    /// The engine with its version, as `status` shows it; empty for a PVC.
    pub engine: String,
    /// The most severe first.
    pub findings: Vec<Prediction>,
}

impl SetDiff {
    /// The findings that need an action before the manifests are applied.
    pub fn problems(&self) -> impl Iterator<Item = &Prediction> {
        let findings = self.findings.iter();
        findings.filter(|finding| finding.severity != Severity::Note)
    }
}

/// Whether something that exists was compared, and nothing has a problem.
pub fn is_safe(diffs: &[SetDiff]) -> bool {
    diffs.iter().any(|diff| diff.exists)
        && diffs.iter().all(|diff| diff.problems().next().is_none())
}

/// One consequence of the manifests.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Prediction {
    pub severity: Severity,
    /// One of docs/commands/diff.md, or the code of a finding of `status`.
    pub code: String,
    #[cfg_attr(test, schemars(with = "String"))]
    pub subject: Subject,
    /// What happens, as a sentence.
    pub message: String,
    /// The differences that cause it.
    pub details: Vec<String>,
    /// What to do about it.
    pub options: Vec<Remedy>,
}

/// The consequences that only `diff` reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Kind {
    ImmutableField,
    StartsEmpty,
    CannotOpenData,
    CompatibilityUnknown,
    ConvertsData,
    SortsDifferently,
    RestartLosesData,
    DeploymentDeleted,
    MembersRemoved,
    MembersAdded,
    PvcDeleted,
    StatefulsetDeleted,
    StatefulsetCreated,
    ServiceLosesPrimary,
    Restart,
    UnfinishedRun,
}

impl Prediction {
    fn new(
        severity: Severity,
        kind: Kind,
        subject: impl Into<Subject>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            severity,
            code: kind.to_string(),
            subject: subject.into(),
            message: message.into(),
            details: Vec::new(),
            options: Vec::new(),
        }
    }

    fn details(mut self, details: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(details);
        self
    }

    fn option(mut self, action: impl Into<Text>, command: impl Into<Option<Command>>) -> Self {
        self.options.push(Remedy::new(action, command));
        self
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.code == kind.to_string()
    }
}

/// Compares each StatefulSet that the manifests create, change or delete, or whose Services they
/// change.
pub fn diff(input: &Input<'_>) -> Vec<SetDiff> {
    let analysis = Analysis::new(input.snapshot, input.criteria);
    let releases = &releases(input.manifests, input.snapshot);
    let new_findings = rules::new_findings(input, releases);

    let mut diffs = Vec::new();
    for sets in input.snapshot.databases() {
        let database = analysis.database(&sets);
        for (&old, facts) in sets.iter().zip(&database.sets) {
            let running = Running {
                input,
                releases,
                old,
                pods: input.snapshot.pods_of(&[old]),
                engine: engines::recognise(old, input.criteria.engine.as_deref()).0,
                topology: &database.topology,
                rows: &facts.rows,
            };
            let mut findings = running.predict();
            if !findings.iter().any(|one| one.is(Kind::StatefulsetDeleted)) {
                rules::add(&mut findings, old, &new_findings);
            }
            if findings.is_empty() && running.manifest().is_none() {
                continue;
            }

            let head = &facts.head;
            let engine = match head.version.value() {
                Some(version) => format!("{} {version}", head.engine.title),
                None => head.engine.title.clone(),
            };
            diffs.push(section(old, engine, findings));
        }
    }

    diffs.extend(outside::diff(input, releases));

    for new in &input.manifests.objects.workloads {
        let mut running = input.snapshot.workloads.iter();
        if running.all(|old| old.meta.name != new.meta.name) {
            let (engine, recognised) = engines::recognise(new, input.criteria.engine.as_deref());
            let finding = data::of_new_set(input, releases, engine, new);
            diffs.push(SetDiff {
                exists: false,
                ..section(new, recognised.title, vec![finding])
            });
        }
    }
    diffs
}

fn section(set: &Workload, engine: String, mut findings: Vec<Prediction>) -> SetDiff {
    findings.sort_by_key(|finding| finding.severity);
    SetDiff {
        namespace: set.meta.namespace.clone(),
        kind: ObjectKind::StatefulSet,
        name: set.name(),
        exists: true,
        engine,
        findings,
    }
}

/// The Helm releases of which the manifests are the next version.
struct Releases<'a>(BTreeSet<&'a str>);

impl Releases<'_> {
    /// Whether Helm deletes an object if the manifests lack it.
    fn own(&self, object: &Meta) -> bool {
        let release = object.annotations.get(RELEASE_ANNOTATION);
        release.is_some_and(|release| self.0.contains(release.as_str()))
    }

    /// Whether Helm deletes a PVC, because it has created it and the manifests lack it.
    fn delete(&self, claim: &Claim, manifests: &Manifests) -> bool {
        let mut kept = manifests.objects.claims.iter();
        let release = claim.release.as_deref();
        release.is_some_and(|release| self.0.contains(release))
            && kept.all(|kept| kept.meta.name != claim.meta.name)
    }
}

fn releases<'a>(manifests: &'a Manifests, snapshot: &'a Snapshot) -> Releases<'a> {
    // `helm template --show-only` prints a part of a release.
    let objects = &manifests.objects;
    let has_workload = !objects.workloads.is_empty() || !manifests.deployments.is_empty();
    if !manifests.is_from_helm || objects.services.is_empty() || !has_workload {
        return Releases(BTreeSet::new());
    }
    let sets = snapshot.workloads.iter().map(|set| &set.meta);
    let sets = sets.filter(|meta| manifests.set(&meta.name).is_some());
    let services = snapshot.services.iter().map(|service| &service.meta);
    let services = services.filter(|meta| manifests.service(&meta.name).is_some());
    let applied = sets
        .chain(services)
        .filter_map(|meta| Some(meta.annotations.get(RELEASE_ANNOTATION)?.as_str()));
    let labelled = objects.workloads.iter().filter_map(Workload::release);
    Releases(applied.chain(labelled).collect())
}

/// Whether the manifests may change a StatefulSet or the way to it, so that its members must be
/// queried.
pub fn concerns(manifests: &Manifests, snapshot: &Snapshot, set: &Workload) -> bool {
    let pods = snapshot.pods_of(&[set]);
    let mut changed = snapshot
        .services
        .iter()
        .filter(|service| manifests.service(&service.meta.name).is_some());
    manifests.set(&set.meta.name).is_some()
        || releases(manifests, snapshot).own(&set.meta)
        || changed.any(|service| pods.iter().any(|pod| service.selects(pod)))
}

/// A StatefulSet of the cluster.
struct Running<'a> {
    input: &'a Input<'a>,
    releases: &'a Releases<'a>,
    old: &'a Workload,
    pods: Vec<&'a Pod>,
    engine: &'static Engine,
    topology: &'a Topology,
    rows: &'a [Row],
}

/// A StatefulSet with its next version.
struct Update<'a> {
    running: &'a Running<'a>,
    old: &'a Workload,
    new: &'a Workload,
    old_spec: &'a SetSpec,
    new_spec: &'a SetSpec,
}

impl<'a> Running<'a> {
    fn manifest(&self) -> Option<(&'a Workload, &'a SetSpec)> {
        self.input.manifests.set(&self.old.meta.name)
    }

    fn predict(&self) -> Vec<Prediction> {
        let key = (self.old.meta.namespace.clone(), self.old.meta.name.clone());
        let Some(((new, new_spec), old_spec)) = self.manifest().zip(self.input.specs.get(&key))
        else {
            if self.releases.own(&self.old.meta) {
                let deleted = members::of_deleted_set(self);
                return std::iter::once(deleted)
                    .chain(data::deleted_claims(self))
                    .collect();
            }
            return services::predict(self, self.old);
        };

        let update = &Update {
            running: self,
            old: self.old,
            new,
            old_spec,
            new_spec,
        };
        let mut findings = Vec::from_iter(self.unfinished_change());
        findings.extend(fields::predict(update));
        findings.extend(services::predict(self, new));
        findings.extend(data::predict(update));
        findings.extend(data::deleted_claims(self));
        findings.extend(members::predict(update));
        findings
    }

    /// A run that has stopped, or a recreation whose pods have not restarted yet.
    fn unfinished_change(&self) -> Option<Prediction> {
        let mut runs = self.input.snapshot.runs.iter().flatten();
        let run = runs.find(|run| run.workload == self.old.meta.uid && run.state.blocks_changes());
        let outdated = self
            .pods
            .iter()
            .find(|pod| self.old.has_outdated_volumes(pod));
        let detail = match (run, outdated) {
            (Some(run), _) => run.evidence(),
            (None, Some(pod)) => format!("{} has not restarted with its new PVCs", pod.meta.name),
            (None, None) => return None,
        };
        let message = "an earlier change is unfinished";
        let resume = self.plugin(Request::Resume(self.old.name()));
        Some(
            Prediction::new(Severity::Warning, Kind::UnfinishedRun, self.old, message)
                .details([detail])
                .option("before the upgrade, finish it", resume),
        )
    }

    fn is_primary(&self, pod: &PodName) -> bool {
        self.topology.primaries().any(|member| member.pod == *pod)
    }

    fn plugin(&self, request: Request) -> Command {
        Command::plugin(&self.old.meta.namespace, request)
    }

    fn recreate(&self) -> Command {
        self.input.recreation(self.old)
    }
}
