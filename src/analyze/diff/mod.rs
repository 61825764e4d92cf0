//! What manifests would do to the running databases of a namespace.
//!
//! ```text
//! changes   which of the changed fields have a rule
//! releases  what Helm deletes
//! fields    what the API server rejects
//! data      whether each member finds its data, and can open it
//! outside   the same for PVCs and databases that belong to no StatefulSet
//! members   who is removed, added and restarted
//! services  whether the clients keep the primary
//! rules     what `status` would newly report
//! ```

mod changes;
mod data;
mod fields;
mod members;
mod outside;
mod releases;
mod rules;
mod services;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::facts::Row;
use super::facts::surroundings::Surroundings;
use super::{Analysis, Criteria};
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{
    Applied, Call, Command, Manifests, Namespace, Pod, PodName, Remedy, Request, Service, SetSpec,
    SetSpecs, Severity, Snapshot, Subject, Topology, Workload, WorkloadName,
};
use crate::phrase::{CommandLine, Text, command};
use changes::Account;
pub use releases::Deletions;
use releases::Releases;
pub use services::{lost_by_rollback, needs_new_labels};

/// The manifests, and what they are compared with.
pub struct Input<'a> {
    /// Each object as it is after the apply.
    pub manifests: &'a Manifests,
    /// The same as they are written.
    pub written: &'a Manifests,
    /// Those that exist, by their kinds and names.
    pub applied: &'a BTreeMap<(String, String), Applied>,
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
    fn applied(&self, kind: &str, name: &str) -> Option<&Applied> {
        self.applied.get(&(kind.to_owned(), name.to_owned()))
    }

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
    Service,
}

/// What the manifests do to one StatefulSet with its Services, or to another object.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SetDiff {
    pub namespace: Namespace,
    pub kind: ObjectKind,
    pub name: WorkloadName,
    /// Whether it exists in the cluster. Otherwise nothing was compared for it.
    pub exists: bool,
    /// The engine with its version, as `status` shows it; empty if there is none.
    pub engine: String,
    /// The most severe first.
    pub findings: Vec<Prediction>,
    /// Whether one of its fields changes.
    pub changed: bool,
    /// The changed fields whose consequences no rule knows.
    pub not_judged: Vec<String>,
}

impl SetDiff {
    fn new(namespace: &Namespace, kind: ObjectKind, name: &str, mut account: Account) -> Self {
        account.findings.sort_by_key(|finding| finding.severity);
        Self {
            namespace: namespace.clone(),
            kind,
            name: name.into(),
            exists: true,
            engine: String::new(),
            findings: account.findings,
            changed: account.is_changed,
            not_judged: account.not_judged,
        }
    }

    /// The findings that need an action before the manifests are applied.
    pub fn problems(&self) -> impl Iterator<Item = &Prediction> {
        let findings = self.findings.iter();
        findings.filter(|finding| finding.severity != Severity::Note)
    }
}

/// Whether something that exists was compared, and nothing has a problem.
pub fn is_safe(diffs: &[SetDiff], deletions: &Deletions) -> bool {
    diffs.iter().any(|diff| diff.exists)
        && !deletions.is_suspected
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
    Rejected,
    Conflict,
    FirstStartOnly,
    MembersUnknown,
    RestartsTogether,
    ServiceLosesPort,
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
    let releases = &Releases::replaced(input.manifests, input.snapshot);
    let new_findings = rules::new_findings(input, releases);

    let all: Vec<&Workload> = input.snapshot.workloads.iter().collect();
    let surroundings = Surroundings::new(input.snapshot, &all);

    let mut diffs = Vec::new();
    let mut services_of_sets = BTreeSet::new();
    for sets in input.snapshot.databases() {
        let database = analysis.database(&sets);
        let near = &surroundings.of(&sets);
        for (&old, facts) in sets.iter().zip(&database.sets) {
            let running = Running {
                input,
                releases,
                old,
                near,
                pods: near.pods_of(&[old]),
                engine: engines::recognise(old, input.criteria.engine.as_deref()).0,
                topology: &database.topology,
                rows: &facts.rows,
            };
            let mut findings = running.predict();
            if !findings.iter().any(|one| one.is(Kind::StatefulsetDeleted)) {
                rules::add(&mut findings, old, &new_findings);
            }
            let mut account = running.account(findings);
            for service in running.services() {
                let name = &service.meta.name;
                if let Some(applied) = input.applied("Service", name)
                    && services_of_sets.insert(name.clone())
                {
                    let of_service = changes::of_service(applied, name, true);
                    account.include(of_service, &format!("service/{name}"));
                }
            }
            if account.findings.is_empty() && !account.is_changed && running.manifest().is_none() {
                continue;
            }

            let head = &facts.head;
            let engine = match head.version.value() {
                Some(version) => format!("{} {version}", head.engine.title),
                None => head.engine.title.clone(),
            };
            diffs.push(section(old, engine, account));
        }
    }

    diffs.extend(outside::diff(input, releases, &services_of_sets));

    for new in &input.manifests.objects.workloads {
        if input.applied("StatefulSet", &new.meta.name).is_none() {
            let (engine, recognised) = engines::recognise(new, input.criteria.engine.as_deref());
            let finding = data::of_new_set(input, releases, engine, new);
            diffs.push(SetDiff {
                exists: false,
                ..section(new, recognised.title, Account::of(vec![finding]))
            });
        }
    }
    diffs
}

fn section(set: &Workload, engine: String, account: Account) -> SetDiff {
    let meta = &set.meta;
    SetDiff {
        engine,
        ..SetDiff::new(
            &meta.namespace,
            ObjectKind::StatefulSet,
            &meta.name,
            account,
        )
    }
}

/// The names of the StatefulSets that the manifests may change, or the way to them, so that their
/// members must be queried.
pub fn concerned(manifests: &Manifests, snapshot: &Snapshot) -> BTreeSet<String> {
    let releases = Releases::replaced(manifests, snapshot);
    let mut changed: Vec<&Service> = snapshot.services.iter().collect();
    changed.retain(|service| manifests.ports.contains_key(&service.meta.name));
    let is_reached = |set: &Workload| {
        let mut pods = snapshot.pods_of(&[set]).into_iter();
        pods.any(|pod| changed.iter().any(|service| service.selects(pod)))
    };
    let sets = snapshot.workloads.iter().filter(|set| {
        manifests.specs.contains_key(&set.meta.name) || releases.own(&set.meta) || is_reached(set)
    });
    sets.map(|set| set.meta.name.clone()).collect()
}

/// A StatefulSet of the cluster.
struct Running<'a> {
    input: &'a Input<'a>,
    releases: &'a Releases<'a>,
    old: &'a Workload,
    /// The objects of the snapshot that may concern it.
    near: &'a Snapshot,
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

    /// Adds to its findings what the apply does to its other fields.
    fn account(&self, findings: Vec<Prediction>) -> Account {
        let Some(applied) = self.input.applied("StatefulSet", &self.old.meta.name) else {
            return Account::of(findings);
        };
        let has = |kind| findings.iter().any(|one| one.is(kind));
        let is_image_judged =
            self.old.has_claims() && !self.engine.is_generic() && !has(Kind::CompatibilityUnknown);
        let server = if is_image_judged {
            engines::template_server(self.engine, self.old)
        } else {
            None
        };
        let mut account = changes::of_set(applied, &self.old.into(), server.map(|one| &one.name));
        // That finding names the fields, and the API server does not.
        if has(Kind::ImmutableField) {
            account.findings.retain(|one| !one.is(Kind::Rejected));
        }
        if self.input.is_report {
            let unseen = "variables, arguments and annotations, which a report lacks";
            account.not_judged.push(unseen.to_owned());
        }
        account.findings.splice(..0, findings);
        account
    }

    /// The Services that lead to its pods.
    fn services(&self) -> impl Iterator<Item = &'a Service> {
        let services = self.near.services.iter();
        services.filter(|service| {
            service.selects_labels(&self.old.template.labels)
                || self.pods.iter().any(|pod| service.selects(pod))
        })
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
