//! Databases whose data is not on a PVC.

use super::context::SetContext;
use crate::engines;
use crate::model::{ContainerSpec, EphemeralKind, Recognised, Resource, Topology};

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

/// A database container whose data is not on a PVC.
pub(crate) struct EphemeralData<'a> {
    pub(crate) container: &'a ContainerSpec,
    pub(crate) cache: bool,
    pub(crate) node_directory: bool,
    /// Whether a member is known to store data.
    pub(crate) is_certain: bool,
}

/// Finds the database container that mounts no PVC. Unknown without a pod: the pod template may reference PVCs itself.
pub(crate) fn ephemeral_data<'a>(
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
