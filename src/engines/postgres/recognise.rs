//! Recognises PostgreSQL, and finds its container in a pod.

use std::collections::BTreeMap;

use crate::engine::fingerprint::{Evidence, is_other_system, split_name};
use crate::model::{ContainerName, ContainerSpec, Pod, Workload};

/// The default port.
const PORT: u16 = 5432;

/// Words in the image names of servers.
const SERVER_WORDS: &[&str] = &[
    "postgres",
    "postgresql",
    "postgis",
    "timescaledb",
    "pgvector",
    "citus",
    "spilo",
    "paradedb",
    "pgduckdb",
];

/// Words in the image or container names of sidecars and tools.
const SIDECAR_WORDS: &[&str] = &[
    "exporter",
    "metrics",
    "pgbouncer",
    "pgpool",
    "pooler",
    "proxy",
    "haproxy",
    "operator",
    "backup",
    "backups",
    "dump",
    "pgbackrest",
    "barman",
    "walg",
    "client",
    "init",
    "meta",
    "migrate",
    "migrations",
    "ui",
    "admin",
    "monitor",
    "shell",
];

/// Variables that only servers have: clients have `POSTGRES_PASSWORD`, too.
const SERVER_ENV: &[&str] = &[
    "PGDATA",
    "POSTGRES_INITDB_ARGS",
    "POSTGRES_HOST_AUTH_METHOD",
    "POSTGRESQL_VOLUME_DIR",
];

/// Returns the evidence for PostgreSQL, the image first: it is the most reliable.
pub(super) fn recognise(workload: &Workload) -> Option<Evidence> {
    let servers: Vec<_> = workload
        .template
        .containers
        .iter()
        .filter(|container| !is_sidecar(container))
        .collect();
    let labels = [&workload.meta.labels, &workload.template.labels];
    by_image(&servers)
        .or_else(|| by_label(&labels, &servers))
        .or_else(|| by_port(&servers))
        .or_else(|| by_env(&servers))
}

fn by_image(servers: &[&ContainerSpec]) -> Option<Evidence> {
    servers
        .iter()
        .find(|container| is_server_image(container))
        .map(|container| Evidence::image(container))
}

fn by_label(labels: &[&BTreeMap<String, String>], servers: &[&ContainerSpec]) -> Option<Evidence> {
    let name = labels
        .iter()
        .find_map(|labels| labels.get("app.kubernetes.io/name"))?;
    let matches =
        !servers.is_empty() && matches!(name.as_str(), "postgresql" | "postgres" | "postgresql-ha");
    matches.then(|| Evidence::Label("app.kubernetes.io/name", name.clone()))
}

fn by_port(servers: &[&ContainerSpec]) -> Option<Evidence> {
    servers
        .iter()
        .any(|container| container.ports.contains(&PORT) && !is_other_system(container))
        .then(|| Evidence::Ports(vec![PORT]))
}

fn by_env(servers: &[&ContainerSpec]) -> Option<Evidence> {
    let is_server = |name: &&String| {
        SERVER_ENV.contains(&name.as_str()) || name.starts_with("POSTGRESQL_REPLICATION_")
    };
    let name = servers
        .iter()
        .flat_map(|container| &container.env_names)
        .find(is_server)?;
    Some(Evidence::Variable(name.clone()))
}

/// Chooses the server's container: by image and port, by image, by port, or the only container.
pub(in crate::engines) fn container(pod: &Pod) -> Option<ContainerName> {
    let servers = || {
        pod.containers
            .iter()
            .filter(|container| !is_sidecar(container))
    };
    let listens = |container: &&ContainerSpec| container.ports.contains(&PORT);
    let only = || {
        if let [only] = pod.containers.as_slice() {
            Some(only)
        } else {
            None
        }
    };
    servers()
        .filter(|container| is_server_image(container))
        .find(listens)
        .or_else(|| servers().find(|container| is_server_image(container)))
        .or_else(|| servers().find(listens))
        .or_else(only)
        .map(|container| container.name.clone())
}

fn is_server_image(container: &ContainerSpec) -> bool {
    let image = container.image_base();
    image == "harbor-db"
        || split_name(image)
            .iter()
            .any(|word| SERVER_WORDS.contains(&word.as_str()))
}

/// Whether the image or the container name is that of a sidecar or a tool.
fn is_sidecar(container: &ContainerSpec) -> bool {
    let image = split_name(container.image_base());
    let name = split_name(container.name.as_str());
    image
        .iter()
        .chain(&name)
        .any(|word| SIDECAR_WORDS.contains(&word.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(name: &str, image: &str, ports: &[u16], env: &[&str]) -> ContainerSpec {
        ContainerSpec {
            name: name.into(),
            image: image.to_owned(),
            ports: ports.to_vec(),
            env_names: env.iter().map(|name| (*name).to_owned()).collect(),
            ..ContainerSpec::default()
        }
    }

    fn evidence(containers: Vec<ContainerSpec>) -> Option<String> {
        let mut workload = Workload::default();
        workload.template.containers = containers;
        recognise(&workload).map(|by| by.to_string())
    }

    fn chosen_container(containers: Vec<ContainerSpec>) -> Option<String> {
        container(&Pod {
            containers,
            ..Pod::default()
        })
        .map(|name| name.0)
    }

    #[test]
    fn server_images_are_recognised() {
        for (image, by) in [
            ("postgres:15", "image postgres:15"),
            (
                "docker.io/bitnami/postgresql:16.2.0-debian-12-r5",
                "image postgresql:16.2.0-debian-12-r5",
            ),
            (
                "registry.example:5000/team/shop-postgres@sha256:0123",
                "image shop-postgres",
            ),
            ("postgis/postgis:16-3.4", "image postgis:16-3.4"),
            ("timescale/timescaledb-ha:pg15", "image timescaledb-ha:pg15"),
            ("pgvector/pgvector:pg16", "image pgvector:pg16"),
            ("supabase/postgres:15.1", "image postgres:15.1"),
            ("example/postgres15", "image postgres15"),
        ] {
            assert_eq!(
                evidence(vec![spec("db", image, &[], &[])]).as_deref(),
                Some(by),
                "{image}"
            );
        }
    }

    #[test]
    fn images_of_sidecars_and_tools_are_not_recognised() {
        for image in [
            "quay.io/prometheuscommunity/postgres-exporter:v0.15",
            "wrouesnel/postgres_exporter",
            "bitnami/pgbouncer:1",
            "bitnami/pgpool:4",
            "example/postgres-operator",
            "prodrigestivill/postgres-backup-local",
            "supabase/postgres-meta",
        ] {
            assert_eq!(
                evidence(vec![spec("c", image, &[5432], &[])]),
                None,
                "{image}"
            );
        }
        assert_eq!(
            evidence(vec![spec("api", "postgrest/postgrest", &[3000], &[])]),
            None
        );
        assert_eq!(
            evidence(vec![spec(
                "app",
                "example/shop",
                &[8080],
                &["POSTGRES_PASSWORD"]
            )]),
            None
        );
    }

    #[test]
    fn label_port_and_variables_are_used_when_the_image_is_unknown() {
        let mut workload = Workload::default();
        workload.template.containers = vec![spec("db", "example/database", &[5432], &["PGDATA"])];
        workload
            .template
            .labels
            .insert("app.kubernetes.io/name".into(), "postgresql".into());
        assert_eq!(
            recognise(&workload).map(|by| by.to_string()).as_deref(),
            Some("label app.kubernetes.io/name=postgresql")
        );
        assert_eq!(
            evidence(vec![spec("db", "example/database", &[5432], &[])]).as_deref(),
            Some("port 5432")
        );
        assert_eq!(
            evidence(vec![spec("db", "example/database", &[], &["PGDATA"])]).as_deref(),
            Some("variable PGDATA")
        );
    }

    #[test]
    fn the_server_container_is_chosen_among_sidecars() {
        let exporter = || spec("metrics", "bitnami/postgres-exporter", &[9187], &[]);
        let pooler = || spec("pgbouncer", "bitnami/pgbouncer", &[5432], &[]);
        let copy = || spec("replication-cert-copy", "crunchy-postgres:15", &[], &[]);
        let server = || spec("database", "crunchy-postgres:15", &[5432], &[]);
        assert_eq!(
            chosen_container(vec![exporter(), pooler(), copy(), server()]).as_deref(),
            Some("database")
        );
        assert_eq!(
            chosen_container(vec![
                pooler(),
                spec("main", "example/database", &[5432], &[])
            ])
            .as_deref(),
            Some("main")
        );
        assert_eq!(
            chosen_container(vec![exporter(), spec("main", "example/database", &[], &[])]),
            None
        );
        assert_eq!(
            chosen_container(vec![spec("main", "example/database", &[], &[])]).as_deref(),
            Some("main")
        );
    }
}
