//! The upgrade paths of the engines, and where their usual images keep the data.

use std::cmp::Ordering;

use crate::engine_api::upgrade::Compatibility::{self, Compatible, Incompatible, OneWay};
use crate::engine_api::upgrade::{Release, Upgrades, Version};
use crate::model::ContainerSpec;

/// <https://www.postgresql.org/docs/current/upgrading.html>
pub(super) const POSTGRES: Upgrades = Upgrades {
    images: &["postgres", "postgresql", "postgresql-repmgr", "postgis"],
    tag_prefix: Some("pg"),
    // The rule is a promise for all versions.
    newest: |_| (u32::MAX, 0),
    path: |from, to| {
        if from.major == to.major {
            return Compatible;
        }
        Incompatible(format!(
            "the data is of version {}, and each major version has its own format",
            from.major
        ))
    },
    default_directory: |container| {
        if is_bitnami(container) {
            return Some("/bitnami/postgresql/data".to_owned());
        }
        if !["postgres", "postgis", "pgvector"].contains(&container.image_base()) {
            return None;
        }
        // <https://hub.docker.com/_/postgres>, "PGDATA"
        match postgres_major(container)? {
            ..18 => Some("/var/lib/postgresql/data".to_owned()),
            major => Some(format!("/var/lib/postgresql/{major}/docker")),
        }
    },
    data_arguments: &[],
    must_own_files: true,
    sorts_with_libc: true,
};

/// <https://dev.mysql.com/doc/refman/9.4/en/upgrade-paths.html>
pub(super) const MYSQL: Upgrades = Upgrades {
    images: &["mysql", "mysql-server", "percona-server", "percona"],
    newest: |_| (9, 7),
    path: |from, to| {
        // <https://dev.mysql.com/doc/refman/8.0/en/downgrading.html>
        if to.is_earlier_patch(from) && to.series() == (8, 0) && to.patch < Some(34) {
            return downgrade(from);
        }
        // The releases with long-term support must not be skipped.
        through(&[(5, 7), (8, 0), (8, 4)], from, to)
    },
    default_directory: |container| directory(container, "/var/lib/mysql", "/bitnami/mysql/data"),
    ..Upgrades::UNKNOWN
};

/// <https://mariadb.com/kb/en/downgrading-between-major-versions-of-mariadb/>
pub(super) const MARIADB: Upgrades = Upgrades {
    images: &["mariadb", "mariadb-galera"],
    newest: |_| (12, 3),
    path: |from, to| through(&[], from, to),
    default_directory: |container| directory(container, "/var/lib/mysql", "/bitnami/mariadb/data"),
    ..Upgrades::UNKNOWN
};

/// A server loads no file with a newer version of the format RDB than its own.
pub(super) const REDIS: Upgrades = Upgrades {
    images: &["redis", "redis-cluster", "valkey", "valkey-cluster"],
    newest: |release| if is_valkey(release) { (9, 1) } else { (8, 8) },
    data_arguments: &[
        ("--dir", "/data"),
        ("--appendonly", "no"),
        ("--dbfilename", "dump.rdb"),
    ],
    path: |from, to| match rdb_version(from).cmp(&rdb_version(to)) {
        // <https://valkey.io/topics/migration/>
        _ if !is_valkey(from) && is_valkey(to) && from.series() >= (7, 4) => {
            Incompatible("Valkey reads no files of Redis 7.4 or later".to_owned())
        }
        Ordering::Equal => Compatible,
        Ordering::Less => OneWay,
        Ordering::Greater => downgrade(from),
    },
    ..Upgrades::UNKNOWN
};

/// <https://www.mongodb.com/docs/manual/release-notes/8.0-upgrade-replica-set/>
pub(super) const MONGODB: Upgrades = Upgrades {
    images: &["mongo", "mongodb", "percona-server-mongodb"],
    newest: |_| (8, 2),
    data_arguments: &[("--dbpath", "/data/db")],
    path: |from, to| {
        let required = [
            (3, 6),
            (4, 0),
            (4, 2),
            (4, 4),
            (5, 0),
            (6, 0),
            (7, 0),
            (8, 0),
        ];
        // The data keeps its format until a user raises the featureCompatibilityVersion.
        if from.series() > to.series() && through(&required, to, from) == OneWay {
            return Compatibility::Unknown(
                "a downgrade needs the featureCompatibilityVersion of the older version".into(),
            );
        }
        through(&required, from, to)
    },
    default_directory: |container| directory(container, "/data/db", "/bitnami/mongodb/data/db"),
    ..Upgrades::UNKNOWN
};

/// <https://etcd.io/docs/v3.6/upgrades/>
pub(super) const ETCD: Upgrades = Upgrades {
    images: &["etcd"],
    newest: |_| (3, 6),
    path: |from, to| through(&[(3, 3), (3, 4), (3, 5), (3, 6)], from, to),
    ..Upgrades::UNKNOWN
};

/// <https://www.rabbitmq.com/docs/upgrade#rabbitmq-version-upgradability>
pub(super) const RABBITMQ: Upgrades = Upgrades {
    images: &["rabbitmq"],
    newest: |_| (4, 3),
    path: |from, to| {
        through(
            &[(3, 9), (3, 10), (3, 11), (3, 12), (3, 13), (4, 2)],
            from,
            to,
        )
    },
    ..Upgrades::UNKNOWN
};

/// <https://www.elastic.co/docs/deploy-manage/upgrade/prepare-to-upgrade>
pub(super) const ELASTICSEARCH: Upgrades = Upgrades {
    images: &["elasticsearch", "opensearch"],
    newest: |release| {
        if release.image == "opensearch" {
            (3, 3)
        } else {
            (9, 2)
        }
    },
    path: |from, to| {
        if from.image != to.image {
            return Compatibility::Unknown("the two systems number their versions apart".into());
        }
        if to.is_earlier_patch(from) {
            return downgrade(from);
        }
        to_next_major(from, to)
    },
    ..Upgrades::UNKNOWN
};

/// <https://github.com/apache/cassandra/blob/trunk/NEWS.txt>
pub(super) const CASSANDRA: Upgrades = Upgrades {
    images: &["cassandra"],
    newest: |_| (5, 0),
    path: to_next_major,
    ..Upgrades::UNKNOWN
};

fn postgres_major(container: &ContainerSpec) -> Option<u32> {
    let tag = container.image_tag()?;
    Some(Version::parse(tag.trim_start_matches("pg"))?.major).filter(|major| *major > 8)
}

/// A path without downgrades, which must stop at each of the `required` series.
fn through(required: &[(u32, u32)], from: &Release<'_>, to: &Release<'_>) -> Compatibility {
    // A floating tag such as `8` stands for the last series of its major version.
    let is_last = |series: (u32, u32)| {
        to.is_floating() && required.iter().rfind(|one| one.0 == to.major) == Some(&series)
    };
    let skipped = required
        .iter()
        .find(|series| from.series() < **series && **series < to.series() && !is_last(**series));
    match (from.series().cmp(&to.series()), skipped) {
        (Ordering::Equal, _) => Compatible,
        (Ordering::Greater, _) => downgrade(from),
        (Ordering::Less, None) => OneWay,
        (Ordering::Less, Some((major, minor))) => Incompatible(format!(
            "the data is of version {from}, and must be upgraded to {major}.{minor} first"
        )),
    }
}

fn to_next_major(from: &Release<'_>, to: &Release<'_>) -> Compatibility {
    if to.major > from.major + 1 {
        return Incompatible(format!(
            "the data is of version {from}, and must be upgraded to {} first",
            from.major + 1
        ));
    }
    through(&[], from, to)
}

fn downgrade(from: &Release<'_>) -> Compatibility {
    Incompatible(format!(
        "the data is of version {from}, which an older server does not read"
    ))
}

fn is_valkey(release: &Release<'_>) -> bool {
    release.image.starts_with("valkey")
}

/// `RDB_VERSION` in `src/rdb.h` of each series.
fn rdb_version(release: &Release<'_>) -> u32 {
    match release.series() {
        (9.., _) if is_valkey(release) => 80,
        _ if is_valkey(release) => 11,
        (..7, _) => 9,
        (7, ..2) => 10,
        (7, ..4) => 11,
        (7, _) | (8, ..6) => 12,
        (8, ..8) => 13,
        _ => 14,
    }
}

fn is_bitnami(container: &ContainerSpec) -> bool {
    let mut mounts = container.mounts.iter();
    container.image.contains("bitnami") || mounts.any(|(_, path)| path.starts_with("/bitnami/"))
}

/// `None` for a start script of the chart, which may choose any directory.
fn directory(container: &ContainerSpec, official: &str, bitnami: &str) -> Option<String> {
    if is_bitnami(container) {
        return Some(bitnami.to_owned());
    }
    container.uses_image_entrypoint.then(|| official.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first word of the judgement.
    fn judge(upgrades: &Upgrades, from: &str, to: &str) -> String {
        let (image, reported) = match from.split_once(' ') {
            Some((image, reported)) => (image, Some(reported)),
            None => (from, None),
        };
        let judged = format!("{:?}", upgrades.judge(image, reported, to));
        judged.split('(').next().unwrap().to_owned()
    }

    #[test]
    fn each_engine_follows_its_upgrade_path() {
        /// From, to, and the judgement.
        type Case<'a> = (&'a str, &'a str, &'a str);
        let table: [(&Upgrades, &[Case<'_>]); 9] = [
            (
                &POSTGRES,
                &[
                    ("postgres:15", "postgres:17", "Incompatible"),
                    ("postgres:17.1", "postgres:17.0-alpine", "Compatible"),
                    (
                        "postgres:latest 16.4",
                        "postgres:17.6@sha256:00",
                        "Incompatible",
                    ),
                    ("postgres:16", "timescaledb:2.17.0-pg16", "Compatible"),
                    ("postgres:16", "postgres:latest", "Unknown"),
                    ("postgres:16", "acme/db:17", "Unknown"),
                    ("postgres:3 16.4", "postgres:4", "Unknown"),
                    (
                        "a.example/postgres:latest",
                        "b.example/postgres:latest",
                        "Compatible",
                    ),
                ],
            ),
            (
                &MYSQL,
                &[
                    ("mysql:8.0.36", "mysql:8.0.40", "Compatible"),
                    ("mysql:8.0.36", "mysql:8.0.30", "Incompatible"),
                    ("mysql:8.0", "mysql:8.4.3", "OneWay"),
                    ("mysql:8.0", "mysql:8", "OneWay"),
                    ("mysql:8.0", "mysql:9.1", "Incompatible"),
                    ("mysql:5.7", "mysql:8", "Incompatible"),
                    ("mysql:8.4", "mysql:8.0", "Incompatible"),
                    ("mysql:8", "mysql:9", "Unknown"),
                    ("mysql:8 8.4.2", "mysql:9.7", "OneWay"),
                    ("mysql:9.7", "mysql:10.0", "Unknown"),
                    ("mysql:10.0.1", "mysql:10.0.2", "Compatible"),
                    ("mysql:8.0", "mariadb:11.4", "Unknown"),
                ],
            ),
            (
                &MARIADB,
                &[
                    ("mariadb:10.6", "mariadb:12.0", "OneWay"),
                    ("mariadb:11.4", "mariadb:10.11", "Incompatible"),
                ],
            ),
            (
                &REDIS,
                &[
                    ("redis:6.0", "redis:6.2", "Compatible"),
                    ("redis:7.0", "redis:8.2", "OneWay"),
                    ("redis:7.4", "redis:7.2", "Incompatible"),
                    ("redis:8.8.0", "redis:8.6.2", "Incompatible"),
                    ("redis:8.6.2", "redis:7.4.7", "Incompatible"),
                    ("redis:8.6.2", "redis:8.8.0", "OneWay"),
                    ("redis:8.10.0", "redis:8.8.0", "Unknown"),
                    ("redis:7.2", "valkey:8.1", "Compatible"),
                    ("redis:7.4", "valkey:9.0", "Incompatible"),
                ],
            ),
            (
                &MONGODB,
                &[
                    ("mongo:7.0.1", "mongo:8.0.4", "OneWay"),
                    ("mongo:6.0", "mongo:8.0", "Incompatible"),
                    ("mongo:8.0", "mongo:7.0", "Unknown"),
                    ("mongo:8.0", "mongo:6.0", "Incompatible"),
                ],
            ),
            (&ETCD, &[("etcd:v3.4.9", "etcd:v3.6.1", "Incompatible")]),
            (
                &RABBITMQ,
                &[
                    ("rabbitmq:3.12", "rabbitmq:4.0", "Incompatible"),
                    ("rabbitmq:3.13", "rabbitmq:4.2", "OneWay"),
                    ("rabbitmq:3.13", "rabbitmq:4.3", "Incompatible"),
                ],
            ),
            (
                &ELASTICSEARCH,
                &[("elasticsearch:7.17", "elasticsearch:9.0", "Incompatible")],
            ),
            (
                &Upgrades::UNKNOWN,
                &[
                    ("kafka:3.7.0", "kafka:3.7.1", "Compatible"),
                    ("kafka:3.7.0", "kafka:4.0.0", "Unknown"),
                ],
            ),
        ];
        for (upgrades, pairs) in table {
            for (from, to, expected) in pairs {
                assert_eq!(judge(upgrades, from, to), *expected, "{from} -> {to}");
            }
        }
    }
}
