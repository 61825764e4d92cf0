//! Recognises PostgreSQL, and finds its container in a pod.

use crate::engine_api::fingerprint::Fingerprint;

pub(in crate::engines) const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("postgresql")),
        ("app.kubernetes.io/name", Some("postgres")),
        ("app.kubernetes.io/name", Some("postgresql-ha")),
    ],
    images: &[
        "postgres",
        "postgresql",
        "postgis",
        "timescaledb",
        "pgvector",
        "citus",
        "spilo",
        "paradedb",
        "pgduckdb",
        "harbor-db",
    ],
    sidecars: &[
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
    ],
    ports: &[&[5432]],
    // Clients have `POSTGRES_PASSWORD`, too.
    variables: &[
        "PGDATA",
        "POSTGRES_INITDB_ARGS",
        "POSTGRES_HOST_AUTH_METHOD",
        "POSTGRESQL_VOLUME_DIR",
        "POSTGRESQL_REPLICATION_*",
    ],
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_api::fingerprint::Recognition;
    use crate::model::{ContainerSpec, Pod, Workload};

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
        FINGERPRINT.recognise(&workload).map(|by| by.to_string())
    }

    fn chosen_container(containers: Vec<ContainerSpec>) -> Option<String> {
        FINGERPRINT
            .container(&Pod {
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
            ("goharbor/harbor-db:dev", "image harbor-db:dev"),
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
            FINGERPRINT
                .recognise(&workload)
                .map(|by| by.to_string())
                .as_deref(),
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
        let replica = spec(
            "db",
            "example/database",
            &[],
            &["POSTGRESQL_REPLICATION_MODE"],
        );
        assert_eq!(
            evidence(vec![replica]).as_deref(),
            Some("variable POSTGRESQL_REPLICATION_MODE")
        );
    }

    #[test]
    fn a_name_only_chooses_among_several_containers() {
        let named = |name| spec(name, "postgres:17", &[], &[]);
        let exporter = spec("exporter", "postgres-exporter", &[], &[]);
        assert!(evidence(vec![named("metrics-db"), exporter.clone()]).is_some());
        assert_eq!(
            chosen_container(vec![exporter, named("metrics-db")]).as_deref(),
            Some("metrics-db")
        );
        assert_eq!(
            chosen_container(vec![named("backup"), named("db")]).as_deref(),
            Some("db")
        );
        let application = spec("shop", "example/shop", &[], &[]);
        assert_eq!(evidence(vec![application, named("backup")]), None);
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
