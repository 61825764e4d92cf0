//! The data of a release that no StatefulSet has: databases in Deployments, and other PVCs.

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

pub(super) fn diff(input: &Input<'_>, releases: &Releases<'_>) -> Vec<SetDiff> {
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
        findings.sort_by_key(|finding| finding.severity);
        diffs.push(SetDiff {
            namespace: meta.namespace.clone(),
            kind: ObjectKind::Deployment,
            name: meta.name.as_str().into(),
            exists: true,
            engine: engine_of(input, database.deployment).title.to_owned(),
            findings,
        });
    }

    diffs.extend(deleted.into_iter().map(|claim| SetDiff {
        namespace: claim.meta.namespace.clone(),
        kind: ObjectKind::Pvc,
        name: claim.meta.name.as_str().into(),
        exists: true,
        engine: String::new(),
        findings: vec![deleted_claim(claim)],
    }));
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
