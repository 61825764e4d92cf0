//! The objects of a release beside its StatefulSets: Deployments, PVCs and other Services.

use std::collections::BTreeSet;

use super::changes::{self, Account};
use super::data::{check_image, deleted_claim};
use super::{Input, Kind, ObjectKind, Prediction, Releases, SetDiff};
use crate::analyze::deployed_databases;
use crate::analyze::facts::data_place::Place;
use crate::analyze::facts::outside::{DeployedDatabase, server_of};
use crate::analyze::facts::upgrade::Servers;
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{
    Claim, ContainerSpec, Deployment, PodTemplate, Severity, Subject, Topology, Workload,
};

/// The Services in `shown` are part of a StatefulSet's result.
pub(super) fn diff(
    input: &Input<'_>,
    releases: &Releases<'_>,
    shown: &BTreeSet<String>,
) -> Vec<SetDiff> {
    let snapshot = input.snapshot;
    let is_of_set = |claim: &Claim| {
        let mut sets = snapshot.workloads.iter();
        sets.any(|set| set.has_plain_claim(&claim.meta.name))
    };
    let mut deleted: Vec<&Claim> = snapshot.claims.iter().collect();
    deleted.retain(|claim| releases.delete(claim, input.manifests) && !is_of_set(claim));

    let mut diffs = Vec::new();
    for database in deployed_databases(snapshot) {
        let meta = &database.deployment.meta;
        let own = deleted.extract_if(.., |claim| claim.name() == *database.claim);
        let mut findings: Vec<Prediction> = own.map(deleted_claim).collect();
        if input.manifests.deployments.contains(&meta.name) {
            findings.extend(compare(input, releases, &database));
        } else if is_deleted(input, releases, database.deployment) {
            let message = "Helm deletes it with its pod: the manifests no longer have it";
            let kind = Kind::DeploymentDeleted;
            findings.push(Prediction::new(
                Severity::Critical,
                kind,
                database.claim,
                message,
            ));
        } else if findings.is_empty() {
            continue;
        }
        let applied = input.applied("Deployment", &meta.name);
        let mut account = applied.map_or_default(|one| changes::of_deployment(one, &meta.name));
        account.findings.extend(findings);
        diffs.push(SetDiff {
            engine: engine_of(input, database.deployment).title.to_owned(),
            ..SetDiff::new(&meta.namespace, ObjectKind::Deployment, &meta.name, account)
        });
    }
    let databases: BTreeSet<String> = diffs.iter().map(|diff| diff.name.0.clone()).collect();

    diffs.extend(deleted.into_iter().map(|claim| {
        let (meta, account) = (&claim.meta, Account::of(vec![deleted_claim(claim)]));
        SetDiff::new(&meta.namespace, ObjectKind::Pvc, &meta.name, account)
    }));

    for ((kind, name), applied) in input.applied {
        let (kind, account) = match kind.as_str() {
            "Deployment" if !databases.contains(name) => (
                ObjectKind::Deployment,
                changes::of_deployment(applied, name),
            ),
            "Service" if !shown.contains(name.as_str()) => (
                ObjectKind::Service,
                changes::of_service(applied, name, false),
            ),
            "PersistentVolumeClaim" => (ObjectKind::Pvc, changes::of_claim(input, applied, name)),
            _ => continue,
        };
        // The labels of each object of a chart change with its version.
        if !account.findings.is_empty() || !account.not_judged.is_empty() {
            let namespace = applied.before["metadata"]["namespace"].as_str();
            let namespace = namespace.unwrap_or_default().into();
            diffs.push(SetDiff::new(&namespace, kind, name, account));
        }
    }
    diffs
}

/// Whether Helm deletes a Deployment.
pub(super) fn is_deleted(input: &Input<'_>, releases: &Releases<'_>, old: &Deployment) -> bool {
    releases.own(&old.meta) && !input.manifests.deployments.contains(&old.meta.name)
}

pub(super) fn engine_of(input: &Input<'_>, deployment: &Deployment) -> &'static Engine {
    engines::recognise(&as_workload(deployment), input.criteria.engine.as_deref()).0
}

/// The StatefulSet that would run the same pod, for the rules that read only a template.
fn as_workload(deployment: &Deployment) -> Workload {
    Workload {
        meta: deployment.meta.clone(),
        replicas: 1,
        plain_claims: deployment.claims.clone(),
        template: PodTemplate {
            labels: deployment.labels.clone(),
            containers: deployment.containers.clone(),
            ..PodTemplate::default()
        },
        ..Workload::default()
    }
}

/// Whether the next version of a Deployment finds the data, opens it, and has the same clients.
fn compare(
    input: &Input<'_>,
    releases: &Releases<'_>,
    database: &DeployedDatabase<'_>,
) -> Vec<Prediction> {
    let (old, claim) = (database.deployment, database.claim);
    let critical =
        |kind, message: String| Prediction::new(Severity::Critical, kind, claim, message);
    let starts_empty = |detail: String| {
        critical(Kind::StartsEmpty, "its server starts EMPTY".to_owned())
            .details([detail])
            .option("keep the volume and the directory in the manifests", None)
    };
    let mut deployments = input.manifests.objects.deployments.iter().flatten();
    let new = deployments.find(|new| new.meta.name == old.meta.name);
    let Some((new, (new_server, _))) = new.and_then(|new| Some((new, server_of(new)?))) else {
        let detail = format!("the data is on pvc/{claim}, and no known server mounts a PVC");
        return vec![starts_empty(detail)];
    };

    let engine = engine_of(input, old);
    let (old_set, new_set) = (as_workload(old), as_workload(new));
    let mut findings = Vec::new();
    let directory = |server: &ContainerSpec| {
        let own = server.data_directory.clone();
        own.or_else(|| (engine.upgrades.default_directory)(server))
    };
    let (from, to) = directory(database.container)
        .zip(directory(new_server))
        .unwrap_or_else(|| {
            let mount = mount_of(database);
            (mount.clone(), mount)
        });
    let from = Place::of(&old_set, database.container, &from);
    let to = Place::of(&new_set, new_server, &to);
    if from != to {
        findings.push(starts_empty(format!(
            "the data is at {}; the new server uses {}",
            from.describe(),
            to.describe()
        )));
    }

    let unknown = Topology::unknown([], "it is not queried");
    let servers = Servers::running(engine, &old_set, &[], &unknown).or_template(&old_set);
    findings.extend(check_image(engine, claim.into(), &servers, new_server));

    let services = input.snapshot.services.iter();
    for service in services.filter(|service| service.selects_labels(&old.labels)) {
        let name = &service.meta.name;
        let is_kept = match input.manifests.service(name) {
            Some(next) => next.selects_labels(&new.labels),
            None => !releases.own(&service.meta) && service.selects_labels(&new.labels),
        };
        if !is_kept {
            findings.push(Prediction {
                subject: Subject::Service(name.clone()),
                ..critical(
                    Kind::ServiceLosesPrimary,
                    format!("service/{name} no longer leads to its pod"),
                )
            });
        }
    }
    findings
}

/// The path at which the server has its PVC.
fn mount_of(database: &DeployedDatabase<'_>) -> String {
    let has_claim = |volume: &String| {
        let mut claims = database.deployment.claims.iter();
        claims.any(|(name, claim)| name == volume && claim == database.claim)
    };
    let mut mounts = database.container.mounts.iter();
    let mount = mounts.find(|(volume, _)| has_claim(volume));
    mount.map_or_default(|(_, path)| path.clone())
}
