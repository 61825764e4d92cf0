//! How MySQL, MariaDB and their clusters are recognised.

use crate::engine_api::fingerprint::Fingerprint;

/// Words in the names of images that accompany a server: exporters, proxies, operators, clients.
const SIDECAR_WORDS: &[&str] = &[
    "exporter",
    "metrics",
    "router",
    "proxysql",
    "maxscale",
    "haproxy",
    "proxy",
    "operator",
    "orchestrator",
    "backup",
    "backups",
    "xtrabackup",
    "dump",
    "toolkit",
    "pmm",
    "agent",
    "client",
    "init",
    "phpmyadmin",
    "adminer",
    "admin",
    "ui",
    "shell",
    "monitor",
    "migrate",
    "migrations",
    // Percona has images of these databases, too.
    "mongodb",
    "postgresql",
    "postgres",
];

/// The fingerprint of MySQL and Percona Server. Port 3306 alone is not enough: proxies use it, too.
pub(super) const MYSQL: Fingerprint = Fingerprint {
    labels: &[
        ("mysql.oracle.com/cluster", None),
        ("app.kubernetes.io/name", Some("mysql")),
        ("app.kubernetes.io/name", Some("percona-xtradb-cluster")),
    ],
    images: &["mysql", "percona"],
    sidecars: SIDECAR_WORDS,
    ports: &[&[3306, 33060], &[3306, 33061]],
    variables: &[
        "MYSQL_ROOT_PASSWORD",
        "MYSQL_ROOT_PASSWORD_FILE",
        "MYSQL_RANDOM_ROOT_PASSWORD",
    ],
};

/// The fingerprint of MariaDB. With another image, the ports of Galera do not decide: the server's
/// answer does.
pub(super) const MARIADB: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("mariadb")),
        ("app.kubernetes.io/name", Some("mariadb-galera")),
    ],
    images: &["mariadb"],
    sidecars: SIDECAR_WORDS,
    ports: &[&[3306, 4567]],
    variables: &[
        "MARIADB_ROOT_PASSWORD",
        "MARIADB_ROOT_PASSWORD_FILE",
        "MARIADB_GALERA_CLUSTER_NAME",
    ],
};
