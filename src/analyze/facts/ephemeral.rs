//! Databases whose data is not on a PVC.

use std::path::Path;

use super::context::{OrdinalContext, SetContext};
use crate::engine_api::inner_mounts;
use crate::engines;
use crate::model::{
    ContainerSpec, EphemeralKind, Known, Member, Pod, Recognised, Resource, Topology,
    mount_containing,
};
use crate::phrase::name_or_quote;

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
const CACHE_IMAGES: &[&str] = &[
    "dragonfly",
    "keydb",
    "redis",
    "redis-cluster",
    "redis-stack-server",
    "valkey",
];

/// An empty ext4 file system with one directory uses 28 KiB.
pub(super) const EMPTY_VOLUME_BYTES: u64 = 32 << 10;

/// The kubelet's measurement of a younger pod may be from before its server has written anything.
pub(super) const MEASURED_SECONDS: i64 = 300;

/// A database container whose data is not on a PVC.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct EphemeralData<'a> {
    pub(crate) container: &'a ContainerSpec,
    pub(crate) cache: bool,
    pub(crate) node_directory: bool,
    /// Whether a member is known to store data.
    pub(crate) is_certain: bool,
    /// If the container does mount a PVC: what shows that the data is elsewhere.
    pub(crate) beside_claim: Option<String>,
    /// Whether that is only a part of the data.
    pub(crate) is_part: bool,
}

/// Finds the database container whose data is on no PVC. Unknown without a pod: the pod template
/// may reference PVCs itself.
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
            || context
                .pods()
                .any(|pod| pod.claims.iter().any(|(name, _)| name == volume))
    };
    let has_claims = !templates.is_empty() || context.pods().any(|pod| !pod.claims.is_empty());
    let mounts_one = container.mounts.iter().any(|(volume, _)| claimed(volume));
    // A container without known mounts is assumed to use the PVC.
    if has_claims && (mounts_one || container.mounts.is_empty()) {
        let misplaced = |ordinal| {
            misplaced_data(context, ordinal, recognised, topology)
                .value()?
                .clone()
        };
        let whole = context.ordinals.iter().find_map(misplaced);
        let is_part = whole.is_none();
        let part = || {
            let mut pods = context.pods();
            pods.find_map(|pod| misplaced_part(pod, container, topology))
        };
        let beside_claim = Some(whole.or_else(part)?);
        return Some(EphemeralData {
            container,
            cache: false,
            node_directory: false,
            is_certain: true,
            beside_claim,
            is_part,
        });
    }
    let members = || {
        context
            .pods()
            .filter_map(|pod| topology.member(&pod.name()))
    };
    let reports = |stores_data: bool| {
        members().any(|member| member.stores_data.value() == Some(&stores_data))
    };
    let is_certain = reports(true);
    // All pods have the same template, so those that did not respond are like the others.
    if !is_certain && reports(false) {
        return None;
    }
    let ephemeral = &context.workload.template.ephemeral_volumes;
    let node_directory = container.mounts.iter().any(|(volume, _)| {
        ephemeral
            .iter()
            .any(|ephemeral| ephemeral.name == *volume && ephemeral.kind == EphemeralKind::HostPath)
    });
    Some(EphemeralData {
        container,
        cache: CACHE_IMAGES.contains(&container.image_base()),
        node_directory,
        is_certain,
        beside_claim: None,
        is_part: false,
    })
}

/// What shows that a running server keeps its data beside its PVCs; `None` if it is on one of them.
pub(crate) fn misplaced_data(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
) -> Known<Option<String>> {
    let measure = || {
        let (pod, name) = (ordinal.pod?, &database_container(context, recognised)?.name);
        let container = pod.containers.iter().find(|one| one.name == *name)?;
        if let Some(evidence) = data_in_image_volume(context, pod, container, topology) {
            return Some(Some(evidence));
        }
        let member = topology
            .member(&ordinal.name)
            .filter(|one| one.role.value().is_some() && one.stores_data == Known::Value(true))?;
        let is_claim = |volume: &str| pod.claims.iter().any(|(name, _)| name == volume);
        let (_, mounted) = container
            .mounts
            .iter()
            .find(|(volume, _)| is_claim(volume))?;
        let mounted = name_or_quote(mounted);

        let is_measured = context.index.seconds_since(pod.meta.created) > Some(MEASURED_SECONDS)
            && !CACHE_IMAGES.contains(&container.image_base());
        let own_usage = ordinal.claims.iter().map(|pvc| {
            Some(
                pvc.usage
                    .filter(|_| is_measured && !pvc.is_node_disk())?
                    .used_bytes,
            )
        });
        let used = own_usage
            .collect::<Option<Vec<u64>>>()
            .and_then(|all| all.into_iter().max())
            .filter(|used| *used > 0);
        if let Some(used) = used.filter(|used| *used <= EMPTY_VOLUME_BYTES) {
            let directory = member
                .directory()
                .map_or_default(|path| format!(" in {}", name_or_quote(path)));
            let used = crate::phrase::bytes(used);
            return Some(Some(format!(
                "{} has data{directory}, but its PVC at {mounted} has only {used}",
                ordinal.name
            )));
        }
        let directory = member.directory().or(container.data_directory.as_deref());
        let Some(directory) = directory.filter(|path| path.starts_with('/') && !path.contains('$'))
        else {
            return used.map(|_| None);
        };
        // Outside all mounts, it may be a link to a volume that is in use.
        let is_on_claim = mount_containing(&container.mounts, directory)
            .map(|(volume, _)| is_claim(volume))
            .or(used.is_none().then_some(false))?;
        let directory = name_or_quote(directory);
        Some(
            (!is_on_claim)
                .then(|| format!("the data directory is {directory}, but the PVC is at {mounted}")),
        )
    };
    Known::or_unknown(
        measure(),
        "neither the data directory nor the usage of the volume is known",
    )
}

/// What shows that the data directory of a server links to a directory on no PVC.
fn misplaced_part(pod: &Pod, container: &ContainerSpec, topology: &Topology) -> Option<String> {
    let own = pod
        .containers
        .iter()
        .find(|one| one.name == container.name)?;
    let is_claim = |volume: &str| pod.claims.iter().any(|(name, _)| name == volume);
    let is_on_claim = |path: &&String| {
        mount_containing(&own.mounts, path).is_some_and(|(volume, _)| is_claim(volume))
    };
    let linked = &topology.member(&pod.name())?.linked_directories;
    let path = linked.iter().find(|path| !is_on_claim(path))?;
    Some(format!(
        "{} keeps its WAL or a tablespace in {}",
        pod.meta.name,
        name_or_quote(path)
    ))
}

/// What shows that a volume of the image hides the PVC where the server writes. Of a server that
/// does not report its data directory, any file there counts.
fn data_in_image_volume(
    context: &SetContext<'_>,
    pod: &Pod,
    container: &ContainerSpec,
    topology: &Topology,
) -> Option<String> {
    let member = topology.member(&pod.name());
    let directory = member.and_then(Member::directory);
    let has_data = |mount_point: &&str| {
        directory.is_none_or(|directory| Path::new(directory).starts_with(mount_point))
    };
    let outputs = &context.index.snapshot().probes;
    let mut mount_points = inner_mounts::undeclared(outputs, pod, container).into_iter();
    Some(format!(
        "the image mounts a temporary volume at {}, inside the PVC",
        name_or_quote(mount_points.find(has_data)?)
    ))
}

pub(super) fn has_database_image(container: &ContainerSpec) -> bool {
    let base = container.image_base();
    // The router of a sharded MongoDB has the image of the server.
    container.name.as_str() != "mongos"
        && (DATABASE_IMAGES.contains(&base) || CACHE_IMAGES.contains(&base))
}

fn database_container<'a>(
    context: &SetContext<'a>,
    recognised: &Recognised,
) -> Option<&'a ContainerSpec> {
    let containers = &context.workload.template.containers;
    let of_engine = || {
        let engine = engines::by_name(&recognised.engine).filter(|engine| !engine.is_generic())?;
        let name = engines::container(engine, context.workload, context.pods().next()?, None)?;
        containers.iter().find(|container| container.name == name)
    };
    // A sidecar for backups often has the image of the server.
    of_engine().or_else(|| containers.iter().find(|one| has_database_image(one)))
}
