//! Retention policies that delete data, and databases whose data is not on a PVC.

use super::context::{DatabaseContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use crate::engines;
use crate::model::{ClaimPolicy, Code, ContainerSpec, EphemeralKind, Recognised, Resource, Severity, Topology};

/// Images of databases, by the last part of their repository.
const DATABASE_IMAGES: &[&str] = &[
    "arangodb",
    "cassandra",
    "citus",
    "clickhouse",
    "clickhouse-keeper",
    "clickhouse-server",
    "cockroach",
    "couchbase",
    "couchdb",
    "cp-kafka",
    "cp-zookeeper",
    "dse-server",
    "elasticsearch",
    "etcd",
    "influxdb",
    "kafka",
    "mariadb",
    "mariadb-galera",
    "minio",
    "mongo",
    "mongodb",
    "mongodb-sharded",
    "mysql",
    "mysql-server",
    "neo4j",
    "opensearch",
    "percona-server",
    "percona-server-mongodb",
    "percona-xtradb-cluster",
    "pgvector",
    "postgis",
    "postgres",
    "postgresql",
    "postgresql-repmgr",
    "rabbitmq",
    "rethinkdb",
    "scylla",
    "solr",
    "spilo",
    "tikv",
    "timescaledb",
    "timescaledb-ha",
    "yugabyte",
    "zookeeper",
];

/// Images that are often used as a cache, where losing the data may be acceptable.
const CACHE_IMAGES: &[&str] = &["dragonfly", "keydb", "redis", "redis-cluster", "redis-stack-server", "valkey"];

pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    let workload = context.workload;
    if workload.claim_templates.is_empty() {
        return;
    }
    let name = workload.meta.name.as_str();
    let retain_command = |field: &str| {
        let template = r#"patch statefulset {} --type merge -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"{}":"Retain"}}}'"#;
        context.command(template, &[&name, &field])
    };
    let finding =
        |severity, predicate: &str| RawFinding::new(severity, Code::PolicyDeletesData, Kind::Set, name, predicate);
    if workload.when_scaled == ClaimPolicy::Delete {
        findings.add(
            finding(Severity::Warning, "deletes PVCs on scale-down: whenScaled is Delete")
                .why("a scale-down by mistake or by an autoscaler deletes data")
                .next(retain_command("whenScaled")),
        );
    }
    if workload.when_deleted == ClaimPolicy::Delete && workload.meta.deleting.is_none() {
        findings.add(
            finding(Severity::Note, "deletes its PVCs when it is deleted (whenDeleted: Delete)")
                .why("deleting the StatefulSet deletes its data, even if it is only to be re-created")
                .next(retain_command("whenDeleted")),
        );
    }
}

/// Reports a database whose data is deleted with its pod.
pub(super) fn find_data_without_claim(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Findings,
) {
    let Some(EphemeralData { container, cache, node_directory, is_certain }) =
        ephemeral_data(context, recognised, topology)
    else {
        return;
    };
    // Arbiters and coordinating nodes have no PVCs, and run beside a StatefulSet that has some.
    let severity = if !is_certain
        && database.sets.iter().any(|set| !set.workload.claim_templates.is_empty())
        && context.workload.claim_templates.is_empty()
    {
        Severity::Note
    } else if cache || node_directory || !is_certain {
        Severity::Warning
    } else {
        Severity::Critical
    };
    let what = format!("stores the data of container {} ({})", container.name, container.image_base());
    let (predicate, why) = if !is_certain {
        (
            format!("has no PVC for container {}", container.name),
            "it is unknown whether its members store data; any data is deleted with the pod",
        )
    } else if node_directory {
        (format!("{what} in a hostPath volume"), "a pod that is scheduled to another node starts empty")
    } else if cache {
        (format!("{what} outside of PVCs"), "it is deleted with the pod; for a cache this may be intended")
    } else {
        (
            format!("{what} outside of PVCs"),
            "it is deleted with the pod: the next eviction, update or node failure loses it",
        )
    };
    let name = context.workload.meta.name.as_str();
    findings.add(RawFinding::new(severity, Code::DataWithoutClaim, Kind::Set, name, predicate).why(why));
}

/// A database container whose data is not on a PVC.
pub(super) struct EphemeralData<'a> {
    pub(super) container: &'a ContainerSpec,
    pub(super) cache: bool,
    pub(super) node_directory: bool,
    /// Whether a member is known to store data.
    is_certain: bool,
}

/// Finds the database container that mounts no PVC. Unknown without a pod: the pod template may reference PVCs itself.
pub(super) fn ephemeral_data<'a>(
    context: &SetContext<'a>,
    recognised: &Recognised,
    topology: &Topology,
) -> Option<EphemeralData<'a>> {
    if !context.index.has_read(Resource::Pods) || context.pods().next().is_none() {
        return None;
    }
    let container = database_container(context, recognised)?;
    let templates = &context.workload.claim_templates;
    let claimed = |volume: &str| {
        templates.iter().any(|template| template.name == volume)
            || context.pods().any(|pod| pod.claims.iter().any(|(name, _)| name == volume))
    };
    let has_claims = !templates.is_empty() || context.pods().any(|pod| !pod.claims.is_empty());
    let mounts_one = container.mounts.iter().any(|(volume, _)| claimed(volume));
    // A container without known mounts is assumed to use the PVC.
    if has_claims && (mounts_one || container.mounts.is_empty()) {
        return None;
    }
    let members = || context.pods().filter_map(|pod| topology.member(&pod.name()));
    let reports = |stores_data: bool| members().any(|member| member.stores_data.value() == Some(&stores_data));
    let is_certain = reports(true);
    // All pods have the same template, so those that did not respond are like the others.
    if !is_certain && reports(false) {
        return None;
    }
    let ephemeral = &context.workload.template.ephemeral_volumes;
    let node_directory = container.mounts.iter().any(|(volume, _)| {
        ephemeral.iter().any(|ephemeral| ephemeral.name == *volume && ephemeral.kind == EphemeralKind::HostPath)
    });
    Some(EphemeralData { container, cache: CACHE_IMAGES.contains(&container.image_base()), node_directory, is_certain })
}

fn database_container<'a>(context: &SetContext<'a>, recognised: &Recognised) -> Option<&'a ContainerSpec> {
    let containers = &context.workload.template.containers;
    let known = |container: &&ContainerSpec| {
        let base = container.image_base();
        // The router of a sharded MongoDB has the image of the server.
        container.name.as_str() != "mongos" && (DATABASE_IMAGES.contains(&base) || CACHE_IMAGES.contains(&base))
    };
    containers.iter().find(known).or_else(|| {
        let engine = engines::by_name(&recognised.engine).filter(|engine| !engine.is_generic())?;
        let name = engines::container(engine, context.workload, context.pods().next()?, None)?;
        containers.iter().find(|container| container.name == name)
    })
}
