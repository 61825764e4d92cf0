//! What the path of a file suggests about its use.

use std::path::Path;

/// Directories for sockets and temporary files.
const TEMPORARY_DIRECTORIES: &[&str] = &["/run", "/var/lock", "/var/run"];

/// The names of such directories, at any depth.
const TEMPORARY_NAMES: &[&str] = &[".cache", "cache", "temp", "tmp"];

const LOG_DIRECTORIES: &[&str] = &["log", "logs", "pg_log"];

/// The extensions of logs, of temporary files, and of files that a program unpacks or renders.
const EXTENSIONS: &[&str] = &[
    "cnf", "conf", "err", "lck", "lock", "log", "out", "pid", "pyc", "so", "swp", "tmp",
];

/// Words in the paths of transaction logs.
const TRANSACTION_WORDS: &[&str] = &[
    "aof",
    "binlog",
    "binlogs",
    "commit",
    "commitlog",
    "datalog",
    "journal",
    "oplog",
    "raft",
    "redo",
    "tlog",
    "transaction",
    "transactions",
    "translog",
    "tx",
    "txlog",
    "txn",
    "wal",
    "xlog",
];

/// Whether the path is in a directory that is meant for temporary files. Data may be there too.
pub(super) fn is_temporary_path(path: &str) -> bool {
    let mut directories = TEMPORARY_DIRECTORIES.iter();
    directories.any(|directory| Path::new(path).starts_with(directory))
        || path.split('/').any(|name| TEMPORARY_NAMES.contains(&name))
}

/// Whether the path is in a directory that is meant for logs.
pub(super) fn is_log_path(path: &str) -> bool {
    path.split('/').any(|name| LOG_DIRECTORIES.contains(&name)) && !is_transaction_log(path)
}

/// Whether a file is a log or a temporary file by its own name.
pub(super) fn is_log_or_temporary(path: &str) -> bool {
    let name = file_name(path);
    let extension = name.rsplit_once('.').map_or("", |(_, last)| last);
    // A lock file in the directory of a transaction log is no part of that log.
    if ["lck", "lock", "pid"].contains(&extension) {
        return true;
    }
    let is_rotated = name.contains(".log.") || name.contains(".log-");
    let is_named = EXTENSIONS.contains(&extension)
        || is_rotated
        || name.ends_with("_log")
        || name.ends_with("_history")
        || path.contains("/hsperfdata_");
    is_named && !is_transaction_log(path)
}

/// Whether a file says nothing about the place of the data.
pub(super) fn is_incidental(path: &str) -> bool {
    // The kubelet and start scripts write to these at each start.
    let roots = ["/etc/", "/run/", "/var/run/"];
    is_log_path(path)
        || is_log_or_temporary(path)
        || path.contains("/.cache/")
        || roots.iter().any(|root| path.starts_with(root))
}

/// Whether a server may replay or discard a file at its start: a log of any kind, a temporary file
/// or a cache.
pub(super) fn is_discardable(path: &str) -> bool {
    let name = file_name(path);
    is_log_or_temporary(path)
        || [TRANSACTION_WORDS, LOG_DIRECTORIES, TEMPORARY_NAMES]
            .into_iter()
            .any(|words| has_word(path, words))
        || ["bin.0", "relay.0", "ib_logfile"]
            .into_iter()
            .any(|part| name.contains(part))
}

fn has_word(path: &str, words: &[&str]) -> bool {
    let mut parts = path.split(|c: char| !c.is_ascii_alphanumeric());
    parts.any(|part| words.iter().any(|word| word.eq_ignore_ascii_case(part)))
}

fn is_transaction_log(path: &str) -> bool {
    let name = file_name(path);
    // 000003.log, mysql-bin.000001, and the segments of PostgreSQL
    let is_numbered = name.split(['.', '-', '_']).any(|part| {
        part.len() >= 6 && part.starts_with("00") && part.chars().all(|c| c.is_ascii_hexdigit())
    });
    let is_of_zookeeper = path.contains("/version-2/");
    is_numbered || is_of_zookeeper || is_of_database(path) || has_word(path, TRANSACTION_WORDS)
}

/// Whether it is one of the files by which a database is known.
pub(super) fn is_of_database(path: &str) -> bool {
    let name = file_name(path);
    let names = [
        "PG_VERSION",
        "ib_logfile0",
        "ibdata1",
        "meta.properties",
        "pg_control",
    ];
    let extension = name.rsplit_once('.').map_or("", |(_, last)| last);
    names.contains(&name) || name.starts_with("WiredTiger") || ["aof", "rdb"].contains(&extension)
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_log_is_no_log() {
        let is_log = |path| is_log_path(path) || is_log_or_temporary(path);
        for path in [
            "/app/server.log",
            "/app/gc.log.0.current",
            "/app/20270110.log",
            "/var/log/app/events.json",
            "/tmp/hsperfdata_app/1",
            "/wal/server.pid",
        ] {
            assert!(is_log(path), "{path}");
        }
        for path in [
            "/app/000003.log",
            "/app/wal/current.log",
            "/app/commit.log",
            "/logs/orders-0/00000000000000000000.log",
            "/logs/version-2/log.1",
            "/var/log/mysql/mysql-bin.000001",
            "/var/log/mysql/ib_logfile0",
            "/var/log/archive/000000010000000000000003",
            "/srv/catalog",
        ] {
            assert!(!is_log(path), "{path}");
        }
    }

    #[test]
    fn a_server_may_discard_its_logs_but_not_its_numbered_data_files() {
        for path in [
            "/wal/00000007",
            "/pg_wal/000000010000000000000003",
            "/000003.log",
            "/mysql-bin.000001",
            "/#innodb_redo/#ib_redo9",
            "/cache/a",
        ] {
            assert!(is_discardable(path), "{path}");
        }
        for path in [
            "/000003.sst",
            "/01HX/chunks/000001",
            "/catalog",
            "/dump.rdb",
        ] {
            assert!(!is_discardable(path), "{path}");
        }
    }
}
